//! A program's database file and the files beside it, between two runs of the program.
//!
//! | name | content |
//! |---|---|
//! | `FILE` | the program's database, or a placeholder text while the supervisor waits |
//! | `FILE-standby` | the copy of a waiting supervisor |
//! | `FILE-supervised` | the [`SupervisedState`], the supervisor's lock, and the owner and mode for `FILE` |
//! | `FILE-old` | the last file that was in the way, as after a crash |
//! | `FILE-differs` | the last file that was changed without SQLite: see `guard` |
//!
//! *Invariant*: a file is removed only if a version of the cluster's database had the same pages.

use std::fmt;
use std::fs::{self, File, Metadata, OpenOptions, Permissions};
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::os::unix::fs::{self as unix, FileExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use rustix::process::{FlockType, fcntl_getlk};

use quire_client::Replica;
use quire_client::side_files::{self, beside};
use quire_client::wire::pull::Revision;

use crate::PrintLine;

/// The text that stands in for the database while the supervisor waits. SQLite refuses to open it.
/// Without any file, SQLite would create a new database, whose rows nobody keeps.
const PLACEHOLDER: &str = "This machine waits under `quire run`. The cluster has this database.\n";

const LINKS_MAX: usize = 40;

/// Fields of SQLite's header that a copy does not keep: the journal mode, and counters of changes.
const NOT_COPIED: [std::ops::Range<usize>; 4] = [18..20, 24..28, 40..44, 92..100];

/// Follows links, as SQLite does before it names a WAL. The file itself may be missing.
pub(crate) fn resolve(path: &Path) -> io::Result<PathBuf> {
    let mut path = std::path::absolute(path)?;
    for _ in 0..LINKS_MAX {
        match path.read_link() {
            Ok(target) => path = path.with_file_name("").join(target),
            Err(_) => return Ok(path),
        }
    }
    Err(rustix::io::Errno::LOOP.into())
}

/// What a supervisor has left at `FILE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SupervisedState {
    /// No database. If one is there anyway, the user has put it there.
    Waiting,
    /// A file that may have commits which were never acknowledged.
    Running {
        /// The [`Revision::history`] of the file: an id that changes with a restore or an import.
        history: u64,
        /// Names the socket for the commands of `quire run --join`.
        socket: u64,
    },
    /// The program has ended cleanly at this revision. Somebody may have changed the file since.
    Ended(Revision),
}

impl SupervisedState {
    pub fn parse(text: &str) -> Option<SupervisedState> {
        let number = |digits| u64::from_str_radix(digits, 16).ok();
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            [] | ["1", "waiting", ..] => Some(SupervisedState::Waiting),
            ["1", "running", history, socket, ..] => Some(SupervisedState::Running {
                history: number(history)?,
                socket: number(socket)?,
            }),
            ["1", "ended", revision, ..] => Revision::parse(revision).map(SupervisedState::Ended),
            _ => None,
        }
    }

    pub(crate) fn of(file: &Path) -> io::Result<SupervisedState> {
        let text = fs::read_to_string(beside(file, "-supervised"))?;
        let unknown = || io::Error::other("a later version of Quire has supervised this file");
        SupervisedState::parse(&text).ok_or_else(unknown)
    }
}

impl fmt::Display for SupervisedState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SupervisedState::Waiting => writeln!(f, "1 waiting"),
            SupervisedState::Running { history, socket } => {
                writeln!(f, "1 running {history:016x} {socket:016x}")
            }
            SupervisedState::Ended(revision) => writeln!(f, "1 ended {revision}"),
        }
    }
}

pub(crate) struct ProgramFiles {
    pub path: PathBuf,
    state: File,
    print_line: PrintLine,
}

