//! The restore of one database, where a destination has several timelines for its name.

use std::time::Instant;

use tokio::net::{TcpListener, TcpStream};

use super::*;

/// All is lost. The setup of a new cluster creates `shop` and archives it to the old destination.
/// The restore must not take that empty history.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_must_choose_between_its_own_archive_and_the_lost_one() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1, 2, 3]).await?;
    says(&old, "cluster name", 0, &["has no name"])?;
    says(&old, "cluster name 0123456789abcdef", 1, &["hexadecimal"])?;
    says(&old, "cluster name production", 0, &["production (cluster "])?;
    settle(&old).await?;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    create(&new, "shop", []).await?;
    run(&new, &format!("archive on shop {destination}"))?;
    for command in
        [format!("shop {destination}"), "shop".to_owned(), format!("--all {destination}")]
    {
        let command = format!("restore {command} --as-of latest --replace");
        let said = says(&new, &command, 1, &["nothing was changed"])?;
        assert_eq!(options(&said).len(), 2, "{said}");
        ensure!(option(&said, "the cluster production")?.starts_with("--from-cluster"));
    }

    let restore = format!("restore shop {destination} --as-of latest --replace --from-cluster");
    says(&new, &format!("{restore} typo"), 1, &["with typo", "production"])?;
    let planned = ["would replace its version 1 (2 pages) with version 4", "passed over --line"];
    says(&new, &format!("{restore} production --dry-run"), 0, &planned)?;
    assert_eq!(rows(&new, "shop").await?, [0; 0]);
    run(&new, &format!("{restore} production"))?;
    assert_eq!(rows(&new, "shop").await?, [1, 2, 3]);
    says(&new, "archive verify shop", 0, &["passed over --line", "production"]).map(drop)
}

/// Staging runs on a copy of production's directory, and writes last. Its rows must not replace
/// production's, and the operator is warned before it matters.
#[tokio::test(flavor = "multi_thread")]
async fn a_fork_is_a_warning_and_needs_a_timeline() -> Result<()> {
    let (mut production, destination) = start_with_shop(Options::new(1), &[1]).await?;
    let mut staging = start_copy(&mut production).await?;
    insert(&production, "shop", [2, 3]).await?;
    settle(&production).await?;
    insert(&staging, "shop", [-1, -2, -3]).await?;
    settle(&staging).await?;
    let warns = || says(&staging, "health --strict", 1, &["has a fork"]);
    wait_for("a warning", async || Ok(warns().ok())).await?;
    staging.kill(1)?;
    production.kill(1)?;

    let new = Cluster::start(1).await?;
    says(&new, &format!("restore shop {destination} --as-of latest"), 1, &["two copies"])?;
    let all = format!("restore --all {destination} --as-of latest --no-archives");
    let said = says(&new, &all, 1, &["two copies", "nothing was changed"])?;
    assert_eq!(databases(&new).await?, [""; 0]);
    run(&new, &format!("{all} {}", option(&said, "shop at version 4")?))?;
    assert_eq!(rows(&new, "shop").await?, [1, 2, 3]);
    Ok(())
}

/// The clock is a day ahead for two writes, and is corrected. Later timelines have earlier times,
/// but they follow. A restart under the wrong clock is no fork.
#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_clock_does_not_order_the_timelines() -> Result<()> {
    let clock = Clock::new()?;
    let (mut cluster, destination) = start_with_shop(clock.options(), &[1]).await?;
    let latest = async |cluster: &Cluster, into: &str| {
        run(cluster, &format!("restore shop {destination} --as-of latest --into {into}"))?;
        rows(cluster, into).await
    };
    clock.set(&cluster, Some("day-ahead"))?;
    insert(&cluster, "shop", [2, 3]).await?;
    settle(&cluster).await?;
    cluster.stop(1)?;
    restart(&mut cluster).await?;
    insert(&cluster, "shop", [4]).await?;
    assert_eq!(latest(&cluster, "a").await?, [1, 2, 3, 4]);

    run(&cluster, "archive off shop")?;
    run(&cluster, &format!("archive on shop {destination}"))?;
    insert(&cluster, "shop", [5]).await?;
    assert_eq!(latest(&cluster, "b").await?, [1, 2, 3, 4, 5]);

    run(&cluster, "restore shop --as-of 2 --replace")?;
    insert(&cluster, "shop", [6]).await?;
    assert_eq!(latest(&cluster, "c").await?, [1, 6]);

    // By the wrong clock, the first timeline still had its first row then.
    let now = moment().await;
    says(&cluster, &format!("restore shop --as-of {now} --into d"), 1, &["clock was set back"])?;
    let new = Cluster::start(1).await?;
    let all = format!("restore --all {destination} --as-of {now} --no-archives");
    let said = says(&new, &all, 1, &["shop: ", "clock was set back"])?;
    assert_eq!(databases(&new).await?, [""; 0]);
    let flags = option(&said, "an import or a restore")?;
    says(&new, &format!("{all} {flags}"), 1, &["shop: restored", "but not a, b, c"])?;
    assert_eq!(rows(&new, "shop").await?, [1, 6]);
    Ok(())
}

