//! Runs transactions on nodes with fake disks that record every call. A *ledger* notes when each
//! transaction was sent and acknowledged. After a fault and a restart, [`Reader`] compares a node's
//! content with the ledger.
//!
//! *Invariant*: the ledger notes a transaction's beginning before the transaction is sent. It notes
//! the acknowledgement only after the answer has arrived. Time is measured as the number of calls
//! to all disks so far.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use parking_lot::Mutex;
use quire::internal::member::{Member, Session};
use quire::internal::sqlite::{Cancel, Value, ValueRef};
use quire::node::Config;
use quire_base::{DatabaseName, NodeId};
use quire_client::{Client, DriverError, ReadLevel};
use quire_fake_disk::FakeDisk;
use tokio::time::sleep;

use super::Dice;
use super::ops::{Content, Digest, Op, Script, TABLES, VERSION, rows_of};
use crate::memory::{Trio, address, until};

/// Names of the *chains*: databases in which one writer executes a script of transactions in order.
pub const CHAINS: [&str; 2] = ["shop", "till"];

/// Name of the *set*: a database to which several concurrent writers add numbered transactions.
pub const SET: &str = "set";

const WRITERS: u64 = 3;

/// Number of rows that each transaction adds to the set.
const PARTS: u64 = 3;

/// Sets small limits, so that there are many segments, checkpoints and purges.
pub fn configure(config: &mut Config) {
    config.limits.log_segment_bytes = 64 << 10;
    config.limits.log_keep_bytes = 24 << 10;
    config.limits.overlay_bytes = 128 << 10;
}

/// Prepares nodes on these disks without starting them.
pub fn nodes(disks: impl IntoIterator<Item = (NodeId, FakeDisk)>) -> Trio {
    let mut nodes = Trio::on(disks.into_iter().collect());
    nodes.configure = configure;
    nodes
}

/// Prepares nodes for a restart. Their configuration has no id and no cluster to found or join, so
/// they depend on their data directories.
pub fn nodes_again(disks: impl IntoIterator<Item = (NodeId, FakeDisk)>) -> Trio {
    let mut nodes = nodes(disks);
    nodes.configure = |config| {
        configure(config);
        (config.id, config.bootstrap, config.join) = (None, false, Vec::new());
    };
    nodes
}

/// Creates recording disks that share a count of their calls.
pub fn disks(count: u64) -> (Arc<AtomicU64>, BTreeMap<NodeId, FakeDisk>) {
    let ticks = Arc::new(AtomicU64::new(0));
    let disks = (1..=count).map(|id| (id, FakeDisk::counted_by(ticks.clone()))).collect();
    (ticks, disks)
}

/// Creates a client that knows the addresses of all nodes, also of stopped nodes.
pub fn client(nodes: &Trio) -> Result<Client> {
    Ok(Client::new(nodes.disks.keys().copied().map(address), nodes.options())?)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Acknowledged,
    /// The transaction was certainly not executed.
    Refused,
    /// The transaction may have been executed.
    Unknown,
}

fn end_of<T>(result: &Result<T, DriverError>) -> End {
    match result {
        Ok(_) => End::Acknowledged,
        Err(DriverError::NoLeader { .. }) => End::Refused,
        Err(DriverError::Sqlite { .. } | DriverError::TransactionLost { .. }) => End::Unknown,
        Err(_) => End::Unknown,
    }
}

/// Times when a transaction was sent and acknowledged.
#[derive(Clone, Copy, Debug)]
struct TransactionTimes {
    begun: u64,
    acknowledged: Option<u64>,
}

/// Attempted and acknowledged transactions.
pub struct Ledger {
    ticks: Arc<AtomicU64>,
    /// Transactions of each of [`CHAINS`].
    pub scripts: Vec<Script>,
    chains: Mutex<Vec<Vec<TransactionTimes>>>,
    set: Mutex<Vec<TransactionTimes>>,
}

/// The transactions that the databases must contain, and the transactions that they may contain.
#[derive(Clone, Debug)]
pub struct Bounds {
    /// For each chain, the minimum and the maximum number of transactions that it contains.
    pub chains: Vec<(usize, usize)>,
    /// Numbers of the transactions that the set must contain, and a limit: all numbers in the set
    /// must be below the limit.
    pub set: (Vec<u64>, u64),
}

