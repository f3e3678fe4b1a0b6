//! An existing application starts to use the gate. Its database already has tables and data, and
//! its updates may contain mistakes.

use std::sync::Arc;
use std::time::Duration;

use quire_disk::Disk as _;
use quire_fake_disk::FakeDisk;
use quire_schema::{
    Builder, Database, Error, Gate, Local, Module, RealSleeper, Registration, Replicated, Status,
    Update, nodes,
};
use tokio::time::Instant;

use super::support::{builder, dir, execute, select, tables};
use crate::trio::Trio;

const COMMON_NAMES: &str = "CREATE TABLE tasks(x); CREATE TABLE nodes(x); CREATE TABLE config(x);
    CREATE TABLE services(x); CREATE TABLE operations(x); CREATE TABLE schema(x)";

pub fn local() -> Arc<dyn Database> {
    Arc::new(Local::in_memory().unwrap())
}

pub fn app(updates: &[&str]) -> Module {
    Module::files("app", (1..).map(|number| format!("{number:04}_a.sql")).zip(updates)).unwrap()
}

pub fn node(database: &Arc<dyn Database>, id: u64, module: Module) -> Builder {
    let own = Registration { id, name: format!("n{id}"), address: format!("a{id}") };
    builder().module(module).registration(own).database(database.clone())
}

pub async fn ensure(node: Builder) -> Result<Status, String> {
    node.build().ensure_schema("", dir()).await.map_err(|error| error.to_string())
}

/// The gate's own tables must leave names such as `tasks` to the application's updates.
#[tokio::test]
async fn an_application_may_use_any_common_name() {
    let database = local();
    ensure(node(&database, 1, app(&[]))).await.unwrap();
    assert_eq!(select(&*database, "SELECT name FROM nodes").await, ["n1"], "the view");
    assert_eq!(ensure(node(&database, 1, app(&[COMMON_NAMES]))).await, Ok(Status::Ready));
    assert!(select(&*database, "SELECT x FROM nodes").await.is_empty());
    let taken = app(&[COMMON_NAMES, "create table if not exists \"Quire_Nodes\"(x)"]);
    let why = "0002_a.sql: the table Quire_Nodes belongs to the schema gate: choose another name";
    assert_eq!(ensure(node(&database, 1, taken)).await, Err(why.to_owned()));
}

#[tokio::test]
async fn a_baseline_skips_updates_only_where_there_are_tables() {
    let module = app(&[COMMON_NAMES, "INSERT INTO tasks VALUES (2)"]);
    let (existing, empty) = (local(), local());
    execute(&*existing, COMMON_NAMES).await;
    let error = ensure(node(&existing, 1, module.clone())).await.unwrap_err();
    assert!(error.contains("set the baseline") && error.ends_with("already exists"), "{error}");
    for database in [&existing, &empty, &existing] {
        ensure(node(database, 1, module.clone().with_baseline(1))).await.unwrap();
        assert_eq!(select(&**database, "SELECT x FROM tasks").await, ["2"]);
    }
    let error = ensure(node(&local(), 1, module.with_baseline(3))).await.unwrap_err();
    assert_eq!(error, "the baseline is 3, but there are only 2 updates");
}

