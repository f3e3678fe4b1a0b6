//! Transactions over Hrana, in a database with `quire concurrent on`.

use anyhow::{Result, ensure};
use cluster_tests::Cluster;
use futures::future::try_join_all;
use serde_json::{Value, json};

use super::hrana::{closed, kinds, pipeline};
use super::{Http, execute};

const ADD: &str = "UPDATE t SET n = n + 1 RETURNING n";

async fn start() -> Result<(Cluster, Http)> {
    let cluster = Cluster::start(1).await?;
    let mut http = Http::plain(cluster.address(cluster.wait_for_leader().await?));
    http.create("shop", "CREATE TABLE t(n); INSERT INTO t VALUES(0)").await?;
    http.ok("PUT /db/shop/concurrent", "").await?;
    Ok((cluster, http))
}

/// Several workers use drizzle's `batch()`, which sends BEGIN DEFERRED to COMMIT in one request and
/// repeats nothing. Each reads the counter that all of them change.
#[tokio::test(flavor = "multi_thread")]
async fn a_request_with_a_whole_transaction_never_conflicts() -> Result<()> {
    let (_cluster, mut http) = start().await?;
    let steps = [
        json!({ "stmt": { "sql": "BEGIN DEFERRED" } }),
        json!({ "stmt": { "sql_id": 1 } }),
        json!({ "stmt": { "sql": "COMMIT" }, "condition": { "type": "ok", "step": 1 } }),
    ];
    let forms = [
        vec![
            json!({ "type": "store_sql", "sql_id": 1, "sql": ADD }),
            json!({ "type": "batch", "batch": { "steps": steps } }),
        ],
        vec![execute("BEGIN"), execute(ADD), execute("COMMIT")],
        vec![json!({ "type": "sequence", "sql": format!("BEGIN; {ADD}; END") })],
    ];

    let work = async |requests: &Vec<Value>| {
        let mut http = Http::plain(&http.address);
        for _ in 0..20 {
            let answer = closed(&mut http, "shop", requests).await?;
            ensure!(!answer.to_string().contains("SQLITE_"), "{answer}");
        }
        Ok(())
    };
    try_join_all(forms.iter().chain(&forms).map(work)).await?;

    assert_eq!(http.rows("shop", "SELECT n FROM t").await?, json!([[120]]));
    let metrics = http.send("GET /metrics", "").await?.text();
    let counted = "quire_slot_fallbacks_total{reason=\"whole_request\"} 120\n";
    ensure!(metrics.contains(counted), "{metrics}");
    Ok(())
}

/// The client believes that its transaction is still open after the conflict, as it is in SQLite.
/// Neither its second COMMIT nor its next UPDATE may succeed.
#[tokio::test(flavor = "multi_thread")]
async fn after_a_failed_commit_only_begin_and_rollback_run() -> Result<()> {
    let (_cluster, mut http) = start().await?;
    let autocommit = json!({ "type": "get_autocommit" });
    for way_on in ["ROLLBACK", "BEGIN"] {
        let begun = [execute("BEGIN"), execute(ADD)];
        let baton = pipeline(&mut http, "shop", &Value::Null, &begun).await?.json()["baton"].take();
        http.rows("shop", "UPDATE t SET n = n + 10").await?;

        let requests = [execute("COMMIT"), autocommit.clone(), json!({ "type": "close" })];
        let failed = pipeline(&mut http, "shop", &baton, &requests).await?.json();
        assert_eq!(kinds(&failed), "error ok error", "{failed}");
        assert_eq!(failed["results"][1]["response"]["is_autocommit"], false);

        let requests = ["COMMIT", ADD, "COMMIT", way_on, "SELECT 1"].map(execute);
        let later = pipeline(&mut http, "shop", &failed["baton"], &requests).await?.json();
        assert_eq!(kinds(&later), "error error error ok ok", "{later}");
    }
    assert_eq!(http.rows("shop", "SELECT n FROM t").await?, json!([[20]]));
    Ok(())
}

/// Python's `libsql` repeats `commit()`. A failure on a new stream must give a baton too. Without
/// one, the second call would find no transaction, and the third one would return.
#[tokio::test(flavor = "multi_thread")]
async fn a_commit_that_fails_on_a_new_stream_stays_failed() -> Result<()> {
    let (mut cluster, mut http) = start().await?;
    let commit =
        [execute("COMMIT"), json!({ "type": "get_autocommit" }), json!({ "type": "close" })];
    let family = "CREATE TABLE parent(id INTEGER PRIMARY KEY); \
                  CREATE TABLE child(parent REFERENCES parent DEFERRABLE INITIALLY DEFERRED)";
    http.rows("shop", family).await?;

    // One transaction loses its stream.
    let begun = [execute("BEGIN"), execute(ADD)];
    let lost = pipeline(&mut http, "shop", &Value::Null, &begun).await?.json()["baton"].take();
    cluster.kill(1)?;
    cluster.restart(1)?;
    http = Http::plain(cluster.address(cluster.wait_for_leader().await?));
    // Another one is whole in its request, and breaks a key at its COMMIT.
    let whole = [execute("BEGIN"), execute("INSERT INTO child VALUES(7)")];

    for (baton, before) in [(lost, &[][..]), (Value::Null, &whole)] {
        let first = [before, &commit].concat();
        let mut answer = pipeline(&mut http, "shop", &baton, &first).await?.json();
        for _ in 0..3 {
            ensure!(kinds(&answer).ends_with("error ok error"), "{answer}");
            answer = pipeline(&mut http, "shop", &answer["baton"], &commit).await?.json();
        }
        let later = [ADD, "ROLLBACK"].map(execute);
        let later = pipeline(&mut http, "shop", &answer["baton"], &later).await?.json();
        assert_eq!(kinds(&later), "error ok", "{later}");
    }
    assert_eq!(http.rows("shop", "SELECT n FROM t").await?, json!([[0]]));
    Ok(())
}

/// A program stores an order, and then its line with `last_insert_rowid()`. Each call has its own
/// session, so the line would belong to the order 0.
#[tokio::test(flavor = "multi_thread")]
async fn a_write_cannot_use_the_rowid_of_an_earlier_request() -> Result<()> {
    const ORDER: &str = "INSERT INTO t VALUES(5)";
    const LINE: &str = "INSERT INTO line VALUES(last_insert_rowid())";
    let (_cluster, mut http) = start().await?;
    http.rows("shop", &format!("CREATE TABLE line(t); {ORDER}")).await?;

    let over_hrana = closed(&mut http, "shop", &[execute(LINE)]).await?.to_string();
    let over_query = http.send("POST /db/shop/query", LINE).await?.text();
    for refusal in [over_hrana, over_query] {
        ensure!(refusal.contains("this session has not inserted yet"), "{refusal}");
    }

    http.rows("shop", &format!("{ORDER}; {LINE}")).await?;
    closed(&mut http, "shop", &[ORDER, LINE].map(execute)).await?;
    assert_eq!(http.rows("shop", "SELECT t FROM line").await?, json!([[3], [4]]));
    Ok(())
}
