//! Lists a folder of migrations, and classifies each entry by its name.
//!
//! *Invariant*: each entry is listed, or for a directory its files. Only hidden files and editors'
//! backups are ignored.

use std::collections::BTreeSet;

use super::number::{self, FileNumber};
use crate::error::Error;
use crate::location::SourcePath;
use crate::schema::files::{has_sql_extension, names};
use crate::statement::is_listed;

/// Deepest directory that is read. The limit also ends a cycle of links.
const DEPTH_MAX: usize = 8;

const DOWN: &str = "down undo rollback revert";

/// More names of a directory of down files.
const DOWN_DIRECTORIES: &str =
    "downs downgrade downgrades down_migrations down-migrations reverts rollbacks";

/// Suffixes that mark a down file if another file has the same name but for that word.
const PAIRED_DOWN: &str = "back backward backwards dn down downgrade reverse revert rollback undo";
const PAIRED_UP: &str = "apply do forward forwards up upgrade";

/// The tool Pop runs a file such as `1_a.postgres.up.sql` only on that database.
const OTHER_DIALECTS: &str = "cockroach mariadb mssql mysql oracle postgres postgresql sqlserver";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileKind {
    /// SQL that runs once.
    Up,
    /// Flyway's `R__name.sql`, which runs again whenever it has changed.
    Repeatable,
    Down,
    Other,
}

/// Classifies the files of one folder, by comparing their names.
#[derive(Default)]
pub(crate) struct FileKinds {
    /// True when a name ends with a direction, as in `1_a_up.sql`.
    has_directions: bool,
    /// True when the folder has a pair such as `1_a_up.sql` and `1_a_down.sql`.
    has_pairs: bool,
    /// [`FileNumber::outer`] of each entry whose name has no first or last word like `undo`.
    up_numbers: BTreeSet<FileNumber>,
    /// Number and words of each SQL file, without a last word such as `up`.
    up_names: BTreeSet<(Option<FileNumber>, Vec<String>)>,
}

impl FileKinds {
    pub(crate) fn of<'a>(paths: impl IntoIterator<Item = &'a str>) -> FileKinds {
        let paths: Vec<&str> = paths.into_iter().collect();
        let mut kinds = FileKinds::default();
        for path in &paths {
            kinds.has_directions |= ends_with(path, "up");
            if has_sql_extension(number::file_name(path)) && !ends_with(path, PAIRED_DOWN) {
                kinds.up_names.insert(name_without(path, PAIRED_UP));
            }
            if !ends_with(path, DOWN) && !begins_with_down(path) {
                kinds.up_numbers.extend(FileNumber::of(path).map(|number| number.outer()));
            }
        }
        kinds.has_pairs = paths.iter().any(|path| kinds.is_paired(path) && !has_down_part(path));
        kinds
    }

    pub(crate) fn kind(&self, path: &str) -> FileKind {
        if !has_sql_extension(number::file_name(path)) {
            FileKind::Other
        } else if is_repeatable(path) {
            FileKind::Repeatable
        } else if self.is_down(path) {
            FileKind::Down
        } else {
            FileKind::Up
        }
    }

    /// True for `R__seed_undo.sql` beside `R__seed.sql`, and for `2/undo_a.sql` beside `2/1_a.sql`.
    pub(super) fn has_up_file(&self, path: &str) -> bool {
        self.is_paired(path) || begins_with_down(path) && self.shares_number(path)
    }

    fn shares_number(&self, path: &str) -> bool {
        FileNumber::of(path).is_some_and(|number| self.up_numbers.contains(&number.outer()))
    }

    /// True when the name differs from that of an up file only by its direction.
    fn is_paired(&self, path: &str) -> bool {
        ends_with(path, PAIRED_DOWN) && self.up_names.contains(&name_without(path, PAIRED_DOWN))
    }

    /// True for `1_drill_down.sql` if the folder's up file with that number has other words.
    pub(super) fn has_other_up_file(&self, path: &str) -> bool {
        let number = FileNumber::of(path);
        let has_description = !path.contains('/') && words(path).count() > 1;
        has_description
            && ends_with(path, DOWN)
            && !self.has_up_file(path)
            && self.up_names.iter().any(|(of_up, _)| *of_up == number)
    }

    fn is_down(&self, path: &str) -> bool {
        let name = number::file_name(path);
        let is_flyway_undo = name.strip_prefix('U').and_then(FileNumber::of).is_some();
        if self.is_paired(path) || has_down_part(path) || is_flyway_undo && name.contains("__") {
            return true;
        }

        // With a number of its own, `2_thumbs_down.sql` or `2_revert.sql` is a migration.
        let has_own_number =
            name == path && FileNumber::of(path).is_some() && !self.shares_number(path);
        let is_one_word = words(path).count() == 1;
        if has_own_number && !self.has_pairs {
            return is_one_word && ends_with(path, "down");
        }
        ends_with(path, DOWN) && (self.has_directions || is_one_word)
    }
}

