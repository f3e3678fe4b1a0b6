//! Switches foreign keys off and on within a migration's transaction, and checks them afterwards.
//!
//! SQLite ignores `PRAGMA foreign_keys` in a transaction, but obeys `SQLITE_DBCONFIG_ENABLE_FKEY`
//! there. A node and `Local` set that option for the statements [`OFF`] and [`ON`]. Other servers
//! refuse or ignore these statements, so each switch is read back.
//!
//! *Invariant*: a statement that must run without foreign keys never fires an ON DELETE or ON
//! UPDATE action. If the server cannot switch, a statement that could fire one is refused.

mod reach;

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;

use super::database::Tx;
use super::error::{DatabaseError, DatabaseErrorKind};
use super::statement::{self, Use};
use quire_client::sql::{self, Verb};
use quire_client::{Value, params};
use reach::{ChangedObjects, may_break};

const OFF: &str = "PRAGMA quire_foreign_keys = OFF";
const ON: &str = "PRAGMA quire_foreign_keys = ON";

/// Tells a node that the next statement is a DROP TABLE whose ON DELETE actions are intended.
#[doc(hidden)]
pub const FIRE_ACTIONS: &str = "PRAGMA quire_fire_actions";

/// Returns the setting that `sql` asks for, if it is a migration's switch of foreign keys.
#[doc(hidden)]
#[inline]
pub fn foreign_keys_switch(sql: &str) -> Option<bool> {
    match sql {
        OFF => Some(false),
        ON => Some(true),
        _ => None,
    }
}

/// Result of `PRAGMA foreign_key_check` for one table.
enum KeyCheck {
    /// Number of references to missing rows, and the parent table of one such reference.
    Orphans(u64, String),
    /// SQLite's error for a foreign key that does not name a unique key of its parent.
    Mismatch(String),
}

/// State of the foreign keys during one update.
#[derive(Default)]
pub(super) struct ForeignKeys {
    /// Setting before the update's first switch.
    was_on: Option<bool>,
    /// Each child table as it was when foreign keys were first switched off.
    before: Option<BTreeMap<String, KeyCheck>>,
    /// What the update may change. `None` for code in Rust, which may change anything.
    changed: Option<ChangedObjects>,
    /// The child tables that the update cannot affect. They are not checked, nor in `before`.
    unaffected: BTreeSet<String>,
    /// True while the update wants foreign keys off.
    wants_off: bool,
    /// True while the update wants foreign keys off, but the server has left them on.
    is_stuck: bool,
    /// Tables that the file drops or alters, in lower case, except parents that were missing.
    touched: Vec<String>,
}

impl ForeignKeys {
    pub(super) fn wants_off(&self) -> bool {
        self.wants_off
    }

    /// Limits the checks to the tables that `text` can affect. No other SQL may run.
    pub(super) fn limit_to(&mut self, text: &str) {
        self.changed = Some(ChangedObjects::by(text));
    }

    /// Extends the checks to all tables, because later files will run before the next check.
    pub(super) async fn snapshot_all_tables(
        &mut self,
        tx: &mut dyn Tx,
    ) -> Result<(), DatabaseError> {
        let spared = std::mem::take(&mut self.unaffected);
        if let Some(before) = &mut self.before {
            before.append(&mut check_children(tx, |table| spared.contains(table)).await?);
        }
        Ok(())
    }

    /// Records the references that are broken now, for [`ForeignKeys::check`].
    pub(super) async fn snapshot_violations(
        &mut self,
        tx: &mut dyn Tx,
    ) -> Result<(), DatabaseError> {
        // This changes nothing. But a client never returns a connection to its pool after a
        // statement that sets `foreign_keys`.
        tx.execute("PRAGMA foreign_keys = ON", params![]).await?;
        if let Some(changed) = self.changed.take() {
            self.unaffected = changed.unaffected_children(tx).await?;
        }
        self.before = Some(check_children(tx, |table| !self.unaffected.contains(table)).await?);
        Ok(())
    }

