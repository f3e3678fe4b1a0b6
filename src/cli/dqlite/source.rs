//! The data directory of a stopped dqlite: its newest snapshot, and the entries after it.
//!
//! *Invariant*: an error names its file. A missing entry is an error.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};

use quire_base::MemberInfo;

use super::encoding::Fields as _;
use super::pages::PageFiles;
use super::segment::{self, COMMAND, Entry, MEMBERS, OPEN_BYTES, TORN};
use super::snapshot;

#[derive(Clone)]
pub(super) struct DqliteDirectory {
    pub dir: PathBuf,
    /// Term and index of the last entry.
    pub last: (u64, u64),
    pub members: Vec<MemberInfo>,
    names: Vec<String>,
    /// Name and last index.
    snapshot: Option<(String, u64)>,
    may_be_torn: bool,
}

/// Returns the names that have `N` numbers between `prefix` and `suffix`, sorted by those.
fn numbered<'a, const N: usize>(
    names: &'a [String],
    prefix: &str,
    suffix: &str,
) -> Vec<([u64; N], &'a str)> {
    let parse = |name: &'a String| {
        let parts = name.strip_prefix(prefix)?.strip_suffix(suffix)?.split('-');
        let numbers: Vec<u64> = parts.map(|it| it.parse().ok()).collect::<Option<_>>()?;
        Some((numbers.try_into().ok()?, name.as_str()))
    };
    let mut found: Vec<_> = names.iter().filter_map(parse).collect();
    found.sort_unstable();
    found
}

/// Returns a process that has a segment open. dqlite before 1.15 takes no lock.
fn process_using(dir: &Path) -> Option<String> {
    let dir = dir.canonicalize().ok()?;
    let is_segment = |file: PathBuf| {
        let name = file.strip_prefix(&dir).ok().and_then(Path::to_str).unwrap_or_default();
        name.starts_with("open-") || name == "dqlite-lock"
    };
    let uses = |process: &fs::DirEntry| {
        let files = fs::read_dir(process.path().join("fd")).into_iter().flatten().flatten();
        files.filter_map(|it| fs::read_link(it.path()).ok()).any(is_segment)
    };
    fs::read_dir("/proc").ok()?.flatten().find(uses)?.file_name().into_string().ok()
}

impl DqliteDirectory {
    /// Fails if `dir` cannot be read, or if dqlite runs there.
    pub(super) fn check_stopped(dir: &Path) -> Result<()> {
        fs::read_dir(dir).with_context(|| dir.display().to_string())?;
        if let Some(process) = process_using(dir) {
            bail!("{}: dqlite runs there, in process {process}: stop it first", dir.display());
        }
        Ok(())
    }

    /// Reads and checks everything except the snapshot's databases.
    pub(super) fn open(dir: &Path, may_be_torn: bool) -> Result<DqliteDirectory> {
        let shown = |name: &str| dir.join(name).display().to_string();
        let names = fs::read_dir(dir).and_then(|all| {
            all.map(|it| Ok(it?.file_name().to_string_lossy().into_owned())).collect()
        });
        let names: Vec<String> = names.with_context(|| dir.display().to_string())?;

        // A crash can leave one of a snapshot's two files. The entries before it are still there
        // then.
        let (whole, halves): (Vec<_>, Vec<_>) = [("", ".meta"), (".meta", "")]
            .into_iter()
            .flat_map(|(suffix, other)| {
                let found = numbered::<3>(&names, "snapshot-", suffix).into_iter();
                found.map(move |(id, name)| {
                    (id, format!("{}{other}", name.trim_end_matches(".meta")))
                })
            })
            .partition(|(_, other)| names.contains(other));
        let (mut last, mut members, mut snapshot) = ((0, 0), Vec::new(), None);
        if let Some(([term, index, _], meta)) = whole.into_iter().max() {
            members = snapshot::members(&dir.join(&meta)).with_context(|| shown(&meta))?;
            last = (term, index);
            snapshot = Some((meta.trim_end_matches(".meta").to_owned(), index));
        }

        // Names the missing file of a snapshot whose index is above `after`.
        let missing = |after: u64| {
            let (_, name) = halves.iter().filter(|([_, index, _], _)| *index > after).max()?;
            Some(format!("{} is missing", shown(name)))
        };
        let source =
            DqliteDirectory { dir: dir.to_owned(), last, members, names, snapshot, may_be_torn };
        let (mut last, mut members) = (source.last, source.members.clone());
        let read = source.each_entry(|index, Entry { term, kind, mut data }| {
            // dqlite's own recovery writes an entry of term 1.
            last = (term.max(last.0), index);
            if kind == MEMBERS {
                members = data.members()?;
            }
            Ok(())
        });
        match (read, missing(last.1)) {
            (Ok(()), None) => {}
            (Ok(()), Some(missing)) => bail!(missing),
            (Err(error), Some(missing)) => return Err(error.context(missing)),
            (Err(error), None) => return Err(error),
        }
        Ok(DqliteDirectory { last, members, ..source })
    }

