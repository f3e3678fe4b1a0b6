//! A client's SQL must not access files, change the format of the database file, or affect other
//! sessions.

use std::time::Duration;

use crate::common::{Member, Replicas, fails, one, query, run, try_run};
use quire::internal::sqlite::StatementInfo;
use quire::internal::sqlite::{Connection, DatabaseView};
use quire_disk::Disk;
use rusqlite::ffi;

fn refused(connection: &Connection, sql: &str) {
    let error = fails(connection, sql);
    assert_eq!(error.code, ffi::SQLITE_AUTH, "{sql}");
    let denied = connection.findings().denied.unwrap();
    assert_eq!(error.message, format!("not authorized: {denied}"), "{sql}");
}

#[test]
fn pragmas_that_would_change_the_file_or_the_node() {
    let replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE t(a); INSERT INTO t VALUES(1)");
    for (sql, what) in [
        ("PRAGMA writable_schema=ON", "PRAGMA writable_schema"),
        ("PRAGMA Schema_Version=99", "PRAGMA schema_version"),
        ("PRAGMA temp_store_directory='/tmp'", "PRAGMA temp_store_directory"),
        ("PRAGMA data_store_directory='/tmp'", "PRAGMA data_store_directory"),
        ("PRAGMA cell_size_check=OFF", "PRAGMA cell_size_check"),
        ("PRAGMA hard_heap_limit=1", "PRAGMA hard_heap_limit"),
        ("PRAGMA delete_database", "PRAGMA delete_database"),
        ("PRAGMA max_page_count=1", "PRAGMA max_page_count"),
        ("PRAGMA no_such_thing", "PRAGMA no_such_thing"),
        ("EXPLAIN PRAGMA writable_schema=1", "PRAGMA writable_schema"),
    ] {
        for connection in [&writer, &replicas.reader(&replicas.leader.store)] {
            refused(connection, sql);
            assert_eq!(connection.findings().denied.as_deref(), Some(what));
        }
    }
}

/// Nearly every SQLite program begins with some of the pragmas below. They succeed and change
/// nothing. A pragma that returns a value returns the node's setting, not the requested one.
#[test]
fn settings_that_the_node_decides_are_accepted_and_change_nothing() {
    let mut replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE t(a); INSERT INTO t VALUES(1)");
    replicas.replicate();
    let shared = replicas.reader(&replicas.leader.store);
    let settings = "SELECT (SELECT journal_mode FROM pragma_journal_mode), \
        (SELECT synchronous FROM pragma_synchronous), (SELECT temp_store FROM pragma_temp_store), \
        (SELECT page_size FROM pragma_page_size), (SELECT encoding FROM pragma_encoding), \
        (SELECT locking_mode FROM pragma_locking_mode)";
    let in_force = [["delete", "0", "0", "4096", "UTF-8", "normal"]];
    for (sql, answer) in [
        ("PRAGMA journal_mode=WAL", "delete"),
        ("PRAGMA main.journal_mode = OFF", "delete"),
        ("PRAGMA journal_mode(MEMORY)", "delete"),
        ("pragma \"journal_mode\" = 'persist';", "delete"),
        ("PRAGMA locking_mode=EXCLUSIVE", "normal"),
        ("PRAGMA mmap_size=1000000", "0"),
        ("PRAGMA secure_delete=OFF", "0"),
        ("PRAGMA journal_size_limit=67108864", "-1"),
        ("PRAGMA wal_autocheckpoint=10", "1000"),
        ("PRAGMA threads=4", "0"),
        ("PRAGMA analysis_limit=400", "0"),
        ("PRAGMA wal_checkpoint(TRUNCATE)", "0 -1 -1"),
        ("PRAGMA synchronous=FULL", ""),
        ("PRAGMA page_size=8192", ""),
        ("PRAGMA cache_size=-99999999", ""),
        ("PRAGMA temp_store=MEMORY", ""),
        ("PRAGMA encoding='UTF-16'", ""),
        ("PRAGMA automatic_index=OFF", ""),
        ("PRAGMA read_uncommitted=1", ""),
        ("PRAGMA trusted_schema=OFF", ""),
        ("PRAGMA trusted_schema=ON", ""),
        ("PRAGMA cell_size_check=1", ""),
        ("PRAGMA writable_schema=OFF", ""),
        ("PRAGMA foreign_keys=ON", ""),
        ("PRAGMA legacy_alter_table=OFF", ""),
    ] {
        for connection in [&writer, &shared] {
            // The second time, the statement may come from the cache.
            for _ in 0..2 {
                let rows: Vec<String> =
                    query(connection, sql).iter().map(|row| row.join(" ")).collect();
                assert_eq!(rows.join("\n"), answer, "{sql}");
            }
            assert_eq!(query(connection, settings), in_force, "{sql}");
        }
        assert_eq!(
            shared.describe(sql).unwrap(),
            StatementInfo {
                readonly: true,
                columns: if answer.is_empty() { 0 } else { answer.split(' ').count() },
                ..StatementInfo::default()
            }
        );
    }
    run(&writer, "VACUUM; INSERT INTO t VALUES(2)");
    replicas.replicate();
    assert_eq!(replicas.one("PRAGMA page_size"), "4096");
    // Statements that follow such pragmas in the same text still run.
    run(&writer, "PRAGMA journal_mode=WAL; PRAGMA synchronous=1; INSERT INTO t VALUES(3)");
    assert_eq!(one(&writer, "SELECT count(*) FROM t"), "3");
}

