//! The words for true and false.
//!
//! *Invariant*: words other than `true` and `false` are converted only in a column that is BOOLEAN,
//! or that the user has named. `NO` may be a country, and `2` an amount.

use quire_base::sql::lexer::is_any;

use crate::data::files::column::Column;

const TRUE_WORDS: [&str; 5] = ["true", "yes", "y", "t", "on"];
const FALSE_WORDS: [&str; 5] = ["false", "no", "n", "f", "off"];

/// One value of `--booleans`.
#[derive(Clone, Debug, PartialEq)]
pub struct Booleans {
    pub(crate) column: Option<String>,
    yes: String,
    no: String,
}

impl Booleans {
    pub(crate) fn parse(text: &str) -> Result<Booleans, &'static str> {
        let (column, words) = match text.rsplit_once('=') {
            Some((column, words)) => (Some(column.to_owned()), words),
            None => (None, text),
        };
        match words.split_once('/') {
            Some((_, "")) => Err("an empty field is NULL, so it cannot be the word for false"),
            Some((yes, no)) if !yes.is_empty() && !yes.eq_ignore_ascii_case(no) => {
                Ok(Booleans { column, yes: yes.to_owned(), no: no.to_owned() })
            }
            _ => Err("write the word for true, a slash and the word for false, as in yes/no"),
        }
    }

    pub(crate) fn names(&self, column: &str) -> bool {
        self.column.as_ref().is_some_and(|name| name.eq_ignore_ascii_case(column))
    }

    pub(crate) fn is_for(&self, column: &Column) -> bool {
        if self.column.is_some() { self.names(&column.name) } else { column.is_boolean }
    }

    /// True when the two are for the same columns, and one word is true here and false there.
    pub(crate) fn contradicts(&self, other: &Booleans) -> bool {
        let is_for_same = match &self.column {
            Some(column) => other.names(column),
            None => other.column.is_none(),
        };
        is_for_same && other.value_of(&self.yes) == Some(false)
    }

    pub(crate) fn value_of(&self, text: &str) -> Option<bool> {
        // pandas writes 2.0 for 2 in a column with a missing value.
        let is = |word: &str| {
            word.eq_ignore_ascii_case(text)
                || number(word).is_some_and(|it| number(text) == Some(it))
        };
        [(&self.yes, true), (&self.no, false)].into_iter().find(|(word, _)| is(word)).map(|it| it.1)
    }
}

fn number(text: &str) -> Option<i64> {
    text.strip_suffix(".0").or(text.strip_suffix(",0")).unwrap_or(text).parse().ok()
}

/// Returns the `--booleans` for a column. Those that name it override the general ones.
pub(crate) fn given_for(column: &Column, all: &[Booleans]) -> Vec<Booleans> {
    let is_named = all.iter().any(|it| it.names(&column.name));
    let own = all.iter().filter(|it| it.is_for(column) && it.column.is_some() == is_named);
    own.cloned().collect()
}

/// True when `text` is 0 or 1, and the user's words are not numbers. With `--booleans 1/2`, a 0 may
/// mean "no answer", and must not be read as false.
pub(crate) fn is_plain_bit(text: &str, given: &[Booleans]) -> bool {
    let has_codes = given.iter().any(|it| number(&it.yes).or(number(&it.no)).is_some());
    !has_codes && matches!(number(text), Some(0 | 1))
}

/// Parses `true` and `false`, and in a BOOLEAN column also words such as `yes` and `off`.
#[inline]
pub(crate) fn parse_default(text: &str, column: &Column) -> Option<bool> {
    let count = if column.is_boolean { TRUE_WORDS.len() } else { 1 };
    let is_true = is_any(text, &TRUE_WORDS[..count]);
    (is_true || is_any(text, &FALSE_WORDS[..count])).then_some(is_true)
}