/// Two databases trade a name, and the first is written last. Its early times under that name are
/// no sign of a wrong clock.
#[tokio::test(flavor = "multi_thread")]
async fn a_time_after_two_renames_means_the_second_database() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    create(&cluster, "next", [7]).await?;
    run(&cluster, &format!("archive on next {destination}"))?;
    for rename in ["shop prev", "next shop"] {
        run(&cluster, &format!("database rename {rename}"))?;
        settle(&cluster).await?;
    }
    let time = moment().await;
    moment().await;
    insert(&cluster, "shop", [8]).await?;
    settle(&cluster).await?;
    insert(&cluster, "prev", [2]).await?;
    run(&cluster, "history prev")?;

    run(&cluster, &format!("restore shop {destination} --as-of {time} --into then"))?;
    assert_eq!(rows(&cluster, "then").await?, [7]);
    Ok(())
}

/// `shop` is dropped by mistake, and a client creates it again at once. No advice may lead to a
/// restore of the new, empty database.
#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_database_is_listed_beside_the_one_that_a_client_made() -> Result<()> {
    let (cluster, _) = start_with_shop(Options::new(1), &[1, 2]).await?;
    run(&cluster, "database drop shop")?;
    create(&cluster, "shop", []).await?;
    settle(&cluster).await?;

    let said = says(&cluster, "restore shop --as-of latest", 1, &["dropped or replaced"])?;
    ensure!(!said.contains("--replace"), "{said}");
    says(&cluster, "restore shop --as-of latest --replace", 1, &["several histories"])?;
    run(&cluster, &format!("restore shop --replace {}", option(&said, "then it was dropped")?))?;
    assert_eq!(rows(&cluster, "shop").await?, [1, 2]);

    // The restore was the operator's will, so its database is clearly the last one.
    insert(&cluster, "shop", [3]).await?;
    settle(&cluster).await?;
    says(&cluster, "restore shop --as-of latest --into copy", 0, &["passed over", "took"])?;
    assert_eq!(rows(&cluster, "copy").await?, [1, 2, 3]);
    Ok(())
}

/// A cluster is recovered from a directory that lacks two writes. The archive of the old cluster
/// has them, and all times before the recovery.
#[tokio::test(flavor = "multi_thread")]
async fn the_history_from_before_a_recovery_is_found() -> Result<()> {
    let (mut cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    let old = id_of(&cluster)?;
    let early = moment().await;
    settle(&cluster).await?;
    cluster.stop(1)?;
    let survivor = PathBuf::from(cluster.scratch("survivor"));
    copy_dir(cluster.dir(1), &survivor)?;
    restart(&mut cluster).await?;
    insert(&cluster, "shop", [2, 3]).await?;
    settle(&cluster).await?;
    cluster.stop(1)?;
    fs::remove_dir_all(cluster.dir(1))?;
    fs::rename(survivor, cluster.dir(1))?;

    ensure!(recover(&mut cluster).await?.contains(&format!("--from-cluster {old}")));
    says(&cluster, "history shop", 0, &[&format!("recovered from {old}"), "to version 4 "])?;
    run(&cluster, &format!("restore shop --as-of {early} --into early"))?;
    assert_eq!(rows(&cluster, "early").await?, [1]);
    says(&cluster, "restore shop --as-of latest --into x", 1, &["before and after a recovery"])?;
    run(
        &cluster,
        &format!("restore shop {destination} --from-cluster {old} --as-of latest --into lost"),
    )?;
    assert_eq!(rows(&cluster, "lost").await?, [1, 2, 3]);
    Ok(())
}

/// Each recovery begins a new timeline with the same version. They are one history.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_is_idle_through_recoveries_has_one_past() -> Result<()> {
    let (mut cluster, _) = start_with_shop(Options::new(1), &[1]).await?;
    let mut times = Vec::new();
    for _ in 0..2 {
        times.push(moment().await);
        settle(&cluster).await?;
        cluster.stop(1)?;
        times.push(moment().await);
        recover(&mut cluster).await?;
    }
    insert(&cluster, "shop", [2]).await?;

    for (at, time) in times.iter().enumerate() {
        run(&cluster, &format!("restore shop --as-of {time} --into then{at}"))?;
        assert_eq!(rows(&cluster, &format!("then{at}")).await?, [1]);
    }
    Ok(())
}

