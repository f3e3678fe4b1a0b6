//! Configuration of a node: [`Config`]. Values come from a TOML file, then from the environment,
//! then from flags. Later sources override earlier ones. This file has each setting with its
//! default.
//!
//! The key `timeouts.busy` in the file is `QUIRE_TIMEOUTS__BUSY` in the environment and
//! `--set timeouts.busy=2s` as a flag. `config/node.toml` shows every key with its default.
//!
//! *Invariant*: an unknown key is an error. Each error is one line that says where the value came
//! from, why it is wrong, and how to fix it. This crate writes nothing.

mod checks;
#[doc(hidden)]
pub mod duration;
mod hosted;
mod layers;
pub mod local;
#[cfg(test)]
mod tests;
mod text;
#[doc(hidden)]
pub mod variables;

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use quire_base::{Fate, NodeId, limits};

pub use layers::Override;
#[doc(hidden)]
pub use layers::split_addresses;

/// Settings of a node. A field that is missing in a file keeps the value of [`Config::default`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Data directory. Created when it does not exist. Default `data`.
    pub data_dir: PathBuf,
    /// Id of the node. In a file, a variable or a flag, 0 means none. Without an id, a node that
    /// bootstraps gets 1, and a joining node gets a new id. If the data directory already has an
    /// id, this setting must be none or the same id. Default none.
    #[serde(with = "text::id")]
    pub id: Option<NodeId>,
    /// Address at which other members reach this node: `host:port`, the path of a Unix socket, or
    /// `@name` for an abstract Unix socket. The node listens there unless `listen` is set. Default
    /// `127.0.0.1:9001`.
    pub address: String,
    /// Address to listen on if not `address`: behind a proxy, or on all of the machine's addresses
    /// (`0.0.0.0:9001`). Empty text means none. Default none.
    #[serde(with = "text::optional")]
    pub listen: Option<String>,
    /// Address that clients get instead of `address`. Empty text means none. Default none.
    #[serde(with = "text::optional")]
    pub advertise: Option<String>,
    /// Former `address` of a member that has moved. Counts only while the data directory has stored
    /// that address. Empty text means none. Default none.
    #[serde(with = "text::optional")]
    pub moved_from: Option<String>,
    /// Addresses of all nodes that found a new cluster together. Each of them needs the same list.
    /// The first node in the list founds the cluster when all nodes answer. Later the list only
    /// helps to find members. Default none.
    pub cluster: Vec<String>,
    /// Addresses of any members of the cluster to join. Ignored once joined. Default none.
    pub join: Vec<String>,
    /// True when a node with an empty data directory founds a cluster alone. Default false.
    pub bootstrap: bool,
    /// True when a node with an empty data directory waits until a client adds it. Default false.
    pub wait: bool,
    /// True when the node may start although the last entries of its Raft log are lost. Works only
    /// if the node is the only voter. Only the flag `--accept-loss` sets this field.
    #[serde(skip)]
    pub accept_loss: bool,
    /// True when `quire serve` runs in the container image. Unless `listen` is set, the node then
    /// also listens where published and forwarded ports arrive.
    #[doc(hidden)]
    #[serde(skip)]
    pub in_container: bool,
    /// Set by Quire's `libdqlite.so.0`, and by no file or flag.
    #[serde(skip)]
    pub hosted: Option<Hosted>,
    /// True when unencrypted traffic is allowed on addresses other than loopback. A cluster then
    /// has access control only after `quire access on`. Default false.
    pub insecure: bool,
    /// Secret of the cluster, the same on all members. The node makes its certificates from it.
    #[serde(with = "text::path")]
    pub secret_file: Option<PathBuf>,
    /// Output of `quire cluster invite`. It lets a joining node fetch the cluster's secret.
    #[serde(with = "text::path")]
    pub invite_file: Option<PathBuf>,
    /// Certificate chain for clients, in PEM form. Without it, they see the peers' certificate.
    #[serde(with = "text::path")]
    pub cert_file: Option<PathBuf>,
    /// Key of `cert_file`.
    #[serde(with = "text::path")]
    pub key_file: Option<PathBuf>,
    /// If true, only browsers see `cert_file`. Other clients see what they would see without it.
    pub cert_only_for_browsers: bool,
    /// CAs of the certificates that clients may show.
    #[serde(with = "text::path")]
    pub trusted_ca_file: Option<PathBuf>,
    /// Certificate chain for peers. It is used instead of one from the secret.
    #[serde(with = "text::path")]
    pub peer_cert_file: Option<PathBuf>,
    /// Key of `peer_cert_file`.
    #[serde(with = "text::path")]
    pub peer_key_file: Option<PathBuf>,
    /// CAs of the peers' certificates.
    #[serde(with = "text::path")]
    pub peer_trusted_ca_file: Option<PathBuf>,
    /// Whether a node with a certificate refuses peers without one. Default `demand`.
    #[serde(deserialize_with = "text::word")]
    pub peer_tls: PeerTls,
    /// More host names under which clients reach the node. Default none.
    pub extra_names: Vec<String>,
    /// Origins of web pages that may use the node, such as `https://shop.example`. `*` means all,
    /// while access control is on. Default none.
    pub cors_origins: Vec<String>,
    pub member: MemberSettings,
    pub roles: Roles,
    pub schema: Schema,
    pub timeouts: Timeouts,
    pub limits: Limits,
    pub log: Log,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PeerTls {
    /// Peers may use plain text too, while a cluster changes to TLS.
    Accept,
    Demand,
}

