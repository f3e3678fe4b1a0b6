//! The releases that the members run. Any member may become the leader, and each applies the whole
//! log. So a new storage format, or a setting that an older member would ignore, has one rule:
//! [`Shared::check_release`] must pass before its first use.

use std::fmt;

use super::Failure;
use super::shared::Shared;
use quire_base::{MemberInfo, NodeId};

/// A version without its patch number, because a patch release changes no storage format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Release {
    pub major: u32,
    pub minor: u32,
}

impl Release {
    /// The oldest release that can run beside this one. It reports no release.
    pub(crate) const OLDEST: Release = Release { major: 0, minor: 17 };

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

/// Names one of `members` that may run a release before `needed`.
fn why_too_early(members: &[(NodeId, Option<Release>)], needed: Release) -> Option<String> {
    members.iter().find_map(|(id, release)| match release {
        _ if release.unwrap_or(Release::OLDEST) >= needed => None,
        Some(_) => Some(format!("node {id} runs a version before {needed}")),
        None => Some(format!("node {id} does not answer, and may run a version before {needed}")),
    })
}

impl Shared {
    /// Returns each other member with its release, or with `None` if it does not answer.
    pub(crate) async fn releases(&self) -> Vec<(NodeId, Option<Release>)> {
        let ask = async |MemberInfo { id, address, .. }| {
            (id, self.describe_at(id, &address).await.map(|described| described.release))
        };
        futures::future::join_all(self.others().into_iter().map(ask)).await
    }

    /// Fails unless all members have reached `needed`. `harm` says what an older one would do.
    pub(crate) async fn check_release(&self, needed: Release, harm: &str) -> Result<(), Failure> {
        let Some(why) = why_too_early(&self.releases().await, needed) else {
            return Ok(());
        };
        Err(Failure::Refused(format!("{why}, which would {harm}: upgrade all members first")))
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
        assert_eq!(why(Some(Release::OLDEST), new).unwrap(), "node 3 runs a version before 0.18");
        assert!(why(None, new).unwrap().starts_with("node 3 does not answer"));
        assert_eq!(why(None, Release::OLDEST), None);
    }
}
