//! The tables of an SQLite file: what a dry run shows of them, and what the cluster would lose if
//! the file replaced a database.

use std::io::Write;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use quire_schema::vector_index::CreateIndex;
use rusqlite::Connection;

use crate::data::database::explain;
use crate::data::readable::ReadHandle;
use crate::output::escape::one_line;
use crate::process::plural;
use quire_base::sql::lexer::{self, quoted};
use quire_client::{Client, DriverError};
use quire_events::db::{Database, DbError, ReadLevel, Statement};

use super::report::{first_rows, show_rows};
use crate::data::files::remarks::{self, FileFinding};

const TABLES: &str = r"SELECT name FROM pragma_table_list
    WHERE schema = 'main' AND type IN ('table', 'virtual')
    AND name NOT LIKE 'sqlite\_%' ESCAPE '\' AND name NOT LIKE '\_quire\_%' ESCAPE '\'
    AND name != 'quire_imports' ORDER BY name";

/// The schema gate, which coordinates schema upgrades, reserves table names with this prefix.
const GATE_PREFIX: &str = "quire_";

/// Lists the stored columns of a table. A generated column holds nothing that could be lost.
const STORED_COLUMNS: &str = "SELECT name FROM pragma_table_info(?1, 'main')";
const FIND_COLUMN: &str =
    "SELECT 1 FROM pragma_table_xinfo(?, 'main') WHERE name = ? COLLATE NOCASE";

/// Most tables with their first rows in a dry run, and most tables that a message names.
const SHOWN_TABLES: usize = 10;

/// Time limit for reading the present database. A broken one must stay replaceable.
const READ_MAX: Duration = Duration::from_secs(10);

fn tables(file: &Connection) -> rusqlite::Result<Vec<String>> {
    file.prepare(TABLES)?.query_map([], |row| row.get(0))?.collect()
}

fn any_row(table: &str) -> String {
    format!("SELECT 1 FROM main.{} LIMIT 1", quoted(table))
}

/// Returns `None` if the table is missing or cannot be read.
pub(super) fn has_rows(file: &Connection, table: &str) -> Option<bool> {
    file.prepare(&any_row(table)).and_then(|mut query| query.exists([])).ok()
}

fn has_column(file: &Connection, table: &str, column: &str) -> bool {
    file.prepare(FIND_COLUMN).and_then(|mut query| query.exists([table, column])).unwrap_or(false)
}

/// Notes the tables that name a collation of another program, such as Android's LOCALIZED.
pub(super) fn unknown_collations(file: &Connection) -> Result<Option<FileFinding>> {
    const DEFINITIONS: &str =
        "SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND sql LIKE '%COLLATE%'";
    let is_unknown =
        |name: &str| file.prepare(&format!("SELECT 'a' < 'b' COLLATE {name}")).is_err();
    let mut found = Vec::new();
    let mut query = file.prepare(DEFINITIONS)?;
    for row in
        query.query_map([], |row| Ok((row.get::<_, String>(0)?, row.get::<_, String>(1)?)))?
    {
        let (table, sql) = row?;
        let tokens: Vec<&str> = lexer::tokens(&sql).collect();
        let unknown =
            tokens.windows(2).find(|it| lexer::is_any(it[0], &["COLLATE"]) && is_unknown(it[1]));
        found.extend(unknown.map(|pair| one_line(&format!("{} in {table}", pair[1])).to_string()));
    }
    found.truncate(SHOWN_TABLES);
    Ok((!found.is_empty()).then(|| FileFinding::new(remarks::COLLATION, &found.join(", "))))
}

/// Fails for a vector index that libSQL has built, because SQLite can neither check nor update it.
pub(super) fn check_vector_indexes(file: &Connection) -> Result<()> {
    let mut indexes = file.prepare("SELECT name, sql FROM sqlite_schema WHERE type = 'index'")?;
    let mut rows = indexes.query([])?;
    let mut names: Vec<String> = Vec::new();
    while let Some(row) = rows.next()? {
        if row.get_ref(1)?.as_str().is_ok_and(|sql| CreateIndex::parse(sql).is_some()) {
            names.push(row.get(0)?);
        }
    }
    ensure!(
        names.is_empty(),
        "only libSQL can read the file's vector indexes ({}): drop them there with DROP INDEX, \
         import the file, and create them again",
        names.join(", ")
    );
    Ok(())
}

