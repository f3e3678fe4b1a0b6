//! `quire restore --all` brings back each sound database, and names each other one.

use super::*;

/// A bucket's rule has removed the users and settings, and the backup of one database.
#[tokio::test(flavor = "multi_thread")]
async fn sound_databases_come_back_whatever_else_is_lost() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1, 2]).await?;
    for name in ["books", "gone"] {
        create(&old, name, [7]).await?;
        run(&old, &format!("archive on {name} {destination}"))?;
    }
    settle(&old).await?;
    old.kill(1)?;
    for part in ["__quire.", "_books.db.", "_gone."] {
        remove_files(&destination, part)?;
    }

    let new = Cluster::start(1).await?;
    let all = format!("restore --all {destination} --as-of latest");
    let causes = [
        "error: books: the file",
        "error: gone: this destination has no file of it",
        "error: the users and settings: this destination has no file",
    ];
    let planned = says(&new, &format!("{all} --dry-run"), 1, &causes)?;
    ensure!(planned.contains("shop: would be made from version 3"), "{planned}");
    assert_eq!(databases(&new).await?, [""; 0]);
    says(&new, &all, 1, &causes)?;
    assert_eq!(databases(&new).await?, ["shop"]);
    assert_eq!(rows(&new, "shop").await?, [1, 2]);
    Ok(())
}

/// An operator undoes a mistake with `--into` and two renames, and turns off the archive of the
/// name in between. So the live database has none.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_without_an_archive_is_named() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1, 2]).await?;
    run(&old, "restore shop --as-of 2 --into good")?;
    run(&old, "database rename shop bad")?;
    run(&old, "archive off shop")?;
    run(&old, "database rename good shop")?;
    settle(&old).await?;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    let one = format!("restore shop {destination} --as-of latest");
    says(&new, &one, 1, &["the last database shop has no archive here"])?;
    says(
        &new,
        &format!("archive verify --all {destination}"),
        0,
        &[&format!("to {destination}: shop")],
    )?;
    let all = format!("restore --all {destination} --as-of latest --no-archives");
    says(&new, &all, 1, &["shop: this destination has no file of it, because it had no archive"])?;
    assert_eq!(databases(&new).await?, ["bad"]);
    says(
        &new,
        &format!("{all} --allow-unarchived"),
        0,
        &["note: shop: this destination has no file"],
    )?;
    Ok(())
}

/// At the wanted time, `books` had no archive yet, that of `shop` was off, and `later` did not
/// exist. Only the last is no failure.
#[tokio::test(flavor = "multi_thread")]
async fn a_time_outside_an_archive_is_a_failure_with_its_reason() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    create(&old, "idle", [5]).await?;
    run(&old, &format!("archive on idle {destination}"))?;
    create(&old, "books", [7]).await?;
    run(&old, "archive off shop")?;
    insert(&old, "shop", [2]).await?;
    let time = moment().await;
    create(&old, "later", [9]).await?;
    for name in ["shop", "books", "later"] {
        run(&old, &format!("archive on {name} {destination}"))?;
    }
    settle(&old).await?;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    let causes = [
        &format!("error: books: the time {time} is before the start of its archive"),
        &format!("error: shop: the time {time} is in a gap of its archive"),
        "that database was made later: later of",
        "1 database is restored, but not",
    ];
    says(&new, &format!("restore --all {destination} --as-of {time} --no-archives"), 1, &causes)?;
    assert_eq!(databases(&new).await?, ["idle"]);
    Ok(())
}

/// A recovery that has lost nothing is one history. A time says which of its clusters is meant.
#[tokio::test(flavor = "multi_thread")]
async fn a_recovered_cluster_follows_the_one_before() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    let before = moment().await;
    insert(&old, "shop", [2]).await?;
    settle(&old).await?;
    recover(&mut old).await?;
    insert(&old, "shop", [3]).await?;
    settle(&old).await?;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    let all = format!("restore --all {destination} --no-archives --replace --as-of");
    says(&new, &format!("{all} latest"), 0, &["recovered from", "passed over --from-cluster"])?;
    assert_eq!(rows(&new, "shop").await?, [1, 2, 3]);
    run(&new, &format!("{all} {before}"))?;
    assert_eq!(rows(&new, "shop").await?, [1]);
    Ok(())
}

/// `shop` is dropped by mistake, and the application creates it again. A restore of all databases
/// must not take the empty one by itself, nor keep the others away.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_a_client_created_again_needs_a_timeline() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1, 2]).await?;
    run(&old, "database drop shop")?;
    create(&old, "shop", [9]).await?;
    create(&old, "books", [7]).await?;
    run(&old, &format!("archive on books {destination}"))?;
    settle(&old).await?;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    let all = format!("restore --all {destination} --as-of latest --no-archives --replace");
    let said = says(&new, &all, 1, &["shop: ", "created it again"])?;
    assert_eq!(databases(&new).await?, ["books"]);
    for (words, expected) in [("then it was dropped", &[1, 2][..]), ("it is open", &[9])] {
        run(&new, &format!("{all} {}", option(&said, words)?))?;
        assert_eq!(rows(&new, "shop").await?, expected);
    }
    Ok(())
}

