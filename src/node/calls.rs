//! Calls between nodes beyond consensus, for example to join or to fetch lost entries of the log.
//!
//! *Invariant*: a call changes the membership only if the called node is the leader.

use std::io;
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use bytes::{BufMut, Bytes, BytesMut};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::member::Member;
use crate::member::membership::{JoinAnswer, JoinerHistory};
use crate::raft::clusters::Fingerprint;
use crate::raft::messages::{PeerQuestion, PeerRefusal, encode_entries};
use crate::raft::peers::PeerHooks;
use crate::raft::snapshot::SnapshotSink;
use crate::raft::view::IncomingSink;
use crate::raft::{Command, command};
use quire_base::codec::{Malformed, Reader};
use quire_base::{Executor, NodeId, address, limits};
use quire_disk::{Disk, DiskRoom};
use quire_store::log::{self, Log};

use super::gate::NodeGate;
use super::recovery::ended::{self, ClusterEndNotice};
use super::recovery::losses;
use super::startup::founding::{ANSWER_MAX, Founding, FoundingState, FoundingStatus};
use super::startup::identity::StoredIdentity;

const MEMBER: u8 = 0;
const ASK_LEADER: u8 = 1;
const REMOVED: u8 = 2;
const REFUSED: u8 = 3;
const RUNS: u8 = 4;

pub(crate) fn encode_join(id: NodeId, joiner_history: JoinerHistory, address: &str) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u64_le(id);
    out.put_u8(match joiner_history {
        JoinerHistory::Unknown => 0,
        JoinerHistory::Fresh => 1,
        JoinerHistory::Member => 2,
        JoinerHistory::Notified => 3,
        JoinerHistory::LostState => 4,
    });
    out.put_slice(address.as_bytes());
    out.freeze()
}

fn decode_join(body: &[u8]) -> Result<(NodeId, JoinerHistory, &str), Malformed> {
    let mut reader = Reader::new(body);
    let id = reader.u64()?;
    let joiner_history = match reader.u8()? {
        0 => JoinerHistory::Unknown,
        1 => JoinerHistory::Fresh,
        2 => JoinerHistory::Member,
        3 => JoinerHistory::Notified,
        4 => JoinerHistory::LostState,
        _ => return Err(MALFORMED),
    };
    let address = std::str::from_utf8(reader.rest()).map_err(|_| MALFORMED)?;
    Ok((id, joiner_history, address))
}

const MALFORMED: Malformed = Malformed::expected("a join");

/// Answer to [`PeerQuestion::Join`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum JoinResponse {
    Answered(JoinAnswer),
    /// The caller must ask the leader at this address. The address is empty if the called node
    /// knows no leader, or is the leader but cannot answer yet.
    AskLeader(String),
}

fn encode_join_response(joined: &JoinResponse) -> Bytes {
    let encode = |kind, text: &str| [&[kind], text.as_bytes()].concat().into();
    match joined {
        JoinResponse::Answered(JoinAnswer::Member { entries }) => {
            encode(MEMBER, &entries.to_string())
        }
        JoinResponse::Answered(JoinAnswer::Removed) => encode(REMOVED, ""),
        JoinResponse::Answered(JoinAnswer::Refused(why)) => encode(REFUSED, why),
        JoinResponse::Answered(JoinAnswer::AlreadyRunning(at)) => encode(RUNS, at),
        JoinResponse::AskLeader(leader) => encode(ASK_LEADER, leader),
    }
}

pub(crate) fn decode_join_response(bytes: &[u8]) -> Result<JoinResponse, Malformed> {
    let mut reader = Reader::new(bytes);
    let kind = reader.u8()?;
    let text = std::str::from_utf8(reader.rest()).map_err(|_| MALFORMED)?.to_owned();
    Ok(match kind {
        MEMBER => JoinResponse::Answered(JoinAnswer::Member {
            entries: text.parse().map_err(|_| MALFORMED)?,
        }),
        REMOVED => JoinResponse::Answered(JoinAnswer::Removed),
        REFUSED => JoinResponse::Answered(JoinAnswer::Refused(text)),
        RUNS => JoinResponse::Answered(JoinAnswer::AlreadyRunning(text)),
        ASK_LEADER => JoinResponse::AskLeader(text),
        _ => return Err(MALFORMED),
    })
}

