//! Tests of copying databases between members: the sender's `CatalogView`, the transfer, the
//! install, and power cuts at every disk call.

mod changes;
mod hashes;
mod kept;
mod many;
mod planted;

use std::sync::Arc;

use super::catalog::Catalog;
use super::delta::DeltaHeader;
use super::page::PageNo;
use super::position::{LogPosition, Point};
use super::store::{ApplyOutcome, Store};
use super::transfer::incoming::{IncomingTransfer, ReadyTransfer, TransferScope};
use super::transfer::view::CatalogView;
use super::*;
use crate::log::LogId;
use quire_base::DatabaseName;
use quire_base::codec::Reader;
use quire_disk::Disk;
use quire_fake_disk::{DiskFault, FakeDisk};

const PAGE: usize = 512;

/// Names for a test with more databases than the node can keep open.
const NAMES: [&str; 20] = [
    "a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p", "q", "r", "s",
    "t",
];

/// A member with its disk. All members get the same log entries.
struct Member {
    disk: FakeDisk,
    catalog: Catalog,
}

impl Member {
    fn new(disk: FakeDisk) -> Member {
        let catalog = Catalog::open(Arc::new(disk.clone())).unwrap();
        Member { disk, catalog }
    }

    fn store(&self, name: &str) -> Arc<Store> {
        self.catalog.by_name(&DatabaseName::stored(name).unwrap()).unwrap()
    }

    fn create(&self, index: u64, name: &str) {
        let mut applied = self.catalog.applied();
        let entry = LogId { term: 1, index };
        if !self.catalog.includes(entry) {
            self.catalog.create(index, DatabaseName::new(name).unwrap(), PAGE);
        }
        applied.last = Some(entry);
    }

    fn change(&self, index: u64, change: &CatalogChange) -> CatalogOutcome {
        let mut applied = self.catalog.applied();
        let entry = LogId { term: 1, index };
        applied.last = Some(entry);
        self.catalog.change(entry, change)
    }

    fn apply(&self, index: u64, bytes: &[u8]) {
        let mut applied = self.catalog.applied();
        let header = DeltaHeader::decode(&mut Reader::new(bytes)).unwrap();
        if let Some(store) = self.catalog.by_id(header.database) {
            let position = LogPosition { index, ordinal: 1 };
            if position > store.log_position() {
                let skips = store.damage().is_some();
                let outcome = store.apply(&header, bytes, position).unwrap();
                let expected = if skips { ApplyOutcome::Skipped } else { ApplyOutcome::Applied };
                assert_eq!(outcome, expected);
            }
        }
        applied.last = Some(LogId { term: 1, index });
    }

    /// Verifies all databases and returns their versions.
    fn state(&self) -> Vec<(String, Point)> {
        let state = |store: &Arc<Store>| (store.name().to_string(), store.verify().unwrap());
        self.catalog.all().iter().map(state).collect()
    }
}

fn page(number: PageNo, fill: u8, page_count: u32) -> Arc<[u8]> {
    let mut page = vec![fill; PAGE];
    page[4..8].copy_from_slice(&number.to_be_bytes());
    if number == 1 {
        page[16..21].copy_from_slice(&[2, 0, 1, 1, 0]);
        page[28..32].copy_from_slice(&page_count.to_be_bytes());
    }
    page.into()
}

/// Writes `pages` in a transaction on `leader`. Returns the delta, which is not applied yet.
fn write(leader: &Member, name: &str, pages: &[(PageNo, u8)], page_count: u32) -> Vec<u8> {
    let store = leader.store(name);
    if store.open_term().is_none() {
        store.open_slot(1);
    }
    let snapshot = store.snapshot_head().unwrap();
    let mut freeze = DirtyPages::new(&store, snapshot.point().page_count);
    freeze.write(1, &page(1, 0, page_count)).unwrap();
    for (number, fill) in pages {
        freeze.write(*number, &page(*number, *fill, page_count)).unwrap();
    }
    freeze.take_page_count_from_header().unwrap();
    let frozen = store.freeze(&snapshot, &freeze).unwrap().unwrap();
    let _ = store.publish(frozen);
    store.take_outgoing().unwrap().bytes.to_vec()
}

