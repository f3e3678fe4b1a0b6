//! The rows of a JSON file: objects on lines or in an array, or in a layout that an option names.
//!
//! *Invariant*: one outer object is in memory at a time, and its size has a limit.

use std::cell::Cell;
use std::collections::HashMap;
use std::fmt;
use std::io::{self, BufRead, BufReader, Read};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess};
use serde_json::value::RawValue;

use quire_base::text::LineCounter;

use super::csv::records::ROW_BYTES_MAX;
use super::dialects::json_without_nan;
use super::plan::Options;
use super::remarks::{Example, excerpt};

pub(super) type ObjectEntry = (String, Box<RawValue>);
type RowCallback<'a> = &'a mut dyn FnMut(u64, &[ObjectEntry]) -> Result<()>;

/// The default column for the labels of transposed rows. pandas has the same name for it.
pub(super) const LABELS: &str = "index";

/// What a file has beside its rows.
pub(super) struct ScanExtras {
    /// The other keys of the object that wraps the rows.
    pub other_keys: Vec<String>,
    /// A name of the header that `--columns` has at another position.
    pub moved_name: Option<Example>,
}

/// Most other keys that are remembered, apart from those that the user ignores.
const OTHER_KEYS_MAX: usize = 100;

/// Calls `visit` with each row and its line.
pub(super) fn scan(
    input: &mut dyn BufRead,
    options: &Options,
    visit: RowCallback<'_>,
) -> Result<ScanExtras> {
    let position = ParserPosition::default();
    let mut input = json_without_nan(input);
    let input = BufReader::new(&mut input as &mut dyn BufRead);
    let mut parser =
        serde_json::Deserializer::from_reader(PositionTracker { input, position: &position });
    let mut objects = ObjectVisitor {
        position: &position,
        options,
        visit,
        names: options.columns.clone(),
        awaits_header: options.header,
        header: Vec::new(),
        other_keys: Vec::new(),
        moved_name: None,
        has_labels: None,
        failure: None,
    };
    while let Err(more) = parser.end() {
        let read = if more.is_io() { Err(more) } else { (&mut objects).deserialize(&mut parser) };
        read.map_err(|error| match objects.failure.take() {
            Some(failure) => failure,
            None if error.is_io() => io::Error::from(error).into(),
            None => anyhow!("wrong JSON: {error}{}", cause(&error, position.last_byte.get())),
        })?;
    }
    Ok(ScanExtras { other_keys: objects.other_keys, moved_name: objects.moved_name })
}

/// Explains an error of the parser by the byte at which it has stopped.
fn cause(error: &serde_json::Error, byte: u8) -> &'static str {
    match byte {
        _ if error.is_eof() => ": the file is cut short",
        _ if error.is_data() => {
            ": if each row is a list, name its columns with --columns, or use --header"
        }
        b'\'' | b'T' | b'F' | b'N' => ": it may be Python's notation, so write it with json.dump",
        b'/' | b'#' => ": JSON has no comments",
        0xE2 => ": JSON has only straight quotes, and no invisible characters between values",
        _ => "",
    }
}

#[derive(Default)]
struct ParserPosition {
    line: Cell<LineCounter>,
    /// Number of bytes since the row began.
    row_bytes: Cell<usize>,
    last_byte: Cell<u8>,
}

struct PositionTracker<'a> {
    /// The parser asks for single bytes.
    input: BufReader<&'a mut dyn BufRead>,
    position: &'a ParserPosition,
}

impl Read for PositionTracker<'_> {
    #[inline]
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let Some(first) = out.first_mut() else { return Ok(0) };
        let Some(&byte) = self.input.fill_buf()?.first() else { return Ok(0) };
        self.input.consume(1);
        let mut line = self.position.line.get();
        let bytes = self.position.row_bytes.get();
        if bytes > ROW_BYTES_MAX {
            return Err(io::Error::other(format!("the row in line {} is too long", line.number())));
        }
        *first = byte;
        line.advance(&[byte]);
        self.position.line.set(line);
        self.position.row_bytes.set(bytes + 1);
        self.position.last_byte.set(byte);
        Ok(1)
    }
}

/// Visits one object, or each object of an array.
struct ObjectVisitor<'a> {
    position: &'a ParserPosition,
    options: &'a Options,
    visit: RowCallback<'a>,
    /// The column names, if the rows are JSON arrays.
    names: Vec<String>,
    awaits_header: bool,
    header: Vec<Box<RawValue>>,
    other_keys: Vec<String>,
    moved_name: Option<Example>,
    /// True when the transposed objects so far have labels for their rows.
    has_labels: Option<bool>,
    failure: Option<anyhow::Error>,
}

