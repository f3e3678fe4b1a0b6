//! A backup belongs to its cluster: for retention, and for restores.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{refused, run, warned};
use cluster_tests::{Cluster, file_names, wait_for};
use serde_json::Value;

use super::store::damage;
use super::{length_at, schedule, wait_for_alarm, wait_for_error, wait_for_success};
use crate::cli::import::integer;
use crate::protocols::Http;

const N: &str = "SELECT n FROM t";

async fn start_with_shop(n: i64) -> Result<Cluster> {
    let cluster = Cluster::start(1).await?;
    run(&cluster, &["sql", "--create", "shop", &format!("CREATE TABLE t AS SELECT {n} AS n")])?;
    Ok(cluster)
}

fn files(archive: &str, database: &str) -> Vec<String> {
    let names = file_names(&Path::new(archive).join(database)).unwrap_or_default().into_iter();
    names.filter(|it| it.ends_with(".zst")).map(|it| format!("{archive}/{database}/{it}")).collect()
}

/// Unlike `refused`, it allows a list before the error.
fn fails(cluster: &Cluster, arguments: &[&str], words: &str) -> Result<()> {
    let output = cluster.quire(arguments)?;
    let has_words = String::from_utf8_lossy(&output.stderr).contains(words);
    ensure!(output.status.code() == Some(1) && has_words, "expected `{words}`: {output:?}");
    Ok(())
}

fn header(file: &[u8]) -> Result<Value> {
    Ok(serde_json::from_slice(&file[8..4 + length_at(file, 4)?])?)
}

/// Changes the header of a backup to the one that Quire 0.14 writes.
fn remove_name(path: &str) -> Result<()> {
    let file = fs::read(path)?;
    let mut header = header(&file)?;
    header.as_object_mut().and_then(|it| it.remove("cluster")).context("a cluster")?;
    let json = header.to_string();
    let length = u32::try_from(json.len() + 4)?.to_le_bytes();
    let mut new = [&file[..4], &length, json.as_bytes()].concat();
    new.extend(crc32c::crc32c(&new).to_le_bytes());
    Ok(fs::write(path, [&new, &file[8 + length_at(&file, 4)?..]].concat())?)
}

/// A staging cluster gets the schedule of production. It must leave production's backups alone.
#[tokio::test(flavor = "multi_thread")]
async fn two_clusters_share_a_directory() -> Result<()> {
    let (first, second) = (start_with_shop(1).await?, Cluster::start(1).await?);
    let to = first.scratch("shared");
    run(&first, &["cluster", "name", "production"])?;
    run(&first, &["backup", "shop", &to])?;
    run(&first, &["backup", "shop", &to])?;
    let of_first = files(&to, "shop");
    run(&second, &["sql", "--create", "shop", "CREATE TABLE t AS SELECT 2 AS n"])?;
    schedule(&second, "shop", &to, "1h", "1")?;
    wait_for_success(&second).await?;
    warned(&second.quire(&["backup", "shop", &to, "--keep", "1"])?, "2 backups of shop stay")?;
    let all = files(&to, "shop");
    ensure!(all.len() == 3 && all[..2] == of_first, "{all:?}");

    // After a loss, a cluster's own backups are the empty ones. So they have no preference.
    fails(&second, &["restore", "--replace", "shop", &to], "the cluster production, with shop")?;
    run(&second, &["restore", "--replace", "shop", &to, "--from-cluster", "production"])?;
    assert_eq!(integer(&second, "shop", N).await?, 1);
    let third = Cluster::start(1).await?;
    fails(&third, &["restore", "shop", &to], "choose from --from-cluster")?;
    fails(&third, &["restore", "--all", &to], "choose from --from-cluster")?;
    fails(&third, &["restore", "--all", &to, "--from-cluster", "typo"], "none of typo")?;
    let listed = run(&third, &["backup", "list", &to, "--clusters", "--mode", "jsonl"])?;
    let oldest: Value = serde_json::from_str(listed.lines().next().context("a line")?)?;
    let name = oldest["cluster"].as_str().context("a cluster")?;
    run(&third, &["restore", "--all", &to, "--from-cluster", name])?;
    assert_eq!(integer(&third, "shop", N).await?, 1);

    run(&third, &["backup", "shop", &to, "--keep", "2", "--any-cluster"])?;
    let left = files(&to, "shop");
    ensure!(left.len() == 2 && left[0] == all[2], "{left:?}");
    Ok(())
}

