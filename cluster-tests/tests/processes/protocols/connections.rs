//! The cost of connections that are idle, short-lived, leaked, refused, or never send a request.
//! Also how an operator lists and ends sessions.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::BytesMut;
use cluster_tests::chaos::hostile;
use cluster_tests::raw::{Raw, RawResponse, exec_sql, open, query_sql};
use cluster_tests::{Cluster, Options, wait_for};
use quire::internal::raft::connection::PeerConnection;
use quire::internal::raft::frames::{Channel, Hello, ListedRole, PREAMBLE, VERSION};
use quire::internal::raft::high_water::HighWaterMark;
use quire::internal::raft::messages::{
    PeerQuestion, PeerRequest, decode_answer, decode_request, encode_request,
};
use quire_client::DriverError;
use quire_client::wire::{Handshake, Params, Request, Response};
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit, setrlimit};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

const IDLE: usize = 1000;
const IDLE_BYTES_MAX: u64 = 100 << 20;

const COMING_AND_GOING: usize = 10_000;
const AT_A_TIME: usize = 100;

/// Limit of the node's memory growth after many clients have connected and left. Some growth is
/// normal, because of the allocator's caches and checkpoints.
const LEFT_BYTES_MAX: u64 = 16 << 20;

/// Raises this process's limit of open files, because the test needs a socket for each connection.
fn raise_file_limit() -> Result<()> {
    let limit = getrlimit(Resource::Nofile);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?)
}

fn sql(query: bool, text: &str) -> Request {
    let (database, sql, params) = (0, text.into(), Params::new([]));
    if query {
        Request::QuerySql { database, sql, params }
    } else {
        Request::ExecSql { database, sql, params }
    }
}

/// Opens a client that has prepared a statement, as real clients do before they idle.
async fn client(address: String) -> Result<Raw> {
    let mut raw = Raw::open(&address, "idle").await?;
    raw.ask(&Request::Client { id: 0 }).await?;
    ensure!(raw.ask(&sql(true, "SELECT count(*) FROM t")).await?.integer() == Some(1));
    let prepare = Request::Prepare { database: 0, sql: "SELECT n FROM t".into(), tail: false };
    let prepared = raw.ask(&prepare).await?;
    ensure!(matches!(prepared, RawResponse::Message(Response::Stmt { .. })), "{prepared:?}");
    Ok(raw)
}

async fn clients(address: &str, count: usize) -> Result<Vec<Raw>> {
    let mut all = Vec::new();
    while all.len() < count {
        let now = AT_A_TIME.min(count - all.len());
        let begun: Vec<_> = (0..now).map(|_| tokio::spawn(client(address.to_owned()))).collect();
        for task in begun {
            all.push(task.await??);
        }
    }
    Ok(all)
}

fn open_files(cluster: &Cluster) -> Result<usize> {
    let pid = cluster.pid(1).context("a node that runs")?;
    Ok(std::fs::read_dir(format!("/proc/{pid}/fd"))?.count())
}

/// Slow readers, long statements and unfinished frames all come at once. None of them may block the
/// leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn hostile_clients_do_not_harm_others() -> Result<()> {
    raise_file_limit()?;
    let plan = hostile::Plan {
        // For 1,000 slow readers, run `cluster-tests soak --rung hostile`.
        slow_readers: 520,
        long_steps: 12,
        unfinished_frames: 5,
        lasting: Duration::from_secs(60),
        compare: false,
    };
    println!("{:?}", hostile::run(plan).await?);
    Ok(())
}

