//! The *footprint* of a statement: how it uses each table, also through views, triggers and the
//! actions of foreign keys. It is read from the program that SQLite compiles for the statement.
//! <https://www.sqlite.org/opcode.html> explains the instructions.
//!
//! *Invariant*: a footprint may claim more than a run of the statement does, but never less.

mod keyed;

use std::collections::{BTreeMap, BTreeSet};

use xxhash_rust::xxh3::xxh3_64;

use crate::sqlite::layout::Layout;
use crate::sqlite::program::{Instruction, any_instruction};
use keyed::KeyedLookup;

/// A longer statement or program is not examined.
const SQL_BYTES_MAX: usize = 64 << 10;
const INSTRUCTIONS_MAX: usize = 20_000;

/// Flags of the instruction `Delete`, for a DELETE and for an UPDATE. SQLite's update hook reports
/// those rows, but not the ones that a REPLACE deletes.
const REPORTED_DELETE: i64 = 0x01 | 0x40;

/// The functions that can read the clock.
const CLOCKS: [&str; 11] = [
    "current_date",
    "current_time",
    "current_timestamp",
    "date",
    "datetime",
    "julianday",
    "strftime",
    "time",
    "timediff",
    "unixepoch",
    "uuidv7",
];

/// The only opcodes of an UPDATE that neither compares nor returns a value.
const BLIND_UPDATE: &str = "Add Affinity Close Column Copy DeferredSeek Delete FinishSeek Halt \
    HaltIfNull IdxDelete IdxGT IdxInsert IdxRowid Init Insert Int64 IntCopy Integer IsNull \
    MakeRecord Noop NotExists Null OpenWrite Real RealAffinity Rowid SCopy SeekGE SeekRowid \
    String8 Subtract TypeCheck Variable";

/// Hash of a table's name. Two tables with one hash can only cause a needless conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TableId(u64);

