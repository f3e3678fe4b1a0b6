//! Opens the log of a node that starts, and repairs it with entries from peers if it is damaged.
//! [`quire_store::log::repair`] decides what may be replaced.
//!
//! The node waits without a time limit for peers that do not answer, because they may have the
//! entries. If no peer can help, the node waits until a leader has removed its vote, and then
//! starts with an empty log. While the node waits, it sends its readable entries to peers that ask.
//! If only the log's end is lost, the node continues without the lost entries, as a recovering
//! member: it neither votes nor acknowledges until a leader has removed its vote.
//!
//! *Invariant*: this node gives no vote and no acknowledgement before [`open_log`] returns.
//! Consensus does not run yet, and peers can only ask for log entries.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use futures::future::BoxFuture;

use crate::member::membership::{JoinAnswer, JoinerHistory};
use crate::raft::calls::{CallClient, CallError};
use crate::raft::connection::LocalIdentity;
use crate::raft::messages::{PeerQuestion, PeerRequest, decode_entries, encode_entries_wanted};
use crate::server::{Callers, Listener};
use quire_base::{NodeId, limits};
use quire_store::log::repair::{self, Gap, RepairReport, RepairVerdict};
use quire_store::log::{self, Entry, Log, LogError, LogOptions};
use quire_store::pages::Catalog;

use super::Startup;
use super::identity::StoredIdentity;
use crate::node::calls::{self, JoinResponse};
use crate::node::recovery::offline::failed;
use crate::node::recovery::recovering;
use crate::node::{NodeError, REJOIN_ADVICE, memory_limit};

/// Largest number of repairs of the log during one start.
const DAMAGES_MAX: usize = 100;

const PAUSE: Duration = Duration::from_millis(500);

const ANSWER_MAX: Duration = Duration::from_secs(5);

/// Opens the log, and repairs it if necessary.
pub(crate) async fn open_log(
    start: Startup<'_>,
    listener: &mut Listener,
    stored: &mut StoredIdentity,
) -> Result<Log, NodeError> {
    let Startup { config, disk, env, .. } = start;
    // Ignores an unreadable checkpoint record. A later step of the start reports that error.
    let covered = Catalog::read_checkpoint(&**disk).ok().and_then(|(applied, _)| applied.last);
    recovering::accept_loss(&**disk, stored, config)?;
    for _ in 0..DAMAGES_MAX {
        let segment_bytes = config.limits.log_segment_bytes;
        let memory = memory_limit::of_clients(&config.limits);
        let cache_bytes_max = limits::scaled(limits::LOG_CACHE_BYTES_MAX, memory);
        let options = LogOptions { segment_bytes, cache_bytes_max, covered };
        let opened = Log::open(disk.clone(), env.executor, options);
        let (segment, offset, first_index, last_index) = match opened {
            Ok(log) => return Ok(log),
            Err(LogError::Damaged { segment, offset, first_index, last_index }) => {
                (segment, offset, first_index, last_index)
            }
            Err(error @ (LogError::EndLost { .. } | LogError::EndDamaged { .. })) => {
                let marked = recovering::begin(&**disk, stored, config, &error.to_string());
                match marked {
                    // `begin` returns a configuration error only if this node knows no other
                    // voter. Only then can `--accept-loss` start the node without the lost entries.
                    Err(alone) if alone.is_configuration() && !config.accept_loss => {
                        return Err(NodeError::Configuration(format!(
                            "{error}, and this node knows no other voter that may have the lost \
                             entries. If there is one, name it with --join ADDRESS. If there is \
                             none, `quire serve --accept-loss` starts the node without the lost \
                             entries"
                        )));
                    }
                    Err(alone) if alone.is_configuration() => {
                        tracing::warn!(
                            "{error}. This node continues without the lost entries (--accept-loss)"
                        );
                    }
                    marked => marked?,
                }
                log::forget_end(&**disk).map_err(crate::node::failed("the Raft log"))?;
                continue;
            }
            Err(error) => return Err(failed(error)),
        };

        // Damage in the middle of the log: repair it from this directory, or with entries of peers.
        let damage = format!("segment {segment:016x} of the Raft log is damaged at byte {offset}");
        tracing::warn!(first_index, last_index, "{damage}");
        let repaired = match repair::examine(&**disk, segment, offset).map_err(failed)? {
            RepairVerdict::Done(repaired) => Ok(repaired),
            RepairVerdict::Needs(gap) => {
                let peers = peers(start, stored)?;
                let repair = LogRepair { start, stored: &*stored, gap: &gap, damage, peers };
                while_serving_entries(start, listener, stored, repair.run()).await?
            }
            RepairVerdict::Unprovable => {
                Err(format!("{damage}, and the lost entries cannot be reconstructed"))
            }
        };

        let repaired = match repaired {
            Ok(repaired) => repaired,
            Err(why) => {
                recovering::begin(&**disk, stored, config, &why)?;
                // The damaged log may have an acknowledged entry that other members still need. So
                // the node keeps the log, and sends its entries to peers that ask, until a leader
                // has removed this node's vote.
                while_serving_entries(start, listener, stored, give_vote_up(start, stored)).await?;
                // `set_aside` moves the log away, and the members' addresses may be stored only in
                // the log. So the addresses are saved in `node.toml` first.
                stored.others = peers(start, stored)?.into_keys().collect();
                stored.store(&**disk).map_err(crate::node::failed("node.toml"))?;
                repair::set_aside(&**disk).map_err(crate::node::failed("the Raft log"))?;
                stored.recovering = false;
                stored.store(&**disk).map_err(crate::node::failed("node.toml"))?;
                continue;
            }
        };
        let RepairReport { what, kept } = repaired;
        tracing::warn!(segment, offset, what, kept, "the Raft log is repaired");
    }
    let what =
        format!("more than {DAMAGES_MAX} places of the Raft log are damaged: {REJOIN_ADVICE}");
    Err(NodeError::Configuration(what))
}

