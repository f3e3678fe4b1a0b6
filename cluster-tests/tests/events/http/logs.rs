//! Appends and reads.

use std::sync::Arc;

use anyhow::{Result, ensure};
use cluster_tests::Cluster;
use quire_events::conductor::{self, Codec, Conductor, Plugins};
use quire_events::db::{self, Database};
use quire_events::feed::{Feed as _, Position};
use quire_events::limits::{APPEND_EVENTS_MAX, NAME_BYTES_MAX, PAYLOAD_BYTES_MAX, TAGS_MAX};
use quire_events::log::{Log, NewEvent};
use quire_events::persistence::{Batch, Envelope, Identity, Operation, Provider as _, SqlProvider};
use quire_events::projections::{EventStore as _, Message, Registry, SqlEventStore};
use quire_events::schema::create_schema;
use serde_json::{Value, json};

use super::{Api, encode, number, one, quire, same, text};

const APPEND: &str = "POST logs/orders";

pub(super) fn database(cluster: &Cluster, api: &Api) -> Result<Arc<dyn Database>> {
    Ok(Arc::new(db::Cluster::new(cluster.client()?.database(&api.database))))
}

/// A new user tries the routes in the wrong order. Each refusal says what is missing, and only
/// `PUT` creates anything.
pub(super) async fn creation(_: &Cluster, api: &Api) -> Result<()> {
    api.fails("PUT /db/typo/logs/orders", "", "404 NO_DATABASE").await?;
    api.fails("POST /db/typo/logs/orders", one("Placed"), "404 NO_DATABASE").await?;
    api.fails("GET /db/typo/logs", "", "404 NO_DATABASE").await?;
    api.fails(APPEND, one("Placed"), "404").await?;
    api.fails("GET logs/orders", "", "404").await?;
    for line in ["GET checkpoints/mailer", "GET leases", "POST leases/mailer"] {
        api.fails(line, "", "404 NO_TABLES").await?;
    }
    same(api.ok("GET logs", "").await?, json!({ "logs": [] }))?;

    same(api.send("PUT logs/orders", "").await?.status, 201)?;
    same(api.send("PUT logs/orders", "").await?.status, 200)?;
    same(api.ok("GET logs/orders", "").await?, json!({ "events": [], "next": "0", "head": 0 }))?;
    api.fails("POST logs/typo", one("Placed"), "404 NO_LOG").await?;
    api.fails("GET logs/typo", "", "404 NO_LOG").await?;

    let name = "eu/tea & más?%2F+";
    let path = format!("logs/{}", encode(name));
    same(api.ok(&format!("PUT {path}"), "").await?, json!({ "created": true }))?;
    api.ok(&format!("POST {path}"), one("Placed")).await?;
    same(&api.ok(&format!("GET {path}"), "").await?["head"], &json!(1))?;
    let listed = api.ok("GET logs", "").await?;
    let wanted = json!({ "kind": "log", "name": name, "head": 1 });
    ensure!(listed["logs"].as_array().is_some_and(|all| all.contains(&wanted)), "{listed}");
    api.ok("PUT /db/main/logs/orders", "").await.map(drop)
}

