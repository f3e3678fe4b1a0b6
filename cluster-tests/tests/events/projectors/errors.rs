//! Handlers that fail, and the actions after that.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use anyhow::Result;
use quire_events::BoxError;
use quire_events::db::Statement;
use quire_events::projections::{
    CancellationToken, Effects, ProjectionErrorAction as Action, StreamProjector, admin,
};

use super::bank::*;
use crate::engines::TestDb;

/// TestWrapProjectionHandlerToTrapError: errors and panics become a handler's error. The failed
/// call leaves neither state nor effects.
pub async fn errors_and_panics_are_trapped(test: TestDb) -> Result<()> {
    let bank = Bank::open(&test, Kind::Stream, &[1, 2, 3]).await?;
    for (trap, cause) in [
        (Trap::Always(|_| resume_unwind(Box::new(BoxError::from("crazy")))), "crazy)"),
        (Trap::Always(|_| resume_unwind(Box::new("evil"))), "evil)"),
        (Trap::Always(|_| resume_unwind(Box::new("evil".to_owned()))), "evil)"),
        (Trap::Always(|_| resume_unwind(Box::new(Credited(1)))), "unknown panic: "),
        (Trap::Always(|_| Err("world".into())), "world)"),
    ] {
        bank.trap(2, trap);
        let text = refusal(bank.run().await);
        let start = format!("goengine: the projection handler returned with an error. ({cause}");
        assert!(text.starts_with(&start), "{text}");
        assert_eq!((bank.state(0).await?, bank.seen(1).await), ((1, 1, 1), vec![1]));
    }
    bank.trap(2, Trap::Always(|_| Ok(())));
    bank.run().await?;
    assert_eq!((bank.state(0).await?, bank.status().await.active.failed), ((3, 3, 6), 0));
    Ok(())
}

/// The callback gets the cause and the notification, and chooses the action. None skips the event.
pub async fn the_callback_chooses_the_action(test: TestDb) -> Result<()> {
    for kind in KINDS {
        for action in [Action::Fail, Action::Retry, Action::IgnoreError] {
            let mut bank = Bank::open(&test, kind, &[1, 2, 3]).await?;
            bank.options.on_error = Arc::new(move |cause, notification| {
                assert_eq!(cause.to_string(), "once");
                assert_eq!(notification.cloned(), (kind == Kind::Aggregate).then(|| note(3, 0)));
                action
            });
            bank.trap(2, Trap::FailOnce);
            match action {
                Action::Fail => assert_eq!(bank.run_to_failure().await?, "once"),
                _ => bank.run().await?,
            }
            let state = if action == Action::Retry { (3, 3, 6) } else { (1, 1, 1) };
            assert_eq!(bank.state(0).await?, state, "{kind:?} {action:?}");
            assert_eq!(bank.retry().await?, u64::from(action == Action::Fail));
            bank.run().await?;
            assert_eq!((bank.seen(1).await, bank.calls(2)), (vec![1, 2, 3], 2));
        }
    }
    Ok(())
}

/// Rust addition: with a delay of an hour, no retry comes within six default delays. Other
/// aggregates do not wait for it, nor does a stop.
pub async fn the_retry_delay_is_honoured(test: TestDb) -> Result<()> {
    for kind in KINDS {
        let mut bank = Bank::open(&test, kind, &[1]).await?;
        bank.options.on_error = Arc::new(|_, _| Action::Retry);
        (bank.options.retry_delay, bank.options.workers) = (Duration::from_secs(3600), 1);
        bank.trap(1, POISON);
        let task = bank.listen()?;
        bank.called(1, 1).await?;
        if kind == Kind::Aggregate {
            bank.append(1, &[2]).await?;
            bank.reaches(1, (2, 1, 2)).await?;
        }
        tokio::time::sleep(Duration::from_millis(300)).await;
        task.stop().await?;
        assert_eq!(bank.calls(1), 1);
    }
    Ok(())
}

/// A listening stream projector ends at an event that fails.
pub async fn a_failure_ends_a_listening_stream_projector(test: TestDb) -> Result<()> {
    let bank = Bank::open(&test, Kind::Stream, &[1]).await?;
    bank.trap(2, POISON);
    let task = bank.listen()?;
    bank.reaches(0, (1, 1, 1)).await?;
    bank.append(0, &[2, 3]).await?;
    assert!(refusal(task.end().await).ends_with("(poison)"));
    assert_eq!(bank.seen(1).await, [1]);
    Ok(())
}

/// Rust addition: failed aggregates stay stopped while the others go on. An operator's retry
/// resumes one or all of them at the event that has failed.
pub async fn a_failed_aggregate_waits_for_the_operator(test: TestDb) -> Result<()> {
    let bank = Bank::open(&test, Kind::Aggregate, &[1, 2]).await?;
    bank.append(1, &[2]).await?;
    bank.trap(2, POISON);
    let task = bank.listen()?;
    let failed = || async { admin::failures(&*test.db, bank.name()).await.unwrap_or_default() };
    let failure = |account, position| {
        let (aggregate_id, error) = (id(account).to_string(), "poison".to_owned());
        admin::Failure { generation: 1, aggregate_id, position, error }
    };
    until(vec![failure(0, 1), failure(1, 0)], failed).await?;
    bank.report.traps.lock().clear();
    bank.append(0, &[4]).await?;
    bank.append(2, &[8]).await?;
    bank.reaches(2, (5, 1, 8)).await?;
    bank.run().await?;
    let active = admin::Generation { number: 1, position: 5, lag: 3, failed: 2 };
    assert_eq!((bank.status().await.active, bank.calls(2)), (active, 2));
    assert_eq!(admin::retry(&*test.db, bank.name(), Some(&id(0).to_string())).await?, 1);
    bank.reaches(0, (4, 3, 7)).await?;
    assert_eq!(failed().await, [failure(1, 0)]);
    assert_eq!(bank.retry().await?, 1);
    until(vec![1, 2, 2, 4, 8], || bank.seen(1)).await?;
    Ok(task.stop().await?)
}

