//! Cuts the power at every disk call of a series of checkpoints. Writes without a sync are lost,
//! kept or partly written. The database must then open at the version of the last durable
//! checkpoint record, or at a later version. Replaying the log must restore the remaining versions.

use std::collections::BTreeMap;

use crate::common::{Member, NAME, Replicas, apply, numbers, query, run};
use quire_disk::read_all;
use quire_fake_disk::FakeDisk;
use quire_store::pages::{ApplyOutcome, Catalog, OutgoingDelta};
use rusqlite::ErrorCode::NotADatabase;

/// A recorded series of checkpoints. `records` has one pair for each checkpoint: the number of disk
/// calls until its end, and the version of the database.
struct Run {
    disk: FakeDisk,
    records: Vec<(u64, u64)>,
    /// The log: deltas by the index of their entry.
    log: BTreeMap<u64, OutgoingDelta>,
    digests: Vec<u128>,
    /// Content of the database's file after each checkpoint.
    files: Vec<Vec<u8>>,
}

/// Returns the database's file as another program reads it.
fn file(disk: &FakeDisk) -> Vec<u8> {
    read_all(disk, &format!("databases/{NAME}.db")).unwrap_or_default()
}

/// True when stock SQLite refuses the file, or the file is empty.
fn is_refused(file: &[u8]) -> bool {
    let copy = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&copy, file).unwrap();
    let read = rusqlite::Connection::open(&copy)
        .and_then(|stock| stock.execute_batch("SELECT 1 FROM sqlite_schema WHERE 0"));
    file.is_empty() || read.is_err_and(|error| error.sqlite_error_code() == Some(NotADatabase))
}

fn run_checkpoints() -> Run {
    let mut replicas = Replicas::new();
    let disk = FakeDisk::new();
    replicas.follower = Member::new(disk.clone(), 4096);
    let writer = replicas.writer();
    let (mut records, mut log, mut digests) = (vec![], BTreeMap::new(), vec![0]);
    let mut files = vec![];
    let steps = [
        "CREATE TABLE t(id INTEGER PRIMARY KEY, x)".to_owned(),
        format!("{} INSERT INTO t SELECT i, randomblob(700) FROM c", numbers(60)),
        "UPDATE t SET x = randomblob(10) WHERE id % 5 = 0".to_owned(),
        "DELETE FROM t WHERE id > 30; VACUUM".to_owned(),
        "INSERT INTO t(x) VALUES(zeroblob(50000)); CREATE INDEX tx ON t(x)".to_owned(),
        "DELETE FROM t WHERE id % 2; UPDATE t SET x = 'small'; VACUUM".to_owned(),
        format!("{} INSERT INTO t(x) SELECT randomblob(300) FROM c", numbers(80)),
    ];
    for step in &steps {
        run(&writer, step);
        while let Some(outgoing) = replicas.leader.store.take_outgoing() {
            replicas.index += 1;
            for member in [&replicas.leader, &replicas.follower] {
                assert_eq!(member.apply(&outgoing, replicas.index), ApplyOutcome::Applied);
            }
            digests.push(replicas.leader.store.applied().digest);
            log.insert(replicas.index, outgoing);
        }
        replicas.follower.checkpoint();
        records.push((disk.calls(), replicas.follower.store.applied().version));
        files.push(file(&disk));
    }
    Run { disk, records, log, digests, files }
}

