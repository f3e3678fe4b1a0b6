//! JavaScript can cut a text inside an emoji. Its JSON then has half of a surrogate pair, which
//! UTF-8 cannot hold. Its drivers for SQLite files store U+FFFD for that half, and so do we.

/// Length of an escape such as `\ud83d`.
const ESCAPE_BYTES: usize = 6;

/// Returns `json` with U+FFFD for each half without its partner, or `None` if it has no such half.
pub(super) fn replace_unpaired(json: &[u8]) -> Option<Vec<u8>> {
    let mut replaced = None;
    let mut at = 0;
    while let Some(byte) = json.get(at) {
        at += match escape_at(json, at) {
            Some(0xD800..=0xDBFF)
                if matches!(escape_at(json, at + ESCAPE_BYTES), Some(0xDC00..=0xDFFF)) =>
            {
                2 * ESCAPE_BYTES
            }
            Some(0xD800..=0xDFFF) => {
                let copy = replaced.get_or_insert_with(|| json.to_vec());
                copy[at..at + ESCAPE_BYTES].copy_from_slice(br"\ufffd");
                ESCAPE_BYTES
            }
            // The escaped byte may be another backslash.
            _ if *byte == b'\\' => 2,
            _ => 1,
        };
    }
    replaced
}

fn escape_at(json: &[u8], at: usize) -> Option<u16> {
    let digits = json.get(at..at + ESCAPE_BYTES)?.strip_prefix(br"\u")?;
    u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
}
