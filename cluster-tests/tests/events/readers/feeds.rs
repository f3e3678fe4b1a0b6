//! Feeds, and readers that meet no trouble.

use std::sync::Arc;

use anyhow::Result;
use parking_lot::Mutex;
use quire_events::async_trait;
use quire_events::consumer::{self, Consumer};
use quire_events::db::{Signals, Watch, WriteId};
use quire_events::feed::{self, Feed, Page, Position, SqlFeed};
use quire_events::log::{Error, Event, Filter, NewEvent};
use quire_events::persistence::{Provider as _, SqlProvider};
use quire_events::projections::{CancellationToken, admin};

use super::world::*;
use crate::engines::TestDb;

/// Readers begin after the first events, follow later ones, and are restarted. Each gets the type
/// that it wants. An unknown type stops none of them.
pub async fn readers_get_each_event_once_and_in_order(test: TestDb) -> Result<()> {
    let world = World::open(&test, STORES, KINDS).await?;
    world.add(&[1, 2]).await?;
    world.append(Item::Frozen(3)).await?;
    let tasks = world.start();
    world.all_see(&[1, 2]).await?;
    world.add(&[4, 5]).await?;
    world.all_see(&[1, 2, 4, 5]).await?;
    stop_all(tasks).await?;
    world.append(Item::Frozen(6)).await?;
    world.add(&[7]).await?;
    let tasks = world.start();
    world.all_see(&[1, 2, 4, 5, 7]).await?;
    for reader in &world.readers {
        if DURABLE.contains(&reader.kind) {
            let active = admin::status(&*reader.home, reader.name()).await?.active;
            assert_eq!((active.position, active.failed), (7, 0), "{}", reader.name());
        }
    }
    stop_all(tasks).await
}

/// Each reader runs twice while events arrive. Then one of the two runs stops.
pub async fn competing_readers_commit_each_effect_once(test: TestDb) -> Result<()> {
    let world = World::open(&test, &all_or(Store::Log), DURABLE).await?;
    world.add(&[1, 2]).await?;
    let (first, second) = (world.start(), world.start());
    world.add(&[3, 4, 5, 6]).await?;
    world.all_see(&[1, 2, 3, 4, 5, 6]).await?;
    stop_all(first).await?;
    world.add(&[7]).await?;
    world.all_see(&[1, 2, 3, 4, 5, 6, 7]).await?;
    stop_all(second).await?;
    world.all_see(&[1, 2, 3, 4, 5, 6, 7]).await
}

/// Returns the numbers of a page's events, and that of its next position.
async fn page(feed: &SqlFeed, after: u64, any_of: &[Filter], limit: usize) -> (Vec<u64>, u64) {
    let page = feed.read(feed.position(after).await.unwrap(), any_of, limit).await.unwrap();
    assert_eq!((page.head, Ok(page.next)), (5, feed.position(page.next.number()).await));
    (page.events.iter().map(|event| event.position).collect(), page.next.number())
}

/// A page has the events that match any filter. It ends at its limit, or else at the head.
pub async fn feeds_give_pages_of_matching_events(test: TestDb) -> Result<()> {
    let world = World::open(&test, STORES, &[]).await?;
    world.add(&[1, 2]).await?;
    world.append(Item::Frozen(3)).await?;
    world.add(&[4, 5]).await?;
    let frozen = [Filter::types(["Frozen"])];
    for (store, feed) in &world.feeds {
        assert_eq!(page(feed, 0, &[], 2).await, (vec![1, 2], 2), "{store:?}");
        assert_eq!(page(feed, 2, &[], 9).await, (vec![3, 4, 5], 5), "{store:?}");
        assert_eq!(page(feed, 5, &[], 9).await, (vec![], 5), "{store:?}");
        assert_eq!(page(feed, 0, &frozen, 9).await, (vec![3], 5), "{store:?}");
        assert_eq!(page(feed, 0, &[Filter::default().tag("x")], 9).await, (vec![], 5), "{store:?}");
        if *store != Store::Conductor {
            let of = |amount| [frozen[0].clone(), Filter::source("account", store.account(amount))];
            assert_eq!(page(feed, 0, &of(0), 9).await, (vec![2, 3, 4], 5), "{store:?}");
            assert_eq!(page(feed, 0, &of(1), 2).await, (vec![1, 3], 3), "{store:?}");
        }
        let head = feed.head().await?;
        let last = feed.read(Position::unmarked(4), &[], 1).await?.events.remove(0);
        assert_eq!((Position::of(&last), head.to_string().parse::<Position>()?), (head, head));
        assert_eq!((&*last.media_type, &*last.payload), ("application/json", &b"5"[..]));
        test.db.write(&WriteId::random(), feed.check(head).await?.into()).await?;
        let beyond = feed.read(Position::unmarked(6), &[], 1).await.err();
        assert_eq!(beyond, Some(Error::BeyondHead { position: 6, head: 5 }));
        let many = vec![Filter::default(); 17];
        assert!(matches!(feed.read(Position::START, &many, 1).await, Err(Error::Invalid(_))));
    }
    Ok(())
}

