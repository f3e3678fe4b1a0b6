//! Updates as SQL files in a directory, or as a directory each, as Diesel and Prisma have them.
//!
//! A *stray* file looks like an update, but is not applied because of its name. Applying it would
//! raise the schema level above that of earlier releases, which read the same directory.
//!
//! *Invariant*: each entry that looks like an update is read, refused, or named as stray.

use std::ffi::OsString;
use std::path::Path;

use super::update::Module;
use crate::error::{Context, Error};
use crate::location::SourcePath;
use crate::migrate::{Folder, FolderOptions};
use crate::sections::overrides;
use crate::statement::is_listed;
use crate::{Extensions, as_written};

const FILES_MAX: usize = 9999;

/// Extensions of the backups that editors and merge tools leave.
const LEFTOVERS: &str = "bak orig rej swo swp tmp";

/// Returns the number in `NNNN_WORDS.sql`.
pub(super) fn parse_name(file: &str) -> Result<u64, Error> {
    let number = file.strip_suffix(".sql").and_then(|stem| {
        let (digits, words) = stem.split_once('_')?;
        let is_word = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
        let good = digits.len() == 4
            && digits.bytes().all(|byte| byte.is_ascii_digit())
            && !words.is_empty()
            && words.chars().all(is_word);
        digits.parse().ok().filter(|number| good && *number > 0)
    });
    number.ok_or_else(|| {
        let text = "is not the name of an update: use NNNN_WORDS.sql, such as 0001_first.sql";
        Error::other(format!("{file} {text}"))
    })
}

/// Returns the sorted names in a directory, without hidden files and editors' leftovers.
pub(crate) fn names(dir: &SourcePath) -> Result<Vec<OsString>, Error> {
    let mut names = Vec::new();
    for name in dir.list().map_err(|error| dir.failed(&error))? {
        let text = name.to_string_lossy();
        let is_leftover = text.rsplit_once('.').is_some_and(|(_, end)| is_listed(end, LEFTOVERS));
        if !(text.starts_with('.') || text.ends_with(['~', '#']) || is_leftover) {
            names.push(name);
        }
    }
    names.sort();
    Ok(names)
}

/// True for `a.sql`, `a.SQL` and `a.sql.txt`.
pub(crate) fn has_sql_extension(name: &str) -> bool {
    name.split('.').skip(1).any(|end| is_listed(end.trim(), "sql"))
}

/// Returns the names in a directory that [`Module::read`] skips, although they look like updates:
/// `0002_b.SQL`, `0002_b.sql.txt`, or a directory `0002_b`.
///
/// # Errors
///
/// The directory cannot be read.
pub fn stray_files(dir: &Path) -> Result<Vec<String>, Error> {
    let dir = SourcePath::on_disk(dir);
    if has_directory_for_each_update(&dir)? { Ok(Vec::new()) } else { stray_files_at(&dir) }
}

/// True for Diesel's `2026-11-02-101500_ledger/up.sql`, without any SQL file at the top.
fn has_directory_for_each_update(dir: &SourcePath) -> Result<bool, Error> {
    let is_sql = |name: &OsString| name.to_string_lossy().ends_with(".sql");
    let is_update = |name: &OsString| {
        name.to_string_lossy().starts_with(|c: char| c.is_ascii_digit())
            && names(&dir.join(name)).is_ok_and(|inner| inner.iter().any(is_sql))
    };
    let top = names(dir)?;
    Ok(!top.iter().any(is_sql) && top.iter().any(is_update))
}

fn stray_files_at(dir: &SourcePath) -> Result<Vec<String>, Error> {
    let is_stray = |name: &OsString| {
        let text = name.to_string_lossy();
        let words = text.trim_start_matches(|c: char| c.is_ascii_digit());
        let is_numbered =
            words.len() < text.len() && (words.is_empty() || words.starts_with(['_', '-']));
        (is_numbered || has_sql_extension(&text))
            && !name.to_str().is_some_and(|name| name.ends_with(".sql"))
    };
    let strays = names(dir)?.into_iter().filter(is_stray);
    Ok(strays.map(|name| name.to_string_lossy().into_owned()).collect())
}

