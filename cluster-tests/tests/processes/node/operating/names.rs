//! A node and the name service of its machine. Each machine is a mount and network namespace that
//! has only loopback.

use std::fs::{self, File};
use std::process::{Child, Command, Stdio};

use anyhow::{Result, ensure};
use cluster_tests::{program, wait_for};
use tempfile::TempDir;

/// Sources of names. No name server runs in the namespace, so with `dns` a lookup fails for now.
const SERVER_DOWN: &str = "files dns";
const ONLY_HOSTS: &str = "files";

/// One `quire serve` with its own directory. Dropping it kills the process.
pub struct Process {
    child: Child,
    dir: TempDir,
}

fn serve(mut command: Command, dir: &TempDir, words: &str) -> Result<Child> {
    command.args(["serve", "--parent-pipe", "--dir", "data"]).args(words.split(' '));
    let log = File::create(dir.path().join("log"))?;
    command.current_dir(dir.path()).stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log);
    Ok(command.spawn()?)
}

fn serve_on_machine(dir: &TempDir, sources: &str, hosts: &str, words: &str) -> Result<Child> {
    const ENTER: &str = "for file in hosts resolv.conf nsswitch.conf; do \
                         mount --bind $file /etc/$file || exit 99; done; \
                         ip link set lo up && exec \"$@\"";
    fs::write(dir.path().join("hosts"), format!("127.0.0.1 localhost\n{hosts}\n"))?;
    fs::write(dir.path().join("resolv.conf"), "nameserver 127.0.0.1\n")?;
    fs::write(dir.path().join("nsswitch.conf"), format!("hosts: {sources}\n"))?;
    let mut command = Command::new("unshare");
    command.args(["-rmn", "sh", "-c", ENTER, "sh"]).arg(program()?);
    serve(command, dir, &format!("--insecure {words}"))
}

impl Process {
    pub fn plain(words: &str) -> Result<Process> {
        let dir = tempfile::tempdir()?;
        Ok(Process { child: serve(Command::new(program()?), &dir, words)?, dir })
    }

    fn on_machine(sources: &str, hosts: &str, words: &str) -> Result<Process> {
        let dir = tempfile::tempdir()?;
        Ok(Process { child: serve_on_machine(&dir, sources, hosts, words)?, dir })
    }

    fn log(&self) -> String {
        fs::read_to_string(self.dir.path().join("log")).unwrap_or_default()
    }

    /// Waits until the running node has logged `words`.
    pub async fn logs(&mut self, words: &str) -> Result<()> {
        wait_for(words, async || {
            ensure!(self.child.try_wait()?.is_none(), "the node has ended: {}", self.log());
            Ok(self.log().contains(words).then_some(()))
        })
        .await
    }

    async fn exits(&mut self, code: i32, words: &str) -> Result<()> {
        let status = wait_for("the node to end", async || Ok(self.child.try_wait()?)).await?;
        let log = self.log();
        ensure!(status.code() == Some(code) && log.contains(words), "{status}: {log}");
        Ok(())
    }

    fn kill(&mut self) {
        // An error means that the process has ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Debian maps a machine's own name to 127.0.1.1. Such machines would wait for each other for ever,
/// so the log must name the cause.
#[tokio::test]
#[ignore = "long, needs unshare and ip"]
async fn a_node_says_that_its_name_is_loopback() -> Result<()> {
    for (hosts, words, bound, warns) in [
        ("127.0.1.1 db1", "--cluster db2:9001,db1:9001", "127.0.1.1", true),
        ("127.0.1.1 db1", "--address db1:9001 --join db2:9001", "127.0.1.1", true),
        ("127.0.1.1 db1", "--address db1:9001 --wait", "127.0.1.1", true),
        ("", "--address localhost:9001 --join db2:9001", "127.0.0.1", true),
        ("127.0.1.1 db1", "--cluster db1:9001,db2:9001 --listen 0.0.0.0:9001", "0.0.0.0", false),
        ("127.0.1.1 db1", "--cluster db1:9001,localhost:9002", "127.0.1.1", false),
    ] {
        let mut node = Process::on_machine(ONLY_HOSTS, hosts, words)?;
        node.logs("serving").await?;
        let log = node.log();
        ensure!(log.contains(&format!("{bound}:9001")), "{words}: {log}");
        assert_eq!(log.contains("add --listen 0.0.0.0:9001"), warns, "{words}: {log}");
    }
    Ok(())
}

/// After a power cut, the name server starts later than the node. The node must not exit with code
/// 2, after which systemd does not start it again.
#[tokio::test]
#[ignore = "long, needs unshare and ip"]
async fn a_name_that_may_resolve_later_is_no_wrong_configuration() -> Result<()> {
    for words in [
        "--address db1:9001 --bootstrap",
        "--listen db1:9001 --bootstrap",
        "--cluster db1:9001,db2:9001",
    ] {
        Process::on_machine(SERVER_DOWN, "", words)?.exits(1, "name server").await?;
        Process::on_machine(ONLY_HOSTS, "", words)?.exits(2, "db1:9001").await?;
    }
    for words in ["--join db2:9001", "--cluster db2:9001,127.0.0.1:9001"] {
        Process::on_machine(SERVER_DOWN, "", words)?.logs("failed to lookup address").await?;
    }
    // A name that has worked before is no typing error.
    let words = "--address db1:9001 --wait";
    let mut node = Process::on_machine(ONLY_HOSTS, "127.0.1.1 db1", words)?;
    node.logs("serving").await?;
    node.kill();
    node.child = serve_on_machine(&node.dir, ONLY_HOSTS, "", words)?;
    node.exits(1, "name server").await
}

/// A copy starts beside its original. Their host name has two addresses, so it can bind the other.
#[tokio::test]
#[ignore = "long, needs unshare, nsenter and ip"]
async fn a_copy_finds_its_original_under_their_common_name() -> Result<()> {
    let words = "--cluster db1:9001 --address db1:9001";
    let mut original = Process::on_machine(ONLY_HOSTS, "127.0.1.1 db1\n127.0.1.2 db1", words)?;
    original.logs("this node leads").await?;

    let dir = tempfile::tempdir()?;
    cluster_tests::copy_dir(&original.dir.path().join("data"), &dir.path().join("data"))?;
    let mut beside = Command::new("nsenter");
    beside.args(["--user", "--preserve-credentials", "--mount", "--net"]);
    beside.arg(format!("--target={}", original.child.id()));
    beside.arg(format!("--wd={}", dir.path().display())).arg(program()?);
    let child = serve(beside, &dir, &format!("--insecure {words}"))?;
    Process { child, dir }.exits(2, "node 1 still runs at 127.0.1.").await
}
