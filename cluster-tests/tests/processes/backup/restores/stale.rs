//! An archive that is known to end before its database is never restored as if it were current.

use super::*;

/// The cluster moves to another destination, and the old runbook still names the first one.
#[tokio::test(flavor = "multi_thread")]
async fn a_destination_that_the_cluster_has_left_is_refused() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&old, "user add bob --role write")?;
    run(&old, "archive off --all")?;
    insert(&old, "shop", [2]).await?;
    let later = moment().await;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    says(&new, &format!("archive verify --all {destination}"), 1, &["were turned off"])?;
    let one = format!("restore shop {destination} --as-of latest");
    let all = format!("restore --all {destination} --no-archives --as-of");
    says(&new, &format!("{all} latest"), 1, &["turned off its archives", "--allow-stale"])?;
    says(&new, &format!("{all} {later}"), 1, &["shop: its archive here was turned off"])?;
    assert_eq!(databases(&new).await?, [""; 0]);
    ensure!(!run(&new, "user list")?.contains("bob"));

    says(&new, &format!("{all} latest --allow-stale"), 0, &["shop may be outdated"])?;
    assert_eq!(rows(&new, "shop").await?, [1]);

    // One database comes back with a warning, as long as it replaces nothing.
    says(&new, &format!("{one} --into copy"), 0, &["warning: shop may be outdated"])?;
    says(&new, &format!("{one} --replace"), 1, &["outdated", "--as-of 2", "nothing was changed"])?;
    Ok(())
}

/// Three archives are turned off. One database is then dropped, one is written, and one gets
/// another destination. A restore from each destination brings back the current ones, and no other.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_whose_archive_was_off_stays_away() -> Result<()> {
    let mut old = Cluster::start(1).await?;
    let [destination, second] = ["place", "second"].map(|name| old.scratch(name));
    for name in ["dropped", "moved", "shop", "written"] {
        create(&old, name, [1]).await?;
    }
    run(&old, &format!("archive on --all {destination}"))?;
    for name in ["dropped", "moved", "written"] {
        run(&old, &format!("archive off {name}"))?;
        insert(&old, name, [2]).await?;
    }
    run(&old, "database drop dropped")?;
    run(&old, &format!("archive on moved {second}"))?;
    settle(&old).await?;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    let causes = [
        "note: written: it is not restored",
        &format!("It was archived to {second}"),
        "1 database is restored",
    ];
    says(&new, &format!("restore --all {destination} --as-of latest"), 1, &causes)?;
    assert_eq!(databases(&new).await?, ["shop"]);

    let own = [&format!("set the archive of moved to {second}")[..]];
    says(&new, &format!("restore --all {second} --as-of latest"), 1, &own)?;
    assert_eq!(rows(&new, "moved").await?, [1, 2]);
    Ok(())
}

/// The newest file of the users is lost. It had the removal of a user, who must not come back.
#[tokio::test(flavor = "multi_thread")]
async fn a_lost_last_file_is_noticed() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&old, "user add bob --role write")?;
    settle(&old).await?;
    let earlier = files(&destination)?;
    run(&old, "user remove bob")?;
    settle(&old).await?;
    old.kill(1)?;
    for file in files(&destination)?.iter().filter(|it| !earlier.contains(it)) {
        if file.to_string_lossy().contains("__quire.") {
            fs::remove_file(file)?;
        }
    }

    let new = Cluster::start(1).await?;
    says(&new, &format!("archive verify --all {destination}"), 1, &["a file is missing"])?;
    let all = format!("restore --all {destination} --as-of latest --no-archives");
    says(&new, &all, 1, &["the users and settings: a file is missing"])?;
    assert_eq!(rows(&new, "shop").await?, [1]);
    ensure!(!run(&new, "user list")?.contains("bob"));
    Ok(())
}

