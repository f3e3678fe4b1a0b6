//! Streams between two requests, and their batons.
//!
//! A waiting stream belongs to a task, which watches its time limits. The next request asks that
//! task for the stream.
//!
//! *Invariant*: a baton works once, for one user. The exception is a request that only closes its
//! stream, which also works with the previous baton: a client that lost an answer must be able to
//! release its transaction.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures::future::OptionFuture;
use parking_lot::Mutex;
use ring::hmac;
use subtle::ConstantTimeEq as _;
use tokio::sync::{mpsc, oneshot};

use crate::member::Member;
use crate::metrics::{Counter, Gauge, Series, series};
use crate::server::client::Client;
use crate::server::http::problem::{
    KEY_INVALID, OUTCOME_UNKNOWN, Problem, STREAM_EXPIRED, TRANSACTION_LOST,
};
use crate::server::http::statement::JsonSession;
use crate::tls::random_text;
use quire_base::memory::Reservation;
use quire_base::{NodeId, RequestId, limits};

use super::carried::BatonState;

/// Number of ended streams for which the reason is remembered.
const ENDED_MAX: usize = 4096;

const REPEATED_MAX: usize = 256;

/// Position of the [`BatonState`] in a baton: the last two bytes of the sequence number.
const CARRIED_AT: usize = 22;

pub(crate) struct Streams {
    node: NodeId,
    /// HMAC key that signs batons. It is new for each process, so a restart invalidates them.
    key: hmac::Key,
    table: Mutex<StreamTable>,
    count: Gauge,
    ends: Series<Counter>,
}

#[derive(Default)]
struct StreamTable {
    last_id: u64,
    open: BTreeMap<u64, StreamEntry>,
    /// The streams that ended last.
    ended: VecDeque<EndedStream>,
    /// Idempotency keys of the latest retries that have opened a stream.
    repeated: VecDeque<RequestId>,
}

struct EndedStream {
    id: u64,
    /// As in [`StreamEntry`].
    sequence: u64,
    used_below: u64,
    end: StreamEnd,
}

impl StreamTable {
    /// Ends the user's oldest stream that has no state. Turso's SDK never closes its streams.
    fn end_blank_stream(&mut self, user: &str) -> bool {
        let mut blank = self.open.values_mut().filter(|it| it.is_blank && it.user == user);
        blank.any(|entry| {
            (entry.is_blank, entry.is_ending) = (false, true);
            entry.checkout_sender.try_send(oneshot::channel().0).is_ok()
        })
    }
}

struct StreamEntry {
    user: String,
    /// Idempotency key of the request that has opened the stream.
    key: Option<RequestId>,
    /// Sequence number that the next request's baton must have.
    sequence: u64,
    /// Each baton with a lower number came with a request that may have run statements.
    used_below: u64,
    checkout_sender: mpsc::Sender<oneshot::Sender<HranaStream>>,
    /// Set while the stream waits, and a new one would behave like it.
    is_blank: bool,
    /// Set once the stream must make room for another one.
    is_ending: bool,
}

impl StreamEntry {
    /// Ends the stream once it is idle, by asking for it on a channel whose receiver is dropped.
    fn end(&self) {
        let _ = self.checkout_sender.try_send(oneshot::channel().0);
    }
}

pub(super) struct HranaStream {
    pub session: JsonSession,
    /// SQL texts that the client has stored, and their memory.
    pub texts: BTreeMap<i32, Arc<str>>,
    pub texts_held: Reservation,
    /// `None` if the stream ends with its first request.
    pub ticket: Option<StreamTicket>,
    /// State for the next baton. Only the session knows whether a transaction is open.
    pub carried: BatonState,
    /// Set while statements are refused because the replaced stream's state is lost: why it ended.
    pub lost: Option<StreamEnd>,
    /// Set while `last_insert_rowid()` and `changes()` differ from those of the replaced stream.
    pub has_lost_counters: bool,
}

/// A stream's entry in the table. Dropping it ends the stream's batons.
pub(super) struct StreamTicket {
    streams: Arc<Streams>,
    id: u64,
    checkout_receiver: mpsc::Receiver<oneshot::Sender<HranaStream>>,
    /// Reason to remember if the ticket is dropped now.
    pub end: StreamEnd,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StreamEnd {
    Closed,
    Idle,
    /// A request failed as a whole, or its client left.
    Broken,
    ByOperator,
    AccessLost,
    LeaderChanged,
    MemberGone,
    /// The client has lost the answer to a request in a transaction, and resends its baton.
    AnswerLost,
}

impl StreamEnd {
    fn label_and_reason(self) -> (&'static str, &'static str) {
        match self {
            StreamEnd::Closed => ("closed", "it was closed"),
            StreamEnd::Idle => ("idle", "it was not used for 10 s"),
            StreamEnd::Broken => ("broken", "an earlier request on it failed"),
            StreamEnd::ByOperator => ("operator", "an operator ended it"),
            StreamEnd::AccessLost => ("operator", "its user has lost access"),
            StreamEnd::LeaderChanged => ("leader", "the leader has changed"),
            StreamEnd::MemberGone => ("gone", "its member has stopped or restarted"),
            StreamEnd::AnswerLost => ("broken", "its baton was used before"),
        }
    }

