//! The running projectors of one projection, each with the types that it handles.
//!
//! During a deployment, an old build would move the checkpoint past events that only the new build
//! handles. So a projector *stands back* (pauses) while another handles all its types and more.
//!
//! Each running projector has a row. While all rows list the same types, nobody writes to them, so
//! an idle database stays idle. Otherwise each projector raises a heartbeat counter in its row, and
//! removes the rows with other types whose counters have stopped.
//!
//! *Invariant*: a wrong guess about who is alive may skip events, but `passed.rs` counts and
//! reports each of them.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;

use super::message::random_uuid;
use crate::checkpoint::{Checkpoint, IS_NAMED};
use crate::db::{Database, DbError, Row, Statement};
use crate::lease::LeaseOptions;

/// Times that a projector reads the rows within one time to live.
const POLLS_PER_TTL: u32 = 4;

/// A new projector removes rows with its own types if there are more than this. Killed projectors
/// leave theirs behind, and a running one writes its row again.
const SAME_ROWS_MAX: usize = 100;

/// Timeout for removing this projector's row. If the row stays, others wait for its time to live.
const DEREGISTER_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) type Types = BTreeSet<String>;

/// The row of one projector.
pub(super) struct Instance {
    id: String,
    beats: u64,
    ttl: Duration,
    pub(super) types: Types,
}

impl Instance {
    pub(super) async fn all(db: &dyn Database, projection: &str) -> Result<Vec<Instance>, DbError> {
        let sql = "SELECT part, position, scanned_to, state FROM ev_checkpoint WHERE name = ?1";
        let rows = db.read_all(Statement::new(sql).bind(rows_name(projection)));
        rows.await?.into_iter().map(Instance::from_row).collect()
    }

    fn from_row(mut row: Row) -> Result<Instance, DbError> {
        let (id, beats, ttl) = (row.take(0)?, row.take(1)?, Duration::from_millis(row.take(2)?));
        let types = serde_json::from_slice(&row.take::<Bytes>(3)?).unwrap_or_default();
        Ok(Instance { id, beats, ttl, types })
    }

    /// True when a projector of `types` has to stand back for this one.
    pub(super) fn handles_more_than(&self, types: &Types) -> bool {
        self.types.len() > types.len() && self.types.is_superset(types)
    }
}

fn rows_name(projection: &str) -> String {
    format!("projection:running:{projection}")
}

/// This projector's registration among those that run the projection.
pub(super) struct Presence {
    db: Arc<dyn Database>,
    projection: String,
    types: Types,
    id: String,
    options: LeaseOptions,
    is_paused: AtomicBool,
}

/// The heartbeat counter of another projector, and for how long it has had that value.
struct LastHeartbeat {
    beats: u64,
    unchanged_for: Duration,
}

impl Presence {
    pub(super) fn new(
        db: Arc<dyn Database>,
        projection: &str,
        types: Types,
        options: &LeaseOptions,
    ) -> Presence {
        Presence {
            db,
            projection: projection.to_owned(),
            types,
            id: random_uuid().to_string(),
            options: LeaseOptions { ttl: options.ttl_in_effect(), ..options.clone() },
            is_paused: AtomicBool::new(false),
        }
    }

    /// True if the last [`Presence::refresh`] has found a projector that handles more types.
    pub(super) fn is_paused(&self) -> bool {
        self.is_paused.load(Ordering::Relaxed)
    }

    /// Reads the rows, and decides whether to stand back.
    pub(super) async fn refresh(&self) -> Result<Vec<Instance>, DbError> {
        let all = Instance::all(&*self.db, &self.projection).await?;
        let wider = all.iter().find(|other| other.handles_more_than(&self.types));
        let projection = &self.projection;
        match (self.is_paused.swap(wider.is_some(), Ordering::Relaxed), wider) {
            (false, Some(wider)) => {
                let types: Vec<_> = wider.types.difference(&self.types).collect();
                tracing::info!(
                    projection,
                    ?types,
                    "a projector stands back for one that also handles these types"
                );
            }
            (true, None) => tracing::info!(projection, "a projector no longer stands back"),
            _ => {}
        }
        Ok(all)
    }

    /// Writes this projector's row.
    pub(super) async fn register(&self) -> Result<(), DbError> {
        let all = self.refresh().await?;
        let same: Vec<_> = all.iter().filter(|other| other.types == self.types).collect();
        let mut statements = Vec::new();
        if same.len() > SAME_ROWS_MAX {
            statements.extend(same.iter().take(SAME_ROWS_MAX).map(|other| self.remove(other)));
        }
        statements.extend(self.beat());
        self.db.write_new(statements).await.map(drop)
    }

    /// Sends heartbeats when they are needed, and removes the rows of dead projectors.
    pub(super) async fn run_heartbeats(&self) -> Infallible {
        let LeaseOptions { ttl, clock } = &self.options;
        let mut heartbeats = BTreeMap::new();
        loop {
            clock.sleep_until(clock.monotonic() + *ttl / POLLS_PER_TTL).await;
            if let Err(error) = self.heartbeat_round(&mut heartbeats).await {
                tracing::debug!(%error, projection = self.projection, "a projector cannot see the others");
                // In an outage the others cannot send heartbeats either, so restart their timeouts.
                heartbeats.clear();
            }
        }
    }

    async fn heartbeat_round(
        &self,
        heartbeats: &mut BTreeMap<String, LastHeartbeat>,
    ) -> Result<(), DbError> {
        let all = self.refresh().await?;
        let others: Vec<_> = all.iter().filter(|other| other.types != self.types).collect();
        if others.is_empty() && all.iter().any(|row| row.id == self.id) {
            return Ok(());
        }

        // The time without a heartbeat is counted in rounds, not by the clock. So this projector's
        // own wait for the database does not make another one look dead.
        let mut statements = self.beat();
        let before = std::mem::take(heartbeats);
        for other in others {
            let unchanged_for = match before.get(&other.id) {
                Some(last) if last.beats == other.beats => {
                    last.unchanged_for + self.options.ttl / POLLS_PER_TTL
                }
                _ => Duration::ZERO,
            };
            if unchanged_for >= other.ttl {
                statements.push(self.remove(other));
            }
            heartbeats
                .insert(other.id.clone(), LastHeartbeat { beats: other.beats, unchanged_for });
        }
        self.db.write_new(statements).await.map(drop)
    }

    /// Removes this projector's row, so that an older build resumes at once.
    pub(super) async fn deregister(&self) {
        let row = self.row(&self.id);
        if !matches!(
            tokio::time::timeout(DEREGISTER_TIMEOUT, row.remove(&*self.db)).await,
            Ok(Ok(()))
        ) {
            tracing::debug!(projection = self.projection, "a projector has left its row behind");
        }
    }

    fn beat(&self) -> Vec<Statement> {
        let row = self.row(&self.id);
        let update = row.bind(format!(
            "UPDATE ev_checkpoint SET position = position + 1, scanned_to = ?3, state = ?4 WHERE {IS_NAMED}"
        ));
        let types = serde_json::json!(self.types).to_string().into_bytes();
        vec![
            row.create(self.db.dialect()),
            update.bind(quire_base::millis(self.options.ttl)).bind(types),
        ]
    }

    /// The row stays if its projector has sent a heartbeat meanwhile.
    fn remove(&self, other: &Instance) -> Statement {
        let delete = format!("DELETE FROM ev_checkpoint WHERE {IS_NAMED} AND position = ?3");
        self.row(&other.id).bind(delete).bind(other.beats)
    }

    fn row(&self, id: &str) -> Checkpoint {
        Checkpoint::new(rows_name(&self.projection), id)
    }
}
