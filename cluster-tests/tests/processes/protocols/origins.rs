//! Requests of web pages. `console` tries the same in a browser.

use anyhow::{Result, ensure};
use cluster_tests::{Cluster, Options};

use super::sockets::Socket;
use super::{Http, control, follower};

const SHOP: &str = "https://shop.example";

/// A shop's page may use the cluster. No other page may, not even with a name that points at the node.
#[tokio::test(flavor = "multi_thread")]
async fn only_listed_pages_and_the_console_get_in() -> Result<()> {
    let options = Options::new(2).set("cors_origins", &format!("{SHOP},*"));
    let cluster = Cluster::start_with(options).await?;
    let node = follower(&cluster).await?;
    let page =
        |origin, host| Http::plain(cluster.address(node)).with("origin", origin).with("host", host);

    let mut shop = page(SHOP, "localhost").with("access-control-request-headers", "authorization");
    let asked = shop.send("OPTIONS /v2/pipeline", "").await?;
    assert_eq!(asked.status, 204);
    assert_eq!(asked.headers["access-control-allow-headers"], "authorization");
    for (sql, status) in [("SELECT 1", 200), ("SELEC", 400)] {
        let reply = shop.send("POST /db/main/query", sql).await?;
        assert_eq!(reply.status, status);
        assert_eq!(reply.headers["access-control-allow-origin"], SHOP);
        assert_eq!(reply.headers["vary"], "origin");
    }
    Socket::open(&shop, "main", None).await?;
    page("http://localhost:7", "localhost:7").rows("main", "SELECT 1").await?;

    for (origin, host) in [
        ("https://shop.example.evil.example", "localhost"),
        ("http://shop.example", "localhost"),
        ("null", "localhost"),
        ("http://localhost:8", "localhost:7"),
        ("http://evil.example:7", "evil.example:7"),
        ("http://192.0.2.1:7", "192.0.2.1:7"),
    ] {
        let mut other = page(origin, host);
        other.send("PUT /db/evil", "").await?.refuses(403, "REFUSED")?;
        let asked = other.send("OPTIONS /v2/pipeline", "").await?;
        ensure!(!asked.headers.contains_key("access-control-allow-origin"), "{origin}");
        ensure!(Socket::connect(&other, "main").await.is_err(), "{origin}");
    }

    // Now `*` counts, and each page needs a token.
    let leader = cluster.wait_for_leader().await?;
    control(cluster.dir(leader), "access on")?;
    let mut any = Http::plain(cluster.address(leader)).with("origin", "https://any.example");
    any.send("GET /db", "").await?.refuses(401, "UNAUTHORIZED")
}

/// A proxy changes `Host`. The browser's word for the same origin then counts, but only for a page
/// with one of the node's names.
#[tokio::test(flavor = "multi_thread")]
async fn the_console_gets_in_through_a_proxy_that_changes_the_host() -> Result<()> {
    let cluster = Cluster::start_with(Options::new(1).set("extra_names", "db.example")).await?;
    let page = |origin, site| {
        Http::plain(cluster.address(1)).with("origin", origin).with("sec-fetch-site", site)
    };
    page("https://db.example:8443", "same-origin").rows("main", "SELECT 1").await?;

    for (origin, site, advice) in [
        ("https://evil.example", "same-origin", "extra_names"),
        ("null", "same-origin", "extra_names"),
        ("https://db.example:8444", "same-site", "pass Host on"),
        ("http://db.example", "cross-site", "pass Host on"),
    ] {
        let reply = page(origin, site).send("PUT /db/evil", "").await?;
        reply.refuses(403, "REFUSED")?;
        ensure!(reply.text().contains(advice), "{origin}: {}", reply.text());
    }

    // The console sends cookies, so the usual challenge would open the browser's own dialog.
    control(cluster.dir(1), "access on")?;
    for (sender, scheme) in [("quire-console", "Bearer"), ("XMLHttpRequest", "Basic")] {
        let mut http = Http::plain(cluster.address(1)).with("x-requested-with", sender);
        let reply = http.send("GET /db", "").await?;
        ensure!(reply.headers["www-authenticate"].to_str()?.starts_with(scheme));
    }
    Ok(())
}
