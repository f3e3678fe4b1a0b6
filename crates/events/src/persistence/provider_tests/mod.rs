//! The cases that every [`Provider`] must pass. Call [`run_all`] in a test of your own provider.
//!
//! ```no_run
//! # #[tokio::main] async fn main() -> Result<(), String> {
//! use quire_events::persistence::MemoryProvider;
//! use quire_events::persistence::provider_tests::{Subject, run_all};
//!
//! run_all(&Subject::new(std::sync::Arc::new(MemoryProvider::default()))).await
//! # }
//! ```
//!
//! | file | cases |
//! |---|---|
//! | `aggregates` | 1 to 10 |
//! | `events` | 11 to 26, and 84 and 85 for barriers |
//! | `queue` | 27 to 50 |
//! | `offsets` | 51 to 60 |
//! | `processes` | 61 to 77 |
//! | `stores` | 78 to 83 |
//! | `additions` | from 86 on: rules beyond the suite of the Go library Verity |
//! | `fixtures` | none: sample data, and checks that the cases share |
//!
//! The cases need panics that unwind. One case expects panics, so a good run prints some too.
//!
//! *Invariant*: each run of a case uses new random application keys. So one database serves all
//! cases and many runs, also at the same time. The cases leave their data behind.

mod additions;
mod aggregates;
mod events;
mod fixtures;
mod offsets;
mod processes;
mod queue;
mod stores;

use std::sync::Arc;
use std::time::Duration;

use crate::persistence::Provider;
use fixtures::{Body, Fixture, Opener, Outcome, catch_panic};

/// The provider under test.
#[derive(Clone)]
pub struct Subject {
    /// The provider that opens the stores.
    pub provider: Arc<dyn Provider>,
    /// A second provider on the same data, to test locks between providers. Without it, case 81
    /// checks nothing.
    pub twin: Option<Arc<dyn Provider>>,
    /// Time limit of one case. Closing its stores has the same limit again.
    pub timeout: Duration,
}

impl Subject {
    /// Makes a subject without a twin, and with a time limit of 10 s.
    pub fn new(provider: Arc<dyn Provider>) -> Subject {
        Subject { provider, twin: None, timeout: Duration::from_secs(10) }
    }
}

/// One rule that a provider must follow.
#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// Number of the case, from 1.
    pub number: u32,
    /// The rule in a few words.
    pub name: &'static str,
    body: Body,
}

impl Case {
    /// Runs the case, and closes the stores that it has opened. A panic or a timeout is an error.
    pub async fn run(&self, subject: &Subject) -> Result<(), String> {
        let opener = Opener::new(subject.provider.clone(), subject.twin.clone());
        let body = async { (self.body)(&Fixture::open(&opener).await?).await };
        let result = guard(subject.timeout, body).await;
        let closed = guard(subject.timeout, opener.close_all()).await;
        result.and(closed.map_err(|why| format!("cannot close a store: {why}")))
    }
}

async fn guard(limit: Duration, work: impl Future<Output = Outcome>) -> Result<(), String> {
    let ended = tokio::time::timeout(limit, catch_panic(work)).await;
    let outcome = ended.map_err(|_| format!("timed out after {limit:?}"))??;
    outcome.map_err(|error| format!("unexpected error: {error}"))
}

/// Returns all cases, in the order of their numbers.
pub fn cases() -> Vec<Case> {
    let tables = [
        aggregates::CASES,
        events::CASES,
        queue::CASES,
        offsets::CASES,
        processes::CASES,
        stores::CASES,
        additions::CASES,
    ];
    let mut rows = tables.concat();
    rows.sort_by_key(|row| row.0);
    rows.into_iter().map(|(number, name, body)| Case { number, name, body }).collect()
}

/// Runs all cases, one after the other. The error lists every case that has failed.
pub async fn run_all(subject: &Subject) -> Result<(), String> {
    let mut failures = Vec::new();
    for case in cases() {
        if let Err(why) = case.run(subject).await {
            failures.push(format!("case {} ({}): {why}", case.number, case.name));
        }
    }
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n")) }
}
