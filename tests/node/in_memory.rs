//! Tests of three whole nodes on one thread, with fake disks, network and clock: see [`trio`].
//!
//! A test can let the leader's lease expire. That leader refuses proposals, but stays the leader of
//! its term.
//!
//! Nodes with their own threads are in [`embedded`], many databases in [`many`].

mod embedded;
mod ended;
mod failover;
mod holders;
mod imports;
mod many;
mod quiet;
mod recovery;
mod round_trips;
mod statistics;

use std::sync::Arc;
use std::time::Duration;

use crate::common;
use crate::trio::{Net, Trio, address, shop, until};
use bytes::BytesMut;
use futures::FutureExt;
use quire::internal::member::{Failure, Member, Session};
use quire::internal::raft::{CommandOutcome, IfBusy, WriteFailure, command};
use quire::internal::sqlite::{
    Cancel, Connection, ConnectionOptions, DatabaseView, ExecSummary, TempSpace,
};
use quire_base::{NodeId, ReadLevel, RequestId, Role};
use quire_client::wire::{FrameDecoder, Handshake, Header, Request, Response, Text, Value};
use quire_client::{Client, DriverError};
use quire_fake_disk::FakeDisk;
use quire_store::pages::{PagesError, Resolution, Store};
use rusqlite::ffi;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::sleep;

