//! Turning archives on and off: for all databases, at a destination that fails, and with a shorter
//! time.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{printed, run, warned};
use cluster_tests::tier::size;
use cluster_tests::{Cluster, Options, file_names, program, wait_for};
use serde_json::{Value, json};

use super::{SECOND, TABLE, kill_leader, quire_with, refused_at_last, restore, start};
use crate::backup::backups::store::{DESTINATION, Store};
use crate::protocols::Http;

const ROW: &str = "INSERT INTO t(x) VALUES('a')";

async fn leader(cluster: &Cluster) -> Result<Http> {
    Ok(Http::plain(cluster.address(cluster.wait_for_leader().await?)))
}

/// Returns the archives of the databases that exist, as `NAME SECONDS`, ordered by name.
async fn archived(cluster: &Cluster) -> Result<Vec<String>> {
    let all = leader(cluster).await?.ok("GET /archives", "").await?["archives"].take();
    let live = all.as_array().context("archives")?.iter().filter(|it| it["is_dropped"] == false);
    let show =
        |it: &Value| format!("{} {}", it["database"].as_str().unwrap_or(""), it["keep_seconds"]);
    let mut names: Vec<String> = live.map(show).collect();
    names.sort();
    Ok(names)
}

/// An operator undoes a mistake with `--into` and two renames. The database that takes the name must
/// get its archive and its schedule, without a further command.
#[tokio::test(flavor = "multi_thread")]
async fn a_swap_by_renames_keeps_the_archive_and_the_schedule() -> Result<()> {
    let (cluster, archive) = start(Options::new(1)).await?;
    let backups = cluster.scratch("backups");
    run(&cluster, &["archive", "on", "shop", &archive, "--keep", "90d", "--every", "1m"])?;
    run(&cluster, &["backup", "schedule", "add", "shop", &backups, "--every=1h", "--keep=3"])?;
    let count = |name: &str| {
        let names = file_names(&Path::new(&backups).join(name)).unwrap_or_default();
        names.iter().filter(|it| it.ends_with(".zst")).count()
    };
    wait_for("the first backup", async || Ok((count("shop") == 1).then_some(()))).await?;

    run(&cluster, &["restore", "shop", "--as-of", "latest", "--into", "fixed"])?;
    run(&cluster, &["sql", "fixed", ROW])?;
    rename_quietly(&cluster, "shop", "bad")?;
    rename_quietly(&cluster, "fixed", "shop")?;
    assert_eq!(archived(&cluster).await?, ["_quire 7776000", "bad 7776000", "shop 7776000"]);
    let listed = leader(&cluster).await?.ok("GET /archives?database=shop", "").await?;
    assert_eq!(
        (&listed["archives"][1]["every_seconds"], &listed["rules"]),
        (&json!(60), &json!([]))
    );

    let are_saved = async || Ok((count("shop") == 2 && count("bad") == 1).then_some(()));
    wait_for("the backups of both", are_saved).await?;
    run(&cluster, &["restore", "shop", &backups, "--into", "saved"])?;
    assert_eq!(run(&cluster, &["sql", "saved", "SELECT x FROM t", "--mode", "csv"])?, "x\r\na\r\n");
    Ok(())
}

/// Under a rule for all databases, a name may be kept for longer than the others.
#[tokio::test(flavor = "multi_thread")]
async fn a_name_keeps_its_time_until_it_is_turned_off() -> Result<()> {
    let (cluster, archive) = start(Options::new(1)).await?;
    run(&cluster, &["archive", "on", "--all", &archive, "--keep", "1d", "--yes"])?;
    run(&cluster, &["archive", "on", "shop", &archive, "--keep", "2d"])?;
    for name in ["second", "third"] {
        run(&cluster, &["sql", name, TABLE])?;
    }
    rename_quietly(&cluster, "shop", "old")?;
    rename_quietly(&cluster, "second", "shop")?;
    run(&cluster, &["database", "drop", "old"])?;
    rename_quietly(&cluster, "third", "old")?;
    let expected = ["_quire 172800", "old 172800", "shop 172800"];
    wait_for("the drop", async || Ok((archived(&cluster).await? == expected).then_some(())))
        .await?;

    rename_quietly(&cluster, "shop", "store")?;
    warned(&cluster.quire(&["archive", "status"])?, "the next database named shop is archived")?;
    run(&cluster, &["archive", "off", "shop"])?;
    run(&cluster, &["database", "create", "shop"])?;
    assert_eq!(archived(&cluster).await?, ["_quire 172800", "old 172800", "store 172800"]);
    Ok(())
}

