//! The destination of an archive is away for a time, has files of other programs, or is used again.

use super::*;

/// While the destination is away, two databases trade a name, one rename is refused, and a third
/// database is made. The renames must keep their times, and the late start is a gap.
#[tokio::test(flavor = "multi_thread")]
async fn an_outage_moves_no_rename_and_hides_no_gap() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let [destination, away] = ["place", "away"].map(|name| cluster.scratch(name));
    create(&cluster, "shop", [1]).await?;
    create(&cluster, "next", [7]).await?;
    run(&cluster, &format!("archive on --all {destination}"))?;
    settle(&cluster).await?;

    fs::rename(&destination, &away)?;
    says(&cluster, "database rename next shop", 1, &["exists"])?;
    let before = moment().await;
    run(&cluster, "database rename shop bad")?;
    run(&cluster, "database rename next shop")?;
    insert(&cluster, "shop", [8]).await?;
    let after = moment().await;
    insert(&cluster, "shop", [9]).await?;
    create(&cluster, "fresh", [3]).await?;
    wait_for("the failure of the new archive", async || {
        let status = said(&at_control(&cluster, "archive status --mode csv")?);
        Ok(status
            .lines()
            .any(|it| it.starts_with("fresh,") && it.contains("missing"))
            .then_some(()))
    })
    .await?;
    fs::rename(&away, &destination)?;
    settle(&cluster).await?;

    says(&cluster, "archive status --strict", 1, &["the archive of fresh has a gap"])?;
    for (time, into, expected) in [(before, "a", &[1][..]), (after, "b", &[7, 8])] {
        run(&cluster, &format!("restore shop {destination} --as-of {time} --into {into}"))?;
        assert_eq!(rows(&cluster, into).await?, expected);
    }
    Ok(())
}

/// The operator repairs a mount by a reboot. The leader that saw the outage is gone then.
#[tokio::test(flavor = "multi_thread")]
async fn an_outage_is_told_by_a_drop_and_after_a_restart() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let [destination, away] = ["place", "away"].map(|name| cluster.scratch(name));
    create(&cluster, "shop", [1]).await?;
    run(&cluster, &format!("archive on --all {destination}"))?;
    settle(&cluster).await?;

    fs::rename(&destination, &away)?;
    create(&cluster, "fresh", [3]).await?;
    says(&cluster, "database drop shop", 0, &["can be undone only if its files still exist"])?;
    // The second request fails in an attempt that began after the commit's failure was noted.
    for _ in 0..2 {
        says(&cluster, "history fresh", 1, &["missing"])?;
    }

    cluster.kill(1)?;
    fs::rename(&away, &destination)?;
    cluster.restart(1)?;
    cluster.wait_for_leader().await?;
    settle(&cluster).await?;
    says(&cluster, "archive status --strict", 1, &["the archive of fresh has a gap"]).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_settings_alone_are_no_good_archive() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&cluster, &format!("archive on --all {destination}"))?;
    run(&cluster, "archive off shop")?;
    says(&cluster, "archive status --strict", 1, &["no database is archived"])?;
    says(&cluster, &format!("archive verify --all {destination}"), 1, &["were turned off"])
        .map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_names_the_users_and_erasures_that_it_leaves_alone() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    let file = cluster.scratch("out.db");
    let with_erasures = format!("restore shop --as-of latest --file {file} --erasures list");
    says(&cluster, &with_erasures, 2, &["--erasures"])?;

    settle(&cluster).await?;
    let new = Cluster::start(1).await?;
    run(&new, "user add ada --role shop=read")?;
    let all = format!("restore --all {destination} --as-of latest --no-archives");
    says(&new, &all, 0, &["the user ada stays"]).map(drop)
}

/// A new key may be wrong or lost. Its backup must not hide the older files with the same version.
#[tokio::test(flavor = "multi_thread")]
async fn the_old_key_restores_the_last_version_before_the_new_one() -> Result<()> {
    let (cluster, _) = start_with_shop(Options::new(1), &[1]).await?;
    let keys = ["old.key", "new.key"].map(|name| cluster.scratch(name));
    for (row, key) in (2..).zip(&keys) {
        insert(&cluster, "shop", [row]).await?;
        settle(&cluster).await?;
        let public = run(&cluster, &format!("backup keygen {key}"))?;
        run(&cluster, &format!("backup encrypt {}", public.trim()))?;
    }
    run(&cluster, &format!("restore shop --as-of latest --into copy --identity {}", keys[0]))?;
    assert_eq!(rows(&cluster, "copy").await?, [1, 2, 3]);
    Ok(())
}

/// A tool has left copies beside a segment and its directory. They change no restore. A damaged
/// backup in the same destination is a fault of the destination.
#[tokio::test(flavor = "multi_thread")]
async fn stray_copies_are_ignored_and_plain_backups_are_verified() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1, 2]).await?;
    run(&old, &format!("backup shop {destination}"))?;
    settle(&old).await?;
    old.kill(1)?;
    for file in files(&destination)? {
        let path = file.to_string_lossy();
        let Some(start) = path.strip_suffix("_shop.log.zst") else { continue };
        for name in ["shop (1)", "shop-copy"] {
            fs::copy(&file, format!("{start}_{name}.log.zst"))?;
        }
    }
    let directory = files(&destination)?[0].parent().context("a directory")?.to_owned();
    copy_dir(&directory, Path::new(&format!("{}-copy", directory.display())))?;

    let new = Cluster::start(1).await?;
    run(&new, &format!("restore --all {destination} --as-of latest --no-archives"))?;
    assert_eq!(databases(&new).await?, ["shop"]);
    assert_eq!(rows(&new, "shop").await?, [1, 2]);

    let verify = format!("archive verify --all {destination}");
    run(&new, &verify)?;
    let backups = Path::new(&destination).join("shop");
    let name = file_names(&backups)?.pop().context("a backup")?;
    fs::write(backups.join(&name), "damaged")?;
    says(&new, &verify, 1, &[&name]).map(drop)
}

