//! Keeps the output of a command short, however many databases it works on.

use std::io::IsTerminal as _;

/// Most lines on one topic that are all shown.
const SHOWN_MAX: usize = 2;

/// Most databases that each get a line of results on a terminal.
const LISTED_MAX: usize = 5;

/// True if each of this many databases gets its line of results. A script may search for it.
pub(super) fn lists_each(databases: usize, is_verbose: bool) -> bool {
    databases <= LISTED_MAX || is_verbose || !std::io::stdout().is_terminal()
}

/// Lines by topic, in the order in which the topics came up.
pub(super) struct TopicSummary<T> {
    is_verbose: bool,
    topics: Vec<(T, Vec<String>)>,
}

impl<T: PartialEq> TopicSummary<T> {
    pub(super) fn new(is_verbose: bool) -> TopicSummary<T> {
        TopicSummary { is_verbose, topics: Vec::new() }
    }

    pub(super) fn add(&mut self, topic: T, line: String) {
        match self.topics.iter_mut().find(|(known, _)| *known == topic) {
            Some((_, lines)) => lines.push(line),
            None => self.topics.push((topic, vec![line])),
        }
    }

    /// Drains the lines. Many on one topic become the first, with a count of the others.
    pub(super) fn take(&mut self) -> Vec<String> {
        let mut shown = Vec::new();
        for (_, mut lines) in self.topics.drain(..) {
            if lines.len() > SHOWN_MAX && !self.is_verbose {
                let more = lines.len() - 1;
                shown.push(format!("{} (and {more} more like it: see --verbose)", lines[0]));
            } else {
                shown.append(&mut lines);
            }
        }
        shown
    }
}
