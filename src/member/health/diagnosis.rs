//! Reasons why there is no leader, for clients and for this node's log.
//!
//! If a follower hears no leader, or a leader hears no quorum, the node pings all other members
//! once a second. So does a follower that gets such pings from its leader. At all other times this
//! module sends no pings.
//!
//! *Invariant*: this module only reports, and never acts on the cluster. A reason is logged only
//! when it changes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior, timeout};

use super::commits::CommitWatch;
use super::contacts::{Contact, Contacts, STALLED};
use super::lag::Lag;
use super::outage::Outage;
use super::reach::DialCheck;
use super::stalls::Stalls;
use crate::member::membership::Membership;
use crate::member::reads::Reads;
use crate::member::{DiskSpace, Shared};
use crate::raft::CoreView;
use crate::raft::trust::Certainty;
use quire_base::phrases::NO_LEADER;
use quire_base::quorum::Reachability;
use quire_base::{Freshness, MemberInfo, NodeId, Role, limits, quorum};

/// Shortest time without a leader or a quorum before the diagnosis starts. At about this time, the
/// node also stops naming a leader.
const LEADERLESS_MIN: Duration = limits::QUORUM_WAIT_MAX;

/// Interval between checks for a leader.
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// Interval between pings of the members.
const PING_EVERY: Duration = Duration::from_secs(1);

/// Longest wait of the readiness probe of a rolling upgrade for the leader's last commit.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);

pub(crate) struct Diagnosis {
    shared: Arc<Shared>,
    disk_space: Arc<DiskSpace>,
    membership: Arc<Membership>,
    stalls: Arc<Stalls>,
    reach: Arc<DialCheck>,
    /// Last leader that this node heard, and when.
    heard: Mutex<Option<(NodeId, Instant)>>,
    contacts: Contacts,
    lag: Lag,
    commits: CommitWatch,
    /// The leader that has shown by a ping that it hears no quorum, until it says that it has one.
    quorumless_leader: Mutex<Option<NodeId>>,
    /// Before a cluster is formed: the last ping of each of its initial members.
    founders: Mutex<Vec<(String, Reachability)>>,
    began: Instant,
    /// Result of the last check for a leader. It spares each request a check of its own.
    was_leaderless: AtomicBool,
    is_stopping: AtomicBool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    pub id: NodeId,
    pub address: String,
    pub role: Role,
    /// Time since the member last answered a ping of this module, or `None` if it never did. This
    /// module pings only while this node hears no leader or, as the leader, no quorum.
    pub answered: Option<Duration>,
    /// Error of the last ping of the member, if that ping failed.
    pub trouble: Option<String>,
    /// Number of log entries that the member lacks. Only the leader knows this.
    pub behind: Option<u64>,
    /// Free bytes on the member's disk, not counting the space that the member keeps in reserve. A
    /// follower knows this number only for itself.
    pub room_bytes: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterStatus {
    pub term: u64,
    /// Last leader that this node heard, or this node itself.
    pub leader: Option<NodeId>,
    /// Time since this node heard that leader. On the leader: since a quorum answered.
    pub heard: Option<Duration>,
    pub members: Vec<MemberStatus>,
    /// Reason why this node hears no leader or, as the leader, no quorum. A node that may have
    /// forgotten its votes gives no reason.
    pub why: Option<String>,
    /// Reason why this node does not serve, other than a missing leader. Example: a full disk.
    pub wrong: Option<String>,
}

impl Diagnosis {
    pub(crate) fn new(
        shared: Arc<Shared>,
        disk_space: Arc<DiskSpace>,
        membership: Arc<Membership>,
        stalls: Arc<Stalls>,
        reach: Arc<DialCheck>,
    ) -> Arc<Diagnosis> {
        Arc::new(Diagnosis {
            commits: CommitWatch::new(shared.clone()),
            contacts: Contacts::new(shared.clone()),
            lag: Lag::new(shared.clone()),
            shared,
            disk_space,
            membership,
            stalls,
            reach,
            heard: Mutex::default(),
            quorumless_leader: Mutex::default(),
            founders: Mutex::default(),
            began: Instant::now(),
            was_leaderless: AtomicBool::new(false),
            is_stopping: AtomicBool::new(false),
        })
    }