/// The archive of one database fails, and the others go on. Its old rows must not pass for current.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn an_archive_that_was_failing_is_noticed() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    settle(&old).await?;
    let own = files(&destination)?.into_iter().find(|it| it.to_string_lossy().contains("_shop."));
    let directory = own.as_deref().and_then(Path::parent).context("a file of shop")?;
    let id = directory.to_string_lossy().rsplit('-').next().context("an id")?.to_owned();
    let aside = old.scratch("aside");
    fs::rename(directory, &aside)?;
    fs::write(directory, "no directory")?;

    insert(&old, "shop", [2]).await?;
    let root = Path::new(&destination).join("_archive");
    wait_for("the version in the manifest", async || {
        let name = file_names(&root)?.into_iter().find(|it| it.ends_with("facts.json"));
        let manifest: Value =
            serde_json::from_slice(&fs::read(root.join(name.context("a manifest")?))?)?;
        Ok((manifest["archived"][&id] == 3).then_some(()))
    })
    .await?;
    for which in ["shop", "--all"] {
        let mut verify = cluster_tests::commands::quire()?;
        verify.current_dir(&destination).args(["archive", "verify", which, ".", "--control"]);
        let output = verify.arg(old.dir(1)).output()?;
        ensure!(said(&output).contains("error: the archive of shop fails"), "{output:?}");
    }
    old.kill(1)?;
    fs::remove_file(directory)?;
    fs::rename(&aside, directory)?;

    let new = Cluster::start(1).await?;
    let all = format!("restore --all {destination} --as-of latest --no-archives");
    says(&new, &all, 1, &["shop: a file is missing, or was never written", "--allow-stale"])?;
    assert_eq!(databases(&new).await?, [""; 0]);
    Ok(())
}

/// `shop` has no history for a time, and later `staging` takes its name. That time must not give
/// staging's rows.
#[tokio::test(flavor = "multi_thread")]
async fn a_gap_is_not_filled_by_a_database_that_took_the_name_later() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    create(&cluster, "staging", [9]).await?;
    run(&cluster, &format!("archive on staging {destination}"))?;
    run(&cluster, "archive off shop")?;
    insert(&cluster, "shop", [2]).await?;
    let time = moment().await;
    run(&cluster, &format!("archive on shop {destination}"))?;
    run(&cluster, "database rename shop old")?;
    run(&cluster, "database rename staging shop")?;
    settle(&cluster).await?;

    let restore = format!("restore shop {destination} --as-of {time} --into copy");
    says(&cluster, &restore, 1, &["was called staging then", "nothing was changed"])?;
    Ok(())
}

/// The same where the earlier `books` never had an archive.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_without_an_archive_is_not_mistaken_for_its_successor() -> Result<()> {
    for command in ["database drop books", "database rename books old"] {
        let (cluster, destination) = start_with_shop(Options::new(1), &[9]).await?;
        create(&cluster, "books", [1]).await?;
        settle(&cluster).await?;
        let time = moment().await;
        run(&cluster, command)?;
        run(&cluster, "database rename shop books")?;
        settle(&cluster).await?;

        let restore = format!("restore books {destination} --as-of {time} --into copy");
        says(&cluster, &restore, 1, &["was called shop then", "nothing was changed"])?;
    }
    Ok(())
}

/// The cluster goes back to a copy of its directory. The backups of its later state must stay.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_of_an_older_state_removes_no_newer_one() -> Result<()> {
    let (mut cluster, _) = start_with_shop(Options::new(1), &[1]).await?;
    let behind = start_copy(&mut cluster).await?;
    let backups = cluster.scratch("backups");
    insert(&cluster, "shop", [2]).await?;
    run(&cluster, &format!("backup shop {backups}"))?;

    says(&behind, &format!("backup shop {backups} --keep 1"), 0, &["has a later state"])?;
    assert_eq!(file_names(&Path::new(&backups).join("shop"))?.len(), 2);
    Ok(())
}

