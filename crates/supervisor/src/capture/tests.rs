//! A program does random things with SQLite. After each capture, the collected batches must add up
//! to the file as SQLite itself reads it.

use std::path::Path;

use proptest::prelude::*;
use rusqlite::Connection;

use super::*;

/// A program's file, its capture, and a stand-in for the cluster's copy.
struct Rig {
    program: Connection,
    file: WalFile,
    capture: Capture,
    copy: Vec<u8>,
    dir: tempfile::TempDir,
}

impl Rig {
    fn new(page_size: usize, settings: &str) -> Rig {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("app.db");
        let first = Connection::open(&path).unwrap();
        let create =
            "CREATE TABLE t(id INTEGER PRIMARY KEY, b); CREATE INDEX i ON t(substr(b, 1, 9))";
        first
            .execute_batch(&format!("PRAGMA page_size = {page_size}; {settings}; {create}"))
            .unwrap();
        drop(first);

        let (copy, hashes) =
            (std::fs::read(&path).unwrap(), FileHashes::of_file(&path, page_size).unwrap());
        let file = WalFile::open(&path, page_size).unwrap();
        let program = Connection::open(&path).unwrap();
        program.execute_batch("PRAGMA synchronous = OFF; PRAGMA cache_size = 5").unwrap();
        Rig { program, file, capture: Capture::new(hashes, dir.path()), copy, dir }
    }

    fn run(&self, sql: &str) {
        self.program.execute_batch(sql).unwrap();
    }

    /// Applies the next batch to the copy, as the leader would. Returns the number of its pages.
    fn sync(&mut self) -> usize {
        let PageBatch { page_count, digest, mut pages, .. } =
            self.capture.take_batch(&self.file).unwrap();
        let (size, mut count) = (self.file.page_size, 0);
        // A page that is added but never sent would keep these bytes.
        self.copy.resize(page_count as usize * size, 0xee);
        for number in 0.. {
            let (piece, is_last) = pages.piece(number).unwrap();
            for (number, page) in piece.chunks(4 + size).flat_map(<[u8]>::split_first_chunk) {
                let at = (u32::from_le_bytes(*number) as usize - 1) * size;
                self.copy
                    .get_mut(at..at + size)
                    .into_iter()
                    .for_each(|it| it.copy_from_slice(page));
                count += 1;
            }
            if is_last {
                break;
            }
        }
        let hashes =
            (1..).zip(self.copy.chunks(size)).map(|(number, page)| page_hash(number, page));
        assert_eq!(hashes.fold(0, |all, hash| all ^ hash), digest);
        count
    }

    fn check_copy(&mut self) {
        let snapshot = self.capture.advance_to_snapshot(&self.file).unwrap();
        assert_eq!(snapshot.digest().unwrap(), self.capture.digest(), "the guard");
        drop(snapshot);
        self.sync();

        let path = self.dir.path().join("copy.db");
        std::fs::write(&path, &self.copy).unwrap();
        assert_eq!(rows(&path), rows(self.file.path()));
    }
}

fn rows(path: &Path) -> (String, Option<String>) {
    let connection = Connection::open(path).unwrap();
    let read = "SELECT (SELECT group_concat(integrity_check) FROM pragma_integrity_check), \
                group_concat(id || hex(b)) FROM t";
    let rows: (String, _) =
        connection.query_row(read, [], |it| Ok((it.get(0)?, it.get(1)?))).unwrap();
    assert_eq!(rows.0, "ok");
    rows
}

const STEPS: [&str; 14] = [
    "INSERT INTO t(b) VALUES(randomblob(20))",
    "INSERT INTO t(b) VALUES(randomblob(30000))",
    "UPDATE t SET b = randomblob(900) WHERE id % 3 = 0",
    "DELETE FROM t WHERE id % 2 = 0",
    "DELETE FROM t",
    "BEGIN; INSERT INTO t(b) VALUES(randomblob(90000)); ROLLBACK",
    "BEGIN; INSERT INTO t(b) VALUES(randomblob(90000)); DELETE FROM t WHERE length(b) > 80000; COMMIT",
    "VACUUM",
    "PRAGMA wal_checkpoint(PASSIVE)",
    "PRAGMA wal_checkpoint(RESTART)",
    "PRAGMA wal_checkpoint(TRUNCATE)",
    "capture",
    "sync",
    "check",
];

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(60) })]

    /// No barrier pauses these checkpoints, so frames are often overwritten before they are read.
    #[test]
    fn batches_add_up_to_the_file(
        page_size in prop::sample::select(&[512, 4096, 65_536][..]),
        settings in prop::sample::select(&["", "PRAGMA auto_vacuum = FULL"][..]),
        steps in prop::collection::vec(prop::sample::select(&STEPS[..]), 0..60),
    ) {
        let mut rig = Rig::new(page_size, settings);
        for step in steps {
            match step {
                "capture" => _ = rig.capture.advance(&rig.file).unwrap(),
                "sync" => _ = rig.sync(),
                "check" => rig.check_copy(),
                sql => rig.run(sql),
            }
        }
        rig.check_copy();
    }
}

/// Without powersafe overwrite, SQLite repeats a commit's last frame. Counted as a commit, it would
/// make up for one that was overwritten.
#[test]
fn padding_does_not_hide_a_missed_commit() {
    let mut rig = Rig::new(4096, "");
    rig.run("CREATE TABLE other(a)");
    rig.sync();
    rig.program = Connection::open(format!("file:{}?psow=0", rig.file.path().display())).unwrap();
    rig.run("INSERT INTO t(b) VALUES('missed'); PRAGMA wal_checkpoint(RESTART)");
    rig.run("INSERT INTO other VALUES(1)");
    assert!(rig.file.header().unwrap().frames() > 1);
    rig.check_copy();
}

#[test]
fn a_capture_reads_only_new_frames_and_the_guard_sees_the_rest() {
    let mut rig = Rig::new(4096, "");
    rig.run("INSERT INTO t(b) VALUES(zeroblob(100000)); PRAGMA wal_checkpoint(TRUNCATE)");
    rig.sync();

    let bypass = std::fs::OpenOptions::new().write(true).open(rig.file.path()).unwrap();
    bypass.write_all_at(b"changed", 10 * 4096 + 99).unwrap();
    rig.run("INSERT INTO t(b) VALUES('x')");
    assert_eq!(rig.sync(), 2);
    let snapshot = rig.capture.advance_to_snapshot(&rig.file).unwrap();
    assert_ne!(snapshot.digest().unwrap(), rig.capture.digest());
}

#[test]
fn a_wal_that_is_removed_or_cut_is_an_error() {
    let cut = |path: &Path| std::fs::write(path, "").unwrap();
    let remove = |path: &Path| std::fs::remove_file(path).unwrap();
    for (harm, words) in [(&cut as &dyn Fn(&Path), "lacks frames"), (&remove, "was removed")] {
        let mut rig = Rig::new(4096, "");
        rig.sync();
        rig.run("INSERT INTO t(b) VALUES('x')");
        harm(&quire_client::side_files::beside(rig.file.path(), "-wal"));
        let error = rig.capture.advance(&rig.file).unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
}
