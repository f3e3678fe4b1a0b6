//! Gives the rows of an INSERT their rowids from the database's [`Rowids`].
//!
//! A statement that runs as the client wrote it is always right: at worst its replay gets other
//! rowids, and conflicts. So it is rewritten only where nothing but the numbers can differ.
//!
//! *Invariant*: a number is free when its row is inserted. Otherwise REPLACE and upserts would
//! overwrite another row, and still give the same answer.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use quire_base::planted::{Bug, planted};
use quire_base::sql::{self, Verb};

use super::super::insert::{Insert, Layout, Rewrite};
use super::super::rowids::{Largest, Reporter, Reserved, Rowids};
use super::super::tokens::{is_any, quoted, tokens};
use super::once::MARK;
use super::{Connection, SqlError, Value, with_cause};

/// Finds the definitions of triggers that mention a name, and that of its table.
const DEFINITIONS: &str = "SELECT type = 'trigger', tbl_name = ?1 COLLATE NOCASE, sql \
    FROM (SELECT * FROM main.sqlite_schema UNION ALL SELECT * FROM temp.sqlite_schema) \
    WHERE type = 'trigger' AND instr(lower(sql), lower(?1)) OR type = 'table' AND name = ?1";

/// Limit of the names in [`Numbering::targets`].
const TARGETS_MAX: usize = 256;

#[derive(Default)]
pub(super) struct Numbering {
    reporter: Option<Arc<Reporter>>,
    /// By the name in the statement.
    targets: RefCell<BTreeMap<String, Target>>,
    /// Set while the open transaction may have changed the schema. A rollback would undo that.
    is_schema_unsure: Cell<bool>,
}

#[derive(Clone)]
enum Target {
    /// Its inserts set no `last_insert_rowid()` that depends on other sessions.
    WithoutRowids,
    /// The node cannot choose its rowids.
    Closed,
    Table(Arc<Table>),
}

struct Table {
    name: String,
    layout: Layout,
    schema_version: i64,
    /// Query for [`Largest`].
    largest: String,
    /// Query for a row within a range of rowids, and for the sequence.
    within: String,
    has_replace_rule: bool,
    /// True when a trigger may write to the table, and so take a number within a statement.
    is_in_trigger: bool,
}

enum Plan {
    AsWritten,
    /// SQLite will choose rowids.
    NeedsSlot,
    Numbered {
        table: Arc<Table>,
        sql: String,
        rows: i64,
    },
}

/// A statement with its rowids.
pub(super) struct Numbered {
    pub sql: String,
    pub first_rowid: i64,
    /// `None` for the holder of the write slot.
    pub claim: Option<Claim>,
}

/// What a replay must check before it uses the rowids.
pub(super) struct Claim {
    table: Arc<Table>,
    pub reserved: Reserved,
}

impl Numbering {
    pub(super) fn forget_tables(&self) {
        self.targets.borrow_mut().clear();
    }

    pub(super) fn note_schema_change(&self) {
        self.forget_tables();
        self.is_schema_unsure.set(true);
    }

    pub(super) fn note_no_transaction(&self) {
        self.is_schema_unsure.set(false);
    }
}

impl Connection {
    /// Makes the connection use `rowids`, and report its rows there.
    pub(crate) fn counting_in(mut self, rowids: &Arc<Rowids>) -> Connection {
        self.numbering.reporter =
            Some(Reporter::hook(&self.raw, self.link.clone(), rowids.clone()));
        self
    }

    /// True when SQLite would choose the statement's rowids, so that a replay would get others.
    pub(crate) fn chooses_rowids(&self, sql: &str, params: &[Value]) -> bool {
        matches!(self.plan(sql, params, |_| true), Ok(Plan::NeedsSlot))
    }

    /// Returns the statement with rowids, if it needs them.
    #[inline]
    pub(super) fn number(&self, sql: &str, params: &[Value]) -> Result<Option<Numbered>, SqlError> {
        match &self.numbering.reporter {
            Some(it)
                if self.link.is_private() || it.rowids.concern_all() && self.link.may_write() =>
            {
                self.number_from(&it.rowids, sql, params)
            }
            _ => Ok(None),
        }
    }

