//! The Rust worker of `benches/interfaces.py`. `benches/works/workers.py` describes its requests.
//! SQL goes through each store's own driver, and events go through this crate.

use std::time::Instant;

use futures::future::try_join_all;
use quire_events::db::{self, PoolOptions};
use quire_events::log::{Filter, Log, NewEvent};
use quire_events::{BoxError, schema};
use serde::{Deserialize, Serialize};
use tokio_postgres::{Client, NoTls, Row, Statement};

const APPEND_EVENTS: usize = 100;

type Item = (i64, String, i64, f64, String);

#[derive(Deserialize)]
struct Request {
    work: String,
    url: String,
    sql: String,
    keys: Vec<i64>,
    items: Vec<Item>,
}

#[derive(Serialize)]
struct Answer {
    seconds: f64,
    rows: Vec<Item>,
}

async fn on_quire(request: Request) -> Result<Answer, BoxError> {
    let database = quire_client::Database::connect(&request.url)?;
    let statement = database.prepare(&request.sql).await?;
    let mut rows = Vec::new();

    let began = Instant::now();
    match request.work.as_str() {
        "fetch" => rows = statement.query_as::<Item>(()).await?,
        "read" => {
            for key in request.keys {
                rows.push(statement.query_one((key,)).await?.to::<Item>()?);
            }
        }
        "insert" => {
            for item in request.items {
                statement.execute(item).await?;
            }
        }
        _ => {
            let sql = request.sql.as_str();
            database.batch(request.items.into_iter().map(|item| (sql, item))).await?;
        }
    }
    Ok(Answer { seconds: began.elapsed().as_secs_f64(), rows })
}

fn postgres_item(row: &Row) -> Item {
    (row.get(0), row.get(1), row.get(2), row.get(3), row.get(4))
}

async fn postgres_insert(client: &Client, insert: &Statement, item: &Item) -> Result<(), BoxError> {
    client.execute(insert, &[&item.0, &item.1, &item.2, &item.3, &item.4]).await?;
    Ok(())
}

async fn on_postgres(request: Request) -> Result<Answer, BoxError> {
    let (client, connection) = tokio_postgres::connect(&request.url, NoTls).await?;
    tokio::spawn(connection);
    let statement = client.prepare(&request.sql).await?;
    let mut rows = Vec::new();

    let began = Instant::now();
    match request.work.as_str() {
        "fetch" => rows = client.query(&statement, &[]).await?.iter().map(postgres_item).collect(),
        "read" => {
            for key in request.keys {
                rows.push(postgres_item(&client.query_one(&statement, &[&key]).await?));
            }
        }
        "insert" => {
            for item in &request.items {
                postgres_insert(&client, &statement, item).await?;
            }
        }
        _ => {
            // The driver sends these without waiting for each answer.
            let sent = request.items.iter().map(|item| postgres_insert(&client, &statement, item));
            client.batch_execute("BEGIN").await?;
            try_join_all(sent).await?;
            client.batch_execute("COMMIT").await?;
        }
    }
    Ok(Answer { seconds: began.elapsed().as_secs_f64(), rows })
}

fn file_item(row: &rusqlite::Row<'_>) -> rusqlite::Result<Item> {
    Ok((row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?, row.get(4)?))
}

fn on_file(request: Request) -> Result<Answer, BoxError> {
    let connection = rusqlite::Connection::open(request.url.trim_start_matches("sqlite:"))?;
    let mut statement = connection.prepare(&request.sql)?;
    let mut rows = Vec::new();

    let began = Instant::now();
    match request.work.as_str() {
        "fetch" => rows = statement.query_map((), file_item)?.collect::<Result<Vec<_>, _>>()?,
        "read" => {
            for key in request.keys {
                rows.push(statement.query_row((key,), file_item)?);
            }
        }
        "insert" => {
            for item in request.items {
                statement.execute(item)?;
            }
        }
        _ => {
            connection.execute_batch("BEGIN")?;
            for item in request.items {
                statement.execute(item)?;
            }
            connection.execute_batch("COMMIT")?;
        }
    }
    Ok(Answer { seconds: began.elapsed().as_secs_f64(), rows })
}

async fn with_events(request: Request) -> Result<Answer, BoxError> {
    let database = db::connect(&request.url, PoolOptions::default())?;
    schema::create_schema(&*database).await?;
    let log = Log::open(database, "stock").await?;

    let began = Instant::now();
    for items in request.items.chunks(APPEND_EVENTS) {
        let mut events = Vec::new();
        for item in items {
            events.push(NewEvent::new("Stocked", serde_json::to_vec(item)?));
        }
        log.append(events).await?;
    }
    let appending = began.elapsed();

    let began = Instant::now();
    let mut rows = Vec::new();
    let mut cursor = log.read_after(0, Filter::default()).await?;
    while let Some(event) = cursor.next().await? {
        rows.push(serde_json::from_slice::<Item>(&event.payload)?);
    }
    let elapsed = if request.work == "append" { appending } else { began.elapsed() };
    Ok(Answer { seconds: elapsed.as_secs_f64(), rows })
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), BoxError> {
    for line in std::io::stdin().lines() {
        let request: Request = serde_json::from_str(&line?)?;
        let answer = if request.work == "append" || request.work == "replay" {
            with_events(request).await?
        } else if request.url.starts_with("quire:") {
            on_quire(request).await?
        } else if request.url.starts_with("postgres:") {
            on_postgres(request).await?
        } else {
            on_file(request)?
        };
        println!("{}", serde_json::to_string(&answer)?);
    }
    Ok(())
}