    /// Calls [`ForeignKeys::snapshot_violations`] if `text` switches `defer_foreign_keys` off.
    /// SQLite then forgets the references that were broken meanwhile, and lets the commit pass.
    pub(super) async fn snapshot_if_deferral_ends(
        &mut self,
        tx: &mut dyn Tx,
        text: &str,
    ) -> Result<(), DatabaseError> {
        let ends_deferral = sql::pieces(text)
            .filter_map(|piece| sql::pragma::Pragma::parse_exact(piece.text))
            .any(|pragma| pragma.is("defer_foreign_keys") && pragma.boolean() == Some(false));
        if ends_deferral && self.before.is_none() && are_on(tx).await? {
            self.snapshot_violations(tx).await?;
        }
        Ok(())
    }

    /// Records the tables that `text` may drop or rename, for [`ForeignKeys::new_violations`].
    pub(super) async fn record_altered_tables(
        &mut self,
        tx: &mut dyn Tx,
        text: &str,
    ) -> Result<(), DatabaseError> {
        self.touched = sql::pieces(text)
            .filter(|piece| may_break(piece.text))
            .flat_map(|piece| statement::tables(piece.text))
            .filter(|(how, _)| matches!(how, Use::Drop | Use::Alter))
            .map(|(_, table)| table.to_ascii_lowercase())
            .collect();
        if !self.touched.is_empty() {
            let missing = missing_parents(tx).await?;
            self.touched.retain(|table| missing.iter().all(|(_, parent)| parent != table));
        }
        Ok(())
    }

    /// Describes the foreign keys that the file has broken, unless a later file has repaired them.
    pub(super) async fn new_violations(
        &self,
        tx: &mut dyn Tx,
    ) -> Result<Option<String>, DatabaseError> {
        let checked = match self.check(tx).await {
            Ok(mismatch) => self.check_parents(tx).await.map(|()| mismatch),
            Err(error) => Err(error),
        };
        match checked {
            Err(error) if error.kind == DatabaseErrorKind::Refused => Ok(Some(error.text)),
            checked => checked,
        }
    }

    /// True when the file switched foreign keys, and some references were already broken. The check
    /// only counts them, so a repaired reference can hide a newly broken one.
    pub(super) fn may_hide_violations(&self) -> bool {
        let mut before = self.before.iter().flat_map(BTreeMap::values);
        self.was_on.is_some() && before.any(|checked| matches!(checked, KeyCheck::Orphans(1.., _)))
    }

    /// Fails if the file has removed a parent table. SQLite's check misses that for an empty child.
    async fn check_parents(&self, tx: &mut dyn Tx) -> Result<(), DatabaseError> {
        if self.touched.is_empty() {
            return Ok(());
        }
        let missing = missing_parents(tx).await?;
        match missing.iter().find(|(_, parent)| self.touched.contains(parent)) {
            Some((child, parent)) => Err(DatabaseError::refused(format!(
                "the file leaves a FOREIGN KEY of {child} without its table {parent}: in a \
                 rebuild, rename the copy and not the old table; otherwise drop or rebuild \
                 {child} too"
            ))),
            None => Ok(()),
        }
    }

    pub(super) async fn set(&mut self, tx: &mut dyn Tx, on: bool) -> Result<(), DatabaseError> {
        let is_on = are_on(tx).await?;
        let was_on = *self.was_on.get_or_insert(is_on);
        (self.wants_off, self.is_stuck) = (!on, false);
        if on == is_on {
            return Ok(());
        }
        if was_on && self.before.is_none() {
            self.snapshot_violations(tx).await?;
        }
        match tx.execute(if on { ON } else { OFF }, params![]).await {
            Err(error) if error.kind != DatabaseErrorKind::Refused => return Err(error),
            _ if are_on(tx).await? == on => {}
            _ if on && was_on => {
                return Err(DatabaseError::refused("foreign keys cannot be switched on"));
            }
            _ => self.is_stuck = !on,
        }
        Ok(())
    }

