//! All that works at a member also works through each proxy.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use cluster_tests::{Cluster, Options, PATIENCE, free_address, wait_for};
use http_body_util::BodyExt as _;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

use super::super::sockets::Socket;
use super::super::{Events, Secure, execute, logged};
use super::{Program, Proxy};

async fn feeds_arrive(proxy: &Proxy) -> Result<()> {
    let mut http = proxy.http();
    http.create("feed", "CREATE TABLE t(a)").await?;
    http.ok("PUT /db/feed/changes", "").await?;
    let mut changes = Events::open(&mut proxy.http(), "feed", "now").await?;
    http.rows("feed", "INSERT INTO t VALUES('tea')").await?;
    ensure!(changes.next().await?.context("a change")?.to_string().contains("tea"));

    http.ok("PUT /db/feed/logs/orders", "").await?;
    let mut reader = proxy.http().with("accept", "text/event-stream");
    let mut stream = reader.begin("GET /db/feed/logs/orders?after=0", Bytes::new()).await?;
    let events = json!({ "events": [{ "type": "Paid", "data": {} }] });
    http.ok("POST /db/feed/logs/orders", events).await?;
    let mut text = String::new();
    while !text.contains("Paid") {
        let frame = timeout(PATIENCE, stream.frame()).await?.context(text.clone())??;
        text.push_str(&String::from_utf8_lossy(&frame.into_data().unwrap_or_default()));
    }
    Ok(())
}

async fn large_bodies_pass(proxy: &Proxy) -> Result<()> {
    let mut http = proxy.http();
    http.create("large", "CREATE TABLE t(text, noise)").await?;
    let text = "x".repeat(2 << 20);
    let insert = json!({ "sql": "INSERT INTO t VALUES(?, randomblob(2000000))", "args": [text] });
    http.ok("POST /db/large/query", insert).await?;

    for kind in ["backup", "file"] {
        let download = http.send(&format!("GET /db/large/{kind}"), "").await?;
        let upload = http.send_bytes(&format!("PUT /db/{kind}/{kind}"), download.body).await?;
        ensure!(upload.status == 200, "{kind}: {} {}", upload.status, upload.text());
        ensure!(http.rows(kind, "SELECT text FROM t").await? == json!([[text]]));
    }
    Ok(())
}

/// The requests of one transaction reach different members.
async fn transactions_commit(proxy: &Proxy) -> Result<()> {
    proxy.http().create("hrana", "CREATE TABLE t(a)").await?;
    let token = Some(proxy.token.as_str());
    let mut socket = Socket::open(&proxy.http(), "hrana", token).await?;
    socket.open_stream(1).await?;

    let statements = ["BEGIN", "INSERT INTO t VALUES(1)", "INSERT INTO t VALUES(2)", "COMMIT"];
    let mut baton = Value::Null;
    for sql in statements {
        assert_eq!(socket.rows(1, "SELECT a FROM t").await?, "");
        let body = json!({ "baton": baton, "requests": [execute(sql)] });
        let mut answer = proxy.http().ok("POST /db/hrana/v3/pipeline", body).await?;
        // With a `base_url`, the client would go around the proxy.
        ensure!(answer["results"][0]["type"] == "ok" && answer["base_url"].is_null(), "{answer}");
        baton = answer["baton"].take();
    }

    for sql in statements {
        socket.rows(1, sql).await?;
    }
    assert_eq!(socket.rows(1, "SELECT a FROM t").await?, "1 2 1 2");
    Ok(())
}

async fn other_pages_are_refused(proxy: &Proxy) -> Result<()> {
    for origin in ["https://evil.example", "https://localhost:7"] {
        let mut page = proxy.http().with("origin", origin);
        page.send("PUT /db/evil", "").await?.refuses(403, "REFUSED")?;
        ensure!(Socket::connect(&page, "main").await.is_err());
    }

    // This page has pointed its own name at the proxy.
    let mut page = proxy.http().with("host", "evil.example").with("sec-fetch-site", "same-origin");
    if proxy.token.is_empty() {
        page.send("GET /db", "").await?.refuses(421, "REFUSED")?;
    }
    page.set("origin", "https://evil.example");
    page.send("PUT /db/evil", "").await?.refuses(403, "REFUSED")
}

