//! Sends a script's consecutive reads together, so that they share a round trip. The node runs and
//! checks each of them as if it had come alone.
//!
//! *Invariant*: an answer is returned only if all earlier answers were read to their ends.

use std::time::Duration;

use tokio::time::Instant;

use crate::retry::attempt::{AttemptError, CallEffect, classify_failure};
use crate::retry::op::Op;
use crate::transport::pool::LentConnection;
use crate::types::rows::{RowOrigin, RowStream};
use crate::wire::{Params, Request, Response};
use crate::{DriverError, Session, sql};
use quire_base::limits::REQUESTS_AHEAD_MAX;

/// The requests must fit into the sockets' buffers, because a node reads nothing while it waits to
/// send an answer.
const TEXT_BYTES_MAX: usize = 16 << 10;

/// Reads that are sent, with answers outstanding. It holds a connection of the pool.
pub struct Pipeline {
    lent: LentConnection,
    timeout: Duration,
    due: usize,
}

debug_fields!(Pipeline { due });

/// True for a read that neither uses nor changes the state of its connection.
fn is_plain_read(statement: &str) -> bool {
    sql::is_read_only(statement)
        && !sql::leaves_state(statement)
        && !sql::counters::calls_any(statement)
        && sql::parameters(statement) == 0
        && !statement.contains('\0')
}

impl Pipeline {
    /// Sends the reads with which `statements` begin. Returns `None` if nothing would be gained,
    /// or if the session has a connection of its own.
    pub async fn send<'a>(
        session: &Session,
        statements: impl Iterator<Item = &'a str>,
    ) -> Result<Option<Pipeline>, DriverError> {
        let Some(database) = session.unpinned() else { return Ok(None) };
        let mut bytes = 0;
        let fits = |statement: &&str| {
            bytes += statement.len();
            bytes <= TEXT_BYTES_MAX && is_plain_read(statement)
        };
        let reads: Vec<&str> = statements.take(REQUESTS_AHEAD_MAX).take_while(fits).collect();
        if reads.len() < 2 {
            return Ok(None);
        }

        let call = database.call(CallEffect::Read, false);
        let (mut lent, _) = database.client().inner.run(call, &Op::Connect).await?;
        // dqlite takes no request while it answers another one.
        let Some(connection) = lent.get().ok().filter(|it| it.is_quire()) else { return Ok(None) };
        let id = u64::from(connection.database_id());
        let request = |sql: &&str| Request::QuerySql {
            database: id,
            sql: (*sql).into(),
            params: Params::default(),
        };
        let requests: Vec<Request> = reads.iter().map(request).collect();
        let is_sent = connection.send_ahead(&requests, call.deadline).await.is_ok();
        Ok(is_sent.then(|| Pipeline { lent, timeout: database.call_timeout(), due: reads.len() }))
    }

    /// True when each answer was returned.
    pub fn is_done(&self) -> bool {
        self.due == 0
    }

    /// Returns the next answer. `None` means that it is lost, with all later ones: drop the
    /// pipeline, and run that read alone.
    pub async fn answer(&mut self) -> Option<Result<RowStream<'_>, DriverError>> {
        let connection = self.lent.get().ok().filter(|it| it.pending_answers() == self.due)?;
        let answer = connection.response(Instant::now() + self.timeout).await.ok()?;
        self.due -= 1;
        let Response::Failure { code, message } = answer else {
            let source = RowOrigin::Pinned(&mut self.lent);
            return Some(RowStream::new(source, &answer, CallEffect::Read, self.timeout));
        };
        match classify_failure(CallEffect::Read, code, &message) {
            AttemptError::Fail(error) => Some(Err(error)),
            AttemptError::Again(_) => {
                self.lent.discard();
                None
            }
        }
    }
}
