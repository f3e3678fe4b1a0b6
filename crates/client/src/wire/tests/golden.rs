//! Compares every message, in each of its layouts, with its expected ("golden") bytes in
//! `testdata/messages.txt`. Each message must encode to its bytes, and the bytes must decode to the
//! message. `testdata/frames.txt` has more frames, some captured from a real dqlite server.
//!
//! [`no_message_is_missing`] fails for a message that is not in `requests()` or `responses()`.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Bytes, BytesMut};

use super::super::response::{Digest, Status, StatusMember};
use super::super::*;
use super::{encode_request, encode_response, encode_rows, frame, rows, unhex};
use crate::wire::supervisor::{
    CommitPiece, CommittedVersion, SupervisorAction, SupervisorRequest, SupervisorResponse,
};

const MESSAGES: &str = include_str!("../testdata/messages.txt");

fn bytes() -> BTreeMap<&'static str, Vec<u8>> {
    let lines = MESSAGES.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| {
            let (name, hex) = line.split_once(": ").expect(line);
            (name, unhex(&hex.replace(' ', "")))
        })
        .collect()
}

/// One value of every type that parameters can have.
fn params() -> Params {
    Params::new([
        ValueRef::Integer(-2),
        ValueRef::Float(1.5),
        ValueRef::Text(b"four"),
        ValueRef::Blob(&[1, 2, 3]),
        ValueRef::Null,
        ValueRef::Iso8601(b"2026-11-27 08:00:00"),
        ValueRef::Boolean(true),
    ])
}

fn one() -> Params {
    Params::new([ValueRef::Integer(1)])
}

fn statements() -> Vec<(&'static str, Request)> {
    let sql = || Text::from("SELECT ?");
    let prepare = |tail| Request::Prepare { database: 1, sql: "SELECT 1; --".into(), tail };
    let exec = |params| Request::Exec { database: 1, statement: 2, params };
    let query = |params| Request::Query { database: 1, statement: 2, params };
    let exec_sql = |params| Request::ExecSql { database: 1, sql: sql(), params };
    let query_sql = |params| Request::QuerySql { database: 1, sql: sql(), params };
    vec![
        ("> Prepare v0", prepare(false)),
        ("> Prepare v1", prepare(true)),
        ("> Exec v0, no parameters", exec(Params::default())),
        ("> Exec v0", exec(params())),
        ("> Exec v1", exec(one().widened())),
        ("> Query v0", query(one())),
        ("> Query v1", query(params().widened())),
        ("> ExecSql v0", exec_sql(one())),
        ("> ExecSql v1", exec_sql(one().widened())),
        ("> QuerySql v0, no parameters", query_sql(Params::default())),
        ("> QuerySql v0", query_sql(one())),
        ("> QuerySql v1", query_sql(one().widened())),
    ]
}

/// Every action of the requests that manage whole databases.
fn database_requests() -> Vec<(&'static str, Request)> {
    let name = || Text::from("shop");
    let (catalog, import) = (Request::Catalog, Request::Import);
    let target =
        |replace, check| ImportTarget { name: name(), page_size: 4096, pages: 3, replace, check };
    let pages = |pages| ImportAction::Pages { id: 258, first: 2, pages: Bytes::from_static(pages) };
    let finish = |digest| ImportAction::Finish { id: 258, target: target(false, true), digest };
    let remove = ScheduleAction::Remove(name(), "/backups".into());
    let supervise = |action| {
        Request::Supervise(SupervisorRequest { supervisor: 258, databases: vec![name()], action })
    };
    let piece = CommitPiece {
        base: DatabaseVersion { database: 2, version: 3 },
        page_count: 7,
        digest: 6 << 64 | 5,
        number: 4,
        is_last: true,
        pages: Bytes::from_static(b"\x01\0\0\0a page"),
    };
    vec![
        ("> Catalog, create", catalog(CatalogAction::Create(name()))),
        ("> Catalog, drop", catalog(CatalogAction::Drop(name()))),
        ("> Catalog, rename", catalog(CatalogAction::Rename(name(), "store".into()))),
        ("> Import, begin, replace", import(ImportAction::Begin(target(true, true)))),
        ("> Import, begin, no check", import(ImportAction::Begin(target(false, false)))),
        ("> Import, pages", import(pages(b"sixteen bytes..."))),
        ("> Import, no pages", import(pages(b""))),
        ("> Import, finish", import(finish(Some(6 << 64 | 5)))),
        ("> Import, finish without a digest", import(finish(None))),
        ("> Import, cancel", import(ImportAction::Cancel(258))),
        ("> Backup", Request::Backup { name: name() }),
        ("> Auth", Request::Auth { token: "qt_a_b".into() }),
        (
            "> Watch",
            Request::Watch { database: 1, seen: DatabaseVersion { database: 2, version: 3 } },
        ),
        ("> Supervise, take", supervise(SupervisorAction::Take { machine: "web-1".into() })),
        ("> Supervise, renew", supervise(SupervisorAction::Renew)),
        ("> Supervise, commit", supervise(SupervisorAction::Commit(piece))),
        ("> Supervise, release", supervise(SupervisorAction::Release { alert: "differs".into() })),
        ("> Schedule, list", Request::Schedule(ScheduleAction::List)),
        ("> Schedule, add", Request::Schedule(ScheduleAction::Add(schedule()))),
        ("> Schedule, remove", Request::Schedule(remove)),
    ]
}