impl ObjectVisitor<'_> {
    fn has_lists(&self) -> bool {
        self.awaits_header || !self.names.is_empty()
    }

    /// Visits the rows of an outer object.
    fn object(&mut self, line: u64, object: &[ObjectEntry]) -> Result<()> {
        let Some(key) = &self.options.rows_in else { return self.rows(line, object) };
        if !object.iter().any(|(name, _)| name == key) {
            let keys: Vec<String> = object.iter().take(20).map(|(name, _)| excerpt(name)).collect();
            bail!("--rows-in {} matches no key: the object has {}", excerpt(key), keys.join(", "));
        }

        // JSON allows a key twice.
        for (name, inner) in object {
            if name == key {
                self.rows_in(line, key, inner)?;
            } else {
                self.remember(name);
            }
        }
        Ok(())
    }

    /// Remembers a key that is not stored.
    fn remember(&mut self, key: &str) {
        let is_same = |other: &String| other.trim().eq_ignore_ascii_case(key.trim());
        let has_room = self.other_keys.len() < OTHER_KEYS_MAX + self.options.ignore.len();
        if (has_room || self.options.ignores(key)) && !self.other_keys.iter().any(is_same) {
            self.other_keys.push(key.to_owned());
        }
    }

    /// Visits the rows in the value of `key`.
    fn rows_in(&mut self, line: u64, key: &str, inner: &RawValue) -> Result<()> {
        if let Ok(ObjectEntries(object)) = serde_json::from_str(inner.get()) {
            return self.rows(line, &object);
        }
        let rows: Vec<&RawValue> = serde_json::from_str(inner.get())
            .map_err(|_| anyhow!("the key {} has no list of rows", excerpt(key)))?;
        for row in rows {
            if let Ok(ObjectEntries(object)) = serde_json::from_str(row.get()) {
                self.rows(line, &object)?;
            } else if self.has_lists() {
                self.list(line, serde_json::from_str(row.get())?)?;
            } else {
                bail!("a row is no object: if it is a list, use --columns or --header");
            }
        }
        Ok(())
    }

    /// Visits an object as a row, or as whole columns.
    fn rows(&mut self, line: u64, object: &[ObjectEntry]) -> Result<()> {
        ensure!(
            !self.has_lists(),
            "the row is an object, but --columns and --header are for lists"
        );
        if !self.options.transpose {
            return (self.visit)(line, object);
        }

        let rows = transposed(object)?;
        if rows.is_empty() {
            return Ok(());
        }

        // Labels 0, 1, 2 and so on only repeat the order of the rows, so they are not stored.
        let only_counts = rows.iter().enumerate().all(|(at, (label, _))| *label == at.to_string());
        let has_labels = self.options.labels.is_some() || !only_counts;
        ensure!(
            *self.has_labels.get_or_insert(has_labels) == has_labels,
            "only some objects have labels for their rows: use --labels COLUMN to store all"
        );
        let column = self.options.labels.as_deref().unwrap_or(LABELS);
        ensure!(
            !has_labels || !object.iter().any(|(name, _)| name.eq_ignore_ascii_case(column)),
            "the labels of the rows need a column, but {} is taken: use --labels COLUMN",
            excerpt(column)
        );

        for (label, mut row) in rows {
            if has_labels {
                row.insert(0, (column.to_owned(), serde_json::value::to_raw_value(&label)?));
            }
            (self.visit)(line, &row)?;
        }
        Ok(())
    }

    /// Visits a row that is a list of values.
    fn list(&mut self, line: u64, values: Vec<Box<RawValue>>) -> Result<()> {
        if std::mem::take(&mut self.awaits_header) {
            let name = |raw: &RawValue| {
                serde_json::from_str(raw.get()).unwrap_or_else(|_| raw.get().to_owned())
            };
            let names: Vec<String> = values.iter().map(|raw| name(raw)).collect();
            let moved = self.options.moved_name(names.iter().map(String::as_str));
            self.moved_name = moved.map(|name| Example::new(line, name));
            if self.names.is_empty() {
                self.names = names;
            }
            self.header = values;
            return Ok(());
        }

        // Concatenated API pages each have a header, perhaps with the columns in another order.
        let is_in_row = |name: &RawValue| values.iter().any(|value| value.get() == name.get());
        ensure!(
            self.header.is_empty() || !self.header.iter().all(|name| is_in_row(name)),
            "the row repeats the header: import each part of the file by itself; if the row is \
             data, remove the header and use --columns"
        );
        ensure!(
            values.len() == self.names.len(),
            "the row has {} values for {} columns",
            values.len(),
            self.names.len()
        );
        let row: Vec<ObjectEntry> = self.names.iter().cloned().zip(values).collect();
        (self.visit)(line, &row)
    }

    /// Stops the parser if a row has failed. Stores the error, as serde would drop its causes.
    fn check<E: de::Error>(&mut self, line: u64, result: Result<()>) -> Result<(), E> {
        self.failure = result.with_context(|| format!("line {line}")).err();
        self.failure.as_ref().map_or(Ok(()), |failure| Err(E::custom(failure)))
    }
}

