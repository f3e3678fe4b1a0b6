//! Reads the migrations of a folder, under the names that common tools give them.
//!
//! *Invariant*: each entry is read, refused, or listed as skipped.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::entries::{self, FileKind, FileKinds};
use super::number::{self, FileNumber};
use super::order::{self, Journal};
use super::settings;
use super::versions::VersionIndex;
use crate::as_written;
use crate::error::Error;
use crate::location::SourcePath;
use crate::placeholders;
use crate::schema::Update;
use crate::sections::{DownSection, overrides};

/// Which entries of a folder are read, their order, and the values of placeholders.
#[derive(Clone, Default)]
pub struct FolderOptions {
    /// Patterns of the entries to leave out.
    pub skip: Vec<String>,
    /// Also reads the directories that have no number.
    pub is_recursive: bool,
    /// Orders dates of different widths as plain numbers.
    pub is_numeric: bool,
    /// Runs a new file even if it comes before an applied one.
    pub allows_out_of_order: bool,
    /// Accepts a database that has all the files, and further ones of a newer release.
    pub allows_newer: bool,
    /// Value of each placeholder `${NAME}`.
    pub placeholders: BTreeMap<String, String>,
}

impl FolderOptions {
    pub(super) fn skips(&self, path: &str) -> bool {
        self.skip.iter().any(|pattern| entries::matches(pattern, path))
    }
}

pub(super) struct File {
    /// Path within the folder.
    pub(super) name: String,
    /// `None` for a repeatable file.
    pub(super) number: Option<FileNumber>,
    /// `None` for a migration in another language, which a baseline can cover but we cannot run.
    pub(super) text: Option<String>,
    pub(super) down: DownSection,
    /// Why the file must not run, in words that follow its name. Ignored once it is applied.
    pub(super) objection: Option<String>,
    /// True when the file is listed in `run-as-written`.
    pub(super) is_as_written: bool,
}

#[derive(Default)]
pub struct Folder {
    pub(super) options: FolderOptions,
    /// Numbered files, in the order in which they run.
    pub(super) files: Vec<File>,
    /// Files that run after the numbered ones, whenever they have changed.
    pub(super) repeatables: Vec<File>,
    pub(super) journal: Journal,
    /// Files that drizzle's journal lists, and the folder lacks.
    pub(super) missing_files: Vec<String>,
    /// SQL files in the directories that are not read.
    pub(super) unread: Vec<String>,
    /// True when the order by date differs from that by number.
    pub(super) is_reordered: bool,
    pub(super) is_prisma: bool,
    /// True if the folder is compiled into the program.
    pub(crate) is_embedded: bool,
    pub down_files: Vec<String>,
    /// The other entries that do not run.
    pub skipped: Vec<String>,
    pub warnings: Vec<String>,
}

impl Folder {
    pub fn read(dir: &Path, options: &FolderOptions) -> Result<Folder, Error> {
        Folder::read_at(&SourcePath::on_disk(dir), options)
    }

    pub(crate) fn read_at(dir: &SourcePath, options: &FolderOptions) -> Result<Folder, Error> {
        let mut folder = Folder {
            journal: Journal::read(dir)?,
            options: options.clone(),
            is_prisma: dir.join("migration_lock.toml").exists(),
            ..Folder::default()
        };
        folder.check_skipped(dir)?;
        let paths = folder.select(dir)?;
        let (beside, paths): (Vec<_>, Vec<_>) =
            paths.into_iter().partition(|path| settings::is_settings(path));
        folder.skipped.extend(beside);

        // Include the skipped paths, so that a down file is recognised even without its up file.
        let kinds = FileKinds::of(paths.iter().chain(&folder.skipped).map(String::as_str));
        let downs = overrides::read(dir)?;

        let mut others = Vec::new();
        for path in paths {
            let down = match downs.get(&path) {
                Some(down) => *down,
                None if entries::may_be_down(&path) || kinds.has_up_file(&path) => {
                    DownSection::ByName
                }
                None => DownSection::ByComments,
            };
            let kind = match kinds.kind(&path) {
                FileKind::Down if downs.contains_key(&path) => FileKind::Up,
                kind => kind,
            };
            match kind {
                FileKind::Up => {
                    let number = FileNumber::of(&path);
                    let number = number.ok_or_else(|| refused(&path, "begins with no number"))?;
                    folder.files.push(File::read(dir, path, Some(number), down)?);
                }
                FileKind::Repeatable => folder.repeatables.push(File::read(dir, path, None, down)?),
                FileKind::Down if kinds.has_other_up_file(&path) => {
                    folder.warnings.push(format!(
                        "{} does not run, and its up file has another name: if it migrates up, \
                         rename it; otherwise pass --skip for it",
                        path.escape_debug()
                    ));
                    others.push((path, kind));
                }
                kind => others.push((path, kind)),
            }
        }
        folder.add_others(dir, others)?;
        if folder.all().all(|file| file.text.is_none()) {
            return Err(folder.has_no_files(dir));
        }

        let as_written = as_written::read_list(dir, as_written::FILE)?;
        for file in folder.files.iter_mut().chain(&mut folder.repeatables) {
            file.is_as_written = as_written.contains(&file.name);
        }
        folder.missing_files = order::missing_files(&folder);
        order::sort(&mut folder);
        folder.warn_of_placeholders();
        Ok(folder)
    }

