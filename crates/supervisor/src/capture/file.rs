//! A database in WAL mode that a program uses, read from the outside.
//!
//! *Invariant*: while a [`WalFile`] exists, this process closes no descriptor of the database or of
//! its WAL index (`-shm`). That would drop all its POSIX locks on them.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, Result, ensure};
use parking_lot::Mutex;
use rusqlite::config::DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE;
use rusqlite::{Connection, OpenFlags};

use quire_client::side_files::beside;

use super::CHUNK_BYTES;
use super::wal::{
    self, Backfill, FRAME_HEADER_BYTES, HEADER_BYTES, Salt, WalFrame, WalIndexHeader,
};

/// Longest wait for a moment in which no writer changes the WAL index's header.
pub(super) const HEADER_WAIT_MAX: Duration = Duration::from_secs(10);

/// Reads without a pause. A writer needs only nanoseconds, unless it was killed or preempted.
const HEADER_SPINS: u32 = 100;

pub(crate) struct WalFile {
    /// Its shared lock keeps the file in WAL mode, and keeps the WAL when the program closes it.
    lock_connection: Mutex<Option<Connection>>,
    pub page_size: usize,
    pub(super) database: PinnedFile,
    pub(super) wal_file: PinnedFile,
    index: PinnedFile,
    /// The checkpoints' progress and the database's mtime at the last check, unless a checkpoint
    /// was running then.
    modified: Mutex<Option<(Backfill, SystemTime)>>,
}

pub(super) struct PinnedFile {
    pub file: File,
    path: PathBuf,
    inode: (u64, u64),
}

impl PinnedFile {
    fn at(path: PathBuf) -> Result<PinnedFile> {
        let file = File::open(&path).with_context(|| path.display().to_string())?;
        let inode = file.metadata().map(|it| (it.dev(), it.ino()))?;
        Ok(PinnedFile { file, path, inode })
    }
}

