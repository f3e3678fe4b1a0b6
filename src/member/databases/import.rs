//! On the leader: imports the pages of an SQLite file.
//!
//! An import fills a hidden database with ordinary deltas of at most 1 MiB. So the log, checkpoints
//! and snapshots treat it like any other database, and a new leader continues after the last
//! applied page. When all pages are there and checked, one log entry gives the database its name.
//!
//! *Invariant*: before that entry, no client can see the import. All state of an import is in its
//! hidden database.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::Databases;
use super::database::Database;
use super::write::SlotGuard;
use crate::member::Failure;
use crate::raft::CommandOutcome;
use crate::sqlite::Cancel;
use quire_base::memory::Account;
use quire_base::phrases::NAME_TAKEN;
use quire_base::sqlite_file::PAGE_COUNT_AT;
use quire_base::{DatabaseId, DatabaseName, Permission, limits};
use quire_store::pages::{CatalogChange, DirtyPages, PageNo, PagesError, Store, is_page_size};

/// Interval between two checks for abandoned imports.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// Bytes that a delta needs for each page, in addition to the page.
const PAGE_OVERHEAD_BYTES: usize = 16;

/// The database that an import makes.
#[derive(Clone, Debug)]
pub struct ImportTarget {
    pub name: DatabaseName,
    pub page_size: usize,
    pub pages: PageNo,
    pub replace: ReplacePolicy,
    /// False skips the checks of the content, except for the node's reserved tables.
    pub check: bool,
}

impl ImportTarget {
    pub(crate) fn name_is_taken(&self) -> Failure {
        Failure::Refused(format!(
            "the database {} {NAME_TAKEN}, or use --replace to give up all its present tables",
            self.name
        ))
    }
}

/// Whether an import may replace a database that has its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplacePolicy {
    None,
    /// Only a database that began empty, and has no commit of a client.
    Unwritten,
    Any,
}

/// A database's *recording*: its settings for change data capture.
pub(crate) struct ChangeRecording {
    pub number: i64,
    /// Retention of the captured changes.
    pub seconds: i64,
    pub bytes: i64,
}

impl Databases {
    /// Creates the hidden database of an import, and returns its id.
    pub(crate) async fn begin_import(&self, target: &ImportTarget) -> Result<DatabaseId, Failure> {
        if !is_page_size(target.page_size) {
            return Err(Failure::Refused(
                "the file has a page size that SQLite does not allow".into(),
            ));
        }
        self.find_replaced(target).await?;
        if self.imports().len() >= limits::IMPORTS_MAX {
            return Err(Failure::Refused(format!(
                "{} imports are unfinished: retry later; an abandoned one is removed after \
                 timeouts.import",
                limits::IMPORTS_MAX
            )));
        }
        self.disk_space.check_import_fits(u64::from(target.pages) * target.page_size as u64)?;
        let create = CatalogChange::Create { name: None, page_size: target.page_size };
        match self.change_catalog(&create).await? {
            CommandOutcome::Created(id) => {
                tracing::info!(database = %target.name, id, target.pages, "an import begins");
                Ok(id)
            }
            _ => Err(Failure::NotLeader),
        }
    }

    /// Appends pages to an import, if `first` is its next page. Returns the number of pages that
    /// the import has afterwards. The client continues there, also after a change of leader.
    pub(crate) async fn import_pages(
        &self,
        id: DatabaseId,
        first: PageNo,
        pages: Bytes,
        cancel: &Cancel,
    ) -> Result<PageNo, Failure> {
        let (database, slot) = self.lock_import(id, cancel).await?;
        let store = database.store().clone();
        if pages.len() > limits::IMPORT_PIECE_BYTES
            || !pages.len().is_multiple_of(store.page_size())
        {
            return Err(Failure::Refused(
                "a piece of an import must be whole pages, and at most 4 MiB".into(),
            ));
        }
        if !pages.is_empty() && store.applied().page_count.checked_add(1) == Some(first) {
            self.disk_space.check_writable()?;
            self.shared.metrics.import_bytes.inc_by(pages.len() as u64);
            let append = move || {
                let _slot = slot;
                let page_size = database.store().page_size();
                let per_delta = limits::PART_BYTES_MAX / (page_size + PAGE_OVERHEAD_BYTES);
                // One page fewer leaves room for the delta's header and the change of page 1.
                pages.chunks((per_delta - 1) * page_size).try_fold(first - 1, |count, pages| {
                    append(database.store(), count, pages).inspect(|_| database.wake_proposer())
                })
            };
            let appended =
                self.shared.env.executor.blocking(append).await.ok_or(Failure::NotLeader)?;
            appended.map_err(|error| match error {
                PagesError::Refused(_) => {
                    Failure::Refused("the file's header does not fit its pages".into())
                }
                error => error.into(),
            })?;
            self.wait_for_head(&store).await?;
        }
        Ok(store.applied().page_count)
    }

