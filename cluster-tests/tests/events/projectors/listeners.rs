//! Listeners, and the pipeline with a durable queue.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use anyhow::Result;
use quire_events::async_trait;
use quire_events::persistence::{MemoryProvider, Provider as _};
use quire_events::projections::{
    DurableQueue, Error, Listener, ProjectionErrorAction, ProjectionTrigger, SqlEventStore,
    StreamListener,
};

use super::bank::*;
use crate::engines::TestDb;

/// TestListener_Listen of pq and amqp: a listener asks for a catch-up, and then reports events,
/// also those of an outage. The trigger's error ends it, and so does a drop.
pub async fn listeners_report_events_and_recover(test: TestDb) -> Result<()> {
    for is_polling in [false, true] {
        let bank = Bank::open(&test, Kind::Stream, &[1]).await?;
        let (store, every) = (bank.store.clone(), Duration::from_millis(10));
        let listener = match is_polling {
            true => StreamListener::polling(store, bank.name(), every)?,
            false => StreamListener::watching(store, bank.name())?,
        };
        let (sender, mut heard) = tokio::sync::mpsc::unbounded_channel();
        let trigger: ProjectionTrigger = Arc::new(move |notification| {
            let sent = sender.send(notification).map_err(|_| Error::ProcessorStopped);
            Box::pin(async { sent })
        });
        let listen = || {
            let (listener, trigger) = (listener.clone(), trigger.clone());
            tokio::spawn(async move { listener.listen(trigger).await })
        };
        let task = listen();
        assert_eq!(heard.recv().await, Some(None));
        bank.append(1, &[2]).await?;
        assert_eq!(heard.recv().await, Some(Some(note(2, 1))));
        bank.spy.outage.store(2, SeqCst);
        bank.append(0, &[3, 4]).await?;
        assert_eq!(heard.recv().await, Some(Some(note(4, 0))));
        until(0, || async { bank.spy.outage.load(SeqCst) }).await?;
        task.abort();
        assert!(task.await.is_err());
        let task = listen();
        assert_eq!(heard.recv().await, Some(None));
        heard.close();
        bank.append(0, &[5]).await?;
        assert!(matches!(task.await?, Err(Error::ProcessorStopped)));
        let unknown = StreamListener::watching(bank.store.clone(), "unknown")?;
        assert_eq!(refusal(unknown.listen(trigger).await), "goengine: unknown stream: unknown");
    }
    Ok(())
}

/// The database is away when a listener starts. It tries again, as it does later.
pub async fn a_listener_starts_during_an_outage(test: TestDb) -> Result<()> {
    let bank = Bank::open(&test, Kind::Stream, &[]).await?;
    bank.spy.outage.store(1, SeqCst);
    let listener = StreamListener::watching(bank.store.clone(), bank.name())?;
    let ended = listener.listen(Arc::new(|_| Box::pin(async { Err(Error::ProcessorStopped) })));
    assert_eq!(refusal(ended.await), Error::ProcessorStopped.to_string());
    Ok(())
}

/// On the engines that report commits, idle projectors make no call for a whole second. They still
/// hear of the next event from another process.
pub async fn idle_projectors_do_not_poll(test: TestDb) -> Result<()> {
    let reports = |url: &String| url.starts_with("quire") || url.starts_with("postgres");
    if test.has_pooler || !test.url.as_ref().is_some_and(reports) {
        return Ok(());
    }
    let mut all = Vec::new();
    for kind in KINDS {
        let mut bank = Bank::open(&test, kind, &[1]).await?;
        bank.writer = SqlEventStore::new(test.another(), registry());
        let task = bank.listen()?;
        bank.reaches(0, (1, 1, 1)).await?;
        all.push((bank, task));
    }
    let calls = || all[0].0.spy.calls.load(SeqCst) + all[1].0.spy.calls.load(SeqCst);
    until(0, || async {
        let before = calls();
        tokio::time::sleep(Duration::from_secs(1)).await;
        calls() - before
    })
    .await?;
    for (bank, task) in all {
        bank.append(0, &[2]).await?;
        bank.reaches(0, (2, 2, 3)).await?;
        task.stop().await?;
    }
    Ok(())
}

/// Reports nothing, not even the first catch-up.
struct Silent;

#[async_trait]
impl Listener for Silent {
    async fn listen(&self, _: ProjectionTrigger) -> Result<(), Error> {
        std::future::pending().await
    }
}

/// The pipeline of two stages: notifications in a durable queue outlast a crash, also the one that
/// was taken. The next projector needs no listener to finish them, and retries through the queue.
pub async fn a_durable_queue_outlasts_a_crash(test: TestDb) -> Result<()> {
    let mut bank = Bank::open(&test, Kind::Aggregate, &[1]).await?;
    let store = MemoryProvider::default().open("bank").await?;
    let queue = || Arc::new(DurableQueue::new(store.clone(), Duration::from_millis(5))) as _;
    let stored = || async { store.load_queue_messages(9).await.unwrap().len() };
    (bank.options.queue, bank.options.workers) = (Some(queue()), 1);
    let (_never, task) = (bank.hold(1), bank.listen()?);
    bank.called(1, 1).await?;
    bank.append(1, &[2]).await?;
    bank.append(2, &[3]).await?;
    until(3, stored).await?;
    bank.crash(task).await;
    (bank.options.queue, bank.options.workers) = (Some(queue()), 3);
    bank.options.on_error = Arc::new(|_, _| ProjectionErrorAction::Retry);
    bank.trap(2, Trap::FailOnce);
    let task = bank.projector()?.spawn(Some(Box::new(Silent)));
    until(0, stored).await?;
    task.stop().await?;
    assert_eq!(bank.seen(1).await, [1, 2, 3]);
    bank.append(0, &[4]).await?;
    bank.run().await?;
    assert_eq!((bank.state(0).await?, stored().await), ((4, 2, 5), 0));
    Ok(())
}
