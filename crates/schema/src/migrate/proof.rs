//! Checks whether a row in another tool's history is about our file, or only has the same number.

use sha2::{Digest, Sha256, Sha384};

use super::other_tools::Row;
use crate::schema::digest;
use crate::statement::is_listed;

/// What a history stores about a file, besides its number.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Evidence {
    Nothing,
    /// The version is the file's name.
    Name,
    Flyway,
    Sqlx,
    Prisma,
    Drizzle,
    Quire,
    /// The changesets that have run, one on each line.
    Liquibase,
}

impl Evidence {
    /// True when `row` shows that the tool has applied something else than the file `path`.
    pub(super) fn refutes(self, row: &Row, path: &str, text: &str) -> bool {
        match self {
            Evidence::Nothing | Evidence::Drizzle | Evidence::Liquibase => false,
            Evidence::Name | Evidence::Prisma => description(&row.version) != description(path),
            _ if row.checksum.is_empty() => false,
            Evidence::Flyway => row.checksum != flyway_checksum(text),
            Evidence::Quire => row.checksum != digest::of_tidy(text),
            Evidence::Sqlx => !has_checksum::<Sha384>(text, &row.checksum),
        }
    }

    /// True when `row` has the checksum of the file `path`, or the words of its name.
    pub(super) fn identifies(self, row: &Row, path: &str, text: &str) -> bool {
        let words = description(path);
        let has_name = !words.is_empty() && description(&row.version) == words;
        match self {
            Evidence::Nothing | Evidence::Name => has_name,
            Evidence::Prisma => has_name || has_checksum::<Sha256>(text, &row.checksum),
            // Their rows have no number, and are matched by drizzle's journal or the checksum.
            Evidence::Drizzle | Evidence::Liquibase => true,
            Evidence::Flyway | Evidence::Sqlx | Evidence::Quire => {
                !row.checksum.is_empty() && !self.refutes(row, path, text)
            }
        }
    }

    /// Returns what the tool would store for `text`. The checksums of Prisma and drizzle are left
    /// out, because they already serve to find the file of a row.
    pub(super) fn checksum(self, text: &str) -> Option<String> {
        match self {
            Evidence::Flyway => Some(flyway_checksum(text)),
            Evidence::Sqlx => Some(hex::encode(Sha384::digest(text.as_bytes()))),
            Evidence::Quire => Some(digest::of_tidy(text)),
            Evidence::Nothing
            | Evidence::Name
            | Evidence::Prisma
            | Evidence::Drizzle
            | Evidence::Liquibase => None,
        }
    }

    /// True when the file has a changeset that Liquibase has not run.
    pub(super) fn has_pending_changeset(self, row: &Row, text: &str) -> bool {
        let changeset = |line: &str| {
            let mut words = line.trim_start().strip_prefix("--")?.split_whitespace();
            words.next().filter(|word| word.eq_ignore_ascii_case("changeset"))?;
            Some(words.next()?.replace('"', ""))
        };
        // A quoted name may contain a space.
        let has_run = |name: &str| {
            let mut ran = row.checksum.lines();
            ran.any(|it| it.split(' ').next() == Some(name))
        };
        self == Evidence::Liquibase
            && text.lines().filter_map(changeset).any(|name| !has_run(&name))
    }

    /// True when the file has changed since Prisma or drizzle applied it. Both let a project do
    /// that, so it is still the same migration.
    pub(super) fn shows_edit(self, row: &Row, text: &str) -> bool {
        // Early releases of Prisma left out some zeros of the checksum.
        let is_sha256 = row.checksum.len() == 64;
        matches!(self, Evidence::Prisma | Evidence::Drizzle)
            && is_sha256
            && !has_checksum::<Sha256>(text, &row.checksum)
    }
}

/// Tries both kinds of line ends, because Git may have given the other machine the other kind.
fn has_checksum<D: Digest>(text: &str, checksum: &str) -> bool {
    let unix = text.replace("\r\n", "\n");
    let forms = [text, &unix, &unix.replace('\n', "\r\n")];
    forms.iter().any(|form| hex::encode(D::digest(form.as_bytes())) == checksum)
}

/// Flyway's checksum leaves out the line ends.
pub(super) fn flyway_checksum(text: &str) -> String {
    crc32fast::hash(text.replace(['\r', '\n'], "").as_bytes()).cast_signed().to_string()
}

/// Returns the words of a name that stay when a file is renamed for another tool.
pub(super) fn description(name: &str) -> String {
    let words = name.split(|c: char| !c.is_alphabetic());
    let words: String = words.filter(|word| !is_listed(word, "migration sql up v")).collect();
    words.to_lowercase()
}
