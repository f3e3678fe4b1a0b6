//! A damaged log is repaired only when its hash chain proves the restored records to be original.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Model, SMALL, all, entries, entry, id, open, wait};
use crate::log::Log;
use crate::log::entry::{Entry, EntryKind, LogError, Vote};
use crate::log::repair::{KEPT_DIR, RepairVerdict, examine, newest_membership};
use quire_base::Executor;
use quire_disk::Disk;
use quire_fake_disk::{FakeDisk, PowerCut};

fn try_open(disk: &FakeDisk) -> Result<Log, LogError> {
    Log::open(Arc::new(disk.clone()), Executor::Inline, SMALL)
}

/// Creates a log with every kind of record, with one or more records for each sync. The log has
/// several segments and was reopened once. Returns the expected content too.
fn eventful() -> (FakeDisk, Model) {
    let disk = FakeDisk::unrecorded();
    let log = open(&disk);
    let vote = |term, committed| Vote { term, node: 2, committed };
    wait(|done| log.save_vote(vote(1, false), done)).unwrap();
    wait(|done| log.save_vote(vote(1, true), done)).unwrap();
    wait(|done| log.append(vec![entry(1, 0, 0)], done)).unwrap();
    for from in 1..6 {
        log.save_committed(Some(id(1, from - 1)));
        wait(|done| log.append(entries(1, from * 3..from * 3 + 3), done)).err();
        let next = log.state().next_index().unwrap();
        wait(|done| log.append(entries(1, next..next + 3), done)).unwrap();
    }
    wait(|done| log.truncate_after(Some(id(1, 13)), done)).unwrap();
    wait(|done| log.save_vote(vote(3, false), done)).unwrap();
    wait(|done| log.append(vec![entry(3, 14, 700), entry(3, 15, 900)], done)).unwrap();
    log.set_purge_limit(Some(4));
    wait(|done| log.purge(id(1, 4), done)).unwrap();
    log.save_committed(Some(id(3, 15)));
    wait(|done| log.append(entries(3, 16..20), done)).unwrap();
    drop(log);
    let log = open(&disk);
    wait(|done| log.save_vote(vote(4, true), done)).unwrap();
    for from in 0..8 {
        log.save_committed(Some(id(3, 17)));
        wait(|done| log.append(vec![entry(4, 20 + from, 30 * from as usize)], done)).unwrap();
    }
    let model = Model::of(&log);
    drop(log);
    (disk.cut(PowerCut::Keep), model)
}

/// Entries that a peer with the same log sends.
fn peer(model: &Model, needs: std::ops::Range<u64>) -> Vec<Entry> {
    let held = needs.map_while(|index| model.entries.get(&index).cloned());
    held.collect()
}

/// Opens the log, with as many repairs as needed. `None` when the content cannot be proved.
fn open_repaired(disk: &FakeDisk, model: &Model) -> Option<Log> {
    for _ in 0..20 {
        match try_open(disk) {
            Ok(log) => return Some(log),
            Err(LogError::Damaged { segment, offset, .. }) => {
                match examine(disk, segment, offset).unwrap() {
                    RepairVerdict::Done(restored) => assert!(disk.exists(&restored.kept).unwrap()),
                    RepairVerdict::Needs(gap) => {
                        gap.repair(disk, &peer(model, gap.missing_indices())).unwrap()?;
                    }
                    RepairVerdict::Unprovable => return None,
                }
            }
            Err(LogError::EndDamaged { .. }) => return None,
            Err(error) => panic!("{error}"),
        }
    }
    panic!("the log is still damaged after many repairs");
}

fn files(disk: &FakeDisk) -> BTreeMap<String, Vec<u8>> {
    let names = disk.list("log").unwrap().into_iter();
    names.map(|name| (name.clone(), disk.bytes(&format!("log/{name}")).unwrap())).collect()
}

