//! The checks of a [`Config`]. Each error names the key, the reason, and how to fix it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quire_base::{DatabaseName, address, limits};

use super::{Config, ConfigError};

/// Smallest `limits.frame_bytes`. A client may send frames of this size even before it opens a
/// database.
const FRAME_BYTES_MIN: u64 = limits::FRAME_BYTES_BEFORE_OPEN_MAX as u64;

const SEGMENT_BYTES_MIN: u64 = 64 << 10;

pub(crate) const IDLE_WRITER_TOO_LONG: &str =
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
        self.check_paths()?;
        self.check_tls()?;
        self.check_origins()?;
        self.check_timeouts()?;
        self.check_limits()?;
        self.check_roles()?;
        self.check_schema()?;
        self.check_member()?;
        self.check_log()
    }

    pub(crate) fn check_member(&self) -> Check {
        if self.member.trust_copy && self.member.wait_for_voters {
            return wrong(
                "member.trust_copy: a node trusts a copy or waits for all voters, not both: drop \
                 either member.trust_copy or member.wait_for_voters",
            );
        }
        Ok(())
    }

    pub(crate) fn check_log(&self) -> Check {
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
        // All nodes may share one list, so it is an error only if it has no other address.
        if !self.join.is_empty() && self.join.iter().all(|address| *address == self.address) {
            return wrong(format!(
                "join: {} is this node's own address: name other members",
                self.address
            ));
        }
        Ok(())
    }

    /// Refuses a path with `~` or a variable, unless a folder has that name: it may hold data.
    fn check_paths(&self) -> Check {
        for (key, path) in [
            ("data_dir", Some(&self.data_dir)),
            ("schema.dir", self.schema.dir.as_ref()),
            ("secret_file", self.secret_file.as_ref()),
            ("invite_file", self.invite_file.as_ref()),
            ("cert_file", self.cert_file.as_ref()),
            ("key_file", self.key_file.as_ref()),
            ("trusted_ca_file", self.trusted_ca_file.as_ref()),
            ("peer_cert_file", self.peer_cert_file.as_ref()),
            ("peer_key_file", self.peer_key_file.as_ref()),
            ("peer_trusted_ca_file", self.peer_trusted_ca_file.as_ref()),
        ] {
            if let Some(part) = path.and_then(|path| unexpanded_part(path)) {
                return wrong(format!("{key}: only a shell expands {part}: write the whole path"));
            }
            // A shell keeps the CR of each line when it reads variables from a file of Windows.
            if path.is_some_and(|path| path.to_string_lossy().ends_with('\r') && !path.exists()) {
                return wrong(format!("{key}: the path ends with a CR: save its source with LF"));
            }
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
        if self.cert_only_for_browsers && self.cert_file.is_none() {
            return wrong("cert_only_for_browsers: set cert_file and key_file too");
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

    /// A browser sends an origin in one form only, so any other form would never match.
    fn check_origins(&self) -> Check {
        let is_origin = |origin: &str| {
            origin.split_once("://").is_some_and(|(scheme, host)| {
                let default_port = if scheme == "http" { ":80" } else { ":443" };
                !scheme.is_empty()
                    && !host.is_empty()
                    && !host.ends_with(default_port)
                    && host.bytes().all(|it| it.is_ascii_alphanumeric() || b".-_:[]".contains(&it))
            })
        };
        match self.cors_origins.iter().find(|origin| *origin != "*" && !is_origin(origin)) {
            Some(origin) => wrong(format!(
                "cors_origins: \"{origin}\" is no origin: write it like https://shop.example or \
                 http://localhost:5173, without a path or a default port"
            )),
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

    pub(crate) fn check_timeouts(&self) -> Check {
        let t = &self.timeouts;
        let at_least_1ms = [
            ("heartbeat", t.heartbeat),
            // libdqlite's host program may ask for dqlite's default, which is not to wait at all.
            ("busy", if self.hosted.is_some() { Duration::MAX } else { t.busy }),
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
        // In libdqlite, as in dqlite, writers give up before an idle transaction is ended.
        if t.idle_writer >= t.busy && self.hosted.is_none() {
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

    pub(crate) fn check_roles(&self) -> Check {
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

    pub(crate) fn check_limits(&self) -> Check {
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
        if l.memory.is_some_and(|bytes| bytes < limits::CLIENTS_MEMORY_BYTES_MIN) {
            return wrong("limits.memory: it must be at least 16 MiB");
        }
        let at_least_1mib =
            [("run_ahead_bytes", l.run_ahead_bytes), ("transaction_bytes", l.transaction_bytes)];
        for (key, bytes) in at_least_1mib {
            if bytes < 1 << 20 {
                return wrong(format!("limits.{key}: it must be at least 1 MiB"));
            }
        }
        if (1..1 << 20).contains(&l.overlay_bytes) {
            return wrong("limits.overlay_bytes: it must be at least 1 MiB");
        }
        if !(SEGMENT_BYTES_MIN..=limits::LOG_SEGMENT_BYTES).contains(&l.log_segment_bytes) {
            return wrong("limits.log_segment_bytes: it must be from 64 KiB to 16 MiB");
        }
        Ok(())
    }
}

/// Returns the first part of `path` that only a shell would expand, unless it exists literally.
fn unexpanded_part(path: &Path) -> Option<&str> {
    let mut walked = PathBuf::new();
    for part in path {
        let is_first = walked.as_os_str().is_empty();
        walked.push(part);

        let part = part.to_str().unwrap_or_default();
        let is_home = is_first && part.starts_with('~');
        let is_of_windows = part.len() > 2 && part.starts_with('%') && part.ends_with('%');
        let begins_name = |c: char| c.is_ascii_alphabetic() || "_{(".contains(c);
        let has_variable = part.split('$').skip(1).any(|rest| rest.starts_with(begins_name));
        if (is_home || is_of_windows || has_variable) && !walked.exists() {
            return Some(part);
        }
    }
    None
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