    /// Returns the warning for a COMMIT on a stream that has ended this way, or an empty text. Only
    /// the stream's own member could tell a first COMMIT from its retry.
    pub(super) fn caveat(self) -> &'static str {
        match self {
            StreamEnd::LeaderChanged | StreamEnd::MemberGone => {
                "; but if an earlier COMMIT of this transaction got no answer, that one may have \
                 succeeded"
            }
            _ => "",
        }
    }

    /// Returns the error for a transaction whose idempotency key proves that it has not committed.
    pub(super) fn not_stored(self) -> Problem {
        let why = self.label_and_reason().1;
        let is_by_fault = !matches!(self, StreamEnd::Idle | StreamEnd::ByOperator);
        let code = if is_by_fault { TRANSACTION_LOST } else { STREAM_EXPIRED };
        Problem::bad(code, format!("the transaction was rolled back, and is not stored: {why}"))
    }

    pub(super) fn problem(self) -> Problem {
        // A program that is told of a rollback would run the transaction a second time.
        if self == StreamEnd::AnswerLost {
            let text = "the stream has ended after an earlier request with this baton, which may \
                        have committed the transaction, so a retry can double it";
            return Problem::bad(OUTCOME_UNKNOWN, text);
        }
        let code = if self == StreamEnd::LeaderChanged { TRANSACTION_LOST } else { STREAM_EXPIRED };
        let why = self.label_and_reason().1;
        let what = "the stream has ended, and any open transaction was rolled back";
        Problem::bad(code, format!("{what}: {why}"))
    }
}

/// What a request with a baton does.
#[derive(Clone, Copy)]
pub(super) struct BatonUse {
    pub only_closes: bool,
    pub has_statements: bool,
    /// Set if the request has an idempotency key, which makes a retry safe.
    pub has_key: bool,
}

pub(super) struct Baton {
    pub node: NodeId,
    id: u64,
    sequence: u64,
    pub carried: BatonState,
    signature: [u8; 16],
}

impl Baton {
    /// Reads a baton. Only the member that it names can check the signature.
    pub(super) fn parse(text: &str) -> Result<Baton, Problem> {
        let bytes = URL_SAFE_NO_PAD.decode(text).unwrap_or_default();
        let ([node, id, sequence, first, second], []) = bytes.as_chunks::<8>() else {
            return Err(Problem::bad("BATON_INVALID", "the baton is not one of this cluster"));
        };
        let [a, b, c, d, e, f, flags, settings] = *sequence;
        let carried = BatonState::decode([flags, settings]);
        let [node, id, sequence] = [*node, *id, [a, b, c, d, e, f, 0, 0]].map(u64::from_le_bytes);
        let signature = [*first, *second].as_flattened().try_into().unwrap_or_default();
        Ok(Baton { node, id, sequence, carried, signature })
    }

    /// Returns the time since the stream began, as far as the members' clocks agree.
    pub(super) fn age(&self, member: &Member) -> Duration {
        member.env().clock.unix().saturating_sub(Duration::from_micros(self.id))
    }

    /// Identifies the stream across the cluster.
    pub(super) fn stream(&self) -> (NodeId, u64) {
        (self.node, self.id)
    }

    /// Returns a baton of no stream. The request that sends it gets a new stream with this state.
    pub(super) fn without_stream(node: NodeId, mut carried: BatonState) -> String {
        // Its transaction is known to be lost.
        carried.commit_stores_key = false;
        URL_SAFE_NO_PAD.encode([&unsigned(node, 0, 0, carried)[..], &[0; 16]].concat())
    }
}

fn unsigned(node: NodeId, id: u64, sequence: u64, carried: BatonState) -> Vec<u8> {
    let numbers = [node, id, sequence].map(u64::to_le_bytes);
    [&numbers.as_flattened()[..CARRIED_AT], &carried.encode()].concat()
}

impl Streams {
    pub(crate) fn new(member: &Member) -> Arc<Streams> {
        let key = hmac::Key::new(hmac::HMAC_SHA256, random_text(32).as_bytes());
        let (count, ends) =
            (member.metrics().streams.clone(), member.metrics().streams_ended.clone());
        Arc::new(Streams { node: member.id(), key, table: Mutex::default(), count, ends })
    }

