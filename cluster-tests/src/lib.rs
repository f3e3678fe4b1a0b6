//! Tests of Quire with real processes.
//!
//! A [`Cluster`] runs `quire serve` processes on free ports of this machine, in a temporary
//! directory. A test can kill, stop, pause and restart each of them.
//!
//! `$QUIRE_BIN` names the `quire` program to test. Without that variable, Cargo builds the program
//! with the same profile as the tests.
//!
//! A test waits for a condition until a generous deadline, and never for a fixed time.
//!
//! *Invariant*: only processes started here get signals, each by its own id. Dropping the
//! [`Cluster`] ends all of them. If a test fails, the end of each node's log is printed.

pub mod chaos;
pub mod check;
pub mod commands;
pub mod drills;
#[path = "../../tests/common/trio.rs"]
#[allow(missing_docs)]
pub mod memory;
mod ports;
mod program;
pub mod raw;
pub mod sim;
pub mod soak;
pub mod storage;
#[path = "../../tests/common/tier.rs"]
pub mod tier;
pub mod timeline;
pub mod tools;
mod wait;

use std::fs::{File, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use quire_client::{self, Client, NodeInfo};
use rustix::process::{Pid, Signal, kill_process};

use crate::chaos::relay::Relay;
pub use ports::{free_address, free_ports};
pub use program::program;
pub use wait::{PATIENCE, wait_for};

/// Bytes of a node's log that are printed when a test fails.
const LOG_TAIL_BYTES: usize = 8 << 10;

#[derive(Clone)]
pub struct Options {
    pub nodes: usize,
    /// Extra flags of `quire serve`, for every node.
    pub flags: Vec<String>,
    pub environment: Vec<(String, String)>,
    /// Proxy that carries all traffic to the nodes, so that a test can disturb the network. Each
    /// node announces an address of the relay as its own.
    pub relay: Option<Arc<Relay>>,
    /// Limit of open files and sockets of each node. `None`: the limit of this process.
    pub files_max: Option<u32>,
    /// Program to run instead of the tested one.
    pub program: Option<PathBuf>,
    /// True when all nodes get the same list `--cluster`. Otherwise node 1 founds the cluster.
    pub listed: bool,
}

impl Options {
    /// Returns the default configuration for `nodes` nodes, of which as many as possible vote.
    pub fn new(nodes: usize) -> Options {
        let (flags, environment) = (Vec::new(), Vec::new());
        let (relay, files_max, program) = (None, None, None);
        let options =
            Options { nodes, flags, environment, relay, files_max, program, listed: false };
        match nodes {
            0..=3 => options,
            more => options.set("roles.voters", &odd(more).to_string()),
        }
    }

    /// Puts a relay between the nodes, and between clients and nodes.
    pub fn relay(mut self, relay: &Arc<Relay>) -> Options {
        self.relay = Some(relay.clone());
        self
    }

    pub fn config(mut self, path: &Path) -> Options {
        self.flags.extend(["--config".to_owned(), path.display().to_string()]);
        self
    }

    pub fn set(mut self, key: &str, value: &str) -> Options {
        self.flags.extend(["--set".to_owned(), format!("{key}={value}")]);
        self
    }
}

/// Returns the largest odd number up to `count`. This many of `count` members can be voters.
fn odd(count: usize) -> usize {
    (count - 1) / 2 * 2 + 1
}

/// A cluster that the tests of one file share. The first test starts it, and the last one stops it.
pub struct Shared {
    running: tokio::sync::Mutex<std::sync::Weak<Cluster>>,
    options: fn() -> Options,
}

impl Shared {
    pub const fn new(options: fn() -> Options) -> Shared {
        Shared { running: tokio::sync::Mutex::const_new(std::sync::Weak::new()), options }
    }

    /// Returns the running cluster. If none runs, starts one.
    pub async fn get(&self) -> Result<Arc<Cluster>> {
        let mut running = self.running.lock().await;
        if let Some(cluster) = running.upgrade() {
            return Ok(cluster);
        }
        let cluster = Arc::new(Cluster::start_with((self.options)()).await?);
        *running = Arc::downgrade(&cluster);
        Ok(cluster)
    }
}

/// A running cluster. Nodes are numbered from 1; the number is the node's id.
pub struct Cluster {
    options: Options,
    dir: Option<tempfile::TempDir>,
    nodes: Vec<Node>,
}

struct Node {
    id: usize,
    /// Address that the node announces to the others.
    address: String,
    /// Address at which the node listens, if it differs from `address`.
    listen: Option<String>,
    /// Address that the node had before its last move.
    moved_from: Option<String>,
    dir: PathBuf,
    child: Option<Child>,
    /// Set when `child` has exited and its status was read. Another process may now have its id.
    is_reaped: bool,
    paused: bool,
    /// True when the node founds the cluster, false when the node joins.
    founds: bool,
    /// Extra flags of this node only.
    flags: Vec<String>,
}

impl Cluster {
    /// Starts `nodes` nodes. Waits until all are members and as many as possible vote.
    pub async fn start(nodes: usize) -> Result<Cluster> {
        Cluster::start_with(Options::new(nodes)).await
    }

    /// Starts a cluster with options, and waits like [`Cluster::start`].
    pub async fn start_with(options: Options) -> Result<Cluster> {
        let mut cluster = Cluster::launch(options)?;
        cluster.wait_for_members().await?;
        Ok(cluster)
    }

    /// Starts a cluster, and then restarts each node with automatic role changes off.
    pub async fn start_by_hand(nodes: usize) -> Result<Cluster> {
        let mut cluster = Cluster::start(nodes).await?;
        cluster.set("roles.automatic", "false");
        for id in 1..=nodes {
            cluster.stop(id)?;
            cluster.restart(id)?;
            cluster.wait_for_leader().await?;
        }
        Ok(cluster)
    }

    /// Starts the processes without waiting for anything.
    pub fn launch(options: Options) -> Result<Cluster> {
        let dir = tempfile::tempdir()?;
        let relay = options.relay.as_deref();
        let node = |(id, port): (usize, u16)| {
            Node::new(id, format!("127.0.0.1:{port}"), dir.path(), relay)
        };
        let nodes = (1..).zip(free_ports(options.nodes)?).map(node).collect::<Result<_>>()?;
        let mut cluster = Cluster { options, dir: Some(dir), nodes };
        for id in 1..=cluster.options.nodes {
            cluster.restart(id)?;
        }
        Ok(cluster)
    }

    pub fn addresses(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.address.clone()).collect()
    }

    pub fn address(&self, id: usize) -> &str {
        &self.node(id).address
    }

    /// Returns the address at which node `id` itself listens, behind the relay.
    pub fn direct(&self, id: usize) -> &str {
        let node = self.node(id);
        node.listen.as_deref().unwrap_or(&node.address)
    }

    /// Returns all addresses joined by commas, as `--server` takes them.
    pub fn servers(&self) -> String {
        self.addresses().join(",")
    }

    pub fn dir(&self, id: usize) -> &Path {
        &self.node(id).dir
    }

    /// Returns the ids of the nodes that run and are not paused.
    pub fn running(&self) -> Vec<usize> {
        let runs = |node: &&Node| node.child.is_some() && !node.paused;
        self.nodes.iter().filter(runs).map(|node| node.id).collect()
    }

    pub fn pid(&self, id: usize) -> Option<u32> {
        self.node(id).child.as_ref().map(Child::id)
    }

    /// Starts node `id` on its existing data. Does nothing if the node runs.
    pub fn restart(&mut self, id: usize) -> Result<()> {
        self.restart_as(id, id)
    }

    /// Starts a process with `--id` set to `member`, but with the directory and the address of node
    /// `id`.
    pub fn restart_as(&mut self, id: usize, member: usize) -> Result<()> {
        let (all, options) = (self.addresses(), self.options.clone());
        self.node_mut(id).spawn(member, all, &options)
    }

    /// Kills node `id` (SIGKILL) and waits for its end.
    pub fn kill(&mut self, id: usize) -> Result<()> {
        self.node_mut(id).end(Signal::KILL).map(drop)
    }

    /// Sends SIGKILL to all running nodes first, and then waits until all have exited.
    pub fn kill_all(&mut self) -> Result<()> {
        for node in &self.nodes {
            node.signal(Signal::KILL)?;
        }
        self.nodes.iter_mut().try_for_each(|node| node.end(Signal::KILL).map(drop))
    }

    /// Stops node `id` (SIGTERM), waits for its end and returns its exit code.
    pub fn stop(&mut self, id: usize) -> Result<Option<i32>> {
        self.node_mut(id).end(Signal::TERM)
    }

    /// Returns the ids of all nodes, also of stopped ones.
    pub fn all(&self) -> impl Iterator<Item = usize> {
        self.nodes.iter().map(|node| node.id)
    }

    /// Returns the exit status of node `id` if the node ended by itself.
    pub fn has_ended(&mut self, id: usize) -> Result<Option<ExitStatus>> {
        let node = self.node_mut(id);
        let status = node.child.as_mut().map(Child::try_wait).transpose()?.flatten();
        node.is_reaped = status.is_some();
        Ok(status)
    }

    /// Waits until node `id` has ended by itself, and returns its exit code.
    pub async fn wait_for_end(&mut self, id: usize) -> Result<Option<i32>> {
        let node = self.node_mut(id);
        let mut child = node.child.take().with_context(|| format!("node {id} does not run"))?;
        let ended = wait_for("a node to end by itself", async || Ok(child.try_wait()?)).await;
        if ended.is_err() {
            // Dropping the cluster ends this child.
            node.child = Some(child);
        }
        Ok(ended.with_context(|| format!("node {id}"))?.code())
    }

    /// Pauses node `id` (SIGSTOP), and waits until each of its threads has stopped. Without that
    /// wait, the node could still answer for a moment after the signal.
    pub fn pause(&mut self, id: usize) -> Result<()> {
        let node = self.node_mut(id);
        node.signal(Signal::STOP)?;
        node.paused = true;
        let pid = node.child.as_ref().map(Child::id).context("a node that runs")?;
        let deadline = Instant::now() + PATIENCE;
        while !all_threads_stopped(pid)? {
            ensure!(Instant::now() < deadline, "node {id} does not stop");
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }

    /// Makes node `id` read its configuration again (SIGHUP).
    pub fn reload(&self, id: usize) -> Result<()> {
        self.node(id).signal(Signal::HUP)
    }

    pub fn resume(&mut self, id: usize) -> Result<()> {
        let node = self.node_mut(id);
        node.signal(Signal::CONT)?;
        node.paused = false;
        Ok(())
    }

    /// Waits until all running nodes agree on a running leader, and returns its id.
    pub async fn wait_for_leader(&self) -> Result<usize> {
        let what = format!("nodes {:?} to agree on a leader", self.running());
        wait_for(&what, async || Ok(self.leader().await)).await
    }

    /// Makes `to` the leader, or any other node. Under load a handover can fail, so it is repeated.
    pub async fn transfer(&self, to: Option<usize>) -> Result<()> {
        let (old, client) = (self.wait_for_leader().await?, self.client()?);
        wait_for("a handover", async || {
            let leader = self.wait_for_leader().await?;
            if to.map_or(leader != old, |to| leader == to) {
                return Ok(Some(()));
            }
            let _ = client.transfer(to.map(|to| to as u64)).await;
            Ok(None)
        })
        .await
    }

    /// Waits until all nodes agree on a leader, all are members, and as many as possible vote.
    async fn wait_for_members(&mut self) -> Result<()> {
        let nodes = self.nodes.len();
        wait_for("all nodes to be members, and voters", async || {
            for id in 1..=nodes {
                if let Some(status) = self.has_ended(id)? {
                    bail!("node {id} has ended ({status}): {}", self.log(id));
                }
            }
            let members = self.members().await;
            let voters = members.iter().filter(|member| member.role == Some(0)).count();
            let are_listed = members.len() == nodes && voters == odd(nodes);
            Ok((are_listed && (voters == 1 || self.has_ended_change().await?)).then_some(()))
        })
        .await
    }

    /// True when no change of the voters is unfinished. A new voter is listed before its change
    /// ends, and until then the cluster also needs a majority of the old voters. The leader finds
    /// that an id names no member only after it has ended the change.
    async fn has_ended_change(&self) -> Result<bool> {
        let Some(leader) = self.leader().await else { return Ok(false) };
        let removed = self.client()?.at(self.direct(leader))?.remove(i64::MAX as u64).await;
        Ok(removed.is_err_and(|error| error.to_string().contains("server ID is not valid")))
    }

    /// Returns the members that the leader lists, or none while the nodes disagree on the leader.
    pub async fn members(&self) -> Vec<NodeInfo> {
        let Some(leader) = self.leader().await else { return Vec::new() };
        let Ok(client) = self.client() else { return Vec::new() };
        let Ok(client) = client.at(self.direct(leader)) else { return Vec::new() };
        client.cluster().await.unwrap_or_default()
    }

    /// Returns one character for each of the nodes 1, 2, ..., with the role that the leader lists:
    /// `V` for a voter, `S` for a stand-by, `-` for a spare, and a space for a node that is not a
    /// member.
    pub async fn roles(&self) -> String {
        let members = self.members().await;
        let letter = |node: &Node| {
            let member = members.iter().find(|member| member.id == node.id as u64);
            match member.and_then(|member| member.role) {
                Some(0) => 'V',
                Some(1) => 'S',
                Some(_) => '-',
                None => ' ',
            }
        };
        let roles: String = self.nodes.iter().map(letter).collect();
        roles.trim_end().to_owned()
    }

    /// Waits until [`Cluster::roles`] returns `roles`.
    pub async fn wait_for_roles(&self, roles: &str) -> Result<()> {
        let mut seen = String::new();
        let what = format!("the roles {roles:?}");
        let waited = wait_for(&what, async || {
            seen = self.roles().await;
            Ok((seen == roles).then_some(()))
        });
        let waited = waited.await;
        waited.with_context(|| format!("the roles are {seen:?}"))
    }

    /// Adds a new node with the next id, without starting it.
    pub fn prepare(&mut self) -> Result<usize> {
        let id = self.nodes.len() + 1;
        let dir = self.dir.as_ref().context("a cluster that runs")?.path();
        let relay = self.options.relay.as_deref();
        self.nodes.push(Node::new(id, free_address()?, dir, relay)?);
        Ok(id)
    }

    /// Starts a new node with the next id. The node joins the cluster.
    pub fn grow(&mut self) -> Result<usize> {
        let id = self.prepare()?;
        self.restart(id)?;
        Ok(id)
    }

    /// Moves a node to a new address from its next start.
    pub fn readdress(&mut self, id: usize) -> Result<()> {
        self.node_mut(id).move_to(free_address()?);
        Ok(())
    }

    /// Like [`Cluster::readdress`], but the node does not name its old address.
    pub fn misplace(&mut self, id: usize) -> Result<()> {
        self.node_mut(id).address = free_address()?;
        Ok(())
    }

    /// Rotates the addresses of these nodes: each gets the address of the next node in `ids`, and
    /// the last gets that of the first. A node uses its new address from its next start.
    pub fn trade_addresses(&mut self, ids: &[usize]) {
        let addresses: Vec<String> = ids.iter().map(|id| self.address(*id).to_owned()).collect();
        for (id, address) in ids.iter().zip(addresses.into_iter().cycle().skip(1)) {
            self.node_mut(*id).move_to(address);
        }
    }

    /// Makes node `id` join the others from its next start, even if the node founded the cluster.
    pub fn join(&mut self, id: usize) {
        self.node_mut(id).founds = false;
    }

    /// Gives a node extra flags of `quire serve` from its next start.
    pub fn flag(&mut self, id: usize, flags: &[&str]) {
        self.node_mut(id).flags.extend(flags.iter().map(|flag| (*flag).to_owned()));
    }

    pub fn clear_flags(&mut self, id: usize) {
        self.node_mut(id).flags.clear();
    }

    /// Sets a key of every node's configuration from its next start.
    pub fn set(&mut self, key: &str, value: &str) {
        self.options = self.options.clone().set(key, value);
    }

    /// Sets the environment of each node that starts from now on.
    pub fn set_environment(&mut self, environment: Vec<(String, String)>) {
        self.options.environment = environment;
    }

    /// Makes all nodes run the tested program instead of `Options::program`, from their next start.
    pub fn upgrade(&mut self) {
        self.options.program = None;
    }

    /// Makes all nodes run `program`, from their next start.
    pub fn run_program(&mut self, program: PathBuf) {
        self.options.program = Some(program);
    }

    /// Returns a field of node `id`'s `/proc/PID/status` (VmHWM, RssAnon), in bytes.
    pub fn memory_bytes(&self, id: usize, field: &str) -> Result<u64> {
        let pid = self.pid(id).with_context(|| format!("node {id} does not run"))?;
        Ok(process_number(pid, "status", field)? << 10)
    }

    /// Returns the sorted names of the files in node `id`'s directory of databases.
    pub fn database_files(&self, id: usize) -> Result<Vec<String>> {
        file_names(&self.dir(id).join("databases"))
    }

    /// Returns a path for a test's own file. The file is removed with the cluster.
    pub fn scratch(&self, name: &str) -> String {
        self.dir(1).with_file_name(name).display().to_string()
    }

    /// Returns a client that follows the leader.
    pub fn client(&self) -> Result<Client> {
        let (connections_max, token) = (128, self.admin_token());
        let options = quire_client::Options { connections_max, token, ..Default::default() };
        Ok(Client::new(self.addresses(), options)?)
    }

    /// Returns the token that a new cluster with access control has made for its first admin.
    pub fn admin_token(&self) -> Option<String> {
        let read = |node: &Node| std::fs::read_to_string(node.dir.join("admin.token")).ok();
        self.nodes.iter().find_map(read).map(|line| line.trim().to_owned())
    }

    /// Opens `database` on a `Raw` connection to the leader.
    pub async fn raw(&self, database: &str) -> Result<raw::Raw> {
        let leader = self.wait_for_leader().await?;
        raw::Raw::open(self.address(leader), database).await
    }

    /// Makes each running member checkpoint `database`.
    pub async fn checkpoint(&self, database: &str) -> Result<()> {
        // The large tests can stall their common disk for longer than a client waits by default.
        let token = self.admin_token();
        let options = quire_client::Options { call_timeout: PATIENCE, token, ..Default::default() };
        let client = Client::new(self.addresses(), options)?;
        for id in self.running() {
            client.at(self.address(id))?.checkpoint(database).await?;
        }
        Ok(())
    }

    /// Returns the leader if all running nodes agree on one.
    pub async fn leader(&self) -> Option<usize> {
        let mut found = None;
        for id in self.running() {
            let known = leader_known_to(self.direct(id)).await?;
            if found.as_ref().is_some_and(|other| *other != known) {
                return None;
            }
            found = Some(known);
        }
        let found = found?;
        let leader = self.nodes.iter().find(|node| node.address == found)?.id;
        self.running().contains(&leader).then_some(leader)
    }

    /// Runs a `quire` command with `--server` and all addresses, and returns its output.
    pub fn quire(&self, arguments: &[&str]) -> Result<Output> {
        quire_on(&self.servers(), arguments)
    }

    /// Runs a `quire` command with the address of node `id` only.
    pub fn quire_at(&self, id: usize, arguments: &[&str]) -> Result<Output> {
        quire_on(self.address(id), arguments)
    }

    /// Returns the log of node `id` over all its starts.
    pub fn log(&self, id: usize) -> String {
        let bytes = std::fs::read(self.node(id).log_path()).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    fn node(&self, id: usize) -> &Node {
        let node = self.nodes.iter().find(|node| node.id == id);
        node.unwrap_or_else(|| panic!("this cluster has no node {id}"))
    }

    fn node_mut(&mut self, id: usize) -> &mut Node {
        let node = self.nodes.iter_mut().find(|node| node.id == id);
        node.unwrap_or_else(|| panic!("this cluster has no node {id}"))
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            if let Err(error) = node.end(Signal::KILL) {
                eprintln!("node {}: {error:#}", node.id);
            }
        }
        // `drop` cannot tell if a test has returned an error, so every test prints the end of each
        // node's log. Rust's test harness hides the output of tests that pass. Outside of tests,
        // the logs are printed only after a panic.
        let in_test = std::thread::current().name().is_some_and(|name| name != "main");
        if !in_test && !std::thread::panicking() {
            return;
        }
        for id in 1..=self.nodes.len() {
            let log = self.log(id);
            let mut from = log.len().saturating_sub(LOG_TAIL_BYTES);
            while !log.is_char_boundary(from) {
                from += 1;
            }
            eprintln!("---- the end of node {id}'s log\n{}", &log[from..]);
        }
        if std::thread::panicking()
            && let Some(dir) = self.dir.take()
        {
            eprintln!("---- the nodes' directories are kept in {}", dir.keep().display());
        }
    }
}

impl Node {
    /// Prepares a node that listens at `address`. With a relay, it announces the relay's address.
    fn new(id: usize, address: String, dir: &Path, relay: Option<&Relay>) -> Result<Node> {
        let (address, listen) = match relay {
            Some(relay) => (relay.add(id, &address)?, Some(address)),
            None => (address, None),
        };
        let dir = dir.join(id.to_string());
        let (founds, flags) = (id == 1, Vec::new());
        Ok(Node {
            id,
            address,
            listen,
            moved_from: None,
            dir,
            child: None,
            is_reaped: false,
            paused: false,
            founds,
            flags,
        })
    }

    fn move_to(&mut self, address: String) {
        self.moved_from = Some(std::mem::replace(&mut self.address, address));
    }

    fn log_path(&self) -> PathBuf {
        self.dir.with_extension("log")
    }

    fn spawn(&mut self, member: usize, mut all: Vec<String>, options: &Options) -> Result<()> {
        if let Some(child) = &mut self.child
            && child.try_wait()?.is_none()
        {
            return Ok(());
        }
        let is_first_start = !self.log_path().exists();
        let log = OpenOptions::new().create(true).append(true).open(self.log_path())?;
        let tested = match &options.program {
            Some(other) => other,
            None => program()?,
        };
        let mut command = match options.files_max {
            None => Command::new(tested),
            Some(max) => {
                let mut shell = Command::new("sh");
                shell.args(["-c", &format!("ulimit -n {max} && exec \"$0\" \"$@\"")]);
                shell.arg(tested);
                shell
            }
        };
        command.args(["serve", "--parent-pipe", "--id", &member.to_string()]);
        command.arg("--dir").arg(&self.dir).args(["--address", &self.address]);
        if let Some(listen) = &self.listen {
            command.args(["--listen", listen]);
        }
        if let Some(old) = self.moved_from.as_ref().filter(|_| options.program.is_none()) {
            command.args(["--moved-from", old]);
        }
        if options.listed {
            command.args(["--cluster", &all.join(",")]);
        } else if self.founds {
            command.arg("--bootstrap");
            if is_first_start && options.program.is_none() {
                // No cluster exists yet, so the founder need not listen for one.
                command.args(["--set", "timeouts.bootstrap=0s"]);
            }
        } else {
            all.retain(|address| *address != self.address);
            command.args(["--join", &all.join(",")]);
        }
        command.args(&options.flags).args(&self.flags).envs(options.environment.iter().cloned());
        // With `--parent-pipe`, a node stops when its stdin closes. So the nodes stop even if this
        // test process is killed.
        command.stdin(Stdio::piped()).stdout(duplicate(&log)?).stderr(duplicate(&log)?);
        self.is_reaped = false;
        self.child = Some(command.spawn().with_context(|| format!("node {}", self.id))?);
        self.paused = false;
        Ok(())
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        let Some(child) = self.child.as_ref().filter(|_| !self.is_reaped) else { return Ok(()) };
        let pid = Pid::from_raw(i32::try_from(child.id())?).context("no process id")?;
        kill_process(pid, signal).with_context(|| format!("{signal:?} to node {}", self.id))
    }

    /// Sends `signal` and waits until the node exits. Returns its exit code, or `None` if the node
    /// did not run or a signal killed it.
    fn end(&mut self, signal: Signal) -> Result<Option<i32>> {
        self.signal(signal)?;
        if self.paused {
            self.signal(Signal::CONT)?;
        }
        let Some(mut child) = self.child.take() else { return Ok(None) };
        let deadline = Instant::now() + PATIENCE;
        loop {
            if let Some(status) = child.try_wait()? {
                return Ok(status.code());
            }
            if Instant::now() > deadline {
                child.kill()?;
                child.wait()?;
                bail!("node {} did not end by {signal:?} and was killed", self.id);
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

pub fn copy_dir(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let (path, name) = entry.map(|entry| (entry.path(), entry.file_name()))?;
        match path.is_dir() {
            true => copy_dir(&path, &to.join(name))?,
            // The control socket of a killed node is no file.
            false if !path.is_file() => {}
            false => drop(std::fs::copy(&path, to.join(name))?),
        }
    }
    Ok(())
}

/// Returns the sorted names of the entries of a directory.
pub fn file_names(dir: &Path) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(dir).with_context(|| dir.display().to_string())? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    Ok(names)
}

/// Returns the number in the line `field` of `/proc/PID/FILE`.
fn process_number(pid: u32, file: &str, field: &str) -> Result<u64> {
    let lines = std::fs::read_to_string(format!("/proc/{pid}/{file}"))?;
    let line = lines.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    let number = line.and_then(|line| line.split_whitespace().next());
    Ok(number.with_context(|| format!("no {field} of process {pid}"))?.parse()?)
}

fn duplicate(file: &File) -> Result<Stdio> {
    Ok(file.try_clone()?.into())
}

fn all_threads_stopped(pid: u32) -> Result<bool> {
    for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
        // A thread that has ended meanwhile counts as stopped.
        let status = std::fs::read_to_string(thread?.path().join("status")).unwrap_or_default();
        let state = status.lines().find_map(|line| line.strip_prefix("State:"));
        if state.is_some_and(|state| !state.trim_start().starts_with(['T', 't', 'Z', 'X'])) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Runs a `quire` command with these servers, and returns its output.
pub fn quire_on(servers: &str, arguments: &[&str]) -> Result<Output> {
    let mut command = Command::new(program()?);
    let names = match arguments {
        ["cluster" | "schema", ..] | ["sessions", "end", ..] => 2,
        _ => 1,
    };
    let (names, rest) = arguments.split_at_checked(names).context("no quire command was given")?;
    command.args(names).args(["--server", servers]).args(rest);
    if names == ["health"] {
        // The default timeout of `quire health` may be too short on a busy machine.
        command.args(["--timeout", "30s"]);
    }
    Ok(command.stdin(Stdio::null()).output()?)
}

pub async fn leader_known_to(address: &str) -> Option<String> {
    let answer = quire_cli::ask::leader(address, Duration::from_secs(2)).await;
    Some(answer.ok()??.address)
}

/// Compiles the Rust code of docs/rust.md as a doctest.
#[cfg(doctest)]
#[doc = include_str!("../../docs/rust.md")]
struct RustDocument;

/// Compiles the Rust code that the last release's manual shows.
#[cfg(doctest)]
mod last_release {
    #[doc = include_str!("../data/releases/0.17/manual/docs/clients.md")]
    struct Clients;
    #[doc = include_str!("../data/releases/0.17/manual/docs/events.md")]
    struct Events;
    #[doc = include_str!("../data/releases/0.17/manual/docs/projections.md")]
    struct Projections;
    #[doc = include_str!("../data/releases/0.17/manual/docs/rust.md")]
    struct Rust;
}