/// A clock was behind for the last backup of `shop`, and that of `books` has rotted. Neither may
/// be replaced by an older one, and neither keeps the third database away.
#[tokio::test(flavor = "multi_thread")]
async fn an_ambiguous_backup_is_named_and_the_others_are_restored() -> Result<()> {
    let old = start_with_shop(1).await?;
    let to = old.scratch("backups");
    for name in ["books", "stock"] {
        run(&old, &["sql", "--create", name, "CREATE TABLE t AS SELECT 7 AS n"])?;
    }
    run(&old, &["backup", "--all", &to])?;
    run(&old, &["sql", "shop", "UPDATE t SET n = 2"])?;
    let last = format!("{to}/shop/2020-01-01T000000Z-v2.db.zst");
    run(&old, &["backup", "shop", &last])?;
    let books = files(&to, "books").remove(0);
    let mut bytes = fs::read(&books)?;
    damage(&mut bytes);
    fs::write(&books, bytes)?;

    let new = Cluster::start(1).await?;
    fails(&new, &["restore", "shop", &to], &last)?;
    fails(&new, &["restore", "--all", &to, "--dry-run"], "1 database would be restored")?;
    assert_eq!(new.client()?.databases().await?.len(), 0);
    fails(&new, &["restore", "--all", &to], "1 database is restored, but not shop, books")?;
    assert_eq!(integer(&new, "stock", N).await?, 7);

    let planned = run(&new, &["restore", "stock", &last, "--replace", "--dry-run"])?;
    ensure!(planned.contains("stock: would replace its version"), "{planned}");
    assert_eq!(integer(&new, "stock", N).await?, 7);
    Ok(())
}

/// `shop` is dropped by mistake, a client creates it again, and the next backup is of that one.
#[tokio::test(flavor = "multi_thread")]
async fn the_backup_of_a_dropped_database_is_not_passed_over() -> Result<()> {
    let cluster = start_with_shop(1).await?;
    let to = cluster.scratch("backups");
    run(&cluster, &["sql", "shop", "UPDATE t SET n = 2"])?;
    run(&cluster, &["backup", "shop", &to])?;
    run(&cluster, &["database", "drop", "shop"])?;
    run(&cluster, &["sql", "--create", "shop", "CREATE TABLE t(n)"])?;
    run(&cluster, &["backup", "shop", &to])?;

    let dropped = files(&to, "shop").remove(0);
    fails(&cluster, &["restore", "--replace", "shop", &to], &dropped)?;
    // The client's migrations make the empty database larger than the dropped one.
    run(&cluster, &["sql", "shop", "CREATE TABLE more(n); CREATE INDEX by_n ON t(n)"])?;
    run(&cluster, &["backup", "shop", &to])?;
    fails(&cluster, &["restore", "--replace", "shop", &to], &dropped)?;

    run(&cluster, &["restore", "--replace", "shop", &dropped])?;
    run(&cluster, &["backup", "shop", &to])?;
    warned(
        &cluster.quire(&["restore", "--replace", "shop", &to])?,
        "an import or a restore has replaced",
    )?;
    assert_eq!(integer(&cluster, "shop", N).await?, 2);
    Ok(())
}

