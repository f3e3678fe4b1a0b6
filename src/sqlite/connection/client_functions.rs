//! User-defined functions of a client's program. The node cannot call them, and must not silently
//! use a built-in function of the same name instead.
//!
//! A client names each with `PRAGMA quire_client_function = 'NAME(ARGUMENTS)'`. A negative number
//! of arguments stands for any.
//!
//! *Invariant*: no statement runs whose program calls such a function. That program includes the
//! views, triggers, constraints, defaults and indexes that the statement uses.

use rusqlite::ffi;

use quire_base::sql::Verb;
use quire_base::sql::pragma::Pragma;

use super::super::program::any_instruction;
use super::migration::NOTHING;
use super::{Connection, SqlError, SqlText};

const FUNCTIONS_MAX: usize = 256;
const NAME_BYTES_MAX: usize = 255;

#[derive(PartialEq, Eq)]
pub(super) struct Signature {
    name: String,
    arguments: i32,
}

impl Signature {
    /// Reads `NAME(ARGUMENTS)`, which is also how EXPLAIN shows a function.
    fn parse(text: &str) -> Option<Signature> {
        let (name, arguments) = text.strip_suffix(')')?.rsplit_once('(')?;
        let signature =
            Signature { name: name.to_ascii_lowercase(), arguments: arguments.parse().ok()? };
        (name.len() <= NAME_BYTES_MAX).then_some(signature)
    }

    fn hides(&self, other: &Signature) -> bool {
        self.name == other.name
            && (self.arguments == other.arguments || self.arguments.min(other.arguments) < 0)
    }
}

impl Connection {
    /// If `sql` declares a client's function, records it, and returns the text to prepare instead.
    pub(super) fn declare_client_function(
        &self,
        sql: &str,
    ) -> Result<Option<&'static str>, SqlError> {
        let pragma = Pragma::parse_exact(sql).filter(|it| it.is("quire_client_function"));
        let Some(signature) = pragma.and_then(|it| Signature::parse(it.argument?)) else {
            return Ok(None);
        };
        self.guard.require_own_connection(true);
        if self.is_shared() {
            return Err(SqlError::new(ffi::SQLITE_AUTH, "not authorized"));
        }

        let mut functions = self.client_functions.borrow_mut();
        if !functions.contains(&signature) {
            if functions.len() == FUNCTIONS_MAX {
                let text = format!("a connection can replace at most {FUNCTIONS_MAX} functions");
                return Err(SqlError::new(ffi::SQLITE_ERROR, &text));
            }
            functions.push(signature);
            self.statements.borrow_mut().clear();
        }
        Ok(Some(NOTHING))
    }

    /// Refuses `sql`, which SQLite has just prepared, if it calls a function of the client.
    pub(super) fn refuse_client_functions(&self, sql: SqlText<'_>) -> Result<(), SqlError> {
        let functions = self.client_functions.borrow();
        // EXPLAIN would apply a PRAGMA again.
        let calls_nothing = matches!(sql.verb, Verb::Pragma | Verb::Explain);
        if functions.is_empty() || calls_nothing || sql.control().is_some() {
            return Ok(());
        }
        if matches!(sql.verb, Verb::Create | Verb::Alter | Verb::Other) {
            // SQLite would prepare the cached statements again by itself, perhaps with new calls.
            self.statements.borrow_mut().clear();
        }

        let mut called = None;
        let search = || {
            any_instruction(&self.raw, sql.text, |instruction| {
                let calls = matches!(&*instruction.opcode, "Function" | "PureFunc" | "AggStep");
                let signature = calls.then(|| Signature::parse(&instruction.p4)).flatten();
                called = signature.filter(|it| functions.iter().any(|own| own.hides(it)));
                called.is_some()
            })
        };
        self.stop.uncounted(|| self.unguarded(search))?;

        let Some(Signature { name, .. }) = called else { return Ok(()) };
        let text = format!(
            "this statement calls {name}(), which the program has defined for itself, but SQL runs \
             on the node: if the node's own {name}() gives the same answers, add \
             node_functions={name} to the URL"
        );
        Err(SqlError::new(ffi::SQLITE_ERROR, &text))
    }
}
