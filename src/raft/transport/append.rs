//! Client that sends Raft's append requests to one peer. The client sends the next request without
//! waiting for earlier answers. Answers arrive in the order of the requests.
//!
//! openraft opens a *session* (a stream of requests and a stream of answers) when it has something
//! to send. This is not the session of an SQL client. openraft may drop a session at any time, for
//! example after a conflict. The connection stays open for the next session. Answers to requests of
//! a dropped session are skipped.
//!
//! The client closes the connection when the peer breaks the protocol or leaves the oldest request
//! unanswered for too long. The client also closes the connection when a dropped session has left
//! many unsent bytes.
//!
//! Sending a request again or late is harmless, because each request names the log entry that
//! precedes its entries. The peer checks that entry against its own log.
//!
//! After each commit, openraft sends a request without entries, only to report the commit index.
//! Such a request *lingers*: the client holds it back for [`LINGER`]. Under load, a request with
//! entries comes within that time and replaces the lingering request. This saves half of all
//! requests. The commit of a write after an idle time is reported at once, because no other write
//! is likely to follow, and the peer's readers may wait for it.
//!
//! If entries are committed before this peer acknowledges them, the quorum does not need this peer.
//! The client of such a peer [pauses](super::pause) after a request, if its unanswered requests
//! have less than [`PAUSE_BYTES_MAX`] bytes in total.
//!
//! *Invariant*: only the session that sent a request gets the answer, in the order of the requests.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt};
use openraft::raft::AppendError as Refused;
use tokio::task::JoinHandle;
use tokio::time::{Instant, Sleep};

use super::connection::{ConnectError, LocalIdentity, PeerAddress, PeerConnection, connect};
use super::pause::{Pause, Pauses};
use crate::raft::codec::frames::{Channel, kind};
use crate::raft::codec::messages::{decode_appended, encode_append};
use crate::raft::high_water::HighWaterMark;
use crate::raft::types::{AppendAnswer, AppendRequest, AppendResult, RaftLogId, log_id, log_vote};
use quire_base::{NodeId, limits};
use quire_client::Dial;

/// If a dropped session leaves more unsent bytes than this, the connection is closed.
const LEFTOVER_BYTES_MAX: usize = 256 << 10;

/// If the send queue is larger than this, a successful write to the socket shows that the peer
/// reads. A smaller queue may fit into the socket's buffer even if the peer does not read.
const PROGRESS_BYTES_MIN: usize = 64 << 10;

/// A request's timeout grows by a second per this many bytes. They may wait in the socket's buffer,
/// and on a new connection TCP needs many round trips to reach its speed.
const BYTES_PER_SECOND_MIN: usize = 64 << 10;

/// Time that a request without entries waits for a request with entries.
const LINGER: Duration = Duration::from_millis(5);

/// The client does not pause while the unanswered requests have at least this many bytes. So a peer
/// that is far behind catches up at full speed.
const PAUSE_BYTES_MAX: usize = 32 << 10;

struct SentAppend {
    sequence: u64,
    sent: Instant,
    bytes: usize,
    /// Log ids of the entry before the request's entries, and of the request's last entry. `None`
    /// after the request's session has ended.
    range: Option<(Option<RaftLogId>, Option<RaftLogId>)>,
    /// High-water mark that the peer reaches by acknowledging this request; `None` without entries.
    mark: Option<HighWaterMark>,
}

struct AppendLink {
    connection: PeerConnection,
    waiting: VecDeque<SentAppend>,
    /// Number of waiting requests that belong to the current session.
    live: usize,
    waiting_bytes: usize,
    next_sequence: u64,
    /// Time when the peer last answered or read data.
    last_activity: Instant,
    timeout_timer: Pin<Box<Sleep>>,
    /// Request without entries that is held back, and the time at which to send it.
    lingering: Option<(AppendRequest, Instant)>,
    linger: Pin<Box<Sleep>>,
    /// Until this time, requests with entries omit the commit index (see `take`).
    next_commit_at: Instant,
    /// Time of the last request with entries.
    entries_at: Instant,
    /// True from the first entries after an idle time until the next request.
    was_idle: bool,
    pause: Option<Pause>,
    pauses: Arc<Pauses>,
    room_bytes: Arc<AtomicU64>,
    identity: Arc<LocalIdentity>,
    target: NodeId,
}

enum LinkEvent {
    Frame(io::Result<Option<(u8, Bytes)>>),
    Request(Option<AppendRequest>),
    Written(io::Result<()>),
    Timeout,
    Lingered,
}