fn rename_quietly(cluster: &Cluster, old: &str, new: &str) -> Result<()> {
    let renamed = cluster.quire(&["database", "rename", old, new])?;
    ensure!(renamed.status.success() && renamed.stderr.is_empty(), "{renamed:?}");
    Ok(())
}

/// A long archive is off. A shorter time, also from a rule for all databases, must get a warning.
#[tokio::test(flavor = "multi_thread")]
async fn an_archive_that_was_off_is_not_shortened_silently() -> Result<()> {
    let (cluster, archive) = start(Options::new(1)).await?;
    run(&cluster, &["archive", "on", "--all", &archive, "--keep", "1h", "--yes"])?;
    let keep_longer_and_turn_off = || {
        run(&cluster, &["archive", "on", "shop", &archive, "--keep", "2h"])?;
        run(&cluster, &["archive", "off", "shop"])
    };

    for what in ["shop", "--all"] {
        keep_longer_and_turn_off()?;
        let shorter = cluster.quire(&["archive", "on", what, &archive, "--keep", "1h", "--yes"])?;
        warned(&shorter, "from 2 hours to 1 hour")?;
        assert_eq!(archived(&cluster).await?[1], "shop 3600");
    }

    keep_longer_and_turn_off()?;
    run(&cluster, &["database", "rename", "shop", "store"])?;
    assert_eq!(archived(&cluster).await?, ["_quire 7200", "store 7200"]);
    Ok(())
}

/// A new database needs no `archive on` of its own, which an operator could forget.
#[tokio::test(flavor = "multi_thread")]
async fn a_rule_covers_each_database_until_it_is_turned_off() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let (archive, other) = (cluster.scratch("archive"), cluster.scratch("other"));
    run(&cluster, &["archive", "on", "--all", "--keep", "1m", &archive])?;
    assert_eq!(archived(&cluster).await?, ["_quire 60"]);

    kill_leader(&mut cluster).await?;
    run(&cluster, &["sql", "shop", &format!("{TABLE}; {ROW}")])?;
    // Even a database that lives for a moment can be restored.
    run(&cluster, &["database", "drop", "shop"])?;
    run(&cluster, &["restore", "shop", "--as-of", "latest", "--into", "copy"])?;
    run(&cluster, &["database", "create", "scratch"])?;
    assert_eq!(archived(&cluster).await?, ["_quire 60", "copy 60", "scratch 60"]);

    warned(&cluster.quire(&["archive", "off", "scratch"])?, "gets no archive either")?;
    run(&cluster, &["database", "drop", "scratch"])?;
    run(&cluster, &["database", "create", "scratch"])?;
    assert_eq!(archived(&cluster).await?, ["_quire 60", "copy 60"]);
    warned(&cluster.quire(&["archive", "status"])?, "except scratch")?;
    let rules = leader(&cluster).await?.ok("GET /archives", "").await?["rules"].take();
    let rule =
        json!({ "pattern": "*", "destination": archive, "keep_seconds": 60, "every_seconds": 1 });
    assert_eq!(rules[0], rule);

    refused_at_last(&cluster.quire(&["archive", "on", "--all", &other])?, "off --all` first")?;
    run(&cluster, &["archive", "on", "scratch", &other, "--keep", "5m"])?;
    let longer = cluster.quire(&["archive", "on", "--all", &archive, "--keep", "2m"])?;
    warned(&longer, "at other destinations: scratch")?;
    assert_eq!(archived(&cluster).await?, ["_quire 120", "_quire 300", "copy 120", "scratch 300"]);

    run(&cluster, &["archive", "off", "--all"])?;
    run(&cluster, &["database", "create", "later"])?;
    assert_eq!(archived(&cluster).await?, [""; 0]);

    run(&cluster, &["archive", "on", "--all", &archive, "--keep", "10m", "--except", "later"])?;
    assert_eq!(archived(&cluster).await?, ["_quire 600", "copy 600", "scratch 600"]);
    Ok(())
}

