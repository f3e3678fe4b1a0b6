//! Decides whether a follower may retry a request after the leader's answer was lost.
//!
//! *Invariant*: a request is [`RepeatRule::Freely`] only if it cannot commit, and
//! [`RepeatRule::WithId`] only if all its writes are in one transaction. The functions are pure.

use crate::sqlite::pragma;
use crate::sqlite::tokens::tokens;
use quire_base::sql::{self, Control, Verb};

use crate::server::client::one_shot::foreign_keys::ClientKeys;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RepeatRule {
    Never,
    /// The request commits nothing.
    Freely,
    /// The client's `Idempotency-Key` prevents a second execution.
    WithKey,
    /// A request id of the follower prevents a second execution.
    WithId,
    /// As `WithKey`, but a leader of release 0.17 ignores the key. `falls_back_to_id`: without that
    /// key, the request would be `WithId`.
    WithHranaKey {
        falls_back_to_id: bool,
    },
}

/// What must hold for a statement to run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Precondition {
    Nothing,
    /// The statement before it has succeeded.
    Success,
    /// A transaction is open.
    Transaction,
}

/// The effect of a statement, as far as it matters for a retry.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SqlEffect {
    Read,
    /// Changes a setting of the session.
    Setting,
    Write,
    Begin,
    Commit,
    Rollback,
    /// A statement that can be neither replayed from a stored answer nor run twice.
    Other,
}

impl SqlEffect {
    pub(crate) fn of(sql: &str) -> SqlEffect {
        match sql::control(sql) {
            Some(Control::Begin) => return SqlEffect::Begin,
            Some(Control::Commit) => return SqlEffect::Commit,
            Some(Control::Rollback) => return SqlEffect::Rollback,
            Some(Control::Savepoint | Control::Release) => return SqlEffect::Other,
            None => {}
        }
        match Verb::of(sql) {
            Verb::Pragma if pragma::setting(sql).is_some() || pragma::is_harmless(sql) => {
                SqlEffect::Setting
            }
            Verb::Pragma | Verb::Vacuum => SqlEffect::Other,
            _ if sql::leaves_state(sql) || sql::is_blank(sql) => SqlEffect::Other,
            _ if sql::is_read_only(sql) => SqlEffect::Read,
            _ => SqlEffect::Write,
        }
    }
}

/// Position of a statement in relation to the transaction of its request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Before,
    Inside,
    After,
}

impl RepeatRule {
    /// Returns the rule for the statements that a request runs in a new session.
    pub(crate) fn of<'a>(
        statements: impl IntoIterator<Item = (&'a str, Precondition)>,
    ) -> RepeatRule {
        let mut phase = Phase::Before;
        let mut may_write = false;
        // True while the last statement can have run only inside the transaction.
        let mut is_inside = false;
        let mut writes = false;
        let mut commits = false;
        let mut reads_outside = false;
        let mut forbids_writes = false;
        let mut keys = ClientKeys::default();

        for (sql, needs) in statements {
            is_inside =
                needs == Precondition::Transaction || (is_inside && needs == Precondition::Success);
            forbids_writes |=
                pragma::setting(sql).is_some_and(|it| it.name() == "query_only" && it.is_on);
            keys.track(sql, phase == Phase::Inside);
            match (phase, SqlEffect::of(sql)) {
                (_, SqlEffect::Setting) | (Phase::Inside, SqlEffect::Read) => {}
                (_, SqlEffect::Read) => reads_outside = true,
                (Phase::Before, SqlEffect::Write) => {
                    writes = true;
                    commits = true;
                    phase = Phase::After;
                }
                (Phase::Before, SqlEffect::Begin) => {
                    may_write = is_plain_begin(sql);
                    is_inside = true;
                    phase = Phase::Inside;
                }
                // Any other write would commit by itself if BEGIN failed, or after a rollback.
                (Phase::Inside, SqlEffect::Write) if is_inside && may_write => writes = true,
                // A savepoint within a transaction commits nothing.
                (Phase::Inside, SqlEffect::Other) if is_inside && sql::control(sql).is_some() => {}
                (Phase::Inside, SqlEffect::Commit) => {
                    commits = true;
                    phase = Phase::After;
                }
                (Phase::Inside | Phase::After, SqlEffect::Rollback) => {
                    phase = Phase::After;
                }
                _ => return RepeatRule::Never,
            }
        }

        // The leader stores `PRAGMA foreign_keys` without an id. A late attempt would undo the
        // client's later PRAGMA.
        if !(writes && commits) {
            if keys.has_sent_pragma() { RepeatRule::Never } else { RepeatRule::Freely }
        } else if keys.is_one_shot() || forbids_writes {
            // With `query_only`, the session can store an id only at a COMMIT.
            RepeatRule::Never
        } else if reads_outside {
            // The answer of such a read is not stored, and a second one would see the write.
            RepeatRule::Never
        } else {
            RepeatRule::WithId
        }
    }

