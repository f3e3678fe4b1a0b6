//! Finds the offset from UTC of a written time: from its own zone, or else from this machine's.
//!
//! *Invariant*: an unknown zone never counts as UTC, and an offset is never chosen among several.

use std::collections::BTreeMap;

use anyhow::{Result, anyhow, bail, ensure};
use jiff::civil::{Date, DateTime};
use jiff::tz::{self, Offset, TimeZone};
use jiff::{SignedDuration, Timestamp};

use super::FORMS;

/// A zone uses its names for summer and for winter within this time around any day.
const SEASON: SignedDuration = SignedDuration::from_hours(24 * 122);

/// Abbreviations of zones have three to five letters.
const ABBREVIATION_LETTERS: std::ops::RangeInclusive<usize> = 3..=5;

/// The zone of times that name none, or the reason why it is not known.
pub struct LocalZone(Result<TimeZone, String>);

impl From<TimeZone> for LocalZone {
    fn from(zone: TimeZone) -> LocalZone {
        LocalZone(Ok(zone))
    }
}

impl LocalZone {
    pub(super) fn of_this_machine() -> LocalZone {
        let Some(variable) = std::env::var_os("TZ") else {
            // A machine without a zone, such as a container, shows UTC.
            return LocalZone::from(TimeZone::try_system().unwrap_or(TimeZone::UTC));
        };
        LocalZone::of_variable(&variable.to_string_lossy(), TimeZone::try_system().ok())
    }

    /// Judges the value of `TZ`. `zone` is what that value gives.
    pub(super) fn of_variable(variable: &str, zone: Option<TimeZone>) -> LocalZone {
        let advice = "set TZ to a name such as Europe/Berlin, or add an offset such as +01:00 to \
                      the time";
        let Some(zone) = zone else {
            return LocalZone(Err(format!("TZ={variable} is no known time zone: {advice}")));
        };

        let upper = variable.to_ascii_uppercase();
        let is_signed = ["UTC+", "UTC-", "GMT+", "GMT-"].iter().any(|it| upper.starts_with(it));
        if is_signed && !zone.to_offset(Timestamp::UNIX_EPOCH).is_zero() {
            return LocalZone(Err(format!(
                "TZ={variable} is ambiguous, because in TZ a plus means west of Greenwich: {advice}"
            )));
        }
        LocalZone::from(zone)
    }

    pub(super) fn get(&self) -> Result<&TimeZone> {
        self.0.as_ref().map_err(|why| anyhow!("{why}"))
    }
}

/// What a text says about its zone.
#[derive(Default)]
pub(super) struct WrittenZone {
    pub offset: Option<Offset>,
    /// A zone such as Europe/Berlin.
    pub rules: Option<TimeZone>,
    /// A name such as CET, in capitals.
    abbreviation: Option<String>,
}

impl WrittenZone {
    pub(super) fn read_name(&mut self, word: &str) -> Result<()> {
        ensure!(self.rules.is_none() && self.abbreviation.is_none(), FORMS);

        if word.contains('/') {
            self.rules = Some(TimeZone::get(word).map_err(|_| unknown(word))?);
            return Ok(());
        }
        let is_letters = word.bytes().all(|byte| byte.is_ascii_alphabetic());
        ensure!(is_letters && ABBREVIATION_LETTERS.contains(&word.len()), FORMS);
        self.abbreviation = Some(word.to_ascii_uppercase());
        Ok(())
    }

    /// Returns the day that it is in this zone.
    pub(super) fn today(&self, now: Timestamp, local: &LocalZone) -> Result<Date> {
        if let Some(offset) = self.offset {
            return Ok(offset.to_datetime(now).date());
        }
        let zone = match (&self.rules, &self.abbreviation) {
            (Some(rules), _) => rules.clone(),
            (None, Some(name)) => {
                let own = local.get().ok().filter(|zone| uses(zone, name, now)).cloned();
                own.or_else(|| zones_using(name, now).next()).ok_or_else(|| unknown(name))?
            }
            (None, None) => local.get()?.clone(),
        };
        Ok(zone.to_datetime(now).date())
    }

