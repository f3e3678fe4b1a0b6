//! Schema level of a node: the updates and the API extensions of its program.
//!
//! A *module* is a named list of schema updates. The *parts* of a level are its modules and its
//! list of extensions. Two levels are compared part by part. Modules are compared by their number
//! of updates; a missing module has none. A list of extensions is higher than a shorter list that
//! it begins with. If neither list begins with the other, the levels are incomparable.
//!
//! The table `quire_nodes` stores only a *pair*: the number of updates and the number of
//! extensions. The parts are stored separately ([`Detail`]) and may be missing. If either level has
//! no parts, the pairs are compared.
//!
//! *Invariant*: comparing has no side effects. A higher level is higher or equal in every part.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashSet};

use crate::error::Error;
use crate::schema::AppliedUpdates;

const INTERNAL: &str = "internal:";

/// API extensions of a program.
pub trait ApiExtensions: Send + Sync + 'static {
    /// Returns the number of extensions.
    fn count(&self) -> u64;

    /// Returns the names in the order of their introduction, if the extensions have names.
    fn names(&self) -> Option<Vec<String>> {
        None
    }
}

/// API extensions that have no names and are only counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BasicApiExtensions(pub u64);

impl ApiExtensions for BasicApiExtensions {
    fn count(&self) -> u64 {
        self.0
    }
}

/// Extensions with names, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extensions {
    names: Vec<String>,
    known: HashSet<String>,
}

impl Extensions {
    /// Creates an empty list.
    pub fn new() -> Extensions {
        Extensions::default()
    }

    /// Adds extensions of an application. A name is words of `a-z` and `0-9`, joined by `_`.
    ///
    /// # Errors
    ///
    /// A name has another form or is already registered. The names before the refused name stay
    /// added.
    pub fn register<N: AsRef<str>>(
        &mut self,
        names: impl IntoIterator<Item = N>,
    ) -> Result<(), Error> {
        names.into_iter().try_for_each(|name| self.add(name.as_ref(), name.as_ref()))
    }

    /// Adds extensions that belong to Quire and not to the application. Each name in `names` must
    /// begin with `internal:`.
    ///
    /// # Errors
    ///
    /// See [`Extensions::register`].
    pub fn register_internal<N: AsRef<str>>(
        &mut self,
        names: impl IntoIterator<Item = N>,
    ) -> Result<(), Error> {
        names.into_iter().try_for_each(|name| {
            let name = name.as_ref();
            self.add(name, name.strip_prefix(INTERNAL).unwrap_or_default())
        })
    }

    fn add(&mut self, name: &str, words: &str) -> Result<(), Error> {
        let is_word = |word: &str| {
            !word.is_empty() && word.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit())
        };
        if !words.split('_').all(is_word) {
            return Err(Error::other(format!(
                "Extension \"{name}\" is not a valid name: use words of a-z and 0-9, joined by _ \
                 (names of the library begin with {INTERNAL})"
            )));
        }
        if !self.known.insert(name.to_owned()) {
            return Err(Error::other(format!("Extension \"{name}\" already registered")));
        }
        self.names.push(name.to_owned());
        Ok(())
    }

    /// True when an extension has this name.
    pub fn has(&self, name: &str) -> bool {
        self.known.contains(name)
    }
}

impl ApiExtensions for Extensions {
    fn count(&self) -> u64 {
        self.names.len() as u64
    }

    fn names(&self) -> Option<Vec<String>> {
        Some(self.names.clone())
    }
}

/// Parts of a level, stored in the table `quire_node_levels`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Detail {
    /// Number of updates in each module.
    pub modules: BTreeMap<String, u64>,
    /// Names of the extensions, if they have names.
    pub extensions: Option<Vec<String>>,
}

/// Schema level of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Level {
    /// Number of updates in all modules.
    pub schema: u64,
    /// Number of API extensions.
    pub api_extensions: u64,
    /// Parts of the level, if they are known.
    pub detail: Option<Detail>,
}

impl Level {
    /// Creates a level from the numbers of updates and extensions, without [`Detail`].
    pub fn pair(schema: u64, api_extensions: u64) -> Level {
        Level { schema, api_extensions, detail: None }
    }

    /// Creates the level of these modules and extensions.
    pub fn of(modules: BTreeMap<String, u64>, extensions: &dyn ApiExtensions) -> Level {
        Level {
            schema: modules.values().sum(),
            api_extensions: extensions.count(),
            detail: Some(Detail { modules, extensions: extensions.names() }),
        }
    }

    /// Adds `detail` if it matches `schema` and `api_extensions`. A mismatch means that another
    /// program changed these two numbers and left `detail` out of date. Then `detail` is ignored.
    pub(super) fn with_detail(mut self, detail: Option<Detail>) -> Level {
        self.detail = detail.filter(|detail| {
            let names = detail.extensions.as_ref();
            let mut versions = detail.modules.values();
            // These numbers come from the database, where another program may have written any
            // value. So the sum may overflow.
            let sum = versions.try_fold(0_u64, |sum, version| sum.checked_add(*version));
            sum == Some(self.schema)
                && names.is_none_or(|names| names.len() as u64 == self.api_extensions)
        });
        self
    }

    /// Compares two levels; `None` when they are incomparable.
    pub fn compare(&self, other: &Level) -> Option<Ordering> {
        let (schema, api) = match (&self.detail, &other.detail) {
            (Some(own), Some(theirs)) => {
                let api = match (&own.extensions, &theirs.extensions) {
                    (Some(own), Some(theirs)) => compare_lists(own, theirs)?,
                    _ => self.api_extensions.cmp(&other.api_extensions),
                };
                (compare_modules(&own.modules, &theirs.modules)?, api)
            }
            _ => {
                let schema = self.schema.cmp(&other.schema);
                (schema, self.api_extensions.cmp(&other.api_extensions))
            }
        };
        merge(schema, api)
    }

