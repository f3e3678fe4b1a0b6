//! Appends: their order, pauses and time limits.

use super::*;

#[tokio::test]
async fn appends_flow_without_waiting_and_answers_come_in_order() {
    let (handler, fake_raft, _) = handler(2, CLUSTER, true);
    *fake_raft.held.lock() = Some(Vec::new());
    let pipes = Pipes::to(&handler);
    let (mut client, room) = client(&pipes);
    let input = stream::iter((1..=200u64).map(|index| append_of(index, 3000)));
    let mut answers = Box::pin(client.session(input).await.unwrap());
    let mut next = 1;
    while next <= 200 {
        // The test answers no append until 64 are in flight, which is the limit, or all are sent.
        let due = (next + 63).min(200) as usize;
        while fake_raft.handed.lock().len() < due {
            let _ = tokio::time::timeout(Duration::from_millis(1), answers.next()).await;
        }
        tokio::task::yield_now().await;
        assert_eq!(fake_raft.handed.lock().len(), due);
        let held: Vec<_> = fake_raft.held.lock().as_mut().unwrap().drain(..).collect();
        // The last append is answered first, but the client gets the answers in order.
        let count = held.len() as u64;
        for tell in held.into_iter().rev() {
            tell.send(AppendAnswer::Success).unwrap();
        }
        for _ in 0..count {
            let last = answers.next().await.unwrap().unwrap().unwrap();
            assert_eq!(last.unwrap().index, next);
            next += 1;
        }
    }
    assert!(answers.next().await.is_none());
    assert_eq!(*fake_raft.handed.lock(), (1..=200).collect::<Vec<u64>>());
    assert_eq!(room.load(Ordering::SeqCst), 4_321_000);
}

/// A follower with a full disk restarts far behind. Many appends at once would use up the space
/// that its next start needs.
#[tokio::test(start_paused = true)]
async fn a_full_disk_takes_one_append_at_a_time() {
    let (handler, fake_raft, hooks) = handler(2, CLUSTER, true);
    hooks.is_full.store(true, Ordering::SeqCst);
    *fake_raft.held.lock() = Some(Vec::new());
    let (mut client, _) = client(&Pipes::to(&handler));
    let input = stream::iter((1..=5).map(|index| append_of(index, 10)));
    let mut answers = Box::pin(client.session(input).await.unwrap());
    assert!(tokio::time::timeout(Duration::from_secs(1), answers.next()).await.is_err());
    assert_eq!(*fake_raft.handed.lock(), [1]);
}

/// A newer member sends an unknown command. In the log it could not be applied, and would make the
/// node exit at each start.
#[tokio::test]
async fn an_unknown_command_does_not_come_into_the_log() {
    let (handler, fake_raft, _) = handler(2, CLUSTER, true);
    let (mut client, _) = client(&Pipes::to(&handler));
    let mut strange = append_of(1, 3000);
    strange.entries[0].payload = openraft::EntryPayload::Normal(Command(UNKNOWN.into()));
    let mut answers = Box::pin(client.session(stream::iter([strange])).await.unwrap());
    assert!(matches!(answers.next().await, None | Some(Err(_))));
    assert!(fake_raft.handed.lock().is_empty());
    assert!(handler.refused.lock().contains("start a newer quire here"));
}

#[tokio::test]
async fn a_dropped_session_leaves_the_connection_usable() {
    let (handler, fake_raft, _) = handler(2, CLUSTER, true);
    let pipes = Pipes::to(&handler);
    let (mut client, _) = client(&pipes);
    for round in 0..20u64 {
        *fake_raft.held.lock() = Some(Vec::new());
        {
            let input = stream::iter((1..=3).map(|index| append_of(round * 10 + index, 10)));
            let mut answers = Box::pin(client.session(input).await.unwrap());
            let cut = Duration::from_millis(5);
            assert!(tokio::time::timeout(cut, answers.next()).await.is_err());
        }
        if let Some(held) = fake_raft.held.lock().take() {
            held.into_iter().for_each(|tell| tell.send(AppendAnswer::Conflict).unwrap());
        }
        let input = stream::iter([append_of(round * 10 + 9, 10)]);
        let answers: Vec<_> = client.session(input).await.unwrap().collect().await;
        assert_eq!(answers.len(), 1);
        let last = answers[0].as_ref().unwrap().as_ref().unwrap();
        assert_eq!(last.unwrap().index, round * 10 + 9);
        pipes.down.store(true, Ordering::SeqCst);
    }
}

#[tokio::test]
async fn a_connection_that_broke_idle_is_opened_again() {
    let (handler, ..) = handler(2, CLUSTER, true);
    let pipes = Pipes::to(&handler);
    let (mut client, _) = client(&pipes);
    for round in 1..=3u64 {
        // The three numbers are the bytes of the preamble, the handshake frame and one append. The
        // pipe passes these bytes and closes 20 ms later, while the connection is idle.
        *pipes.cut_after.lock() = Some(8 + 55 + 103);
        let input = stream::iter([append_of(round, 10)]);
        let answers: Vec<_> = client.session(input).await.unwrap().collect().await;
        assert!(matches!(&answers[..], [Ok(Ok(_))]), "{answers:?}");
        tokio::time::sleep(Duration::from_millis(60)).await;
    }
}

