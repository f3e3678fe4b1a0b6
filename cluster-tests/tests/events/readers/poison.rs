//! Events that a reader cannot handle. An event's amount is also its position.

use anyhow::Result;
use quire_events::db::Dialect;
use quire_events::poison::State;
use quire_events::projections::admin;
use quire_events::schema::{create_schema, drop_schema};

use super::world::*;
use crate::engines::TestDb;
use crate::streams::bank::refused;

/// Waits until all readers have stopped at an event for this reason. Of the later events, only
/// those of the other aggregate are handled.
async fn all_stop(world: &World, at: u64, reason: &str) -> Result<()> {
    world.all_show(&format!("{at} Added stopped")).await?;
    for reader in &world.readers {
        let other = (reader.kind == Kind::Aggregate).then_some(at + 1);
        reader.sees(&Vec::from_iter((1..at).chain(other))).await?;
        let (poison, name) = (reader.poison().await, reader.name());
        assert!(poison[0].error.contains(reason), "{name}: {poison:?}");
        assert_eq!(poison[0].part.is_empty(), other.is_none(), "{name}: {poison:?}");
        assert_eq!(admin::status(&*reader.home, name).await?.active.failed, 1, "{name}");
    }
    Ok(())
}

/// A handler fails, and later a payload cannot be decoded. The operator sees each event with its
/// reason, retries the first after a fix, and skips the second. A rebuild skips it too.
pub async fn poison_stops_a_reader_until_retry_or_skip(test: TestDb) -> Result<()> {
    let world = World::open(&test, &all_or(Store::Data), DURABLE).await?;
    world.trap(2, Trap::Fail);
    world.add(&[1, 2, 3, 4]).await?;
    let tasks = world.start();
    all_stop(&world, 2, "trapped").await?;
    world.heal();
    for reader in &world.readers {
        let retried = admin::retry_event(&*reader.home, reader.name(), 2).await;
        // A reader may have tried again by itself, but a failed aggregate waits.
        assert!(retried.is_ok() || reader.kind != Kind::Aggregate, "{retried:?}");
    }
    world.all_see(&[1, 2, 3, 4]).await?;
    world.all_show("").await?;
    world.append(Item::Garbled(5)).await?;
    world.add(&[6, 7]).await?;
    all_stop(&world, 5, "invalid type").await?;
    for reader in &world.readers {
        admin::skip(&*reader.home, reader.name(), 5, "a test's event").await?;
    }
    world.all_see(&[1, 2, 3, 4, 6, 7]).await?;
    world.all_show("5 Added skipped").await?;
    for reader in &world.readers {
        let (db, name) = (&*reader.home, reader.name());
        assert!(reader.poison().await[0].error.contains("a test's event"), "{name}");
        assert_eq!(admin::status(db, name).await?.active.failed, 0, "{name}");
        if matches!(reader.kind, Kind::Stream | Kind::Aggregate) {
            assert_eq!(admin::rebuild(db, name).await?, 2);
            reader.sees_in(2, &[1, 2, 3, 4, 6, 7]).await?;
            until(2, || async { admin::status(db, name).await.unwrap().active.number }).await?;
        }
    }
    stop_all(tasks).await
}

/// Opens a world with readers that park an event after this many attempts.
async fn parking(test: &TestDb, stores: &[Store], attempts: u32) -> Result<World> {
    let mut world = World::open(test, stores, DURABLE).await?;
    world.readers.iter_mut().for_each(|reader| reader.park_after = Some(attempts));
    Ok(world)
}

/// Each reader runs twice, parks two events, and keeps the order of the others. After a fix, the
/// operator retries one of them. Its effect happens once, and no later event is repeated.
pub async fn poison_is_parked_and_retried_once(test: TestDb) -> Result<()> {
    park_and_retry(parking(&test, &all_or(Store::SharedTable), 2).await?).await
}