fn supervised() -> SupervisorResponse {
    let at = DatabaseVersion { database: 2, version: 3 };
    let databases = vec![CommittedVersion { at, page_size: 4096, digest: 6 << 64 | 5 }];
    SupervisorResponse { must_hand_over: true, databases }
}

fn schedule() -> Schedule {
    Schedule { database: "shop".into(), destination: "/backups".into(), every_ms: 1500, keep: 7 }
}

fn schedules() -> Vec<ScheduleStatus> {
    let error = "no space".into();
    vec![ScheduleStatus { schedule: schedule(), succeeded_ms: 258, member: 2, error }]
}

fn requests() -> Vec<(&'static str, Request)> {
    let name = || Text::from("shop");
    let address = || Text::from("10.0.0.1:9001");
    let mut all = vec![
        ("> Leader", Request::Leader),
        ("> Client", Request::Client { id: 258 }),
        ("> Open", Request::Open { name: name(), flags: 3, vfs: "volatile".into() }),
        ("> Finalize", Request::Finalize { database: 1, statement: 2 }),
        ("> Interrupt", Request::Interrupt { database: 1 }),
        ("> Connect", Request::Connect { id: 2, address: address() }),
        ("> Add", Request::Add { id: 2, address: address() }),
        ("> Assign", Request::Assign { id: 2, role: Some(1) }),
        ("> Assign without a role", Request::Assign { id: 2, role: None }),
        ("> Remove", Request::Remove { id: 2 }),
        ("> Dump", Request::Dump { name: name() }),
        ("> Cluster", Request::Cluster { format: 1 }),
        ("> Transfer", Request::Transfer { id: 2 }),
        ("> Describe", Request::Describe { format: 0 }),
        ("> Weight", Request::Weight { weight: 258 }),
        ("> Hello", Request::Hello { version: 1, flags: 1 }),
        ("> ReadLevel", Request::ReadLevel { level: 2, max_staleness_ms: 250 }),
        ("> Digest", Request::Digest { database: name(), flags: 1 }),
        ("> Databases", Request::Databases),
        ("> Checkpoint", Request::Checkpoint { database: name() }),
        ("> RequestId", Request::RequestId { database: 1, id: *b"sixteen bytes...", age_ms: 1500 }),
        ("> Status", Request::Status),
        ("> Schema", Request::Schema),
        ("> Sessions", Request::Sessions),
        ("> EndSession", Request::EndSession { id: 258 }),
        ("> Replace", Request::Replace { old: 3, new: 258 }),
        ("> Outcome", Request::Outcome { database: 1, outcome: Bytes::from_static(b"order 7") }),
    ];
    let update = BatchItem { sql: "UPDATE".into(), changes: Some(1), params: one().widened() };
    let delete = Params::default().widened();
    let delete = BatchItem { sql: "DELETE".into(), changes: None, params: delete };
    all.push(("> Batch", Request::Batch { database: 1, statements: vec![update, delete] }));
    all.extend(statements());
    all.extend(database_requests());
    all
}

fn table() -> Bytes {
    let values = vec![
        Value::Integer(-2),
        Value::Float(1.5),
        Value::Text("four".into()),
        Value::Blob(vec![1, 2, 3].into()),
        Value::Null,
        Value::UnixTime(1_800_000_000),
        Value::Iso8601("2026-11-27".into()),
        Value::Boolean(true),
    ];
    let names: Vec<Vec<u8>> = (b'a'..=b'h').map(|letter| vec![letter]).collect();
    let message = encode_rows(&names, &[values], RowsEnd::Done);
    frame(&message).body
}

