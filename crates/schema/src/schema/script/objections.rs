//! Refuses SQL that would run without an error, but perhaps not as its author or its tool meant it.
//!
//! Such a refusal is an *objection*. It stops a node as it stops `quire migrate`, unless the file
//! is listed in `run-as-written`.
//!
//! *Invariant*: no rebuild loses a child row, and no value is left out, without an objection.

use super::Script;
use crate::as_written;
use crate::error::DatabaseError;
use crate::foreign_keys;
use crate::placeholders::{self, Need};
use crate::schema::rebuild::Rebuilds;
use crate::schema::refill::{self, Refill, Spared};
use crate::statement::is_listed;
use quire_client::sql::{self, Control, Verb, lexer};

/// Attributes with which Liquibase runs a changeset only sometimes, or more than once.
const CONDITIONS: [&str; 7] =
    ["context:", "contextfilter:", "dbms:", "ignore:", "labels:", "runalways:", "runonchange:"];

/// The cure for a rebuild that would lose rows.
const KEEP_ROWS: &str =
    "to keep them, switch foreign keys off first with PRAGMA foreign_keys = OFF";

impl Script<'_> {
    fn object(&mut self, cause: String) -> Result<(), DatabaseError> {
        if self.is_as_written {
            self.warn(cause);
            return Ok(());
        }
        if !self.is_released {
            return Err(DatabaseError::refused(cause));
        }
        Err(DatabaseError::refused(format!("{cause}; {}", as_written::advice(self.file))))
    }

    fn warn(&mut self, cause: String) {
        if self.is_migration {
            self.warnings.push(cause);
        } else {
            tracing::warn!(file = self.file, "{cause}");
        }
    }

    /// Objects to the parts of a file that its tool would have evaluated before SQLite sees them.
    pub(super) fn check_text(&mut self, text: &str) -> Result<(), DatabaseError> {
        // `quire migrate` has filled them, and a value may look like a placeholder.
        if !self.is_migration
            && let Some(found) = placeholders::find(text).iter().find(|it| it.need == Need::Always)
        {
            self.object(format!(
                "the placeholder {} would stay as it is, because the gate has no value for it: \
                 write the value into the file",
                found.text.escape_debug()
            ))?;
        }

        let comments = || lexer::with_comments(text).filter(|token| token.starts_with("--"));
        let is_of_liquibase =
            comments().any(|comment| comment.to_ascii_lowercase().contains("liquibase formatted"));
        if is_of_liquibase && lexer::tokens(text).any(|token| token.contains("${")) {
            self.warn("Liquibase's properties such as ${name} stay text".to_owned());
        }
        if is_of_liquibase && let Some(comment) = comments().find(|comment| is_condition(comment)) {
            self.object(format!(
                "the SQL after {:?} would run once, whatever this condition of Liquibase says: \
                 keep only the SQL that must run",
                comment.trim_end()
            ))?;
        }
        if comments().any(|comment| comment.contains("atlas:checkpoint")) {
            self.object(
                "this checkpoint of Atlas would repeat the files before it: leave it out, or them"
                    .to_owned(),
            )?;
        }
        if comments().any(|comment| comment.contains("atlas:txtar")) {
            self.object(
                "all parts of this archive of Atlas would run, whatever its checks find: keep only \
                 the SQL that must run"
                    .to_owned(),
            )?;
        }
        if self.is_released
            && let Some(line) = foreign_rollback(text)
        {
            self.object(format!(
                "the ROLLBACK in line {line} names no savepoint of this file, so it could undo an \
                 earlier file"
            ))?;
        }
        if self.is_released
            && let Some((function, line)) = inherited_counter(text)
        {
            self.object(format!(
                "{function}() in line {line} follows no such write in this file, so it would tell \
                 of Quire's own history: use a query instead"
            ))?;
        }
        let is_of_play = comments().any(|comment| comment.contains("!Ups"));
        if is_of_play && lexer::tokens(text).any(|token| token.contains(";;")) {
            self.object("Play's escape ;; would stay as it is: write one semicolon".to_owned())?;
        }
        let is_of_tern = comments().any(|comment| comment.contains("create above / drop below"));
        if is_of_tern && text.contains("{{") {
            self.object(
                "tern's template {{ }} would stay as it is: write its result into the file"
                    .to_owned(),
            )?;
        }
        Ok(())
    }

    /// Objects to a parameter, which SQLite would take as NULL.
    pub(super) fn check_parameters(&mut self, statement: &str) -> Result<(), DatabaseError> {
        // The arguments of a module are only text.
        if sql::words(statement).take(2).filter(|it| is_listed(it, "CREATE VIRTUAL")).count() == 2 {
            return Ok(());
        }

        let listed = sql::parameter_list(statement).first().map(|(name, _)| *name);
        let Some(name) = listed.or_else(|| sql::tokens(statement).find(|token| *token == "#"))
        else {
            return Ok(());
        };
        let cure = if self.is_migration { ", or ${NAME} for --placeholder" } else { "" };
        self.object(format!(
            "the parameter {} would be NULL: write its value{cure}",
            name.escape_debug()
        ))
    }

    /// Looks at each table that the statement `number` changes by dropping `table` with foreign
    /// keys on.
    pub(super) async fn check_drop(
        &mut self,
        table: &str,
        number: usize,
        rebuilds: &Rebuilds<'_>,
    ) -> Result<(), DatabaseError> {
        let is_rebuild = rebuilds.dropped_by(number).is_some();
        for child in foreign_keys::changed_by_drop(self.tx, table).await? {
            let views = refill::views_of(self.tx, &child).await?;
            let has_rows = foreign_keys::has_rows(self.tx, &child).await?;
            if rebuilds.discards(number, &child, &views) {
                if has_rows && refill::has_delete_trigger(self.tx, &child).await? {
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
            if self.is_migration && !has_rows {
                // An old file must be able to create a new database, where it has nothing to lose.
                self.warn(format!("{cause} (here {child} was empty)"));
            } else if self.is_strict || is_rebuild && has_rows {
                self.object(cause)?;
            } else {
                self.warn(cause);
            }
        }
        Ok(())
    }

    /// Warns of the rows that stay, because the statement `number` drops `table` without the ON DELETE
    /// actions. That is a guess: this file or a later one may expect those rows to be gone.
    pub(super) async fn note_spared(
        &mut self,
        table: &str,
        number: usize,
        rebuilds: &Rebuilds<'_>,
    ) -> Result<(), DatabaseError> {
        for child in foreign_keys::changed_by_drop(self.tx, table).await? {
            if !foreign_keys::has_rows(self.tx, &child).await? {
                continue;
            }
            self.warn(format!(
                "the rebuild of {table} keeps the rows of {child}, as if foreign keys were off: \
                 SQL that puts them back would double them"
            ));
            if let Some(due) = rebuilds.last_insert(number, &child) {
                let duplicates_before = refill::count_duplicates(self.tx, &child).await?;
                self.spared.push(Spared { child, due, duplicates_before });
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
            self.object(format!(
                "this DROP TABLE deletes the rows of {child}, which the file uses before it puts \
                 them back: {KEEP_ROWS}"
            ))?;
        }
        if refill::has_delete_trigger(self.tx, child).await? {
            self.object(format!(
                "this DROP TABLE deletes the rows of {child}, which fires its triggers: {KEEP_ROWS}"
            ))?;
        }
        self.refills.push(Refill::begin(self.tx, child, number, due).await?);
        Ok(())
    }

    /// Checks the tables that the statement `number` should have filled again, and those that it
    /// should not have.
    pub(super) async fn check_refills(&mut self, number: usize) -> Result<(), DatabaseError> {
        let due: Vec<Refill> = self.refills.extract_if(.., |it| it.due == number).collect();
        for refill in due {
            if !refill.finish(self.tx).await? {
                self.object(format!(
                    "a DROP TABLE has deleted or changed rows of {}, and this statement does not \
                     put them back as they were: {KEEP_ROWS}",
                    refill.child
                ))?;
            }
        }

        let due: Vec<Spared> = self.spared.extract_if(.., |it| it.due == number).collect();
        for Spared { child, duplicates_before, .. } in due {
            if refill::count_duplicates(self.tx, &child).await? > duplicates_before {
                self.object(format!(
                    "a rebuild has kept the rows of {child}, and the file inserts some of them \
                     again: leave that out, or write PRAGMA foreign_keys = OFF first if the \
                     duplicates are meant"
                ))?;
            }
        }
        Ok(())
    }
}

/// Returns the line of the first ROLLBACK TO that names no open savepoint of `text`.
fn foreign_rollback(text: &str) -> Option<usize> {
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

/// True for a comment by which Liquibase decides whether SQL runs.
fn is_condition(comment: &str) -> bool {
    let comment = comment.trim_start_matches('-').to_ascii_lowercase();
    let mut words = comment.split_whitespace();
    match words.next() {
        Some("changeset") => {
            words.skip(1).any(|word| CONDITIONS.iter().any(|it| word.starts_with(it)))
        }
        Some(first) => first.starts_with("precondition-") || first.starts_with("ignorelines:"),
        None => false,
    }
}

/// Finds a call of a counter that no earlier statement of the file has set. Returns its line, too.
fn inherited_counter(text: &str) -> Option<(&'static str, usize)> {
    let find = |function: &'static str, sets_it: fn(Verb) -> bool| {
        for piece in sql::pieces(text) {
            let verb = Verb::of(piece.text);
            // A trigger or a view only stores the call.
            if verb.counts_changes() && sql::calls(piece.text, function) {
                return Some((function, piece.line));
            }
            if sets_it(verb) {
                break;
            }
        }
        None
    };
    find("last_insert_rowid", |verb| matches!(verb, Verb::Insert | Verb::With))
        .or_else(|| find("changes", Verb::counts_changes))
}
