//! Measures the time without writes after the leader is killed or hands over its leadership. Also
//! checks that a healthy leader stays leader. `QUIRE_TEST_SOAK=1` runs 100 changes of leader, and
//! watches the healthy leader for an hour. `CHAOS_TIMES=30` runs 30 changes and watches for 30 s.
//! `--nocapture` shows the measured times. The asserted limits are generous.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use cluster_tests::chaos::relay::{Link, Relay};
use cluster_tests::chaos::{Chance, failover};
use cluster_tests::raw::Raw;
use cluster_tests::{Cluster, Options, PATIENCE, wait_for};
use quire_base::ReadLevel;
use quire_client::wire::Request;
use tokio::task::{JoinSet, block_in_place};

fn times(short: usize, long: usize) -> Result<usize> {
    if let Ok(times) = std::env::var("CHAOS_TIMES") {
        return Ok(times.parse()?);
    }
    Ok(if cluster_tests::tier::is_soak() { long } else { short })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_are_back_soon_after_the_leader_is_killed() -> Result<()> {
    let gaps = failover::leader_kills(times(4, 100)?).await?;
    println!("leader killed, to the next acknowledged write, {}", gaps.summary());
    ensure!(gaps.percentile(100) < Duration::from_secs(10), "{gaps:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_write_fails_when_leadership_is_handed_over() -> Result<()> {
    let (gaps, failures) = failover::transfers(times(6, 100)?).await?;
    println!("leadership handed over, longest time without an acknowledgement, {}", gaps.summary());
    ensure!(failures.is_empty(), "{} failed: {failures:?}", failures.len());
    ensure!(gaps.percentile(100) < Duration::from_secs(5), "{gaps:?}");
    Ok(())
}

/// Before a leader stops, it hands over its leadership and answers its pending requests.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn no_write_fails_when_the_leader_is_stopped() -> Result<()> {
    let (gaps, failures) = failover::stops(times(6, 100)?).await?;
    println!("leader stopped, longest time without an acknowledgement, {}", gaps.summary());
    ensure!(failures.is_empty(), "{} failed: {failures:?}", failures.len());
    ensure!(gaps.percentile(100) < Duration::from_secs(10), "{gaps:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn leaders_stay_under_full_load() -> Result<()> {
    let lasting = Duration::from_secs(times(8, 3600)?.try_into()?);
    let quiet = failover::quiet(lasting).await?;
    println!("{} writes in {} s, terms {:?}", quiet.writes, lasting.as_secs(), quiet.terms);
    ensure!(quiet.failures.is_empty(), "{} failed: {:?}", quiet.failures.len(), quiet.failures);
    ensure!(quiet.terms.len() == 1, "elections without a reason: terms {:?}", quiet.terms);
    Ok(())
}

/// A firewall makes a living leader look dead to its followers, which elect another one. Its clients
/// still reach it. They must not read what the new leader has overwritten.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_behind_a_firewall_answers_no_stale_lease_read() -> Result<()> {
    tokio::try_join!(
        read_behind_firewall(None, &[], true),
        read_behind_firewall(None, &[], false)
    )?;
    Ok(())
}

/// The same with members of the last release. Node 1 leads.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn no_lease_read_is_stale_beside_earlier_members() -> Result<()> {
    let earlier = cluster_tests::tools::last_release()?;
    for upgraded in [&[1][..], &[2], &[1, 2], &[2, 3]] {
        for has_read in [true, false] {
            read_behind_firewall(Some(earlier.clone()), upgraded, has_read).await?;
        }
    }
    Ok(())
}

