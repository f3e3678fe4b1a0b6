//! What a service in Rust does on its first day: it logs in, migrates, and shares its queries.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use cluster_tests::{Options, copy_dir, program};
use quire_client::testing::TestNode;
use quire_client::{Database, DriverError, Executor, MemoryStore, Server};
use quire_events::db::{self, PoolOptions};
use quire_schema::{Migrations, Module, Registration, embed_migrations};
use serde_json::json;

use crate::protocols::{Secure, quire};

pub(super) static MIGRATIONS: Migrations = embed_migrations!("$CARGO_MANIFEST_DIR/migrations");

fn address_of(node: &TestNode) -> String {
    node.url("").trim_start_matches("quire://").trim_end_matches('/').to_owned()
}

#[tokio::test]
async fn a_url_logs_in_with_tls_and_a_token() -> Result<()> {
    let secure = Secure::start(Options::new(1)).await?;
    std::fs::write(secure.file("token"), secure.user("ann", json!({ "shop": "admin" })).await?)?;
    secure
        .as_admin()
        .await?
        .create("shop", "CREATE TABLE p(id PRIMARY KEY); CREATE TABLE c(p REFERENCES p)")
        .await?;
    let anonymous =
        format!("quire://{}/shop?ca_file={}", secure.cluster.address(1), secure.file("ca.pem"));
    let url = format!("{anonymous}&token_file={}", secure.file("token"));

    let orphan =
        async |url: &str| Database::connect(url)?.execute("INSERT INTO c VALUES(1)", ()).await;
    assert!(matches!(orphan(&anonymous).await, Err(DriverError::Sqlite { code: 23, .. })));
    assert!(orphan(&url).await.is_err_and(|error| error.is_constraint()));
    orphan(&format!("{url}&foreign_keys=false")).await?;
    Ok(quire_events::schema::create_schema(&*db::connect(&url, PoolOptions::default())?).await?)
}

#[tokio::test]
async fn a_missing_parameter_is_refused() -> Result<()> {
    const UPDATE: &str = "UPDATE forgetful SET x = ?2 WHERE rowid = ?1";
    let node = TestNode::start_program(program()?)?;
    let shop = node.database("shop")?;
    shop.execute("CREATE TABLE forgetful(x, y); INSERT INTO forgetful VALUES(?, '?')", (5,))
        .await?;

    let expected = "the SQL has 2 parameters, but the call gives 1: pass None for NULL";
    assert_eq!(shop.execute(UPDATE, (1,)).await.unwrap_err().to_string(), expected);
    assert_eq!(shop.begin().await?.query(UPDATE, (1,)).await.unwrap_err().to_string(), expected);
    assert_eq!(shop.query("SELECT ?2", (1,)).await.unwrap_err().to_string(), expected);
    let surplus = shop.execute(UPDATE, (1, 2, 3)).await.unwrap_err().to_string();
    assert_eq!(surplus, "bind parameters: the SQL has 2 parameters, but the call gives 3");
    assert_eq!(shop.query_as::<i64>("SELECT x FROM forgetful", ()).await?, [5]);
    assert_eq!(shop.execute(UPDATE, (1, None::<i64>)).await?.rows_affected, 1);
    Ok(())
}

/// SQLite keeps the transaction open, so the ROLLBACK would undo the INSERT.
#[tokio::test]
async fn nothing_commits_by_itself_after_a_failed_commit() -> Result<()> {
    let node = TestNode::start_program(program()?)?;
    let mut session = node.database("shop")?.session();
    let tables = "CREATE TABLE p(id PRIMARY KEY); CREATE TABLE c(p REFERENCES p DEFERRABLE INITIALLY DEFERRED)";
    session.execute(tables, ()).await?;
    for end in ["ROLLBACK", "BEGIN; COMMIT"] {
        session.execute("BEGIN; INSERT INTO c VALUES(1)", ()).await?;
        assert!(session.execute("COMMIT", ()).await.is_err_and(|error| error.is_constraint()));
        for sql in ["INSERT INTO p VALUES(1)", "COMMIT", "INSERT INTO p VALUES(1)"] {
            assert!(session.execute(sql, ()).await.is_err(), "{sql}");
        }
        session.execute(end, ()).await?;
        assert_eq!(session.query_as::<i64>("SELECT count(*) FROM p", ()).await?, [0]);
    }
    Ok(())
}

/// The option of the URL is a choice. An ON after an OFF is none, on any connection of the pool.
#[tokio::test]
async fn a_drop_deletes_child_rows_only_with_chosen_foreign_keys() -> Result<()> {
    let node = TestNode::start_program(program()?)?;
    let shop = node.database("shop")?;
    shop.execute_batch(
        "CREATE TABLE p(id PRIMARY KEY); CREATE TABLE c(p REFERENCES p ON DELETE CASCADE);
         INSERT INTO p VALUES(1); INSERT INTO c VALUES(1)",
    )
    .await?;
    for value in ["OFF", "ON"] {
        shop.execute_batch(&format!("PRAGMA foreign_keys = {value}")).await?;
    }
    assert!(shop.execute_batch("DROP TABLE p").await.is_err_and(|error| error.is_constraint()));

    let chosen = Database::connect(&format!("{}?foreign_keys=true&strict=true", node.url("shop")))?;
    chosen.execute_batch("DROP TABLE p").await?;
    assert_eq!(shop.query_as::<i64>("SELECT count(*) FROM c", ()).await?, [0]);
    Ok(())
}

