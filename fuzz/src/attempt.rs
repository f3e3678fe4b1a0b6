//! Checks the reading of the header `quire-attempt`, which holds a position and a request id.
//! Nothing panics, and a value that is written again keeps its meaning.

use quire::internal::rewrite_attempt;

use super::input::check_near;

const VALID: &str = "repeat 0123456789abcdef-4096.00112233445566778899aabbccddeeff";

pub fn one(data: &[u8]) {
    check_near(VALID, data, check);
}

fn check(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let Some(written) = rewrite_attempt(&text) else { return };
    assert_eq!(rewrite_attempt(&written).as_ref(), Some(&written));
    // An attempt that passes for the first one is never declined after an error.
    assert_eq!(written.starts_with("first "), text.starts_with("first "));
}
