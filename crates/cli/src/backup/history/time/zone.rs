//! Finds the offset from UTC of a written time: from its own zone, or else from this machine's.
//!
//! *Invariant*: an unknown zone never counts as UTC, and an offset is never chosen among several.

use anyhow::{Context as _, Result, anyhow};
use jiff::civil::DateTime;
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::{self, Offset, TimeZone};
use jiff::{SignedDuration, Timestamp};

use super::FORMS;

/// Sampling this far before and after any day finds both summer time and standard time.
const SEASON: SignedDuration = SignedDuration::from_hours(24 * 122);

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

    /// Validates the value of `TZ`. `zone` is what it parses to.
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

/// Reads `+01:00`, `UTC` or `Europe/Berlin`. An abbreviation such as `CET` is no zone.
pub(super) fn parse(word: &str) -> Option<TimeZone> {
    if word.eq_ignore_ascii_case("UTC") || word.eq_ignore_ascii_case("GMT") {
        return Some(TimeZone::UTC);
    }
    if word.starts_with(['+', '-']) {
        return DateTimeParser::new().parse_time_zone(word).ok();
    }
    TimeZone::get(word).ok().filter(|_| word.contains('/'))
}

fn is_called(zone: &TimeZone, name: &str, time: Timestamp) -> bool {
    zone.to_offset_info(time).abbreviation().eq_ignore_ascii_case(name)
}

/// True if `zone` has the abbreviation `name` in some season around `time`.
fn uses(zone: &TimeZone, name: &str, time: Timestamp) -> bool {
    let seasons = [time.checked_sub(SEASON), Ok(time), time.checked_add(SEASON)];
    seasons.into_iter().flatten().any(|time| is_called(zone, name, time))
}

/// Returns the moment at which `zone` shows `clock` with the abbreviation `name`. The name
/// disambiguates the hour that repeats when summer time ends.
fn resolve_in_zone(zone: &TimeZone, name: &str, clock: DateTime) -> Option<Timestamp> {
    let found = zone.to_ambiguous_timestamp(clock);
    let mut passes = [found.earlier(), found.later()].into_iter().flatten();
    passes.find(|time| zone.to_datetime(*time) == clock && is_called(zone, name, *time))
}

/// Returns the moment at which clocks show `clock` with an abbreviation such as `CET`.
pub(super) fn locate_abbreviated(
    name: &str,
    clock: DateTime,
    local: &LocalZone,
) -> Result<Timestamp> {
    // What `date` prints on this machine means this machine's zone.
    if let Some(time) = local.get().ok().and_then(|zone| resolve_in_zone(zone, name, clock)) {
        return Ok(time);
    }

    // CST is used in America and in China. And people write CET also while their clocks show
    // CEST. So all zones that use the name in any season must agree.
    let around = Offset::UTC.to_timestamp(clock)?;
    let zones = tz::db().available().filter_map(|zone| TimeZone::get(zone.as_str()).ok());
    let zones = zones.filter(|zone| uses(zone, name, around));
    let mut readings = zones.map(|zone| resolve_in_zone(&zone, name, clock));
    let first = readings.next().with_context(|| {
        format!("{name} is no known time zone, such as +01:00 or Europe/Berlin: {FORMS}")
    })?;
    first.filter(|_| readings.all(|other| other == first)).with_context(|| {
        format!("{name} is ambiguous on that day: write the offset instead, such as +01:00")
    })
}
