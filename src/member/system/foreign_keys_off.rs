//! Stores each `PRAGMA foreign_keys = OFF` on which a client over HTTP may still rely, although its
//! next statement gets another session. The rows are in `_quire`, so each leader has them.
//!
//! An OFF or ON is *unused* if no write has followed it in its session, as when it is a request of
//! its own. A *rebuild* changes a table in SQLite's way: OFF, create a copy, fill it, drop the
//! table, rename the copy, ON.
//!
//! *Invariant*: a row is valid for at most [`OFF_VALID_FOR`]. Beyond [`OWN_ROWS_MAX`] rows, a user
//! has at most three more for each database.

mod new_tables;

use std::sync::Arc;
use std::time::Duration;

use super::tables::{self, FOREIGN_KEYS_NEW_TABLES, FOREIGN_KEYS_OFF, statement};
use crate::member::database::{Database, ForeignKeysRow};
use crate::member::rows::params;
use crate::member::{Failure, Member};
use crate::sqlite::connection::foreign_keys::NameHash;
use crate::sqlite::{BatchStatement, Value};
use quire_base::{DatabaseId, DatabaseName};

pub(crate) use new_tables::NEW_TABLES_MAX;

/// How long a client may rely on an OFF.
const OFF_VALID_FOR: Duration = Duration::from_secs(600);

/// A row for [`OffScope::Drops`] is written again only after this time. Some programs begin each
/// request with an OFF.
const RENEW_AFTER: Duration = Duration::from_secs(60);

/// Limit of the rows that belong to one session each. Later sessions share a row, which only its
/// expiry or an unused ON removes.
const OWN_ROWS_MAX: i64 = 1024;

const READ: &str = "SELECT database, user, only_drops, expires FROM foreign_keys_off";
const EXPIRE: &str = "DELETE FROM foreign_keys_off WHERE expires <= ?1";

// In these statements, ?1 is the database and ?2 the user.
const ADD_UNUSED: &str = "REPLACE INTO foreign_keys_off \
    SELECT ?1, ?2, 0, iif(count(*) < ?5, ?3, 0), ?4 FROM foreign_keys_off";
const ADD_USED: &str = "REPLACE INTO foreign_keys_off VALUES(?1, ?2, 1, 0, ?3)";
const REMOVE_OWN: &str =
    "DELETE FROM foreign_keys_off WHERE database = ?1 AND user = ?2 AND session = ?3";
const REMOVE_ALL: &str =
    "DELETE FROM foreign_keys_off WHERE database = ?1 AND user = ?2 AND only_drops = ?3";
const KEEP_FOR_REBUILD: &str = "UPDATE OR REPLACE foreign_keys_off SET only_drops = 2 \
    WHERE database = ?1 AND user = ?2 AND only_drops = 0";

/// The statements for which a client may believe that foreign keys are off. A later variant has a
/// wider scope, which includes the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OffScope {
    /// A write has used the OFF. So it can still be meant only for the DROP TABLE of a rebuild.
    Drops,
    /// An unused ON has followed an unused OFF in the middle of a rebuild. The ON may be that of
    /// another program with the same user, so the OFF still holds for DROP TABLE.
    Rebuild,
    /// No write has used the OFF, so it was meant for all later writes.
    Writes,
}

impl OffScope {
    const WIDEST_FIRST: [OffScope; 3] = [OffScope::Writes, OffScope::Rebuild, OffScope::Drops];

    /// Returns the value of the column `only_drops`.
    fn code(self) -> i64 {
        match self {
            OffScope::Writes => 0,
            OffScope::Drops => 1,
            OffScope::Rebuild => 2,
        }
    }
}

/// The rows of one user and one database. Only the leader may change them.
pub(crate) struct ForeignKeysOff<'a> {
    pub member: &'a Arc<Member>,
    pub database: &'a Arc<Database>,
    pub user: &'a str,
}

