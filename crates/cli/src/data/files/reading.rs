//! Parses a column's fields into values, by the [`FieldReading`] that the first pass has chosen.

use quire_client::Value;

use super::column::{Column, ColumnKind, FirstValue};
use super::field::{self, Notation, RawField};
use super::plan::Options;
use super::values::booleans::{self, Booleans};
use super::values::dates::{self, DateFormat, ParsedDate};
use super::values::numbers::{self, Amount, Decimal, NumberStyle};
use super::values::{is_null_marker, is_placeholder};

/// Which [`FieldReading`]s a column's type and its stored values allow.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum ReadingRule {
    /// The file chooses the type.
    NewType,
    /// The user's column has no type, so the file may also mix texts and numbers.
    Any,
    Numbers,
    Dates,
    DatesOrText,
    Bytes,
    Text,
    /// See [`FieldReading::Mixed`].
    Mixed,
}

impl ReadingRule {
    pub(super) fn of(column: &Column, options: &Options) -> ReadingRule {
        let has_explicit_type = options.type_of(&column.name).is_some();
        // If a column already holds texts such as `31/01/2026` or `t`, new ones are not converted
        // either.
        let holds_unconverted_text = column.sample == FirstValue::Text
            && column.spelling.date_format.is_none()
            && !has_explicit_type;
        let has_numbers = column.sample == FirstValue::Number;
        match column.kind {
            _ if column.is_type_pending && !options.keeps_text => ReadingRule::NewType,
            ColumnKind::Text
                if has_explicit_type || options.as_sqlite3 || holds_unconverted_text =>
            {
                ReadingRule::Text
            }
            ColumnKind::Text => ReadingRule::DatesOrText,
            ColumnKind::Number if column.is_boolean && holds_unconverted_text => ReadingRule::Mixed,
            ColumnKind::Number => ReadingRule::Numbers,
            ColumnKind::OtherNumeric
                if column.is_date && !holds_unconverted_text && !has_numbers =>
            {
                ReadingRule::Dates
            }
            ColumnKind::OtherNumeric => ReadingRule::Mixed,
            ColumnKind::Any | ColumnKind::Blob if options.keeps_text => ReadingRule::Text,
            ColumnKind::Any if column.is_fts || holds_unconverted_text => ReadingRule::Mixed,
            ColumnKind::Any => ReadingRule::Any,
            ColumnKind::Blob => ReadingRule::Bytes,
        }
    }
}

#[derive(Clone, Debug)]
pub(super) enum FieldReading {
    Text,
    /// A plain number is a number, and all else is text.
    Mixed,
    Numbers(Decimal),
    Booleans,
    /// Parsed by the first of these formats that fits. Dates that SQLite can read stay unchanged.
    Dates(Vec<DateFormat>),
    Bytes,
}

