//! Tests `Cluster::ensure_schema` on a replicated cluster of three nodes, and on plain SQLite. The
//! cases vary the levels of the other nodes, and let new nodes join.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quire_base::DatabaseName;
use quire_disk::Disk;
use quire_fake_disk::FakeDisk;
use quire_schema::{
    BasicApiExtensions, Cluster, Database, Error, Extensions, Level, Local, Module, Registration,
    Replicated, Schema, Status, Update,
};

use super::support::{add_node, builder, dir, execute, migrate, module, nodes, select, tables};
use crate::trio::{Trio, until};

const BEHIND: &str = "this node's version is behind, please upgrade";
const INCONSISTENT: &str = "nodes have inconsistent versions";

fn both(trio: &Trio, name: &str) -> [Arc<dyn Database>; 2] {
    let replicated = Replicated::new(trio.client(), name);
    [Arc::new(replicated), Arc::new(Local::in_memory().unwrap())]
}

async fn ensure(database: &Arc<dyn Database>, address: &str) -> Result<Status, String> {
    let cluster = builder().database(database.clone()).build();
    cluster.ensure_schema(address, dir()).await.map_err(|error| error.to_string())
}

/// On a local file, an instance without a registration uses its database alone.
#[tokio::test]
async fn not_clustered() {
    let database: Arc<dyn Database> = Arc::new(Local::in_memory().unwrap());
    for _ in 0..2 {
        assert_eq!(ensure(&database, "1.2.3.4:666").await, Ok(Status::Ready));
        assert_eq!(nodes(&*database).await, ["0.0.0.0|2|1"]);
    }
    assert_eq!(select(&*database, "SELECT id, name, pending FROM quire_nodes").await, ["1|none|0"]);
}

#[tokio::test(start_paused = true)]
async fn cluster_not_upgradable() {
    let trio = Trio::start().await;
    let behind = Err(BEHIND.to_owned());
    for (at, (other, expected)) in [
        ((2, 1), Ok(Status::Ready)),
        ((1, 1), Ok(Status::Waiting(1))),
        ((2, 0), Ok(Status::Waiting(1))),
        ((3, 1), behind.clone()),
        ((2, 2), behind),
        ((3, 0), Err(INCONSISTENT.to_owned())),
    ]
    .into_iter()
    .enumerate()
    {
        for database in both(&trio, &format!("d{at}")) {
            migrate(&*database).await;
            add_node(&*database, "1", (2, 1)).await;
            add_node(&*database, "2", other).await;
            assert_eq!(ensure(&database, "1").await, expected, "{other:?}");
        }
    }
    trio.stop_all().await;
}

/// A node writes its level into its row even when it must wait for other nodes. It changes no other
/// row, and migrates nothing while it waits.
#[tokio::test(start_paused = true)]
async fn update_node_version() {
    let trio = Trio::start().await;
    for (at, (other, expected)) in
        [((2, 1), Ok(Status::Ready)), ((1, 0), Ok(Status::Waiting(1)))].into_iter().enumerate()
    {
        for database in both(&trio, &format!("u{at}")) {
            // Applies only the first of the two standard updates.
            let mut first = quire_schema::Schema::of([quire_schema::standard_module().unwrap()]);
            first.as_mut().unwrap().trim(1);
            first.unwrap().ensure(&*database).await.unwrap();
            add_node(&*database, "1", (1, 0)).await;
            add_node(&*database, "2", other).await;
            assert_eq!(ensure(&database, "1").await, expected);
            let (schema, api) = other;
            assert_eq!(nodes(&*database).await, ["1|2|1".into(), format!("2|{schema}|{api}")]);
            let migrated = tables(&*database).await.contains(&"quire_config".to_owned());
            assert_eq!(migrated, expected == Ok(Status::Ready));
            let versions = select(&*database, "SELECT max(version) FROM quire_schema").await;
            assert_eq!(versions, [if migrated { "2" } else { "1" }]);
            // A second check must write nothing. A write wakes the other waiting nodes, which check
            // again, so the nodes would wake each other without end.
            let before = digest(&trio, &format!("u{at}"));
            assert_eq!(ensure(&database, "1").await, expected);
            assert_eq!(digest(&trio, &format!("u{at}")), before);
        }
    }
    trio.stop_all().await;
}

