//! Finds the separator, the title and the header of a CSV file in its first rows.

use std::io::{BufRead, Read as _};

use anyhow::{Result, bail};

use quire_base::sql::lexer::is_any;

use super::header::matches_name;
use super::records::{CsvRecord, CsvRecords};
use crate::data::files::column::{Column, ColumnFinder};
use crate::data::files::field::NULL;
use crate::data::files::plan::Options;
use crate::data::files::remarks::{self, Remark, excerpt};
use crate::data::files::values::numbers::{self, Decimal};
use crate::data::files::values::{dates, is_number_or_date, is_placeholder};

pub(crate) const SEPARATORS: [u8; 4] = *b",\t;|";

const SAMPLE_BYTES: u64 = 1 << 20;
const SAMPLE_ROWS: usize = 100;
const TITLE_ROWS_MAX: usize = 30;

pub(super) struct CsvLayout {
    pub separator: u8,
    /// Line of the header, or else of the first row.
    pub first_line: u64,
    pub has_header: bool,
    /// The title rows above the header, which are skipped without `--skip`.
    pub titles: Vec<CsvRecord>,
    /// The refusal if `has_header` is a guess, and the first rows also suggest the opposite.
    pub ambiguity: Option<Remark>,
    /// The row below the header, if it has words where all later rows have numbers.
    pub units: Option<CsvRecord>,
    /// True when the separator is a guess, and may be the decimal comma of the only column.
    pub may_split_numbers: bool,
}

pub(super) fn separator_name(separator: u8) -> String {
    if separator == b'\t' { "tab".to_owned() } else { format!("{:?}", char::from(separator)) }
}

/// `table` is empty for a new table.
pub(super) fn detect(
    input: &mut dyn BufRead,
    table: &[Column],
    options: &Options,
) -> Result<CsvLayout> {
    let given_columns: Vec<Column> =
        options.columns.iter().map(|name| Column::new(name, "")).collect();
    let table = if given_columns.is_empty() { table } else { &given_columns };
    let finder = ColumnFinder::new(table);

    // Excel takes the separator from such a first line.
    let hint = match input.fill_buf()? {
        [b's' | b'S', b'e' | b'E', b'p' | b'P', b'=', separator, b'\r' | b'\n', ..] => {
            Some(*separator)
        }
        _ => None,
    };

    let given = options.separator.or(hint);
    let rows = options.skip.unwrap_or(hint.is_some().into());
    let above = skip(CsvRecords::new(input, given.unwrap_or(b','), options), rows, options)?;
    let mut text = Vec::new();
    input.take(SAMPLE_BYTES).read_to_end(&mut text)?;
    let read = |separator| RowSample::read(&text, above, separator, (table, &finder), options);
    let sample = match given {
        Some(separator) => read(separator),
        None => choose(SEPARATORS.map(read).into())?,
    };

    let titles =
        if options.skip.is_some() || options.no_header { 0 } else { sample.titles(options)? };
    let has_header = options.header || !options.no_header && sample.is_header(titles, options)?;
    let first = sample.rows.get(titles).filter(|_| has_header);
    let is_guess = !options.header && !options.no_header;
    Ok(CsvLayout {
        ambiguity: sample.ambiguity(titles, has_header, options).filter(|_| is_guess),
        units: sample.units(titles + 1).filter(|_| has_header && options.skip_first == 0),
        may_split_numbers: given.is_none()
            && options.decimal == Some(Decimal::Comma)
            && sample.may_split_numbers(titles + usize::from(has_header)),
        separator: sample.separator,
        first_line: first.map_or(above + 1, |row| row.line),
        has_header,
        titles: sample.rows[..titles].to_vec(),
    })
}

/// Skips the lines above the table, and returns their number.
fn skip(mut records: CsvRecords<'_>, mut count: u64, options: &Options) -> Result<u64> {
    let mut record = CsvRecord::default();
    while options.as_sqlite3 && count > 0 && records.read(&mut record)? {
        count -= u64::from(record.width() > 1 || record.field(0) != ("", false));
    }
    records.skip_to(records.line().saturating_add(count))?;
    Ok(records.line() - 1)
}

