//! Options of a URL that mean yes or no, such as `?replace`.
//!
//! *Invariant*: an unclear option is refused. It never counts as yes.

use axum::http::Uri;

use super::problem::Problem;

/// Reads the option `key`. A missing option means no, and one without a value means yes.
pub(super) fn read(uri: &Uri, key: &str) -> Result<bool, Problem> {
    let refuse = |why: &str| Problem::bad("BAD_REQUEST", format!("the option {key} {why}"));
    let pairs = uri.query().unwrap_or_default().split('&');
    let pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "true")));
    let mut found = None;
    for (_, value) in pairs.filter(|(name, _)| *name == key) {
        let is_on = match value.to_ascii_lowercase().as_str() {
            "" | "true" | "1" | "yes" | "on" => true,
            "false" | "0" | "no" | "off" => false,
            _ => return Err(refuse("must be true or false")),
        };
        if found.replace(is_on) == Some(!is_on) {
            return Err(refuse("is both true and false"));
        }
    }
    Ok(found.unwrap_or(false))
}
