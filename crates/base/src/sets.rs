//! Sets of databases, such as `t_*`.
//!
//! A set has no state: a database belongs to it while its name begins with the set's prefix.
//!
//! *Invariant*: no set contains a hidden database, or an invalid name.

use std::fmt;

use crate::DatabaseName;

/// A prefix ends with one of these, so that nobody writes `acme*` and gets `acme2`.
const SEPARATORS: [char; 3] = ['_', '-', '.'];

/// The databases whose names begin with a prefix. `*` alone stands for all databases.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DatabaseSet {
    prefix: String,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid set of databases: write the beginning of their names up to a '_', '-' or '.', and \
     then one '*', as in 't_*'"
)]
pub struct InvalidDatabaseSet;

impl DatabaseSet {
    pub fn all() -> DatabaseSet {
        DatabaseSet { prefix: String::new() }
    }

    /// Reads a set. Returns `None` for a text without `*`, which may be the name of one database.
    pub fn parse(text: &str) -> Result<Option<DatabaseSet>, InvalidDatabaseSet> {
        let Some((prefix, rest)) = text.split_once('*') else { return Ok(None) };
        let is_prefix = DatabaseName::is_valid(prefix) && prefix.ends_with(SEPARATORS);
        if rest.is_empty() && (is_prefix || prefix.is_empty()) {
            Ok(Some(DatabaseSet { prefix: prefix.to_owned() }))
        } else {
            Err(InvalidDatabaseSet)
        }
    }

    /// Empty for the set of all databases.
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    pub fn is_all(&self) -> bool {
        self.prefix.is_empty()
    }

    pub fn contains(&self, name: &str) -> bool {
        name.starts_with(&self.prefix) && DatabaseName::is_valid(name)
    }

    /// True when `pattern`, which is a name or a set, has no database outside of this set.
    pub fn includes(&self, pattern: &str) -> bool {
        pattern.starts_with(&self.prefix) && !pattern.starts_with('_')
    }

    /// Fails unless `pattern` is a name or a narrower set in this set.
    pub fn check_part(&self, pattern: &str) -> Result<(), String> {
        match DatabaseSet::parse(pattern).map_err(|error| error.to_string())? {
            Some(set) if set == *self => return Err(format!("{set} is the whole set")),
            Some(_) => {}
            None => drop(DatabaseName::new(pattern).map_err(|error| error.to_string())?),
        }
        if self.includes(pattern) { Ok(()) } else { Err(format!("{pattern} is not in {self}")) }
    }

    /// Returns `pattern`, which is a name or a set, and then each set that includes it, from the
    /// narrowest to `*`.
    pub fn patterns_of(pattern: &str) -> impl Iterator<Item = String> {
        let prefixes = pattern.rmatch_indices(SEPARATORS).map(|(at, _)| &pattern[..=at]);
        let sets = prefixes.chain([""]).map(|prefix| format!("{prefix}*"));
        [pattern.to_owned()].into_iter().chain(sets)
    }

    /// Returns the prefixes of the sets that contain `name`, except for the set of all databases.
    pub fn prefixes_of(name: &str) -> impl Iterator<Item = &str> {
        let name = if DatabaseName::is_valid(name) { name } else { "" };
        name.match_indices(SEPARATORS).map(|(at, _)| &name[..=at])
    }
}

impl fmt::Display for DatabaseSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}*", self.prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(text: &str) -> DatabaseSet {
        DatabaseSet::parse(text).unwrap().unwrap()
    }

    #[test]
    fn a_set_ends_with_a_separator_and_a_star() {
        for good in ["*", "t_*", "eu.shop-*", "7-*"] {
            assert_eq!(set(good).to_string(), good);
        }
        for bad in ["acme*", "_*", ".*", "t_**", "t_*x", "*_t", "t_*_*", " t_*", "ä_*", "**"] {
            assert_eq!(DatabaseSet::parse(bad), Err(InvalidDatabaseSet), "{bad}");
        }
        assert_eq!(DatabaseSet::parse("t_1"), Ok(None));
    }

    #[test]
    fn a_set_contains_only_names_with_its_prefix() {
        let sets = ["t_*", "t_eu.*", "t-*", "x_*"].map(set);
        for (name, expected) in [
            ("t_eu.1", &["t_", "t_eu."][..]),
            ("t_", &["t_"]),
            ("t-1", &["t-"]),
            ("t", &[]),
            ("T_1", &["T_"]),
            ("at_1", &["at_"]),
            ("t_*", &[]),
            ("t_/../x", &[]),
            ("_quire", &[]),
        ] {
            assert_eq!(DatabaseSet::prefixes_of(name).collect::<Vec<_>>(), expected, "{name}");
            for set in &sets {
                assert_eq!(set.contains(name), expected.contains(&set.prefix()), "{name} in {set}");
            }
        }
        assert!(DatabaseSet::all().contains("shop") && !DatabaseSet::all().contains("_quire"));
    }
}
