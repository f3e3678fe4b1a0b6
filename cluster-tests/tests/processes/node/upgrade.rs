//! Rolling upgrades: three real nodes are restarted with a newer schema, one node after the other.
//! A *build* is the schema directory that a node starts with (see `fleet`). An upgraded node
//! *waits*: it refuses clients until all nodes have its level. The last node to be upgraded
//! *migrates*: it applies the new schema updates.

mod closed;
mod fleet;
mod instances;
mod killed;
mod rehearsals;
mod rollout;
mod sections;
mod status;
mod tools;
mod waiting;

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::run;
use cluster_tests::raw::{self, Raw};
use cluster_tests::{Cluster, Options, free_address, program, wait_for};
use quire_client::NodeInfo;

use fleet::{BEHIND, Builds, DATABASE, Fleet, OPEN, WORDS, Writer, seen, waits_for};

/// A whole upgrade, as its operator and its clients see it.
#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_are_upgraded_one_at_a_time_while_a_client_writes() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    let new = fleet.new.clone();
    fleet.wait_all_online((2, 1)).await?;
    let mut writer = Writer::start(fleet.database()?).await?;
    writer.wait_progress().await?;

    // Node 3 waits, and the other two serve.
    fleet.upgrade(3, &new)?;
    fleet.wait_gate(3, &waits_for(2)).await?;
    let (needs, blocked) = ("Needs upgrade", "Blocked");
    let one = [seen(1, needs, (2, 1)), seen(2, needs, (2, 1)), seen(3, blocked, (3, 2))];
    fleet.wait_seen(&one).await?;
    writer.wait_progress().await?;

    // Node 2 waits, too, and node 1 serves alone.
    fleet.upgrade(2, &new)?;
    fleet.wait_gate(2, &waits_for(1)).await?;
    fleet.wait_gate(3, &waits_for(1)).await?;
    let two = [seen(1, needs, (2, 1)), seen(2, blocked, (3, 2)), seen(3, blocked, (3, 2))];
    fleet.wait_seen(&two).await?;
    writer.wait_progress().await?;
    ensure!(!fleet.has_table("words").await?, "the schema has changed already");
    ensure!(fleet.cluster.leader().await == Some(1), "a node leads that lets no clients in");

    // No node serves until node 1 is back.
    ensure!(fleet.cluster.stop(1)? == Some(0));
    let written = writer.count();
    let leader = fleet.cluster.wait_for_leader().await?;
    let mut raw = Raw::connect(fleet.cluster.address(leader)).await?;
    let refused = raw.ask(&raw::open(DATABASE)).await?.failure();
    let (_, why) = refused.context("a node that waits let a client in")?;
    let shut = format!("node {leader} lets no clients in yet: {}", waits_for(1));
    ensure!(why.starts_with(&format!("{shut}: member 1 (")), "{why}");
    // One write may have been in flight when node 1 stopped.
    ensure!(writer.count() <= written + 1, "rows were acknowledged by a node that waits");

    fleet.install(1, &new);
    fleet.cluster.restart(1)?;
    fleet.wait_open(&[1, 2, 3]).await?;
    fleet.wait_all_online((3, 2)).await?;
    writer.wait_progress().await?;
    writer.finish(&fleet.database()?).await?;
    assert_eq!(fleet.words().await?, ["first"]);
    fleet.check_migrated(&[2, 3]).await
}

/// Follows "Give an existing database a gate" in docs/upgrades.md. The application already uses the
/// names in `tables` below. They must not clash with the gate's own tables.
#[tokio::test(flavor = "multi_thread")]
async fn an_existing_application_gets_a_gate_and_is_upgraded() -> Result<()> {
    let tables = ["tasks", "nodes", "config", "operations"];
    let first = tables.map(|name| format!("CREATE TABLE {name}(x);")).concat();
    let builds = Builds::new()?;
    let updates = [("0001_first.sql", first.as_str()), ("0002_words.sql", WORDS)];
    let (old, new) = (builds.make("v1", &[], &updates[..1])?, builds.make("v2", &[], &updates)?);
    let mut fleet =
        Fleet { cluster: Cluster::start(3).await?, builds, old: old.clone(), new: new.clone() };
    let rows = tables.map(|name| format!("INSERT INTO {name} VALUES ('{name}');")).concat();
    let db = fleet.database()?;
    db.execute_batch(&(first + &rows)).await?;
    let mut writer = Writer::start(db.clone()).await?;
    for id in [3, 2, 1] {
        fleet.cluster.flag(id, &["--schema-baseline", "1"]);
        fleet.upgrade(id, &old)?;
        fleet.wait_open(&[id]).await?;
        writer.wait_progress().await?;
    }
    fleet.wait_all_online((3, 0)).await?;
    fleet.upgrade_all(&new).await?;
    writer.finish(&db).await?;
    assert_eq!(fleet.words().await?, ["first"]);
    for name in tables {
        assert_eq!(db.query_as::<String>(&format!("SELECT * FROM {name}"), ()).await?, [name]);
    }
    fleet.check_migrated(&[1, 2, 3, 4]).await
}

