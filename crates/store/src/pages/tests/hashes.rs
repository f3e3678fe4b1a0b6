//! Cached hashes and reading ahead hide neither damage nor a checkpoint.

use super::*;

/// Returns a database of 300 pages, whose last page was read from the base.
fn cached() -> (Script, Arc<Store>) {
    let mut script = Script::new();
    script.create("shop");
    script.write("shop", &[(300, 1)], 300);
    script.leader.catalog.checkpoint().unwrap();
    let store = script.leader.store("shop");
    assert_eq!(last_page(&store).unwrap(), *page(300, 1, 300));
    (script, store)
}

fn last_page(store: &Arc<Store>) -> Result<Vec<u8>, PagesError> {
    store.snapshot_applied()?.read_pages(300, 1)
}

#[test]
fn a_lost_write_is_found() {
    let (mut script, store) = cached();
    script.write("shop", &[(300, 2)], 300);
    script.leader.catalog.checkpoint().unwrap();

    let file = script.leader.disk.open("databases/shop.db").unwrap();
    file.write_at(&page(300, 1, 300), 299 * PAGE as u64).unwrap();
    assert!(last_page(&store).is_err(), "the old page was served");
}

#[test]
fn a_page_is_checked_at_each_read() {
    let (script, store) = cached();
    let file = script.leader.disk.open("databases/shop.db").unwrap();
    file.write_at(&[0xEE], 299 * PAGE as u64 + 100).unwrap();
    assert!(matches!(last_page(&store), Err(PagesError::Damaged { .. })));
}

#[test]
fn a_verification_reads_the_file_of_hashes() {
    let (script, store) = cached();
    let file = script.leader.disk.open("databases/shop.sum").unwrap();
    file.write_at(&[0xEE; 16], 299 * 16).unwrap();
    assert_eq!(last_page(&store).unwrap(), *page(300, 1, 300), "the page itself is sound");
    assert!(matches!(store.verify(), Err(PagesError::Damaged { .. })));
}

/// Returns the state of a scan that has read page 20 ahead.
fn scan_to_page_19(store: &Arc<Store>) -> ReadAhead {
    let (snapshot, mut ahead) = (store.snapshot_applied().unwrap(), ReadAhead::default());
    for number in 10..20 {
        assert!(snapshot.read_ahead(&mut ahead, number, 0, &mut [0; PAGE]).unwrap());
    }
    ahead
}

#[test]
fn a_scan_finds_damage_at_the_page_that_has_it() {
    let (script, store) = cached();
    let file = script.leader.disk.open("databases/shop.db").unwrap();
    file.write_at(&[0xEE], 19 * PAGE as u64 + 100).unwrap();
    let mut ahead = scan_to_page_19(&store);
    let read = store.snapshot_applied().unwrap().read_ahead(&mut ahead, 20, 0, &mut [0; PAGE]);
    assert!(read.is_err(), "a damaged page was served");
}

#[test]
fn a_scan_follows_a_checkpoint() {
    let (mut script, store) = cached();
    let mut ahead = scan_to_page_19(&store);
    script.write("shop", &[(20, 5)], 300);
    script.leader.catalog.checkpoint().unwrap();

    let mut content = [0; PAGE];
    store.snapshot_applied().unwrap().read_ahead(&mut ahead, 20, 0, &mut content).unwrap();
    assert!(content == *page(20, 5, 300), "an old page was served");
}
