//! Instances of an application that gives no `Registration`. Each still has a row of its own.

use std::sync::Arc;

use quire_schema::{Cluster, Database, RealSleeper, Replicated, Status};

use super::adoption::app;
use super::support::{execute, select};
use crate::trio::Trio;

const OLD: &[&str] = &["CREATE TABLE item(a)"];
const NEW: &[&str] = &["CREATE TABLE item(a)", "ALTER TABLE item RENAME a TO b"];
const ROWS: &str = "SELECT count(*) FROM quire_nodes";

/// All instances listen on one address, as in containers.
async fn start(
    database: &Arc<dyn Database>,
    dir: &tempfile::TempDir,
    updates: &[&str],
) -> (Cluster, Status) {
    let builder = Cluster::builder().module(app(updates)).sleeper(Arc::new(RealSleeper));
    let cluster = builder.database(database.clone()).build();
    let status = cluster.ensure_schema("0.0.0.0:80", dir.path()).await.unwrap();
    (cluster, status)
}

#[tokio::test(start_paused = true)]
async fn an_instance_does_not_migrate_under_another() {
    let (trio, dir) = (Trio::start().await, tempfile::tempdir().unwrap());
    let database: Arc<dyn Database> = Arc::new(Replicated::new(trio.client(), "shop"));
    let (old, _) = start(&database, &dir, OLD).await;
    let (new, status) = start(&database, &dir, NEW).await;
    assert_eq!(status, Status::Waiting(1));

    old.close().await;
    assert_eq!(new.ensure_schema("0.0.0.0:80", dir.path()).await, Ok(Status::Ready));
    new.close().await;
    assert_eq!(select(&*database, ROWS).await, ["0"]);
    trio.stop_all().await;
}

/// An instance has crashed. Its successor in the same directory does not wait, and one in another
/// waits only until it is offline.
#[tokio::test(start_paused = true)]
async fn a_dead_instance_holds_nobody_back() {
    let (trio, dirs) = (Trio::start().await, [(); 2].map(|()| tempfile::tempdir().unwrap()));
    for (name, dir) in [("same", &dirs[0]), ("other", &dirs[1])] {
        let database: Arc<dyn Database> = Arc::new(Replicated::new(trio.client(), name));
        drop(start(&database, &dirs[0], OLD).await);
        if name == "other" {
            execute(&*database, "UPDATE quire_nodes SET heartbeat = datetime('now', '-1 minute')")
                .await;
        }
        let (_new, status) = start(&database, dir, NEW).await;
        assert_eq!((status, select(&*database, ROWS).await), (Status::Ready, vec!["1".to_owned()]));
    }
    trio.stop_all().await;
}

/// After an outage, the heartbeat of a running instance is old too.
#[tokio::test(start_paused = true)]
async fn an_old_heartbeat_alone_removes_no_instance() {
    let (trio, dir) = (Trio::start().await, tempfile::tempdir().unwrap());
    let database: Arc<dyn Database> = Arc::new(Replicated::new(trio.client(), "shop"));
    let _old = start(&database, &dir, OLD).await;
    execute(&*database, "UPDATE quire_nodes SET heartbeat = datetime('now', '-1 hour')").await;
    assert_eq!(start(&database, &dir, NEW).await.1, Status::Waiting(1));
    trio.stop_all().await;
}

/// The instances of 0.17 had one row with the address 0.0.0.0.
#[tokio::test(start_paused = true)]
async fn the_shared_row_is_taken_over() {
    let (trio, dir) = (Trio::start().await, tempfile::tempdir().unwrap());
    let database: Arc<dyn Database> = Arc::new(Replicated::new(trio.client(), "shop"));
    drop(start(&database, &dir, OLD).await);
    let shared = "DELETE FROM quire_nodes; INSERT INTO quire_nodes(id, name, address, schema, \
                  api_extensions) VALUES (1, 'none', '0.0.0.0', 3, 0)";
    execute(&*database, shared).await;
    let (_new, status) = start(&database, &dir, NEW).await;
    assert_eq!(status, Status::Ready);
    assert_eq!(select(&*database, "SELECT address FROM quire_nodes").await, ["0.0.0.0:80"]);
    trio.stop_all().await;
}
