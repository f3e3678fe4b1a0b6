//! A node inside an application: one member that founds a cluster alone, and a client of it.

use quire::node::{Config, Node};
use quire_client::Options;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let data_dir = std::env::temp_dir().join(format!("quire-embed-{}", std::process::id()));
    let address = "127.0.0.1:9901".to_owned();
    let config = Config { data_dir, address, bootstrap: true, ..Config::default() };
    let node = Node::start(config).await?;
    let notes = node.client(Options::default()).database("notes");
    notes.execute("CREATE TABLE IF NOT EXISTS note(text TEXT)", ()).await?;
    notes.execute("INSERT INTO note VALUES ('replicated')", ()).await?;
    println!("{:?}", notes.query("SELECT * FROM note", ()).await?.rows);
    node.stop().await;
    Ok(())
}
