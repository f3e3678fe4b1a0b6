//! Wrong input to a node: bytes, statements, names, and its own files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use cluster_tests::raw::{Raw, RawResponse, exec_sql, open, query_sql};
use cluster_tests::{Cluster, Options, Shared, file_names, free_ports, program, wait_for};
use quire_client::Value;
use quire_client::wire::{Params, Request, Response};

static CLUSTER: Shared = Shared::new(|| Options::new(3));

struct LogFrom<'a> {
    cluster: &'a Cluster,
    id: usize,
    from: usize,
}

impl<'a> LogFrom<'a> {
    fn now(cluster: &'a Cluster, id: usize) -> LogFrom<'a> {
        LogFrom { cluster, id, from: cluster.log(id).len() }
    }

    fn lines_with(&self, what: &[&str]) -> usize {
        let log = self.cluster.log(self.id);
        let lines = log.get(self.from..).unwrap_or_default().lines();
        lines.filter(|line| what.iter().all(|part| line.contains(part))).count()
    }

    /// Waits for `count` lines that contain all of `what`, and checks that there are no more.
    async fn has(&self, what: &[&str], count: usize) -> Result<()> {
        wait_for(&format!("{what:?} in the log"), async || {
            Ok((self.lines_with(what) >= count).then_some(()))
        })
        .await?;
        assert_eq!(self.lines_with(what), count, "{what:?} in the log");
        Ok(())
    }
}

/// Returns a frame with the request type `kind` and the layout version `schema`. `words` is the
/// length that the header announces, in units of 8 bytes. It need not match the length of `body`.
fn frame(words: u32, kind: u8, schema: u8, body: &[u8]) -> Vec<u8> {
    let mut bytes = words.to_le_bytes().to_vec();
    bytes.extend([kind, schema, 0, 0]);
    bytes.extend(body);
    bytes
}

#[tokio::test]
async fn a_wrong_handshake_is_closed_and_logged_once() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let leader = cluster.wait_for_leader().await?;
    for (bytes, word) in [
        (*b"\x02\0\0\0\0\0\0\0", "unknown protocol 0000000000000002"),
        (*b"SSH-2.0-", "unknown protocol 2d302e322d485353"),
        (*b"\x16\x03\x01\x02\0\x01\0\x01", "this node has no certificate"),
    ] {
        let log = LogFrom::now(&cluster, leader);
        let mut raw = Raw::dial(cluster.address(leader)).await?;
        raw.send_bytes(&bytes).await?;
        // Other clients than dqlite's are told what this port speaks.
        let is_closed =
            if bytes[0] == 2 { raw.is_closed().await? } else { !raw.is_reset().await? };
        ensure!(is_closed, "{word}");
        log.has(&["WARN", word], 1).await?;
    }
    Ok(())
}

/// After a malformed frame, the node closes the connection. Only a frame that is too long gets an
/// answer first. The node logs each reason only once.
#[tokio::test]
async fn a_frame_that_is_malformed_closes_its_connection_and_is_logged_once() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let leader = cluster.wait_for_leader().await?;
    let mut bystander = cluster.raw("malformed").await?;
    let text = b"abcdefgh";
    let no_nul = [&[0; 8], &text[..]].concat();
    let few_codes = [&[0; 8], &b"SELECT 1"[..], &[0; 8], &[200, 1, 1, 1, 1, 1, 1, 1]].concat();
    let many_codes = [&[0; 8], &b"SELECT 1"[..], &[0; 8], &[255; 8]].concat();
    let mut reasons = BTreeSet::new();
    for (name, bytes, why) in [
        ("longer than the limit", frame(0x7FFF_FFFF, 8, 0, &[]), "a frame of 17179869184 bytes"),
        ("longer than before Open", frame(8192, 8, 0, &[]), "more than the 65536 allowed"),
        ("empty body", frame(0, 0, 0, &[]), "a frame without a body"),
        ("name without NUL", frame(1, 3, 0, text), "the body ends within"),
        ("SQL without NUL", frame(2, 8, 0, &no_nul), "the body ends within"),
        ("no SQL", frame(1, 8, 0, &[0; 8]), "the body ends within"),
        ("type codes cut short", frame(4, 8, 0, &few_codes), "the body ends within"),
        ("type codes cut short in V1", frame(4, 8, 1, &many_codes), "the body ends within"),
        ("half a field", frame(1, 11, 0, &[0; 8]), "the body ends within"),
        ("an id and no address", frame(1, 12, 0, &[9; 8]), "the body ends within"),
        ("address without NUL", frame(2, 12, 0, &no_nul), "the body ends within"),
    ] {
        let log = LogFrom::now(&cluster, leader);
        let mut raw = Raw::connect(cluster.address(leader)).await?;
        raw.send_bytes(&bytes).await?;
        if name.starts_with("longer") {
            is_too_long(&raw.answer().await?, "has opened a database")?;
        }
        ensure!(raw.is_closed().await?, "{name}");
        if reasons.insert(why) {
            log.has(&["WARN", "broke the protocol", why], 1).await.context(name)?;
        }
    }
    assert_eq!(bystander.integer("SELECT 1").await?, 1);
    let log = LogFrom::now(&cluster, leader);
    bystander.send_bytes(&frame((64 << 17) + 1, 8, 0, &[])).await?;
    is_too_long(&bystander.answer().await?, "limits.frame_bytes")?;
    ensure!(bystander.is_closed().await?);
    log.has(&["WARN", "a frame of 671088", "more than the 67108864 allowed"], 1).await
}

