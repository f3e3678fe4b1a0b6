//! Continuous archives, as an operator uses them. `quire-backup` tests their files.

mod commits;
mod renewal;
mod settings;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::refused_at_last;
use cluster_tests::commands::{printed, run, warned};
use cluster_tests::tier::size;
use cluster_tests::{Cluster, Options, file_names, free_address, wait_for};
use parking_lot::Mutex;
use quire_client::Client;
use quire_store::pages::page_hash;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use serde_json::{Value, json};

use crate::backup::backups::store::environment;
use crate::backup::restores::settle;
use crate::cli::import::{integer, state};
use crate::protocols::Http;

const TABLE: &str = "CREATE TABLE t(id INTEGER PRIMARY KEY, x)";
const SECOND: Duration = Duration::from_secs(1);

/// An address at which no cluster answers.
const NO_CLUSTER: [&str; 2] = ["--server", "127.0.0.1:1"];

fn quire_with(arguments: &[&str], environment: &[(String, String)]) -> Result<Output> {
    Ok(cluster_tests::commands::quire()?.args(arguments).envs(environment.to_vec()).output()?)
}

fn show(time: SystemTime) -> String {
    humantime::format_rfc3339_millis(time).to_string()
}

/// Starts a cluster that archives `shop` in a directory. Returns that too.
async fn start(options: Options) -> Result<(Cluster, String)> {
    let cluster = Cluster::start_with(options).await?;
    let archive = cluster.scratch("archive");
    run(&cluster, &["sql", "shop", TABLE])?;
    run(&cluster, &["archive", "on", "shop", &archive])?;
    Ok((cluster, archive))
}

async fn kill_leader(cluster: &mut Cluster) -> Result<()> {
    let leader = cluster.wait_for_leader().await?;
    cluster.kill(leader)?;
    cluster.wait_for_leader().await?;
    cluster.restart(leader)
}

/// What the only writer of a database has seen.
#[derive(Default)]
struct Seen {
    digests: BTreeMap<u64, u128>,
    /// For each row: when its first attempt began, and when it was acknowledged.
    rows: Vec<(SystemTime, SystemTime)>,
}

async fn write(client: &Client, seen: &Mutex<Seen>, bytes: u32) -> Result<()> {
    let (began, id, shop) =
        (SystemTime::now(), seen.lock().rows.len() as i64, client.database("shop"));
    let insert = "INSERT OR IGNORE INTO t VALUES(?, randomblob(?))";
    wait_for("a write", async || Ok(shop.execute(insert, (id, bytes)).await.ok())).await?;
    seen.lock().rows.push((began, SystemTime::now()));
    let digest = wait_for("a digest", async || Ok(client.digest("shop", false).await.ok())).await?;
    seen.lock().digests.insert(digest.version, digest.value());
    Ok(())
}

/// Restores into a file. Returns its digest, and its number of rows.
fn restore(
    cluster: &Cluster,
    as_of: &str,
    environment: &[(String, String)],
) -> Result<(u128, usize)> {
    let (file, servers) = (cluster.scratch("past.db"), cluster.servers());
    printed(&quire_with(
        &["restore", "shop", "--as-of", as_of, "--file", &file, "--server", &servers],
        environment,
    )?)?;
    let pages = fs::read(&file)?;
    let digest =
        pages.chunks(4096).zip(1..).fold(0, |sum, (page, number)| sum ^ page_hash(number, page));
    let count = |row: &rusqlite::Row<'_>| row.get::<_, u32>(0);
    let rows = rusqlite::Connection::open(&file)?.query_row("SELECT count(*) FROM t", [], count)?;
    fs::remove_file(file)?;
    Ok((digest, rows as usize))
}

/// Restores `count` versions and a quarter as many times, all over the history.
fn check(
    cluster: &Cluster,
    seen: &Seen,
    count: usize,
    environment: &[(String, String)],
) -> Result<()> {
    let (versions, rows) = (Vec::from_iter(&seen.digests), &seen.rows);
    let spread = |turn: usize, among: usize| (turn * 2_654_435_761 + among - 1) % among;
    for turn in 0..count {
        let (version, digest) = versions[spread(turn, versions.len())];
        assert_eq!(
            restore(cluster, &version.to_string(), environment)?.0,
            *digest,
            "version {version}"
        );
    }
    for turn in 0..count / 4 {
        let time = rows[spread(turn, rows.len())].1;
        let least = rows.iter().filter(|(_, acknowledged)| *acknowledged + SECOND <= time).count();
        let most = rows.iter().filter(|(began, _)| *began < time + SECOND).count();
        let found = restore(cluster, &show(time), environment)?.1;
        ensure!(
            (least..=most).contains(&found),
            "{found} rows at {}, not {least} to {most}",
            show(time)
        );
    }
    Ok(())
}

