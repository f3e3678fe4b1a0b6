//! `quire restore --as-of` in a destination with several histories. It gives the rows that the
//! operator means, or names the cause and changes nothing.

mod choices;
mod clusters;
mod costs;
mod destinations;
mod forks;
mod gates;
mod latest;
mod model;
mod outages;
mod protection;
mod settings;
mod stale;
mod successors;
mod year;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::at_control;
use cluster_tests::commands::printed;
use cluster_tests::{Cluster, Options, copy_dir, file_names, program, wait_for};
use serde_json::Value;
use tempfile::TempDir;

use crate::protocols::Http;

const TABLE: &str = "CREATE TABLE t(n INTEGER)";

fn run(cluster: &Cluster, words: &str) -> Result<String> {
    printed(&at_control(cluster, words)?).context(words.to_owned())
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr[..]].concat()).into_owned()
}

/// Runs a command that must exit with `code`, and print each of `parts`. Returns all that it printed.
fn says(cluster: &Cluster, words: &str, code: i32, parts: &[&str]) -> Result<String> {
    let output = at_control(cluster, words)?;
    let said = said(&output);
    ensure!(output.status.code() == Some(code), "{words}: {}: {said}", output.status);
    for part in parts {
        ensure!(said.contains(part), "{words}: expected `{part}`: {said}");
    }
    Ok(said)
}

/// Returns the flags of each reading that a refusal lists, with its description.
fn options(said: &str) -> Vec<(&str, &str)> {
    said.lines()
        .filter(|line| line.starts_with("--"))
        .filter_map(|it| it.split_once(": "))
        .collect()
}

/// Returns the flags of the only reading that has `words` in its description.
fn option<'a>(said: &'a str, words: &str) -> Result<&'a str> {
    let mut fitting = options(said);
    fitting.retain(|(_, what)| what.contains(words));
    ensure!(fitting.len() == 1, "expected one reading with `{words}`: {said}");
    Ok(fitting[0].0)
}

fn http(cluster: &Cluster) -> Http {
    Http::plain(cluster.address(1))
}

async fn insert(cluster: &Cluster, name: &str, rows: impl IntoIterator<Item = i64>) -> Result<()> {
    let database = cluster.client()?.database(name);
    for n in rows {
        database.execute("INSERT INTO t VALUES(?)", (n,)).await?;
    }
    Ok(())
}

/// Creates a database as any client does, by using its name.
async fn create(cluster: &Cluster, name: &str, rows: impl IntoIterator<Item = i64>) -> Result<()> {
    cluster.client()?.database(name).execute(TABLE, ()).await?;
    insert(cluster, name, rows).await
}

async fn rows(cluster: &Cluster, name: &str) -> Result<Vec<i64>> {
    Ok(cluster.client()?.database(name).query_as("SELECT n FROM t ORDER BY rowid", ()).await?)
}

async fn databases(cluster: &Cluster) -> Result<Vec<String>> {
    let mut names = cluster.client()?.databases().await?;
    names.sort();
    Ok(names)
}

/// Starts a cluster that archives `shop` with these rows. Returns the destination too.
async fn start_with_shop(options: Options, rows: &[i64]) -> Result<(Cluster, String)> {
    let cluster = Cluster::start_with(options).await?;
    let destination = cluster.scratch("place");
    create(&cluster, "shop", []).await?;
    run(&cluster, &format!("archive on shop {destination}"))?;
    insert(&cluster, "shop", rows.iter().copied()).await?;
    Ok((cluster, destination))
}

/// Starts the node again, and waits until its archives have all commits.
async fn restart(cluster: &mut Cluster) -> Result<()> {
    cluster.restart(1)?;
    cluster.wait_for_leader().await?;
    wait_for("the node", async || Ok(databases(cluster).await.ok())).await?;
    settle(cluster).await
}

/// Starts a copy of the node's directory as a second cluster, as for staging.
async fn start_copy(original: &mut Cluster) -> Result<Cluster> {
    let mut copy = Cluster::launch(Options::new(1))?;
    copy.kill(1)?;
    settle(original).await?;
    original.stop(1)?;
    let _ = fs::remove_dir_all(copy.dir(1));
    copy_dir(original.dir(1), copy.dir(1))?;
    // A copy does not start while it can reach the original.
    copy.flag(1, &["--moved-from", original.address(1)]);
    restart(&mut copy).await?;
    restart(original).await?;
    Ok(copy)
}

/// Stops the node, and makes a new cluster of its directory. Returns what the command printed.
async fn recover(cluster: &mut Cluster) -> Result<String> {
    cluster.stop(1)?;
    let mut command = Command::new(program()?);
    let said =
        printed(&command.args(["cluster", "recover", "--yes"]).arg(cluster.dir(1)).output()?)?;
    restart(cluster).await?;
    Ok(said)
}

fn id_of(cluster: &Cluster) -> Result<String> {
    let answer: Value = serde_json::from_str(&run(cluster, "cluster name --json")?)?;
    Ok(answer["cluster"].as_str().context("a cluster")?.to_owned())
}

