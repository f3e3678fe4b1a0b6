//! Diesel on Quire. `commits.rs` also counts its lost COMMITs.

use anyhow::Result;
use chrono::{DateTime, NaiveDateTime, Utc};
use cluster_tests::{Cluster, program};
use diesel::connection::{InstrumentationEvent, SimpleConnection as _};
use diesel::prelude::*;
use diesel::r2d2::{ConnectionManager, Pool};
use diesel::result::{DatabaseErrorKind as Kind, Error};
use diesel::sql_types::{Bool, Timestamptz};
use diesel::upsert::excluded;
use quire_client::Database;
use quire_client::diesel::{Quire, QuireConnection};
use quire_client::testing::TestNode;
use serde_json::json;

use super::everyday::MIGRATIONS;

diesel::table! {
    item (id) {
        id -> Integer,
        name -> Text,
        stock -> Integer,
        added_at -> Timestamp,
        tags -> Nullable<Json>,
        is_sold -> Nullable<Bool>,
    }
}

diesel::table! {
    sale (id) {
        id -> Integer,
        item_id -> Integer,
    }
}

diesel::joinable!(sale -> item (item_id));
diesel::allow_tables_to_appear_in_same_query!(item, sale);

#[derive(Debug, PartialEq, Queryable, QueryableByName, Selectable, AsChangeset, Identifiable)]
#[diesel(table_name = item, check_for_backend(Quire))]
struct Item {
    id: i32,
    name: String,
    stock: i32,
    added_at: NaiveDateTime,
    tags: Option<serde_json::Value>,
    is_sold: Option<bool>,
}

#[derive(Insertable)]
#[diesel(table_name = item)]
struct NewItem {
    name: String,
    stock: Option<i32>,
}

fn new(name: &str, stock: Option<i32>) -> NewItem {
    NewItem { name: name.to_owned(), stock }
}

async fn shop() -> Result<(TestNode, QuireConnection)> {
    let node = TestNode::start_program(program()?)?;
    MIGRATIONS.run(&node.database("shop")?).await?;
    let connection = QuireConnection::establish(&node.url("shop"))?;
    Ok((node, connection))
}

fn add(shop: &mut QuireConnection, name: &str) -> QueryResult<usize> {
    diesel::insert_into(item::table).values(new(name, None)).execute(shop)
}

fn names(shop: &mut QuireConnection) -> QueryResult<Vec<String>> {
    item::table.select(item::name).order(item::id).load(shop)
}

fn kind<T>(result: QueryResult<T>) -> Option<Kind> {
    match result {
        Err(Error::DatabaseError(kind, _)) => Some(kind),
        _ => None,
    }
}

/// Connections from one handle begin with its settings, and then share nothing.
#[tokio::test]
async fn each_connection_has_its_own_settings_and_rowids() -> Result<()> {
    let (node, _) = shop().await?;
    let handle = Database::connect(&format!("{}?foreign_keys=false", node.url("shop")))?;
    let (mut one, mut other) =
        (QuireConnection::new(handle.clone())?, QuireConnection::new(handle)?);
    let ask = |shop: &mut QuireConnection, sql: &str| {
        diesel::select(diesel::dsl::sql::<diesel::sql_types::BigInt>(sql)).get_result::<i64>(shop)
    };
    diesel::sql_query("PRAGMA foreign_keys = ON").execute(&mut one)?;
    add(&mut one, "tea")?;
    add(&mut other, "salt")?;
    for (shop, expected) in [(&mut one, (1, 1)), (&mut other, (2, 0))] {
        let keys = ask(shop, "(SELECT * FROM pragma_foreign_keys)")?;
        assert_eq!((ask(shop, "last_insert_rowid()")?, keys), expected);
    }
    Ok(())
}

