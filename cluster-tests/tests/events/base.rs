//! The base of `quire-events`, through its public interface: databases, the schema, logs, leases,
//! checkpoints, snapshots and erasure.

mod db;
mod lease;
mod log;
mod state;

use std::fmt::Display;
use std::time::{Duration, UNIX_EPOCH};

use quire_events::db::PoolOptions;
use quire_events::log::NewEvent;

use self::{db::*, lease::*, log::*, state::*};
use crate::engines::{TestDb, on_engines};

on_engines!(sqlite, cluster:
    repeated_write, failed_batch, batch_limits, begin_once, old_id, broken_transaction,
    one_connection, reads_do_not_write, stable_reads, batch_cannot_commit, values, watch_wakes,
    column_types_of_postgres,
    silent_connection, schema_again, schema_too_new,
    filters, extreme_positions, large_payloads, at_the_limits, malformed, conditions, one_seat,
    several_logs, combined, append_only, after_a_deleted_row, follower, impatient_follower,
    lease_renewal, lease_takeover, lease_rivals, lease_waits_for_write, lease_operator,
    checkpoints, snapshots, snapshot_of_fractions, erasure, damaged_seal,
);

const HOUR: Duration = Duration::from_secs(60 * 60);

/// Makes an event that is the same at each call.
fn event() -> NewEvent {
    NewEvent { created_at: UNIX_EPOCH, ..NewEvent::new("E", "{}") }
}

fn polling(poll_every: Duration) -> PoolOptions {
    PoolOptions { poll_every, ..PoolOptions::default() }
}

fn is_cluster(test: &TestDb) -> bool {
    test.url.as_ref().is_none_or(|url| url.starts_with("quire:"))
}

/// Checks that a call has failed with `text` in its message. Returns the error.
#[track_caller]
fn refusal<T, E: Display>(result: Result<T, E>, text: &str) -> E {
    let Err(error) = result else { panic!("no error, but expected: {text}") };
    assert!(error.to_string().contains(text), "{error}, but expected: {text}");
    error
}
