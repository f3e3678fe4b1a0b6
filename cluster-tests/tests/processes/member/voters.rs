//! Tests of voters: a voter loses its data, a member never catches up, or no member can replace a
//! voter that stops.

use anyhow::{Context, Result, ensure};
use cluster_tests::copy_dir;
use cluster_tests::raw::Raw;
use cluster_tests::{Cluster, Options, wait_for};
use quire_client::wire::Request;
use quire_client::{Client, DriverError, Options as ClientOptions, Role, Value};

/// Returns options with automatic roles. A member that is away for two seconds is replaced.
fn automatic(nodes: usize) -> Options {
    Options::new(nodes).set("roles.offline_after", "2s")
}

fn id(id: usize) -> u64 {
    id as u64
}

async fn create(client: &Client) -> Result<()> {
    client.database("d").execute("CREATE TABLE IF NOT EXISTS t(a)", vec![]).await?;
    Ok(())
}

async fn insert(client: &Client, value: i64) -> Result<()> {
    client.database("d").execute("INSERT INTO t VALUES(?)", vec![Value::from(value)]).await?;
    Ok(())
}

async fn count(client: &Client) -> Result<i64> {
    let rows = client.database("d").query("SELECT count(*) FROM t", vec![]).await?;
    match rows.rows.first().and_then(|row| row.first()) {
        Some(Value::Integer(count)) => Ok(*count),
        other => anyhow::bail!("no count: {other:?}"),
    }
}

fn patient(cluster: &Cluster) -> Result<Client> {
    let call_timeout = cluster_tests::PATIENCE;
    let options = ClientOptions { call_timeout, ..ClientOptions::default() };
    Ok(Client::new(cluster.addresses(), options)?)
}

async fn wait_logged(cluster: &Cluster, id: usize, text: &str) -> Result<()> {
    let what = format!("node {id} to log {text:?}");
    wait_for(&what, async || Ok(cluster.log(id).contains(text).then_some(()))).await
}

/// Until then, the other members must not count its vote. That vote could elect a member that was
/// down and lacks an acknowledged write.
#[tokio::test]
async fn a_voter_that_lost_its_data_votes_again_when_it_has_caught_up() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(3)).await?;
    let admin = cluster.client()?;
    create(&admin).await?;
    cluster.transfer(Some(1)).await?;
    cluster.kill(2)?;
    insert(&cluster.client()?, 1).await?;
    cluster.kill_all()?;
    std::fs::remove_dir_all(cluster.dir(3))?;
    cluster.restart(2)?;
    cluster.restart(3)?;
    // Node 2 asks node 3 for its vote.
    let lost = "node 3 has voted in this cluster, but its data directory is empty";
    no_leader_but(&cluster, 3, lost).await?;
    wait_logged(&cluster, 2, lost).await?;
    // Node 1 and node 2 remember their votes, so they are a quorum with all acknowledged writes.
    cluster.restart(1)?;
    all_vote_again(&cluster, 3).await
}

/// One of four voters loses its data, so the leader removes its vote. The node must get it back,
/// although automatic role assignment prefers an odd number of voters. Otherwise a write would need
/// only two disks instead of three.
#[tokio::test]
async fn the_fourth_voter_votes_again_after_it_has_lost_its_data() -> Result<()> {
    let mut cluster = Cluster::start(5).await?;
    create(&cluster.client()?).await?;
    cluster.client()?.remove(5).await?;
    cluster.kill(5)?;
    let emptied = if cluster.wait_for_leader().await? == 2 { 3 } else { 2 };
    cluster.kill(emptied)?;
    std::fs::remove_dir_all(cluster.dir(emptied))?;
    cluster.restart(emptied)?;
    wait_logged(&cluster, cluster.wait_for_leader().await?, "its vote was removed").await?;
    cluster.wait_for_roles("VVVV").await
}

/// An operator deletes all files of a voter except `node.toml`, so that the node fetches the data
/// again. That file still names the cluster. But the node has forgotten its votes, and as a voter
/// it could vote twice in one term.
#[tokio::test]
async fn a_voter_of_which_its_name_alone_is_left_is_as_one_that_lost_all() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(3)).await?;
    create(&cluster.client()?).await?;
    insert(&cluster.client()?, 1).await?;
    cluster.kill_all()?;
    let dir = cluster.dir(3).to_owned();
    let identity = std::fs::read(dir.join("node.toml"))?;
    std::fs::remove_dir_all(&dir)?;
    std::fs::create_dir_all(&dir)?;
    std::fs::write(dir.join("node.toml"), identity)?;
    cluster.restart(2)?;
    cluster.restart(3)?;
    no_leader_but(&cluster, 3, "its data directory").await?;
    cluster.restart(1)?;
    all_vote_again(&cluster, 3).await
}

