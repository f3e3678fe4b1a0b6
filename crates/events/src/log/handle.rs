//! The handle on a log.

use std::sync::Arc;

use super::error::Error;
use super::event::{Condition, Filter, NewEvent};
use super::plan::{Append, Plan};
use super::read::{Cursor, Follower};
use super::table::LogTable;
use crate::combine::{Combiner, GroupCommitter};
use crate::db::{Database, WriteId};
use crate::feed::{Position, SqlFeed, follow};
use crate::lease::Fence;
use crate::limits::APPEND_EVENTS_MAX;

/// A log. Cheap to clone. Any number of processes may use the same log.
#[derive(Clone)]
pub struct Log {
    db: Arc<dyn Database>,
    table: LogTable,
    combiner: Combiner<Appender>,
}

impl Log {
    /// Opens the log `name`, and creates it if it is missing.
    pub async fn open(db: Arc<dyn Database>, name: &str) -> Result<Log, Error> {
        let table = LogTable::open(&*db, "log", name).await?;
        Ok(Log::of(db, table))
    }

    fn of(db: Arc<dyn Database>, table: LogTable) -> Log {
        let combiner = Combiner::spawn(Appender { db: db.clone(), table: table.clone() });
        Log { db, table, combiner }
    }

    /// Sets the size limit of a payload. The default is 1 MiB. A whole write has at most 15 MiB.
    #[must_use]
    pub fn payload_bytes_max(mut self, bytes_max: usize) -> Log {
        self.table.payload_bytes_max = bytes_max;
        Log::of(self.db, self.table)
    }

    /// Returns the log's database.
    pub fn database(&self) -> &Arc<dyn Database> {
        &self.db
    }

    /// Returns the builder of the log's SQL statements, for [`append_all`] and [`Plan`].
    pub fn table(&self) -> &LogTable {
        &self.table
    }

    /// Appends events in one transaction, and returns the position of the last one. Appends that
    /// clones of this handle make at the same time share a commit.
    ///
    /// To repeat an append after an unknown outcome, give its events ids, or use [`append_all`].
    pub async fn append(&self, events: Vec<NewEvent>) -> Result<u64, Error> {
        self.combiner.write(events.into_iter().map(|event| (event, false)).collect()).await
    }

    /// Appends events to the stream of one source, if that is at exactly `expected_version`. A new
    /// source is at 0. Gives the events their source, and the next versions.
    pub async fn append_to(
        &self,
        kind: &str,
        id: &str,
        expected_version: u64,
        events: Vec<NewEvent>,
    ) -> Result<u64, Error> {
        let numbered = |(event, count): (NewEvent, u64)| {
            (event.source(kind, id, expected_version.saturating_add(count)), true)
        };
        self.combiner.write(events.into_iter().zip(1..).map(numbered).collect()).await
    }

    /// Appends events unless an event after a position matches one of the filters. Fails with
    /// [`Error::BeyondHead`] if a restore has removed the event at that position.
    pub async fn append_since(
        &self,
        events: Vec<NewEvent>,
        any_of: &[Filter],
        after: Position,
    ) -> Result<u64, Error> {
        let all = [Filter::default()];
        let filters = if any_of.is_empty() { &all } else { any_of }.iter().cloned();
        let only_if = filters.map(|filter| Condition::NoneSince { filter, after: after.number() });
        let append = Append { log: &self.table, events, only_if: only_if.collect() };
        let (mut plan, mut batch) = Plan::new(vec![append], None)?;
        let conflict = Some(Error::Conflict { append: 0, condition: 0 });
        plan.add(&mut batch, self.table.check_position(after), conflict);
        let heads = plan.heads(self.db.write_new(batch).await);
        if matches!(heads, Err(Error::Conflict { .. })) {
            self.feed().head_after(after).await?;
        }
        Ok(heads?[0])
    }

    /// Appends events if all conditions hold. Returns the position of the last event.
    pub async fn append_if(
        &self,
        events: Vec<NewEvent>,
        only_if: Vec<Condition>,
    ) -> Result<u64, Error> {
        let append = Append { log: &self.table, events, only_if };
        Ok(append_all(&*self.db, &WriteId::random(), vec![append], None).await?[0])
    }

    /// Returns the position of the last event, or 0.
    pub async fn head(&self) -> Result<u64, Error> {
        self.table.head_from_row(self.db.read_one(self.table.select_head()).await?)
    }

    /// Reads the matching events after a position. 0 reads from the beginning.
    pub async fn read_after(&self, after: u64, filter: Filter) -> Result<Cursor, Error> {
        Cursor::open(&self.db, &self.table, filter, after.saturating_add(1)..=u64::MAX, false).await
    }

    /// Reads the matching events from position `from` backward. `u64::MAX` begins at the newest.
    pub async fn read_backward(&self, from: u64, filter: Filter) -> Result<Cursor, Error> {
        Cursor::open(&self.db, &self.table, filter, 1..=from, true).await
    }

    /// Follows the matching events after a position.
    pub fn follow(&self, after: u64, filter: Filter) -> Follower {
        let any_of = Vec::from_iter((filter != Filter::default()).then_some(filter));
        Follower(follow(self.feed(), Position::unmarked(after), any_of))
    }

    /// Returns the log as a feed, for readers of any store.
    pub fn feed(&self) -> SqlFeed {
        SqlFeed::of(self.db.clone(), self.table.clone())
    }
}

/// Commits the appends without conditions of one [`Log`] and its clones.
struct Appender {
    db: Arc<dyn Database>,
    table: LogTable,
}

impl GroupCommitter for Appender {
    /// An event, and whether it must have the next version of its source.
    type Item = (NewEvent, bool);
    type Output = u64;
    type Error = Error;

    const ITEMS_MAX: usize = APPEND_EVENTS_MAX;

    fn bytes((event, _): &Self::Item) -> usize {
        event.bytes()
    }

    fn is_refusal(error: &Error) -> bool {
        !matches!(error, Error::Db(error) if error.is_temporary())
    }

    async fn commit(&self, appends: &[Vec<Self::Item>]) -> Result<Vec<u64>, Error> {
        let (events, exact): (Vec<_>, Vec<_>) = appends.iter().flatten().cloned().unzip();
        let mut later = events.len() as u64;
        let all = Append { log: &self.table, events, only_if: Vec::new() };
        let (plan, batch) = Plan::with_exact_versions(vec![all], None, &exact)?;
        let head = plan.heads(self.db.write_new(batch).await)?[0];
        let last_position = |events: &Vec<Self::Item>| {
            later -= events.len() as u64;
            head - later
        };
        Ok(appends.iter().map(last_position).collect())
    }
}

/// Appends to several logs of `db` in one transaction, once per id, if the lease of `fence` is
/// still held. Returns each log's new head. A retry must pass the same events, with the same times.
pub async fn append_all(
    db: &dyn Database,
    id: &WriteId,
    appends: Vec<Append<'_>>,
    fence: Option<&Fence>,
) -> Result<Vec<u64>, Error> {
    let (plan, batch) = Plan::new(appends, fence)?;
    plan.heads(db.write(id, batch).await)
}
