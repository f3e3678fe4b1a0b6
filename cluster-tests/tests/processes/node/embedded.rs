//! Applications that embed their nodes, on a cluster with a secret.

#[expect(dead_code, reason = "a test cannot call `main`")]
mod program;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::commands::{printed, quire};
use cluster_tests::{PATIENCE, free_address, wait_for};
use quire::client::{Database, Options};
use quire::node::{Config, Node};
use quire::schema::{Gate, Module, Update, embed_migrations};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::protocols::Http;

const NOTE: &str = "CREATE TABLE note(id INTEGER PRIMARY KEY, text TEXT NOT NULL);";
const UNIQUE: &str = "CREATE UNIQUE INDEX note_text ON note(text);";
const CORRECTED: &str = "CREATE UNIQUE INDEX note_text ON note(text) WHERE text != 'twin';";

/// The directories, the addresses and the secret of three members.
struct Site {
    dir: TempDir,
    addresses: [String; 3],
}

impl Site {
    fn new() -> Result<Site> {
        let addresses = [free_address()?, free_address()?, free_address()?];
        let site = Site { dir: tempfile::tempdir()?, addresses };
        fs::write(
            site.path("secret"),
            printed(&quire()?.args(["cert", "secret", "-"]).output()?)?,
        )?;
        Ok(site)
    }

    fn path(&self, name: impl ToString) -> PathBuf {
        self.dir.path().join(name.to_string())
    }

    fn config(&self, index: usize) -> Config {
        Config {
            data_dir: self.path(index),
            address: self.addresses[index].clone(),
            cluster: self.addresses.to_vec(),
            secret_file: Some(self.path("secret")),
            ..Config::default()
        }
    }

    async fn start_all(&self, updates: &Module) -> Result<Vec<Node>> {
        let start = |index| Node::start_with_schema(self.config(index), updates.clone());
        let nodes = futures::future::try_join_all((0..3).map(start)).await?;
        for node in &nodes {
            tokio::time::timeout(PATIENCE, node.wait_ready()).await??;
        }
        let voters = async || {
            Ok(self.quire(0, "cluster list").ok().filter(|it| it.matches("voter").count() == 3))
        };
        wait_for("three voters", voters).await?;
        Ok(nodes)
    }

    /// Runs a command at a member's control socket.
    fn quire(&self, index: usize, words: &str) -> Result<String> {
        printed(&quire()?.args(words.split(' ')).env("QUIRE_DATA_DIR", self.path(index)).output()?)
    }

    async fn probe(&self, index: usize, path: &str) -> (u16, String) {
        let reply = Http::plain(&self.addresses[index]).send(&format!("GET {path}"), "").await;
        reply.map(|reply| (reply.status, reply.text())).unwrap_or_default()
    }
}

#[test]
fn the_guide_shows_the_tested_program() {
    let (guide, program) =
        (include_str!("../../../../docs/embedding.md"), include_str!("embedded/program.rs"));
    assert!(guide.contains(&format!("```rust\n{program}```")));
    assert!(program.lines().count() <= 60);
}

/// One instance. Its updates come from a folder, so that the test need not compile each release.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "another test runs it"]
async fn subprocess_instance() -> Result<()> {
    program::run(Module::read("app", Path::new(&std::env::var("UPDATES")?))?).await
}

struct Instances {
    site: Site,
    http: [String; 3],
    running: [Option<Child>; 3],
}

impl Instances {
    /// Writes a folder as Diesel does.
    fn release(&self, name: &str, updates: &[&str]) -> Result<PathBuf> {
        for (day, sql) in (1..).zip(updates) {
            let dir = self.site.path(name).join(format!("2027-01-0{day}-000000_note"));
            fs::create_dir_all(&dir)?;
            fs::write(dir.join("up.sql"), sql)?;
            fs::write(dir.join("down.sql"), "DROP TABLE note;")?;
        }
        Ok(self.site.path(name))
    }

    fn start(&mut self, index: usize, release: &Path) -> Result<()> {
        let site = &self.site;
        let mut command = Command::new(std::env::current_exe()?);
        command.args([
            "--exact",
            "node::embedded::subprocess_instance",
            "--ignored",
            "--nocapture",
        ]);
        command
            .env("QUIRE_DATA_DIR", site.path(index))
            .env("QUIRE_SECRET_FILE", site.path("secret"));
        command.env("QUIRE_ADDRESS", &site.addresses[index]);
        command.env("QUIRE_CLUSTER", site.addresses.join(","));
        command.env("HTTP", &self.http[index]).env("UPDATES", release);
        let log = File::create(site.path(format!("{index}.log")))?;
        self.running[index] = Some(command.stdout(log).spawn()?);
        Ok(())
    }

