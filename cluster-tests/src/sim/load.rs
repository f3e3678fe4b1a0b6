//! The clients of the simulation: workers that write and read through the driver, `quire_client`.
//! Their operations and answers are recorded in histories, which `crate::check` checks.
//!
//! *Invariant*: an operation is recorded as `Done` only if it got its answer, and as `Refused` only
//! if it changed nothing.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quire_base::{NodeId, Randomness as _, SplitMix};
use quire_client::params;
use quire_client::wire::sessions::{SESSION_NO_TIME_LIMIT, SESSION_RUNNING};
use quire_client::{Begin, Client, Database, DriverError, Options, ReadLevel, Role};
use tokio::time::{Instant, sleep};

use super::machine::{SimDialer, address};
use super::trace::Trace;
use crate::check::{BankOp, Event, ListOp, Outcome, RegisterOp, SetOp};

/// The database that the workers use.
pub const DATABASE: &str = "shop";

/// Two more databases, so that a checkpoint writes several bases, and a snapshot can keep files.
/// The second one is written so rarely that a member's absence may or may not leave it unchanged.
const NEIGHBOURS: [(&str, Duration); 2] =
    [("busy", Duration::from_secs(1)), ("quiet", Duration::from_secs(15))];

const KEYS: u64 = 3;
pub const ACCOUNTS: u64 = 4;
/// Initial balance of each account.
pub const BALANCE: i64 = 100;

/// Timeout of one call.
const CALL_MAX: Duration = Duration::from_secs(5);

/// Longest pause of a worker between two operations.
const REST_MS: u64 = 300;

/// Time after which the simulated operator ends the session of a schema migration that sends no
/// requests.
pub const MIGRATION_IDLE_MAX: Duration = Duration::from_secs(10);

const ROLES: [Role; 3] = [Role::Voter, Role::Standby, Role::Spare];

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS registers(key INTEGER PRIMARY KEY, value INTEGER NOT NULL);
    CREATE TABLE IF NOT EXISTS lists(id INTEGER PRIMARY KEY, key INTEGER, value INTEGER);
    CREATE TABLE IF NOT EXISTS accounts(id INTEGER PRIMARY KEY, balance INTEGER NOT NULL);
    CREATE TABLE IF NOT EXISTS elements(id INTEGER PRIMARY KEY, pad BLOB);
    CREATE TABLE IF NOT EXISTS counters(id INTEGER PRIMARY KEY, n INTEGER NOT NULL);
    INSERT OR IGNORE INTO registers VALUES(0, 0), (1, 0), (2, 0);
    INSERT OR IGNORE INTO accounts VALUES(0, 100), (1, 100), (2, 100), (3, 100);";

/// The clients of a run.
#[derive(Clone, Copy)]
pub struct Mix {
    /// The kind of each worker, as [`Worker::run`] numbers them.
    pub workers: &'static [u64],
    pub neighbours: &'static [(&'static str, Duration)],
    /// True if half of the registers' reads rely on the lease.
    pub lease_reads: bool,
}

impl Mix {
    pub const FULL: Mix = Mix {
        workers: &[0, 0, 0, 1, 1, 1, 2, 2, 3, 3, 4, 4, 5, 6, 6],
        neighbours: &NEIGHBOURS,
        lease_reads: true,
    };
    /// Single statements, which show a stale read, and a lost or repeated write.
    pub const LIGHT: Mix = Mix { workers: &[0, 0, 4, 6], ..Mix::NONE };
    pub const NONE: Mix = Mix { workers: &[], neighbours: &[], lease_reads: false };
}

