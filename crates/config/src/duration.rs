//! Durations as people write them, in the configuration and in flags.

use std::time::Duration;

/// Length of the unit `M`: 30.44 days.
const MONTH: Duration = Duration::from_secs(2_630_016);

const UNITS: [(&str, u128); 5] = [
    ("day", 86_400_000),
    ("hour", 3_600_000),
    ("minute", 60_000),
    ("second", 1000),
    ("millisecond", 1),
];

/// Splits a text after each character that is no letter, so that each piece begins with a unit.
fn pieces(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive(|c: char| !c.is_alphabetic())
}

fn is_letter_m(piece: &str) -> bool {
    piece.trim_end_matches(|c: char| !c.is_alphabetic()) == "M"
}

/// Reads a duration such as `500ms`, `1h 30m` or `2 Days`. Only the unit `M` depends on its case:
/// it means months.
pub fn parse(text: &str) -> Option<Duration> {
    let lower = |piece: &str| {
        if is_letter_m(piece) { piece.to_owned() } else { piece.to_lowercase() }
    };
    let text: String = pieces(text).map(lower).collect();

    // The library knows each other unit by its full name.
    let text = text.replace("milliseconds", "ms").replace("millisecond", "ms");
    humantime::parse_duration(&text).ok()
}

/// Returns a warning if `text` has the unit `M`, which is easily meant as minutes.
pub fn doubt_about_months(text: &str) -> Option<String> {
    let text = text.trim();
    let duration = parse(text).filter(|_| pieces(text).any(is_letter_m))?;
    let days = duration.as_secs() / 86_400;
    Some(format!("{text} is {days} days, because M means months: for minutes, write min"))
}

/// Returns the number of months, if `duration` can only have been written in months.
pub(crate) fn whole_months(duration: Duration) -> Option<u128> {
    let is_whole = duration.as_nanos().is_multiple_of(MONTH.as_nanos());
    (is_whole && !duration.is_zero()).then(|| duration.as_nanos() / MONTH.as_nanos())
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

    /// A user writes a unit in capitals. That changes the meaning only for M, which gets a warning.
    #[test]
    fn only_the_letter_m_depends_on_its_case() {
        for (text, seconds) in [("5S", 5), ("2 Hours", 7200), ("1H30m", 5400), ("5 MIN", 300)] {
            assert_eq!(parse(text), Some(Duration::from_secs(seconds)), "{text}");
            assert_eq!(doubt_about_months(text), None, "{text}");
        }
        assert_eq!(parse("500MS"), Some(Duration::from_millis(500)));
        assert_eq!(parse("5M"), Some(5 * MONTH));
        assert_eq!(
            doubt_about_months("1H30M").as_deref(),
            Some("1H30M is 913 days, because M means months: for minutes, write min")
        );
        assert_eq!(doubt_about_months("5 Months"), None);
    }

    #[test]
    fn words_read_back_as_the_same_duration() {
        assert_eq!(in_words(Duration::from_secs(3960)), "1 hour 6 minutes");
        for millis in [0, 1, 360_000, 90_061_001] {
            let duration = Duration::from_millis(millis);
            assert_eq!(parse(&in_words(duration)), Some(duration));
        }
    }
}