impl Ledger {
    /// Creates a ledger with `count` transactions for each chain, drawn from `seed`. In the first
    /// chain, up to `large` transactions are too large for one log entry.
    pub fn new(ticks: Arc<AtomicU64>, seed: u64, count: usize, large: usize) -> Result<Ledger> {
        let scripts: Result<Vec<Script>> = (0..CHAINS.len())
            .map(|n| Script::new(seed + n as u64, count, if n == 0 { large } else { 0 }))
            .collect();
        let chains = Mutex::new(vec![Vec::new(); CHAINS.len()]);
        Ok(Ledger { ticks, scripts: scripts?, chains, set: Mutex::default() })
    }

    /// Returns the present time, in calls to the disks.
    pub fn now(&self) -> u64 {
        self.ticks.load(Ordering::SeqCst)
    }

    pub fn acknowledged(&self) -> u64 {
        let chains = self.chains.lock();
        let all = chains.iter().flatten().chain(&*self.set.lock()).copied().collect::<Vec<_>>();
        all.iter().filter(|noted| noted.acknowledged.is_some()).count() as u64
    }

    /// Returns the required and allowed content after the first `tick` calls to the disks.
    pub fn at(&self, tick: u64) -> Bounds {
        let by = |noted: &&TransactionTimes| noted.acknowledged.is_some_and(|at| at <= tick);
        let chains = self.chains.lock();
        let bounds = chains.iter().map(|chain| {
            let acknowledged = chain.iter().rposition(|noted| by(&noted)).map_or(0, |at| at + 1);
            // A transaction that changed nothing made no call to a disk. So it can be both sent and
            // acknowledged at `tick`. Then `acknowledged` counts it and `begun` does not, which is
            // why the upper bound is the larger of the two.
            let begun = chain.iter().filter(|noted| noted.begun < tick).count();
            (acknowledged, begun.max(acknowledged))
        });
        let set = self.set.lock();
        let acknowledged = (0..).zip(&*set).filter(|(_, noted)| by(noted)).map(|(tx, _)| tx);
        Bounds { chains: bounds.collect(), set: (acknowledged.collect(), set.len() as u64) }
    }

    /// Returns bounds that require nothing and allow all attempted transactions.
    pub fn at_least_nothing(&self) -> Bounds {
        let all = self.at(u64::MAX);
        let chains = all.chains.into_iter().map(|(_, most)| (0, most)).collect();
        Bounds { chains, set: (Vec::new(), all.set.1) }
    }

    pub fn at_end(&self) -> Bounds {
        self.at(u64::MAX)
    }
}

/// Writes to all databases concurrently, until each chain has `upto` transactions and the set has
/// `set` transactions.
pub async fn phase(
    client: &Client,
    ledger: &Ledger,
    seed: u64,
    upto: usize,
    set: u64,
) -> Result<()> {
    let pause = Dice::new(seed ^ 0x5e7);
    let chains = (0..CHAINS.len()).map(|at| chain(client, ledger, at, upto, &pause));
    let writers = (0..WRITERS).map(|_| set_writer(client, ledger, set, &pause));
    let chains = futures::future::try_join_all(chains);
    let writers = futures::future::try_join_all(writers);
    futures::future::try_join(chains, writers).await?;
    Ok(())
}

async fn chain(
    client: &Client,
    ledger: &Ledger,
    at: usize,
    upto: usize,
    pause: &Dice,
) -> Result<()> {
    let database = client.database(CHAINS[at]);
    loop {
        let number = ledger.chains.lock()[at].len();
        if number >= upto.min(ledger.scripts[at].ops.len()) {
            return Ok(());
        }
        let op = &ledger.scripts[at].ops[number];
        ledger.chains.lock()[at].push(TransactionTimes { begun: ledger.now(), acknowledged: None });
        let done = execute(&database, op).await;
        done.with_context(|| format!("{} {number}", CHAINS[at]))?;
        ledger.chains.lock()[at][number].acknowledged = Some(ledger.now());
        rest(pause).await;
    }
}

