//! Chooses how to parse a column, among the [`FieldReading`]s that fit all its values.
//!
//! - If one fits, or all give the same values, that is stored.
//! - If several fit, the user's options, the column's earlier files and the file's other columns
//!   may choose. Otherwise the file is refused.
//! - If none fits, the column is text. But a declared type or a required date format refuses it.

use crate::process::shell_word;

use super::column::{Column, ColumnKind, FirstValue};
use super::field::Notation;
use super::plan::Options;
use super::reading::{ColumnReader, FieldReading, ReadingRule};
use super::remarks::{Example, FileFinding, Severity, excerpt};
use super::survey::{Candidate, ColumnSurvey};
use super::values::dates::{self, SPREADSHEET, TIME};
use super::values::numbers::Decimal;

const NA: &str = "NA";

struct ColumnChoice<'a> {
    survey: &'a ColumnSurvey,
    /// The separator of the fields. JSON counts as a file with commas.
    separator: u8,
    options: &'a Options,
    reader: ColumnReader,
    /// The conversions that the values undergo, for the summary.
    changes: Vec<String>,
    findings: &'a mut Vec<FileFinding>,
}

/// Chooses the reading and the type of each column. Adds the notes and the refusals to `findings`.
pub(super) fn choose(
    surveys: &[ColumnSurvey],
    separator: u8,
    options: &Options,
    findings: &mut Vec<FileFinding>,
) -> Vec<ColumnReader> {
    let mut proven = Vec::new();
    let mut is_from_r = false;
    for survey in surveys {
        let fitting = fitting(survey);
        // Files with semicolons usually have decimal commas. So `1.2` there may be the number of an
        // item, and does not prove that the file has decimal points.
        let is_weak =
            |it: &Candidate| separator == b';' && it.name() == "point" && !it.amounts.has_cents;
        if let [only] = fitting[..]
            && !is_weak(only)
        {
            proven.push(only.name());
        }
        let has_na = survey.placeholder == Some((NA.to_owned(), Notation::Bare));
        is_from_r |= has_na && (!fitting.is_empty() || options.quotes_all);
    }

    let mut readers = Vec::new();
    for survey in surveys {
        let mut reader = survey.reader.clone();
        // R also writes NA for missing text. But among uppercase codes, NA may be Namibia.
        if is_from_r && survey.has_non_uppercase && fitting(survey).is_empty() {
            reader.column.spelling.null = Some(NA.to_owned());
        }
        let mut choice =
            ColumnChoice { survey, separator, options, reader, changes: Vec::new(), findings };
        choice.make(&proven);
        readers.push(choice.finish());
    }
    readers
}

/// Returns the candidates that fit all values of a column.
fn fitting(survey: &ColumnSurvey) -> Vec<&Candidate> {
    let is_inferred = matches!(survey.reader.allowed, ReadingRule::NewType | ReadingRule::Any);
    // The strings of JSON are not read as numbers, unless the column also has JSON numbers.
    let are_texts = is_inferred && survey.has_only_strings == Some(true);
    let is_possible = |candidate: &&Candidate| match candidate.reading {
        FieldReading::Numbers(_) if is_inferred && survey.value_count > 0 => {
            !are_texts && !candidate.amounts.are_codes()
        }
        FieldReading::Dates(_) if survey.value_count == 0 => {
            let Column { is_date, sample, .. } = survey.reader.column;
            is_date || sample == FirstValue::Date
        }
        FieldReading::Dates(_) => true,
        _ => !are_texts,
    };
    survey.candidates.iter().filter(|it| it.misfit.is_none()).filter(is_possible).collect()
}

