//! Changed bytes are detected or harmless. They are never accepted as data.

use std::sync::Arc;

use super::{Model, SMALL, all, entries, id, open, wait};
use crate::log::entry::{EntryKind, LogError, LogState, Vote};
use crate::log::record::{Record, SEGMENT_HEADER_BYTES, SegmentHeader, push, seal};
use crate::log::{Log, LogOptions};
use quire_base::{Executor, Fate, Randomness, SplitMix};
use quire_disk::Disk;
use quire_fake_disk::FakeDisk;

fn ten_groups() -> (FakeDisk, Model) {
    let disk = FakeDisk::new();
    let log = open(&disk);
    for group in 0..10 {
        wait(|done| log.append(entries(1, group * 5..group * 5 + 5), done)).unwrap();
    }
    let model = Model::of(&log);
    (disk, model)
}

fn try_open(disk: &FakeDisk) -> Result<Log, LogError> {
    Log::open(Arc::new(disk.clone()), Executor::Inline, SMALL)
}

/// Path and position of an entry's payload.
fn find(disk: &FakeDisk, index: u64) -> (String, u64) {
    let payload = entries(1, index..index + 1)[0].payload.clone();
    for name in disk.list("log").unwrap().into_iter().rev() {
        let path = format!("log/{name}");
        let bytes = disk.bytes(&path).unwrap();
        if let Some(at) = bytes.windows(payload.len()).position(|window| window == payload) {
            return (path, at as u64);
        }
    }
    panic!("entry {index} is not on the disk");
}

#[test]
fn a_flipped_byte_in_the_middle_is_damage() {
    let (disk, _) = ten_groups();
    let (path, at) = find(&disk, 12);
    disk.flip(&path, at + 50, &[4]).unwrap();
    let error = try_open(&disk).err().unwrap();
    assert_eq!(error.fate(), Fate::Fatal);
    assert!(error.to_string().contains("join the cluster again"), "{error}");
    let LogError::Damaged { first_index, last_index, segment, offset } = error else {
        panic!("{error}");
    };
    assert_eq!((first_index, last_index), (12, 14), "up to the next group: {path}");
    assert_eq!((path, offset), (format!("log/{segment:016x}.seg"), at - 48));
}

#[test]
fn a_flipped_byte_in_the_segment_that_was_being_filled_is_damage_too() {
    let disk = FakeDisk::new();
    let log = open(&disk);
    for index in 0..6 {
        wait(|done| log.append(entries(1, index..index + 1), done)).unwrap();
    }
    assert!(find(&disk, 0).0 == find(&disk, 5).0, "one segment");
    for index in 0..6 {
        let disk = disk.cut(quire_fake_disk::PowerCut::Keep);
        let (path, at) = find(&disk, index);
        disk.flip(&path, at, &[1]).unwrap();
        match try_open(&disk) {
            Err(LogError::Damaged { first_index, last_index, .. }) => {
                assert_eq!((first_index, last_index), (index, index));
                assert!(index < 5);
            }
            Ok(log) => assert_eq!((index, all(&log)), (5, entries(1, 0..6))),
            Err(error) => panic!("{error}"),
        }
    }
    // Second case: the segment's header is damaged, and its records are valid.
    disk.flip("log/0000000000000001.seg", 100, &[1]).unwrap();
    assert!(matches!(try_open(&disk), Err(LogError::Damaged { .. })));
}

/// All members are killed, and one bit of an acknowledged entry changes on one of them. If that
/// member cut the entry off as a torn tail, it could help to elect a leader without the entry.
#[test]
fn a_flipped_bit_in_the_very_last_group_is_restored() {
    let (disk, model) = ten_groups();
    let ((path, first), (same_path, last)) = (find(&disk, 48), find(&disk, 49));
    assert_eq!(path, same_path);
    // Each byte of the last two records, with their headers.
    for at in first - 48..last - 48 + (last - first) {
        let disk = disk.cut(quire_fake_disk::PowerCut::Keep);
        disk.flip(&path, at, &[1 << (at % 8)]).unwrap();
        for start in 1..=2 {
            assert_eq!(Model::of(&open(&disk)).entries, model.entries, "byte {at}, start {start}");
        }
    }
}

