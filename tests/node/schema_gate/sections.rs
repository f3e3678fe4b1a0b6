//! Updates that were written for another tool: their down sections, and that tool's history.

use quire_disk::Disk as _;
use quire_fake_disk::FakeDisk;
use quire_schema::{Module, PATCH_FILE, Schema, Status};
use std::sync::Arc;

use super::adoption::{app, ensure, local, node};
use super::support::{execute, select};

const STOCK: &str = "-- +goose Up\nCREATE TABLE stock(n);\n-- +goose Down\nDROP TABLE stock;\n";
const FILL: &str = "INSERT INTO stock VALUES (1)";
const ROWS: &str = "SELECT n FROM stock";

/// If the gate ran the whole file, the down section would drop the new table.
#[tokio::test]
async fn no_way_in_runs_a_down_section() {
    let embedded = local();
    ensure(node(&embedded, 1, app(&[STOCK, FILL]))).await.unwrap();

    let scripted = local();
    execute(&*scripted, STOCK).await;

    let flattened = local();
    let mut schema = Schema::of([app(&[""])]).unwrap();
    schema.fresh(STOCK);
    schema.ensure(&*flattened).await.unwrap();

    let patched = local();
    let disk = FakeDisk::new();
    quire_disk::replace(&disk, PATCH_FILE, STOCK.as_bytes()).unwrap();
    ensure(node(&patched, 1, app(&[])).file_system(Arc::new(disk.clone()))).await.unwrap();
    assert!(!disk.exists(PATCH_FILE).unwrap());

    assert_eq!(select(&*embedded, ROWS).await, ["1"]);
    for database in [scripted, flattened, patched] {
        assert_eq!(select(&*database, "SELECT count(*) FROM stock").await, ["0"]);
    }
}

/// A comment's wording must not stop a file that only adds. But if the SQL after it may undo the
/// file, a node must not report that the update is applied.
#[tokio::test]
async fn an_ambiguity_stops_a_node() {
    let worded = format!("-- round up\nCREATE TABLE stock(n);\n-- round down\n{FILL}");
    let database = local();
    ensure(node(&database, 1, app(&[&worded]))).await.unwrap();
    assert_eq!(select(&*database, ROWS).await, ["1"]);

    let undoing = app(&[&worded, &format!("{FILL};\n\n-- Rollback\nDELETE FROM stock; {FILL}")]);
    let error = ensure(node(&database, 1, undoing.clone())).await.unwrap_err();
    assert!(error.contains("0002_a.sql: line 3 may begin a down section"), "{error}");
    ensure(node(&database, 1, undoing.running_as_written("0002_a.sql").unwrap())).await.unwrap();

    let unknown = app(&[&STOCK.replace("goose", "dbx"), FILL]);
    let database = local();
    let error = ensure(node(&database, 1, unknown.clone())).await.unwrap_err();
    assert!(error.contains("line 3 may begin a down section"), "{error}");
    let settled = unknown.clone().with_down_section("0001_a.sql", Some(3)).unwrap();
    ensure(node(&database, 1, settled)).await.unwrap();
    assert_eq!(select(&*database, ROWS).await, ["1"]);
    assert_eq!(ensure(node(&database, 1, unknown)).await, Ok(Status::Ready), "it is applied");

    let down_file = Module::files("app", [("0001_a.down.sql", "DROP TABLE IF EXISTS stock")]);
    let error = ensure(node(&local(), 1, down_file.unwrap())).await.unwrap_err();
    assert!(error.contains("its name is that of a down file"), "{error}");
}

/// Words in a comment or in a name stop neither a node nor the check, and both skip the same SQL.
#[tokio::test]
async fn words_stop_no_update() {
    let files = [
        ("0001_sign_up.sql", "CREATE TABLE stock(a);\n-- Kept for rollback\nCREATE TABLE old(a)"),
        (
            "0002_thumbs_down.sql",
            "CREATE INDEX i ON old(a);\n-- Tear down the helper\nDROP INDEX i",
        ),
        ("0003_revert_0001.sql", FILL),
        (
            "0004_b.sql",
            "-- upgrade\nALTER TABLE stock RENAME a TO n;\n-- rollback\nALTER TABLE stock RENAME n TO a",
        ),
    ];
    let module = Module::files("app", files).unwrap();
    let (started, checked) = (local(), local());
    ensure(node(&started, 1, module.clone())).await.unwrap();
    let mut strict = Schema::of([module]).unwrap();
    strict.strict();
    strict.ensure(&*checked).await.unwrap();

    for database in [started, checked] {
        assert_eq!(select(&*database, ROWS).await, ["1"]);
    }
}

