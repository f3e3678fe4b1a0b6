//! Tests of the databases that a snapshot's receiver keeps, because it already has them.

use super::*;

fn receive_all(view: &CatalogView, follower: &Member) -> Result<ReadyTransfer, PagesError> {
    receive(view, &follower.catalog, whole(view), u64::MAX, &mut Traffic::default())
        .map(Option::unwrap)
}

/// Returns the ids of the databases whose files were staged since the call `first`.
fn staged_since(follower: &Member, first: u64) -> Vec<u64> {
    let calls = follower.disk.transcript().split_off(first as usize).join("\n");
    (0..100).filter(|id| calls.contains(&format!("databases/.{id}.db"))).collect()
}

fn after_power_cut(member: &Member) -> Member {
    Member::new(member.disk.after_cut(member.disk.calls(), 0))
}

#[test]
fn only_the_databases_that_differ_are_written() {
    let (script, known) = script();
    let follower = follower_of(&script, known, FakeDisk::new());
    let view = script.leader.catalog.view(None).unwrap();
    let first = follower.disk.calls();
    install(&follower, receive_all(&view, &follower).unwrap());

    let differing = ["changed", "new"].map(|name| follower.store(name).id());
    assert_eq!(staged_since(&follower, first), differing);
    let calls = follower.disk.transcript().split_off(first as usize).join("\n");
    assert!(!calls.contains("equal"), "{calls}");
    assert_eq!(follower.state(), script.leader.state());
    assert_eq!(after_power_cut(&follower).state(), script.leader.state());
}

/// Otherwise a member whose disk is more than half full would never catch up.
#[test]
fn only_the_databases_that_differ_need_room() {
    let mut script = Script::new();
    for (name, page_count) in [("large", 6000), ("small", 3000)] {
        script.create(name);
        script.write(name, &[(2, 2)], page_count);
    }
    let follower = follower_of(&script, script.entries.len(), FakeDisk::unrecorded());
    let used = u64::MAX - follower.disk.available_bytes().unwrap();
    script.write("small", &[(2, 20)], 3000);
    let view = script.leader.catalog.view(None).unwrap();

    follower.disk.set_budget(Some(used + (1 << 20)));
    let refusal = receive_all(&view, &follower).err().unwrap().to_string();
    assert!(refusal.contains("needs 2 MiB, and the disk lacks 1 MiB"), "{refusal}");
    assert_eq!(follower.disk.available_bytes().unwrap(), 1 << 20, "it has taken nothing");

    // The second attempt counts the space that the first one has taken.
    follower.disk.set_budget(Some(used + (2 << 20)));
    let cut = receive(&view, &follower.catalog, whole(&view), 0, &mut Traffic::default());
    assert!(cut.unwrap().is_none());
    install(&follower, receive_all(&view, &follower).unwrap());
    assert_eq!(follower.state(), script.leader.state());
}

/// The install purges the log, so nothing could bring those versions back after a restart.
#[test]
fn versions_in_the_overlay_alone_are_not_kept() {
    let (script, known) = script();
    let follower = follower_of(&script, known, FakeDisk::new());
    script.replay(&follower, known..known + 1);
    script.replay(&follower, known + 2..script.entries.len());
    assert_eq!(follower.store("changed").applied(), script.leader.store("changed").applied());

    let view = script.leader.catalog.view(None).unwrap();
    install(&follower, receive_all(&view, &follower).unwrap());
    assert_eq!(after_power_cut(&follower).state(), script.leader.state());
}

#[test]
fn a_copy_that_is_not_sound_is_not_kept() {
    let (script, _) = script();
    let suspicions: [fn(&Store); 3] = [
        |store| _ = store.set_damaged("for a test".to_owned()),
        Store::mark_maybe_diverged,
        Store::serve_undamaged_pages,
    ];
    for suspect in suspicions {
        let follower = follower_of(&script, script.entries.len(), FakeDisk::new());
        follower.disk.flip("databases/equal.db", PAGE as u64 + 100, &[1]).unwrap();
        suspect(&follower.store("equal"));
        let view = script.leader.catalog.view(None).unwrap();
        install(&follower, receive_all(&view, &follower).unwrap());
        assert_eq!(follower.state(), script.leader.state());
    }
}

