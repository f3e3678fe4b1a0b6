//! Compares the values of a call with the parameters of its statements.
//!
//! SQLite binds NULL to a parameter that has no value, and released programs may rely on that. So a
//! missing value is refused only on request.

use std::collections::BTreeSet;

use parking_lot::Mutex;

use crate::wire::{Params, code};
use crate::{DriverError, sql};

/// Most statements that one process warns of.
const WARNINGS_MAX: usize = 100;

/// Fingerprints of the statements that were warned of.
static WARNED: Mutex<BTreeSet<u64>> = Mutex::new(BTreeSet::new());

#[derive(Clone, Copy)]
pub(crate) struct ParameterCount {
    wanted: usize,
    given: usize,
}

impl ParameterCount {
    /// Warns of a missing value, or refuses it if `is_strict`.
    pub(crate) fn check(
        text: &str,
        params: &Params,
        is_strict: bool,
    ) -> Result<ParameterCount, DriverError> {
        let wanted = match text.contains(['?', ':', '@', '$']) {
            true => sql::pieces(text)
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
        if is_strict {
            return Err(DriverError::Invalid(count.to_string()));
        }

        let fingerprint = sql::fingerprint(text);
        let mut warned = WARNED.lock();
        if warned.len() < WARNINGS_MAX && warned.insert(fingerprint) {
            tracing::warn!(
                statement = sql::redact::redact(text),
                "{count}, so the others are NULL; `strict=true` in the URL refuses such a call"
            );
        }
        Ok(count)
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

impl std::fmt::Display for ParameterCount {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let ParameterCount { wanted, given } = self;
        let plural = if *wanted == 1 { "" } else { "s" };
        write!(f, "the SQL has {wanted} parameter{plural}, but the call gives {given}")
    }
}