async fn run_javascript(proxy: &Proxy, arguments: &[&str]) -> Result<()> {
    let mut node = Command::new("node");
    node.args(arguments).current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/javascript"));
    node.envs(["NODE_EXTRA_CA_CERTS", "SSL_CERT_FILE"].map(|name| (name, proxy.certificate())));
    node.env("QUIRE_TEST_TOKEN", &proxy.token).kill_on_drop(true);
    ensure!(timeout(5 * PATIENCE, node.status()).await??.success(), "{arguments:?}");
    Ok(())
}

async fn all_works(proxy: &Proxy, prefix: &str) -> Result<()> {
    wait_for("a member", async || Ok(proxy.http().ok("GET /db", "").await.ok())).await?;
    feeds_arrive(proxy).await?;
    large_bodies_pass(proxy).await?;
    transactions_commit(proxy).await?;
    other_pages_are_refused(proxy).await?;

    let url = proxy.url() + prefix;
    proxy.http().ok("PUT /db/replica", "").await?;
    run_javascript(proxy, &["replicas.mjs", &format!("{url}/db/replica/"), "two-clients"]).await?;

    if prefix.is_empty() {
        return run_javascript(proxy, &["console/proxied.mjs", &url]).await;
    }
    let login = format!("http://{}{prefix}", free_address()?);
    run_javascript(proxy, &["console/proxied.mjs", &login, &proxy.url()]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn all_works_with_plain_members() -> Result<()> {
    for program in Program::ALL {
        let cluster = Cluster::start(3).await?;
        let proxy = Proxy::before_plain(program, &cluster.addresses()).await?;
        all_works(&proxy, "").await.context(format!("{program:?}"))?;
    }
    Ok(())
}

/// The proxies' health checks must also leave no warning in the members' logs.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn all_works_with_secure_members_a_prefix_and_a_login() -> Result<()> {
    for program in Program::ALL {
        let secure = Secure::start(Options::new(3)).await?;
        secure.user("known", json!({ "*": "read" })).await?;
        let proxy = Proxy::before_secure(program, &secure).await?;
        all_works(&proxy, "/quire").await.context(format!("{program:?}"))?;
        for id in secure.cluster.all() {
            ensure!(!secure.cluster.log(id).contains("TLS failed:"), "{program:?}");
        }
    }
    Ok(())
}

/// An operator keeps nginx's defaults, which buffer answers and replace `Host`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn feeds_and_the_console_work_with_the_defaults_of_nginx() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let member = cluster.address(1);
    let text = format!(
        "server {{ listen 443 ssl; ssl_certificate site.pem; ssl_certificate_key site.pem;
         location / {{ proxy_pass http://{member}; proxy_http_version 1.1; }} }}"
    );
    let proxy = Proxy::start(Program::Nginx, &text).await?;
    feeds_arrive(&proxy).await?;
    run_javascript(&proxy, &["console/proxied.mjs", &proxy.url()]).await
}

/// A health check leaves during its handshake. Only a handshake that is wrong deserves a warning.
#[tokio::test(flavor = "multi_thread")]
async fn a_health_check_that_leaves_causes_no_warning() -> Result<()> {
    let secure = Secure::start(Options::new(1)).await?;
    let unfinished = [0x16, 3, 1, 1, 0, 1, 0, 0, 252];
    let empty_hello = [0x16, 3, 1, 0, 4, 1, 0, 0, 0];
    for hello in [unfinished, empty_hello] {
        let mut stream = TcpStream::connect(secure.cluster.address(1)).await?;
        stream.write_all(&hello).await?;
        stream.shutdown().await?;
        timeout(PATIENCE, stream.read_to_end(&mut Vec::new())).await??;
    }
    logged(&secure.cluster, 1, "TLS failed: received corrupt").await?;
    assert_eq!(secure.cluster.log(1).matches("TLS failed").count(), 1);
    Ok(())
}
