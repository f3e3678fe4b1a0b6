//! Wrong input to the commands: one line on stderr, exit code 2, and no file written. The
//! modules try the commands on clusters.

pub mod absent;
mod files;
mod times;

use std::net::TcpListener;
use std::process::{Command, Output};

use cluster_tests::program;

fn quire(dir: &std::path::Path, arguments: &[&str]) -> Output {
    let mut command = Command::new(program().unwrap());
    command.current_dir(dir).args(arguments);
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("QUIRE_") {
            command.env_remove(name);
        }
    }
    command.output().unwrap()
}

/// Asserts that a command fails with exactly `line` and writes no file.
fn refused(arguments: &[&str], line: &str) {
    let dir = tempfile::tempdir().unwrap();
    let output = quire(dir.path(), arguments);
    assert_eq!(String::from_utf8_lossy(&output.stderr), format!("quire: {line}\n"));
    assert_eq!(output.status.code(), Some(2), "{arguments:?}");
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0, "{arguments:?} wrote something");
}

#[test]
fn wrong_flags_and_values() {
    refused(&["serve", "--bogus"], "unexpected argument '--bogus' found");
    refused(
        &["serve", "--set", "timeouts.bussy=1s"],
        "--set timeouts.bussy: unknown key \"timeouts.bussy\": the nearest known one is \
         \"timeouts.busy\"",
    );
    refused(
        &["serve", "--config", "absent.toml"],
        "absent.toml: cannot read the configuration file: No such file or directory (os error 2)",
    );
    refused(
        &["serve", "--address", "192.0.2.1:9001"],
        "address: 192.0.2.1:9001 is not a loopback address, so this node needs TLS: give all \
         members the same --secret-file (`quire cert secret FILE` makes one), or allow plain text \
         on the network with --insecure (insecure = true)",
    );
    refused(
        &["serve", "--bootstrap", "--join", "127.0.0.1:1"],
        "bootstrap: a node founds a cluster or joins one, not both: drop either bootstrap or join",
    );
}

#[test]
fn a_cluster_on_ports_in_use() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    refused(
        &["up", "--nodes", "1", "--port", &port],
        &format!(
            "port {port} of 127.0.0.1 is in use: choose others with --port (1 in a row are \
             needed), or stop what uses it"
        ),
    );
}

#[test]
fn a_node_on_an_address_in_use() {
    let dir = tempfile::tempdir().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let output = quire(dir.path(), &["serve", "--bootstrap", "--address", &address]);
    let stderr = String::from_utf8_lossy(&output.stderr);
    let lines: Vec<&str> = stderr.lines().filter(|line| line.starts_with("quire: ")).collect();
    assert_eq!(output.status.code(), Some(2), "{stderr}");
    assert!(lines.len() == 1 && lines[0].contains(&address), "{stderr}");
    assert!(lines[0].ends_with("choose another with --address"), "{stderr}");
    // If the address in use comes from `--listen`, the advice names that option.
    let output = quire(dir.path(), &["serve", "--bootstrap", "--listen", &address]);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{stderr}");
    assert!(stderr.contains(&format!("quire: listen {address}")), "{stderr}");
    assert!(stderr.trim_end().ends_with("choose another with --listen"), "{stderr}");
    assert!(!dir.path().join("data").exists(), "something was written");
}

#[test]
fn a_new_directory_without_a_word_on_what_it_is_for() {
    refused(
        &["serve", "--address", "127.0.0.1:65001"],
        "the data directory is new: name the nodes of its cluster with --cluster A,B,C (the same \
         on each), or use --join ADDRESS to join one, --bootstrap to found one alone, or --wait to \
         be added to one",
    );
}

/// A node must not remove an ordinary file at the path of its Unix socket.
#[test]
fn a_file_at_the_address_is_kept() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("notes");
    std::fs::write(&file, "mine").unwrap();
    let arguments = ["serve", "--bootstrap", "--dir", "data", "--address", file.to_str().unwrap()];
    assert!(!quire(dir.path(), &arguments).status.success());
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "mine");
}

/// The output goes to a full disk. With exit code 0, a new token could be lost unnoticed.
#[test]
fn lost_output_is_a_failure() {
    for arguments in [["completions", "bash"], ["config", "print"]] {
        let full = std::fs::File::create("/dev/full").unwrap();
        let mut command = Command::new(program().unwrap());
        let output = command.env_clear().args(arguments).stdout(full).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(said.contains("cannot write its output: No space left"), "{arguments:?}: {said}");
        assert_eq!(output.status.code(), Some(1));
    }
}