/// Answers calls from other nodes, and updates the node's identity file, `node.toml` in the data
/// directory.
pub(crate) struct Hooks {
    own: Weak<Hooks>,
    disk: Arc<dyn Disk>,
    log: Log,
    executor: Executor,
    stored: Mutex<StoredIdentity>,
    /// Value of `cluster` in the configuration: the addresses of the *founders*, the nodes that
    /// create the cluster together.
    founders: Vec<String>,
    member: Weak<Member>,
    gate: Weak<NodeGate>,
    founding: Weak<Founding>,
    /// Time when another founder last sent [`PeerQuestion::Found`] while this node had no cluster.
    asked_at: Mutex<Option<Instant>>,
    /// In libdqlite: the address with which a leader has last called this node.
    inviter: Mutex<Option<String>>,
}

impl Hooks {
    pub(crate) fn new(
        member: &Arc<Member>,
        gate: Option<&Arc<NodeGate>>,
        founding: Weak<Founding>,
        disk: Arc<dyn Disk>,
        stored: StoredIdentity,
    ) -> Arc<Hooks> {
        Arc::new_cyclic(|own| Hooks {
            own: own.clone(),
            disk,
            log: member.log().clone(),
            executor: member.env().executor,
            stored: Mutex::new(stored),
            founders: member.config().cluster.clone(),
            member: Arc::downgrade(member),
            gate: gate.map(Arc::downgrade).unwrap_or_default(),
            founding,
            asked_at: Mutex::default(),
            inviter: Mutex::default(),
        })
    }

    /// Returns `None` after the node has stopped.
    fn member(&self) -> Option<Arc<Member>> {
        self.member.upgrade()
    }

    /// Returns this node's founding status, as it is sent to the node at address `to`.
    pub(crate) fn status_for(&self, to: &str) -> FoundingStatus {
        let stored = self.stored.lock().clone();
        let state = match stored.cluster_id() {
            0 => FoundingState::Empty,
            _ if stored.founding => FoundingState::InProgress,
            _ => FoundingState::Joined,
        };
        let members = self.member().map(|member| member.core().view().members).unwrap_or_default();
        let id = members
            .into_iter()
            .find(|member| address::for_members(&member.address) == to)
            .map_or(0, |of| of.id);
        let (cluster, address) = (stored.cluster_id(), stored.address);
        FoundingStatus { state, cluster, id, address, founders: self.founders.clone() }
    }

    /// Answers [`PeerQuestion::Found`] with this node's status. If the caller is founding a cluster
    /// with the same list of founders, and this node has no cluster yet, this node takes part.
    async fn answer_founder(&self, body: &[u8]) -> Result<Bytes, PeerRefusal> {
        let asked = FoundingStatus::decode(body).map_err(PeerRefusal::new)?;
        let is_hosted = self.member().is_some_and(|member| member.config().hosted.is_some());
        if is_hosted && asked.state == FoundingState::Joined {
            *self.inviter.lock() = Some(asked.address.clone());
        }
        let own = self.status_for(&asked.address);
        let founding = self.founding.upgrade();
        let agrees = !self.founders.is_empty() && own.founders == asked.founders;
        if agrees && own.state == FoundingState::Empty {
            *self.asked_at.lock() = Some(Instant::now());
        }
        if let Some(founding) = founding
            && agrees
            && (own.state, asked.state) == (FoundingState::Empty, FoundingState::InProgress)
        {
            founding.take_part(asked.cluster).await.map_err(PeerRefusal::new)?;
        }
        let own = self.status_for(&asked.address);
        // The caller need not be a member, so the cluster's id is usually withheld. Only a founder
        // with the same list needs the id, and only until the cluster has a leader.
        let cluster = match own.state {
            FoundingState::InProgress if agrees => own.cluster,
            FoundingState::Joined if !asked.address.is_empty() => Fingerprint::of(own.cluster).0,
            _ => 0,
        };
        Ok(FoundingStatus { cluster, ..own }.encode())
    }

    /// Returns where a node in libdqlite can ask for the leader after it has lost its data.
    pub(crate) fn inviter(&self) -> Option<String> {
        self.inviter.lock().clone()
    }

