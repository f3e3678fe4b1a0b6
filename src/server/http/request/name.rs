//! The database in a request's path, and what the suffixes of its name ask for.

use crate::server::client::{ReplicaChoice, SessionOptions};
use crate::server::http::problem::Problem;
use quire_base::{DatabaseName, ReadLevel};

use super::RequestParts;

/// Database of a URL without one.
const MAIN: &str = "main";

/// Suffix of a database's name in a path, as libSQL's clients permit no query parameters.
const LOCAL: &str = "@local";

/// Suffix of a name that asks for that read level, whatever the level of the database is.
const LINEARIZABLE: &str = "@linearizable";
const EXTENDED_CODES: &str = "@extended_codes";

/// Last suffix of a name. It only makes release 0.17 refuse, which would ignore idempotency keys.
const ONCE: &str = "@once";

impl RequestParts {
    /// True when the path asks for this member's own copy: `/db/NAME@local/`.
    pub(crate) fn is_local(&self) -> bool {
        self.name_without_codes().ends_with(LOCAL)
    }

    /// True when the path asks for SQLite's extended codes: `/db/NAME@extended_codes/`.
    pub(crate) fn wants_extended_codes(&self) -> bool {
        self.name_without_once().ends_with(EXTENDED_CODES)
    }

    fn name_without_once(&self) -> &str {
        let name = self.name.as_deref().unwrap_or(MAIN);
        name.strip_suffix(ONCE).unwrap_or(name)
    }

    fn name_without_codes(&self) -> &str {
        let name = self.name_without_once();
        name.strip_suffix(EXTENDED_CODES).unwrap_or(name)
    }

    /// Returns the database of the path, which may be no valid name.
    pub(crate) fn database_text(&self) -> &str {
        let name = self.name_without_codes();
        name.strip_suffix(LOCAL).or(name.strip_suffix(LINEARIZABLE)).unwrap_or(name)
    }

    pub(crate) fn database(&self) -> Result<DatabaseName, Problem> {
        DatabaseName::new(self.database_text()).map_err(Problem::bad_request)
    }

    /// Like [`RequestParts::database`], for a drop or a replacement. With `@local` the client may
    /// mean one member's copy, but all members would lose theirs.
    pub(crate) fn database_to_destroy(&self) -> Result<DatabaseName, Problem> {
        if self.is_local() { Err(Problem::local_write()) } else { self.database() }
    }

    /// Returns the options that the path asks for. Only `main` is created by its first use.
    pub(crate) fn session_options(&self) -> SessionOptions {
        let (replica, level) = if self.is_local() {
            (ReplicaChoice::ReadOnly, Some(ReadLevel::Local.into()))
        } else {
            let is_named = self.name_without_codes().ends_with(LINEARIZABLE);
            (ReplicaChoice::Leader, is_named.then_some(ReadLevel::Linearizable.into()))
        };
        let creates = replica == ReplicaChoice::Leader && self.database_text() == MAIN;
        SessionOptions { replica, level, creates, ..SessionOptions::default() }
    }
}