/// The destination takes no writes, and the operator undoes a mistake. The end of the archive is
/// older than the wanted time, and the running cluster knows that.
#[tokio::test(flavor = "multi_thread")]
async fn a_running_cluster_is_not_set_back_to_the_start_of_an_outage() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    settle(&cluster).await?;
    let away = cluster.scratch("away");
    fs::rename(&destination, &away)?;
    insert(&cluster, "shop", [2]).await?;
    let time = moment().await;
    wait_for("the failure", async || {
        Ok((!at_control(&cluster, "archive status")?.status.success()).then_some(()))
    })
    .await?;

    for words in [format!("--all {away} --as-of {time}"), format!("shop {away} --as-of latest")] {
        says(&cluster, &format!("restore {words} --replace"), 1, &["lacks the last commits"])?;
        assert_eq!(rows(&cluster, "shop").await?, [1, 2]);
    }
    Ok(())
}

/// The operator names a mirror of the destination, which lacks the last commits and a new database.
#[tokio::test(flavor = "multi_thread")]
async fn a_running_cluster_is_not_set_back_to_the_end_of_a_mirror() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    settle(&cluster).await?;
    let mirror = cluster.scratch("mirror");
    copy_dir(Path::new(&destination), Path::new(&mirror))?;
    insert(&cluster, "shop", [2]).await?;
    create(&cluster, "late", [7]).await?;
    settle(&cluster).await?;

    let all = format!("restore --all {mirror} --as-of {} --replace", moment().await);
    says(&cluster, &all, 1, &["lacks the last commits", "late: it is newer than all"])?;
    let one = format!("restore shop {mirror} --as-of latest --replace");
    says(&cluster, &one, 1, &["lacks the last commits", "--as-of 2"])?;
    says(&cluster, &format!("{one} --into shop"), 1, &["lacks the last commits"])?;
    run(&cluster, "database rename shop store")?;
    says(&cluster, &format!("{one} --into store"), 1, &["lacks the last commits"])?;
    assert_eq!(rows(&cluster, "store").await?, [1, 2]);

    // The old rows must not pass for the latest, even under a free name or that of another
    // database.
    for into in ["", "--into copy", "--into late"] {
        says(
            &cluster,
            format!("{one} {into}").trim_end(),
            1,
            &["store has version 3", "--as-of 2"],
        )?;
    }
    run(&cluster, &format!("restore shop {mirror} --as-of 2 --into copy"))?;
    assert_eq!(rows(&cluster, "copy").await?, [1]);
    Ok(())
}

/// The database was replaced after the copy, so its id is unknown there.
#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_database_is_not_set_back_to_the_end_of_a_mirror() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    settle(&cluster).await?;
    let mirror = cluster.scratch("mirror");
    copy_dir(Path::new(&destination), Path::new(&mirror))?;
    run(&cluster, "restore shop --as-of latest --replace")?;
    insert(&cluster, "shop", [2]).await?;

    let all = format!("restore --all {mirror} --as-of {} --replace", moment().await);
    says(&cluster, &all, 1, &["shop: it is newer than all"])?;
    let one = format!("restore shop {mirror} --as-of latest --replace");
    says(&cluster, &one, 1, &["was dropped or replaced since"])?;
    assert_eq!(rows(&cluster, "shop").await?, [1, 2]);
    says(&cluster, &format!("{all} --allow-stale"), 0, &[])?;
    assert_eq!(rows(&cluster, "shop").await?, [1]);

    run(&cluster, "database drop shop")?;
    says(&cluster, one.trim_end_matches(" --replace"), 1, &["was dropped or replaced since"])?;
    says(&cluster, &all, 1, &["was dropped or replaced since"]).map(drop)
}

/// The running cluster was restored from the destination, and has the name of the lost one.
#[tokio::test(flavor = "multi_thread")]
async fn a_successor_is_not_set_back_to_the_end_of_a_mirror() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&old, "cluster name production")?;
    settle(&old).await?;
    old.kill(1)?;
    let mirror = old.scratch("mirror");
    copy_dir(Path::new(&destination), Path::new(&mirror))?;

    let new = Cluster::start(1).await?;
    run(&new, &format!("restore --all {destination} --as-of latest"))?;
    insert(&new, "shop", [2]).await?;
    let all = format!("restore --all {mirror} --as-of {} --replace", moment().await);
    let one = format!("restore shop {mirror} --as-of latest --replace");
    for words in [&all, &one] {
        says(&new, words, 1, &["shop has gone on in the running cluster"])?;
    }
    assert_eq!(rows(&new, "shop").await?, [1, 2]);

    run(&new, "restore shop --as-of 2 --replace")?;
    says(&new, &all, 1, &["shop has gone on in the running cluster"])?;

    run(&new, "database drop shop")?;
    for words in [&all, &one] {
        says(&new, words, 1, &["shop has gone on in the running cluster"])?;
    }
    Ok(())
}

