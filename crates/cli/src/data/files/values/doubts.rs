//! Doubts about values that only their whole column shows, for CSV and for the texts of JSON.
//!
//! The first pass collects [`Digits`]. They decide what a [`Watch`] looks for in the second pass,
//! so a column without doubts costs little.

use std::collections::HashMap;

use anyhow::{Result, bail};

use quire_client::Value;

use super::dates;
use super::spelling::{self, Amount, Decimal, Plain};
use crate::data::files::column::{Column, Kind};
use crate::data::files::plan::Options;
use crate::data::files::remarks::{Remark, Remarks, excerpt};

/// Most numbers that are remembered to find two spellings of one, in all columns together.
const NUMBERS_MAX: usize = 1 << 20;

/// Most shapes of dates that are remembered for a column.
const SHAPES_MAX: usize = 8;

/// The ends of names of columns in which `9.30` is seldom an amount.
const LABEL_WORDS: [&str; 6] = ["code", "time", "chapter", "section", "release", "number"];

/// A value of the file, with its line.
type Example = (u64, String);

/// How the numbers of a column are written.
#[derive(Clone, Default)]
pub(crate) struct Digits {
    has_whole: bool,
    pub has_negative: bool,
    /// True after a point that cannot group thousands, as in `1.5` or `0.125`.
    pub has_decimal_point: bool,
    /// True after a point that can, as in `12.500`.
    has_group: bool,
    has_group_with_zero: bool,
    /// The first such number that is neither an integer nor the usual spelling of a float.
    group_as_fraction: Option<Example>,
    /// A bit for each length of a fraction.
    fraction_lengths: u32,
    has_padded_fraction: bool,
    /// True after a fraction such as that of `2.50` or `0.99`, which is no month and no version.
    has_amount: bool,
}

impl Digits {
    #[inline]
    pub(crate) fn add(&mut self, text: &str, plain: &Plain<'_>, line: u64) {
        self.has_negative |= text.starts_with('-');
        if plain.fraction.is_empty() {
            self.has_whole = true;
            return;
        }

        self.fraction_lengths |= 1 << plain.fraction.len().min(31);
        self.has_padded_fraction |= plain.is_padded();
        self.has_amount = self.has_amount || !plain.may_be_label();
        if plain.may_group_by_point() {
            self.has_group = true;
            self.has_group_with_zero |= text.ends_with('0');
            if plain.fraction != b"000" && text.ends_with('0') {
                self.group_as_fraction.get_or_insert_with(|| (line, excerpt(text)));
            }
        } else {
            self.has_decimal_point |= plain.has_point;
        }
    }

    /// Returns true if the points of this column may group thousands. Fails for `12.500` in a
    /// column for integers. `1.125` may be a float that SQLite has stored there.
    pub(crate) fn may_be_thousands(&self, column: &Column, hints: PointHints) -> Result<bool> {
        if !self.has_group || self.has_decimal_point || !column.takes_numbers() {
            return Ok(false);
        }
        if column.is_integer
            && let Some((line, text)) = &self.group_as_fraction
        {
            bail!(
                "{text} in line {line} would be a fraction in the INTEGER column {}: use --decimal \
                 comma if the point groups thousands, and else --decimal point",
                column.name
            );
        }

        // No program writes both 850 and 12.500 for numbers with a decimal point.
        let is_mixed = self.has_whole && self.has_group_with_zero;
        if is_mixed || column.is_integer || !hints.is_usual {
            return Ok(true);
        }
        let is_like_floats = !self.has_whole && !self.has_group_with_zero;
        Ok(!(hints.is_in_other_column || hints.is_declared && is_like_floats))
    }
}

/// What speaks for a decimal point, apart from the values of the column.
#[derive(Clone, Copy)]
pub(crate) struct PointHints {
    /// True for JSON, and for CSV with commas between its fields.
    pub is_usual: bool,
    pub is_in_other_column: bool,
    /// True when the user has given the column a type for numbers.
    pub is_declared: bool,
}

/// Follows one column through the second pass.
#[derive(Clone)]
pub(crate) struct Watch {
    at: usize,
    decimal: Option<Decimal>,
    /// The remark for each number with a point or a comma.
    pub mark: Option<Remark>,
    /// A plus among negative numbers is a sign. Otherwise it may begin a telephone number.
    doubts_plus: bool,
    /// The remark for each number that loses a zero at the end of its fraction.
    last_zero: Option<Remark>,
    /// True when blanks between digits may be those of a telephone number.
    doubts_blanks: bool,
    /// The length of the fraction of each number so far, if two spellings are possible.
    spellings: Option<HashMap<u64, usize>>,
    spellings_max: usize,
    dates: Option<Dates>,
}

