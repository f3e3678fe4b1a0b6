//! The readers and writers of the crate, on a log that is dropped and created again.

use anyhow::Result;
use cluster_tests::PATIENCE;
use quire_events::db::WriteId;
use quire_events::http::Call;
use quire_events::log::{Condition, Error, Filter, Log, NewEvent};
use quire_events::projections::admin;
use tokio::time::timeout;

use super::world::{DURABLE, Kind, Store, Trap, World, stop_all};
use crate::engines::{Engine, TestDb};

async fn drop_log(test: &TestDb, name: &str) -> Result<()> {
    Call::drop_log(name, "", 0)?.answer(test.db.clone(), WriteId::random()).await?;
    Ok(())
}

/// The very same events, with the same times, are appended again. They would have the same marks.
#[tokio::test(flavor = "multi_thread")]
async fn no_handle_and_no_number_of_a_dropped_log_works() -> Result<()> {
    let engine = Engine::start("sqlite").await?;
    let test = engine.database().await?;
    let all = Filter::default;
    let events = vec![NewEvent::new("Placed", "{}"); 3];
    let old = Log::open(test.db.clone(), "orders").await?;
    old.append(events.clone()).await?;
    let marked = old.feed().head().await?;
    let cursor = old.read_after(0, all()).await?;

    drop_log(&test, "orders").await?;
    let new = Log::open(test.db.clone(), "orders").await?;
    let after = new.read_after(0, all()).await?.head();
    let if_empty = vec![Condition::Head(after), Condition::NoneSince { filter: all(), after }];
    assert_eq!(new.append_if(events.clone(), if_empty.clone()).await, Ok(6));
    let conflict = Error::Conflict { append: 0, condition: 0 };
    assert_eq!(new.append_if(events.clone(), if_empty).await, Err(conflict));

    let gone = Some(Error::Gone("orders".to_owned()));
    assert_eq!(cursor.collect().await.err(), gone);
    assert_eq!(old.append(events.clone()).await.err(), gone);
    assert_eq!(old.follow(0, all()).next().await.err(), gone);
    for position in 1..=3 {
        let lost = Some(Error::BeyondHead { position, head: 6 });
        assert_eq!(new.follow(position, all()).next().await.err(), lost);
        assert_eq!(new.read_after(position, all()).await.err(), lost);
        assert_eq!(new.read_backward(position, all()).await.err(), lost);
    }
    let lost = Error::BeyondHead { position: 3, head: 6 };
    assert_eq!(new.append_since(events, &[], marked).await, Err(lost));
    assert_eq!(new.read_after(0, all()).await?.collect().await?.len(), 3);
    Ok(())
}

/// Consumers and projectors fail, also after a restart, until an operator lets them begin again.
/// They can then even park and retry the first event, which follows a dropped number.
#[tokio::test(flavor = "multi_thread")]
async fn a_drop_stops_each_reader_until_an_operator_decides() -> Result<()> {
    let engine = Engine::start("sqlite").await?;
    let test = engine.database().await?;
    let mut world = World::open(&test, &[Store::Log], DURABLE).await?;
    world.add(&[1, 2]).await?;
    let mut tasks = world.start();
    world.all_see(&[1, 2]).await?;

    let turn = world.held.turn.write().await;
    drop_log(&test, "Log").await?;
    world.add(&[3, 4, 5]).await?;
    drop(turn);
    for reader in &mut world.readers {
        reader.feed = Log::open(test.db.clone(), "Log").await?.feed();
        reader.park_after = Some(1);
    }
    tasks.extend(world.start());
    for task in tasks {
        let error = timeout(PATIENCE, task.end()).await?.unwrap_err().to_string();
        assert!(error.contains("dropped"), "{error}");
    }
    world.all_see(&[1, 2]).await?;

    let is_projector = |kind| matches!(kind, Kind::Stream | Kind::Aggregate);
    for reader in &world.readers {
        if is_projector(reader.kind) {
            admin::reset(&*reader.home, reader.name()).await?;
            assert_eq!(admin::status(&*reader.home, reader.name()).await?.active.lag, 3);
        } else {
            reader.seek(0).await?;
        }
    }
    let all_see = async |new: &[u64]| {
        for reader in &world.readers {
            if is_projector(reader.kind) {
                reader.sees_in(2, new).await?;
            } else {
                reader.sees(&[&[1, 2], new].concat()).await?;
            }
        }
        anyhow::Ok(())
    };
    world.trap(3, Trap::Fail);
    let tasks = world.start();
    all_see(&[4, 5]).await?;
    world.heal();
    for reader in &world.readers {
        admin::retry_event(&*reader.home, reader.name(), 3).await?;
    }
    all_see(&[4, 5, 3]).await?;
    stop_all(tasks).await
}
