//! An archive that is called good must be good, also when its database has had no write for months.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{printed, run, warned};
use cluster_tests::{Cluster, Options, file_names, wait_for};
use serde_json::{Value, json};

use super::{
    Minio, NO_CLUSTER, SECOND, TABLE, ends, kill_leader, quire_with, refused_at_last, restore,
    start,
};
use crate::backup::backups::store::{DESTINATION, Store};
use crate::protocols::Http;

const ROW: &str = "INSERT INTO t(x) VALUES('a')";

/// Returns all files below `dir`.
fn files_in(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for path in file_names(dir)?.into_iter().map(|name| dir.join(name)) {
        if path.is_dir() {
            files.extend(files_in(&path)?);
        } else {
            files.push(path);
        }
    }
    Ok(files)
}

fn files_with(archive: &str, part: &str) -> Result<Vec<PathBuf>> {
    let has_part = |path: &PathBuf| path.to_string_lossy()[archive.len()..].contains(part);
    Ok(files_in(Path::new(archive))?.into_iter().filter(has_part).collect())
}

fn remove_files_with(archive: &str, part: &str) -> Result<()> {
    let files = files_with(archive, part)?;
    ensure!(!files.is_empty(), "no file has {part}");
    Ok(files.iter().try_for_each(fs::remove_file)?)
}

async fn status_of(cluster: &Cluster, database: &str) -> Result<Value> {
    let mut http = Http::plain(cluster.address(cluster.wait_for_leader().await?));
    let all = http.ok("GET /archives", "").await?["archives"].take();
    let own = all.as_array().into_iter().flatten().find(|it| it["database"] == database);
    own.cloned().context("it has no archive")
}

/// Waits for the gap without asking the archive to look at its files.
async fn wait_for_gap(cluster: &Cluster) -> Result<()> {
    let has_gap = |it: &Value| it["gaps"] != json!([]) && !it["version"].is_null();
    wait_for("a gap", async || Ok(status_of(cluster, "shop").await.ok().filter(has_gap))).await?;
    super::wait_for_warning(cluster, cluster.wait_for_leader().await?, "has a gap before").await
}

/// A cleaning job removes the files of an idle database. The leader must notice that by itself, or
/// the next wrong DELETE could not be undone.
#[tokio::test(flavor = "multi_thread")]
async fn an_idle_archive_that_loses_its_files_shows_a_gap_and_gets_a_backup() -> Result<()> {
    let (cluster, archive) = start(Options::new(1)).await?;
    run(&cluster, &["sql", "shop", ROW])?;
    run(&cluster, &["archive", "on", "shop", &archive, "--keep", "8s", "--yes"])?;
    run(&cluster, &["archive", "verify", "shop"])?;
    run(&cluster, &["archive", "status", "--strict"])?;

    remove_files_with(&archive, "_shop.")?;
    remove_files_with(&archive, "mark")?;
    wait_for_gap(&cluster).await?;
    ensure!(!cluster.quire(&["health", "--strict"])?.status.success());
    warned(&cluster.quire(&["archive", "status"])?, "the archive of shop has a gap before")?;
    refused_at_last(&cluster.quire(&["archive", "status", "--strict"])?, "with a warning: 1")?;

    run(&cluster, &["sql", "shop", "DELETE FROM t"])?;
    assert_eq!(restore(&cluster, "2", &[])?.1, 1);

    run(&cluster, &["archive", "off", "--all"])?;
    refused_at_last(&cluster.quire(&["archive", "status", "--strict"])?, "no database is archived")
}

