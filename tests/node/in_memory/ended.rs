//! Answers of a session after the node has ended its transaction.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use quire::internal::member::QueryAnswer;
use quire::internal::member::{Failure, Member, Session};
use quire::internal::sqlite::{Cancel, Columns, Delivery, RowSink, SqlError, ValueRef};
use quire_base::DatabaseName;
use quire_client::wire::{FrameDecoder, Handshake, Params, Request, Response, code};
use quire_fake_disk::FakeDisk;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::sleep;

use super::{exec, integers, session};
use crate::trio::{Trio, address, until};

async fn assert_ended(session: &mut Session, sql: &str) {
    let told = exec(session, sql).await.unwrap_err().to_string();
    assert!(told.starts_with("the transaction was rolled back because"), "{sql}: {told}");
}

struct Slices;

impl RowSink for Slices {
    fn begin(&mut self, delivery: Delivery) -> bool {
        delivery != Delivery::OneMessage
    }

    fn columns(&mut self, _: Columns<'_>) -> Result<(), SqlError> {
        Ok(())
    }

    fn row(&mut self, _: &[ValueRef<'_>]) -> Result<(), SqlError> {
        Ok(())
    }

    fn is_full(&self) -> bool {
        true
    }
}

/// A query reads its rows in slices, the disk fails, and SQLite rolls the transaction back. The
/// session must notice the rollback, and not commit the next INSERT as a transaction of its own.
#[tokio::test(start_paused = true)]
async fn a_query_in_slices_ends_its_transaction() {
    let disk = FakeDisk::unrecorded();
    let mut alone = Trio::on([(1, disk.clone())].into());
    alone.run(1).await;
    alone.leader().await;
    let client = alone.client();
    let tables = "CREATE TABLE t(id INTEGER PRIMARY KEY); CREATE TABLE large(x); \
        INSERT INTO large SELECT randomblob(3000) FROM generate_series(1, 2000)";
    client.database("shop").execute_batch(tables).await.unwrap();
    client.checkpoint("shop").await.unwrap();
    let mut session = session(alone.member(1));
    exec(&mut session, "BEGIN; INSERT INTO t VALUES(1)").await.unwrap();
    let (cancel, all) = (Cancel::default(), "SELECT x FROM large");
    let mut answer = session.query(all, vec![], &cancel, Slices).await;
    assert!(matches!(answer, Ok(QueryAnswer::More(_))), "it is read in slices");
    (0..1000).for_each(|more| disk.fail_read(disk.reads() + more));
    while let Ok(QueryAnswer::More(sink)) = answer {
        answer = session.next_rows(&cancel, sink).await;
    }
    assert!(answer.is_err(), "the disk has failed");
    disk.heal();
    assert_ended(&mut session, "INSERT INTO t VALUES(2)").await;
    assert_ended(&mut session, "COMMIT").await;
    exec(&mut session, "INSERT INTO t VALUES(4)").await.unwrap();
    assert_eq!(integers(&client, "SELECT id FROM t").await, [4]);
    alone.stop_all().await;
}

/// On a busy node, a PRAGMA may run on a thread for queries. The session must notice its setting
/// there too, or the next client would get the connection with it.
#[tokio::test(start_paused = true)]
async fn a_setting_stays_with_its_session() {
    let mut alone = Trio::on([(1, FakeDisk::unrecorded())].into());
    alone.run(1).await;
    alone.leader().await;
    alone.client().database("shop").execute_batch("CREATE TABLE t(n)").await.unwrap();
    let (mut setter, mut other) = (session(alone.member(1)), session(alone.member(1)));
    setter.query("PRAGMA query_only = 1", vec![], &Cancel::default(), Slices).await.unwrap();
    let write = "BEGIN; INSERT INTO t VALUES(1); COMMIT";
    exec(&mut other, write).await.unwrap();
    assert!(exec(&mut setter, write).await.is_err(), "the setting is lost");
    drop(setter);
    exec(&mut other, write).await.unwrap();
    alone.stop_all().await;
}

fn session_of(member: &Arc<Member>, database: &str) -> Session {
    let name = DatabaseName::new(database).unwrap();
    Session::new(member.clone(), member.find_database(&name).unwrap())
}

/// Makes the leader rewind, by writing to the database `third` while the leader has no lease. Then
/// waits until the leader opens its write slots again in the same term.
async fn rewind_in_term(trio: &Trio, member: &Arc<Member>) {
    let term = trio.without_a_lease(member.id()).await;
    let mut refused = session_of(member, "third");
    let told = exec(&mut refused, "INSERT INTO t VALUES(1)").await;
    assert!(matches!(told, Err(Failure::NotLeader)), "{told:?}");
    trio.net.heal();
    let opened = until("the slots to open", || member.leadership().open_term).await;
    assert_eq!(opened, term, "in the same term");
    // Waits until the followers have renewed the lease.
    sleep(Duration::from_secs(1)).await;
}

/// The leader rewinds while transactions are open, and then accepts writes again in the same term.
/// A ROLLBACK must succeed, even as a session's first statement after the rewind.
#[tokio::test(start_paused = true)]
async fn a_rewind_ends_transactions_in_the_same_term() {
    let trio = Trio::start().await;
    let client = trio.client();
    for database in ["shop", "other", "third"] {
        let table = "CREATE TABLE t(id INTEGER PRIMARY KEY)";
        client.database(database).execute(table, vec![]).await.unwrap();
    }
    let member = trio.member(trio.leader().await).clone();
    for (begin, end) in [("BEGIN", "ROLLBACK"), ("BEGIN", "COMMIT"), ("SAVEPOINT a", "RELEASE a")] {
        let (mut first, mut late) = (session(&member), session_of(&member, "other"));
        for session in [&mut first, &mut late] {
            exec(session, begin).await.unwrap();
            exec(session, "SELECT 1 FROM t WHERE id < 0").await.unwrap();
        }
        exec(&mut first, "INSERT INTO t VALUES(1)").await.unwrap();
        rewind_in_term(&trio, &member).await;
        // `late` tries to continue its transaction. `first` only ends its transaction.
        assert_ended(&mut late, "INSERT INTO t VALUES(2)").await;
        assert_ended(&mut late, "INSERT INTO t VALUES(3)").await;
        for session in [&mut first, &mut late] {
            match end {
                "ROLLBACK" => drop(exec(session, end).await.unwrap()),
                _ => assert_ended(session, end).await,
            }
            exec(session, "INSERT INTO t VALUES(4); DELETE FROM t").await.unwrap();
        }
    }
    assert_eq!(integers(&client, "SELECT count(*) FROM t").await, [0]);
    trio.stop_all().await;
}

/// Go's `database/sql` reuses a connection after a COMMIT, even if the COMMIT failed. If the failed
/// transaction stayed open, later writes would run inside it. They would be acknowledged but never
/// committed.
#[tokio::test(start_paused = true)]
async fn a_commit_that_fails_ends_the_transaction() {
    let mut alone = Trio::on([(1, FakeDisk::unrecorded())].into());
    alone.run(1).await;
    alone.leader().await;
    let client = alone.client();
    let tables = "CREATE TABLE t(id INTEGER PRIMARY KEY); \
        CREATE TABLE c(t REFERENCES t DEFERRABLE INITIALLY DEFERRED)";
    client.database("shop").execute_batch(tables).await.unwrap();
    let scripts: [&[&str]; 4] = [
        &["BEGIN", "INSERT INTO c VALUES(7)", "COMMIT"],
        &["SAVEPOINT a; INSERT INTO c VALUES(7)", "END"],
        &["BEGIN; INSERT INTO c VALUES(7); COMMIT"],
        // This script fails before its COMMIT.
        &["BEGIN; INSERT INTO t VALUES(-1); INSERT INTO t VALUES(-1); COMMIT"],
    ];
    let mut session = session(alone.member(1));
    for (id, script) in (1..).zip(scripts) {
        let (last, before) = script.split_last().unwrap();
        for sql in before {
            exec(&mut session, sql).await.unwrap();
        }
        exec(&mut session, last).await.unwrap_err();
        exec(&mut session, &format!("INSERT INTO t VALUES({id})")).await.unwrap();
        assert_eq!(integers(&client, "SELECT max(id) FROM t").await, [id], "{script:?}");
    }
    // A script without a COMMIT leaves its transaction open, also after an error.
    exec(&mut session, "BEGIN; INSERT INTO t VALUES(5); INSERT INTO t VALUES(5)")
        .await
        .unwrap_err();
    exec(&mut session, "COMMIT").await.unwrap();
    assert_eq!(integers(&client, "SELECT id FROM t").await, [1, 2, 3, 4, 5]);
    assert_eq!(integers(&client, "SELECT count(*) FROM c").await, [0]);
    alone.stop_all().await;
}

struct Bare {
    stream: DuplexStream,
    decoder: FrameDecoder,
}

impl Bare {
    async fn ask(&mut self, request: &Request) -> Response {
        let mut out = BytesMut::new();
        request.encode(&mut out).unwrap();
        self.stream.write_all(&out).await.unwrap();
        loop {
            if let Some(frame) = self.decoder.next_frame().unwrap() {
                return Response::decode(&frame).unwrap();
            }
            self.stream.read_buf(self.decoder.space()).await.unwrap();
        }
    }