    /// Refuses a statement that could change child rows, if the server cannot switch the keys off.
    pub(super) async fn refuse_if_cascading(
        &self,
        tx: &mut dyn Tx,
        text: &str,
    ) -> Result<(), DatabaseError> {
        if !self.is_stuck {
            return Ok(());
        }
        let dropped = statement::tables(text).into_iter().find(|(how, _)| *how == Use::Drop);
        let replaces = |word: &str| statement::is_listed(word, "REPLACE UPDATE");
        let parent = match (Verb::of(text), dropped) {
            (_, Some((_, table))) => Some(table),
            // These statements can reach any table through triggers.
            (Verb::Update | Verb::Delete | Verb::With, _) => None,
            (Verb::Insert, _) if sql::words(text).any(replaces) => None,
            _ => return Ok(()),
        };
        let query = "SELECT DISTINCT t.name FROM sqlite_master t, pragma_foreign_key_list(t.name) k \
                     WHERE t.type = 'table' AND t.name <> 'quire_node_levels' \
                     AND coalesce(k.\"table\" = ? COLLATE NOCASE, 1) \
                     AND (k.on_delete NOT IN ('NO ACTION', 'RESTRICT') \
                     OR k.on_update NOT IN ('NO ACTION', 'RESTRICT'))";
        for child in rows::<String>(tx, query, params![parent]).await? {
            if has_rows(tx, &child).await? {
                return Err(DatabaseError::refused(format!(
                    "this could delete or change rows of {child}, because the server cannot \
                     switch foreign keys off in a migration"
                )));
            }
        }
        Ok(())
    }

    /// Restores the setting from before the update.
    pub(super) async fn restore(&mut self, tx: &mut dyn Tx) -> Result<(), DatabaseError> {
        match self.was_on {
            Some(on) => self.set(tx, on).await,
            None => Ok(()),
        }
    }

    /// Fails if the update has left references to missing rows. References that were already broken
    /// do not count. Returns SQLite's error if the update has left a table that cannot be checked.
    pub(super) async fn check(&self, tx: &mut dyn Tx) -> Result<Option<String>, DatabaseError> {
        let Some(before) = &self.before else { return Ok(None) };
        let after = check_children(tx, |table| !self.unaffected.contains(table)).await?;
        let orphans = |checked: &KeyCheck| match checked {
            KeyCheck::Orphans(count, _) => *count,
            KeyCheck::Mismatch(_) => 0,
        };
        // A table that is gone may have been renamed, with its already broken references.
        let gone = before.iter().filter(|(table, _)| !after.contains_key(*table));
        let renamed: u64 = gone.map(|(_, checked)| orphans(checked)).sum();
        let mut mismatch = None;
        for (table, checked) in &after {
            match (before.get(table), checked) {
                (Some(KeyCheck::Mismatch(_)), _) => {}
                (_, KeyCheck::Mismatch(text)) => mismatch = Some(text.clone()),
                (earlier, KeyCheck::Orphans(count, parent)) => {
                    let more = count.saturating_sub(earlier.map_or(renamed, orphans));
                    if more > 0 {
                        return Err(DatabaseError::refused(format!(
                            "FOREIGN KEY constraint failed: the file leaves {more} rows of {table} \
                             without their row in {parent}; keep those parent rows, or delete the \
                             child rows in the file. If the file renames the parent to rebuild it, \
                             the references follow that name: copy, drop, and rename the copy instead"
                        )));
                    }
                }
            }
        }
        Ok(mismatch)
    }
}

async fn rows<T: DeserializeOwned>(
    tx: &mut dyn Tx,
    sql: &str,
    params: Vec<Value>,
) -> Result<Vec<T>, DatabaseError> {
    Ok(tx.query(sql, params).await?.to()?)
}

/// Lets the next DROP TABLE delete child rows. A server without the PRAGMA deletes them anyway.
pub(super) async fn allow_actions(tx: &mut dyn Tx) -> Result<(), DatabaseError> {
    match tx.execute(FIRE_ACTIONS, params![]).await {
        Err(error) if error.kind != DatabaseErrorKind::Refused => Err(error),
        _ => Ok(()),
    }
}

pub(super) async fn has_rows(tx: &mut dyn Tx, table: &str) -> Result<bool, DatabaseError> {
    let query = format!("SELECT 1 FROM {} LIMIT 1", sql::lexer::quoted(table));
    Ok(!tx.query(&query, params![]).await?.rows.is_empty())
}

async fn are_on(tx: &mut dyn Tx) -> Result<bool, DatabaseError> {
    Ok(rows::<i64>(tx, "PRAGMA foreign_keys", params![]).await? == [1])
}

