//! `quire up`: runs a whole cluster on this machine until Ctrl-C.
//!
//! The cluster's directory (`--dir`) has a data directory for each node (`1`, `2` and so on) and
//! the file `up.toml`. That file has the number of nodes and the first port. The file is locked
//! while the cluster runs.
//!
//! *Invariant*: nothing is written or removed before the directory and the ports have been checked.
//! Files are removed only from a directory that has `up.toml`.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use clap::Args;
use rustix::process::{Pid, test_kill_process};
use serde::{Deserialize, Serialize};

use quire_disk::{create_private_dir, if_found};

use super::local::{self, LocalCluster};
use super::ports;
use super::signals::StopSignals;
use crate::args::LogArgs;
use crate::process::{CommandError, block_on_detached, say};

const LAYOUT_FILE: &str = "up.toml";

/// Number of the directory format that this build reads and writes. Stored in `up.toml`.
const FORMAT: u32 = 1;

const NODES_DEFAULT: u16 = 3;
const PORT_DEFAULT: u16 = 9001;

/// Time limit for old nodes to stop after their `quire up` was killed.
const ORPHANS_MAX: Duration = Duration::from_secs(12);

#[derive(Clone, Debug, Default, Args)]
pub struct UpArgs {
    /// Number of nodes [default: 3, or as many as the directory has]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=15))]
    nodes: Option<u16>,
    /// Port of the first node; the others use the next ones [default: 9001, or the directory's]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    port: Option<u16>,
    /// Directory for all data
    #[arg(long, default_value = "quire-data")]
    dir: PathBuf,
    /// Remove the directory first, and start an empty cluster
    #[arg(long)]
    fresh: bool,
    /// Configuration key for all nodes, such as timeouts.busy=2s; may be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct UpLayout {
    format: u32,
    nodes: u16,
    port: u16,
}

pub fn run(args: &UpArgs, log: &LogArgs) -> Result<(), CommandError> {
    local::check_settings(&args.set, log)?;
    let before = read_layout(&args.dir)?;
    let layout = choose_layout(args, before.as_ref().map(|(layout, _)| *layout))?;
    if let Some((layout, _lock)) = &before {
        wait_for_orphans(&args.dir, *layout);
    }
    ports::check(layout.port, layout.nodes)?;
    let _lock = prepare(args, layout, before.map(|(_, lock)| lock))?;

    let addresses: Vec<String> =
        (0..layout.nodes).map(|n| format!("{}:{}", ports::HOST, layout.port + n)).collect();
    let flags = log.serve_flags(&args.set);
    block_on_detached(run_cluster(&args.dir, &addresses, &flags))?
}

async fn run_cluster(
    dir: &Path,
    addresses: &[String],
    flags: &[String],
) -> Result<(), CommandError> {
    let mut stop = StopSignals::listen(false)?;
    for (id, address) in (1..).zip(addresses) {
        say(format_args!("node {id}  {address}  {}", dir.join(format!("{id}")).display()));
    }
    let mut cluster = LocalCluster::start(local::plan(dir, addresses, flags))?;
    let outcome = tokio::select! {
        why = stop.requested() => Ok(why),
        error = watch(&mut cluster, addresses) => Err(error),
    };
    if let Ok(why) = outcome {
        say(format_args!("{why}: stopping {} nodes", addresses.len()));
    }
    tokio::select! {
        () = cluster.stop() => {}
        // Dropping the cluster kills the nodes that have not stopped yet.
        () = stop.second_signal() => return Err(anyhow!("ended at once by a second signal").into()),
    }
    outcome?;
    say(format_args!(
        "stopped; `{} up` starts the cluster again with the data in {}",
        program(),
        dir.display()
    ));
    Ok(())
}

/// Prints the leader once there is one. Returns only when the cluster cannot be kept running.
async fn watch(cluster: &mut LocalCluster, addresses: &[String]) -> anyhow::Error {
    tokio::select! {
        leader = local::leader(addresses) => {
            say(format_args!("leader  {} (node {})", leader.address, leader.id));
            say(how_to_connect(addresses));
        }
        error = cluster.wait_until_broken() => return error,
    }
    cluster.wait_until_broken().await
}

fn how_to_connect(addresses: &[String]) -> String {
    let list = addresses.join(",");
    let default = format!("{}:{PORT_DEFAULT}", ports::HOST);
    let server =
        if addresses.contains(&default) { String::new() } else { format!("--server {list} ") };
    let quoted: Vec<String> = addresses.iter().map(|address| format!("\"{address}\"")).collect();
    format!(
        "\nA shell on the database `shop`:  {} sql {server}--create shop\n\
         A client of the dqlite protocol:  {}\n\
         The console, for a browser:  http://{}/console\n\
         Ctrl-C stops the cluster; its data stays.",
        program(),
        quoted.join(", "),
        addresses.first().unwrap_or(&default),
    )
}

fn program() -> String {
    std::env::args().next().unwrap_or_else(|| "quire".to_owned())
}

