//! The version of a database that a replica gets, and the reading of its pages.
//!
//! *Invariant*: pages are sent only while the caller has the role that it needed at the start.

use std::sync::Arc;

use hyper::http::StatusCode;
use tokio::time::Instant;

use crate::access::AccessNeed;
use crate::member::{Failure, Member, replicas};
use crate::server::admin::AdminAction;
use crate::server::http::once::TablePosition;
use crate::server::http::output::Output;
use crate::server::http::problem::Problem;
use crate::server::http::request::HttpRequest;
use crate::server::http::statement::JsonSession;
use quire_base::sqlite_file::{SQLITE_MAGIC, VERSIONS};
use quire_base::{DatabaseName, Permission};
use quire_client::wire::pull::Revision;
use quire_store::pages::{PAGE_SIZE, PageNo, PagesError, Snapshot};

use super::generations::{LogPart, PartContent};

/// Bytes of pages that are read at a time.
const GROUP_BYTES: usize = 256 << 10;

/// A larger part of a log keeps a snapshot instead of copies.
const COPIED_PAGES_MAX: u32 = 256;

/// Waits until this member has all acknowledged writes, and the database. Returns its name.
pub(super) async fn catch_up(call: &HttpRequest) -> Result<DatabaseName, Problem> {
    let name = call.database()?;
    call.client.check_admitted(name.as_str())?;
    call.catch_up().await?;
    if call.member().catalog().by_name(&name).is_none() && call.session_options().creates {
        JsonSession::open(&call.client, &name, call.session_options()).await?;
    }
    Ok(name)
}

/// Returns the role that the caller needs for pages. Fails if it has only a lower one.
pub(super) async fn role_for_pages(
    call: &HttpRequest,
    name: &DatabaseName,
) -> Result<Permission, Problem> {
    if call.client.has(AccessNeed::On(name.as_str(), Permission::Admin)) {
        return Ok(Permission::Admin);
    }
    if replicas::admits_readers(call.member(), name).await? {
        return Ok(Permission::Read);
    }
    let why = format!("a replica needs the role admin on {name}, or `quire replicas on {name}`");
    Err(Problem::new(StatusCode::FORBIDDEN, "FORBIDDEN", why))
}

/// The pages of one answer, in ascending order.
pub(super) enum PageSelection {
    All(u32),
    Changed(Vec<PageNo>),
}

impl PageSelection {
    pub(super) fn count(&self) -> u32 {
        match self {
            PageSelection::All(count) => *count,
            PageSelection::Changed(pages) => pages.len().try_into().unwrap_or(u32::MAX),
        }
    }

    pub(super) fn numbers(self) -> Box<dyn Iterator<Item = PageNo> + Send> {
        match self {
            PageSelection::All(count) => Box::new(1..=count),
            PageSelection::Changed(pages) => Box::new(pages.into_iter()),
        }
    }
}

/// The applied version of a database, for one request.
pub(super) struct ReplicaSource {
    call: HttpRequest,
    pub name: DatabaseName,
    pub snapshot: Arc<Snapshot>,
    pub revision: Revision,
    /// At least 1, because the protocols cannot say that a database has no pages.
    pub page_count: u32,
    pub page_size: usize,
}

impl ReplicaSource {
    /// Takes the applied version of this member.
    pub(super) fn now(call: &HttpRequest, name: &DatabaseName) -> Result<ReplicaSource, Problem> {
        let store = call.member().catalog().by_name(name);
        let store = store.ok_or_else(|| Failure::NoDatabase(name.clone()))?;
        let snapshot = Arc::new(store.snapshot_applied().map_err(Failure::from)?);
        let (point, history) =
            (snapshot.point(), TablePosition::new(call, store.id(), 0, 0).history);
        let revision = Revision { history, version: point.version, digest: point.digest };
        let page_size = if point.page_count == 0 { PAGE_SIZE } else { store.page_size() };
        let (call, page_count) = (call.clone(), point.page_count.max(1));
        Ok(ReplicaSource { call, name: name.clone(), snapshot, revision, page_count, page_size })
    }

    pub(super) fn member(&self) -> &Arc<Member> {
        self.call.member()
    }

    /// Returns the version of `revision`, if this member knows that the database has had it.
    pub(super) fn version_of(&self, revision: Option<Revision>) -> Option<u64> {
        let revision = revision.filter(|it| it.history == self.revision.history)?;
        let has_had = revision.version <= self.revision.version
            && self.snapshot.store().had_digest(revision.version, revision.digest);
        has_had.then_some(revision.version)
    }

    /// Returns the pages that a replica with `version` lacks. Page 1 is always among them.
    pub(super) async fn pages_after(&self, version: Option<u64>) -> Result<PageSelection, Problem> {
        let find = move |snapshot: &Snapshot| Ok(version.and_then(|at| snapshot.changed_since(at)));
        let changed = self.blocking(&self.snapshot, find);
        Ok(match changed.await? {
            Some(pages) if pages.first() == Some(&1) => PageSelection::Changed(pages),
            Some(pages) => PageSelection::Changed([1].into_iter().chain(pages).collect()),
            None => PageSelection::All(self.page_count),
        })
    }

