//! Virtual file system (VFS) that SQLite runs on. A database file is a [`Snapshot`] of a
//! [`Store`](quire_store::pages::Store) plus the pages that the open transaction has written. Every
//! other file is temporary.
//!
//! SQLite commits with these calls, in this order: `xWrite`..., `FCNTL_SYNC`, `xTruncate` (VACUUM),
//! `FCNTL_COMMIT_PHASETWO`, `xUnlock`. `FCNTL_SYNC` *freezes* the transaction: it builds and
//! checks the delta and takes the publish permit (the right to add the next version).
//! `FCNTL_COMMIT_PHASETWO` publishes the delta, which cannot fail. An unlock before that call is a
//! rollback and drops the frozen delta.
//!
//! [`with_link`] passes a [`VfsLink`] to `xOpen` through the current thread. File names are
//! ignored, so a client's text cannot select a file. The VFS offers no shared memory, so SQLite
//! refuses WAL.
//!
//! *Invariant*: nothing waits while the publish permit is held, and `xLock` never waits. A panic
//! never crosses into C. Each link opens its database once.
#![allow(unsafe_code)]

use std::cell::RefCell;
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, SystemTime};

use rusqlite::ffi;

use quire_base::{Clock, limits};
use quire_store::pages::{DirtyPages, FrozenDelta, PagesError, ReadAhead, Snapshot};

use super::connection::SessionCounters;
use super::link::{DatabaseView, VfsLink};
use super::temp::TempFile;
use super::{heap, inputs};

pub(crate) const VFS_NAME: &str = "quire";

/// Offset in the database header of the 16 bytes that SQLite reads to check if its page cache is
/// still valid: see `MainFile::probe`.
const PROBE_OFFSET: i64 = 24;
const PROBE_BYTES: usize = 16;

/// The Unix epoch in SQLite's time: milliseconds since noon of the first Julian day.
const EPOCH_JULIAN_MS: i64 = 210_866_760_000_000;

thread_local! {
    static CLOCK: RefCell<Option<Arc<dyn Clock>>> = const { RefCell::new(None) };
}

/// Makes SQL on this thread use the time of `clock`, for simulations.
pub fn set_thread_clock(clock: Arc<dyn Clock>) {
    CLOCK.set(Some(clock));
}

thread_local! {
    /// Link of the connection that this thread is opening.
    static OPENING: std::cell::Cell<Option<Arc<VfsLink>>> = const { std::cell::Cell::new(None) };
}

static REGISTERED: LazyLock<bool> = LazyLock::new(register);

/// Runs `open`. During that call, SQLite can open the database of `link` once, under any file name.
pub(crate) fn with_link<T>(link: Arc<VfsLink>, open: impl FnOnce() -> T) -> T {
    OPENING.set(Some(link));
    let opened = open();
    OPENING.set(None);
    opened
}

/// Registers the VFS with SQLite, once in a process. Returns false when that failed.
pub(crate) fn ensure_registered() -> bool {
    *REGISTERED
}

/// Returns freed memory to the operating system. Without this call, glibc's allocator keeps the
/// memory that large transactions or a large overlay have used. The call takes some milliseconds.
pub(crate) fn give_back_memory() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: the call takes no pointer, works on any thread, and leaves allocated memory alone.
    unsafe {
        nix::libc::malloc_trim(0);
    }
}

pub(crate) fn set_last_insert_rowid(connection: &rusqlite::Connection, rowid: i64) {
    // SAFETY: the connection is open and borrowed by this thread.
    unsafe { ffi::sqlite3_set_last_insert_rowid(connection.handle(), rowid) }
}

/// Returns SQLite's own counters of the connection that calls an SQL function.
pub(crate) fn counts_of(
    context: &rusqlite::functions::Context<'_>,
) -> rusqlite::Result<SessionCounters> {
    // SAFETY: only the counters of the connection are read. Nothing is prepared, run or closed.
    let connection = unsafe { context.get_connection()? };
    Ok(SessionCounters::of_sqlite(&connection))
}

// ---- files

