//! `PRAGMA foreign_keys` of a client over HTTP or a WebSocket. Such a client often gets a new
//! session for each statement, and does not know it. Its OFF then ends before the writes that it
//! was meant for, and they would delete or change child rows.
//!
//! So the leader stores the OFF, and refuses such cascading writes of the same user. It does not
//! turn foreign keys off for them: other programs with the same token rely on the keys. Only DROP
//! TABLE runs without them, because it is a step in a table's *rebuild*: create a copy, fill it,
//! drop the original, rename.
//!
//! *Invariant*: an OFF that no write has used is stored before its request ends with success.

use std::sync::Arc;

use crate::member::Failure;
use crate::member::database::Database;
use crate::member::foreign_keys_off::{ForeignKeysOff, NEW_TABLES_MAX, OffScope};
use crate::server::client::Client;
use crate::sqlite::connection::foreign_keys::{KeyActions, NameHash, dropped_table};
use crate::sqlite::pragma;
use crate::sqlite::tokens::{is_any, tokens, unquote};
use quire_base::sql::{self, Control, Verb};

/// The last `PRAGMA foreign_keys` of a session's client, and whether a write has used it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum PragmaState {
    #[default]
    Nothing,
    /// An OFF that no write has followed.
    UnusedOff,
    /// An OFF with a write after it, or one that was only meant for a transaction.
    UsedOff,
    /// An ON that ends the session's own OFF.
    ClosingOn,
    /// An ON that no write has followed. It ends the OFF of an earlier session.
    UnusedOn,
    /// An ON for the session's own writes.
    UsedOn,
}

#[derive(Default)]
pub(crate) struct ClientKeys {
    state: PragmaState,
    /// The last state that was stored for the user's other sessions.
    stored: PragmaState,
    /// Number of the session's row among the stored OFFs, while it has one.
    row: Option<i64>,
    /// The tables that were created since the session's own OFF, until that is stored or used.
    created: Vec<NameHash>,
    /// True if the OFF was used in a transaction. Any rebuild has then ended with that transaction.
    is_used_by_transaction: bool,
    /// Set once the open transaction has created a table under a one-shot OFF. No other session
    /// sees that table, so a one-shot ON may end the stored OFF.
    is_rebuilding: bool,
}

/// A CREATE TABLE or RENAME TO, with the hash of the table's new name.
#[derive(Clone, Copy)]
pub(crate) enum TableNaming {
    Create(NameHash),
    CreateIfMissing(NameHash),
    Rename(NameHash),
}

impl TableNaming {
    pub(crate) fn of(sql: &str) -> Option<TableNaming> {
        // The longest head is CREATE TABLE IF NOT EXISTS schema . name.
        const HEAD_TOKENS_MAX: usize = 8;

        let verb = Verb::of(sql);
        if !matches!(verb, Verb::Create | Verb::Alter) {
            return None;
        }
        let words = tokens(sql).filter(|token| *token != ";").take(HEAD_TOKENS_MAX);
        let head: Vec<&str> = words.take_while(|token| !is_any(token, &["(", "AS"])).collect();
        let is = |at: usize, word: &str| head.get(at).is_some_and(|token| is_any(token, &[word]));
        let name = NameHash::of(unquote(head.last()?).as_bytes());
        match verb {
            _ if !is(1, "TABLE") => None,
            Verb::Create if is(2, "IF") => Some(TableNaming::CreateIfMissing(name)),
            Verb::Create => Some(TableNaming::Create(name)),
            _ => {
                let rename_at = head.len().checked_sub(3)?;
                (is(rename_at, "RENAME") && is(rename_at + 1, "TO"))
                    .then_some(TableNaming::Rename(name))
            }
        }
    }
}

/// Returns the narrowest scope of a stored OFF that applies to `sql`. Returns `None` if `sql` can
/// fire no ON DELETE or ON UPDATE action.
fn needed_scope(sql: &str) -> Option<OffScope> {
    match Verb::of(sql) {
        Verb::Other => dropped_table(sql).map(|_| OffScope::Drops),
        verb if verb.counts_changes() && !sql::is_read_only(sql) => Some(OffScope::Writes),
        _ => None,
    }
}

