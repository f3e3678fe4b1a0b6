//! `GET /db/DB/logs/NAME`: one page of events, or all of them as server-sent events.
//!
//! *Invariant*: each server-sent event has an id. A client that continues after that id gets each
//! later event once.

use std::sync::Arc;

use serde::Serialize;

use super::json::{self, EventJson, event_json};
use super::logs;
use super::refusal::Refusal;
use super::url::Options;
use crate::db::Database;
use crate::feed::{Feed as _, Kind, Position, SqlFeed};
use crate::limits::PAGE_EVENTS_MAX;
use crate::log::{self, Event, Filter, dropped};

/// Events of a page without the option `limit`.
const LIMIT: usize = 100;

/// Values of `order` that mean oldest first. All are accepted, because release 0.15 ignored the
/// option, and so gave the right result for them.
pub const OLDEST_FIRST: [&str; 7] =
    ["asc", "ascending", "forward", "forwards", "oldest", "position", "seq"];

pub(super) struct LogRead {
    kind: Kind,
    log: String,
    /// The option `after` or `before`. `None` means the end of the log.
    start: Option<Position>,
    /// The option `dropped`: the last dropped number that an earlier stream has told this reader.
    known_dropped: Option<u64>,
    is_backward: bool,
    limit: usize,
    any_of: Vec<Filter>,
}

impl LogRead {
    pub(super) fn parse(
        log: String,
        options: Options<'_>,
        last_id: Option<&str>,
    ) -> Result<LogRead, Refusal> {
        // Replacements of EventSource that cannot set a header send the option `lastEventId`.
        let (as_option, after) = (options.one("lastEventId")?, options.one("after")?);
        let last_id =
            [last_id, as_option.as_deref()].into_iter().flatten().find(|it| !it.is_empty());
        let after = last_id.or(after.as_deref());
        let before = options.one("before")?;

        let is_backward = is_backward(options)?;
        let start = match (is_backward, after, before.as_deref()) {
            (false, after, None) => after.unwrap_or("0"),
            (true, None, before) => before.unwrap_or("now"),
            (false, ..) => return Err(Refusal::bad("the option before needs order=desc")),
            (true, ..) => {
                return Err(Refusal::bad("with order=desc, give before instead of after"));
            }
        };
        let start = if start == "now" { None } else { Some(start.parse::<Position>()?) };

        let known_dropped = options.one("dropped")?.map(|number| number.parse()).transpose();
        let known_dropped =
            known_dropped.map_err(|_| Refusal::bad("the option dropped must be a number"))?;

        let limit = options.limit()?.unwrap_or(LIMIT);
        Ok(LogRead {
            kind: options.kind()?,
            log,
            start,
            known_dropped,
            is_backward,
            limit,
            any_of: filters(options)?,
        })
    }

    /// Returns the feed, and the position after which to read.
    async fn open(&self, db: Arc<dyn Database>) -> Result<(SqlFeed, Position), Refusal> {
        let feed = logs::open_feed(db, self.kind, &self.log).await?;
        let after = match self.start {
            Some(after) => after,
            None => feed.head().await?,
        };
        Ok((feed, after))
    }

    /// Position 0 exists in every log, and so cannot reveal a drop. For a reader there, returns the
    /// last number of the dropped log, and fails if that is above `known_dropped`. Else returns 0.
    async fn check_dropped(&self, feed: &SqlFeed, after: Position) -> Result<u64, Refusal> {
        if self.kind != Kind::Log || after.number() > 0 {
            return Ok(0);
        }
        let last_dropped = dropped::last_number(&*feed.db, &self.log).await?;
        if self.known_dropped.is_some_and(|known| known < last_dropped) {
            let message = format!("the log has lost its events up to {last_dropped}.");
            let refusal = Refusal { message, ..Refusal::rewound(0, feed.head().await?.number()) };
            return Err(refusal.with_lost_position(self.kind, &self.log, after));
        }
        Ok(last_dropped)
    }

    /// Returns the refusal for a failed read from the reader's position.
    fn refuse(&self, error: log::Error) -> Refusal {
        match self.start {
            Some(start) => Refusal::from(error).with_lost_position(self.kind, &self.log, start),
            None => error.into(),
        }
    }

