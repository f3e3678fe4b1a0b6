//! The releases that the members run. Any member may become the leader, and each applies the whole
//! log. So a new stored form, or a setting that an older member would ignore, has one rule:
//! [`Shared::check_release`] must pass before its first use.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;

use super::Failure;
use super::description::Description;
use super::shared::{ANSWER_MAX, Shared};
use crate::raft::messages::{Inquiry, Question};
use quire_base::{MemberInfo, NodeId};

/// A version without its last number, which changes no form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Release {
    pub major: u32,
    pub minor: u32,
}

impl Release {
    pub(crate) const V0_1: Release = Release { major: 0, minor: 1 };
    /// Has renames, drops, imports, users and recorded changes.
    pub(crate) const V0_14: Release = Release { major: 0, minor: 14 };
    /// Has archives and encryption.
    pub(crate) const V0_15: Release = Release { major: 0, minor: 15 };
    /// Has sets, lease reads as a setting, and the lone `PRAGMA foreign_keys = OFF`.
    pub(crate) const V0_16: Release = Release { major: 0, minor: 16 };

    /// What a member counts as while it does not answer: the last release that reports none.
    const OF_SILENT: Release = Release { major: 0, minor: 17 };

    pub(crate) const OWN: Release = Release {
        major: number(env!("CARGO_PKG_VERSION_MAJOR")),
        minor: number(env!("CARGO_PKG_VERSION_MINOR")),
    };
}

const fn number(digits: &str) -> u32 {
    match u32::from_str_radix(digits, 10) {
        Ok(number) => number,
        Err(_) => panic!("a version has numbers"),
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

/// Says which of `members` may lack what `needed` has brought.
fn why_too_early(members: &[(NodeId, Option<Release>)], needed: Release) -> Option<String> {
    members.iter().find_map(|(id, release)| match release {
        _ if release.unwrap_or(Release::OF_SILENT) >= needed => None,
        Some(_) => Some(format!("node {id} runs a version before {needed}")),
        None => Some(format!("node {id} does not answer, and may run a version before {needed}")),
    })
}

impl Shared {
    /// Returns each other member with its release, or with `None` if it is silent for `limit`.
    pub(crate) async fn releases(&self, limit: Duration) -> Vec<(NodeId, Option<Release>)> {
        let others = self.others().into_iter();
        let asked =
            others.map(|other| async move { (other.id, self.release_of(&other, limit).await) });
        futures::future::join_all(asked).await
    }

    /// Fails unless all members have reached `needed`. `harm` says what an older one would do.
    pub(crate) async fn check_release(&self, needed: Release, harm: &str) -> Result<(), Failure> {
        let Some(why) = why_too_early(&self.releases(ANSWER_MAX).await, needed) else {
            return Ok(());
        };
        Err(Failure::Refused(format!("{why}, which would {harm}: upgrade all members first")))
    }

    async fn release_of(&self, other: &MemberInfo, limit: Duration) -> Option<Release> {
        let MemberInfo { id, address, .. } = other;
        let asked = self.network.call(*id, address, Question::Describe, Bytes::new(), limit);
        let release = Description::decode(&asked.await.ok()?).ok()?.release;

        // These two describe themselves alike, but 0.14 does not know this question.
        let has_archives = release == Release::V0_14
            && self.network.inquire(*id, address, Inquiry::Archive, limit).await.is_ok();
        Some(if has_archives { Release::V0_15 } else { release })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_form_waits_until_all_members_report_its_release() {
        let why = |other, needed| why_too_early(&[(2, Some(Release::OWN)), (3, other)], needed);
        let new = Release { major: 0, minor: 18 };
        assert_eq!(why(Some(Release { major: 1, minor: 0 }), new), None);
        assert_eq!(why(Some(Release::V0_16), new).unwrap(), "node 3 runs a version before 0.18");
        assert!(why(None, new).unwrap().starts_with("node 3 does not answer"));
        assert_eq!(why(None, Release::V0_16), None);
    }
}
