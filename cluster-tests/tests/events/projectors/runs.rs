//! Runs of both projectors, with good and with bad input.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use quire_events::projections::{
    AggregateProjector, Error, EventStore as _, Matcher, Message, ReadOnlyEventStore as _,
    StreamListener, admin,
};

use super::bank::*;
use crate::engines::TestDb;

const SIX: &[i64] = &[100, -50, 10, 5, 100, 1];

/// StreamProjector TestRun, without and with the lock field. A second run handles only the news.
pub async fn a_stream_projector_runs(test: TestDb) -> Result<()> {
    for lock_field in [false, true] {
        let mut bank = Bank::open(&test, Kind::Stream, SIX).await?;
        bank.options.lock_field = lock_field;
        let projector = bank.projector()?;
        projector.spawn(None).end().await?;
        assert_eq!(bank.state(0).await?, (6, 5, 216));
        bank.append(0, &[100, 1]).await?;
        projector.spawn(None).end().await?;
        assert_eq!(bank.state(0).await?, (8, 7, 317));
        // An event without a handler moves no position, and leaves no lag.
        bank.append(0, &[-1]).await?;
        bank.run().await?;
        assert_eq!((bank.state(0).await?, bank.status().await.active.lag), ((8, 7, 317), 0));
    }
    Ok(())
}

/// AggregateProjector TestRun, without and with the lock field. Each account has its own state.
pub async fn an_aggregate_projector_runs(test: TestDb) -> Result<()> {
    for lock_field in [false, true] {
        let mut bank = Bank::open(&test, Kind::Aggregate, SIX).await?;
        bank.options.lock_field = lock_field;
        let projector = bank.projector()?;
        projector.spawn(None).end().await?;
        assert_eq!(bank.state(0).await?, (6, 5, 216));
        bank.append(1, &[100]).await?;
        bank.append(2, &[1, 100]).await?;
        bank.append(0, &[1]).await?;
        projector.spawn(None).end().await?;
        for (account, state) in [(0, (10, 6, 217)), (1, (7, 1, 100)), (2, (9, 2, 101))] {
            assert_eq!(bank.state(account).await?, state);
        }
    }
    Ok(())
}

/// TestRunAndListen of both projectors, without and with the lock field. A second call waits for
/// the first, and a new projector repeats nothing.
pub async fn projectors_run_and_listen(test: TestDb) -> Result<()> {
    for (kind, lock_field) in KINDS.map(|it| [(it, false), (it, true)]).concat() {
        let mut bank = Bank::open(&test, kind, &[]).await?;
        bank.options.lock_field = lock_field;
        let projector = bank.projector()?;
        let first = projector.spawn(bank.listener());
        until(1, || async { bank.metrics.lines("received false").len() }).await?;
        let second = projector.spawn(bank.listener());
        bank.append(0, SIX).await?;
        bank.reaches(0, (6, 5, 216)).await?;
        if kind == Kind::Aggregate {
            bank.append(1, &[1]).await?;
            bank.reaches(1, (7, 1, 1)).await?;
        }
        bank.append(0, &[100, 1]).await?;
        let last = (if kind == Kind::Stream { 8 } else { 9 }, 7, 317);
        bank.reaches(0, last).await?;
        second.stop().await?;
        first.stop().await?;
        assert_eq!(bank.metrics.lines("received false").len(), 1, "only one call has listened");
        assert!(!bank.metrics.lines("received true").is_empty());
        assert!(bank.metrics.lines("fail").is_empty());
        bank.run().await?;
        assert_eq!((bank.state(0).await?, bank.calls(100)), (last, 3));
    }
    Ok(())
}

/// Rust addition: a stop commits what is handled. The next start finds the rest, and the events
/// that were appended while no projector ran.
pub async fn a_restart_finds_events_appended_while_down(test: TestDb) -> Result<()> {
    for kind in KINDS {
        let mut bank = Bank::open(&test, kind, &[1, 2, 3]).await?;
        bank.options.lock_field = true;
        let (release, task) = (bank.hold(2), bank.listen()?);
        bank.called(2, 1).await?;
        task.stop.cancel();
        release.cancel();
        task.end().await?;
        assert_eq!(bank.state(0).await?, (2, 2, 3));
        bank.append(1, &[4]).await?;
        let task = bank.listen()?;
        until(vec![1, 2, 3, 4], || bank.seen(1)).await?;
        task.stop().await?;
    }
    Ok(())
}

/// More aggregates than the queue has room for are all handled. Those of another type are not.
pub async fn a_catch_up_fills_the_queue_with_its_own_type(test: TestDb) -> Result<()> {
    let bank = Bank::open(&test, Kind::Aggregate, &[]).await?;
    let message = |no: i64| {
        let kind = if no < 45 { "account" } else { "loan" };
        Message::new(Deposited(no)).with_aggregate(kind, id(no as u128), 1)
    };
    bank.writer.append_to(bank.name(), &Vec::from_iter((0..47).map(message))).await?;
    bank.run().await?;
    assert_eq!(bank.seen(1).await, Vec::from_iter(0..45));
    assert_eq!(bank.metrics.lines("lag"), ["lag 0"]);
    assert_eq!(bank.metrics.lines("finish").len(), bank.metrics.lines("queue").len());
    Ok(())
}

