//! Between distant members, transactions share their round trips, and still show nothing that a
//! quorum does not hold.

use futures::future::join_all;
use serde_json::{Value as Json, json};
use tokio::time::Instant;

use super::*;

const ROUND_TRIP: Duration = Duration::from_millis(30);
const CLIENTS: u32 = 16;
const EACH: u32 = 8;

const INSERT: &str = "INSERT INTO t DEFAULT VALUES";
const READ: &str = "SELECT * FROM t WHERE id < 0";
const COUNT: &str = "SELECT 'rows: ' || count(*) FROM t";

async fn distant() -> (Trio, Arc<Member>) {
    let mut trio = Trio::on((1..=3).map(|id| (id, FakeDisk::new())).collect());
    *trio.net.round_trip.lock() = Some(ROUND_TRIP);
    for id in 1..=3 {
        trio.run(id).await;
    }
    trio.all_vote().await;
    let (member, _) = ahead(&trio).await;
    (trio, member)
}

/// Returns the commits for each round trip, if all clients repeat `commit`.
async fn rate(member: &Arc<Member>, commit: impl AsyncFn(&mut Session)) -> f64 {
    let began = Instant::now();
    let client = async |_| {
        let mut session = session(member);
        for _ in 0..EACH {
            commit(&mut session).await;
        }
    };
    join_all((0..CLIENTS).map(client)).await;
    f64::from(CLIENTS * EACH) / began.elapsed().div_duration_f64(ROUND_TRIP)
}

async fn rate_of(member: &Arc<Member>, requests: &[&str]) -> f64 {
    rate(member, async |session| {
        for sql in requests {
            exec(session, sql).await.unwrap();
        }
    })
    .await
}