fn check_cut(run: &Run, calls: u64, seed: u64) {
    let what = format!("cut after {calls} calls, seed {seed}");
    let disk = run.disk.after_cut(calls, seed);
    // After a cut, the file may have both old and new pages until the node's next start. Stock
    // SQLite must refuse such a file.
    let found = file(&disk);
    let is_one = |whole: &Vec<u8>| !whole.is_empty() && found.starts_with(whole);
    assert!(is_refused(&found) || run.files.iter().any(is_one), "{what}: SQLite reads half a file");
    let catalog = Catalog::open(std::sync::Arc::new(disk.clone())).expect(&what);
    let durable = run.records.iter().rev().find(|(at, _)| *at <= calls).map_or(0, |(_, v)| *v);
    let Some(store) = catalog.by_id(1) else {
        assert_eq!(durable, 0, "{what}: the database is gone");
        return;
    };
    let point = store.verify().expect(&what);
    assert!(point.version >= durable, "{what}: at {} below {durable}", point.version);
    assert_eq!(point.digest, run.digests[point.version as usize], "{what}");
    let recorded = catalog.checkpointed().last.expect(&what).index;
    assert!(recorded <= store.log_position().index.max(1), "{what}: the record claims too much");
    // Replays the entries after the checkpoint record, except those that the database already has.
    for (index, outgoing) in run.log.range(recorded + 1..) {
        if *index > store.log_position().index {
            assert_eq!(apply(&store, outgoing, *index), ApplyOutcome::Applied, "{what}");
        }
    }
    assert_eq!(store.verify().expect(&what).digest, run.digests[run.digests.len() - 1]);
    // After one more checkpoint, the last version must survive the loss of all unsynced writes.
    catalog.applied().last = None;
    catalog.checkpoint().expect(&what);
    drop((store, catalog));
    let again = Member::open(disk.cut(quire_fake_disk::PowerCut::Lose));
    assert_eq!(again.store.verify().expect(&what).digest, run.digests[run.digests.len() - 1]);
}

#[test]
fn every_cut_opens_and_nothing_that_was_recorded_is_lost() {
    let run = run_checkpoints();
    let calls = run.disk.calls();
    let mut cuts = 0;
    for n in 0..=calls {
        // Seed 0 loses all unsynced writes. Seed 1 keeps them all, like a copy of the disk that is
        // taken while the node runs. Any other seed keeps a random part.
        for seed in [n % 2, 2 + n, 1000 + n] {
            check_cut(&run, n, seed);
            cuts += 1;
        }
    }
    assert!(cuts >= 300, "only {cuts} cuts");
    let replicas = Replicas::new();
    let last = Member::open(run.disk.after_cut(calls, 0));
    let count = query(&replicas.reader(&last.store), "SELECT count(*) FROM t");
    assert_ne!(count, [["0"]]);
}

/// Cuts the power again while a starting node finishes the interrupted checkpoint. Such a start can
/// take long, so it must log what it does.
#[test]
fn a_cut_during_the_repair_of_a_cut() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let subscriber = tracing_subscriber::fmt().with_writer(log.reopen().unwrap()).finish();
    // With only one subscriber, the thread of another test could turn an event off for all threads.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
    let _logging = tracing::subscriber::set_default(subscriber);
    let run = run_checkpoints();
    let calls = run.disk.calls();
    let mut redone = 0;
    for n in (0..=calls).step_by(3) {
        let disk = run.disk.after_cut(n, 2 + n);
        let before = disk.calls();
        // `tracing` caches whether a log statement is enabled. Another test without a subscriber
        // may have run the statement first, so that the cache says "disabled".
        tracing::callsite::rebuild_interest_cache();
        let Ok(catalog) = Catalog::open(std::sync::Arc::new(disk.clone())) else { panic!("{n}") };
        drop(catalog);
        if disk.calls() < before + 8 {
            continue;
        }
        redone += 1;
        for second in before..=disk.calls() {
            let again = disk.after_cut(second, 7 + second);
            let catalog = Catalog::open(std::sync::Arc::new(again)).unwrap();
            if let Some(store) = catalog.by_id(1) {
                let point = store.verify().unwrap();
                assert_eq!(point.digest, run.digests[point.version as usize]);
            }
        }
    }
    assert!(redone > 5, "{redone}");
    assert!(std::fs::read_to_string(&log).unwrap().contains("finishing an interrupted checkpoint"));
}
