//! Reads the value of `--as-of`: a version, or a time as people type it. `forms` lists the accepted
//! formats, and `zone` finds its offset from UTC.
//!
//! *Invariant*: an ambiguous text is refused. A time is rounded down, so that it includes no later
//! commit.

mod forms;
#[cfg(test)]
mod tests;
mod zone;

use anyhow::{Result, anyhow, bail, ensure};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

use quire_backup::history::{AsOf, show_time};
use quire_config::duration;

use crate::process::note;
pub use zone::LocalZone;

/// A number from here on is more likely a Unix time than a version.
const UNIX_TIME_MIN: u64 = 1_000_000_000;

const FORMS: &str =
    "write a version, a time like \"2026-12-27 14:05\" or \"10 minutes ago\", or \"latest\"";

/// Reads the value of `--as-of`, and tells the user how it was read.
pub(crate) fn parse_as_of(text: &str) -> Result<AsOf> {
    let now = Timestamp::now();
    let local = LocalZone::of_this_machine();
    let as_of = parse_at(text, now, &local)?;

    match as_of {
        AsOf::Time(ms) => {
            note(format_args!("\"{}\" is read as {}", text.trim(), describe(ms, now, &local)?));
        }
        AsOf::Version(version) if version >= UNIX_TIME_MIN => {
            note(format_args!("{version} is read as a version: for a Unix time, write @{version}"));
        }
        AsOf::Version(_) | AsOf::Latest => {}
    }
    Ok(as_of)
}

/// Tells a user outside of UTC that listed times are not those of the local clock.
pub(crate) fn print_utc_hint() {
    let local = LocalZone::of_this_machine();
    let Ok(zone) = local.get() else { return };

    let now = Timestamp::now().to_zoned_datetime(zone.clone());
    if !now.offset().is_zero() {
        let offset = now.strftime("%:z");
        note(format_args!(
            "note: these times are in UTC, and your clock is at {offset}. Keep the Z when you give \
             one to --as-of"
        ));
    }
}

/// Shows a time on the local clock, in UTC as `quire history` does, and by its age.
fn describe(ms: u64, now: Timestamp, local: &LocalZone) -> Result<String> {
    let time = Timestamp::from_millisecond(i64::try_from(ms)?)?;
    let age = SignedDuration::from_secs(now.duration_since(time).as_secs());
    let in_utc = format!("{}, {} ago", show_time(ms), duration::in_words(age.unsigned_abs()));

    let zone = local.get().cloned().unwrap_or(TimeZone::UTC);
    let here = time.to_zoned_datetime(zone);
    if here.offset().is_zero() {
        return Ok(in_utc);
    }
    Ok(format!("{} here, which is {in_utc}", here.strftime("%Y-%m-%d %H:%M:%S%.f %:z")))
}

/// Reads a version or a time that is not after `now`.
pub fn parse_at(text: &str, now: Timestamp, local: &LocalZone) -> Result<AsOf> {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");

    if text.eq_ignore_ascii_case("latest") || text.eq_ignore_ascii_case("now") {
        return Ok(AsOf::Latest);
    }
    if let Ok(version) = text.parse() {
        return Ok(AsOf::Version(version));
    }

    let time = if let Some(seconds) = text.strip_prefix('@') {
        parse_unix_time(seconds)?
    } else if let Some(age) = strip_ago(&text) {
        let advice = "write an age like \"10 minutes ago\" or \"1h 30m ago\"";
        let age = duration::parse(age, advice).map_err(anyhow::Error::msg)?;
        now.checked_sub(age).map_err(|_| anyhow!("that is before 1970"))?
    } else {
        forms::parse(&text, now, local)?
    };

    if time > now {
        bail!("{time} is in the future: it is {now:.0} now. Check the day and the time zone");
    }
    ensure!(time >= Timestamp::UNIX_EPOCH, "that is before 1970");
    Ok(AsOf::Time(time.as_millisecond().unsigned_abs()))
}

fn strip_ago(text: &str) -> Option<&str> {
    let (age, end) = text.split_at_checked(text.len().checked_sub("ago".len())?)?;
    // The zones of Chicago and Santiago end with the same letters.
    (end.eq_ignore_ascii_case("ago") && !age.contains('/')).then_some(age)
}

/// Reads seconds since 1970, as `date +%s` and `date +%s.%N` print them.
fn parse_unix_time(seconds: &str) -> Result<Timestamp> {
    let wrong = || anyhow!("write seconds since 1970 after the @, such as @1798376700.25");
    let since: SignedDuration = format!("PT{seconds}S").parse().map_err(|_| wrong())?;
    ensure!(seconds.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.'), wrong());
    Timestamp::from_duration(since).map_err(|_| wrong())
}
