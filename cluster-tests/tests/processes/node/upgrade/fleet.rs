//! Helpers of the upgrade tests: builds, three nodes with a schema gate, and a client that writes.
//!
//! A build stands for a release of an application. Here it is a schema directory for
//! `quire serve --schema`. A level is written as (schema updates, API extensions). Quire adds two
//! updates of its own, so a build with one update and two extensions has the level (3, 2).

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use cluster_tests::tier::size;
use cluster_tests::{Cluster, Options, PATIENCE, wait_for};
use quire_client::{Client, Database, Options as ClientOptions, ReadLevel, SchemaStatus, Value};
use tokio::task::JoinHandle;

/// Database to which the updates are applied. The tests leave `schema.database` at its default.
pub const DATABASE: &str = "main";

pub const OPEN: &str = "Database is online";
pub const BEHIND: &str = "Database is not ready yet: this node's version is behind, please upgrade";

pub fn waits_for(behind: usize) -> String {
    format!(
        "Database is waiting for an upgrade: {behind} cluster members have not yet received the \
         update"
    )
}

/// Schema update of the new build. A second run would fail, because the table already exists.
pub const WORDS: &str = "-- Words get a table of their own.\n\
    CREATE TABLE words(n INTEGER PRIMARY KEY, word TEXT NOT NULL);\n\
    INSERT INTO words(word) VALUES ('first');\n";

pub struct Builds(pub tempfile::TempDir);

impl Builds {
    pub fn new() -> Result<Builds> {
        Ok(Builds(tempfile::tempdir()?))
    }

    pub fn make(
        &self,
        name: &str,
        extensions: &[&str],
        updates: &[(&str, &str)],
    ) -> Result<PathBuf> {
        let dir = self.0.path().join(name);
        std::fs::create_dir(&dir)?;
        std::fs::write(dir.join("extensions"), extensions.join("\n") + "\n")?;
        for (file, sql) in updates {
            std::fs::write(dir.join(file), sql)?;
        }
        Ok(dir)
    }

    pub fn old(&self) -> Result<PathBuf> {
        self.make("old", &["base"], &[])
    }

    pub fn new_words(&self) -> Result<PathBuf> {
        self.make("new", &["base", "words"], &[("0001_words.sql", WORDS)])
    }
}

pub struct Fleet {
    pub cluster: Cluster,
    pub builds: Builds,
    pub old: PathBuf,
    pub new: PathBuf,
}

/// One node in a schema status report: the node's id, status and level.
pub type Seen = (u64, String, (u64, u64));

pub fn seen(id: u64, status: &str, level: (u64, u64)) -> Seen {
    (id, status.to_owned(), level)
}

impl Fleet {
    /// Starts three nodes at the old level with open gates. Node 1 leads.
    pub async fn old() -> Result<Fleet> {
        Fleet::old_with(Options::new(3)).await
    }

    /// Like [`Fleet::old`], but an update first runs on the last node.
    pub async fn unrehearsed() -> Result<Fleet> {
        Fleet::old_with(Options::new(3).set("schema.rehearse", "false")).await
    }

    pub async fn old_with(options: Options) -> Result<Fleet> {
        let builds = Builds::new()?;
        let (old, new) = (builds.old()?, builds.new_words()?);
        let options = options.set("schema.dir", &old.display().to_string());
        let cluster = Cluster::start_with(options).await?;
        let fleet = Fleet { cluster, builds, old, new };
        fleet.wait_open(&[1, 2, 3]).await?;
        fleet.cluster.transfer(Some(1)).await?;
        Ok(fleet)
    }

    /// Returns a client with the time limit of the tests. Its writes have request ids.
    pub fn client(&self) -> Result<Client> {
        let (call_timeout, request_ids) = (PATIENCE, true);
        let options = ClientOptions { call_timeout, request_ids, ..ClientOptions::default() };
        Ok(Client::new(self.cluster.addresses(), options)?)
    }

    pub fn database(&self) -> Result<Database> {
        Ok(self.client()?.database(DATABASE))
    }

    pub fn at(&self, id: usize) -> Result<Client> {
        let all = self.cluster.client()?;
        Ok(all.at(self.cluster.address(id))?)
    }

    /// Returns the database for local reads on one node.
    pub fn local(&self, id: usize) -> Result<Database> {
        Ok(self.at(id)?.database(DATABASE).read_level(ReadLevel::Local))
    }

