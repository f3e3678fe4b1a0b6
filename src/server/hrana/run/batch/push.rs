//! A push of Turso's sync SDK: a batch that lists the changes which a device has made already.
//!
//! The list is complete, so foreign key actions must change nothing more, and only the final state
//! must be consistent. Most pushes satisfy that with foreign keys on. The others run with them off,
//! and broken references are compared before and after. docs/decisions/0068 has the reasons.
//!
//! *Invariant*: a push keeps all its changes or none. Anybody can send one, so it runs only
//! statements that its client could have sent itself.

use crate::server::client::ClientError;
use crate::server::hrana::messages::{Batch, BatchStep, Stmt};
use crate::server::hrana::run::{StreamRunner, put_counts, values_of};
use crate::server::http::output::Output;
use crate::server::http::problem::Problem;
use crate::server::http::sink::RowForm;
use crate::server::http::statement::changes;
use crate::sqlite::ExecSummary;
use crate::sqlite::tokens::{tokens, unquote};
use quire_base::sql::lexer::{self, is_any};
use quire_base::sql::{self, Verb};

use super::MESSAGE_BYTES_MAX;
use super::references::{BrokenReferences, has_actions};
use super::shifts::NamedColumns;

const BEGIN: &str = "BEGIN IMMEDIATE";
const COMMIT: &str = "COMMIT";

/// Beginning of the step after BEGIN. The SDK records in this table how far each device has pushed.
const CREATE_PROGRESS: &str = "CREATE TABLE IF NOT EXISTS turso_sync_last_change_id ";

/// Beginning of the step that writes this record. Its values are those of [`FIND_LATER_PUSH`].
const WRITE_PROGRESS: &str =
    "INSERT INTO turso_sync_last_change_id(client_id, pull_gen, change_id) VALUES (?, ?, ?)";

const FIND_LATER_PUSH: &str = "SELECT 1 FROM main.turso_sync_last_change_id \
    WHERE client_id = ? AND (pull_gen, change_id) >= (?, ?)";

const FIND_OBJECT: &str =
    "SELECT 1 FROM main.sqlite_schema WHERE type = lower(?) AND name = ? COLLATE NOCASE";

pub(super) struct Push<'a> {
    /// The steps between BEGIN and COMMIT.
    changes: Vec<(&'a str, &'a Stmt)>,
}

impl<'a> Push<'a> {
    /// Returns `None` unless `batch` has the whole form of a push. The batches of other clients
    /// have other conditions, even if they name the SDK's table.
    pub(super) fn recognize(batch: &'a Batch) -> Option<Push<'a>> {
        let [begin, steps @ .., commit] = &batch.steps[..] else { return None };
        let has_frame = begin.stmt.sql.as_deref() == Some(BEGIN)
            && steps.first()?.stmt.sql.as_deref()?.starts_with(CREATE_PROGRESS)
            && commit.stmt.sql.as_deref() == Some(COMMIT)
            && begin.condition.is_none()
            && needs_only_transaction(commit);
        if !has_frame {
            return None;
        }

        let change = |step: &'a BatchStep| {
            let sql = step.stmt.sql.as_deref()?;
            let fits = needs_only_transaction(step) && step.stmt.want_rows == Some(false);
            (fits && is_change(sql)).then_some((sql, &step.stmt))
        };
        Some(Push { changes: steps.iter().map(change).collect::<Option<_>>()? })
    }