/// Returns the newest applied version of a database.
fn digest(trio: &Trio, name: &str) -> Option<u64> {
    let name = DatabaseName::new(name).unwrap();
    let applied = |node: &quire::node::Node| {
        node.member().catalog().by_name(&name).map(|store| store.applied().version)
    };
    trio.nodes.values().filter_map(applied).max()
}

/// After an error the node's row stays unchanged.
#[tokio::test]
async fn an_error_publishes_nothing() {
    let database: Arc<dyn Database> = Arc::new(Local::in_memory().unwrap());
    migrate(&*database).await;
    add_node(&*database, "1", (1, 0)).await;
    add_node(&*database, "2", (3, 1)).await;
    assert_eq!(ensure(&database, "1").await, Err(BEHIND.to_owned()));
    assert_eq!(nodes(&*database).await, ["1|1|0", "2|3|1"]);
}

/// The result does not depend on the order of the rows in `quire_nodes`. Rows of nodes that are
/// still joining (`pending = 1`) are ignored.
#[tokio::test]
async fn the_order_of_rows_decides_nothing() {
    let (behind, ahead, neither) = (("b", (1, 1)), ("a", (3, 1)), ("n", (3, 0)));
    for (rows, expected) in [
        (vec![behind, ahead], BEHIND),
        (vec![ahead, behind], BEHIND),
        (vec![behind, ahead, neither], INCONSISTENT),
        (vec![neither, behind, ahead], INCONSISTENT),
        (vec![ahead, neither, behind], INCONSISTENT),
        (vec![behind, neither], INCONSISTENT),
    ] {
        for at in 0..=rows.len() {
            let database: Arc<dyn Database> = Arc::new(Local::in_memory().unwrap());
            migrate(&*database).await;
            let mut rows = rows.clone();
            rows.insert(at, ("own", (2, 1)));
            for (address, level) in rows {
                add_node(&*database, address, level).await;
            }
            assert_eq!(ensure(&database, "own").await, Err(expected.to_owned()));
            execute(&*database, "UPDATE quire_nodes SET pending = 1 WHERE address <> 'own'").await;
            assert_eq!(ensure(&database, "own").await, Ok(Status::Ready));
        }
    }
}

fn registered(id: u64) -> Registration {
    Registration { id, name: format!("n{id}"), address: format!("a{id}") }
}

/// Returns the gate of the node `own`, with `app` updates in the application's module.
fn node(database: &Arc<dyn Database>, own: Registration, app: u64) -> Cluster {
    builder().module(module("app", app)).registration(own).database(database.clone()).build()
}

async fn join(database: &Arc<dyn Database>, own: Registration, app: u64) -> Result<Status, String> {
    let cluster = node(database, own, app);
    cluster.ensure_schema("", dir()).await.map_err(|error| error.to_string())
}

async fn rows(database: &Arc<dyn Database>) -> Vec<String> {
    let sql =
        "SELECT id, name, address, schema, api_extensions, pending FROM quire_nodes ORDER BY id";
    select(&**database, sql).await
}