    /// Records durably that this node has founded `cluster` alone.
    pub(crate) fn found_alone(&self, cluster: u64) -> io::Result<()> {
        self.change_stored(|stored| StoredIdentity {
            entries_needed: None,
            ..stored.in_cluster(cluster)
        })
    }

    /// Records durably that this node is one of the founders of `cluster`.
    pub(crate) async fn begin_founding(self: &Arc<Hooks>, cluster: u64) -> io::Result<()> {
        self.update_identity(move |stored| {
            let founding = !stored.joined;
            StoredIdentity { founding, entries_needed: None, ..stored.in_cluster(cluster) }
        })
        .await
    }

    /// True when a leader has ever said that this node is a member.
    pub(crate) fn has_joined(&self) -> bool {
        self.stored.lock().joined
    }

    /// Records durably that a leader has confirmed this node's membership. With this record the
    /// node cannot join as a new node after it was removed. `entries` is the number of log entries
    /// that the leader had applied at the confirmation.
    pub(crate) async fn record_joined(self: &Arc<Hooks>, entries: u64) -> io::Result<()> {
        self.update_identity(move |stored| stored.with_admission(entries)).await
    }

    /// Returns the number of log entries that this node must apply before it may campaign. `None`
    /// unless the node is new or has lost entries.
    pub(crate) fn entries_needed(&self) -> Option<u64> {
        self.stored.lock().entries_needed
    }

    /// Records durably that this node has applied [`Hooks::entries_needed`] entries.
    pub(crate) async fn record_caught_up(self: &Arc<Hooks>) -> io::Result<()> {
        self.update_identity(|stored| StoredIdentity {
            entries_needed: None,
            others: Vec::new(),
            ..stored
        })
        .await
    }

    /// Returns the members of the old cluster that still have to be told of a recovery. In a
    /// recovery, an operator makes a new cluster from this node's data.
    pub(crate) fn old_members(&self) -> Vec<String> {
        self.stored.lock().old_members.iter().filter(|one| one.contains(' ')).cloned().collect()
    }

    /// Removes a member from [`Hooks::old_members`]. The id of its cluster stays stored.
    pub(crate) async fn forget_old_member(self: &Arc<Hooks>, member: &str) -> io::Result<()> {
        let member = member.to_owned();
        self.update_identity(move |mut stored| {
            let cluster = member.split(' ').next().unwrap_or_default();
            stored.old_members.retain(|one| *one != member && one != cluster);
            stored.old_members.push(cluster.to_owned());
            stored
        })
        .await
    }

    pub(crate) fn cluster_and_address(&self) -> (u64, String) {
        let stored = self.stored.lock();
        (stored.cluster_id(), stored.address.clone())
    }

    /// Answers [`PeerQuestion::Ended`]: an operator has recovered a new cluster from the data of
    /// this node's cluster. Records durably that the new cluster replaces the old one, and stops
    /// the node.
    async fn answer_ended(
        self: &Arc<Hooks>,
        member: &Member,
        body: &[u8],
    ) -> Result<Bytes, PeerRefusal> {
        let ClusterEndNotice { old, new, address } =
            ClusterEndNotice::decode(body).map_err(PeerRefusal::new)?;
        let own_cluster = self.cluster_and_address().0;
        if own_cluster == 0 || old != own_cluster || new == own_cluster {
            return Err(PeerRefusal::new("this node belongs to another cluster"));
        }
        // After an error the caller repeats the call later.
        self.stop_as_replaced(member, address)
            .await
            .map(|()| Bytes::new())
            .map_err(PeerRefusal::new)
    }

    /// Records durably that the cluster at `address` has replaced this node's cluster. Stops the
    /// node, even if that record cannot be written.
    pub(crate) async fn stop_as_replaced(
        self: &Arc<Hooks>,
        member: &Member,
        address: String,
    ) -> io::Result<()> {
        let why = ended::ended_message(&address);
        let noted = self
            .update_identity(|stored| StoredIdentity { recovered_at: Some(address), ..stored })
            .await;
        member.catalog().node_end().fail(&why);
        noted
    }

