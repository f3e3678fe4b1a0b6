//! One client's connection: frames in, answers out, in order. The socket is also read while a
//! statement runs. So an Interrupt request, or the end of the connection, stops the statement.
//!
//! A connection begins on the consensus thread, which is never busy for long. So an operator can
//! always ask which node leads, even while many statements run. The connection moves to the threads
//! for clients with its first request that may need SQL or a file.
//!
//! *Invariant*: each request gets the answer that `docs/format.md` lists, in the order of the
//! requests. An Interrupt gets exactly one `Response::Empty`. If the Interrupt stopped a query,
//! that response also ends the query's answer.

use std::collections::VecDeque;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use futures::future::{OptionFuture, poll_immediate};
use futures::stream::{FuturesUnordered, Stream, StreamExt};
use tokio::io::AsyncWriteExt;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::member::gate_commits;
use crate::server::client::records::{EndedPart, SessionRecord};
use crate::server::client::{Client, Protocol, memory};
use crate::server::context::ConnectionContext;
use crate::server::net::accepted::NewConnection;
use crate::server::net::sockets::{CLOSED_FOR_ANOTHER, SocketState, WatchedStream};
use crate::sqlite::Cancel;
use quire_base::limits;
use quire_base::memory::{MemoryExhausted, Reservation};
use quire_base::threads::check_may_block;
use quire_client::Polling;
use quire_client::wire::{
    Frame, FrameDecoder, Handshake, Header, Request, Response, WireError, code, request,
};

use super::cores::avoid_senders_core;
use super::peek::Peek;
use super::request::{DqliteConnection, SendState};

struct FrameSocket {
    stream: WatchedStream,
    decoder: FrameDecoder,
    peek: Peek,
    ahead: VecDeque<Frame>,
    /// Frame after those in `ahead`, if it is above the size limit. The node does not read on
    /// until that frame has its answer.
    too_long: Option<OversizedFrame>,
    /// Bytes of a refused frame that the node must still discard.
    skip_bytes: usize,
    ended: bool,
    /// Size limit of a frame after the client's Open request. Before Open, the limit is smaller.
    frame_bytes_max: usize,
    /// Size limit that a request such as Open has asked for. It applies once the client has a role.
    wanted_bytes_max: Option<usize>,
    /// True when the client had a role after its last request.
    has_role: bool,
    /// Memory of the received requests. It is charged to the connection's memory account.
    held: Reservation,
    running_bytes: usize,
    /// Start of the current wait for memory.
    waits_since: Option<Instant>,
    frame_timeout: Duration,
    frame_timer: Option<FrameTimer>,
    permit: Arc<SocketState>,
}

#[derive(Clone, Copy)]
struct OversizedFrame {
    bytes: u64,
    bytes_max: u64,
}

/// Start of the timeout of an incomplete frame, and the bytes that had arrived by then.
struct FrameTimer {
    at: Instant,
    bytes: usize,
}

/// Maximum number of requests that the consensus thread answers for one connection. With the next
/// request, the connection moves to the clients' threads.
const REQUESTS_BEFORE_MOVE_MAX: u32 = 100;

/// True when the answer needs neither SQL nor a file.
fn is_light(frame: &Frame) -> bool {
    use request::kind::*;
    matches!(
        frame.header.kind,
        LEADER
            | CLIENT
            | INTERRUPT
            | ADD
            | ASSIGN
            | REMOVE
            | CLUSTER
            | TRANSFER
            | DESCRIBE
            | WEIGHT
            | HELLO
            | READ_LEVEL
            | STATUS
            | SESSIONS
            | END_SESSION
            | REPLACE
    )
}

enum ConnectionEnd {
    /// The connection continues on the clients' threads.
    Moves,
    ByClient,
    Stopping,
    /// The node closes this connection to make room for another one.
    Evicted,
    Refused,
    /// An operator ended the session.
    ByOperator,
    /// The client has been told that its request is too long, and the node does not skip it.
    TooLong(OversizedFrame),
}

