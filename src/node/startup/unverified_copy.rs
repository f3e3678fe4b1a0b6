//! Start from an *unverified copy*: a data directory that may be older than what this node has
//! acknowledged. The node asks all voters how far their logs are. Their answers give the *floor*:
//! the most that it can have acknowledged ([`crate::raft::trust`]). Afterwards this task renews the
//! directory's stamp whenever the log changes ([`super::stamp`]).
//!
//! If a voter does not answer but a leader has a quorum, the node marks itself as recovering
//! instead. The leader then removes its vote. Otherwise the node waits, and logs who is missing.
//!
//! *Invariant*: the stamp is renewed only after the log has durably reached the floor, or after the
//! vote of this node was removed. A copy must also be settled ([`crate::node::ancestry`]).

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::member::{Member, wait_durable};
use crate::raft::high_water::{HighWaterMark, HighWaterMarks};
use crate::raft::membership::MemberSet;
use crate::raft::messages::PeerQuestion;
use crate::raft::trust::{Certainty, Floor, LogProgress};
use quire_base::NodeId;
use quire_disk::Disk;
use quire_store::log::Log;

use super::stamp;
use crate::node::calls::Hooks;
use quire_config::Config;

const ANSWER_MAX: Duration = Duration::from_secs(1);

/// Pause between two rounds of questions.
const ASK_PAUSE: Duration = Duration::from_millis(200);

/// Interval between two checks of the own log.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Time that the node waits for a voter before it gives its vote up. The voter may be starting too.
const VOTER_WAIT_MAX: Duration = Duration::from_secs(3);

/// Interval at which the stamp is renewed while the log changes.
const RENEW_EVERY: Duration = Duration::from_secs(1);

/// Most addresses that are asked. Answers name further addresses.
const ADDRESSES_MAX: usize = 1024;

const COPY: &str = "its data directory is a copy, and may lack acknowledged writes";
const RECOVERED: &str = "its cluster was recovered or imported";
const ALWAYS: &str = "`member.wait_for_voters` is set";

/// Decides at the start if the node must verify its directory, and returns the reason.
pub(crate) fn examine(
    disk: &dyn Disk,
    config: &Config,
    log: &Log,
    high_water_marks: &HighWaterMarks,
) -> io::Result<Option<&'static str>> {
    let is_copy = stamp::is_copy(disk)?;
    let trust = high_water_marks.trust();
    trust.set_settled(!is_copy || stamp::is_recovered(disk) || log.state().is_empty());
    let cause = match is_copy {
        true if stamp::is_recovered(disk) => Some(RECOVERED),
        true if config.member.trust_copy => {
            tracing::warn!(
                "the data directory is a copy, and `member.trust_copy` is set: if the copy is old, \
                 acknowledged writes may be lost"
            );
            None
        }
        true => Some(COPY),
        false => config.member.wait_for_voters.then_some(ALWAYS),
    };
    // An empty log needs no verification: the other members detect that loss themselves.
    let cause = cause.filter(|_| !log.state().is_empty());
    if let Some(cause) = cause {
        let waits = format!("{cause}: it neither votes nor acknowledges until all voters answer");
        match cause {
            COPY => tracing::warn!("this node waits, because {waits}"),
            _ => tracing::info!("this node waits, because {waits}"),
        }
        trust.set(Certainty::UnverifiedCopy, Some(waits));
    }
    Ok(cause)
}

/// Renews the stamp. A failure leaves the old stamp, which is still valid.
pub(crate) fn renew_stamp(disk: &dyn Disk) -> bool {
    stamp::renew(disk).unwrap_or_else(|error| {
        tracing::debug!(%error, "cannot renew the file `stamp`");
        true
    })
}

pub(crate) struct CopyVerification {
    /// Result of [`examine`].
    pub cause: Option<&'static str>,
    /// Time that the only voter waits for calls. Its cluster may have grown since the copy.
    pub listen: Duration,
    pub member: Arc<Member>,
    pub hooks: Arc<Hooks>,
    pub disk: Arc<dyn Disk>,
}