    /// Answers [`PeerQuestion::Checkpoint`].
    async fn answer_checkpoint(&self, member: &Member) -> Result<Bytes, PeerRefusal> {
        let catalog = member.catalog().clone();
        let last = self.executor.blocking(move || catalog.checkpointed().last).await;
        let index = last.ok_or_else(stopping)?.map_or(0, |last| last.index);
        Ok(Bytes::copy_from_slice(&index.to_le_bytes()))
    }

    /// Answers [`PeerQuestion::Progress`].
    async fn answer_progress(&self, member: &Member) -> Result<Bytes, PeerRefusal> {
        // Such a node may have forgotten votes, or entries that it has acknowledged.
        if member.network().is_recovering() || !self.has_history() {
            return Err(PeerRefusal::new("this node has lost data"));
        }
        member.progress().await.map(|progress| progress.encode()).ok_or_else(stopping)
    }

    /// Answers [`PeerQuestion::Stop`].
    async fn answer_stop(&self, member: &Member, body: &[u8]) -> Result<Bytes, PeerRefusal> {
        // The directory may have been replaced since the leader compared the logs.
        let committed = member.network().identity().history().and_then(|it| it.committed());
        if committed.is_none_or(|committed| losses::encode_stop(committed) != body) {
            return Err(PeerRefusal::new("this node has another log"));
        }
        let disk = self.disk.clone();
        let marked = self.executor.blocking(move || losses::mark(&*disk)).await;
        member.catalog().node_end().fail(losses::HOLDS_LOST_WRITES);
        marked.ok_or_else(stopping)?.map(|()| Bytes::new()).map_err(PeerRefusal::new)
    }

    /// Records durably whether this node is recovering: it may have forgotten its votes.
    pub(crate) async fn record_recovering(self: &Arc<Hooks>, recovering: bool) -> io::Result<()> {
        self.update_identity(move |stored| {
            let begins = recovering && !stored.recovering;
            let stored = if begins { stored.with_entries_needed() } else { stored };
            StoredIdentity { recovering, ..stored }
        })
        .await
    }

    /// Calls [`Hooks::change_stored`] on a thread that may block, if `change` has an effect.
    async fn update_identity(
        self: &Arc<Hooks>,
        change: impl FnOnce(StoredIdentity) -> StoredIdentity + Clone + Send + 'static,
    ) -> io::Result<()> {
        let stored = self.stored.lock().clone();
        if change.clone()(stored.clone()) == stored {
            return Ok(());
        }
        let hooks = self.clone();
        let stored = self.executor.blocking(move || hooks.change_stored(change)).await;
        stored.unwrap_or_else(|| Err(io::Error::other("this node is stopping")))
    }

    /// Changes `node.toml`. The lock orders concurrent changes.
    fn change_stored(
        &self,
        change: impl FnOnce(StoredIdentity) -> StoredIdentity,
    ) -> io::Result<()> {
        let mut stored = self.stored.lock();
        let changed = change(stored.clone());
        changed.store(&*self.disk)?;
        if changed.entries_needed != stored.entries_needed
            && let Some(member) = self.member()
        {
            member.core().set_entries_needed(changed.entries_needed);
        }
        *stored = changed;
        Ok(())
    }
}

