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
use super::values::dates::{self, DateForm, ParsedDate};
use super::values::numbers::{self, Amount, Decimal, NumberStyle};

/// One possible interpretation of a column.
pub(super) struct Candidate {
    pub reading: FieldReading,
    /// The first value that fails to parse. The candidate is not tried after that.
    pub misfit: Option<Example>,
    pub amounts: Amounts,
    /// The first date whose two-digit year could be in either of two centuries.
    pub century: Option<Example>,
}

/// A value as one candidate parses it.
#[derive(PartialEq)]
enum Meaning {
    Amount(Amount),
    Moment(ParsedDate),
    /// A value on which all candidates that accept it agree.
    Plain,
}

pub(super) struct ColumnSurvey {
    pub reader: ColumnReader,
    pub candidates: Vec<Candidate>,
    /// The date formats from `--date-format`, and the one recorded by earlier imports.
    given_forms: Vec<DateForm>,
    /// True when only those formats are allowed: one names the column, or fits its first value.
    pub requires_form: bool,
    /// Number of values to parse: those that are not NULL, empty or marked as text.
    pub words: u64,
    /// The first value that two candidates read differently.
    pub unclear: Option<Example>,
    /// The first value, as long as all values may be spreadsheet serial dates.
    pub day_count: Option<Example>,
    /// The first placeholder, such as `NA`, and how it is written.
    pub placeholder: Option<(String, Notation)>,
    pub has_blob: bool,
    pub has_marked_text: bool,
    /// True after a value with a character other than `A` to `Z`.
    pub has_prose: bool,
    /// `None` until the column has a string of JSON, and false once it has a number or a boolean.
    pub has_only_strings: Option<bool>,
}