/// With `has_read`, the client has read at the lease level before the firewall closes.
async fn read_behind_firewall(
    program: Option<PathBuf>,
    upgraded: &[usize],
    has_read: bool,
) -> Result<()> {
    const READ: &str = "SELECT count(*) FROM t";
    let relay = Arc::new(Relay::new(1));
    let mut cluster =
        Cluster::start_with(Options { program, ..Options::new(3).relay(&relay) }).await?;
    cluster.upgrade();
    for id in upgraded {
        cluster.stop(*id)?;
        cluster.restart(*id)?;
        cluster.wait_for_roles("VVV").await?;
    }
    let client = cluster.client()?;
    let shop = client.database("shop").timeout(PATIENCE);
    shop.execute("CREATE TABLE t(x)", ()).await?;
    let leads = async || {
        // This fails while a member that has just started may not lead.
        let _ = client.transfer(Some(1)).await;
        Ok(cluster.leader().await.filter(|leader| *leader == 1))
    };
    wait_for("node 1 to lead", leads).await?;
    // A member that has just started stays out of elections for a lease.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let mut reader = Raw::open(cluster.direct(1), "shop").await?;
    let level = Request::ReadLevel { level: ReadLevel::Lease.code(), max_staleness_ms: 0 };
    ensure!(reader.ask(&level).await?.failure().is_none());
    for _ in 0..if has_read { 20 } else { 0 } {
        ensure!(reader.integer(READ).await? == 0);
    }

    relay.refuse(1);
    for follower in [2, 3] {
        relay.set_both(1, follower, Link::CUT);
        relay.reset(1, follower);
    }
    let cut = Instant::now();
    let writer = cluster.client()?.database("shop").timeout(PATIENCE);
    writer.execute("INSERT INTO t VALUES(1)", ()).await?;
    println!("upgraded {upgraded:?}, lease reads {has_read}: written after {:.0?}", cut.elapsed());
    let read = reader.integer(READ).await;
    ensure!(!matches!(read, Ok(0)), "a stale read, with {upgraded:?} upgraded");
    Ok(())
}

/// Disks and virtual machines can stall for a moment. When both followers stall, the leader must
/// not refuse new writes or drop pending versions while it still leads.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_that_stand_still_for_a_moment_cost_a_delay_and_no_error() -> Result<()> {
    for _ in 0..5 {
        if stall_followers_within_one_term().await? {
            return Ok(());
        }
    }
    anyhow::bail!("each stall led to an election")
}

/// Returns false if a busy machine has made a stall so long that an election was right.
async fn stall_followers_within_one_term() -> Result<bool> {
    let mut cluster = Cluster::start(3).await?;
    let leader = cluster.wait_for_leader().await?;
    cluster.raw("shop").await?.run("CREATE TABLE t(id INTEGER PRIMARY KEY, x)").await?;
    let (stop, mut clients) = (Arc::new(AtomicBool::new(false)), JoinSet::new());
    for _ in 0..4 {
        let (mut raw, stop) = (cluster.raw("shop").await?, stop.clone());
        clients.spawn(async move {
            let mut written = 0;
            while !stop.load(Ordering::Acquire) {
                raw.run("INSERT INTO t(x) VALUES(1)").await?;
                raw.integer("SELECT count(*) FROM t").await?;
                written += 1;
            }
            anyhow::Ok(written)
        });
    }
    let client = cluster.client()?.at(cluster.address(leader))?;
    let term = client.status().await?.term;
    let followers: Vec<usize> = cluster.running().into_iter().filter(|id| *id != leader).collect();
    for _ in 0..5 {
        tokio::time::sleep(Duration::from_millis(300)).await;
        block_in_place(|| followers.iter().try_for_each(|id| cluster.pause(*id)))?;
        // Longer than the lease (450 ms), but too short for the followers to start an election.
        tokio::time::sleep(Duration::from_millis(500)).await;
        followers.iter().try_for_each(|id| cluster.resume(*id))?;
    }
    stop.store(true, Ordering::Release);
    let told: Vec<Result<i64>> = clients.join_all().await;
    if client.status().await?.term != term {
        return Ok(false);
    }
    let written: i64 = told.into_iter().sum::<Result<i64>>()?;
    ensure!(cluster.raw("shop").await?.integer("SELECT count(*) FROM t").await? == written);
    Ok(true)
}

