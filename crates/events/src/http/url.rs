//! The options of a URL.

use percent_encoding::percent_decode_str;

use super::refusal::Refusal;
use crate::feed::Kind;

/// The part of a URL after `?`.
#[derive(Clone, Copy)]
pub(super) struct Options<'a>(pub(super) &'a str);

impl Options<'_> {
    /// Returns each value of an option that may be repeated.
    pub(super) fn all(self, name: &str) -> Result<Vec<String>, Refusal> {
        let pairs = form_urlencoded::parse(self.0.as_bytes());
        let values: Vec<String> =
            pairs.filter(|(key, _)| key == name).map(|(_, value)| value.into_owned()).collect();

        // The parser replaces bytes that are not UTF-8, so two different names could become one.
        let has_replacement = values.iter().any(|it| it.contains(char::REPLACEMENT_CHARACTER));
        if has_replacement && percent_decode_str(self.0).decode_utf8().is_err() {
            return Err(Refusal::bad("the URL is not UTF-8"));
        }
        Ok(values)
    }

    pub(super) fn one(self, name: &str) -> Result<Option<String>, Refusal> {
        let mut all = self.all(name)?;
        if all.len() > 1 {
            return Err(Refusal::bad(format!("the option {name} is given twice")));
        }
        Ok(all.pop())
    }

    pub(super) fn limit(self) -> Result<Option<usize>, Refusal> {
        match self.one("limit")?.map(|limit| limit.parse::<usize>()) {
            None => Ok(None),
            Some(Ok(limit @ 1..)) => Ok(Some(limit)),
            Some(_) => Err(Refusal::bad("the option limit must be a number above 0")),
        }
    }

    pub(super) fn kind(self) -> Result<Kind, Refusal> {
        Ok(self.one("kind")?.map_or(Ok(Kind::Log), |kind| kind.parse::<Kind>())?)
    }
}
