//! Clients with default options, which see a story as an application does. One writes, one reads,
//! and one asks a member who leads. They have a database of their own.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quire_base::{NodeId, SplitMix};
use quire_client::{Client, Database, DriverError, Options, ReadLevel};
use tokio::time::sleep;

use crate::sim::machine::{SimDialer, address};
use crate::sim::trace::Trace;

const DATABASE: &str = "probe";
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Default)]
pub struct Probe {
    /// While true, nothing is read or written.
    pub rests: Cell<bool>,
    pub writes: Cell<u64>,
    pub reads: Cell<u64>,
    /// The first error since this was last taken.
    pub failure: RefCell<Option<String>>,
    /// The member that is asked who leads.
    pub asked: Cell<Option<NodeId>>,
    /// The leader in its last answer, or 0.
    pub named: Cell<Option<NodeId>>,
    /// A member that is to get leadership. Cleared when the request is answered.
    pub transfer_to: Cell<Option<NodeId>>,
}

impl Probe {
    /// Runs until it is dropped.
    pub async fn run(
        self: Rc<Probe>,
        seed: u64,
        nodes: NodeId,
        level: ReadLevel,
        trace: Rc<Trace>,
    ) -> Result<(), DriverError> {
        // Each has its own client, so that none learns of a new leader from another.
        let client = |number: u64| {
            let random = Arc::new(SplitMix::new(seed ^ (number << 40)));
            let options = Options { dial: Arc::new(SimDialer), random, ..Options::default() };
            Client::new((1..=nodes).map(address), options)
        };
        let writer = client(1)?.database(DATABASE);
        let reader = client(2)?.database(DATABASE).read_level(level);
        let operator = client(3)?;
        let members = (1..=nodes).map(|number| operator.at(&address(number)));
        let members = members.collect::<Result<Vec<Client>, _>>()?;

        while writer.execute("CREATE TABLE IF NOT EXISTS t(n)", ()).await.is_err() {
            sleep(PAUSE).await;
        }
        tokio::join!(
            self.write(&writer, &trace),
            self.read(&reader, &trace),
            self.ask(&members, &trace),
            self.operate(&operator, &trace),
        );
        Ok(())
    }

    async fn write(&self, database: &Database, trace: &Trace) {
        loop {
            self.pause().await;
            if self.record_result(
                "write",
                database.execute("INSERT INTO t VALUES(1)", ()).await,
                trace,
            ) {
                self.writes.set(self.writes.get() + 1);
            }
        }
    }

    async fn read(&self, database: &Database, trace: &Trace) {
        loop {
            self.pause().await;
            let rows = database.query_as::<(i64,)>("SELECT count(*) FROM t", ()).await;
            if self.record_result("read", rows, trace) {
                self.reads.set(self.reads.get() + 1);
            }
        }
    }

    async fn ask(&self, members: &[Client], trace: &Trace) {
        loop {
            sleep(PAUSE / 2).await;
            let Some(asked) = self.asked.get() else { continue };
            let Ok(leader) = members[asked as usize - 1].leader().await else { continue };
            if self.named.replace(Some(leader.id)) != Some(leader.id) {
                trace.record(|| format!("node {asked} names the leader {}", leader.id));
            }
        }
    }

    async fn operate(&self, client: &Client, trace: &Trace) {
        loop {
            sleep(PAUSE / 2).await;
            if let Some(to) = self.transfer_to.get() {
                self.record_result("transfer", client.transfer(Some(to)).await, trace);
                self.transfer_to.set(None);
            }
        }
    }

    async fn pause(&self) {
        sleep(PAUSE).await;
        while self.rests.get() {
            sleep(PAUSE).await;
        }
    }

    /// Returns true for a success.
    fn record_result<T>(&self, what: &str, result: Result<T, DriverError>, trace: &Trace) -> bool {
        let Err(error) = result else {
            trace.record(|| format!("probe: a {what} is done"));
            return true;
        };
        let failure = format!("a {what} has failed: {error}");
        trace.record(|| format!("probe: {failure}"));
        self.failure.borrow_mut().get_or_insert(failure);
        false
    }
}