impl ColumnSurvey {
    pub(super) fn new(column: Column, options: &Options) -> ColumnSurvey {
        let reader = ColumnReader::new(column, options);
        let ColumnReader { column, allowed, is_given, .. } = &reader;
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

        let is_named = options.names_dates(&column.name);
        let takes_forms =
            *allowed != ReadingRule::Numbers && (!is_given || column.is_date || is_named);
        let forms = options.date_forms(&column.name).chain(column.spelling.date_format.as_deref());
        let forms = forms.filter(|_| takes_forms).map(|text| DateForm::new(text, &options.zone));
        ColumnSurvey {
            candidates: readings.into_iter().map(Candidate::new).collect(),
            given_forms: forms.collect(),
            requires_form: false,
            words: 0,
            unclear: None,
            day_count: None,
            placeholder: None,
            has_blob: false,
            has_marked_text: false,
            has_prose: false,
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
            FieldClass::Word(word) => self.add_word(word, field.notation, line, options),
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
    fn add_word(&mut self, word: &str, notation: Notation, line: u64, options: &Options) {
        let example = || Example::new(line, word);
        if self.words == 0 {
            self.try_given_forms(word, options);
            self.day_count = Some(example());
        }
        self.words += 1;
        self.has_prose = self.has_prose || !word.bytes().all(|byte| byte.is_ascii_uppercase());
        self.day_count
            .take_if(|_| notation == Notation::JsonValue || !dates::may_be_day_count(word));
        self.detect_forms(word, notation, options);

        let mut previous = None;
        for candidate in self.candidates.iter_mut().filter(|it| it.misfit.is_none()) {
            let Some(meaning) =
                candidate.add(&self.reader, RawField { text: word, notation }, line, options)
            else {
                candidate.misfit = Some(example());
                continue;
            };
            if previous.as_ref().is_some_and(|previous| *previous != meaning) {
                self.unclear.get_or_insert_with(example);
            }
            previous = Some(meaning);
        }
    }

    fn try_given_forms(&mut self, first: &str, options: &Options) {
        // A date with an unknown zone still counts as fitting the format, so that it is refused
        // later.
        let zone = [(first.rsplit(' ').next().unwrap_or(first).to_owned(), Offset::UTC)];
        let fits = |form: &DateForm| {
            form.read(first, options)
                .or_else(|| DateForm::new(&form.text, &zone).read(first, options))
                .is_some()
        };
        let is_named =
            options.names_dates(&self.reader.column.name) && !self.given_forms.is_empty();
        // If earlier files had `31/01/2026`, then `02/28/2026` must be refused, not detected anew.
        let recorded = self.reader.column.spelling.date_format.as_ref();
        let is_swapped = recorded.is_some_and(|form| {
            dates::detect(first, options).any(|other| {
                other.text.get(2..3) == form.get(2..3) && other.text.len() == form.len()
            })
        });
        self.requires_form = is_named
            || is_swapped && !self.given_forms.is_empty()
            || self.given_forms.iter().any(fits);
        if self.requires_form {
            self.candidates = vec![Candidate::new(FieldReading::Dates(self.given_forms.clone()))];
        }
    }

    /// At the first date that SQLite cannot read, makes a candidate of each format that parses it.
    #[inline]
    fn detect_forms(&mut self, word: &str, notation: Notation, options: &Options) {
        let Some(Candidate { reading: FieldReading::Dates(forms), misfit: None, .. }) =
            self.candidates.last()
        else {
            return;
        };
        let column = &self.reader.column;
        if !forms.is_empty()
            || dates::is_sqlite_date(word)
            || notation == Notation::JsonValue
            || column.is_named_label()
        {
            return;
        }

        let compact = dates::compact(word, options).filter(|_| column.is_date);
        let forms: Vec<DateForm> = dates::detect(word, options).cloned().chain(compact).collect();
        if !forms.is_empty() {
            self.candidates.pop();
            let readings = forms.into_iter().map(|form| FieldReading::Dates(vec![form]));
            self.candidates.extend(readings.map(Candidate::new));
        }
    }
}

impl Candidate {
    fn new(reading: FieldReading) -> Candidate {
        Candidate { reading, misfit: None, amounts: Amounts::default(), century: None }
    }

    /// Returns `None` if the value does not fit.
    #[inline]
    fn add(
        &mut self,
        reader: &ColumnReader,
        field: RawField<'_>,
        line: u64,
        options: &Options,
    ) -> Option<Meaning> {
        let word = field.text;
        let column = &reader.column;
        let is_boolean = || booleans::usual(word, column).is_some();
        let fits = match &self.reading {
            FieldReading::Numbers(decimal) => {
                let Some(mut number) = field.number(*decimal) else {
                    return ((column.is_boolean || column.is_integer) && is_boolean())
                        .then_some(Meaning::Plain);
                };
                if field.notation == Notation::JsonValue && number.style == NumberStyle::Ambiguous {
                    number.style = NumberStyle::Plain;
                }
                return self
                    .amounts
                    .add(number, word, line)
                    .then_some(Meaning::Amount(number.amount));
            }
            FieldReading::Dates(forms) => {
                let Some(moment) = ColumnReader::read_date(forms, word, options) else {
                    return (dates::is_sqlite_date(word) || column.converts(word))
                        .then_some(Meaning::Plain);
                };
                if moment.short_year.is_some_and(dates::has_two_centuries) {
                    self.century.get_or_insert_with(|| Example::new(line, word));
                }
                return Some(Meaning::Moment(moment));
            }
            FieldReading::Mixed => {
                let number = numbers::parse(word, Decimal::Point).filter(|_| column.converts(word));
                number.is_none_or(|number| self.amounts.add(number, word, line))
            }
            FieldReading::Booleans if reader.booleans.is_empty() => is_boolean(),
            FieldReading::Booleans => {
                is_boolean() || booleans::is_plain_bit(word, &reader.booleans)
            }
            // A view calls untyped columns BLOB. So only `\x..` is a blob, and `10` is not hex.
            FieldReading::Bytes if column.may_lack_type && !reader.is_given => {
                word.starts_with("\\x")
            }
            FieldReading::Bytes => field.bytes_or_number().is_some(),
            FieldReading::Text => true,
        };
        fits.then_some(Meaning::Plain)
    }

    /// Returns the decimal mark or the date format, as an option names it.
    pub(super) fn name(&self) -> &str {
        match &self.reading {
            FieldReading::Numbers(decimal) => decimal.name(),
            FieldReading::Dates(forms) => forms.first().map_or("", |form| &form.text),
            _ => "",
        }
    }
}
