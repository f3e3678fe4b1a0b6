//! Upgrades in which nodes wait at the schema gate: for a slow update, for disk space, or until a
//! removed node's row in `quire_nodes` is deleted.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use cluster_tests::{Cluster, Options, PATIENCE, wait_for};
use quire_client::{ReadLevel, Value};
use tokio::task::JoinHandle;

use super::fleet::{DATABASE, Fleet, OPEN, seen, waits_for};

/// Time within which a node at the gate must notice a change. The node polls only every 30 s, so a
/// faster reaction shows that a notification woke it.
const WAKE_MAX: Duration = Duration::from_secs(10);

/// Starts a task that queries the new table `words` on node `id` until the node accepts clients.
/// The first answer must come from the new schema. The task returns the time of that answer.
fn first_read(cluster: &Cluster, id: usize) -> Result<JoinHandle<Result<Instant>>> {
    let client = cluster.client()?.at(cluster.address(id))?;
    let db = client.database(DATABASE).read_level(ReadLevel::Local);
    let db = db.timeout(Duration::from_millis(100));
    Ok(tokio::spawn(async move {
        let deadline = Instant::now() + PATIENCE;
        while Instant::now() < deadline {
            match db.query_as::<u64>("SELECT count(*) FROM words", vec![]).await {
                Ok(words) => {
                    ensure!(words == [1], "node {id} lets clients in and reads {words:?}");
                    return Ok(Instant::now());
                }
                Err(error) if error.to_string().contains("no such table") => {
                    bail!("node {id} lets clients in to the old schema: {error}")
                }
                // The node accepts no clients yet.
                Err(_) => tokio::time::sleep(Duration::from_millis(1)).await,
            }
        }
        bail!("node {id} does not let clients in")
    }))
}

/// The last upgraded node migrates the schema, and that wakes the waiting nodes. They apply the
/// migration before they accept clients. Then a new node takes over the address of a removed node,
/// and waits until that node's row in `quire_nodes` is gone.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn nodes_that_wait_are_woken_and_a_node_is_replaced_at_its_address() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    // The update is large, so a replica needs some time to apply it.
    let update = "CREATE TABLE ballast(b BLOB);\n\
        INSERT INTO ballast WITH RECURSIVE c(n) AS (VALUES (1) UNION ALL SELECT n + 1 FROM c \
        LIMIT 40) SELECT randomblob(200000) FROM c;\n\
        CREATE TABLE words(n INTEGER PRIMARY KEY, word TEXT NOT NULL);\n\
        INSERT INTO words(word) VALUES ('first');\n";
    let new = fleet.builds.make("large", &["base", "words"], &[("0001_words.sql", update)])?;
    for id in [3, 2] {
        fleet.upgrade(id, &new)?;
        fleet.wait_gate(id, &waits_for(id - 1)).await?;
    }
    // Node 1 leads all the time, so no change of leader wakes node 3. Only the new level in node
    // 2's row of `quire_nodes` can wake it.
    let published = Instant::now();
    fleet.wait_gate(3, &waits_for(1)).await?;
    ensure!(published.elapsed() < WAKE_MAX, "node 3 was not woken by node 2's new level");
    fleet.cluster.stop(1)?;
    fleet.install(1, &new);
    let mut reads = Vec::new();
    for id in 1..=3 {
        reads.push(first_read(&fleet.cluster, id)?);
    }
    fleet.cluster.restart(1)?;
    let migrated = wait_for("the schema to be brought up to date", async || {
        let done = (1..=3).any(|id| fleet.last_life(id).contains("was brought up to date"));
        Ok(done.then(Instant::now))
    })
    .await?;
    for (read, id) in reads.into_iter().zip(1..) {
        let open = read.await??.saturating_duration_since(migrated);
        ensure!(open < WAKE_MAX, "node {id} was not woken: open after {open:?}");
    }
    fleet.wait_all_online((3, 2)).await?;
    replaced_at_its_address(&mut fleet, &new).await
}

