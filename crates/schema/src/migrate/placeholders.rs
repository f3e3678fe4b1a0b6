//! Fills the placeholders `${NAME}`, which Flyway has in each file and goose after `ENVSUB ON`.
//!
//! *Invariant*: only a placeholder that the user has given a value is replaced, and only once.

use std::collections::BTreeMap;

use super::entries::is_repeatable;
use super::number::is_flyway;
use crate::error::Error;
use quire_client::sql::{self, lexer};

/// A longer text between the braces is not a name.
const NAME_BYTES_MAX: usize = 128;

pub(super) struct Filled {
    pub(super) sql: String,
    pub(super) warning: Option<String>,
}

/// Returns each placeholder in `text`, with its braces.
fn find(text: &str) -> impl Iterator<Item = &str> {
    text.match_indices("${").filter_map(|(start, _)| {
        let mut inside = text[start + 2..].bytes().take(NAME_BYTES_MAX);
        let end = start + 2 + inside.position(|byte| b"}${\n".contains(&byte))?;
        text.get(start..=end).filter(|placeholder| placeholder.ends_with('}'))
    })
}

fn name_of(placeholder: &str) -> &str {
    &placeholder[2..placeholder.len() - 1]
}

/// Replaces the placeholders in the SQL of the file `name`.
pub(super) fn fill(
    name: &str,
    text: &str,
    values: &BTreeMap<String, String>,
) -> Result<Filled, Error> {
    let mut filled = String::with_capacity(text.len());
    let mut copied = 0;
    for placeholder in find(text) {
        if let Some(value) = values.get(name_of(placeholder)) {
            let start = lexer::offset(text, placeholder);
            filled += &text[copied..start];
            filled += value;
            copied = start + placeholder.len();
        }
    }
    filled += &text[copied..];

    let warning = check_unfilled(name, text, values)?;
    Ok(Filled { sql: filled, warning })
}

/// Refuses a placeholder without a value, or warns if it may be meant as plain text.
fn check_unfilled(
    name: &str,
    text: &str,
    values: &BTreeMap<String, String>,
) -> Result<Option<String>, Error> {
    let advice = |placeholder: &str| {
        let name = name_of(placeholder).escape_debug();
        format!("the placeholder ${{{name}}} has no value: pass --placeholder '{name}=VALUE'")
    };
    let is_unfilled = |placeholder: &&str| !values.contains_key(name_of(placeholder));

    let mut substitutes = false;
    let mut warning = None;
    for token in lexer::with_comments(text) {
        if sql::is_blank(token) {
            let comment = token.to_ascii_lowercase();
            if comment.contains("+goose envsub") {
                substitutes = comment.trim_end().ends_with("on");
            }
            continue;
        }

        // Outside of quotes, SQLite could only report a syntax error.
        let rest = &text[lexer::offset(text, token)..];
        if token.ends_with('$')
            && rest[token.len()..].starts_with('{')
            && let Some(placeholder) = find(rest).next().filter(is_unfilled)
        {
            return Err(Error::other(advice(placeholder)));
        }

        match find(token).find(is_unfilled) {
            Some(placeholder) if substitutes => return Err(Error::other(advice(placeholder))),
            Some(placeholder) if is_flyway(name) || is_repeatable(name) => {
                warning
                    .get_or_insert_with(|| format!("{}, unless it is text", advice(placeholder)));
            }
            None if substitutes && has_bare_variable(token) => {
                warning.get_or_insert_with(|| {
                    "goose would replace $NAME here, but --placeholder fills only ${NAME}"
                        .to_owned()
                });
            }
            _ => {}
        }
    }
    Ok(warning)
}

fn has_bare_variable(token: &str) -> bool {
    token.split('$').skip(1).any(|after| after.starts_with(char::is_alphabetic))
}
