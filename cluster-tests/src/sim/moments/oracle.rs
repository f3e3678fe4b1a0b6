//! Judges each answer by that of a plain SQLite database.
//!
//! A dropped commit shows in no answer. A write that a successor has acknowledged shows in each
//! answer of a transaction whose first read came later. The node may always refuse after the fault,
//! and must refuse to commit.

use std::ops::Range;

use anyhow::{Result, bail, ensure};
use quire_client::wire::code::ROWS_YIELDED;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, Statement};

use super::Fault;
use super::cases::{Case, Protocol, SETUP, Step, TransactionStart};
use super::protocols::{Reply, StepAnswer};

/// What SQLite does with a step.
#[derive(Clone, Debug)]
struct ExpectedStep {
    /// All values of all rows, or the names of the columns of a prepared statement.
    result: Result<Vec<String>, String>,
    changes: Option<u64>,
    /// True if the step commits a change.
    stores: bool,
}

pub struct Oracle {
    case: Case,
    fault: Fault,
    /// For each step, without and with the other client's change.
    before: Vec<ExpectedStep>,
    after: Vec<ExpectedStep>,
}

impl Oracle {
    pub fn new(case: &Case, fault: Fault) -> Result<Oracle> {
        let before = ask_sqlite(case, "")?;
        let after = ask_sqlite(case, case.change)?;
        Ok(Oracle { case: case.clone(), fault, before, after })
    }

    /// Judges the reply to the steps `sent`. Returns false if the client cannot go on.
    pub fn judge(&self, sent: Range<usize>, reply: &Reply) -> Result<bool> {
        match reply {
            Reply::Each(answers) => {
                for (at, answer) in sent.clone().zip(answers) {
                    if let StepAnswer::Refused(why) = answer {
                        return self.judge_refusal(at, why).map(|()| false);
                    }
                    self.judge_answer(at, answer)?;
                }
                ensure!(answers.len() == sent.len(), "answers are missing: {answers:?}");
                Ok(true)
            }
            Reply::FirstError(error) => self.judge_script(sent, error.as_deref()).map(|()| false),
        }
    }

    fn judge_answer(&self, at: usize, answer: &StepAnswer) -> Result<()> {
        let expected = self.expected(at);
        let is_right = match (answer, &expected.result) {
            (StepAnswer::Done { values, changes }, Ok(all)) => {
                values.as_ref().is_none_or(|values| values == all)
                    && changes.zip(expected.changes).is_none_or(|(got, wanted)| got == wanted)
            }
            (StepAnswer::Failed(error), Err(wanted)) => error.contains(wanted),
            _ => false,
        };
        ensure!(is_right, "step {at} got {answer:?}, and SQLite has {expected:?}");
        self.judge_commit(at)
    }

    fn judge_commit(&self, at: usize) -> Result<()> {
        let is_false = self.is_after_fault(at) && self.expected(at).stores;
        ensure!(!is_false, "step {at} reports a commit that no quorum holds");
        Ok(())
    }

    /// The reason for a refusal must not show the wrong state either.
    fn judge_refusal(&self, at: usize, why: &str) -> Result<()> {
        ensure!(self.is_after_fault(at), "step {at} was refused without a fault: {why}");
        for (at, (before, after)) in self.before.iter().zip(&self.after).enumerate() {
            let allowed = &self.expected(at).result;
            let errors = [&before.result, &after.result].into_iter().filter(|it| *it != allowed);
            let mut errors = errors.filter_map(|result| result.as_ref().err());
            ensure!(!errors.any(|error| why.contains(error)), "a refusal says: {why}");
        }
        Ok(())
    }

