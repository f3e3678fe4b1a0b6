//! The two passes over a JSON file, and the JSON of an exported row.
//!
//! A blob is `{"base64":".."}`, as over HTTP. A text that is not UTF-8 is
//! `{"base64":"..","type":"text"}`. Any other object or array is stored as JSON text.
//!
//! *Invariant*: a number is read from its own digits, so none are lost on the way.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::io::BufRead;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use base64::prelude::*;

use quire_client::Value;
use quire_client::wire::ValueRef;

use super::column::{self, COLUMNS_MAX, Column, Finder, Kind};
use super::field;
use super::objects::{LABELS, Surroundings, scan};
use super::plan::{Emit, Open, Options, Plan};
use super::remarks::{Remark, Remarks, excerpt};
use super::values::booleans;
use super::values::dates;
use super::values::doubts::{Digits, PointHints, Watch};
use super::values::spelling::Plain;

/// What the first pass has seen of one column.
#[derive(Default)]
struct Seen {
    rows: u64,
    last_row: u64,
    /// The type of all values, or the empty text if they have several.
    declared: Option<&'static str>,
    has_numbers: bool,
    has_list: bool,
    /// The numbers in strings, if SQLite converts those.
    digits: Digits,
}

impl Seen {
    fn add(&mut self, value: &Value) {
        let declared = match value {
            Value::Null => return,
            Value::Integer(_) => "INTEGER",
            Value::Float(_) => "REAL",
            Value::Blob(_) => "BLOB",
            _ => "TEXT",
        };
        self.has_numbers |= matches!(declared, "INTEGER" | "REAL");
        let is_same = self.declared.is_none_or(|before| before == declared);
        self.declared = Some(if is_same { declared } else { "" });
    }
}