impl FrameSocket {
    /// Writes `bytes`. Fails when the client reads nothing for `stall_max`.
    async fn send(&mut self, mut bytes: &[u8], stall_max: Duration) -> io::Result<()> {
        let stalled = |_| {
            let what = format!("the client read nothing of its answer for {stall_max:?}");
            io::Error::new(io::ErrorKind::TimedOut, what)
        };
        while !bytes.is_empty() {
            // Most writes complete at once, so the first attempt sets no timer.
            let written = match poll_immediate(self.stream.write(bytes)).await {
                Some(written) => Ok(written),
                None => tokio::time::timeout(stall_max, self.stream.write(bytes)).await,
            };
            match written.map_err(stalled)?? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                some => bytes = bytes.get(some..).unwrap_or_default(),
            }
        }
        // TLS may still hold the last bytes.
        match poll_immediate(self.stream.flush()).await {
            Some(flushed) => flushed,
            None => tokio::time::timeout(stall_max, self.stream.flush()).await.map_err(stalled)?,
        }
    }

    /// Sends the reason for closing the connection. Returns false if that fails.
    async fn send_last(&mut self, why: &Response, stall_max: Duration) -> bool {
        let mut out = BytesMut::new();
        why.encode(&mut out).is_ok() && self.send(&out, stall_max).await.is_ok()
    }

    /// Reads once and queues the complete frames. If the connection's memory account has no room
    /// for the read, only sleeps a moment. Fails if there is no room for too long.
    async fn read_more(&mut self) -> io::Result<()> {
        if let Err(exhausted) = self.reserve_memory() {
            self.frame_timer = None;
            let since = *self.waits_since.get_or_insert_with(Instant::now);
            if since.elapsed() >= limits::REQUEST_MEMORY_WAIT_MAX {
                return Err(io::Error::new(io::ErrorKind::OutOfMemory, exhausted));
            }
            tokio::time::sleep(limits::REQUEST_MEMORY_PAUSE).await;
            return Ok(());
        }
        self.waits_since = None;
        let deadline = self.deadline();
        let read = self.peek.read(&mut self.stream, &mut self.decoder);
        let got = match deadline {
            Some(deadline) => tokio::time::timeout_at(deadline, read).await.map_err(|_| {
                let what = "a request did not arrive completely in time (timeouts.frame)";
                io::Error::new(io::ErrorKind::TimedOut, what)
            })??,
            None => read.await?,
        };
        if got == 0 {
            self.ended = true;
            return Ok(());
        }
        self.decode_frames()
    }

    /// Charges the memory of the next read to the connection's account, before the read.
    fn reserve_memory(&mut self) -> Result<(), MemoryExhausted> {
        let ahead: usize = self.ahead.iter().map(frame_bytes).sum();
        let bytes = self.decoder.next_capacity() + self.running_bytes + ahead;
        self.held.resize_arriving(memory::request_charge(bytes).unwrap_or(0))
    }

    /// Returns the time by which the incomplete frame must be complete, or have grown by
    /// `FRAME_PROGRESS_BYTES`. `None`: no frame has begun to arrive.
    fn deadline(&mut self) -> Option<Instant> {
        let bytes = self.decoder.buffered_bytes();
        if bytes == 0 {
            self.frame_timer = None;
            return None;
        }
        let now = Instant::now();
        let frame_timer = self.frame_timer.get_or_insert(FrameTimer { at: now, bytes });
        if bytes >= frame_timer.bytes + limits::FRAME_PROGRESS_BYTES {
            *frame_timer = FrameTimer { at: now, bytes };
        }
        Some(frame_timer.at + self.frame_timeout)
    }

    fn decode_frames(&mut self) -> io::Result<()> {
        self.too_long = None;
        if self.skip_bytes > 0 {
            let here = self.skip_bytes.min(self.decoder.buffered_bytes());
            self.decoder.space().advance(here);
            (self.skip_bytes, self.frame_timer) = (self.skip_bytes - here, None);
        }
        while self.ahead.len() < limits::REQUESTS_AHEAD_MAX {
            if let Some(bytes_max) = self.wanted_bytes_max.take_if(|_| self.has_role) {
                self.decoder.set_frame_bytes_max(bytes_max);
            }
            match self.decoder.next_frame() {
                Ok(Some(frame)) => {
                    self.frame_timer = None;
                    if frame.header.kind == request::kind::OPEN {
                        // Raises the size limit now, because the client may send a large request
                        // without waiting for the answer to Open.
                        self.wanted_bytes_max = Some(self.frame_bytes_max);
                    } else if let request::kind::IMPORT | request::kind::SUPERVISE =
                        frame.header.kind
                    {
                        let piece =
                            limits::IMPORT_PIECE_BYTES + limits::FRAME_BYTES_BEFORE_OPEN_MAX;
                        self.wanted_bytes_max = Some(self.frame_bytes_max.max(piece));
                    }
                    self.ahead.push_back(frame);
                }
                Ok(None) => break,
                Err(WireError::TooLong { bytes, bytes_max }) => {
                    self.too_long = Some(OversizedFrame { bytes, bytes_max });
                    break;
                }
                Err(error) => return Err(io::Error::new(io::ErrorKind::InvalidData, error)),
            }
        }
        Ok(())
    }

    /// True when an Interrupt for the running request has arrived. An Interrupt applies to the
    /// request directly before it, so only the first queued frame counts.
    fn interrupted(&self) -> bool {
        self.ahead.front().is_some_and(|frame| frame.header.kind == request::kind::INTERRUPT)
    }
}

