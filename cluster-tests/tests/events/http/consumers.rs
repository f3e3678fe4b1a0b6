//! Streams, checkpoints and leases.

use anyhow::{Result, ensure};
use cluster_tests::{Cluster, wait_for};
use quire_events::checkpoint::{Checkpoint, Progress};
use serde_json::{Value, json};

use super::logs::database;
use super::{Api, encode, number, one, same, text};

/// A follower loses its connection, and continues at another member. It gets each event once.
pub(super) async fn streams(cluster: &Cluster, api: &Api) -> Result<()> {
    api.ok("PUT logs/orders", "").await?;
    let placed = api.append("Placed").await?;
    let mut stream = api.follow("orders?type=Placed").await?;
    same(stream.id.as_str(), "0")?;
    same(text(&stream.until("message").await?["position"])?, placed.as_str())?;
    same(&stream.id, &placed)?;
    stream.until("caught-up").await?;
    let paid = api.append("Paid").await?;
    let event = stream.next().await?;
    // A new connection may report the same position as `caught-up`.
    if stream.resumes == 0 {
        same(event, ("progress".to_owned(), json!({})))?;
    }
    same(&stream.id, &paid)?;

    let mut last = stream.id;
    for node in cluster.all() {
        let missed = api.append("Placed").await?;
        let resumed = api.at(cluster, node).with("last-event-id", &last);
        let mut stream = resumed.follow("orders?after=0").await?;
        same(text(&stream.until("message").await?["position"])?, missed)?;
        last = api.append("Placed").await?;
        same(text(&stream.until("message").await?["position"])?, last.as_str())?;
    }
    same(api.follow("orders?after=now").await?.id, last)?;
    let follower = api.with("accept", "text/event-stream");
    follower.fails("GET logs/typo", "", "404 NO_LOG").await?;
    follower.fails("GET logs/orders?after=99", "", "410 REWOUND").await.map(drop)
}

/// A consumer adds events to a table, and repeats requests. The table counts each event once.
pub(super) async fn checkpoints(_: &Cluster, api: &Api) -> Result<()> {
    const SAVE: &str = "PUT checkpoints/sum?log=orders";
    const ADD: &str = "UPDATE total SET n = n + ?";
    api.ok("PUT logs/orders", "").await?;
    api.ok("POST query", "CREATE TABLE total(n CHECK(n < 100)); INSERT INTO total VALUES(0)")
        .await?;
    let (first, second) = (api.append("Placed").await?, api.append("Paid").await?);
    let empty = json!({ "position": "0", "state": null });
    same(&api.ok("GET checkpoints/sum", "").await?, &empty)?;

    let step = |from: &str, to: &str, more: Value| {
        let sql = json!([{ "sql": ADD, "args": [5], "changes": 1 }, more]);
        json!({ "from": from, "to": to, "state": { "last": to }, "sql": sql })
    };
    let add = |n: u64| json!({ "sql": ADD, "args": [n] });
    let keyed = api.with("idempotency-key", "step-1");
    for _ in 0..2 {
        same(keyed.ok(SAVE, step("0", &first, add(1))).await?, json!({}))?;
    }
    keyed.fails(SAVE, step(&first, &second, add(1)), "422 KEY_INVALID").await?;
    api.fails(SAVE, step("0", &first, add(1)), "409 CHECKPOINT_MOVED").await?;
    api.fails(SAVE, step(&first, &first, add(1)), "400").await?;
    for (statement, error) in [
        (json!({ "sql": "DELETE FROM total WHERE n < 0", "changes": 1 }), "409 CONDITION_FAILED"),
        (add(100), "409 SQLITE_CONSTRAINT"),
        (json!({ "sql": "UPDATE typo SET n = 1" }), "400 SQLITE_ERROR"),
        (json!({ "sql": "COMMIT" }), "400"),
    ] {
        api.fails(SAVE, step(&first, &second, statement), error).await?;
    }
    same(&api.ok("POST query", "SELECT n FROM total").await?["rows"], &json!([[6]]))?;
    let saved = json!({ "position": first, "state": { "last": first } });
    same(api.ok("GET checkpoints/sum?log=orders", "").await?, saved)?;
    same(&api.ok("GET checkpoints/sum", "").await?["position"], &json!(first))?;
    api.fails("GET checkpoints/sum?log=typo", "", "404 NO_LOG").await?;

    let part = format!("checkpoints/sum?part={}", encode("eu/1"));
    api.ok(&format!("PUT {part}"), json!({ "from": 0, "to": 2 })).await?;
    // Without SQL, a checkpoint may move back.
    api.ok(&format!("PUT {part}"), json!({ "from": 2, "to": 1 })).await?;
    api.ok("DELETE checkpoints/sum", "").await?;
    same(&api.ok("GET checkpoints/sum", "").await?, &empty)?;
    same(number(&api.ok(&format!("GET {part}"), "").await?["position"])?, 1)?;

    let own = format!("checkpoints/{}", encode("conductor:system"));
    api.fails(&format!("PUT {own}"), json!({ "from": 0, "to": 1 }), "400").await?;
    api.fails(&format!("DELETE {own}"), "", "400").await.map(drop)
}