/// Several changed bytes in the last group must not count as a torn write. The node would cut off
/// an acknowledged entry without a message, and keep its vote.
#[test]
fn more_damage_in_the_very_last_group_is_a_lost_end() {
    let (whole, _) = ten_groups();
    let (path, at) = find(&whole, 47);
    // Damages one part of the record at a time: the payload, the magic, or the length field.
    for at in [at + 50, at - 24, at - 42] {
        let disk = whole.cut(quire_fake_disk::PowerCut::Keep);
        disk.flip(&path, at, &[4, 4]).unwrap();
        assert!(matches!(try_open(&disk), Err(LogError::EndDamaged { .. })), "{at}");
        // A node calls `forget_end` after it has begun recovering, or when an operator accepts the
        // loss.
        crate::log::forget_end(&disk).unwrap();
        let log = open(&disk);
        assert_eq!(all(&log), entries(1, 0..47), "later records of the same group are cut too");
        wait(|done| log.append(entries(1, 47..48), done)).unwrap();
        drop(log);
        assert_eq!(all(&open(&disk)), entries(1, 0..48));
    }
}

/// A power cut leaves each sector of the last write either written or still zero (a torn write).
/// The log must open with every such combination.
#[test]
fn no_torn_write_counts_as_damage() {
    for shift in (0..512).step_by(8) {
        let disk = FakeDisk::new();
        let log = open(&disk);
        let mut first = entries(1, 0..1);
        first[0].payload = vec![7; shift].into();
        wait(|done| log.append(first, done)).unwrap();
        wait(|done| log.append(entries(1, 1..7), done)).unwrap();
        let (path, payload) = find(&disk, 1);
        let start = payload - 48;
        for lost in 1..8 {
            let disk = disk.cut(quire_fake_disk::PowerCut::Keep);
            for sector in (0..3).filter(|sector| lost & (1 << sector) != 0) {
                let end = (start / 512 + sector + 1) * 512;
                let from = start.max(end - 512);
                disk.overwrite(&path, from, &vec![0; (end - from) as usize]).unwrap();
            }
            assert!(try_open(&disk).is_ok(), "shift {shift}, sectors {lost:b}");
        }
    }
}

#[test]
fn a_vote_in_a_torn_tail_was_never_acknowledged() {
    let disk = FakeDisk::new();
    let log = open(&disk);
    wait(|done| log.append(entries(1, 0..1), done)).unwrap();
    let acknowledged = Vote { term: 5, node: 2, committed: false };
    wait(|done| log.save_vote(acknowledged, done)).unwrap();
    let n = disk.calls();
    wait(|done| log.save_vote(Vote { term: 6, ..acknowledged }, done)).unwrap();
    assert_eq!(open(&disk.after_cut(n + 1, 0)).state().vote, Some(acknowledged));
    assert_eq!(open(&disk.after_cut(n + 2, 0)).state().vote.unwrap().term, 6);
}

#[test]
fn a_damaged_entry_that_is_read_later_is_named() {
    let (disk, _) = ten_groups();
    let log = open(&disk);
    let (path, at) = find(&disk, 12);
    disk.flip(&path, at + 50, &[4]).unwrap();
    let error = log.read(12, 13, 1000).unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::InvalidData);
    assert!(error.to_string().contains(&format!("byte {}", at - 48)), "{error}");
    assert_eq!(log.read(11, 12, 1000).unwrap(), entries(1, 11..12));
}

