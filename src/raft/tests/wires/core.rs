//! What Quire relies on in openraft itself: which answers count, and who may end a lease.

use std::collections::BTreeMap;

use openraft::async_runtime::watch::WatchReceiver as _;

use super::super::toy::Toy;
use super::*;
use crate::raft::codec::frames::HEADER_BYTES;
use crate::raft::codec::messages::{decode_request, encode_request};
use crate::raft::config::raft_config;
use crate::raft::log_store::LogStore;

const PATIENCE: Duration = Duration::from_secs(30);

/// Starts openraft as node `id`, with a lease that outlasts the test. Its peer is a [`FakeRaft`].
async fn start(id: u64, disk: &FakeDisk) -> (RaftOf<Toy>, Arc<FakeRaft>) {
    let (handler, fake_raft, _) = handler(3 - id, CLUSTER, true);
    let timeouts = RaftTimeouts {
        heartbeat: Duration::from_millis(10),
        election_min: 10 * PATIENCE,
        election_max: 20 * PATIENCE,
    };
    let lease = Arc::new(LeaseGuard::at_start(Env::real().clock, &timeouts, true));
    let identity = LocalIdentity::new(id, CLUSTER);
    let network = Network::new(Pipes::to(&handler), identity, lease, Executor::Threads);
    let log = Log::open(Arc::new(disk.clone()), Executor::Threads, LogOptions::default());
    let store = LogStore::new(log.unwrap(), Executor::Threads);
    let config = Arc::new(raft_config(&timeouts).unwrap());
    (RaftOf::new(id, config, network, store, Toy::default()).await.unwrap(), fake_raft)
}

async fn until(mut holds: impl FnMut() -> bool) {
    let waiting = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(PATIENCE, waiting).await.unwrap();
}

/// The first entry of a log, from the leader of term 1.
fn first_append() -> AppendRequest {
    let log_id = raft_log_id(LogId { term: 1, index: 0 });
    let entries = vec![RaftEntry { log_id, payload: openraft::EntryPayload::Blank }];
    AppendRequest { prev_log_id: None, entries, ..append_of(1, 0) }
}

/// A follower restarts without entries that it has acknowledged. A heartbeat finds that out, while
/// a successful answer from before the restart is in flight. That success must commit nothing.
#[tokio::test]
async fn answers_from_before_a_reversion_do_not_count() {
    let (raft, fake_raft) = start(1, &FakeDisk::unrecorded()).await;
    let members = BTreeMap::from([1, 2].map(|id| (id, Peer::spare("pipe"))));
    raft.initialize(members).await.unwrap();
    let metrics = || raft.metrics().borrow_watched().clone();
    let matched = || metrics().replication.and_then(|all| all[&2]).map(|id| id.index);
    let committed = || metrics().cluster_committed.map(|id| id.index);
    until(|| committed() == Some(1) && metrics().last_quorum_acked.is_some()).await;
    // Earlier heartbeats name no entry, so they cannot conflict.
    fake_raft.handed.lock().clear();
    until(|| fake_raft.handed.lock().len() > 3).await;

    // A heartbeat and an entry wait for their answers. `handed` has the index 0 for a heartbeat.
    let firsts = fake_raft.firsts.load(Ordering::SeqCst);
    fake_raft.handed.lock().clear();
    *fake_raft.held.lock() = Some(Vec::new());
    until(|| !fake_raft.handed.lock().is_empty()).await;
    raft.write(Command(Bytes::from_static(b"lost"))).await.unwrap();
    until(|| fake_raft.handed.lock().contains(&2)).await;
    // They may include the report of the last commit, which precedes the entry.
    let handed = std::mem::take(&mut *fake_raft.handed.lock());
    let held = fake_raft.held.lock().replace(Vec::new()).unwrap();
    let (late, empty): (Vec<_>, Vec<_>) = held.into_iter().zip(handed).partition(|it| it.1 == 2);
    empty.into_iter().for_each(|(tell, _)| drop(tell.send(AppendAnswer::Conflict)));
    until(|| matched().is_none()).await;
    late.into_iter().for_each(|(tell, _)| drop(tell.send(AppendAnswer::Success)));

    // The leader has read that success when it searches the follower's log from the beginning.
    until(|| fake_raft.firsts.load(Ordering::SeqCst) > firsts).await;
    assert_eq!((matched(), committed()), (None, Some(1)));
    raft.shutdown().await.unwrap();
}

