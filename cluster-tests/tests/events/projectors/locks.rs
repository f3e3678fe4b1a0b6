//! The storage of projectors, and projectors that compete or die.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use quire_events::clock::ManualClock;
use quire_events::projections::{Error, ProjectionRawState, admin};

use super::bank::*;
use crate::engines::TestDb;

const NOT_REQUIRED: &str = "goengine: no projection acquisition required";
const TAKEN: &str = "goengine: unable to acquire projection lock";
const LOCKED: &str = "goengine: unable to lock projection due to a previous lock being in place";

fn at(position: u64) -> ProjectionRawState {
    ProjectionRawState { position, scanned_to: position, state: Some("[1,1]".into()) }
}

/// Gives later projectors a clock at which all leases have expired. Their owners notice nothing.
fn go_ahead(bank: &mut Bank) {
    let later = SystemTime::UNIX_EPOCH + Duration::from_secs(3600);
    bank.options.lease.clock = Arc::new(ManualClock::new(later));
}

/// AdvisoryLockStreamProjectionStorage CreateProjection: a repeat keeps the progress. The name
/// cannot be used for another stream or another kind of projection.
pub async fn a_projection_is_created_once(test: TestDb) -> Result<()> {
    let mut bank = Bank::open(&test, Kind::Stream, &[1]).await?;
    bank.storage()?.create_projection().await?;
    assert_eq!(bank.storage()?.load_state("").await?, ProjectionRawState::default());
    bank.run().await?;
    bank.storage()?.create_projection().await?;
    assert_eq!(bank.storage()?.load_state("").await?, at(1));
    let mut other = Bank::open(&test, Kind::Stream, &[]).await?;
    (other.report.name, bank.kind) = (bank.report.name.clone(), Kind::Aggregate);
    for wrong in [bank, other] {
        assert!(refusal(wrong.run().await).contains("exists for another stream or type"));
    }
    Ok(())
}

/// The table of lock results of AdvisoryLock*ProjectionStorage, for both kinds, without and with
/// the lock field.
pub async fn each_situation_has_its_lock_result(test: TestDb) -> Result<()> {
    for (kind, lock_field) in KINDS.map(|it| [(it, false), (it, true)]).concat() {
        let mut bank = Bank::open(&test, kind, &[1, 2]).await?;
        bank.options.lock_field = lock_field;
        let (ours, theirs, old, new) = (bank.storage()?, bank.storage()?, note(1, 0), note(2, 0));
        ours.create_projection().await?;
        let mut tx = ours.acquire(Some(&old)).await?;
        assert_eq!(tx.acquire_state().await?, &ProjectionRawState::default());
        tx.commit_state(at(1), Vec::new()).await?;
        assert_eq!(tx.acquire_state().await?, &at(1));
        assert_eq!(refusal(theirs.acquire(Some(&new)).await), TAKEN);
        tx.close().await?;
        assert_eq!(refusal(theirs.acquire(Some(&old)).await), NOT_REQUIRED);
        match kind {
            Kind::Stream => theirs.acquire(None).await?.close().await?,
            Kind::Aggregate => assert_eq!(refusal(theirs.acquire(None).await), NOT_REQUIRED),
        }
        // The owner stalls, and another takes over.
        let mut stale = theirs.acquire(Some(&new)).await?;
        assert_eq!(stale.acquire_state().await?, &at(1));
        go_ahead(&mut bank);
        let later = bank.storage()?;
        if lock_field {
            assert_eq!(refusal(later.acquire(Some(&new)).await), LOCKED);
            assert_eq!(refusal(later.acquire(Some(&new)).await), LOCKED);
            assert_eq!(bank.retry().await?, 1);
        }
        let mut tx = later.acquire(Some(&new)).await?;
        assert_eq!(refusal(stale.commit_state(at(2), Vec::new()).await), TAKEN);
        assert_eq!(stale.close().await.is_err(), lock_field);
        tx.commit_state(at(2), Vec::new()).await?;
        tx.close().await?;
    }
    Ok(())
}

