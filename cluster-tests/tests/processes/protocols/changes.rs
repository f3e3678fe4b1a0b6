//! Recorded changes: exactly the committed rows, in order, and an honest 410.

mod hook;
mod operating;
mod random;

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use cluster_tests::raw::Raw;
use serde_json::{Value, json};

use super::Events;
use super::query::{MANY, database};

const SCHEMA: &str = "CREATE TABLE parent(id INTEGER PRIMARY KEY, name UNIQUE, twice AS (id * 2)); \
    CREATE TABLE child(id INTEGER PRIMARY KEY, parent REFERENCES parent ON DELETE CASCADE); \
    CREATE TABLE pair(b, a, id, PRIMARY KEY(id, a)) WITHOUT ROWID; \
    CREATE TABLE history(id INTEGER PRIMARY KEY, name); \
    CREATE TRIGGER noted BEFORE INSERT ON parent \
    BEGIN INSERT INTO history(name) VALUES(new.name); END";

/// Some of these fail, wholly or in part.
const STATEMENTS: &[&str] = &[
    "INSERT INTO parent VALUES(1, 'a'), (2, 'b'), (3, 'c')",
    "INSERT INTO child VALUES(1, 1), (2, 1), (3, 2)",
    "INSERT INTO parent VALUES(4, 'd'), (5, 'a')",
    "INSERT OR FAIL INTO parent VALUES(6, 'e'), (7, 'a')",
    "INSERT OR IGNORE INTO parent VALUES(8, 'a'), (9, 'f')",
    "REPLACE INTO parent VALUES(10, 'a')",
    "INSERT INTO parent VALUES(11, 'b') ON CONFLICT(name) DO UPDATE SET name = 'B'",
    "UPDATE parent SET id = 12 WHERE id = 3",
    "INSERT INTO child VALUES(4, 99)",
    "INSERT INTO pair VALUES('x', 1, 2), ('y', 2, 3); UPDATE pair SET id = id + 5, b = NULL",
    "BEGIN; DELETE FROM child; ROLLBACK",
    "BEGIN; INSERT INTO child VALUES(5, 2); SAVEPOINT s; DELETE FROM parent; ROLLBACK TO s; COMMIT",
    "BEGIN; DELETE FROM pair; INSERT OR ROLLBACK INTO parent VALUES(2, 'z')",
    "ROLLBACK",
    "BEGIN; ALTER TABLE pair RENAME b TO c; DELETE FROM pair WHERE a = 1; ROLLBACK",
    "UPDATE pair SET b = 1.5",
    "VACUUM",
    "DELETE FROM history",
    "INSERT INTO parent VALUES(20, 'last')",
];

/// A consumer applies each event to a copy. At the end the copy must equal the tables.
#[tokio::test(flavor = "multi_thread")]
async fn the_events_rebuild_the_tables() -> Result<()> {
    let (cluster, mut http) = database("rebuilt", SCHEMA).await?;
    // Without a hook, SQLite prepares this statement so that it reports no rows.
    let mut raw = cluster.raw("rebuilt").await?;
    raw.run("DELETE FROM history").await?;
    http.send("GET /db/rebuilt/changes", "").await?.refuses(409, "CHANGES_OFF")?;
    http.ok("PUT /db/rebuilt/changes", "").await?;
    let mut events = Events::open(&mut http, "rebuilt", "now").await?;
    for sql in STATEMENTS {
        raw.exec(sql).await?;
    }
    raw.run("CREATE TABLE done(n)").await?;

    let mut copy: BTreeMap<String, BTreeMap<i64, Value>> = BTreeMap::new();
    while let Some(event) = events.next().await?.filter(|event| event["kind"] != "schema") {
        let table = copy.entry(event["table"].as_str().context("a table")?.to_owned()).or_default();
        let before = event["before"]["id"].as_i64().and_then(|id| table.remove(&id));
        ensure!(before.unwrap_or_default() == event["before"], "{event}");
        if let Some(id) = event["after"]["id"].as_i64() {
            ensure!(table.insert(id, event["after"].clone()).is_none(), "{event}");
        }
    }
    assert_eq!(copy.keys().collect::<Vec<_>>(), ["child", "history", "pair", "parent"]);
    for (table, columns) in
        [("child", "id,parent"), ("history", "id,name"), ("pair", "b,a,id"), ("parent", "id,name")]
    {
        let row =
            |row: &Value| columns.split(',').map(|column| row[column].clone()).collect::<Value>();
        let rows =
            http.rows("rebuilt", &format!("SELECT {columns} FROM {table} ORDER BY id")).await?;
        assert_eq!(copy[table].values().map(row).collect::<Value>(), rows, "{table}");
    }
    Ok(())
}

