//! The two passes over a CSV file.

use std::io::BufRead;

use anyhow::{Result, bail, ensure};

use quire_client::Value;

use super::column::{self, COLUMNS_MAX, Column, Kind};
use super::field;
use super::layout::{self, Layout, separator_name};
use super::plan::{Emit, Open, Options, Plan};
use super::records::{Record, Records};
use super::remarks::{Remark, Remarks, excerpt};
use super::spelling;
use super::types::Seen;

/// Makes the first pass. `table` is empty for a new table.
pub fn survey(open: Open<'_>, table: &[Column], options: &Options) -> Result<Plan> {
    let file = CsvFile::new(open, table, options)?;
    let (layout, options) = (&file.layout, &file.options);
    // Between commas, `"1,5"` is as likely a list as a number.
    let finds_mark = options.decimal.is_none() && layout.separator != b',';
    let finds_types = table.is_empty() && !options.as_sqlite3;
    let mut seen = vec![Seen::default(); file.first.width()];
    file.scan(&mut *open()?, &mut |record, _| {
        for (at, seen) in seen.iter_mut().enumerate() {
            if finds_types || finds_mark || seen.values == 0 {
                seen.add(record.field(at), record.line, finds_mark, options);
            }
        }
        Ok(())
    })?;

    let (fields, mut columns) = file.columns(table, &seen)?;
    let seen: Vec<&Seen> = fields.iter().map(|at| &seen[*at]).collect();
    let is_numeric = |at: &usize| match finds_types {
        true => seen[*at].plain.others == 0 || seen[*at].comma.others == 0,
        false => matches!(columns[*at].kind, Kind::Number | Kind::Loose | Kind::Any),
    };
    let numeric: Vec<usize> = (0..seen.len()).filter(is_numeric).collect();
    let mut decimals = vec![options.decimal; seen.len()];
    for &at in numeric.iter().filter(|_| finds_mark) {
        decimals[at] = seen[at].decimal(numeric.iter().map(|at| seen[*at]), layout.separator)?;
    }
    let borrows_mark: Vec<bool> = seen
        .iter()
        .zip(&decimals)
        .map(|(seen, mark)| finds_mark && mark.is_some() && !seen.has_comma)
        .collect();
    let mut was_made_text = vec![false; seen.len()];
    for (at, seen) in seen.iter().enumerate().filter(|_| finds_types) {
        let fit = if finds_mark && decimals[at].is_some() { seen.comma } else { seen.plain };
        let name = &columns[at].name;
        let has_dates = options.date_columns().any(|it| it.eq_ignore_ascii_case(name));
        columns[at] = Column::new(name, if has_dates { "TEXT" } else { seen.declared(fit) });
        was_made_text[at] = fit.others > 0 && 2 * seen.like_numbers >= seen.values;
    }

    let mut detected = file.detected();
    let with_commas = columns.iter().zip(&decimals).filter(|it| finds_mark && it.1.is_some());
    detected.extend(with_commas.map(|(column, _)| format!("decimal commas in {}", column.name)));
    let targets = columns.clone();
    let rows = move |input: &mut dyn BufRead, emit: Emit<'_>| {
        let mut row = Vec::new();
        file.scan(input, &mut |record, remarks| {
            row.clear();
            for (at, column) in targets.iter().enumerate() {
                let field = record.field(fields[at]);
                let (value, remark) = field::read(field, column, decimals[at], &file.options);
                let is_cause = was_made_text[at]
                    && value != Value::Null
                    && spelling::number(field.0.trim(), decimals[at]).is_none();
                if let Some(remark) = remark.or(is_cause.then_some(Remark::MadeText)) {
                    remarks.add(remark, Some(at), record.line, field.0);
                }
                if borrows_mark[at]
                    && let Some(text) = conversion(field.0, &value)
                {
                    remarks.add(Remark::BorrowedMark, Some(at), record.line, &text);
                }
                row.push(value);
            }
            emit(record.line, &mut row)
        })
    };
    Ok(Plan { columns, detected, rows: Box::new(rows) })
}