impl Watch {
    pub(crate) fn new(
        columns: &[Column],
        at: usize,
        digits: &Digits,
        decimal: Option<Decimal>,
        is_guessed: bool,
        options: &Options,
    ) -> Watch {
        let column = &columns[at];
        let is_padded = column.takes_numbers() && digits.has_padded_fraction;
        let has_spellings = is_padded && digits.fraction_lengths.count_ones() > 1;
        let has_dates = !options.date_format.is_empty();

        // A type that the user has chosen says that the values are amounts.
        let name = column.name.to_ascii_lowercase();
        let is_named_label = LABEL_WORDS.iter().any(|word| name.ends_with(word));
        let lacks_type = is_guessed || column.kind == Kind::Any;
        let may_be_labels = lacks_type && (is_named_label || !digits.has_amount);
        let last_zero = if !is_padded {
            None
        } else if may_be_labels || name.contains("version") {
            Some(Remark::SameNumber)
        } else {
            lacks_type.then_some(Remark::LastZero)
        };
        Watch {
            at,
            decimal,
            mark: None,
            doubts_plus: column.kind == Kind::Number && !digits.has_negative,
            last_zero,
            doubts_blanks: is_guessed && column.is_integer && decimal.is_some(),
            spellings: has_spellings.then(HashMap::new),
            spellings_max: NUMBERS_MAX / columns.len(),
            dates: has_dates.then(|| Dates::new(column, options)),
        }
    }

    /// Records the remark of a value, and adds those that follow from its column. `text` is the
    /// value as it stands in the file.
    #[inline]
    pub(crate) fn see(
        &mut self,
        line: u64,
        text: &str,
        (value, remark): (&Value, Option<Remark>),
        remarks: &mut Remarks,
    ) -> Result<()> {
        self.see_date(line, text, (value, remark), remarks)?;

        let has_plus = self.doubts_plus && remark.is_none() && text.starts_with('+');
        let loses_zero = self.last_zero.is_some()
            && text.trim_end().ends_with('0')
            && !matches!(value, Value::Text(_));
        let is_watched = self.mark.is_some() || self.doubts_blanks || self.spellings.is_some();
        if (has_plus || loses_zero || is_watched) && *value != Value::Null {
            self.see_number(line, text.trim(), has_plus, remarks);
        }
        Ok(())
    }

    /// Like [`Self::see`], for a value that has only one reading as a number.
    #[inline]
    pub(crate) fn see_date(
        &mut self,
        line: u64,
        text: &str,
        (value, mut remark): (&Value, Option<Remark>),
        remarks: &mut Remarks,
    ) -> Result<()> {
        if let Some(dates) = &mut self.dates
            && *value != Value::Null
        {
            let text = text.trim();
            remark = dates.see(line, text, remark)?;
            if remark.is_some_and(Remark::is_of_date) && dates.may_be_code(text) {
                remarks.add(Remark::CodeAsDate, Some(self.at), line, text);
            }
            let is_settled = remark.is_some_and(|it| it.is_of_date() || it == Remark::OtherDate);
            if !is_settled && !text.is_empty() && !spelling::is_iso_date(text) {
                remarks.add(Remark::NoDate, Some(self.at), line, text);
            }
        }
        if let Some(remark) = remark {
            remarks.add(remark, Some(self.at), line, text);
        }
        Ok(())
    }