/// The database file of one connection.
struct MainFile {
    link: Arc<VfsLink>,
    level: c_int,
    snapshot: Option<Snapshot>,
    ahead: ReadAhead,
    written: Option<DirtyPages>,
    /// Set after FCNTL_SYNC, until `written` changes.
    synced: bool,
    /// Delta of `written`, with the publish permit. `None` if no page differs.
    frozen: Option<FrozenDelta>,
    /// Origin of the pages in SQLite's page cache: the store's address, the version and the epoch.
    cached: Option<CacheKey>,
    /// Copy of the header's bytes at `PROBE_OFFSET`, in the version that `cached` names. With this
    /// copy, `probe` need not read page 1. `None` after each change of `cached`.
    probed: Option<[u8; PROBE_BYTES]>,
}

type CacheKey = (usize, u64, u64);

fn cache_key(snapshot: &Snapshot) -> CacheKey {
    (Arc::as_ptr(snapshot.store()).addr(), snapshot.point().version, snapshot.epoch())
}

enum File {
    Main(Box<MainFile>),
    Temp(TempFile),
}

type Code = Result<(), c_int>;

impl MainFile {
    fn new(link: Arc<VfsLink>) -> MainFile {
        MainFile {
            link,
            level: ffi::SQLITE_LOCK_NONE,
            snapshot: None,
            ahead: ReadAhead::default(),
            written: None,
            synced: false,
            frozen: None,
            cached: None,
            probed: None,
        }
    }

    fn fail(&self, error: PagesError) -> c_int {
        let code = match &error {
            PagesError::Damaged { .. } => ffi::SQLITE_CORRUPT,
            PagesError::Io(error) if error.kind() == std::io::ErrorKind::StorageFull => {
                ffi::SQLITE_FULL
            }
            _ => ffi::SQLITE_IOERR,
        };
        self.link.record_error(error);
        code
    }

    fn take_snapshot(&self) -> Result<Snapshot, c_int> {
        self.link.take_snapshot().map_err(|error| self.fail(error))
    }

    /// Runs `with` on the snapshot of the open transaction, or else on a temporary one.
    fn with_snapshot<T>(
        &self,
        with: impl FnOnce(&Snapshot) -> Result<T, PagesError>,
    ) -> Result<T, c_int> {
        match &self.snapshot {
            Some(snapshot) => with(snapshot),
            None => with(&self.take_snapshot()?),
        }
        .map_err(|error| self.fail(error))
    }

    fn page_size(&self) -> i64 {
        // A page has at most 64 KiB.
        self.link.page_size() as i64
    }

    fn page_of(&self, offset: i64) -> Result<(u32, usize), c_int> {
        let page_size = self.page_size();
        let page = u32::try_from(offset / page_size + 1).map_err(|_| ffi::SQLITE_IOERR)?;
        let within = usize::try_from(offset % page_size).map_err(|_| ffi::SQLITE_IOERR)?;
        Ok((page, within))
    }

    /// Reads into `out`. If the file is too short, fills the rest with zeros and returns false.
    fn read(&mut self, offset: i64, out: &mut [u8]) -> Result<bool, c_int> {
        let (page, within) = self.page_of(offset)?;
        let end = within + out.len();
        if end > self.link.page_size() {
            return Err(ffi::SQLITE_IOERR_READ);
        }
        if offset == PROBE_OFFSET && out.len() == PROBE_BYTES {
            return self.probe(out);
        }
        self.link.loaded.add_loaded(page);
        let written = self.written.as_ref().and_then(|written| written.page(page));
        let found = match written {
            Some(body) => {
                body.read(within, out).map_err(|error| self.fail(error.into()))?;
                true
            }
            None => match &self.snapshot {
                Some(snapshot) => snapshot.read_ahead(&mut self.ahead, page, within, out),
                None => self.take_snapshot()?.read(page, within, out),
            }
            .map_err(|error| self.fail(error))?,
        };
        if !found {
            out.fill(0);
        }
        Ok(found)
    }

