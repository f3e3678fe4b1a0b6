//! Answers to requests on the open database: statements, batches and watches.

use std::io::{self, ErrorKind::InvalidData};
use std::sync::Arc;

use bytes::BytesMut;

use crate::member::Failure;
use crate::member::session::QueryAnswer;
use crate::server::client::ClientError::{self, Failed};
use crate::server::client::{ClientRequestId, memory};
use crate::server::dqlite::sink::RowExtensions;
use crate::sqlite::{BatchStatement, Cancel, ExecSummary, pragma};
use quire_base::limits;
use quire_base::memory::Reservation;
use quire_base::sql::{self, Control};
use quire_client::wire::{self, BatchItem, DatabaseVersion, Params, Response, Text, Value, code};

use super::deletion::NO_OP;
use super::{AnswerRest, DATABASE_ID, DqliteConnection, Refusal, RowsSink, SendState, put, text};

impl DqliteConnection {
    pub(super) async fn prepare(
        &mut self,
        database: u64,
        sql: &Text,
        tail: bool,
    ) -> Result<Response, Refusal> {
        self.check_open(database)?;
        let sql = text(sql)?;
        let mut deletion = None;
        if self.is_hosted() {
            self.recreate_if_deleted().await?;
            deletion = sql::pieces(sql).next().filter(|it| pragma::deletes_database(it.text));
        }
        let open = self.opened()?;
        let (described, bytes) = open.session.describe(deletion.map_or(sql, |_| NO_OP)).await?;
        let bytes = deletion.map_or(bytes, |piece| piece.start + piece.text.len());
        let (first, rest) = sql.split_at_checked(bytes).unwrap_or((sql, ""));
        if !tail && !sql::is_blank(rest) {
            return Err(Failure::NonemptyTail.into());
        }
        let statement = open.statements.add(first).map_err(|why| Refusal::new(code::ERROR, why))?;
        let (params, tail) = (described.parameters as u64, tail.then_some(bytes as u64));
        Ok(Response::Stmt { database: 0, statement, params, tail })
    }

    pub(super) fn prepared(&mut self, database: u32, statement: u32) -> Result<Arc<str>, Refusal> {
        self.check_open(u64::from(database))?;
        let sql = self.opened()?.statements.get(statement).cloned();
        sql.ok_or_else(|| Refusal::new(code::NOTFOUND, code::NO_STATEMENT))
    }

    pub(super) fn finalize(&mut self, database: u32, statement: u32) -> Result<Response, Refusal> {
        self.close_if_leader_lost();
        let open = self.open.as_mut().filter(|_| u64::from(database) == DATABASE_ID);
        match open.ok_or_else(Refusal::not_open)?.statements.remove(statement) {
            true => Ok(Response::Empty),
            false => Err(Refusal::new(code::NOTFOUND, code::NO_STATEMENT)),
        }
    }

    pub(super) async fn exec(
        &mut self,
        request_id: Option<ClientRequestId>,
        sql: &str,
        params: &Params,
        cancel: &Cancel,
    ) -> Result<Response, Refusal> {
        if self.is_hosted() {
            // The box keeps the future small for all other nodes.
            return Box::pin(self.exec_hosted(request_id, sql, params, cancel)).await;
        }
        self.exec_script(request_id, sql, params, cancel).await
    }

    pub(super) async fn exec_script(
        &mut self,
        request_id: Option<ClientRequestId>,
        sql: &str,
        params: &Params,
        cancel: &Cancel,
    ) -> Result<Response, Refusal> {
        let _decoded = self.hold_decoded(params.len() * size_of::<Value>())?;
        let (has_sent_hello, is_python) = (self.version > 0, self.is_python_transaction);
        let session = &mut self.opened()?.session;
        let ran = match session.execute(sql, || values(params), request_id, cancel).await {
            // After such codes as "disk full", dqlite's Python client forgets its transaction, and
            // its next `commit()` succeeds. Our own clients need the real code, to avoid a retry.
            Err(Failed(failure))
                if !has_sent_hello && sql::control(sql) == Some(Control::Commit) =>
            {
                if is_python {
                    // That client expects its transaction to be open still, as it is in SQLite.
                    session.hold_failed_commit();
                }
                Err(Failed(session.as_ended_transaction(failure)))
            }
            ran => ran,
        };
        if matches!(ran, Err(Failed(Failure::NotLeader))) && sql::control(sql).is_some() {
            // A statement such as BEGIN failed. The client may have sent more statements already.
            // Closing the database keeps them from running without a transaction.
            self.close();
        }
        let done = |ran: ExecSummary| Response::Result {
            last_insert_id: ran.last_insert_rowid,
            rows_affected: affected(ran.changes),
        };
        ran.map(done).or_else(already_executed)
    }

    pub(super) async fn query(
        &mut self,
        request_id: Option<ClientRequestId>,
        sql: &str,
        params: &Params,
        cancel: &Cancel,
        out: &mut BytesMut,
    ) -> Result<SendState, Refusal> {
        let _decoded = self.hold_decoded(params.len() * size_of::<Value>())?;
        let extensions = self.extensions;
        let is_hosted = self.is_hosted();
        let sql = if is_hosted { Box::pin(self.replace_deletion(sql, cancel)).await? } else { sql };
        let session = &mut self.opened()?.session;
        let mut may_repeat = session.is_plain();
        let answer = loop {
            let sink = RowsSink::new(extensions, session.record.account());
            match session.query(sql, values(params)?, request_id, cancel, sink).await {
                // The database was replaced during the query. A client that uses only this member
                // would not retry after "not leader", so the node does.
                Err(Failed(Failure::NotLeader))
                    if may_repeat
                        && session.failed_by_replacement::<()>(&Err(Failure::NotLeader)) =>
                {
                    may_repeat = false
                }
                answer => break answer,
            }
        };
        if is_hosted {
            self.track_deletion(sql, answer.is_ok());
        }
        self.rows(answer, cancel, out)
    }