/// The gate compares the texts of the updates, not only their numbers. An edit of an applied update
/// would give new databases another schema than existing ones.
#[tokio::test]
async fn an_edited_update_is_refused() {
    let database = local();
    ensure(node(&database, 1, app(&["CREATE TABLE\nt(x)"]))).await.unwrap();
    ensure(node(&database, 1, app(&["\u{feff}CREATE TABLE\r\nt(x)\r\n"]))).await.unwrap();
    let error = ensure(node(&database, 1, app(&["CREATE TABLE\nt(x, y)"]))).await.unwrap_err();
    assert!(error.starts_with("update 0001_a.sql of module app was edited"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn the_first_node_renames_the_old_tables() {
    let trio = Trio::start().await;
    for database in [local(), Arc::new(Replicated::new(trio.client(), "old"))] {
        execute(&*database, include_str!("quire_0_1.sql")).await;
        execute(&*database, "INSERT INTO config VALUES (1, 'cluster.offline_threshold', 77)").await;
        let module = app(&["CREATE TABLE IF NOT EXISTS services(x)", "CREATE TABLE tasks(x)"]);
        let first = node(&database, 1, module.clone()).build();
        let threshold =
            || first.transaction(|mut tx| async move { nodes::offline_threshold(&mut *tx).await });
        assert_eq!(first.ensure_schema("", dir()).await, Ok(Status::Waiting(1)));
        assert_eq!(threshold().await, Ok(Duration::from_secs(77)));
        assert_eq!(select(&*database, "SELECT count(*) FROM quire_nodes").await, ["2"]);
        assert_eq!(ensure(node(&database, 2, module)).await, Ok(Status::Ready));
        assert_eq!(first.ensure_schema("", dir()).await, Ok(Status::Ready));
        assert_eq!(threshold().await, Ok(Duration::from_secs(77)));
        assert_eq!(select(&*database, "SELECT schema FROM nodes").await, ["4", "4"]);
        let mut left = tables(&*database).await;
        left.retain(|name| !name.starts_with("quire_"));
        assert_eq!(left, ["config", "services", "tasks"], "with rows, named by an update, and new");
    }
    trio.stop_all().await;
}

/// The gate makes a backup before a migration only if a single node uses the database. A node that
/// is alone counts as single, even with a `Registration`.
#[tokio::test]
async fn a_single_node_copies_its_database_before_a_migration() {
    let (temporary, disk) = (tempfile::tempdir().unwrap(), FakeDisk::new());
    let file = Local::open(&temporary.path().join("db"), Duration::ZERO).unwrap();
    let database: Arc<dyn Database> = Arc::new(file);
    ensure(node(&database, 1, app(&[COMMON_NAMES]))).await.unwrap();
    let upgraded = node(&database, 1, app(&[COMMON_NAMES, "DROP TABLE tasks"]));
    ensure(upgraded.file_system(Arc::new(disk.clone()))).await.unwrap();
    assert!(disk.exists("global.bak").unwrap());
}

/// Without a leader, the retries inside a call must not add up their timeouts.
#[tokio::test(start_paused = true)]
async fn each_call_has_one_deadline() {
    let trio = Trio::start().await;
    let database: Arc<dyn Database> = Arc::new(Replicated::new(trio.client(), "none"));
    trio.stop_all().await;
    let cluster = node(&database, 1, app(&[])).sleeper(Arc::new(RealSleeper)).build();
    let begun = Instant::now();
    assert!(cluster.start("", dir(), Duration::from_secs(5)).await.unwrap_err().is_transient());
    assert_eq!(begun.elapsed().as_secs(), 5);
    assert!(cluster.ensure_schema("", dir()).await.unwrap_err().is_transient());
    assert!(begun.elapsed().as_secs() <= 35);
    assert!(cluster.transaction(|_| async { Ok(()) }).await.unwrap_err().is_transient());
    assert!(begun.elapsed().as_secs() <= 65);
    cluster.close().await;
    assert_eq!(cluster.transaction(|_| async { Ok(()) }).await, Err(Error::NotOpen));
}

#[tokio::test(start_paused = true)]
async fn the_deadline_does_not_end_a_migration() {
    let mut module = app(&[]);
    module.add(Update::function("slow", |_| {
        Box::pin(async {
            tokio::time::sleep(Duration::from_secs(600)).await;
            Ok(())
        })
    }));
    let cluster = builder().module(module).database(local()).build();
    let meanwhile = async {
        tokio::time::sleep(Duration::from_secs(300)).await;
        assert!(matches!(*cluster.gate().borrow(), Gate::Migrating(_)));
    };
    let (started, ()) = tokio::join!(cluster.start("", dir(), Duration::from_secs(5)), meanwhile);
    assert_eq!(started, Ok(1));
}

/// A user applies an update by hand and raises the baseline.
#[tokio::test]
async fn an_update_under_a_raised_baseline_never_runs() {
    let updates = ["CREATE TABLE t AS SELECT 250 AS x", "UPDATE t SET x = x * 100"];
    let database = local();
    ensure(node(&database, 1, app(&updates[..1]))).await.unwrap();
    execute(&*database, updates[1]).await;

    let raised = app(&updates).with_baseline(2);
    let error = ensure(node(&database, 1, raised.clone())).await.unwrap_err();
    assert!(error.contains("the baseline covers 0002_a.sql"), "{error}");
    ensure(node(&database, 1, raised.ignoring_history())).await.unwrap();
    assert_eq!(select(&*database, "SELECT x FROM t").await, ["25000"]);
}

/// The first update stands for three files of another tool. Each later update must run, also when
/// it reaches or passes that tool's last number.
#[tokio::test]
async fn a_number_in_an_old_history_stops_no_update() {
    let updates =
        ["CREATE TABLE t(a)", "ALTER TABLE t ADD b", "ALTER TABLE t ADD c", "ALTER TABLE t ADD d"];
    for history in [
        "CREATE TABLE goose_db_version(id INTEGER PRIMARY KEY, version_id, is_applied, tstamp);
         INSERT INTO goose_db_version(version_id, is_applied) VALUES (0, 1), (1, 1), (2, 1), (3, 1)",
        "CREATE TABLE schema_migrations AS SELECT 3 AS version, 0 AS dirty",
        "CREATE TABLE schema_migrations(version); INSERT INTO schema_migrations VALUES (1), (4)",
        "CREATE TABLE queue_migrations AS SELECT 3 AS version",
    ] {
        for builds in [&[1, 2, 3, 4][..], &[1, 4]] {
            let database = local();
            execute(&*database, &format!("{}; {history}", updates[0])).await;
            for count in builds {
                let build = app(&updates[..*count]).with_baseline(1);
                for id in [1, 2] {
                    ensure(node(&database, id, build.clone())).await.expect(history);
                }
                assert_eq!(ensure(node(&database, 3, build)).await, Ok(Status::Ready), "{history}");
            }

            let columns = select(&*database, "SELECT name FROM pragma_table_info('t')").await;
            assert_eq!(columns, ["a", "b", "c", "d"], "{history}");
        }
    }
}

/// Another tool has applied a new update, and recorded its name. The gate must not run it again.
#[tokio::test]
async fn a_name_in_a_history_stops_an_update() {
    let updates = ["CREATE TABLE t AS SELECT 250 AS x", "UPDATE t SET x = x * 100"];
    let database = local();
    ensure(node(&database, 1, app(&updates[..1]))).await.unwrap();
    let history = "CREATE TABLE gorp_migrations AS SELECT '0002_a.sql' AS id, 0 AS applied_at";
    execute(&*database, &format!("{}; {history}", updates[1])).await;

    let error = ensure(node(&database, 1, app(&updates))).await.unwrap_err();
    assert!(error.contains("pass --schema-baseline 2 to"), "{error}");
    ensure(node(&database, 1, app(&updates).with_baseline(2))).await.unwrap();
    assert_eq!(select(&*database, "SELECT x FROM t").await, ["25000"]);
}
