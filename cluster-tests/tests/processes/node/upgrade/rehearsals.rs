//! Updates that are tried on real data before they count: by `quire schema check`, and by a node that
//! waits for the others.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use cluster_tests::commands::{printed, quire, refused, run};
use cluster_tests::tools::last_release;
use cluster_tests::{Cluster, Options, file_names, wait_for};

use super::fleet::{Builds, DATABASE, Fleet, WORDS, Writer, seen, waits_for};
use super::rollout::{passes, roll, wait_passes};

const PROBE: &str = "/readyz?rollout";

const TWINS: &str = "CREATE TABLE user(email); INSERT INTO user VALUES ('a'), ('b'), ('a');";
const UNIQUE: (&str, &str) = ("0001_unique.sql", "CREATE UNIQUE INDEX one ON user(email);");
const FAILURE: &str = "0001_unique.sql: statement 1 (line 1, `CREATE UNIQUE INDEX one ON \
                       user(email);`): UNIQUE constraint failed: user.email";

/// An update that writes much, and never ends.
const ENDLESS: &str = "CREATE TABLE big AS SELECT randomblob(2000) FROM (
        WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i FROM n LIMIT 30000);
    CREATE TABLE never AS
        WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n;";

fn build(fleet: &Fleet, update: (&str, &str)) -> Result<PathBuf> {
    fleet.builds.make("rehearsed", &["base"], &[update])
}

