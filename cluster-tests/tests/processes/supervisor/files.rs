//! What a supervisor does with the file that it finds, and with one that is harmed.

use std::fs::{self, Permissions};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _};

use anyhow::{Result, ensure};
use cluster_tests::commands::run;
use cluster_tests::{Cluster, wait_for};
use rusqlite::Connection;
use rustix::process::Signal;

use super::{ALL, Machine, SHELL, directory, in_file, stored, supervise};

/// The file has a WAL, large pages, and a mode of its own. It is reached through a link.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn an_imported_file_is_accepted_and_a_changed_one_is_refused() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let path = directory(&cluster, "shared")?.join("real.db");
    std::os::unix::fs::symlink("../shared/real.db", directory(&cluster, "a")?.join("app.db"))?;
    let user = Connection::open(&path)?;
    user.execute_batch(
        "PRAGMA page_size = 65536; PRAGMA journal_mode = WAL; CREATE TABLE t AS SELECT 1 a",
    )?;
    fs::set_permissions(&path, Permissions::from_mode(0o640))?;
    run(&cluster, &["import", "shop", &path.to_string_lossy()])?;
    run(&cluster, &["supervised", "on", "shop"])?;

    let mut a = Machine::start(&cluster, "a")?;
    a.says(&format!("waiting: process {} has", std::process::id())).await?;
    drop(user);
    assert_eq!(a.ask(&format!("INSERT INTO t VALUES(2); {ALL}")).await?, "1,2");
    assert_eq!(path.metadata()?.mode() & 0o777, 0o640);
    a.quit().await?;

    let mut a = Machine::start(&cluster, "a")?;
    a.ask("INSERT INTO t VALUES(3)").await?;
    a.quit().await?;
    // A program that packs its directory must meet only files.
    let names = cluster_tests::file_names(&directory(&cluster, "shared")?)?;
    assert_eq!(names, ["real.db", "real.db-supervised"]);

    Connection::open(&path)?.execute_batch("INSERT INTO t VALUES('by hand')")?;
    for _ in 0..2 {
        Machine::start(&cluster, "a")?.exits(1, "differs from the database shop").await?;
    }
    assert_eq!(stored(&cluster, ALL).await?, "1,2,3");
    run(&cluster, &["import", "--replace", "shop", &path.to_string_lossy()])?;
    assert_eq!(Machine::start(&cluster, "a")?.ask(ALL).await?, "1,2,3,by hand");
    Ok(())
}

/// The cluster is lost, and a user follows the guide again. The file is the last copy of the rows.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn another_database_never_costs_the_file() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    supervise(&cluster)?;
    run(&cluster, &["database", "create", "new"])?;
    run(&cluster, &["supervised", "on", "new"])?;
    let start_new = |machine| Machine::start_with(&cluster, machine, &["new=app.db"], &SHELL);

    let mut ended = Machine::start(&cluster, "ended")?;
    ended.ask("INSERT INTO t VALUES(1)").await?;
    ended.quit().await?;
    let mut crashed = Machine::start(&cluster, "crashed")?;
    crashed.ask(ALL).await?;
    crashed.supervisor.kill().await?;
    for machine in ["ended", "crashed"] {
        let mut refused = start_new(machine)?;
        refused.exits(1, "differs from the database new").await?;
        assert_eq!(in_file(&refused.path("app.db"), ALL)?, "1");
    }

    // One with rows may be the result of a restore.
    start_new("other")?.quit().await?;
    let restored = start_new("ended")?;
    restored.says("which is kept as").await?;
    assert_eq!(in_file(&restored.path("app.db-old"), ALL)?, "1");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn a_program_with_another_file_is_noticed() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    supervise(&cluster)?;
    let mut a = Machine::start_with(&cluster, "a", &["shop=storage/app.db"], &SHELL)?;
    a.send("CREATE TABLE lost(a)").await?;
    a.exits(1, "a/app.db, and not").await?;

    let mut b = Machine::start_with(&cluster, "b", &["shop=ap.db"], &SHELL)?;
    b.supervisor.stdin = None;
    b.exits(0, "warning: the program has not opened").await?;

    let mut right = Machine::start(&cluster, "c")?;
    right.ask(ALL).await?;
    right.supervisor.stdin = None;
    right.exits(0, "").await?;
    ensure!(!right.log().contains("warning"), right.log());
    Ok(())
}