    /// Returns the rule for statements that the node wraps in one transaction.
    pub(crate) fn of_transaction<'a>(statements: impl Iterator<Item = &'a str>) -> RepeatRule {
        let all = ["BEGIN"].into_iter().chain(statements).chain(["COMMIT"]);
        RepeatRule::of(all.map(|sql| (sql, Precondition::Success)))
    }
}

/// True if `BEGIN IMMEDIATE` can replace this BEGIN.
fn is_plain_begin(sql: &str) -> bool {
    const MODES: [&str; 4] = ["DEFERRED", "IMMEDIATE", "EXCLUSIVE", "CONCURRENT"];
    let mut rest = tokens(sql::skip_blank(sql)).skip(1).peekable();
    rest.next_if(|word| MODES.iter().any(|mode| mode.eq_ignore_ascii_case(word)));
    rest.next_if(|word| word.eq_ignore_ascii_case("TRANSACTION"));
    rest.all(|token| token == ";")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A statement with `>` before it runs only after a success, and one with `=` only in a
    /// transaction.
    #[test]
    fn only_one_whole_transaction_gets_an_id() {
        for (script, expected) in [
            ("SELECT 1 | WITH a AS (SELECT 1) SELECT * FROM a", RepeatRule::Freely),
            ("BEGIN TRANSACTION READONLY |>SELECT 1 |>COMMIT | ROLLBACK", RepeatRule::Freely),
            ("BEGIN IMMEDIATE |>DELETE FROM t", RepeatRule::Freely),
            ("WITH a AS (SELECT 1) DELETE FROM t", RepeatRule::WithId),
            ("begin deferred; |>SELECT 1 |>DELETE FROM t |>COMMIT | ROLLBACK", RepeatRule::WithId),
            ("PRAGMA foreign_keys=0 | BEGIN |=DROP TABLE t | END", RepeatRule::WithId),
            ("DELETE FROM t |>DELETE FROM u", RepeatRule::Never),
            ("SELECT count(*) FROM t | DELETE FROM t", RepeatRule::Never),
            ("BEGIN | DELETE FROM t", RepeatRule::Never),
            ("BEGIN | SELECT 1 |>DELETE FROM t |>COMMIT", RepeatRule::Never),
            ("BEGIN |>DELETE FROM t |>COMMIT |>BEGIN |>DELETE FROM u |>COMMIT", RepeatRule::Never),
            ("BEGIN |>ROLLBACK |>DELETE FROM t", RepeatRule::Never),
            ("BEGIN READONLY |>DELETE FROM t |>COMMIT", RepeatRule::Never),
            ("BEGIN |>CREATE TEMP TABLE t(a) |>COMMIT", RepeatRule::Never),
            ("SAVEPOINT a |>DELETE FROM t |>RELEASE a", RepeatRule::Never),
            ("BEGIN |>SAVEPOINT a", RepeatRule::Freely),
            ("BEGIN |>SAVEPOINT a |>DELETE FROM t |>ROLLBACK TO a |>COMMIT", RepeatRule::WithId),
            ("BEGIN | SAVEPOINT a |>DELETE FROM t |>RELEASE a", RepeatRule::Never),
            ("PRAGMA user_version = 1", RepeatRule::Never),
            ("PRAGMA foreign_keys = ON", RepeatRule::Never),
            ("PRAGMA foreign_keys = OFF | SELECT 1", RepeatRule::Never),
            ("DELETE FROM t | PRAGMA foreign_keys = ON", RepeatRule::Never),
            ("PRAGMA foreign_keys = ON | DELETE FROM t", RepeatRule::WithId),
            ("BEGIN |>DELETE FROM t |>PRAGMA query_only = 1 |>COMMIT", RepeatRule::Never),
            ("PRAGMA query_only = 1 | SELECT 1", RepeatRule::Freely),
            ("VACUUM", RepeatRule::Never),
            ("COMMIT", RepeatRule::Never),
        ] {
            let statements = script.split('|').map(|text| match text.split_at(1) {
                (">", sql) => (sql, Precondition::Success),
                ("=", sql) => (sql, Precondition::Transaction),
                _ => (text, Precondition::Nothing),
            });
            assert_eq!(RepeatRule::of(statements), expected, "{script}");
        }
    }
}
