//! Clients get away from a leader that is lost. `benches/failover.py` measures how quickly.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::chaos::relay::{Link, Relay};
use cluster_tests::{Cluster, Options, wait_for};
use quire_base::limits::HTTP_LEADER_WAIT_MAX;
use serde_json::json;
use tokio::time::timeout;

use super::super::sockets::{Socket, fails};
use super::super::{Http, follower};
use super::{Program, Proxy};

/// So many writes in a row would have met each member several times.
const IN_A_ROW: usize = 12;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Killed,
    Frozen,
    CutOff,
}

/// Changes the links between `id` and the other members. Clients still reach it.
fn set_links(relay: &Relay, cluster: &Cluster, id: usize, link: Link) {
    for other in cluster.all().filter(|other| *other != id) {
        relay.set_both(id, other, link);
    }
}

async fn write_through(program: Program, fault: Fault) -> Result<()> {
    let relay = Arc::new(Relay::new(1));
    let mut cluster = Cluster::start_with(Options::new(3).relay(&relay)).await?;
    let members: Vec<_> = cluster.all().map(|id| cluster.direct(id).to_owned()).collect();
    Http::plain(&members[0]).create("shop", "CREATE TABLE t(n)").await?;
    let proxy = Proxy::before_plain(program, &members).await?;

    // The proxy's checks need a moment to tell the leader from the followers.
    let mut reached_follower = Vec::new();
    wait_for("the proxy to choose followers", async || {
        let view = proxy.http().send("GET /cluster", "").await?.json();
        reached_follower.push(view["node"] != view["leader"]);
        let has_chosen = reached_follower.ends_with(&[true; IN_A_ROW]);
        Ok((has_chosen || program == Program::HaProxy).then_some(()))
    })
    .await?;

    let leader = cluster.wait_for_leader().await?;
    match fault {
        Fault::Killed => cluster.kill(leader)?,
        Fault::Frozen => cluster.pause(leader)?,
        Fault::CutOff => set_links(&relay, &cluster, leader, Link::CUT),
    }

    let mut statuses = Vec::new();
    wait_for("the proxy to avoid the old leader", async || {
        let insert = format!("INSERT INTO t VALUES({})", statuses.len());
        let reply = proxy.http().send("POST /db/shop/query", insert).await?;
        statuses.push(reply.status);
        Ok(statuses.ends_with(&[200; IN_A_ROW]).then_some(()))
    })
    .await?;

    let survivor = cluster.all().find(|id| *id != leader).context("another member")?;
    let rows = Http::plain(cluster.direct(survivor)).rows("shop", "SELECT n FROM t").await?;
    let rows = rows.as_array().context("rows")?;
    for (number, status) in statuses.into_iter().enumerate() {
        let stored = rows.iter().filter(|row| **row == json!([number])).count();
        let is_true = match status {
            200 => stored == 1,
            503 => stored == 0,
            _ => stored <= 1,
        };
        ensure!(is_true, "a write got {status}, and is stored {stored} times");
    }
    Ok(())
}

/// The client has no time limit of its own, so each request must get an answer.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn writes_resume_through_each_proxy_and_each_status_is_true() -> Result<()> {
    for program in Program::ALL {
        for fault in [Fault::Killed, Fault::Frozen, Fault::CutOff] {
            write_through(program, fault).await.context(format!("{program:?}, {fault:?}"))?;
        }
    }
    Ok(())
}

/// Nothing was executed, and the status must say so.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn without_any_member_each_proxy_answers_503() -> Result<()> {
    let members = [(); 3].map(|()| cluster_tests::free_address());
    let members: Vec<String> = members.into_iter().collect::<Result<_>>()?;
    for program in Program::ALL {
        let proxy = Proxy::before_plain(program, &members).await?;
        wait_for(&format!("{program:?} to answer 503"), async || {
            let reply = proxy.http().send("POST /db/shop/query", "DELETE FROM t").await?;
            Ok((reply.status == 503).then_some(()))
        })
        .await?;
    }
    Ok(())
}

/// No proxy can move an open WebSocket. So a member that is cut off closes it, after its answer.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_leader_that_is_cut_off_lets_its_clients_go() -> Result<()> {
    let relay = Arc::new(Relay::new(1));
    let cluster = Cluster::start_with(Options::new(3).relay(&relay)).await?;
    let leader = cluster.wait_for_leader().await?;
    let mut http = Http::plain(cluster.direct(leader));
    http.create("shop", "CREATE TABLE t(n)").await?;
    let mut socket = Socket::open(&http, "shop", None).await?;
    let mut local = Socket::open(&http, "shop@local", None).await?;
    socket.open_stream(1).await?;
    local.open_stream(1).await?;
    socket.rows(1, "INSERT INTO t VALUES(1)").await?;

    set_links(&relay, &cluster, leader, Link::CUT);
    wait_for("the leader to name nobody", async || {
        Ok(http.ok("GET /cluster", "").await?["leader"].is_null().then_some(()))
    })
    .await?;

    // A request that waited for a leader would take longer than this.
    let refused =
        timeout(HTTP_LEADER_WAIT_MAX / 2, http.send("POST /db/shop/query", "DELETE FROM t"))
            .await??;
    refused.refuses(503, "NOT_LEADER")?;
    fails(socket.rows(1, "DELETE FROM t").await, "NOT_LEADER")?;
    fails(socket.answer(0).await, "closed: this member has no leader")?;
    assert_eq!(local.rows(1, "SELECT n FROM t").await?, "1");
    Ok(())
}

/// A member is far away. Requests from it and for it must outlast the making of a connection.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn requests_are_passed_on_between_distant_members() -> Result<()> {
    let relay = Arc::new(Relay::new(1));
    let cluster = Cluster::start_with(Options::new(3).relay(&relay)).await?;
    let mut near = Http::plain(cluster.direct(cluster.wait_for_leader().await?));
    near.create("shop", "CREATE TABLE t(n)").await?;
    let far = follower(&cluster).await?;
    set_links(&relay, &cluster, far, Link { latency: Duration::from_millis(200), ..Link::QUICK });

    Http::plain(cluster.direct(far)).rows("shop", "INSERT INTO t VALUES(1)").await?;
    let reply = near.send(&format!("DELETE /members/{far}/sessions/999999"), "").await?;
    ensure!(reply.status == 404, "{} {}", reply.status, reply.text());
    Ok(())
}
