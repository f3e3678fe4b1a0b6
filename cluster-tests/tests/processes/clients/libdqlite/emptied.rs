//! An operator empties a member's directory, as is usual with dqlite. The first member then looks
//! like the founder of a new cluster, but must not found a second one, which the other hosts would
//! follow.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::raw::Raw;
use cluster_tests::{copy_dir, file_names, leader_known_to, wait_for};
use quire_client::Client;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::timeout;

use super::host::{Host, Library, kill, start, tls_flag};
use super::output_of;

const ROWS: &str = "query SELECT group_concat(v) FROM t";

/// What the operator leaves in the directory.
#[derive(Clone, Copy, Debug)]
enum Kept {
    Yaml,
    Guard,
    Nothing,
}

fn empty(host: &Host, kept: Kept) -> Result<()> {
    fs::remove_dir_all(host.dir.join("quire"))?;
    for name in file_names(&host.dir)? {
        let stays = match kept {
            Kept::Yaml => name.ends_with(".yaml"),
            Kept::Guard => name == "metadata1",
            Kept::Nothing => false,
        };
        if !stays {
            fs::remove_file(host.dir.join(name))?;
        }
    }
    Ok(())
}

async fn three_with_a_row(dir: &Path, flags: &[String]) -> Result<Vec<Host>> {
    with_a_row(Host::all(3, dir, flags)?, "000").await
}

async fn with_a_row(mut hosts: Vec<Host>, roles: &str) -> Result<Vec<Host>> {
    start(&mut hosts, Library::Quire).await?;
    hosts[0].wait_for_roles(roles).await?;
    hosts[0].insist("exec CREATE TABLE IF NOT EXISTS t AS SELECT 'kept' AS v").await?;
    hosts[0].insist("exec PRAGMA user_version = 9").await?;
    wait_for_lists(&hosts).await?;
    Ok(hosts)
}

/// go-dqlite renews its list of members only now and then.
async fn wait_for_lists(hosts: &[Host]) -> Result<()> {
    for host in hosts {
        let is_whole = async || Ok((listed_in_yaml(host)? == hosts.len()).then_some(()));
        wait_for("its list", is_whole).await?;
    }
    Ok(())
}

fn listed_in_yaml(host: &Host) -> Result<usize> {
    Ok(fs::read_to_string(host.dir.join("cluster.yaml"))?.matches("Address").count())
}

/// The first answer of each host must have the row. Only a missing leader is waited for.
async fn all_have_the_row(hosts: &mut [Host]) -> Result<()> {
    for host in hosts {
        let tables = host.insist("query SELECT count(*) FROM sqlite_master").await?;
        ensure!(tables == "1" && host.insist(ROWS).await? == "kept", "{}", host.address);
    }
    Ok(())
}

/// Waits until the member has the data and its vote again: the others then need it for a quorum.
async fn wait_until_caught_up(host: &mut Host) -> Result<()> {
    let identity = host.dir.join("quire/node.toml");
    let has_all = |text: String| text.contains("joined = true") && !text.contains("lacks");
    let caught_up = async || Ok(has_all(fs::read_to_string(&identity)?).then_some(()));
    wait_for("the emptied member to catch up", caught_up).await?;
    host.wait_for_roles("000").await?;

    // A voter is listed before the two entries of its change are committed. These writes follow them.
    for version in 1..=2 {
        host.insist(&format!("exec PRAGMA user_version = {version}")).await?;
    }
    Ok(())
}

async fn each_catches_up(flags: &[String], dir: &Path, cases: &[(usize, Kept)]) -> Result<()> {
    let mut hosts = three_with_a_row(dir, flags).await?;
    for &(at, kept) in cases {
        hosts[at].kill().await?;
        all_have_the_row(&mut hosts[2..]).await?;
        empty(&hosts[at], kept)?;

        start(&mut hosts[at..=at], Library::Quire).await?;
        all_have_the_row(&mut hosts).await?;
        ensure!(listed_in_yaml(&hosts[2])? == 3, "{kept:?}");
        wait_until_caught_up(&mut hosts[at]).await?;
    }

    hosts[2].kill().await?;
    hosts[0].insist("exec UPDATE t SET v = 'later'").await?;
    ensure!(hosts[1].insist(ROWS).await? == "later");
    Ok(())
}

