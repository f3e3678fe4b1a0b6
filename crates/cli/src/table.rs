//! Output of results: a table for people, JSON lines and CSV for programs.
//!
//! | mode | NULL | blob | text |
//! |---|---|---|---|
//! | table | `NULL` | `x'00ff'` | unchanged, but control characters except `\n` are escaped |
//! | jsonl | `null` | a string of hexadecimal digits | a string |
//! | csv (RFC 4180) | empty | hexadecimal digits | quoted where needed, `""` if empty |
//!
//! A text that is not UTF-8 keeps its bytes: a table escapes them, CSV writes them, and jsonl has
//! `{"base64":"..."}`.
//!
//! The column widths of a table depend on all its rows, so the rows are kept in memory until the
//! table is drawn. To limit that memory, a table has at most [`TABLE_ROWS_MAX`] rows. The other
//! modes write each row as it arrives.
//!
//! *Invariant*: only [`Output`] writes results. It keeps at most one table's rows in memory.

use std::collections::BTreeSet;
use std::io::{self, Write};

use anyhow::Result;
use base64::prelude::*;
use comfy_table::{ContentArrangement, Row, Table};

use quire_base::codec::hexadecimal;
use quire_client::wire::Value;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Mode {
    /// A table for people.
    #[default]
    Table,
    /// One JSON object per row and line.
    Jsonl,
    /// Comma-separated values with a header line.
    Csv,
}

/// Largest number of rows in a table. More rows begin another table.
pub const TABLE_ROWS_MAX: usize = 10_000;

/// Size limit of a table's text, in bytes. Once it is reached, the next row begins a new table.
pub const TABLE_BYTES_MAX: usize = 16 << 20;

pub struct Output<W> {
    out: W,
    pub mode: Mode,
    /// Columns of the terminal, if tables must fit into it. Long cells are then wrapped.
    pub width: Option<u16>,
}

pub struct ResultWriter<'a, W> {
    output: &'a mut Output<W>,
    columns: Vec<String>,
    pending: Vec<Vec<String>>,
    pending_bytes: usize,
    begun: bool,
}

impl<W: Write> Output<W> {
    /// Creates an output to `out`, which should be buffered.
    pub fn new(out: W, mode: Mode) -> Output<W> {
        Output { out, mode, width: None }
    }

    pub fn begin(&mut self, columns: &[String]) -> ResultWriter<'_, W> {
        let mut columns = columns.to_vec();
        if self.mode == Mode::Jsonl {
            make_unique(&mut columns);
        }
        let (pending, pending_bytes, begun) = (Vec::new(), 0, false);
        ResultWriter { output: self, columns, pending, pending_bytes, begun }
    }

    /// Writes a result that is complete already. A closed pipe (`| head`) is not an error.
    pub fn table(&mut self, columns: &[&str], rows: &[impl AsRef<[Value]>]) -> Result<()> {
        let mut result =
            self.begin(&columns.iter().map(|&name| name.to_owned()).collect::<Vec<_>>());
        let written = rows.iter().try_for_each(|row| result.row(row.as_ref()));
        match written.and_then(|()| result.finish()) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error.into()),
            _ => Ok(()),
        }
    }

    pub fn line(&mut self, text: &str) -> io::Result<()> {
        writeln!(self.out, "{text}")
    }

    pub fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

impl<W: Write> ResultWriter<'_, W> {
    pub fn row(&mut self, row: &[Value]) -> io::Result<()> {
        match self.output.mode {
            Mode::Table => {
                let cells: Vec<String> = row.iter().map(table_cell).collect();
                self.pending_bytes += cells.iter().map(String::len).sum::<usize>();
                self.pending.push(cells);
                if self.pending.len() >= TABLE_ROWS_MAX || self.pending_bytes >= TABLE_BYTES_MAX {
                    self.draw()?;
                }
                Ok(())
            }
            Mode::Jsonl => writeln!(self.output.out, "{}", json_object(&self.columns, row)),
            Mode::Csv => {
                self.csv_header()?;
                csv_line(&mut self.output.out, row.iter().map(csv_field))
            }
        }
    }

    pub fn finish(mut self) -> io::Result<()> {
        match self.output.mode {
            Mode::Table if !self.pending.is_empty() || !self.begun => self.draw(),
            Mode::Csv => self.csv_header(),
            Mode::Table | Mode::Jsonl => Ok(()),
        }
    }

    fn csv_header(&mut self) -> io::Result<()> {
        if std::mem::replace(&mut self.begun, true) || self.columns.is_empty() {
            return Ok(());
        }
        csv_line(&mut self.output.out, self.columns.iter().map(|name| csv_text(name.as_bytes())))
    }

    fn draw(&mut self) -> io::Result<()> {
        self.begun = true;
        if self.columns.is_empty() {
            return Ok(());
        }
        let mut table = with_header(self.columns.iter().map(|name| printable(name.as_bytes())));
        if let Some(width) = self.output.width {
            table.set_content_arrangement(ContentArrangement::Dynamic).set_width(width);
        }
        table.add_rows(self.pending.drain(..));
        self.pending_bytes = 0;
        writeln!(self.output.out, "{table}")
    }
}

