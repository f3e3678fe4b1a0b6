//! What an operator does with projections of both kinds.

use anyhow::Result;
use quire_events::db::Statement;
use quire_events::projections::admin::{self, Generation, Status};

use super::bank::*;
use crate::engines::TestDb;

/// Waits until only this generation is left, with these effects.
async fn only(bank: &Bank, test: &TestDb, number: u64, amounts: &[i64]) -> Result<()> {
    until(amounts.to_vec(), || bank.seen(number)).await?;
    until(vec![], || bank.seen(number - 1)).await?;
    let status = bank.status().await;
    assert_eq!((status.active.number, status.active.lag, status.building), (number, 0, None));
    let name = format!("projection:{}:{}", number - 1, bank.name());
    let count = format!("SELECT COUNT(*) FROM ev_checkpoint WHERE name = '{name}'");
    assert_eq!(test.integer(&count).await?, 0);
    Ok(())
}

/// The list shows position and lag of each projection. Requests that are not possible are refused.
pub async fn the_list_shows_position_and_lag(test: TestDb) -> Result<()> {
    let (db, mut all) = (&*test.db, Vec::new());
    assert_eq!(admin::list(db).await?, []);
    for kind in KINDS {
        let mut bank = Bank::open(&test, kind, &[1, 2, -3]).await?;
        bank.report.can_rebuild = false;
        bank.run().await?;
        bank.append(1, &[4, 5]).await?;
        let name = bank.name().to_owned();
        for refused in [admin::reset(db, &name).await, admin::rebuild(db, &name).await] {
            assert!(refusal(refused).contains("can_rebuild"));
        }
        let aggregate_type = (kind == Kind::Aggregate).then(|| "account".to_owned());
        let active = Generation { number: 1, position: 2, lag: 2, failed: 0 };
        let stream = name.clone();
        all.insert(0, Status { name, stream, aggregate_type, head: 5, active, building: None });
        assert_eq!((&bank.status().await, bank.retry().await?), (&all[0], 0));
    }
    assert_eq!(admin::list(db).await?, all);
    for text in [
        refusal(admin::status(db, "x").await),
        refusal(admin::failures(db, "x").await),
        refusal(admin::retry(db, "x", None).await),
        refusal(admin::reset(db, "x").await),
        refusal(admin::rebuild(db, "x").await),
    ] {
        assert_eq!(text, "goengine: there is no projection x");
    }
    Ok(())
}

/// The next run serves a reset or a rebuild. A reset empties the state at once, and ends a rebuild.
pub async fn a_run_serves_resets_and_rebuilds(test: TestDb) -> Result<()> {
    for kind in KINDS {
        let bank = Bank::open(&test, kind, &[1, 2]).await?;
        let (db, name) = (&*test.db, bank.name());
        bank.run().await?;
        assert_eq!([admin::rebuild(db, name).await?, admin::rebuild(db, name).await?], [2, 2]);
        let building = Generation { number: 2, position: 0, lag: 2, failed: 0 };
        assert_eq!(bank.status().await.building, Some(building));
        assert_eq!(bank.state(0).await?, (2, 2, 3));
        bank.run().await?;
        only(&bank, &test, 2, &[1, 2]).await?;
        assert_eq!([admin::rebuild(db, name).await?, admin::reset(db, name).await?], [3, 4]);
        assert_eq!(bank.state(0).await?, (0, 0, 0));
        bank.run().await?;
        only(&bank, &test, 4, &[1, 2]).await?;
        assert_eq!((bank.state(0).await?, bank.seen(2).await), ((2, 2, 3), vec![]));
    }
    Ok(())
}

/// A projector swaps the generations between the read and the write of a request.
pub async fn a_request_outlasts_the_end_of_a_rebuild(test: TestDb) -> Result<()> {
    let bank = Bank::open(&test, Kind::Aggregate, &[1]).await?;
    let (db, name) = (Spy::new(test.db.clone()), bank.name());
    let swap =
        || Some(Statement::new("UPDATE ev_projection SET generation = building, building = 0"));
    bank.run().await?;
    assert_eq!(admin::rebuild(&*db, name).await?, 2);

    *db.overtaking.lock() = swap();
    assert_eq!(admin::rebuild(&*db, name).await?, 3);
    *db.overtaking.lock() = swap();
    assert_eq!(admin::reset(&*db, name).await?, 4);
    Ok(())
}