/// The digest covers the whole file, so an edit of the down section is noticed too.
#[tokio::test]
async fn the_digest_covers_the_down_section() {
    let database = local();
    ensure(node(&database, 1, app(&[STOCK]))).await.unwrap();
    let edited = STOCK.replace("DROP TABLE", "DELETE FROM");
    let error = ensure(node(&database, 1, app(&[&edited]))).await.unwrap_err();
    assert!(error.contains("was edited"), "{error}");
}

/// A node of 0.17 has waited with a down section, and has left a trigger that fails a migration.
#[tokio::test]
async fn a_migration_drops_the_trigger_of_a_waiting_node() {
    let database = local();
    ensure(node(&database, 1, app(&[]))).await.unwrap();
    let trigger = "CREATE TRIGGER quire_down_section BEFORE INSERT ON quire_schema \
                   BEGIN SELECT RAISE(ABORT, 'a down section'); END";
    execute(&*database, trigger).await;
    assert_eq!(ensure(node(&database, 1, app(&[STOCK, FILL]))).await, Ok(Status::Ready));
    assert_eq!(select(&*database, ROWS).await, ["1"]);
}

/// A database of golang-migrate gets a gate without a baseline. Its updates must not run again.
#[tokio::test]
async fn the_first_start_names_the_baseline_of_another_tool() {
    let module = app(&["CREATE TABLE IF NOT EXISTS stock(n)", "UPDATE stock SET n = n * 100"]);
    let existing = "CREATE TABLE stock(n); INSERT INTO stock VALUES (250);
        CREATE TABLE schema_migrations(version, dirty); INSERT INTO schema_migrations VALUES (2, 0)";
    for (chosen, price) in
        [(module.clone().with_baseline(2), "250"), (module.clone().ignoring_history(), "25000")]
    {
        let database = local();
        execute(&*database, existing).await;
        let error = ensure(node(&database, 1, module.clone())).await.unwrap_err();
        assert!(error.contains("pass --schema-baseline 2 to run only"), "{error}");
        ensure(node(&database, 1, chosen)).await.unwrap();
        assert_eq!(select(&*database, ROWS).await, [price]);
    }
}

/// A baseline does not switch the comparison off. With too low a baseline, 250 would become 25000.
#[tokio::test]
async fn a_baseline_must_fit_the_history_of_another_tool() {
    let updates = ["CREATE TABLE IF NOT EXISTS stock(n)", "UPDATE stock SET n = n * 100"];
    let existing = async |version: u8| {
        let database = local();
        let tables = format!(
            "CREATE TABLE stock(n); INSERT INTO stock VALUES (250);
             CREATE TABLE schema_migrations(version, dirty);
             INSERT INTO schema_migrations VALUES ({version}, 0)"
        );
        execute(&*database, &tables).await;
        database
    };

    for (version, wrong, price) in [(2, 1, "250"), (1, 2, "25000")] {
        let database = existing(version).await;
        let start = |baseline| ensure(node(&database, 1, app(&updates).with_baseline(baseline)));
        let error = start(wrong).await.unwrap_err();
        assert!(error.contains(&format!("pass --schema-baseline {version} to")), "{error}");
        start(version.into()).await.unwrap();
        assert_eq!(select(&*database, ROWS).await, [price]);
    }

    // The first build stands for all old files, and a later one brings the tool's second file.
    let database = existing(2).await;
    ensure(node(&database, 1, app(&updates[..1]).with_baseline(1))).await.unwrap();
    ensure(node(&database, 1, app(&updates).with_baseline(2))).await.unwrap();
    assert_eq!(select(&*database, ROWS).await, ["250"]);
}

/// The files 000 and 001 are the updates 1 and 2, so the baseline 1 would be wrong advice.
#[tokio::test]
async fn a_history_that_counts_from_zero_implies_no_baseline() {
    let module = app(&["CREATE TABLE IF NOT EXISTS stock(n)", "UPDATE stock SET n = n * 100"]);
    let database = local();
    let existing = "CREATE TABLE stock(n); INSERT INTO stock VALUES (250);
        CREATE TABLE schema_migrations(version); INSERT INTO schema_migrations VALUES ('000'), ('001')";
    execute(&*database, existing).await;
    let error = ensure(node(&database, 1, module.clone())).await.unwrap_err();
    assert!(error.contains("implies no baseline"), "{error}");
    ensure(node(&database, 1, module.with_baseline(2))).await.unwrap();
    assert_eq!(select(&*database, ROWS).await, ["250"]);
}

