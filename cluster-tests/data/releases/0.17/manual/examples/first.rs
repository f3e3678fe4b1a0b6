use std::sync::Arc;

use quire_client::{Client, MemoryStore, Options, Server};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let servers = ["localhost:9001", "localhost:9002", "localhost:9003"].map(Server::at);
    let store = Arc::new(MemoryStore::new(servers.to_vec()));
    let shop = Client::with_store(store, Options::default()).database("shop");

    shop.execute("UPDATE item SET price = ? WHERE name = ?", (0.6, "salt")).await?;
    let items: Vec<(String, f64)> = shop.query_as("SELECT name, price FROM item", ()).await?;
    println!("{items:?}");
    Ok(())
}
