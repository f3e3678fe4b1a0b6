//! Finds the migrations in a folder, under the names that common tools give them.
//!
//! *Invariant*: each entry is read, refused, or listed as skipped. Only hidden files and editors'
//! copies are ignored.

use std::collections::BTreeMap;
use std::path::Path;

use crate::error::Error;
use crate::schema::files::{failed, has_sql_extension, names};
use crate::statement::is_listed;

/// Position of a file. A version such as `V1.2` and a date have several parts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Number(Vec<u64>);

impl Number {
    /// Reads the number at the start of a name.
    pub fn of(name: &str) -> Option<Number> {
        let (first, mut rest) = split_digits(name.strip_prefix(['V', 'v']).unwrap_or(name));
        let is_date = matches!(first.len(), 4 | 8) && first.starts_with("20");
        let is_flyway = name.starts_with(['V', 'v']) && name.contains("__");
        let joins = |c| c == '.' || (is_date || is_flyway) && matches!(c, '_' | '-' | 'T');
        let mut parts = vec![first.parse().ok()?];
        while let Some((digits, after)) = rest.strip_prefix(joins).map(split_digits)
            && let Ok(part) = digits.parse()
            && !after.starts_with(char::is_lowercase)
        {
            parts.push(part);
            rest = after;
        }
        Some(Number(parts))
    }
}

fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}

pub(super) struct File {
    /// Path within the folder.
    pub(super) name: String,
    pub(super) text: String,
}

#[derive(Default)]
pub struct Folder {
    pub(super) files: BTreeMap<Number, File>,
    /// Down files, and entries that do not look like a migration.
    pub skipped: Vec<String>,
}

impl Folder {
    pub fn read(dir: &Path) -> Result<Folder, Error> {
        let mut folder = Folder::default();
        let entries = entries(dir)?;
        for name in &entries {
            if has_sql_extension(name) && !is_down(name, &entries) {
                folder.add(dir, name)?;
            } else {
                folder.skipped.push(name.clone());
            }
        }
        let is_alone = |name: &&String| Number::of(name).is_some_and(|it| !folder.has(&it));
        if let Some(name) = folder.skipped.iter().find(is_alone) {
            return Err(refused(
                name,
                "has a number, but its name is not that of an SQL file that migrates up",
            ));
        }
        if folder.files.is_empty() {
            let text = format!("{} has no numbered SQL file, such as 1_first.sql", dir.display());
            return Err(Error::File(text));
        }
        Ok(folder)
    }

    pub fn has(&self, number: &Number) -> bool {
        self.files.contains_key(number)
    }

    fn add(&mut self, dir: &Path, name: &str) -> Result<(), Error> {
        let number = Number::of(name).ok_or_else(|| refused(name, "begins with no number"))?;
        let path = dir.join(name);
        if !name.to_ascii_lowercase().ends_with(".sql") || !path.is_file() {
            return Err(refused(name, "is no file that ends in .sql"));
        }
        let text = quire_text::read(&path).map_err(|error| failed(&path, &error))?;
        match self.files.insert(number, File { name: name.to_owned(), text }) {
            Some(other) => Err(refused(name, &format!("has the same number as {}", other.name))),
            None => Ok(()),
        }
    }
}

fn refused(name: &str, cause: &str) -> Error {
    Error::File(format!("{name} {cause}: rename it, or move it out of the folder"))
}

/// Lists a folder. A numbered directory, as Prisma and Diesel write it, stands for its content.
fn entries(dir: &Path) -> Result<Vec<String>, Error> {
    let mut entries = Vec::new();
    for name in names(dir)? {
        let (path, name) = (dir.join(&name), name.to_string_lossy());
        let is_numbered = path.is_dir() && Number::of(&name).is_some();
        match if is_numbered { names(&path)? } else { Vec::new() }.as_slice() {
            [] => entries.push(name.into_owned()),
            inner => entries.extend(inner.iter().map(|it| format!("{name}/{}", it.display()))),
        }
    }
    Ok(entries)
}

/// True for a file that undoes a migration. A last word such as in `2_scale_down.sql` counts only if
/// it is the only word, or if the folder names files by their direction.
fn is_down(name: &str, entries: &[String]) -> bool {
    const DOWN: &str = "down undo rollback revert";
    let words = |name: &str| -> Vec<String> {
        let words = name.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_empty());
        words.filter(|word| !is_listed(word, "sql v")).map(str::to_owned).collect()
    };
    let ends_with =
        |name: &str, list: &str| words(name).last().is_some_and(|it| is_listed(it, list));
    let has_directions = || entries.iter().any(|other| ends_with(other, "up"));
    name.split(['.', '/']).skip(1).any(|part| is_listed(part, DOWN))
        || name.strip_prefix('U').and_then(Number::of).is_some() && name.contains("__")
        || ends_with(name, DOWN) && (words(name).len() == 1 || has_directions())
}