/// The destination takes no more files, as a full disk. What it has can still be read, without a
/// wait.
#[tokio::test(flavor = "multi_thread")]
async fn the_past_is_read_from_a_destination_that_cannot_be_written() -> Result<()> {
    let (mut cluster, destination) = start_with_shop(Options::new(1), &[1, 2]).await?;
    settle(&cluster).await?;
    cluster.stop(1)?;
    // A new leader writes nothing to a destination without its mark, and cannot replace a
    // directory.
    let mark = format!("{destination}/_archive/mark");
    fs::remove_file(&mark)?;
    fs::create_dir(&mark)?;
    cluster.restart(1)?;
    cluster.wait_for_leader().await?;
    insert(&cluster, "shop", [3]).await?;
    let fails = || says(&cluster, "archive status", 1, &["fails"]);
    wait_for("the failure", async || Ok(fails().ok())).await?;

    let began = Instant::now();
    let read =
        cluster.quire(&["sql", "--as-of", "2", "--mode", "csv", "shop", "SELECT n FROM t"])?;
    assert_eq!(printed(&read)?.split_whitespace().collect::<Vec<_>>(), ["n", "1"]);
    says(&cluster, "restore shop --as-of 3 --into past", 0, &["cannot be brought up to date"])?;
    ensure!(began.elapsed() < Duration::from_secs(14), "it has waited for the archive");
    assert_eq!(rows(&cluster, "past").await?, [1, 2]);
    Ok(())
}