    /// Names the files that the databases come from.
    pub(super) fn describe(&self) -> String {
        let base = self.snapshot.as_ref().map(|(name, _)| format!(" with {name}"));
        format!("{}{}", self.dir.display(), base.unwrap_or_default())
    }

    pub(super) fn extract(&self, pages: &mut PageFiles) -> Result<()> {
        if let Some((name, _)) = &self.snapshot {
            snapshot::read(&self.dir.join(name), pages).context("the snapshot cannot be read")?;
        }
        self.each_entry(|_, entry| match entry.kind {
            COMMAND => segment::apply(entry.data, pages),
            _ => Ok(()),
        })
    }

    /// Visits the entries after the snapshot, with their indexes.
    fn each_entry(&self, mut visit: impl FnMut(u64, Entry<'_>) -> Result<()>) -> Result<()> {
        let covered = self.snapshot.as_ref().map_or(0, |(_, index)| *index);
        let mut visit_all = |first: u64, entries: Vec<Entry<'_>>| {
            let mut wanted = (first..).zip(entries).filter(|(index, _)| *index > covered);
            wanted.try_for_each(|(index, entry)| visit(index, entry))
        };
        let shown = |name: &str| self.dir.join(name).display().to_string();
        let mut next = covered + 1;
        let mut closed = numbered::<2>(&self.names, "", "");
        closed.retain(|(_, name)| name.len() == 33);
        for ([first, last], name) in closed.iter().filter(|([_, last], _)| *last > covered) {
            let mut read = || {
                let follows = *first == next || *first < next && next == covered + 1;
                ensure!(
                    follows,
                    "the segment before it must end with entry {}",
                    first.saturating_sub(1)
                );
                let bytes = fs::read(self.dir.join(name))?;
                let (entries, _) = segment::entries(&bytes, false, false)?;
                ensure!(first + entries.len() as u64 == last + 1, "it is cut short");
                visit_all(*first, entries)
            };
            read().with_context(|| shown(name))?;
            next = last + 1;
        }

        // An open segment does not store its first index.
        next = closed.last().map_or(next, |([_, last], _)| last + 1);
        let (open, mut end) = (numbered::<1>(&self.names, "open-", ""), None);
        for (at, ([number], name)) in open.iter().enumerate() {
            let mut read = || {
                let bytes = fs::read(self.dir.join(name))?;
                // dqlite preallocates a segment. So a power cut can leave a short, empty one, but
                // only a bad copy leaves a short one with entries.
                let is_empty = bytes.iter().all(|it| *it == 0);
                if bytes.len() < OPEN_BYTES {
                    ensure!(
                        is_empty,
                        "it is cut short: copy it again, or leave this directory out"
                    );
                    let is_being_made = at + 1 == open.len() && at > 0;
                    ensure!(is_being_made || self.may_be_torn, "it is cut short{TORN}");
                }
                let (entries, is_torn) = segment::entries(&bytes, true, self.may_be_torn)?;
                if !entries.is_empty() {
                    let follows = end.is_none_or(|end| end == (*number, false));
                    ensure!(follows, "the open segment before it is damaged or missing");
                    next += entries.len() as u64;
                    visit_all(next - entries.len() as u64, entries)?;
                } else if !is_torn {
                    return Ok(());
                }
                end = Some((number + 1, is_torn));
                Ok(())
            };
            read().with_context(|| shown(name))?;
        }
        Ok(())
    }
}