/// A long statement must not run on a thread that serves sockets, where it would block all clients.
#[tokio::test]
#[ignore = "long"]
async fn a_long_step_keeps_no_other_client_waiting() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let address = cluster.address(1);
    let mut other = Raw::open(address, "shop").await?;
    let mut step = hostile::long_step(address).await?;
    for _ in 0..3 {
        // One slow statement for each CPU core. Each statement has a new SQL text. The node would
        // recognize a repeated text as slow, and would not run it on a thread that serves sockets.
        let mut steps = Vec::new();
        for _ in 0..std::thread::available_parallelism()?.get() {
            step = format!("SELECT abs(({step}))");
            steps.push((Raw::open(address, "shop").await?, step.clone()));
        }
        let stepping = steps.iter_mut().map(async |(raw, step)| raw.integer(step).await);
        let stepping = futures::future::try_join_all(stepping);
        tokio::pin!(stepping);
        let mut answers = 0;
        loop {
            tokio::select! {
                biased;
                done = &mut stepping => break assert!(done?.iter().all(|found| *found == 0)),
                answer = other.integer("SELECT 7") => answers += i64::from(answer? == 7),
            }
        }
        ensure!(answers >= 5, "{answers} answers while one step took its time");
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long"]
async fn idle_connections_are_cheap_and_closed_ones_leave_nothing() -> Result<()> {
    raise_file_limit()?;
    let options = Options::new(1).set("limits.connections_per_address", "1024");
    let cluster = Cluster::start_with(options).await?;
    let address = cluster.address(1).to_owned();
    let mut first = Raw::open(&address, "idle").await?;
    first.ask(&sql(false, "CREATE TABLE t(n); INSERT INTO t VALUES (1)")).await?;
    // Allows 16 more open files, because the log and the databases may open new ones.
    let files = open_files(&cluster)? + 16;
    // Warms the node up before the measurement, because the first clients make it allocate memory
    // that it keeps.
    drop(clients(&address, AT_A_TIME).await?);
    let closed = async |files: usize| {
        wait_for("the node to close what its clients closed", async || {
            Ok((open_files(&cluster)? <= files).then_some(()))
        })
        .await
    };
    closed(files).await?;

    let before = cluster.memory_bytes(1, "RssAnon")?;
    let idle = clients(&address, IDLE).await?;
    ensure!(open_files(&cluster)? >= IDLE);
    let cost = cluster.memory_bytes(1, "RssAnon")?.saturating_sub(before);
    println!("{IDLE} idle clients: {} KiB", cost >> 10);
    ensure!(cost < IDLE_BYTES_MAX, "{IDLE} idle clients cost {cost} bytes");
    drop(idle);
    closed(files).await?;

    let before = cluster.memory_bytes(1, "RssAnon")?;
    for _ in 0..COMING_AND_GOING / AT_A_TIME {
        drop(clients(&address, AT_A_TIME).await?);
    }
    closed(files).await?;
    let left = cluster.memory_bytes(1, "RssAnon")?.saturating_sub(before);
    println!("{COMING_AND_GOING} that came and went: {} KiB", left >> 10);
    ensure!(left < LEFT_BYTES_MAX, "{COMING_AND_GOING} connections left {left} bytes");
    // All slots are free again.
    drop(clients(&address, IDLE).await?);
    first.ask(&Request::Leader).await?;
    Ok(())
}

/// Opens a database on a new connection. Returns the answer and the open connection.
async fn leak(address: &str) -> Result<(Raw, RawResponse)> {
    let mut raw = Raw::connect(address).await?;
    let said = raw.ask(&open("leaked")).await?;
    Ok((raw, said))
}

fn answers_an_operator(cluster: &Cluster, id: usize) -> Result<()> {
    for command in [&["health"][..], &["cluster", "list"]] {
        let output = cluster.quire_at(id, command)?;
        ensure!(output.status.success(), "{command:?}: {output:?}");
    }
    Ok(())
}

/// A program that leaks connections gets an error before it has used all slots for sockets.
/// Members and health checks must still connect, or a healthy leader would be restarted.
#[tokio::test]
async fn leaked_connections_shut_out_their_own_program_alone() -> Result<()> {
    const LEAKED: usize = 1100;
    const SLOTS: usize = 768;
    raise_file_limit()?;
    let mut cluster = Cluster::start(1).await?;
    let address = cluster.address(1).to_owned();
    let files = open_files(&cluster)? + 16;
    let mut leaked = Vec::new();
    for count in 0..LEAKED {
        let (mut raw, said) = leak(&address).await?;
        if count < SLOTS {
            ensure!(matches!(said, RawResponse::Message(Response::Db { .. })), "{count}: {said:?}");
        } else {
            let (code, text) = said.failure().with_context(|| format!("{count} was let in"))?;
            ensure!(code == 14 && text.contains("limits.connections_per_address"), "{text}");
            ensure!(raw.is_closed().await?);
        }
        leaked.push(raw);
    }
    let lines = cluster.log(1).lines().filter(|line| line.contains("per_address")).count();
    ensure!(lines <= 2, "{lines} lines in the log");

    answers_an_operator(&cluster, 1)?;
    // The client returns the error at once, without a retry.
    let refused = cluster.client()?.database("leaked").execute("SELECT 1", vec![]).await;
    ensure!(matches!(refused, Err(DriverError::Sqlite { code: 14, .. })), "{refused:?}");
    let mut other = Raw::connect_from(Ipv4Addr::new(127, 0, 0, 2), &address).await?;
    let opened = other.ask(&open("other")).await?;
    ensure!(matches!(opened, RawResponse::Message(Response::Db { .. })), "{opened:?}");
    other.run("CREATE TABLE t(n); INSERT INTO t VALUES (1)").await?;
    let new = cluster.grow()?;
    cluster.wait_for_roles("VS").await?;
    answers_an_operator(&cluster, new)?;

    drop(leaked);
    wait_for("slots for new clients", async || {
        let (_, said) = leak(&address).await?;
        Ok((open_files(&cluster)? <= files + 16 && said.failure().is_none()).then_some(()))
    })
    .await
}

/// Connects with the members' protocol, as a node that is in no cluster yet. Only exchanges the
/// greetings (`Hello`), and sends no request.
async fn stranger(address: &str, high_water_mark: HighWaterMark) -> Result<PeerConnection> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(&PREAMBLE).await?;
    let mut connection = PeerConnection::new(Box::new(stream));
    let (channel, standing) = (Channel::Requests as u8, ListedRole::Unknown);
    let hello = Hello {
        version: VERSION,
        cluster: 0,
        from: 99,
        to: 0,
        channel,
        listed_role: standing,
        mark: high_water_mark,
    };
    connection.send(hello.encode()).await?;
    connection.expect().await?;
    Ok(connection)
}