/// During a rebuild, a listening projector keeps the old generation readable and up to date. Then
/// it swaps them. A reset refuses the commit of a handler that is still running.
pub async fn a_listening_projector_rebuilds_side_by_side(test: TestDb) -> Result<()> {
    for kind in KINDS {
        let bank = Bank::open(&test, kind, &[1, 2]).await?;
        let task = bank.listen()?;
        bank.reaches(0, (2, 2, 3)).await?;
        let release = bank.hold(2);
        admin::rebuild(&*test.db, bank.name()).await?;
        bank.called(2, 2).await?;
        bank.append(0, &[3]).await?;
        bank.reaches(0, (3, 3, 6)).await?;
        assert_eq!((bank.status().await.active.number, bank.seen(1).await), (1, vec![1, 2, 3]));
        release.cancel();
        only(&bank, &test, 2, &[1, 2, 3]).await?;
        let release = bank.hold(4);
        bank.append(0, &[4]).await?;
        bank.called(4, 1).await?;
        admin::reset(&*test.db, bank.name()).await?;
        until(vec![], || bank.seen(2)).await?;
        release.cancel();
        only(&bank, &test, 3, &[1, 2, 3, 4]).await?;
        task.stop().await?;
        assert_eq!((bank.state(0).await?, bank.seen(2).await), ((4, 4, 10), vec![]));
    }
    Ok(())
}

/// A new generation fails, so the old one stays in use. After a retry, the rebuild is finished.
pub async fn a_failing_generation_is_not_swapped_in(test: TestDb) -> Result<()> {
    for kind in KINDS {
        let bank = Bank::open(&test, kind, &[1, 2]).await?;
        bank.run().await?;
        bank.trap(2, POISON);
        admin::rebuild(&*test.db, bank.name()).await?;
        bank.append(0, &[3]).await?;
        bank.run().await?;
        let (status, failures) = (bank.status().await, admin::failures(&*test.db, bank.name()));
        assert_eq!(status.active, Generation { number: 1, position: 3, lag: 0, failed: 0 });
        assert_eq!(status.building, Some(Generation { number: 2, position: 1, lag: 2, failed: 1 }));
        assert_eq!(Vec::from_iter(failures.await?.iter().map(|it| it.generation)), [2]);
        let task = bank.listen()?;
        bank.append(0, &[4]).await?;
        bank.reaches(0, (4, 4, 10)).await?;
        assert_eq!(bank.status().await.active.number, 1);
        bank.report.traps.lock().clear();
        bank.retry().await?;
        only(&bank, &test, 2, &[1, 2, 3, 4]).await?;
        task.stop().await?;
    }
    Ok(())
}

/// One aggregate has an unreadable event, so a rebuild cannot end. The other aggregate goes
/// on in the active generation. The operator and the metrics learn of the event.
pub async fn a_failing_rebuild_holds_no_aggregate_up(test: TestDb) -> Result<()> {
    let bank = Bank::open(&test, Kind::Aggregate, &[1]).await?;
    bank.run().await?;
    bank.append_flag("deposited").await?;
    admin::rebuild(&*test.db, bank.name()).await?;
    bank.append(0, &[3]).await?;
    assert!(refusal(bank.run().await).contains("deposited"));
    let active = Generation { number: 1, position: 3, lag: 1, failed: 1 };
    assert_eq!((bank.status().await.active, bank.seen(1).await), (active, vec![1, 3]));
    let poison = admin::poison(&*test.db, bank.name()).await?;
    let shown = Vec::from_iter(poison.iter().map(|it| (it.generation, it.position, &*it.kind)));
    assert_eq!(shown, [(1, 2, "deposited"), (2, 2, "deposited")]);
    assert_eq!(bank.metrics.lines("poison")[0], "poison 2 deposited stopped");
    Ok(())
}
