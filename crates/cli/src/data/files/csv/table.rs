//! The rows of data in a CSV file: without its title, header, empty rows, totals and last notes.
//!
//! *Invariant*: a row that has a value beyond the last column, or that lacks a column, is refused
//! unless the user has allowed it.

use std::io::BufRead;

use anyhow::{Result, anyhow, bail, ensure};

use quire_base::text::LineCounter;

use super::footer::{self, Footer};
use super::header::{self, matches_name};
use super::layout::{self, CsvLayout, separator_name};
use super::records::{CsvRecord, CsvRecords};
use crate::data::files::column::{Column, ColumnKind};
use crate::data::files::field::{self, Notation};
use crate::data::files::plan::{Options, TextOpener};
use crate::data::files::remarks::{self, Remarks};
use crate::data::files::values::is_number_or_date;
use crate::process::plural;

/// Most rows at the end of a file that can count as footnotes.
pub(super) const NOTES_MAX: usize = 30;

pub(super) type RecordVisitor<'a> = &'a mut dyn FnMut(&CsvRecord) -> Result<()>;

pub(super) struct CsvFile {
    pub layout: CsvLayout,
    pub options: Options,
    /// The header, or else the first row. It has no fields if the file is empty.
    pub first: CsvRecord,
    /// The row after the header, or else the first row.
    pub first_data: CsvRecord,
    /// True when the first data row quotes a value needlessly. Quotes then do not mark text.
    pub has_needless_quotes: bool,
    /// True when the header has no field above the first column, as R writes it.
    pub has_row_names: bool,
    /// False when the only column cannot hold NULL, so that an empty line is no row.
    empty_line_is_null: bool,
    /// Number of columns.
    pub width: usize,
    /// Number of columns without the nameless ones at the end of the header.
    pub width_min: usize,
    /// The line at which `--skip-last` begins.
    end_line: u64,
}

impl CsvFile {
    pub(crate) fn new(
        open: TextOpener<'_>,
        table: &[Column],
        options: &Options,
    ) -> Result<CsvFile> {
        let layout = layout::detect(&mut *open()?, table, options)?;

        let mut first;
        let mut first_data;
        {
            let mut input = open()?;
            let mut records = CsvRecords::new(&mut *input, layout.separator, options);
            records.skip_to(layout.first_line)?;
            first = records.next_non_empty()?;
            first_data = first.clone();
            if layout.has_header {
                // An error in this row is ignored here, because the first pass reports it.
                first_data = records.next_non_empty().unwrap_or_default();
            }
        }
        if first.is_empty() && !options.all_rows {
            first = CsvRecord::default();
        }
        if first.width() == 0 && (!options.as_sqlite3 || table.is_empty()) {
            match options.skip {
                Some(skip @ 1..) => bail!("--skip {skip} leaves no row of the file"),
                _ => bail!("the file is empty"),
            }
        }

        let mut end_line = u64::MAX;
        if options.skip_last > 0 {
            let last = last_line(&mut *open()?, layout.separator)?;
            end_line = (last + 1).saturating_sub(options.skip_last);
            if end_line <= first.line {
                bail!("--skip-last {} leaves no row of the file", options.skip_last);
            }
        }

        let quotes_all = quotes_all(&first, &layout);
        let has_row_names = quotes_all
            && first_data.field(0).1
            && first_data.used_width() == first.width() + 1
            && !options.pad;
        let (width, width_min) = match options.columns.len() {
            0 if has_row_names => (first.width() + 1, first.width() + 1),
            0 if layout.has_header => (first.width(), first.used_width().max(2).min(first.width())),
            0 => (first.width(), first.width()),
            given => (given, given),
        };

        let options = Options { quotes_all, ..options.clone() };
        let empty_line_is_null =
            !matches!(table, [column] if column.is_not_null && column.kind != ColumnKind::Text);
        let mut file = CsvFile {
            layout,
            options,
            first,
            first_data,
            has_needless_quotes: false,
            has_row_names,
            empty_line_is_null,
            width,
            width_min,
            end_line,
        };
        if file.options.pad && file.options.columns.is_empty() {
            file.width = file.widest(&mut *open()?)?;
        }
        Ok(file)
    }

