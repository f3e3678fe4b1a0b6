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
//! The other modes have the layouts of sqlite3.
//!
//! The column widths of a table depend on all its rows, so the rows are kept in memory until the
//! table is drawn. To limit that memory, a table has at most `TABLE_ROWS_MAX` rows. Modes
//! without aligned columns write each row as it arrives.
//!
//! *Invariant*: only [`Output`] writes results. It keeps at most one table's rows in memory.

mod cell;
mod grid;

use std::io::{self, Write};

use anyhow::Result;
use comfy_table::{ContentArrangement, Row, Table};

use quire_client::wire::Value;

use crate::output::escape::{self, printable};
use crate::output::literal;
pub use cell::make_unique;
use cell::{csv_field, json_object, table_cell};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Mode {
    /// A table for people.
    #[default]
    Table,
    /// One JSON object per row and line.
    Jsonl,
    /// Comma-separated values with a header line.
    Csv,
    /// One JSON array of objects.
    Json,
    /// Values with | between them.
    List,
    /// Values with tabs between them.
    Tabs,
    /// Aligned columns.
    Column,
    /// Aligned columns in a frame.
    Box,
    /// A Markdown table.
    Markdown,
    /// One value per line.
    Line,
    /// Values as SQL.
    Quote,
    /// INSERT statements.
    Insert,
    /// Rows of an HTML table.
    Html,
}

impl Mode {
    /// True for the tables that are drawn for a person, and not for a program.
    pub(crate) fn is_for_people(self) -> bool {
        matches!(self, Mode::Table | Mode::Column | Mode::Box)
    }
}

/// Largest number of rows in a table. More rows begin another table.
pub(crate) const TABLE_ROWS_MAX: usize = 10_000;

/// Size limit of a table's text, in bytes. Once it is reached, the next row begins a new table.
pub(crate) const TABLE_BYTES_MAX: usize = 16 << 20;

/// The user's choices. With `None`, the mode decides.
#[derive(Default)]
pub struct Style {
    pub headers: Option<bool>,
    pub separator: Option<String>,
    pub row_end: Option<String>,
    pub null: Option<String>,
    /// Table of the mode `insert`.
    pub table: Option<String>,
    /// Puts `'` before each text for which `needs_guard` is true, in `csv`, `tabs` and `list`.
    pub guards_formulas: bool,
}

/// True if a spreadsheet may run `text` as a formula. Leading `'` are skipped, so that a reader can
/// tell the guard from a `'` of the text.
pub(crate) fn is_formula(text: &[u8]) -> bool {
    text.iter().find(|byte| **byte != b'\'').is_some_and(|first| b"=+-@\t\r".contains(first))
}

/// True for a formula, unless it is a phone number. That has no letter, so it can name no function
/// and no cell.
pub(crate) fn needs_guard(text: &[u8]) -> bool {
    const PHONE_DIGITS_MIN: usize = 7;
    let is_phone_number = text.strip_prefix(b"+").is_some_and(|number| {
        number.iter().all(|byte| b"0123456789 ()./-".contains(byte))
            && number.iter().filter(|byte| byte.is_ascii_digit()).count() >= PHONE_DIGITS_MIN
    });
    is_formula(text) && !is_phone_number
}

pub struct Output<'w> {
    out: Box<dyn Write + 'w>,
    pub mode: Mode,
    pub style: Style,
    /// Columns of the terminal, if tables must fit into it. Long cells are then wrapped.
    pub width: Option<u16>,
}

pub struct ResultWriter<'a, 'w> {
    output: &'a mut Output<'w>,
    columns: Vec<String>,
    /// Table and columns of the mode `insert`, as SQL.
    target: String,
    pending: Vec<Vec<String>>,
    pending_bytes: usize,
    has_rows: bool,
}

impl<'w> Output<'w> {
    /// Creates an output to `out`, which should be buffered.
    pub fn new(out: impl Write + 'w, mode: Mode) -> Output<'w> {
        Output { out: Box::new(out), mode, style: Style::default(), width: None }
    }

    /// Creates an output to standard output, which may be a terminal.
    pub fn stdout(mode: Mode) -> Output<'w> {
        Output::new(escape::stdout(), mode)
    }