#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn an_emptied_first_member_gets_the_data_of_the_others() -> Result<()> {
    each_catches_up(&[], tempfile::tempdir()?.path(), &[(0, Kept::Yaml)]).await
}

/// With TLS, the host has its own connect function, and opens its port after the node's start.
#[tokio::test]
#[ignore = "long"]
async fn any_emptied_member_catches_up_whatever_was_left() -> Result<()> {
    let cases = [(0, Kept::Nothing), (1, Kept::Yaml), (0, Kept::Guard), (0, Kept::Yaml)];
    each_catches_up(&[], tempfile::tempdir()?.path(), &cases).await?;
    let dir = tempfile::tempdir()?;
    each_catches_up(&[tls_flag(dir.path())?], dir.path(), &cases).await
}

/// Makes each dial to `address` hang, as if its machine were switched off: the port's queue is full.
async fn switch_off(address: &str) -> Result<(TcpListener, Option<TcpStream>)> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(address.parse()?)?;
    let listener = socket.listen(0)?;
    // A member's dial may have filled the queue first.
    let filler = timeout(Duration::from_secs(1), TcpStream::connect(address)).await;
    Ok((listener, filler.ok().transpose()?))
}

async fn wait_for_hanging_dial(listener: &TcpListener) -> Result<()> {
    // The end of the remote address, and the state SYN_SENT.
    let hanging = format!(":{:04X} 02 ", listener.local_addr()?.port());
    let hangs = async || Ok(fs::read_to_string("/proc/net/tcp")?.contains(&hanging).then_some(()));
    wait_for("a dial to the machine that is off", hangs).await
}

/// Each leader dials the stand-by, which takes go-dqlite 5 s, and can dial nobody else meanwhile.
/// The old leader must hand over all the same.
#[tokio::test]
#[ignore = "long"]
async fn an_emptied_first_member_is_called_while_another_machine_is_off() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut hosts = with_a_row(Host::all(4, dir.path(), &[])?, "0001").await?;
    let (_, members) = hosts[0].wait_for_roles("0001").await?;
    let is_standby =
        |host: &Host| members.iter().any(|it| it.ends_with(&format!("{},1", host.address)));
    hosts.sort_by_key(is_standby);
    hosts[3].kill().await?;
    let off = switch_off(&hosts[3].address).await?;
    wait_for_hanging_dial(&off.0).await?;
    // An election could let both other voters lead in turn, and then both would dial the stand-by.
    Client::new([hosts[0].address.clone()], Default::default())?.transfer(None).await?;
    hosts[0].kill().await?;
    all_have_the_row(&mut hosts[1..3]).await?;
    empty(&hosts[0], Kept::Nothing)?;

    start(&mut hosts[..1], Library::Quire).await?;
    all_have_the_row(&mut hosts[..3]).await
}

/// Nobody calls the emptied member, and it does not even listen. Its directory must keep it back.
#[tokio::test]
#[ignore = "long"]
async fn a_former_member_founds_nothing_while_the_others_are_down() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut hosts = three_with_a_row(dir.path(), &[]).await?;
    hosts[0].set("QUIRE_TIMEOUTS__BOOTSTRAP", "0s");
    for kept in [Kept::Yaml, Kept::Guard] {
        kill(&mut hosts).await?;
        empty(&hosts[0], kept)?;
        for _restart in 0..2 {
            hosts[0].spawn(Library::Quire)?.ask("start").await?;
            ensure!(leader_known_to(&hosts[0].address).await.unwrap_or_default().is_empty());
            let identity = fs::read_to_string(hosts[0].dir.join("quire/node.toml"))?;
            ensure!(!identity.contains("cluster = "), "{identity}");
            hosts[0].kill().await?;
        }

        start(&mut hosts, Library::Quire).await?;
        all_have_the_row(&mut hosts).await?;
        wait_until_caught_up(&mut hosts[0]).await?;
    }

    // The operator wants a new cluster after all, and does what the warning says.
    kill(&mut hosts).await?;
    empty(&hosts[0], Kept::Nothing)?;
    start(&mut hosts[..1], Library::Quire).await?;
    hosts[0].wait_for_roles("0").await.map(drop)
}

