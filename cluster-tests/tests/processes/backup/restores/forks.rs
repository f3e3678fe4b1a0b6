//! A copy of a cluster has written to the original's destination. A restore takes all from one of
//! them.

use super::*;

/// Starts a cluster that archives all its databases, each with the row 1. Returns the destination
/// too.
async fn start_production() -> Result<(Cluster, String)> {
    let cluster = Cluster::start(1).await?;
    let destination = cluster.scratch("place");
    for name in ["conf", "pii", "shop"] {
        create(&cluster, name, [1]).await?;
    }
    run(&cluster, &format!("archive on --all {destination} --except notes"))?;
    Ok((cluster, destination))
}

/// Staging drops a database, changes another and adds an admin. Production never touches those, and
/// makes a database without an archive. With production chosen, nothing of staging may come back.
#[tokio::test(flavor = "multi_thread")]
async fn the_idle_databases_follow_the_chosen_copy() -> Result<()> {
    let (mut production, destination) = start_production().await?;
    let mut staging = start_copy(&mut production).await?;
    insert(&production, "shop", [2]).await?;
    create(&production, "notes", [5]).await?;
    settle(&production).await?;
    run(&staging, "database drop pii")?;
    insert(&staging, "conf", [-1]).await?;
    create(&staging, "scratch", [-2]).await?;
    run(&staging, "user add dev --role admin")?;
    settle(&staging).await?;
    let warns = || says(&staging, "archive status --strict", 1, &["has a fork"]);
    wait_for("a warning", async || Ok(warns().ok())).await?;
    staging.kill(1)?;
    production.kill(1)?;

    let new = Cluster::start(1).await?;
    says(&new, &format!("archive verify --all {destination}"), 1, &["has a fork"])?;
    says(&new, &format!("archive verify shop {destination}"), 0, &["has a fork"])?;

    let all = format!("restore --all {destination} --as-of latest --no-archives --replace");
    let said = says(&new, &all, 1, &["two copies", "nothing was changed"])?;
    let flag = option(&said, "shop at version 3")?;
    says(&new, &format!("{all} {flag}"), 0, &["notes: it is not restored"])?;
    assert_eq!(databases(&new).await?, ["conf", "pii", "shop"]);
    assert_eq!(rows(&new, "conf").await?, [1]);
    assert_eq!(rows(&new, "shop").await?, [1, 2]);
    ensure!(!run(&new, "user list")?.contains("dev"));

    let flag = option(&said, "pii dropped")?;
    says(&new, &format!("{all} {flag}"), 0, &["set the user dev"])?;
    assert_eq!(rows(&new, "conf").await?, [1, -1]);
    assert_eq!(rows(&new, "shop").await?, [1]);
    Ok(())
}

/// Copies production while it runs, and makes `change` in the copy, which then ends.
async fn change_snapshot(
    production: &mut Cluster,
    change: impl AsyncFnOnce(&Cluster) -> Result<()>,
) -> Result<()> {
    let mut staging = Cluster::launch(Options::new(1))?;
    staging.kill(1)?;
    settle(production).await?;
    production.pause(1)?;
    let _ = fs::remove_dir_all(staging.dir(1));
    copy_dir(production.dir(1), staging.dir(1))?;
    staging.flag(1, &["--moved-from", production.address(1)]);
    restart(&mut staging).await?;
    change(&staging).await?;
    settle(&staging).await?;
    staging.kill(1)?;
    production.resume(1)
}

/// Makes `change` in a snapshot of production. Production then adds the row 2
/// to `shop`, and both are lost.
async fn fork_by_snapshot(
    change: impl AsyncFnOnce(&Cluster) -> Result<()>,
) -> Result<(Cluster, String)> {
    let (mut production, destination) = start_production().await?;
    change_snapshot(&mut production, change).await?;
    insert(&production, "shop", [2]).await?;
    run(&production, "history shop")?;
    wait_for("the manifests of both copies", async || {
        let mut names = file_names(&Path::new(&destination).join("_archive"))?;
        names.retain(|it| it.ends_with("-facts.json"));
        Ok((names.len() == 2).then_some(()))
    })
    .await?;
    production.kill(1)?;
    Ok((production, destination))
}

/// The copy is a snapshot of a machine that goes on running. So production has no new leader, and
/// staging looks like its successor. No database has commits of both.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_leader_that_goes_on_beside_its_copy_is_a_fork() -> Result<()> {
    let (_production, destination) =
        fork_by_snapshot(async |it| insert(it, "conf", [-1]).await).await?;

    let new = Cluster::start(1).await?;
    let one = format!("restore conf {destination} --as-of latest");
    says(&new, &one, 1, &["one side of a fork", "--as-of 2: the last version that all copies"])?;
    let all = format!("restore --all {destination} --as-of latest --no-archives");
    let said = says(&new, &all, 1, &["two copies", "nothing was changed"])?;
    run(&new, &format!("{all} {}", option(&said, "shop at version 3")?))?;
    assert_eq!(rows(&new, "conf").await?, [1]);
    assert_eq!(rows(&new, "shop").await?, [1, 2]);
    Ok(())
}