/// A successor may have had later rows, even if the name is free. And a destination without its
/// list of databases may have lost a later timeline.
#[tokio::test(flavor = "multi_thread")]
async fn a_restore_warns_if_it_cannot_know_the_latest_version() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&old, "cluster name production")?;
    settle(&old).await?;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    run(&new, "cluster name production")?;
    let restore = format!("restore shop {destination} --as-of latest");
    says(&new, &restore, 0, &["has taken the place of the archived one"])?;
    let root = Path::new(&destination).join("_archive");
    for name in file_names(&root)?.iter().filter(|it| it.ends_with("-facts.json")) {
        fs::remove_file(root.join(name))?;
    }
    says(&new, &format!("{restore} --into copy"), 0, &["warning: this destination has no list"])
        .map(drop)
}

/// The new cluster has the name before its restore, and never gets an archive.
#[tokio::test(flavor = "multi_thread")]
async fn a_successor_without_an_archive_keeps_its_writes() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&old, "cluster name production")?;
    settle(&old).await?;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    run(&new, "cluster name production")?;
    run(&new, "database create shop")?;
    let all = format!("restore --all {destination} --no-archives --replace --as-of");
    run(&new, &format!("{all} latest"))?;
    run(&new, &format!("{all} latest"))?;

    insert(&new, "shop", [2]).await?;
    for as_of in [moment().await, "latest".to_owned()] {
        says(&new, &format!("{all} {as_of}"), 1, &["shop has gone on in the running cluster"])?;
    }

    // A backup brings the same rows back as version 1.
    let backups = new.scratch("backups");
    run(&new, &format!("backup shop {backups}"))?;
    run(&new, &format!("restore shop {backups} --replace"))?;
    says(&new, &format!("{all} latest"), 1, &["shop has gone on in the running"])?;
    assert_eq!(rows(&new, "shop").await?, [1, 2]);
    Ok(())
}

/// A dropped database is brought back, and gets new rows. Then the command is repeated.
#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_timeline_does_not_replace_its_successor() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&cluster, "database drop shop")?;
    run(&cluster, "archive off --all")?;
    let restore = format!("restore shop {destination} --as-of latest --replace");
    run(&cluster, &restore)?;
    run(&cluster, &restore)?;

    insert(&cluster, "shop", [2]).await?;
    says(&cluster, &restore, 1, &["has a later shop"])?;
    assert_eq!(rows(&cluster, "shop").await?, [1, 2]);
    Ok(())
}

