//! Rollouts by a script that knows nothing of the gate: it restarts a node, waits for the probe,
//! and goes on to the next node.

mod clients;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use cluster_tests::{Cluster, Options, wait_for};

use super::fleet::{Builds, DATABASE, Fleet, WORDS};
use crate::protocols::Http;
use clients::{Program, Task, Worker};

const FIRST: (&str, &str) = ("0001_written.sql", clients::TABLE);
const SECOND: &str = "0002_words.sql";

/// Starts three nodes with the settings of the manual. The new build adds the update [`WORDS`].
async fn start() -> Result<Fleet> {
    let builds = Builds::new()?;
    let old = builds.make("old", &[], &[FIRST])?;
    let new = builds.make("new", &[], &[FIRST, (SECOND, WORDS)])?;
    let options = Options::new(3)
        .set("schema.dir", &old.display().to_string())
        .set("schema.when_gate_fails", "wait");

    let fleet = Fleet { cluster: Cluster::start_with(options).await?, builds, old, new };
    wait_all_serve(&fleet).await?;
    Ok(fleet)
}

/// The whole script.
pub(super) async fn roll(fleet: &mut Fleet, ids: &[usize], build: &Path) -> Result<()> {
    for &id in ids {
        fleet.upgrade(id, build)?;
        wait_passes(fleet, id, "/readyz?rollout").await?;
    }
    Ok(())
}

pub(super) async fn passes(fleet: &Fleet, id: usize, path: &str) -> bool {
    let reply = Http::plain(fleet.cluster.address(id)).send(&format!("GET {path}"), "").await;
    reply.is_ok_and(|reply| reply.status == 200)
}

pub(super) async fn wait_passes(fleet: &Fleet, id: usize, path: &str) -> Result<()> {
    let passed = wait_for(path, async || Ok(passes(fleet, id, path).await.then_some(()))).await;
    passed.with_context(|| format!("node {id}: {}", fleet.last_life(id)))
}

async fn wait_all_serve(fleet: &Fleet) -> Result<()> {
    for id in 1..=3 {
        wait_passes(fleet, id, "/readyz").await?;
    }
    Ok(())
}

fn command_passes(fleet: &Fleet, id: usize) -> Result<bool> {
    Ok(fleet.cluster.quire_at(id, &["health", "--rollout"])?.status.success())
}

/// A team takes a release back from two nodes, and later rolls it out to all. The script must get
/// past the nodes that wait, although those are not ready for clients.
#[tokio::test(flavor = "multi_thread")]
async fn a_script_goes_back_before_the_migration_and_then_upgrades() -> Result<()> {
    let mut fleet = start().await?;
    let (old, new) = (fleet.old.clone(), fleet.new.clone());

    roll(&mut fleet, &[1, 2], &new).await?;
    ensure!(!passes(&fleet, 2, "/readyz").await, "a node that waits is ready");
    wait_for("the command to pass", async || Ok(command_passes(&fleet, 2)?.then_some(()))).await?;
    roll(&mut fleet, &[1, 2], &old).await?;
    wait_all_serve(&fleet).await?;
    ensure!(!fleet.has_table("words").await?, "the update has run");

    roll(&mut fleet, &[3, 2, 1], &new).await?;
    wait_all_serve(&fleet).await?;
    assert_eq!(fleet.words().await?, ["first"]);
    Ok(())
}

