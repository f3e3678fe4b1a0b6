//! Checks the reading of `--as-of`. Each text is either accepted, or refused with a message. An
//! accepted time is not in the future, and reads back from the form in which it is shown.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use quire_backup::history::{AsOf, show_time};
use quire_cli::backup::history::time::{LocalZone, parse_at};

use super::Input;

const NOW_MS: u64 = 1_798_380_000_000;

const WORDS: &str = "2026 -12 -27 27 9999 0 14:05 :59 .999 , T Z + - +01:00 UTC CET / . @ [ ] ( ) \
                     Europe/Berlin Dec Sun pm yesterday ago M h é \u{202f}";

pub fn one(data: &[u8]) {
    let mut input = Input::new(data);
    let text = if input.rarely(4) {
        String::from_utf8_lossy(input.rest()).into_owned()
    } else {
        made_up(&mut input)
    };

    let now = Timestamp::from_millisecond(NOW_MS.cast_signed()).expect("a time");
    let local = LocalZone::from(TimeZone::get("Europe/Berlin").expect("a zone"));
    match parse_at(&text, now, &local) {
        Ok(AsOf::Time(ms)) => {
            assert!(ms <= NOW_MS, "{text}");
            let again = parse_at(&show_time(ms).to_string(), now, &local);
            assert_eq!(again.ok(), Some(AsOf::Time(ms)), "{text}");
        }
        Ok(AsOf::Latest | AsOf::Version(_)) => {}
        Err(error) => assert!(!error.to_string().is_empty()),
    }
}

fn made_up(input: &mut Input<'_>) -> String {
    let words: Vec<&str> = WORDS.split(' ').collect();
    let mut text = String::new();
    for _ in 0..input.below(8) {
        text.push_str(input.choose(&words));
        text.push_str(input.choose(&["", " "]));
    }
    text
}
