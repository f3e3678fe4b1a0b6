//! Recorded changes as an operator meets them: limits, lost leaders, and a node that is full.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use cluster_tests::{Cluster, Options, wait_for};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use super::super::query::database;
use super::super::{Events, Http, control, follower, quire};

/// An operator sets one limit, and later the other one. The first must stay.
#[tokio::test(flavor = "multi_thread")]
async fn a_limit_that_is_not_named_stays() -> Result<()> {
    let (cluster, mut http) = database("limited", "CREATE TABLE t(n)").await?;
    let line = "PUT /db/limited/changes";
    let defaults = json!({ "keep_seconds": 86_400, "keep_bytes": 256 << 20 });
    assert_eq!(http.ok(line, "").await?, defaults);
    let dir = cluster.dir(cluster.wait_for_leader().await?);
    control(dir, "changes on limited --keep 7d")?;
    let said = control(dir, "changes on limited --keep-bytes 1GiB")?;
    assert_eq!(said, "limited: changes are recorded\nthey are kept for 7days, up to 1.0 GiB\n");
    assert_eq!(http.ok(line, "").await?, json!({ "keep_seconds": 604_800, "keep_bytes": 1 << 30 }));
    Ok(())
}

/// No write follows, so the expired changes are still stored. Consumers must not get them.
#[tokio::test(flavor = "multi_thread")]
async fn expired_changes_are_not_served() -> Result<()> {
    let (_cluster, mut http) = database("expired", "CREATE TABLE t(n)").await?;
    let line = "PUT /db/expired/changes";
    http.ok(line, "").await?;
    let start = Events::open(&mut http, "expired", "now").await?.id;
    let resume = format!("GET /db/expired/changes?after={start}");
    http.rows("expired", "INSERT INTO t SELECT value FROM generate_series(1, 100)").await?;

    // The limit counts the bytes after a change, and a change has about 80 bytes.
    http.ok(line, json!({ "keep_bytes": 200 })).await?;
    http.send(&resume, "").await?.refuses(410, "CHANGES_FORGOTTEN")?;
    let mut events = Events::open(&mut http, "expired", "oldest").await?;
    for n in 98..=100 {
        assert_eq!(events.next().await?.context("an event")?["after"]["n"], n);
    }

    http.ok(line, json!({ "keep_bytes": 1 << 20, "keep_seconds": 0 })).await?;
    wait_for("all changes to expire", async || {
        Ok((Events::open(&mut http, "expired", "oldest").await?.id == events.id).then_some(()))
    })
    .await?;
    http.send(&resume, "").await?.refuses(410, "CHANGES_FORGOTTEN")?;
    // A consumer that has missed nothing can still resume.
    Events::open(&mut http, "expired", &events.id).await.map(drop)
}

/// A client puts into the URL what belongs elsewhere. The request must not run without it.
#[tokio::test(flavor = "multi_thread")]
async fn an_option_that_would_be_ignored_is_refused_unless_harmless() -> Result<()> {
    let (_cluster, mut http) = database("options", "CREATE TABLE t(n)").await?;
    for (line, advice) in [
        ("PUT /db/options/changes?keep=7d", "keep_seconds"),
        ("PUT /db/options/changes?_=1&Keep-Bytes=5", "keep_bytes"),
        ("GET /db/options/changes?since=0", "?after="),
        ("DELETE /db/options?dry_run", "is executed"),
        ("POST /db/options/query?dry_run", "as JSON in the body"),
        ("POST /db/options/query?expect_changes=1", "as JSON in the body"),
        ("PUT /users/ann?role=read", "roles"),
        ("POST /users/ann/tokens?valid_for=1h", "valid_for_seconds"),
        ("POST /db/options/query?idempotency_key=1", "Idempotency-Key"),
        ("POST /v2/pipeline?db=options", "/db/NAME/"),
    ] {
        let reply = http.send(line, "").await?;
        reply.refuses(400, "BAD_REQUEST").context(line)?;
        ensure!(reply.text().contains(advice), "{line}: {}", reply.text());
    }
    http.send("GET /db/options/changes", "").await?.refuses(409, "CHANGES_OFF")?;
    let harmless = "_=17&t=1&nocache&cb=x&utm_source=y";
    http.ok(&format!("PUT /db/options/changes?{harmless}"), "").await?;
    http.ok(&format!("POST /db/options/query?{harmless}"), "INSERT INTO t VALUES(1)").await?;
    let mut events = Events::open(&mut http, "options", &format!("oldest&{harmless}")).await?;
    assert_eq!(events.next().await?.context("an event")?["after"]["n"], 1);
    let after = format!("0&lastEventId={}", events.id);
    let resumed = Events::open(&mut http, "options", &after);
    assert_eq!(resumed.await?.id, events.id);
    Ok(())
}