    async fn end(&mut self, index: usize, signal: Signal) -> Result<()> {
        let child = self.running[index].as_mut().context("it does not run")?;
        kill_process(Pid::from_child(child), signal)?;
        let status = wait_for("the instance to end", async || Ok(child.try_wait()?)).await?;
        ensure!(status.success() || signal == Signal::KILL, "{status}");
        Ok(())
    }

    /// Waits until the answer of a probe has this status and these words.
    async fn wait_probe(&self, index: usize, path: &str, wanted: (u16, &str)) -> Result<()> {
        let answers = async || {
            let (status, text) = self.site.probe(index, path).await;
            Ok((status == wanted.0 && text.contains(wanted.1)).then_some(()))
        };
        let log = || fs::read_to_string(self.site.path(format!("{index}.log"))).unwrap_or_default();
        wait_for(path, answers).await.with_context(log)
    }

    /// The guide's loop.
    async fn roll(&mut self, release: &Path) -> Result<()> {
        for index in [2, 1, 0] {
            self.end(index, Signal::TERM).await?;
            self.start(index, release)?;
            self.wait_probe(index, "/readyz?rollout", (200, "")).await?;
        }
        self.wait_probe(2, "/readyz", (200, "")).await
    }

    /// Adds a note through each of these instances, as soon as it listens.
    async fn add_through(&self, indexes: &[usize], text: &str) -> Result<()> {
        for &index in indexes {
            let address = &self.http[index];
            let listens = async || Ok(tokio::net::TcpStream::connect(address).await.ok());
            wait_for("the instance to listen", listens).await?;
            let reply = Http::plain(address).send("POST /notes", format!("{text} {index}")).await?;
            ensure!(reply.status == 200, "{}", reply.text());
        }
        Ok(())
    }
}

