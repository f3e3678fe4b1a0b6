//! Free space on the disks. A node that cannot write its log has to stop, and the disks of all
//! nodes may fill up at the same time. So writes are refused early: a disk counts as *full* when
//! only its *reserve* is free, the space that the node needs to keep running.
//!
//! Each node checks its own disk, and followers report their free space with each acknowledgement.
//! The leader refuses writes while its own disk is full. It also refuses them when another voter is
//! full and fewer than a majority of the voters have free space.
//!
//! A full follower accepts entries until its reserve is nearly used up, and catches up once it has
//! free space. A leader with a full disk hands leadership over.
//!
//! *Invariant*: only one task measures the free space. A write just reads the flag that this task
//! sets.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rusqlite::ffi;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::{Failure, Member};
use crate::raft::ChangeFailure;
use crate::sqlite::SqlError;
use quire_base::{NodeId, limits};

/// Interval between two checks of the disk.
const LOOK: Duration = Duration::from_millis(100);

/// A voter that has not answered for this long counts neither as full nor as having free space. It
/// still counts in the total number of voters.
const SILENCE_MAX: Duration = Duration::from_secs(2);

/// Time that a leader with a full disk waits before it hands leadership over. The wait lets the
/// other voters report their free space.
const FULL_MAX: Duration = Duration::from_secs(1);

/// Least free space beyond the reserve that a voter needs to take over leadership. With less space,
/// the new leader's disk would be full a moment later.
const ROOM_TO_LEAD_BYTES: u64 = 4 * limits::LOG_SEGMENT_BYTES;

/// Last logged state: the nodes with full disks, and whether writes are refused.
#[derive(Default, PartialEq)]
struct FullDisks {
    nodes: Vec<NodeId>,
    refuses: bool,
}

pub(crate) fn spawn_room_keeper(member: &Arc<Member>) -> JoinHandle<()> {
    let member = member.clone();
    tokio::spawn(async move {
        let mut said = FullDisks::default();
        let (mut full_since, mut hindered) = (None, None);
        loop {
            if member.core.view().fatal.is_some() {
                return;
            }
            if let Some(short) = member.look_at_room().await
                && short != said
            {
                short.tell();
                said = short;
            }
            match member.catalog.room().is_short() {
                false => full_since = None,
                true if full_since.get_or_insert_with(Instant::now).elapsed() < FULL_MAX => {}
                true => {
                    full_since = None;
                    let failure = member.lead_elsewhere().await.err();
                    if let Some(why) = &failure
                        && failure != hindered
                    {
                        tracing::warn!(%why, "this leader's disk is full, and no other node could take over");
                    }
                    hindered = failure;
                }
            }
            tokio::time::sleep(LOOK).await;
        }
    })
}

impl FullDisks {
    fn tell(&self) {
        let nodes = &self.nodes;
        if nodes.is_empty() {
            tracing::info!("all disks have free space again");
        } else if self.refuses {
            tracing::warn!(
                ?nodes,
                "disks are full up to their reserve: writes are refused until there is free space"
            );
        } else {
            tracing::warn!(
                ?nodes,
                "disks are full up to their reserve: these nodes get no new entries until there is \
                 free space, so writes are on fewer disks"
            );
        }
    }
}

impl Member {
    async fn look_at_room(self: &Arc<Member>) -> Option<FullDisks> {
        let catalog = self.catalog.clone();
        if let Some(Err(error)) =
            self.env.executor.blocking(move || catalog.measure_free_space()).await
        {
            tracing::warn!(%error, "cannot measure the free space of the disk");
            return None;
        }
        let refuses = self.catalog.room().is_short();
        let leads = self.leading_term().is_ok();
        let mut short = FullDisks { nodes: Vec::from_iter(refuses.then_some(self.id)), refuses };
        if leads {
            let full = self.others_with(|room_bytes| room_bytes == 0);
            let with_room = 1 + self.others_with(|room_bytes| room_bytes > 0).len();
            short.refuses |= !full.is_empty() && !self.is_majority(with_room);
            short.nodes.extend(full);
        }
        self.short_of_room.store(short.refuses, Ordering::Relaxed);
        // The result is only for the log message. A follower must not log that writes are refused,
        // because only the leader decides that.
        short.refuses &= leads;
        Some(short)
    }

    /// Returns the other voters that answered recently and for which `such` is true. `such` gets a
    /// voter's free bytes beyond its reserve, so 0 means a full disk.
    pub(super) fn others_with(&self, such: impl Fn(u64) -> bool) -> Vec<NodeId> {
        let mut others = self.core.heard_lately(SILENCE_MAX);
        others.retain(|id| such(self.network.room_bytes(*id).unwrap_or(u64::MAX)));
        others
    }

    fn is_majority(&self, of: usize) -> bool {
        let voters = self.core.view().members.iter().filter(|member| member.votes()).count();
        of * 2 > voters
    }

    /// Hands leadership to another voter, if the other voters with enough free space are a
    /// majority.
    async fn lead_elsewhere(self: &Arc<Member>) -> Result<(), ChangeFailure> {
        let others = self.others_with(|room_bytes| room_bytes >= ROOM_TO_LEAD_BYTES);
        if self.leading_term().is_err() || !self.is_majority(others.len()) {
            return Ok(());
        }
        self.transfer_to(others[0]).await?;
        tracing::warn!(to = others[0], "this leader's disk is full: handed leadership over");
        Ok(())
    }

    /// Returns an error while writes are refused because disks are full.
    pub(super) fn check_room(&self) -> Result<(), Failure> {
        if self.short_of_room.load(Ordering::Relaxed) {
            let mut full = self.others_with(|room_bytes| room_bytes == 0);
            full.extend(self.catalog.room().is_short().then_some(self.id));
            full.sort_unstable();
            let message =
                format!("database or disk is full: free some space on the nodes {full:?}");
            return Err(Failure::Sql(SqlError::new(ffi::SQLITE_FULL, &message)));
        }
        Ok(())
    }
}
