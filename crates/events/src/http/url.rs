//! The path and the options of a URL.

use percent_encoding::percent_decode_str;

use super::refusal::Refusal;
use crate::feed::Kind;
use crate::limits::{self, NAME_BYTES_MAX};

/// Returns WHAT and the decoded NAME of the path `/db/DB/WHAT/NAME`.
pub(super) fn split_path(path: &str) -> Result<(&str, Option<String>), Refusal> {
    let mut parts = path.split('/').skip(3);
    let what = parts.next().unwrap_or_default();
    let Some(name) = parts.next().map(decode).transpose()? else { return Ok((what, None)) };
    limits::check_name("the name", &name, NAME_BYTES_MAX).map_err(Refusal::bad)?;
    Ok((what, Some(name)))
}

fn decode(text: &str) -> Result<String, Refusal> {
    let decoded = percent_decode_str(text).decode_utf8();
    decoded.map(String::from).map_err(|_| Refusal::bad("the URL is not UTF-8"))
}

/// The part of a URL after `?`.
#[derive(Clone, Copy)]
pub(super) struct Options<'a>(pub(super) &'a str);

impl Options<'_> {
    /// Returns each value of an option that may be repeated.
    pub(super) fn all(self, name: &str) -> Result<Vec<String>, Refusal> {
        let pairs = self.0.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        pairs.filter(|pair| pair.0 == name).map(|pair| decode(&pair.1.replace('+', " "))).collect()
    }

    pub(super) fn one(self, name: &str) -> Result<Option<String>, Refusal> {
        let mut all = self.all(name)?;
        if all.len() > 1 {
            return Err(Refusal::bad(format!("the option {name} is given twice")));
        }
        Ok(all.pop())
    }

    pub(super) fn kind(self) -> Result<Kind, Refusal> {
        Ok(self.one("kind")?.map_or(Ok(Kind::Log), |kind| kind.parse::<Kind>())?)
    }
}