fn frame_bytes(frame: &Frame) -> usize {
    Header::BYTES + frame.body.len()
}

/// Serves one client until it leaves or breaks the protocol, or the node stops. Holds `serving`
/// until then, so that a stopping listener can wait for this client.
pub(crate) async fn serve(
    accepted: NewConnection,
    handshake: Handshake,
    context: Arc<ConnectionContext>,
    stopping: watch::Receiver<bool>,
    serving: mpsc::Sender<()>,
) {
    let NewConnection { stream, permit, caller, origin } = accepted;
    let client = Client { context: context.clone(), caller, origin, protocol: Protocol::Dqlite };
    let record = client.register();
    let state = permit.state().clone();
    let client = DqliteConnection::new(client, handshake, permit, record.clone());
    let socket = FrameSocket {
        stream,
        decoder: FrameDecoder::new(limits::FRAME_BYTES_BEFORE_OPEN_MAX),
        peek: Peek::default(),
        ahead: VecDeque::new(),
        too_long: None,
        skip_bytes: 0,
        ended: false,
        frame_bytes_max: context.frame_bytes_max,
        wanted_bytes_max: None,
        has_role: client.has_role(),
        held: record.account().empty_reservation(),
        running_bytes: 0,
        waits_since: None,
        frame_timeout: context.frame_timeout,
        frame_timer: None,
        permit: state,
    };

    // The consensus thread answers no request of an unauthenticated client.
    let requests_max = if socket.has_role { REQUESTS_BEFORE_MOVE_MAX } else { 0 };
    let requests_max = context.client_runtime.as_ref().map(|_| requests_max);
    let mut gateway = Gateway { socket, client, record };
    let ended = gateway.answer_requests(stopping.clone(), requests_max).await;
    let (Ok(ConnectionEnd::Moves), Some(clients)) = (&ended, context.client_runtime.clone()) else {
        return gateway.close(ended, &context).await;
    };
    clients.spawn(async move {
        let _serving = serving;
        if let Err(error) = gateway.socket.stream.move_here() {
            let why = format!("it could not move to the clients' threads: {error}");
            return context.closings.record(why);
        }
        let ended = gateway.answer_requests(stopping, None).await;
        gateway.close(ended, &context).await;
    });
}

