//! Settings of a client, and their defaults.

use std::sync::Arc;
use std::time::Duration;

use super::transport::address::{Dial, PlainDial};
use quire_base::{Randomness, SplitMix};

/// Settings of a client.
#[derive(Clone)]
pub struct Options {
    /// Time limit of a call with all its retries. `Database::timeout` overrides this.
    pub call_timeout: Duration,
    /// Time limit for connecting to one address.
    pub dial_timeout: Duration,
    /// Time limit for a connected server to name the leader or to list the members. If a call gets
    /// no answer for half of this time, it checks whether the leader hangs and has been replaced.
    pub probe_timeout: Duration,
    /// Maximum number of connections.
    pub connections_max: usize,
    /// Maximum number of calls that wait for a connection. Further calls fail at once.
    pub waiters_max: usize,
    /// Time limit for an interrupted statement to end. After this time its connection is closed.
    pub cancel_timeout: Duration,
    /// Interval at which the client asks the leader for the current list of members.
    pub refresh_every: Duration,
    /// Members that serve reads. `Database::read_from` overrides this.
    pub read_from: ReadFrom,
    /// Maximum size in bytes of a result that is returned whole. `query_stream` has no limit.
    pub result_bytes_max: usize,
    /// The connector to servers: plain sockets, or for example TLS.
    pub dial: Arc<dyn Dial>,
    /// Token of a user, for a cluster with access control. Blanks around it are ignored.
    pub token: Option<String>,
    /// Gives a `RequestId` to each batch of a `Database`, and to each single statement that changes
    /// rows or the schema, except in `query_stream`. Such a write is retried when its answer is
    /// lost. Off by default: the server stores a table row for each id, and old servers do not
    /// support ids.
    pub request_ids: bool,
    /// True when opening a missing database creates it, as in SQLite. With false, the call fails,
    /// so a typing error creates nothing and a dropped database does not return.
    pub create: bool,
    /// Source of random numbers, for request ids and for the pauses between retries.
    pub random: Arc<dyn Randomness>,
}

debug_fields!(Options {
    call_timeout,
    dial_timeout,
    probe_timeout,
    connections_max,
    waiters_max,
    cancel_timeout,
    refresh_every,
    read_from,
    result_bytes_max,
    request_ids,
    create
});

impl Default for Options {
    fn default() -> Options {
        Options {
            call_timeout: Duration::from_secs(15),
            dial_timeout: Duration::from_secs(3),
            probe_timeout: Duration::from_secs(2),
            connections_max: 16,
            waiters_max: 1024,
            cancel_timeout: Duration::from_secs(1),
            refresh_every: Duration::from_secs(30),
            read_from: ReadFrom::Leader,
            result_bytes_max: 256 << 20,
            dial: Arc::new(PlainDial),
            token: None,
            request_ids: false,
            create: true,
            random: Arc::new(SplitMix::from_system()),
        }
    }
}

/// Choice of the members that serve the reads of a database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReadFrom {
    /// Only the leader.
    #[default]
    Leader,
    /// All members in turn. Linearizable reads go to members with the role voter or stand-by. Local
    /// reads also go to members with the role spare. Lease reads and all writes go to the leader.
    Any,
}
