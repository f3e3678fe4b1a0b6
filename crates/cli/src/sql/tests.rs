//! Tests of the shell. The shell uses the real client and protocol, and talks to a small test
//! server that runs plain SQLite.

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use parking_lot::Mutex;
use rusqlite::fallible_iterator::FallibleIterator;
use rusqlite::{Connection, types};

use crate::args::ServerArgs;
use crate::output::table::OutputMode;
use quire_client::wire::{
    Frame, FrameDecoder, Params, Request, Response, RowsEncoder, RowsEnd, ValueRef, code,
};

use super::{ScriptEnd, Shell, SqlArgs};

struct Server {
    address: String,
    state: Arc<State>,
    dir: tempfile::TempDir,
}

#[derive(Default)]
struct State {
    requests: AtomicUsize,
    /// Number of times that requests have arrived.
    arrivals: AtomicUsize,
    /// Without this, the server refuses Hello, as dqlite does.
    is_quire: AtomicBool,
    /// What happens to each of the next reads.
    faults: Mutex<VecDeque<Option<Fault>>>,
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Close,
    NotLeader,
}

fn server() -> Server {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    let state = Arc::new(State::default());
    let (name, shared) = (address.clone(), state.clone());
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let (path, name, state) = (path.clone(), name.clone(), shared.clone());
            std::thread::spawn(move || serve(stream.unwrap(), &path, &name, &state));
        }
    });
    Server { address, state, dir }
}

fn serve(mut stream: TcpStream, path: &Path, name: &str, state: &State) {
    stream.set_nodelay(true).unwrap();
    let sqlite = Connection::open(path).unwrap();
    sqlite.pragma_update(None, "journal_mode", "wal").unwrap();
    let mut decoder = FrameDecoder::new(64 << 20);
    let mut greeted = false;
    let mut bytes = [0; 4096];
    loop {
        let got = stream.read(&mut bytes).unwrap_or(0);
        if got == 0 {
            return;
        }
        decoder.push(&bytes[..got]);
        greeted = greeted || decoder.handshake_word().is_some();
        state.arrivals.fetch_add(1, Ordering::SeqCst);
        while let Some(frame) = decoder.next_frame().unwrap() {
            state.requests.fetch_add(1, Ordering::SeqCst);
            let Some(out) = answer(&sqlite, name, state, &frame) else { return };
            if stream.write_all(&out).is_err() {
                return;
            }
        }
    }
}

fn answer(sqlite: &Connection, name: &str, state: &State, frame: &Frame) -> Option<BytesMut> {
    let mut out = BytesMut::new();
    let response = match Request::decode(frame).unwrap() {
        Request::Leader => Ok(Response::Node { id: 1, address: name.into() }),
        Request::Hello { .. } if state.is_quire.load(Ordering::SeqCst) => {
            Ok(Response::HelloOk { version: 1, node: 1, cluster: None })
        }
        Request::QuerySql { sql, .. }
            if quire_base::sql::is_read_only(sql.as_str().unwrap())
                && let Some(fault) = state.faults.lock().pop_front().flatten() =>
        {
            match fault {
                Fault::Close => return None,
                Fault::NotLeader => Ok(Response::failure(code::NOT_LEADER, code::NOT_LEADER_TEXT)),
            }
        }
        Request::Open { .. } => Ok(Response::Db { id: 0 }),
        Request::ExecSql { sql, params, .. } => {
            let last_insert_id = || sqlite.last_insert_rowid();
            exec(sqlite, sql.as_str().unwrap(), &params).map(|rows_affected| Response::Result {
                last_insert_id: last_insert_id(),
                rows_affected,
            })
        }
        Request::QuerySql { sql, params, .. } => {
            match query(sqlite, sql.as_str().unwrap(), &params, &mut out) {
                Ok(()) => return Some(out),
                Err(error) => Err(error),
            }
        }
        _ => Ok(Response::failure(code::PARSE, code::UNKNOWN_REQUEST)),
    };
    let response = response.unwrap_or_else(|error| match error {
        rusqlite::Error::SqliteFailure(error, message) => Response::failure(
            u64::try_from(error.extended_code.get()).unwrap(),
            &message.unwrap_or_else(|| error.to_string()),
        ),
        rusqlite::Error::SqlInputError { error, msg, .. } => {
            Response::failure(u64::try_from(error.extended_code.get()).unwrap(), &msg)
        }
        error => Response::failure(1, &error.to_string()),
    });
    response.encode(&mut out).unwrap();
    Some(out)
}

