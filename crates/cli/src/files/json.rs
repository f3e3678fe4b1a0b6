//! Rows as JSON objects: one on each line, or in an array.
//!
//! A blob is `{"base64":".."}`, as over HTTP. A text that is not UTF-8 is
//! `{"base64":"..","type":"text"}`. Any other object or array is stored as JSON text.
//!
//! *Invariant*: a number is read from its own digits, so none are lost on the way.

use std::cell::Cell;
use std::collections::HashMap;
use std::fmt::{self, Write as _};
use std::io::{self, BufRead, BufReader, Read};

use anyhow::{Context as _, Result, anyhow, ensure};
use base64::prelude::*;
use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess};
use serde_json::value::RawValue;

use quire_client::Value;
use quire_client::wire::ValueRef;
use quire_text::Line;

use super::column::{self, COLUMNS_MAX, Column, Kind};
use super::plan::{Emit, Open, Options, Plan};
use super::records::ROW_BYTES_MAX;
use super::remarks::{Remark, Remarks, excerpt};
use super::{field, spelling};

type Object = [(String, Box<RawValue>)];
type Visit<'a> = &'a mut dyn FnMut(u64, &Object) -> Result<()>;

/// What the first pass has seen of one column.
#[derive(Default)]
struct Seen {
    rows: u64,
    last_row: u64,
    /// The type of all values, or the empty text if they have several.
    declared: Option<&'static str>,
    has_numbers: bool,
}

