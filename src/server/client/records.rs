//! List of the clients' sessions for operators. An operator can also end a session.
//!
//! Each connection writes to its own [`SessionRecord`], which [`SessionRecords`] finds by number.
//! An operator's request to end a session is stored in the record. The connection's own task then
//! cancels the running statement, if there is one. Between two requests, the task tells the
//! operator what has ended: the statement, the transaction or the connection. An HTTP request that
//! counts as a client has a record too, such as a consumer of changes.
//!
//! *Invariant*: a statement locks only the record of its own connection. So statements of different
//! connections never wait for each other in this module.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use futures::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::member::Member;
use crate::member::write::SlotUse;
use crate::server::net::accepted::CallerOrigin;
use crate::sqlite::Cancel;
use quire_base::memory::Account;
use quire_base::{Clock, limits, millis};
use quire_client::wire::response::NEVER_MS;
use quire_client::wire::sessions::{
    ENDED_CONNECTION, ENDED_STATEMENT, ENDED_TRANSACTION, SESSION_MEMBER, SESSION_NO_TIME_LIMIT,
    SESSION_RUNNING, STATEMENT_STOPPING,
};
use quire_client::wire::{SessionInfo, Sessions, Text};

use super::admission::{Client, Protocol};
use super::statistics::StatementStatistics;
use super::timing::StatementTimer;

pub(crate) struct SessionRecords {
    open: Mutex<Registry>,
    pub(crate) timing: StatementTimer,
    pub(crate) statistics: StatementStatistics,
}

#[derive(Default)]
struct Registry {
    /// Number of the newest record.
    last: u64,
    records: BTreeMap<u64, Weak<SessionRecord>>,
}

pub(crate) struct SessionRecord {
    number: u64,
    from: Arc<str>,
    is_member: bool,
    is_http: bool,
    account: Arc<Account>,
    clock: Arc<dyn Clock>,
    state: Mutex<State>,
    /// Set while an operator wants the session to end.
    is_end_requested: AtomicBool,
    /// Waker of the connection's task.
    end_waker: AtomicWaker,
    all: Arc<SessionRecords>,
}

#[derive(Default)]
struct State {
    database: String,
    /// First bytes of the SQL text of the running or last statement.
    statement: String,
    is_running: bool,
    /// Time at which the statement began or ended, on the monotonic clock.
    since: Duration,
    /// Time at which the open transaction began, on the monotonic clock.
    transaction: Option<Duration>,
    /// Set while the open transaction is exempt from time limits.
    is_exempt: bool,
    /// Operators that wait until the session has ended.
    waiting_operators: Vec<oneshot::Sender<EndedPart>>,
}

/// Result of an operator's request to end a session: the part that was ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EndedPart {
    /// The connection, because there was nothing else to end.
    Connection,
    Statement,
    Transaction,
    /// Nothing yet, because the statement has not reached a point where it can stop.
    NothingYet,
}

impl EndedPart {
    pub(crate) fn code(self) -> u64 {
        match self {
            EndedPart::Connection => ENDED_CONNECTION,
            EndedPart::Statement => ENDED_STATEMENT,
            EndedPart::Transaction => ENDED_TRANSACTION,
            EndedPart::NothingYet => STATEMENT_STOPPING,
        }
    }
}

impl SessionRecords {
    /// Creates an empty list. Statements that take `slow_after` or longer are logged.
    pub(crate) fn new(member: &Member, slow_after: Option<Duration>) -> Arc<SessionRecords> {
        Arc::new(SessionRecords {
            open: Mutex::default(),
            timing: StatementTimer::new(member, slow_after),
            statistics: StatementStatistics::new(member.env().clock.clone()),
        })
    }

    /// Returns the numbers of sessions and of open transactions.
    pub(crate) fn counts(&self) -> (usize, usize) {
        let records = self.all();
        (records.len(), records.iter().filter(|it| it.state.lock().transaction.is_some()).count())
    }

    /// Returns all records. Dropping a record locks `self.open`, so the caller gets them without
    /// that lock.
    fn all(&self) -> Vec<Arc<SessionRecord>> {
        self.open.lock().records.values().filter_map(Weak::upgrade).collect()
    }