/// A voter lacks the last entry of a long log. The new leader must continue there, without a
/// search.
#[tokio::test]
async fn a_new_leader_continues_at_the_end_of_its_voters_log() {
    let (raft, fake_raft) = start(1, &FakeDisk::unrecorded()).await;
    let members = BTreeMap::from([1, 2].map(|id| (id, Peer::spare("pipe"))));
    let mut log = first_append();
    log.vote = raft_vote(Vote { term: 1, node: 2, committed: true });
    log.entries[0].payload = openraft::EntryPayload::Membership(members.into());
    log.entries.extend((1..=1000).flat_map(|index| append_of(index, 10).entries));
    PeerRaft::append(&raft, log).await.unwrap();

    *fake_raft.log_end.lock() = Some(999);
    raft.trigger().elect(false).await.unwrap();
    until(|| raft.metrics().borrow_watched().cluster_committed.is_some()).await;
    let mut first_entries = fake_raft.handed.lock().clone();
    first_entries.retain(|index| *index > 0);
    assert_eq!(first_entries, [1001, 1000]);
    raft.shutdown().await.unwrap();
}

/// The answer to a snapshot acknowledges its entries, also if the log already had them.
#[tokio::test]
async fn a_snapshot_is_acknowledged_only_by_a_durable_log() {
    let disk = FakeDisk::unrecorded();
    let (raft, _) = start(2, &disk).await;
    assert_eq!(PeerRaft::append(&raft, first_append()).await.unwrap(), AppendAnswer::Success);
    disk.hold_syncs();
    let last = Some(raft_log_id(LogId { term: 1, index: 1 }));
    let request = AppendRequest { leader_commit: last, ..append_of(1, 10) };
    let vote = request.vote;
    let appended = tokio::spawn(PeerRaft::append(&raft, request));
    until(|| raft.metrics().borrow_watched().local_committed == last).await;

    let meta = SnapshotMeta { last_log_id: last, ..Default::default() };
    let mut installed =
        raft.install(vote, Snapshot { meta, snapshot: SnapshotHandle::MetadataOnly });
    assert!(futures::poll!(&mut installed).is_pending());
    // The core handles a waiting snapshot before it answers this question.
    raft.with_raft_state(|_| ()).await.unwrap();
    assert!(futures::poll!(&mut installed).is_pending());
    disk.release_syncs();
    assert_eq!(installed.await.unwrap(), vote);
    assert_eq!(appended.await.unwrap().unwrap(), AppendAnswer::Success);
    raft.shutdown().await.unwrap();
}

/// A handover ends the lease of the leader that began it. A late handover of an earlier leader must
/// not end the lease of its successor, who still serves reads.
#[tokio::test]
async fn only_the_present_leader_hands_over_its_lease() {
    let (raft, _) = start(2, &FakeDisk::unrecorded()).await;
    let leader = raft_vote(Vote { term: 5, node: 1, committed: true });
    PeerRaft::append(&raft, AppendRequest { vote: leader, ..first_append() }).await.unwrap();
    until(|| raft.server_metrics().borrow_watched().vote == leader).await;
    for (term, is_handover, is_granted) in [(6, false, false), (7, true, false), (6, true, true)] {
        let vote = raft_vote(Vote { term, node: 3, committed: false });
        let mut request = VoteRequest::new(vote, Some(raft_log_id(LogId { term: 5, index: 9 })));
        request.leadership_transfer_from = is_handover.then_some(leader);
        let frame = Bytes::from(encode_request(1, &PeerRequest::Vote(request)).to_bytes());
        let Ok((_, PeerRequest::Vote(request))) = decode_request(frame.slice(HEADER_BYTES..))
        else {
            panic!("a request for a vote stays one");
        };
        let answer = PeerRaft::vote(&raft, request).await.unwrap();
        assert_eq!(answer.vote_granted, is_granted, "term {term}, handover {is_handover}");
    }
    raft.shutdown().await.unwrap();
}