/// Writes each table with its number of rows, and the first rows of the first tables.
pub(super) fn show(file: &Connection, checks: bool, out: &mut dyn Write) -> Result<()> {
    if checks {
        let found = file.query_row("PRAGMA integrity_check(1)", [], |row| row.get(0));
        let found: String = found.unwrap_or_else(|error| error.to_string());
        ensure!(found == "ok", "the file is damaged ({found:.200}): repair it, or use --no-check");
    }

    for (at, table) in tables(file)?.iter().enumerate() {
        let from = format!("FROM main.{}", quoted(table));
        let count = file.query_row(&format!("SELECT count(*) {from}"), [], |row| row.get(0));
        let count: i64 = match count {
            Ok(count) => count,
            Err(error) if checks => return Err(anyhow!("{table}: {error}: use --no-check")),
            Err(error) => {
                let _ = writeln!(out, "{}", one_line(&format!("table {table}: {error}")));
                continue;
            }
        };

        // A closed pipe is no error.
        let _ = writeln!(out, "table {}: {}", one_line(table), plural(count.unsigned_abs(), "row"));
        if at < SHOWN_TABLES
            && count > 0
            && let Ok((names, rows)) = first_rows(file, &format!("SELECT * {from}"))
        {
            show_rows(out, &names, &rows)?;
        }
    }
    Ok(())
}

/// How the cluster's database of the target name compares with the file.
pub(super) enum ExistingDatabase {
    Missing,
    /// The node refuses to say if there is one. It will refuse the import too, and give the reason.
    AccessDenied(DriverError),
    /// It is damaged.
    Unreadable,
    /// The file has each of its tables and columns, and has rows in the tables that have some now.
    LosesNothing,
    /// The file lacks these tables or columns, or all rows of these tables.
    LosesData(String),
}

async fn texts(db: &dyn Database, query: Statement) -> Result<Vec<String>, DbError> {
    let rows = db.read(ReadLevel::Linearizable, query).await?;
    rows.into_iter().map(|mut row| row.take(0)).collect()
}

/// `client` must not create databases.
pub(super) async fn compare(
    client: &Client,
    name: &str,
    file: &Connection,
) -> Result<ExistingDatabase> {
    match client.databases().await {
        Ok(names) if names.iter().any(|it| it == name) => {}
        Ok(_) => return Ok(ExistingDatabase::Missing),
        Err(error @ DriverError::Sqlite { .. }) => {
            return Ok(ExistingDatabase::AccessDenied(error));
        }
        Err(error) => return Err(explain(error)),
    }

    let Ok(ReadHandle { db, has_gate, .. }) = &ReadHandle::open(client, name, Some(READ_MAX)).await
    else {
        return Ok(ExistingDatabase::Unreadable);
    };
    let (Ok(mut present), Ok(brought)) = (texts(&**db, Statement::new(TABLES)).await, tables(file))
    else {
        return Ok(ExistingDatabase::Unreadable);
    };
    // The schema gate recreates its own tables, so they are no loss.
    present.retain(|table| !has_gate || !table.starts_with(GATE_PREFIX));

    let mut lost = Vec::new();
    for table in present {
        if !brought.iter().any(|it| it.eq_ignore_ascii_case(&table)) {
            lost.push(table);
        } else if has_rows(file, &table) == Some(false) {
            match db.read(ReadLevel::Linearizable, Statement::new(any_row(&table))).await {
                Ok(found) if found.is_empty() => {}
                Ok(_) => lost.push(format!("the rows of {table}")),
                Err(_) => lost.push(format!("any rows of {table}, which cannot be read")),
            }
        } else {
            match texts(&**db, Statement::new(STORED_COLUMNS).bind(&table)).await {
                Ok(mut columns) => {
                    columns.retain(|column| !has_column(file, &table, column));
                    lost.extend(columns.iter().map(|it| format!("the column {it} of {table}")));
                }
                Err(_) => lost.push(format!("any columns of {table}, which cannot be read")),
            }
        }
    }

    if lost.len() > SHOWN_TABLES {
        let more = lost.split_off(SHOWN_TABLES).len();
        lost.push(format!("and {more} more"));
    }
    Ok(if lost.is_empty() {
        ExistingDatabase::LosesNothing
    } else {
        ExistingDatabase::LosesData(lost.join(", "))
    })
}