fn is_too_long(said: &RawResponse, words: &str) -> Result<()> {
    let is_right = said.failure().is_some_and(|(code, text)| code == 18 && text.contains(words));
    ensure!(is_right, "expected 18 and `{words}`: {said:?}");
    Ok(())
}

fn with_small_frames() -> Options {
    Options::new(1).set("limits.frame_bytes", "64KiB")
}

/// The connection stays open, so that the client knows that the request has not run.
#[tokio::test(flavor = "multi_thread")]
async fn a_request_above_the_setting_fails_in_its_turn_and_its_transaction_goes_on() -> Result<()> {
    let cluster = Cluster::start_with(with_small_frames()).await?;
    let mut raw = cluster.raw("d").await?;
    raw.run("CREATE TABLE t(a)").await?;
    let insert = |bytes: usize| format!("INSERT INTO t VALUES('{}')", "x".repeat(bytes));
    for bytes in [64 << 10, 8 << 20] {
        let [small, large] = [1, bytes].map(|bytes| exec_sql(&insert(bytes)));
        raw.send(&[exec_sql("BEGIN"), small.clone(), large, small, exec_sql("COMMIT")]).await?;
        for turn in 0..5 {
            match raw.answer().await? {
                said if turn == 2 => is_too_long(&said, "limits.frame_bytes")?,
                said => assert_eq!(said.failure(), None),
            }
        }
    }
    // The refused statement uses up its id. Else the second statement would count as a repetition.
    let id = Request::RequestId { database: 0, id: [7; 16], age_ms: 0 };
    for first in [insert(1), insert(1 << 20)] {
        raw.ask(&id).await?;
        raw.exec(&first).await?;
    }
    raw.run(&insert(1)).await?;
    assert_eq!(raw.integer("SELECT sum(length(a)) FROM t").await?, 6);
    cluster_tests::commands::refused(
        &cluster.quire(&["sql", "d", &insert(100 << 10)])?,
        "limits.frame_bytes",
    )
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn python_gets_a_data_error_for_a_request_above_the_setting() -> Result<()> {
    const SCRIPT: &str = "
import quire, sqlite3, sys
db = quire.connect(sys.argv[1])
db.execute('CREATE TABLE t(a)')
for db.isolation_level in (None, 'DEFERRED'):
    db.execute('INSERT INTO t VALUES(1)')
    for sql in ('INSERT INTO t VALUES(?)', 'INSERT INTO t VALUES(?) RETURNING 1', 'SELECT ?'):
        try:
            db.execute(sql, [bytes(8 << 20)])
        except sqlite3.DataError as error:
            print(error.sqlite_errorcode, 'limits.frame_bytes' in str(error))
    db.commit()
";
    let cluster = Cluster::start_with(with_small_frames()).await?;
    let mut python = std::process::Command::new(cluster_tests::tools::python()?);
    python.args(["-B", "-c", SCRIPT, &format!("quire://{}/d", cluster.address(1))]);
    let output = python.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../clients/python"));
    assert_eq!(cluster_tests::commands::printed(&output.output()?)?, "18 True\n".repeat(6));
    assert_eq!(cluster.raw("d").await?.integer("SELECT count(*) FROM t").await?, 2);
    Ok(())
}

/// Until a client has opened a database with Open, its requests are limited to 64 KiB. The client
/// may still send a larger request right after Open, without waiting for the answer.
#[tokio::test]
async fn a_large_request_may_follow_open_at_once() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let leader = cluster.wait_for_leader().await?;
    let mut raw = Raw::connect(cluster.address(leader)).await?;
    let text = "x".repeat(1 << 20);
    raw.send(&[open("behind"), query_sql(&format!("SELECT length('{text}')"))]).await?;
    ensure!(matches!(raw.answer().await?, RawResponse::Message(Response::Db { .. })));
    assert_eq!(raw.answer().await?.integer(), Some(1 << 20));
    Ok(())
}