/// Production and staging share a destination, which has only staging's `shop`. A restore must name
/// that cluster, and not put its rows into production.
#[tokio::test(flavor = "multi_thread")]
async fn the_only_files_of_a_name_may_be_another_clusters() -> Result<()> {
    let (staging, destination) = start_with_shop(Options::new(1), &[9]).await?;
    run(&staging, "cluster name staging")?;
    run(&staging, &format!("backup shop {destination}"))?;
    settle(&staging).await?;

    let production = Cluster::start(1).await?;
    run(&production, "cluster name production")?;
    create(&production, "shop", [1]).await?;
    create(&production, "books", [7]).await?;
    run(&production, &format!("archive on books {destination}"))?;
    settle(&production).await?;

    for as_of in ["--as-of latest", ""] {
        let restore = format!("restore shop {destination} {as_of} --replace");
        says(&production, &restore, 1, &["the cluster staging", "nothing was changed"])?;
    }
    assert_eq!(rows(&production, "shop").await?, [1]);
    run(&production, &format!("restore shop {destination} --replace --from-cluster staging"))?;
    assert_eq!(rows(&production, "shop").await?, [9]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backup_of_a_nameless_cluster_replaces_nothing_in_a_named_one() -> Result<()> {
    let (staging, destination) = start_with_shop(Options::new(1), &[9]).await?;
    run(&staging, &format!("backup shop {destination}"))?;
    let production = Cluster::start(1).await?;
    run(&production, "cluster name production")?;
    create(&production, "shop", [1]).await?;

    let restore = format!("restore shop {destination} --replace");
    says(&production, &restore, 1, &["this one is production", "nothing was changed"])?;
    assert_eq!(rows(&production, "shop").await?, [1]);
    Ok(())
}

/// An operator of production names the destination of staging by mistake.
#[tokio::test(flavor = "multi_thread")]
async fn another_archive_replaces_nothing_of_a_named_cluster() -> Result<()> {
    let (staging, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&staging, "cluster name staging")?;
    settle(&staging).await?;

    let production = Cluster::start(1).await?;
    run(&production, "cluster name production")?;
    create(&production, "shop", [2]).await?;
    let one = format!("restore shop {destination} --as-of latest --replace");
    for words in [&one, &one.replacen("shop", "--all", 1)] {
        says(&production, words, 1, &["this one is production", "--from-cluster staging"])?;
    }
    assert_eq!(rows(&production, "shop").await?, [2]);

    run(&production, &format!("{one} --from-cluster staging"))?;
    assert_eq!(rows(&production, "shop").await?, [1]);
    Ok(())
}

/// Passes each connection on to `address`, unless it asks for the cluster's name.
async fn drop_questions_of_name(listener: TcpListener, address: String) {
    while let Ok((mut client, _)) = listener.accept().await {
        let address = address.clone();
        tokio::spawn(async move {
            let mut start = [0; 32];
            client.peek(&mut start).await?;
            if !start.starts_with(b"GET /cluster/name") {
                let mut node = TcpStream::connect(address).await?;
                tokio::io::copy_bidirectional(&mut client, &mut node).await?;
            }
            anyhow::Ok(())
        });
    }
}

/// As in an election, the restore's question gets no answer, but its import would succeed.
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_does_not_answer_is_not_taken_for_a_nameless_one() -> Result<()> {
    let (staging, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&staging, &format!("backup shop {destination}"))?;
    settle(&staging).await?;
    let production = Cluster::start(1).await?;
    run(&production, "cluster name production")?;
    create(&production, "shop", [2]).await?;

    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let relay = listener.local_addr()?.to_string();
    tokio::spawn(drop_questions_of_name(listener, production.address(1).to_owned()));
    for which in ["shop", "--as-of latest shop", "--as-of latest --all"] {
        let words = format!("restore --replace {which} {destination}");
        let output = cluster_tests::quire_on(&relay, &Vec::from_iter(words.split(' ')))?;
        cluster_tests::commands::refused_at_last(&output, "cannot tell which cluster this is")?;
    }
    assert_eq!(rows(&production, "shop").await?, [2]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_restore_of_a_file_names_another_database() -> Result<()> {
    let (cluster, _) = start_with_shop(Options::new(1), &[1]).await?;
    let file = cluster.scratch("nightly.zst");
    run(&cluster, &format!("backup shop {file}"))?;
    let restore = format!("restore books {file} --dry-run");
    says(&cluster, &restore, 0, &["is a backup of the database \"shop\""]).map(drop)
}

/// Two databases have had one name, and the destination loses all files of one of them.
#[tokio::test(flavor = "multi_thread")]
async fn a_namesake_does_not_hide_a_lost_archive() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    let directory = async |cluster: &Cluster| {
        settle(cluster).await?;
        let id = cluster.client()?.digest("shop", false).await?.database;
        anyhow::Ok(format!("{destination}/_archive/{}-{id}", id_of(cluster)?))
    };
    let first = directory(&old).await?;
    run(&old, "database drop shop")?;
    settle(&old).await?;
    create(&old, "shop", [2]).await?;
    let second = directory(&old).await?;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    let aside = old.scratch("aside");
    fs::rename(&second, &aside)?;
    says(&new, &format!("archive verify shop {destination}"), 1, &["only an earlier one"])?;

    fs::rename(&aside, &second)?;
    fs::remove_dir_all(&first)?;
    says(&new, &format!("restore shop {destination} --as-of latest"), 0, &["shop began empty"])
        .map(drop)
}

/// A recovery loses the removal of a user. The new leader's own writes take that version's number.
#[tokio::test(flavor = "multi_thread")]
async fn new_writes_do_not_hide_what_a_recovery_has_lost() -> Result<()> {
    let (mut cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    let old = id_of(&cluster)?;
    run(&cluster, "user add ada --role read")?;
    settle(&cluster).await?;
    let survivor = PathBuf::from(cluster.scratch("survivor"));
    cluster.pause(1)?;
    copy_dir(cluster.dir(1), &survivor)?;
    cluster.resume(1)?;
    run(&cluster, "user remove ada")?;
    settle(&cluster).await?;
    cluster.stop(1)?;
    fs::remove_dir_all(cluster.dir(1))?;
    fs::rename(survivor, cluster.dir(1))?;

    // The second recovery loses nothing, and must not hide the loss of the first.
    let new = Cluster::start(1).await?;
    let all = format!("restore --all {destination} --as-of latest --no-archives");
    for _ in 0..2 {
        recover(&mut cluster).await?;
        says(&new, &all, 1, &["several clusters", "nothing was changed"])?;
    }
    run(&new, &format!("{all} --from-cluster {old}"))?;
    ensure!(!run(&new, "user list")?.contains("ada"));
    Ok(())
}

/// `shop` has its last commit while the clock is ahead, so its own files show no step back.
#[tokio::test(flavor = "multi_thread")]
async fn a_corrected_clock_is_noticed_for_an_idle_database() -> Result<()> {
    let clock = Clock::new()?;
    let (mut cluster, destination) = start_with_shop(clock.options(), &[1]).await?;
    clock.set(&cluster, Some("day-ahead"))?;
    insert(&cluster, "shop", [2]).await?;
    settle(&cluster).await?;
    clock.set(&cluster, None)?;
    // This command waits until the destination has a new manifest.
    run(&cluster, "cluster name production")?;
    let time = moment().await;
    cluster.kill(1)?;

    let new = Cluster::start(1).await?;
    let restore = format!("restore shop {destination} --as-of {time}");
    says(&new, &restore, 1, &["clock was set back", "--as-of 2", "--as-of 3"]).map(drop)
}

/// The mistake is made while the clock is behind, so it seems to be older than the noted time.
#[tokio::test(flavor = "multi_thread")]
async fn a_commit_by_a_slow_clock_does_not_pass_for_an_earlier_one() -> Result<()> {
    let clock = Clock::new()?;
    let (cluster, _) = start_with_shop(clock.options(), &[1]).await?;
    settle(&cluster).await?;
    let time = moment().await;
    clock.set(&cluster, Some("day-behind"))?;
    insert(&cluster, "shop", [2]).await?;
    settle(&cluster).await?;
    clock.set(&cluster, None)?;

    let restore = format!("restore shop --as-of {time} --into before");
    says(&cluster, &restore, 1, &["clock was set back", "--as-of 2", "--as-of 3"]).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_timeline_from_before_a_recovery_does_not_stand_for_a_lost_one() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    settle(&old).await?;
    recover(&mut old).await?;
    insert(&old, "shop", [2]).await?;
    settle(&old).await?;
    let id = id_of(&old)?;
    old.kill(1)?;
    for file in files(&destination)?.iter().filter(|it| it.to_string_lossy().contains(&id)) {
        fs::remove_file(file)?;
    }

    let new = Cluster::start(1).await?;
    let said =
        says(&new, &format!("restore shop {destination} --as-of latest"), 1, &["outdated", &id])?;
    run(&new, &format!("restore shop {destination} {}", option(&said, "shop of")?))?;
    assert_eq!(rows(&new, "shop").await?, [1]);
    Ok(())
}

/// Versions begin again after a replacement, and the new database passes one without an archive.
#[tokio::test(flavor = "multi_thread")]
async fn a_version_in_a_gap_is_not_taken_from_a_replaced_database() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1, 2, 3]).await?;
    run(&cluster, "restore shop --as-of 1 --replace")?;
    settle(&cluster).await?;
    run(&cluster, "archive off shop")?;
    insert(&cluster, "shop", [7, 8, 9]).await?;
    run(&cluster, &format!("archive on shop {destination}"))?;

    says(&cluster, "restore shop --as-of 3 --replace", 1, &["only an earlier database shop"])?;
    assert_eq!(rows(&cluster, "shop").await?, [7, 8, 9]);
    Ok(())
}

/// A merged segment has a commit, and the index of the log's end. That must not pass for a lost
/// commit.
#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_just_after_a_merge_has_lost_nothing() -> Result<()> {
    let (mut cluster, destination) = start_with_shop(Options::new(1), &[]).await?;
    settle(&cluster).await?;
    insert(&cluster, "shop", [1]).await?;
    let mut http = http(&cluster);
    wait_for("a merge", async || {
        let before = files(&destination)?.len();
        http.ok("POST /db/shop/archive", "").await?;
        Ok((files(&destination)?.len() < before).then_some(()))
    })
    .await?;

    recover(&mut cluster).await?;
    run(&cluster, "restore shop --as-of latest --into copy")?;
    assert_eq!(rows(&cluster, "copy").await?, [1]);
    Ok(())
}