fn rename(member: &Member, from: &str, to: &str) -> CatalogChange {
    let [from, name] = [from, to].map(|name| DatabaseName::new(name).unwrap());
    CatalogChange::Rename { id: member.store(from.as_str()).id(), from, name, replaces: None }
}

fn rename_in(script: &mut Script, from: &str, to: &str) {
    let change = rename(&script.leader, from, to);
    script.leader.change(script.entries.len() as u64 + 1, &change);
    script.entries.push(Event::Change(change));
}

#[test]
fn databases_that_have_exchanged_their_names_are_not_kept() {
    let (mut script, _) = script();
    let follower = follower_of(&script, script.entries.len(), FakeDisk::new());
    for (from, to) in [("equal", "between"), ("changed", "equal"), ("between", "changed")] {
        rename_in(&mut script, from, to);
    }
    let view = script.leader.catalog.view(None).unwrap();
    install(&follower, receive_all(&view, &follower).unwrap());
    assert_eq!(after_power_cut(&follower).state(), script.leader.state());
}

/// Returns a follower that lacks two entries: they rename `equal`, and give it its name again.
fn before_two_renames() -> (Script, Member, usize) {
    let (mut script, _) = script();
    let known = script.entries.len();
    let follower = follower_of(&script, known, FakeDisk::new());
    rename_in(&mut script, "equal", "between");
    rename_in(&mut script, "between", "equal");
    (script, follower, known)
}

#[test]
fn files_that_move_during_the_transfer_fail_it() {
    let (script, follower, known) = before_two_renames();
    let view = script.leader.catalog.view(None).unwrap();
    let described = view.databases().iter().map(|viewed| viewed.description().clone()).collect();
    let mut incoming = IncomingTransfer::begin(&follower.catalog, whole(&view), described).unwrap();
    for viewed in view.databases() {
        let DatabaseDescription { id, position, .. } = viewed.description();
        let hashes = viewed.hashes(1, position.point.page_count).unwrap();
        assert_eq!(incoming.missing(*id, 1, &hashes).unwrap(), [0; 0]);
    }

    script.replay(&follower, known..known + 1);
    follower.catalog.checkpoint().unwrap();
    let refusal = incoming.finish().err().unwrap().to_string();
    assert_eq!(refusal, "a database has changed during the transfer");

    install(&follower, receive_all(&view, &follower).unwrap());
    assert_eq!(after_power_cut(&follower).state(), script.leader.state());
}

#[test]
fn no_checkpoint_moves_kept_files_before_the_install() {
    for is_installed in [true, false] {
        let (script, follower, known) = before_two_renames();
        let recorded = follower.catalog.checkpointed();
        let view = script.leader.catalog.view(None).unwrap();
        let ready = receive_all(&view, &follower).unwrap();
        script.replay(&follower, known..known + 1);
        assert_eq!(follower.catalog.checkpoint().unwrap(), recorded);

        if is_installed {
            install(&follower, ready);
        } else {
            // Raft drops a snapshot that it no longer needs.
            drop(ready);
            script.replay(&follower, known + 1..known + 2);
        }
        assert_eq!(follower.catalog.checkpoint().unwrap(), *script.leader.catalog.applied());
        assert_eq!(after_power_cut(&follower).state(), script.leader.state());
    }
}

/// The new store does not know the old one's readers, so its checkpoints would change their pages.
#[test]
fn a_reader_of_a_kept_database_ends_with_the_install() {
    let (mut script, known) = script();
    let follower = follower_of(&script, known, FakeDisk::new());
    let reader = follower.store("equal").snapshot_applied().unwrap();
    assert_eq!(reader.read_pages(2, 1).unwrap(), *page(2, 2, 9));
    let view = script.leader.catalog.view(None).unwrap();
    install(&follower, receive_all(&view, &follower).unwrap());

    let installed = script.entries.len();
    script.write("equal", &[(2, 20)], 9);
    script.replay(&follower, installed..installed + 1);
    follower.catalog.checkpoint().unwrap();
    assert!(matches!(reader.read_pages(2, 1), Err(PagesError::SnapshotTooOld)));
    assert_eq!(after_power_cut(&follower).state(), script.leader.state());
}