    /// Answers the read by which SQLite checks its page cache. SQLite reads 16 bytes of the header
    /// that every commit changes, and clears the cache if they differ from its own copy. After a
    /// rewind, different content can have the same 16 bytes. So if the cache is from another
    /// version or epoch, this function returns the bytes inverted, once. This forces SQLite to
    /// clear the cache.
    fn probe(&mut self, out: &mut [u8]) -> Result<bool, c_int> {
        let now = self.snapshot.as_ref().map(cache_key);
        let valid = now.is_some() && self.cached == now;
        if valid && let Some(probed) = &self.probed {
            self.with_snapshot(Snapshot::check)?;
            out.copy_from_slice(probed);
            return Ok(true);
        }
        // SQLite makes this read at the start of a transaction, so `self.written` has no pages yet.
        let within = PROBE_OFFSET as usize;
        if !self.with_snapshot(|snapshot| snapshot.read(1, within, out))? {
            out.fill(0);
            return Ok(false);
        }
        self.probed = None;
        if valid {
            self.probed = <[u8; PROBE_BYTES]>::try_from(&*out).ok();
        } else if now.is_some() {
            out.iter_mut().for_each(|byte| *byte = !*byte);
            self.cached = now;
            self.link.loaded.clear();
        }
        Ok(true)
    }

    fn write(&mut self, offset: i64, data: &[u8]) -> Code {
        let (page, within) = self.page_of(offset)?;
        if self.level < ffi::SQLITE_LOCK_RESERVED || self.link.is_private() || within != 0 {
            return Err(ffi::SQLITE_IOERR_WRITE);
        }
        // An abandoned copy fails all writes, so it also skips its rollback, which could be slow.
        if self.link.view() == DatabaseView::Copy && !self.link.may_write() {
            return Err(ffi::SQLITE_IOERR_WRITE);
        }
        if data.len() != self.link.page_size() {
            return Err(self.fail(PagesError::Refused("SQLite did not write one whole page")));
        }
        self.thaw();
        self.link.loaded.add_written(page);
        let written = self.written()?;
        let kept = written.write(page, data);
        let bytes = written.bytes();
        kept.map_err(|error| self.fail(error.into()))?;
        self.link.check_size(bytes)
    }

    fn written(&mut self) -> Result<&mut DirtyPages, c_int> {
        if self.written.is_none() {
            let page_count = self.page_count()?;
            self.written = Some(DirtyPages::new(self.link.store(), page_count));
        }
        self.written.as_mut().ok_or(ffi::SQLITE_INTERNAL)
    }

    fn truncate(&mut self, size: i64) -> Code {
        if self.level < ffi::SQLITE_LOCK_RESERVED {
            return Err(ffi::SQLITE_IOERR_TRUNCATE);
        }
        let (next_page, _) = self.page_of(size)?;
        let page_count = next_page - 1;
        let now = self.page_count()?;
        if self.synced && page_count == now {
            // VACUUM truncates the file after FCNTL_SYNC. `freeze` has already taken that size from
            // page 1, so the frozen delta stays valid.
            return Ok(());
        }
        self.thaw();
        self.written()?.truncate(page_count);
        Ok(())
    }

    /// Drops the frozen delta and its publish permit. This is needed on a rollback, and when SQLite
    /// changes the file after FCNTL_SYNC. SQLite does so to restore the old pages if a later step
    /// of the commit fails, for example because the space for temporary files is full.
    fn thaw(&mut self) {
        self.synced = false;
        self.frozen = None;
    }

    fn page_count(&self) -> Result<u32, c_int> {
        match (&self.written, &self.snapshot) {
            (Some(written), _) => Ok(written.page_count()),
            (None, Some(snapshot)) => Ok(snapshot.point().page_count),
            (None, None) => Ok(self.take_snapshot()?.point().page_count),
        }
    }

    fn lock(&mut self, level: c_int) -> Code {
        if self.level == ffi::SQLITE_LOCK_NONE && level >= ffi::SQLITE_LOCK_SHARED {
            let snapshot =
                self.link.move_snapshot(None).map_or_else(|| self.take_snapshot(), Ok)?;
            // The check for a rewind must come after the snapshot is taken. In the other order, a
            // rewind between the check and the snapshot would go unnoticed. The connection could
            // then use a dropped schema on the new snapshot.
            if self.link.was_rewound() {
                return Err(self.fail(PagesError::Rewound));
            }
            self.link.record_snapshot(&snapshot);
            self.snapshot = Some(snapshot);
            self.level = ffi::SQLITE_LOCK_SHARED;
        }
        if level >= ffi::SQLITE_LOCK_RESERVED && self.level < ffi::SQLITE_LOCK_RESERVED {
            if self.link.view() == DatabaseView::Applied {
                return Err(ffi::SQLITE_READONLY);
            }
            let Some(snapshot) = &self.snapshot else { return Err(ffi::SQLITE_IOERR_LOCK) };
            snapshot.check().map_err(|error| self.fail(error))?;
            if self.link.view() == DatabaseView::Head
                && !self.link.is_private()
                && !snapshot.is_head()
            {
                return Err(ffi::SQLITE_BUSY_SNAPSHOT);
            }
            if !self.link.is_private() && !self.link.may_write() {
                return Err(ffi::SQLITE_BUSY);
            }
        }
        // SQLite needs this lock to write to the file. Without it, a full cache just grows.
        if level > ffi::SQLITE_LOCK_RESERVED && self.link.is_private() {
            return Err(ffi::SQLITE_BUSY);
        }
        self.level = self.level.max(level);
        Ok(())
    }