    async fn exec(&mut self, sql: &str) -> Option<u64> {
        let (sql, params) = (sql.into(), Params::new([]));
        match self.ask(&Request::ExecSql { database: 0, sql, params }).await {
            Response::Failure { code, .. } => Some(code),
            _ => None,
        }
    }
}

/// A client sends a whole transaction before it reads answers, and BEGIN fails with "not leader".
/// The node then accepts writes again in the same term. It must not commit the remaining statements
/// one by one.
#[tokio::test(start_paused = true)]
async fn what_follows_not_leader_is_refused_until_the_database_is_opened_again() {
    let trio = Trio::start().await;
    let client = trio.client();
    client.database("shop").execute("CREATE TABLE t(id)", vec![]).await.unwrap();
    let leader = trio.leader().await;
    let stream = trio.net.connect(None, &address(leader)).unwrap();
    let mut bare = Bare { stream, decoder: FrameDecoder::new(1 << 20) };
    bare.stream.write_all(&Handshake::Current.bytes()).await.unwrap();
    let open = || Request::Open { name: "shop".into(), flags: 0, vfs: "".into() };
    assert_eq!(bare.ask(&open()).await, Response::Db { id: 0 });
    let term = trio.without_a_lease(leader).await;
    assert_eq!(bare.exec("BEGIN IMMEDIATE").await, Some(code::NOT_LEADER));
    trio.net.heal();
    let opened = until("the slots to open", || trio.member(leader).leadership().open_term).await;
    assert_eq!(opened, term, "in the same term");
    for sql in ["INSERT INTO t VALUES(1)", "INSERT INTO t VALUES(2)", "COMMIT"] {
        assert_eq!(bare.exec(sql).await, Some(code::NOTFOUND), "{sql}");
    }
    assert_eq!(bare.ask(&open()).await, Response::Db { id: 0 });
    assert_eq!(bare.exec("INSERT INTO t VALUES(3)").await, None);
    assert_eq!(integers(&client, "SELECT id FROM t").await, [3]);
    trio.stop_all().await;
}

/// A rewind drops a session's temp triggers and pragmas. The session's next writes must fail, and
/// not run without them.
#[tokio::test(start_paused = true)]
async fn a_session_that_lost_its_temp_trigger_writes_nothing() {
    let trio = Trio::start().await;
    let client = trio.client();
    for database in ["shop", "third"] {
        client.database(database).execute("CREATE TABLE t(id)", ()).await.unwrap();
    }
    let member = trio.member(trio.leader().await).clone();
    let mut guarded = session(&member);
    let trigger = "CREATE TEMP TRIGGER no BEFORE INSERT ON t BEGIN SELECT RAISE(ABORT, 'no'); END";
    exec(&mut guarded, trigger).await.unwrap();
    rewind_in_term(&trio, &member).await;
    for _ in 0..2 {
        exec(&mut guarded, "INSERT INTO t VALUES(1)").await.unwrap_err();
    }
    assert_eq!(integers(&client, "SELECT count(*) FROM t").await, [0]);
    trio.stop_all().await;
}

/// A script commits a row, and the leader loses its quorum before the script's next write. After
/// "not leader", the client would send the script again and write the row twice.
#[tokio::test(start_paused = true)]
async fn a_script_that_has_committed_is_never_called_not_executed() {
    let trio = Trio::start().await;
    let client = trio.client();
    client.database("shop").execute("CREATE TABLE t(id)", ()).await.unwrap();
    let member = trio.member(trio.leader().await).clone();
    let mut session = session(&member);
    let sql = "INSERT INTO t VALUES(1); SELECT 1 WHERE 0; INSERT INTO t VALUES(2)";
    let mut script = Box::pin(exec(&mut session, sql));
    assert!(futures::poll!(&mut script).is_pending());
    while integers(&client, "SELECT count(*) FROM t").await != [1] {
        // Sleeping lets the paused clock advance: it advances only while all tasks wait.
        sleep(Duration::from_millis(1)).await;
    }
    trio.without_a_lease(member.id()).await;
    let told = script.await;
    assert!(matches!(told, Err(Failure::LeadershipLost)), "{told:?}");
    trio.net.heal();
    trio.stop_all().await;
}
