//! Fast failover. When the leader's process dies, its port refuses connections at once. That is no
//! proof, so a follower must still wait out the lease, on which the leader's lease reads rely.
//!
//! While no client asks for such reads, the leader *waives* the lease. A follower with a waiver ends
//! its lease when the leader refuses a connection, and campaigns. The pre-vote succeeds only if a
//! quorum has done the same. Before its next lease read, the leader takes the waivers back.
//!
//! *Invariant*: a lease read relies on no answer of a member that may have had a waiver when it
//! answered. A member of 0.14 gives no waiver and takes none.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use super::super::shared::{ANSWER_MAX, Shared};
use crate::raft::calls::CallError;
use crate::raft::connection::ConnectError;
use crate::raft::messages::{Inquiry, PeerRefusal, Question};
use quire_base::codec::{Malformed, Reader};
use quire_base::planted::{Bug, planted};
use quire_base::{MemberInfo, NodeId};

/// Time without a lease read after which the leader waives the lease.
const UNUSED_FOR: Duration = Duration::from_secs(10);

/// The leader repeats its word, because a member forgets it at a restart.
const REPEAT_EVERY: Duration = Duration::from_millis(500);

/// A dying process may close its connections before its port.
const PROBES: usize = 3;
const PROBE_PAUSE: Duration = Duration::from_millis(5);

/// Time between the campaigns of two followers, and the turns of each. After those, the election
/// timeout applies.
const TURN: Duration = Duration::from_millis(30);
const TURNS: u32 = 2;

/// The leader's newest word. Words are ordered by their term and their number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct WaiverNotice {
    term: u64,
    number: u64,
    is_waived: bool,
}

impl WaiverNotice {
    fn encode(self) -> Bytes {
        [&self.term.to_le_bytes()[..], &self.number.to_le_bytes(), &[u8::from(self.is_waived)]]
            .concat()
            .into()
    }

    fn decode(body: &[u8]) -> Result<WaiverNotice, Malformed> {
        let mut reader = Reader::new(body);
        Ok(WaiverNotice {
            term: reader.u64()?,
            number: reader.u64()?,
            is_waived: reader.u8()? == 1,
        })
    }
}

/// What the leader knows.
#[derive(Default)]
struct Given {
    word: WaiverNotice,
    /// Members that may have a waiver of this term.
    holders: BTreeSet<NodeId>,
    /// Time of the last return of a waiver.
    returned_at: Duration,
    /// Time until which lease reads are expected.
    wanted_until: Duration,
}

/// What a follower knows.
#[derive(Default)]
struct Held {
    word: WaiverNotice,
    /// Term in which this member has ended its lease. It stays ended for that term.
    used_in: u64,
}

impl Held {
    fn may_end_lease(&self, term: u64) -> bool {
        self.word.term == term && self.word.is_waived && self.used_in < term
    }
}

pub(crate) struct Waivers {
    shared: Arc<Shared>,
    given: Mutex<Given>,
    wanted: Notify,
    held: Mutex<Held>,
    disconnected: Notify,
    /// The leader, while this follower probes it or campaigns against it.
    pub(super) suspect: watch::Sender<Option<NodeId>>,
}

impl Waivers {
    pub(super) fn new(shared: Arc<Shared>) -> Waivers {
        let (wanted, disconnected) = (Notify::new(), Notify::new());
        let (given, held, suspect) = Default::default();
        Waivers { shared, given, wanted, held, disconnected, suspect }
    }

    pub(crate) async fn run(&self) {
        tokio::join!(self.give_and_take_back(), self.watch_leader());
    }

    /// For a lease read in `term`, after a quorum has answered a request of `age` ago. Returns true if
    /// no member of that quorum can end its lease early.
    pub(super) fn allow_lease(&self, term: u64, age: Duration, now: Duration) -> bool {
        let mut given = self.given.lock();
        if std::mem::replace(&mut given.wanted_until, now + UNUSED_FOR) <= now {
            self.wanted.notify_one();
        }
        if given.word.term != term || planted(Bug::LeaseWaived) {
            return given.word.term <= term;
        }
        let may_be_in_quorum = |(id, silence): (NodeId, Option<Duration>)| {
            given.holders.contains(&id)
                && silence.is_some_and(|it| it <= age + self.shared.options.lease)
        };
        given.returned_at + age <= now
            && (given.holders.is_empty()
                || !self.shared.core.silences().into_iter().any(may_be_in_quorum))
    }

