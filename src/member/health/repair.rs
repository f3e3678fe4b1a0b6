//! Repair of a damaged copy of a database from other members.
//!
//! A leader with a damaged copy first hands leadership over. A follower with a damaged copy
//! campaigns only if there is no leader. The damaged member compares its copy with one version of a
//! healthy member's copy, and fetches the pages that differ. It installs these pages, applies the
//! log entries after that version, and may then lead again. If every member's copy is damaged, each
//! damaged page is fetched from any member that has that page intact.
//!
//! The damaged member's log stays intact, so the member still votes, acknowledges entries and
//! serves its other databases. The healthy member keeps a *view* (one fixed version of the
//! database) as long as requests for its pages keep coming.
//!
//! *Invariant*: every installed page matches its hash, and every installed copy matches its digest.
//! A member sends pages of a damaged copy only if the asking member knows their hashes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;

use super::diagnosis::Diagnosis;
use crate::member::{Leader, Shared};
use crate::raft::messages::{PeerQuestion, PeerRefusal};
use crate::raft::snapshot::{DatabaseOffer, PageRange};
use crate::raft::view::{description_of, offer_of, ranges};
use quire_base::codec::Reader;
use quire_base::{DatabaseId, MemberInfo, NodeId, limits};
use quire_store::pages::{
    CatalogView, DatabaseDescription, IncomingTransfer, PageNo, PagesError, Store, TransferScope,
};

/// Interval between two checks of the databases.
const CHECK_EVERY: Duration = Duration::from_millis(100);

/// Shortest pause after a failed repair.
const PAUSE: Duration = Duration::from_secs(1);

/// Shortest pause after a failed repair when this node is the only member.
const PAUSE_ALONE: Duration = Duration::from_secs(60);

/// Time limit of a comparison with the leader's copy.
const COMPARE_MAX: Duration = Duration::from_secs(1);
/// Pause after a comparison that failed.
const COMPARE_PAUSE: Duration = Duration::from_secs(10);

/// Pause before the next handover of leadership, if no other member became leader in time.
const HANDOVER_PAUSE: Duration = Duration::from_secs(20);

pub(crate) struct Repair {
    shared: Arc<Shared>,
    leader: Arc<Leader>,
    diagnosis: Arc<Diagnosis>,
    lending: Mutex<LentViews>,
}

/// Views that this member keeps for the repairs of other members.
#[derive(Default)]
struct LentViews {
    count: u64,
    views: BTreeMap<u64, LentView>,
}

struct LentView {
    view: Arc<CatalogView>,
    database: DatabaseId,
    used: Duration,
}

impl Repair {
    pub(crate) fn new(
        shared: Arc<Shared>,
        leader: Arc<Leader>,
        diagnosis: Arc<Diagnosis>,
    ) -> Arc<Repair> {
        Arc::new(Repair { shared, leader, diagnosis, lending: Mutex::default() })
    }

    pub(crate) async fn run(self: Arc<Self>) {
        let mut task = RepairTask::default();
        loop {
            tokio::time::sleep(CHECK_EVERY).await;
            task.check(&self).await;
        }
    }

    // ---- the member that sends pages for a repair