fn bind(params: &Params) -> Vec<types::Value> {
    let value = |value| match value {
        ValueRef::Integer(n) => types::Value::Integer(n),
        ValueRef::Text(text) => types::Value::Text(String::from_utf8(text.to_vec()).unwrap()),
        other => panic!("{other:?}"),
    };
    params.iter().map(|param| value(param.unwrap())).collect()
}

fn exec(sqlite: &Connection, sql: &str, params: &Params) -> rusqlite::Result<u64> {
    let mut batch = rusqlite::Batch::new(sqlite, sql);
    let mut changed = 0;
    while let Some(mut statement) = batch.next()? {
        changed = statement.execute(rusqlite::params_from_iter(bind(params)))?;
    }
    Ok(u64::try_from(changed).unwrap())
}

fn query(
    sqlite: &Connection,
    sql: &str,
    params: &Params,
    out: &mut BytesMut,
) -> rusqlite::Result<()> {
    let mut statement = sqlite.prepare(sql)?;
    let names: Vec<String> = statement.column_names().map(str::to_owned).collect();
    let encoder = RowsEncoder::new(names.iter().map(|name| name.as_bytes()));
    let mut encoder = encoder.with_limits(4096, 64 << 20);
    encoder.begin(out);
    let mut rows = statement.query(rusqlite::params_from_iter(bind(params)))?;
    loop {
        let row = match rows.next() {
            Ok(Some(row)) => row,
            Ok(None) => break,
            Err(error) => {
                encoder.abandon(out);
                return Err(error);
            }
        };
        let values: Vec<ValueRef<'_>> = (0..names.len())
            .map(|at| match row.get_ref_unwrap(at) {
                types::ValueRef::Null => ValueRef::Null,
                types::ValueRef::Integer(n) => ValueRef::Integer(n),
                types::ValueRef::Real(n) => ValueRef::Float(n),
                types::ValueRef::Text(text) => ValueRef::Text(text),
                types::ValueRef::Blob(blob) => ValueRef::Blob(blob),
            })
            .collect();
        if encoder.row(out, &values).unwrap() == quire_client::wire::MessageFill::Full {
            encoder.finish(out, RowsEnd::Part).unwrap();
            encoder.begin(out);
        }
    }
    encoder.finish(out, RowsEnd::Done).unwrap();
    Ok(())
}

impl Server {
    /// Runs a script. Returns its output, and the line and message of its error.
    async fn run(&self, mode: OutputMode, text: &str) -> (String, Option<(usize, String)>) {
        let args = SqlArgs {
            past: Default::default(),
            server: ServerArgs { server: vec![self.address.clone()] },
            mode,
            guard_formulas: false,
            read: None,
            timeout: Duration::from_secs(10),
            file: None,
            create: false,
            no_create: false,
            database: "db".to_owned(),
            sql: None,
        };
        let out = self.dir.path().join("out");
        let file = std::io::BufWriter::new(std::fs::File::create(&out).unwrap());
        let mut shell = Shell::new(args, Box::new(file)).unwrap();
        let error = match shell.whole_script(text).await {
            Ok(()) | Err(ScriptEnd::Quit | ScriptEnd::Closed) => None,
            Err(ScriptEnd::Refused(message)) => Some((0, message)),
            Err(ScriptEnd::Failed { line, message }) => Some((line, message)),
            Err(ScriptEnd::Io(error)) => panic!("{error}"),
        };
        // The shell is not closed, so each step must have written its own results.
        (std::fs::read_to_string(out).unwrap(), error)
    }

    async fn csv(&self, query: &str) -> String {
        let (text, error) = self.run(OutputMode::Csv, query).await;
        assert_eq!(error, None);
        text.replace("\r\n", " ")
    }

    fn file(&self, name: &str, text: &str) -> PathBuf {
        let path = self.dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        path
    }
}

