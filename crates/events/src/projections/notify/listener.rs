//! Listeners report the new events of a stream.
//!
//! *Invariant*: a listener compares the stream's head with the last one that it has reported. So an
//! outage of the database delays notifications, but loses none.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;
use tokio::time::sleep;

use crate::db::{ReadLevel, Statement};
use crate::limits::PAGE_EVENTS_MAX;
use crate::projections::error::{Error, outlast};
use crate::projections::message::ProjectionNotification;
use crate::projections::registration::requests;
use crate::projections::store::{SqlEventStore, Stream};

/// Passes a notification on. `None` asks for a full catch-up.
pub type ProjectionTrigger = Arc<
    dyn Fn(Option<ProjectionNotification>) -> BoxFuture<'static, Result<(), Error>> + Send + Sync,
>;

/// Source of notifications.
#[async_trait]
pub trait Listener: Send + Sync {
    /// Triggers `None` once it listens, and then a notification for later events. Returns the
    /// trigger's first error. To stop it, drop the future.
    async fn listen(&self, trigger: ProjectionTrigger) -> Result<(), Error>;
}

/// Listens to one stream. Of several new events of an aggregate, it may report only the last. It
/// triggers `None` again after an operator's request.
#[derive(Clone)]
pub struct StreamListener {
    store: SqlEventStore,
    stream: String,
    poll_every: Option<Duration>,
}

/// The head of a stream, and the count of operators' requests for its projections.
type Reported = (u64, u64);

impl StreamListener {
    /// Uses the database's watch: the leader's report on a cluster, LISTEN on PostgreSQL.
    pub fn watching(store: SqlEventStore, stream: &str) -> Result<StreamListener, Error> {
        if stream.is_empty() {
            return Err(Error::InvalidArgument("streamName"));
        }
        Ok(StreamListener { store, stream: stream.to_owned(), poll_every: None })
    }

    /// Reads the stream's head at an interval, for example behind a proxy that breaks LISTEN.
    pub fn polling(store: SqlEventStore, stream: &str, every: Duration) -> Result<Self, Error> {
        if every.is_zero() {
            return Err(Error::InvalidArgument("interval"));
        }
        Ok(StreamListener { poll_every: Some(every), ..StreamListener::watching(store, stream)? })
    }

    /// Returns the next notifications, and what is reported after them.
    async fn news(
        &self,
        stream: &Stream,
        reported: Option<Reported>,
    ) -> Result<(Reported, Vec<Option<ProjectionNotification>>), Error> {
        let (db, id) = (&self.store.db, stream.log.id());
        let sql = "SELECT head, (SELECT position FROM ev_checkpoint WHERE name = ?1 AND part = ?2) \
                   FROM ev_log WHERE id = ?3";
        let row = db.read_one(requests(id).bind(sql.to_owned()).bind(id)).await?;
        let mut row = row.ok_or_else(|| Error::UnknownStream(self.stream.clone()))?;
        let (head, asked): Reported = (row.take(0)?, row.take::<Option<u64>>(1)?.unwrap_or(0));
        let Some((last, _)) = reported.filter(|(last, seen)| *last <= head && *seen == asked)
        else {
            return Ok(((head, asked), vec![None]));
        };
        let (end, mut newest) = (head.min(last + PAGE_EVENTS_MAX as u64), BTreeMap::new());
        if end > last {
            let table = &stream.table;
            let sql = format!(
                "SELECT seq, source_id FROM {table} WHERE log_id = ?1 AND seq BETWEEN ?2 AND ?3 \
                 ORDER BY seq"
            );
            let query = Statement::new(sql).bind(id).bind(last + 1).bind(end);
            for mut row in db.read(ReadLevel::Linearizable, query).await? {
                newest.insert(row.take::<Option<String>>(1)?.unwrap_or_default(), row.take(0)?);
            }
        }
        let notification = |(aggregate_id, no)| ProjectionNotification { no, aggregate_id };
        let mut news: Vec<_> = newest.into_iter().map(notification).collect();
        news.sort_by_key(|notification| notification.no);
        Ok(((end, asked), news.into_iter().map(Some).collect()))
    }
}

#[async_trait]
impl Listener for StreamListener {
    async fn listen(&self, trigger: ProjectionTrigger) -> Result<(), Error> {
        let stream = outlast(|| self.store.stream(&self.stream)).await?;
        let watch = self.poll_every.is_none().then(|| self.store.db.watch(&stream.log.topic()));
        let mut reported = None;
        loop {
            let seen = watch.as_ref().map(|watch| (watch, watch.version()));
            let (now, news) = outlast(|| self.news(&stream, reported)).await?;
            reported = Some(now);
            match (news.is_empty(), seen) {
                (true, Some((watch, seen))) => watch.changed(seen).await,
                (true, None) => sleep(self.poll_every.unwrap_or_default()).await,
                (false, _) => {}
            }
            for notification in news {
                trigger(notification).await?;
            }
        }
    }
}
