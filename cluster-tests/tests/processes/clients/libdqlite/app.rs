//! Clusters of a program on go-dqlite's package `app`.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::{copy_dir, wait_for};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::host::{Host, Library, Member, kill, start, tls_flag};

const COUNT: &str = "query SELECT count(*) FROM written";

/// Waits until the host's writer has 20 more acknowledged rows. The host ends if it misses one.
async fn writes_on(host: &mut Host) -> Result<()> {
    let before: u64 = host.insist("check").await?.parse()?;
    let more =
        async || Ok((host.insist("check").await?.parse::<u64>()? > before + 20).then_some(()));
    wait_for("more rows", more).await
}

/// Waits until exactly these hosts vote, and moves the leader to the front.
async fn leader_first(voters: &mut [Host]) -> Result<Vec<Member>> {
    let ends: Vec<String> = voters.iter().map(|host| format!(",{},0", host.address)).collect();
    let is_wanted = |member: &Member| ends.iter().any(|end| member.ends_with(end));
    let vote = |members: &[Member]| {
        let voting: Vec<&Member> = members.iter().filter(|it| it.ends_with(",0")).collect();
        voting.len() == ends.len() && voting.into_iter().all(is_wanted)
    };
    let (leader, members) = voters[0].wait_for_members("the voters", vote).await?;
    let at = voters.iter().position(|it| it.address == leader).context("the leader")?;
    voters.swap(0, at);
    Ok(members)
}

async fn life_of_a_cluster(dir: &Path, flags: &[String]) -> Result<()> {
    let mut hosts = Host::all(4, dir, flags)?;
    start(&mut hosts[..3], Library::Quire).await?;
    hosts[0].ask("exec CREATE TABLE written(id INTEGER PRIMARY KEY)").await?;
    leader_first(&mut hosts[..3]).await?;

    hosts[1].ask("write").await?;
    writes_on(&mut hosts[1]).await?;
    hosts[0].kill().await?;
    writes_on(&mut hosts[1]).await?;
    start(&mut hosts[..1], Library::Quire).await?;
    hosts[1].kill().await?;
    start(&mut hosts[1..2], Library::Quire).await?;

    // A fourth member stands by, and takes the vote of a leader that leaves.
    start(&mut hosts[3..], Library::Quire).await?;
    let (leader, _) = hosts[0].wait_for_roles("0001").await?;
    let at = hosts.iter().position(|it| it.address == leader).context("the leader")?;
    hosts.swap(0, at);
    hosts[1].ask("write").await?;
    writes_on(&mut hosts[1]).await?;
    // go-dqlite adjusts roles meanwhile, and one change refuses another, as in dqlite.
    hosts[0].insist("handover").await?;
    hosts[0].ask("close").await?;
    hosts[0].kill().await?;
    writes_on(&mut hosts[1]).await?;
    // The one that left is a spare, or a stand-by if go-dqlite promoted it before it closed.
    leader_first(&mut hosts[1..]).await?;

    // Two of the three voters are lost. The last one goes on alone.
    kill(&mut hosts[1..]).await?;
    start(&mut hosts[1..], Library::Quire).await?;
    let members = leader_first(&mut hosts[1..]).await?;
    let rows = hosts[1].insist(COUNT).await?;
    kill(&mut hosts[1..]).await?;
    let survivor = &mut hosts[1..2];
    let own = members.iter().find(|it| it.contains(&survivor[0].address)).context("its id")?;
    survivor[0].spawn(Library::Quire)?.ask(&format!("reconfigure {own}")).await?;
    start(survivor, Library::Quire).await?;
    survivor[0].wait_for_roles("0").await?;
    ensure!(survivor[0].ask(COUNT).await? == rows);
    survivor[0].ask("exec INSERT INTO written VALUES(1)").await.map(drop)
}

#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn a_cluster_survives_kills_handovers_and_a_lost_quorum() -> Result<()> {
    life_of_a_cluster(tempfile::tempdir()?.path(), &[]).await
}

/// With TLS, all traffic passes the host: its connect function, and its proxy to an abstract socket.
#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn a_cluster_with_tls_survives_the_same() -> Result<()> {
    let dir = tempfile::tempdir()?;
    life_of_a_cluster(dir.path(), &[tls_flag(dir.path())?]).await
}

