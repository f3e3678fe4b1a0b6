//! Brings a local copy of a database up to date, and says what that took.
//!
//! `cargo run --example replica -- quire://127.0.0.1:9001/shop shop.db`

use quire_client::{Database, Replica};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [url, path] = &arguments[..] else { return Err("usage: replica URL FILE".into()) };
    let replica = Replica::open(Database::connect(url)?, path).await?;
    let synced = replica.sync().await?;
    let count = "SELECT count(*) FROM sqlite_schema WHERE type = 'table'";
    let tables: i64 = replica.read(|db| db.query_row(count, [], |row| row.get(0)))?;
    println!("version {} with {tables} tables, after {} bytes", synced.version, synced.bytes);
    Ok(())
}
