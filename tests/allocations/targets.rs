//! Runs each fuzz target of `fuzz/src/` on a stable toolchain, for a bounded number of random
//! cases. `QUIRE_TEST_FUZZ_CASES` sets the number for a longer run. An input with which a fuzzer
//! fails belongs in a test, here or next to the code.

use std::sync::Arc;

use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use quire_base::{DatabaseName, DeltaId};
use quire_disk::Disk;
use quire_fake_disk::FakeDisk;
use quire_schema::{Database, Level, Local, nodes, script};
use quire_store::pages::{
    AppliedState, ApplyOutcome, Catalog, DatabaseDescription, DeltaHeader, IncomingTransfer,
    LogPosition, Point, Store, TransferScope, encode_whole, page_hash,
};
use stats_alloc::Region;

use crate::{ALLOCATOR, alone, fuzz};

/// Runs `target` on `cases` random inputs, each shorter than `bytes` bytes. For one input, the sum
/// of all allocations must not exceed `taken_max` bytes.
fn run(target: fn(&[u8]), cases: u32, bytes: usize, taken_max: usize) {
    let _alone = alone();
    let set = std::env::var("QUIRE_TEST_FUZZ_CASES").ok().and_then(|cases| cases.parse().ok());
    let config = ProptestConfig {
        failure_persistence: None,
        max_shrink_iters: 2000,
        ..ProptestConfig::with_cases(set.unwrap_or(crate::tier::size(
            cases / 10,
            cases,
            cases * 10,
        )))
    };
    // Generates small byte values more often, because valid lengths and type codes are small.
    let byte = prop_oneof![3 => any::<u8>(), 1 => 0_u8..8];
    let result = TestRunner::new(config).run(&prop::collection::vec(byte, 0..bytes), |data| {
        let region = Region::new(ALLOCATOR);
        target(&data);
        let taken = region.change().bytes_allocated;
        prop_assert!(taken <= taken_max, "{} bytes from the allocator", taken);
        Ok(())
    });
    if let Err(error) = result {
        panic!("{error}");
    }
}

#[test]
fn attempt() {
    run(fuzz::attempt::one, 10_000, 12, 1 << 20);
}

#[test]
fn positions() {
    run(fuzz::positions::one, 10_000, 12, 1 << 20);
}

#[test]
fn supervisor() {
    run(fuzz::supervisor::one, 10_000, 100, 1 << 20);
}

#[test]
fn peers() {
    run(fuzz::peers::one, 40_000, 300, 4 << 20);
}

#[test]
fn files() {
    run(fuzz::files::one, 20_000, 200, 16 << 20);
}

#[test]
fn recovery() {
    run(fuzz::recovery::one, 3000, 300, 64 << 20);
}

#[test]
fn snapshot() {
    run(fuzz::snapshot::one, 3000, 200, 64 << 20);
}

#[test]
fn delta() {
    run(fuzz::delta::one, 10_000, 400, 64 << 20);
}

#[test]
fn record() {
    run(fuzz::record::one, 10_000, 300, 64 << 20);
}

/// The record of an interrupted install is removed even if its snapshot covers no log entry.
/// Otherwise each start would repeat the install, although the received files are gone.
#[test]
fn an_install_is_forgotten_also_where_it_covers_nothing() {
    let mut data = vec![0; 51];
    let start = [28, 49, 137, 16, 42, 24, 0, 99, 47, 0, 9, 0, 36, 48, 0, 20, 0, 0, 180];
    data[..start.len()].copy_from_slice(&start);
    (data[27], data[44], data[45], data[48], data[50]) = (135, 58, 112, 198, 36);
    fuzz::record::one(&data);
}

#[test]
fn config() {
    run(fuzz::config::one, 1500, 120, 64 << 20);
}

#[test]
fn times() {
    run(fuzz::times::one, 3000, 40, 64 << 20);
}

#[test]
fn schema() {
    run(fuzz::schema::one, 3000, 150, 64 << 20);
}

#[test]
fn shell() {
    run(fuzz::shell::one, 10_000, 200, 4 << 20);
}

#[test]
fn sql() {
    run(fuzz::sql::one, 1500, 250, 256 << 20);
}

