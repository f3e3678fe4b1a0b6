//! An archive that is known to end before its database is never restored as if it were current.

use super::*;

/// The cluster moves to another place, and the old runbook still names the first one.
#[tokio::test(flavor = "multi_thread")]
async fn a_place_that_the_cluster_has_left_is_refused() -> Result<()> {
    let (mut old, place) = start_with_shop(Options::new(1), &[1]).await?;
    run(&old, "user add bob --role write")?;
    run(&old, "archive off --all")?;
    insert(&old, "shop", [2]).await?;
    let later = moment().await;
    old.kill(1)?;

    let new = start_another().await?;
    says(&new, &format!("archive verify --all {place}"), 1, &["were turned off"])?;
    let one = format!("restore shop {place} --as-of latest");
    says(&new, &one, 1, &["outdated", "--as-of 2", "nothing was changed"])?;
    let all = format!("restore --all {place} --no-archives --as-of");
    says(&new, &format!("{all} latest"), 1, &["turned off its archives", "--allow-stale"])?;
    says(&new, &format!("{all} {later}"), 1, &["shop: its archive here was turned off"])?;
    assert_eq!(databases(&new).await?, [""; 0]);
    ensure!(!run(&new, "user list")?.contains("bob"));

    says(&new, &format!("{all} latest --allow-stale"), 0, &["shop may be outdated"])?;
    assert_eq!(rows(&new, "shop").await?, [1]);
    Ok(())
}

/// Three archives are turned off. One database is then dropped, one is written, and one gets
/// another place. A restore from each place brings back the current ones, and no other.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_whose_archive_was_off_stays_away() -> Result<()> {
    let mut old = Cluster::start(1).await?;
    let [place, second] = ["place", "second"].map(|name| old.scratch(name));
    for name in ["dropped", "moved", "shop", "written"] {
        create(&old, name, [1]).await?;
    }
    run(&old, &format!("archive on --all {place}"))?;
    for name in ["dropped", "moved", "written"] {
        run(&old, &format!("archive off {name}"))?;
        insert(&old, name, [2]).await?;
    }
    run(&old, "database drop dropped")?;
    run(&old, &format!("archive on moved {second}"))?;
    settle(&old).await?;
    old.kill(1)?;

    let new = start_another().await?;
    let causes = [
        "error: written: its archive here was turned off",
        &format!("It was archived to {second}"),
        "1 databases are restored, but not moved, written",
    ];
    says(&new, &format!("restore --all {place} --as-of latest"), 1, &causes)?;
    assert_eq!(databases(&new).await?, ["shop"]);

    let own = [&format!("set the archive of moved to {second}")[..]];
    says(&new, &format!("restore --all {second} --as-of latest"), 1, &own)?;
    assert_eq!(rows(&new, "moved").await?, [1, 2]);
    Ok(())
}

/// The newest file of the users is lost. It had the removal of a user, who must not come back.
#[tokio::test(flavor = "multi_thread")]
async fn a_lost_last_file_is_noticed() -> Result<()> {
    let (mut old, place) = start_with_shop(Options::new(1), &[1]).await?;
    run(&old, "user add bob --role write")?;
    settle(&old).await?;
    let earlier = files(&place)?;
    run(&old, "user remove bob")?;
    settle(&old).await?;
    old.kill(1)?;
    for file in files(&place)?.iter().filter(|it| !earlier.contains(it)) {
        if file.to_string_lossy().contains("__quire.") {
            fs::remove_file(file)?;
        }
    }

    let new = start_another().await?;
    says(&new, &format!("archive verify --all {place}"), 1, &["a file is missing"])?;
    let all = format!("restore --all {place} --as-of latest --no-archives");
    says(&new, &all, 1, &["the users and settings: a file is missing"])?;
    assert_eq!(rows(&new, "shop").await?, [1]);
    ensure!(!run(&new, "user list")?.contains("bob"));
    Ok(())
}

/// During an upgrade, a member of 0.15 leads last. It turns an archive off, and keeps no list of
/// the databases, so the list of the leader before it is outdated.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_list_that_a_leader_of_the_last_release_has_outdated_is_not_trusted() -> Result<()> {
    let (mut old, place) = start_with_shop(Options::new(1), &[1]).await?;
    create(&old, "books", [7]).await?;
    run(&old, &format!("archive on books {place}"))?;
    settle(&old).await?;
    old.stop(1)?;

    old.run_program(cluster_tests::tools::last_release()?);
    old.restart(1)?;
    old.wait_for_leader().await?;
    let mut http = http(&old);
    http.ok("DELETE /db/books/archive", "").await?;
    insert(&old, "books", [8]).await?;
    insert(&old, "shop", [2]).await?;
    wait_for("the archives", async || {
        let all = http.ok("GET /archives", "").await?["archives"].take();
        let all = all.as_array().context("archives")?;
        Ok(all.iter().all(|it| it["lag_seconds"] == 0.0).then_some(()))
    })
    .await?;
    old.kill(1)?;

    let new = start_another().await?;
    let all = format!("restore --all {place} --as-of latest --no-archives");
    says(&new, &all, 1, &["books: its archive was off", "no list of this cluster's databases"])?;
    assert_eq!(rows(&new, "shop").await?, [1, 2]);
    Ok(())
}
