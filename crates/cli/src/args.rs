//! Arguments that several commands share.
//!
//! *Invariant*: an argument of this file has the same meaning in every command that uses it.

use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Once;
use std::time::Duration;

use clap::{Args, ValueEnum};
use toml::Value;

use quire_base::quorum::{ELECTION_PATIENCE, MAJORITY_ADVICE};
use quire_client::{Client, DriverError, Options};
use quire_config::{Config, Override, duration, local, split_addresses};

use super::credentials;
use super::process::{CommandError, note};

/// Default server of the client commands.
const DEFAULT_SERVER: &str = "127.0.0.1:9001";

/// Longest search for the leader before the command tells the user why it waits.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(2);

const TIMEOUT_MAX: Duration = Duration::from_secs(366 * 24 * 3600);

/// Largest value of `--id`. The limit comes from the configuration, which stores integers as `i64`.
const ID_MAX: u64 = i64::MAX as u64;

#[derive(Clone, Debug, Default, Args)]
pub struct LogArgs {
    /// Log level on stderr: error, warn, info, debug, trace, or directives such as
    /// info,quire::raft=debug
    #[arg(long, global = true, value_name = "LEVEL", help_heading = "Logging")]
    pub log_level: Option<String>,
    /// Log format
    #[arg(
        long,
        global = true,
        value_name = "FORMAT",
        ignore_case = true,
        help_heading = "Logging"
    )]
    pub log_format: Option<LogFormatArg>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormatArg {
    /// Plain text
    Text,
    /// One JSON object per line
    Json,
}

/// Action of a node if another member has a later schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum GatePolicyArg {
    /// Refuse clients until this node is upgraded or the other members are downgraded
    Wait,
    /// Stop the node
    Exit,
}

/// Returns a flag's value as the user writes it.
pub(crate) fn name_of(value: Option<impl ValueEnum>) -> Option<String> {
    Some(value?.to_possible_value()?.get_name().to_owned())
}

impl LogArgs {
    /// Returns these settings and the values `set` of `--set` as flags for `quire serve`.
    pub(crate) fn serve_flags(&self, set: &[String]) -> Vec<String> {
        let level = self.log_level.clone().map(|level| ["--log-level".to_owned(), level]);
        let format = name_of(self.log_format).map(|format| ["--log-format".to_owned(), format]);
        let set = set.iter().map(|text| ["--set".to_owned(), text.clone()]);
        level.into_iter().chain(format).chain(set).flatten().collect()
    }
}

#[derive(Clone, Debug, Default, Args)]
pub struct NodeArgs {
    /// Configuration file (TOML); the environment (QUIRE_...) and flags win over it
    #[arg(long, value_name = "FILE", env = "QUIRE_CONFIG")]
    pub config: Option<PathBuf>,
    /// Data directory
    #[arg(long, value_name = "DIR")]
    pub dir: Option<String>,
    /// This node's id [default: its position in --cluster, 1 with --bootstrap, or a random number]
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(..=ID_MAX))]
    pub id: Option<u64>,
    /// Address for the other members, and to listen on: host:port, a Unix socket's path, or @name
    #[arg(long, value_name = "ADDRESS")]
    pub address: Option<String>,
    /// Address to listen on, if it differs (behind a proxy, in a container), such as 0.0.0.0:9001
    #[arg(long, value_name = "ADDRESS")]
    pub listen: Option<String>,
    /// Address for clients, if it differs from the one for members
    #[arg(long, value_name = "ADDRESS")]
    pub advertise: Option<String>,
    /// Former address of a member that has moved for good; never use it for a copy
    #[arg(long, value_name = "ADDRESS")]
    pub moved_from: Option<String>,
    /// Addresses of all founding nodes, the same list on each; without --address, the node picks
    /// its own address from the list
    #[arg(long, value_name = "ADDRESSES", value_delimiter = ',')]
    pub cluster: Vec<String>,
    /// Members of the cluster to join
    #[arg(long, value_name = "ADDRESSES", value_delimiter = ',')]
    pub join: Vec<String>,
    /// Found a cluster if the data directory is empty
    #[arg(long)]
    pub bootstrap: bool,
    /// Wait until a client adds this node to a cluster, if the data directory is empty
    #[arg(long)]
    pub wait: bool,
    /// Number of the failure domain; nodes with the same number can fail together
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(i64).range(0..))]
    pub failure_domain: Option<i64>,
    /// Weight for the choice of voters; lower weights are preferred
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(i64).range(0..))]
    pub weight: Option<i64>,
    /// Refuse clients until all members have the schema of this directory
    #[arg(long, value_name = "DIR")]
    pub schema: Option<String>,
    /// Database with this schema [default: main]
    #[arg(long, value_name = "NAME")]
    pub schema_database: Option<String>,
    /// Number of updates that an existing database already contains [default: 0]
    #[arg(long, value_name = "N")]
    pub schema_baseline: Option<u32>,
    /// Action if the schema gate fails at the start; `wait` keeps the node voting [default: exit]
    #[arg(long, value_name = "POLICY", ignore_case = true)]
    pub when_gate_fails: Option<GatePolicyArg>,
    /// Action if another member has a later schema [default: exit]
    #[arg(long, value_name = "POLICY", ignore_case = true)]
    pub when_behind: Option<GatePolicyArg>,
    /// Allow plain text on the network
    #[arg(long)]
    pub insecure: bool,
    /// The cluster's secret, the same on all members; each node makes its certificates from it
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    pub secret_file: Option<String>,
    /// Output of `quire cluster invite`, for a joining node without the secret
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    pub invite_file: Option<String>,
    /// Certificate chain for clients
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    pub cert_file: Option<String>,
    /// Key of --cert-file
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    pub key_file: Option<String>,
    /// CAs of the certificates that clients may show
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    pub trusted_ca_file: Option<String>,
    /// Certificate chain for peers, instead of a secret
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    pub peer_cert_file: Option<String>,
    /// Key of --peer-cert-file
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    pub peer_key_file: Option<String>,
    /// CAs of the peers' certificates
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    pub peer_trusted_ca_file: Option<String>,
    /// Any other configuration key, such as timeouts.busy=2s; may be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    pub set: Vec<String>,
}

