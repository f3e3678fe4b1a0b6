//! Asks the database whether a [`Leftover`] matters: session state that ends before it is used.

use crate::server::client::ClientError;
use crate::server::client::one_shot::unused::Leftover;
use crate::server::http::problem::Problem;
use crate::sqlite::pragma;
use crate::sqlite::tokens::{tokens, unquote};
use quire_base::sql;

use super::JsonSession;

impl JsonSession {
    /// Returns the error for a statement that `unused` has found, or `None` if it may run.
    pub(crate) async fn refusal_of_unused(
        &mut self,
        sql: &str,
    ) -> Result<Option<Problem>, ClientError> {
        let leftover = Leftover::of(sql);
        let in_transaction = self.session.client_has_transaction();
        let is_refused = match leftover {
            // Within a transaction, the client closes its stream on purpose, to roll back.
            Leftover::Transaction => !in_transaction,
            Leftover::KeysOff => false,
            Leftover::Setting(_) => true,
            // The PRAGMA needs no VACUUM in an empty database.
            Leftover::AutoVacuum => {
                self.run(sql).await?;
                let mode = self.select::<(i64,)>("PRAGMA auto_vacuum", vec![]).await?.pop();
                mode.map(|(mode,)| mode) != pragma::auto_vacuum(sql)
            }
            Leftover::Temporary => self.changes_other_statements(sql).await?,
        };
        if !is_refused {
            return Ok(None);
        }

        // Python's `libsql` hides this error, and continues as if foreign keys were off.
        self.keys.track(sql, in_transaction);
        Ok(Some(Problem::bad("SQL_INPUT_ERROR", leftover.refusal())))
    }

    /// True for a temporary trigger, and for a temporary table or view that hides a stored one. A
    /// later request that needs any other temporary object fails by itself.
    async fn changes_other_statements(&mut self, sql: &str) -> Result<bool, ClientError> {
        let ends_name =
            |token: &str| ["(", "AS", "USING"].iter().any(|it| it.eq_ignore_ascii_case(token));
        let name = tokens(sql).take_while(|token| !ends_name(token)).last().map(unquote);
        let find = "SELECT 1 FROM main.sqlite_schema WHERE name = ? COLLATE NOCASE";
        let hidden = self.select::<(i64,)>(find, vec![name.unwrap_or_default().into()]).await?;
        let is_trigger = sql::words(sql).take(3).any(|word| word.eq_ignore_ascii_case("TRIGGER"));
        Ok(is_trigger || !hidden.is_empty())
    }
}