    pub(crate) async fn answer_repair(
        &self,
        question: PeerQuestion,
        body: &Bytes,
    ) -> Result<Bytes, PeerRefusal> {
        let mut reader = Reader::new(body);
        if question == PeerQuestion::View {
            let database = reader.u64().map_err(PeerRefusal::new)?;
            return self.open_view(database).await;
        }
        if question == PeerQuestion::Page {
            return self.answer_page(reader).await;
        }
        let number = reader.u64().map_err(PeerRefusal::new)?;
        let (first, count) =
            (reader.u32().map_err(PeerRefusal::new)?, reader.u32().map_err(PeerRefusal::new)?);
        let (view, database) = self.find_view(number)?;
        let work = move || {
            let viewed = view.by_id(database).ok_or(PeerRefusal::new("no such view"))?;
            let described = viewed.description();
            let end = u64::from(first) + u64::from(count);
            let exist = end <= u64::from(described.position.point.page_count) + 1;
            let bytes = u64::from(count) * described.page_size as u64;
            if first == 0 || !exist || count > limits::SNAPSHOT_HASHES_MAX {
                return Err(PeerRefusal::new("the view does not have these pages"));
            }
            if question == PeerQuestion::Hashes {
                let hashes = viewed.hashes(first, count).map_err(PeerRefusal::new)?;
                return Ok(hashes.iter().flat_map(|hash| hash.to_le_bytes()).collect());
            }
            if bytes > limits::SNAPSHOT_CHUNK_BYTES_MAX as u64 {
                return Err(PeerRefusal::new("too many pages in one request"));
            }
            let mut out = Vec::new();
            viewed.read(first, count, &mut out).map_err(PeerRefusal::new)?;
            Ok(Bytes::from(lz4_flex::block::compress(&out)))
        };
        let done = self.shared.env.executor.blocking(work).await;
        done.unwrap_or_else(|| Err(PeerRefusal::new("the node is stopping")))
    }

    /// Returns the requested page if it has the requested hash, else an empty answer. This works
    /// even if other pages of this copy are damaged.
    async fn answer_page(&self, mut reader: Reader<&[u8]>) -> Result<Bytes, PeerRefusal> {
        let database = reader.u64().map_err(PeerRefusal::new)?;
        let (page, hash) =
            (reader.u32().map_err(PeerRefusal::new)?, reader.u128().map_err(PeerRefusal::new)?);
        let store = self.shared.catalog.by_id(database).filter(|_| page > 0);
        let store = store.ok_or(PeerRefusal::new("no such page"))?;
        let read = move || {
            let mut content = vec![0; store.page_size()];
            let is_here = store.page_with_hash(page, hash, &mut content)?;
            Ok(if is_here { content.into() } else { Bytes::new() })
        };
        self.offload(read).await.map_err(PeerRefusal::new)
    }

    async fn open_view(&self, database: DatabaseId) -> Result<Bytes, PeerRefusal> {
        self.forget_idle_views();
        let catalog = self.shared.catalog.clone();
        let view =
            self.offload(move || catalog.view(Some(database))).await.map_err(PeerRefusal::new)?;
        let viewed =
            view.by_id(database).ok_or(PeerRefusal::new("there is no such database here"))?;
        let offer = offer_of(viewed.description(), None);
        let index = view.applied().last.map_or(0, |last| last.index);
        let mut lending = self.lending.lock();
        if lending.views.len() >= limits::REPAIR_VIEWS_MAX {
            return Err(PeerRefusal::new("too many copies are being repaired at a time"));
        }
        lending.count += 1;
        let number = lending.count;
        let used = self.shared.now();
        lending.views.insert(number, LentView { view: Arc::new(view), database, used });
        let view = [number, index].map(u64::to_le_bytes);
        let size = [offer.page_bytes, offer.page_count].map(u32::to_le_bytes);
        Ok([view.as_flattened(), size.as_flattened(), &offer.description].concat().into())
    }

    fn find_view(&self, number: u64) -> Result<(Arc<CatalogView>, DatabaseId), PeerRefusal> {
        let mut lending = self.lending.lock();
        let lent =
            lending.views.get_mut(&number).ok_or(PeerRefusal::new("this view has expired"))?;
        lent.used = self.shared.now();
        Ok((lent.view.clone(), lent.database))
    }

    fn forget_idle_views(&self) {
        let now = self.shared.now();
        let recent = |lent: &LentView| now.saturating_sub(lent.used) < limits::REPAIR_VIEW_IDLE_MAX;
        self.lending.lock().views.retain(|_, lent| recent(lent));
    }
}

// ---- the member with the damaged copy

#[derive(Default)]
struct RepairTask {
    handover_after: Duration,
    /// Last logged reason why no other member takes over leadership.
    no_successor: Option<String>,
    /// Set while this member campaigns despite its damaged copy, because there is no leader.
    campaigns: bool,
    repair_after: Duration,
    compare_after: Duration,
    /// Last logged error, by database.
    last_logged: BTreeMap<DatabaseId, String>,
}

