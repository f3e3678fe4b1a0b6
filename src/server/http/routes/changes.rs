//! `/db/NAME/changes`: turns change data capture on and off, and sends changes as server-sent
//! events. `sqlite::connection::changes` records them.
//!
//! Any member serves a consumer from its own copy. That copy has only committed transactions.
//!
//! *Invariant*: each change that is sent begins where the one before it ended. If that cannot be,
//! the stream ends, and the next request gets status 410.

use std::time::Duration;

use hyper::http::header::{ACCEPT, CACHE_CONTROL};
use hyper::http::{HeaderValue, StatusCode};
use serde::Deserialize;

use super::admin;
use crate::access::AccessNeed;
use crate::member::{Failure, Session};
use crate::server::admin::{AdminAction, tables};
use crate::server::http::once::TablePosition;
use crate::server::http::output::{Output, respond};
use crate::server::http::problem::{CODE_HEADER, EVENTS, HttpResult, Problem, json, typed};
use crate::server::http::request::HttpRequest;
use crate::server::net::accepted::GaugeGuard;
use crate::sqlite::{AllRows, CHANGES_TABLES, Cancel, Value, preupdate};
use quire_base::{DatabaseName, Freshness, Permission, limits};
use quire_cli::api::answers::ChangeLimits;

/// Interval of the keep-alive comments on an idle event stream.
pub(super) const KEEP_ALIVE_EVERY: Duration = Duration::from_secs(15);

/// Shortest time between two reads of one consumer. This batches a busy database's changes.
pub(super) const READ_PAUSE: Duration = Duration::from_millis(2);

const READ_BOUNDS: &str = "SELECT recording, \
    coalesce((SELECT position - length(change) FROM _quire_changes ORDER BY position \
    LIMIT 1), 0), \
    coalesce((SELECT max(position) FROM _quire_changes), 0) FROM _quire_changes_kept";

/// Reads the next change, and 64 KiB of later ones. Without a change, the last two values are NULL.
const NEXT: &str = "SELECT recording, position, change FROM _quire_changes_kept \
    LEFT JOIN _quire_changes ON position > ?1 \
    AND position <= (SELECT min(position) FROM _quire_changes WHERE position > ?1) + 65536";

/// Reads the end of the next change, and whether that change is beyond the retention.
const EXPIRED: &str = "SELECT position, \
    unixepoch() - at > (SELECT seconds FROM _quire_changes_kept) \
    OR (SELECT max(position) FROM _quire_changes) - position \
    > (SELECT bytes FROM _quire_changes_kept) \
    FROM _quire_changes WHERE position > ?1 ORDER BY position LIMIT 1";

/// Retention of the changes. A missing limit stays as it is.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RetentionLimits {
    keep_seconds: Option<u32>,
    keep_bytes: Option<u64>,
}

/// Turns the recording on, or changes how much is kept. Answers with both limits.
pub(super) async fn turn_on(call: HttpRequest) -> HttpResult {
    let name = call.database()?;
    let act = AdminAction::on_database(name.as_str(), Permission::Admin, "record the changes of");
    call.client.require(act.need).await?;
    let RetentionLimits { keep_seconds, keep_bytes } = call.read_json().await?;
    if !preupdate::IS_BUILT_IN {
        let why = "this node was built without SQLite's preupdate hook: see docs/changes.md";
        return Err(Problem::bad("REFUSED", why));
    }
    let create =
        CHANGES_TABLES.map(|(name, columns)| format!("CREATE TABLE IF NOT EXISTS {name}{columns}"));
    let mut all = create.to_vec();
    all.push(format!(
        "INSERT OR IGNORE INTO _quire_changes_kept(rowid, recording, seconds, bytes) \
         VALUES(1, {}, {}, {})",
        rand::random::<i64>(),
        limits::CHANGES_KEPT_FOR.as_secs(),
        limits::CHANGES_KEPT_BYTES
    ));
    for (column, limit) in [("seconds", keep_seconds.map(u64::from)), ("bytes", keep_bytes)] {
        let limit = limit.map(|limit| i64::try_from(limit).unwrap_or(i64::MAX));
        all.extend(limit.map(|it| format!("UPDATE _quire_changes_kept SET {column} = {it}")));
    }
    call.at_leader(|| async {
        call.member().builds.check_voters_have_hook().await?;
        call.client.audit(&act);
        let mut session = tables::change(call.member(), &name, &all).await?;
        let kept = read(&mut session, "SELECT seconds, bytes FROM _quire_changes_kept", vec![]);
        let [Value::Integer(seconds), Value::Integer(bytes)] = kept.await?.concat()[..] else {
            return Err(not_recorded(&name));
        };
        Ok(json(&ChangeLimits {
            keep_bytes: Some(bytes.cast_unsigned()),
            keep_seconds: Some(seconds.cast_unsigned()),
        }))
    })
    .await
}

