//! Finds the child tables whose references a file cannot break, so that no check reads them.
//!
//! *Invariant*: any word counts as a changed table, unless it is where SQL only reads (after JOIN).

use std::collections::BTreeSet;

use super::rows;
use crate::database::Tx;
use crate::error::DatabaseError;
use crate::statement::tokens;
use quire_client::params;
use quire_client::sql::{self, Verb};

/// The names of the tables, views and indexes that an SQL text may change.
#[derive(Clone, Debug, Default)]
pub(super) struct ChangedObjects(BTreeSet<String>);

/// Returns one form for all spellings of a name. A quote within a quoted name is doubled.
fn normalized(name: &str) -> String {
    name.to_ascii_lowercase().replace(['"', '\'', '`'], "")
}

/// False for a statement that keeps all rows and keys: a query, a new index, or a new column
/// without a reference.
pub(super) fn may_break(statement: &str) -> bool {
    let tokens = tokens(statement);
    let has = |words: &str, within: usize| tokens.iter().take(within).any(|token| token.is(words));
    match (Verb::of(statement), &tokens[..]) {
        (Verb::Create, [_, kind, ..]) => !kind.is("INDEX UNIQUE"),
        (Verb::Alter, _) => !has("ADD", 6) || has("REFERENCES", usize::MAX),
        _ => !sql::is_read_only(statement),
    }
}

impl ChangedObjects {
    pub(super) fn by(text: &str) -> ChangedObjects {
        let mut changed = ChangedObjects::default();
        changed.add(text);
        changed
    }

    fn add(&mut self, text: &str) {
        for piece in sql::pieces(text).filter(|piece| may_break(piece.text)) {
            let mut tokens = tokens(piece.text);
            // A new table or view changes only its own name.
            let is_trigger = tokens.iter().take(3).any(|token| token.is("TRIGGER"));
            if Verb::of(piece.text) == Verb::Create && !is_trigger {
                tokens = tokens.into_iter().take_while(|token| !token.is("( AS")).collect();
            }
            let is = |at: Option<usize>, words| {
                at.and_then(|at| tokens.get(at)).is_some_and(|it| it.is(words))
            };
            for (at, token) in tokens.iter().enumerate() {
                let is_only_read = is(at.checked_sub(1), "FROM JOIN REFERENCES")
                    && !is(at.checked_sub(2), "DELETE");
                // A name before a dot is that of a schema, or belongs to a column.
                if !is_only_read && !is(Some(at + 1), ".") {
                    self.0.insert(normalized(token.text));
                }
            }
        }
    }

    fn has(&self, name: &str) -> bool {
        self.0.contains(&normalized(name))
    }

    /// Returns the child tables, in lower case, whose rows and parent rows the SQL cannot change.
    pub(super) async fn unaffected_children(
        mut self,
        tx: &mut dyn Tx,
    ) -> Result<BTreeSet<String>, DatabaseError> {
        // With `writable_schema`, a text can change each definition.
        if self.has("writable_schema") {
            return Ok(BTreeSet::new());
        }
        let query = "SELECT t.name, k.\"table\", k.on_delete, k.on_update \
                     FROM sqlite_master t, pragma_foreign_key_list(t.name) k \
                     WHERE t.type = 'table' AND t.sql LIKE '%REFERENCES%'";
        let keys = rows::<(String, String, String, String)>(tx, query, params![]).await?;
        let query = "SELECT name, tbl_name, CASE type WHEN 'trigger' THEN sql END \
                     FROM (SELECT * FROM sqlite_master UNION ALL SELECT * FROM sqlite_temp_master) \
                     WHERE type IN ('index', 'trigger') \
                     UNION ALL SELECT v.name, t.name, NULL \
                     FROM sqlite_master v CROSS JOIN sqlite_master t \
                     WHERE v.sql LIKE 'CREATE VIRTUAL%' \
                     AND instr(lower(t.name), lower(v.name) || '_') = 1";
        let mut objects = rows::<(String, String, Option<String>)>(tx, query, params![]).await?;

        // A change spreads from an index to its table, from a virtual table to its shadow tables,
        // and through triggers and foreign key actions.
        let mut known = 0;
        while known < self.0.len() {
            known = self.0.len();
            for (name, table, trigger) in &mut objects {
                if self.has(name) {
                    self.0.insert(normalized(table));
                }
                if let Some(sql) = trigger.take_if(|_| self.has(table)) {
                    self.add(&sql);
                }
            }
            for (child, parent, on_delete, on_update) in &keys {
                let is_passive = |action: &str| ["NO ACTION", "RESTRICT"].contains(&action);
                if self.has(parent) && !(is_passive(on_delete) && is_passive(on_update)) {
                    self.0.insert(normalized(child));
                }
            }
        }

        let mut spared: BTreeSet<String> =
            keys.iter().map(|(child, ..)| child.to_ascii_lowercase()).collect();
        for (child, parent, ..) in &keys {
            if self.has(child) || self.has(parent) {
                spared.remove(&child.to_ascii_lowercase());
            }
        }
        Ok(spared)
    }
}