/// Each `import --replace` leaves the row of a dropped database. Such rows must not make
/// `archive on` refuse other databases. A rule must not stop at that limit either.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn neither_dropped_databases_nor_a_rule_meet_the_limit_of_archives() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let archive = cluster.scratch("archive");
    let mut http = leader(&cluster).await?;
    let count = size(260, 260, 900);
    for number in 0..count {
        http.ok(&format!("PUT /db/t_{number}"), "").await?;
    }
    let said = run(&cluster, &["archive", "on", "--all", &archive])?;
    ensure!(said.contains(&format!("there: {count},")), "{said}");
    run(&cluster, &["archive", "off", "--all"])?;

    let on = json!({ "destination": archive }).to_string();
    for number in 0..256 {
        http.ok(&format!("PUT /db/t_{number}/archive"), &on).await?;
    }
    refused_at_last(&cluster.quire(&["archive", "on", "t_256", &archive])?, "too many archives")?;
    http.ok("DELETE /db/t_0", "").await?;
    run(&cluster, &["archive", "on", "t_256", &archive]).map(drop)
}

/// Each machine has its own storage under the same name. The next leader would find nothing there.
#[tokio::test(flavor = "multi_thread")]
async fn a_destination_that_the_members_do_not_share_is_refused() -> Result<()> {
    let (first, second) = (Store::start().await?, Store::start().await?);
    let options = Options { environment: first.environment(), ..Options::new(3) };
    let mut cluster = Cluster::start_with(options).await?;
    run(&cluster, &["sql", "shop", TABLE])?;
    let follower = crate::protocols::follower(&cluster).await?;
    cluster.kill(follower)?;
    cluster.set_environment(second.environment());
    cluster.restart(follower)?;
    let mut http = Http::plain(cluster.address(follower));
    wait_for("the follower", async || Ok(http.ok("GET /db", "").await.ok())).await?;

    for name in ["shop", "--all"] {
        refused_at_last(
            &cluster.quire(&["archive", "on", name, DESTINATION])?,
            "the same storage on all",
        )?;
    }
    assert_eq!((first.keys(), second.keys()), (vec![], vec![]));
    assert_eq!(archived(&cluster).await?, [""; 0]);

    let add = ["backup", "schedule", "add", "shop", DESTINATION, "--every", "1h", "--keep", "2"];
    refused_at_last(&cluster.quire(&add)?, "the same storage on all")?;

    cluster.kill(follower)?;
    cluster.set_environment(first.environment());
    cluster.restart(follower)?;
    let mut http = Http::plain(cluster.address(follower));
    wait_for("the follower", async || Ok(http.ok("GET /db", "").await.ok())).await?;
    run(&cluster, &add).map(drop)
}