    pub(super) fn add(self: &Arc<SessionRecords>, client: &Client) -> Arc<SessionRecord> {
        let member = client.member();
        let clock = member.env().clock.clone();
        let state = State { since: clock.monotonic(), ..State::default() };
        let mut open = self.open.lock();
        open.last += 1;
        let record = Arc::new(SessionRecord {
            number: open.last,
            from: client.caller.from.clone(),
            is_member: client.origin == CallerOrigin::Member,
            is_http: client.protocol == Protocol::Http,
            account: member.memory().open_account(),
            clock,
            state: Mutex::new(state),
            is_end_requested: AtomicBool::new(false),
            end_waker: AtomicWaker::new(),
            all: self.clone(),
        });
        let number = open.last;
        open.records.insert(number, Arc::downgrade(&record));
        record
    }

    /// Lists all sessions except the session with the number `without`. The sessions that block
    /// others most come first.
    pub(crate) fn list(&self, member: &Member, without: u64) -> Sessions {
        let records = self.all();
        let slots = member.write_slots();
        let others = records.iter().filter(|record| record.number != without);
        let mut sessions: Vec<SessionInfo> = others.map(|record| record.info()).collect();
        let now = member.env().clock.monotonic();
        for slot in &slots {
            add_slot_times(slot, now, &mut sessions);
        }
        sessions.sort_by_key(SessionInfo::order);
        let total = u64::try_from(sessions.len()).unwrap_or(u64::MAX);
        sessions.truncate(limits::SESSIONS_LISTED_MAX);
        Sessions { node: member.id(), total, sessions }
    }

    /// Ends the statement, transaction or connection of a session. `None`: no such session.
    pub(crate) async fn end(&self, number: u64) -> Option<EndedPart> {
        let record = self.open.lock().records.get(&number).and_then(Weak::upgrade)?;
        let ended = record.ask_to_end();
        drop(record);
        let ended = match tokio::time::timeout(limits::SESSION_END_MAX, ended).await {
            // An error means that the connection has already ended.
            Ok(ended) => ended.unwrap_or(EndedPart::Connection),
            Err(_) => EndedPart::NothingYet,
        };
        tracing::warn!(session = number, ?ended, "an operator ended a session");
        Some(ended)
    }
}

/// Adds to `sessions` how long each session has held `slot` or waited for it. `sessions` must be
/// sorted by number.
fn add_slot_times(slot: &SlotUse, now: Duration, sessions: &mut [SessionInfo]) {
    fn find(sessions: &mut [SessionInfo], number: u64) -> Option<&mut SessionInfo> {
        sessions.get_mut(sessions.binary_search_by_key(&number, |session| session.id).ok()?)
    }
    if let Some(holder) = slot.holder
        && let Some(session) = find(sessions, holder.session)
    {
        session.holds_slot_ms = millis(now.saturating_sub(holder.since));
        session.others_waited_ms = millis(slot.waited);
    }
    for turn in &slot.waiting {
        if let Some(session) = find(sessions, turn.session) {
            session.waits_for_slot_ms = millis(now.saturating_sub(turn.since));
        }
    }
}

impl SessionRecord {
    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    pub(crate) fn account(&self) -> &Arc<Account> {
        &self.account
    }

    pub(crate) fn set_database(&self, name: &str) {
        name.clone_into(&mut self.state.lock().database);
    }

    pub(crate) fn begin(&self, sql: &str) {
        self.begin_at(sql, self.clock.monotonic());
    }

    pub(super) fn begin_at(&self, sql: &str, now: Duration) {
        let shown = sql.get(..sql.floor_char_boundary(limits::STATEMENT_SHOWN_BYTES_MAX));
        let mut state = self.state.lock();
        state.statement.clear();
        state.statement.push_str(shown.unwrap_or_default());
        (state.is_running, state.since) = (true, now);
    }