async fn replaced_at_its_address(fleet: &mut Fleet, build: &Path) -> Result<()> {
    let db = fleet.database()?;
    // The leader deletes a removed node's row only if the row has its default name (`node-3`). So
    // the renamed row stays until this test restores the name.
    let rename = "UPDATE quire_nodes SET name = ? WHERE id = 3";
    db.execute(rename, vec![Value::from("kept")]).await?;
    fleet.cluster.kill(3)?;
    let removed = fleet.cluster.quire(&["cluster", "remove", "3"])?;
    ensure!(removed.status.success(), "{removed:?}");
    let id = fleet.cluster.prepare()?;
    fleet.cluster.trade_addresses(&[3, id]);
    fleet.install(id, build);
    fleet.cluster.restart(id)?;
    wait_for("the new node to find the old row", async || {
        Ok(fleet
            .last_life(id)
            .contains("the schema gate waits until the leader removes")
            .then_some(()))
    })
    .await?;
    ensure!(fleet.local(id)?.query("SELECT 1", vec![]).await.is_err(), "it lets clients in");
    db.execute(rename, vec![Value::from("node-3")]).await?;
    fleet.wait_open(&[id]).await?;
    let (node, online) = (id.try_into()?, "Online");
    fleet.wait_seen(&[1, 2, node].map(|id| seen(id, online, (3, 2)))).await?;
    ensure!(fleet.cluster.running() == [1, 2, id]);
    Ok(())
}

/// Two voters have full disks, so no node can write. Upgraded nodes wait for space, and then
/// continue. At the end the leader, which has the old build, is removed.
///
/// The successor's gate is shut. It must not hand the leadership back, or the removal would fail.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_full_disk_is_waited_for_and_the_old_leader_is_removed() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("quire.toml");
    let budget =
        |size: &str| std::fs::write(&file, format!("[limits]\ndisk_budget = \"{size}\"\n"));
    budget("400 MiB")?;
    let mut fleet = Fleet::old_with(Options::new(3).config(&file)).await?;
    let new = fleet.new.clone();
    fleet.upgrade(3, &new)?;
    fleet.wait_gate(3, &waits_for(2)).await?;

    budget("1 MiB")?;
    for id in [1, 3] {
        fleet.cluster.reload(id)?;
    }
    let db = fleet.database()?;
    wait_for("writes to be refused", async || {
        let written = db.execute("DELETE FROM quire_config", vec![]).await;
        Ok(written.err().filter(|error| error.to_string().contains("full")))
    })
    .await?;
    let room = "limits.disk_budget=400MiB";
    fleet.cluster.flag(2, &["--set", room]);
    fleet.upgrade(2, &new)?;
    let not_yet = "the schema check failed; retrying";
    wait_for("node 2 to find no room for its level", async || {
        let life = fleet.last_life(2);
        let said = life.lines().find(|line| line.contains(not_yet));
        Ok(said.filter(|line| line.contains("full")).map(drop))
    })
    .await?;
    fleet.wait_gate(3, &waits_for(2)).await?;
    let pids = [1, 2, 3].map(|id| fleet.cluster.pid(id));
    budget("400 MiB")?;
    for id in [1, 3] {
        fleet.cluster.reload(id)?;
    }
    for id in [2, 3] {
        fleet.wait_gate(id, &waits_for(1)).await?;
    }

    // Nodes 2 and 3 wait at their gates and serve no clients. If either leads, it hands the
    // leadership over to node 1.
    wait_for(
        "node 1 to lead",
        async || Ok((fleet.cluster.leader().await == Some(1)).then_some(())),
    )
    .await?;
    let removed = fleet.cluster.quire(&["cluster", "remove", "1"])?;
    ensure!(removed.status.success(), "{removed:?}");
    for id in [2, 3] {
        fleet.wait_gate(id, OPEN).await?;
    }
    let db = fleet.at(2)?.database(DATABASE);
    let ids: Vec<u64> = db.query_as("SELECT id FROM quire_nodes ORDER BY id", vec![]).await?;
    assert_eq!(ids, [2, 3]);
    let words: Vec<String> = db.query_as("SELECT word FROM words", vec![]).await?;
    assert_eq!(words, ["first"]);
    // All nodes still run.
    ensure!(pids == [1, 2, 3].map(|id| fleet.cluster.pid(id)), "a node was started again");
    for id in [1, 2, 3] {
        fleet
            .cluster
            .memory_bytes(id, "RssAnon")
            .with_context(|| format!("node {id} has ended"))?;
    }
    Ok(())
}

/// Returns an argument for [`count`] that makes its query run for about `time`.
fn rounds(time: Duration) -> Result<u64> {
    const SAMPLE: u64 = 2_000_000;
    let sqlite = rusqlite::Connection::open_in_memory()?;
    let mut fastest = Duration::MAX;
    for _ in 0..3 {
        let begun = Instant::now();
        let _: i64 = sqlite.query_row(&count(SAMPLE), [], |row| row.get(0))?;
        fastest = fastest.min(begun.elapsed());
    }
    let times = time.as_micros() / fastest.as_micros().max(1);
    Ok(SAMPLE * u64::try_from(times)?.max(1))
}