impl PeerHooks for Hooks {
    fn call(
        &self,
        from: NodeId,
        kind: u8,
        body: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, PeerRefusal>> {
        let member = self.member();
        let gate = self.gate.upgrade();
        let (log, executor, own) = (self.log.clone(), self.executor, self.own.clone());
        Box::pin(async move {
            let Some(member) = member else {
                return Err(PeerRefusal::new("this node is starting"));
            };
            let Some(question) = PeerQuestion::numbered(kind) else {
                return Err(PeerRefusal::new(format!(
                    "node {from} asked a question that this version does not know"
                )));
            };
            let hooks = || own.upgrade().ok_or_else(stopping);
            match question {
                PeerQuestion::Join => join(&member, from, &body).await,
                PeerQuestion::ReadIndex => {
                    let index = member.confirm_for_follower().await.map_err(|failure| {
                        PeerRefusal { reason: failure.to_string(), fate: failure.fate() }
                    })?;
                    Ok(Bytes::copy_from_slice(&index.to_le_bytes()))
                }
                PeerQuestion::Describe => Ok(member.answer_describe(&body)),
                PeerQuestion::Change => member.answer_change(from, &body).await,
                PeerQuestion::Term => member.answer_term(),
                PeerQuestion::Entries => {
                    let read = move |Range { start, end }: Range<u64>| {
                        log.read(start, end, limits::LOG_READ_BYTES_MAX)
                    };
                    entries(executor, body, read).await
                }
                PeerQuestion::Upgraded => {
                    if let Some(gate) = gate {
                        gate.wake_for_upgrade();
                    }
                    Ok(Bytes::new())
                }
                PeerQuestion::UpdateFailed => {
                    if let Some(gate) = gate {
                        gate.record_failure_of(from, &body);
                    }
                    Ok(Bytes::new())
                }
                PeerQuestion::View
                | PeerQuestion::Hashes
                | PeerQuestion::Pages
                | PeerQuestion::Page => member.answer_repair(question, &body).await,
                PeerQuestion::Backup => crate::backup::job::answer(&member, &body).await,
                PeerQuestion::Ping => Ok(member.answer_ping()),
                PeerQuestion::Found => hooks()?.answer_founder(&body).await,
                PeerQuestion::Ended => hooks()?.answer_ended(&member, &body).await,
                PeerQuestion::Progress => hooks()?.answer_progress(&member).await,
                PeerQuestion::Abstention => Ok(member.answer_abstention(from).into()),
                PeerQuestion::Stop => hooks()?.answer_stop(&member, &body).await,
                PeerQuestion::Build => Ok(member.builds.answer_build(from, &body)),
                PeerQuestion::Waiver => member.waivers().answer(&body),
                PeerQuestion::Checkpoint => hooks()?.answer_checkpoint(&member).await,
                PeerQuestion::Archive => Ok(crate::backup::history::watch::answer(&member)),
                PeerQuestion::Disk => Ok(member.answer_disk(from, &body).await),
                PeerQuestion::Dial => member.answer_dial(from, &body).await,
                PeerQuestion::Promotion => Ok(member.answer_promotion(from).await),
            }
        })
    }

    fn open_sink(&self, _from: NodeId) -> io::Result<Box<dyn SnapshotSink>> {
        let starting = || io::Error::other("this node is starting");
        let member = self.member().ok_or_else(starting)?;
        Ok(Box::new(IncomingSink::new(member.catalog().clone())))
    }

    fn why_unfit(&self) -> Option<&'static str> {
        self.member().map_or(Some("this node is starting or stopping"), |member| member.why_unfit())
    }

    fn supports_command(&self, command: &Command) -> bool {
        command::is_known(&command.0)
    }

    fn heard_leader(&self, from: NodeId) {
        if let Some(member) = self.member() {
            member.heard_leader(from);
        }
    }

    fn lost_leader(&self) {
        if let Some(member) = self.member() {
            member.waivers().probe_after_disconnect();
        }
    }

    fn has_history(&self) -> bool {
        !self.log.state().is_empty()
    }

    fn is_founding(&self) -> bool {
        // Also true if another founder has recently sent `PeerQuestion::Found`. That founder may
        // open a Raft connection before this node knows that the founding began. This node's empty
        // log must then not be taken for a sign of lost data.
        let was_asked = self.asked_at.lock().is_some_and(|at| at.elapsed() < ANSWER_MAX);
        was_asked || self.stored.lock().founding
    }

    fn join_cluster(&self, cluster: u64) -> io::Result<()> {
        self.change_stored(|stored| stored.in_cluster(cluster))
    }

    fn append_bytes_max(&self) -> usize {
        let full = limits::PEER_APPEND_BYTES_IN_FLIGHT_MAX;
        self.member().map_or(full, |member| member.memory().scaled(full))
    }

    fn has_room(&self) -> bool {
        let is_spent = |member: Arc<Member>| member.catalog().room().is_reserve_low();
        !self.member().is_some_and(is_spent)
            || !self.log.metrics().lacks_spare.load(Ordering::Relaxed)
    }

    fn room_bytes(&self) -> u64 {
        self.member()
            .map_or(DiskRoom::UNKNOWN, |member| member.catalog().room().bytes_above_reserve())
    }
}

