//! What a container does to a node and its commands: variables of others, a read-only root, and no
//! way to copy a file in or out.

use std::fs::{self, File};
use std::process::{Command, Output};

use anyhow::Result;
use cluster_tests::commands::{printed, quire, refused_at_last, refused_to_begin};
use cluster_tests::{Cluster, Options, wait_for};

use crate::protocols::{Http, logged};

/// Root can write to a directory of any mode, but not to this one.
const UNWRITABLE: &str = "/dev/null/tmp";

/// Returns the variables that Kubernetes sets in each pod for a Service.
pub fn service_links(service: &str) -> Vec<(String, String)> {
    let prefix = service.to_uppercase().replace('-', "_");
    let links = [
        ("SERVICE_HOST", "127.0.0.1"),
        ("SERVICE_PORT", "9001"),
        ("SERVICE_PORT_QUIRE", "9001"),
        ("PORT", "tcp://127.0.0.1:9001"),
        ("PORT_9001_TCP", "tcp://127.0.0.1:9001"),
        ("PORT_9001_TCP_PROTO", "tcp"),
        ("PORT_9001_TCP_PORT", "9001"),
        ("PORT_9001_TCP_ADDR", "127.0.0.1"),
    ];
    links.map(|(name, value)| (format!("{prefix}_{name}"), value.to_owned())).into()
}

/// Kubernetes and a deployment's scripts use Quire's prefix too. The node must start.
#[tokio::test]
async fn variables_of_others_stop_no_node() -> Result<()> {
    let mut options = Options::new(1);
    for end in ["", "-client", "-cluster", "-log", "-data", "-member", "-0", "-pr--12"] {
        options.environment.extend(service_links(&format!("quire{end}")));
    }
    for name in "VERSION IMAGE TAG URL HOST HOME USER TOKEN UID IP CLUSTER_NAME".split(' ') {
        options.environment.push((format!("QUIRE_{name}"), "1".to_owned()));
    }
    logged(&Cluster::start_with(options).await?, 1, "QUIRE_VERSION").await
}

/// A node must not run without a setting that its operator has misspelt.
#[test]
fn a_misspelt_setting_is_refused() -> Result<()> {
    let names = "ADRESS DATADIR CLUSTRE JION SECRET SCHEMA DIR CONFG HEARTBEAT LOG_LEVEL \
                 LIMITS__RAM TIMEOUT__LOCK";
    for name in names.split(' ').map(|name| format!("QUIRE_{name}")) {
        let output = quire()?.args(["config", "print"]).env(&name, "1").output()?;
        refused_to_begin(&output, &[&name, "unknown key"])?;
    }
    Ok(())
}

/// The container has reached its limit of processes. The node serves, so its health check must pass.
#[tokio::test]
async fn the_health_check_needs_no_thread() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut health = quire()?;
    health.arg("health").env("QUIRE_DATA_DIR", cluster.dir(1));
    // No thread gets a stack of this size.
    printed(&health.env("RUST_MIN_STACK", (1u64 << 60).to_string()).output()?).map(drop)
}

/// A node with the database `shop`, under a read-only root.
struct ReadOnly(Cluster);

impl ReadOnly {
    async fn start() -> Result<ReadOnly> {
        let environment = vec![("TMPDIR".to_owned(), UNWRITABLE.to_owned())];
        let node = ReadOnly(Cluster::start_with(Options { environment, ..Options::new(1) }).await?);
        let sql = b"CREATE TABLE item(name); INSERT INTO item VALUES('tea');";
        printed(&node.pipe_into("import shop -", sql)?)?;
        Ok(node)
    }

    fn command(&self, words: &str) -> Result<Command> {
        let mut command = quire()?;
        command.args(words.split(' ')).current_dir(self.0.dir(1).join(".."));
        command.env("TMPDIR", UNWRITABLE).env("QUIRE_DATA_DIR", self.0.dir(1));
        Ok(command)
    }

    fn run(&self, words: &str) -> Result<Vec<u8>> {
        let output = self.command(words)?.output()?;
        assert!(output.status.success(), "{words}: {output:?}");
        Ok(output.stdout)
    }

    fn pipe_into(&self, words: &str, bytes: &[u8]) -> Result<Output> {
        let input = self.0.scratch("input");
        fs::write(&input, bytes)?;
        Ok(self.command(words)?.stdin(File::open(input)?).output()?)
    }

    fn check_has_tea(&self, database: &str) -> Result<()> {
        assert_eq!(self.run(&format!("export {database} --table item"))?, b"name\r\ntea\r\n");
        let names = cluster_tests::file_names(self.0.dir(1))?;
        assert!(!names.iter().any(|name| name.starts_with(".quire-")), "{names:?}");
        Ok(())
    }
}

