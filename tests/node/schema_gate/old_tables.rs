//! Databases of Quire 0.1 open whole. In that release the gate's tables had no prefix, and the names
//! with the prefix were free.

use std::sync::Arc;

use quire_schema::{Database, Replicated, Schema, Status, nodes, standard_module};

use super::adoption::{app, ensure, local, node};
use super::support::{dir, execute, select, tables};
use crate::trio::Trio;

fn both(trio: &Trio, name: &str) -> [Arc<dyn Database>; 2] {
    [Arc::new(Replicated::new(trio.client(), name)), local()]
}

async fn has_prefix(database: &Arc<dyn Database>) -> bool {
    tables(&**database).await.contains(&"quire_schema_modules".to_owned())
}

/// The node must start, although an update that is already applied has taken such a name.
#[tokio::test(start_paused = true)]
async fn an_application_keeps_its_table_with_a_name_of_the_gate() {
    let trio = Trio::start().await;
    for table in ["quire_config", "quire_nodes", "quire_schema"] {
        for database in both(&trio, table) {
            let create = format!("CREATE TABLE {table}(x); INSERT INTO {table} VALUES (1)");
            execute(&*database, include_str!("quire_0_1.sql")).await;
            execute(&*database, &create).await;
            for id in [1, 2, 1] {
                assert_eq!(ensure(node(&database, id, app(&[&create]))).await, Ok(Status::Ready));
            }
            let alter = format!("ALTER TABLE {table} ADD y; UPDATE {table} SET y = 2");
            let gate = |id| node(&database, id, app(&[&create, &alter])).build();
            assert_eq!(gate(1).ensure_schema("", dir()).await, Ok(Status::Waiting(1)));
            assert_eq!(gate(2).ensure_schema("", dir()).await, Ok(Status::Ready));
            let own = &format!("SELECT y FROM {table}");
            let read = async |mut tx: quire_schema::Work| {
                quire_schema::set_config(&mut *tx, "a", "b").await?;
                let nodes = nodes::all(&mut *tx).await?.len();
                Ok((nodes, quire_schema::count(&mut *tx, own, vec![]).await?))
            };
            assert_eq!(gate(1).transaction(read).await, Ok((2, 2)), "{table}");
            assert_eq!(select(&*database, "SELECT value FROM config").await, ["b"]);
            // A node of 0.17 renames the tables when this table lists all nodes.
            execute(&*database, "INSERT OR IGNORE INTO quire_renaming VALUES (1), (2)").await;
            assert!(select(&*database, "SELECT * FROM quire_renaming").await.is_empty());
        }
    }
    trio.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_renaming_that_fails_does_not_stop_the_start() {
    let trio = Trio::start().await;
    for database in both(&trio, "odd") {
        execute(&*database, include_str!("quire_0_1.sql")).await;
        execute(&*database, "ALTER TABLE config RENAME COLUMN id TO number").await;
        for id in [1, 2, 1] {
            assert_eq!(ensure(node(&database, id, app(&[""]))).await, Ok(Status::Ready));
        }
        assert!(!has_prefix(&database).await);
    }
    trio.stop_all().await;
}

/// After a renaming, the application's SQL would fail with `no such table`.
#[tokio::test(start_paused = true)]
async fn a_database_keeps_the_old_names_that_an_update_uses() {
    let trio = Trio::start().await;
    let cases = [
        ("INSERT INTO config(key, value) VALUES('a', 'b')", "DELETE FROM config"),
        ("CREATE TABLE t(n REFERENCES nodes(id))", "INSERT INTO t VALUES (1)"),
        ("CREATE VIEW v AS SELECT key FROM config", "CREATE TABLE t AS SELECT * FROM v"),
    ];
    for (at, (update, usage)) in cases.into_iter().enumerate() {
        for database in both(&trio, &format!("old{at}")) {
            execute(&*database, include_str!("quire_0_1.sql")).await;
            let gate = |id| node(&database, id, app(&["", update]));
            assert_eq!(ensure(gate(1)).await, Ok(Status::Waiting(1)));
            assert_eq!(ensure(gate(2)).await, Ok(Status::Ready));
            execute(&*database, usage).await;
            assert!(!has_prefix(&database).await, "{update}");
            assert_eq!(select(&*database, "SELECT schema FROM nodes").await, ["4", "4"]);
        }
    }
    trio.stop_all().await;
}

#[tokio::test]
async fn updates_that_work_with_the_prefix_keep_it() {
    for update in [
        "CREATE TABLE step(task REFERENCES tasks); CREATE TABLE tasks(id INTEGER PRIMARY KEY)",
        "CREATE VIEW names AS SELECT name FROM nodes",
        "CREATE VIEW v AS WITH config(a) AS (VALUES (1)) SELECT a FROM config",
        "DROP TABLE IF EXISTS tasks",
        "CREATE TABLE config(x); CREATE TABLE t(n REFERENCES nodes)",
    ] {
        let database = local();
        assert_eq!(ensure(node(&database, 1, app(&[update]))).await, Ok(Status::Ready));
        assert!(has_prefix(&database).await, "{update}");
    }
    // A new database gets no table of Quire 0.1.
    let database = local();
    let update = app(&["INSERT INTO tasks(title) VALUES ('a')"]);
    let error = ensure(node(&database, 1, update)).await.unwrap_err();
    assert!(error.contains("no such table: tasks"), "{error}");
    assert!(tables(&*database).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_view_of_the_nodes_can_be_written() {
    let trio = Trio::start().await;
    for database in both(&trio, "view") {
        ensure(node(&database, 1, app(&[]))).await.unwrap();
        // Quire 0.14 creates the view without triggers.
        let plain = "DROP VIEW nodes; CREATE VIEW nodes AS SELECT * FROM quire_nodes";
        execute(&*database, plain).await;
        ensure(node(&database, 1, app(&[]))).await.unwrap();
        let writes = "INSERT INTO nodes(name, address, schema, api_extensions)
            VALUES ('n2', 'a2', 2, 1), ('n3', 'a3', 2, 1);
            UPDATE nodes SET schema = 3 WHERE id = 2; DELETE FROM nodes WHERE name = 'n3'";
        execute(&*database, writes).await;
        let rows = select(&*database, "SELECT id, schema, pending FROM quire_nodes").await;
        assert_eq!(rows, ["1|2|0", "2|3|0"]);
        let schema = Schema::of([standard_module().unwrap()]).unwrap();
        assert_eq!(schema.dump(&*database).await.unwrap(), quire_schema::fresh_schema());
    }
    trio.stop_all().await;
}
