//! Syncs, `listen`, and reactors.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use anyhow::Result;
use futures::future::try_join;
use quire_events::async_trait;
use quire_events::clock::ManualClock;
use quire_events::conductor::{Conductor, Db, Error, Event, Listen, Listener};
use quire_events::db::DbError;
use quire_events::lease::LeaseOptions;

use super::probes::{
    Journal, append_at, codec, fill, listen, note, notified, polled, projection, refusal, start,
};
use crate::engines::TestDb;

/// `TestSync`: a sync gives two events to the stateful processor and then to the reactor. After a
/// restart, only the processor needs them again.
pub async fn a_sync_catches_up(test: TestDb) -> Result<()> {
    let journal = Journal::default();
    fill(&Db::open(test.another()).await?, "a b").await?;
    let applied = "s applies a@1, s commits a@1, s applies b@2, s commits b@2";
    for handled in [", r handles a@1, r handles b@2", ""] {
        let conductor = start(test.another(), journal.plugins("p s r")).await?;
        conductor.sync().await?;
        conductor.sync().await?;
        assert_eq!(journal.take("@").join(", "), format!("{applied}{handled}"));
        assert_eq!(conductor.version_cached(), 2);
        assert_eq!(projection(conductor.db(), 1).await?, Some(2));
    }
    Ok(())
}

/// A processor fails, and later a reactor. Each error ends the sync or `listen`, and the next sync
/// begins with the same event. The second reactor is not held up.
pub async fn a_failed_sync_is_repeated_with_the_same_event(test: TestDb) -> Result<()> {
    let journal = Journal::default();
    let conductor = start(test.another(), journal.plugins("s r1 r2")).await?;
    fill(conductor.db(), "a b").await?;
    for line in ["s is at 0", "s applies a@1", "s commits a@1"] {
        journal.fail(line);
        assert_eq!(refusal(conductor.sync().await), "synchronizing stateful processors: no");
        assert_eq!(journal.take("").last().unwrap(), line);
    }
    journal.fail("r1 handles b@2");
    let ended = conductor.listen(polled().0, || {}).await;
    assert_eq!(refusal(ended), "synchronizing reactor 1: no");
    let handled = journal.take("handles").join(", ");
    assert_eq!(handled, "r1 handles a@1, r1 handles b@2, r2 handles a@1, r2 handles b@2");
    assert_eq!(projection(conductor.db(), 1).await?, Some(1));
    conductor.sync().await?;
    assert_eq!(journal.take("@"), ["r1 handles b@2"]);
    Ok(())
}