/// The setting holds on each connection of the pool, and a dump lacks what was deleted.
#[tokio::test]
async fn secure_delete_leaves_no_trace_in_a_dump() -> Result<()> {
    let (node, dir) = (TestNode::start_program(program()?)?, tempfile::tempdir()?);
    for (value, has_trace) in [("OFF", true), ("ON", false), ("FAST", false)] {
        let shop = node.database(value)?;
        shop.execute_batch("CREATE TABLE t(a); INSERT INTO t VALUES('a secret text'), (2)").await?;
        shop.execute_batch(&format!("PRAGMA secure_delete = {value}")).await?;
        shop.execute_batch("DELETE FROM t WHERE rowid = 1").await?;

        let file = dir.path().join(value);
        quire(&format!("dump {value} {} --server {}", file.display(), address_of(&node)))?;
        let dump = String::from_utf8_lossy(&std::fs::read(file)?).into_owned();
        assert_eq!(dump.contains("secret text"), has_trace, "{value}");
    }
    Ok(())
}

async fn add(mut shop: impl Executor, name: &str) -> Result<Vec<String>, DriverError> {
    shop.execute("INSERT INTO item(name) VALUES(?)", (name,)).await?;
    shop.query_as("SELECT name FROM item ORDER BY id", ()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn one_function_serves_a_database_and_a_transaction() -> Result<()> {
    let node = TestNode::start_program(program()?)?;
    let shop = node.database("shop")?;
    MIGRATIONS.run(&shop).await?;
    add(&shop, "tea").await?;
    let mut tx = shop.begin().await?;
    add(tx.savepoint().await?, "dropped").await?;
    assert_eq!(add(&mut tx, "undone").await?, ["tea", "undone"]);
    tx.rollback().await?;
    assert_eq!(tokio::spawn(add(shop.session(), "salt")).await??, ["tea", "salt"]);
    Ok(())
}

/// Instances start at once. The command then finds the same history as for the folder on the disk.
#[tokio::test(flavor = "multi_thread")]
async fn embedded_migrations_run_once() -> Result<()> {
    let node = TestNode::start_program(program()?)?;
    let mut starts = tokio::task::JoinSet::new();
    for _ in 0..4 {
        let shop = node.database("shop")?;
        starts.spawn(async move { MIGRATIONS.run(&shop).await });
    }
    let applied = starts.join_all().await.into_iter().collect::<Result<Vec<_>, _>>()?.concat();
    assert_eq!(applied, ["2027-01-01-000000_item/up.sql", "2027-01-02-000000_sale/up.sql"]);

    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/migrations");
    let status = quire(&format!("migrate status shop {folder} --server {}", address_of(&node)))?;
    assert_eq!(
        status.matches("applied").count() - status.matches("applied_at").count(),
        2,
        "{status}"
    );

    // A newer build applies one more file, and is rolled back.
    let dir = tempfile::tempdir()?;
    let newer = dir.path().join("migrations");
    copy_dir(folder.as_ref(), &newer)?;
    std::fs::create_dir(newer.join("2027-02-01-000000_more"))?;
    std::fs::write(newer.join("2027-02-01-000000_more/up.sql"), "ALTER TABLE item ADD more")?;
    quire(&format!("migrate shop {} --server {}", newer.display(), address_of(&node)))?;
    assert_eq!(MIGRATIONS.run(&node.database("shop")?).await?, [""; 0]);

    let gates = embed_migrations!("$CARGO_MANIFEST_DIR/data/uses/first").module("app");
    let on_disk =
        Module::read("app", concat!(env!("CARGO_MANIFEST_DIR"), "/data/uses/first").as_ref());
    assert_eq!(gates?.len(), on_disk?.len());
    Ok(())
}

#[test]
fn a_missing_program_is_named() {
    let error = TestNode::start_program("/no/quire").unwrap_err().to_string();
    assert!(error.starts_with("cannot start /no/quire") && error.contains("QUIRE_BIN"), "{error}");
}

/// The closure gets the client's transaction, and keeps SQLite's codes. It does not run once the
/// schema has moved on.
#[tokio::test(flavor = "multi_thread")]
async fn the_gate_hands_out_the_clients_transaction() -> Result<()> {
    let (node, dir) = (TestNode::start_program(program()?)?, tempfile::tempdir()?);
    let cluster = quire_schema::Cluster::builder()
        .database_name("shop")
        .module(Module::files(
            "app",
            [("0001_item.sql", "CREATE TABLE item(id INTEGER PRIMARY KEY, name UNIQUE)")],
        )?)
        .registration(Registration { id: 1, name: "one".into(), address: "web:1".into() })
        .build();
    cluster.open(
        Arc::new(MemoryStore::new(vec![Server::at(address_of(&node))])),
        Default::default(),
    )?;
    cluster.ensure_schema("web:1", dir.path()).await?;

    let adding = async |name: &'static str| {
        let cluster = cluster.clone();
        let add = move |tx| async move { anyhow::Ok(add(tx, name).await?) };
        tokio::spawn(async move { cluster.client_transaction(add).await }).await?
    };
    assert_eq!(adding("tea").await?, ["tea"]);
    let twice = adding("tea").await.unwrap_err();
    assert!(
        twice.downcast_ref::<DriverError>().context("the client's error")?.is_unique_violation()
    );

    let later = "INSERT INTO quire_schema(version, updated_at) SELECT max(version) + 1, 0 FROM quire_schema;
        UPDATE quire_schema_modules SET version = version + 1 WHERE module = 'app'";
    node.database("shop")?.execute_batch(later).await?;
    assert!(adding("salt").await.unwrap_err().is::<quire_schema::Error>());
    Ok(())
}
