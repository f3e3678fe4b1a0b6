//! The bank's balance report as two projections: one state for the whole stream, and a table with a
//! row for each account.

mod common;

use std::sync::Arc;

use quire_events::db::{Access, ReadLevel, Statement};
use quire_events::projections::{
    AggregateId, AggregateProjector, AggregateRoot, CancellationToken, Changed, Effects,
    EventStore as _, Message, Projection, ProjectorOptions, Query, ReadOnlyEventStore as _,
    Registry, Repository, Root, SqlEventStore, StreamProjector,
};
use quire_events::{BoxError, async_trait};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Booked {
    cents: i64,
}

fn cents(message: &Message) -> i64 {
    message.get::<Booked>().map_or(0, |booked| booked.cents)
}

#[derive(Default)]
struct Account {
    balance: i64,
}

impl AggregateRoot for Account {
    const TYPE: &str = "account";

    fn apply(&mut self, change: Changed<'_>) {
        self.balance += cents(change.message);
    }
}

/// Keeps its result in its state.
struct Report;

#[derive(Debug, Default, Serialize, Deserialize)]
struct Totals {
    bookings: u64,
    cents: i64,
}

#[async_trait]
impl Query for Report {
    type State = Totals;

    fn handled(&self) -> &[&str] {
        &["Booked"]
    }

    async fn handle(
        &self,
        totals: &mut Totals,
        event: &Message,
        _: &mut Effects,
    ) -> Result<(), BoxError> {
        totals.bookings += 1;
        totals.cents += cents(event);
        Ok(())
    }
}

impl Projection for Report {
    fn name(&self) -> &str {
        "report"
    }

    fn from_stream(&self) -> &str {
        "accounts"
    }

    fn can_rebuild(&self) -> bool {
        true
    }
}

/// Keeps its result in a table. Its rows carry their generation, so that it can be rebuilt.
struct Balances;

#[async_trait]
impl Query for Balances {
    type State = ();

    fn handled(&self) -> &[&str] {
        &["Booked"]
    }

    async fn handle(
        &self,
        (): &mut (),
        event: &Message,
        effects: &mut Effects,
    ) -> Result<(), BoxError> {
        let change = Changed::of(event)?;
        let sql = match change.version {
            1 => "INSERT INTO balance VALUES(?1, ?2, ?3)",
            _ => "UPDATE balance SET cents = cents + ?3 WHERE generation = ?1 AND account = ?2",
        };
        let write = Statement::new(sql).bind(effects.generation());
        effects.push(write.bind(change.aggregate_id.to_string()).bind(cents(event)).expect(1));
        Ok(())
    }
}

impl Projection for Balances {
    fn name(&self) -> &str {
        "balances"
    }

    fn from_stream(&self) -> &str {
        "accounts"
    }

    fn can_rebuild(&self) -> bool {
        true
    }

    fn remove_generation(&self, effects: &mut Effects) {
        effects.push(
            Statement::new("DELETE FROM balance WHERE generation = ?1").bind(effects.generation()),
        );
    }
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let dir = tempfile::tempdir()?;
    let db = common::database(&dir).await?;
    let mut tx = db.begin(Access::Write).await?;
    tx.run(Statement::new(
        "CREATE TABLE IF NOT EXISTS balance(
           generation BIGINT, account VARCHAR(36), cents BIGINT, PRIMARY KEY(generation, account))",
    ))
    .await?;
    tx.commit(Vec::new()).await?;
    let store = SqlEventStore::new(db.clone(), Registry::default().register::<Booked>("Booked")?);
    if !store.has_stream("accounts").await? {
        store.create("accounts").await?;
    }

    let accounts = Repository::<Account>::new(Arc::new(store.clone()), "accounts")?;
    for bookings in [[100, -30, 5], [250, -50, -25]] {
        let mut account = Root::<Account>::new(AggregateId::random());
        bookings.into_iter().for_each(|cents| account.record(Booked { cents }));
        accounts.save(&mut account).await?;
    }

    // A service calls `run_and_listen` instead, in as many processes as it likes.
    let (options, stop) = (ProjectorOptions::default(), CancellationToken::new());
    let report = StreamProjector::new(store.clone(), Report, options.clone())?;
    report.run(&stop).await?;
    AggregateProjector::new(store, Account::TYPE, Balances, options)?.run(&stop).await?;

    println!("{:?}", report.state().await?.0);
    let active = "SELECT account, cents FROM balance WHERE generation = \
                  (SELECT generation FROM ev_projection WHERE name = 'balances')";
    for mut row in db.read(ReadLevel::Linearizable, Statement::new(active)).await? {
        let (id, cents): (String, i64) = (row.take(0)?, row.take(1)?);
        println!("{id} has {cents}");
        assert_eq!(accounts.get(id.parse()?).await?.balance, cents);
    }
    Ok(())
}

#[test]
fn it_runs() -> Result<(), BoxError> {
    main()
}