/// A member's directory is restored from an older copy. This member and one that was down must not
/// elect a leader, because both lack acknowledged rows.
#[tokio::test]
async fn a_directory_restored_from_a_copy_makes_no_leader() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(3)).await?;
    create(&cluster.client()?).await?;
    cluster.transfer(Some(1)).await?;
    let (dir, copy) = (cluster.dir(3).to_owned(), cluster.dir(3).with_extension("copy"));
    cluster.kill(3)?;
    copy_dir(&dir, &copy)?;
    cluster.restart(3)?;
    // The leader tells node 2 how much log node 3 has, and node 2 stores that.
    let remembered = cluster.dir(2).join("promises");
    cluster.wait_for_roles("VVV").await?;
    let before = std::fs::read(&remembered).unwrap_or_default();
    insert(&patient(&cluster)?, 0).await?;
    wait_for("node 2 to store the others' high-water marks", async || {
        Ok((std::fs::read(&remembered).unwrap_or_default() != before).then_some(()))
    })
    .await?;
    cluster.kill(2)?;
    insert(&patient(&cluster)?, 1).await?;
    cluster.kill_all()?;
    std::fs::remove_dir_all(&dir)?;
    std::fs::rename(&copy, &dir)?;
    cluster.restart(2)?;
    cluster.restart(3)?;
    no_leader_but(&cluster, 3, "holds less than other members remember").await?;
    // Node 3 has stored on disk that it is recovering, so it still is after a restart.
    cluster.kill(3)?;
    cluster.restart(3)?;
    cluster.restart(1)?;
    let client = patient(&cluster)?;
    assert_eq!(count(&client).await?, 2);
    all_vote_again(&cluster, 3).await
}

/// Waits until node `nonvoting` logs `why`, the reason why it does not vote. Fails if there is a
/// leader.
async fn no_leader_but(cluster: &Cluster, nonvoting: usize, why: &str) -> Result<()> {
    wait_for("the node to say why it is recovering, or a leader", async || {
        let said = cluster.log(nonvoting).contains(why);
        Ok((said || cluster.leader().await.is_some()).then_some(()))
    })
    .await?;
    ensure!(cluster.leader().await.is_none(), "there is a leader that lacks what was acknowledged");
    Ok(())
}

/// Waits until node `nonvoting` has lost its vote, has caught up, and votes again. No row may be
/// lost.
async fn all_vote_again(cluster: &Cluster, nonvoting: usize) -> Result<()> {
    let client = patient(cluster)?;
    let rows = count(&client).await?;
    ensure!(rows > 0, "the acknowledged row is gone");
    wait_for("the node to be let in", async || {
        // A node with an empty directory joins like a new one.
        let log = cluster.log(nonvoting);
        let said = ["this node's vote was removed", "this node has joined the cluster"];
        Ok(said.iter().any(|text| log.contains(text)).then_some(()))
    })
    .await?;
    cluster.wait_for_roles("VVV").await?;
    insert(&client, 2).await?;
    wait_for("replicas to be equal", async || {
        Ok(cluster.quire(&["digest", "--deep", "d"])?.status.success().then_some(()))
    })
    .await
}