/// The files go while no leader looks, or only some of them go. Each such loss is a gap.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_finds_each_kind_of_loss() -> Result<()> {
    for lost in ["_shop.", "_shop.db.", "_shop.log.", "_2_3_"] {
        let (mut cluster, archive) = start(Options::new(1)).await?;
        let mut http = Http::plain(cluster.address(1));
        for _ in 0..3 {
            http.rows("shop", ROW).await?;
            http.ok("POST /db/shop/archive", "").await?;
        }
        cluster.kill(1)?;
        let mut files = files_with(&archive, "_shop.")?;
        files.retain(|path| path.to_string_lossy().contains(lost));
        files.iter().try_for_each(fs::remove_file)?;

        cluster.restart(1)?;
        wait_for_gap(&cluster).await.context(lost)?;
        assert_eq!(restore(&cluster, "latest", &[])?.1, 3, "{lost}");
    }
    Ok(())
}

/// The backup of an idle database is gone, and the next look is an hour away. A drop must not take
/// the only copy.
#[tokio::test(flavor = "multi_thread")]
async fn a_drop_first_replaces_a_lost_backup() -> Result<()> {
    let (cluster, archive) = start(Options::new(1)).await?;
    run(&cluster, &["sql", "shop", ROW])?;
    run(&cluster, &["archive", "verify", "shop"])?;
    remove_files_with(&archive, "_shop.")?;
    run(&cluster, &["database", "drop", "shop"])?;
    assert_eq!(restore(&cluster, "latest", &[])?.1, 1);
    Ok(())
}

/// A script runs `archive on` before a migration. It must not be told of a backup that is gone.
#[tokio::test(flavor = "multi_thread")]
async fn turning_on_again_replaces_a_lost_backup() -> Result<()> {
    for what in ["shop", "--all"] {
        let (cluster, archive) = start(Options::new(1)).await?;
        run(&cluster, &["sql", "shop", ROW])?;
        run(&cluster, &["archive", "verify", "shop"])?;
        remove_files_with(&archive, "_shop.")?;
        warned(&cluster.quire(&["archive", "on", what, &archive])?, "shop has a gap")?;
        run(&cluster, &["sql", "shop", "DELETE FROM t"])?;
        assert_eq!(restore(&cluster, "2", &[])?.1, 1, "{what}");
    }
    Ok(())
}

/// The operator changes the key, sees `verify shop` pass, and throws the old key away.
/// `restore --all` must then work with the new key alone, also for the users and settings.
#[tokio::test(flavor = "multi_thread")]
async fn the_newest_key_restores_an_idle_cluster() -> Result<()> {
    let (mut old, archive) = start(Options::new(1)).await?;
    let keys = ["first.key", "second.key"].map(|name| old.scratch(name));
    run(&old, &["sql", "shop", ROW])?;
    for key in &keys {
        let public = run(&old, &["backup", "keygen", key])?;
        let changed = old.quire(&["backup", "encrypt", public.trim()])?;
        ensure!(warned(&changed, "warning").is_err() && changed.status.success(), "{changed:?}");
    }

    // The next leader reads from the files that nothing is due.
    let backups = files_with(&archive, ".db.zst.age")?.len();
    kill_leader_of_one(&mut old).await?;
    for name in ["shop", "_quire"] {
        let is_checked = |it: &Value| it["has_current_keys"] == true;
        wait_for("a look", async || Ok(status_of(&old, name).await.ok().filter(is_checked)))
            .await?;
    }
    assert_eq!((backups, files_with(&archive, ".db.zst.age")?.len()), (4, 4));

    for name in ["_quire", "--all"] {
        let checked = old.quire(&["archive", "verify", name, "--identity", &keys[1]])?;
        refused_at_last(&checked, "has faults")?;
        let said = String::from_utf8_lossy(&checked.stderr);
        ensure!(said.contains("some files of _quire need another key"), "{said}");
        let checked = old.quire(&["archive", "verify", name, "--identity", &keys[0]])?;
        let said = String::from_utf8_lossy(&checked.stderr);
        ensure!(said.contains("this key cannot restore _quire"), "{said}");
    }
    old.kill_all()?;

    let new = Cluster::start(1).await?;
    let all = ["restore", "--all", &archive, "--as-of", "latest", "--no-archives", "--identity"];
    let forgotten = new.quire(&all[..all.len() - 1])?;
    let said = String::from_utf8_lossy(&forgotten.stderr);
    ensure!(!forgotten.status.success() && said.matches("--identity").count() == 1, "{said}");
    run(&new, &[&all[..], &[&keys[1]]].concat())?;
    assert_eq!(Http::plain(new.address(1)).rows("shop", "SELECT x FROM t").await?, json!([["a"]]));
    Ok(())
}

