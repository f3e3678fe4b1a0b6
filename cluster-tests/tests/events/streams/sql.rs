//! Cases for the stores on a database.

use std::sync::Arc;

use anyhow::{Result, ensure};
use futures::StreamExt as _;
use quire_events::db::{Access, Dialect, Statement, Tx, Value};
use quire_events::projections::{
    AggregateId, ConjoinedEventStore, ConjoinedHandler, Error, EventStore as _, Matcher, Message,
    MessageFactory, Operator, PersistenceStrategy, ReadOnlyEventStore as _, Registry, SharedTable,
    SqlEventStore, TablePerStream,
};
use quire_events::{BoxError, async_trait};

use super::bank::{Credited, Deposited, Subject, change, deposit, refused, registry, sql_stores};
use crate::engines::TestDb;

fn store_with(test: &TestDb, strategy: impl PersistenceStrategy) -> Arc<SqlEventStore> {
    Arc::new(SqlEventStore::with_strategy(test.db.clone(), registry(), strategy))
}

/// `TestCreate`. Each stream gets a table with four indices, and its events cannot be changed.
pub async fn an_own_table_has_four_indices(test: TestDb) -> Result<()> {
    // The second table's name looks like that of an index of the first.
    for name in ["orders", "orders_id"] {
        let it = Subject::create(store_with(&test, TablePerStream), name).await?;
        it.append(&[deposit(1)]).await?;
        let count = match test.db.dialect() {
            Dialect::Sqlite => "SELECT count(*) FROM pragma_index_list('@')",
            Dialect::Postgres => "SELECT count(*) FROM pg_index WHERE indrelid = '@'::regclass",
            Dialect::MariaDb => {
                "SELECT count(DISTINCT index_name) FROM information_schema.statistics \
                 WHERE table_schema = DATABASE() AND table_name = '@'"
            }
        };
        let table = format!("events_{name}");
        assert_eq!(test.integer(&count.replace('@', &table)).await?, 4);
        refused(test.execute(&format!("DELETE FROM {table}")).await, "append-only");
        assert_eq!(test.integer(&format!("SELECT count(*) FROM {table}")).await?, 1);
    }
    assert_eq!(test.integer("SELECT count(*) FROM ev_event").await?, 0);
    Ok(())
}

/// An operator reads a stream through a view with goengine's columns, and cannot write through it.
pub async fn a_view_shows_one_stream_and_is_read_only(test: TestDb) -> Result<()> {
    let (store, id) = (store_with(&test, SharedTable { views: true }), AggregateId::random());
    for name in ["Orders", "others"] {
        Subject::create(store.clone(), name).await?.append(&[change(id, 1), change(id, 7)]).await?;
    }
    let query = format!(
        "SELECT count(*) FROM events_orders WHERE no = 2 AND event_name = 'deposited' AND \
         aggregate_type = 'account' AND aggregate_id = '{id}' AND aggregate_version = 7 AND \
         created_at > 0 AND event_id != '' AND metadata LIKE '%account%' AND payload IS NOT NULL"
    );
    assert_eq!(test.integer(&query).await?, 1);
    for write in [
        "DELETE FROM events_orders",
        "UPDATE events_orders SET event_name = 'x'",
        "INSERT INTO events_orders(no, event_name, metadata, created_at) VALUES(3, 'x', '{}', 0)",
    ] {
        ensure!(test.execute(write).await.is_err(), "{write} was accepted");
    }
    assert_eq!(test.integer("SELECT count(*) FROM events_orders").await?, 2);
    Ok(())
}

/// Two names give the same table or view, or the application has that table. The second is refused,
/// and leaves no stream. Without views, the shared table takes each name.
pub async fn a_taken_table_name_is_refused(test: TestDb) -> Result<()> {
    test.execute("CREATE TABLE events_mine(n BIGINT)").await?;
    let (own, viewed) = (TablePerStream, SharedTable { views: true });
    let stores = [store_with(&test, own), store_with(&test, viewed)];
    stores[0].create("order[1]").await?;
    stores[1].create("order[2]").await?;
    let taken = ["order(1)", "ORDER2", "mine"];
    for store in stores {
        for name in taken {
            refused(store.create(name).await, "goengine: table already exists");
            assert!(!store.has_stream(name).await?);
        }
        refused(store.create("#?").await, "goengine: invalid argument: streamName");
    }
    for name in taken {
        store_with(&test, SharedTable::default()).create(name).await?;
    }
    Ok(())
}

