//! A destination has archives and backups. A missing database gets the later of the two, and the
//! databases are those that were saved last.

use super::*;

/// The manual's command, and the one for backups.
const FORMS: [&str; 2] = ["--as-of latest", ""];

async fn state(cluster: &Cluster) -> Result<String> {
    let mut all = Vec::new();
    for name in databases(cluster).await? {
        all.push(format!("{name} {:?}", rows(cluster, &name).await?));
    }
    Ok(all.join(", "))
}

/// Restores all into a new cluster, by each form of the command.
async fn check_all(destination: &str, expected: &str) -> Result<()> {
    for form in FORMS {
        let new = Cluster::start(1).await?;
        let said =
            says(&new, &format!("restore --all {destination} {form} --no-archives"), 0, &[])?;
        ensure!(!said.contains("warning:"), "{form}: {said}");
        assert_eq!(state(&new).await?, expected, "{form}: {said}");
    }
    Ok(())
}

async fn check_shop(destination: &str, expected: &[i64]) -> Result<()> {
    let new = Cluster::start(1).await?;
    for form in FORMS {
        run(&new, &format!("restore shop {destination} {form}"))?;
        assert_eq!(rows(&new, "shop").await?, expected, "{form}");
        run(&new, "database drop shop")?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_has_what_came_after_the_backups() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&old, &format!("archive on --all {destination} --except cache"))?;
    for name in ["cache", "gone", "before"] {
        create(&old, name, [7]).await?;
    }
    run(&old, &format!("backup --all {destination}"))?;
    insert(&old, "shop", [2]).await?;
    run(&old, "database drop gone")?;
    run(&old, "database rename before after")?;
    create(&old, "new", [8]).await?;
    settle(&old).await?;
    old.kill(1)?;

    check_all(&destination, "after [7], cache [7], new [8], shop [1, 2]").await?;
    check_shop(&destination, &[1, 2]).await?;
    let new = Cluster::start(1).await?;
    says(&new, &format!("restore --all {destination} --allow-stale"), 1, &["not after, new"])?;
    assert_eq!(state(&new).await?, "before [7], cache [7], gone [7], shop [1]");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_does_not_pass_for_an_archive_at_another_destination() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    create(&old, "far", [7]).await?;
    run(&old, &format!("backup --all {destination}"))?;
    run(&old, &format!("archive on far {}", old.scratch("elsewhere")))?;
    insert(&old, "far", [8]).await?;
    settle(&old).await?;
    old.kill(1)?;

    for form in FORMS {
        let new = Cluster::start(1).await?;
        let all = format!("restore --all {destination} {form} --no-archives");
        says(&new, &all, 1, &["It was archived to", "--allow-stale restores its backup"])?;
        run(&new, &format!("{all} --allow-stale --only-missing"))?;
        assert_eq!(state(&new).await?, "far [7], shop [1]", "{form}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_name_the_destination_of_their_archives() -> Result<()> {
    let (old, archive) = start_with_shop(Options::new(1), &[1]).await?;
    let (by_hand, scheduled) = (old.scratch("by_hand"), old.scratch("scheduled"));
    run(&old, &format!("backup --all {by_hand}"))?;
    run(&old, &format!("backup schedule add --all {scheduled} --every 1h --keep 1"))?;
    let list = Path::new(&scheduled).join(format!("_lists/{}-all.json", id_of(&old)?));
    wait_for("the schedule", async || Ok(list.exists().then_some(()))).await?;

    for destination in [by_hand, scheduled] {
        let note = format!("also archived to {archive}");
        says(&Cluster::start(1).await?, &format!("restore --all {destination}"), 0, &[&note])?;
    }
    Ok(())
}

/// That is also the state of a healthy cluster, for one interval after each run of its schedule.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_has_what_came_after_the_archive() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&cluster, &format!("archive on --all {destination} --every 10m"))?;
    run(&cluster, &format!("archive on shop {destination} --every 10m"))?;
    settle(&cluster).await?;
    insert(&cluster, "shop", [2, 3]).await?;
    run(&cluster, &format!("backup --all {destination}"))?;

    check_all(&destination, "shop [1, 2, 3]").await?;
    check_shop(&destination, &[1, 2, 3]).await?;
    let (new, file) = (Cluster::start(1).await?, cluster.scratch("shop.db"));
    run(&new, &format!("restore shop {destination} --as-of latest --file {file}"))?;
    run(&new, &format!("import shop {file}"))?;
    assert_eq!(rows(&new, "shop").await?, [1, 2, 3]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_go_on_from_archives_that_were_turned_off() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&old, &format!("archive on --all {destination}"))?;
    create(&old, "gone", [7]).await?;
    create(&old, "before", [7]).await?;
    settle(&old).await?;
    run(&old, "archive off --all")?;
    insert(&old, "shop", [2]).await?;
    run(&old, "database drop gone")?;
    run(&old, "database rename before after")?;
    create(&old, "new", [8]).await?;
    run(&old, &format!("backup --all {destination}"))?;
    old.kill(1)?;

    check_all(&destination, "after [7], new [8], shop [1, 2]").await?;
    check_shop(&destination, &[1, 2]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_who_goes_back_gets_the_backup() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&cluster, &format!("backup --all {destination}"))?;
    for (words, name) in [
        ("shop DESTINATION --into before", "before"),
        ("--all DESTINATION --replace", "shop"),
        ("shop DESTINATION --replace", "shop"),
    ] {
        insert(&cluster, "shop", [-1]).await?;
        settle(&cluster).await?;
        let said = says(
            &cluster,
            &format!("restore {}", words.replace("DESTINATION", &destination)),
            0,
            &[],
        )?;
        assert_eq!(rows(&cluster, name).await?, [1], "{words}: {said}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_databases_are_those_of_the_last_run_of_backups() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let (by_hand, scheduled) = (cluster.scratch("by_hand"), cluster.scratch("scheduled"));
    let back_up = async |runs: usize| {
        run(&cluster, &format!("backup --all {by_hand}"))?;
        run(&cluster, &format!("backup schedule add --all {scheduled} --every {runs}h --keep 9"))?;
        let succeeded = async || Ok(Some(()).filter(|()| has_list(&scheduled, &cluster, runs)));
        wait_for("the schedule", succeeded).await
    };
    for name in ["t_gone", "t_before", "t_lost"] {
        create(&cluster, name, [1]).await?;
    }
    back_up(1).await?;
    run(&cluster, "database drop t_gone")?;
    run(&cluster, "database rename t_before t_after")?;
    run(&cluster, &format!("backup schedule remove --all {scheduled}"))?;
    back_up(2).await?;

    for destination in [&by_hand, &scheduled] {
        create(&cluster, "t_later", [2]).await?;
        run(&cluster, &format!("backup t_later {destination}"))?;
        run(&cluster, "database drop t_later")?;
        check_all(destination, "t_after [1], t_later [2], t_lost [1]").await?;

        fs::remove_dir_all(format!("{destination}/t_lost"))?;
        let new = Cluster::start(1).await?;
        let said =
            ["t_gone is left out", "t_before is left out", "t_lost: its backups are missing"];
        says(&new, &format!("restore --all {destination}"), 1, &said)?;
        run(&new, &format!("restore --all {destination} --allow-unarchived"))?;
        run(&new, &format!("restore t_gone {destination}"))?;
        assert_eq!(state(&new).await?, "t_after [1], t_gone [1], t_later [2]");
    }
    Ok(())
}

/// True once the schedule has left the list of the first or the second run.
fn has_list(destination: &str, cluster: &Cluster, run: usize) -> bool {
    let file = format!("{destination}/_lists/{}-all.json", id_of(cluster).unwrap_or_default());
    fs::read_to_string(file).is_ok_and(|list| list.contains(["t_before", "t_after"][run - 1]))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_that_sees_only_some_databases_leaves_the_others_alone() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let destination = cluster.scratch("place");
    for name in ["shop", "t_a", "t_b"] {
        create(&cluster, name, [1]).await?;
    }
    run(&cluster, &format!("backup --all {destination}"))?;
    run(&cluster, "user add ann --role t_a=admin")?;
    let token = cluster.scratch("token");
    fs::write(&token, run(&cluster, "user token ann")?)?;
    run(&cluster, "access on")?;

    run(&cluster, &format!("backup t_* {destination}"))?;
    for which in ["--all", "t_*"] {
        printed(&cluster.quire(&["backup", which, &destination, "--token-file", &token])?)?;
    }
    check_all(&destination, "shop [1], t_a [1], t_b [1]").await
}

/// The list of databases has reached the destination, and the first file of a new tenant has not.
#[tokio::test(flavor = "multi_thread")]
async fn a_rehearsal_waits_for_the_file_of_a_new_tenant() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&old, &format!("archive on --all {destination}"))?;
    settle(&old).await?;
    run(&old, "database copy shop t_new")?;
    settle(&old).await?;
    old.kill(1)?;

    let root = Path::new(&destination).join("_archive");
    let name = file_names(&root)?.into_iter().find(|it| it.ends_with("-facts.json"));
    let list = root.join(name.context("the manifest")?);
    let mut manifest: Value = serde_json::from_slice(&fs::read(&list)?)?;
    let id =
        manifest["databases"].as_array().and_then(|all| all.last()).context("t_new")?["id"].clone();
    manifest["archived"][id.to_string()] = 0.into();
    fs::write(&list, manifest.to_string())?;
    let directory =
        root.join(format!("{}-{id}", manifest["cluster"].as_str().context("a cluster")?));
    let on_its_way = old.scratch("on_its_way");
    fs::rename(&directory, &on_its_way)?;

    let new = Cluster::start(1).await?;
    std::thread::scope(|scope| {
        // The bucket's delay.
        scope.spawn(|| {
            std::thread::sleep(Duration::from_secs(1));
            fs::rename(&on_its_way, &directory)
        });
        run(&new, &format!("restore --all {destination} --as-of latest --no-archives"))
    })?;
    assert_eq!(state(&new).await?, "shop [1], t_new [1]");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_discarded_restore_is_no_rival_of_the_next_one() -> Result<()> {
    let (mut first, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&first, "cluster name production")?;
    let time = moment().await;
    insert(&first, "shop", [-1]).await?;
    settle(&first).await?;
    first.kill(1)?;

    let discarded = Cluster::start(1).await?;
    run(&discarded, &format!("restore --all {destination} --as-of latest"))?;
    settle(&discarded).await?;
    drop(discarded);
    let kept = Cluster::start(1).await?;
    run(&kept, &format!("restore --all {destination} --as-of {time}"))?;
    insert(&kept, "shop", [2]).await?;
    settle(&kept).await?;

    let trial = Cluster::start(1).await?;
    run(&trial, &format!("restore --all {destination} --as-of latest --no-archives"))?;
    assert_eq!(state(&trial).await?, "shop [1, 2]");
    run(&kept, "restore shop --as-of latest --into now")?;
    run(&kept, &format!("restore shop --as-of {time} --into then"))?;
    assert_eq!(state(&kept).await?, "now [1, 2], shop [1, 2], then [1]");
    Ok(())
}