#[tokio::test(start_paused = true)]
async fn a_rolling_upgrade() {
    let trio = Trio::start().await;
    for database in both(&trio, "rolling") {
        for id in 1..=3 {
            assert_eq!(join(&database, registered(id), 0).await, Ok(Status::Ready));
        }
        let all = ["1|n1|a1|2|1|0", "2|n2|a2|2|1|0", "3|n3|a3|2|1|0"];
        assert_eq!(rows(&database).await, all);
        let version = async || select(&*database, "SELECT max(version) FROM quire_schema").await;
        assert_eq!(join(&database, registered(3), 1).await, Ok(Status::Waiting(2)));
        assert_eq!(join(&database, registered(2), 1).await, Ok(Status::Waiting(1)));
        // Node 2 may go back, and forwards again. Node 1 was not upgraded, and may restart.
        assert_eq!(join(&database, registered(2), 0).await, Ok(Status::Ready));
        assert_eq!(join(&database, registered(2), 1).await, Ok(Status::Waiting(1)));
        assert_eq!(join(&database, registered(1), 0).await, Ok(Status::Ready));
        assert_eq!(version().await, ["2"]);
        assert_eq!(rows(&database).await, [all[0], "2|n2|a2|3|1|0", "3|n3|a3|3|1|0"]);
        assert_eq!(join(&database, registered(1), 1).await, Ok(Status::Ready));
        assert_eq!(version().await, ["3"]);
        for id in [2, 3] {
            assert_eq!(join(&database, registered(id), 1).await, Ok(Status::Ready));
        }
        assert_eq!(select(&*database, "SELECT x FROM app_1").await, ["1"], "once");
        assert_eq!(join(&database, registered(1), 0).await, Err(BEHIND.to_owned()));
    }
    trio.stop_all().await;
}

/// Reasons for which the gate refuses a joining node. Also a node that restarts with another
/// address or name.
#[tokio::test]
async fn the_join_gate() {
    let database: Arc<dyn Database> = Arc::new(Local::in_memory().unwrap());
    assert_eq!(join(&database, registered(1), 1).await, Ok(Status::Ready));
    let like = |id, name: &str, address: &str| Registration {
        id,
        name: name.to_owned(),
        address: address.to_owned(),
    };
    for (own, app, expected) in [
        (like(2, "n1", "a2"), 1, "cluster already has node with name n1"),
        (like(2, "n2", "a1"), 1, "cluster already has node with address a1"),
        (like(2, "", "a2"), 1, "node name must not be empty"),
        (like(2, "n2", ""), 1, "node address must not be empty"),
        (
            registered(2),
            0,
            "schema version mismatch: cluster has 3 (app 1, quire 2), \
             expects 2 (app 0, quire 2)",
        ),
    ] {
        assert_eq!(join(&database, own, app).await, Err(expected.to_owned()));
        assert_eq!(rows(&database).await.len(), 1);
    }
    let api = builder()
        .api_extensions(Arc::new(BasicApiExtensions(2)))
        .module(module("app", 1))
        .registration(registered(2))
        .database(database.clone())
        .build();
    assert_eq!(api.ensure_schema("", dir()).await, Ok(Status::Waiting(1)));
    assert_eq!(join(&database, registered(2), 1).await, Ok(Status::Ready));
    // A node may change its address and name, but not to those of another node.
    assert_eq!(join(&database, like(2, "n2", "moved"), 1).await, Ok(Status::Ready));
    assert_eq!(join(&database, like(2, "renamed", "moved"), 1).await, Ok(Status::Ready));
    let taken = join(&database, like(2, "renamed", "a1"), 1).await;
    assert_eq!(taken, Err("cluster already has node with address a1".to_owned()));
    assert_eq!(rows(&database).await, ["1|n1|a1|3|1|0", "2|renamed|moved|3|1|0"]);
    // `pending = 1` marks a node that is still joining. Passing the gate clears the mark.
    execute(&*database, "UPDATE quire_nodes SET pending = 1 WHERE id = 2").await;
    assert_eq!(join(&database, like(2, "renamed", "moved"), 1).await, Ok(Status::Ready));
    assert_eq!(rows(&database).await[1], "2|renamed|moved|3|1|0");
}

