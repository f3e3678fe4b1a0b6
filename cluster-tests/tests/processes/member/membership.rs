//! Members join, leave, and change their roles and addresses while the cluster serves.

mod checks;
mod replacements;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{refused, run};
use cluster_tests::raw::{Raw, RawResponse};
use cluster_tests::{Cluster, Options, free_address, leader_known_to, quire_on, wait_for};
use quire_client::wire::{Request, Response};
use quire_client::{Client, ReadLevel, Rows, Value};

/// Returns options for a cluster in which the leader assigns the roles. A voter that is unreachable
/// for two seconds loses its vote to another member.
fn automatic(nodes: usize) -> Options {
    Options::new(nodes).set("roles.offline_after", "2s")
}

fn integers(rows: &Rows) -> Vec<i64> {
    let integer = |row: &quire_client::Row| match row.first() {
        Some(Value::Integer(integer)) => Some(*integer),
        _ => None,
    };
    rows.rows.iter().filter_map(integer).collect()
}

async fn count(client: &Client) -> Result<i64> {
    let rows = client.database("d").query("SELECT count(*) FROM t", vec![]).await?;
    integers(&rows).pop().context("no count")
}

async fn create(client: &Client) -> Result<()> {
    client.database("d").execute("CREATE TABLE IF NOT EXISTS t(a)", vec![]).await?;
    Ok(())
}

async fn insert(client: &Client, value: i64) -> Result<()> {
    client.database("d").execute("INSERT INTO t VALUES(?)", vec![Value::from(value)]).await?;
    Ok(())
}

fn id(id: usize) -> u64 {
    id as u64
}

/// Forwards TCP connections from one address to another, like a proxy in front of a node.
fn gateway(from: String, to: String) {
    tokio::spawn(async move {
        let listener = tokio::net::TcpListener::bind(from).await.unwrap();
        while let Ok((mut client, _)) = listener.accept().await {
            let Ok(mut node) = tokio::net::TcpStream::connect(&to).await else { continue };
            tokio::spawn(
                async move { tokio::io::copy_bidirectional(&mut client, &mut node).await },
            );
        }
    });
}

/// Clients outside of the members' network cannot reach the addresses that members use.
#[tokio::test(flavor = "multi_thread")]
async fn clients_are_told_the_addresses_that_are_theirs() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    create(&cluster.client()?).await?;
    let outside = [free_address()?, free_address()?, free_address()?];
    for (id, at) in (1..=3).zip(&outside) {
        gateway(at.clone(), cluster.address(id).to_owned());
        cluster.stop(id)?;
        cluster.flag(id, &["--advertise", at]);
        cluster.restart(id)?;
        wait_for("the node to serve", async || {
            Ok(quire_on(at, &["health"])?.status.success().then_some(()))
        })
        .await?;
    }
    for id in 1..=3 {
        let mut raw = Raw::connect(cluster.address(id)).await?;
        wait_for("the addresses to be listed", async || {
            let told = raw.ask(&Request::Cluster { format: 1 }).await?;
            let RawResponse::Message(Response::Nodes { nodes }) = &told else {
                anyhow::bail!("{told:?}")
            };
            let listed: Vec<&str> = nodes.iter().filter_map(|node| node.address.as_str()).collect();
            Ok((listed == outside.each_ref().map(String::as_str)).then_some(()))
        })
        .await?;
        let told = raw.ask(&Request::Leader).await?;
        let RawResponse::Message(Response::Node { address, .. }) = &told else {
            anyhow::bail!("{told:?}")
        };
        ensure!(outside.iter().any(|at| address.as_str() == Some(at)), "{told:?}");
    }
    for at in &outside {
        let client = Client::new(vec![at.clone()], quire_client::Options::default())?;
        insert(&client, 1).await?;
    }
    let listed = quire_on(&outside[0], &["cluster", "list"])?;
    let listed = String::from_utf8_lossy(&listed.stdout).into_owned();
    ensure!(outside.iter().all(|at| listed.contains(at)), "{listed}");
    ensure!(quire_on(&outside.join(","), &["health"])?.status.success());
    Ok(())
}