/// Flips bits, zeroes blocks, and copies blocks to other offsets. A log that opens shows only
/// original entries. A flipped bit loses no entry. An overwritten block at the end of the log may
/// lose the groups (the records of one sync) that it touches.
#[test]
fn random_damage_is_detected_or_harmless() {
    let (disk, model) = ten_groups();
    let last = index_span(&model);
    let mut detected = 0;
    for seed in 0..2000 {
        let random = SplitMix::new(seed);
        let below = |n: u64| random.next_u64() % n;
        let disk = disk.cut(quire_fake_disk::PowerCut::Keep);
        let names = disk.list("log").unwrap();
        let name = &names[below(names.len() as u64) as usize];
        let path = format!("log/{name}");
        let len = disk.bytes(&path).unwrap().len() as u64;
        let kind = below(3);
        match kind {
            0 => disk.flip(&path, below(len), &[1 << below(8)]).unwrap(),
            1 => disk.overwrite(&path, below(len) / 512 * 512, &[0; 1024]).unwrap(),
            _ => {
                let from = format!("log/{}", names[below(names.len() as u64) as usize]);
                let start = (below(len) / 512 * 512) as usize;
                let block = disk.bytes(&from).unwrap()[start..].to_vec();
                let block = &block[..block.len().min(512)];
                disk.overwrite(&path, below(len) / 512 * 512, block).unwrap();
            }
        }
        match try_open(&disk) {
            Err(LogError::Damaged { .. } | LogError::EndDamaged { .. }) => detected += 1,
            Err(error) => panic!("damage {seed} in {path}: {error}"),
            Ok(log) => {
                let got = Model::of(&log);
                let n = index_span(&got);
                // An overwritten block has up to 1024 bytes. A group has 760 bytes and 5 entries.
                // So the block may destroy the last two groups: 10 entries.
                let missing_max = if kind == 0 { 0 } else { 10 };
                assert!(
                    n + missing_max >= last,
                    "damage {seed}, kind {kind}, in {path}: {n} entries left"
                );
                assert!(model.entries.iter().take(got.entries.len()).eq(got.entries.iter()));
                assert_eq!(got.state.last, Some(id(1, got.entries.len() as u64 - 1)));
            }
        }
    }
    assert!(detected > 500, "{detected}");
}

fn index_span(model: &Model) -> u64 {
    model.entries.len() as u64
}

#[test]
fn a_missing_segment_is_damage() {
    let (disk, _) = ten_groups();
    let names = disk.list("log").unwrap();
    for name in &names[..names.len() - 2] {
        let disk = disk.cut(quire_fake_disk::PowerCut::Keep);
        disk.remove(&format!("log/{name}")).unwrap();
        assert!(matches!(try_open(&disk), Err(LogError::Damaged { .. })), "{name}");
    }
}

/// Damage in entries that the checkpoint already contains must not keep a node from starting.
#[test]
fn what_the_checkpoint_covers_may_be_damaged() {
    let (whole, model) = ten_groups();
    let segments = whole.list("log").unwrap();
    let holds = |name: &String, index| find(&whole, index).0.ends_with(name.as_str());
    for name in segments.iter().take_while(|name| !holds(name, 49)) {
        let last = (0..50).rev().find(|index| holds(name, *index)).unwrap();
        for hurt in 0..3 {
            let disk = whole.cut(quire_fake_disk::PowerCut::Keep);
            let path = format!("log/{name}");
            match hurt {
                0 => disk.flip(&path, 700, &[4]).unwrap(),
                1 => disk.truncate(&path, 0).unwrap(),
                _ => disk.remove(&path).unwrap(),
            }
            let covering = |last| {
                let options = LogOptions { covered: Some(id(1, last)), ..SMALL };
                Log::open(Arc::new(disk.clone()), Executor::Inline, options)
            };
            assert!(covering(last - 1).is_err(), "one entry is needed: {path}, {hurt}");
            let log = covering(last).unwrap();
            let state = LogState { purged: Some(id(1, last)), ..model.state };
            assert_eq!(
                (log.state(), all(&log)),
                (state, entries(1, last + 1..50)),
                "{path}, {hurt}"
            );
            drop(log);
            // The log now treats these entries as purged.
            assert_eq!(all(&open(&disk)), entries(1, last + 1..50));
        }
    }
}

