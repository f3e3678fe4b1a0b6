//! The blanks, quotes and backslashes of a CSV file. Only the whole file shows whether they are
//! data.

use super::records::CsvRecord;
use super::table::CsvFile;
use crate::data::files::dialects::has_only_escapes;
use crate::data::files::field;
use crate::data::files::remarks::{self, Example, FileFinding};

/// Statistics of the rows, collected in the first pass.
#[derive(Default)]
pub(super) struct CsvStyle {
    /// Number of fields that follow a separator, and of those that then begin with a blank.
    later_fields: u64,
    after_blank: u64,
    /// For each field: the number of values, of those in single quotes, and the first of the
    /// latter.
    single_quotes: Vec<(u64, u64, Option<Example>)>,
    /// `has_bare_quote` is true after a quote within an unquoted value. `quoted` is the first value
    /// in quotes.
    has_bare_quote: bool,
    quoted: Option<Example>,
    /// True after `\N` in any field but the first. `quire export` writes it only in the first.
    has_null: bool,
    /// `escape` is the first value with backslash escapes, and `empty` the first empty field.
    escape: Option<Example>,
    empty: Option<Example>,
    has_other_backslash: bool,
}

/// The blanks that only align the file, and are removed from the values.
#[derive(Clone, Copy)]
pub(super) struct Blanks {
    after_separators: bool,
    around_values: bool,
}

impl CsvStyle {
    pub(super) fn new(width: usize) -> CsvStyle {
        CsvStyle { single_quotes: vec![(0, 0, None); width], ..CsvStyle::default() }
    }

    #[inline]
    pub(super) fn add(&mut self, record: &CsvRecord) {
        let example = |text: &str| Example::new(record.line, text);
        let has_backslash = record.has_backslash();
        self.has_bare_quote |= record.has_bare_quote();
        for (at, (values, in_quotes, first)) in self.single_quotes.iter_mut().enumerate() {
            let (text, is_quoted) = record.field(at);
            if is_quoted {
                self.quoted.get_or_insert_with(|| example(text));
                continue;
            }
            if text.is_empty() {
                self.empty.get_or_insert_with(|| example(text));
                continue;
            }

            *values += 1;
            if field::has_single_quotes(text.trim_ascii()) {
                *in_quotes += 1;
                first.get_or_insert_with(|| example(text));
            }
            self.later_fields += u64::from(at > 0);
            self.after_blank += u64::from(at > 0 && text.starts_with(' '));

            if !has_backslash || !text.contains('\\') {
                continue;
            }
            if text == field::NULL {
                self.has_null |= at > 0;
            } else if has_only_escapes(text) {
                self.escape.get_or_insert_with(|| example(text));
            } else {
                self.has_other_backslash = true;
            }
        }
    }

    /// Returns the refusals. sqlite3's `.import` takes all these characters as they are.
    pub(super) fn findings(&self, file: &CsvFile) -> Vec<FileFinding> {
        let CsvFile { layout, options, .. } = file;
        let mut findings = Vec::new();
        if options.keeps_text || options.escapes {
            return findings;
        }

        let has_tabs = layout.separator == b'\t';
        let has_own_quote = options.quote.is_some() || options.no_quotes;
        let is_mostly_quoted = |(values, in_quotes, _): &&(u64, u64, _)| 2 * in_quotes > *values;
        let in_quotes =
            self.single_quotes.iter().find(is_mostly_quoted).and_then(|it| it.2.as_ref());
        // Many programs join values with tabs or `|` and never quote, so quotes may be data.
        let may_lack_quoting = (has_tabs || layout.separator == b'|') && self.has_bare_quote;
        // With `\N` for NULL, an empty field is the empty text.
        let empty = self.empty.as_ref().filter(|_| self.has_null && has_tabs);
        let may_have_escapes = !self.has_other_backslash && (self.has_null || has_tabs);

        for (remark, example) in [
            (remarks::QUOTES, in_quotes.filter(|_| !has_own_quote)),
            (
                remarks::LOST_QUOTES,
                self.quoted.as_ref().filter(|_| may_lack_quoting && !has_own_quote),
            ),
            (remarks::ESCAPES, self.escape.as_ref().or(empty).filter(|_| may_have_escapes)),
        ] {
            findings.extend(example.map(|example| FileFinding::at(remark, example)));
        }
        findings
    }

    pub(super) fn blanks(&self, file: &CsvFile) -> Blanks {
        let CsvFile { layout, options, first, .. } = file;
        let has_padded_name = |is_padded: fn(&str) -> bool| {
            layout.has_header && first.bare().any(|name| is_padded(name) && !name.trim().is_empty())
        };
        let follow_all = self.later_fields > 0 && self.after_blank == self.later_fields;
        let after_separators =
            follow_all && (!options.as_sqlite3 || has_padded_name(|it| it.starts_with(' ')));

        // A table with aligned columns also has blanks before its separators.
        let is_padded_at_end =
            |at: usize| matches!(first.field(at), (name, false) if name.ends_with(' '));
        let pads_all =
            layout.has_header && first.width() > 1 && (0..first.width() - 1).all(is_padded_at_end);
        let is_aligned = pads_all || after_separators && has_padded_name(|it| it.ends_with(' '));
        Blanks { after_separators, around_values: options.trim || is_aligned }
    }
}

impl Blanks {
    #[inline]
    pub(super) fn trim(self, text: &str, field: usize) -> &str {
        if self.around_values {
            text.trim()
        } else if self.after_separators && field > 0 {
            text.trim_start_matches(' ')
        } else {
            text
        }
    }

    pub(super) fn description(self) -> Option<String> {
        let location = if self.around_values { "around values" } else { "after separators" };
        (self.around_values || self.after_separators).then(|| format!("blanks {location} removed"))
    }
}