    /// Makes a node use `build` from its next start.
    pub fn install(&mut self, id: usize, build: &Path) {
        self.cluster.flag(id, &["--set", &format!("schema.dir={}", build.display())]);
    }

    pub fn upgrade(&mut self, id: usize, build: &Path) -> Result<()> {
        let ended = self.cluster.stop(id)?;
        ensure!(ended == Some(0), "node {id} ended with {ended:?}");
        self.install(id, build);
        self.cluster.restart(id)
    }

    pub async fn upgrade_all(&mut self, build: &Path) -> Result<()> {
        for id in [3, 2, 1] {
            self.upgrade(id, build)?;
            let gate = if id == 1 { OPEN.to_owned() } else { waits_for(id - 1) };
            self.wait_gate(id, &gate).await?;
        }
        self.wait_open(&[1, 2, 3]).await
    }

    pub async fn report(&self, id: usize) -> Option<SchemaStatus> {
        self.at(id).ok()?.schema().await.ok()
    }

    /// Waits until the gate of a node has this status text. A waiting gate also names the members
    /// that it waits for, and must have passed its rehearsal.
    pub async fn wait_gate(&self, id: usize, gate: &str) -> Result<()> {
        let mut last = None;
        let what = format!("the gate of node {id} to say: {gate}");
        let waited = wait_for(&what, async || {
            last = self.report(id).await;
            let said = last.as_ref().map(|report| report.gate.to_string()).unwrap_or_default();
            let rest = said.strip_prefix(gate);
            let names_members = |rest: &str| rest.starts_with(": member") && rest.ends_with(')');
            Ok(rest.filter(|rest| rest.is_empty() || names_members(rest)).map(drop))
        });
        let waited = waited.await;
        waited.with_context(|| format!("it says {:?}", last.map(|last| last.gate)))
    }

    /// Waits until the gate of a node has these words in its status text.
    pub async fn wait_says(&self, id: usize, words: &str) -> Result<()> {
        let mut said = String::new();
        let what = format!("node {id} to say: {words}");
        let waited = wait_for(&what, async || {
            said = self.report(id).await.unwrap_or_default().gate.to_string();
            Ok(said.contains(words).then_some(()))
        });
        let waited = waited.await;
        waited.with_context(|| format!("it says: {said}"))
    }

    pub async fn wait_open(&self, ids: &[usize]) -> Result<()> {
        for id in ids {
            self.wait_gate(*id, OPEN).await?;
        }
        Ok(())
    }

    /// Waits until each running node reports the `expected` nodes. Then checks that
    /// `quire cluster list` shows the same statuses.
    pub async fn wait_seen(&self, expected: &[Seen]) -> Result<()> {
        for id in self.cluster.running() {
            let mut last = Vec::new();
            let waited = wait_for("the operator's view", async || {
                let report = self.report(id).await.unwrap_or_default();
                let line = |node: &quire_client::SchemaNode| {
                    let level = (node.schema, node.api_extensions);
                    (node.id, node.status.to_string(), level)
                };
                last = report.nodes.iter().map(line).collect();
                Ok((last == expected).then_some(()))
            });
            let waited = waited.await;
            waited.with_context(|| format!("node {id} tells {last:?}, not {expected:?}"))?;
        }
        let output = self.cluster.quire(&["cluster", "list", "--json"])?;
        let lines = String::from_utf8(output.stdout)?;
        let mut listed = Vec::new();
        for line in lines.lines() {
            let line: serde_json::Value = serde_json::from_str(line)?;
            // A member without a row in `quire_nodes` has no status.
            if let Some(status) = line["status"].as_str() {
                listed.push((line["id"].as_u64().context("an id")?, status.to_owned()));
            }
        }
        let told: Vec<(u64, String)> =
            expected.iter().map(|(id, status, _)| (*id, status.clone())).collect();
        ensure!(listed == told, "quire cluster list: {listed:?}");
        Ok(())
    }

    pub async fn wait_all_online(&self, level: (u64, u64)) -> Result<()> {
        let all: Vec<Seen> = (1..=3).map(|id| seen(id, "Online", level)).collect();
        self.wait_seen(&all).await
    }