impl<'a> ColumnChoice<'a> {
    /// `proven` has the decimal marks and date formats that the file's unambiguous columns use.
    fn make(&mut self, proven: &[&str]) {
        self.check_serial_dates();
        let mut fitting = fitting(self.survey);
        if fitting.is_empty() {
            fitting.extend(self.refuse_misfit());
        }

        let usual = fitting.first().and_then(|it| self.implied_decimal(it));
        let mark = self.options.decimal.or(usual).or(self.reader.column.spelling.decimal);
        let known = Vec::from_iter(mark.map(Decimal::name));
        for names in [&known, proven] {
            let is_named = |it: &&Candidate| names.iter().any(|name| name.starts_with(it.name()));
            if fitting.iter().any(is_named) {
                fitting.retain(is_named);
            }
        }

        let Some(first) = fitting.first() else {
            let is_untyped = self.reader.allowed == ReadingRule::Any;
            self.reader.reading = if is_untyped { FieldReading::Mixed } else { FieldReading::Text };
            return self.set_type("TEXT");
        };
        self.reader.reading = first.reading.clone();
        if let (Some(unclear), 2..) = (&self.survey.ambiguous_value, fitting.len()) {
            self.refuse_ambiguous(&fitting, unclear);
        }
        match first.reading {
            _ if self.survey.value_count == 0 && self.survey.has_blob => self.set_type("BLOB"),
            _ if self.survey.value_count == 0 => {}
            FieldReading::Numbers(decimal) => {
                self.choose_numbers(first, decimal, fitting.len() == 1)
            }
            FieldReading::Dates(_) => self.choose_dates(first, fitting.len() == 1),
            FieldReading::Booleans => {
                self.changes.push("true and false as 1 and 0".into());
                self.set_type("BOOLEAN");
            }
            FieldReading::Mixed => self.check_digits(first),
            FieldReading::Bytes | FieldReading::Text => {}
        }
    }

    fn finish(mut self) -> ColumnReader {
        let ColumnSurvey { placeholder: null_marker, has_marked_text, .. } = self.survey;
        if let Some((null_marker, _)) =
            null_marker.as_ref().filter(|it| self.reader.is_null(&it.0, it.1, self.options))
        {
            self.changes.push(format!("{} as NULL", excerpt(null_marker)));
        }
        if *has_marked_text
            && matches!(self.reader.allowed, ReadingRule::Numbers | ReadingRule::Dates)
        {
            self.changes.push("values in quotes as text".into());
        }
        if !self.changes.is_empty() {
            let note = self.finding(self.changes.join(", "));
            self.findings.push(note);
        }
        self.reader
    }

    /// Returns the decimal point if a file with commas as separators implies it. There `1.250` is a
    /// fraction, and `1,250` in an integer column is an integer. The exception is a value such as
    /// `12.500` in an integer column, which is hardly a fraction.
    fn implied_decimal(&self, by_point: &Candidate) -> Option<Decimal> {
        let is_integer = self.reader.column.is_integer;
        let is_padded =
            self.survey.ambiguous_value.as_ref().is_some_and(|it| it.text.ends_with('0'));
        let is_usual = if by_point.amounts.with_comma.is_some() {
            is_integer
        } else {
            !(is_integer && is_padded && by_point.amounts.has_fraction)
        };
        (self.separator == b',' && is_usual).then_some(Decimal::Point)
    }

