//! Digests of SQL files, as docs/format.md describes them.

use xxhash_rust::xxh3::xxh3_128;

pub(crate) fn of(bytes: &[u8]) -> String {
    format!("{:032x}", xxh3_128(bytes))
}

/// Returns a digest that ignores the kind of line ends, and trailing whitespace on each line.
pub(crate) fn of_tidy(text: &str) -> String {
    of(quire_base::text::tidy(text).trim_end().as_bytes())
}
