//! Drills in which whole databases enter and leave a cluster: imports, backups and restores.

use std::fs::{self, File};
use std::io::{BufReader, Read as _};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use quire_base::limits;
use quire_store::pages::{PAGE_SIZE, page_hash};
use tokio::process::{Child, Command};

use super::Size;
use super::drill::Drill;
use crate::{Cluster, Options, file_names, process_number, program, wait_for};

const IMPORT_MAX: Duration = Duration::from_secs(900);

/// Limit of the anonymous memory of `quire import`, for a file of any size.
const COMMAND_BYTES_MAX: u64 = 64 << 20;

/// An operator imports a large file twice. The first command is killed half-way, and must leave
/// nothing behind. The second command loses its leader half-way, and must finish.
pub async fn import(size: Size) -> Result<()> {
    // The overlay of a small machine, for which `memory_bytes_max` holds.
    let options = Options::new(3).set("limits.overlay_bytes", "64 MiB");
    let mut drill = Drill::start_with(options.set("timeouts.import", "20s")).await?;
    let (file, bytes) = (drill.cluster.scratch("big.db"), size.pick(200, 2000) * 1_000_000);
    let digest = generate(Path::new(&file), bytes)?;
    let client = drill.cluster.client()?;

    // If this import replaced the shop, the writers' rows would be lost.
    let mut killed = Importer::start(&drill.cluster, &["--replace", "shop", &file])?;
    killed.watch(&drill.cluster, Some(bytes / 2)).await?;
    let abandoned = import_files(&drill.cluster)?;
    killed.child.kill().await?;
    ensure!(!abandoned.is_empty(), "the unfinished import has no files");
    ensure!(client.databases().await? == ["shop"], "the unfinished import is visible");

    let begun = Instant::now();
    let mut importer = Importer::start(&drill.cluster, &["big", &file])?;
    importer.watch(&drill.cluster, Some(bytes / 2)).await?;
    let leader = drill.cluster.wait_for_leader().await?;
    ensure!(importer.child.try_wait()?.is_none(), "the import ended before the leader was killed");
    drill.cluster.kill(leader)?;
    drill.wait_for_writes().await?;
    drill.cluster.restart(leader)?;
    importer.watch(&drill.cluster, None).await?;
    let node_bytes = importer.node_bytes.max(killed.node_bytes);
    let command_bytes = importer.command_bytes;
    let output = importer.child.wait_with_output().await?;
    ensure!(output.status.success(), "{output:?}");
    println!(
        "{} MB in {:.0?}; most memory: {} MiB in a node, {} MiB in the command",
        bytes / 1_000_000,
        begun.elapsed(),
        node_bytes >> 20,
        command_bytes >> 20
    );
    ensure!(node_bytes <= limits::memory_bytes_max(0), "a node used {node_bytes} bytes");
    ensure!((1..=COMMAND_BYTES_MAX).contains(&command_bytes), "it used {command_bytes} bytes");
    // The client may ask the restarted member, which answers from its own copy.
    let big = wait_for("a digest of big", async || Ok(client.digest("big", false).await.ok()));
    ensure!(big.await?.value() == digest, "big differs from the file");

    wait_for("the files of the killed import to be removed", async || {
        let files = import_files(&drill.cluster)?;
        Ok((!files.iter().any(|name| abandoned.contains(name))).then_some(()))
    })
    .await?;
    drill.finish().await
}

/// Writes an SQLite file with `bytes` random bytes. Returns the digest of its pages.
fn generate(path: &Path, bytes: u64) -> Result<u128> {
    rusqlite::Connection::open(path)?.execute_batch(&format!(
        "PRAGMA page_size = {PAGE_SIZE}; PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF;
         CREATE TABLE b(id INTEGER PRIMARY KEY, x);
         WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {bytes} / 100000)
         INSERT INTO b SELECT i, randomblob(100000) FROM n"
    ))?;
    let pages = u32::try_from(fs::metadata(path)?.len() / PAGE_SIZE as u64)?;
    let (mut file, mut page, mut digest) = (BufReader::new(File::open(path)?), [0; PAGE_SIZE], 0);
    for number in 1..=pages {
        file.read_exact(&mut page)?;
        digest ^= page_hash(number, &page);
    }
    Ok(digest)
}

/// Returns the names of all members' database files, except those of the shop and of the node itself.
fn import_files(cluster: &Cluster) -> Result<Vec<String>> {
    let all = cluster.all().map(|id| cluster.database_files(id)).collect::<Result<Vec<_>>>()?;
    let is_import = |name: &String| !name.starts_with("shop.") && !name.starts_with("_quire.");
    Ok(all.concat().into_iter().filter(is_import).collect())
}

/// A running `quire import`, with the most anonymous memory that was seen while it ran.
struct Importer {
    child: Child,
    command_bytes: u64,
    node_bytes: u64,
}

