//! The workloads. Each defines the operations that clients run, and the checker for the recorded
//! operations and answers (the history).
//!
//! The workloads [`Register`] and [`Lists`] move on to new keys as time passes, which keeps the
//! history of each key short. They never write the same value twice.
//!
//! *Invariant*: the recorded answer of an operation comes from the database, never from what the
//! client expects.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result};
use quire_client::params;
use quire_client::{Begin, Database, DriverError, Row, Rows, Transaction, Value};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Chance;
use crate::check::{self, BankOp, Event, ListOp, RegisterOp, SetOp, Violation};

/// Statements that create missing tables and their first rows.
pub type Schema = &'static [&'static str];

/// Style of a client's next operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// One statement, if the operation fits into one.
    Single,
    /// A transaction of several statements.
    Many(Begin),
    /// The same with BEGIN CONCURRENT.
    Concurrent,
}

impl Style {
    /// Begins a transaction. `single` is its kind if the operation did not fit into one statement.
    async fn begin(self, on: &Database, single: Begin) -> Result<Transaction, DriverError> {
        match self {
            Style::Single => on.begin_with(single).await,
            Style::Many(begin) => on.begin_with(begin).await,
            Style::Concurrent => on.begin_concurrent().await,
        }
    }
}

/// Input for a client's next operation.
pub struct Turn<'a> {
    pub chance: &'a Chance,
    /// Time since the run began.
    pub elapsed: Duration,
    /// Number that no other operation has.
    pub unique: i64,
    /// Key and value of the register that the client read or wrote last.
    pub last: (u32, i64),
}

/// Result of an operation: `Ok(true)` if it completed, `Ok(false)` if the client rolled it back.
pub type OpResult = Result<bool, DriverError>;

pub trait Workload: Send + Sync + 'static {
    /// An operation with its answer.
    type Op: Clone + std::fmt::Debug + Send + Sync + Serialize + DeserializeOwned + 'static;
    /// Name of the workload and of its database.
    const NAME: &'static str;
    /// Default number of clients.
    const CLIENTS: usize;
    /// An operation gets [`Style::Many`] with a chance of 1 in this number.
    const MANY_ONE_IN: u64;
    const SCHEMA: Schema;

    fn draw(turn: &Turn<'_>) -> Self::Op;
    fn writes(op: &Self::Op) -> bool;
    /// Executes the operation and fills in its answer.
    fn perform(
        on: &Database,
        op: &mut Self::Op,
        style: Style,
    ) -> impl Future<Output = OpResult> + Send;
    /// Returns the key and value of the register that the operation read or set, if there is one.
    fn seen(_: &Self::Op) -> Option<(u32, i64)> {
        None
    }
    /// Reads all data of the workload, and returns it as read operations with their answers.
    fn read_all(on: &Database) -> impl Future<Output = Result<Vec<Self::Op>>> + Send;
    fn check(history: &[Event<Self::Op>]) -> Result<(), Violation>;
}

fn integer(rows: &Rows) -> Option<i64> {
    match rows.rows.first()?.first()? {
        Value::Integer(value) => Some(*value),
        _ => None,
    }
}

/// Draws a key from the range that is in use now. The range has `keys` keys, and moves up by that
/// many after each `period_ms`.
fn key_of_now(turn: &Turn<'_>, keys: u64, period_ms: u64) -> u32 {
    let elapsed = u64::try_from(turn.elapsed.as_millis()).unwrap_or(u64::MAX);
    u32::try_from(elapsed / period_ms * keys + turn.chance.below(keys)).unwrap_or(u32::MAX)
}

/// Returns all keys from 0 to the highest key in `found`, and [`KEYS_BEYOND`] more. The extra keys
/// let the checker notice if the rows with the highest keys were lost.
fn keys_to_read<'a>(found: impl DoubleEndedIterator<Item = &'a u32>) -> impl Iterator<Item = u32> {
    0..found.last().map_or(0, |last| last + 1) + KEYS_BEYOND
}

/// Number of keys to read above the highest key in the table. Clients move on to higher keys as
/// time passes, even while a fault blocks all writes. During one fault they advance by fewer keys
/// than this number.
const KEYS_BEYOND: u32 = 1_000;

/// Workload in which clients add unique elements to a set, and sometimes read the whole set.
pub struct Set;

impl Workload for Set {
    type Op = SetOp;
    const NAME: &'static str = "set";
    const CLIENTS: usize = 64;
    const MANY_ONE_IN: u64 = 40;
    const SCHEMA: Schema = &["CREATE TABLE IF NOT EXISTS s(element INTEGER PRIMARY KEY)"];

