//! The schema gate on real processes, while the leader is killed during a migration.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use cluster_tests::{Cluster, PATIENCE, wait_for};
use quire_client::params;
use quire_schema::{self, Module, Registration, Replicated, Status, Update};

const STEPS: u64 = 16;

/// Number of extra kills near the migration's COMMIT.
const AROUND_COMMIT: u64 = 4;

type Shared = Arc<Mutex<Option<Cluster>>>;

fn kill(cluster: &Shared, id: usize) -> Result<()> {
    let mut cluster = cluster.lock().map_err(|_| anyhow!("a test failed"))?;
    cluster.as_mut().context("a cluster")?.kill(id)
}

/// Returns a module with one update, which inserts a row in each of `STEPS` steps. The update's
/// first run kills the leader before step `point`, or near COMMIT if `point >= STEPS`.
fn migration(shared: &Shared, leader: usize, point: u64, runs: &Arc<AtomicU64>) -> Module {
    let (shared, runs) = (shared.clone(), runs.clone());
    let mut module = Module::new("app");
    module.add(Update::function("steps", move |tx| {
        let first = runs.fetch_add(1, Ordering::SeqCst) == 0;
        let shared = shared.clone();
        let failed = |error: anyhow::Error| quire_schema::Error::other(format!("{error:#}"));
        Box::pin(async move {
            tx.execute("CREATE TABLE step(n INTEGER)", vec![]).await?;
            for step in 0..STEPS {
                if first && step == point {
                    kill(&shared, leader).map_err(failed)?;
                }
                let n = i64::try_from(step).unwrap_or_default();
                tx.execute("INSERT INTO step VALUES (?)", params![n]).await?;
            }
            if first && point >= STEPS {
                // The delay differs for each point, so the kill comes before, during or after
                // COMMIT.
                let delay = Duration::from_millis(point - STEPS);
                std::thread::spawn(move || {
                    std::thread::sleep(delay);
                    kill(&shared, leader)
                });
            }
            Ok(())
        })
    }));
    module
}

/// The leader is killed at twenty points. The migration must happen exactly once.
#[tokio::test]
#[ignore = "long"]
async fn the_leader_is_killed_during_the_migration() -> Result<()> {
    let mut running = Cluster::start(3).await?;
    let dir = tempfile::tempdir()?;
    let mut rerun = 0;
    for point in 0..STEPS + AROUND_COMMIT {
        let leader = running.wait_for_leader().await?;
        let client = running.client()?;
        let database = Arc::new(Replicated::new(client.clone(), &format!("at_{point}")));
        let me = Registration { id: 1, name: "one".into(), address: "here".into() };
        let gate = || {
            let builder = quire_schema::Cluster::builder().database(database.clone());
            builder.registration(me.clone())
        };
        let before = gate().build().ensure_schema("here", dir.path()).await?;
        ensure!(before == Status::Ready);
        let shared: Shared = Arc::new(Mutex::new(Some(running)));
        let runs = Arc::default();
        let upgraded = gate().module(migration(&shared, leader, point, &runs)).build();
        let status = upgraded.ensure_schema("here", dir.path()).await;
        ensure!(status == Ok(Status::Ready), "point {point}: {status:?}");
        running = wait_for("the kill to be done", async || {
            let mut cluster = shared.lock().map_err(|_| anyhow!("a test failed"))?;
            let killed = |cluster: &mut Cluster| !cluster.running().contains(&leader);
            Ok(cluster.take_if(killed))
        })
        .await?;
        let db = client.database(&format!("at_{point}")).timeout(PATIENCE);
        let steps: Vec<u64> = db.query_as("SELECT n FROM step ORDER BY n", vec![]).await?;
        ensure!(steps == (0..STEPS).collect::<Vec<_>>(), "point {point}: {steps:?}");
        let versions: Vec<u64> = db.query_as("SELECT version FROM quire_schema", vec![]).await?;
        ensure!(versions == [2, 3], "point {point}: {versions:?}");
        let level: Vec<(u64, u64)> =
            db.query_as("SELECT schema, pending FROM quire_nodes", vec![]).await?;
        ensure!(level == [(3, 0)], "point {point}: {level:?}");
        rerun += u64::from(runs.load(Ordering::SeqCst) > 1);
        running.restart(leader)?;
    }
    ensure!(rerun >= STEPS, "only {rerun} migrations were interrupted");
    Ok(())
}
