//! Statistics of a column's numbers: are they amounts or codes (ids), and which type holds them?

use super::remarks::Example;
use super::values::numbers::{self, Amount, NumberStyle, ParsedNumber};

/// A number with a `+` or spaces, and with this many digits, may be a telephone number.
const PHONE_DIGITS_MIN: usize = 7;

#[derive(Default)]
pub(super) struct Amounts {
    count: u64,
    /// The unit, and the first value that has it.
    pub unit: Option<(String, Example)>,
    /// True after a number without a unit, apart from 0.
    lacks_unit: bool,
    has_float: bool,
    pub has_fraction: bool,
    /// True after a fraction such as that of `2.50`, which is too large for the day or month of a
    /// date, and hardly a version.
    pub has_cents: bool,
    pub has_one_decimal: bool,
    has_minus: bool,
    /// The first value with a comma.
    pub with_comma: Option<Example>,
    pub is_formatted: bool,
    has_plus_or_exponent: bool,
    /// Number of phone-like values, such as `(212)` or `555 123 456`, of length `phone_length`.
    like_phones: u64,
    phone_length: usize,
    /// `code` is the first value that would lose digits in any numeric column, `large` the first
    /// that would in a REAL one, and `rounded` the first that a spreadsheet may have rounded.
    pub code: Option<Example>,
    pub large: Option<Example>,
    pub rounded: Option<Example>,
    /// The first value whose fraction is `.10`, `.20` or `.30`. It may be a version, not an amount.
    pub version_like: Option<Example>,
}

impl Amounts {
    /// Returns false if the number has another unit than those before it.
    #[inline]
    pub(super) fn add(&mut self, number: ParsedNumber<'_>, word: &str, line: u64) -> bool {
        let example = || Example::new(line, word);
        let value = number.amount.to_float();
        self.count += 1;
        self.has_minus |= value < 0.0 && number.style != NumberStyle::Ambiguous;
        if number.style != NumberStyle::Plain {
            self.add_style(number.style, word, line);
        }
        if self.with_comma.is_none() && word.contains(',') {
            self.with_comma = Some(example());
        }
        if number.amount.is_large() {
            self.large.get_or_insert_with(example);
        }

        if matches!(number.amount, Amount::Float(_)) {
            let decimals = number.fraction.len();
            self.has_float = true;
            self.has_fraction |= value.fract() != 0.0;
            self.has_one_decimal |= decimals == 1;
            self.has_cents |= decimals > 2 || decimals == 2 && number.fraction > "31";
            if matches!(number.fraction, "10" | "20" | "30") {
                self.version_like.get_or_insert_with(example);
            }
            if value.abs() >= 1e11 && numbers::may_be_rounded(word) {
                self.rounded.get_or_insert_with(example);
            }
        }

        if number.unit.is_empty() {
            self.lacks_unit |= value != 0.0;
        } else if self.unit.is_none() {
            self.unit = Some((number.unit.to_owned(), example()));
        }
        // A sheet may have its currency only in some rows. But beside `5%`, 0.07 may be 7%.
        self.unit.as_ref().is_none_or(|(unit, _)| {
            (number.unit.is_empty() || number.unit == unit) && !(self.lacks_unit && unit == "%")
        })
    }

    fn add_style(&mut self, style: NumberStyle, word: &str, line: u64) {
        self.is_formatted = true;
        let is_long = word.len() > PHONE_DIGITS_MIN;
        if style == NumberStyle::Code
            || style == NumberStyle::Ambiguous && word.starts_with('+') && is_long
        {
            self.code.get_or_insert_with(|| Example::new(line, word));
        } else if style == NumberStyle::Ambiguous && !word.starts_with('(') {
            self.has_plus_or_exponent = true;
        } else if style == NumberStyle::Ambiguous || style == NumberStyle::Spaced && is_long {
            self.phone_length = if self.like_phones == 0 { word.len() } else { self.phone_length };
            self.like_phones += u64::from(word.len() == self.phone_length);
        }
    }

    pub(super) fn are_codes(&self) -> bool {
        let shows_amounts = self.has_fraction || self.has_minus || self.unit.is_some();
        let may_be_codes = self.has_plus_or_exponent || self.like_phones == self.count;
        self.code.is_some() || may_be_codes && !shows_amounts
    }

    /// Returns the SQL type that holds all the numbers.
    pub(super) fn sql_type(&self) -> &'static str {
        match (self.has_float, &self.large) {
            (false, _) => "INTEGER",
            (true, None) => "REAL",
            (true, Some(_)) => "NUMERIC",
        }
    }
}