/// A stranger must not make a node believe that its log is behind its high-water mark, which
/// would keep it recovering. Nor does a stranger get the cluster's id, or answers in the members'
/// protocol. `a_stranger_gets_no_vote` tests vote requests.
#[tokio::test]
async fn a_stranger_is_not_believed_and_learns_no_cluster_id() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let call = async |question: PeerQuestion, body: &'static [u8]| {
        let high_water_mark = HighWaterMark { term: u64::MAX, entries: u64::MAX };
        let mut connection = stranger(cluster.address(1), high_water_mark).await?;
        connection.send(encode_request(0, &PeerRequest::of(question, body.into()))).await?;
        anyhow::Ok(decode_answer(connection.expect().await?.1)?.1?)
    };
    // The first byte (2) says that the node is in a cluster. The next eight bytes are the cluster's
    // id, which the node replaces with 0 for a caller that is no member.
    assert_eq!(call(PeerQuestion::Found, &[0; 17]).await?[..9], [2, 0, 0, 0, 0, 0, 0, 0, 0]);
    for question in [PeerQuestion::Describe, PeerQuestion::ReadIndex] {
        ensure!(call(question, b"").await.is_err(), "{question:?} was answered");
    }
    cluster.raw("shop").await?.run("CREATE TABLE t(n)").await?;
    ensure!(!cluster.log(1).contains("was idle"), "{}", cluster.log(1));
    answers_an_operator(&cluster, 1)
}

/// A stranger asks for a vote in the highest possible term. A node that stored that term would exit
/// at each start.
#[tokio::test]
async fn a_stranger_gets_no_vote() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    // Fields of the vote request: request id, type, term, candidate, the flag "committed" (0), the
    // flag "has a last entry" (1), that entry's term and index, and the flag for a leadership
    // transfer.
    let (most, id) = (u64::MAX.to_le_bytes(), 99u64.to_le_bytes());
    let body = [&id[..], &[1], &most, &id, &[0], &[1], &id, &id, &[1]].concat();
    let (_, vote) = decode_request(body.into())?;
    let mut connection = stranger(cluster.address(1), HighWaterMark::default()).await?;
    connection.send(encode_request(0, &vote)).await?;
    let answer = connection.expect().await;
    cluster.kill(1)?;
    cluster.restart(1)?;
    cluster.wait_for_leader().await?;
    ensure!(answer.is_err(), "the stranger got an answer");
    Ok(())
}

