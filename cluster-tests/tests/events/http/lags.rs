//! The list of checkpoints, and the metrics of their lag.

use anyhow::{Result, ensure};
use cluster_tests::{Cluster, Options, wait_for};
use quire_events::consumer::Consumer;
use quire_events::log::Log;
use serde_json::json;

use super::logs::database;
use super::{Api, encode, has, quire, same};

/// An operator asks how far the consumers are behind. No lag is guessed.
pub(super) async fn listed(cluster: &Cluster, api: &Api) -> Result<()> {
    same(api.ok("GET checkpoints", "").await?, json!({ "checkpoints": [], "next": null }))?;
    api.ok("PUT logs/orders", "").await?;
    let first = api.append("Placed").await?;
    api.append("Paid").await?;
    api.append("Sent").await?;
    for name in ["mailer?log=orders", "mailer?part=eu", "zombie?log=orders"] {
        api.ok(&format!("PUT checkpoints/{name}"), json!({ "from": 0, "to": first })).await?;
    }
    let by_hand = "UPDATE ev_checkpoint SET position = 9 WHERE name = 'zombie'; \
        INSERT INTO ev_checkpoint(name, part) VALUES('snapshot:1:a', '1'), ('snapshot:1:a', '2'), \
        ('projection requests', '1'), ('projection:1:sums', '')";
    api.ok("POST query", by_hand).await?;

    // The second consumer reads a log of the same name in another database.
    let db = database(cluster, api)?;
    let feed = Log::open(db.clone(), "orders").await?.feed();
    let foreign = "1-0123456789abcdef";
    for (name, position) in [("here", first.as_str()), ("there", foreign)] {
        Consumer::new(feed.clone(), db.clone(), name).seek(position.parse()?).await?;
    }

    let mailer = json!({
        "name": "mailer", "part": "", "kind": "log", "log": "orders",
        "position": first, "head": 3, "lag": 2, "status": "ok",
    });
    let page = json!({ "checkpoints": [mailer], "next": { "after": "mailer", "after_part": "" } });
    same(api.ok("GET checkpoints?limit=1", "").await?, page)?;
    let page = api.ok("GET checkpoints?limit=1&after=mailer&after_part=eu", "").await?;
    same(&page["checkpoints"][0]["name"], "reactor:here")?;
    api.fails("GET checkpoints?log=orders", "", "400").await?;

    let said = quire(cluster, api, "events checkpoints DB --mode csv", 0)?.replace('"', "");
    let wanted = [
        "name,part,log,position,head,lag,status",
        &format!("mailer,,orders,{first},3,2,ok"),
        &format!("mailer,eu,,{first},,,unknown_log"),
        &format!("reactor:here,,orders,{first},3,2,ok"),
        &format!("reactor:there,,,{foreign},,,unknown_log"),
        "zombie,,orders,9,3,,lost",
    ];
    same(said.lines().collect::<Vec<_>>(), wanted)?;
    let said = quire(cluster, api, "projections list DB --mode csv", 0)?;
    has(&said, "here,orders,,1,3,1,2,0")?;
    has(&said, "there,orders,,1,,1,,0")
}

/// Returns the leader's metrics once it has measured all databases.
async fn metrics(api: &Api) -> Result<String> {
    wait_for("all lags", async || {
        let page = api.send("GET /metrics?leader", "").await?.text;
        Ok(page.contains("\nquire_events_unmeasured_databases 0").then_some(page))
    })
    .await
}

/// The lag of a dead consumer grows with each append. Its name cannot break the page.
pub(super) async fn measured(_: &Cluster, api: &Api) -> Result<()> {
    const LAG: &str = r#"quire_events_checkpoint_lag{database="measured",checkpoint="a\"\\\nb"}"#;
    api.ok("PUT logs/orders", "").await?;
    let save = format!("PUT checkpoints/{}?log=orders", encode("a\"\\\nb"));
    api.ok(&save, json!({ "from": 0, "to": api.append("Placed").await? })).await?;
    has(&metrics(api).await?, &format!("{LAG} 0"))?;
    api.append("Paid").await?;
    has(&metrics(api).await?, &format!("{LAG} 1"))?;

    api.ok("DELETE logs/orders", "").await?;
    let page = metrics(api).await?;
    ensure!(!page.contains(LAG), "{page}");
    has(&page, r#"quire_events_checkpoints_without_lag{database="measured",reason="dropped"} 1"#)
}

/// Each of many tenants has a consumer. One scrape neither reads nor shows all of them, but the
/// one that lags is found.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn many_databases_take_turns_and_share_the_series() -> Result<()> {
    let cluster = Cluster::start_with(Options::new(1).set("limits.databases", "1000")).await?;
    for tenant in 1..=250 {
        let api = Api::new(&cluster, 1, &format!("t_{tenant}"));
        api.ok("PUT ", "").await?;
        api.ok("PUT logs/orders", "").await?;
        api.ok("PUT checkpoints/mailer?log=orders", json!({ "from": 0, "to": 0 })).await?;
    }
    let api = Api::new(&cluster, 1, "t_250");
    api.append("Placed").await?;

    let first = api.send("GET /metrics", "").await?.text;
    ensure!(!first.contains("\nquire_events_unmeasured_databases 0"), "{first}");
    let page = metrics(&api).await?;
    same(page.matches("quire_events_checkpoint_lag{").count(), 100)?;
    has(&page, r#"{database="t_250",checkpoint="mailer"} 1"#)
}