impl ProgramFiles {
    /// Fails if another supervisor has the file.
    pub(crate) fn lock(path: &Path, print_line: PrintLine) -> Result<ProgramFiles> {
        let path = resolve(path)?;
        let directory = path.parent().filter(|_| !path.is_dir()).context("this is a directory")?;
        fs::create_dir_all(directory)?;

        let state_path = beside(&path, "-supervised");
        let is_new = !state_path.exists();
        let state = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&state_path)?;
        ensure!(
            state.try_lock().is_ok(),
            "another `quire run` has this file: use --join to run a command beside its program"
        );
        if let Ok(file) = path.metadata() {
            copy_permissions(&state_path, &file, 0o777)?;
        } else if is_new {
            copy_permissions(&state_path, &directory.metadata()?, 0o664)?;
        }
        File::open(directory)?.sync_all()?;
        Ok(ProgramFiles { path, state, print_line })
    }

    pub(crate) fn standby_path(&self) -> PathBuf {
        beside(&self.path, "-standby")
    }

    pub(crate) fn set_state(&self, state: SupervisedState) -> io::Result<()> {
        let text = state.to_string();
        self.state.write_all_at(text.as_bytes(), 0)?;
        self.state.set_len(text.len() as u64)?;
        self.state.sync_data()
    }

    /// Names a process that has the file open in SQLite, if its locks show one.
    pub(crate) fn locking_process(&self) -> Option<String> {
        let lock =
            fcntl_getlk(File::open(&self.path).ok()?, &FlockType::WriteLock.into()).ok()??;
        Some(
            lock.pid
                .map_or("another process".into(), |it| format!("process {}", it.as_raw_nonzero())),
        )
    }

    fn has_database(&self) -> bool {
        let is_placeholder =
            || fs::read(&self.path).is_ok_and(|bytes| bytes == PLACEHOLDER.as_bytes());
        self.path
            .metadata()
            .is_ok_and(|file| file.len() != PLACEHOLDER.len() as u64 || !is_placeholder())
    }

    /// After a clean exit, starts the standby's copy from the program's file, to save a download.
    pub(crate) fn seed_standby(&self) -> Result<()> {
        if let SupervisedState::Ended(revision) = SupervisedState::of(&self.path)?
            && self.has_database()
        {
            self.apply_side_files()?;
            fs::copy(&self.path, self.standby_path())?;
            Replica::adopt(&self.standby_path(), revision)?;
        }
        Ok(())
    }

    /// Replaces the file by [`PLACEHOLDER`]. The standby's copy began at the revision `seeded`, and
    /// is at the cluster's revision `now`. Fails if the file may have rows that the user wants.
    pub(crate) fn replace_with_placeholder(
        &self,
        database: &str,
        seeded: Option<Revision>,
        now: Revision,
    ) -> Result<()> {
        // A restore gives the database another history id, and its rows then replace the file's.
        // But an empty database with another id is not the one that this file belonged to.
        let is_known = |history| history == now.history || now.version > 0;
        match SupervisedState::of(&self.path)? {
            _ if !self.has_database() => {}
            SupervisedState::Running { history, .. } if is_known(history) => {}
            SupervisedState::Ended(left) if seeded == Some(left) && is_known(left.history) => {
                // The cluster has had exactly these pages, so the file need not be kept.
                if left.history == now.history && left.version <= now.version {
                    fs::remove_file(&self.path)?;
                }
            }
            _ => self.remove_if_equal(database)?,
        }
        self.set_aside_old()?;
        self.set_state(SupervisedState::Waiting)?;
        Ok(fs::write(&self.path, PLACEHOLDER)
            .and_then(|()| self.restore_permissions(&self.path))?)
    }

    /// Removes a user's file if the standby's copy is equal to it, as after an import.
    fn remove_if_equal(&self, database: &str) -> Result<()> {
        self.apply_side_files()?;
        ensure!(
            self.path.metadata()?.len() == 0 || have_equal_pages(&self.path, &self.standby_path())?,
            "the file differs from the database {database} of the cluster. To run with the \
             cluster's rows, move the file away. To give up the cluster's rows, also those that \
             other machines have written since, use `quire import --replace {database} {}`",
            self.path.display()
        );
        Ok(fs::remove_file(&self.path)?)
    }

    fn set_aside_old(&self) -> io::Result<()> {
        if let Some(kept) = self.set_aside("-old")? {
            (self.print_line)(&format!(
                "the cluster's rows replace the file, which is kept as {}",
                kept.display()
            ));
        }
        Ok(())
    }

    /// Lets SQLite checkpoint the WAL or roll back the journal, and remove it.
    fn apply_side_files(&self) -> Result<()> {
        let connection = rusqlite::Connection::open(&self.path)?;
        Ok(connection.pragma_query(None, "schema_version", |_| Ok(()))?)
    }

    /// Moves `FILE` with its side files to another name, which it returns. Replaces an earlier one.
    pub(crate) fn set_aside(&self, suffix: &str) -> io::Result<Option<PathBuf>> {
        let kept = self.has_database().then(|| beside(&self.path, suffix));
        for end in side_files::SUFFIXES {
            let side = beside(&self.path, end);
            match kept.as_ref().map(|kept| beside(kept, end)) {
                Some(new) if side.exists() => fs::rename(side, new)?,
                Some(stale) => remove_if_there(&stale)?,
                None => remove_if_there(&side)?,
            }
        }
        kept.iter().try_for_each(|kept| fs::rename(&self.path, kept))?;
        Ok(kept)
    }

    /// Makes the standby's copy the program's file.
    pub(crate) fn install(&self, copy: Replica, running: SupervisedState) -> Result<()> {
        self.set_aside_old()?;
        self.set_state(running)?;
        copy.move_out(&self.path)?;
        Ok(self.restore_permissions(&self.path)?)
    }

    /// Gives a file the owner and the mode that `FILE` has had.
    fn restore_permissions(&self, path: &Path) -> io::Result<()> {
        copy_permissions(path, &self.state.metadata()?, 0o777)
    }
}