/// The node must be able to close a socket while it sends an answer there. Otherwise clients that
/// never read their dumps would take all slots from health checks and members.
#[tokio::test]
#[ignore = "long"]
async fn unread_dumps_shut_out_no_operator() -> Result<()> {
    raise_file_limit()?;
    let cluster = Cluster::start_with(Options::new(1).set("limits.connections", "8")).await?;
    let fill = "CREATE TABLE t(b); INSERT INTO t VALUES(zeroblob(10000000))";
    cluster.raw("shop").await?.run(fill).await?;
    let mut request = BytesMut::from(&Handshake::Current.bytes()[..]);
    Request::Dump { name: "shop".into() }.encode(&mut request)?;
    let mut unread = Vec::new();
    for _ in 0..8 + quire_base::limits::SOCKETS_SPARE {
        let socket = TcpSocket::new_v4()?;
        socket.set_recv_buffer_size(4096)?;
        let mut stream = socket.connect(cluster.address(1).parse()?).await?;
        stream.write_all(&request).await?;
        stream.read_u64().await?;
        unread.push(stream);
    }
    ensure!(Raw::connect(cluster.address(1)).await?.ask(&Request::Leader).await.is_ok());
    answers_an_operator(&cluster, 1)
}

/// If they stayed open, the node would have no file descriptor left for its log.
#[tokio::test]
async fn idle_connections_are_closed() -> Result<()> {
    const CLIENTS: usize = 8;
    const SPARE: usize = quire_base::limits::SOCKETS_SPARE;
    raise_file_limit()?;
    let options = Options::new(1).set("limits.connections", &CLIENTS.to_string());
    let cluster = Cluster::start_with(options.set("timeouts.frame", "1s")).await?;
    let address = cluster.address(1);
    let files = open_files(&cluster)?;

    let mut stopped = Vec::new();
    for _ in 0..100 {
        let mut raw = Raw::connect(address).await?;
        raw.send_bytes(&[1, 0, 0]).await?;
        stopped.push(raw);
    }
    for mut raw in stopped {
        ensure!(raw.is_closed().await?);
    }
    let lines = cluster.log(1).lines().filter(|line| line.contains("timeouts.frame")).count();
    ensure!((1..=3).contains(&lines), "{lines} lines in the log");

    let mut idle_peers = Vec::new();
    for _ in 0..2 * SPARE {
        idle_peers.push(stranger(address, HighWaterMark::default()).await?);
    }
    answers_an_operator(&cluster, 1)?;
    wait_for("the bound on all sockets", async || {
        Ok((open_files(&cluster)? <= files + 16 + CLIENTS + SPARE).then_some(()))
    })
    .await?;
    cluster.raw("main").await?.run("CREATE TABLE t(n)").await?;
    drop(idle_peers);
    wait_for("all to be closed", async || Ok((open_files(&cluster)? <= files + 16).then_some(())))
        .await
}

/// A node that cannot open a log file cannot go on.
#[tokio::test]
async fn clients_leave_file_descriptors_to_the_node() -> Result<()> {
    const DESCRIPTORS: u64 = 160;
    let cluster = Cluster::start(1).await?;
    let address = cluster.address(1).to_owned();
    let pid = Pid::from_raw(i32::try_from(cluster.pid(1).context("a node that runs")?)?);
    let limit = Rlimit { current: Some(DESCRIPTORS), maximum: Some(DESCRIPTORS) };
    prlimit(pid, Resource::Nofile, limit)?;

    let mut open = Vec::new();
    let refused = loop {
        let (raw, said) = leak(&address).await?;
        open.push(raw);
        if let Some(failure) = said.failure() {
            break failure;
        }
        if open.len() > usize::try_from(DESCRIPTORS)? {
            bail!("{} clients were let in", open.len());
        }
    };
    ensure!(refused.0 == 14 && refused.1.contains("ulimit -n"), "{refused:?}");
    // These connections send nothing. The node closes them when it needs slots for new ones.
    for _ in 0..2 * DESCRIPTORS {
        open.push(Raw::dial(&address).await?);
    }
    answers_an_operator(&cluster, 1)?;
    let has_spare = async || Ok((open_files(&cluster)? as u64 + 8 <= DESCRIPTORS).then_some(()));
    wait_for("free file descriptors", has_spare).await?;
    // These writes make the log and a checkpoint create new files, which needs file descriptors.
    open[0].run("CREATE TABLE t(b)").await?;
    for _ in 0..5 {
        open[0].run("INSERT INTO t VALUES(randomblob(8000000))").await?;
    }
    answers_an_operator(&cluster, 1)
}