    fn unlock(&mut self, level: c_int) {
        if level <= ffi::SQLITE_LOCK_SHARED && self.level >= ffi::SQLITE_LOCK_RESERVED {
            // Pages that are still in `self.written` were not published, so this is a rollback.
            self.thaw();
            self.written = None;
        }
        if level == ffi::SQLITE_LOCK_NONE {
            self.ahead = ReadAhead::default();
            self.link.transaction_ended();
            self.link.move_snapshot(self.snapshot.take());
        }
        self.level = level;
    }

    // ANCHOR: freeze
    /// Handles FCNTL_SYNC: from here on the transaction can only be published or dropped.
    fn freeze(&mut self) -> Code {
        // FCNTL_SYNC comes a second time if SQLite restores the old pages after a failed commit.
        // The publish permit of the first call must be released before this call takes it again.
        self.thaw();
        if self.link.view() == DatabaseView::Copy {
            // Without a delta, nothing is published.
            self.synced = true;
            return Ok(());
        }
        // After a rename, the new name has another write slot, so this session must not commit.
        if self.link.is_ended() {
            return Err(self.fail(PagesError::NotLeader));
        }
        // Written pages always have a snapshot. If not, `publish` ends the node.
        let (Some(written), Some(snapshot)) = (&mut self.written, &self.snapshot) else {
            return Ok(());
        };

        // VACUUM truncates the file only after FCNTL_SYNC, but the header in page 1 already has the
        // final page count. So the delta takes its page count from the header.
        let written_count = written.page_count();
        let announced =
            written.take_page_count_from_header().map_err(PagesError::from).and_then(|()| {
                if written.page_count() > written_count {
                    let refused = "the page count in the header exceeds the file";
                    return Err(PagesError::Refused(refused));
                }
                Ok(())
            });
        let frozen = announced.and_then(|()| snapshot.store().freeze(snapshot, written));
        self.frozen = frozen.map_err(|error| self.fail(error))?;
        self.synced = true;
        Ok(())
    }
    // ANCHOR_END: freeze

    // ANCHOR: publish
    /// Handles FCNTL_COMMIT_PHASETWO: publishes the frozen delta, if there is one. Only a bug can
    /// make this fail or panic, such as written pages without FCNTL_SYNC. The node then ends.
    fn publish(&mut self) -> Code {
        if self.written.is_some() && !self.synced {
            self.link.stop_node("SQLite committed a transaction without FCNTL_SYNC");
            return Err(ffi::SQLITE_IOERR);
        }
        self.written = None;
        self.synced = false;

        // There is no delta if the written pages equal the old ones.
        let Some(frozen) = self.frozen.take() else { return Ok(()) };
        let before = self.snapshot.as_ref().expect("a frozen delta keeps its snapshot");
        let (snapshot, waiting) = before.store().publish(frozen);

        // SQLite's page cache holds the new version already.
        self.cached = Some(cache_key(&snapshot));
        self.probed = None;
        self.link.record_published(&snapshot, waiting);
        self.snapshot = Some(snapshot);
        Ok(())
    }
    // ANCHOR_END: publish
}

// ---- SQLite's interface

/// Memory that SQLite allocates for an open file. The first field is SQLite's own.
#[repr(C)]
struct RawFile {
    base: ffi::sqlite3_file,
    file: *mut File,
}

