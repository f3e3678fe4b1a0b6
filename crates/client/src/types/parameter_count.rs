//! Compares the values of a call with the parameters of its statements.
//!
//! SQLite would bind NULL to a parameter that has no value. Like rusqlite, the client refuses that.

use crate::wire::{Params, code};
use crate::{DriverError, sql};

#[derive(Clone, Copy)]
pub(crate) struct ParameterCount {
    wanted: usize,
    given: usize,
}

impl ParameterCount {
    /// Refuses a call that lacks a value.
    pub(crate) fn check(text: &str, params: &Params) -> Result<ParameterCount, DriverError> {
        let wanted = match text.contains(['?', ':', '@', '$']) {
            true => sql::pieces(text)
                .filter(|piece| !creates_virtual_table(piece.text))
                .map(|piece| sql::parameters(piece.text))
                .fold(0, usize::saturating_add),
            false => 0,
        };
        let count = ParameterCount { wanted, given: params.len() };
        // SQLite refuses a larger number itself, and EXPLAIN runs nothing.
        let is_harmless =
            || wanted > sql::PARAMETERS_MAX || sql::Verb::of(text) == sql::Verb::Explain;
        if count.given >= wanted || is_harmless() {
            return Ok(count);
        }
        Err(DriverError::Invalid(format!("{count}: pass None for NULL")))
    }

    /// Adds the numbers to the server's error for a surplus value, which has none.
    pub(crate) fn explain(self, error: DriverError) -> DriverError {
        match error {
            DriverError::Sqlite { code, message }
                if message == code::BIND_PARAMETERS && self.given > self.wanted =>
            {
                DriverError::Sqlite { code, message: format!("{message}: {self}") }
            }
            error => error,
        }
    }
}

/// The arguments of its module are only text.
fn creates_virtual_table(statement: &str) -> bool {
    sql::Verb::of(statement) == sql::Verb::Create
        && sql::words(statement).nth(1).is_some_and(|word| word.eq_ignore_ascii_case("VIRTUAL"))
}

impl std::fmt::Display for ParameterCount {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let ParameterCount { wanted, given } = self;
        let plural = if *wanted == 1 { "" } else { "s" };
        write!(f, "the SQL has {wanted} parameter{plural}, but the call gives {given}")
    }
}
