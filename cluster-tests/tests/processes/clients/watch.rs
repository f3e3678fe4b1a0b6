//! Watches of a database, and batches with queries.

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::run;
use cluster_tests::raw::RawResponse;
use cluster_tests::{Cluster, PATIENCE};
use quire_client::wire::{Request, Response};
use quire_client::{BatchResult, BatchStatement, Database, DatabaseVersion};
use tokio::time::timeout;

use crate::cli::import::{CLUSTER, failed};

/// Runs `change` while a watch waits, and returns the watch's answer.
async fn watched(
    db: &Database,
    seen: DatabaseVersion,
    change: impl Future<Output = Result<()>>,
) -> Result<DatabaseVersion> {
    let watch = async { Ok(timeout(PATIENCE, db.changed(seen)).await??) };
    tokio::try_join!(watch, change).map(|(version, ())| version)
}

/// A client waits for changes on the leader and on a follower. It learns of a commit that came
/// before its wait, of one during the wait, and of one after the leader was killed.
#[tokio::test(flavor = "multi_thread")]
async fn no_commit_is_missed() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let (client, leader) = (cluster.client()?, cluster.wait_for_leader().await?);
    let db = client.database("shop").timeout(PATIENCE);
    let insert = async || {
        let id = client.request_id();
        Ok(db.execute_once(&id, "INSERT INTO t VALUES(1)", ()).await.map(drop)?)
    };
    db.execute("CREATE TABLE t(n)", ()).await?;
    let first = db.changed(DatabaseVersion::default()).await?;
    insert().await?;
    let mut seen = db.changed(first).await?;
    assert_eq!(seen, DatabaseVersion { version: first.version + 1, ..first });

    let follower = client.at(cluster.address(leader % 3 + 1))?.database("shop");
    for db in [&db, &follower] {
        // After this read, the follower has the version too.
        db.query("SELECT * FROM t", ()).await?;
        let next = watched(db, seen, insert()).await?;
        assert_eq!(next.version, seen.version + 1);
        seen = next;
    }
    let after_a_kill = async {
        cluster.kill(leader)?;
        insert().await
    };
    assert_eq!(watched(&db, seen, after_a_kill).await?.version, seen.version + 1);
    Ok(())
}

/// A watch must not hold the write slot, answers even if nothing happens, and reports a drop.
#[tokio::test(flavor = "multi_thread")]
async fn a_watch_has_limits() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let (mut raw, db) = (cluster.raw("watched").await?, cluster.client()?.database("watched"));
    raw.run("CREATE TABLE t(n)").await?;
    let seen = db.changed(DatabaseVersion::default()).await?;
    let watch = Request::Watch { database: 0, seen };
    raw.run("BEGIN IMMEDIATE").await?;
    failed(&raw.ask(&watch).await?, "without a transaction")?;
    raw.run("ROLLBACK").await?;
    let said = raw.ask(&watch).await?;
    ensure!(
        matches!(said, RawResponse::Message(Response::WatchOk(same)) if same == seen),
        "{said:?}"
    );
    run(&cluster, &["database", "drop", "watched"])?;
    failed(&raw.ask(&watch).await?, "was dropped")
}

/// A batch checks a condition with a query, and reads a number back, in one round trip. A repeat
/// with its id gets the first results.
#[tokio::test(flavor = "multi_thread")]
async fn a_batch_may_have_queries() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let client = cluster.client()?;
    let db = client.database("queries");
    db.execute_batch("CREATE TABLE t(n); INSERT INTO t VALUES(7), (8)").await?;
    let batch = || {
        let statement = |sql: &str| BatchStatement::from((sql, ()));
        [
            statement("UPDATE t SET n = n + 10"),
            statement("SELECT n FROM t WHERE n < 20 ORDER BY n").must_change(2),
            statement("INSERT INTO t VALUES(30) RETURNING n"),
            statement("SELECT 'text'"),
        ]
    };
    let id = client.request_id();
    let expected = [(2, None), (2, Some(17)), (1, Some(30)), (1, None)];
    let expected = expected.map(|(rows, value)| BatchResult { rows, value });
    assert_eq!(db.batch_results_once(&id, batch()).await?, expected);
    assert_eq!(db.batch_results_once(&id, batch()).await?, expected);
    let error = db.batch(batch()).await.err().context("the condition held")?;
    assert_eq!(error.batch_statement(), Some(1));
    ensure!(error.to_string().contains("it returned 0 rows, not 2"), "{error}");
    assert_eq!(db.query_as::<i64>("SELECT n FROM t", ()).await?, [17, 18, 30]);
    Ok(())
}
