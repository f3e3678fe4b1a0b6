//! `PRAGMA foreign_keys` of a client over HTTP or a WebSocket. Such a client often gets a new
//! session for each statement, and does not know it. Its OFF then ends before the writes that it
//! was meant for, and they would delete or change child rows.
//!
//! So the leader stores the OFF, and refuses those writes of the same user. It does not turn foreign
//! keys off for them: other programs with the same token rely on the keys.
//!
//! *Invariant*: an OFF that no write has used is stored before its request ends with success.

use crate::member::Failure;
use crate::member::keys_off::{self, Doubt, KeysOff};
use crate::server::client::Client;
use crate::sqlite::connection::foreign_keys::dropped_table;
use crate::sqlite::pragma;
use quire_base::DatabaseId;
use quire_base::sql::{self, Control, Verb};

use super::problem::Problem;

/// The last thing that a session's client has said about foreign keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Said {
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
pub(super) struct ClientKeys {
    said: Said,
    /// The state that other sessions know.
    stored: Said,
    /// Number of the session's row, while it has one.
    row: Option<i64>,
}

/// Returns the smallest doubt that concerns `sql`, or `None` if it can fire no action.
fn concerned_by(sql: &str) -> Option<Doubt> {
    match Verb::of(sql) {
        Verb::Other => dropped_table(sql).map(|_| Doubt::Drops),
        verb if verb.counts_changes() && !sql::is_read_only(sql) => Some(Doubt::Writes),
        _ => None,
    }
}

impl ClientKeys {
    /// Notes a statement before it runs. `in_transaction`: the client has begun a transaction.
    pub(super) fn follow(&mut self, sql: &str, in_transaction: bool) {
        let setting = pragma::setting(sql).filter(|it| it.name() == pragma::FOREIGN_KEYS);
        let Some(setting) = setting else {
            // A dump of empty tables has an OFF and a transaction, but writes no row.
            let ends_script = || {
                in_transaction
                    && self.said == Said::UnusedOff
                    && sql::control(sql) == Some(Control::Commit)
            };
            if self.said != Said::Nothing && (concerned_by(sql).is_some() || ends_script()) {
                self.note_use();
            }
            return;
        };
        self.said = match (setting.is_on, self.said) {
            (true, Said::UnusedOff | Said::UsedOff | Said::ClosingOn) => Said::ClosingOn,
            (true, _) => Said::UnusedOn,
            (false, _) => Said::UnusedOff,
        };
        // In SQLite, the PRAGMA would not hold after the transaction either.
        if in_transaction {
            self.note_use();
        }
    }

    /// True once the client has said ON or OFF.
    pub(super) fn has_spoken(&self) -> bool {
        self.said != Said::Nothing
    }

    /// True if the client's last ON or OFF is meant for its later sessions.
    pub(super) fn is_lone(&self) -> bool {
        matches!(self.said, Said::UnusedOff | Said::UnusedOn)
    }

    pub(super) fn note_use(&mut self) {
        self.said = match self.said {
            Said::UnusedOff => Said::UsedOff,
            Said::UnusedOn => Said::UsedOn,
            other => other,
        };
    }

    /// True if the client may believe that foreign keys are off for `sql`.
    pub(super) async fn doubts(
        &self,
        client: &Client,
        database: DatabaseId,
        sql: &str,
    ) -> Result<bool, Failure> {
        let Some(concerned_by) = concerned_by(sql) else { return Ok(false) };
        match self.said {
            Said::ClosingOn | Said::UnusedOn | Said::UsedOn => return Ok(false),
            // This OFF may have ended with its transaction, and is not stored yet.
            Said::UsedOff if concerned_by == Doubt::Drops => return Ok(true),
            _ => {}
        }

        let Some(rows) = keys_off::rows(client.member()).await? else { return Ok(false) };
        let rules = client.context.access.rules();
        let stored =
            KeysOff { member: client.member(), database, user: rules.user_of(&client.caller) };
        Ok(stored.doubt(&rows) >= Some(concerned_by))
    }

    /// Tells the user's other sessions what the client has said.
    pub(super) async fn store(
        &mut self,
        client: &Client,
        database: DatabaseId,
    ) -> Result<(), Problem> {
        if self.said == self.stored {
            return Ok(());
        }
        let changed = Box::pin(self.change_rows(client, database)).await;
        match changed {
            Ok(()) => self.stored = self.said,
            // The statements before this PRAGMA may have committed.
            Err(failure) if matches!(self.said, Said::UnusedOff | Said::UnusedOn) => {
                let why = format!("its PRAGMA foreign_keys was not stored ({failure})");
                return Err(Problem::unknown(why));
            }
            // The PRAGMA has had its effect, so the request has not failed.
            Err(failure) => tracing::debug!(%failure, "cannot store a PRAGMA foreign_keys"),
        }
        Ok(())
    }

    async fn change_rows(&mut self, client: &Client, database: DatabaseId) -> Result<(), Failure> {
        let rules = client.context.access.rules();
        let stored =
            KeysOff { member: client.member(), database, user: rules.user_of(&client.caller) };
        match self.said {
            Said::UnusedOff => {
                let random = || client.member().env().random.next_u64().cast_signed() | 1;
                let row = *self.row.get_or_insert_with(random);
                return stored.add_unused(row).await;
            }
            Said::UsedOff => stored.add_used(self.row).await?,
            // The unused OFF of another session stays: its program may still rely on it.
            Said::ClosingOn => stored.remove(self.row, Doubt::Drops).await?,
            Said::UnusedOn => stored.remove(self.row, Doubt::Writes).await?,
            Said::Nothing | Said::UsedOn => return Ok(()),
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
            ("OFF; SELECT 1; CREATE TABLE t(a); DROP INDEX i", Said::UnusedOff),
            ("OFF; WITH a AS (SELECT 1) SELECT * FROM a", Said::UnusedOff),
            ("OFF; DELETE FROM t; OFF", Said::UnusedOff),
            ("OFF; DROP TABLE t", Said::UsedOff),
            ("OFF; REPLACE INTO t VALUES(1); ON; ON", Said::ClosingOn),
            ("DELETE FROM t; ON", Said::UnusedOn),
            ("ON; DELETE FROM t", Said::UsedOn),
        ] {
            let mut keys = ClientKeys::default();
            for sql in script.split("; ") {
                match sql {
                    "ON" | "OFF" => keys.follow(&format!("PRAGMA foreign_keys = {sql}"), false),
                    _ => keys.follow(sql, false),
                }
            }
            assert_eq!(keys.said, expected, "{script}");
        }
    }
}
