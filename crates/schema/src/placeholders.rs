//! Finds and fills the placeholders `${NAME}`, which Flyway has in each file and goose between
//! `ENVSUB ON` and `ENVSUB OFF`. Only `quire migrate` has values for them.
//!
//! *Invariant*: only a placeholder that the user has given a value is replaced, and only once.

use std::collections::BTreeMap;

use quire_client::sql::{self, lexer};

/// A longer text between the braces is not a name.
const NAME_BYTES_MAX: usize = 128;

pub(crate) struct Placeholder<'a> {
    /// As it is written, such as `${owner}`.
    pub(crate) text: &'a str,
    pub(crate) name: &'a str,
    pub(crate) need: ValueNeed,
}

/// Whether a file can run without a value for a placeholder.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ValueNeed {
    /// It stands in a comment.
    Never,
    /// It stands in a string, where it may be meant as text.
    Ambiguous,
    Always,
}

/// Returns the placeholders of a file. In a file of goose, only `ENVSUB ON` makes any.
pub(crate) fn find(text: &str) -> Vec<Placeholder<'_>> {
    let is_goose = lexer::with_comments(text).any(|token| goose_annotation(token).is_some());
    let mut is_envsub = false;
    let mut found = Vec::new();
    let mut end = 0;
    for token in lexer::with_comments(text) {
        match goose_annotation(token).as_deref() {
            Some("envsubon") => is_envsub = true,
            Some("envsuboff") => is_envsub = false,
            _ => {}
        }
        if is_goose && !is_envsub {
            continue;
        }

        let is_quoted = token.starts_with(['\'', '"', '`', '[']);
        let need = if sql::is_blank(token) {
            ValueNeed::Never
        } else if is_quoted && !is_envsub {
            ValueNeed::Ambiguous
        } else {
            ValueNeed::Always
        };
        for (index, _) in token.match_indices(['$', '\\']) {
            let start = lexer::offset(text, token) + index;
            let rest = &text[start..];
            let read = if is_envsub { read_goose(rest) } else { read_braces(rest) };
            if let Some((text, name)) = read.filter(|_| start >= end) {
                end = start + text.len();
                found.push(Placeholder { text, name, need });
            }
        }
    }
    found
}

/// Returns what follows `+goose` in a comment, in lower case and without blanks.
fn goose_annotation(token: &str) -> Option<String> {
    let comment = token.strip_prefix("--")?.to_ascii_lowercase();
    let joined: String = comment.split_whitespace().collect();
    joined.strip_prefix("+goose").map(str::to_owned)
}

/// Reads the `${NAME}` at the start of `text`, and returns it with its name.
fn read_braces(text: &str) -> Option<(&str, &str)> {
    let inside = text.strip_prefix("${")?;
    let length = inside.bytes().take(NAME_BYTES_MAX).position(|byte| b"}${\n".contains(&byte))?;
    inside[length..].starts_with('}').then(|| (&text[..length + 3], &inside[..length]))
}

/// Like [`read_braces`], with the other forms that goose replaces.
fn read_goose(text: &str) -> Option<(&str, &str)> {
    // We do not interpret `$$` or `\$`. Each is a placeholder, to which the user can give a value.
    if text.starts_with("$$") || text.starts_with("\\$") {
        return Some((&text[..2], &text[..2]));
    }
    let after = text.strip_prefix('$')?;
    if after.starts_with(char::is_alphabetic) {
        let length = after.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(after.len());
        return Some((&text[..=length], &after[..length]));
    }

    // A default may hold another placeholder, as in `${A:-${B}}`.
    read_braces(text).or_else(|| after.starts_with('{').then(|| (&text[..2], &text[..2])))
}

/// Replaces each placeholder that has a value.
pub(crate) fn fill(text: &str, values: &BTreeMap<String, String>) -> String {
    let mut filled = String::with_capacity(text.len());
    let mut copied = 0;
    for placeholder in find(text) {
        if let Some(value) = values.get(placeholder.name) {
            let start = lexer::offset(text, placeholder.text);
            filled += &text[copied..start];
            filled += value;
            copied = start + placeholder.text.len();
        }
    }
    filled + &text[copied..]
}
