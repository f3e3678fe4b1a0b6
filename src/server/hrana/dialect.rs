//! SQL that libSQL's tools send, and that SQLite would refuse or answer differently.
//!
//! *Invariant*: all resulting statements run in the client's session, with the client's role.

use std::borrow::Cow;

use crate::server::client::ClientError;
use crate::server::http::statement::{JsonSession, sql_error};
use quire_base::sql::{self, Control};
use quire_schema::alter_column::{ColumnAlteration, DESCRIBE};

/// Translates libSQL's `BEGIN READONLY`.
pub(super) fn for_sqlite(sql: &str) -> Cow<'_, str> {
    let is_read_only = sql::control(sql) == Some(Control::Begin)
        && sql::words(sql).nth(1).is_some_and(|word| word.eq_ignore_ascii_case("READONLY"))
        && sql::lexer::tokens(sql)
            .skip(2)
            .all(|token| token == ";" || token.eq_ignore_ascii_case("TRANSACTION"));
    if is_read_only { "BEGIN TRANSACTION READONLY" } else { sql }.into()
}

/// Runs libSQL's ALTER COLUMN. Changes the column, or changes nothing.
pub(super) async fn alter_column(
    alteration: &ColumnAlteration<'_>,
    session: &mut JsonSession,
) -> Result<(), ClientError> {
    let (begin, keep, undo) = match session.session.client_has_transaction() {
        true => (
            "SAVEPOINT alter_column",
            "RELEASE alter_column",
            &["ROLLBACK TO alter_column", "RELEASE alter_column"][..],
        ),
        false => ("BEGIN IMMEDIATE", "COMMIT", &["ROLLBACK"][..]),
    };
    session.run(begin).await?;
    let has_keys = session.select::<(i64,)>("PRAGMA foreign_keys", vec![]).await? == [(1,)];
    session.run("PRAGMA foreign_keys = OFF").await?;
    let rebuilt = rebuild(alteration, session).await;
    let resume = has_keys.then_some(&"PRAGMA foreign_keys = ON");
    if rebuilt.is_ok() {
        for sql in resume.into_iter().chain([&keep]) {
            session.run(sql).await?;
        }
    } else {
        for sql in resume.into_iter().chain(undo) {
            // These fail if the first error has ended the transaction.
            if session.run(sql).await.is_err() {
                session.session.roll_back("ALTER COLUMN failed");
            }
        }
    }
    rebuilt
}

async fn rebuild(
    alteration: &ColumnAlteration<'_>,
    session: &mut JsonSession,
) -> Result<(), ClientError> {
    let name = vec![alteration.table().to_owned().into()];
    let found = session.select::<(String,)>(DESCRIBE, name).await?.pop();
    let statements = alteration
        .statements(found.map(|(table,)| table).as_deref())
        .map_err(|refusal| sql_error(rusqlite::ffi::SQLITE_ERROR, &refusal.text))?;
    for sql in statements {
        session.run(&sql).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_translation_drops_no_statement() {
        assert_eq!(for_sqlite("begin readonly;"), "BEGIN TRANSACTION READONLY");
        for sql in ["BEGIN READONLY; SELECT 1", "BEGIN READONLY\nSELECT 1"] {
            assert_eq!(for_sqlite(sql), sql);
        }
    }
}