/// A temporary table named like a PRAGMA function must not hide a writer's changes. A new rowid
/// makes events, and so does a write to a full-text table. A VACUUM that could renumber rows is
/// refused.
#[tokio::test(flavor = "multi_thread")]
async fn no_change_is_silent() -> Result<()> {
    let schema = "CREATE TABLE t(n); CREATE VIRTUAL TABLE my_words USING fts5(w)";
    let (cluster, mut http) = database("silent", schema).await?;
    http.ok("PUT /db/silent/changes", "").await?;
    let mut events = Events::open(&mut http, "silent", "now").await?;
    let mut raw = cluster.raw("silent").await?;
    raw.run("CREATE VIRTUAL TABLE temp.pragma_table_list USING fts5(schema, type)").await?;
    raw.run("INSERT INTO t VALUES(7); UPDATE t SET rowid = 50").await?;
    raw.run("INSERT INTO my_words VALUES('tea'), ('salt')").await?;
    for (kind, rowid) in [("insert", 1), ("delete", 1), ("insert", 50)] {
        let event = events.next().await?.context("an event")?;
        assert_eq!((&event["kind"], &event["key"]), (&json!(kind), &json!({ "rowid": rowid })));
    }
    assert_eq!(events.next().await?, Some(json!({ "kind": "virtual", "table": "my_words" })));
    let refused = raw.run("VACUUM").await.err().context("VACUUM has run")?;
    ensure!(format!("{refused:#}").contains("renumber the rows of t,"), "{refused:#}");
    Ok(())
}

/// Each statement is followed by exactly these events.
#[tokio::test(flavor = "multi_thread")]
async fn buffered_writes_null_keys_and_versions_have_events() -> Result<()> {
    let schema = "CREATE VIRTUAL TABLE five USING fts5(b, content='', columnsize=0); \
        CREATE VIRTUAL TABLE four USING fts4(b, content='', matchinfo=fts3); \
        CREATE TABLE t(k TEXT PRIMARY KEY); CREATE TABLE odd(rowid TEXT PRIMARY KEY); \
        CREATE TABLE my_parent(id INTEGER PRIMARY KEY); CREATE TABLE child(id REFERENCES my_parent); \
        INSERT INTO my_parent VALUES(1); CREATE TABLE guarded(n); \
        CREATE TRIGGER guard BEFORE INSERT ON guarded \
        BEGIN INSERT INTO five(rowid, b) VALUES(9, 'refused'); SELECT RAISE(FAIL, 'no'); END";
    let (cluster, mut http) = database("buffered", schema).await?;
    http.ok("PUT /db/buffered/changes", "").await?;
    let mut events = Events::open(&mut http, "buffered", "now").await?;
    let mut raw = cluster.raw("buffered").await?;
    let (five, schema) = (json!(["virtual", "five", null]), json!(["schema", null, null]));
    let null_key = |kind: &str, rowid: i64| json!([kind, "t", { "k": null, "rowid": rowid }]);
    for (sql, expected) in [
        ("INSERT INTO five(rowid, b) VALUES(1, 'tea')", vec![five.clone()]),
        ("BEGIN; INSERT INTO five(rowid, b) VALUES(2, 'salt'); COMMIT", vec![five.clone()]),
        ("BEGIN; INSERT INTO five(rowid, b) VALUES(3, 'rice'); ROLLBACK", vec![]),
        ("INSERT INTO guarded VALUES(1)", vec![five]),
        ("INSERT INTO four(docid, b) VALUES(1, 'tea')", vec![json!(["virtual", "four", null])]),
        ("INSERT INTO t VALUES(NULL), (NULL)", vec![null_key("insert", 1), null_key("insert", 2)]),
        ("UPDATE t SET k = 'a' WHERE rowid = 2", vec![null_key("update", 2)]),
        (
            "UPDATE t SET k = NULL WHERE k = 'a'",
            vec![json!(["delete", "t", { "k": "a" }]), null_key("insert", 2)],
        ),
        (
            "INSERT INTO odd VALUES(NULL)",
            vec![json!(["insert", "odd", { "rowid": null, "_rowid_": 1 }])],
        ),
        ("PRAGMA user_version = 5", vec![schema.clone()]),
        ("PRAGMA user_version = 5; PRAGMA temp.user_version = 6", vec![]),
        ("BEGIN; PRAGMA user_version = 7; ROLLBACK", vec![]),
        ("pragma main.\"Application_ID\"(8)", vec![schema.clone()]),
        ("DROP TABLE my_parent", vec![schema]),
        ("DELETE FROM t WHERE rowid = 1", vec![null_key("delete", 1)]),
    ] {
        let failure = raw.exec(sql).await?.failure();
        assert_eq!(failure.is_some(), sql.contains("guarded"), "{sql}: {failure:?}");
        for expected in expected {
            let event = events.next().await?.context("an event")?;
            assert_eq!(json!([event["kind"], event["table"], event["key"]]), expected, "{sql}");
        }
    }
    assert_eq!(raw.integer("SELECT count(*) FROM five('refused')").await?, 1);
    Ok(())
}

