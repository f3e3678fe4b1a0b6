//! A statement with its kind. The node classifies a statement where it enters a session, and passes
//! the result down to the connection, so that no later step looks for the first word again.

use super::lexer::is_any;
use super::{Control, Verb, words};

/// The text of one statement, and the [`Verb`] of that text.
#[derive(Clone, Copy, Debug)]
pub struct SqlText<'a> {
    pub text: &'a str,
    pub verb: Verb,
}

impl<'a> SqlText<'a> {
    #[inline]
    pub fn new(text: &'a str) -> SqlText<'a> {
        SqlText { text, verb: Verb::of(text) }
    }

    /// See [`super::control`]. Only a ROLLBACK is read beyond its first word.
    #[inline]
    pub fn control(self) -> Option<Control> {
        Some(match self.verb {
            Verb::Begin => Control::Begin,
            Verb::Savepoint => Control::Savepoint,
            Verb::Commit => Control::Commit,
            Verb::Release => Control::Release,
            Verb::Rollback if self.has_any_word(&["TO"]) => Control::Release,
            Verb::Rollback => Control::Rollback,
            _ => return None,
        })
    }

    /// See [`super::is_read_only`]. Only a WITH is read beyond its first word.
    #[inline]
    pub fn is_read_only(self) -> bool {
        match self.verb {
            Verb::Select | Verb::Explain => true,
            // These three words are reserved: no function and no unquoted name can be one of them.
            // REPLACE is not reserved, but a statement has INTO after it.
            Verb::With => !self.has_any_word(&["INTO", "UPDATE", "DELETE"]),
            _ => false,
        }
    }

    /// True if one of the statement's [`words`] is in the list. Ignores case.
    pub fn has_any_word(self, list: &[&str]) -> bool {
        words(self.text).any(|word| is_any(word, list))
    }
}