    /// A script stops at its first error, and tells nothing else.
    fn judge_script(&self, sent: Range<usize>, error: Option<&str>) -> Result<()> {
        for at in sent {
            let wanted = match &self.expected(at).result {
                Err(wanted) => wanted,
                Ok(values) if !values.is_empty() && self.case.protocol == Protocol::Dqlite => {
                    ROWS_YIELDED
                }
                // A request of `/query` stores nothing before its end.
                Ok(_) if self.case.protocol == Protocol::Query => continue,
                Ok(_) => {
                    self.judge_commit(at)?;
                    continue;
                }
            };
            let is_right = error.is_some_and(|error| error.contains(wanted));
            ensure!(is_right, "step {at} got {error:?}, and SQLite has {wanted:?}");
            return Ok(());
        }
        match error {
            Some(error) => bail!("the script got {error:?}, and SQLite has no error"),
            None => Ok(()),
        }
    }

    fn is_after_fault(&self, at: usize) -> bool {
        self.fault != Fault::None && at >= self.case.moment
    }

    fn expected(&self, at: usize) -> &ExpectedStep {
        let must_see = self.fault == Fault::Successor && self.is_after_fault(self.first_read(at));
        if must_see { &self.after[at] } else { &self.before[at] }
    }

    /// Returns the step from which the freshness of step `at` counts: the first read of its
    /// transaction, or else the step itself.
    fn first_read(&self, at: usize) -> usize {
        let mut first = None;
        let mut is_open = false;
        // A transaction that has its lock answers each statement from its snapshot.
        let has_lock = self.case.begin == TransactionStart::Immediate;
        for (earlier, step) in self.case.steps[..at].iter().enumerate() {
            if step.is_control() {
                is_open = step.sql.starts_with("BEGIN") || step.sql.starts_with("SAVEPOINT");
                first = first.filter(|_| is_open);
            } else if is_open && (has_lock || step.reads_database() && !step.is_only_prepared) {
                first.get_or_insert(earlier);
            }
        }
        first.unwrap_or(at)
    }
}

/// Runs the steps on a plain database that has got `change`.
fn ask_sqlite(case: &Case, change: &str) -> Result<Vec<ExpectedStep>> {
    let db = Connection::open_in_memory()?;
    db.execute_batch(&SETUP.join(";"))?;
    db.execute_batch(change)?;

    let mut stored = content(&db)?;
    let mut all = Vec::new();
    for step in &case.steps {
        let step = step.with_moment("1");
        let result = run(&db, &step).map_err(|error| match error {
            rusqlite::Error::SqlInputError { msg, .. } => msg,
            other => other.to_string(),
        });
        let counts = quire_base::sql::Verb::of(&step.sql).counts_changes();
        let changes = (counts && !step.is_only_prepared).then(|| db.changes());
        let now = if db.is_autocommit() { content(&db)? } else { stored.clone() };
        all.push(ExpectedStep { result, changes, stores: now != stored });
        stored = now;
    }

    Ok(all)
}

fn run(db: &Connection, step: &Step) -> rusqlite::Result<Vec<String>> {
    let mut statement = db.prepare(&step.sql.replace("BEGIN CONCURRENT", "BEGIN"))?;
    if step.is_only_prepared {
        return Ok(statement.column_names().map(str::to_owned).collect());
    }
    values(&mut statement)
}

fn values(statement: &mut Statement<'_>) -> rusqlite::Result<Vec<String>> {
    let columns = statement.column_count();
    let mut rows = statement.raw_query();
    let mut values = Vec::new();
    while let Some(row) = rows.next()? {
        for column in 0..columns {
            values.push(match row.get_ref(column)? {
                ValueRef::Integer(integer) => integer.to_string(),
                ValueRef::Text(text) => String::from_utf8_lossy(text).into_owned(),
                _ => String::new(),
            });
        }
    }
    Ok(values)
}

/// Returns the schema and all rows.
fn content(db: &Connection) -> rusqlite::Result<Vec<Vec<String>>> {
    let tables = ["sqlite_schema", "r", "u", "own"].into_iter();
    tables.map(|table| values(&mut db.prepare(&format!("SELECT * FROM {table}"))?)).collect()
}