fn quire(cluster: &Cluster, arguments: &[&str]) -> Result<String, String> {
    let output = cluster.quire(arguments).map_err(|error| error.to_string())?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

/// Returns the sessions of a database, as `quire sessions` lists them.
fn sessions(cluster: &Cluster, database: &str) -> Result<Vec<serde_json::Value>> {
    let lines = quire(cluster, &["sessions", "--json"]).map_err(anyhow::Error::msg)?;
    let lines: Result<Vec<serde_json::Value>, _> =
        lines.lines().map(serde_json::from_str).collect();
    Ok(lines?.into_iter().filter(|line| line["database"] == database).collect())
}

/// Waits until the first listed session of `database` satisfies `is_it`. Returns the session's
/// name, as `quire sessions end` expects it.
async fn find(
    cluster: &Cluster,
    database: &str,
    is_it: impl Fn(&serde_json::Value) -> bool,
) -> Result<String> {
    let found = wait_for("the session to be listed", async || {
        let first = sessions(cluster, database)?.into_iter().next();
        Ok(first.filter(&is_it))
    });
    Ok(found.await?["session"].as_str().context("a name")?.to_owned())
}

/// A client leaves a transaction open, which blocks all other writes. The operator needs no restart
/// of the node to end it.
#[tokio::test]
async fn an_operator_sees_who_is_in_the_way_and_ends_it() -> Result<()> {
    let options = Options::new(3).set("timeouts.busy", "60s");
    let options = options.set("timeouts.idle_writer", "50s").set("timeouts.transaction", "200s");
    let cluster = Cluster::start_with(options).await?;
    let (mut holder, mut waiting) = (cluster.raw("shop").await?, cluster.raw("shop").await?);
    holder.run("CREATE TABLE t(a)").await?;
    holder.run("BEGIN IMMEDIATE").await?;
    holder.run("INSERT INTO t\nVALUES('lost')").await?;
    waiting.send(&[exec_sql("INSERT INTO t VALUES('kept')")]).await?;

    let is_in_the_way = |line: &serde_json::Value| line["others_waited_ms"] != 0;
    let session = find(&cluster, "shop", is_in_the_way).await?;
    let lines = sessions(&cluster, "shop")?;
    assert_eq!(lines.len(), 2);
    assert_eq!(lines[0]["statement"], "INSERT INTO t VALUES('lost')");
    ensure!(lines[0]["transaction_ms"].is_u64() && lines[0]["running"] == false);
    ensure!(lines[1]["waits_for_write_slot_ms"].is_u64() && lines[1]["running"] == true);
    let table = quire(&cluster, &["sessions"]).map_err(anyhow::Error::msg)?;
    println!("{table}");
    ensure!(table.contains("others waited"), "{table}");

    let end = || quire(&cluster, &["sessions", "end", &session]);
    let said = end().map_err(anyhow::Error::msg)?;
    println!("{said}");
    ensure!(said.contains("its transaction was rolled back"), "{said}");
    let written = waiting.answer().await?;
    ensure!(matches!(written, RawResponse::Message(Response::Result { .. })), "{written:?}");
    let ended = "the transaction was rolled back because an operator ended it";
    let refused = Some((10753, format!("{ended}: send ROLLBACK first")));
    assert_eq!(holder.exec("INSERT INTO t VALUES('late')").await?.failure(), refused);
    assert_eq!(holder.query("SELECT 1").await?.failure(), refused);
    holder.run("ROLLBACK").await?;
    assert_eq!(holder.integer("SELECT count(*) FROM t").await?, 1);

    // The session has no statement or transaction now, so the second `end` closes its connection.
    // Before that, the node sends "not leader", which makes a client reconnect.
    let said = end().map_err(anyhow::Error::msg)?;
    ensure!(said.contains("its connection was closed"), "{said}");
    let not_leader = Response::failure(quire_client::wire::code::NOT_LEADER, "not leader");
    assert_eq!(holder.response().await?, not_leader);
    ensure!(holder.is_closed().await?);
    let gone = format!("quire: there is no session {session}: its client has disconnected");
    assert_eq!(end().unwrap_err(), gone);
    Ok(())
}

/// An operator can also find and end an endless statement.
#[tokio::test(flavor = "multi_thread")]
async fn an_operator_ends_a_statement() -> Result<()> {
    let cluster = Cluster::start_with(Options::new(1)).await?;
    let endless = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c)";
    let mut raw = cluster.raw("shop").await?;
    let runs = |line: &serde_json::Value| line["running"] == true;
    let interrupted = Some((9, "interrupted: an operator ended it".to_owned()));
    for begin in [false, true] {
        // Both queries are endless. `count(*)` returns no row, and `x` keeps returning rows.
        for select in ["count(*)", "x"] {
            if begin {
                raw.run("BEGIN").await?;
            }
            raw.send(&[query_sql(&format!("{endless} SELECT {select} FROM c"))]).await?;
            // The client reads its rows meanwhile.
            let reading = tokio::spawn(async move {
                loop {
                    match raw.response().await? {
                        Response::Rows(_) => {}
                        other => return anyhow::Ok((raw, RawResponse::Message(other))),
                    }
                }
            });
            let session = find(&cluster, "shop", runs).await?;
            let end = quire(&cluster, &["sessions", "end", &session]);
            let what = if begin { "its transaction was rolled" } else { "its statement was inter" };
            let said = end.map_err(anyhow::Error::msg)?;
            ensure!(said.contains(what), "{said}");
            let answer;
            (raw, answer) = reading.await??;
            assert_eq!(answer.failure(), interrupted);
            if begin {
                let refused = raw.exec("COMMIT").await?.failure().context("a refusal")?;
                ensure!(refused.1.ends_with("because an operator ended it"), "{refused:?}");
            }
            assert_eq!(raw.integer("SELECT 42").await?, 42);
        }
    }
    Ok(())
}

