//! The Rust client of `benches/failover.py`. It takes a URL, stores each line of its input, and
//! answers with `ok` or the error.

use quire_client::{Database, params};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let url = std::env::args().nth(1).ok_or("give a URL such as quire://a:9001/shop")?;
    let database = Database::connect(&url)?;
    let runtime = tokio::runtime::Runtime::new()?;
    for key in std::io::stdin().lines() {
        let insert = database.execute("INSERT INTO written VALUES (?)", params![key?]);
        match runtime.block_on(insert) {
            Ok(_) => println!("ok"),
            Err(error) => println!("{error:?}"),
        }
    }
    Ok(())
}
