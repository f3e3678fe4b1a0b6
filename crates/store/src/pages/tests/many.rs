//! Tests of many databases that change at the same time: open files, and overlapping checkpoints.

use std::time::{Duration, Instant};

use super::*;
use crate::pages::spill::HeapPage;
use quire_base::limits;

fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < Duration::from_secs(60), "{what}");
        std::thread::yield_now();
    }
}

/// Takes all memory for pages, so that further ones go to files.
fn fill_memory(member: &Member) -> Arc<HeapPage> {
    HeapPage::new(&member.catalog.node.spill, &vec![0; limits::PAGES_HEAP_BYTES_MAX])
}

/// Returns a script that creates and writes each of [`NAMES`].
fn script_of_many() -> Script {
    let mut script = Script::new();
    for name in NAMES {
        script.create(name);
        script.write(name, &[(2, 2), (3, 3)], 3);
    }
    script
}

/// With an open file for each database, a node would run out of file descriptors.
#[test]
fn waiting_images_of_all_databases_share_a_file() {
    let mut script = Script::new();
    let follower = Member::new(FakeDisk::unrecorded());
    let _full = [&script.leader, &follower].map(fill_memory);
    for name in NAMES {
        script.create(name);
        script.write(name, &[(2, 2), (3, 3)], 3);
    }
    script.replay(&follower, 0..script.entries.len());

    let expected = script_of_many().leader.state();
    for member in [&script.leader, &follower] {
        assert_eq!(member.catalog.overlay_usage(), (0, (NAMES.len() * 3 * PAGE) as u64));
        assert_eq!(member.disk.open_files(), 1);
        assert_eq!(member.state(), expected);

        member.catalog.checkpoint().unwrap();
        assert_eq!(member.catalog.node.spill.used_bytes(), 0, "the file is freed");
        assert_eq!(member.state(), expected);
    }
}

#[test]
fn transactions_in_one_file_do_not_see_each_other() {
    let script = script_of_many();
    let _full = fill_memory(&script.leader);
    let mut freezes = ["a", "b"].map(|name| DirtyPages::new(&script.leader.store(name), 3));
    // The second round overwrites the first one in place.
    for fill in [10, 20] {
        for (freeze, own) in freezes.iter_mut().zip(0..) {
            freeze.write(2, &page(2, fill + own, 3)).unwrap();
        }
    }
    assert_eq!(script.leader.disk.open_files(), 1);

    let [first, second] = freezes;
    drop(first);
    let mut found = vec![0; PAGE];
    second.page(2).unwrap().read(0, &mut found).unwrap();
    assert_eq!(found, *page(2, 21, 3));
    drop(second);
    assert_eq!(script.leader.disk.open_files(), 0, "the rollbacks have freed the file");
}

#[test]
fn old_pages_of_all_databases_share_a_file() {
    let mut script = script_of_many();
    script.leader.catalog.checkpoint().unwrap();
    let readers = NAMES.map(|name| script.leader.store(name).snapshot_applied().unwrap());
    for name in NAMES {
        script.write(name, &[(2, 20)], 3);
    }
    script.leader.catalog.checkpoint().unwrap();
    script.leader.catalog.node.close_bases(0);
    assert_eq!(script.leader.disk.open_files(), 1);
    for reader in readers {
        assert_eq!(reader.read_pages(2, 1).unwrap(), *page(2, 2, 3));
    }
}

/// A follower that cannot open a base file must not mark its database as damaged.
#[test]
fn a_delta_waits_for_a_file_descriptor() {
    let mut script = script_of_many();
    let known = script.entries.len();
    let follower = follower_of(&script, known, FakeDisk::unrecorded());
    follower.catalog.node.close_bases(0);
    script.write("a", &[(2, 20)], 2);

    follower.disk.limit_files(0);
    std::thread::scope(|scope| {
        scope.spawn(|| script.replay(&follower, known..known + 1));
        wait_until("it tries again", || follower.disk.refused_opens() > 4);
        follower.disk.limit_files(usize::MAX);
    });
    assert_eq!(follower.state(), script.leader.state());
}

/// Each database needs several syncs. One after the other, they would make a checkpoint slow.
#[test]
fn the_syncs_of_a_checkpoint_overlap() {
    let script = script_of_many();
    let follower = Member::new(FakeDisk::unrecorded());
    script.replay(&follower, 0..script.entries.len());
    follower.disk.allow_syncs(8);
    follower.disk.hold_syncs();
    std::thread::scope(|scope| {
        scope.spawn(|| follower.catalog.checkpoint().unwrap());
        wait_until("eight syncs wait", || follower.disk.waiting_syncs() == 8);
        follower.disk.release_syncs();
    });
    assert_eq!(Member::new(follower.disk.clone()).state(), script.leader.state());
}

/// Returns a follower on a disk with overlapping syncs. Its next checkpoint changes four databases
/// in place, and makes the files of a fifth.
fn before_overlapping_checkpoints() -> (Script, Member) {
    let mut script = Script::new();
    for name in &NAMES[..4] {
        script.create(name);
        script.write(name, &[(2, 2), (3, 3)], 3);
    }
    let known = script.entries.len();
    let follower = follower_of(&script, known, FakeDisk::new());
    script.create(NAMES[4]);
    for (name, page_count) in NAMES.iter().zip(2..7) {
        script.write(name, &[(2, 20)], page_count);
    }
    script.replay(&follower, known..script.entries.len());
    follower.disk.allow_syncs(4);
    (script, follower)
}

/// Starts a member on `disk`. With the entries after its record, it must reach the leader's state.
fn check_replay(script: &Script, disk: FakeDisk, what: &str) {
    let member = Member::new(disk);
    let covered = member.catalog.checkpointed().last.unwrap().index as usize;
    script.replay(&member, covered..script.entries.len());
    assert_eq!(member.state(), script.leader.state(), "{what}: it lacks what the record covers");
}

#[test]
fn a_power_cut_among_overlapping_checkpoints_loses_nothing() {
    let (script, follower) = before_overlapping_checkpoints();
    let first = follower.disk.calls();
    follower.catalog.checkpoint().unwrap();
    assert!(follower.disk.calls() - first > 80);
    for call in first..=follower.disk.calls() {
        for seed in [0, 1, 2 + call] {
            let what = format!("call {call} seed {seed}");
            check_replay(&script, follower.disk.after_cut(call, seed), &what);
        }
    }
}

#[test]
fn one_failed_checkpoint_among_overlapping_ones_keeps_the_record_back() {
    // On one thread, the calls have a fixed order, and the last database's checkpoint makes the new
    // files.
    for (threads, skip) in [1, 4].into_iter().flat_map(|it| (0..80).map(move |skip| (it, skip))) {
        let (script, follower) = before_overlapping_checkpoints();
        follower.disk.allow_syncs(threads);
        let recorded = follower.catalog.checkpointed();
        follower.disk.fail_call(follower.disk.calls() + skip, DiskFault::Io);
        assert!(follower.catalog.checkpoint().is_err(), "call {skip}");
        assert_eq!(follower.catalog.checkpointed(), recorded);
        let cut = || follower.disk.after_cut(follower.disk.calls(), 0);
        check_replay(&script, cut(), &format!("call {skip}"));

        assert_eq!(follower.catalog.checkpoint().unwrap(), *script.leader.catalog.applied());
        check_replay(&script, cut(), &format!("after call {skip}"));
    }
}