#[cfg(all(test, feature = "local"))]
mod tests {
    use super::*;
    use crate::{Database as _, Local};

    const SCHEMA: &str = "CREATE TABLE shop(id INTEGER PRIMARY KEY, code);
        CREATE UNIQUE INDEX shop_code ON shop(code);
        CREATE TABLE item(id INTEGER PRIMARY KEY, shop REFERENCES shop ON DELETE CASCADE);
        CREATE TABLE sale(id INTEGER PRIMARY KEY, item REFERENCES item);
        CREATE TABLE \"a\"\"b\"(sale REFERENCES sale);
        CREATE TABLE log(n);
        CREATE VIEW recent AS SELECT * FROM log;
        CREATE TRIGGER tidy INSTEAD OF DELETE ON recent BEGIN DELETE FROM sale; END;
        CREATE VIRTUAL TABLE page USING fts5(body);
        CREATE TABLE link(page REFERENCES page_content);
        CREATE TABLE note(n);
        CREATE TEMP TRIGGER noted AFTER INSERT ON note BEGIN DELETE FROM recent; END;";

    #[tokio::test]
    async fn only_the_children_that_a_text_can_reach_are_checked() {
        let database = Local::in_memory().unwrap();
        let mut tx = database.begin().await.unwrap();
        for piece in sql::pieces(SCHEMA) {
            tx.execute(piece.text, params![]).await.unwrap();
        }
        for (text, checked) in [
            ("CREATE TABLE other(item REFERENCES item)", ""),
            ("ALTER TABLE item ADD COLUMN price; CREATE INDEX i ON sale(item)", ""),
            ("INSERT INTO log SELECT sale.id FROM sale JOIN item; SELECT 1 FROM log, shop", ""),
            ("ALTER TABLE main.sale ADD shop_id REFERENCES shop DEFAULT 7", "a\"b sale"),
            ("UPDATE OR REPLACE [A\"B] SET rowid = 7", "a\"b"),
            ("WITH old AS (SELECT 1) DELETE FROM main.\"a\"\"b\"", "a\"b"),
            ("ALTER TABLE item RENAME TO thing", "item sale"),
            ("DELETE FROM shop", "item sale"),
            ("DROP INDEX shop_code", "item sale"),
            ("DELETE FROM recent", "a\"b sale"),
            ("INSERT INTO note VALUES(1)", "a\"b sale"),
            ("CREATE TRIGGER t AFTER INSERT ON log BEGIN DELETE FROM item; END", "item sale"),
            ("PRAGMA writable_schema = ON", "a\"b item link sale"),
            ("DELETE FROM page", "link"),
        ] {
            let spared = ChangedObjects::by(text).unaffected_children(&mut *tx).await.unwrap();
            let all = ["a\"b", "item", "link", "sale"].into_iter();
            let found: Vec<&str> = all.filter(|child| !spared.contains(*child)).collect();
            assert_eq!(found.join(" "), checked, "{text}");
        }
    }
}