    fn widest(&self, input: &mut dyn BufRead) -> Result<usize> {
        let mut records = CsvRecords::new(input, self.layout.separator, &self.options);
        let mut record = CsvRecord::default();
        let mut widest = self.width;
        records.skip_to(self.layout.first_line)?;
        while records.line() < self.end_line && records.read(&mut record)? {
            widest = widest.max(record.used_width());
        }
        Ok(widest)
    }

    pub(crate) fn detected(&self) -> Vec<String> {
        let CsvLayout { separator, first_line, has_header, .. } = &self.layout;
        let mut all = vec!["CSV".to_owned(), format!("separator {}", separator_name(*separator))];
        all.push(if *has_header {
            format!("header in line {first_line}")
        } else {
            "no header".into()
        });
        if self.end_line != u64::MAX {
            all.push(format!("skipped all from line {}", self.end_line));
        }
        all
    }

    /// Fails if the lines of `--skip-last` begin within `last`, the last row that was read.
    fn check_not_split(&self, last: &CsvRecord) -> Result<()> {
        // With `--escapes`, a line end in a value may come from `\n`, and is then no line of the
        // file.
        let further_lines = last.line + 1..=last.last_line();
        if further_lines.contains(&self.end_line) && !self.options.escapes {
            bail!(
                "--skip-last counts lines, and would split the row that begins in line {}: \
                 --skip-last {} leaves out that whole row",
                last.line,
                self.options.skip_last + (self.end_line - last.line)
            );
        }
        Ok(())
    }

    #[inline]
    pub(super) fn notation(&self, (text, is_quoted): (&str, bool)) -> Notation {
        if !is_quoted {
            Notation::Bare
        } else if self.options.quotes_all {
            Notation::AlwaysQuoted
        } else if self.has_needless_quotes || field::needs_quotes(text, self.layout.separator) {
            Notation::Quoted
        } else {
            Notation::MarkedText
        }
    }

    /// Returns those of `fields` that no row fills.
    pub(super) fn empty_fields(
        &self,
        open: TextOpener<'_>,
        mut fields: Vec<usize>,
    ) -> Result<Vec<usize>> {
        let is_empty = |record: &CsvRecord, at: usize| record.field(at).0.trim().is_empty();
        fields.retain(|at| is_empty(&self.first_data, *at));
        if !fields.is_empty() {
            self.scan(&mut *open()?, &mut |record| {
                fields.retain(|at| is_empty(record, *at));
                Ok(())
            })?;
        }
        Ok(fields)
    }

    /// Skips to the first data row, and adds remarks about the title, header and skipped lines.
    fn skip_head(&self, records: &mut CsvRecords<'_>, remarks: &mut Remarks) -> Result<()> {
        let CsvFile { layout, options, first, .. } = self;
        for title in &layout.titles {
            remarks.add(remarks::TITLE, title.line, &title.shown());
        }
        if layout.may_split_numbers {
            remarks.add(remarks::SEPARATOR, first.line, "");
        }
        if let Some(ambiguity) = layout.ambiguity {
            remarks.add(ambiguity, first.line, &first.shown());
        }

        let mut record = CsvRecord::default();
        records.skip_to(layout.first_line)?;
        if layout.has_header {
            records.read(&mut record)?;
            if let Some(name) = options.moved_name(first.texts()) {
                remarks.add(remarks::MOVED_NAME, first.line, name);
            }
        }

        let mut skipped = 0;
        while skipped < options.skip_first && records.read(&mut record)? {
            if !record.is_empty() {
                skipped += 1;
                remarks.add(remarks::SKIPPED_LINE, record.line, &record.shown());
            }
        }
        Ok(())
    }

