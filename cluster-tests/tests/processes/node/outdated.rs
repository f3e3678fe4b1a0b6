//! An operator skips 0.17, and starts today's build beside a member of an earlier release. The test
//! takes the part of that member, with the bytes of docs/format.md.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use cluster_tests::{Cluster, wait_for};
use quire::internal::raft::connection::PeerConnection;
use quire::internal::raft::frames::{Hello, HelloAnswer, PREAMBLE, kind};
use quire::internal::raft::high_water::HighWaterMark;
use quire::internal::raft::messages::{PeerRefusal, PeerRequest, decode_request, encode_answer};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

const REFUSAL: &str = "node 3 runs a release before 0.17: upgrade all members to 0.17 first";
const WARNING: &str = "node 3 runs a release before 0.17: upgrade or stop it";

const DESCRIBE: u8 = 3;
const DISK: u8 = 62;

/// Answers as node 3. A member of 0.17 knows the question about its disk, and earlier ones do not.
async fn answer(mut stream: TcpStream, is_0_17: bool) -> Result<()> {
    stream.read_exact(&mut [0; PREAMBLE.len()]).await?;
    let mut peer = PeerConnection::new(Box::new(stream));
    let Hello { cluster, .. } = Hello::decode(peer.expect().await?.1)?;
    let high_water_mark = HighWaterMark::default();
    peer.send(
        HelloAnswer::Admitted {
            cluster,
            node: 3,
            mark: high_water_mark,
            lease_ms: 0,
            claim: Bytes::new(),
        }
        .encode(),
    )
    .await?;
    peer.admit();
    loop {
        let (frame, body) = peer.expect().await?;
        ensure!(frame == kind::REQUEST);
        let (id, request) = decode_request(body)?;
        let answer = match request {
            PeerRequest::Call { kind: DESCRIBE, .. } => Ok([&[56][..], &[0; 16]].concat().into()),
            PeerRequest::Call { kind: DISK, .. } if is_0_17 => Ok(Bytes::from_static(&[0])),
            _ => Err(PeerRefusal::new("a question that this version does not know")),
        };
        peer.send(encode_answer(id, &answer)).await?;
    }
}

/// Replaces node 3, as long as the result lives.
async fn replace_third(cluster: &mut Cluster, is_0_17: bool) -> Result<JoinSet<()>> {
    cluster.stop(3)?;
    let listener = TcpListener::bind(cluster.address(3)).await?;
    let mut task = JoinSet::new();
    task.spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((stream, _)) = listener.accept().await {
            connections.spawn(answer(stream, is_0_17));
        }
    });
    Ok(task)
}

/// Restarts node 2 on a directory that an earlier release has written last.
fn upgrade_second(cluster: &mut Cluster) -> Result<()> {
    cluster.stop(2)?;
    fs::remove_file(cluster.dir(2).join("release"))?;
    cluster.restart(2)
}

async fn wait_for_health(cluster: &Cluster, is_told: bool) -> Result<()> {
    wait_for("the health of node 2", async || {
        let health = cluster.quire_at(2, &["health"])?;
        let said = String::from_utf8([health.stdout, health.stderr].concat())?;
        Ok((health.status.success() && said.contains(WARNING) == is_told).then_some(()))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_first_start_fails_beside_an_outdated_member() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let mut outdated = replace_third(&mut cluster, false).await?;
    let release = cluster.dir(2).join("release");
    let line = fs::read_to_string(&release)?;
    let (own, _) = env!("CARGO_PKG_VERSION").rsplit_once('.').context("a version")?;
    assert_eq!(line, format!("{own}\n"));

    upgrade_second(&mut cluster)?;
    assert_eq!(cluster.wait_for_end(2).await?, Some(2));
    ensure!(cluster.log(2).contains(REFUSAL) && !release.exists(), "{}", cluster.log(2));

    // The member returns only after that first start.
    fs::write(&release, line)?;
    cluster.restart(2)?;
    wait_for_health(&cluster, true).await?;

    outdated.shutdown().await;
    cluster.restart(3)?;
    wait_for_health(&cluster, false).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_start_passes_beside_a_member_of_0_17() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let _member = replace_third(&mut cluster, true).await?;
    upgrade_second(&mut cluster)?;
    wait_for_health(&cluster, false).await?;
    ensure!(cluster.dir(2).join("release").exists());
    Ok(())
}
