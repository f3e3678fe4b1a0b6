//! Strangers and clients attack the HTTP and TLS servers, while an ordinary client works.

use anyhow::{Result, ensure};
use cluster_tests::{Options, PATIENCE};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::query::MANY;
use super::{Secure, execute};

/// Growth of a node's memory that counts as bounded.
const GROWTH_BYTES_MAX: u64 = 300 << 20;

async fn sent(secure: &Secure, bytes: &[u8]) -> Result<TcpStream> {
    let mut stream = TcpStream::connect(secure.cluster.address(1)).await?;
    // The node may close the connection before it has all bytes.
    let _ = timeout(PATIENCE, stream.write_all(bytes)).await?;
    Ok(stream)
}

/// Returns what the node says until it closes the connection.
async fn answer(mut stream: TcpStream) -> Result<String> {
    let mut bytes = Vec::new();
    let _ = timeout(PATIENCE, stream.read_to_end(&mut bytes)).await?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// A new client, with a new TLS handshake, writes and reads.
async fn is_served(secure: &Secure) -> Result<()> {
    let mut http = secure.http(1, &secure.admin)?;
    http.rows("shop", "INSERT INTO t VALUES(1); SELECT count(*) FROM t").await?;
    http.ok("GET /readyz", "").await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn others_are_served_during_each_attack() -> Result<()> {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?;
    let secure =
        Secure::start(Options::new(1).set("timeouts.frame", "2s").set("limits.memory", "256MiB"))
            .await?;
    let mut admin = secure.as_admin().await?;
    admin.create("shop", "CREATE TABLE t(n)").await?;
    let before = secure.cluster.memory_bytes(1, "VmHWM")?;
    let post = |headers: &str| {
        format!("POST /db/shop/query HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{headers}\r\n")
    };
    let bearer = format!("Authorization: Bearer {}\r\n", secure.admin);

    // Each start of a request, and then silence. The node ends each of them by itself.
    let slow_body = post(&format!("{bearer}Content-Length: 1000\r\n")) + "SELECT";
    let starts: [&[u8]; 6] = [
        b"",
        b"GET / HTTP/1.1\r\nHo",
        b"\x16\x03\x01\x20\0\x01\0\x1f\xfc",
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
        b"QUIRE",
        slow_body.as_bytes(),
    ];
    let mut slow = Vec::new();
    for start in starts.iter().cycle().take(600) {
        slow.push(sent(&secure, start).await?);
    }
    is_served(&secure).await?;

    let huge_header = post(&format!("X: {}\r\n", "x".repeat(200_000)));
    let said = answer(sent(&secure, huge_header.as_bytes()).await?).await?;
    ensure!(said.is_empty() || said.starts_with("HTTP/1.1 431"), "{said}");
    for (request, words) in [
        (post("Content-Length: 60000000\r\n"), "HTTP/1.1 401"),
        (post(&format!("{bearer}Content-Length: 99000000000\r\n")), "HTTP/1.1 413"),
        (
            post(&format!("{bearer}Content-Encoding: gzip\r\nContent-Length: 1000000\r\n")),
            "HTTP/1.1 415",
        ),
        (
            post(
                "Quire-Caller: {\"proof\":{\"Trusted\":\"x\"},\"from\":\"\",\
                 \"is_exposed\":false}\r\n",
            ),
            "HTTP/1.1 401",
        ),
        ("QUIREVIA\x0e127.0.0.1:9001".to_owned(), "This is Quire."),
        ("*1\r\n$4\r\nPING\r\n".to_owned(), "This port speaks HTTP and the dqlite protocol"),
    ] {
        let said = answer(sent(&secure, request.as_bytes()).await?).await?;
        ensure!(said.contains(words), "{request}: {said}");
    }
    let deep = format!("{{\"requests\":[],\"x\":{}", "[".repeat(1_000_000));
    admin.send("POST /db/shop/v2/pipeline", deep).await?.refuses(400, "BAD_REQUEST")?;
    // Each small item would become a large value in memory.
    let wide = format!("{{\"sql\":\"SELECT 1\",\"args\":[{}1]}}", "1,".repeat(10_000_000));
    admin.send("POST /db/shop/query", wide).await?.refuses(503, "SQLITE_NOMEM")?;

    // A client holds the write slot, and does not read its answer.
    let requests =
        [execute("BEGIN IMMEDIATE"), execute(&format!("{MANY} SELECT i, zeroblob(300) FROM n"))];
    let body = json!({ "requests": requests }).to_string();
    let _unread = admin.begin("POST /db/shop/v2/pipeline", body.into()).await?;
    is_served(&secure).await?;
    futures::future::try_join_all(slow.into_iter().map(answer)).await?;

    let mut many = Vec::new();
    for start in starts[..4].iter().cycle().take(10_000) {
        many.push(sent(&secure, start).await?);
        if many.len().is_multiple_of(1000) {
            is_served(&secure).await?;
        }
    }
    let grown = secure.cluster.memory_bytes(1, "VmHWM")? - before;
    ensure!(grown < GROWTH_BYTES_MAX, "the node grew by {grown} bytes");
    let log = secure.cluster.log(1);
    ensure!(!log.contains("panic") && log.lines().count() < 100, "{log}");
    Ok(())
}