/// Observations of all clients.
#[derive(Default)]
pub struct Histories {
    pub registers: Vec<Event<RegisterOp>>,
    pub lists: Vec<Event<Vec<ListOp>>>,
    pub bank: Vec<Event<BankOp>>,
    pub set: Vec<Event<SetOp>>,
    /// Increments that were sent with a request id. Each has its own counter, and `op` is the id of
    /// that counter.
    pub once: Vec<Event<i64>>,
    /// Elements of the set that `Worker::look` read from any member, at the read level `Local`.
    pub seen: BTreeSet<i64>,
    /// Id and final value of each counter.
    pub counters: Vec<(i64, i64)>,
}

impl Histories {
    /// Returns the numbers of acknowledged operations and of all operations.
    pub fn counts(&self) -> (u64, u64) {
        fn of<Op>(events: &[Event<Op>]) -> (u64, u64) {
            let done = events.iter().filter(|event| event.outcome == Outcome::Done).count();
            (done as u64, events.len() as u64)
        }
        let all =
            [of(&self.registers), of(&self.lists), of(&self.bank), of(&self.set), of(&self.once)];
        all.iter().fold((0, 0), |(done, sum), (d, s)| (done + d, sum + s))
    }
}

/// A request that the simulated operator sends to the cluster. Members are named by their ids.
#[derive(Clone, Copy, Debug)]
pub enum OperatorRequest {
    Transfer(NodeId),
    /// Gives a member another role: 0 voter, 1 stand-by, 2 spare.
    Assign(NodeId, u64),
    Remove(NodeId),
    /// Ends a migration that has sent nothing for [`MIGRATION_IDLE_MAX`].
    EndIdleMigration,
}

impl OperatorRequest {
    /// Returns the name under which the request is counted.
    pub fn kind(&self) -> &'static str {
        match self {
            OperatorRequest::Transfer(_) => "transfer",
            OperatorRequest::Assign(..) => "assignment",
            OperatorRequest::Remove(_) => "removal",
            OperatorRequest::EndIdleMigration => "end of a migration",
        }
    }
}

/// State that the simulation's main loop and the clients share.
#[derive(Default)]
pub struct Shared {
    /// Queue of requests for the operator.
    pub asked: RefCell<VecDeque<OperatorRequest>>,
    /// Members that the operator has removed.
    pub removed: RefCell<BTreeSet<NodeId>>,
    /// Set when the tables exist.
    pub ready: Cell<bool>,
    /// Set once, when all faults are healed.
    pub healed: Cell<bool>,
    /// Number of workers that completed an operation after all faults were healed.
    pub recovered: Cell<usize>,
    pub workers: Cell<usize>,
    /// Set when the workers must end and the last reads begin.
    pub stop: Cell<bool>,
    pub histories: RefCell<Histories>,
}

struct Load {
    seed: u64,
    nodes: NodeId,
    lease_reads: bool,
    begun: Instant,
    shared: Rc<Shared>,
    trace: Rc<Trace>,
    next: Cell<i64>,
    clients: Cell<u32>,
}

/// One worker with its client, its random numbers, and its number in the histories.
struct Worker {
    load: Rc<Load>,
    cluster: Client,
    shop: Database,
    random: SplitMix,
    client: Cell<u32>,
    recovered: Cell<bool>,
}

