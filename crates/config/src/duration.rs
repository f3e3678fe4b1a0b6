//! Durations as people write them, in the configuration and in flags.

use std::time::Duration;

const UNITS: [(&str, u128); 5] = [
    ("day", 86_400_000),
    ("hour", 3_600_000),
    ("minute", 60_000),
    ("second", 1000),
    ("millisecond", 1),
];

/// Reads a duration such as `500ms`, `1h 30m` or `2 Days`. `advice` is the error for a text that
/// is no duration.
pub fn parse(text: &str, advice: &str) -> Result<Duration, String> {
    // For humantime, M means months. Most people who write 5M mean minutes.
    if text.split(|c: char| !c.is_alphabetic()).any(|unit| unit == "M") {
        return Err("the unit M is ambiguous: write min or months".to_owned());
    }
    humantime::parse_duration(&text.to_lowercase()).map_err(|_| advice.to_owned())
}

/// Writes a duration with the full names of its units, such as "1 hour 30 minutes".
pub fn in_words(duration: Duration) -> String {
    let mut rest = duration.as_millis();
    let mut parts = Vec::new();
    for (unit, millis) in UNITS {
        match rest / millis {
            0 => {}
            1 => parts.push(format!("1 {unit}")),
            count => parts.push(format!("{count} {unit}s")),
        }
        rest %= millis;
    }
    if parts.is_empty() { "0 seconds".to_owned() } else { parts.join(" ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_may_have_any_case_except_a_bare_m() {
        for (text, seconds) in [("5S", 5), ("2 Hours", 7200), ("1H30m", 5400), ("5 MIN", 300)] {
            assert_eq!(parse(text, ""), Ok(Duration::from_secs(seconds)), "{text}");
        }
        assert_eq!(parse("500MS", ""), Ok(Duration::from_millis(500)));
        assert_eq!(parse("1 Month", ""), Ok(Duration::from_secs(2_630_016)));
        for text in ["5M", "1H30M", "5 M 10s"] {
            assert!(parse(text, "").unwrap_err().contains("write min or months"), "{text}");
        }
    }

    #[test]
    fn words_leave_out_the_units_that_are_zero() {
        assert_eq!(in_words(Duration::from_secs(3960)), "1 hour 6 minutes");
        assert_eq!(in_words(Duration::ZERO), "0 seconds");
    }
}