    fn number_from(
        &self,
        rowids: &Arc<Rowids>,
        sql: &str,
        params: &[Value],
    ) -> Result<Option<Numbered>, SqlError> {
        let is_private = self.link.is_private();
        let plan = self.plan(sql, params, |table| is_private || rowids.is_contended(table))?;
        let Plan::Numbered { table, sql, rows } = plan else { return Ok(None) };
        let read =
            |row: &rusqlite::Row<'_>| Ok(Largest { rowid: row.get(0)?, sequence: row.get(1)? });
        let largest =
            self.ask(|| self.run_own_statement(&table.largest, |it| it.query_row([], read)))?;
        if !is_private {
            let first = rowids.take(&table.name, largest, rows);
            return Ok(first.map(|first_rowid| Numbered { sql, first_rowid, claim: None }));
        }
        Ok(rowids.reserve(&table.name, largest, rows).map(|reserved| {
            let first_rowid = *reserved.numbers.start();
            Numbered { sql, first_rowid, claim: Some(Claim { table, reserved }) }
        }))
    }

    /// Returns true if a replay may insert the rows of `sql` with their reserved numbers now.
    pub(super) fn claim(&self, sql: &str, claim: &mut Claim) -> Result<bool, SqlError> {
        let Claim { table, reserved } = claim;
        self.before_statement(sql)?;
        if planted(Bug::RowidTaken) {
            return Ok(true);
        }
        if self.schema_version() != table.schema_version {
            return Ok(false);
        }
        let numbers = [*reserved.numbers.start(), *reserved.numbers.end()];
        let read = |it: &mut rusqlite::Statement<'_>| it.query_row(numbers, |row| row.try_into());
        let (is_taken, sequence): (bool, i64) =
            self.ask(|| self.run_own_statement(&table.within, read))?;
        Ok(!is_taken && reserved.claim(sequence))
    }

    fn plan(
        &self,
        sql: &str,
        params: &[Value],
        is_wanted: impl FnOnce(&str) -> bool,
    ) -> Result<Plan, SqlError> {
        let may_insert = matches!(Verb::of(sql), Verb::Insert | Verb::With);
        let Some(insert) = may_insert.then(|| Insert::parse(sql)).flatten() else {
            return Ok(Plan::AsWritten);
        };
        if insert.schema.as_ref().is_some_and(|schema| !is_any(schema, &["main"])) {
            return Ok(Plan::AsWritten);
        }
        self.before_statement(sql)?;
        let table = match self.target(&insert.table)? {
            Target::Table(table) if is_wanted(&table.name) => table,
            Target::Closed => return Ok(Plan::NeedsSlot),
            _ => return Ok(Plan::AsWritten),
        };
        let (sql, rows) = match insert.rewrite(&table.layout, params) {
            Rewrite::Needless => return Ok(Plan::AsWritten),
            Rewrite::Impossible => return Ok(Plan::NeedsSlot),
            Rewrite::Done { sql, rows } => (sql, rows),
        };
        // Between the statement's start and a row's insert, a number can be taken: by the triggers
        // or the upsert of an earlier row, or by the triggers of a row that is replaced.
        let may_lose_number = match rows {
            1 => table.is_in_trigger && (table.has_replace_rule || insert.has_word("REPLACE")),
            _ => table.is_in_trigger || insert.has_word("UPDATE"),
        };
        if may_lose_number {
            return Ok(Plan::NeedsSlot);
        }
        Ok(Plan::Numbered { table, sql, rows: i64::try_from(rows).unwrap_or(i64::MAX) })
    }

    fn target(&self, name: &str) -> Result<Target, SqlError> {
        let Numbering { targets, is_schema_unsure, .. } = &self.numbering;
        if let Some(known) = targets.borrow().get(name) {
            return Ok(known.clone());
        }
        let read = || self.unjudged(|| read_target(&self.raw, name, self.schema_version()));
        let target = self.ask(|| Ok(read()?))?;
        if !is_schema_unsure.get() {
            let mut targets = targets.borrow_mut();
            if targets.len() == TARGETS_MAX {
                targets.clear();
            }
            targets.insert(name.to_owned(), target.clone());
        }
        Ok(target)
    }

    /// Runs a read of the node before a client's statement.
    fn ask<T>(&self, read: impl FnOnce() -> Result<T, SqlError>) -> Result<T, SqlError> {
        let read = || if self.is_autocommit() { self.keeping_deferral(read) } else { read() };
        self.stop.uncounted(read).map_err(|error| with_cause(&self.link, error))
    }
}

