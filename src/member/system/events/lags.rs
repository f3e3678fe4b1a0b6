//! For the metrics: how far the *checkpoints* (stored positions) of event consumers lag.
//!
//! *Invariant*: a scrape reads only databases that have changed, and a bounded number of those. The
//! others take turns at later scrapes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quire_events::http::lags::{self, Cursor, Page};
use tokio::time::{Instant, timeout};

use crate::member::Member;
use quire_base::{DatabaseId, DatabaseName};
use quire_store::pages::Store;

/// Limits of one pass. A scrape has one for databases with checkpoints, and one for the rest.
const BATCH_DATABASES_MAX: usize = 200;
const BATCH_TIME_MAX: Duration = Duration::from_millis(100);

/// Time limit for one database.
const MEASURE_TIME_MAX: Duration = Duration::from_secs(1);

/// Number of names of checkpoints that are kept for one database.
const NAMES_MAX: usize = 20;

/// The checkpoints of one database.
#[derive(Default)]
pub(crate) struct LagSummary {
    /// The names that lag most, each with the highest lag among its parts (such as aggregates).
    pub lags: Vec<(String, u64)>,
    /// Number of checkpoints whose lag is unknown, by the reason.
    pub without_lag: BTreeMap<&'static str, u64>,
}

impl LagSummary {
    fn of(page: Page) -> LagSummary {
        let mut summary = LagSummary::default();
        for parts in page.checkpoints.chunk_by(|one, next| one.name == next.name) {
            if let Some(lag) = parts.iter().filter_map(|part| part.lag).max() {
                summary.lags.push((parts[0].name.clone(), lag));
            }
        }
        summary.lags.sort_by_key(|(_, lag)| Reverse(*lag));
        summary.lags.truncate(NAMES_MAX);
        summary.lags.shrink_to_fit();

        for checkpoint in page.checkpoints.iter().filter(|it| it.lag.is_none()) {
            *summary.without_lag.entry(checkpoint.status.into()).or_default() += 1;
        }
        if page.next.is_some() {
            summary.without_lag.insert("too_many", 1);
        }
        summary
    }
}

#[derive(Default)]
struct LagMeasurement {
    /// Version of the database at the last measurement. At version 0, it has no tables.
    version: u64,
    /// Number of the scrape that has last tried to measure it.
    scrape: u64,
    /// `None` without checkpoints.
    summary: Option<Arc<LagSummary>>,
}

/// The last measurement of each database.
#[derive(Default)]
pub(crate) struct Lags {
    scrapes: u64,
    databases: BTreeMap<DatabaseId, LagMeasurement>,
}

#[derive(Default)]
pub(crate) struct LagReport {
    pub databases: Vec<(DatabaseName, Arc<LagSummary>)>,
    /// Databases whose summary is out of date or missing.
    pub unmeasured: usize,
}

impl Lags {
    /// Measures some of the changed databases, and returns what is known. Only a leader reports.
    pub(crate) async fn refresh(&mut self, member: &Arc<Member>) -> LagReport {
        if member.leading_term().is_err() {
            self.databases.clear();
            return LagReport::default();
        }
        self.scrapes += 1;
        self.databases.retain(|id, _| member.catalog().by_id(*id).is_some());

        let mut stores = member.catalog().all();
        stores.retain(|store| !store.name().is_hidden());
        let mut with_checkpoints = Vec::new();
        let mut others = Vec::new();
        for store in &stores {
            let last = self.databases.entry(store.id()).or_default();
            if last.version != store.applied().version {
                let batch =
                    if last.summary.is_some() { &mut with_checkpoints } else { &mut others };
                batch.push((last.scrape, store.clone()));
            }
        }

        let mut report = LagReport::default();
        for changed in [with_checkpoints, others] {
            report.unmeasured += self.measure_batch(member, changed).await;
        }
        for store in stores {
            let summary = self.databases.get(&store.id()).and_then(|it| it.summary.clone());
            report.databases.extend(summary.map(|summary| (store.name(), summary)));
        }
        report
    }

    /// Measures the least recently measured databases. Returns how many are left.
    async fn measure_batch(
        &mut self,
        member: &Arc<Member>,
        mut changed: Vec<(u64, Arc<Store>)>,
    ) -> usize {
        changed.sort_by_key(|(scrape, _)| *scrape);
        let mut left = changed.len();
        let began = Instant::now();
        for (_, store) in changed.into_iter().take(BATCH_DATABASES_MAX) {
            let version = store.applied().version;
            let mut measured = LagMeasurement { scrape: self.scrapes, ..LagMeasurement::default() };
            if let Some(page) = measure(member, &store).await {
                measured.version = version;
                if !page.checkpoints.is_empty() {
                    measured.summary = Some(Arc::new(LagSummary::of(page)));
                }
                left -= 1;
            }
            self.databases.insert(store.id(), measured);
            if began.elapsed() >= BATCH_TIME_MAX {
                break;
            }
        }
        left
    }
}

async fn measure(member: &Arc<Member>, store: &Store) -> Option<Page> {
    let database =
        member.find_database(&store.name()).filter(|it| it.store().id() == store.id())?;
    let list = lags::list(super::local_copy(member, &database), Cursor::default(), lags::PAGE_MAX);
    timeout(MEASURE_TIME_MAX, list).await.ok()?.ok()
}