fn begins_with_down(path: &str) -> bool {
    let first_word = number::file_name(path).split(|c: char| !c.is_alphabetic()).next();
    first_word.is_some_and(|word| is_listed(word, DOWN))
}

fn has_down_part(path: &str) -> bool {
    path.rsplit('/').skip(1).any(|directory| is_listed(directory, DOWN_DIRECTORIES))
        || path.split(['.', '/']).any(|part| is_listed(part, DOWN))
}

/// True for a file that would run, but is named like `R__a.undo.sql` or `2/downgrade.sql`.
pub(super) fn may_be_down(path: &str) -> bool {
    has_down_part(path)
        || may_have_down_directory(path)
        || number::file_name(path).split('.').any(|part| is_listed(part, PAIRED_DOWN))
}

/// True for `99_rollback/1_a.sql`. In `5_revert_prices/up.sql`, the directory names one migration.
fn may_have_down_directory(path: &str) -> bool {
    let is_down = |word: &str| is_listed(word, DOWN) || is_listed(word, DOWN_DIRECTORIES);
    let is_down_name = |directory: &str| {
        let last = words(directory).last().filter(|word| !is_listed(word, "down"));
        words(directory).next().is_some_and(is_down) || last.is_some_and(is_down)
    };
    let is_one_migration = is_listed(number::file_name(path), "up.sql migration.sql");
    !is_one_migration && path.rsplit('/').skip(1).any(is_down_name)
}

pub(super) fn is_repeatable(path: &str) -> bool {
    number::file_name(path).starts_with("R__")
}

/// Returns the database other than SQLite that a file is for, if its name says so.
pub(super) fn other_dialect(path: &str) -> Option<&str> {
    number::file_name(path).split('.').skip(1).find(|part| is_other_dialect(part))
}

pub(super) fn is_other_dialect(word: &str) -> bool {
    is_listed(word, OTHER_DIALECTS)
}

fn words(path: &str) -> impl Iterator<Item = &str> {
    let words = path.split(|c: char| !c.is_alphabetic());
    words.filter(|word| !word.is_empty() && !is_listed(word, "sql v"))
}

fn ends_with(path: &str, list: &str) -> bool {
    words(path).last().is_some_and(|word| is_listed(word, list))
}

/// Returns the number and the words of a path, without its last word if that is in `list`.
fn name_without(path: &str, list: &str) -> (Option<FileNumber>, Vec<String>) {
    let mut all: Vec<String> = words(path).map(str::to_lowercase).collect();
    all.pop_if(|last| is_listed(last, list));
    (FileNumber::of(path), all)
}

/// Lists a folder. A numbered directory, as Prisma and Diesel write it, is replaced by its files.
pub(super) fn list(dir: &SourcePath) -> Result<Vec<String>, Error> {
    let mut paths = Vec::new();
    for name in names(dir)? {
        let path = dir.join(&name);
        let name = name.to_string_lossy();
        let is_numbered = path.is_dir() && FileNumber::of(&name).is_some();
        let inner = if is_numbered { names(&path)? } else { Vec::new() };

        if inner.is_empty() {
            paths.push(name.into_owned());
        } else {
            paths.extend(inner.iter().map(|file| format!("{name}/{}", file.display())));
        }
    }
    Ok(paths)
}

/// Returns the SQL files in the directory `path` of the folder `dir`, and in those below it.
pub(super) fn sql_files_below(dir: &SourcePath, path: &str) -> Result<Vec<String>, Error> {
    if path.matches('/').count() >= DEPTH_MAX {
        let text = format!("{path} is more than {DEPTH_MAX} directories deep: pass --skip for it");
        return Err(Error::File(text));
    }
    let mut files = Vec::new();
    for name in names(&dir.join(path))? {
        let inner = format!("{path}/{}", name.display());
        if dir.join(&inner).is_dir() {
            files.extend(sql_files_below(dir, &inner)?);
        } else if has_sql_extension(number::file_name(&inner)) {
            files.push(inner);
        }
    }
    Ok(files)
}

/// True when `pattern` names the path, its file, or a directory above it. One `*` is any text.
pub(super) fn matches(pattern: &str, path: &str) -> bool {
    let is_anchored = pattern.starts_with("./");
    let pattern = pattern.trim_start_matches("./").trim_end_matches('/');
    let fits = |name: &str| match pattern.split_once('*') {
        Some((start, end)) => name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => name == pattern,
    };
    let mut directories = path.match_indices('/').map(|(end, _)| &path[..end]);
    fits(path) || !is_anchored && fits(number::file_name(path)) || directories.any(fits)
}
