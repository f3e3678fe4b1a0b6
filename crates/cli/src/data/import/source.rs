//! Reads the pages of the user's file in the form that a node needs: no WAL and no reserved bytes.
//!
//! SQLite holds a read transaction on the file, so other programs may use it meanwhile. Most files
//! are read directly. SQLite first copies a file with a non-empty `-wal` or with reserved bytes.
//!
//! *Invariant*: all pages are of one version of the file. The file is never changed.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use bytes::Bytes;
use rusqlite::backup::{Backup, StepResult};
use rusqlite::{Connection, ErrorCode, OpenFlags};

use crate::data::Functions;
use quire_base::limits::IMPORT_PIECE_BYTES;
use quire_base::sqlite_file::{self, FileHeader, HEADER_BYTES};
use quire_client::side_files::beside;

pub(crate) struct SqliteSource {
    /// Holds the read transaction. Declared before `file`, because closing any descriptor of a file
    /// releases all locks of this process on that file.
    lock: Connection,
    file: File,
    pub(crate) page_size: u32,
    pub(crate) pages: u32,
    /// Offset of the next piece.
    offset: u64,
}

impl SqliteSource {
    /// Opens an SQLite file, which messages call `name`. Uses the path `copy` if it must be copied.
    pub(crate) fn open(
        path: &Path,
        name: &str,
        copy: &Path,
        functions: Functions,
    ) -> Result<SqliteSource> {
        let file = File::open(path)
            .map_err(quire_base::owners::explain(path))
            .with_context(|| format!("cannot read {name}"))?;
        let mut header = Vec::new();
        let read = (&file).take(HEADER_BYTES as u64).read_to_end(&mut header);
        read.with_context(|| format!("cannot read {name}"))?;
        ensure!(
            header.iter().zip(sqlite_file::SQLITE_MAGIC).all(|(found, wanted)| found == wanted),
            "{name} is no SQLite file: `quire dump` writes one, and `zstd -d` unpacks a backup into one"
        );
        let header = FileHeader::read(&header, rusqlite::version())
            .map_err(|why| anyhow!("{name} {why}"))?;

        // An absolute path is never taken for a URI, and the `-wal` of a link is at its target.
        let path = path.canonicalize().with_context(|| format!("cannot read {name}"))?;
        let journal = beside(&path, "-journal");
        let failed = |error: rusqlite::Error| match error.sqlite_error_code() {
            Some(ErrorCode::ReadOnly) if journal.exists() => {
                anyhow!("{name} has an unfinished transaction: open it once with sqlite3")
            }
            Some(ErrorCode::DatabaseCorrupt) => anyhow!("{name} is damaged or cut short: {error}"),
            _ => anyhow!("SQLite cannot read {name}: {error}"),
        };
        let lock = Connection::open_with_flags(&path, FLAGS).map_err(failed)?;
        functions(&lock).map_err(failed)?;

        // A node refuses pages with reserved bytes. VACUUM INTO writes a copy without them.
        if header.has_reserved_bytes {
            lock.execute("VACUUM INTO ?", [format!("{}?reserve=0", uri(copy))]).map_err(failed)?;
            return SqliteSource::open(copy, name, &copy.with_added_extension("2"), functions);
        }

        lock.execute_batch("BEGIN; SELECT count(*) FROM sqlite_schema").map_err(failed)?;
        // While this transaction reads with an empty WAL, no other program can change the file.
        if std::fs::metadata(beside(&path, "-wal")).is_ok_and(|wal| wal.len() > 0) {
            let mut to = Connection::open(copy).map_err(failed)?;
            let step = Backup::new(&lock, &mut to).and_then(|all| all.step(-1)).map_err(failed)?;
            ensure!(step == StepResult::Done, "another program has locked {name}: try again");
            drop(to);
            return SqliteSource::open(copy, name, &copy.with_added_extension("2"), functions);
        }

        let ask = |pragma| lock.pragma_query_value(None, pragma, |row| row.get(0)).map_err(failed);
        let (page_size, pages): (u32, u32) = (ask("page_size")?, ask("page_count")?);
        let (has, needs) = (file.metadata()?.len(), u64::from(pages) * u64::from(page_size));
        if has < needs {
            bail!("{name} is cut short: it has {has} of {needs} bytes");
        }
        Ok(SqliteSource { lock, file, page_size, pages, offset: 0 })
    }

    /// Returns a connection that sees the version that is imported.
    pub(super) fn sqlite(&self) -> &Connection {
        &self.lock
    }

    /// Returns the next whole pages, or `None` at the end.
    pub(crate) fn next(&mut self) -> io::Result<Option<Bytes>> {
        let left = u64::from(self.pages) * u64::from(self.page_size) - self.offset;
        let mut pages =
            vec![0; usize::try_from(left).unwrap_or(usize::MAX).min(IMPORT_PIECE_BYTES)];
        if pages.is_empty() {
            return Ok(None);
        }
        self.file.read_exact_at(&mut pages, self.offset)?;
        if self.offset == 0 {
            sqlite_file::prepare_first_page(&mut pages, self.pages);
        }
        self.offset += pages.len() as u64;
        Ok(Some(pages.into()))
    }
}

const FLAGS: OpenFlags = OpenFlags::SQLITE_OPEN_READ_ONLY.union(OpenFlags::SQLITE_OPEN_URI);

fn uri(path: &Path) -> String {
    let bytes = path.as_os_str().as_encoded_bytes().iter();
    format!("file:{}", bytes.map(|byte| format!("%{byte:02x}")).collect::<String>())
}
