//! Compares point reads through the VFS with those of a plain SQLite file in WAL mode. There is one
//! process with one thread and warm caches.
//!
//! `cargo bench --bench reads` measures Quire and plain SQLite in alternating rounds, and prints
//! their median times and the ratio. Then it runs the benchmarks of the `divan` crate.
//! With `-- --check` it skips these benchmarks, and exits with 1 if a ratio is below its limit.
//! With a filter, as in `-- quire`, it runs only the `divan` benchmarks.
//!
//! Reads are measured in autocommit and inside a transaction, each with two sizes of SQLite's page
//! cache. One size holds the whole database, and only its results count for `--check`. The other is
//! the size that a node uses, which holds a sixth of the database. Rounds are measured in processor
//! time of the thread, which excludes other work on the machine.

use std::hint::black_box;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use quire::internal::sqlite::{
    Cancel, Columns, Connection, ConnectionOptions, DatabaseView, ExtraParams, Invocation, RowSink,
    SqlError, StepBudget, TempSpace, Value, ValueRef,
};
use quire_base::codec::Reader;
use quire_base::{DatabaseName, Randomness, SplitMix};
use quire_disk::{Disk, RealDisk};
use quire_store::log::LogId;
use quire_store::pages::{Catalog, DeltaHeader, LogPosition, Store};

const ROWS: u64 = 100_000;
const SCHEMA: &str = "CREATE TABLE bench(id INTEGER PRIMARY KEY, v TEXT NOT NULL)";
/// Inserts the rows with ids from `?1` to `?2`. The table is filled in batches, so that each delta
/// fits into one log entry.
const FILL: &str = "WITH RECURSIVE c(i) AS (VALUES(?1) UNION ALL SELECT i+1 FROM c WHERE i < ?2)
     INSERT INTO bench SELECT i, hex(randomblob(50)) FROM c";
const ROWS_AT_ONCE: u64 = 5_000;
const SELECT: &str = "SELECT v FROM bench WHERE id = ?1";

/// Size of the page cache of a node's reading connection. This is also SQLite's default size.
const CACHE_KIB: u32 = 2 << 10;
/// Cache for the whole database.
const CACHE_ALL_KIB: u32 = 64 << 10;

const ROUNDS: usize = 21;
const READS_IN_ROUND: u32 = 10_000;

/// Lowest read rates that `--check` accepts, as a ratio of Quire's rate to plain SQLite's.
const BAR_AUTOCOMMIT: f64 = 1.0;
const BAR_IN_BEGIN: f64 = 0.9;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Autocommit,
    InBegin,
}

/// One side of the comparison: a connection that reads a row by its key.
trait Side {
    fn begin(&self);
    fn end(&self);
    /// Returns the length of the row's text.
    fn read(&self, key: i64) -> usize;
}

struct Plain(rusqlite::Connection);

impl Side for Plain {
    fn begin(&self) {
        self.0.execute_batch("BEGIN").expect("BEGIN");
    }

    fn end(&self) {
        self.0.execute_batch("COMMIT").expect("COMMIT");
    }

    fn read(&self, key: i64) -> usize {
        let mut statement = self.0.prepare_cached(SELECT).expect("prepare");
        let mut rows = statement.query([key]).expect("query");
        let row = rows.next().expect("step").expect("a row");
        let len = row.get_ref(0).expect("a column").as_str().expect("text").len();
        assert!(rows.next().expect("step").is_none());
        len
    }
}

struct Quire {
    /// Reads the applied version, like the pooled connection that a node uses in autocommit.
    reader: Connection,
    /// Reads at head, like a session's own connection inside a transaction.
    own: Connection,
    /// Created once, so that its cost is not measured.
    cancel: Cancel,
}

#[derive(Default)]
struct Length(usize);

impl RowSink for Length {
    fn columns(&mut self, _: Columns<'_>) -> Result<(), SqlError> {
        Ok(())
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        for value in values {
            if let ValueRef::Text(text) = value {
                self.0 += text.len();
            }
        }
        Ok(())
    }
}