/// The timeline of a dropped database outlasts `off` and `on`, and is never ignored when it is
/// named.
#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_timeline_stays_listed_and_must_fit_the_time() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1, 2]).await?;
    run(&cluster, "database drop shop")?;
    create(&cluster, "shop", []).await?;
    settle(&cluster).await?;
    let said = says(&cluster, "restore shop --as-of latest", 1, &["dropped or replaced"])?;
    let line = option(&said, "then it was dropped")?.split(' ').nth(1).context("a timeline")?;

    let all =
        format!("restore --all {destination} --replace --line {line} --as-of {}", moment().await);
    says(&cluster, &all, 1, &[&format!("--line {line} does not have")])?;

    run(&cluster, "archive off shop")?;
    run(&cluster, &format!("archive on shop {destination}"))?;
    says(&cluster, "history shop --mode csv", 0, &[&format!("dropped,{line}")]).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn no_older_backup_stands_in_for_a_broken_link() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&cluster, &format!("backup shop {destination}"))?;
    let backups = Path::new(&destination).join("shop");
    let later = file_names(&backups)?.pop().context("a backup")?.replace("-v", "-v9");
    std::os::unix::fs::symlink(cluster.scratch("unmounted"), backups.join(&later))?;
    says(&cluster, &format!("restore shop {destination} --replace"), 1, &[&later]).map(drop)
}