#[tokio::test]
async fn a_cluster_grows_from_one_to_five() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(1).set("roles.voters", "5")).await?;
    create(&cluster.client()?).await?;
    for roles in ["VS", "VVV", "VVVS", "VVVVV"] {
        let new = cluster.grow()?;
        cluster.wait_for_roles(roles).await?;
        insert(&cluster.client()?, i64::try_from(new)?).await?;
    }
    assert_eq!(count(&cluster.client()?).await?, 4);
    // Two of five members may fail.
    cluster.kill(4)?;
    cluster.kill(5)?;
    insert(&cluster.client()?, 9).await?;
    Ok(())
}

#[tokio::test]
async fn members_that_do_not_vote_serve_local_reads() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(3).set("roles.standbys", "1")).await?;
    create(&cluster.client()?).await?;
    insert(&cluster.client()?, 1).await?;
    cluster.grow()?;
    cluster.grow()?;
    wait_for("a stand-by and a spare", async || {
        let roles = cluster.roles().await;
        Ok(matches!(roles.as_str(), "VVVS-" | "VVV-S").then_some(()))
    })
    .await?;
    for new in [4, 5] {
        let local = cluster.client()?.at(cluster.address(new))?.database("d");
        let local = local.read_level(ReadLevel::Local);
        wait_for("the row at a member that does not vote", async || {
            let rows = local.query("SELECT count(*) FROM t", vec![]).await;
            Ok(rows.ok().filter(|rows| integers(rows) == [1]).map(drop))
        })
        .await?;
    }
    Ok(())
}

/// Asserts that the leader refuses a request with this code and text.
async fn refuses(raw: &mut Raw, request: Request, code: u64, text: &str) -> Result<()> {
    let failure = raw.ask(&request).await?.failure();
    assert_eq!(failure, Some((code, text.to_owned())), "{request:?}");
    Ok(())
}

async fn agrees(raw: &mut Raw, request: Request) -> Result<()> {
    let said = raw.ask(&request).await?;
    assert_eq!(said, RawResponse::Message(Response::Empty), "{request:?}");
    Ok(())
}

fn assign(id: u64, role: u64) -> Request {
    Request::Assign { id, role: Some(role) }
}

fn add(id: u64, address: &str) -> Request {
    Request::Add { id, address: address.into() }
}

#[tokio::test]
async fn requests_that_cannot_be_meant_change_nothing() -> Result<()> {
    let cluster = Cluster::start_by_hand(3).await?;
    let leader = cluster.wait_for_leader().await?;
    let follower = cluster.running().into_iter().find(|of| *of != leader).context("a follower")?;
    let before = cluster.members().await;
    let mut raw = Raw::connect(cluster.address(leader)).await?;
    let (own, other) = (id(leader), id(follower));

    refuses(&mut raw, add(other, "127.0.0.1:1"), 1, "server ID already in use").await?;
    let taken = cluster.address(follower).to_owned();
    refuses(&mut raw, add(9, &taken), 1, "server address already in use").await?;
    refuses(&mut raw, add(0, "127.0.0.1:1"), 1, "server ID is not valid").await?;
    for (address, why) in [
        ("", "is not an address"),
        ("0.0.0.0:9001", "other nodes cannot connect to"),
        ("[::]:9001", "other nodes cannot connect to"),
        ("localhost", "has no port"),
        ("localhost:0", "port 0"),
        ("a b:9", "is not an address"),
        ("@", "has no name"),
        ("nowhere.invalid:9001", "cannot resolve"),
    ] {
        let (code, text) = raw.ask(&add(9, address)).await?.failure().context(address)?;
        ensure!(code == 1 && text.contains(why), "{address}: {code} {text}");
    }
    refuses(&mut raw, assign(other, 0), 1, "server role is not valid").await?;
    refuses(&mut raw, Request::Assign { id: other, role: None }, 1, "server role is not valid")
        .await?;
    for role in [3, 7, u64::MAX] {
        refuses(&mut raw, assign(other, role), 1, "server role is not valid").await?;
    }
    refuses(&mut raw, assign(77, 1), 1, "Resource not found").await?;
    refuses(&mut raw, Request::Remove { id: 77 }, 1, "server ID is not valid").await?;
    for to in [own, 77] {
        refuses(&mut raw, Request::Transfer { id: to }, 1, "server ID is not valid").await?;
    }
    refuses(&mut raw, Request::Describe { format: 1 }, 15, "bad format version").await?;
    let connect = Request::Connect { id: 5, address: "127.0.0.1:1".into() };
    refuses(&mut raw, connect, 1005, "unrecognized request type").await?;

    let mut raw = Raw::connect(cluster.address(follower)).await?;
    for request in [
        add(9, "127.0.0.1:1"),
        add(9, "0.0.0.0:1"),
        assign(own, 1),
        assign(own, 9),
        Request::Remove { id: own },
        Request::Transfer { id: 0 },
    ] {
        refuses(&mut raw, request, 10250, "not leader").await?;
    }
    assert_eq!(cluster.members().await, before);
    assert_eq!(cluster.wait_for_leader().await?, leader);
    Ok(())
}