impl Drop for Instances {
    fn drop(&mut self) {
        for child in self.running.iter_mut().flatten() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Sends notes to the instances in turn, and returns those that were acknowledged.
async fn keep_adding(http: [String; 3], is_over: Arc<AtomicBool>) -> Vec<String> {
    let mut acknowledged = Vec::new();
    for number in (0..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
        let text = format!("note {number}");
        let reply = Http::plain(&http[number % 3]).send("POST /notes", &text).await;
        acknowledged.extend(reply.is_ok_and(|reply| reply.status == 200).then_some(text));
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    acknowledged
}

/// The guide's program outlives a killed leader, a failed update, its rollback and its correction.
#[tokio::test(flavor = "multi_thread")]
async fn three_instances_of_the_guides_program_keep_each_note_once() -> Result<()> {
    let http = [free_address()?, free_address()?, free_address()?];
    let mut all = Instances { site: Site::new()?, http, running: [None, None, None] };
    let first = all.release("first", &[NOTE])?;
    (0..3).try_for_each(|index| all.start(index, &first))?;
    all.add_through(&[0, 1, 2], "founded").await?;
    for index in 0..3 {
        all.wait_probe(index, "/readyz?rollout", (200, "")).await?;
    }
    let log = fs::read_to_string(all.site.path("0.log"))?;
    ensure!(
        log.contains("the schema gate is open") && !log.contains("used SQLite before"),
        "{log}"
    );
    let is_over = Arc::new(AtomicBool::new(false));
    let adding = tokio::spawn(keep_adding(all.http.clone(), is_over.clone()));

    if !all.site.quire(0, "health")?.contains("(node 1)") {
        all.site.quire(0, "cluster transfer 1")?;
    }
    all.end(0, Signal::KILL).await?;
    all.add_through(&[1, 2], "without the leader").await?;
    all.start(0, &first)?;
    all.add_through(&[0], "back").await?;

    for _ in 0..2 {
        ensure!(Http::plain(&all.http[0]).send("POST /notes", "twin").await?.status == 200);
    }
    all.end(2, Signal::TERM).await?;
    all.start(2, &all.release("failing", &[NOTE, UNIQUE])?)?;
    all.wait_probe(2, "/readyz?rollout", (503, "UNIQUE constraint failed: note.text")).await?;
    // The failed instance still votes.
    all.end(1, Signal::KILL).await?;
    all.add_through(&[0], "beside the failure").await?;
    all.start(1, &first)?;

    all.roll(&first).await?;
    all.add_through(&[0, 1, 2], "rolled back").await?;
    all.roll(&all.release("corrected", &[NOTE, CORRECTED])?).await?;
    all.add_through(&[0, 1, 2], "corrected").await?;

    is_over.store(true, Ordering::Relaxed);
    let acknowledged = adding.await?;
    let stored: Vec<String> =
        serde_json::from_str(&Http::plain(&all.http[1]).send("GET /notes", "").await?.text())?;
    ensure!(acknowledged.len() > 10, "{acknowledged:?}");
    for text in acknowledged {
        assert_eq!(stored.iter().filter(|it| **it == text).count(), 1, "{text}");
    }
    assert_eq!(stored.iter().filter(|it| !it.starts_with("note ")).count(), 15, "{stored:?}");
    ensure!(all.site.quire(0, "sql main .indexes")?.contains("note_text"));
    Ok(())
}

fn main_of(node: &Node, token: Option<&str>) -> Database {
    let options = Options { token: token.map(str::to_owned), ..Options::default() };
    node.client(options).database("main")
}

/// Each member's client is an admin wherever the leader is, unless it was given a token.
#[tokio::test(flavor = "multi_thread")]
async fn a_token_limits_the_client_of_any_member() -> Result<()> {
    let site = Site::new()?;
    let diesels = embed_migrations!("$CARGO_MANIFEST_DIR/migrations").module("app")?;
    let nodes = site.start_all(&diesels).await?;
    site.quire(0, "user add reader --role main=read")?;
    let token = site.quire(0, "user token reader")?;

    for node in &nodes {
        main_of(node, None).execute("DELETE FROM sale", ()).await?;
        let reader = main_of(node, Some(token.trim()));
        reader.query("SELECT * FROM sale", ()).await?;
        let denied = reader.execute("DELETE FROM sale", ()).await.unwrap_err().to_string();
        ensure!(denied.contains("needs the role write"), "{denied}");
        ensure!(main_of(node, Some("wrong")).query("SELECT 1", ()).await.is_err());
    }
    Ok(())
}

/// The data goes bad after the rehearsals, so the last member's update fails. No member may end, and
/// the closed gates must refuse the applications' clients. A repair opens them.
#[tokio::test(flavor = "multi_thread")]
async fn a_failed_update_closes_all_gates_to_the_application() -> Result<()> {
    let site = Site::new()?;
    let first = Module::files("app", [("0001_note.sql", NOTE)])?;
    let unique = Module::files("app", [("0001_note.sql", NOTE), ("0002_unique.sql", UNIQUE)])?;
    let mut nodes = site.start_all(&first).await?;
    for index in [2, 1, 0] {
        if index == 0 {
            main_of(&nodes[0], None).execute("INSERT INTO note(text) VALUES (1), (1)", ()).await?;
        }
        nodes.remove(index).stop().await;
        nodes.insert(index, Node::start_with_schema(site.config(index), unique.clone()).await?);
        let passes =
            async || Ok((site.probe(index, "/readyz?rollout").await.0 == 200).then_some(()));
        if index > 0 {
            wait_for("the rehearsal", passes).await?;
        }
    }

    for node in &nodes {
        let has_failed = |gate: &Gate| matches!(gate, Gate::Failed(why) if why.contains("UNIQUE"));
        let mut gate = node.gate().context("no gate")?;
        // A member that misses the news gets it at the next attempt, whose pause grows with the load.
        let failed = tokio::time::timeout(5 * PATIENCE, gate.wait_for(has_failed));
        failed.await.context("a gate knows of no failure")??;
    }
    for node in &nodes {
        let notes = main_of(node, None).timeout(Duration::from_secs(1));
        let refused = notes.execute("DELETE FROM note", ()).await.unwrap_err().to_string();
        ensure!(refused.contains("UNIQUE constraint failed"), "{refused}");
    }

    nodes.remove(1).stop().await;
    fs::write(site.path(1).join("patch.global.sql"), "DELETE FROM note WHERE id = 2;")?;
    nodes.push(Node::start_with_schema(site.config(1), unique).await?);
    for node in &nodes {
        tokio::time::timeout(PATIENCE, node.wait_ready()).await??;
    }
    assert_eq!(main_of(&nodes[2], None).query_as::<i64>("SELECT id FROM note", ()).await?, [1]);
    Ok(())
}

/// An update in Rust may have effects, such as a sent mail. It must run only in the migration.
#[tokio::test(flavor = "multi_thread")]
async fn a_rehearsal_ends_before_code_in_rust() -> Result<()> {
    static RUNS: AtomicUsize = AtomicUsize::new(0);
    let site = Site::new()?;
    let first = Module::files("app", [("0001_note.sql", NOTE)])?;
    let mut second = first.clone();
    second.add(Update::function("mail", |_| {
        RUNS.fetch_add(1, Ordering::SeqCst);
        Box::pin(async { Ok(()) })
    }));
    let mut nodes = site.start_all(&first).await?;
    for index in [2, 1, 0] {
        assert_eq!(RUNS.load(Ordering::SeqCst), 0);
        nodes.remove(index).stop().await;
        nodes.insert(index, Node::start_with_schema(site.config(index), second.clone()).await?);
        let passes =
            async || Ok((site.probe(index, "/readyz?rollout").await.0 == 200).then_some(()));
        wait_for("the probe", passes).await?;
    }
    assert_eq!(RUNS.load(Ordering::SeqCst), 1);
    Ok(())
}
