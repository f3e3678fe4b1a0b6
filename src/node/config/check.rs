//! Checks a configuration beyond the types of its values.
//!
//! *Invariant*: the result depends on the configuration alone, not on files, DNS or sockets.

use std::time::Duration;

use super::{Config, ConfigError};
use quire_base::limits::{
    CLIENTS_MEMORY_BYTES_MIN, FRAME_BYTES_BEFORE_OPEN_MAX, LOG_SEGMENT_BYTES,
};
use quire_base::{DatabaseName, address};

/// Smallest `limits.frame_bytes`. A client may send frames of this size even before it opens a
/// database.
const FRAME_BYTES_MIN: u64 = FRAME_BYTES_BEFORE_OPEN_MAX as u64;

const SEGMENT_BYTES_MIN: u64 = 64 << 10;

pub(super) const IDLE_WRITER_TOO_LONG: &str =
    "timeouts.idle_writer: it must not be more than timeouts.transaction";

type Check = Result<(), ConfigError>;

fn wrong(text: impl Into<String>) -> Check {
    Err(ConfigError(text.into()))
}

impl Config {
    /// Checks the values and their combinations, without using files or the network.
    ///
    /// # Errors
    ///
    /// One line: the key, the reason, and how to fix it.
    pub fn validate(&self) -> Result<(), ConfigError> {
        self.check_identity()?;
        self.check_addresses()?;
        self.check_tls()?;
        self.check_timeouts()?;
        self.check_limits()?;
        self.check_roles()?;
        self.check_schema()?;
        if !is_log_level(&self.log.level) {
            return wrong(format!(
                "log.level: \"{}\" is not a level: use error, warn, info, debug or trace, or \
                 directives such as info,quire::raft=debug",
                self.log.level
            ));
        }
        Ok(())
    }

    fn check_identity(&self) -> Check {
        if self.data_dir.as_os_str().is_empty() {
            return wrong("data_dir: it is empty: name a directory (--dir DIR)");
        }
        if self.bootstrap && !self.join.is_empty() {
            return wrong(
                "bootstrap: a node founds a cluster or joins one, not both: drop either bootstrap \
                 or join",
            );
        }
        if self.wait && (self.bootstrap || !self.join.is_empty() || !self.cluster.is_empty()) {
            return wrong(
                "wait: a node waits to be added, or founds a cluster, or joins one: drop wait, or \
                 bootstrap, join and cluster",
            );
        }
        Ok(())
    }

    fn check_addresses(&self) -> Check {
        check_address("address", &self.address)?;
        if let Some(clients) = &self.advertise {
            check_address("advertise", clients)?;
        }
        if let Some(listen) = &self.listen {
            address::check_listen(listen).map_err(|why| ConfigError(format!("listen: {why}")))?;
        }
        for (key, list) in [("join", &self.join), ("cluster", &self.cluster)] {
            for address in list {
                check_address(key, address)?;
            }
        }
        if let Some(twice) = (1..self.cluster.len()).find_map(|at| {
            self.cluster[..at].contains(&self.cluster[at]).then(|| &self.cluster[at])
        }) {
            return wrong(format!("cluster: {twice} is named twice: name each node once"));
        }
        if self.join.contains(&self.address) {
            return wrong(format!(
                "join: {} is this node's own address: name other members",
                self.address
            ));
        }
        Ok(())
    }

    fn check_tls(&self) -> Check {
        let peers = [&self.peer_cert_file, &self.peer_key_file, &self.peer_trusted_ca_file];
        if peers.iter().any(|file| file.is_some() != self.peer_cert_file.is_some()) {
            return wrong(
                "peer_cert_file, peer_key_file, peer_trusted_ca_file: set all three, or none",
            );
        }
        if self.cert_file.is_some() != self.key_file.is_some() {
            return wrong("cert_file, key_file: set both, or none");
        }
        if self.invite_file.is_some() && self.join.is_empty() {
            return wrong("invite_file: name a member to ask with --join ADDRESS");
        }
        let is_wrong =
            |name: &&String| rustls::pki_types::ServerName::try_from(name.as_str()).is_err();
        match self.extra_names.iter().find(is_wrong) {
            Some(name) => wrong(format!("extra_names: \"{name}\" is no host name or IP address")),
            None => Ok(()),
        }
    }

    fn check_schema(&self) -> Check {
        let name = &self.schema.database;
        match DatabaseName::new(name) {
            Ok(_) => Ok(()),
            Err(_) => wrong(format!(
                "schema.database: \"{name}\" cannot be a database's name: use letters, digits, _ . -"
            )),
        }
    }

