//! The parts of a node that every connection uses.

use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use crate::access::Access;
use crate::member::Member;
use crate::raft::peers::PeerHandler;
use crate::tls::Tls;
use quire_client::Dial;

use super::admin::schema::SchemaReporter;
use super::client::records::SessionRecords;
use super::net::closings::CloseLog;
use super::net::sockets::Sockets;

#[derive(Clone)]
pub(crate) struct ConnectionContext {
    pub member: Arc<Member>,
    pub access: Arc<Access>,
    pub tls: Option<Arc<Tls>>,
    /// True when clients on other machines may use plain text.
    pub allows_plain_text: bool,
    /// Host names under which clients reach this node.
    pub names: Arc<[String]>,
    /// Handler for the peers' connections.
    pub peers: Arc<PeerHandler>,
    /// Connects to another member as a trusted client.
    pub member_dialer: Arc<dyn Dial>,
    /// Reports about the schema gate (migration at startup), if the node has one.
    pub schema: Option<Arc<SchemaReporter>>,
    pub sessions: Arc<SessionRecords>,
    pub sockets: Arc<Sockets>,
    pub closings: Arc<CloseLog>,
    /// Limits how many requests to change the cluster's members run at a time.
    pub membership_permits: Arc<Semaphore>,
    /// Size limit of a frame after the client's Open request, and of the body of an HTTP request.
    pub frame_bytes_max: usize,
    /// Time in which a frame must be complete or have grown by `limits::FRAME_PROGRESS_BYTES`.
    pub frame_timeout: Duration,
    /// Runtime for clients' statements. `None`: the runtime that accepts connections.
    pub client_runtime: Option<Handle>,
}
