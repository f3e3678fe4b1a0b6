//! Keeps the roles and tokens of a dropped database, until an operator restores them.
//!
//! *Invariant*: a row here gives no right. It is restored only for a database with the name and
//! *lineage* (the identity that restores preserve) of the dropped one, only once, and never for a
//! user who was removed since.

use super::Access;
use crate::member::Failure;
use crate::member::rows::params;
use crate::member::tables::{self, DROPPED_GRANTS, statement};
use crate::sqlite::BatchStatement;

/// Beyond this many rows, the oldest are deleted.
const ROWS_MAX: i64 = 10_000;

/// The parameters of these statements are the database's name and its lineage.
const FORGET: &str = "DELETE FROM dropped_grants WHERE database = ?1 AND lineage = ?2";
const SET_ASIDE: &str = "INSERT INTO dropped_grants \
    SELECT NULL, ?2, ?1, user, role, NULL, NULL, NULL FROM grants WHERE database = ?1 UNION ALL \
    SELECT NULL, ?2, ?1, user, role, id, hash, expires FROM tokens WHERE database = ?1";
const BRING_BACK: [&str; 3] = [
    "INSERT OR IGNORE INTO grants SELECT user, ?1, role FROM dropped_grants WHERE database = ?1 \
     AND lineage = ?2 AND token IS NULL AND user IN (SELECT name FROM users)",
    "INSERT OR IGNORE INTO tokens SELECT token, hash, user, ?1, role, expires FROM dropped_grants \
     WHERE database = ?1 AND lineage = ?2 AND token NOTNULL AND user IN (SELECT name FROM users)",
    FORGET,
];

/// Returns the statements that keep a later user with this name from getting the rights of this
/// one.
pub(super) fn forget_user(name: &str) -> [BatchStatement; 2] {
    [
        statement(&DROPPED_GRANTS.create_sql(), Vec::new()),
        statement("DELETE FROM dropped_grants WHERE user = ?", params![name]),
    ]
}

impl Access {
    /// Removes the roles and tokens of a database that is about to be dropped. So a later database
    /// with its name belongs to no user.
    pub(crate) async fn set_grants_aside(&self, name: &str, lineage: &str) -> Result<(), Failure> {
        if self.rules().tables().users.is_empty() {
            return Ok(());
        }
        self.change(|rules| {
            let (roles, tokens) = rules.granted_on(name);
            // The rows from an earlier attempt of this drop must stay.
            if roles.is_empty() && tokens.is_empty() {
                return Ok(Vec::new());
            }
            let trim = "DELETE FROM dropped_grants \
                WHERE number <= (SELECT max(number) FROM dropped_grants) - ?";
            Ok(vec![
                statement(&DROPPED_GRANTS.create_sql(), Vec::new()),
                statement(FORGET, params![name, lineage]),
                statement(SET_ASIDE, params![name, lineage]),
                statement(trim, params![ROWS_MAX]),
                statement("DELETE FROM grants WHERE database = ?", params![name]),
                statement("DELETE FROM tokens WHERE database = ?", params![name]),
            ])
        })
        .await
    }

    /// Undoes [`Access::set_grants_aside`]. Returns the number of roles and tokens.
    pub(crate) async fn bring_grants_back(
        &self,
        name: &str,
        lineage: &str,
    ) -> Result<usize, Failure> {
        let find = "SELECT token NOTNULL FROM dropped_grants WHERE database = ? AND lineage = ?";
        let rows: Vec<bool> = tables::read(&self.member, find, params![name, lineage]).await?;
        let tokens = rows.iter().filter(|is_token| **is_token).count();
        let roles = rows.len() - tokens;

        self.change(|rules| {
            if rows.is_empty() {
                return Ok(Vec::new());
            }
            self.check_count(rules.tables().grant_count + roles, "roles")?;
            self.check_count(rules.tables().tokens.size() + tokens, "tokens")?;
            Ok(BRING_BACK.map(|sql| statement(sql, params![name, lineage])).into())
        })
        .await?;
        Ok(rows.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_the_stored_sample_only_the_rows_of_one_lineage_come_back() {
        let connection = tables::tests::open_sample("dropped-grants-1.sql", &[DROPPED_GRANTS]);
        let schema = tables::ACCESS.map(tables::Table::create_sql).join(";");
        let user = "INSERT INTO users VALUES('app', NULL)";
        connection.execute_batch(&format!("{schema}; {user}")).unwrap();

        let changed = |sql| connection.execute(sql, ["t_a", "3af0bf3e3249e19a-4"]).unwrap();
        assert_eq!(BRING_BACK.map(changed), [1, 1, 2]);
        assert_eq!(BRING_BACK.map(changed), [0, 0, 0]);
        let token = connection.query_row("SELECT id FROM tokens", [], |row| row.get(0));
        assert_eq!(token, Ok("k3x9a0b1".to_owned()));
    }
}
