//! Servers as their providers run them: MySQL with its defaults, and PostgreSQL behind a pooler.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use cluster_tests::PATIENCE;
use quire_events::db::{self, Access, Database, PoolOptions, Statement};
use quire_events::log::{Filter, Log, NewEvent};
use quire_events::payload::Registry;
use quire_events::projections::{EventStore as _, SqlEventStore, TablePerStream};
use quire_events::schema::create_schema;
use tokio::time::timeout;

use crate::engines::{Engine, execute};
use crate::servers::Server;

async fn integer(db: &dyn Database, sql: &'static str) -> Result<i64> {
    Ok(db.read_one(Statement::new(sql)).await?.context("no row")?.take(0)?)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs MySQL"]
async fn mysql_serves_a_user_without_super() -> Result<()> {
    let server = Server::mysql(&[], "").await?;
    let root = db::connect(&server.url, PoolOptions::default())?;
    execute(&*root, "CREATE DATABASE shop").await?;
    execute(&*root, "CREATE USER app IDENTIFIED BY 'secret'").await?;
    execute(&*root, "GRANT ALL ON shop.* TO app").await?;
    let url = format!("mysql://app:secret@127.0.0.1:{}/shop", server.port());
    tables_are_made_without_triggers(db::connect(&url, PoolOptions::default())?).await?;
    a_paused_write_loses_its_locks(&url).await
}

/// The user may not create triggers, because the binary log is on. The crate's tables work without
/// them. The user's own trigger is still refused.
async fn tables_are_made_without_triggers(db: Arc<dyn Database>) -> Result<()> {
    create_schema(&*db).await?;
    let log = Log::open(db.clone(), "a").await?;
    assert_eq!(log.append(vec![NewEvent::new("E", "{}")]).await?, 1);
    let store = SqlEventStore::with_strategy(db.clone(), Registry::default(), TablePerStream);
    store.create("orders").await?;
    let tables = "SELECT count(*) FROM information_schema.tables WHERE table_schema = 'shop'";
    assert_eq!((integer(&*db, tables).await?, store.last_number("orders").await?), (12, 0));
    let own = "CREATE TRIGGER own BEFORE DELETE ON ev_key FOR EACH ROW SET @deleted = 1";
    assert!(execute(&*db, own).await.unwrap_err().to_string().contains("SUPER"));
    Ok(())
}

/// A process stops within a write. The server ends its transaction after 10 s, not after 8 hours.
/// Connections that have finished their writes stay open.
async fn a_paused_write_loses_its_locks(url: &str) -> Result<()> {
    let options = PoolOptions { open_max: 1, timeout: PATIENCE, ..PoolOptions::default() };
    let (paused, other) = (db::connect(url, options)?, db::connect(url, options)?);
    let mut tx = paused.begin(Access::Write).await?;
    tx.run(Statement::new("UPDATE ev_log SET head = head + 100")).await?;
    execute(&*other, "UPDATE ev_log SET head = head + 1").await?;
    assert!(tx.commit(Vec::new()).await.is_err());
    assert_eq!(integer(&*other, "SELECT max(head) FROM ev_log").await?, 2);
    assert_eq!(integer(&*other, "SELECT @@wait_timeout").await?, 28_800);
    other.begin(Access::Write).await?.rollback().await;
    assert_eq!(integer(&*other, "SELECT @@wait_timeout").await?, 28_800);
    Ok(())
}

/// A follower waits behind PgBouncer, which passes no notification on. It gets each event. The
/// shared sessions keep no statement and no LISTEN. A direct connection still prepares statements.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs PgBouncer"]
async fn a_pooler_is_noticed() -> Result<()> {
    const KEPT: &str = "SELECT (SELECT count(*) FROM pg_prepared_statements) + \
                        (SELECT count(*) FROM pg_listening_channels())";
    let engine = Engine::start("pgbouncer").await?;
    let test = engine.database().await?;
    let writer = Log::open(test.another(), "a").await?;
    let mut follower = Log::open(test.db.clone(), "a").await?.follow(0, Filter::default());
    for position in 1..=5 {
        assert!(timeout(Duration::from_millis(50), follower.next()).await.is_err());
        writer.append(vec![NewEvent::new("E", "{}")]).await?;
        assert_eq!(timeout(PATIENCE, follower.next()).await??.position, position);
        assert_eq!(integer(&*test.db, KEPT).await?, 0);
    }
    let Engine::PgBouncer(servers) = &engine else { anyhow::bail!("no pooler") };
    for name in ["", "shop", "b%C3%BCro", &"long".repeat(30)] {
        for (server, kept) in servers.iter().zip([0, 1]) {
            let url = format!("{}?application_name={name}", server.url);
            let db = db::connect(&url, PoolOptions::default())?;
            assert_eq!(integer(&*db, KEPT).await?, kept, "{url}");
        }
    }
    Ok(())
}

/// No notification arrives, although LISTEN works. The watch still wakes again and again.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs PostgreSQL"]
async fn a_watch_polls_slowly_without_notifications() -> Result<()> {
    let server = Server::postgres().await?;
    let db = db::connect(&server.url, PoolOptions::default())?;
    let watch = db.watch("a");
    // The first LISTEN raises the version to 1.
    Ok(timeout(PATIENCE, watch.changed(1)).await?)
}