impl Quire {
    fn run(&self, connection: &Connection, sql: &str, params: &[Value]) -> usize {
        let mut sink = Length::default();
        let ran = connection.execute(
            Invocation::new(sql, params, ExtraParams::Refused),
            StepBudget::Short,
            &self.cancel,
            &mut sink,
        );
        ran.expect(sql);
        sink.0
    }
}

impl Side for Quire {
    fn begin(&self) {
        self.run(&self.own, "BEGIN", &[]);
    }

    fn end(&self) {
        self.run(&self.own, "COMMIT", &[]);
    }

    fn read(&self, key: i64) -> usize {
        let connection = if self.own.is_autocommit() { &self.reader } else { &self.own };
        self.run(connection, SELECT, &[Value::Integer(key)])
    }
}

/// The same rows for both sides, in files of one temporary directory.
struct Fixture {
    dir: tempfile::TempDir,
    space: Arc<TempSpace>,
    store: Arc<Store>,
}

impl Fixture {
    fn new() -> Fixture {
        let dir = tempfile::tempdir().expect("a directory");
        let disk: Arc<dyn Disk> = RealDisk::open(&dir.path().join("quire")).expect("a disk");
        let space = TempSpace::new(disk.clone(), 1 << 30);
        let catalog = Catalog::open(disk).expect("a catalog");
        let name = DatabaseName::new("bench").expect("a name");
        let store = catalog.create(1, name, 4096);
        store.open_slot(1);
        let fixture = Fixture { dir, space, store };
        let writer = fixture.connect(DatabaseView::Head, false, CACHE_KIB);
        writer.link().allow_write(true);
        let run = |sql: &str, params: &[Value]| {
            let mut sink = Length::default();
            writer
                .execute(
                    Invocation::new(sql, params, ExtraParams::Refused),
                    StepBudget::Unlimited,
                    &Cancel::default(),
                    &mut sink,
                )
                .expect(sql);
        };
        run(SCHEMA, &[]);
        for first in (1..=ROWS).step_by(ROWS_AT_ONCE as usize) {
            let last = first + ROWS_AT_ONCE - 1;
            run(FILL, &[Value::Integer(first as i64), Value::Integer(last as i64)]);
        }
        let mut index = 1;
        while let Some(outgoing) = fixture.store.take_outgoing() {
            index += 1;
            let header = DeltaHeader::decode(&mut Reader::new(&outgoing.bytes)).expect("a header");
            let position = LogPosition { index, ordinal: 1 };
            fixture.store.apply(&header, &outgoing.bytes, position).expect("applied");
        }
        // A checkpoint moves all pages into the base file, as on an idle node.
        catalog.applied().last = Some(LogId { term: 1, index });
        catalog.checkpoint().expect("a checkpoint");
        assert!(!fixture.store.is_dirty() && fixture.store.overlay_bytes() == 0);
        fixture.fill_plain();
        fixture
    }

    fn fill_plain(&self) {
        let plain = self.plain(CACHE_KIB).0;
        let source = self.dir.path().join("quire/databases/bench.db");
        let source = source.to_str().expect("a path");
        plain
            .execute_batch(&format!(
                "{SCHEMA}; ATTACH '{source}' AS source;
                 INSERT INTO bench SELECT * FROM source.bench; DETACH source;
                 PRAGMA wal_checkpoint(TRUNCATE)"
            ))
            .expect("filled");
    }

    fn connect(&self, view: DatabaseView, shared: bool, cache_kib: u32) -> Connection {
        let space = self.space.clone();
        let options = ConnectionOptions {
            view,
            shared,
            transaction_bytes_max: 1 << 30,
            cache_kib,
            space,
            time_limit: None,
            requests: Arc::default(),
        };
        Connection::open(self.store.clone(), &options).expect("a connection")
    }

    fn plain(&self, cache_kib: u32) -> Plain {
        let connection =
            rusqlite::Connection::open(self.dir.path().join("plain.db")).expect("a connection");
        connection
            .execute_batch(&format!("PRAGMA journal_mode = WAL; PRAGMA cache_size = -{cache_kib}"))
            .expect("settings");
        Plain(connection)
    }

    fn quire(&self, cache_kib: u32) -> Quire {
        Quire {
            reader: self.connect(DatabaseView::Applied, true, cache_kib),
            own: self.connect(DatabaseView::Head, false, cache_kib),
            cancel: Cancel::default(),
        }
    }
}

