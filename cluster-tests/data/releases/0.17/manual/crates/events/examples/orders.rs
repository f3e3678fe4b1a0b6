//! The projection of `examples/orders`: a table with a row for each order. A Python service appends
//! the events. Any number of processes may run this program.

use quire_events::db::{self, PoolOptions, Statement, WriteId};
use quire_events::log::Log;
use quire_events::projections::{
    CancellationToken, Effects, Message, Projection, ProjectorOptions, Query, Registry,
    StreamListener, StreamProjector,
};
use quire_events::{BoxError, async_trait, schema};
use serde::{Deserialize, Serialize};

const TABLE: &str = "CREATE TABLE IF NOT EXISTS order_summary(
    generation INTEGER, id TEXT, items INTEGER NOT NULL, cents INTEGER NOT NULL,
    last_item TEXT NOT NULL, shipped INTEGER NOT NULL, position INTEGER NOT NULL,
    PRIMARY KEY(generation, id))";

const INDEX: &str =
    "CREATE INDEX IF NOT EXISTS order_summary_latest ON order_summary(generation, position)";

// Any event may be parked, also an order's first. So both statements can create the row.
const ADD_ITEM: &str = "INSERT INTO order_summary VALUES(?1, ?2, 1, ?4, ?5, 0, ?3)
    ON CONFLICT DO UPDATE SET items = items + 1, cents = cents + ?4, last_item = ?5, position = ?3";

const SHIP: &str = "INSERT INTO order_summary VALUES(?1, ?2, 0, 0, '', 1, ?3)
    ON CONFLICT DO UPDATE SET shipped = 1, position = ?3";

#[derive(Serialize, Deserialize)]
struct ItemAdded {
    item: String,
    cents: u32,
}

#[derive(Serialize, Deserialize)]
struct Shipped {}

/// Its rows carry their generation, so that `quire projections rebuild` can make a second copy.
struct OrderSummary;

#[async_trait]
impl Query for OrderSummary {
    type State = ();

    fn handled(&self) -> &[&str] {
        &["ItemAdded", "Shipped"]
    }

    async fn handle(
        &self,
        (): &mut (),
        event: &Message,
        effects: &mut Effects,
    ) -> Result<(), BoxError> {
        let (_, order) = event.source().ok_or("the event belongs to no order")?;
        let (generation, position) = (effects.generation(), effects.number());
        let write =
            |sql: &'static str| Statement::new(sql).bind(generation).bind(order).bind(position);
        effects.push(match event.get::<ItemAdded>() {
            Some(added) => write(ADD_ITEM).bind(added.cents).bind(&added.item),
            None => write(SHIP),
        });
        Ok(())
    }
}

impl Projection for OrderSummary {
    fn name(&self) -> &str {
        "order_summary"
    }

    fn from_stream(&self) -> &str {
        "orders"
    }

    fn can_rebuild(&self) -> bool {
        true
    }

    fn remove_generation(&self, effects: &mut Effects) {
        let delete = Statement::new("DELETE FROM order_summary WHERE generation = ?1");
        effects.push(delete.bind(effects.generation()));
    }
}

/// Keeps the table up to date until `stop`.
pub async fn project(url: &str, stop: &CancellationToken) -> Result<(), BoxError> {
    let db = db::connect(url, PoolOptions::default())?;
    schema::create_schema(&*db).await?;
    db.write(&WriteId::random(), vec![Statement::new(TABLE), Statement::new(INDEX)].into()).await?;

    let feed = Log::open(db, "orders").await?.feed();
    let registry =
        Registry::default().register::<ItemAdded>("ItemAdded")?.register::<Shipped>("Shipped")?;
    let listener = StreamListener::on(feed.clone());
    // An event that fails three times is set aside for an operator, and the others go on.
    let projector = StreamProjector::on(feed, registry, OrderSummary, ProjectorOptions::default())?;
    Ok(projector.park_after(3).run_and_listen(&listener, stop).await?)
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let url = std::env::args().nth(1).ok_or("usage: orders quire://127.0.0.1:9001/shop")?;
    // The process may be killed at any moment: its effects and its position are one commit.
    project(&url, &CancellationToken::new()).await
}
