//! Gives a projector its events, each with its number, also if it cannot be decoded.
//!
//! *Invariant*: the events end at the head that the projector read before it took its lease. So a
//! restore that loses one of them also loses the lease, and the fencing check refuses its effects.

use std::sync::Arc;

use futures::future::{self, BoxFuture};
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};

use super::options::EventStreamLoader;
use crate::feed::{Feed as _, PageSize, Position, SqlFeed};
use crate::log::{self, Filter};
use crate::payload::Registry;
use crate::projections::error::Error;
use crate::projections::message::{Message, ProjectionNotification, aggregate_matcher};
use crate::projections::metadata::Matcher;
use crate::projections::store::SqlEventStore;

/// An event, or only a number up to which there is no further event to handle.
pub(super) struct LoadedEvent {
    pub(super) no: u64,
    pub(super) kind: String,
    pub(super) message: Option<Result<Message, Error>>,
}

type LoadedEvents = BoxStream<'static, Result<LoadedEvent, Error>>;

/// Source of a projector's events.
pub(super) enum EventOrigin {
    /// Only the events of these types are read.
    Feed(SqlFeed, Vec<String>),
    /// Every event of a registered type is decoded, by the store's strategy.
    Store(SqlEventStore, String),
    Loader(EventStreamLoader),
}

/// The events after `after` up to `last`: of the notified aggregate, or else of the stream.
#[derive(Clone, Copy)]
pub(super) struct EventRange<'a> {
    pub(super) notification: Option<&'a ProjectionNotification>,
    pub(super) aggregate_type: Option<&'a str>,
    pub(super) after: u64,
    pub(super) last: u64,
}

impl EventOrigin {
    pub(super) fn load<'a>(
        &'a self,
        registry: &'a Arc<Registry>,
        wanted: EventRange<'a>,
    ) -> BoxFuture<'a, Result<LoadedEvents, Error>> {
        let EventRange { notification, aggregate_type, after, last } = wanted;
        let id = notification.map_or("", |it| &it.aggregate_id);
        Box::pin(async move {
            Ok(match self {
                EventOrigin::Feed(feed, types) => {
                    let source = aggregate_type.map(|kind| (kind.to_owned(), id.to_owned()));
                    let filter = Filter { types: types.clone(), source, ..Filter::default() };
                    of_feed(feed.clone(), registry.clone(), filter, after, last)
                }
                EventOrigin::Store(store, name) => {
                    let matcher = aggregate_type.map(|kind| aggregate_matcher(kind, id));
                    let numbers = after.saturating_add(1)..=last;
                    let matcher: Matcher = matcher.unwrap_or_default();
                    let all = store.load_each(name, numbers, usize::MAX, &matcher).await?;
                    all.map_ok(|(no, kind, message)| of_store(no, kind, message)).boxed()
                }
                EventOrigin::Loader(loader) => {
                    let registry = registry.clone();
                    let item = move |(message, no): (Message, u64)| {
                        let kind =
                            registry.name_of(&message.payload).unwrap_or_default().to_owned();
                        LoadedEvent { no, kind, message: Some(Ok(message)) }
                    };
                    let all = loader(notification, after).await?.map_ok(item);
                    all.try_take_while(move |item| future::ok(item.no <= last)).boxed()
                }
            })
        })
    }
}

/// Skips an event of an unregistered type, which a newer program may have appended. This projection
/// cannot handle it. If another build does, `passed.rs` counts it as missed.
fn of_store(no: u64, kind: String, message: Result<Message, Error>) -> LoadedEvent {
    let is_unknown = matches!(&message, Err(Error::UnknownPayload(name)) if *name == kind);
    LoadedEvent { no, kind, message: (!is_unknown).then_some(message) }
}

fn of_feed(
    feed: SqlFeed,
    registry: Arc<Registry>,
    filter: Filter,
    after: u64,
    last: u64,
) -> LoadedEvents {
    let next = move |(after, mut size): (Position, PageSize)| {
        let (feed, registry, any_of) = (feed.clone(), registry.clone(), [filter.clone()]);
        async move {
            if after.number() >= last {
                return Ok(None);
            }
            let page = match feed.read(after, &any_of, size.0).await {
                // A restore has moved the checkpoint back too. The next attempt begins there.
                Err(log::Error::BeyondHead { .. }) => return Err(Error::ProjectionFailedToLock),
                page if page.as_ref().is_ok_and(|it| it.next.number() == after.number()) => {
                    return Ok(None);
                }
                page => page?,
            };
            size.adapt(&page);
            let end = LoadedEvent {
                no: page.next.number().min(last),
                kind: String::new(),
                message: None,
            };
            let events = page.events.into_iter().take_while(move |event| event.position <= last);
            let items = events.map(move |event| LoadedEvent {
                no: event.position,
                message: Some(Message::of_event(&registry, &event)),
                kind: event.content.kind,
            });
            Ok(Some((stream::iter(items.chain([end]).map(Ok)), (page.next, size))))
        }
    };
    stream::try_unfold((Position::unmarked(after), PageSize::default()), next).try_flatten().boxed()
}