/// An upgraded cluster goes on removing its earlier backups. Those of another database stay, also
/// when this database's version has overtaken theirs.
#[tokio::test(flavor = "multi_thread")]
async fn backups_without_a_name_are_removed_only_by_their_own_history() -> Result<()> {
    let cluster = start_with_shop(1).await?;
    let [by_hand, planned, other] = ["hand", "planned", "other"].map(|it| cluster.scratch(it));
    let foreign = format!("{other}/shop/2026-01-01T000000Z-v2.db.zst");
    fs::create_dir_all(format!("{other}/shop"))?;
    fs::copy(sample("unnamed"), &foreign)?;
    warned(&cluster.quire(&["backup", "shop", &other, "--keep", "1"])?, "1 backups of shop stay")?;
    for _ in 0..2 {
        run(&cluster, &["sql", "shop", "UPDATE t SET n = n + 1"])?;
        for to in [&by_hand, &planned, &other] {
            run(&cluster, &["backup", "shop", to, "--keep", if *to == other { "1" } else { "9" }])?;
        }
    }
    let left = files(&other, "shop");
    ensure!(left.len() == 2 && left[0] == foreign, "{left:?}");

    let earlier = [files(&by_hand, "shop"), files(&planned, "shop")];
    earlier.iter().flatten().try_for_each(|file| remove_name(file))?;
    run(&cluster, &["backup", "shop", &by_hand, "--keep", "2"])?;
    schedule(&cluster, "shop", &planned, "1h", "2")?;
    wait_for_success(&cluster).await?;
    for (to, earlier) in [by_hand, planned].iter().zip(earlier) {
        let left = files(to, "shop");
        ensure!(left.len() == 2 && left[0] == earlier[1], "{left:?}");
    }
    Ok(())
}

fn sample(name: &str) -> String {
    format!("{}/data/backups/{name}.db.zst", env!("CARGO_MANIFEST_DIR"))
}

/// Quire 0.14 wrote the unnamed sample. It reads a new backup too, because the format's number is
/// the same.
#[tokio::test(flavor = "multi_thread")]
async fn the_stored_backups_are_restored() -> Result<()> {
    let cluster = start_with_shop(1).await?;
    let stored = file_names(Path::new(&sample("unnamed")).parent().context("a directory")?)?;
    ensure!(stored.contains(&"unnamed.db.zst".to_owned()), "{stored:?}");
    for name in stored.iter().filter_map(|name| name.strip_suffix(".db.zst")) {
        run(&cluster, &["backup", "verify", &sample(name)])?;
        run(&cluster, &["restore", name, &sample(name)])?;
        assert_eq!(integer(&cluster, name, "SELECT sum(price) FROM item").await?, 7);
    }
    let new = cluster.scratch("new.zst");
    run(&cluster, &["backup", "shop", &new])?;
    assert_eq!(header(&fs::read(new)?)?["format"], 1);
    Ok(())
}

/// The newer of two backups rots on its disk. It must not push out the older one.
#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_backup_does_not_count_as_kept() -> Result<()> {
    let cluster = start_with_shop(1).await?;
    let to = cluster.scratch("rotting");
    run(&cluster, &["backup", "shop", &to])?;
    run(&cluster, &["backup", "shop", &to])?;
    let earlier = files(&to, "shop");
    let mut bytes = fs::read(&earlier[1])?;
    damage(&mut bytes);
    fs::write(&earlier[1], bytes)?;
    refused(&cluster.quire(&["restore", "--replace", "shop", &to])?, "is damaged")?;
    run(&cluster, &["backup", "shop", &to, "--keep", "2"])?;
    let left = files(&to, "shop");
    ensure!(left.len() == 2 && left[0] == earlier[0] && left[1] != earlier[1], "{left:?}");

    // A file with a damaged header may be this cluster's newest, so no older one is restored.
    fs::write(&left[1], "rotten")?;
    refused(&cluster.quire(&["restore", "--replace", "shop", &to])?, "damaged at byte 0")
}

/// As a second schedule, `/x//bk` would remove the backups of `/x/bk`.
#[tokio::test(flavor = "multi_thread")]
async fn a_destination_is_one_however_it_is_spelled() -> Result<()> {
    let cluster = start_with_shop(1).await?;
    let [to, link] = ["place", "link"].map(|name| cluster.scratch(name));
    schedule(&cluster, "shop", &to, "1h", "48")?;
    std::os::unix::fs::symlink(&to, &link)?;
    let spellings = [to.replace('/', "//"), format!("{to}/./"), format!("{to}/../place"), link];
    for (keep, spelling) in (50..).zip(&spellings) {
        schedule(&cluster, "shop", spelling, "1h", &keep.to_string())?;
        let all = cluster.client()?.schedules().await?;
        let all: Vec<_> = all.iter().map(|it| &it.schedule).collect();
        ensure!(all.len() == 1 && all[0].keep == keep && all[0].destination.to_string() == to);
        let add = ["backup", "schedule", "add", "--all", spelling, "--every", "1h", "--keep", "1"];
        refused(&cluster.quire(&add)?, "has this destination")?;
    }
    run(&cluster, &["backup", "schedule", "remove", "shop", &spellings[3]])?;
    ensure!(cluster.client()?.schedules().await?.is_empty());
    Ok(())
}