/// The append client may pause before its next request, so that more entries share that request. It
/// pauses only after a small request with entries that are already committed. So a pause delays
/// neither the quorum nor a peer that is far behind.
#[tokio::test(start_paused = true)]
async fn only_small_requests_to_a_peer_behind_the_commit_cause_a_pause() {
    for (index, bytes, pauses) in [(4, 10, false), (5, 10, true), (5, 100_000, false)] {
        let (handler, ..) = handler(2, CLUSTER, true);
        let (mut client, _) = client(&Pipes::to(&handler));
        let leader_commit = Some(raft_log_id(LogId { term: 1, index }));
        let requests = [5, 6].map(|at| AppendRequest { leader_commit, ..append_of(at, bytes) });
        let answers = client.session(stream::iter(requests)).await.unwrap();
        let begun = tokio::time::Instant::now();
        assert_eq!(answers.count().await, 2);
        assert_eq!(!begun.elapsed().is_zero(), pauses, "committed {index}, {bytes} bytes");
    }
}

#[tokio::test(start_paused = true)]
async fn the_commit_of_a_write_after_an_idle_time_is_reported_at_once() {
    for (quiet, lingers) in [(0, true), (10, false)] {
        let (handler, ..) = handler(2, CLUSTER, true);
        let (mut client, _) = client(&Pipes::to(&handler));
        let report = AppendRequest { entries: Vec::new(), ..append_of(6, 10) };
        let requests = stream::iter([append_of(5, 10), report]).chain(stream::pending());
        let answers = client.session(requests).await.unwrap();
        tokio::time::sleep(Duration::from_millis(quiet)).await;
        let begun = tokio::time::Instant::now();
        assert_eq!(answers.take(2).count().await, 2);
        assert_eq!(!begun.elapsed().is_zero(), lingers, "after {quiet} ms");
    }
}

/// Both followers lack committed entries, so the append client of each could pause. Only one client
/// may: the next write needs the other follower for its quorum.
#[tokio::test(start_paused = true)]
async fn only_one_peer_pauses_at_a_time() {
    let shared = Arc::<Pauses>::default();
    let pauses = async || {
        let (handler, ..) = handler(2, CLUSTER, true);
        let (mut client, _) = client_with(&Pipes::to(&handler), shared.clone());
        let leader_commit = Some(raft_log_id(LogId { term: 1, index: 5 }));
        let requests = [5, 6].map(|at| AppendRequest { leader_commit, ..append_of(at, 10) });
        let begun = tokio::time::Instant::now();
        client.session(stream::iter(requests)).await.unwrap().count().await;
        !begun.elapsed().is_zero()
    };
    let (one, other) = tokio::join!(pauses(), pauses());
    assert_ne!(one, other);
}

/// A member loses its log and gets a snapshot. The leader's old stream of appends looks for purged
/// entries, and sends only empty requests. It must end, or the member would never catch up.
#[tokio::test(start_paused = true)]
async fn a_session_ends_when_its_entries_are_purged() {
    let (handler, ..) = handler(2, CLUSTER, true);
    let (mut client, _) = client(&Pipes::to(&handler));
    let leader_commit = Some(raft_log_id(LogId { term: 1, index: 90 }));
    let empty = AppendRequest { entries: Vec::new(), leader_commit, ..append_of(5, 0) };
    let answers = client.session(stream::iter([empty]).chain(stream::pending())).await.unwrap();
    assert_eq!(tokio::time::timeout(Duration::from_secs(60), answers.count()).await, Ok(1));
}

/// A large append to a distant peer takes seconds. A new connection would only start it again.
#[tokio::test(start_paused = true)]
async fn a_large_append_gets_more_time() {
    for (bytes, seconds) in [(10, 3), (1 << 20, 19)] {
        let (handler, fake_raft, _) = handler(2, CLUSTER, true);
        *fake_raft.held.lock() = Some(Vec::new());
        let (mut client, _) = client(&Pipes::to(&handler));
        let begun = tokio::time::Instant::now();
        let answers = client.session(stream::iter([append_of(5, bytes)])).await.unwrap();
        assert!(matches!(answers.collect::<Vec<_>>().await[..], [Err(_)]));
        assert_eq!(begun.elapsed().as_secs(), seconds);
    }
}

#[tokio::test]
async fn a_conflict_ends_the_session() {
    let (handler, fake_raft, _) = handler(2, CLUSTER, true);
    *fake_raft.held.lock() = Some(Vec::new());
    let pipes = Pipes::to(&handler);
    let (mut client, _) = client(&pipes);
    let input = stream::iter((5..=6).map(|index| append_of(index, 10)));
    let mut answers = Box::pin(client.session(input).await.unwrap());
    let cut = Duration::from_millis(5);
    assert!(tokio::time::timeout(cut, answers.next()).await.is_err());
    let tell = fake_raft.held.lock().as_mut().unwrap().remove(0);
    tell.send(AppendAnswer::Conflict).unwrap();
    assert!(answers.next().await.unwrap().unwrap().is_err());
    assert!(answers.next().await.is_none());
}

#[tokio::test(start_paused = true)]
async fn an_unresponsive_peer_is_given_up() {
    let (handler, fake_raft, _) = handler(2, CLUSTER, true);
    *fake_raft.held.lock() = Some(Vec::new());
    let pipes = Pipes::to(&handler);
    let (mut client, _) = client(&pipes);
    let started = tokio::time::Instant::now();
    let mut answers = Box::pin(client.session(stream::iter([append_of(1, 10)])).await.unwrap());
    assert!(answers.next().await.unwrap().is_err());
    let waited = started.elapsed();
    assert!((Duration::from_secs(3)..Duration::from_secs(5)).contains(&waited), "{waited:?}");
}
