//! An operator restores a backup while the program runs.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use cluster_tests::PATIENCE;
use quire_events::db::{Batch, DbError, WriteId};
use quire_events::lease::{self, Lease, LeaseOptions};
use quire_events::log::{Condition, Error, Filter, Log, NewEvent};
use quire_events::persistence::{self, DataStoreSet, Operation, SqlProvider};
use quire_events::projections::{
    self, AggregateId, CancellationToken, EventStore as _, ReadOnlyEventStore as _, Repository,
    Root,
};

use super::backup::Backup;
use super::world::*;
use crate::engines::TestDb;
use crate::paused::envelope;
use crate::streams::bank::{Account, Deposited, deposit, sql_stores};

fn events(count: usize) -> Vec<NewEvent> {
    vec![NewEvent::new("E", "{}"); count]
}

/// The events 3 and 4 are lost. Before any reader looks, three new events take their numbers and
/// one more. A checkpoint that was restored with the events leads to exactly the new history. The
/// other readers report the restore at each run, until the program chooses their position.
pub async fn a_restore_makes_no_reader_skip_an_event(test: TestDb) -> Result<()> {
    let world = World::open(&test, STORES, KINDS).await?;
    world.add(&[1, 2]).await?;
    let tasks = world.start();
    world.all_see(&[1, 2]).await?;
    // So the backup holds no lease that would have to expire.
    stop_all(tasks).await?;
    let (backup, tasks) = (world.backup().await?, world.start());
    world.add(&[3, 4]).await?;
    world.all_see(&[1, 2, 3, 4]).await?;
    let turn = world.held.turn.write().await;
    backup.restore(&test).await?;
    world.add(&[5, 6, 7]).await?;
    drop(turn);
    for (reader, mut task) in world.readers.iter().zip(tasks) {
        let mut history = vec![1, 2, 5, 6, 7];
        if !LOCAL.contains(&reader.kind) {
            for ended in [task.end().await, reader.start().end().await] {
                let error: Error = ended.err().context("a run has succeeded")?.downcast()?;
                assert_eq!(error, Error::BeyondHead { position: 4, head: 5 }, "{}", reader.name());
            }
            reader.seek(2).await?;
            (task, history) = (reader.start(), vec![1, 2, 3, 4, 5, 6, 7]);
        }
        reader.sees(&history).await?;
        task.stop().await?;
    }
    Ok(())
}

/// A backup is taken while the readers work, so it has their fences. They go on to a later event,
/// and are working on that event when it is lost. Its effects are never committed.
pub async fn a_restore_refuses_the_effects_of_lost_events(test: TestDb) -> Result<()> {
    let world = World::open(&test, &all_or(Store::OwnTable), LOCAL).await?;
    let (kept, lost) = (CancellationToken::new(), CancellationToken::new());
    world.trap(1, Trap::Hold(kept.clone()));
    world.trap(3, Trap::Hold(lost.clone()));
    world.add(&[1]).await?;
    let tasks = world.start();
    until(true, || async { world.readers.iter().all(|it| it.calls(1) > 0) }).await?;
    let backup = world.backup().await?;
    world.add(&[3]).await?;
    kept.cancel();
    until(true, || async { world.readers.iter().all(|it| it.calls(3) > 0) }).await?;
    let turn = world.held.turn.write().await;
    backup.restore(&test).await?;
    world.add(&[4, 5]).await?;
    drop(turn);
    lost.cancel();
    stop_all(tasks).await?;
    // The backup's leases would have to expire.
    for held in lease::list(&*test.db).await? {
        lease::revoke(&*test.db, &held.name).await?;
    }
    let tasks = world.start();
    world.all_see(&[1, 4, 5]).await?;
    world.all_show("").await?;
    stop_all(tasks).await
}

/// Two followers have read a lost event. One looks at once, and both look after the log has grown
/// again. Neither goes on.
pub async fn a_restore_stops_a_follower_for_good(test: TestDb) -> Result<()> {
    let log = Log::open(test.db.clone(), "a").await?;
    let backup = Backup::take(&test).await?;
    log.append(events(1)).await?;
    let (mut early, mut late) =
        (log.follow(0, Filter::default()), log.follow(0, Filter::default()));
    assert_eq!(early.next().await?, late.next().await?);
    backup.restore(&test).await?;
    // Not every engine wakes its watches at a restore.
    let mut wake = Batch::from(log.table().select_head());
    wake.topics.push(log.table().topic());
    test.db.write(&WriteId::random(), wake).await?;
    assert_eq!(early.next().await, Err(Error::BeyondHead { position: 1, head: 0 }));
    log.append(events(2)).await?;
    for _ in 0..2 {
        assert!(matches!(early.next().await, Err(Error::BeyondHead { position: 1, .. })));
        assert_eq!(late.next().await, Err(Error::BeyondHead { position: 1, head: 2 }));
    }
    Ok(())
}

