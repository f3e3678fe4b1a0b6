//! The two passes over a CSV file.
//!
//! | file | content |
//! |---|---|
//! | `records` | the records of a CSV file |
//! | `layout` | finds its separator, title and header |
//! | `header` | which field fills which column |
//! | `table` | the rows of data in a CSV file |
//! | `footer` | the totals and notes below them |
//! | `style` | detects padding, single quotes and backslash escapes |
//! | `writer` | the CSV of an export |

mod footer;
mod header;
mod layout;
pub(super) mod records;
mod style;
mod table;
mod writer;

use std::io::BufRead;

use anyhow::Result;

use quire_client::Value;

use super::choice;
use super::column::Column;
use super::field::{Notation, RawField};
use super::plan::{FilePlan, Options, RowEmitter, TextOpener};
use super::reading::ReadingRule;
use super::remarks::{self, Example, FileFinding};
use super::survey::ColumnSurvey;
use super::values::numbers;
use header::CsvHeader;
use style::CsvStyle;
use table::CsvFile;
pub use writer::Writer;

/// Makes the first pass. `table` is empty for a new table.
pub fn survey(open: TextOpener<'_>, table: &[Column], options: &Options) -> Result<FilePlan> {
    let mut file = CsvFile::new(open, table, options)?;
    let header = CsvHeader::new(&file, table)?;
    let left_out = file.empty_fields(open, header.unnamed_fields())?;
    let (fields, columns) = header.columns(&left_out)?;
    let mut surveys: Vec<ColumnSurvey> =
        columns.into_iter().map(|it| ColumnSurvey::new(it, &file.options)).collect();
    file.has_needless_quotes =
        fields.iter().zip(&surveys).any(|(at, it)| is_quoted_needlessly(&file, *at, it));

    let options = &file.options;
    let mut style = CsvStyle::new(file.width);
    let remarks = file.scan(&mut *open()?, &mut |record| {
        style.add(record);
        for (at, survey) in fields.iter().zip(&mut surveys) {
            let (text, is_quoted) = record.field(*at);
            let notation = file.notation((text, is_quoted));
            let text = if is_quoted { text } else { text.trim_start() };
            survey.add(RawField { text, notation }, record.line, options);
        }
        Ok(())
    })?;
    let mut findings = remarks.findings();
    findings.extend(style.findings(&file));
    let readers = choice::choose(&surveys, file.layout.separator, options, &mut findings);

    // A suspected row of units below the header refuses the file for a new table. For an existing
    // table, it does so only if a numeric column has a non-number.
    let has_misfit = findings.iter().any(|it| it.kind == "not-number");
    let may_have_units = table.is_empty() && !options.as_sqlite3 || has_misfit;
    if let Some(units) = file.layout.units.as_ref().filter(|_| may_have_units) {
        findings.push(FileFinding::at(remarks::UNITS, &Example::new(units.line, &units.shown())));
    }

    let blanks = style.blanks(&file);
    let mut detected = file.detected();
    detected.extend(blanks.description());
    let columns = readers.iter().map(|reader| reader.column.clone()).collect();
    let rows = move |input: &mut dyn BufRead, emit: RowEmitter<'_>| {
        let mut row = Vec::new();
        file.scan(input, &mut |record| {
            row.clear();
            for (&at, reader) in fields.iter().zip(&readers) {
                if at >= record.width() && !reader.column.is_not_null {
                    row.push(Value::Null);
                    continue;
                }
                let (text, is_quoted) = record.field(at);
                let notation = file.notation((text, is_quoted));
                let text = if is_quoted { text } else { blanks.trim(text, at) };
                row.push(reader.read(RawField { text, notation }, &file.options));
            }
            emit(record.line, &mut row)
        })?;
        Ok(())
    };
    Ok(FilePlan { columns, detected, findings, rows: Box::new(rows) })
}

/// True when a field of the first row has quotes that `quire export` would not have written. The
/// file's quotes then do not mark a value as text.
fn is_quoted_needlessly(file: &CsvFile, at: usize, survey: &ColumnSurvey) -> bool {
    let (text, is_quoted) = file.first_data.field(at);
    if file.notation((text, is_quoted)) != Notation::MarkedText {
        return false;
    }
    let reader = &survey.reader;
    if reader.allowed == ReadingRule::Numbers {
        return numbers::parse_any_decimal(text).is_some() && text.contains(char::is_numeric);
    }
    let row = &file.first_data;
    let compared = footer::Sums::default().add(row.texts());
    let may_be_marked = row.used_width() == 1
        || footer::may_have_totals([row.field(0).0, row.field(1).0], "", &compared);
    !may_be_marked && !writer::must_quote(text, reader, &file.options)
}
