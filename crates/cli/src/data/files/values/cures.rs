//! Finds the options that would read the values which stayed text among numbers or dates.
//!
//! *Invariant*: a proposed form or decimal mark reads each such value that has a digit.

use quire_base::sql::lexer::is_any;

use crate::process::shell_word;

use super::spelling::{self, Decimal};
use super::{date_forms, dates};
use crate::data::files::remarks::{Remark, for_columns, listed};

/// More words than these, or longer ones, are not taken for the names of missing values.
const WORDS_MAX: usize = 4;
const WORD_BYTES_MAX: usize = 24;

const TRUTH_WORDS: [[&str; 2]; 5] =
    [["yes", "no"], ["y", "n"], ["true", "false"], ["t", "f"], ["on", "off"]];

/// What would read the values of one remark in one column.
#[derive(Debug, Default)]
pub(crate) struct Cures {
    /// The different values without a digit, up to one more than [`WORDS_MAX`].
    words: Vec<String>,
    /// The forms and the marks that read all other values. `None` before the first of them.
    forms: Option<Vec<String>>,
    marks: Option<Vec<Option<Decimal>>>,
}

impl Cures {
    pub(crate) fn add(&mut self, remark: Remark, text: &str) {
        let is_date = match remark {
            Remark::OtherDate | Remark::NoDate => true,
            Remark::NotNumber | Remark::NotBoolean | Remark::MadeText => false,
            _ => return,
        };
        let text = text.trim();
        let is_word = (1..=WORD_BYTES_MAX).contains(&text.len())
            && !text.contains(|c: char| c.is_ascii_digit() || c.is_control() || "[{".contains(c));

        if is_word {
            self.add_word(text);
        } else if is_date {
            let forms = self.forms.get_or_insert_with(|| date_forms::fitting(text));
            forms.retain(|form| dates::fits(text, form));
        } else {
            let all = || vec![None, Some(Decimal::Point), Some(Decimal::Comma)];
            let marks = self.marks.get_or_insert_with(all);
            marks.retain(|mark| spelling::number(text, *mark).is_some());
        }
    }

    fn add_word(&mut self, word: &str) {
        if self.words.len() <= WORDS_MAX && !self.words.iter().any(|known| known == word) {
            self.words.push(word.to_owned());
        }
    }

    /// Adds more values of the same column of dates.
    pub(crate) fn add_dates(&mut self, other: &Cures) {
        for word in &other.words {
            self.add_word(word);
        }
        if let Some(fitting) = &other.forms {
            self.forms.get_or_insert_with(|| fitting.clone()).retain(|form| fitting.contains(form));
        }
    }

    /// Returns the empty text for a remark that is not about such values.
    pub(crate) fn advice(&self, remark: Remark, columns: &[&str]) -> String {
        if remark == Remark::NotBoolean {
            return self.advice_for_booleans(columns).unwrap_or_default();
        }
        let mut parts = Vec::new();
        parts.extend(self.forms.as_ref().map(|forms| date_forms::advice(columns, forms)));
        parts.extend(self.marks.as_ref().map(|marks| advice_for_numbers(columns, marks)));
        if !self.words.is_empty() {
            parts.push(self.advice_for_words(remark, columns));
        }
        parts.join(", and ")
    }

    fn advice_for_booleans(&self, columns: &[&str]) -> Option<String> {
        if !(1..=WORDS_MAX).contains(&self.words.len()) {
            return None;
        }
        let has_all = |pair: &[&str; 2]| self.words.iter().all(|word| is_any(word, pair));
        let pair = TRUTH_WORDS.into_iter().find(has_all)?;
        Some(format!("{} stores 1 and 0", for_columns("--booleans", columns, &pair.join("/"))))
    }

    fn advice_for_words(&self, remark: Remark, columns: &[&str]) -> String {
        if self.words.len() > WORDS_MAX {
            return format!("correct the words of {} in the file", listed(columns));
        }
        if remark == Remark::NotNumber
            && let Some(advice) = self.advice_for_booleans(columns)
        {
            return format!("{advice} among integers");
        }
        let option = |word: &String| for_columns("--null-in", columns, &shell_word(word));
        let options: Vec<String> = self.words.iter().map(option).collect();
        format!("use {} if that means a missing value", options.join(" "))
    }
}

fn advice_for_numbers(columns: &[&str], marks: &[Option<Decimal>]) -> String {
    let names = listed(columns);
    let option = match marks {
        [] => {
            return format!(
                "no option reads all of {names}, so write plain numbers such as 1234.5 in the file"
            );
        }
        [None, ..] => {
            let options = for_columns("--type", columns, "NUMERIC");
            return format!("{options} stores them as numbers");
        }
        [Some(Decimal::Point)] => "--decimal point",
        [Some(Decimal::Comma)] => "--decimal comma",
        _ => "--decimal point (for 1,234.5) or --decimal comma (for 1.234,5)",
    };
    format!("{option} reads the numbers of {names}")
}