    /// Returns the bytes of a baton: three numbers and their signature.
    fn sign(&self, id: u64, sequence: u64, carried: BatonState) -> Vec<u8> {
        let mut bytes = unsigned(self.node, id, sequence, carried);
        bytes.extend_from_slice(&hmac::sign(&self.key, &bytes).as_ref()[..16]);
        bytes
    }

    /// Makes an entry for a new stream, before the stream runs anything.
    pub(super) fn reserve(self: &Arc<Streams>, client: &Client) -> Result<StreamTicket, Problem> {
        let user = client.context.access.rules().user_of(&client.caller).to_owned();
        let (mut table, share) = (self.table.lock(), limits::STREAMS_MAX / 4 * 3);
        let of_user = || table.open.values().filter(|entry| entry.user == user).count();
        let is_full = table.open.len() >= limits::STREAMS_MAX
            || table.open.len() >= share && of_user() >= share;
        if is_full && !table.end_blank_stream(&user) {
            let why = "too many streams are open: close each stream after its use";
            return Err(Problem::unavailable("TOO_MANY_STREAMS", why));
        }
        let (checkout_sender, checkout_receiver) = mpsc::channel(1);
        // The id is also the time at which the stream begins: see `Baton::age`.
        let now = client.member().env().clock.unix().as_micros();
        let id = u64::try_from(now).unwrap_or(0).max(table.last_id + 1);
        table.last_id = id;
        let entry = StreamEntry {
            user,
            key: None,
            sequence: 0,
            used_below: 0,
            checkout_sender,
            is_blank: false,
            is_ending: false,
        };
        table.open.insert(id, entry);
        self.count.inc();
        Ok(StreamTicket { streams: self.clone(), id, checkout_receiver, end: StreamEnd::Broken })
    }

    /// Takes the stream of a baton. Waits if the stream still sends the answer of a cursor.
    /// Returns the reason for its end if the stream is gone, and a new one may replace it.
    pub(super) async fn take(
        &self,
        client: &Client,
        baton: &Baton,
        BatonUse { only_closes, has_statements, has_key }: BatonUse,
    ) -> Result<Result<HranaStream, StreamEnd>, Problem> {
        // The key changes with each start, so a baton from before a restart has a wrong signature.
        let signed = self.sign(baton.id, baton.sequence, baton.carried);
        if !bool::from(signed[24..].ct_eq(&baton.signature)) {
            return Ok(Err(StreamEnd::MemberGone));
        }

        // Use the baton up, and ask the stream's task for the stream.
        let mut last_sequence = baton.sequence;
        let (rules, (give, given)) = (client.context.access.rules(), oneshot::channel());
        if let Some(entry) = self.table.lock().open.get_mut(&baton.id) {
            let is_current = entry.sequence == baton.sequence
                || only_closes && entry.sequence == baton.sequence + 1;
            if entry.user != rules.user_of(&client.caller) {
                return Err(Problem::bad("BATON_INVALID", "the baton belongs to another user"));
            }
            if is_current && entry.is_ending {
                return Ok(Err(StreamEnd::Idle));
            }
            if !is_current && has_key {
                // The client lacks the next baton, so the stream must not keep its transaction.
                entry.end();
                return Ok(Err(StreamEnd::AnswerLost));
            }
            if !is_current || entry.checkout_sender.try_send(give).is_err() {
                return Err(Problem::bad("BATON_INVALID", "the baton was used before"));
            }
            (entry.sequence, entry.is_blank) = (entry.sequence + 1, false);
            last_sequence = entry.sequence;
            if has_statements {
                entry.used_below = entry.sequence;
            }
        } else {
            drop(give);
        }

        // If the stream does not come, it has ended. The table may still know why.
        let Ok(Ok(mut stream)) = tokio::time::timeout(limits::STREAM_IDLE_MAX, given).await else {
            let table = self.table.lock();
            let may_replace = has_key || baton.carried.in_transaction;
            return match table.ended.iter().rev().find(|ended| ended.id == baton.id) {
                // The baton was used before, so this request may be a repeat.
                Some(ended) if ended.sequence != last_sequence && !may_replace => {
                    Err(ended.end.problem())
                }
                Some(ended) if last_sequence < ended.used_below => Ok(Err(StreamEnd::AnswerLost)),
                found => Ok(Err(found.map_or(StreamEnd::Idle, |ended| ended.end))),
            };
        };

        if stream.session.session.has_lost_leader() {
            stream.set_end(StreamEnd::LeaderChanged);
            return Ok(Err(StreamEnd::LeaderChanged));
        }
        stream.session.session.authenticate(client);
        Ok(Ok(stream))
    }
}

