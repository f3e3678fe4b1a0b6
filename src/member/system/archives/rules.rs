//! Rules give an archive to each database whose name matches a pattern, also to future ones.
//!
//! A rule for a single name *waits*: it keeps the setting of a database that was renamed, and it
//! ends when another database takes the name.
//!
//! *Invariant*: a rule decides only for a database that has no archive yet.

use std::collections::BTreeMap;

use super::Archive;
use quire_base::DatabaseSet;

/// Where a rule archives its databases.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ArchiveTarget {
    pub destination: String,
    pub keep_ms: u64,
}

/// The target of each pattern. A pattern is a name, or a database set such as `t_*`. One without a
/// target is an exception: its databases get no archive.
#[derive(Clone, Debug, Default)]
pub(crate) struct ArchiveRules(pub BTreeMap<String, Option<ArchiveTarget>>);

impl ArchiveRules {
    /// Returns the most specific pattern for `name` and its target, unless it is an exception.
    fn rule_of(&self, name: &str) -> Option<(&str, &ArchiveTarget)> {
        let mut patterns = DatabaseSet::patterns_of(name);
        let (pattern, target) = patterns.find_map(|it| self.0.get_key_value(&it))?;
        Some((pattern, target.as_ref()?))
    }

    /// `name` may also be a set.
    pub(crate) fn target_of(&self, name: &str) -> Option<&ArchiveTarget> {
        self.rule_of(name).map(|(_, target)| target)
    }

    /// Returns the set whose rule would give the database this archive.
    pub(crate) fn set_of(&self, archive: &Archive) -> Option<&str> {
        let (set, target) = self.rule_of(&archive.database).filter(|_| !archive.is_system())?;
        (target.destination == archive.destination).then_some(set)
    }

    /// Returns the targets of the sets.
    pub(crate) fn targets(&self) -> impl Iterator<Item = &ArchiveTarget> {
        self.0.iter().filter(|(it, _)| it.ends_with('*')).filter_map(|(_, it)| it.as_ref())
    }

    /// Returns the names whose rules wait.
    pub(crate) fn single_names(&self) -> impl Iterator<Item = &str> {
        let names = self.0.iter().filter(|(it, target)| !it.ends_with('*') && target.is_some());
        names.map(|(name, _)| name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_exact_pattern_decides() {
        let to = |path: &str| Some(ArchiveTarget { destination: path.to_owned(), keep_ms: 1 });
        let rules = [("*", to("/all")), ("t_*", to("/tenants")), ("t_test", None), ("tmp-*", None)];
        let rules =
            ArchiveRules(rules.map(|(pattern, target)| (pattern.to_owned(), target)).into());
        for (name, expected) in [
            ("shop", Some("/all")),
            ("t_1", Some("/tenants")),
            ("t_test", None),
            ("t_test2", Some("/tenants")),
            ("tmp-1", None),
            ("t_eu_*", Some("/tenants")),
        ] {
            assert_eq!(rules.target_of(name).map(|it| &*it.destination), expected, "{name}");
        }
    }
}