    /// Returns `failure`, unless an earlier attempt has given the import its name.
    pub(crate) fn unless_finished(
        &self,
        id: DatabaseId,
        target: &ImportTarget,
        failure: Failure,
    ) -> Result<(), Failure> {
        let is_finished = self.shared.catalog.by_id(id).is_some_and(|it| it.name() == target.name);
        if is_finished { Ok(()) } else { Err(failure) }
    }

    /// Takes an import's write slot, and fails unless the import is complete and passes the checks.
    pub(crate) async fn check_import(
        &self,
        id: DatabaseId,
        target: &ImportTarget,
        digest: Option<u128>,
        account: &Arc<Account>,
        cancel: &Cancel,
    ) -> Result<(Arc<Database>, SlotGuard), Failure> {
        let (database, slot) = self.lock_import(id, cancel).await?;
        let point = database.store().applied();
        if point.page_count != target.pages || digest.is_some_and(|it| it != point.digest) {
            // An earlier attempt may have checked the pages, and then added the recording.
            if target.replace == ReplacePolicy::Any
                && point.page_count >= target.pages
                && let Some(recording) = self.read_capture(&database, account).await?
                && recording.number == self.capture_id(id)
            {
                return Ok((database, slot));
            }
            return Err(Failure::Refused(
                "the imported pages differ from the file: import it again".into(),
            ));
        }
        let reader = database.reader(account, Permission::Admin)?;
        let (stop, check) = (cancel.clone(), target.check);
        let check = move || (reader.connection.check_imported(check, &stop), slot);
        let (checked, slot) = self.executor.scan(check).await.ok_or(Failure::NotLeader)?;
        checked?;
        Ok((database, slot))
    }

    /// Gives a checked import its name. The caller holds the import's write slot, and has found the
    /// database to replace in `term`.
    pub(crate) async fn rename_import(
        &self,
        id: DatabaseId,
        target: &ImportTarget,
        replaces: Option<DatabaseId>,
        term: u64,
    ) -> Result<(), Failure> {
        // The file may have stored results of request ids, written at any time until now.
        self.requests.mark_written(id, self.shared.now());
        if replaces == Some(id) {
            // The entry of an earlier attempt was applied meanwhile.
            return Ok(());
        }
        let (from, name) = (DatabaseName::hidden(id), target.name.clone());
        match self
            .change_catalog_in(term, &CatalogChange::Rename { id, from, name, replaces })
            .await?
        {
            // The client retries, and the retry checks whether the new database is unwritten.
            CommandOutcome::Exists(_) if target.replace == ReplacePolicy::Unwritten => {
                Err(Failure::NotLeader)
            }
            CommandOutcome::Exists(_) => Err(Failure::Refused(format!(
                "another client has created the database {} meanwhile: import again",
                target.name
            ))),
            CommandOutcome::Missing => Err(self.no_import()),
            _ => {
                tracing::info!(database = %target.name, id, replaces, "an import is finished");
                Ok(())
            }
        }
    }

    /// Drops the hidden database of an import. Does nothing if there is no such import.
    pub(crate) async fn cancel_import(&self, id: DatabaseId) -> Result<(), Failure> {
        if self.find_confirmed(&DatabaseName::hidden(id)).await?.is_none() {
            return Ok(());
        }
        self.change_catalog(&CatalogChange::Drop { id, name: DatabaseName::hidden(id) })
            .await
            .map(drop)
    }

    /// Returns the database that the import would replace. Fails if it must not replace one.
    pub(crate) async fn find_replaced(
        &self,
        target: &ImportTarget,
    ) -> Result<Option<DatabaseId>, Failure> {
        match self.find_confirmed(&target.name).await? {
            None => self.check_database_count().map(|()| None),
            Some(_) if target.replace == ReplacePolicy::None => Err(target.name_is_taken()),
            Some(store) => Ok(Some(store.id())),
        }
    }

    /// Takes the write slot of an import, and waits until all its deltas are applied.
    pub(crate) async fn lock_import(
        &self,
        id: DatabaseId,
        cancel: &Cancel,
    ) -> Result<(Arc<Database>, SlotGuard), Failure> {
        self.reads.confirm_by_quorum().await?;
        self.find_import(id)?;
        let database = self.open_existing(&DatabaseName::hidden(id)).await?;
        let slot = database.slot().take(self.shared.config.timeouts.import, cancel).await?;
        self.wait_for_head(database.store()).await?;
        // The previous holder of the slot may have finished or cancelled the import.
        self.find_import(id)?;
        Ok((database, slot))
    }