/// Reads and locks `up.toml`. Returns `None` if the directory is empty or missing.
fn read_layout(dir: &Path) -> Result<Option<(UpLayout, File)>, CommandError> {
    let name = dir.display();
    let path = dir.join(LAYOUT_FILE);
    let unusable = |error: std::io::Error| {
        let advice = "choose another directory with --dir";
        CommandError::Usage(format!("{name} cannot be used ({error}): {advice}"))
    };
    let text = match quire_base::text::read_lines(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            return if is_empty(dir).map_err(unusable)? {
                Ok(None)
            } else {
                Err(CommandError::Usage(format!(
                    "{name} is not empty and not a directory of `quire up` (it has no {LAYOUT_FILE}): \
                     choose another with --dir"
                )))
            };
        }
        Err(error) if error.kind() == std::io::ErrorKind::InvalidData => {
            return Err(CommandError::Usage(format!("{}: {error}", path.display())));
        }
        Err(error) => return Err(unusable(error)),
    };

    // The format is read first, because a newer file may have other keys.
    let damaged = |error: toml::de::Error| {
        let why = error.message().trim_end().replace('\n', " ");
        CommandError::Usage(format!(
            "{}: {why}: fix the file, or choose another --dir",
            path.display()
        ))
    };
    let format = text.parse::<toml::Table>().map_err(damaged)?;
    let format = format.get("format").and_then(toml::Value::as_integer).unwrap_or_default();
    if format > i64::from(FORMAT) {
        return Err(CommandError::Usage(format!(
            "{name} was written by a newer version of quire (format {format}, this one knows \
             {FORMAT}): use that version, or another --dir"
        )));
    }
    let layout: UpLayout = toml::from_str(&text).map_err(damaged)?;
    let lock = lock(&path, dir)?;
    Ok(Some((layout, lock)))
}

fn is_empty(dir: &Path) -> std::io::Result<bool> {
    Ok(if_found(std::fs::read_dir(dir))?.is_none_or(|mut entries| entries.next().is_none()))
}

fn lock(path: &Path, dir: &Path) -> Result<File, CommandError> {
    let file = File::open(path).with_context(|| path.display().to_string())?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(CommandError::Usage(format!(
            "another `quire up` runs in {}: stop it, or choose another directory with --dir",
            dir.display()
        ))),
        Err(TryLockError::Error(error)) => {
            Err(anyhow!("cannot lock {}: {error}", path.display()).into())
        }
    }
}

/// Takes the number of nodes and the first port from the arguments, the directory or the defaults.
fn choose_layout(args: &UpArgs, before: Option<UpLayout>) -> Result<UpLayout, CommandError> {
    let dir = args.dir.display();
    let kept = before.filter(|_| !args.fresh);
    let layout = UpLayout {
        format: FORMAT,
        nodes: args.nodes.or(kept.map(|layout| layout.nodes)).unwrap_or(NODES_DEFAULT),
        port: args.port.or(kept.map(|layout| layout.port)).unwrap_or(PORT_DEFAULT),
    };
    let Some(kept) = kept else { return Ok(layout) };
    if layout.nodes != kept.nodes {
        return Err(CommandError::Usage(format!(
            "{dir} holds a cluster of {} nodes, not {}: use --nodes {}, another --dir, or --fresh \
             to remove it and start an empty cluster",
            kept.nodes, layout.nodes, kept.nodes
        )));
    }
    if layout.port != kept.port {
        return Err(CommandError::Usage(format!(
            "the nodes of {dir} have their addresses from port {} upward: use --port {}, another \
             --dir, or --fresh to remove it and start an empty cluster",
            kept.port, kept.port
        )));
    }
    Ok(layout)
}

