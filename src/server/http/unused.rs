//! Settings, temporary objects and transactions that no statement can use, because their session
//! ends with the request. The client probably wants them for its next request, which gets a new
//! session. So they are refused. Only `foreign_keys = OFF` passes, because migration tools send it
//! alone: `foreign_keys` refuses the writes that rely on it.
//!
//! *Invariant*: a PRAGMA that sets the default passes. So does one that ends an earlier setting.

use std::collections::BTreeMap;

use crate::member::Release;
use crate::server::client::ClientError;
use crate::sqlite::pragma::{self, Setting};
use crate::sqlite::tokens::{tokens, unquote};
use quire_base::sql::{self, Control, Verb};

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
    let mut settings = Vec::<(Setting, &str)>::new();
    let mut temporary = Vec::new();
    let mut begins = Vec::new();
    let mut auto_vacuum = None;
    let mut used = 0;
    for sql in statements {
        if let Some(control) = sql::control(sql) {
            match control {
                Control::Begin | Control::Savepoint => begins.push(sql),
                _ => begins.clear(),
            }
        } else if let Some(setting) = pragma::setting(sql) {
            settings.retain(|(earlier, _)| earlier.bit() != setting.bit());
            settings.push((setting, sql));
        } else if pragma::auto_vacuum(sql).is_some() {
            auto_vacuum = Some(sql);
        } else if !pragma::is_harmless(sql) {
            used = settings.drain(..).fold(used, |used, (setting, _)| used | setting.bit());
            auto_vacuum = None;
            begins.clear();
            if Verb::of(sql) != Verb::Explain && makes_temporary(sql) {
                temporary.push(sql);
            } else {
                temporary.clear();
            }
        }
    }
    settings.retain(|(setting, _)| !setting.is_default() && used & setting.bit() == 0);
    let settings = settings.into_iter().map(|(_, sql)| sql);
    begins.into_iter().chain(settings).chain(temporary).chain(auto_vacuum).collect()
}

/// The [`unused`] statements of a request that is running. It maps each text to the number of times
/// that the text is still to come: in `BEGIN; ..; COMMIT; BEGIN`, only the last BEGIN is unused.
#[derive(Default)]
pub(crate) struct Unused(BTreeMap<String, usize>);

impl Unused {
    pub(crate) fn among<'a, I: Iterator<Item = &'a str>>(statements: impl Fn() -> I) -> Unused {
        let found = unused(statements()).into_iter();
        let mut counts: BTreeMap<_, _> = found.map(|sql| (sql.to_owned(), 0)).collect();
        if !counts.is_empty() {
            for sql in statements() {
                if let Some(count) = counts.get_mut(sql) {
                    *count += 1;
                }
            }
        }
        Unused(counts)
    }

    /// Counts a statement that is about to run. Returns true if it is unused.
    pub(crate) fn reach(&mut self, sql: &str) -> bool {
        let Some(count) = self.0.get_mut(sql) else { return false };
        *count = count.saturating_sub(1);
        *count == 0
    }
}

/// The kind of state that an [`unused`] statement leaves.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Leftover {
    Transaction,
    KeysOff,
    Setting(Setting),
    AutoVacuum,
    Temporary,
}

impl Leftover {
    pub(crate) fn of(sql: &str) -> Leftover {
        match pragma::setting(sql) {
            Some(setting) if setting.name() == pragma::FOREIGN_KEYS => Leftover::KeysOff,
            Some(setting) => Leftover::Setting(setting),
            None if sql::control(sql).is_some() => Leftover::Transaction,
            None if pragma::auto_vacuum(sql).is_some() => Leftover::AutoVacuum,
            None => Leftover::Temporary,
        }
    }

    pub(crate) fn name(self) -> String {
        match self {
            Leftover::Transaction => "BEGIN or SAVEPOINT".to_owned(),
            Leftover::KeysOff => format!("PRAGMA {}", pragma::FOREIGN_KEYS),
            Leftover::Setting(setting) => format!("PRAGMA {}", setting.name()),
            Leftover::AutoVacuum => "PRAGMA auto_vacuum".to_owned(),
            Leftover::Temporary => "a temporary object".to_owned(),
        }
    }

    pub(crate) fn remedy(self) -> &'static str {
        match self {
            Leftover::Transaction => {
                "use transaction() or batch() of your client, or send the whole transaction on \
                 one stream"
            }
            Leftover::KeysOff => {
                "send it in one request with the statements that need it, as migrate() of \
                 @libsql/client does, or upgrade all members to 0.16"
            }
            Leftover::AutoVacuum => {
                "send it in one request with VACUUM, or in one script of `quire sql`"
            }
            Leftover::Setting(_) | Leftover::Temporary => {
                "send it in one request with the statements that need it, or in one script of \
                 `quire sql`"
            }
        }
    }
}

impl JsonSession {
    /// Returns the error for a statement that [`unused`] has found, or `None` if it may run.
    pub(crate) async fn refusal_of_unused(
        &mut self,
        sql: &str,
    ) -> Result<Option<Problem>, ClientError> {
        let leftover = Leftover::of(sql);
        let in_transaction = self.session.client_has_transaction();
        let is_refused = match leftover {
            // The client knows its stream, and closes it to roll back.
            Leftover::Transaction => !in_transaction,
            // As the next leader, an earlier version would let the writes fire their actions.
            Leftover::KeysOff => {
                self.session.client().member().member_before(Release::V0_16).await.is_some()
            }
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

        // Python's `libsql` hides this error, and goes on as if foreign keys were off.
        self.keys.follow(sql, in_transaction);
        let (what, remedy) = (leftover.name(), leftover.remedy());
        let why = format!(
            "{what} would have no effect, because its session ends with this request: {remedy}"
        );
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
            ("CREATE TABLE temp.t(a); ATTACH '' AS a", "CREATE TABLE temp.t(a);ATTACH '' AS a"),
            ("BEGIN; DELETE FROM t", ""),
            ("SAVEPOINT a; RELEASE a", ""),
            ("DELETE FROM t; BEGIN; PRAGMA synchronous=1", "BEGIN;"),
        ] {
            let found = unused(sql::pieces(script).map(|piece| piece.text));
            assert_eq!(found.concat(), expected, "{script}");
        }
    }
}