/// The node runs inside a *host program* that was written for libdqlite. That program decides who
/// may connect, what an address means, and who is a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Hosted {
    /// Directory of the control socket. Without it, the node has none.
    pub control_dir: Option<PathBuf>,
}

/// Properties of this member that the leader uses when it assigns roles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MemberSettings {
    /// Number of the node's rack or zone. Voters are spread over different numbers. Default 0.
    pub failure_domain: u64,
    /// Rank as a voter: the leader prefers nodes with a lower weight. Default 0.
    pub weight: u64,
    /// True when the node stays out of Raft after a start until all voters have answered it, as if
    /// its data directory were a copy. Default false.
    pub wait_for_voters: bool,
    /// True when the node takes part in Raft at once although its data directory is a copy. An
    /// older copy can then lose acknowledged writes. Default false.
    pub trust_copy: bool,
}

/// Wanted numbers of members in each role. Only the leader's settings apply, so give all nodes the
/// same values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Roles {
    /// True when the leader changes roles to reach `voters` and `standbys`. Otherwise a role
    /// changes only on request, and a node that joins stays a spare (neither voter nor stand-by).
    /// Default true.
    pub automatic: bool,
    /// Number of voters; it must be odd. Default 3.
    pub voters: u32,
    /// Number of stand-bys: members without a vote, the first choice for a new voter. Default 3.
    pub standbys: u32,
    /// Time without an answer after which a member loses its role to another one. Default 30 s.
    #[serde(with = "text::duration")]
    pub offline_after: Duration,
}

/// Schema that this node was built for. Its *schema gate* keeps clients out until all members have
/// the same schema: see docs/upgrades.md.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Schema {
    /// Directory with the numbered SQL files that update the schema. Empty text means no schema
    /// gate. Default none.
    #[serde(with = "text::path")]
    pub dir: Option<PathBuf>,
    /// Database that has this schema. Default `main`.
    pub database: String,
    /// Number of updates that the database already contained before the schema gate was first used.
    /// These updates are recorded, but not run. Default 0.
    pub baseline: u32,
    /// Reaction when this node's schema is older than another node's. Default `exit`.
    #[serde(deserialize_with = "text::word")]
    pub when_behind: WhenBehind,
    /// Reaction when the gate fails at this node's start for any reason, such as a failed update.
    /// `wait` includes `when_behind`. Default `exit`.
    #[serde(deserialize_with = "text::word")]
    pub when_gate_fails: WhenBehind,
    /// True if a node that waits for others first tries its updates on a private copy. Default
    /// true.
    pub rehearse: bool,
    /// True when the embedding application has supplied the updates.
    #[doc(hidden)]
    #[serde(skip)]
    pub is_embedded: bool,
}

impl Schema {
    /// True when the node has a schema gate.
    pub fn has_gate(&self) -> bool {
        self.dir.is_some() || self.is_embedded
    }

    /// True when the node has a gate, and this is its database.
    pub fn guards(&self, database: &str) -> bool {
        self.has_gate() && self.database == database
    }
}

