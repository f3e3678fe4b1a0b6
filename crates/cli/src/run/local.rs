//! A cluster on this machine. Each node is a child process of this executable. `quire up` and
//! `quire bench` use this module to start, restart and stop the nodes.
//!
//! A node writes its log messages to the file `node.log`, not to a pipe that could fill up and
//! block the node. This process copies warnings from that file to its own stderr.
//!
//! A node's standard input is a pipe from this process. When this process ends, the pipe is closed,
//! and the node stops (`serve --parent-pipe`).
//!
//! *Invariant*: signals go only to children of this process. After this process has ended, a node
//! runs only for as long as its graceful stop takes.

use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, ChildStdin, Command};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use quire_client::Leader;
use quire_disk::create_private_dir;

use crate::args::{LogArgs, NodeArgs};
use crate::ask;
use crate::process::{CommandError, say};

/// Time that a node gets to stop. A node that takes longer is killed.
const STOP_MAX: Duration = Duration::from_secs(10);

/// First pause before a node is restarted. The pause doubles with each further restart.
const RESTART_PAUSE_MIN: Duration = Duration::from_millis(100);

/// Longest pause before a node is restarted.
const RESTART_PAUSE_MAX: Duration = Duration::from_secs(5);

/// If a node ran at least this long before it ended, its pause is reset to `RESTART_PAUSE_MIN`.
const STABLE_UPTIME: Duration = Duration::from_secs(2);

/// Number of exits with code 2 in a row after which a node is not restarted. That code means that
/// the operator must fix something.
const REFUSALS_MAX: u32 = 3;

/// A `node.log` above this size is renamed to `node.log.old` when the cluster starts.
const LOG_BYTES_MAX: u64 = 64 << 20;

const LOG_POLL: Duration = Duration::from_millis(200);

/// Environment variables that the nodes do not inherit, because this process chooses
/// these settings for each node.
const NOT_INHERITED: [&str; 8] = [
    "QUIRE_CONFIG",
    "QUIRE_DATA_DIR",
    "QUIRE_ID",
    "QUIRE_ADDRESS",
    "QUIRE_LISTEN",
    "QUIRE_CLUSTER",
    "QUIRE_JOIN",
    "QUIRE_BOOTSTRAP",
];

#[derive(Clone, Debug)]
pub struct NodePlan {
    pub id: u16,
    pub address: String,
    /// Data directory, which also has `node.pid` and `node.log`.
    pub dir: PathBuf,
    /// Addresses of all nodes.
    pub cluster: Vec<String>,
    /// Additional flags for `serve`.
    pub flags: Vec<String>,
}

/// Plans a cluster. Node N uses the directory `dir/N` and the Nth of `addresses`.
pub fn plan(dir: &Path, addresses: &[String], flags: &[String]) -> Vec<NodePlan> {
    let node = |(id, address): (u16, &String)| NodePlan {
        id,
        address: address.clone(),
        dir: dir.join(id.to_string()),
        cluster: addresses.to_vec(),
        flags: flags.to_vec(),
    };
    (1..).zip(addresses).map(node).collect()
}

/// Checks the configuration that all nodes share, before any node starts. `set` holds the
/// `KEY=VALUE` texts of the `--set` options.
pub fn check_settings(set: &[String], log: &LogArgs) -> Result<(), CommandError> {
    NodeArgs { set: set.to_vec(), ..NodeArgs::default() }
        .load_without(&NOT_INHERITED, log)
        .map(drop)
}

pub struct LocalCluster {
    size: usize,
    stop: CancellationToken,
    ended: CancellationToken,
    supervisors: JoinSet<Result<()>>,
    copiers: JoinSet<()>,
}

impl LocalCluster {
    /// Starts all nodes without waiting for them. Must be called inside a Tokio runtime.
    pub fn start(nodes: Vec<NodePlan>) -> Result<LocalCluster> {
        let program = std::env::current_exe().context("cannot find this executable")?;
        let (stop, ended) = (CancellationToken::new(), CancellationToken::new());
        let size = nodes.len();
        let (mut supervisors, mut copiers) = (JoinSet::new(), JoinSet::new());
        for node in nodes {
            let log = node.open_log()?;
            copiers.spawn(copy_warnings(node.id, node.log_path(), ended.clone()));
            supervisors.spawn(keep_running(program.clone(), node, log, stop.clone()));
        }
        Ok(LocalCluster { size, stop, ended, supervisors, copiers })
    }

