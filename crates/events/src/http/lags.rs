//! `GET /db/DB/checkpoints`: the checkpoints of consumers, and how far each is behind its log.
//!
//! *Invariant*: a lag is reported only if the log is known, and still has the checkpoint's event.

use std::sync::Arc;

use serde::Serialize;

use super::refusal::Refusal;
use super::url::Options;
use crate::checkpoint::{self, Progress};
use crate::consumer::{self, ConsumerState};
use crate::db::{Database, DbError, Row, Statement};
use crate::feed::{Kind, Position, SqlFeed};
use crate::log::{self, dropped};
use crate::schema;

/// Most checkpoints of a page.
pub const PAGE_MAX: usize = 1000;

/// Beginning of the name of the checkpoints of a conductor's reactors. The log's id follows.
const CONDUCTOR: &str = "conductor:";

/// Says whether a checkpoint has a lag, and why not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(into = "&str")]
pub enum LagStatus {
    /// The log has the event at the checkpoint's position.
    Ok,
    /// It was saved without its log, or its log is in another database.
    UnknownLog,
    /// The log no longer has that event, as after a restore.
    Lost,
    /// Its log was dropped.
    Dropped,
}

impl From<LagStatus> for &'static str {
    fn from(status: LagStatus) -> &'static str {
        match status {
            LagStatus::Ok => "ok",
            LagStatus::UnknownLog => "unknown_log",
            LagStatus::Lost => "lost",
            LagStatus::Dropped => "dropped",
        }
    }
}

/// A checkpoint of the list.
#[derive(Clone, Debug, Serialize)]
pub struct CheckpointLag {
    /// Its name, as it is stored.
    pub name: String,
    /// Part of the consumer's work, such as an aggregate's id. It may be empty.
    pub part: String,
    /// Kind of its log.
    pub kind: Option<String>,
    /// Name of its log.
    pub log: Option<String>,
    /// Its position, as it was saved.
    pub position: String,
    /// Number of its log's last event.
    pub head: Option<u64>,
    /// Events after its position.
    pub lag: Option<u64>,
    /// The reason if it has no lag.
    pub status: LagStatus,
}

/// The name and the part after which a page begins. The default is the first page.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Cursor {
    after: String,
    after_part: String,
}

impl Cursor {
    /// Begins after the checkpoint with this name and an empty part.
    pub fn after(name: &str) -> Cursor {
        Cursor { after: name.to_owned(), after_part: String::new() }
    }
}

/// Checkpoints in the order of their names and parts.
#[derive(Debug, Default, Serialize)]
pub struct Page {
    /// The checkpoints.
    pub checkpoints: Vec<CheckpointLag>,
    /// Start of the next page, if there is one.
    pub next: Option<Cursor>,
}

/// Returns the start and the size of the page that a URL asks for.
pub(super) fn parse(options: Options<'_>) -> Result<(Cursor, usize), Refusal> {
    let after = options.one("after")?.unwrap_or_default();
    let after_part = options.one("after_part")?.unwrap_or_default();
    Ok((Cursor { after, after_part }, options.limit()?.unwrap_or(PAGE_MAX)))
}

/// Reads up to `limit` checkpoints. Needs a cluster or an SQLite file.
pub async fn list(db: Arc<dyn Database>, from: Cursor, limit: usize) -> Result<Page, log::Error> {
    let mut page = Page::default();
    if schema::version(&*db).await? == 0 {
        return Ok(page);
    }

    let limit = limit.clamp(1, PAGE_MAX);
    let mut all = read_stored(&*db, from, limit + 1).await?;
    if all.len() > limit {
        all.truncate(limit);
        page.next =
            all.last().map(|it| Cursor { after: it.name.clone(), after_part: it.part.clone() });
    }

    // Neighbours usually have the same log, which is then looked up once.
    let groups: Vec<_> = all.chunk_by(|one, next| one.link == next.link).collect();
    for group in groups {
        let log = LinkedLog::find(&db, &group[0].link).await?;
        for stored in group {
            page.checkpoints.push(stored.measure(log.as_ref()).await?);
        }
    }
    Ok(page)
}

/// Reads up to `count` checkpoints of consumers.
async fn read_stored(
    db: &dyn Database,
    from: Cursor,
    count: usize,
) -> Result<Vec<StoredCheckpoint>, DbError> {
    let Cursor { mut after, mut after_part } = from;
    let mut comparison = ">";
    let mut all = Vec::new();
    'search: loop {
        // A user's state and a projection's error can be large, and are not needed.
        let sql = format!(
            "SELECT position, CASE WHEN length(state) < 4096 THEN CAST(state AS BLOB) END, name, \
             part, scanned_to, substr(failed, 1, 64) FROM ev_checkpoint \
             WHERE (name, part) {comparison} (?1, ?2) ORDER BY name, part LIMIT ?3"
        );
        let left = (count - all.len()) as u64;
        let query = Statement::new(sql).bind(&after).bind(&after_part).bind(left);
        for row in db.read_all(query).await? {
            let stored = StoredCheckpoint::from_row(row)?;
            if let Some(end) = end_of_unlisted(&stored.name) {
                after = end;
                after_part.clear();
                comparison = ">=";
                continue 'search;
            }
            all.push(stored);
        }
        return Ok(all);
    }
}

