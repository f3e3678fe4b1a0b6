//! Writes rows as CSV or TSV.
//!
//! *Invariant*: how a value is written is chosen by asking the import's [`ColumnReader`]. So an
//! import into a table with the same types gives equal rows, and refuses none.

use std::fmt::Write as _;

use quire_client::Value;
use quire_client::wire::ValueRef;

use crate::output::table::needs_guard;

use super::footer::{self, Sums};
use super::header::{self, matches_name};
use super::layout::SEPARATORS;
use super::records::is_dashes;
use super::table::has_merged_rows;
use crate::data::files::column::{Column, ColumnKind};
use crate::data::files::field::{self, NULL, Notation, RawField};
use crate::data::files::plan::Options;
use crate::data::files::reading::ColumnReader;
use crate::data::files::values::dates;
use crate::data::files::values::numbers::{self, Decimal, float_text};

pub struct Writer {
    readers: Vec<ColumnReader>,
    /// The names of the columns, without a `'` at their start.
    names: Vec<String>,
    separator: u8,
    /// The options of the import that will read the file.
    options: Options,
    /// The fields of the current row, each with a flag for its quotes.
    fields: Vec<(String, bool)>,
    /// The first field of the row before.
    above: String,
    sums: Sums,
    /// Number of texts that got a leading `'` against formula injection.
    pub guarded: u64,
}

impl Writer {
    /// Unless `exact` is set, texts that a spreadsheet would run as formulas get a leading `'`.
    pub fn new(columns: &[Column], separator: u8, exact: bool) -> Writer {
        let options = Options { exact, ..Options::default() };
        Writer {
            readers: columns.iter().map(|it| ColumnReader::new(it.clone(), &options)).collect(),
            names: columns.iter().map(|it| it.name.trim_start_matches('\'').to_owned()).collect(),
            separator,
            options,
            fields: vec![(String::new(), false); columns.len()],
            above: String::new(),
            sums: Sums::default(),
            guarded: 0,
        }
    }

    pub fn write_header(&mut self, out: &mut String) {
        for (field, ColumnReader { column, .. }) in self.fields.iter_mut().zip(&self.readers) {
            let guard = guard(column.name.as_bytes(), &self.options);
            *field = (format!("{guard}{}", column.name), !header::is_word(&column.name));
        }
        self.write_fields(out);
    }

    pub fn write_row(&mut self, out: &mut String, row: &[Value]) {
        for (at, value) in row.iter().enumerate() {
            self.set_field(at, value.as_ref().stored());
        }
        self.mark_as_data(row);
        self.write_fields(out);
        self.above.clone_from(&self.fields[0].0);
    }

    fn set_field(&mut self, at: usize, value: ValueRef<'_>) {
        let reader = &self.readers[at];
        let column = &reader.column;
        let (text, is_quoted) = &mut self.fields[at];
        text.clear();
        *is_quoted = false;

        let _infallible = match value {
            ValueRef::Integer(number) => text.write_str(itoa::Buffer::new().format(number)),
            ValueRef::Float(number) => text.write_str(&float_text(number)),
            ValueRef::Blob(blob) => write!(text, "x'{}'", hex::encode(blob)),
            ValueRef::Text(bytes) => {
                let guard = guard(bytes, &self.options);
                self.guarded += guard.len() as u64;
                let Ok(content) = str::from_utf8(bytes) else {
                    self.fields[at] = cast(bytes);
                    return;
                };
                text.extend([guard, content]);
                *is_quoted = must_quote(text, reader, &self.options);

                let round_trips = || {
                    // With one column, a reader may take either character for the separator.
                    let has_comma = self.readers.len() == 1 && text.contains(',');
                    let needs_quotes = has_comma || field::needs_quotes(text, self.separator);
                    let notation =
                        if needs_quotes { Notation::Quoted } else { Notation::MarkedText };
                    reader.is_always_text(RawField { text, notation }, &self.options)
                        && !has_merged_rows(text, self.separator, self.readers.len())
                };
                if *is_quoted && !round_trips() {
                    self.fields[at] = cast(bytes);
                }
                return;
            }
            _ => return,
        };

        if matches!(value, ValueRef::Blob(_)) {
            return;
        }
        // A fourth decimal, as in `1.1250`, shows that the point does not group thousands.
        if self.separator != b','
            && !column.is_fts
            && text.contains('.')
            && numbers::parse(text, Decimal::Comma).is_some()
        {
            text.push('0');
        }
        // Bare digits would be read as hex in a BLOB column, and perhaps as a date in a date
        // column. A `+` marks them as a number.
        let may_be_day = column.is_date && (text.len() == 8 || dates::may_be_serial_date(text));
        if (column.kind == ColumnKind::Blob || may_be_day) && !text.starts_with('-') {
            text.insert(0, '+');
        }
    }

