//! Digests of SQL files, as docs/format.md describes them.

use xxhash_rust::xxh3::xxh3_128;

pub(crate) fn of(bytes: &[u8]) -> String {
    format!("{:032x}", xxh3_128(bytes))
}

/// Returns a digest that stays when an editor changes line ends, or blanks at the end of a line.
pub(crate) fn of_tidy(text: &str) -> String {
    of(quire_base::text::tidy(text).trim_end().as_bytes())
}