    pub fn begin(&mut self, columns: &[String]) -> ResultWriter<'_, 'w> {
        let (mut columns, mut target) = (columns.to_vec(), String::new());
        match self.mode {
            Mode::Json | Mode::Jsonl => make_unique(&mut columns),
            Mode::Insert => {
                target = literal::name(self.style.table.as_deref().unwrap_or("table"));
                if self.has_header() {
                    let names: Vec<String> = columns.iter().map(|it| literal::name(it)).collect();
                    target += &format!("({})", names.join(","));
                }
            }
            _ => {}
        }
        let (pending, pending_bytes, has_rows) = (Vec::new(), 0, false);
        ResultWriter { output: self, columns, target, pending, pending_bytes, has_rows }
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

    /// Returns the separator of columns, if the user has chosen one.
    pub fn separator(&self) -> Option<&str> {
        self.style.separator.as_deref().or((self.mode == Mode::Tabs).then_some("\t"))
    }

    pub fn writer(&mut self) -> &mut dyn Write {
        &mut self.out
    }

    /// Writes to `out` from now on. Returns the previous writer.
    pub fn replace(&mut self, out: Box<dyn Write + 'w>) -> Box<dyn Write + 'w> {
        std::mem::replace(&mut self.out, out)
    }

    fn has_header(&self) -> bool {
        let usual = matches!(self.mode, Mode::Table | Mode::Csv | Mode::Column | Mode::Box);
        self.mode == Mode::Markdown || self.style.headers.unwrap_or(usual)
    }

    fn null(&self) -> &str {
        self.style.null.as_deref().unwrap_or(if self.mode == Mode::Table { "NULL" } else { "" })
    }

    /// Returns a value as the modes for people show it.
    fn cell(&self, value: &Value) -> String {
        let shown = match value {
            Value::Null => printable(self.null().as_bytes()),
            value => table_cell(value),
        };
        match self.mode {
            Mode::Markdown => shown.replace('|', "\\|").replace('\n', "<br>"),
            Mode::Html => cell::html(&shown),
            _ => shown,
        }
    }

    fn write_separated(&mut self, row: &[Value]) -> io::Result<()> {
        let separator = self.separator().unwrap_or(if self.mode == Mode::List { "|" } else { "," });
        let field = |value: &Value| match self.mode {
            Mode::Csv => csv_field(value, separator, self.null()),
            _ => cell::plain(value, self.null()),
        };
        let fields = row.iter().map(|value| match value {
            _ if self.mode == Mode::Quote => literal::value(value, true).into_bytes(),
            Value::Text(text) | Value::Iso8601(text)
                if self.style.guards_formulas && needs_guard(text.as_bytes()) =>
            {
                field(&Value::Text([b"'", text.as_bytes()].concat().into()))
            }
            _ => field(value),
        });
        let line = fields.collect::<Vec<_>>().join(separator.as_bytes());
        let usual_end = if self.mode == Mode::Csv { "\r\n" } else { "\n" };
        self.out.write_all(&line)?;
        self.out.write_all(self.style.row_end.as_deref().unwrap_or(usual_end).as_bytes())
    }

    fn write_html(&mut self, tag: &str, row: &[Value]) -> io::Result<()> {
        let cells: String =
            row.iter().map(|it| format!("<{tag}>{}</{tag}>\n", self.cell(it))).collect();
        writeln!(self.out, "<TR>{cells}</TR>")
    }

    fn write_lines(&mut self, columns: &[String], row: &[Value]) -> io::Result<()> {
        let width = columns.iter().map(|name| name.chars().count()).fold(5, usize::max);
        columns.iter().zip(row).try_for_each(|(name, value)| {
            let indent = " ".repeat(width - name.chars().count());
            self.line(&format!("{indent}{name} = {}", self.cell(value)))
        })
    }
}

impl ResultWriter<'_, '_> {
    pub fn row(&mut self, row: &[Value]) -> io::Result<()> {
        let is_first = !std::mem::replace(&mut self.has_rows, true);
        if is_first {
            self.write_header()?;
        }
        let output = &mut *self.output;
        match output.mode {
            Mode::Table | Mode::Column | Mode::Box | Mode::Markdown => self.hold(row),
            Mode::Csv | Mode::List | Mode::Tabs | Mode::Quote => output.write_separated(row),
            Mode::Jsonl => output.line(&json_object(&self.columns, row)),
            Mode::Json => {
                let before = if is_first { "[" } else { ",\n" };
                write!(output.out, "{before}{}", json_object(&self.columns, row))
            }
            Mode::Line if is_first => output.write_lines(&self.columns, row),
            Mode::Line => output.line("").and_then(|()| output.write_lines(&self.columns, row)),
            Mode::Insert => write!(output.out, "{}", literal::insert(&self.target, row, false)),
            Mode::Html => output.write_html("TD", row),
        }
    }

    pub fn finish(mut self) -> io::Result<()> {
        match self.output.mode {
            _ if self.columns.is_empty() => Ok(()),
            _ if !self.pending.is_empty() => self.draw(),
            Mode::Table if !self.has_rows && self.output.has_header() => self.draw(),
            Mode::Csv if !self.has_rows => self.write_header(),
            Mode::Json if self.has_rows => self.output.line("]"),
            _ => Ok(()),
        }
    }

    fn names(&self) -> Vec<Value> {
        self.columns.iter().map(|name| name.as_str().into()).collect()
    }

    fn write_header(&mut self) -> io::Result<()> {
        let names = self.names();
        match self.output.mode {
            _ if !self.output.has_header() => Ok(()),
            Mode::Csv | Mode::List | Mode::Tabs | Mode::Quote => {
                self.output.write_separated(&names)
            }
            Mode::Html => self.output.write_html("TH", &names),
            _ => Ok(()),
        }
    }

    fn hold(&mut self, row: &[Value]) -> io::Result<()> {
        let cells: Vec<String> = row.iter().map(|value| self.output.cell(value)).collect();
        self.pending_bytes += cells.iter().map(String::len).sum::<usize>();
        self.pending.push(cells);
        if self.pending.len() >= TABLE_ROWS_MAX || self.pending_bytes >= TABLE_BYTES_MAX {
            self.draw()?;
        }
        Ok(())
    }

    fn draw(&mut self) -> io::Result<()> {
        let names: Vec<String> = self.names().iter().map(|name| self.output.cell(name)).collect();
        let (rows, has_header) = (std::mem::take(&mut self.pending), self.output.has_header());
        self.pending_bytes = 0;
        let out = &mut self.output.out;
        match self.output.mode {
            Mode::Column => grid::COLUMN.draw(out, &names, has_header, &rows),
            Mode::Box => grid::BOX.draw(out, &names, has_header, &rows),
            Mode::Markdown => grid::MARKDOWN.draw(out, &names, has_header, &rows),
            _ => {
                let mut table = if has_header { with_header(names) } else { without_header() };
                if let Some(width) = self.output.width {
                    table.set_content_arrangement(ContentArrangement::Dynamic).set_width(width);
                }
                writeln!(out, "{}", table.add_rows(rows))
            }
        }
    }
}

/// Returns an empty table in the style of all commands.
pub fn with_header(header: impl Into<Row>) -> Table {
    let mut table = without_header();
    table.set_header(header);
    table
}

fn without_header() -> Table {
    let mut table = Table::new();
    table.load_style(comfy_table::presets::UTF8_FULL_CONDENSED);
    table
}

#[cfg(test)]
mod tests {
    use super::cell::json_value;
    use super::*;

    fn show(mode: Mode, columns: &[&str], rows: &[Vec<Value>]) -> String {
        let mut out = Vec::new();
        let mut output = Output::new(&mut out, mode);
        let columns: Vec<String> = columns.iter().map(|&name| name.to_owned()).collect();
        let mut result = output.begin(&columns);
        rows.iter().for_each(|row| result.row(row).unwrap());
        result.finish().unwrap();
        drop(output);
        String::from_utf8(out).unwrap()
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
        assert_eq!(csv_field(&latin, ",", ""), b"\"\"\"\xE4\"");
        assert_eq!(json_value(&latin), r#"{"base64":"IuQ="}"#);
        assert_eq!(csv_field(&Value::Blob(Vec::new().into()), ",", ""), b"\"\"");
    }

    #[test]
    fn a_long_result_is_several_tables() {
        let rows: Vec<Vec<Value>> = (0..25_000).map(|n| vec![Value::Integer(n)]).collect();
        let shown = show(Mode::Table, &["n"], &rows);
        assert_eq!(shown.matches('┌').count(), 3);
        assert_eq!(shown.lines().count(), 25_000 + 3 * 4);
    }
}
