//! A node of another cluster gets the address of a member, as containers do. The two clusters must
//! not mix, and neither may stop the other.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::commands::{printed, refused_to_begin, run};
use cluster_tests::{Cluster, Options, free_address, program, quire_on, wait_for};
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::copies::{ROWS, count, exits, insert, recover, serve, text};

/// A node with an empty directory, which ends with this value.
struct Empty {
    _child: Child,
    dir: TempDir,
    address: String,
}

impl Empty {
    fn start(address: &str, flags: &str) -> Result<Empty> {
        let dir = tempfile::tempdir()?;
        let mut command = Command::new(program()?);
        command.args(["serve", "--address", address, "--dir"]).arg(dir.path().join("data"));
        command.args(flags.split(' ')).stderr(fs::File::create(dir.path().join("log"))?);
        Ok(Empty { _child: command.kill_on_drop(true).spawn()?, dir, address: address.to_owned() })
    }

    /// Starts a cluster of one.
    async fn found(address: &str) -> Result<Empty> {
        let node = Empty::start(address, &format!("--cluster {address}"))?;
        node.logs("this node leads").await.map(|()| node)
    }

    async fn logs(&self, words: &str) -> Result<()> {
        let log = || fs::read_to_string(self.dir.path().join("log"));
        wait_for(words, async || Ok(log()?.contains(words).then_some(()))).await
    }

    fn run(&self, words: &str) -> Result<String> {
        let mut command = cluster_tests::commands::quire()?;
        command.args(words.split(' ')).arg("--control").arg(self.dir.path().join("data"));
        printed(&command.output()?)
    }

    /// Waits until this node's cluster has `count` members, and returns its databases.
    async fn databases_with_members(&self, count: usize) -> Result<String> {
        wait_for("the members", async || {
            let members = self.run("cluster list --json --timeout 1s").unwrap_or_default();
            Ok((members.matches("\"address\"").count() == count).then_some(()))
        })
        .await?;
        self.run("database list")
    }
}

/// Production's leader dials a dead member without a vote. A founder of staging has its id and its
/// address, and starts before the other founder.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_founder_joins_no_cluster_that_only_calls_it() -> Result<()> {
    let mut production = Cluster::start(2).await?;
    insert(&production, 1).await?;
    production.kill(2)?;

    let (first, second) = (free_address()?, production.address(2));
    let list = format!("--cluster {first},{second}");
    let early = Empty::start(second, &list)?;
    early.logs("no answer yet").await?;
    let has_given_up = async || Ok(production.log(1).contains("does not answer").then_some(()));
    wait_for("the leader's calls to fail", has_given_up).await?;

    let late = Empty::start(&first, &list)?;
    for node in [&early, &late] {
        ensure!(!node.databases_with_members(2).await?.contains("shop"));
    }
    let members = printed(&quire_on(production.address(1), &["cluster", "list", "--json"])?)?;
    ensure!(!members.contains(&first), "{members}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_listed_clusters_an_empty_node_takes_the_one_that_lists_it() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    insert(&cluster, 1).await?;
    let (other, address) = (Empty::found(&free_address()?).await?, free_address()?);
    let both = format!("{},{}", cluster.address(1), other.address);

    for flag in ["--join", "--cluster"] {
        let dir = tempfile::tempdir()?;
        let refused = serve(dir.path(), &["--address", &address, flag, &both]).await?;
        refused_to_begin(&refused, &["belong to different clusters", &other.address])?;
    }

    run(&cluster, &["cluster", "add", "7", &address])?;
    let node = Empty::start(&address, &format!("--id 7 --join {both}"))?;
    node.logs("this node has joined").await?;
    ensure!(node.databases_with_members(2).await?.contains("shop"));
    other.databases_with_members(1).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stranger_stops_no_member_unless_it_was_restored_from_their_cluster() -> Result<()> {
    let mut cluster = Cluster::start_with(Options { listed: true, ..Options::new(3) }).await?;
    let destination = cluster.scratch("place");
    insert(&cluster, ROWS).await?;
    run(&cluster, &["archive", "on", "--all", &destination])?;
    cluster.kill_all()?;

    let stranger = Empty::found(cluster.address(3)).await?;
    (1..=2).try_for_each(|id| cluster.restart(id))?;
    cluster.wait_for_leader().await?;
    let rows = quire_on(cluster.address(1), &["sql", "shop", "SELECT count(*) FROM t"])?;
    ensure!(printed(&rows)?.contains(&ROWS.to_string()));
    ensure!(cluster.log(2).contains("belongs to another cluster: this node goes on"));

    cluster.kill_all()?;
    stranger.run(&format!("restore --all {destination} --as-of latest"))?;
    cluster.restart(2)?;
    assert_eq!(exits(&mut cluster, 2, "recovered or restored from this one").await?, Some(2));

    // The restore may have been a rehearsal.
    drop(stranger);
    (1..=3).try_for_each(|id| cluster.restart(id))?;
    assert_eq!(count(&cluster).await?, ROWS);
    Ok(())
}

/// The recovered node is down. An old member meets only a member that has joined it since.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn each_member_of_a_recovered_cluster_stops_an_old_one() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    insert(&cluster, 1).await?;
    cluster.kill_all()?;
    recover(&cluster, 1)?;
    fs::remove_dir_all(cluster.dir(2))?;
    (1..=2).try_for_each(|id| cluster.restart(id))?;
    cluster.wait_for_roles("VS").await?;
    run(&cluster, &["digest", "shop"])?;
    cluster.kill(1)?;

    // A start that is not refused yet is ended, and repeated.
    let flags = ["--address", cluster.address(3), "--join", cluster.address(2)];
    wait_for("the refusal", async || {
        let ended = timeout(Duration::from_secs(2), serve(cluster.dir(3), &flags)).await;
        let said = ended.ok().transpose()?.map(|output| text(&output)).unwrap_or_default();
        Ok(said.contains("recovered or restored from this one").then_some(()))
    })
    .await
}

/// A member keeps the `--join` of its first start, and another cluster has that address by now.
#[tokio::test(flavor = "multi_thread")]
async fn a_stranger_at_a_former_members_address_stops_no_member() -> Result<()> {
    let mut cluster = Cluster::start(2).await?;
    insert(&cluster, 1).await?;
    cluster.kill(2)?;
    let stranger = Empty::found(&free_address()?).await?;

    let mut member = Command::new(program()?);
    member.args(["serve", "--address", cluster.address(2), "--join", &stranger.address, "--dir"]);
    let _member = member.arg(cluster.dir(2)).kill_on_drop(true).spawn()?;
    let is_healthy = async || Ok(cluster.quire_at(2, &["health"])?.status.success().then_some(()));
    wait_for("the member", is_healthy).await
}
