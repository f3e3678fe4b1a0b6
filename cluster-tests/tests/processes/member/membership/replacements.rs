//! New members replace dead ones, and running ones while clients write.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::{Cluster, quire_on, wait_for};
use quire_client::wire::code;
use quire_client::{
    Client, DriverError, MemoryStore, Role, Server, ServerStore, Transaction, Value, YamlStore,
};
use tokio::task::JoinSet;

use super::{automatic, count, create, id, insert, integers};

/// Removing the dead member first would leave only one voter until the new member is added. If that
/// voter's disk failed, acknowledged rows would be lost.
#[tokio::test]
async fn a_dead_member_is_replaced_by_one_change() -> Result<()> {
    let mut cluster = Cluster::start_by_hand(3).await?;
    create(&cluster.client()?).await?;
    let leader = cluster.wait_for_leader().await?;
    let dead = (1..=3).find(|of| *of != leader).context("a follower")?;
    cluster.kill(dead)?;
    insert(&cluster.client()?, 1).await?;
    let new = cluster.grow()?;
    let replaced = cluster.quire(&["cluster", "replace", &dead.to_string()])?;
    ensure!(replaced.status.success(), "{replaced:?}");
    let roles: String = (1..=new).map(|of| if of == dead { ' ' } else { 'V' }).collect();
    cluster.wait_for_roles(&roles).await?;
    let listed = cluster.quire(&["cluster", "list"])?;
    let listed = String::from_utf8_lossy(&listed.stdout).into_owned();
    ensure!(listed.contains("An acknowledged write is on 2 disks."), "{listed}");
    insert(&cluster.client()?, 2).await?;
    cluster.restart(dead)?;
    wait_for("the replaced member to say so", async || {
        let said = cluster.log(dead).contains("this node was removed from the cluster");
        Ok(said.then_some(()))
    })
    .await?;
    assert_eq!(count(&cluster.client()?).await?, 2);
    Ok(())
}

/// A machine has been dead for some time, so the leader gives its vote to the new member at once.
/// `replace` then only removes it.
#[tokio::test]
async fn a_dead_member_that_has_lost_its_vote_is_replaced() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(3)).await?;
    cluster.wait_for_roles("VVV").await?;
    let dead = cluster.wait_for_leader().await? % 3 + 1;
    cluster.kill(dead)?;
    let new = cluster.grow()?;
    let roles = |of_dead| -> String {
        (1..=new).map(|of| if of == dead { of_dead } else { 'V' }).collect()
    };
    cluster.wait_for_roles(&roles('-')).await?;

    let replaced = cluster.quire(&["cluster", "replace", &dead.to_string()])?;
    ensure!(replaced.status.success(), "{replaced:?}");
    cluster.wait_for_roles(&roles(' ')).await
}

/// `replace` waits for a new member that is listed, but has not answered yet.
#[tokio::test]
async fn a_replacement_that_is_not_ready_is_waited_for() -> Result<()> {
    let mut cluster = Cluster::start_by_hand(3).await?;
    let (old, new) = (cluster.wait_for_leader().await? % 3 + 1, cluster.prepare()?);
    cluster.client()?.add(id(new), cluster.address(new)).await?;
    let early = cluster.client()?.replace(id(old), None).await;
    ensure!(matches!(early, Err(DriverError::Sqlite { code: code::BUSY, .. })), "{early:?}");
    cluster.restart(new)?;
    let replaced = cluster.quire(&["cluster", "replace", &old.to_string()])?;
    ensure!(replaced.status.success(), "{replaced:?}");
    Ok(())
}

/// Clients that write until `stop` is set. Each write has a request id, so the client can always
/// retry it. Therefore any error fails the test.
struct Load {
    stop: Arc<AtomicBool>,
    written: Arc<AtomicUsize>,
    writers: JoinSet<Result<Vec<i64>>>,
}

impl Load {
    fn new() -> Load {
        let (stop, written) = (Arc::default(), Arc::default());
        Load { stop, written, writers: JoinSet::new() }
    }

    fn start(&mut self, client: &Client, writers: std::ops::Range<i64>) {
        for writer in writers {
            let (stop, written) = (self.stop.clone(), self.written.clone());
            let client = client.clone();
            self.writers.spawn(async move {
                let mut acknowledged = Vec::new();
                for row in 0.. {
                    if stop.load(Ordering::Acquire) {
                        break;
                    }
                    let value = writer * 1_000_000 + row;
                    let told = write_once(&client, value, writer % 2 == 1).await;
                    told.with_context(|| format!("row {row} of writer {writer}"))?;
                    acknowledged.push(value);
                    written.fetch_add(1, Ordering::Release);
                }
                Ok(acknowledged)
            });
        }
    }

