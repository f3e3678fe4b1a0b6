//! The leader's side of an idempotent request: one write or one transaction, with a follower's
//! request id or a Hrana client's key.
//!
//! A single statement stores its result as any statement with an id does. A transaction stores the
//! answers of all its statements at COMMIT. A retry gets these answers one by one, inside an empty
//! transaction, so each protocol writes the same answer as for the first attempt.
//!
//! *Invariant*: the request writes only in the transaction that carries its id. The answer to a
//! retry counts only if that transaction has committed, now or before.

use std::sync::Arc;

use rusqlite::ffi;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::member::Failure;
use crate::member::session::QueryAnswer;
use crate::server::client::{ClientError, ClientRequestId};
use crate::server::http::once::RequestKey;
use crate::server::http::relay::repeat::SqlEffect;
use crate::server::http::request::HttpRequest;
use crate::server::http::sink::{JsonSink, RowForm};
use crate::server::http::statement::{JsonSession, NextRows, sql_error};
use crate::sqlite::{ExecSummary, OnceRequest, Value};
use quire_base::sql::{self, Verb};
use quire_base::{Permission, limits};

use super::{AttemptStatus, RelayAttempt, RunningAttempt};

/// Largest outcome of a transaction. The rest of a stored result is for its header.
const OUTCOME_BYTES_MAX: usize = limits::REQUEST_RESULT_BYTES_MAX - 64;

/// Stored answer of one statement of a transaction. docs/format.md shows the JSON.
#[derive(Serialize, Deserialize)]
struct StoredAnswer {
    #[serde(rename = "h")]
    text_hash: u32,
    /// The columns and the rows, as the request's protocol writes them.
    #[serde(rename = "c", default, skip_serializing_if = "String::is_empty")]
    columns: String,
    #[serde(rename = "r", default, skip_serializing_if = "String::is_empty")]
    rows: String,
    #[serde(rename = "w")]
    wrote: bool,
    /// `last_insert_rowid()`, `changes()` and the growth of `total_changes()`.
    #[serde(rename = "n")]
    counts: (i64, u64, u64),
}

fn hash_of(sql: &str) -> u32 {
    (xxh3_64(sql.as_bytes()) >> 32) as u32
}

enum Stage {
    /// No statement has carried the id yet. `None` if it predates a restore or a recovery.
    Unused(Option<ClientRequestId>),
    /// The transaction runs. Holds its answers as JSON lines, or `None` if they cannot be stored.
    Recording(Option<Vec<u8>>),
    /// The transaction has committed before. Holds the answers that are not replayed yet.
    Replaying(std::vec::IntoIter<StoredAnswer>),
    Spent,
}

/// Runs the statements of an attempt in a session.
pub(crate) struct AttemptRunner {
    running: Arc<RunningAttempt>,
    stage: Stage,
    /// True for a first attempt in a database that has no page yet.
    is_database_empty: bool,
    /// Hash of the body, stored before the answers. It detects a client's reuse of its key.
    fingerprint: Option<[u8; 16]>,
}

impl AttemptRunner {
    /// Returns `None` unless the request has an id of a follower.
    pub(crate) fn of(call: &HttpRequest, session: &JsonSession) -> Option<Box<AttemptRunner>> {
        let running = call.running_attempt()?;
        let request_id = running.attempt.key.request_id(call, session.session.database_id()).ok();
        let database = call.database().ok().and_then(|name| call.member().find_database(&name));
        let is_empty = database.is_some_and(|it| it.store().head().page_count == 0);
        let is_database_empty = is_empty && !running.attempt.is_repeat;
        let stage = Stage::Unused(request_id);
        Some(Box::new(AttemptRunner { running, stage, is_database_empty, fingerprint: None }))
    }

    pub(crate) fn of_key(
        call: &HttpRequest,
        key: RequestKey,
        session: &JsonSession,
    ) -> Box<AttemptRunner> {
        Box::new(AttemptRunner {
            running: RunningAttempt::new(RelayAttempt { key, is_repeat: call.is_repeat() }),
            stage: Stage::Unused(key.request_id(call, session.session.database_id()).ok()),
            is_database_empty: false,
            fingerprint: Some(call.fingerprint()),
        })
    }