pub(super) async fn turn_off(call: HttpRequest) -> HttpResult {
    let name = call.require_role(Permission::Admin).await?;
    let all = CHANGES_TABLES.map(|(name, _)| format!("DROP TABLE IF EXISTS {name}"));
    let drop_tables = || async { tables::change(call.member(), &name, &all).await.map(drop) };
    admin::run_audited(&call, format!("stop recording the changes of {name}"), drop_tables).await
}

struct ChangeConsumer {
    call: HttpRequest,
    session: Session,
    /// End of the last change that was sent.
    sent: TablePosition,
}

pub(super) async fn consume(call: HttpRequest) -> HttpResult {
    for_event_source(&call, open_stream(&call).await)
}

pub(super) fn wants_events(call: &HttpRequest) -> bool {
    call.header(ACCEPT).is_some_and(|accept| accept.to_ascii_lowercase().contains(EVENTS))
}

/// Adapts the answer to a request for a stream, so that an EventSource can use it.
pub(super) fn for_event_source(call: &HttpRequest, answer: HttpResult) -> HttpResult {
    let mut response = match answer {
        // After any status but 200, an EventSource never connects again.
        Err(problem) if wants_events(call) && problem.status == StatusCode::SERVICE_UNAVAILABLE => {
            // No empty line follows: it would end an event without an id, and so clear the last id.
            let why = serde_json::to_string(&problem).unwrap_or_default();
            let mut response = typed(EVENTS, format!("retry: 1000\n: {why}\n"));
            response.headers_mut().insert(CODE_HEADER, HeaderValue::from_static(problem.code));
            response
        }
        answer => answer?,
    };
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    // Otherwise nginx holds the events back until its buffer is full.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    Ok(response)
}

async fn open_stream(call: &HttpRequest) -> HttpResult {
    let name = call.admit_here().await?;
    let member = call.member();
    let mut session = tables::reader(member, &name).ok_or(Failure::NoDatabase(name.clone()))?;
    let [Value::Integer(recording), Value::Integer(oldest), Value::Integer(newest)] =
        read(&mut session, READ_BOUNDS, Vec::new()).await?.concat()[..]
    else {
        return Err(not_recorded(&name));
    };
    let end = TablePosition::new(call, session.database_id(), recording, newest);
    let at = |offset| TablePosition { offset, ..end };

    // Polyfills of EventSource that cannot set a header send the option `lastEventId`.
    let last_id = call.option("lastEventId");
    let after = call.option("after");
    let given = [call.header("last-event-id"), last_id.as_deref(), after.as_deref()];
    let given = given.into_iter().flatten().find(|text| !text.is_empty());
    let sent = match given {
        None | Some("now") => end,
        Some("0" | "oldest") => at(skip_expired(&mut session, oldest, newest).await?),
        Some(text) => TablePosition::parse(text).ok_or_else(|| {
            let why = "the position must be the id of an event, `oldest` or `now`";
            Problem::bad_request(why)
        })?,
    };

    // A change may expire at any moment, so a position that was just chosen is not checked again.
    let is_chosen = matches!(given, None | Some("now" | "0" | "oldest"));
    let is_kept = sent == at(sent.offset)
        && (oldest..=newest).contains(&sent.offset)
        && (is_chosen || end_of_expired(&mut session, sent.offset).await?.is_none());
    let mut consumer = ChangeConsumer { call: call.clone(), sent, session };
    if !is_kept || consumer.read_next().await?.is_none() {
        member.metrics().changes_forgotten.inc();
        let message = "the changes after this position are no longer kept, or the database was \
                       replaced: read the tables again, and continue after `position`";
        let mut gone = json(&serde_json::json!({
            "code": "CHANGES_FORGOTTEN", "message": message, "position": end.to_string(),
        }));
        *gone.status_mut() = StatusCode::GONE;
        return Ok(gone);
    }
    respond(EVENTS, |out| consumer.send_all(out)).await
}

