//! The content of the image works without a container engine. Three nodes start with the settings
//! of the Dockerfile and of compose.yaml, each in an empty root and a network namespace.
//!
//! `QUIRE_TEST_IMAGE` names the directory that the Dockerfile's build line has filled: see
//! `.ci/installs`. Without it, the root has the tested program and its shared libraries.

mod recipe;

use std::os::unix::fs::chown;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{printed, refused_to_begin};
use cluster_tests::{program, wait_for};
use rustix::process::{Pid, Signal, kill_process};

const DOCKERFILE: &str = include_str!("../../../../Dockerfile");
const COMPOSE: &str = include_str!("../../../../compose.yaml");

/// What an engine does for each process of a container. The arguments are the host name, the root,
/// the user, and then the environment and the command. `MOUNTS` has words such as `SOURCE:TARGET`.
const ENTER: &str = r#"set -e
hostname "$1"; root=$2; user=$3; shift 3
mount -t proc proc "$root/proc"
for device in null random urandom; do mount --bind /dev/$device "$root/dev/$device"; done
for it in $MOUNTS; do mkdir -p "$root${it#*:}"; mount --bind "${it%:*}" "$root${it#*:}"; done
chroot=$(command -v chroot)
while [ "${1#*=}" != "$1" ]; do variables="$variables $1"; shift; done
exec env -i $variables "$chroot" --userspec="$user" "$root" "$@""#;

/// Returns the arguments of each `name` instruction in the image's stage of the Dockerfile.
fn instructions(name: &str) -> Vec<String> {
    let stage = DOCKERFILE.split("\nFROM ").find(|stage| stage.starts_with("scratch")).unwrap();
    let stage = stage.replace("\\\n", "");
    stage.lines().filter_map(|line| line.strip_prefix(name)).map(|it| it.trim().into()).collect()
}

/// Returns the command of an instruction such as `CMD ["serve"]`.
fn command_of(name: &str) -> Result<Vec<String>> {
    let text = instructions(name).concat();
    Ok(serde_json::from_str(&text[text.find('[').context("no command")?..])?)
}

fn settings_of_compose() -> Vec<String> {
    let settings = COMPOSE.lines().map(str::trim).filter(|line| line.starts_with("QUIRE_"));
    settings.map(|line| line.replacen(": ", "=", 1).replace('"', "")).collect()
}

/// Services that build one tag at the same time fail with "already exists".
#[test]
fn the_services_share_no_tag() {
    let lines = || COMPOSE.lines().map(str::trim);
    assert!(lines().any(|line| line == "build: ."));
    assert_eq!(lines().find(|line| line.starts_with("image:")), None);
}

#[test]
fn the_secrets_of_the_manual_reach_no_build_and_no_commit() {
    let of_builds = include_str!("../../../../.dockerignore");
    let of_commits = include_str!("../../../../.gitignore");
    let mut rules = of_builds.lines().filter(|line| !line.starts_with('#'));
    assert_eq!(rules.next(), Some("*"));
    for allowed in rules.filter_map(|rule| rule.strip_prefix('!')) {
        let path = format!("{}/../{allowed}", env!("CARGO_MANIFEST_DIR"));
        assert!(std::fs::exists(path).unwrap(), "{allowed}");
    }
    for file in ["secret", "*.token", "*.key", "s3.env", "invitation", "users.json", "data"] {
        assert!(of_commits.lines().any(|line| line == format!("/{file}")), "{file}");
    }
}

/// The image of 0.1 had `sh`. Its target must not be the last one, which is the default.
#[test]
fn one_target_adds_a_shell() {
    let stages: Vec<&str> = DOCKERFILE.split("\nFROM ").collect();
    let [.., shell, default] = stages[..] else { panic!("{stages:?}") };
    assert!(shell.starts_with("bare AS shell\n") && shell.contains(" /bin /bin\n"), "{shell}");
    assert_eq!(default.trim(), "bare");
}

fn run(script: &str) -> Result<String> {
    printed(&Command::new("sh").args(["-ec", script]).output()?).context(script.to_owned())
}

/// A network namespace, which is removed with this value.
struct Namespace(String);

impl Namespace {
    fn new(name: &str) -> Result<Namespace> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let name = format!("quire-test-{}-{number}-{name}", std::process::id());
        run(&format!("ip netns add {name}; ip -n {name} link set lo up"))?;
        Ok(Namespace(name))
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        let _ = run(&format!("ip netns delete {}", self.0));
    }
}

struct Container {
    host: String,
    root: PathBuf,
    network: Namespace,
    settings: Vec<String>,
    mounts: Vec<String>,
    node: Option<Child>,
}

