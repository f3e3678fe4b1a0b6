//! SQL statements and random data that `quire bench` uses.
//!
//! *Invariant*: the cluster and the local SQLite file, with which the cluster is compared, get the
//! same statements and the same data.

use clap::ValueEnum;

use quire_base::{Randomness, ReadLevel, SplitMix};

pub(crate) const SCHEMA: [&str; 2] = [
    "CREATE TABLE IF NOT EXISTS bench(id INTEGER PRIMARY KEY, v TEXT NOT NULL)",
    "CREATE INDEX IF NOT EXISTS bench_v ON bench(v)",
];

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
}

impl Workload {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Workload::Insert => "insert",
            Workload::Txn100 => "txn100",
            Workload::Batch100 => "batch100",
            Workload::Select => "select",
            Workload::Ping => "ping",
        }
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
