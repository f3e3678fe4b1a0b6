//! Restores and roles.

use anyhow::{Result, ensure};
use cluster_tests::Cluster;
use serde_json::json;

use super::{Api, has, one, same, text};

/// An operator restores a backup, and the log grows beyond its old end. A reader that has seen a
/// lost event must learn that. A reader that has not must go on.
pub(super) async fn restore(cluster: &Cluster, api: &Api) -> Result<()> {
    let (name, file) = (api.database.as_str(), cluster.scratch("events.db"));
    let quire = |words: &[&str]| {
        let output = cluster.quire(words)?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    };
    api.ok("PUT logs/orders", "").await?;
    let kept = api.append("Kept").await?;
    quire(&["dump", name, &file])?;
    let lost = api.append("Lost").await?;
    let owner = api.ok("POST leases/mailer", "").await?;
    let mut stream = api.follow(&format!("orders?after={kept}")).await?;
    stream.until("message").await?;
    quire(&["import", "--replace", name, &file])?;

    let read = format!("GET logs/orders?after={lost}");
    same(&api.fails(&read, "", "410 REWOUND").await?["head"], &json!(1))?;
    let (second, third) = (api.append("New").await?, api.append("New").await?);
    while let Some((name, data)) = stream.read().await? {
        ensure!(name != "message", "the stream went on after a restore: {data}");
    }
    for node in cluster.all() {
        let api = api.at(cluster, node);
        same(&api.fails(&read, "", "410 REWOUND").await?["head"], &json!(3))?;
        let follower = api.with("accept", "text/event-stream").with("last-event-id", &lost);
        follower.fails("GET logs/orders", "", "410 REWOUND").await?;
    }
    let mut body = one("Decided");
    body["none_since"] = json!([{ "query": [{ "types": ["Closed"] }], "after": lost }]);
    api.fails("POST logs/orders", body, "410 REWOUND").await?;
    let save = json!({ "from": "0", "to": lost });
    api.fails("PUT checkpoints/mailer?log=orders", &save, "410 REWOUND").await?;

    // Without its log, a checkpoint takes the lost position. Its reader gets the mark back.
    api.ok("PUT checkpoints/mailer", &save).await?;
    for load in ["GET checkpoints/mailer", "GET checkpoints/mailer?log=orders"] {
        same(text(&api.ok(load, "").await?["position"])?, lost.as_str())?;
    }
    api.ok("PUT checkpoints/mailer", json!({ "from": lost, "to": second })).await?;
    let stale = json!({ "from": lost, "to": third });
    api.fails("PUT checkpoints/mailer", &stale, "409 CHECKPOINT_MOVED").await?;
    api.fails("PUT checkpoints/mailer?log=orders", &stale, "410 REWOUND").await?;
    api.ok("PUT checkpoints/mailer?log=orders", json!({ "from": second, "to": third })).await?;

    let successor = api.ok("POST leases/mailer", "").await?;
    ensure!(successor["number"].as_u64() > owner["number"].as_u64(), "{owner} {successor}");
    api.fails("PUT leases/mailer", json!({ "fence": owner["fence"] }), "409 FENCED").await?;
    same(api.numbers(&format!("after={kept}")).await?, [2, 3])?;
    same(api.numbers("after=2").await?, [3])
}

/// The routes run with the caller's role, also when a follower forwards them.
pub(super) async fn roles(cluster: &Cluster, api: &Api) -> Result<()> {
    let user = async |role: &str| {
        let roles = json!({ "roles": { "roles": role } });
        api.ok(&format!("PUT /users/may_{role}"), roles).await?;
        let token = api.ok(&format!("POST /users/may_{role}/tokens"), "").await?;
        anyhow::Ok(api.with("authorization", &format!("Bearer {}", text(&token["token"])?)))
    };
    let (reader, writer, owner) =
        (user("read").await?, user("write").await?, user("schema").await?);
    api.ok("PUT /access", json!({ "access": "users" })).await?;
    for node in cluster.all() {
        let stranger = api.at(cluster, node);
        cluster_tests::wait_for("access control", async || {
            Ok((stranger.send("GET /version", "").await?.status == 401).then_some(()))
        })
        .await?;
    }

    writer.fails("PUT logs/orders", "", "403").await?;
    same(reader.ok("GET logs", "").await?, json!({ "logs": [] }))?;
    owner.ok("PUT logs/first", "").await?;
    reader.fails("PUT logs/orders", "", "403 FORBIDDEN").await?;
    writer.ok("PUT logs/orders", "").await?;
    writer.append("Placed").await?;
    reader.fails("POST logs/orders", one("Forged"), "403 FORBIDDEN").await?;
    reader.fails("POST leases/mailer", "", "403 FORBIDDEN").await?;
    reader.fails("PUT checkpoints/mailer", json!({ "from": 0, "to": 1 }), "403 FORBIDDEN").await?;
    api.fails("GET logs/orders", "", "401 UNAUTHORIZED").await?;
    reader.fails("GET /db/creation/logs/orders", "", "403 FORBIDDEN").await?;
    same(reader.numbers("").await?, [1])?;
    reader.follow("orders").await?.until("message").await?;

    let save = json!({ "from": 0, "to": 1, "sql": [{ "sql": "CREATE TABLE mine(n)" }] });
    writer.fails("PUT checkpoints/mailer", &save, "403").await?;
    owner.ok("PUT checkpoints/mailer", &save).await?;

    // A key belongs to its user.
    for user in [&writer, &owner] {
        user.with("idempotency-key", "same").append("Paid").await?;
    }
    owner.fails("DELETE logs/orders", "", "403 FORBIDDEN").await?;

    // The name of a checkpoint is only for those who may read its database.
    let metrics = reader.send("GET /metrics?leader", "").await?.text;
    has(&metrics, r#"quire_events_checkpoint_lag{database="other",checkpoint=""}"#)?;
    ensure!(!metrics.contains("mailer"), "{metrics}");
    same(reader.numbers("").await?, [1, 2, 3])
}
