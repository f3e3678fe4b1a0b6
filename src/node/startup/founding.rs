//! Founds a cluster from a list of addresses that all nodes have in their configuration:
//! `cluster = ["a:9001", "b:9001", "c:9001"]`. A node is *empty* until it has a cluster id. An
//! empty node asks all other nodes of the list for their status, until it belongs to a cluster:
//!
//! - An asked node belongs to a cluster: the asking node joins it ([`super::search`]).
//! - An asked node does not answer, or has another list: the asking node waits.
//! - All nodes answer, and all are empty: the first node of the list founds the cluster. All nodes
//!   are voters from the first write on.
//!
//! So an empty node never founds a second cluster while the members of an existing cluster are
//! unreachable.
//!
//! All nodes of the list are called *founders*. The first founder chooses a random cluster id and
//! sends it to the others. Each founder stores the id, and then writes its first log entry, which
//! lists all founders as voters. A founder that stops between these two steps repeats them at its
//! next start. That is safe, because the node has not voted yet.
//!
//! *Invariant*: a node that ever heard from a leader founds nothing. A cluster is founded only
//! after all nodes of the list have answered.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use futures::future::join_all;

use crate::member::{Member, trouble_of_call};
use crate::raft::calls::CallError;
use crate::raft::connection::{ConnectError, LocalIdentity};
use crate::raft::messages::PeerQuestion;
use crate::raft::names::HostNames;
use crate::raft::peers::PeerHooks as _;
use quire_base::NodeId;
use quire_base::address::has_host_name;
use quire_base::codec::{Malformed, Reader};
use quire_base::quorum::Reachability;

use super::identity::ENTRIES_NEEDED_UNKNOWN;
use crate::node::NodeError;
use crate::node::calls::Hooks;
use crate::node::error::failed;
use quire_config::Config;

/// Time limit of a question to another founder.
pub(crate) const ANSWER_MAX: Duration = Duration::from_secs(2);

/// Progress of a node from having no cluster (`Empty`) to being part of one (`Joined`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum FoundingState {
    Empty = 0,
    /// The node has stored the new cluster's id, and has not heard from a leader yet.
    InProgress = 1,
    Joined = 2,
}

/// Status of the sending node. It is the body of [`PeerQuestion::Found`], and also of the answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FoundingStatus {
    pub state: FoundingState,
    /// Id of the sender's cluster, or 0 if the sender has none. An answer has the id only if the
    /// sender is in the state `InProgress` and has the same `founders` as the asking node. In the
    /// state `Joined`, an answer has the id's fingerprint instead.
    pub cluster: u64,
    /// In an answer: the asking node's id in the answering node's membership, found by address. 0
    /// if no member has that address.
    pub id: NodeId,
    pub address: String,
    /// Value of `cluster` in the configuration.
    pub founders: Vec<String>,
}

impl FoundingStatus {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u8(self.state as u8);
        out.put_u64_le(self.cluster);
        out.put_u64_le(self.id);
        out.put_slice(self.address.as_bytes());
        for address in &self.founders {
            out.put_u8(b'\n');
            out.put_slice(address.as_bytes());
        }
        out.freeze()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<FoundingStatus, Malformed> {
        let malformed = Malformed::expected("a founder's status");
        let mut reader = Reader::new(bytes);
        let state = match reader.u8()? {
            0 => FoundingState::Empty,
            1 => FoundingState::InProgress,
            2 => FoundingState::Joined,
            _ => return Err(malformed),
        };
        let (cluster, id) = (reader.u64()?, reader.u64()?);
        let text = std::str::from_utf8(reader.rest()).map_err(|_| malformed)?;
        let mut lines = text.split('\n').map(ToOwned::to_owned);
        let address = lines.next().unwrap_or_default();
        Ok(FoundingStatus { state, cluster, id, address, founders: lines.collect() })
    }
}

/// Numbers the founders by their positions in the list, from 1.
fn numbered(list: &[String]) -> BTreeMap<NodeId, String> {
    (1..).zip(list.iter().cloned()).collect()
}

/// State of a node that is in the list and belongs to no cluster yet.
pub(crate) struct Founding {
    pub member: Arc<Member>,
    pub hooks: Arc<Hooks>,
}