/// Uses PRAGMA statements, because a client's temporary table can hide `pragma_table_list`.
fn read_target(
    raw: &rusqlite::Connection,
    name: &str,
    schema_version: i64,
) -> rusqlite::Result<Target> {
    let mut found: Vec<(String, String, String, bool)> = Vec::new();
    raw.pragma(None, "table_list", name, |row| {
        found.push((row.get("schema")?, row.get("name")?, row.get("type")?, row.get("wr")?));
        Ok(())
    })?;
    // A temporary table comes before the stored one, unless the statement names `main`.
    let is_hidden = found.iter().any(|(schema, ..)| schema == "temp");
    let name = match found.into_iter().find(|(schema, ..)| schema == "main") {
        None | Some((.., true)) => return Ok(Target::WithoutRowids),
        Some((_, _, kind, _)) if kind == "view" => return Ok(Target::WithoutRowids),
        // A definition could double the quotes of such a name, and the search would miss it.
        Some((_, name, kind, _))
            if kind == "table" && !is_hidden && !name.contains(['\'', '"', '`']) =>
        {
            name
        }
        Some(_) => return Ok(Target::Closed),
    };

    let (mut is_in_trigger, mut has_replace_rule, mut is_autoincrement) = (false, false, false);
    let mut definitions = raw.prepare(DEFINITIONS)?;
    for definition in definitions.query_map([&name], |row| row.try_into())? {
        let (is_trigger, is_on_table, sql): (bool, bool, String) = definition?;
        let has = |word| sql::words(&sql).any(|found| is_any(found, &[word]));
        if is_trigger && is_on_table && is_before_insert(&sql) {
            // SQLite gives such a trigger -1 as the rowid.
            return Ok(Target::Closed);
        }
        is_in_trigger |= is_trigger;
        has_replace_rule |= !is_trigger && has("REPLACE");
        is_autoincrement |= !is_trigger && has("AUTOINCREMENT");
    }

    let layout = read_layout(raw, &name)?;
    let Some(rowid) = layout.rowid() else { return Ok(Target::Closed) };
    let table = format!("main.{}", quoted(&name));
    let sequence = match is_autoincrement {
        true => {
            format!("SELECT CAST(seq AS INTEGER) FROM main.sqlite_sequence WHERE name = '{name}'")
        }
        false => "SELECT 0".to_owned(),
    };
    let with_sequence = |first: String| format!("{MARK} SELECT {first}, ifnull(({sequence}), 0)");
    Ok(Target::Table(Arc::new(Table {
        largest: with_sequence(format!("ifnull((SELECT max({rowid}) FROM {table}), 0)")),
        within: with_sequence(format!(
            "EXISTS(SELECT 1 FROM {table} WHERE {rowid} BETWEEN ?1 AND ?2)"
        )),
        name,
        layout,
        schema_version,
        has_replace_rule,
        is_in_trigger,
    })))
}

fn read_layout(raw: &rusqlite::Connection, table: &str) -> rusqlite::Result<Layout> {
    let mut layout = Layout { columns: Vec::new(), key: None };
    raw.pragma(Some("main"), "table_xinfo", table, |row| {
        let name: String = row.get("name")?;
        if row.get("pk")? {
            layout.key = Some(name.clone());
        }
        layout.columns.push((name, !row.get::<_, bool>("hidden")?));
        Ok(())
    })?;
    // Every primary key has an index, except one that is the rowid.
    raw.pragma(Some("main"), "index_list", table, |row| {
        if row.get_ref("origin")?.as_bytes()? == b"pk" {
            layout.key = None;
        }
        Ok(())
    })?;
    Ok(layout)
}

/// True for a trigger that runs before an insert, which is also the default. A trigger's name can
/// be AFTER.
fn is_before_insert(trigger: &str) -> bool {
    let head: Vec<&str> = tokens(trigger).take_while(|it| !is_any(it, &["ON"])).collect();
    match head[..] {
        [_create, _trigger, _name, time, _event] if is_any(time, &["AFTER"]) => false,
        _ => head.last().is_some_and(|event| is_any(event, &["INSERT"])),
    }
}