impl AppendLink {
    fn new(connection: PeerConnection, client: &AppendClient) -> AppendLink {
        let now = Instant::now();
        AppendLink {
            connection,
            waiting: VecDeque::new(),
            live: 0,
            waiting_bytes: 0,
            next_sequence: 0,
            last_activity: now,
            timeout_timer: Box::pin(tokio::time::sleep(limits::PEER_UNANSWERED_MAX)),
            lingering: None,
            next_commit_at: now,
            entries_at: now,
            was_idle: false,
            pause: None,
            pauses: client.pauses.clone(),
            linger: Box::pin(tokio::time::sleep(LINGER)),
            room_bytes: client.room_bytes.clone(),
            identity: client.identity.clone(),
            target: client.target,
        }
    }

    /// Time at which the connection times out, unless the peer answers or reads data earlier.
    /// `None` if no request waits for an answer.
    fn deadline(&self) -> Option<Instant> {
        let oldest = self.waiting.front()?;
        let sending = Duration::from_secs((oldest.bytes / BYTES_PER_SECOND_MIN) as u64);
        Some(oldest.sent.max(self.last_activity) + sending + limits::PEER_UNANSWERED_MAX)
    }

    /// Prepares the connection for a new session, so that answers to earlier requests are skipped.
    /// Returns `false` if the connection should be closed.
    fn begin_session(&mut self) -> bool {
        for waiting in &mut self.waiting {
            waiting.range = None;
        }
        self.live = 0;
        self.lingering = None;
        // Reads the frames that have arrived, to detect a connection that broke while it was idle.
        while let Some(frame) = self.connection.reader.next().now_or_never() {
            if frame.and_then(|frame| self.handle_answer(frame)).is_err() {
                return false;
            }
        }
        self.connection.writer.queued_bytes() <= LEFTOVER_BYTES_MAX
            && self.deadline().is_none_or(|deadline| Instant::now() < deadline)
    }

    /// Sends `request`, or lets it linger. A request that already lingers is dropped, because the
    /// new request makes it unnecessary.
    fn send_or_linger(&mut self, mut request: AppendRequest) {
        self.lingering = None;
        if let Some(last) = request.entries.last() {
            // Each new commit index wakes the follower's apply thread. So requests with entries
            // report the index only once per `LINGER`, unless all their entries are committed. When
            // the writes stop, a request without entries reports the final index.
            let now = Instant::now();
            if now < self.next_commit_at && request.leader_commit < Some(last.log_id) {
                request.leader_commit = None;
            } else {
                self.next_commit_at = now + LINGER;
            }
            self.was_idle = now >= std::mem::replace(&mut self.entries_at, now) + LINGER;
            return self.push(request);
        }
        if std::mem::take(&mut self.was_idle) {
            return self.push(request);
        }
        let until = Instant::now() + LINGER;
        self.lingering = Some((request, until));
        // A running timer is not reset, because a reset costs system calls. If the timer fires too
        // early, `next_answer` sets it again.
        if self.linger.is_elapsed() {
            self.linger.as_mut().reset(until);
        }
    }

    /// Begins a pause if the quorum has reached `committed` without this peer.
    fn pause_if_behind(&mut self, committed: Option<RaftLogId>) {
        self.pauses.record_commit(committed);
        if let Some(SentAppend { range: Some((acknowledged, _)), .. }) = self.waiting.front()
            && *acknowledged < committed
            && self.waiting_bytes < PAUSE_BYTES_MAX
            && let Some(newest) = self.waiting.back()
        {
            self.pause = self.pauses.begin(newest.sent);
        }
    }

    fn push(&mut self, request: AppendRequest) {
        let last = request.entries.last().map(|entry| entry.log_id);
        let term = log_vote(&request.vote).term;
        let mark = last.map(|last| HighWaterMark { term, entries: log_id(&last).index + 1 });
        let range = Some((request.prev_log_id, last.or(request.prev_log_id)));
        let sequence = self.next_sequence;
        self.next_sequence += 1;
        self.live += 1;
        let frame = encode_append(sequence, request);
        let bytes = frame.bytes();
        self.waiting_bytes += bytes;
        let sent = Instant::now();
        self.waiting.push_back(SentAppend { sequence, sent, bytes, range, mark });
        self.connection.writer.push(frame);
    }