/// A strategy with the column `amount`, and with one fault or none.
#[derive(PartialEq)]
enum Custom {
    Good,
    NoStatements,
    NoName,
    BadStatement,
}

impl MessageFactory for Custom {}

impl PersistenceStrategy for Custom {
    fn has_own_table(&self) -> bool {
        true
    }

    fn create_schema(&self, dialect: Dialect, table: &str, log_id: i64) -> Vec<String> {
        let mut all = TablePerStream.create_schema(dialect, table, log_id);
        match self {
            Custom::NoStatements => all.clear(),
            Custom::BadStatement => all.push("CREATE TABLE (".to_owned()),
            _ => all.push(format!("ALTER TABLE {table} ADD amount BIGINT CHECK (amount < 100)")),
        }
        all
    }

    fn generate_table_name(&self, stream: &str) -> Result<String, Error> {
        Ok(if *self == Custom::NoName { String::new() } else { format!("bank_{stream}") })
    }

    fn insert_column_names(&self) -> Vec<&'static str> {
        [TablePerStream.insert_column_names(), vec!["amount"]].concat()
    }

    fn prepare_data(&self, registry: &Registry, message: &Message) -> Result<Vec<Value>, Error> {
        let amount = message.get::<Deposited>().ok_or(Error::Invalid("no deposit".into()))?.0;
        Ok([TablePerStream.prepare_data(registry, message)?, vec![amount.into()]].concat())
    }
}

/// The units of `AppendTo`. A strategy fills its own column. Its error, or the database's, refuses
/// the whole append.
pub async fn a_strategy_may_add_a_column(test: TestDb) -> Result<()> {
    let it = Subject::create(store_with(&test, Custom::Good), "a").await?;
    refused(it.append(&[deposit(1), Message::new(Credited(1))]).await, "no deposit");
    let result = it.append(&[deposit(1), deposit(100)]).await;
    assert!(matches!(result, Err(Error::Db(_))), "{result:?}");
    it.append(&[deposit(3), deposit(42)]).await?;
    assert_eq!(test.integer("SELECT amount FROM bank_a WHERE seq = 2").await?, 42);
    assert_eq!(it.numbers(1, None, &Matcher::default()).await?, [1, 2]);
    // The units of `Load`: a query that fails is an error, and not an empty stream.
    test.execute("ALTER TABLE bank_a RENAME TO bank_b").await?;
    refused(it.all().await, "bank_a");
    Ok(())
}

/// The units of `Create`. A creation that fails leaves no stream, so that it can be repeated.
pub async fn a_faulty_strategy_is_reported(test: TestDb) -> Result<()> {
    for (fault, text) in [
        (Custom::NoStatements, "goengine: create table queries are not provided"),
        (Custom::NoName, "goengine: table name could not be empty"),
        (Custom::BadStatement, "syntax"),
    ] {
        let store = store_with(&test, fault);
        refused(store.create("a").await, text);
        ensure!(!store.has_stream("a").await?, "the stream exists after the error {text:?}");
    }
    Ok(store_with(&test, Custom::Good).create("a").await?)
}

/// A writer cannot append a type that is not registered. A reader stops at a name that it does not
/// know, and skips nothing.
pub async fn unknown_payloads_are_refused(test: TestDb) -> Result<()> {
    let it = Subject::create(store_with(&test, SharedTable::default()), "a").await?;
    refused(it.append(&[deposit(1), Message::new(1)]).await, "goengine: payload is not registered");
    refused(it.append(&[deposit(1).with_metadata("a", "a".repeat(1 << 20))]).await, "metadata");
    it.append(&[deposit(1), Message::new(Credited(2)), deposit(3)]).await?;
    let older = Registry::default().register::<Deposited>("deposited")?;
    let older = SqlEventStore::new(test.another(), older);
    let events = older.load("a", 1, None, &Matcher::default()).await?;
    let found: Vec<_> =
        events.map(|it| it.map(|it| it.1).map_err(|e| e.to_string())).collect().await;
    assert_eq!(found, [Ok(1), Err("goengine: unknown payload type provided: credited".to_owned())]);
    Ok(())
}

