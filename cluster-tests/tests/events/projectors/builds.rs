//! Two builds of one projection. The old one handles deposits, and the new one credits too.

use anyhow::Result;
use quire_base::{Randomness as _, SplitMix};
use quire_events::db::{self, PoolOptions};
use quire_events::payload::Registry;
use quire_events::projections::{
    CancellationToken, EventStore as _, Message, SqlEventStore, StreamProjector, admin,
};

use super::bank::*;
use crate::engines::TestDb;

const OLD: &[&str] = &["deposited"];
const NEW: &[&str] = &["deposited", "credited"];

impl Bank {
    fn build(&mut self, handled: &'static [&'static str]) -> &mut Bank {
        self.report.handled = handled;
        self
    }

    async fn passed(&self) -> Vec<(String, u64, u64)> {
        let all = admin::passed(&*self.db, self.name()).await.unwrap();
        all.into_iter().map(|it| (it.kind, it.events, it.doubtful)).collect()
    }

    async fn standing_back(&self, count: usize) -> Result<()> {
        until(count, || async { admin::standing_back(&*self.db, self.name()).await.unwrap() }).await
    }

    /// Lets time pass, in which the leases and the rows of killed projectors end.
    async fn catches_up(&self) -> Result<()> {
        until(0, || async {
            self.clock.advance(self.options.lease.ttl / 4);
            self.status().await.active.lag
        })
        .await
    }

    /// Appends what only another program can write: a truth value under this name, for account 1.
    pub async fn append_flag(&self, name: &str) -> Result<()> {
        let other =
            SqlEventStore::new(self.db.clone(), Registry::default().register::<bool>(name)?);
        let message = Message::new(true).with_aggregate("account", id(1), 1);
        Ok(other.append_to(self.name(), &[message]).await?)
    }

    /// Appends a deposit and a credit for each number, to three accounts.
    async fn append_pairs(&self, numbers: std::ops::RangeInclusive<i64>) -> Result<()> {
        for number in numbers {
            self.append(u128::from(number.unsigned_abs() % 3), &[number, -number]).await?;
        }
        Ok(())
    }
}

fn credits(events: u64) -> Vec<(String, u64, u64)> {
    vec![("credited".to_owned(), events, 0)]
}

/// A deployment loses no event. After its rollback, the old build goes on without any wait.
pub async fn an_old_build_stands_back_while_a_new_one_runs(test: TestDb) -> Result<()> {
    for kind in KINDS {
        let mut bank = Bank::open(&test, kind, &[]).await?;
        let old = [bank.build(OLD).listen()?, bank.listen()?];
        let new = bank.build(NEW).listen()?;
        bank.standing_back(2).await?;
        bank.append_pairs(1..=20).await?;
        until(40, || async { bank.seen(1).await.len() }).await?;
        assert_eq!(bank.passed().await, []);

        new.stop().await?;
        bank.append_pairs(21..=23).await?;
        until(43, || async { bank.seen(1).await.len() }).await?;
        until(credits(3), || bank.passed()).await?;
        for task in old {
            task.stop().await?;
        }
    }
    Ok(())
}

/// The old build's registry lacks the new types. Only the one that the new build handles is missed.
pub async fn a_type_that_the_old_build_does_not_know_stalls_nothing(test: TestDb) -> Result<()> {
    for kind in KINDS {
        let mut bank = Bank::open(&test, kind, &[1]).await?;
        bank.build(NEW).run().await?;
        bank.append_flag("frozen").await?;
        bank.append(0, &[-2, 3]).await?;

        let deposits = Registry::default().register::<Deposited>("deposited")?;
        bank.store = SqlEventStore::new(test.db.clone(), deposits);
        bank.build(OLD).run().await?;
        assert_eq!((bank.seen(1).await, bank.passed().await), (vec![1, 3], credits(1)));
    }
    Ok(())
}

/// The status names them until a rebuild has brought them in, or the operator does without them.
pub async fn a_new_type_names_the_events_before_it(test: TestDb) -> Result<()> {
    for kind in KINDS {
        let mut bank = Bank::open(&test, kind, &[]).await?;
        bank.append_pairs(1..=5).await?;
        bank.build(OLD).run().await?;
        assert_eq!(bank.passed().await, []);
        bank.append_pairs(6..=7).await?;
        bank.build(NEW).run().await?;
        assert_eq!(bank.passed().await, credits(5));

        // The application gives the type up for a time, and hears of that when it needs it again.
        admin::accept_passed(&*bank.db, bank.name()).await?;
        bank.append_pairs(8..=8).await?;
        bank.build(OLD).run().await?;
        assert_eq!(bank.passed().await, []);
        bank.build(NEW).run().await?;
        assert_eq!(bank.passed().await, credits(1));

        admin::rebuild(&*bank.db, bank.name()).await?;
        bank.run().await?;
        assert_eq!((bank.passed().await, bank.seen(2).await.len()), (vec![], 16));
        let old_rows = format!(
            "SELECT COUNT(*) FROM ev_checkpoint WHERE name LIKE 'projection:%:1:{}'",
            bank.name()
        );
        assert_eq!(test.integer(&old_rows).await?, 0);
    }
    Ok(())
}

