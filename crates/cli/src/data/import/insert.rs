//! One transaction of an import of rows.
//!
//! *Invariant*: it inserts all its rows or none. Each row that a constraint or a trigger drops is
//! counted.

use anyhow::{Result, anyhow, ensure};

use quire_base::sql::lexer::quoted;
use quire_client::{DriverError, Session, params};

use super::definition;
use super::rows::InsertBatch;
use super::table::ClusterTable;
use crate::data::files::column::Column;
use crate::data::files::remarks::{self, FileFinding};

pub(super) struct ImportPart<'a> {
    table: &'a ClusterTable,
    columns: &'a [Column],
    /// True if the import begins its own transaction. False within one that the user of the shell
    /// has begun, where a savepoint is used instead.
    owns_transaction: bool,
    is_open: bool,
    /// The statement for one row, and what each further row adds.
    first: String,
    next: String,
    /// Number of rows that were sent, and of those that SQLite has stored.
    pub sent: u64,
    stored: u64,
    /// The table's row count at the start, if it has ON CONFLICT REPLACE.
    before: Option<u64>,
}

impl<'a> ImportPart<'a> {
    pub(super) fn new(
        table: &'a ClusterTable,
        columns: &'a [Column],
        owns_transaction: bool,
    ) -> ImportPart<'a> {
        let list = |of: fn(&Column) -> String| columns.iter().map(of).collect::<Vec<_>>().join(",");
        let row =
            list(|it| it.default.as_ref().map_or("?".into(), |sql| format!("iif(?,?,{sql}\n)")));
        let names = list(|it| quoted(&it.name));
        ImportPart {
            table,
            columns,
            owns_transaction,
            is_open: false,
            first: format!("INSERT INTO {}({names}) VALUES({row})", table.quoted),
            next: format!(",({row})"),
            sent: 0,
            stored: 0,
            before: None,
        }
    }

    /// The first part creates the table, or changes its columns.
    pub(super) async fn begin(&mut self, session: &mut Session, is_first: bool) -> Result<()> {
        const SELF_REFERENCES: &str =
            "SELECT 1 FROM pragma_foreign_key_list(?1) WHERE \"table\" = ?1 COLLATE NOCASE";
        let ClusterTable { name, quoted: target, .. } = self.table;
        self.sent = 0;
        self.stored = 0;
        let begin = if self.owns_transaction { "BEGIN IMMEDIATE" } else { "SAVEPOINT quire_file" };
        session.execute(begin, params![]).await?;
        self.is_open = true;

        if is_first && self.table.columns.is_empty() {
            let create = format!("CREATE TABLE {target}({})", definition::list(self.columns));
            session.execute(&create, params![]).await?;
        } else if is_first {
            definition::change(session, self.table, self.columns).await?;
        }
        if self.owns_transaction
            && !session.query(SELF_REFERENCES, params![&**name]).await?.rows.is_empty()
        {
            // A row may refer to a later one.
            session.execute("PRAGMA defer_foreign_keys = ON", params![]).await?;
        }
        if self.table.replaces_rows {
            self.before = Some(self.count(session).await?);
        }
        session.execute("SAVEPOINT quire_rows", params![]).await?;
        Ok(())
    }

    async fn count(&self, session: &mut Session) -> Result<u64> {
        let query = format!("SELECT count(*) FROM {}", self.table.quoted);
        let counts: Vec<i64> = session.query_as(&query, params![]).await?;
        Ok(counts.first().map_or(0, |count| count.unsigned_abs()))
    }

    /// If SQLite refuses the batch, inserts its rows one by one to find the line.
    pub(super) async fn insert(
        &mut self,
        session: &mut Session,
        batch: &InsertBatch,
    ) -> Result<()> {
        let InsertBatch { lines, values, .. } = batch;
        let sql = self.first.clone() + &self.next.repeat(lines.len() - 1);
        match session.execute(&sql, &values[..]).await {
            Ok(done) => self.stored += done.rows_affected,
            Err(error) => {
                // Fails if the transaction has ended. Single rows would then autocommit.
                let is_undone = matches!(error, DriverError::Sqlite { .. })
                    && session.execute("ROLLBACK TO quire_rows", params![]).await.is_ok();
                ensure!(is_undone, "lines {} to {}: {error}", lines[0], lines[lines.len() - 1]);
                for (line, row) in lines.iter().zip(values.chunks(values.len() / lines.len())) {
                    let done = session.execute(&self.first, row).await;
                    let done = done.map_err(|error| anyhow!("line {line}: {error}"))?;
                    self.stored += done.rows_affected;
                }
            }
        }
        self.sent += lines.len() as u64;
        session.execute("RELEASE quire_rows; SAVEPOINT quire_rows", params![]).await?;
        Ok(())
    }

    /// Returns the notes about rows that are not in the table now.
    pub(super) async fn losses(&self, session: &mut Session) -> Result<Vec<FileFinding>> {
        let mut findings = Vec::new();
        if self.stored < self.sent {
            findings.push(FileFinding::new(
                remarks::SKIPPED_ROWS,
                &(self.sent - self.stored).to_string(),
            ));
        }
        if let Some(before) = self.before {
            let replaced = (before + self.stored).saturating_sub(self.count(session).await?);
            if replaced > 0 {
                findings.push(FileFinding::new(remarks::REPLACED_ROWS, &replaced.to_string()));
            }
        }
        Ok(findings)
    }

    pub(super) async fn commit(&mut self, session: &mut Session) -> Result<(), DriverError> {
        let commit = if self.owns_transaction { "COMMIT" } else { "RELEASE quire_file" };
        session.execute(commit, params![]).await?;
        self.is_open = false;
        Ok(())
    }

    /// Rolls back the part, unless it is committed.
    pub(super) async fn undo(self, session: &mut Session) {
        if !self.is_open {
            return;
        }
        let undo = if self.owns_transaction {
            "ROLLBACK"
        } else {
            "ROLLBACK TO quire_file; RELEASE quire_file"
        };
        // This fails only if the whole transaction is lost, which also undoes the rows.
        let _ = session.execute(undo, params![]).await;
    }
}
