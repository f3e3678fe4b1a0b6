//! A database is dropped, renamed or created, and its archive does not get that. A restore must not
//! take the end of the archive for what the database was later.

use rustix::fs::{CWD, RenameFlags, renameat_with};

use super::*;

/// Starts a cluster that soon purges the log which its archives need. `shop` has the row 1, and
/// `next` the row 7.
async fn start_with_short_log() -> Result<(Cluster, String)> {
    let options = Options::new(1).set("limits.log_keep_bytes", "1 KiB");
    let options = options.set("limits.log_segment_bytes", "64 KiB");
    let (cluster, destination) = start_with_shop(options, &[1]).await?;
    create(&cluster, "next", [7]).await?;
    run(&cluster, &format!("archive on next {destination}"))?;
    settle(&cluster).await?;
    Ok((cluster, destination))
}

/// Puts a file in the place of the directory, or the directory back.
fn toggle(destination: &str) -> Result<()> {
    let aside = format!("{destination}-aside");
    if !Path::new(&aside).exists() {
        fs::write(&aside, "")?;
    }
    Ok(renameat_with(CWD, destination, CWD, &aside, RenameFlags::EXCHANGE)?)
}

/// Writes to another database until the log has lost all that it has now.
pub(super) async fn outlast_log(cluster: &Cluster) -> Result<()> {
    let log = cluster.dir(1).join("log");
    let mut segments = file_names(&log)?;
    segments.retain(|name| name.starts_with(|c: char| c.is_ascii_digit()));
    ensure!(!segments.is_empty(), "the log has no segment");

    create(cluster, "busy", []).await?;
    let busy = cluster.client()?.database("busy");
    wait_for("a purge", async || {
        busy.execute("INSERT INTO t VALUES(randomblob(100000))", ()).await?;
        cluster.checkpoint("busy").await?;
        Ok(segments.iter().all(|name| !log.join(name).exists()).then_some(()))
    })
    .await
}

/// Waits until a file of the archives has this end.
async fn wait_for_file(destination: &str, end: &str) -> Result<()> {
    let is_there = || Ok(files(destination)?.iter().any(|it| it.to_string_lossy().ends_with(end)));
    wait_for(end, async || is_there().map(|it| it.then_some(()))).await
}

fn swap_in_next(cluster: &Cluster) -> Result<()> {
    run(cluster, "database rename shop bad")?;
    run(cluster, "database rename next shop").map(drop)
}

/// The restore must not give one of two rows as the last state. Nor may `--all` call the database
/// dropped at a time when it existed.
#[tokio::test(flavor = "multi_thread")]
async fn a_drop_does_not_hide_the_gap_before_it() -> Result<()> {
    let (mut old, destination) = start_with_short_log().await?;
    toggle(&destination)?;
    insert(&old, "shop", [2]).await?;
    let before_drop = moment().await;
    run(&old, "database drop shop")?;
    outlast_log(&old).await?;
    toggle(&destination)?;
    wait_for_file(&destination, "_shop.last.zst").await?;

    let said = says(&old, "restore shop --as-of latest", 1, &["has a gap between version 2"])?;
    run(&old, &format!("restore shop --into last {}", option(&said, "then came a gap")?))?;
    assert_eq!(rows(&old, "last").await?, [1]);
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    let all = format!("restore --all {destination} --as-of {before_drop} --no-archives");
    says(&new, &all, 1, &["shop: the time", "is in a gap"]).map(drop)
}

/// If the archives dated the renames at the end of the outage, a time in it would give the wrong
/// database.
#[tokio::test(flavor = "multi_thread")]
async fn a_rename_without_a_time_is_a_gap() -> Result<()> {
    let (cluster, destination) = start_with_short_log().await?;
    toggle(&destination)?;
    swap_in_next(&cluster)?;
    let after_renames = moment().await;
    outlast_log(&cluster).await?;
    toggle(&destination)?;
    wait_for_file(&destination, "_bad.log.zst").await?;
    settle(&cluster).await?;

    let restore = |as_of: &str| format!("restore shop --as-of {as_of} --into then");
    says(&cluster, &restore(&after_renames), 1, &["does not have the time"])?;
    run(&cluster, &restore("latest"))?;
    assert_eq!(rows(&cluster, "then").await?, [7]);
    Ok(())
}

/// An operator has undone a mistake by two renames, and the destination has lost the files that say
/// so. The bad database must not come back under the live name.
#[tokio::test(flavor = "multi_thread")]
async fn a_lost_rename_is_noticed() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    create(&old, "next", [7]).await?;
    run(&old, &format!("archive on next {destination}"))?;
    settle(&old).await?;
    let before = files(&destination)?;
    swap_in_next(&old)?;
    settle(&old).await?;
    old.kill(1)?;
    for file in files(&destination)? {
        if !before.contains(&file) && !file.to_string_lossy().contains("__quire.") {
            fs::remove_file(file)?;
        }
    }

    let new = Cluster::start(1).await?;
    let renamed = ["was renamed from shop to bad", "was renamed from next to shop"];
    says(&new, &format!("archive verify --all {destination}"), 1, &renamed)?;
    says(&new, &format!("restore --all {destination} --as-of latest --no-archives"), 1, &renamed)?;
    assert_eq!(databases(&new).await?, [""; 0]);
    Ok(())
}

/// A program lists the destination, and copies its directories later. Only the settings in that
/// copy know the newest database.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_only_the_settings_know_is_named() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    settle(&old).await?;
    let mirror = old.scratch("mirror");
    copy_dir(Path::new(&destination), Path::new(&mirror))?;
    create(&old, "orders", [7]).await?;
    run(&old, &format!("archive on orders {destination}"))?;
    settle(&old).await?;
    old.kill(1)?;
    for file in files(&destination)? {
        let copy = Path::new(&mirror).join(file.strip_prefix(&destination)?);
        if copy.parent().is_some_and(Path::exists) {
            fs::copy(file, copy)?;
        }
    }

    let new = Cluster::start(1).await?;
    let all = format!("restore --all {mirror} --as-of latest --no-archives");
    says(&new, &all, 1, &["orders: it has no archive here"])?;
    assert_eq!(rows(&new, "shop").await?, [1]);
    Ok(())
}