/// Writers have read the same state. Only one of them may append, at whichever member.
pub(super) async fn versions_and_conditions(cluster: &Cluster, api: &Api) -> Result<()> {
    api.ok("PUT logs/orders", "").await?;
    let expecting = |version: u64| {
        json!({
            "events": [{ "type": "Placed", "data": 1 }, { "type": "Paid", "data": 2 }],
            "source": { "type": "order", "id": "7", "expected_version": version },
        })
    };
    same(&api.fails(APPEND, expecting(1), "409 WRONG_VERSION").await?["version"], &json!(0))?;
    same(&api.ok(APPEND, expecting(0)).await?["version"], &json!(2))?;
    for wrong in [0, 1, 3] {
        let problem = api.fails(APPEND, expecting(wrong), "409 WRONG_VERSION").await?;
        same(&problem["version"], &json!(2))?;
    }
    let rivals: Vec<Api> = cluster.all().map(|node| api.at(cluster, node)).collect();
    let race = rivals.iter().map(|rival| rival.send(APPEND, expecting(2)));
    let replies = futures::future::try_join_all(race).await?;
    let mut statuses: Vec<u16> = replies.iter().map(|reply| reply.status).collect();
    statuses.sort_unstable();
    same(statuses, [200, 409, 409])?;

    let mut next = one("Sent");
    next["source"] = json!({ "type": "order", "id": "7" });
    let sent = api.ok(APPEND, next).await?;
    same((number(&sent["position"])?, &sent["version"]), (5, &json!(5)))?;

    let booking = |seat: &str, after: &Value| {
        let query = json!([{ "types": ["Closed"] }, { "types": ["Booked"], "tags": [seat] }]);
        json!({
            "events": [{ "type": "Booked", "data": {}, "tags": [seat] }],
            "none_since": [{ "query": query, "after": after }],
        })
    };
    let booked = api.ok(APPEND, booking("seat:1", &sent["position"])).await?;
    same(&booked["version"], &Value::Null)?;
    api.fails(APPEND, booking("seat:1", &sent["position"]), "409 CONDITION_FAILED").await?;
    api.ok(APPEND, booking("seat:2", &json!(5))).await?;
    api.append("Closed").await?;
    api.fails(APPEND, booking("seat:3", &booked["position"]), "409 CONDITION_FAILED").await?;
    same(api.numbers("after=5").await?, [6, 7, 8])
}

/// An answer was lost, and the client repeats its request. It gets the first answer again.
pub(super) async fn repeats(cluster: &Cluster, api: &Api) -> Result<()> {
    api.ok("PUT logs/orders", "").await?;
    api.ok("PUT logs/other", "").await?;
    let (keyed, mut body) = (api.with("idempotency-key", "order-7"), one("Placed"));
    body["source"] = json!({ "type": "order", "id": "7", "expected_version": 0 });
    let first = keyed.ok(APPEND, &body).await?;
    api.append("Paid").await?;
    for node in cluster.all() {
        same(&keyed.at(cluster, node).ok(APPEND, &body).await?, &first)?;
    }
    keyed.fails(APPEND, one("Cancelled"), "422 KEY_INVALID").await?;
    keyed.fails("POST logs/other", &body, "422 KEY_INVALID").await?;

    let with_ids = |ids: [&str; 2], cents: u64| {
        let events = ids.map(|id| json!({ "type": "Paid", "id": id, "data": { "cents": cents } }));
        json!({ "events": events, "source": { "type": "order", "id": "8" } })
    };
    let mut body = with_ids(["a", "b"], 5);
    body["source"]["expected_version"] = json!(0);
    let first = api.ok(APPEND, &body).await?;
    api.append("Sent").await?;
    same(&api.ok(APPEND, &body).await?, &first)?;
    same(&api.ok(APPEND, with_ids(["a", "b"], 5)).await?, &first)?;
    body["source"]["id"] = json!("9");
    for other in [with_ids(["a", "b"], 6), with_ids(["b", "a"], 5), with_ids(["b", "c"], 5), body] {
        api.fails(APPEND, other, "409 DUPLICATE_EVENT").await?;
    }
    let twice = api.fails(APPEND, with_ids(["c", "c"], 5), "400 BAD_REQUEST").await?;
    same(text(&twice["message"])?, "events 1 and 2 have the same id c")?;
    let spaced = with_ids(["a", "b"], 5).to_string().replace(":5", ": 5");
    let refusal = api.fails(APPEND, spaced, "409 DUPLICATE_EVENT").await?;
    ensure!(text(&refusal["message"])?.contains("with other content"), "{refusal}");
    same(api.numbers("").await?, [1, 2, 3, 4, 5])
}

