//! Runs the statements of one update, patch file or flattened schema. An error names the file, the
//! statement and the line.
//!
//! A part that would skip SQL, or run a down section, is an [objection](objections). A part that
//! has no effect and harms nothing gets a warning. It is an error only for a strict schema.
//!
//! *Invariant*: no statement begins or ends a transaction. Each statement takes effect, fails, or
//! is named in the log.

mod liquibase;
mod objections;

use std::borrow::Cow;
use std::time::Duration;

use super::rebuild::Rebuilds;
use super::refill::{Refill, SparedChild};
use super::temporary::TempObjects;
use crate::alter_column::{ColumnAlteration, transaction::alter};
use crate::database::{Answer, Tx};
use crate::error::{Context, DatabaseError, DatabaseErrorKind, Error};
use crate::foreign_keys::{self, ForeignKeys, foreign_keys_switch};
use crate::sections::{DownSection, Sections};
use crate::statement::is_listed;
use quire_client::sql::pragma::Pragma;
use quire_client::sql::{self, Verb};
use quire_client::{Rows, Value, params};

/// An error shows at most this many characters of a statement's first line.
const SHOWN_MAX: usize = 80;

/// PRAGMAs that change no data, and that a node accepts and ignores. In a transaction, plain SQLite
/// ignores them, refuses them, or answers with a row.
const HARMLESS: &str = "analysis_limit busy_timeout encoding journal_mode journal_size_limit \
                        locking_mode mmap_size page_size synchronous temp_store threads \
                        wal_autocheckpoint wal_checkpoint";

/// Boolean PRAGMAs that outlast a transaction. All are off on a new connection.
const PERSISTENT_PRAGMAS: &str = "case_sensitive_like ignore_check_constraints legacy_alter_table query_only \
                       recursive_triggers secure_delete";

/// PRAGMAs that take an argument, and may answer with rows.
const REPORTS: &str = "foreign_key_list index_info index_list index_xinfo optimize table_info \
                       table_list table_xinfo";

/// Runs the statements of a text in order. Skips its down section, such as the part after
/// `-- +goose Down`.
///
/// `PRAGMA foreign_keys` takes effect, until the end of the text at most. The DROP TABLE of a
/// table's rebuild keeps the child rows even without that PRAGMA.
///
/// # Errors
///
/// [`Error::Statement`]: a statement failed. The statements before it were executed. Another error:
/// the text has broken a foreign key while foreign keys were off. The caller must roll back then.
pub async fn script(tx: &mut dyn Tx, file: &str, text: &str) -> Result<(), Error> {
    let mut script = Script::new(tx, file, false);
    let done = script.run_up(&Sections::of(file, text, DownSection::ByComments)).await;
    // The caller owns the transaction, and may want its other settings to last.
    script.pragmas_to_reset.clear();
    script.finish(done).await
}

/// Transaction as one file or one update in Rust sees it.
pub(crate) struct Script<'a> {
    tx: &'a mut dyn Tx,
    file: &'a str,
    is_strict: bool,
    /// True for a file of `quire migrate`, which was written for another tool.
    is_migration: bool,
    /// Warnings about such a file, such as of skipped parts.
    warnings: Vec<String>,
    /// True for an update or a migration, which cannot be edited once a database has applied it.
    is_released: bool,
    /// True when the file is listed in `run-as-written`, so it runs in spite of objections.
    is_as_written: bool,
    refills: Vec<Refill>,
    /// Number of temporary copies made for `refills` so far.
    copies: usize,
    unemptied_children: Vec<SparedChild>,
    keys: ForeignKeys,
    /// True when the file cannot switch foreign keys on, as in another tool's transaction.
    keeps_foreign_keys_off: bool,
    /// PRAGMAs to switch off at the end, such as the [`PERSISTENT_PRAGMAS`] ones that are on.
    pragmas_to_reset: Vec<String>,
}

/// What a file of `quire migrate` leaves to its caller.
pub(crate) struct ScriptResult {
    /// State before the file, to check the foreign keys against.
    pub(crate) keys: ForeignKeys,
    pub(crate) warnings: Vec<String>,
}

