//! Writers that insert numbered rows through each protocol, and note each answer in the ledger.
//!
//! Each member has its own writers over HTTP. So in a mixed cluster, followers of each build
//! forward requests to a leader of each build.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::{Cluster, wait_for};
use quire_client::{Database, DriverError};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::ledger::{Ledger, Outcome};
use crate::protocols::sockets::Socket;
use crate::protocols::{Http, Reply, execute};

/// No constraint hides a row that is stored twice.
pub const TABLE: &str = "CREATE TABLE t(n INTEGER NOT NULL, filler)";

/// Time between two rows of one writer. It leaves the nodes some processor time.
const PAUSE: Duration = Duration::from_millis(25);

/// Rows that each writer must have acknowledged in each state of the cluster.
const ROWS_PER_STATE: usize = 10;

pub fn insert(row: usize) -> String {
    format!("INSERT INTO t VALUES({row}, randomblob(50))")
}

#[derive(Clone, Copy, Debug)]
enum Way {
    /// Our client, which finds the leader.
    Statement,
    ConcurrentTransaction,
    /// `POST /query`, without and with a key.
    Query,
    KeyedQuery,
    /// Hrana over HTTP: a whole transaction in one request, and one that takes two requests.
    Batch,
    Stream,
    WebSocket,
}

struct Writer {
    way: Way,
    shop: Database,
    http: Http,
    socket: Option<Socket>,
}

fn of_client<T>(result: Result<T, DriverError>) -> Outcome {
    match result {
        Ok(_) => Outcome::Acknowledged,
        Err(error) if error.is_outcome_unknown() => Outcome::Unknown,
        Err(_) => Outcome::Refused,
    }
}

fn of_query(reply: &Reply) -> Outcome {
    match reply.status {
        200 => Outcome::Acknowledged,
        503 => Outcome::Refused,
        _ => Outcome::Unknown,
    }
}

impl Writer {
    /// An error leaves the outcome unknown.
    async fn write(&mut self, row: usize) -> Result<Outcome> {
        let sql = &insert(row);
        match self.way {
            Way::Statement => Ok(of_client(self.shop.execute(sql, ()).await)),
            Way::ConcurrentTransaction => {
                let work = |mut transaction: quire_client::Transaction| async move {
                    transaction.execute(sql, ()).await
                };
                Ok(of_client(self.shop.concurrent_transaction(work).await))
            }
            Way::Query => Ok(of_query(&self.http.send("POST /db/shop/query", sql).await?)),
            Way::KeyedQuery => self.repeat_with_key(row, sql).await,
            Way::Batch => self.send_batch(sql).await,
            Way::Stream => self.send_in_stream(sql).await,
            Way::WebSocket => self.send_on_socket(sql).await,
        }
    }

    /// Sends the request until two attempts have succeeded, as if the first answer had been lost.
    async fn repeat_with_key(&mut self, row: usize, sql: &str) -> Result<Outcome> {
        self.http.set("idempotency-key", &format!("row-{row}"));
        for _ in 0..2 {
            let succeeds = async {
                while self.http.ok("POST /db/shop/query", sql).await.is_err() {
                    tokio::time::sleep(PAUSE).await;
                }
            };
            tokio::time::timeout(cluster_tests::PATIENCE, succeeds).await?;
        }
        Ok(Outcome::Acknowledged)
    }

    /// Returns the answer to a pipeline in which each request has succeeded.
    async fn pipeline(&mut self, baton: &Value, requests: &[Value]) -> Result<Value> {
        let body = json!({ "baton": baton, "requests": requests });
        let answer = self.http.ok("POST /db/shop/v3/pipeline", body).await?;
        let results = answer["results"].as_array().context("results")?;
        ensure!(results.iter().all(|result| result["type"] == "ok"), "{answer}");
        Ok(answer)
    }

    async fn send_batch(&mut self, sql: &str) -> Result<Outcome> {
        let succeeded = |step: usize| json!({ "type": "ok", "step": step });
        let failed = json!({ "type": "not", "cond": succeeded(2) });
        let steps = json!([
            { "stmt": { "sql": "BEGIN IMMEDIATE" } },
            { "stmt": { "sql": sql }, "condition": succeeded(0) },
            { "stmt": { "sql": "COMMIT" }, "condition": succeeded(1) },
            { "stmt": { "sql": "ROLLBACK" }, "condition": failed },
        ]);
        let batch = json!({ "type": "batch", "batch": { "steps": steps } });
        let answer = self.pipeline(&Value::Null, &[batch, json!({ "type": "close" })]).await?;

        let commit = &answer["results"][0]["response"]["result"]["step_results"][2];
        ensure!(commit.is_object(), "{answer}");
        Ok(Outcome::Acknowledged)
    }

    async fn send_in_stream(&mut self, sql: &str) -> Result<Outcome> {
        let begun = self.pipeline(&Value::Null, &[execute("BEGIN"), execute(sql)]).await?;
        self.pipeline(&begun["baton"], &[execute("COMMIT"), json!({ "type": "close" })]).await?;
        Ok(Outcome::Acknowledged)
    }

    /// After an error, the next row gets a new socket.
    async fn send_on_socket(&mut self, sql: &str) -> Result<Outcome> {
        let mut socket = match self.socket.take() {
            Some(socket) => socket,
            None => {
                let mut socket = Socket::open(&self.http, "shop", None).await?;
                socket.open_stream(1).await?;
                socket
            }
        };
        socket.rows(1, sql).await?;
        self.socket = Some(socket);
        Ok(Outcome::Acknowledged)
    }

    async fn run(mut self, name: String, ledger: Arc<Ledger>) {
        loop {
            let row = ledger.begin(&name);
            ledger.settle(row, self.write(row).await.unwrap_or(Outcome::Unknown));
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// The running writers. Dropping them ends them.
pub struct Writers {
    names: Vec<String>,
    tasks: JoinSet<()>,
    ledger: Arc<Ledger>,
}

impl Writers {
    pub fn start(cluster: &Cluster, ledger: &Arc<Ledger>) -> Result<Writers> {
        let mut all = vec![(Way::Statement, 1), (Way::ConcurrentTransaction, 1)];
        for way in [Way::Query, Way::KeyedQuery, Way::Batch, Way::Stream, Way::WebSocket] {
            all.extend(cluster.all().map(|id| (way, id)));
        }

        let shop = cluster.client()?.database("shop");
        let mut names = Vec::new();
        let mut tasks = JoinSet::new();
        for (way, id) in all {
            let name = format!("{way:?} {id}");
            let http = Http::plain(cluster.address(id));
            let writer = Writer { way, shop: shop.clone(), http, socket: None };
            tasks.spawn(writer.run(name.clone(), ledger.clone()));
            names.push(name);
        }
        Ok(Writers { names, tasks, ledger: ledger.clone() })
    }

    /// Waits until each writer has begun more rows, and has had them acknowledged.
    pub async fn wait_for_rows(&self) -> Result<()> {
        let first = self.ledger.next_row();
        for name in &self.names {
            let has_rows = || self.ledger.count_acknowledged(name, first) >= ROWS_PER_STATE;
            wait_for(&format!("rows of {name}"), async || Ok(has_rows().then_some(()))).await?;
        }
        Ok(())
    }

    pub async fn stop(mut self) {
        self.tasks.shutdown().await;
    }
}