// Tests with an old build.

/// A node may restart with the old build while upgraded nodes wait for it. After the migration, a
/// node with the old build exits at its start.
#[tokio::test(flavor = "multi_thread")]
async fn an_old_build_gives_up() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    let new = fleet.new.clone();
    fleet.upgrade(3, &new)?;
    fleet.wait_gate(3, &waits_for(2)).await?;
    fleet.cluster.stop(2)?;
    fleet.cluster.restart(2)?;
    fleet.wait_open(&[2]).await?;
    let still = [
        seen(1, "Needs upgrade", (2, 1)),
        seen(2, "Needs upgrade", (2, 1)),
        seen(3, "Blocked", (3, 2)),
    ];
    fleet.wait_seen(&still).await?;

    for id in [2, 1] {
        fleet.cluster.stop(id)?;
        fleet.install(id, &new);
        fleet.cluster.restart(id)?;
    }
    fleet.wait_open(&[1, 2, 3]).await?;
    assert_eq!(fleet.words().await?, ["first"]);
    // After the migration, a node with the old build cannot start.
    let old = fleet.old.clone();
    fleet.upgrade(2, &old)?;
    let why = fleet.gives_up(2).await?;
    assert_eq!(why, "quire: this node's version is behind, please upgrade");
    Ok(())
}

/// With `--when-behind wait`, a node with an outdated build does not exit, but refuses clients
/// until it is restarted with the new build.
#[tokio::test(flavor = "multi_thread")]
async fn an_old_build_waits_where_it_is_told_to() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    let (old, new) = (fleet.old.clone(), fleet.new.clone());
    fleet.cluster.flag(2, &["--when-behind", "wait"]);
    fleet.upgrade_all(&new).await?;
    fleet.upgrade(2, &old)?;
    fleet.wait_gate(2, BEHIND).await?;
    let refused = fleet.local(2)?.query("SELECT 1", vec![]).await.unwrap_err();
    ensure!(refused.to_string().contains(BEHIND), "{refused}");
    ensure!(fleet.last_life(2).contains("this node's version is behind, please upgrade"));
    ensure!(!fleet.cluster.quire_at(2, &["health", "--rollout"])?.status.success());
    fleet.database()?.execute("CREATE TABLE t(a)", vec![]).await?;

    fleet.upgrade(2, &new)?;
    fleet.wait_open(&[1, 2, 3]).await?;
    fleet.check_migrated(&[2, 3]).await
}

// Tests with a dead node.

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_dead_node_blocks_the_upgrade_until_it_is_removed() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    let new = fleet.new.clone();
    fleet.cluster.kill(2)?;
    fleet.upgrade(3, &new)?;
    fleet.wait_gate(3, &waits_for(2)).await?;
    fleet.upgrade(1, &new)?;
    // Both running nodes are upgraded, but they still wait for the dead node 2.
    fleet.wait_gate(1, &waits_for(1)).await?;
    fleet.wait_gate(3, &waits_for(1)).await?;
    // No node accepts clients, but the operator's commands still work.
    let other = if fleet.cluster.wait_for_leader().await? == 1 { 3 } else { 1 };
    let handed = fleet.cluster.quire(&["cluster", "transfer", &other.to_string()])?;
    ensure!(handed.status.success(), "{handed:?}");
    ensure!(fleet.cluster.wait_for_leader().await? == other);
    let removed = fleet.cluster.quire(&["cluster", "remove", "2"])?;
    ensure!(removed.status.success(), "{removed:?}");
    fleet.wait_open(&[1, 3]).await?;
    let both = [seen(1, "Online", (3, 2)), seen(3, "Online", (3, 2))];
    fleet.wait_seen(&both).await?;
    assert_eq!(fleet.words().await?, ["first"]);
    Ok(())
}