    /// Checks that `quire_schema` lists exactly `versions`, and that all nodes have the same data.
    pub async fn check_migrated(&self, versions: &[u64]) -> Result<()> {
        let db = self.database()?;
        let found: Vec<u64> =
            db.query_as("SELECT version FROM quire_schema ORDER BY version", vec![]).await?;
        ensure!(found == versions, "bookkeeping: {found:?}");
        self.wait_digests().await
    }

    pub async fn wait_digests(&self) -> Result<()> {
        wait_for("the digests to agree", async || {
            let output = self.cluster.quire(&["digest", "--deep", DATABASE])?;
            Ok(output.status.success().then_some(()))
        })
        .await
    }

    /// Returns the words in the table `words`. Each run of the update [`WORDS`] inserts one word.
    pub async fn words(&self) -> Result<Vec<String>> {
        Ok(self.database()?.query_as("SELECT word FROM words ORDER BY n", vec![]).await?)
    }

    /// Returns true when the leader's database has this table.
    pub async fn has_table(&self, name: &str) -> Result<bool> {
        let sql = "SELECT count(*) FROM sqlite_schema WHERE name = ?";
        let found: Vec<u64> = self.database()?.query_as(sql, vec![Value::from(name)]).await?;
        Ok(found == [1])
    }

    /// Returns the log of a node since its last start.
    pub fn last_life(&self, id: usize) -> String {
        let log = self.cluster.log(id);
        let start = log.rfind("clients are refused until all nodes have this schema level");
        log.get(start.unwrap_or(0)..).unwrap_or_default().to_owned()
    }

    /// Waits until a node has exited with code 1, and returns its error message.
    pub async fn gives_up(&mut self, id: usize) -> Result<String> {
        let code = self.cluster.wait_for_end(id).await?;
        let life = self.last_life(id);
        ensure!(code == Some(1), "node {id} ended with {code:?}: {life}");
        let line = life.lines().rfind(|line| line.starts_with("quire: "));
        Ok(line.with_context(|| format!("node {id} does not say why: {life}"))?.to_owned())
    }
}

pub struct Writer {
    acknowledged: Arc<Mutex<Vec<i64>>>,
    stop: Arc<AtomicBool>,
    task: JoinHandle<Result<()>>,
}

impl Writer {
    /// Starts a task that keeps inserting rows. `db` retries each call for up to [`PATIENCE`], so
    /// any error fails the test.
    pub async fn start(db: Database) -> Result<Writer> {
        db.execute("CREATE TABLE IF NOT EXISTS written(n INTEGER PRIMARY KEY)", vec![]).await?;
        let acknowledged = Arc::new(Mutex::new(Vec::new()));
        let stop = Arc::new(AtomicBool::new(false));
        let (to, until) = (acknowledged.clone(), stop.clone());
        let task = tokio::spawn(async move {
            for n in 1.. {
                if until.load(Ordering::SeqCst) {
                    break;
                }
                let row = vec![Value::from(n)];
                let written = db.execute("INSERT INTO written VALUES (?)", row).await;
                written.with_context(|| format!("row {n}"))?;
                to.lock().map_err(|_| anyhow!("a test failed"))?.push(n);
                // Pauses like a client that also has other work.
                tokio::time::sleep(Duration::from_millis(size(25, 3, 3))).await;
            }
            Ok(())
        });
        Ok(Writer { acknowledged, stop, task })
    }

    pub fn count(&self) -> usize {
        self.acknowledged.lock().map(|rows| rows.len()).unwrap_or_default()
    }

    pub async fn wait_progress(&mut self) -> Result<()> {
        let before = self.count();
        wait_for("the writing client to go on", async || {
            if self.task.is_finished() {
                (&mut self.task).await??;
                bail!("the writing client has ended");
            }
            Ok((self.count() >= before + 5).then_some(()))
        })
        .await
    }

    pub async fn finish(self, db: &Database) -> Result<()> {
        self.stop.store(true, Ordering::SeqCst);
        self.task.await??;
        let there: Vec<i64> = db.query_as("SELECT n FROM written ORDER BY n", vec![]).await?;
        let acknowledged = self.acknowledged.lock().map_err(|_| anyhow!("a test failed"))?;
        ensure!(*acknowledged == there, "{} rows of {}", there.len(), acknowledged.len());
        Ok(())
    }
}
