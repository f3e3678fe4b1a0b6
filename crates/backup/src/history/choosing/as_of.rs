//! The moment to which an operator wants to go back.

use std::fmt;

use crate::history::summary::show_time;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AsOf {
    /// The end of the archive.
    Latest,
    Version(u64),
    /// Milliseconds since 1970.
    Time(u64),
}

impl fmt::Display for AsOf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AsOf::Latest => f.write_str("a last version"),
            AsOf::Version(version) => write!(f, "version {version}"),
            AsOf::Time(ms) => write!(f, "the time {}", show_time(*ms)),
        }
    }
}
