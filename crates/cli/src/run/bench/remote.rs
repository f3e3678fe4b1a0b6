//! Runs the workloads of `quire bench` on the cluster, through `quire_client`.
//!
//! *Invariant*: a failed operation is counted as an error, and not in the rate or the latencies.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use tokio::sync::Barrier;
use tokio::task::JoinSet;

use quire_client::{Client, Database, DriverError, Options, Session, Statement, params, sql};

use super::measure::{Figures, LatencySample};
use super::workload::{
    Case, INSERT, PAGE_READS, ROWS_BEFORE, RandomData, SCHEMA, SELECT, TRANSACTION_ROWS, Workload,
};

/// Name of the benchmark's database. Each run of the benchmark recreates the table `bench` there.
const DATABASE: &str = "quire_bench";

const FILL_ROWS: i64 = 500;

const ERROR_PAUSE: Duration = Duration::from_millis(10);

const OPERATION_MAX: Duration = Duration::from_secs(30);

fn client(addresses: &[String], connections_max: usize) -> Result<Client> {
    let options = Options { connections_max, call_timeout: OPERATION_MAX, ..Options::default() };
    Ok(Client::new(addresses.iter().cloned(), crate::credentials::apply(options))?)
}

/// Recreates the table `bench`, and fills it with `ROWS_BEFORE` rows.
pub(crate) async fn prepare(addresses: &[String]) -> Result<()> {
    let database = client(addresses, 1)?.database(DATABASE);
    let run = async |sql: String| database.execute_batch(&sql).await.map(drop);
    run("DROP TABLE IF EXISTS bench".to_owned()).await.context("preparing the table")?;
    for sql in SCHEMA {
        run(sql.to_owned()).await.context("preparing the table")?;
    }
    let data = RandomData::new(0, usize::from(u16::MAX));
    for _ in 0..ROWS_BEFORE / FILL_ROWS {
        let rows: Vec<String> = (0..FILL_ROWS).map(|_| format!("('{}')", data.text())).collect();
        run(format!("INSERT INTO bench(v) VALUES {}", rows.join(",")))
            .await
            .context("filling the table")?;
    }
    Ok(())
}

pub(crate) async fn add_tables(addresses: &[String], script: &str) -> Result<()> {
    let database = client(addresses, 1)?.database(DATABASE);
    database.execute_batch(script).await.map(drop).context("preparing the tables")
}

/// Runs `case` for the time `length`. Returns the rate and latencies, and the number of failed
/// operations.
pub(crate) async fn run(
    addresses: &[String],
    case: Case,
    round: usize,
    length: Duration,
) -> Result<(Figures, u64)> {
    let client = client(addresses, case.clients)?;
    let ready = Arc::new(Barrier::new(case.clients + 1));
    let mut workers = JoinSet::new();
    for number in 1..=case.clients {
        let (client, ready) = (client.clone(), ready.clone());
        let data = RandomData::new(number, round);
        workers.spawn(async move {
            let worker = BenchWorker::start(client, case, data).await;
            ready.wait().await;
            worker?.work(Instant::now() + length).await
        });
    }
    ready.wait().await;
    let start = Instant::now();
    let (mut all, mut errors, mut last_error) = (LatencySample::new()?, 0, None);
    while let Some(worker) = workers.join_next().await {
        let done = worker.map_err(|error| anyhow!("a client ended: {error}"))??;
        all.add(&done.sample);
        errors += done.errors;
        last_error = done.last_error.or(last_error);
    }
    let figures = all.figures(start.elapsed());
    match last_error {
        Some(error) if figures.rate_per_s == 0.0 => {
            bail!(
                "{} at {} clients: no operation succeeded: {error}",
                case.workload.name(),
                case.clients
            )
        }
        _ => Ok((figures, errors)),
    }
}

struct BenchWorker {
    operation: BenchOperation,
    data: RandomData,
}

enum BenchOperation {
    Insert(Statement),
    Txn100(Session),
    Batch100(Database),
    Select(Statement),
    Ping(Client),
    Page(Statement),
    Concurrent(Database, Workload),
}

