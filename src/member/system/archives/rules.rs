//! Rules give an archive to each database with a fitting name, also to later ones.
//!
//! *Invariant*: a rule decides only for a database that has no archive yet.

use std::collections::BTreeMap;

/// The pattern that fits each name.
pub(crate) const ALL: &str = "*";

/// Where a rule archives its databases.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    pub destination: String,
    pub keep_ms: u64,
}

/// The target of each pattern. A pattern is a name, or the start of names with `*` after it. One
/// without a target is an exception: its databases get no archive.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rules(pub BTreeMap<String, Option<Target>>);

impl Rules {
    /// Returns the target of the most exact pattern that fits `name`.
    pub(crate) fn target_of(&self, name: &str) -> Option<&Target> {
        let starts = (0..=name.len()).rev().filter_map(|end| name.get(..end));
        let mut fitting = starts.filter_map(|start| self.0.get(&format!("{start}*")));
        self.0.get(name).or_else(|| fitting.next())?.as_ref()
    }

    pub(crate) fn targets(&self) -> impl Iterator<Item = &Target> {
        self.0.values().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_exact_pattern_decides() {
        let to = |place: &str| Some(Target { destination: place.to_owned(), keep_ms: 1 });
        let rules = [(ALL, to("/all")), ("t_*", to("/tenants")), ("t_test", None), ("tmp*", None)];
        let rules = Rules(rules.map(|(pattern, target)| (pattern.to_owned(), target)).into());
        for (name, expected) in [
            ("shop", Some("/all")),
            ("t_1", Some("/tenants")),
            ("t_test", None),
            ("t_test2", Some("/tenants")),
            ("tmp", None),
        ] {
            assert_eq!(rules.target_of(name).map(|it| &*it.destination), expected, "{name}");
        }
    }
}