/// A node that used its database alone founds a cluster by starting with a `Registration`. Until
/// then, the gate refuses other nodes.
#[tokio::test]
async fn clustering_is_enabled_by_the_first_node() {
    let database: Arc<dyn Database> = Arc::new(Local::in_memory().unwrap());
    assert_eq!(ensure(&database, "").await, Ok(Status::Ready));
    let refused = Err("clustering not enabled".to_owned());
    assert_eq!(join(&database, registered(2), 0).await, refused);
    assert_eq!(join(&database, registered(1), 0).await, Ok(Status::Ready));
    assert_eq!(join(&database, registered(2), 0).await, Ok(Status::Ready));
    assert_eq!(rows(&database).await, ["1|n1|a1|2|1|0", "2|n2|a2|2|1|0"]);
}

/// Two nodes start together, and only one of them migrates. Tested on an empty database, and after
/// an upgrade of both nodes.
#[tokio::test(start_paused = true)]
async fn two_nodes_migrate_together() {
    let trio = Trio::start().await;
    for (at, before) in [0_u64, 2].into_iter().enumerate() {
        let database: Arc<dyn Database> =
            Arc::new(Replicated::new(trio.client(), &format!("together{at}")));
        if before > 0 {
            for id in 1..=2 {
                assert_eq!(join(&database, registered(id), 0).await, Ok(Status::Ready));
            }
            // Node 1 has already written its new level into its row.
            assert_eq!(join(&database, registered(1), 2).await, Ok(Status::Waiting(1)));
        }
        let (one, other) =
            tokio::join!(join(&database, registered(1), 2), join(&database, registered(2), 2),);
        let late = [Ok(Status::Ready), Ok(Status::Waiting(1))];
        assert!(late.contains(&one) && other == Ok(Status::Ready), "{one:?} {other:?}");
        let versions = select(&*database, "SELECT version FROM quire_schema").await;
        assert_eq!(versions, ["2", "3", "4"]);
        assert_eq!(select(&*database, "SELECT x FROM app_1").await, ["1"]);
        assert_eq!(rows(&database).await, ["1|n1|a1|4|1|0", "2|n2|a2|4|1|0"]);
    }
    trio.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn backup_of_a_replicated_database() {
    let trio = Trio::start().await;
    let database: Arc<dyn Database> = Arc::new(Replicated::new(trio.client(), "backup"));
    assert_eq!(ensure(&database, "").await, Ok(Status::Ready));
    execute(&*database, "CREATE TABLE big(x); INSERT INTO big VALUES (randomblob(500000))").await;
    let mut before = Vec::new();
    let mut pieces = database.copy().await.unwrap();
    while let Some(piece) = pieces.next().await.unwrap() {
        before.extend_from_slice(&piece);
    }
    let disk = FakeDisk::new();
    let cluster = builder()
        .module(module("app", 1))
        .file_system(Arc::new(disk.clone()))
        .database(database.clone())
        .build();
    assert_eq!(cluster.ensure_schema("", dir()).await, Ok(Status::Ready));
    assert!(disk.bytes("global.bak").unwrap() == before);
    assert!(!disk.exists("global.bak.new").unwrap());
    assert!(tables(&*database).await.contains(&"app_1".to_owned()));
    trio.stop_all().await;
}

/// A node loses its network while it only checks the levels. Its transaction needs a time limit. If
/// it kept the write slot, no other node could pass the gate, and no client could write.
#[tokio::test(start_paused = true)]
async fn a_node_that_vanishes_during_its_check_blocks_no_writer() {
    let trio = Trio::start().await;
    let database = Replicated::new(trio.client(), "checked");
    let mut schema = Schema::of([Module::new("app")]).unwrap();
    let vanished = Arc::new(tokio::sync::Notify::new());
    let vanishes = vanished.clone();
    schema.check(Arc::new(move |_, _| {
        vanishes.notify_one();
        Box::pin(std::future::pending())
    }));
    let write = async {
        vanished.notified().await;
        trio.client().database("checked").execute("CREATE TABLE t(x)", ()).await
    };
    tokio::select! {
        ensured = schema.ensure(&database) => panic!("{ensured:?}"),
        written = write => assert!(written.is_ok(), "{written:?}"),
    }
    trio.stop_all().await;
}

/// The time limits of ordinary transactions do not apply, even if other writers wait. Every retry
/// of the migration would reach them again.
#[tokio::test(start_paused = true)]
#[ignore = "long"]
async fn a_migration_takes_as_long_as_it_takes() {
    let trio = Trio::start().await;
    let database: Arc<dyn Database> = Arc::new(Replicated::new(trio.client(), "long"));
    execute(&*database, "CREATE TABLE busy(x)").await;
    let others = trio.client().database("long");
    let writing = tokio::spawn(async move {
        loop {
            // This writer competes for the write slot. Its "busy" errors are expected.
            let _ = others.execute("INSERT INTO busy VALUES(1)", vec![]).await;
        }
    });
    // The node rolls back an idle transaction that is not a migration.
    let mut idle = database.begin().await.unwrap();
    idle.execute("CREATE TABLE idle(x)", vec![]).await.unwrap();
    tokio::time::sleep(quire_base::limits::BUSY_TIMEOUT + Duration::from_secs(1)).await;
    assert!(idle.commit().await.is_err());

    let mut module = Module::new("app");
    module.add(Update::function("fill", |tx| {
        Box::pin(async move {
            tx.execute("CREATE TABLE filled(x)", vec![]).await?;
            for _ in 0..20 {
                tokio::time::sleep(Duration::from_secs(4)).await;
                tx.execute("INSERT INTO filled VALUES(1)", vec![]).await?;
            }
            Ok(())
        })
    }));
    let migrated = Schema::of([module]).unwrap().ensure(&*database).await;
    assert_eq!(migrated.map_err(|error| error.to_string()), Ok(0));
    writing.abort();
    assert_eq!(select(&*database, "SELECT count(*) FROM filled").await, ["20"]);
    trio.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn everything_has_a_default() {
    let trio = Trio::start().await;
    let temporary = tempfile::tempdir().unwrap();
    let dir: PathBuf = temporary.path().join("new");
    let dial = trio.options();
    let servers = (1..=3).map(|id| quire_client::Server::at(crate::trio::address(id)));
    let store = Arc::new(quire_client::MemoryStore::new(servers.collect()));
    let cluster = Cluster::builder().build();
    cluster.open(store.clone(), dial.clone()).unwrap();
    let id = cluster.start("ignored", &dir, Duration::from_secs(60)).await.unwrap();
    assert_eq!(cluster.node_id(), Some(id));
    std::fs::write(dir.join("patch.global.sql"), "CREATE TABLE patched(x)").unwrap();
    cluster.open(store, dial).unwrap();
    assert_eq!(cluster.ensure_schema("", &dir).await, Ok(Status::Ready));
    assert!(dir.join("global.bak").exists() && !dir.join("patch.global.sql").exists());
    assert!(tables(&*cluster.database().unwrap()).await.contains(&"patched".to_owned()));
    trio.stop_all().await;
}

/// Each round disconnects the leader before a different statement of the migration. The migration
/// must be committed exactly once.
#[tokio::test(start_paused = true)]
#[ignore = "long"]
async fn the_leader_changes_during_the_migration() {
    let trio = Trio::start().await;
    for point in 0..12 {
        let name = format!("change{point}");
        let database: Arc<dyn Database> = Arc::new(Replicated::new(trio.client(), &name));
        assert_eq!(join(&database, registered(1), 0).await, Ok(Status::Ready));
        let leader = trio.leader().await;
        let net = trio.net.clone();
        let runs = Arc::new(std::sync::atomic::AtomicU64::new(0));
        let count = runs.clone();
        let mut app = quire_schema::Module::new("app");
        app.add(quire_schema::Update::function("ten steps", move |tx| {
            let (net, first) =
                (net.clone(), count.fetch_add(1, std::sync::atomic::Ordering::SeqCst) == 0);
            Box::pin(async move {
                for step in 0..12 {
                    if first && step == point {
                        net.cut(&crate::trio::address(leader));
                    }
                    let sql = if step == 0 {
                        "CREATE TABLE step(n UNIQUE)".to_owned()
                    } else {
                        format!("INSERT INTO step VALUES ({step})")
                    };
                    tx.execute(&sql, vec![]).await?;
                }
                Ok(())
            })
        }));
        let cluster = builder()
            .sleeper(Arc::new(quire_schema::RealSleeper))
            .module(app)
            .registration(registered(1))
            .database(database.clone())
            .build();
        assert_eq!(cluster.ensure_schema("", dir()).await, Ok(Status::Ready), "{point}");
        assert!(runs.load(std::sync::atomic::Ordering::SeqCst) >= 2, "{point}: it was run again");
        trio.net.heal();
        assert_eq!(select(&*database, "SELECT count(*) FROM step").await, ["11"], "{point}");
        assert_eq!(select(&*database, "SELECT max(version) FROM quire_schema").await, ["3"]);
        until("one leader that all know", || {
            let known = trio.nodes.values().map(|node| node.member().leading_term().is_ok());
            (known.filter(|leads| *leads).count() == 1).then_some(())
        })
        .await;
    }
    trio.stop_all().await;
}

/// `quire_nodes` holds a level as two numbers: the counts of updates and of extensions.
/// `quire_node_levels` holds the details: the version of each module and the names of the
/// extensions. If the numbers do not match the details, the gate uses only the numbers.
#[tokio::test]
async fn side_rows() {
    let database: Arc<dyn Database> = Arc::new(Local::in_memory().unwrap());
    let mut extensions = Extensions::new();
    extensions.register(["one", "two"]).unwrap();
    let cluster = |extensions: Extensions| {
        builder()
            .api_extensions(Arc::new(extensions))
            .module(module("app", 1))
            .registration(registered(1))
            .database(database.clone())
            .build()
    };
    let first = cluster(extensions.clone());
    assert_eq!(first.ensure_schema("", dir()).await, Ok(Status::Ready));
    let side = async || select(&*database, "SELECT * FROM quire_node_levels").await;
    assert_eq!(side().await, [r#"1|{"app":1,"quire":2}|["one","two"]"#]);
    let rows = first
        .transaction(|mut tx| async move { quire_schema::nodes::all(&mut *tx).await })
        .await
        .unwrap();
    assert_eq!(rows[0].level, first.level().unwrap());
    // A node with equally many, but different extensions.
    let mut others = Extensions::new();
    others.register(["one", "three"]).unwrap();
    execute(
        &*database,
        "INSERT INTO quire_nodes(id, name, address, schema, api_extensions) \
        VALUES (2, 'x', 'x', 3, 2)",
    )
    .await;
    execute(
        &*database,
        r#"INSERT INTO quire_node_levels VALUES (2, '{"app":1,"quire":2}', '["one","three"]')"#,
    )
    .await;
    let told = first.ensure_schema("", dir()).await;
    assert_eq!(told, Err(Error::Inconsistent));
    execute(&*database, "UPDATE quire_nodes SET api_extensions = 3 WHERE id = 2").await;
    // Node 2 has three extensions now, so it is ahead. Node 1 only restarts at its old level, so it
    // still passes the gate.
    assert_eq!(first.ensure_schema("", dir()).await, Ok(Status::Ready));
    // The details are removed with their node.
    execute(&*database, "DELETE FROM quire_nodes WHERE id = 2").await;
    assert_eq!(side().await.len(), 1);
    assert_eq!(Level::pair(3, 2).compare(&rows[0].level), Some(std::cmp::Ordering::Equal));
    drop(others);
}