impl ClientKeys {
    /// Updates the state for a statement before it runs. `in_transaction`: the client has begun a
    /// transaction.
    pub(crate) fn track(&mut self, sql: &str, in_transaction: bool) {
        let Some(is_on) = pragma::foreign_keys(sql) else {
            // A dump of empty tables has an OFF and a transaction, but writes no row.
            let ends_script = || {
                in_transaction
                    && self.state == PragmaState::UnusedOff
                    && sql::control(sql) == Some(Control::Commit)
            };
            if self.state != PragmaState::Nothing && (needed_scope(sql).is_some() || ends_script())
            {
                self.is_used_by_transaction |= in_transaction;
                self.mark_used();
            }
            return;
        };
        if self.state != PragmaState::UnusedOff {
            self.created.clear();
        }
        self.state = match (is_on, self.state) {
            (true, PragmaState::UnusedOff | PragmaState::UsedOff | PragmaState::ClosingOn) => {
                PragmaState::ClosingOn
            }
            (true, _) => PragmaState::UnusedOn,
            (false, _) => PragmaState::UnusedOff,
        };
        // In SQLite, the PRAGMA would not hold after the transaction either.
        self.is_used_by_transaction = in_transaction;
        if in_transaction {
            self.mark_used();
        }
    }

    pub(crate) fn end_transaction(&mut self) {
        self.is_rebuilding = false;
    }

    /// True once the client has said ON or OFF.
    pub(crate) fn has_sent_pragma(&self) -> bool {
        self.state != PragmaState::Nothing
    }

    /// True if the last ON or OFF is unused, so it is meant for the client's later sessions.
    pub(crate) fn is_one_shot(&self) -> bool {
        matches!(self.state, PragmaState::UnusedOff | PragmaState::UnusedOn)
    }

    pub(crate) fn mark_used(&mut self) {
        self.state = match self.state {
            PragmaState::UnusedOff => PragmaState::UsedOff,
            PragmaState::UnusedOn => PragmaState::UsedOn,
            other => other,
        };
    }

    /// Decides from the user's stored OFF what happens to the foreign key actions that `sql` fires.
    pub(crate) async fn actions(
        &self,
        client: &Client,
        database: &Arc<Database>,
        sql: &str,
    ) -> Result<KeyActions, Failure> {
        let Some(needed_scope) = needed_scope(sql) else { return Ok(KeyActions::AsSet) };
        if matches!(
            self.state,
            PragmaState::ClosingOn | PragmaState::UnusedOn | PragmaState::UsedOn
        ) {
            return Ok(KeyActions::AsSet);
        }

        let rules = client.context.access.rules();
        let stored = ForeignKeysOff {
            member: client.member(),
            database,
            user: rules.user_of(&client.caller),
        };
        let scope = stored.scope().await?;
        if needed_scope == OffScope::Drops {
            if scope == Some(OffScope::Writes) {
                return Ok(KeyActions::Skipped);
            }
            // Another program may have sent a one-shot ON, so a begun rebuild still skips actions.
            if scope == Some(OffScope::Rebuild)
                || self.is_rebuilding
                || Box::pin(stored.has_new_table()).await?
            {
                return Ok(KeyActions::SkippedForCopy(Box::pin(stored.new_names()).await?.into()));
            }
            // This OFF may have ended with its transaction, and is not stored yet.
            if self.state == PragmaState::UsedOff {
                return Ok(KeyActions::Refused);
            }
        }
        Ok(if scope >= Some(needed_scope) { KeyActions::Refused } else { KeyActions::AsSet })
    }