    fn draw(turn: &Turn<'_>) -> SetOp {
        // Reading the whole set is cheap only while the set is small.
        if turn.elapsed < Duration::from_secs(4) && turn.chance.one_in(500) {
            return SetOp::Read { elements: Vec::new() };
        }
        SetOp::Add { element: turn.unique }
    }

    fn writes(op: &SetOp) -> bool {
        matches!(op, SetOp::Add { .. })
    }

    async fn perform(on: &Database, op: &mut SetOp, style: Style) -> OpResult {
        match op {
            SetOp::Add { element } => match style {
                Style::Single => {
                    on.execute("INSERT INTO s VALUES(?)", params![*element]).await?;
                }
                _ => {
                    let mut tx = style.begin(on, Begin::Deferred).await?;
                    tx.execute("INSERT INTO s VALUES(?)", params![*element]).await?;
                    tx.commit().await?;
                }
            },
            SetOp::Read { elements } => *elements = all_elements(on).await?,
        }
        Ok(true)
    }

    async fn read_all(on: &Database) -> Result<Vec<SetOp>> {
        Ok(vec![SetOp::Read { elements: all_elements(on).await? }])
    }

    fn check(history: &[Event<SetOp>]) -> Result<(), Violation> {
        check::set::check(history)
    }
}

async fn all_elements(on: &Database) -> Result<Vec<i64>, DriverError> {
    on.query_as("SELECT element FROM s ORDER BY element", vec![]).await
}

/// Workload in which clients read, write and compare-and-swap registers. A register is a row with a
/// key and one integer.
pub struct Register;

/// Number of registers in use at a time. New registers replace them every `REGISTERS_PERIOD_MS`.
const REGISTERS: u64 = 16;
const REGISTERS_PERIOD_MS: u64 = 250;

const UPSERT: &str = "INSERT INTO r VALUES(?1, ?2) ON CONFLICT(k) DO UPDATE SET v = excluded.v";
const READ: &str = "SELECT coalesce((SELECT v FROM r WHERE k = ?1), 0)";
const SWAP: &str = "INSERT INTO r SELECT ?1, ?3 \
     WHERE coalesce((SELECT v FROM r WHERE k = ?1), 0) = ?2 \
     ON CONFLICT(k) DO UPDATE SET v = excluded.v";

impl Workload for Register {
    type Op = RegisterOp;
    const NAME: &'static str = "register";
    const CLIENTS: usize = 64;
    const MANY_ONE_IN: u64 = 20;
    const SCHEMA: Schema = &["CREATE TABLE IF NOT EXISTS r(k INTEGER PRIMARY KEY, v INTEGER)"];

    fn draw(turn: &Turn<'_>) -> RegisterOp {
        let key = key_of_now(turn, REGISTERS, REGISTERS_PERIOD_MS);
        match turn.chance.below(10) {
            0..3 => RegisterOp::Read { key, value: 0 },
            // A compare-and-swap expects the value that this client saw last. It is drawn only if
            // the register of that value is still in use.
            3..6 if u64::from(turn.last.0) / REGISTERS == u64::from(key) / REGISTERS => {
                let (key, from) = turn.last;
                RegisterOp::Swap { key, from, to: turn.unique, swapped: false }
            }
            _ => RegisterOp::Write { key, value: turn.unique },
        }
    }

    fn writes(op: &RegisterOp) -> bool {
        !matches!(op, RegisterOp::Read { .. })
    }

    fn seen(op: &RegisterOp) -> Option<(u32, i64)> {
        match *op {
            RegisterOp::Read { key, value } | RegisterOp::Write { key, value } => {
                Some((key, value))
            }
            RegisterOp::Swap { key, to, swapped, .. } => swapped.then_some((key, to)),
        }
    }

    async fn perform(on: &Database, op: &mut RegisterOp, style: Style) -> OpResult {
        if style == Style::Single {
            return register_at_once(on, op).await;
        }
        let mut tx = style.begin(on, Begin::Deferred).await?;
        let key = match *op {
            RegisterOp::Read { key, .. }
            | RegisterOp::Write { key, .. }
            | RegisterOp::Swap { key, .. } => key,
        };
        let found = integer(&tx.query(READ, params![i64::from(key)]).await?).unwrap_or(-1);
        let set = match op {
            RegisterOp::Read { value, .. } => {
                *value = found;
                None
            }
            RegisterOp::Write { value, .. } => Some(*value),
            RegisterOp::Swap { from, to, swapped, .. } => {
                *swapped = found == *from;
                swapped.then_some(*to)
            }
        };
        if let Some(value) = set {
            tx.execute(UPSERT, params![i64::from(key), value]).await?;
        }
        tx.commit().await?;
        Ok(true)
    }

