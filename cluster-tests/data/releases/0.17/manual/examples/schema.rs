//! An application on several machines that share a database. The schema is updated when the last
//! machine has been upgraded to the new program. In this example there is one machine.

use std::sync::Arc;
use std::time::Duration;

use quire::node::{Config, Node};
use quire_client::{MemoryStore, Options, Server};
use quire_schema::{Cluster, Module, Polling, RealSleeper, Registration, WaitOptions};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let data_dir = std::env::temp_dir().join(format!("quire-schema-{}", std::process::id()));
    let (address, files) = ("127.0.0.1:9902".to_owned(), data_dir.join("gate"));
    let config =
        Config { data_dir, address: address.clone(), bootstrap: true, ..Config::default() };
    let node = Node::start(config).await?;

    // The application supplies its updates and its identity, then waits for the gate. Updates are
    // usually files: Module::read("app", Path::new("schema")).
    let updates = [
        ("0001_note.sql", "CREATE TABLE note(text TEXT);"),
        ("0002_time.sql", "ALTER TABLE note ADD COLUMN at INTEGER;"),
    ];
    let me = Registration { id: 1, name: "one".to_owned(), address: address.clone() };
    let cluster =
        Cluster::builder().module(Module::files("app", updates)?).registration(me).build();
    cluster.open(Arc::new(MemoryStore::new(vec![Server::at(&address)])), Options::default())?;
    let watch = Polling::new(cluster.database()?, Arc::new(RealSleeper), Duration::from_secs(1));
    cluster.wait_ready(&address, &files, &watch, &WaitOptions::default()).await?;

    let note = "INSERT INTO note VALUES ('replicated', unixepoch())";
    cluster.transaction(|mut tx| async move { Ok(tx.execute(note, vec![]).await?) }).await?;
    let level = cluster.level()?;
    println!("{}: {} updates, {:?}", *cluster.gate().borrow(), level.schema, level.detail);

    // Without this call the row stays, and upgrades wait until this id returns with the new build.
    cluster.leave().await?;
    node.stop().await;
    Ok(())
}