/// Makes the first pass. `table` is empty for a new table.
pub fn survey(open: Open<'_>, table: &[Column], options: &Options) -> Result<Plan> {
    let (mut columns, mut seen) = (Vec::<Column>::new(), Vec::<Seen>::new());
    let (mut keys, mut rows) = (HashMap::<String, usize>::new(), 0);
    let mut names = Vec::<String>::new();
    scan(&mut *open()?, &mut |_, object| {
        rows += 1;
        for (key, raw) in object {
            if options.ignores(key) {
                if !names.iter().any(|name| name.trim().eq_ignore_ascii_case(key.trim())) {
                    names.push(key.clone());
                }
                continue;
            }
            if !keys.contains_key(key) {
                ensure!(keys.len() < COLUMNS_MAX, "the file has too many keys for a table");
                keys.insert(key.clone(), place(key, table, &mut columns)?);
                names.push(key.clone());
                seen.resize_with(columns.len(), Seen::default);
            }
            let (column, seen) = (&columns[keys[key]], &mut seen[keys[key]]);
            ensure!(seen.last_row < rows, "the row names the column {} twice", column.name);
            (seen.rows, seen.last_row) = (seen.rows + 1, rows);
            let declared = match read(raw.get(), column, options)?.0 {
                Value::Null => continue,
                Value::Integer(_) => "INTEGER",
                Value::Float(_) => "REAL",
                Value::Blob(_) => "BLOB",
                _ => "TEXT",
            };
            seen.has_numbers |= matches!(declared, "INTEGER" | "REAL");
            seen.declared =
                Some(if seen.declared.is_none_or(|it| it == declared) { declared } else { "" });
        }
        Ok(())
    })?;
    ensure!(
        !columns.is_empty() || rows == 0 && !table.is_empty(),
        "the file is empty: it has no keys"
    );
    options.check_ignored(&names)?;
    let is_new = table.is_empty();
    for (column, seen) in columns.iter_mut().zip(&seen) {
        column.default.take_if(|_| seen.rows == rows);
        if is_new {
            *column = Column::new(&column.name, seen.declared.unwrap_or_default());
        }
    }

    let (targets, options) = (columns.clone(), options.clone());
    let rows = move |input: &mut dyn BufRead, emit: Emit<'_>| {
        let (mut remarks, mut row) = (Remarks::default(), Vec::new());
        let mut values = vec![None; targets.len()];
        scan(input, &mut |line, object| {
            for (key, raw) in object.iter().filter(|(key, _)| !options.ignores(key)) {
                let at = *keys.get(key).context("the file has changed meanwhile")?;
                let (value, remark) = read(raw.get(), &targets[at], &options)?;
                let doubt = match value {
                    Value::Text(_) if rows == 1 && raw.get().starts_with('{') => {
                        Some(Remark::Nested)
                    }
                    Value::Text(_) if is_new && seen[at].has_numbers => Some(Remark::Mixed),
                    _ => None,
                };
                if let Some(remark) = remark.or(doubt) {
                    remarks.add(remark, Some(at), line, raw.get().trim_matches('"'));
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

/// Returns the position of a key's column in `columns`, and adds the column if it is missing.
fn place(key: &str, table: &[Column], columns: &mut Vec<Column>) -> Result<usize> {
    let found = column::find(table, key).map(|at| table[at].clone());
    let column =
        found.or_else(|| table.is_empty().then(|| Column::new(key, ""))).with_context(|| {
            let (key, names) = (excerpt(key), column::names(table));
            format!("the row has the key {key}, but the table's columns are {names}: see --ignore")
        })?;
    let at = columns.iter().position(|it| it.name.eq_ignore_ascii_case(&column.name));
    columns.extend(at.is_none().then_some(column));
    Ok(at.unwrap_or(columns.len() - 1))
}

fn read(raw: &str, column: &Column, options: &Options) -> Result<(Value, Option<Remark>)> {
    let converts = matches!(column.kind, Kind::Number | Kind::Loose);
    Ok(match raw {
        "null" => (Value::Null, None),
        "true" | "false" => (Value::Integer((raw == "true").into()), None),
        _ if raw.starts_with('"') => {
            let text = serde_json::from_str::<String>(raw);
            let text = text.map_err(|_| anyhow!("a text has half of a surrogate pair"))?;
            let text = options.iso_date(&text, column).unwrap_or(text);
            let remark = match spelling::number(text.trim(), None).filter(|_| converts) {
                Some(number) => number.loses_digits.then_some(Remark::LostDigits),
                None => field::remark_on_text(&text, column),
            };
            (text.into(), remark)
        }
        _ if let Some(date) = options.iso_date(raw, column) => (date.into(), None),
        _ if let Some(number) = spelling::number(raw, None) => {
            if column.kind == Kind::Text || number.loses_digits && !converts && !raw.contains('.') {
                return Ok((raw.into(), field::day_count(raw, column)));
            }
            let is_rounded = number.amount.is_large() && column.is_real;
            let lost = (number.loses_digits || is_rounded).then_some(Remark::LostDigits);
            (number.amount.into(), lost.or_else(|| field::day_count(raw, column)))
        }
        _ => {
            let json = compact(raw);
            let remark = json.starts_with("[{").then_some(Remark::Nested);
            (bytes(&json).unwrap_or_else(|| json.into()), remark)
        }
    })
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

/// Calls `visit` with each object and its line.
fn scan(input: &mut dyn BufRead, visit: Visit<'_>) -> Result<()> {
    let (input, position) = (BufReader::new(input as &mut dyn BufRead).bytes(), Cell::default());
    let mut parser = serde_json::Deserializer::from_reader(Counted { input, position: &position });
    let mut objects = Objects { position: &position, visit, failure: None };
    while let Err(more) = parser.end() {
        let read = if more.is_io() { Err(more) } else { (&mut objects).deserialize(&mut parser) };
        read.map_err(|error| match objects.failure.take() {
            Some(failure) => failure,
            None if error.is_io() => io::Error::from(error).into(),
            None => anyhow!("wrong JSON: {error}"),
        })?;
    }
    Ok(())
}

/// Keeps the parser's line, and the number of bytes since its row began.
struct Counted<'a> {
    /// The parser asks for single bytes.
    input: io::Bytes<BufReader<&'a mut dyn BufRead>>,
    position: &'a Cell<(Line, usize)>,
}

impl Read for Counted<'_> {
    #[inline]
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let Some(first) = out.first_mut() else { return Ok(0) };
        let Some(byte) = self.input.next().transpose()? else { return Ok(0) };
        let (mut line, bytes) = self.position.get();
        if bytes > ROW_BYTES_MAX {
            return Err(io::Error::other(format!("the row in line {} is too long", line.number())));
        }
        *first = byte;
        line.pass(&[byte]);
        self.position.set((line, bytes + 1));
        Ok(1)
    }
}

/// Visits one object, or each object of an array.
struct Objects<'a> {
    position: &'a Cell<(Line, usize)>,
    visit: Visit<'a>,
    failure: Option<anyhow::Error>,
}

impl<'de> DeserializeSeed<'de> for &mut Objects<'_> {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> de::Visitor<'de> for &mut Objects<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object for each row")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut rows: A) -> Result<(), A::Error> {
        while rows.next_element_seed(&mut *self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        self.position.update(|(line, _)| (line, 0));
        let (line, mut object) = (self.position.get().0.number(), Vec::new());
        while let Some(entry) = entries.next_entry()? {
            object.push(entry);
        }
        self.failure = (self.visit)(line, &object).with_context(|| format!("line {line}")).err();
        self.failure.as_ref().map_or(Ok(()), |failure| Err(de::Error::custom(failure)))
    }
}
