//! Tests of the example files, the text form and the checks of a configuration.

use std::path::Path;
use std::time::Duration;

use super::{Config, ConfigError, Override};

mod variants;

fn example(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../config").join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path:?}: {error}"))
}

/// Removes the `#` from every commented key (`#key = value`). Explanations stay comments,
/// because they have a space after the `#`.
fn uncommented(text: &str) -> String {
    let line = |line: &str| match line.strip_prefix('#') {
        Some(key) if key.starts_with(|c: char| c.is_ascii_lowercase()) => key.to_owned(),
        _ => line.to_owned(),
    };
    text.lines().map(line).collect::<Vec<_>>().join("\n")
}

#[test]
fn an_id_has_64_bits_in_each_source() {
    let (largest, dir) = (u64::MAX.to_string(), tempfile::tempdir().unwrap());
    let from = |id: &str| Config::load(None, [("QUIRE_ID".to_owned(), id.to_owned())], &[]);
    let config = from(&largest).unwrap();
    assert_eq!(config.id, Some(u64::MAX));
    std::fs::write(dir.path().join("printed"), config.to_toml()).unwrap();
    assert_eq!(Config::from_file(&dir.path().join("printed")), Ok(config));
    for wrong in ["-1", "one", "18446744073709551616"] {
        assert!(from(wrong).unwrap_err().0.contains("whole number"), "{wrong}");
    }
    let identity = format!("id = {largest}\naddress = \"a:1\"\n");
    std::fs::write(dir.path().join(crate::local::IDENTITY_FILE), identity).unwrap();
    assert_eq!(crate::local::last_address(dir.path()).as_deref(), Some("a:1"));
}

#[test]
fn node_toml_shows_every_key_at_its_default() {
    let text = example("node.toml");
    assert_eq!(toml::from_str::<Config>(&text).unwrap(), Config::default());
    let all: toml::Table = uncommented(&text).parse().unwrap();
    let defaults: toml::Table = Config::default().to_toml().parse().unwrap();
    assert_eq!(all, defaults);
}

#[test]
fn the_example_of_a_cluster_is_one() {
    let config: Config = toml::from_str(&example("cluster.toml")).unwrap();
    config.validate().unwrap();
    assert_eq!(config.cluster.len(), 3);
    assert_eq!(Config { cluster: vec![], ..config }, Config::default());
}

#[test]
fn the_file_of_three_nodes_is_valid_for_each() {
    let shared: Config = toml::from_str(&example("cluster.toml")).unwrap();
    assert_eq!(shared.cluster.len(), 3);
    for address in shared.cluster.clone() {
        Config { address, ..shared.clone() }.validate().unwrap();
    }
}

#[test]
fn printing_and_reading_gives_the_same() {
    let mut config = Config { id: Some(7), join: vec!["a:1".into()], ..Config::default() };
    config.listen = Some("0.0.0.0:1".into());
    config.timeouts.statement = Some(Duration::from_millis(1500));
    config.limits.disk_budget = Some(12_345_678);
    assert_eq!(toml::from_str::<Config>(&config.to_toml()).unwrap(), config);
}

#[test]
fn an_error_is_one_line() {
    let set = Override::parse("timeouts.busy=soon").unwrap();
    let ConfigError(line) = Config::load(None, [], &[set]).unwrap_err();
    assert_eq!(
        line,
        "--set timeouts.busy: \"soon\" is not a duration: write one such as 500ms or 5s"
    );
}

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
        Config { address: address.into(), insecure: true, ..Config::default() }.validate().unwrap();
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
    assert_eq!(error(|c| c.limits.connections = 0), "limits.connections: it must be at least 1");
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