/// Reaction of a node whose schema gate refuses it at its start. A node that has already waited or
/// served always waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum WhenBehind {
    /// The node votes, lets no clients in, and checks again when the members' schema levels change.
    Wait,
    /// The node stops, with exit code 1.
    Exit,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Timeouts {
    /// Interval of the leader's heartbeats. Default 100 ms.
    #[serde(with = "text::duration")]
    pub heartbeat: Duration,
    /// Shortest time after which a follower without a leader campaigns. The time is random, and
    /// counts from the end of the leader's lease. Default 200 ms.
    #[serde(with = "text::duration")]
    pub election_min: Duration,
    /// Upper limit of the random time that `election_min` describes. The leader's lease has the
    /// same length. Default 450 ms.
    #[serde(with = "text::duration")]
    pub election_max: Duration,
    /// Time that a node waits for an existing cluster to connect, before it founds one alone or
    /// leads alone from a copied directory. `none` means three times `election_max`, or no time for
    /// a node of `Node::start_on` outside of libdqlite. Default none.
    #[serde(with = "text::optional_duration")]
    pub bootstrap: Option<Duration>,
    /// Longest wait of a writer for the write slot, before `database is locked`. Default 5 s.
    #[serde(with = "text::duration")]
    pub busy: Duration,
    /// Time that an idle transaction may keep other writers waiting, before the node rolls it back.
    /// Must be less than `busy`, else one idle writer makes all waiting writers fail. Default 3 s.
    #[serde(with = "text::duration")]
    pub idle_writer: Duration,
    /// Total time that a transaction may keep other writers waiting, even if it is not idle, before
    /// the node rolls it back. Default 30 s, or `idle_writer` if that is longer.
    #[serde(with = "text::duration")]
    pub transaction: Duration,
    /// True when an idle transaction may outlast the default `idle_writer`, until a waiting writer
    /// would give up. Default true, unless a file, a variable or a flag sets `idle_writer`.
    pub extend_idle_writer: bool,
    /// True when a transaction may outlast the default `transaction`, for ten minutes in all or
    /// until a writer with a longer timeout than that default would give up. Default true, unless
    /// a file, a variable or a flag sets `transaction`.
    pub extend_transaction: bool,
    /// Time that any transaction may be idle, even if it keeps no writer waiting, before the node
    /// rolls it back. Zero, or `none` in text, means no limit. Default none.
    #[serde(with = "text::duration_or_none")]
    pub idle_transaction: Duration,
    /// Time without progress after which the leader removes an unfinished import. Default 10 min.
    #[serde(with = "text::duration")]
    pub import: Duration,
    /// Time limit of a statement. The value `none` means no limit. The wait before the statement
    /// starts does not count. The time that the client needs to fetch the rows counts. Default
    /// none.
    #[serde(with = "text::optional_duration")]
    pub statement: Option<Duration>,
    /// Time limit for receiving each 256 KiB of a request. A timeout closes the connection. Default
    /// 30 s.
    #[serde(with = "text::duration")]
    pub frame: Duration,
}

/// Upper limits of a node. Sizes are in bytes. *In text* (in a file, a variable or a flag) they
/// have a unit, as in `64 MiB`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// Number of clients with an open database. Other connections do not count. Default 1,024.
    pub connections: u32,
    /// Number of clients with an open database from one address. All Unix sockets count as one
    /// address. 0 means three quarters of `connections`. Default 0.
    pub connections_per_address: u32,
    /// Memory that clients can make the node use: frames, parameters, unsent rows, and SQLite's
    /// allocations. One connection gets at most half of this memory. `none` in text means a quarter
    /// of the machine's memory, or a quarter of the cgroup's limit if that is smaller. Default
    /// none.
    #[serde(with = "text::optional_size")]
    pub memory: Option<u64>,
    /// Number of databases that the leader allows in the cluster. Default 1,000.
    pub databases: u32,
    /// Number of databases that keep their SQLite connections while no client uses them. 0 means as
    /// many as fit into a quarter of `memory`. Default 0.
    pub open_databases: u32,
    /// Size of one frame of the client protocol, with its header. Default 64 MiB.
    #[serde(with = "text::size")]
    pub frame_bytes: u64,
    /// Number of pending transactions of a database on the leader. Default 4,096.
    pub run_ahead_transactions: u32,
    /// Bytes of pending transactions of a database on the leader. Default 64 MiB.
    #[serde(with = "text::size")]
    pub run_ahead_bytes: u64,
    /// Bytes that a transaction may change. A larger transaction fails with
    /// `database or disk is full`. Default 4 GiB.
    #[serde(with = "text::size")]
    pub transaction_bytes: u64,
    /// Size of the overlay in memory above which a checkpoint starts. Default 0, which means a
    /// 32nd of the machine's memory, from 64 to 512 MiB, and 64 MiB if `memory` is set.
    #[serde(with = "text::size")]
    pub overlay_bytes: u64,
    /// Bytes of the log that a checkpoint keeps for followers that are behind. Default 128 MiB.
    #[serde(with = "text::size")]
    pub log_keep_bytes: u64,
    /// Size of a log file. Default, and at most, 16 MiB.
    #[serde(with = "text::size")]
    pub log_segment_bytes: u64,
    /// Size of the data directory at which the disk counts as full, for tests. `none` in text means
    /// no limit. This is the only key that a running node reloads on SIGHUP. Default none.
    #[serde(with = "text::optional_size")]
    pub disk_budget: Option<u64>,
}

/// Settings of the log messages, which go to stderr.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Log {
    /// One line of text or one JSON object for each event. Default text.
    #[serde(deserialize_with = "text::word")]
    pub format: LogFormat,
    /// Level, such as `debug`, or directives, such as `info,quire::raft=debug`. Default `info`.
    pub level: String,
    /// Duration from which a statement is logged. `none` in text logs none. Default 1 s.
    #[serde(with = "text::optional_duration")]
    pub slow_statement: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    Text,
    Json,
}