/// Returns the sample with the likeliest separator. The first sample has the comma.
fn choose(mut samples: Vec<RowSample<'_>>) -> Result<RowSample<'_>> {
    // Each test keeps the samples with its highest score.
    let tests: [fn(&RowSample<'_>) -> usize; 9] = [
        |it| (it.separator == b',' || it.splits()).into(),
        |it| it.begins_with_exact_names().into(),
        |it| {
            it.rows
                .iter()
                .take(TITLE_ROWS_MAX)
                .map(|row| it.count_column_names(row))
                .max()
                .unwrap_or(0)
        },
        |it| (it.width == it.table.len()).into(),
        |it| it.splits().into(),
        |it| it.rows.iter().filter(|row| row.width() == it.width.max(2)).count(),
        |it| it.texts().all(|text| !text.contains('"')).into(),
        |it| (it.separator == b'\t' || it.separator != b',' && it.has_decimal_commas()).into(),
        |it| it.texts().filter(|text| is_number_or_date(text)).count(),
    ];
    for test in tests {
        let best = samples.iter().map(test).max();
        samples.retain(|sample| Some(test(sample)) == best);
        if samples.len() == 1 {
            return Ok(samples.remove(0));
        }
    }
    let names: Vec<String> = samples.iter().map(|it| separator_name(it.separator)).collect();
    bail!("the separator may be {}: name it with --separator", names.join(" or "))
}

/// True when a row ends with numbers or dates in order, and has no others: `size,36,38,40`.
fn ends_with_series(row: &CsvRecord, next: &CsvRecord) -> bool {
    let series: Vec<&str> = row.non_blank().skip_while(|text| !is_number_or_date(text)).collect();
    if series.len() < 2 {
        return false;
    }
    if series.iter().all(|text| dates::is_date(text)) {
        // Two dates may be the start and the end of something.
        return series.len() > 2 || !next.non_blank().any(dates::is_date);
    }

    let parse = |text: &&str| text.replacen(',', ".", 1).parse::<f64>().ok();
    let Some(numbers) = series.iter().map(parse).collect::<Option<Vec<f64>>>() else {
        return false;
    };

    // A few numbers of a row are often in order by chance. Those of a header have even steps, as
    // in `0,1,2`, or else follow a label and lie close together.
    let step = numbers[1] - numbers[0];
    let is_even = numbers.windows(2).all(|pair| pair[1] - pair[0] == step);
    let has_label = row.non_blank().count() > series.len();
    let is_rising = numbers.is_sorted_by(|a, b| a < b);
    match numbers[..] {
        [first, _] if !has_label => first == 0.0 && step == 1.0,
        [first, second] => is_rising && second <= 2.0 * first && step.fract() == 0.0,
        _ if !has_label => is_even && is_rising,
        _ => is_rising || numbers.is_sorted_by(|a, b| a > b),
    }
}

fn is_year(text: &str) -> bool {
    text.parse().is_ok_and(|year: u16| (1900..2100).contains(&year))
}

/// True for a row such as `Product,2024`: its only numbers are years, with no year below them.
fn has_year_headings(row: &CsvRecord, others: &[CsvRecord]) -> bool {
    let has_year = |row: &CsvRecord, at: usize| is_year(row.field(at).0.trim());
    let mut data =
        (0..row.width()).filter(|at| is_number_or_date(row.field(*at).0.trim())).peekable();
    data.peek().is_some()
        && data.all(|at| has_year(row, at) && !others.iter().any(|other| has_year(other, at)))
}

/// True when a supposed header field is a URL, an email address, a boolean or a code such as
/// `A-1001`, like most values below it.
fn is_like_values(first: &CsvRecord, others: &[CsvRecord], field: usize) -> bool {
    let is_address = |text: &str| text.contains("://") || text.contains('@') && text.contains('.');
    let is_boolean = |text: &str| is_any(text, &["true", "false"]);
    let has_digit = |text: &str| text.contains(|c: char| c.is_ascii_digit());
    let marks = |text: &str| text.chars().filter(|c| !c.is_alphanumeric()).collect::<String>();

    let name = first.field(field).0;
    let is_alike = |text: &str| {
        let is_same_code = has_digit(name) && has_digit(text) && marks(name) == marks(text);
        is_same_code || is_address(name) && is_address(text) || is_boolean(name) && is_boolean(text)
    };
    2 * others.iter().filter(|row| is_alike(row.field(field).0)).count() > others.len()
}

/// The first rows that are not empty, as one separator splits them.
struct RowSample<'a> {
    table: &'a [Column],
    finder: &'a ColumnFinder,
    separator: u8,
    rows: Vec<CsvRecord>,
    /// The row width that accounts for the most fields in the sample.
    width: usize,
}

impl<'a> RowSample<'a> {
    fn read(
        mut text: &[u8],
        above: u64,
        separator: u8,
        (table, finder): (&'a [Column], &'a ColumnFinder),
        options: &Options,
    ) -> Self {
        let options = Options { as_sqlite3: true, ..options.clone() };
        let mut records = CsvRecords::new(&mut text, separator, &options);
        let (mut rows, mut record) = (Vec::new(), CsvRecord::default());
        // If this separator is chosen, the first pass reports the error.
        while rows.len() < SAMPLE_ROWS && records.read(&mut record).unwrap_or(false) {
            record.line += above;
            rows.extend((!record.is_empty()).then(|| record.clone()));
        }
        let widths = || rows.iter().map(CsvRecord::width);
        let width = widths().max_by_key(|width| widths().filter(|it| it == width).sum::<usize>());
        RowSample { table, finder, separator, width: width.unwrap_or(1), rows }
    }

    fn splits(&self) -> bool {
        self.width > 1 || self.rows.first().is_some_and(|row| row.width() > 1)
    }

    fn texts(&self) -> impl Iterator<Item = &str> {
        self.rows.iter().flat_map(CsvRecord::non_blank)
    }

    fn begins_with_exact_names(&self) -> bool {
        // An export may have put `'` before a name.
        let names = self.table.iter().map(|it| it.name.trim_start_matches('\''));
        self.rows
            .first()
            .is_some_and(|row| row.texts().map(|it| it.trim_start_matches('\'')).eq(names))
    }

    fn has_decimal_commas(&self) -> bool {
        self.texts().filter(|text| text.contains(',')).all(is_number_or_date)
    }

    /// True when each row from `first` on may be one number, as in `2,75`.
    fn may_split_numbers(&self, first: usize) -> bool {
        let is_number = |row: &CsvRecord| {
            let text = row.texts().collect::<Vec<_>>().join(",");
            numbers::parse(&text, Decimal::Comma).is_some()
        };
        let rows = self.rows.get(first..).unwrap_or_default();
        self.separator == b',' && self.width == 2 && !rows.is_empty() && rows.iter().all(is_number)
    }

    /// Counts the fields that name a column of the table.
    fn count_column_names(&self, row: &CsvRecord) -> usize {
        let is_name = |text: &str| self.finder.find(text).is_some();
        let fields =
            (0..row.width()).map(|at| row.field(at)).filter(|field| *field != (NULL, false));
        fields
            .filter(|(text, _)| is_name(text) || text.strip_prefix('\'').is_some_and(is_name))
            .count()
    }

    fn show(&self, at: usize) -> String {
        excerpt(&self.rows[at].shown())
    }

    /// True when a field has a word in row `at`, and numbers or dates in most rows below.
    fn is_above_data(&self, at: usize, field: usize) -> bool {
        let name = self.rows.get(at).map_or("", |row| row.field(field).0.trim());
        let is_missing = name.is_empty() || name == NULL || is_placeholder(name);
        !is_missing && !is_number_or_date(name) && self.has_data_below(at, field)
    }

    fn has_data_below(&self, at: usize, field: usize) -> bool {
        let texts = self.rows.iter().skip(at + 1).map(|row| row.field(field).0.trim());
        let votes = texts
            .filter(|text| !text.is_empty())
            .map(|it| if is_number_or_date(it) { 1 } else { -1 });
        votes.sum::<i32>() > 0
    }

    /// True when only the first field of the first row is empty, as above the index of a data
    /// frame.
    fn begins_with_index(&self) -> bool {
        let Some((first, others)) = self.rows.split_first() else { return false };
        let has_index = |row: &CsvRecord| !row.field(0).0.is_empty();
        !has_index(first)
            && first.non_blank().count() + 1 == self.width
            && others.iter().all(has_index)
    }

    /// True when the first row has only words, and all other rows end with extra, empty fields.
    fn has_trailing_separators(&self) -> bool {
        let Some((first, others)) = self.rows.split_first() else { return false };
        let is_full = first.width() > 1 && first.non_blank().count() == first.width();
        let is_spare =
            |row: &CsvRecord| row.width() > first.width() && row.used_width() <= first.width();
        is_full
            && !first.non_blank().any(is_number_or_date)
            && !others.is_empty()
            && others.iter().all(is_spare)
    }

    /// Returns row `at` if it looks like units: it has only words, mostly above numbers or dates.
    fn units(&self, at: usize) -> Option<CsvRecord> {
        let (row, others) = self.rows.get(at..)?.split_first()?;
        let is_unit = |field: &usize| {
            let word = row.field(*field).0.trim();
            let below = others.iter().map(|other| other.field(*field).0.trim());
            let mut values =
                below.filter(|text| !text.is_empty() && !is_placeholder(text)).peekable();
            !word.is_empty()
                && !is_placeholder(word)
                && values.peek().is_some()
                && values.all(is_number_or_date)
        };
        // A code such as `12a` has a digit first, and a unit such as `m2` has not.
        let is_value = |text: &str| {
            is_number_or_date(text) || text.starts_with(|c: char| c.is_ascii_digit() || c == '<')
        };
        let units = (0..row.width()).filter(is_unit).count();
        let words = row.non_blank().filter(|word| !is_placeholder(word)).count();
        let is_like_units = row.width() > 1 && 2 * units > words && !row.non_blank().any(is_value);
        (is_like_units && !row.is_ruler()).then(|| row.clone())
    }

    /// Returns a refusal if row `at` looks like data despite `has_header`, or the reverse.
    fn ambiguity(&self, at: usize, has_header: bool, options: &Options) -> Option<Remark> {
        let (first, others) = self.rows.get(at..)?.split_first()?;
        if !has_header {
            let is_like_header =
                ends_with_series(first, others.first()?) || has_year_headings(first, others);
            return is_like_header.then_some(remarks::NO_HEADER);
        }

        // A column name seldom recurs as a value, unless the whole header is repeated.
        let repeats_a_name = |row: &CsvRecord| {
            let pairs = first.texts().zip(row.texts()).filter(|(name, _)| !name.trim().is_empty());
            let same = pairs.filter(|(name, text)| matches_name(text, name)).count();
            same > 0 && same < first.non_blank().count()
        };
        // A placeholder such as `NA`, or `<5`, can replace a number, so it proves no header.
        let is_missing = |field: usize| {
            let text = first.field(field).0.trim();
            text.is_empty()
                || is_placeholder(text)
                || is_number_or_date(text.trim_start_matches(['<', '>']))
        };
        let is_above_data =
            || (0..first.width()).any(|it| !is_missing(it) && self.is_above_data(at, it));
        // `--columns` may rename a header, or name the columns of a file without one. A value can
        // be the name of its column, as in `1001,Paid,19.99`.
        if !options.columns.is_empty() && self.count_column_names(first) < first.non_blank().count()
        {
            return (first.non_blank().any(is_number_or_date) || !is_above_data())
                .then_some(remarks::HEADER);
        }

        // The index of a data frame has no name either.
        let first_named = usize::from(self.begins_with_index());
        let lacks_a_value =
            (first_named..first.width()).any(|it| is_missing(it) && self.has_data_below(at, it));
        let has_null = first.non_blank().any(|name| name == NULL || options.means_null(name, ""));
        let is_like_data = others.iter().any(repeats_a_name)
            || lacks_a_value
            || first.non_blank().any(is_placeholder)
            || (0..first.width()).any(|field| is_like_values(first, others, field));

        let is_unproven = self.table.is_empty() && !options.as_sqlite3;
        (is_unproven && (has_null || is_like_data && !is_above_data())).then_some(remarks::HEADER)
    }

    /// Counts the title rows above the header. A title row fills at most half of the columns.
    fn titles(&self, options: &Options) -> Result<usize> {
        let usual = self.rows.iter().filter(|row| row.width() == self.width);
        let filled = usual.map(|row| row.non_blank().count()).max().unwrap_or(0);
        let is_full =
            |row: &CsvRecord| row.width() == self.width && 2 * row.non_blank().count() > filled;
        let top = &self.rows[..self.rows.len().min(TITLE_ROWS_MAX)];
        let Some(at) = top.iter().position(is_full) else { return Ok(0) };
        if self.count_column_names(&top[0]) == self.width
            || self.begins_with_index()
            || self.has_trailing_separators()
        {
            return Ok(0);
        }

        let ambiguity = |at: usize| {
            let (title, line) = (self.show(0), top[at].line);
            bail!(
                "line {} ({title}) may be a title above the header in line {line}: then use --skip \
                 {}, and else --skip 0, perhaps with another --separator",
                top[0].line,
                line - 1
            )
        };
        let has_words =
            |at: usize| is_full(&top[at]) && !top[at].non_blank().any(is_number_or_date);
        let is_above_data = |at: usize| (0..self.width).any(|field| self.is_above_data(at, field));
        let follows_gap = |at: usize| at > 0 && top[at].line > top[at - 1].line + 1;
        let is_named = |at: usize| filled > 1 && self.count_column_names(&top[at]) >= filled;
        let is_header = |at: &usize| is_named(*at) || has_words(*at) && is_above_data(*at);

        // A line such as `Exported,2026-01-31` is as full as a row of a narrow table.
        if let Some(later) = (at..top.len()).find(is_header).filter(|later| *later > at)
            && (is_named(later) || self.table.is_empty() && follows_gap(later))
        {
            return ambiguity(later);
        }

        // A row with more values may be a header that lacks one column, so it is no title.
        let is_short = top[..at].iter().all(|row| row.non_blank().count() <= (filled / 2).max(2));
        let is_comment = top[0].field(0).0.starts_with('#');
        // Several rows with several fields may be data.
        let is_table = top[..at].iter().filter(|row| row.width() > 1).count() > 1 && !is_comment;
        let is_plain = |at: &usize| is_full(&top[*at]) && !top[*at].field(0).0.starts_with("# ");

        // `at` is the first full row. If those above it may be a title or data, the user decides.
        match at {
            0 if self.width == 1 && self.table.is_empty() && !options.as_sqlite3 => {
                let next = (1..top.len()).find(is_plain);
                next.filter(|it| {
                    has_words(*it) && (!is_plain(&0) || top[*it].line > top[0].line + 1)
                })
                .map_or(Ok(0), ambiguity)
            }
            // A spreadsheet pads a title with empty fields.
            0 if self.table.is_empty()
                && !options.as_sqlite3
                && top[0].field(self.width - 1) == ("", false)
                && top
                    .get(1)
                    .is_some_and(|next| next.non_blank().count() > top[0].non_blank().count())
                && has_words(1) =>
            {
                ambiguity(1)
            }
            0 => Ok(0),
            _ if is_table
                && has_words(at)
                && (is_named(at) || is_above_data(at) || follows_gap(at)) =>
            {
                ambiguity(at)
            }
            _ if is_named(at) => Ok(at),
            _ if !has_words(at) || !is_short => Ok(0),
            _ if !self.table.is_empty() => {
                Ok(if self.count_column_names(&top[at]) > 1 { at } else { 0 })
            }
            _ if is_above_data(at) || follows_gap(at) || is_comment => Ok(at),
            _ if top[0].width() != self.width && top[0].non_blank().count() > 1 => Ok(0),
            _ => ambiguity(at),
        }
    }

    fn is_header(&self, at: usize, options: &Options) -> Result<bool> {
        let Some(row) = self.rows.get(at) else { return Ok(self.table.is_empty()) };
        let mut data = row.non_blank().filter(|text| is_number_or_date(text)).peekable();
        let has_data = data.peek().is_some();
        let is_above_data = (0..row.width()).any(|field| self.is_above_data(at, field));
        let is_sure = if self.table.is_empty() {
            if options.as_sqlite3 || !has_data {
                return Ok(true);
            }
            !data.all(is_year) && !is_above_data && !self.begins_with_index()
        } else if self.count_column_names(row) > 0 {
            return Ok(true);
        } else {
            has_data || options.as_sqlite3 && (options.skip.is_some() || !is_above_data)
        };
        if is_sure {
            return Ok(false);
        }
        let (line, shown) = (row.line, self.show(at));
        bail!(
            "line {line} ({shown}) may be a header or data: use --header or --no-header; fields \
             without the name of a column are taken by position, unless you add --columns"
        )
    }
}