/// The cluster is recovered. The operator has only the destination from before.
#[tokio::test(flavor = "multi_thread")]
async fn a_recovered_cluster_is_not_set_back_to_the_end_of_its_predecessor() -> Result<()> {
    let (mut cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    settle(&cluster).await?;
    let mirror = cluster.scratch("mirror");
    copy_dir(Path::new(&destination), Path::new(&mirror))?;
    recover(&mut cluster).await?;
    insert(&cluster, "shop", [2]).await?;

    let time = moment().await;
    for words in [format!("--all {mirror} --as-of {time}"), format!("shop {mirror} --as-of latest")]
    {
        says(
            &cluster,
            &format!("restore {words} --replace"),
            1,
            &["shop has gone on in the running"],
        )?;
        assert_eq!(rows(&cluster, "shop").await?, [1, 2]);
    }
    Ok(())
}

/// A mirror has the last file of a replaced database, but neither the new timeline nor the new
/// list.
#[tokio::test(flavor = "multi_thread")]
async fn a_replacement_at_the_end_of_a_mirror_is_not_taken_for_a_drop() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    settle(&old).await?;
    let mirror = old.scratch("mirror");
    copy_dir(Path::new(&destination), Path::new(&mirror))?;
    run(&old, "restore shop --as-of latest --replace")?;
    settle(&old).await?;
    old.kill(1)?;
    for file in files(&destination)? {
        let copy = Path::new(&mirror).join(file.strip_prefix(&destination)?);
        if file.to_string_lossy().contains("_shop.") && copy.parent().is_some_and(Path::exists) {
            fs::copy(file, copy)?;
        }
    }

    let new = Cluster::start(1).await?;
    says(&new, &format!("archive verify --all {mirror}"), 1, &["a restore would lack shop"])?;
    run(&new, &format!("archive verify --all {destination}"))?;
    let all = format!("restore --all {mirror} --as-of latest --write-to {destination}");
    let causes = ["shop: it was dropped or replaced at the very end", "archive of shop stays off"];
    let said = says(&new, &all, 1, &causes)?;
    let line = said.split("(--line ").nth(1).and_then(|rest| rest.split(' ').next());
    run(&new, &format!("{all} --line {}", line.context("a timeline")?))?;
    assert_eq!(rows(&new, "shop").await?, [1]);
    Ok(())
}

/// The mirror knows neither the swap of two names, nor the removal of a user.
#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_undoes_no_later_rename_and_revives_no_user() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    create(&cluster, "next", [7]).await?;
    run(&cluster, &format!("archive on next {destination}"))?;
    run(&cluster, "user add bob --role write")?;
    settle(&cluster).await?;
    let mirror = cluster.scratch("mirror");
    copy_dir(Path::new(&destination), Path::new(&mirror))?;
    for words in ["database rename shop old", "database rename next shop", "user remove bob"] {
        run(&cluster, words)?;
    }

    let all = format!("restore --all {mirror} --as-of {} --replace --with-users", moment().await);
    says(&cluster, &all, 1, &["renamed to old", "renamed to shop", "may have changed them"])?;
    assert_eq!(rows(&cluster, "shop").await?, [7]);
    ensure!(!run(&cluster, "user list")?.contains("bob"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drop_just_before_a_stop_is_archived() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    settle(&old).await?;
    run(&old, "database drop shop")?;
    old.stop(1)?;

    let new = Cluster::start(1).await?;
    at_control(&new, &format!("restore --all {destination} --as-of latest --no-archives"))?;
    assert_eq!(databases(&new).await?, [""; 0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_manifest_is_named_for_one_database_too() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    settle(&old).await?;
    old.kill(1)?;
    let root = Path::new(&destination).join("_archive");
    let manifest = file_names(&root)?.into_iter().find(|it| it.ends_with("facts.json"));
    fs::write(root.join(manifest.context("no manifest")?), "{")?;

    let new = Cluster::start(1).await?;
    says(&new, &format!("archive verify shop {destination}"), 1, &["facts.json is damaged"])?;
    says(
        &new,
        &format!("restore shop {destination} --as-of latest"),
        0,
        &["facts.json is damaged"],
    )?;
    assert_eq!(rows(&new, "shop").await?, [1]);
    Ok(())
}

/// A copy of the destination has left out its JSON files. Only they knew of `books`, which had no
/// archive.
#[tokio::test(flavor = "multi_thread")]
async fn a_destination_without_its_manifest_is_not_called_whole() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    create(&old, "books", [7]).await?;
    settle(&old).await?;
    old.kill(1)?;
    let root = Path::new(&destination).join("_archive");
    for name in file_names(&root)?.iter().filter(|it| it.ends_with("facts.json")) {
        fs::remove_file(root.join(name))?;
    }

    let new = Cluster::start(1).await?;
    says(&new, &format!("archive verify --all {destination}"), 1, &["facts.json is missing"])?;
    let all = format!("restore --all {destination} --as-of latest --no-archives");
    says(&new, &format!("{all} --allow-stale --dry-run"), 0, &["cannot be named"])?;
    says(&new, &all, 1, &["the list of databases: its file", "1 database is restored"])?;
    assert_eq!(rows(&new, "shop").await?, [1]);
    Ok(())
}

/// The archives have stopped, and backups to the same destination have gone on.
#[tokio::test(flavor = "multi_thread")]
async fn later_backups_beside_an_archive_are_taken() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    settle(&old).await?;
    let mirror = old.scratch("mirror");
    copy_dir(Path::new(&destination), Path::new(&mirror))?;
    run(&old, &format!("backup --all {mirror}"))?;
    let new = Cluster::start(1).await?;
    let all = format!("restore --all {mirror} --as-of latest --no-archives --replace");
    run(&new, &all)?;

    insert(&old, "shop", [2]).await?;
    create(&old, "books", [7]).await?;
    run(&old, &format!("backup --all {mirror}"))?;
    old.kill(1)?;
    run(&new, &all)?;
    assert_eq!((rows(&new, "books").await?, rows(&new, "shop").await?), (vec![7], vec![1, 2]));
    Ok(())
}

/// The successor has the name of the first cluster, and archives only another database here.
#[tokio::test(flavor = "multi_thread")]
async fn a_name_does_not_choose_the_cluster_before_its_successor() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    let id = id_of(&old)?;
    run(&old, "cluster name production")?;
    settle(&old).await?;
    old.kill(1)?;

    let mut successor = Cluster::start(1).await?;
    create(&successor, "shop", [1, 2]).await?;
    create(&successor, "books", [7]).await?;
    run(&successor, &format!("archive on books {destination}"))?;
    run(&successor, "cluster name production")?;
    successor.kill(1)?;

    let new = Cluster::start(1).await?;
    let restore = format!("restore shop {destination} --as-of latest --from-cluster");
    says(&new, &format!("{restore} production"), 1, &["had a database shop too"])?;
    run(&new, &format!("{restore} {id}"))?;
    assert_eq!(rows(&new, "shop").await?, [1]);
    Ok(())
}

