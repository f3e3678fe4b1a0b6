//! Two members without a network: both apply the leader's deltas in order, as under Raft. Tests
//! change the leader, delay deltas, cut the power and compare both copies.
#![allow(dead_code)]

pub mod hook;

use std::sync::Arc;

use quire::internal::sqlite::{
    Cancel, Columns, Connection, ConnectionOptions, DatabaseView, ExecSummary, ExtraParams,
    Invocation, RowSink, SqlError, StepBudget, TempSpace, Value, ValueRef,
};
use quire_base::{DatabaseName, codec};
use quire_disk::Disk;
use quire_fake_disk::FakeDisk;
use quire_store::log::LogId;
use quire_store::pages::{
    AppliedState, ApplyOutcome, Catalog, DeltaHeader, DeltaPart, LogPosition, OutgoingDelta,
    PagesError, Snapshot, Store,
};

pub const NAME: &str = "db";

pub struct Member {
    pub disk: FakeDisk,
    pub catalog: Catalog,
    pub store: Arc<Store>,
}

impl Member {
    /// Creates a member with one empty database.
    pub fn new(disk: FakeDisk, page_size: usize) -> Member {
        Member::on(disk.clone(), Arc::new(disk), page_size)
    }

    /// Like [`Member::new`], but also returns a disk on which the test can set a hook. The hook
    /// runs before each read, write, sync or change of length of the database's `.db` file.
    pub fn hooked(page_size: usize) -> (Member, hook::HookDisk) {
        let disk = FakeDisk::unrecorded();
        let hooked = hook::HookDisk::new(disk.clone());
        (Member::on(disk, Arc::new(hooked.clone()), page_size), hooked)
    }

    fn on(disk: FakeDisk, through: Arc<dyn Disk>, page_size: usize) -> Member {
        let catalog = Catalog::open(through).unwrap();
        let name = DatabaseName::new(NAME).unwrap();
        let store = catalog.create(1, name, page_size);
        catalog.applied().last = Some(LogId { term: 1, index: 1 });
        Member { disk, catalog, store }
    }

    /// Opens the member that is stored on `disk`, as after a restart.
    pub fn open(disk: FakeDisk) -> Member {
        let catalog = Catalog::open(Arc::new(disk.clone())).unwrap();
        let store = catalog.by_id(1).unwrap();
        Member { disk, catalog, store }
    }

    pub fn apply(&self, outgoing: &OutgoingDelta, index: u64) -> ApplyOutcome {
        let mut applied = self.catalog.applied();
        let outcome = apply(&self.store, outgoing, index);
        applied.last = Some(LogId { term: outgoing.id.term, index });
        outcome
    }

    pub fn checkpoint(&self) -> AppliedState {
        self.catalog.checkpoint().unwrap()
    }
}

pub fn apply(store: &Store, outgoing: &OutgoingDelta, index: u64) -> ApplyOutcome {
    let position = LogPosition { index, ordinal: 1 };
    let Some((parts, number)) = &outgoing.part else {
        let header = DeltaHeader::decode(&mut codec::Reader::new(&outgoing.bytes)).unwrap();
        return store.apply(&header, &outgoing.bytes, position).unwrap();
    };
    let (bytes, last) = (parts.read(*number).unwrap(), number + 1 == parts.count());
    let (database, id, number) = (store.id(), outgoing.id, *number);
    let part = DeltaPart { database, id, number, last, bytes: &bytes };
    store.apply_part(&part, position, &AppliedState::default()).unwrap()
}

pub struct Replicas {
    pub space: Arc<TempSpace>,
    pub leader: Member,
    pub follower: Member,
    pub index: u64,
    pub transaction_bytes_max: u64,
}

impl Replicas {
    pub fn new() -> Replicas {
        Replicas::with_page_size(4096)
    }

    pub fn with_page_size(page_size: usize) -> Replicas {
        let member = || Member::new(FakeDisk::unrecorded(), page_size);
        let (leader, follower) = (member(), member());
        leader.store.open_slot(1);
        let space = TempSpace::new(Arc::new(FakeDisk::unrecorded()), 1 << 30);
        Replicas { space, leader, follower, index: 1, transaction_bytes_max: 1 << 30 }
    }

    pub fn options(&self, view: DatabaseView, shared: bool) -> ConnectionOptions {
        ConnectionOptions {
            view,
            shared,
            transaction_bytes_max: self.transaction_bytes_max,
            cache_kib: 2000,
            space: self.space.clone(),
            time_limit: None,
            requests: Arc::default(),
        }
    }

    /// Opens an unshared connection to the leader's head, with the write slot.
    pub fn writer(&self) -> Connection {
        let connection = self.connect(&self.leader.store, DatabaseView::Head, false);
        connection.link().allow_write(true);
        connection
    }

    /// Opens an unshared connection to the leader's head, without the write slot.
    pub fn deferred(&self) -> Connection {
        self.connect(&self.leader.store, DatabaseView::Head, false)
    }

    /// Opens a connection that sessions share, at the applied version.
    pub fn reader(&self, store: &Arc<Store>) -> Connection {
        self.connect(store, DatabaseView::Applied, true)
    }

