//! `quire up` starts a cluster and restarts a node that has died. It stops the cluster on a signal,
//! and continues with the same data at its next start.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result};
use cluster_tests::commands::printed;
use cluster_tests::{free_ports, leader_known_to, program, wait_for};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};

use crate::cli::real_input::script;

pub struct Up {
    child: Child,
    out: PathBuf,
}

impl Up {
    pub fn start(dir: &Path, arguments: &[&str]) -> Result<Up> {
        let out = dir.join("out.txt");
        let file = std::fs::File::create(&out)?;
        let child = Command::new(program()?)
            .current_dir(dir)
            .arg("up")
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(file.try_clone()?)
            .stderr(file)
            .spawn()?;
        Ok(Up { child, out })
    }

    fn printed(&self) -> String {
        std::fs::read_to_string(&self.out).unwrap_or_default()
    }

    pub async fn wait_until_printed(&mut self, text: &str) -> Result<()> {
        wait_for(&format!("{text:?}"), async || {
            if let Some(status) = self.child.try_wait()? {
                anyhow::bail!("ended ({status}):\n{}", self.printed());
            }
            Ok(self.printed().contains(text).then_some(()))
        })
        .await
        .with_context(|| self.printed())
    }

    /// Presses Ctrl-C, and waits for the end.
    pub fn interrupt(mut self) -> Result<()> {
        self.signal(Signal::INT)?;
        anyhow::ensure!(self.child.wait()?.success(), "{}", self.printed());
        Ok(())
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill_process(pid(self.child.id())?, signal)?)
    }
}

impl Drop for Up {
    fn drop(&mut self) {
        // The nodes stop by themselves when their parent, `quire up`, is killed.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn pid(id: u32) -> Result<Pid> {
    Pid::from_raw(i32::try_from(id)?).context("no process id")
}

fn node_pid(dir: &Path, id: u32) -> Result<u32> {
    let path = dir.join(format!("quire-data/{id}/node.pid"));
    Ok(std::fs::read_to_string(path)?.trim().parse()?)
}

/// True when a process runs. A zombie does not count.
fn runs(id: u32) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{id}/status")).unwrap_or_default();
    let zombie = status.lines().any(|line| line.starts_with("State:") && line.contains('Z'));
    pid(id).is_ok_and(|pid| test_kill_process(pid).is_ok()) && !zombie
}

#[tokio::test]
async fn a_cluster_comes_up_loses_a_node_stops_and_is_resumed() -> Result<()> {
    let temp = tempfile::tempdir()?;
    let dir = temp.path();
    let port = free_ports(3)?[0];
    let mut up = Up::start(dir, &["--port", &port.to_string()])?;
    up.wait_until_printed("Ctrl-C stops the cluster").await?;
    for id in 1..=3_u16 {
        let line = format!("node {id}  127.0.0.1:{}  quire-data/{id}\n", port + id - 1);
        assert!(up.printed().contains(&line), "{}", up.printed());
    }

    let old = node_pid(dir, 2)?;
    kill_process(pid(old)?, Signal::KILL)?;
    up.wait_until_printed("node 2 ended (signal 9); starting it again in 100ms").await?;
    let address = format!("127.0.0.1:{}", port + 1);
    wait_for("node 2 to answer again", async || {
        let again = node_pid(dir, 2).is_ok_and(|new| new != old);
        Ok(if again { leader_known_to(&address).await } else { None })
    })
    .await?;

    let pids: Vec<u32> = (1..=3).map(|id| node_pid(dir, id)).collect::<Result<_>>()?;
    let asked = std::time::Instant::now();
    up.signal(Signal::TERM)?;
    let status = wait_for("up to stop", async || Ok(up.child.try_wait()?)).await?;
    println!("stopped within {:?}", asked.elapsed());
    assert_eq!(status.code(), Some(0), "{}", up.printed());
    // All nodes stop at once, so the leader must not wait for a successor.
    for id in 1..=3 {
        let log = std::fs::read_to_string(dir.join(format!("quire-data/{id}/node.log")))?;
        let last = log.rsplit_once("stopping").map_or("", |(_, last)| last);
        assert!(last.contains("the parent process ended"), "node {id}: {log}");
        assert!(!last.contains("no other node became leader"), "node {id}: {log}");
        // The last node to learn a new cluster's id must not log that it has lost its data.
        assert!(!log.contains("its data directory is empty"), "node {id}: {log}");
    }
    assert!(!pids.into_iter().any(runs));
    for id in 1..=3 {
        assert!(node_pid(dir, id).is_err(), "node {id} has left its node.pid");
    }

    let mut resumed = Up::start(dir, &[])?;
    resumed.wait_until_printed(&format!("node 1  127.0.0.1:{port}  ")).await?;
    resumed.wait_until_printed("leader  127.0.0.1:").await
}

