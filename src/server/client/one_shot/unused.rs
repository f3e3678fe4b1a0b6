//! Settings, temporary objects and transactions that no statement can use, because their session
//! ends with the request. The client probably wants them for its next request, which gets a new
//! session. So they are refused. But `foreign_keys = OFF` is allowed, because migration tools send
//! it alone: `foreign_keys.rs` refuses the writes that rely on it. So is `defer_foreign_keys`,
//! which Prisma sends before it: without it, a violation only fails sooner.
//!
//! *Invariant*: a PRAGMA that sets the default, or undoes an earlier setting, is allowed.

use std::collections::BTreeMap;

use crate::sqlite::pragma::{self, SessionSetting};
use quire_base::sql::{self, Control, Verb};

/// True when `sql` makes a temporary object, or attaches a database.
pub(crate) fn makes_temporary(sql: &str) -> bool {
    matches!(Verb::of(sql), Verb::Create | Verb::Attach | Verb::Explain)
        && sql::leaves_state(sql)
        && !sql::operation(sql).eq_ignore_ascii_case("DETACH")
}

/// Returns those of a session's last statements that leave a state which no later statement uses.
pub(crate) fn unused<'a>(statements: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut settings = Vec::<(SessionSetting, &str)>::new();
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
    settings.retain(|(setting, _)| setting.name() != pragma::DEFER_FOREIGN_KEYS);
    let settings = settings.into_iter().map(|(_, sql)| sql);
    begins.into_iter().chain(settings).chain(temporary).chain(auto_vacuum).collect()
}

/// The [`unused`] statements of a request that is running. It maps each text to the number of times
/// that the text is still to come: in `BEGIN; ..; COMMIT; BEGIN`, only the last BEGIN is unused.
#[derive(Default)]
pub(crate) struct UnusedStatements(BTreeMap<String, usize>);

impl UnusedStatements {
    pub(crate) fn among<'a, I: Iterator<Item = &'a str>>(
        statements: impl Fn() -> I,
    ) -> UnusedStatements {
        let found = unused(statements()).into_iter();
        let mut counts: BTreeMap<_, _> = found.map(|sql| (sql.to_owned(), 0)).collect();
        if !counts.is_empty() {
            for sql in statements() {
                if let Some(count) = counts.get_mut(sql) {
                    *count += 1;
                }
            }
        }
        UnusedStatements(counts)
    }

    /// Counts a statement that is about to run. Returns true if it is unused.
    pub(crate) fn count_and_check(&mut self, sql: &str) -> bool {
        let Some(count) = self.0.get_mut(sql) else { return false };
        *count = count.saturating_sub(1);
        *count == 0
    }
}

/// The kind of state that an [`unused`] statement leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leftover {
    Transaction,
    KeysOff,
    Setting(SessionSetting),
    AutoVacuum,
    Temporary,
}

/// The error of a write that would run without the state that an earlier stream has left.
#[derive(Debug, thiserror::Error)]
#[error(
    "nothing was run, because {} on an earlier stream has had no effect: it ended with that \
     stream, so {}",
    .0.name(),
    .0.remedy()
)]
pub(crate) struct LostStateError(pub Leftover);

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

    /// Returns the message with which its statement is refused.
    pub(crate) fn refusal(self) -> String {
        let (what, remedy) = (self.name(), self.remedy());
        format!("{what} would have no effect, because its session ends with this request: {remedy}")
    }

    fn name(self) -> String {
        match self {
            Leftover::Transaction => "BEGIN or SAVEPOINT".to_owned(),
            Leftover::KeysOff => format!("PRAGMA {}", pragma::FOREIGN_KEYS),
            Leftover::Setting(setting) => format!("PRAGMA {}", setting.name()),
            Leftover::AutoVacuum => "PRAGMA auto_vacuum".to_owned(),
            Leftover::Temporary => "a temporary object".to_owned(),
        }
    }

    fn remedy(self) -> &'static str {
        match self {
            Leftover::Transaction => {
                "use transaction() or batch() of your client, or send the whole transaction on \
                 one stream"
            }
            Leftover::KeysOff => {
                "send it in one request with the statements that need it, as migrate() of \
                 @libsql/client does"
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
            ("PRAGMA defer_foreign_keys=1", ""),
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
