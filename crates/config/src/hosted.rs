//! The settings of a node in libdqlite. The host program sets them, and the environment overrides
//! them.
//!
//! *Invariant*: no variable changes what the host program decides: the node's directory, id and
//! addresses, its cluster, and who may connect.

use toml::Table;

use super::layers::{from_environment, merge_into};
use super::variables::key_of;
use super::{Config, ConfigError, MemberSettings};

/// The sections that the environment may change.
const SECTIONS: [&str; 5] = ["limits.", "log.", "member.", "roles.", "timeouts."];

impl Config {
    /// Applies the `QUIRE_` variables to the settings of a hosted node, and checks the result.
    /// Returns the names of the variables that have no effect there.
    ///
    /// # Errors
    ///
    /// A key of a section is unknown, or a value is wrong. The message has one line.
    #[doc(hidden)]
    pub fn apply_hosted_environment(
        &mut self,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Vec<String>, ConfigError> {
        let (mut variables, mut ignored) = (Vec::new(), Vec::new());
        for (name, text) in environment {
            if name == "QUIRE_CONFIG" {
                // A user who names a file expects its settings, but the library reads none.
                ignored.push(name);
                continue;
            }
            let Some(key) = key_of(&name) else { continue };
            if SECTIONS.iter().any(|section| key.starts_with(section)) {
                variables.push((name, text));
            } else {
                ignored.push(name);
            }
        }
        let values = from_environment(variables)?;
        let given: Vec<String> = values.iter().map(|value| value.key.clone()).collect();
        let is_given = |key: &str| given.iter().any(|given| given == key);

        // TOML cannot hold every path or failure domain of a host program, so these stay out of the
        // table.
        let mut sections = Config {
            member: MemberSettings { failure_domain: 0, ..self.member.clone() },
            roles: self.roles.clone(),
            timeouts: self.timeouts.clone(),
            limits: self.limits.clone(),
            log: self.log.clone(),
            ..Config::default()
        };
        if is_given("timeouts.transaction") {
            // libdqlite's default `idle_writer` is unlimited, and would override the new limit.
            sections.timeouts.idle_writer = std::time::Duration::ZERO;
        }
        let table = Table::try_from(sections).map_err(|error| ConfigError(error.to_string()))?;
        let Config { mut member, roles, mut timeouts, mut limits, log, .. } =
            merge_into(table, values)?;

        if !is_given("member.failure_domain") {
            member.failure_domain = self.member.failure_domain;
        }
        if !is_given("timeouts.idle_writer") {
            timeouts.idle_writer = self.timeouts.idle_writer.min(timeouts.transaction);
        }
        if !is_given("limits.connections_per_address") {
            // The clients of a host program all come from one address: its own.
            limits.connections_per_address = limits.connections;
        }
        *self = Config { member, roles, timeouts, limits, log, ..self.clone() };

        self.check_timeouts()?;
        self.check_limits()?;
        self.check_roles()?;
        self.check_member()?;
        self.check_log()?;
        Ok(ignored)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::Hosted;

    const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

    /// Has values that `quire serve` would refuse, and that TOML cannot hold.
    fn of_host() -> Config {
        let mut config = Config {
            id: Some(u64::MAX),
            address: "1".to_owned(),
            hosted: Some(Hosted::default()),
            ..Config::default()
        };
        config.member.failure_domain = u64::MAX;
        config.timeouts.busy = Duration::ZERO;
        config.timeouts.idle_writer = YEAR;
        config.timeouts.transaction = YEAR;
        config.limits.connections_per_address = config.limits.connections;
        config
    }

    fn with(variables: &[(&str, &str)]) -> Result<(Config, Vec<String>), ConfigError> {
        let mut config = of_host();
        let variables = variables.iter().map(|(name, text)| (name.to_string(), text.to_string()));
        let ignored = config.apply_hosted_environment(variables)?;
        Ok((config, ignored))
    }

    #[test]
    fn what_the_host_decides_stays() {
        let variables = [("QUIRE_ADDRESS", "a:1"), ("QUIRE_CONTROL", "/run"), ("PATH", "/bin")];
        assert_eq!(with(&variables), Ok((of_host(), vec!["QUIRE_ADDRESS".to_owned()])));
    }

    #[test]
    fn a_file_of_settings_is_named_as_ignored() {
        let variables = [("QUIRE_CONFIG", "/etc/quire.toml")];
        assert_eq!(with(&variables), Ok((of_host(), vec!["QUIRE_CONFIG".to_owned()])));
    }

    #[test]
    fn a_limit_takes_the_one_that_depends_on_it_along() {
        let variables =
            [("QUIRE_TIMEOUTS__TRANSACTION", "30s"), ("QUIRE_LIMITS__CONNECTIONS", "9")];
        let (config, _) = with(&variables).unwrap();
        assert_eq!(config.timeouts.transaction_max(), Duration::from_secs(30));
        assert_eq!(config.limits.connections_per_address, 9);
    }

    #[test]
    fn a_wrong_variable_is_refused_by_its_name() {
        for (name, text, said) in [
            ("QUIRE_LIMITS__DATABASE", "5", "the nearest known one is \"limits.databases\""),
            ("QUIRE_LIMITS__DATABASES", "many", "QUIRE_LIMITS__DATABASES: \"many\" is not"),
            ("QUIRE_LIMITS__DATABASES", "0", "limits.databases: it must be at least 1"),
            ("QUIRE_TIMEOUTS__HEARTBEAT", "1s", "at least twice timeouts.heartbeat"),
            ("QUIRE_LOG__LEVEL", "loud", "is not a level"),
        ] {
            let error = with(&[(name, text)]).unwrap_err().0;
            assert!(error.contains(said), "{error}");
        }
    }
}