/// The checkpoints of snapshots and projections can be millions, and are not listed. If `name` has
/// such a reserved prefix, returns the lowest name after all names with that prefix.
fn end_of_unlisted(name: &str) -> Option<String> {
    let is_reactor = name.starts_with(consumer::PREFIX) || name.starts_with(CONDUCTOR);
    if is_reactor || !checkpoint::is_reserved(name) {
        return None;
    }
    Some(match name.split_once(':') {
        Some((owner, _)) => format!("{owner};"),
        None => format!("{name}\u{1}"),
    })
}

/// What a checkpoint says about its log.
#[derive(PartialEq)]
enum LogReference {
    /// Id of a log of this database, or 0.
    Id(i64),
    /// `KIND:NAME` of a consumer's feed, which may be in any database.
    Feed(String),
}

struct StoredCheckpoint {
    name: String,
    part: String,
    position: Position,
    link: LogReference,
}

impl StoredCheckpoint {
    fn from_row(mut row: Row) -> Result<StoredCheckpoint, DbError> {
        let progress = Progress { position: row.take(0)?, state: row.take(1)? };
        let name: String = row.take(2)?;
        let (link, marked) = if name.starts_with(consumer::PREFIX) {
            let ConsumerState { feed, position } = ConsumerState::of(&progress);
            (LogReference::Feed(feed), position)
        } else if let Some(id) = name.strip_prefix(CONDUCTOR) {
            (LogReference::Id(id.parse().unwrap_or(0)), ConsumerState::of(&progress).position)
        } else {
            (LogReference::Id(row.take(4)?), row.take::<Option<String>>(5)?.unwrap_or_default())
        };

        // Another program may have changed only the number. The stored event hash is then stale.
        let marked = marked.parse::<Position>().ok().filter(|it| it.number() == progress.position);
        let position = marked.unwrap_or(Position::unmarked(progress.position));
        Ok(StoredCheckpoint { name, part: row.take(3)?, position, link })
    }

    async fn measure(&self, log: Option<&LinkedLog>) -> Result<CheckpointLag, log::Error> {
        let unknown = CheckpointLag {
            name: self.name.clone(),
            part: self.part.clone(),
            kind: None,
            log: None,
            position: self.position.to_string(),
            head: None,
            lag: None,
            status: LagStatus::UnknownLog,
        };
        let Some(log) = log else { return Ok(unknown) };
        let known = CheckpointLag {
            kind: Some(log.kind.to_string()),
            log: Some(log.name.clone()),
            ..unknown.clone()
        };

        let number = self.position.number();
        let is_dropped = number.max(1) <= log.last_dropped && (number > 0 || log.is_link_dropped);
        let Some(feed) = log.feed.as_ref().filter(|_| !is_dropped) else {
            return Ok(CheckpointLag { status: LagStatus::Dropped, ..known });
        };

        // Only the event's fingerprint proves that a consumer reads this log, and not one with the
        // same name in another database.
        let needs_proof = matches!(self.link, LogReference::Feed(_));
        match feed.head_after(self.position).await {
            Ok(_) if needs_proof && self.position.time_bits().is_none() => Ok(unknown),
            Ok(head) => {
                let lag = head.number().saturating_sub(number.max(log.last_dropped));
                Ok(CheckpointLag {
                    head: Some(head.number()),
                    lag: Some(lag),
                    status: LagStatus::Ok,
                    ..known
                })
            }
            Err(log::Error::BeyondHead { head, .. }) if !needs_proof => {
                Ok(CheckpointLag { head: Some(head), status: LagStatus::Lost, ..known })
            }
            Err(log::Error::BeyondHead { .. } | log::Error::Gone(_)) => Ok(unknown),
            Err(error) => Err(error),
        }
    }
}

struct LinkedLog {
    kind: Kind,
    name: String,
    /// `None` if the log was dropped.
    feed: Option<SqlFeed>,
    last_dropped: u64,
    /// True if the checkpoint refers to a dropped log, and not to the present one of that name.
    is_link_dropped: bool,
}

impl LinkedLog {
    async fn find(
        db: &Arc<dyn Database>,
        link: &LogReference,
    ) -> Result<Option<LinkedLog>, log::Error> {
        let mut is_link_dropped = false;
        let (kind, name) = match link {
            LogReference::Feed(feed) => {
                let (kind, name) = feed.split_once(':').unwrap_or_default();
                (kind.to_owned(), name.to_owned())
            }
            LogReference::Id(id) => {
                let query = Statement::new("SELECT kind, name FROM ev_log WHERE id = ?1").bind(*id);
                let Some(mut row) = db.read_one(query).await? else { return Ok(None) };
                let kind: String = row.take(0)?;
                let name: String = row.take(1)?;
                is_link_dropped = kind == dropped::KIND;
                if is_link_dropped {
                    // The position's number shows if it is in the dropped log or in a new one.
                    (Kind::Log.to_string(), dropped::former_name(*id, &name))
                } else {
                    (kind, name)
                }
            }
        };

        let Some(kind) = Kind::from_stored(&kind) else { return Ok(None) };
        let last_dropped =
            if kind == Kind::Log { dropped::last_number(&**db, &name).await? } else { 0 };
        let feed = match SqlFeed::open(db.clone(), kind, &name).await {
            Ok(feed) => Some(feed),
            Err(log::Error::Db(error)) => return Err(error.into()),
            Err(_) if last_dropped > 0 => None,
            Err(_) => return Ok(None),
        };
        Ok(Some(LinkedLog { kind, name, feed, last_dropped, is_link_dropped }))
    }
}