impl CopyVerification {
    pub(crate) async fn run(self, mut stopping: watch::Receiver<bool>) {
        let mut stamped = Some(HighWaterMark::of(&self.member.log().state()));
        if let Some(cause) = self.cause {
            // In libdqlite, other members may be unable to call this node before its first client.
            self.member.network().identity().other_clusters().listening().wait_for_client().await;
            if let Some(floor) = self.find_floor(cause).await {
                self.catch_up_to_floor(floor, cause).await;
            }
            self.member.core().set_unverified(false);
        }
        if self.cause.is_some() || self.member.config().member.trust_copy {
            self.high_water_marks().trust().wait_until_settled().await;
            stamped = None;
        }
        loop {
            let now = Some(HighWaterMark::of(&self.member.log().state()));
            if stamped != now {
                let (disk, log, is_first) =
                    (self.disk.clone(), self.member.log().clone(), stamped.is_none());
                let renew = move || match is_first && wait_durable(&log).is_err() {
                    true => false,
                    false => renew_stamp(&*disk),
                };
                if self.member.env().executor.blocking(renew).await != Some(true) {
                    return;
                }
                stamped = now;
            }
            if *stopping.borrow() {
                return;
            }
            // A stop ends the pause, so that the last changes get a stamp too.
            let stop = timeout(RENEW_EVERY, stopping.wait_for(|stopping| *stopping)).await;
            if stop.is_ok_and(|stop| stop.is_err()) {
                // The node was dropped without a stop.
                return;
            }
        }
    }

    fn high_water_marks(&self) -> &HighWaterMarks {
        self.member.network().high_water_marks()
    }

    /// Asks until all voters answer in one round. `None` if this node's vote was removed instead.
    async fn find_floor(&self, cause: &str) -> Option<Floor> {
        let (began, trust) = (Instant::now(), self.high_water_marks().trust());
        let mut addresses = BTreeSet::from_iter(self.member.config().known_addresses());
        let mut said = String::new();
        while !trust.is_verified() {
            let own = self.member.progress().await?;
            self.add_addresses(&mut addresses, &own.members);
            // A node in libdqlite has no `--join`, and its copy may be older than all other
            // members.
            if addresses.len() < ADDRESSES_MAX {
                addresses.extend(self.hooks.inviter());
            }
            if self.high_water_marks().is_recovering() {
                self.end_if_alone(&addresses);
                sleep(ASK_PAUSE).await;
                continue;
            }
            let (mut answers, troubles) = self.ask(&addresses).await;
            answers.iter().for_each(|answer| self.add_addresses(&mut addresses, &answer.members));
            answers.push(own);
            let missing = match Floor::of(&answers) {
                _ if self.high_water_marks().is_recovering() => continue,
                Ok(_) if answers.len() == 1 && began.elapsed() < self.listen => None,
                Ok(floor) => return Some(floor),
                Err(missing) => Some(missing),
            };
            if let Some(missing) = missing {
                let waits = waiting_message(cause, &missing, &troubles, self.member.config());
                if said != waits {
                    tracing::warn!("this node waits, because {waits}");
                    said.clone_from(&waits);
                }
                trust.advance(Certainty::UnverifiedCopy, Some(waits));
                if began.elapsed() > VOTER_WAIT_MAX && self.has_leader(&addresses).await {
                    self.begin_recovering().await;
                }
            }
            sleep(ASK_PAUSE).await;
        }
        None
    }

    fn add_addresses(&self, addresses: &mut BTreeSet<String>, members: &MemberSet) {
        for (id, listed) in members.addresses.iter().filter(|(id, _)| **id != self.member.id()) {
            if addresses.len() < ADDRESSES_MAX {
                addresses.insert(listed.clone());
                addresses.extend(self.member.network().address_of(*id));
            }
        }
    }

