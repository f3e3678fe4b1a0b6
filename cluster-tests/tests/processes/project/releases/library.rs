//! A program such as LXD has run on the `libdqlite.so.0` of a release, and then gets today's. It
//! must find each symbol, and its members must come back as the same cluster, with all rows.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use cluster_tests::tools::libdqlite;
use cluster_tests::{free_ports, wait_for};
use tokio::process::Child;

use super::{files, manual, quire, script, stdout, unpack};

const STOCK: &str = "SELECT count(*), sum(n) FROM stock";

#[test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
fn the_library_keeps_its_symbols() -> Result<()> {
    let library = libdqlite()?.join("lib/libdqlite.so.0");
    let listed = stdout(Command::new("nm").args(["-Dj", "--defined-only"]).arg(library))?;
    let exported: BTreeSet<&str> = listed.lines().collect();

    let file = manual().join("symbols.txt");
    let recorded = std::fs::read_to_string(&file)?;
    let recorded: BTreeSet<&str> = recorded.lines().collect();
    ensure!(recorded.contains("dqlite_node_create"), "{file:?} lists no library");
    let lost = &recorded - &exported;
    ensure!(lost.is_empty(), "{file:?}: {lost:?} are gone");
    Ok(())
}

/// Builds `releases/host.c`, and starts it on each of the three directories in `dir`.
fn start_hosts(dir: &Path) -> Result<Vec<Child>> {
    let prefix = libdqlite()?;
    let program = dir.join("host");
    let mut compiler = Command::new("cc");
    compiler.arg(script("host.c")).arg("-I").arg(prefix.join("include"));
    stdout(compiler.arg(prefix.join("lib/libdqlite.so.0")).arg("-o").arg(&program))?;

    let ports: Vec<String> = free_ports(3)?.iter().map(u16::to_string).collect();
    let mut hosts = Vec::new();
    for id in 1..=3 {
        let mut host = tokio::process::Command::new(&program);
        host.arg(dir.join(format!("host{id}"))).arg(id.to_string()).args(&ports);
        host.env_clear().env("LD_LIBRARY_PATH", prefix.join("lib"));
        host.env("QUIRE_CONTROL", dir.join(format!("control{id}")));
        hosts.push(host.stdin(Stdio::piped()).kill_on_drop(true).spawn()?);
    }
    Ok(hosts)
}

/// Runs a command through the control socket of host `id`.
fn ask(dir: &Path, id: usize, words: &[&str]) -> Result<String> {
    stdout(quire()?.env("QUIRE_CONTROL", dir.join(format!("control{id}"))).args(words))
}

#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn the_directories_of_three_killed_hosts_open_whole() -> Result<()> {
    for archive in files("library.tar.gz")? {
        let expected = std::fs::read_to_string(archive.with_file_name("library.csv"))?;
        let unpacked = unpack(&archive)?;
        let dir = unpacked.path();
        let hosts = start_hosts(dir)?;
        for id in 1..=3 {
            wait_for("a healthy host", async || Ok(ask(dir, id, &["health"]).ok())).await?;
        }

        let members = ask(dir, 1, &["cluster", "list"])?;
        assert_eq!(members.matches(" voter ").count(), 3, "{members}");
        let rows = ask(dir, 1, &["sql", "depot", "--mode", "csv", STOCK])?;
        assert_eq!(rows.replace('\r', ""), expected);

        // Each member must get this write, and then have the same pages as the others.
        ask(dir, 2, &["sql", "depot", "INSERT INTO stock(n) VALUES(-1)"])?;
        let find = "SELECT n FROM stock WHERE n < 0";
        for id in 1..=3 {
            let read = ["sql", "depot", "--read", "local", "--mode", "csv", find];
            let has_row = async || Ok(ask(dir, id, &read)?.contains("-1").then_some(()));
            wait_for("the row on each member", has_row).await?;
        }
        ask(dir, 3, &["digest", "depot", "--deep"])?;

        for mut host in hosts {
            // This closes the input, at which the host stops its node.
            ensure!(host.wait().await?.success(), "a host has not stopped cleanly");
        }
    }
    Ok(())
}
