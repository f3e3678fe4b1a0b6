//! Tests of changes of the catalog: drop, rename and replace, with power cuts and disk errors. Each
//! test compares a member with the leader. The leader's disk never fails, so its state is correct.

use std::collections::BTreeSet;

use quire_base::DatabaseId;
use quire_fake_disk::PowerCut;

use super::*;

fn named(name: &str) -> DatabaseName {
    DatabaseName::stored(name).unwrap()
}

impl Script {
    fn id(&self, name: &str) -> DatabaseId {
        self.leader.store(name).id()
    }

    fn change(&mut self, change: CatalogChange) -> CatalogOutcome {
        let changed = self.leader.change(self.entries.len() as u64 + 1, &change);
        self.entries.push(Event::Change(change));
        changed
    }

    /// Creates a database with `fill` in its second page. Returns its name.
    fn add(&mut self, name: Option<&str>, fill: u8) -> String {
        let create = CatalogChange::Create { name: name.map(named), page_size: PAGE };
        assert_eq!(self.change(create), CatalogOutcome::Done);
        let name = self.leader.catalog.by_id(self.entries.len() as u64).unwrap().name().to_string();
        self.write(&name, &[(2, fill)], 2);
        name
    }

    fn remove(&mut self, name: &str) {
        assert_eq!(
            self.change(CatalogChange::Drop { id: self.id(name), name: named(name) }),
            CatalogOutcome::Done
        );
    }

    /// Renames a database. Replaces the database `to`, if there is one.
    fn rename(&mut self, from: &str, to: &str) {
        let replaces = self.leader.catalog.by_name(&named(to)).map(|store| store.id());
        let rename = CatalogChange::Rename {
            id: self.id(from),
            from: named(from),
            name: named(to),
            replaces,
        };
        assert_eq!(self.change(rename), CatalogOutcome::Done);
    }

    fn exchange(&mut self, one: &str, other: &str) {
        self.rename(one, "spare");
        self.rename(other, one);
        self.rename("spare", other);
    }

    /// Applies the entries that `member` has not applied yet.
    fn feed(&self, member: &Member) {
        self.replay(member, member.applied_count()..self.entries.len());
    }

    /// Applies all entries and makes a checkpoint. Then `member` must have the leader's databases
    /// and no other files, also after a power cut.
    #[track_caller]
    fn check(&self, member: &Member) {
        self.feed(member);
        let expected = self.leader.state();
        assert_eq!(member.state(), expected);
        // A checkpoint without new commits does nothing, and would leave a crash's `NAME.ckpt`.
        member.catalog.applied().membership.push(0);
        assert_eq!(member.catalog.checkpoint().unwrap().last, self.leader.catalog.applied().last);
        assert!(!member.catalog.has_files_to_remove());
        let mut files = member.files("databases");
        for (name, point) in &expected {
            for kind in ["db", "sum"] {
                let is_there = files.remove(&format!("{name}.{kind}"));
                assert!(is_there || point.page_count == 0, "{name}.{kind} is missing");
            }
        }
        assert!(files.is_empty(), "left over: {files:?}");
        assert_eq!(member.state(), expected);
        assert_eq!(Member::new(member.disk.cut(PowerCut::from_seed(0))).state(), expected);
    }

    /// Receives the leader's copy of one database, for a repair.
    fn fetch(&self, member: &Member, id: DatabaseId) -> ReadyTransfer {
        let view = self.leader.catalog.view(Some(id)).unwrap();
        let mut traffic = Traffic::default();
        receive(&view, &member.catalog, TransferScope::Part, u64::MAX, &mut traffic)
            .unwrap()
            .unwrap()
    }

    /// Receives all of the leader's databases. The replay then begins after `covered` entries. The
    /// snapshot of a leader with an unfinished large delta covers less than it contains.
    fn snapshot(&self, member: &Member, covered: usize) -> ReadyTransfer {
        let view = self.leader.catalog.view(None).unwrap();
        let last = Some(LogId { term: 1, index: covered as u64 });
        let applied = AppliedState { last, membership: Vec::new() };
        let scope = TransferScope::Whole { applied, last_change: view.last_change() };
        let mut traffic = Traffic::default();
        receive(&view, &member.catalog, scope, u64::MAX, &mut traffic).unwrap().unwrap()
    }

