//! `POST /db/DB/logs/NAME`.
//!
//! *Invariant*: the database chooses the time and the version of each event, within the batch.

use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::json::{self, FilterBody};
use super::logs;
use super::refusal::{CONDITION_FAILED, NO_LOG, Refusal};
use crate::clock::from_micros;
use crate::db::{Batch, Database, Done, Statement, WriteId};
use crate::feed::{Kind, Position};
use crate::lease::Fence;
use crate::limits::{self, APPEND_EVENTS_MAX, PAYLOAD_BYTES_MAX};
use crate::log::{Event, Filter, LogTable, NewEvent, Source};

/// Most items of an append's `none_since`.
const CONDITIONS_MAX: usize = 64;

const LAST_TIME: &str = "SELECT created_at FROM ev_event \
    WHERE log_id = ?1 AND seq = (SELECT head FROM ev_log WHERE id = ?1)";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AppendBody {
    events: Vec<EventBody>,
    source: Option<AppendSource>,
    none_since: Option<Vec<ConditionBody>>,
    fence: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EventBody {
    #[serde(rename = "type")]
    kind: String,
    id: Option<String>,
    #[serde(default, deserialize_with = "keep_null")]
    data: Option<Box<RawValue>>,
    data_base64: Option<String>,
    media_type: Option<String>,
    tags: Option<Vec<String>>,
    meta: Option<Box<RawValue>>,
}

/// The source of all events of an append.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AppendSource {
    #[serde(rename = "type")]
    kind: String,
    id: String,
    expected_version: Option<u64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ConditionBody {
    query: Vec<FilterBody>,
    after: serde_json::Value,
}

fn keep_null<'de, D: Deserializer<'de>>(json: D) -> Result<Option<Box<RawValue>>, D::Error> {
    Box::<RawValue>::deserialize(json).map(Some)
}

impl EventBody {
    fn into_event(self, append_source: Option<&AppendSource>) -> Result<NewEvent, String> {
        let (payload, default_type) = match (self.data, self.data_base64) {
            (Some(_), Some(_)) => return Err("give data or data_base64, not both".into()),
            (Some(_), None) if !self.media_type.as_deref().is_none_or(json::is_json_type) => {
                return Err("the media type is not JSON: use data_base64".into());
            }
            (None, Some(text)) => {
                let bytes = json::from_base64(&text).ok_or("data_base64 is not base64")?;
                (bytes, "application/octet-stream")
            }
            (data, None) => {
                let text = data.as_deref().map_or(json::EMPTY, RawValue::get);
                (text.as_bytes().to_vec(), "application/json")
            }
        };
        let meta = self.meta.as_deref().map_or(json::EMPTY, RawValue::get);
        if !meta.starts_with('{') {
            return Err("meta must be an object".into());
        }
        let source =
            |it: &AppendSource| Source { kind: it.kind.clone(), id: it.id.clone(), version: None };
        let event = NewEvent {
            kind: self.kind,
            id: self.id,
            source: append_source.map(source),
            tags: self.tags.unwrap_or_default(),
            created_at: from_micros(0),
            media_type: self.media_type.unwrap_or_else(|| default_type.to_owned()),
            meta: meta.to_owned(),
            payload: payload.into(),
        };
        event.check(PAYLOAD_BYTES_MAX)?;
        Ok(event)
    }
}

/// Refuses two events with the same id.
fn check_ids(events: &[NewEvent]) -> Result<(), Refusal> {
    for (later, event) in events.iter().enumerate() {
        if let Some(id) = &event.id
            && let Some(earlier) = events[..later].iter().position(|it| it.id == event.id)
        {
            let why = format!("events {} and {} have the same id {id}", earlier + 1, later + 1);
            return Err(Refusal::bad(why));
        }
    }
    Ok(())
}

/// What it means if a statement of the batch has the wrong row count, or finds a duplicate.
#[derive(Clone, Copy)]
enum Reason<'a> {
    Rewound(Position),
    Gone,
    Fenced,
    /// An event matches the condition with this index.
    Matched(usize),
    WrongVersion(&'a AppendSource),
    Duplicate(&'a str),
}

pub(super) struct LogAppend {
    log: String,
    /// There is at least one event. No event has its time or its version yet.
    events: Vec<NewEvent>,
    append_source: Option<AppendSource>,
    none_since: Vec<(Vec<Filter>, Position)>,
    fence: Option<Fence>,
}

impl LogAppend {
    pub(super) fn parse(log: String, body: &[u8]) -> Result<LogAppend, Refusal> {
        let body: AppendBody = json::parse(body)?;
        let (append_source, conditions) = (body.source, body.none_since.unwrap_or_default());
        if body.events.is_empty() {
            return Err(Refusal::bad("the append has no events"));
        }
        limits::check_count("events in the append", body.events.len(), APPEND_EVENTS_MAX)
            .and(limits::check_count("conditions", conditions.len(), CONDITIONS_MAX))
            .map_err(Refusal::bad)?;
        let (mut events, mut none_since) = (Vec::new(), Vec::new());
        for (index, event) in body.events.into_iter().enumerate() {
            let numbered = |why: String| Refusal::bad(format!("event {}: {why}", index + 1));
            events.push(event.into_event(append_source.as_ref()).map_err(numbered)?);
        }
        check_ids(&events)?;
        for ConditionBody { query, after } in conditions {
            none_since.push((json::filters(query)?, json::position(&after)?));
        }
        let fence = body.fence.map(|token| token.parse::<Fence>()).transpose()?;
        Ok(LogAppend { log, events, append_source, none_since, fence })
    }

    pub(super) async fn run(&self, db: &dyn Database, id: &WriteId) -> Result<String, Refusal> {
        if let Some(log) = logs::find_locally(db, &self.log).await? {
            match self.write(db, &log, id).await {
                // After a restore, the log may have another id.
                Err(refusal) if refusal.code == NO_LOG => {}
                answer => return answer,
            }
        }
        let log = logs::find(db, &self.log).await?;
        self.write(db, &log, id).await
    }

    async fn write(
        &self,
        db: &dyn Database,
        log: &LogTable,
        id: &WriteId,
    ) -> Result<String, Refusal> {
        let (mut statements, reasons): (Vec<_>, Vec<_>) = self.plan(log).into_iter().unzip();
        let results = statements.len();
        statements.extend([log.select_head(), Statement::new(LAST_TIME).bind(log.id())]);
        if let Some(AppendSource { kind, id, expected_version: None }) = &self.append_source {
            statements.push(log.select_version(kind, id));
        }
        let done = match db.write(id, Batch { statements, topics: vec![log.topic()] }).await {
            Ok(done) => done,
            Err(error) => {
                return match error.statement().and_then(|index| *reasons.get(index)?) {
                    Some(reason) => self.explain(db, log, reason).await,
                    None => Err(error.into()),
                };
            }
        };
        let mut content = self.events[self.events.len() - 1].clone();
        content.created_at = from_micros(Done::number(&done, results + 1)?.cast_signed());
        if let Some(source) = &mut content.source {
            let read = || Done::number(&done, results + 2);
            source.version = Some(self.known_version(0).map_or_else(read, Ok)?);
        }
        Ok(answer(&Event { position: Done::number(&done, results)?, content }))
    }

    /// With an expected version: returns the version of the event `later` places before the last.
    fn known_version(&self, later: u64) -> Option<u64> {
        let before = self.append_source.as_ref()?.expected_version?;
        Some(before.saturating_add(self.events.len() as u64 - later))
    }

    /// Returns the statements that check the conditions and insert the events.
    fn plan(&self, log: &LogTable) -> Vec<(Statement, Option<Reason<'_>>)> {
        let (mut plan, count) = (Vec::new(), self.events.len() as u64);
        // These checks come first, so that they see the log as it was before this append.
        for (_, after) in &self.none_since {
            plan.push((log.check_position(*after), Some(Reason::Rewound(*after))));
        }
        plan.push((log.raise_head(count), Some(Reason::Gone)));
        if let Some(fence) = &self.fence {
            plan.push((fence.check(log.dialect()), Some(Reason::Fenced)));
        }
        if let Some(append_source) = &self.append_source
            && let Some(version) = append_source.expected_version
        {
            let check = log.check_version_is(&append_source.kind, &append_source.id, version);
            plan.push((check, Some(Reason::WrongVersion(append_source))));
        }
        for (index, (any_of, after)) in self.none_since.iter().enumerate() {
            for filter in any_of {
                plan.push((log.check_none(filter, after.number()), Some(Reason::Matched(index))));
            }
        }
        for (event, later) in self.events.iter().zip((0..count).rev()) {
            let insert = insert(log, event, later).bind(self.known_version(later));
            plan.push((insert, event.id.as_deref().map(Reason::Duplicate)));
            plan.extend(log.insert_tags(event, later).map(|insert| (insert, None)));
        }
        plan
    }

    /// Returns the answer after a failed batch. A retry whose events are all stored succeeds.
    async fn explain(
        &self,
        db: &dyn Database,
        log: &LogTable,
        reason: Reason<'_>,
    ) -> Result<String, Refusal> {
        if !matches!(reason, Reason::Rewound(_) | Reason::Gone)
            && let Some(last) = self.find_repeated(db, log).await?
        {
            return Ok(answer(&last));
        }
        Err(match reason {
            Reason::Rewound(after) => {
                let head = db.read_one(log.select_head()).await?;
                let rewound = Refusal::rewound(after.number(), log.head_from_row(head)?);
                rewound.with_lost_position(Kind::Log, &self.log, after)
            }
            Reason::Gone => Refusal::no_log(&self.log),
            Reason::Fenced => Refusal::fenced(),
            Reason::Matched(index) => {
                let why = format!("a later event matches condition {}: read again", index + 1);
                Refusal::new(409, CONDITION_FAILED, why)
            }
            Reason::WrongVersion(AppendSource { kind, id, .. }) => {
                let row = db.read_one(log.select_version(kind, id)).await?;
                let version = row.and_then(|row| row.first_integer()).unwrap_or(0).cast_unsigned();
                let why = format!("{kind} {id} has version {version}: read again");
                let detail = Some(("version", version));
                Refusal { detail, ..Refusal::new(409, "WRONG_VERSION", why) }
            }
            Reason::Duplicate(id) => {
                let why = format!(
                    "the log has an event with the id {id} already, with other content or from \
                     another append: a repeat must have the same events, byte for byte"
                );
                Refusal::new(409, "DUPLICATE_EVENT", why)
            }
        })
    }

    /// Returns the last event, if the log has all events in their order, byte for byte.
    async fn find_repeated(
        &self,
        db: &dyn Database,
        log: &LogTable,
    ) -> Result<Option<Event>, Refusal> {
        let mut last: Option<Event> = None;
        for event in &self.events {
            let Some(id) = &event.id else { return Ok(None) };
            let columns = Event::COLUMNS;
            let find =
                format!("SELECT {columns} FROM ev_event WHERE log_id = ?1 AND event_id = ?2");
            let find = Statement::new(find).bind(log.id()).bind(id);
            let Some(row) = db.read_one(find).await? else { return Ok(None) };
            let stored = Event::from_row(row)?;
            let is_in_order = last.as_ref().is_none_or(|last| last.position < stored.position);
            if !is_in_order || as_sent(&stored) != *event {
                return Ok(None);
            }
            last = Some(stored);
        }
        Ok(last)
    }
}

/// Returns an event without the time and the version that the database has chosen.
fn as_sent(event: &Event) -> NewEvent {
    let source = event.source.clone().map(|source| Source { version: None, ..source });
    NewEvent { source, created_at: from_micros(0), ..event.content.clone() }
}

/// Returns the statement that inserts an event. `later` events follow it up to the head. The caller
/// binds the last parameter: the version, or NULL for the source's next one.
fn insert(log: &LogTable, event: &NewEvent, later: u64) -> Statement {
    let sql = format!(
        "INSERT INTO ev_event(log_id, seq, event_id, type, source_type, source_id, source_no, \
         created_at, media_type, tags, meta, payload) VALUES(?1, \
         (SELECT head FROM ev_log WHERE id = ?1) - ?2, ?3, ?4, ?5, ?6, \
         CASE WHEN ?11 IS NOT NULL OR ?5 IS NULL THEN ?11 \
         ELSE 1 + coalesce((SELECT source_no FROM ev_event \
         INDEXED BY ev_event_source WHERE log_id = ?1 AND source_type = ?5 AND source_id = ?6 \
         AND source_no IS NOT NULL ORDER BY seq DESC LIMIT 1), 0) END, {}, ?7, ?8, ?9, ?10)",
        log.dialect().now()
    );
    let (kind, id) = event.source.as_ref().map(|source| (&source.kind, &source.id)).unzip();
    let tags = serde_json::to_string(&event.tags).unwrap_or_default();
    let insert = Statement::new(sql).bind(log.id()).bind(later).bind(event.id.as_ref());
    let insert = insert.bind(&event.kind).bind(kind).bind(id).bind(&event.media_type);
    insert.bind(tags).bind(&event.meta).bind(event.payload.clone())
}

fn answer(last: &Event) -> String {
    #[derive(serde::Serialize)]
    struct AppendResponse {
        position: String,
        version: Option<u64>,
    }

    let version = last.source.as_ref().and_then(|source| source.version);
    json::to_text(&AppendResponse { position: Position::of(last).to_string(), version })
}
