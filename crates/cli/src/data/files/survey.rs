//! Infers a column's type and format: keeps each [`FieldReading`] that parses all its values.
//!
//! *Invariant*: the result follows from all values of the file, not from a sample.

use jiff::tz::Offset;

use quire_client::Value;

use super::amounts::Amounts;
use super::column::Column;
use super::field::{Notation, RawField};
use super::plan::Options;
use super::reading::{ColumnReader, FieldClass, FieldReading, ReadingRule};
use super::remarks::Example;
use super::values::booleans;
use super::values::dates::{self, DateFormat, ParsedDate};
use super::values::numbers::{self, Amount, Decimal, NumberStyle};

/// One possible interpretation of a column.
pub(super) struct Candidate {
    pub reading: FieldReading,
    /// The first value that fails to parse. The candidate is not tried after that.
    pub misfit: Option<Example>,
    pub amounts: Amounts,
    /// The first date whose two-digit year could be in either of two centuries.
    pub ambiguous_year: Option<Example>,
}

/// A value as one candidate parses it.
#[derive(PartialEq)]
enum ParsedValue {
    Amount(Amount),
    Moment(ParsedDate),
    /// A value on which all candidates that accept it agree.
    Plain,
}

pub(super) struct ColumnSurvey {
    pub reader: ColumnReader,
    pub candidates: Vec<Candidate>,
    /// The date formats from `--date-format`, and the one recorded by earlier imports.
    given_formats: Vec<DateFormat>,
    /// True when only those formats are allowed: one names the column, or fits its first value.
    pub requires_format: bool,
    /// Number of values to parse: those that are not NULL, empty or marked as text.
    pub value_count: u64,
    /// The first value that two candidates read differently.
    pub ambiguous_value: Option<Example>,
    /// The first value, as long as all values may be spreadsheet serial dates.
    pub serial_date: Option<Example>,
    /// The first placeholder, such as `NA`, and how it is written.
    pub placeholder: Option<(String, Notation)>,
    pub has_blob: bool,
    pub has_marked_text: bool,
    /// True after a value with a character other than `A` to `Z`.
    pub has_non_uppercase: bool,
    /// `None` until the column has a string of JSON, and false once it has a number or a boolean.
    pub has_only_strings: Option<bool>,
}

impl ColumnSurvey {
    pub(super) fn new(column: Column, options: &Options) -> ColumnSurvey {
        let reader = ColumnReader::new(column, options);
        let ColumnReader { column, allowed, has_explicit_type: is_given, .. } = &reader;
        let numbers = [Decimal::Point, Decimal::Comma].map(FieldReading::Numbers);
        let dates = FieldReading::Dates(Vec::new());
        let readings = match allowed {
            _ if !reader.booleans.is_empty() => vec![FieldReading::Booleans],
            ReadingRule::NewType | ReadingRule::Any => {
                [numbers, [FieldReading::Booleans, dates]].concat()
            }
            ReadingRule::Numbers => numbers.into(),
            ReadingRule::Dates | ReadingRule::DatesOrText => vec![dates],
            ReadingRule::Bytes => vec![FieldReading::Bytes],
            ReadingRule::Mixed => vec![FieldReading::Mixed],
            ReadingRule::Text => Vec::new(),
        };

        let is_named = options.has_date_format_for(&column.name);
        let allows_formats =
            *allowed != ReadingRule::Numbers && (!is_given || column.is_date || is_named);
        let formats =
            options.date_formats_for(&column.name).chain(column.spelling.date_format.as_deref());
        let formats =
            formats.filter(|_| allows_formats).map(|text| DateFormat::new(text, &options.zone));
        ColumnSurvey {
            candidates: readings.into_iter().map(Candidate::new).collect(),
            given_formats: formats.collect(),
            requires_format: false,
            value_count: 0,
            ambiguous_value: None,
            serial_date: None,
            placeholder: None,
            has_blob: false,
            has_marked_text: false,
            has_non_uppercase: false,
            has_only_strings: None,
            reader,
        }
    }

    #[inline]
    pub(super) fn add(&mut self, field: RawField<'_>, line: u64, options: &Options) {
        match field.notation {
            Notation::JsonString => _ = self.has_only_strings.get_or_insert(true),
            Notation::JsonValue => self.has_only_strings = Some(false),
            _ => {}
        }
        match self.reader.classify(field, options) {
            FieldClass::Unparsed(word) => self.add_value(word, field.notation, line, options),
            FieldClass::Placeholder(word) => {
                _ = self.placeholder.get_or_insert_with(|| (word.to_owned(), field.notation))
            }
            FieldClass::Fixed(Value::Blob(_)) => self.has_blob = true,
            FieldClass::Fixed(Value::Null) if field.notation == Notation::Bare => {
                let name = &self.reader.column.name;
                self.reader.has_bare_null |= options.means_null(field.text.trim(), name);
            }
            FieldClass::Text => self.has_marked_text |= field.notation == Notation::MarkedText,
            FieldClass::Fixed(_) | FieldClass::Empty => {}
        }
    }

