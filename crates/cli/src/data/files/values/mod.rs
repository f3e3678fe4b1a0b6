//! Single values as people write them, in CSV and in the texts of JSON.
//!
//! | file | content |
//! |---|---|
//! | `numbers` | numbers, with their marks, signs and units |
//! | `dates` | dates and times, and the formats that are detected |
//! | `booleans` | the words for true and false |

pub mod booleans;
pub(crate) mod dates;
pub(crate) mod numbers;

use quire_base::sql::lexer::is_any;

/// What programs write for NULL. Nobody means these as a text.
const NULL_MARKERS: [&str; 7] = ["NULL", "(null)", "(NULL)", "<null>", "[NULL]", "#N/A", "<NA>"];

/// Missing values among numbers or dates. Among texts, `NA` may be a country and `Null` a name.
const PLACEHOLDERS: [&str; 15] =
    ["na", "n/a", "n.a.", "nan", "nat", "null", "none", "nil", "-", "--", "–", "—", "?", ".", ".."];

pub(super) fn is_null_marker(word: &str) -> bool {
    NULL_MARKERS.contains(&word)
}

/// True for what people and programs write in place of a missing number or date.
#[inline]
pub(super) fn is_placeholder(word: &str) -> bool {
    let is_error_of_formula = word.starts_with('#') && word.ends_with('!');
    word.len() <= 7
        && !word.ends_with(|c: char| c.is_ascii_digit())
        && (is_null_marker(word) || is_any(word, &PLACEHOLDERS) || is_error_of_formula)
}

/// True for a number or a date. Few columns have such a name.
pub(super) fn is_number_or_date(word: &str) -> bool {
    numbers::parse_any_decimal(word).is_some() || dates::is_date(word)
}