    /// Returns the answers, and for each other address the reason why there is none.
    async fn ask(
        &self,
        addresses: &BTreeSet<String>,
    ) -> (Vec<LogProgress>, BTreeMap<String, String>) {
        let network = self.member.network();
        let asked = addresses.iter().map(|at| {
            network.call_address(0, at, PeerQuestion::Progress, Bytes::new(), ANSWER_MAX)
        });
        let (mut answers, mut troubles) = (Vec::new(), BTreeMap::new());
        for (address, answer) in addresses.iter().zip(join_all(asked).await) {
            let answer = answer.map_err(|error| error.to_string());
            match answer.and_then(|it| LogProgress::decode(it).map_err(|error| error.to_string())) {
                Ok(progress) => answers.push(progress),
                Err(trouble) => drop(troubles.insert(address.clone(), trouble)),
            }
        }
        (answers, troubles)
    }

    /// True if a quorum confirms a leader. This node is no part of that quorum.
    async fn has_leader(&self, addresses: &BTreeSet<String>) -> bool {
        let network = self.member.network();
        let asked = addresses.iter().map(|at| {
            network.call_address(0, at, PeerQuestion::ReadIndex, Bytes::new(), ANSWER_MAX)
        });
        join_all(asked).await.iter().any(Result::is_ok)
    }

    async fn begin_recovering(&self) {
        match self.hooks.record_recovering(true).await {
            Ok(()) => self.high_water_marks().begin_recovering(),
            Err(error) => {
                tracing::warn!(%error, "cannot store in node.toml that this node is recovering")
            }
        }
    }

    /// Ends a recovering node that knows no other node, because it cannot reach a leader.
    fn end_if_alone(&self, addresses: &BTreeSet<String>) {
        if addresses.is_empty() {
            self.member.catalog().node_end().fail(
                "this data directory is from a time when its node was the only member, and the \
                 cluster has newer data: start the node with --join and a member's address",
            );
        }
    }

    /// Votes and acknowledges as if the own log ended at the floor, until it really does.
    async fn catch_up_to_floor(&self, floor: Floor, cause: &str) {
        let trust = self.high_water_marks().trust();
        let last = floor.last.map(|last| last.index);
        match cause {
            COPY => tracing::warn!(
                last,
                "all voters have answered, so this copy takes part. If a majority of them was \
                 restored, the writes since their copies may be lost"
            ),
            _ => tracing::info!(last, "all voters have answered, so this node takes part"),
        }
        while !trust.is_verified() {
            let state = self.member.log().state();
            if floor.is_reached(&state) {
                return trust.set(Certainty::Verified, None);
            }
            let is_behind = state.last < floor.last;
            let waits = "another member has newer log entries than its data directory: it waits \
                         for a leader that has them. If none is elected, see `quire cluster recover`";
            trust.advance(Certainty::Above(floor), is_behind.then(|| waits.to_owned()));
            self.member.core().set_unverified(is_behind);
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn waiting_message(
    cause: &str,
    missing: &MemberSet,
    troubles: &BTreeMap<String, String>,
    config: &Config,
) -> String {
    let name = |(id, address): (&NodeId, &String)| match troubles.get(address) {
        Some(trouble) => format!("node {id} ({trouble})"),
        None => format!("node {id} ({address})"),
    };
    let names: Vec<String> = missing.addresses.iter().map(name).collect();
    let names = if names.is_empty() { "any member".to_owned() } else { names.join(", ") };
    let recover = match config.hosted {
        None => "see `quire cluster recover`",
        Some(_) if cause == COPY => {
            "use the program's own recovery. If this copy is certainly the node's newest data, \
             start the program with QUIRE_MEMBER__TRUST_COPY=true"
        }
        Some(_) => "use the program's own recovery",
    };
    format!(
        "{cause}: it neither votes nor acknowledges until all voters answer. No answer yet from \
         {names}. Start the missing voters; if they are gone for good, {recover}"
    )
}