/// A voter that is far behind in the log cannot win the election. The cluster would have no leader
/// for a while, and a third node would take over. A transfer reports success only if its target
/// leads.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn leadership_goes_only_to_members_with_the_whole_log() -> Result<()> {
    let relay = Arc::new(Relay::new(1));
    let mut cluster =
        Cluster::start_with(Options { relay: Some(relay.clone()), ..Options::new(3) }).await?;
    let leader = cluster.wait_for_leader().await?;
    let late = cluster.all().find(|id| *id != leader).context("a follower")?;
    let mut raw = cluster.raw("shop").await?;
    raw.run("CREATE TABLE t(x)").await?;
    cluster.kill(late)?;
    let mut writers = JoinSet::new();
    for _ in 0..32 {
        let mut raw = cluster.raw("shop").await?;
        writers.spawn(async move {
            for _ in 0..100 {
                raw.run("INSERT INTO t VALUES(randomblob(6000))").await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(written) = writers.join_next().await {
        written??;
    }
    let transfer = Request::Transfer { id: late as u64 };
    let (_, why) = raw.ask(&transfer).await?.failure().context("the handover did not fail")?;
    ensure!(why.contains("answers: leadership stays here"), "{why}");
    // Over this link, the voter needs more than a second to catch up.
    relay.set(leader, late, Link { latency: Duration::from_millis(80), ..Link::QUICK });
    cluster.restart(late)?;
    loop {
        let refused = raw.ask(&transfer).await?.failure();
        let leads = cluster.wait_for_leader().await?;
        let Some((_, why)) = refused else {
            ensure!(leads == late, "done, and node {leads} leads");
            return Ok(());
        };
        ensure!(leads == leader, "node {leads} leads: {why}");
        raw.run("INSERT INTO t VALUES(1)").await.context(why)?;
    }
}

/// Only a member that may have forgotten its votes must be recovering. A kill loses no vote, so a
/// killed member must never enter that state.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_members_are_never_called_forgetful() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    cluster.raw("shop").await?.run("CREATE TABLE t(x)").await?;
    let client = cluster.client()?;
    let stop = Arc::new(AtomicBool::new(false));
    let mut writers = JoinSet::new();
    for _ in 0..4 {
        let (shop, stop) = (client.database("shop"), stop.clone());
        writers.spawn(async move {
            let mut acknowledged = 0;
            while !stop.load(Ordering::Acquire) {
                let written = shop.execute("INSERT INTO t VALUES(zeroblob(500))", vec![]).await;
                acknowledged += i64::from(written.is_ok());
            }
            acknowledged
        });
    }
    let (times, chance) = (times(10, 1000)?, Chance::new(7));
    let mut killed = 0;
    while killed < times {
        let first = 1 + chance.below(3) as usize;
        let ids: Vec<usize> = match chance.below(4) {
            0 => vec![1, 2, 3],
            1 => vec![first, first % 3 + 1],
            _ => vec![first],
        };
        tokio::time::sleep(Duration::from_millis(chance.below(300))).await;
        ids.iter().try_for_each(|id| cluster.kill(*id))?;
        ids.iter().try_for_each(|id| cluster.restart(*id))?;
        cluster.wait_for_leader().await?;
        killed += ids.len();
    }
    stop.store(true, Ordering::Release);
    let acknowledged: i64 = writers.join_all().await.into_iter().sum();
    let rows = cluster.raw("shop").await?.integer("SELECT count(*) FROM t").await?;
    ensure!(0 < acknowledged && acknowledged <= rows, "{rows} rows, {acknowledged} acknowledged");
    for id in 1..=3 {
        let log = cluster.log(id);
        for forgetful in
            ["holds less than", "forgotten", "end of the Raft log is lost", "vote was removed"]
        {
            ensure!(!log.contains(forgetful), "node {id}: {forgetful}");
        }
    }
    println!("{killed} kills, {acknowledged} acknowledged writes");
    Ok(())
}

/// A handover that was dropped half-way would leave the node's writes paused.
#[tokio::test]
async fn a_handover_ends_even_if_its_connection_breaks() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let shop = cluster.client()?.database("shop").timeout(PATIENCE);
    for _ in 0..8 {
        let leader = cluster.wait_for_leader().await?;
        let mut operator = Raw::connect(cluster.address(leader)).await?;
        // The test closes the socket while the answer to Leader is still unread. That resets the
        // connection during the handover.
        operator.send(&[Request::Leader, Request::Transfer { id: 0 }]).await?;
        operator.close_when_readable().await?;
        let moved = async || Ok(cluster.leader().await.filter(|now| *now != leader));
        wait_for("another leader", moved).await?;
        shop.execute("CREATE TABLE IF NOT EXISTS t(a)", ()).await?;
    }
    Ok(())
}
