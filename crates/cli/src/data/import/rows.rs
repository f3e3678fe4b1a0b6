//! Inserts the rows of a CSV or JSON file into a table, for `quire import` and for `.import`.
//!
//! The file is checked before the transaction begins, so a slow pipe holds up no other writer.
//!
//! *Invariant*: all rows are inserted, or none.

use std::fs::File;
use std::io::{BufRead, Read, Seek as _};
use std::path::Path;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

use quire_admin::process::{note, progress_bar};
use quire_base::sql::lexer::{is_any, quoted};
use quire_client::{DriverError, Session, Value, params};
use quire_text::{Encoding, Reader};

use crate::files::column::Column;
use crate::files::input::{Format, Input, name_of};
use crate::files::plan::{Options, Plan, Rows};
use crate::files::remarks::Remarks;
use crate::files::{csv, json};

/// Size of one INSERT. The node keeps a statement with this many parameters prepared.
const BATCH_VALUES: usize = 4000;
const BATCH_BYTES: usize = 1 << 20;

pub(crate) struct Table {
    pub name: String,
    /// The name in SQL, with its schema if the user has named one.
    pub quoted: String,
    /// The columns that an INSERT can fill. Empty if there is no such table.
    pub columns: Vec<Column>,
}

impl Table {
    /// Describes a table that does not exist.
    pub(crate) fn missing(name: &str) -> Table {
        let (schema, name) = split_schema(name);
        let schema = schema.map(|schema| format!("{schema}.")).unwrap_or_default();
        Table { name: name.to_owned(), quoted: schema + &quoted(name), columns: Vec::new() }
    }

    /// `main.t` means `t`, unless a table has that whole name.
    pub(crate) async fn look_up(session: &mut Session, name: &str) -> Result<Table, DriverError> {
        let mut table = Table { name: name.to_owned(), quoted: quoted(name), columns: Vec::new() };
        for (schema, bare) in [(None, name), split_schema(name)] {
            let sql = "SELECT name, type, dflt_value, [notnull] FROM pragma_table_info";
            let schema = schema.map(|schema| format!(", '{schema}'")).unwrap_or_default();
            let found: Vec<(String, String, Option<String>, bool)> =
                session.query_as(&format!("{sql}(?{schema})"), params![bare]).await?;
            for (name, declared, default, is_not_null) in found {
                table.columns.push(Column {
                    default,
                    is_not_null,
                    ..Column::new(&name, &declared)
                });
            }
            if !table.columns.is_empty() {
                break;
            }
            table = Table::missing(name);
        }
        Ok(table)
    }
}

fn split_schema(name: &str) -> (Option<&str>, &str) {
    let parts = name.split_once('.').filter(|(schema, _)| is_any(schema, &["main", "temp"]));
    parts.map_or((None, name), |(schema, name)| (Some(schema), name))
}

/// A file that has passed the first pass.
pub(crate) struct Load {
    name: String,
    table: Table,
    file: File,
    encoding: Option<&'static Encoding>,
    plan: Plan,
}

#[derive(Default)]
struct Batch {
    lines: Vec<u64>,
    values: Vec<Value>,
    bytes: usize,
}

fn text<'a>(
    mut file: &'a File,
    encoding: Option<&'static Encoding>,
    doing: &'static str,
) -> Result<Reader<Box<dyn Read + 'a>>> {
    file.rewind()?;
    let progress = progress_bar(file.metadata()?.len()).with_message(doing);
    Ok(Reader::with_encoding(Box::new(progress.wrap_read(file)), encoding))
}

