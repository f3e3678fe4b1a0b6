//! Batches in the form of Turso's push, as anybody can write them.

use anyhow::{Context, Result, ensure};
use cluster_tests::Cluster;
use serde_json::{Value, json};

use super::super::{Http, execute};

const SCHEMA: &str = "CREATE TABLE p(id TEXT PRIMARY KEY COLLATE NOCASE); \
    CREATE TABLE c(id INTEGER PRIMARY KEY, p REFERENCES p ON DELETE CASCADE); \
    INSERT INTO p VALUES('a'); INSERT INTO c VALUES(1, 'A')";

const CREATE_NOTES: &str = "CREATE TABLE IF NOT EXISTS turso_sync_last_change_id \
    (client_id TEXT PRIMARY KEY, pull_gen INTEGER, change_id INTEGER)";

/// Returns the request that the SDK would send for `changes`.
fn push(changes: &[&str]) -> Value {
    let step = |sql: &str, condition: &Value| json!({ "stmt": { "sql": sql, "want_rows": false }, "condition": condition });
    let is_open = json!({ "type": "not", "cond": { "type": "is_autocommit" } });
    let texts = [&[CREATE_NOTES], changes, &["COMMIT"]].concat();
    let mut steps = vec![step("BEGIN IMMEDIATE", &Value::Null)];
    steps.extend(texts.into_iter().map(|sql| step(sql, &is_open)));
    json!({ "type": "batch", "batch": { "steps": steps } })
}

/// Sends a batch, and returns the error of its last step. The stream must be as before.
async fn send(http: &mut Http, batch: Value) -> Result<Option<String>> {
    let requests = [batch, execute("PRAGMA foreign_keys"), json!({ "type": "get_autocommit" })];
    let answer = http.ok("POST /db/shop/v3/pipeline", json!({ "requests": requests })).await?;
    let response = |at: usize| &answer["results"][at]["response"];
    ensure!(response(1)["result"]["rows"][0][0]["value"] == "1", "{answer}");
    ensure!(response(2)["is_autocommit"] == true, "{answer}");

    let errors = response(0)["result"]["step_errors"].as_array().context("the errors")?;
    Ok(errors.last().and_then(|error| error["message"].as_str()).map(str::to_owned))
}

/// A client names the SDK's table in a batch of its own, or adds a COMMIT to a push. That is no push,
/// so its DELETE cascades as everywhere else.
#[tokio::test(flavor = "multi_thread")]
async fn only_the_whole_form_is_a_push() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut http = Http::plain(cluster.address(1));
    http.create("shop", SCHEMA).await?;

    let replace = "REPLACE INTO p VALUES('a')";
    assert_eq!(send(&mut http, push(&[replace])).await?, None);
    assert_eq!(http.rows("shop", "SELECT id FROM c").await?, json!([[1]]));

    let mut chained = push(&[replace]);
    chained["batch"]["steps"][2]["condition"] = json!({ "type": "ok", "step": 1 });
    for batch in [chained, push(&[replace, "COMMIT"])] {
        assert_eq!(send(&mut http, batch).await?, None);
        assert_eq!(http.rows("shop", "SELECT id FROM c").await?, json!([]));
        http.rows("shop", "INSERT INTO c VALUES(1, 'a')").await?;
    }
    Ok(())
}

/// A database has a broken reference from an import. That must neither stop each push, nor hide a
/// new broken reference, whatever the form of the key.
#[tokio::test(flavor = "multi_thread")]
async fn a_push_fails_only_for_a_new_broken_reference() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut http = Http::plain(cluster.address(1));
    http.create("shop", SCHEMA).await?;
    let more = "PRAGMA foreign_keys = OFF; INSERT INTO c VALUES(2, 'old'); \
        CREATE TABLE pair(a INTEGER, b, PRIMARY KEY(a, b)); \
        CREATE TABLE w(id PRIMARY KEY, a, b, FOREIGN KEY(a, b) REFERENCES pair \
            DEFERRABLE INITIALLY DEFERRED) WITHOUT ROWID; \
        CREATE TRIGGER stop BEFORE INSERT ON c WHEN new.id = 9 \
            BEGIN SELECT raise(ROLLBACK, 'not nine'); END; \
        PRAGMA foreign_keys = ON";
    http.rows("shop", more).await?;

    for (changes, cause) in [
        (&["DELETE FROM p"][..], "a row of c would refer to ('A')"),
        (&["DROP TABLE p"], "a row of c would refer to ('A')"),
        (&["INSERT INTO c VALUES(3, 'old')"], "('old')"),
        (&["INSERT INTO c VALUES(3, 'new')", "INSERT INTO p VALUES('old')"], "('new')"),
        (&["DELETE FROM c WHERE id = 2", "INSERT INTO c VALUES(2, 'new')"], "('new')"),
        (&["INSERT INTO w VALUES(1, 1, 2)"], "a row of w would refer to (1, 2)"),
        (&["REPLACE INTO p VALUES('a')", "INSERT INTO c VALUES(9, 'a')"], "not nine"),
        (&["INSERT INTO p VALUES('b')", "DELETE FROM _quire_requests"], "_quire_"),
    ] {
        let error = send(&mut http, push(changes)).await?;
        ensure!(error.as_ref().is_some_and(|it| it.contains(cause)), "{changes:?}: {error:?}");
        let rows = http.rows("shop", "SELECT id FROM p UNION ALL SELECT p FROM c").await?;
        assert_eq!(rows, json!([["a"], ["A"], ["old"]]));
    }

    let consistent = [
        "INSERT INTO w VALUES(1, '1', 2), (2, 7, NULL)",
        "INSERT INTO pair VALUES(1, 2)",
        "CREATE TABLE copy(id TEXT PRIMARY KEY COLLATE NOCASE, name)",
        "INSERT INTO copy(id) VALUES('a')",
        "DROP TABLE p",
        "ALTER TABLE copy RENAME TO p",
    ];
    assert_eq!(send(&mut http, push(&consistent)).await?, None);
    let rows = http.rows("shop", "SELECT (SELECT count(*) FROM c), count(*) FROM w").await?;
    assert_eq!(rows, json!([[2, 2]]));
    Ok(())
}

