//! A member whose SQLite lacks the preupdate hook. The test takes the part of that member, with the
//! bytes of docs/format.md.

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{refused, run};
use cluster_tests::{Cluster, wait_for};
use quire::internal::raft::connection::PeerConnection;
use quire::internal::raft::frames::{Channel, Hello, ListedRole, PREAMBLE, VERSION};
use quire::internal::raft::high_water::HighWaterMark;
use quire::internal::raft::messages::{PeerRequest, decode_answer, encode_request};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use super::super::{Http, follower};

/// Sends the `report` of member `from` to all running members. They have the hook.
async fn report(cluster: &Cluster, from: usize, report: &'static [u8]) -> Result<()> {
    let identity = std::fs::read_to_string(cluster.dir(from).join("node.toml"))?;
    let id = identity.lines().find_map(|line| line.strip_prefix("cluster = ")).context("an id")?;
    for to in cluster.running() {
        let hello = Hello {
            version: VERSION,
            cluster: u64::from_str_radix(id.trim_matches('"'), 16)?,
            from: from as u64,
            to: to as u64,
            channel: Channel::Requests as u8,
            listed_role: ListedRole::Unknown,
            mark: HighWaterMark::default(),
        };
        let mut stream = TcpStream::connect(cluster.address(to)).await?;
        stream.write_all(&PREAMBLE).await?;
        let mut peer = PeerConnection::new(Box::new(stream));
        peer.send(hello.encode()).await?;
        peer.expect().await?;
        peer.send(encode_request(0, &PeerRequest::Call { kind: 56, body: report.into() })).await?;
        assert_eq!(decode_answer(peer.expect().await?.1)?.1?, "");
    }
    Ok(())
}

/// An application embeds a voter with its own SQLite. No recording may begin, and all members must
/// warn of one that has begun.
#[tokio::test(flavor = "multi_thread")]
async fn the_cluster_knows_of_a_voter_without_the_hook() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    run(&cluster, &["sql", "--create", "shop", "CREATE TABLE t(n)"])?;
    let embedded = follower(&cluster).await?;
    cluster.kill(embedded)?;
    cluster.wait_for_leader().await?;

    report(&cluster, embedded, b"\x01").await?;
    let words = format!("the voters [{embedded}] lack SQLite's preupdate hook");
    refused(&cluster.quire(&["changes", "on", "shop"])?, &words)?;

    for id in cluster.running() {
        let mut http = Http::plain(cluster.address(id));
        wait_for("the alarm", async || {
            report(&cluster, embedded, b"\x01shop").await?;
            let metrics = http.send("GET /metrics", "").await?.text();
            Ok(metrics.find("quire_concerns{kind=\"build\"} 1"))
        })
        .await?;
        ensure!(cluster.log(id).contains("the database shop records its changes"));
    }

    report(&cluster, embedded, b"").await?;
    run(&cluster, &["changes", "on", "shop"]).map(drop)
}