/// True for `0003_c.SQL`, `0003_c.sql.txt` and `0003_c/up.sql` after two updates. An ending such as
/// `.sql.off` keeps a file out on purpose.
fn is_further_update(dir: &SourcePath, stray: &str, updates: u64) -> bool {
    let is_sql = |name: &str| name.trim().to_lowercase().trim_end_matches(".txt").ends_with(".sql");
    let inner = names(&dir.join(stray)).unwrap_or_default();
    let number = stray.split(|c: char| !c.is_ascii_digit()).next().and_then(|it| it.parse().ok());
    number == Some(updates + 1)
        && (is_sql(stray) || inner.iter().any(|name| is_sql(&name.to_string_lossy())))
}

impl Module {
    /// Reads the SQL files of a directory as a module, like [`Module::files`]. Skips hidden files,
    /// and files that do not end in `.sql`. Logs a warning for each of the [`stray_files`]. If one
    /// is SQL with the next number, the gate fails.
    ///
    /// A folder of Diesel or Prisma has a directory for each update. It is read as by
    /// `quire migrate`, and an update has a name such as `2026-11-02-101500_ledger/up.sql`.
    ///
    /// Four optional files replace method calls: `compatible` for [`Module::with_compatible`],
    /// `down-sections` for [`Module::with_down_section`], `run-as-written` for
    /// [`Module::running_as_written`], and `ignore-history` for [`Module::ignoring_history`].
    ///
    /// # Errors
    ///
    /// The directory or a file cannot be read, or an error of [`Module::files`].
    pub fn read(name: &str, dir: &Path) -> Result<Module, Error> {
        Module::read_at(name, &SourcePath::on_disk(dir))
    }

    pub(crate) fn read_at(name: &str, dir: &SourcePath) -> Result<Module, Error> {
        let mut module = if has_directory_for_each_update(dir)? {
            let updates = Folder::read_at(dir, &FolderOptions::default())?.updates()?;
            Module::numbered(name, (1..).zip(updates))?
        } else {
            Module::read_files(name, dir)?
        };
        for file in as_written::read_list(dir, as_written::FILE)? {
            module = module.running_as_written(&file).within(as_written::FILE)?;
        }
        for file in as_written::read_list(dir, COMPATIBLE)? {
            module = module.with_compatible(&file).within(COMPATIBLE)?;
        }
        module.ignores_history = dir.join(IGNORE_HISTORY).exists();
        module.extensions = read_extensions_at(&dir.join(EXTENSIONS));
        Ok(module)
    }

    fn read_files(name: &str, dir: &SourcePath) -> Result<Module, Error> {
        let mut files = Vec::new();
        for file in names(dir)? {
            let Some(file) = file.to_str().filter(|file| file.ends_with(".sql")) else { continue };
            if files.len() == FILES_MAX {
                let text = format!("{} has more than {FILES_MAX} updates", dir.path().display());
                return Err(Error::File(text));
            }
            files.push((file.to_owned(), dir.join(file).read()?));
        }

        let mut module = Module::files(name, files)?;
        for file in stray_files_at(dir)? {
            if is_further_update(dir, &file, module.len()) {
                module.misnamed.get_or_insert(file);
            } else {
                let dir = dir.path();
                tracing::warn!(
                    ?dir,
                    file,
                    "this file is not applied: an update is named NNNN_WORDS.sql"
                );
            }
        }
        for (file, down) in overrides::read(dir)? {
            module.set_down_section(&file, down).within(overrides::FILE)?;
        }
        Ok(module)
    }
}

/// File in `schema.dir` that names the backward-compatible updates, one on each line.
const COMPATIBLE: &str = "compatible";

/// File in `schema.dir` that lets all updates run on a database with another tool's history.
pub(super) const IGNORE_HISTORY: &str = "ignore-history";

/// Name of the module (a named list of schema updates) that is read from `schema.dir`.
pub const MODULE: &str = "app";

/// File in `schema.dir` with the names of the API extensions, one on each line.
pub const EXTENSIONS: &str = "extensions";

/// Reads the names of the API extensions. A missing file counts as an empty list.
///
/// # Errors
///
/// The file cannot be read, a line is not a valid name, or a name is there twice.
pub fn read_extensions(path: &Path) -> Result<Extensions, Error> {
    read_extensions_at(&SourcePath::on_disk(path))
}

