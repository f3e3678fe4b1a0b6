//! Listeners report the new events of a stream.
//!
//! *Invariant*: a listener compares the stream's head with the last one that it has reported. So an
//! outage of the database delays notifications, but loses none. After a restore it asks for a
//! full catch-up.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;
use tokio::time::sleep;

use crate::feed::{Feed as _, Position, SqlFeed};
use crate::log;
use crate::projections::error::{Error, retry_while_temporary};
use crate::projections::message::ProjectionNotification;
use crate::projections::registration::request_counter;
use crate::projections::store::SqlEventStore;

/// Passes a notification on. `None` asks for a full catch-up.
pub type ProjectionTrigger = Arc<
    dyn Fn(Option<ProjectionNotification>) -> BoxFuture<'static, Result<(), Error>> + Send + Sync,
>;

/// Source of notifications.
#[async_trait]
pub trait Listener: Send + Sync {
    /// Calls `trigger` with `None` once it listens, and then with a notification for later events.
    /// Returns the trigger's first error. To stop it, drop the future.
    async fn listen(&self, trigger: ProjectionTrigger) -> Result<(), Error>;
}

/// Listens to one stream. Of several new events of an aggregate, it may report only the last. After
/// an operator's request, such as a retry or a rebuild, it asks for a full catch-up.
#[derive(Clone)]
pub struct StreamListener {
    feed: SqlFeed,
    poll_every: Option<Duration>,
}

/// The head of a stream, and the count of operators' requests for its projections.
type ReportedHead = (Position, u64);

impl StreamListener {
    /// Uses the database's watch: the leader's report on a cluster, LISTEN on PostgreSQL.
    pub fn watching(store: SqlEventStore, stream: &str) -> Result<StreamListener, Error> {
        if stream.is_empty() {
            return Err(Error::InvalidArgument("streamName"));
        }
        Ok(StreamListener::on(store.feed_unchecked(stream)?))
    }

    /// Like [`StreamListener::watching`], for a store of any kind.
    pub fn on(feed: SqlFeed) -> StreamListener {
        StreamListener { feed, poll_every: None }
    }

    /// Reads the stream's head at an interval, for example behind a proxy that breaks LISTEN.
    pub fn polling(store: SqlEventStore, stream: &str, every: Duration) -> Result<Self, Error> {
        if every.is_zero() {
            return Err(Error::InvalidArgument("interval"));
        }
        Ok(StreamListener { poll_every: Some(every), ..StreamListener::watching(store, stream)? })
    }

    async fn head(&self) -> Result<Position, Error> {
        let head = self.feed.head().await;
        let log = self.feed.log();
        if matches!(head, Err(log::Error::Gone(_)))
            && log::dropped::is_dropped(&*self.feed.db, &log).await?
        {
            return Err(Error::Invalid(format!("the log {} was dropped", log.name)));
        }
        Ok(head?)
    }

    /// Returns the new value for `reported`, and the notifications up to it.
    async fn read_notifications(
        &self,
        reported: Option<ReportedHead>,
    ) -> Result<(ReportedHead, Vec<Option<ProjectionNotification>>), Error> {
        let request_count =
            request_counter(self.feed.log().id()).load(&*self.feed.db).await?.position;
        let page = match reported.filter(|(_, seen)| *seen == request_count) {
            Some((last, _)) => match self.feed.read_without_payloads(last).await {
                Err(log::Error::BeyondHead { .. }) => None,
                page => Some(page?),
            },
            None => None,
        };
        let Some(page) = page else { return Ok(((self.head().await?, request_count), vec![None])) };
        let of_source = |event: log::Event| {
            (event.content.source.map(|source| source.id).unwrap_or_default(), event.position)
        };
        let (end, newest) =
            (page.next, BTreeMap::from_iter(page.events.into_iter().map(of_source)));
        let notification = |(aggregate_id, no)| ProjectionNotification { no, aggregate_id };
        let mut news: Vec<_> = newest.into_iter().map(notification).collect();
        news.sort_by_key(|notification| notification.no);
        Ok(((end, request_count), news.into_iter().map(Some).collect()))
    }
}

#[async_trait]
impl Listener for StreamListener {
    async fn listen(&self, trigger: ProjectionTrigger) -> Result<(), Error> {
        let find = || async {
            crate::schema::check(&*self.feed.db).await?;
            Ok(self.feed.find().await?)
        };
        retry_while_temporary(find).await?;
        let watch = self.poll_every.is_none().then(|| self.feed.watch());
        let mut reported = None;
        loop {
            let seen = watch.as_ref().map(|watch| (watch, watch.version()));
            let (now, news) = retry_while_temporary(|| self.read_notifications(reported)).await?;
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