/// Staging keeps its history for a second. It must not remove the files that production needs.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_copy_removes_nothing_that_the_original_keeps() -> Result<()> {
    let (mut production, destination) = start_production().await?;
    let staging = start_copy(&mut production).await?;
    let before = files(&destination)?;

    run(&staging, "cluster confirm-copy")?;
    run(&staging, &format!("archive on --all {destination} --keep 1s --yes"))?;
    // Each look renews the backup, and then removes what has expired.
    wait_for("several looks", async || {
        let mut new = files(&destination)?;
        new.retain(|it| !before.contains(it) && it.to_string_lossy().contains("_conf.db."));
        Ok((new.len() >= 4).then_some(()))
    })
    .await?;
    let mut backups = before.iter().filter(|it| it.to_string_lossy().contains(".db."));
    assert_eq!(backups.find(|it| !it.exists()), None);
    Ok(())
}

/// A leader is paused before its last segments reach the destination. Its successor has led before,
/// and archives the same commit again. The late segments then arrive, and are no fork.
#[tokio::test(flavor = "multi_thread")]
async fn the_late_segment_of_a_deposed_leader_is_no_fork() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(3), &[1]).await?;
    let first = cluster.wait_for_leader().await?;
    run(&cluster, "cluster transfer")?;
    settle(&cluster).await?;
    let before = files(&destination)?;
    insert(&cluster, "shop", [2]).await?;
    settle(&cluster).await?;

    let mut late = Vec::new();
    for file in files(&destination)? {
        if !before.contains(&file) && file.to_string_lossy().contains("_shop.log.") {
            late.push((fs::read(&file)?, file.clone()));
            fs::remove_file(file)?;
        }
    }
    assert!(!late.is_empty());

    // While the destination is away, the commits of both leaders gather for one segment.
    let away = format!("{destination}-away");
    fs::rename(&destination, &away)?;
    run(&cluster, &format!("cluster transfer {first}"))?;
    insert(&cluster, "shop", [3]).await?;
    fs::rename(&away, &destination)?;
    settle(&cluster).await?;
    for (bytes, file) in late {
        fs::write(file, bytes)?;
    }

    run(&cluster, "restore shop --as-of latest --into back")?;
    assert_eq!(rows(&cluster, "back").await?, [1, 2, 3]);
    Ok(())
}

/// Staging replaces a database that production leaves idle. The refusal must offer production's
/// rows too.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_database_that_only_the_copy_has_replaced_is_offered() -> Result<()> {
    let replace = async |staging: &Cluster| {
        let file = staging.scratch("conf.sql");
        fs::write(&file, format!("{TABLE}; INSERT INTO t VALUES(-1);"))?;
        run(staging, &format!("import conf {file} --replace")).map(drop)
    };
    let (_production, destination) = fork_by_snapshot(replace).await?;

    let new = Cluster::start(1).await?;
    let said =
        says(&new, &format!("restore conf {destination} --as-of latest"), 1, &["two copies"])?;
    run(&new, &format!("restore conf {destination} {}", option(&said, "all copies have")?))?;
    assert_eq!(rows(&new, "conf").await?, [1]);
    Ok(())
}

/// Production has no commit after the snapshot, so only the archives of the settings show the fork.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_drop_by_the_copy_of_an_idle_cluster_is_no_success() -> Result<()> {
    let (mut production, destination) = start_production().await?;
    change_snapshot(&mut production, async |it| run(it, "database drop pii").map(drop)).await?;
    let verify = format!("archive verify --all {destination}");
    wait_for("a fault", async || Ok(says(&production, &verify, 1, &["has a fork"]).ok())).await?;
    production.kill(1)?;

    let new = Cluster::start(1).await?;
    let all = format!("restore --all {destination} --as-of latest --no-archives");
    let refusal = says(&new, &all, 1, &["two copies", "nothing was changed"])?;
    // A pause can cost production its term, and the new one tells the copies apart.
    if let Ok(flag) = option(&refusal, "pii dropped") {
        return says(&new, &format!("{all} {flag}"), 0, &["passed over"]).map(drop);
    }
    let flag = options(&refusal)[0].0;
    says(&new, &format!("{all} {flag}"), 1, &["does not show all that each copy"])?;
    assert_eq!(rows(&new, "shop").await?, [1]);
    Ok(())
}
