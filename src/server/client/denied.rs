//! Log line for a statement that was not authorized.
//!
//! *Invariant*: the statement is logged without its literals, which may be secret.

use crate::access::{Access, Caller};
use crate::member::Failure;
use quire_base::{DatabaseName, sql};

/// Bytes of a statement, and of the reason, that the line shows.
const SHOWN_BYTES_MAX: usize = 1000;

fn shortened(text: &str) -> &str {
    &text[..text.floor_char_boundary(SHOWN_BYTES_MAX)]
}

/// Returns the reason if `failure` means that the statement was not authorized.
pub(crate) fn reason(failure: &Failure) -> Option<&str> {
    match failure {
        Failure::Sql(error) if error.primary() == rusqlite::ffi::SQLITE_AUTH => {
            Some(&error.message)
        }
        _ => None,
    }
}

pub(crate) fn log(access: &Access, caller: &Caller, database: &DatabaseName, sql: &str, why: &str) {
    let rules = access.rules();
    let who = rules.name_of(caller).unwrap_or("anonymous");
    let tokens = sql::without_literals(shortened(sql::skip_blank(sql)));
    let statement = &*String::from_utf8_lossy(tokens.trim_ascii_end());
    let refused = shortened(why.trim_start_matches("not authorized: "));
    tracing::warn!(%database, refused, who, from = %caller.from, statement,
        "a statement was refused: not authorized");
}
