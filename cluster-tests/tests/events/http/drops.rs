//! The drop of a log, over HTTP and by the command.

use anyhow::{Result, ensure};
use cluster_tests::Cluster;
use serde_json::json;

use super::{Api, has, one, quire, same, text};

/// An admin drops a trial log, and the program creates it again with the same events. No reader
/// goes on from an old position.
pub(super) async fn old_positions(cluster: &Cluster, api: &Api) -> Result<()> {
    let event = |id: &str| json!({ "type": "Placed", "id": id, "tags": ["trial"] });
    let source = json!({ "type": "order", "id": "7", "expected_version": 0 });
    let events = json!({ "events": [event("a"), event("b")], "source": source });
    api.ok("PUT logs/other", "").await?;
    api.ok("POST logs/other", &events).await?;
    api.ok("PUT logs/orders", "").await?;
    let old = text(&api.ok("POST logs/orders", &events).await?["position"])?;
    api.ok("PUT checkpoints/mailer?log=orders", json!({ "from": 0, "to": old })).await?;
    let to_start = json!({ "from": 0, "to": 0 });
    api.ok("PUT checkpoints/idle?log=orders", &to_start).await?;
    let mut stream = api.follow("orders?after=now").await?;

    has(&quire(cluster, api, "events drop DB orders", 0)?, "orders: dropped, with 2 events")?;
    api.fails("GET logs/orders", "", "404 NO_LOG").await?;
    api.fails("POST logs/orders", &events, "404 NO_LOG").await?;
    let others = json!({ "logs": [{ "kind": "log", "name": "other", "head": 2 }] });
    same(api.ok("GET logs", "").await?, others)?;
    let counts = "SELECT count(*), (SELECT count(*) FROM ev_tag) FROM ev_event";
    same(&api.ok("POST query", counts).await?["rows"], &json!([[2, 2]]))?;
    api.fails("POST query", "DELETE FROM ev_event", "409 SQLITE_CONSTRAINT").await?;

    // The drop of an empty log must not forget the numbers either.
    api.ok("PUT logs/orders", "").await?;
    api.fails("GET logs/orders?after=2", "", "410 REWOUND").await?;
    same(api.ok("DELETE logs/orders", "").await?, json!({ "dropped_events": 0 }))?;
    api.ok("PUT logs/orders", "").await?;
    let new = text(&api.ok("POST logs/orders", &events).await?["position"])?;
    while let Some((name, data)) = stream.read().await? {
        ensure!(name != "message", "the stream went on after a drop: {data}");
    }

    let follower = api.with("accept", "text/event-stream");
    for position in ["1", "2", &old] {
        let read = format!("GET logs/orders?after={position}");
        let mut append = one("Decided");
        append["none_since"] = json!([{ "query": [{ "types": ["Closed"] }], "after": position }]);
        let save = json!({ "from": 0, "to": position });
        for refusal in [
            api.fails(&read, "", "410 REWOUND").await?,
            follower.fails(&read, "", "410 REWOUND").await?,
            api.fails(&read.replace("after", "order=desc&before"), "", "410 REWOUND").await?,
            api.fails("POST logs/orders", append, "410 REWOUND").await?,
            api.fails("PUT checkpoints/new?log=orders", save, "410 REWOUND").await?,
        ] {
            same(&refusal["resume_after"], "0")?;
        }
    }
    for from in [old.as_str(), "2"] {
        let step = json!({ "from": from, "to": new });
        api.fails("PUT checkpoints/mailer?log=orders", &step, "410 REWOUND").await?;
        api.fails("PUT checkpoints/mailer", &step, "410 REWOUND").await?;
    }
    api.ok("PUT checkpoints/mailer?log=orders", json!({ "from": 2, "to": 0 })).await?;

    // This consumer has missed all dropped events.
    let first_step = json!({ "from": 0, "to": new });
    same(&api.ok("GET checkpoints", "").await?["checkpoints"][0]["status"], "dropped")?;
    api.fails("PUT checkpoints/idle?log=orders", &first_step, "410 REWOUND").await?;
    api.fails("PUT checkpoints/idle?log=orders", &to_start, "410 REWOUND").await?;
    api.ok("DELETE checkpoints/idle", "").await?;
    api.ok("PUT checkpoints/idle?log=orders", &first_step).await?;
    api.fails("GET logs/orders?dropped=0", "", "410 REWOUND").await?;
    same(api.numbers("dropped=2").await?, [3, 4])?;

    has(&quire(cluster, api, "events follow DB orders --after 2", 1)?, "It was dropped")?;
    same(api.numbers("tag=trial").await?, [3, 4])
}

/// A request that means less than the whole log drops nothing, and a repeat drops no new log.
pub(super) async fn refused_drops(_: &Cluster, api: &Api) -> Result<()> {
    api.fails("DELETE logs/orders", "", "404 NO_LOG").await?;
    api.ok("PUT logs/orders", "").await?;
    api.append("Placed").await?;
    api.fails("DELETE logs/typo", "", "404 NO_LOG").await?;
    for option in ["before=1", "older_than=7d", "type=Placed", "dry_run", "kind=stream"] {
        api.fails(&format!("DELETE logs/orders?{option}"), "", "400").await?;
    }
    api.fails("DELETE logs/orders", json!({ "before": 1 }), "400").await?;

    let keyed = api.with("idempotency-key", "drop-1");
    for _ in 0..2 {
        same(keyed.ok("DELETE logs/orders", "").await?, json!({ "dropped_events": 1 }))?;
        api.ok("PUT logs/orders", "").await?;
        api.append("Placed").await?;
    }
    same(api.numbers("").await?, [2, 3])
}
