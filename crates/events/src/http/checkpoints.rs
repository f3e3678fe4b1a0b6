//! `/db/DB/checkpoints/NAME`. Two columns are reused: `failed` holds the saved position with its
//! mark (the event's fingerprint), and `scanned_to` the id of the log that the last save has named.
//!
//! *Invariant*: the client's SQL is committed only together with a move of the checkpoint to a
//! higher position. So that SQL takes effect once.

use std::sync::Arc;

use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use quire_base::sql;
use serde::Deserialize;
use serde_json::Value as Json;
use serde_json::value::RawValue;

use super::refusal::{CONDITION_FAILED, Refusal};
use super::url::Options;
use super::{json, logs};
use crate::checkpoint::{Checkpoint, IS_NAMED, Progress};
use crate::db::{Database, DbError, ReadLevel, Statement, Value, WriteId};
use crate::feed::{Kind, Position, SqlFeed};
use crate::lease::Fence;
use crate::log::dropped;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SaveBody {
    from: Json,
    to: Json,
    state: Option<Box<RawValue>>,
    fence: Option<String>,
    sql: Option<Vec<StatementBody>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StatementBody {
    sql: String,
    args: Option<Vec<Json>>,
    changes: Option<u64>,
}

impl StatementBody {
    fn into_statement(self) -> Result<Statement, Refusal> {
        let wrong = |why: &str| Refusal::new(400, "SQL_INPUT_ERROR", why);
        sql::check_script(&self.sql).map_err(|why| wrong(&why))?;
        if self.sql.contains('\0') {
            // SQLite would run only the text before it.
            return Err(wrong("a statement cannot hold a NUL"));
        }
        if sql::control(&self.sql).is_some() {
            return Err(wrong("a request is one transaction: leave out BEGIN and COMMIT"));
        }
        let (args, wanted) = (self.args.unwrap_or_default(), sql::parameters(&self.sql));
        if args.len() != wanted {
            let why = format!("a statement has {wanted} parameters and {} values", args.len());
            return Err(Refusal::new(400, "ARGS_INVALID", why));
        }
        let values = args.into_iter().map(|arg| json::sql_value(arg, &STANDARD));
        let params: Result<Vec<Value>, _> = values.collect();
        let params = params.map_err(|why| Refusal::new(400, "ARGS_INVALID", why))?;
        Ok(Statement { params, expect: self.changes, ..Statement::new(self.sql) })
    }
}

fn if_marked(position: Position) -> Option<Position> {
    position.time_bits().is_some().then_some(position)
}

/// A checkpoint, and the log of its position if the client has named that log.
pub(super) struct NamedCheckpoint {
    checkpoint: Checkpoint,
    kind: Kind,
    log: Option<String>,
}

impl NamedCheckpoint {
    pub(super) fn parse(name: String, options: Options<'_>) -> Result<NamedCheckpoint, Refusal> {
        let checkpoint = Checkpoint::new(name, options.one("part")?.unwrap_or_default());
        Ok(NamedCheckpoint { checkpoint, kind: options.kind()?, log: options.one("log")? })
    }

    /// Checks that the tables exist. Returns the log's feed.
    async fn open(&self, db: &Arc<dyn Database>) -> Result<Option<SqlFeed>, Refusal> {
        logs::require_tables(&**db).await?;
        let Some(log) = &self.log else { return Ok(None) };
        logs::open_feed(db.clone(), self.kind, log).await.map(Some)
    }

    /// Returns the refusal for a failed check of `position`.
    fn refuse(&self, error: impl Into<Refusal>, position: Position) -> Refusal {
        error.into().with_lost_position(
            self.kind,
            self.log.as_deref().unwrap_or_default(),
            position,
        )
    }

    /// Fails if `position` is in a dropped log. Numbers are not reused, so the number shows that.
    /// Every log has position 0, so there the log id that was recorded with the save decides.
    async fn check_not_dropped(
        &self,
        db: &Arc<dyn Database>,
        position: Position,
    ) -> Result<(), Refusal> {
        let number = position.number();
        let log = match &self.log {
            Some(named) if number > 0 => (self.kind == Kind::Log).then(|| named.clone()),
            _ => self.recorded_log_if_dropped(&**db, position).await?,
        };
        let Some(log) = log else { return Ok(()) };
        if dropped::last_number(&**db, &log).await? < number.max(1) {
            return Ok(());
        }

        let head = logs::open_feed(db.clone(), Kind::Log, &log).await?.head().await?;
        let remedy = if number == 0 { "delete it" } else { "move it to 0, or delete it" };
        let message = format!("the checkpoint belongs to an earlier log {log}: {remedy}.");
        let refusal = Refusal { message, ..Refusal::rewound(number, head.number()) };
        Err(refusal.with_lost_position(Kind::Log, &log, position))
    }

    /// Returns the name of the log that the save of `with_lost_position` has named, if that log was
    /// dropped since.
    async fn recorded_log_if_dropped(
        &self,
        db: &dyn Database,
        at: Position,
    ) -> Result<Option<String>, DbError> {
        let recorded_log =
            format!("SELECT scanned_to FROM ev_checkpoint WHERE {IS_NAMED} AND position = ?3");
        let select =
            format!("SELECT id, name FROM ev_log WHERE id = ({recorded_log}) AND kind = ?4");
        let query = self.checkpoint.bind(select).bind(at.number()).bind(dropped::KIND);
        let Some(mut row) = db.read(ReadLevel::Local, query).await?.pop() else { return Ok(None) };
        Ok(Some(dropped::former_name(row.take(0)?, &row.take::<String>(1)?)))
    }

    /// Records which log a checkpoint reads, for the list of lags. Writes only if that has changed.
    ///
    /// This is not in the save's batch, which must stay as in release 0.15: during an upgrade, a
    /// retry with the same idempotency key can reach a leader of the other release.
    async fn record_log(
        &self,
        db: &dyn Database,
        log_id: i64,
        at: Position,
    ) -> Result<(), DbError> {
        let differs = format!("{IS_NAMED} AND scanned_to <> ?3 AND position = ?4");
        let bind = |sql: String| self.checkpoint.bind(sql).bind(log_id).bind(at.number());
        let probe = bind(format!("SELECT 1 FROM ev_checkpoint WHERE {differs}"));
        if !db.read(ReadLevel::Local, probe).await?.is_empty() {
            let update = bind(format!("UPDATE ev_checkpoint SET scanned_to = ?3 WHERE {differs}"));
            db.write_new(update).await?;
        }
        Ok(())
    }

    pub(super) async fn load(self, db: Arc<dyn Database>) -> Result<String, Refusal> {
        let feed = self.open(&db).await?;
        let select = format!("SELECT position, state, failed FROM ev_checkpoint WHERE {IS_NAMED}");
        let mut row = db.read_one(self.checkpoint.bind(select)).await?;
        let saved = row.as_mut().map_or(Ok(None), |row| row.take::<Option<String>>(2))?;
        let saved = saved.and_then(|text| text.parse::<Position>().ok());
        let Progress { position, state } = Progress::from_row(row)?;
        // Another program may have changed only the number. The stored mark is then stale.
        let position = match (saved.filter(|it| it.number() == position), feed) {
            (Some(saved), _) => saved,
            (None, Some(feed)) => {
                let marked = feed.position(position).await;
                marked.map_err(|error| self.refuse(error, Position::unmarked(position)))?
            }
            (None, None) => Position::unmarked(position),
        };
        let state = json::bytes_field("state", state.as_deref().unwrap_or(b"null"));
        Ok(format!(r#"{{"position":"{position}",{state}}}"#))
    }

    /// Returns a statement that fails its batch if the number of `with_lost_position` is saved with
    /// another mark.
    fn check_mark(&self, at: Position) -> Statement {
        let other = format!(
            "SELECT 1 FROM ev_checkpoint WHERE {IS_NAMED} AND failed LIKE ?3 AND failed <> ?4"
        );
        let any_mark = format!("{}-%", at.number());
        self.checkpoint.bind(other).bind(any_mark).bind(at.to_string()).expect(0)
    }

    fn save_mark(&self, at: Position) -> Statement {
        let update = format!("UPDATE ev_checkpoint SET failed = ?3 WHERE {IS_NAMED}");
        self.checkpoint.bind(update).bind(if_marked(at).map(|it| it.to_string()))
    }

    pub(super) async fn remove(self, db: &dyn Database, id: &WriteId) -> Result<String, Refusal> {
        logs::require_tables(db).await?;
        db.write(id, self.checkpoint.delete().into()).await?;
        Ok(json::EMPTY.to_owned())
    }
}

pub(super) struct SaveRequest {
    named: NamedCheckpoint,
    from: Position,
    to: Position,
    state: Option<Bytes>,
    fence: Option<Fence>,
    effects: Vec<Statement>,
}

impl SaveRequest {
    pub(super) fn parse(named: NamedCheckpoint, body: &[u8]) -> Result<SaveRequest, Refusal> {
        let body: SaveBody = json::parse(body)?;
        let (from, to) = (json::position(&body.from)?, json::position(&body.to)?);
        let effects = body.sql.into_iter().flatten().map(StatementBody::into_statement);
        let effects = effects.collect::<Result<Vec<_>, _>>()?;
        if !effects.is_empty() && to.number() <= from.number() {
            return Err(Refusal::bad(
                "with sql, to must be above from, or the SQL could run twice",
            ));
        }
        let state = body.state.map(|state| Bytes::copy_from_slice(state.get().as_bytes()));
        let fence = body.fence.map(|token| token.parse::<Fence>()).transpose()?;
        Ok(SaveRequest { named, from, to, state, fence, effects })
    }

    pub(super) async fn run(self, db: Arc<dyn Database>, id: &WriteId) -> Result<String, Refusal> {
        let SaveRequest { named, from, to, state, fence, effects } = self;
        let feed = named.open(&db).await?;
        // A checkpoint in a dropped log may move back, but not on into the new log. An unchanged
        // position counts as forward: an idle consumer's save would record the new log.
        let is_forward = to.number() >= from.number();
        let is_checked_by_mark = feed.is_some() && if_marked(from).is_some();
        if !is_checked_by_mark && is_forward {
            named.check_not_dropped(&db, from).await?;
        }

        let mut statements = Vec::new();
        let mut in_log = Vec::new();
        if let Some(feed) = &feed {
            for position in if_marked(from).into_iter().chain([to]) {
                let check = feed.check(position).await;
                statements.push(check.map_err(|error| named.refuse(error, position))?);
                in_log.push(position);
            }
        }
        statements.extend(fence.map(|fence| fence.check(db.dialect())));
        let (checks, progress) = (statements.len(), Progress { position: to.number(), state });
        statements.extend(if_marked(from).map(|from| named.check_mark(from)));
        statements.extend(named.checkpoint.statements(db.dialect(), from.number(), progress)?);
        statements.push(named.save_mark(to));
        let internal_statements = statements.len();
        statements.extend(effects);
        let failed = match db.write(id, statements.into()).await {
            Ok(_) => {
                let log_id = feed.map_or(0, |feed| feed.log().id());
                // The save is committed, so it must not fail. The next one records the log again.
                if let Err(error) = named.record_log(&*db, log_id, to).await {
                    tracing::debug!(%error, "the log of a checkpoint was not recorded");
                }
                return Ok(json::EMPTY.to_owned());
            }
            Err(DbError::Unmet { statement }) => statement,
            Err(error) => return Err(Refusal { internal_statements, ..Refusal::from(error) }),
        };
        Err(match feed {
            Some(feed) if failed < in_log.len() => {
                let lost = in_log[failed];
                named.refuse(Refusal::rewound(lost.number(), feed.head().await?.number()), lost)
            }
            _ if failed < checks => Refusal::fenced(),
            _ if failed < internal_statements => {
                let why = format!("the checkpoint is not at position {from}: read it again");
                Refusal::new(409, "CHECKPOINT_MOVED", why)
            }
            _ => {
                let number = failed - internal_statements + 1;
                let why = format!("statement {number} has another number of changes than expected");
                Refusal::new(409, CONDITION_FAILED, why)
            }
        })
    }
}