/// Another program opens each store by its kind and name, while a data store has its owner. With a
/// wrong kind or name, it gets an error instead of a new, empty log.
pub async fn a_feed_creates_nothing_and_needs_no_lock(test: TestDb) -> Result<()> {
    use feed::Kind::{Conductor, DataStore, Log, Stream};
    World::open(&test, STORES, &[]).await?.add(&[1]).await?;
    let owner = SqlProvider::new(test.db.clone()).open(&Store::Data.name()).await?;
    let wrong = SqlFeed::open(test.db.clone(), Log, &Store::SharedTable.name()).await.err();
    assert!(matches!(wrong, Some(Error::Invalid(_))), "{wrong:?}");
    let missing = SqlFeed::open(test.db.clone(), Log, "missing").await.err();
    assert_eq!(missing, Some(Error::Gone("missing".to_owned())));
    let listed = feed::list(&*test.db).await?;
    assert_eq!(listed.len(), STORES.len());
    for (store, kind) in STORES.iter().zip([Log, Conductor, DataStore, Stream, Stream]) {
        let name = store.name();
        assert!(listed.iter().any(|it| (it.kind, &it.name, it.head) == (kind, &name, 1)), "{name}");
        let feed = SqlFeed::open(test.another(), kind.to_string().parse()?, &name).await?;
        assert_eq!(feed.read(Position::START, &[], 9).await?.events.len(), 1, "{name}");
    }
    Ok(owner.close().await?)
}

/// An application's own feed, in memory.
#[derive(Clone, Default)]
struct Own(Arc<(Mutex<Vec<Event>>, Signals)>);

impl Own {
    fn add(&self, amount: u64) {
        let content = NewEvent::new("Added", amount.to_string());
        self.0.0.lock().push(Event { position: amount, content });
        self.0.1.notify("own");
    }
}

#[async_trait]
impl Feed for Own {
    async fn read(&self, after: Position, _: &[Filter], limit: usize) -> Result<Page, Error> {
        let all = self.0.0.lock();
        let events = Vec::from_iter(all.iter().skip(after.number() as usize).take(limit).cloned());
        let next = events.last().map_or(after, Position::of);
        Ok(Page { events, next, head: all.len() as u64 })
    }

    fn watch(&self) -> Watch {
        self.0.1.watch("own", None)
    }
}

/// A subscription and a consumer read a feed that is in no database. A catch-up names the event at
/// which it has stopped, and keeps the effects of the events before it.
pub async fn an_own_feed_can_be_consumed(test: TestDb) -> Result<()> {
    test.execute(CREATE_SEEN).await?;
    let (own, logic, stop) = (Own::default(), Logic::default(), CancellationToken::new());
    let mut events = feed::follow(own.clone(), Position::START, Vec::new());
    let (first, ()) = tokio::join!(events.next(), async { own.add(1) });
    assert_eq!(Position::of(&first?), events.position());
    (2..=5).for_each(|amount| own.add(amount));
    let consumer = Consumer::new(own, test.db.clone(), "own").events_per_commit(2);
    logic.traps.lock().insert(4, Trap::Fail);
    let stopped = consumer.catch_up(&logic, &stop).await;
    assert!(matches!(stopped, Err(consumer::Error::Stopped(4, _))), "{stopped:?}");
    assert_eq!(consumer.position().await?.number(), 3);
    logic.traps.lock().clear();
    assert!(consumer.catch_up(&logic, &stop).await?);
    assert_eq!(logic.seen(&*test.db, 1).await, [1, 2, 3, 4, 5]);
    Ok(())
}

/// A page shows the newest events of any store. They are those of a forward read.
pub async fn feeds_are_read_backward(test: TestDb) -> Result<()> {
    let world = World::open(&test, STORES, &[]).await?;
    world.add(&[1, 2]).await?;
    world.append(Item::Frozen(3)).await?;
    world.add(&[4]).await?;
    for (_, feed) in &world.feeds {
        for any_of in [vec![], vec![Filter::types(["Added"]), Filter::default().tag("none")]] {
            let mut wanted = feed.read(Position::START, &any_of, 10).await?.events;
            wanted.reverse();
            let first = feed.read_backward(None, &any_of, 2).await?;
            let second = feed.read_backward(first.next, &any_of, 2).await?;
            assert_eq!((first.head, second.next), (4, None));
            assert_eq!([first.events, second.events].concat(), wanted);
        }
    }
    Ok(())
}