    pub(super) async fn page(self, db: Arc<dyn Database>) -> Result<String, Refusal> {
        if self.is_backward {
            let feed = logs::open_feed(db, self.kind, &self.log).await?;
            let page = feed.read_backward(self.start, &self.any_of, self.limit).await;
            let page = page.map_err(|error| self.refuse(error))?;
            return Ok(page_json(&page.events, page.next, page.head));
        }
        let (feed, after) = self.open(db).await?;
        if self.known_dropped.is_some() {
            self.check_dropped(&feed, after).await?;
        }
        let page = feed.read(after, &self.any_of, self.limit).await;
        let page = page.map_err(|error| self.refuse(error))?;
        Ok(page_json(&page.events, Some(page.next), page.head))
    }

    pub(super) async fn follow(self, db: Arc<dyn Database>) -> Result<Follower, Refusal> {
        if self.is_backward {
            return Err(Refusal::bad("an event stream has no order=desc: read pages instead"));
        }
        let (feed, mut sent) = self.open(db).await?;
        if sent.number() > 0 && sent == Position::unmarked(sent.number()) {
            sent = feed.position(sent.number()).await.map_err(|error| self.refuse(error))?;
        }
        let last_dropped = self.check_dropped(&feed, sent).await?;
        Ok(Follower { feed, request: self, last_dropped, sent, head: None, has_caught_up: false })
    }
}

fn page_json(events: &[Event], next: Option<Position>, head: u64) -> String {
    #[derive(Serialize)]
    struct Page<'a> {
        events: Vec<EventJson<'a>>,
        next: Option<String>,
        head: u64,
    }

    let events = events.iter().map(EventJson::of).collect();
    json::to_text(&Page { events, next: next.map(|next| next.to_string()), head })
}

fn is_backward(options: Options<'_>) -> Result<bool, Refusal> {
    match options.one("order")?.map(|order| order.to_ascii_lowercase()).as_deref() {
        None | Some("") => Ok(false),
        Some(order) if OLDEST_FIRST.contains(&order) => Ok(false),
        Some("desc") => Ok(true),
        Some(_) => Err(Refusal::bad("the option order must be asc or desc")),
    }
}

fn filters(options: Options<'_>) -> Result<Vec<Filter>, Refusal> {
    let source = match (options.one("source_type")?, options.one("source_id")?) {
        (Some(kind), Some(id)) => Some((kind, id)),
        (None, None) => None,
        _ => return Err(Refusal::bad("give both source_type and source_id")),
    };
    let filter = Filter { types: options.all("type")?, tags: options.all("tag")?, source };
    filter.check().map_err(Refusal::bad)?;
    match options.one("query")? {
        None => Ok(vec![filter]),
        Some(query) if filter == Filter::default() => json::filters(json::parse(query.as_bytes())?),
        Some(_) => Err(Refusal::bad("with the option query, put types, tags and source into it")),
    }
}

/// Writes the events of a log as server-sent events. The caller waits for commits.
pub struct Follower {
    feed: SqlFeed,
    request: LogRead,
    /// See [`LogRead::check_dropped`].
    last_dropped: u64,
    /// The last id that was written.
    sent: Position,
    /// The head at the last read.
    head: Option<u64>,
    has_caught_up: bool,
}

impl Follower {
    /// Reads one page, and returns the text to send. The text is empty if nothing is new.
    pub async fn read(&mut self) -> Result<String, Refusal> {
        let page = self.feed.read(self.sent, &self.request.any_of, PAGE_EVENTS_MAX).await;
        let page = page.map_err(|error| self.request.refuse(error))?;
        let mut text = String::new();
        if self.head.replace(page.head).is_none() {
            text += "retry: 500\n";
            text += &match self.last_dropped {
                0 => self.control_event("ready", json::EMPTY),
                number => self.control_event("ready", &format!(r#"{{"dropped":{number}}}"#)),
            };
        }
        for event in page.events {
            self.sent = Position::of(&event);
            text.extend(["id: ", &self.sent.to_string(), "\ndata: ", &event_json(&event), "\n\n"]);
        }
        if page.next.number() > self.sent.number() {
            self.sent = page.next;
            text += &self.control_event("progress", json::EMPTY);
        }
        if self.is_at_head() && !self.has_caught_up {
            self.has_caught_up = true;
            text += &self.control_event("caught-up", json::EMPTY);
        }
        Ok(text)
    }

    /// Returns true if the last read has reached the end of the log.
    pub fn is_at_head(&self) -> bool {
        self.head.is_some_and(|head| head <= self.sent.number())
    }

    fn control_event(&self, name: &str, data: &str) -> String {
        format!("event: {name}\nid: {}\ndata: {data}\n\n", self.sent)
    }
}