#[tokio::test]
async fn a_request_that_is_not_known_fails_and_its_connection_goes_on() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let mut raw = cluster.raw("unknown").await?;
    let sql = [&[0; 8], &b"SELECT 1"[..], &[0; 8]].concat();
    for (bytes, code, text) in [
        (frame(1, 2, 0, &[0; 8]), 1005, "unrecognized request type"),
        (frame(1, 77, 0, &[0; 8]), 1005, "unrecognized request type"),
        (frame(1, 255, 9, &[0; 8]), 1005, "unrecognized request type"),
        (frame(1, 0, 1, &[0; 8]), 1005, "unrecognized schema version"),
        (frame(1, 3, 200, &[255; 8]), 1005, "unrecognized schema version"),
        (frame(3, 8, 2, &sql), 1, "unrecognized schema version"),
        (frame(3, 4, 2, &sql), 1, "unrecognized schema version"),
        (frame(1, 16, 0, &7_u64.to_le_bytes()), 1005, "unrecognized cluster format"),
        (frame(1, 5, 0, &[0, 0, 0, 0, 9, 0, 0, 0]), 12, "no statement with the given id"),
        (frame(1, 6, 0, &[0, 0, 0, 0, 9, 0, 0, 0]), 12, "no statement with the given id"),
        (frame(1, 7, 0, &[0, 0, 0, 0, 255, 255, 255, 255]), 12, "no statement with the given id"),
    ] {
        raw.send_bytes(&bytes).await?;
        let failure = raw.answer().await?.failure();
        assert_eq!(failure, Some((code, text.to_owned())), "{:?}", &bytes[..8]);
    }
    // Request types 12 (Add) to 19 (Weight) have only layout version 0, so version 1 is refused.
    for kind in 12..=19 {
        raw.send_bytes(&frame(3, kind, 1, &[9; 24])).await?;
        let failure = raw.answer().await?.failure();
        assert_eq!(failure, Some((1005, "unrecognized schema version".to_owned())), "{kind}");
    }
    // Each of these type codes is invalid for a parameter. Some are valid only in result rows.
    for kind in [0, 6, 9, 12, 255] {
        let body = [&sql[..], &[1, kind, 0, 0, 0, 0, 0, 0], &[0; 8]].concat();
        for request in [8, 9] {
            raw.send_bytes(&frame(5, request, 0, &body)).await?;
            let failure = raw.answer().await?.failure();
            assert_eq!(failure, Some((1, "bind parameters".to_owned())), "{kind}");
        }
    }
    assert_eq!(raw.integer("SELECT 42").await?, 42);
    Ok(())
}

/// The node must not try to resolve a host name of 60,000 bytes, or repeat it in the error.
#[tokio::test]
async fn addresses_that_are_no_texts_or_endless_are_refused_in_a_sentence() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let leader = cluster.wait_for_leader().await?;
    let mut raw = Raw::connect(cluster.address(leader)).await?;
    for (address, why) in [
        (b"\xFF:9001".to_vec(), "the address is not UTF-8"),
        ([&b"h".repeat(60_000)[..], b":9001"].concat(), "this one has 60005"),
        (b"/".repeat(60_000), "this one has 60000"),
    ] {
        let request = Request::Add { id: 9, address: address.into() };
        let (code, text) = raw.ask(&request).await?.failure().context("it was added")?;
        ensure!(code == 1 && text.contains(why) && text.len() < 200, "{why}: {code} {text:.200}");
    }
    assert_eq!(cluster.members().await.len(), 3);
    Ok(())
}

