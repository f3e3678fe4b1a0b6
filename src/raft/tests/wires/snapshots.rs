//! Transfers of snapshots, also over connections that break.

use super::*;

/// Snapshot source that computes each page from its database and page number.
struct Source {
    databases: Vec<DatabaseOffer>,
    reads: AtomicU64,
}

fn page(database: DatabaseId, number: u32, page_bytes: u32) -> Vec<u8> {
    let mut state = database.wrapping_mul(31).wrapping_add(u64::from(number));
    (0..page_bytes)
        .map(|byte| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            // Every second byte is zero, so that the page is partly compressible.
            if byte % 2 == 0 { (state >> 33) as u8 } else { 0 }
        })
        .collect()
}

impl Source {
    fn page_bytes(&self, database: DatabaseId) -> u32 {
        self.databases.iter().find(|offer| offer.id == database).unwrap().page_bytes
    }
}

impl SnapshotSource for Source {
    fn databases(&self) -> Vec<DatabaseOffer> {
        self.databases.clone()
    }

    fn hashes(&self, database: DatabaseId, pages: PageRange) -> io::Result<Vec<PageHash>> {
        let size = self.page_bytes(database);
        let numbers = pages.first..pages.first + pages.count;
        Ok(numbers.map(|number| hash(number, &page(database, number, size))).collect())
    }

    fn read(&self, database: DatabaseId, pages: PageRange, out: &mut Vec<u8>) -> io::Result<()> {
        self.reads.fetch_add(u64::from(pages.count), Ordering::SeqCst);
        let size = self.page_bytes(database);
        let numbers = pages.first..pages.first + pages.count;
        numbers.for_each(|number| out.extend(page(database, number, size)));
        Ok(())
    }
}

fn source(about: &'static [u8]) -> Arc<Source> {
    let offer = |id, page_bytes, page_count| DatabaseOffer {
        id,
        page_bytes,
        page_count,
        description: Bytes::from_static(about),
    };
    let databases = vec![offer(3, 1024, 9001), offer(4, 65_536, 40), offer(9, 512, 0)];
    Arc::new(Source { databases, reads: AtomicU64::new(0) })
}

async fn transfer(pipes: &Arc<Pipes>, source: &Arc<Source>) -> Result<RaftVote, String> {
    let dialer: Arc<dyn Dial> = pipes.clone();
    let identity = LocalIdentity::new(1, CLUSTER);
    let dial = connect(&dialer, &identity, 2, "pipe", Channel::Snapshot);
    let mut connection: PeerConnection = dial.await.map_err(|error| error.to_string())?;
    let vote = raft_vote(Vote { term: 5, node: 1, committed: true });
    let meta = SnapshotMeta {
        last_log_id: Some(raft_log_id(LogId { term: 5, index: 99 })),
        ..Default::default()
    };
    let source = source.clone();
    let sent = transfer::send(&mut connection, 1, &vote, meta, source, Executor::Threads).await;
    sent.map_err(|error| error.to_string())
}

#[tokio::test]
async fn a_snapshot_goes_over_and_goes_on_after_a_cut() {
    let (handler, fake_raft, hooks) = handler(2, CLUSTER, true);
    let pipes = Pipes::to(&handler);
    let source = source(b"about");
    *pipes.cut_after.lock() = Some(3 << 20);
    assert!(transfer(&pipes, &source).await.is_err(), "cut in the middle");
    assert!(fake_raft.installed.lock().is_none());
    let first = hooks.received.load(Ordering::SeqCst);
    assert!((1000..9041).contains(&first), "{first}");

    let vote = transfer(&pipes, &source).await.unwrap();
    assert_eq!(vote.leader_id.term, 5);
    let received = hooks.received.load(Ordering::SeqCst);
    // Only pages that were in flight when the connection broke may come twice.
    assert!(received <= 9041 + 8 * 1024, "{received}");
    assert!(received < 9041 + first, "{received}");
    let mut expected = Vec::new();
    for database in &source.databases {
        for number in 1..=database.page_count {
            expected.extend(page(database.id, number, database.page_bytes));
        }
    }
    assert!(fake_raft.installed.lock().take().unwrap() == expected);

    // A follower that has all pages gets none.
    let before = source.reads.load(Ordering::SeqCst);
    transfer(&pipes, &source).await.unwrap();
    assert_eq!(source.reads.load(Ordering::SeqCst), before);
    assert!(fake_raft.installed.lock().take().unwrap() == expected);
}

#[tokio::test]
async fn a_receiver_that_refuses_says_why() {
    let (handler, ..) = handler(2, CLUSTER, true);
    let error = transfer(&Pipes::to(&handler), &source(b"refuse me")).await.unwrap_err();
    assert!(error.contains("this disk is too small"), "{error}");
}

/// The receiver's last answer is lost. If the quorum needs that member, all writes wait until the
/// leader times out.
#[tokio::test(start_paused = true)]
async fn an_unresponsive_receiver_of_a_snapshot_is_given_up_soon() {
    let (near, _unresponsive) = tokio::io::duplex(1 << 20);
    let mut connection = PeerConnection::new(Box::new(near));
    let (vote, meta) = (append_of(1, 0).vote, SnapshotMeta::default());
    let sent = transfer::send(&mut connection, 1, &vote, meta, source(b""), Executor::Inline);
    assert!(matches!(tokio::time::timeout(Duration::from_secs(20), sent).await, Ok(Err(_))));
}