/// Opens a connection that leaves the WAL as it is.
fn connect(path: &Path) -> rusqlite::Result<Connection> {
    let connection = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
    connection.set_db_config(SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
    Ok(connection)
}

/// Reads from the database without reading its schema, which may need a later SQLite.
fn read(connection: &Connection) -> rusqlite::Result<()> {
    connection.pragma_query(None, "schema_version", |_| Ok(()))
}

impl WalFile {
    /// Puts the file into WAL mode. Fails unless the cluster can hold its pages.
    pub(crate) fn open(path: &Path, page_size: usize) -> Result<WalFile> {
        let lock_connection = connect(path)?;
        lock_connection.pragma_update(None, "page_size", page_size as u32)?;
        let mode: String =
            lock_connection
                .pragma_update_and_check(None, "journal_mode", "wal", |row| row.get(0))?;
        ensure!(mode == "wal", "SQLite cannot use a WAL on this file system");
        read(&lock_connection)?;

        let found: u32 = lock_connection.pragma_query_value(None, "page_size", |row| row.get(0))?;
        ensure!(
            found as usize == page_size,
            "it has pages of {found} bytes, and the cluster's have {page_size}: use `quire import \
             --replace` to change the size"
        );
        Ok(WalFile {
            lock_connection: Mutex::new(Some(lock_connection)),
            page_size,
            database: PinnedFile::at(path.to_owned())?,
            wal_file: PinnedFile::at(beside(path, "-wal"))?,
            index: PinnedFile::at(beside(path, "-shm"))?,
            modified: Mutex::default(),
        })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.database.path
    }

    /// Fails if one of the three files was removed or replaced. The program could then commit to
    /// files that are not read here.
    pub(crate) fn check_not_replaced(&self) -> Result<()> {
        for PinnedFile { path, inode, .. } in [&self.database, &self.wal_file, &self.index] {
            let is_there = path.metadata().is_ok_and(|it| (it.dev(), it.ino()) == *inode);
            ensure!(is_there, "{} was removed or replaced", path.display());
        }
        Ok(())
    }

    /// Returns the WAL index's header, unless a writer is changing it.
    pub(crate) fn peek_header(&self) -> Option<WalIndexHeader> {
        let mut copies = [0; 2 * HEADER_BYTES];
        self.index.file.read_exact_at(&mut copies, 0).ok()?;
        WalIndexHeader::parse(&copies)
    }

    pub(super) fn header(&self) -> Result<WalIndexHeader> {
        let mut began = None;
        loop {
            if let Some(header) = (0..HEADER_SPINS).find_map(|_| self.peek_header()) {
                return Ok(header);
            }
            let waited = began.get_or_insert_with(Instant::now).elapsed();
            ensure!(waited < HEADER_WAIT_MAX, "the index of its WAL has an unknown form");
            // Beginning a read makes SQLite wait for the writer, or recover the index.
            self.begin_reading()?;
        }
    }

    /// Returns a connection with an open read transaction.
    pub(super) fn begin_reading(&self) -> Result<Connection> {
        self.check_not_replaced()?;
        let connection = connect(self.path())?;
        connection.execute_batch("BEGIN")?;
        read(&connection)?;
        Ok(connection)
    }

    /// Returns the number of frames that checkpoints have copied into the database.
    pub(super) fn backfilled(&self) -> io::Result<u32> {
        let mut count = [0; 4];
        self.index.file.read_exact_at(&mut count, wal::BACKFILLED_AT as u64)?;
        Ok(u32::from_ne_bytes(count))
    }

    /// True if the database was modified since the last call, although no checkpoint has run.
    /// SQLite writes to it in no other way, so that was another program, such as `cp` or `touch`.
    pub(crate) fn was_modified_from_outside(&self) -> io::Result<bool> {
        let backfill = self.backfill()?;
        let time = self.database.file.metadata()?.modified()?;
        let is_at_rest = self.backfill()? == backfill;
        let now = backfill.filter(|_| is_at_rest).map(|backfill| (backfill, time));

        let before = std::mem::replace(&mut *self.modified.lock(), now);
        Ok(before.zip(now).is_some_and(|(before, now)| before.0 == now.0 && before.1 != now.1))
    }

    fn backfill(&self) -> io::Result<Option<Backfill>> {
        let mut start = [0; wal::INDEX_START_BYTES];
        self.index.file.read_exact_at(&mut start, 0)?;
        Ok(Backfill::parse(&start))
    }

    /// Gives the frames to `each`, in order. Returns false at one that is missing or has another
    /// salt.
    pub(super) fn read_frames(
        &self,
        frames: Range<u32>,
        salt: Salt,
        mut each: impl FnMut(WalFrame<'_>) -> io::Result<()>,
    ) -> io::Result<bool> {
        let frame_bytes = FRAME_HEADER_BYTES + self.page_size;
        let per_chunk = CHUNK_BYTES / frame_bytes;
        let mut chunk = Vec::new();
        for first in frames.clone().step_by(per_chunk) {
            chunk.resize(per_chunk.min((frames.end - first) as usize) * frame_bytes, 0);
            match self
                .wal_file
                .file
                .read_exact_at(&mut chunk, wal::frame_offset(first, self.page_size))
            {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(false),
                read => read?,
            }
            for bytes in chunk.chunks_mut(frame_bytes) {
                let Some(frame) = WalFrame::parse(bytes, salt) else {
                    return Ok(false);
                };
                each(frame)?;
            }
        }
        Ok(true)
    }

    /// Lets SQLite move the WAL into the database, and remove it. Returns false if another process
    /// has the file open, so that the WAL stays.
    pub(crate) fn close(&self) -> Result<bool> {
        if let Some(lock_connection) = self.lock_connection.lock().take() {
            lock_connection.set_db_config(SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, false)?;
            lock_connection.close().map_err(|(_, error)| error)?;
        }
        self.database.file.sync_all()?;
        Ok(!self.wal_file.path.exists())
    }
}