    /// Matches an answer with the oldest waiting request. `None` if that request's session has
    /// ended.
    fn handle_answer(&mut self, frame: Option<(u8, Bytes)>) -> io::Result<Option<AppendResult>> {
        let (sequence, room_bytes, answer) = match frame {
            Some((kind::APPENDED, body)) => decode_appended(body)?,
            Some(_) => return Err(invalid("unexpected frame")),
            None => return Err(io::ErrorKind::UnexpectedEof.into()),
        };
        let Some(waiting) = self.waiting.pop_front() else {
            return Err(invalid("answer without a request"));
        };
        if waiting.sequence != sequence {
            return Err(invalid("answers out of order"));
        }
        self.identity.check_not_recovering().map_err(io::Error::other)?;
        self.waiting_bytes -= waiting.bytes;
        self.last_activity = Instant::now();
        self.room_bytes.store(room_bytes, Ordering::Relaxed);
        if let (AppendAnswer::Success, Some(mark)) = (&answer, waiting.mark) {
            self.identity.high_water_marks().record(self.target, mark);
        }
        let Some((prev, last)) = waiting.range else { return Ok(None) };
        self.live -= 1;
        Ok(Some(match (answer, prev) {
            (AppendAnswer::Success, _) => Ok(last),
            (AppendAnswer::PartialSuccess(matching), _) => Ok(matching),
            (AppendAnswer::HigherVote(vote), _) => Err(Refused::HigherVote(vote)),
            (AppendAnswer::Conflict, Some(log_id)) => Err(Refused::Conflict { log_id, hint: None }),
            (AppendAnswer::Conflict, None) => {
                return Err(invalid("the peer reports a conflict with an empty log"));
            }
        }))
    }