async fn kill_leader_of_one(cluster: &mut Cluster) -> Result<()> {
    cluster.kill(1)?;
    cluster.restart(1)?;
    cluster.wait_for_leader().await.map(drop)
}

/// Sound archives are not enough. `verify` must fail if a database or the users have no files at
/// all.
#[tokio::test(flavor = "multi_thread")]
async fn a_whole_destination_is_verified_with_its_users_and_settings() -> Result<()> {
    let (mut cluster, archive) = start(Options::new(1)).await?;
    run(&cluster, &["sql", "books", TABLE])?;
    warned(&cluster.quire(&["archive", "verify", "--all"])?, "not archived to")?;
    run(&cluster, &["archive", "on", "books", &archive])?;
    let checked = run(&cluster, &["archive", "verify", "--all", &archive])?;
    for name in ["shop", "books", "_quire"] {
        ensure!(checked.contains(&format!("can restore {name} from")), "{checked}");
    }
    ensure!(run(&cluster, &["history", "_quire"])?.contains("open"));
    cluster.kill_all()?;

    let verify =
        || quire_with(&[&["archive", "verify", "--all", &archive], &NO_CLUSTER[..]].concat(), &[]);
    let names_fault = |words: &str| {
        let output = verify()?;
        ensure!(String::from_utf8_lossy(&output.stderr).contains(words), "{words}: {output:?}");
        refused_at_last(&output, "has faults")
    };
    warned(&verify()?, "later commits may be missing")?;
    fs::write(files_with(&archive, "_shop.db.")?.first().context("no backup")?, "damaged")?;
    remove_files_with(&archive, "_books.")?;
    names_fault("_shop.db.zst")?;
    names_fault("archives books here, but it has no files")?;
    fs::write(files_with(&archive, "-facts.json")?.first().context("no manifest")?, "{")?;
    names_fault("-facts.json is damaged")?;
    remove_files_with(&archive, "-facts.json")?;
    names_fault("the destination has no list of the databases")?;
    remove_files_with(&archive, "__quire.")?;
    names_fault("the users and settings of the cluster")
}

/// A bucket charges for each request. At the default of 30 days, the leader looks once an hour, and
/// renews the files once in 540 looks. This counts both at a shorter time, for a whole destination.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn an_idle_archive_makes_at_most_ten_requests_an_hour() -> Result<()> {
    let store = Store::start().await?;
    let options = Options { environment: store.environment(), ..Options::new(1) };
    let cluster = Cluster::start_with(options).await?;
    run(&cluster, &["sql", "shop", TABLE])?;
    let count_for = async |time: Duration| {
        let before = store.bucket().requests;
        tokio::time::sleep(time).await;
        store.bucket().requests - before
    };

    run(&cluster, &["archive", "on", "shop", DESTINATION])?;
    // The manifest gets the first backup's version up to five seconds later.
    let is_idle = async || Ok((count_for(6 * SECOND).await == 0).then_some(()));
    wait_for("an idle archive", is_idle).await?;
    assert_eq!(count_for(5 * SECOND).await, 0, "requests between two looks");

    // Now there is a look every 2 s. Nothing is renewed or removed at one look in four, at least.
    run(&cluster, &["archive", "on", "shop", DESTINATION, "--keep", "8s", "--yes"])?;
    count_for(SECOND).await;
    let mut looks = Vec::new();
    for _ in 0..12 {
        looks.push(count_for(2 * SECOND).await);
    }
    let in_three_kept_times: usize = looks.iter().sum();
    let of_plain_look =
        looks.iter().copied().filter(|count| *count > 0).min().context("no look")?;
    let in_an_hour = of_plain_look as f64 + in_three_kept_times as f64 / (3.0 * 720.0);
    ensure!(in_an_hour <= 10.0, "{in_an_hour} requests an hour: {looks:?}");
    assert_eq!(status_of(&cluster, "shop").await?["gaps"], json!([]));
    Ok(())
}