/// Shows the number that a text with a point or a comma has become.
fn conversion(text: &str, value: &Value) -> Option<String> {
    match value {
        _ if !text.contains(['.', ',']) => None,
        Value::Integer(number) => Some(format!("{text} as {number}")),
        Value::Float(number) => Some(format!("{text} as {number}")),
        _ => None,
    }
}

type Visit<'a> = &'a mut dyn FnMut(&Record, &mut Remarks) -> Result<()>;

struct CsvFile {
    layout: Layout,
    options: Options,
    /// The header, or else the first row. It has no fields if the file is empty.
    first: Record,
}

impl CsvFile {
    fn new(open: Open<'_>, table: &[Column], options: &Options) -> Result<CsvFile> {
        let layout = layout::detect(&mut *open()?, table, options)?;
        let (mut input, mut first) = (open()?, Record::default());
        let mut records = Records::new(&mut *input, layout.separator, options);
        records.skip_to(layout.first_line)?;
        while records.read(&mut first)? && first.is_empty() {}
        if first.is_empty() && !options.all_rows {
            first = Record::default();
        }
        if first.width() == 0 && (!options.as_sqlite3 || table.is_empty()) {
            match options.skip {
                Some(skip @ 1..) => bail!("--skip {skip} leaves no row of the file"),
                _ => bail!("the file is empty"),
            }
        }
        // Blanks around names, or after each separator, are layout.
        let mut bare = (0..first.width()).map(|at| first.field(at)).filter(|field| !field.1);
        let is_padded = match layout.has_header {
            true => bare.any(|(name, _)| name.trim() != name),
            false => {
                !options.as_sqlite3
                    && first.width() > 2
                    && first.texts().skip(1).all(|it| it.starts_with(' '))
            }
        };
        let options = Options { trim: options.trim || is_padded, ..options.clone() };
        Ok(CsvFile { layout, options, first })
    }

    fn detected(&self) -> Vec<String> {
        let Layout { separator, first_line, has_header, title } = &self.layout;
        let mut all = vec!["CSV".to_owned(), format!("separator {}", separator_name(*separator))];
        all.extend(title.as_ref().map(|title| format!("skipped the title {title}")));
        all.push(if *has_header {
            format!("header in line {first_line}")
        } else {
            "no header".into()
        });
        all.extend(self.options.trim.then(|| "blanks around values removed".to_owned()));
        all
    }

    /// Calls `visit` with each row of data.
    fn scan(&self, input: &mut dyn BufRead, visit: Visit<'_>) -> Result<Remarks> {
        let CsvFile { layout, options, first } = self;
        let mut records = Records::new(input, layout.separator, options);
        let (mut record, mut remarks, mut totals) = (Record::default(), Remarks::default(), None);
        records.skip_to(layout.first_line)?;
        if layout.has_header {
            records.read(&mut record)?;
        }
        let may_repeat = layout.has_header && !options.all_rows && field::is_telling(first.texts());
        // With one column, an empty line is NULL if a row follows.
        let mut gap = None;
        while records.read(&mut record)? {
            let (line, width) = (record.line, record.width());
            if record.is_empty() && !(options.all_rows && width == first.width()) {
                if (width, first.width()) == (1, 1) && !options.keeps_text {
                    gap.get_or_insert(line);
                } else if width > 1 || first.width() == 1 {
                    remarks.add(Remark::EmptyRow, None, line, "");
                }
                continue;
            }
            for line in gap.take().unwrap_or(line)..line {
                remarks.add(Remark::NullRow, None, line, "");
                visit(&Record::empty(line), &mut remarks)?;
            }
            if width != first.width() {
                bail!("{}, but line {} has {}", self.describe(&record), first.line, first.width());
            }
            if may_repeat && record.texts().zip(first.texts()).all(|it| field::repeats(it.0, it.1))
            {
                remarks.add(Remark::RepeatedHeader, None, line, "");
                continue;
            }
            if may_repeat && has_all(first, &record) && has_all(&record, first) {
                bail!(
                    "line {line} repeats the header in another order: import each part by itself, \
                     or use --all-rows if the line is data"
                );
            }
            if record.spans_lines
                && let Some(text) = record.texts().find(|it| self.holds_rows(it))
            {
                remarks.add(Remark::MergedRows, None, line, text);
            }
            totals = record.texts().take(2).any(is_totals).then_some(line);
            visit(&record, &mut remarks)?;
        }
        for line in gap.map_or(0..0, |gap| gap..record.line + 1) {
            remarks.add(Remark::EmptyRow, None, line, "");
        }
        totals.inspect(|line| remarks.add(Remark::Totals, None, *line, ""));
        Ok(remarks)
    }

