//! Turns the pages that a supervisor (`quire run`) sends into one ordinary delta. So the log,
//! backups, archives and repair know nothing of supervisors.
//!
//! *Invariant*: a delta is published only for the primary, on the version that it names, and with
//! the digest that it expects.

use std::sync::Arc;

use super::{committed, fenced, is_primary};
use crate::member::database::Database;
use crate::member::{Failure, Member};
use crate::sqlite::Cancel;
use quire_base::{DatabaseName, limits};
use quire_client::wire::DatabaseVersion;
use quire_client::wire::supervisor::{CommitPiece, PAGE_NUMBER_BYTES, SupervisorResponse};
use quire_store::pages::{DirtyPages, PageNo, PagesError, Snapshot};

/// A commit up to this size becomes a delta on the thread that serves its socket.
const SHORT_BYTES_MAX: usize = 256 << 10;

/// The pieces of a commit that a connection has sent so far.
pub(crate) struct PartialCommit {
    base: DatabaseVersion,
    count: u32,
    pages: DirtyPages,
}

/// Adds a piece to `earlier`, and commits them all if it is the last. A refusal forgets them.
pub(crate) async fn commit(
    member: &Arc<Member>,
    supervisor: u64,
    name: &DatabaseName,
    piece: CommitPiece,
    earlier: &mut Option<Box<PartialCommit>>,
    cancel: &Cancel,
) -> Result<SupervisorResponse, Failure> {
    let begun = earlier.take().filter(|_| piece.number > 0);
    let database = member.open_existing(name).await?;
    let slot = member.databases.take_slot_and_drain(&database, cancel).await?;
    let store = database.store().clone();
    let answer =
        || SupervisorResponse { must_hand_over: false, databases: vec![committed(&store)] };

    // Snapshot first: it becomes invalid in a later term, which may have another primary.
    let snapshot = store.snapshot_head()?;
    let head = snapshot.point();
    let obstacle = if !is_primary(&member.databases.supervisions().await?, name, supervisor) {
        Some(format!("this machine has lost the lease of {name}"))
    } else if store.id() != piece.base.database {
        Some(format!("the database {name} was replaced"))
    } else if head.version.checked_sub(1) == Some(piece.base.version) && head.digest == piece.digest
    {
        // This is a retry of a commit that has succeeded.
        return Ok(answer());
    } else {
        (head.version != piece.base.version)
            .then(|| format!("the cluster has another version of {name} than this machine"))
    };
    if let Some(why) = obstacle {
        // Confirm leadership before refusing: a deposed leader's data may be stale.
        member.confirm_by_quorum().await?;
        return Err(fenced(&why));
    }

    member.disk_space.check_writable()?;
    let mut pieces = match begun {
        Some(pieces) if (pieces.base, pieces.count) == (piece.base, piece.number) => pieces,
        None if piece.number == 0 => {
            let pages = DirtyPages::new(&store, head.page_count);
            Box::new(PartialCommit { base: piece.base, count: 0, pages })
        }
        _ => return Err(Failure::Refused("a piece of a commit is out of order".into())),
    };

    let is_short = piece.number == 0
        && piece.pages.len() <= SHORT_BYTES_MAX
        && piece.page_count >= head.page_count;
    let work = move || {
        let added = pieces.add(&piece, database.store().page_size());
        let rest = added.and_then(|()| {
            if !piece.is_last {
                return Ok(Some(pieces));
            }
            pieces.publish(&piece, &database, &snapshot).map(|()| None)
        });
        (rest, slot)
    };

    let (rest, _slot) = if is_short {
        work()
    } else {
        member.env().executor.blocking(work).await.ok_or(Failure::NotLeader)?
    };
    *earlier = rest.map_err(|error| match error {
        PagesError::Refused(why) => fenced(&format!("the pages of {name} are refused: {why}")),
        error => error.into(),
    })?;

    member.databases.wait_for_head(&store).await?;
    Ok(answer())
}

impl PartialCommit {
    fn add(&mut self, piece: &CommitPiece, page_size: usize) -> Result<(), PagesError> {
        let record_bytes = PAGE_NUMBER_BYTES + page_size;
        let bytes = piece.pages.len();
        if bytes > limits::IMPORT_PIECE_BYTES || !bytes.is_multiple_of(record_bytes) {
            return Err(PagesError::Refused("a piece must be whole pages, and at most 4 MiB"));
        }
        for (number, page) in piece.pages.chunks(record_bytes).flat_map(<[u8]>::split_first_chunk) {
            match PageNo::from_le_bytes(*number) {
                0 => return Err(PagesError::Refused("there is no page 0")),
                number => self.pages.write(number, page)?,
            }
        }
        self.count = self.count.saturating_add(1);
        Ok(())
    }

    fn publish(
        &mut self,
        last: &CommitPiece,
        database: &Database,
        snapshot: &Snapshot,
    ) -> Result<(), PagesError> {
        let before = snapshot.point().page_count;
        let count = last.page_count;
        self.pages.truncate(count);
        // Page 1 holds the page count, which `freeze` checks. `freeze` would also fill missing
        // pages with zeros, so that a small request could fill the disk.
        let lacks = |page| self.pages.page(page).is_none();
        if count != before && (lacks(1) || (before..count).any(|page| lacks(page + 1))) {
            return Err(PagesError::Refused("a new size needs page 1 and each added page"));
        }

        let store = database.store();
        match store.freeze(snapshot, &self.pages)? {
            Some(frozen) if frozen.point().digest == last.digest => drop(store.publish(frozen)),
            _ => return Err(PagesError::Refused("they do not lead to the expected digest")),
        }
        database.wake_proposer();
        Ok(())
    }
}