    /// Waits until so many nodes cannot be restarted that no majority is left. Returns the error of
    /// the node that failed last. The errors of the nodes that failed earlier are only printed.
    pub async fn wait_until_broken(&mut self) -> anyhow::Error {
        loop {
            match self.supervisors.join_next().await {
                Some(Ok(Err(error))) if self.supervisors.len() > self.size / 2 => {
                    say(format_args!("{error:#}; the other nodes keep running"));
                }
                Some(Ok(Err(error))) => return error,
                Some(Err(error)) => return error.into(),
                Some(Ok(Ok(()))) => {}
                None => return anyhow::anyhow!("no node is left"),
            }
        }
    }

    pub async fn stop(self) {
        let LocalCluster { stop, ended, mut supervisors, mut copiers, .. } = self;
        stop.cancel();
        while supervisors.join_next().await.is_some() {}
        ended.cancel();
        while copiers.join_next().await.is_some() {}
    }
}

/// Waits until every node is a member and all nodes name the same leader.
pub async fn leader(addresses: &[String]) -> Leader {
    let mut logged_at = Instant::now();
    loop {
        if let Some(leader) = leader_now(addresses).await {
            return leader;
        }
        if logged_at.elapsed() > Duration::from_secs(10) {
            logged_at = Instant::now();
            tracing::warn!(target: "quire_admin::run::local", "still no leader; the nodes' logs (node.log) may say why");
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn leader_now(addresses: &[String]) -> Option<Leader> {
    let within = Duration::from_secs(1);
    let mut found: Option<Leader> = None;
    for address in addresses {
        let leader = ask::leader(address, within).await.ok()??;
        let members = ask::members(address, within).await.ok()?;
        let agrees = found.as_ref().is_none_or(|other| *other == leader);
        if !agrees || members.len() < addresses.len() {
            return None;
        }
        found = Some(leader);
    }
    found
}

impl NodePlan {
    fn log_path(&self) -> PathBuf {
        self.dir.join("node.log")
    }

    fn pid_path(&self) -> PathBuf {
        self.dir.join("node.pid")
    }

    fn open_log(&self) -> Result<File> {
        let path = self.log_path();
        let at = || path.display().to_string();
        create_private_dir(&self.dir).with_context(|| self.dir.display().to_string())?;
        if std::fs::metadata(&path).is_ok_and(|data| data.len() > LOG_BYTES_MAX) {
            std::fs::rename(&path, self.dir.join("node.log.old")).with_context(at)?;
        }
        OpenOptions::new().create(true).append(true).open(&path).with_context(at)
    }

    fn spawn(&self, program: &Path, log: &File) -> Result<Child> {
        let mut command = Command::new(program);
        command.arg("serve").arg("--parent-pipe").arg("--dir").arg(&self.dir);
        command.args(["--id", &self.id.to_string(), "--address", &self.address]);
        command.args(["--cluster", &self.cluster.join(",")]).args(&self.flags);
        for name in NOT_INHERITED {
            command.env_remove(name);
        }
        command.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log.try_clone()?);
        // The node gets its own process group. So Ctrl-C on the terminal reaches only this process,
        // which then stops the nodes.
        command.process_group(0).kill_on_drop(true);
        command.spawn().with_context(|| format!("cannot start node {}", self.id))
    }

    /// Returns the last non-empty line of `node.log`, for use in an error message.
    fn last_log_line(&self) -> String {
        const END_BYTES: u64 = 4096;
        let path = self.log_path();
        let len = std::fs::metadata(&path).map_or(0, |data| data.len());
        let bytes = read_from(&path, len.saturating_sub(END_BYTES)).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let last = text.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or_default();
        last.trim().trim_start_matches("quire: ").to_owned()
    }
}

/// Starts one node, and restarts it whenever it ends, until `stop` is cancelled. Returns an error
/// if the node cannot be started, or if it exits with code 2 [`REFUSALS_MAX`] times in a row.
async fn keep_running(
    program: PathBuf,
    node: NodePlan,
    log: File,
    stop: CancellationToken,
) -> Result<()> {
    let mut pause = RESTART_PAUSE_MIN;
    let mut refusals = 0;
    loop {
        let started = Instant::now();
        let mut child = node.spawn(&program, &log)?;
        // Takes the pipe out of `child`, because `child.wait()` would close it.
        let parent_pipe = child.stdin.take();
        if let Some(pid) = child.id() {
            std::fs::write(node.pid_path(), format!("{pid}\n"))
                .with_context(|| node.pid_path().display().to_string())?;
        }

        let status = tokio::select! {
            status = child.wait() => status?,
            () = stop.cancelled() => {
                terminate(&node, &mut child, parent_pipe).await;
                remove_pid(&node);
                return Ok(());
            }
        };
        drop(parent_pipe);
        remove_pid(&node);

        refusals = if status.code() == Some(2) { refusals + 1 } else { 0 };
        if refusals == REFUSALS_MAX {
            bail!("node {} does not start: {}", node.id, node.last_log_line());
        }
        if started.elapsed() >= STABLE_UPTIME {
            pause = RESTART_PAUSE_MIN;
        }
        say(format_args!(
            "node {} ended ({}); starting it again in {}",
            node.id,
            ending(status),
            humantime::format_duration(pause)
        ));
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = stop.cancelled() => return Ok(()),
        }
        pause = (pause * 2).min(RESTART_PAUSE_MAX);
    }
}

fn ending(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt;
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(signal)) => format!("signal {signal}"),
        (None, None) => "no exit code".to_owned(),
    }
}