/// A custom loader gets the notification and the position, and decides what the handler sees.
pub async fn a_loader_can_be_replaced(test: TestDb) -> Result<()> {
    for kind in KINDS {
        let mut bank = Bank::open(&test, kind, &[1, 2, 3]).await?;
        let (store, stream) = (bank.store.clone(), bank.name().to_owned());
        bank.options.loader = Some(Arc::new(move |notification, position| {
            assert_eq!(notification.cloned(), (kind == Kind::Aggregate).then(|| note(3, 0)));
            let (store, stream, all) = (store.clone(), stream.clone(), Matcher::default());
            Box::pin(async move { store.load(&stream, position + 2, Some(1), &all).await })
        }));
        bank.run().await?;
        assert_eq!(bank.state(0).await?, (2, 1, 2));
    }
    Ok(())
}

/// The constructors name each bad argument, as NewStreamProjector, NewAggregateProjector and
/// NewListener do.
pub async fn bad_arguments_are_named(test: TestDb) -> Result<()> {
    type Spoil = fn(&mut Bank);
    let cases: [(Spoil, &str); 8] = [
        (|it| it.report.name.clear(), "invalid argument: projectionName"),
        (|it| it.report.name = "x".repeat(9999), "invalid argument: projectionName"),
        (|it| it.report.name.push('\0'), "invalid argument: projectionName"),
        (|it| it.report.stream.clear(), "invalid argument: streamName"),
        (|it| it.report.handled = &[], "invalid argument: eventHandlers"),
        (|it| it.options.events_per_commit = 0, "invalid argument: eventsPerCommit"),
        (|it| it.report.handled = &["other"], "unknown payload type provided: other"),
        (|it| it.report.stream.push('x'), "unknown stream: NAMEx"),
    ];
    let mut bank = Bank::open(&test, Kind::Stream, &[]).await?;
    let good = (bank.report.clone(), bank.options.clone());
    for (spoil, text) in cases {
        spoil(&mut bank);
        let text = text.replace("NAME", &good.0.stream);
        for kind in KINDS {
            bank.kind = kind;
            assert_eq!(refusal(bank.run().await), format!("goengine: {text}"));
        }
        (bank.report, bank.options) = good.clone();
    }
    bank.options.workers = 0;
    assert!(refusal(bank.projector()).ends_with("workers must be greater than zero"));
    let (store, every) = (|| bank.store.clone(), bank.options.retry_delay);
    for (text, argument) in [
        (refusal(AggregateProjector::new(store(), "", good.0, good.1)), "aggregateType"),
        (refusal(StreamListener::watching(store(), "")), "streamName"),
        (refusal(StreamListener::polling(store(), "", every)), "streamName"),
        (refusal(StreamListener::polling(store(), "a", Duration::ZERO)), "interval"),
    ] {
        assert_eq!(text, format!("goengine: invalid argument: {argument}"));
    }
    Ok(())
}

/// A newer program has appended an event that this one cannot read, of a type that it handles. The
/// projector commits the events before it, and does not skip it.
pub async fn an_unreadable_payload_is_not_skipped(test: TestDb) -> Result<()> {
    for kind in KINDS {
        let bank = Bank::open(&test, kind, &[1]).await?;
        bank.append_flag("deposited").await?;
        bank.append(1, &[2]).await?;
        let ended = bank.run().await;
        assert!(matches!(&ended, Err(Error::Payload(_))), "{ended:?}");
        assert_eq!(bank.seen(1).await, [1]);
    }
    Ok(())
}

/// A stored state cannot be decoded, or a position is beyond the stream's end. A run says so,
/// instead of skipping the new events. A reset repairs it.
pub async fn a_damaged_checkpoint_is_reported(test: TestDb) -> Result<()> {
    let beyond = "the stream ends at 2, before position 99";
    for (damage, text) in
        [("state = SUBSTR(state, 1, 1)", "state: EOF"), ("position = 99, scanned_to = 99", beyond)]
    {
        for kind in KINDS {
            let bank = Bank::open(&test, kind, &[1]).await?;
            bank.run().await?;
            let name = bank.name();
            let rows = format!("name = 'projection:1:{name}'");
            test.execute(&format!("UPDATE ev_checkpoint SET {damage} WHERE {rows}")).await?;
            bank.append(0, &[2]).await?;
            let ended = bank.run().await.map_err(|error| error.to_string());
            assert!(ended.as_ref().is_err_and(|it| it.contains(text)), "{kind:?}: {ended:?}");
            admin::reset(&*test.db, name).await?;
            bank.run().await?;
            assert_eq!(bank.state(0).await?, (2, 2, 3));
        }
    }
    Ok(())
}
