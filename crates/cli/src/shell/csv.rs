//! `.import FILE TABLE`: inserts the rows of a CSV file.
//!
//! As in sqlite3, every value is inserted as text, and a missing table is created from the first
//! row. If the table exists, a first row with its column names gives the order of the columns.
//!
//! *Invariant*: all rows are inserted, or none. One statement's rows are in memory at a time.

use std::fs::File;
use std::io::Read;

use anyhow::{Context as _, Result, anyhow, bail, ensure};

use quire_base::sql::lexer::quoted;
use quire_client::{Session, Value, params};

use super::script::BATCH_BYTES;

/// Most parameters of a statement in SQLite.
const PARAMETERS_MAX: usize = 32_766;

/// Line that is read after the file. The parser accepts a quote that is never closed, and reads all
/// that follows as one value. So this line is missing exactly if a quote stays open.
const LAST_LINE: &str = "\u{0}end of the file";

const USAGE: &str = "write .import [--skip ROWS] FILE TABLE";

/// Runs `.import` with these arguments. Returns the number of inserted rows.
pub(super) async fn import(session: &mut Session, arguments: &[&str]) -> Result<u64> {
    let arguments: Vec<&str> = arguments.iter().copied().filter(|word| *word != "--csv").collect();
    let (skip, file, table) = match arguments[..] {
        [file, table] => (0, file, table),
        ["--skip", rows, file, table] => (rows.parse().context(USAGE)?, file, table),
        _ => bail!(USAGE),
    };
    let opened = File::open(file).with_context(|| format!("cannot read {file}"))?;
    let mut rows = Rows::new(opened, skip);
    let (begin, end, undo) = match session.in_transaction() {
        true => {
            ("SAVEPOINT quire_csv", "RELEASE quire_csv", "ROLLBACK TO quire_csv; RELEASE quire_csv")
        }
        false => ("BEGIN IMMEDIATE", "COMMIT", "ROLLBACK"),
    };
    session.execute(begin, params![]).await?;
    match insert_all(session, &mut rows, table).await {
        Ok(count) => {
            let ended = session.execute(end, params![]).await;
            ended.map(|_| count).with_context(|| format!("{file}: at the commit"))
        }
        Err(error) => {
            // This fails only if the whole transaction is lost, which also undoes the rows.
            let _ = session.execute(undo, params![]).await;
            bail!("{file}: {error:#}; nothing was imported")
        }
    }
}

async fn insert_all(session: &mut Session, rows: &mut Rows, table: &str) -> Result<u64> {
    let known = "SELECT name FROM pragma_table_info(?)";
    let mut columns: Vec<String> = session.query_as(known, params![table]).await?;
    let mut next = rows.next()?;
    if columns.is_empty() {
        (_, columns) = next.context("the file is empty, and there is no such table")?;
        let all: Vec<String> =
            columns.iter().map(|name| format!("{} TEXT", quoted(name))).collect();
        let create = format!("CREATE TABLE {}({})", quoted(table), all.join(", "));
        session.execute(&create, params![]).await?;
        next = rows.next()?;
    } else if let Some((_, header)) = next.take_if(|(_, first)| is_header(first, &columns)) {
        columns = header;
        next = rows.next()?;
    }
    let names: Vec<String> = columns.iter().map(|name| quoted(name)).collect();
    let insert = format!("INSERT INTO {}({}) VALUES ", quoted(table), names.join(","));
    let (row, mut count) = (format!("({})", vec!["?"; columns.len()].join(",")), 0);
    while let Some((first, _)) = next {
        let (mut values, mut bytes, mut last) = (Vec::new(), 0, first);
        while bytes < BATCH_BYTES
            && values.len() + columns.len() <= PARAMETERS_MAX
            && let Some((number, fields)) = next.take()
        {
            let (has, needs) = (fields.len(), columns.len());
            let plural = if has == 1 { "" } else { "s" };
            ensure!(
                has == needs,
                "row {number} has {has} column{plural}, but the table {table} has {needs}"
            );
            bytes += fields.iter().map(|field| field.len() + 8).sum::<usize>();
            values.extend(fields.into_iter().map(Value::from));
            (last, next) = (number, rows.next()?);
        }
        let added = values.len() / columns.len();
        let sql = format!("{insert}{}", vec![&*row; added].join(","));
        let inserted = session.execute(&sql, values).await;
        inserted.with_context(|| format!("in the rows {first} to {last}"))?;
        count += added as u64;
    }
    Ok(count)
}

fn is_header(row: &[String], columns: &[String]) -> bool {
    let is_in_row = |name: &String| row.iter().any(|field| field.eq_ignore_ascii_case(name));
    row.len() == columns.len() && columns.iter().all(is_in_row)
}

struct Rows {
    records: csv::ByteRecordsIntoIter<Box<dyn Read + Send>>,
    /// Number of first rows to skip.
    skip: u64,
    read: u64,
}

impl Rows {
    fn new(file: File, skip: u64) -> Rows {
        let text: Box<dyn Read + Send> =
            Box::new(file.chain(&b"\n"[..]).chain(LAST_LINE.as_bytes()));
        let reader = csv::ReaderBuilder::new().has_headers(false).flexible(true).from_reader(text);
        Rows { records: reader.into_byte_records(), skip, read: 0 }
    }

    /// Returns the next row with its number. A row may span several lines.
    fn next(&mut self) -> Result<Option<(u64, Vec<String>)>> {
        while let Some(record) = self.records.next().transpose()? {
            self.read += 1;
            let number = self.read;
            match record.iter().next_back() {
                Some(field) if field == LAST_LINE.as_bytes() => return Ok(None),
                Some(field) if field.ends_with(LAST_LINE.as_bytes()) => {
                    bail!("a quote in row {number} is never closed")
                }
                _ if number <= self.skip => {}
                _ => {
                    let text = |field: &[u8]| String::from_utf8(field.to_vec());
                    let fields = record.iter().map(text).collect::<Result<_, _>>();
                    return Ok(Some((
                        number,
                        fields.map_err(|_| anyhow!("row {number} is not UTF-8"))?,
                    )));
                }
            }
        }
        Ok(None)
    }
}
