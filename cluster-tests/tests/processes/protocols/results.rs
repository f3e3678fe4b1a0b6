//! `/query` with a result for each statement, expected changes, and dry runs.

use anyhow::Result;
use cluster_tests::Cluster;
use serde_json::json;

use super::{Http, follower};

const QUERY: &str = "POST /db/shop/query";

async fn shop(cluster: &Cluster) -> Result<Http> {
    let mut http = Http::plain(cluster.address(follower(cluster).await?));
    let schema =
        "CREATE TABLE t(n PRIMARY KEY); CREATE TABLE child(n REFERENCES t ON DELETE CASCADE);
        INSERT INTO t VALUES(1), (2); INSERT INTO child VALUES(1)";
    http.create("shop", schema).await?;
    // The node's own records must not count as changes.
    http.ok("PUT /db/shop/changes", "").await?;
    Ok(http)
}

/// A tool shows a script's results. It must learn of each row and each byte that is left out.
#[tokio::test(flavor = "multi_thread")]
async fn each_statement_has_its_result_also_in_a_repeat() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let mut http = shop(&cluster).await?.with("idempotency-key", "a");
    let sql =
        "SELECT 'aéb', x'010203', CAST(x'e9' AS TEXT) FROM t; DELETE FROM t; DROP TABLE child";
    let body = json!({ "sql": sql, "each": true, "row_limit": 1, "value_limit": 2 });
    let answer = http.ok(QUERY, &body).await?;
    let results = &answer["results"];

    let row = json!([
        { "omitted": 4, "start": "a" },
        { "omitted": 3, "start": { "base64": "AQI=" } },
        { "base64": "6Q==", "type": "text" },
    ]);
    assert_eq!(results[0]["rows"], json!([row]));
    assert_eq!(results[0]["rows_left_out"], 1);
    assert_eq!(results[1]["changes"], 2);
    assert_eq!(results[1]["total_changes"], 3);
    assert_eq!(results[2]["statement"], "DROP TABLE child");
    assert!(results[2]["changes"].is_null());
    assert_eq!(http.ok(QUERY, &body).await?, answer);

    let writes_back = json!({ "sql": "INSERT INTO t VALUES(?)", "args": [row[0]] });
    http.send(QUERY, writes_back).await?.refuses(400, "ARGS_INVALID")
}

/// The console gives a key to any script that the user pastes.
#[tokio::test(flavor = "multi_thread")]
async fn a_script_runs_once_though_its_results_are_too_large_to_store() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let connect = || Http::plain(cluster.address(1));
    connect().create("shop", "CREATE TABLE t(n)").await?;
    let many = "INSERT INTO t VALUES(1);".repeat(1000);
    let large = "INSERT INTO t VALUES(1) RETURNING zeroblob(70000)";
    for (key, sql) in [("many", many.as_str()), ("large", large)] {
        let mut http = connect().with("idempotency-key", key);
        let body = json!({ "sql": sql, "each": true });
        assert_eq!(http.ok(QUERY, &body).await?["results"][0]["changes"], 1);
        let repeat = http.send(QUERY, &body).await?;
        repeat.refuses(410, "KEY_FORGOTTEN")?;
        assert!(repeat.text().contains("was executed"), "{}", repeat.text());
    }
    assert_eq!(connect().rows("shop", "SELECT count(*) FROM t").await?, json!([[1001]]));
    Ok(())
}

/// A client means to change one row. Any other outcome, and a dry run, must leave no trace.
#[tokio::test(flavor = "multi_thread")]
async fn unexpected_changes_and_dry_runs_commit_nothing() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let mut http = shop(&cluster).await?;
    let before = http.ok("GET /db?prefix=shop", "").await?;
    let insert = json!({ "sql": "INSERT INTO child VALUES(NULL)" });

    for wrong in [
        json!({ "sql": "DELETE FROM t", "expect_changes": 1 }),
        json!({ "sql": "DELETE FROM t WHERE n = ?", "args": [7], "expect_changes": 1 }),
        json!({ "sql": "DELETE FROM t WHERE n = 1", "expect_total_changes": 1 }),
    ] {
        for statements in [json!([wrong]), json!([insert, wrong]), json!([wrong, insert])] {
            let reply = http.send(QUERY, json!({ "statements": statements })).await?;
            reply.refuses(409, "UNEXPECTED_CHANGES")?;
        }
    }
    for unclear in [
        json!({ "statements": [{ "sql": "DELETE FROM t", "expect_changes": null }] }),
        json!({ "statements": [{ "sql": "DROP TABLE child", "expect_changes": 0 }] }),
        json!({ "statements": [insert], "sql": "DELETE FROM t" }),
        json!({ "sql": "DELETE FROM t", "expect_changes": 1 }),
        json!({ "sql": "DELETE FROM t", "row_limit": 1 }),
        json!({ "sql": "PRAGMA auto_vacuum = FULL; VACUUM", "dry_run": true }),
    ] {
        http.send(QUERY, unclear).await?.refuses(400, "BAD_REQUEST")?;
    }
    assert_eq!(
        http.ok(QUERY, json!({ "sql": "DELETE FROM t", "dry_run": true })).await?["changes"],
        2
    );
    assert_eq!(http.ok("GET /db?prefix=shop", "").await?, before);

    let right = json!({ "sql": "DELETE FROM t WHERE n = 1", "expect_changes": 1, "expect_total_changes": 2 });
    http.ok(QUERY, json!({ "statements": [right] })).await?;
    assert_eq!(http.rows("shop", "SELECT n FROM t").await?, json!([[2]]));
    Ok(())
}