impl Load {
    pub(crate) async fn check(
        path: &Path,
        format: Option<Format>,
        table: Table,
        options: Options,
    ) -> Result<Load> {
        let (path, name) = (path.to_owned(), name_of(path));
        let check = move || {
            let input = Input::open(&path)?;
            let format = format.unwrap_or_else(|| input.format());
            ensure!(
                !input.is_database() && format != Format::Sql,
                "{name} is a whole database or SQL: use `quire import` without --table, or name \
                 its --format"
            );
            let is_csv = format == Format::Csv;
            ensure!(
                is_csv || options == options.for_json(),
                "{name} is JSON, but an option is for CSV"
            );
            let (survey, encoding) =
                (if is_csv { csv::survey } else { json::survey }, options.encoding);
            let check = || {
                let file = input.into_file()?;
                let open = || Ok(Box::new(text(&file, encoding, "checking")?) as Box<dyn BufRead>);
                let mut plan = survey(&open, &table.columns, &options)?;
                for name in options.date_columns() {
                    let is_known = plan.columns.iter().any(|it| it.name.eq_ignore_ascii_case(name));
                    ensure!(is_known, "--date-format names {name}, which is no column");
                }
                let mut start = text(&file, encoding, "")?;
                start.fill_buf()?;
                plan.detected.insert(1, start.encoding().name().to_owned());
                drop(start);
                Ok((file, plan))
            };
            let (file, plan) = check().map_err(|error| refusal(&name, &error))?;
            Ok(Load { name, table, file, encoding, plan })
        };
        spawn_blocking(check).await?
    }

    /// Inserts the rows, and says what was detected. Returns their number.
    pub(crate) async fn insert(self, session: &mut Session) -> Result<u64> {
        let Load { name, table, file, encoding, plan: Plan { columns, mut detected, rows } } = self;
        let (begin, end, undo) = match session.in_transaction() {
            true => (
                "SAVEPOINT quire_file",
                "RELEASE quire_file",
                "ROLLBACK TO quire_file; RELEASE quire_file",
            ),
            false => ("BEGIN IMMEDIATE", "COMMIT", "ROLLBACK"),
        };
        let is_own = !session.in_transaction();
        session.execute(begin, params![]).await.map_err(|error| refusal(&name, &error.into()))?;
        let (sender, mut batches) = mpsc::channel(4);
        let reader =
            spawn_blocking(move || read(rows, &mut text(&file, encoding, "inserting")?, &sender));
        let inserted = async {
            prepare(session, &table, &columns, is_own).await?;
            let (insert, mut count, mut stored) = (Insert::new(&table, &columns), 0, 0);
            while let Some(batch) = batches.recv().await {
                stored += insert.run(session, &batch).await?;
                count += batch.lines.len() as u64;
            }
            Ok((count, stored, reader.await??))
        };
        let (count, stored, remarks) = match inserted.await {
            Ok(inserted) => inserted,
            Err(error) => {
                // This fails only if the whole transaction is lost, which also undoes the rows.
                let _ = session.execute(undo, params![]).await;
                return Err(refusal(&name, &error));
            }
        };
        match session.execute(end, params![]).await {
            Ok(_) => {}
            Err(DriverError::OutcomeUnknown { cause }) => {
                bail!(
                    "{name}: all rows were imported, or none ({cause}): look before you repeat it"
                )
            }
            Err(error) => return Err(refusal(&name, &anyhow!("at the commit: {error}"))),
        }
        let new = if table.columns.is_empty() { "new " } else { "" };
        detected.push(format!(
            "{new}table {}({})",
            table.name,
            definitions(&columns, str::to_owned)
        ));
        note(format_args!("{name}: {}", detected.join(", ")));
        remarks.lines(&columns).iter().for_each(note);
        if stored < count {
            note(format_args!(
                "warning: ON CONFLICT IGNORE or a trigger took rows ({})",
                count - stored
            ));
        }
        Ok(count)
    }
}

/// Returns the error for a file that has changed nothing.
pub(super) fn refusal(name: &str, error: &anyhow::Error) -> anyhow::Error {
    let error = format!("{error:#}");
    let advice = if error.ends_with("text as UTF-8") {
        ", or use --encoding windows-1252 or the like"
    } else {
        ""
    };
    anyhow!("{name}: {error}{advice}; nothing was imported")
}