/// After a damaged file, the operator turns the archive off and on. That must not shorten its time.
#[tokio::test(flavor = "multi_thread")]
async fn an_archive_that_is_turned_on_again_keeps_its_time() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&cluster, &format!("archive on shop {destination} --keep 365d"))?;
    for (off, on) in [("shop", "shop"), ("--all", "--all"), ("shop", "--all")] {
        run(&cluster, &format!("archive off {off}"))?;
        run(&cluster, &format!("archive on {on} {destination}"))?;
        says(&cluster, "archive status --mode csv", 0, &[&format!("shop,{destination},365d")])?;
    }

    run(&cluster, &format!("backup shop {destination}"))?;
    settle(&cluster).await?;
    run(&cluster, "archive off --all")?;
    run(&cluster, &format!("restore shop {destination} --replace"))?;
    says(&cluster, &format!("archive on shop {destination}"), 0, &["for 365d"])?;

    run(&cluster, "archive off shop")?;
    says(&cluster, &format!("archive on shop {destination} --keep 2d --yes"), 0, &["for 2d"])
        .map(drop)
}

/// The only backup of an idle archive is cut to nothing. The listing shows that, so the leader
/// begins a new timeline.
#[tokio::test(flavor = "multi_thread")]
async fn an_empty_backup_counts_as_lost() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    let backup =
        files(&destination)?.into_iter().find(|it| it.to_string_lossy().contains("_shop.db."));
    fs::write(backup.context("a backup")?, "")?;

    says(&cluster, "history shop", 1, &["it is empty"])?;
    says(&cluster, "archive status --strict", 1, &["has a gap"])?;
    run(&cluster, "restore shop --as-of latest --into copy")?;
    assert_eq!(rows(&cluster, "copy").await?, [1]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_history_fails_for_a_damage_that_its_replay_meets() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    settle(&cluster).await?;
    let backup =
        files(&destination)?.into_iter().find(|it| it.to_string_lossy().contains("_shop.db."));
    let backup = fs::File::options().write(true).open(backup.context("a backup")?)?;
    for (length, why) in [(backup.metadata()?.len() - 1, "no closing frame"), (100, "its header")] {
        backup.set_len(length)?;
        says(&cluster, "history shop", 1, &[why])?;
    }
    Ok(())
}

/// One command makes the newest state restorable again, without a gap in the settings.
#[tokio::test(flavor = "multi_thread")]
async fn a_renewed_archive_needs_none_of_its_damaged_files() -> Result<()> {
    for name in ["_shop.db.", "_shop.log.", "__quire.db."] {
        let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
        insert(&cluster, "shop", [2]).await?;
        settle(&cluster).await?;
        for file in files(&destination)?.iter().filter(|it| it.to_string_lossy().contains(name)) {
            let mut bytes = fs::read(file)?;
            let middle = bytes.len() - 30;
            bytes[middle] ^= 1;
            fs::write(file, bytes)?;
        }
        says(&cluster, &format!("archive verify --all {destination}"), 1, &[])?;

        let database = name[1..].split('.').next().context("a name")?;
        says(&cluster, &format!("archive renew {database}"), 0, &["has a new backup"])?;
        insert(&cluster, "shop", [3]).await?;
        settle(&cluster).await?;
        let new = Cluster::start(1).await?;
        run(&new, &format!("restore --all {destination} --as-of latest --no-archives"))?;
        assert_eq!(rows(&new, "shop").await?, [1, 2, 3], "{name}");
    }
    Ok(())
}

/// A restore replaces a database, whose versions then begin again. Its later backups are still the
/// newest ones.
#[tokio::test(flavor = "multi_thread")]
async fn a_plain_backup_after_a_restore_follows_the_earlier_ones() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let destination = cluster.scratch("backups");
    create(&cluster, "shop", [1, 2, 3]).await?;
    run(&cluster, &format!("backup shop {destination}"))?;
    run(&cluster, &format!("restore shop {destination} --replace"))?;
    insert(&cluster, "shop", [4]).await?;
    run(&cluster, &format!("backup shop {destination}"))?;

    run(&cluster, &format!("restore shop {destination} --into copy"))?;
    assert_eq!(rows(&cluster, "copy").await?, [1, 2, 3, 4]);
    Ok(())
}

/// A rename is refused, and the database is dropped. Its archive must not end under the refused
/// name.
#[tokio::test(flavor = "multi_thread")]
async fn a_refused_rename_names_no_dropped_database() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    create(&cluster, "books", [7]).await?;
    run(&cluster, &format!("archive on books {destination}"))?;
    insert(&cluster, "shop", [2]).await?;
    says(&cluster, "database rename shop books", 1, &["exists"])?;
    run(&cluster, "database drop shop")?;

    let last = wait_for("the last segment", async || {
        Ok(files(&destination)?.into_iter().find(|it| it.to_string_lossy().ends_with(".last.zst")))
    });
    let last = last.await?;
    ensure!(last.to_string_lossy().ends_with("_shop.last.zst"), "{last:?}");
    Ok(())
}
