//! The two passes over a JSON file, and the JSON of an exported row.
//!
//! A blob is `{"base64":".."}`, as over HTTP. A text that is not UTF-8 is
//! `{"base64":"..","type":"text"}`, and one that its column would read as something else is
//! `{"text":".."}`. Any other object or array is stored as JSON text.
//!
//! *Invariant*: a number is read from its own digits, so none are lost on the way.

use std::borrow::Cow;
use std::collections::HashMap;
use std::io::BufRead;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use base64::prelude::*;

use quire_client::Value;
use quire_client::wire::ValueRef;

use super::column::{self, COLUMNS_MAX, Column, ColumnFinder, ColumnKind};
use super::field::{Notation, RawField};
use super::objects::{LABELS, ScanExtras, scan};
use super::plan::{FilePlan, Options, RowEmitter, TextOpener};
use super::reading::ColumnReader;
use super::remarks::{self, FileFinding, excerpt};
use super::survey::ColumnSurvey;
use super::values::numbers::float_text;
use super::{choice, wrapper};

/// What the first pass has seen of one column.
struct ColumnTally {
    survey: ColumnSurvey,
    rows: u64,
    last_row: u64,
}

/// Makes the first pass. `table` is empty for a new table.
pub fn survey(open: TextOpener<'_>, table: &[Column], options: &Options) -> Result<FilePlan> {
    let finder = ColumnFinder::new(table);
    let (options, mut findings) = wrapper::detect_wrapper(&mut *open()?, &finder, options);
    let mut seen = Vec::<ColumnTally>::new();
    let mut keys = HashMap::<String, usize>::new();
    let mut names = Vec::<String>::new();
    let mut rows = 0;
    let surroundings = scan(&mut *open()?, &options, &mut |line, object| {
        rows += 1;
        for (key, raw) in object {
            if options.ignores(key) {
                if !names.contains(key) && names.len() < 2 * COLUMNS_MAX + options.ignore.len() {
                    names.push(key.clone());
                }
                continue;
            }
            if !keys.contains_key(key) {
                ensure!(
                    keys.len() < COLUMNS_MAX,
                    "the file has too many keys for a table: leave some out with --ignore"
                );
                let column = column_of(key, table, &finder, &options)?;
                keys.insert(key.clone(), position_of(column, &mut seen, &options));
                names.push(key.clone());
            }

            let seen = &mut seen[keys[key]];
            let column = &seen.survey.reader.column;
            ensure!(seen.last_row < rows, "the row names the column {} twice", column.name);
            seen.rows += 1;
            seen.last_row = rows;
            match parse(raw.get(), column)? {
                JsonField::Value(Value::Blob(_)) => seen.survey.has_blob = true,
                JsonField::Value(_) => {}
                JsonField::Field(text, notation) => {
                    seen.survey.add(RawField { text: &text, notation }, line, &options)
                }
            }
        }
        Ok(())
    })?;
    ensure!(
        !seen.is_empty() || rows == 0 && !table.is_empty(),
        "the file is empty: it has no keys"
    );

    let ScanExtras { other_keys, moved_name } = surroundings;
    names.extend(other_keys.iter().cloned());
    options.check_ignored(&names)?;
    let lost_keys: Vec<String> =
        other_keys.into_iter().filter(|key| !options.ignores(key)).collect();
    if !lost_keys.is_empty() {
        findings.push(FileFinding::new(remarks::OTHER_KEYS, &excerpt(&lost_keys.join(", "))));
    }
    findings.extend(moved_name.map(|name| FileFinding::at(remarks::MOVED_NAME, &name)));

    let is_always_there: Vec<bool> = seen.iter().map(|seen| seen.rows == rows).collect();
    let surveys: Vec<ColumnSurvey> = seen.into_iter().map(|seen| seen.survey).collect();
    let mut readers = choice::choose(&surveys, b',', &options, &mut findings);
    for (reader, is_always_there) in readers.iter_mut().zip(is_always_there) {
        reader.column.default.take_if(|_| is_always_there);
    }

    let mut detected = vec!["JSON".to_owned()];
    detected.extend(options.rows_in.as_ref().map(|key| format!("rows in {}", excerpt(key))));
    let columns = readers.iter().map(|reader| reader.column.clone()).collect();
    let rows = move |input: &mut dyn BufRead, emit: RowEmitter<'_>| {
        read_rows(input, &keys, &readers, &options, emit)
    };
    Ok(FilePlan { columns, detected, findings, rows: Box::new(rows) })
}

/// Makes the second pass. `keys` has the position of each key's reader.
fn read_rows(
    input: &mut dyn BufRead,
    keys: &HashMap<String, usize>,
    readers: &[ColumnReader],
    options: &Options,
    emit: RowEmitter<'_>,
) -> Result<()> {
    let mut values = vec![None; readers.len()];
    let mut row = Vec::new();
    scan(input, options, &mut |line, object| {
        for (key, raw) in object.iter().filter(|(key, _)| !options.ignores(key)) {
            let at = *keys.get(key).context("the file has changed meanwhile")?;
            let reader = &readers[at];
            values[at] = Some(match parse(raw.get(), &reader.column)? {
                JsonField::Value(value) => value,
                JsonField::Field(text, notation) => {
                    reader.read(RawField { text: &text, notation }, options)
                }
            });
        }

        row.clear();
        for (value, ColumnReader { column, .. }) in values.iter_mut().zip(readers) {
            row.extend(column.default.is_some().then(|| Value::Boolean(value.is_some())));
            row.push(value.take().unwrap_or(Value::Null));
        }
        emit(line, &mut row)
    })?;
    Ok(())
}

