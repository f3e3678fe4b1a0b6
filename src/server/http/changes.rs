//! `/db/NAME/changes`: turns the recording of changes on and off, and sends changes as server-sent
//! events. `sqlite::connection::changes` records them.
//!
//! Any member serves a consumer from its own copy. That copy has only committed transactions.
//!
//! *Invariant*: each change that is sent begins where the one before it ended. If that cannot be,
//! the stream ends, and the next request gets status 410.

use std::time::Duration;

use axum::http::{HeaderValue, StatusCode, header::CACHE_CONTROL};
use serde::Deserialize;

use crate::access::Need;
use crate::member::{Failure, Session};
use crate::sqlite::{AllRows, BatchStatement, CHANGES_TABLES, Cancel, Value, preupdate};
use quire_base::{DatabaseName, Freshness, Permission, ReadLevel, limits};

use super::super::visit::Counted;
use super::call::Call;
use super::once::Position;
use super::output::{Output, respond};
use super::problem::{Answer, Problem, json};

/// Interval of the comments that keep a quiet stream open.
const COMMENT_EVERY: Duration = Duration::from_secs(15);

/// Shortest time between two reads of one consumer. A busy database's changes so go in groups.
const READ_PAUSE: Duration = Duration::from_millis(2);

const ENDS: &str = "SELECT recording, \
    coalesce((SELECT position - length(change) FROM _quire_changes ORDER BY position \
    LIMIT 1), 0), \
    coalesce((SELECT max(position) FROM _quire_changes), 0) FROM _quire_changes_kept";

/// Reads the next change, and 64 KiB of later ones. Without a change, the last two values are NULL.
const NEXT: &str = "SELECT recording, position, change FROM _quire_changes_kept \
    LEFT JOIN _quire_changes ON position > ?1 \
    AND position <= (SELECT min(position) FROM _quire_changes WHERE position > ?1) + 65536";

#[derive(Clone, Copy, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Kept {
    keep_seconds: u32,
    keep_bytes: u64,
}

impl Default for Kept {
    fn default() -> Kept {
        let keep_seconds = u32::try_from(limits::CHANGES_KEPT_FOR.as_secs()).unwrap_or(u32::MAX);
        Kept { keep_seconds, keep_bytes: limits::CHANGES_KEPT_BYTES }
    }
}

/// Turns the recording on, or changes how much is kept.
pub(super) async fn turn_on(call: Call) -> Answer {
    let name = call.require_on_database(Permission::Admin).await?;
    let Kept { keep_seconds, keep_bytes } = call.read_json().await?;
    if !preupdate::IS_BUILT_IN {
        let why = "this node was built without SQLite's preupdate hook: see docs/http.md";
        return Err(Problem::bad("REFUSED", why));
    }
    let (recording, keep_bytes) =
        (rand::random::<i64>(), i64::try_from(keep_bytes).unwrap_or(i64::MAX));
    let create =
        CHANGES_TABLES.map(|(name, columns)| format!("CREATE TABLE IF NOT EXISTS {name}{columns}"));
    let settings = [
        format!(
            "INSERT OR IGNORE INTO _quire_changes_kept(rowid, recording) VALUES(1, {recording})"
        ),
        format!("UPDATE _quire_changes_kept SET seconds = {keep_seconds}, bytes = {keep_bytes}"),
    ];
    change_tables(&call, &name, "record", &[create, settings].concat()).await
}

pub(super) async fn turn_off(call: Call) -> Answer {
    let name = call.require_on_database(Permission::Admin).await?;
    let drop = CHANGES_TABLES.map(|(name, _)| format!("DROP TABLE IF EXISTS {name}"));
    change_tables(&call, &name, "stop recording", &drop).await
}