/// Returns the end of the change after `offset`, if that change has expired. Only writes remove
/// changes, so an idle database still has such changes.
async fn end_of_expired(session: &mut Session, offset: i64) -> Result<Option<i64>, Problem> {
    Ok(match read(session, EXPIRED, vec![offset.into()]).await?.concat()[..] {
        [Value::Integer(end), Value::Integer(1)] => Some(end),
        _ => None,
    })
}

/// Returns the end of the expired changes from `low` to `high`, by a binary search.
async fn skip_expired(session: &mut Session, mut low: i64, mut high: i64) -> Result<i64, Problem> {
    let newest = high;
    while low < high {
        let middle = low.midpoint(high).min(high - 1);
        match end_of_expired(session, middle).await? {
            Some(end) => low = end,
            None => high = middle,
        }
    }
    Ok(low.min(newest))
}

fn not_recorded(name: &DatabaseName) -> Problem {
    let why = format!("the database {name} records no changes: run `quire changes on {name}`");
    Problem::new(StatusCode::CONFLICT, "CHANGES_OFF", why)
}

async fn read(
    session: &mut Session,
    sql: &str,
    params: Vec<Value>,
) -> Result<Vec<Vec<Value>>, Problem> {
    match session.query(sql, params, &Cancel::default(), AllRows::default()).await {
        Ok(rows) => Ok(rows.into_sink().0),
        Err(Failure::Sql(error)) if error.is_no_table() => Err(not_recorded(session.name())),
        Err(failure) => Err(failure.into()),
    }
}

impl ChangeConsumer {
    /// Returns the next events, and the position after them. `None` if a change is missing.
    async fn read_next(&mut self) -> Result<Option<(Vec<u8>, TablePosition)>, Problem> {
        let rows = read(&mut self.session, NEXT, vec![self.sent.offset.into()]).await?;
        let Some([Value::Integer(recording), ..]) = rows.first().map(Vec::as_slice) else {
            return Ok(None);
        };
        let mut end = TablePosition::new(
            &self.call,
            self.session.database_id(),
            *recording,
            self.sent.offset,
        );
        if end != self.sent {
            return Ok(None);
        }
        let mut events = Vec::new();
        for row in &rows {
            let [_, Value::Integer(position), Value::Blob(change)] = &row[..] else { continue };
            if position.checked_sub(end.offset) != Some(change.len() as i64) {
                return Ok(None);
            }
            end.offset = *position;
            for part in [format!("id: {end}\ndata: ").as_bytes(), change, b"\n\n"] {
                events.extend_from_slice(part);
            }
        }
        Ok(Some((events, end)))
    }

    async fn send_all(mut self, mut out: Output) -> Result<Output, Problem> {
        let call = self.call.clone();
        let _counted = GaugeGuard::new(&call.member().metrics().changes_consumers);
        // The first event gives the consumer a position, even if no change ever follows.
        out.put(&format!("retry: 500\nevent: ready\nid: {}\ndata: {{}}\n\n", self.sent));
        out.flush().await?;
        // The end is no error for the consumer: it connects again, and is then told any reason.
        tokio::select! {
            biased;
            () = call.stopped() => {}
            _ = call.unless_terminated(self.follow(&mut out)) => {}
        }
        Ok(out)
    }

    async fn follow(&mut self, out: &mut Output) -> Result<(), Problem> {
        let (call, name) = (self.call.clone(), self.session.name().clone());
        let mut rules = call.context().access.watch();
        let account = call.member().memory().open_account();
        let mut comments = tokio::time::interval_at(
            tokio::time::Instant::now() + KEEP_ALIVE_EVERY,
            KEEP_ALIVE_EVERY,
        );
        loop {
            call.client.check(AccessNeed::On(name.as_str(), Permission::Read))?;
            let next_version = self.session.database_for_watch()?.next_version();
            let Some((events, end)) = self.read_next().await? else { return Ok(()) };
            let held = account.reserve(events.capacity() as u64)?;
            out.bytes = events;
            out.flush().await?;
            drop(held);
            let is_at_end = std::mem::replace(&mut self.sent, end) == end;
            tokio::select! {
                biased;
                () = out.closed() => return Ok(()),
                _ = comments.tick() => {
                    // A member without a leader gets no changes. The consumer must try another.
                    call.member().check_level(Freshness::default()).await?;
                    out.put(":\n\n");
                    out.flush().await?;
                }
                _ = rules.changed() => {}
                () = async {}, if !is_at_end => {}
                () = next_version => tokio::time::sleep(READ_PAUSE).await,
            }
        }
    }
}