#[test]
fn files_cannot_be_named() {
    let dir = tempfile::tempdir().unwrap();
    let outside = dir.path().join("out.db");
    let outside = outside.to_str().unwrap();
    let mut replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE t(a); INSERT INTO t VALUES(1)");
    for sql in [
        format!("ATTACH '{outside}' AS x"),
        format!("ATTACH 'file:{outside}' AS x"),
        format!("ATTACH 'file:'||'{outside}'||'?vfs=unix' AS x"),
        format!("ATTACH (SELECT '{outside}') AS x"),
        "ATTACH ?1 AS x".to_owned(),
        "ATTACH NULL AS x".to_owned(),
        "ATTACH '1' AS x".to_owned(),
        "ATTACH 'file::memory:?cache=shared' AS x".to_owned(),
    ] {
        refused(&writer, &sql);
    }
    for name in ["load_extension", "fts3_tokenizer"] {
        refused(&writer, &format!("SELECT {name}('/tmp/x.so')"));
        run(&writer, &format!("CREATE VIEW v_{name} AS SELECT {name}('/tmp/x.so')"));
        let error = fails(&writer, &format!("SELECT * FROM v_{name}"));
        assert_eq!(error.message, format!("unsafe use of {name}()"));
    }
    for sql in [format!("VACUUM INTO '{outside}'"), format!("VACUUM INTO 'file:'||'{outside}'")] {
        fails(&writer, &sql);
    }
    assert!(std::fs::read_dir(dir.path()).unwrap().next().is_none(), "no file was made");
    replicas.replicate();
    let names = replicas.leader.disk.list("databases").unwrap();
    // Only the database's own two files may exist. The node creates them when it needs them.
    assert!(names.iter().all(|name| ["db.db", "db.sum"].contains(&&**name)), "{names:?}");
    assert!(replicas.leader.disk.list("").unwrap().iter().all(|name| name == "databases"));
    // An attached database without a file name is private to the connection. Writing to it creates
    // no version.
    let version = replicas.leader.store.head().version;
    run(&writer, "ATTACH ':memory:' AS m; CREATE TABLE m.x(a); INSERT INTO m.x SELECT a FROM t");
    run(&writer, "ATTACH '' AS f; CREATE TABLE f.x(a); INSERT INTO f.x SELECT a FROM m.x");
    assert_eq!(one(&writer, "SELECT count(*) FROM f.x JOIN m.x USING(a)"), "1");
    assert_eq!(replicas.leader.store.head().version, version);
    run(&writer, "BEGIN; INSERT INTO m.x VALUES(7); INSERT INTO t VALUES(7); COMMIT; DETACH m");
    replicas.replicate();
    assert_eq!(replicas.one("SELECT group_concat(a) FROM t"), "1,7");
}

/// `CREATE TABLE temp.t` makes a temporary table too. On a shared connection, all sessions would
/// see that table.
#[test]
fn what_needs_an_own_connection_is_noted_on_a_shared_one() {
    let replicas = Replicas::new();
    run(&replicas.writer(), "CREATE TABLE t(a)");
    let shared = replicas.connect(&replicas.leader.store, DatabaseView::Head, true);
    shared.link().allow_write(true);
    for sql in [
        "BEGIN",
        "COMMIT",
        "SAVEPOINT s",
        "PRAGMA foreign_keys=OFF",
        "PRAGMA busy_timeout",
        "ATTACH ':memory:' AS m",
        "CREATE TEMP TABLE tt(a)",
        "CREATE TABLE temp.tt(a)",
        "CREATE TEMP VIEW tv AS SELECT 1",
        "CREATE TEMP TRIGGER tr AFTER INSERT ON t BEGIN SELECT 1; END",
        "CREATE VIRTUAL TABLE temp.f USING fts5(x)",
        "SELECT changes()",
        "INSERT INTO t VALUES(last_insert_rowid())",
        "VACUUM",
    ] {
        let described = shared.describe(sql);
        if sql == "VACUUM" {
            // SQLite calls the authorizer for VACUUM only when it runs.
            assert_eq!(fails(&shared, sql).code, ffi::SQLITE_AUTH);
            assert!(shared.findings().needs_own_connection);
            continue;
        }
        assert!(described.unwrap().needs_own_connection, "{sql}");
        assert_eq!(shared.findings().denied, None, "{sql}");
    }
    assert_eq!(shared.findings().busy_timeout, None);
    assert_eq!(one(&shared, "PRAGMA busy_timeout=100"), "100");
    assert_eq!(shared.findings().busy_timeout, Some(Duration::from_millis(100)));
    assert_eq!(one(&shared, "PRAGMA foreign_keys"), "1");
    run(&shared, "CREATE TABLE fk(a REFERENCES t(a)); PRAGMA user_version=5; PRAGMA table_info(t)");
    assert!(shared.is_autocommit());
    assert_eq!(query(&shared, "SELECT name FROM pragma_table_info('t')"), [["a"]]);
}

