//! A *sync* sends all that a file has committed to the cluster, as one commit.
//!
//! *Invariant*: a WAL index header is recorded as sent only once a quorum has its pages.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use parking_lot::Mutex;

use quire_base::DatabaseName;
use quire_base::limits::SUPERVISOR_LEASE;
use quire_client::wire::pull::Revision;
use quire_client::wire::supervisor::{CommitPiece, CommittedVersion, SupervisorAction};
use quire_client::{DriverError, SupervisorConnection};

use crate::capture::wal::WalIndexHeader;
use crate::capture::{Capture, FileHashes, PageBatch, WalFile};
use crate::lease::{Supervisor, is_permanent};

/// Timeout for one chunk of a commit's pages. The last gets more, by the size of the commit.
const PIECE_TIMEOUT: Duration = Duration::from_secs(15);
const COMMITTED_BYTES_PER_SECOND_MIN: u64 = 1 << 20;

const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// A file with the pages that the cluster has committed, which no program has opened yet.
pub(crate) struct InstalledFile {
    pub name: DatabaseName,
    pub path: PathBuf,
    pub committed: CommittedVersion,
    /// The [`Revision::history`] of the file: an id that changes with a restore or an import.
    pub history: u64,
    pub hashes: FileHashes,
}

/// A file whose commits go to a database of the cluster.
pub(crate) struct SyncedFile {
    name: DatabaseName,
    history: u64,
    pub file: WalFile,
    pub capture: Mutex<Capture>,
    /// The WAL index header at the last completed sync, and the cluster's version after it.
    sent: Mutex<(Option<WalIndexHeader>, CommittedVersion)>,
    differs: AtomicBool,
}

impl SyncedFile {
    pub(crate) fn open(installed: InstalledFile) -> Result<SyncedFile> {
        let InstalledFile { name, path, committed, history, hashes } = installed;
        let file = WalFile::open(&path, committed.page_size as usize);
        let file = file.with_context(|| path.display().to_string())?;
        let capture = Mutex::new(Capture::new(hashes, &path.with_file_name("")));
        let sent = Mutex::new((None, committed));
        Ok(SyncedFile { name, file, capture, history, sent, differs: AtomicBool::new(false) })
    }

    /// True if the cluster has all that the file has committed.
    pub(crate) fn is_synced(&self) -> bool {
        let header = self.file.peek_header();
        header.is_some() && header == self.sent.lock().0 && self.file.check_not_replaced().is_ok()
    }

    /// Returns the revision of the file, if that is synced and no other process has it open.
    pub(crate) fn close(&self) -> Result<Option<Revision>> {
        let is_closed = self.is_synced() && self.file.close()?;
        let CommittedVersion { at, digest, .. } = self.committed();
        Ok(is_closed.then_some(Revision { history: self.history, version: at.version, digest }))
    }

    fn committed(&self) -> CommittedVersion {
        self.sent.lock().1
    }

    /// Names the file in an error.
    pub(crate) fn label(&self) -> String {
        self.file.path().display().to_string()
    }

    /// Fails unless all pages of a new snapshot equal what was captured up to it.
    pub(crate) fn verify_pages(&self) -> Result<()> {
        let mut capture = self.capture.lock();
        let snapshot = capture.advance_to_snapshot(&self.file)?;
        let captured = capture.digest();
        drop(capture);

        if snapshot.digest()? != captured {
            self.differs.store(true, Ordering::SeqCst);
            bail!("something has changed it without SQLite");
        }
        Ok(())
    }

    /// True if [`SyncedFile::verify_pages`] has found a difference.
    pub(crate) fn differs(&self) -> bool {
        self.differs.load(Ordering::SeqCst)
    }

    fn take_batch(&self) -> Result<PageBatch> {
        let batch = self.capture.lock().take_batch(&self.file)?;
        // After a change from outside, the file's commits may build on pages that the cluster
        // lacks.
        if self.file.was_modified_from_outside()? {
            self.verify_pages()?;
        }
        Ok(batch)
    }

    pub(crate) async fn sync(
        &self,
        supervisor: &Supervisor,
        connection: &mut SupervisorConnection,
    ) -> Result<()> {
        let mut batch = self.take_batch().with_context(|| self.label())?;
        let mut committed = self.committed();
        let mut failing_since = None;
        while committed.digest != batch.digest {
            let failure = match self.send(&mut batch, supervisor, connection).await {
                Ok(Some(now)) => {
                    committed = now;
                    break;
                }
                Ok(None) => anyhow::anyhow!("its leader has changed"),
                Err(error) if error.downcast_ref().is_none_or(is_permanent) => return Err(error),
                Err(error) => error,
            };
            if failing_since.get_or_insert_with(Instant::now).elapsed() > SUPERVISOR_LEASE {
                bail!("the cluster takes no commits of {}: {failure}", self.name);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        *self.sent.lock() = (Some(batch.header), committed);
        Ok(())
    }

    /// One attempt to send the batch. Returns the cluster's version, if the batch has produced it.
    async fn send(
        &self,
        batch: &mut PageBatch,
        supervisor: &Supervisor,
        connection: &mut SupervisorConnection,
    ) -> Result<Option<CommittedVersion>> {
        let base = self.committed().at;
        let is_open = connection.is_open();
        let PageBatch { page_count, digest, .. } = *batch;
        let empty = CommitPiece { base, page_count, digest, ..CommitPiece::default() };
        let extra_timeout =
            Duration::from_secs(batch.pages.bytes() / COMMITTED_BYTES_PER_SECOND_MIN);
        let mut send = async |piece: CommitPiece| -> Result<_, DriverError> {
            let time_limit =
                if piece.is_last { PIECE_TIMEOUT + extra_timeout } else { PIECE_TIMEOUT };
            let action = SupervisorAction::Commit(piece);
            let request = supervisor.request(std::slice::from_ref(&self.name), action);
            let now = connection.send(request, time_limit).await?.databases.pop();
            Ok(now.filter(|now| (now.at.version, now.digest) == (base.version + 1, digest)))
        };

        // An empty piece finds the leader, and shows whether an earlier attempt has committed.
        if !is_open && let Some(committed) = send(empty.clone()).await? {
            return Ok(Some(committed));
        }
        let mut number = 0;
        loop {
            let (pages, is_last) = batch.pages.piece(number)?;
            let committed = send(CommitPiece { number, is_last, pages, ..empty.clone() }).await?;
            if is_last || committed.is_some() {
                return Ok(committed);
            }
            number += 1;
        }
    }
}