/// An operator drops a table under a read-only root. The archive must show that, and undo it. Where
/// no directory takes files, a check must not blame the archive.
#[tokio::test]
async fn an_archive_needs_no_tmp() -> Result<()> {
    let node = ReadOnly::start().await?;
    let archive = node.0.scratch("archive");
    fs::create_dir(&archive)?;
    node.run(&format!("archive on shop {archive}"))?;
    let mut http = Http::plain(node.0.address(1));
    http.rows("shop", "DROP TABLE item").await?;

    let verify = format!("archive verify --all {archive}");
    node.run(&verify)?;
    for words in ["history shop", "history shop --full"] {
        assert!(String::from_utf8(node.run(words)?)?.contains("DROP TABLE"), "{words}");
    }
    assert!(http.send("GET /db/shop/commits", "").await?.text().contains("DROP TABLE"));
    node.run("restore shop --as-of 1 --into before")?;
    node.check_has_tea("before")?;

    let mut elsewhere = node.command(&format!("{verify} --server {}", node.0.address(1)))?;
    refused_at_last(&elsewhere.env_remove("QUIRE_DATA_DIR").output()?, "TMPDIR chooses another")
}

/// Backups, dumps and users must leave a container through a pipe, and come back through one.
#[tokio::test]
async fn files_pass_through_pipes() -> Result<()> {
    let node = ReadOnly::start().await?;
    let backup = node.run("backup shop -")?;
    printed(&node.pipe_into("backup verify -", &backup)?)?;
    refused_at_last(&node.pipe_into("restore copy -", &backup[..backup.len() - 1])?, "cut short")?;
    printed(&node.pipe_into("restore copy -", &backup)?)?;
    node.check_has_tea("copy")?;

    let key = String::from_utf8(node.run("backup keygen key")?)?;
    let encrypted = node.run(&format!("backup shop - --encrypt-to {}", key.trim()))?;
    assert!(encrypted.starts_with(b"age-encryption"));
    printed(&node.pipe_into("restore decrypted - --identity key", &encrypted)?)?;
    node.check_has_tea("decrypted")?;

    printed(&node.pipe_into("import dumped -", &node.run("dump shop -")?)?)?;
    node.check_has_tea("dumped")?;

    node.run("user add app --role read")?;
    let users = node.run("user export -")?;
    node.run("user remove app")?;
    printed(&node.pipe_into("user import -", &users)?)?;
    node.run("user token app")?;

    refused_at_last(&node.command("backup --all -")?.output()?, "need a directory")?;
    for words in ["backup shop -", "dump shop -", "user export -"] {
        let (_, unread) = std::io::pipe()?;
        refused_at_last(&node.command(words)?.stdout(unread).output()?, "standard output")?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long, needs unshare"]
async fn a_signal_ends_a_command_that_is_process_one() -> Result<()> {
    use rustix::process::{Pid, Signal, kill_process};

    for (signal, code) in [(Signal::INT, 130), (Signal::TERM, 143)] {
        let unresponsive = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let mut unshare = tokio::process::Command::new("unshare");
        unshare.args(["-r", "--pid", "--fork", "--kill-child"]).arg(cluster_tests::program()?);
        unshare.args([
            "sql",
            "shop",
            "SELECT 1",
            "--server",
            &unresponsive.local_addr()?.to_string(),
        ]);
        let mut unshare = unshare.kill_on_drop(true).spawn()?;
        let _connection =
            tokio::time::timeout(cluster_tests::PATIENCE, unresponsive.accept()).await??;

        let parent = unshare.id().unwrap();
        let child = fs::read_to_string(format!("/proc/{parent}/task/{parent}/children"))?;
        kill_process(Pid::from_raw(child.trim().parse()?).unwrap(), signal)?;
        assert_eq!(unshare.wait().await?.code(), Some(code));
    }
    Ok(())
}

/// A script runs a command right after the first start of a secured node. The command must wait for
/// that node, and not try its port without TLS.
#[tokio::test]
async fn a_command_waits_for_the_first_start() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let secret = dir.path().join("secret");
    fs::write(&secret, printed(&quire()?.args(["cert", "secret", "-"]).output()?)?)?;
    let cluster = Cluster::launch(Options::new(1).set("secret_file", &secret.to_string_lossy()))?;
    let control = cluster.dir(1).join("control.sock");
    wait_for("the socket", async || Ok(control.exists().then_some(()))).await?;

    let mut list = quire()?;
    let listed =
        printed(&list.args(["cluster", "list"]).env("QUIRE_DATA_DIR", cluster.dir(1)).output()?)?;
    assert!(listed.contains(cluster.address(1)), "{listed}");
    Ok(())
}

/// An engine mounts an empty directory in the place of a mistyped one.
#[tokio::test]
async fn an_empty_build_is_warned_of() -> Result<()> {
    let empty = tempfile::tempdir()?;
    let options = Options::new(1).set("schema.dir", &empty.path().to_string_lossy());
    logged(&Cluster::start_with(options).await?, 1, "has no updates").await
}