impl Founding {
    /// Asks all other nodes of the list for their status. Founds the cluster if this node is the
    /// first of the list, or continues a founding that has begun. Succeeds when the cluster exists,
    /// or when the list is empty. An error says what the node waits for.
    pub(crate) async fn attempt(&self) -> Result<(), String> {
        let Config { address: here, cluster: list, .. } = self.member.config();
        let own = self.hooks.status_for(here);
        let has_begun = own.state == FoundingState::InProgress && self.hooks.has_history();
        if list.is_empty() || own.state == FoundingState::Joined || has_begun {
            return Ok(());
        }

        let (id, network) = (self.member.id(), self.member.network());
        let others = list.iter().filter(|address| *address != here);
        // The question always has the state `Empty`. `InProgress` would make the receiver write its
        // first log entry, which must not happen before all nodes have answered.
        let question = FoundingStatus { state: FoundingState::Empty, ..own.clone() }.encode();
        let ask = |address: &String| {
            let (address, body) = (address.clone(), question.clone());
            async move {
                let call = network.call_address(0, &address, PeerQuestion::Found, body, ANSWER_MAX);
                let answer = call.await;
                let obstacle = answer.as_ref().err().and_then(obstacle);
                let reply =
                    answer.as_ref().ok().and_then(|answer| FoundingStatus::decode(answer).ok());
                let reachability = trouble_of_call(answer.err())
                    .map_or(Reachability::Answers, Reachability::Unreachable);
                ((address.clone(), reply), (obstacle, (address, reachability)))
            }
        };
        let (answers, (obstacles, reachabilities)): (Vec<_>, (Vec<_>, Vec<_>)) =
            join_all(others.map(ask)).await.into_iter().unzip();

        // If a cluster exists, this node joins it instead.
        let reply = || answers.iter().filter_map(|(_, reply)| reply.as_ref());
        let has_cluster = reply().any(|reply| reply.state == FoundingState::Joined);
        self.member.set_founders(if has_cluster { Vec::new() } else { reachabilities });
        if has_cluster {
            return Ok(());
        }

        // A second cluster is ruled out only if all founders have answered with the same list.
        if let Some(other) = reply().find(|reply| reply.founders != *list) {
            return Err(format!(
                "{} has the cluster list {}, but this node has {}: start all nodes with the same \
                 list",
                other.address,
                other.founders.join(", "),
                list.join(", ")
            ));
        }
        let unreachable = answers.iter().filter(|(_, reply)| reply.is_none());
        let unreachable: Vec<&str> = unreachable.map(|(address, _)| address.as_str()).collect();
        if !unreachable.is_empty() {
            let obstacle = obstacles.into_iter().flatten().next();
            return Err(format!(
                "the new cluster begins when all of its nodes have answered; no answer yet from \
                 {}{}",
                unreachable.join(", "),
                obstacle.map(|why| format!("; {why}")).unwrap_or_default()
            ));
        }
        if numbered(list).get(&id) != Some(here) {
            return Err(format!(
                "the id of a founder is its position in `cluster`, but this node, {here}, has the \
                 id {id}: leave --id out, and start it with an empty directory"
            ));
        }

        // Any founder continues a founding that has begun. Only the first one begins it.
        let founded = reply().map(|reply| reply.cluster).chain([own.cluster]).max().unwrap_or(0);
        if founded == 0 && list.first() != Some(here) {
            return Err(format!("{} founds the cluster", list[0]));
        }
        let cluster =
            if founded == 0 { self.member.env().random.next_u64().max(1) } else { founded };
        self.enter(cluster).await?;
        let status = FoundingStatus { state: FoundingState::InProgress, cluster, ..own }.encode();
        let tell = answers.iter().map(|(address, _)| {
            network.call_address(0, address, PeerQuestion::Found, status.clone(), ANSWER_MAX)
        });
        // A node that misses this message learns the cluster id in its own next attempt.
        join_all(tell).await;
        self.member.core().begin_cluster(&numbered(list)).await?;
        tracing::info!(cluster = format!("{cluster:016x}"), "the cluster is founded");
        Ok(())
    }

    /// Stores `cluster` as this node's cluster id. Then writes the first log entry, which lists all
    /// founders as voters.
    pub(crate) async fn take_part(&self, cluster: u64) -> Result<(), String> {
        self.enter(cluster).await?;
        self.member.core().begin_cluster(&numbered(&self.member.config().cluster)).await
    }

    async fn enter(&self, cluster: u64) -> Result<(), String> {
        let noted = self.hooks.begin_founding(cluster).await;
        noted.map_err(|error| format!("node.toml: {error}"))?;
        if !self.member.network().identity().join(cluster) {
            return Err("this node belongs to another cluster".to_owned());
        }
        Ok(())
    }
}

/// Returns the reason of a failed call, unless the other node may simply not run yet.
fn obstacle(error: &CallError) -> Option<String> {
    let CallError::Unreachable(error) = error else { return None };
    let is_absent = matches!(&**error, ConnectError::Unreachable { error, .. }
        if matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::TimedOut));
    (!is_absent).then(|| error.to_string())
}

pub(crate) const SECOND_CLUSTER: &str = "bootstrap: a running cluster has called this address, and \
    this node would found a second: start it with --join and a member's address instead of \
    --bootstrap. For a new cluster, stop the old nodes and use an empty directory";

/// True if an empty node with this configuration founds a cluster of its own.
pub(crate) fn founds_alone(config: &Config) -> bool {
    config.bootstrap && config.join.is_empty()
}

