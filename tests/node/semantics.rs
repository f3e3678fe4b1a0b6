//! SQLite's semantics on the page store, on the leader and on a follower that only applies deltas.
//! Tests that need only SQL are golden scripts: see `scripts.rs`.

use crate::common::{Replicas, fails, numbers, one, query, run, try_run};
use quire::internal::sqlite::Value;
use quire_store::pages::DirtyPages;
use rusqlite::ffi;

#[test]
fn auto_vacuum_full_and_incremental() {
    let mut replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE big(id INTEGER PRIMARY KEY, x BLOB); INSERT INTO big VALUES(0,'')");
    let fill = format!("{} INSERT INTO big SELECT i, randomblob(3000) FROM c", numbers(2000));
    run(&writer, "PRAGMA auto_vacuum=FULL; VACUUM");
    run(&writer, &fill);
    let full = replicas.leader.store.head().page_count;
    run(&writer, "DELETE FROM big WHERE id > 10");
    assert!(replicas.leader.store.head().page_count < full / 10, "cut at the commit");
    replicas.replicate();
    assert_eq!(one(&replicas.own_reader(&replicas.follower.store), "PRAGMA auto_vacuum"), "1");
    run(&writer, "DELETE FROM big; PRAGMA auto_vacuum=INCREMENTAL; VACUUM");
    run(&writer, &fill);
    run(&writer, "DELETE FROM big WHERE id > 10");
    let kept = replicas.leader.store.head().page_count;
    assert!(kept >= full - 10);
    query(&writer, "PRAGMA incremental_vacuum(1000)");
    assert!(replicas.leader.store.head().page_count <= kept - 1000);
    replicas.replicate();
    assert_eq!(replicas.one("SELECT count(*) FROM big"), "10");
}

/// With the default busy timeout of five seconds, a writer without the write slot would sleep
/// inside SQLite. That would block a thread that other work needs.
#[test]
fn without_the_slot_a_writer_is_busy_at_once() {
    let mut replicas = Replicas::new();
    let (writer, other) = (replicas.writer(), replicas.deferred());
    run(&writer, "CREATE TABLE t(a); BEGIN IMMEDIATE; INSERT INTO t VALUES(1)");
    let begun = std::time::Instant::now();
    for sql in ["BEGIN IMMEDIATE", "INSERT INTO t VALUES(2)", "PRAGMA user_version = 3"] {
        assert_eq!(fails(&other, sql).code, ffi::SQLITE_BUSY, "{sql}");
    }
    assert!(begun.elapsed() < std::time::Duration::from_secs(15), "each waited for five seconds");
    run(&other, "PRAGMA busy_timeout = 60000");
    assert_eq!(one(&other, "PRAGMA busy_timeout"), "60000");
    assert_eq!(fails(&other, "BEGIN IMMEDIATE").code, ffi::SQLITE_BUSY);
    assert!(begun.elapsed() < std::time::Duration::from_secs(60), "it waited for the slot");
    assert_eq!(one(&other, "SELECT count(*) FROM t"), "0", "and readers are not blocked");
    run(&writer, "COMMIT");
    replicas.replicate();
    let reader = replicas.own_reader(&replicas.follower.store);
    assert_eq!(fails(&reader, "INSERT INTO t VALUES(2)").primary(), ffi::SQLITE_READONLY);
}

#[test]
fn a_freeze_that_fails_rolls_back_and_the_next_write_goes_through() {
    let mut replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE t(a); INSERT INTO t VALUES(1)");
    replicas.replicate();
    for (insert, commit) in
        [("INSERT INTO t VALUES(2)", ""), ("BEGIN; INSERT INTO t VALUES(2)", "COMMIT")]
    {
        let before = replicas.leader.store.head();
        if commit.is_empty() {
            replicas.leader.store.rewind();
        } else {
            run(&writer, insert);
            replicas.leader.store.rewind();
        }
        let error = fails(&writer, if commit.is_empty() { insert } else { commit });
        assert_eq!(error.primary(), ffi::SQLITE_IOERR);
        assert!(
            matches!(error.cause.as_deref(), Some(quire_store::pages::PagesError::NotLeader)),
            "{error:?}"
        );
        assert!(writer.is_autocommit(), "the transaction is over");
        assert_eq!(one(&writer, "SELECT group_concat(a) FROM t"), "1");
        assert_eq!(replicas.leader.store.head(), before);
        replicas.leader.store.open_slot(1);
        run(&writer, "INSERT INTO t VALUES(3); DELETE FROM t WHERE a = 3");
        replicas.replicate();
    }
}