/// A rehearsal must fail where the real restore would: for a token that is admin of one database
/// only, a list of erasures that is missing, and a mistyped destination.
#[tokio::test(flavor = "multi_thread")]
async fn a_dry_run_fails_like_the_restore() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    let one = format!("restore shop {destination} --as-of latest --replace");
    let all = format!("restore --all {destination} --as-of latest --replace");
    let token = cluster.scratch("token");
    run(&cluster, "user add job --role shop=admin")?;
    fs::write(&token, run(&cluster, "user token job")?)?;
    run(&cluster, "access on")?;

    for flag in ["--dry-run", ""] {
        says(&cluster, &format!("{one} --erasures {token}.none {flag}"), 1, &["cannot read"])?;
        says(&cluster, &format!("{all} --write-to {destination}x {flag}"), 1, &["wrote only to"])?;
        let words = format!("{one} --token-file {token} {flag}");
        let output = cluster.quire(&words.split_whitespace().collect::<Vec<_>>())?;
        ensure!(output.status.code() == Some(1) && said(&output).contains("admin"), "{output:?}");
    }
    Ok(())
}

/// Production is lost, and so is the cluster that was restored from it as a trial and set up by hand.
/// The runbook has the name, which must not bring back the state of the first loss.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn after_a_second_loss_the_name_fits_a_successor_that_was_set_up_by_hand() -> Result<()> {
    let (mut first, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&first, "cluster name production")?;
    run(&first, &format!("backup --all {destination}"))?;
    settle(&first).await?;
    first.kill(1)?;

    let all = format!("restore --all {destination} --as-of latest --from-cluster");
    let mut second = Cluster::start(1).await?;
    run(&second, &format!("{all} production --no-archives"))?;
    run(&second, &format!("archive on --all {destination}"))?;
    ensure!(run(&second, "cluster name")?.contains("has no name"));
    insert(&second, "shop", [2]).await?;
    // The names of backups tell only seconds.
    tokio::time::sleep(Duration::from_secs(1)).await;
    run(&second, &format!("backup --all {destination}"))?;
    settle(&second).await?;
    let successor = id_of(&second)?;
    for what in ["--all", "shop", "--all --as-of latest", "shop --as-of latest"] {
        let restore = format!("restore {what} {destination} --replace --from-cluster production");
        says(&second, &restore, 1, &[&format!("--from-cluster {successor}")])?;
    }
    // The first cluster is kept as a fallback, and starts once more.
    restart(&mut first).await?;
    first.kill(1)?;
    second.kill(1)?;

    let third = Cluster::start(1).await?;
    for restore in ["--all", "shop"] {
        for as_of in ["--as-of latest", ""] {
            let words =
                format!("restore {restore} {destination} {as_of} --from-cluster production");
            says(&third, &words, 1, &[&format!("--from-cluster {successor}")])?;
        }
    }
    assert_eq!(databases(&third).await?, [""; 0]);
    run(&third, &format!("{all} {successor} --no-archives"))?;
    assert_eq!(rows(&third, "shop").await?, [1, 2]);
    Ok(())
}

/// Backups and archives share a destination, and the operator forgets `--as-of`.
#[tokio::test(flavor = "multi_thread")]
async fn a_restore_of_backups_names_what_only_the_archives_have() -> Result<()> {
    let (old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&old, &format!("backup --all {destination}"))?;
    create(&old, "later", [2]).await?;
    run(&old, &format!("archive on later {destination}"))?;
    settle(&old).await?;

    let restore = format!("restore --all --replace {destination}");
    says(&old, &restore, 0, &["later stays as it is", "--as-of latest"])?;

    let new = Cluster::start(1).await?;
    run(&new, &restore)?;
    assert_eq!((rows(&new, "later").await?, rows(&new, "shop").await?), (vec![2], vec![1]));
    Ok(())
}

/// A cluster moves by its archive. It is stopped right after its last writes, and one of those made
/// a database.
#[tokio::test(flavor = "multi_thread")]
async fn an_orderly_stop_finishes_the_archives() -> Result<()> {
    let mut old = Cluster::start(1).await?;
    let destination = old.scratch("place");
    create(&old, "shop", []).await?;
    run(&old, &format!("archive on --all {destination}"))?;
    insert(&old, "shop", 1..=20).await?;
    create(&old, "last", [7]).await?;
    assert_eq!(old.stop(1)?, Some(0));

    let new = Cluster::start(1).await?;
    run(&new, &format!("restore --all {destination} --as-of latest --no-archives"))?;
    assert_eq!(rows(&new, "shop").await?, Vec::from_iter(1..=20));
    assert_eq!(rows(&new, "last").await?, [7]);
    Ok(())
}