    /// Sends the requests of `input` and returns the next answer of this session. `None` when the
    /// input has ended and all its requests are answered.
    async fn next_answer<S>(&mut self, input: &mut Option<S>) -> io::Result<Option<AppendResult>>
    where
        S: Stream<Item = AppendRequest> + Unpin,
    {
        loop {
            if input.is_none() && self.live == 0 {
                return Ok(None);
            }
            match self.event(input).await {
                LinkEvent::Frame(frame) => {
                    if let Some(answer) = self.handle_answer(frame?)? {
                        return Ok(Some(answer));
                    }
                }
                LinkEvent::Request(Some(request)) if is_stuck(&request) => {
                    (*input, self.lingering) = (None, None);
                    self.push(request);
                }
                LinkEvent::Request(Some(request)) => {
                    let committed = request.leader_commit;
                    self.send_or_linger(request);
                    self.pause_if_behind(committed);
                }
                LinkEvent::Request(None) => {
                    *input = None;
                    if let Some((request, _)) = self.lingering.take() {
                        self.push(request);
                    }
                }
                LinkEvent::Lingered => match self.lingering.take() {
                    Some((request, until)) if until <= Instant::now() => self.push(request),
                    Some((request, until)) => {
                        self.lingering = Some((request, until));
                        self.linger.as_mut().reset(until);
                    }
                    None => {}
                },
                LinkEvent::Written(result) => result?,
                LinkEvent::Timeout => match self.deadline() {
                    Some(deadline) if deadline <= Instant::now() => {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                    // Wakes up in time for a later, smaller request, whose deadline may be earlier.
                    Some(deadline) => {
                        let next_check = Instant::now() + limits::PEER_UNANSWERED_MAX;
                        self.timeout_timer.as_mut().reset(deadline.min(next_check));
                    }
                    None => {}
                },
            }
        }
    }

    /// Waits for the first event: an answer, a request, a finished write, or a timer. Accepts a
    /// request only below the limits for unanswered and unsent data. Takes all ready requests
    /// before it writes to the socket, so that several requests share one system call.
    async fn event<S>(&mut self, input: &mut Option<S>) -> LinkEvent
    where
        S: Stream<Item = AppendRequest> + Unpin,
    {
        let queued = self.connection.writer.queued_bytes();
        let room = self.waiting.len() < limits::PEER_APPENDS_IN_FLIGHT_MAX
            && self.waiting_bytes < limits::PEER_APPEND_BYTES_IN_FLIGHT_MAX
            && queued < limits::PEER_QUEUE_BYTES_MAX;
        let next_request = async {
            if let Some(pause) = &mut self.pause {
                pause.end().await;
                self.pause = None;
            }
            match input {
                Some(input) if room => input.next().await,
                _ => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            frame = self.connection.reader.next() => LinkEvent::Frame(frame),
            request = next_request => LinkEvent::Request(request),
            written = self.connection.writer.write_some() => {
                if queued > PROGRESS_BYTES_MIN {
                    self.last_activity = Instant::now();
                }
                LinkEvent::Written(written)
            }
            () = self.timeout_timer.as_mut(), if !self.waiting.is_empty() => LinkEvent::Timeout,
            () = self.linger.as_mut(), if self.lingering.is_some() => LinkEvent::Lingered,
        }
    }
}

/// True if `request` has no entries, although committed entries follow. This can happen when the
/// entries that the peer needs are purged from the leader's log. openraft would repeat the empty
/// request for as long as the session lasts. So the caller ends the session, and openraft chooses
/// again what to send.
fn is_stuck(request: &AppendRequest) -> bool {
    request.entries.is_empty() && request.leader_commit > request.prev_log_id
}

fn invalid(what: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

enum LinkState {
    Closed,
    /// The connection is opened in a separate task, so that the attempt continues if openraft drops
    /// the session meanwhile.
    Dialing(JoinHandle<Result<PeerConnection, ConnectError>>),
    Open(Box<AppendLink>),
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum AppendError {
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error("the connection to the peer broke: {0}")]
    Broken(#[from] io::Error),
}

/// Append connection to one peer, opened when it is needed.
pub(crate) struct AppendClient {
    dialer: Arc<dyn Dial>,
    identity: Arc<LocalIdentity>,
    target: NodeId,
    address: PeerAddress,
    room_bytes: Arc<AtomicU64>,
    pauses: Arc<Pauses>,
    state: LinkState,
}

impl AppendClient {
    /// Creates a client of node `target`. The client stores the peer's free disk space, which each
    /// answer reports, in `room_bytes`.
    pub(crate) fn new(
        dialer: Arc<dyn Dial>,
        identity: Arc<LocalIdentity>,
        target: u64,
        address: impl Into<PeerAddress>,
        room_bytes: Arc<AtomicU64>,
        pauses: Arc<Pauses>,
    ) -> AppendClient {
        let (address, state) = (address.into(), LinkState::Closed);
        AppendClient { dialer, identity, target, address, room_bytes, pauses, state }
    }

    /// Opens a session. Its stream ends with the input, or after the first error or refused append.
    pub(crate) async fn session<'s, S>(
        &'s mut self,
        input: S,
    ) -> Result<impl Stream<Item = Result<AppendResult, AppendError>> + Send + 's, AppendError>
    where
        S: Stream<Item = AppendRequest> + Send + Unpin + 's,
    {
        self.open().await?;
        Ok(futures::stream::unfold(Some((self, Some(input))), |session| async move {
            let (client, mut input) = session?;
            let LinkState::Open(link) = &mut client.state else { return None };
            match link.next_answer(&mut input).await {
                Ok(None) => None,
                Ok(Some(Ok(last))) => Some((Ok(Ok(last)), Some((client, input)))),
                Ok(Some(Err(refused))) => Some((Ok(Err(refused)), None)),
                Err(error) => {
                    client.state = LinkState::Closed;
                    Some((Err(error.into()), None))
                }
            }
        }))
    }

    async fn open(&mut self) -> Result<(), ConnectError> {
        if let Err(recovering) = self.identity.check_not_recovering() {
            // A recovering node must not act as leader. So it sends no appends, and its lease
            // expires.
            self.state = LinkState::Closed;
            let (address, reason) = (self.address.get(), recovering.to_string());
            return Err(ConnectError::Refused { address, reason });
        }
        loop {
            match &mut self.state {
                LinkState::Open(link) => {
                    if link.begin_session() {
                        return Ok(());
                    }
                    self.state = LinkState::Closed;
                }
                LinkState::Closed => {
                    let (to, address) = (self.target, self.address.get());
                    let dial = connect(&self.dialer, &self.identity, to, &address, Channel::Append);
                    self.state = LinkState::Dialing(tokio::spawn(dial));
                }
                LinkState::Dialing(dial) => {
                    let dialed = dial.await;
                    self.state = LinkState::Closed;
                    let connection = dialed.unwrap_or_else(|error| {
                        let error = io::Error::other(error);
                        Err(ConnectError::Unreachable { address: self.address.get(), error })
                    })?;
                    let link = AppendLink::new(connection, self);
                    self.state = LinkState::Open(Box::new(link));
                }
            }
        }
    }
}

impl Drop for AppendClient {
    fn drop(&mut self) {
        if let LinkState::Dialing(dial) = &self.state {
            dial.abort();
        }
    }
}
