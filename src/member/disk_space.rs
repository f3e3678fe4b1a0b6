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
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rusqlite::ffi;
use tokio::time::Instant;

use super::leader::handover::TRANSFER_MAX;
use super::{Failure, Leader, Shared};
use crate::raft::ChangeFailure;
use crate::sqlite::SqlError;
use quire_base::{NodeId, limits};

/// Interval between two checks of the disk.
const CHECK_EVERY: Duration = Duration::from_millis(100);

/// A voter that has not answered for this long counts neither as full nor as having free space. It
/// still counts in the total number of voters.
const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(2);

/// Time that a leader with a full disk waits before it hands leadership over. The wait lets the
/// other voters report their free space.
const FULL_MAX: Duration = Duration::from_secs(1);

/// Least free space beyond the reserve that a voter needs to take over leadership. With less space,
/// the new leader's disk would be full a moment later.
const SPACE_TO_LEAD_BYTES: u64 = 4 * limits::LOG_SEGMENT_BYTES;

/// Last logged state: the nodes with full disks, and whether writes are refused.
#[derive(Default, PartialEq)]
struct FullDisks {
    nodes: Vec<NodeId>,
    refuses: bool,
}

impl FullDisks {
    fn log(&self) {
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

pub(crate) struct DiskSpace {
    shared: Arc<Shared>,
    leader: Arc<Leader>,
    /// Set while writes are refused because disks are full.
    disk_full: AtomicBool,
}

impl DiskSpace {
    pub(crate) fn new(shared: Arc<Shared>, leader: Arc<Leader>) -> Arc<DiskSpace> {
        Arc::new(DiskSpace { shared, leader, disk_full: AtomicBool::new(false) })
    }

    pub(crate) async fn run(self: Arc<Self>) {
        let mut logged = FullDisks::default();
        let (mut full_since, mut last_failure) = (None, None);
        loop {
            if self.shared.core.view().fatal.is_some() {
                return;
            }
            if let Some(short) = self.measure().await
                && short != logged
            {
                short.log();
                logged = short;
            }
            match self.shared.catalog.room().is_short() {
                false => full_since = None,
                true if full_since.get_or_insert_with(Instant::now).elapsed() < FULL_MAX => {}
                true => {
                    full_since = None;
                    let failure = self.try_hand_over().await.err();
                    if let Some(why) = &failure
                        && failure != last_failure
                    {
                        tracing::warn!(%why, "this leader's disk is full, and no other node could take over");
                    }
                    last_failure = failure;
                }
            }
            tokio::time::sleep(CHECK_EVERY).await;
        }
    }

    async fn measure(&self) -> Option<FullDisks> {
        let catalog = self.shared.catalog.clone();
        if let Some(Err(error)) =
            self.shared.env.executor.blocking(move || catalog.measure_free_space()).await
        {
            tracing::warn!(%error, "cannot measure the free space of the disk");
            return None;
        }
        let refuses = self.shared.catalog.room().is_short();
        let leads = self.leader.leading_term().is_ok();
        let mut short =
            FullDisks { nodes: Vec::from_iter(refuses.then_some(self.shared.id)), refuses };
        if leads {
            let full = self.others_with(|free_bytes| free_bytes == 0);
            let with_space = 1 + self.others_with(|free_bytes| free_bytes > 0).len();
            short.refuses |= !full.is_empty() && !self.is_majority(with_space);
            short.nodes.extend(full);
        }
        self.disk_full.store(short.refuses, Ordering::Relaxed);
        // The result is only for the log message. A follower must not log that writes are refused,
        // because only the leader decides that.
        short.refuses &= leads;
        Some(short)
    }

    /// Returns the other voters that answered recently, and whose free bytes beyond the reserve
    /// satisfy `matches`. 0 bytes mean a full disk.
    fn others_with(&self, matches: impl Fn(u64) -> bool) -> Vec<NodeId> {
        let mut others = self.shared.core.voters_acked_within(UNRESPONSIVE_AFTER);
        others.retain(|id| matches(self.shared.network.room_bytes(*id).unwrap_or(u64::MAX)));
        others
    }

    fn is_majority(&self, of: usize) -> bool {
        of * 2 > self.shared.voters().len()
    }

    /// Hands leadership to another voter, if the other voters with enough free space are a
    /// majority.
    async fn try_hand_over(&self) -> Result<(), ChangeFailure> {
        let others = self.others_with(|free_bytes| free_bytes >= SPACE_TO_LEAD_BYTES);
        if self.leader.leading_term().is_err() || !self.is_majority(others.len()) {
            return Ok(());
        }
        let to = self.leader.find_successor(&others, TRANSFER_MAX).await;
        let to = to.map_err(ChangeFailure::Refused)?;
        self.leader.transfer_to(to).await?;
        tracing::warn!(to, "this leader's disk is full: handed leadership over");
        Ok(())
    }

    /// Returns an error while writes are refused because disks are full.
    pub(crate) fn check_writable(&self) -> Result<(), Failure> {
        if self.disk_full.load(Ordering::Relaxed) {
            let mut full = self.others_with(|free_bytes| free_bytes == 0);
            full.extend(self.shared.catalog.room().is_short().then_some(self.shared.id));
            full.sort_unstable();
            let message =
                format!("database or disk is full: free some space on the nodes {full:?}");
            return Err(Failure::Sql(SqlError::new(ffi::SQLITE_FULL, &message)));
        }
        Ok(())
    }

    /// Fails if a voter lacks the disk space for a new database of `bytes`.
    pub(crate) fn check_import_fits(&self, bytes: u64) -> Result<(), Failure> {
        // Until a checkpoint, the newest pages are also in the log and in a temporary file.
        let needed = bytes + 2 * bytes.min(limits::SPILLED_BEFORE_CHECKPOINT_BYTES_MAX);
        let mut short = self.others_with(|free_bytes| free_bytes < needed);
        let own_bytes = self.shared.catalog.room().bytes_above_reserve();
        short.extend((own_bytes < needed).then_some(self.shared.id));
        short.sort_unstable();
        if short.is_empty() {
            return Ok(());
        }
        let needed = bytesize::ByteSize(needed);
        let why =
            format!("the import needs {needed} of disk: free some space on the nodes {short:?}");
        Err(Failure::Sql(SqlError::new(ffi::SQLITE_FULL, &why)))
    }
}