struct WorkerResult {
    sample: LatencySample,
    errors: u64,
    last_error: Option<DriverError>,
}

impl BenchWorker {
    /// Creates a worker, and runs one unmeasured operation to warm up its connection.
    async fn start(client: Client, case: Case, data: RandomData) -> Result<BenchWorker> {
        let level = case.level.unwrap_or_default();
        let database: Database = client.database(DATABASE).read_level(level);
        let operation = match case.workload {
            Workload::Insert => BenchOperation::Insert(database.prepare(INSERT).await?),
            Workload::Txn100 => BenchOperation::Txn100(database.session()),
            Workload::Batch100 => BenchOperation::Batch100(database),
            Workload::Select => BenchOperation::Select(database.prepare(SELECT).await?),
            Workload::Ping => BenchOperation::Ping(client),
            Workload::Page => BenchOperation::Page(database.prepare(SELECT).await?),
            Workload::Transfer
            | Workload::TransferPause
            | Workload::TransferHot
            | Workload::Tpcb
            | Workload::TpcbPause
            | Workload::Readwrite
            | Workload::ReadwritePause => BenchOperation::Concurrent(database, case.workload),
        };
        let mut worker = BenchWorker { operation, data };
        worker.operate(&mut 0).await.with_context(|| case.workload.name())?;
        Ok(worker)
    }

    async fn work(mut self, deadline: Instant) -> Result<WorkerResult> {
        let mut done = WorkerResult { sample: LatencySample::new()?, errors: 0, last_error: None };
        while Instant::now() < deadline {
            let start = Instant::now();
            match self.operate(&mut done.sample.retries).await {
                Ok(()) => done.sample.record(start.elapsed()),
                Err(error) => {
                    done.errors += 1;
                    done.last_error = Some(error);
                    tokio::time::sleep(ERROR_PAUSE).await;
                }
            }
        }
        Ok(done)
    }

    async fn operate(&mut self, retries: &mut u64) -> Result<(), DriverError> {
        let data = &self.data;
        match &mut self.operation {
            BenchOperation::Insert(insert) => insert.execute(params![data.text()]).await.map(drop),
            BenchOperation::Select(select) => select.query(params![data.key()]).await.map(drop),
            BenchOperation::Ping(client) => client.ping().await,
            BenchOperation::Page(select) => {
                for _ in 0..PAGE_READS {
                    select.query(params![data.key()]).await?;
                }
                Ok(())
            }
            BenchOperation::Concurrent(database, workload) => {
                *retries += concurrent(database, *workload, data).await?;
                Ok(())
            }
            BenchOperation::Batch100(database) => {
                let row = |_| (INSERT, params![data.text()]);
                database.batch((0..TRANSACTION_ROWS).map(row)).await.map(drop)
            }
            BenchOperation::Txn100(session) => {
                let outcome = transaction(session, data).await;
                if outcome.is_err() {
                    session.abandon();
                }
                outcome
            }
        }
    }
}

/// The driver repeats the transaction after a conflict. Returns how often it has done so.
async fn concurrent(
    database: &Database,
    workload: Workload,
    data: &RandomData,
) -> Result<u64, DriverError> {
    let statements = &data.transaction(workload);
    let pause = move || async move {
        if let Some(pause) = workload.pause() {
            tokio::time::sleep(pause).await;
        }
    };
    pause().await;
    let mut runs = 0;
    let run = |mut transaction: quire_client::Transaction| {
        runs += 1;
        async move {
            for (text, params) in statements {
                pause().await;
                if sql::is_read_only(text) {
                    transaction.query(text, params.clone()).await?;
                } else {
                    transaction.execute(text, params.clone()).await?;
                }
            }
            pause().await;
            Ok::<(), DriverError>(())
        }
    };
    database.concurrent_transaction(run).await?;
    Ok(runs - 1)
}

async fn transaction(session: &mut Session, data: &RandomData) -> Result<(), DriverError> {
    session.execute("BEGIN IMMEDIATE", params![]).await?;
    for _ in 0..TRANSACTION_ROWS {
        session.execute(INSERT, params![data.text()]).await?;
    }
    session.execute("COMMIT", params![]).await.map(drop)
}