    /// Returns the files as updates of a schema gate, in the order in which they run.
    pub(crate) fn updates(&self) -> Result<Vec<Update>, Error> {
        let update = |file: &File| {
            let name = file.name.escape_debug();
            match (&file.text, &file.objection) {
                _ if file.number.is_none() => {
                    Err(format!("{name} is repeatable, but an update runs once"))
                }
                (None, _) => Err(format!("{name} is no SQL file")),
                (_, Some(why)) if !file.is_as_written => Err(format!("{name} {why}")),
                (Some(text), _) => Ok(Update::of_migration(&file.name, text, file.down)),
            }
        };
        self.all().map(update).collect::<Result<_, _>>().map_err(Error::File)
    }

    /// Returns `text`, which is all or a part of `file`, with the values of its placeholders.
    pub(super) fn fill(&self, file: &File, text: &str) -> String {
        if file.is_as_written {
            return text.to_owned();
        }
        placeholders::fill(text, &self.options.placeholders)
    }

    fn warn_of_placeholders(&mut self) {
        let mut warnings = Vec::new();
        let mut unused: BTreeSet<&str> =
            self.options.placeholders.keys().map(String::as_str).collect();
        for file in self.all() {
            for found in placeholders::find(file.text.as_deref().unwrap_or_default()) {
                unused.remove(found.name);

                // Projects put this into a comment, so that Flyway runs the file each time.
                let is_clock = file.number.is_none() && found.name == "flyway:timestamp";
                if is_clock && !self.options.placeholders.contains_key(found.name) {
                    warnings.push(format!(
                        "{} runs each time, as with Flyway, only if you pass a new value in \
                         --placeholder flyway:timestamp=VALUE",
                        file.name.escape_debug()
                    ));
                }
            }
        }
        warnings.extend(unused.iter().map(|name| format!("no file has the placeholder {name:?}")));
        self.warnings.extend(warnings);
    }

    /// Returns the numbered files, and then the repeatable ones.
    pub(super) fn all(&self) -> impl Iterator<Item = &File> {
        self.files.iter().chain(&self.repeatables)
    }

