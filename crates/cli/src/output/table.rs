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
use cell::table_cell;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum OutputMode {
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

impl OutputMode {
    /// True for the tables that are drawn for a person, and not for a program.
    pub(crate) fn is_for_people(self) -> bool {
        matches!(self, OutputMode::Table | OutputMode::Column | OutputMode::Box)
    }
}

/// Largest number of rows in a table. More rows begin another table.
pub(crate) const TABLE_ROWS_MAX: usize = 10_000;

/// Size limit of a table's text, in bytes. Once it is reached, the next row begins a new table.
pub(crate) const TABLE_BYTES_MAX: usize = 16 << 20;

/// The user's choices. With `None`, the mode decides.
#[derive(Default)]
pub struct OutputStyle {
    pub headers: Option<bool>,
    pub separator: Option<String>,
    pub row_end: Option<String>,
    pub null: Option<String>,
    /// Table of the mode `insert`.
    pub table: Option<String>,
    /// Prefixes formula-like texts with `'`, in the modes `csv`, `tabs` and `list`.
    pub guards_formulas: bool,
}

/// True if a spreadsheet may run `text` as a formula. Leading `'` are skipped, so that an import
/// can tell an added `'` from one of the text.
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
    pub mode: OutputMode,
    pub style: OutputStyle,
    /// Columns of the terminal, if tables must fit into it. Long cells are then wrapped.
    pub width: Option<u16>,
}

pub struct ResultWriter<'a, 'w> {
    output: &'a mut Output<'w>,
    columns: Vec<String>,
    /// What precedes the value of each column, in the modes that repeat the names.
    labels: Vec<String>,
    /// Buffer for the current row. It is written at once, because escaping needs whole characters.
    text: Vec<u8>,
    /// Table and columns of the mode `insert`, as SQL.
    target: String,
    pending: Vec<Vec<String>>,
    pending_bytes: usize,
    has_rows: bool,
}

impl<'w> Output<'w> {
    /// Creates an output to `out`, which should be buffered.
    pub fn new(out: impl Write + 'w, mode: OutputMode) -> Output<'w> {
        Output { out: Box::new(out), mode, style: OutputStyle::default(), width: None }
    }

    /// Creates an output to standard output, which may be a terminal.
    pub fn stdout(mode: OutputMode) -> Output<'w> {
        Output::new(escape::stdout(), mode)
    }

    pub fn begin(&mut self, columns: &[String]) -> ResultWriter<'_, 'w> {
        let (mut columns, mut target) = (columns.to_vec(), String::new());
        let mut labels = Vec::new();
        match self.mode {
            OutputMode::Json | OutputMode::Jsonl => {
                make_unique(&mut columns);
                labels.extend(columns.iter().map(|name| cell::json_key(name)));
            }
            OutputMode::Line => {
                let width = columns.iter().map(|name| name.chars().count()).fold(5, usize::max);
                let indent = |name: &str| " ".repeat(width - name.chars().count());
                labels.extend(columns.iter().map(|name| format!("{}{name} = ", indent(name))));
            }
            OutputMode::Insert => {
                target = literal::name(self.style.table.as_deref().unwrap_or("table"));
                if self.has_header() {
                    let names: Vec<String> = columns.iter().map(|it| literal::name(it)).collect();
                    target += &format!("({})", names.join(","));
                }
            }
            _ => {}
        }
        ResultWriter {
            output: self,
            columns,
            labels,
            text: Vec::new(),
            target,
            pending: Vec::new(),
            pending_bytes: 0,
            has_rows: false,
        }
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
        self.style.separator.as_deref().or((self.mode == OutputMode::Tabs).then_some("\t"))
    }

    pub fn writer(&mut self) -> &mut dyn Write {
        &mut self.out
    }

