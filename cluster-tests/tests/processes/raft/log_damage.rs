//! A part of a stopped member's Raft log is damaged or lost. After its start, the member fetches
//! that part from another member before it votes or accepts entries. If no member can help, the
//! node tells the operator what to do.

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use cluster_tests::{Cluster, Options, leader_known_to, wait_for};
use quire_client::params;

/// Text of one row. The tests search the log files for it.
const MARK: &str = "a row that will be lost";

/// Starts a cluster and inserts five rows. The third row contains [`MARK`]. Later writes follow
/// that row in every log, so a node cannot mistake damage there for a write that a crash cut short.
async fn start(options: Options) -> Result<Cluster> {
    let cluster = Cluster::start_with(options).await?;
    let database = cluster.client()?.database("shop");
    database.execute("CREATE TABLE t(id INTEGER PRIMARY KEY, body)", params![]).await?;
    for id in 1..=5 {
        let text = if id == 3 { MARK.to_owned() } else { format!("this is the row number {id}") };
        database.execute("INSERT INTO t VALUES(?, ?)", params![id, text.repeat(900)]).await?;
        if id == 3 || id == 5 {
            for node in cluster.running() {
                wait_for("the row to be in a log", async || find(cluster.dir(node), &text)).await?;
            }
        }
    }
    ensure!(cluster.quire(&["digest", "shop"])?.status.success());
    Ok(cluster)
}

/// Returns the name of the log file that contains `text`, and the position there.
fn find(dir: &Path, text: &str) -> Result<Option<(String, usize)>> {
    Ok(files(dir)?.into_iter().find_map(|(name, bytes)| {
        Some((name, bytes.windows(text.len()).position(|window| window == text.as_bytes())?))
    }))
}

/// Overwrites 700 bytes of the marked row in the log of a stopped node.
fn lose_some(dir: &Path) -> Result<()> {
    let (name, at) = find(dir, MARK)?.context("the row is not in the log")?;
    let file = std::fs::File::options().write(true).open(dir.join("log").join(name))?;
    Ok(file.write_all_at(&[0xE5; 700], at as u64 + 100)?)
}

fn files(dir: &Path) -> Result<BTreeMap<String, Vec<u8>>> {
    let mut files = BTreeMap::new();
    for entry in std::fs::read_dir(dir.join("log"))? {
        let path = entry?.path();
        if path.is_file() {
            let name = path.file_name().and_then(|name| name.to_str()).context("a name")?;
            files.insert(name.to_owned(), std::fs::read(&path)?);
        }
    }
    Ok(files)
}

fn lose_end(dir: &Path) -> Result<()> {
    let (newest, bytes) = files(dir)?.pop_last().context("a log")?;
    let file = std::fs::File::options().write(true).open(dir.join("log").join(newest))?;
    Ok(file.set_len(bytes.len() as u64 / 2)?)
}

async fn same_digests(cluster: &Cluster) -> Result<()> {
    wait_for("deep digests to agree", async || {
        Ok(cluster.quire(&["digest", "--deep", "shop"])?.status.success().then_some(()))
    })
    .await
}

