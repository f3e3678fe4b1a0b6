//! A client that writes numbered rows during all deployments, and notes what it is told.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use quire_base::SplitMix;
use quire_client::{Client, Options, Transaction};

use super::{DATABASE, NODES};
use crate::sim::machine::{SimDialer, address};

const PAUSE: Duration = Duration::from_millis(150);
const CALL_MAX: Duration = Duration::from_secs(3);

/// A row that is neither acknowledged nor refused has an unknown outcome.
#[derive(Default)]
pub struct Writer {
    acknowledged: RefCell<BTreeSet<u64>>,
    refused: RefCell<BTreeSet<u64>>,
    /// The number of writes that have failed.
    errors: Cell<usize>,
    /// A statement that the writer repeats until it is acknowledged.
    pub errand: RefCell<Option<String>>,
    is_stopping: Cell<bool>,
}

impl Writer {
    /// Writes single statements and transactions in turn, until [`Writer::stop`].
    pub async fn run(self: Rc<Writer>, seed: u64) -> turmoil::Result {
        let options = Options {
            dial: Arc::new(SimDialer),
            random: Arc::new(SplitMix::new(seed)),
            request_ids: true,
            ..Options::default()
        };
        let client = Client::new((1..=NODES).map(address), options)?;
        let database = client.database(DATABASE).timeout(CALL_MAX);

        for row in (0_u64..).take_while(|_| !self.is_stopping.get()) {
            let sql = &format!("INSERT INTO written VALUES ({row})");
            let insert = |mut tx: Transaction| async move { tx.execute(sql, ()).await };
            let written = match row.is_multiple_of(2) {
                true => database.execute(sql, ()).await,
                false => database.transaction(insert).await,
            };
            self.errors.set(self.errors.get() + usize::from(written.is_err()));
            match written {
                Ok(_) => self.acknowledged.borrow_mut().extend([row]),
                Err(error) if error.is_outcome_unknown() => {}
                Err(_) => self.refused.borrow_mut().extend([row]),
            }

            let errand = self.errand.borrow().clone();
            if let Some(sql) = errand
                && database.execute(&sql, ()).await.is_ok()
            {
                self.errand.take();
            }
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    }

    pub fn stop(&self) {
        self.is_stopping.set(true);
    }

    pub fn acknowledged(&self) -> usize {
        self.acknowledged.borrow().len()
    }

    pub fn errors(&self) -> usize {
        self.errors.get()
    }

    /// Checks the rows of a replica that has caught up.
    pub fn check(&self, stored: &[u64]) -> Result<()> {
        let mut unique = BTreeSet::new();
        for row in stored {
            ensure!(unique.insert(*row), "row {row} is stored twice");
            ensure!(!self.refused.borrow().contains(row), "the refused row {row} is stored");
        }

        let lost = &*self.acknowledged.borrow() - &unique;
        ensure!(lost.is_empty(), "these acknowledged rows are lost: {lost:?}");
        Ok(())
    }
}