#[tokio::test]
async fn a_client_that_stops_within_a_frame_is_forgotten_with_its_transaction() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let leader = cluster.wait_for_leader().await?;
    let mut other = cluster.raw("truncated").await?;
    other.run("CREATE TABLE t(a)").await?;
    let mut raw = cluster.raw("truncated").await?;
    raw.run("BEGIN IMMEDIATE").await?;
    raw.run("INSERT INTO t VALUES('lost')").await?;
    let log = LogFrom::now(&cluster, leader);
    raw.send_bytes(&frame(9, 8, 0, &[0; 17])).await?;
    raw.finish_sending().await?;
    ensure!(raw.is_closed().await?);
    other.run("INSERT INTO t VALUES('kept')").await?;
    assert_eq!(other.integer("SELECT count(*) FROM t").await?, 1);
    // The node must not log an error when a client disconnects.
    assert_eq!(log.lines_with(&["ERROR"]), 0);
    // A client stops within the handshake, another within its second frame.
    let mut raw = Raw::dial(cluster.address(leader)).await?;
    raw.send_bytes(&[1, 0, 0]).await?;
    raw.finish_sending().await?;
    ensure!(raw.is_closed().await?);
    let mut raw = Raw::connect(cluster.address(leader)).await?;
    raw.send_bytes(&[frame(1, 0, 0, &[0; 8]), vec![1, 0]].concat()).await?;
    raw.finish_sending().await?;
    ensure!(matches!(raw.answer().await?, RawResponse::Message(Response::Node { .. })));
    ensure!(raw.is_closed().await?);
    Ok(())
}

fn memory_kib(pid: u32) -> Result<usize> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find(|line| line.starts_with("RssAnon:")).context("RssAnon")?;
    Ok(line.split_whitespace().nth(1).context("a number")?.parse()?)
}

#[tokio::test]
async fn memory_follows_the_bytes_received_not_the_bytes_announced() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let leader = cluster.wait_for_leader().await?;
    let pid = cluster.pid(leader).context("a leader that runs")?;
    let before = memory_kib(pid)?;
    let mut waiting = Vec::new();
    // Each of 200 clients announces a frame of 64 MiB, and sends only 64 KiB of that frame.
    for _ in 0..200 {
        let mut raw = Raw::open(cluster.address(leader), "announced").await?;
        raw.send_bytes(&frame((64 << 17) - 1, 8, 0, &[0; 64 << 10])).await?;
        waiting.push(raw);
    }
    // These 50 round trips give the node time to read what the 200 clients have sent.
    let mut last = Raw::connect(cluster.address(leader)).await?;
    for _ in 0..50 {
        last.ask(&Request::Leader).await?;
    }
    let grown = memory_kib(pid)?.saturating_sub(before);
    ensure!(grown < 100 << 10, "{grown} KiB more for 12.5 MiB received");
    drop(waiting);
    Ok(())
}

fn tree(dir: &Path) -> Result<BTreeMap<PathBuf, Option<Vec<u8>>>> {
    let mut found = BTreeMap::new();
    let mut todo = vec![dir.to_owned()];
    while let Some(next) = todo.pop() {
        for entry in std::fs::read_dir(&next)? {
            let path = entry?.path();
            if path.is_dir() {
                todo.push(path.clone());
                found.insert(path, None);
            } else if path.is_file() {
                found.insert(path.clone(), Some(std::fs::read(&path)?));
            }
        }
    }
    Ok(found)
}

fn names(dir: &Path) -> Result<Vec<PathBuf>> {
    Ok(tree(dir)?.into_keys().collect())
}

fn denied_operation(failure: Option<(u64, String)>) -> Option<String> {
    let (_, text) = failure.filter(|(code, _)| *code == 23)?;
    text.strip_prefix("not authorized: ").map(str::to_owned)
}