// Tests with an update that fails.

/// The update fails on node 1, which is upgraded last. Node 1 exits, the database is unchanged, and
/// the other two nodes wait. The operator puts SQL that repairs the data into the file
/// `patch.global.sql`, and the next start succeeds.
#[tokio::test(flavor = "multi_thread")]
async fn an_update_that_fails_is_repaired_by_a_patch() -> Result<()> {
    let mut fleet = Fleet::unrehearsed().await?;
    let db = fleet.database()?;
    db.execute_batch("CREATE TABLE note(word TEXT); INSERT INTO note VALUES ('one'), (NULL)")
        .await?;
    let update = "-- Every note has a word.\n\
        CREATE TABLE words(n INTEGER PRIMARY KEY, word TEXT NOT NULL);\n\
        \n\
        INSERT INTO words(word)\n    SELECT word FROM note;\n";
    let updates = [("0001_words.sql", update)];
    let strict = fleet.builds.make("strict", &["base", "words"], &updates)?;
    for id in [3, 2] {
        fleet.upgrade(id, &strict)?;
        fleet.wait_gate(id, &waits_for(id - 1)).await?;
    }
    fleet.upgrade(1, &strict)?;
    let why = fleet.gives_up(1).await?;
    let expected = "quire: failed to apply an update of module app: 0001_words.sql: statement 2 (line 4, `INSERT \
                    INTO words(word)`): NOT NULL constraint failed: words.word";
    assert_eq!(why, expected);
    let after = [seen(1, "Failed", (2, 1)), seen(2, "Blocked", (3, 2)), seen(3, "Blocked", (3, 2))];
    fleet.wait_seen(&after).await?;
    for id in [2, 3] {
        fleet
            .wait_says(
                id,
                "the update has failed on member 1: failed to apply an update of module app",
            )
            .await?;
    }

    let patch = fleet.cluster.dir(1).join("patch.global.sql");
    let text = "CREATE TABLE patched(n);\nUPDATE note SET word = 'none' WHERE word IS NULL;\n";
    std::fs::write(&patch, text)?;
    fleet.cluster.restart(1)?;
    fleet.wait_open(&[1, 2, 3]).await?;
    fleet.wait_all_online((3, 2)).await?;
    assert_eq!(fleet.words().await?, ["one", "none"]);
    ensure!(!patch.exists(), "the patch file is still there");
    fleet.check_migrated(&[2, 3]).await?;
    // If the same patch file appears again, the node removes it without running it. A second run
    // would fail, because the table `patched` exists.
    std::fs::write(&patch, text)?;
    fleet.upgrade(1, &strict)?;
    fleet.wait_open(&[1]).await?;
    ensure!(!patch.exists(), "the patch file is still there");
    Ok(())
}

/// An update fails, and there is no patch. The operator restarts the nodes with the old build.
#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_that_cannot_be_finished_is_taken_back() -> Result<()> {
    let mut fleet = Fleet::unrehearsed().await?;
    let old = fleet.old.clone();
    let updates = [("0001_wrong.sql", "INSERT INTO absent VALUES (1);")];
    let wrong = fleet.builds.make("wrong", &["base", "words"], &updates)?;
    for id in [3, 2] {
        fleet.upgrade(id, &wrong)?;
        fleet.wait_gate(id, &waits_for(id - 1)).await?;
    }
    fleet.upgrade(1, &wrong)?;
    assert_eq!(
        fleet.gives_up(1).await?,
        "quire: failed to apply an update of module app: 0001_wrong.sql: statement 1 (line 1, `INSERT INTO absent \
         VALUES (1);`): no such table: absent"
    );
    fleet.install(1, &old);
    fleet.cluster.restart(1)?;
    fleet.wait_open(&[1]).await?;
    for id in [2, 3] {
        fleet.upgrade(id, &old)?;
        fleet.wait_gate(id, OPEN).await?;
    }
    fleet.wait_open(&[1, 2, 3]).await?;
    fleet.wait_all_online((2, 1)).await?;
    fleet.check_migrated(&[2]).await
}

// Tests with builds that do not belong together.

