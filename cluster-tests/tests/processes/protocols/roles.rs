//! Each role against each operation over each protocol. The tables name the lowest role that may do
//! an operation. Every lower role, a stranger and a wrong token must be refused, and change
//! nothing.

use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use base64::Engine as _;
use cluster_tests::raw::{Raw, RawResponse, exec_sql, open, query_sql};
use cluster_tests::{Options, wait_for};
use quire_client::wire::{
    CatalogAction, DatabaseVersion, ImportAction, Params, Request, Response, ScheduleAction, code,
};
use quire_client::{Client, DriverError, TlsDial};
use serde_json::json;

use super::{Events, Http, Secure, control, execute, follower, logged};

/// The callers, in ascending order. `Elsewhere` is an admin of another database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Who {
    Stranger,
    WrongToken,
    Elsewhere,
    Read,
    Write,
    Schema,
    Admin,
    ClusterAdmin,
}

use Who::{Admin, ClusterAdmin, Elsewhere, Read, Schema, Stranger, Write, WrongToken};

const SCHEMA: &str = "CREATE TABLE t(id INTEGER PRIMARY KEY, n); \
    CREATE TABLE copy(position INTEGER PRIMARY KEY, id, at, result); \
    CREATE VIRTUAL TABLE words USING fts5(w); CREATE VIRTUAL TABLE boxes USING rtree(id, a, b); \
    INSERT INTO t(n) VALUES(1); INSERT INTO words VALUES('tea'); INSERT INTO boxes VALUES(1, 0, 1)";

/// `$` stands for a name that differs in each attempt.
const SQL: &[(&str, Who)] = &[
    ("SELECT * FROM t", Read),
    ("SELECT * FROM words('tea'), boxes, json_each('[1]'), pragma_table_info('t')", Read),
    ("PRAGMA user_version", Read),
    ("CREATE TEMP TABLE $ AS SELECT * FROM t; DROP TABLE $", Read),
    ("INSERT INTO t(n) VALUES(2)", Write),
    ("INSERT INTO words VALUES('salt')", Write),
    ("WITH two AS (SELECT 2) INSERT INTO t(n) SELECT * FROM two RETURNING n", Write),
    ("UPDATE t SET n = n + 1", Write),
    ("INSERT INTO words VALUES('_quire_changes is a table')", Write),
    ("INSERT INTO t(n) VALUES('please select from _quire_changes')", Write),
    ("INSERT INTO t(n) SELECT '_quire_changes' /* from _quire_changes */", Write),
    (
        "SELECT name FROM sqlite_schema JOIN pragma_table_list USING(name) \
         WHERE name NOT LIKE '_quire_%'",
        Read,
    ),
    ("PRAGMA ignore_check_constraints = 1; PRAGMA ignore_check_constraints = 0", Schema),
    ("DELETE FROM t WHERE rowid = 2", Write),
    ("CREATE TABLE $(n PRIMARY KEY)", Schema),
    ("CREATE TABLE IF NOT EXISTS t(n); CREATE VIEW IF NOT EXISTS t AS SELECT 1", Read),
    ("CREATE TABLE IF NOT EXISTS $(n PRIMARY KEY)", Schema),
    ("CREATE TABLE IF NOT EXISTS main.$ AS SELECT 1; DROP TABLE $", Schema),
    ("CREATE VIEW IF NOT EXISTS $ AS SELECT 1", Schema),
    ("CREATE INDEX $ ON t(n)", Schema),
    ("CREATE VIEW $ AS SELECT 1", Schema),
    ("CREATE TRIGGER $ AFTER DELETE ON copy BEGIN SELECT 1; END", Schema),
    ("ALTER TABLE boxes RENAME TO boxes2; ALTER TABLE boxes2 RENAME TO boxes", Schema),
    ("CREATE TABLE $(n); DROP TABLE $", Schema),
    ("PRAGMA user_version = 7", Schema),
    ("ANALYZE", Schema),
    ("SELECT count(*) FROM _quire_requests", Admin),
    ("SELECT change FROM _quire_changes", Admin),
    ("REPLACE INTO copy SELECT * FROM _quire_requests", Admin),
    ("SELECT 1 FROM (SELECT 1 at) JOIN _quire_requests USING(at)", Admin),
    ("SELECT 1 FROM (SELECT 1 at) NATURAL JOIN main.'_QUIRE_requests'", Admin),
    ("VACUUM", Admin),
];

