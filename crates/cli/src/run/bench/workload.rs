//! SQL statements and random data that `quire bench` uses.
//!
//! *Invariant*: the cluster and the local SQLite file, with which the cluster is compared, get the
//! same statements and the same data.

use std::time::Duration;

use clap::ValueEnum;

use quire_base::{Randomness, ReadLevel, SplitMix};

pub(crate) const SCHEMA: [&str; 2] = [
    "CREATE TABLE IF NOT EXISTS bench(id INTEGER PRIMARY KEY, v TEXT NOT NULL)",
    "CREATE INDEX IF NOT EXISTS bench_v ON bench(v)",
];

/// Tables for transfers, with [`ACCOUNTS`] accounts.
pub(crate) const BANK: &str = "DROP TABLE IF EXISTS account; DROP TABLE IF EXISTS transfer;
    CREATE TABLE account(id INTEGER PRIMARY KEY, balance INTEGER NOT NULL);
    CREATE TABLE transfer(id INTEGER PRIMARY KEY, source INTEGER, target INTEGER, amount INTEGER);
    WITH n(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n WHERE id < 100000)
    INSERT INTO account SELECT id, 1000 FROM n";

const ACCOUNTS: u64 = 100_000;
const HOT_ACCOUNTS: u64 = 10;

/// Clients of a transfer, unless the user names others.
pub(crate) const TRANSFER_CLIENTS: u16 = 32;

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
    /// Concurrent transactions that read a balance, update two of 100,000 accounts, and insert a row
    Transfer,
    /// The same, with a pause of 1 ms before each request
    TransferPause,
    /// The same without pauses, among 10 accounts
    TransferHot,
}

impl Workload {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Workload::Insert => "insert",
            Workload::Txn100 => "txn100",
            Workload::Batch100 => "batch100",
            Workload::Select => "select",
            Workload::Ping => "ping",
            Workload::Transfer => "transfer",
            Workload::TransferPause => "transfer-pause",
            Workload::TransferHot => "transfer-hot",
        }
    }

    pub(crate) fn is_transfer(self) -> bool {
        matches!(self, Workload::Transfer | Workload::TransferPause | Workload::TransferHot)
    }

    /// Time that the client works before each request of a transfer.
    pub(crate) fn pause(self) -> Option<Duration> {
        (self == Workload::TransferPause).then_some(Duration::from_millis(1))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Case {
    pub workload: Workload,
    /// Read level, for `select` only.
    pub level: Option<ReadLevel>,
    pub clients: usize,
}

/// Generator of one client's random data. The seed is the client's number and the round's number.
pub(crate) struct Data(SplitMix);

impl Data {
    pub(crate) fn new(client: usize, round: usize) -> Data {
        Data(SplitMix::new(((round as u64) << 32) | client as u64))
    }

    pub(crate) fn text(&self) -> String {
        let mut text = String::with_capacity(TEXT_BYTES + 16);
        while text.len() < TEXT_BYTES {
            text.push_str(&format!("{:016x}", self.0.next_u64()));
        }
        text.truncate(TEXT_BYTES);
        text
    }

    /// Returns the statements between BEGIN and COMMIT, with their parameters. The first is a query.
    pub(crate) fn transfer(&self, workload: Workload) -> [(&'static str, Vec<i64>); 4] {
        const PAY: &str = "UPDATE account SET balance = balance + ?1 WHERE id = ?2";
        let among = if workload == Workload::TransferHot { HOT_ACCOUNTS } else { ACCOUNTS };
        let from = self.0.next_u64() % among;
        let to = (from + 1 + self.0.next_u64() % (among - 1)) % among;
        let [from, to] = [from, to].map(|index| index.cast_signed() + 1);
        [
            ("SELECT balance FROM account WHERE id = ?1", vec![from]),
            (PAY, vec![-1, from]),
            (PAY, vec![1, to]),
            ("INSERT INTO transfer(source, target, amount) VALUES(?1, ?2, 1)", vec![from, to]),
        ]
    }

    /// Returns the key of a random row among the first `ROWS_BEFORE` rows.
    pub(crate) fn key(&self) -> i64 {
        let rows = ROWS_BEFORE.unsigned_abs();
        i64::try_from(self.0.next_u64() % rows).unwrap_or_default() + 1
    }
}

#[cfg(test)]
mod tests {
    use super::{Data, ROWS_BEFORE};

    #[test]
    fn data_is_as_promised() {
        let data = Data::new(1, 2);
        assert_eq!(data.text().len(), 100);
        assert_ne!(data.text(), data.text());
        assert_eq!(Data::new(1, 2).text(), Data::new(1, 2).text());
        assert_ne!(Data::new(1, 2).text(), Data::new(2, 2).text());
        assert!((0..1000).all(|_| (1..=ROWS_BEFORE).contains(&data.key())));
    }
}
