//! Repositories on each event store.

use std::sync::Arc;

use anyhow::Result;
use futures::future::join_all;
use parking_lot::Mutex;
use quire_events::async_trait;
use quire_events::db::DbError;
use quire_events::projections::{
    AggregateId, Error, EventStore, EventStream, Matcher, Message, ReadOnlyEventStore, Repository,
    Root,
};

use super::bank::{Account, Deposited, Subject, deposit, refused};

/// `TestRepository_SaveAggregateRoot` and `_GetAggregateRoot`. A root comes back from the events
/// with its own id and type.
pub async fn a_repository_saves_and_replays(it: Subject) -> Result<()> {
    let repository = Repository::<Account>::new(it.store.clone(), it.stream)?;
    let id = AggregateId::random();
    it.append(&[deposit(9).with_aggregate("other", id, 1)]).await?;
    refused(repository.get(id).await, "goengine: unsupported empty event stream");
    for id in [AggregateId::random(), id] {
        let mut root = Root::<Account>::new(id);
        root.record(Deposited(100));
        root.record(Deposited(10));
        repository.save(&mut root).await?;
        assert!(root.pending().is_empty());
    }
    let mut root = repository.get(id).await?;
    assert_eq!((root.id(), root.version(), root.pending().len()), (id, 2, 0));
    root.record(Deposited(5));
    repository.save(&mut root).await?;
    assert_eq!(repository.get(id).await?.0, [(1, 100), (2, 10), (3, 5)]);
    // The store fails for each call, but a save without events makes no call.
    let lost = Repository::<Account>::new(it.store.clone(), "missing")?;
    lost.save(&mut root).await?;
    refused(lost.get(id).await, "goengine: unknown stream");
    Ok(())
}

/// Four writers save the same version at once. Three get a conflict, and keep their events.
pub async fn one_writer_wins_each_version(it: Subject) -> Result<()> {
    let repository = Repository::<Account>::new(it.store.clone(), it.stream)?;
    let id = AggregateId::random();
    let mut roots = [1, 2, 3, 4].map(|amount| {
        let mut root = Root::<Account>::new(id);
        root.record(Deposited(amount));
        root.record(Deposited(amount));
        root
    });
    let results = join_all(roots.iter_mut().map(|root| repository.save(root))).await;
    assert_eq!(results.iter().flatten().count(), 1, "{results:?}");
    for (root, result) in roots.iter().zip(results) {
        match result {
            Ok(()) => assert_eq!(repository.get(id).await?.0, root.0),
            Err(Error::ConcurrencyConflict { aggregate, version }) => {
                assert_eq!((aggregate, version, root.pending().len()), (id.to_string(), 1, 2));
            }
            Err(other) => return Err(other.into()),
        }
    }
    assert_eq!(it.all().await?.len(), 2);
    Ok(())
}

/// A store that reports its next append as failed, if `commits` is set.
struct Unreliable {
    store: Arc<dyn EventStore>,
    commits: Mutex<Option<bool>>,
}

#[async_trait]
impl ReadOnlyEventStore for Unreliable {
    async fn has_stream(&self, stream: &str) -> Result<bool, Error> {
        self.store.has_stream(stream).await
    }

    async fn load(
        &self,
        stream: &str,
        from: u64,
        count: Option<usize>,
        matcher: &Matcher,
    ) -> Result<EventStream, Error> {
        self.store.load(stream, from, count, matcher).await
    }
}

#[async_trait]
impl EventStore for Unreliable {
    async fn create(&self, stream: &str) -> Result<(), Error> {
        self.store.create(stream).await
    }

    async fn append_to(&self, stream: &str, messages: &[Message]) -> Result<(), Error> {
        let commits = self.commits.lock().take();
        if commits != Some(false) {
            self.store.append_to(stream, messages).await?;
        }
        commits.map_or(Ok(()), |_| Err(DbError::OutcomeUnknown("cut off".into()).into()))
    }
}

/// A save fails, with or without a commit. The next save stores each event once, also if the root
/// has recorded more since then.
pub async fn a_failed_save_can_be_repeated(it: Subject) -> Result<()> {
    let store = Arc::new(Unreliable { store: it.store.clone(), commits: Mutex::default() });
    let repository = Repository::<Account>::new(store.clone(), it.stream)?;
    let mut root = Root::<Account>::new(AggregateId::random());
    for (commits, records_more) in [(false, false), (false, true), (true, false), (true, true)] {
        root.record(Deposited(1));
        root.record(Deposited(2));
        *store.commits.lock() = Some(commits);
        refused(repository.save(&mut root).await, "cut off");
        assert_eq!(root.pending().len(), 2);
        if records_more {
            root.record(Deposited(3));
        }
        repository.save(&mut root).await?;
        assert!(root.pending().is_empty());
        assert_eq!(repository.get(root.id()).await?.0, root.0);
    }
    // An old message that is recorded again is an error, and not an earlier success.
    root.record_message(&it.all().await?[0].0);
    refused(repository.save(&mut root).await, "has the message");
    assert_eq!((root.pending().len(), it.all().await?.len()), (1, 10));
    Ok(())
}

/// Ids that differ only in case are two aggregates, even if both could be read as one UUID.
pub async fn any_type_is_an_id(it: Subject) -> Result<()> {
    let uuid = "0b6f5a1e-3c52-4d7b-9a41-6f1d2c8e7a90";
    let repository = Repository::<Account, String>::new(it.store.clone(), it.stream)?;
    for (amount, id) in (1..).zip(["order/7", uuid, &uuid.to_uppercase()]) {
        assert!(repository.find(id.to_owned()).await?.is_none());
        let mut root = Root::<Account, _>::new(id.to_owned());
        root.record(Deposited(amount));
        repository.save(&mut root).await?;
        assert_eq!(repository.get(id.to_owned()).await?.0, [(1, amount)]);
    }

    let numbered = Repository::<Account, u64>::new(it.store.clone(), it.stream)?;
    for expected in [None, Some("the aggregate 7 has reached version 1")] {
        let mut root = Root::<Account, _>::new(7);
        root.record(Deposited(1));
        match expected {
            None => numbered.save(&mut root).await?,
            Some(text) => refused(numbered.save(&mut root).await, text),
        }
    }
    Ok(())
}