impl<'a> Script<'a> {
    pub(crate) fn new(tx: &'a mut dyn Tx, file: &'a str, is_strict: bool) -> Script<'a> {
        Script {
            tx,
            file,
            is_strict,
            is_migration: false,
            warnings: Vec::new(),
            is_released: false,
            is_as_written: false,
            refills: Vec::new(),
            copies: 0,
            unemptied_children: Vec::new(),
            keys: ForeignKeys::default(),
            keeps_foreign_keys_off: false,
            pragmas_to_reset: Vec::new(),
        }
    }

    /// Marks the text as an update or a migration, which may be listed in `run-as-written`.
    pub(crate) fn released(self, is_as_written: bool) -> Script<'a> {
        Script { is_released: true, is_as_written, ..self }
    }

    /// Runs a file, without the down section that its comments mark.
    pub(super) async fn run(self, text: &str) -> Result<(), Error> {
        let sections = Sections::of(self.file, text, DownSection::ByComments);
        self.run_sections(&sections).await
    }

    pub(super) async fn run_sections(mut self, sections: &Sections) -> Result<(), Error> {
        let done = self.run_up(sections).await;
        self.finish(done).await
    }

    async fn run_up(&mut self, sections: &Sections) -> Result<(), Error> {
        sections.check(self.is_as_written).within(self.file)?;
        if sections.has_down {
            tracing::info!(file = self.file, "the down section of this file does not run");
        }
        self.keys.limit_to(&sections.up);
        self.keys.snapshot_if_deferral_ends(self.tx, &sections.up).await.within(self.file)?;
        self.run_text(&sections.up).await
    }

    /// Runs the SQL of a file of `quire migrate`. The caller checks the foreign keys.
    pub(crate) async fn run_migration(
        mut self,
        text: &str,
        has_foreign_keys: bool,
    ) -> Result<ScriptResult, Error> {
        self.is_migration = true;
        self.keys.limit_to(text);

        // SQLite checks deferred foreign keys only in the commit, which names no file, and which a
        // dry run lacks.
        let defers = sql::words(text).any(|word| is_listed(word, "DEFERRED defer_foreign_keys"));
        let deferred = "SELECT count(*) FROM sqlite_master WHERE sql LIKE '%DEFERRED%'";
        if defers || self.query_integer(deferred, params![]).await? > 0 {
            self.keys.snapshot_violations(self.tx).await?;
            self.pragmas_to_reset.push("defer_foreign_keys".to_owned());
        }
        self.keys.record_altered_tables(self.tx, text).await?;
        if !has_foreign_keys {
            self.keeps_foreign_keys_off = true;
            self.keys.set(self.tx, false).await?;
        }

        let done = self.run_text(text).await;
        let restored = self.restore().await;
        done?;
        restored.within(self.file)?;
        Ok(ScriptResult { keys: self.keys, warnings: self.warnings })
    }

    /// Restores the connection's settings, so that the next update does not depend on this one.
    /// Then checks the foreign keys, unless `done` is an error.
    pub(super) async fn finish(mut self, done: Result<(), Error>) -> Result<(), Error> {
        let restored = self.restore().await;
        done?;
        restored.within(self.file)?;
        let mismatch = self.keys.check(self.tx).await.within(self.file)?;
        match mismatch {
            Some(mismatch) => self.report_no_effect(&mismatch).within(self.file),
            None => Ok(()),
        }
    }

    async fn restore(&mut self) -> Result<(), DatabaseError> {
        self.keys.restore(self.tx).await?;
        for name in &self.pragmas_to_reset {
            // `secure_delete` answers with a row.
            self.tx.query(&format!("PRAGMA {name} = OFF"), params![]).await?;
        }
        Ok(())
    }

    fn report_no_effect(&mut self, text: &str) -> Result<(), DatabaseError> {
        if self.is_strict {
            return self.raise_objection(text.to_owned());
        }
        tracing::warn!(file = self.file, cause = text, "a part of this file has no effect");
        Ok(())
    }

    async fn run_text(&mut self, text: &str) -> Result<(), Error> {
        // Some editors begin a file with a byte order mark.
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        self.check_skipped(text).within(self.file)?;
        self.check_checkpoint(text).await.within(self.file)?;
        let keys = |piece: sql::Piece<'_>| {
            Pragma::parse_exact(piece.text).filter(|it| it.is("foreign_keys"))?.boolean()
        };
        // A final OFF is suspect, except after an ON: then it only restores SQLite's default.
        if !self.keys.wants_off()
            && sql::pieces(text).last().and_then(keys) == Some(false)
            && sql::pieces(text).all(|piece| keys(piece) != Some(true))
        {
            let unused = "PRAGMA foreign_keys = OFF ends with this file: put it into the file \
                          that needs it";
            let cure = if self.is_migration { ", or pass --no-foreign-keys" } else { "" };
            self.report_no_effect(&format!("{unused}{cure}")).within(self.file)?;
        }
        self.check_text(text).within(self.file)?;

        let mut temporary = None;
        if self.is_released && !self.is_as_written {
            temporary = TempObjects::before(self.tx, text).await.within(self.file)?;
        }
        self.run_pieces(text).await?;
        if let Some(temporary) = temporary {
            temporary.drop_later(self.tx).await.within(self.file)?;
        }
        Ok(())
    }

    async fn run_pieces(&mut self, text: &str) -> Result<(), Error> {
        let rebuilds = Rebuilds::of(text);
        let is_of_liquibase = liquibase::is_changelog(text);
        let mut checked = 0;
        for (number, piece) in (1..).zip(sql::pieces(text)) {
            if is_of_liquibase {
                let end = piece.start + piece.text.len();
                self.check_conditions(&text[checked..end]).await.within(self.file)?;
                checked = end;
            }

            let mut done = self.run_piece(piece.text, number, &rebuilds).await;
            if done.is_ok() {
                done = self.check_refills(number).await;
            }
            done.map_err(|cause| Error::Statement {
                file: self.file.to_owned(),
                number,
                line: piece.line,
                statement: statement_excerpt(piece.text),
                cause,
            })?;
        }
        Ok(())
    }

    async fn run_piece(
        &mut self,
        text: &str,
        number: usize,
        rebuilds: &Rebuilds<'_>,
    ) -> Result<(), DatabaseError> {
        use sql::Control::{Begin, Commit, Rollback};
        if matches!(sql::control(text), Some(Begin | Commit | Rollback)) {
            let text = "the file already runs in a transaction: remove BEGIN, COMMIT and ROLLBACK";
            return Err(DatabaseError::refused(text));
        }
        let nulls = self.check_parameters(text)?;

        // A rebuild drops its table with foreign keys off, so that no child row is deleted.
        if let Some(table) = rebuilds.drops_for_rebuild(number).filter(|_| !self.keys.wants_off()) {
            let children = foreign_keys::children(self.tx, Some(table)).await?;
            let is_refilled = children.iter().any(|child| rebuilds.may_refill(number, child));
            if !children.is_empty() && !is_refilled {
                tracing::info!(file = self.file, table, "a table is rebuilt: its child rows stay");
                self.record_unemptied_children(table, number, rebuilds).await?;
                self.keys.set(self.tx, false).await?;
                self.run_statement(text, params![]).await?;
                return self.keys.restore(self.tx).await;
            }
        }
        if let Some(table) = rebuilds.drops(number).filter(|_| !self.keys.wants_off()) {
            self.check_drop(table, number, rebuilds).await?;
            if self.is_as_written {
                foreign_keys::allow_actions(self.tx).await?;
            }
        }

        // Alembic records its version with INSERT ... RETURNING.
        if matches!(Verb::of(text), Verb::Insert | Verb::Update | Verb::Delete | Verb::With)
            && sql::words(text).any(|word| is_listed(word, "RETURNING"))
        {
            return self.query(text, nulls).await.map(drop);
        }
        if self.is_migration && self.run_tools_statement(text, &nulls).await? {
            return Ok(());
        }
        self.run_statement(text, nulls).await.map(drop)
    }

    /// Handles a statement that other migration tools accept, but the gate refuses. Returns false
    /// for any other statement.
    async fn run_tools_statement(
        &mut self,
        text: &str,
        nulls: &[Value],
    ) -> Result<bool, DatabaseError> {
        // VACUUM changes no row, and cannot run in a transaction.
        if sql::lexer::tokens(text).all(|token| is_listed(token, "VACUUM main ;"))
            && Verb::of(text) == Verb::Vacuum
        {
            let warning = "VACUUM was skipped: to shrink the database, send it with `quire sql`";
            self.warnings.push(warning.to_owned());
            return Ok(true);
        }

        let pragma = Pragma::parse_exact(text);
        if pragma.as_ref().is_some_and(|it| is_listed(it.name, "integrity_check quick_check")) {
            let found: Vec<String> = self.query(text, params![]).await?.to()?;
            return match found.iter().find(|line| *line != "ok") {
                Some(line) => Err(DatabaseError::refused(format!("the check has found: {line}"))),
                None => Ok(true),
            };
        }

        // Other tools discard rows, and some put a SELECT into each new file.
        let only_reads = match pragma {
            Some(pragma) => {
                let is_handled =
                    is_listed(pragma.name, HARMLESS) || is_listed(pragma.name, "foreign_key_check");
                !is_handled && (pragma.argument.is_none() || is_listed(pragma.name, REPORTS))
            }
            None => sql::is_read_only(text),
        };
        if only_reads {
            self.query(text, nulls.to_vec()).await?;
        }
        Ok(only_reads)
    }

    async fn run_statement(
        &mut self,
        text: &str,
        params: Vec<Value>,
    ) -> Result<u64, DatabaseError> {
        let Some(pragma) = Pragma::parse_exact(text) else {
            self.keys.refuse_if_cascading(self.tx, text).await?;
            if self.is_migration
                && let Some(change) = ColumnAlteration::parse(text)
            {
                return alter(self.tx, change).await;
            }
            return self.tx.execute(text, params).await;
        };
        if self.intercept_pragma(text).await? {
            return Ok(0);
        }

        let name = pragma.name;
        if is_listed(name, "foreign_key_check") {
            return foreign_keys::run_check(self.tx, text).await.map(|()| 0);
        }
        if is_listed(name, HARMLESS) {
            tracing::info!(file = self.file, name, "a migration skips this PRAGMA");
            return Ok(0);
        }
        if pragma.is("auto_vacuum")
            && let Some(mode) = pragma.auto_vacuum_mode()
        {
            let is_on = self.query_integer("PRAGMA auto_vacuum", params![]).await? != 0;
            let wants_on = mode != 0;
            if is_on != wants_on {
                let cause = "PRAGMA auto_vacuum needs a VACUUM, which no migration can run: send \
                             both with `quire sql`";
                if self.is_migration {
                    self.warnings.push(cause.to_owned());
                    return Ok(0);
                }
                return self.report_no_effect(cause).map(|()| 0);
            }
        }
        if pragma.is("secure_delete") {
            return self.tx.query(text, params).await.map(|_| 0);
        }

        let changed = self.tx.execute(text, params).await?;
        // A node refuses an unknown PRAGMA, but plain SQLite ignores it.
        let known = "SELECT count(*) FROM pragma_pragma_list WHERE name = lower(?)";
        match self.query_integer(known, params![name]).await {
            Ok(0) => self.report_no_effect(&format!("SQLite has no PRAGMA {name}"))?,
            Err(error) if error.kind != DatabaseErrorKind::Refused => return Err(error),
            // An old SQLite does not have the list.
            _ => {}
        }
        Ok(changed)
    }

    /// Runs a statement that sets foreign keys, and returns true. Otherwise only records a setting
    /// that must be restored, and returns false.
    async fn intercept_pragma(&mut self, text: &str) -> Result<bool, DatabaseError> {
        let Some(pragma) = Pragma::parse_exact(text) else { return Ok(false) };
        let Some(on) = pragma.boolean() else { return Ok(false) };
        if is_listed(pragma.name, "foreign_keys") || foreign_keys_switch(text).is_some() {
            return self.keys.set(self.tx, on && !self.keeps_foreign_keys_off).await.map(|()| true);
        }
        if is_listed(pragma.name, PERSISTENT_PRAGMAS) {
            self.pragmas_to_reset.retain(|name| !name.eq_ignore_ascii_case(pragma.name));
            self.pragmas_to_reset.extend(on.then(|| pragma.name.to_owned()));
        }
        Ok(false)
    }

    async fn query_integer(
        &mut self,
        query: &str,
        params: Vec<Value>,
    ) -> Result<i64, DatabaseError> {
        let mut numbers: Vec<i64> = self.tx.query(query, params).await?.to()?;
        Ok(numbers.pop().unwrap_or_default())
    }
}