struct Load {
    side: Box<dyn Side>,
    keys: SplitMix,
}

impl Load {
    /// Fills the caches: reads every seventh row, once in each mode.
    fn warm(side: Box<dyn Side>) -> Load {
        for mode in [Mode::Autocommit, Mode::InBegin] {
            within(&*side, mode, || {
                for key in (1..=ROWS).step_by(7) {
                    side.read(key as i64);
                }
            });
        }
        Load { side, keys: SplitMix::new(1) }
    }

    fn read(&self) -> usize {
        let key = 1 + self.keys.next_u64() % ROWS;
        black_box(self.side.read(key as i64))
    }

    /// Runs one round of reads, and returns the average nanoseconds per read.
    fn round(&self, mode: Mode) -> f64 {
        within(&*self.side, mode, || {
            let start = processor_time();
            for _ in 0..READS_IN_ROUND {
                assert_eq!(self.read(), 100);
            }
            (processor_time() - start).as_nanos() as f64 / f64::from(READS_IN_ROUND)
        })
    }
}

fn processor_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::try_from(time).expect("a time")
}

fn within<T>(side: &dyn Side, mode: Mode, work: impl FnOnce() -> T) -> T {
    if mode == Mode::InBegin {
        side.begin();
    }
    let result = work();
    if mode == Mode::InBegin {
        side.end();
    }
    result
}

fn median(mut figures: Vec<f64>) -> f64 {
    figures.sort_by(f64::total_cmp);
    figures[figures.len() / 2]
}

/// Runs alternating rounds. Returns the ratio of Quire's rate to plain SQLite's.
fn compare(fixture: &Fixture, cache_kib: u32, mode: Mode) -> f64 {
    let quire = Load::warm(Box::new(fixture.quire(cache_kib)));
    let plain = Load::warm(Box::new(fixture.plain(cache_kib)));
    let (mut of_quire, mut of_plain) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        of_quire.push(quire.round(mode));
        of_plain.push(plain.round(mode));
    }
    let (quire, plain) = (median(of_quire), median(of_plain));
    let ratio = plain / quire;
    let name = format!("{mode:?}");
    println!("{name:<12} {cache_kib:>9} KiB {quire:>8.0} ns {plain:>8.0} ns {ratio:>7.2}");
    ratio
}

fn main() -> ExitCode {
    let given = |flag: &str| std::env::args().any(|argument| argument == flag);
    let filtered = std::env::args().skip(1).any(|argument| !argument.starts_with('-'));
    if filtered || given("--list") || given("--test") {
        divan::main();
        return ExitCode::SUCCESS;
    }
    let fixture = Fixture::new();
    println!("{:<12} {:>13} {:>11} {:>11} {:>7}", "reads", "cache", "quire", "plain WAL", "ratio");
    let mut passed = true;
    for (mode, bar) in [(Mode::Autocommit, BAR_AUTOCOMMIT), (Mode::InBegin, BAR_IN_BEGIN)] {
        passed &= compare(&fixture, CACHE_ALL_KIB, mode) >= bar;
        compare(&fixture, CACHE_KIB, mode);
    }
    drop(fixture);
    if given("--check") {
        return if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    }
    divan::main();
    ExitCode::SUCCESS
}

fn measure(bencher: divan::Bencher<'_, '_>, mode: Mode, side: fn(&Fixture) -> Box<dyn Side>) {
    let fixture = Fixture::new();
    let load = Load::warm(side(&fixture));
    within(&*load.side, mode, || bencher.bench_local(|| load.read()));
}

#[divan::bench(args = [Mode::Autocommit, Mode::InBegin])]
fn quire(bencher: divan::Bencher<'_, '_>, mode: Mode) {
    measure(bencher, mode, |fixture| Box::new(fixture.quire(CACHE_ALL_KIB)));
}

#[divan::bench(args = [Mode::Autocommit, Mode::InBegin])]
fn plain(bencher: divan::Bencher<'_, '_>, mode: Mode) {
    measure(bencher, mode, |fixture| Box::new(fixture.plain(CACHE_ALL_KIB)));
}