#[tokio::test]
async fn what_would_reach_the_file_system_is_refused_and_said_in_the_log() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let leader = cluster.wait_for_leader().await?;
    let mut raw = cluster.raw("refused").await?;
    raw.run("CREATE TABLE t(a)").await?;
    let (here, root) = (std::env::current_dir()?, cluster.dir(1).with_file_name(""));
    let (before_here, before_root) = (file_names(&here)?, names(&root)?);
    for (sql, what) in [
        ("PRAGMA writable_schema = ON", "PRAGMA writable_schema"),
        ("PRAGMA schema_version = 7", "PRAGMA schema_version"),
        ("PRAGMA temp_store_directory = '/tmp/quire-bad'", "PRAGMA temp_store_directory"),
        ("PRAGMA data_store_directory = '/tmp/quire-bad'", "PRAGMA data_store_directory"),
        ("PRAGMA max_page_count = 1", "PRAGMA max_page_count"),
        ("PRAGMA no_such_pragma", "PRAGMA no_such_pragma"),
        // SQLite treats a byte order mark as a blank.
        ("\u{feff}PRAGMA writable_schema = ON", "PRAGMA writable_schema"),
        (" ;\u{feff}\u{feff}PRAGMA \u{feff}writable_schema = 1", "PRAGMA writable_schema"),
        ("\u{feff}ATTACH 'refused-attached.db' AS x", "ATTACH or VACUUM INTO a file"),
        ("ATTACH 'refused-attached.db' AS x", "ATTACH or VACUUM INTO a file"),
        ("ATTACH 'file:refused-attached.db?vfs=unix' AS x", "ATTACH or VACUUM INTO a file"),
        ("ATTACH 'refused-' || 'attached.db' AS x", "ATTACH of a parameter or an expression"),
        ("ATTACH (SELECT 'refused-attached.db') AS x", "ATTACH of a parameter or an expression"),
        ("VACUUM INTO 'refused-vacuumed.db'", "ATTACH or VACUUM INTO a file"),
        ("VACUUM INTO 'refused-' || 'vacuumed.db'", "ATTACH or VACUUM INTO a file"),
        ("SELECT load_extension('refused.so')", "function load_extension"),
        ("INSERT INTO t VALUES(load_extension('refused.so'))", "function load_extension"),
    ] {
        // VACUUM cannot run in a transaction.
        let prefixes = if sql.starts_with("VACUUM") { &[""][..] } else { &["", "BEGIN; "] };
        for prefix in prefixes {
            let log = LogFrom::now(&cluster, leader);
            let said = if prefix.is_empty() && sql.starts_with("SELECT") {
                raw.query(sql).await?
            } else {
                raw.exec(&format!("{prefix}{sql}")).await?
            };
            let said = denied_operation(said.failure());
            ensure!(said.as_ref().is_some_and(|said| said.starts_with(what)), "{sql}: {said:?}");
            wait_for(&format!("{what} in the log"), async || {
                let line = ["WARN", "refused", what, "not authorized", "database=refused"];
                Ok((log.lines_with(&line) > 0).then_some(()))
            })
            .await?;
            if !prefix.is_empty() {
                raw.run("ROLLBACK").await?;
            }
        }
        let prepare = Request::Prepare { database: 0, sql: sql.into(), tail: false };
        let failure = raw.ask(&prepare).await?.failure();
        // VACUUM attaches its file only when it runs.
        let refused = failure.as_ref().is_some_and(|(code, _)| *code == 23);
        ensure!(refused || sql.starts_with("VACUUM"), "preparing {sql}: {failure:?}");
    }
    assert_eq!(raw.integer("SELECT count(*) FROM t").await?, 0);
    assert_eq!(file_names(&here)?, before_here, "a file was created where the node runs");
    let new: Vec<_> =
        names(&root)?.into_iter().filter(|name| !before_root.contains(name)).collect();
    ensure!(!new.iter().any(|name| name.to_string_lossy().contains("refused-")), "{new:?}");
    Ok(())
}

#[tokio::test]
async fn databases_without_a_name_may_be_attached_and_are_the_sessions_own() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let (mut one, mut two) = (cluster.raw("attach").await?, cluster.raw("attach").await?);
    one.run("ATTACH ':memory:' AS m; ATTACH '' AS e").await?;
    one.run("CREATE TABLE m.t(a); CREATE TABLE e.t(a); INSERT INTO m.t VALUES(1)").await?;
    assert_eq!(one.integer("SELECT count(*) FROM m.t").await?, 1);
    assert_eq!(two.query("SELECT * FROM m.t").await?.failure().context("no table")?.0, 1);
    one.run("DETACH m; DETACH e").await?;
    let refused = denied_operation(one.exec("ATTACH ? AS x").await?.failure());
    assert!(refused.context("it ran")?.contains("write ':memory:' or ''"));
    let refused = denied_operation(two.exec("VACUUM INTO 'copy.db'").await?.failure());
    assert!(refused.context("it ran")?.contains("quire dump"));
    Ok(())
}