async fn change_tables(call: &Call, name: &DatabaseName, act: &str, all: &[String]) -> Answer {
    call.at_leader(|| async {
        call.audit(format_args!("{act} the changes of {name}"));
        // An earlier build would lead without recording.
        call.member().check_builds(|said| said.checks_access).await?;
        let mut session =
            Session::new(call.member().clone(), call.member().open_existing(name).await?);
        session.set_permission(Permission::Node);
        let statement = |sql: &String| BatchStatement {
            sql: sql.clone(),
            params: vec![],
            changes: None,
            may_return: false,
        };
        session
            .batch(all.iter().map(statement).collect(), &Cancel::default(), AllRows::default())
            .await?;
        Ok(json(&serde_json::json!({})))
    })
    .await
}

struct Consumer {
    call: Call,
    session: Session,
    /// End of the last change that was sent.
    sent: Position,
}

pub(super) async fn consume(call: Call) -> Answer {
    let name = call.require_on_database(Permission::Read).await?;
    call.take_place()?;
    call.check_serves()?;
    let member = call.member();
    // The consumer may come from a member that was ahead of this one.
    member.wait_for_leader(limits::HTTP_LEADER_WAIT_MAX).await;
    member.check_level(Freshness::default()).await?;
    let database = member.find_database(&name).ok_or(Failure::NoDatabase(name.clone()))?;
    let mut session = Session::new(member.clone(), database);
    session.set_level(ReadLevel::Local);
    let [Value::Integer(recording), Value::Integer(oldest), Value::Integer(newest)] =
        read(&mut session, ENDS, Vec::new()).await?.concat()[..]
    else {
        return Err(not_recorded(&name));
    };
    let end = Position::new(&call, session.database_id(), recording, newest);
    let at = |offset| Position { offset, ..end };
    let sent = match call.header("last-event-id").or(call.option("after")) {
        None | Some("" | "now") => end,
        Some("0" | "oldest") => at(oldest),
        Some(text) => Position::parse(text).ok_or_else(|| {
            Problem::bad(
                "BAD_REQUEST",
                "the position must be the id of an event, `oldest` or `now`",
            )
        })?,
    };
    let is_kept = sent == at(sent.offset) && (oldest..=newest).contains(&sent.offset);
    let mut consumer = Consumer { call: call.clone(), sent, session };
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
    let mut response = respond("text/event-stream", |out| consumer.send_all(out)).await?;
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    Ok(response)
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

impl Consumer {
    /// Returns the next events, and the position after them. `None` if a change is missing.
    async fn read_next(&mut self) -> Result<Option<(Vec<u8>, Position)>, Problem> {
        let rows = read(&mut self.session, NEXT, vec![self.sent.offset.into()]).await?;
        let Some([Value::Integer(recording), ..]) = rows.first().map(Vec::as_slice) else {
            return Ok(None);
        };
        let mut end =
            Position::new(&self.call, self.session.database_id(), *recording, self.sent.offset);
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
        let _counted = Counted::new(&call.member().metrics().changes_consumers);
        // The first event gives the consumer a position, even if no change ever follows.
        out.put(&format!("retry: 500\nevent: ready\nid: {}\ndata: {{}}\n\n", self.sent));
        out.flush().await?;
        // The end is no error for the consumer: it connects again, and is then told any reason.
        tokio::select! {
            biased;
            () = call.stopped() => {}
            _ = self.follow(&mut out) => {}
        }
        Ok(out)
    }

    async fn follow(&mut self, out: &mut Output) -> Result<(), Problem> {
        let (call, name) = (self.call.clone(), self.session.name().clone());
        let mut rules = call.context().access.watch();
        let account = call.member().memory().open_account();
        let mut comments =
            tokio::time::interval_at(tokio::time::Instant::now() + COMMENT_EVERY, COMMENT_EVERY);
        loop {
            call.context().access.check(&call.caller, Need::On(name.as_str(), Permission::Read))?;
            let next_version = self.session.watched()?.next_version();
            let Some((events, end)) = self.read_next().await? else { return Ok(()) };
            let held = account.hold(events.capacity() as u64)?;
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
