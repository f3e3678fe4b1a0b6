//! The conductor's log without plug-ins.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::Result;
use futures::StreamExt as _;
use futures::channel::mpsc;
use quire_events::conductor::{Db, Error, Event, Listener as _, Plugins, Reader as _, Writer as _};
use quire_events::db::Statement;

use super::probes::{append_at, event, fill, projection, refusal, start};
use crate::engines::TestDb;

async fn version(db: &Db) -> Result<u64, Error> {
    db.tx_read_only(|tx| tx.read_system_version()).await
}

async fn read(db: &Db, at: u64, reverse: bool, count: usize) -> Result<Vec<Event>, Error> {
    db.tx_read_only(|tx| tx.read_events(at, reverse, count)).await
}

/// `testdb`: an event is stored as given, except for its version. An append that assumes a version
/// that is too low or too high keeps nothing and leaves no gap.
pub async fn an_append_needs_the_right_version(test: TestDb) -> Result<()> {
    let db = Db::open(test.another()).await?;
    assert_eq!(version(&db).await?, 0);
    let time = UNIX_EPOCH + Duration::from_micros(1_234_567);
    let given = Event { version: 77, time, revision_vcs: "r\"1".into(), ..event("ä") };
    assert_eq!(append_at(&db, 0, given.clone()).await?, 1);
    for assumed in [0, 2, u64::MAX] {
        assert_eq!(refusal(append_at(&db, assumed, event("x")).await), "version mismatch");
    }
    assert!(refusal(append_at(&db, 1, Event::new("Note", "{")).await).contains("no JSON"));
    assert_eq!(read(&db, 0, false, 9).await?, [Event { version: 1, ..given }]);
    assert_eq!(append_at(&db, 1, event("b")).await?, 2);
    assert_eq!(version(&Db::open_named(test.another(), "other").await?).await?, 0);
    Ok(())
}

/// Four tasks with connections of their own try to append each version. Exactly one wins.
pub async fn one_appender_wins_each_version(test: TestDb) -> Result<()> {
    let db = Db::open(test.another()).await?;
    for assumed in 0..4 {
        let tasks = ["a", "b", "c", "d"].map(|name| {
            let db = db.clone();
            (name, tokio::spawn(async move { append_at(&db, assumed, event(name)).await }))
        });
        let mut won = Vec::new();
        for (name, task) in tasks {
            match task.await? {
                Err(Error::VersionMismatch) => {}
                version => won.push((version?, event(name).payload)),
            }
        }
        let stored = read(&db, assumed + 1, false, 9).await?.into_iter();
        assert_eq!(won, stored.map(|it| (it.version, it.payload)).collect::<Vec<_>>());
        assert_eq!(version(&db).await?, assumed + 1);
    }
    Ok(())
}

/// A closure appends, and then fails or panics. The caller gets that error or panic, and the next
/// event has version 1.
pub async fn an_error_or_a_panic_rolls_back(test: TestDb) -> Result<()> {
    let db = Db::open(test.another()).await?;
    for panics in [false, true] {
        let db = db.clone();
        let task = tokio::spawn(async move {
            db.tx_rw(|tx| {
                Box::pin(async move {
                    tx.append_event(0, event("a")).await?;
                    assert!(!panics, "this panic is a part of the test");
                    Err::<(), _>(anyhow::anyhow!("my own error"))
                })
            })
            .await
        });
        match task.await {
            Ok(result) => assert_eq!((panics, &*refusal(result)), (false, "my own error")),
            Err(error) => assert!(panics && error.is_panic()),
        }
    }
    assert_eq!(append_at(&db, 0, event("b")).await?, 1);
    Ok(())
}

/// The application runs UPDATE and DELETE on the events. The database refuses both.
pub async fn stored_events_cannot_be_changed(test: TestDb) -> Result<()> {
    let db = Db::open(test.another()).await?;
    fill(&db, "a").await?;
    let before = read(&db, 1, false, 9).await?;
    for sql in ["UPDATE ev_event SET type = 'x'", "DELETE FROM ev_event"] {
        let text = refusal(db.tx_rw(|tx| tx.run(Statement::new(sql).into())).await);
        assert!(text.contains("events are append-only"), "{text}");
    }
    assert_eq!(read(&db, 1, false, 9).await?, before);
    Ok(())
}

/// Reads begin at, inside and beyond the ends of a log. The event after a version is the next one,
/// which the original left to chance.
pub async fn reads_are_ordered_and_stop_at_the_ends(test: TestDb) -> Result<()> {
    let db = Db::open(test.another()).await?;
    fill(&db, "c b a").await?;
    for (at, reverse, count, expected) in [
        (0, false, 9, &[1, 2, 3][..]),
        (2, false, 1, &[2]),
        (1, false, 0, &[]),
        (4, false, 9, &[]),
        (u64::MAX, false, 9, &[]),
        (0, true, 9, &[]),
        (2, true, usize::MAX, &[2, 1]),
        (4, true, 2, &[3, 2]),
        (u64::MAX, true, 1, &[3]),
    ] {
        let events = read(&db, at, reverse, count).await?;
        let versions: Vec<_> = events.iter().map(|it| it.version).collect();
        assert_eq!(versions, expected, "at {at}, reverse {reverse}");
    }
    for (version, expected) in [
        (0, [None, Some(1)]),
        (1, [Some(1), Some(2)]),
        (3, [Some(3), None]),
        (u64::MAX, [None, None]),
    ] {
        let at = db.tx_read_only(|tx| tx.read_event_at_version(version)).await?;
        let after = db.tx_read_only(|tx| tx.read_event_after_version(version)).await?;
        assert_eq!([at, after].map(|it| it.map(|it| it.version)), expected);
    }
    Ok(())
}