    /// Records that the statement, if any, has ended. `in_transaction`: a transaction is open now.
    pub(crate) fn finish(&self, in_transaction: bool) {
        let mut state = self.state.lock();
        let began = state.since;
        if std::mem::take(&mut state.is_running) {
            state.since = self.clock.monotonic();
            let took = state.since.saturating_sub(began);
            let (database, statement) = (&state.database, &state.statement);
            self.all.timing.observe_statement(self.is_http, database, statement, took);
        }
        state.transaction = in_transaction.then(|| state.transaction.unwrap_or(began));
        state.is_exempt &= in_transaction;
    }

    pub(crate) fn mark_exempt(&self) {
        self.state.lock().is_exempt = true;
    }

    pub(crate) fn is_asked_to_end(&self) -> bool {
        self.is_end_requested.load(Ordering::Acquire)
    }

    /// Waits until an operator wants the session to end. Only the connection's task may wait here,
    /// because `end_waker` stores only one waker.
    pub(crate) async fn asked_to_end(&self) {
        std::future::poll_fn(|context| {
            self.end_waker.register(context.waker());
            if self.is_asked_to_end() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    /// Runs `work`. If an operator wants the session to end, stops the work through `cancel`.
    pub(crate) async fn supervise<F: Future>(
        &self,
        cancel: &Cancel,
        mut work: Pin<&mut F>,
    ) -> F::Output {
        tokio::select! {
            biased;
            done = &mut work => return done,
            () = self.asked_to_end() => cancel.cancel(),
        }
        work.await
    }

    /// Tells the waiting operators what has ended. After [`EndedPart::Connection`], the caller must
    /// close the connection.
    pub(crate) fn notify_operators(&self, has_rolled_back: bool, interrupted: bool) -> EndedPart {
        let ended = match (has_rolled_back, interrupted) {
            (true, _) => EndedPart::Transaction,
            (false, true) => EndedPart::Statement,
            (false, false) => EndedPart::Connection,
        };
        self.finish(false);

        let mut state = self.state.lock();
        self.is_end_requested.store(false, Ordering::Release);
        for operator in state.waiting_operators.drain(..) {
            // The operator may have disconnected.
            let _ = operator.send(ended);
        }
        ended
    }

    fn ask_to_end(&self) -> oneshot::Receiver<EndedPart> {
        let (operator, ended) = oneshot::channel();
        let mut state = self.state.lock();
        state.waiting_operators.push(operator);
        self.is_end_requested.store(true, Ordering::Release);
        self.end_waker.wake();
        ended
    }

    fn info(&self) -> SessionInfo {
        let now = self.clock.monotonic();
        let since = |time: Duration| millis(now.saturating_sub(time));
        let state = self.state.lock();
        let mut flags = if state.is_running { SESSION_RUNNING } else { 0 };
        flags |= if state.is_exempt { SESSION_NO_TIME_LIMIT } else { 0 };
        flags |= if self.is_member { SESSION_MEMBER } else { 0 };
        SessionInfo {
            id: self.number,
            from: Text::from(&*self.from),
            database: Text::from(state.database.as_str()),
            statement: Text::from(in_one_line(&state.statement)),
            flags,
            since_ms: since(state.since),
            transaction_ms: state.transaction.map_or(NEVER_MS, since),
            holds_slot_ms: NEVER_MS,
            others_waited_ms: 0,
            waits_for_slot_ms: NEVER_MS,
            memory_bytes: self.account.used_bytes(),
        }
    }
}

impl Drop for SessionRecord {
    fn drop(&mut self) {
        self.all.open.lock().records.remove(&self.number);
    }
}

/// Replaces each run of whitespace and control characters by one space.
fn in_one_line(sql: &str) -> String {
    let is_blank = |c: char| c.is_whitespace() || c.is_control();
    let words: Vec<&str> = sql.split(is_blank).filter(|word| !word.is_empty()).collect();
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::in_one_line;

    /// Control characters in a statement could clear the operator's terminal, or fake more lines.
    #[test]
    fn a_statement_is_shown_on_one_line() {
        assert_eq!(in_one_line("SELECT\n\t1,\r\n  '\u{1b}[2J\0x'"), "SELECT 1, ' [2J x'");
    }
}