#[tokio::test]
async fn names_that_are_no_names_are_refused_and_nothing_is_created() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let leader = cluster.wait_for_leader().await?;
    let mut raw = Raw::connect(cluster.address(leader)).await?;
    let (here, root) = (std::env::current_dir()?, cluster.dir(1).with_file_name(""));
    let before = (file_names(&here)?, cluster.client()?.databases().await?);
    let beside = |_: &()| -> Result<Vec<String>> {
        let entries = std::fs::read_dir(&root)?;
        let mut names: Vec<String> = entries
            .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
            .collect::<Result<_>>()?;
        names.sort();
        Ok(names)
    };
    let before_beside = beside(&())?;
    let long = "x".repeat(129);
    for name in [
        "",
        ":memory:",
        "file:x",
        "file:x?vfs=unix",
        "file:///tmp/x",
        "../x",
        "..",
        ".",
        ".x",
        "/tmp/x",
        "a/b",
        "a\\b",
        "-x",
        "_x",
        "a b",
        " a",
        "a\n",
        "ä",
        "a%00",
        "a;b",
        "a'b",
        "~",
        "shop?mode=memory",
        long.as_str(),
    ] {
        let failure = raw.ask(&open(name)).await?.failure();
        assert_eq!(failure, Some((1, "invalid database name".to_owned())), "{name:?}");
    }
    let failure = raw.exec("SELECT 1").await?.failure();
    assert_eq!(failure, Some((12, "no database opened".to_owned())), "one was opened");
    let after = (file_names(&here)?, cluster.client()?.databases().await?);
    let new = |names: &[String]| names.iter().filter(|n| !before.1.contains(n)).count();
    assert_eq!(before.0, after.0);
    ensure!(after.1.iter().all(|name| name.bytes().all(|b| b.is_ascii_graphic() && b != b'/')));
    assert_eq!(beside(&())?, before_beside, "{}", new(&after.1));
    // Odd but valid names.
    for name in ["0", "a..b", "x.db", "CON", &long[..128]] {
        let mut raw = Raw::open(cluster.address(leader), name).await?;
        assert_eq!(raw.integer("SELECT count(*) FROM sqlite_schema").await?, 0, "{name}");
    }
    Ok(())
}

#[tokio::test]
async fn parameters_beyond_those_that_are_wanted_are_refused() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let mut raw = cluster.raw("surplus").await?;
    raw.run("CREATE TABLE t(a)").await?;
    let params = || Params::new([Value::from(1), Value::from(2)].iter().map(Value::as_ref));
    let refused = Some((1, "bind parameters".to_owned()));
    for sql in ["INSERT INTO t VALUES(?)", "SELECT ?", "", "BEGIN"] {
        let request = Request::ExecSql { database: 0, sql: sql.into(), params: params() };
        assert_eq!(raw.ask(&request).await?.failure(), refused, "{sql}");
    }
    let request = Request::QuerySql { database: 0, sql: "SELECT ?".into(), params: params() };
    assert_eq!(raw.ask(&request).await?.failure(), refused);
    raw.send(&[exec_sql("ROLLBACK"), query_sql("SELECT count(*) FROM t")]).await?;
    raw.answer().await?;
    assert_eq!(raw.answer().await?.integer(), Some(0));
    Ok(())
}

/// Runs `quire serve` until it ends by itself. Returns its exit code and stderr.
async fn serve(dir: &Path, address: &str, arguments: &[&str]) -> Result<(Option<i32>, String)> {
    let mut command = tokio::process::Command::new(program()?);
    command.arg("serve").arg("--dir").arg(dir).args(["--address", address]).args(arguments);
    command.stdin(Stdio::null()).kill_on_drop(true);
    let output = tokio::time::timeout(cluster_tests::PATIENCE, command.output());
    let output = output.await.context("the node did not refuse to start")??;
    Ok((output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned()))
}