/// The class of a field, which does not depend on the column's [`FieldReading`].
pub(super) enum FieldClass<'a> {
    /// NULL, a literal or a word of `--booleans`: its value is known already.
    Fixed(Value),
    /// Marked as text, so it is never parsed.
    Text,
    Empty,
    /// A placeholder such as `NA` or `-`. It is NULL, unless the column is read as text.
    Placeholder(&'a str),
    Unparsed(&'a str),
}

#[derive(Clone, Debug)]
pub(super) struct ColumnReader {
    pub column: Column,
    pub allowed: ReadingRule,
    pub reading: FieldReading,
    /// True when the user has given the column's type, and so has accepted its conversions.
    pub has_explicit_type: bool,
    pub booleans: Vec<Booleans>,
    /// True once a word of `--null` was seen unquoted in this column. Quoted, it is then text.
    pub has_bare_null: bool,
}

impl ColumnReader {
    pub(super) fn new(column: Column, options: &Options) -> ColumnReader {
        ColumnReader {
            allowed: ReadingRule::of(&column, options),
            reading: FieldReading::Text,
            has_explicit_type: options.type_of(&column.name).is_some(),
            booleans: booleans::given_for(&column, &options.booleans),
            has_bare_null: false,
            column,
        }
    }

    #[inline]
    pub(super) fn classify<'a>(&self, field: RawField<'a>, options: &Options) -> FieldClass<'a> {
        let word = field.unguarded(options).trim();
        let is_bare = field.notation == Notation::Bare;
        if options.means_null(word, &self.column.name) && (is_bare || !self.has_bare_null) {
            return FieldClass::Fixed(Value::Null);
        }
        if is_bare
            && !options.keeps_text
            && let Some(value) = field::literal(field.text)
        {
            return FieldClass::Fixed(value);
        }
        if let Some(boolean) = self.booleans.iter().find_map(|words| words.value_of(word)) {
            return FieldClass::Fixed(Value::Integer(boolean.into()));
        }

        if !is_bare && self.is_meant_as_text(word, field.notation, options) {
            FieldClass::Text
        } else if word.is_empty() {
            FieldClass::Empty
        } else if is_placeholder(word) {
            FieldClass::Placeholder(word)
        } else {
            FieldClass::Unparsed(word)
        }
    }

    /// True if a field's quotes mark it as text. An export must be able to put any text into any
    /// column. But quotes never decide a new column's type, because many programs quote numbers.
    fn is_meant_as_text(&self, word: &str, notation: Notation, options: &Options) -> bool {
        let says_nothing = matches!(notation, Notation::AlwaysQuoted | Notation::JsonValue);
        if says_nothing || self.has_explicit_type || options.has_date_format_for(&self.column.name)
        {
            return false;
        }

        let is_marked = notation == Notation::MarkedText;
        let column = &self.column;
        let fits_format =
            |text: &str| DateFormat::new(text, &options.zone).read(word, options).is_some();
        match self.allowed {
            ReadingRule::NewType => false,
            ReadingRule::Numbers => {
                let is_number =
                    numbers::parse_any_decimal(word).is_some() && word.contains(char::is_numeric);
                is_marked && !word.is_empty() && !is_number
            }
            ReadingRule::DatesOrText if column.spelling.date_format.is_some() => {
                let is_date = dates::detect(word, options).next().is_some()
                    || column.spelling.date_format.as_deref().is_some_and(fits_format);
                !(is_date || word.is_empty() || is_placeholder(word) && !is_marked)
            }
            _ if options.date_formats_for(&column.name).any(fits_format) => false,
            // JSON quotes all strings. So only non-ISO dates and missing values are converted.
            ReadingRule::Dates if notation == Notation::JsonString => {
                let is_other_date = !dates::begins_with_iso_date(word) && dates::is_date(word);
                !(is_other_date || is_placeholder(word) || word.is_empty())
            }
            ReadingRule::Dates => is_marked,
            ReadingRule::DatesOrText => is_marked || column.sample != FirstValue::Date,
            ReadingRule::Bytes => !word.is_empty() || notation == Notation::JsonString,
            ReadingRule::Any | ReadingRule::Text | ReadingRule::Mixed => true,
        }
    }

    #[inline]
    pub(super) fn read(&self, field: RawField<'_>, options: &Options) -> Value {
        let value = match self.classify(field, options) {
            FieldClass::Fixed(value) => Some(value),
            FieldClass::Text => None,
            FieldClass::Empty => self.read_empty(field, options),
            FieldClass::Placeholder(word) => {
                self.is_null(word, field.notation, options).then_some(Value::Null)
            }
            FieldClass::Unparsed(word) => {
                self.parse_value(RawField { text: word, ..field }, options)
            }
        };
        value.unwrap_or_else(|| field.unguarded(options).into())
    }

    fn needs_text(&self) -> bool {
        self.column.is_not_null && self.column.kind == ColumnKind::Text
    }

    /// Returns `None` for a text.
    fn read_empty(&self, field: RawField<'_>, options: &Options) -> Option<Value> {
        if options.keeps_text || self.needs_text() {
            return None;
        }
        let is_null = match (&self.reading, field.notation) {
            (FieldReading::Bytes, Notation::Bare) => true,
            (FieldReading::Bytes, _) => return Some(Value::Blob(Vec::new().into())),
            (FieldReading::Numbers(_) | FieldReading::Booleans | FieldReading::Dates(_), _) => true,
            // With escapes, only `\N` means NULL among texts.
            (_, Notation::Bare) => field.text.is_empty() && !options.escapes,
            // A file that quotes everything can write NULL only as `""`, unless it has a word for
            // it.
            (_, Notation::AlwaysQuoted) => {
                field.text.is_empty() && self.column.spelling.null.is_none()
            }
            _ => false,
        };
        is_null.then_some(Value::Null)
    }

    pub(super) fn is_null(&self, placeholder: &str, notation: Notation, options: &Options) -> bool {
        match self.reading {
            _ if self.needs_text() => false,
            FieldReading::Numbers(_)
            | FieldReading::Booleans
            | FieldReading::Dates(_)
            | FieldReading::Bytes => true,
            _ if self.has_explicit_type || options.as_sqlite3 || options.escapes => false,
            _ if notation != Notation::Bare => false,
            // In a file that quotes each text, an unquoted placeholder is no text.
            _ => {
                options.quotes_all
                    || is_null_marker(placeholder)
                    || self.column.spelling.null.as_deref() == Some(placeholder)
            }
        }
    }

    /// Returns `None` for a text.
    #[inline]
    fn parse_value(&self, field: RawField<'_>, options: &Options) -> Option<Value> {
        let word = field.text;
        let number = |decimal| Some(field.number(decimal)?.amount.into());
        let boolean = || Some(Value::Integer(booleans::parse_default(word, &self.column)?.into()));
        let converted = || number(Decimal::Point).filter(|_| self.column.coerces_to_number(word));
        match &self.reading {
            FieldReading::Text => None,
            FieldReading::Numbers(decimal) => number(*decimal).or_else(boolean),
            FieldReading::Booleans => boolean().or_else(|| number(Decimal::Point)),
            FieldReading::Bytes => field.bytes_or_number(),
            FieldReading::Dates(formats) => match ColumnReader::read_date(formats, word, options) {
                Some(moment) => Some(moment.to_string().into()),
                None if dates::is_sqlite_date(word) => Some(word.into()),
                None => converted(),
            },
            // A type such as JSON keeps `true` as it is.
            FieldReading::Mixed if self.column.kind == ColumnKind::OtherNumeric => converted(),
            FieldReading::Mixed if field.notation == Notation::JsonValue => {
                let exact = field.number(Decimal::Point).filter(|it| it.style != NumberStyle::Code);
                exact.map(|number| number.amount.into()).or_else(boolean)
            }
            FieldReading::Mixed => self.plain_number(word),
        }
    }

    /// Returns `None` if no format fits, or the date stays as it is.
    #[inline]
    pub(super) fn read_date(
        formats: &[DateFormat],
        word: &str,
        options: &Options,
    ) -> Option<ParsedDate> {
        // With `--date-format`, an ISO-looking date may mean something else, as in `%Y-%d-%m`.
        if options.date_format.is_empty() && dates::is_sqlite_date(word) {
            return None;
        }
        formats.iter().find_map(|form| form.read(word, options))
    }

    /// Parses a number only if no detail of its text is lost, such as a trailing zero.
    fn plain_number(&self, word: &str) -> Option<Value> {
        let number =
            numbers::parse(word, Decimal::Point).filter(|it| it.style == NumberStyle::Plain)?;
        let is_usual = match number.amount {
            // FTS matches a value by its text, so that must stay the same.
            Amount::Float(float) if self.column.is_fts => numbers::float_text(float) == word,
            // `1.10` may be a code. An export writes only `1.0`, and `1.1250` in TSV.
            Amount::Float(_) => {
                !number.fraction.ends_with('0') || matches!(number.fraction.len(), 1 | 4)
            }
            Amount::Integer(_) => word != "-0",
        };
        is_usual.then_some(number.amount.into())
    }

    /// True when a field is read as a text, whatever the column's other values are.
    pub(super) fn is_always_text(&self, field: RawField<'_>, options: &Options) -> bool {
        let word = match self.classify(field, options) {
            FieldClass::Text => return true,
            FieldClass::Unparsed(word) => word,
            FieldClass::Empty => return self.needs_text(),
            FieldClass::Fixed(_) | FieldClass::Placeholder(_) => return false,
        };
        let is_rewritten = || {
            if dates::is_sqlite_date(word) {
                return word != field.text;
            }
            let is_count = dates::may_be_serial_date(word) && self.column.is_named_date();
            is_count || dates::detect(word, options).next().is_some()
        };
        let is_number = || numbers::parse_any_decimal(word).is_some();
        match self.allowed {
            ReadingRule::Text => true,
            ReadingRule::DatesOrText if self.column.spelling.date_format.is_none() => {
                !is_rewritten()
            }
            ReadingRule::Dates | ReadingRule::DatesOrText => {
                dates::is_sqlite_date(word) && !is_rewritten()
            }
            ReadingRule::Mixed => !is_number(),
            ReadingRule::Any | ReadingRule::NewType => {
                !is_number()
                    && !is_rewritten()
                    && booleans::parse_default(word, &self.column).is_none()
            }
            ReadingRule::Numbers | ReadingRule::Bytes => false,
        }
    }
}