/// Waits until the nodes of an earlier `quire up` have stopped. If that command was killed, its
/// nodes stop by themselves, but they may still hold their ports for a while.
fn wait_for_orphans(dir: &Path, layout: UpLayout) {
    let deadline = Instant::now() + ORPHANS_MAX;
    let alive = |id: u16| {
        let path = dir.join(id.to_string()).join("node.pid");
        let pid = std::fs::read_to_string(path).ok().and_then(|text| text.trim().parse().ok());
        pid.and_then(Pid::from_raw).is_some_and(|pid| test_kill_process(pid).is_ok())
            && ports::check(layout.port + (id - 1), 1).is_err()
    };
    while (1..=layout.nodes).any(alive) && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Prepares the directory. Removes the old content for `--fresh`, and creates a missing directory.
fn prepare(
    args: &UpArgs,
    layout: UpLayout,
    lock_before: Option<File>,
) -> Result<File, CommandError> {
    if let Some(lock) = lock_before {
        if !args.fresh {
            return Ok(lock);
        }
        // `--fresh` deletes the old cluster. The lock proves that the directory is one of `quire
        // up`, and that no other `quire up` runs there. `up.toml` stays until it is replaced below,
        // so that after a crash here the next `quire up` still recognizes the directory.
        for entry in std::fs::read_dir(&args.dir).with_context(|| format!("{:?}", args.dir))? {
            let path = entry.context("cannot read the directory")?.path();
            if path.file_name().is_some_and(|name| name != LAYOUT_FILE) {
                remove(&path).with_context(|| format!("cannot remove {}", path.display()))?;
            }
        }
    }

    let path = args.dir.join(LAYOUT_FILE);
    let at = || format!("cannot write {}", path.display());
    create_private_dir(&args.dir).with_context(at)?;
    let text = toml::to_string(&layout).with_context(at)?;
    let new = args.dir.join("up.toml.new");
    std::fs::write(&new, format!("# What this directory holds; written by `quire up`.\n{text}"))
        .and_then(|()| std::fs::rename(&new, &path))
        .with_context(at)?;
    lock(&path, &args.dir)
}

fn remove(path: &Path) -> std::io::Result<()> {
    if std::fs::symlink_metadata(path)?.is_dir() {
        std::fs::remove_dir_all(path)
    } else {
        std::fs::remove_file(path)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{
        CommandError, FORMAT, LAYOUT_FILE, UpArgs, UpLayout, choose_layout, how_to_connect,
        prepare, read_layout,
    };

    fn args(dir: &Path) -> UpArgs {
        UpArgs { dir: dir.to_owned(), ..UpArgs::default() }
    }

    fn usage<T>(outcome: Result<T, CommandError>) -> String {
        match outcome {
            Err(CommandError::Usage(line)) => line,
            _ => panic!("not refused"),
        }
    }

    /// Runs the part of `up` that concerns the directory.
    fn up(args: &UpArgs) -> Result<UpLayout, CommandError> {
        let before = read_layout(&args.dir)?;
        let layout = choose_layout(args, before.as_ref().map(|(layout, _)| *layout))?;
        prepare(args, layout, before.map(|(_, lock)| lock))?;
        Ok(layout)
    }

    #[test]
    fn a_directory_is_resumed_as_it_is() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("d");
        let first = UpArgs { nodes: Some(5), port: Some(7000), ..args(&dir) };
        assert_eq!(up(&first).unwrap(), UpLayout { format: FORMAT, nodes: 5, port: 7000 });
        assert_eq!(up(&args(&dir)).unwrap(), UpLayout { format: FORMAT, nodes: 5, port: 7000 });
        let d = dir.display();
        assert_eq!(
            usage(up(&UpArgs { nodes: Some(3), ..args(&dir) })),
            format!(
                "{d} holds a cluster of 5 nodes, not 3: use --nodes 5, another --dir, or --fresh \
                 to remove it and start an empty cluster"
            )
        );
        assert_eq!(
            usage(up(&UpArgs { port: Some(9001), ..args(&dir) })),
            format!(
                "the nodes of {d} have their addresses from port 7000 upward: use --port 7000, \
                 another --dir, or --fresh to remove it and start an empty cluster"
            )
        );
    }

    #[test]
    fn fresh_removes_only_what_up_made() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("d");
        up(&args(&dir)).unwrap();
        std::fs::create_dir_all(dir.join("1/databases")).unwrap();
        std::fs::write(dir.join("1/databases/shop.db"), "x").unwrap();
        let fresh = UpArgs { fresh: true, nodes: Some(1), ..args(&dir) };
        assert_eq!(up(&fresh).unwrap().nodes, 1);
        assert!(!dir.join("1").exists());

        let other = temp.path().join("other");
        std::fs::create_dir(&other).unwrap();
        std::fs::write(other.join("thesis.txt"), "x").unwrap();
        assert_eq!(
            usage(up(&UpArgs { fresh: true, ..args(&other) })),
            format!(
                "{} is not empty and not a directory of `quire up` (it has no up.toml): choose \
                 another with --dir",
                other.display()
            )
        );
        assert!(other.join("thesis.txt").exists());
    }

    #[test]
    fn a_directory_in_use_or_from_the_future_is_refused() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("d");
        up(&args(&dir)).unwrap();
        let held = read_layout(&dir).unwrap();
        assert_eq!(
            usage(read_layout(&dir)),
            format!(
                "another `quire up` runs in {}: stop it, or choose another directory with --dir",
                dir.display()
            )
        );
        drop(held);
        std::fs::write(dir.join(LAYOUT_FILE), "format = 2\nnodes = 3\nshards = 4\n").unwrap();
        assert_eq!(
            usage(read_layout(&dir)),
            format!(
                "{} was written by a newer version of quire (format 2, this one knows 1): use \
                 that version, or another --dir",
                dir.display()
            )
        );
    }

    #[test]
    fn the_default_server_need_not_be_typed() {
        let addresses = |first: u16| (first..first + 3).map(|p| format!("127.0.0.1:{p}")).collect();
        let default: Vec<String> = addresses(9001);
        assert!(how_to_connect(&default).contains(" sql --create shop\n"));
        let other: Vec<String> = addresses(7001);
        let line = " sql --server 127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003 --create shop\n";
        assert!(how_to_connect(&other).contains(line));
    }
}