    pub(crate) async fn run(self: Arc<Self>) {
        let mut ticks = tokio::time::interval(CHECK_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let node = self.shared.id;
        let mut logged: Option<String> = None;
        let mut last_led = Instant::now();
        // It is no fault that a bootstrapping node first listens for an existing cluster.
        let is_new = self.shared.network.identity().cluster() == 0;
        let mut is_founding = is_new && self.shared.config.bootstrap;
        loop {
            ticks.tick().await;
            self.lag.check();
            self.commits.check().await;
            let view = self.shared.core.view();
            is_founding &= !view.leads && view.members.len() <= 1;
            if is_founding {
                continue;
            }

            let is_leaderless = self.is_leaderless(&view);
            self.was_leaderless.store(is_leaderless, Ordering::Relaxed);
            if !is_leaderless || !self.can_count_votes() {
                if logged.take().is_some() {
                    let leader = self.status().leader;
                    tracing::info!(node, term = view.term, leader, "there is a leader");
                }
                self.check_leaders_quorum(&view).await;
                last_led = Instant::now();
                continue;
            }

            self.contacts.ping_all(&view).await;
            let why = self.why_no_leader(&view);
            // An election or a join between distant members takes seconds.
            let may_succeed = self.contacts.reaches_majority(&view)
                || !view.members.iter().any(|it| it.id == node);
            let is_early = may_succeed && last_led.elapsed() < quorum::ELECTION_PATIENCE;
            let should_log = !is_early && logged.as_ref() != Some(&why);
            // Checks again, because a leader may have been elected during the pings.
            if should_log && self.is_leaderless(&self.shared.core.view()) {
                tracing::warn!(node, term = view.term, "{why}");
                logged = Some(why);
            }
            tokio::time::sleep(PING_EVERY).await;
        }
    }

    /// A leader without a quorum still sends heartbeats at times. Its followers learn of the outage
    /// only by its pings, and then count the voters themselves.
    async fn check_leaders_quorum(&self, view: &CoreView) {
        let Some(leader) = self.leader_without_quorum(view) else {
            return *self.quorumless_leader.lock() = None;
        };
        match self.shared.describe(leader).await {
            (_, Some(said)) if said.leads => *self.quorumless_leader.lock() = None,
            _ => self.contacts.ping_all(view).await,
        }
    }

    /// Returns the leader that this node follows, if that leader has no quorum.
    fn leader_without_quorum(&self, view: &CoreView) -> Option<NodeId> {
        let (followed, _) = self.heard.lock().filter(|_| !view.leads)?;
        self.quorumless_leader.lock().filter(|quorumless_leader| *quorumless_leader == followed)
    }

    /// True if this node knows that the cluster's writes fail or hang, although it may have a
    /// leader. A closed schema gate or a damaged copy on the leader stops the writes to one
    /// database.
    pub(crate) fn are_writes_blocked(&self) -> bool {
        if self.stalls.why_no_majority().is_some() {
            return true;
        }
        let view = self.shared.core.view();
        if !view.leads || self.is_leaderless(&view) {
            return false;
        }
        let cause = self
            .commits
            .why_no_commits()
            .or_else(|| self.stalls.own_stall())
            .or_else(|| self.reach.why_undialable())
            .or_else(|| self.why_no_clients())
            .or_else(|| self.what_is_damaged())
            .or_else(|| self.what_is_full());
        cause.is_some()
    }

    /// Records that this node accepted an append from `leader`.
    pub(crate) fn heard_leader(&self, leader: NodeId) {
        *self.heard.lock() = Some((leader, Instant::now()));
    }

    /// Returns for how long this node has heard no leader or, as the leader, no quorum. Returns
    /// `None` until that time is long enough to be a fault.
    pub(crate) fn time_without_leader(&self) -> Option<Duration> {
        if !self.was_leaderless.load(Ordering::Relaxed) {
            return None;
        }
        let view = self.shared.core.view();
        if !self.is_leaderless(&view) {
            return None;
        }

        let unheard_for = if view.leads {
            self.shared.core.quorum_age(view.term)
        } else {
            self.heard.lock().map(|(_, at)| at.elapsed())
        };
        Some(unheard_for.unwrap_or_else(|| self.began.elapsed()))
    }

    /// Waits until this node has been without a leader for `limit`, counted from the call at the
    /// earliest.
    pub(crate) async fn wait_without_leader(&self, limit: Duration) {
        tokio::time::sleep(limit).await;
        while self.time_without_leader().is_none_or(|unheard_for| unheard_for < limit) {
            tokio::time::sleep(CHECK_EVERY).await;
        }
    }

    pub(crate) fn status(&self) -> ClusterStatus {
        let view = self.shared.core.view();
        let (leader, heard) = match *self.heard.lock() {
            // The only voter is its own quorum, although it sends no heartbeats.
            _ if view.leads && has_one_voter(&view) => (Some(self.shared.id), Some(Duration::ZERO)),
            _ if view.leads => (Some(self.shared.id), self.shared.core.quorum_age(view.term)),
            Some((leader, at)) => (Some(leader), Some(at.elapsed())),
            None => (None, None),
        };
        let lacks_leader = self.leader_without_quorum(&view).is_some() || self.is_leaderless(&view);
        let why = (self.can_count_votes() && lacks_leader).then(|| self.why_no_leader(&view));
        let just_started = || self.lag.why_just_started().filter(|_| why.is_none());
        let wrong = self.what_is_wrong().or_else(just_started);
        let lags = if view.leads { self.shared.core.lags() } else { BTreeMap::new() };
        let member = |MemberInfo { id, address, role }| {
            let Contact { answered, ping_error: trouble } = self.contacts.of(id);
            let answered = answered.map(|at| at.elapsed());
            let answered = if id == self.shared.id { Some(Duration::ZERO) } else { answered };
            let is_caught_up = id == self.shared.id && !self.shared.disk_watch.is_stalled();
            let behind = if is_caught_up { Some(0) } else { lags.get(&id).copied() };
            let room_bytes = match id == self.shared.id {
                true => Some(self.shared.catalog.room().bytes_above_reserve()),
                false => self.shared.network.room_bytes(id).filter(|_| view.leads),
            };
            MemberStatus { id, address, role, answered, trouble, behind, room_bytes }
        };
        let members = view.members.into_iter().map(member).collect();
        ClusterStatus { term: view.term, leader, heard, members, why, wrong }
    }

    /// Returns false while this node is recovering, or runs on an unverified copy of its data
    /// directory: it may have forgotten its votes.
    ///
    /// Such a node gives no reason for a missing leader, because the reason would be wrong.
    /// `Diagnosis::why` counts one vote for this node and for each voter that answers a ping. But
    /// this node does not vote. Nor does a removed one, which no leader contacts any more.
    fn can_count_votes(&self) -> bool {
        self.abstention().is_empty() && !self.membership.is_removed()
    }

    /// Answers `PeerQuestion::Abstention`, which is the ping of this module: returns why this node
    /// would not vote, or an empty text. Only a leader without a quorum pings its followers.
    pub(crate) fn answer_abstention(&self, from: NodeId) -> &'static str {
        let heard = *self.heard.lock();
        if heard.is_some_and(|(leader, _)| leader == from) {
            *self.quorumless_leader.lock() = Some(from);
        }
        if self.shared.disk_watch.is_stalled() { STALLED } else { self.abstention() }
    }