    /// Returns this level plus the applied updates that its build lacks, if all are compatible.
    pub(crate) fn usable_on(&self, applied: &AppliedUpdates) -> Level {
        let mut usable = self.clone();
        if let Some(detail) = &mut usable.detail {
            detail.modules = applied.usable_by(&detail.modules);
            usable.schema = detail.modules.values().copied().fold(0, u64::saturating_add);
        }
        usable
    }

    /// Returns the highest level that is no higher than this one, and no higher than `other`.
    pub(super) fn common(&self, other: &Level) -> Level {
        let mut api_extensions = self.api_extensions.min(other.api_extensions);
        let (Some(own), Some(theirs)) = (&self.detail, &other.detail) else {
            return Level::pair(self.schema.min(other.schema), api_extensions);
        };

        let mut modules = own.modules.clone();
        for (name, updates) in &mut modules {
            *updates = theirs.modules.get(name).copied().unwrap_or(0).min(*updates);
        }
        let mut extensions = None;
        if let (Some(own), Some(theirs)) = (&own.extensions, &theirs.extensions) {
            let shared = own.iter().zip(theirs).take_while(|(own, theirs)| own == theirs).count();
            api_extensions = shared as u64;
            extensions = Some(own[..shared].to_vec());
        }
        let schema = modules.values().sum();
        Level { schema, api_extensions, detail: Some(Detail { modules, extensions }) }
    }

    /// Formats the number of updates for a message. Lists each module if there are several.
    pub(super) fn schema_text(&self) -> String {
        match &self.detail {
            Some(Detail { modules, .. }) if modules.len() > 1 => {
                let each = modules.iter().map(|(name, version)| format!("{name} {version}"));
                format!("{} ({})", self.schema, each.collect::<Vec<_>>().join(", "))
            }
            _ => self.schema.to_string(),
        }
    }
}

/// Combines the orders of two parts; `None` when they contradict each other.
fn merge(one: Ordering, other: Ordering) -> Option<Ordering> {
    match (one, other) {
        (Ordering::Equal, order) | (order, Ordering::Equal) => Some(order),
        (one, other) => (one == other).then_some(one),
    }
}

fn compare_modules(
    own: &BTreeMap<String, u64>,
    theirs: &BTreeMap<String, u64>,
) -> Option<Ordering> {
    let version = |of: &BTreeMap<String, u64>, name: &str| of.get(name).copied().unwrap_or(0);
    own.keys().chain(theirs.keys()).try_fold(Ordering::Equal, |order, name| {
        merge(order, version(own, name).cmp(&version(theirs, name)))
    })
}

fn compare_lists(own: &[String], theirs: &[String]) -> Option<Ordering> {
    let one_continues = own.iter().zip(theirs).all(|(own, theirs)| own == theirs);
    one_continues.then(|| own.len().cmp(&theirs.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn detailed(modules: &[(&str, u64)], extensions: &[&str]) -> Level {
        let modules = modules.iter().map(|(name, version)| ((*name).to_owned(), *version));
        let mut named = Extensions::new();
        named.register(extensions).unwrap();
        Level::of(modules.collect(), &named)
    }

    #[test]
    fn pairs() {
        use Ordering::{Equal, Greater, Less};
        let own = Level::pair(2, 1);
        for (other, expected) in [
            ((2, 1), Some(Equal)),
            ((1, 1), Some(Greater)),
            ((2, 0), Some(Greater)),
            ((1, 0), Some(Greater)),
            ((3, 1), Some(Less)),
            ((2, 2), Some(Less)),
            ((3, 2), Some(Less)),
            ((3, 0), None),
            ((1, 2), None),
        ] {
            assert_eq!(own.compare(&Level::pair(other.0, other.1)), expected, "{other:?}");
            // A single module compares like the pair.
            let (own, other) = (detailed(&[("q", 2)], &["a"]), other);
            let names = ["a", "b"];
            let names = &names[..usize::try_from(other.1).unwrap()];
            assert_eq!(own.compare(&detailed(&[("q", other.0)], names)), expected, "{other:?}");
        }
    }

    #[test]
    fn modules_and_lists() {
        use Ordering::{Equal, Greater, Less};
        let own = detailed(&[("quire", 2), ("app", 3)], &["a", "b"]);
        for (other, expected) in [
            (detailed(&[("app", 3), ("quire", 2)], &["a", "b"]), Some(Equal)),
            (detailed(&[("quire", 2)], &["a", "b"]), Some(Greater)),
            (detailed(&[("quire", 2), ("app", 4)], &["a", "b", "c"]), Some(Less)),
            // Both levels have 5 updates in all, but each is ahead in another module.
            (detailed(&[("quire", 3), ("app", 2)], &["a", "b"]), None),
            (detailed(&[("quire", 2), ("app", 3)], &["a", "c"]), None),
            (detailed(&[("quire", 2), ("other", 3)], &["a", "b"]), None),
            // The other side has only a pair.
            (Level::pair(5, 2), Some(Equal)),
            (Level::pair(6, 2), Some(Less)),
        ] {
            assert_eq!(own.compare(&other), expected, "{other:?}");
            assert_eq!(other.compare(&own), expected.map(Ordering::reverse), "{other:?}");
        }
    }

    #[test]
    fn a_detail_of_another_pair_does_not_count() {
        let Level { detail, .. } = detailed(&[("quire", 2)], &["a"]);
        assert!(Level::pair(2, 1).with_detail(detail.clone()).detail.is_some());
        assert!(Level::pair(3, 1).with_detail(detail.clone()).detail.is_none());
        assert!(Level::pair(2, 2).with_detail(detail).detail.is_none());
    }
}
