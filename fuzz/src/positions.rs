//! Checks the reading of the positions of events, and of a stored trail of them. Nothing panics,
//! and a trail that is written again keeps its meaning.

use quire_events::http::Trail;

use super::input::check_near;

const VALID: &str = "0 7 18446744073709551615-9f3a61c07be2d415";

pub fn one(data: &[u8]) {
    check_near(VALID, data, check);
}

fn check(bytes: &[u8]) {
    let Ok(trail) = String::from_utf8_lossy(bytes).parse::<Trail>() else { return };
    assert_eq!(trail.to_string().parse().ok(), Some(trail));
}