struct Callers {
    secure: Secure,
    /// The highest comes first. So its statement is prepared and cached when the others try it.
    tokens: Vec<(Who, String)>,
}

impl Callers {
    async fn start(nodes: usize) -> Result<Callers> {
        let secure = Secure::start(Options::new(nodes)).await?;
        let mut admin = secure.as_admin().await?;
        admin.create("shop", SCHEMA).await?;
        admin.ok("PUT /db/shop/changes", "").await?;
        admin.with("idempotency-key", "secret").rows("shop", "INSERT INTO t(n) VALUES(9)").await?;
        let mut tokens = vec![(ClusterAdmin, secure.admin.clone())];
        for (who, role) in [(Admin, "admin"), (Schema, "schema"), (Write, "write"), (Read, "read")]
        {
            tokens.push((who, secure.user(&format!("{who:?}"), json!({ "shop": role })).await?));
        }
        tokens.push((Elsewhere, secure.user("Elsewhere", json!({ "other": "admin" })).await?));
        let admin = secure.admin.trim();
        let forged =
            format!("{}{}", &admin[..admin.len() - 1], if admin.ends_with('0') { 1 } else { 0 });
        tokens.extend([(WrongToken, forged), (Stranger, String::new())]);
        Ok(Callers { secure, tokens })
    }

    /// Returns everything that a refused request must not change.
    async fn state(&self) -> Result<String> {
        let client = self.secure.cluster.client()?;
        let users = self.secure.as_admin().await?.ok("GET /users", "").await?;
        let (version, databases) =
            (client.digest("shop", false).await?.version, client.databases().await?);
        Ok(format!("{version} {databases:?} {:?} {users}", client.cluster().await?))
    }

    /// Lets every caller try an operation. `attempt` returns true if it was let through.
    async fn check(
        &self,
        what: &str,
        lowest: Who,
        mut attempt: impl AsyncFnMut(Who, &str) -> Result<bool>,
    ) -> Result<()> {
        let mut before = None;
        for (who, token) in &self.tokens {
            if *who < lowest && before.is_none() {
                before = Some(self.state().await?);
            }
            let is_allowed =
                attempt(*who, token.trim()).await.with_context(|| format!("{who:?}: {what}"))?;
            ensure!(is_allowed == (*who >= lowest), "{who:?}: {what}: allowed is {is_allowed}");
        }
        ensure!(
            before.is_none() || before == Some(self.state().await?),
            "{what} was refused, but changed something"
        );
        Ok(())
    }
}

#[derive(Clone, Copy, Debug)]
enum Protocol {
    Query,
    Pipeline,
    Cursor,
    TokenInName,
    AuthRequest,
    Certificate,
}

/// Returns true if `sql` succeeded, and false if it was refused for lack of a role.
async fn run_sql(
    secure: &Secure,
    protocol: Protocol,
    (who, token): (Who, &str),
    sql: &str,
) -> Result<bool> {
    let leader = secure.cluster.wait_for_leader().await?;
    let statements = sql.split("; ").filter(|_| !sql.contains("TRIGGER")).collect::<Vec<_>>();
    let statements = if statements.is_empty() { vec![sql] } else { statements };
    let steps: Vec<_> = statements.iter().map(|sql| json!({ "stmt": { "sql": sql } })).collect();
    let requests: Vec<_> =
        statements.iter().map(|sql| execute(sql)).chain([json!({ "type": "close" })]).collect();
    let (path, body) = match protocol {
        Protocol::Query => ("query", sql.to_owned()),
        Protocol::Pipeline => ("v2/pipeline", json!({ "requests": requests }).to_string()),
        Protocol::Cursor => ("v3/cursor", json!({ "batch": { "steps": steps } }).to_string()),
        _ => return run_binary(secure, protocol, (who, token), &statements).await,
    };
    // The follower forwards, and the leader must judge the caller and not the follower.
    let id = if matches!(protocol, Protocol::Cursor) {
        leader
    } else {
        follower(&secure.cluster).await?
    };
    let reply = secure.http(id, token)?.send(&format!("POST /db/shop/{path}"), body).await?;
    match (reply.status, reply.text()) {
        (401 | 403, _) => Ok(false),
        (200, text) if text.contains("SQLITE_AUTH") => Ok(false),
        (200, text) if !text.contains("\"error\"") => Ok(true),
        (status, text) => bail!("{status} {text}"),
    }
}