/// A read-only transaction does not see a later append. Unlike the original, it refuses a write.
pub async fn a_read_only_transaction_sees_one_state_and_cannot_write(test: TestDb) -> Result<()> {
    let (db, other) = (Db::open(test.another()).await?, &Db::open(test.another()).await?);
    let versions = db.tx_read_only(|tx| {
        Box::pin(async move {
            let before = tx.read_system_version().await?;
            fill(other, "a").await?;
            anyhow::Ok([before, tx.read_system_version().await?])
        })
    });
    assert_eq!(versions.await?, [0, 0]);
    for sql in ["UPDATE ev_log SET head = 9", "WITH t AS (SELECT 1) UPDATE ev_log SET head = 9"] {
        refusal(db.tx_read_only(|tx| tx.read(Statement::new(sql))).await);
    }
    assert_eq!(version(&db).await?, 1);
    Ok(())
}

/// Setting the version of an unknown projection fails, where the original did nothing. A known
/// projection takes any version, and a second initialisation keeps it.
pub async fn a_projection_needs_its_first_version(test: TestDb) -> Result<()> {
    let db = Db::open(test.another()).await?;
    assert_eq!(
        refusal(db.tx_rw(|tx| tx.set_projection_version(-7, 1)).await),
        "projection -7 has no version: call init_projection_version"
    );
    assert_eq!(projection(&db, -7).await?, None);
    assert_eq!(db.tx_rw(|tx| tx.init_projection_version(-7)).await?, 0);
    for version in [5, 5, 2] {
        db.tx_rw(|tx| tx.set_projection_version(-7, version)).await?;
        assert_eq!(db.tx_rw(|tx| tx.init_projection_version(-7)).await?, version);
    }
    assert_eq!([projection(&db, -7).await?, projection(&db, 7).await?], [Some(2), None]);
    Ok(())
}

/// A listener reports each later event of another process. It ends with the error of its callback.
pub async fn the_listener_reports_each_event(test: TestDb) -> Result<()> {
    let (db, other) = (Db::open(test.another()).await?, Db::open(test.another()).await?);
    fill(&other, "a").await?;
    let (sender, mut reports) = mpsc::unbounded();
    let task = tokio::spawn(async move {
        let mut on_ready = || sender.unbounded_send(None).unwrap();
        let mut on_inserted = |version| {
            sender.unbounded_send(Some(version)).unwrap();
            if version < 3 { Ok(()) } else { Err(Error::NoMoreEvents) }
        };
        db.listen_event_inserted(&mut on_ready, &mut on_inserted).await
    });
    assert_eq!(reports.next().await, Some(None));
    fill(&other, "b c d").await?;
    assert!(matches!(task.await?, Error::NoMoreEvents));
    assert_eq!(reports.collect::<Vec<_>>().await, [Some(2), Some(3)]);
    Ok(())
}

/// `TestEventIterator`: each row has a start, the counts of its calls, and their results.
pub async fn the_iterator_moves_in_both_directions(test: TestDb) -> Result<()> {
    let conductor = start(test.another(), Plugins::default()).await?;
    assert_eq!(refusal(conductor.events(-1).await?.next(-1).await), "no more events");
    fill(conductor.db(), "a b c d e f g").await?;
    let mut reused = conductor.events(0).await?;
    for (first, counts, expected) in [
        (0, &[2, 4, 9, 1][..], "12, 3456, 7, no more events"),
        (1, &[1], "1"),
        (-1, &[9, 1], "7, no more events"),
        (3, &[2], "34"),
        (8, &[1], "no more events"),
        (-1, &[-9, -1, 1], "7654321, no more events, 1"),
        (-1, &[-3, 3], "765, 456"),
        (4, &[-2], "43"),
        (2, &[0, 1], ", 2"),
        (i64::MAX, &[isize::MAX, isize::MIN], "no more events, 7654321"),
    ] {
        reused.reset(first).await?;
        let mut new = conductor.events(first).await?;
        for events in [&mut new, &mut reused] {
            let mut results = Vec::new();
            for count in counts {
                results.push(match events.next(*count).await {
                    Ok(page) => page.iter().map(|it| it.version.to_string()).collect(),
                    Err(error) => error.to_string(),
                });
            }
            assert_eq!(results.join(", "), expected, "from {first}");
        }
    }
    Ok(())
}