impl Importer {
    fn start(cluster: &Cluster, arguments: &[&str]) -> Result<Importer> {
        let mut command = Command::new(program()?);
        command
            .args(["import", "--server", &cluster.servers(), "--timeout", "120s"])
            .args(arguments);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        Ok(Importer { child: command.kill_on_drop(true).spawn()?, command_bytes: 0, node_bytes: 0 })
    }

    /// Measures memory until the command has read `read_bytes`, and the nodes' own checkpoints have
    /// made files for it. With `None`, waits for the command's end.
    async fn watch(&mut self, cluster: &Cluster, read_bytes: Option<u64>) -> Result<()> {
        let (pid, begun) = (self.child.id().context("the import has ended")?, Instant::now());
        let mut ticks = tokio::time::interval(Duration::from_millis(10));
        while self.child.try_wait()?.is_none() {
            ensure!(begun.elapsed() < IMPORT_MAX, "the import does not end");
            for id in cluster.running() {
                self.node_bytes = self.node_bytes.max(cluster.memory_bytes(id, "RssAnon")?);
            }
            // A process that is just ending has no numbers.
            let number = |file, field| process_number(pid, file, field).unwrap_or(0);
            self.command_bytes = self.command_bytes.max(number("status", "RssAnon") << 10);
            if read_bytes.is_some_and(|bytes| number("io", "rchar") >= bytes)
                && !import_files(cluster)?.is_empty()
            {
                return Ok(());
            }
            ticks.tick().await;
        }
        if read_bytes.is_some() {
            let mut said = String::new();
            let mut stderr = self.child.stderr.take().context("no standard error")?;
            tokio::io::AsyncReadExt::read_to_string(&mut stderr, &mut said).await?;
            anyhow::bail!("the import has ended early: {said}");
        }
        Ok(())
    }
}

/// A schedule backs up all databases, also after its leader was killed. An operator then restores
/// them on an empty cluster, and undoes a wrong DELETE in the cluster that runs.
pub async fn backup_restored() -> Result<()> {
    let mut drill = Drill::start().await?;
    let client = drill.cluster.client()?;
    let stock = client.database("stock");
    stock.execute("CREATE TABLE item AS SELECT 'tea' AS name", ()).await?;
    let before = client.digest("stock", false).await?.value();
    let [dir, kept] = ["backups", "kept"].map(|name| drill.cluster.scratch(name));

    drill.command(&format!("backup schedule add --all {dir} --every 1s --keep 2"))?;
    let first = wait_for("a backup", async || Ok(backups(&dir, "stock").pop())).await?;
    let leader = drill.cluster.wait_for_leader().await?;
    drill.cluster.kill(leader)?;
    let newest = backups(&dir, "stock").pop().unwrap_or(first);
    wait_for("two new backups to replace all older ones", async || {
        let now = backups(&dir, "stock");
        Ok((now.len() == 2 && now[0] > newest).then_some(()))
    })
    .await?;
    drill.cluster.restart(leader)?;
    drill.prints(drill.cluster.wait_for_leader().await?, "backup schedule list", 0, &dir).await?;
    drill.command(&format!("backup schedule remove --all {dir}"))?;
    // A last run may still be active. It cannot change the directory under its new name.
    fs::rename(&dir, &kept)?;

    restore_on_an_empty_cluster(&kept, before).await?;

    stock.execute("DELETE FROM item", ()).await?;
    drill.prints(leader, &format!("restore stock {kept}"), 1, "use --replace").await?;
    drill.command(&format!("restore --replace stock {kept}"))?;
    ensure!(stock.query_as::<String>("SELECT name FROM item", ()).await? == ["tea"]);
    ensure!(client.digest("stock", false).await?.value() == before, "stock has another digest");
    drill.finish().await
}

async fn restore_on_an_empty_cluster(dir: &str, stock_digest: u128) -> Result<()> {
    let empty = Cluster::start(3).await?;
    let output = empty.quire(&["restore", "--all", dir])?;
    ensure!(output.status.success(), "{output:?}");
    let client = empty.client()?;
    let mut names = client.databases().await?;
    names.sort();
    ensure!(names == ["shop", "stock"], "{names:?}");
    ensure!(client.digest("stock", true).await?.value() == stock_digest, "stock differs");
    let shop = client.database("shop");
    let rows: Vec<i64> = shop.query_as("SELECT id FROM t", ()).await?;
    ensure!(rows.len() >= 20, "rows from before the schedule are missing: {rows:?}");
    shop.execute("INSERT INTO t VALUES(-1)", ()).await?;
    let output = empty.quire(&["digest", "--deep", "shop"])?;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}

/// Returns the names of the finished backups of a database, the oldest first.
fn backups(dir: &str, database: &str) -> Vec<String> {
    // The directory is missing until the first backup.
    let mut names = file_names(&Path::new(dir).join(database)).unwrap_or_default();
    names.retain(|name| name.ends_with(".db.zst"));
    names
}