    /// Applies the missed deltas to the repaired copies of `member`, and serves them again.
    fn readmit(&self, member: &Member) {
        for store in member.catalog.all().iter().filter(|store| store.is_catching_up()) {
            for (event, index) in self.entries[..member.applied_count()].iter().zip(1..) {
                let Event::Delta(bytes) = event else { continue };
                let header = DeltaHeader::decode(&mut Reader::new(bytes)).unwrap();
                let position = LogPosition { index, ordinal: 1 };
                if header.database == store.id() && position > store.log_position() {
                    let outcome = store.apply_committed(&header, bytes, position).unwrap();
                    assert_eq!(outcome, ApplyOutcome::Applied);
                }
            }
            store.finish_catching_up();
        }
    }
}

impl Member {
    fn applied_count(&self) -> usize {
        self.catalog.applied().last.map_or(0, |last| usize::try_from(last.index).unwrap())
    }

    fn files(&self, dir: &str) -> BTreeSet<String> {
        self.disk.list(dir).unwrap().into_iter().collect()
    }

    fn damage(&self, name: &str) -> DatabaseId {
        let store = self.store(name);
        let _ = store.set_damaged("for a test".to_owned());
        store.id()
    }
}

fn second_page(reader: &Snapshot) -> Result<u8, PagesError> {
    Ok(reader.read_pages(2, 1)?[0])
}

