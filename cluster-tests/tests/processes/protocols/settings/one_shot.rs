//! One-shot statements, whose session ends with their request.
//!
//! A client may give each statement its own stream, and not know it. If its
//! `PRAGMA foreign_keys = OFF` passed and did nothing, its next DELETE would remove the child rows.
//! If its BEGIN passed too, an INSERT that it then rolls back would be stored.
//!
//! On each transport, such a statement must have its effect, or it or the next write must fail.

mod rebuilds;

use anyhow::{Result, ensure};
use cluster_tests::{Cluster, Options};
use serde_json::{Value, json};

use super::super::hrana::{closed, kinds, pipeline};
use super::super::query::database;
use super::super::sockets::{Socket, fails};
use super::super::{Http, Secure, execute, follower};
use super::{CHILDREN, FAMILY};

const OFF: &str = "PRAGMA foreign_keys = OFF";
const ON: &str = "PRAGMA foreign_keys = ON";
const OUT_OF_SCOPE: &str = "does not hold here";

/// A way to run one statement on a stream of its own.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Transport {
    Query,
    Version1,
    Pipeline,
    /// The client never uses the cursor's baton.
    Cursor,
    /// The client closes its stream without waiting, as `@libsql/client` does.
    Socket,
    /// The client closes its stream after the answer.
    PatientSocket,
}

use Transport::{Cursor, PatientSocket, Pipeline, Query, Version1};

const ALL: [Transport; 6] = [Query, Version1, Pipeline, Cursor, Transport::Socket, PatientSocket];

struct Caller {
    transport: Transport,
    database: &'static str,
    http: Http,
    socket: Socket,
}

impl Caller {
    async fn new(address: &str, database: &'static str, transport: Transport) -> Result<Caller> {
        let http = Http::plain(address);
        let socket = Socket::open(&http, database, None).await?;
        Ok(Caller { transport, database, http, socket })
    }

    /// Returns a caller for each transport, at the leader and at a follower.
    async fn each(
        cluster: &Cluster,
        database: &'static str,
        transports: &[Transport],
    ) -> Result<Vec<Caller>> {
        let mut callers = Vec::new();
        for id in [cluster.wait_for_leader().await?, follower(cluster).await?] {
            for transport in transports {
                callers.push(Caller::new(cluster.address(id), database, *transport).await?);
            }
        }
        Ok(callers)
    }

    async fn run(&mut self, sql: &str) -> Result<()> {
        let stmt = json!({ "sql": sql });
        let (route, body) = match self.transport {
            Query => ("query", stmt),
            Version1 => ("v1/execute", json!({ "stmt": stmt })),
            Pipeline => ("v2/pipeline", json!({ "requests": [execute(sql), { "type": "close" }] })),
            Cursor => ("v3/cursor", json!({ "batch": { "steps": [{ "stmt": stmt }] } })),
            Transport::Socket | PatientSocket => return self.run_on_socket(stmt).await,
        };
        let reply = self.http.send(&format!("POST /db/{}/{route}", self.database), body).await?;
        let text = reply.text();
        ensure!(reply.status == 200 && !text.contains("error\""), "{:?}: {text}", self.transport);
        Ok(())
    }