    fn see_number(&mut self, line: u64, text: &str, has_plus: bool, remarks: &mut Remarks) {
        let Some(number) = spelling::number(text, self.decimal) else { return };
        // WHOIS writes a telephone number as `+1.4155551230`.
        let has_long_fraction = || Plain::of(text).is_some_and(|it| it.fraction.len() > 6);
        if has_plus && (number.may_be_code || has_long_fraction()) {
            remarks.add(Remark::Code, Some(self.at), line, text);
        }
        let has_marks = text.contains(|c: char| !c.is_ascii_alphanumeric() && !"+-".contains(c));
        let has_blanks = self.doubts_blanks && text.contains(char::is_whitespace);
        let doubt = self.mark.filter(|_| has_marks).or(has_blanks.then_some(Remark::Code));
        if let Some(remark) = doubt {
            remarks.add(remark, Some(self.at), line, &format!("{text} as {}", number.amount));
        }

        let (Amount::Float(float), Some(plain)) = (number.amount, Plain::of(text)) else { return };
        let mut has_twin = false;
        if let Some(spellings) = self.spellings.as_mut().filter(|_| float.fract() != 0.0) {
            match spellings.get(&float.to_bits()) {
                Some(length) => has_twin |= *length != plain.fraction.len(),
                None if spellings.len() < self.spellings_max => {
                    spellings.insert(float.to_bits(), plain.fraction.len());
                }
                None => {}
            }
        }
        if has_twin {
            remarks.add(Remark::SameNumber, Some(self.at), line, text);
        } else if let Some(remark) = self.last_zero.filter(|_| plain.is_padded()) {
            remarks.add(remark, Some(self.at), line, text);
        }
    }
}

/// Notices a form that has swapped day and month: it fits some dates of a column, and would fit
/// others in another order.
#[derive(Clone)]
struct Dates {
    column: String,
    /// True when the user has said that this column has dates.
    is_named: bool,
    /// True when the column's type or name suggests dates.
    is_likely: bool,
    is_named_code: bool,
    forms: Vec<String>,
    accepts_misfits: bool,
    /// The first date of each shape that a form fits, and that none fits.
    fitting: HashMap<String, Example>,
    misfits: HashMap<String, Example>,
}

impl Dates {
    fn new(column: &Column, options: &Options) -> Dates {
        let name = column.name.to_ascii_lowercase();
        Dates {
            column: column.name.clone(),
            is_named: options.names_dates(&column.name),
            is_likely: column.is_date,
            is_named_code: ["code", "number", "version"].iter().any(|end| name.ends_with(end)),
            forms: dates::forms(column, options).map(str::to_owned).collect(),
            accepts_misfits: options.accept.contains(&Remark::OtherDate),
            fitting: HashMap::new(),
            misfits: HashMap::new(),
        }
    }

    /// True for `1.2.10`, and for `20-11-45` in `sort_code`, unless the column is known to have dates.
    fn may_be_code(&self, text: &str) -> bool {
        let is_small_number =
            |part: &str| matches!(part.as_bytes(), [b'1'..=b'9'] | [b'1'..=b'9', b'0'..=b'9']);
        let has_short_part = text.split('.').any(|part| part.len() == 1);
        let is_version = has_short_part && text.split('.').all(is_small_number);
        !self.is_named && !self.is_likely && (is_version || self.is_named_code)
    }

    /// Returns the remark for the value.
    fn see(&mut self, line: u64, text: &str, remark: Option<Remark>) -> Result<Option<Remark>> {
        let has_parts = || self.forms.iter().any(|form| dates::has_parts(text, form));
        let is_unread = !remark.is_some_and(Remark::is_of_date)
            && !text.is_empty()
            && (!spelling::is_iso_date(text) || has_parts())
            && (self.is_named || has_parts());
        let (examples, remark) = match remark {
            Some(kind) if kind.is_of_date() => (&mut self.fitting, remark),
            Some(Remark::NullWord) => return Ok(remark),
            Some(Remark::OtherDate) => (&mut self.misfits, remark),
            _ if is_unread => (&mut self.misfits, Some(Remark::OtherDate)),
            _ => return Ok(remark),
        };
        if examples.len() == SHAPES_MAX || !text.contains(|c: char| c.is_ascii_digit()) {
            return Ok(remark);
        }

        // A value such as 00/00/0000 says nothing against the form.
        let is_swapped = || self.forms.iter().any(|form| dates::fits_in_other_order(text, form));
        if remark == Some(Remark::OtherDate) && !is_swapped() {
            return Ok(remark);
        }

        let shape: String = text.chars().filter(|c| !c.is_alphanumeric()).take(16).collect();
        examples.entry(shape.clone()).or_insert_with(|| (line, excerpt(text)));
        if let (Some(fitting), Some(misfit)) = (self.fitting.get(&shape), self.misfits.get(&shape))
            && !self.accepts_misfits
        {
            bail!(
                "in the column {}, --date-format fits {} in line {}, but not {} in line {}: name a \
                 form that fits both, or use --accept other-date if only the latter is wrong",
                self.column,
                fitting.1,
                fitting.0,
                misfit.1,
                misfit.0
            );
        }
        Ok(remark)
    }
}