impl TableId {
    pub(crate) fn of(name: &str) -> TableId {
        TableId(xxh3_64(name.as_bytes()))
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Footprint {
    pub written: BTreeSet<TableId>,
    /// Rows that it reads or overwrites, as far as it names their rowids. Adding to a value is
    /// neither, because additions give the same sum in any order.
    pub looked_up: Vec<(TableId, Rowid)>,
    /// Tables in which it reads or overwrites any other rows: in their order, by an index, or by
    /// rowids that it computes.
    pub scanned: BTreeSet<TableId>,
    /// Set if the only scan is that of one key in an index.
    pub keyed: Option<KeyedLookup>,
    /// The table of an UPDATE that only adds to one row. It depends on whether that row exists.
    pub incremented: Option<TableId>,
    pub may_read_clock: bool,
    /// Set if it uses a table-valued function, such as `json_each` or `pragma_user_version`.
    pub has_virtual_table: bool,
    /// Set for a write that takes values from other rows, or changes rows that SQLite's update hook
    /// does not report.
    pub has_hidden_effects: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rowid {
    Literal(i64),
    /// The value of the parameter with this number.
    Parameter(i64),
    /// The value of `last_insert_rowid()`.
    LastInserted,
}

/// Maps the root pages that a program opens to their tables.
pub(crate) struct Roots {
    /// The key is the root page of the table, or of one of its indexes.
    tables: BTreeMap<i64, TableId>,
    /// Set if the schema has a virtual table or a vector index. Their code may read any table.
    has_virtual_table: bool,
}

impl Roots {
    pub(crate) fn read(raw: &rusqlite::Connection) -> rusqlite::Result<Roots> {
        let mut roots = Roots { tables: BTreeMap::new(), has_virtual_table: false };
        let mut query = raw.prepare(
            "SELECT rootpage, tbl_name, ifnull(instr(sql, 'libsql_vector_idx'), 0) \
             FROM main.sqlite_schema WHERE type IN ('table', 'index')",
        )?;
        let mut rows = query.raw_query();
        while let Some(row) = rows.next()? {
            let page: i64 = row.get(0)?;
            let is_vector_index: bool = row.get(2)?;
            roots.has_virtual_table |= page == 0 || is_vector_index;
            roots.tables.insert(page, TableId::of(row.get_ref(1)?.as_str()?));
        }
        Ok(roots)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Program {
    Statement,
    /// A trigger, or the action of a foreign key.
    Trigger,
}

/// A cursor on a stored table or index.
#[derive(Clone, Copy)]
struct Cursor {
    table: TableId,
    may_write: bool,
    /// False for an index, and for a table WITHOUT ROWID.
    has_rowids: bool,
    /// Set if the statement names the rowid of its row.
    is_on_named_row: bool,
}

impl Footprint {
    /// Returns `None` if the statement may use any table in any way. `sql` must be a query, an
    /// INSERT, an UPDATE or a DELETE: even EXPLAIN would carry out a PRAGMA.
    pub(crate) fn read(
        raw: &rusqlite::Connection,
        roots: &Roots,
        sql: &str,
    ) -> rusqlite::Result<Option<Footprint>> {
        let Some(program) = explain(raw, sql)? else { return Ok(None) };
        let has_virtual_table = program.iter().any(|it| it.opcode == "VOpen");
        if roots.has_virtual_table && has_virtual_table {
            return Ok(None);
        }

        let may_read_clock = program.iter().any(|it| {
            let name = it.p4.split('(').next().unwrap_or_default();
            it.opcode == "Function" && CLOCKS.contains(&name)
        });
        let mut footprint = Footprint { may_read_clock, has_virtual_table, ..Footprint::default() };

        // Each trigger and each action of a foreign key has a program of its own, from address 0.
        let mut reads_other_rows = false;
        for (number, part) in program.chunk_by(|_, next| next.address > 0).enumerate() {
            let kind = if number == 0 { Program::Statement } else { Program::Trigger };
            reads_other_rows |= footprint.add(&without_bookkeeping(part), kind, roots);
        }
        footprint.has_hidden_effects |= reads_other_rows && !footprint.written.is_empty();
        if !footprint.has_hidden_effects && only_adds(raw, &without_bookkeeping(&program))? {
            footprint.looked_up.clear();
            footprint.scanned.clear();
            footprint.incremented = footprint.written.first().copied();
        }
        if footprint.written.is_empty() && footprint.scanned.len() == 1 && !has_virtual_table {
            footprint.keyed = KeyedLookup::read(raw, roots, &program)?;
        }
        Ok(Some(footprint))
    }

    /// Adds one program. Returns true if it may read other rows than those that it changes.
    fn add(&mut self, program: &[&Instruction], kind: Program, roots: &Roots) -> bool {
        let mut cursors = BTreeMap::<i64, Cursor>::new();
        let mut reads_other_rows = false;

        for (at, instruction) in program.iter().enumerate() {
            if instruction.opcode.starts_with("Open") || instruction.opcode == "ReopenIdx" {
                // SQLite may use the number of a cursor again.
                cursors.remove(&instruction.p1);
                cursors.extend(open(instruction, roots).map(|it| (instruction.p1, it)));
            }
            if instruction.opcode == "Clear" {
                // A DELETE without a condition empties the table at once, and reports no rows.
                self.scanned.extend(roots.tables.get(&instruction.p1));
                self.has_hidden_effects = true;
                continue;
            }

            let Some(cursor) = cursors.get_mut(&instruction.p1) else { continue };
            let table = cursor.table;
            let next = program.get(at + 1).map_or("", |next| next.opcode.as_str());
            // EXISTS and IN learn of a row without reading any of its columns.
            reads_other_rows |= !cursor.may_write && is_probe(instruction, next);
            match instruction.opcode.as_str() {
                // A trigger's row gets no reserved rowid, so it depends on the table's largest.
                "NewRowid" if kind == Program::Trigger => {
                    self.scanned.insert(table);
                }
                // With IGNORE, REPLACE or an upsert, a key that exists changes what the write does.
                "NoConflict" if next != "Halt" => {
                    self.scanned.insert(table);
                }
                "NotExists" if cursor.may_write && next == "Goto" => {
                    self.scanned.insert(table);
                }
                "OpenWrite" => {
                    self.written.insert(table);
                }
                "Rewind" | "Last" | "Next" | "Prev" | "SeekGT" | "SeekLT" | "Count" => {
                    self.scanned.insert(table);
                    reads_other_rows |= !cursor.may_write;
                }
                "SeekRowid" => {
                    // No answer shows whether a trigger has found its row, and SQLite's update hook
                    // does not report the rows of AUTOINCREMENT.
                    let is_followed =
                        kind == Program::Statement && table != TableId::of("sqlite_sequence");
                    let rowid = named_rowid(program, at).filter(|_| is_followed);
                    cursor.is_on_named_row = rowid.is_some();
                    match rowid {
                        Some(rowid) => self.looked_up.push((table, rowid)),
                        None => drop(self.scanned.insert(table)),
                    }
                }
                "SeekGE" | "SeekLE" | "Found" | "NotFound" => {
                    self.scanned.insert(table);
                }
                "Column" => {
                    if !cursor.is_on_named_row {
                        self.scanned.insert(table);
                    }
                    reads_other_rows |= !cursor.may_write;
                }
                "Delete" => {
                    if cursor.has_rowids && !cursor.is_on_named_row {
                        self.scanned.insert(table);
                    }
                    // The entry of an index has no name in P4. It goes with its table's row.
                    let is_row = !instruction.p4.is_empty();
                    let is_reported = cursor.has_rowids && instruction.p2 & REPORTED_DELETE != 0;
                    self.has_hidden_effects |= is_row && !is_reported;
                }
                _ => {}
            }
        }
        reads_other_rows
    }
}

/// True when the instruction looks for a key, unless that is only to check a foreign key.
fn is_probe(instruction: &Instruction, next: &str) -> bool {
    match instruction.opcode.as_str() {
        "SeekRowid" | "SeekGE" | "SeekLE" | "NotFound" => true,
        "Found" => !matches!(next, "Halt" | "FkCounter"),
        _ => false,
    }
}

fn explain(raw: &rusqlite::Connection, sql: &str) -> rusqlite::Result<Option<Vec<Instruction>>> {
    if sql.len() > SQL_BYTES_MAX {
        return Ok(None);
    }
    let mut program = Vec::new();
    let is_too_long = any_instruction(raw, sql, |instruction| {
        program.push(instruction);
        program.len() > INSTRUCTIONS_MAX
    })?;
    Ok((!is_too_long).then_some(program))
}

/// Leaves out two internal scans for which row order cannot matter: the lookup of AUTOINCREMENT's
/// sequence, and the search for a new row's deferred child rows.
fn without_bookkeeping(program: &[Instruction]) -> Vec<&Instruction> {
    // The first instruction jumps to the prologue, which is at the program's end.
    let set_up = program.first().map(|init| init.p2).filter(|address| *address > 1);
    let mut skips_until = 0;
    let mut kept = Vec::new();
    for instruction in program.iter().take_while(|it| Some(it.address) != set_up) {
        if instruction.address < skips_until {
            continue;
        }
        if instruction.opcode == "FkIfZero" {
            skips_until = instruction.p2;
        }
        kept.push(instruction);
    }
    kept
}

/// Returns the rowid that the `SeekRowid` at `at` looks for, unless that is computed.
fn named_rowid(program: &[&Instruction], at: usize) -> Option<Rowid> {
    let [.., load, seek] = program.get(..=at)? else { return None };
    // Another branch of a CASE or of `coalesce()` would come here with another value.
    let jumps_here = |it: &&Instruction| {
        matches!(it.opcode.as_str(), "Goto" | "NotNull") && it.p2 == seek.address
    };
    if program.iter().any(jumps_here) {
        return None;
    }
    match load.opcode.as_str() {
        "Integer" if load.p2 == seek.p3 => Some(Rowid::Literal(load.p1)),
        "Variable" if load.p2 == seek.p3 => Some(Rowid::Parameter(load.p1)),
        "Function" if load.p3 == seek.p3 && load.p4 == "last_insert_rowid(0)" => {
            Some(Rowid::LastInserted)
        }
        _ => None,
    }
}

/// Returns `None` for a cursor on anything but the database `main`.
fn open(instruction: &Instruction, roots: &Roots) -> Option<Cursor> {
    let is_stored = matches!(instruction.opcode.as_str(), "OpenRead" | "OpenWrite" | "ReopenIdx");
    if !is_stored || instruction.p3 != 0 {
        return None;
    }
    Some(Cursor {
        table: *roots.tables.get(&instruction.p2)?,
        may_write: instruction.opcode == "OpenWrite",
        has_rowids: !instruction.p4.starts_with("k("),
        is_on_named_row: false,
    })
}

/// True for an UPDATE like `SET n = n + ?`: each column of the new row is the old one, plus or
/// minus a value that does not come from the row.
fn only_adds(raw: &rusqlite::Connection, program: &[&Instruction]) -> rusqlite::Result<bool> {
    // A condition, a CHECK, a trigger or RETURNING would see the sum.
    let is_blind = |it: &&Instruction| BLIND_UPDATE.split(' ').any(|opcode| opcode == it.opcode);
    if !program.iter().all(is_blind) || program.iter().all(|it| it.opcode != "Delete") {
        return Ok(false);
    }

    let is_constant = |it: &Instruction| {
        matches!(it.opcode.as_str(), "Integer" | "Int64" | "Real" | "Variable" | "RealAffinity")
    };
    let steps: Vec<&Instruction> = program.iter().copied().filter(|it| !is_constant(it)).collect();
    let is_row = |it: &&&Instruction| it.opcode == "Insert" && !it.p4.is_empty();
    let Some(insert) = steps.iter().find(is_row) else { return Ok(false) };
    let is_record = |it: &&&Instruction| it.opcode == "MakeRecord" && it.p3 == insert.p2;
    let Some(record) = steps.iter().find(is_record) else { return Ok(false) };

    let keeps_or_adds = |column: i64| {
        let register = record.p1 + column;
        steps.windows(2).any(|pair| {
            let [read, next] = pair else { return false };
            let is_old_value = read.opcode == "Column" && read.p1 == insert.p1 && read.p2 == column;
            let is_added = matches!(next.opcode.as_str(), "Add" | "Subtract") && next.p2 == read.p3;
            is_old_value && (read.p3 == register || is_added && next.p3 == register)
        })
    };
    let layout = Layout::read(raw, &insert.p4)?;
    if layout.columns.iter().any(|(_, is_stored)| !is_stored) {
        // With generated columns, a record has another order than the table.
        return Ok(false);
    }
    // A record has NULL in place of the column that is the rowid.
    let mut columns = (0..record.p2).zip(&layout.columns);
    Ok(columns
        .all(|(column, (name, _))| layout.key.as_ref() == Some(name) || keeps_or_adds(column)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCHEMA: &str = "
        PRAGMA foreign_keys = ON;
        CREATE TABLE a(id INTEGER PRIMARY KEY, k UNIQUE, n REAL CHECK (n >= 0), x);
        CREATE INDEX a_n ON a(n);
        CREATE TABLE o(id INTEGER PRIMARY KEY AUTOINCREMENT, a REFERENCES a);
        CREATE TABLE i(o REFERENCES o DEFERRABLE INITIALLY DEFERRED, n);
        CREATE TABLE w(k PRIMARY KEY, n) WITHOUT ROWID;
        CREATE TABLE t(n);
        CREATE VIEW newest AS SELECT max(id) FROM o;
        CREATE TRIGGER g AFTER INSERT ON t BEGIN UPDATE i SET n = (SELECT * FROM newest); END";

    /// Returns the tables that are written, scanned, and used by rowid. A `!` stands for hidden
    /// effects.
    fn describe(raw: &rusqlite::Connection, sql: &str) -> Option<String> {
        let footprint = Footprint::read(raw, &Roots::read(raw).unwrap(), sql).unwrap()?;
        let names = |tables: &BTreeSet<TableId>| -> String {
            let all = ["a", "i", "o", "sqlite_sequence", "t", "w"].into_iter();
            all.filter(|it| tables.contains(&TableId::of(it))).map(|it| &it[..1]).collect()
        };
        let by_rowid = footprint.looked_up.iter().map(|(table, _)| *table).collect();
        let lists = [&footprint.written, &footprint.scanned, &by_rowid];
        Some(lists.map(names).join("/") + if footprint.has_hidden_effects { "!" } else { "" })
    }

    /// Another version of SQLite may compile other programs. This test then shows what has changed.
    #[test]
    fn programs_tell_how_tables_are_used() {
        let raw = rusqlite::Connection::open_in_memory().unwrap();
        raw.execute_batch(SCHEMA).unwrap();
        for (sql, expected) in [
            ("SELECT n FROM a WHERE id = ?", "//a"),
            ("SELECT 1 FROM a WHERE k = 'ORDER BY'", "/a/"),
            ("SELECT n FROM a WHERE id = last_insert_rowid()", "//a"),
            ("SELECT n FROM a WHERE id = coalesce(?, 1)", "/a/"),
            ("SELECT n FROM a WHERE id = ? + 1", "/a/"),
            ("SELECT n FROM a WHERE id IN (1, 2)", "/a/"),
            ("SELECT x FROM a WHERE n = 1 LIMIT 1", "/a/"),
            ("SELECT n FROM a WHERE id > ? LIMIT 1", "/a/"),
            ("SELECT * FROM newest", "/o/"),
            ("SELECT count(*) FROM o", "/o/"),
            ("SELECT seq FROM sqlite_sequence", "/s/"),
            ("SELECT value FROM json_each(?)", "//"),
            ("INSERT INTO o(a) VALUES(?) RETURNING id", "os//"),
            ("INSERT INTO w VALUES(1, 2)", "w//"),
            ("INSERT INTO i(n) VALUES((SELECT n FROM a WHERE id = 1))", "i//a!"),
            ("INSERT INTO i(n) VALUES(EXISTS(SELECT 1 FROM a WHERE id = 1))", "i//a!"),
            ("INSERT INTO i(n) VALUES(EXISTS(SELECT 1 FROM w WHERE k = 1))", "i/w/!"),
            ("UPDATE a SET x = EXISTS(SELECT 1 FROM a WHERE id = 7) WHERE id = 1", "a//a!"),
            ("SELECT seq FROM sqlite_sequence WHERE rowid = 1", "/s/"),
            ("INSERT INTO t VALUES(1)", "it/io/!"),
            ("UPDATE a SET x = x - ? WHERE k = ?", "a//"),
            ("UPDATE a SET x = x + 1.5 WHERE id = 1", "a//"),
            ("UPDATE a SET n = n - 1 WHERE id = 1", "a//a"),
            ("UPDATE a SET x = x - 1 WHERE id = 1 AND x > 0", "a//a"),
            ("UPDATE a SET x = x + 1 WHERE id = 1 RETURNING x", "a//a"),
            ("UPDATE a SET x = NULL WHERE id = 1", "a//a"),
            ("UPDATE a SET x = x * 2 + 1 WHERE id = 1", "a//a"),
            ("UPDATE a SET x = x + x WHERE id = 1", "a//a"),
            ("UPDATE a SET x = n + 1 WHERE id = 1", "a//a"),
            ("UPDATE a SET x = coalesce(x, 1) WHERE id = 1", "a//a"),
            ("UPDATE a SET x = 1 WHERE k = 1", "a/a/"),
            ("UPDATE w SET n = n + 1 WHERE k = 1", "w/w/!"),
            ("DELETE FROM t WHERE rowid = 1", "t//t"),
            ("DELETE FROM t WHERE rowid < 5", "t/t/"),
            ("INSERT INTO a(id, k) VALUES(1, 2)", "a//"),
            ("INSERT OR IGNORE INTO w VALUES(1, 2)", "w/w/"),
            ("INSERT OR IGNORE INTO i(rowid) VALUES(1)", "i/i/"),
            ("DELETE FROM w", "/w/!"),
            ("REPLACE INTO a(k) VALUES(1)", "a/ao/!"),
        ] {
            assert_eq!(describe(&raw, sql).as_deref(), Some(expected), "{sql}");
        }

        let sql = "SELECT (SELECT n FROM a WHERE id = 7), unixepoch() FROM t WHERE rowid = ?2";
        let footprint = Footprint::read(&raw, &Roots::read(&raw).unwrap(), sql).unwrap().unwrap();
        let rowids =
            [(TableId::of("t"), Rowid::Parameter(2)), (TableId::of("a"), Rowid::Literal(7))];
        assert_eq!((&footprint.looked_up[..], footprint.may_read_clock), (&rowids[..], true));

        raw.execute_batch("CREATE VIRTUAL TABLE f USING fts5(x, content = 'a')").unwrap();
        assert_eq!(describe(&raw, "SELECT max(rowid) FROM f"), None);
    }
}