impl StreamTicket {
    /// Records the key of the stream's first request. An earlier attempt's stream may hold the
    /// write slot, and nobody has its baton. So a retry ends it, and a late attempt is refused.
    pub(super) fn record_key(&self, key: RequestId, is_repeat: bool) -> Result<(), Problem> {
        let StreamTable { open, repeated, .. } = &mut *self.streams.table.lock();
        if is_repeat {
            open.values().filter(|entry| entry.key == Some(key)).for_each(StreamEntry::end);
            repeated.truncate(REPEATED_MAX - 1);
            repeated.push_front(key);
        } else if repeated.contains(&key) {
            return Err(Problem::bad(KEY_INVALID, "a repeat of this request has come first"));
        }
        open.entry(self.id).and_modify(|entry| entry.key = Some(key));
        Ok(())
    }

    pub(super) fn baton(&self, carried: BatonState) -> String {
        let sequence = self.streams.table.lock().open.get(&self.id).map_or(0, |it| it.sequence);
        URL_SAFE_NO_PAD.encode(self.streams.sign(self.id, sequence, carried))
    }
}

impl Drop for StreamTicket {
    fn drop(&mut self) {
        self.streams.count.dec();
        series(&self.streams.ends, &[("reason", self.end.label_and_reason().0)]).inc();
        let mut table = self.streams.table.lock();
        let entry = table.open.remove(&self.id);
        let (sequence, used_below) = entry.map_or((0, 0), |it| (it.sequence, it.used_below));
        if table.ended.len() == ENDED_MAX {
            table.ended.pop_front();
        }
        table.ended.push_back(EndedStream { id: self.id, sequence, used_below, end: self.end });
    }
}

impl HranaStream {
    pub(super) fn new(session: JsonSession, ticket: Option<StreamTicket>) -> HranaStream {
        let texts_held = session.session.record.account().empty_reservation();
        let (texts, carried) = (BTreeMap::new(), BatonState::default());
        HranaStream {
            session,
            texts,
            texts_held,
            ticket,
            carried,
            lost: None,
            has_lost_counters: false,
        }
    }

    /// Gives this new stream the state of a stream that is gone.
    pub(super) async fn replace(
        &mut self,
        carried: BatonState,
        end: StreamEnd,
    ) -> Result<(), Problem> {
        for pragma in carried.pragmas() {
            self.session.run(&pragma).await?;
        }
        (self.carried, self.has_lost_counters) = (carried, carried.has_counters);
        if carried.in_transaction || carried.is_irreplaceable {
            // The session gives this reason to each further COMMIT.
            let why = [end.label_and_reason().1, end.caveat()].concat();
            self.session.session.demand_rollback(&why);
            self.lost = Some(end);
        }
        Ok(())
    }

    /// Like [`HranaStream::replace`], for a stream whose transaction has committed. The new stream
    /// has an empty transaction, so the repeated COMMIT gets the answer of the first.
    pub(super) async fn replace_committed(
        &mut self,
        carried: BatonState,
        end: StreamEnd,
    ) -> Result<(), Problem> {
        let mut outside = carried;
        outside.in_transaction = false;
        outside.is_irreplaceable = false;
        self.replace(outside, end).await?;
        self.session.run("BEGIN").await?;
        self.carried.is_irreplaceable = carried.is_irreplaceable;
        self.lost = carried.is_irreplaceable.then_some(end);
        Ok(())
    }

    pub(super) fn state(&self) -> BatonState {
        let mut carried = self.carried;
        carried.in_transaction = self.session.session.client_has_transaction();
        carried.commit_stores_key &= carried.in_transaction;
        carried
    }

    pub(super) fn set_end(&mut self, end: StreamEnd) {
        self.ticket.iter_mut().for_each(|ticket| ticket.end = end);
    }

    /// Waits for the stream's next request, or ends the stream.
    pub(super) async fn wait(mut self, is_blank: bool) {
        let Some(ticket) = &mut self.ticket else { return };
        if let Some(entry) = ticket.streams.table.lock().open.get_mut(&ticket.id) {
            entry.is_blank = is_blank && ticket.checkout_receiver.is_empty();
        }

        // A request without access is refused before it reaches its stream. If that was a COMMIT,
        // no later request may commit the transaction.
        let session = &self.session.session;
        let loses_access = session.client_has_transaction().then(|| session.loses_access());
        let end = tokio::select! {
            biased;
            Some(()) = OptionFuture::from(loses_access) => StreamEnd::AccessLost,
            // If the request has gone meanwhile, the stream ends here.
            Some(give) = ticket.checkout_receiver.recv() => match give.is_closed() && is_blank {
                true => StreamEnd::Idle,
                false => return drop(give.send(self)),
            },
            () = self.session.session.supervise_idle() => StreamEnd::ByOperator,
            () = tokio::time::sleep(limits::STREAM_IDLE_MAX) => StreamEnd::Idle,
        };
        self.set_end(end);
    }
}