    /// Runs the push, and writes the results of its steps. Returns the error of each step.
    pub(super) async fn run(
        &self,
        run: &mut StreamRunner,
        out: &mut Output,
    ) -> Result<Vec<Option<Problem>>, Problem> {
        let mut attempt = PushAttempt { run, out, results: Vec::new(), suspends_keys: false };
        let outcome = attempt.run_steps(self).await;
        if outcome.is_err() {
            attempt.undo().await?;
        }
        let results = attempt.results;

        let mut errors = vec![None; self.changes.len() + 2];
        if let Err(mut problem) = outcome {
            problem.message.truncate(problem.message.floor_char_boundary(MESSAGE_BYTES_MAX));
            // The SDK ignores each error of ADD COLUMN. So the COMMIT names the error as well.
            for at in [results.len(), errors.len() - 1] {
                errors[at] = Some(problem.clone());
            }
        }

        let texts = self.changes.iter().map(|(sql, _)| *sql);
        for (at, sql) in [BEGIN].into_iter().chain(texts).chain([COMMIT]).enumerate() {
            out.put(if at == 0 { "" } else { "," });
            match results.get(at) {
                Some(ran) => put_counts(r#"{"cols":[],"rows":[],"#, sql, ran, "}", out),
                None => out.put("null"),
            }
            run.flush_if_full(out).await.map_err(|problem| run.fail(problem))?;
        }
        Ok(errors)
    }

    /// True when a step may change or drop a table. With foreign keys on, DROP TABLE fires their
    /// actions, and SQLite refuses some new columns.
    fn changes_tables(&self) -> bool {
        self.changes.iter().any(|(sql, _)| begins_with(sql, &["ALTER", "DROP"]))
    }
}

/// True when the only condition of `step` is that the transaction is still open.
fn needs_only_transaction(step: &BatchStep) -> bool {
    step.condition.as_ref().is_some_and(|condition| {
        condition.looks_back_from(0) && condition.holds(&[], false) && !condition.holds(&[], true)
    })
}

/// False for a statement that could avoid the checks: it may end the transaction, or be a PRAGMA.
fn is_change(sql: &str) -> bool {
    let verbs =
        ["INSERT", "REPLACE", "UPDATE", "DELETE", "WITH", "SELECT", "CREATE", "ALTER", "DROP"];
    begins_with(sql, &verbs) && sql::pieces(sql).nth(1).is_none()
}

fn begins_with(sql: &str, verbs: &[&str]) -> bool {
    tokens(sql).next().is_some_and(|verb| is_any(verb, verbs))
}

/// Puts each compared name, as in `"id" = ?`, into backticks, which SQLite never reads as a string.
fn with_strict_names(sql: &str) -> String {
    let mut strict = String::new();
    let mut rest = tokens(sql).peekable();
    while let Some(token) = rest.next() {
        let is_compared = rest.peek().is_some_and(|next| is_any(next, &["=", "IS"]));
        if token.starts_with('"') && is_compared {
            strict += &format!("`{}`", unquote(token).replace('`', "``"));
        } else {
            strict += token;
        }
        let end = lexer::offset(sql, token) + token.len();
        let next = rest.peek().map_or(sql.len(), |next| lexer::offset(sql, next));
        strict += &sql[end..next];
    }
    strict
}

/// Returns the kind and the name of the object of a `CREATE .. IF NOT EXISTS` in `main`.
fn created_if_missing(sql: &str) -> Option<(&str, String)> {
    if Verb::of(sql) != Verb::Create {
        return None;
    }
    let mut rest = tokens(sql).skip(1).skip_while(|word| is_any(word, &["UNIQUE", "VIRTUAL"]));
    let kind = rest.next()?;
    for word in ["IF", "NOT", "EXISTS"] {
        rest.next().filter(|token| is_any(token, &[word]))?;
    }
    let name = unquote(rest.next()?);
    (rest.next()? != ".").then_some((kind, name))
}

struct PushAttempt<'a> {
    run: &'a mut StreamRunner,
    out: &'a Output,
    /// One for each step that has succeeded.
    results: Vec<ExecSummary>,
    /// Set while the push has turned foreign keys off.
    suspends_keys: bool,
}