fn already_executed() -> Response {
    let outcome = Bytes::from_static(b"order 7");
    Response::AlreadyExecuted { last_insert_id: -2, rows_affected: 3, outcome }
}

fn status() -> Status {
    let member = |id, address: &str, answered_ms, trouble: &str| {
        let (address, trouble) = (address.into(), trouble.into());
        let (behind, room_bytes) = (id, response::UNKNOWN);
        StatusMember {
            id,
            address,
            role: 1,
            answered_ms,
            last_error: trouble,
            missing_entries: behind,
            room_bytes,
        }
    };
    Status {
        node: 2,
        term: 3,
        leader: 4,
        heard_ms: 5000,
        members: vec![
            member(2, "10.0.0.1:9001", 0, ""),
            member(4, "10.0.0.2:9001", response::NEVER_MS, "does not answer"),
        ],
        why: "no leader".into(),
        wrong: "silent".into(),
    }
}

fn schema_status() -> SchemaStatus {
    let node = SchemaNode {
        id: 3,
        name: "node-3".into(),
        address: "10.0.0.3:9001".into(),
        schema: 3,
        api_extensions: 2,
        status: "Blocked".into(),
        message: "waiting".into(),
    };
    SchemaStatus {
        node: 2,
        database: "main".into(),
        schema: 3,
        api_extensions: 2,
        gate: "waits".into(),
        open: 0,
        nodes: vec![node],
        trouble: "no leader".into(),
    }
}

fn sessions() -> Sessions {
    let session = SessionInfo {
        id: 258,
        from: "10.0.0.9:40000".into(),
        database: "shop".into(),
        statement: "SELECT 1".into(),
        flags: sessions::SESSION_RUNNING,
        since_ms: 3,
        transaction_ms: 4,
        holds_slot_ms: 5,
        others_waited_ms: 6,
        waits_for_slot_ms: response::NEVER_MS,
        memory_bytes: 7,
    };
    Sessions { node: 2, total: 9, sessions: vec![session] }
}

fn responses() -> Vec<(&'static str, Response, ResponseDialect)> {
    let address = || Text::from("10.0.0.1:9001");
    let node = |role| NodeInfo { id: 2, address: address(), role };
    let stmt = |tail| Response::Stmt { database: 1, statement: 2, params: 3, tail };
    let file = |name: &str, content: &'static [u8]| DumpFile {
        name: name.into(),
        content: Bytes::from_static(content),
    };
    let digest = Digest {
        member: 1,
        database: 2,
        version: 3,
        log_index: 4,
        digest: [5, 6],
        pages: 7,
        state: response::DIGEST_DAMAGED,
    };
    let now = ResponseDialect::default();
    let legacy = ResponseDialect { legacy: true, ..now };
    let bare = ResponseDialect { roles: false, ..now };
    let none = encode_rows(&[], &[], RowsEnd::Done);
    let part = encode_rows(&[b"a".to_vec()], &[vec![Value::Integer(1)]], RowsEnd::Part);
    vec![
        ("< Failure", Response::failure(code::NOT_LEADER, code::NOT_LEADER_TEXT), now),
        ("< Node", Response::Node { id: 2, address: address() }, now),
        ("< Node, no leader", Response::Node { id: 0, address: "".into() }, now),
        ("< Node, legacy", Response::NodeLegacy { address: address() }, legacy),
        ("< Welcome", Response::Welcome { heartbeat_timeout_ms: 15_000 }, now),
        ("< Nodes, format 0", Response::Nodes { nodes: vec![node(None), node(None)] }, bare),
        ("< Nodes, format 1", Response::Nodes { nodes: vec![node(Some(0)), node(Some(2))] }, now),
        ("< Db", Response::Db { id: 1 }, now),
        ("< Stmt v0", stmt(None), now),
        ("< Stmt v1", stmt(Some(9)), now),
        ("< Result", Response::Result { last_insert_id: -2, rows_affected: 3 }, now),
        ("< Rows", Response::Rows(table()), now),
        ("< Rows, no columns", Response::Rows(frame(&none).body), now),
        ("< Rows, more to come", Response::Rows(frame(&part).body), now),
        ("< Empty", Response::Empty, now),
        (
            "< Files",
            Response::Files {
                files: vec![file("a.db", b"sixteen bytes..."), file("a.db-wal", b"")],
            },
            now,
        ),
        ("< Metadata", Response::Metadata { failure_domain: 2, weight: 258 }, now),
        ("< HelloOk", Response::HelloOk { version: 1, node: 2, cluster: None }, now),
        (
            "< HelloOk with a cluster",
            Response::HelloOk { version: 5, node: 2, cluster: std::num::NonZeroU64::new(3) },
            now,
        ),
        ("< DigestOk", Response::DigestOk(digest), now),
        ("< DatabasesOk", Response::DatabasesOk { names: vec!["shop".into(), "a".into()] }, now),
        ("< AlreadyExecuted", already_executed(), now),
        ("< StatusOk", Response::StatusOk(status()), now),
        ("< SchemaOk", Response::SchemaOk(schema_status()), now),
        ("< SessionsOk", Response::SessionsOk(sessions()), now),
        ("< SessionEnded", Response::SessionEnded { what: sessions::ENDED_TRANSACTION }, now),
        ("< ImportOk", Response::ImportOk { id: 258, pages: 3 }, now),
        ("< WatchOk", Response::WatchOk(DatabaseVersion { database: 2, version: 3 }), now),
        ("< SchedulesOk", Response::SchedulesOk(schedules()), now),
        ("< SuperviseOk", Response::SuperviseOk(supervised()), now),
    ]
}