    /// Runs several statements as one transaction. The answer has one row for each statement.
    pub(super) async fn batch(
        &mut self,
        database: u64,
        items: &[BatchItem],
        cancel: &Cancel,
        out: &mut BytesMut,
    ) -> Result<SendState, Refusal> {
        // The batch uses up its request id, even if it fails.
        let request_id = self.request_id.take();
        self.check_open(database)?;
        if self.is_hosted() {
            self.recreate_if_deleted().await?;
            self.rule_out_deletion()?;
        }
        let _decoded = self.hold_decoded(items.iter().map(decoded_bytes).sum())?;
        let may_return = self.version >= wire::EXTENSION_VERSION_WATCH;
        let statements = items.iter().map(|BatchItem { sql, changes, params }| {
            let (sql, params) = (text(sql)?.to_owned(), values(params)?);
            Ok(BatchStatement { sql, params, changes: *changes, may_return })
        });
        let statements = statements.collect::<Result<Vec<_>, Refusal>>()?;
        let extensions = RowExtensions { accepts_nul: true, ..RowExtensions::default() };
        let sink = RowsSink::new(extensions, self.record.account());
        let sql_at = |at: usize| items.get(at)?.sql.as_str();
        let answer =
            self.opened()?.session.batch(statements, sql_at, request_id, cancel, sink).await;
        self.rows(answer, cancel, out)
    }

    pub(super) fn rows(
        &mut self,
        answer: Result<QueryAnswer<Box<RowsSink>>, ClientError>,
        cancel: &Cancel,
        out: &mut BytesMut,
    ) -> Result<SendState, Refusal> {
        match answer {
            Ok(QueryAnswer::More(mut sink)) => {
                *out = sink.take_part();
                self.more = Some(AnswerRest::Rows(sink));
                Ok(SendState::Part)
            }
            Ok(QueryAnswer::Done(_, sink)) => match sink.finish() {
                Ok((messages, held)) => {
                    (*out, self.answer_memory) = (messages, Some(held));
                    Ok(SendState::All)
                }
                Err(error) => Ok(SendState::Failed(io::Error::new(InvalidData, error))),
            },
            // The answer to the client's Interrupt request will also end this query. If an operator
            // stopped the query, no Interrupt was sent, so the next arm reports the error.
            Err(Failed(Failure::Interrupted))
                if cancel.is_cancelled() && !self.record.is_asked_to_end() =>
            {
                Ok(SendState::Interrupted)
            }
            Err(failure) => {
                put(out, &already_executed(failure)?);
                Ok(SendState::All)
            }
        }
    }

    /// Returns the applied version as soon as it differs from `seen`, or after a time limit. The
    /// client sends `seen`, so it misses no change between two requests.
    pub(super) async fn watch(
        &mut self,
        id: u64,
        seen: DatabaseVersion,
        cancel: &Cancel,
    ) -> Result<Response, Refusal> {
        self.check_open(id)?;
        self.record.begin("(a watch)");
        let database = self.opened()?.session.watched()?;
        let version = || {
            let store = database.store();
            DatabaseVersion { database: store.id(), version: store.applied().version }
        };
        let next = database.next_version();
        if version() == seen {
            tokio::select! {
                biased;
                () = next => {}
                () = cancel.cancelled() => {}
                () = tokio::time::sleep(limits::WATCH_WAIT_MAX) => {}
            }
            // After a loss of leadership, the client must watch the next leader.
            self.check_open(id)?;
        }
        Ok(Response::WatchOk(version()))
    }

    /// Charges the `bytes` of a decoded request, which can be larger than its frame.
    fn hold_decoded(&self, bytes: usize) -> Result<Option<Reservation>, Refusal> {
        let held = memory::request_charge(bytes).map(|bytes| self.record.account().reserve(bytes));
        held.transpose().map_err(|why| Refusal::new(code::NOMEM, why))
    }
}

/// Returns the memory that a statement of a batch needs in addition to the request's frame.
fn decoded_bytes(item: &BatchItem) -> usize {
    let fixed = size_of::<BatchItem>() + size_of::<BatchStatement>();
    fixed + item.sql.as_bytes().len() + item.params.len() * size_of::<Value>()
}

/// Turns the failure "already executed" into a normal response.
fn already_executed(error: ClientError) -> Result<Response, Refusal> {
    let Failed(Failure::AlreadyExecuted { last_insert_rowid, changes, outcome }) = error else {
        return Err(error.into());
    };
    let (last_insert_id, rows_affected) = (last_insert_rowid, affected(changes));
    Ok(Response::AlreadyExecuted { last_insert_id, rows_affected, outcome: outcome.into() })
}

/// Cuts a count of rows to the protocol's 32 bits.
fn affected(changes: u64) -> u64 {
    changes & u64::from(u32::MAX)
}

fn values(params: &Params) -> Result<Vec<Value>, Failure> {
    params.to_values().map_err(|_| Failure::BindParameters)
}
