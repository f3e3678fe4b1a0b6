//! Directories start at other addresses, and whole clusters start from copies. A copy must touch
//! neither its original's cluster nor its backups, and a real move must work.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use cluster_tests::commands::{at_control, printed, refused_to_begin};
use cluster_tests::{Cluster, Options, copy_dir, free_address, wait_for};

use super::copies::{ROWS, copy, count, exits, insert, recover, replace_by_copy, serve, text};
use super::recover::tree;

fn run(cluster: &Cluster, words: &str) -> Result<String> {
    printed(&at_control(cluster, words)?)
}

/// A member is down, and its copy starts elsewhere with the same configuration.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_at_another_address_sends_and_stores_nothing() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    insert(&cluster, ROWS).await?;
    cluster.kill_all()?;
    let members = cluster.addresses().into_iter().map(TcpListener::bind);
    let members = members.collect::<Result<Vec<_>, _>>()?;
    let dir = copy(&cluster, 3)?;
    let (before, old, new) = (tree(&dir)?, cluster.address(3), free_address()?);

    // A setting that is left over from an earlier move does not count.
    for more in [&[][..], &["--moved-from", cluster.address(2)]] {
        let flags = [&["--address", &new, "--join", cluster.address(1)], more].concat();
        let advice = [&format!("--moved-from {old}"), &format!("--address {old}"), "quire salvage"];
        refused_to_begin(&serve(&dir, &flags).await?, &advice)?;
    }
    ensure!(tree(&dir)? == before, "something was written");
    for member in members {
        member.set_nonblocking(true)?;
        assert_eq!(member.accept().err().map(|it| it.kind()), Some(ErrorKind::WouldBlock));
    }
    Ok(())
}

/// Starts the only node at a new address, without naming the old one.
fn start_elsewhere(cluster: &mut Cluster) -> Result<()> {
    cluster.misplace(1)?;
    cluster.restart(1)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_member_moves_freely_until_it_has_a_destination() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let destination = cluster.scratch("place");
    insert(&cluster, ROWS).await?;
    for (on, off) in [
        (format!("archive on shop {destination}"), "archive off shop".to_owned()),
        (format!("archive on t_* {destination}"), "archive off --all".to_owned()),
        (
            format!("backup schedule add shop {destination} --every 1h --keep 1"),
            format!("backup schedule remove shop {destination}"),
        ),
    ] {
        // After a kill, only the log has the setting.
        run(&cluster, &on)?;
        cluster.kill(1)?;
        let old = cluster.address(1).to_owned();
        start_elsewhere(&mut cluster)?;
        assert_eq!(exits(&mut cluster, 1, "--moved-from").await?, Some(2), "{on}");

        cluster.flag(1, &["--moved-from", &old]);
        cluster.restart(1)?;
        assert_eq!(count(&cluster).await?, ROWS);
        run(&cluster, &off)?;
        cluster.kill(1)?;
        cluster.clear_flags(1);
        start_elsewhere(&mut cluster)?;
        cluster.wait_for_leader().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovered_directory_chooses_its_address_once() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    insert(&cluster, ROWS).await?;
    run(&cluster, &format!("archive on shop {}", cluster.scratch("place")))?;
    cluster.kill(1)?;
    recover(&cluster, 1)?;
    start_elsewhere(&mut cluster)?;
    assert_eq!(count(&cluster).await?, ROWS);

    cluster.kill(1)?;
    start_elsewhere(&mut cluster)?;
    assert_eq!(exits(&mut cluster, 1, "--moved-from").await?, Some(2));
    Ok(())
}

/// The copy has the original's configuration, but listens where that address does not lead.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_does_not_start_beside_its_original_under_one_address() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let dir = PathBuf::from(cluster.scratch("twin"));
    cluster.pause(3)?;
    copy_dir(cluster.dir(3), &dir)?;
    cluster.resume(3)?;

    let flags = ["--address", cluster.address(3), "--listen", &free_address()?];
    let output = serve(&dir, &flags).await?;
    let still_runs = format!("node 3 still runs at {}", cluster.address(3));
    ensure!(output.status.code() == Some(2) && text(&output).contains(&still_runs), "{output:?}");
    assert_eq!(cluster.roles().await, "VVV");

    // The original is down for a moment.
    cluster.kill(3)?;
    let flags = ["--address", cluster.address(3), "--listen", &free_address()?];
    let output = serve(&dir, &flags).await?;
    let advice = format!("add --moved-from {}", cluster.address(3));
    ensure!(output.status.code() == Some(2) && text(&output).contains(&advice), "{output:?}");
    Ok(())
}

/// As in a container with a published port.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_starts_behind_a_forwarded_port() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    insert(&cluster, ROWS).await?;
    cluster.kill(3)?;
    replace_by_copy(&cluster, 3)?;

    let (published, inner) =
        (tokio::net::TcpListener::bind(cluster.address(3)).await?, free_address()?);
    cluster.flag(3, &["--listen", &inner]);
    tokio::spawn(async move {
        while let Ok((mut outer, _)) = published.accept().await {
            let Ok(mut inner) = tokio::net::TcpStream::connect(&inner).await else { continue };
            tokio::spawn(
                async move { tokio::io::copy_bidirectional(&mut outer, &mut inner).await },
            );
        }
    });
    cluster.restart(3)?;
    let takes_part = async || Ok(cluster.log(3).contains("this copy takes part").then_some(()));
    wait_for("the copy", takes_part).await
}