/// Waits until each archive has all commits, and each destination knows all databases.
pub(super) async fn settle(cluster: &Cluster) -> Result<()> {
    settle_through(&mut http(cluster), databases(cluster).await?).await
}

/// Like [`settle`], with an admin's connection and the names of all databases.
pub async fn settle_through(http: &mut Http, mut names: Vec<String>) -> Result<()> {
    let id = http.ok("GET /cluster", "").await?["cluster"].take();
    let id = id.as_str().context("a cluster")?;
    names.push("_quire".to_owned());
    names.sort();

    // Each copy of the cluster has a file of its own.
    let is_listed = |archive: &Value, file: &Path| {
        let manifest: Value = serde_json::from_slice(&fs::read(file).ok()?).ok()?;
        let mut living = manifest["databases"].as_array()?.clone();
        living.retain(|it| it["until_ms"].is_null());
        let mut listed: Vec<&str> = living.iter().filter_map(|it| it["name"].as_str()).collect();
        listed.sort_unstable();

        let system = living.iter().find(|it| it["name"] == "_quire")?["id"].to_string();
        let has_settings =
            archive["database"] != "_quire" || manifest["archived"][system] == archive["version"];
        Some(manifest["cluster"] == id && listed == names && has_settings)
    };
    let is_settled = |archive: &Value| {
        let root = Path::new(archive["destination"].as_str().unwrap_or_default()).join("_archive");
        // A file has its content before it gets its name.
        let names = file_names(&root).unwrap_or_default().into_iter();
        let mut names = names.filter(|name| name.ends_with("-facts.json"));
        archive["lag_seconds"] == 0.0
            && names.any(|name| is_listed(archive, &root.join(name)) == Some(true))
    };
    // Each flush adds a file. After 16, a merge would replace the files that a test has listed.
    let mut flushed = BTreeSet::new();
    wait_for("the archives", async || {
        let all = http.ok("GET /archives", "").await?["archives"].take();
        let all = all.as_array().context("archives")?;
        for archive in all.iter().filter(|it| it["database"] != "_quire") {
            let name = archive["database"].as_str().context("a name")?;
            if flushed.contains(name) {
                continue;
            }
            // A recovered cluster has no files of a dropped database, and ends its archive.
            if http.send(&format!("POST /db/{name}/archive"), "").await?.status != 200 {
                return Ok(None);
            }
            flushed.insert(name.to_owned());
        }
        Ok(all.iter().all(is_settled).then_some(()))
    })
    .await
}

/// Returns a time after all that has happened, and before all that follows. The list of databases
/// has its times to a quarter of a second.
async fn moment() -> String {
    tokio::time::sleep(Duration::from_millis(50)).await;
    let now = SystemTime::now();
    tokio::time::sleep(Duration::from_millis(700)).await;
    humantime::format_rfc3339_millis(now).to_string()
}

/// Returns the files of the archives in a destination, ordered by directory and name.
fn files(destination: &str) -> Result<Vec<PathBuf>> {
    let root = Path::new(destination).join("_archive");
    let mut files = Vec::new();
    for directory in file_names(&root)?.iter().map(|it| root.join(it)).filter(|it| it.is_dir()) {
        let names = file_names(&directory)?.into_iter().filter(|it| it.contains(".zst"));
        files.extend(names.map(|it| directory.join(it)));
    }
    Ok(files)
}

/// Removes the files that have `part` in their names.
fn remove_files(destination: &str, part: &str) -> Result<()> {
    let mut all = files(destination)?;
    all.retain(|it| it.file_name().is_some_and(|name| name.to_string_lossy().contains(part)));
    ensure!(!all.is_empty(), "no file has `{part}`");
    Ok(all.iter().try_for_each(fs::remove_file)?)
}

/// The clock of a node that preloads the drills' library.
struct Clock(TempDir);

impl Clock {
    fn new() -> Result<Clock> {
        let dir = tempfile::tempdir()?;
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/drills/machine.c");
        let mut compile = Command::new("cc");
        compile.args(["-shared", "-fPIC", "-o"]).arg(dir.path().join("machine.so")).arg(source);
        printed(&compile.output()?)?;
        Ok(Clock(dir))
    }

    fn options(&self) -> Options {
        let dir = self.0.path().display();
        let environment = vec![
            ("LD_PRELOAD".to_owned(), format!("{dir}/machine.so")),
            ("QUIRE_TEST_FAULTS".to_owned(), dir.to_string()),
        ];
        Options { environment, ..Options::new(1) }
    }

    /// `error` is `day-ahead` or `day-behind`. `None` corrects the clock, and so does a restart.
    fn set(&self, cluster: &Cluster, error: Option<&str>) -> Result<()> {
        let pid = cluster.pid(1).context("the node does not run")?;
        let file = |error: &str| self.0.path().join(format!("{pid}.{error}"));
        for error in ["day-ahead", "day-behind"] {
            let _ = fs::remove_file(file(error));
        }
        Ok(error.map_or(Ok(()), |error| fs::write(file(error), ""))?)
    }
}