impl Container {
    fn new(dir: &Path, hosts: &[&str], index: usize, bridge: &Namespace) -> Result<Container> {
        let (host, root) = (hosts[index].to_owned(), dir.join(hosts[index]));
        fill(&root)?;
        let address = |index: usize| format!("172.18.0.{}", index + 2);
        let names = hosts.iter().enumerate().map(|(it, host)| format!("{} {host}\n", address(it)));
        let names: String = names.collect();
        std::fs::write(root.join("etc/hosts"), format!("127.0.0.1 localhost\n{names}"))?;
        let network = Namespace::new(&host)?;
        let (own, bridge, address) = (&network.0, &bridge.0, address(index));
        run(&format!(
            "ip -n {bridge} link add name port{index} type veth peer name eth0 netns {own}
             ip -n {bridge} link set port{index} master br0 up
             ip -n {own} address add {address}/24 dev eth0
             ip -n {own} link set eth0 up"
        ))?;
        Ok(Container {
            host,
            root,
            network,
            settings: settings_of_compose(),
            mounts: Vec::new(),
            node: None,
        })
    }

    fn command(&self, words: &[impl AsRef<str>]) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.network.0, "unshare", "--uts", "sh", "-c", ENTER]);
        command.args(["sh", &self.host]).arg(&self.root).args(instructions("USER"));
        command.args(instructions("ENV")).args(&self.settings);
        command.args(words.iter().map(AsRef::as_ref)).stdin(Stdio::null());
        command.env("MOUNTS", self.mounts.join(" "));
        command
    }

    fn start(&mut self) -> Result<()> {
        let words = [command_of("ENTRYPOINT")?, command_of("CMD")?].concat();
        let log = std::fs::File::create(self.root.with_extension("log"))?;
        self.node = Some(self.command(&words).stderr(log).spawn()?);
        Ok(())
    }

    fn check_health(&self) -> Result<Output> {
        Ok(self.command(&command_of("HEALTHCHECK")?).output()?)
    }

    async fn wait_until_healthy(&self) -> Result<()> {
        let is_healthy = async || Ok(self.check_health()?.status.success().then_some(()));
        let log = || std::fs::read_to_string(self.root.with_extension("log")).unwrap_or_default();
        wait_for("the health check", is_healthy).await.with_context(log)
    }

    fn quire(&self, words: &str) -> Result<String> {
        printed(&self.command(&["quire"]).args(words.split(' ')).output()?)
    }

    fn sql(&self, sql: &str) -> Result<String> {
        printed(
            &self.command(&["quire", "sql", "--create", "--mode", "csv", "shop", sql]).output()?,
        )
    }

    async fn stop(&mut self) -> Result<()> {
        let node = self.node.as_mut().context("not started")?;
        kill_process(Pid::from_child(node), Signal::TERM)?;
        let status = wait_for("the node to stop", async || Ok(node.try_wait()?)).await?;
        ensure!(status.success(), "{status}");
        Ok(())
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        if let Some(node) = &mut self.node {
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}

/// Fills a root with the image, and with the mount points of an engine.
fn fill(root: &Path) -> Result<()> {
    let shown = root.display();
    if let Ok(image) = std::env::var("QUIRE_TEST_IMAGE") {
        run(&format!("cp -a '{image}' '{shown}'"))?;
    } else {
        let program = program()?.display();
        run(&format!(
            "install -D '{program}' '{shown}/usr/local/bin/quire'
             for file in $(ldd '{program}' | grep -o '/[^ ]*'); do
                 install -D $file '{shown}'$file
             done
             install -d -m 1777 '{shown}/tmp'; install -d -m 0700 '{shown}/data'"
        ))?;
        let zones = DOCKERFILE.lines().find(|line| line.contains("zoneinfo")).context("zones")?;
        run(&zones.trim_matches([' ', '&', '\\']).replace(" /image", &format!(" '{shown}'")))?;
        chown(root.join("data"), Some(10001), Some(10001))?;
    }
    run(&format!("cd '{shown}'; mkdir -p dev etc proc; touch dev/null dev/random dev/urandom"))
        .map(drop)
}

#[tokio::test]
#[ignore = "long, needs root and iproute2"]
async fn three_containers_form_a_cluster_and_keep_their_rows() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let bridge = Namespace::new("bridge")?;
    run(&format!("ip -n {} link add name br0 up type bridge", bridge.0))?;
    let hosts = COMPOSE.lines().filter_map(|line| line.trim().strip_prefix("hostname: "));
    let hosts: Vec<_> = hosts.collect();
    let nodes = (0..3).map(|index| Container::new(dir.path(), &hosts, index, &bridge));
    let mut nodes = nodes.collect::<Result<Vec<_>>>()?;
    assert_eq!(nodes[0].check_health()?.status.code(), Some(1));

    for round in 1..=2 {
        nodes.iter_mut().try_for_each(Container::start)?;
        for node in &nodes {
            node.wait_until_healthy().await?;
            node.sql("CREATE TABLE IF NOT EXISTS t(n); INSERT INTO t VALUES(1)")?;
            // As `kubectl port-forward` connects.
            node.quire("cluster list --server 127.0.0.1:9001")?;
        }
        assert_eq!(nodes[0].sql("SELECT count(*) n FROM t")?, format!("n\r\n{}\r\n", 3 * round));
        for node in &mut nodes {
            node.stop().await?;
        }
    }
    Ok(())
}

