//! Who may connect, and who may send which request.

use super::*;

#[tokio::test]
async fn who_is_not_admitted_hears_why() {
    for (node, cluster, to, why) in
        [(2, CLUSTER + 1, 2, "another cluster"), (3, CLUSTER, 2, "this is node 3"), (2, 0, 2, "")]
    {
        let (handler, ..) = handler(node, cluster, true);
        let dialer: Arc<dyn Dial> = Pipes::to(&handler);
        let identity = member_knowing(2, Role::Spare);
        match connect(&dialer, &identity, to, "pipe", Channel::Append).await {
            Ok(_) => {
                assert_eq!(why, "");
                assert_eq!(handler.identity.cluster(), CLUSTER, "it has joined");
            }
            Err(error) => assert!(!why.is_empty() && error.to_string().contains(why), "{error}"),
        }
    }
    let (outsider, ..) = handler(2, 0, true);
    let dialer: Arc<dyn Dial> = Pipes::to(&outsider);
    let non_member = LocalIdentity::new(1, CLUSTER + 5);
    non_member.set_members(&[listed(2, Role::Spare)]);
    let refused = connect(&dialer, &non_member, 2, "pipe", Channel::Append).await;
    assert!(refused.err().unwrap().to_string().contains("not asked to join"));
}

fn listed(id: u64, role: Role) -> MemberInfo {
    MemberInfo { id, address: "pipe".to_owned(), role }
}

fn member_knowing(id: u64, role: Role) -> Arc<LocalIdentity> {
    let identity = LocalIdentity::new(1, CLUSTER);
    identity.set_members(&[listed(id, role)]);
    identity
}

/// A voter that loses its data and returns with the same id must not vote a second time. So a
/// connection for votes and other requests never makes a node join; one for appends or snapshots
/// does. A node that is listed as a voter never joins this way.
#[tokio::test]
async fn a_node_without_a_cluster_neither_votes_nor_joins_as_a_voter() {
    let (handler, fake_raft, _) = handler(2, 0, true);
    let pipes = Pipes::to(&handler);
    let dialer: Arc<dyn Dial> = pipes.clone();
    let voter = member_knowing(2, Role::Voter);
    for channel in [Channel::Append, Channel::Requests, Channel::Snapshot] {
        let refused = connect(&dialer, &voter, 2, "pipe", channel).await.err().unwrap();
        assert!(refused.to_string().contains("node 2 has voted in this cluster"), "{refused}");
    }
    let ignorant = LocalIdentity::new(1, CLUSTER);
    for channel in [Channel::Append, Channel::Snapshot] {
        let refused = connect(&dialer, &ignorant, 2, "pipe", channel).await.err().unwrap();
        assert!(refused.to_string().contains("not listed as a member yet"), "{refused}");
    }
    let limit = Duration::from_secs(5);
    let vote = VoteRequest::new(raft_vote(Vote { term: 1, node: 1, committed: false }), None);
    for known in [ignorant, member_knowing(2, Role::Standby)] {
        let client = CallClient::new(pipes.clone(), known, 2, "pipe".to_owned());
        for request in [PeerRequest::Vote(vote.clone()), PeerRequest::PreVote(vote.clone())] {
            let refused = client.ask(request, limit).await;
            assert!(matches!(refused, Err(CallError::Refused(_))), "{refused:?}");
        }
        let call = PeerRequest::Call { kind: 1, body: Bytes::new() };
        assert!(client.ask(call, limit).await.is_ok(), "it is asked who it is");
    }
    assert_eq!(handler.identity.cluster(), 0, "a call made it join");
    let spare = member_knowing(2, Role::Spare);
    assert!(connect(&dialer, &spare, 2, "pipe", Channel::Append).await.is_ok());
    assert_eq!(handler.identity.cluster(), CLUSTER);
    assert!(connect(&dialer, &voter, 2, "pipe", Channel::Requests).await.is_ok(), "it votes now");
    assert!(fake_raft.handed.lock().is_empty());
}

fn calls(pipes: &Arc<Pipes>) -> CallClient {
    let identity = LocalIdentity::new(1, CLUSTER);
    // No call gets less time than a lease.
    identity.set_lease(Duration::from_millis(1));
    CallClient::new(pipes.clone(), identity, 2, "pipe".to_owned())
}