    /// Waits until `rows` more rows are written. Fails when a writer has ended.
    async fn goes_on(&mut self, rows: usize) -> Result<()> {
        let before = self.written.load(Ordering::Acquire);
        wait_for("rows to be written", async || {
            if let Some(ended) = self.writers.try_join_next() {
                ended??;
                anyhow::bail!("a writer has ended");
            }
            Ok((self.written.load(Ordering::Acquire) >= before + rows).then_some(()))
        })
        .await
    }

    async fn finish(mut self) -> Result<BTreeSet<i64>> {
        self.stop.store(true, Ordering::Release);
        let mut all = BTreeSet::new();
        while let Some(writer) = self.writers.join_next().await {
            all.extend(writer??);
        }
        Ok(all)
    }
}

async fn write_once(client: &Client, value: i64, transaction: bool) -> Result<(), DriverError> {
    const INSERT: &str = "INSERT INTO t VALUES(?)";
    let (database, id) = (client.database("d"), client.request_id());
    if !transaction {
        database.execute_once(&id, INSERT, vec![Value::from(value)]).await?;
        return Ok(());
    }
    let work = |mut transaction: Transaction| async move {
        transaction.execute(INSERT, vec![Value::from(value)]).await?;
        Ok::<_, DriverError>(Vec::new())
    };
    database.transaction_once(&id, work).await.map(drop)
}

/// Gives the new member a vote, then removes and stops the old one.
async fn replace(cluster: &mut Cluster, old: usize, new: usize) -> Result<()> {
    cluster.restart(new)?;
    let admin = cluster.client()?;
    wait_for("the new member to vote", async || {
        match admin.assign(id(new), Role::Voter).await {
            Ok(()) => Ok(Some(())),
            // The new member is not listed yet, or it is a voter already, or another change of the
            // members is in progress.
            Err(DriverError::Sqlite { code: 1 | 5, .. }) => {
                let members = admin.cluster().await?;
                let votes = members.iter().any(|m| m.id == id(new) && m.role == Some(0));
                Ok(votes.then_some(()))
            }
            Err(error) => Err(error.into()),
        }
    })
    .await?;
    wait_for("the old member to be removed", async || match admin.remove(id(old)).await {
        Ok(()) => Ok(Some(())),
        Err(DriverError::Sqlite { code: 5, .. }) => Ok(None),
        Err(error) => Err(error.into()),
    })
    .await?;
    cluster.stop(old)?;
    Ok(())
}

/// Two clients start with the old addresses. The first keeps the member list in memory, and rarely
/// refreshes it. The second keeps the list in a file. At the end, a third client starts from that
/// file.
#[tokio::test]
async fn all_three_members_are_replaced_one_by_one_under_load() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(3)).await?;
    create(&cluster.client()?).await?;
    let old: Vec<Server> = cluster.addresses().into_iter().map(Server::at).collect();
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("cluster.yaml");
    let yaml = || Arc::new(YamlStore::new(&file));
    yaml().set(old[..1].to_vec()).await?;
    let memory = Arc::new(MemoryStore::new(old));
    let in_memory = Client::with_store(memory, quire_client::Options::default());
    let refresh_every = Duration::from_secs(1);
    let often = quire_client::Options { refresh_every, ..quire_client::Options::default() };
    let in_file = Client::with_store(yaml(), often);
    let news = [cluster.prepare()?, cluster.prepare()?, cluster.prepare()?];
    let mut load = Load::new();
    load.start(&in_memory, 0..4);
    load.start(&in_file, 4..8);
    for (old, new) in (1..=3).zip(news) {
        load.goes_on(20).await?;
        replace(&mut cluster, old, new).await?;
    }
    cluster.wait_for_roles("   VVV").await?;
    load.goes_on(20).await?;
    let told = load.finish().await?;
    let new: BTreeSet<String> = news.map(|id| cluster.address(id).to_owned()).into();
    wait_for("the new addresses to be kept", async || {
        // A client refreshes its list only when it is used.
        in_file.database("d").query("SELECT 1", vec![]).await?;
        let kept = yaml().get().await?.into_iter().map(|server| server.address);
        Ok((kept.collect::<BTreeSet<_>>() == new).then_some(()))
    })
    .await?;
    let afresh = Client::with_store(yaml(), quire_client::Options::default());
    for client in [&in_memory, &in_file, &afresh] {
        let rows = integers(&client.database("d").query("SELECT a FROM t", vec![]).await?);
        assert_eq!(rows.len(), told.len(), "rows written twice, or not");
        assert!(rows.into_iter().collect::<BTreeSet<_>>() == told, "other rows");
    }
    let retries = [&in_memory, &in_file].map(|client| client.metrics().retries);
    println!("{} rows, {retries:?} retries", told.len());
    let servers = Vec::from_iter(new).join(",");
    wait_for("all members to have the same", async || {
        let digest = quire_on(&servers, &["digest", "d", "--deep"])?;
        Ok(digest.status.success().then_some(()))
    })
    .await
}