    fn abstention(&self) -> &'static str {
        let high_water_marks = self.shared.network.high_water_marks();
        match (high_water_marks.is_recovering(), high_water_marks.trust().certainty()) {
            (true, _) => "has lost data and does not vote",
            (false, Certainty::UnverifiedCopy) => "does not vote until all voters answer",
            (false, _) => "",
        }
    }

    pub(crate) fn mark_stopping(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Returns the reason why the cluster cannot count on this node while the next one restarts. A
    /// schema gate that only waits for the others is no such reason, because they must restart for
    /// it to open.
    pub(crate) async fn why_not_rolled_out(&self, reads: &Reads) -> Option<String> {
        // A script that has just sent the signal must not mistake this process for the new one.
        let stopping = self.is_stopping.load(Ordering::Relaxed).then(|| "it stops".to_owned());
        let known = stopping
            .or_else(|| self.stalls.why_out_of_service())
            .or_else(|| self.status().why)
            .or_else(|| self.why_no_vote())
            .or_else(|| self.why_no_clients().filter(|_| !self.membership.waits_for_others()))
            .or_else(|| self.reach.why_undialable())
            .or_else(|| self.reach.why_leader_unreachable())
            .or_else(|| self.what_is_damaged())
            .or_else(|| self.lag.what_is_missing());
        if known.is_some() {
            return known;
        }

        // The checks above tolerate a short lag. A linearizable read tolerates none.
        let confirmed = timeout(CATCH_UP_MAX, reads.check_level(Freshness::default())).await;
        let (Ok(Ok(())), Some(caught_up_for)) = (confirmed, self.lag.check()) else {
            return Some("no leader has confirmed that it has caught up".to_owned());
        };
        let waits = self.membership.waits_for_promotion(caught_up_for).await;
        waits.then(|| "a change of the voters is under way".to_owned())
    }

    pub(crate) fn set_founders(&self, pings: Vec<(String, Reachability)>) {
        *self.founders.lock() = pings;
    }

    /// Returns the state of the other members, if this node is healthy but has no leader.
    pub(crate) fn outage(&self) -> Option<Outage> {
        let view = self.shared.core.view();
        let is_sound = !self.is_stopping.load(Ordering::Relaxed)
            && self.can_count_votes()
            && self.stalls.own_stall().or_else(|| self.what_is_damaged()).is_none();
        if !is_sound || !self.is_leaderless(&view) {
            return None;
        }
        let pings = self.contacts.voter_pings(&view);
        if pings.is_empty() {
            return Some(Outage::of_founders(self.founders.lock().clone()));
        }
        Some(Outage { needed: quorum::votes_needed(pings.len()), pings })
    }

    fn why_no_vote(&self) -> Option<String> {
        let high_water_marks = self.shared.network.high_water_marks();
        let advice = "If all members run and none leads, see `quire cluster recover`";
        let recovering =
            || high_water_marks.check(self.shared.id).err().map(|why| format!("{why}. {advice}"));
        let removed = self.membership.check_not_removed().err().map(|failure| failure.to_string());
        removed.or_else(recovering).or_else(|| high_water_marks.trust().waits_for())
    }

    fn why_no_clients(&self) -> Option<String> {
        self.membership.refusal_reason().map(|why| format!("it accepts no clients yet: {why}"))
    }

    /// Returns the reason why this node is not healthy, other than a missing leader.
    fn what_is_wrong(&self) -> Option<String> {
        self.stalls
            .own_stall()
            .or_else(|| self.why_unfit())
            .or_else(|| self.reach.why_undialable())
            .or_else(|| self.stalls.why_no_majority())
            .or_else(|| self.commits.why_no_commits())
    }

    /// Returns the reason why clients should use another node, other than a missing leader. If most
    /// disks hang, no node is better than this one, and it can still answer reads. A leader that
    /// the others cannot dial also stays in service.
    pub(crate) fn why_out_of_service(&self) -> Option<String> {
        self.why_unfit().or_else(|| self.lag.why_just_started())
    }

    fn why_unfit(&self) -> Option<String> {
        self.stalls
            .why_out_of_service()
            .or_else(|| self.why_no_vote())
            .or_else(|| self.why_no_clients())
            .or_else(|| self.membership.why_leader_blocks_clients())
            .or_else(|| self.what_is_damaged())
            .or_else(|| self.what_is_full())
            // A full disk also makes checkpoints fail, and is the more useful reason.
            .or_else(|| self.shared.alarms.failure())
            .or_else(|| self.lag.what_is_missing())
            .or_else(|| self.reach.why_leader_unreachable())
    }

    fn what_is_full(&self) -> Option<String> {
        if self.shared.catalog.room().is_short() {
            return Some("its disk is full up to the reserve: free some space".to_owned());
        }
        self.disk_space.check_writable().err().map(|why| format!("it refuses writes: {why}"))
    }

    fn what_is_damaged(&self) -> Option<String> {
        let changed = self.shared.catalog.changed();
        if let Some(store) = changed.iter().find(|store| store.damage().is_some()) {
            return Some(format!(
                "its copy of the database {} is damaged and not repaired yet: see its log",
                store.name()
            ));
        }
        let partial = changed.iter().find(|store| store.serves_undamaged_pages())?;
        Some(format!(
            "part of the database {} is damaged, and there is no other member to repair it from: see \
             `quire salvage`",
            partial.name()
        ))
    }

    /// True if this node is a leader that hears no quorum, or a follower that hears no leader.
    pub(crate) fn is_leaderless(&self, view: &CoreView) -> bool {
        let limit = LEADERLESS_MIN.max(self.shared.lease() * 2);
        if self.began.elapsed() < limit {
            return false;
        }
        if view.leads {
            return !has_one_voter(view)
                && self.shared.core.quorum_age(view.term).is_none_or(|age| age > limit);
        }
        let heard = *self.heard.lock();
        heard.is_none_or(|(_, at)| at.elapsed() > limit)
    }

    fn why_no_leader(&self, view: &CoreView) -> String {
        if self.stalls.is_dispensable() {
            return format!(
                "{NO_LEADER} is known here: this node cannot follow one while its disk is stalled"
            );
        }
        let voters = self.contacts.voter_pings(view);
        if voters.is_empty() {
            return format!("{NO_LEADER}: this node belongs to no cluster yet");
        }
        quorum::no_leader(&voters, true)
    }
}

fn has_one_voter(view: &CoreView) -> bool {
    view.members.iter().filter(|member| member.votes()).count() <= 1
}