/// SQLite executes a PRAGMA while preparing it. So a PRAGMA from the statement cache would do
/// nothing.
#[test]
fn pragmas_act_every_time() {
    let replicas = Replicas::new();
    let own = replicas.writer();
    for _ in 0..3 {
        // The inner loop must not set an on/off PRAGMA. SQLite would then prepare all cached
        // statements again, which would hide a PRAGMA that does nothing.
        for size in ["10", "-500", "10", "-500"] {
            run(&own, &format!("PRAGMA cache_size={size}"));
            assert!(own.findings().pins_connection);
            assert_eq!(one(&own, "PRAGMA cache_size"), size);
            let timeout = size.trim_start_matches('-');
            run(&own, &format!("PRAGMA busy_timeout={timeout}"));
            assert!(own.findings().busy_timeout.is_some());
            assert_eq!(one(&own, "PRAGMA busy_timeout"), timeout);
        }
        run(&own, "PRAGMA case_sensitive_like=ON");
        assert_eq!(one(&own, "SELECT 'a' LIKE 'A'"), "0");
        run(&own, "PRAGMA case_sensitive_like=OFF");
        assert_eq!(one(&own, "SELECT 'a' LIKE 'A'"), "1");
        for value in ["0", "1"] {
            run(&own, &format!("PRAGMA foreign_keys={value}"));
            assert_eq!(one(&own, "PRAGMA foreign_keys"), value);
        }
    }
}

#[test]
fn one_session_does_not_see_the_others_pragmas() {
    let replicas = Replicas::new();
    let (own, other) = (replicas.writer(), replicas.deferred());
    let shared = replicas.reader(&replicas.leader.store);
    run(&own, "PRAGMA foreign_keys=OFF; PRAGMA recursive_triggers=ON; PRAGMA query_only=ON");
    assert_eq!(fails(&own, "CREATE TABLE t(a)").primary(), ffi::SQLITE_READONLY);
    assert_eq!(one(&other, "PRAGMA foreign_keys"), "1");
    assert_eq!(one(&other, "PRAGMA query_only"), "0");
    assert_eq!(fails(&shared, "PRAGMA foreign_keys=OFF").code, ffi::SQLITE_AUTH);
    assert_eq!(fails(&shared, "PRAGMA query_only=0x1").code, ffi::SQLITE_AUTH);
}

#[test]
fn a_write_to_the_schema_table_or_a_shadow_table() {
    let replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE VIRTUAL TABLE f USING fts5(x); CREATE TABLE t(a)");
    for sql in [
        "UPDATE sqlite_schema SET sql = 'x'",
        "INSERT INTO sqlite_schema VALUES('table', 'x', 'x', 0, 'CREATE TABLE x(a)')",
        "DELETE FROM f_data",
        "DROP TABLE f_content",
    ] {
        assert!(try_run(&writer, sql, &[]).is_err(), "{sql}");
    }
    run(&writer, "INSERT INTO f VALUES('fine')");
}

#[test]
fn a_name_that_sqlite_is_given_opens_once_and_for_its_own_connection_only() {
    let member = Member::new(quire_fake_disk::FakeDisk::new(), 4096);
    drop(member);
    // The first connection registers the VFS.
    let replicas = Replicas::new();
    let _connection = replicas.writer();
    for name in ["1", "db.db", "db", "file:1?vfs=quire", ""] {
        let flags = rusqlite::OpenFlags::default();
        let opened = rusqlite::Connection::open_with_flags_and_vfs(name, flags, "quire");
        let wrote = opened.and_then(|sqlite| sqlite.execute_batch("CREATE TABLE main.t(a)"));
        assert!(name.is_empty() || wrote.is_err(), "{name}");
    }
}

/// Parsing a REGEXP pattern of some megabytes would take gigabytes of memory, which no limit
/// counts.
#[test]
fn a_long_pattern_is_refused() {
    let replicas = Replicas::new();
    let sql = r"SELECT 'a' REGEXP replace(hex(zeroblob(2000)), '0', '\w')";
    let error = fails(&replicas.writer(), sql);
    assert!(error.message.contains("longer than 4096 bytes"), "{error:?}");
}