    pub(crate) fn has_committed(&self) -> bool {
        *self.running.status.lock() == AttemptStatus::Committed
    }

    fn outcome_head(&self) -> &[u8] {
        self.fingerprint.as_slice().as_flattened()
    }

    /// Begins a statement, like [`JsonSession::start`].
    pub(crate) async fn start(
        &mut self,
        session: &mut JsonSession,
        sql: &str,
        params: Vec<Value>,
        sink: JsonSink,
    ) -> NextRows {
        let effect = SqlEffect::of(sql);
        if !session.session.client_has_transaction() && !matches!(self.stage, Stage::Unused(_)) {
            self.stage = Stage::Spent;
        }

        match (&mut self.stage, effect) {
            (_, SqlEffect::Setting | SqlEffect::Rollback) => {
                session.start_into(sql, params, sink).await
            }
            (Stage::Unused(request_id), SqlEffect::Write | SqlEffect::Begin) => {
                // Storing the id must not write the first page, because that page fixes
                // `auto_vacuum`. The follower then sends the request without an id.
                let request_id =
                    request_id.filter(|_| !self.is_database_empty || writes_first_page(sql));
                self.stage = Stage::Spent;
                let answer = match request_id {
                    Some(request_id) if effect == SqlEffect::Begin => {
                        self.begin(session, request_id, sql, sink).await
                    }
                    Some(request_id) => self.write(session, request_id, sql, params, sink).await,
                    None => Err(forgotten()),
                };
                if matches!(&answer, Err(ClientError::Failed(Failure::Sql(error)))
                    if error.code == OnceRequest::FORGOTTEN)
                {
                    *self.running.status.lock() = AttemptStatus::Forgotten;
                }
                answer
            }

            (Stage::Recording(_) | Stage::Replaying(_), SqlEffect::Commit) => {
                self.commit(session, sql, sink).await
            }
            (Stage::Recording(lines), _) => {
                let answer = session.start_into(sql, params, sink).await;
                record(lines, sql, &answer);
                answer
            }
            (Stage::Replaying(answers), _) => {
                let answer = replay(answers.next(), session, sql, sink);
                if answer.is_err() {
                    self.stage = Stage::Spent;
                }
                answer
            }

            (Stage::Unused(_) | Stage::Spent, SqlEffect::Read | SqlEffect::Commit) => {
                session.start_into(sql, params, sink).await
            }
            // The follower gives no id to a request with such a statement. If one ran without the
            // id, a retry would run it again.
            (Stage::Unused(_) | Stage::Spent, _) => {
                Err(sql_error(ffi::SQLITE_ABORT, "the transaction of this request has ended"))
            }
        }
    }

    /// Runs a statement that is a transaction of its own.
    async fn write(
        &self,
        session: &mut JsonSession,
        request_id: ClientRequestId,
        sql: &str,
        params: Vec<Value>,
        mut sink: JsonSink,
    ) -> NextRows {
        // The client has not asked for an id, so the limit of stored results must not fail it.
        sink.needs_stored_rows = false;
        session.request_id = Some(request_id);
        let answer = session.start_into(sql, params, sink).await?;
        *self.running.status.lock() = AttemptStatus::Committed;
        Ok(answer)
    }