fn copy_permissions(path: &Path, like: &Metadata, mask: u32) -> io::Result<()> {
    // Only root may give a file away, and only its owner may change its mode.
    let _ = unix::chown(path, Some(like.uid()), Some(like.gid()));
    match fs::set_permissions(path, Permissions::from_mode(like.mode() & mask)) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        set => set,
    }
}

fn remove_if_there(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

fn have_equal_pages(one: &Path, other: &Path) -> io::Result<bool> {
    if one.metadata()?.len() != other.metadata()?.len() {
        return Ok(false);
    }
    let open = |path| -> io::Result<_> {
        let mut file = File::open(path)?;
        let mut header = [0; 100];
        file.read_exact(&mut header)?;
        NOT_COPIED.into_iter().for_each(|field| header[field].fill(0));
        Ok(BufReader::with_capacity(1 << 20, io::Cursor::new(header).chain(file)))
    };
    let mut one = open(one)?;
    let mut other = open(other)?;
    loop {
        let ours = one.fill_buf()?;
        let theirs = other.fill_buf()?;
        let bytes = ours.len().min(theirs.len());
        if bytes == 0 || ours[..bytes] != theirs[..bytes] {
            return Ok(bytes == 0);
        }
        one.consume(bytes);
        other.consume(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_stored_state_is_read_and_written_again() {
        let sample = include_str!("../../../cluster-tests/data/supervised-state-1.txt");
        let states: Vec<_> =
            sample.lines().map(|line| SupervisedState::parse(line).unwrap()).collect();
        let revision =
            Revision { history: 0x3af0_bf3e_3249_e19a, version: 812, digest: 6 << 64 | 5 };
        let running = SupervisedState::Running { history: revision.history, socket: 258 };
        assert_eq!(states, [SupervisedState::Waiting, running, SupervisedState::Ended(revision)]);
        assert_eq!(states.iter().map(SupervisedState::to_string).collect::<String>(), sample);
        assert_eq!(SupervisedState::parse("2 running"), None);
    }
}