/// One aggregate stays failed. Later catch-ups begin after its events. The lag still counts those
/// events, and a retry still finds them.
pub async fn an_old_failure_does_not_lengthen_catch_ups(test: TestDb) -> Result<()> {
    let bank = Bank::open(&test, Kind::Aggregate, &[1, 2, 3]).await?;
    bank.append(1, &[4]).await?;
    bank.trap(2, POISON);
    bank.run_to_failure().await?;
    bank.run().await?;
    let of =
        |name| format!("SELECT scanned_to FROM ev_checkpoint WHERE name = '{name}' AND part = ''");
    let (old, settled) = (format!("projection:1:{}", bank.name()), "poison:settled");
    let (settled, old) = (of(format!("{settled}:{old}")), of(old));
    // A projector of 0.14 searches from this checkpoint, and must still find the aggregate.
    assert_eq!(test.integer(&old).await?, 0);
    assert_eq!((test.integer(&settled).await?, bank.status().await.active.lag), (4, 2));
    bank.append(0, &[5]).await?;
    bank.report.traps.lock().clear();
    assert_eq!((bank.retry().await?, bank.status().await.active.lag), (1, 3));
    bank.run().await?;
    assert_eq!((bank.seen(1).await, bank.status().await.active.lag), (vec![1, 2, 3, 4, 5], 0));
    Ok(())
}

/// A shutdown comes while the third event of a batch fails. The projector does not park that event,
/// because its checkpoint would pass the first two, which it has not committed.
pub async fn a_stop_parks_no_event_before_its_turn(test: TestDb) -> Result<()> {
    thread_local!(static STOP: CancellationToken = CancellationToken::new());
    let bank = Bank::open(&test, Kind::Stream, &[1, 2, 3, 4]).await?;
    let stops = Trap::Always(|_| {
        STOP.with(CancellationToken::cancel);
        Err("poison".into())
    });
    let (store, report, options) = (bank.store.clone(), bank.report.clone(), bank.options.clone());
    let projector = StreamProjector::new(store, report, options)?.park_after(1);
    bank.trap(3, stops);
    // On a thread of its own, the run and its handler have the same token.
    let runtime = tokio::runtime::Handle::current();
    let run = move || runtime.block_on(projector.run(&STOP.with(Clone::clone))).map(|()| projector);
    let projector = tokio::task::spawn_blocking(run).await??;
    bank.trap(3, POISON);
    projector.run(&CancellationToken::new()).await?;
    assert_eq!((bank.seen(1).await, bank.status().await.active.failed), (vec![1, 2, 4], 1));
    Ok(())
}

/// The database refuses the effect of the third event in a batch. The first two are committed, and
/// the failure is that of the third.
pub async fn a_refused_effect_blames_only_its_event(test: TestDb) -> Result<()> {
    fn push(effects: &mut Effects, sql: &'static str) -> Result<(), BoxError> {
        effects.push(Statement::new(sql).expect(1));
        Ok(())
    }
    for kind in KINDS {
        for trap in [
            Trap::Always(|it| push(it, "DELETE FROM seen WHERE amount < 0")),
            Trap::Always(|it| push(it, "INSERT INTO ev_schema VALUES(1, 1)")),
            Trap::Always(|it| push(it, "INSERT INTO missing VALUES(1)")),
        ] {
            let bank = Bank::open(&test, kind, &[1, 2, 3, 4]).await?;
            bank.trap(3, trap);
            bank.run_to_failure().await?;
            assert_eq!((bank.state(0).await?, bank.seen(1).await), ((2, 2, 3), vec![1, 2]));
        }
    }
    Ok(())
}

/// A commit gets no answer, and later the database is away for some calls. The projector tries
/// again without the callback, and each effect happens once.
pub async fn a_projector_outlasts_a_failing_database(test: TestDb) -> Result<()> {
    for kind in KINDS {
        let bank = Bank::open(&test, kind, &[1, 2]).await?;
        bank.spy.unanswered.store(1, SeqCst);
        bank.run().await?;
        assert_eq!((bank.seen(1).await, bank.spy.unanswered.load(SeqCst)), (vec![1, 2], 0));
        bank.append(0, &[3]).await?;
        let (release, task) = (bank.hold(3), bank.listen()?);
        bank.called(3, 1).await?;
        bank.spy.outage.store(4, SeqCst);
        release.cancel();
        // The release of the lease may have failed too.
        until(0, || async { bank.spy.outage.load(SeqCst) }).await?;
        bank.clock.advance(bank.options.lease.ttl);
        bank.reaches(0, (3, 3, 6)).await?;
        task.stop().await?;
        assert_eq!((bank.seen(1).await, bank.status().await.active.failed), (vec![1, 2, 3], 0));
    }
    Ok(())
}
