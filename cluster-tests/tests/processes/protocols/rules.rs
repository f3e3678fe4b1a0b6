//! Each rule of `ClientSession` through each protocol. A row of the table has a node of its own, on
//! which only the row's limit is low. Each refusal must name its reason.

mod adapters;
mod levels;
mod statistics;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::raw::Raw;
use cluster_tests::{Cluster, PATIENCE, wait_for};
use quire::node::{Config, Node};
use quire_client::wire::SessionInfo;
use quire_client::wire::response::NEVER_MS;
use serde_json::{Value, json};

use adapters::Feature::{self, Remote, RequestIds, Transactions};
use adapters::{Adapter, PROTOCOLS, Protocol, Target};
use statistics::{
    a_repeated_request_changes_no_rows, statements_are_counted_without_their_values,
    waits_and_conflicts_are_counted,
};

const SHORT: Duration = Duration::from_millis(300);
const NEVER: Duration = Duration::from_secs(600);

const INSERT: &str = "INSERT INTO t VALUES(1)";
const ENDLESS: &str = "WITH c(n) AS (SELECT 1 UNION ALL SELECT n FROM c) SELECT count(*) FROM c";

/// Makes a test of each row: the rule, what a protocol needs for it, and the node's settings.
macro_rules! table {
    ($($(#[$mark:meta])? $rule:ident $needs:tt $($part:ident.$key:ident = $value:expr),*;)*) => {
        mod each_protocol {
            use super::*;
            $(#[tokio::test(flavor = "multi_thread")]
            $(#[$mark])?
            async fn $rule() -> Result<()> {
                run_row(super::$rule, &$needs, |_config| { $(_config.$part.$key = $value;)* }).await
            })*
        }
    };
}

table! {
    a_client_without_a_role_is_refused [Remote];
    each_statement_runs_with_the_present_role [Remote];
    only_the_role_schema_creates_a_database [Remote];
    a_role_on_a_set_reaches_its_databases_only [Remote];
    a_lowered_role_ends_the_transaction [Remote, Transactions];
    a_removed_user_cannot_commit [Remote, Transactions];
    a_refused_commit_stays_refused_when_access_returns [Remote, Transactions];
    a_full_node_refuses_a_client [] limits.connections = 1;
    a_long_request_is_refused [] limits.frame_bytes = 128 << 10;
    #[ignore = "a_client_gets_half_of_the_memory runs it"]
    subprocess_half_of_the_memory [] limits.memory = Some(16 << 20);
    a_long_statement_is_stopped [] timeouts.statement = Some(SHORT);
    an_idle_writer_gives_way [Transactions] timeouts.idle_writer = SHORT;
    a_busy_writer_gives_way [Transactions]
        timeouts.transaction = SHORT * 2, timeouts.idle_writer = SHORT * 2;
    an_idle_transaction_ends [Transactions] timeouts.idle_transaction = SHORT;
    a_concurrent_transaction_blocks_no_writer [Transactions];
    an_operator_ends_a_statement [];
    an_operator_ends_a_transaction [Transactions];
    a_request_with_an_id_runs_once [RequestIds];
    a_statement_is_measured_once [];
    statements_are_counted_without_their_values [];
    a_repeated_request_changes_no_rows [RequestIds];
    waits_and_conflicts_are_counted [Transactions];
}

async fn a_client_without_a_role_is_refused(case: &Case) -> Result<()> {
    let anonymous = Target { token: None, ..case.user.clone() };
    (case.protocol.connect)(&anonymous).fails("SELECT 1", "needs a token").await?;
    case.set_roles(json!({ "other": "admin" })).await?;
    case.connect().fails("SELECT 1", "lacks the role read").await
}

async fn each_statement_runs_with_the_present_role(case: &Case) -> Result<()> {
    let lowest = [
        ("read", "SELECT * FROM t"),
        ("write", INSERT),
        ("schema", "PRAGMA user_version = 7"),
        ("admin", "VACUUM"),
    ];
    let mut client = case.connect();
    for held in [3, 2, 1, 0, 3] {
        let role = lowest[held].0;
        case.set_roles(json!({ "*": role })).await?;
        for (needed, (_, sql)) in lowest.into_iter().enumerate() {
            match needed <= held {
                true => client.runs(sql).await.context(role)?,
                false => client.fails(sql, "needs the role").await.context(role)?,
            }
        }
    }
    case.has_rows(4).await
}

async fn only_the_role_schema_creates_a_database(case: &Case) -> Result<()> {
    let main = Target { database: "main".to_owned(), ..case.user.clone() };
    (case.protocol.connect)(&main).fails("SELECT 1", "there is no database main").await?;
    case.set_roles(json!({ "*": "schema" })).await?;
    (case.protocol.connect)(&main).runs("SELECT 1").await?;
    case.admin.http().ok("DELETE /db/main", "").await.map(drop)
}

async fn a_role_on_a_set_reaches_its_databases_only(case: &Case) -> Result<()> {
    let name = case.protocol.name;
    let connect = async |database: String| {
        case.admin.http().create(&database, "CREATE TABLE t(n)").await?;
        anyhow::Ok((case.protocol.connect)(&Target { database, ..case.user.clone() }))
    };
    case.set_roles(json!({ format!("{name}_*"): "read", format!("{name}_eu_*"): "write" })).await?;
    let mut highest = connect(format!("{name}_eu_1")).await?;
    highest.runs(INSERT).await?;
    connect(format!("{name}_1")).await?.fails(INSERT, "needs the role").await?;
    connect(format!("{name}-1")).await?.fails("SELECT 1", "lacks the role read").await?;
    case.connect().fails("SELECT 1", "lacks the role read").await?;

    case.set_roles(json!({ format!("{name}_*"): "read" })).await?;
    highest.fails(INSERT, "needs the role").await
}

async fn a_lowered_role_ends_the_transaction(case: &Case) -> Result<()> {
    let mut client = case.begin().await?;
    case.set_roles(json!({ "*": "read" })).await?;
    client.fails("COMMIT", "its user may no longer write").await?;
    case.has_rows(0).await
}

async fn a_removed_user_cannot_commit(case: &Case) -> Result<()> {
    let mut client = case.begin().await?;
    case.admin.http().ok(&format!("DELETE /users/{}", case.protocol.name), "").await?;
    client.fails("COMMIT", "or was removed").await?;
    case.has_rows(0).await
}

async fn a_refused_commit_stays_refused_when_access_returns(case: &Case) -> Result<()> {
    let mut client = case.begin().await?;
    case.set_roles(json!({ "other": "read" })).await?;
    client.fails("COMMIT", "lacks the role read").await?;
    case.set_roles(json!({ "*": "write" })).await?;
    ensure!(client.runs("COMMIT").await.is_err(), "the second COMMIT has succeeded");
    case.has_rows(0).await
}

async fn a_full_node_refuses_a_client(case: &Case) -> Result<()> {
    let Target { address, database, token, .. } = &case.user;
    let name = format!("{database}?token={}", token.as_ref().context("a token")?);
    // The node notices later that a client has left.
    let other = wait_for("room", async || Ok(Raw::open(address, &name).await.ok())).await?;
    case.connect().fails("SELECT 1", "(limits.connections)").await?;
    drop(other);
    wait_for("room again", async || Ok(case.connect().runs("SELECT 1").await.ok())).await
}

async fn a_long_request_is_refused(case: &Case) -> Result<()> {
    let insert = |bytes| format!("INSERT INTO t VALUES('{}')", "x".repeat(bytes));
    let mut client = case.connect();
    client.runs(&insert(120 << 10)).await?;
    client.fails(&insert(136 << 10), "limits.frame_bytes").await?;
    case.has_rows(1).await
}

/// A node counts SQLite's memory only if nothing in its process has used SQLite before it.
#[test]
fn a_client_gets_half_of_the_memory() -> Result<()> {
    let mut command = std::process::Command::new(std::env::current_exe()?);
    let output = command.args(["--ignored", "subprocess_half_of_the_memory"]).output()?;
    ensure!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
    Ok(())
}

async fn subprocess_half_of_the_memory(case: &Case) -> Result<()> {
    let mut client = case.connect();
    client.fails("SELECT length(randomblob(10000000))", "limits.memory").await?;
    client.runs("SELECT length(randomblob(1000000))").await
}

async fn a_long_statement_is_stopped(case: &Case) -> Result<()> {
    case.connect().fails(ENDLESS, "timeouts.statement").await
}

async fn an_idle_writer_gives_way(case: &Case) -> Result<()> {
    let mut client = case.begin().await?;
    case.as_admin(INSERT).await?;
    client.fails("COMMIT", "other sessions waited too long").await?;
    case.has_rows(1).await
}

/// Each statement restarts the time of `timeouts.idle_writer`.
async fn a_busy_writer_gives_way(case: &Case) -> Result<()> {
    let mut client = case.begin().await?;
    let refused = wait_for("the rollback", async || client.send(INSERT, None).await);
    let (why, _) = tokio::try_join!(refused, case.as_admin(INSERT))?;
    ensure!(why.contains("other sessions waited too long"), "{why}");
    case.has_rows(1).await
}

async fn an_idle_transaction_ends(case: &Case) -> Result<()> {
    let mut client = case.connect();
    client.runs("BEGIN IMMEDIATE").await?;
    case.as_admin(INSERT).await?;
    // No statement runs until the client has ended the transaction too.
    for _ in 0..2 {
        client.fails(INSERT, "timeouts.idle_transaction").await?;
    }
    client.runs("ROLLBACK").await?;
    client.runs(INSERT).await?;
    case.has_rows(2).await
}

async fn a_concurrent_transaction_blocks_no_writer(case: &Case) -> Result<()> {
    let setting = |method| format!("{method} /db/{}/concurrent", case.user.database);
    let mut client = case.connect();
    for (method, begin) in [("PUT", "BEGIN"), ("DELETE", "BEGIN CONCURRENT")] {
        case.admin.http().ok(&setting(method), "").await?;
        for sql in [begin, "SELECT count(*) FROM t", INSERT] {
            client.runs(sql).await?;
        }
        case.as_admin("INSERT INTO t SELECT 1").await?;
        client.fails("COMMIT", "another transaction has changed what it had read").await?;
        client.runs(begin).await?;
        client.runs("UPDATE t SET rowid = rowid WHERE rowid = 1").await?;
        case.as_admin(INSERT).await?;
        client.runs("COMMIT").await?;
    }
    case.has_rows(4).await
}

async fn an_operator_ends_a_statement(case: &Case) -> Result<()> {
    let mut client = case.connect();
    let end = case.end_session(|session| session.statement.as_bytes().starts_with(b"WITH"));
    tokio::try_join!(client.fails(ENDLESS, "interrupted"), end)?;
    client.runs("SELECT 1").await
}

async fn an_operator_ends_a_transaction(case: &Case) -> Result<()> {
    let mut client = case.begin().await?;
    case.end_session(|session| session.transaction_ms != NEVER_MS).await?;
    client.fails("COMMIT", "an operator ended it").await?;
    case.has_rows(0).await
}

async fn a_request_with_an_id_runs_once(case: &Case) -> Result<()> {
    for id in [1, 1, 2] {
        let refusal = case.connect().send(INSERT, Some(id)).await?;
        ensure!(refusal.is_none(), "{refusal:?}");
    }
    case.has_rows(2).await
}

async fn a_statement_is_measured_once(case: &Case) -> Result<()> {
    let label = format!("door=\"{}\"", case.protocol.label);
    let parts = ["statement_duration_seconds_count", &label, "kind=\"write\""];
    let writes = async || -> Result<u64> {
        let metrics = case.admin.http().send("GET /metrics", "").await?.text();
        let line = metrics.lines().find(|line| parts.iter().all(|part| line.contains(part)));
        Ok(line.and_then(|line| line.rsplit(' ').next()).context("the series")?.parse()?)
    };
    let before = writes().await?;
    case.connect().runs(INSERT).await?;
    let counted = writes().await? - before;
    ensure!(counted == 1, "{counted} writes");
    Ok(())
}

/// This rule is no row of the table, because it needs several nodes.
#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_ends_with_its_leader() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let (leader, trusted) = (cluster.wait_for_leader().await?, cluster.client()?);
    let (address, database) = (cluster.address(leader).to_owned(), String::new());
    let admin = Target { address, database, token: None, trusted };
    let mut open = Vec::new();
    for case in Case::all(&admin, &[Remote, Transactions]).await? {
        open.push((case.begin().await?, case));
    }
    cluster.transfer(None).await?;
    for (mut client, case) in open {
        client.fails("COMMIT", "leader").await.context(case.protocol.name)?;
        case.has_rows(0).await.context(case.protocol.name)?;
    }
    Ok(())
}

async fn run_row(
    rule: impl AsyncFn(&Case) -> Result<()>,
    needs: &[Feature],
    configure: fn(&mut Config),
) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let (data_dir, address) = (dir.path().join("node"), cluster_tests::free_address()?);
    let mut config = Config { data_dir, address, bootstrap: true, ..Config::default() };
    config.timeouts.idle_writer = NEVER;
    config.timeouts.transaction = NEVER;
    config.timeouts.busy = NEVER * 2;
    configure(&mut config);
    let node = Node::start(config).await?;
    let run = async {
        let (address, trusted) = (node.address().to_owned(), node.client(Default::default()));
        let mut admin = Target { address, database: String::new(), token: None, trusted };
        wait_for("the node", async || Ok(admin.http().ok("GET /readyz?leader", "").await.ok()))
            .await?;
        let turned = admin.http().ok("PUT /access", json!({ "access": "users" })).await?;
        admin.token = Some(turned["token"].as_str().context("a token")?.to_owned());
        for case in Case::all(&admin, needs).await? {
            let ran = tokio::time::timeout(PATIENCE * 2, rule(&case)).await;
            ran.unwrap_or_else(|late| Err(late.into())).context(case.protocol.name)?;
        }
        Ok(())
    };
    let ran = run.await;
    node.stop().await;
    ran
}

/// One protocol's turn. It has a database and a user of its own, with the role `write` at first.
struct Case {
    protocol: &'static Protocol,
    user: Target,
    admin: Target,
}

impl Case {
    async fn all(admin: &Target, needs: &[Feature]) -> Result<Vec<Case>> {
        let applies = |protocol: &&Protocol| needs.iter().all(|it| protocol.features.contains(it));
        let (mut http, mut cases) = (admin.http(), Vec::new());
        for protocol in PROTOCOLS.iter().filter(applies) {
            let name = protocol.name;
            http.create(name, "CREATE TABLE t(n)").await?;
            http.ok(&format!("PUT /users/{name}"), json!({ "roles": { "*": "write" } })).await?;
            let made = http.ok(&format!("POST /users/{name}/tokens"), "").await?;
            let token = Some(made["token"].as_str().context("a token")?.to_owned());
            let user = Target { database: name.to_owned(), token, ..admin.clone() };
            cases.push(Case { protocol, user, admin: admin.clone() });
        }
        ensure!(!cases.is_empty(), "the rule applies to no protocol");
        Ok(cases)
    }

    fn connect(&self) -> Box<dyn Adapter> {
        (self.protocol.connect)(&self.user)
    }

    /// Returns a client with an open transaction that has inserted a row.
    async fn begin(&self) -> Result<Box<dyn Adapter>> {
        let mut client = self.connect();
        client.runs("BEGIN IMMEDIATE").await?;
        client.runs(INSERT).await?;
        Ok(client)
    }

    async fn set_roles(&self, roles: Value) -> Result<()> {
        let line = format!("PUT /users/{}", self.protocol.name);
        self.admin.http().ok(&line, json!({ "roles": roles })).await.map(drop)
    }

    async fn as_admin(&self, sql: &str) -> Result<Value> {
        self.admin.http().rows(&self.user.database, sql).await
    }

    async fn has_rows(&self, expected: u64) -> Result<()> {
        let found = self.as_admin("SELECT count(*) FROM t").await?;
        ensure!(found == json!([[expected]]), "{found} rows, not {expected}");
        Ok(())
    }

    /// Waits until the database has such a session, and ends it as an operator does.
    async fn end_session(&self, is_wanted: fn(&SessionInfo) -> bool) -> Result<()> {
        let (operator, name) = (&self.admin.trusted, self.user.database.as_bytes());
        let find = async || {
            let mut all = operator.sessions().await?.sessions.into_iter();
            Ok(all.find(|session| session.database.as_bytes() == name && is_wanted(session)))
        };
        operator.end_session(wait_for("the session", find).await?.id).await?;
        Ok(())
    }
}

impl dyn Adapter {
    async fn runs(&mut self, sql: &str) -> Result<()> {
        let refusal = self.send(sql, None).await?;
        ensure!(refusal.is_none(), "{sql:.80}: {refusal:?}");
        Ok(())
    }

    async fn fails(&mut self, sql: &str, reason: &str) -> Result<()> {
        let why = self.send(sql, None).await?.with_context(|| format!("{sql:.80} has run"))?;
        ensure!(why.contains(reason), "{sql:.80}: expected \"{reason}\", got {why}");
        Ok(())
    }
}
