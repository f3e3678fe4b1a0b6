//! The error for an ambiguous `--as-of`, with the flags that choose each alternative.

use std::fmt;

use crate::history::timeline::Timeline;

/// Limit of the items that an error lists.
const LISTED_MAX: usize = 8;

#[derive(Clone, Debug)]
pub struct AmbiguityError {
    pub why: String,
    pub options: Vec<Alternative>,
}

/// One of the things that the operator may mean.
#[derive(Clone, Debug)]
pub struct Alternative {
    /// The flags that choose it.
    pub flags: String,
    pub description: String,
}

impl Alternative {
    pub(super) fn of_timeline(timeline: &Timeline) -> Alternative {
        Alternative { flags: format!("--line {}", timeline.name), description: timeline.describe() }
    }

    pub fn of_cluster(cluster: &str, description: String) -> Alternative {
        Alternative { flags: format!("--from-cluster {cluster}"), description }
    }
}

impl AmbiguityError {
    /// Returns the error without the descriptions, for a caller that has shown those.
    pub fn summary(&self) -> String {
        let mut flags: Vec<&str> = self.options.iter().map(|it| it.flags.as_str()).collect();
        flags.dedup();
        let verb = if flags.len() == 1 { "to use it, give" } else { "choose from" };
        let more = if flags.len() > LISTED_MAX { ", and more" } else { "" };
        let flags = &flags[flags.len().saturating_sub(LISTED_MAX)..];
        format!("{}: {verb} {}{more}", self.why, flags.join(", "))
    }
}

impl fmt::Display for AmbiguityError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let options = self.options.iter().map(|it| format!("{} ({})", it.flags, it.description));
        write!(f, "{}: choose from {}", self.why, listed(options))
    }
}

impl std::error::Error for AmbiguityError {}

/// Joins the last items, the newest first.
pub(crate) fn listed(all: impl DoubleEndedIterator<Item = String>) -> String {
    all.rev().take(LISTED_MAX).collect::<Vec<_>>().join("; ")
}
