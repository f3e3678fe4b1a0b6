//! `/db/NAME/commits`: what each archived commit has changed.

use anyhow::{Context, Result};
use cluster_tests::Cluster;
use serde_json::{Value, json};

use super::{Http, control};

async fn archived(cluster: &Cluster, schema: &str) -> Result<Http> {
    let mut http = Http::plain(cluster.address(1));
    http.create("shop", schema).await?;
    control(cluster.dir(1), &format!("archive on --all {}", cluster.scratch("archive")))?;
    Ok(http)
}

/// Runs `sql`, and returns its commit.
async fn commit(http: &mut Http, sql: &str) -> Result<Value> {
    http.rows("shop", sql).await?;
    let version = http.ok("GET /db/shop/commits", "").await?["commits"][0]["version"].take();
    Ok(http.ok(&format!("GET /db/shop/commits/{version}"), "").await?["commits"][0].take())
}

/// An operator looks for a mistake. It may be a change that SQL's `=` does not see.
#[tokio::test(flavor = "multi_thread")]
async fn a_commit_shows_exactly_its_rows() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let schema = "CREATE TABLE t(rowid COLLATE NOCASE, hash AS (sha256(rowid)));
        INSERT INTO t VALUES('a'), (1), (NULL);
        CREATE TABLE old(k COLLATE NOCASE, PRIMARY KEY(k COLLATE BINARY)) WITHOUT ROWID;
        INSERT INTO old VALUES('a'), ('A');
        CREATE TABLE counted(id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO counted VALUES(50);
        CREATE TABLE ev_key(secret); INSERT INTO ev_key VALUES('hush')";
    let mut http = archived(&cluster, schema).await?;

    for (sql, rowid, before, after) in [
        ("UPDATE t SET rowid = 'A' WHERE oid = 1", json!(1), json!(["a"]), json!(["A"])),
        ("UPDATE t SET rowid = 1.0 WHERE oid = 2", json!(2), json!([1]), json!([1.0])),
        ("INSERT INTO t VALUES(~(1 << 63))", json!(4), Value::Null, json!([i64::MAX])),
        ("DELETE FROM old WHERE k GLOB 'A'", Value::Null, json!(["A"]), Value::Null),
    ] {
        // The first key makes the node create a table. That is no change of the user's schema.
        http.set("idempotency-key", sql);
        let found = commit(&mut http, sql).await?;
        let rows = json!([{ "rowid": rowid, "before": before, "after": after }]);
        assert_eq!(found["tables"][0]["rows"], rows, "{found}");
        assert!(found["sql"].is_null() && found["tables"][1].is_null(), "{found}");
    }

    let mut http = Http::plain(cluster.address(1));
    let erasure = commit(&mut http, "UPDATE ev_key SET secret = NULL").await?;
    assert_eq!(erasure["tables"][0]["updated"], 1);
    assert!(!erasure.to_string().contains("hush"));
    for sql in [
        "DROP TABLE old",
        "PRAGMA user_version = 2",
        "UPDATE sqlite_sequence SET seq = 1 WHERE name = 'counted'",
        "DELETE FROM sqlite_sequence WHERE name = 'counted'",
    ] {
        assert_eq!(commit(&mut http, sql).await?["sql"], sql);
    }
    Ok(())
}

/// A shop's sessions fill its history. The few commits of another table are still found: those that
/// split a page, those that change only an overflow page, and those after a VACUUM has moved it.
#[tokio::test(flavor = "multi_thread")]
async fn the_history_of_one_table_has_each_of_its_commits() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut http =
        archived(&cluster, "CREATE TABLE gone(n); CREATE TABLE t(n); CREATE TABLE visit(n)")
            .await?;
    let mut expected = Vec::new();
    for sql in [
        "INSERT INTO t SELECT zeroblob(20000) FROM generate_series(1, 9)",
        "UPDATE t SET n = CAST(zeroblob(19999) || 'x' AS BLOB) WHERE rowid = 9",
        "DELETE FROM t WHERE rowid = 1",
    ] {
        expected.insert(0, commit(&mut http, sql).await?["version"].take());
        for _ in 0..30 {
            http.rows("shop", "INSERT INTO visit VALUES(1)").await?;
        }
        if expected.len() == 2 {
            http.rows("shop", "DROP TABLE gone").await?;
            http.rows("shop", "VACUUM").await?;
        }
    }

    let mut versions = async |table: &str| {
        let (mut found, mut until) = (Vec::new(), Some(u64::MAX));
        while let Some(version) = until {
            let page =
                http.ok(&format!("GET /db/shop/commits?table={table}&until={version}"), "").await?;
            found.extend(
                page["commits"]
                    .as_array()
                    .context("commits")?
                    .iter()
                    .map(|it| it["version"].clone()),
            );
            until = page["next"].as_u64();
        }
        anyhow::Ok(found)
    };
    assert_eq!(versions("t").await?, expected);
    assert_eq!(versions("t&change=deleted").await?, expected[..1]);
    assert_eq!(versions("t&rows=9").await?, expected[2..]);
    assert_eq!((versions("visit").await?.len(), versions("typo").await?.len()), (90, 0));
    Ok(())
}

/// The pages must have each commit once. The next owner of the name must see none of them.
#[tokio::test(flavor = "multi_thread")]
async fn pages_list_each_commit_of_the_live_database() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut http = archived(&cluster, "CREATE TABLE t(n)").await?;
    for count in 1..=30 {
        let sql = format!("INSERT INTO t SELECT zeroblob(900) FROM generate_series(1, {count})");
        http.rows("shop", &sql).await?;
    }

    let mut counts = Vec::new();
    let mut until = Some(u64::MAX);
    while let Some(version) = until {
        let page = http.ok(&format!("GET /db/shop/commits?until={version}"), "").await?;
        let commits = page["commits"].as_array().context("commits")?;
        counts.extend(commits.iter().map(|it| it["tables"][0]["inserted"].clone()));
        until = page["next"].as_u64();
    }
    assert_eq!(counts, (1..=30).rev().collect::<Vec<_>>());

    http.ok("DELETE /db/shop", "").await?;
    http.create("shop", "CREATE TABLE t(n)").await?;
    let answer = http.ok("GET /db/shop/commits/20", "").await?;
    assert_eq!(answer["commits"], json!([]));
    assert_eq!(answer["note"], "the archive lacks version 20, or the one before it");
    Ok(())
}