/// Asserts that a node refuses to start, with exit code 2 and one line that contains all `parts`.
/// The directory must stay unchanged.
async fn refuses(dir: &Path, address: &str, arguments: &[&str], parts: &[&str]) -> Result<()> {
    let before = tree(dir)?;
    let (code, said) = serve(dir, address, arguments).await?;
    assert_eq!(code, Some(2), "{said}");
    let lines: Vec<&str> = said.lines().filter(|line| line.starts_with("quire: ")).collect();
    ensure!(lines.len() == 1 && parts.iter().all(|part| lines[0].contains(part)), "{said}");
    ensure!(tree(dir)? == before, "something was written");
    Ok(())
}

#[tokio::test]
async fn a_directory_that_is_not_this_nodes_is_refused_and_left_as_it_is() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    cluster.client()?.database("d").execute("CREATE TABLE t(a)", vec![]).await?;
    let (dir, address) = (cluster.dir(3).to_owned(), cluster.address(3).to_owned());
    let free = format!("127.0.0.1:{}", free_ports(1)?[0]);
    // A running node would change its directory itself.
    cluster.pause(3)?;
    refuses(&dir, &free, &[], &["another node uses it", "--dir"]).await?;
    cluster.resume(3)?;
    cluster.stop(3)?;
    refuses(&dir, &address, &["--id", "7"], &["belongs to node 3, not 7", "--id"]).await?;
    refuses(&dir, &address, &["--set", "limits.bogus=1"], &["unknown key"]).await?;
    let node = std::fs::read_to_string(dir.join("node.toml"))?;
    let (before, _) = node.rsplit_once("# checksum = ").context("a checksum")?;
    std::fs::write(dir.join("node.toml"), node.replace("id = 3", "id = 2"))?;
    refuses(&dir, &address, &[], &["node.toml", "checksum", "restore node.toml"]).await?;
    let before = before.replace(", with a checksum", "");
    let newer = before.replace("format = 1", "format = 3");
    ensure!(newer != before, "{node}");
    std::fs::write(dir.join("node.toml"), newer)?;
    refuses(&dir, &address, &[], &["format 3", "newer quire"]).await?;
    std::fs::write(dir.join("node.toml"), "id = ")?;
    refuses(&dir, &address, &[], &["node.toml", "restore node.toml"]).await?;
    std::fs::write(dir.join("node.toml"), node)?;
    cluster.restart(3)?;
    cluster.wait_for_leader().await?;
    Ok(())
}

/// Returns the content of a file in a newer format: `magic`, unknown data, and a valid checksum.
fn newer(magic: &[u8; 8]) -> Vec<u8> {
    let mut bytes = [&magic[..], b"what this build cannot know"].concat();
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    bytes
}

/// Covers each file type that has its own format number. `NAME.db`, `NAME.sum` and received files
/// have none: the format number in `node.toml` applies to them. For that number, see
/// `a_directory_that_is_not_this_nodes_is_refused_and_left_as_it_is`.
#[tokio::test]
async fn files_of_a_newer_format_are_refused_and_left_as_they_are() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    cluster.client()?.database("d").execute("CREATE TABLE t(a)", vec![]).await?;
    cluster.checkpoint("d").await?;
    let (dir, address) = (cluster.dir(1).to_owned(), cluster.address(1).to_owned());
    cluster.stop(1)?;
    let advice = "start that version";
    for (path, magic) in [
        ("checkpoint", b"QUIRECP3"),
        ("databases/d.ckpt", b"QUIRECK2"),
        ("incoming/install", b"QUIREIN2"),
    ] {
        let file = dir.join(path);
        let before = std::fs::read(&file).ok();
        std::fs::create_dir_all(file.parent().context("a directory")?)?;
        std::fs::write(&file, newer(magic))?;
        let format = format!("format {}", char::from(magic[7]));
        refuses(&dir, &address, &[], &["newer version", path, &format, advice]).await?;
        match before {
            Some(bytes) => std::fs::write(&file, bytes)?,
            None => std::fs::remove_file(&file)?,
        }
    }
    let (segment, _) = segments(&dir)?.into_iter().rfind(|(_, end)| *end > 0).context("none")?;
    let before = std::fs::read(&segment)?;
    let mut header = before.clone();
    header[8] = 2;
    let checksum = crc32c::crc32c_append(crc32c::crc32c(&header[..12]), &header[16..512]);
    header[12..16].copy_from_slice(&checksum.to_le_bytes());
    std::fs::write(&segment, header)?;
    let name = segment.file_name().context("a name")?.to_string_lossy().into_owned();
    refuses(&dir, &address, &[], &["newer version", &name, "format 2", advice]).await?;
    std::fs::write(&segment, before)?;
    cluster.restart(1)?;
    cluster.wait_for_leader().await?;
    Ok(())
}