/// A cluster with two destinations needs a restore from each. A client is faster than the second
/// one, or a script that imports the schema.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_of_another_destination_is_back_only_after_its_restore() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    let other = old.scratch("other");
    create(&old, "books", [7]).await?;
    run(&old, &format!("archive on books {other}"))?;
    run(&old, &format!("backup shop {destination}"))?;
    settle(&old).await?;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    create(&new, "books", []).await?;
    let all = |destination| format!("restore --all {destination} --as-of latest --no-archives");
    says(&new, &all(&destination), 1, &["books: it has no archive here"])?;

    let schema = new.scratch("schema.sql");
    fs::write(&schema, format!("{TABLE};"))?;
    run(&new, &format!("import --replace books {schema}"))?;
    run(&new, "database drop shop")?;
    says(&new, &all(&destination), 1, &["books: it has no archive here"])?;
    let backups = format!("restore --all {destination} --replace");
    says(&new, &backups, 1, &["books: it has no archive here"])?;

    run(&new, "database drop books")?;
    says(&new, &all(&other), 1, &["shop: ", "unless you have restored it from there"])?;
    assert_eq!(rows(&new, "shop").await?, [1]);
    assert_eq!(rows(&new, "books").await?, [7]);
    Ok(())
}

/// Even in the cluster that wrote the archives, the name alone does not count as the database.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_was_created_again_is_not_back() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    let other = cluster.scratch("other");
    create(&cluster, "books", [7]).await?;
    run(&cluster, &format!("archive on books {other}"))?;
    settle(&cluster).await?;
    let all = format!("restore --all {destination} --as-of {} --no-archives", moment().await);

    run(&cluster, "database drop shop")?;
    says(&cluster, &all, 0, &["books stays as it is"])?;

    for name in ["shop", "books"] {
        run(&cluster, &format!("database drop {name}"))?;
    }
    create(&cluster, "books", []).await?;
    says(&cluster, &all, 1, &["books: it has no archive here"])?;
    assert_eq!(rows(&cluster, "shop").await?, [1]);
    Ok(())
}

/// The successor of a lost cluster has lost its archives. The files of the first one must not pass
/// for them.
#[tokio::test(flavor = "multi_thread")]
async fn an_earlier_cluster_does_not_hide_the_loss_of_all_archives() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    settle(&old).await?;
    old.kill(1)?;
    let mut new = Cluster::start(1).await?;
    run(&new, &format!("restore --all {destination} --as-of latest"))?;
    settle(&new).await?;
    let id = id_of(&new)?;
    new.kill(1)?;
    for file in files(&destination)?.iter().filter(|it| it.to_string_lossy().contains(&id)) {
        fs::remove_file(file)?;
    }

    let third = Cluster::start(1).await?;
    let loss = format!("the cluster {id} archives shop here, but it has no files");
    for which in ["shop", "--all"] {
        says(&third, &format!("archive verify {which} {destination}"), 1, &[&loss])?;
    }
    Ok(())
}

/// The archive does not say how the second database was made, as in 0.15. Or the first one has its
/// timeline in the cluster from before a recovery. `restore --all` must not take the empty
/// database.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_database_that_may_be_created_again_needs_a_choice() -> Result<()> {
    for is_recovered in [false, true] {
        let (mut old, destination) = start_with_shop(Options::new(1), &[1, 2]).await?;
        run(&old, "database drop shop")?;
        create(&old, "shop", []).await?;
        settle(&old).await?;
        if is_recovered {
            recover(&mut old).await?;
            settle(&old).await?;
        }
        old.kill(1)?;
        if !is_recovered {
            remove_manifests(&destination)?;
        }

        let new = Cluster::start(1).await?;
        let all = format!("restore --all {destination} --as-of latest --no-archives");
        let said = says(&new, &all, 1, &["created it again"])?;
        assert_eq!(databases(&new).await?, [""; 0]);
        if is_recovered {
            let advice = said.split("alone, with ").nth(1).and_then(|rest| rest.lines().next());
            run(&new, &format!("restore shop {destination} {}", advice.unwrap_or_default()))?;
            assert_eq!(rows(&new, "shop").await?, [1, 2]);
        }
    }
    Ok(())
}

fn remove_manifests(destination: &str) -> Result<()> {
    for entry in std::fs::read_dir(format!("{destination}/_archive"))? {
        let path = entry?.path();
        if path.to_string_lossy().ends_with("-facts.json") {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}
