//! Detects the footer below a CSV table: totals and notes.
//!
//! A totals row has a label such as `Total`, and column sums. With only one, the user must decide.
//!
//! *Invariant*: a row that `quire export` has marked, by quotes or `\N`, is data at any position.

use anyhow::Result;

use quire_base::sql::lexer::is_any;

use super::records::CsvRecord;
use super::table::{CsvFile, NOTES_MAX, RecordVisitor};
use crate::data::files::field::{self, NULL, Notation};
use crate::data::files::remarks::{self, Example, FileFinding, Remarks};
use crate::data::files::values::numbers::{self, Decimal};
use crate::data::files::values::{dates, is_number_or_date, is_placeholder};

/// A longer file is no spreadsheet report, so summing stops after this many rows.
const ROWS_MAX: u64 = 100_000;

/// With fewer numbers above it, a row is too often their sum by chance, as in the ids 1, 2, 3.
const TERMS_MIN: u64 = 3;

/// Most trailing rows that count as one ambiguous footer, such as a bank's closing balances.
const BALANCES_MAX: u64 = 5;

const LABELS: &[&str] = &[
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
const NOTE_LABELS: &[&str] = &["source", "sources", "note", "notes", "quelle"];
const NOTE_WORDS: &[&str] = &["generated", "exported", "printed"];

/// Returns the words of a text such as `Account Total:` or `TOTAL (6)`.
fn words(label: &str) -> impl DoubleEndedIterator<Item = &str> {
    let end = label.bytes().position(|byte| matches!(byte, b'(' | b':')).unwrap_or(label.len());
    label[..end].split_ascii_whitespace()
}

fn is_label(word: &str) -> bool {
    // A shortcut: most fields are ids or numbers, and no label ends in a digit.
    !word.ends_with(|c: char| c.is_ascii_digit()) && is_any(word, LABELS)
}

/// True when a row may be a totals row, going by its first two fields or its sums. `above` is the
/// first field of the row before.
pub(super) fn may_have_totals(fields: [&str; 2], above: &str, row: &SumComparison) -> bool {
    let has_label = |text: &&str| words(text).next_back().is_some_and(is_label);
    // A first field such as `Total Recall` counts only if the row also has the sums.
    let has_weak_label = row.has_long_sums() && words(fields[0]).any(is_label);
    // A bank writes its closing balance in place of a date.
    let replaces_date = is_word(fields[0]) && dates::is_date(above.trim());
    row.numbers > 0
        && (fields.iter().any(has_label)
            || has_weak_label
            || replaces_date
            || row.suggests_totals())
}

fn is_word(text: &str) -> bool {
    !text.contains(char::is_numeric)
        && !text.trim().is_empty()
        && !is_placeholder(text.trim())
        && text != NULL
}

/// True for the last line of a shell's output, such as `(2 rows)`, and for the end of a COPY.
pub(super) fn is_end_mark(record: &CsvRecord) -> bool {
    record.used_width() == 1 && is_end_text(record.field(0).0)
}

fn is_end_text(text: &str) -> bool {
    let count = text.trim_ascii().strip_prefix('(').and_then(|rest| rest.split_once(" row"));
    text == "\\." || count.is_some_and(|(number, _)| number.parse::<u64>().is_ok())
}

pub(super) fn is_prose(text: &str) -> bool {
    text.contains(": ") || text.starts_with(['*', '©']) || text.split_whitespace().count() > 5
}

/// True when `text`, alone in its row, starts the footnotes. `above` is the field above it.
pub(super) fn begins_notes(text: &str, above: &str, width: usize) -> bool {
    let has_label = text.split_once(':').is_some_and(|(label, _)| is_any(label, NOTE_LABELS))
        || text.contains(char::is_numeric) && words(text).take(2).any(|it| is_any(it, NOTE_WORDS));
    let is_sentence = is_prose(text) || text.split_whitespace().count() > 2;
    let is_note = has_label
        || text.starts_with(['©', '#'])
        || is_sentence && is_number_or_date(above.trim()) && !is_number_or_date(text);
    is_end_text(text) || width > 1 && is_note
}

/// The running sums of each column: one parsed with a decimal point, one with a comma.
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
pub(super) struct SumComparison {
    numbers: usize,
    sums: usize,
    /// Number of terms in the longest of those sums.
    terms: u64,
    words: usize,
    lacks_label: bool,
}

impl Sums {
    /// Compares a row with the rows before it, and adds it to them.
    pub(super) fn add<'a>(&mut self, texts: impl Iterator<Item = &'a str>) -> SumComparison {
        self.rows += 1;
        let mut row = SumComparison::default();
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

impl SumComparison {
    /// True if at least half the numbers are column sums. The others may be averages.
    fn has_sums(&self) -> bool {
        self.sums > 0 && 2 * self.sums >= self.numbers
    }

    fn has_long_sums(&self) -> bool {
        self.has_sums() && self.terms > 1
    }

    /// True when the numbers alone suggest totals. A short table needs a second sign for that.
    fn suggests_totals(&self) -> bool {
        let is_long =
            self.terms >= TERMS_MIN || self.terms > 1 && (self.sums > 1 || self.lacks_label);
        let has_room_for_label = self.words == 1 || self.words == 0 && self.lacks_label;
        is_long && has_room_for_label && 2 * self.sums > self.numbers
    }
}

/// Buffers the rows that may be a footer, until a row of data or the end of the table follows.
#[derive(Default)]
pub(super) struct Footer {
    sums: Sums,
    /// The first field of the latest row of data. `None` before the first.
    above: Option<String>,
    has_gap: bool,
    /// True when the data itself has had an empty row or a row with a single value. Another such
    /// row is then no sign of a footer.
    is_sparse: bool,
    /// True after a data row with a label such as `Total`. Such a label is then an ordinary value.
    has_label: bool,
    first_width: Option<usize>,
    last_line: u64,
    /// `leading` is the first row, if it has a totals label. `totals` is the latest row, if it has
    /// both that label and the sums.
    leading: Option<CsvRecord>,
    totals: Option<CsvRecord>,
    notes: Vec<CsvRecord>,
    /// The first of the trailing rows that have only one sign of a footer, such as a label or sums.
    ambiguous: Option<Example>,
}

/// True when a row is data, whatever it looks like. sqlite3's `.import` stores all rows.
fn is_marked_as_data(file: &CsvFile, record: &CsvRecord) -> bool {
    let is_mark = |at: usize| {
        let (text, is_quoted) = record.field(at);
        let is_literal = !is_quoted && field::literal(text).is_some();
        is_literal || file.notation((text, is_quoted)) == Notation::MarkedText
    };
    file.options.all_rows || file.options.as_sqlite3 || is_mark(0) || is_mark(1)
}

impl Footer {
    pub(super) fn has_rows(&self) -> bool {
        self.above.is_some()
    }

    pub(super) fn add_empty_row(&mut self) {
        self.has_gap = self.above.is_some();
    }

    #[inline]
    pub(super) fn is_footnote(&self, file: &CsvFile, record: &CsvRecord) -> bool {
        if record.used_width() != 1
            || self.notes.len() == NOTES_MAX
            || is_marked_as_data(file, record)
        {
            return false;
        }
        let text = record.field(0).0;
        let Some(above) = &self.above else { return is_end_text(text) };
        // A line with all its separators may be a data row with empty fields.
        let is_no_row = record.width() < file.width_min || is_prose(text);
        let is_apart =
            self.has_gap && !self.is_sparse && is_no_row && !is_number_or_date(text.trim());
        let is_below = is_apart || self.totals.is_some() || !self.notes.is_empty();
        is_below && file.width > 1 || begins_notes(text, above, file.width)
    }

    /// Adds the next non-empty row: buffers it, or passes it to `visit`.
    #[inline]
    pub(super) fn add(
        &mut self,
        file: &CsvFile,
        record: &CsvRecord,
        remarks: &mut Remarks,
        visit: RecordVisitor<'_>,
    ) -> Result<()> {
        self.last_line = record.line;
        if self.is_footnote(file, record) {
            self.notes.push(record.clone());
            return Ok(());
        }
        self.flush_as_data(file, remarks, visit)?;

        let row = self.sums.add(record.texts());
        let first = record.field(0).0;
        let above = self.above.as_deref().unwrap_or_default();
        let is_alone = record.used_width() == 1 && file.width > 1;
        let is_odd = !first.contains(char::is_numeric) && (is_alone || is_number_or_date(above));
        let is_apart = self.has_gap && !self.is_sparse && is_odd;
        let may_be_footer = (is_apart || may_have_totals([first, record.field(1).0], above, &row))
            && !is_marked_as_data(file, record)
            && !file.options.accepts(remarks::TOTALS);
        // Only the first value can be the label: an id before it may be a sum of ids by chance.
        let label: Vec<&str> =
            record.non_blank().take(usize::from(may_be_footer)).flat_map(words).collect();
        let has_label = label.iter().any(|word| is_label(word));
        let has_sums = if label.len() == 1 { row.has_sums() } else { row.has_long_sums() };

        // With both a label and sums, this is a totals row, unless more data follows.
        if has_label && has_sums && !self.has_label {
            self.totals = Some(record.clone());
            self.ambiguous = None;
            return Ok(());
        }

        if has_label && self.above.is_none() {
            self.leading = Some(record.clone());
            self.sums = Sums::default();
        }

        // With only one of the two, it is visited. The file is refused unless a plain row follows.
        let is_near = |first_row: &mut Example| record.line < first_row.line + BALANCES_MAX;
        let earlier = self.ambiguous.take_if(is_near);
        let is_ambiguous = may_be_footer && self.above.is_some() && !self.has_label;
        self.ambiguous =
            is_ambiguous.then(|| earlier.unwrap_or(Example::new(record.line, &record.shown())));
        self.has_label |= has_label;

        // All rows must have the same width. Otherwise `Doe, Jane,` may be one name, split.
        if *self.first_width.get_or_insert(record.width()) != record.width() && !file.options.pad {
            remarks.add(remarks::UNEVEN_ROWS, record.line, "");
        }
        if !is_ambiguous {
            self.is_sparse |= self.has_gap || record.used_width() == 1;
            self.has_gap = false;
            first.clone_into(self.above.get_or_insert_default());
        }
        visit(record)
    }

    /// Passes the buffered rows to `visit`, because more data follows them.
    #[inline]
    fn flush_as_data(
        &mut self,
        file: &CsvFile,
        remarks: &mut Remarks,
        visit: RecordVisitor<'_>,
    ) -> Result<()> {
        if let Some(totals) = self.totals.take() {
            remarks.add(remarks::SUBTOTALS, totals.line, &totals.shown());
            self.has_label = true;
            visit(&totals)?;
        }
        for note in self.notes.drain(..) {
            if note.width() < file.width_min && !file.options.pad {
                return Err(file.wrong_width(&note, None));
            }
            self.is_sparse = true;
            self.sums.add(note.texts());
            visit(&note)?;
        }
        Ok(())
    }

    /// Reports the buffered rows as skipped or ambiguous. Another table may follow.
    pub(super) fn end_table(&mut self, file: &CsvFile, remarks: &mut Remarks) {
        let refusal = |example: &Example, option: &str| {
            let advice = format!("use {option} to leave it out, or --accept totals if it is data");
            FileFinding { advice, ..FileFinding::at(remarks::TOTALS, example) }
        };
        if let Some(first) =
            self.leading.as_ref().filter(|it| self.sums.add(it.texts()).has_long_sums())
        {
            let option = format!("--skip-first {}", file.options.skip_first + 1);
            remarks
                .totals
                .get_or_insert(refusal(&Example::new(first.line, &first.shown()), &option));
        }
        if let Some(ambiguous) = &self.ambiguous {
            let lines = file.options.skip_last + self.last_line - ambiguous.line + 1;
            remarks.totals.get_or_insert(refusal(ambiguous, &format!("--skip-last {lines}")));
        }

        if let Some(totals) = &self.totals {
            remarks.add(remarks::SKIPPED_TOTALS, totals.line, &totals.shown());
        }
        for note in &self.notes {
            remarks.add(remarks::FOOTNOTES, note.line, &note.shown());
        }
        *self = Footer::default();
    }
}