    /// Writes to the audit log if the caller gets all pages.
    pub(super) fn audit(&self, pages: &PageSelection) {
        if let PageSelection::All(_) = pages {
            self.call.client.audit(&AdminAction::copy_database(self.call.database_text()));
        }
    }

    /// Returns the pages that changed after `version`, as copies or as a snapshot.
    pub(super) async fn part_after(&self, version: Option<u64>) -> Result<LogPart, Problem> {
        let pages = self.pages_after(version).await?;
        let is_small = pages.count() <= COPIED_PAGES_MAX;
        let generations = &self.call.services().generations;
        let room = if is_small { generations.reserve_copies(pages.count()) } else { None };

        let is_whole = matches!(pages, PageSelection::All(_));
        let pages: Vec<PageNo> = pages.numbers().collect();
        let content = match room {
            Some(room) => {
                let bytes = self.read(&self.snapshot, pages.clone()).await?;
                PartContent::Copied { bytes, _room: room }
            }
            None => PartContent::Snapshot(self.snapshot.clone()),
        };
        Ok(LogPart {
            pages,
            is_whole,
            content,
            version: self.revision.version,
            made: Instant::now(),
        })
    }

    /// Like [`ReplicaSource::send`], for the pages of a log.
    pub(super) async fn send_part(
        &self,
        role: Permission,
        part: &LogPart,
        out: &mut Output,
        mut put: impl FnMut(PageNo, &mut [u8], &mut Vec<u8>),
    ) -> Result<(), Problem> {
        let bytes = match &part.content {
            PartContent::Copied { bytes, .. } => bytes,
            PartContent::Snapshot(snapshot) => {
                return self.send(snapshot, role, part.pages.iter().copied(), out, put).await;
            }
        };

        let mut content = vec![0; self.page_size];
        for (page, copy) in part.pages.iter().zip(bytes.chunks(self.page_size)) {
            self.check_role_and_flush(role, out).await?;
            content.copy_from_slice(copy);
            put(*page, &mut content, &mut out.bytes);
        }
        Ok(())
    }

    /// Gives each page of `snapshot` to `put`, which writes it to the output. Leaves the last pages
    /// unsent.
    pub(super) async fn send(
        &self,
        snapshot: &Arc<Snapshot>,
        role: Permission,
        mut pages: impl Iterator<Item = PageNo>,
        out: &mut Output,
        mut put: impl FnMut(PageNo, &mut [u8], &mut Vec<u8>),
    ) -> Result<(), Problem> {
        let page_size = self.page_size;
        let mut held = self.member().memory().open_account().empty_reservation();
        loop {
            let group: Vec<PageNo> = pages.by_ref().take(GROUP_BYTES / page_size).collect();
            if group.is_empty() {
                return Ok(());
            }
            held.resize(held.bytes().max((3 * group.len() * page_size) as u64))?;
            self.check_role_and_flush(role, out).await?;

            let mut bytes = self.read(snapshot, group.clone()).await?;
            for (page, content) in group.into_iter().zip(bytes.chunks_mut(page_size)) {
                put(page, content, &mut out.bytes);
            }
        }
    }

    /// Sends the output if it is large. Fails if the caller has lost its role.
    async fn check_role_and_flush(
        &self,
        role: Permission,
        out: &mut Output,
    ) -> Result<(), Problem> {
        self.call.client.check(AccessNeed::On(self.call.database_text(), role))?;
        if out.is_full() {
            self.call.unless_terminated(out.flush()).await??;
        }
        Ok(())
    }

    /// Returns the bytes of `pages`, as a replica stores them.
    async fn read(&self, snapshot: &Arc<Snapshot>, pages: Vec<PageNo>) -> Result<Vec<u8>, Problem> {
        let page_size = self.page_size;
        let read = self.blocking(snapshot, move |snapshot| {
            let mut bytes = vec![0; pages.len() * page_size];
            for (page, content) in pages.into_iter().zip(bytes.chunks_mut(page_size)) {
                if !snapshot.read(page, 0, content)? {
                    write_empty_database(content);
                }
                if page == 1 {
                    // Replicas use a write-ahead log.
                    content[VERSIONS].fill(2);
                }
            }
            Ok(bytes)
        });
        read.await
    }

    async fn blocking<T: Send + 'static>(
        &self,
        snapshot: &Arc<Snapshot>,
        work: impl FnOnce(&Snapshot) -> Result<T, PagesError> + Send + 'static,
    ) -> Result<T, Problem> {
        let snapshot = snapshot.clone();
        let done = self.member().env().executor.blocking(move || work(&snapshot)).await;
        Ok(done.ok_or(Failure::NotLeader)?.map_err(Failure::from)?)
    }
}

/// Writes the only page of a database without tables, as SQLite's file format defines it.
fn write_empty_database(page: &mut [u8]) {
    let size = (PAGE_SIZE as u16).to_be_bytes();
    page[..16].copy_from_slice(SQLITE_MAGIC);
    page[16..24].copy_from_slice(&[size[0], size[1], 1, 1, 0, 64, 32, 32]);
    // The page count, the schema's format, and UTF-8.
    (page[31], page[47], page[59]) = (1, 4, 1);
    // A leaf of a table, without cells.
    page[100..107].copy_from_slice(&[13, 0, 0, 0, 0, size[0], size[1]]);
}