#[tokio::test]
async fn a_script_runs_in_one_session() {
    let server = server();
    let (out, error) = server
        .run(
            OutputMode::Csv,
            "CREATE TABLE t(a, b);\nBEGIN;\nINSERT INTO t VALUES(1, 'x;y');\n\
             INSERT INTO t VALUES(2, NULL) RETURNING a;\nCOMMIT;\nSELECT * FROM t;\n\
             CREATE TEMP TABLE u(c); INSERT INTO u VALUES(3);\nSELECT c FROM u",
        )
        .await;
    assert_eq!(error, None);
    assert_eq!(out, "a\r\n2\r\na,b\r\n1,x;y\r\n2,\r\nc\r\n3\r\n");
}

#[tokio::test]
async fn the_error_names_the_line_and_what_ran_before_stays() {
    let server = server();
    let inserts = "INSERT INTO t VALUES(1);\n\nINSERT INTO t VALUES(2);\n\
                   INSERT INTO t VALUES(1);\nINSERT INTO t VALUES(3);\n";
    let text = format!("CREATE TABLE t(a PRIMARY KEY);\nSELECT 1;\n{inserts}");
    let (_, error) = server.run(OutputMode::Csv, &text).await;
    assert_eq!(error, Some((6, "UNIQUE constraint failed: t.a".to_owned())));
    assert_eq!(server.csv("SELECT count(*) FROM t").await, "count(*) 2 ");

    // The same INSERTs fail within a transaction. The transaction is rolled back when the script
    // ends, so the DELETE has no effect.
    let text = format!("BEGIN;\nDELETE FROM t;\n{inserts}COMMIT;");
    let (_, error) = server.run(OutputMode::Csv, &text).await;
    assert_eq!(error, Some((6, "UNIQUE constraint failed: t.a".to_owned())));
    assert_eq!(server.csv("SELECT count(*) FROM t").await, "count(*) 2 ");

    // The shell sends both INSERTs in one request. When that request fails, the shell runs them
    // again one by one. The temporary table must still exist then, or the error would be "no such
    // table".
    let text = "CREATE TEMP TABLE v(a PRIMARY KEY);\nSELECT 1;\nINSERT INTO v VALUES(1);\n\
                INSERT INTO v VALUES(1);";
    let (_, error) = server.run(OutputMode::Csv, text).await;
    assert_eq!(error, Some((4, "UNIQUE constraint failed: v.a".to_owned())));
    let (_, error) = server.run(OutputMode::Csv, "\n\nSELEKT 1;").await;
    assert_eq!(error, Some((3, "near \"SELEKT\": syntax error".to_owned())));
}

#[tokio::test]
async fn many_statements_take_few_requests() {
    let server = server();
    let mut text = "CREATE TABLE t(a);\n".to_owned();
    text.push_str(&"INSERT INTO t VALUES('a row');\n".repeat(20_000));
    let (_, error) = server.run(OutputMode::Table, &text).await;
    assert_eq!(error, None);
    assert!(server.state.requests.load(Ordering::SeqCst) < 20);
    assert_eq!(server.csv("SELECT count(*) FROM t").await, "count(*) 20000 ");
    let (out, _) = server.run(OutputMode::Jsonl, "SELECT a FROM t").await;
    assert_eq!(out, "{\"a\":\"a row\"}\n".repeat(20_000));
}

#[tokio::test]
async fn consecutive_reads_share_round_trips_only_with_quire() {
    let script: String = (0..640).map(|n| format!("SELECT {n};")).collect();
    let expected: String = (0..640).map(|n| format!("{n}\n")).collect();
    for (is_quire, arrivals) in [(true, 0..64), (false, 640..700)] {
        let server = server();
        server.state.is_quire.store(is_quire, Ordering::SeqCst);
        assert_eq!(server.run(OutputMode::List, &script).await, (expected.clone(), None));
        let found = server.state.arrivals.load(Ordering::SeqCst);
        assert!(arrivals.contains(&found), "{found}");
    }
}