/// Executes the next transaction of chain number `at`. A transaction that fails may have been
/// executed or not. So after a failure, later calls for this chain do nothing.
pub async fn chain_step(client: &Client, ledger: &Ledger, at: usize) -> Result<(), DriverError> {
    let number = {
        let mut chains = ledger.chains.lock();
        let number = chains[at].len();
        let broken = chains[at].last().is_some_and(|noted| noted.acknowledged.is_none());
        if broken || number == ledger.scripts[at].ops.len() {
            return Ok(());
        }
        chains[at].push(TransactionTimes { begun: ledger.now(), acknowledged: None });
        number
    };
    execute(&client.database(CHAINS[at]), &ledger.scripts[at].ops[number]).await?;
    ledger.chains.lock()[at][number].acknowledged = Some(ledger.now());
    Ok(())
}

pub async fn execute(database: &quire_client::Database, op: &Op) -> Result<(), DriverError> {
    match op {
        Op::One((sql, params)) => database.execute(sql, params.clone()).await.map(drop),
        Op::Several(statements) => {
            let mut transaction = database.begin().await?;
            for (sql, params) in statements {
                transaction.execute(sql, params.clone()).await?;
            }
            transaction.commit().await
        }
    }
}

async fn rest(pause: &Dice) {
    match pause.below(8) {
        0 => sleep(Duration::from_millis(20 + pause.below(400))).await,
        1..4 => sleep(Duration::from_millis(1)).await,
        _ => {}
    }
}

pub async fn make_set(client: &Client) -> Result<(), DriverError> {
    let set = client.database(SET);
    let table = "CREATE TABLE IF NOT EXISTS s(tx INTEGER, part INTEGER, body BLOB, \
                 PRIMARY KEY(tx, part)); \
                 CREATE TABLE IF NOT EXISTS total(n INTEGER); \
                 INSERT INTO total SELECT 0 WHERE NOT EXISTS (SELECT * FROM total); \
                 CREATE TRIGGER IF NOT EXISTS adds AFTER INSERT ON s \
                 BEGIN UPDATE total SET n = n + 1; END";
    set.execute_batch(table).await.map(drop)
}

async fn set_writer(client: &Client, ledger: &Ledger, upto: u64, pause: &Dice) -> Result<()> {
    while (ledger.set.lock().len() as u64) < upto {
        let (_, end) = add_to_set(client, ledger).await;
        end?;
        rest(pause).await;
    }
    Ok(())
}

/// Adds the next transaction to the set, and notes its acknowledgement.
pub async fn add_to_set(client: &Client, ledger: &Ledger) -> (End, Result<(), DriverError>) {
    let tx = {
        let mut set = ledger.set.lock();
        set.push(TransactionTimes { begun: ledger.now(), acknowledged: None });
        set.len() as u64 - 1
    };
    let sql = "INSERT INTO s VALUES(?, 0, ?), (?, 1, ?), (?, 2, ?)";
    let params = (0..PARTS).flat_map(|part| {
        let body = Dice::nth(tx, part).bytes(40 + tx * 37 % 700);
        [Value::Integer(tx as i64), Value::Blob(body.into())]
    });
    let result = client.database(SET).execute(sql, params.collect::<Vec<_>>()).await.map(drop);
    if result.is_ok() {
        ledger.set.lock()[tx as usize].acknowledged = Some(ledger.now());
    }
    (end_of(&result), result)
}

/// Error for content that is missing or must not exist.
#[derive(Debug)]
struct WrongContent(String);

impl std::fmt::Display for WrongContent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for WrongContent {}

/// Returns true when the error means a wrong answer, and false when there was no answer.
pub fn is_wrong(error: &anyhow::Error) -> bool {
    error.is::<WrongContent>()
}

/// Returns a `WrongContent` error unless the condition holds.
macro_rules! must {
    ($so:expr, $($said:tt)*) => {
        if !$so {
            return Err(WrongContent(format!($($said)*)).into());
        }
    };
}