fn remove_pid(node: &NodePlan) {
    // An error is ignored, because the file may be gone already.
    let _ = std::fs::remove_file(node.pid_path());
}

/// Stops a node by closing its standard input. The node takes the closed input to mean that the
/// whole cluster stops, so it does not hand over leadership. A node that still runs after
/// [`STOP_MAX`] is killed.
async fn terminate(node: &NodePlan, child: &mut Child, parent_pipe: Option<ChildStdin>) {
    drop(parent_pipe);
    // The signal cannot reach another process: the child keeps its pid until it is reaped.
    if let Some(pid) = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?)) {
        // Resumes the node in case SIGSTOP paused it. A paused node cannot notice the closed input.
        let _ = kill_process(pid, Signal::CONT);
    }
    if tokio::time::timeout(STOP_MAX, child.wait()).await.is_err() {
        say(format_args!("node {} did not stop within {} s: killed", node.id, STOP_MAX.as_secs()));
        let _ = child.kill().await;
    }
}

/// Copies warnings from a node's log to stderr, with the node's id as prefix.
async fn copy_warnings(id: u16, path: PathBuf, ended: CancellationToken) {
    let mut offset = std::fs::metadata(&path).map_or(0, |data| data.len());
    let mut partial = Vec::new();
    loop {
        // Reads once more after the node has ended, because the last lines matter most.
        let is_last_read = ended.is_cancelled();
        let appended = read_from(&path, offset).unwrap_or_default();
        offset += appended.len() as u64;
        partial.extend(appended);
        while let Some(end) = partial.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = partial.drain(..=end).collect();
            let line = String::from_utf8_lossy(&line);
            if is_warning(&line) {
                // A write error is ignored: there is no other place to report it.
                let _ = write!(std::io::stderr(), "[{id}] {line}");
            }
        }
        if is_last_read {
            return;
        }
        tokio::time::sleep(LOG_POLL).await;
    }
}

fn read_from(path: &Path, offset: u64) -> std::io::Result<Vec<u8>> {
    const PIECE_BYTES: u64 = 256 << 10;
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(offset))?;
    let mut bytes = Vec::new();
    file.take(PIECE_BYTES).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Returns true for a log line of level WARN or ERROR, in text or JSON. Also returns true for a
/// panic message, and for the `quire: ...` line with which a failed node exits.
fn is_warning(line: &str) -> bool {
    let level = line.split_whitespace().nth(1).unwrap_or_default();
    let head: String = line.chars().take(60).collect();
    matches!(level, "WARN" | "ERROR")
        || head.contains("\"level\":\"WARN\"")
        || head.contains("\"level\":\"ERROR\"")
        || line.starts_with("quire: ")
        || line.starts_with("thread '")
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{is_warning, plan};

    #[test]
    fn each_node_has_its_id_and_directory() {
        let addresses: Vec<String> = (1..=3).map(|n| format!("127.0.0.1:{n}")).collect();
        let nodes = plan(Path::new("d"), &addresses, &[]);
        assert_eq!(nodes.len(), 3);
        assert_eq!(nodes[1].id, 2);
        assert_eq!(nodes[1].dir, Path::new("d/2"));
        assert_eq!(nodes[1].cluster, addresses);
    }

    #[test]
    fn warnings_are_told_from_the_rest() {
        for line in [
            "2026-11-21T03:00:00.000000Z  WARN quire::raft: slow",
            "2026-11-21T03:00:00.000000Z ERROR quire::raft: bad",
            "{\"timestamp\":\"2026-11-21T03:00:00.000000Z\",\"level\":\"WARN\",\"message\":\"\"}",
            "quire: the address is in use",
        ] {
            assert!(is_warning(line), "{line}");
        }
        assert!(!is_warning(
            "2026-11-21T03:00:00.000000Z  INFO quire: no WARN or ERROR, far in ..."
        ));
    }
}