impl RepairTask {
    async fn check(&mut self, repair: &Repair) {
        repair.forget_idle_views();
        self.compare_suspects(repair).await;
        let mut damaged = repair.shared.catalog.changed();
        damaged.retain(|store| store.damage().is_some());
        if damaged.is_empty() {
            if repair.leader.has_damaged_copy() {
                tracing::info!("all damaged copies are repaired: this member may lead again");
                repair.leader.set_may_lead(true);
            }
            return;
        }
        if repair.shared.others().iter().any(MemberInfo::votes) {
            self.avoid_leadership(repair).await;
        }
        let now = repair.shared.now();
        if now < self.repair_after {
            return;
        }
        for store in damaged {
            let name = store.name();
            match repair.repair_copy(&store).await {
                Ok(()) => drop(self.last_logged.remove(&store.id())),
                Err(why) => {
                    // Failed repairs of a large copy must not keep the disk busy. So a longer
                    // attempt is followed by a longer pause.
                    let after = repair.shared.now();
                    let alone = repair.shared.core.view().members.len() <= 1;
                    let pause = if alone { PAUSE_ALONE } else { PAUSE };
                    self.repair_after = after + pause + 4 * after.saturating_sub(now);
                    if self.last_logged.get(&store.id()) != Some(&why) {
                        tracing::warn!(database = %name, %why,
                            "the repair of the damaged copy failed; retrying");
                    }
                    self.last_logged.insert(store.id(), why);
                }
            }
        }
    }

    /// Checks each copy for which the fence has refused a delta. Such a copy may have diverged from
    /// the leader's copy, so the two are compared.
    async fn compare_suspects(&mut self, repair: &Repair) {
        if repair.shared.now() < self.compare_after {
            return;
        }
        for store in
            repair.shared.catalog.changed().iter().filter(|store| store.take_maybe_diverged())
        {
            let compared = tokio::time::timeout(COMPARE_MAX, repair.compare_with_leader(store));
            if !matches!(compared.await, Ok(Some(()))) {
                store.mark_maybe_diverged();
                self.compare_after = repair.shared.now() + COMPARE_PAUSE;
                return;
            }
        }
    }

    /// Lets this member campaign while there is no leader. A leader that cannot serve one database
    /// is better than no leader. Once this member leads, it hands over to a healthy member.
    fn campaign_without_a_leader(&mut self, repair: &Repair) {
        let leaderless = repair.diagnosis.is_leaderless(&repair.shared.core.view());
        if leaderless == self.campaigns {
            return;
        }
        if leaderless {
            tracing::warn!("there is no leader: this member campaigns despite its damaged copy");
        }
        repair.shared.core.set_may_campaign(leaderless);
        self.campaigns = leaderless;
    }

    async fn avoid_leadership(&mut self, repair: &Repair) {
        if !repair.leader.has_damaged_copy() {
            tracing::warn!(
                "a copy is damaged here: this member does not lead until it is repaired"
            );
            repair.leader.set_may_lead(false);
            self.campaigns = false;
        }
        self.campaign_without_a_leader(repair);
        let now = repair.shared.now();
        if repair.shared.core.leads_in().is_none() || now < self.handover_after {
            return;
        }
        let successors = repair.shared.core.successors();
        let to = match repair.leader.find_successor(&successors, Duration::ZERO).await {
            Ok(to) => to,
            Err(why) => {
                self.handover_after = repair.shared.now() + PAUSE;
                if self.no_successor.as_ref() != Some(&why) {
                    tracing::warn!(
                        why,
                        "cannot hand leadership over: this node still leads, without the damaged \
                         database"
                    );
                    self.no_successor = Some(why);
                }
                return;
            }
        };
        self.no_successor = None;
        tracing::warn!(to, "handing leadership over, because a copy is damaged here");
        if !repair.leader.hand_over(to, limits::HANDOVER_OF_DAMAGED_MAX).await {
            tracing::warn!(
                to,
                "no other node became leader in time: this node still leads, without the damaged \
                 database"
            );
            self.handover_after = repair.shared.now() + HANDOVER_PAUSE;
        }
        repair.leader.resume_writes();
    }
}

