//! Finds the file that a version means: one in another tool's history, or the one of `--baseline`.
//!
//! *Invariant*: a version is matched by name, then by number as we read it, then as other tools do.

use std::collections::BTreeMap;

use super::number::{self, FileNumber};
use super::proof::description;

/// The files of a folder or a module, in the order in which they run.
pub(crate) struct VersionIndex<'a> {
    paths: Vec<&'a str>,
    by_name: BTreeMap<&'a str, usize>,
    by_number: BTreeMap<FileNumber, usize>,
    /// Numbers as other tools read them. `None` if several files have that number.
    by_alias: BTreeMap<FileNumber, Option<usize>>,
}

impl<'a> VersionIndex<'a> {
    pub(crate) fn of(paths: Vec<&'a str>) -> VersionIndex<'a> {
        let mut by_name = BTreeMap::new();
        let mut by_number = BTreeMap::new();
        let mut by_alias = BTreeMap::new();
        for (index, path) in paths.iter().copied().enumerate() {
            // A name that several files share, such as their directory, selects the last of them.
            by_name.insert(path, index);
            by_name.insert(path.strip_suffix(".sql").unwrap_or(path), index);
            let is_flyway = number::is_flyway(path);
            if let Some((directory, _)) = path.split_once('/').filter(|_| !is_flyway) {
                by_name.insert(directory, index);
            }
            let Some(number) = FileNumber::of(path) else { continue };
            by_number.insert(number.outer(), index);

            // goose and dbmate read only the first digits. Diesel drops the dashes of a date.
            let digits = number::split_digits(path).0;
            let diesel = path.split('_').next().unwrap_or(path).replace('-', "");
            let aliases = if is_flyway {
                [Some(number.trimmed()), None]
            } else {
                [FileNumber::of(digits), FileNumber::of(&diesel)]
            };
            for alias in aliases.into_iter().flatten() {
                let known = by_alias.entry(alias).or_insert(Some(index));
                *known = known.filter(|other| *other == index);
            }
            by_number.insert(number, index);
        }
        VersionIndex { paths, by_name, by_number, by_alias }
    }

    pub(crate) fn path(&self, index: usize) -> &'a str {
        self.paths[index]
    }

    pub(crate) fn find_name(&self, name: &str) -> Option<usize> {
        self.by_name.get(name).copied()
    }

    /// Like [`VersionIndex::find_name`], for a path that may begin above the folder.
    pub(super) fn find_path(&self, path: &str) -> Option<usize> {
        let mut ends = std::iter::successors(Some(path), |it| Some(it.split_once('/')?.1));
        ends.find_map(|end| self.find_name(end))
    }

    /// Returns the position of the file with this name or number.
    pub(crate) fn find(&self, version: &str) -> Option<usize> {
        if let Some(index) = self.find_name(version) {
            return Some(index);
        }
        let number = FileNumber::of(version)?;
        match self.by_number.get(&number) {
            Some(index) => Some(*index),
            None => *self.by_alias.get(&number.trimmed())?,
        }
    }

    /// Returns a file other than `found` that the user may mean by `typed`: one within a directory
    /// that has this name or the same digits, or one with the same words under another number.
    pub(super) fn other_match(&self, typed: &str, found: usize) -> Option<&'a str> {
        if self.find_name(typed).is_some() {
            return None;
        }
        let words = description(typed);
        let fits = |path: &str| {
            if words.is_empty() {
                path.split('/').any(|part| number::split_digits(part).0 == typed)
            } else {
                [path, number::file_name(path)].iter().any(|it| description(it) == words)
            }
        };
        let mut others = self.paths.iter().copied();
        if fits(self.path(found)) { None } else { others.find(|path| fits(path)) }
    }

    /// Returns the files with a lower number than a version that no file has. `None` if no file
    /// has a higher one.
    pub(super) fn below(&self, version: &str) -> Option<Vec<usize>> {
        let number = FileNumber::of(version)?;
        self.by_number.range(&number..).next()?;
        let is_lower =
            |index: &usize| FileNumber::of(self.path(*index)).is_some_and(|it| it < number);
        Some((0..self.paths.len()).filter(is_lower).collect())
    }

    /// Returns the files up to the one at `last` in the order of plain numbers, which other tools
    /// use. With dates of different widths, they need not be the first files.
    pub(super) fn up_to(&self, last: usize) -> Vec<usize> {
        let limit = FileNumber::of(self.path(last));
        let is_included = |index: &usize| match (FileNumber::of(self.path(*index)), &limit) {
            (Some(number), Some(limit)) if number != *limit => number < *limit,
            _ => *index <= last,
        };
        (0..self.paths.len()).filter(is_included).collect()
    }

    /// Returns the value of `--baseline` that means this file.
    pub(crate) fn baseline(&self, index: usize) -> String {
        let spelled = number::short_version(self.path(index));
        let is_clear =
            self.find(&spelled) == Some(index) && self.other_match(&spelled, index).is_none();
        if is_clear { spelled } else { self.path(index).to_owned() }
    }
}