/// A projector of 0.16 moves a checkpoint, and writes nothing else.
pub async fn what_a_projector_without_tallies_takes_is_in_doubt(test: TestDb) -> Result<()> {
    for kind in KINDS {
        let mut bank = Bank::open(&test, kind, &[1, -1]).await?;
        bank.build(NEW).run().await?;
        bank.append(0, &[2, -2, -3]).await?;
        let part = if kind == Kind::Stream { String::new() } else { id(0).to_string() };
        let row = format!("name = 'projection:1:{}' AND part = '{part}'", bank.name());
        test.execute(&format!("UPDATE ev_checkpoint SET position = 3, scanned_to = 5 WHERE {row}"))
            .await?;

        let expected = [("credited".to_owned(), 0, 2), ("deposited".to_owned(), 0, 1)];
        assert_eq!(bank.passed().await, expected);
        bank.append(0, &[4]).await?;
        bank.run().await?;
        assert_eq!(bank.passed().await, expected);
        admin::accept_passed(&*bank.db, bank.name()).await?;
        bank.run().await?;
        assert_eq!(bank.passed().await, []);

        // Where only 0.16 has worked, the events after the last handled one tell of a new type.
        bank.append(0, &[-5]).await?;
        bank.build(OLD).run().await?;
        test.execute("DELETE FROM ev_checkpoint WHERE name LIKE 'projection:passed:%' OR name LIKE 'projection:mark:%'").await?;
        bank.build(NEW).run().await?;
        assert_eq!(bank.passed().await, credits(1));
    }
    Ok(())
}

pub async fn a_parked_event_waits_for_a_build_that_handles_it(test: TestDb) -> Result<()> {
    let mut bank = Bank::open(&test, Kind::Stream, &[-1, 2]).await?;
    bank.trap(-1, Trap::FailOnce);
    let new = StreamProjector::new(
        bank.store.clone(),
        bank.build(NEW).report.clone(),
        bank.options.clone(),
    )?;
    new.park_after(1).run(&CancellationToken::new()).await?;
    admin::retry_event(&*bank.db, bank.name(), 1).await?;
    bank.build(OLD).run().await?;
    bank.build(NEW).run().await?;
    assert_eq!((bank.seen(1).await, bank.passed().await), (vec![-1, 2], vec![]));
    Ok(())
}

/// Both builds are started and killed at random, while events arrive. A killed new build holds the
/// old one up only until its row has ended.
pub async fn killed_builds_leave_each_event_handled_or_named(test: TestDb) -> Result<()> {
    const ROUNDS: i64 = 12;
    for kind in KINDS {
        let (mut bank, random) = (Bank::open(&test, kind, &[]).await?, SplitMix::new(7));
        bank.build(NEW).run().await?;
        let mut running = vec![bank.build(OLD).listen()?];
        for round in 0..ROUNDS {
            let handled = if random.next_u64() % 2 == 0 { OLD } else { NEW };
            running.push(bank.build(handled).listen()?);
            bank.append_pairs(3 * round + 1..=3 * round + 3).await?;
            bank.crash(running.remove(random.next_u64() as usize % 2)).await;
            if round % 3 == 0 {
                bank.catches_up().await?;
            }
        }
        bank.catches_up().await?;
        running.remove(0).stop().await?;

        let seen = bank.seen(1).await;
        assert!(seen.is_sorted_by(|a, b| a < b), "an event was handled twice: {seen:?}");
        let handled_credits = seen.iter().filter(|amount| **amount < 0).count();
        assert_eq!(seen.len() - handled_credits, 3 * ROUNDS as usize);
        let missing = 3 * ROUNDS as u64 - handled_credits as u64;
        assert_eq!(bank.passed().await, if missing == 0 { vec![] } else { credits(missing) });
    }
    Ok(())
}

#[tokio::test]
async fn the_stored_tallies_are_read() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("shop.db");
    let db = db::sqlite(&file, PoolOptions::default());
    quire_events::schema::create_schema(&*db).await?;
    rusqlite::Connection::open(&file)?
        .execute_batch(include_str!("../../../data/projection-builds-1.sql"))?;

    let passed = admin::passed(&*db, "report").await?;
    let counts: Vec<_> = passed.iter().map(|it| (&*it.kind, it.events, it.doubtful)).collect();
    assert_eq!(
        (counts, admin::standing_back(&*db, "report").await?),
        (vec![("credited", 1, 1)], 1)
    );
    Ok(())
}