/// Damages every fifth byte, one at a time. This reaches every field of records and headers.
#[test]
#[ignore = "long"]
fn whichever_byte_changes_the_log_is_what_it_was() {
    let (disk, model) = eventful();
    let (mut restored, mut refused) = (0, Vec::new());
    for (name, bytes) in files(&disk) {
        let end = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |at| at + 1);
        for at in (0..end as u64).step_by(5).chain([bytes.len() as u64 - 1]) {
            let disk = disk.cut(PowerCut::Keep);
            disk.flip(&format!("log/{name}"), at, &[1 << (at % 8)]).unwrap();
            let Some(log) = open_repaired(&disk, &model) else {
                refused.push((name.clone(), at));
                continue;
            };
            assert_eq!(Model::of(&log), model, "{name}, byte {at}");
            restored += usize::from(!disk.list(KEPT_DIR).unwrap().is_empty());
        }
    }
    assert!(restored > 800, "{restored} repaired");
    assert!(refused.is_empty(), "{}: {refused:?}", refused.len());
}

/// Zeroes whole blocks. For most blocks, the log opens again, after a repair if needed. The opened
/// log must have the original vote and entries, but may lack the last two entries.
#[test]
fn a_lost_block_is_repaired_or_refused() {
    let (disk, model) = eventful();
    let (mut good, mut refused) = (0, 0);
    for (name, bytes) in files(&disk) {
        for block in 0..bytes.len() / 256 {
            let disk = disk.cut(PowerCut::Keep);
            disk.overwrite(&format!("log/{name}"), block as u64 * 256, &[0; 256]).unwrap();
            match open_repaired(&disk, &model) {
                None => refused += 1,
                Some(log) => {
                    good += 1;
                    let got = Model::of(&log);
                    assert!(got.entries.iter().eq(model.entries.iter().take(got.entries.len())));
                    assert!(got.entries.len() + 2 >= model.entries.len(), "{name} {block}");
                    assert_eq!(got.state.vote, model.state.vote, "{name} {block}");
                }
            }
        }
    }
    assert!(good > refused, "{good} good, {refused} refused");
}

/// A peer sends wrong entries: another term, other content, other indices. They change nothing.
#[test]
fn what_does_not_fit_the_chain_is_not_taken() {
    let disk = FakeDisk::new();
    let log = open(&disk);
    for index in 0..6 {
        wait(|done| log.append(vec![entry(1, index, 600)], done)).unwrap();
    }
    drop(log);
    let path = "log/0000000000000001.seg";
    let before = disk.bytes(path).unwrap();
    let at = before.windows(600).position(|window| window == &entry(1, 2, 600).payload[..]);
    disk.flip(path, at.unwrap() as u64 + 77, &[1]).unwrap();
    let Err(LogError::Damaged { segment, offset, .. }) = try_open(&disk) else { panic!("opened") };
    let RepairVerdict::Needs(gap) = examine(&disk, segment, offset).unwrap() else {
        panic!("not a gap")
    };
    assert_eq!(gap.missing_indices(), 2..3);
    let mut other = entry(1, 2, 600);
    other.payload = vec![1; 600].into();
    for wrong in [
        vec![],
        vec![entry(2, 2, 600)],
        vec![entry(1, 3, 600)],
        vec![other],
        vec![Entry { kind: EntryKind::Blank, ..entry(1, 2, 600) }],
        vec![entry(1, 2, 592)],
    ] {
        assert!(gap.repair(&disk, &wrong).unwrap().is_none(), "{wrong:?}");
        assert!(disk.list(KEPT_DIR).unwrap().is_empty());
    }
    let restored = gap.repair(&disk, &[entry(1, 2, 600)]).unwrap().unwrap();
    assert_eq!(restored.what, "entries: 1, other records: 0");
    assert_eq!(disk.bytes(path).unwrap(), before, "byte for byte");
    assert_eq!(all(&open(&disk)).len(), 6);
}

