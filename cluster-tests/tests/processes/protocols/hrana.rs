//! Streams and batons, in the cases that the real clients of `clients.rs` do not reach.

use anyhow::{Context, Result, ensure};
use cluster_tests::{Options, wait_for};
use serde_json::{Value, json};

use super::query::{MANY, database};
use super::{Http, Reply, Secure, execute, follower};

pub async fn pipeline(
    http: &mut Http,
    database: &str,
    baton: &Value,
    requests: &[Value],
) -> Result<Reply> {
    http.send(
        &format!("POST /db/{database}//v3/pipeline"),
        json!({ "baton": baton, "requests": requests }),
    )
    .await
}

/// Runs requests on a new stream, and closes it.
pub async fn closed(http: &mut Http, database: &str, requests: &[Value]) -> Result<Value> {
    let requests = [requests, &[json!({ "type": "close" })]].concat();
    Ok(pipeline(http, database, &Value::Null, &requests).await?.json())
}

/// Returns `ok` or `error` for each request of a pipeline.
pub fn kinds(answer: &Value) -> String {
    let results = answer["results"].as_array().into_iter().flatten();
    results.filter_map(|result| result["type"].as_str()).collect::<Vec<_>>().join(" ")
}

/// Fails unless the first request of the pipeline has this error.
fn check_error(reply: &Reply, code: &str) -> Result<()> {
    ensure!(reply.json()["results"][0]["error"]["code"] == code, "{}", reply.text());
    Ok(())
}