/// Returns the whole answer, with its head.
async fn post(trio: &Trio, member: &Member, route: &str, body: &Json) -> String {
    let mut stream = trio.net.connect(None, &address(member.id())).unwrap();
    let body = body.to_string();
    let request = format!(
        "POST /db/shop/{route} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\
         content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}

/// Each step runs only if the one before has succeeded.
fn hrana_batch(statements: &[&str]) -> Json {
    let step = |(at, sql): (usize, &&str)| {
        let condition = at.checked_sub(1).map(|step| json!({ "type": "ok", "step": step }));
        json!({ "condition": condition, "stmt": { "sql": sql } })
    };
    let steps: Vec<Json> = statements.iter().enumerate().map(step).collect();
    json!({ "requests": [{ "type": "batch", "batch": { "steps": steps } }, { "type": "close" }] })
}

#[tokio::test(start_paused = true)]
async fn a_whole_transaction_is_as_quick_as_a_single_write_by_each_protocol() {
    let (trio, member) = distant().await;
    let single = rate_of(&member, &[INSERT]).await;
    for begin in ["BEGIN", "BEGIN IMMEDIATE"] {
        let script = format!("{begin}; {INSERT}; {READ}; COMMIT");
        let whole = rate_of(&member, &[&script]).await;
        assert!(whole > 0.7 * single, "{begin}: {whole} against {single}");
    }

    for (route, body) in [
        ("query", json!({ "sql": format!("{INSERT}; {COUNT}") })),
        ("v3/pipeline", hrana_batch(&["BEGIN IMMEDIATE", INSERT, COUNT, "COMMIT"])),
    ] {
        let commit = async |_: &mut Session| {
            let answer = post(&trio, &member, route, &body).await;
            assert!(answer.contains("rows: ") && !answer.contains("message"), "{answer}");
        };
        let whole = rate(&member, commit).await;
        assert!(whole > 0.7 * single, "{route}: {whole} against {single}");
    }
    trio.agree().await;
}

#[tokio::test(start_paused = true)]
async fn a_whole_transaction_that_fails_waits_outside_of_the_slot() {
    let (trio, member) = distant().await;
    let single = rate_of(&member, &[INSERT]).await;
    let duplicate = "INSERT INTO t VALUES(1)";
    let mut batch = hrana_batch(&["BEGIN IMMEDIATE", INSERT, duplicate, "COMMIT"]);
    let steps = batch["requests"][0]["batch"]["steps"].as_array_mut().unwrap();
    steps.push(json!({ "stmt": { "sql": "ROLLBACK" } }));

    for (route, body) in
        [("query", json!({ "sql": format!("{INSERT}; {duplicate}") })), ("v3/pipeline", batch)]
    {
        let fail = async |_: &mut Session| {
            let answer = post(&trio, &member, route, &body).await;
            assert!(answer.contains("UNIQUE constraint failed"), "{answer}");
        };
        let failures = rate(&member, fail).await;
        assert!(failures > 0.4 * single, "{route}: {failures} against {single}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_interactive_transaction_holds_the_slot_for_one_round_trip() {
    let (trio, member) = distant().await;
    for begin in ["BEGIN", "BEGIN IMMEDIATE"] {
        let commits = rate_of(&member, &[begin, INSERT, INSERT, "COMMIT"]).await;
        assert!(commits > 0.8, "{begin}: {commits} commits for each round trip");
    }
    trio.agree().await;
}

#[tokio::test(start_paused = true)]
async fn a_single_read_on_a_connection_with_settings_waits_for_no_commit() {
    let trio = Trio::start().await;
    let (member, writer) = ahead(&trio).await;
    let mut reader = session(&member);
    exec(&mut reader, "PRAGMA foreign_keys = OFF").await.unwrap();
    common::run(&writer, "INSERT INTO t VALUES(2); ALTER TABLE t ADD pending");

    for sql in ["SELECT * FROM t", "WITH every AS (SELECT * FROM t) SELECT * FROM every"] {
        let rows = common::Collected::default();
        let answer = reader.query(sql, vec![], &Cancel::default(), rows).await.unwrap();
        assert_eq!(answer.into_sink().0.concat().len(), 1, "{sql}");
    }
}

/// The leader is cut off, with a pending row that each request reads.
#[tokio::test(start_paused = true)]
async fn a_held_answer_shows_no_uncommitted_row() {
    let long = "SELECT hex(zeroblob(100000))";
    let in_error = "SELECT json_extract('{}', 'rows: ' || count(*)) FROM t";
    for (route, body) in [
        ("v3/pipeline", hrana_batch(&["BEGIN IMMEDIATE", COUNT, INSERT, "COMMIT"])),
        ("v3/pipeline", hrana_batch(&["BEGIN IMMEDIATE", COUNT, long, INSERT, "COMMIT"])),
        ("v3/pipeline", hrana_batch(&["BEGIN IMMEDIATE", COUNT, "INSERT INTO u", "COMMIT"])),
        ("v3/pipeline", hrana_batch(&["BEGIN IMMEDIATE", in_error, INSERT, "COMMIT"])),
        ("query", json!({ "sql": format!("DELETE FROM t WHERE id = 3; {in_error}") })),
        ("query", json!({ "sql": format!("{INSERT}; DELETE FROM t WHERE id = 3; {COUNT}") })),
    ] {
        let trio = Trio::start().await;
        let (member, writer) = ahead(&trio).await;
        trio.isolate(member.id());
        common::run(&writer, "INSERT INTO t VALUES(2)");
        let answer = post(&trio, &member, route, &body).await;
        assert!(!answer.contains("rows: 2"), "{body} shows an uncommitted row");
    }
}

#[tokio::test(start_paused = true)]
async fn a_check_serves_one_transaction() {
    let trio = Trio::start().await;
    let (member, _) = ahead(&trio).await;
    let mut session = session(&member);
    exec(&mut session, &format!("BEGIN; {READ}")).await.unwrap();
    trio.without_a_lease(member.id()).await;

    exec(&mut session, READ).await.unwrap();
    let next = exec(&mut session, &format!("COMMIT; BEGIN; {READ}")).await;
    assert!(next.is_err(), "a stale answer");
}