struct Gateway {
    socket: FrameSocket,
    client: DqliteConnection,
    record: Arc<SessionRecord>,
}

impl Gateway {
    /// Answers requests until the connection ends or moves. With `light_max`, answers at most that
    /// many requests, and only light ones ([`is_light`]). Any further request moves the connection
    /// to the clients' threads.
    async fn answer_requests(
        &mut self,
        mut stopping: watch::Receiver<bool>,
        light_max: Option<u32>,
    ) -> io::Result<ConnectionEnd> {
        let permit = self.socket.permit.clone();
        // All connections wait for the same stop signal, and polling it takes a lock that they
        // share. `FuturesUnordered` polls it again only after the signal has fired, not for each
        // request. An error of `wait_for` means that the sender was dropped, so the node has
        // stopped too.
        let stop = async { drop(stopping.wait_for(|stop| *stop).await) };
        let mut stop = FuturesUnordered::from_iter([stop]);

        let mut answered = 0;
        let (mut polling, mut was_polled) = (Polling::default(), false);
        // Set if an operator asked to end the session while the last request ran.
        let mut interrupted = false;
        loop {
            if self.client.has_database() {
                check_may_block();
            }

            if self.record.is_asked_to_end() {
                let interrupted = std::mem::take(&mut interrupted);
                let ended = match self.client.session() {
                    Some(session) => session.end_for_operator(interrupted),
                    None => self.record.notify_operators(false, interrupted),
                };
                if ended == EndedPart::Connection {
                    return Ok(ConnectionEnd::ByOperator);
                }
            }

            // The `select!` below does this too, but it is skipped while more requests are queued.
            if let Some(session) = self.client.session() {
                session.roll_back_if_overdue();
            }

            self.socket.decode_frames()?;
            if let (Some(max), Some(next)) = (light_max, self.socket.ahead.front())
                && (answered == max || !is_light(next))
            {
                return Ok(ConnectionEnd::Moves);
            }

            // Only a socket without an open database may be closed to make room for another socket.
            let may_close = !self.client.has_database();
            let Some(frame) = self.socket.ahead.pop_front() else {
                if let Some(too_long) = self.socket.too_long {
                    if Box::pin(self.answer_too_long(too_long)).await? {
                        continue;
                    }
                    return Ok(ConnectionEnd::TooLong(too_long));
                }
                if self.socket.ended {
                    return Ok(ConnectionEnd::ByClient);
                }

                // Other writers wait while this client holds the write slot. So poll briefly for
                // its next request, which is faster than being woken.
                if self.client.holds_write_slot() {
                    self.socket.peek.consume(&self.socket.stream)?;
                }
                let stream = self.socket.stream.stream();
                if was_polled && self.client.holds_write_slot() {
                    avoid_senders_core(stream);
                }
                was_polled = self.client.holds_write_slot()
                    && polling.poll(stream, &mut self.socket.decoder);
                if was_polled {
                    continue;
                }

                let idle = OptionFuture::from(self.client.session().map(|it| it.supervise_idle()));
                tokio::select! {
                    biased;
                    read = self.socket.read_more() => read?,
                    () = stopped_and_idle(&mut stop) => return Ok(ConnectionEnd::Stopping),
                    Some(()) = idle => {}
                    () = self.record.asked_to_end(), if may_close => {}
                    () = permit.evicted(), if may_close => return Ok(ConnectionEnd::Evicted),
                }
                continue;
            };

            self.socket.running_bytes = frame_bytes(&frame);
            if let Some(member) = self.client.member_if_gate() {
                Box::pin(gate_commits::run_and_record(&member, self.answer(frame))).await?;
            } else {
                tokio::select! {
                    biased;
                    sent = self.answer(frame) => sent?,
                    () = permit.evicted(), if may_close => return Ok(ConnectionEnd::Evicted),
                }
            }

            answered += 1;
            interrupted = self.record.is_asked_to_end();
            self.socket.running_bytes = 0;
            if self.client.is_refused {
                return Ok(ConnectionEnd::Refused);
            }
            permit.set_pinned(self.client.has_database());
        }
    }

