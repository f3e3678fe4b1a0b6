//! A node and plain SQLite answer the same random requests of several sessions. Rows, their order,
//! columns, errors, counters and open transactions must be equal. The requests avoid the
//! differences listed in docs/differences.md.
//!
//! A failure names its seed and prints the shortest failing script. See [`super`] for how to repeat
//! a seed.

mod concurrent;
mod generate;
mod ledgers;
mod plain;

use std::fmt::Write as _;

use quire::internal::member::{Failure, Session, session};
use quire::internal::sqlite::{Cancel, Columns, Delivery, RowSink, SqlError, ValueRef};
use quire_base::sql;
use quire_fake_disk::FakeDisk;
use rusqlite::ffi;

use super::number;
use crate::trio::{Trio, shop};
use generate::{SESSIONS, Step};
use plain::Plain;

/// Number of seeds in CI. `QUIRE_TEST_SOAK=1` selects the longer run.
const SEEDS: u64 = 100;
const SEEDS_LONG: u64 = 10_000;

const STEPS: usize = 60;

const SLICE_ROWS: usize = 3;

type Answer = Result<Rows, (i32, String)>;

#[derive(Clone, Debug, Default, PartialEq)]
struct Rows {
    columns: Vec<(String, Option<String>)>,
    rows: Vec<Vec<String>>,
    /// `last_insert_rowid()` and `changes()`. Zero for a query.
    counters: (i64, u64),
}

impl Rows {
    fn push<'a>(&mut self, values: impl Iterator<Item = ValueRef<'a>>) {
        self.rows.push(values.map(show).collect());
    }
}

fn show(value: ValueRef<'_>) -> String {
    match value.stored() {
        ValueRef::Integer(integer) => integer.to_string(),
        ValueRef::Float(float) => format!("{float:?}"),
        ValueRef::Text(text) => format!("{:?}", String::from_utf8_lossy(text)),
        ValueRef::Blob(blob) => format!("x{blob:02x?}"),
        _ => "NULL".to_owned(),
    }
}

/// Takes rows slice by slice, as a client's connection does.
#[derive(Default)]
struct Slices {
    rows: Rows,
    delivery: Option<Delivery>,
    in_slice: usize,
}

impl RowSink for Slices {
    fn columns(&mut self, columns: Columns<'_>) -> Result<(), SqlError> {
        let shown = columns.each(|c| (c.name.to_owned(), c.declared.map(str::to_owned)));
        self.rows.columns = shown.collect();
        Ok(())
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        self.rows.push(values.iter().copied());
        self.in_slice += 1;
        if self.in_slice == SLICE_ROWS && self.delivery == Some(Delivery::OneMessage) {
            return Err(SqlError::new(ffi::SQLITE_INTERRUPT, "too many rows"));
        }
        Ok(())
    }

    fn begin(&mut self, delivery: Delivery) -> bool {
        *self = Slices { delivery: Some(delivery), ..Slices::default() };
        true
    }

    fn is_full(&self) -> bool {
        self.in_slice >= SLICE_ROWS
    }
}

fn told(failure: Failure) -> (i32, String) {
    match failure {
        Failure::Sql(error) => (error.code, error.message),
        other => (-1, other.to_string()),
    }
}

async fn ask(session: &mut Session, step: &Step) -> Answer {
    let none = Cancel::default();
    if step.is_prepared {
        session.describe(&step.sql).await.map_err(told)?;
    }
    if !step.is_query {
        let ran = session.exec(&step.sql, step.params.clone(), &none).await.map_err(told)?;
        let counters = (ran.last_insert_rowid, ran.changes);
        return Ok(Rows { counters, ..Rows::default() });
    }
    let begun = session.query(&step.sql, step.params.clone(), &none, Slices::default()).await;
    let mut answer = begun.map_err(told)?;
    loop {
        match answer {
            session::QueryAnswer::Done(_, sink) => return Ok(sink.rows),
            session::QueryAnswer::More(mut sink) => {
                sink.in_slice = 0;
                answer = session.next_rows(&none, sink).await.map_err(told)?;
            }
        }
    }
}

/// Tracks which session holds the write slot. The test runs one step at a time, so a write that
/// waits for the slot would block it. The holder therefore runs the other sessions' writes too.
#[derive(Default)]
struct Turns {
    /// Session with an open transaction that has written.
    writer: Option<usize>,
    /// True for a session that got `SQLITE_BUSY_SNAPSHOT`. The node takes the write slot at that
    /// session's next BEGIN, so this BEGIN counts as a write.
    overtaken: [bool; SESSIONS],
}

