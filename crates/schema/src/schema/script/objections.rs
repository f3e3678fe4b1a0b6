//! Refuses SQL that would run without an error, but perhaps not as its author or its tool meant it.
//!
//! Such a refusal is an *objection*. It stops a node as it stops `quire migrate`, unless the file
//! is listed in `run-as-written`.
//!
//! *Invariant*: no rebuild loses a child row, and no value is left out, without an objection.

use super::{Script, liquibase};
use crate::as_written;
use crate::error::{DatabaseError, Error};
use crate::foreign_keys;
use crate::placeholders::{self, ValueNeed};
use crate::schema::rebuild::Rebuilds;
use crate::schema::refill::{self, Refill, SparedChild};
use crate::statement::{self, Use, is_listed, line_comments};
use crate::tables;
use quire_base::sql::counters::Counter;
use quire_client::Value;
use quire_client::sql::{self, Control, Verb, lexer};

/// Advice for a rebuild that would lose child rows.
const KEEP_ROWS: &str =
    "to keep them, switch foreign keys off first with PRAGMA foreign_keys = OFF";

impl Script<'_> {
    pub(super) fn raise_objection(&mut self, cause: String) -> Result<(), DatabaseError> {
        if self.is_as_written {
            self.warn(cause);
            return Ok(());
        }
        if !self.is_released {
            return Err(DatabaseError::refused(cause));
        }
        Err(DatabaseError::refused(format!("{cause}; {}", as_written::advice(self.file))))
    }

    pub(super) fn warn(&mut self, cause: String) {
        if self.warnings.contains(&cause) {
            return;
        }
        if !self.is_migration {
            tracing::warn!(file = self.file, "{cause}");
        }
        self.warnings.push(cause);
    }

    /// Objects to the parts of a file that its tool would have evaluated before SQLite sees them.
    pub(super) fn check_text(&mut self, text: &str) -> Result<(), DatabaseError> {
        // `quire migrate` has filled the placeholders, and a value may look like one.
        if !self.is_migration
            && let Some(found) =
                placeholders::find(text).iter().find(|it| it.need == ValueNeed::Always)
        {
            self.raise_objection(format!(
                "the placeholder {} would stay as it is, because the gate has no value for it: \
                 write the value into the file",
                found.text.escape_debug()
            ))?;
        }

        let has_comment = |part| line_comments(text).any(|comment| comment.contains(part));
        if liquibase::is_changelog(text) && lexer::tokens(text).any(|token| token.contains("${")) {
            let cure = if self.is_migration { "pass --placeholder" } else { "write its value" };
            self.raise_objection(format!("a property of Liquibase would stay text: {cure}"))?;
        }
        if has_comment("atlas:txtar") {
            self.raise_objection(
                "all parts of this archive of Atlas would run, whatever its checks find: keep only \
                 the SQL that must run"
                    .to_owned(),
            )?;
        }
        if self.is_released
            && let Some(line) = unmatched_rollback_line(text)
        {
            self.raise_objection(format!(
                "the ROLLBACK in line {line} names no savepoint of this file, so it could undo an \
                 earlier file"
            ))?;
        }
        if self.is_released
            && let Some((function, line)) = inherited_counter(text)
        {
            self.raise_objection(format!(
                "{function}() in line {line} follows no such write in this file, so it would tell \
                 of Quire's own history: use a query instead"
            ))?;
        }
        let is_of_play = has_comment("!Ups");
        if is_of_play && lexer::tokens(text).any(|token| token.contains(";;")) {
            self.raise_objection(
                "Play's escape ;; would stay as it is: write one semicolon".to_owned(),
            )?;
        }
        let is_of_tern = has_comment("create above / drop below");
        if is_of_tern && text.contains("{{") {
            self.raise_objection(
                "tern's template {{ }} would stay as it is: write its result into the file"
                    .to_owned(),
            )?;
        }
        Ok(())
    }

    /// Objects to SQL that SQLite would skip without an error.
    pub(super) fn check_skipped(&mut self, text: &str) -> Result<(), DatabaseError> {
        if let Err(cause) = sql::check_script(text) {
            let is_unclosed = |token: &&str| token.starts_with("/*") && !sql::is_complete(token);
            if lexer::with_comments(text).find(is_unclosed).is_none_or(may_be_sql) {
                self.raise_objection(cause)?;
            }
        }
        if let Some((before, after)) = text.split_once('\0') {
            let line = before.matches('\n').count() + 1;
            let cause = format!("line {line} has a NUL character, where SQLite stops reading");
            if sql::is_blank(&after.replace('\0', " ")) {
                self.report_no_effect(&cause)?;
            } else {
                self.raise_objection(cause)?;
            }
        }
        Ok(())
    }

    /// Objects to an Atlas checkpoint (a file with the whole schema), except in a new database.
    pub(super) async fn check_checkpoint(&mut self, text: &str) -> Result<(), Error> {
        if line_comments(text).any(|comment| comment.contains("atlas:checkpoint"))
            && tables::of_application(self.tx).await?.iter().any(|it| it != "quire_migrations")
        {
            let cause = "this checkpoint of Atlas would repeat the files before it: leave out \
                         either the checkpoint or those files";
            self.raise_objection(cause.to_owned())?;
        }
        Ok(())
    }

    /// Objects to a parameter, which SQLite would take as NULL. Returns the NULLs to bind.
    pub(super) fn check_parameters(
        &mut self,
        statement: &str,
    ) -> Result<Vec<Value>, DatabaseError> {
        // Among the arguments of a virtual table's module, `?` and `:name` are only text.
        if sql::words(statement).take(2).filter(|it| is_listed(it, "CREATE VIRTUAL")).count() == 2 {
            return Ok(Vec::new());
        }

        let listed = sql::parameter_list(statement).first().map(|(name, _)| *name);
        let Some(name) = listed.or_else(|| lexer::tokens(statement).find(|token| *token == "#"))
        else {
            return Ok(Vec::new());
        };
        let cure = if self.is_migration { ", or ${NAME} for --placeholder" } else { "" };
        self.raise_objection(format!(
            "the parameter {} would be NULL: write its value{cure}",
            name.escape_debug()
        ))?;
        Ok(vec![Value::Null; sql::parameters(statement).min(sql::PARAMETERS_MAX)])
    }

    /// Looks at each table that the statement `number` changes by dropping `table` with foreign
    /// keys on.
    pub(super) async fn check_drop(
        &mut self,
        table: &str,
        number: usize,
        rebuilds: &Rebuilds<'_>,
    ) -> Result<(), DatabaseError> {
        let is_rebuild = rebuilds.drops_for_rebuild(number).is_some();
        for child in foreign_keys::changed_by_drop(self.tx, table).await? {
            let views = refill::views_of(self.tx, &child).await?;
            let has_rows = foreign_keys::has_rows(self.tx, &child).await?;
            if rebuilds.discards(number, &child, &views) {
                if has_rows && !refill::delete_triggers(self.tx, &child).await?.is_empty() {
                    self.warn(format!(
                        "this DROP TABLE may fire the triggers of {child}: to avoid that, drop \
                         {child} before {table}"
                    ));
                }
                continue;
            }
            if let Some(due) = rebuilds.refilled_at(number, &child) {
                if has_rows {
                    self.expect_refill(&child, &views, number, due, rebuilds).await?;
                }
                continue;
            }

            let cure = if is_rebuild {
                KEEP_ROWS
            } else {
                "rebuild a table within one file, or put PRAGMA foreign_keys = OFF first"
            };
            let cause = format!(
                "this DROP TABLE deletes or changes the rows of {child} that refer to {table}, \
                 directly or through another table: {cure}"
            );
            if has_rows && !is_rebuild && !self.is_as_written {
                // Perhaps no child row refers to the table, so object only if rows change.
                self.expect_rows(&child, number, cause).await?;
            } else if has_rows || self.is_strict && !self.is_migration {
                self.raise_objection(cause)?;
            } else {
                // No row is lost, and a released file must still run on a new database.
                self.warn(format!("{cause} (here {child} was empty)"));
            }
        }
        Ok(())
    }

    /// Objects with `cause` unless `table` has its present rows after the statement `due`.
    async fn expect_rows(
        &mut self,
        table: &str,
        due: usize,
        cause: String,
    ) -> Result<(), DatabaseError> {
        self.copies += 1;
        let copy = format!("quire_before_{}", self.copies);
        self.refills.push(Refill::begin(self.tx, table, copy, due, cause).await?);
        Ok(())
    }

    /// Records the child rows that stay, because the statement `number` drops `table` without the
    /// ON DELETE actions. The rest of the file may expect those rows to be gone.
    pub(super) async fn record_unemptied_children(
        &mut self,
        table: &str,
        number: usize,
        rebuilds: &Rebuilds<'_>,
    ) -> Result<(), DatabaseError> {
        for child in foreign_keys::changed_by_drop(self.tx, table).await? {
            if let Some(due) = rebuilds.last_insert(number, &child)
                && foreign_keys::has_rows(self.tx, &child).await?
            {
                let duplicates_before = refill::count_duplicates(self.tx, &child).await?;
                self.unemptied_children.push(SparedChild { child, due, duplicates_before });
            }
        }
        Ok(())
    }

    async fn expect_refill(
        &mut self,
        child: &str,
        views: &[String],
        number: usize,
        due: usize,
        rebuilds: &Rebuilds<'_>,
    ) -> Result<(), DatabaseError> {
        let is_refill = |at: &usize| rebuilds.inserts(*at, child);
        let first_refill = (number..due).find(is_refill).unwrap_or(due);
        if rebuilds.is_used_between(number, first_refill, child, views) {
            self.raise_objection(format!(
                "this DROP TABLE deletes the rows of {child}, which the file uses before it puts \
                 them back: {KEEP_ROWS}"
            ))?;
        }

        // What a trigger removes must come back too, as the entries of a full-text index do.
        let mut tables = vec![child.to_owned()];
        for trigger in refill::delete_triggers(self.tx, child).await? {
            self.warn(format!("a DROP TABLE fires the DELETE triggers of {child}"));
            for (how, table) in statement::tables(&trigger) {
                if how == Use::Change && !self.is_as_written {
                    tables.push(table.to_owned());
                }
            }
        }
        for table in tables {
            let due = rebuilds.last_insert(due, &table).unwrap_or(due);
            let cause = format!(
                "a DROP TABLE has deleted or changed rows of {table}, and this statement does not \
                 put them back as they were: {KEEP_ROWS}"
            );
            self.expect_rows(&table, due, cause).await?;
        }
        Ok(())
    }

    /// Checks the tables that the statement `number` should have filled again, and those that it
    /// should not have.
    pub(super) async fn check_refills(&mut self, number: usize) -> Result<(), DatabaseError> {
        let due: Vec<Refill> = self.refills.extract_if(.., |it| it.due == number).collect();
        for refill in due {
            if !refill.finish(self.tx).await? {
                self.raise_objection(refill.cause)?;
            }
        }

        let due: Vec<SparedChild> =
            self.unemptied_children.extract_if(.., |it| it.due == number).collect();
        for SparedChild { child, duplicates_before, .. } in due {
            if refill::count_duplicates(self.tx, &child).await? > duplicates_before {
                self.raise_objection(format!(
                    "a rebuild has kept the rows of {child}, and the file inserts some of them \
                     again: leave that out, or write PRAGMA foreign_keys = OFF first if the \
                     duplicates are meant"
                ))?;
            }
        }
        Ok(())
    }
}