fn read_extensions_at(file: &SourcePath) -> Result<Extensions, Error> {
    let mut extensions = Extensions::new();
    for (line, name) in file.read_items()?.unwrap_or_default() {
        extensions.register([name]).within(format!("{}: line {line}", file.path().display()))?;
    }
    Ok(extensions)
}

/// Returns the files in `dir` that are named almost like [`EXTENSIONS`], and that no node reads.
pub fn stray_extensions(dir: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    let is_read = dir.join(EXTENSIONS).exists();
    let is_stray = |name: &String| {
        let lower = name.trim().to_ascii_lowercase();
        let (stem, end) = lower.split_once('.').unwrap_or((&lower, ""));
        // If the real file exists, other extensions mark an editor's backups or notes.
        name != EXTENSIONS
            && [EXTENSIONS, "extension"].contains(&stem)
            && (!is_read || end == "txt")
    };
    let mut strays: Vec<String> = names.filter(is_stray).collect();
    strays.sort();
    strays
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_files() {
        assert_eq!(parse_name("0001_nodes.sql").unwrap(), 1);
        assert_eq!(parse_name("0120_a-b_c.2.sql").unwrap(), 120);
        for bad in [
            "0000_x.sql",
            "1_x.sql",
            "0001.sql",
            "0001_.sql",
            "x.sql",
            "0001_a b.sql",
            "00a1_x.sql",
        ] {
            let error = parse_name(bad).unwrap_err().to_string();
            assert!(error.starts_with(&format!("{bad} is not the name of an update")), "{error}");
        }
    }

    #[test]
    fn gaps_and_twins_name_the_file() {
        let files = |names: &[&str]| {
            let files: Vec<(&str, &str)> = names.iter().map(|name| (*name, "")).collect();
            Module::files("app", files).map(|module| module.len())
        };
        assert_eq!(files(&["0002_b.sql", "0001_a.sql"]), Ok(2));
        let error = files(&["0001_a.sql", "0003_c.sql"]).unwrap_err().to_string();
        assert_eq!(error, "updates map misses version 2: 0003_c.sql is number 3");
        let error = files(&["0001_a.sql", "0001_b.sql"]).unwrap_err().to_string();
        assert_eq!(error, "0001_a.sql and 0001_b.sql both have the number 1");
    }

    #[test]
    fn a_directory_for_each_update() {
        let dir = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("2026-12-01-090000_memo/up.sql", "BEGIN; ALTER TABLE a ADD memo; COMMIT;"),
            ("2026-11-02-101500_ledger/up.sql", "CREATE TABLE a(x);"),
            ("2026-11-02-101500_ledger/down.sql", "DROP TABLE a;"),
            ("compatible", "2026-12-01-090000_memo/up.sql"),
            ("extensions", "memos"),
            (".keep", ""),
        ] {
            let path = dir.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        let module = Module::read("app", dir.path()).unwrap();
        let found = module
            .updates()
            .iter()
            .map(|it| (it.name(), it.up_section().unwrap().trim(), it.is_compatible()));
        let expected = [
            ("2026-11-02-101500_ledger/up.sql", "CREATE TABLE a(x);", false),
            ("2026-12-01-090000_memo/up.sql", "ALTER TABLE a ADD memo;", true),
        ];
        assert_eq!(Vec::from_iter(found), expected);
        assert_eq!(crate::ApiExtensions::count(&module.extensions().unwrap()), 1);
        assert_eq!(stray_files(dir.path()), Ok(Vec::new()));
    }

    #[test]
    fn a_directory() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("0001_a.sql"), "CREATE TABLE a(x)").unwrap();
        std::fs::write(dir.path().join("README.md"), "no update").unwrap();
        assert_eq!(Module::read("app", dir.path()).unwrap().len(), 1);
        std::fs::write(dir.path().join("two.sql"), "").unwrap();
        assert!(Module::read("app", dir.path()).unwrap_err().to_string().starts_with("two.sql"));
        let absent = Module::read("app", &dir.path().join("absent")).unwrap_err().to_string();
        assert!(absent.contains("absent: "), "{absent}");
    }
}