/// Returns how each span of `shop` ends.
async fn ends(cluster: &Cluster) -> Result<Vec<Value>> {
    let mut http = Http::plain(cluster.address(cluster.wait_for_leader().await?));
    http.ok("POST /db/shop/archive", "").await?;
    let spans = http.ok("GET /db/shop/archive", "").await?["spans"].take();
    Ok(spans.as_array().context("spans")?.iter().map(|span| span["end"].clone()).collect())
}

async fn wait_for_warning(cluster: &Cluster, id: usize, words: &str) -> Result<()> {
    let mut http = Http::plain(cluster.address(id));
    let has_words = |reply: crate::protocols::Reply| reply.text().find(words);
    wait_for(words, async || Ok(http.send("GET /cluster", "").await.ok().and_then(has_words)))
        .await
        .map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn each_version_and_time_comes_back_after_kills() -> Result<()> {
    let (mut cluster, _) = start(Options::new(3)).await?;
    let (client, seen) = (cluster.client()?, Arc::new(Mutex::new(Seen::default())));
    let (stop, mut stopped) = tokio::sync::oneshot::channel::<()>();
    let noted = seen.clone();
    let writer = std::thread::spawn(move || {
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            while stopped.try_recv().is_err() {
                // One delta is too large for one log entry.
                let bytes = if noted.lock().rows.len() == 150 { 5_000_000 } else { 300 };
                write(&client, &noted, bytes).await?;
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            anyhow::Ok(())
        })
    });
    for round in 1..=4 {
        wait_for("more rows", async || Ok((seen.lock().rows.len() > 60 * round).then_some(())))
            .await?;
        match round {
            1 | 2 => kill_leader(&mut cluster).await?,
            3 => {
                cluster.kill_all()?;
                (1..=3).try_for_each(|id| cluster.restart(id))?;
            }
            _ => {}
        }
    }
    let _ = stop.send(());
    writer.join().expect("the writer has panicked")?;
    assert_eq!(ends(&cluster).await?, ["open"]);
    check(&cluster, &seen.lock(), size(20, 100, 100), &[])?;
    run(&cluster, &["archive", "verify", "shop"]).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_table_and_a_dropped_database_come_back() -> Result<()> {
    let (cluster, archive) = start(Options::new(1)).await?;
    let rows = async |name| integer(&cluster, name, "SELECT count(*) FROM t").await;
    run(&cluster, &["sql", "shop", "INSERT INTO t VALUES(1, 'a'), (2, 'b')"])?;
    run(&cluster, &["sql", "shop", "DROP TABLE t"])?;
    let listed = run(&cluster, &["history", "shop", "--mode", "csv"])?;
    ensure!(listed.lines().any(|it| it.contains(",3,") && it.contains(",schema,")), "{listed}");
    let past = ["sql", "--as-of", "2", "--mode", "csv", "shop"];
    let read = run(&cluster, &[&past[..], &["SELECT reverse(group_concat(x)) x FROM t"]].concat())?;
    ensure!(read.contains("b,a"), "{read}");
    refused_at_last(
        &cluster.quire(&[&past[..], &["DELETE FROM t"]].concat())?,
        "cannot be changed",
    )?;
    refused_at_last(&cluster.quire(&["restore", "shop", "--as-of", "2"])?, "use --replace")?;
    refused_at_last(
        &cluster.quire(&["restore", "shop", "--as-of", "9", "--into", "x"])?,
        "to version 3 at",
    )?;
    run(&cluster, &["restore", "shop", "--as-of", "2", "--into", "before"])?;
    run(&cluster, &["restore", "shop", "--as-of", "2", "--replace"])?;
    assert_eq!((rows("before").await?, rows("shop").await?), (2, 2));

    // The restored database has inherited the archive, and keeps it under a new name.
    assert_eq!(ends(&cluster).await?, ["dropped", "open"]);
    run(&cluster, &["sql", "shop", "INSERT INTO t VALUES(3, 'c')"])?;
    refused_at_last(
        &cluster.quire(&["restore", "shop", "--as-of", "2", "--into", "x"])?,
        "choose from --line",
    )?;
    run(&cluster, &["database", "rename", "shop", "store"])?;
    run(&cluster, &["sql", "store", "INSERT INTO t VALUES(4, 'd')"])?;
    let digest = state(&cluster, "store").await?.2;
    run(&cluster, &["database", "drop", "store"])?;
    run(&cluster, &["restore", "store", "--as-of", "latest"])?;
    assert_eq!((rows("store").await?, state(&cluster, "store").await?.2), (4, digest));

    for name in ["store", "shop"] {
        run(&cluster, &["archive", "off", name])?;
    }
    assert_eq!(run(&cluster, &["archive", "status", "--mode", "jsonl"])?, "");
    let file = cluster.scratch("store.db");
    let alone = ["restore", "store", &archive, "--as-of", "latest", "--file", &file];
    warned(&quire_with(&[&alone[..], &NO_CLUSTER].concat(), &[])?, "was turned off after version 1")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_two_databases_had_never_gives_the_wrong_one() -> Result<()> {
    let (cluster, archive) = start(Options::new(1)).await?;
    run(&cluster, &["sql", "next", TABLE])?;
    run(&cluster, &["archive", "on", "next", &archive])?;
    for (name, x) in [("shop", "old"), ("shop", "old"), ("next", "new")] {
        run(&cluster, &["sql", name, &format!("INSERT INTO t(x) VALUES('{x}')")])?;
    }
    // A commit has its time to 10 ms.
    let pause = async || {
        tokio::time::sleep(SECOND / 10).await;
        let now = show(SystemTime::now());
        tokio::time::sleep(SECOND / 10).await;
        now
    };
    let before = pause().await;
    run(&cluster, &["database", "rename", "shop", "prev"])?;
    run(&cluster, &["history", "prev"])?;
    let between = pause().await;
    run(&cluster, &["database", "rename", "next", "shop"])?;
    run(&cluster, &["history", "prev"])?;

    let read = |as_of: &str| cluster.quire(&["sql", "--as-of", as_of, "shop", "SELECT x FROM t"]);
    refused_at_last(&read("2")?, "fits several histories")?;
    refused_at_last(&read("3")?, "fits only a database that was renamed")?;
    refused_at_last(&read(&between)?, "fits several histories")?;
    let (then, now) = (read(&before)?, read("latest")?);
    warned(&then, "this shop was renamed to prev")?;
    ensure!(printed(&then)?.contains("old") && printed(&now)?.contains("new"), "{then:?} {now:?}");

    let all = ["restore", "--all", &archive, "--as-of", &before, "--no-archives", "--replace"];
    let all = cluster.quire(&all)?;
    warned(&all, "this next was renamed to shop")?;
    ensure!(!String::from_utf8_lossy(&all.stderr).contains("left out"), "{all:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_archive_that_has_moved_does_not_pass_for_complete() -> Result<()> {
    let (cluster, first) = start(Options::new(1)).await?;
    let second = cluster.scratch("second");
    run(&cluster, &["archive", "off", "shop"])?;
    run(&cluster, &["archive", "on", "shop", &second])?;
    refused_at_last(
        &cluster.quire(&["restore", "shop", &first, "--as-of", "latest", "--replace"])?,
        "outdated",
    )?;
    let output =
        cluster.quire(&["restore", "shop", &second, "--as-of", "latest", "--into", "b"])?;
    printed(&output)?;
    ensure!(warned(&output, "later commits may be missing").is_err(), "{output:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_cluster_names_a_missing_newest_file() -> Result<()> {
    let (cluster, archive) = start(Options::new(1)).await?;
    run(&cluster, &["sql", "shop", "INSERT INTO t VALUES(1, 'a')"])?;
    run(&cluster, &["archive", "verify", "shop"])?;
    let root = Path::new(&archive).join("_archive");
    let mut removed = Vec::new();
    for dir in file_names(&root)?.into_iter().filter(|it| root.join(it).is_dir()) {
        for file in file_names(&root.join(&dir))?
            .into_iter()
            .filter(|it| it.contains("_shop.") && !it.contains("_1_1_"))
        {
            fs::remove_file(root.join(&dir).join(&file))?;
            removed.push(file);
        }
    }
    let output = cluster.quire(&["archive", "verify", "shop"])?;
    let (out, said) =
        (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    ensure!(!output.status.success() && removed.iter().any(|it| said.contains(it)), "{output:?}");
    ensure!(out.contains("to version 1 at"), "{out}");
    // The leader has noticed it too, and makes a backup.
    let latest = wait_for("a backup", async || Ok(restore(&cluster, "latest", &[]).ok())).await?;
    assert_eq!(latest.1, 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_short_lived_database_reaches_its_archive() -> Result<()> {
    let (cluster, archive) = start(Options::new(1)).await?;
    let mut http = Http::plain(cluster.address(1));
    let latest = ["restore", "shop", "--as-of", "latest", "--replace"];
    let mut write_and_drop = async |id: usize| {
        run(&cluster, &latest)?;
        http.rows("shop", &format!("INSERT INTO t VALUES({id}, 'a')")).await?;
        http.send("DELETE /db/shop", "").await
    };
    for rows in 1..=3 {
        assert_eq!(write_and_drop(rows).await?.status, 200);
        assert_eq!(restore(&cluster, "latest", &[])?.1, rows);
    }

    take_away(&cluster, &archive).await?;
    run(&cluster, &["sql", "--create", "shop", TABLE])?;
    refused_at_last(&cluster.quire(&["database", "drop", "shop"])?, "may have no backup of shop")?;
    put_back(&archive)?;
    run(&cluster, &["database", "drop", "shop"])?;
    // The archive has that database too, so the last two dropped ones fit.
    let output = cluster.quire(&latest)?;
    refused_at_last(&output, "fits several histories")?;
    ensure!(String::from_utf8_lossy(&output.stderr).contains("or an outage"), "{output:?}");
    Ok(())
}

/// A mount point without its storage is an empty directory.
#[tokio::test(flavor = "multi_thread")]
async fn nothing_goes_into_an_empty_directory_in_the_place_of_the_archive() -> Result<()> {
    let (mut cluster, archive) = start(Options::new(3)).await?;
    let empty = cluster.scratch("empty");
    fs::create_dir(&empty)?;
    let exchange = || renameat_with(CWD, &archive, CWD, &empty, RenameFlags::EXCHANGE);
    run(&cluster, &["archive", "verify", "shop"])?;
    // A write that has just seen the mark would go into the other directory.
    settle(&cluster).await?;
    exchange()?;
    run(&cluster, &["sql", "shop", "INSERT INTO t VALUES(1, 'a')"])?;
    run(&cluster, &["database", "drop", "shop"])?;
    for kills in [false, true] {
        if kills {
            kill_leader(&mut cluster).await?;
        }
        let status =
            || refused_at_last(&cluster.quire(&["archive", "status"])?, "mount its storage");
        wait_for("an error", async || Ok(status().ok())).await?;
    }
    refused_at_last(&cluster.quire(&["history", "shop"])?, "mount its storage")?;
    assert_eq!(file_names(Path::new(&archive))?, [""; 0]);
    exchange()?;
    assert_eq!(restore(&cluster, "latest", &[])?.1, 1);
    assert_eq!(ends(&cluster).await?, ["dropped"]);

    run(&cluster, &["restore", "shop", "--as-of", "latest"])?;
    run(&cluster, &["archive", "verify", "shop"])?;
    exchange()?;
    run(&cluster, &["archive", "on", "shop", &archive])?;
    assert_eq!(restore(&cluster, "latest", &[])?.1, 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn off_and_on_makes_a_backup_and_only_a_flag_changes_the_kept_time() -> Result<()> {
    let (cluster, archive) = start(Options::new(1)).await?;
    let on = ["archive", "on", "shop", &archive, "--keep", "400d"];
    run(&cluster, &["sql", "other", TABLE])?;
    run(&cluster, &["archive", "on", "other", &archive])?;
    for lines in 2..=5 {
        run(&cluster, &["archive", "off", "shop"])?;
        run(&cluster, &on)?;
        assert_eq!(ends(&cluster).await?.len(), lines);
    }
    ensure!(run(&cluster, &on[..4])?.contains("for 400d"));
    ensure!(!cluster.quire(&[&on[..5], &["7"]].concat())?.status.success());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_database_expires() -> Result<()> {
    let (cluster, archive) = start(Options::new(1)).await?;
    run(&cluster, &["archive", "on", "shop", &archive, "--keep", "1s", "--yes"])?;
    refused_at_last(
        &cluster.quire(&["archive", "on", "shop", &cluster.scratch("other")])?,
        "turn that off first",
    )?;
    refused_at_last(&cluster.quire(&["archive", "on", "shop", "relative"])?, "absolute path")?;
    run(&cluster, &["database", "drop", "shop"])?;
    let status = || run(&cluster, &["archive", "status", "--mode", "jsonl"]);
    wait_for("the expiry", async || Ok(status()?.is_empty().then_some(()))).await?;
    refused_at_last(&cluster.quire(&["history", "shop", &archive])?, "has no archive of shop")
}

async fn wait_until_archived(http: &mut Http) -> Result<()> {
    let is_current = |it: &Value| it["lag_seconds"] == 0.0;
    wait_for("all archives", async || {
        let all = http.ok("GET /archives", "").await?["archives"].take();
        Ok(all.as_array().context("archives")?.iter().all(is_current).then_some(()))
    })
    .await
}

/// Puts a file in the place of the directory. Between two steps, an archiver could make a new one.
async fn take_away(cluster: &Cluster, archive: &str) -> Result<()> {
    wait_until_archived(&mut Http::plain(cluster.address(cluster.wait_for_leader().await?)))
        .await?;
    let aside = format!("{archive}-aside");
    fs::write(&aside, "")?;
    Ok(renameat_with(CWD, archive, CWD, &aside, RenameFlags::EXCHANGE)?)
}

fn put_back(archive: &str) -> Result<()> {
    let aside = format!("{archive}-aside");
    renameat_with(CWD, archive, CWD, &aside, RenameFlags::EXCHANGE)?;
    Ok(fs::remove_file(aside)?)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_waits_for_an_archive_up_to_its_limit() -> Result<()> {
    let options = Options::new(3).set("limits.log_keep_bytes", "64 KiB");
    let (mut cluster, archive) = start(options.set("limits.log_segment_bytes", "64 KiB")).await?;
    let (client, seen) = (cluster.client()?, Mutex::default());
    let write_away = async |cluster: &Cluster, count| {
        take_away(cluster, &archive).await?;
        for _ in 0..count {
            write(&client, &seen, 20_000).await?;
        }
        cluster.checkpoint("shop").await
    };
    write_away(&cluster, 30).await?;
    for id in cluster.all() {
        wait_for_warning(&cluster, id, "the archive of").await?;
    }
    refused_at_last(&cluster.quire(&["archive", "status"])?, "fails")?;
    kill_leader(&mut cluster).await?;
    write(&client, &seen, 1).await?;
    put_back(&archive)?;
    assert_eq!(ends(&cluster).await?, ["open"]);
    check(&cluster, &seen.lock(), 8, &[])?;

    write_away(&cluster, 200).await?;
    let log_bytes = |id| -> Result<u64> {
        let files = fs::read_dir(cluster.dir(id).join("log"))?;
        Ok(files.filter_map(|it| it.ok()?.metadata().ok()).map(|it| it.len()).sum())
    };
    for id in cluster.all() {
        wait_for("a purge", async || Ok((log_bytes(id)? < 3 << 20).then_some(()))).await?;
    }
    put_back(&archive)?;
    assert_eq!(ends(&cluster).await?, ["gap", "open"]);
    wait_for_warning(&cluster, 1, "has a gap before").await?;
    let metrics = Http::plain(cluster.address(1)).send("GET /metrics?leader", "").await?.text();
    ensure!(metrics.contains("quire_archive_gaps{database=\"shop\"} 1"), "{metrics}");
    let lost = show(seen.lock().rows[100].1);
    refused_at_last(
        &cluster.quire(&["restore", "shop", "--as-of", &lost, "--into", "x"])?,
        "does not have the time",
    )?;
    assert_eq!(restore(&cluster, "latest", &[])?.0, state(&cluster, "shop").await?.2);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_leader_that_began_with_a_snapshot_gets_the_entries_from_another_member() -> Result<()> {
    let options = Options::new(3).set("limits.log_keep_bytes", "64 KiB");
    let (mut cluster, archive) = start(options.set("limits.log_segment_bytes", "64 KiB")).await?;
    let (client, seen, away) =
        (cluster.client()?, Mutex::default(), crate::protocols::follower(&cluster).await?);
    cluster.kill(away)?;
    for is_away in [false, true] {
        if is_away {
            take_away(&cluster, &archive).await?;
        }
        for _ in 0..20 {
            write(&client, &seen, 20_000).await?;
        }
        cluster.checkpoint("shop").await?;
    }
    // By then, the leader has purged what the archive has.
    wait_for_warning(&cluster, cluster.wait_for_leader().await?, "s behind").await?;
    cluster.restart(away)?;
    wait_for("a snapshot", async || Ok(cluster.log(away).find("the snapshot is installed")))
        .await?;
    cluster.transfer(Some(away)).await?;
    put_back(&archive)?;
    assert_eq!(ends(&cluster).await?, ["open"]);
    check(&cluster, &seen.lock(), 8, &[])
}

#[tokio::test(flavor = "multi_thread")]
async fn an_encrypted_cluster_comes_back_from_nothing() -> Result<()> {
    let mut old = Cluster::start(1).await?;
    let [destination, key, other_key] =
        ["archive", "key", "other-key"].map(|name| old.scratch(name));
    let public = run(&old, &["backup", "keygen", &key])?;
    run(&old, &["backup", "keygen", &other_key])?;
    refused_at_last(&old.quire(&["backup", "encrypt", "age1wrong"])?, "begins with age1")?;
    run(&old, &["backup", "encrypt", &format!("{}\r", public.trim())])?;
    for name in ["shop", "books", "gone"] {
        run(&old, &["sql", name, TABLE])?;
        run(&old, &["archive", "on", name, &destination, "--keep", "7d"])?;
        run(&old, &["sql", name, "INSERT INTO t VALUES(1, randomblob(200000))"])?;
    }
    run(&old, &["database", "drop", "gone"])?;
    run(&old, &["archive", "off", "books"])?;
    run(&old, &["sql", "far", TABLE])?;
    run(&old, &["archive", "on", "far", &old.scratch("elsewhere")])?;
    run(
        &old,
        &["backup", "schedule", "add", "shop", &destination, "--every", "1h", "--keep", "1"],
    )?;
    run(&old, &["user", "add", "ann", "--role", "shop=read"])?;
    let token = run(&old, &["user", "token", "ann"])?;
    let client = old.client()?;
    wait_for("the schedule", async || {
        Ok(client.schedules().await?.pop().filter(|it| it.succeeded_ms > 0))
    })
    .await?;
    let (digest, admin) = (state(&old, "shop").await?.2, run(&old, &["access", "on"])?);
    let mut http =
        Http::plain(old.address(1)).with("authorization", &format!("Bearer {}", admin.trim()));
    wait_until_archived(&mut http).await?;
    old.kill_all()?;

    let root = Path::new(&destination).join("_archive");
    let mut files = Vec::new();
    for dir in file_names(&root)?
        .iter()
        .filter(|it| root.join(it).is_dir())
        .map(|it| root.join(it))
        .chain([Path::new(&destination).join("shop")])
    {
        files.extend(
            file_names(&dir)?.iter().filter(|it| !it.starts_with('.')).map(|it| dir.join(it)),
        );
    }
    for file in &files {
        ensure!(fs::read(file)?.starts_with(b"age-encryption.org/v1\n"), "{file:?}");
    }
    let environment = vec![("QUIRE_IDENTITY".to_owned(), key.clone())];
    let new = Cluster::start_with(Options { environment, ..Options::new(1) }).await?;
    refused_at_last(&new.quire(&["archive", "verify", "shop", &destination])?, "give --identity")?;
    let mistaken = [("QUIRE_IDENTITY".to_owned(), fs::read_to_string(&key)?)];
    for last in [destination.as_str(), "--help"] {
        let output = quire_with(&["archive", "verify", "shop", last], &mistaken)?;
        ensure!(!format!("{output:?}").contains("AGE-SECRET"), "{output:?}");
    }
    run(&new, &["archive", "verify", "shop", &destination, "--identity", &key])?;
    run(&new, &["restore", "shop", &destination, "--into", "nightly", "--identity", &key])?;
    assert_eq!(state(&new, "nightly").await?.2, digest);
    let all = ["restore", "--all", &destination, "--as-of", "latest", "--identity"];
    refused_at_last(&new.quire(&all[..5])?, "give its private key")?;
    refused_at_last(&new.quire(&[&all[..], &[&other_key]].concat())?, "for another key")?;
    let restored = new.quire(&[&all[..], &[&key]].concat())?;
    refused_at_last(&restored, "books: its archive here was turned off")?;
    let elsewhere = "far: it has no archive here. It was archived to";
    ensure!(String::from_utf8_lossy(&restored.stderr).contains(elsewhere));

    let as_user = |token: &str| {
        Http::plain(new.address(1)).with("authorization", &format!("Bearer {}", token.trim()))
    };
    assert_eq!(Http::plain(new.address(1)).send("GET /db", "").await?.status, 401);
    assert_eq!(as_user(&token).rows("shop", "SELECT length(x) FROM t").await?, json!([[200_000]]));
    let mut http = as_user(&admin);
    assert_eq!(http.ok("GET /db", "").await?["databases"], json!(["nightly", "shop"]));
    assert_eq!(http.ok("GET /encryption", "").await?["recipients"], json!([public.trim()]));
    assert_eq!(http.ok("GET /archives", "").await?["archives"][1]["keep_seconds"], 7 * 86_400);
    let has_run = |all: Value| all["schedules"][0]["succeeded_at"].as_u64();
    wait_for("the schedule", async || Ok(has_run(http.ok("GET /schedules", "").await?))).await?;
    http.ok("POST /db/shop/archive", "").await?;
    ensure!(
        files.iter().all(|file| file.exists()),
        "the new cluster has removed a file of the old one"
    );
    Ok(())
}

/// MinIO on a free port, with the bucket `bucket`.
struct Minio {
    dir: tempfile::TempDir,
    home: tempfile::TempDir,
    address: String,
}

impl Minio {
    fn prepare() -> Result<Minio> {
        let dir = tempfile::tempdir()?;
        fs::create_dir(dir.path().join("bucket"))?;
        Ok(Minio { dir, home: tempfile::tempdir()?, address: free_address()? })
    }

    fn environment(&self) -> Vec<(String, String)> {
        let mut environment = environment(&self.address);
        environment.push(("AWS_SECRET_ACCESS_KEY".to_owned(), "top-secret".to_owned()));
        environment
    }

    /// The server ends when the result is dropped.
    async fn start(&self) -> Result<tokio::process::Child> {
        let mut server = tokio::process::Command::new(cluster_tests::tools::minio()?);
        server.args(["server", "--quiet", "--address", &self.address]).arg(self.dir.path());
        server.env("HOME", self.home.path());
        server.envs([("MINIO_ROOT_USER", "key"), ("MINIO_ROOT_PASSWORD", "top-secret")]);
        server.envs([("MINIO_BROWSER", "off"), ("MINIO_UPDATE", "off")]);
        let child = server.stdin(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn()?;

        let mut http = Http::plain(&self.address);
        let is_ready = async || {
            let reply = http.send("GET /minio/health/cluster", "").await;
            Ok(reply.ok().filter(|reply| reply.status == 200))
        };
        wait_for("minio to be ready", is_ready).await?;
        Ok(child)
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs MinIO"]
async fn two_clusters_outlast_a_bucket_that_is_away_for_a_minute() -> Result<()> {
    let server = Minio::prepare()?;
    let mut minio = server.start().await?;
    let environment = server.environment();
    let mut all = Vec::new();
    for nodes in [3, 1] {
        let options = Options { environment: environment.clone(), ..Options::new(nodes) };
        let cluster = Cluster::start_with(options.set("limits.log_keep_bytes", "1 MiB")).await?;
        run(&cluster, &["sql", "shop", TABLE])?;
        run(&cluster, &["archive", "on", "shop", "s3://bucket/both"])?;
        all.push((cluster.client()?, cluster, Mutex::default()));
    }
    let began = std::time::Instant::now();
    for until in [20, 50, 80, 85] {
        while began.elapsed().as_secs() < until {
            for (client, _, seen) in &all {
                write(client, seen, 3000).await?;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        match until {
            20 => minio.kill().await?,
            50 => kill_leader(&mut all[0].1).await?,
            80 => minio = server.start().await?,
            _ => {}
        }
    }
    for (_, cluster, seen) in &all {
        assert_eq!(ends(cluster).await?, ["open"]);
        check(cluster, &seen.lock(), 20, &environment)?;
        printed(&quire_with(
            &["archive", "verify", "shop", "--server", &cluster.servers()],
            &environment,
        )?)?;
    }
    let file = all[0].1.scratch("either.db");
    let either = ["restore", "shop", "s3://bucket/both", "--as-of", "5", "--file", &file];
    refused_at_last(
        &quire_with(&[&either[..], &NO_CLUSTER].concat(), &environment)?,
        "fits several histories",
    )
}