#[tokio::test]
async fn nodes_do_not_outlive_a_killed_up() -> Result<()> {
    let temp = tempfile::tempdir()?;
    let port = free_ports(3)?[0];
    let mut up = Up::start(temp.path(), &["--port", &port.to_string()])?;
    up.wait_until_printed("leader  127.0.0.1:").await?;
    let pids: Vec<u32> = (1..=3).map(|id| node_pid(temp.path(), id)).collect::<Result<_>>()?;
    up.signal(Signal::KILL)?;
    wait_for("the nodes to end", async || Ok((!pids.iter().any(|id| runs(*id))).then_some(())))
        .await?;
    // The files that the killed `quire up` left behind do not prevent the next start.
    let mut next = Up::start(temp.path(), &[])?;
    next.wait_until_printed("leader  127.0.0.1:").await
}

/// The directory of node 1 is lost. `up` must not start that node with `--bootstrap`, because its
/// address still belongs to the first cluster.
#[tokio::test]
async fn a_first_node_without_its_data_founds_no_second_cluster() -> Result<()> {
    let temp = tempfile::tempdir()?;
    let dir = temp.path();
    let port = free_ports(3)?[0];
    let mut up = Up::start(dir, &["--port", &port.to_string()])?;
    up.wait_until_printed("Ctrl-C stops the cluster").await?;
    wait_for("three members", async || {
        let founded = (1..=3).all(|id| {
            let path = dir.join(format!("quire-data/{id}/node.toml"));
            std::fs::read_to_string(path).is_ok_and(|identity| identity.contains("joined = true"))
        });
        Ok(founded.then_some(()))
    })
    .await?;
    up.signal(Signal::TERM)?;
    wait_for("up to stop", async || Ok(up.child.try_wait()?)).await?;
    std::fs::remove_dir_all(dir.join("quire-data/1"))?;
    let _next = Up::start(dir, &[])?;
    let first = format!("127.0.0.1:{port}");
    wait_for("node 1 to lose its vote", async || {
        let leader = leader_known_to(&first).await;
        let log = |id| std::fs::read_to_string(dir.join(format!("quire-data/{id}/node.log")));
        let has_lost_vote = (log(2)? + &log(3)?).contains("its vote was removed");
        assert!(has_lost_vote || leader.as_ref() != Some(&first));
        Ok(has_lost_vote.then_some(()))
    })
    .await
}

#[tokio::test]
async fn two_of_three_go_on_without_one_that_does_not_start() -> Result<()> {
    let temp = tempfile::tempdir()?;
    let dir = temp.path();
    let port = free_ports(3)?[0];
    let mut up = Up::start(dir, &["--port", &port.to_string()])?;
    up.wait_until_printed("Ctrl-C stops the cluster").await?;
    let old = node_pid(dir, 3)?;
    std::fs::write(dir.join("quire-data/3/node.toml"), "damaged")?;
    kill_process(pid(old)?, Signal::KILL)?;
    up.wait_until_printed("the other nodes keep running").await?;
    let address = format!("127.0.0.1:{port}");
    let third = format!("127.0.0.1:{}", port + 2);
    wait_for("one of the two to lead", async || {
        Ok(leader_known_to(&address).await.filter(|leader| *leader != third))
    })
    .await?;
    assert!(up.child.try_wait()?.is_none(), "{}", up.printed());
    Ok(())
}

