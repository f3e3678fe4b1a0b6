//! What follows the rows of a table: totals, and notes.
//!
//! A row has totals if both its label and its sums say so. If only one does, the user must decide.
//!
//! *Invariant*: a row that an export has marked is data, wherever it stands.

use anyhow::Result;

use quire_base::sql::lexer::is_any;

use super::records::Record;
use super::table::{CsvFile, NOTES_MAX, Visit};
use crate::data::files::field::{NULL, Notation};
use crate::data::files::remarks::{self, Remarks};
use crate::data::files::values::is_data;
use crate::data::files::values::numbers::{self, Decimal};

/// A longer file is no report of a spreadsheet, so its columns are not added up.
const ROWS_MAX: u64 = 100_000;

/// With fewer numbers above it, a row is too often their sum by chance, as in the ids 1, 2, 3.
const TERMS_MIN: u64 = 3;

const LABELS: [&str; 15] = [
    "total",
    "totals",
    "subtotal",
    "sum",
    "summe",
    "gesamt",
    "insgesamt",
    "totale",
    "totaal",
    "totalt",
    "suma",
    "razem",
    "итого",
    "合计",
    "合計",
];

const NOTE_LABELS: [&str; 7] =
    ["source", "sources", "note", "notes", "quelle", "generated", "exported"];

/// True for a label such as `Total`, `TOTAL (6)` or `Account Total`. `Total Recall` is one
/// only if a sum agrees.
pub(super) fn is_totals_label(text: &str, has_sum: bool) -> bool {
    let label = text.split(['(', ':']).next().unwrap_or(text).trim_ascii();
    let last_word = label.rsplit(' ').next().unwrap_or(label);
    is_any(last_word, &LABELS) || has_sum && label.split(' ').any(|word| is_any(word, &LABELS))
}

/// True for the last line of a shell's output, such as `(2 rows)`, and for the end of a COPY.
pub(super) fn is_end_mark(record: &Record) -> bool {
    record.used_width() == 1 && is_end_text(record.field(0).0)
}

fn is_end_text(text: &str) -> bool {
    let count = text.trim_ascii().strip_prefix('(').and_then(|rest| rest.split_once(" row"));
    text == "\\." || count.is_some_and(|(number, _)| number.parse::<u64>().is_ok())
}

pub(super) fn is_prose(text: &str) -> bool {
    text.contains(": ") || text.starts_with(['*', '©']) || text.split_whitespace().count() > 5
}

/// True when a text that is alone in its row begins the notes. `above` is the field above it.
pub(super) fn begins_notes(text: &str, above: &str, width: usize) -> bool {
    let has_label = text.split_once(':').is_some_and(|(label, _)| is_any(label, &NOTE_LABELS));
    let is_sentence = is_prose(text) || text.split_whitespace().count() > 2;
    let is_note = has_label
        || text.starts_with(['©', '#'])
        || is_sentence && is_data(above.trim()) && !is_data(text);
    is_end_text(text) || width > 1 && is_note
}

/// The sums of a table's columns, with each decimal mark.
#[derive(Default)]
pub(super) struct Sums {
    rows: u64,
    columns: Vec<[Sum; 2]>,
}

#[derive(Clone, Copy, Default)]
struct Sum {
    value: f64,
    /// How many numbers were not zero.
    terms: u64,
}

/// How the numbers of a row compare with the sums above them.
#[derive(Default)]
pub(super) struct Comparison {
    numbers: usize,
    pub sums: usize,
    /// Number of terms in the longest of those sums.
    terms: u64,
    words: usize,
    lacks_label: bool,
}

impl Sums {
    /// Compares a row with the rows before it, and adds it to them.
    pub(super) fn add<'a>(&mut self, texts: impl Iterator<Item = &'a str>) -> Comparison {
        self.rows += 1;
        let mut row = Comparison::default();
        for (at, text) in texts.map(str::trim_ascii).enumerate() {
            if self.rows > ROWS_MAX {
                row.numbers += usize::from(text.ends_with(|c: char| c.is_ascii_digit()));
                continue;
            }
            if at == self.columns.len() {
                self.columns.push(Default::default());
            }
            row.lacks_label |= at == 0 && text.is_empty();

            let point = numbers::parse(text, Decimal::Point);
            let comma = if text.contains(['.', ',']) {
                numbers::parse(text, Decimal::Comma)
            } else {
                point
            };
            if point.or(comma).is_none() {
                row.words += usize::from(!text.is_empty());
                continue;
            }

            let mut terms = 0;
            for (sum, number) in self.columns[at].iter_mut().zip([point, comma]) {
                let value = number.map_or(0.0, |number| number.amount.to_float());
                if value != 0.0 && (sum.value - value).abs() <= value.abs() * 1e-9 {
                    terms = sum.terms;
                }
                sum.value += value;
                sum.terms += u64::from(value != 0.0);
            }
            row.numbers += 1;
            row.sums += usize::from(terms > 0);
            row.terms = row.terms.max(terms);
        }
        row
    }
}