/// Source of the pages of a repaired copy.
enum PageSource {
    /// All pages that differ come from one view (a fixed version) of another member's copy.
    View { id: NodeId, address: String, view: u64 },
    /// The intact pages come from this member's own base file. Each damaged page comes from any of
    /// `members` that has the page intact.
    SinglePages { store: Arc<Store>, members: Vec<MemberInfo> },
}

impl Repair {
    /// Checks that this node's copy has applied the last delta that the leader's copy has applied.
    /// If this node has processed that log entry and the copy still lacks the delta, the fence has
    /// refused the delta. Then the copy is marked as damaged. Returns `None` if the check is not
    /// possible now.
    async fn compare_with_leader(&self, store: &Arc<Store>) -> Option<()> {
        let (id, address) = self.shared.core.view().leader?;
        if id == self.shared.id {
            return Some(());
        }
        let leaders = self.borrow_view(store, id, &address).await.ok()?.1.position;
        self.shared
            .core
            .wait_applied(leaders.log_position.index, COMPARE_MAX)
            .await
            .then_some(())?;
        let store = store.clone();
        let compare = move || {
            if store.log_position() < leaders.log_position
                && store.damage().is_none()
                && !store.is_retired()
            {
                store.set_damaged(format!(
                    "it differs from the leader's copy, and cannot apply version {}",
                    leaders.point.version
                ));
            }
        };
        self.shared.env.executor.blocking(compare).await
    }

    /// Repairs `store` and puts the repaired copy in place. If there is no other member to fetch
    /// pages from, the copy serves only its undamaged pages.
    async fn repair_copy(&self, store: &Arc<Store>) -> Result<(), String> {
        if store.is_catching_up() {
            return self.readmit(store).await;
        }
        let of = store.clone();
        // Perhaps only the file of page hashes is damaged, so first tries to rebuild that file. If
        // that fails, even with a read error, the pages count as damaged.
        if self.offload(move || of.rebuild_hashes()).await.unwrap_or(false) {
            tracing::info!(database = %store.name(),
                "all pages are undamaged; the damaged file of page hashes was rebuilt");
            let reopened = self.reopen(store).await?;
            return self.readmit(&reopened).await;
        }
        let mut why = String::new();
        let leader = self.shared.core.view().leader.map(|(id, _)| id);
        let mut members = self.shared.others();
        members.sort_by_key(|member| Some(member.id) != leader);
        for MemberInfo { id, address, .. } in &members {
            match self.repair_from(store, *id, address).await {
                Ok(repaired) => return self.readmit(&repaired).await,
                Err(error) => why = format!("member {id}: {error}"),
            }
        }
        // All copies may be damaged, but in different pages. Collects the pages one by one.
        if !members.is_empty() {
            let (described, store) = (store.description(), store.clone());
            return match self.fetch(&PageSource::SinglePages { store, members }, described).await {
                Ok(repaired) => self.readmit(&repaired).await,
                Err(error) => Err(format!("{why}; and {error}")),
            };
        }
        let damage = store.damage().unwrap_or_default();
        let reopened = self.reopen(store).await?;
        reopened.serve_undamaged_pages();
        self.shared.core.readmit(reopened).await.map_err(|error| error.to_string())?;
        tracing::error!(database = %store.name(), damage,
                "part of the database is damaged, and there is no other member to repair it from; the rest \
                 is served: see `quire salvage`");
        Ok(())
    }

    /// Opens a new store on the base file of `store`. The new store must still apply the log
    /// entries after the base's version.
    async fn reopen(&self, store: &Arc<Store>) -> Result<Arc<Store>, String> {
        let (catalog, old) = (self.shared.catalog.clone(), store.clone());
        self.offload(move || catalog.reopen(&old)).await
    }