    pub(super) fn versions(&self) -> VersionIndex<'_> {
        VersionIndex::of(self.files.iter().map(|file| file.name.as_str()).collect())
    }

    /// Returns the position of the file that a name or a number means. Fails if the user may mean
    /// another file.
    pub fn find_baseline(&self, typed: &str) -> Result<usize, Error> {
        let versions = self.versions();
        let Some(found) = versions.find(typed) else {
            return Err(Error::other("no file has the number of --baseline"));
        };
        match versions.other_match(typed, found) {
            None => Ok(found),
            Some(rival) => Err(Error::other(format!(
                "--baseline may mean {} or {}: give the whole path within the folder",
                rival.escape_debug(),
                versions.path(found).escape_debug()
            ))),
        }
    }

    /// Refuses a `--skip` pattern that matches nothing, because the file that the user meant would
    /// run. Also refuses one that may match too much.
    fn check_skipped(&self, dir: &SourcePath) -> Result<(), Error> {
        if self.options.skip.is_empty() {
            return Ok(());
        }
        let mut paths: Vec<String> = self.journal.files().map(str::to_owned).collect();
        for path in entries::list(dir)? {
            // This fails for a file, and for a directory that is skipped because it cannot be read.
            paths.extend(entries::sql_files_below(dir, &path).unwrap_or_default());
            paths.push(path);
        }

        for pattern in &self.options.skip {
            let has_same_name =
                |path: &&String| *path != pattern && number::file_name(path) == pattern;
            if let Some(same_name) =
                paths.iter().find(has_same_name).filter(|_| paths.contains(pattern))
            {
                let name = pattern.escape_debug();
                return Err(Error::File(format!(
                    "--skip {name} also matches {}: pass --skip ./{name} for the one at the top, \
                     and --skip '*/{name}' for the others",
                    same_name.escape_debug()
                )));
            }

            // A pattern such as `*.go` may serve many folders, and no such file could run.
            let is_other_language = pattern.strip_prefix("*.").is_some_and(|extension| {
                extension.chars().all(char::is_alphanumeric)
                    && !extension.eq_ignore_ascii_case("sql")
            });
            if !is_other_language && !paths.iter().any(|path| entries::matches(pattern, path)) {
                return Err(Error::File(format!(
                    "--skip {} matches nothing: give one whole name within the folder, with at most \
                     one *",
                    pattern.escape_debug()
                )));
            }
        }
        Ok(())
    }

    /// Returns the paths that the options include, and records the others as skipped.
    fn select(&mut self, dir: &SourcePath) -> Result<Vec<String>, Error> {
        let mut paths = Vec::new();
        for path in entries::list(dir)? {
            if path == overrides::FILE || path == as_written::FILE {
                continue;
            }
            if self.options.skips(&path) {
                self.skipped.push(path);
                continue;
            }
            if !dir.join(&path).is_dir() {
                paths.push(path);
                continue;
            }

            // A directory such as `meta` need not be readable, unless its files are wanted.
            let below = match entries::sql_files_below(dir, &path) {
                Err(_) if !self.options.is_recursive => Vec::new(),
                below => below?,
            };
            let (left_out, below): (Vec<_>, Vec<_>) =
                below.into_iter().partition(|path| self.options.skips(path));
            if self.options.is_recursive && !below.is_empty() {
                self.skipped.extend(left_out);
                paths.extend(below);
            } else {
                self.warn_of_unread(&path, &below);
                self.unread.extend(below);
                paths.push(path);
            }
        }
        Ok(paths)
    }

    /// Warns if a directory that is not read seems to hold a migration.
    fn warn_of_unread(&mut self, directory: &str, files: &[String]) {
        let kinds = FileKinds::of(files.iter().map(String::as_str));
        let is_migration = |path: &&String| match kinds.kind(path) {
            FileKind::Up => FileNumber::of(path).is_some(),
            kind => kind == FileKind::Repeatable,
        };
        if let Some(path) = files.iter().find(is_migration) {
            self.warnings.push(format!(
                "{} is in a directory: pass --recursive to run such files, or --skip {} to leave \
                 them out",
                path.escape_debug(),
                directory.escape_debug()
            ));
        }
    }

    /// Records down files and non-SQL files. One with an unused number counts as a migration.
    fn add_others(
        &mut self,
        dir: &SourcePath,
        mut others: Vec<(String, FileKind)>,
    ) -> Result<(), Error> {
        let numbers = self.files.iter().filter_map(|file| file.number.as_ref());
        let mut taken: BTreeSet<FileNumber> = numbers.map(FileNumber::outer).collect();

        // A down file may belong to a migration in another language, so those come first.
        others.sort_by_key(|(_, kind)| *kind == FileKind::Down);
        for (path, kind) in others {
            // In `down/1_a.sql`, the directory proves that it is a down file.
            let is_numbered = path.split('/').next().and_then(FileNumber::of).is_some();
            let number = FileNumber::of(&path).filter(|it| is_numbered && taken.insert(it.outer()));
            if number.is_none() {
                self.warn_of_own_number(&path);
                match kind {
                    FileKind::Down => self.down_files.push(path),
                    _ => self.skipped.push(path),
                }
            } else if kind == FileKind::Down {
                // It is refused when it is about to run. A database may have applied it before a
                // later name made it look like a down file.
                self.files.push(File::read(dir, path, number, DownSection::ByName)?);
            } else {
                self.files.push(File::without_text(path, number));
            }
        }
        Ok(())
    }

    /// Within a directory, a skipped file such as `02_drill_down.sql` may be a migration.
    fn warn_of_own_number(&mut self, path: &str) {
        let number = FileNumber::of(path);
        let is_alone = self.files.iter().all(|file| file.number != number);
        if is_alone && path.contains('/') && FileNumber::of(number::file_name(path)).is_some() {
            let name = path.escape_debug();
            self.warnings.push(format!(
                "{name} has a number of its own, but does not run: if it is SQL that migrates up, \
                 write `{name} none` into {}",
                overrides::FILE
            ));
        }
    }

    fn has_no_files(&self, dir: &SourcePath) -> Error {
        let mut text =
            format!("{} has no numbered SQL file, such as 1_first.sql", dir.path().display());
        if let Some(warning) = self.warnings.first() {
            text += &format!("; {warning}");
        }
        Error::File(text)
    }
}

impl File {
    fn read(
        dir: &SourcePath,
        name: String,
        number: Option<FileNumber>,
        down: DownSection,
    ) -> Result<File, Error> {
        let path = dir.join(&name);
        if path.is_broken_link() {
            return Err(refused(&name, "is a link to a file that does not exist"));
        }
        if !name.to_ascii_lowercase().ends_with(".sql") || !path.is_file() {
            return Err(refused(&name, "is no file that ends in .sql"));
        }
        let text = path.read()?;
        let objection = settings::objection(dir, &name)?;
        Ok(File { text: Some(text), down, objection, ..File::without_text(name, number) })
    }

    fn without_text(name: String, number: Option<FileNumber>) -> File {
        let down = DownSection::Absent;
        File { name, number, text: None, down, objection: None, is_as_written: false }
    }
}

fn refused(name: &str, cause: &str) -> Error {
    let name = name.escape_debug();
    Error::File(format!(
        "{name} {cause}: if it migrates up, rename it; otherwise leave it out with --skip {name}"
    ))
}