    /// Opens an unshared connection at the applied version.
    pub fn own_reader(&self, store: &Arc<Store>) -> Connection {
        self.connect(store, DatabaseView::Applied, false)
    }

    pub fn connect(&self, store: &Arc<Store>, view: DatabaseView, shared: bool) -> Connection {
        Connection::open(store.clone(), &self.options(view, shared)).unwrap()
    }

    pub fn replicate(&mut self) {
        self.commit();
        self.compare();
    }

    pub fn commit(&mut self) {
        while let Some(outgoing) = self.leader.store.take_outgoing() {
            self.index += 1;
            for member in [&self.leader, &self.follower] {
                let outcome = member.apply(&outgoing, self.index);
                let parts = outgoing.part.is_some() && outcome == ApplyOutcome::Staged;
                assert!(outcome == ApplyOutcome::Applied || parts);
            }
        }
    }

    pub fn compare(&self) {
        let (leader, follower) = (&self.leader.store, &self.follower.store);
        assert_eq!(leader.applied(), follower.applied());
        assert_eq!(leader.verify().unwrap(), follower.verify().unwrap());
        for store in [leader, follower] {
            if store.applied().page_count > 0 {
                assert_eq!(query(&self.reader(store), "PRAGMA integrity_check"), [["ok"]]);
            }
        }
    }

    /// Runs a query on both members, checks that their rows are equal, and returns the rows.
    pub fn both(&self, sql: &str) -> Vec<Vec<String>> {
        let leader = query(&self.reader(&self.leader.store), sql);
        assert_eq!(leader, query(&self.reader(&self.follower.store), sql));
        leader
    }

    /// Like [`Replicas::both`], but returns only the first value of the first row.
    pub fn one(&self, sql: &str) -> String {
        self.both(sql).swap_remove(0).swap_remove(0)
    }
}

/// A read snapshot of one version, and a copy of its pages from the time when it was opened.
pub struct Reader {
    pub snapshot: Snapshot,
    pub pages: Vec<Vec<u8>>,
}

impl Reader {
    pub fn at_applied(store: &Arc<Store>) -> Reader {
        let snapshot = store.snapshot_applied().unwrap();
        let pages = contents(&snapshot).unwrap();
        Reader { snapshot, pages }
    }

    pub fn check(&self) {
        assert!(contents(&self.snapshot).unwrap() == self.pages, "{:?}", self.snapshot.point());
    }
}

fn contents(snapshot: &Snapshot) -> Result<Vec<Vec<u8>>, PagesError> {
    let mut pages = vec![];
    for page in 1..=snapshot.point().page_count {
        let mut bytes = vec![0; snapshot.store().page_size()];
        assert!(snapshot.read(page, 0, &mut bytes)?);
        pages.push(bytes);
    }
    Ok(pages)
}

#[derive(Default)]
pub struct Collected(pub Vec<Vec<String>>);

impl RowSink for Collected {
    fn columns(&mut self, _: Columns<'_>) -> Result<(), SqlError> {
        Ok(())
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        self.0.push(values.iter().map(show).collect());
        Ok(())
    }
}

fn show(value: &ValueRef<'_>) -> String {
    match value.stored() {
        ValueRef::Integer(integer) => integer.to_string(),
        ValueRef::Float(float) => float.to_string(),
        ValueRef::Text(text) => String::from_utf8_lossy(text).into_owned(),
        ValueRef::Blob(blob) => format!("{} bytes", blob.len()),
        _ => "NULL".to_owned(),
    }
}

pub fn try_run(
    connection: &Connection,
    sql: &str,
    params: &[Value],
) -> Result<(ExecSummary, Collected), SqlError> {
    let mut rows = Collected::default();
    let mut ran = ExecSummary::default();
    for piece in quire_base::sql::pieces(sql) {
        ran = connection.execute(
            Invocation::new(piece.text, params, ExtraParams::Kept),
            StepBudget::Unlimited,
            &Cancel::default(),
            &mut rows,
        )?;
    }
    Ok((ran, rows))
}

pub fn run(connection: &Connection, sql: &str) -> ExecSummary {
    try_run(connection, sql, &[]).unwrap().0
}

pub fn query(connection: &Connection, sql: &str) -> Vec<Vec<String>> {
    try_run(connection, sql, &[]).unwrap().1.0
}

pub fn one(connection: &Connection, sql: &str) -> String {
    query(connection, sql).swap_remove(0).swap_remove(0)
}

pub fn fails(connection: &Connection, sql: &str) -> SqlError {
    match try_run(connection, sql, &[]) {
        Ok(_) => panic!("this must fail: {sql}"),
        Err(error) => error,
    }
}

/// Returns a WITH clause that defines a table `c` with the numbers 1 to `count` in its column `i`.
pub fn numbers(count: usize) -> String {
    format!("WITH RECURSIVE c(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM c WHERE i<{count}) ")
}

pub fn file(disk: &FakeDisk, path: &str) -> Vec<u8> {
    assert!(disk.exists(path).unwrap(), "{path}");
    disk.bytes(path).unwrap()
}
