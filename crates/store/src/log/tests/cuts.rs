//! Power cuts and failing calls at every point of a run. Acknowledged data must survive.

use std::sync::Arc;

use parking_lot::Mutex;

use super::{Model, entries, entry, id, ignore, open, wait};
use crate::log::Log;
use crate::log::entry::{LogCallback, LogId, Vote, index_of};
use quire_base::{Executor, Randomness, SplitMix};
use quire_disk::Disk;
use quire_fake_disk::{DiskFault, FakeDisk, PowerCut};

/// Sequence of random calls to a log. `states` has the log's expected content after each record.
struct Run {
    log: Option<Log>,
    disk: FakeDisk,
    random: SplitMix,
    states: Vec<Model>,
    /// For each batch of log calls: the number of disk calls before it and after it, and the index
    /// of its last state in `states`.
    batches: Vec<(u64, u64, usize)>,
    committed: Vec<Option<LogId>>,
}

type Planned = Box<dyn FnOnce(&Log, LogCallback) + Send>;

impl Run {
    fn new(disk: FakeDisk, seed: u64) -> Run {
        Run {
            log: None,
            disk,
            random: SplitMix::new(seed),
            states: vec![Model::default()],
            batches: Vec::new(),
            committed: vec![None],
        }
    }

    fn below(&self, n: u64) -> u64 {
        self.random.next_u64() % n
    }

    /// Chooses a random log call and returns it as a closure. Adds the expected results to
    /// `states`.
    fn plan(&mut self) -> Planned {
        let mut model = self.states.last().unwrap().clone();
        let last = index_of(model.state.last).unwrap_or(0);
        let term = self.states.len() as u64;
        let kept = last.saturating_sub(self.below(8));
        let kept = model.entries.get(&kept).map(|entry| entry.id);
        match (self.below(10), kept) {
            (0, _) => {
                let vote = Vote { term, node: self.below(5), committed: self.below(2) == 0 };
                model.state.vote = Some(vote);
                self.states.push(model);
                Box::new(move |log, done| log.save_vote(vote, done))
            }
            (1, Some(kept)) => {
                model.truncate_after(Some(kept));
                self.states.push(model);
                Box::new(move |log, done| log.truncate_after(Some(kept), done))
            }
            (2, Some(upto)) => {
                model.purge(upto);
                self.states.push(model);
                Box::new(move |log, done| log.purge(upto, done))
            }
            (3, _) if self.below(4) == 0 => {
                model.purge(id(term, last + 3));
                self.states.push(model);
                Box::new(move |log, done| log.purge(id(term, last + 3), done))
            }
            (4, Some(committed)) => {
                self.committed.push(Some(committed));
                Box::new(move |log, done| {
                    log.save_committed(Some(committed));
                    log.append(Vec::new(), done);
                })
            }
            _ => {
                let next = model.state.next_index().unwrap_or(0);
                let (count, bytes) = (1 + self.below(5), self.below(700) as usize);
                let new: Vec<_> = (next..next + count).map(|i| entry(term, i, bytes)).collect();
                for entry in &new {
                    model.append(entry.clone());
                    self.states.push(model.clone());
                }
                Box::new(move |log, done| log.append(new, done))
            }
        }
    }

    /// Makes several log calls as one batch. They are made inside a callback, where the log only
    /// queues them.
    fn batch(&mut self) -> Result<(), String> {
        let began = self.disk.calls();
        let calls: Vec<_> = (0..1 + self.below(4)).map(|_| self.plan()).collect();
        let n = calls.len();
        let results = Arc::new(Mutex::new(Vec::new()));
        let log = self.log.clone().unwrap();
        let (again, reply) = (log.clone(), results.clone());
        log.append(
            Vec::new(),
            Box::new(move |_| {
                for call in calls {
                    let reply = reply.clone();
                    call(&again, Box::new(move |result| reply.lock().push(result)));
                }
            }),
        );
        let results = std::mem::take(&mut *results.lock());
        assert_eq!(results.len(), n);
        if let Some(error) = results.into_iter().find_map(Result::err) {
            return Err(error.to_string());
        }
        self.batches.push((began, self.disk.calls(), self.states.len() - 1));
        Ok(())
    }

    fn open(&mut self) -> Result<(), String> {
        self.log = None;
        let log = Log::open(Arc::new(self.disk.clone()), Executor::Inline, super::SMALL)
            .map_err(|error| error.to_string())?;
        log.set_purge_limit(Some(u64::MAX));
        self.log = Some(log);
        Ok(())
    }

    /// Opens the log and makes `batches` batches of calls. Stops at the first error.
    fn go(&mut self, batches: usize) -> Result<(), String> {
        self.open()?;
        for _ in 0..batches {
            if self.below(12) == 0 {
                // A restart without a power cut.
                self.open()?;
            }
            self.batch()?;
        }
        Ok(())
    }

    /// States that are allowed after a cut at disk call `n`.
    fn allowed(&self, n: u64) -> &[Model] {
        let acknowledged = self.batches.iter().rev().find(|batch| batch.1 <= n);
        let issued = self.batches.iter().find(|batch| batch.1 > n).filter(|batch| batch.0 < n);
        let from = acknowledged.map_or(0, |batch| batch.2);
        &self.states[from..=issued.map_or(from, |batch| batch.2)]
    }

