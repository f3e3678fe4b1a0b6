//! Keeps a DROP TABLE from unintentionally deleting or changing child rows.
//!
//! The ON DELETE actions fire as in SQLite, because some migrations save the child rows, rely on
//! the actions, and insert the rows again. The rows that the actions have touched are *lost*. The
//! transaction can commit only once each is restored, or its table is dropped without being read.
//!
//! The lost rows and their list are in temporary tables, so ROLLBACK TO undoes them too.
//!
//! *Invariant*: while that list has an entry, the commit hook refuses each commit.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use rusqlite::{OptionalExtension as _, params};
use serde::{Deserialize, Serialize};

use quire_base::sql::Verb;

use super::super::program::any_instruction;
use super::super::tokens::quoted;
use super::foreign_keys::{column_names, dropped_table};
use super::{Connection, SqlError, SqlText};

const LIST: &str = "_quire_lost";

/// Finds the tables in which a change of the table `?1` fires an action, each with a condition for
/// the rows that refer to it. With `?2`, the change may also be an update.
const FIND_CHILDREN: &str = r#"SELECT s.name, format('"%w" NOTNULL', k.[from])
    FROM main.sqlite_schema s, pragma_foreign_key_list(s.name, 'main') k
    WHERE s.type = 'table' AND k.[table] = ?1 COLLATE NOCASE AND k.seq = 0
        AND (k.on_delete NOT IN ('NO ACTION', 'RESTRICT')
            OR ?2 AND k.on_update NOT IN ('NO ACTION', 'RESTRICT'))"#;

const ROOT_OF: &str =
    "SELECT rootpage FROM main.sqlite_schema WHERE type = 'table' AND name = ?1 COLLATE NOCASE";
const TABLE_AT: &str = "SELECT tbl_name FROM main.sqlite_schema WHERE rootpage = ?1";

/// The rows that one DROP TABLE has deleted or changed in one table.
#[derive(Deserialize, Serialize)]
struct Loss {
    /// Identifies the temporary table with the rows. That has the columns `c0`, `c1` and so on, and
    /// the number of equal rows in `n`.
    id: u32,
    parent: String,
    /// Present name of the table.
    child: String,
    /// Its present columns, each with its number among those of the lost rows.
    columns: Vec<(String, Option<usize>)>,
}

/// The state of a [`Loss`] that ROLLBACK TO must not undo. So it is in memory, not in a table.
#[derive(Clone, Copy, Default)]
struct LossProgress {
    /// Set once a statement has read the table without its lost rows.
    is_read: bool,
    /// The rows cannot all be restored before `total_changes()` reaches this value.
    due: u64,
}

#[derive(Default)]
pub(super) struct LostRows {
    /// Set from the first loss until the end of its transaction.
    is_watching: Cell<bool>,
    progress: RefCell<BTreeMap<u32, LossProgress>>,
}

impl Loss {
    fn rows(&self) -> String {
        format!("temp.{LIST}_{}", self.id)
    }

    /// Returns a query for those of `rows` that the table lacks, in the columns that both have.
    fn missing(&self, rows: &str, condition: &str) -> String {
        let (mut saved, mut present, mut groups) = (String::new(), String::new(), String::new());
        for (name, number) in &self.columns {
            let Some(number) = number else { continue };
            saved += &format!(", c{number}");
            present += &format!(", +{}", quoted(name));
            groups += &format!(", c{number} COLLATE BINARY");
        }
        format!(
            "SELECT sum(n) AS n{saved} FROM (SELECT n{saved} FROM {rows} \
             UNION ALL SELECT -1{present} FROM main.{} WHERE {condition}) \
             GROUP BY NULL{groups} HAVING sum(n) > 0",
            quoted(&self.child)
        )
    }