/// The archive's storage is full. The undo must not wait for it, and a shorter time makes room.
#[tokio::test(flavor = "multi_thread")]
async fn a_full_destination_allows_the_undo_and_a_shorter_time() -> Result<()> {
    let store = Store::start().await?;
    let environment = store.environment();
    let options = Options { environment: environment.clone(), ..Options::new(1) };
    let cluster = Cluster::start_with(options).await?;
    let mut http = leader(&cluster).await?;
    run(&cluster, &["sql", "shop", TABLE])?;
    run(&cluster, &["archive", "on", "shop", DESTINATION])?;
    let first_backup = store.keys().into_iter().find(|it| it.contains("_shop.db."));
    let first_backup = first_backup.context("no backup")?;

    // A second timeline makes the first one needless, once the archive has a file that is 1 s
    // younger.
    run(&cluster, &["archive", "off", "shop"])?;
    run(&cluster, &["archive", "on", "shop", DESTINATION])?;
    tokio::time::sleep(SECOND * 5 / 4).await;
    http.rows("shop", ROW).await?;
    http.ok("POST /db/shop/archive", "").await?;
    store.bucket().is_full = true;
    http.rows("shop", "DELETE FROM t").await?;

    let began = Instant::now();
    let flushed = http.send("POST /db/shop/archive", "").await?.text();
    ensure!(flushed.contains("QuotaExceeded"), "{flushed}");
    let history = quire_with(&["history", "shop", "--server", &cluster.servers()], &environment)?;
    warned(&history, "the newest commits may be missing")?;
    ensure!(began.elapsed() < 10 * SECOND, "the leader has waited for the destination");

    let shorter =
        cluster.quire(&["archive", "on", "shop", DESTINATION, "--keep", "1s", "--yes"])?;
    warned(&shorter, "the archive fails")?;
    wait_for("the expiry", async || Ok((!store.keys().contains(&first_backup)).then_some(())))
        .await?;

    let undo = ["restore", "shop", DESTINATION, "--as-of", "2", "--replace", "--server"];
    printed(&quire_with(&[&undo[..], &[&cluster.servers()]].concat(), &environment)?)?;
    assert_eq!(http.rows("shop", "SELECT x FROM t").await?, json!([["a"]]));
    Ok(())
}

/// A user may mean months by `--keep 6m`. That would remove the history at once.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "script", ignore = "needs script")]
async fn a_shorter_time_is_a_question_at_a_terminal_and_else_needs_a_flag() -> Result<()> {
    let (cluster, archive) = start(Options::new(1)).await?;
    let at_terminal = |arguments: &str, answer: &str| {
        let (quire, servers) = (program()?.display(), cluster.servers());
        let command = format!("'{quire}' archive on {arguments} '{archive}' --server {servers}");
        let mut script = Command::new("script");
        script.args(["-qec", &command, "/dev/null"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = script.spawn()?;
        child.stdin.as_mut().context("no input")?.write_all(answer.as_bytes())?;
        let output = child.wait_with_output()?;
        anyhow::Ok((output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned()))
    };

    for what in ["shop", "--all"] {
        let (is_done, shown) = at_terminal(&format!("{what} --keep 6m"), "\n")?;
        ensure!(!is_done && shown.contains("from 30 days to 6 minutes"), "{shown}");
        assert_eq!(archived(&cluster).await?, ["_quire 2592000", "shop 2592000"]);
    }
    ensure!(at_terminal("shop --keep 6m", "y\n")?.0);
    let (is_done, shown) = at_terminal("shop --keep 5m --yes", "")?;
    ensure!(is_done && !shown.contains("Go on?"), "{shown}");

    let shorter = ["archive", "on", "shop", &archive, "--keep", "90s", "--yes"];
    refused_at_last(&cluster.quire(&shorter[..6])?, "confirm it with --yes")?;
    assert_eq!(archived(&cluster).await?, ["_quire 300", "shop 300"]);
    let scripted = cluster.quire(&shorter)?;
    warned(&scripted, "from 5 minutes to 1 minute 30 seconds")?;
    ensure!(printed(&scripted)?.contains("for 1m 30s (1 minute 30 seconds)"));
    assert_eq!(archived(&cluster).await?, ["_quire 90", "shop 90"]);

    // The files of an archive that was off would expire as well.
    run(&cluster, &["archive", "off", "shop"])?;
    tokio::time::sleep(SECOND).await;
    for what in ["shop", "--all"] {
        let (is_done, shown) = at_terminal(&format!("{what} --keep 1s"), "n\n")?;
        ensure!(!is_done && shown.contains("removes the older files"), "{shown}");
    }
    assert_eq!(archived(&cluster).await?, [""; 0]);
    run(&cluster, &["archive", "on", "shop", &archive])?;
    assert_eq!(restore(&cluster, "1", &[])?.1, 0);
    Ok(())
}