/// Returns a script with the databases `names`, and a follower that has them in its files.
fn cluster(names: &[&'static str], disk: FakeDisk) -> (Script, Member) {
    let mut script = Script::new();
    for (name, fill) in names.iter().zip(1..) {
        script.create(name);
        script.write(name, &[(2, fill), (3, fill)], 3);
    }
    let follower = follower_of(&script, script.entries.len(), disk);
    (script, follower)
}

/// Returns a follower that has applied changes of all kinds since its last checkpoint.
fn after_many_changes(disk: FakeDisk) -> (Script, Member) {
    let (mut script, follower) = cluster(&["a", "b", "c", "d", "e"], disk);
    script.write("a", &[(2, 10)], 3);
    script.exchange("a", "b");
    script.remove("c");
    script.rename("d", "c");
    let hidden = script.add(None, 20);
    script.rename(&hidden, "c");
    script.add(Some("d"), 30);
    script.write("e", &[(2, 40)], 2);
    script.rename("e", "f");
    script.feed(&follower);
    (script, follower)
}

#[test]
fn a_drop_ends_the_readers_and_frees_the_files() {
    let (mut script, follower) = cluster(&["a"], FakeDisk::unrecorded());
    let old = follower.store("a");
    let reader = old.snapshot_applied().unwrap();
    let late = write(&script.leader, "a", &[(2, 9)], 3);
    script.remove("a");
    script.entries.push(Event::Delta(late));
    script.replay(&script.leader, 3..4);
    script.feed(&follower);
    assert_eq!((old.removal(), old.name_changes()), (Some(Removal::Dropped), 1));
    assert!(old.snapshot_applied().is_err() && follower.catalog.has_files_to_remove());
    script.check(&follower);
    assert!(second_page(&reader).is_err());
    assert_eq!(follower.disk.open_files(), 0);
    assert_eq!(
        script.change(CatalogChange::Drop { id: old.id(), name: old.name() }),
        CatalogOutcome::Missing
    );
}

#[test]
fn a_reader_of_a_replaced_database_reads_to_its_end() {
    let (mut script, follower) = cluster(&["a"], FakeDisk::unrecorded());
    let old = follower.store("a");
    let reader = old.snapshot_applied().unwrap();
    let hidden = script.add(None, 7);
    script.rename(&hidden, "a");
    script.feed(&follower);
    assert_eq!((old.removal(), old.name_changes()), (Some(Removal::Replaced), 0));
    follower.catalog.node.close_bases(0);
    script.check(&follower);
    assert_eq!(second_page(&reader).unwrap(), 1);
    assert_eq!(second_page(&follower.store("a").snapshot_applied().unwrap()).unwrap(), 7);
    // The end of the last reader closes the old files, although the old store still exists.
    assert_eq!(follower.disk.open_files(), 4);
    drop(reader);
    assert_eq!(follower.disk.open_files(), 2);
}

#[test]
fn a_renamed_database_takes_its_files_along() {
    let (mut script, follower) = cluster(&["a", "b"], FakeDisk::unrecorded());
    let reader = follower.store("a").snapshot_applied().unwrap();
    let (a, b) = (script.id("a"), script.id("b"));
    for replaces in [None, Some(99)] {
        let onto_b = CatalogChange::Rename { id: a, from: named("a"), name: named("b"), replaces };
        assert_eq!(script.change(onto_b), CatalogOutcome::NameTaken(b));
    }
    // A drop that was proposed before a renaming must not remove the database under its new name.
    assert_eq!(
        script.change(CatalogChange::Drop { id: a, name: named("b") }),
        CatalogOutcome::Missing
    );
    script.rename("a", "c");
    script.check(&follower);
    follower.catalog.node.close_bases(0);
    assert_eq!(second_page(&reader).unwrap(), 1);
    script.write("c", &[(2, 9)], 3);
    script.check(&follower);
}

#[test]
fn two_databases_exchange_their_names() {
    let (mut script, follower) = cluster(&["a", "b"], FakeDisk::unrecorded());
    let bytes = |name| follower.disk.bytes(&format!("databases/{name}.db")).unwrap();
    let before = (bytes("a"), bytes("b"));
    script.exchange("a", "b");
    script.check(&follower);
    assert_eq!((bytes("b"), bytes("a")), before);
}

#[test]
fn the_name_of_a_dropped_database_is_used_again() {
    let (mut script, follower) = cluster(&["a"], FakeDisk::unrecorded());
    script.remove("a");
    script.add(Some("a"), 7);
    script.check(&follower);
    // The last record names the removal of `a.db`. A start repeats that removal.
    script.remove("a");
    script.check(&follower);
    script.create("a");
    script.write("a", &[(2, 8)], 2);
    script.check(&Member::new(follower.disk));
}

/// Some file systems ignore case. A start that repeats the last record's removal of `A.db` would
/// there remove `a.db`.
#[test]
fn names_that_differ_in_case_move_in_different_rounds() {
    let (mut script, follower) = cluster(&["A"], FakeDisk::unrecorded());
    script.remove("A");
    script.add(Some("a"), 7);
    script.check(&follower);
    let moves = crate::pages::checkpoint::record::read_record(&follower.disk).unwrap().moves;
    assert_eq!(
        moves,
        [crate::pages::checkpoint::record::FileMove { from: named("_4"), to: Some(named("a")) }]
    );
}

/// A damaged database keeps the record from advancing, so the replay begins before the changes.
#[test]
fn a_replay_skips_the_changes_that_the_record_includes() {
    let (mut script, follower) = cluster(&["a", "b", "hurt"], FakeDisk::unrecorded());
    let recorded = follower.catalog.checkpointed();
    follower.damage("hurt");
    script.create("brief");
    script.remove("brief");
    script.exchange("a", "b");
    script.write("hurt", &[(2, 9)], 3);
    script.rename("hurt", "a");
    script.feed(&follower);
    assert_eq!(follower.catalog.checkpoint().unwrap(), recorded);
    let again = Member::new(follower.disk);
    assert!(again.catalog.last_change() > again.catalog.checkpointed().last);
    script.check(&again);
}

#[test]
fn a_power_cut_at_every_call_of_a_checkpoint() {
    let (script, follower) = after_many_changes(FakeDisk::new());
    let first = follower.disk.calls();
    follower.catalog.checkpoint().unwrap();
    assert!(follower.disk.calls() > first + 80);
    for call in first..=follower.disk.calls() {
        for seed in [0, 1, 2 + call] {
            println!("call {call}, seed {seed}");
            script.check(&Member::new(follower.disk.after_cut(call, seed)));
        }
    }
}

/// After the error, the member tries again, or starts again and then loses power.
#[test]
fn a_disk_error_at_every_call_of_a_checkpoint() {
    let (_, follower) = after_many_changes(FakeDisk::unrecorded());
    let first = follower.disk.calls();
    follower.catalog.checkpoint().unwrap();
    for skip in 0..follower.disk.calls() - first {
        println!("error at call {skip}");
        let (mut script, follower) = after_many_changes(FakeDisk::unrecorded());
        follower.disk.fail_call(follower.disk.calls() + skip, DiskFault::Io);
        // Some calls are repeated after an error, so the checkpoint may succeed.
        let _ = follower.catalog.checkpoint();
        follower.catalog.node.close_bases(0);
        assert_eq!(follower.state(), script.leader.state());
        script.exchange("a", "c");
        script.check(&follower);

        let (script, follower) = after_many_changes(FakeDisk::unrecorded());
        follower.disk.fail_call(follower.disk.calls() + skip, DiskFault::Io);
        let _ = follower.catalog.checkpoint();
        let disk = follower.disk.clone();
        drop(follower);
        drop(Member::new(disk.clone()));
        script.check(&Member::new(disk.cut(PowerCut::from_seed(0))));
    }
}

/// A crash can leave two different records. After a start has made the moves of one of them, the
/// other one must not be used: its moves and its stems are outdated.
#[test]
fn either_record_may_be_lost_after_a_start() {
    let (script, follower) = after_many_changes(FakeDisk::new());
    let first = follower.disk.calls();
    follower.catalog.checkpoint().unwrap();
    for call in first..=follower.disk.calls() {
        let disk = follower.disk.after_cut(call, 1);
        if disk.bytes("checkpoint").unwrap() != disk.bytes("checkpoint.copy").unwrap() {
            drop(Member::new(disk.clone()));
            for lost in ["checkpoint", "checkpoint.copy"] {
                println!("call {call}, {lost} is lost");
                let disk = disk.cut(PowerCut::from_seed(1));
                disk.flip(lost, 30, &[1]).unwrap();
                script.check(&Member::new(disk));
            }
        }
    }
}

/// The crash leaves files of databases that no record lists yet. The snapshot removes them too.
#[test]
fn a_snapshot_after_a_power_cut_leaves_no_other_files() {
    let (mut script, follower) = after_many_changes(FakeDisk::new());
    let first = follower.disk.calls();
    follower.catalog.checkpoint().unwrap();
    script.remove("d");
    for call in first..=follower.disk.calls() {
        println!("call {call}");
        let member = Member::new(follower.disk.after_cut(call, 1));
        install(&member, script.snapshot(&member, script.entries.len()));
        script.check(&member);
    }
}

#[test]
fn a_repair_meets_a_rename_or_a_drop() {
    for checkpoints in [false, true] {
        let (mut script, follower) = cluster(&["a", "b"], FakeDisk::unrecorded());
        for drops in [false, true] {
            let ready = script.fetch(&follower, follower.damage("a"));
            if drops {
                script.remove("a")
            } else {
                script.exchange("a", "b")
            }
            script.feed(&follower);
            if checkpoints {
                follower.catalog.checkpoint().unwrap();
            }
            assert_eq!(follower.catalog.install(ready, |_| Ok(())).is_err(), drops);
            script.readmit(&follower);
            script.check(&follower);
        }
    }
}

#[test]
fn a_drop_removes_the_pages_of_an_unfinished_repair() {
    let (mut script, follower) = cluster(&["a"], FakeDisk::unrecorded());
    let described = script.leader.store("a").description();
    drop(IncomingTransfer::begin(&follower.catalog, TransferScope::Part, vec![described]).unwrap());
    script.remove("a");
    script.check(&follower);
    assert_eq!(follower.files("incoming"), BTreeSet::new());
}

/// An install record that a failed repair has left must not undo later changes at the next start.
#[test]
fn changes_follow_a_disk_error_at_every_call_of_a_repair() {
    for skip in 0.. {
        println!("error at call {skip}");
        let (mut script, follower) = cluster(&["a", "b"], FakeDisk::unrecorded());
        let ready = script.fetch(&follower, follower.damage("a"));
        follower.disk.fail_call(follower.disk.calls() + skip, DiskFault::Io);
        let installed = follower.catalog.install(ready, |_| Ok(()));
        follower.disk.heal();
        script.rename("b", "a");
        script.feed(&follower);
        let covered = follower.catalog.checkpoint().unwrap();
        let again = Member::new(follower.disk.cut(PowerCut::from_seed(1)));
        assert_eq!(again.catalog.checkpointed(), covered);
        script.check(&again);
        if installed.is_ok() {
            break;
        }
    }
}

/// A random history of one follower.
struct Model {
    random: u64,
    script: Script,
    member: Member,
    /// Last entry that the member may have purged from its log.
    purged: Option<LogId>,
}

impl Model {
    fn below(&mut self, end: usize) -> usize {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        usize::try_from(self.random >> 33).unwrap() % end
    }

    fn pick(&mut self, stores: &[Arc<Store>]) -> Option<Arc<Store>> {
        stores.get(self.below(stores.len().max(1))).cloned()
    }

    /// Adds an entry to the log. Some of the changes are refused.
    fn append(&mut self) {
        let name = NAMES[self.below(4)];
        let other = self.script.leader.catalog.by_name(&named(name)).map(|store| store.id());
        let store = self.pick(&self.script.leader.catalog.all());
        let change = match (self.below(12), store) {
            (0..=3, Some(store)) => {
                // Each write must change a page.
                let fill = (store.id() + store.applied().version + 100).to_le_bytes()[0];
                let count = 2 + u32::try_from(self.below(3)).unwrap();
                let pages: Vec<_> = (2..=count).map(|number| (number, fill)).collect();
                return self.script.write(store.name().as_str(), &pages, count);
            }
            (kind @ 4..=7, Some(store)) => {
                let replaces = other.filter(|_| kind == 4);
                CatalogChange::Rename {
                    id: store.id(),
                    from: store.name(),
                    name: named(name),
                    replaces,
                }
            }
            (8, Some(store)) => CatalogChange::Drop { id: store.id(), name: store.name() },
            (9, _) if other.is_none() => return self.script.create(name),
            (kind, _) => {
                CatalogChange::Create { name: (kind != 10).then(|| named(name)), page_size: PAGE }
            }
        };
        self.script.change(change);
    }

    /// Adds entries to the log, and applies some or all of the entries that the member lacks.
    fn advance(&mut self) {
        for _ in 0..self.below(6) {
            self.append();
        }
        let from = self.member.applied_count();
        let to = self.script.entries.len().min(from + self.below(20));
        self.script.replay(&self.member, from..to);
    }

    /// In half of the cases, makes the disk fail within the next `calls` calls.
    fn arm(&mut self, calls: usize) {
        let at = self.member.disk.calls() + self.below(calls) as u64;
        match self.below(4) {
            0 => self.member.disk.fail_call(at, DiskFault::Io),
            1 => self.member.disk.fail_from(at, DiskFault::Io),
            _ => {}
        }
    }

    fn cut_power(&mut self) {
        let cut = PowerCut::from_seed(self.below(6) as u64);
        self.member = Member::new(self.member.disk.cut(cut));
        if self.member.catalog.installed_at_start().is_some() {
            self.member.catalog.forget_install().unwrap();
        }
        assert!(self.member.catalog.checkpointed().last >= self.purged);
        self.member.state();
    }

    fn checkpoint(&mut self) {
        self.arm(60);
        let done = self.member.catalog.checkpoint();
        self.member.disk.heal();
        match done {
            Ok(covered) => self.purged = self.purged.max(covered.last),
            Err(_) if self.below(2) == 0 => self.cut_power(),
            Err(_) => {}
        }
    }

    fn snapshot(&mut self) {
        let (from, all) = (self.member.applied_count(), self.script.entries.len());
        if from == all {
            return;
        }
        let covered = all - self.below(all - from);
        let ready = self.script.snapshot(&self.member, covered);
        self.arm(30);
        let done = self.member.catalog.install(ready, |_| Ok(()));
        self.member.disk.heal();
        match done {
            Ok(_) => self.purged = self.member.catalog.checkpointed().last,
            Err(_) => self.cut_power(),
        }
    }

    /// Repairs a copy. Entries and a checkpoint may come between the transfer and the install.
    fn repair(&mut self) {
        let Some(store) = self.pick(&self.member.catalog.all()) else { return };
        if self.script.leader.catalog.by_id(store.id()).is_none() {
            return;
        }
        let _ = store.set_damaged("for a test".to_owned());
        let ready = self.script.fetch(&self.member, store.id());
        self.advance();
        if self.below(2) == 0 {
            self.member.catalog.checkpoint().unwrap();
        }
        self.arm(25);
        let done = self.member.catalog.install(ready, |_| Ok(()));
        self.member.disk.heal();
        if done.is_err() && self.below(2) == 0 {
            self.cut_power();
        }
    }

    fn step(&mut self) {
        self.advance();
        match self.below(12) {
            0..=4 => self.checkpoint(),
            5 => self.cut_power(),
            6 => self.snapshot(),
            7 => self.repair(),
            8 => {
                let store = self.pick(&self.member.catalog.all());
                drop(store.map(|store| store.set_damaged("for a test".to_owned())));
            }
            9 => self.member.catalog.node.close_bases(0),
            _ => {
                // A copy cannot catch up while an unfinished install is replacing its files.
                self.member.catalog.finish_install().unwrap();
                self.script.readmit(&self.member);
            }
        }
        for store in self.member.catalog.all().iter().filter(|store| store.damage().is_none()) {
            store.verify().unwrap();
        }
    }
}

#[test]
fn random_histories_end_in_the_state_of_the_leader() {
    for seed in 0..400 {
        println!("seed {seed}");
        let (script, member) = cluster(&["a", "b"], FakeDisk::unrecorded());
        let mut model = Model { random: seed, script, member, purged: None };
        for _ in 0..30 {
            model.step();
        }
        // The restart also clears the simulated damage.
        model.cut_power();
        model.script.check(&model.member);
    }
}
