//! Programs that were built for dqlite run on Quire's library. Only `LD_LIBRARY_PATH` differs.

mod advice;
mod app;
mod emptied;
mod host;
mod moving;
mod needs;

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use cluster_tests::raw::Raw;
use cluster_tests::tools::libdqlite;
use quire_client::{Dial as _, PlainDial};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

const CLIENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients");

/// Returns the output of a command that must succeed.
fn output_of(command: &mut Command) -> Result<String> {
    let output = command.stdin(Stdio::null()).output()?;
    let [out, error] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    ensure!(output.status.success(), "{command:?}: {}\n{out}{error}", output.status);
    Ok(out.into_owned())
}

/// A program has its own SQLite, which must not be mixed with the library's.
#[test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
fn the_library_exports_the_names_of_its_header_and_no_other() -> Result<()> {
    let prefix = libdqlite()?;
    let [library, header] = ["lib/libdqlite.so.0", "include/dqlite.h"].map(|it| prefix.join(it));
    let symbols = |which| output_of(Command::new("nm").args(["-Dj", which]).arg(&library));
    let header = std::fs::read_to_string(header)?;
    let declared = header.split([' ', '*', '\n']).filter_map(|word| word.split_once('('));
    let declared = declared
        .map(|(name, _)| name)
        .filter(|name| name.starts_with("dqlite_") && !name.ends_with(')'));
    let declared: BTreeSet<&str> = declared.chain(["dqlite_version_string"]).collect();
    assert_eq!(symbols("--defined-only")?.lines().collect::<BTreeSet<_>>(), declared);
    ensure!(!symbols("--undefined-only")?.contains("sqlite"));
    ensure!(
        output_of(Command::new("readelf").arg("-d").arg(&library))?.contains("[libdqlite.so.0]")
    );
    Ok(())
}

/// An abstract socket has no file's permissions, so every local user could reach the database.
#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn a_c_program_runs_a_node_that_only_its_control_socket_opens_to_others() -> Result<()> {
    let (prefix, dir) = (libdqlite()?, tempfile::tempdir()?);
    let [program, data, control] = ["node", "data", "control"].map(|name| dir.path().join(name));
    let compile = "cc -Wall -Wextra -Werror \"$0\" -o \"$1\" $(pkg-config --cflags --libs dqlite)";
    let mut shell = Command::new("sh");
    shell.args(["-c", compile, &format!("{CLIENTS}/c/node.c")]).arg(&program);
    output_of(shell.env("PKG_CONFIG_PATH", prefix.join("lib/pkgconfig")))?;
    std::fs::create_dir(&data)?;
    let mut node = Command::new(program);
    node.arg(&data).env("LD_LIBRARY_PATH", prefix.join("lib")).env("QUIRE_CONTROL", &control);
    // It ends with its input.
    let mut node = node.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let name = BufReader::new(node.stdout.take().context("its output")?).lines().next();
    let name = name.context("the program has failed")??;

    let quire = |words: &[&str]| {
        let mut command = Command::new(cluster_tests::program()?);
        output_of(command.args(words).env("QUIRE_CONTROL", &control).current_dir(dir.path()))
    };
    let count = "CREATE TABLE t AS SELECT 41 + 1 AS x; SELECT x FROM t";
    quire(&["database", "create", "shop"])?;
    ensure!(quire(&["sql", "shop", count])?.contains("42"));
    ensure!(quire(&["cluster", "list"])?.contains(&u64::MAX.to_string()));
    quire(&["health", "--timeout", "30s"])?;
    quire(&["backup", "shop", "shop.backup"])?;
    let schedule = ["backup", "schedule", "add", "shop", "--every", "1h", "--keep", "1"];
    let refused = quire(&[&schedule[..], &[&dir.path().join("all").to_string_lossy()]].concat());
    ensure!(format!("{refused:?}").contains("runs no schedules"), "{refused:?}");

    let mut stranger = PlainDial.dial(&name).await?;
    let _ = stranger.write_all(&1_u64.to_le_bytes()).await;
    ensure!(
        !matches!(stranger.read(&mut [0]).await, Ok(1)) && Raw::open(&name, "shop").await.is_err()
    );
    drop(node.stdin.take());
    ensure!(node.wait()?.success() && !control.join("control.sock").exists());
    Ok(())
}

fn run_lxd(scenario: &str) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut script = Command::new(format!("{CLIENTS}/lxd/cluster.sh"));
    script.arg(scenario).arg(dir.path()).arg(libdqlite()?.join("lib"));
    output_of(script.arg(cluster_tests::program()?)).map(drop)
}

#[test]
#[ignore = "long"]
fn three_lxds_are_a_cluster() -> Result<()> {
    run_lxd("cluster")
}

#[test]
#[ignore = "long"]
fn three_lxds_move_in_and_out() -> Result<()> {
    run_lxd("moving")
}
