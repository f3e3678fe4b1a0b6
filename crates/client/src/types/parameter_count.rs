//! Compares the values of a call with the parameters of its statements.
//!
//! SQLite would bind NULL to a parameter that has no value. Like rusqlite, the client refuses that.

use crate::wire::{Params, code};
use crate::{DriverError, sql};

/// The number of values that a call gives.
#[derive(Clone, Copy)]
pub(crate) struct ParameterCount(usize);

impl ParameterCount {
    /// Refuses a call that lacks a value.
    pub(crate) fn check(text: &str, params: &Params) -> Result<ParameterCount, DriverError> {
        let given = ParameterCount(params.len());
        if given.0 >= wanted_max(text) {
            return Ok(given);
        }

        let wanted = wanted(text);
        // SQLite refuses a larger number itself, and EXPLAIN runs nothing.
        let is_harmless =
            || wanted > sql::PARAMETERS_MAX || sql::Verb::of(text) == sql::Verb::Explain;
        if given.0 >= wanted || is_harmless() {
            return Ok(given);
        }
        Err(DriverError::Invalid(format!("{}: pass None for NULL", given.against(wanted))))
    }

    /// Adds the numbers to the server's error for too many values, which names no numbers.
    pub(crate) fn explain(self, text: &str, error: DriverError) -> DriverError {
        match error {
            DriverError::Sqlite { code, message }
                if message == code::BIND_PARAMETERS && self.0 > wanted(text) =>
            {
                let message = format!("{message}: {}", self.against(wanted(text)));
                DriverError::Sqlite { code, message }
            }
            error => error,
        }
    }

    fn against(self, wanted: usize) -> String {
        let plural = if wanted == 1 { "" } else { "s" };
        format!("the SQL has {wanted} parameter{plural}, but the call gives {}", self.0)
    }
}

fn wanted(text: &str) -> usize {
    sql::pieces(text)
        .filter(|piece| !creates_virtual_table(piece.text))
        .map(|piece| sql::parameters(piece.text))
        .fold(0, usize::saturating_add)
}

/// An upper bound of [`wanted`], without parsing. Each sign such as `?` or `:` adds at most one
/// parameter, unless a number follows it.
fn wanted_max(text: &str) -> usize {
    let bytes = text.as_bytes();
    let has_number = bytes.windows(2).any(|pair| matches!(pair, [b'?', b'0'..=b'9']));
    let signs = bytes.iter().filter(|byte| matches!(byte, b'?' | b':' | b'@' | b'$'));
    if has_number { usize::MAX } else { signs.count() }
}

/// In CREATE VIRTUAL TABLE, a `?` or `:name` among the module's arguments is no parameter.
fn creates_virtual_table(statement: &str) -> bool {
    sql::Verb::of(statement) == sql::Verb::Create
        && sql::words(statement).nth(1).is_some_and(|word| word.eq_ignore_ascii_case("VIRTUAL"))
}