impl Turns {
    /// Returns the session for a step: the current writer if the step may write.
    fn session_of(&self, step: &Step) -> usize {
        match self.writer {
            Some(writer) if self.writes(step) => writer,
            _ => step.session,
        }
    }

    fn writes(&self, step: &Step) -> bool {
        let reads = |statement: &str| {
            let words = statement.to_ascii_uppercase();
            match sql::control(statement) {
                Some(sql::Control::Begin) => {
                    !self.overtaken[step.session]
                        && !words.contains("IMMEDIATE")
                        && !words.contains("EXCLUSIVE")
                }
                Some(_) => true,
                None => {
                    sql::is_read_only(statement)
                        || words.starts_with("PRAGMA") && !words.contains('=')
                }
            }
        };
        !sql::pieces(&step.sql).all(|piece| reads(piece.text))
    }

    fn follow(&mut self, step: &Step, answer: &Answer, in_transaction: bool) {
        let wrote = self.writes(step);
        let begins = |piece: sql::Piece<'_>| sql::control(piece.text) == Some(sql::Control::Begin);
        if answer.is_ok() && sql::pieces(&step.sql).any(begins) {
            self.overtaken[step.session] = false;
        }
        let refused = matches!(answer, Err((ffi::SQLITE_BUSY_SNAPSHOT, _)));
        self.overtaken[step.session] |= refused;
        if !in_transaction && self.writer == Some(step.session) {
            self.writer = None;
        } else if in_transaction && wrote {
            self.writer = Some(step.session);
        }
    }
}

/// True when the script has a COMMIT or ROLLBACK, and no BEGIN after the last of them.
fn ends_transaction(script: &str) -> bool {
    use sql::Control::{Begin, Commit, Rollback};
    let controls = sql::pieces(script).filter_map(|piece| sql::control(piece.text));
    let last = controls.filter(|control| matches!(control, Begin | Commit | Rollback)).last();
    matches!(last, Some(Commit | Rollback))
}

struct Difference {
    at: usize,
    node: String,
    sqlite: String,
}

struct Both {
    node: Trio,
    sessions: Vec<Session>,
    plain: Plain,
    turns: Turns,
}

impl Both {
    async fn start() -> Both {
        let mut node = Trio::on([(1, FakeDisk::unrecorded())].into());
        node.run(1).await;
        node.leader().await;
        let database = node.member(1).open_database(&shop()).await.unwrap();
        let session = || Session::new(node.member(1).clone(), database.clone());
        let sessions = (0..SESSIONS).map(|_| session()).collect();
        let (plain, turns) = (Plain::new(SESSIONS), Turns::default());
        let mut both = Both { node, sessions, plain, turns };
        // Plain SQLite already has a first page, because switching to WAL mode wrote it. This write
        // gives the node's empty database a first page, too.
        both.run(&Step::query("PRAGMA application_id = 1")).await.unwrap();
        both
    }

    /// Runs a step on the node and on plain SQLite. Returns the rows, or both answers if they
    /// differ.
    async fn run(&mut self, step: &Step) -> Result<Vec<Vec<String>>, [String; 2]> {
        let step = &Step { session: self.turns.session_of(step), ..step.clone() };
        let may_be_in_transaction =
            self.plain.in_transaction(step.session) || step.sql.contains(';');
        let is_keys_off = |value| step.sql.contains(&format!("PRAGMA foreign_keys = {value}"));
        if may_be_in_transaction && ["OFF", "0"].into_iter().any(is_keys_off) {
            // SQLite ignores this PRAGMA in a transaction, and a node does not.
            return Ok(Vec::new());
        }
        let session = &mut self.sessions[step.session];
        let node = ask(session, step).await;
        let catches_up = !matches!(node, Err((ffi::SQLITE_BUSY_SNAPSHOT, _)));
        let mut sqlite = self.plain.run(step.session, &step.sql, &step.params, catches_up);
        if sqlite.is_err() && ends_transaction(&step.sql) && self.plain.in_transaction(step.session)
        {
            // A node rolls back if a script fails before it ends its transaction
            // (docs/differences.md). Plain SQLite needs an explicit ROLLBACK.
            self.plain.run(step.session, "ROLLBACK", &[], false).unwrap();
        }
        if node.is_err() && ends_transaction(&step.sql) && !session.client_has_transaction() {
            // A node remembers a failed COMMIT until ROLLBACK, and SQLite does not.
            let _ = ask(session, &Step::query("ROLLBACK")).await;
        }
        if let (true, Ok(rows)) = (step.is_query, &mut sqlite) {
            rows.counters = <_>::default();
        }
        let open = [session.in_transaction(), self.plain.in_transaction(step.session)];
        self.turns.follow(step, &sqlite, open[1]);
        if node == sqlite && open[0] == open[1] {
            return Ok(sqlite.map(|rows| rows.rows).unwrap_or_default());
        }
        let text = |answer: &Answer, open: bool| format!("{answer:?}, in a transaction: {open}");
        Err([text(&node, open[0]), text(&sqlite, open[1])])
    }

