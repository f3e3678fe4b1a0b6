//! The open transactions of Hrana that run through this follower. A follower that stops lets them
//! finish, and then closes the others. Otherwise they would keep the leader's write slot.
//!
//! *Invariant*: a stream is closed only with its latest baton. So a client that has switched to
//! another member keeps its transaction.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use http_body_util::Full;
use hyper::http::{HeaderValue, Request};
use parking_lot::Mutex;
use serde_json::json;
use tokio::time::{Instant, sleep_until, timeout};

use crate::member::OpenTransaction;
use crate::server::context::ConnectionContext;
use crate::server::http::request::{CALLER_HEADER, HttpRequest};
use quire_base::{NodeId, limits};

use super::forward::{Forwarder, Recipient};

/// Time after a client's last request in which it may still switch to another member.
const MOVE_WAIT: Duration = Duration::from_millis(250);

/// Longest time that a stop waits for the leader to close the streams.
const CLOSE_MAX: Duration = Duration::from_secs(1);

/// The member of a stream, and its id there.
type StreamId = (NodeId, u64);

#[derive(Default)]
pub(crate) struct RelayedTransactions(Mutex<BTreeMap<StreamId, RelayedTransaction>>);

struct RelayedTransaction {
    baton: String,
    database: String,
    caller: HeaderValue,
    used_at: Instant,
    /// Delays a graceful stop.
    _open: OpenTransaction,
}

impl RelayedTransactions {
    pub(crate) fn record(&self, stream: StreamId, baton: &str, call: &HttpRequest) {
        let Some(caller) = call.caller_header() else { return };
        let relayed = RelayedTransaction {
            baton: baton.to_owned(),
            database: call.database_text().to_owned(),
            caller,
            used_at: Instant::now(),
            _open: call.member().count_transaction(),
        };

        let mut all = self.0.lock();
        // Evict idle entries: a transaction may have ended through another member.
        while let Some(oldest) = all.first_entry()
            && oldest.get().used_at.elapsed() > limits::STREAM_IDLE_MAX
        {
            oldest.remove();
        }
        if all.len() >= limits::STREAMS_MAX {
            all.pop_first();
        }
        all.insert(stream, relayed);
    }

    pub(crate) fn forget(&self, stream: StreamId) {
        self.0.lock().remove(&stream);
    }

    /// Closes all streams. Call it after the last request of a client.
    pub(crate) async fn close(&self, forwarder: &Forwarder, context: &ConnectionContext) {
        let close = async |((id, _), relayed): (StreamId, RelayedTransaction)| {
            sleep_until(relayed.used_at + MOVE_WAIT).await;
            // A `close` on its own would also work with a baton that was used already.
            let requests = json!([{ "type": "get_autocommit" }, { "type": "close" }]);
            let body = json!({ "baton": relayed.baton, "requests": requests }).to_string();
            let request =
                Request::post(format!("http://member/db/{}/v3/pipeline", relayed.database))
                    .header(CALLER_HEADER, relayed.caller)
                    .body(Full::from(body));
            let link = forwarder.link(context, Recipient { id, is_leader: true }).await.ok()?;
            forwarder.send(context, link, request.ok()?).await.ok()
        };
        let all = std::mem::take(&mut *self.0.lock());
        // A stream that stays open expires at the leader.
        let _ = timeout(CLOSE_MAX, join_all(all.into_iter().map(close))).await;
    }
}