    async fn give_and_take_back(&self) {
        loop {
            let (view, changed) = self.shared.core.watch_view();
            if view.leads {
                let mut others = view.members;
                others.retain(|it| it.id != self.shared.id);
                let word = self.next_word(view.term, &mut others);
                join_all(others.iter().map(|member| self.tell(member, word))).await;
            }
            tokio::select! {
                biased;
                is_running = changed => if !is_running { return },
                _ = timeout(REPEAT_EVERY, self.wanted.notified()) => {}
            }
        }
    }

    /// Keeps only the members that must hear the word.
    fn next_word(&self, term: u64, others: &mut Vec<MemberInfo>) -> WaiverNotice {
        let mut given = self.given.lock();
        if given.word.term != term {
            given.holders.clear();
        }
        let is_waived = given.wanted_until <= self.shared.now();
        given.word = WaiverNotice { term, number: given.word.number + 1, is_waived };
        others.retain(|it| if is_waived { it.votes() } else { given.holders.contains(&it.id) });
        given.holders.extend(others.iter().map(|it| it.id));
        given.word
    }

    async fn tell(&self, member: &MemberInfo, word: WaiverNotice) {
        let (network, body) = (&self.shared.network, word.encode());
        let told =
            network.inquire_with(member.id, &member.address, Inquiry::Waiver, body, ANSWER_MAX);
        let has_none = match told.await {
            Ok(answer) => answer[..] == [0],
            // It knows no waivers, or has just started.
            Err(CallError::Refused(_)) => true,
            Err(_) => false,
        };
        if has_none && !word.is_waived {
            let mut given = self.given.lock();
            given.holders.remove(&member.id);
            given.returned_at = self.shared.now();
        }
    }

    /// Answers [`Inquiry::Waiver`] with 1 if this member has a waiver, or has used one.
    pub(crate) fn answer(&self, body: &[u8]) -> Result<Bytes, PeerRefusal> {
        let (word, mut held) =
            (WaiverNotice::decode(body).map_err(PeerRefusal::new)?, self.held.lock());
        held.word = held.word.max(word);
        Ok(vec![u8::from(held.word.is_waived || held.used_in >= word.term)].into())
    }

    /// Notes that a leader's connection to this member has ended.
    pub(crate) fn note_disconnected(&self) {
        self.disconnected.notify_one();
    }

    async fn watch_leader(&self) {
        loop {
            self.suspect.send_replace(None);
            self.disconnected.notified().await;
            let view = self.shared.core.view();
            let has_waiver = self.held.lock().may_end_lease(view.term);
            let Some((leader, address)) = view.leader.filter(|_| has_waiver) else { continue };
            self.suspect.send_replace(Some(leader));
            if !self.refuses_connections(leader, &address).await || !self.use_waiver(view.term) {
                continue;
            }
            tracing::info!(leader, "the leader refuses connections: the election begins at once");
            self.shared.core.end_lease(view.term).await;
            let followers = view.members.iter().filter(|it| it.votes() && it.id != leader);
            let followers: Vec<NodeId> = followers.map(|it| it.id).collect();
            // The others need a moment to end their leases.
            sleep(PROBE_PAUSE).await;
            for id in (0..TURNS).flat_map(|_| &followers) {
                if self.shared.core.view().term != view.term {
                    break;
                }
                if *id == self.shared.id {
                    self.shared.core.campaign().await;
                }
                sleep(TURN).await;
            }
        }
    }

    fn use_waiver(&self, term: u64) -> bool {
        let mut held = self.held.lock();
        let may = held.may_end_lease(term);
        if may {
            held.used_in = term;
        }
        may
    }

    async fn refuses_connections(&self, leader: NodeId, address: &str) -> bool {
        for _ in 0..PROBES {
            let network = &self.shared.network;
            match network
                .call_address(leader, address, Question::Ping, Bytes::new(), ANSWER_MAX)
                .await
            {
                Err(CallError::Unreachable(failed))
                    if matches!(&*failed, ConnectError::Unreachable { error, .. }
                        if error.kind() == io::ErrorKind::ConnectionRefused) =>
                {
                    return true;
                }
                Err(CallError::Unreachable(_) | CallError::Lost) => sleep(PROBE_PAUSE).await,
                _ => break,
            }
        }
        false
    }
}