    /// Applies the log to the repaired copy until it has caught up. Then the copy serves again.
    async fn readmit(&self, store: &Arc<Store>) -> Result<(), String> {
        self.shared.core.readmit(store.clone()).await.map_err(|error| error.to_string())?;
        tracing::info!(database = %store.name(), "the damaged copy is repaired and serves again");
        Ok(())
    }

    async fn repair_from(
        &self,
        store: &Arc<Store>,
        id: NodeId,
        address: &str,
    ) -> Result<Arc<Store>, String> {
        let (source, described) = self.borrow_view(store, id, address).await?;
        tracing::info!(database = %store.name(), from = id,
            version = described.position.point.version,
            "comparing the damaged copy with another member's");
        self.fetch(&source, described).await
    }

    async fn borrow_view(
        &self,
        store: &Arc<Store>,
        id: NodeId,
        address: &str,
    ) -> Result<(PageSource, DatabaseDescription), String> {
        let body = Bytes::copy_from_slice(&store.id().to_le_bytes());
        let answer = self.ask(id, address, PeerQuestion::View, body).await?;
        let mut reader = Reader::new(&answer);
        let malformed = |error: quire_base::codec::Malformed| error.to_string();
        let (view, index) = (reader.u64().map_err(malformed)?, reader.u64().map_err(malformed)?);
        let page_bytes = reader.u32().map_err(malformed)?;
        let page_count = reader.u32().map_err(malformed)?;
        let about = Bytes::copy_from_slice(reader.rest());
        let offer = DatabaseOffer { id: store.id(), page_bytes, page_count, description: about };
        let (described, _) = description_of(&offer).map_err(|error| error.to_string())?;
        if described.page_size != store.page_size() {
            return Err("its database with this id has another page size".to_owned());
        }
        // After the repair, this member applies the log entries that are newer than the view. So
        // these entries must not have been purged from its log.
        if self.shared.log.state().purged.is_some_and(|purged| index < purged.index) {
            return Err("its copy is older than this member's log".to_owned());
        }
        Ok((PageSource::View { id, address: address.to_owned(), view }, described))
    }

    /// Builds the copy `description` from local and fetched pages, and installs it.
    async fn fetch(
        &self,
        source: &PageSource,
        described: DatabaseDescription,
    ) -> Result<Arc<Store>, String> {
        let (catalog, of) = (self.shared.catalog.clone(), described.clone());
        let begin = move || IncomingTransfer::begin(&catalog, TransferScope::Part, vec![of]);
        let mut incoming = self.offload(begin).await?;
        let (id, count) = (described.id, described.position.point.page_count);
        let step = limits::SNAPSHOT_HASHES_MAX;
        for block in 0..count.div_ceil(step) {
            let first = block * step + 1;
            let range = PageRange { first, count: (count + 1 - first).min(step) };
            let hashes = self.hashes(source, range).await?;
            let wanted = hashes.clone();
            let missing;
            (incoming, missing) =
                self.step(incoming, move |incoming| incoming.missing(id, first, &wanted)).await?;
            for range in ranges(&missing) {
                let hashes = &hashes[(range.first - first) as usize..][..range.count as usize];
                incoming = self.fetch_pages(source, &described, range, hashes, incoming).await?;
            }
        }
        let pages = incoming.page_count().received;
        let ready = self.offload(move || incoming.finish()).await?;
        tracing::info!(database = %described.name, pages,
            "fetched the pages that differ; putting the repaired copy in place");
        let catalog = self.shared.catalog.clone();
        let mut stores = self.offload(move || catalog.install(ready, |_| Ok(()))).await?;
        stores.pop().ok_or("the repaired copy has no database: this is a bug".to_owned())
    }