impl PushAttempt<'_> {
    /// Runs all steps. After an error, [`PushAttempt::undo`] must follow.
    async fn run_steps(&mut self, push: &Push<'_>) -> Result<(), Problem> {
        if !push.changes_tables() {
            match self.commit_with_foreign_keys(push).await {
                Ok(true) => return Ok(()),
                Err(problem) if !may_be_due_to_foreign_keys(&problem) => return Err(problem),
                Ok(false) | Err(_) => self.undo().await?,
            }
            self.results.clear();
        }
        self.commit_without_foreign_keys(push).await
    }

    /// Runs the changes with foreign keys on. Returns false, and does not commit, if an action of a
    /// foreign key may have changed a row.
    async fn commit_with_foreign_keys(&mut self, push: &Push<'_>) -> Result<bool, Problem> {
        self.control(BEGIN).await?;
        self.apply(push).await?;

        // SQLite counts the rows that actions and triggers change only in the total.
        let mut steps = push.changes.iter().zip(self.results.iter().skip(1));
        if steps.any(|((sql, _), ran)| ran.total_changes > changes(sql, ran)) {
            let has_actions = has_actions(&mut self.run.stream.session).await;
            if self.explain(has_actions)? {
                return Ok(false);
            }
        }
        self.control(COMMIT).await.map(|()| true)
    }

    /// Runs the changes with foreign keys off. Fails if they leave a new broken reference.
    async fn commit_without_foreign_keys(&mut self, push: &Push<'_>) -> Result<(), Problem> {
        self.control(BEGIN).await?;
        let before = BrokenReferences::find(&mut self.run.stream.session).await;
        let before = self.explain(before)?;

        let setting = self.run.stream.session.select::<(i64,)>("PRAGMA foreign_keys", vec![]).await;
        if self.explain(setting)? == [(1,)] {
            self.suspends_keys = true;
            let suspended = self.run.stream.session.run("PRAGMA foreign_keys = OFF").await;
            self.explain(suspended)?;
        }
        self.apply(push).await?;
        self.resume_foreign_keys().await?;

        let after = BrokenReferences::find(&mut self.run.stream.session).await;
        self.explain(after.and_then(|after| after.check_none_is_new(&before)))?;
        self.control(COMMIT).await
    }

    async fn control(&mut self, sql: &str) -> Result<(), Problem> {
        let ran = self.execute(sql, None).await?;
        self.results.push(ran);
        Ok(())
    }

    async fn apply(&mut self, push: &Push<'_>) -> Result<(), Problem> {
        let mut named = push.changes_tables().then(NamedColumns::default);
        for (sql, stmt) in &push.changes {
            if let Some(named) = &mut named {
                let followed = named.track(&mut self.run.stream.session, sql).await;
                self.explain(followed)?;
            }
            let ran = self.change(sql, stmt).await?;
            self.results.push(ran);
        }
        Ok(())
    }

    /// Runs one change. Another device may have pushed the same object or column before.
    async fn change(&mut self, sql: &str, stmt: &Stmt) -> Result<ExecSummary, Problem> {
        // The statement would do nothing, but would still need the role `schema`.
        if let Some((kind, name)) = created_if_missing(sql) {
            let params = vec![kind.into(), name.into()];
            let found = self.run.stream.session.select::<(i64,)>(FIND_OBJECT, params).await;
            if !self.explain(found)?.is_empty() {
                return Ok(ExecSummary::default());
            }
        }

        if sql.starts_with(WRITE_PROGRESS) {
            self.check_not_late(sql, stmt).await?;
        }

        let ran = match self.execute(sql, Some(stmt)).await {
            Err(problem) if is_duplicate_column(sql, &problem) => return Ok(ExecSummary::default()),
            ran => ran?,
        };

        // If the key's column was renamed, SQLite takes `"id"` for a text, and finds no row.
        if begins_with(sql, &["UPDATE", "DELETE"]) && changes(sql, &ran) == 0 {
            let described = self.run.stream.session.session.describe(&with_strict_names(sql)).await;
            self.explain(described)?;
        }
        Ok(ran)
    }

    /// Fails if the device has pushed these changes, or later ones, meanwhile. This push may then
    /// be one that timed out, and would overwrite newer rows.
    async fn check_not_late(&mut self, record: &str, stmt: &Stmt) -> Result<(), Problem> {
        let params = values_of(stmt, record)?;
        let found = self.run.stream.session.select::<(i64,)>(FIND_LATER_PUSH, params).await;
        if self.explain(found)?.is_empty() {
            return Ok(());
        }
        let why = "another push of this device has stored these changes already: push again";
        Err(Problem::bad("SQL_INPUT_ERROR", why))
    }

    async fn execute(&mut self, sql: &str, stmt: Option<&Stmt>) -> Result<ExecSummary, Problem> {
        self.run.check_usable()?;
        let params = stmt.map(|stmt| values_of(stmt, sql)).transpose()?.unwrap_or_default();
        let answer = self.run.start(sql, params, RowForm::None, self.out).await?;
        let all = self.run.stream.session.hold_rows(answer).await;
        self.explain(all).map(|(ran, _)| ran)
    }

    /// Ends the transaction, and leaves the stream as it was. Breaks the stream if that fails.
    async fn undo(&mut self) -> Result<(), Problem> {
        self.run.check_usable()?;
        if self.run.stream.session.session.client_has_transaction() {
            self.execute("ROLLBACK", None).await.map_err(|problem| self.run.fail(problem))?;
        }
        self.resume_foreign_keys().await.map_err(|problem| self.run.fail(problem))
    }

    async fn resume_foreign_keys(&mut self) -> Result<(), Problem> {
        if self.suspends_keys {
            let resumed = self.run.stream.session.run("PRAGMA foreign_keys = ON").await;
            self.explain(resumed)?;
            self.suspends_keys = false;
        }
        Ok(())
    }

    fn explain<T>(&mut self, result: Result<T, ClientError>) -> Result<T, Problem> {
        result.map_err(|error| self.run.explain(error, self.out))
    }
}

/// True when the step might succeed without foreign keys. An action can break any constraint, and
/// the node refuses actions while another session may rely on foreign keys being off.
fn may_be_due_to_foreign_keys(problem: &Problem) -> bool {
    problem.code.starts_with("SQLITE_CONSTRAINT") || problem.code == "SQLITE_ERROR"
}

/// True when an ADD COLUMN has failed only because the table has that column. A RENAME COLUMN with
/// the same cause has another message.
fn is_duplicate_column(sql: &str, problem: &Problem) -> bool {
    Verb::of(sql) == Verb::Alter && problem.message.starts_with("duplicate column name: ")
}
