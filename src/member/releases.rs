//! Answers "is that member older?". Any member may become the leader, so a feature that an older
//! one would ignore waits until all are upgraded.

use std::time::Duration;

use bytes::Bytes;

use super::Failure;
use super::description::{decode_description, is_since_0_16};
use super::shared::{ANSWER_MAX, Shared};
use crate::raft::messages::{Inquiry, Question};
use quire_base::{MemberInfo, NodeId};

/// The releases that members can tell apart. The last one also stands for all later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Release {
    V0_1,
    /// Has renames, drops, imports, users and recorded changes.
    V0_14,
    /// Has archives and encryption.
    V0_15,
    /// Has sets, lease reads as a setting, and the lone `PRAGMA foreign_keys = OFF`.
    V0_16,
}

impl Release {
    fn number(self) -> &'static str {
        match self {
            Release::V0_1 => "0.1",
            Release::V0_14 => "0.14",
            Release::V0_15 => "0.15",
            Release::V0_16 => "0.16",
        }
    }
}

impl Shared {
    /// Returns each other member with its release, or with `None` if it is silent for `limit`.
    pub(crate) async fn releases(&self, limit: Duration) -> Vec<(NodeId, Option<Release>)> {
        let others = self.others().into_iter();
        let asked =
            others.map(|other| async move { (other.id, self.release_of(&other, limit).await) });
        futures::future::join_all(asked).await
    }

    /// Returns a member that is older than `needed`. One that does not answer does not count.
    pub(crate) async fn member_before(&self, needed: Release) -> Option<NodeId> {
        let releases = self.releases(ANSWER_MAX).await;
        let older = releases.iter().find(|(_, release)| release.is_some_and(|it| it < needed));
        older.map(|(id, _)| *id)
    }

    /// Fails if a member is older than `needed`. `harm` says what it would do as the leader.
    pub(crate) async fn check_release(&self, needed: Release, harm: &str) -> Result<(), Failure> {
        let Some(id) = self.member_before(needed).await else { return Ok(()) };
        Err(Failure::Refused(format!(
            "node {id} runs a version before {}, which would {harm}: upgrade all members first",
            needed.number()
        )))
    }

    async fn release_of(&self, other: &MemberInfo, limit: Duration) -> Option<Release> {
        let MemberInfo { id, address, .. } = other;
        let asked = self.network.call(*id, address, Question::Describe, Bytes::new(), limit);
        let description = asked.await.ok()?;
        if is_since_0_16(&description) {
            return Some(Release::V0_16);
        }
        if !decode_description(&description).ok()?.checks_access {
            return Some(Release::V0_1);
        }

        // These two describe themselves alike, but 0.14 does not know this question.
        let has_archives =
            self.network.inquire(*id, address, Inquiry::Archive, limit).await.is_ok();
        Some(if has_archives { Release::V0_15 } else { Release::V0_14 })
    }
}