    fn check_timeouts(&self) -> Check {
        let t = &self.timeouts;
        let at_least_1ms = [
            ("heartbeat", t.heartbeat),
            ("busy", t.busy),
            ("idle_writer", t.idle_writer),
            ("transaction", t.transaction),
            ("frame", t.frame),
            ("import", t.import),
            ("statement", t.statement.unwrap_or(Duration::MAX)),
        ];
        for (key, value) in at_least_1ms {
            if value < Duration::from_millis(1) {
                return wrong(format!("timeouts.{key}: it must be at least 1ms"));
            }
        }
        if t.election_min / 2 < t.heartbeat {
            return wrong(
                "timeouts.election_min: it must be at least twice timeouts.heartbeat, else one \
                 late heartbeat starts an election",
            );
        }
        if t.election_max <= t.election_min {
            return wrong(
                "timeouts.election_max: it must be more than timeouts.election_min, else members \
                 campaign at the same moment",
            );
        }
        if t.idle_writer >= t.busy {
            return wrong(
                "timeouts.idle_writer: it must be less than timeouts.busy, else one idle writer \
                 makes all waiting writers fail",
            );
        }
        if t.idle_writer > t.transaction_max() {
            return wrong(IDLE_WRITER_TOO_LONG);
        }
        Ok(())
    }

    fn check_roles(&self) -> Check {
        let r = &self.roles;
        if r.voters.is_multiple_of(2) {
            return wrong(format!(
                "roles.voters: it must be odd: {} voters tolerate no more failures than {}",
                r.voters,
                r.voters.saturating_sub(1).max(1)
            ));
        }
        if r.offline_after / 2 < self.timeouts.election_max {
            return wrong(
                "roles.offline_after: it must be at least twice timeouts.election_max, else \
                 every election moves roles",
            );
        }
        Ok(())
    }

    fn check_limits(&self) -> Check {
        let l = &self.limits;
        let at_least_1 = [
            ("connections", l.connections),
            ("databases", l.databases),
            ("run_ahead_transactions", l.run_ahead_transactions),
        ];
        if let Some((zero, _)) = at_least_1.iter().find(|(_, value)| *value == 0) {
            return wrong(format!("limits.{zero}: it must be at least 1"));
        }
        if l.connections_per_address > l.connections {
            return wrong(
                "limits.connections_per_address: it must not be more than limits.connections; 0 \
                 means three quarters of that",
            );
        }
        if l.frame_bytes < FRAME_BYTES_MIN || l.frame_bytes > u64::from(u32::MAX) {
            return wrong("limits.frame_bytes: it must be from 64 KiB to less than 4 GiB");
        }
        if l.memory.is_some_and(|bytes| bytes < CLIENTS_MEMORY_BYTES_MIN) {
            return wrong("limits.memory: it must be at least 16 MiB");
        }
        let at_least_1mib = [
            ("run_ahead_bytes", l.run_ahead_bytes),
            ("transaction_bytes", l.transaction_bytes),
            ("overlay_bytes", l.overlay_bytes),
        ];
        for (key, bytes) in at_least_1mib {
            if bytes < 1 << 20 {
                return wrong(format!("limits.{key}: it must be at least 1 MiB"));
            }
        }
        if !(SEGMENT_BYTES_MIN..=LOG_SEGMENT_BYTES).contains(&l.log_segment_bytes) {
            return wrong("limits.log_segment_bytes: it must be from 64 KiB to 16 MiB");
        }
        Ok(())
    }
}

/// True when `text` is a log level (`info`) or a list of `tracing` directives (`info,quire=debug`).
/// Any other single word is refused: `tracing` would read the word as a module's name, and log
/// nothing from all other modules.
fn is_log_level(text: &str) -> bool {
    let word = !text.contains(['=', ',', ':', '[']);
    let level = text.parse::<tracing::level_filters::LevelFilter>().is_ok();
    !text.is_empty() && (level || !word) && tracing_subscriber::EnvFilter::try_new(text).is_ok()
}