    /// Ends all transactions and compares the whole content of the database.
    async fn compare_all(&mut self) -> Result<(), [String; 2]> {
        for session in 0..SESSIONS {
            if self.plain.in_transaction(session) {
                self.run(&Step { session, ..Step::query("ROLLBACK") }).await?;
            }
        }
        let schema = "SELECT name, type, sql FROM sqlite_schema";
        let found = self.run(&Step::query(schema)).await?;
        for row in found.iter().filter(|row| ["\"table\"", "\"view\""].contains(&&*row[1])) {
            self.run(&Step::query(&format!("SELECT * FROM main.{}", row[0]))).await?;
        }
        for sql in ["PRAGMA integrity_check", "PRAGMA main.foreign_key_check"] {
            self.run(&Step::query(sql)).await?;
        }
        Ok(())
    }
}

fn difference(script: &[Step]) -> Option<Difference> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let mut both = Both::start().await;
        let mut found = None;
        for (at, step) in script.iter().enumerate() {
            if let Err([node, sqlite]) = both.run(step).await {
                found = Some(Difference { at, node, sqlite });
                break;
            }
        }
        if found.is_none()
            && let Err([node, sqlite]) = both.compare_all().await
        {
            found = Some(Difference { at: script.len(), node, sqlite });
        }
        drop(both.sessions);
        both.node.stop_all().await;
        found
    })
}

/// Shortens a failing script. Removes groups of steps, and then single steps, as long as the node
/// and plain SQLite still answer differently.
fn shrink(mut script: Vec<Step>, mut found: Difference) -> (Vec<Step>, Difference) {
    let mut size = script.len();
    while size > 0 {
        script.truncate(found.at + 1);
        let (before, mut at) = (script.len(), 0);
        while at < script.len() {
            let mut shorter = script.clone();
            shorter.drain(at..(at + size).min(script.len()));
            match difference(&shorter) {
                Some(difference) => {
                    (script, found) = (shorter, difference);
                    script.truncate(found.at + 1);
                }
                None => at += size,
            }
        }
        if size > 1 || script.len() == before {
            size /= 2;
        }
    }
    (script, found)
}

fn explain(seed: u64, script: &[Step], found: &Difference) -> String {
    let mut text = format!("QUIRE_SEED={seed} cargo test --workspace --test node random::\n");
    for Step { session, sql, params, is_query, is_prepared } in script {
        let how = if *is_query { "query" } else { "exec" };
        let prepared = if *is_prepared { ", prepared first" } else { "" };
        let _ = writeln!(text, "{session} {how}{prepared}: {sql}   {params:?}");
    }
    if found.at == script.len() {
        text += "and then a look at all that is there\n";
    }
    let Difference { node, sqlite, .. } = found;
    text + &format!("node:   {node}\nSQLite: {sqlite}\n")
}

fn run_seed(seed: u64) -> Result<(), String> {
    let script = generate::script(seed, STEPS);
    let Some(found) = difference(&script) else { return Ok(()) };
    let (script, found) = shrink(script, found);
    Err(explain(seed, &script, &found))
}

/// The comparison includes counters after an error, `OR FAIL` with RETURNING, and schema pragmas.
#[test]
fn a_node_answers_as_sqlite_does() {
    if let Some(seed) = number("QUIRE_SEED") {
        return run_seed(seed).unwrap_or_else(|found| panic!("{found}"));
    }
    let long = crate::tier::is_soak();
    let seeds = number("QUIRE_SEEDS").unwrap_or(if long { SEEDS_LONG } else { SEEDS });
    let found: Vec<String> = (0..seeds).filter_map(|seed| run_seed(seed).err()).take(3).collect();
    assert!(found.is_empty(), "\n{}", found.join("\n"));
}