#[tokio::test]
async fn members_are_added_and_given_roles_and_removed() -> Result<()> {
    let mut cluster = Cluster::start_by_hand(3).await?;
    let new = cluster.prepare()?;
    let address = cluster.address(new).to_owned();
    let leader = cluster.wait_for_leader().await?;
    let mut raw = Raw::connect(cluster.address(leader)).await?;
    // Adds the new node as a member before its process is started.
    agrees(&mut raw, add(id(new), &address)).await?;
    cluster.wait_for_roles("VVV-").await?;
    agrees(&mut raw, assign(id(new), 1)).await?;
    cluster.wait_for_roles("VVVS").await?;
    agrees(&mut raw, assign(id(new), 2)).await?;
    // Every member lists the new member as a spare (role 2).
    for of in cluster.running() {
        let at = cluster.client()?.at(cluster.address(of))?;
        wait_for("a member to know the new one", async || {
            let members = at.cluster().await?;
            let known = |role| members.iter().any(|m| m.id == id(new) && m.role == Some(role));
            Ok(known(2).then_some(()))
        })
        .await?;
    }
    // The new node does not run, so the request to make it a voter (role 0) fails. Other changes of
    // the members succeed while that request waits.
    let refused = async {
        let failure = raw.ask(&assign(id(new), 0)).await?.failure();
        anyhow::Ok(failure.context("a ghost became a voter")?)
    };
    let others = async {
        let mut raw = Raw::connect(cluster.address(leader)).await?;
        agrees(&mut raw, add(9, "127.0.0.1:1")).await?;
        agrees(&mut raw, Request::Remove { id: 9 }).await
    };
    let (refused, others) = tokio::join!(refused, others);
    others?;
    let (code, text) = refused?;
    ensure!(code == 1 && text.contains("does not answer"), "{code} {text}");
    cluster.flag(new, &["--failure-domain", "7", "--weight", "3"]);
    cluster.restart(new)?;
    agrees(&mut raw, Request::Assign { id: id(new), role: None }).await?;
    cluster.wait_for_roles("VVVV").await?;
    let mut at = Raw::connect(&address).await?;
    let described = |weight| RawResponse::Message(Response::Metadata { failure_domain: 7, weight });
    assert_eq!(at.ask(&Request::Describe { format: 0 }).await?, described(3));
    agrees(&mut at, Request::Weight { weight: 5 }).await?;
    assert_eq!(at.ask(&Request::Describe { format: 0 }).await?, described(5));
    agrees(&mut raw, assign(id(new), 2)).await?;
    agrees(&mut raw, Request::Remove { id: id(new) }).await?;
    cluster.wait_for_roles("VVV").await?;
    Ok(())
}

