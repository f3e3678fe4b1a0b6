//! The two passes over a CSV file.
//!
//! | file | content |
//! |---|---|
//! | `records` | the records of a CSV file |
//! | `layout` | finds its separator, title and header |
//! | `header` | which field fills which column |
//! | `table` | the rows of data in a CSV file |
//! | `skipped` | the lines that `--skip-first` and `--skip-last` leave out |
//! | `totals` | notices a last row of totals |
//! | `types` | finds the type and the decimal mark of a CSV column |

mod header;
pub(super) mod layout;
pub(super) mod records;
mod skipped;
mod table;
mod totals;
mod types;

use std::io::BufRead;

use anyhow::Result;

use quire_client::Value;

use super::column::{Column, Kind};
use super::dialects::has_only_escapes;
use super::field::{self, Reading};
use super::plan::{Emit, Open, Options, Plan};
use super::remarks::{Remark, Remarks};
use super::values::doubts::{PointHints, Watch};
use super::values::spelling::{self, Decimal};
use header::Header;
use records::Record;
use table::CsvFile;
use types::{Finds, Seen};

/// Makes the first pass. `table` is empty for a new table.
pub fn survey(open: Open<'_>, table: &[Column], options: &Options) -> Result<Plan> {
    let file = CsvFile::new(open, table, options)?;
    let header = Header::new(&file, table)?;
    let options = &file.options;
    let separator = file.layout.separator;
    let finds = Finds {
        types: table.is_empty() && !options.as_sqlite3,
        // Between commas, `"1,5"` is as likely a list as a number.
        decimal_comma: options.decimal.is_none() && separator != b',',
    };

    let mut seen: Vec<Seen> = (0..file.width).map(|at| Seen::new(header.name(at))).collect();
    let mut backslashes = Backslashes::default();
    // Many programs only join their values with tabs or bars.
    let may_lack_quoting =
        matches!(separator, b'\t' | b'|') && options.quote.is_none() && !options.escapes;
    let mut has_bare_quote = false;
    file.scan(&mut *open()?, &mut |record, _| {
        for (at, seen) in seen.iter_mut().enumerate() {
            seen.add(record.field(at), record.line, finds, options);
        }
        has_bare_quote |= may_lack_quoting && record.has_bare_quote();
        if !options.escapes && record.has_backslash() {
            backslashes.add(record);
        }
        Ok(())
    })?;

    let (fields, mut columns) = header.columns(|at| seen[at].values > 0)?;
    let seen: Vec<&Seen> = fields.iter().map(|at| &seen[*at]).collect();
    let is_guessed: Vec<bool> =
        columns.iter().map(|it| finds.types && options.type_of(&it.name).is_none()).collect();

    // The decimal mark comes first, because the type depends on it.
    let is_numeric = |at: &usize| {
        if is_guessed[*at] {
            seen[*at].plain.others == 0 || seen[*at].comma.others == 0
        } else {
            columns[*at].takes_numbers()
        }
    };
    let numeric: Vec<usize> = (0..seen.len()).filter(is_numeric).collect();
    let shows_point = numeric.iter().any(|at| seen[*at].digits.has_decimal_point);
    let mut decimals = vec![options.decimal; seen.len()];
    let mut detected = file.detected();
    for &at in numeric.iter().filter(|_| finds.decimal_comma) {
        decimals[at] = seen[at].decimal(numeric.iter().map(|at| seen[*at]), separator)?;
        if decimals[at].is_some() {
            detected.push(format!("decimal commas in {}", columns[at].name));
        }
    }

    let has_bare_null = seen.iter().any(|seen| seen.has_bare_null);
    let mut targets = Vec::new();
    for (at, seen) in seen.iter().enumerate() {
        let decimal = decimals[at];
        let has_found_comma = finds.decimal_comma && decimal.is_some();
        let mut text_cause = None;
        if is_guessed[at] {
            (columns[at], text_cause) = guess(&columns[at].name, seen, has_found_comma, options);
        }
        let column = &columns[at];

        let mut watch = Watch::new(&columns, at, &seen.digits, decimal, is_guessed[at], options);
        let hints = PointHints {
            is_usual: separator == b',',
            is_in_other_column: shows_point,
            is_declared: !is_guessed[at] && column.kind == Kind::Number,
        };
        if has_found_comma && !seen.has_comma {
            watch.mark = Some(Remark::BorrowedMark);
        } else if has_found_comma && is_guessed[at] && separator != b';' {
            // Semicolons go with decimal commas. Tabs and bars are also chosen to allow lists.
            watch.mark = Some(Remark::DecimalComma);
        } else if decimal.is_none() && seen.digits.may_be_thousands(column, hints)? {
            watch.mark = Some(Remark::Thousands);
        }

        let keeps_quoted_null = seen.has_bare_null && matches!(column.kind, Kind::Text | Kind::Any);
        targets.push(Target {
            field: fields[at],
            column: column.clone(),
            reading: Reading { decimal, keeps_quoted_null },
            watch,
            text_cause,
            doubts_quotes: seen.is_mostly_in_quotes(),
            doubts_quoting: has_bare_quote,
            doubts_escapes: backslashes.may_be_escapes(separator),
            doubts_empty: backslashes.has_null && separator == b'\t' && column.kind == Kind::Text,
            doubts_quoted_null: has_bare_null && seen.has_quoted_null && column.kind == Kind::Text,
        });
    }

    let doubtful_names = header.doubtful_names(&fields, &columns);
    let rows = move |input: &mut dyn BufRead, emit: Emit<'_>| {
        let mut targets = targets.clone();
        let mut row = Vec::new();
        let mut remarks = file.scan(input, &mut |record, remarks| {
            if record.has_zeros() {
                remarks.add(Remark::Zeros, None, record.line, "");
            }
            row.clear();
            for (at, target) in targets.iter_mut().enumerate() {
                row.push(target.read(at, record, &file.options, remarks)?);
            }
            emit(record.line, &mut row)
        })?;
        for (at, name) in &doubtful_names {
            remarks.add(Remark::OtherName, Some(*at), file.first.line, name);
        }
        Ok(remarks)
    };
    Ok(Plan { columns, detected, rows: Box::new(rows) })
}