#[tokio::test]
async fn reads_that_are_sent_ahead_give_their_own_rows_after_a_fault_at_any_of_them() {
    let many = "WITH c(n) AS (SELECT 1 UNION SELECT n + 1 FROM c WHERE n < 900) SELECT n FROM c";
    let script = format!(
        "SELECT 'a';\n{many};\nSELECT * FROM missing;\nSELECT 'b';\nDELETE FROM t;\n\
         SELECT count(*) FROM t;\nSELECT 1 WHERE 0;\nINSERT INTO t VALUES(1);\n\
         SELECT count(*) FROM t;\nSELECT 'c'"
    );
    let server = server();
    server.state.is_quire.store(true, Ordering::SeqCst);
    server.run(OutputMode::List, "CREATE TABLE t(n)").await;
    let first: String = (1..=900).map(|n| format!("{n}\n")).collect();

    let stopped = server.run(OutputMode::List, &script).await;
    assert_eq!(stopped, (format!("a\n{first}"), Some((3, "no such table: missing".to_owned()))));
    for (before, fault) in (0..8).flat_map(|n| [(n, Fault::Close), (n, Fault::NotLeader)]) {
        *server.state.faults.lock() = (0..before).map(|_| None).chain([Some(fault)]).collect();
        let ran = server.run(OutputMode::List, &format!(".bail off\n{script}")).await;
        assert_eq!(ran, (format!("a\n{first}b\n0\n1\nc\n"), None), "{fault:?} after {before}");
        assert!(server.state.faults.lock().is_empty());
    }
}

#[tokio::test]
async fn dot_commands() {
    let server = server();
    let file = server.file("more.sql", "INSERT INTO t VALUES(7);\nSELECT x FROM t;\n");
    let text = format!(
        "CREATE TABLE t(x);\nCREATE INDEX i ON t(x);\nCREATE VIEW v AS SELECT 1;\n.tables\n\
         .tables v%\n.schema t\n.mode jsonl\n.read {}\n.quit\nSELEKT",
        file.display()
    );
    let (out, error) = server.run(OutputMode::Csv, &text).await;
    assert_eq!(error, None);
    assert_eq!(out, "t\nv\nv\nCREATE TABLE t(x);\nCREATE INDEX i ON t(x);\n{\"x\":7}\n");

    let (_, error) = server.run(OutputMode::Csv, "SELECT 1;\n.nonsense").await;
    assert_eq!(error, Some((2, "unknown command .nonsense; .help lists them".to_owned())));
    let (_, error) = server.run(OutputMode::Csv, ".backup copy.db").await;
    assert!(error.is_some_and(|(_, text)| text.contains("`quire dump DATABASE FILE`")));
    let itself = server.dir.path().join("loop.sql");
    server.file("loop.sql", &format!(".read {}", itself.display()));
    let (_, error) = server.run(OutputMode::Csv, &format!(".read {}", itself.display())).await;
    assert!(error.unwrap().1.starts_with(".read nests too deep"));
    let (_, error) = server.run(OutputMode::Csv, ".read /nowhere/at/all").await;
    assert!(error.unwrap().1.starts_with("cannot read /nowhere/at/all"));
}

#[test]
fn the_command_line() {
    #[derive(clap::Parser)]
    struct Cli {
        #[command(flatten)]
        sql: SqlArgs,
    }
    let parse = |words: &[&str]| <Cli as clap::Parser>::try_parse_from(words).map(|cli| cli.sql);
    let args = parse(&["sql", "--server", "a:1,b:2", "--mode", "csv", "shop", "SELECT 1"]).unwrap();
    assert_eq!(args.server.addresses(), ["a:1", "b:2"]);
    assert_eq!((args.mode, args.read), (OutputMode::Csv, None));
    assert_eq!((args.database.as_str(), args.sql.as_deref()), ("shop", Some("SELECT 1")));
    assert_eq!(args.timeout, Duration::from_secs(30));
    for limit in ["120", "2m"] {
        assert_eq!(parse(&["sql", "--timeout", limit, "shop"]).unwrap().timeout.as_secs(), 120);
    }
    assert!(parse(&["sql", "--read", "local", "shop", "--file", "x.sql"]).is_ok());
    assert!(parse(&["sql", "shop", "SELECT 1", "--file", "x.sql"]).is_err());
    assert!(parse(&["sql"]).is_err());
}