/// Runs `work`. Meanwhile sends log entries to peers that ask.
async fn while_serving_entries<T>(
    start: Startup<'_>,
    listener: &mut Listener,
    stored: &StoredIdentity,
    work: impl Future<Output = T>,
) -> T {
    let Startup { config, disk, tls, env, .. } = start;
    let identity = LocalIdentity::new(stored.id, stored.cluster_id());
    let (disk, executor) = (disk.clone(), env.executor);
    let lend = move |body| -> BoxFuture<'static, _> {
        let disk = disk.clone();
        let read =
            move |wanted| repair::read_intact_entries(&*disk, wanted, limits::LOG_READ_BYTES_MAX);
        Box::pin(calls::entries(executor, body, read))
    };
    tokio::select! {
        biased;
        done = work => done,
        never = listener.lend_entries(Callers::of_node(config), &identity, tls, lend) => match never {},
    }
}

/// Asks the other members to remove this node's vote, and retries until a leader has done so. After
/// that, every acknowledged write is also on other members.
async fn give_vote_up(start: Startup<'_>, stored: &StoredIdentity) -> Result<(), NodeError> {
    let Startup { config, dialer, .. } = start;
    let identity = LocalIdentity::new(stored.id, stored.cluster_id());
    let peers = peers(start, stored)?;
    let mut said = String::new();
    loop {
        let mut what = "this node knows no other member: name one with --join".to_owned();
        for address in peers.keys() {
            let client = CallClient::new(dialer.clone(), identity.clone(), 0, address.clone());
            let body =
                calls::encode_join(stored.id, JoinerHistory::LostState, &config.listed_address());
            let request = PeerRequest::of(PeerQuestion::Join, body);
            what = match client.ask_with_pings(request, limits::JOIN_TIMEOUT).await {
                Ok(answer) => match calls::decode_join_response(&answer) {
                    Ok(JoinResponse::Answered(JoinAnswer::Member { .. })) => {
                        tracing::info!("this node's vote was removed until it has caught up");
                        return Ok(());
                    }
                    Ok(JoinResponse::Answered(answer)) => format!("{address}: {answer:?}"),
                    Ok(JoinResponse::AskLeader(_)) => format!("{address} is not the leader"),
                    Err(error) => error.to_string(),
                },
                Err(error) => format!("{address}: {error}"),
            };
        }
        if said != what {
            tracing::warn!(what, "this node waits until a leader removes its vote");
            said = what;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Returns the other members' ids by address, from the data directory and the configuration. An
/// unknown id is 0.
fn peers(
    start: Startup<'_>,
    stored: &StoredIdentity,
) -> Result<BTreeMap<String, NodeId>, NodeError> {
    let members = recovering::members(&**start.disk)?;
    let known = [start.config.known_addresses(), stored.others.clone()].concat();
    let mut peers: BTreeMap<String, NodeId> = known.into_iter().map(|at| (at, 0)).collect();
    peers.extend(members.addresses.into_iter().map(|(id, address)| (address, id)));
    peers.retain(|address, id| *id != stored.id && *address != stored.address);
    Ok(peers)
}

enum RepairAttempt {
    Repaired(RepairReport),
    /// The peer answered, but has no suitable entries.
    CannotHelp,
    NoAnswer(CallError),
}

struct LogRepair<'a> {
    start: Startup<'a>,
    stored: &'a StoredIdentity,
    gap: &'a Gap,
    damage: String,
    /// Ids by address; 0 for an unknown id.
    peers: BTreeMap<String, NodeId>,
}

impl LogRepair<'_> {
    /// Asks the peers for the lost entries until the log is repaired. If all peers answer but none
    /// can help, returns `Ok(Err(..))` with a message that names the lost entries.
    async fn run(&self) -> Result<Result<RepairReport, String>, NodeError> {
        let dialer = self.start.dialer;
        let identity = LocalIdentity::new(self.stored.id, self.stored.cluster_id());
        let mut clients = Vec::new();
        for (address, id) in &self.peers {
            let client = CallClient::new(dialer.clone(), identity.clone(), *id, address.clone());
            clients.push((address, client));
        }
        let mut waits_for = BTreeSet::new();
        loop {
            let (mut unreachable, mut why) = (BTreeSet::new(), Vec::new());
            for (address, client) in &clients {
                match self.ask(client).await? {
                    RepairAttempt::Repaired(repaired) => return Ok(Ok(repaired)),
                    RepairAttempt::CannotHelp => {}
                    RepairAttempt::NoAnswer(error) => {
                        unreachable.insert((*address).clone());
                        why.push(format!("{address}: {error}"));
                    }
                }
            }
            if unreachable.is_empty() {
                return Ok(Err(self.why_not_repaired()));
            }
            if waits_for != unreachable {
                let (first, end) =
                    (self.gap.missing_indices().start, self.gap.missing_indices().end);
                let entries = format!("{first} to {}", end - 1);
                tracing::warn!(
                    entries,
                    asked = why.join("; "),
                    "this node waits for a member that has the lost log entries; until then it \
                     neither votes nor accepts entries"
                );
                waits_for = unreachable;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn why_not_repaired(&self) -> String {
        let Range { start, end } = self.gap.missing_indices();
        let asked = match self.peers.is_empty() {
            true => "this node knows no other member to ask".to_owned(),
            false => {
                let asked: Vec<&str> = self.peers.keys().map(String::as_str).collect();
                format!("none of {} has them", asked.join(", "))
            }
        };
        format!("{}, entries {start} to {} are lost, and {asked}", self.damage, end - 1)
    }

    async fn ask(&self, client: &CallClient) -> Result<RepairAttempt, NodeError> {
        let mut entries: Vec<Entry> = Vec::new();
        let (mut wanted, mut bytes) = (self.gap.missing_indices(), 0);
        while !wanted.is_empty() && bytes < self.gap.bytes_lost() {
            let body = encode_entries_wanted(&wanted);
            let asked = client.ask(PeerRequest::of(PeerQuestion::Entries, body), ANSWER_MAX).await;
            let some = match asked {
                Ok(answer) => decode_entries(answer).unwrap_or_default(),
                Err(error) => return Ok(RepairAttempt::NoAnswer(error)),
            };
            if some.is_empty() {
                break;
            }
            wanted.start += some.len() as u64;
            bytes += some.iter().map(|entry| entry.payload.len()).sum::<usize>();
            entries.extend(some);
        }
        let repaired = self.gap.repair(&**self.start.disk, &entries);
        match repaired.map_err(|error| NodeError::Failed(format!("the Raft log: {error}")))? {
            Some(repaired) => Ok(RepairAttempt::Repaired(repaired)),
            None => Ok(RepairAttempt::CannotHelp),
        }
    }
}