async fn counters(raw: &mut Raw) -> Result<String> {
    let sql = "BEGIN; INSERT INTO t VALUES(5), (6), (7); CREATE TABLE u(n)";
    let (result, counted) = (
        raw.run(sql).await?,
        raw.query("SELECT last_insert_rowid(), changes(), total_changes()").await?,
    );
    raw.run("ROLLBACK").await?;
    Ok(format!("{result:?} {counted:?}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn recording_does_not_show_in_the_counters() -> Result<()> {
    let (cluster, mut http) = database("counted", "CREATE TABLE t(n)").await?;
    let without = counters(&mut cluster.raw("counted").await?).await?;
    http.ok("PUT /db/counted/changes", "").await?;
    assert_eq!(counters(&mut cluster.raw("counted").await?).await?, without);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_resumes_or_is_told_that_it_is_too_late() -> Result<()> {
    let (_cluster, mut http) = database("resumed", "CREATE TABLE t(n)").await?;
    http.ok("PUT /db/resumed/changes", "").await?;
    let start = Events::open(&mut http, "resumed", "now").await?.id;
    http.rows(
        "resumed",
        &format!("{MANY} INSERT INTO t SELECT i FROM n; INSERT INTO t VALUES(zeroblob(2e6))"),
    )
    .await?;
    let mut id = start.clone();
    for part in [1..=20_000, 20_001..=50_000] {
        let mut events = Events::open(&mut http, "resumed", &id).await?;
        for n in part {
            let event = json!({
                "kind": "insert", "table": "t", "key": { "rowid": n },
                "before": null, "after": { "n": n },
            });
            assert_eq!(events.next().await?, Some(event));
        }
        id = events.id;
    }
    let mut events = Events::open(&mut http, "resumed", &id).await?;
    assert_eq!(
        events.next().await?.context("an event")?["after"],
        json!({ "n": { "omitted": 2_000_000 } })
    );

    let is_gone = async |http: &mut super::Http, id: &str| {
        let reply = http.send(&format!("GET /db/resumed/changes?after={id}"), "").await?;
        reply.refuses(410, "CHANGES_FORGOTTEN")?;
        Events::open(http, "resumed", reply.json()["position"].as_str().context("a position")?)
            .await
    };
    is_gone(&mut http, &format!("{start}1")).await?;
    http.ok("PUT /db/resumed/changes", json!({ "keep_bytes": 1000 })).await?;
    http.rows("resumed", "INSERT INTO t VALUES(0)").await?;
    let mut events = is_gone(&mut http, &start).await?;
    let backup = http.send("GET /db/resumed/backup", "").await?.body;
    ensure!(http.send_bytes("PUT /db/resumed/backup?replace", backup).await?.status == 200);
    ensure!(events.next().await?.is_none(), "the stream went on in another database");
    let mut events = is_gone(&mut http, &events.id).await?;
    http.ok("DELETE /db/resumed/changes", "").await?;
    http.ok("PUT /db/resumed/changes", "").await?;
    ensure!(events.next().await?.is_none(), "the stream went on in another recording");
    is_gone(&mut http, &events.id).await.map(drop)
}