impl Comparison {
    /// True when the numbers alone suggest totals. A short table needs a second sign for that.
    pub(super) fn has_sums(&self) -> bool {
        let is_long =
            self.terms >= TERMS_MIN || self.terms > 1 && (self.sums > 1 || self.lacks_label);
        let has_room_for_label = self.words == 1 || self.words == 0 && self.lacks_label;
        is_long && has_room_for_label && 2 * self.sums > self.numbers
    }
}

/// Holds back the rows that may be a footer, until a row of data or the end of the table follows.
pub(super) struct Footer<'a> {
    file: &'a CsvFile,
    sums: Sums,
    /// The first field of the latest row of data. `None` before the first.
    above: Option<String>,
    has_gap: bool,
    /// True when an empty row or a lone value has stood among the data, so that neither says much.
    is_sparse: bool,
    /// True after a row of data with a label of totals. `Total` is then one of a column's values.
    has_label: bool,
    first_width: Option<usize>,
    totals: Option<Record>,
    notes: Vec<Record>,
    /// The latest row of data, if only one sign says that it has totals.
    doubtful: Option<(u64, String)>,
}

impl<'a> Footer<'a> {
    pub(super) fn new(file: &'a CsvFile) -> Footer<'a> {
        Footer {
            file,
            sums: Sums::default(),
            above: None,
            has_gap: false,
            is_sparse: false,
            has_label: false,
            first_width: None,
            totals: None,
            notes: Vec::new(),
            doubtful: None,
        }
    }

    pub(super) fn has_rows(&self) -> bool {
        self.above.is_some()
    }

    pub(super) fn add_empty_row(&mut self) {
        self.has_gap = self.above.is_some();
    }

    fn is_marked(&self, record: &Record) -> bool {
        let is_mark = |at: usize| {
            let field = record.field(at);
            field == (NULL, false) || self.file.notation(field) == Notation::MarkedText
        };
        self.file.options.all_rows || is_mark(0) || is_mark(1)
    }

    #[inline]
    pub(super) fn takes_for_note(&self, record: &Record) -> bool {
        if record.used_width() != 1 || self.notes.len() == NOTES_MAX || self.is_marked(record) {
            return false;
        }
        let text = record.field(0).0;
        let Some(above) = &self.above else { return is_end_text(text) };
        let is_apart =
            self.has_gap && !self.is_sparse && !is_data(text.trim()) || self.totals.is_some();
        let width = self.file.width;
        !self.notes.is_empty() && width > 1
            || is_apart && width > 1
            || begins_notes(text, above, width)
    }

    /// Takes the next row that is not empty.
    #[inline]
    pub(super) fn add(
        &mut self,
        record: &Record,
        remarks: &mut Remarks,
        visit: Visit<'_>,
    ) -> Result<()> {
        if self.takes_for_note(record) {
            self.notes.push(record.clone());
            return Ok(());
        }
        self.release(remarks, visit)?;

        let row = self.sums.add(record.texts());
        let has_label =
            row.numbers > 0 && record.texts().take(2).any(|it| is_totals_label(it, row.sums > 0));
        let is_open = (has_label || row.has_sums())
            && self.above.is_some()
            && !self.has_label
            && !self.is_marked(record)
            && !self.file.options.accepts(remarks::TOTALS);
        if is_open && has_label && row.sums > 0 {
            self.totals = Some(record.clone());
            self.doubtful = None;
            return Ok(());
        }

        self.doubtful = is_open.then(|| (record.line, record.shown()));
        self.has_label |= has_label;
        // A program ends all rows alike. Otherwise `Doe, Jane,` may be a name and an empty field.
        if *self.first_width.get_or_insert(record.width()) != record.width()
            && !self.file.options.pad
        {
            remarks.add(remarks::UNEVEN_ROWS, record.line, "");
        }
        self.is_sparse |= self.has_gap || record.used_width() == 1;
        self.has_gap = false;
        let above = self.above.get_or_insert_default();
        above.clear();
        above.push_str(record.field(0).0);
        visit(record)
    }

    /// Passes on what was held back, because more data follows it.
    #[inline]
    fn release(&mut self, remarks: &mut Remarks, visit: Visit<'_>) -> Result<()> {
        if let Some(totals) = self.totals.take() {
            remarks.add(remarks::SUBTOTALS, totals.line, &totals.shown());
            self.has_label = true;
            visit(&totals)?;
        }
        for note in self.notes.drain(..) {
            if note.width() < self.file.width_min && !self.file.options.pad {
                return Err(self.file.wrong_width(&note, None));
            }
            self.is_sparse = true;
            self.sums.add(note.texts());
            visit(&note)?;
        }
        Ok(())
    }

    /// Judges what was held back. Another table with the same header may follow.
    pub(super) fn end_table(&mut self, remarks: &mut Remarks) {
        if let Some(totals) = &self.totals {
            remarks.add(remarks::SKIPPED_TOTALS, totals.line, &totals.shown());
        }
        if let Some((line, shown)) = &self.doubtful {
            remarks.add(remarks::TOTALS, *line, shown);
        }
        for note in &self.notes {
            remarks.add(remarks::FOOTNOTES, note.line, &note.shown());
        }
        *self = Footer::new(self.file);
    }
}