    /// Writes to `out` from now on. Returns the previous writer.
    pub fn replace(&mut self, out: Box<dyn Write + 'w>) -> Box<dyn Write + 'w> {
        std::mem::replace(&mut self.out, out)
    }

    fn has_header(&self) -> bool {
        let usual = matches!(
            self.mode,
            OutputMode::Table | OutputMode::Csv | OutputMode::Column | OutputMode::Box
        );
        self.mode == OutputMode::Markdown || self.style.headers.unwrap_or(usual)
    }

    fn null(&self) -> &str {
        self.style.null.as_deref().unwrap_or(if self.mode == OutputMode::Table {
            "NULL"
        } else {
            ""
        })
    }

    /// Returns a value as the modes for people show it.
    fn cell(&self, value: &Value) -> String {
        let shown = match value {
            Value::Null => printable(self.null().as_bytes()),
            value => table_cell(value),
        };
        match self.mode {
            OutputMode::Markdown => cell::markdown(shown),
            OutputMode::Html => cell::html(shown),
            _ => shown,
        }
    }

    fn put_separated(&self, text: &mut Vec<u8>, row: &[Value]) {
        let separator =
            self.separator().unwrap_or(if self.mode == OutputMode::List { "|" } else { "," });
        let put_field = |text: &mut Vec<u8>, value: &Value| match self.mode {
            OutputMode::Csv => cell::put_csv(text, value, separator, self.null()),
            _ => cell::put_plain(text, value, self.null()),
        };
        for (at, value) in row.iter().enumerate() {
            if at > 0 {
                put(text, [separator]);
            }
            match value {
                _ if self.mode == OutputMode::Quote => put(text, [&literal::value(value, true)]),
                Value::Text(formula) | Value::Iso8601(formula)
                    if self.style.guards_formulas && needs_guard(formula.as_bytes()) =>
                {
                    put_field(text, &Value::Text([b"'", formula.as_bytes()].concat().into()))
                }
                _ => put_field(text, value),
            }
        }
        let usual_end = if self.mode == OutputMode::Csv { "\r\n" } else { "\n" };
        put(text, [self.style.row_end.as_deref().unwrap_or(usual_end)]);
    }

    fn put_html(&self, text: &mut Vec<u8>, tag: &str, row: &[Value]) {
        put(text, ["<TR>"]);
        for value in row {
            put(text, ["<", tag, ">", &self.cell(value), "</", tag, ">\n"]);
        }
        put(text, ["</TR>\n"]);
    }
}

fn put<const N: usize>(text: &mut Vec<u8>, parts: [&str; N]) {
    parts.iter().for_each(|part| text.extend_from_slice(part.as_bytes()));
}

impl ResultWriter<'_, '_> {
    pub fn row(&mut self, row: &[Value]) -> io::Result<()> {
        let is_first = !std::mem::replace(&mut self.has_rows, true);
        if is_first {
            self.write_header()?;
        }
        let ResultWriter { output, labels, text, .. } = self;
        text.clear();
        match output.mode {
            OutputMode::Table | OutputMode::Column | OutputMode::Box | OutputMode::Markdown => {
                return self.buffer_row(row);
            }
            OutputMode::Csv | OutputMode::List | OutputMode::Tabs | OutputMode::Quote => {
                output.put_separated(text, row)
            }
            OutputMode::Jsonl => {
                cell::put_json_object(text, labels, row)?;
                put(text, ["\n"]);
            }
            OutputMode::Json => {
                put(text, [if is_first { "[" } else { ",\n" }]);
                cell::put_json_object(text, labels, row)?;
            }
            OutputMode::Line => {
                put(text, [if is_first { "" } else { "\n" }]);
                for (label, value) in labels.iter().zip(row) {
                    put(text, [label, &output.cell(value), "\n"]);
                }
            }
            OutputMode::Insert => put(text, [&literal::insert(&self.target, row, false)]),
            OutputMode::Html => output.put_html(text, "TD", row),
        }
        output.out.write_all(text)
    }

    pub fn finish(mut self) -> io::Result<()> {
        match self.output.mode {
            _ if self.columns.is_empty() => Ok(()),
            _ if !self.pending.is_empty() => self.draw(),
            OutputMode::Table if !self.has_rows && self.output.has_header() => self.draw(),
            OutputMode::Csv if !self.has_rows => self.write_header(),
            OutputMode::Json if self.has_rows => self.output.line("]"),
            _ => Ok(()),
        }
    }

    fn names(&self) -> Vec<Value> {
        self.columns.iter().map(|name| name.as_str().into()).collect()
    }

    fn write_header(&mut self) -> io::Result<()> {
        let names = self.names();
        let mut text = Vec::new();
        match self.output.mode {
            _ if !self.output.has_header() => {}
            OutputMode::Csv | OutputMode::List | OutputMode::Tabs | OutputMode::Quote => {
                self.output.put_separated(&mut text, &names)
            }
            OutputMode::Html => self.output.put_html(&mut text, "TH", &names),
            _ => {}
        }
        self.output.out.write_all(&text)
    }

    fn buffer_row(&mut self, row: &[Value]) -> io::Result<()> {
        let cells: Vec<String> = row.iter().map(|value| self.output.cell(value)).collect();
        self.pending_bytes += cells.iter().map(String::len).sum::<usize>();
        self.pending.push(cells);
        if self.pending.len() >= TABLE_ROWS_MAX || self.pending_bytes >= TABLE_BYTES_MAX {
            self.draw()?;
        }
        Ok(())
    }