/// Returns the rows of all users, or `None` if there is none. Reads them only after a change.
async fn rows(member: &Member) -> Result<Option<Arc<[ForeignKeysRow]>>, Failure> {
    let Some(system) = member.find_database(&DatabaseName::system()) else { return Ok(None) };

    // The version is taken first, so the rows are at least as new.
    let version = system.store().applied().version;
    let cached = system.foreign_keys_off.lock().clone();
    let rows = match cached {
        Some((cached_version, rows)) if cached_version == version => rows,
        _ => {
            let read = tables::read::<ForeignKeysRow>(member, READ, Vec::new());
            let rows: Arc<[_]> = Box::pin(read).await?.into();
            *system.foreign_keys_off.lock() = Some((version, rows.clone()));
            rows
        }
    };
    Ok(Some(rows).filter(|rows| !rows.is_empty()))
}

impl ForeignKeysOff<'_> {
    /// Returns the statements for which this user may believe that foreign keys are off, or `None`
    /// if no OFF is stored. If the user has several rows, the widest scope counts. For example,
    /// with a used and an unused OFF it is all writes.
    pub(crate) async fn scope(&self) -> Result<Option<OffScope>, Failure> {
        let Some(rows) = rows(self.member).await? else { return Ok(None) };
        Ok(OffScope::WIDEST_FIRST
            .into_iter()
            .find(|scope| self.lasts(&rows, *scope, Duration::ZERO)))
    }

    /// Stores an OFF that no write has used, and the tables that its session has `created` since.
    /// `session` is a random number other than 0.
    pub(crate) async fn add_unused(
        &self,
        session: i64,
        created: &[NameHash],
    ) -> Result<(), Failure> {
        let values = [session, self.unix_time_after(OFF_VALID_FOR), OWN_ROWS_MAX];
        let mut statements = self.addition_of(created, session);
        statements.push(self.statement(ADD_UNUSED, &values));
        self.write(statements).await
    }

    /// Stores an OFF that a write has used, in place of the row of `session`. With `created`, the
    /// tables that the session has created still count as possible copies of a rebuild.
    pub(crate) async fn add_used(
        &self,
        session: Option<i64>,
        created: Option<&[NameHash]>,
    ) -> Result<(), Failure> {
        let mut statements =
            created.map(|it| self.retain_statements(it, session)).unwrap_or_default();
        statements.extend(self.removal_of(session));
        if !self.has(OffScope::Drops, OFF_VALID_FOR.saturating_sub(RENEW_AFTER)).await? {
            statements.push(self.statement(ADD_USED, &[self.unix_time_after(OFF_VALID_FOR)]));
        }
        self.write(statements).await
    }

    /// Removes the row of `session`, and each OFF that a write has used.
    pub(crate) async fn end_used(&self, session: Option<i64>) -> Result<(), Failure> {
        let mut statements = self.removal_of(session);
        if self.has(OffScope::Drops, Duration::ZERO).await? {
            statements.push(self.statement(REMOVE_ALL, &[OffScope::Drops.code()]));
            statements.push(self.statement(new_tables::REMOVE_OWN, &[new_tables::OF_USED_OFF]));
        }
        self.write(statements).await
    }

    /// Removes the row of `session`, and ends each unused OFF. During a rebuild, such an OFF still
    /// holds for DROP TABLE.
    pub(crate) async fn end_unused(&self, session: Option<i64>) -> Result<(), Failure> {
        let mut statements = self.removal_of(session);
        let scope = self.scope().await?;
        if scope >= Some(OffScope::Rebuild) && !self.has_new_table().await? {
            for ended in [OffScope::Writes, OffScope::Rebuild] {
                statements.push(self.statement(REMOVE_ALL, &[ended.code()]));
            }
        } else if scope == Some(OffScope::Writes) {
            statements.push(self.statement(KEEP_FOR_REBUILD, &[]));
        }
        self.write(statements).await
    }

    fn removal_of(&self, session: Option<i64>) -> Vec<BatchStatement> {
        let Some(session) = session else { return Vec::new() };
        [REMOVE_OWN, new_tables::REMOVE_OWN].map(|sql| self.statement(sql, &[session])).into()
    }

    fn database_id(&self) -> DatabaseId {
        self.database.store().id()
    }

    async fn has(&self, scope: OffScope, longer_than: Duration) -> Result<bool, Failure> {
        Ok(rows(self.member).await?.is_some_and(|rows| self.lasts(&rows, scope, longer_than)))
    }

    /// True if one of the user's rows has this scope, and lasts longer than this time.
    fn lasts(&self, rows: &[ForeignKeysRow], scope: OffScope, longer_than: Duration) -> bool {
        let time = self.unix_time_after(longer_than);
        rows.iter().any(|row| scope_of(row, self.database_id(), self.user, time) == Some(scope))
    }

    /// Returns the seconds since 1970 after `wait`.
    fn unix_time_after(&self, wait: Duration) -> i64 {
        self.member.env().clock.unix().saturating_add(wait).as_secs().cast_signed()
    }

    fn statement(&self, sql: &str, values: &[i64]) -> BatchStatement {
        let mut params = params![self.database_id(), self.user];
        params.extend(values.iter().copied().map(Value::Integer));
        statement(sql, params)
    }

    /// Runs the statements as one transaction, which also removes the rows that have expired.
    async fn write(&self, statements: Vec<BatchStatement>) -> Result<(), Failure> {
        if statements.is_empty() {
            return Ok(());
        }
        let now = self.unix_time_after(Duration::ZERO);
        let mut batch =
            vec![statement(EXPIRE, params![now]), statement(new_tables::EXPIRE, params![now])];
        batch.extend(statements);
        tables::write(self.member, &[FOREIGN_KEYS_OFF, FOREIGN_KEYS_NEW_TABLES], batch).await
    }
}