/// The kernel must queue them all until the node accepts them. With a backlog of 128, it would
/// reset some.
#[tokio::test]
async fn a_thousand_clients_may_connect_at_one_moment() -> Result<()> {
    raise_file_limit()?;
    let kept: usize = std::fs::read_to_string("/proc/sys/net/core/somaxconn")?.trim().parse()?;
    let mut cluster = Cluster::start(1).await?;
    cluster.pause(1)?;
    let address = cluster.address(1).to_owned();
    let connecting = (0..kept.min(1000)).map(|_| Raw::connect(&address));
    let clients = futures::future::try_join_all(connecting).await;
    cluster.resume(1)?;
    for mut client in clients.context("while the node accepts no connections")? {
        ensure!(client.ask(&Request::Leader).await?.failure().is_none());
    }
    Ok(())
}

/// To save a TCP packet, the node may leave a read-only query in the socket (see
/// `dqlite/peek.rs`). But if a process dies with unread bytes in a socket, the kernel resets
/// the connection. After a reset, the Go client sends the request again, so a write could run
/// twice. Therefore the node must remove a write from the socket before executing it.
#[tokio::test]
async fn a_node_that_dies_during_a_write_resets_no_connection() -> Result<()> {
    let endless = "WITH RECURSIVE c(n) AS (VALUES (1) UNION ALL SELECT n FROM c)";
    let write = format!("{endless} INSERT INTO t SELECT count(*) FROM c RETURNING n");
    let mut cluster = Cluster::start(1).await?;
    let mut writer = cluster.raw("shop").await?;
    writer.run("CREATE TABLE t(n)").await?;
    writer.integer("SELECT 1").await?;
    writer.send(&[query_sql(&write)]).await?;
    let client = cluster.client()?;
    wait_for("the write to run", async || {
        let mut sessions = client.sessions().await?.sessions.into_iter();
        Ok(sessions.find(|it| it.statement.to_string().starts_with("WITH")))
    })
    .await?;
    cluster.kill(1)?;
    ensure!(!writer.is_reset().await?);
    Ok(())
}