/// Returns the file behind SQLite's pointer.
///
/// # Safety
/// `raw` must be a file that [`x_open`] opened and [`x_close`] has not closed. SQLite calls the
/// methods of one file from one thread at a time.
unsafe fn file<'a>(raw: *mut ffi::sqlite3_file) -> &'a mut File {
    // SAFETY: by the contract above `file` points to the box that x_open leaked.
    unsafe { &mut *(*raw.cast::<RawFile>()).file }
}

fn catch_panic(call: impl FnOnce() -> Code) -> c_int {
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(Ok(())) => ffi::SQLITE_OK,
        Ok(Err(code)) => code,
        Err(_) => {
            tracing::error!(
                "the virtual file system panicked, and the statement fails: this is a bug"
            );
            ffi::SQLITE_INTERNAL
        }
    }
}

unsafe extern "C" fn x_open(
    _: *mut ffi::sqlite3_vfs,
    name: *const c_char,
    raw: *mut ffi::sqlite3_file,
    flags: c_int,
    flags_out: *mut c_int,
) -> c_int {
    // SAFETY: SQLite passes szOsFile bytes for `raw`, a null or NUL-terminated `name`, and a null
    // or valid `flags_out`. A null pMethods tells SQLite not to close a file that did not open.
    unsafe { (*raw).pMethods = std::ptr::null() };
    catch_panic(|| {
        let opened = if flags & ffi::SQLITE_OPEN_MAIN_DB != 0 && !name.is_null() {
            let link = OPENING.take();
            File::Main(Box::new(MainFile::new(link.ok_or(ffi::SQLITE_CANTOPEN)?)))
        } else if flags & ffi::SQLITE_OPEN_MAIN_JOURNAL != 0 {
            // No other connection reads this journal, so a temporary file is enough.
            File::Temp(TempFile::journal())
        } else if name.is_null() {
            File::Temp(TempFile::new(limits::TEMP_HEAP_BYTES_MAX))
        } else {
            return Err(ffi::SQLITE_CANTOPEN);
        };
        // SAFETY: `raw` has szOsFile bytes. `flags_out` is null or valid. x_close frees the box.
        unsafe {
            (*raw.cast::<RawFile>()).file = Box::into_raw(Box::new(opened));
            (*raw).pMethods = &raw const METHODS;
            if !flags_out.is_null() {
                *flags_out = flags;
            }
        }
        Ok(())
    })
}

unsafe extern "C" fn x_close(raw: *mut ffi::sqlite3_file) -> c_int {
    catch_panic(|| {
        // SAFETY: this is the box of x_open, and it is freed once.
        unsafe {
            drop(Box::from_raw((*raw.cast::<RawFile>()).file));
            (*raw).pMethods = std::ptr::null();
        }
        Ok(())
    })
}

unsafe extern "C" fn x_read(
    raw: *mut ffi::sqlite3_file,
    buffer: *mut c_void,
    amount: c_int,
    offset: i64,
) -> c_int {
    catch_panic(|| {
        let len = usize::try_from(amount).map_err(|_| ffi::SQLITE_IOERR_READ)?;
        // SAFETY: SQLite's buffer has `amount` bytes; the file is open.
        let (out, file) =
            unsafe { (std::slice::from_raw_parts_mut(buffer.cast::<u8>(), len), file(raw)) };
        let whole = match file {
            File::Main(main) => main.read(offset, out)?,
            File::Temp(temp) => temp.read(offset, out)?,
        };
        if whole { Ok(()) } else { Err(ffi::SQLITE_IOERR_SHORT_READ) }
    })
}

unsafe extern "C" fn x_write(
    raw: *mut ffi::sqlite3_file,
    buffer: *const c_void,
    amount: c_int,
    offset: i64,
) -> c_int {
    catch_panic(|| {
        let len = usize::try_from(amount).map_err(|_| ffi::SQLITE_IOERR_WRITE)?;
        // SAFETY: SQLite's buffer has `amount` bytes; the file is open.
        let (data, file) =
            unsafe { (std::slice::from_raw_parts(buffer.cast::<u8>(), len), file(raw)) };
        match file {
            File::Main(main) => main.write(offset, data),
            File::Temp(temp) => temp.write(offset, data),
        }
    })
}

