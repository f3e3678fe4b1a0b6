//! Notices a last row of totals, by its label or by its numbers.

use super::records::Record;
use crate::data::files::values::spelling::{self, Amount, Decimal};

/// A longer file is no report of a spreadsheet, so its columns are not added up.
const ROWS_MAX: u64 = 100_000;

/// With fewer numbers above it, a row is too often their sum by chance, as in the ids 1, 2, 3.
const TERMS_MIN: u64 = 3;

/// True for a label such as `Total` or `TOTAL (6)`.
fn is_totals(text: &str) -> bool {
    const LABELS: [&str; 4] = ["total", "totals", "grand total", "sum"];
    let label = text.split(['(', ':']).next().unwrap_or(text);
    quire_base::sql::lexer::is_any(label.trim_ascii(), &LABELS)
}

/// True for the last line of a shell's output, such as `(2 rows)`, and for the end of a COPY.
fn is_footer(text: &str) -> bool {
    let count = text.trim_ascii().strip_prefix('(').and_then(|rest| rest.split_once(" row"));
    text == "\\." || count.is_some_and(|(number, _)| number.parse::<u64>().is_ok())
}

/// Follows the rows of a file.
#[derive(Default)]
pub(crate) struct Totals {
    rows: u64,
    columns: Vec<Sum>,
    /// The line of the latest row, if that looks like totals.
    pub line: Option<u64>,
}

/// The numbers of one column so far.
#[derive(Clone, Default)]
struct Sum {
    value: f64,
    /// How many were not zero.
    terms: u64,
}

impl Totals {
    pub(crate) fn add(&mut self, record: &Record) {
        self.rows += 1;
        let has_sums = self.rows <= ROWS_MAX && self.add_numbers(record);
        let has_label = record.texts().take(2).any(is_totals) || is_footer(record.field(0).0);
        self.line = (has_sums || has_label).then_some(record.line);
    }

    /// Returns true if the row has the sums of the rows before it.
    fn add_numbers(&mut self, record: &Record) -> bool {
        if self.columns.len() < record.width() {
            self.columns.resize(record.width(), Sum::default());
        }

        let mut numbers = 0;
        let mut sums = 0;
        let mut has_long_sum = false;
        for (sum, text) in self.columns.iter_mut().zip(record.texts()) {
            let Some(value) = amount(text) else { continue };
            numbers += 1;
            if sum.is(value) {
                sums += 1;
                has_long_sum |= sum.terms >= TERMS_MIN;
            }
            sum.value += value;
            sum.terms += u64::from(value != 0.0);
        }

        // A short table needs a second sign: another sum, or a label that is missing.
        let lacks_label = record.field(0).0.is_empty();
        has_long_sum || (sums == numbers && sums + u64::from(lacks_label) > 1)
    }
}

impl Sum {
    /// True when `value` is this sum of several numbers, apart from the rounding of floats.
    fn is(&self, value: f64) -> bool {
        self.terms > 1 && value != 0.0 && (self.value - value).abs() <= value.abs() * 1e-9
    }
}

fn amount(text: &str) -> Option<f64> {
    let read = |mark| spelling::number(text.trim_ascii(), Some(mark));
    match read(Decimal::Point).or_else(|| read(Decimal::Comma))?.amount {
        Amount::Integer(integer) => Some(integer as f64),
        Amount::Float(float) => Some(float),
    }
}