async fn run_binary(
    secure: &Secure,
    protocol: Protocol,
    (who, token): (Who, &str),
    statements: &[&str],
) -> Result<bool> {
    let mut options =
        quire_client::Options { dial: secure.tls()?, connections_max: 1, ..Default::default() };
    let mut name = "shop".to_owned();
    match protocol {
        _ if who == Stranger => {}
        Protocol::TokenInName => name = format!("shop?token={token}"),
        Protocol::AuthRequest => options.token = Some(token.to_owned()),
        _ => {
            let user = if who == ClusterAdmin { "admin".to_owned() } else { format!("{who:?}") };
            let issued = secure
                .secret
                .issue_user(&user, cluster_tests::PATIENCE)
                .map_err(anyhow::Error::msg)?;
            let identity = Some((issued.certificate.as_bytes(), issued.key.as_bytes()));
            options.dial =
                Arc::new(TlsDial::new(secure.secret.authorities_pem().as_bytes(), identity)?);
        }
    }
    let mut session = Client::new(secure.cluster.addresses(), options)?.database(&name).session();
    for sql in statements {
        match session.query(sql, ()).await.map(drop) {
            Ok(()) => {}
            Err(DriverError::Sqlite { code: code::AUTH, .. }) => return Ok(false),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(true)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn each_role_against_each_statement_over_each_protocol() -> Result<()> {
    use Protocol::{AuthRequest, Certificate, Cursor, Pipeline, Query, TokenInName};
    let callers = Callers::start(3).await?;
    let mut attempts = 0;
    for protocol in [Query, Pipeline, Cursor, TokenInName, AuthRequest, Certificate] {
        for (sql, lowest) in SQL {
            let attempt = async |who, token: &str| {
                attempts += 1;
                run_sql(
                    &callers.secure,
                    protocol,
                    (who, token),
                    &sql.replace('$', &format!("n{attempts}")),
                )
                .await
            };
            callers.check(&format!("{protocol:?}: {sql}"), *lowest, attempt).await?;
        }
    }
    Ok(())
}

/// Most requests name something that does not exist. So a permitted one changes nothing either.
fn requests() -> Vec<(Request, Who)> {
    let shop = || quire_client::Text::from("shop");
    let target = quire_client::ImportTarget {
        name: shop(),
        page_size: 3,
        pages: 1,
        replace: true,
        check: true,
    };
    vec![
        (Request::Leader, Stranger),
        (Request::Cluster { format: 1 }, Elsewhere),
        (Request::Describe { format: 0 }, Elsewhere),
        (Request::Status, Elsewhere),
        (Request::Schema, Elsewhere),
        (Request::Databases, Elsewhere),
        (open("shop"), Read),
        (Request::Digest { database: shop(), flags: 0 }, Read),
        (Request::Catalog(CatalogAction::Create(shop())), Schema),
        (Request::Digest { database: shop(), flags: 1 }, Admin),
        (Request::Dump { name: shop() }, Admin),
        (Request::Backup { name: shop() }, Admin),
        (Request::Catalog(CatalogAction::Drop("none".into())), ClusterAdmin),
        (Request::Catalog(CatalogAction::Rename(shop(), shop())), ClusterAdmin),
        (Request::Import(ImportAction::Begin(target.clone())), ClusterAdmin),
        (
            Request::Import(ImportAction::Pages { id: 1, first: 1, pages: Default::default() }),
            ClusterAdmin,
        ),
        (Request::Import(ImportAction::Finish { id: 1, target, digest: None }), ClusterAdmin),
        (Request::Import(ImportAction::Cancel(1)), ClusterAdmin),
        (Request::Schedule(ScheduleAction::List), ClusterAdmin),
        (Request::Schedule(ScheduleAction::Add(Default::default())), ClusterAdmin),
        (Request::Schedule(ScheduleAction::Remove(shop(), "/none".into())), ClusterAdmin),
        (Request::Checkpoint { database: shop() }, ClusterAdmin),
        (Request::Sessions, ClusterAdmin),
        (Request::EndSession { id: u64::MAX }, ClusterAdmin),
        (Request::Add { id: 9, address: "no address".into() }, ClusterAdmin),
        (Request::Assign { id: 9, role: Some(0) }, ClusterAdmin),
        (Request::Remove { id: 9 }, ClusterAdmin),
        (Request::Replace { old: 9, new: 0 }, ClusterAdmin),
        (Request::Transfer { id: 9 }, ClusterAdmin),
        (Request::Weight { weight: 0 }, ClusterAdmin),
    ]
}

async fn connect(secure: &Secure, token: &str) -> Result<Raw> {
    let mut raw = Raw::connect(secure.cluster.address(1)).await?;
    if !token.is_empty() {
        ensure!(
            raw.ask(&Request::Auth { token: token.into() }).await?
                == RawResponse::Message(Response::Empty)
        );
    }
    Ok(raw)
}

fn is_refused(said: &RawResponse) -> bool {
    said.failure().is_some_and(|(code, _)| code == code::AUTH)
}

#[tokio::test(flavor = "multi_thread")]
async fn each_role_against_each_request_of_the_binary_protocol() -> Result<()> {
    let callers = Callers::start(1).await?;
    for (request, lowest) in requests() {
        let attempt = async |_, token: &str| {
            Ok(!is_refused(&connect(&callers.secure, token).await?.ask(&request).await?))
        };
        callers.check(&format!("{request:?}"), lowest, attempt).await?;
    }
    let (reader, secure) = (&callers.tokens[4].1, &callers.secure);
    let mut raw = connect(secure, reader).await?;
    ensure!(
        raw.ask(&Request::Databases).await?
            == RawResponse::Message(Response::DatabasesOk { names: vec!["shop".into()] })
    );
    raw.ask(&open("shop")).await?;
    ensure!(is_refused(&raw.exec("BEGIN IMMEDIATE").await?), "a reader took the write slot");
    raw.run("BEGIN; CREATE TEMP TABLE mine(n); INSERT INTO mine SELECT n FROM t").await?;
    secure.as_admin().await?.rows("shop", "INSERT INTO t(n) VALUES(3)").await?;

    // Open creates a database only for a caller that may create tables in it.
    let writer = secure.user("writer", json!({ "*": "write" })).await?;
    let said = connect(secure, &writer).await?.ask(&open("typo")).await?;
    ensure!(said.failure().is_some_and(|(code, _)| code == code::CANTOPEN), "{said:?}");

    // A stranger cannot make the node collect a large frame.
    let mut raw = connect(secure, "").await?;
    let _ = raw.send(&[open("shop"), exec_sql(&"-".repeat(1 << 20))]).await;
    while raw.frame().await?.is_some() {}
    logged(&secure.cluster, 1, "a client broke the protocol").await
}

/// A load balancer probes with HEAD, and a library encodes a name. Both must find their route, with
/// its role.
#[tokio::test(flavor = "multi_thread")]
async fn a_route_is_found_by_head_and_by_an_encoded_path() -> Result<()> {
    let secure = Secure::start(Options::new(1)).await?;
    let (mut admin, mut stranger) = (secure.as_admin().await?, secure.http(1, "")?);
    let live = stranger.send("HEAD /livez", "").await?;
    assert_eq!((live.status, live.body.len()), (200, 0));
    assert_eq!(live.headers["content-length"], "3");
    assert_eq!(stranger.send("HEAD /users", "").await?.status, 401);
    assert_eq!(admin.send("POST /db/shop/file", "").await?.headers["allow"], "GET,HEAD,PUT");
    admin.ok("PUT /db/%73hop", "").await?;
    assert_eq!(admin.rows("shop", "SELECT 1").await?, json!([[1]]));
    admin.send("GET /db/shop/logs/%ff", "").await?.refuses(400, "BAD_REQUEST")?;
    admin.send("GET /db/shop/none", "").await?.refuses(404, "NO_ROUTE")
}

/// The OpenAPI document is the table: each operation there names its role.
#[tokio::test(flavor = "multi_thread")]
async fn each_role_against_each_route_of_the_openapi_document() -> Result<()> {
    let callers = Callers::start(1).await?;
    let document = callers.secure.http(1, "")?.ok("GET /openapi.json", "").await?;
    let mut operations = 0;
    for (path, methods) in document["paths"].as_object().context("paths")? {
        for method in ["get", "put", "post", "delete"] {
            let name = if method == "delete" && path == "/db/{name}" || !path.starts_with("/db") {
                "none"
            } else {
                "shop"
            };
            let line = format!(
                "{} {}",
                method.to_uppercase(),
                path.replace("{name}", name).replace("{id}", "9")
            );
            let Some(operation) = methods.get(method) else {
                callers.secure.as_admin().await?.send(&line, "").await?.refuses(405, "NO_ROUTE")?;
                continue;
            };
            let lowest = match operation["x-role"].as_str().context("x-role")? {
                "none" => Stranger,
                "any" => Elsewhere,
                // No test user has a role on the database `main`.
                "read" | "admin" if !path.starts_with("/db") => ClusterAdmin,
                "read" => Read,
                "write" => Write,
                "schema" => Schema,
                "admin" => Admin,
                _ => ClusterAdmin,
            };
            let attempt = async |_, token: &str| {
                let mut http = callers.secure.http(1, token)?;
                let status = http.begin(&line, Default::default()).await?.status().as_u16();
                ensure!(
                    operation["responses"].get(status.to_string()).is_some(),
                    "status {status} is not described"
                );
                Ok(!matches!(status, 401 | 403))
            };
            callers.check(&line, lowest, attempt).await?;
            operations += 1;
        }
    }
    ensure!(operations > 30, "{operations}");
    Ok(())
}

/// An admin has prepared statements on a connection. The connection then belongs to a reader.
#[tokio::test(flavor = "multi_thread")]
async fn what_an_admin_prepared_does_not_run_for_a_reader() -> Result<()> {
    let callers = Callers::start(1).await?;
    let (secure, reader) = (&callers.secure, &callers.tokens[4].1);
    for sql in [
        "INSERT INTO t(n) VALUES(5) RETURNING n",
        "SELECT * FROM _quire_requests",
        "PRAGMA user_version = 3",
    ] {
        let mut raw = connect(secure, secure.admin.trim()).await?;
        raw.ask(&open("shop")).await?;
        raw.ask(&Request::Prepare { database: 0, sql: sql.into(), tail: false }).await?;
        let run = Request::Query { database: 0, statement: 0, params: Params::new([]) };
        raw.run("BEGIN").await?;
        ensure!(raw.ask(&run).await?.failure().is_none(), "{sql}");
        raw.run("COMMIT").await?;
        raw.ask(&Request::Auth { token: reader.as_str().into() }).await?;
        let before = callers.state().await?;
        ensure!(is_refused(&raw.ask(&run).await?), "{sql}");
        raw.run("BEGIN").await?;
        ensure!(is_refused(&raw.ask(&run).await?), "{sql} in a transaction");
        ensure!(callers.state().await? == before, "{sql}");
    }
    Ok(())
}

/// An operator wants to know who was refused, and what for. The log must not show their values.
#[tokio::test(flavor = "multi_thread")]
async fn a_refused_statement_is_logged_with_its_user_and_without_its_values() -> Result<()> {
    let callers = Callers::start(1).await?;
    let (secure, reader) = (&callers.secure, &callers.tokens[4].1);
    let sql = |mark: &str| {
        format!("DELETE FROM t AS [{mark}\n\u{1b}] WHERE n IN ('hush', \"hush\", 987654321)")
    };
    for protocol in [Protocol::Cursor, Protocol::AuthRequest] {
        ensure!(!run_sql(secure, protocol, (Read, reader), &sql(&format!("{protocol:?}"))).await?);
    }
    secure.http(1, reader)?.send("POST /db/shop/query", sql("Query")).await?;
    let mut raw = connect(secure, reader).await?;
    raw.ask(&open("shop")).await?;
    raw.exec(&sql("Exec")).await?;
    raw.ask(&Request::Prepare { database: 0, sql: sql("Prepare").into(), tail: false }).await?;
    logged(&secure.cluster, 1, "Prepare").await?;
    let log = secure.cluster.log(1);
    for mark in ["Cursor", "AuthRequest", "Query", "Exec", "Prepare"] {
        let statement = format!("DELETE FROM t AS [{mark}  ] WHERE n IN (?");
        let parts = ["was refused", "role write", "shop", "\"Read\"", "127.0.0.1:", &statement];
        let lines = log.lines().filter(|line| parts.iter().all(|part| line.contains(part)));
        ensure!(lines.count() == 1, "{mark}: {log}");
    }
    ensure!(!log.contains("hush") && !log.contains("987654321"), "{log}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_member_knows_the_users_through_handovers() -> Result<()> {
    let secure = Secure::start(Options::new(3)).await?;
    let mut members = Vec::new();
    for id in secure.cluster.running() {
        let mut http = secure.http(id, &secure.admin)?;
        wait_for("a ready member", async || Ok(http.ok("GET /readyz", "").await.ok())).await?;
        members.push(http);
    }
    let handovers = async {
        for _ in 0..6 {
            secure.cluster.transfer(None).await?;
        }
        Ok(())
    };
    let probes = async {
        loop {
            for http in &mut members {
                let answer = http.send("GET /readyz", "").await?.text();
                ensure!(!answer.contains("users"), "{answer}");
            }
        }
    };
    tokio::select! {
        done = handovers => done,
        failed = probes => failed,
    }
}

/// An employee leaves. Everything that is open under that name ends.
#[tokio::test(flavor = "multi_thread")]
async fn a_removed_user_loses_its_transaction_its_streams_and_its_password() -> Result<()> {
    let callers = Callers::start(1).await?;
    let (secure, writer) = (&callers.secure, &callers.tokens[3].1);
    let mut admin = secure.as_admin().await?;
    admin.ok("PUT /users/Write", json!({ "password": "correct horse" })).await?;
    let basic = |login: &str| -> Result<Http> {
        let encoded = base64::engine::general_purpose::STANDARD.encode(login);
        Ok(secure.http(1, "")?.with("authorization", &format!("Basic {encoded}")))
    };
    basic("Write:correct horse")?.rows("shop", "SELECT 1").await?;
    basic(&format!("any:{writer}"))?.rows("shop", "SELECT 1").await?;
    for wrong in ["Write:wrong", "Read:", "unknown:correct horse"] {
        basic(wrong)?.send("GET /version", "").await?.refuses(401, "UNAUTHORIZED")?;
    }
    // Its password can be removed alone.
    ensure!(control(secure.cluster.dir(1), "user add Wirte --remove-password").is_err());
    control(secure.cluster.dir(1), "user add Write --remove-password")?;
    basic("Write:correct horse")?.send("GET /version", "").await?.refuses(401, "UNAUTHORIZED")?;
    admin.ok("PUT /users/Write", json!({ "password": "correct horse" })).await?;
    basic("Write:correct horse")?.rows("shop", "SELECT 1").await?;

    let mut events = Events::open(&mut secure.http(1, writer)?, "shop", "now").await?;
    let mut raw = connect(secure, writer).await?;
    raw.ask(&open("shop")).await?;
    raw.run("BEGIN; INSERT INTO t(n) VALUES(77)").await?;

    control(secure.cluster.dir(1), "user remove Write")?;
    for request in [
        exec_sql("COMMIT"),
        query_sql("SELECT 1"),
        Request::Watch { database: 0, seen: DatabaseVersion::default() },
    ] {
        ensure!(is_refused(&raw.ask(&request).await?), "{request:?}");
    }
    ensure!(events.next().await?.is_none());
    basic("Write:correct horse")?.send("GET /version", "").await?.refuses(401, "UNAUTHORIZED")?;
    assert_eq!(admin.rows("shop", "SELECT count(*) FROM t WHERE n = 77").await?, json!([[0]]));
    let log = secure.cluster.log(1);
    ensure!(
        log.lines()
            .any(|line| line.contains("control socket") && line.contains("remove the user Write")),
        "{log}"
    );
    ensure!(!log.contains("qt_") && !log.contains("horse"), "{log}");
    let last = control(secure.cluster.dir(1), "user remove admin")
        .err()
        .context("the last admin was removed")?;
    ensure!(last.to_string().contains("admin is the last admin"), "{last}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_are_narrow_and_expire_and_roles_follow_their_database() -> Result<()> {
    let callers = Callers::start(1).await?;
    let (secure, dir) = (&callers.secure, callers.secure.cluster.dir(1));
    let status = async |token: &str, line: &str, sql: &str| {
        anyhow::Ok(secure.http(1, token.trim())?.send(line, sql).await?.status)
    };
    let narrow = control(dir, "user token admin --database shop --role read")?;
    assert_eq!(status(&narrow, "POST /db/shop/query", "SELECT 1").await?, 200);
    assert_eq!(status(&narrow, "POST /db/shop/query", "DELETE FROM t").await?, 403);
    assert_eq!(status(&narrow, "POST /v2/pipeline", "").await?, 403);
    assert_eq!(status(&narrow, "GET /users", "").await?, 403);
    let short = control(dir, "user token Read --valid-for 1s")?;
    wait_for("the token to expire", async || {
        Ok((status(&short, "GET /version", "").await? == 401).then_some(()))
    })
    .await?;

    let reader = &callers.tokens[4].1;
    control(dir, "database rename shop store")?;
    control(dir, "database create shop")?;
    assert_eq!(status(reader, "POST /db/store/query", "SELECT 1").await?, 200);
    assert_eq!(status(reader, "POST /db/shop/query", "SELECT 1").await?, 403);
    control(dir, "database drop store")?;
    control(dir, "database create store")?;
    assert_eq!(status(reader, "POST /db/store/query", "SELECT 1").await?, 403);
    assert_eq!(status(&narrow, "GET /version", "").await?, 401);
    Ok(())
}

/// A developer's cluster is open, until `quire access on`. After a crash it stays closed, even
/// before the node has applied its log.
#[tokio::test(flavor = "multi_thread")]
async fn an_open_cluster_is_closed_by_one_command() -> Result<()> {
    let mut cluster = cluster_tests::Cluster::start(1).await?;
    let mut stranger = Http::plain(cluster.address(1));
    stranger.create("shop", "CREATE TABLE t(n)").await?;
    // This user has the name of the first admin, but must not get its rights.
    control(cluster.dir(1), "user add admin --role shop=read")?;
    let reader = format!("Bearer {}", control(cluster.dir(1), "user token admin")?.trim());
    let token = control(cluster.dir(1), "access on")?;
    let mut reader = Http::plain(cluster.address(1)).with("authorization", &reader);
    reader.send("GET /users", "").await?.refuses(403, "FORBIDDEN")?;
    stranger.send("POST /db/shop/query", "SELECT 1").await?.refuses(401, "UNAUTHORIZED")?;
    cluster.kill(1)?;
    cluster.restart(1)?;
    let mut admin =
        Http::plain(cluster.address(1)).with("authorization", &format!("Bearer {}", token.trim()));
    wait_for("the node to serve", async || {
        let strangers = stranger.send("POST /db/shop@local/query", "SELECT * FROM t").await;
        ensure!(
            strangers.is_err() || strangers?.status != 200,
            "a stranger got in during the start"
        );
        Ok(admin.rows("shop", "SELECT 1").await.ok())
    })
    .await?;
    logged(&cluster, 1, "any node can join and act as an admin").await?;
    control(cluster.dir(1), "access off")?;
    Http::plain(cluster.address(1)).rows("shop", "SELECT 1").await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_namesake_is_not_promoted() -> Result<()> {
    let secure = Secure::start(Options::new(1)).await?;
    let run = |command: &str| control(secure.cluster.dir(1), command);
    let [own, other] = ["own", "other"].map(|name| secure.file(name));
    std::fs::write(&own, "correct horse")?;
    std::fs::write(&other, "battery staple")?;
    for _ in 0..2 {
        run(&format!("user add ada --role shop=read --password-file {own}"))?;
    }
    let mut ada = secure.http(1, run("user token ada")?.trim())?;

    for flags in ["--role admin", &format!("--role shop=read --password-file {other}")] {
        let refusal = format!("{:#}", run(&format!("user add ada {flags}")).unwrap_err());
        ensure!(refusal.contains("quire user change ada"), "{refusal}");
    }
    ensure!(run("user change eve --role admin").is_err());
    ada.send("GET /users", "").await?.refuses(403, "FORBIDDEN")?;

    run("user change ada --role admin")?;
    ada.ok("GET /users", "").await.map(drop)
}