/// A writer has decided on an event that is lost. Its version and its position are refused. Only a
/// plain append allows a gap in the versions.
pub async fn a_restore_fails_the_conditions_of_appends(test: TestDb) -> Result<()> {
    let (log, all) = (Log::open(test.db.clone(), "a").await?, [Filter::default()]);
    assert_eq!(log.append_to("order", "7", 0, events(2)).await?, 2);
    let (backup, kept) = (Backup::take(&test).await?, log.feed().head().await?);
    assert_eq!(log.append_to("order", "7", 2, events(1)).await?, 3);
    let lost = log.feed().head().await?;
    backup.restore(&test).await?;
    for version in [0, 1, 3] {
        let refused = log.append_to("order", "7", version, events(1)).await;
        assert!(matches!(refused, Err(Error::VersionTaken(_))), "{version}: {refused:?}");
    }
    let none_since = vec![Condition::NoneSince { filter: Filter::default(), after: 3 }];
    let conflict = Err(Error::Conflict { append: 0, condition: 0 });
    assert_eq!(log.append_if(events(1), none_since).await, conflict);
    for _ in 0..2 {
        let refused = log.append_since(events(1), &all, lost).await;
        assert!(matches!(refused, Err(Error::BeyondHead { position: 3, .. })), "{refused:?}");
        log.append_since(events(1), &[Filter::types(["other"])], kept).await?;
    }
    assert_eq!(log.append_since(events(1), &all, kept).await, conflict);
    assert_eq!(log.append(vec![NewEvent::new("E", "{}").source("order", "7", 9)]).await?, 5);
    assert_eq!(log.append_to("order", "7", 9, events(1)).await?, 6);
    Ok(())
}

/// An aggregate was loaded with a version that is lost. Its save fails, and leaves no gap.
pub async fn a_restore_outdates_a_loaded_aggregate(test: TestDb) -> Result<()> {
    for (stream, store) in sql_stores(&test) {
        store.create(stream).await?;
        let repository = Repository::<Account>::new(Arc::new(store), stream)?;
        let mut root = Root::<Account>::new(AggregateId::random());
        root.record(Deposited(1));
        repository.save(&mut root).await?;
        let backup = Backup::take(&test).await?;
        root.record(Deposited(2));
        repository.save(&mut root).await?;
        backup.restore(&test).await?;
        root.record(Deposited(3));
        let saved = repository.save(&mut root).await;
        assert!(matches!(saved, Err(projections::Error::ConcurrencyConflict { .. })), "{saved:?}");
        assert_eq!(repository.get(root.id()).await?.0, [(1, 1)]);
    }
    Ok(())
}

/// A stream is newer than the backup. A store that has used it can create it again, with or without
/// a failed append before.
pub async fn a_restore_lets_a_stream_be_created_again(test: TestDb) -> Result<()> {
    let (backup, stores) = (Backup::take(&test).await?, sql_stores(&test));
    for round in 0..3 {
        for (stream, store) in &stores {
            if round == 1 {
                let refused = store.append_to(stream, &[deposit(1)]).await;
                let is_unknown = matches!(refused, Err(projections::Error::UnknownStream(_)));
                assert!(is_unknown && !store.has_stream(stream).await?, "{stream}: {refused:?}");
            }
            store.create(stream).await?;
            store.append_to(stream, &[deposit(1)]).await?;
            assert_eq!(store.last_number(stream).await?, 1);
        }
        if round < 2 {
            backup.restore(&test).await?;
        }
    }
    Ok(())
}

/// Another system has seen a fence's number. The next owner after a restore has a higher one.
pub async fn a_restore_repeats_no_fence(test: TestDb) -> Result<()> {
    let (backup, options) = (Backup::take(&test).await?, LeaseOptions::default());
    let lost = Lease::acquire(test.db.clone(), "a", &options).await?.context("it is held")?;
    backup.restore(&test).await?;
    let next = Lease::acquire(test.db.clone(), "a", &options).await?.context("it is held")?;
    assert!(next.fence().number() > lost.fence().number());
    Ok(())
}

/// A data store keeps its fence in a restore, but loses an event. It fails, and its set opens it
/// again.
pub async fn a_restore_ends_a_data_store(test: TestDb) -> Result<()> {
    let lock = LeaseOptions { ttl: PATIENCE, ..LeaseOptions::default() };
    let set = DataStoreSet::new(Arc::new(SqlProvider::new(test.db.clone()).lock(lock)));
    let save = |id: &str| persistence::Batch::from(Operation::save_event(envelope(id)));
    let store = set.get("app").await?;
    store.persist(save("a")).await?;
    let backup = Backup::take(&test).await?;
    store.persist(save("b")).await?;
    backup.restore(&test).await?;
    for _ in 0..2 {
        match store.persist(save("c")).await {
            Err(persistence::Error::LockNotRenewed(DbError::Refused(why))) => {
                assert!(why.contains("restored"), "{why}");
            }
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(set.get("app").await?.persist(save("c")).await?.event_offsets["c"], 1);
    Ok(set.close().await?)
}