async fn logged(cluster: &Cluster, id: usize, from: usize, text: &str) -> Result<String> {
    wait_for(text, async || {
        let log = cluster.log(id);
        let mut lines = log.get(from..).unwrap_or_default().lines();
        Ok(lines.find(|line| line.contains(text)).map(ToOwned::to_owned))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_fetches_what_its_log_lost_and_catches_up() -> Result<()> {
    let mut cluster = start(Options::new(3)).await?;
    let leader = cluster.wait_for_leader().await?;
    let damaged = (1..=3).find(|id| *id != leader).context("a follower")?;
    cluster.kill(damaged)?;
    lose_some(cluster.dir(damaged))?;
    let shop = cluster.client()?.database("shop");
    shop.execute("INSERT INTO t VALUES(6, 'written meanwhile')", params![]).await?;
    let before = cluster.log(damaged).len();
    cluster.restart(damaged)?;
    let line = logged(&cluster, damaged, before, "the Raft log is repaired").await?;
    ensure!(line.contains("entries: 1") && line.contains("log/damaged/"), "{line}");
    cluster.wait_for_leader().await?;
    same_digests(&cluster).await?;
    // At the next start, the node finds no damage in the repaired log.
    cluster.kill_all()?;
    let before = cluster.log(damaged).len();
    for id in 1..=3 {
        cluster.restart(id)?;
    }
    cluster.wait_for_leader().await?;
    assert_eq!(shop.query_as::<i64>("SELECT count(*) FROM t", ()).await?, [6]);
    same_digests(&cluster).await?;
    let log = cluster.log(damaged).split_off(before);
    ensure!(!log.contains("damaged"), "{log}");
    Ok(())
}

/// All nodes were down, and the node with the damaged log starts first. The lost part may contain a
/// vote. So the node neither votes nor accepts entries until it can fetch that part from another
/// member.
#[tokio::test(flavor = "multi_thread")]
async fn without_a_peer_it_waits_and_neither_votes_nor_takes_entries() -> Result<()> {
    let mut cluster = start(Options::new(3)).await?;
    cluster.kill_all()?;
    lose_some(cluster.dir(3))?;
    let before = (cluster.log(3).len(), files(cluster.dir(3))?);
    cluster.restart(3)?;
    let line = logged(&cluster, 3, before.0, "this node waits for a member").await?;
    for part in [cluster.address(1), cluster.address(2), "entries", "neither votes nor accepts"] {
        ensure!(line.contains(part), "{part}: {line}");
    }
    // This call gets no answer and times out after two seconds. Meanwhile the node tries the repair
    // again, but must not repeat its log message.
    ensure!(leader_known_to(cluster.address(3)).await.is_none());
    ensure!(files(cluster.dir(3))? == before.1, "its log has changed");
    let log = cluster.log(3).split_off(before.0);
    ensure!(
        log.matches("this node waits for a member").count() == 1,
        "said again and again: {log}"
    );
    cluster.restart(1)?;
    logged(&cluster, 3, before.0, "the Raft log is repaired").await?;
    cluster.wait_for_leader().await?;
    let shop = cluster.client()?.database("shop");
    shop.execute("INSERT INTO t VALUES(6, 'the two of them')", params![]).await?;
    cluster.restart(2)?;
    cluster.wait_for_leader().await?;
    same_digests(&cluster).await
}

/// The other members have purged the part of the log that this node lost. The node continues
/// without its log, and is recovering until its vote is removed. Then it receives a snapshot and
/// becomes a voter again.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn what_no_peer_holds_any_more_costs_the_vote_for_a_while() -> Result<()> {
    let options = Options::new(3).set("limits.log_keep_bytes", "1MiB");
    let mut cluster = start(options.set("limits.overlay_bytes", "1MiB")).await?;
    let leader = cluster.wait_for_leader().await?;
    let damaged = (1..=3).find(|id| *id != leader).context("a follower")?;
    cluster.kill(damaged)?;
    lose_some(cluster.dir(damaged))?;
    let shop = cluster.client()?.database("shop");
    let peers: Vec<usize> = (1..=3).filter(|id| *id != damaged).collect();
    let first = |id: usize| cluster.dir(id).join("log/0000000000000001.seg");
    wait_for("the log to be purged", async || {
        shop.execute("INSERT INTO t(body) VALUES (randomblob(1000000))", params![]).await?;
        Ok(peers.iter().all(|id| !first(*id).exists()).then_some(()))
    })
    .await?;
    let before = cluster.log(damaged).len();
    cluster.restart(damaged)?;
    let line = logged(&cluster, damaged, before, "are lost").await?;
    let others: Vec<&str> = peers.iter().map(|id| cluster.address(*id)).collect();
    for part in [others[0], others[1], "neither votes nor acknowledges"] {
        ensure!(line.contains(part), "{part}: {line}");
    }
    logged(&cluster, damaged, before, "this node's vote was removed").await?;
    cluster.wait_for_roles("VVV").await?;
    same_digests(&cluster).await
}

/// The newest log file is truncated, as can happen in a repair of the file system. The member must
/// not start as if its log were complete, or acknowledged rows could be lost without a message.
#[tokio::test(flavor = "multi_thread")]
async fn a_log_without_its_end_costs_the_vote_for_a_while() -> Result<()> {
    let mut cluster = start(Options::new(3)).await?;
    let leader = cluster.wait_for_leader().await?;
    let damaged = (1..=3).find(|id| *id != leader).context("a follower")?;
    cluster.kill(damaged)?;
    lose_end(cluster.dir(damaged))?;
    let before = cluster.log(damaged).len();
    cluster.restart(damaged)?;
    logged(&cluster, damaged, before, "the end of the Raft log is lost").await?;
    logged(&cluster, damaged, before, "this node's vote was removed").await?;
    cluster.wait_for_roles("VVV").await?;
    same_digests(&cluster).await?;
    // At the next start, the member keeps its vote.
    cluster.kill(damaged)?;
    let before = cluster.log(damaged).len();
    cluster.restart(damaged)?;
    cluster.wait_for_roles("VVV").await?;
    ensure!(
        !cluster.log(damaged).split_off(before).contains("vote was removed"),
        "it is recovering again"
    );
    Ok(())
}

/// Node 1 founded the cluster. Its log is damaged beyond repair, so it starts with an empty log. It
/// still has the flag `--bootstrap`, but must not found a second cluster.
#[tokio::test(flavor = "multi_thread")]
async fn a_founder_without_its_log_founds_nothing() -> Result<()> {
    let mut cluster = start(Options::new(3)).await?;
    cluster.wait_for_roles("VVV").await?;
    cluster.transfer(Some(2)).await?;
    cluster.kill(1)?;
    cluster.restart(1)?;
    cluster.wait_for_roles("VVV").await?;
    // Role changes write the member list into a newer log file of node 1. So node 1 still knows the
    // members after the test has emptied the first log file.
    for role in ["spare", "voter"] {
        let assigned = cluster.quire(&["cluster", "assign", "3", role])?;
        ensure!(assigned.status.success(), "{assigned:?}");
    }
    cluster.kill(1)?;
    // On a slow machine, node 1 may have made a checkpoint, which also lists the members. The test
    // removes the checkpoint, so that only the log is left.
    if cluster.dir(1).join("checkpoint").exists() {
        std::fs::remove_file(cluster.dir(1).join("checkpoint"))?;
        std::fs::remove_file(cluster.dir(1).join("checkpoint.copy"))?;
        std::fs::remove_dir_all(cluster.dir(1).join("databases"))?;
    }
    let first = files(cluster.dir(1))?.into_keys().next().context("a log")?;
    std::fs::File::create(cluster.dir(1).join("log").join(first))?;
    cluster.client()?.database("shop").execute("INSERT INTO t VALUES(6, '')", params![]).await?;
    let before = cluster.log(1).len();
    cluster.restart(1)?;
    logged(&cluster, 1, before, "this node's vote was removed").await?;
    cluster.wait_for_roles("VVV").await?;
    ensure!(!cluster.log(1).split_off(before).contains("term=1"), "{}", cluster.log(1));
    same_digests(&cluster).await
}

/// The only node of a cluster cannot fetch the lost end of its log. The node starts only when the
/// operator accepts the loss.
#[tokio::test]
async fn a_single_node_goes_on_without_its_end_when_it_is_told_to() -> Result<()> {
    let mut cluster = start(Options::new(1)).await?;
    cluster.kill(1)?;
    lose_end(cluster.dir(1))?;
    cluster.restart(1)?;
    assert_eq!(cluster.wait_for_end(1).await?, Some(2));
    ensure!(
        cluster.log(1).contains("`quire serve --accept-loss` starts the node"),
        "{}",
        cluster.log(1)
    );
    cluster.flag(1, &["--accept-loss"]);
    cluster.restart(1)?;
    cluster.wait_for_leader().await?;
    cluster.raw("after").await?.run("CREATE TABLE t(a)").await?;
    Ok(())
}

/// Runs a few random scenarios that damage the files of stopped nodes.
/// `target/debug/cluster-tests soak` runs many more.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn files_that_were_hurt_cost_no_acknowledged_row() -> Result<()> {
    let ends = cluster_tests::chaos::files::drills(1, 8).await?;
    ensure!(ends.contains_key("all is served"), "{ends:?}");
    Ok(())
}

/// Two of three members have the last acknowledged row, and a bit of it flips in the log of one.
/// That member must not drop the entry as an unfinished write. With the third member, it could then
/// elect a leader that lacks the row.
#[tokio::test]
async fn a_flipped_bit_in_the_last_entry_loses_no_row() -> Result<()> {
    change_the_last_entry(&[MARK.as_bytes()[0] ^ 1]).await
}

/// As in the previous test, but several bytes change. So the member cannot restore the entry by
/// itself.
#[tokio::test]
async fn an_overwritten_last_entry_loses_no_row() -> Result<()> {
    change_the_last_entry(b"other bytes").await
}

async fn change_the_last_entry(bytes: &[u8]) -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let leader = cluster.wait_for_leader().await?;
    let (holder, away) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let mut raw = cluster.raw("shop").await?;
    raw.run("CREATE TABLE t(body)").await?;
    ensure!(cluster.quire(&["digest", "shop"])?.status.success());
    cluster.kill(away)?;
    raw.run(&format!("INSERT INTO t VALUES('{MARK}')")).await?;
    cluster.kill_all()?;
    let (name, at) = find(cluster.dir(holder), MARK)?.context("the row is not in the log")?;
    let path = cluster.dir(holder).join("log").join(name);
    let file = std::fs::File::options().write(true).open(path)?;
    file.write_all_at(bytes, at as u64)?;
    cluster.restart(holder)?;
    cluster.restart(away)?;
    // If `holder` cannot restore the row itself, it must fetch the row from the old leader.
    let is_damaged = || cluster.log(holder).contains("is damaged at byte");
    let decided = async || Ok((is_damaged() || cluster.leader().await.is_some()).then_some(()));
    wait_for("a leader, or a repair", decided).await?;
    cluster.restart(leader)?;
    let shop = cluster.client()?.database("shop").timeout(cluster_tests::PATIENCE);
    assert_eq!(shop.query_as::<String>("SELECT body FROM t", ()).await?, [MARK]);
    Ok(())
}