/// Returns the scope of a row of [`READ`], if it is this user's and has not expired at `time`, in
/// seconds since 1970.
fn scope_of(row: &ForeignKeysRow, database: DatabaseId, user: &str, time: i64) -> Option<OffScope> {
    let (its_database, its_user, only_drops, expires) = row;
    let is_own = *its_database == database && its_user.as_str() == Some(user);
    if !is_own || *expires <= time {
        return None;
    }
    OffScope::WIDEST_FIRST.into_iter().find(|scope| scope.code() == *only_drops)
}

#[cfg(test)]
mod tests {
    use super::tables::tests::{open_sample, query};
    use super::*;

    /// When the sample's rows were written.
    const WRITTEN: i64 = 1_798_635_000;

    fn scopes(connection: &rusqlite::Connection, user: &str, time: i64) -> Vec<OffScope> {
        let rows: Vec<ForeignKeysRow> = query(connection, READ, Vec::new());
        rows.iter().filter_map(|row| scope_of(row, 7, user, time)).collect()
    }

    /// A leader finds the rows that a leader of 0.16 has stored. They count for ten minutes, and
    /// only for their user and database.
    #[test]
    fn the_stored_sample_counts_until_it_expires() {
        let connection = open_sample("foreign-keys-off-1.sql", &[FOREIGN_KEYS_OFF]);
        let end = WRITTEN + OFF_VALID_FOR.as_secs().cast_signed();

        assert_eq!(scopes(&connection, "deploy", end - 1), [OffScope::Writes]);
        assert_eq!(scopes(&connection, "", end - 1), [OffScope::Drops]);
        assert_eq!(scopes(&connection, "web", end - 1), []);
        assert_eq!(scopes(&connection, "deploy", end), []);

        assert_eq!(connection.execute(EXPIRE, [end - 1]), Ok(0));
        assert_eq!(connection.execute(EXPIRE, [end]), Ok(3));
    }

    /// A leader finds the rebuild that an earlier leader has stored.
    #[test]
    fn the_second_sample_has_a_rebuild() {
        let connection = open_sample("foreign-keys-off-2.sql", &[FOREIGN_KEYS_OFF]);
        assert_eq!(scopes(&connection, "deploy", WRITTEN), [OffScope::Rebuild]);
    }
}