async fn integers(client: &Client, sql: &str) -> Vec<i64> {
    client.database("shop").query_as(sql, ()).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_cluster_lives_on_one_thread() {
    let mut trio = Trio::start().await;
    let client = trio.client();
    let shop = client.database("shop");
    shop.execute("CREATE TABLE t(id INTEGER PRIMARY KEY, x)", vec![]).await.unwrap();
    for id in 0..20 {
        shop.execute("INSERT INTO t VALUES(?, randomblob(500))", vec![Value::Integer(id)])
            .await
            .unwrap();
    }
    let mut transaction = shop.begin().await.unwrap();
    transaction.execute("INSERT INTO t(id) VALUES(20)", vec![]).await.unwrap();
    let seen = transaction.query("SELECT count(*) FROM t", vec![]).await.unwrap().rows;
    assert_eq!(seen, [[Value::Integer(21)]]);
    transaction.commit().await.unwrap();
    client.checkpoint("shop").await.unwrap();
    let absent = client.checkpoint("nowhere").await;
    assert!(matches!(absent, Err(DriverError::Sqlite { code: 1002, .. })), "{absent:?}");
    trio.agree().await;

    // Leadership moves to another node, and the stopped node returns with its old disk.
    let first = trio.leader().await;
    trio.stop(first).await;
    shop.execute("INSERT INTO t(id) VALUES(21)", vec![]).await.unwrap();
    assert_ne!(trio.leader().await, first);
    trio.run(first).await;
    trio.agree().await;

    // The leader loses its connections, and another node takes over.
    let second = trio.leader().await;
    trio.net.cut(&address(second));
    let third = until("another leader", || {
        let others = trio.nodes.keys().filter(|id| **id != second);
        others.copied().find(|id| trio.member(*id).leading_term().is_ok())
    })
    .await;
    client.at(&address(third)).unwrap();
    shop.execute("INSERT INTO t(id) VALUES(22)", vec![]).await.unwrap();
    trio.net.heal();
    trio.agree().await;
    assert_eq!(integers(&client, "SELECT count(*) FROM t").await, [23]);
    trio.stop_all().await;
}

/// A member can be elected while it loses its vote, and then finishes that change itself. If it led
/// on, the cluster would stay one voter short.
#[tokio::test(start_paused = true)]
async fn a_leader_that_has_lost_its_vote_hands_over() {
    let trio = Trio::start().await;
    trio.client().database("shop").execute("CREATE TABLE t(x)", vec![]).await.unwrap();
    let old = trio.leader().await;
    trio.member(old).core().assign(old, Role::Spare, IfBusy::Wait).await.unwrap();

    let leads = |id: &NodeId| *id != old && trio.member(*id).leading_term().is_ok();
    let new = trio.member(until("another leader", || (1..=3).find(leads)).await);
    let all_vote = || new.leadership().members.iter().all(|it| it.votes()).then_some(());
    until("three voters", all_vote).await;
    trio.client().database("shop").execute("INSERT INTO t VALUES(1)", vec![]).await.unwrap();
}

/// A new node can reach only an old leader, which was cut off before the node joined. The old
/// leader does not know the node, but must not answer that it was removed. That answer makes a node
/// stop serving, so only a leader with a quorum may give it.
#[tokio::test(start_paused = true)]
async fn a_leader_without_a_quorum_removes_no_member() {
    let mut trio = Trio::start().await;
    trio.client().database("shop").execute("CREATE TABLE t(x)", vec![]).await.unwrap();
    let old = trio.leader().await;
    trio.net.cut(&address(old));
    let others: Vec<NodeId> = (1..=3).filter(|id| *id != old).collect();
    until("another leader", || {
        others.iter().find(|id| trio.member(**id).leading_term().is_ok()).copied()
    })
    .await;
    trio.disks.insert(4, FakeDisk::new());
    trio.run(4).await;
    let listed = || {
        let mut members = trio.member(4).leadership().members.into_iter();
        members.find(|member| member.id == 4)
    };
    until("node 4 to be a member", listed).await;
    until("node 4 to have the database", || trio.member(4).catalog().by_name(&shop())).await;

    // For a minute, node 4 reaches only the old leader, and asks it for the list of members.
    trio.net.heal();
    others.iter().for_each(|id| trio.net.cut(&address(*id)));
    assert!(trio.member(old).leading_term().is_ok(), "the old leader no longer leads");
    sleep(Duration::from_secs(60)).await;
    assert!(!trio.member(4).is_removed(), "node 4 was removed without a quorum");

    // Now a leader with a quorum really removes node 4, and node 4 must learn of its removal.
    trio.net.heal();
    let members = trio.nodes.values().map(|node| node.member().clone()).collect::<Vec<_>>();
    let remove = async || {
        for member in members.iter().filter(|member| member.leading_term().is_ok()) {
            if member.remove_member(4).await.is_ok() {
                return true;
            }
        }
        false
    };
    while !remove().await {
        sleep(Duration::from_millis(100)).await;
    }
    until("node 4 to be told", || trio.member(4).is_removed().then_some(())).await;
    trio.stop_all().await;
}

async fn insert(member: &Arc<Member>, id: i64) -> Result<ExecSummary, Failure> {
    let database = member.find_database(&shop()).unwrap();
    let mut session = Session::new(member.clone(), database);
    session.exec(&format!("INSERT INTO t VALUES({id})"), vec![], &Cancel::default()).await
}

/// The leader's lease has expired, so openraft refuses its writes, although the node is still the
/// leader. The leader drops its pending versions and closes the write slots. The slots open again
/// when a quorum confirms the leadership in the same term.
#[tokio::test(start_paused = true)]
async fn proposals_refused_by_a_leader_that_stays_leader() {
    let trio = Trio::start().await;
    let client = trio.client();
    let setup = "CREATE TABLE t(id INTEGER PRIMARY KEY); INSERT INTO t VALUES(1)";
    client.database("shop").execute_batch(setup).await.unwrap();
    let leader = trio.leader().await;
    let member = trio.member(leader).clone();
    let term = trio.without_a_lease(leader).await;

    let (one, two, three) =
        tokio::join!(insert(&member, 2), insert(&member, 3), insert(&member, 4));
    for outcome in [one, two, three] {
        assert!(matches!(outcome, Err(Failure::NotLeader)), "{outcome:?}");
    }
    sleep(Duration::from_secs(5)).await;
    assert!(member.core().view().leads, "it still leads");
    assert_eq!(member.core().view().term, term);
    assert_eq!(member.leadership().open_term, None, "writes are open without a confirmation");
    assert!(matches!(insert(&member, 5).await, Err(Failure::NotLeader)));

    trio.net.heal();
    let opened = until("the slots to open", || member.leadership().open_term).await;
    assert_eq!(opened, term, "in the same term");
    insert(&member, 6).await.unwrap();
    assert_eq!(integers(&client, "SELECT id FROM t").await, [1, 6]);
    trio.agree().await;
    trio.stop_all().await;
}

/// Raft refuses the first of three deltas, and then appends the other two. These two build on the
/// first delta, so the fence refuses them and the leader rewinds. The write slot must then stay
/// closed until a quorum confirms the leadership again.
#[tokio::test(start_paused = true)]
async fn the_first_of_three_proposals_is_refused_and_the_others_are_appended() {
    let trio = Trio::start().await;
    let client = trio.client();
    let setup = "CREATE TABLE t(id INTEGER PRIMARY KEY); INSERT INTO t VALUES(1)";
    client.database("shop").execute_batch(setup).await.unwrap();
    let leader = trio.leader().await;
    let member = trio.member(leader).clone();
    let store = trio.store(leader);
    let epoch = store.epoch();
    let term = trio.without_a_lease(leader).await;

    // This connection does not wake the member's proposer task, so the test can propose each delta
    // itself.
    let writer = bare_writer(store.clone());
    common::run(
        &writer,
        "INSERT INTO t VALUES(2); INSERT INTO t VALUES(3); INSERT INTO t VALUES(4)",
    );
    let [one, two, three] = [0; 3].map(|_| store.take_outgoing().unwrap());
    // A transaction reads the three pending versions. Its answer waits until they are applied or
    // dropped.
    let database = member.find_database(&shop()).unwrap();
    let mut session = Session::new(member.clone(), database);
    session.set_level(ReadLevel::Local);
    let reading = tokio::spawn(async move {
        session.exec("BEGIN", vec![], &Cancel::default()).await?;
        let collected = common::Collected::default();
        let sql = "SELECT count(*) FROM t";
        session.query(sql, vec![], &Cancel::default(), collected).await.map(drop)
    });

    let core = member.core().clone();
    let propose = |delta: &quire_store::pages::OutgoingDelta, term| {
        let (core, command) = (core.clone(), command::deltas(std::slice::from_ref(&delta.bytes)));
        async move { core.write(command, term).await?.applied().await }
    };
    // A wrong term is refused at once, while the leader still takes writes.
    assert_eq!(propose(&one, term + 1).await, Err(WriteFailure::NotAppended));
    trio.net.heal();
    until("the lease to be there again", || {
        core.quorum_age(term).filter(|age| *age < Duration::from_millis(400))
    })
    .await;
    assert_eq!(store.epoch(), epoch, "the store was rewound too early");
    // Cuts the leader off when the slots close, so that no quorum can open them again.
    let (mut leadership, net) = (member.watch_leadership(), trio.net.clone());
    let closing = tokio::spawn(async move {
        leadership.wait_for(|now| now.open_term.is_none()).await.unwrap();
        net.cut(&address(leader));
    });
    let (two, three) = (propose(&two, term), propose(&three, term));
    let appended = tokio::spawn(async move { tokio::join!(two, three) });
    closing.await.unwrap();

    // No answer contains a dropped version, and a connection that saw one is never used again.
    for published in writer.take_published() {
        let told = published.waiting.resolved().now_or_never();
        assert!(matches!(told, Some(Resolution::Dropped { .. })), "{told:?}");
    }
    let answer = reading.await.unwrap();
    assert!(matches!(answer, Err(Failure::NotLeader | Failure::LeadershipLost)), "{answer:?}");
    assert_eq!(common::fails(&writer, "SELECT 1").primary(), ffi::SQLITE_IOERR);
    assert_eq!(store.head(), store.applied());
    // The slot stays closed without a quorum's confirmation, although this node leads.
    sleep(Duration::from_secs(5)).await;
    assert!(core.view().leads);
    assert_eq!(member.leadership().open_term, None);

    trio.net.heal();
    let outcomes = appended.await.unwrap();
    assert_eq!(outcomes, (Ok(vec![CommandOutcome::Refused]), Ok(vec![CommandOutcome::Refused])));
    assert_eq!(until("the slots to open", || member.leadership().open_term).await, term);
    assert!(store.epoch() > epoch);
    insert(&member, 5).await.unwrap();
    assert_eq!(integers(&client, "SELECT id FROM t").await, [1, 5]);
    trio.agree().await;
    trio.stop_all().await;
}

/// Creates the table `t`. Returns the leader, and a connection that writes to the leader's head.
/// The connection does not wake the proposer task, so its versions stay pending.
async fn ahead(trio: &Trio) -> (Arc<Member>, Connection) {
    let setup = "CREATE TABLE t(id INTEGER PRIMARY KEY); INSERT INTO t VALUES(1)";
    trio.client().database("shop").execute_batch(setup).await.unwrap();
    let leader = trio.leader().await;
    let writer = bare_writer(trio.store(leader));
    (trio.member(leader).clone(), writer)
}

/// Before a leader hands over its leadership, it pauses writes and waits for the pending ones. An
/// open transaction must not commit after the pause. The leader would not wait for it, so its
/// client would never learn the outcome.
#[tokio::test(start_paused = true)]
async fn nothing_is_published_once_leadership_is_on_its_way_to_another() {
    let trio = Trio::start().await;
    let (member, writer) = ahead(&trio).await;
    common::run(&writer, "BEGIN IMMEDIATE; INSERT INTO t VALUES(2)");
    member.pause_writes().await;
    let error = common::fails(&writer, "COMMIT");
    assert!(matches!(error.cause.as_deref(), Some(PagesError::NotLeader)), "{error:?}");
    assert!(trio.store(member.id()).take_outgoing().is_none());
    trio.stop_all().await;
}

fn session(member: &Arc<Member>) -> Session {
    Session::new(member.clone(), member.find_database(&shop()).unwrap())
}

async fn exec(session: &mut Session, sql: &str) -> Result<ExecSummary, Failure> {
    session.exec(sql, vec![], &Cancel::default()).await
}

/// A BEGIN waits for the write slot of a leader that has just lost its quorum. The BEGIN must fail,
/// whether the transaction that holds the slot commits or rolls back.
#[tokio::test(start_paused = true)]
async fn a_waiting_transaction_begins_only_with_a_quorum() {
    for end in ["COMMIT", "ROLLBACK"] {
        let trio = Trio::start().await;
        let (member, _) = ahead(&trio).await;
        let (mut first, mut second) = (session(&member), session(&member));
        for (has_quorum, end) in [(true, end), (false, end)] {
            exec(&mut first, "BEGIN IMMEDIATE; INSERT INTO t DEFAULT VALUES").await.unwrap();
            if !has_quorum {
                trio.net.cut(&address(member.id()));
            }
            let waiting = exec(&mut second, "BEGIN IMMEDIATE; ROLLBACK");
            let (begun, _) = tokio::join!(waiting, exec(&mut first, end));
            assert_eq!(begun.is_ok(), has_quorum, "after {end}: {begun:?}");
        }
        trio.stop_all().await;
    }
}

/// One connection creates a table, and that version stays pending. Another session prepares a query
/// of the table within a transaction. The prepare must not return the table's columns yet, because
/// a loss of leadership could still drop the table.
#[tokio::test(start_paused = true)]
async fn prepare_within_a_transaction_waits_for_what_it_tells() {
    let trio = Trio::start().await;
    let (member, writer) = ahead(&trio).await;
    let store = writer.link().store().clone();
    let mut reading = session(&member);
    exec(&mut reading, "BEGIN").await.unwrap();
    common::run(&writer, "CREATE TABLE mine(a, b, c)");
    let mut preparing = Box::pin(reading.describe("SELECT * FROM mine WHERE a = ?"));
    let early = tokio::time::timeout(Duration::from_millis(50), &mut preparing).await;
    assert!(early.is_err(), "told before it was applied");
    store.rewind();
    let told = preparing.await;
    assert!(matches!(told, Err(Failure::NotLeader)), "{told:?}");
    assert!(!reading.in_transaction(), "what it has seen is gone");
    trio.stop_all().await;
}

/// Like the previous test, but the second prepare finds the table in the connection's cached
/// schema, so SQLite does not read the file. That answer also depends on the pending version.
#[tokio::test(start_paused = true)]
async fn prepare_from_a_schema_that_was_read_before_waits_too() {
    let trio = Trio::start().await;
    let (member, writer) = ahead(&trio).await;
    let mut own = session(&member);
    exec(&mut own, "CREATE TEMP TABLE kept(a)").await.unwrap();
    common::run(&writer, "CREATE TABLE mine(a, b, c)");
    for attempt in 1..=2 {
        let told = own.describe("SELECT * FROM mine").await;
        assert!(matches!(told, Err(Failure::NotLeader)), "attempt {attempt}: {told:?}");
    }
    trio.stop_all().await;
}

/// A script rolls back a transaction with a request id, and begins a second transaction. If the
/// second were committed under that id, a retry of the first would be skipped as already executed.
#[tokio::test(start_paused = true)]
async fn the_id_of_a_transaction_ends_with_it() {
    let trio = Trio::start().await;
    let (member, writer) = ahead(&trio).await;
    drop(writer);
    let mut session = session(&member);
    for (number, rest) in [
        "INSERT INTO t VALUES(10); ROLLBACK; BEGIN; INSERT INTO t VALUES(11); COMMIT",
        "INSERT INTO t VALUES(20); ROLLBACK; SAVEPOINT s; INSERT INTO t VALUES(21); COMMIT",
    ]
    .into_iter()
    .enumerate()
    {
        let id = RequestId([number as u8; 16]);
        session.set_request(id, Duration::ZERO);
        exec(&mut session, "BEGIN IMMEDIATE").await.unwrap();
        exec(&mut session, rest).await.unwrap();
        session.set_request(id, Duration::from_secs(1));
        exec(&mut session, "BEGIN IMMEDIATE").await.unwrap();
        exec(&mut session, "ROLLBACK").await.unwrap();
    }
    assert_eq!(integers(&trio.client(), "SELECT id FROM t").await, [1, 11, 21]);
    trio.stop_all().await;
}

/// The table of a retried statement may have been dropped meanwhile. A prepare would then fail,
/// although the first attempt has succeeded.
#[tokio::test(start_paused = true)]
async fn a_repeat_is_looked_for_before_it_is_prepared() {
    let trio = Trio::start().await;
    let (member, writer) = ahead(&trio).await;
    drop(writer);
    let sql = "WITH n(i) AS (VALUES(5)) INSERT INTO gone SELECT i FROM n";
    let (mut shared, mut own) = (session(&member), session(&member));
    exec(&mut shared, "CREATE TABLE gone(a)").await.unwrap();
    exec(&mut own, "CREATE TEMP TABLE kept(a)").await.unwrap();
    shared.set_request(RequestId([7; 16]), Duration::ZERO);
    let first = exec(&mut shared, sql).await.unwrap();
    exec(&mut shared, "DROP TABLE gone").await.unwrap();
    // These queries make both connections read the schema again, and push the old prepared
    // statement out of their caches.
    for n in 0..100 {
        for session in [&mut shared, &mut own] {
            exec(session, &format!("SELECT {n} FROM t WHERE id < 0")).await.unwrap();
        }
    }
    for session in [&mut shared, &mut own] {
        session.set_request(RequestId([7; 16]), Duration::from_secs(1));
        let again = exec(session, sql).await.unwrap();
        assert_eq!(again.last_insert_rowid, first.last_insert_rowid);
        session.set_request(RequestId([8; 16]), Duration::ZERO);
        let error = exec(session, sql).await.unwrap_err();
        assert_eq!(error.to_string(), "no such table: gone");
    }
    trio.stop_all().await;
}

/// The disk fails while a node starts, so Raft stops. The task that waits until the log is applied
/// must not retry without a pause, which would keep a processor busy.
#[test]
fn a_start_that_meets_a_failing_disk_comes_to_rest() {
    let (done, ended) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build().unwrap();
        runtime.block_on(async {
            let disk = FakeDisk::new();
            let on = |disk: &FakeDisk| Trio::on([(1, disk.clone())].into());
            let mut alone = on(&disk);
            alone.run(1).await;
            alone.leader().await;
            alone.client().database("shop").execute("CREATE TABLE t(x)", vec![]).await.unwrap();
            alone.stop_all().await;
            let mut stopped = 0;
            for n in 0..30 {
                let disk = disk.after_cut(u64::MAX, 1);
                disk.fail_from(disk.calls() + n, quire_fake_disk::DiskFault::Io);
                let mut alone = on(&disk);
                if alone.try_run(1).await.is_ok() {
                    sleep(Duration::from_secs(5)).await;
                    let fatal = alone.member(1).wait_fatal().now_or_never();
                    stopped += usize::from(fatal.is_some());
                }
            }
            assert!(stopped > 0, "the disk was good for long enough");
        });
        done.send(()).unwrap();
    });
    let ended = ended.recv_timeout(Duration::from_secs(60));
    assert!(ended.is_ok(), "the start did not end within 60 s, or its thread panicked");
}