// Edge cases of the fuzz targets. The cases for the Raft log are in the log's tests.

/// Returns a store of two pages, and the header and bytes of its next delta. That delta writes each
/// page in `pages` whole, and sets the size of the database to `page_count` pages.
fn store_and_delta(page_count: u32, pages: &[u32]) -> (Arc<Store>, DeltaHeader, Vec<u8>) {
    let disk = FakeDisk::unrecorded();
    disk.create_dir("databases").unwrap();
    let name = DatabaseName::new("db").unwrap();
    let log_position = LogPosition { index: 1, ordinal: 0 };
    let store = Store::standalone(Arc::new(disk), 1, name, 512, Point::default(), log_position);
    let mut header = DeltaHeader {
        database: 1,
        id: DeltaId { term: 1, sequence: 1 },
        parent: DeltaId::NONE,
        base_version: 0,
        page_count: 2,
        digest_before: 0,
        digest_after: page_hash(1, &[1; 512]) ^ page_hash(2, &[1; 512]),
        changed_count: 2,
    };
    let encode = |header: &DeltaHeader, pages: &[u32], fill| {
        let mut bytes = Vec::new();
        header.encode(&mut bytes);
        pages.iter().for_each(|page| encode_whole(*page, &[fill; 512], &mut bytes));
        bytes
    };
    let log_position = LogPosition { index: 2, ordinal: 1 };
    let applied = store.apply(&header, &encode(&header, &[1, 2], 1), log_position).unwrap();
    assert_eq!(applied, ApplyOutcome::Applied);
    header.parent = header.id;
    header.id.sequence = 2;
    header.base_version = 1;
    header.digest_before = header.digest_after;
    for page in pages {
        let old = if *page <= 2 { page_hash(*page, &[1; 512]) } else { 0 };
        header.digest_after ^= old ^ page_hash(*page, &[2; 512]);
    }
    for gone in page_count.saturating_add(1)..=2 {
        header.digest_after ^= page_hash(gone, &[1; 512]);
    }
    (header.page_count, header.changed_count) = (page_count, pages.len() as u32);
    let bytes = encode(&header, pages, 2);
    (store, header, bytes)
}

/// A delta must list its pages in ascending order, each page once, and must include every new page.
/// The digest is an XOR of hashes, so it can match although a delta breaks these rules. Applying
/// such a delta would make an unreadable version.
#[test]
fn a_delta_names_each_page_once_and_all_new_ones() {
    for (page_count, pages) in [(2, &[1, 1][..]), (2, &[2, 1]), (4, &[4]), (u32::MAX, &[3])] {
        let (store, header, bytes) = store_and_delta(page_count, pages);
        let before = store.applied();
        let error = store.apply(&header, &bytes, LogPosition { index: 3, ordinal: 1 });
        assert!(error.is_err() && store.damage().is_some(), "{pages:?}");
        assert_eq!(store.applied(), before);
    }
    for (page_count, pages) in [(2, &[1, 2][..]), (1, &[1]), (4, &[2, 3, 4])] {
        let (store, header, bytes) = store_and_delta(page_count, pages);
        let applied = store.apply(&header, &bytes, LogPosition { index: 3, ordinal: 1 }).unwrap();
        assert_eq!(applied, ApplyOutcome::Applied, "{pages:?}");
        store.verify().unwrap();
    }
}

/// Returns the description of a database that another member offers.
fn described(id: u64, name: &str, page_size: usize) -> DatabaseDescription {
    let about = [&(name.len() as u32).to_le_bytes()[..], name.as_bytes(), &[0; 56]].concat();
    let reader = &mut quire_base::codec::Reader::new(&about);
    DatabaseDescription::read_name_and_position(id, page_size, reader).unwrap()
}