    /// Before a table is created or renamed, stores whether it is new since a one-shot OFF. Such a
    /// table may be the copy in a rebuild.
    pub(crate) async fn record_naming(
        &mut self,
        client: &Client,
        database: &Arc<Database>,
        naming: TableNaming,
        in_transaction: bool,
    ) -> Result<(), Failure> {
        let rules = client.context.access.rules();
        let stored = ForeignKeysOff {
            member: client.member(),
            database,
            user: rules.user_of(&client.caller),
        };
        // If the stored OFFs cannot be read, a DROP TABLE that fires an action is refused anyway.
        let Ok(scope) = stored.scope().await else { return Ok(()) };
        let Ok(new_names) = stored.new_names().await else { return Ok(()) };

        let (TableNaming::Create(name)
        | TableNaming::CreateIfMissing(name)
        | TableNaming::Rename(name)) = naming;
        let creates = !matches!(naming, TableNaming::Rename(_));
        let is_off = scope >= Some(OffScope::Rebuild) || self.is_rebuilding;
        let may_be_off = is_off || self.state == PragmaState::UnusedOff;
        let is_relevant = creates && may_be_off || new_names.contains(&name);
        // A statement does nothing if the name is taken. But a transaction may have freed the name.
        let may_have_freed = is_off && in_transaction && matches!(naming, TableNaming::Create(_));
        if !is_relevant || !may_have_freed && stored.has_any_table(&[name]).await? {
            return Ok(());
        }

        if creates && is_off {
            self.is_rebuilding = true;
            return stored.add_name(name, self.row).await;
        }
        if creates && may_be_off && self.created.len() < NEW_TABLES_MAX {
            self.created.push(name);
        }
        // The stored name was that of an earlier table.
        if new_names.contains(&name) { stored.remove_name(name).await } else { Ok(()) }
    }

    /// Stores the client's last ON or OFF for the user's other sessions. Fails only if that cannot
    /// be stored, and later sessions would rely on it.
    pub(crate) async fn store(
        &mut self,
        client: &Client,
        database: &Arc<Database>,
    ) -> Result<(), Failure> {
        if self.state == self.stored {
            return Ok(());
        }
        let changed = Box::pin(self.change_rows(client, database)).await;
        match changed {
            Ok(()) => self.stored = self.state,
            Err(failure) if self.is_one_shot() => return Err(failure),
            // The PRAGMA has had its effect, so the request has not failed.
            Err(failure) => {
                tracing::debug!(target: "quire::server::http::foreign_keys", %failure, "cannot store a PRAGMA foreign_keys")
            }
        }
        Ok(())
    }

    async fn change_rows(
        &mut self,
        client: &Client,
        database: &Arc<Database>,
    ) -> Result<(), Failure> {
        let rules = client.context.access.rules();
        let stored = ForeignKeysOff {
            member: client.member(),
            database,
            user: rules.user_of(&client.caller),
        };
        match self.state {
            PragmaState::UnusedOff => {
                let random = || client.member().env().random.next_u64().cast_signed() | 1;
                let row = *self.row.get_or_insert_with(random);
                return stored.add_unused(row, &self.created).await;
            }
            PragmaState::UsedOff if self.is_used_by_transaction => {
                stored.add_used(self.row, None).await?
            }
            // The write may have filled the copy of a table, whose DROP gets another session.
            PragmaState::UsedOff => stored.add_used(self.row, Some(&self.created)).await?,
            // The unused OFF of another session stays: its program may still rely on it.
            PragmaState::ClosingOn => stored.end_used(self.row).await?,
            PragmaState::UnusedOn => stored.end_unused(self.row).await?,
            PragmaState::Nothing | PragmaState::UsedOn => return Ok(()),
        }
        self.row = None;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_write_uses_the_setting() {
        for (script, expected) in [
            ("OFF; SELECT 1; CREATE TABLE t(a); DROP INDEX i", PragmaState::UnusedOff),
            ("OFF; WITH a AS (SELECT 1) SELECT * FROM a", PragmaState::UnusedOff),
            ("OFF; DELETE FROM t; OFF", PragmaState::UnusedOff),
            ("OFF; DROP TABLE t", PragmaState::UsedOff),
            ("OFF; REPLACE INTO t VALUES(1); ON; ON", PragmaState::ClosingOn),
            ("DELETE FROM t; ON", PragmaState::UnusedOn),
            ("ON; DELETE FROM t", PragmaState::UsedOn),
        ] {
            let mut keys = ClientKeys::default();
            for sql in script.split("; ") {
                match sql {
                    "ON" | "OFF" => keys.track(&format!("PRAGMA foreign_keys = {sql}"), false),
                    _ => keys.track(sql, false),
                }
            }
            assert_eq!(keys.state, expected, "{script}");
        }
    }
}