/// One build has more updates, and the other has more API extensions. So neither build is newer,
/// and the node that is upgraded second exits with an error.
#[tokio::test(flavor = "multi_thread")]
async fn inconsistent_builds() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    let updates = [("0001_words.sql", WORDS)];
    let only_updates = fleet.builds.make("updates", &["base"], &updates)?;
    let only_extensions = fleet.builds.make("extensions", &["base", "words"], &[])?;
    fleet.upgrade(3, &only_updates)?;
    fleet.wait_gate(3, &waits_for(2)).await?;
    fleet.upgrade(2, &only_extensions)?;
    assert_eq!(fleet.gives_up(2).await?, "quire: nodes have inconsistent versions");
    let view = [
        seen(1, "Needs upgrade", (2, 1)),
        seen(2, "Needs upgrade", (2, 1)),
        seen(3, "Blocked", (3, 1)),
    ];
    fleet.wait_seen(&view).await?;
    // The upgrade continues when node 2 gets the same build as node 3.
    fleet.install(2, &only_updates);
    fleet.cluster.restart(2)?;
    fleet.wait_gate(2, &waits_for(1)).await?;
    fleet.upgrade(1, &only_updates)?;
    fleet.wait_open(&[1, 2, 3]).await?;
    fleet.wait_all_online((3, 1)).await?;
    fleet.check_migrated(&[2, 3]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn two_nodes_that_arrive_together_migrate_once() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    let new = fleet.new.clone();
    fleet.upgrade(3, &new)?;
    fleet.wait_gate(3, &waits_for(2)).await?;
    for id in [1, 2] {
        fleet.cluster.stop(id)?;
        fleet.install(id, &new);
    }
    fleet.cluster.restart(1)?;
    fleet.cluster.restart(2)?;
    fleet.wait_open(&[1, 2, 3]).await?;
    fleet.wait_all_online((3, 2)).await?;
    assert_eq!(fleet.words().await?, ["first"]);
    fleet.check_migrated(&[2, 3]).await
}

/// In a new cluster the first node creates the schema. The other two nodes join with the same
/// level, and apply no update.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_makes_its_schema_once() -> Result<()> {
    let builds = Builds::new()?;
    let (old, new) = (builds.old()?, builds.new_words()?);
    let options = Options::new(3).set("schema.dir", &new.display().to_string());
    let fleet = Fleet { cluster: Cluster::start_with(options).await?, builds, old, new };
    fleet.wait_open(&[1, 2, 3]).await?;
    fleet.wait_all_online((3, 2)).await?;
    assert_eq!(fleet.words().await?, ["first"]);
    fleet.check_migrated(&[2, 3]).await
}

/// An operator restores a foreign database by mistake, and then a backup from before an upgrade.
/// The foreign database must not end the nodes, and the new program must not get the old schema.
#[tokio::test(flavor = "multi_thread")]
async fn a_restored_database_passes_the_gate_again() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    let [old, foreign] = ["old.zst", "foreign.zst"].map(|name| fleet.cluster.scratch(name));
    run(&fleet.cluster, &["backup", DATABASE, &old])?;
    run(&fleet.cluster, &["sql", "--create", "foreign", "CREATE TABLE words(a)"])?;
    run(&fleet.cluster, &["backup", "foreign", &foreign])?;
    fleet.upgrade_all(&fleet.new.clone()).await?;

    for (backup, is_refused) in [(&foreign, true), (&old, false)] {
        run(&fleet.cluster, &["restore", "--replace", DATABASE, backup])?;
        for id in 1..=3 {
            wait_for("the gate's decision", async || {
                let mut raw = Raw::connect(fleet.cluster.address(id)).await?;
                let why = raw.ask(&raw::open(DATABASE)).await?.failure().unwrap_or_default().1;
                let is_decided = match is_refused {
                    true => why.contains("the restored database does not fit"),
                    false => !why.contains("lets no clients in"),
                };
                Ok(is_decided.then_some(()))
            })
            .await?;
        }
    }
    assert_eq!(fleet.words().await?, ["first"]);
    fleet.wait_all_online((3, 2)).await?;
    fleet.check_migrated(&[2, 3]).await
}