#[test]
fn a_transaction_over_the_limit_is_full_and_nothing_else() {
    let mut replicas = Replicas::new();
    replicas.transaction_bytes_max = 1 << 20;
    let writer = replicas.writer();
    run(&writer, "PRAGMA cache_size=10; CREATE TABLE t(id INTEGER PRIMARY KEY, x)");
    run(&writer, "INSERT INTO t VALUES(0, 'first')");
    let much = format!("{} INSERT INTO t SELECT i, randomblob(1000) FROM c", numbers(3000));
    assert_eq!(fails(&writer, &much).code, ffi::SQLITE_FULL);
    assert!(writer.is_autocommit());
    assert_eq!(one(&writer, "SELECT count(*) FROM t"), "1");
    run(&writer, "BEGIN; INSERT INTO t VALUES(-1, 'in a transaction')");
    assert_eq!(fails(&writer, &much).code, ffi::SQLITE_FULL);
    if !writer.is_autocommit() {
        run(&writer, "ROLLBACK");
    }
    run(&writer, "INSERT INTO t VALUES(-2, 'after')");
    replicas.replicate();
    assert_eq!(replicas.one("SELECT group_concat(id) FROM (SELECT id FROM t ORDER BY id)"), "-2,0");
    // The limit counts each changed page once. So 2000 updates of the same rows stay below it.
    let again = "UPDATE t SET x = randomblob(2000)";
    run(&writer, &format!("BEGIN; {}; COMMIT", vec![again; 2000].join(";")));
    // The next transaction updates existing rows and then exceeds the limit. Its rollback writes
    // the old pages back, and the limit applies to these writes too. The connection must still
    // work afterwards.
    let fill = format!("{} INSERT INTO t SELECT i, randomblob(1000) FROM c", numbers(200));
    run(&writer, &fill);
    run(&writer, "BEGIN; UPDATE t SET x = randomblob(900)");
    assert_eq!(
        fails(&writer, &much.replace("SELECT i,", "SELECT i + 1000,")).code,
        ffi::SQLITE_FULL
    );
    if !writer.is_autocommit() {
        run(&writer, "ROLLBACK");
    }
    run(&writer, "DELETE FROM t WHERE id > 0");
    replicas.replicate();
    assert_eq!(replicas.one("SELECT count(*) FROM t"), "2");
}

#[test]
fn cells_of_all_sizes() {
    let mut replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE t(id INTEGER PRIMARY KEY, x); CREATE INDEX tx ON t(x)");
    // Adds sizes around the points where a value no longer fits into its b-tree page, or exactly
    // fills its overflow pages.
    let mut sizes: Vec<usize> = (0..40).collect();
    for around in [1002, 2036, 4061, 4092, 4096, 8184, 12276, 65535] {
        sizes.extend(around - 4..=around + 4);
    }
    run(&writer, "BEGIN");
    for size in &sizes {
        let blob = Value::Blob(vec![(size % 251) as u8; *size].into());
        try_run(&writer, "INSERT INTO t(x) VALUES(?)", &[blob]).unwrap();
    }
    run(&writer, "COMMIT; DELETE FROM t WHERE id % 3 = 0; UPDATE t SET x = x||x WHERE id % 3 = 1");
    replicas.replicate();
    assert_eq!(replicas.one("SELECT count(*) FROM t"), (sizes.len() - sizes.len() / 3).to_string());
}