    fn find_import(&self, id: DatabaseId) -> Result<Arc<Store>, Failure> {
        self.shared.catalog.by_name(&DatabaseName::hidden(id)).ok_or_else(|| self.no_import())
    }

    fn imports(&self) -> Vec<Arc<Store>> {
        let mut hidden = self.shared.catalog.hidden();
        hidden.retain(|store| store.name() == DatabaseName::hidden(store.id()));
        hidden
    }

    fn no_import(&self) -> Failure {
        Failure::Refused(format!(
            "the import is gone: it was cancelled, or it was idle for {} (timeouts.import)",
            humantime::format_duration(self.shared.config.timeouts.import)
        ))
    }

    /// Returns the id under which `system::recording` turns change data capture on in the import
    /// `id`. A leader that finds it there knows that the import has passed its checks.
    pub(crate) fn capture_id(&self, id: DatabaseId) -> i64 {
        let parts = [self.shared.network.cluster(), id].map(u64::to_le_bytes);
        let digest = ring::digest::digest(&ring::digest::SHA256, parts.as_flattened());
        digest.as_ref().first_chunk().map_or(0, |bytes| i64::from_le_bytes(*bytes))
    }

    /// Reads the recording of a database. A broken database has none, so that it can be replaced.
    pub(crate) async fn read_capture(
        &self,
        database: &Database,
        account: &Arc<Account>,
    ) -> Result<Option<ChangeRecording>, Failure> {
        let reader = database.reader(account, Permission::Admin);
        let read = move || reader?.connection.read_capture_settings();
        let read = self.shared.env.executor.blocking(read).await.ok_or(Failure::NotLeader)?;
        let row = read.unwrap_or_else(|error| {
            tracing::warn!(
                database = %database.name(), %error,
                "cannot tell if the database records changes: check that after the import"
            );
            None
        });
        Ok(row.map(|[number, seconds, bytes]| ChangeRecording { number, seconds, bytes }))
    }

    /// Drops abandoned imports, and forgets the connections of dropped and renamed databases.
    pub(crate) async fn run_cleaner(self: Arc<Self>) {
        // Version of each import, and the time since which the import is idle at that version.
        let mut idle: BTreeMap<DatabaseId, (u64, Duration)> = BTreeMap::new();
        let mut last_change = None;
        loop {
            tokio::time::sleep(CHECK_EVERY).await;
            let changed = self.shared.catalog.last_change();
            if std::mem::replace(&mut last_change, changed) != changed {
                let of = self.clone();
                self.shared.env.executor.blocking(move || of.evict_gone()).await;
            }
            let now = self.shared.now();
            let imports =
                if self.leader.leading_term().is_ok() { self.imports() } else { Vec::new() };
            let since = |store: &Arc<Store>| {
                let (id, version) = (store.id(), store.applied().version);
                let is_used = self.open.lock().get(id).is_some_and(|it| it.slot().is_used());
                let before = idle.get(&id).filter(|(seen, _)| *seen == version && !is_used);
                (id, before.copied().unwrap_or((version, now)))
            };
            idle = imports.iter().map(since).collect();
            for (id, (_, since)) in &idle {
                if now.saturating_sub(*since) > self.shared.config.timeouts.import
                    && self.cancel_import(*id).await.is_ok()
                {
                    tracing::warn!(id, "an abandoned import was removed");
                }
            }
        }
    }
}

/// Publishes a delta that appends `pages` to `count` pages, and returns the new count. Also writes
/// that count into page 1, as every transaction does. After the last delta, page 1 has the count of
/// the imported file again.
fn append(store: &Arc<Store>, count: PageNo, pages: &[u8]) -> Result<PageNo, PagesError> {
    let snapshot = store.snapshot_head()?;
    if snapshot.point().page_count != count {
        return Err(PagesError::Rewound);
    }
    let mut written = DirtyPages::new(store, count);
    for page in pages.chunks(store.page_size()) {
        let number = written.page_count().checked_add(1).filter(|number| *number < PageNo::MAX);
        written.write(number.ok_or(PagesError::Refused("too many pages"))?, page)?;
    }
    let mut first = pages[..store.page_size()].to_vec();
    // In the first delta there is no page 1 to read, so `first` keeps the file's first page.
    snapshot.read(1, 0, &mut first)?;
    first[PAGE_COUNT_AT..][..4].copy_from_slice(&written.page_count().to_be_bytes());
    written.write(1, &first)?;
    if let Some(frozen) = store.freeze(&snapshot, &written)? {
        store.publish(frozen);
    }
    Ok(written.page_count())
}
