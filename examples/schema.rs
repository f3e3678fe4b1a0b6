//! An application on several machines that share a cluster's database. The schema is updated when the
//! last machine has been upgraded to the new program. In this example there is one machine.
//!
//! Start a cluster with `quire up` first. For an application that embeds its node, see
//! docs/embedding.md.

use std::sync::Arc;
use std::time::Duration;

use quire_client::{MemoryStore, Options, Server};
use quire_schema::{Cluster, Module, Polling, RealSleeper, WaitOptions};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // Updates are usually files: Module::read("app", Path::new("schema")).
    let updates = [
        ("0001_note.sql", "CREATE TABLE note(text TEXT);"),
        ("0002_time.sql", "ALTER TABLE note ADD COLUMN at INTEGER;"),
    ];
    let cluster =
        Cluster::builder().database_name("notes").module(Module::files("app", updates)?).build();
    let servers = MemoryStore::new(vec![Server::at("127.0.0.1:9001")]);
    cluster.open(Arc::new(servers), Options::default())?;

    // The address and the directory are those of this instance.
    let (address, dir) = ("127.0.0.1:8001", std::env::temp_dir().join("quire-notes"));
    let watch = Polling::new(cluster.database()?, Arc::new(RealSleeper), Duration::from_secs(1));
    cluster.wait_ready(address, &dir, &watch, &WaitOptions::default()).await?;

    let note = "INSERT INTO note VALUES ('replicated', unixepoch())";
    cluster.transaction(|mut tx| async move { Ok(tx.execute(note, vec![]).await?) }).await?;
    let level = cluster.level()?;
    println!("{}: {} updates, {:?}", *cluster.gate().borrow(), level.schema, level.detail);

    // Without this call, upgrades wait until this instance counts as offline.
    cluster.close().await;
    Ok(())
}