/// Answers [`PeerQuestion::Entries`] with the wanted entries that `read` finds.
pub(crate) async fn entries<E: ToString + Send + 'static>(
    executor: Executor,
    body: Bytes,
    read: impl FnOnce(Range<u64>) -> Result<Vec<log::Entry>, E> + Send + 'static,
) -> Result<Bytes, PeerRefusal> {
    let mut reader = Reader::new(&body);
    let wanted = reader.u64().map_err(PeerRefusal::new)?..reader.u64().map_err(PeerRefusal::new)?;
    let found = executor.blocking(move || read(wanted)).await.ok_or_else(stopping)?;
    Ok(encode_entries(&found.map_err(PeerRefusal::new)?))
}

fn stopping() -> PeerRefusal {
    PeerRefusal::new("this node is stopping")
}

async fn join(member: &Arc<Member>, from: NodeId, body: &[u8]) -> Result<Bytes, PeerRefusal> {
    let (id, joiner_history, address) = decode_join(body).map_err(PeerRefusal::new)?;
    if id != from {
        return Err(PeerRefusal::new(format!("node {from} asked to join as node {id}")));
    }
    // Resolve the name first, so that the pings below do not mistake slow DNS for a dead node.
    member.network().identity().wait_for_name(address).await;
    if joiner_history != JoinerHistory::Fresh {
        // The caller may have a new address. Every node records it, not only the leader. If all
        // members have moved, they must reach each other before they can elect a leader.
        member.redirect_member(id, address).await;
    }
    let leadership = member.leadership();
    let joined = match leadership.open_term {
        Some(_) => match member.admit_node(id, joiner_history, address).await {
            Some(answer) => JoinResponse::Answered(answer),
            None => JoinResponse::AskLeader(String::new()),
        },
        None => JoinResponse::AskLeader(leadership.leader.unwrap_or_default().1),
    };
    Ok(encode_join_response(&joined))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::messages::{decode_entries, encode_entries_wanted};

    /// The bytes are those that docs/format.md shows.
    #[test]
    fn the_bytes_are_the_drawn_ones() {
        assert_eq!(encode_join(7, JoinerHistory::Fresh, "a:1"), &b"\x07\0\0\0\0\0\0\0\x01a:1"[..]);
        assert_eq!(encode_join(1, JoinerHistory::Notified, "")[8], 3);
        for joiner_history in [
            JoinerHistory::Unknown,
            JoinerHistory::Fresh,
            JoinerHistory::Member,
            JoinerHistory::Notified,
            JoinerHistory::LostState,
        ] {
            assert_eq!(
                decode_join(&encode_join(7, joiner_history, "a:1")),
                Ok((7, joiner_history, "a:1"))
            );
        }
        for (bytes, joined) in [
            (&b"\x0041"[..], JoinResponse::Answered(JoinAnswer::Member { entries: 41 })),
            (b"\x01b:2", JoinResponse::AskLeader("b:2".to_owned())),
            (b"\x02", JoinResponse::Answered(JoinAnswer::Removed)),
            (b"\x03no", JoinResponse::Answered(JoinAnswer::Refused("no".to_owned()))),
            (b"\x04b:2", JoinResponse::Answered(JoinAnswer::AlreadyRunning("b:2".to_owned()))),
        ] {
            assert_eq!(encode_join_response(&joined), bytes);
            assert_eq!(decode_join_response(bytes), Ok(joined));
        }
        assert!(decode_join_response(&[]).is_err() && decode_join_response(&[5]).is_err());
        assert_eq!(encode_entries_wanted(&(5..7)), &b"\x05\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0"[..]);
        let entry = log::Entry {
            id: log::LogId { term: 2, index: 5 },
            kind: log::EntryKind::Command,
            payload: Bytes::from_static(b"abc"),
        };
        let bytes = encode_entries(std::slice::from_ref(&entry));
        assert_eq!(bytes, &b"\x02\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\x01\x03\0\0\0abc"[..]);
        assert_eq!(decode_entries(bytes.clone()).unwrap(), [entry]);
        assert!(decode_entries(bytes.slice(..20)).is_err());
        assert_eq!(decode_entries(Bytes::new()).unwrap(), []);
    }
}