/// Checks that `address` has a form to which a node or a client can connect.
fn check_address(key: &str, address: &str) -> Check {
    address::check(address).map_err(|why| ConfigError(format!("{key}: {why}")))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::Config;

    fn error(change: impl FnOnce(&mut Config)) -> String {
        let mut config = Config::default();
        change(&mut config);
        let line = config.validate().unwrap_err().to_string();
        assert!(!line.contains('\n'), "{line}");
        line
    }

    #[test]
    fn defaults_are_valid() {
        Config::default().validate().unwrap();
    }

    #[test]
    fn addresses_that_stay_on_the_machine_need_no_leave() {
        for address in ["127.0.0.2:1", "[::1]:9001", "localhost:9001", "/run/quire.sock", "@q"] {
            Config { address: address.into(), ..Config::default() }.validate().unwrap();
        }
        for address in ["10.0.0.1:9001", "db.example.org:9001"] {
            Config { address: address.into(), insecure: true, ..Config::default() }
                .validate()
                .unwrap();
        }
    }

    /// A node in a container listens on a wildcard address. Other nodes dial its `address`.
    #[test]
    fn a_node_may_listen_elsewhere_than_it_says() {
        for listen in ["0.0.0.0:9001", "[::]:9001", "10.0.0.1:1"] {
            let listen = Some(listen.to_owned());
            Config { listen, insecure: true, ..Config::default() }.validate().unwrap();
        }
        let local = Config { listen: Some("@inside".into()), ..Config::default() };
        local.validate().unwrap();
        assert_eq!(local.listens_at(), "@inside");
        assert_eq!(Config::default().listens_at(), "127.0.0.1:9001");
        assert_eq!(
            error(|c| c.listen = Some("localhost".into())),
            "listen: \"localhost\" has no port: write host:port, the path of a Unix socket, or @name"
        );
    }

    #[test]
    fn addresses_that_are_none() {
        let advice = "write host:port, the path of a Unix socket, or @name";
        for (address, why) in [
            ("", "is not an address"),
            ("a b:1", "is not an address"),
            ("localhost", "has no port"),
            (":9001", "has no host"),
            ("localhost:", "has no valid port"),
            ("localhost:70000", "has no valid port"),
            ("localhost:0", "has port 0, to which nothing can connect"),
            ("@", "has no name"),
        ] {
            let line = error(|c| c.address = address.into());
            assert_eq!(line, format!("address: \"{address}\" {why}: {advice}"));
        }
        assert_eq!(
            error(|c| c.address = "0.0.0.0:9001".into()),
            "address: other nodes cannot connect to 0.0.0.0:9001: write this node's host name or \
             IP address instead"
        );
        assert_eq!(
            error(|c| c.join = vec!["::1:9001".into()]),
            "join: \"::1:9001\" is not clear: put an IPv6 address in brackets, as in [::1]:9001"
        );
    }

    /// Past bug: a line break in a value split the error into two lines.
    #[test]
    fn an_error_has_one_line() {
        let line = error(|c| c.address = "a\nb".into());
        assert!(line.starts_with(r#"address: "a\nb" is not an address"#), "{line}");
    }

    #[test]
    fn founding_and_joining_do_not_go_together() {
        assert_eq!(
            error(|c| {
                c.bootstrap = true;
                c.join = vec!["127.0.0.1:9002".into()];
            }),
            "bootstrap: a node founds a cluster or joins one, not both: drop either bootstrap or \
             join"
        );
        assert_eq!(
            error(|c| {
                c.bootstrap = true;
                c.wait = true;
            }),
            "wait: a node waits to be added, or founds a cluster, or joins one: drop wait, or \
             bootstrap, join and cluster"
        );
        assert_eq!(
            error(|c| c.join = vec![c.address.clone()]),
            "join: 127.0.0.1:9001 is this node's own address: name other members"
        );
    }

    #[test]
    fn timeouts_and_limits_that_would_not_work() {
        assert_eq!(
            error(|c| c.timeouts.idle_writer = Duration::from_secs(5)),
            "timeouts.idle_writer: it must be less than timeouts.busy, else one idle writer makes \
             all waiting writers fail"
        );
        assert_eq!(
            error(|c| c.timeouts.election_max = c.timeouts.election_min),
            "timeouts.election_max: it must be more than timeouts.election_min, else members \
             campaign at the same moment"
        );
        assert_eq!(
            error(|c| c.limits.connections = 0),
            "limits.connections: it must be at least 1"
        );
        assert_eq!(
            error(|c| c.limits.connections_per_address = 1025),
            "limits.connections_per_address: it must not be more than limits.connections; 0 means \
             three quarters of that"
        );
        assert_eq!(
            error(|c| c.limits.overlay_bytes = 7),
            "limits.overlay_bytes: it must be at least 1 MiB"
        );
        assert_eq!(
            error(|c| c.limits.memory = Some(1 << 20)),
            "limits.memory: it must be at least 16 MiB"
        );
        assert_eq!(
            error(|c| c.limits.log_segment_bytes = 17 << 20),
            "limits.log_segment_bytes: it must be from 64 KiB to 16 MiB"
        );
        assert_eq!(
            error(|c| c.roles.voters = 4),
            "roles.voters: it must be odd: 4 voters tolerate no more failures than 3"
        );
        assert_eq!(
            error(|c| c.roles.offline_after = Duration::from_millis(899)),
            "roles.offline_after: it must be at least twice timeouts.election_max, else every \
             election moves roles"
        );
        assert_eq!(
            error(|c| c.log.level = "loud".into()),
            "log.level: \"loud\" is not a level: use error, warn, info, debug or trace, or \
             directives such as info,quire::raft=debug"
        );
    }
}