/// `LoadWithConnection`. A load in a transaction selects as usual, and misses later appends.
pub async fn a_load_in_a_transaction_sees_its_state(test: TestDb) -> Result<()> {
    for (name, store) in sql_stores(&test) {
        let (it, id) =
            (Subject::create(Arc::new(store.clone()), name).await?, AggregateId::random());
        it.append(&Vec::from_iter((1..=5).map(|version| change(id, version)))).await?;
        let matcher = Matcher::default().with("_aggregate_version", Operator::NotEquals, 3);
        let mut tx = test.db.begin(Access::Read).await?;
        let rows: [(u64, usize, &[u64]); 5] =
            [(2, 2, &[2, 4]), (0, 99, &[1, 2, 4, 5]), (1, 0, &[]), (6, 9, &[]), (u64::MAX, 9, &[])];
        for (from, count, expected) in rows {
            let found = store.load_with(&mut tx, name, from, count, &matcher).await?;
            assert_eq!(Vec::from_iter(found.iter().map(|it| it.1)), expected, "{from} {count}");
            it.append(&[change(AggregateId::random(), 1)]).await?;
        }
        refused(store.load_with(&mut tx, "none", 1, 1, &matcher).await, "unknown stream");
        tx.rollback().await;
        assert_eq!(store.last_number(name).await?, 10);
    }
    Ok(())
}

/// Adds each deposit to the table `total`. Fails after that if the amount is 0.
struct Total(SqlEventStore, &'static str);

#[async_trait]
impl ConjoinedHandler for Total {
    async fn handle(&self, message: &Message, tx: &mut Tx) -> Result<(), BoxError> {
        let stored = self.0.load_with(tx, self.1, 1, 99, &Matcher::default()).await?;
        assert!(stored.iter().any(|(it, _)| it.uuid == message.uuid));
        let amount = message.get::<Deposited>().unwrap().0;
        tx.run(Statement::new("UPDATE total SET n = n + ?1").bind(amount)).await?;
        if amount == 0 { Err("world".into()) } else { Ok(()) }
    }
}

/// A `ConjoinedEventStore` runs the handlers of each event's name in the append's transaction. A
/// handler's error or a conflict keeps neither events nor writes.
pub async fn conjoined_handlers_commit_with_the_append(test: TestDb) -> Result<()> {
    test.execute("CREATE TABLE total(n BIGINT)").await?;
    test.execute("INSERT INTO total VALUES(0)").await?;
    for (name, store) in sql_stores(&test) {
        test.execute("UPDATE total SET n = 0").await?;
        let (total, id) = (Arc::new(Total(store.clone(), name)), AggregateId::random());
        let store = ConjoinedEventStore::new(store);
        refused(store.clone().on("typo", total.clone()), "unknown payload type");
        let store = store.on("deposited", total.clone())?.on("deposited", total)?;
        let it = Subject::create(Arc::new(store), name).await?;
        let first = [change(id, 1), Message::new(Credited(50)), deposit(10)];
        it.append(&first).await?;
        it.append(&[]).await?;
        refused(it.append(&[deposit(5), deposit(0)]).await, "returned with an error. (world)");
        refused(it.append(&[deposit(5), change(id, 1)]).await, "has reached version 1");
        refused(it.append(&first).await, "has the message");
        it.append(&[deposit(100)]).await?;
        assert_eq!(test.integer("SELECT n FROM total").await?, 2 * 111);
        assert_eq!(it.numbers(1, None, &Matcher::default()).await?, [1, 2, 3, 4]);
    }
    Ok(())
}