/// A node receives databases from another member. It refuses an invalid page size, and half a page
/// even with a matching hash. It also refuses two databases with the same name, which would share
/// one file.
#[test]
fn a_copy_has_a_page_size_and_a_name_of_its_own() {
    let catalog = Catalog::open(Arc::new(FakeDisk::unrecorded())).unwrap();
    let whole = || TransferScope::Whole { applied: AppliedState::default(), last_change: None };
    for page_size in [0, 1, 511, 513, 131_072, usize::MAX] {
        let offered = vec![described(1, "a", page_size)];
        assert!(IncomingTransfer::begin(&catalog, whole(), offered).is_err(), "{page_size}");
    }
    let twice = vec![described(1, "a", 512), described(2, "a", 512)];
    assert!(IncomingTransfer::begin(&catalog, whole(), twice).is_err());
    assert!(
        IncomingTransfer::begin(&catalog, TransferScope::Part, vec![described(1, "a", 512)])
            .is_err()
    );
    let mut good = vec![described(1, "a", 512), described(2, "b", 65_536)];
    good[0].position.point.page_count = 1;
    let mut incoming = IncomingTransfer::begin(&catalog, whole(), good).unwrap();
    let half = [7; 256];
    assert_eq!(incoming.missing(1, 1, &[page_hash(1, &half)]).unwrap(), [1]);
    assert!(incoming.receive(1, 1, &half).is_err());
    assert!(incoming.receive(1, u32::MAX, &[7; 512]).is_err(), "no number comes after it");
}

/// A wrong page size in a checkpoint record would cause an allocation of up to 4 GiB.
#[test]
fn a_record_has_page_sizes_that_pages_have() {
    for (page_size, good) in [(512_u32, true), (0, false), (1 << 31, false), (u32::MAX, false)] {
        let position = [0; 56];
        let mut bytes = [&b"QUIRECP1"[..], &[0; 21], &1_u32.to_le_bytes()].concat();
        bytes.extend([&7_u64.to_le_bytes()[..], b"\x01\0\0\0a"].concat());
        bytes.extend([&page_size.to_le_bytes()[..], &position].concat());
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        let disk = FakeDisk::unrecorded();
        disk.create("checkpoint").unwrap().write_at(&bytes, 0).unwrap();
        assert_eq!(Catalog::open(Arc::new(disk)).is_ok(), good, "{page_size}");
    }
}

/// The table `quire_node_levels` holds each node's number of schema updates for each module. Any
/// client may write to that table. A sum above `u64::MAX` must not crash the nodes that read it.
#[tokio::test]
async fn a_level_may_add_up_to_anything() {
    let local = Local::in_memory().unwrap();
    let mut tx = local.begin().await.unwrap();
    for sql in [
        "CREATE TABLE quire_nodes(id, name, address, schema, api_extensions, heartbeat, pending)",
        "CREATE TABLE quire_node_levels(node_id, modules, extensions)",
        "INSERT INTO quire_nodes VALUES(1, 'n', 'a:1', 3, 1, NULL, 0)",
        "INSERT INTO quire_node_levels VALUES(1, '{\"a\": 18446744073709551615, \"b\": 4}', NULL)",
    ] {
        tx.execute(sql, Vec::new()).await.unwrap();
    }
    let rows = nodes::all(&mut *tx).await.unwrap();
    assert_eq!(rows[0].level, Level::pair(3, 1), "the pair counts");
}

/// A schema update must not contain COMMIT. This update is two joined files, and each file begins
/// with a byte order mark. The check must find the COMMIT after the second mark, or the first half
/// of the update would be committed.
#[tokio::test]
async fn a_byte_order_mark_hides_nothing() {
    let local = Local::in_memory().unwrap();
    let mut tx = local.begin().await.unwrap();
    let text = "\u{feff}CREATE TABLE a(x);\n\u{feff}COMMIT; CREATE TABLE b(x)";
    let error = script(&mut *tx, "0001_two.sql", text).await.unwrap_err().to_string();
    assert!(error.contains("transaction"), "{error}");
    tx.rollback().await.unwrap();
    let mut tx = local.begin().await.unwrap();
    let tables = tx.query("SELECT * FROM sqlite_master", Vec::new()).await.unwrap();
    assert!(tables.rows.is_empty(), "nothing was kept");
}

/// SQLite stops reading SQL at a NUL byte. Splitting a script that begins with a NUL must not yield
/// empty statements for ever. No client can send such a script, because texts in the protocol end
/// at a NUL.
#[test]
fn a_statement_has_bytes() {
    let _alone = alone();
    fuzz::sql::one(b"\0\0;\0");
    fuzz::sql::one(b"\0SELECT 1; \0 SELECT 2");
}
