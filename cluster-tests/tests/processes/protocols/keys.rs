//! `Idempotency-Key` on Hrana's routes. A client that has lost an answer sends its request again.

use anyhow::{Context as _, Result, ensure};
use cluster_tests::{Cluster, Options, wait_for};
use serde_json::{Value, json};

use super::{Http, Reply, execute, follower};

const PIPELINE: &str = "POST /db/shop/v2/pipeline";

fn close() -> Value {
    json!({ "type": "close" })
}

fn alone(request: Value) -> Value {
    json!({ "requests": [request, close()] })
}

/// Returns a batch in which each step needs the success of the one before it.
fn batch(texts: &[&str]) -> Value {
    let step = |(at, sql): (usize, &&str)| {
        let condition = at.checked_sub(1).map(|step| json!({ "type": "ok", "step": step }));
        json!({ "condition": condition, "stmt": { "sql": sql } })
    };
    json!({ "type": "batch", "batch": { "steps": Vec::from_iter(texts.iter().enumerate().map(step)) } })
}

fn commit(baton: &Value) -> Value {
    json!({ "baton": baton, "requests": [execute("COMMIT"), close()] })
}

async fn send(cluster: &Cluster, id: usize, key: &str, body: &Value) -> Result<Reply> {
    Http::plain(cluster.address(id)).with("idempotency-key", key).send(PIPELINE, body).await
}

/// Sends a request until its outcome is known.
async fn settle(cluster: &Cluster, id: usize, key: &str, body: &Value) -> Result<Reply> {
    wait_for("a known outcome", async || {
        let reply = send(cluster, id, key, body).await?;
        let is_known = reply.status != 503 && reply.json()["code"] != "OUTCOME_UNKNOWN";
        Ok(is_known.then_some(reply))
    })
    .await
}

fn succeeds(reply: &Reply) -> Result<()> {
    ensure!(reply.status == 200 && !reply.text().contains("\"code\""), "{}", reply.text());
    Ok(())
}

/// Begins a transaction that inserts `n`, and returns its baton.
async fn begin(http: &mut Http, n: i64) -> Result<Value> {
    let requests = [execute("BEGIN IMMEDIATE"), execute(&format!("INSERT INTO t VALUES({n})"))];
    Ok(http.ok(PIPELINE, json!({ "requests": requests })).await?["baton"].take())
}

async fn start(nodes: usize) -> Result<(Cluster, Http)> {
    let cluster = Cluster::start(nodes).await?;
    let mut http = Http::plain(cluster.address(cluster.wait_for_leader().await?));
    http.create("shop", "CREATE TABLE t(n UNIQUE)").await?;
    Ok((cluster, http))
}