unsafe extern "C" fn x_truncate(raw: *mut ffi::sqlite3_file, size: i64) -> c_int {
    // SAFETY: the file is open.
    catch_panic(|| match unsafe { file(raw) } {
        File::Main(main) => main.truncate(size),
        File::Temp(temp) => temp.truncate(size),
    })
}

unsafe extern "C" fn x_sync(_: *mut ffi::sqlite3_file, _: c_int) -> c_int {
    // There is nothing to sync: the Raft log makes commits durable.
    ffi::SQLITE_OK
}

unsafe extern "C" fn x_file_size(raw: *mut ffi::sqlite3_file, out: *mut i64) -> c_int {
    catch_panic(|| {
        // SAFETY: the file is open.
        let size = match unsafe { file(raw) } {
            File::Main(main) => i64::from(main.page_count()?) * main.page_size(),
            File::Temp(temp) => temp.size(),
        };
        // SAFETY: SQLite's pointer is valid.
        unsafe { *out = size };
        Ok(())
    })
}

unsafe extern "C" fn x_lock(raw: *mut ffi::sqlite3_file, level: c_int) -> c_int {
    // SAFETY: the file is open.
    catch_panic(|| match unsafe { file(raw) } {
        File::Main(main) => main.lock(level),
        File::Temp(_) => Ok(()),
    })
}

unsafe extern "C" fn x_unlock(raw: *mut ffi::sqlite3_file, level: c_int) -> c_int {
    catch_panic(|| {
        // SAFETY: the file is open.
        if let File::Main(main) = unsafe { file(raw) } {
            main.unlock(level);
        }
        Ok(())
    })
}

unsafe extern "C" fn x_check_reserved_lock(raw: *mut ffi::sqlite3_file, out: *mut c_int) -> c_int {
    catch_panic(|| {
        // SQLite asks this when it looks for a journal that a crash left behind. This VFS never
        // leaves such a journal.
        // SAFETY: the file is open and SQLite's pointer is valid.
        unsafe {
            *out = match file(raw) {
                File::Main(main) => c_int::from(main.level >= ffi::SQLITE_LOCK_RESERVED),
                File::Temp(_) => 0,
            };
        }
        Ok(())
    })
}

unsafe extern "C" fn x_file_control(
    raw: *mut ffi::sqlite3_file,
    operation: c_int,
    _: *mut c_void,
) -> c_int {
    catch_panic(|| {
        // SAFETY: the file is open.
        let File::Main(main) = (unsafe { file(raw) }) else {
            return Err(ffi::SQLITE_NOTFOUND);
        };
        match operation {
            ffi::SQLITE_FCNTL_SYNC => main.freeze(),
            ffi::SQLITE_FCNTL_COMMIT_PHASETWO => {
                let link = main.link.clone();
                catch_unwind(AssertUnwindSafe(|| main.publish())).unwrap_or_else(|_| {
                    // After the panic, it is unknown if the store has published the delta.
                    link.stop_node("publishing a transaction panicked");
                    Err(ffi::SQLITE_IOERR)
                })
            }
            _ => Err(ffi::SQLITE_NOTFOUND),
        }
    })
}

unsafe extern "C" fn x_sector_size(_: *mut ffi::sqlite3_file) -> c_int {
    4096
}

unsafe extern "C" fn x_device_characteristics(_: *mut ffi::sqlite3_file) -> c_int {
    ffi::SQLITE_IOCAP_ATOMIC
        | ffi::SQLITE_IOCAP_POWERSAFE_OVERWRITE
        | ffi::SQLITE_IOCAP_SAFE_APPEND
        | ffi::SQLITE_IOCAP_SEQUENTIAL
}

static METHODS: ffi::sqlite3_io_methods = ffi::sqlite3_io_methods {
    iVersion: 1,
    xClose: Some(x_close),
    xRead: Some(x_read),
    xWrite: Some(x_write),
    xTruncate: Some(x_truncate),
    xSync: Some(x_sync),
    xFileSize: Some(x_file_size),
    xLock: Some(x_lock),
    xUnlock: Some(x_unlock),
    xCheckReservedLock: Some(x_check_reserved_lock),
    xFileControl: Some(x_file_control),
    xSectorSize: Some(x_sector_size),
    xDeviceCharacteristics: Some(x_device_characteristics),
    xShmMap: None,
    xShmLock: None,
    xShmBarrier: None,
    xShmUnmap: None,
    xFetch: None,
    xUnfetch: None,
};