/// The server has renamed the column of the key. The device's changes would find no row, and be
/// lost.
#[tokio::test(flavor = "multi_thread")]
async fn a_push_by_a_renamed_key_fails() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut http = Http::plain(cluster.address(1));
    http.create("shop", "CREATE TABLE t(k TEXT PRIMARY KEY, n); INSERT INTO t VALUES('a', 1)")
        .await?;

    for change in
        [r#"UPDATE "t" SET "n" = 2 WHERE "id" = 'a'"#, r#"DELETE FROM "t" WHERE "id" = 'a'"#]
    {
        let error = send(&mut http, push(&[change])).await?;
        ensure!(error.as_ref().is_some_and(|it| it.contains("no such column: id")), "{error:?}");
    }
    // Another device may have deleted the row.
    assert_eq!(send(&mut http, push(&[r#"DELETE FROM "t" WHERE "k" = 'b'"#])).await?, None);
    assert_eq!(http.rows("shop", "SELECT n FROM t").await?, json!([[1]]));
    Ok(())
}

/// A device gives up on a push, changes the row again, and pushes that. Then the first push
/// arrives.
#[tokio::test(flavor = "multi_thread")]
async fn a_late_push_sets_no_row_back() -> Result<()> {
    const NOTE: &str = "INSERT INTO turso_sync_last_change_id(client_id, pull_gen, change_id) \
        VALUES (?, ?, ?) ON CONFLICT(client_id) \
        DO UPDATE SET pull_gen=excluded.pull_gen, change_id=excluded.change_id";
    let cluster = Cluster::start(1).await?;
    let mut http = Http::plain(cluster.address(1));
    http.create("shop", "CREATE TABLE t(v); INSERT INTO t VALUES('none')").await?;

    for (device, pulls, change, is_stored) in [
        ("phone", 1, 8, true),
        ("phone", 1, 7, false),
        ("phone", 0, 9, false),
        ("tablet", 0, 1, true),
        ("phone", 1, 8, false),
        ("phone", 2, 1, true),
    ] {
        let value = format!("{device} {pulls} {change}");
        let mut batch = push(&[&format!("UPDATE t SET v = '{value}'"), NOTE]);
        batch["batch"]["steps"][3]["stmt"]["args"] = json!([
            { "type": "text", "value": device },
            { "type": "integer", "value": pulls.to_string() },
            { "type": "integer", "value": change.to_string() },
        ]);

        let error = send(&mut http, batch).await?;
        assert_eq!(error.is_none(), is_stored, "{value}: {error:?}");
        let rows = http.rows("shop", "SELECT v FROM t").await?;
        assert_eq!(rows == json!([[value]]), is_stored, "{rows}");
    }
    Ok(())
}

/// A device sets `a` to 77, and then drops `a`. Its SDK pushes that value for `b`.
#[tokio::test(flavor = "multi_thread")]
async fn a_push_with_shifted_columns_fails() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut http = Http::plain(cluster.address(1));
    http.create(
        "shop",
        "CREATE TABLE t(id PRIMARY KEY, a, b, c); INSERT INTO t VALUES(1, 2, 3, 4)",
    )
    .await?;

    let update = r#"UPDATE "t" SET "b" = 77 WHERE "id" IS 1"#;
    for drop in ["alter table t drop column a", "ALTER TABLE main.[T] DROP `A`;"] {
        let error = send(&mut http, push(&[update, drop])).await?;
        ensure!(error.as_ref().is_some_and(|it| it.contains("another column for b")), "{error:?}");
        assert_eq!(http.rows("shop", "SELECT * FROM t").await?, json!([[1, 2, 3, 4]]));
    }

    let added_again = [update, "ALTER TABLE t DROP b", "ALTER TABLE t ADD b"];
    ensure!(send(&mut http, push(&added_again)).await?.is_some());

    let unshifted = ["ALTER TABLE t DROP a", update, "ALTER TABLE t DROP c"];
    assert_eq!(send(&mut http, push(&unshifted)).await?, None);
    assert_eq!(http.rows("shop", "SELECT * FROM t").await?, json!([[1, 77]]));
    Ok(())
}