    async fn hashes(&self, source: &PageSource, range: PageRange) -> Result<Vec<u128>, String> {
        let PageRange { first, count } = range;
        let (id, address, view) = match source {
            PageSource::View { id, address, view } => (*id, address, *view),
            PageSource::SinglePages { store, .. } => {
                let store = store.clone();
                return self.offload(move || store.base_hashes(first, count)).await;
            }
        };
        let answer =
            self.ask(id, address, PeerQuestion::Hashes, encode_page_request(view, range)).await?;
        let (hashes, rest) = answer.as_chunks::<16>();
        if !rest.is_empty() || hashes.len() != count as usize {
            return Err("received a wrong number of page hashes".to_owned());
        }
        Ok(hashes.iter().map(|hash| u128::from_le_bytes(*hash)).collect())
    }

    async fn fetch_pages(
        &self,
        source: &PageSource,
        described: &DatabaseDescription,
        range: PageRange,
        hashes: &[u128],
        mut incoming: IncomingTransfer,
    ) -> Result<IncomingTransfer, String> {
        let DatabaseDescription { id, page_size, .. } = *described;
        let pages_max = match source {
            PageSource::View { .. } => limits::SNAPSHOT_CHUNK_BYTES_MAX / page_size,
            PageSource::SinglePages { .. } => 1,
        };
        let mut first = range.first;
        for hashes in hashes.chunks(pages_max) {
            let count = u32::try_from(hashes.len()).unwrap_or(1);
            let raw = match source {
                PageSource::View { id, address, view } => {
                    let pages = encode_page_request(*view, PageRange { first, count });
                    let answer = self.ask(*id, address, PeerQuestion::Pages, pages).await?;
                    let raw = lz4_flex::block::decompress(&answer, count as usize * page_size);
                    raw.map_err(|error| error.to_string())?.into()
                }
                PageSource::SinglePages { members, .. } => {
                    self.find_intact_page(members, id, first, hashes[0]).await?
                }
            };
            if raw.len() != count as usize * page_size {
                return Err("received a wrong number of page bytes".to_owned());
            }
            let receive = move |incoming: &mut IncomingTransfer| incoming.receive(id, first, &raw);
            (incoming, ()) = self.step(incoming, receive).await?;
            first += count;
        }
        Ok(incoming)
    }

    /// Asks the members in turn for the page with that hash.
    async fn find_intact_page(
        &self,
        members: &[MemberInfo],
        database: DatabaseId,
        page: PageNo,
        hash: u128,
    ) -> Result<Bytes, String> {
        let body = [&database.to_le_bytes()[..], &page.to_le_bytes(), &hash.to_le_bytes()];
        let body = Bytes::from(body.concat());
        for member in members {
            let asked =
                self.ask(member.id, &member.address, PeerQuestion::Page, body.clone()).await;
            if let Some(content) = asked.ok().filter(|content| !content.is_empty()) {
                return Ok(content);
            }
        }
        Err(format!("no member has an undamaged copy of page {page}"))
    }

    async fn ask(
        &self,
        id: NodeId,
        address: &str,
        question: PeerQuestion,
        body: Bytes,
    ) -> Result<Bytes, String> {
        let answer =
            self.shared.network.call(id, address, question, body, limits::REPAIR_ANSWER_MAX).await;
        answer.map_err(|error| error.to_string())
    }

    /// Runs `work` on the incoming copy, on a thread that may block.
    async fn step<T: Send + 'static>(
        &self,
        mut incoming: IncomingTransfer,
        work: impl FnOnce(&mut IncomingTransfer) -> Result<T, PagesError> + Send + 'static,
    ) -> Result<(IncomingTransfer, T), String> {
        let step = move || work(&mut incoming).map(|result| (incoming, result));
        self.offload(step).await
    }

    async fn offload<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, PagesError> + Send + 'static,
    ) -> Result<T, String> {
        let done = self.shared.env.executor.blocking(work).await.ok_or("the node is stopping")?;
        done.map_err(|error| error.to_string())
    }
}

fn encode_page_request(view: u64, pages: PageRange) -> Bytes {
    [&view.to_le_bytes()[..], &pages.first.to_le_bytes(), &pages.count.to_le_bytes()]
        .concat()
        .into()
}