/// The log has an event of an unknown type. The error of a sync says which plug-in is stuck.
pub async fn a_sync_names_the_plugin_that_cannot_read_an_event(test: TestDb) -> Result<()> {
    append_at(&Db::open(test.another()).await?, 0, Event::new("X", "{}")).await?;
    for (name, plugin) in [("s", "stateful processors"), ("r", "reactor 1")] {
        let conductor = start(test.another(), Journal::default().plugins(name)).await?;
        let expected = format!(r#"synchronizing {plugin}: event "X" not registered"#);
        assert_eq!(refusal(conductor.sync().await), expected);
    }
    Ok(())
}

/// Two reactors have one id, an event is unknown, and `listen` has no trigger or runs twice.
pub async fn wrong_calls_are_refused(test: TestDb) -> Result<()> {
    let journal = Journal::default();
    let mut plugins = journal.plugins("r1");
    plugins.reactors.push(Arc::new(journal.probe("r2")));
    let text = refusal(start(test.another(), plugins).await);
    assert_eq!(text, "projection identifier must be globally unique");
    let conductor = start(test.another(), journal.plugins("p")).await?;
    assert_eq!(refusal(conductor.append(&1_u8).await), r#"event "u8" not registered"#);
    assert_eq!(
        refusal(conductor.listen(Listen::default(), || {}).await),
        "database doesn't satisfy Listener interface and polling is disabled"
    );
    // The second round shows that a call that was dropped does not block the next one.
    for _ in 0..2 {
        let task = listen(&conductor, polled().0).await?;
        assert_eq!(refusal(conductor.listen(polled().0, || {}).await), "already listening");
        task.abort();
        assert!(task.await.is_err_and(|error| error.is_cancelled()));
    }
    assert_eq!(journal.take(""), [""; 0]);
    Ok(())
}

/// `TestReactorsNotification`: there is no poller. Two reactors get the event of their own instance
/// and the event of another process.
pub async fn notifications_run_the_reactors(test: TestDb) -> Result<()> {
    let journal = Journal::default();
    let conductor = start(test.another(), journal.plugins("r1 r2")).await?;
    let task = listen(&conductor, notified(&conductor)).await?;
    conductor.append(&note("a")).await?;
    journal.wait("r2 handles a@1").await;
    fill(&Db::open(test.another()).await?, "b").await?;
    journal.wait("r2 handles b@2").await;
    let handled = journal.take("").join(", ");
    assert_eq!(handled, "r1 handles a@1, r2 handles a@1, r1 handles b@2, r2 handles b@2");
    task.abort();
    Ok(())
}

/// `TestReactorsPolling`: there is no listener. Unlike the original, `listen` calls `on_listening`,
/// and handles the earlier event before the first poll.
pub async fn polls_run_the_reactors(test: TestDb) -> Result<()> {
    let (journal, (how, poll)) = (Journal::default(), polled());
    let conductor = start(test.another(), journal.plugins("r1 r2")).await?;
    conductor.append(&note("a")).await?;
    let task = listen(&conductor, how).await?;
    journal.wait("r2 handles a@1").await;
    conductor.append(&note("b")).await?;
    poll();
    journal.wait("r2 handles b@2").await;
    let handled = journal.take("").join(", ");
    assert_eq!(handled, "r1 handles a@1, r2 handles a@1, r1 handles b@2, r2 handles b@2");
    task.abort();
    Ok(())
}

/// A sync is refused while an append runs. A poll at that time stopped the original's polling.
/// Here that poll and the next one both work.
pub async fn polling_outlasts_a_running_append(test: TestDb) -> Result<()> {
    let (journal, (how, poll)) = (Journal::default(), polled());
    let conductor = start(test.another(), journal.plugins("p r")).await?;
    let (held, spawned) = (journal.hold("p judges a@1"), conductor.clone());
    let append = tokio::spawn(async move { spawned.sync_append(&note("a")).await });
    journal.wait("p judges a@1").await;
    assert_eq!(refusal(conductor.sync().await), "sync already in progress");
    let task = listen(&conductor, how).await?;
    poll();
    drop(held);
    append.await??;
    journal.wait("r handles a@1").await;
    conductor.append(&note("b")).await?;
    poll();
    journal.wait("r handles b@2").await;
    task.abort();
    Ok(())
}

/// A listener that fails, before or after it is ready.
struct Broken {
    gets_ready: bool,
}

#[async_trait]
impl Listener for Broken {
    async fn listen_event_inserted(
        &self,
        on_ready: &mut (dyn FnMut() + Send),
        _: &mut (dyn FnMut(u64) -> Result<(), Error> + Send),
    ) -> Error {
        if self.gets_ready {
            on_ready();
        }
        DbError::Lost("cut".to_owned()).into()
    }
}

/// The listener fails. Without a poller `listen` returns that error, which the original could lose.
/// With a poller it goes on.
pub async fn a_lost_listener_is_reported_or_replaced(test: TestDb) -> Result<()> {
    let journal = Journal::default();
    let conductor = start(test.another(), journal.plugins("s")).await?;
    for gets_ready in [false, true] {
        let listener = Some(Arc::new(Broken { gets_ready }) as Arc<dyn Listener>);
        let alone = Listen { listener: listener.clone(), ..Listen::default() };
        let text = refusal(conductor.listen(alone, || {}).await);
        assert_eq!(text, "the database cannot be reached: cut");
        let ((how, poll), before) = (polled(), conductor.version().await?);
        let stop = how.stop.clone();
        let task = listen(&conductor, Listen { listener, ..how }).await?;
        journal.wait(&format!("s is at {before}")).await;
        fill(conductor.db(), "a").await?;
        poll();
        journal.wait(&format!("s commits a@{}", before + 1)).await;
        stop.cancel();
        task.await??;
        journal.take("");
    }
    Ok(())
}

/// The stop comes while a reactor works. `listen` saves the reactor's version before it returns,
/// and another instance can go on at once.
pub async fn a_stop_finishes_the_running_sync(test: TestDb) -> Result<()> {
    let journal = Journal::default();
    let conductor = start(test.another(), journal.plugins("r")).await?;
    let (held, how) = (journal.hold("r handles a@1"), notified(&conductor));
    let (stop, task) = (how.stop.clone(), listen(&conductor, how).await?);
    conductor.append(&note("a")).await?;
    journal.wait("r handles a@1").await;
    stop.cancel();
    conductor.append(&note("b")).await?;
    assert!(!task.is_finished());
    drop(held);
    task.await??;
    let next = start(test.another(), journal.plugins("r2")).await?;
    tokio::spawn(async move { next.sync().await }).await??;
    assert_eq!(journal.take(""), ["r handles a@1", "r2 handles b@2"]);
    Ok(())
}

/// A reactor appends through its own conductor, and then gets that event too.
pub async fn a_reactor_may_append(test: TestDb) -> Result<()> {
    let journal = Journal::default();
    let conductor = start(test.another(), journal.plugins("s r")).await?;
    let own = conductor.clone();
    let append = async move { Ok(own.sync_append(&note("b")).await.map(drop)?) };
    journal.once("r handles a@1", Box::pin(append));
    let task = listen(&conductor, notified(&conductor)).await?;
    conductor.append(&note("a")).await?;
    journal.wait("r handles b@2").await;
    assert_eq!(
        journal.take("@").join(", "),
        "s applies a@1, s commits a@1, r handles a@1, s applies b@2, s commits b@2, r handles b@2"
    );
    task.abort();
    Ok(())
}

/// Two instances with the same reactor listen and append at the same time. Each event is handled
/// once, and in order.
pub async fn two_instances_handle_each_event_once(test: TestDb) -> Result<()> {
    let (journal, stop) = (Journal::default(), Listen::default().stop);
    let a = start(test.another(), journal.plugins("r")).await?;
    let b = start(test.another(), journal.plugins("r")).await?;
    let of_a = listen(&a, Listen { stop: stop.clone(), ..notified(&a) }).await?;
    let of_b = listen(&b, Listen { stop: stop.clone(), ..notified(&b) }).await?;
    for _ in 0..5 {
        try_join(a.sync_append(&note("a")), b.sync_append(&note("a"))).await?;
    }
    journal.wait("r handles a@10").await;
    stop.cancel();
    of_a.await??;
    of_b.await??;
    let expected: Vec<_> = (1..=10).map(|version| format!("r handles a@{version}")).collect();
    assert_eq!(journal.take(""), expected);
    Ok(())
}

/// An instance hangs in its second event. Another takes over when the lease has expired, without a
/// new trigger. The first wakes up later, and cannot move the version back or handle more events.
pub async fn another_instance_takes_a_reactor_over(test: TestDb) -> Result<()> {
    let (journal, clock) = (Journal::default(), Arc::new(ManualClock::new(UNIX_EPOCH)));
    let first = start(test.another(), journal.plugins("r1")).await?;
    let mut plugins = journal.plugins("r2 r3");
    plugins.reactor_lease.clock = clock.clone();
    let second = Arc::new(Conductor::new(Db::open(test.another()).await?, codec(), plugins).await?);
    fill(first.db(), "a b c").await?;
    let held = journal.hold("r1 handles b@2");
    let hanging = tokio::spawn(async move { first.sync().await });
    journal.wait("r1 handles b@2").await;
    let (how, _poll) = polled();
    let (stop, task) = (how.stop.clone(), listen(&second, how).await?);
    // `r3` has another id. It runs after the sync has skipped `r2`.
    journal.wait("r3 handles c@3").await;
    assert_eq!(journal.take("b@2"), ["r1 handles b@2", "r3 handles b@2"]);
    clock.advance(LeaseOptions::DEFAULT_TTL);
    journal.wait("r2 handles c@3").await;
    stop.cancel();
    task.await??;
    drop(held);
    hanging.await??;
    assert_eq!(journal.take(""), ["r2 handles b@2", "r2 handles c@3"]);
    assert_eq!(projection(second.db(), 1).await?, Some(3));
    Ok(())
}