    fn check(&self, log: &Log, allowed: &[Model], context: &str) {
        let mut got = Model::of(log);
        let committed = got.state.committed.take();
        assert!(index_of(committed) <= index_of(got.state.last), "{context}");
        let fits = allowed.iter().any(|model| {
            let mut model = model.clone();
            model.state.committed = None;
            model == got
        });
        assert!(fits, "{context}: {:?} with {:?}", got.state, got.entries.keys());
        // The committed index must be a value that the run saved. But a truncation lowers the
        // committed index to the last kept entry, so any former last entry is allowed too.
        let known = self.committed.contains(&committed)
            || self.states.iter().any(|model| model.state.last == committed);
        assert!(known, "{context}");
    }
}

/// Cuts the power after each disk call, reopens the log, appends an entry, and cuts again.
fn cut_everywhere(seed: u64, batches: usize, policies: u64) -> u64 {
    let mut run = Run::new(FakeDisk::new(), seed);
    run.go(batches).unwrap();
    let mut cuts = 0;
    for n in 0..=run.disk.calls() {
        for policy in 0..policies {
            let context = format!("run {seed} cut after call {n}, policy {policy}");
            let policy = if policy < 2 { policy } else { policy + 1000 * n + seed };
            let disk = run.disk.after_cut(n, policy);
            let log = match Log::open(Arc::new(disk.clone()), Executor::Inline, super::SMALL) {
                Ok(log) => log,
                Err(error) => panic!("{context}: {error}\n{}", run.disk.transcript().join("\n")),
            };
            run.check(&log, run.allowed(n), &context);
            let mut after = Model::of(&log);
            let opened = disk.calls();
            let next = after.state.next_index().unwrap_or(0);
            let new = entry(1 << 40, next, 300);
            wait(|done| log.append(vec![new.clone()], done)).unwrap();
            let before = after.clone();
            after.append(new);
            let appended = disk.calls();
            for n in 0..=appended {
                let log = open(&disk.after_cut(n, policy + n));
                let both = [before.clone(), after.clone()];
                let allowed = if n == appended {
                    &both[1..]
                } else if n <= opened {
                    &both[..1]
                } else {
                    &both[..]
                };
                run.check(&log, allowed, &format!("{context}, then after {n}"));
                cuts += 1;
            }
        }
    }
    cuts
}

#[test]
#[ignore = "long"]
fn a_power_cut_loses_nothing_acknowledged_and_invents_nothing() {
    let mut cuts = 0;
    for seed in 0..4 {
        cuts += cut_everywhere(seed, 25, 4);
    }
    assert!(cuts > 300, "{cuts}");
}

/// Tests many more power cuts. Run with `cargo test --release -- --ignored manual_many_power_cuts`.
#[test]
#[ignore = "a longer run"]
fn manual_many_power_cuts() {
    let cuts: u64 = (100..140).map(|seed| cut_everywhere(seed, 40, 8)).sum();
    assert!(cuts > 20_000, "{cuts}");
}

#[test]
fn a_failed_call_ends_the_log_and_loses_nothing_acknowledged() {
    let calls = {
        let mut run = Run::new(FakeDisk::new(), 5);
        run.go(25).unwrap();
        run.disk.calls()
    };
    for n in 0..calls {
        for fault in [DiskFault::Io, DiskFault::Full] {
            for sticky in [false, true] {
                let mut run = Run::new(FakeDisk::new(), 5);
                if sticky {
                    run.disk.fail_from(n, fault);
                } else {
                    run.disk.fail_call(n, fault);
                }
                let ended = run.go(25);
                let context = format!("{fault:?} at call {n}, sticky {sticky}: {ended:?}");
                assert!(ended.is_err() || !sticky, "{context}");
                if ended.is_err()
                    && let Some(log) = &run.log
                {
                    let vote = Vote { term: 1, node: 1, committed: false };
                    let more = wait(|done| log.save_vote(vote, done));
                    assert!(more.is_err(), "{context}");
                }
                run.disk.heal();
                let acknowledged = run.batches.last().map_or(0, |batch| batch.2);
                for cut in [PowerCut::Lose, PowerCut::Keep, PowerCut::Random(n + 1)] {
                    // First reopens the log without a power cut, so unsynced data is still
                    // readable. All that the log then shows must survive a power cut.
                    let log = open(&run.disk);
                    run.check(&log, &run.states[acknowledged..], &context);
                    let now = Model::of(&log);
                    drop(log);
                    let log = open(&run.disk.cut(cut));
                    run.check(&log, &[now], &format!("{context}, then {cut:?}"));
                }
            }
        }
    }
}