/// A tool has only created its table. The gate must not take that for the application's, and skip
/// the updates.
#[tokio::test]
async fn an_empty_history_takes_no_baseline() {
    let database = local();
    execute(&*database, "CREATE TABLE schema_migrations(version, dirty)").await;
    ensure(node(&database, 1, app(&[STOCK, FILL]).with_baseline(2))).await.unwrap();
    assert_eq!(select(&*database, ROWS).await, ["1"]);
}

/// The gate refuses the same down files as `quire migrate`.
#[tokio::test]
async fn a_down_file_is_refused_unless_it_is_applied() {
    for (first, second) in
        [("0001_a_up.sql", "0002_down.sql"), ("0001_a.sql", "0002_a.rollback.sql")]
    {
        let module = Module::files("app", [(first, STOCK), (second, FILL)]).unwrap();
        let database = local();
        let error = ensure(node(&database, 1, module.clone())).await.unwrap_err();
        assert!(error.contains("its name is that of a down file"), "{error}");

        let settled = module.clone().with_down_section(second, None).unwrap();
        ensure(node(&database, 1, settled)).await.unwrap();
        assert_eq!(ensure(node(&database, 1, module)).await, Ok(Status::Ready));
        assert_eq!(select(&*database, ROWS).await, ["1"]);
    }
}

/// The gate would otherwise store goose's placeholder as text, and NULL for a parameter.
#[tokio::test]
async fn an_update_without_its_values_is_refused() {
    let error = ensure(node(&local(), 1, app(&[STOCK, "INSERT INTO stock VALUES (:n)"]))).await;
    assert!(error.unwrap_err().contains("the parameter :n would be NULL"));

    let module = app(&[STOCK, "-- +goose ENVSUB ON\nINSERT INTO stock VALUES ('${N}')"]);
    let database = local();
    let error = ensure(node(&database, 1, module.clone())).await.unwrap_err();
    assert!(error.contains("the placeholder ${N} would stay as it is"), "{error}");

    let accepted = module.clone().running_as_written("0002_a.sql").unwrap();
    ensure(node(&database, 1, accepted)).await.unwrap();
    assert_eq!(ensure(node(&database, 1, module)).await, Ok(Status::Ready), "it is applied");
    assert_eq!(select(&*database, ROWS).await, ["${N}"]);
}

/// The second update must not see the rows of the first, even if both run at one start.
#[tokio::test]
async fn a_temporary_table_ends_with_its_update() {
    let adds = "CREATE TEMP TABLE IF NOT EXISTS ids(id); INSERT INTO ids VALUES (1);
        INSERT INTO stock SELECT count(*) FROM ids";
    let database = local();
    ensure(node(&database, 1, app(&[STOCK, adds, adds]))).await.unwrap();
    assert_eq!(select(&*database, ROWS).await, ["1", "1"]);

    let error = ensure(node(&local(), 1, app(&[STOCK, adds, "DELETE FROM ids"]))).await;
    assert!(error.unwrap_err().contains("add the line `0002_a.sql`"));
}

/// An unclosed comment must not skip a backfill. One that holds only notes harms nothing.
#[tokio::test]
async fn skipped_sql_stops_a_node() {
    for skipping in ["/* backfill\nUPDATE stock SET n = 2", "SELECT 1 WHERE 0;\0DELETE FROM stock"]
    {
        let database = local();
        let error = ensure(node(&database, 1, app(&[STOCK, FILL, skipping]))).await.unwrap_err();
        assert!(error.contains("0003_a.sql") && error.contains("run-as-written"), "{error}");
        assert_eq!(select(&*database, "SELECT count(*) FROM sqlite_master").await, ["0"]);
    }
    for harmless in ["/* Update the prices, and delete old ones", "PRAGMA foreign_keys = OFF"] {
        let module = app(&[STOCK, &format!("{FILL}; {harmless}")]);
        ensure(node(&local(), 1, module.clone())).await.unwrap();

        let mut strict = Schema::of([module.running_as_written("0002_a.sql").unwrap()]).unwrap();
        strict.strict();
        strict.ensure(&*local()).await.unwrap();
    }
}

/// The next update must not be skipped for its name. A copy of an update is no update.
#[tokio::test]
async fn a_misnamed_update_stops_a_node() {
    for (name, passes) in [
        ("0002_b.SQL", false),
        ("0002_b.sql.txt", false),
        ("0001_a.sql.txt", true),
        ("0002_b.sql.off", true),
    ] {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("0001_a.sql"), STOCK).unwrap();
        std::fs::write(dir.path().join(name), FILL).unwrap();
        let passed = ensure(node(&local(), 1, Module::read("app", dir.path()).unwrap())).await;
        assert_eq!(passed.is_ok(), passes, "{name}: {passed:?}");
    }
}