/// A member with the role spare has no disk space for a snapshot. So it answers heartbeats but
/// never catches up. Its promotion to voter must give up, and must not block other changes of
/// members.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_member_that_never_catches_up_blocks_no_change() -> Result<()> {
    let options = Options::new(1)
        .set("roles.automatic", "false")
        .set("limits.log_keep_bytes", "2MiB")
        .set("limits.overlay_bytes", "2MiB");
    let mut cluster = Cluster::start_with(options).await?;
    let client = cluster.client()?;
    create(&client).await?;
    for _ in 0..60 {
        let sql = "INSERT INTO t VALUES(randomblob(1000000))";
        client.database("d").execute(sql, vec![]).await?;
    }
    let first = cluster.dir(1).join("log/0000000000000001.seg");
    wait_for("the log to be purged", async || Ok((!first.exists()).then_some(()))).await?;
    let full = cluster.prepare()?;
    cluster.flag(full, &["--set", "limits.disk_budget=48MiB"]);
    cluster.restart(full)?;
    // A member is listed while its join still runs, and the leader then refuses other changes.
    let next_change = async || Ok(client.assign(id(full), Role::Standby).await.ok());
    wait_for("the join to end", next_change).await?;
    client.assign(id(full), Role::Spare).await?;
    let patient = patient(&cluster)?;
    let assigning = tokio::spawn(async move { patient.assign(id(full), Role::Voter).await });
    // Other changes of the members do not wait for this promotion.
    let ghost = cluster_tests::free_address()?;
    for round in 0..3 {
        client.add(9, &ghost).await.with_context(|| format!("round {round}"))?;
        client.assign(9, Role::Standby).await?;
        client.remove(9).await?;
    }
    let soon = assigning.is_finished();
    let assigned = assigning.await?;
    ensure!(!soon, "it was not tried for long: {assigned:?}\n{}", cluster.log(full));
    match assigned {
        Err(DriverError::Sqlite { code: 1, message, .. }) => {
            ensure!(message.contains("node 2 has not caught up and keeps its role"), "{message}")
        }
        other => anyhow::bail!("a member that has nothing was made a voter: {other:?}"),
    }
    let members = client.cluster().await?;
    let role = members.iter().find(|member| member.id == id(full)).and_then(|member| member.role);
    assert_eq!(role, Some(Role::Spare.code()));
    insert(&client, 1).await?;
    client.remove(id(full)).await?;
    Ok(())
}

/// When the only voter of two members stops, the other member becomes the only voter. With two
/// voters and one of them down, no write would be possible.
#[tokio::test]
async fn of_two_members_either_may_stop() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(2)).await?;
    create(&cluster.client()?).await?;
    cluster.wait_for_roles("VS").await?;
    for (stopped, left, roles) in [(1, "-V", "SV"), (2, "V-", "VS")] {
        assert_eq!(cluster.stop(stopped)?, Some(0));
        insert(&patient(&cluster)?, 1).await?;
        cluster.wait_for_roles(left).await?;
        cluster.restart(stopped)?;
        // In a cluster of two members, only one is a voter.
        cluster.wait_for_roles(roles).await?;
    }
    assert_eq!(count(&cluster.client()?).await?, 2);
    Ok(())
}

/// A stand-by replaces a stopping voter only if the stand-by answers at that moment.
#[tokio::test]
#[ignore = "long"]
async fn an_unresponsive_stand_by_gets_no_vote() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(3)).await?;
    create(&cluster.client()?).await?;
    let nonvoting = cluster.grow()?;
    cluster.wait_for_roles("VVVS").await?;
    let leader = cluster.wait_for_leader().await?;
    let stopped = (1..=3).find(|of| *of != leader).context("a follower")?;
    cluster.pause(nonvoting)?;
    assert_eq!(cluster.stop(stopped)?, Some(0));
    wait_for("the three to vote as before", async || {
        Ok(cluster.roles().await.starts_with("VVV").then_some(()))
    })
    .await?;
    insert(&patient(&cluster)?, 1).await?;
    // The resumed stand-by replaces the stopped member as a voter.
    cluster.resume(nonvoting)?;
    let roles: String = (1..=4).map(|of| if of == stopped { '-' } else { 'V' }).collect();
    cluster.wait_for_roles(&roles).await?;
    insert(&patient(&cluster)?, 2).await
}

