//! Changes of the membership that must be refused before they do anything, or that do not last.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use cluster_tests::commands::run;
use cluster_tests::{Cluster, Options, wait_for};

use crate::cli::commands::absent::says;
use crate::protocols::follower;

/// All members get new addresses, and the operator gives each the same `--join` with all of them. A
/// member must accept its own address in that list.
#[tokio::test(flavor = "multi_thread")]
async fn all_members_move_with_one_list() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    run(&cluster, &["sql", "shop", "CREATE TABLE t(a); INSERT INTO t VALUES('kept')"])?;
    cluster.kill_all()?;

    for id in 1..=3 {
        cluster.readdress(id)?;
        cluster.join(id);
    }
    for id in 1..=3 {
        // The test cluster names the other two.
        let own = cluster.address(id).to_owned();
        cluster.flag(id, &["--join", &own]);
        cluster.restart(id)?;
    }
    wait_for("the new addresses to be listed", async || {
        let listed = cluster.members().await.into_iter().map(|it| it.address.to_string());
        Ok(listed.eq(cluster.addresses()).then_some(()))
    })
    .await?;
    says(&cluster.quire(&["sql", "shop", "SELECT a FROM t"])?, 0, "kept")
}

/// A voter is dead, and the operator removes the leader. The refusal must come before leadership
/// moves, because a move ends all open transactions.
#[tokio::test(flavor = "multi_thread")]
async fn a_refused_removal_leaves_leadership_where_it_is() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    cluster.kill(follower(&cluster).await?)?;
    let leader = cluster.wait_for_leader().await?;
    let name = leader.to_string();

    says(&cluster.quire(&["cluster", "remove", &name])?, 1, "no majority")?;
    says(&cluster.quire(&["cluster", "assign", &name, "spare"])?, 1, "no majority")?;
    says(&cluster.quire(&["cluster", "replace", &name])?, 1, "is the leader")?;
    assert_eq!(cluster.wait_for_leader().await?, leader);
    Ok(())
}

/// The stand-by of an idle cluster has died, and the operator makes it a voter. It lacks no entry,
/// but with its vote the cluster would lose its quorum.
#[tokio::test(flavor = "multi_thread")]
async fn a_dead_member_gets_no_vote() -> Result<()> {
    let mut cluster = Cluster::start(2).await?;
    cluster.wait_for_roles("VS").await?;
    wait_for("both to have the whole log", async || {
        let listed = run(&cluster, &["cluster", "list", "--json"])?;
        Ok((listed.matches("\"behind\":0").count() == 2).then_some(()))
    })
    .await?;
    cluster.kill(2)?;

    says(&cluster.quire(&["cluster", "assign", "2", "voter"])?, 1, "does not answer")?;
    says(&cluster.quire(&["cluster", "transfer", "2"])?, 1, "has no vote")?;
    says(&cluster.quire(&["cluster", "transfer"])?, 1, "the only voter")?;
    says(&cluster.quire(&["cluster", "assign", "1", "voter"])?, 1, "is a voter already")?;
    run(&cluster, &["sql", "shop", "CREATE TABLE t(a)"]).map(drop)
}

/// The operator makes a fourth member a voter. Soon only three vote again, and the command must say
/// so.
#[tokio::test(flavor = "multi_thread")]
async fn a_role_that_will_not_last_names_the_setting() -> Result<()> {
    let mut cluster = Cluster::start_with(Options::new(3).set("roles.offline_after", "3s")).await?;
    cluster.grow()?;
    cluster.wait_for_roles("VVVS").await?;

    says(&cluster.quire(&["cluster", "assign", "4", "voter"])?, 0, "roles.voters is 3")?;
    wait_for("the warning to come true", async || {
        Ok((cluster.roles().await.matches('V').count() == 3).then_some(()))
    })
    .await
}

/// The target of a transfer dies in the middle of it. The command must not wait for its timeout.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_transfer_ends_when_its_target_dies() -> Result<()> {
    const ENDED_WITHIN: Duration = Duration::from_millis(2500);

    let mut cluster = Cluster::start(3).await?;
    for delay in (0..4000).step_by(400).map(Duration::from_micros) {
        let target = follower(&cluster).await?;
        let client = cluster.client()?;
        client.database("shop").execute("CREATE TABLE IF NOT EXISTS t(a)", ()).await?;

        let began = Instant::now();
        let transfer = tokio::spawn(async move { client.transfer(Some(target as u64)).await });
        std::thread::sleep(delay);
        cluster.kill(target)?;
        let outcome = transfer.await?;
        let took = began.elapsed();
        println!("killed after {delay:?}: {outcome:?} after {took:.1?}");
        ensure!(took < ENDED_WITHIN, "{outcome:?} after {took:?}");

        cluster.restart(target)?;
        cluster.transfer(Some(target)).await?;
    }
    Ok(())
}
