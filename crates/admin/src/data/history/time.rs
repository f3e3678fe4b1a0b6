//! Reads the value of `--as-of`: a version, or a time as people type it.

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use jiff::tz::TimeZone;
use jiff::{Timestamp, civil};

use quire_backup::history::AsOf;

pub(in crate::data) fn parse_as_of(text: &str) -> Result<AsOf> {
    parse_at(text.trim(), Timestamp::now(), &TimeZone::system())
}

fn parse_at(text: &str, now: Timestamp, zone: &TimeZone) -> Result<AsOf> {
    // As `date` and `git log` write them, offsets have a blank before them.
    let text = &text.replace(" UTC", "Z").replace(" +", "+").replace(" -", "-");
    let time = if text == "latest" || text == "now" {
        return Ok(AsOf::Latest);
    } else if let Ok(version) = text.parse() {
        return Ok(AsOf::Version(version));
    } else if let Some(age) = text.strip_suffix("ago") {
        now.checked_sub(humantime::parse_duration(age.trim())?)?
    } else if let Ok(time) = text.parse::<Timestamp>() {
        time
    } else if let Ok(local) = text.parse::<civil::DateTime>() {
        let time = zone.to_ambiguous_timestamp(local).unambiguous();
        time.map_err(|_| {
            anyhow!("the clocks were changed at that time: add the offset, such as +01:00")
        })?
    } else {
        bail!(
            "write a version, a time like \"2026-12-27 14:05\" or \"10 minutes ago\", or \"latest\""
        );
    };
    ensure!(time <= now, "{time} is in the future");
    Ok(AsOf::Time(time.as_millisecond().try_into().context("that is before 1970")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_is_a_version_or_a_time_without_doubt() -> Result<()> {
        let (now, zone) = ("2026-12-27T14:00:00Z".parse()?, TimeZone::get("Europe/Berlin")?);
        let parse = |text| parse_at(text, now, &zone).map_err(|error| error.to_string());
        let ten_minutes_ago = Ok(AsOf::Time(1_798_379_400_000));
        for text in [
            "10 minutes ago",
            "10m ago",
            "2026-12-27 14:50",
            "2026-12-27T13:50:00.000Z",
            "2026-12-27 08:50-05:00",
            "2026-12-27 08:50:00 -0500",
            "2026-12-27 13:50:00 UTC",
        ] {
            assert_eq!(parse(text), ten_minutes_ago, "{text}");
        }
        assert_eq!((parse("17"), parse("latest")), (Ok(AsOf::Version(17)), Ok(AsOf::Latest)));
        for (text, words) in [
            ("2026-10-25 02:30", "clocks were changed"),
            ("2026-12-27 15:01", "future"),
            ("noon", "write a version"),
            ("1969-01-01", "before 1970"),
        ] {
            assert!(parse(text).is_err_and(|error| error.contains(words)), "{text}");
        }
        Ok(())
    }
}