/// Begins a transaction that inserts a row. Returns the baton.
async fn begin(http: &mut Http, database: &str) -> Result<Value> {
    let requests = [execute("BEGIN IMMEDIATE"), execute("INSERT INTO t VALUES(1)")];
    let reply = pipeline(http, database, &Value::Null, &requests).await?;
    ensure!(reply.json()["results"][1]["type"] == "ok", "{}", reply.text());
    Ok(reply.json()["baton"].take())
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_request_is_answered() -> Result<()> {
    let (_cluster, mut http) = database("kinds", "CREATE TABLE t(n INT UNIQUE)").await?;
    let insert = |condition: Value| {
        let args =
            json!([{ "name": "n", "value": { "type": "integer", "value": "9007199254740993" } }]);
        json!({ "condition": condition, "stmt": { "sql_id": 1, "named_args": args } })
    };
    let steps = [
        insert(Value::Null),
        insert(json!({ "type": "ok", "step": 0 })),
        insert(json!({ "type": "ok", "step": 1 })),
    ];
    let stored = "INSERT INTO t VALUES(:n) RETURNING n, x'ff', 1.5";
    // SQLite reads `$a(')` as one parameter, so these are two statements.
    let two = "SELECT $a('); SELECT 2 --'";
    let requests = [
        json!({ "type": "store_sql", "sql_id": 1, "sql": stored }),
        json!({ "type": "batch", "batch": { "steps": steps }, "unknown": [] }),
        json!({ "type": "describe", "sql": "SELECT n FROM t WHERE n IN (?, :b)" }),
        json!({ "type": "sequence", "sql": "BEGIN TRANSACTION READONLY; SELECT 1" }),
        json!({ "type": "get_autocommit" }),
        execute("DELETE FROM t"),
        json!({ "type": "execute", "stmt": { "sql": two, "args": [{ "type": "null" }] } }),
        execute("SELECT 1; SELECT 2"),
        execute("PRAGMA writable_schema = 1"),
        json!({ "type": "close_sql", "sql_id": 1 }),
        json!({ "type": "close" }),
    ];
    let answer = pipeline(&mut http, "kinds", &Value::Null, &requests).await?.json();
    let (results, batch) = (&answer["results"], &answer["results"][1]["response"]["result"]);
    let row = json!([
        { "type": "integer", "value": "9007199254740993" },
        { "type": "blob", "base64": "/w==" },
        { "type": "float", "value": 1.5 },
    ]);
    assert_eq!(batch["step_results"][0]["rows"][0], row);
    assert_eq!(batch["step_errors"][1]["code"], "SQLITE_CONSTRAINT");
    assert_eq!((&batch["step_results"][2], &batch["step_errors"][2]), (&Value::Null, &Value::Null));
    let described = json!({
        "params": [{ "name": null }, { "name": ":b" }],
        "cols": [{ "name": "n", "decltype": "INT" }],
        "is_explain": false, "is_readonly": true,
    });
    assert_eq!(results[2]["response"]["result"], described);
    assert_eq!(results[4]["response"]["is_autocommit"], false);
    assert_eq!(
        (&results[5]["error"]["code"], &results[7]["error"]["code"]),
        (&json!("SQLITE_AUTH"), &json!("SQL_MANY_STATEMENTS"))
    );
    for (at, why) in [(5, "this needs the role write"), (8, "PRAGMA writable_schema")] {
        let refusal =
            format!("not authorized: {why} (a READONLY transaction has only the role read)");
        assert_eq!(results[at]["error"]["message"], refusal);
    }
    assert_eq!(results[6]["error"]["message"], "the text has more than one statement");
    assert_eq!((&results[10]["type"], &answer["baton"]), (&json!("ok"), &Value::Null));
    Ok(())
}

/// A statement fails after the node has sent many of its rows. The statements after it must not
/// run, and the client must not get a null baton: it would go on outside of its transaction.
#[tokio::test(flavor = "multi_thread")]
async fn an_error_in_the_middle_of_rows_breaks_the_stream() -> Result<()> {
    let (_cluster, mut http) = database("late", "CREATE TABLE t(n)").await?;
    let late = format!("{MANY} SELECT iif(i < 50000, i, json('[')) FROM n");
    let in_batch = json!({ "type": "batch", "batch": { "steps": [{ "stmt": { "sql": late } }] } });
    for request in [execute(&late), in_batch] {
        let answer = pipeline(
            &mut http,
            "late",
            &Value::Null,
            &[execute("BEGIN"), request, execute("INSERT INTO t VALUES(1)")],
        )
        .await?
        .json();
        assert_eq!(
            (&answer["results"][1]["error"]["code"], &answer["results"][2]["type"]),
            (&json!("SQLITE_ERROR"), &json!("error"))
        );
        let next = pipeline(&mut http, "late", &answer["baton"], &[execute("SELECT 1")]).await?;
        ensure!(next.text().contains("send ROLLBACK first"), "{}", next.text());
    }
    assert_eq!(http.rows("late", "SELECT count(*) FROM t").await?, json!([[0]]));
    Ok(())
}

/// libSQL's Rust client reads the message of a cursor only from `step_error`.
#[tokio::test(flavor = "multi_thread")]
async fn a_cursor_that_fails_late_has_the_error_in_its_step() -> Result<()> {
    let (_cluster, mut http) = database("late_cursor", "CREATE TABLE t(n)").await?;
    let late = format!("{MANY} SELECT iif(i < 50000, i, json('[')) FROM n");
    let steps = json!({ "batch": { "steps": [{ "stmt": { "sql": late } }] } });
    let lines = http.send("POST /db/late_cursor/v3/cursor", steps).await?.text();

    for (line, kind) in lines.lines().rev().zip(["error", "step_error"]) {
        let entry: Value = serde_json::from_str(line)?;
        assert_eq!(entry["type"], kind);
        assert_eq!(entry["error"]["message"], "malformed JSON");
    }
    Ok(())
}

/// The COMMIT fails, and the client goes on to repair its transaction. The repair must not be
/// committed alone.
#[tokio::test(flavor = "multi_thread")]
async fn no_statement_runs_after_a_failed_commit() -> Result<()> {
    let schema = "CREATE TABLE parent(id PRIMARY KEY); \
        CREATE TABLE child(id REFERENCES parent DEFERRABLE INITIALLY DEFERRED)";
    let (_cluster, mut http) = database("repaired", schema).await?;
    let repair = "INSERT INTO parent VALUES(1)";
    let requests = ["BEGIN", "INSERT INTO child VALUES(1)", "COMMIT", repair, "ROLLBACK"];
    let reply = pipeline(&mut http, "repaired", &Value::Null, &requests.map(execute)).await?;
    let kinds: Value = (0..5).map(|at| reply.json()["results"][at]["type"].take()).collect();
    assert_eq!(kinds, json!(["ok", "ok", "error", "error", "ok"]));
    assert_eq!(http.rows("repaired", "SELECT count(*) FROM parent").await?, json!([[0]]));
    Ok(())
}

/// A failed INSERT commits one row, by a rule in the schema. Then the leader changes.
#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_has_committed_a_part_is_not_run_again() -> Result<()> {
    let cluster = cluster_tests::Cluster::start(3).await?;
    let leader = cluster.wait_for_leader().await?;
    let (mut http, mut asker) =
        (Http::plain(cluster.address(leader)), Http::plain(cluster.address(leader)));
    http.create("shop", "CREATE TABLE t(n UNIQUE ON CONFLICT FAIL); INSERT INTO t VALUES(1)")
        .await?;
    // A former leader can go on with reads. BEGIN IMMEDIATE needs the leader, and commits nothing.
    let slow = format!("{MANY} SELECT count(*) FROM n, n AS m WHERE m.i = n.i");
    let round = [&slow, "BEGIN IMMEDIATE", "ROLLBACK"].map(execute);
    let mut requests = vec![execute("INSERT INTO t VALUES(random()), (1)")];
    requests.extend(round.into_iter().cycle().take(900));
    let count = "SELECT count(*) FROM t";
    let hand_over = async {
        wait_for("the row", async || {
            Ok((asker.rows("shop", count).await? == json!([[2]])).then_some(()))
        })
        .await?;
        anyhow::Ok(cluster.client()?.transfer(None).await?)
    };
    let (reply, handed) =
        tokio::join!(pipeline(&mut http, "shop", &Value::Null, &requests), hand_over);
    handed?;
    reply?.refuses(400, "OUTCOME_UNKNOWN")?;
    assert_eq!(asker.rows("shop", count).await?, json!([[2]]));
    Ok(())
}

