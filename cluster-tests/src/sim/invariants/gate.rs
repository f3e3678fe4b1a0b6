//! A node admits clients only while its database has the schema version that the node's program
//! expects.

use std::sync::Arc;
use std::time::Duration;

use quire::internal::member::Member;
use quire::internal::sqlite::{
    Cancel, Columns, Connection, ConnectionOptions, DatabaseView, ExtraParams, Invocation, RowSink,
    SqlError, StepBudget, TempSpace, ValueRef,
};
use quire_base::{DatabaseName, NodeId};
use quire_fake_disk::FakeDisk;

use super::{ClusterView, Invariant};
use crate::check::Violation;

/// Interval between two checks. A check runs SQL, so it does not run at every step.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Holds the time of the next check.
#[derive(Default)]
pub struct Gate(Duration);

impl Invariant for Gate {
    fn name(&self) -> &'static str {
        "a node that lets clients in has its schema"
    }

    fn look(&mut self, look: &ClusterView<'_>) -> Result<(), Violation> {
        if look.now < self.0 {
            return Ok(());
        }
        self.0 = look.now + LOOK_EVERY;
        for machine in look.machines {
            let (Some(member), Some(built_for)) = (machine.member(), machine.schema()) else {
                continue;
            };
            if !member.admits_clients() {
                continue;
            }
            check(member.id(), built_for, version(&member).map_err(Violation)?)?;
        }
        Ok(())
    }
}

/// Checks a node that lets clients in.
pub fn check(node: NodeId, built_for: u64, version: Option<u64>) -> Result<(), Violation> {
    match version == Some(built_for) {
        true => Ok(()),
        false => Err(Violation(format!(
            "node {node} was built for schema {built_for} and lets clients in; its database has \
             {version:?}"
        ))),
    }
}

/// Returns the schema version that this member has applied: 0 without a schema, and `None` without
/// the database.
fn version(member: &Member) -> Result<Option<u64>, String> {
    // The table `words` has one column after the first schema update, and two after the second. So
    // its number of columns is the schema version.
    let sql = "SELECT count(*) FROM pragma_table_info('words')";
    Ok(query_applied(member, sql)?.pop())
}

/// Reads a column of integers from what this member has applied of the gate's database. There are
/// no rows without that database.
pub(crate) fn query_applied(member: &Member, sql: &str) -> Result<Vec<u64>, String> {
    let name = DatabaseName::new("main").map_err(|error| error.to_string())?;
    let Some(store) = member.catalog().by_name(&name) else { return Ok(Vec::new()) };
    let options = ConnectionOptions {
        view: DatabaseView::Applied,
        shared: false,
        transaction_bytes_max: 0,
        cache_kib: 100,
        space: TempSpace::new(Arc::new(FakeDisk::unrecorded()), 1 << 20),
        time_limit: None,
        requests: Arc::default(),
    };
    let mut found = IntegerSink(Vec::new());
    let connection = Connection::open(store, &options).map_err(|error| error.to_string())?;
    match connection.execute(
        Invocation::new(sql, &[], ExtraParams::Refused),
        StepBudget::Unlimited,
        &Cancel::default(),
        &mut found,
    ) {
        Ok(_) => Ok(found.0),
        Err(error) => Err(error.to_string()),
    }
}

/// Receives the result of a query that returns one column of integers.
struct IntegerSink(Vec<u64>);

impl RowSink for IntegerSink {
    fn columns(&mut self, _: Columns<'_>) -> Result<(), SqlError> {
        Ok(())
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        if let [ValueRef::Integer(value)] = values {
            self.0.extend(u64::try_from(*value).ok());
        }
        Ok(())
    }
}