    /// True for a text as two stray quotes in one column would leave it.
    fn holds_rows(&self, text: &str) -> bool {
        let separators = text.matches(char::from(self.layout.separator)).count();
        separators > 0 && separators == text.matches('\n').count() * (self.first.width() - 1)
    }

    fn describe(&self, record: &Record) -> String {
        let (line, width) = (record.line, record.width());
        let (plural, separator) = (if width == 1 { "" } else { "s" }, self.layout.separator);
        format!("line {line} has {width} column{plural} (separator {})", separator_name(separator))
    }

    /// Returns the positions of the fields that are stored, and their columns.
    fn columns(&self, table: &[Column], seen: &[Seen]) -> Result<(Vec<usize>, Vec<Column>)> {
        let CsvFile { layout: Layout { has_header, .. }, options, first } = self;
        let name = |at: usize| if *has_header { first.field(at).0 } else { "" };
        let new_name = |at: usize| match name(at).trim() {
            "" => format!("c{}", at + 1),
            name => name.to_owned(),
        };
        let names: Vec<String> = (0..first.width()).map(new_name).collect();
        options.check_ignored(&names)?;
        // Spreadsheets add columns with neither a name nor a value.
        let is_spare = |at: usize| {
            let is_needed = if *has_header {
                column::find(table, name(at)).is_some()
            } else {
                at < table.len()
            };
            name(at).trim().is_empty() && seen[at].values == 0 && !is_needed
        };
        let is_stored = |at: &usize| !is_spare(*at) && !options.ignores(&names[*at]);
        let fields: Vec<usize> = (0..first.width()).filter(is_stored).collect();
        ensure!(fields.len() <= COLUMNS_MAX, "{}, too many for a table", self.describe(first));
        ensure!(!fields.is_empty() || first.width() == 0, "the file has no column to store");
        let mut columns = Vec::new();
        for (position, &at) in fields.iter().enumerate() {
            let by_position = (options.header || !has_header) && fields.len() == table.len();
            let by_name = column::find(table, name(at)).filter(|_| *has_header);
            columns.push(match by_name.or(by_position.then_some(position)) {
                Some(found) => Column { default: None, ..table[found].clone() },
                None if table.is_empty() => Column::new(&names[at], "TEXT"),
                None if *has_header => bail!(
                    "the header in line {} has {}, but the table's columns are {}: use --ignore \
                     COLUMN, --header to go by position, or --no-header if the line is data",
                    first.line,
                    excerpt(&names[at]),
                    column::names(table)
                ),
                None => bail!("{}, but the table has {}", self.describe(first), table.len()),
            });
        }
        column::check_unique(&columns, first.line)?;
        Ok((fields, columns))
    }
}

/// True when `record` has each text of `other`, at any position.
fn has_all(record: &Record, other: &Record) -> bool {
    other.texts().all(|text| record.texts().any(|it| field::repeats(text, it)))
}

fn is_totals(text: &str) -> bool {
    let words = ["total", "totals", "total:", "grand total", "sum"];
    quire_base::sql::lexer::is_any(text.trim_ascii(), &words)
}
