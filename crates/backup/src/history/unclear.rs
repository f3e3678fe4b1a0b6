//! The error for a target that fits several versions, with the flags that choose each.

use std::fmt;

/// Spans that an error lists.
const LISTED_MAX: usize = 8;

/// The error for a target that the operator must say more about.
#[derive(Debug)]
pub struct Unclear {
    pub why: String,
    /// The flags that choose each reading, with what tells it from the others.
    pub options: Vec<(String, String)>,
}

impl Unclear {
    /// Returns the error without the descriptions, for a caller that has shown those.
    pub fn summary(&self) -> String {
        let mut flags: Vec<&str> = self.options.iter().map(|(flags, _)| flags.as_str()).collect();
        flags.dedup();
        let verb = if flags.len() == 1 { "to use it, give" } else { "choose from" };
        let more = if flags.len() > LISTED_MAX { ", and more" } else { "" };
        let flags = &flags[flags.len().saturating_sub(LISTED_MAX)..];
        format!("{}: {verb} {}{more}", self.why, flags.join(", "))
    }
}

impl fmt::Display for Unclear {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let options = self.options.iter().map(|(flags, what)| format!("{flags} ({what})"));
        write!(f, "{}: choose from {}", self.why, listed(options))
    }
}

impl std::error::Error for Unclear {}

pub(super) fn listed(all: impl DoubleEndedIterator<Item = String>) -> String {
    all.rev().take(LISTED_MAX).collect::<Vec<_>>().join("; ")
}