/// A new connection opens a copy that is known to be damaged. With SQLite's error "database disk
/// image is malformed", the client would not ask another member.
#[tokio::test(start_paused = true)]
async fn a_new_connection_to_a_damaged_copy_says_that_it_is_damaged() {
    let mut alone = Trio::on([(1, FakeDisk::new())].into());
    alone.run(1).await;
    alone.leader().await;
    let client = alone.client();
    client.database("shop").execute("CREATE TABLE t(x)", vec![]).await.unwrap();
    alone.store(1).set_damaged("page 7 does not match its hash".to_owned());
    let options = ConnectionOptions {
        view: DatabaseView::Applied,
        shared: true,
        transaction_bytes_max: 1 << 20,
        cache_kib: 100,
        space: TempSpace::new(Arc::new(FakeDisk::unrecorded()), 1 << 20),
        time_limit: None,
        requests: Arc::default(),
    };
    let error = Connection::open(alone.store(1), &options).err().unwrap();
    let failure = Failure::from(error);
    assert!(matches!(&failure, Failure::Damaged(what) if what.contains("page 7")), "{failure:?}");
    alone.stop_all().await;
}

/// The test restores an old checkpoint record, after the log entries that follow that record were
/// purged. The refusal to start must name the cause, which openraft's own message does not.
#[tokio::test(start_paused = true)]
async fn a_checkpoint_record_of_before_what_the_log_holds_is_refused_in_plain_words() {
    let disk = FakeDisk::new();
    let mut alone = Trio::on([(1, disk.clone())].into());
    alone.run(1).await;
    alone.leader().await;
    let shop = alone.client().database("shop");
    shop.execute("CREATE TABLE t(x)", vec![]).await.unwrap();
    alone.member(1).checkpoint().await.unwrap();
    let earlier = disk.bytes("checkpoint").unwrap();
    shop.execute("INSERT INTO t VALUES(1)", vec![]).await.unwrap();
    let covered = alone.member(1).checkpoint().await.unwrap().unwrap();
    // Gives Raft time to learn of the checkpoint before the purge.
    sleep(Duration::from_secs(1)).await;
    alone.member(1).core().purge(covered).await;
    sleep(Duration::from_secs(1)).await;
    alone.stop(1).await;
    for path in ["checkpoint", "checkpoint.copy"] {
        quire_disk::replace(&disk, path, &earlier).unwrap();
    }
    let refused = alone.try_run(1).await.unwrap_err().to_string();
    for part in
        ["the log begins after entry", "the checkpoint record covers", "join the cluster again"]
    {
        assert!(refused.contains(part), "{refused}");
    }
}