impl NodeArgs {
    /// Reads the configuration from the file, the environment and the flags, and checks it.
    pub fn load(&self, log: &LogArgs) -> Result<Config, CommandError> {
        self.load_without(&[], log)
    }

    /// Same as [`NodeArgs::load`], but ignores the environment variables named in `variables`.
    pub(crate) fn load_without(
        &self,
        variables: &[&str],
        log: &LogArgs,
    ) -> Result<Config, CommandError> {
        let environment = std::env::vars_os()
            .filter(|(name, _)| variables.iter().all(|skipped| name != skipped))
            .filter_map(|(name, value)| {
                Some((name.into_string().ok()?, value.into_string().ok()?))
            });
        Ok(Config::load(self.config.as_deref(), environment, &self.overrides(log)?)?)
    }

    fn overrides(&self, log: &LogArgs) -> Result<Vec<Override>, CommandError> {
        let mut flags: Vec<_> =
            self.set.iter().map(|text| Override::parse(text)).collect::<Result<_, _>>()?;
        let text = |text: &Option<String>| text.clone().map(Value::from);
        let list = |list: &[String]| (!list.is_empty()).then(|| Value::from(list.to_vec()));
        let switch = |is_on: bool| is_on.then_some(Value::Boolean(true));
        for (flag, key, value) in [
            ("--dir", "data_dir", text(&self.dir)),
            ("--id", "id", self.id.map(|id| id.to_string().into())),
            ("--address", "address", text(&self.address)),
            ("--listen", "listen", text(&self.listen)),
            ("--advertise", "advertise", text(&self.advertise)),
            ("--moved-from", "moved_from", text(&self.moved_from)),
            ("--cluster", "cluster", list(&self.cluster)),
            ("--join", "join", list(&self.join)),
            ("--bootstrap", "bootstrap", switch(self.bootstrap)),
            ("--wait", "wait", switch(self.wait)),
            ("--failure-domain", "member.failure_domain", self.failure_domain.map(Value::from)),
            ("--weight", "member.weight", self.weight.map(Value::from)),
            ("--schema", "schema.dir", text(&self.schema)),
            ("--schema-baseline", "schema.baseline", self.schema_baseline.map(Value::from)),
            ("--schema-database", "schema.database", text(&self.schema_database)),
            ("--when-gate-fails", "schema.when_gate_fails", text(&name_of(self.when_gate_fails))),
            ("--when-behind", "schema.when_behind", text(&name_of(self.when_behind))),
            ("--insecure", "insecure", switch(self.insecure)),
            ("--secret-file", "secret_file", text(&self.secret_file)),
            ("--invite-file", "invite_file", text(&self.invite_file)),
            ("--cert-file", "cert_file", text(&self.cert_file)),
            ("--key-file", "key_file", text(&self.key_file)),
            ("--trusted-ca-file", "trusted_ca_file", text(&self.trusted_ca_file)),
            ("--peer-cert-file", "peer_cert_file", text(&self.peer_cert_file)),
            ("--peer-key-file", "peer_key_file", text(&self.peer_key_file)),
            ("--peer-trusted-ca-file", "peer_trusted_ca_file", text(&self.peer_trusted_ca_file)),
            ("--log-level", "log.level", text(&log.log_level)),
            ("--log-format", "log.format", text(&name_of(log.log_format))),
        ] {
            flags.extend(value.map(|value| Override::new(flag, key, value)));
        }
        Ok(flags)
    }
}

#[derive(Clone, Debug, Args)]
pub struct ServerArgs {
    /// Addresses of members, separated by commas [default: this machine's node: $QUIRE_ADDRESS, or
    /// its entry in $QUIRE_CLUSTER, or 127.0.0.1:9001]
    #[arg(long, short, value_name = "ADDRESSES", env = "QUIRE_SERVER", value_delimiter = ',')]
    pub server: Vec<String>,
}

