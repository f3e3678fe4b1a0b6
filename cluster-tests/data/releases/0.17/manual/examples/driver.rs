//! A client of a cluster that `quire up` started: cargo run --example driver

use std::sync::Arc;
use std::time::Duration;

use quire_client::params;
use quire_client::{
    Client, Options, ReadFrom, ReadLevel, Server, ServerStore, TransactionOptions, YamlStore,
};
use serde::Deserialize;

#[derive(Debug, Deserialize)]
struct Item {
    name: String,
    stock: u32,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // The address of one member is enough: the client later saves all members in this YAML file.
    let store = Arc::new(YamlStore::new(std::env::temp_dir().join("quire-example.yaml")));
    if store.get().await?.is_empty() {
        store.set(vec![Server::at("127.0.0.1:9001")]).await?;
    }
    let client = Client::with_store(store, Options::default());
    let shop = client.database("example").timeout(Duration::from_secs(5));
    let put = "INSERT INTO item VALUES (?, ?) ON CONFLICT(name) DO UPDATE SET stock = stock + 5";
    shop.batch([
        ("CREATE TABLE IF NOT EXISTS item(name TEXT PRIMARY KEY, stock INTEGER)", params![]),
        (put, params!["tea", 5]),
        (put, params!["salt", 5]),
    ])
    .await?;
    // The client runs this transaction again after a conflict, or if the leader failed before the
    // commit.
    let options = TransactionOptions { retries_max: 3, ..TransactionOptions::default() };
    shop.transaction_with(options, |mut tx| async move {
        tx.execute("UPDATE item SET stock = stock - 1 WHERE name = ?", params!["tea"]).await
    })
    .await?;
    // Any member may answer, with the data that it has applied.
    let anywhere = shop.read_from(ReadFrom::Any).read_level(ReadLevel::Local);
    let items: Vec<Item> = anywhere.query_as("SELECT name, stock FROM item", params![]).await?;
    for Item { name, stock } in items {
        println!("{name}: {stock}");
    }
    println!("{:?}", client.metrics());
    client.close(Duration::from_secs(1)).await;
    Ok(())
}
