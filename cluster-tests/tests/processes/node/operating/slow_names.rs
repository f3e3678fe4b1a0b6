//! Real nodes with TLS, whose names are slow to resolve, or move.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::process::{Child, Command, Output, Stdio};

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{printed, quire, refused_to_begin};
use cluster_tests::{free_ports, wait_for};
use tempfile::TempDir;

/// Node `n` has the host name `dbn`, and the directory `datan`.
struct Nodes {
    running: BTreeMap<usize, Child>,
    ports: Vec<u16>,
    dir: TempDir,
}

impl Nodes {
    fn new(lookup_seconds: u32) -> Result<Nodes> {
        let dir = tempfile::tempdir()?;
        fs::write(dir.path().join("secret"), quire::internal::tls::Secret::generate())?;
        fs::write(dir.path().join("names.c"), include_str!("slow_names.c"))?;
        let mut compile = Command::new("cc");
        compile.args(["-shared", "-fPIC", "-o", "names.so", "names.c"]).current_dir(&dir);
        printed(&compile.arg(format!("-DSECONDS={lookup_seconds}")).output()?)?;
        Ok(Nodes { running: BTreeMap::new(), ports: free_ports(4)?, dir })
    }

    fn address(&self, node: usize) -> String {
        format!("db{node}:{}", self.ports[node - 1])
    }

    /// With an empty `ip`, the lookups of that node fail.
    fn set_ip(&self, node: usize, ip: &str) -> Result<()> {
        Ok(fs::write(self.dir.path().join(format!("db{node}")), ip)?)
    }

    fn command(&self, words: &str) -> Result<Command> {
        let mut command = quire()?;
        command.args(words.split(' ')).current_dir(&self.dir);
        command.env("LD_PRELOAD", self.dir.path().join("names.so"));
        Ok(command)
    }

    fn start(&mut self, node: usize, ip: &str, flags: &str) -> Result<()> {
        self.set_ip(node, ip)?;
        let own = format!("--id {node} --dir data{node} --address {}", self.address(node));
        let mut serve =
            self.command(&format!("serve --parent-pipe --secret-file secret {own} {flags}"))?;
        let log = File::create(self.dir.path().join(format!("log{node}")))?;
        serve.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log);
        self.running.insert(node, serve.spawn()?);
        Ok(())
    }

    fn kill(&mut self, node: usize) -> Result<()> {
        let mut child = self.running.remove(&node).context("a node that runs")?;
        child.kill()?;
        child.wait()?;
        Ok(())
    }

    fn log(&self, node: usize) -> String {
        fs::read_to_string(self.dir.path().join(format!("log{node}"))).unwrap_or_default()
    }

    async fn logs(&self, node: usize, words: &str) -> Result<()> {
        let found = wait_for(words, async || Ok(self.log(node).find(words))).await;
        found.map(drop).with_context(|| self.log(node))
    }

    fn run_at(&self, node: usize, words: &str) -> Result<Output> {
        Ok(self.command(words)?.env("QUIRE_CONTROL", format!("data{node}")).output()?)
    }

    /// Repeats a command until it succeeds.
    async fn succeed_at(&self, node: usize, words: &str) -> Result<()> {
        let succeeds = async || Ok(self.run_at(node, words)?.status.success().then_some(()));
        wait_for(words, succeeds).await.with_context(|| self.log(node))
    }

    /// Hands the leadership to `node`, unless it has it.
    async fn make_leader(&self, node: usize) -> Result<()> {
        let leads = async || {
            self.run_at(node, &format!("cluster transfer {node}"))?;
            let list = String::from_utf8(self.run_at(node, "cluster list")?.stdout)?;
            let own = list.lines().find(|line| line.contains(&self.address(node)));
            Ok(own.and_then(|line| line.find("leader")))
        };
        wait_for("a handover", leads).await.map(drop).with_context(|| self.log(node))
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for child in self.running.values_mut() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// A slow name server may delay a start. It must stop nothing, and make no living node look absent.
#[tokio::test]
#[ignore = "long"]
async fn a_cluster_lives_with_lookups_of_five_seconds() -> Result<()> {
    let mut nodes = Nodes::new(5)?;
    let founders = format!("--cluster {}", [1, 2, 3].map(|node| nodes.address(node)).join(","));
    for node in 1..=3 {
        nodes.start(node, "127.0.0.1", &founders)?;
    }
    nodes.succeed_at(1, "database create founded").await?;
    nodes.make_leader(1).await?;
    nodes.kill(1)?;
    nodes.succeed_at(2, "database create elected").await?;
    refused_to_begin(&nodes.command("cluster recover data1")?.output()?, &["is alive"])?;

    // The node comes back with another IP address, as a pod does.
    nodes.start(1, "127.0.0.2", &founders)?;
    nodes.start(4, "127.0.0.1", &format!("--join {}", nodes.address(2)))?;
    nodes.logs(4, "has joined the cluster").await?;
    ensure!(!nodes.log(4).contains("does not answer at"), "{}", nodes.log(4));
    nodes.make_leader(1).await?;

    // An election needs no name server at all.
    for node in 1..=4 {
        nodes.set_ip(node, "")?;
    }
    nodes.logs(2, "cannot resolve db3").await?;
    nodes.logs(3, "cannot resolve db2").await?;
    nodes.kill(1)?;
    nodes.succeed_at(2, "database create remembered").await
}

/// Two running containers are connected to their network again, and get each other's IP address.
#[tokio::test]
#[ignore = "long"]
async fn a_node_listens_where_its_name_has_moved() -> Result<()> {
    let mut nodes = Nodes::new(0)?;
    nodes.ports[1] = nodes.ports[0];
    let founders = format!("--cluster {}", [1, 2, 3].map(|node| nodes.address(node)).join(","));
    for node in 1..=3 {
        nodes.start(node, &format!("127.0.0.{node}"), &founders)?;
    }
    nodes.succeed_at(1, "database create before").await?;

    nodes.set_ip(1, "127.0.0.2")?;
    nodes.set_ip(2, "127.0.0.1")?;
    for node in [1, 2] {
        nodes.logs(node, "this node's name has another address").await?;
    }
    // A handover needs a new connection to the successor.
    for node in [1, 2, 1] {
        nodes.make_leader(node).await?;
    }
    nodes.succeed_at(3, "database create after").await
}