/// Returns the tables with a foreign key to `parent`. For `None`, any parent counts.
pub(super) async fn children(
    tx: &mut dyn Tx,
    parent: Option<&str>,
) -> Result<Vec<String>, DatabaseError> {
    let query = "SELECT DISTINCT t.name FROM sqlite_master t, pragma_foreign_key_list(t.name) k \
                 WHERE t.type = 'table' AND t.sql LIKE '%REFERENCES%' \
                 AND coalesce(k.\"table\" = ? COLLATE NOCASE, 1)";
    rows(tx, query, params![parent]).await
}

/// Returns the other tables in which dropping `parent` fires an ON DELETE action, also at the end
/// of a chain of cascades.
pub(super) async fn changed_by_drop(
    tx: &mut dyn Tx,
    parent: &str,
) -> Result<Vec<String>, DatabaseError> {
    let query = "WITH RECURSIVE quire_reached(name, is_deleted) AS (SELECT ?1, 1 UNION \
                 SELECT t.name, k.on_delete = 'CASCADE' \
                 FROM quire_reached r, sqlite_master t, pragma_foreign_key_list(t.name) k \
                 WHERE r.is_deleted AND t.type = 'table' AND k.\"table\" = r.name COLLATE NOCASE \
                 AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT')) \
                 SELECT DISTINCT name FROM quire_reached WHERE name <> ?1 COLLATE NOCASE";
    rows(tx, query, params![parent]).await
}

/// Returns each child table that refers to a missing table, with that name in lower case.
async fn missing_parents(tx: &mut dyn Tx) -> Result<Vec<(String, String)>, DatabaseError> {
    let query = "SELECT t.name, lower(k.\"table\") \
                 FROM sqlite_master t, pragma_foreign_key_list(t.name) k WHERE t.type = 'table' \
                 AND t.sql LIKE '%REFERENCES%' AND lower(k.\"table\") NOT IN \
                 (SELECT lower(name) FROM sqlite_master WHERE type = 'table')";
    rows(tx, query, params![]).await
}

/// Runs a file's own `PRAGMA foreign_key_check`, and fails if it finds a row.
pub(super) async fn run_check(tx: &mut dyn Tx, pragma: &str) -> Result<(), DatabaseError> {
    let found = rows::<(String, Option<i64>, String, i64)>(tx, pragma, params![]).await?;
    match found.first() {
        Some((child, _, parent, _)) => Err(DatabaseError::refused(format!(
            "FOREIGN KEY constraint failed: a row of {child} lacks its row in {parent}"
        ))),
        None => Ok(()),
    }
}

/// Returns a warning if any reference is broken.
pub(super) async fn warn_of_orphans(tx: &mut dyn Tx) -> Result<Option<String>, DatabaseError> {
    Ok(check_children(tx, |_| true).await?.into_iter().find_map(|(table, checked)| match checked {
        KeyCheck::Orphans(count @ 1.., parent) => Some(format!(
            "{count} rows of {table} lack their row in {parent}. References were broken before \
             too, but they may have been others: see PRAGMA foreign_key_check"
        )),
        _ => None,
    }))
}

/// Checks each child table whose name in lower case `is_wanted`. It goes table by table, because
/// one mismatch ends a check of the whole database.
async fn check_children(
    tx: &mut dyn Tx,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<BTreeMap<String, KeyCheck>, DatabaseError> {
    let query = "SELECT count(*), coalesce(min(parent), '') FROM pragma_foreign_key_check(?)";
    let mut all = BTreeMap::new();
    let mut tables = children(tx, None).await?;
    tables.retain(|table| is_wanted(&table.to_ascii_lowercase()));
    for table in tables {
        let checked = match rows::<(u64, String)>(tx, query, params![&table]).await {
            Ok(mut found) => {
                let (count, parent) = found.pop().unwrap_or_default();
                KeyCheck::Orphans(count, parent)
            }
            Err(error) if error.text.contains("foreign key mismatch") => {
                KeyCheck::Mismatch(error.text)
            }
            Err(error) => return Err(error),
        };
        all.insert(table.to_ascii_lowercase(), checked);
    }
    Ok(all)
}