async fn park_and_retry(world: World) -> Result<()> {
    world.trap(2, Trap::Fail);
    world.add(&[1, 2]).await?;
    world.append(Item::Garbled(3)).await?;
    world.add(&[4, 5]).await?;
    let (first, second) = (world.start(), world.start());
    world.all_see(&[1, 4, 5]).await?;
    world.all_show("2 Added parked, 3 Added parked").await?;
    world.heal();
    for reader in &world.readers {
        let (db, name) = (&*reader.home, reader.name());
        assert!(reader.calls(2) >= 2 && reader.poison().await[0].attempts >= 2, "{name}");
        assert_eq!(admin::status(db, name).await?.active.failed, 2, "{name}");
        admin::retry_event(db, name, 2).await?;
    }
    world.all_see(&[1, 4, 5, 2]).await?;
    for reader in &world.readers {
        let (db, name) = (&*reader.home, reader.name());
        assert!(admin::retry_event(db, name, 2).await.is_err(), "{name}");
        admin::skip(db, name, 3, "garbled").await?;
    }
    world.add(&[6]).await?;
    world.all_see(&[1, 4, 5, 2, 6]).await?;
    stop_all(first).await?;
    stop_all(second).await?;
    world.all_see(&[1, 4, 5, 2, 6]).await?;
    world.all_show("3 Added skipped").await
}

/// A newer program has written an event. The readers wait for their upgrade instead of parking it.
pub async fn poison_of_a_newer_program_is_not_parked(test: TestDb) -> Result<()> {
    let world = parking(&test, &all_or(Store::Log), 1).await?;
    world.add(&[1]).await?;
    world.append(Item::TooNew(2)).await?;
    world.add(&[3, 4]).await?;
    let tasks = world.start();
    all_stop(&world, 2, "has version 2").await?;
    stop_all(tasks).await?;
    world.all_show("2 Added stopped").await
}

/// A handler cannot reach a database. That is no fault of the event, so the readers keep its
/// position.
pub async fn poison_of_an_outage_is_not_parked(test: TestDb) -> Result<()> {
    let world = parking(&test, &all_or(Store::Log), 1).await?;
    world.trap(1, Trap::Outage);
    world.add(&[1, 3]).await?;
    let tasks = world.start();
    for reader in &world.readers {
        until(true, || async { reader.calls(1) > 1 || !reader.poison().await.is_empty() }).await?;
        assert!(reader.poison().await.iter().all(|it| it.state == State::Stopped));
    }
    world.all_see(&[]).await?;
    world.heal();
    for reader in &world.readers {
        // This fails for a reader that has tried again by itself.
        let _ = admin::retry_event(&*reader.home, reader.name(), 1).await;
    }
    world.all_see(&[1, 3]).await?;
    stop_all(tasks).await
}

/// An application is upgraded before its tables. Its stores and readers work, also with poison
/// events. `create_schema` then adds the trigger that compares an event with the head.
pub async fn tables_of_version_1_work_and_are_updated(test: TestDb) -> Result<()> {
    const VERSION: &str = "SELECT MAX(version) FROM ev_schema";
    let first = match test.db.dialect() {
        Dialect::Sqlite => include_str!("../../../../crates/events/src/schema/sqlite.sql"),
        Dialect::Postgres => include_str!("../../../../crates/events/src/schema/postgres.sql"),
        Dialect::MariaDb => include_str!("../../../../crates/events/src/schema/mysql.sql"),
    };
    drop_schema(&*test.db).await?;
    for statement in first.split("\n\n") {
        test.execute(statement).await?;
    }
    park_and_retry(parking(&test, &all_or(Store::OwnTable), 2).await?).await?;
    assert_eq!(test.integer(VERSION).await?, 1);
    create_schema(&*test.db).await?;
    assert_eq!(test.integer(VERSION).await?, 2);
    let insert =
        "INSERT INTO ev_event VALUES(1, 99, NULL, 'F', NULL, NULL, NULL, 0, '', '[]', '', '')";
    refused(test.execute(insert).await, "events are append-only");
    Ok(())
}