/// Every member has found damage in its copy of one database. They must still campaign, or the
/// other databases would lose their leader too.
#[tokio::test(start_paused = true)]
async fn a_database_that_is_damaged_everywhere_does_not_keep_the_others_from_being_served() {
    let mut trio = Trio::start().await;
    let client = trio.client();
    for name in ["shop", "till"] {
        client.database(name).execute("CREATE TABLE t(x)", vec![]).await.unwrap();
    }
    trio.agree().await;
    for id in 1..=3 {
        trio.member(id).checkpoint().await.unwrap();
        // Damages the same page on each node, so that no member has a good copy for a repair.
        trio.disks[&id].flip("databases/shop.db", 4096 + 100, &[1]).unwrap();
        assert!(trio.store(id).verify().is_err());
    }
    until("all to have stood down", || {
        (1..=3).all(|id| trio.member(id).has_damaged_copy()).then_some(())
    })
    .await;
    let leader = trio.leader().await;
    trio.stop(leader).await;
    client.database("till").execute("INSERT INTO t VALUES(1)", vec![]).await.unwrap();
    // The new leader still treats the page as damaged.
    let leader = trio.leader().await;
    assert!(trio.member(leader).has_damaged_copy());
    let refused = trio.store(leader).verify().unwrap_err().to_string();
    assert!(refused.contains("damaged"), "{refused}");
    trio.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn what_to_do_about_a_damaged_checkpoint_record_is_said() {
    let disk = FakeDisk::new();
    let mut alone = Trio::on([(1, disk.clone())].into());
    alone.run(1).await;
    alone.leader().await;
    let shop = alone.client().database("shop");
    shop.execute("CREATE TABLE t(x)", vec![]).await.unwrap();
    alone.member(1).checkpoint().await.unwrap();
    alone.stop(1).await;
    let paths = ["checkpoint", "checkpoint.copy"];
    paths.iter().for_each(|path| disk.flip(path, 20, &[1]).unwrap());
    let refused = alone.try_run(1).await.unwrap_err();
    assert!(refused.is_configuration(), "{refused}");
    let refused = refused.to_string();
    for part in [
        "the data directory is damaged: the checkpoint record does not match its checksum",
        "in a cluster of one, keep the directory",
        "otherwise remove this member from the cluster",
        "join the cluster again",
    ] {
        assert!(refused.contains(part), "{refused}");
    }
    disk.flip(paths[1], 20, &[1]).unwrap();
    alone.run(1).await;
    alone.stop_all().await;
}

/// Opens a database and sends a request of 64 MiB without its last MiB. Waits until the node closes
/// the connection. Returns the error that the node sent, if any.
async fn send_unfinished(net: Arc<Net>, to: String) -> Option<(u64, String)> {
    let mut stream = net.connect(None, &to).unwrap();
    let mut out = BytesMut::from(&Handshake::Current.bytes()[..]);
    let open = Request::Open { name: "shop".into(), flags: 0, vfs: Text::default() };
    open.encode(&mut out).unwrap();
    out.extend(Header { words: (64 << 17) - 1, kind: 8, schema: 0 }.to_bytes());
    stream.write_all(&out).await.unwrap();
    let mib = vec![0; 1 << 20];
    for _ in 0..63 {
        if stream.write_all(&mib).await.is_err() {
            break;
        }
    }
    let mut decoder = FrameDecoder::new(1 << 20);
    while stream.read_buf(decoder.space()).await.unwrap() > 0 {}
    let opened = Response::decode(&decoder.next_frame().unwrap().unwrap()).unwrap();
    assert!(matches!(opened, Response::Db { .. }), "{opened:?}");
    match Response::decode(&decoder.next_frame().unwrap()?).unwrap() {
        Response::Failure { code, message } => Some((code, message.to_string())),
        other => panic!("{other:?}"),
    }
}

/// The 24 unfinished requests of 64 MiB would hold 1.5 GB until their clients disconnect.
#[tokio::test(start_paused = true)]
#[ignore = "long"]
async fn unfinished_requests_release_their_memory() {
    const MEMORY: u64 = 256 << 20;
    const SLACK: u64 = 16 << 20;
    let mut trio = Trio::on((1..=3).map(|id| (id, FakeDisk::new())).collect());
    trio.configure = |config| config.limits.memory = Some(MEMORY);
    for id in 1..=3 {
        trio.run(id).await;
    }
    trio.all_vote().await;
    let client = trio.client();
    let shop = client.database("shop");
    shop.execute("CREATE TABLE t(id INTEGER PRIMARY KEY)", vec![]).await.unwrap();
    let leader = trio.leader().await;
    let memory = trio.member(leader).memory().clone();
    let send = || tokio::spawn(send_unfinished(trio.net.clone(), address(leader)));
    let greedy: Vec<_> = (0..24).map(|_| send()).collect();
    let (mut used_bytes, mut rows) = (0, 0);
    while !greedy.iter().all(|task| task.is_finished()) {
        used_bytes = used_bytes.max(memory.used_bytes());
        shop.execute("INSERT INTO t DEFAULT VALUES", vec![]).await.unwrap();
        rows += 1;
        sleep(Duration::from_millis(100)).await;
    }
    assert!(used_bytes > MEMORY / 4, "they had {used_bytes} bytes at most");
    assert!(used_bytes <= MEMORY / 4 * 3 + SLACK, "they had {used_bytes} bytes");
    let mut told = 0;
    for task in greedy {
        if let Some((code, text)) = task.await.unwrap() {
            assert!(code == 7 && text.contains("limits.memory"), "{code}: {text}");
            told += 1;
        }
    }
    assert!(told > 0, "no client got an error");
    assert!(memory.used_bytes() <= SLACK, "{} bytes are left", memory.used_bytes());
    assert_eq!(integers(&client, "SELECT count(*) FROM t").await, [rows]);
    trio.stop_all().await;
}

/// Opens a connection that writes directly to the store, without a session. The member is not told
/// of these writes.
fn bare_writer(store: Arc<Store>) -> Connection {
    let options = ConnectionOptions {
        view: DatabaseView::Head,
        shared: false,
        transaction_bytes_max: 1 << 20,
        cache_kib: 100,
        space: TempSpace::new(Arc::new(FakeDisk::unrecorded()), 1 << 20),
        time_limit: None,
        requests: Arc::default(),
    };
    let writer = Connection::open(store, &options).unwrap();
    writer.link().allow_write(true);
    writer
}

/// A follower's copy has a version that the log never had. The follower must not silently
/// acknowledge later entries that it cannot apply.
#[tokio::test(start_paused = true)]
async fn a_copy_with_another_history_is_found_and_repaired() {
    let trio = Trio::start().await;
    let shop = trio.client().database("shop");
    shop.execute("CREATE TABLE t(x)", ()).await.unwrap();
    trio.agree().await;
    let store = trio.store(trio.leader().await % 3 + 1);
    store.open_slot(77);
    common::run(&bare_writer(store.clone()), "INSERT INTO t VALUES('only here')");
    common::apply(&store, &store.take_outgoing().unwrap(), store.log_position().index);

    shop.execute("INSERT INTO t VALUES('everywhere')", ()).await.unwrap();
    trio.agree().await;
    assert!(store.damage().unwrap().contains("it differs from the leader's copy"));
    trio.stop_all().await;
}

/// A client creates a database and reads it on a follower at once. The follower may not have
/// applied the entry yet, but must not answer a linearizable read with "no database".
#[tokio::test(start_paused = true)]
async fn a_follower_knows_a_database_that_was_just_created() {
    let trio = Trio::start().await;
    let client = trio.client();
    for (id, node) in &trio.nodes {
        let name = format!("new{id}");
        client.database(&name).execute("CREATE TABLE t(x)", ()).await.unwrap();
        let there = client.at(node.address()).unwrap().database(&name);
        there.query("SELECT * FROM t", ()).await.unwrap();
        // A dump from this node must also contain the last acknowledged write.
        client.database(&name).execute("CREATE TABLE u(x)", ()).await.unwrap();
        let dump = client.at(node.address()).unwrap().dump(&name).await.unwrap();
        assert_eq!(dump.bytes(), 3 * 4096);
    }
    trio.stop_all().await;
}