impl<'de> DeserializeSeed<'de> for &mut ObjectVisitor<'_> {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> de::Visitor<'de> for &mut ObjectVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object for each row")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        if !self.has_lists() {
            while items.next_element_seed(&mut *self)?.is_some() {}
            return Ok(());
        }

        // The array is either one row, or an array of rows. Its first item decides.
        let first_line = self.position.line.get().number();
        self.position.row_bytes.set(0);
        let mut values = Vec::new();
        while let Some(item) = items.next_element::<Box<RawValue>>()? {
            if !values.is_empty() || !item.get().starts_with('[') {
                values.push(item);
                continue;
            }
            self.position.row_bytes.set(0);
            let line = self.position.line.get().number();
            let row = serde_json::from_str(item.get()).map_err(anyhow::Error::from);
            let result = row.and_then(|row| self.list(line, row));
            self.check(line, result)?;
        }
        if values.is_empty() {
            return Ok(());
        }
        let result = self.list(first_line, values);
        self.check(first_line, result)
    }

    fn visit_map<A: MapAccess<'de>>(self, entries: A) -> Result<(), A::Error> {
        self.position.row_bytes.set(0);
        let line = self.position.line.get().number();
        let ObjectEntries(object) = EntriesVisitor.visit_map(entries)?;
        let result = self.object(line, &object);
        self.check(line, result)
    }
}

/// Turns columns into rows with labels. A column is a list, or an object with a label for each row.
fn transposed(columns: &[ObjectEntry]) -> Result<Vec<(String, Vec<ObjectEntry>)>> {
    let mut rows: Vec<(String, Vec<ObjectEntry>)> = Vec::new();
    let mut positions = HashMap::new();
    let mut length = None;
    for (name, raw) in columns {
        let cells: Vec<ObjectEntry> =
            if let Ok(ObjectEntries(cells)) = serde_json::from_str(raw.get()) {
                cells
            } else if let Ok(values) = serde_json::from_str::<Vec<Box<RawValue>>>(raw.get()) {
                // With a value too few, all later ones may be in the wrong row.
                let expected = *length.get_or_insert(values.len());
                ensure!(
                    values.len() == expected,
                    "the list {} has {} values, but the first has {expected}",
                    excerpt(name),
                    values.len()
                );
                (0_usize..).map(|at| at.to_string()).zip(values).collect()
            } else {
                bail!("--transpose needs a list in each key, but {} has none", excerpt(name));
            };

        for (label, value) in cells {
            let at = *positions.entry(label.clone()).or_insert(rows.len());
            if at == rows.len() {
                rows.push((label, Vec::new()));
            }
            rows[at].1.push((name.clone(), value));
        }
    }
    Ok(rows)
}

/// The entries of an object, in their order and with repeated keys.
pub(super) struct ObjectEntries(pub Vec<ObjectEntry>);

impl<'de> de::Deserialize<'de> for ObjectEntries {
    fn deserialize<D: de::Deserializer<'de>>(parser: D) -> Result<ObjectEntries, D::Error> {
        parser.deserialize_map(EntriesVisitor)
    }
}

struct EntriesVisitor;

impl<'de> de::Visitor<'de> for EntriesVisitor {
    type Value = ObjectEntries;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<ObjectEntries, A::Error> {
        let mut object = Vec::new();
        while let Some(entry) = entries.next_entry()? {
            object.push(entry);
        }
        Ok(ObjectEntries(object))
    }
}