/// Programs that know only numbers move a checkpoint too. A mark stays only with its own number.
pub(super) async fn marks(cluster: &Cluster, api: &Api) -> Result<()> {
    const LOAD: &str = "GET checkpoints/sum";
    const SAVE: &str = "PUT checkpoints/sum";
    api.ok("PUT logs/orders", "").await?;
    let (first, second) = (api.append("Placed").await?, api.append("Paid").await?);
    api.ok(SAVE, json!({ "from": 0, "to": first })).await?;
    let (db, checkpoint) = (database(cluster, api)?, Checkpoint::new("sum", ""));
    same(checkpoint.load(&*db).await?, Progress { position: 1, state: None })?;
    for (from, position, wanted) in [(1, 1, first.as_str()), (1, 2, "2"), (2, 1, "1")] {
        checkpoint.save(&*db, from, Progress { position, state: None }, None).await?;
        same(text(&api.ok(LOAD, "").await?["position"])?, wanted)?;
    }
    api.ok(SAVE, json!({ "from": first, "to": second })).await?;
    api.ok("POST query", "UPDATE ev_checkpoint SET position = 1").await?;
    same(text(&api.ok(LOAD, "").await?["position"])?, "1")?;
    same(&api.ok("GET checkpoints/sum?log=orders", "").await?["position"], &json!(first))?;
    api.ok(SAVE, json!({ "from": first, "to": second })).await.map(drop)
}

/// A worker pauses for longer than its lease, and another takes over. The first can write nothing.
pub(super) async fn leases(_: &Cluster, api: &Api) -> Result<()> {
    let name = "mail/eu.1";
    let [take, renew, release] =
        ["POST", "PUT", "DELETE"].map(|method| format!("{method} leases/{}", encode(name)));
    api.ok("PUT logs/orders", "").await?;
    let (keyed, long) = (api.with("idempotency-key", "take-1"), json!({ "ttl_seconds": 600 }));
    let old = keyed.ok(&take, &long).await?;
    same(&keyed.ok(&take, &long).await?, &old)?;
    api.fails(&take, &long, "409 LEASE_HELD").await?;
    let listed = &api.ok("GET leases", "").await?["leases"][0];
    same((&listed["name"], &listed["number"]), (&json!(name), &old["number"]))?;
    let left = listed["expires_in_seconds"].as_f64();
    ensure!(left.is_some_and(|left| left > 300.0 && left <= 600.0), "{listed}");

    let append = |owner: &Value| {
        let mut body = one("Mailed");
        body["fence"] = owner["fence"].clone();
        body
    };
    let save = |owner: &Value| json!({ "from": 0, "to": 1, "fence": owner["fence"] });
    let token = |owner: &Value| json!({ "fence": owner["fence"] });
    api.ok("POST logs/orders", append(&old)).await?;
    api.ok(&renew, json!({ "fence": old["fence"], "ttl_seconds": 1 })).await?;
    let new = wait_for("the lease to expire", async || {
        let reply = api.send(&take, &long).await?;
        Ok(serde_json::from_str::<Value>(&reply.text).ok().filter(|_| reply.status == 200))
    })
    .await?;
    ensure!(new["number"].as_u64() > old["number"].as_u64(), "{old} {new}");
    api.fails("POST logs/orders", append(&old), "409 FENCED").await?;
    api.fails("PUT checkpoints/mail", save(&old), "409 FENCED").await?;
    api.fails(&renew, token(&old), "409 FENCED").await?;
    api.ok(&release, token(&old)).await?;
    api.fails(&take, &long, "409 LEASE_HELD").await?;

    api.ok("PUT checkpoints/mail", save(&new)).await?;
    api.fails("PUT leases/other", token(&new), "4").await?;
    api.ok(&release, token(&new)).await?;
    api.fails("POST logs/orders", append(&new), "409 FENCED").await?;
    same(api.ok("GET leases", "").await?, json!({ "leases": [] }))?;
    api.ok(&take, "").await?;
    api.fails("POST leases/other", json!({ "ttl": 5 }), "400").await?;
    api.fails(&format!("POST leases/{}", encode("persistence:bank")), "", "400").await?;
    same(api.numbers("").await?, [1])
}