/// A migration takes exclusive locks, and uses a journal, which must not outlive its file.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn the_command_before_counts_only_if_it_succeeds() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    supervise(&cluster)?;
    let start = |sql: &str, then: &str| {
        let own =
            "PRAGMA journal_mode = DELETE; PRAGMA locking_mode = EXCLUSIVE; PRAGMA cache_size = 1";
        let before = format!("sqlite3 app.db >&2 \"{own}; {sql}\" {then}");
        Machine::start_with(&cluster, "a", &["shop=app.db", "--before", &before], &SHELL)
    };
    start("INSERT INTO t VALUES('failed')", "; exit 4")?.exits(4, "none of its changes").await?;

    let large = "INSERT INTO t VALUES('killed'); BEGIN; INSERT INTO t VALUES(zeroblob(900000))";
    let killed = start(large, "'.shell kill -9 $PPID'; echo crashed >&2; exec sleep 600")?;
    killed.says("crashed").await?;
    assert!(killed.path("app.db-journal").exists());
    killed.signal(Signal::KILL)?;

    let mut a = start("INSERT INTO t VALUES('migrated')", "")?;
    assert_eq!(a.ask(&format!("{ALL}; PRAGMA integrity_check")).await?, "migrated\nok");
    assert_eq!(stored(&cluster, ALL).await?, "migrated");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn a_removed_file_stops_the_program_and_loses_nothing() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    supervise(&cluster)?;
    for (number, name) in (1..).zip(["app.db-wal", "app.db-shm", "app.db"]) {
        let mut a = Machine::start(&cluster, "a")?;
        let count = a.ask("INSERT INTO t VALUES(0); SELECT count(*) FROM t").await?;
        assert_eq!(count, number.to_string());
        fs::remove_file(a.path(name))?;
        assert!(a.ask("DELETE FROM t").await.is_err());
        a.exits(75, &format!("{name} was removed or replaced")).await?;
    }
    assert_eq!(stored(&cluster, ALL).await?, "0,0,0");
    Ok(())
}

/// An operator puts last night's copy back, and the program writes on top of its old rows.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn a_copy_over_the_live_file_does_not_reach_the_cluster() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    supervise(&cluster)?;
    let mut a = Machine::start(&cluster, "a")?;
    let day = |number: u8| {
        format!(
            "INSERT INTO t VALUES({number}); INSERT INTO visit VALUES({number}); \
             PRAGMA wal_checkpoint(TRUNCATE)"
        )
    };
    a.ask(&format!("CREATE TABLE visit(a); {}", day(1))).await?;
    let old = fs::read(a.path("app.db"))?;
    a.ask(&day(2)).await?;

    // What `touch` does is harmless.
    let file = fs::File::options().write(true).open(a.path("app.db"))?;
    file.set_modified(std::time::SystemTime::UNIX_EPOCH)?;
    a.ask("CREATE TABLE other(a)").await?;

    file.write_all_at(&old, 0)?;
    assert!(a.ask("PRAGMA shrink_memory; INSERT INTO t VALUES(3)").await.is_err());
    a.exits(75, "without SQLite").await?;
    assert_eq!(stored(&cluster, ALL).await?, "1,2");
    Ok(())
}

async fn the_guard_finds_a_changed_byte(at_the_end: bool) -> Result<()> {
    let cluster = Cluster::start(1).await?;
    supervise(&cluster)?;
    let mut a = Machine::start(&cluster, "a")?;
    a.ask("INSERT INTO t VALUES('good'); PRAGMA wal_checkpoint(TRUNCATE)").await?;
    // As with a failing disk, the file's time does not show the change.
    a.freeze().await?;
    let file = fs::File::options().write(true).open(a.path("app.db"))?;
    let time = file.metadata()?.modified()?;
    file.write_all_at(b"f", 2 * 4096 - 4)?;
    file.set_modified(time)?;
    a.signal(Signal::CONT)?;
    if at_the_end {
        a.supervisor.stdin = None;
    }
    a.exits(75, "without SQLite").await?;
    assert_eq!(in_file(&a.path("app.db-differs"), ALL)?, "food");
    assert_eq!(Machine::start(&cluster, "a")?.ask(ALL).await?, "good");

    let is_strict = async |wanted| {
        let is_as_wanted = async || {
            Ok((cluster.quire(&["health", "--strict"])?.status.success() == wanted).then_some(()))
        };
        wait_for("the health", is_as_wanted).await
    };
    is_strict(false).await?;
    ensure!(run(&cluster, &["supervised", "status", "shop"])?.contains("app.db-differs"));
    run(&cluster, &["supervised", "clear-alert", "shop"])?;
    is_strict(true).await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn the_guard_looks_at_a_clean_end() -> Result<()> {
    the_guard_finds_a_changed_byte(true).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_guard_looks_while_the_program_runs() -> Result<()> {
    the_guard_finds_a_changed_byte(false).await
}
