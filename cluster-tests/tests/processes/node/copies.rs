//! Members start from copies of their directories, and from empty ones. No acknowledged row may be
//! lost without a word, and a harmless copy must start.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use anyhow::{Context, Result, ensure};
use cluster_tests::{Cluster, Options, copy_dir, leader_known_to, program, wait_for};
use quire_client::{Client, Options as ClientOptions};

pub(super) const ROWS: i64 = 20;

fn client(cluster: &Cluster) -> Result<Client> {
    let options = ClientOptions { call_timeout: cluster_tests::PATIENCE, ..Default::default() };
    Ok(Client::new(cluster.addresses(), options)?)
}

pub(super) async fn insert(cluster: &Cluster, rows: i64) -> Result<()> {
    let shop = client(cluster)?.database("shop");
    shop.execute("CREATE TABLE IF NOT EXISTS t(n)", ()).await?;
    for _ in 0..rows {
        shop.execute("INSERT INTO t VALUES(random())", ()).await?;
    }
    Ok(())
}

pub(super) async fn count(cluster: &Cluster) -> Result<i64> {
    let shop = client(cluster)?.database("shop");
    let counts: Vec<i64> = shop.query_as("SELECT count(*) FROM t", ()).await?;
    counts.first().copied().context("no count")
}

pub(super) fn text(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

/// Waits until `quire health` at node `id` prints `sentence`. Only `ok` may be a success.
async fn health_says(cluster: &Cluster, id: usize, sentence: &str) -> Result<()> {
    let mut last = String::new();
    let said = wait_for(sentence, async || {
        let output = cluster.quire_at(id, &["health"])?;
        last = text(&output);
        let is_ok = sentence == "ok";
        Ok((last.contains(sentence) && output.status.success() == is_ok).then_some(()))
    });
    said.await.context(last)
}

pub(super) async fn exits(cluster: &mut Cluster, id: usize, sentence: &str) -> Result<Option<i32>> {
    let code = cluster.wait_for_end(id).await?;
    let log = cluster.log(id);
    let last = log.lines().rfind(|line| line.starts_with("quire: ")).unwrap_or_default();
    ensure!(last.contains(sentence), "{log}");
    Ok(code)
}

/// Runs a node that must end by itself.
pub(super) async fn serve(dir: &Path, flags: &[&str]) -> Result<Output> {
    let mut node = tokio::process::Command::new(program()?);
    let ended = node.args(["serve", "--dir"]).arg(dir).args(flags).kill_on_drop(true).output();
    Ok(tokio::time::timeout(cluster_tests::PATIENCE, ended).await??)
}

pub(super) fn recover(cluster: &Cluster, id: usize) -> Result<()> {
    let mut command = Command::new(program()?);
    let done = command.args(["cluster", "recover", "--yes"]).arg(cluster.dir(id)).output()?;
    ensure!(done.status.success(), "{done:?}");
    Ok(())
}

pub(super) fn copy(cluster: &Cluster, id: usize) -> Result<PathBuf> {
    let copy = cluster.dir(id).with_extension("copy");
    copy_dir(cluster.dir(id), &copy).map(|()| copy)
}

/// Replaces the directory of a stopped node by a copy with the same content.
pub(super) fn replace_by_copy(cluster: &Cluster, id: usize) -> Result<()> {
    let copy = copy(cluster, id)?;
    fs::remove_dir_all(cluster.dir(id))?;
    Ok(fs::rename(copy, cluster.dir(id))?)
}

/// Nodes that `lose_rows` has left stopped.
struct Stage {
    cluster: Cluster,
    /// Has all rows.
    holder: usize,
    /// Has a directory from before the rows.
    restored: usize,
    /// Was down while the rows were written.
    lagging: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Restore {
    Copy,
    /// The old directory itself comes back, as after the rollback of a volume.
    Original,
}

/// Writes rows to two of three members, and takes one of the two back to before the rows. All nodes
/// are killed before that, so the rows are in a term that neither old directory knows.
async fn lose_rows(options: Options, restore: Restore) -> Result<Stage> {
    let mut cluster = Cluster::start_with(options).await?;
    insert(&cluster, 0).await?;
    ensure!(cluster.quire(&["digest", "shop"])?.status.success());
    cluster.kill_all()?;
    let (holder, restored, lagging) = (1, 2, 3);
    let (dir, old) =
        (cluster.dir(restored).to_owned(), cluster.dir(restored).with_extension("old"));
    if restore == Restore::Original {
        fs::rename(&dir, &old)?;
        copy_dir(&old, &dir)?;
        fs::remove_file(dir.join("stamp"))?;
    } else {
        copy_dir(&dir, &old)?;
    }
    cluster.restart(holder)?;
    cluster.restart(restored)?;
    insert(&cluster, ROWS).await?;
    cluster.kill_all()?;
    fs::remove_dir_all(&dir)?;
    fs::rename(&old, &dir)?;
    Ok(Stage { cluster, holder, restored, lagging })
}

impl Stage {
    /// Starts the two nodes without the rows. Both must say that they elect no leader, and why.
    async fn start_without_holder(&mut self, cause: &str) -> Result<()> {
        self.cluster.restart(self.restored)?;
        self.cluster.restart(self.lagging)?;
        health_says(&self.cluster, self.restored, cause).await?;
        health_says(&self.cluster, self.restored, "No answer yet from node 1 (").await?;
        let why = format!("{} does not vote until", self.cluster.address(self.restored));
        health_says(&self.cluster, self.lagging, &why).await?;
        ensure!(self.cluster.leader().await.is_none(), "a leader lacks the rows");
        Ok(())
    }

    async fn start_holder(&mut self) -> Result<()> {
        self.cluster.restart(self.holder)?;
        assert_eq!(count(&self.cluster).await?, ROWS);
        self.cluster.wait_for_roles("VVV").await?;
        for id in 1..=3 {
            health_says(&self.cluster, id, "ok").await?;
        }
        Ok(())
    }
}

/// The copy and the member that was down both lack the rows. They must not elect a leader.
#[tokio::test(flavor = "multi_thread")]
async fn an_older_copy_waits_for_the_member_that_has_the_rows() -> Result<()> {
    let mut stage = lose_rows(Options::new(3), Restore::Copy).await?;
    stage.start_without_holder("is a copy").await?;
    stage.cluster.kill(stage.restored)?;
    stage.start_without_holder("is a copy").await?;
    stage.start_holder().await
}

/// The holder never returns. The operator decides to go on without its rows.
#[tokio::test(flavor = "multi_thread")]
async fn an_operator_can_go_on_with_an_older_copy() -> Result<()> {
    let Stage { mut cluster, restored, .. } = lose_rows(Options::new(3), Restore::Copy).await?;
    recover(&cluster, restored)?;
    cluster.restart(restored)?;
    assert_eq!(count(&cluster).await?, 0);
    ensure!(!cluster.log(restored).contains("is a copy"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_setting_protects_against_a_rollback_that_leaves_no_trace() -> Result<()> {
    let mut stage = lose_rows(Options::new(3), Restore::Original).await?;
    stage.cluster.flag(stage.restored, &["--set", "member.wait_for_voters=true"]);
    stage.start_without_holder("member.wait_for_voters").await?;
    stage.start_holder().await
}

/// When the member with the lost rows comes back, no member may say that it is ok.
#[tokio::test(flavor = "multi_thread")]
async fn lost_rows_are_reported_by_all_and_can_be_salvaged() -> Result<()> {
    let Stage { mut cluster, holder, restored, lagging } =
        lose_rows(Options::new(3), Restore::Original).await?;
    cluster.restart(restored)?;
    cluster.restart(lagging)?;
    // The new log grows beyond the lost one, usually in the same term.
    insert(&cluster, ROWS + 5).await?;
    cluster.restart(holder)?;
    let holds = "holds acknowledged writes that its cluster lacks";
    assert_eq!(exits(&mut cluster, holder, holds).await?, Some(1));
    cluster.restart(holder)?;
    assert_eq!(exits(&mut cluster, holder, holds).await?, Some(2));
    let lost = "only the data directory of node 1 has them";
    health_says(&cluster, restored, lost).await?;
    cluster.kill_all()?;
    for id in [restored, lagging] {
        cluster.restart(id)?;
    }
    for id in [restored, lagging] {
        health_says(&cluster, id, lost).await?;
    }

    let saved = cluster.scratch("saved");
    let done =
        Command::new(program()?).arg("salvage").arg(cluster.dir(holder)).arg(&saved).output()?;
    ensure!(done.status.success(), "{done:?}");
    let file = rusqlite::Connection::open(format!("{saved}/shop.db"))?;
    assert_eq!(file.query_row("SELECT count(*) FROM t", [], |row| row.get::<_, i64>(0))?, ROWS);

    fs::remove_dir_all(cluster.dir(holder))?;
    cluster.join(holder);
    cluster.restart(holder)?;
    health_says(&cluster, holder, lost).await?;
    let cleared = cluster.quire(&["cluster", "clear-loss"])?;
    ensure!(text(&cleared).contains("the report is cleared"), "{cleared:?}");
    for id in 1..=3 {
        health_says(&cluster, id, "ok").await?;
    }
    assert_eq!(count(&cluster).await?, ROWS + 5);
    Ok(())
}

/// Three killed members with different logs are restored from an archive, at new addresses.
#[tokio::test(flavor = "multi_thread")]
async fn a_copied_cluster_starts_and_then_is_an_original() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    insert(&cluster, 0).await?;
    cluster.kill(3)?;
    insert(&cluster, ROWS).await?;
    cluster.kill_all()?;
    for id in 1..=3 {
        replace_by_copy(&cluster, id)?;
        cluster.readdress(id)?;
    }
    let stamp = |cluster: &Cluster, id| fs::read(cluster.dir(id).join("stamp"));
    let stamps = [stamp(&cluster, 1)?, stamp(&cluster, 2)?, stamp(&cluster, 3)?];
    (1..=3).try_for_each(|id| cluster.restart(id))?;
    assert_eq!(count(&cluster).await?, ROWS);
    for (id, old) in (1..).zip(stamps) {
        wait_for("a new stamp", async || Ok((stamp(&cluster, id)? != old).then_some(()))).await?;
    }
    cluster.kill_all()?;
    cluster.restart(2)?;
    cluster.restart(3)?;
    assert_eq!(count(&cluster).await?, ROWS);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copied_single_node_starts() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    insert(&cluster, ROWS).await?;
    cluster.kill(1)?;
    replace_by_copy(&cluster, 1)?;
    cluster.restart(1)?;
    assert_eq!(count(&cluster).await?, ROWS);
    health_says(&cluster, 1, "ok").await
}

/// One of five voters is away for good, so the copy never hears all of them.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_joins_a_working_cluster_by_giving_up_its_vote() -> Result<()> {
    let mut cluster = Cluster::start(5).await?;
    insert(&cluster, 1).await?;
    cluster.kill(4)?;
    cluster.kill(5)?;
    replace_by_copy(&cluster, 4)?;
    cluster.restart(4)?;
    health_says(&cluster, 4, "ok").await?;
    ensure!(cluster.log(4).contains("this node's vote was removed until it has caught up"));
    Ok(())
}

/// A second cluster would take writes at the founder's address.
#[tokio::test(flavor = "multi_thread")]
async fn an_emptied_founder_founds_no_second_cluster() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    insert(&cluster, 1).await?;
    cluster.kill(1)?;
    cluster.wait_for_leader().await?;
    fs::remove_dir_all(cluster.dir(1))?;
    // The other members may be slow on a busy machine.
    cluster.flag(1, &["--set", "timeouts.bootstrap=3s"]);
    cluster.restart(1)?;
    assert_eq!(exits(&mut cluster, 1, "would found a second").await?, Some(2));
    cluster.kill_all()?;
    cluster.restart(1)?;
    assert_eq!(exits(&mut cluster, 1, "would found a second").await?, Some(2));
    cluster.join(1);
    (1..=3).try_for_each(|id| cluster.restart(id))?;
    health_says(&cluster, 1, "ok").await?;
    cluster.wait_for_roles("VVV").await?;
    assert_eq!(count(&cluster).await?, 1);

    // No member calls in time. The second cluster must at least say what it is.
    cluster.pause(2)?;
    cluster.pause(3)?;
    cluster.kill(1)?;
    let dir = cluster.scratch("second");
    let mut second = tokio::process::Command::new(program()?);
    second.args(["serve", "--bootstrap", "--dir", &dir, "--address", cluster.address(1)]);
    second.args(["--set", "timeouts.bootstrap=0s"]).stderr(std::process::Stdio::null());
    let mut second = second.kill_on_drop(true).spawn()?;
    health_says(&cluster, 1, "ok").await?;
    cluster.resume(2)?;
    cluster.resume(3)?;
    health_says(&cluster, 1, "has founded a second cluster").await?;
    Ok(second.kill().await?)
}

/// Two old members know no address from their flags. They must take no writes, even before the
/// recovered node calls them.
#[tokio::test(flavor = "multi_thread")]
async fn old_members_ask_the_recovered_node_before_they_vote() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    insert(&cluster, 1).await?;
    cluster.kill_all()?;
    recover(&cluster, 3)?;
    cluster.restart(3)?;
    health_says(&cluster, 3, "ok").await?;
    // At new addresses the old members get no call of the recovered node.
    let start = async |id| {
        let new = cluster_tests::free_address()?;
        serve(cluster.dir(id), &["--address", &new, "--moved-from", cluster.address(id)]).await
    };
    let (first, second) = tokio::join!(start(1), start(2));
    for output in [first?, second?] {
        let log = text(&output);
        ensure!(log.contains("was recovered without this node"), "{log}");
        ensure!(!log.contains("this node leads"), "{log}");
    }
    health_says(&cluster, 3, "ok").await
}

/// A copy for staging must never name the address of its original as the leader's, even before it
/// has listed itself anew. A client of the copy would write to the original.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_sends_no_client_to_its_original() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    for _ in 0..3 {
        cluster.stop(1)?;
        replace_by_copy(&cluster, 1)?;
        cluster.misplace(1)?;
        cluster.restart(1)?;

        let address = cluster.address(1);
        let first_named = wait_for("a leader", async || Ok(leader_known_to(address).await)).await?;
        assert_eq!(first_named, address);
    }
    Ok(())
}
