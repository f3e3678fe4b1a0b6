//! The handle on a log.

use std::sync::Arc;

use super::error::Error;
use super::event::{Condition, Filter, NewEvent};
use super::plan::{Append, Plan};
use super::read::{Cursor, Follower};
use super::table::LogTable;
use crate::combine::{Combiner, Target};
use crate::db::{Database, Fate, WriteId};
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

    /// Returns the log's SQL, for [`append_all`] and [`Plan`].
    pub fn table(&self) -> &LogTable {
        &self.table
    }

    /// Appends events in one transaction, and returns the position of the last one. Appends that
    /// clones of this handle make at the same time share a commit.
    ///
    /// To repeat an append after an unknown outcome, give its events ids, or use [`append_all`].
    pub async fn append(&self, events: Vec<NewEvent>) -> Result<u64, Error> {
        // A version may be taken. That would make the appends of other callers run twice.
        if events.iter().any(|event| event.source.as_ref().is_some_and(|it| it.version.is_some())) {
            return self.append_if(events, Vec::new()).await;
        }
        self.combiner.write(events).await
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
        let mut cursor = self.cursor(filter);
        cursor.select(after.saturating_add(1), u64::MAX, false).await?;
        Ok(cursor)
    }

    /// Reads the matching events from position `from` backward. `u64::MAX` begins at the newest.
    pub async fn read_backward(&self, from: u64, filter: Filter) -> Result<Cursor, Error> {
        let mut cursor = self.cursor(filter);
        cursor.select(1, from, true).await?;
        Ok(cursor)
    }

    /// Follows the matching events after a position.
    pub fn follow(&self, after: u64, filter: Filter) -> Follower {
        Follower::new(self.cursor(filter), after)
    }

    fn cursor(&self, filter: Filter) -> Cursor {
        Cursor::new(self.db.clone(), self.table.clone(), filter)
    }
}

/// Commits the appends without conditions of one [`Log`] and its clones.
struct Appender {
    db: Arc<dyn Database>,
    table: LogTable,
}

impl Target for Appender {
    type Item = NewEvent;
    type Output = u64;
    type Error = Error;

    const ITEMS_MAX: usize = APPEND_EVENTS_MAX;

    fn bytes(event: &NewEvent) -> usize {
        event.bytes()
    }

    fn is_refusal(error: &Error) -> bool {
        !matches!(error, Error::Db(error) if error.fate() != Fate::Reject)
    }

    async fn commit(&self, appends: &[Vec<NewEvent>]) -> Result<Vec<u64>, Error> {
        let all = Append { log: &self.table, events: appends.concat(), only_if: Vec::new() };
        let mut later = all.events.len() as u64;
        let head = append_all(&*self.db, &WriteId::random(), vec![all], None).await?[0];
        let last_position = |events: &Vec<NewEvent>| {
            later -= events.len() as u64;
            head - later
        };
        Ok(appends.iter().map(last_position).collect())
    }
}

/// Appends to several logs of `db` in one transaction, once per id, if the fence holds. Returns the
/// new head of each log. A repeat must pass the same events, with the same times.
pub async fn append_all(
    db: &dyn Database,
    id: &WriteId,
    appends: Vec<Append<'_>>,
    fence: Option<&Fence>,
) -> Result<Vec<u64>, Error> {
    let (plan, batch) = Plan::new(appends, fence)?;
    plan.heads(db.write(id, batch).await)
}