#[tokio::test]
async fn the_commands_do_the_same() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(3)).await?;
    let new = cluster.prepare()?;
    let address = cluster.address(new).to_owned();
    cluster.restart(new)?;
    cluster.wait_for_roles("VVVS").await?;
    run(&cluster, &["cluster", "assign", &address, "spare"])?;
    let list = run(&cluster, &["cluster", "list", "--json"])?;
    assert_eq!(list.lines().count(), 4, "{list}");
    let line = list.lines().find(|line| line.contains(&address)).context("not listed")?;
    let line: serde_json::Value = serde_json::from_str(line)?;
    assert_eq!((&line["id"], &line["leader"]), (&4.into(), &false.into()));
    assert_eq!(line["weight"], 0);
    run(&cluster, &["cluster", "weight", "4", "12"])?;
    let described = run(&cluster, &["cluster", "describe", &address, "--json"])?;
    ensure!(described.contains("\"weight\":12"), "{described}");
    run(&cluster, &["cluster", "transfer", "2"])?;
    let leader = run(&cluster, &["cluster", "leader"])?;
    assert_eq!(leader.trim(), format!("{} (node 2)", cluster.address(2)));
    refused(&cluster.quire(&["cluster", "transfer", "2"])?, "member 2 is already the leader")?;
    run(&cluster, &["cluster", "remove", "2"])?;
    let table = run(&cluster, &["cluster", "list"])?;
    ensure!(!table.contains(cluster.address(2)) && table.contains("leader"), "{table}");
    cluster.stop(2)?;
    run(&cluster, &["cluster", "add", "9", "127.0.0.1:1"])?;
    let ghost = run(&cluster, &["cluster", "list"])?;
    let ghost = ghost.lines().find(|line| line.contains("127.0.0.1:1 ")).context("no ghost")?;
    ensure!(ghost.contains("spare") && ghost.contains("does not answer"), "{ghost}");
    let unknown = cluster.quire(&["cluster", "remove", "77"])?;
    assert_eq!(unknown.status.code(), Some(1));
    let complaint = String::from_utf8_lossy(&unknown.stderr).into_owned();
    ensure!(complaint.contains("no member has the id or address 77"), "{complaint}");
    Ok(())
}