#[tokio::test(start_paused = true)]
async fn calls_overtake_each_other() {
    let (handler, ..) = handler(2, CLUSTER, true);
    let pipes = Pipes::to(&handler);
    let client = calls(&pipes);
    let limit = Duration::from_secs(5);
    let ask = |ms: u8, len: usize| {
        let body = Bytes::from(vec![ms; len]);
        client.ask(PeerRequest::Call { kind: ms, body }, limit)
    };
    let slow = ask(200, 60_000);
    let quick = async {
        for _ in 0..50 {
            assert_eq!(ask(1, 10).await.unwrap(), vec![1; 10]);
        }
    };
    tokio::select! {
        biased;
        _ = slow => panic!("the slow one came first"),
        () = quick => {}
    }
    let refused = ask(0, 0).await.unwrap_err();
    assert!(matches!(refused, CallError::Refused(why) if why.reason == "not for node 1"));
    let body = Bytes::new();
    let late = client.ask(PeerRequest::Call { kind: 200, body }, Duration::from_millis(20)).await;
    assert!(matches!(late, Err(CallError::TimedOut)));
}

#[tokio::test]
async fn an_unreachable_peer_is_said_to_be_so_and_tried_again() {
    let (handler, ..) = handler(2, CLUSTER, true);
    let pipes = Pipes::to(&handler);
    pipes.down.store(true, Ordering::SeqCst);
    let client = calls(&pipes);
    let call = || PeerRequest::Call { kind: 1, body: Bytes::new() };
    let limit = Duration::from_secs(5);
    let error = client.ask(call(), limit).await.unwrap_err();
    assert!(matches!(error, CallError::Unreachable(_)), "{error}");
    pipes.down.store(false, Ordering::SeqCst);
    client.ask(call(), limit).await.unwrap();
}

#[tokio::test]
async fn a_restarted_node_takes_no_part_in_elections() {
    let vote = raft_vote(Vote { term: 1, node: 1, committed: false });
    for (fresh, granted) in [(true, true), (false, false)] {
        let (handler, ..) = handler(2, CLUSTER, fresh);
        let client = calls(&Pipes::to(&handler));
        for request in [
            PeerRequest::Vote(VoteRequest::new(vote, None)),
            PeerRequest::PreVote(VoteRequest::new(vote, None)),
            PeerRequest::Transfer(TransferRequest::new(vote, 2, None)),
        ] {
            let answer = client.ask(request, Duration::from_secs(5)).await;
            assert_eq!(answer.is_ok(), granted, "{answer:?}");
        }
    }
}

/// Any computer may reach the port. A vote in the highest possible term would make every node exit.
#[tokio::test]
async fn non_members_ask_for_no_votes_and_no_term_comes_from_nowhere() {
    let ask = |term| {
        let vote = raft_vote(Vote { term, node: 1, committed: false });
        PeerRequest::Vote(VoteRequest::new(vote, None))
    };
    let limit = Duration::from_secs(5);
    let (handler, ..) = handler(2, CLUSTER, true);
    let pipes = Pipes::to(&handler);
    let non_member = CallClient::new(pipes.clone(), LocalIdentity::new(9, 0), 2, "pipe".to_owned());
    let answer = non_member.ask(ask(1), limit).await;
    assert!(matches!(answer, Err(CallError::Lost)), "{answer:?}");

    let log = Log::open(Arc::new(FakeDisk::unrecorded()), Executor::Threads, LogOptions::default());
    let log = log.unwrap();
    let (tell, receiver) = oneshot::channel();
    let vote = Vote { term: 5, node: 1, committed: true };
    log.save_vote(vote, Box::new(move |saved| drop(tell.send(saved))));
    receiver.await.unwrap().unwrap();
    handler.identity.high_water_marks().set_log(log);
    let member = calls(&pipes);
    assert!(member.ask(ask(1000), limit).await.is_ok());
    let refused = member.ask(ask(u64::MAX), limit).await;
    assert!(
        matches!(&refused, Err(CallError::Refused(why)) if why.reason.contains("refused term")),
        "{refused:?}"
    );
    let mut append = append_of(1, 10);
    append.vote = raft_vote(Vote { term: u64::MAX, node: 1, committed: true });
    let (mut client, _) = client(&pipes);
    let mut answers = Box::pin(client.session(stream::iter([append])).await.unwrap());
    assert!(answers.next().await.unwrap().is_err());
}

#[tokio::test]
async fn a_restarted_node_asks_for_no_vote() {
    let vote = VoteRequest::new(raft_vote(Vote { term: 1, node: 1, committed: false }), None);
    let (handler, ..) = handler(2, CLUSTER, true);
    for (fresh, asked) in [(true, true), (false, false)] {
        let lease = LeaseGuard::at_start(Env::real().clock, &RaftTimeouts::default(), fresh);
        let identity = LocalIdentity::new(1, CLUSTER);
        let dialer = Pipes::to(&handler);
        let mut network = Network::new(dialer, identity, Arc::new(lease), Executor::Threads);
        let peer = Peer::spare("pipe");
        let mut client = network.new_client(2, &peer).await;
        let option = RPCOption::new(Duration::from_secs(5));
        assert_eq!(client.vote(vote.clone(), option.clone()).await.is_ok(), asked);
        assert_eq!(client.pre_vote(vote.clone(), option).await.is_ok(), asked);
    }
}