    #[inline]
    fn add_value(&mut self, word: &str, notation: Notation, line: u64, options: &Options) {
        let example = || Example::new(line, word);
        if self.value_count == 0 {
            self.try_given_formats(word, options);
            self.serial_date = Some(example());
        }
        self.value_count += 1;
        self.has_non_uppercase =
            self.has_non_uppercase || !word.bytes().all(|byte| byte.is_ascii_uppercase());
        self.serial_date
            .take_if(|_| notation == Notation::JsonValue || !dates::may_be_serial_date(word));
        self.detect_formats(word, notation, options);

        let mut previous = None;
        for candidate in self.candidates.iter_mut().filter(|it| it.misfit.is_none()) {
            let Some(meaning) =
                candidate.add(&self.reader, RawField { text: word, notation }, line, options)
            else {
                candidate.misfit = Some(example());
                continue;
            };
            if previous.as_ref().is_some_and(|previous| *previous != meaning) {
                self.ambiguous_value.get_or_insert_with(example);
            }
            previous = Some(meaning);
        }
    }

    fn try_given_formats(&mut self, first: &str, options: &Options) {
        // A date with an unknown zone still counts as fitting the format, so that it is refused
        // later.
        let zone = [(first.rsplit(' ').next().unwrap_or(first).to_owned(), Offset::UTC)];
        let fits = |form: &DateFormat| {
            form.read(first, options)
                .or_else(|| DateFormat::new(&form.text, &zone).read(first, options))
                .is_some()
        };
        let is_named =
            options.has_date_format_for(&self.reader.column.name) && !self.given_formats.is_empty();
        // If earlier files had `31/01/2026`, then `02/28/2026` must be refused, not detected anew.
        let recorded = self.reader.column.spelling.date_format.as_ref();
        let is_swapped = recorded.is_some_and(|form| {
            dates::detect(first, options).any(|other| {
                other.text.get(2..3) == form.get(2..3) && other.text.len() == form.len()
            })
        });
        self.requires_format = is_named
            || is_swapped && !self.given_formats.is_empty()
            || self.given_formats.iter().any(fits);
        if self.requires_format {
            self.candidates = vec![Candidate::new(FieldReading::Dates(self.given_formats.clone()))];
        }
    }

    /// At the first date that SQLite cannot read, makes a candidate of each format that parses it.
    #[inline]
    fn detect_formats(&mut self, word: &str, notation: Notation, options: &Options) {
        let Some(Candidate { reading: FieldReading::Dates(formats), misfit: None, .. }) =
            self.candidates.last()
        else {
            return;
        };
        let column = &self.reader.column;
        if !formats.is_empty()
            || dates::is_sqlite_date(word)
            || notation == Notation::JsonValue
            || column.is_named_version()
        {
            return;
        }

        let compact = dates::compact(word, options).filter(|_| column.is_date);
        let formats: Vec<DateFormat> =
            dates::detect(word, options).cloned().chain(compact).collect();
        if !formats.is_empty() {
            self.candidates.pop();
            let readings = formats.into_iter().map(|form| FieldReading::Dates(vec![form]));
            self.candidates.extend(readings.map(Candidate::new));
        }
    }
}

impl Candidate {
    fn new(reading: FieldReading) -> Candidate {
        Candidate { reading, misfit: None, amounts: Amounts::default(), ambiguous_year: None }
    }

    /// Returns `None` if the value does not fit.
    #[inline]
    fn add(
        &mut self,
        reader: &ColumnReader,
        field: RawField<'_>,
        line: u64,
        options: &Options,
    ) -> Option<ParsedValue> {
        let word = field.text;
        let column = &reader.column;
        let is_boolean = || booleans::parse_default(word, column).is_some();
        let fits = match &self.reading {
            FieldReading::Numbers(decimal) => {
                let Some(mut number) = field.number(*decimal) else {
                    return ((column.is_boolean || column.is_integer) && is_boolean())
                        .then_some(ParsedValue::Plain);
                };
                if field.notation == Notation::JsonValue && number.style == NumberStyle::Ambiguous {
                    number.style = NumberStyle::Plain;
                }
                return self
                    .amounts
                    .add(number, word, line)
                    .then_some(ParsedValue::Amount(number.amount));
            }
            FieldReading::Dates(formats) => {
                let Some(moment) = ColumnReader::read_date(formats, word, options) else {
                    return (dates::is_sqlite_date(word) || column.coerces_to_number(word))
                        .then_some(ParsedValue::Plain);
                };
                if moment.short_year.is_some_and(dates::is_ambiguous_year) {
                    self.ambiguous_year.get_or_insert_with(|| Example::new(line, word));
                }
                return Some(ParsedValue::Moment(moment));
            }
            FieldReading::Mixed => {
                let number =
                    numbers::parse(word, Decimal::Point).filter(|_| column.coerces_to_number(word));
                number.is_none_or(|number| self.amounts.add(number, word, line))
            }
            FieldReading::Booleans if reader.booleans.is_empty() => is_boolean(),
            FieldReading::Booleans => {
                is_boolean() || booleans::is_plain_bit(word, &reader.booleans)
            }
            // A view calls untyped columns BLOB. So only `\x..` is a blob, and `10` is not hex.
            FieldReading::Bytes if column.may_lack_type && !reader.has_explicit_type => {
                word.starts_with("\\x")
            }
            FieldReading::Bytes => field.bytes_or_number().is_some(),
            FieldReading::Text => true,
        };
        fits.then_some(ParsedValue::Plain)
    }

    /// Returns the decimal mark or the date format, as an option names it.
    pub(super) fn name(&self) -> &str {
        match &self.reading {
            FieldReading::Numbers(decimal) => decimal.name(),
            FieldReading::Dates(formats) => formats.first().map_or("", |form| &form.text),
            _ => "",
        }
    }
}