/// An amount has more digits than a float, and its JSON has line breaks. Readers get it whole.
pub(super) async fn contents(cluster: &Cluster, api: &Api) -> Result<()> {
    const DATA: &str = "{\"wei\": 123456789012345678901234567890,\r\n\n\"note\": \"a\\n\\nb\"}";
    api.ok("PUT logs/orders", "").await?;
    let body = format!(
        r#"{{"source": {{"type": "order", "id": "7"}}, "events": [
            {{"type": "Paid", "id": "p", "tags": ["eu"], "meta": {{"by": "ada"}}, "data": {DATA}}},
            {{"type": "Scanned", "media_type": "image/png", "data_base64": "AP8K"}}]}}"#
    );
    let last = text(&api.ok(APPEND, body).await?["position"])?;
    let page = api.send("GET logs/orders", "").await?.text;
    ensure!(page.contains("123456789012345678901234567890"), "{page}");
    let page: Value = serde_json::from_str(&page)?;
    let (paid, scanned) = (&page["events"][0], &page["events"][1]);
    let wanted = json!({
        "position": paid["position"], "id": "p", "type": "Paid", "tags": ["eu"],
        "source": { "type": "order", "id": "7", "version": 1 }, "time": text(&paid["time"])?,
        "media_type": "application/json", "meta": { "by": "ada" },
        "data": serde_json::from_str::<Value>(DATA)?,
    });
    same(paid, &wanted)?;
    same((&scanned["data_base64"], scanned.get("data")), (&json!("AP8K"), None))?;
    same(&api.follow("orders").await?.until("message").await?, paid)?;

    let log = Log::open(database(cluster, api)?, "orders").await?;
    let read = log.feed().read(Position::START, &[], 10).await?;
    same(read.events.len(), 2)?;
    same(&read.events[0].payload[..], DATA.as_bytes())?;
    same(&read.events[1].payload[..], &[0_u8, 255, 10][..])?;
    same(read.next.to_string(), last.as_str())?;

    // The crate does not check that a payload is the JSON that its media type promises.
    log.append(vec![NewEvent::new("Broken", "{")]).await?;
    let page = api.ok(&format!("GET logs/orders?after={last}"), "").await?;
    same(&page["events"][0]["data_base64"], &json!("ew=="))
}

/// A reader wants some of the events, page by page. It must not see the others again and again.
pub(super) async fn selections(_: &Cluster, api: &Api) -> Result<()> {
    api.ok("PUT logs/orders", "").await?;
    let event = |kind: &str, tags: &[&str]| json!({ "type": kind, "data": {}, "tags": tags });
    let events = [event("Placed", &["eu"]), event("Paid", &["eu", "a&b c"])];
    api.ok(APPEND, json!({ "events": events, "source": { "type": "order", "id": "7" } })).await?;
    api.ok(APPEND, json!({ "events": [event("Placed", &[]), event("Sent", &["eu"])] })).await?;
    same(api.numbers("type=Paid&type=Sent").await?, [2, 4])?;
    same(api.numbers(&format!("tag=eu&tag={}", encode("a&b c"))).await?, [2])?;
    same(api.numbers("source_type=order&source_id=7&type=Placed").await?, [1])?;
    let query = json!([{ "types": ["Placed"] }, { "source": { "type": "order", "id": "7" } }]);
    same(api.numbers(&format!("query={}", encode(&query.to_string()))).await?, [1, 2, 3])?;

    let page = api.ok("GET logs/orders?type=Placed&limit=1", "").await?;
    same((number(&page["next"])?, &page["head"]), (1, &json!(4)))?;
    let line = format!("GET logs/orders?type=Placed&after={}", text(&page["next"])?);
    let page = api.ok(&line, "").await?;
    same((number(&page["events"][0]["position"])?, number(&page["next"])?), (3, 4))?;
    let now = api.ok("GET logs/orders?after=now", "").await?;
    same(now, json!({ "events": [], "next": page["next"], "head": 4 }))?;

    api.ok(APPEND, json!({ "events": vec![event("Seen", &[]); APPEND_EVENTS_MAX] })).await?;
    same(api.numbers("").await?.len(), 100)?;
    same(api.numbers("limit=1000").await?.len(), APPEND_EVENTS_MAX + 4)
}

