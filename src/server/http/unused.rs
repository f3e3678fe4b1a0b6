//! Settings and temporary tables that no statement can use, because their session ends with the
//! request. The client probably wants them for its next request, which gets a new session.
//!
//! *Invariant*: a PRAGMA that sets the default passes. So does one that ends an earlier setting.

use crate::server::client::ClientError;
use crate::sqlite::pragma::{self, Setting};
use crate::sqlite::tokens::{tokens, unquote};
use quire_base::sql::{self, Verb};

use super::problem::Problem;
use super::statement::JsonSession;

/// True when `sql` makes a temporary object, or attaches a database.
pub(crate) fn makes_temporary(sql: &str) -> bool {
    matches!(Verb::of(sql), Verb::Create | Verb::Attach | Verb::Explain)
        && sql::leaves_state(sql)
        && !sql::operation(sql).eq_ignore_ascii_case("DETACH")
}

/// Returns those of a session's last statements that leave a state which no later statement uses.
pub(crate) fn unused<'a>(statements: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let (mut settings, mut other) = (Vec::<(Setting, &str)>::new(), None);
    let (mut auto_vacuum, mut used) = (None, 0);
    for sql in statements.filter(|sql| sql::control(sql).is_none()) {
        if let Some(setting) = pragma::setting(sql) {
            settings.retain(|(earlier, _)| earlier.bit() != setting.bit());
            settings.push((setting, sql));
        } else if pragma::auto_vacuum(sql).is_some() {
            auto_vacuum = Some(sql);
        } else if !pragma::is_harmless(sql) {
            used = settings.drain(..).fold(used, |used, (setting, _)| used | setting.bit());
            (auto_vacuum, other) = (None, Some(sql));
        }
    }
    settings.retain(|(setting, _)| !setting.is_default() && used & setting.bit() == 0);
    let temporary = other.filter(|sql| Verb::of(sql) != Verb::Explain && makes_temporary(sql));
    settings.into_iter().map(|(_, sql)| sql).chain(temporary).chain(auto_vacuum).collect()
}

impl JsonSession {
    /// Returns the error for a statement that [`unused`] has found. Returns `None` for a
    /// `PRAGMA auto_vacuum` that needs no VACUUM, as in an empty database.
    pub(crate) async fn refusal_of_unused(
        &mut self,
        sql: &str,
    ) -> Result<Option<Problem>, ClientError> {
        let together = "in one request with the statements that need it";
        let (what, remedy) = if let Some(wanted) = pragma::auto_vacuum(sql) {
            self.run(sql).await?;
            if self.select::<(i64,)>("PRAGMA auto_vacuum", vec![]).await? == [(wanted,)] {
                return Ok(None);
            }
            ("PRAGMA auto_vacuum".to_owned(), "in one request with VACUUM")
        } else if let Some(setting) = pragma::setting(sql) {
            self.session.note_keys(sql);
            (format!("PRAGMA {}", setting.name()), together)
        } else if self.changes_other_statements(sql).await? {
            ("a temporary object".to_owned(), together)
        } else {
            return Ok(None);
        };
        let mut why = format!(
            "{what} would have no effect, because its session ends with this request: \
             send it {remedy}, or in one script of `quire sql`"
        );
        if what.ends_with(pragma::FOREIGN_KEYS) {
            why += ". With @libsql/client use migrate(), and with drizzle-kit the dialect turso";
        }
        Ok(Some(Problem::bad("SQL_INPUT_ERROR", why)))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_state_at_the_end_is_unused() {
        for (script, expected) in [
            ("PRAGMA foreign_keys=0; PRAGMA journal_mode=WAL", "PRAGMA foreign_keys=0;"),
            ("BEGIN; SELECT 1; PRAGMA query_only=1; COMMIT", "PRAGMA query_only=1;"),
            ("PRAGMA foreign_keys=1; PRAGMA foreign_keys=0", "PRAGMA foreign_keys=0"),
            ("CREATE TABLE temp.t(a); PRAGMA foreign_keys=1", "CREATE TABLE temp.t(a);"),
            ("PRAGMA foreign_keys=0; BEGIN; COMMIT; PRAGMA foreign_keys=1", ""),
            ("PRAGMA foreign_keys=1; DELETE FROM t; PRAGMA foreign_keys=0", ""),
            ("PRAGMA foreign_keys=0; PRAGMA foreign_keys", ""),
            ("PRAGMA auto_vacuum=1; VACUUM", ""),
            ("ATTACH '' AS a; DETACH a", ""),
        ] {
            let found = unused(sql::pieces(script).map(|piece| piece.text));
            assert_eq!(found.concat(), expected, "{script}");
        }
    }
}