/// An old client may create an empty database under a name that has a schedule. A run then writes
/// no file, and must not count as a success.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_schedule_follows_a_renaming_and_fails_without_a_file() -> Result<()> {
    let cluster = start_with_shop(1).await?;
    let to = cluster.scratch("renamed");
    schedule(&cluster, "shop", &to, "1h", "3")?;
    wait_for_success(&cluster).await?;
    run(&cluster, &["database", "rename", "shop", "store"])?;
    wait_for("a backup under the new name", async || Ok(files(&to, "store").pop())).await?;
    assert_eq!(wait_for_success(&cluster).await?.schedule.database.to_string(), "store");
    run(&cluster, &["backup", "schedule", "remove", "shop", &to])?;

    run(&cluster, &["database", "drop", "store"])?;
    let dropped = std::time::UNIX_EPOCH.elapsed()?.as_secs_f64();
    run(&cluster, &["database", "create", "store"])?;
    schedule(&cluster, "store", &to, "1s", "1")?;
    wait_for_error(&cluster, "the database store is empty").await?;
    refused(&cluster.quire(&["backup", "schedule", "list"])?, "no backup was made")?;
    wait_for_alarm(&cluster, true).await?;
    let health = run(&cluster, &["health"])?;
    ensure!(health.contains("warning: the backup schedule for store fails"), "{health}");
    let metrics = Http::plain(cluster.address(1)).send("GET /metrics", "").await?.text();
    let series = "quire_backup_last_success_timestamp_seconds{database=\"store\"} ";
    let time = metrics.lines().find_map(|line| line.strip_prefix(series)?.parse::<f64>().ok());
    ensure!(time.is_some_and(|time| time <= dropped), "{metrics}");
    run(&cluster, &["backup", "schedule", "remove", "store", &to])?;
    wait_for_alarm(&cluster, false).await?;
    schedule(&cluster, "--all", &to, "1h", "1")?;
    wait_for_error(&cluster, "no database has content").await?;
    assert_eq!(files(&to, "store").len(), 1);
    Ok(())
}

/// An operator drops a database whose schedule fails, and later makes another with its name.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_schedule_waits_for_its_dropped_database() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let to = cluster.scratch("backups");
    run(&cluster, &["database", "create", "shop"])?;
    schedule(&cluster, "shop", &to, "1s", "9")?;
    wait_for_alarm(&cluster, true).await?;

    let dropped = cluster.quire(&["database", "drop", "shop"])?;
    ensure!(dropped.status.success() && dropped.stderr.is_empty(), "{dropped:?}");
    wait_for_alarm(&cluster, false).await?;
    run(&cluster, &["backup", "schedule", "list"])?;
    let metrics = Http::plain(cluster.address(1)).send("GET /metrics", "").await?.text();
    ensure!(!metrics.contains("timestamp_seconds{database=\"shop\"}"), "{metrics}");

    run(&cluster, &["sql", "--create", "shop", "CREATE TABLE t(n)"])?;
    wait_for("a backup of the new one", async || Ok(files(&to, "shop").pop())).await.map(drop)
}

/// A cleanup by age has emptied one directory, and another is on a volume that is not mounted.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_whose_backups_are_gone_is_named() -> Result<()> {
    let cluster = start_with_shop(1).await?;
    let to = cluster.scratch("backups");
    run(&cluster, &["backup", "shop", &to])?;
    run(&cluster, &["sql", "shop", "UPDATE t SET n = 2"])?;
    fs::create_dir(format!("{to}/books"))?;
    std::os::unix::fs::symlink(cluster.scratch("volume"), format!("{to}/stock"))?;

    for name in ["books", "stock"] {
        fails(&cluster, &["restore", "--all", "--replace", &to], &format!("{name} has no backup"))?;
    }
    assert_eq!(integer(&cluster, "shop", N).await?, 1);
    Ok(())
}