/// Returns the backups of `shop` below a destination.
fn backups(destination: &str) -> BTreeSet<PathBuf> {
    let (mut found, mut dirs) = (BTreeSet::new(), vec![Path::new(destination).to_owned()]);
    while let Some(dir) = dirs.pop() {
        // The cluster may remove a directory meanwhile.
        for path in fs::read_dir(dir).into_iter().flatten().flatten().map(|it| it.path()) {
            let name = path.to_string_lossy();
            if path.is_dir() {
                dirs.push(path);
            } else if name.contains("shop") && name.ends_with(".db.zst") {
                found.insert(path);
            }
        }
    }
    found
}

/// Writes rows until each destination has `count` backups that `before` lacks.
async fn wait_for_backups(
    cluster: &Cluster,
    destinations: &[String],
    before: &BTreeSet<PathBuf>,
    count: usize,
) -> Result<()> {
    wait_for("new backups", async || {
        insert(cluster, 1).await?;
        let has_enough =
            |destination: &String| backups(destination).difference(before).count() >= count;
        Ok(destinations.iter().all(has_enough).then_some(()))
    })
    .await
}

async fn strict_health_says(cluster: &Cluster, is_held: bool) -> Result<()> {
    for id in cluster.all() {
        wait_for("the health", async || {
            let output = cluster.quire_at(id, &["health", "--strict"])?;
            let warns = text(&output).contains("quire cluster confirm-copy");
            Ok((warns == is_held && output.status.success() != is_held).then_some(()))
        })
        .await?;
    }
    Ok(())
}

/// Staging runs on copies of all volumes, in a network of its own with production's addresses. It
/// must delete nothing, also after restarts and with a member that has joined later.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn copies_of_all_voters_delete_nothing_until_they_are_confirmed() -> Result<()> {
    let mut cluster = Cluster::start_with(Options { listed: true, ..Options::new(3) }).await?;
    let destinations = ["archive", "backups"].map(|name| cluster.scratch(name));
    insert(&cluster, 1).await?;
    run(&cluster, &format!("archive on shop {} --keep 2s", destinations[0]))?;
    run(&cluster, &format!("backup schedule add shop {} --every 1s --keep 1", destinations[1]))?;
    wait_for_backups(&cluster, &destinations, &BTreeSet::new(), 1).await?;
    cluster.kill_all()?;
    let all = || {
        destinations.iter().flat_map(|destination| backups(destination)).collect::<BTreeSet<_>>()
    };
    let of_production = all();

    (1..=3).try_for_each(|id| replace_by_copy(&cluster, id))?;
    (1..=3).try_for_each(|id| cluster.restart(id))?;
    wait_for_backups(&cluster, &destinations, &of_production, 3).await?;
    strict_health_says(&cluster, true).await?;

    cluster.kill_all()?;
    fs::remove_dir_all(cluster.dir(3))?;
    (1..=3).try_for_each(|id| cluster.restart(id))?;
    cluster.transfer(Some(3)).await?;
    wait_for_backups(&cluster, &destinations, &all(), 4).await?;
    strict_health_says(&cluster, true).await?;
    assert!(all().is_superset(&of_production));

    ensure!(run(&cluster, "cluster confirm-copy")?.contains("deletes old files"));
    strict_health_says(&cluster, false).await?;
    wait_for("the deletion", async || Ok(all().is_disjoint(&of_production).then_some(()))).await
}

/// Each member gets a larger disk in turn, so an original or its heir vouches for each copy.
#[tokio::test(flavor = "multi_thread")]
async fn members_that_are_copied_one_by_one_need_no_confirmation() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    insert(&cluster, 1).await?;
    run(&cluster, &format!("archive on shop {}", cluster.scratch("place")))?;
    for id in 1..=3 {
        cluster.kill(id)?;
        replace_by_copy(&cluster, id)?;
        let stamp = cluster.dir(id).join("stamp");
        let old = fs::read(&stamp)?;
        cluster.restart(id)?;
        wait_for("a new stamp", async || Ok((fs::read(&stamp)? != old).then_some(()))).await?;
    }
    ensure!(run(&cluster, "cluster confirm-copy")?.contains("nothing to confirm"));
    Ok(())
}

/// A copy without a destination has nothing to warn of. Its original may get the same schedule
/// later, so the record must be there, also if the copy is trusted.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_warns_only_while_it_has_a_destination() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    insert(&cluster, 1).await?;
    cluster.kill(1)?;
    replace_by_copy(&cluster, 1)?;
    cluster.set("member.trust_copy", "true");
    cluster.restart(1)?;
    insert(&cluster, 1).await?;
    strict_health_says(&cluster, false).await?;

    let destination = cluster.scratch("place");
    run(&cluster, &format!("backup schedule add shop {destination} --every 1h --keep 1"))?;
    strict_health_says(&cluster, true).await?;
    run(&cluster, "cluster confirm-copy")?;
    strict_health_says(&cluster, false).await
}