/// This also shows that a call from async code only blocks.
#[tokio::test]
async fn the_usual_queries_work() -> Result<()> {
    let (_node, mut shop) = shop().await?;
    let shop = &mut shop;
    let mut tea: Item =
        diesel::insert_into(item::table).values(new("tea", None)).get_result(shop)?;
    assert_eq!((tea.id, tea.stock, &tea.tags), (1, 7, &None));
    (tea.tags, tea.is_sold) = (Some(json!({ "kind": "green" })), Some(true));
    assert_eq!(tea.save_changes::<Item>(shop)?, tea);
    assert_eq!(
        item::table
            .filter(item::added_at.eq(tea.added_at))
            .select(Item::as_select())
            .first(shop)?,
        tea
    );
    let by_hand = diesel::sql_query("SELECT * FROM item WHERE id = ?")
        .bind::<diesel::sql_types::Integer, _>(1);
    assert_eq!(by_hand.get_result::<Item>(shop)?, tea);
    let added_at = tea.added_at.and_utc();
    let with_zone = item::table.select(item::added_at).filter(
        diesel::dsl::sql::<Bool>("added_at || '+00:00' = ").bind::<Timestamptz, _>(added_at),
    );
    assert_eq!(with_zone.first::<DateTime<Utc>>(shop)?, added_at);

    let rows = [new("tea", Some(1)), new("salt", None), new("rice", Some(2)), new("oil", Some(3))];
    let upsert = diesel::insert_into(item::table).values(&rows).on_conflict(item::name).do_update();
    let stocks =
        upsert.set(item::stock.eq(item::stock + excluded(item::stock))).returning(item::stock);
    assert_eq!(stocks.get_results::<i32>(shop)?, [8, 7, 2, 3]);
    assert_eq!(diesel::insert_or_ignore_into(item::table).values(&rows).execute(shop)?, 0);
    assert_eq!(diesel::insert_into(item::table).values(&rows[..0]).execute(shop)?, 0);

    diesel::insert_into(sale::table).values(sale::item_id.eq(1)).execute(shop)?;
    let sold = item::table
        .left_join(sale::table)
        .group_by(item::name)
        .select((item::name, diesel::dsl::count(sale::id.nullable())));
    assert_eq!(
        sold.order(item::name.desc()).limit(2).load::<(String, i64)>(shop)?,
        [("tea".into(), 1), ("salt".into(), 0)]
    );
    let mean = item::table.select(diesel::dsl::avg(item::stock));
    assert_eq!(mean.first::<Option<f64>>(shop)?, Some(5.0));
    let ids = item::table.select(item::id).order(item::id);
    assert_eq!(ids.offset(3).load::<i32>(shop)?, [4]);
    assert_eq!(ids.into_boxed().offset(1).limit(1).load::<i32>(shop)?, [2]);
    assert_eq!(ids.limit(1).union_all(sale::table.select(sale::id)).load::<i32>(shop)?, [1, 1]);
    assert_eq!(diesel::delete(item::table.filter(item::id.eq_any([3, 4]))).execute(shop)?, 2);

    assert_eq!(kind(add(shop, "tea")), Some(Kind::UniqueViolation));
    assert_eq!(item::table.find(9).first::<Item>(shop), Err(Error::NotFound));
    shop.batch_execute(
        "PRAGMA journal_mode = WAL; PRAGMA busy_timeout = 5000; UPDATE item SET stock = 1 << 40",
    )?;
    assert!(matches!(item::table.first::<Item>(shop), Err(Error::DeserializationError(_))));
    Ok(())
}

#[tokio::test]
async fn many_rows_are_inserted_together_or_not_at_all() -> Result<()> {
    let (_node, mut shop) = shop().await?;
    let mut rows: Vec<_> = (0..2500).map(|number| new(&format!("{number:0100}"), None)).collect();
    rows.push(new(&rows[0].name, Some(1)));
    assert_eq!(
        kind(diesel::insert_into(item::table).values(&rows).execute(&mut shop)),
        Some(Kind::UniqueViolation)
    );
    assert!(names(&mut shop)?.is_empty());

    // These rows are more than a request id can keep.
    let inserted =
        diesel::insert_into(item::table).values(&rows[..900]).get_results::<Item>(&mut shop)?;
    assert_eq!(diesel::insert_into(item::table).values(&rows[900..2500]).execute(&mut shop)?, 1600);
    assert_eq!((inserted.len(), names(&mut shop)?.len()), (900, 2500));
    Ok(())
}