    /// Answers a request that is above the size limit. Returns true if the connection stays open:
    /// the node then skips the request. So an open transaction continues, as after any other failed
    /// statement.
    async fn answer_too_long(
        &mut self,
        OversizedFrame { bytes, bytes_max }: OversizedFrame,
    ) -> io::Result<bool> {
        self.socket.peek.is_wanted = false;
        self.socket.peek.consume(&self.socket.stream)?;
        let (is_raised, mut out) =
            (bytes_max >= self.socket.frame_bytes_max as u64, BytesMut::new());
        let refusal = self.client.refuse_too_long(bytes, bytes_max, is_raised);
        refusal.encode(&mut out).map_err(io::Error::other)?;
        self.send_part(&Cancel::default(), &out).await?;
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        let skips = self.client.has_database() && bytes <= limits::FRAME_BYTES_MAX;
        self.socket.skip_bytes = if skips { bytes } else { 0 };
        Ok(skips)
    }

    /// Answers a request. Each message of the answer is sent before the next one is built.
    async fn answer(&mut self, frame: Frame) -> io::Result<()> {
        let cancel = Cancel::default();
        let mut out = BytesMut::new();
        let request = Request::decode(&frame);
        let may_peek = request.as_ref().is_ok_and(|request| self.client.is_dqlite_read(request));
        if !may_peek {
            self.socket.peek.is_wanted = false;
            self.socket.peek.consume(&self.socket.stream)?;
        }
        let mut progress = {
            let first = pin!(self.client.answer(request, &cancel, &mut out));
            run_while_reading(&mut self.socket, &self.record, &cancel, first).await?
        };
        // The client may send a large request as soon as it has this answer.
        self.socket.has_role = self.socket.has_role || self.client.has_role();
        while let SendState::Part = progress {
            self.send_part(&cancel, &out).await?;
            out.clear();
            let more = pin!(self.client.answer_more(&cancel, &mut out));
            progress = run_while_reading(&mut self.socket, &self.record, &cancel, more).await?;
        }
        if let SendState::Failed(error) = progress {
            return Err(error);
        }
        if let SendState::All = progress {
            self.send_part(&cancel, &out).await?;
            // After a read-only query, the next request is probably another such query. So the next
            // read of the socket only peeks (see `peek.rs`).
            self.socket.peek.is_wanted = may_peek && self.socket.decoder.buffered_bytes() == 0;
        }
        Ok(())
    }

    /// Sends a part of an answer. Fails if the client reads nothing for `WRITE_STALL_MAX`. Fails
    /// earlier if other sessions have waited too long for the client's transaction. If an operator
    /// ends the session, fails unless the rest of the part is sent within `SHUTDOWN_CLOSE_MAX`.
    async fn send_part(&mut self, cancel: &Cancel, part: &[u8]) -> io::Result<()> {
        let stalled = |why| io::Error::new(io::ErrorKind::TimedOut, why);
        let mut sending = pin!(self.socket.send(part, limits::WRITE_STALL_MAX));
        let stall = OptionFuture::from(self.client.session().map(|it| it.supervise_send()));
        tokio::select! {
            biased;
            sent = &mut sending => return sent,
            Some(()) = stall => {}
            () = self.record.asked_to_end() => {}
        }
        if !self.record.is_asked_to_end() {
            let why = "the client did not read its answer while other sessions waited for its \
                       transaction";
            return Err(stalled(why));
        }
        cancel.cancel();
        // An operator ended the session. The client gets a short time to read the rest of this
        // part, because an error message can only follow a complete part.
        let sent = tokio::time::timeout(limits::SHUTDOWN_CLOSE_MAX, sending).await;
        sent.map_err(|_| stalled("an operator ended the session"))?
    }

