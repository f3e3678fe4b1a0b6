//! [`PeerQuestion::Disk`]: one member asks another to prove that its disk works, and tells whether its
//! own is stalled. Heartbeats prove nothing, because they need no disk.

use std::time::Duration;

use bytes::Bytes;

use super::Shared;
use crate::raft::messages::PeerQuestion;
use quire_base::NodeId;

/// Time in which a disk must finish its probe.
const PROBE_MAX: Duration = Duration::from_secs(2);

/// Time limit of the answer, which includes the probe.
pub(super) const ANSWER_MAX: Duration = Duration::from_secs(3);

/// The number is the byte in questions and answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DiskState {
    Works = 0,
    Hangs = 1,
    /// It works, but was stalled a moment ago.
    Recovered = 2,
}

impl DiskState {
    pub(super) fn encode(self) -> Bytes {
        Bytes::from(vec![self as u8])
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<DiskState> {
        let all = [DiskState::Works, DiskState::Hangs, DiskState::Recovered];
        all.into_iter().find(|state| bytes.first() == Some(&(*state as u8)))
    }

    pub(super) fn works(self) -> bool {
        self != DiskState::Hangs
    }
}

impl Shared {
    /// Returns `None` if the member does not answer, or is starting or stopping.
    pub(super) async fn ask_about_disk(&self, id: NodeId) -> Option<DiskState> {
        let address = self.find_member(id)?.address;
        let own = if self.disk_watch.is_stalled() { DiskState::Hangs } else { DiskState::Works };
        let body = own.encode();
        let answer = self.network.call(id, &address, PeerQuestion::Disk, body, ANSWER_MAX).await;
        DiskState::decode(&answer.ok()?)
    }

    pub(super) async fn test_own_disk(&self) -> DiskState {
        let watch = &self.disk_watch;
        if watch.is_stalled() || tokio::time::timeout(PROBE_MAX, watch.probe()).await.is_err() {
            DiskState::Hangs
        } else if watch.has_stalled_recently() {
            DiskState::Recovered
        } else {
            DiskState::Works
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bytes must match docs/format.md.
    #[test]
    fn the_bytes_are_the_documented_ones() {
        for (state, byte) in
            [(DiskState::Works, 0), (DiskState::Hangs, 1), (DiskState::Recovered, 2)]
        {
            assert_eq!(state.encode()[..], [byte]);
            assert_eq!(DiskState::decode(&[byte]), Some(state));
        }
        assert_eq!(DiskState::decode(&[]), None);
    }
}