/// A script starts a node, and replaces its database at once. The gate must not take the new
/// database for the one that it has just made, and stay open on the old schema.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_is_replaced_at_the_first_start_passes_the_gate() -> Result<()> {
    const FIRST: &str = "CREATE TABLE a(x); INSERT INTO a VALUES(250);";
    let builds = Builds::new()?;
    let updates = [("0001_a.sql", FIRST), ("0002_cents.sql", "UPDATE a SET x = x * 100;")];
    let build = builds.make("cents", &[], &updates)?;
    let dump = builds.0.path().join("old.sql");
    std::fs::write(&dump, FIRST.replace("250", "7"))?;

    let options = Options::new(1).set("schema.dir", &build.to_string_lossy());
    let cluster = Cluster::launch(options.set("schema.baseline", "1"))?;
    run(&cluster, &["import", DATABASE, &dump.to_string_lossy(), "--replace"])?;

    let database = cluster.client()?.database(DATABASE);
    wait_for("the update", async || {
        let found: Vec<i64> = database.query_as("SELECT x FROM a", ()).await.unwrap_or_default();
        Ok((found == [700]).then_some(()))
    })
    .await?;

    // After a later replacement, neither a connected nor a new client writes before the update.
    for is_connected in [true, false, true, false] {
        run(&cluster, &["import", DATABASE, &dump.to_string_lossy(), "--replace"])?;
        let database =
            if is_connected { database.clone() } else { cluster.client()?.database(DATABASE) };
        database.execute("INSERT INTO a VALUES(5)", ()).await?;
        assert_eq!(database.query_as::<i64>("SELECT x FROM a ORDER BY x", ()).await?, [5, 700]);
    }
    Ok(())
}

/// A new member with the next build waits for the others. With a build that is too old, it exits
/// and gets no row in `quire_nodes`.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_joins_with_any_build_that_fits() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    let (old, new) = (fleet.old.clone(), fleet.new.clone());
    let early = fleet.cluster.prepare()?;
    fleet.install(early, &new);
    fleet.cluster.restart(early)?;
    fleet.wait_gate(early, &waits_for(3)).await?;
    fleet.upgrade_all(&new).await?;
    fleet.wait_open(&[early]).await?;

    let late = fleet.cluster.prepare()?;
    fleet.install(late, &old);
    fleet.cluster.restart(late)?;
    let why = "schema version mismatch: cluster has 3 (app 1, quire 2), expects 2 (app 0, quire 2)";
    assert_eq!(fleet.gives_up(late).await?, format!("quire: {why}"));
    fleet.wait_seen(&[1, 2, 3, 4].map(|id| seen(id, "Online", (3, 2)))).await
}

/// A waiting node accepts no clients, not even for local reads. It still answers requests for
/// status and administration.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_waits_serves_no_clients() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    let new = fleet.new.clone();
    fleet.database()?.execute("CREATE TABLE t(a)", vec![]).await?;
    fleet.upgrade(3, &new)?;
    fleet.wait_gate(3, &waits_for(2)).await?;
    let shut = format!("node 3 lets no clients in yet: {}", waits_for(2));
    let mut raw = Raw::connect(fleet.cluster.address(3)).await?;
    let (_, why) = raw.ask(&raw::open(DATABASE)).await?.failure().context("it was let in")?;
    let awaited = [1, 2].map(|id| format!("member {id} ({})", fleet.cluster.address(id)));
    assert_eq!(why, format!("{shut}: {}", awaited.join(", ")));
    let refused = fleet.local(3)?.query("SELECT * FROM t", vec![]).await.unwrap_err();
    ensure!(refused.to_string().contains(&shut), "{refused}");

    let at = fleet.at(3)?;
    ensure!(at.cluster().await?.len() == 3);
    ensure!(at.leader().await?.id == 1);
    at.status().await?;
    at.describe().await?;
    let health = fleet.cluster.quire_at(3, &["health"])?;
    ensure!(String::from_utf8(health.stderr)?.contains("it accepts no clients yet"));
    ensure!(health.status.code() == Some(1));
    ensure!(fleet.cluster.quire_at(3, &["cluster", "list"])?.status.success());
    Ok(())
}

