//! Files with erased subjects: one JSON string on each line.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, bail};

use quire_events::erasure;

use crate::output::escape::one_line;
use crate::scratch;

/// Length of the random part of a saved list's file name.
const RANDOM_LETTERS: usize = 6;
const SUFFIX: &str = ".txt";

fn prefix(database: &str) -> String {
    format!("erasures-{database}-")
}

pub(super) fn read_file(path: &Path) -> Result<Vec<String>> {
    let name = path.display();
    let text = quire_base::text::read(path).with_context(|| format!("cannot read {name}"))?;
    let mut subjects = Vec::new();
    for (line, number) in text.lines().map(str::trim).zip(1_u64..) {
        if line.is_empty() {
            continue;
        }
        let Ok(subject) = serde_json::from_str::<String>(line) else {
            bail!("{name}, line {number}: write a subject as one JSON string, such as \"ann\"");
        };
        erasure::check_subject(&subject).map_err(|why| anyhow!("{name}, line {number}: {why}"))?;
        subjects.push(subject);
    }
    Ok(subjects)
}

/// Writes a new file. Prefers the working directory, because a restart may empty the temporary one.
pub(super) fn write_file(database: &str, subjects: &[String]) -> std::io::Result<PathBuf> {
    let prefix = prefix(database);
    let mut new = tempfile::Builder::new();
    new.prefix(&prefix).rand_bytes(RANDOM_LETTERS).suffix(SUFFIX);
    let mut file = new.tempfile_in(".").or_else(|_| new.tempfile_in(scratch::directory()))?;
    file.write_all(lines(subjects).as_bytes())?;
    file.as_file().sync_all()?;
    Ok(file.keep()?.1)
}

pub(super) fn lines(subjects: &[String]) -> String {
    let line = |it: &String| one_line(&serde_json::Value::from(it.as_str()).to_string()) + "\n";
    subjects.iter().map(line).collect()
}

/// Returns the files that [`write_file`] has written for a database of this name.
pub(super) fn saved_for(database: &str) -> BTreeSet<PathBuf> {
    let prefix = prefix(database);
    let is_list = |name: &str| {
        let random = name.strip_prefix(&prefix).and_then(|rest| rest.strip_suffix(SUFFIX));
        random.is_some_and(|letters| letters.len() == RANDOM_LETTERS)
    };

    let mut files = BTreeSet::new();
    for directory in std::env::current_dir().into_iter().chain([scratch::directory()]) {
        let Ok(entries) = directory.read_dir() else { continue };
        let lists = entries.flatten().filter(|it| is_list(&it.file_name().to_string_lossy()));
        files.extend(lists.map(|it| it.path()));
    }
    files
}
