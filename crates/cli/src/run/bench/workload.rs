//! SQL statements and random data that `quire bench` uses.
//!
//! *Invariant*: the cluster and the local SQLite file, with which the cluster is compared, get the
//! same statements and the same data.

use std::time::Duration;

use clap::ValueEnum;

use quire_base::{Randomness, ReadLevel, SplitMix};
use quire_client::{Value, params};

use super::published;

/// A statement of a transaction, with its parameters.
pub(super) type SqlStep = (&'static str, Vec<Value>);

pub(crate) const SCHEMA: [&str; 2] = [
    "CREATE TABLE IF NOT EXISTS bench(id INTEGER PRIMARY KEY, v TEXT NOT NULL)",
    "CREATE INDEX IF NOT EXISTS bench_v ON bench(v)",
];

/// Tables for transfers, with [`ACCOUNTS`] accounts.
const BANK: &str = "DROP TABLE IF EXISTS account; DROP TABLE IF EXISTS transfer;
    CREATE TABLE account(id INTEGER PRIMARY KEY, balance INTEGER NOT NULL);
    CREATE TABLE transfer(id INTEGER PRIMARY KEY, source INTEGER, target INTEGER, amount INTEGER);
    WITH n(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n WHERE id < 100000)
    INSERT INTO account SELECT id, 1000 FROM n";

const ACCOUNTS: u64 = 100_000;
const HOT_ACCOUNTS: u64 = 10;

pub(crate) const PAGE_READS: usize = 20;

pub(crate) const INSERT: &str = "INSERT INTO bench(v) VALUES(?1)";

pub(crate) const SELECT: &str = "SELECT v FROM bench WHERE id = ?1";

/// Number of rows that the table has before the measurements. Each `SELECT` reads one of the rows.
pub(crate) const ROWS_BEFORE: i64 = 10_000;

pub(crate) const TRANSACTION_ROWS: usize = 100;

const TEXT_BYTES: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Workload {
    /// Durable single-row INSERTs: integer key, 100-byte text, one index
    Insert,
    /// Transactions of 100 such rows
    Txn100,
    /// The same transactions, each sent as one batch
    Batch100,
    /// SELECTs of one row by its key
    Select,
    /// Empty requests (Leader)
    Ping,
    /// Concurrent transactions that read a balance, update two of 100,000 accounts, and insert a
    /// row
    Transfer,
    /// The same, with a pause of 1 ms before each request
    TransferPause,
    /// The same without pauses, among 10 accounts
    TransferHot,
    /// 20 SELECTs by key, one after the other, as a web page makes them
    Page,
    /// pgbench's transaction, on 100,000 accounts, 100 tellers and 10 branches
    Tpcb,
    /// The same, with a pause of 1 ms before each request
    TpcbPause,
    /// sysbench's transaction of 14 queries and 4 writes, on 100,000 rows
    Readwrite,
    /// The same, with a pause of at least 0.5 ms before each request
    ReadwritePause,
}

impl Workload {
    pub(crate) fn name(self) -> String {
        crate::args::name_of(Some(self)).unwrap_or_default()
    }

    /// Returns the script that makes its tables, if it does not use the table `bench`.
    pub(crate) fn tables(self) -> Option<&'static str> {
        match self {
            Workload::Transfer | Workload::TransferPause | Workload::TransferHot => Some(BANK),
            Workload::Tpcb | Workload::TpcbPause => Some(published::TPCB_TABLES),
            Workload::Readwrite | Workload::ReadwritePause => Some(published::READ_WRITE_TABLE),
            _ => None,
        }
    }

    /// Returns the numbers of clients, unless the user names others.
    pub(crate) fn usual_clients(self) -> &'static [u16] {
        match self {
            Workload::Transfer | Workload::TransferPause | Workload::TransferHot => &[32],
            Workload::Page | Workload::Tpcb | Workload::Readwrite => &[1, 16],
            Workload::TpcbPause | Workload::ReadwritePause => &[16],
            _ => &[1, 8, 64, 256],
        }
    }

    /// The client's think time before each request of a transaction.
    pub(crate) fn pause(self) -> Option<Duration> {
        match self {
            Workload::TransferPause | Workload::TpcbPause => Some(Duration::from_millis(1)),
            Workload::ReadwritePause => Some(Duration::from_micros(500)),
            _ => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Case {
    pub workload: Workload,
    /// Read level, for `select` and `page` only.
    pub level: Option<ReadLevel>,
    pub clients: usize,
}

impl Case {
    /// Returns the workload with its read level, as in `select (lease)`.
    pub(crate) fn label(self) -> String {
        match self.level {
            Some(level) => format!("{} ({})", self.workload.name(), level.name()),
            None => self.workload.name(),
        }
    }
}

/// Generator of one client's random data. The seed is the client's number and the round's number.
pub(crate) struct RandomData(SplitMix);

impl RandomData {
    pub(crate) fn new(client: usize, round: usize) -> RandomData {
        RandomData(SplitMix::new(((round as u64) << 32) | client as u64))
    }

    pub(crate) fn text(&self) -> String {
        let mut text = String::with_capacity(TEXT_BYTES + 16);
        while text.len() < TEXT_BYTES {
            text.push_str(&format!("{:016x}", self.0.next_u64()));
        }
        text.truncate(TEXT_BYTES);
        text
    }

    /// Returns the statements between BEGIN and COMMIT, for a workload with tables of its own.
    pub(super) fn transaction(&self, workload: Workload) -> Vec<SqlStep> {
        match workload {
            Workload::Tpcb | Workload::TpcbPause => published::tpcb(self),
            Workload::Readwrite | Workload::ReadwritePause => published::read_write(self),
            Workload::TransferHot => self.transfer(HOT_ACCOUNTS),
            _ => self.transfer(ACCOUNTS),
        }
    }

    fn transfer(&self, among: u64) -> Vec<SqlStep> {
        const PAY: &str = "UPDATE account SET balance = balance + ?1 WHERE id = ?2";
        let from = self.0.next_u64() % among;
        let to = (from + 1 + self.0.next_u64() % (among - 1)) % among;
        let [from, to] = [from, to].map(|index| index.cast_signed() + 1);
        vec![
            ("SELECT balance FROM account WHERE id = ?1", params![from]),
            (PAY, params![-1, from]),
            (PAY, params![1, to]),
            ("INSERT INTO transfer(source, target, amount) VALUES(?1, ?2, 1)", params![from, to]),
        ]
    }

    /// Returns the key of a random row among the first `ROWS_BEFORE` rows.
    pub(crate) fn key(&self) -> i64 {
        self.one_of(ROWS_BEFORE.unsigned_abs())
    }

    /// Returns a number from 1 to `count`.
    pub(super) fn one_of(&self, count: u64) -> i64 {
        (self.0.next_u64() % count).cast_signed() + 1
    }
}

#[cfg(test)]
mod tests {
    use super::{ROWS_BEFORE, RandomData};

    #[test]
    fn data_is_as_promised() {
        let data = RandomData::new(1, 2);
        assert_eq!(data.text().len(), 100);
        assert_ne!(data.text(), data.text());
        assert_eq!(RandomData::new(1, 2).text(), RandomData::new(1, 2).text());
        assert_ne!(RandomData::new(1, 2).text(), RandomData::new(2, 2).text());
        assert!((0..1000).all(|_| (1..=ROWS_BEFORE).contains(&data.key())));
    }
}