    /// Quotes or escapes a row that an import would mistake for an empty row, a header or a footer.
    fn mark_as_data(&mut self, row: &[Value]) {
        let texts = || self.fields.iter().map(|(text, _)| text.as_str());
        let is_name = |text: &str| {
            let text = text.trim_start_matches('\'');
            self.names.iter().any(|name| matches_name(text, name))
        };
        let is_like_header = texts().all(is_name);
        let is_alone = texts().skip(1).all(|text| text.trim().is_empty());
        let first = &self.fields[0].0;
        let is_like_note = is_alone && footer::begins_notes(first, &self.above, self.fields.len());
        let compared = self.sums.add(texts());
        let second = texts().nth(1).unwrap_or_default();
        let is_like_totals = footer::may_have_totals([first, second], &self.above, &compared);

        if row.iter().all(|value| *value == Value::Null) {
            self.fields[0].0.push_str(NULL);
            return;
        }
        if !is_like_header && !is_like_note && !is_like_totals {
            return;
        }
        let is_list = matches!(&self.readers[..], [only] if header::is_word(&only.column.name));
        let is_like_header = is_like_header && !is_list;
        for (at, value) in row.iter().enumerate() {
            let (text, is_quoted) = &mut self.fields[at];
            match value.as_ref().stored() {
                ValueRef::Null if at == 0 => text.push_str(NULL),
                ValueRef::Text(_) if text.starts_with("CAST(") && !*is_quoted => {}
                ValueRef::Text(bytes)
                    if is_like_header || field::needs_quotes(text, self.separator) && at == 0 =>
                {
                    self.fields[at] = cast(bytes);
                }
                ValueRef::Text(_) => *is_quoted = true,
                _ => {}
            }
        }
    }

    fn write_fields(&self, out: &mut String) {
        for (text, is_quoted) in &self.fields {
            if *is_quoted {
                out.extend(["\"", &text.replace('"', "\"\""), "\""]);
            } else {
                out.push_str(text);
            }
            out.push(self.separator.into());
        }
        out.pop();
        out.push_str("\r\n");
    }
}

fn guard(text: &[u8], options: &Options) -> &'static str {
    if !options.exact && needs_guard(text) { "'" } else { "" }
}

fn cast(bytes: &[u8]) -> (String, bool) {
    (format!("CAST(x'{}' AS TEXT)", hex::encode(bytes)), false)
}

/// True when a text needs quotes: without them, a reader could take it for something else.
pub(super) fn must_quote(text: &str, reader: &ColumnReader, options: &Options) -> bool {
    let is_special = |byte: u8| {
        !byte.is_ascii_alphanumeric()
            && (SEPARATORS.contains(&byte)
                || matches!(byte, b'"' | b'\\')
                || byte.is_ascii_control())
    };
    text.is_empty()
        || text.bytes().any(is_special)
        || field::has_single_quotes(text)
        || is_dashes(text)
        || text.trim() != text
        || text.starts_with(quire_base::text::is_invisible)
        || !reader.is_always_text(RawField { text, notation: Notation::Bare }, options)
}