impl Tx for Script<'_> {
    fn execute<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, u64> {
        Box::pin(self.run_statement(sql, params))
    }

    fn query<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, Rows> {
        Box::pin(async move {
            if self.intercept_pragma(sql).await? {
                return Ok(Rows::new(Vec::new(), Vec::new()));
            }
            self.keys.refuse_if_cascading(self.tx, sql).await?;
            self.tx.query(sql, params).await
        })
    }

    fn exempt(&mut self) -> Answer<'_, ()> {
        self.tx.exempt()
    }

    fn set_statement_timeout(&mut self, limit: Duration) {
        self.tx.set_statement_timeout(limit);
    }

    fn gate_sql<'s>(&self, sql: &'s str) -> Cow<'s, str> {
        self.tx.gate_sql(sql)
    }

    fn commit(self: Box<Self>) -> Answer<'static, ()> {
        Box::pin(std::future::ready(Err(DatabaseError::refused("an update cannot commit"))))
    }

    fn rollback(self: Box<Self>) -> Answer<'static, ()> {
        Box::pin(std::future::ready(Err(DatabaseError::refused("an update cannot roll back"))))
    }
}

fn statement_excerpt(statement: &str) -> String {
    let line = statement.lines().next().unwrap_or_default().trim_end();
    match line.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}...", line.get(..end).unwrap_or_default()),
        None => line.to_owned(),
    }
}