/// A node of one cluster is started with the addresses of another. It must say so, instead of
/// waiting silently for the members of its own cluster.
#[tokio::test]
async fn a_directory_of_another_cluster_does_not_join_this_one() -> Result<()> {
    let mut one = Cluster::start(1).await?;
    let other = Cluster::launch(Options::new(1))?;
    other.wait_for_leader().await?;
    let (dir, address) = (one.dir(1).to_owned(), one.address(1).to_owned());
    one.stop(1)?;
    let join = ["--join", other.address(1)];
    refuses(&dir, &address, &join, &["another cluster", other.address(1), "--dir"]).await?;
    Ok(())
}

fn flip(path: &Path, at: usize) -> Result<()> {
    let mut bytes = std::fs::read(path)?;
    bytes[at] ^= 0xFF;
    Ok(std::fs::write(path, bytes)?)
}

/// Returns the segments of a node's log, oldest first, with the length of their written part.
fn segments(dir: &Path) -> Result<Vec<(PathBuf, usize)>> {
    let mut paths: Vec<PathBuf> = std::fs::read_dir(dir.join("log"))?
        .map(|entry| Ok(entry?.path()))
        .collect::<Result<_>>()?;
    paths.retain(|path| path.is_file());
    paths.sort();
    let written = |path: PathBuf| {
        let bytes = std::fs::read(&path)?;
        let end = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        anyhow::Ok((path, end))
    };
    paths.into_iter().map(written).collect()
}

/// The node restores a single damaged byte in the middle of its log. Several damaged bytes in the
/// last record look like an interrupted write. The node drops that record and receives its entries
/// again. So the leader must keep sending to a follower whose log has become shorter.
#[tokio::test]
async fn a_byte_in_the_middle_of_the_log_is_put_back_and_a_torn_end_is_cut() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let database = cluster.client()?.database("damage");
    database.execute("CREATE TABLE t(a)", vec![]).await?;
    for round in 0..2 {
        for row in 0..50 {
            database
                .execute("INSERT INTO t VALUES(?)", vec![Value::from(round * 100 + row)])
                .await?;
        }
        // After each start the node writes to another segment.
        cluster.stop(3)?;
        cluster.restart(3)?;
        cluster.wait_for_leader().await?;
    }
    database.execute("INSERT INTO t VALUES(-1)", vec![]).await?;
    ensure!(cluster.quire(&["digest", "damage"])?.status.success());
    cluster.kill(3)?;
    let dir = cluster.dir(3).to_owned();
    let early: Vec<_> = segments(&dir)?.into_iter().filter(|(_, end)| *end > 4096).collect();
    let (path, end) = early.first().context("a segment with records")?.clone();
    flip(&path, end / 2)?;
    let before = cluster.log(3).len();
    cluster.restart(3)?;
    wait_for("the log to be repaired", async || {
        let log = cluster.log(3).split_off(before);
        Ok(log.contains("the Raft log is repaired").then_some(()))
    })
    .await?;
    cluster.wait_for_leader().await?;
    ensure!(cluster.quire(&["digest", "damage", "--deep"])?.status.success());
    ensure!(dir.join("log/damaged").read_dir()?.count() == 1);
    // Next, the test damages the last record so that it looks like an interrupted write. But the
    // log now ends with records that the restart copied to a new segment. A bad copied record never
    // counts as an interrupted write. So this INSERT first appends a new record.
    database.execute("INSERT INTO t VALUES(-2)", vec![]).await?;
    ensure!(cluster.quire(&["digest", "damage"])?.status.success());
    cluster.kill(3)?;

    let (path, end) = segments(&dir)?.into_iter().rfind(|(_, end)| *end > 128).context("none")?;
    (end - 4..end).try_for_each(|at| flip(&path, at))?;
    cluster.restart(3)?;
    cluster.wait_for_leader().await?;
    wait_for("the node to catch up", async || {
        Ok(cluster.quire(&["digest", "damage", "--deep"])?.status.success().then_some(()))
    })
    .await
}