impl ServerArgs {
    pub fn addresses(&self) -> Vec<String> {
        if self.server.is_empty() {
            if !credentials::uses_control_socket() {
                let address = this_machines_node();
                announce_node(&address, "the environment");
                return vec![address];
            }
            if let Some(dir) = credentials::found_dir() {
                let address = local::last_address(&local::data_dir(dir));
                announce_node(address.as_deref().unwrap_or("?"), dir.display());
            }
            return vec![credentials::THIS_NODE.into()];
        }
        self.server.iter().flat_map(|list| split_addresses(list)).collect()
    }

    /// Makes a client. If no leader is found soon, the user is told why the command waits.
    pub fn client(&self, options: Options) -> Result<Client, DriverError> {
        static WATCHED: Once = Once::new();
        let limit = options.call_timeout;
        let probe = Options { call_timeout: LEADER_WAIT_MAX, ..Options::default() };
        let probe = Client::new(self.addresses(), credentials::apply(probe))?;
        let addresses = self.addresses();
        let explain = async move {
            tokio::time::sleep(LEADER_WAIT_MAX / 2).await;
            crate::ask::resolve_any_name(&addresses).await;
            let mut answer = probe.ping().await;
            if answer.as_ref().is_err_and(|error| error.to_string().contains(MAJORITY_ADVICE)) {
                tokio::time::sleep(ELECTION_PATIENCE).await;
                answer = probe.ping().await;
            }
            if let Err(error @ DriverError::NoLeader { .. }) = answer {
                note(format_args!(
                    "waiting for up to {}: {error}",
                    humantime::format_duration(limit)
                ));
            }
        };
        if limit > 2 * LEADER_WAIT_MAX {
            WATCHED.call_once(|| drop(tokio::spawn(explain)));
        }
        Client::new(self.addresses(), credentials::apply(options))
    }
}

/// Tells the user which node a command without `--server` has chosen, unless it is the default
/// one. The node may belong to another cluster than the user expects.
fn announce_node(address: &str, source: impl Display) {
    static NAMED: Once = Once::new();
    if address != DEFAULT_SERVER {
        NAMED.call_once(|| note(format_args!("using the node at {address} (from {source})")));
    }
}

fn this_machines_node() -> String {
    let listed = || {
        let cluster = std::env::var("QUIRE_CLUSTER").ok()?;
        local::on_this_machine(&split_addresses(&cluster)).into_iter().next()
    };
    let address = std::env::var("QUIRE_ADDRESS").ok().or_else(listed);
    address.unwrap_or_else(|| DEFAULT_SERVER.to_owned())
}

/// Reads a duration that must have a unit, such as `12h`.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    duration::parse(text, "write a time with its unit, such as 12h or 90d")
}

/// Like [`parse_duration`], but a bare number means seconds.
fn parse_seconds_or_duration(text: &str, advice: &str) -> Result<Duration, String> {
    text.parse().map(Duration::from_secs).or_else(|_| duration::parse(text, advice))
}

/// Reads a time limit such as `30s` or `2m`. A bare number means seconds.
pub fn parse_timeout(text: &str) -> Result<Duration, String> {
    let advice = "write a time above 0 and up to a year, such as 30s or 2m";
    let limit = parse_seconds_or_duration(text, advice)?;
    if limit.is_zero() || limit > TIMEOUT_MAX {
        return Err(advice.to_owned());
    }
    Ok(limit)
}

/// Reads the value of `--timeout`. Unlike [`parse_timeout`], it takes any length: 0 means one
/// second, and more than a year means a year.
pub(crate) fn parse_wait(text: &str) -> Result<Duration, String> {
    match parse_seconds_or_duration(text, "write a time such as 30s or 2m")? {
        Duration::ZERO => Ok(Duration::from_secs(1)),
        limit => Ok(limit.min(TIMEOUT_MAX)),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::{LogArgs, NodeArgs};

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        node: NodeArgs,
    }

    #[test]
    fn a_timeout_may_have_any_length() {
        let year = super::TIMEOUT_MAX.as_millis();
        let cases = [("0", 1000), ("0s", 1000), ("5ms", 5), ("7", 7000), ("9years", year)];
        for (text, ms) in cases.into_iter().chain([("18446744073709551615", year)]) {
            assert_eq!(super::parse_wait(text).unwrap().as_millis(), ms, "{text}");
        }
        assert!(super::parse_wait("-1").is_err());
    }

    /// Applications in other languages choose node ids of 62 bits and more.
    #[test]
    fn an_id_may_be_large() {
        for id in ["1", "3297041220608546238", "9223372036854775807"] {
            let line = Line::try_parse_from(["serve", "--id", id]).unwrap();
            let config = line.node.load_without(&["QUIRE_ID"], &LogArgs::default()).unwrap();
            assert_eq!(config.id.unwrap().to_string(), id);
        }
        assert!(Line::try_parse_from(["serve", "--id", "9223372036854775808"]).is_err());
    }
}
