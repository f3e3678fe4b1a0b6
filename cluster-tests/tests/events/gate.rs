//! The crate's tables as a module of the schema gate, and watches across a restore.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::Cluster;
use quire_client::{MemoryStore, Options, Server};
use quire_events::db::{self, Database, Status};
use quire_events::log::{self, Filter, Log, NewEvent};
use quire_events::schema;
use quire_schema::{Module, Registration};

/// An application on two machines adds events in its next version. The first upgraded machine can
/// open no log until the second is upgraded. The gate then creates the tables, once.
#[tokio::test(flavor = "multi_thread")]
async fn logs_open_when_all_machines_have_the_module() -> Result<()> {
    let (cluster, dir) = (Cluster::start(1).await?, tempfile::tempdir()?);
    let start = async |id: u64, modules: Vec<Module>| {
        let (name, address) = (format!("machine{id}"), format!("127.0.0.1:{id}"));
        let me = Registration { id, name, address: address.clone() };
        let builder = quire_schema::Cluster::builder().registration(me);
        let gate = modules.into_iter().fold(builder, |builder, it| builder.module(it)).build();
        let servers = MemoryStore::new(vec![Server::at(cluster.address(1))]);
        gate.open(Arc::new(servers), Options::default())?;
        gate.ensure_schema(&address, dir.path()).await?;
        anyhow::Ok(gate)
    };
    start(1, Vec::new()).await?;
    start(2, Vec::new()).await?;
    let name = cluster.client()?.databases().await?.pop().context("no database")?;

    let first = start(1, vec![schema::module()]).await?;
    let db: Arc<dyn Database> =
        Arc::new(db::Cluster::new(cluster.client()?.database(&name)).behind(&first));
    assert_eq!(db.status(), Status::Waiting(1));
    let refused = Log::open(db.clone(), "log").await.err().context("the log was opened")?;
    ensure!(refused.to_string().contains("1 nodes have not been upgraded"), "{refused}");

    start(2, vec![schema::module()]).await?;
    first.ensure_schema("127.0.0.1:1", dir.path()).await?;
    schema::create_schema(&*db).await?;
    assert_eq!(Log::open(db, "log").await?.append(vec![NewEvent::new("A", "{}")]).await?, 1);
    Ok(())
}

/// An operator restores an older backup while a follower waits. The follower is woken and told,
/// instead of waiting for numbers that it has seen already.
#[tokio::test(flavor = "multi_thread")]
async fn a_follower_learns_of_a_restore() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let db: Arc<dyn Database> = Arc::new(db::Cluster::new(cluster.client()?.database("shop")));
    schema::create_schema(&*db).await?;
    let (log, copy) = (Log::open(db, "log").await?, cluster.scratch("copy.db"));
    ensure!(cluster.quire(&["dump", "shop", &copy])?.status.success());
    log.append(vec![NewEvent::new("A", "{}")]).await?;
    let mut follower = log.follow(0, Filter::default());
    follower.next().await?;
    let waiting = tokio::spawn(async move { follower.next().await });
    ensure!(cluster.quire(&["import", "--replace", "shop", &copy])?.status.success());
    let told = tokio::time::timeout(cluster_tests::PATIENCE, waiting).await??;
    assert_eq!(told, Err(log::Error::BeyondHead { position: 1, head: 0 }));
    Ok(())
}