/// Error in the configuration, in one line. A line break in a quoted value is shown as `\n`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.replace('\n', "\\n"))]
pub struct ConfigError(#[doc(hidden)] pub String);

impl ConfigError {
    /// Returns [`Fate::Reject`]: the operator has to fix the configuration.
    pub fn fate(&self) -> Fate {
        Fate::Reject
    }
}

impl Config {
    /// Writes every key of the configuration as TOML, for `quire config print`.
    pub fn to_toml(&self) -> String {
        // Serializing cannot fail, because TOML can represent every field.
        toml::to_string(self).unwrap_or_default()
    }

    /// Address of this node in the membership: see [`quire_base::address`].
    pub fn listed_address(&self) -> String {
        match &self.advertise {
            Some(clients) if *clients != self.address => format!("{} {clients}", self.address),
            _ => self.address.clone(),
        }
    }

    pub fn listens_at(&self) -> &str {
        self.listen.as_deref().unwrap_or(&self.address)
    }

    /// Addresses of other nodes in `join` and `cluster`, without duplicates.
    pub fn known_addresses(&self) -> Vec<String> {
        let mut all: Vec<String> = Vec::new();
        for address in self.join.iter().chain(&self.cluster) {
            if !all.contains(address) && *address != self.address {
                all.push(address.clone());
            }
        }
        all
    }
}

impl Timeouts {
    /// Returns the value of `transaction` that is in effect. The default gives way to a longer
    /// `idle_writer`, because a program can set that field alone.
    pub fn transaction_max(&self) -> Duration {
        if self.transaction == limits::TRANSACTION_MAX {
            return self.transaction.max(self.idle_writer);
        }
        self.transaction
    }
}

impl Default for Config {
    fn default() -> Config {
        Config {
            data_dir: PathBuf::from("data"),
            id: None,
            address: "127.0.0.1:9001".to_owned(),
            listen: None,
            advertise: None,
            moved_from: None,
            cluster: Vec::new(),
            join: Vec::new(),
            bootstrap: false,
            wait: false,
            accept_loss: false,
            in_container: false,
            hosted: None,
            insecure: false,
            secret_file: None,
            invite_file: None,
            cert_file: None,
            key_file: None,
            cert_only_for_browsers: false,
            trusted_ca_file: None,
            peer_cert_file: None,
            peer_key_file: None,
            peer_trusted_ca_file: None,
            peer_tls: PeerTls::Demand,
            extra_names: Vec::new(),
            cors_origins: Vec::new(),
            member: MemberSettings::default(),
            roles: Roles::default(),
            schema: Schema::default(),
            timeouts: Timeouts::default(),
            limits: Limits::default(),
            log: Log::default(),
        }
    }
}

impl Default for Roles {
    fn default() -> Roles {
        Roles { automatic: true, voters: 3, standbys: 3, offline_after: Duration::from_secs(30) }
    }
}

impl Default for Schema {
    fn default() -> Schema {
        Schema {
            dir: None,
            database: "main".to_owned(),
            baseline: 0,
            when_behind: WhenBehind::Exit,
            when_gate_fails: WhenBehind::Exit,
            rehearse: true,
            is_embedded: false,
        }
    }
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(200),
            election_max: Duration::from_millis(450),
            busy: limits::BUSY_TIMEOUT,
            idle_writer: limits::IDLE_WRITER_MAX,
            import: limits::IMPORT_IDLE_MAX,
            transaction: limits::TRANSACTION_MAX,
            extend_idle_writer: true,
            extend_transaction: true,
            idle_transaction: Duration::ZERO,
            statement: None,
            bootstrap: None,
            frame: limits::FRAME_TIMEOUT,
        }
    }
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            connections: 1024,
            connections_per_address: 0,
            memory: None,
            databases: limits::DATABASES_MAX,
            open_databases: 0,
            frame_bytes: limits::FRAME_BYTES_MAX as u64,
            run_ahead_transactions: limits::RUN_AHEAD_TRANSACTIONS_MAX as u32,
            run_ahead_bytes: limits::RUN_AHEAD_BYTES_MAX as u64,
            transaction_bytes: 4 << 30,
            overlay_bytes: 0,
            log_keep_bytes: 128 << 20,
            log_segment_bytes: limits::LOG_SEGMENT_BYTES,
            disk_budget: None,
        }
    }
}

impl Default for Log {
    fn default() -> Log {
        let slow_statement = Some(Duration::from_secs(1));
        Log { format: LogFormat::Text, level: "info".to_owned(), slow_statement }
    }
}
