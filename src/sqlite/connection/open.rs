//! Opens a connection, and gives it the settings, functions and hooks that the node relies on.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::atomic::AtomicI64;

use rusqlite::config::DbConfig;
use rusqlite::limits::Limit;
use rusqlite::{OpenFlags, ffi};

use quire_store::pages::Store;

use super::super::guard::Guard;
use super::super::heap::Heap;
use super::super::link::{DatabaseView, VfsLink};
use super::super::stop::{STEPS_BETWEEN_CHECKS, StopCheck};
use super::super::{functions, inputs, vfs};
use super::changes::ChangeRecorder;
use super::commit_veto::CommitVeto;
use super::concurrent::targets::Numbering;
use super::concurrent::transcript::Transcriber;
use super::lost_rows::LostRows;
use super::statistics::PlannerStatistics;
use super::{Connection, ConnectionOptions, SqlError, with_cause};

/// Limit of the prepared statements that a connection caches for the node's internal SQL. Clients'
/// statements have a separate cache.
const OWN_STATEMENTS_MAX: usize = 24;

/// Bytes of the longest statement that is accepted.
const SQL_BYTES_MAX: i32 = 16 << 20;

impl Connection {
    /// Opens a connection to the database in `store`.
    pub fn open(store: Arc<Store>, options: &ConnectionOptions) -> Result<Connection, SqlError> {
        if !vfs::ensure_registered() {
            return Err(SqlError::new(ffi::SQLITE_ERROR, "the virtual file system is missing"));
        }

        let link = VfsLink::new(store, options.view, options.transaction_bytes_max);
        // `PRAGMA database_list` shows this name.
        let name = format!("{}.db", link.store().name());
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE
            | OpenFlags::SQLITE_OPEN_CREATE
            | OpenFlags::SQLITE_OPEN_NO_MUTEX;

        let heap = Heap::new();
        options.space.enter();
        heap.enter();
        let open = || rusqlite::Connection::open_with_flags_and_vfs(&name, flags, vfs::VFS_NAME);
        let opened = vfs::with_link(link.clone(), open);
        // SQLite reads the file's header while it opens, so an error may come from the store.
        let raw = opened.map_err(|error| with_cause(&link, error.into()))?;

        let mut connection = Connection {
            raw,
            recorder: ChangeRecorder::default(),
            numbering: Numbering::default(),
            transcriber: Transcriber::default(),
            heap,
            idle: None,
            statements: RefCell::default(),
            link,
            guard: Guard::new(options.shared),
            space: options.space.clone(),
            stop: StopCheck::new(options.time_limit.clone()),
            requests: options.requests.clone(),
            counters: Arc::default(),
            schema_version: AtomicI64::new(-1),
            fail_in_schema: Cell::new(None),
            has_secure_delete: Cell::new(false),
            key_rules: RefCell::default(),
            lost_rows: LostRows::default(),
            client_functions: RefCell::default(),
            cursor: RefCell::default(),
            has_scanned: Cell::new(false),
            last_write: Cell::new(None),
            commit_veto: CommitVeto::default(),
            statistics: PlannerStatistics::default(),
        };
        let configured = connection.configure(options);
        configured.map_err(|error| with_cause(&connection.link, error))?;
        Ok(connection)
    }

    /// Applies the node's settings, and installs its functions and hooks.
    fn configure(&mut self, options: &ConnectionOptions) -> Result<(), SqlError> {
        let raw = &mut self.raw;
        let page_size = self.link.page_size();
        raw.execute_batch(&format!(
            "PRAGMA page_size = {page_size}; PRAGMA journal_mode = DELETE; \
             PRAGMA synchronous = OFF; PRAGMA foreign_keys = ON; PRAGMA cell_size_check = ON; \
             PRAGMA cache_size = -{};",
            options.cache_kib
        ))?;
        raw.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true)?;
        // Views and triggers need this for MATCH, `bm25` and the like. The authorizer still checks
        // their actions.
        raw.set_db_config(DbConfig::SQLITE_DBCONFIG_TRUSTED_SCHEMA, true)?;
        raw.set_limit(Limit::SQLITE_LIMIT_SQL_LENGTH, SQL_BYTES_MAX)?;
        functions::register(raw)?;
        raw.set_prepared_statement_cache_capacity(OWN_STATEMENTS_MAX);

        let guard = self.guard.clone();
        raw.authorizer(Some(move |context: rusqlite::hooks::AuthContext<'_>| {
            guard.authorize(&context)
        }))?;

        let stop = self.stop.clone();
        let link = self.link.clone();
        // The progress handler stops a statement by returning true. SQLite also calls it after a
        // commit. It must return false then, or a committed statement is reported as interrupted.
        let is_due = move || !link.has_committed() && (stop.should_stop() || link.is_ended());
        raw.progress_handler(STEPS_BETWEEN_CHECKS, Some(is_due))?;

        raw.commit_hook(Some(self.commit_veto.hook()))?;

        if options.view != DatabaseView::Applied {
            inputs::register(raw)?;
        }
        if !options.shared {
            self.override_counters()?;
        }
        Ok(())
    }
}
