//! Appends, and the processors that judge them.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use parking_lot::Mutex;
use quire_events::conductor::{
    Error, Event, Message, Plugins, StatelessProcessor, TxRw, Writer as _,
};
use quire_events::db::{Dialect, PoolOptions, Statement};
use quire_events::{BoxError, async_trait};
use tokio::time::Instant;

use super::probes::{Journal, event, fill, listen, note, notified, polled, refusal, start};
use crate::engines::{Engine, TestDb};

/// A processor that runs statements with the event's version as `?1`.
struct Sql {
    statements: &'static [&'static str],
    ignores_errors: bool,
}

#[async_trait]
impl StatelessProcessor for Sql {
    async fn process(&self, event: &Message, tx: &mut TxRw<'_>) -> Result<(), BoxError> {
        for sql in self.statements {
            let result = tx.run(Statement::new(*sql).bind(event.version).into()).await;
            if !self.ignores_errors {
                result?;
            }
        }
        Ok(())
    }
}

const CREATE: &str = "CREATE TABLE seen(version BIGINT PRIMARY KEY)";
const INSERT: &str = "INSERT INTO seen VALUES(?1)";
const COUNT: &str = "SELECT count(*) FROM seen";
const INSERTS: Sql = Sql { statements: &[INSERT], ignores_errors: false };

/// `TestStatelessProcessorVeto`, `TestStatefulProcessorVeto`: the second processor of a kind
/// refuses the event. The log stays empty, and no processor commits.
pub async fn a_veto_keeps_nothing(test: TestDb) -> Result<()> {
    let journal = Journal::default();
    let conductor = start(test.another(), journal.plugins("p1 p2 s1 s2 r")).await?;
    let calls = ["p1 judges a@1", "p2 judges a@1", "s1 applies a@1", "s2 applies a@1"];
    for count in [2, 4] {
        journal.fail(calls[count - 1]);
        let text = refusal(conductor.sync_append(&note("a")).await);
        assert_eq!(text, "a processor refused the event: no");
        conductor.sync().await?;
        assert_eq!(journal.take("@"), calls[..count]);
        assert_eq!([conductor.version_cached(), conductor.version().await?], [0, 0]);
    }
    Ok(())
}

/// `TestStatefulProcessorsOK`: stateless processors run in order, and then the stateful ones at the
/// same time. Each commits once, and the reactor waits for a sync.
pub async fn processors_run_in_order(test: TestDb) -> Result<()> {
    let journal = Journal::default();
    let conductor = start(test.another(), journal.plugins("p1 p2 s1 s2 r")).await?;
    let (held, spawned) = (journal.hold("s1 applies a@1"), conductor.clone());
    let task = tokio::spawn(async move { spawned.append(&note("a")).await });
    journal.wait("s2 applies a@1").await;
    drop(held);
    assert_eq!(task.await??, 1);
    let calls = ["p1 judges", "p2 judges", "s1 applies", "s2 applies", "s1 commits", "s2 commits"];
    assert_eq!(journal.take(""), calls.map(|call| format!("{call} a@1")));
    assert_eq!([conductor.version_cached(), conductor.version().await?], [1, 1]);
    Ok(())
}

/// `TestStatefulProcessorsFailCommit`: the first of two commits fails, and the append succeeds. The
/// next sync gives the event to that processor alone.
pub async fn a_failed_commit_keeps_the_event(test: TestDb) -> Result<()> {
    let journal = Journal::default();
    let conductor = start(test.another(), journal.plugins("s1 s2")).await?;
    journal.fail("s1 commits a@1");
    assert_eq!(conductor.append(&note("a")).await?, 1);
    assert_eq!(journal.take("commits"), ["s1 commits a@1", "s2 commits a@1"]);
    conductor.sync().await?;
    assert_eq!(journal.take("commits"), ["s1 commits a@1"]);
    Ok(())
}

/// `TestStatefulProcessorsAutoResync`: a processor lacks two events, and gets them in an append.
pub async fn an_append_first_catches_up(test: TestDb) -> Result<()> {
    let journal = Journal::default();
    let conductor = start(test.another(), journal.plugins("s")).await?;
    fill(conductor.db(), "a b").await?;
    assert_eq!(conductor.append(&note("c")).await?, 3);
    assert_eq!(
        journal.take("").join(", "),
        "s applies c@3, s is at 0, s applies a@1, s commits a@1, s is at 1, s applies b@2, \
         s commits b@2, s is at 2, s applies c@3, s commits c@3"
    );
    Ok(())
}