fn count(rounds: u64) -> String {
    format!(
        "WITH RECURSIVE c(n) AS (VALUES (1) UNION ALL SELECT n + 1 FROM c LIMIT {rounds}) \
         SELECT sum(n % 7) FROM c"
    )
}

/// A statement of an update takes longer than the client's default `call_timeout`. The update must
/// still run only once.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_slow_update_runs_once() -> Result<()> {
    let call = quire_client::Options::default().call_timeout;
    let mut fleet = Fleet::old().await?;
    let threshold = "INSERT INTO quire_config(key, value) VALUES ('cluster.offline_threshold', 15)";
    fleet.database()?.execute(threshold, ()).await?;
    let slow = count(rounds(call + call / 5)?);
    let update = format!(
        "CREATE TABLE words(n INTEGER PRIMARY KEY, word TEXT NOT NULL);\n\
         CREATE TABLE counted(n INTEGER);\nINSERT INTO counted {slow};\n\
         INSERT INTO words(word) VALUES ('first');\n"
    );
    let build =
        fleet.builds.make("slow", &["base", "words"], &[("0001_words.sql", update.as_str())])?;
    for id in [3, 2] {
        fleet.upgrade(id, &build)?;
        fleet.wait_gate(id, &waits_for(id - 1)).await?;
    }
    fleet.upgrade(1, &build)?;
    let applied = "an update begins";
    wait_for("the update to begin", async || {
        Ok(fleet.last_life(1).contains(applied).then_some(()))
    })
    .await?;
    let begun = Instant::now();
    // A migration blocks heartbeat writes. The nodes must not be shown as offline for that.
    let mut seen = false;
    while fleet.report(1).await.is_none_or(|report| report.open == 0) {
        let status = String::from_utf8(fleet.cluster.quire(&["schema", "status"])?.stdout)?;
        let migrates = status.contains("Migrating: migrates the schema, for ");
        ensure!(!(migrates && status.contains("Offline")), "{status}");
        ensure!(begun.elapsed() < 3 * cluster_tests::PATIENCE, "{status}");
        seen |= migrates;
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    ensure!(seen, "the status never showed the migration");
    fleet.wait_open(&[1, 2, 3]).await?;
    println!("the update took {:?}, a call may take {call:?}", begun.elapsed());
    let tries: usize = (1..=3).map(|id| fleet.last_life(id).matches(applied).count()).sum();
    ensure!(tries == 1, "it was tried {tries} times");
    fleet.wait_all_online((3, 2)).await?;
    assert_eq!(fleet.words().await?, ["first"]);
    let counted: Vec<u64> =
        fleet.database()?.query_as("SELECT count(*) FROM counted", vec![]).await?;
    assert_eq!(counted, [1]);
    fleet.database()?.execute("INSERT INTO words(word) VALUES ('second')", vec![]).await?;
    fleet.check_migrated(&[2, 3]).await
}

/// Once clients have used request ids, the output of `sqlite3 .dump` creates the node's own table
/// `_quire_requests`. A client may not create that table, but the dump must still load.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn a_dump_with_a_gate_and_request_ids_loads_again() -> Result<()> {
    let fleet = Fleet::old().await?;
    let (cluster, client) = (&fleet.cluster, fleet.cluster.client()?);
    let create = "CREATE TABLE kept AS SELECT 7 AS x";
    fleet.database()?.execute_once(&client.request_id(), create, ()).await?;
    let dir = tempfile::tempdir()?;
    let [file, script] = ["db", "sql"].map(|name| format!("{}/{name}", dir.path().display()));
    ensure!(cluster.quire(&["dump", DATABASE, &file])?.status.success());
    let dump = std::process::Command::new("sqlite3").args([&file, ".dump"]).output()?;
    let dump = String::from_utf8(dump.stdout)?;
    ensure!(dump.contains("_quire_requests") && dump.contains("quire_nodes"), "{dump}");
    std::fs::write(&script, dump)?;
    let loaded = cluster.quire(&["sql", "--create", "copy", "--file", &script])?;
    ensure!(loaded.status.success(), "{loaded:?}");
    assert_eq!(client.database("copy").query_as::<i64>("SELECT x FROM kept", ()).await?, [7]);
    Ok(())
}