/// The file with a wrong commit is lost, and a backup follows that commit. A restore to a time
/// before the commit must not give the backup.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_does_not_stand_for_the_times_of_a_missing_file() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1, 2]).await?;
    settle(&old).await?;
    let before = moment().await;
    let earlier_files = files(&destination)?;
    insert(&old, "shop", [3]).await?;
    settle(&old).await?;
    let mut lost = files(&destination)?;
    lost.retain(|it| !earlier_files.contains(it) && it.to_string_lossy().contains("_shop.log"));

    // A new key makes a new backup.
    let identity = old.scratch("identity");
    let key = printed(&Command::new(program()?).args(["backup", "keygen", &identity]).output()?)?;
    run(&old, &format!("backup encrypt {}", key.trim()))?;
    insert(&old, "shop", [4]).await?;
    settle(&old).await?;
    old.kill(1)?;
    lost.iter().try_for_each(fs::remove_file)?;

    let new = Cluster::start(1).await?;
    let flags = format!("{destination} --as-of {before} --identity {identity}");
    for command in ["restore shop", "restore --all --no-archives"] {
        says(
            &new,
            &format!("{command} {flags}"),
            1,
            &["a file is missing", "a backup has version"],
        )?;
    }
    assert!(databases(&new).await?.is_empty());
    Ok(())
}

/// The file for the time before a rename has no commit. `verify` must fail without it, because a
/// restore to that time would fail.
#[tokio::test(flavor = "multi_thread")]
async fn a_lost_file_without_commits_is_named() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    settle(&old).await?;
    let earlier_files = files(&destination)?;
    moment().await;
    run(&old, "database rename shop store")?;
    insert(&old, "store", [2]).await?;
    settle(&old).await?;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    let verify = format!("archive verify --all {destination}");
    says(&new, &verify, 0, &[])?;
    let mut lost = files(&destination)?;
    lost.retain(|it| !earlier_files.contains(it) && it.to_string_lossy().contains("_shop.log"));
    lost.iter().try_for_each(fs::remove_file)?;
    says(&new, &verify, 1, &["a file without commits is missing", "restore version 2"]).map(drop)
}