fn column_of(
    key: &str,
    table: &[Column],
    finder: &ColumnFinder,
    options: &Options,
) -> Result<Column> {
    match finder.find(key) {
        Some(at) => options.retyped(&table[at]),
        None if table.is_empty() => Ok(options.new_column(key)),
        None if options.transpose && key == LABELS => bail!(
            "the rows have labels, but the table's columns are {}: name their column with \
             --labels COLUMN, or use --ignore {LABELS} to leave them out",
            column::names(table)
        ),
        None => bail!(
            "the row has the key {}, but the table's columns are {}: use --rows-in KEY if the key \
             has the rows, or --ignore KEY to leave its values out",
            excerpt(key),
            column::names(table)
        ),
    }
}

/// Returns the position of a column in `seen`, and adds the column if it is missing.
fn position_of(column: Column, seen: &mut Vec<ColumnTally>, options: &Options) -> usize {
    let is_same =
        |it: &ColumnTally| it.survey.reader.column.name.eq_ignore_ascii_case(&column.name);
    seen.iter().position(is_same).unwrap_or_else(|| {
        seen.push(ColumnTally { survey: ColumnSurvey::new(column, options), rows: 0, last_row: 0 });
        seen.len() - 1
    })
}

enum JsonField<'a> {
    /// A value that is the same however its column is read.
    Value(Value),
    Field(Cow<'a, str>, Notation),
}

fn parse<'a>(raw: &'a str, column: &Column) -> Result<JsonField<'a>> {
    Ok(match raw.as_bytes() {
        b"null" => JsonField::Value(Value::Null),
        [b'"', ..] if !raw.contains('\\') => {
            JsonField::Field(raw[1..raw.len() - 1].into(), Notation::JsonString)
        }
        [b'"', ..] => {
            let text = serde_json::from_str::<String>(raw);
            let text = text.map_err(|_| anyhow!("a text has half of a surrogate pair"))?;
            JsonField::Field(text.into(), Notation::JsonString)
        }
        [b'{' | b'[', ..] => {
            let json = compact(raw);
            match bytes(&json).or_else(|| marked_text(&json, column)) {
                Some(value) => JsonField::Value(value),
                None => JsonField::Field(json.into(), Notation::JsonString),
            }
        }
        _ => JsonField::Field(raw.into(), Notation::JsonValue),
    })
}

/// True when the column may parse a JSON string as a number or a date.
fn reads_strings(column: &Column) -> bool {
    !column.is_type_pending && (column.kind == ColumnKind::Number || column.is_date)
}

fn marked_text(json: &str, column: &Column) -> Option<Value> {
    let string = json.strip_prefix(r#"{"text":"#)?.strip_suffix('}')?;
    let text: String = serde_json::from_str(string).ok()?;
    reads_strings(column).then(|| text.into())
}

fn bytes(json: &str) -> Option<Value> {
    let (digits, rest) = json.strip_prefix(r#"{"base64":""#)?.split_once('"')?;
    let bytes = BASE64_STANDARD.decode(digits.replace("\\/", "/")).ok()?;
    match rest {
        "}" => Some(Value::Blob(bytes.into())),
        r#","type":"text"}"# => Some(Value::Text(bytes.into())),
        _ => None,
    }
}

/// Removes the blanks outside of strings. Numbers and the order of keys stay as they are.
fn compact(json: &str) -> String {
    let (mut in_string, mut is_escaped) = (false, false);
    let round_trips = |c: &char| {
        in_string ^= *c == '"' && !is_escaped;
        is_escaped = *c == '\\' && !is_escaped;
        in_string || !c.is_ascii_whitespace()
    };
    json.chars().filter(round_trips).collect()
}

pub struct Writer {
    readers: Vec<ColumnReader>,
    /// The names of the columns, in quotes.
    keys: Vec<String>,
    options: Options,
}

impl Writer {
    pub fn new(columns: &[Column]) -> Writer {
        let options = Options::default();
        let readers = columns.iter().map(|it| ColumnReader::new(it.clone(), &options)).collect();
        let keys =
            columns.iter().map(|it| serde_json::Value::from(&*it.name).to_string()).collect();
        Writer { readers, keys, options }
    }

    pub fn write_row(&self, out: &mut String, row: &[Value]) {
        let quoted = |text: &str| serde_json::Value::from(text);
        let base64 = |bytes: &[u8]| BASE64_STANDARD.encode(bytes);
        for (at, (reader, value)) in self.readers.iter().zip(row).enumerate() {
            let round_trips = |text: &str| {
                let field = RawField { text, notation: Notation::JsonString };
                !reads_strings(&reader.column) || reader.is_always_text(field, &self.options)
            };
            let value = match value.as_ref().stored() {
                ValueRef::Integer(integer) => integer.to_string(),
                ValueRef::Float(float) => float_text(float),
                ValueRef::Text(bytes) => match str::from_utf8(bytes) {
                    Ok(text) if round_trips(text) => quoted(text).to_string(),
                    Ok(text) => format!(r#"{{"text":{}}}"#, quoted(text)),
                    Err(_) => format!(r#"{{"base64":"{}","type":"text"}}"#, base64(bytes)),
                },
                ValueRef::Blob(blob) => format!(r#"{{"base64":"{}"}}"#, base64(blob)),
                _ => "null".to_owned(),
            };
            out.extend([if at == 0 { "{" } else { "," }, &self.keys[at], ":", &value]);
        }
        out.push('}');
    }
}
