//! Takes a written time apart. ISO 8601 is left to `jiff`. Any other text is read word by word, in
//! any order, which covers what `date`, `git log`, mail and most logs print.
//!
//! *Invariant*: each word has an effect or is checked, and no part is given twice.

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use jiff::Timestamp;
use jiff::civil::{Date, Time, Weekday};
use jiff::fmt::temporal::{Pieces, PiecesOffset};
use jiff::tz::Offset;

use super::FORMS;
use super::zone::{LocalZone, WrittenZone};

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

const WEEKDAYS: [(&str, Weekday); 7] = [
    ("monday", Weekday::Monday),
    ("tuesday", Weekday::Tuesday),
    ("wednesday", Weekday::Wednesday),
    ("thursday", Weekday::Thursday),
    ("friday", Weekday::Friday),
    ("saturday", Weekday::Saturday),
    ("sunday", Weekday::Sunday),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum HalfOfDay {
    Am,
    Pm,
}

#[derive(Clone, Copy)]
enum NamedDay {
    Today,
    Yesterday,
    /// The weekday before today.
    Last,
}

/// The parts of a time that a text has.
#[derive(Default)]
pub(super) struct Written {
    year: Option<i16>,
    month: Option<i8>,
    day: Option<i8>,
    weekday: Option<Weekday>,
    named_day: Option<NamedDay>,
    clock: Option<Time>,
    half: Option<HalfOfDay>,
    zone: WrittenZone,
}

/// Sets a part of a time. A second value would silently replace the first.
fn set<T>(part: &mut Option<T>, value: T) -> Result<()> {
    ensure!(part.replace(value).is_none(), FORMS);
    Ok(())
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// True if `word` is `name`, or at least its first three letters.
fn abbreviates(word: &str, name: &str) -> bool {
    word.len() >= 3 && name.starts_with(word)
}

fn month_named(word: &str) -> Option<i8> {
    (1..).zip(MONTHS).find_map(|(number, name)| abbreviates(word, name).then_some(number))
}

/// True for the `14-05` in the name of a file. ISO 8601 reads it as 14:00 with an offset.
fn has_dashed_clock(text: &str) -> bool {
    text.split([' ', 'T', 't', '_']).skip(1).any(|word| {
        let parts: Vec<&str> = word.split('-').collect();
        parts.len() > 1 && parts.iter().all(|part| part.len() == 2 && is_number(part))
    })
}

impl Written {
    pub(super) fn parse(text: &str) -> Result<Written> {
        ensure!(
            !has_dashed_clock(text),
            "a dash after the hour is unclear: write 14:05, or 14:00-05:00"
        );

        // As `date` and `git log` write them, offsets have a blank before them.
        let joined = text.replace(" UTC", "Z").replace(" +", "+").replace(" -", "-");
        if let Ok(pieces) = Pieces::parse(&joined) {
            return Written::of_iso(&pieces);
        }

        // JavaScript and mail repeat the offset as a name in parentheses.
        let (text, has_comment) = match text.split_once(" (") {
            Some((before, comment)) if comment.ends_with(')') => (before, true),
            _ => (text, false),
        };

        let mut written = Written::default();
        let mut words = text.split(' ').map(|word| word.trim_end_matches(',')).peekable();
        while let Some(word) = words.next() {
            // The 2 of "2 pm" is no day of the month.
            let is_hour = words.peek().is_some_and(|next| half_named(next).is_some());
            if is_hour && is_number(word) {
                written.read_clock(&format!("{word}:00"))?;
            } else {
                written.read_word(word)?;
            }
        }
        ensure!(!has_comment || written.zone.offset.is_some(), FORMS);
        Ok(written)
    }

    fn of_iso(pieces: &Pieces<'_>) -> Result<Written> {
        let mut written = Written { clock: pieces.time(), ..Written::default() };
        written.set_date(pieces.date().year(), pieces.date().month(), pieces.date().day())?;

        written.zone.offset = pieces.to_numeric_offset();
        // After a Z, a zone in brackets only says how to show the time.
        if !matches!(pieces.offset(), Some(PiecesOffset::Zulu)) {
            written.zone.rules = pieces.to_time_zone().map_err(|_| {
                anyhow!("the zone in brackets is unknown: write one such as [Europe/Berlin]")
            })?;
        }
        Ok(written)
    }

    fn read_word(&mut self, word: &str) -> Result<()> {
        let lower = word.to_ascii_lowercase();
        let name = lower.trim_end_matches('.');

        if let Some(month) = month_named(name) {
            return set(&mut self.month, month);
        }
        if let Some((_, weekday)) = WEEKDAYS.iter().find(|(full, _)| abbreviates(name, full)) {
            return set(&mut self.weekday, *weekday);
        }
        if let Some(half) = half_named(word) {
            return set(&mut self.half, half);
        }
        match name {
            "at" => Ok(()),
            "today" => set(&mut self.named_day, NamedDay::Today),
            "yesterday" => set(&mut self.named_day, NamedDay::Yesterday),
            "last" => set(&mut self.named_day, NamedDay::Last),
            "noon" => self.read_clock("12:00"),
            "midnight" => self.read_clock("00:00"),
            _ if name.starts_with(|c: char| c.is_ascii_digit()) => self.read_digits(word),
            _ => self.read_zone(word),
        }
    }

    /// Reads a word that begins with a digit.
    fn read_digits(&mut self, word: &str) -> Result<()> {
        let digits = word.bytes().take_while(u8::is_ascii_digit).count();
        let (number, rest) = word.split_at(digits);

        match rest.to_ascii_lowercase().as_str() {
            "" if digits == 4 => set(&mut self.year, number.parse()?),
            "" | "." | "st" | "nd" | "rd" | "th" if digits <= 2 => {
                set(&mut self.day, number.parse()?)
            }
            _ if half_named(rest).is_some() => self.read_clock(&format!("{number}:00{rest}")),
            _ if rest.starts_with(':') => self.read_clock(word),
            _ => self.read_date_and_clock(word),
        }
    }

    /// Reads a date in one word. A clock time may follow after a T, an underscore, or the colon
    /// of a web server's log.
    fn read_date_and_clock(&mut self, word: &str) -> Result<()> {
        let ends_date = |at: &usize| {
            let (before, rest) = word.as_bytes().split_at(*at);
            before.last().is_some_and(u8::is_ascii_digit) && b"Tt_:".contains(&rest[0])
        };
        let Some(at) = (0..word.len()).find(ends_date) else { return self.read_date(word) };

        self.read_date(&word[..at])?;
        self.read_clock(&word[at + 1..])
    }

    fn read_date(&mut self, word: &str) -> Result<()> {
        let parts: Vec<&str> = word.split(['-', '/', '.']).collect();
        let [first, second, third] = parts[..] else { bail!(FORMS) };
        let small = |text: &str| text.parse::<i8>().ok().context(FORMS);
        let year = |text: &str| text.parse::<i16>().ok().context(FORMS);
        let named_month = month_named(&second.to_ascii_lowercase());

        if first.len() == 4 {
            let month = named_month.map_or_else(|| small(second), Ok)?;
            return self.set_date(year(first)?, month, small(third)?);
        }
        ensure!(third.len() == 4, "write the year with four digits, as in 2026-12-27");
        let year = year(third)?;
        if let Some(month) = named_month {
            return self.set_date(year, month, small(first)?);
        }

        // With dots, the day comes first in every country. With slashes, it depends.
        let first = small(first)?;
        let second = small(second)?;
        if word.contains('.') || first > 12 || first == second {
            self.set_date(year, second, first)
        } else if second > 12 {
            self.set_date(year, first, second)
        } else {
            bail!(
                "{word} has two readings: write {year}-{second:02}-{first:02} or \
                 {year}-{first:02}-{second:02}"
            )
        }
    }

    fn set_date(&mut self, year: i16, month: i8, day: i8) -> Result<()> {
        set(&mut self.year, year)?;
        set(&mut self.month, month)?;
        set(&mut self.day, day)
    }

    /// Reads `14:05:00.25`, and a zone or a PM that follows without a blank.
    fn read_clock(&mut self, word: &str) -> Result<()> {
        let is_of_clock = |byte: &u8| byte.is_ascii_digit() || b":.,".contains(byte);
        let (clock, rest) = word.split_at(word.bytes().take_while(is_of_clock).count());

        let has_one_digit = clock.find(':') == Some(1);
        let padded = if has_one_digit { format!("0{clock}") } else { clock.to_owned() };
        let time = padded.parse().map_err(|_| anyhow!("{word} is no time of day: {FORMS}"))?;
        set(&mut self.clock, time)?;

        match half_named(rest) {
            Some(half) => set(&mut self.half, half),
            None if rest.is_empty() => Ok(()),
            None => self.read_zone(rest),
        }
    }

    /// Reads `+01:00`, `UTC`, `GMT+0100`, `CET`, `Europe/Berlin` or `[Europe/Berlin]`.
    fn read_zone(&mut self, word: &str) -> Result<()> {
        if let Some((before, name)) = word.strip_suffix(']').and_then(|it| it.split_once('[')) {
            ensure!(!name.contains('['), FORMS);
            if !before.is_empty() {
                self.read_zone(before)?;
            }
            return self.read_zone(name);
        }

        let upper = word.to_ascii_uppercase();
        let after_utc = ["UTC", "GMT", "Z"].iter().find_map(|name| upper.strip_prefix(name));
        let signed = after_utc.unwrap_or(word);
        if signed.starts_with(['+', '-']) {
            return set(&mut self.zone.offset, parse_offset(signed)?);
        }
        if after_utc == Some("") {
            // Go prints both, as in "+0000 UTC".
            let earlier = self.zone.offset.replace(Offset::UTC);
            ensure!(earlier.is_none_or(Offset::is_zero), "the offset does not fit {word}");
            return Ok(());
        }
        self.zone.read_name(word)
    }

    /// Finds the moment that the parts mean. A missing day is today, and a missing time 00:00.
    pub(super) fn resolve(&self, now: Timestamp, local: &LocalZone) -> Result<Timestamp> {
        let has_day = self.day.is_some() || self.weekday.is_some() || self.named_day.is_some();
        ensure!(has_day || self.clock.is_some(), FORMS);

        let date = self.date(|| self.zone.today(now, local))?;
        if let Some(weekday) = self.weekday {
            ensure!(date.weekday() == weekday, "{date} is no {weekday:?}");
        }

        let time = self.zone.locate(date.to_datetime(self.time_of_day()?), local)?;
        ensure!(
            has_day || time <= now,
            "that time of today is in the future: add \"yesterday\", or check the time zone"
        );
        Ok(time)
    }

    fn date(&self, today: impl Fn() -> Result<Date>) -> Result<Date> {
        let date = |year, month, day| {
            Date::new(year, month, day)
                .map_err(|_| anyhow!("there is no day {year}-{month:02}-{day:02}"))
        };
        match (self.named_day, self.year, self.month, self.day) {
            (None, Some(year), Some(month), Some(day)) => date(year, month, day),
            // A log without years, read in January, may be of December.
            (None, None, Some(month), Some(day)) => {
                let today = today()?;
                let is_to_come = (month, day) > (today.month(), today.day());
                date(today.year() - i16::from(is_to_come), month, day)
            }
            (Some(NamedDay::Today), None, None, None) => today(),
            (Some(NamedDay::Yesterday), None, None, None) => Ok(today()?.yesterday()?),
            (Some(NamedDay::Last), None, None, None) => {
                Ok(today()?.nth_weekday(-1, self.weekday.context(FORMS)?)?)
            }
            (None, None, None, None) => match self.weekday {
                // The search leaves out the day on which it begins.
                Some(weekday) => Ok(today()?.tomorrow()?.nth_weekday(-1, weekday)?),
                None => today(),
            },
            _ => bail!(FORMS),
        }
    }

    fn time_of_day(&self) -> Result<Time> {
        // The default is midnight.
        let time = self.clock.unwrap_or_default();
        let Some(half) = self.half else { return Ok(time) };

        ensure!((1..=12).contains(&time.hour()), "with AM or PM, the hour must be from 1 to 12");
        let hour = time.hour() % 12 + if half == HalfOfDay::Pm { 12 } else { 0 };
        Ok(time.with().hour(hour).build()?)
    }
}

fn half_named(word: &str) -> Option<HalfOfDay> {
    match word.to_ascii_lowercase().as_str() {
        "am" | "a.m." => Some(HalfOfDay::Am),
        "pm" | "p.m." => Some(HalfOfDay::Pm),
        _ => None,
    }
}

/// Reads `+1`, `+01`, `+0100` or `+01:00`. The text begins with its sign.
fn parse_offset(text: &str) -> Result<Offset> {
    let wrong = || anyhow!("{text} is no offset: write one such as +01:00");
    let (sign, digits) = text.split_at(1);
    let (hours, minutes) = match digits.split_once(':') {
        Some(parts) => parts,
        None if digits.len() == 4 => digits.split_at_checked(2).ok_or_else(wrong)?,
        None => (digits, "00"),
    };
    ensure!(is_number(hours) && hours.len() <= 2, wrong());
    ensure!(is_number(minutes) && minutes.len() == 2 && minutes < "60", wrong());

    let seconds = hours.parse::<i32>()? * 3600 + minutes.parse::<i32>()? * 60;
    Offset::from_seconds(if sign == "-" { -seconds } else { seconds }).map_err(|_| wrong())
}