/// The power fails at every disk call of a repair. The log can still be repaired afterwards.
#[test]
fn a_power_cut_during_a_repair_loses_nothing() {
    let disk = FakeDisk::new();
    let log = open(&disk);
    for index in 0..5 {
        wait(|done| log.append(vec![entry(1, index, 600)], done)).unwrap();
    }
    let model = Model::of(&log);
    drop(log);
    let path = "log/0000000000000001.seg";
    let bytes = disk.bytes(path).unwrap();
    let at = bytes.windows(600).position(|window| window == &entry(1, 1, 600).payload[..]).unwrap();
    disk.flip(path, at as u64, &[8]).unwrap();
    let disk = disk.cut(PowerCut::Keep);
    drop(open_repaired(&disk, &model).unwrap());
    let calls = disk.calls();
    assert!(calls > 8);
    for n in 0..=calls {
        for seed in 0..4 {
            let disk = disk.after_cut(n, seed);
            let log = open_repaired(&disk, &model).unwrap();
            assert_eq!(Model::of(&log), model, "cut after {n}, seed {seed}");
        }
    }
}

/// `Log::open` copies the last group (the records of the last sync) into a new segment. The test
/// damages that copy. The copy was synced, so the log must report damage, not an interrupted write.
/// The repair then copies the original group again.
#[test]
fn a_copied_group_is_copied_again() {
    let disk = FakeDisk::new();
    let log = open(&disk);
    for from in 0..3 {
        wait(|done| log.append(entries(1, from * 3..from * 3 + 3), done)).unwrap();
    }
    drop(log);
    drop(open(&disk));
    let path = &format!("log/{}", disk.list("log").unwrap().pop().unwrap());
    let before = disk.bytes(path).unwrap();
    for at in [520, 700, 960] {
        let disk = disk.cut(PowerCut::Keep);
        disk.flip(path, at, &[9; 8]).unwrap();
        let Err(LogError::Damaged { segment, offset, .. }) = try_open(&disk) else {
            panic!("the damaged record was taken for an unfinished write")
        };
        assert!(matches!(examine(&disk, segment, offset).unwrap(), RepairVerdict::Done(_)));
        assert_eq!(disk.bytes(path).unwrap(), before);
        assert_eq!(all(&open(&disk)), entries(1, 0..9));
    }
    disk.flip(path, 960, &[9; 8]).unwrap();
    disk.flip("log/0000000000000001.seg", 512 + 8 * 152 + 60, &[1]).unwrap();
    let Err(LogError::Damaged { segment, offset, .. }) = try_open(&disk) else { panic!() };
    assert!(matches!(examine(&disk, segment, offset).unwrap(), RepairVerdict::Unprovable));
}

/// The repair must not try to read the missing file, and report only "no such file or directory".
#[test]
fn a_segment_that_is_gone_is_refused_as_damage() {
    let (disk, _) = eventful();
    let names = disk.list("log").unwrap();
    let mut refused = 0;
    for name in names {
        let disk = disk.cut(PowerCut::Keep);
        disk.remove(&format!("log/{name}")).unwrap();
        if let Err(LogError::Damaged { segment, offset, .. }) = try_open(&disk) {
            refused += 1;
            assert!(
                matches!(examine(&disk, segment, offset), Ok(RepairVerdict::Unprovable)),
                "{name}"
            );
        }
    }
    assert!(refused > 0);
}

#[test]
fn few_damaged_segments_are_kept() {
    let (disk, model) = eventful();
    let name = disk.list("log").unwrap().remove(0);
    for round in 0..20 {
        disk.flip(&format!("log/{name}"), 20, &[1 + round]).unwrap();
        assert!(open_repaired(&disk, &model).is_some());
        if !disk.exists(&format!("log/{name}")).unwrap() {
            break;
        }
    }
    let kept = disk.list(KEPT_DIR).unwrap();
    assert!(kept.len() == 8 && kept.iter().all(|kept| name.starts_with(&kept[..16])), "{kept:?}");
}

#[test]
fn the_newest_membership_is_found_in_what_is_readable() {
    let (disk, model) = eventful();
    let kept = model.entries.values().filter(|entry| entry.kind == EntryKind::Membership);
    assert_eq!(newest_membership(&disk).unwrap().as_ref(), kept.last());
    assert_eq!(newest_membership(&FakeDisk::new()).unwrap(), None);
}