    fn draw(&mut self) -> io::Result<()> {
        let mut names = Vec::from_iter(self.names().iter().map(|name| self.output.cell(name)));
        let mut rows = std::mem::take(&mut self.pending);
        let has_header = self.output.has_header();
        self.pending_bytes = 0;
        let out = &mut self.output.out;
        match self.output.mode {
            OutputMode::Column => grid::COLUMN.draw(out, &names, has_header, &rows),
            OutputMode::Box => grid::BOX.draw(out, &names, has_header, &rows),
            OutputMode::Markdown => grid::MARKDOWN.draw(out, &names, has_header, &rows),
            _ if let Some(width) = self.output.width => {
                let mut table = if has_header { with_header(names) } else { without_header() };
                table.set_content_arrangement(ContentArrangement::Dynamic).set_width(width);
                writeln!(out, "{}", table.add_rows(rows))
            }
            _ => {
                // Unlike in sqlite3's modes, a line end at the end of a cell shows as an empty
                // line, and without a header the names do not widen the columns.
                let cells = rows.iter_mut().flatten().chain(&mut names);
                cells.filter(|cell| cell.ends_with('\n')).for_each(|cell| cell.push('\n'));
                names.iter_mut().filter(|_| !has_header).for_each(String::clear);
                grid::TABLE.draw(out, &names, has_header, &rows)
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
    use super::*;

    fn show(mode: OutputMode, columns: &[&str], rows: &[Vec<Value>]) -> String {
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
            show(OutputMode::Csv, &["n", "a,b", ""], &values()),
            "n,\"a,b\",\"\"\r\n-1,\"a \"\"b\"\", c\n\",\r\n2.0,\"\",00ff\r\n1,2024-01-01,5\r\n"
        );
        assert_eq!(show(OutputMode::Csv, &["n"], &[]), "n\r\n");
        assert_eq!(show(OutputMode::Csv, &[], &[]), "");
    }

    #[test]
    fn jsonl_is_one_object_per_line() {
        let shown = show(OutputMode::Jsonl, &["n", "n", "x"], &values());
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
        let infinity = show(OutputMode::Jsonl, &["n"], &[vec![Value::Float(f64::INFINITY)]]);
        assert_eq!(infinity, "{\"n\":9.0e999}\n");
        let row = vec![Value::Integer(1), Value::Integer(2), Value::Integer(3)];
        let shown = show(OutputMode::Jsonl, &["n", "n", "n_2"], &[row]);
        assert_eq!(shown, "{\"n\":1,\"n_3\":2,\"n_2\":3}\n");
        assert_eq!(show(OutputMode::Jsonl, &["n"], &[]), "");
    }

    #[test]
    fn a_table_shows_null_and_escapes_what_steers_terminals() {
        let rows = vec![vec![Value::Null, Value::Text("\x1b[2Jä".into())]];
        let shown = show(OutputMode::Table, &["a", "b"], &rows);
        assert_eq!(
            shown,
            "┌──────┬────────────┐\n\
             │ a    ┆ b          │\n\
             ╞══════╪════════════╡\n\
             │ NULL ┆ \\u{1b}[2Jä │\n\
             └──────┴────────────┘\n"
        );
        assert_eq!(show(OutputMode::Table, &["a"], &[]).lines().count(), 4);
        assert_eq!(show(OutputMode::Table, &[], &[]), "");
    }

    #[test]
    fn a_table_looks_the_same_in_a_pipe_and_on_a_wide_terminal() {
        let texts = ["", "a", "two\nlines", "end\n", "\n\n", " 表格 ", "e\u{301}", "👍🏽", "\t"];
        let rows: Vec<Vec<Value>> = texts.map(|it| vec![it.into(), "".into(), Value::Null]).into();
        for (count, headers) in [(0, true), (1, true), (9, true), (1, false), (9, false)] {
            let [piped, wide] = [None, Some(1000)].map(|width| {
                let mut out = Vec::new();
                let mut output = Output::new(&mut out, OutputMode::Table);
                output.width = width;
                output.style.headers = Some(headers);
                output.table(&["a long name\n", "", "n"], &rows[..count]).unwrap();
                drop(output);
                String::from_utf8(out).unwrap()
            });
            assert_eq!(piped, wide, "\n{piped}{wide}");
        }
    }

    #[test]
    fn no_mode_loses_bytes() {
        let latin = Value::Text(b"\"\xE4".to_vec().into());
        assert_eq!(table_cell(&latin), "\"\\xe4");
        let csv_field = |value: &Value| {
            let mut field = Vec::new();
            cell::put_csv(&mut field, value, ",", "");
            field
        };
        assert_eq!(csv_field(&latin), b"\"\"\"\xE4\"");
        assert_eq!(csv_field(&Value::Blob(Vec::new().into())), b"\"\"");
        assert_eq!(
            show(OutputMode::Jsonl, &["x"], &[vec![latin]]),
            "{\"x\":{\"base64\":\"IuQ=\"}}\n"
        );
    }

    #[test]
    fn a_long_result_is_several_tables() {
        let rows: Vec<Vec<Value>> = (0..25_000).map(|n| vec![Value::Integer(n)]).collect();
        let shown = show(OutputMode::Table, &["n"], &rows);
        assert_eq!(shown.matches('┌').count(), 3);
        assert_eq!(shown.lines().count(), 25_000 + 3 * 4);
    }
}
