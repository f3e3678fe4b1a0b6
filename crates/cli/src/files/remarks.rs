//! What the user is told about single values and rows: one line for each kind and column.

use std::collections::BTreeMap;

use super::column::Column;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remark {
    EmptyRow,
    NullRow,
    RepeatedHeader,
    Totals,
    MergedRows,
    NotNumber,
    MadeText,
    Mixed,
    LostDigits,
    BorrowedMark,
    NotBlob,
    Literal,
    Padded,
    Guarded,
    OtherDate,
    DayCount,
    Nested,
}

impl Remark {
    /// Returns what happened, and what the user can do about it.
    fn words(self) -> (&'static str, &'static str) {
        const NUMBERS: &str = "; for CSV, see --decimal and --null";
        match self {
            Remark::EmptyRow => ("empty rows were skipped", "; --all-rows keeps them"),
            Remark::NullRow => ("empty lines were stored as NULL", ""),
            Remark::RepeatedHeader => ("repeated headers were skipped", "; --all-rows keeps them"),
            Remark::Totals => ("a last row that looks like totals was stored", ""),
            Remark::MergedRows => ("quotes enclose lines that look like rows", ""),
            Remark::NotNumber => ("values stayed text in a number column", NUMBERS),
            Remark::MadeText => ("the type is TEXT, because values are no plain numbers", NUMBERS),
            Remark::Mixed => ("texts stand among numbers", ""),
            Remark::LostDigits => {
                ("numbers lost leading zeros or last digits", "; a TEXT column keeps them")
            }
            Remark::BorrowedMark => {
                ("numbers were read with the decimal comma of another column", "; see --decimal")
            }
            Remark::NotBlob => ("values stayed text in a BLOB column", ""),
            Remark::Literal => ("values were read as NULL or as bytes", "; quotes keep them text"),
            Remark::Padded => ("values kept the blanks around them", "; --trim removes those"),
            Remark::Guarded => ("values kept a ' before a sign", "; --guarded removes it"),
            Remark::OtherDate => {
                ("dates stayed in a form that SQLite cannot read", "; see --date-format")
            }
            Remark::DayCount => ("values look like a spreadsheet's numbers for dates", ""),
            Remark::Nested => ("nested objects were stored as JSON text, not as rows", ""),
        }
    }
}

/// For each kind and column: the count, and the first example.
#[derive(Debug, Default)]
pub struct Remarks(BTreeMap<(Remark, Option<usize>), (u64, String)>);

impl Remarks {
    pub(super) fn add(&mut self, remark: Remark, column: Option<usize>, line: u64, text: &str) {
        let example = || match text {
            "" => (0, format!("line {line}")),
            _ => (0, format!("line {line}: {}", excerpt(text))),
        };
        self.0.entry((remark, column)).or_insert_with(example).0 += 1;
    }

    pub fn lines(&self, columns: &[Column]) -> Vec<String> {
        let lines = self.0.iter().map(|(&(remark, column), (count, example))| {
            let (what, advice) = remark.words();
            let is_usual = matches!(remark, Remark::EmptyRow | Remark::NullRow | Remark::Literal);
            let level = if is_usual { "note" } else { "warning" };
            let column = column.map(|at| format!("column {}: ", columns[at].name));
            let column = column.unwrap_or_default();
            format!("{level}: {column}{what} ({count}, first in {example}){advice}")
        });
        lines.collect()
    }
}

/// Returns the beginning of a user's text in quotes, with its control characters escaped.
pub(super) fn excerpt(text: &str) -> String {
    let start = &text[..text.floor_char_boundary(60)];
    format!("{start:?}{}", if start.len() < text.len() { ".." } else { "" })
}