/// A request has a typing error, or is beyond a limit. It is refused as a whole.
pub(super) async fn bad_requests(_: &Cluster, api: &Api) -> Result<()> {
    api.ok("PUT logs/orders", "").await?;
    let (good, long) = (json!({ "type": "Placed", "data": 1 }), "x".repeat(NAME_BYTES_MAX + 1));
    let tags: Vec<String> = (0..=TAGS_MAX).map(|tag| tag.to_string()).collect();
    for bad in [
        json!({ "type": "", "data": 1 }),
        json!({ "type": long, "data": 1 }),
        json!({ "type": "Placed", "payload": 1 }),
        json!({ "type": "Placed", "data": 1, "data_base64": "AA==" }),
        json!({ "type": "Placed", "data_base64": "?" }),
        json!({ "type": "Placed", "data": 1, "tags": tags }),
    ] {
        api.fails(APPEND, json!({ "events": [good, bad] }), "400").await?;
    }
    for body in [
        json!({ "events": [] }),
        json!({ "events": vec![&good; APPEND_EVENTS_MAX + 1] }),
        json!({ "events": [good], "expected_version": 0 }),
        json!({ "events": [good], "source": { "type": "order", "id": "7", "version": 0 } }),
        json!({ "events": [good], "fence": "nonsense" }),
        json!({ "events": [good], "none_since": [{ "query": [{ "type": "A" }], "after": 0 }] }),
    ] {
        api.fails(APPEND, body, "400").await?;
    }
    // With this key, serde_json would parse the string as more JSON, past the limit of nesting.
    let hidden = r#"{"sql":"SELECT ?","args":[{"$serde_json::private::RawValue":"1"}]}"#;
    let problem = api.fails("POST query", hidden, "400").await?;
    ensure!(problem.to_string().contains("nested deeper"), "{problem}");
    api.fails(APPEND, "", "400").await?;
    api.fails(APPEND, "{\"events\":", "400").await?;
    let large = json!({ "events": [{ "type": "Placed", "data": "x".repeat(PAYLOAD_BYTES_MAX) }] });
    let status = api.send(APPEND, large).await?.status;
    ensure!(matches!(status, 400 | 413), "a large event got {status}");

    api.fails(&format!("PUT logs/{long}"), "", "400").await?;
    let many = format!("query={}", encode(&json!(vec![json!({ "tags": ["a"] }); 17]).to_string()));
    for options in ["after=soon", "kind=queue", "limit=many", "query=1", "source_id=7", &many] {
        api.fails(&format!("GET logs/orders?{options}"), "", "400").await?;
    }
    same(api.numbers("").await?.len(), 0)
}