/// Returns the column of a new table, and the reason if it is TEXT against appearances.
fn guess(
    name: &str,
    seen: &Seen,
    has_comma: bool,
    options: &Options,
) -> (Column, Option<TextCause>) {
    if options.names_dates(name) {
        return (Column::new(name, "TEXT"), None);
    }
    let fit = if has_comma { seen.comma } else { seen.plain };
    let column = Column::new(name, seen.declared(fit));

    let cause = if column.kind != Kind::Text {
        None
    } else if seen.has_only_truth_words() {
        Some(TextCause::TruthWords)
    } else if 2 * seen.like_numbers < seen.values {
        None
    } else if fit.has_float || seen.digits.has_negative {
        Some(TextCause::WordsOrCodes)
    } else if seen.has_codes() {
        Some(TextCause::Codes)
    } else {
        Some(TextCause::Words)
    };
    (column, cause)
}

/// The values that have made a new column TEXT.
#[derive(Clone, Copy)]
enum TextCause {
    /// Those that are no numbers. A value such as `007` or `+49` is rightly a text.
    Words,
    /// Also such values, because the others have fractions or signs and so are no codes.
    WordsOrCodes,
    /// Telephone numbers, postal codes and the like.
    Codes,
    TruthWords,
}

impl TextCause {
    fn remark(self, text: &str, decimal: Option<Decimal>) -> Option<Remark> {
        match (self, spelling::number(text.trim(), decimal)) {
            (TextCause::TruthWords, _) => Some(Remark::TruthWords),
            (TextCause::Codes, None) => Some(Remark::KeptCodes),
            (_, None) => Some(Remark::MadeText),
            (TextCause::WordsOrCodes, Some(number)) if number.may_be_code => Some(Remark::MadeText),
            _ => None,
        }
    }
}

/// A column in the second pass.
#[derive(Clone)]
struct Target {
    field: usize,
    column: Column,
    reading: Reading,
    watch: Watch,
    text_cause: Option<TextCause>,
    doubts_quotes: bool,
    doubts_quoting: bool,
    doubts_escapes: bool,
    doubts_empty: bool,
    doubts_quoted_null: bool,
}

impl Target {
    #[inline]
    fn read(
        &mut self,
        at: usize,
        record: &Record,
        options: &Options,
        remarks: &mut Remarks,
    ) -> Result<Value> {
        if self.field >= record.width() && !self.column.is_not_null {
            return Ok(Value::Null);
        }
        let (text, is_quoted) = record.field(self.field);
        let (value, mut remark) =
            field::read((text, is_quoted), &self.column, self.reading, options);

        let doubt = match &value {
            Value::Null if is_quoted => {
                let is_for_all_columns = options.null.iter().any(|null| null == text.trim());
                (self.doubts_quoted_null && is_for_all_columns).then_some(Remark::QuotedNull)
            }
            Value::Null => (self.doubts_empty && text.is_empty()).then_some(Remark::EmptyText),
            Value::Text(_) if is_quoted => self.doubts_quoting.then_some(Remark::LostQuotes),
            Value::Text(_) if self.doubts_quotes && field::has_quotes(text.trim()) => {
                // The quotes are also the cause of any other remark.
                remark = Some(Remark::Quotes);
                None
            }
            Value::Text(_) if self.doubts_escapes && text.contains('\\') => Some(Remark::Escapes),
            _ => None,
        };
        if let Some(doubt) = doubt {
            remarks.add(doubt, Some(at), record.line, text);
        }

        // The note about blanks must not hide a warning, unless the user has accepted such values.
        let is_open = remark.is_none_or(|it| it == Remark::Padded && !options.accept.contains(&it));
        if let (true, Some(cause), Value::Text(_)) = (is_open, self.text_cause, &value) {
            remark = cause.remark(text, self.reading.decimal).or(remark);
        }
        self.watch.see(record.line, text, (&value, remark), remarks)?;
        Ok(value)
    }
}

/// What the backslashes of a file show about its origin.
#[derive(Default)]
struct Backslashes {
    /// True after a `\N` beside other values. `quire export` writes it only in an empty row.
    has_null: bool,
    has_escape: bool,
    /// True after a backslash that begins no escape.
    has_other: bool,
}

impl Backslashes {
    fn add(&mut self, record: &Record) {
        for (text, is_quoted) in (0..record.width()).map(|at| record.field(at)) {
            if is_quoted || !text.contains('\\') {
                continue;
            }
            if text == field::NULL {
                self.has_null |= record.used_width() > 1;
            } else if has_only_escapes(text) {
                self.has_escape = true;
            } else {
                self.has_other = true;
            }
        }
    }

    fn may_be_escapes(&self, separator: u8) -> bool {
        self.has_escape && !self.has_other && (self.has_null || separator == b'\t')
    }
}