    /// Updates `columns` after an ALTER TABLE. If one column has appeared and another has
    /// disappeared, that is taken as a rename.
    fn follow_columns(&mut self, present: Vec<String>) {
        let known = std::mem::take(&mut self.columns);
        let has = |name: &str| present.iter().any(|it| it.eq_ignore_ascii_case(name));
        let mut gone = known.iter().filter(|(name, _)| !has(name));
        for name in &present {
            let same = known.iter().find(|(it, _)| it.eq_ignore_ascii_case(name));
            let number = same.or_else(|| gone.next()).and_then(|(_, number)| *number);
            self.columns.push((name.clone(), number));
        }
    }

    fn refusal(&self) -> String {
        let (parent, child) = (&self.parent, &self.child);
        format!(
            "nothing was changed, because DROP TABLE {parent} would delete or change rows of \
             {child} by a FOREIGN KEY. To keep those rows, as in a rebuild, send PRAGMA \
             foreign_keys = OFF first. To let them go, drop {child} first, or run DELETE FROM \
             {parent} first"
        )
    }
}

impl Connection {
    /// Runs `drop`, which drops `parent`, and saves the rows that its actions touch. Outside of a
    /// transaction, fails and changes nothing if there is one.
    pub(super) fn saving_lost_rows<T>(
        &self,
        parent: &str,
        drop: impl FnOnce() -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let children =
            self.preserving_deferral(|| self.hidden_from_client(|| self.find_children(parent)))?;
        if children.is_empty() {
            return drop();
        }
        let counters = self.counters();
        let dropped = self.in_savepoint(|| {
            let dropped =
                self.hidden_from_client(|| self.save_rows(parent, &children)).and_then(|losses| {
                    let done = drop()?;
                    self.hidden_from_client(|| self.keep_lost_rows(losses, children.values()))?;
                    Ok(done)
                });
            let has_failed = dropped.is_err();
            (dropped, has_failed)
        });
        if dropped.is_err() {
            self.last_write.set(None);
            self.set_counters(&counters);
        }
        dropped
    }

    /// Returns the tables that the actions can reach, each with a condition for those rows.
    fn find_children(&self, parent: &str) -> Result<BTreeMap<String, String>, SqlError> {
        let mut children = BTreeMap::<String, String>::new();
        let mut unvisited = vec![parent.to_owned()];
        while let Some(table) = unvisited.pop() {
            let mut find = self.raw.prepare(FIND_CHILDREN)?;
            let found = find.query_map((&table, table != parent), |row| row.try_into())?;
            for found in found {
                let (child, refers): (String, String) = found?;
                let any = format!("SELECT 1 FROM main.{} WHERE {refers}", quoted(&child));
                if let Some(condition) = children.get_mut(&child) {
                    *condition += &format!(" OR {refers}");
                } else if !child.eq_ignore_ascii_case(parent)
                    && self.raw.prepare(&any)?.exists([])?
                {
                    unvisited.push(child.clone());
                    children.insert(child, refers);
                }
            }
        }
        Ok(children)
    }

    /// Copies each row that an action may touch.
    fn save_rows(
        &self,
        parent: &str,
        children: &BTreeMap<String, String>,
    ) -> Result<Vec<Loss>, SqlError> {
        self.lost_rows.is_watching.set(true);
        let mut progress = self.lost_rows.progress.borrow_mut();
        let mut losses = Vec::new();
        for (child, condition) in children {
            let id = progress.last_key_value().map_or(0, |(last, _)| last + 1);
            progress.insert(id, LossProgress::default());

            let names = column_names(&self.raw, child)?;
            let columns = names.into_iter().zip((0..).map(Some)).collect();
            let loss = Loss { id, parent: parent.to_owned(), child: child.clone(), columns };
            let mut values = "1 AS n".to_owned();
            for (number, (name, _)) in loss.columns.iter().enumerate() {
                values += &format!(", +{} AS c{number}", quoted(name));
            }
            self.raw.execute_batch(&format!(
                "CREATE TABLE {}_before AS SELECT {values} FROM main.{} WHERE {condition}",
                loss.rows(),
                quoted(child)
            ))?;
            losses.push(loss);
        }
        Ok(losses)
    }

