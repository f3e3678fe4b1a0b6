//! Finds the type and the decimal mark of a CSV column.
//!
//! *Invariant*: both follow from all values of the file, not from a sample.

use anyhow::{Result, ensure};

use quire_client::Value;

use crate::data::files::field;
use crate::data::files::plan::Options;
use crate::data::files::remarks::excerpt;
use crate::data::files::values::doubts::Digits;
use crate::data::files::values::spelling::{self, Amount, Decimal, Number, Plain};

/// What the first pass has seen in one column.
#[derive(Clone, Default)]
pub(crate) struct Seen {
    /// The name by which options mean the column.
    name: String,
    /// Number of values other than NULL.
    pub values: u64,
    blobs: u64,
    /// Number of `true` and `false`.
    truth_words: u64,
    /// Number of values that have kept quotes around them.
    in_quotes: u64,
    /// True after one of the user's words for NULL, without and with quotes.
    pub has_bare_null: bool,
    pub has_quoted_null: bool,
    pub digits: Digits,
    pub like_numbers: u64,
    codes: u64,
    /// The values as they read with the user's decimal mark, and with a comma.
    pub plain: Fit,
    pub comma: Fit,
    /// True after a number that only this mark explains.
    pub has_comma: bool,
    has_point: bool,
    /// The first number that both marks explain, with its line.
    doubtful: Option<(u64, String)>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Fit {
    pub has_float: bool,
    has_large: bool,
    /// Number of values that must stay text.
    pub others: u64,
}

impl Fit {
    fn add(&mut self, number: Option<Number>) {
        match number.filter(|number| !number.may_be_code).map(|number| number.amount) {
            Some(it @ Amount::Integer(_)) => self.has_large |= it.is_large(),
            Some(Amount::Float(_)) => self.has_float = true,
            None => self.others += 1,
        }
    }
}

/// What the first pass must find out.
#[derive(Clone, Copy)]
pub(crate) struct Finds {
    pub types: bool,
    pub decimal_comma: bool,
}

impl Seen {
    pub(crate) fn new(name: &str) -> Seen {
        Seen { name: name.to_owned(), ..Seen::default() }
    }

    #[inline]
    pub(crate) fn add(
        &mut self,
        (text, is_quoted): (&str, bool),
        line: u64,
        finds: Finds,
        options: &Options,
    ) {
        let text = text.trim();
        let literal = field::literal(text).filter(|_| !is_quoted);
        if text.is_empty() || literal == Some(Value::Null) {
            return;
        }
        if options.means_null(text, &self.name) {
            self.has_bare_null |= !is_quoted;
            self.has_quoted_null |= is_quoted;
            return;
        }

        self.values += 1;
        self.in_quotes += u64::from(!is_quoted && field::has_quotes(text));
        let digits = Plain::of(text);
        if let Some(digits) = &digits {
            self.digits.add(text, digits, line);
        }
        if !finds.types && !finds.decimal_comma {
            return;
        }

        // Most numbers have one reading, and show their type without being parsed.
        let has_fixed_point = options.decimal.is_none() && !finds.decimal_comma;
        if let Some(digits) = digits.filter(Plain::loses_no_digits)
            && (digits.fraction.is_empty() || digits.has_point && has_fixed_point)
            && !text.starts_with('+')
        {
            self.like_numbers += 1;
            self.plain.has_float |= digits.has_point;
            self.comma.has_float |= digits.has_point;
            return;
        }

        let plain = spelling::number(text, options.decimal);
        self.truth_words += u64::from(field::truth_word(text).is_some());
        self.blobs += u64::from(matches!(literal, Some(Value::Blob(_))));
        self.like_numbers += u64::from(plain.is_some() || spelling::is_like_number(text));
        // Longer texts are prose, and not worth the time.
        self.codes += u64::from(text.len() <= 32 && spelling::is_code(text));
        self.plain.add(plain);
        if !finds.decimal_comma || !text.contains(|c: char| !c.is_ascii_alphanumeric() && c != '-')
        {
            return self.comma.add(plain);
        }
        let comma = spelling::number(text, Some(Decimal::Comma));
        self.comma.add(comma);
        match (plain.or_else(|| spelling::number(text, Some(Decimal::Point))), comma) {
            (Some(point), Some(comma)) if plain.is_none() || point.amount != comma.amount => {
                self.doubtful.get_or_insert_with(|| (line, excerpt(text)));
            }
            (Some(_), None) => self.has_point = true,
            (None, Some(_)) => self.has_comma |= text.contains(','),
            _ => {}
        }
    }

    /// Returns the comma if this column shows that it is the decimal mark, or else if `all` do.
    pub(crate) fn decimal<'a>(
        &self,
        all: impl Iterator<Item = &'a Seen>,
        separator: u8,
    ) -> Result<Option<Decimal>> {
        let mut marks = (self.has_comma, self.has_point);
        if let ((false, false), Some((line, text))) = (marks, &self.doubtful) {
            marks = all.fold(marks, |marks, it| (marks.0 | it.has_comma, marks.1 | it.has_point));
            // Semicolons are usual where commas are decimal marks.
            ensure!(
                if separator == b';' { marks.0 != marks.1 } else { !marks.0 },
                "the decimal mark of {text} in line {line} is unclear: use --decimal comma or \
                 --decimal point"
            );
        }
        Ok((marks == (true, false)).then_some(Decimal::Comma))
    }

    pub(super) fn has_only_truth_words(&self) -> bool {
        self.truth_words == self.values
    }

    /// True when codes are too many to be slips among amounts.
    pub(crate) fn has_codes(&self) -> bool {
        10 * self.codes >= self.values
    }

    pub(super) fn is_mostly_in_quotes(&self) -> bool {
        2 * self.in_quotes >= self.values
    }

    pub(crate) fn declared(&self, fit: Fit) -> &'static str {
        match fit {
            _ if self.values == 0 => "TEXT",
            _ if self.blobs == self.values => "BLOB",
            Fit { others: 1.., .. } => "TEXT",
            Fit { has_float: false, .. } => "INTEGER",
            Fit { has_large: false, .. } => "REAL",
            _ => "NUMERIC",
        }
    }
}