/// LXD 5.0 recovers each member by itself. Two that are behind are a quorum, and start first.
#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn members_that_are_recovered_apart_wait_for_the_newest() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut hosts = Host::all(3, dir.path(), &[])?;
    start(&mut hosts, Library::Quire).await?;
    let members = leader_first(&mut hosts).await?;
    // A voter is listed before its change is committed. This write commits it.
    hosts[0].ask("exec CREATE TABLE written(id INTEGER PRIMARY KEY)").await?;
    hosts[1].kill().await?;
    hosts[0].ask("exec INSERT INTO written VALUES(1), (2)").await?;
    hosts[0].kill().await?;
    hosts[2].kill().await?;
    // The third machine is replaced, and gets a copy of the older directory.
    std::fs::remove_dir_all(hosts[2].dir.join("quire"))?;
    let reconfigure = format!("reconfigure {}", members.join(" "));
    for host in &mut hosts[..2] {
        host.spawn(Library::Quire)?.ask(&reconfigure).await?;
    }
    copy_dir(&hosts[1].dir.join("quire"), &hosts[2].dir.join("quire"))?;

    for host in &mut hosts[1..] {
        host.spawn(Library::Quire)?.ask("start").await?;
    }
    let behind = quire_client::Client::new([hosts[1].address.clone()], Default::default())?
        .at(&hosts[1].address)?;
    let waits = async || {
        let status = format!("{:?}", behind.status().await?);
        Ok(status.contains("until all voters answer").then_some(()))
    };
    wait_for("the older members to wait", waits).await?;

    // The start has raised the term of an older member, but has given it no newer write.
    hosts[2].kill().await?;
    let mut compare = std::process::Command::new(cluster_tests::program()?);
    let said = compare.arg("compare-dqlite").args([&hosts[2].dir, &hosts[0].dir]).output()?;
    let lines = String::from_utf8(said.stdout)?;
    ensure!(lines.lines().nth(1).is_some_and(|line| line.ends_with("the newest")), "{lines}");
    hosts[2].spawn(Library::Quire)?.ask("start").await?;

    start(&mut hosts[..1], Library::Quire).await?;
    for host in &mut hosts[1..] {
        host.insist("open shop").await?;
        ensure!(host.insist(COUNT).await? == "2");
    }
    hosts[0].kill().await?;
    hosts[1].insist("exec REPLACE INTO written VALUES(3)").await?;
    ensure!(hosts[2].insist(COUNT).await? == "3");
    Ok(())
}

/// The first member gets a second list, as the only voter. Another member still has the first list,
/// and calls it. The first member must not take that for a sign that it has founded a second
/// cluster.
#[tokio::test]
#[ignore = "long"]
async fn a_recovered_first_member_goes_on_beside_an_earlier_recovery() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut hosts = Host::all(3, dir.path(), &[])?;
    start(&mut hosts, Library::Quire).await?;
    let (_, members) = hosts[0].wait_for_roles("000").await?;
    hosts[0].ask("exec CREATE TABLE written(id INTEGER PRIMARY KEY)").await?;
    super::host::kill(&mut hosts).await?;
    let first = members.iter().find(|it| it.contains(&hosts[0].address)).context("no member")?;
    hosts[0].spawn(Library::Quire)?.ask(&format!("reconfigure {first}")).await?;
    hosts[1].spawn(Library::Quire)?.ask(&format!("reconfigure {}", members.join(" "))).await?;

    start(&mut hosts[..1], Library::Quire).await?;
    // A start returns only after its call of the first member.
    hosts[1].spawn(Library::Quire)?.ask("start").await?;
    ensure!(
        cluster_tests::leader_known_to(&hosts[0].address).await == Some(hosts[0].address.clone())
    );
    hosts[0].ask("exec INSERT INTO written VALUES(1)").await?;
    ensure!(hosts[0].ask(COUNT).await? == "1");
    Ok(())
}

/// A web page can send a request to a port of its browser's machine.
#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn the_port_of_a_host_speaks_no_http() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut hosts = Host::all(1, dir.path(), &[])?;
    start(&mut hosts, Library::Quire).await?;
    let mut browser = tokio::net::TcpStream::connect(&hosts[0].address).await?;
    browser.write_all(b"GET /db HTTP/1.0\r\n\r\n").await?;
    ensure!(!matches!(browser.read(&mut [0]).await, Ok(1)));
    Ok(())
}