    async fn begin(
        &mut self,
        session: &mut JsonSession,
        request_id: ClientRequestId,
        sql: &str,
        sink: JsonSink,
    ) -> NextRows {
        // With the write slot, no other attempt can commit between the lookup and the snapshot.
        let may_write = session.session.permission() > Permission::Read;
        let begin = if may_write { "BEGIN IMMEDIATE" } else { sql };
        session.request_id = Some(request_id);
        match session.start_into(begin, Vec::new(), sink).await {
            Err(ClientError::Failed(Failure::AlreadyExecuted { outcome, .. })) => {
                let lines = outcome.strip_prefix(self.outcome_head());
                let lines = lines.ok_or_else(|| Failure::from(OnceRequest::reused()))?;
                if lines.is_empty() {
                    return Err(Failure::from(OnceRequest::unstored()).into());
                }
                let answers = serde_json::Deserializer::from_slice(lines).into_iter();
                let answers: Result<Vec<StoredAnswer>, _> = answers.collect();
                let mut answers = answers.unwrap_or_default().into_iter();
                let no_rows = session.sink(RowForm::None);
                let answer = replay(answers.next(), session, sql, no_rows)?;

                // The conditions of a batch ask whether a transaction is open.
                let no_rows = session.sink(RowForm::None);
                session.start_into("BEGIN", Vec::new(), no_rows).await?;
                self.stage = Stage::Replaying(answers);
                Ok(answer)
            }
            answer => {
                let mut lines = Some(Vec::new());
                record(&mut lines, sql, &answer);
                self.stage = Stage::Recording(lines);
                answer
            }
        }
    }

    async fn commit(&mut self, session: &mut JsonSession, sql: &str, sink: JsonSink) -> NextRows {
        match std::mem::replace(&mut self.stage, Stage::Spent) {
            // The node has rolled the transaction back, and COMMIT reports the reason.
            Stage::Recording(_) if !session.session.in_transaction() => {}
            // The transaction of a reader carries no id.
            Stage::Recording(_) if session.session.permission() == Permission::Read => {}
            Stage::Recording(lines) => {
                let outcome = [self.outcome_head(), &lines.unwrap_or_default()].concat();
                session.session.set_outcome(&outcome)?;
            }
            Stage::Replaying(answers) if answers.as_slice().is_empty() => {}
            _ => return Err(forgotten()),
        }
        let answer = session.start_into(sql, Vec::new(), sink).await?;
        *self.running.status.lock() = AttemptStatus::Committed;
        Ok(answer)
    }
}

/// True if `sql` writes to an empty database whenever it succeeds.
fn writes_first_page(sql: &str) -> bool {
    let locks =
        |word: &str| ["IMMEDIATE", "EXCLUSIVE"].iter().any(|it| it.eq_ignore_ascii_case(word));
    match Verb::of(sql) {
        Verb::Begin => sql::words(sql).any(locks),
        verb => verb == Verb::Create,
    }
}

fn forgotten() -> ClientError {
    Failure::from(OnceRequest::forgotten()).into()
}

/// Adds an answer to `lines`. Drops them all if it is an error, or if they get too large.
fn record(lines: &mut Option<Vec<u8>>, sql: &str, answer: &NextRows) {
    *lines = lines.take().and_then(|mut lines| {
        let Ok(QueryAnswer::Done(ran, sink)) = answer else { return None };
        // A replay of a truncated result would look complete.
        if sink.rows.len() > OUTCOME_BYTES_MAX || sink.rows_left_out > 0 {
            return None;
        }
        let stored = StoredAnswer {
            text_hash: hash_of(sql),
            columns: String::from_utf8(sink.columns.clone()).ok()?,
            rows: String::from_utf8(sink.rows.clone()).ok()?,
            wrote: ran.wrote,
            counts: (ran.last_insert_rowid, ran.changes, ran.total_changes),
        };
        serde_json::to_writer(&mut lines, &stored).ok()?;
        lines.push(b'\n');
        (lines.len() <= OUTCOME_BYTES_MAX).then_some(lines)
    });
}

/// Gives a stored answer as that of `sql`. Fails if the answer belongs to another statement.
fn replay(
    stored: Option<StoredAnswer>,
    session: &mut JsonSession,
    sql: &str,
    mut sink: JsonSink,
) -> NextRows {
    let stored = stored.filter(|it| it.text_hash == hash_of(sql)).ok_or_else(forgotten)?;
    sink.columns = stored.columns.into_bytes();
    sink.rows = stored.rows.into_bytes();
    let (last_insert_rowid, changes, total_changes) = stored.counts;
    let ran = ExecSummary {
        wrote: stored.wrote,
        last_insert_rowid,
        changes,
        total_changes,
        ..ExecSummary::default()
    };
    if ran.wrote {
        session.session.count_stored(sql, ran);
    }
    Ok(QueryAnswer::Done(ran, sink))
}