    /// Lists those of the saved rows that the actions have touched.
    fn keep_lost_rows<'a>(
        &self,
        losses: Vec<Loss>,
        conditions: impl Iterator<Item = &'a String>,
    ) -> Result<(), SqlError> {
        let create =
            format!("CREATE TABLE IF NOT EXISTS temp.{LIST}(id INTEGER PRIMARY KEY, loss)");
        self.raw.execute_batch(&create)?;
        for (loss, condition) in losses.iter().zip(conditions) {
            let (rows, before) = (loss.rows(), loss.rows() + "_before");
            let missing = loss.missing(&before, condition);
            self.raw
                .execute_batch(&format!("CREATE TABLE {rows} AS {missing}; DROP TABLE {before}"))?;
            self.compare(loss, &rows)?;
        }
        self.update_commit_veto()
    }

    /// Runs `step`, which steps the writing statement `sql`, and sees which lost rows are back.
    #[inline]
    pub(super) fn tracking_lost_rows<T>(
        &self,
        sql: SqlText<'_>,
        step: impl FnOnce() -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        if !self.lost_rows.is_watching.get() {
            return step();
        }
        // A renamed table keeps its root page.
        let with_root = |loss: Loss| Ok((self.root_of(&loss.child)?, loss));
        let losses: Vec<(Option<i64>, Loss)> =
            self.hidden_from_client(|| self.losses()?.into_iter().map(with_root).collect())?;
        let done = step()?;

        let followed = self.hidden_from_client(|| {
            for (root, loss) in losses {
                self.recheck_loss(sql, root, loss)?;
            }
            self.update_commit_veto()
        });
        // If the check fails, the client gets an error, so the statement's effect must be undone.
        followed.inspect_err(|_| self.roll_back()).map(|()| done)
    }

    /// `root` is the root page that the table had before `sql`, if the table was there.
    fn recheck_loss(
        &self,
        sql: SqlText<'_>,
        root: Option<i64>,
        mut loss: Loss,
    ) -> Result<(), SqlError> {
        let LossProgress { is_read, due } = self.progress_of(&loss, |_| {});
        let verb = sql.verb;
        if verb.counts_changes() && self.raw.total_changes() < due {
            return Ok(());
        }
        if let (Verb::Alter, Some(root)) = (verb, root) {
            loss.child = self.raw.query_row(TABLE_AT, [root], |row| row.get(0))?;
        }

        if self.root_of(&loss.child)?.is_some() {
            loss.follow_columns(column_names(&self.raw, &loss.child)?);
            let missing = loss.missing(&loss.rows(), "true");
            self.compare(&loss, &format!("({missing})"))
        } else if !is_read && dropped_table(sql.text).is_some() {
            self.forget_loss(&loss)
        } else {
            Ok(())
        }
    }

    /// Keeps the loss in the list, unless the table `missing` is empty.
    fn compare(&self, loss: &Loss, missing: &str) -> Result<(), SqlError> {
        let count = format!("SELECT coalesce(sum(n), 0) FROM {missing}");
        let count: i64 = self.raw.query_row(&count, [], |row| row.get(0))?;
        if count == 0 {
            return self.forget_loss(loss);
        }
        // Delay the next comparison, so that restoring rows one by one is not quadratic.
        let due = self.raw.total_changes().saturating_add(count.cast_unsigned());
        self.progress_of(loss, |progress| progress.due = due);

        let text = serde_json::to_string(loss).map_err(unreadable)?;
        self.raw
            .execute(&format!("REPLACE INTO temp.{LIST} VALUES(?, ?)"), params![loss.id, text])?;
        Ok(())
    }

    fn forget_loss(&self, loss: &Loss) -> Result<(), SqlError> {
        let (id, rows) = (loss.id, loss.rows());
        let forget = format!("DELETE FROM temp.{LIST} WHERE id = {id}; DROP TABLE {rows}");
        Ok(self.raw.execute_batch(&forget)?)
    }

    /// Looks at a statement before it is prepared. It may read a table that has lost rows, or it
    /// may commit after a ROLLBACK TO.
    #[inline]
    pub(super) fn watch_lost_rows(&self, sql: SqlText<'_>) -> Result<(), SqlError> {
        if !self.lost_rows.is_watching.get() {
            return Ok(());
        }
        if self.is_autocommit() {
            self.end_lost_rows();
            return Ok(());
        }
        self.hidden_from_client(|| {
            let losses = self.losses()?;
            self.commit_veto.hold(losses.first().map(Loss::refusal));
            if losses.iter().all(|loss| self.progress_of(loss, |_| {}).is_read) {
                return Ok(());
            }
            let read = self.tables_read_by(sql)?;
            for loss in &losses {
                let is_read = read.iter().any(|table| table.eq_ignore_ascii_case(&loss.child));
                self.progress_of(loss, |progress| progress.is_read |= is_read);
            }
            Ok(())
        })
    }

    /// Returns the tables that `sql` reads, also through views and triggers.
    fn tables_read_by(&self, sql: SqlText<'_>) -> Result<Vec<String>, SqlError> {
        let verb = sql.verb;
        if !verb.counts_changes() && !matches!(verb, Verb::Select | Verb::With | Verb::Create) {
            return Ok(Vec::new());
        }
        // The check of a foreign key opens the child table too, but takes no row from it.
        let were_on = self.set_foreign_keys(false)?;
        let mut roots = Vec::new();
        // A statement that cannot be prepared reads nothing.
        let _ = any_instruction(&self.raw, sql.text, |instruction| {
            if matches!(&*instruction.opcode, "OpenRead" | "ReopenIdx") && instruction.p3 == 0 {
                roots.push(instruction.p2);
            }
            false
        });
        self.set_foreign_keys(were_on)?;

        let table_at = |root| self.raw.query_row(TABLE_AT, [root], |row| row.get(0)).optional();
        Ok(roots
            .into_iter()
            .filter_map(|root| table_at(root).transpose())
            .collect::<Result<_, _>>()?)
    }

    /// Call this when no transaction is open.
    pub(super) fn end_lost_rows(&self) {
        if self.lost_rows.is_watching.replace(false) {
            self.lost_rows.progress.take();
            self.commit_veto.hold(None);
        }
    }

    /// Lets the commit hook refuse while a loss is listed. Removes an empty list.
    fn update_commit_veto(&self) -> Result<(), SqlError> {
        let refusal = self.losses()?.first().map(Loss::refusal);
        if refusal.is_none() {
            self.raw.execute_batch(&format!("DROP TABLE IF EXISTS temp.{LIST}"))?;
        }
        self.commit_veto.hold(refusal);
        Ok(())
    }

    fn losses(&self) -> Result<Vec<Loss>, SqlError> {
        if !self.raw.table_exists(Some("temp"), LIST)? {
            return Ok(Vec::new());
        }
        let mut read = self.raw.prepare_cached(&format!("SELECT loss FROM temp.{LIST}"))?;
        let texts = read.query_map([], |row| row.get::<_, String>(0))?;
        texts.map(|text| serde_json::from_str(&text?).map_err(unreadable)).collect()
    }

    fn root_of(&self, table: &str) -> Result<Option<i64>, SqlError> {
        Ok(self.raw.prepare_cached(ROOT_OF)?.query_row([table], |row| row.get(0)).optional()?)
    }

    fn progress_of(&self, loss: &Loss, change: impl FnOnce(&mut LossProgress)) -> LossProgress {
        let mut all = self.lost_rows.progress.borrow_mut();
        let progress = all.entry(loss.id).or_default();
        change(progress);
        *progress
    }

    /// Runs the node's own SQL, so that the client's counters and budget of steps do not show it.
    fn hidden_from_client<T>(
        &self,
        work: impl FnOnce() -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let counters = self.counters();
        let done = self.stop.uncounted(|| self.unguarded(work));
        self.set_counters(&counters);
        done
    }
}

fn unreadable(error: serde_json::Error) -> SqlError {
    SqlError::new(rusqlite::ffi::SQLITE_INTERNAL, &format!("the list of lost rows: {error}"))
}