#[test]
fn page_sizes_of_512_and_65536() {
    for page_size in [512, 1024, 65_536] {
        let mut replicas = Replicas::with_page_size(page_size);
        let (early, writer) = (replicas.reader(&replicas.follower.store), replicas.writer());
        assert_eq!(query(&early, "SELECT * FROM sqlite_schema"), Vec::<Vec<String>>::new());
        run(&writer, "CREATE TABLE t(id INTEGER PRIMARY KEY, x); CREATE INDEX tx ON t(x)");
        run(
            &writer,
            &format!("{} INSERT INTO t SELECT i, hex(randomblob(20)) FROM c", numbers(3000)),
        );
        run(
            &writer,
            "DELETE FROM t WHERE id % 2; UPDATE t SET x = 'y'||x WHERE id % 5 = 0; VACUUM",
        );
        replicas.replicate();
        assert_eq!(replicas.one("PRAGMA page_size"), page_size.to_string());
        assert_eq!(one(&early, "SELECT count(*) FROM t"), "1500");
        for member in [&replicas.leader, &replicas.follower] {
            member.checkpoint();
        }
        replicas.compare();
        run(&writer, "INSERT INTO t VALUES(-1, zeroblob(200000)); DELETE FROM t WHERE id > 100");
        replicas.replicate();
        assert_eq!(replicas.one("SELECT count(*) FROM t"), "51");
    }
}

/// A commit first *freezes* the main database: the VFS turns its changed pages into a delta, and
/// takes a lock (the publish permit). SQLite may then find the disk for temp tables full. SQLite
/// rolls back by restoring and syncing the old pages, and that sync is a second freeze.
///
/// The second freeze must not wait for the lock of the first. And the node must go on if the
/// rollback truncates the file.
#[test]
fn a_full_temporary_disk_between_the_two_phases() {
    let mut replicas = Replicas::new();
    let disk = std::sync::Arc::new(quire_fake_disk::FakeDisk::unrecorded());
    replicas.space = quire::internal::sqlite::TempSpace::new(disk, 600 << 10);
    run(&replicas.writer(), "CREATE TABLE t(a, x); INSERT INTO t VALUES(0, '')");
    let mut failures = 0;
    for rows in (20..60).map(|i| i * 7) {
        let writer = replicas.writer();
        run(&writer, "PRAGMA temp.cache_size = 100; CREATE TEMP TABLE tt(a, x)");
        run(&writer, &format!("{} INSERT INTO tt SELECT i, randomblob(1000) FROM c", numbers(300)));
        run(&writer, "BEGIN");
        run(&writer, &format!("{} INSERT INTO t SELECT i, randomblob(900) FROM c", numbers(300)));
        let temp = format!("{} INSERT INTO tt SELECT i, randomblob(900) FROM c", numbers(rows));
        let version = replicas.leader.store.head().version;
        let inserted = try_run(&writer, &temp, &[]);
        let reached_commit = inserted.is_ok();
        let ended = inserted.and_then(|_| try_run(&writer, "COMMIT", &[]));
        if let Err(error) = ended {
            assert_eq!(error.primary(), ffi::SQLITE_FULL, "{error:?}");
            failures += u32::from(reached_commit);
            writer.roll_back();
            assert_eq!(replicas.leader.store.head().version, version, "it failed: no version");
            assert_eq!(one(&writer, "SELECT count(*) FROM t"), "1");
        }
        // The DELETE needs room on the temporary disk for its rollback journal. Closing the
        // connection frees the room of the temp table.
        drop(writer);
        run(&replicas.writer(), "DELETE FROM t WHERE a > 0");
        replicas.replicate();
    }
    assert!(failures > 0, "some meet the full disk at COMMIT only");
    assert_eq!(replicas.one("SELECT count(*) FROM t"), "1");
}

/// SQLite keeps its page cache while the change counter in the file header stays the same. This
/// test publishes a version that changes a page but not the counter. Connections must still drop
/// their cache.
#[test]
fn a_change_that_leaves_the_change_counter_alone_is_seen() {
    let mut replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE t(a); INSERT INTO t VALUES('before')");
    replicas.replicate();
    let reader = replicas.reader(&replicas.follower.store);
    for connection in [&reader, &reader, &writer, &writer] {
        assert_eq!(one(connection, "SELECT a FROM t"), "before");
    }
    let store = &replicas.leader.store;
    let snapshot = store.snapshot_head().unwrap();
    let mut page = vec![0; 4096];
    assert!(snapshot.read(2, 0, &mut page).unwrap());
    let at = page.windows(6).position(|bytes| bytes == b"before").unwrap();
    page[at..at + 6].copy_from_slice(b"behind");
    let mut write = DirtyPages::new(store, snapshot.point().page_count);
    write.write(2, &page).unwrap();
    let frozen = store.freeze(&snapshot, &write).unwrap().unwrap();
    store.publish(frozen);
    replicas.replicate();
    for connection in [&reader, &writer] {
        assert_eq!(one(connection, "SELECT a FROM t"), "behind");
    }
}