/// An operator transfers the leadership to a waiting node. That node passes the leadership on to a
/// node with an open gate, and a writing client gets no error.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_waits_does_not_keep_the_leadership() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    let new = fleet.new.clone();
    fleet.upgrade(3, &new)?;
    fleet.wait_gate(3, &waits_for(2)).await?;
    let mut writer = Writer::start(fleet.database()?).await?;
    writer.wait_progress().await?;
    let leads = "this node leads";
    for _ in 0..3 {
        let before = fleet.last_life(3).matches(leads).count();
        // The call may fail: node 3 may pass the leadership on before the answer is sent.
        let _ = fleet.client()?.transfer(Some(3)).await;
        wait_for("node 3 to have led, and another one to lead", async || {
            let led = fleet.last_life(3).matches(leads).count() > before;
            let leader = fleet.cluster.leader().await;
            Ok((led && leader.is_some_and(|leader| leader != 3)).then_some(()))
        })
        .await?;
        writer.wait_progress().await?;
    }
    writer.finish(&fleet.database()?).await
}

/// Returns the file name and the SQL of each update in the example of docs/upgrades.md.
fn worked_example() -> Result<Vec<(String, String)>> {
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/rename-column");
    let update = |name: &str| Ok((name.to_owned(), std::fs::read_to_string(example.join(name))?));
    ["0001_customer.sql", "0002_full_name.sql", "0003_contract.sql"]
        .into_iter()
        .map(update)
        .collect()
}

/// Renames a column in two upgrades: the first adds the new name, and the second removes the old
/// name. Between the upgrades, clients can use both names.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn expand_then_contract() -> Result<()> {
    let example = worked_example()?;
    let files: Vec<(&str, &str)> =
        example.iter().map(|(name, sql)| (name.as_str(), sql.as_str())).collect();
    let [customer, full_name, _contract] = files[..] else { anyhow::bail!("{files:?}") };
    let mut fleet = Fleet::old().await?;
    let first = fleet.builds.make("first", &["base", "customers"], &[customer])?;
    let names = ["base", "customers", "full_names"];
    let expand = fleet.builds.make("expand", &names, &[customer, full_name])?;
    let contract = fleet.builds.make("contract", &names, &files)?;

    fleet.upgrade_all(&first).await?;
    let db = fleet.database()?;
    db.execute("INSERT INTO customer(name) VALUES ('Ada')", vec![]).await?;
    fleet.upgrade_all(&expand).await?;
    for statement in [
        "INSERT INTO customer(name) VALUES ('Grace')",
        "INSERT INTO customer(full_name) VALUES ('Barbara')",
        "UPDATE customer SET name = 'Ada L.' WHERE name = 'Ada'",
        "UPDATE customer SET full_name = 'Grace H.' WHERE full_name = 'Grace'",
    ] {
        db.execute(statement, vec![]).await?;
    }
    let both: Vec<(String, String)> =
        db.query_as("SELECT name, full_name FROM customer ORDER BY id", vec![]).await?;
    let names = ["Ada L.", "Grace H.", "Barbara"];
    assert_eq!(both, names.map(|name| (name.to_owned(), name.to_owned())));

    fleet.upgrade_all(&contract).await?;
    let left: Vec<String> =
        db.query_as("SELECT full_name FROM customer ORDER BY id", vec![]).await?;
    assert_eq!(left, names);
    ensure!(db.query("SELECT name FROM customer", vec![]).await.is_err(), "the column is there");
    fleet.check_migrated(&[2, 3, 4, 5]).await
}

/// With an invalid schema directory, the node exits with an error that names the invalid file or
/// line. The node writes nothing.
#[tokio::test]
async fn a_schema_directory_that_is_none() -> Result<()> {
    let builds = Builds::new()?;
    let make = |name: &str, updates: &[(&str, &str)]| builds.make(name, &["base"], updates);
    let gap = make("gap", &[("0001_a.sql", "SELECT 1"), ("0003_c.sql", "SELECT 1")])?;
    let twins = make("twins", &[("0001_a.sql", ""), ("0001_b.sql", "")])?;
    let misnamed = make("misnamed", &[("first.sql", "")])?;
    let garbage = make("garbage", &[])?;
    std::fs::write(garbage.join("0001_a.sql"), b"CREATE \xff\xfe")?;
    let extension = make("extension", &[])?;
    std::fs::write(extension.join("extensions"), "base\nBase 2\n")?;
    let absent = builds.0.path().join("absent");
    for (build, file) in [
        (&gap, "0003_c.sql"),
        (&twins, "0001_b.sql"),
        (&misnamed, "first.sql"),
        (&garbage, "0001_a.sql"),
        (&extension, "Base 2"),
        (&absent, "absent"),
    ] {
        let data = builds.0.path().join("data");
        let mut serve = Command::new(program()?);
        serve.args(["serve", "--bootstrap", "--address", &free_address()?]);
        serve.arg("--dir").arg(&data).arg("--schema").arg(build);
        let output = serve.stdin(Stdio::null()).output()?;
        let said = String::from_utf8(output.stderr)?;
        ensure!(output.status.code() == Some(2), "{build:?}: {said}");
        ensure!(said.lines().count() == 1 && said.contains(file), "{build:?}: {said}");
        ensure!(said.starts_with("quire: schema.dir "), "{said}");
        ensure!(!data.exists(), "{build:?}: something was written");
    }
    Ok(())
}