/// Runs all clients on one simulated host: creates the tables, runs the workers until they are
/// stopped, and then reads all data.
pub async fn clients(
    seed: u64,
    nodes: NodeId,
    mix: Mix,
    shared: Rc<Shared>,
    trace: Rc<Trace>,
) -> turmoil::Result {
    let load = Rc::new(Load {
        seed,
        nodes,
        lease_reads: mix.lease_reads,
        begun: Instant::now(),
        shared: shared.clone(),
        trace,
        next: Cell::new(1),
        clients: Cell::new(0),
    });
    let first = load.worker(0, false)?;
    while let Err(error) = first.shop.execute_batch(TABLES).await {
        load.trace.record(|| format!("no tables yet: {error}"));
        sleep(Duration::from_millis(200)).await;
    }
    shared.ready.set(true);
    let operator = load.worker(100, false)?;
    let operating = tokio::task::spawn_local(async move { operator.operate().await });
    let mut neighbours = Vec::new();
    for (number, &(name, pause)) in (101..).zip(mix.neighbours) {
        let worker = load.worker(number, false)?;
        neighbours.push(tokio::task::spawn_local(worker.write_neighbour(name, pause)));
    }
    let mut tasks = Vec::new();
    for (number, &kind) in mix.workers.iter().enumerate() {
        let worker = load.worker(number as u64 + 1, kind == 4)?;
        tasks.push(tokio::task::spawn_local(worker.run(kind)));
    }
    shared.workers.set(tasks.len());
    for task in tasks {
        task.await?;
    }
    // A run may have no workers.
    while !shared.stop.get() {
        sleep(Duration::from_millis(REST_MS)).await;
    }
    operating.abort();
    neighbours.iter().for_each(|task| task.abort());
    load.last_reads(&first).await;
    Ok(())
}

impl Load {
    fn worker(self: &Rc<Load>, number: u64, request_ids: bool) -> Result<Worker, DriverError> {
        let random = |salt: u64| SplitMix::new(self.seed ^ (number << 8 | salt));
        let options = Options {
            dial: Arc::new(SimDialer),
            random: Arc::new(random(1)),
            request_ids,
            connections_max: 4,
            ..Options::default()
        };
        let client = Client::new((1..=self.nodes).map(address), options)?;
        let shop = client.database(DATABASE).timeout(CALL_MAX);
        let worker = Worker {
            load: self.clone(),
            cluster: client,
            shop,
            random: random(2),
            client: Cell::new(self.name()),
            recovered: Cell::new(false),
        };
        Ok(worker)
    }

    fn name(&self) -> u32 {
        self.clients.set(self.clients.get() + 1);
        self.clients.get()
    }