/// Makes the first pass. `table` is empty for a new table.
pub fn survey(open: Open<'_>, table: &[Column], options: &Options) -> Result<Plan> {
    let finder = Finder::new(table);
    let mut columns = Vec::<Column>::new();
    let mut seen = Vec::<Seen>::new();
    let mut keys = HashMap::<String, usize>::new();
    let mut names = Vec::<String>::new();
    let mut doubtful_keys = Vec::new();
    let mut rows = 0;
    let surroundings = scan(&mut *open()?, options, &mut |line, object| {
        rows += 1;
        for (key, raw) in object {
            if options.ignores(key) {
                if !names.contains(key) && names.len() < 2 * COLUMNS_MAX + options.ignore.len() {
                    names.push(key.clone());
                }
                continue;
            }
            let at = match keys.get(key) {
                Some(at) => *at,
                None => {
                    ensure!(
                        keys.len() < COLUMNS_MAX,
                        "the file has too many keys for a table: leave some out with --ignore"
                    );
                    let at = place(column_of(key, table, &finder, options)?, &mut columns);
                    if column::may_differ(key, &columns[at].name) {
                        doubtful_keys.push((at, line, key.clone()));
                    }
                    keys.insert(key.clone(), at);
                    names.push(key.clone());
                    seen.resize_with(columns.len(), Seen::default);
                    at
                }
            };

            let (column, seen, raw) = (&columns[at], &mut seen[at], raw.get());
            ensure!(seen.last_row < rows, "the row names the column {} twice", column.name);
            seen.rows += 1;
            seen.last_row = rows;
            seen.has_list |= raw.starts_with('[');
            seen.add(&read(raw, column, options)?.0);
            if converts(column) && raw.starts_with('"') {
                let text = raw.trim_matches('"').trim();
                if let Some(plain) = Plain::of(text) {
                    seen.digits.add(text, &plain, line);
                }
            }
        }
        Ok(())
    })?;
    ensure!(
        !columns.is_empty() || rows == 0 && !table.is_empty(),
        "the file is empty: it has no keys"
    );
    let Surroundings { other_keys, moved_name } = surroundings;
    names.extend(other_keys.iter().map(|(_, key)| key.clone()));
    options.check_ignored(&names)?;
    let lost_keys: Vec<(u64, String)> =
        other_keys.into_iter().filter(|(_, key)| !options.ignores(key)).collect();

    let mut is_mixed = Vec::new();
    for (column, seen) in columns.iter_mut().zip(&seen) {
        column.default.take_if(|_| seen.rows == rows);
        let is_guessed = table.is_empty() && options.type_of(&column.name).is_none();
        if is_guessed {
            *column = Column::new(&column.name, seen.declared.unwrap_or_default());
        }
        is_mixed.push(is_guessed && seen.has_numbers);
    }

    let hints = PointHints {
        is_usual: true,
        is_in_other_column: seen.iter().any(|seen| seen.digits.has_decimal_point),
        is_declared: true,
    };
    let mut watches = Vec::new();
    for (at, Seen { digits, .. }) in seen.iter().enumerate() {
        let mut watch = Watch::new(&columns, at, digits, options.decimal, false, options);
        if options.decimal.is_none() && digits.may_be_thousands(&columns[at], hints)? {
            watch.mark = Some(Remark::Thousands);
        }
        watches.push(watch);
    }

    // The only object of a file is often a wrapper around its rows or columns.
    let is_alone = rows == 1;
    let has_only_lists = is_alone && seen.iter().all(|seen| seen.has_list);
    let targets = columns.clone();
    let options = options.clone();
    let rows = move |input: &mut dyn BufRead, emit: Emit<'_>| {
        let mut remarks = Remarks::default();
        let all_keys = lost_keys.iter().map(|(_, key)| key.as_str()).collect::<Vec<_>>().join(", ");
        for (line, _) in &lost_keys {
            remarks.add(Remark::OtherKeys, None, *line, &all_keys);
        }
        if let Some((line, name)) = &moved_name {
            remarks.add(Remark::MovedName, None, *line, name);
        }
        for (at, line, key) in &doubtful_keys {
            remarks.add(Remark::OtherName, Some(*at), *line, key);
        }

        let mut watches = watches.clone();
        let mut values = vec![None; targets.len()];
        let mut row = Vec::new();
        scan(input, &options, &mut |line, object| {
            for (key, raw) in object.iter().filter(|(key, _)| !options.ignores(key)) {
                let at = *keys.get(key).context("the file has changed meanwhile")?;
                let raw = raw.get();
                let (value, remark) = read(raw, &targets[at], &options)?;
                let remark = match (&value, remark) {
                    (_, Some(Remark::NestedValue)) if is_alone => Some(Remark::Nested),
                    (Value::Text(_), None) if is_alone && raw.starts_with('{') => {
                        Some(Remark::Nested)
                    }
                    (Value::Text(_), None) if is_mixed[at] => Some(Remark::Mixed),
                    _ => remark,
                };
                if has_only_lists && at == 0 && remark != Some(Remark::Nested) {
                    remarks.add(Remark::Lists, None, line, "");
                }

                // A number of JSON has only one reading.
                if raw.starts_with('"') {
                    watches[at].see(line, raw.trim_matches('"'), (&value, remark), &mut remarks)?;
                } else {
                    watches[at].see_date(line, raw, (&value, remark), &mut remarks)?;
                }
                values[at] = Some(value);
            }

            row.clear();
            for (value, column) in values.iter_mut().zip(&targets) {
                row.extend(column.default.is_some().then(|| Value::Boolean(value.is_some())));
                row.push(value.take().unwrap_or(Value::Null));
            }
            emit(line, &mut row)
        })?;
        Ok(remarks)
    };
    Ok(Plan { columns, detected: vec!["JSON".to_owned()], rows: Box::new(rows) })
}

