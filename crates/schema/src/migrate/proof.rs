//! Tells whether a row of a history is about our file, or about another one with the same number.

use sha2::{Digest, Sha384};

use super::other_tools::Row;
use crate::schema::digest;
use crate::statement::is_listed;

/// What a history stores about a file, besides its number.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Proof {
    Nothing,
    /// The version is the file's name.
    Name,
    Flyway,
    Sqlx,
    Quire,
}

impl Proof {
    /// True when `row` shows that the tool has applied something else than the file `path`.
    pub(super) fn refutes(self, row: &Row, path: &str, text: &str) -> bool {
        match self {
            Proof::Nothing => false,
            Proof::Name => description(&row.version) != description(path),
            _ if row.checksum.is_empty() => false,
            Proof::Flyway => row.checksum != flyway_checksum(text),
            Proof::Quire => row.checksum != digest::of_tidy(text),
            Proof::Sqlx => {
                // Git may have given the other machine other line ends.
                let unix = text.replace("\r\n", "\n");
                let forms = [text, &unix, &unix.replace('\n', "\r\n")];
                !forms.iter().any(|form| hex(&Sha384::digest(form.as_bytes())) == row.checksum)
            }
        }
    }
}

/// Flyway's checksum leaves out the line ends.
pub(super) fn flyway_checksum(text: &str) -> String {
    crc32fast::hash(text.replace(['\r', '\n'], "").as_bytes()).cast_signed().to_string()
}

pub(super) fn hex(bytes: &[u8]) -> String {
    let digits: Vec<String> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    digits.concat()
}

/// Returns the words of a name that stay when a file is renamed for another tool.
fn description(name: &str) -> String {
    let words = name.split(|c: char| !c.is_alphabetic());
    let words: String = words.filter(|word| !is_listed(word, "migration sql up v")).collect();
    words.to_lowercase()
}