/// One of three voters is paused. Removing a running voter would leave two voters, of which only
/// one answers. Then nothing could be committed, so the leader refuses the removal.
#[tokio::test]
#[ignore = "long"]
async fn a_vote_is_not_taken_where_the_rest_has_no_majority() -> Result<()> {
    let mut cluster = Cluster::start_by_hand(3).await?;
    create(&cluster.client()?).await?;
    let leader = cluster.wait_for_leader().await?;
    let mut followers = (1..=3).filter(|of| *of != leader);
    let (paused, living) = followers.next().zip(followers.next()).context("two followers")?;
    cluster.pause(paused)?;
    let client = patient(&cluster)?;
    let why = format!(
        "without node {living}, the voters that answer are no majority (no answer from node \
         {paused})"
    );
    let changes = [
        client.remove(id(living)).await,
        client.assign(id(living), Role::Spare).await,
        client.assign(id(living), Role::Standby).await,
    ];
    for change in changes {
        match change {
            Err(DriverError::Sqlite { code: 1, message, .. }) => {
                ensure!(message.contains(&why), "{message}")
            }
            other => anyhow::bail!("a vote was taken: {other:?}"),
        }
    }
    cluster.wait_for_roles("VVV").await?;
    insert(&client, 1).await?;
    // The leader may remove the paused member's vote, because both remaining voters answer.
    client.assign(id(paused), Role::Spare).await?;
    let roles: String = (1..=3).map(|of| if of == paused { '-' } else { 'V' }).collect();
    cluster.wait_for_roles(&roles).await?;
    cluster.resume(paused)?;
    insert(&client, 2).await?;
    assert_eq!(count(&client).await?, 2);
    Ok(())
}

/// One change of the members waits, because no majority answers. A second change then fails with
/// dqlite's error.
#[tokio::test]
async fn one_change_is_made_at_a_time() -> Result<()> {
    let mut cluster = Cluster::start_by_hand(3).await?;
    let leader = cluster.wait_for_leader().await?;
    let followers: Vec<usize> = (1..=3).filter(|of| *of != leader).collect();
    let mut first = Raw::connect(cluster.address(leader)).await?;
    let mut second = Raw::connect(cluster.address(leader)).await?;
    for of in &followers {
        cluster.pause(*of)?;
    }
    let ghost = cluster_tests::free_address()?;
    let add = Request::Add { id: 9, address: ghost.as_str().into() };
    let told = async {
        let told = wait_for("the second change to be refused", async || {
            let failure = second.ask(&Request::Remove { id: 77 }).await?.failure();
            let (code, text) = failure.context("a member that is none was removed")?;
            Ok((text != "server ID is not valid").then_some((code, text)))
        });
        let told = told.await;
        for of in &followers {
            cluster.resume(*of)?;
        }
        anyhow::Ok(told?)
    };
    // Each of the two requests may get SQLITE_BUSY (5) while the other runs. So `add` is retried
    // after that error.
    let added = async {
        loop {
            let answer = first.ask(&add).await?;
            if answer.failure().is_none_or(|(code, _)| code != 5) {
                return anyhow::Ok(answer);
            }
        }
    };
    let (added, told) = tokio::join!(added, told);
    assert_eq!(told?, (5, "a configuration change is already in progress".to_owned()));
    // `add` may have failed, because the followers may have elected a new leader after the pause.
    if added?.failure().is_none() {
        let members = patient(&cluster)?.cluster().await?;
        ensure!(members.iter().any(|member| member.id == 9), "{members:?}");
    }
    Ok(())
}

/// Three nodes have founded a cluster. Two of them lose their directories while the third is down,
/// and must wait for the third. Otherwise the two would found a new cluster with a quorum, and
/// clients would write to an empty database.
#[tokio::test]
async fn emptied_founders_wait_for_the_one_that_has_the_data() -> Result<()> {
    let mut cluster = Cluster::start_with(Options { listed: true, ..Options::new(3) }).await?;
    cluster.kill_all()?;
    for id in [1, 2] {
        std::fs::remove_dir_all(cluster.dir(id))?;
        std::fs::remove_file(cluster.dir(id).with_extension("log"))?;
        cluster.restart(id)?;
    }
    let waits = format!("no answer yet from {}", cluster.address(3));
    for id in [1, 2] {
        wait_logged(&cluster, id, &waits).await?;
        let stored = std::fs::read_to_string(cluster.dir(id).join("node.toml"))?;
        ensure!(!stored.lines().any(|line| line.starts_with("cluster =")), "{stored}");
    }
    Ok(())
}

/// Operators of version 0.1 left `bootstrap` in the first node's configuration. Such a node would
/// found a second cluster if it lost its directory, so it logs a warning.
#[tokio::test]
async fn a_member_with_bootstrap_is_warned() -> Result<()> {
    let mut cluster = Cluster::start(2).await?;
    cluster.kill(1)?;
    cluster.restart(1)?;
    wait_logged(&cluster, 1, "`bootstrap` is still set").await
}