/// A unique index meets two equal values. The rollout must stop at its first node, with the cause,
/// while a client writes on. After the repair, the same node lets the rollout go on.
async fn stops_and_goes_on(mut fleet: Fleet) -> Result<()> {
    let (unique, database) = (build(&fleet, UNIQUE)?, fleet.database()?);
    database.execute_batch(TWINS).await?;
    let mut writer = Writer::start(database.clone()).await?;

    fleet.upgrade(3, &unique)?;
    wait_for("the failure in health", async || {
        ensure!(!passes(&fleet, 3, PROBE).await, "the probe has not waited for the rehearsal");
        Ok(refused(&fleet.cluster.quire_at(3, &["health", "--rollout"])?, FAILURE).ok())
    })
    .await?;
    let listed = run(&fleet.cluster, &["cluster", "list"])?;
    ensure!(listed.matches("Failed").count() == 1, "{listed}");
    writer.wait_progress().await?;

    database.execute("DELETE FROM user WHERE rowid = 3", ()).await?;
    wait_passes(&fleet, 3, PROBE).await?;
    ensure!(!fleet.has_table("one").await?, "the rehearsal has changed the database");
    roll(&mut fleet, &[2, 1], &unique).await?;
    fleet.wait_seen(&[1, 2, 3].map(|id| seen(id, "Online", (3, 1)))).await?;
    ensure!(fleet.has_table("one").await?);
    writer.finish(&database).await?;
    fleet.check_migrated(&[2, 3]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollout_stops_at_its_first_node_until_the_data_is_repaired() -> Result<()> {
    stops_and_goes_on(Fleet::old().await?).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs the last release"]
async fn a_node_rehearses_beside_the_last_release() -> Result<()> {
    let options = Options { program: Some(last_release()?), ..Options::new(3) };
    let mut fleet = Fleet::old_with(options).await?;
    fleet.cluster.upgrade();
    stops_and_goes_on(fleet).await
}

/// Returns the files of a process that have no name.
fn unnamed_files(cluster: &Cluster, id: usize) -> Result<Vec<PathBuf>> {
    let open = std::fs::read_dir(format!("/proc/{}/fd", cluster.pid(id).context("no process")?))?;
    let targets = open.filter_map(|entry| std::fs::read_link(entry.ok()?.path()).ok());
    Ok(targets.filter(|path| path.to_string_lossy().ends_with(" (deleted)")).collect())
}

async fn wait_for_room(cluster: &Cluster, id: usize) -> Result<()> {
    let is_free = async || Ok(unnamed_files(cluster, id)?.is_empty().then_some(()));
    wait_for("the end of the copy's files", is_free).await
}

/// Returns the size of all files below `dir`.
fn bytes_in(dir: &Path) -> Result<u64> {
    let size = |name: String| match dir.join(name) {
        path if path.is_dir() => bytes_in(&path),
        path => Ok(path.metadata().map_or(0, |it| it.len())),
    };
    file_names(dir)?.into_iter().map(size).sum()
}

/// The copy's pages must lie in the data directory, in files without a name. So a kill leaves nothing.
/// When the others have migrated with a corrected update, the rehearsal must end.
#[tokio::test(flavor = "multi_thread")]
async fn a_rehearsal_is_private_and_leaves_nothing() -> Result<()> {
    let mut fleet = Fleet::old_with(Options::new(3).set("limits.memory", "64 MiB")).await?;
    let endless = build(&fleet, ("0001_endless.sql", ENDLESS))?;
    let dir = fleet.cluster.dir(3).canonicalize()?;
    fleet.upgrade(3, &endless)?;
    fleet.wait_says(3, "this node rehearses the update").await?;
    let before = bytes_in(&dir)?;

    let spilled = async || Ok(Some(unnamed_files(&fleet.cluster, 3)?).filter(|it| !it.is_empty()));
    for file in wait_for("the copy's files", spilled).await? {
        ensure!(file.starts_with(&dir), "{file:?} is outside of the data directory");
    }
    ensure!(!passes(&fleet, 3, PROBE).await, "the probe does not wait for the rehearsal");
    fleet.database()?.execute("CREATE TABLE meanwhile(x)", ()).await?;
    fleet.cluster.kill(3)?;
    assert_eq!(file_names(&dir.join("tmp"))?, [""; 0]);
    ensure!(bytes_in(&dir)? < before + (1 << 20), "the copy's pages have stayed");

    fleet.cluster.restart(3)?;
    fleet.wait_says(3, "this node rehearses the update").await?;
    wait_for("the copy's files", async || Ok(unnamed_files(&fleet.cluster, 3)?.pop())).await?;
    let corrected = fleet.builds.make("corrected", &["base"], &[("0001_endless.sql", WORDS)])?;
    roll(&mut fleet, &[2, 1], &corrected).await?;
    wait_for_room(&fleet.cluster, 3).await
}

/// The disk has no room for the copy. That says nothing about the update, so the rollout goes on.
#[tokio::test(flavor = "multi_thread")]
async fn a_rehearsal_without_room_gives_up() -> Result<()> {
    let options = Options::new(3)
        .set("limits.disk_budget", "160 MiB")
        .set("limits.log_keep_bytes", "32 MiB")
        .set("limits.memory", "64 MiB");
    let mut fleet = Fleet::old_with(options).await?;
    let endless = build(&fleet, ("0001_endless.sql", ENDLESS))?;
    let mut writer = Writer::start(fleet.database()?).await?;

    roll(&mut fleet, &[3], &endless).await?;
    fleet.wait_says(3, "this node could not rehearse the update").await?;
    wait_for_room(&fleet.cluster, 3).await?;
    writer.wait_progress().await?;
    writer.finish(&fleet.database()?).await
}

/// An update reaches a limit of the settings. Its migration would fail too, and does.
async fn fails_at_limit(setting: &str, value: &str, sql: &str) -> Result<()> {
    let options = Options::new(3).set(setting, value).set("schema.when_gate_fails", "wait");
    let mut fleet = Fleet::old_with(options).await?;
    let hungry = build(&fleet, ("0001_hungry.sql", sql))?;
    fleet.upgrade(3, &hungry)?;
    fleet.wait_says(3, "the update has failed in its rehearsal").await?;

    for id in [2, 1] {
        fleet.upgrade(id, &hungry)?;
    }
    fleet.wait_says(3, setting).await?;
    // The node that publishes its level last runs the migration.
    let is_closed = |id| fleet.last_life(id).contains("gate stays closed");
    let has_failed = async || Ok([1, 2].into_iter().any(is_closed).then_some(()));
    wait_for("the migration to fail for good", has_failed).await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_update_beyond_the_memory_limit_has_failed() -> Result<()> {
    let sql = "CREATE TABLE big AS SELECT length(hex(randomblob(12000000)));";
    fails_at_limit("limits.memory", "32 MiB", sql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_update_beyond_the_size_of_a_transaction_has_failed() -> Result<()> {
    let sql = "CREATE TABLE big AS SELECT randomblob(4000000);";
    fails_at_limit("limits.transaction_bytes", "2 MiB", sql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_update_beyond_the_time_of_a_statement_has_failed() -> Result<()> {
    let sql = "CREATE TABLE big AS WITH RECURSIVE c(i) AS (VALUES(1) UNION ALL SELECT i FROM c) \
               SELECT count(*) FROM c;";
    fails_at_limit("timeouts.statement", "1s", sql).await
}

/// An update rewrites 2 GB on a node whose memory is that of a container with 256 MiB.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_rehearsal_on_two_gigabytes_needs_little_memory() -> Result<()> {
    const FILL: &str = "INSERT INTO user SELECT randomblob(40), zeroblob(3900) FROM (
        WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i FROM n LIMIT 10000)";
    const UPDATE: &str = "CREATE UNIQUE INDEX one ON user(email);
        CREATE INDEX pictures ON user(substr(picture, 1, 900));
        UPDATE user SET email = hex(email) WHERE rowid % 4 = 0;";
    let mut fleet = Fleet::old_with(Options::new(3).set("limits.memory", "64 MiB")).await?;
    let (large, database) = (build(&fleet, ("0001_large.sql", UPDATE))?, fleet.database()?);
    database.execute("CREATE TABLE user(email, picture)", ()).await?;
    for _ in 0..50 {
        database.execute(FILL, ()).await?;
    }

    fleet.upgrade(3, &large)?;
    let mut peak = 0;
    while !passes(&fleet, 3, PROBE).await {
        peak = peak.max(fleet.cluster.memory_bytes(3, "RssAnon")?);
        ensure!(!fleet.last_life(3).contains("ERROR"), "{}", fleet.last_life(3));
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    println!("{} MiB at most", peak >> 20);
    ensure!(peak < 256 << 20, "{} MiB", peak >> 20);
    fleet.wait_gate(3, &waits_for(2)).await?;
    // The node's own page images wait in such files too.
    fleet.cluster.checkpoint(DATABASE).await?;
    wait_for_room(&fleet.cluster, 3).await
}

/// A team checks a release against its database, and against a dump, while a transaction is open.
#[tokio::test(flavor = "multi_thread")]
async fn a_check_runs_the_missing_updates_on_a_copy() -> Result<()> {
    let builds = Builds::new()?;
    let (first, unique) = (("0001_user.sql", TWINS), ("0002_unique.sql", UNIQUE.1));
    let old = builds.make("old", &[], &[first])?;
    let options = Options::new(1).set("schema.dir", &old.to_string_lossy());
    let cluster = Cluster::start_with(options).await?;
    let database = cluster.client()?.database(DATABASE);
    database.query("SELECT * FROM user", ()).await?;
    let (dump, scratch) = (cluster.scratch("dump.db"), tempfile::tempdir()?);
    run(&cluster, &["dump", DATABASE, &dump])?;
    let mut open = database.begin().await?;
    open.execute("INSERT INTO user VALUES ('c')", ()).await?;

    let repairing = ("0002_unique.sql", &*format!("DELETE FROM user WHERE rowid = 3;{}", UNIQUE.1));
    let of_node = ("0002_attach.sql", "ATTACH 'other.db' AS other;");
    let orphan = "CREATE TABLE parent(id INTEGER PRIMARY KEY);
        CREATE TABLE child(id REFERENCES parent DEFERRABLE INITIALLY DEFERRED);
        INSERT INTO child SELECT rowid FROM user;";
    let deferred = builds.make("deferred", &[], &[first, ("0002_child.sql", orphan)])?;
    let failing = builds.make("failing", &[], &[first, unique])?;
    let sound = builds.make("sound", &[], &[first, repairing])?;
    let forbidden = builds.make("forbidden", &[], &[first, of_node])?;
    for data in [["--database", DATABASE], ["--dump", &dump]] {
        let check = |build: &Path| {
            let mut command = quire()?;
            command.args(["schema", "check", "--server", &cluster.servers()]).args(data);
            anyhow::Ok(command.arg("--dir").arg(build).env("TMPDIR", scratch.path()).output()?)
        };
        refused(&check(&failing)?, "UNIQUE constraint failed: user.email")?;
        refused(&check(&deferred)?, "leave a row without its parent")?;
        refused(&check(&forbidden)?, "0002_attach.sql")?;
        ensure!(printed(&check(&old)?)?.contains("has all updates"));
        let said = printed(&check(&sound)?)?;
        ensure!(said.starts_with("0002_unique.sql: ") && said.contains("ok: 1 of the"), "{said}");
        assert_eq!(file_names(scratch.path())?, [""; 0]);
    }

    let backup = cluster.scratch("main.db.zst");
    run(&cluster, &["backup", DATABASE, &backup])?;
    let words = ["schema", "check", "--dir", &sound.to_string_lossy(), "--dump", &backup];
    refused(&cluster.quire(&words)?, "is no SQLite file")?;

    open.commit().await?;
    let emails: Vec<String> = database.query_as("SELECT email FROM user", ()).await?;
    assert_eq!(emails, ["a", "b", "a", "c"]);
    Ok(())
}

/// A file from before the gate already has the first update.
#[test]
fn a_check_counts_no_update_of_the_baseline() -> Result<()> {
    let builds = Builds::new()?;
    let build = builds.make("v2", &[], &[("0001_user.sql", TWINS), ("0002_words.sql", WORDS)])?;
    let file = builds.0.path().join("plain.db");
    rusqlite::Connection::open(&file)?.execute_batch(TWINS)?;

    let mut check = quire()?;
    check.args(["schema", "check", "--schema-baseline", "1", "--dump"]).arg(file);
    let output = check.arg("--dir").arg(build).output()?;
    let said = printed(&output)?;
    ensure!(said.starts_with("0002_words.sql: ") && said.contains("ok: 1 of the"), "{said}");
    ensure!(output.stderr.is_empty(), "{output:?}");
    Ok(())
}