/// A user publishes the port of a node that has no address. The port must reach the node while it
/// has TLS and users, and at no other time.
#[tokio::test]
#[ignore = "long, needs root, curl and iproute2"]
async fn a_published_port_reaches_only_a_secured_node() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let bridge = Namespace::new("engine")?;
    let engine = &bridge.0;
    run(&format!(
        "ip -n {engine} link add name br0 up type bridge
         ip -n {engine} address add 172.18.0.1/24 dev br0"
    ))?;
    let mut node = Container::new(dir.path(), &["alone"], 0, &bridge)?;
    let curl = format!("ip netns exec {engine} curl -sk --noproxy '*' -m 30 -w '%{{http_code}}'");
    let get = |scheme: &str| run(&format!("{curl} -o /dev/null {scheme}://172.18.0.2:9001/db"));

    node.settings = vec!["QUIRE_BOOTSTRAP=true".to_owned()];
    node.start()?;
    node.wait_until_healthy().await?;
    assert!(get("http").is_err());
    let log = std::fs::read_to_string(node.root.with_extension("log"))?;
    assert!(log.contains("no published port reaches this node"), "{log}");
    node.stop().await?;

    node.quire("cert secret /tmp/secret")?;
    node.settings.push("QUIRE_SECRET_FILE=/tmp/secret".to_owned());
    node.start()?;
    let asks_for_token = async || Ok(get("https").ok().filter(|status| status == "401"));
    wait_for("the demand for a token", asks_for_token).await?;

    node.quire("access off")?;
    wait_for("the refusal", async || Ok(get("https").err())).await.map(drop)
}

/// Makes a container for a single node, with a directory mounted at `/db`.
fn alone(dir: &Path, host: &str, bridge: &Namespace) -> Result<Container> {
    run(&format!("ip -n {} link add name br0 up type bridge", bridge.0))?;
    let mut node = Container::new(dir, &[host], 0, bridge)?;
    node.settings =
        vec![format!("QUIRE_CLUSTER={host}:9001"), "QUIRE_SECRET_FILE=/tmp/secret".into()];
    node.quire("cert secret /tmp/secret")?;
    std::fs::create_dir(node.root.join("db"))?;
    chown(node.root.join("db"), Some(10001), Some(10001))?;
    Ok(node)
}

#[tokio::test]
#[ignore = "long, needs root and iproute2"]
async fn sql_knows_the_time_zone_of_the_container() -> Result<()> {
    let (dir, bridge) = (tempfile::tempdir()?, Namespace::new("zones")?);
    let mut node = alone(dir.path(), "berlin", &bridge)?;
    node.settings.push("TZ=Europe/Berlin".to_owned());
    node.start()?;
    node.wait_until_healthy().await?;
    assert_eq!(node.sql("SELECT time('2026-07-01 12:00', 'localtime') t")?, "t\r\n14:00:00\r\n");
    Ok(())
}

/// A configuration file names a mounted directory. The node has run in the volume so far, as under
/// 0.17. It must not begin anew, and after a move of the files the health check must find it.
#[tokio::test]
#[ignore = "long, needs root and iproute2"]
async fn the_data_is_where_the_user_said() -> Result<()> {
    let (dir, bridge) = (tempfile::tempdir()?, Namespace::new("data")?);
    let mut node = alone(dir.path(), "mounted", &bridge)?;
    node.start()?;
    node.wait_until_healthy().await?;
    node.sql("CREATE TABLE t(n); INSERT INTO t VALUES(1)")?;
    node.stop().await?;

    std::fs::write(node.root.join("etc/node.toml"), "data_dir = \"/db\"\n")?;
    node.settings.push("QUIRE_CONFIG=/etc/node.toml".to_owned());
    let refused = node.command(&["quire", "serve"]).output()?;
    refused_to_begin(&refused, &["/db is new", "/data holds a node"])?;

    run(&format!("cd '{}'; mv data/* db", node.root.display()))?;
    node.start()?;
    node.wait_until_healthy().await?;
    assert_eq!(node.sql("SELECT n FROM t")?, "n\r\n1\r\n");
    assert_eq!(cluster_tests::file_names(&node.root.join("data"))?, ["control.sock"]);
    Ok(())
}