    /// Calls `visit` with each row of data.
    pub(crate) fn scan(
        &self,
        input: &mut dyn BufRead,
        visit: RecordVisitor<'_>,
    ) -> Result<Remarks> {
        let CsvFile { layout, options, first, .. } = self;
        let mut records = CsvRecords::new(input, layout.separator, options);
        let mut remarks = Remarks::default();
        self.skip_head(&mut records, &mut remarks)?;

        let may_repeat = layout.has_header && !options.all_rows;
        let header_words = if may_repeat { header::count_words(first.texts()) } else { 0 };
        let mut record = CsvRecord::default();
        let mut footer = Footer::default();
        // With one column, an empty line is NULL if a row follows.
        let mut gap = None;
        while records.line() < self.end_line && records.read(&mut record)? {
            let line = record.line;
            let width = record.width();
            if record.is_empty() && !(options.all_rows && width == self.width) {
                if (width, self.width) == (1, 1) && !options.keeps_text {
                    gap.get_or_insert(line);
                } else if width > 1 || self.width == 1 {
                    remarks.add(remarks::EMPTY_ROW, line, "");
                }
                footer.add_empty_row();
                continue;
            }
            for line in gap.take().unwrap_or(line)..line {
                if self.empty_line_is_null && !footer::is_end_mark(&record) {
                    // With escapes, an empty field is the empty text.
                    if !options.escapes {
                        remarks.add(remarks::NULL_ROW, line, "");
                    }
                    footer.add(self, &CsvRecord::empty(line), &mut remarks, visit)?;
                }
            }

            if !footer.has_rows() && !options.all_rows && record.is_ruler() {
                remarks.add(remarks::SKIPPED_LINE, line, &record.shown());
                continue;
            }
            // In a one-column file, a quoted value below an unquoted header is data, even if equal.
            let is_marked = record.field(0) == (field::NULL, false)
                || first.width() == 1 && record.field(0).1 && !first.field(0).1;
            if header_words > 0 && !is_marked && self.has_names_of_header(&record) {
                if header_words > 1 {
                    self.check_order_of_header(&record)?;
                    footer.end_table(self, &mut remarks);
                    remarks.add(remarks::REPEATED_HEADER, line, "");
                    continue;
                }
                remarks.add(remarks::LIKE_HEADER, line, &record.shown());
            }

            let is_short =
                width < self.width_min && !options.pad && !footer.is_footnote(self, &record);
            if is_short || width > self.width && record.used_width() > self.width {
                // Footnotes need data rows above them. Without any, the short lines are the data.
                let notes =
                    self.lines_of_notes(&record, &mut records).filter(|_| footer.has_rows());
                return Err(self.wrong_width(&record, notes));
            }
            self.remark_on(&record, &mut remarks);
            footer.add(self, &record, &mut remarks, visit)?;
        }
        footer.end_table(self, &mut remarks);

        self.check_not_split(&record)?;
        // Lists the lines of `--skip-last`. A parse error there only ends the list.
        while records.read(&mut record).unwrap_or(false) {
            if !record.is_empty() {
                remarks.add(remarks::SKIPPED_LINE, record.line, &record.shown());
            }
        }
        Ok(remarks)
    }

    /// Adds the remarks about the shape of one row.
    fn remark_on(&self, record: &CsvRecord, remarks: &mut Remarks) {
        let CsvFile { layout, options, first, width, .. } = self;
        if record.has_nul_run() {
            remarks.add(remarks::NUL_BYTES, record.line, "");
        }

        let is_widened = options.pad && *width > first.width() && options.columns.is_empty();
        if is_widened && layout.has_header && record.used_width() > first.width() {
            remarks.add(remarks::LONG_ROWS, record.line, "");
        }

        if record.spans_lines
            && let Some(text) =
                record.texts().find(|text| has_merged_rows(text, layout.separator, *width))
        {
            remarks.add(remarks::MERGED_ROWS, record.line, text);
        }
    }

    fn repeats_header(&self, record: &CsvRecord) -> bool {
        self.first.texts().enumerate().all(|(at, name)| matches_name(record.field(at).0, name))
    }

    /// True when a row has the names of the header, in any order.
    fn has_names_of_header(&self, record: &CsvRecord) -> bool {
        self.repeats_header(record) || has_all(&self.first, record) && has_all(record, &self.first)
    }

    /// Fails if a repeated header has its names in another order.
    fn check_order_of_header(&self, record: &CsvRecord) -> Result<()> {
        ensure!(
            self.repeats_header(record),
            "line {} repeats the header in another order: import each part by itself, or use \
             --all-rows if the line is data",
            record.line
        );
        Ok(())
    }