    async fn read_all(on: &Database) -> Result<Vec<RegisterOp>> {
        let rows: Vec<(u32, i64)> = on.query_as("SELECT k, v FROM r", vec![]).await?;
        let found: BTreeMap<u32, i64> = rows.into_iter().collect();
        let read = |key| RegisterOp::Read { key, value: found.get(&key).copied().unwrap_or(0) };
        Ok(keys_to_read(found.keys()).map(read).collect())
    }

    fn check(history: &[Event<RegisterOp>]) -> Result<(), Violation> {
        check::register::check(history)
    }
}

async fn register_at_once(on: &Database, op: &mut RegisterOp) -> OpResult {
    match op {
        RegisterOp::Read { key, value } => {
            *value = integer(&on.query(READ, params![i64::from(*key)]).await?).unwrap_or(-1);
        }
        RegisterOp::Write { key, value } => {
            on.execute(UPSERT, params![i64::from(*key), *value]).await?;
        }
        RegisterOp::Swap { key, from, to, swapped } => {
            let done = on.execute(SWAP, params![i64::from(*key), *from, *to]).await?;
            *swapped = done.rows_affected == 1;
        }
    }
    Ok(true)
}

/// Lists that transactions read and append to.
pub struct Lists;

const LISTS: u64 = 6;
const LISTS_PERIOD_MS: u64 = 500;

const APPEND: &str =
    "INSERT INTO l VALUES(?1, ?2) ON CONFLICT(k) DO UPDATE SET v = v || ' ' || excluded.v";
const LIST: &str = "SELECT v FROM l WHERE k = ?";

impl Workload for Lists {
    type Op = Vec<ListOp>;
    const NAME: &'static str = "lists";
    const CLIENTS: usize = 12;
    const MANY_ONE_IN: u64 = 2;
    const SCHEMA: Schema = &["CREATE TABLE IF NOT EXISTS l(k INTEGER PRIMARY KEY, v TEXT)"];

    fn draw(turn: &Turn<'_>) -> Vec<ListOp> {
        let parts = 1 + i64::try_from(turn.chance.below(4)).unwrap_or(0);
        let part = |at: i64| {
            let key = key_of_now(turn, LISTS, LISTS_PERIOD_MS);
            match turn.chance.one_in(2) {
                true => ListOp::Read { key, list: Vec::new() },
                false => ListOp::Append { key, value: turn.unique * 4 + at },
            }
        };
        (0..parts).map(part).collect()
    }

    fn writes(op: &Vec<ListOp>) -> bool {
        op.iter().any(|part| matches!(part, ListOp::Append { .. }))
    }

    async fn perform(on: &Database, op: &mut Vec<ListOp>, style: Style) -> OpResult {
        if let ([part], Style::Single) = (&mut op[..], style) {
            match part {
                ListOp::Append { key, value } => {
                    on.execute(APPEND, params![i64::from(*key), value.to_string()]).await?;
                }
                ListOp::Read { key, list } => {
                    *list = list_of(&on.query(LIST, params![i64::from(*key)]).await?);
                }
            }
            return Ok(true);
        }
        let mut tx = style.begin(on, Begin::Deferred).await?;
        for part in op {
            match part {
                ListOp::Append { key, value } => {
                    tx.execute(APPEND, params![i64::from(*key), value.to_string()]).await?;
                }
                ListOp::Read { key, list } => {
                    *list = list_of(&tx.query(LIST, params![i64::from(*key)]).await?);
                }
            }
        }
        tx.commit().await?;
        Ok(true)
    }

    async fn read_all(on: &Database) -> Result<Vec<Vec<ListOp>>> {
        let rows = on.query("SELECT v, k FROM l ORDER BY k", vec![]).await?;
        let read = |row: Row| {
            let key: u32 = row.get(1)?;
            Ok((key, list_of(&Rows { columns: Vec::new(), rows: vec![row] })))
        };
        let mut found: BTreeMap<u32, Vec<i64>> =
            rows.rows.into_iter().map(read).collect::<Result<_>>()?;
        let keys: Vec<u32> = keys_to_read(found.keys()).collect();
        let read = |key| ListOp::Read { key, list: found.remove(&key).unwrap_or_default() };
        Ok(vec![keys.into_iter().map(read).collect()])
    }

    fn check(history: &[Event<Vec<ListOp>>]) -> Result<(), Violation> {
        check::adya::check(history)
    }
}