/// The node that is upgraded last is killed several times during its migration, each time a little
/// later. The migration must take effect exactly once.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_last_node_is_killed_in_the_middle_of_its_migration() -> Result<()> {
    const KILLS: u64 = 8;
    const STEPS: usize = 4;
    let mut fleet = Fleet::old().await?;
    let step = "INSERT INTO large WITH RECURSIVE c(n) AS (VALUES (1) UNION ALL SELECT n + 1 FROM c \
                LIMIT 2000000) SELECT sum(n % 7), zeroblob(100000) FROM c;\n";
    let update = format!(
        "CREATE TABLE words(n INTEGER PRIMARY KEY, word TEXT NOT NULL);\n\
         INSERT INTO words(word) VALUES ('first');\n\
         CREATE TABLE large(n INTEGER, more BLOB);\n{}\
         INSERT INTO words(word) VALUES ('last');\n",
        step.repeat(STEPS)
    );
    let updates = [("0001_words.sql", update.as_str())];
    let slow = fleet.builds.make("slow", &["base", "words"], &updates)?;
    for id in [3, 2] {
        fleet.upgrade(id, &slow)?;
        fleet.wait_gate(id, &waits_for(id - 1)).await?;
    }
    fleet.cluster.stop(1)?;
    fleet.install(1, &slow);
    for kill in 0..KILLS {
        fleet.cluster.restart(1)?;
        wait_for("the migration to begin", async || {
            Ok(fleet.last_life(1).contains("an update begins").then_some(()))
        })
        .await?;
        // Each round kills the node later in the migration.
        tokio::time::sleep(Duration::from_millis(40 * kill)).await;
        fleet.cluster.kill(1)?;
        ensure!(!fleet.last_life(1).contains("the schema gate is open"), "it was over: more steps");
        fleet.wait_gate(2, &waits_for(1)).await?;
    }
    fleet.cluster.restart(1)?;
    fleet.wait_open(&[1, 2, 3]).await?;
    fleet.wait_all_online((3, 2)).await?;
    assert_eq!(fleet.words().await?, ["first", "last"]);
    let count: Vec<usize> =
        fleet.database()?.query_as("SELECT count(*) FROM large", vec![]).await?;
    assert_eq!(count, [STEPS]);
    fleet.check_migrated(&[2, 3]).await
}

/// With `--advertise`, a member has a second address, for clients. Its row of `quire_nodes` must
/// hold only the address that other members use, because a node finds its row by that address.
#[tokio::test(flavor = "multi_thread")]
async fn a_row_keeps_its_address_when_clients_get_another_one() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    fleet.cluster.kill(2)?;
    fleet.cluster.flag(2, &["--advertise", &free_address()?]);
    fleet.cluster.restart(2)?;
    let is_listed = async || {
        let members = fleet.cluster.members().await;
        let has_other =
            |of: &NodeInfo| of.id == 2 && of.address.as_str() != Some(fleet.cluster.address(2));
        Ok(members.iter().any(has_other).then_some(()))
    };
    wait_for("the address for clients", is_listed).await?;
    let database = fleet.database()?;
    database.execute("UPDATE quire_nodes SET address = 'wrong' WHERE id = 2", ()).await?;
    let corrected = async || {
        let sql = "SELECT address FROM quire_nodes WHERE id = 2 AND address != 'wrong'";
        Ok(database.query_as::<String>(sql, ()).await?.pop())
    };
    assert_eq!(wait_for("the row's address", corrected).await?, fleet.cluster.address(2));
    Ok(())
}