/// AdvisoryLockAggregateProjectionStorage PersistFailure and LoadOutOfSync: each aggregate that is
/// behind is reported with its newest event. A failed one is locked, also for an old notification.
pub async fn out_of_sync_aggregates_are_found(test: TestDb) -> Result<()> {
    let bank = Bank::open(&test, Kind::Aggregate, &[1]).await?;
    bank.append(1, &[2]).await?;
    bank.run().await?;
    let storage = bank.storage()?;
    assert_eq!(storage.load_out_of_sync().await?, []);
    bank.append(1, &[3, 4]).await?;
    bank.append(2, &[-5]).await?;
    assert_eq!(storage.load_out_of_sync().await?, [note(4, 1), note(5, 2)]);
    let mut tx = storage.acquire(Some(&note(4, 1))).await?;
    tx.persist_failure(&"\0é".repeat(2000)).await?;
    tx.close().await?;
    assert_eq!(admin::failures(&*test.db, bank.name()).await?[0].error, "é".repeat(1000));
    for no in [2, 4] {
        assert_eq!(refusal(storage.acquire(Some(&note(no, 1))).await), LOCKED);
    }
    assert_eq!(storage.load_out_of_sync().await?, [note(5, 2)]);
    bank.run().await?;
    assert_eq!((storage.load_out_of_sync().await?, bank.state(2).await?), (vec![], (0, 0, 0)));
    Ok(())
}

/// Rust addition: while one projector has the lease, the other tries again and handles nothing.
pub async fn two_projectors_compete(test: TestDb) -> Result<()> {
    for kind in KINDS {
        let mut bank = Bank::open(&test, kind, &[1, 2]).await?;
        bank.options.lock_field = true;
        let (release, winner) = (bank.hold(1), bank.projector()?.spawn(None));
        bank.called(1, 1).await?;
        bank.append(0, &[3]).await?;
        let loser = bank.projector()?.spawn(None);
        until(true, || async { bank.spy.unmet.load(SeqCst) >= 2 }).await?;
        release.cancel();
        winner.end().await?;
        loser.end().await?;
        assert_eq!([1, 2, 3].map(|amount| bank.calls(amount)), [1; 3]);
        assert_eq!((bank.state(0).await?, bank.seen(1).await), ((3, 3, 6), vec![1, 2, 3]));
    }
    Ok(())
}

/// Rust addition: a projector dies between the handler and the commit. The event comes again, and
/// its effect happens once. With the lock field, an operator must allow that first.
pub async fn a_crash_repeats_the_event_but_not_its_effect(test: TestDb) -> Result<()> {
    for (kind, lock_field) in KINDS.map(|it| [(it, false), (it, true)]).concat() {
        let mut bank = Bank::open(&test, kind, &[1, 2, 3]).await?;
        (bank.options.lock_field, bank.options.events_per_commit) = (lock_field, 1);
        let (_never, task) = (bank.hold(2), bank.listen()?);
        bank.called(2, 1).await?;
        bank.crash(task).await;
        if lock_field {
            assert!(bank.run_to_failure().await?.contains("lock field"));
            let again = bank.run().await;
            let is_locked = matches!(again, Err(Error::ProjectionPreviouslyLocked));
            assert_eq!((is_locked, bank.seen(1).await), (kind == Kind::Stream, vec![1]));
            assert_eq!(bank.retry().await?, 1);
        }
        bank.run().await?;
        assert_eq!([1, 2, 3].map(|amount| bank.calls(amount)), [1, 2, 1]);
        assert_eq!((bank.state(0).await?, bank.seen(1).await), ((3, 3, 6), vec![1, 2, 3]));
    }
    Ok(())
}

/// An owner stalls in its handler, and wakes after a takeover. It cannot commit, although the new
/// owner has not moved the position yet.
pub async fn a_stale_owner_is_fenced(test: TestDb) -> Result<()> {
    for kind in KINDS {
        let mut bank = Bank::open(&test, kind, &[1]).await?;
        let (wake, stale) = (bank.hold(1), bank.projector()?.spawn(None));
        bank.called(1, 1).await?;
        go_ahead(&mut bank);
        let (release, owner) = (bank.hold(1), bank.projector()?.spawn(None));
        bank.called(1, 2).await?;
        wake.cancel();
        until(true, || async { bank.spy.unmet.load(SeqCst) > 0 }).await?;
        assert!(bank.seen(1).await.is_empty());
        release.cancel();
        owner.end().await?;
        stale.end().await?;
        assert_eq!((bank.seen(1).await, bank.calls(1)), (vec![1], 2));
    }
    Ok(())
}