/// Each row of each table of the user in a database file, as text.
pub fn rows_of(path: &Path) -> Result<Vec<String>> {
    let file = rusqlite::Connection::open(path)?;
    let tables = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB '_quire_*'";
    let mut rows = Vec::new();
    for table in file.prepare(tables)?.query_map([], |row| row.get::<_, String>(0))? {
        let table = table?;
        let mut select = file.prepare(&format!("SELECT * FROM [{table}]"))?;
        let columns = select.column_count();
        let mut found = select.query([])?;
        while let Some(row) = found.next()? {
            let values: Vec<_> = (0..columns).map(|column| row.get_ref_unwrap(column)).collect();
            rows.push(format!("{table} {values:?}"));
        }
    }
    rows.sort();
    Ok(rows)
}

/// Copies the Chinook database that `QUIRE_TEST_CHINOOK` names, or else generates a shop like it.
pub fn write_chinook(file: &Path) -> Result<()> {
    match std::env::var_os("QUIRE_TEST_CHINOOK") {
        Some(path) => std::fs::write(file, std::fs::read(path)?)?,
        None => rusqlite::Connection::open(file)?.execute_batch(&script()?)?,
    }
    Ok(())
}

/// A program from `cargo install` may have another SQLite than one from a checkout, but must record
/// changes too. `.ci/installs` runs this test on each installed program.
#[tokio::test]
#[cfg_attr(lacks = "curl", ignore = "needs curl")]
async fn an_installed_program_imports_records_backs_up_and_restores() -> Result<()> {
    let temp = tempfile::tempdir()?;
    let dir = temp.path();
    let original = dir.join("music.db");
    write_chinook(&original)?;
    let ports = free_ports(3)?;
    let addresses: Vec<_> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let mut up = Up::start(dir, &["--port", &ports[0].to_string()])?;
    up.wait_until_printed("Ctrl-C stops the cluster").await?;
    let quire = |arguments: &[&str]| {
        let mut command = Command::new(program()?);
        command.current_dir(dir).env("QUIRE_SERVER", addresses.join(",")).args(arguments);
        printed(&command.output()?)
    };

    quire(&["import", "music", "music.db"])?;
    let options = quire(&["sql", "--mode", "csv", "music", "PRAGMA compile_options"])?;
    assert_eq!(
        options.lines().skip(1).collect::<Vec<_>>(),
        crate::sqlite::bundled::compile_options()
    );

    quire(&["changes", "on", "music"])?;
    let update = "UPDATE Genre SET Name = 'Skiffle' WHERE GenreId = 1";
    quire(&["sql", "music", update])?;
    rusqlite::Connection::open(&original)?.execute_batch(update)?;
    let feed = dir.join("feed.txt");
    let child = Command::new("curl")
        .args(["-sN", &format!("{}/db/music/changes?after=oldest", addresses[0])])
        .stdout(std::fs::File::create(&feed)?)
        .spawn()?;
    Up { child, out: feed }.wait_until_printed(r#""Name":"Skiffle""#).await?;

    quire(&["backup", "music", "backups"])?;
    let leader = wait_for("a leader", async || Ok(leader_known_to(&addresses[0]).await)).await?;
    let id = (1..).zip(&addresses).find(|(_, address)| **address == leader).context(leader)?.0;
    kill_process(pid(node_pid(dir, id)?)?, Signal::KILL)?;
    quire(&["dump", "music", "survived.db"])?;
    quire(&["sql", "music", "DELETE FROM PlaylistTrack"])?;
    quire(&["restore", "--replace", "music", "backups"])?;
    quire(&["dump", "music", "restored.db"])?;

    let rows = rows_of(&original)?;
    assert_eq!(rows.len(), 15_607);
    assert!(rows_of(&dir.join("survived.db"))? == rows, "the kill has changed rows");
    assert!(rows_of(&dir.join("restored.db"))? == rows, "the restore has changed rows");
    Ok(())
}