/// Returns an empty table in the style of all commands.
pub fn with_header(header: impl Into<Row>) -> Table {
    let mut table = Table::new();
    table.load_style(comfy_table::presets::UTF8_FULL_CONDENSED).set_header(header);
    table
}

/// Adds a number to repeated column names, because a JSON object has each key only once. The new
/// key is never the name of another column.
fn make_unique(columns: &mut [String]) {
    let mut taken: BTreeSet<String> = columns.iter().cloned().collect();
    let mut seen = BTreeSet::new();
    for name in columns.iter_mut().filter(|name| !seen.insert(String::clone(name))) {
        let mut numbered = (2_u32..).map(|number| format!("{name}_{number}"));
        *name = numbered.find(|key| taken.insert(key.clone())).unwrap_or_default();
    }
}

/// Escapes control characters except `\n`, so that stored bytes cannot control the terminal. Also
/// escapes bytes that are not UTF-8.
fn printable(text: &[u8]) -> String {
    let mut shown = String::with_capacity(text.len());
    for chunk in text.utf8_chunks() {
        for c in chunk.valid().chars() {
            if c.is_control() && c != '\n' {
                shown.extend(c.escape_default());
            } else {
                shown.push(c);
            }
        }
        shown.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    shown
}

/// Formats a float so that it never looks like an integer: `2.0`, `1e16`, `Inf`.
fn float(value: f64) -> String {
    match value {
        f64::INFINITY => "Inf".to_owned(),
        f64::NEG_INFINITY => "-Inf".to_owned(),
        value => format!("{value:?}"),
    }
}

fn table_cell(value: &Value) -> String {
    match value {
        Value::Null | Value::Refused(_) => "NULL".to_owned(),
        Value::Integer(value) | Value::UnixTime(value) => value.to_string(),
        Value::Float(value) => float(*value),
        Value::Text(text) | Value::Iso8601(text) => printable(text.as_bytes()),
        Value::Blob(blob) => format!("x'{}'", hexadecimal(blob)),
        Value::Boolean(value) => u8::from(*value).to_string(),
    }
}

fn json_object(columns: &[String], row: &[Value]) -> String {
    let quoted = |text: &str| serde_json::Value::from(text).to_string();
    let fields: Vec<String> = columns
        .iter()
        .zip(row)
        .map(|(name, value)| format!("{}:{}", quoted(name), json_value(value)))
        .collect();
    format!("{{{}}}", fields.join(","))
}

fn json_value(value: &Value) -> String {
    match value {
        Value::Null | Value::Refused(_) => "null".to_owned(),
        Value::Integer(value) | Value::UnixTime(value) => value.to_string(),
        // JSON has no infinity. Like SQLite, writes a number that is too large for a float.
        Value::Float(f64::INFINITY) => "9.0e999".to_owned(),
        Value::Float(f64::NEG_INFINITY) => "-9.0e999".to_owned(),
        Value::Float(value) if value.is_nan() => "null".to_owned(),
        Value::Float(value) => format!("{value:?}"),
        Value::Text(text) | Value::Iso8601(text) => match text.as_str() {
            Some(text) => serde_json::json!(text).to_string(),
            None => {
                serde_json::json!({"base64": BASE64_STANDARD.encode(text.as_bytes())}).to_string()
            }
        },
        Value::Blob(blob) => format!("\"{}\"", hexadecimal(blob)),
        Value::Boolean(value) => value.to_string(),
    }
}

fn csv_line(out: &mut impl Write, fields: impl Iterator<Item = Vec<u8>>) -> io::Result<()> {
    out.write_all(&fields.collect::<Vec<_>>().join(&b','))?;
    out.write_all(b"\r\n")
}

fn csv_field(value: &Value) -> Vec<u8> {
    match value {
        Value::Null => Vec::new(),
        Value::Text(text) | Value::Iso8601(text) => csv_text(text.as_bytes()),
        // An empty field means NULL.
        Value::Blob(blob) => csv_text(hexadecimal(blob).as_bytes()),
        value => table_cell(value).into_bytes(),
    }
}

/// Quotes a text if RFC 4180 requires it, or if it begins or ends with white space. Also quotes the
/// empty text, because an empty field means NULL.
fn csv_text(text: &[u8]) -> Vec<u8> {
    let shown = String::from_utf8_lossy(text);
    if text.is_empty() || shown.contains(['"', ',', '\r', '\n']) || shown.trim() != shown {
        let parts: Vec<&[u8]> = text.split(|byte| *byte == b'"').collect();
        [&b"\""[..], &parts.join(&b"\"\""[..]), b"\""].concat()
    } else {
        text.to_vec()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn show(mode: Mode, columns: &[&str], rows: &[Vec<Value>]) -> String {
        let mut output = Output::new(Vec::new(), mode);
        let columns: Vec<String> = columns.iter().map(|&name| name.to_owned()).collect();
        let mut result = output.begin(&columns);
        rows.iter().for_each(|row| result.row(row).unwrap());
        result.finish().unwrap();
        String::from_utf8(output.out).unwrap()
    }

    fn values() -> Vec<Vec<Value>> {
        vec![
            vec![Value::Integer(-1), Value::Text("a \"b\", c\n".into()), Value::Null],
            vec![Value::Float(2.0), Value::Text("".into()), Value::Blob(vec![0, 255].into())],
            vec![Value::Boolean(true), Value::Iso8601("2024-01-01".into()), Value::UnixTime(5)],
        ]
    }

    #[test]
    fn csv_is_rfc_4180() {
        assert_eq!(
            show(Mode::Csv, &["n", "a,b", ""], &values()),
            "n,\"a,b\",\"\"\r\n-1,\"a \"\"b\"\", c\n\",\r\n2.0,\"\",00ff\r\n1,2024-01-01,5\r\n"
        );
        assert_eq!(show(Mode::Csv, &["n"], &[]), "n\r\n");
        assert_eq!(show(Mode::Csv, &[], &[]), "");
    }

    #[test]
    fn jsonl_is_one_object_per_line() {
        let shown = show(Mode::Jsonl, &["n", "n", "x"], &values());
        assert_eq!(
            shown.lines().collect::<Vec<_>>(),
            [
                r#"{"n":-1,"n_2":"a \"b\", c\n","x":null}"#,
                r#"{"n":2.0,"n_2":"","x":"00ff"}"#,
                r#"{"n":true,"n_2":"2024-01-01","x":5}"#,
            ]
        );
        for line in shown.lines() {
            serde_json::from_str::<serde_json::Value>(line).unwrap();
        }
        assert_eq!(json_value(&Value::Float(f64::INFINITY)), "9.0e999");
        let row = vec![Value::Integer(1), Value::Integer(2), Value::Integer(3)];
        let shown = show(Mode::Jsonl, &["n", "n", "n_2"], &[row]);
        assert_eq!(shown, "{\"n\":1,\"n_3\":2,\"n_2\":3}\n");
        assert_eq!(show(Mode::Jsonl, &["n"], &[]), "");
    }

    #[test]
    fn a_table_shows_null_and_escapes_what_steers_terminals() {
        let rows = vec![vec![Value::Null, Value::Text("\x1b[2Jä".into())]];
        let shown = show(Mode::Table, &["a", "b"], &rows);
        assert_eq!(
            shown,
            "┌──────┬────────────┐\n\
             │ a    ┆ b          │\n\
             ╞══════╪════════════╡\n\
             │ NULL ┆ \\u{1b}[2Jä │\n\
             └──────┴────────────┘\n"
        );
        assert_eq!(show(Mode::Table, &["a"], &[]).lines().count(), 4);
        assert_eq!(show(Mode::Table, &[], &[]), "");
    }

    #[test]
    fn no_mode_loses_bytes() {
        let latin = Value::Text(b"\"\xE4".to_vec().into());
        assert_eq!(table_cell(&latin), "\"\\xe4");
        assert_eq!(csv_field(&latin), b"\"\"\"\xE4\"");
        assert_eq!(json_value(&latin), r#"{"base64":"IuQ="}"#);
        assert_eq!(csv_field(&Value::Blob(Vec::new().into())), b"\"\"");
    }

    #[test]
    fn a_long_result_is_several_tables() {
        let rows: Vec<Vec<Value>> = (0..25_000).map(|n| vec![Value::Integer(n)]).collect();
        let shown = show(Mode::Table, &["n"], &rows);
        assert_eq!(shown.matches('┌').count(), 3);
        assert_eq!(shown.lines().count(), 25_000 + 3 * 4);
    }
}