/// Parses the first column of the first row as numbers that are separated by spaces. A part that is
/// not a number becomes -1. No client writes -1, so the checker reports it.
fn list_of(rows: &Rows) -> Vec<i64> {
    let text = match rows.rows.first().and_then(|row| row.first()) {
        Some(Value::Text(text)) => text.to_string(),
        Some(Value::Integer(value)) => value.to_string(),
        _ => return Vec::new(),
    };
    text.split(' ').map(|number| number.parse().unwrap_or(-1)).collect()
}

/// Accounts between which clients move money.
pub struct Bank;

pub const ACCOUNTS: u32 = 8;
/// Initial balance of each account.
pub const BALANCE: i64 = 100;

impl Workload for Bank {
    type Op = BankOp;
    const NAME: &'static str = "bank";
    const CLIENTS: usize = 12;
    const MANY_ONE_IN: u64 = 2;
    const SCHEMA: Schema = &[
        "CREATE TABLE IF NOT EXISTS a(id INTEGER PRIMARY KEY, b INTEGER)",
        "INSERT INTO a VALUES(0, 100), (1, 100), (2, 100), (3, 100), (4, 100), (5, 100), (6, 100), \
         (7, 100) ON CONFLICT DO NOTHING",
    ];

    fn draw(turn: &Turn<'_>) -> BankOp {
        if turn.chance.one_in(3) {
            return BankOp::Read { balances: Vec::new() };
        }
        let accounts = u64::from(ACCOUNTS);
        let from = turn.chance.below(accounts);
        let to = (from + 1 + turn.chance.below(accounts - 1)) % accounts;
        let account = |at: u64| u32::try_from(at).unwrap_or(0);
        let amount = 1 + i64::try_from(turn.chance.below(5)).unwrap_or(0);
        BankOp::Transfer { from: account(from), to: account(to), amount }
    }

    fn writes(op: &BankOp) -> bool {
        matches!(op, BankOp::Transfer { .. })
    }

    async fn perform(on: &Database, op: &mut BankOp, style: Style) -> OpResult {
        match op {
            BankOp::Read { balances } => {
                *balances = match style {
                    Style::Single => on.query_as(BALANCES, vec![]).await?,
                    _ => balances_in_parts(style.begin(on, Begin::Deferred).await?).await?,
                };
                Ok(true)
            }
            BankOp::Transfer { from, to, amount } => {
                let tx = style.begin(on, Begin::Immediate).await?;
                transfer(tx, i64::from(*from), i64::from(*to), *amount).await
            }
        }
    }

    async fn read_all(on: &Database) -> Result<Vec<BankOp>> {
        let balances = on.query_as(BALANCES, vec![]).await.context("the balances")?;
        Ok(vec![BankOp::Read { balances }])
    }

    fn check(history: &[Event<BankOp>]) -> Result<(), Violation> {
        let start = vec![BALANCE; ACCOUNTS as usize];
        let rules = check::bank::Rules { start, may_overdraw: false };
        check::bank::check(&rules, history)?.suffices()
    }
}

const BALANCES: &str = "SELECT b FROM a ORDER BY id";

async fn balances_in_parts(mut tx: Transaction) -> Result<Vec<i64>, DriverError> {
    let half = i64::from(ACCOUNTS / 2);
    let first = "SELECT b FROM a WHERE id < ? ORDER BY id";
    let mut balances: Vec<i64> = tx.query_as(first, params![half]).await?;
    let second = "SELECT b FROM a WHERE id >= ? ORDER BY id";
    balances.extend(tx.query_as::<i64>(second, params![half]).await?);
    tx.commit().await?;
    Ok(balances)
}

/// Moves `amount` between two accounts. The client computes the new balances from the balances that
/// it read, so a lost update changes the sum of all accounts.
async fn transfer(mut tx: Transaction, from: i64, to: i64, amount: i64) -> OpResult {
    const BALANCE_OF: &str = "SELECT b FROM a WHERE id = ?";
    const SET: &str = "UPDATE a SET b = ?2 WHERE id = ?1";
    let rich = integer(&tx.query(BALANCE_OF, params![from]).await?).unwrap_or(0);
    if rich < amount {
        tx.rollback().await?;
        return Ok(false);
    }
    let poor = integer(&tx.query(BALANCE_OF, params![to]).await?).unwrap_or(0);
    tx.execute(SET, params![from, rich - amount]).await?;
    tx.execute(SET, params![to, poor + amount]).await?;
    tx.commit().await?;
    Ok(true)
}