/// An update fails on the last node, on a row that came after the rehearsals. The probe must stop the
/// script there. The same script must then restore the old build, even if it comes to that node last.
#[tokio::test(flavor = "multi_thread")]
async fn a_script_goes_back_after_a_failed_update() -> Result<()> {
    let mut fleet = start().await?;
    let old = fleet.old.clone();
    let sql = format!("{WORDS}INSERT INTO words(word) SELECT NULL FROM written;");
    let failing = fleet.builds.make("failing", &[], &[FIRST, (SECOND, &sql)])?;

    roll(&mut fleet, &[3, 2], &failing).await?;
    fleet.database()?.execute("INSERT INTO written VALUES (0, 'late')", ()).await?;
    fleet.upgrade(1, &failing)?;
    wait_for("the update to fail", async || {
        let has_failed = fleet.last_life(1).contains("NOT NULL constraint failed");
        ensure!(!passes(&fleet, 1, "/readyz?rollout").await, "the probe hides a failed update");
        Ok(has_failed.then_some(()))
    })
    .await?;
    ensure!(!command_passes(&fleet, 1)?, "the command hides a failed update");

    roll(&mut fleet, &[3, 2, 1], &old).await?;
    wait_all_serve(&fleet).await?;
    ensure!(!fleet.has_table("words").await?, "a part of the update has stayed");
    Ok(())
}

/// A release that only adds an extension can be taken back even after all nodes have it.
#[tokio::test(flavor = "multi_thread")]
async fn a_script_takes_extensions_back() -> Result<()> {
    let mut fleet = start().await?;
    let extended = fleet.builds.make("extended", &["search"], &[FIRST])?;

    for (build, extensions) in [(extended, 1), (fleet.old.clone(), 0)] {
        roll(&mut fleet, &[1, 2, 3], &build).await?;
        wait_all_serve(&fleet).await?;
        let sql = "SELECT api_extensions FROM quire_nodes";
        assert_eq!(fleet.database()?.query_as::<u64>(sql, ()).await?, [extensions; 3]);
    }
    Ok(())
}

/// A client never ends its transaction. The leader must still hand over when it stops, and the
/// client must learn that the transaction is lost.
#[tokio::test(flavor = "multi_thread")]
async fn a_forgotten_transaction_holds_no_rollout_up() -> Result<()> {
    let mut fleet = start().await?;
    let (old, database) = (fleet.old.clone(), fleet.database()?);
    let leader = fleet.cluster.wait_for_leader().await?;
    let mut forgotten = database.begin_concurrent().await?;
    forgotten.execute("INSERT INTO written VALUES (0, 'forgotten')", ()).await?;

    roll(&mut fleet, &[leader], &old).await?;
    ensure!(!fleet.cluster.log(leader).contains("without a handover"));
    ensure!(forgotten.commit().await.is_err());
    assert_eq!(database.query_as::<u64>("SELECT count(*) FROM written", ()).await?, [0]);
    Ok(())
}

/// Makes a build whose update also alters the table that the clients use.
fn compatible_build(fleet: &Fleet) -> Result<PathBuf> {
    let sql = format!("{WORDS}ALTER TABLE written ADD COLUMN note TEXT;");
    fleet.builds.make("compatible", &[], &[FIRST, (SECOND, &sql), ("compatible", SECOND)])
}

/// A compatible update is rolled out, and taken back after its migration. The client must see no
/// error, and each of its rows must be stored once.
async fn check_client<W: Worker>(start_client: fn(&Cluster) -> Result<W>) -> Result<()> {
    let mut fleet = start().await?;
    let mut client = start_client(&fleet.cluster)?;
    client.wait_progress().await?;

    for build in [compatible_build(&fleet)?, fleet.old.clone()] {
        let mut left = vec![1, 2, 3];
        while !left.is_empty() {
            // The worst order for clients: the leader is next, unless it has had its turn.
            let leader = fleet.cluster.leader().await;
            let next = left.iter().position(|id| Some(*id) == leader).unwrap_or(0);
            roll(&mut fleet, &[left.remove(next)], &build).await?;
            assert_eq!(fleet.words().await?, ["first"]);
        }
        wait_all_serve(&fleet).await?;
        client.wait_progress().await?;
    }
    client.finish(&fleet.database()?).await
}

#[tokio::test(flavor = "multi_thread")]
async fn rust_sees_no_error_of_a_compatible_release() -> Result<()> {
    check_client(Task::rust).await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "go", ignore = "needs go")]
async fn go_sees_no_error_of_a_compatible_release() -> Result<()> {
    check_client(Program::go).await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn python_sees_no_error_of_a_compatible_release() -> Result<()> {
    check_client(Program::python).await
}