    fn choose_numbers(&mut self, candidate: &Candidate, decimal: Decimal, is_unambiguous: bool) {
        let amounts = &candidate.amounts;
        self.check_digits(candidate);
        if decimal == Decimal::Comma && is_unambiguous {
            self.changes.push("numbers with a decimal comma".into());
        } else if amounts.is_formatted && amounts.unit.is_none() {
            self.changes.push("formatted numbers".into());
        }

        // In a file with commas, `"1,5"` may also be a list of two numbers.
        let has_only_short_fractions = !amounts.has_cents && amounts.unit.is_none();
        let may_be_lists =
            self.separator == b',' && decimal == Decimal::Comma && has_only_short_fractions;
        let is_open = self.reader.column.is_type_pending && self.options.decimal.is_none();
        if let Some(example) = amounts.with_comma.as_ref().filter(|_| may_be_lists && is_open) {
            let advice =
                format!("use --decimal comma for numbers, or {}", self.option("--type", "TEXT"));
            self.refuse("decimal-comma", "a value may be a number or a list", example, &advice);
        }
        if self.reader.column.is_integer && amounts.has_fraction {
            self.changes.push("fractions among integers".into());
        }

        if let Some((unit, example)) = &amounts.unit {
            self.changes.push(format!("numbers without {}", excerpt(unit)));
            let recorded = self.reader.column.spelling.unit.get_or_insert_with(|| unit.clone());
            if recorded != unit {
                let cause =
                    format!("the table's values are in {recorded}, but the file's in {unit}");
                self.refuse(
                    "unit",
                    &cause,
                    example,
                    "import it into another table, or use --accept unit to mix them",
                );
            }
        }

        // The column's definition records an unusual decimal mark, for the next file.
        let has_marks = amounts.with_comma.is_some() || amounts.has_fraction;
        let is_unusual =
            self.separator != b',' || amounts.with_comma.is_some() || decimal == Decimal::Comma;
        if self.reader.column.is_type_pending
            && is_unambiguous
            && (has_marks || decimal == Decimal::Comma)
            && is_unusual
        {
            self.reader.column.spelling.decimal = Some(decimal);
        }
        self.set_type(amounts.sql_type());
    }

    fn choose_dates(&mut self, candidate: &Candidate, is_unambiguous: bool) {
        let form = candidate.name();
        if !form.is_empty() {
            let what = if form == TIME { "times" } else { "dates" };
            self.changes.push(format!("{what} of the form {form}"));
            if self.reader.column.is_type_pending && is_unambiguous {
                self.reader.column.spelling.date_format = Some(form.to_owned());
            }
        }
        if let Some(example) =
            candidate.ambiguous_year.as_ref().filter(|_| self.options.first_year.is_none())
        {
            let past = dates::this_year() - 99;
            let advice = format!(
                "use --first-year {past} if all dates are past, or name another earliest year"
            );
            self.refuse("century", "the century of a year is unclear", example, &advice);
        }
        self.set_type("TEXT");
    }

    /// Sets the column's type, unless it has one already.
    fn set_type(&mut self, declared: &str) {
        let column = &mut self.reader.column;
        if column.is_type_pending {
            *column = Column { spelling: column.spelling.clone(), ..column.with_type(declared) };
        }
    }

    /// Refuses numbers that may have lost digits, or would lose them now.
    fn check_digits(&mut self, candidate: &Candidate) {
        let amounts = &candidate.amounts;
        let column = &self.survey.reader.column;
        // Mixed decimals, as in `1.9` and `1.10`, suggest version numbers.
        let is_plain = self.separator == b',' && candidate.name() == "point";
        let is_uneven = amounts.has_one_decimal && !amounts.has_cents && amounts.unit.is_none();
        let may_be_labels =
            column.is_named_version() || column.is_type_pending && is_uneven && !is_plain;
        let large = amounts.large.as_ref().filter(|_| column.affinity() == "REAL");

        let declared = if column.is_integer {
            "INTEGER"
        } else if column.kind == ColumnKind::Any {
            "REAL"
        } else {
            column.affinity()
        };
        let mut advice = format!("{} to store numbers", self.option("--type", declared));
        if column.is_retypable || column.kind == ColumnKind::Any {
            advice = format!("{} to keep the spelling, or {advice}", self.option("--type", "TEXT"));
        }
        for (kind, cause, example) in [
            (
                "lost-digits",
                "a number would lose digits, and may be a code",
                amounts.code.as_ref().or(large),
            ),
            (
                "shortened",
                "a spreadsheet may have rounded a long number",
                amounts.rounded.as_ref().filter(|_| !amounts.has_fraction),
            ),
            (
                "same-number",
                "a value may be a version",
                amounts.version_like.as_ref().filter(|_| may_be_labels),
            ),
        ] {
            if let Some(example) = example.filter(|_| !self.reader.has_explicit_type) {
                self.refuse(kind, cause, example, &format!("use {advice}"));
            }
        }
    }