    fn now(&self) -> u64 {
        u64::try_from(self.begun.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Returns a value that no other operation writes.
    fn fresh(&self) -> i64 {
        let value = self.next.get();
        self.next.set(value + 1);
        value
    }

    /// Reads all data after the workers have ended.
    async fn last_reads(&self, worker: &Worker) {
        for key in 0..KEYS {
            while !worker.read_register(key).await {}
        }
        let reads = (0..KEYS).map(|key| ListOp::Read { key: key as u32, list: Vec::new() });
        let reads: Vec<ListOp> = reads.collect();
        while worker.list(reads.clone()).await != Outcome::Done {}
        while !worker.read_bank().await {}
        while !worker.read_set(ReadLevel::Linearizable).await {}
        let counters = loop {
            let sql = "SELECT id, n FROM counters";
            if let Ok(rows) = worker.shop.query_as::<(i64, i64)>(sql, params![]).await {
                break rows;
            }
        };
        self.shared.histories.borrow_mut().counters = counters;
    }
}

impl Worker {
    fn below(&self, bound: u64) -> u64 {
        self.random.next_u64() % bound
    }

    async fn run(self, kind: u64) {
        while !self.load.shared.stop.get() {
            let done = match kind {
                0 => self.register().await,
                1 => self.lists().await == Outcome::Done,
                2 => self.bank().await,
                3 => self.set().await,
                4 => self.once().await,
                5 => self.look().await,
                _ => self.read_register(self.below(KEYS)).await,
            };
            if done && self.load.shared.healed.get() && !self.recovered.replace(true) {
                let recovered = &self.load.shared.recovered;
                recovered.set(recovered.get() + 1);
            }
            sleep(Duration::from_millis(self.below(REST_MS))).await;
        }
    }

    /// No history has these writes. The invariants compare the database on all members.
    async fn write_neighbour(self, name: &str, pause: Duration) {
        let database = self.cluster.database(name).timeout(CALL_MAX);
        while !self.load.shared.stop.get() {
            let sql = "CREATE TABLE IF NOT EXISTS t(n); INSERT INTO t VALUES(1)";
            if let Err(error) = database.execute_batch(sql).await {
                self.load.trace.record(|| format!("no write to {name}: {error}"));
            }
            sleep(pause).await;
        }
    }

    /// Executes the operator's requests. A removal is repeated until it succeeds.
    async fn operate(&self) {
        loop {
            sleep(Duration::from_millis(100)).await;
            let Some(ask) = self.load.shared.asked.borrow_mut().pop_front() else { continue };
            let done = match ask {
                OperatorRequest::Transfer(to) => self.cluster.transfer(Some(to)).await,
                OperatorRequest::Assign(id, role) => {
                    self.cluster.assign(id, ROLES[role as usize]).await
                }
                OperatorRequest::Remove(id) => self.cluster.remove(id).await,
                OperatorRequest::EndIdleMigration => self.end_idle_migration().await,
            };
            self.load.trace.record(|| format!("{ask:?}: {done:?}"));
            match (ask, done) {
                (OperatorRequest::Remove(id), Ok(())) => {
                    self.load.shared.removed.borrow_mut().insert(id);
                }
                (OperatorRequest::Remove(_), Err(_)) => {
                    self.load.shared.asked.borrow_mut().push_back(ask)
                }
                _ => {}
            }
        }
    }

    async fn end_idle_migration(&self) -> Result<(), DriverError> {
        for number in 1..=self.load.nodes {
            let node = self.cluster.at(&address(number))?;
            for session in node.sessions().await?.sessions {
                if session.flags & (SESSION_NO_TIME_LIMIT | SESSION_RUNNING)
                    == SESSION_NO_TIME_LIMIT
                    && Duration::from_millis(session.since_ms) >= MIGRATION_IDLE_MAX
                {
                    self.load.trace.record(|| format!("a migration is idle: {session:?}"));
                    node.end_session(session.id).await?;
                }
            }
        }
        Ok(())
    }

    /// Creates the event of an operation that has just returned. After an unknown outcome, the
    /// worker gets a new client number: the operation may still run, and a client in a history has
    /// only one operation at a time.
    fn event<Op: std::fmt::Debug>(&self, called: u64, outcome: Outcome, op: Op) -> Event<Op> {
        let client = self.client.get();
        self.load.trace.record(|| format!("client {client}: {outcome:?} {op:?}"));
        if outcome == Outcome::Unknown {
            self.client.set(self.load.name());
        }
        Event { client, called, returned: self.load.now(), outcome, op }
    }

    async fn register(&self) -> bool {
        let key = self.below(KEYS);
        match self.below(3) {
            0 => self.read_register(key).await,
            1 => self.write_register(key).await,
            _ => self.swap_register(key).await,
        }
    }

    async fn read_register(&self, key: u64) -> bool {
        let called = self.load.now();
        let sql = "SELECT value FROM registers WHERE key = ?";
        // A lease is safe if the clocks of all nodes run equally fast, as simulated clocks do. So a
        // lease read is checked as a linearizable read.
        let by_lease = self.load.lease_reads && self.below(2) == 0;
        let level = if by_lease { ReadLevel::Lease } else { ReadLevel::Linearizable };
        let read =
            self.shop.clone().read_level(level).query_as::<(i64,)>(sql, params![key as i64]).await;
        let Some(value) = read.ok().and_then(|rows| rows.first().map(|(value,)| *value)) else {
            return false;
        };
        let event = self.event(called, Outcome::Done, RegisterOp::Read { key: key as u32, value });
        self.load.shared.histories.borrow_mut().registers.push(event);
        true
    }

    async fn write_register(&self, key: u64) -> bool {
        let (called, value) = (self.load.now(), self.load.fresh());
        let sql = "UPDATE registers SET value = ? WHERE key = ?";
        let outcome = outcome(&self.shop.execute(sql, params![value, key as i64]).await);
        let event = self.event(called, outcome, RegisterOp::Write { key: key as u32, value });
        self.load.shared.histories.borrow_mut().registers.push(event);
        outcome == Outcome::Done
    }

    async fn swap_register(&self, key: u64) -> bool {
        let sql = "SELECT value FROM registers WHERE key = ?";
        let shop = self.shop.clone().read_level(ReadLevel::Local);
        let read = shop.query_as::<(i64,)>(sql, params![key as i64]).await;
        let Some(from) = read.ok().and_then(|rows| rows.first().map(|(value,)| *value)) else {
            return false;
        };
        let (called, to) = (self.load.now(), self.load.fresh());
        let sql = "UPDATE registers SET value = ? WHERE key = ? AND value = ?";
        let done = self.shop.execute(sql, params![to, key as i64, from]).await;
        let outcome = outcome(&done);
        let swapped = done.is_ok_and(|done| done.rows_affected == 1);
        let op = RegisterOp::Swap { key: key as u32, from, to, swapped };
        let event = self.event(called, outcome, op);
        self.load.shared.histories.borrow_mut().registers.push(event);
        outcome == Outcome::Done
    }

    async fn lists(&self) -> Outcome {
        let ops = (0..1 + self.below(4)).map(|_| {
            let key = self.below(KEYS) as u32;
            match self.below(2) {
                0 => ListOp::Append { key, value: self.load.fresh() },
                _ => ListOp::Read { key, list: Vec::new() },
            }
        });
        self.list(ops.collect()).await
    }

    async fn list(&self, mut ops: Vec<ListOp>) -> Outcome {
        let called = self.load.now();
        let outcome = outcome(&self.list_transaction(&mut ops).await);
        let event = self.event(called, outcome, ops);
        self.load.shared.histories.borrow_mut().lists.push(event);
        outcome
    }

    async fn list_transaction(&self, ops: &mut [ListOp]) -> Result<(), DriverError> {
        let only_reads = ops.iter().all(|op| matches!(op, ListOp::Read { .. }));
        let begin = if only_reads { Begin::Deferred } else { Begin::Immediate };
        let mut transaction = self.shop.begin_with(begin).await?;
        for op in ops {
            match op {
                ListOp::Append { key, value } => {
                    let sql = "INSERT INTO lists(key, value) VALUES(?, ?)";
                    transaction.execute(sql, params![i64::from(*key), *value]).await?;
                }
                ListOp::Read { key, list } => {
                    let sql = "SELECT value FROM lists WHERE key = ? ORDER BY id";
                    let rows =
                        transaction.query_as::<(i64,)>(sql, params![i64::from(*key)]).await?;
                    *list = rows.into_iter().map(|(value,)| value).collect();
                }
            }
            sleep(Duration::from_millis(self.below(20))).await;
        }
        transaction.commit().await
    }

    async fn bank(&self) -> bool {
        if self.below(3) == 0 {
            return self.read_bank().await;
        }
        let (from, amount) = (self.below(ACCOUNTS), 1 + self.below(20) as i64);
        let to = (from + 1 + self.below(ACCOUNTS - 1)) % ACCOUNTS;
        let called = self.load.now();
        let outcome = match self.transfer(from as i64, to as i64, amount).await {
            Ok(true) => Outcome::Done,
            Ok(false) => Outcome::Refused,
            Err(error) => outcome(&Err::<(), _>(error)),
        };
        let op = BankOp::Transfer { from: from as u32, to: to as u32, amount };
        let event = self.event(called, outcome, op);
        self.load.shared.histories.borrow_mut().bank.push(event);
        outcome == Outcome::Done
    }

    async fn transfer(&self, from: i64, to: i64, amount: i64) -> Result<bool, DriverError> {
        let mut transaction = match amount % 4 {
            0 => self.shop.begin_with(Begin::Immediate).await?,
            1 => self.shop.begin_with(Begin::Deferred).await?,
            _ => self.shop.begin_concurrent().await?,
        };
        let sql = "SELECT balance FROM accounts WHERE id = ?";
        let has = transaction.query_as::<(i64,)>(sql, params![from]).await?;
        if has.first().is_none_or(|(has,)| *has < amount) {
            transaction.rollback().await?;
            return Ok(false);
        }
        sleep(Duration::from_millis(self.below(20))).await;
        let sql = "UPDATE accounts SET balance = balance + ? WHERE id = ?";
        transaction.execute(sql, params![-amount, from]).await?;
        transaction.execute(sql, params![amount, to]).await?;
        transaction.commit().await?;
        Ok(true)
    }

    async fn read_bank(&self) -> bool {
        let called = self.load.now();
        let sql = "SELECT balance FROM accounts ORDER BY id";
        let Ok(rows) = self.shop.query_as::<(i64,)>(sql, params![]).await else { return false };
        let balances = rows.into_iter().map(|(balance,)| balance).collect();
        let event = self.event(called, Outcome::Done, BankOp::Read { balances });
        self.load.shared.histories.borrow_mut().bank.push(event);
        true
    }

    async fn set(&self) -> bool {
        if self.below(10) == 0 {
            return self.read_set(ReadLevel::Linearizable).await;
        }
        let (called, element) = (self.load.now(), self.load.fresh());
        let pad = vec![0x5A; self.below(3000) as usize];
        let sql = "INSERT INTO elements VALUES(?, ?)";
        let done = self.shop.execute(sql, params![element, pad]).await;
        let outcome = outcome(&done);
        let event = self.event(called, outcome, SetOp::Add { element });
        self.load.shared.histories.borrow_mut().set.push(event);
        outcome == Outcome::Done
    }

    async fn read_set(&self, level: ReadLevel) -> bool {
        let called = self.load.now();
        let shop = self.shop.clone().read_level(level);
        let Ok(elements) = elements(&shop).await else { return false };
        let event = self.event(called, Outcome::Done, SetOp::Read { elements });
        self.load.shared.histories.borrow_mut().set.push(event);
        true
    }

    async fn once(&self) -> bool {
        let (called, id) = (self.load.now(), self.load.fresh());
        let sql = "INSERT INTO counters VALUES(?, 1) ON CONFLICT(id) DO UPDATE SET n = n + 1";
        let outcome = outcome(&self.shop.execute(sql, params![id]).await);
        let event = self.event(called, outcome, id);
        self.load.shared.histories.borrow_mut().once.push(event);
        outcome == Outcome::Done
    }

    /// Reads the set from a random member, at the read level `Local`.
    async fn look(&self) -> bool {
        let at = address(1 + self.below(self.load.nodes));
        let options = Options {
            dial: Arc::new(SimDialer),
            random: Arc::new(SplitMix::new(self.random.next_u64())),
            ..Options::default()
        };
        let client = Client::new([at.clone()], options).and_then(|client| client.at(&at));
        let Ok(client) = client else { return false };
        let shop = client.database(DATABASE).timeout(CALL_MAX).read_level(ReadLevel::Local);
        let Ok(elements) = elements(&shop).await else { return false };
        self.load.shared.histories.borrow_mut().seen.extend(elements);
        true
    }
}

async fn elements(shop: &Database) -> Result<Vec<i64>, DriverError> {
    let rows = shop.query_as::<(i64,)>("SELECT id FROM elements", params![]).await?;
    Ok(rows.into_iter().map(|(element,)| element).collect())
}

/// Converts a result to an outcome. For the workers' writes, the driver promises that an error
/// other than `OutcomeUnknown` has changed nothing.
fn outcome<T>(result: &Result<T, DriverError>) -> Outcome {
    match result {
        Ok(_) => Outcome::Done,
        Err(DriverError::OutcomeUnknown { .. }) => Outcome::Unknown,
        Err(_) => Outcome::Refused,
    }
}
