//! Rollback of a client's transaction, because other sessions wait for it or an operator ends it.

use bytes::BytesMut;

use super::{DqliteConnection, Progress, Refusal, failure, put};
use crate::member::session::WAITED_TOO_LONG;
use crate::server::client::records::Ended;
use quire_client::wire::code;

/// Reason in the client's errors after an operator has ended its session.
const BY_OPERATOR: &str = "an operator ended it";

impl DqliteConnection {
    /// Waits until other sessions have waited too long for the open transaction.
    pub(crate) async fn in_the_way(&mut self) {
        match &mut self.open {
            Some(open) => open.session.blocks_others_too_long(open.waited).await,
            None => std::future::pending().await,
        }
    }

    /// Waits until the open transaction has been idle for too long, and rolls it back.
    pub(crate) async fn expire_when_idle(&mut self) {
        let Some(open) = &mut self.open else { return std::future::pending().await };
        open.session.expire_when_idle(open.waited).await;
        self.record.finish(false);
    }

    pub(crate) fn is_overdue(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.session.is_overdue())
    }

    /// Rolls back the open transaction, because other sessions have waited too long for it.
    pub(crate) fn expire(&mut self) {
        if let Some(open) = &mut self.open {
            open.session.expire(WAITED_TOO_LONG);
            self.record.finish(false);
        }
    }

    /// Carries out an operator's request to end the session. Called between two of the client's
    /// requests. `interrupted` is true if the operator's request came while the client's last
    /// request ran. If the result is `Ended::Connection`, the caller must close the connection.
    pub(crate) fn end(&mut self, interrupted: bool) -> Ended {
        let session = self.open.as_mut().map(|open| &mut open.session);
        let has_rolled_back = session.is_some_and(|session| {
            session.expire(BY_OPERATOR) || interrupted && session.explain_interrupt(BY_OPERATOR)
        });
        self.record.finish(false);
        match (has_rolled_back, interrupted) {
            (true, _) => Ended::Transaction,
            (false, true) => Ended::Statement,
            (false, false) => Ended::Connection,
        }
    }

    /// Writes the error answer to a request. After "not leader", also closes the database, unless
    /// the client reads on followers. The client may have sent more requests of the same
    /// transaction already. With the database closed, these requests fail too.
    pub(super) fn refuse(&mut self, refusal: &Refusal, out: &mut BytesMut) -> Progress {
        if refusal.code == code::NOT_LEADER {
            self.open = self.open.take().filter(|open| open.term.is_none());
        }
        if refusal.code == code::INTERRUPT && self.record.is_asked_to_end() {
            put(out, &failure(refusal.code, &format!("{}: {BY_OPERATOR}", refusal.text)));
        } else {
            put(out, &failure(refusal.code, &refusal.text));
        }
        Progress::All
    }

    /// Notes in the session's record that the request has ended, unless its answer has more parts.
    pub(super) fn note_end(&self, progress: Progress) -> Progress {
        if !matches!(progress, Progress::Part) {
            let open = self.open.as_ref();
            self.record.finish(open.is_some_and(|open| open.session.in_transaction()));
        }
        progress
    }
}