    fn check_serial_dates(&mut self) {
        let ColumnReader { column, allowed, has_explicit_type: is_given, .. } = &self.survey.reader;
        let may_be_new = matches!(allowed, ReadingRule::NewType | ReadingRule::DatesOrText);
        let is_for_dates =
            *allowed == ReadingRule::Dates || may_be_new && column.is_named_date() && !is_given;
        if let Some(example) = self
            .survey
            .serial_date
            .as_ref()
            .filter(|_| is_for_dates && !self.survey.requires_format)
        {
            let dates = self.option("--date-format", SPREADSHEET);
            let advice = format!("use {dates} for dates, or --accept day-count to keep them");
            self.refuse(
                "day-count",
                "the numbers may be a spreadsheet's count of days",
                example,
                &advice,
            );
        }
    }

    fn refuse_ambiguous(&mut self, fitting: &[&Candidate], example: &Example) {
        if matches!(self.reader.reading, FieldReading::Numbers(_)) {
            let advice = "use --decimal point for 1,234.5, or --decimal comma for 1.234,5";
            return self.refuse("thousands", "the decimal mark is unclear", example, advice);
        }
        let options: Vec<String> =
            fitting.iter().map(|it| self.option("--date-format", it.name())).collect();
        let advice = format!("use {}", options.join(" or "));
        self.refuse("date-order", "the order of day, month and year is unclear", example, &advice);
    }

    /// If no candidate fits and the column cannot be text, refuses it. Returns the closest fit.
    fn refuse_misfit(&mut self) -> Option<&'a Candidate> {
        let ColumnSurvey { reader, candidates, requires_format: is_format_required, .. } =
            self.survey;
        let column = &reader.column;
        let is_declared = matches!(
            reader.allowed,
            ReadingRule::Numbers | ReadingRule::Dates | ReadingRule::Bytes
        );
        if !is_declared && !is_format_required && column.spelling.date_format.is_none() {
            return None;
        }
        let best = candidates.iter().rev().max_by_key(|it| it.misfit.as_ref().map(|it| it.line))?;
        let example = best.misfit.as_ref()?;

        let mut other = format!(
            "{} if it means no value",
            self.option("--null-in", &shell_word(&example.text))
        );
        let (kind, cause) = match best.reading {
            FieldReading::Dates(_) if *is_format_required => {
                ("other-date", format!("a value is no date of the form {}", best.name()))
            }
            FieldReading::Dates(_) => ("other-date", "a value is no date of a known form".into()),
            FieldReading::Bytes => ("not-blob", "a value is not hexadecimal bytes".into()),
            _ if column.is_boolean => ("not-boolean", "a value is neither true nor false".into()),
            _ => {
                ("not-number", "a value is no number, or has another unit than those above".into())
            }
        };
        match kind {
            "other-date" => other += ", or another --date-format or --zone",
            "not-boolean" => other += ", or --booleans for other words",
            "not-blob" => other += ", or another --type",
            _ => {}
        }

        // The advice begins with the option that loses no data.
        let may_be_text =
            column.is_retypable || matches!(column.kind, ColumnKind::Any | ColumnKind::Blob);
        let keep = if may_be_text && !is_format_required && !reader.has_explicit_type {
            format!("{} to store the column as text", self.option("--type", "TEXT"))
        } else {
            format!("--accept {kind} to store it as it is")
        };
        self.refuse(kind, &cause, example, &format!("use {keep}, or {other}"));
        Some(best)
    }

    fn refuse(&mut self, kind: &'static str, cause: &str, example: &Example, advice: &str) {
        let finding = self.finding(format!("{cause} ({})", example.location()));
        let advice = advice.to_owned();
        self.findings.push(FileFinding { kind, severity: Severity::Refusal, advice, ..finding });
    }

    /// Returns a note about this column.
    fn finding(&self, what: String) -> FileFinding {
        let columns = vec![self.reader.column.name.clone()];
        FileFinding { columns, what, ..FileFinding::default() }
    }

    /// Returns an option for this column, as the user can copy it.
    fn option(&self, name: &str, value: &str) -> String {
        format!("{name} {}={value}", shell_word(&self.reader.column.name))
    }
}