    /// Returns the moment at which the clocks of this zone show `clock`.
    pub(super) fn locate(&self, clock: DateTime, local: &LocalZone) -> Result<Timestamp> {
        if let Some(offset) = self.offset {
            let time = offset.to_timestamp(clock)?;
            self.check_fits(offset, time)?;
            return Ok(time);
        }

        let zone = match (&self.rules, &self.abbreviation) {
            (Some(rules), _) => rules,
            (None, Some(name)) => return locate_abbreviated(name, clock, local),
            (None, None) => local.get()?,
        };
        zone.to_ambiguous_timestamp(clock).unambiguous().map_err(|_| {
            anyhow!("the clocks were changed at that time: add the offset, such as +01:00")
        })
    }

    /// Fails if the text has a name beside its offset, and the two disagree.
    fn check_fits(&self, offset: Offset, time: Timestamp) -> Result<()> {
        if let Some(rules) = &self.rules {
            let true_offset = rules.to_offset(time);
            ensure!(true_offset == offset, "that zone was at {true_offset} then, not at {offset}");
        }
        if let Some(name) = &self.abbreviation {
            let fits = zones_using(name, time).any(|zone| zone.to_offset(time) == offset);
            ensure!(fits, "no zone {name} was at {offset} then: write only the offset");
        }
        Ok(())
    }
}

fn unknown(name: &str) -> anyhow::Error {
    anyhow!("{name} is no known time zone, such as +01:00 or Europe/Berlin: {FORMS}")
}

fn is_called(zone: &TimeZone, name: &str, time: Timestamp) -> bool {
    zone.to_offset_info(time).abbreviation().eq_ignore_ascii_case(name)
}

/// True if `zone` has the abbreviation `name` in some season around `time`.
fn uses(zone: &TimeZone, name: &str, time: Timestamp) -> bool {
    let seasons = [time.checked_sub(SEASON), Ok(time), time.checked_add(SEASON)];
    seasons.into_iter().flatten().any(|time| is_called(zone, name, time))
}

fn zones_using(name: &str, time: Timestamp) -> impl Iterator<Item = TimeZone> {
    let all = tz::db().available().filter_map(|zone| TimeZone::get(zone.as_str()).ok());
    all.filter(move |zone| uses(zone, name, time))
}

/// Returns the moment at which `zone` shows `clock` with the abbreviation `name`. The name tells
/// the two passes of an hour apart when the clocks are set back.
fn showing(zone: &TimeZone, name: &str, clock: DateTime) -> Option<Timestamp> {
    let found = zone.to_ambiguous_timestamp(clock);
    let mut passes = [found.earlier(), found.later()].into_iter().flatten();
    passes.find(|time| zone.to_datetime(*time) == clock && is_called(zone, name, *time))
}

fn locate_abbreviated(name: &str, clock: DateTime, local: &LocalZone) -> Result<Timestamp> {
    // What `date` prints on this machine means this machine's zone.
    if let Some(time) = local.get().ok().and_then(|zone| showing(zone, name, clock)) {
        return Ok(time);
    }

    // CST is used in America and in China. And people write CET also while their clocks show
    // CEST, so each zone that uses the name in any season gives a reading.
    let mut readings = BTreeMap::new();
    let mut is_in_use = false;
    for zone in zones_using(name, Offset::UTC.to_timestamp(clock)?) {
        let shown = showing(&zone, name, clock);
        is_in_use |= shown.is_some();
        let time = shown.map_or_else(|| zone.to_timestamp(clock), Ok)?;
        readings.insert(time, zone.to_offset(time));
    }

    let offsets: Vec<String> = readings.values().map(Offset::to_string).collect();
    match readings.keys().collect::<Vec<_>>()[..] {
        [] => Err(unknown(name)),
        [time] if is_in_use => Ok(*time),
        [_] => bail!("no clock showed {name} on that day: write the offset, such as +01:00"),
        _ => bail!(
            "{name} is ambiguous on that day: write the offset instead, such as {}",
            offsets.join(" or ")
        ),
    }
}