/// `TestSyncAppend`: another writer appends while a processor judges. `append` fails, `sync_append`
/// asks the processor again, and the versions have no gap.
pub async fn a_foreign_append_outdates_an_append(test: TestDb) -> Result<()> {
    let journal = Journal::default();
    let conductor = start(test.another(), journal.plugins("p s")).await?;
    journal.interfere("p judges a@1", conductor.db());
    assert_eq!(refusal(conductor.append(&note("a")).await), "projection is out of sync");
    assert_eq!(journal.take("commits"), [""; 0]);
    journal.interfere("p judges a@2", conductor.db());
    assert_eq!(conductor.sync_append(&note("a")).await?, 3);
    let calls = journal.take("@").into_iter().filter(|it| !it.contains("applies"));
    assert_eq!(
        calls.collect::<Vec<_>>().join(", "),
        "p judges a@2, s commits foreign@1, p judges a@3, s commits foreign@2, s commits a@3"
    );
    Ok(())
}

/// A processor is always out of sync, because it is ahead of the log. Unlike the original,
/// `sync_append` pauses between its attempts and gives up. The test's clock is simulated.
#[tokio::test(start_paused = true)]
async fn sync_append_pauses_and_gives_up() -> Result<()> {
    let (engine, journal) = (Engine::Sqlite(tempfile::tempdir()?), Journal::default());
    let (mut plugins, mut ahead) = (journal.plugins("p"), journal.probe("s"));
    ahead.version = 5.into();
    plugins.stateful.push(Arc::new(ahead));
    let (conductor, begun) = (start(engine.database().await?.db, plugins).await?, Instant::now());
    assert!(matches!(conductor.sync_append(&note("a")).await, Err(Error::OutOfSync)));
    assert_eq!(journal.take("judges").len(), 64);
    assert!(begun.elapsed() > Duration::from_secs(10));
    Ok(())
}

/// `TestAppendCluster`: B catches up with two events of A in its own append. A gets the event of B
/// by a poll.
pub async fn two_instances_share_a_log(test: TestDb) -> Result<()> {
    let (of_a, of_b, (how, poll)) = (Journal::default(), Journal::default(), polled());
    let a = start(test.another(), of_a.plugins("p s")).await?;
    let b = start(test.another(), of_b.plugins("p s")).await?;
    let task = listen(&a, how).await?;
    assert_eq!([a.append(&note("a")).await?, a.append(&note("b")).await?], [1, 2]);
    assert_eq!(b.append(&note("c")).await?, 3);
    poll();
    of_a.wait("s commits c@3").await;
    for journal in [of_a, of_b] {
        assert_eq!(journal.take("commits"), ["s commits a@1", "s commits b@2", "s commits c@3"]);
    }
    assert_eq!(a.version_cached(), 3);
    task.abort();
    Ok(())
}

/// A processor inserts a row for each event. The row is kept with its event, but not after a later
/// veto or after a foreign append.
pub async fn a_processors_table_follows_the_event(test: TestDb) -> Result<()> {
    test.execute(CREATE).await?;
    let journal = Journal::default();
    let mut plugins = journal.plugins("p1 p2 s");
    plugins.stateless.insert(1, Arc::new(INSERTS));
    let conductor = start(test.another(), plugins).await?;
    assert_eq!(conductor.append(&note("a")).await?, 1);
    for line in ["p2 judges b@2", "s applies b@2"] {
        journal.fail(line);
        assert!(matches!(conductor.append(&note("b")).await, Err(Error::Veto(_))));
    }
    journal.interfere("p1 judges b@2", conductor.db());
    assert!(matches!(conductor.append(&note("b")).await, Err(Error::OutOfSync)));
    assert_eq!(test.integer(COUNT).await?, 1);
    journal.interfere("p1 judges b@3", conductor.db());
    assert_eq!(conductor.sync_append(&note("b")).await?, 4);
    assert_eq!(test.integer(COUNT).await?, 2);
    assert_eq!(test.integer(&format!("{COUNT} WHERE version IN (1, 4)")).await?, 2);
    Ok(())
}