/// All entries that the leader has applied. The follower gets only the first ones.
struct Script {
    leader: Member,
    entries: Vec<Event>,
}

enum Event {
    Create(&'static str),
    Delta(Vec<u8>),
    Change(CatalogChange),
}

impl Script {
    fn new() -> Script {
        Script { leader: Member::new(FakeDisk::unrecorded()), entries: Vec::new() }
    }

    fn create(&mut self, name: &'static str) {
        self.leader.create(self.entries.len() as u64 + 1, name);
        self.entries.push(Event::Create(name));
    }

    fn write(&mut self, name: &str, pages: &[(PageNo, u8)], page_count: u32) {
        let delta = write(&self.leader, name, pages, page_count);
        self.leader.apply(self.entries.len() as u64 + 1, &delta);
        self.entries.push(Event::Delta(delta));
    }

    fn replay(&self, to: &Member, entries: std::ops::Range<usize>) {
        for at in entries {
            match &self.entries[at] {
                Event::Create(name) => to.create(at as u64 + 1, name),
                Event::Delta(delta) => to.apply(at as u64 + 1, delta),
                Event::Change(change) => _ = to.change(at as u64 + 1, change),
            }
        }
    }
}

#[derive(Default)]
struct Traffic {
    pages: u64,
}

/// Receives `view` page by page. Returns `None` if the transfer was cut after `pages_max` pages.
fn receive(
    view: &CatalogView,
    to: &Catalog,
    scope: TransferScope,
    pages_max: u64,
    traffic: &mut Traffic,
) -> Result<Option<ReadyTransfer>, PagesError> {
    let described = view.databases().iter().map(|viewed| viewed.description().clone()).collect();
    let mut incoming = IncomingTransfer::begin(to, scope, described)?;
    for viewed in view.databases() {
        let (id, count) = (viewed.description().id, viewed.description().position.point.page_count);
        for first in (1..=count).step_by(5) {
            let hashes = viewed.hashes(first, (count + 1 - first).min(5))?;
            for page in incoming.missing(id, first, &hashes)? {
                if traffic.pages == pages_max {
                    return Ok(None);
                }
                let mut bytes = Vec::new();
                viewed.read(page, 1, &mut bytes)?;
                incoming.receive(id, page, &bytes)?;
                traffic.pages += 1;
            }
        }
    }
    incoming.finish().map(Some)
}

fn whole(view: &CatalogView) -> TransferScope {
    TransferScope::Whole { applied: view.applied().clone(), last_change: view.last_change() }
}

/// Returns a script, and the number of its first entries that the tests apply on the follower.
fn script() -> (Script, usize) {
    let mut script = Script::new();
    for name in ["equal", "changed", "gone", "renamed"] {
        script.create(name);
        script.write(name, &[(1, 1), (2, 2), (3, 3), (7, 7)], 9);
    }
    let known = script.entries.len();
    script.create("new");
    script.write("new", &[(2, 20), (4, 40)], 4);
    script.write("changed", &[(2, 99), (12, 12)], 12);
    script.write("changed", &[(3, 98)], 11);
    (script, known)
}

fn follower_of(script: &Script, known: usize, disk: FakeDisk) -> Member {
    let follower = Member::new(disk);
    script.replay(&follower, 0..known);
    follower.catalog.checkpoint().unwrap();
    follower
}

fn install(follower: &Member, ready: ReadyTransfer) {
    let mut covered = None;
    let done = follower.catalog.install(ready, |last| {
        covered = Some(last);
        Ok(())
    });
    done.unwrap();
    assert_eq!(covered, follower.catalog.checkpointed().last);
}

/// Returns a view without the databases `names`, as if the leader had dropped them.
fn without(leader: &Member, names: &[&str]) -> CatalogView {
    for name in names {
        let id = leader.store(name).id();
        leader.catalog.databases.write().by_id.remove(&id);
    }
    leader.catalog.view(None).unwrap()
}

/// The node runs a checkpoint on a pool that survives a panic, and would try again.
#[test]
fn a_panic_in_a_checkpoint_ends_the_node() {
    let catalog = &script().0.leader.catalog;
    let checkpoint = || catalog.checkpoint_after_log_sync(&|| panic!("a broken invariant"));
    assert!(!catalog.node_end().has_ended());
    assert!(std::panic::catch_unwind(std::panic::AssertUnwindSafe(checkpoint)).is_err());
    assert!(catalog.node_end().has_ended());
}

#[test]
fn a_late_follower_becomes_what_the_leader_was() {
    let (script, known) = script();
    let follower = follower_of(&script, known, FakeDisk::new());
    let old = follower.store("changed");
    let reader = old.snapshot_applied().unwrap();
    let view = without(&script.leader, &["gone"]);
    let mut traffic = Traffic::default();
    let ready = receive(&view, &follower.catalog, whole(&view), u64::MAX, &mut traffic);
    install(&follower, ready.unwrap().unwrap());
    assert_eq!(follower.state(), script.leader.state());
    assert_eq!(*follower.catalog.applied(), *script.leader.catalog.applied());
    assert!(!follower.disk.exists("databases/gone.db").unwrap());
    // Only new and changed pages were sent.
    assert_eq!(traffic.pages, 4 + 5);

    // An existing reader of the replaced copy can still read, but a new reader is refused.
    let mut bytes = vec![0; PAGE];
    assert!(reader.read(2, 0, &mut bytes).unwrap());
    assert_eq!(bytes, *page(2, 2, 9));
    assert!(old.is_retired() && old.snapshot_applied().is_err());
    // The replaced copy cannot open its closed files again: the new files have the same names.
    follower.catalog.node.close_bases(0);
    let closed = reader.read(2, 0, &mut bytes);
    assert!(matches!(closed, Err(PagesError::SnapshotTooOld)), "{closed:?}");
    assert!(!Arc::ptr_eq(&old, &follower.store("changed")));

    // The follower applies the next entries, also after a restart.
    let again = Member::new(follower.disk.clone());
    assert_eq!(again.state(), script.leader.state());
    let delta = write(&script.leader, "new", &[(3, 33)], 4);
    for member in [&script.leader, &follower, &again] {
        member.apply(script.entries.len() as u64 + 1, &delta);
    }
    assert_eq!(follower.state(), script.leader.state());
    assert_eq!(again.state(), script.leader.state());
}

#[test]
fn a_cut_transfer_goes_on_where_it_was() {
    let (script, _) = script();
    let view = script.leader.catalog.view(None).unwrap();
    let pages: u64 =
        view.databases().iter().map(|v| u64::from(v.description().position.point.page_count)).sum();
    for cut in 0..pages {
        let follower = Member::new(FakeDisk::unrecorded());
        let mut traffic = Traffic::default();
        let ready = receive(&view, &follower.catalog, whole(&view), cut, &mut traffic).unwrap();
        assert!(ready.is_none());
        let follower = Member::new(follower.disk);
        let ready = receive(&view, &follower.catalog, whole(&view), u64::MAX, &mut traffic);
        assert_eq!(traffic.pages, pages, "no page twice");
        install(&follower, ready.unwrap().unwrap());
        assert_eq!(follower.state(), script.leader.state());
    }
}

/// The sync of received pages fails. The next transfer finds these pages in the cache, but must
/// write them again. Otherwise a power cut would damage the database.
#[test]
fn pages_of_a_failed_transfer_are_durable_after_the_next_one() {
    let (script, _) = script();
    let view = script.leader.catalog.view(None).unwrap();
    for call in 0.. {
        let follower = Member::new(FakeDisk::new());
        let transfer =
            || receive(&view, &follower.catalog, whole(&view), u64::MAX, &mut Traffic::default());
        let failing = follower.disk.calls() + call;
        follower.disk.fail_call(failing, DiskFault::Io);
        let ready = transfer().or_else(|_| transfer());
        if follower.disk.calls() <= failing {
            return assert!(call > 50);
        }
        install(&follower, ready.unwrap().unwrap());
        for seed in 0..3 {
            let restarted = Member::new(follower.disk.after_cut(follower.disk.calls(), seed));
            assert_eq!(restarted.state(), script.leader.state(), "call {call} seed {seed}");
        }
    }
}

#[test]
fn what_is_wrong_is_not_taken() {
    let (script, known) = script();
    let view = script.leader.catalog.view(None).unwrap();
    let follower = follower_of(&script, known, FakeDisk::unrecorded());
    let before = follower.state();
    let described: Vec<_> = view.databases().iter().map(|v| v.description().clone()).collect();
    let begin =
        || IncomingTransfer::begin(&follower.catalog, whole(&view), described.clone()).unwrap();
    let viewed = view.by_id(script.leader.store("changed").id()).unwrap();
    let (id, hashes) = (viewed.description().id, viewed.hashes(1, 11).unwrap());

    let mut incoming = begin();
    assert!(incoming.missing(id, 2, &hashes).is_err(), "not from the first page on");
    assert_eq!(incoming.missing(id, 1, &hashes).unwrap(), [1, 2, 3, 10, 11]);
    assert!(incoming.missing(id, 1, &hashes).is_err(), "twice");
    assert!(incoming.missing(id, 12, &[1]).is_err(), "beyond the end");
    assert!(incoming.receive(id, 4, &page(4, 0, 11)).is_err(), "not requested");
    assert!(incoming.receive(id, 2, &page(2, 98, 11)).is_err(), "another page");
    incoming.receive(id, 2, &page(2, 99, 11)).unwrap();
    assert!(incoming.missing(99, 1, &hashes).is_err(), "another database");
    assert!(incoming.finish().is_err(), "not all pages");

    // Each page matches its offered hash, but the XOR of the hashes is not the database's digest.
    // That is also checked for a database that is kept, of which no page is requested.
    let mut incoming = begin();
    for viewed in view.databases() {
        let DatabaseDescription { id, name, position, .. } = viewed.description();
        let is_kept = !["changed", "new"].contains(&name.as_str());
        for number in 1..=position.point.page_count {
            let content = page(number, 77, position.point.page_count);
            let hash = page::page_hash(number, &content);
            assert_eq!(incoming.missing(*id, number, &[hash]).unwrap().is_empty(), is_kept);
            assert_eq!(incoming.receive(*id, number, &content).is_err(), is_kept);
        }
    }
    assert!(incoming.finish().err().unwrap().to_string().contains("do not match the digest"));
    assert_eq!(follower.state(), before);
    assert_eq!(Member::new(follower.disk.clone()).state(), before);
}

#[test]
fn the_newest_transfer_takes_over_and_a_complete_one_is_left_alone() {
    let (script, known) = script();
    let view = script.leader.catalog.view(None).unwrap();
    let follower = follower_of(&script, known, FakeDisk::unrecorded());
    let described: Vec<_> = view.databases().iter().map(|v| v.description().clone()).collect();
    let id = described[0].id;
    let mut old =
        IncomingTransfer::begin(&follower.catalog, whole(&view), described.clone()).unwrap();
    assert!(
        IncomingTransfer::begin(&follower.catalog, TransferScope::Part, described.clone()).is_err()
    );
    let mut traffic = Traffic::default();
    let ready = receive(&view, &follower.catalog, whole(&view), u64::MAX, &mut traffic);
    let ready = ready.unwrap().unwrap();
    assert!(old.missing(id, 1, &[0]).is_err());
    drop(old);
    assert!(IncomingTransfer::begin(&follower.catalog, whole(&view), described.clone()).is_err());
    install(&follower, ready);
    assert!(IncomingTransfer::begin(&follower.catalog, whole(&view), described).is_ok());
}

/// A database has two files. A node that kept all of them open would fail to create the next
/// database, and then fail at every start.
#[test]
fn more_databases_than_files_may_be_open() {
    let disk = FakeDisk::unrecorded();
    disk.limit_files(24);
    let mut script = Script::new();
    for name in NAMES {
        script.create(name);
        script.write(name, &[(2, 2), (3, 3)], 3);
    }
    let follower = follower_of(&script, script.entries.len(), disk.clone());
    for round in 0..3 {
        assert_eq!(follower.state(), script.leader.state());
        let first = script.entries.len();
        for name in NAMES.iter().skip(round).step_by(3) {
            script.write(name, &[(2, 10 + round as u8)], 3);
        }
        script.replay(&follower, first..script.entries.len());
        follower.catalog.checkpoint().unwrap();
        assert!(disk.open_files() <= 2 * 3, "{} files are open", disk.open_files());
    }
    // A new member with the same limit on open files can receive all databases, and can restart.
    let disk = FakeDisk::unrecorded();
    disk.limit_files(24);
    let late = Member::new(disk);
    let view = script.leader.catalog.view(None).unwrap();
    let mut traffic = Traffic::default();
    let ready = receive(&view, &late.catalog, whole(&view), u64::MAX, &mut traffic);
    install(&late, ready.unwrap().unwrap());
    assert_eq!(late.state(), script.leader.state());
    assert_eq!(Member::new(late.disk).state(), script.leader.state());
}

/// A missing base file must not be created again, empty. Its database counts as damaged, and the
/// other databases are still served.
#[test]
fn a_missing_file_is_damage_of_its_database_alone() {
    let (script, known) = script();
    for kind in ["db", "sum"] {
        let follower = follower_of(&script, known, FakeDisk::unrecorded());
        let disk = follower.disk.clone();
        drop(follower);
        disk.remove(&format!("databases/changed.{kind}")).unwrap();
        let follower = Member::new(disk);
        let damaged = follower.store("changed").verify();
        assert!(matches!(damaged, Err(PagesError::Damaged { .. })), "{damaged:?}");
        follower.store("equal").verify().unwrap();
        script.replay(&follower, known..script.entries.len());
        let recorded = follower.catalog.checkpointed();
        assert_eq!(follower.catalog.checkpoint().unwrap(), recorded, "the log is kept for it");

        // The repair from another member works, although a file of the local copy is missing.
        let id = follower.store("changed").id();
        let view = script.leader.catalog.view(Some(id)).unwrap();
        let mut traffic = Traffic::default();
        let ready = receive(&view, &follower.catalog, TransferScope::Part, u64::MAX, &mut traffic);
        let repaired = follower.catalog.install(ready.unwrap().unwrap(), |_| Ok(())).unwrap();
        repaired[0].finish_catching_up();
        assert_eq!(follower.state(), script.leader.state());
    }
}

/// The power is cut at every call that changes the disk, during the transfer and the install. Each
/// time the member has the old state or the new one. A new transfer succeeds from both.
#[test]
fn a_power_cut_leaves_the_old_state_or_the_new_one() {
    let (script, known) = script();
    let disk = FakeDisk::new();
    let follower = follower_of(&script, known, disk.clone());
    leave_a_checkpoint_file(&script, &follower);
    let old = Member::new(disk.after_cut(disk.calls(), 1)).state();
    let view = without(&script.leader, &["gone"]);
    let new = script.leader.state();
    let first = disk.calls();
    let mut traffic = Traffic::default();
    let ready = receive(&view, &follower.catalog, whole(&view), u64::MAX, &mut traffic);
    install(&follower, ready.unwrap().unwrap());
    let (mut cuts, mut olds, mut news) = (0, 0, 0);
    for call in first..=disk.calls() {
        for seed in [0, 1, 2 + call, 1000 + call] {
            let member = Member::new(disk.after_cut(call, seed));
            let state = member.state();
            assert!(state == old || state == new, "call {call} seed {seed}");
            cuts += 1;
            olds += usize::from(state == old);
            news += usize::from(state == new);
            if member.catalog.installed_at_start().is_some() {
                assert_eq!(state, new);
                member.catalog.forget_install().unwrap();
            }
            assert!(call < disk.calls() || state == new, "a finished install is durable");
            if seed > 999 {
                let ready = receive(
                    &view,
                    &member.catalog,
                    whole(&view),
                    u64::MAX,
                    &mut Traffic::default(),
                );
                install(&member, ready.unwrap().unwrap());
                assert_eq!(member.state(), new);
                assert_eq!(Member::new(member.disk.clone()).state(), new);
            }
        }
    }
    assert!(cuts >= 300 && olds > 20 && news > 20, "{cuts} cuts, {olds} old, {news} new");
}

/// Leaves `NAME.ckpt` on the follower's disk, by failing a checkpoint that has written the file.
fn leave_a_checkpoint_file(script: &Script, follower: &Member) {
    let at = script.entries.len() as u64;
    let other = Member::new(FakeDisk::unrecorded());
    script.replay(&other, 0..8);
    let delta = write(&other, "renamed", &[(5, 55)], 9);
    follower.apply(at + 1, &delta);
    let path = "databases/renamed.ckpt";
    for skip in 0.. {
        follower.disk.fail_from(follower.disk.calls() + skip, DiskFault::Io);
        assert!(follower.catalog.checkpoint().is_err());
        follower.disk.heal();
        if follower.disk.exists(path).unwrap() {
            follower.disk.sync_dir("databases").unwrap();
            return;
        }
    }
}

/// A changed byte inside a page of `NAME.ckpt` damages at most that page. If `NAME.ckpt` is
/// unusable and the base is half written, the whole database is damaged. In both cases the node
/// starts, and the other databases are still served.
#[test]
fn a_changed_checkpoint_file_costs_one_page() {
    let (script, _) = script();
    let path = "databases/renamed.ckpt";
    let (mut whole, mut page, mut lost) = (0, 0, 0);
    for skip in 0..60 {
        let disk = FakeDisk::new();
        let follower = follower_of(&script, 8, disk.clone());
        leave_a_checkpoint_file(&script, &follower);
        // A second checkpoint fails after `skip` disk calls, so the base may be half written.
        disk.fail_from(disk.calls() + skip, DiskFault::Io);
        let failed = follower.catalog.checkpoint().is_err();
        disk.heal();
        if !failed || !disk.exists(path).unwrap() {
            break;
        }
        let expected = Member::new(disk.after_cut(disk.calls(), 0)).state();
        let bytes = disk.bytes(path).unwrap().len() as u64;
        for at in (0..bytes).step_by(61).chain([bytes - 1]) {
            let hurt = disk.after_cut(disk.calls(), 0);
            if at % 5 == 4 {
                hurt.truncate(path, at).unwrap();
            } else {
                hurt.flip(path, at, &[4]).unwrap();
            }
            let member = Member::new(hurt);
            for (name, point) in &expected {
                let store = member.store(name);
                match store.verify() {
                    Ok(found) if found == *point => whole += 1,
                    // The base is intact at its older version. A real node replays the log from
                    // there.
                    Ok(found) => assert!(name == "renamed" && found.version < point.version),
                    Err(_) if store.damage().unwrap().contains("incomplete") => lost += 1,
                    Err(_) => page += 1,
                }
                assert!(
                    store.damage().is_none() || name == "renamed",
                    "{name}: {:?}",
                    store.damage()
                );
            }
        }
    }
    assert!(whole > 100 && page > 10 && lost > 10, "{whole}, {page} {lost}");
}

/// A node starts even if its checkpoint record is damaged or missing.
#[test]
fn a_lost_checkpoint_record_has_a_copy() {
    let (script, known) = script();
    for hurt in 0..4 {
        let follower = follower_of(&script, known, FakeDisk::new());
        let (disk, state) = (follower.disk.clone(), follower.state());
        let recorded = follower.catalog.checkpointed();
        match hurt {
            0 => disk.flip("checkpoint", 30, &[1]).unwrap(),
            1 => disk.truncate("checkpoint", 0).unwrap(),
            2 => disk.remove("checkpoint").unwrap(),
            _ => disk.flip("checkpoint.copy", 30, &[1]).unwrap(),
        }
        let again = Member::new(disk.clone());
        assert_eq!((again.catalog.checkpointed(), again.state()), (recorded, state));
        script.replay(&again, known..script.entries.len());
        again.catalog.checkpoint().unwrap();
        assert_eq!(disk.bytes("checkpoint").unwrap(), disk.bytes("checkpoint.copy").unwrap());
    }
}

/// A database is not lost if only its hashes are damaged or missing.
#[test]
fn damaged_hashes_are_computed_again() {
    let (script, known) = script();
    for hurt in 0..4 {
        let follower = follower_of(&script, known, FakeDisk::new());
        let (disk, state) = (follower.disk.clone(), follower.state());
        let path = "databases/changed.sum";
        match hurt {
            0 => disk.flip(path, 20, &[1]).unwrap(),
            1 => disk.truncate(path, 20).unwrap(),
            2 => disk.remove(path).unwrap(),
            _ => disk.flip("databases/changed.db", 20, &[1]).unwrap(),
        }
        let again = Member::new(disk);
        let store = again.store("changed");
        assert!(store.verify().is_err());
        assert_eq!(store.rebuild_hashes().unwrap(), hurt < 3);
        let reopened = again.catalog.reopen(&store).unwrap();
        assert!(reopened.is_catching_up() && store.snapshot_applied().is_err());
        reopened.finish_catching_up();
        match hurt {
            3 => assert!(reopened.verify().is_err()),
            _ => assert_eq!(again.state(), state),
        }
        assert!(!reopened.rebuild_hashes().unwrap(), "once is enough");
    }
}

/// In a cluster of one node, one damaged page must not make the whole database unavailable.
#[test]
fn a_single_node_serves_what_is_whole() {
    let (script, known) = script();
    let follower = follower_of(&script, known, FakeDisk::new());
    let store = follower.store("changed");
    store.serve_undamaged_pages();
    follower.disk.flip("databases/changed.db", 6 * PAGE as u64 + 100, &[1]).unwrap();
    let (reader, mut bytes) = (store.snapshot_applied().unwrap(), vec![0; PAGE]);
    for _ in 0..2 {
        let damaged = reader.read(7, 0, &mut bytes).unwrap_err();
        assert!(damaged.to_string().contains("page 7"), "{damaged}");
        assert!(reader.read(2, 0, &mut bytes).unwrap());
    }
    assert!(store.damage().is_none() && store.verify().is_err());
    // Writes and checkpoints still work. Writing the damaged page repairs it.
    for (index, pages) in [(90, [(2, 20)]), (91, [(7, 70)])] {
        let delta = write(&follower, "changed", &pages, 9);
        follower.apply(index, &delta);
        follower.catalog.checkpoint().unwrap();
        assert_eq!(store.verify().is_err(), index == 90);
    }
    assert!(matches!(reader.read(7, 0, &mut bytes), Err(PagesError::SnapshotTooOld)));
    let again = Member::new(follower.disk.clone());
    assert_eq!(again.store("changed").verify().unwrap(), store.applied());
}

/// One database is received and installed (`TransferScope::Part`). In each round, the disk begins
/// to fail one call later. The next checkpoint finishes an interrupted install, and the member has
/// the leader's state after a restart.
#[test]
fn a_part_survives_errors_of_the_disk() {
    let (script, _) = script();
    let all = script.entries.len();
    let mut healed = 0;
    for skip in 0..200 {
        let follower = follower_of(&script, all, FakeDisk::unrecorded());
        let damaged = follower.store("changed");
        let _ = damaged.set_damaged("for a test".to_owned());
        let view = script.leader.catalog.view(Some(damaged.id())).unwrap();
        follower.disk.fail_from(follower.disk.calls() + skip, DiskFault::Io);
        let mut traffic = Traffic::default();
        let ready = receive(&view, &follower.catalog, TransferScope::Part, u64::MAX, &mut traffic)
            .map(Option::unwrap);
        let failed = match ready {
            Ok(ready) => follower.catalog.install(ready, |_| Ok(())).is_err(),
            Err(_) => true,
        };
        follower.disk.heal();
        assert_eq!(traffic.pages, 0, "nothing was damaged after all");
        // The next checkpoint finishes the install, and records the same log entry as before.
        let recorded = follower.catalog.checkpointed();
        assert_eq!(follower.catalog.checkpoint().unwrap(), recorded);
        let again = Member::new(follower.disk.clone());
        assert_eq!(again.state(), script.leader.state());
        if !failed {
            healed += 1;
            break;
        }
    }
    assert_eq!(healed, 1);
}

/// The install of a repaired database stops at a disk error. Then a transfer of all databases
/// begins. If it only removed the record of that install, the repaired file would not match the
/// checkpoint record after a restart.
#[test]
fn a_new_transfer_first_finishes_an_interrupted_install() {
    let (script, known) = script();
    for skip in 0.. {
        let follower = follower_of(&script, known, FakeDisk::unrecorded());
        let damaged = follower.store("changed");
        let _ = damaged.set_damaged("for a test".to_owned());
        let view = script.leader.catalog.view(Some(damaged.id())).unwrap();
        let ready = receive(
            &view,
            &follower.catalog,
            TransferScope::Part,
            u64::MAX,
            &mut Traffic::default(),
        );
        follower.disk.fail_from(follower.disk.calls() + skip, DiskFault::Io);
        let installed = follower.catalog.install(ready.unwrap().unwrap(), |_| Ok(()));
        follower.disk.heal();
        let whole = TransferScope::Whole {
            applied: script.leader.catalog.applied().clone(),
            last_change: None,
        };
        drop(IncomingTransfer::begin(&follower.catalog, whole, Vec::new()).unwrap());
        let restarted = Member::new(follower.disk.clone());
        assert!(restarted.store("changed").verify().is_ok(), "error at call {skip}");
        if installed.is_ok() {
            break;
        }
    }
}

/// One byte of a base file changes. The copy is repaired with the page of another member.
#[test]
fn a_damaged_page_is_repaired_from_a_peer() {
    let (script, known) = script();
    let follower = follower_of(&script, known, FakeDisk::new());
    let store = follower.store("changed");
    let file = follower.disk.open("databases/changed.db").unwrap();
    file.write_at(&[0xEE], 6 * PAGE as u64 + 100).unwrap();
    assert!(store.verify().is_err());
    assert!(store.damage().unwrap().contains("page 7"));
    // The damaged database skips new entries, and the checkpoint record does not cover them.
    let recorded = follower.catalog.checkpointed();
    script.replay(&follower, known..script.entries.len());
    assert_eq!(follower.catalog.checkpoint().unwrap(), recorded);
    // Other members cannot copy the damaged database from here.
    assert!(follower.catalog.view(None).is_err());

    let view = script.leader.catalog.view(Some(store.id())).unwrap();
    let mut traffic = Traffic::default();
    let ready = receive(&view, &follower.catalog, TransferScope::Part, u64::MAX, &mut traffic);
    let ready = ready.unwrap().unwrap();
    assert_eq!(traffic.pages, 1 + 5, "the damaged page, and those that changed since");
    let repaired = follower.catalog.install(ready, |_| panic!("the log is not concerned")).unwrap();
    let [repaired] = &repaired[..] else { panic!("one database") };
    assert!(repaired.snapshot_applied().is_err(), "not before it has caught up");
    assert_eq!(follower.catalog.checkpoint().unwrap(), recorded);
    repaired.finish_catching_up();
    assert_eq!(follower.state(), script.leader.state());
    let covered = follower.catalog.checkpoint().unwrap();
    assert_eq!(covered, *script.leader.catalog.applied());
    assert_eq!(Member::new(follower.disk.clone()).state(), script.leader.state());
}