/// Reads whole databases from one member.
pub struct Reader<'a> {
    member: &'a Arc<Member>,
    level: ReadLevel,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContentVerdict {
    /// The content is right and has this many transactions.
    Right(u64),
    /// The read was refused with an error that says that the copy is damaged.
    Damaged,
    Absent,
}

impl<'a> Reader<'a> {
    pub fn linearizable(member: &'a Arc<Member>) -> Reader<'a> {
        Reader { member, level: ReadLevel::Linearizable }
    }

    pub fn local(member: &'a Arc<Member>) -> Reader<'a> {
        Reader { member, level: ReadLevel::Local }
    }

    async fn query(&self, session: &mut Session, sql: &str, digest: Digest) -> Result<Digest> {
        let answer = session.query(sql, vec![], &Cancel::default(), digest).await;
        Ok(answer.with_context(|| sql.to_owned())?.into_sink())
    }

    fn session(&self, name: &str) -> Result<Option<Session>> {
        let name = DatabaseName::new(name).map_err(|_| anyhow!("a name"))?;
        let Some(database) = self.member.find_database(&name) else { return Ok(None) };
        let mut session = Session::new(self.member.clone(), database);
        session.set_level(self.level);
        Ok(Some(session))
    }

    pub async fn content(&self, name: &str) -> Result<Content> {
        let Some(mut session) = self.session(name)? else { return Ok(None) };
        let session = &mut session;
        let mut digest = self.query(session, TABLES, Digest::default()).await?;
        if digest.rows == 0 {
            // No transaction was ever committed to this database.
            return Ok(None);
        }
        digest = self.query(session, VERSION, digest).await?;
        for table in digest.tables.clone() {
            digest = self.query(session, &rows_of(&table), digest).await?;
        }
        Ok(Some(digest.finish()))
    }

    /// Returns the transactions in the set. Checks that each is whole and unchanged.
    pub async fn set(&self) -> Result<Option<Vec<u64>>> {
        let Some(mut session) = self.session(SET)? else { return Ok(None) };
        let tables = self.query(&mut session, TABLES, Digest::default()).await?;
        if tables.tables.len() < 2 {
            return Ok(None);
        }
        let sql = "SELECT tx, part, body FROM s ORDER BY tx, part";
        let rows = self.rows(&mut session, sql).await?;
        let mut found = Vec::new();
        for parts in rows.chunks(PARTS as usize) {
            for (part, row) in (0..).zip(parts) {
                let (tx, number, body) = row;
                let right = Dice::nth(*tx as u64, part).bytes(40 + *tx as u64 * 37 % 700);
                must!(
                    *number == part as i64 && *body == right,
                    "transaction {tx} is incomplete or changed"
                );
            }
            must!(parts.len() as u64 == PARTS, "a part of a transaction");
            found.push(parts[0].0 as u64);
        }
        let total = self.rows(&mut session, "SELECT n, 0, x'' FROM total").await?;
        if let Some((total, ..)) = total.first() {
            must!(*total == rows.len() as i64, "the trigger counted {total} of {}", rows.len());
        }
        Ok(Some(found))
    }

    async fn rows(&self, session: &mut Session, sql: &str) -> Result<Vec<(i64, i64, Vec<u8>)>> {
        let rows = Rows::default();
        let answer = session.query(sql, vec![], &Cancel::default(), rows).await;
        Ok(answer.with_context(|| sql.to_owned())?.into_sink().0)
    }

    /// Reads everything and compares it with the ledger. Returns a result for each database, chains
    /// first. Missing or forbidden content is an error.
    pub async fn compare(&self, ledger: &Ledger, bounds: &Bounds) -> Result<Vec<ContentVerdict>> {
        let mut found = Vec::new();
        for (at, name) in CHAINS.iter().enumerate() {
            let content = match self.content(name).await {
                Ok(content) => content,
                Err(error) if is_wrong(&error) => return Err(error),
                Err(error) => {
                    found.push(damaged(name, error)?);
                    continue;
                }
            };
            let (least, most) = bounds.chains[at];
            let Some(prefix) = ledger.scripts[at].prefix(content, most) else {
                let between = format!("between {least} and {most} transactions");
                return Err(WrongContent(format!(
                    "{name} has content that no number of transactions explains ({between})"
                ))
                .into());
            };
            must!(prefix >= least, "{name}: {least} acknowledged, and lost from {prefix} on");
            found.push(
                content.map_or(ContentVerdict::Absent, |_| ContentVerdict::Right(prefix as u64)),
            );
        }
        let set = match self.set().await {
            Ok(set) => set,
            Err(error) if is_wrong(&error) => return Err(error),
            Err(error) => {
                found.push(damaged(SET, error)?);
                return Ok(found);
            }
        };
        let (must, below) = &bounds.set;
        let there = set.clone().unwrap_or_default();
        let lost: Vec<&u64> = must.iter().filter(|tx| there.binary_search(tx).is_err()).collect();
        must!(lost.is_empty(), "{SET}: acknowledged, and lost: {lost:?}");
        must!(there.iter().all(|tx| tx < below), "{SET}: one that was never attempted");
        found.push(
            set.map_or(ContentVerdict::Absent, |set| ContentVerdict::Right(set.len() as u64)),
        );
        Ok(found)
    }

    /// Checks all databases with SQLite's integrity check and with `Store::verify`. The latter
    /// reads every page and checks the hashes and the digest (the "deep digest").
    pub async fn check_sound(&self) -> Result<()> {
        for store in self.member.catalog().all() {
            let name = store.name().to_string();
            let store_verified = store.verify();
            store_verified.with_context(|| format!("the deep digest of {name}"))?;
            let Some(mut session) = self.session(&name)? else { continue };
            if store.applied().page_count == 0 {
                continue;
            }
            let sql = "SELECT 0, 0, CAST(integrity_check AS BLOB) FROM pragma_integrity_check";
            let verdict = self.rows(&mut session, sql).await?;
            must!(verdict == [(0, 0, b"ok".to_vec())], "{name}: {verdict:?}");
        }
        Ok(())
    }
}

/// Turns the error of a read into [`ContentVerdict::Damaged`]. Fails if the error's message does
/// not say that the copy is damaged.
fn damaged(name: &str, error: anyhow::Error) -> Result<ContentVerdict> {
    let said = format!("{error:#}");
    ensure!(said.contains("damaged"), "{name} is refused without saying why: {said}");
    Ok(ContentVerdict::Damaged)
}

/// Rows of two integers and some bytes.
#[derive(Default)]
struct Rows(Vec<(i64, i64, Vec<u8>)>);

impl quire::internal::sqlite::RowSink for Rows {
    fn columns(
        &mut self,
        _: quire::internal::sqlite::Columns<'_>,
    ) -> Result<(), quire::internal::sqlite::SqlError> {
        Ok(())
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), quire::internal::sqlite::SqlError> {
        let integer = |at: usize| match values[at] {
            ValueRef::Integer(integer) => integer,
            _ => i64::MIN,
        };
        let bytes = match values[2] {
            ValueRef::Text(bytes) | ValueRef::Blob(bytes) => bytes,
            _ => &[],
        };
        self.0.push((integer(0), integer(1), bytes.to_vec()));
        Ok(())
    }
}

/// Waits until one of the nodes takes writes.
pub async fn leader(nodes: &Trio) -> Arc<Member> {
    let leads = |member: &&Arc<Member>| member.leading_term().is_ok();
    let look = || nodes.nodes.values().map(|node| node.member()).find(leads).cloned();
    until("a leader", look).await
}

/// Waits until all nodes have applied the same versions, and verifies every page.
pub async fn agree(nodes: &Trio) -> Result<()> {
    let points = |member: &Arc<Member>| {
        let all = member.catalog().all().into_iter();
        all.map(|store| (store.id(), store.applied())).collect::<BTreeMap<_, _>>()
    };
    let same = || {
        let mut members = nodes.nodes.values().map(|node| points(node.member()));
        let first = members.next()?;
        members.all(|other| other == first).then_some(())
    };
    until("all to have applied the same", same).await;
    for node in nodes.nodes.values() {
        for store in node.member().catalog().all() {
            store.verify().with_context(|| format!("node {}", node.member().id()))?;
        }
    }
    Ok(())
}