unsafe extern "C" fn x_delete(_: *mut ffi::sqlite3_vfs, _: *const c_char, _: c_int) -> c_int {
    ffi::SQLITE_OK
}

unsafe extern "C" fn x_access(
    _: *mut ffi::sqlite3_vfs,
    _: *const c_char,
    _: c_int,
    out: *mut c_int,
) -> c_int {
    // Reports that the file does not exist. Journals are temporary files, and WAL is not used.
    // SAFETY: SQLite's pointer is valid.
    unsafe { *out = 0 };
    ffi::SQLITE_OK
}

unsafe extern "C" fn x_full_pathname(
    _: *mut ffi::sqlite3_vfs,
    name: *const c_char,
    size: c_int,
    out: *mut c_char,
) -> c_int {
    catch_panic(|| {
        let size = usize::try_from(size).map_err(|_| ffi::SQLITE_CANTOPEN)?;
        // SAFETY: `name` is NUL-terminated and `out` has `size` bytes.
        unsafe {
            let bytes = CStr::from_ptr(name).to_bytes_with_nul();
            if bytes.len() > size {
                return Err(ffi::SQLITE_CANTOPEN);
            }
            std::ptr::copy_nonoverlapping(bytes.as_ptr().cast(), out, bytes.len());
        }
        Ok(())
    })
}

/// Returns at once, without sleeping. SQLite's busy handler calls this function between attempts to
/// lock a file. No sleep is needed, because a session waits for the write slot outside of SQLite.
unsafe extern "C" fn x_sleep(_: *mut ffi::sqlite3_vfs, microseconds: c_int) -> c_int {
    microseconds
}

/// Returns the time of the running statement.
pub(super) fn unix_millis() -> i64 {
    let machine = || SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    inputs::now(|| {
        let unix: Duration =
            CLOCK.with_borrow(|clock| clock.as_ref().map_or_else(machine, |it| it.unix()));
        i64::try_from(unix.as_millis()).unwrap_or_default()
    })
}

/// Returns the time for CURRENT_TIMESTAMP and similar functions.
unsafe extern "C" fn x_current_time_int64(
    _: *mut ffi::sqlite3_vfs,
    out: *mut ffi::sqlite3_int64,
) -> c_int {
    catch_panic(|| {
        let since_epoch = unix_millis();
        // SAFETY: SQLite passes a valid pointer for the time.
        unsafe { *out = EPOCH_JULIAN_MS + since_epoch };
        Ok(())
    })
}

/// Registers the VFS, which reuses some functions of SQLite's default VFS, such as `xRandomness`.
fn register() -> bool {
    // Our allocator must be installed before SQLite's first use. If that fails, the node still
    // works with SQLite's default allocator.
    let _ = heap::ensure_installed();
    // SAFETY: sqlite3_vfs_find returns null or a VFS that is valid until the process ends. The
    // registered structure is leaked, so it stays valid, too.
    unsafe {
        let own = ffi::sqlite3_vfs_find(std::ptr::null());
        if own.is_null() {
            return false;
        }
        let Ok(name) = CString::new(VFS_NAME) else { return false };
        let mut vfs: ffi::sqlite3_vfs = std::mem::zeroed();
        vfs.iVersion = 2;
        vfs.szOsFile = size_of::<RawFile>() as c_int;
        // Long enough for a database name, `.db`, and the suffix of a journal.
        vfs.mxPathname = 256;
        vfs.zName = name.into_raw();
        vfs.xOpen = Some(x_open);
        vfs.xDelete = Some(x_delete);
        vfs.xAccess = Some(x_access);
        vfs.xFullPathname = Some(x_full_pathname);
        vfs.xRandomness = (*own).xRandomness;
        vfs.xSleep = Some(x_sleep);
        vfs.xCurrentTime = (*own).xCurrentTime;
        // SQLite prefers this function to `xCurrentTime`.
        vfs.xCurrentTimeInt64 = Some(x_current_time_int64);
        vfs.xGetLastError = (*own).xGetLastError;
        let leaked = Box::into_raw(Box::new(vfs));
        ffi::sqlite3_vfs_register(leaked, 0) == ffi::SQLITE_OK
    }
}