/// SQLite before 3.55.0 gives a wrong answer in each of these cases.
#[test]
fn the_bundled_sqlite_has_none_of_its_known_wrong_answers() {
    // Statements, the one that must fail after them, and a query with its right answer.
    for (before, failing, question, answer) in [
        (
            "CREATE TABLE a(id INTEGER PRIMARY KEY, ver INTEGER); INSERT INTO a VALUES(1, 10);
             INSERT INTO a VALUES(1, '5') ON CONFLICT(id) DO UPDATE SET ver = max(ver, excluded.ver)",
            None,
            "SELECT ver FROM a",
            "10",
        ),
        (
            "CREATE TABLE p(k TEXT PRIMARY KEY); CREATE TABLE c(r REFERENCES p);
             INSERT INTO p VALUES('1'); INSERT INTO c VALUES(1)",
            Some("DELETE FROM p"),
            "SELECT count(*) FROM p",
            "1",
        ),
        (
            "CREATE TABLE s(n INT) STRICT; BEGIN",
            Some("INSERT INTO s VALUES(1), ('x')"),
            "COMMIT; SELECT count(*) FROM s",
            "0",
        ),
        (
            "CREATE TABLE d(n); INSERT INTO d VALUES(1), (1)",
            None,
            "SELECT EXISTS(SELECT DISTINCT n FROM d LIMIT 1 OFFSET 1)",
            "0",
        ),
        (
            "CREATE TABLE parent(id INTEGER PRIMARY KEY); CREATE TABLE staged(id INTEGER PRIMARY KEY);
             CREATE TABLE child(r REFERENCES parent DEFERRABLE INITIALLY DEFERRED);
             INSERT INTO staged VALUES(1);
             BEGIN; INSERT INTO child VALUES(1); INSERT INTO parent SELECT * FROM staged; COMMIT",
            None,
            "SELECT count(*) FROM child",
            "1",
        ),
        (
            "",
            None,
            "WITH u AS (SELECT 'a' UNION SELECT 'A' ORDER BY 1 COLLATE NOCASE) SELECT count(*) FROM u",
            "2",
        ),
    ] {
        let replicas = Replicas::new();
        let writer = replicas.writer();
        run(&writer, before);
        if let Some(sql) = failing {
            assert_eq!(fails(&writer, sql).primary(), ffi::SQLITE_CONSTRAINT, "{sql}");
        }
        assert_eq!(one(&writer, question), answer, "{question}");
    }
}

#[test]
fn a_stored_schema_can_use_search_and_the_nodes_functions() {
    let mut replicas = Replicas::new();
    let writer = replicas.writer();
    run(
        &writer,
        "CREATE VIRTUAL TABLE doc USING fts5(body); INSERT INTO doc VALUES ('green tea'), ('salt');
         CREATE VIRTUAL TABLE old USING fts4(body); INSERT INTO old VALUES ('black tea');
         CREATE TABLE t(n CHECK (n REGEXP '^[0-9]+$'), root AS (sqrt(n)) STORED, seen,
             version DEFAULT (fts5_source_id()));
         CREATE INDEX i ON t(floor(root)) WHERE n REGEXP '9';
         CREATE TRIGGER r AFTER INSERT ON t BEGIN
             UPDATE t SET seen = (SELECT highlight(doc, 0, '[', ']') FROM doc('tea')) || changes();
         END;
         CREATE VIEW v AS SELECT (SELECT snippet(old, '[', ']') FROM old WHERE old MATCH 'tea'),
             (SELECT median(value) FROM generate_series(1, 5)),
             (SELECT group_concat(name) FROM pragma_table_info('doc'));
         INSERT INTO t(n) VALUES (9)",
    );
    assert_eq!(fails(&writer, "INSERT INTO t(n) VALUES ('x')").primary(), ffi::SQLITE_CONSTRAINT);
    replicas.replicate();
    assert_eq!(replicas.both("SELECT root, seen FROM t"), [["3", "green [tea]1"]]);
    assert_eq!(replicas.both("SELECT * FROM v"), [["black [tea]", "3", "body"]]);
}