fn column_of(key: &str, table: &[Column], finder: &Finder, options: &Options) -> Result<Column> {
    match finder.find(key) {
        Some(at) => options.retyped(&table[at]),
        None if table.is_empty() => Ok(Column::new(key, options.type_of(key).unwrap_or(""))),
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

/// Returns the position of a column in `columns`, and adds the column if it is missing.
fn place(column: Column, columns: &mut Vec<Column>) -> usize {
    let found = columns.iter().position(|it| it.name.eq_ignore_ascii_case(&column.name));
    found.unwrap_or_else(|| {
        columns.push(column);
        columns.len() - 1
    })
}

/// True when SQLite stores a string that reads as a number as that number.
fn converts(column: &Column) -> bool {
    matches!(column.kind, Kind::Number | Kind::Loose)
}

fn read(raw: &str, column: &Column, options: &Options) -> Result<(Value, Option<Remark>)> {
    Ok(match raw {
        "null" => (Value::Null, None),
        "true" | "false" => {
            let holds_json = || column.declared.to_ascii_uppercase().contains("JSON");
            let is_textual =
                column.kind == Kind::Text || column.kind == Kind::Loose && holds_json();
            let remark = is_textual.then_some(Remark::BooleanText);
            (Value::Integer((raw == "true").into()), remark)
        }
        _ if raw.starts_with('"') => {
            let text = serde_json::from_str::<String>(raw);
            let text = text.map_err(|_| anyhow!("a text has half of a surrogate pair"))?;
            read_string(text, column, options)
        }
        _ if options.means_null(raw, &column.name) => (Value::Null, None),
        _ if let Some(boolean) = booleans::read(raw, column, &options.booleans) => boolean,
        _ if let Some((date, remark)) = dates::read(raw, column, options) => {
            (date.into(), Some(remark))
        }
        _ if let Some((number, remark)) = field::number(raw, column, None) => {
            let is_long_integer = number.loses_digits && !converts(column) && !raw.contains('.');
            if column.kind == Kind::Text || is_long_integer {
                return Ok((raw.into(), field::day_count(raw, column)));
            }
            // JSON says that it is a number, so it is neither a code nor bytes.
            let remark = remark.filter(|it| !matches!(it, Remark::Code | Remark::NotBlob));
            (number.amount.into(), remark)
        }
        _ => {
            let json = compact(raw);
            match bytes(&json) {
                Some(value) => (value, None),
                None if column.kind == Kind::Number => (json.into(), Some(Remark::NotNumber)),
                None if json.starts_with("[{") => (json.into(), Some(Remark::NestedValue)),
                None => (json.into(), None),
            }
        }
    })
}

fn read_string(text: String, column: &Column, options: &Options) -> (Value, Option<Remark>) {
    let trimmed = text.trim();
    if options.means_null(trimmed, &column.name) {
        return (Value::Null, None);
    }
    if let Some((date, remark)) = dates::read(&text, column, options) {
        return (date.into(), Some(remark));
    }
    if !converts(column) {
        let remark = field::remark_on_text(&text, column);
        return (text.into(), remark);
    }

    if let Some(boolean) = booleans::read(trimmed, column, &options.booleans) {
        return boolean;
    }
    match field::number(trimmed, column, options.decimal) {
        Some((number, remark)) => {
            // The file says that it is a text, and a type such as JSON or UUID does not object.
            let may_be_text = column.kind == Kind::Loose && !column.is_date;
            (number.amount.into(), remark.or(may_be_text.then_some(Remark::Code)))
        }
        None => {
            let is_empty_number = trimmed.is_empty() && column.kind == Kind::Number;
            let remark = if is_empty_number || field::is_null_word(trimmed, column) {
                Some(Remark::NullWord)
            } else {
                field::remark_on_text(&text, column)
            };
            (text.into(), remark)
        }
    }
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
    let is_kept = |c: &char| {
        in_string ^= *c == '"' && !is_escaped;
        is_escaped = *c == '\\' && !is_escaped;
        in_string || !c.is_ascii_whitespace()
    };
    json.chars().filter(is_kept).collect()
}

/// Appends a line.
pub fn write_row(out: &mut String, columns: &[Column], row: &[Value]) {
    let quoted = |text: &str| serde_json::Value::from(text);
    let base64 = |bytes: &[u8]| BASE64_STANDARD.encode(bytes);
    for (at, (column, value)) in columns.iter().zip(row).enumerate() {
        let value = match value.as_ref().stored() {
            ValueRef::Integer(integer) => integer.to_string(),
            ValueRef::Float(float) => field::float(float),
            ValueRef::Text(text) if let Ok(text) = str::from_utf8(text) => quoted(text).to_string(),
            ValueRef::Text(text) => format!(r#"{{"base64":"{}","type":"text"}}"#, base64(text)),
            ValueRef::Blob(blob) => format!(r#"{{"base64":"{}"}}"#, base64(blob)),
            _ => "null".to_owned(),
        };
        let _infallible =
            write!(out, "{}{}:{value}", if at == 0 { '{' } else { ',' }, quoted(&column.name));
    }
    out.push_str("}\n");
}
