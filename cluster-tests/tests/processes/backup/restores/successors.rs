//! A restored database or cluster records what it continues, so later restores need no choice.

use super::*;

/// Loses a cluster `production` that has archived and backed up `shop` with the row 1. Returns the
/// destination, and a time at which it had that row.
async fn lose_production() -> Result<(Cluster, String, String)> {
    let (mut first, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&first, "cluster name production")?;
    run(&first, &format!("backup --all {destination}"))?;
    let time = moment().await;
    settle(&first).await?;
    first.kill(1)?;
    Ok((first, destination, time))
}

/// Restores all into a new cluster, which adds a row to `shop` and backs it up.
async fn take_over(destination: &str, flags: &str, row: i64) -> Result<Cluster> {
    let cluster = Cluster::start(1).await?;
    run(&cluster, &format!("restore --all {destination} --as-of latest {flags}"))?;
    insert(&cluster, "shop", [row]).await?;
    settle(&cluster).await?;
    run(&cluster, &format!("backup --all {destination}"))?;
    Ok(cluster)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_cluster_continues_the_lost_one() -> Result<()> {
    let (_first, destination, before) = lose_production().await?;
    let mut second = take_over(&destination, "", 2).await?;
    let after = moment().await;

    for (number, (words, expected)) in [
        (format!("--as-of {before}"), &[1][..]),
        (format!("{destination} --as-of {before}"), &[1]),
        (format!("{destination} --as-of {after}"), &[1, 2]),
        (format!("{destination} --as-of latest --from-cluster production"), &[1, 2]),
        ("--as-of latest".to_owned(), &[1, 2]),
        (destination.clone(), &[1, 2]),
    ]
    .into_iter()
    .enumerate()
    {
        run(&second, &format!("restore shop {words} --into copy{number}"))?;
        assert_eq!(rows(&second, &format!("copy{number}")).await?, expected, "{words}");
        run(&second, &format!("database drop copy{number}"))?;
    }
    settle(&second).await?;
    second.kill(1)?;

    let third = Cluster::start(1).await?;
    let all = format!("restore --all {destination} --replace");
    for (words, expected) in [
        (format!("{all} --no-archives --as-of {before}"), &[1][..]),
        (format!("{all} --no-archives --as-of latest"), &[1, 2]),
        (all, &[1, 2]),
    ] {
        run(&third, &words)?;
        assert_eq!(rows(&third, "shop").await?, expected, "{words}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_of_the_old_machine_is_no_fork_until_it_writes_any_database() -> Result<()> {
    let (mut first, destination) = start_with_shop(Options::new(1), &[1]).await?;
    create(&first, "other", [1]).await?;
    run(&first, &format!("archive on --all {destination}"))?;
    settle(&first).await?;
    first.kill(1)?;
    let second = take_over(&destination, "", 2).await?;

    let files = || -> Result<Vec<_>> {
        let all = std::fs::read_dir(format!("{destination}/_archive"))?;
        Ok(all.filter_map(|it| it.ok()?.metadata().ok()?.modified().ok()).collect())
    };
    let before = files()?;
    first.restart(1)?;
    first.wait_for_leader().await?;
    wait_for("its files", async || Ok((files()? != before).then_some(()))).await?;
    let words = "restore shop --as-of latest --into copy";
    run(&second, words)?;
    assert_eq!(rows(&second, "copy").await?, [1, 2]);

    run(&first, "database drop other")?;
    let words = format!("{words} --replace --dry-run");
    wait_for("the question", async || Ok(says(&second, &words, 1, &["--from-cluster"]).ok()))
        .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_from_backups_keeps_those_of_its_predecessors_without_a_warning() -> Result<()> {
    let (_first, destination, _) = lose_production().await?;
    for (row, notes) in [(2, &["`quire cluster name production`"][..]), (3, &[])] {
        let next = Cluster::start(1).await?;
        says(&next, &format!("restore --all {destination}"), 0, notes)?;
        insert(&next, "shop", [row]).await?;
        let said = says(&next, &format!("backup --all {destination} --keep 1"), 0, &[])?;
        ensure!(!said.contains("warning"), "{said}");
    }
    assert_eq!(std::fs::read_dir(format!("{destination}/shop"))?.count(), 3);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_archive_that_was_ended_on_purpose_is_no_warning() -> Result<()> {
    let (mut cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    create(&cluster, "cache", [1]).await?;
    run(&cluster, &format!("archive on --all {destination} --every 1m"))?;
    settle(&cluster).await?;
    run(&cluster, "archive off cache")?;
    let said = says(&cluster, "archive verify --all", 0, &[])?;
    ensure!(!said.contains("warning"), "{said}");
    says(&cluster, &format!("archive verify cache {destination}"), 0, &["cache may be outdated"])?;
    let said = says(&cluster, "database rename cache kept", 0, &[])?;
    ensure!(!said.contains("warning"), "{said}");
    // The new name is no exception, so it gets an archive.
    settle(&cluster).await?;
    cluster.kill(1)?;

    let all = format!("restore --all {destination} --as-of latest");
    says(&Cluster::start(1).await?, &all, 0, &["every 1m, for ", ", except cache"]).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rehearsal_fails_while_a_partial_restore_is_not_finished() -> Result<()> {
    let (mut first, destination) = start_with_shop(Options::new(1), &[1]).await?;
    create(&first, "books", [1]).await?;
    run(&first, &format!("archive on --all {destination}"))?;
    settle(&first).await?;
    run(&first, "database drop books")?;
    create(&first, "books", [2]).await?;
    settle(&first).await?;
    let lost = id_of(&first)?;
    first.kill(1)?;

    let all = format!("restore --all {destination} --as-of latest");
    let second = Cluster::start(1).await?;
    let said = says(&second, &all, 1, &["books"])?;
    settle(&second).await?;
    let third = Cluster::start(1).await?;
    let rehearsal = format!("{all} --no-archives --dry-run");
    says(&third, &rehearsal, 1, &["books: the archived cluster was restored without it", &lost])?;
    says(&third, &format!("{rehearsal} --allow-unarchived"), 0, &["would restore 1 database"])?;

    create(&second, "books", [3]).await?;
    settle(&second).await?;
    says(&third, &rehearsal, 1, &["books: the archived cluster was restored without it"])?;

    let line = option(&said, "it is open")?;
    run(&second, &format!("restore books {destination} --as-of latest --replace {line}"))?;
    settle(&second).await?;
    says(&third, &rehearsal, 0, &["would restore 2 databases"]).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trial_from_backups_succeeds_no_cluster() -> Result<()> {
    let (_first, destination, _) = lose_production().await?;
    let staging = Cluster::start(1).await?;
    run(&staging, &format!("restore --all {destination} --no-archives"))?;
    insert(&staging, "shop", [-1]).await?;
    run(&staging, &format!("backup --all {destination}"))?;
    says(
        &Cluster::start(1).await?,
        &format!("restore --all {destination}"),
        1,
        &["--from-cluster"],
    )?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn production_means_its_own_archive_although_staging_shares_the_destination() -> Result<()> {
    let (production, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&production, "cluster name production")?;
    settle(&production).await?;
    let staging = Cluster::start(1).await?;
    run(&staging, &format!("restore --all {destination} --as-of latest --no-archives"))?;
    run(&staging, "cluster name staging")?;
    run(&staging, &format!("archive on --all {destination}"))?;
    insert(&staging, "shop", [-1]).await?;
    settle(&staging).await?;

    run(&production, "database drop shop")?;
    run(&production, "restore shop --as-of latest")?;
    assert_eq!(rows(&production, "shop").await?, [1]);
    // With the destination, staging may want production's rows.
    let words = format!("restore shop {destination} --as-of latest --into copy");
    says(&staging, &words, 1, &["--from-cluster"])?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_says_how_long_the_last_commits_may_have_waited() -> Result<()> {
    let (mut first, destination) = start_with_shop(Options::new(1), &[1]).await?;
    create(&first, "other", [1]).await?;
    run(&first, &format!("archive on --all {destination} --every 10m"))?;
    settle(&first).await?;
    first.kill(1)?;

    let words = format!("restore --all {destination} --as-of latest");
    says(&Cluster::start(1).await?, &words, 0, &["and those of the 10m before"])?;
    Ok(())
}

/// Staging is restored from production's destination, and archives there too. Whatever tells the
/// two apart, a later restore must not take staging for production's successor.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_second_cluster_beside_the_first_is_no_successor() -> Result<()> {
    for sign in ["a name", "a later write", "a sibling"] {
        let (mut first, destination, _) = lose_production().await?;
        restart(&mut first).await?;
        let id = id_of(&first)?;
        let mut staging = take_over(&destination, "", -1).await?;
        match sign {
            "a name" => drop(run(&staging, "cluster name staging")?),
            "a later write" => {
                insert(&first, "shop", [2]).await?;
                settle(&first).await?;
            }
            _ => {
                // Staging has made a later backup under the same name.
                let flags = format!("--from-cluster {id} --allow-stale");
                take_over(&destination, &flags, -2).await?.kill(1)?;
            }
        }
        staging.kill(1)?;
        first.kill(1)?;

        let new = Cluster::start(1).await?;
        for which in ["--all", "shop"] {
            let words = format!("restore {which} {destination} --as-of latest");
            says(&new, &words, 1, &[&format!("--from-cluster {id}"), "nothing was changed"])?;
        }
    }
    Ok(())
}

/// The command has turned on the archives before it was interrupted, so the destination has two
/// clusters.
#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_restore_still_means_the_lost_cluster() -> Result<()> {
    let (_first, destination, _) = lose_production().await?;
    let second = Cluster::start(1).await?;
    let all = format!("restore --all {destination} --as-of latest");
    run(&second, &all)?;
    settle(&second).await?;
    says(&second, &all, 0, &["an earlier run has restored 1 more"]).map(drop)
}

/// A database is set back, and the log forgets that before the next backup.
#[tokio::test(flavor = "multi_thread")]
async fn the_origin_of_a_database_outlives_the_log() -> Result<()> {
    let options = Options::new(1).set("limits.log_keep_bytes", "1 KiB");
    let cluster = Cluster::start_with(options.set("limits.log_segment_bytes", "64 KiB")).await?;
    let destination = cluster.scratch("backups");
    create(&cluster, "shop", [1]).await?;
    run(&cluster, &format!("backup shop {destination}"))?;
    run(&cluster, &format!("restore shop {destination} --replace"))?;
    super::outages::outlast_log(&cluster).await?;
    insert(&cluster, "shop", [2]).await?;
    run(&cluster, &format!("backup shop {destination}"))?;

    run(&cluster, &format!("restore shop {destination} --into copy"))?;
    assert_eq!(rows(&cluster, "copy").await?, [1, 2]);
    Ok(())
}

async fn status_for(cluster: &Cluster, token: &str) -> Result<u16> {
    let mut http = http(cluster).with("authorization", &format!("Bearer {}", token.trim()));
    Ok(http.send("POST /db/shop/query", "SELECT n FROM t").await?.status)
}

/// A dropped tenant's token comes back only on request, and only to that tenant. A token that was
/// revoked before the drop stays away.
#[tokio::test(flavor = "multi_thread")]
async fn the_tokens_of_a_dropped_database_come_back_on_request() -> Result<()> {
    let (cluster, _) = start_with_shop(Options::new(1), &[1]).await?;
    run(&cluster, "user add app --role *=write")?;
    let token = run(&cluster, "user token app --database shop")?;
    let revoked = run(&cluster, "user token app --database shop")?;
    run(&cluster, "access on")?;
    run(&cluster, &format!("user revoke {}", &revoked[3..11]))?;
    says(&cluster, "database drop shop", 0, &["--with-tokens"])?;

    says(&cluster, "restore shop --as-of latest", 0, &["--with-tokens"])?;
    assert_eq!(status_for(&cluster, &token).await?, 401);
    run(&cluster, "restore shop --as-of latest --replace --with-tokens")?;
    assert_eq!(status_for(&cluster, &token).await?, 200);
    assert_eq!(status_for(&cluster, &revoked).await?, 401);

    // Another customer gets the name.
    run(&cluster, "database copy shop template")?;
    run(&cluster, "database drop shop")?;
    run(&cluster, "database copy template shop")?;
    says(&cluster, "restore shop --as-of latest --replace --with-tokens", 0, &["kept no roles"])?;
    assert_eq!(status_for(&cluster, &token).await?, 401);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_names_the_settings_that_it_changes() -> Result<()> {
    let (cluster, _) = start_with_shop(Options::new(1), &[1]).await?;
    create(&cluster, "shelf", []).await?;
    run(&cluster, "concurrent on *")?;
    let time = moment().await;
    for words in ["concurrent off shop", "reads lease *", "changes on *", "replicas on *"] {
        run(&cluster, words)?;
    }

    let advice = ["`quire concurrent off shop`", "`quire reads lease shop`"];
    let said = says(&cluster, &format!("restore shop --as-of {time} --replace"), 0, &advice)?;
    assert_eq!(said.matches("has changed the setting").count(), 2, "{said}");
    let shown = run(&cluster, "database settings --mode csv")?;
    let rows = ["shelf,on,on,lease,on", "shop,on,on,linearizable,on"];
    assert_eq!(Vec::from_iter(shown.lines().skip(1)), rows);
    says(&cluster, "digest *", 0, &["* (2 databases now): equal"]).map(drop)
}