/// True if a comment contains the first words of a statement that writes.
fn may_be_sql(comment: &str) -> bool {
    let words: Vec<&str> = comment.split(tables::ends_name).filter(|it| !it.is_empty()).collect();
    let has = |firsts: &str, seconds: &str, distance: usize| {
        words.iter().enumerate().filter(|(_, word)| is_listed(word, firsts)).any(|(at, _)| {
            words[at + 1..].iter().take(distance).any(|word| is_listed(word, seconds))
        })
    };
    has("CREATE ALTER DROP", "TABLE INDEX VIEW TRIGGER", 2)
        || has("INSERT REPLACE", "INTO", 3)
        || has("DELETE", "FROM", 1)
        || has("UPDATE", "SET", 6)
        || has("PRAGMA", "user_version application_id", 2)
}

/// Returns the line of the first ROLLBACK TO that names no open savepoint of `text`.
fn unmatched_rollback_line(text: &str) -> Option<usize> {
    let mut open = Vec::new();
    for piece in sql::pieces(text) {
        match sql::control(piece.text) {
            Some(Control::Savepoint) => open.push(sql::savepoint(piece.text)),
            Some(Control::Release) => {
                let name = sql::savepoint(piece.text);
                let newest = open.iter().rposition(|it| *it == name);
                // Both statements end all later savepoints. RELEASE ends the named one too.
                match (Verb::of(piece.text), newest) {
                    (Verb::Rollback, None) => return Some(piece.line),
                    (Verb::Rollback, Some(at)) => open.truncate(at + 1),
                    (_, at) => open.truncate(at.unwrap_or(0)),
                }
            }
            _ => {}
        }
    }
    None
}

/// Finds a call such as `changes()` whose value the file has not set. Returns its line too.
fn inherited_counter(text: &str) -> Option<(&'static str, usize)> {
    Counter::ALL.into_iter().find_map(|counter| {
        for piece in sql::pieces(text) {
            let verb = Verb::of(piece.text);
            // A trigger or a view only stores the call.
            if verb.counts_changes() && counter.is_called_by(piece.text) {
                return Some((counter.function(), piece.line));
            }
            // Any WITH counts as a write, because released files may rely on that.
            if verb == Verb::With || counter.is_set_by(piece.text) {
                break;
            }
        }
        None
    })
}