#[tokio::test]
async fn both_name_the_new_leader_when_a_transfer_is_answered() -> Result<()> {
    let cluster = Cluster::start_by_hand(3).await?;
    for round in 0..6 {
        let leader = cluster.wait_for_leader().await?;
        let to = cluster.running().into_iter().find(|of| *of != leader).context("a voter")?;
        let mut raw = Raw::connect(cluster.address(leader)).await?;
        let named = if round % 2 == 0 { id(to) } else { 0 };
        agrees(&mut raw, Request::Transfer { id: named }).await?;
        let known = leader_known_to(cluster.address(leader)).await.context("no leader")?;
        ensure!(known != cluster.address(leader), "it still leads");
        if named != 0 {
            assert_eq!(known, cluster.address(to));
        }
        assert_eq!(leader_known_to(&known).await.as_deref(), Some(known.as_str()));
        // The new leader takes writes at once.
        Raw::open(&known, "d").await?.run("CREATE TABLE IF NOT EXISTS t(a)").await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long"]
async fn a_leader_is_removed_and_the_last_voter_is_not() -> Result<()> {
    let mut cluster = Cluster::start_by_hand(3).await?;
    create(&cluster.client()?).await?;
    for (value, left) in [(1, 2), (2, 1)] {
        let leader = cluster.wait_for_leader().await?;
        let mut raw = Raw::connect(cluster.address(leader)).await?;
        if left == 1 {
            let text = format!(
                "without node {leader} writes would be on 1 instead of 2 disks: replace it with \
                 another member (quire cluster replace {leader}), or accept that and remove its \
                 vote first (quire cluster assign {leader} spare)"
            );
            refuses(&mut raw, Request::Remove { id: id(leader) }, 1, &text).await?;
            agrees(&mut raw, assign(id(leader), 2)).await?;
            let next = cluster.wait_for_leader().await?;
            raw = Raw::connect(cluster.address(next)).await?;
        }
        agrees(&mut raw, Request::Remove { id: id(leader) }).await?;
        wait_for("the removed node to say so", async || {
            let said = cluster.log(leader).contains("this node was removed from the cluster");
            Ok(said.then_some(()))
        })
        .await?;
        let backup = Request::Backup { name: "any".into() };
        let answer = Raw::connect(cluster.address(leader)).await?.ask(&backup).await?;
        ensure!(answer.failure().is_some_and(|(_, why)| why.contains("was removed")));
        // The removed node still runs, and does not disturb the cluster.
        insert(&cluster.client()?, value).await?;
        let client = cluster.client()?.at(cluster.address(leader))?;
        let local = client.database("d").read_level(ReadLevel::Local);
        ensure!(local.query("SELECT * FROM t", vec![]).await.is_err(), "it still serves");
        cluster.stop(leader)?;
        assert_eq!(cluster.members().await.len(), left);
    }
    let last = cluster.wait_for_leader().await?;
    let mut raw = Raw::connect(cluster.address(last)).await?;
    let text = format!("node {last} is the only voter: make another one a voter first");
    refuses(&mut raw, Request::Remove { id: id(last) }, 1, &text).await?;
    refuses(&mut raw, assign(id(last), 2), 1, &text).await?;
    refuses(&mut raw, Request::Transfer { id: 0 }, 1, "Resource not found").await?;
    assert_eq!(count(&cluster.client()?).await?, 2);
    // A removed member does not join again by itself.
    let gone = (1..=3).find(|of| *of != last).context("a removed one")?;
    cluster.restart(gone)?;
    wait_for("the removed node to say so again", async || {
        let said = cluster.log(gone).matches("this node was removed from the cluster").count();
        Ok((said > 2).then_some(()))
    })
    .await?;
    assert_eq!(cluster.client()?.cluster().await?.len(), 1);
    Ok(())
}

/// An operator removes a dead member and adds no new one. The leader assigns the roles
/// automatically, and must leave both remaining members their votes.
#[tokio::test]
#[ignore = "long"]
async fn after_a_dead_member_is_removed_a_write_still_needs_two_disks() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    create(&cluster.client()?).await?;
    let leader = cluster.wait_for_leader().await?;
    let (dead, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    cluster.kill(dead)?;
    cluster.client()?.remove(id(dead)).await?;
    // The leader adjusts the roles some seconds after a change. It must demote no voter.
    for _ in 0..20 {
        let roles = cluster.roles().await;
        ensure!(roles.matches('V').count() == 2, "roles {roles:?}");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    cluster.kill(other)?;
    let alone = cluster.client()?.at(cluster.address(leader))?.database("shop");
    let written = alone.timeout(Duration::from_secs(1)).execute("CREATE TABLE u(x)", ()).await;
    ensure!(written.is_err(), "one disk acknowledged a write");
    Ok(())
}

/// One member was added but never started, and another was killed while it joined. The cluster
/// works without these two members. Both finish joining when they are started.
#[tokio::test]
#[ignore = "long"]
async fn unknown_members_and_half_finished_joins_block_no_change() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(1)).await?;
    create(&cluster.client()?).await?;
    let ghost = cluster.prepare()?;
    cluster.client()?.add(id(ghost), cluster.address(ghost)).await?;
    cluster.wait_for_roles("V-").await?;
    insert(&cluster.client()?, 1).await?;
    let half = cluster.grow()?;
    wait_for("the new node to be listed", async || {
        let members = cluster.client()?.cluster().await?;
        Ok(members.iter().any(|member| member.id == id(half)).then_some(()))
    })
    .await?;
    cluster.kill(half)?;
    insert(&cluster.client()?, 2).await?;
    cluster.restart(half)?;
    cluster.wait_for_roles("V-S").await?;
    cluster.restart(ghost)?;
    cluster.wait_for_roles("VVV").await?;
    assert_eq!(count(&cluster.client()?).await?, 2);
    Ok(())
}

/// A node with a wrong `address` must not be listed or get a vote, because no member can reach it.
#[tokio::test]
async fn an_unreachable_node_cannot_join() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(1)).await?;
    let new = cluster.prepare()?;
    cluster.flag(new, &["--listen", &free_address()?]);
    cluster.restart(new)?;
    let why = format!("node {new} does not answer at {}", cluster.address(new));
    wait_for("the new node to say why it waits", async || {
        Ok(cluster.log(new).contains(&why).then_some(()))
    })
    .await?;
    let members = cluster.client()?.at(cluster.address(1))?.cluster().await?;
    assert_eq!(members.len(), 1);
    Ok(())
}

/// A new node joins while a voter is down, and gets that voter's vote.
#[tokio::test]
async fn a_voter_that_stays_away_is_replaced() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(3)).await?;
    create(&cluster.client()?).await?;
    let leader = cluster.wait_for_leader().await?;
    let away = (1..=3).rev().find(|of| *of != leader).context("a follower")?;
    cluster.kill(away)?;
    cluster.grow()?;
    let expected = |letter: char| {
        let letter = |of| if of == away { letter } else { 'V' };
        (1..=4).map(letter).collect::<String>()
    };
    cluster.wait_for_roles(&expected('-')).await?;
    insert(&cluster.client()?, 1).await?;
    cluster.restart(away)?;
    cluster.wait_for_roles(&expected('S')).await?;
    Ok(())
}