/// Removes the objects of MinIO that are older than `age`. Its own rules count only whole days.
fn remove_by_age(minio: &Minio, age: Duration) -> Result<()> {
    let bucket = minio.dir.path().join("bucket");
    // Each object is a directory with this file. The cluster removes objects meanwhile.
    for file in files_in(&bucket).unwrap_or_default().iter().filter(|it| it.ends_with("xl.meta")) {
        let written = file.metadata().and_then(|it| it.modified());
        if written.is_ok_and(|at| at + age < SystemTime::now()) {
            let _ = fs::remove_dir_all(file.parent().context("no object")?);
        }
    }
    Ok(())
}

/// A bucket removes files at three times `--keep`. An idle database, the users and the mark must
/// outlast that. After a change of key and of leader, all must come back on new machines with only
/// the newest key.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs MinIO"]
async fn an_idle_cluster_outlasts_a_rule_that_removes_old_files() -> Result<()> {
    const DESTINATION: &str = "s3://bucket/idle";
    let keep = 6 * SECOND;
    let minio = Minio::prepare()?;
    let _server = minio.start().await?;
    let environment = minio.environment();
    let options = || Options { environment: environment.clone(), ..Options::new(3) };

    let mut old = Cluster::start_with(options()).await?;
    let keys = ["old.key", "new.key"].map(|name| old.scratch(name));
    let old_public = run(&old, &["backup", "keygen", &keys[0]])?;
    let new_public = run(&old, &["backup", "keygen", &keys[1]])?;
    run(&old, &["backup", "encrypt", old_public.trim()])?;
    run(&old, &["sql", "shop", &format!("{TABLE}; {ROW}")])?;
    run(&old, &["user", "add", "ann", "--role", "shop=read"])?;
    let token = run(&old, &["user", "token", "ann"])?;
    // The users and settings must follow the shorter time too.
    run(&old, &["archive", "on", "shop", DESTINATION])?;
    run(&old, &["archive", "on", "shop", DESTINATION, "--keep", "6s", "--yes"])?;

    let idle_for = async |time: Duration| {
        let began = Instant::now();
        while began.elapsed() < time {
            remove_by_age(&minio, 3 * keep)?;
            tokio::time::sleep(SECOND / 4).await;
        }
        anyhow::Ok(())
    };
    idle_for(keep).await?;
    run(&old, &["backup", "encrypt", new_public.trim()])?;
    fs::remove_file(&keys[0])?;
    idle_for(3 * keep).await?;
    kill_leader(&mut old).await?;
    idle_for(4 * keep).await?;
    assert_eq!(ends(&old).await?, ["open"]);
    run(&old, &["archive", "status", "--strict"])?;
    old.kill_all()?;

    let new = Cluster::start_with(options()).await?;
    let rest = ["--identity", &keys[1], "--server", &new.servers()];
    for command in [&["archive", "verify", "--all"][..], &["restore", "--as-of", "latest", "--all"]]
    {
        printed(&quire_with(&[command, &[DESTINATION], &rest].concat(), &environment)?)?;
    }
    let mut http = Http::plain(new.address(new.wait_for_leader().await?));
    assert_eq!(http.ok("GET /encryption", "").await?["recipients"], json!([new_public.trim()]));
    assert_eq!(status_of(&new, "shop").await?["keep_seconds"], 6);
    let mut ann = http.with("authorization", &format!("Bearer {}", token.trim()));
    assert_eq!(ann.ok("GET /caller", "").await?["user"], "ann");
    assert_eq!(ann.rows("shop", "SELECT x FROM t").await?, json!([["a"]]));
    Ok(())
}