async fn stored(http: &mut Http) -> Result<Value> {
    Ok(http.rows("shop", "SELECT group_concat(n ORDER BY n) FROM t").await?[0][0].take())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeat_gets_the_first_answer_at_any_member() -> Result<()> {
    let (cluster, mut http) = start(3).await?;
    let with_value = |n: i64| {
        let stmt = json!({ "sql": "INSERT INTO t VALUES(?)", "args": [{ "type": "integer", "value": n }] });
        let mut whole = batch(&["BEGIN", "", "COMMIT"]);
        whole["batch"]["steps"][1]["stmt"] = stmt;
        alone(whole)
    };
    let single = alone(execute("INSERT INTO t VALUES(1) RETURNING random()"));
    for (key, body) in [("single", &single), ("whole", &with_value(2))] {
        let first = send(&cluster, follower(&cluster).await?, key, body).await?;
        succeeds(&first)?;
        for id in cluster.all() {
            assert_eq!(send(&cluster, id, key, body).await?.text(), first.text());
        }
        // Only a value differs from the second request.
        send(&cluster, 1, key, &with_value(3)).await?.refuses(422, "KEY_INVALID")?;
    }

    let mut keyed = Http::plain(cluster.address(1)).with("idempotency-key", "first version");
    for _ in 0..2 {
        let body = json!({ "stmt": { "sql": "INSERT INTO t VALUES(4)" } });
        keyed.ok("POST /db/shop@once/v1/execute", body).await?;
    }
    assert_eq!(stored(&mut http).await?, "1,2,4");

    // A read stores nothing, so its key stays free.
    for sql in ["SELECT 1", "PRAGMA table_info(t)", "INSERT INTO t VALUES(5)"] {
        succeeds(&send(&cluster, 1, "free", &alone(execute(sql))).await?)?;
    }
    Ok(())
}

/// These requests run with a key as they do without one. A repeat is not executed.
#[tokio::test(flavor = "multi_thread")]
async fn of_a_script_or_a_large_answer_only_the_execution_is_remembered() -> Result<()> {
    let (cluster, mut http) = start(1).await?;
    let large = "INSERT INTO t SELECT count(*) FROM t RETURNING hex(zeroblob(50000))";
    let script = "INSERT INTO t SELECT count(*) FROM t; INSERT INTO t SELECT count(*) FROM t";
    for (key, request) in [
        ("single", execute(large)),
        ("whole", batch(&["BEGIN", large, "COMMIT"])),
        ("script", json!({ "type": "sequence", "sql": script })),
        ("vacuum", execute("VACUUM")),
    ] {
        let body = alone(request);
        succeeds(&send(&cluster, 1, key, &body).await?)?;
        send(&cluster, 1, key, &body).await?.refuses(410, "KEY_FORGOTTEN").context(key)?;
    }
    assert_eq!(stored(&mut http).await?, "0,1,2,3");
    Ok(())
}

/// The first attempt is late, and its repeat fails. The client is told so, and must stay right.
#[tokio::test(flavor = "multi_thread")]
async fn the_error_of_a_repeat_is_final() -> Result<()> {
    let (cluster, mut http) = start(1).await?;
    let insert = "INSERT INTO t VALUES(1)";
    for (key, request) in
        [("single", execute(insert)), ("whole", batch(&["BEGIN", insert, "COMMIT"]))]
    {
        let body = alone(request);
        http.rows("shop", insert).await?;
        let mut repeat = Http::plain(cluster.address(1)).with("idempotency-key", key);
        repeat.set("quire-repeat", "1");
        let refused = repeat.ok(PIPELINE, &body).await?;
        ensure!(refused.to_string().contains("UNIQUE constraint failed"), "{refused}");

        http.rows("shop", "DELETE FROM t").await?;
        send(&cluster, 1, key, &body).await?.refuses(422, "KEY_INVALID")?;
        assert_eq!(stored(&mut http).await?, Value::Null);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_commit_tells_whether_it_was_stored() -> Result<()> {
    let (mut cluster, mut http) = start(3).await?;
    let leader = cluster.wait_for_leader().await?;
    let other = follower(&cluster).await?;
    let first = commit(&begin(&mut http, 1).await?);
    let answer = send(&cluster, leader, "first", &first).await?;
    succeeds(&answer)?;
    for id in cluster.all() {
        succeeds(&send(&cluster, id, "first", &first).await?)?;
    }

    // The client has lost the answer to a statement. Its transaction must not keep the write slot.
    let baton = begin(&mut http, 2).await?;
    let statement = json!({ "baton": baton, "requests": [execute("INSERT INTO t VALUES(3)")] });
    succeeds(&send(&cluster, leader, "statement", &statement).await?)?;
    let lost = send(&cluster, leader, "statement", &statement).await?.json();
    assert_eq!(lost["results"][0]["error"]["code"], "TRANSACTION_LOST");

    let second = commit(&begin(&mut http, 4).await?);
    cluster.kill(leader)?;
    for _ in 0..2 {
        succeeds(&settle(&cluster, other, "first", &first).await?)?;
        let lost = settle(&cluster, other, "second", &second).await?;
        lost.refuses(400, "TRANSACTION_LOST")?;
        ensure!(lost.text().contains("is not stored"), "{}", lost.text());
    }

    // "Not stored" is committed under the key, so no COMMIT can store anything with it.
    let mut http = Http::plain(cluster.address(other));
    let late = commit(&begin(&mut http, 5).await?);
    ensure!(succeeds(&send(&cluster, other, "second", &late).await?).is_err());
    assert_eq!(stored(&mut http).await?, "1");
    Ok(())
}

/// The client has lost the answer to its BEGIN. The repeat must not wait for that transaction.
#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_begin_ends_the_first() -> Result<()> {
    let options = Options::new(1).set("timeouts.idle_writer", "20s").set("timeouts.busy", "30s");
    let cluster = Cluster::start_with(options).await?;
    let mut http = Http::plain(cluster.address(1));
    http.create("shop", "CREATE TABLE t(n)").await?;
    let requests = [execute("PRAGMA busy_timeout = 3000"), execute("BEGIN IMMEDIATE")];
    let body = json!({ "requests": requests });
    http.set("idempotency-key", "begin");
    succeeds(&http.send(PIPELINE, &body).await?)?;
    http.set("quire-repeat", "1");
    succeeds(&http.send(PIPELINE, &body).await?)?;

    // Nor may an attempt that comes late take the write slot.
    send(&cluster, 1, "begin", &body).await?.refuses(400, "KEY_INVALID")
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_restore_the_outcome_is_unknown_and_nothing_runs() -> Result<()> {
    let (cluster, mut http) = start(1).await?;
    let empty = http.send("GET /db/shop/file", "").await?.body;
    let reply = http.send("POST /db/shop/query", "SELECT 1").await?;
    let position = reply.headers["quire-position"].to_str()?;
    let requests = [
        (format!("{position}.commit"), commit(&begin(&mut http, 1).await?)),
        (format!("{position}.single"), alone(execute("INSERT INTO t VALUES(2)"))),
        (
            format!("{position}.whole"),
            alone(batch(&["BEGIN", "INSERT INTO t VALUES(3)", "COMMIT"])),
        ),
    ];
    for (key, body) in &requests {
        succeeds(&send(&cluster, 1, key, body).await?)?;
    }

    ensure!(http.send_bytes("PUT /db/shop/file?replace", empty).await?.status == 200);
    for (key, body) in &requests {
        send(&cluster, 1, key, body).await?.refuses(410, "KEY_FORGOTTEN").context(key.clone())?;
    }
    let setting = batch(&["PRAGMA recursive_triggers = ON", "INSERT INTO t VALUES(4)"]);
    for body in [alone(setting), json!({ "requests": [execute("BEGIN")] })] {
        let refused = send(&cluster, 1, &format!("{position}.new"), &body).await?;
        refused.refuses(410, "KEY_FORGOTTEN")?;
    }
    assert_eq!(stored(&mut http).await?, Value::Null);
    Ok(())
}
