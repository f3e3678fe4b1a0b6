//! The details of status 410, for a reader whose position was lost in a restore or a drop.
//!
//! *Invariant*: `resume_after` is set only if a reader that continues there skips no event.

use crate::db::{Database, DbError};
use crate::feed::{Kind, Position};
use crate::log::dropped;

/// A position that its log no longer has.
#[derive(Clone, Debug)]
pub struct LostPosition {
    /// Kind of the log.
    pub kind: Kind,
    /// Name of the log.
    pub log: String,
    /// The reader's position.
    pub position: Position,
    /// Where the reader can continue. The node sets it, from its records of restores.
    pub resume: ResumePoint,
}

impl LostPosition {
    /// Returns true if the position is that of a dropped log.
    pub async fn is_dropped(&self, db: &dyn Database) -> Result<bool, DbError> {
        let last_dropped = dropped::last_number(db, &self.log).await?;
        Ok(self.kind == Kind::Log && self.position.number() <= last_dropped)
    }
}

/// Where a reader can continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResumePoint {
    /// Up to this position, the log has exactly the events that the reader has read.
    After(Position),
    /// The reader's log was dropped, so all present events are new to it.
    Dropped,
    /// The log was restored with this head, but nothing proves that the reader has read up to it.
    RestoredHead(Position),
    /// Nothing is known.
    Unknown,
}

impl ResumePoint {
    /// Returns the field `resume_after`.
    pub fn proven(self) -> Option<Position> {
        match self {
            ResumePoint::After(position) => Some(position),
            ResumePoint::Dropped => Some(Position::START),
            ResumePoint::RestoredHead(_) | ResumePoint::Unknown => None,
        }
    }

    /// Returns the field `restored_head`.
    pub(super) fn unproven(self) -> Option<Position> {
        if let ResumePoint::RestoredHead(head) = self { Some(head) } else { None }
    }

    pub(super) fn advice(self) -> String {
        match self {
            ResumePoint::After(position) => {
                format!("It was restored: resume after position {position}")
            }
            ResumePoint::Dropped => {
                "It was dropped: the new log begins after position 0".to_owned()
            }
            ResumePoint::RestoredHead(head) => format!(
                "It was restored up to position {head}. Resume there only if the backup is an \
                 earlier state of what this reader has read, and else after position 0"
            ),
            ResumePoint::Unknown => "Only position 0 is sure to skip no event".to_owned(),
        }
    }
}
