//! What the writers were told about each row, to compare with what a database holds.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use parking_lot::Mutex;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The row must be stored once.
    Acknowledged,
    /// The answer says that nothing was executed, so the row must not be stored.
    Refused,
    /// The row may be stored, but not twice.
    Unknown,
}

struct Entry {
    writer: String,
    outcome: Outcome,
}

/// The entry of a row has the row's number as its index.
#[derive(Default)]
pub struct Ledger(Mutex<Vec<Entry>>);

impl Ledger {
    /// Returns the number of a new row. Its outcome is unknown until [`Ledger::settle`].
    pub fn begin(&self, writer: &str) -> usize {
        let mut entries = self.0.lock();
        entries.push(Entry { writer: writer.to_owned(), outcome: Outcome::Unknown });
        entries.len() - 1
    }

    pub fn settle(&self, row: usize, outcome: Outcome) {
        self.0.lock()[row].outcome = outcome;
    }

    /// Returns the number that the next row gets.
    pub fn next_row(&self) -> usize {
        self.0.lock().len()
    }

    pub fn acknowledged(&self) -> BTreeSet<usize> {
        let entries = self.0.lock();
        (0..entries.len()).filter(|row| entries[*row].outcome == Outcome::Acknowledged).collect()
    }

    /// Counts the acknowledged rows of one writer, from the row `first` on.
    pub fn count_acknowledged(&self, writer: &str, first: usize) -> usize {
        let counts = |it: &&Entry| it.writer == writer && it.outcome == Outcome::Acknowledged;
        self.0.lock()[first..].iter().filter(counts).count()
    }

    /// Checks a copy of the database that was made after the rows `required` were acknowledged.
    pub fn check(&self, stored: &[usize], required: &BTreeSet<usize>) -> Result<()> {
        let entries = self.0.lock();
        let mut unique = BTreeSet::new();
        for row in stored {
            ensure!(*row < entries.len(), "no writer has sent row {row}");
            let Entry { writer, outcome } = &entries[*row];
            ensure!(unique.insert(*row), "row {row} of {writer} is stored twice");
            ensure!(*outcome != Outcome::Refused, "the refused row {row} of {writer} is stored");
        }

        let lost: BTreeMap<_, _> =
            required.difference(&unique).map(|row| (row, &entries[*row].writer)).collect();
        ensure!(lost.is_empty(), "these acknowledged rows are lost: {lost:?}");
        Ok(())
    }

    /// Returns how many rows have each outcome.
    pub fn summary(&self) -> String {
        let entries = self.0.lock();
        let count = |outcome| entries.iter().filter(|it| it.outcome == outcome).count();
        let outcomes = [Outcome::Acknowledged, Outcome::Refused, Outcome::Unknown];
        outcomes.map(|outcome| format!("{outcome:?}: {}", count(outcome))).join(", ")
    }
}

#[test]
fn a_lost_a_doubled_and_a_refused_row_are_found() -> Result<()> {
    let ledger = Ledger::default();
    for outcome in [Outcome::Acknowledged, Outcome::Refused, Outcome::Unknown] {
        ledger.settle(ledger.begin("a writer"), outcome);
    }
    let required = ledger.acknowledged();

    ledger.check(&[0], &required)?;
    ledger.check(&[0, 2], &required)?;
    for wrong in [&[2][..], &[0, 0], &[0, 1], &[0, 2, 2], &[0, 3]] {
        ensure!(ledger.check(wrong, &required).is_err(), "{wrong:?} has passed");
    }
    Ok(())
}
