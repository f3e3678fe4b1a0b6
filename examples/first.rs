use quire_client::Database;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let shop = Database::connect("quire://localhost:9001,localhost:9002,localhost:9003/shop")?;
    shop.execute("UPDATE item SET price = ? WHERE name = ?", (0.6, "salt")).await?;
    let items: Vec<(String, f64)> = shop.query_as("SELECT name, price FROM item", ()).await?;
    println!("{items:?}");
    Ok(())
}