/// A processor inserts a row, ignores the error of its next statement, and goes on. The append
/// fails and keeps nothing.
pub async fn an_ignored_database_error_commits_nothing(test: TestDb) -> Result<()> {
    test.execute(CREATE).await?;
    const LATER: &str = "INSERT INTO seen VALUES(?1 + (SELECT count(*) FROM ev_log))";
    for statements in [&[INSERT, INSERT, LATER], &[INSERT, "INSERT INTO missing VALUES(?1)", LATER]]
    {
        let journal = Journal::default();
        let mut plugins = journal.plugins("s");
        plugins.stateless.push(Arc::new(Sql { statements, ignores_errors: true }));
        let conductor = start(test.another(), plugins).await?;
        let result = conductor.sync_append(&note("a")).await;
        assert!(matches!(result, Err(Error::Log(_))), "{result:?}");
        assert_eq!((conductor.version().await?, test.integer(COUNT).await?), (0, 0));
        assert_eq!(journal.take("commits"), [""; 0]);
    }
    Ok(())
}

/// The database refuses the COMMIT itself. The cached version stays, where the original raised it.
pub async fn the_cached_version_waits_for_the_commit(test: TestDb) -> Result<()> {
    if test.db.dialect() == Dialect::MariaDb {
        // MariaDB has no deferred constraints.
        return Ok(());
    }
    test.execute("CREATE TABLE parent(id BIGINT PRIMARY KEY)").await?;
    let deferred = "REFERENCES parent(id) DEFERRABLE INITIALLY DEFERRED";
    test.execute(&format!("CREATE TABLE seen(version BIGINT {deferred})")).await?;
    let journal = Journal::default();
    let plugins = Plugins { stateless: vec![Arc::new(INSERTS)], ..journal.plugins("s") };
    let conductor = start(test.another(), plugins).await?;
    let text = refusal(conductor.append(&note("a")).await);
    assert!(text.to_lowercase().contains("foreign key"), "{text}");
    assert_eq!(journal.take(""), ["s applies a@1"]);
    assert_eq!([conductor.version_cached(), conductor.version().await?], [0, 0]);
    Ok(())
}

#[derive(Default)]
struct Times(Mutex<Vec<SystemTime>>);

#[async_trait]
impl StatelessProcessor for Times {
    async fn process(&self, event: &Message, _: &mut TxRw<'_>) -> Result<(), BoxError> {
        self.0.lock().push(event.time);
        Ok(())
    }
}

/// An event's time has nanoseconds. The appending instance sees the time that is stored. Otherwise
/// its state would differ from the state of an instance that catches up.
pub async fn all_processors_see_the_same_time(test: TestDb) -> Result<()> {
    let times = Arc::new(Times::default());
    let plugins = Plugins { stateless: vec![times.clone()], ..Plugins::default() };
    let conductor = start(test.another(), plugins).await?;
    let time = SystemTime::UNIX_EPOCH + Duration::from_nanos(1_234_567_891);
    conductor.append_encoded(Event { time, ..event("a") }).await?;
    let stored = conductor.events(1).await?.next(1).await?;
    assert_eq!(*times.0.lock(), [stored[0].time]);
    Ok(())
}

/// The pool has one connection. A processor catches up inside an open transaction, and a reactor
/// reads. The original waited for a second connection.
pub async fn one_connection_is_enough(test: TestDb) -> Result<()> {
    test.execute(CREATE).await?;
    let journal = Journal::default();
    let db = test.another_with(PoolOptions { open_max: 1, ..PoolOptions::default() });
    let plugins = Plugins { stateless: vec![Arc::new(INSERTS)], ..journal.plugins("s r") };
    let conductor = start(db, plugins).await?;
    fill(conductor.db(), "a").await?;
    assert_eq!(conductor.append(&note("b")).await?, 2);
    let task = listen(&conductor, notified(&conductor)).await?;
    assert_eq!(conductor.append(&note("c")).await?, 3);
    journal.wait("r handles c@3").await;
    assert_eq!(journal.take("handles"), ["r handles a@1", "r handles b@2", "r handles c@3"]);
    task.abort();
    Ok(())
}