    async fn run_on_socket(&mut self, stmt: Value) -> Result<()> {
        let socket = &mut self.socket;
        let close = json!({ "type": "close_stream", "stream_id": 1 });
        socket.send(json!({ "type": "open_stream", "stream_id": 1 })).await?;
        let id = socket.send(json!({ "type": "execute", "stream_id": 1, "stmt": stmt })).await?;
        if self.transport == PatientSocket {
            let answer = socket.answer(id).await;
            socket.send(close).await?;
            return answer.map(drop);
        }
        socket.send(close).await?;
        socket.answer(id).await.map(drop)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_one_shot_off_holds_back_the_actions_until_its_on() -> Result<()> {
    let (cluster, mut http) = database("lone-off", FAMILY).await?;
    let mut callers = Caller::each(&cluster, "lone-off", &ALL).await?;
    for at in 0..callers.len() {
        // The next caller has another transport or another socket.
        let next = (at + 1) % callers.len();
        callers[at].run(OFF).await?;
        for writer in [at, next] {
            fails(callers[writer].run("DELETE FROM parent").await, OUT_OF_SCOPE)?;
        }
        assert_eq!(http.rows("lone-off", CHILDREN).await?, json!([[2]]));

        callers[at].run(ON).await?;
        callers[at].run("REPLACE INTO parent VALUES (1)").await?;
        assert_eq!(http.rows("lone-off", CHILDREN).await?, json!([[1]]));
        http.rows("lone-off", "INSERT INTO child VALUES (1)").await?;
    }

    // A VACUUM runs outside of a transaction, and uses no OFF.
    callers[0].run(&format!("{OFF}; VACUUM")).await?;
    fails(callers[0].run("DELETE FROM parent").await, OUT_OF_SCOPE)
}

#[tokio::test(flavor = "multi_thread")]
async fn exactly_the_writes_that_fire_an_action_fail() -> Result<()> {
    const SCHEMA: &str = "CREATE TABLE parent(id INTEGER PRIMARY KEY, code UNIQUE, name); \
        CREATE TABLE child(id PRIMARY KEY, parent REFERENCES parent ON DELETE CASCADE) WITHOUT ROWID; \
        CREATE TABLE label(code REFERENCES parent(code) ON UPDATE SET NULL); \
        CREATE TABLE tree(id INTEGER PRIMARY KEY, up DEFAULT 3 REFERENCES tree ON DELETE SET DEFAULT); \
        CREATE TABLE job(parent); CREATE TABLE log(line); CREATE VIEW names AS SELECT id FROM parent; \
        CREATE TRIGGER work AFTER INSERT ON job BEGIN DELETE FROM parent WHERE id = new.parent; END; \
        CREATE TRIGGER hide INSTEAD OF DELETE ON names BEGIN INSERT INTO job VALUES (old.id); END; \
        CREATE TRIGGER note AFTER UPDATE OF name ON parent BEGIN INSERT INTO log VALUES (1); END; \
        INSERT INTO parent(id, code) VALUES (1, NULL), (2, 'b'), (3, 'c'); \
        INSERT INTO child VALUES (1, 1); INSERT INTO label VALUES ('b'); \
        INSERT INTO tree VALUES (1, NULL), (2, 1), (3, NULL)";
    const STATE: &str = "SELECT (SELECT count(*) FROM parent), (SELECT parent FROM child), \
        (SELECT code FROM label), (SELECT up FROM tree WHERE id = 2), (SELECT count(*) FROM job)";

    for (name, records) in [("actions", false), ("actions-recorded", true)] {
        let (_cluster, mut http) = database(name, SCHEMA).await?;
        if records {
            http.ok(&format!("PUT /db/{name}/changes"), "").await?;
        }
        http.rows(name, OFF).await?;
        for (at, sql) in [
            "DELETE FROM parent WHERE id = 1 RETURNING id",
            "WITH gone AS (SELECT 1) DELETE FROM parent WHERE id IN gone",
            "REPLACE INTO parent(id) VALUES (1)",
            "UPDATE OR REPLACE parent SET id = 1 WHERE id = 3",
            "UPDATE parent SET code = 'x' WHERE id = 2",
            "INSERT INTO parent(id) VALUES (2) ON CONFLICT DO UPDATE SET code = 'x'",
            "DELETE FROM tree WHERE id = 1",
            "INSERT INTO job VALUES (1)",
            "; /* by two triggers */ DELETE FROM names WHERE id = 1",
        ]
        .into_iter()
        .enumerate()
        {
            let mut keyed = Http::plain(&http.address).with("idempotency-key", &at.to_string());
            fails(http.rows(name, sql).await, OUT_OF_SCOPE)?;
            fails(keyed.rows(name, sql).await, OUT_OF_SCOPE)?;
            for begin in ["BEGIN", "BEGIN CONCURRENT"] {
                let answer = closed(&mut http, name, &[begin, sql, "COMMIT"].map(execute)).await?;
                assert_eq!(kinds(&answer), "ok error ok ok", "{sql}: {answer}");
            }
        }

        // This conflict rule would keep the first row, with its action.
        let partly = "UPDATE OR FAIL parent SET code = 'x' WHERE id > 1";
        fails(http.rows(name, partly).await, "UNIQUE")?;
        assert_eq!(kinds(&closed(&mut http, name, &[execute(partly)]).await?), "error ok");
        assert_eq!(http.rows(name, STATE).await?, json!([[3, 1, "b", 1, 0]]));

        for sql in [
            "UPDATE parent SET name = 'a trigger is no action'",
            "REPLACE INTO parent(id) VALUES (3)",
            "DELETE FROM parent WHERE id = 3",
            "INSERT INTO parent(id) VALUES (1) ON CONFLICT DO UPDATE SET name = 'new'",
            "DROP TABLE tree",
            "DROP TABLE label",
            "PRAGMA foreign_keys = OFF; REPLACE INTO parent(id) VALUES (1); PRAGMA foreign_keys = ON",
        ] {
            http.rows(name, sql).await?;
        }
        assert_eq!(http.rows(name, CHILDREN).await?, json!([[1]]));

        // A request that says ON gets the actions, and leaves the other requests as they are.
        http.rows(name, &format!("{ON}; DELETE FROM parent WHERE id = 1")).await?;
        assert_eq!(http.rows(name, CHILDREN).await?, json!([[0]]));
        http.rows(name, "INSERT INTO child VALUES (2, 2)").await?;
        fails(http.rows(name, "DELETE FROM parent").await, OUT_OF_SCOPE)?;
    }
    Ok(())
}

/// The child arrives after the DELETE has passed. A replay at COMMIT must not remove it.
#[tokio::test(flavor = "multi_thread")]
async fn a_concurrent_transaction_fires_no_action_at_its_commit() -> Result<()> {
    let (_cluster, mut http) = database("replayed", FAMILY).await?;
    http.rows("replayed", "INSERT INTO parent VALUES (3)").await?;
    http.rows("replayed", OFF).await?;
    let start = ["BEGIN CONCURRENT", "DELETE FROM parent WHERE id = 3"].map(execute);
    let open = pipeline(&mut http, "replayed", &Value::Null, &start).await?.json();
    assert_eq!(kinds(&open), "ok ok");

    let insert = ["PRAGMA busy_timeout = 0", "INSERT INTO child VALUES (3)"].map(execute);
    let is_inserted = kinds(&closed(&mut http, "replayed", &insert).await?) == "ok ok ok";
    pipeline(&mut http, "replayed", &open["baton"], &[execute("COMMIT")]).await?;
    assert_eq!(http.rows("replayed", CHILDREN).await?, json!([[2 + i32::from(is_inserted)]]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_one_shot_off_outlives_its_leader_and_binds_only_its_user() -> Result<()> {
    let mut secure = Secure::start(Options::new(3)).await?;
    secure.as_admin().await?.create("shop", FAMILY).await?;
    secure.as_admin().await?.create("other", FAMILY).await?;
    let tool = secure.user("tool", json!({ "shop": "write", "other": "write" })).await?;
    let app = secure.user("app", json!({ "shop": "write" })).await?;
    let survivor = follower(&secure.cluster).await?;
    let mut tool = secure.http(survivor, &tool)?;
    let mut app = secure.http(survivor, &app)?;
    tool.rows("shop", OFF).await?;
    app.rows("shop", ON).await?;

    let leader = secure.cluster.wait_for_leader().await?;
    secure.cluster.kill(leader)?;
    secure.cluster.wait_for_leader().await?;
    fails(tool.rows("shop", "DELETE FROM parent").await, OUT_OF_SCOPE)?;
    tool.rows("other", "DELETE FROM parent").await?;
    app.rows("shop", "DELETE FROM parent WHERE id = 1").await?;
    assert_eq!(app.rows("shop", CHILDREN).await?, json!([[1]]));

    tool.rows("shop", ON).await?;
    tool.rows("shop", "DELETE FROM parent").await?;
    assert_eq!(app.rows("shop", CHILDREN).await?, json!([[0]]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn any_other_one_shot_state_fails_or_the_next_write_does() -> Result<()> {
    let (cluster, mut http) = database("lone-state", FAMILY).await?;
    let transports = [Version1, Pipeline, Transport::Socket, PatientSocket];
    for mut caller in Caller::each(&cluster, "lone-state", &transports).await? {
        for (sql, advice) in [
            ("BEGIN", "transaction()"),
            ("begin immediate transaction;", "transaction()"),
            ("SAVEPOINT a", "transaction()"),
            ("PRAGMA recursive_triggers = ON", "one request"),
            ("PRAGMA legacy_alter_table = ON", "one request"),
            ("PRAGMA ignore_check_constraints = ON", "one request"),
            ("PRAGMA case_sensitive_like = ON", "one request"),
            ("PRAGMA query_only = ON", "one request"),
            ("CREATE TEMP TABLE parent(id)", "one request"),
            ("CREATE TEMP TRIGGER t AFTER INSERT ON parent BEGIN SELECT 1; END", "one request"),
        ] {
            let mut failure = caller.run(sql).await;
            // Even a close that the client does not delay can arrive late.
            if failure.is_ok() && matches!(caller.transport, Transport::Socket | PatientSocket) {
                caller.run("SELECT 1").await?;
                failure = caller.run("INSERT INTO parent VALUES (NULL)").await;
            }
            fails(failure, advice)?;
        }
        // The client has been told, so it can go on.
        caller.run("DELETE FROM child WHERE 0").await?;
    }
    assert_eq!(http.rows("lone-state", "SELECT count(*) FROM parent").await?, json!([[2]]));
    Ok(())
}

/// The dump of an empty table has an OFF and writes no row. It must not hold up the application's
/// deletes.
#[tokio::test(flavor = "multi_thread")]
async fn the_off_of_a_committed_transaction_is_used() -> Result<()> {
    let (_cluster, mut http) = database("empty-dump", FAMILY).await?;
    let dump = [OFF, "BEGIN", "CREATE TABLE empty(a)", "COMMIT"].map(execute);
    assert_eq!(kinds(&closed(&mut http, "empty-dump", &dump).await?), "ok ok ok ok ok");
    fails(http.rows("empty-dump", "DROP TABLE parent").await, OUT_OF_SCOPE)?;
    http.rows("empty-dump", "DELETE FROM parent WHERE id = 1").await?;
    assert_eq!(http.rows("empty-dump", CHILDREN).await?, json!([[1]]));
    Ok(())
}

/// A reader's transaction only seems to write. An id from the follower must not fail its COMMIT.
#[tokio::test(flavor = "multi_thread")]
async fn a_reader_commits_through_a_follower() -> Result<()> {
    let secure = Secure::start(Options::new(3)).await?;
    secure.as_admin().await?.create("shop", FAMILY).await?;
    let reader = secure.user("reader", json!({ "shop": "read" })).await?;
    let node = follower(&secure.cluster).await?;
    let mut reader = secure.http(node, &reader)?;
    let script =
        json!({ "type": "sequence", "sql": "BEGIN; DROP TABLE IF EXISTS missing; COMMIT" });
    assert_eq!(kinds(&closed(&mut reader, "shop", &[script]).await?), "ok ok");
    Ok(())
}

/// These clients know their streams, so the rule must not get in their way.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_knows_its_stream_is_not_held_up() -> Result<()> {
    let (cluster, mut http) = database("known", FAMILY).await?;
    let insert = "INSERT INTO parent VALUES (9)";
    for mut caller in Caller::each(&cluster, "known", &[Transport::Socket]).await? {
        let close = json!({ "type": "close_stream", "stream_id": 2 });
        for statements in [
            &["BEGIN", insert][..],
            &["BEGIN", insert, "SAVEPOINT a"],
            &["PRAGMA recursive_triggers = ON", "SELECT 1"],
            &[OFF, "REPLACE INTO parent VALUES (1)"],
        ] {
            let requests: Vec<_> = statements.iter().copied().map(execute).collect();
            let answer = closed(&mut caller.http, "known", &requests).await?;
            ensure!(!kinds(&answer).contains("error"), "{answer}");

            caller.socket.open_stream(2).await?;
            for sql in statements {
                caller.socket.rows(2, sql).await?;
            }
            caller.socket.ask(close.clone()).await?;
            caller.run("DELETE FROM parent WHERE id = 2").await?;
            assert_eq!(http.rows("known", CHILDREN).await?, json!([[1]]));
            http.rows("known", "INSERT INTO parent VALUES (2); INSERT INTO child VALUES (2)")
                .await?;
        }

        // Python's `libsql-client` begins its transaction at once, and may never use it.
        let begin = json!({ "sql": "BEGIN", "want_rows": false });
        caller.socket.open_stream(2).await?;
        caller.socket.ask(json!({ "type": "execute", "stream_id": 2, "stmt": begin })).await?;
        caller.socket.ask(close).await?;
        caller.run("DELETE FROM child WHERE 0").await?;
    }
    assert_eq!(http.rows("known", "SELECT id FROM parent").await?, json!([[1], [2]]));

    // Only the last BEGIN is one-shot. Without the first, the INSERT would commit.
    let twice = ["BEGIN", insert, "ROLLBACK", "BEGIN"].map(execute);
    assert_eq!(kinds(&closed(&mut http, "known", &twice).await?), "ok ok ok error ok");
    Ok(())
}