/// Nothing is left and nobody calls, so the member cannot know. It founds a cluster, and takes a
/// write. When the others return, they must not follow it, and the write must not vanish unseen.
#[tokio::test]
#[ignore = "long"]
async fn a_second_cluster_stops_before_the_others_find_it_and_keeps_its_writes() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut hosts = three_with_a_row(dir.path(), &[]).await?;
    kill(&mut hosts).await?;
    empty(&hosts[0], Kept::Nothing)?;
    start(&mut hosts[..1], Library::Quire).await?;
    hosts[0].ask("exec CREATE TABLE t AS SELECT 'second' AS v").await?;

    start(&mut hosts[1..], Library::Quire).await?;
    ensure!(Raw::open(&hosts[0].address, "shop").await.is_err());
    all_have_the_row(&mut hosts[1..]).await?;
    ensure!(listed_in_yaml(&hosts[1])? == 3 && listed_in_yaml(&hosts[2])? == 3);
    let closed = hosts[0].ask("close").await;
    ensure!(closed.is_err(), "the host must hear of it");

    // It does not start again, and its advice leads to both sets of rows.
    hosts[0].kill().await?;
    let refused = format!("{:?}", hosts[0].spawn(Library::Quire)?.ask("start").await);
    let data = hosts[0].dir.join("quire");
    ensure!(refused.contains(&format!("`quire salvage {}`", data.display())), "{refused}");
    output_of(Command::new(cluster_tests::program()?).arg("salvage").arg(&data))?;
    let saved = rusqlite::Connection::open(hosts[0].dir.join("quire-salvaged/shop.db"))?;
    ensure!(saved.query_row("SELECT v FROM t", [], |row| row.get::<_, String>(0))? == "second");
    fs::rename(&data, dir.path().join("away"))?;
    start(&mut hosts[..1], Library::Quire).await?;
    all_have_the_row(&mut hosts).await
}

/// dqlite's hosts do not wait for a leader after the start of a new cluster.
#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn a_new_founder_names_itself_in_its_first_answer() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut hosts = Host::all(1, dir.path(), &[])?;
    hosts[0].spawn(Library::Quire)?.ask("start").await?;
    let address = &hosts[0].address;
    let node = Client::new([address.clone()], Default::default())?.at(address)?;
    let status = node.status().await?;
    ensure!(status.leader == status.node, "{status:?}");
    Ok(())
}

/// A backup of the first member is from the time when it was alone. Restored, it would lead at once.
#[tokio::test]
#[ignore = "long"]
async fn an_old_copy_of_the_first_member_answers_no_client() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let old = dir.path().join("old");
    let mut hosts = Host::all(3, dir.path(), &[])?;
    start(&mut hosts[..1], Library::Quire).await?;
    hosts[0].kill().await?;
    copy_dir(&hosts[0].dir.join("quire"), &old)?;
    let mut hosts = with_a_row(hosts, "000").await?;
    hosts[0].kill().await?;
    all_have_the_row(&mut hosts[1..]).await?;

    fs::remove_dir_all(hosts[0].dir.join("quire"))?;
    copy_dir(&old, &hosts[0].dir.join("quire"))?;
    hosts[0].spawn(Library::Quire)?.ask("start").await?;
    ensure!(Raw::open(&hosts[0].address, "shop").await.is_err());
    all_have_the_row(&mut hosts[1..]).await?;
    assert_eq!([listed_in_yaml(&hosts[1])?, listed_in_yaml(&hosts[2])?], [3, 3]);
    Ok(())
}