    /// Closes a connection. First sends a last answer, if the reason for closing requires one.
    async fn close(self, ended: io::Result<ConnectionEnd>, context: &ConnectionContext) {
        let Gateway { mut socket, mut client, .. } = self;
        // Requests that were only peeked at are still in the socket (see `peek.rs`). Removes them,
        // because closing a socket with unread bytes resets the connection. An error means that the
        // client has gone.
        let _ = socket.peek.consume(&socket.stream);
        match ended {
            Ok(ConnectionEnd::ByClient | ConnectionEnd::Moves) => {}
            Ok(ConnectionEnd::Stopping | ConnectionEnd::ByOperator) => {
                // The idle client reads this as the answer to its next request. Go's database/sql
                // retries after "not leader", but not if it only finds the connection closed.
                let why = Response::failure(code::NOT_LEADER, code::NOT_LEADER_TEXT);
                socket.send_last(&why, limits::SHUTDOWN_CLOSE_MAX).await;
            }
            Ok(ConnectionEnd::Evicted) => context.closings.record(CLOSED_FOR_ANOTHER),
            // No database is open, so there is none to close.
            Ok(ConnectionEnd::Refused) => linger_close(socket).await,
            Ok(ConnectionEnd::TooLong(OversizedFrame { bytes, bytes_max })) => {
                let error = WireError::TooLong { bytes, bytes_max };
                context.closings.record(format!("a client broke the protocol: {error}"));
                client.close();
                linger_close(socket).await;
            }
            Err(error) => match error.kind() {
                io::ErrorKind::OutOfMemory => {
                    let why = client.refuse_for_memory(&error.to_string());
                    client.close();
                    if socket.send_last(&why, limits::REFUSAL_READ_MAX).await {
                        linger_close(socket).await;
                    }
                    context.closings.record(format!("no memory for a request: {error}"));
                }
                io::ErrorKind::InvalidData => {
                    context.closings.record(format!("a client broke the protocol: {error}"));
                }
                io::ErrorKind::TimedOut => context.closings.record(error.to_string()),
                _ => tracing::debug!(%error, "a client's connection ended"),
            },
        }
    }
}

/// Frees the memory of a refused client, and lets it read why it was refused.
async fn linger_close(socket: FrameSocket) {
    let FrameSocket { mut stream, permit, held, decoder, ahead, .. } = socket;
    drop((decoder, ahead, held));
    permit.set_pinned(false);
    tokio::select! {
        biased;
        () = stream.linger_close() => {}
        () = permit.evicted() => {}
    }
}

/// Waits until the node stops and the client has been idle for a moment. After the stop signal,
/// `stop` is an ended stream, so later calls only sleep.
async fn stopped_and_idle(stop: &mut (impl Stream + Unpin)) {
    stop.next().await;
    tokio::time::sleep(limits::SHUTDOWN_IDLE).await;
}

/// Runs `work` and keeps reading the socket until it is done. An Interrupt, the end of the
/// connection, or an operator cancels the work. It is pinned because it is too large to move.
async fn run_while_reading<T>(
    socket: &mut FrameSocket,
    record: &SessionRecord,
    cancel: &Cancel,
    work: Pin<&mut impl Future<Output = T>>,
) -> io::Result<T> {
    let mut work = pin!(record.supervise(cancel, work));
    loop {
        if socket.interrupted() || socket.ended {
            cancel.cancel();
        }
        let has_room = socket.ahead.len() < limits::REQUESTS_AHEAD_MAX && socket.too_long.is_none();
        let reads = !socket.ended && has_room && socket.reserve_memory().is_ok();
        if !reads {
            // The node does not read now, so an incomplete frame must not time out. Its timeout
            // starts again with the next read.
            socket.frame_timer = None;
        }
        tokio::select! {
            biased;
            done = &mut work => return Ok(done),
            read = socket.read_more(), if reads => read.inspect_err(|_| cancel.cancel())?,
        }
    }
}
