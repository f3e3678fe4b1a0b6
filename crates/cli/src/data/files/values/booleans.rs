//! The user's words for true and false.
//!
//! *Invariant*: they change only a column that is BOOLEAN, or that the user has named. `NO` may be a
//! country, and `2` an amount.

use quire_client::Value;

use crate::data::files::column::Column;
use crate::data::files::remarks::Remark;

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

    fn value_of(&self, text: &str) -> Option<bool> {
        // pandas writes 2.0 in a column that has a gap.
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

/// Reads one of the words, or an integer that could be mistaken for one. Returns `None` for all else.
#[inline]
pub(crate) fn read(
    text: &str,
    column: &Column,
    all: &[Booleans],
) -> Option<(Value, Option<Remark>)> {
    // The words for one column hide those for all.
    let is_named = all.iter().any(|it| it.names(&column.name));
    let own = || all.iter().filter(|it| it.is_for(column) && it.column.is_some() == is_named);
    own().next()?;
    if let Some(boolean) = own().find_map(|it| it.value_of(text)) {
        return Some((Value::Integer(boolean.into()), None));
    }

    // With `1/2`, a 0 that means "no answer" would pass for false.
    let other = number(text)?;
    let has_codes = own().any(|it| number(&it.yes).or(number(&it.no)).is_some());
    let is_doubtful = has_codes || !matches!(other, 0 | 1);
    is_doubtful.then_some((Value::Integer(other), Some(Remark::NotBoolean)))
}
