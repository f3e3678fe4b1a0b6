//! The transactions of pgbench and sysbench, as their manuals describe them. Keys are uniform.

use quire_client::params;

use super::workload::{RandomData, SqlStep};

const ROWS: u64 = 100_000;
const TELLERS: u64 = 100;
const BRANCHES: u64 = 10;
const RANGE_ROWS: i64 = 100;

pub(super) const TPCB_TABLES: &str = "DROP TABLE IF EXISTS branches; DROP TABLE IF EXISTS tellers;
    DROP TABLE IF EXISTS accounts; DROP TABLE IF EXISTS history;
    CREATE TABLE branches(bid INTEGER PRIMARY KEY, bbalance INTEGER, filler TEXT);
    CREATE TABLE tellers(tid INTEGER PRIMARY KEY, bid INTEGER, tbalance INTEGER, filler TEXT);
    CREATE TABLE accounts(aid INTEGER PRIMARY KEY, bid INTEGER, abalance INTEGER, filler TEXT);
    CREATE TABLE history(tid INTEGER, bid INTEGER, aid INTEGER, delta INTEGER, mtime TEXT, filler TEXT);
    WITH n(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n WHERE id < 100000)
    INSERT INTO accounts SELECT id, 1 + id % 10, 0, format('%84s', '') FROM n;
    INSERT INTO tellers SELECT aid, bid, 0, NULL FROM accounts WHERE aid <= 100;
    INSERT INTO branches SELECT aid, 0, NULL FROM accounts WHERE aid <= 10";

pub(super) const READ_WRITE_TABLE: &str = "DROP TABLE IF EXISTS sbtest;
    CREATE TABLE sbtest(id INTEGER PRIMARY KEY, k INTEGER NOT NULL, c TEXT NOT NULL, pad TEXT NOT NULL);
    WITH n(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n WHERE id < 100000)
    INSERT INTO sbtest SELECT id, 1 + id * 7919 % 100000,
        format('%-119d', id * 55623058987 % 90000000000), format('%059d', id) FROM n;
    CREATE INDEX sbtest_k ON sbtest(k)";

pub(super) fn tpcb(data: &RandomData) -> Vec<SqlStep> {
    const RECORD: &str =
        "INSERT INTO history(tid, bid, aid, delta, mtime) VALUES(?, ?, ?, ?, CURRENT_TIMESTAMP)";
    let [account, teller, branch] = [ROWS, TELLERS, BRANCHES].map(|count| data.one_of(count));
    let delta = data.one_of(10_001) - 5001;
    vec![
        ("UPDATE accounts SET abalance = abalance + ? WHERE aid = ?", params![delta, account]),
        ("SELECT abalance FROM accounts WHERE aid = ?", params![account]),
        ("UPDATE tellers SET tbalance = tbalance + ? WHERE tid = ?", params![delta, teller]),
        ("UPDATE branches SET bbalance = bbalance + ? WHERE bid = ?", params![delta, branch]),
        (RECORD, params![teller, branch, account, delta]),
    ]
}

pub(super) fn read_write(data: &RandomData) -> Vec<SqlStep> {
    const RANGES: [&str; 4] = [
        "SELECT c FROM sbtest WHERE id BETWEEN ? AND ?",
        "SELECT sum(k) FROM sbtest WHERE id BETWEEN ? AND ?",
        "SELECT c FROM sbtest WHERE id BETWEEN ? AND ? ORDER BY c",
        "SELECT DISTINCT c FROM sbtest WHERE id BETWEEN ? AND ? ORDER BY c",
    ];
    let key = || data.one_of(ROWS);
    let mut steps: Vec<SqlStep> =
        (0..10).map(|_| ("SELECT c FROM sbtest WHERE id = ?", params![key()])).collect();
    for query in RANGES {
        let first = key();
        steps.push((query, params![first, first + RANGE_ROWS - 1]));
    }

    let replaced = key();
    let row = params![replaced, key(), digits(data, 10), digits(data, 5)];
    steps.extend([
        ("UPDATE sbtest SET k = k + 1 WHERE id = ?", params![key()]),
        ("UPDATE sbtest SET c = ? WHERE id = ?", params![digits(data, 10), key()]),
        ("DELETE FROM sbtest WHERE id = ?", params![replaced]),
        ("INSERT INTO sbtest(id, k, c, pad) VALUES(?, ?, ?, ?)", row),
    ]);
    steps
}

/// Returns groups of eleven random digits, with dashes between them.
fn digits(data: &RandomData, groups: usize) -> String {
    let group = |_| format!("{:011}", data.one_of(99_999_999_999));
    (0..groups).map(group).collect::<Vec<_>>().join("-")
}
