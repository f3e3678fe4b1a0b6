//! Local measurements with which `quire bench` compares a cluster: the workloads on one plain
//! SQLite file, and the time of the disk's fdatasync.
//!
//! The file uses WAL and `synchronous=FULL`. All threads share one connection behind a lock.
//!
//! *Invariant*: the file is on the same file system as the cluster that `quire bench` starts.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Barrier;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use parking_lot::Mutex;
use rusqlite::Connection;

use quire_client::Value;

use super::measure::{Figures, LatencySample};
use super::workload::{
    INSERT, PAGE_READS, ROWS_BEFORE, RandomData, SCHEMA, SELECT, TRANSACTION_ROWS, Workload,
};

const SYNCS: u64 = 100;

const SYNC_BYTES: usize = 4096;

pub(crate) struct BaselineFile {
    connection: Mutex<Connection>,
}

impl BaselineFile {
    /// Creates the SQLite file, with `ROWS_BEFORE` rows in the table `bench`.
    pub(crate) fn create(path: &Path) -> Result<BaselineFile> {
        let at = || path.display().to_string();
        let connection = Connection::open(path).with_context(at)?;
        let mode: String = connection.query_row("PRAGMA journal_mode=WAL", [], |row| row.get(0))?;
        anyhow::ensure!(mode == "wal", "{}: no WAL, but {mode}", path.display());
        connection.execute_batch("PRAGMA synchronous=FULL")?;
        connection.execute_batch(&SCHEMA.join(";"))?;
        let data = RandomData::new(0, usize::from(u16::MAX));
        connection.execute_batch("BEGIN")?;
        for _ in 0..ROWS_BEFORE {
            connection.prepare_cached(INSERT)?.execute([data.text()])?;
        }
        connection.execute_batch("COMMIT")?;
        Ok(BaselineFile { connection: Mutex::new(connection) })
    }

    pub(crate) fn add_tables(&self, script: &str) -> Result<()> {
        Ok(self.connection.lock().execute_batch(script)?)
    }

    /// Runs `workload` for the time `length`, and measures it. Each of the `threads` threads takes
    /// the role of one client of the cluster.
    pub(crate) fn run(
        &self,
        workload: Workload,
        threads: usize,
        round: usize,
        length: Duration,
    ) -> Result<Figures> {
        let ready = Barrier::new(threads + 1);
        std::thread::scope(|scope| {
            let client = |number| {
                let ready = &ready;
                move || {
                    let data = RandomData::new(number, round);
                    ready.wait();
                    self.client(workload, &data, Instant::now() + length)
                }
            };
            let running: Vec<_> = (1..=threads).map(|number| scope.spawn(client(number))).collect();
            ready.wait();
            let start = Instant::now();
            let mut all = LatencySample::new()?;
            for thread in running {
                let sample = thread.join().map_err(|_| anyhow!("a thread ended by a panic"))?;
                all.add(&sample?);
            }
            Ok(all.figures(start.elapsed()))
        })
    }

    fn client(
        &self,
        workload: Workload,
        data: &RandomData,
        deadline: Instant,
    ) -> Result<LatencySample> {
        let mut sample = LatencySample::new()?;
        while Instant::now() < deadline {
            let start = Instant::now();
            self.operate(workload, data).context("local SQLite")?;
            sample.record(start.elapsed());
        }
        Ok(sample)
    }

    fn operate(&self, workload: Workload, data: &RandomData) -> rusqlite::Result<()> {
        match workload {
            Workload::Insert => {
                let text = data.text();
                self.connection.lock().prepare_cached(INSERT)?.execute([text]).map(drop)
            }
            Workload::Txn100 | Workload::Batch100 => {
                let texts: Vec<String> = (0..TRANSACTION_ROWS).map(|_| data.text()).collect();
                let connection = self.connection.lock();
                connection.prepare_cached("BEGIN IMMEDIATE")?.execute([])?;
                for text in texts {
                    connection.prepare_cached(INSERT)?.execute([text])?;
                }
                connection.prepare_cached("COMMIT")?.execute([]).map(drop)
            }
            Workload::Select => {
                let key = data.key();
                let connection = self.connection.lock();
                let text: String =
                    connection.prepare_cached(SELECT)?.query_row([key], |row| row.get(0))?;
                std::hint::black_box(text);
                Ok(())
            }
            Workload::Page => {
                (0..PAGE_READS).try_for_each(|_| self.operate(Workload::Select, data))
            }
            Workload::Transfer
            | Workload::TransferPause
            | Workload::TransferHot
            | Workload::Tpcb
            | Workload::TpcbPause
            | Workload::Readwrite
            | Workload::ReadwritePause => {
                let pause = || std::thread::sleep(workload.pause().unwrap_or_default());
                pause();
                let connection = self.connection.lock();
                connection.prepare_cached("BEGIN IMMEDIATE")?.execute([])?;
                for (sql, params) in
                    data.transaction(workload).into_iter().chain([("COMMIT", vec![])])
                {
                    pause();
                    let mut statement = connection.prepare_cached(sql)?;
                    let mut rows = statement
                        .query(rusqlite::params_from_iter(params.iter().map(to_sqlite)))?;
                    while rows.next()?.is_some() {}
                }
                Ok(())
            }
            // A ping measures only a round trip to a server, so there is nothing to do on a file.
            Workload::Ping => Ok(()),
        }
    }
}

/// The workloads have only integers and texts.
fn to_sqlite(value: &Value) -> rusqlite::types::Value {
    match value {
        Value::Integer(integer) => (*integer).into(),
        Value::Text(text) => text.to_string().into(),
        _ => rusqlite::types::Value::Null,
    }
}

/// Measures the time that the disk needs to sync 4 KiB at the end of a file.
pub(crate) fn fdatasync(path: &Path) -> Result<Figures> {
    let at = || path.display().to_string();
    let file = File::create(path).with_context(at)?;
    let bytes = [0x5A_u8; SYNC_BYTES];
    let mut sample = LatencySample::new()?;
    let begin = Instant::now();
    for n in 0..SYNCS {
        file.write_all_at(&bytes, n * SYNC_BYTES as u64).with_context(at)?;
        let start = Instant::now();
        file.sync_data().with_context(at)?;
        sample.record(start.elapsed());
    }
    Ok(sample.figures(begin.elapsed()))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{BaselineFile, Workload, fdatasync};

    #[test]
    fn every_workload_runs_on_a_local_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = BaselineFile::create(&dir.path().join("local.db")).unwrap();
        for workload in [
            Workload::Insert,
            Workload::Txn100,
            Workload::Select,
            Workload::TransferHot,
            Workload::Page,
            Workload::Tpcb,
            Workload::Readwrite,
        ] {
            file.add_tables(workload.tables().unwrap_or_default()).unwrap();
            let figures = file.run(workload, 3, 1, Duration::from_millis(30)).unwrap();
            assert!(figures.rate_per_s > 0.0 && figures.p99_us >= figures.p50_us, "{figures:?}");
        }
        assert!(fdatasync(&dir.path().join("sync")).unwrap().rate_per_s > 0.0);
    }
}
