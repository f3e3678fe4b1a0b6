//! The tables that a user has created since an unused `PRAGMA foreign_keys = OFF`. Each may be the
//! copy in a table rebuild (create, fill, drop, rename), until it is renamed.
//!
//! A name is stored before its table is created. Only the database says whether the table exists,
//! so a failed statement or a rollback needs no care.
//!
//! *Invariant*: a user has at most [`NEW_TABLES_MAX`] rows for each database.

use super::{ForeignKeysOff, OFF_VALID_FOR};
use crate::member::rows::params;
use crate::member::{Failure, tables};
use crate::sqlite::BatchStatement;
use crate::sqlite::connection::foreign_keys::NameHash;
use quire_client::wire::Text;

/// A rebuild's copy is among the newest tables, so the older ones are forgotten.
pub(crate) const NEW_TABLES_MAX: usize = 1024;

/// The value of the column `session` once a write has used the OFF. The numbers of real sessions
/// are odd.
pub(super) const OF_USED_OFF: i64 = 2;

pub(super) const EXPIRE: &str = "DELETE FROM foreign_keys_new_tables WHERE expires <= ?1";

// In these statements, ?1 is the database and ?2 the user.
pub(super) const REMOVE_OWN: &str =
    "DELETE FROM foreign_keys_new_tables WHERE database = ?1 AND user = ?2 AND session = ?3";
const READ: &str =
    "SELECT name FROM foreign_keys_new_tables WHERE database = ?1 AND user = ?2 AND expires > ?3";
const REMOVE: &str =
    "DELETE FROM foreign_keys_new_tables WHERE database = ?1 AND user = ?2 AND name = ?3";
const KEEP: &str = "UPDATE foreign_keys_new_tables SET session = ?4 \
    WHERE database = ?1 AND user = ?2 AND session = ?3";
const ADD: &str = "REPLACE INTO foreign_keys_new_tables \
    SELECT ?1, ?2, value, ?3, ?4 FROM json_each(?5)";
const TRIM: &str = "DELETE FROM foreign_keys_new_tables WHERE rowid IN (\
    SELECT rowid FROM foreign_keys_new_tables WHERE database = ?1 AND user = ?2 \
    ORDER BY rowid DESC LIMIT -1 OFFSET ?3)";

impl ForeignKeysOff<'_> {
    /// True if a table that was created since an unused OFF exists, and was not renamed.
    pub(crate) async fn has_new_table(&self) -> Result<bool, Failure> {
        let names = self.new_names().await?;
        Ok(!names.is_empty() && self.has_any_table(&names).await?)
    }

    /// Returns the stored names, whether or not their tables exist.
    pub(crate) async fn new_names(&self) -> Result<Vec<NameHash>, Failure> {
        let params =
            params![self.database_id(), self.user, self.unix_time_after(std::time::Duration::ZERO)];
        let names: Vec<i64> = tables::read(self.member, READ, params).await?;
        Ok(names.into_iter().map(NameHash).collect())
    }

    /// True if the committed schema has one of these tables.
    pub(crate) async fn has_any_table(&self, names: &[NameHash]) -> Result<bool, Failure> {
        const TABLES: &str = "SELECT name FROM sqlite_schema WHERE type = 'table'";
        let existing: Vec<Text> =
            self.member.databases.read_rows(self.database.clone(), TABLES, Vec::new()).await?;
        Ok(existing.iter().any(|name| names.contains(&NameHash::of(name.as_bytes()))))
    }

    /// Stores a name. If the creating `session` has sent the OFF, both are deleted together.
    pub(crate) async fn add_name(
        &self,
        name: NameHash,
        session: Option<i64>,
    ) -> Result<(), Failure> {
        self.write(self.addition_of(&[name], session.unwrap_or(0))).await
    }

    pub(crate) async fn remove_name(&self, name: NameHash) -> Result<(), Failure> {
        self.write(vec![self.statement(REMOVE, &[name.0])]).await
    }

    /// Returns statements that let `names`, and those stored for `session`, outlast its OFF.
    pub(super) fn retain_statements(
        &self,
        names: &[NameHash],
        session: Option<i64>,
    ) -> Vec<BatchStatement> {
        let mut statements =
            Vec::from_iter(session.map(|it| self.statement(KEEP, &[it, OF_USED_OFF])));
        if !names.is_empty() {
            statements.extend(self.addition_of(names, OF_USED_OFF));
        }
        statements
    }

    pub(super) fn addition_of(&self, names: &[NameHash], session: i64) -> Vec<BatchStatement> {
        let list: serde_json::Value = names.iter().map(|name| name.0).collect();
        let mut add = self.statement(ADD, &[session, self.unix_time_after(OFF_VALID_FOR)]);
        add.params.push(list.to_string().into());
        vec![add, self.statement(TRIM, &[NEW_TABLES_MAX as i64])]
    }
}

#[cfg(test)]
mod tests {
    use super::tables::tests::{open_sample, query};
    use super::*;

    /// A later leader must find the name that an earlier one has stored, in any case of letters.
    #[test]
    fn the_stored_sample_has_the_hash_of_its_name() {
        let connection = open_sample("foreign-keys-off-2.sql", &[tables::FOREIGN_KEYS_NEW_TABLES]);
        let name = NameHash::of(b"New_Author");
        let names = |user: &str| query::<i64>(&connection, READ, params![7_u64, user, 0_i64]);
        assert_eq!(["deploy", "web"].map(names), [vec![name.0], vec![]]);
        assert_eq!(connection.execute(REMOVE, (7, "deploy", name.0)), Ok(1));
    }
}
