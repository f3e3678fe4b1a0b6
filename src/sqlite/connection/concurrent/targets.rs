//! Cached facts about the target tables of INSERTs, which are needed to assign rowids.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use quire_base::sql;

use super::order::Footprints;
use crate::sqlite::MARK;
use crate::sqlite::concurrent::reporter::Reporter;
use crate::sqlite::concurrent::rowids::ReservedRowids;
use crate::sqlite::layout::Layout;
use crate::sqlite::tokens::{is_any, quoted, tokens};

/// Finds the definitions of the table `?1`, and of all triggers that mention it.
const DEFINITIONS: &str = "SELECT type = 'trigger', tbl_name = ?1 COLLATE NOCASE, sql \
    FROM (SELECT * FROM main.sqlite_schema UNION ALL SELECT * FROM temp.sqlite_schema) \
    WHERE type = 'trigger' AND instr(lower(sql), lower(?1)) OR type = 'table' AND name = ?1";

/// A connection's caches and flags for choosing rowids.
#[derive(Default)]
pub(crate) struct Numbering {
    pub reporter: Option<Arc<Reporter>>,
    /// By the name in the statement.
    pub(super) targets: RefCell<BTreeMap<String, InsertTarget>>,
    /// By the statement's text, with a bit for each parameter that has a value other than NULL.
    pub(super) plans: RefCell<BTreeMap<Box<str>, (u128, RowidPlan)>>,
    /// Set while the open transaction may have changed the schema. A rollback would undo that.
    pub has_uncommitted_schema: Cell<bool>,
    pub footprints: Footprints,
    /// Set while a transaction that began as concurrent has fallen back to the write slot. It must
    /// still avoid the rowids that others have reserved.
    pub avoids_reserved: Cell<bool>,
}

/// What the table name of an INSERT stands for.
#[derive(Clone)]
pub(super) enum InsertTarget {
    /// A view, a table WITHOUT ROWID, or no table of `main`. There are no rowids to assign.
    WithoutRowids,
    /// The node cannot choose its rowids.
    OnlySqliteChooses,
    Table(Arc<InsertTable>),
}

pub(crate) struct InsertTable {
    pub name: String,
    pub layout: Layout,
    pub schema_version: i64,
    /// Query for the largest rowid, and for AUTOINCREMENT's sequence.
    pub largest: String,
    /// Query for the lowest rowid that is at least `?1`, and for the sequence.
    pub first_from: String,
    pub has_replace_rule: bool,
    /// True when a trigger may write to the table, and so take a number within a statement.
    pub is_in_trigger: bool,
}

/// How a statement gets its rowids.
#[derive(Clone)]
pub(crate) enum RowidPlan {
    /// The statement runs unchanged.
    AsWritten,
    /// SQLite will choose rowids, so a concurrent transaction must take the slot first.
    NeedsSlot,
    /// The rewritten `sql` takes `rows` consecutive rowids from the counter of `table`.
    Numbered { table: Arc<InsertTable>, sql: Arc<str>, rows: i64 },
}

/// A statement with its rowids.
pub(crate) struct NumberedInsert {
    pub sql: Arc<str>,
    pub first_rowid: i64,
    /// `None` for the holder of the write slot.
    pub claim: Option<RowidClaim>,
}

/// What a replay must check before it uses the rowids.
pub(crate) struct RowidClaim {
    pub table: Arc<InsertTable>,
    pub reserved: ReservedRowids,
}

/// What a replay finds of its reserved rowids.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ClaimStatus {
    /// They are the largest of their table, as in SQLite.
    Largest,
    /// A higher one was committed first: see [`super::order`].
    Overtaken,
    /// Another writer has used one of them, or has changed the schema.
    Lost,
}

impl Numbering {
    pub(crate) fn forget_tables(&self) {
        self.targets.borrow_mut().clear();
        self.plans.borrow_mut().clear();
        self.footprints.forget();
    }

    pub(crate) fn end_transaction(&self) {
        self.mark_schema_settled();
        self.avoids_reserved.set(false);
        if let Some(reporter) = &self.reporter {
            reporter.end_transaction();
        }
    }

    pub(crate) fn mark_schema_changed(&self) {
        self.forget_tables();
        self.has_uncommitted_schema.set(true);
    }

    pub(crate) fn mark_schema_settled(&self) {
        self.has_uncommitted_schema.set(false);
    }
}

/// Uses PRAGMA statements, because a client's temporary table can hide `pragma_table_list`.
pub(super) fn read_target(
    raw: &rusqlite::Connection,
    name: &str,
    schema_version: i64,
) -> rusqlite::Result<InsertTarget> {
    let mut found: Vec<(String, String, String, bool)> = Vec::new();
    raw.pragma(None, "table_list", name, |row| {
        found.push((row.get("schema")?, row.get("name")?, row.get("type")?, row.get("wr")?));
        Ok(())
    })?;
    // A temporary table comes before the stored one, unless the statement names `main`.
    let is_hidden = found.iter().any(|(schema, ..)| schema == "temp");
    let name = match found.into_iter().find(|(schema, ..)| schema == "main") {
        None | Some((.., true)) => return Ok(InsertTarget::WithoutRowids),
        Some((_, _, kind, _)) if kind == "view" => return Ok(InsertTarget::WithoutRowids),
        // In a trigger's SQL such a name may have escaped quotes, so `DEFINITIONS` would miss it.
        Some((_, name, kind, _))
            if kind == "table" && !is_hidden && !name.contains(['\'', '"', '`']) =>
        {
            name
        }
        Some(_) => return Ok(InsertTarget::OnlySqliteChooses),
    };

    // Triggers and conflict rules can take a rowid while the statement runs.
    let mut is_in_trigger = false;
    let mut has_replace_rule = false;
    let mut is_autoincrement = false;
    let mut definitions = raw.prepare(DEFINITIONS)?;
    for definition in definitions.query_map([&name], |row| row.try_into())? {
        let (is_trigger, is_on_table, sql): (bool, bool, String) = definition?;
        let has = |word| sql::words(&sql).any(|found| is_any(found, &[word]));
        if is_trigger && is_on_table && is_before_insert(&sql) {
            // SQLite gives such a trigger -1 as the rowid.
            return Ok(InsertTarget::OnlySqliteChooses);
        }
        is_in_trigger |= is_trigger;
        has_replace_rule |= !is_trigger && has("REPLACE");
        is_autoincrement |= !is_trigger && has("AUTOINCREMENT");
    }

    let layout = Layout::read(raw, &name)?;
    let Some(rowid) = layout.rowid() else { return Ok(InsertTarget::OnlySqliteChooses) };
    let table = format!("main.{}", quoted(&name));
    let sequence = if is_autoincrement {
        format!("SELECT CAST(seq AS INTEGER) FROM main.sqlite_sequence WHERE name = '{name}'")
    } else {
        "SELECT 0".to_owned()
    };
    let with_sequence = |first: String| format!("{MARK} SELECT {first}, ifnull(({sequence}), 0)");
    Ok(InsertTarget::Table(Arc::new(InsertTable {
        largest: with_sequence(format!("ifnull((SELECT max({rowid}) FROM {table}), 0)")),
        first_from: with_sequence(format!(
            "(SELECT min({rowid}) FROM {table} WHERE {rowid} >= ?1)"
        )),
        name,
        layout,
        schema_version,
        has_replace_rule,
        is_in_trigger,
    })))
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