/// Listens for `time` before an empty node founds a cluster alone. The node may be a member that
/// has lost its directory. It cannot ask, because it knows no address, but its cluster calls it.
pub(crate) async fn check_not_called(
    time: Duration,
    hooks: &Arc<Hooks>,
    identity: &LocalIdentity,
) -> Result<(), NodeError> {
    if identity.cluster() != 0 || time.is_zero() {
        return Ok(());
    }
    tokio::time::sleep(time).await;
    // If this node was a non-voting member, its cluster has taken it back by now.
    if identity.cluster() != 0 || !identity.other_clusters().was_called() {
        return Ok(());
    }
    if identity.other_clusters().listed_ago().is_some() {
        // The next start must refuse too, even if the other members are down then.
        let noted = hooks.record_joined(ENTRIES_NEEDED_UNKNOWN).await;
        noted.map_err(failed("node.toml"))?;
    }
    Err(NodeError::Configuration(SECOND_CLUSTER.to_owned()))
}

/// Returns the default id of a founder: the position of its address in `cluster`, from 1.
pub(crate) fn number_of(config: &Config) -> Option<NodeId> {
    let numbered = numbered(&config.cluster);
    numbered.into_iter().find(|(_, address)| *address == config.address).map(|(id, _)| id)
}

/// True if a failed lookup says nothing about the name, as when the name server is down.
pub(super) fn may_resolve_later(error: &io::Error) -> bool {
    // The standard library passes on only the text of `getaddrinfo`. These are the texts of glibc
    // and of musl for a name without an address.
    const UNKNOWN: [&str; 4] =
        ["not known", "No address associated", "does not resolve", "no usable address"];
    let text = error.to_string();
    !UNKNOWN.iter().any(|words| text.contains(words))
}

/// Resolves `address`, and returns the results that belong to this machine.
pub(super) async fn addresses_here(
    address: &str,
    names: &HostNames,
) -> io::Result<Vec<SocketAddr>> {
    let mut found = names.addresses(address).await?;
    found.retain(|at| TcpListener::bind((at.ip(), 0)).is_ok());
    Ok(found)
}

/// Returns this node's address. If `address` has its default value, chooses an address from the
/// list `cluster`. Prefers the address of the last start (`before`), then an address of this
/// machine with a free port.
pub(crate) async fn own_address(
    config: &Config,
    before: Option<String>,
    names: &HostNames,
) -> Result<String, NodeError> {
    let default = Config::default().address;
    if config.cluster.is_empty() || config.address != default {
        return Ok(config.address.clone());
    }
    if let Some(before) = before.filter(|before| config.cluster.contains(before)) {
        return Ok(before);
    }
    let (mut taken, mut unresolved) = (None, None);
    for address in &config.cluster {
        match addresses_here(address, names).await {
            Ok(here) if TcpListener::bind(&*here).is_ok() => return Ok(address.clone()),
            Ok(here) if !here.is_empty() => taken = taken.or(Some(address)),
            Err(error) if has_host_name(address) && may_resolve_later(&error) => {
                unresolved = unresolved.or(Some((address, error)));
            }
            _ => {}
        }
    }
    if let Some((address, error)) = unresolved {
        return Err(NodeError::Failed(format!(
            "cluster: {address} may be this node's address, but it cannot be resolved now \
             ({error}): check the name server, and start the node again"
        )));
    }
    taken.cloned().ok_or_else(|| {
        NodeError::Configuration(format!(
            "cluster: none of {} is an address of this machine: set --address to this node's entry \
             in the list, and --listen to the address where it listens",
            config.cluster.join(", ")
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the encoding of `FoundingStatus` against docs/format.md.
    #[test]
    fn the_bytes_are_the_drawn_ones() {
        let list = vec!["a:1".to_owned(), "b:2".to_owned()];
        let address = "a:1".to_owned();
        let reply = FoundingStatus {
            state: FoundingState::InProgress,
            cluster: 7,
            id: 1,
            address,
            founders: list,
        };
        let bytes = reply.encode();
        assert_eq!(bytes, &b"\x01\x07\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0a:1\na:1\nb:2"[..]);
        assert_eq!(FoundingStatus::decode(&bytes), Ok(reply));
        assert!(FoundingStatus::decode(&[3; 20]).is_err() && FoundingStatus::decode(&[]).is_err());
    }

    #[tokio::test]
    async fn a_node_finds_itself_in_the_list() {
        let names = HostNames::of_system();
        let holds = TcpListener::bind("127.0.0.1:0").unwrap();
        let taken = holds.local_addr().unwrap().to_string();
        let free = TcpListener::bind("127.0.0.1:0").unwrap();
        let (elsewhere, kept) =
            ("192.0.2.1:9001".to_owned(), free.local_addr().unwrap().to_string());
        drop(free);
        let cluster = vec![elsewhere.clone(), taken.clone(), kept.clone()];
        let config = Config { cluster, ..Config::default() };
        assert_eq!(own_address(&config, None, &names).await.unwrap(), kept);
        assert_eq!(own_address(&config, Some(taken.clone()), &names).await.unwrap(), taken);
        let config = Config { cluster: vec![elsewhere], ..config };
        assert!(own_address(&config, None, &names).await.unwrap_err().is_configuration());
        let config = Config { address: "c:1".to_owned(), ..config };
        assert_eq!(own_address(&config, None, &names).await.unwrap(), "c:1");
        assert_eq!(number_of(&config), None);
    }
}
