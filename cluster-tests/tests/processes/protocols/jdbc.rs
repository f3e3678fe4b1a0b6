//! libSQL's oldest route, with the kinds of request that DBeaver's JDBC driver 1.0.2 sends.

use anyhow::{Result, bail, ensure};
use cluster_tests::Options;
use serde_json::{Value, json};

use super::{Http, Secure, follower};

/// Reads an answer as the driver does. It ignores the status, and fails only for a text in `error`.
pub async fn execute(http: &mut Http, path: &str, statements: Value) -> Result<Vec<Value>> {
    let reply = http.send(&format!("POST {path}"), json!({ "statements": statements })).await?;
    let items = match serde_json::from_slice(&reply.body)? {
        Value::Array(items) => items,
        item => vec![item],
    };
    if let Some(error) = items.iter().find_map(|item| item["error"].as_str()) {
        bail!("{error}");
    }
    Ok(items.into_iter().map(|mut item| item["results"].take()).collect())
}

const SCHEMA: &str = "CREATE TABLE kind(id INTEGER PRIMARY KEY); INSERT INTO kind VALUES(1);
    CREATE TABLE item(id INTEGER PRIMARY KEY, name TEXT, kind REFERENCES kind);
    CREATE UNIQUE INDEX by_name ON item(name)";

/// A user connects DBeaver to a follower, edits rows, and opens the tree of tables.
#[tokio::test(flavor = "multi_thread")]
async fn the_driver_connects_writes_and_reads_the_schema() -> Result<()> {
    let secure = Secure::start(Options::new(3)).await?;
    secure.as_admin().await?.create("shop", SCHEMA).await?;
    let token = secure.user("ann", json!({ "shop": "write" })).await?;
    let asked = follower(&secure.cluster).await?;
    let mut http = secure.http(asked, &token)?;

    let connected = execute(&mut http, "/db/shop", json!(["SELECT 1"])).await?;
    assert_eq!(connected, [json!({ "columns": ["1"], "rows": [[1]], "rows_written": 0 })]);
    // The driver sends no token with this request.
    assert_eq!(secure.http(asked, "")?.send("GET /db/shop/version", "").await?.text(), "Quire\n");

    let writes = json!([
        { "q": "INSERT INTO item VALUES(?, ?, ?), (2, ?, 1)", "params": [i64::MAX, "tea", true, null] },
        { "q": "UPDATE item SET name = :name WHERE id = 2", "params": { "name": { "base64": "AP8" } } },
        "SELECT id, hex(name) FROM item ORDER BY id;",
    ]);
    let results = execute(&mut http, "/db/shop/", writes).await?;
    assert_eq!(results.iter().map(|it| it["rows_written"].clone()).collect::<Vec<_>>(), [2, 1, 0]);
    assert_eq!(results[2]["rows"], json!([[2, "00FF"], [i64::MAX, "746561"]]));

    for (sql, rows) in [
        ("SELECT name FROM sqlite_master WHERE type='table'", json!([["kind"], ["item"]])),
        (
            "WITH t AS (SELECT name AS n FROM sqlite_master WHERE type = 'table')
             SELECT count(*) FROM t INNER JOIN pragma_table_info(t.n)",
            json!([[4]]),
        ),
        ("pragma index_list('item')", json!([[0, "by_name", 1, "c", 0]])),
        ("pragma index_info('by_name')", json!([[0, 1, "name"]])),
        (
            "pragma foreign_key_list('item')",
            json!([[0, 0, "kind", "kind", null, "NO ACTION", "NO ACTION", "NONE"]]),
        ),
    ] {
        assert_eq!(execute(&mut http, "/db/shop", json!([sql])).await?[0]["rows"], rows, "{sql}");
    }
    Ok(())
}

/// The driver would take the node's usual errors for successes, and store a blob's address.
#[tokio::test(flavor = "multi_thread")]
async fn each_failure_reaches_the_driver_and_changes_nothing() -> Result<()> {
    const INSERT: &str = "INSERT INTO item(name) VALUES('tea')";
    let secure = Secure::start(Options::new(3)).await?;
    secure.as_admin().await?.create("shop", SCHEMA).await?;
    let reader = secure.user("ann", json!({ "shop": "read" })).await?;
    let admin = secure.admin.trim();
    let insert =
        |text: &str| json!([{ "q": "INSERT INTO item(name) VALUES(?)", "params": [text] }]);

    for (token, path, statements, words) in [
        (admin, "/db/shop", json!([INSERT, INSERT]), "statement 2: UNIQUE"),
        (admin, "/db/shop", json!([format!("{INSERT}; SELECT 1")]), "more than one statement"),
        (admin, "/db/shop", json!(["BEGIN"]), "a request is one transaction"),
        (admin, "/db/shop", json!([{ "sql": INSERT }]), "q and params"),
        (admin, "/db/shop", insert("[B@1b6d3586"), "unhex(?)"),
        (admin, "/db/shop", insert("[F@971d0d8"), "address"),
        (admin, "/db/shop", insert("javax.sql.rowset.serial.SerialClob@3f5ce1"), "address"),
        (admin, "/db/shop?dry_run", json!([INSERT]), "no option dry_run"),
        (admin, "/db/shpo", json!([INSERT]), "NO_DATABASE"),
        (admin, "/", json!([INSERT]), "no such table"),
        (&reader, "/db/shop", json!([INSERT]), "role write"),
        ("", "/db/shop", json!([INSERT]), "UNAUTHORIZED"),
    ] {
        for id in secure.cluster.running() {
            let outcome = execute(&mut secure.http(id, token)?, path, statements.clone()).await;
            ensure!(
                outcome.as_ref().is_err_and(|it| it.to_string().contains(words)),
                "{outcome:?}"
            );
        }
    }
    assert_eq!(secure.as_admin().await?.rows("shop", "SELECT * FROM item").await?, json!([]));
    Ok(())
}