/// A log whose newest segment is shortened or missing must not open as if complete. Its node would
/// vote, and the cluster could lose acknowledged rows.
#[test]
fn a_log_without_its_end_is_refused() {
    let (disk, _) = ten_groups();
    // Takes the segment with the last entry, because the newest file is an empty spare segment.
    let (path, _) = &find(&disk, 49);
    let len = disk.bytes(path).unwrap().len() as u64;
    for left in [Some(len - 1), Some(2000), Some(600), Some(0), None] {
        let disk = disk.cut(quire_fake_disk::PowerCut::Keep);
        match left {
            Some(left) => disk.truncate(path, left).unwrap(),
            None => disk.remove(path).unwrap(),
        }
        let error = try_open(&disk).err().unwrap();
        assert!(
            matches!(error, LogError::EndLost { .. } | LogError::Damaged { .. }),
            "{left:?}: {error}"
        );
        // An operator accepts the loss.
        crate::log::forget_end(&disk).unwrap();
        if matches!(error, LogError::EndLost { .. }) {
            assert!(try_open(&disk).is_ok(), "{left:?}");
        }
    }
}

/// The file `log.end` has the number and the size of the newest segment. If the file is damaged,
/// the log opens without it. Logs of earlier Quire versions have no such file either.
#[test]
fn a_damaged_note_of_the_end_keeps_no_node_down() {
    let (disk, model) = ten_groups();
    for at in 0..20 {
        let disk = disk.cut(quire_fake_disk::PowerCut::Keep);
        disk.flip("log.end", at, &[4]).unwrap();
        assert_eq!(Model::of(&try_open(&disk).unwrap()), model);
    }
}

#[test]
fn a_log_of_a_later_format_is_refused() {
    let (disk, _) = ten_groups();
    let mut header = disk.bytes("log/0000000000000001.seg").unwrap()[..512].to_vec();
    header[8] = 2;
    let crc = crc32c::crc32c_append(crc32c::crc32c(&header[..12]), &header[16..]);
    header[12..16].copy_from_slice(&crc.to_le_bytes());
    disk.overwrite("log/0000000000000001.seg", 0, &header).unwrap();
    assert!(matches!(try_open(&disk), Err(LogError::Format { segment: 1, found: 2 })));
}

/// Tests records that the log never writes, but that have correct checksums and a correct hash
/// chain. The index `u64::MAX` must not cause an overflow, which would stop the process at each
/// start. After a truncation beyond the end, entries would get wrong indices.
#[test]
fn records_that_no_log_writes_are_not_taken() {
    let entry = |index| Record::Entry { id: id(1, index), kind: EntryKind::Blank, payload: &[] };
    for (record, next) in [
        (Record::Purge(id(1, u64::MAX)), 1),
        (Record::Committed(Some(id(1, u64::MAX))), 1),
        (Record::TruncateAfter(Some(id(1, u64::MAX))), 1),
        (Record::TruncateAfter(Some(id(1, 7))), 8),
    ] {
        let (mut records, mut chain) = (Vec::new(), 0);
        for record in [entry(0), record, entry(next)] {
            chain = push(&mut records, &record, chain);
        }
        seal(&mut records, 1, 1, SEGMENT_HEADER_BYTES as u64);
        let header = SegmentHeader {
            segment: 1,
            previous: 0,
            previous_end: 0,
            group: 1,
            first_group: 1,
            chain: 0,
            state: LogState::default(),
        };
        let disk = FakeDisk::new();
        disk.create_dir("log").unwrap();
        let file = disk.create("log/0000000000000001.seg").unwrap();
        file.write_at(&[&header.encode()[..], &records].concat(), 0).unwrap();
        match try_open(&disk) {
            Ok(log) => assert_eq!(log.state().last, Some(id(1, 0)), "{record:?}"),
            Err(LogError::Damaged { .. }) => {}
            Err(error) => panic!("{record:?}: {error}"),
        }
    }
}