fn definitions(columns: &[Column], name: fn(&str) -> String) -> String {
    let all = columns.iter().map(|it| format!("{} {}", name(&it.name), it.declared));
    all.map(|it| it.trim_end().to_owned()).collect::<Vec<_>>().join(", ")
}

/// Makes the second pass.
fn read(rows: Rows, text: &mut dyn BufRead, sender: &mpsc::Sender<Batch>) -> Result<Remarks> {
    let mut batch = Batch::default();
    let send = |batch: &mut Batch| match batch.lines.is_empty() {
        true => Ok(()),
        false => sender.blocking_send(std::mem::take(batch)).ok().context("cancelled"),
    };
    let remarks = rows(text, &mut |line, row| {
        let sizes = row.iter().map(|value| match value {
            Value::Text(text) => text.as_bytes().len(),
            Value::Blob(blob) => blob.len(),
            _ => 0,
        });
        let bytes: usize = sizes.sum();
        if batch.values.len() + row.len() > BATCH_VALUES || batch.bytes + bytes > BATCH_BYTES {
            send(&mut batch)?;
        }
        batch.bytes += bytes;
        batch.lines.push(line);
        batch.values.append(row);
        Ok(())
    })?;
    send(&mut batch).map(|()| remarks)
}

async fn prepare(
    session: &mut Session,
    table: &Table,
    columns: &[Column],
    is_own: bool,
) -> Result<()> {
    const OWN_KEYS: &str =
        "SELECT 1 FROM pragma_foreign_key_list(?1) WHERE \"table\" = ?1 COLLATE NOCASE";
    if table.columns.is_empty() {
        let create = format!("CREATE TABLE {}({})", table.quoted, definitions(columns, quoted));
        session.execute(&create, params![]).await?;
    } else if is_own && !session.query(OWN_KEYS, params![&*table.name]).await?.rows.is_empty() {
        // A row may refer to a later one.
        session.execute("PRAGMA defer_foreign_keys = ON", params![]).await?;
    }
    Ok(session.execute("SAVEPOINT quire_rows", params![]).await.map(drop)?)
}

struct Insert {
    /// The statement for one row.
    first: String,
    /// What each further row adds.
    next: String,
}

impl Insert {
    fn new(table: &Table, columns: &[Column]) -> Insert {
        let list = |of: fn(&Column) -> String| columns.iter().map(of).collect::<Vec<_>>().join(",");
        let row =
            list(|it| it.default.as_ref().map_or("?".into(), |sql| format!("iif(?,?,{sql}\n)")));
        let names = list(|it| quoted(&it.name));
        Insert {
            first: format!("INSERT INTO {}({names}) VALUES({row})", table.quoted),
            next: format!(",({row})"),
        }
    }

    /// Returns the number of stored rows. If SQLite refuses the batch, inserts its rows one by one
    /// to find the line.
    async fn run(&self, session: &mut Session, Batch { lines, values, .. }: &Batch) -> Result<u64> {
        let sql = self.first.clone() + &self.next.repeat(lines.len() - 1);
        let mut stored = 0;
        match session.execute(&sql, &values[..]).await {
            Ok(done) => stored = done.rows_affected,
            Err(error) => {
                // This fails if SQLite has ended the transaction. Each row would then be committed.
                let is_undone = matches!(error, DriverError::Sqlite { .. })
                    && session.execute("ROLLBACK TO quire_rows", params![]).await.is_ok();
                ensure!(is_undone, "lines {} to {}: {error}", lines[0], lines[lines.len() - 1]);
                for (line, row) in lines.iter().zip(values.chunks(values.len() / lines.len())) {
                    let done = session.execute(&self.first, row).await;
                    stored += done.map_err(|error| anyhow!("line {line}: {error}"))?.rows_affected;
                }
            }
        }
        session.execute("RELEASE quire_rows; SAVEPOINT quire_rows", params![]).await?;
        Ok(stored)
    }
}