/// A Rust application writes with the crate's three libraries. Others may read, but never append.
pub(super) async fn other_writers(cluster: &Cluster, api: &Api) -> Result<()> {
    let db = database(cluster, api)?;
    create_schema(&*db).await?;
    let (log, codec) = (conductor::Db::open(db.clone()).await?, Codec::new("test"));
    let conductor = Conductor::new(log, codec.register::<u64>("Value"), Plugins::default()).await?;
    let store = SqlProvider::new(db.clone()).open("bank").await?;
    let streams = SqlEventStore::new(db, Registry::default().register::<u64>("Value")?);
    streams.create("values").await?;
    let write = async |value: u64| {
        conductor.append(&value).await?;
        streams.append_to("values", &[Message::new(value)]).await?;
        let envelope = Envelope {
            message_id: format!("message-{value}"),
            causation_id: "cause".to_owned(),
            correlation_id: "cause".to_owned(),
            source_application: Identity::new("bank", "bank"),
            created_at: "2026-01-02T03:04:05Z".to_owned(),
            portable_name: "Value".to_owned(),
            media_type: "application/json".to_owned(),
            data: value.to_string().into(),
            ..Envelope::default()
        };
        store.persist(Batch(vec![Operation::save_event(envelope)])).await?;
        anyhow::Ok(())
    };
    write(5).await?;

    let (listed, mut followers) = (api.ok("GET logs", "").await?, Vec::new());
    for (kind, name) in [("conductor", "system"), ("persistence", "bank"), ("stream", "values")] {
        let wanted = json!({ "kind": kind, "name": name, "head": 1 });
        ensure!(listed["logs"].as_array().is_some_and(|all| all.contains(&wanted)), "{listed}");
        let page = api.ok(&format!("GET logs/{name}?kind={kind}&type=Value"), "").await?;
        let event = &page["events"][0];
        same((kind, &event["type"], &event["data"]), (kind, &json!("Value"), &json!(5)))?;
        api.fails(&format!("POST logs/{name}"), one("Value"), "40").await?;
        followers.push(api.follow(&format!("{name}?kind={kind}&after=now")).await?);
    }
    write(7).await?;
    for mut follower in followers {
        let event = follower.until("message").await?;
        same((number(&event["position"])?, &event["data"]), (2, &json!(7)))?;
    }
    Ok(store.close().await?)
}

/// With `order=desc`, a user gets the newest event first.
pub(super) async fn backward(cluster: &Cluster, api: &Api) -> Result<()> {
    const READ: &str = "GET logs/orders?order=desc";
    api.ok("PUT logs/orders", "").await?;
    same(api.ok(READ, "").await?, json!({ "events": [], "next": null, "head": 0 }))?;
    // Five of these fill a page.
    let data = "x".repeat(900_000);
    for kind in ["A", "B", "C", "A", "B", "C"] {
        let event = json!({ "type": kind, "tags": [kind], "data": data });
        api.ok(APPEND, json!({ "events": [event] })).await?;
    }

    same(api.numbers("order=desc&limit=1").await?, [6])?;
    same(api.numbers("order=asc&limit=1").await?, [1])?;
    let query = encode(r#"[{"types":["A"]},{"tags":["B"]}]"#);
    same(api.numbers(&format!("order=desc&before=5&query={query}")).await?, [4, 2, 1])?;
    let next = text(&api.ok(READ, "").await?["next"])?;
    let last = api.ok(&format!("{READ}&before={next}&limit=1"), "").await?;
    same((number(&last["events"][0]["position"])?, &last["next"]), (1, &Value::Null))?;

    // These gave the right order in 0.15.
    for options in ["order=ascending", "sort=ASC", "order_by=position", "reverse=false", "asc"] {
        same(api.numbers(&format!("{options}&limit=2")).await?, [1, 2])?;
    }
    let refused = "asc=0 order=newest Order=desc sort=desc dir=b direction=back \
                   reverse desc=1 backwards=true order_by=time last=1 before=2 order=desc&after=1";
    for options in refused.split(' ') {
        api.fails(&format!("GET logs/orders?{options}"), "", "400 BAD_REQUEST").await?;
    }
    api.fails("GET changes?order=desc", "", "400 BAD_REQUEST").await?;
    api.with("accept", "text/event-stream").fails(READ, "", "400").await?;
    api.fails(&format!("{READ}&before=7"), "", "410 REWOUND").await?;

    for (flags, wanted) in
        [("--limit 9", vec![6, 5, 4, 3, 2, 1]), ("--before 4 --limit 1", vec![3])]
    {
        let said = quire(cluster, api, &format!("events read DB orders --backward {flags}"), 0)?;
        let of_line = |line| number(&serde_json::from_str::<Value>(line)?["position"]);
        same(said.lines().map(of_line).collect::<Result<Vec<_>>>()?, wanted)?;
    }
    quire(cluster, api, "events read DB orders --backward --after 1", 2).map(drop)
}