/// A stopped member keeps its vote if no other member can take it.
#[tokio::test]
async fn a_stopped_member_without_a_replacement_stays_a_voter() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(3)).await?;
    create(&cluster.client()?).await?;
    for stopped in 1..=3 {
        assert_eq!(cluster.stop(stopped)?, Some(0));
        insert(&cluster.client()?, 1).await?;
        cluster.wait_for_roles("VVV").await?;
        cluster.restart(stopped)?;
        cluster.wait_for_leader().await?;
    }
    cluster.wait_for_roles("VVV").await
}

#[tokio::test]
async fn a_member_that_stops_hands_its_vote_over_first() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(3)).await?;
    create(&cluster.client()?).await?;
    cluster.grow()?;
    cluster.wait_for_roles("VVVS").await?;
    for _ in 0..2 {
        // Each round stops the current leader.
        let stopped = cluster.wait_for_leader().await?;
        assert_eq!(cluster.stop(stopped)?, Some(0));
        let roles: String = (1..=4).map(|of| if of == stopped { '-' } else { 'V' }).collect();
        cluster.wait_for_roles(&roles).await?;
        insert(&cluster.client()?, 1).await?;
        cluster.restart(stopped)?;
        cluster.wait_for_roles(&roles.replace('-', "S")).await?;
    }
    Ok(())
}

#[tokio::test]
async fn members_that_have_moved_tell_the_others() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(3)).await?;
    create(&cluster.client()?).await?;
    let listed = async |cluster: &Cluster| {
        let want: BTreeSet<String> = cluster.addresses().into_iter().collect();
        wait_for("all new addresses to be listed", async || {
            let members = cluster.members().await;
            let have: BTreeSet<String> = members.iter().map(|m| m.address.to_string()).collect();
            Ok((have == want).then_some(()))
        })
        .await
    };
    for moved in 1..=3 {
        cluster.stop(moved)?;
        cluster.readdress(moved)?;
        cluster.restart(moved)?;
        cluster.wait_for_leader().await?;
        listed(&cluster).await?;
        insert(&cluster.client()?, 1).await?;
    }
    // All members move at once. Node 1 has no `--join` addresses, so it knows only the old
    // addresses of the others. It must still tell the leader its new address, or it would stay cut
    // off from the cluster.
    cluster.kill_all()?;
    for moved in 1..=3 {
        cluster.readdress(moved)?;
    }
    for moved in 1..=3 {
        cluster.restart(moved)?;
    }
    cluster.wait_for_leader().await?;
    listed(&cluster).await?;
    insert(&cluster.client()?, 2).await?;
    assert_eq!(count(&cluster.client()?).await?, 4);
    cluster.wait_for_roles("VVV").await?;
    let digest = cluster.quire(&["digest", "d", "--deep"])?;
    assert!(digest.status.success(), "{digest:?}");
    Ok(())
}

/// The leader must accept each new address, although another member is still listed with it.
#[tokio::test]
async fn members_that_trade_their_addresses_are_listed_where_they_are() -> Result<()> {
    let mut cluster = Cluster::start_with(automatic(3)).await?;
    create(&cluster.client()?).await?;
    for trading in [&[1, 2][..], &[2, 3], &[1, 2, 3]] {
        for of in trading {
            cluster.kill(*of)?;
        }
        cluster.trade_addresses(trading);
        for of in trading {
            cluster.restart(*of)?;
        }
        wait_for("each member to be listed at its new address", async || {
            let members = cluster.members().await;
            let listed = |m: &quire_client::NodeInfo| {
                let of = usize::try_from(m.id).unwrap_or_default();
                (1..=3).contains(&of) && m.address.to_string() == cluster.address(of)
            };
            Ok((members.len() == 3 && members.iter().all(listed)).then_some(()))
        })
        .await?;
        insert(&cluster.client()?, 1).await?;
    }
    assert_eq!(count(&cluster.client()?).await?, 3);
    // A new member still cannot be added at the address of an existing member.
    let new = cluster.prepare()?;
    let taken = cluster.address(1).to_owned();
    let mut raw = Raw::connect(cluster.address(cluster.wait_for_leader().await?)).await?;
    let refused = raw.ask(&add(id(new), &taken)).await?.failure();
    assert_eq!(refused, Some((1, "server address already in use".to_owned())));
    Ok(())
}