    /// Returns the refusal of a row, with the option that fits it. `notes` is the number of lines
    /// from there to the end, if they may be notes.
    pub(super) fn wrong_width(&self, record: &CsvRecord, notes: Option<u64>) -> anyhow::Error {
        let options = &self.options;
        let bare = || record.bare().map(str::trim);
        let has_single_quotes = options.quote.is_none()
            && bare().any(|text| text.starts_with('\'') && !text.ends_with('\''))
            && bare().any(|text| text.ends_with('\'') && !text.starts_with('\''));
        let has_escape = !options.escapes && bare().any(|text| text.ends_with('\\'));

        let cure = if has_single_quotes {
            "if values are in single quotes, use --quote \"'\"".to_owned()
        } else if has_escape {
            "if \\ escapes a separator or a line end, use --escapes".to_owned()
        } else if self.width == 1 && self.layout.separator == b',' {
            "use --separator tab if the file has one column, or else --pad".to_owned()
        } else if record.width() > self.width && options.columns.is_empty() {
            "put a value with the separator in quotes, or use --pad if the row has more columns"
                .to_owned()
        } else if record.width() > self.width {
            "put a value with the separator in quotes, or name more columns".to_owned()
        } else if let Some(lines) = notes {
            let skip =
                format!("--skip-last {} if the file ends with notes", lines + options.skip_last);
            let pad = "--pad if values are missing and the file is not cut short";
            if footer::is_prose(record.field(0).0) {
                format!("use {skip}, or {pad}")
            } else {
                format!("use {pad}, or {skip}")
            }
        } else {
            "use --pad if its last values are missing".to_owned()
        };

        let expected = match options.columns.len() {
            0 => format!("line {} has {}", self.first.line, self.first.width()),
            given => format!("--columns names {given}"),
        };
        anyhow!("{}, but {expected}: {cure}", self.describe(record))
    }

    /// Returns the number of lines from `record` to the end, if they may be notes.
    fn lines_of_notes(&self, record: &CsvRecord, rest: &mut CsvRecords<'_>) -> Option<u64> {
        let mut last = record.last_line();
        let mut next = CsvRecord::default();
        for _ in 0..NOTES_MAX {
            if rest.line() >= self.end_line || !rest.read(&mut next).ok()? {
                let lines = last - record.line + 1;
                // Short lines that outnumber the rows above them are more likely data.
                let are_few = self.first.line + lines < record.line;
                return (are_few || footer::is_prose(record.field(0).0)).then_some(lines);
            }
            if !next.is_empty() {
                if next.width() >= self.width_min {
                    return None;
                }
                last = next.last_line();
            }
        }
        None
    }

    pub(super) fn describe(&self, record: &CsvRecord) -> String {
        let columns = plural(record.width() as u64, "column");
        let separator = separator_name(self.layout.separator);
        format!("line {} has {columns} (separator {separator})", record.line)
    }
}

/// True for a quoted text that seems to have swallowed whole rows, as two stray quotes in one
/// column cause: it has a row's separators for each line end. A separator before a blank does not
/// count, because that is how prose has its commas.
pub(super) fn has_merged_rows(text: &str, separator: u8, width: usize) -> bool {
    let parts = text.split(char::from(separator)).skip(1);
    let separators = parts.filter(|part| !part.starts_with(char::is_whitespace)).count();
    separators > 0 && separators == text.matches('\n').count() * (width - 1)
}

/// True when the first row has quotes around all fields, also around one that needs none.
fn quotes_all(first: &CsvRecord, layout: &CsvLayout) -> bool {
    let needs_none = |text: &str| {
        if layout.has_header { header::is_word(text) } else { is_number_or_date(text) }
    };
    (0..first.used_width()).all(|at| first.field(at).1) && first.texts().any(needs_none)
}

/// Returns the last line that has more than blanks and separators.
fn last_line(input: &mut dyn BufRead, separator: u8) -> Result<u64> {
    let mut line = LineCounter::default();
    let mut last = 0;
    loop {
        let chunk = str::from_utf8(input.fill_buf()?)?;
        if chunk.is_empty() {
            return Ok(last);
        }
        let is_blank = |c: char| {
            c.is_whitespace() || c == char::from(separator) || quire_base::text::is_invisible(c)
        };
        let (filled, blank) = chunk.split_at(chunk.trim_end_matches(is_blank).len());
        line.advance(filled.as_bytes());
        if !filled.is_empty() {
            last = line.number();
        }
        line.advance(blank.as_bytes());

        let bytes = chunk.len();
        input.consume(bytes);
    }
}

/// True when each text of `other` occurs equally often in `record`, at any position. Empty fields
/// may differ in number.
fn has_all(record: &CsvRecord, other: &CsvRecord) -> bool {
    let count = |of: &CsvRecord, text: &str| of.texts().filter(|it| matches_name(text, it)).count();
    other.texts().all(|text| match count(record, text) {
        0 => false,
        times => text.is_empty() || times == count(other, text),
    })
}