/// Formats a message as a line of `messages.txt`. A failing test prints this line, so that the
/// author of a new message can copy it into the file.
fn line(name: &str, bytes: &[u8]) -> String {
    let words: Vec<String> = bytes
        .chunks(8)
        .map(|word| word.iter().map(|byte| format!("{byte:02x}")).collect())
        .collect();
    format!("{name}: {}", words.join(" "))
}

#[test]
fn every_message_has_its_bytes() {
    let golden = bytes();
    let mut wrong = Vec::new();
    let mut check = |name: &str, encoded: BytesMut| match golden.get(name) {
        Some(bytes) if *bytes == encoded => {}
        _ => wrong.push(line(name, &encoded)),
    };
    for (name, request) in requests() {
        check(name, encode_request(&request));
    }
    for (name, response, _) in responses() {
        check(name, encode_response(&response));
    }
    for handshake in [Handshake::Current, Handshake::Legacy, Handshake::Peer] {
        check(&format!("> handshake {handshake:?}"), BytesMut::from(&handshake.bytes()[..]));
    }
    assert!(wrong.is_empty(), "not as in messages.txt:\n{}", wrong.join("\n"));
}

#[test]
fn every_message_is_read_from_its_bytes() {
    let golden = bytes();
    for (name, request) in requests() {
        assert_eq!(Request::decode(&frame(&golden[name])), Ok(request), "{name}");
    }
    for (name, response, dialect) in responses() {
        let read = Response::decode_as(&frame(&golden[name]), dialect);
        assert_eq!(read, Ok(response), "{name}");
    }
    let (names, table, end) = rows(&frame(&golden["< Rows"]).body).unwrap();
    assert_eq!((names.len(), table.len(), end), (8, 1, RowsEnd::Done));
    assert_eq!(table[0][5], Value::UnixTime(1_800_000_000));
}

/// Checks that `requests()` and `responses()` cover every message type that the decoder knows, in
/// each layout (the header's field `schema`).
#[test]
fn no_message_is_missing() {
    let here: BTreeSet<(u8, u8)> =
        requests().iter().map(|(_, request)| (request.kind(), request.schema())).collect();
    let answers: BTreeSet<(u8, u8)> =
        responses().iter().map(|(_, response, _)| (response.kind(), response.schema())).collect();
    for kind in 0..=255 {
        for schema in 0..3 {
            let header = Header { words: 1, kind, schema };
            let frame = Frame { header, body: Bytes::from_static(&[0; 8]) };
            let unknown = matches!(
                Request::decode(&frame),
                Err(WireError::UnknownRequest(_) | WireError::UnknownSchema { .. })
            );
            assert_eq!(here.contains(&(kind, schema)), !unknown, "request {kind} v{schema}");
            let unknown = matches!(
                Response::decode(&frame),
                Err(WireError::UnknownResponse(_) | WireError::Malformed("schema of a response"))
            );
            assert_eq!(answers.contains(&(kind, schema)), !unknown, "response {kind} v{schema}");
        }
    }
}