/// A consumer connects just after the leader has died, and is served after the election. Without a
/// quorum, an EventSource is told to retry: after a 503 it would give up.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_consumer_outlasts_the_loss_of_leaders() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let (leader, other) = (cluster.wait_for_leader().await?, follower(&cluster).await?);
    let mut http = Http::plain(cluster.address(other));
    http.create("shop", "CREATE TABLE t(n)").await?;
    http.ok("PUT /db/shop/changes", "").await?;
    cluster.kill(leader)?;
    let mut events = Events::open(&mut http, "shop", "now").await?;
    http.rows("shop", "INSERT INTO t VALUES(1)").await?;
    assert_eq!(events.next().await?.context("an event")?["after"]["n"], 1);

    cluster.kill(cluster.running().into_iter().find(|id| *id != other).context("a third node")?)?;
    let mut browser = Http::plain(cluster.address(other)).with("accept", "text/event-stream");
    let line = "GET /db/shop/changes";
    let (plain, retry) = tokio::try_join!(http.send(line, ""), browser.send(line, ""))?;
    plain.refuses(503, "NOT_LEADER")?;
    assert_eq!(retry.status, 200);
    assert_eq!(retry.headers["content-type"], "text/event-stream");
    let text = retry.text();
    ensure!(text.starts_with("retry: 1000\n: ") && text.contains("NOT_LEADER"), "{text}");
    ensure!(!text.contains("\n\n"), "an empty line would clear the last id: {text}");
    Ok(())
}

/// Four different requests take all slots of a follower. The operator can still work, sees each
/// request, and ends it.
#[tokio::test(flavor = "multi_thread")]
async fn a_full_node_serves_its_operator_and_lists_its_clients() -> Result<()> {
    let options =
        Options::new(3).set("limits.connections", "4").set("limits.connections_per_address", "4");
    let cluster = Cluster::start_with(options).await?;
    let node = follower(&cluster).await?;
    let client = || Http::plain(cluster.address(node));
    let mut http = client();
    http.create("shop", "CREATE TABLE t(n)").await?;
    http.ok("PUT /db/shop/changes", "").await?;

    let mut events = Events::open(&mut client(), "shop", "now").await?;
    let endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) \
                   SELECT zeroblob(100000) FROM n";
    let unread = client().begin("POST /db/shop/query", Bytes::from(endless)).await?;
    assert_eq!(unread.status(), 200);
    let mut unfinished = Vec::new();
    for line in ["POST /db/shop/v2/pipeline", "PUT /db/copy/file"] {
        let mut stream = TcpStream::connect(cluster.address(node)).await?;
        let head = format!("{line} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 4096\r\n\r\n");
        stream.write_all(head.as_bytes()).await?;
        unfinished.push(stream);
    }
    let servers = format!("--server {}", cluster.servers());
    let list = || -> Result<Vec<Value>> {
        let lines = quire(&format!("sessions --json --node {node} {servers}"))?;
        let all =
            lines.lines().map(serde_json::from_str::<Value>).collect::<Result<Vec<_>, _>>()?;
        Ok(all.into_iter().filter(|it| it.to_string().contains(" /db/")).collect())
    };
    let listed = wait_for("four sessions", async || Ok(Some(list()?).filter(|it| it.len() == 4)));
    let listed = listed.await?;
    ensure!(listed.iter().any(|it| it["statement"] == "GET /db/shop/changes"), "{listed:?}");
    for line in ["POST /db/shop/query", "POST /db/shop/v2/pipeline", "POST /db/shop/v3/cursor"] {
        http.send(line, "SELECT 1").await?.refuses(503, "TOO_MANY_CLIENTS")?;
    }

    http.ok("PUT /users/ann", json!({ "roles": { "shop": "read" } })).await?;
    http.ok("POST /users/ann/tokens", "").await?;
    http.ok("PUT /db/shop/changes", json!({ "keep_seconds": 60 })).await?;
    control(cluster.dir(node), "user add bob --role shop=read")?;

    for session in &listed {
        ensure!(session["from"].as_str().is_some_and(|it| it.contains("127.0.0.1:")), "{session}");
        let name = session["session"].as_str().context("a name")?;
        quire(&format!("sessions end {name} {servers}"))?;
    }
    assert_eq!(events.next().await?, None);
    assert_eq!(list()?, Vec::<Value>::new());

    // All slots are free again. Once they are taken, the control socket still runs SQL.
    drop(unread);
    let leader = cluster.wait_for_leader().await?;
    let mut consumers = Vec::new();
    for id in [node, leader].repeat(4) {
        let mut http = Http::plain(cluster.address(id));
        let open = async || Ok(Events::open(&mut http, "shop", "now").await.ok());
        consumers.push(wait_for("a free slot", open).await?);
    }
    for id in [node, leader] {
        ensure!(control(cluster.dir(id), "sql shop VALUES(41+1)")?.contains("42"));
    }
    Ok(())
}
