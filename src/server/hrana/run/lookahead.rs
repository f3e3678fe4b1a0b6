//! Tells a stream's session which statements one message of the client has. A transaction that
//! begins and commits within the message then takes the write slot, and cannot conflict. Its
//! statements share one wait for the quorum.

use std::collections::BTreeMap;

use crate::member::session::Lookahead;

use super::super::messages::{Batch, RequestKind, StreamRequest};
use super::StreamRunner;

impl StreamRunner {
    pub(super) fn announce_requests(&mut self, requests: &[StreamRequest]) {
        let stores = requests.iter().filter(|request| request.kind == RequestKind::StoreSql);
        let new_texts: BTreeMap<i32, &str> =
            stores.filter_map(|request| request.sql_id.zip(request.sql.as_deref())).collect();
        let text = |id| new_texts.get(&id).copied().or_else(|| self.stored_text(id));

        let lookahead = Lookahead::of(requests.iter().flat_map(|request| request.statements(text)));
        self.announce(lookahead);
    }

    pub(super) fn announce_batch(&mut self, batch: &Batch) {
        let stmts = batch.steps.iter().map(|step| &step.stmt);
        let texts =
            stmts.filter_map(|it| it.sql.as_deref().or_else(|| self.stored_text(it.sql_id?)));

        let lookahead = Lookahead::of(texts);
        self.announce(lookahead);
    }

    /// [`StreamRunner::conclude`] must follow, before the answer is sent.
    fn announce(&mut self, lookahead: Lookahead) {
        let session = &mut self.stream.session.session;
        session.set_lookahead(lookahead);
        if lookahead.may_commit() {
            session.hold_answers();
        }
    }

    fn stored_text(&self, id: i32) -> Option<&str> {
        self.stream.texts.get(&id).map(|text| &**text)
    }
}