/// The answer to a COMMIT is lost, the leader changes, and the program commits again. It must not
/// be told that the stored transaction was rolled back.
#[tokio::test(flavor = "multi_thread")]
async fn a_former_leader_knows_that_a_commit_is_a_repeat() -> Result<()> {
    let cluster = cluster_tests::Cluster::start(3).await?;
    let mut http = Http::plain(cluster.address(follower(&cluster).await?));
    http.create("shop", "CREATE TABLE t(n)").await?;
    let baton = begin(&mut http, "shop").await?;
    let commit = [execute("COMMIT"), json!({ "type": "close" })];
    assert_eq!(kinds(&pipeline(&mut http, "shop", &baton, &commit).await?.json()), "ok ok");

    cluster.client()?.transfer(None).await?;
    for _ in 0..2 {
        pipeline(&mut http, "shop", &baton, &commit).await?.refuses(400, "OUTCOME_UNKNOWN")?;
    }
    let cursor = json!({ "baton": baton, "batch": { "steps": [{ "stmt": { "sql": "COMMIT" } }] } });
    http.send("POST /db/shop/v3/cursor", cursor).await?.refuses(400, "OUTCOME_UNKNOWN")?;
    assert_eq!(http.rows("shop", "SELECT count(*) FROM t").await?, json!([[1]]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_baton_works_once_for_one_user_and_ends_with_its_leader() -> Result<()> {
    let mut secure = Secure::start(Options::new(3)).await?;
    secure.as_admin().await?.create("shop", "CREATE TABLE t(n)").await?;
    let other = secure.user("other", json!({ "*": "write" })).await?;
    let id = follower(&secure.cluster).await?;
    let (mut http, commit) = (secure.http(id, &secure.admin)?, [execute("COMMIT")]);

    let first = begin(&mut http, "shop").await?;
    pipeline(&mut secure.http(id, &other)?, "shop", &first, &commit)
        .await?
        .refuses(400, "BATON_INVALID")?;
    let text = first.as_str().context("a baton")?;
    let forged = json!(format!("{}AAAAAAAAAA", &text[..text.len() - 10]));
    check_error(
        &pipeline(&mut secure.as_admin().await?, "shop", &forged, &commit).await?,
        "STREAM_EXPIRED",
    )?;
    let second = pipeline(&mut secure.as_admin().await?, "shop", &first, &[execute("SELECT 1")])
        .await?
        .json()["baton"]
        .take();
    pipeline(&mut http, "shop", &first, &commit).await?.refuses(400, "BATON_INVALID")?;
    // A client that has lost the last answer closes with the baton before it.
    ensure!(
        pipeline(&mut http, "shop", &first, &[json!({ "type": "close" })]).await?.status == 200
    );
    check_error(&pipeline(&mut http, "shop", &second, &commit).await?, "STREAM_EXPIRED")?;

    // An idle transaction gives way to another writer, and its next statement does not run alone.
    let idle = begin(&mut http, "shop").await?;
    http.rows("shop", "DELETE FROM t WHERE 0").await?;
    let answer = pipeline(&mut http, "shop", &idle, &[execute("INSERT INTO t VALUES(2)")]).await?;
    ensure!(
        answer.text().contains("TRANSACTION_LOST") || answer.status == 400,
        "{}",
        answer.text()
    );

    let moved = begin(&mut http, "shop").await?;
    secure.cluster.transfer(Some(id)).await?;
    check_error(&pipeline(&mut http, "shop", &moved, &commit).await?, "TRANSACTION_LOST")?;

    let mut http = secure.http(follower(&secure.cluster).await?, &secure.admin)?;
    let killed = begin(&mut http, "shop").await?;
    secure.cluster.kill(id)?;
    let answer = pipeline(&mut http, "shop", &killed, &commit).await?;
    ensure!(kinds(&answer.json()) == "error", "{}", answer.text());
    let count = wait_for("a new leader", async || {
        Ok(http.rows("shop", "SELECT count(*) FROM t").await.ok())
    })
    .await?;
    assert_eq!(count, json!([[0]]));
    Ok(())
}

/// libSQL's clients keep the baton of a lost stream, so a refusal of it would fail all their later
/// requests.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_replaces_a_stream_unless_a_result_would_be_wrong() -> Result<()> {
    let cluster = cluster_tests::Cluster::start(3).await?;
    let mut http = Http::plain(cluster.address(follower(&cluster).await?));
    http.create("shop", "CREATE TABLE t(n REFERENCES p); CREATE TABLE p(n PRIMARY KEY)").await?;
    let (off, insert) = ("PRAGMA foreign_keys=OFF", "INSERT INTO t VALUES(1)");
    let rowid = "SELECT last_insert_rowid()";
    let cases: [(&[&str], &[&str], &str); 6] = [
        (&["SELECT 1"], &["SELECT 1", insert], "ok error"),
        (&[off, insert], &[rowid, insert, rowid], "error ok ok"),
        (&[off, "BEGIN"], &[insert, "ROLLBACK", insert], "error ok ok"),
        (
            &["BEGIN", "SELECT 1", off],
            &["COMMIT", "SELECT 1", "ROLLBACK", insert],
            "error error ok error",
        ),
        (
            &["CREATE TEMP TABLE t(n)"],
            &["DELETE FROM t", "ROLLBACK", "DELETE FROM t"],
            "error ok error",
        ),
        (&[], &["SELECT 1"], "ok"),
    ];
    let requests = |all: &[&str]| all.iter().copied().map(execute).collect::<Vec<_>>();
    let mut batons = Vec::new();
    for (before, ..) in cases {
        let answer = pipeline(&mut http, "shop", &Value::Null, &requests(before)).await?;
        batons.push(answer.json()["baton"].take());
    }
    // A cursor's baton stands before its steps in the answer, but must know of their transaction.
    let steps = json!({ "batch": { "steps": [{ "stmt": { "sql": "BEGIN" } }] } });
    let lines = http.send("POST /db/shop/v3/cursor", steps).await?.text();
    let head: Value = serde_json::from_str(lines.lines().next().context("a line")?)?;

    cluster.transfer(None).await?;
    for ((_, after, expected), baton) in cases.into_iter().zip(&batons) {
        let answer = pipeline(&mut http, "shop", baton, &requests(after)).await?.json();
        assert_eq!(kinds(&answer), expected, "{after:?}: {answer}");
    }
    let after = requests(&["DELETE FROM t", "ROLLBACK", "SELECT 1"]);
    assert_eq!(
        kinds(&pipeline(&mut http, "shop", &head["baton"], &after).await?.json()),
        "error ok ok"
    );
    assert_eq!(http.rows("shop", "SELECT count(*) FROM t").await?, json!([[3]]));
    Ok(())
}

/// A client joins all waiting statements of a transaction into one pipeline.
#[tokio::test(flavor = "multi_thread")]
async fn a_pipeline_may_be_long_and_names_the_kind_of_a_constraint() -> Result<()> {
    let (_cluster, mut http) = database("long", "CREATE TABLE t(n UNIQUE)").await?;
    let inserts = (0..=1500).map(|n| execute(&format!("INSERT INTO t VALUES({})", n % 1500)));
    let requests: Vec<_> =
        [execute("BEGIN")].into_iter().chain(inserts).chain([execute("COMMIT")]).collect();
    let answer = closed(&mut http, "long", &requests).await?;
    assert_eq!(answer["results"][1501]["error"]["extended_code"], "SQLITE_CONSTRAINT_UNIQUE");
    assert_eq!(http.rows("long", "SELECT count(*) FROM t").await?, json!([[1500]]));
    Ok(())
}