#[test]
fn a_failed_sync_is_never_tried_again() {
    let disk = FakeDisk::new();
    let log = open(&disk);
    wait(|done| log.append(entries(1, 0..3), done)).unwrap();
    disk.fail_call(disk.calls() + 1, DiskFault::Io);
    assert!(wait(|done| log.append(entries(1, 3..4), done)).is_err());
    let calls = disk.calls();
    for _ in 0..3 {
        let error = wait(|done| log.append(entries(1, 4..5), done)).unwrap_err();
        assert!(error.to_string().contains("planned"), "{error}");
        let vote = Vote { term: 9, node: 1, committed: false };
        assert!(wait(|done| log.save_vote(vote, done)).is_err());
    }
    assert_eq!(disk.calls(), calls, "no call to the disk any more");
    assert_eq!(open(&disk.cut(PowerCut::Lose)).state().last, Some(id(1, 2)));
}

#[test]
fn a_full_disk_is_named() {
    let disk = FakeDisk::new();
    let log = open(&disk);
    // Space for three segments and the file `log.end`.
    disk.set_budget(Some(3 * 4096 + 100));
    let mut next = 0;
    let error = loop {
        match wait(|done| log.append(entries(1, next..next + 1), done)) {
            Ok(()) => next += 1,
            Err(error) => break error,
        }
    };
    assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
    assert!(log.metrics().spare_failures.load(std::sync::atomic::Ordering::Relaxed) > 0);
    assert!(next > 60, "{next}");
    disk.set_budget(None);
    drop(log);
    assert_eq!(super::all(&open(&disk)), entries(1, 0..next));
}

/// A start must not need space for another segment.
#[test]
fn a_log_opens_again_and_again_on_a_full_disk() {
    let disk = FakeDisk::new();
    let log = open(&disk);
    wait(|done| log.append(entries(1, 0..20), done)).unwrap();
    drop(log);
    let available = 1 << 20;
    disk.set_budget(Some(available));
    let used = available - disk.available_bytes().unwrap();
    disk.set_budget(Some(used));
    for start in 0..10 {
        let log = Log::open(Arc::new(disk.clone()), Executor::Inline, super::SMALL);
        let log = log.unwrap_or_else(|error| panic!("start {start}: {error}"));
        assert_eq!(super::all(&log), entries(1, 0..20), "start {start}");
        assert_eq!(
            super::all(&open(&disk.cut(PowerCut::Lose))),
            entries(1, 0..20),
            "start {start}, cut"
        );
    }
    disk.set_budget(None);
    let log = open(&disk);
    wait(|done| log.append(entries(1, 20..60), done)).unwrap();
    drop(log);
    assert_eq!(super::all(&open(&disk)), entries(1, 0..60));
}

#[test]
fn the_committed_index_is_never_synced_by_itself() {
    let disk = FakeDisk::new();
    let log = open(&disk);
    wait(|done| log.append(entries(1, 0..3), done)).unwrap();
    let calls = disk.calls();
    log.save_committed(Some(id(1, 1)));
    assert_eq!(disk.calls(), calls);
    assert_eq!(open(&disk.cut(PowerCut::Keep)).state().committed, None);
    log.append(entries(1, 3..4), ignore());
    assert_eq!(open(&disk.cut(PowerCut::Lose)).state().committed, Some(id(1, 1)));
    log.save_committed(Some(id(1, 2)));
    log.stop();
    assert_eq!(open(&disk.cut(PowerCut::Lose)).state().committed, Some(id(1, 2)));
    assert!(disk.exists("log").unwrap());
}

#[test]
fn a_cut_under_a_threaded_log_loses_nothing_acknowledged() {
    for seed in 0..30 {
        let disk = FakeDisk::unrecorded();
        let log = Log::open(Arc::new(disk.clone()), Executor::Threads, super::SMALL).unwrap();
        let acknowledged = Arc::new(Mutex::new(None));
        let mut cut = None;
        for index in 0..300 {
            let acknowledged = acknowledged.clone();
            let (now, at) = (acknowledged.clone(), 100 + seed * 5);
            log.append(
                vec![entry(1, index, 200)],
                Box::new(move |result| *acknowledged.lock() = result.ok().map(|()| index)),
            );
            if index == at {
                // Reads `acknowledged` before the cut, so that the cut disk must have that entry.
                cut = Some((*now.lock(), disk.cut(PowerCut::Random(seed))));
            }
        }
        log.stop();
        assert_eq!(*acknowledged.lock(), Some(299));
        let (acknowledged, disk) = cut.unwrap();
        let log = open(&disk);
        assert!(index_of(log.state().last) >= acknowledged, "seed {seed}");
        let last = index_of(log.state().last).map_or(0, |last| last + 1);
        let expected: Vec<_> = (0..last).map(|index| entry(1, index, 200)).collect();
        assert_eq!(super::all(&log), expected, "seed {seed}");
    }
}

/// On a full disk, a log opens with a segment that is smaller than usual. It must set
/// `lacks_spare`, or its node would accept entries that it cannot write.
#[test]
fn a_log_that_opens_on_a_full_disk_says_that_it_cannot_grow() {
    let disk = FakeDisk::new();
    wait(|done| open(&disk).append(entries(1, 0..2), done)).unwrap();
    disk.set_budget(Some(4096 + 100));
    assert!(open(&disk).metrics().lacks_spare.load(std::sync::atomic::Ordering::Relaxed));
}
