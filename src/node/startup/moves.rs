//! Keeps a copy of a data directory from acting as its original. A copy has the original's id, its
//! members and its backup destinations. At another address it would replace that member, and delete
//! the cluster's backups. Only the operator can tell such a copy from a member that has moved.
//!
//! *Invariant*: [`check_address`] sends nothing, and changes no data.

use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt as _, ready};
use futures::stream::{self, FuturesUnordered, StreamExt as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::raft::connection::{LocalIdentity, NodeDial, connect};
use crate::raft::frames::Channel;
use crate::raft::names::HostNames;
use crate::server::Listener;
use crate::tls::Tls;
use quire_base::limits;
use quire_client::{Dial, Stream};
use quire_config::Config;
use quire_disk::Disk;

use super::founding::ANSWER_MAX;
use super::identity::StoredIdentity;
use super::stamp;
use crate::member::copies::DESTINATIONS;
use crate::node::error::{NodeError, failed};
use crate::node::offline::OfflineNode;
use crate::node::salvage;

/// Empty file that marks a directory from its recovery until its next start.
const RECOVERED: &str = "just-recovered";

/// Limits of [`probe_own_address`]: its total time, the pause between its calls, and the
/// connections that it reads at a time.
const ARRIVAL_MAX: Duration = Duration::from_secs(5);
const CALL_PAUSE: Duration = Duration::from_millis(500);
const CALLERS_MAX: usize = 64;

/// Lets the next start use any address. After a recovery, there is no other member to mislead.
pub(crate) fn allow_next(disk: &dyn Disk) -> io::Result<()> {
    quire_disk::replace(disk, RECOVERED, &[])
}

/// Ties the directory to the address that `node.toml` has now.
pub(crate) fn pin_address(disk: &dyn Disk) -> Result<(), NodeError> {
    quire_disk::discard(disk, RECOVERED).map_err(failed(RECOVERED))
}

/// Fails if the directory belongs to a member at another address, unless that member has moved.
pub(crate) fn check_address(
    disk: &Arc<dyn Disk>,
    config: &Config,
    stored: &StoredIdentity,
) -> Result<(), NodeError> {
    let StoredIdentity { id, address: before, .. } = stored;
    let may_start = *before == config.address
        || config.moved_from.as_ref() == Some(before)
        // libdqlite's host program decides itself what an address means.
        || config.hosted.is_some()
        || stored.cluster.is_none()
        || disk.exists(RECOVERED).map_err(failed(RECOVERED))?
        || is_standalone(disk);
    if may_start {
        return Ok(());
    }
    Err(NodeError::Configuration(format!(
        "the data directory belongs to node {id} at {before}, but this node has the address {}. If \
         that is a mistake, start it with --address {before}. If the member has moved for good, add \
         --moved-from {before}. Do not start a copy, which would act as the original: `quire \
         salvage {}` writes its databases to files",
        config.address,
        config.data_dir.display()
    )))
}

/// True if the directory certainly knows no other member, no archive and no schedule.
fn is_standalone(disk: &Arc<dyn Disk>) -> bool {
    let is_alone =
        OfflineNode::from_disk(disk.clone()).is_ok_and(|it| it.members.addresses.len() <= 1);
    is_alone && salvage::finds_in_system(disk, &DESTINATIONS).is_ok_and(|is_found| !is_found)
}

/// Fails if a node with this id still runs at the old address `before`. In that case this data
/// directory is a copy.
pub(crate) async fn check_not_running(
    before: Option<String>,
    stored: &StoredIdentity,
    dialer: &Arc<dyn Dial>,
) -> Result<(), NodeError> {
    let Some(before) = before.filter(|before| *before != stored.address) else { return Ok(()) };
    match timeout(ANSWER_MAX, runs_at(&before, stored, dialer)).await {
        Ok(true) => Err(still_runs(stored, &before)),
        _ => Ok(()),
    }
}

/// Fails if this node's address leads to another process with its id. A host name may have several
/// IP addresses, and a node that sets `listen` can start where its address does not lead.
pub(crate) async fn check_no_twin(
    disk: &dyn Disk,
    stored: &StoredIdentity,
    listener: &Listener,
    names: &HostNames,
    tls: Option<&Arc<Tls>>,
) -> Result<(), NodeError> {
    let bound = match listener {
        Listener::Tcp(tcp) if stored.cluster.is_some() => tcp.local_addr(),
        _ => return Ok(()),
    };
    let bound = bound.map_err(failed("the listener"))?;
    let ask = async |at: SocketAddr| {
        let plain: Arc<dyn Dial> = Arc::new(DialAt(at.to_string()));
        let dialer = tls.map_or(plain.clone(), |tls| tls.dialer(plain));
        runs_at(&stored.address, stored, &dialer).await.then_some(at)
    };
    let find = async {
        let mut others = names.addresses(&stored.address).await.ok()?;
        others.retain(|at| !is_bound(*at, bound));
        let mut asked: FuturesUnordered<_> = others.into_iter().map(ask).collect();
        loop {
            if let Some(at) = asked.next().await? {
                return Some(at);
            }
        }
    };
    // Behind a proxy, the probe reaches this node itself and times out. So the long timeout is used
    // only if the directory is a copy.
    let is_copy = stamp::is_copy(disk).map_err(failed("stamp"))?;
    match timeout(if is_copy { ANSWER_MAX } else { limits::JOIN_CHECK_MAX }, find).await {
        Ok(Some(at)) => Err(still_runs(stored, &at.to_string())),
        _ => Ok(()),
    }
}

/// Fails for a copy whose address does not lead to it, as on a cloned machine. Its original may
/// only be down for a moment.
pub(crate) async fn check_copy_has_address(
    disk: &Arc<dyn Disk>,
    config: &Config,
    stored: &StoredIdentity,
    listener: &Listener,
    names: &HostNames,
) -> Result<(), NodeError> {
    let StoredIdentity { id, address, .. } = stored;
    let Listener::Tcp(tcp) = listener else { return Ok(()) };
    let is_copy =
        stamp::is_copy(&**disk).map_err(failed("stamp"))? && !stamp::is_recovered(&**disk);
    let is_moved = config.moved_from.as_ref() == Some(address);
    if !is_copy || is_moved || stored.cluster.is_none() || config.hosted.is_some() {
        return Ok(());
    }

    let bound = tcp.local_addr().map_err(failed("the listener"))?;
    let listed = timeout(ANSWER_MAX, names.addresses(address)).await;
    let is_direct = matches!(listed, Ok(Ok(all)) if all.iter().any(|at| is_bound(*at, bound)));
    if is_direct
        || is_standalone(disk)
        || timeout(ARRIVAL_MAX, probe_own_address(tcp, address)).await.is_ok()
    {
        return Ok(());
    }
    Err(NodeError::Configuration(format!(
        "the data directory is a copy of that of node {id}, and its address {address} does not lead \
         to this node. Do not start a copy, which would act as the original. If this is the member \
         itself, and it only cannot call its own address, add --moved-from {address}"
    )))
}

/// Calls `address` until the call arrives at `listener`. Other callers are dropped, and will retry.
async fn probe_own_address(listener: &tokio::net::TcpListener, address: &str) {
    // To any other node, this is a harmless health check.
    let call = &format!("GET /livez?{:016x} HTTP/1.0\r\n\r\n", RandomState::new().hash_one(0));
    let send = async {
        loop {
            let mut stream = timeout(ANSWER_MAX, NodeDial.dial(address)).await;
            if let Ok(Ok(stream)) = &mut stream {
                let _ = stream.write_all(call.as_bytes()).await;
            }
            sleep(CALL_PAUSE).await;
        }
    };
    let is_own = async |accepted: io::Result<(TcpStream, SocketAddr)>| {
        let Ok((mut stream, _)) = accepted else { return sleep(CALL_PAUSE).map(|()| false).await };
        let mut start = vec![0; call.len()];
        let _ = timeout(ANSWER_MAX, stream.read_exact(&mut start)).await;
        start == call.as_bytes()
    };
    let callers = stream::poll_fn(|context| listener.poll_accept(context).map(Some));
    tokio::select! {
        biased;
        _ = callers.map(is_own).buffer_unordered(CALLERS_MAX).any(ready) => {}
        () = send => {}
    }
}

/// True if a connection to `at` arrives at the listener that is bound to `bound`.
fn is_bound(at: SocketAddr, bound: SocketAddr) -> bool {
    let is_here = || bound.ip().is_unspecified() && TcpListener::bind((at.ip(), 0)).is_ok();
    at.port() == bound.port() && (at.ip() == bound.ip() || is_here())
}

/// Connects to one IP address, whatever name it is given. TLS still checks that name.
struct DialAt(String);

impl Dial for DialAt {
    fn dial<'a>(&'a self, _name: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        NodeDial.dial(&self.0)
    }
}

async fn runs_at(address: &str, stored: &StoredIdentity, dialer: &Arc<dyn Dial>) -> bool {
    // Connect under another id, because a node refuses a peer that has the node's own id.
    let asker = LocalIdentity::new(stored.id ^ 1 << 63, stored.cluster_id());
    connect(dialer, &asker, stored.id, address, Channel::Requests).await.is_ok()
}

fn still_runs(stored: &StoredIdentity, at: &str) -> NodeError {
    NodeError::Configuration(format!(
        "node {} still runs at {at}, and this is a copy of its data directory: stop that node \
         first, or, for a new member, choose an empty directory and another --id",
        stored.id
    ))
}