#[tokio::test]
async fn a_transaction_is_committed_only_if_it_says_so() -> Result<()> {
    let (_node, mut shop) = shop().await?;
    shop.transaction(|shop| {
        add(shop, "kept")?;
        assert!(
            shop.transaction(|shop| add(shop, "undone").and_then(|_| add(shop, "kept"))).is_err()
        );
        add(shop, "also kept")
    })?;

    // A deferred foreign key fails only at the COMMIT.
    let orphan = |shop: &mut QuireConnection| {
        add(shop, "with an orphan")?;
        diesel::insert_into(sale::table).values(sale::item_id.eq(99)).execute(shop)
    };
    assert_eq!(kind(shop.transaction(orphan)), Some(Kind::ForeignKeyViolation));
    assert_eq!(kind(shop.deferred_transaction(orphan)), Some(Kind::ForeignKeyViolation));
    assert_eq!(kind(shop.concurrent_transaction(orphan)), Some(Kind::ForeignKeyViolation));

    // SQLite itself ends this transaction, and the closure ignores that.
    let careless = shop.transaction(|shop| {
        assert!(shop.batch_execute("INSERT OR ROLLBACK INTO item(name) VALUES('kept')").is_err());
        assert!(add(shop, "on its own").is_err());
        Ok(())
    });
    assert_eq!(kind(careless), Some(Kind::SerializationFailure));

    shop.concurrent_transaction(|shop| add(shop, "kept").or_else(|_| add(shop, "last")))?;
    shop.test_transaction(|shop| add(shop, "only in a test"));
    assert_eq!(names(&mut shop)?, ["kept", "also kept", "last"]);
    Ok(())
}

/// An open transaction is lost with its leader, and says so. Its connection and the pool go on.
#[tokio::test(flavor = "multi_thread")]
async fn a_pool_outlives_a_killed_leader() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let url = format!("quire://{}/shop?timeout=60s", cluster.servers());
    MIGRATIONS.run(&Database::connect(&url)?).await?;
    let pool = Pool::builder().max_size(2).build(ConnectionManager::<QuireConnection>::new(url))?;
    let (mut shop, leader) = (pool.get()?, cluster.wait_for_leader().await?);

    let lost = shop.transaction(|shop| {
        add(shop, "lost")?;
        cluster.kill(leader).map_err(|_| Error::RollbackTransaction)
    });
    assert_eq!(kind(lost), Some(Kind::SerializationFailure));
    add(&mut *pool.get()?, "alone")?;
    shop.transaction(|shop| add(shop, "again"))?;
    assert_eq!(names(&mut shop)?, ["alone", "again"]);
    Ok(())
}

/// These rows set different columns, so the connection needs a transaction of its own for them.
#[tokio::test(flavor = "multi_thread")]
async fn a_batch_outlives_a_killed_leader() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let url = format!("quire://{}/shop?timeout=60s", cluster.servers());
    MIGRATIONS.run(&Database::connect(&url)?).await?;
    let mut shop = QuireConnection::establish(&url)?;
    let mut leader = Some(cluster.wait_for_leader().await?);
    shop.set_instrumentation(move |event: InstrumentationEvent<'_>| {
        let is_commit = matches!(event, InstrumentationEvent::CommitTransaction { .. });
        if let Some(leader) = leader.take_if(|_| is_commit) {
            cluster.kill(leader).unwrap();
        }
    });

    let rows = [new("tea", None), new("salt", Some(1))];
    assert_eq!(diesel::insert_into(item::table).values(&rows).execute(&mut shop)?, 2);
    assert_eq!(names(&mut shop)?, ["tea", "salt"]);
    Ok(())
}
