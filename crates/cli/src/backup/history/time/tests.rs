//! An operator in Berlin wants the data of 14:05, and pastes that time from any source. Each format
//! must give the same moment, or be refused with the reason.

use anyhow::Result;
use jiff::Timestamp;
use jiff::tz::TimeZone;

use quire_backup::history::AsOf;

use super::{LocalZone, describe, parse_at};

/// A Sunday, at 15:00 in Berlin.
const NOW: &str = "2026-12-27T14:00:00Z";

fn zone(name: &str) -> LocalZone {
    LocalZone::from(TimeZone::get(name).unwrap())
}

fn parse(text: &str, local: &LocalZone) -> Result<AsOf, String> {
    parse_at(text, NOW.parse().unwrap(), local).map_err(|error| error.to_string())
}

fn at(time: &str) -> Result<AsOf, String> {
    Ok(AsOf::Time(time.parse::<Timestamp>().unwrap().as_millisecond().unsigned_abs()))
}

#[test]
fn the_forms_of_one_moment_agree() {
    let berlin = zone("Europe/Berlin");
    for text in [
        "55 minutes ago",
        "55m ago",
        "55 Minutes Ago",
        "14:05",
        " 14:05:00\n",
        "2:05pm",
        "2:05\u{202f}PM",
        "today 14:05",
        "Sunday 14:05",
        "14:05 +01:00",
        "14:05 Europe/Berlin",
        "2026-12-27T14:05",
        "2026-12-27 08:05 EST",
        "Sun 27 Dec 13:05:00 GMT 2026",
        "13:05 utc",
        "18:35 +05:30",
        "07:05 America/Chicago",
        "@1798376700",
        "@1798376700.000999999",
        "2026-12-27 14:05",
        "2026-12-27 14:05 CET",
        "2026-12-27T13:05:00.000Z",
        "2026-12-27T13:05:00Z[Asia/Tokyo]",
        "2026-12-27T14:05:00+01:00[Europe/Berlin]",
        "2026-12-27T13:05:00 UTC",
        "2026-12-27 08:05-05:00",
        "2026-12-27 08:05:00 -0500",
        "2026-12-27 13:05:00 UTC",
        "20261227T130500Z",
        "27.12.2026 14:05",
        "Dec 27 14:05:00",
        "Sun Dec 27 14:05:00 CET 2026",
        "Sun Dec 27 02:05:00 PM CET 2026",
        "Sun 27 Dec 2026 01:05:00 PM UTC",
        "Sun Dec 27 10:05:00 -03 2026",
        "Sun Dec 27 14:05:00 2026 +0100",
        "Sun 2026-12-27 14:05:00 CET",
        "Sun, 27 Dec 2026 13:05:00 GMT",
    ] {
        assert_eq!(parse(text, &berlin), at("2026-12-27T13:05:00Z"), "{text}");
    }
}

#[test]
fn missing_parts_come_from_the_recent_past() {
    let berlin = zone("Europe/Berlin");
    for (text, time) in [
        ("yesterday", "2026-12-25T23:00:00Z"),
        ("yesterday 14:00", "2026-12-26T13:00:00Z"),
        ("noon", "2026-12-27T11:00:00Z"),
        ("12:30am", "2026-12-26T23:30:00Z"),
        ("friday 9:05", "2026-12-25T08:05:00Z"),
        ("last friday 9:05", "2026-12-25T08:05:00Z"),
        ("last sunday 9:05", "2026-12-20T08:05:00Z"),
        ("friday noon", "2026-12-25T11:00:00Z"),
        ("last friday", "2026-12-24T23:00:00Z"),
        ("1h 30m ago", "2026-12-27T12:30:00Z"),
        ("2026-12-27", "2026-12-26T23:00:00Z"),
        ("01.02.2026", "2026-01-31T23:00:00Z"),
        ("Dec 30 10:00", "2025-12-30T09:00:00Z"),
        // It is Monday there already.
        ("02:00 Pacific/Auckland", "2026-12-27T13:00:00Z"),
        // The clocks showed this time twice.
        ("Sun Oct 25 02:30:00 CEST 2026", "2026-10-25T00:30:00Z"),
        ("Sun Oct 25 02:30:00 CET 2026", "2026-10-25T01:30:00Z"),
    ] {
        assert_eq!(parse(text, &berlin), at(time), "{text}");
    }
    assert_eq!(parse("17", &berlin), Ok(AsOf::Version(17)));
    assert_eq!(parse("Latest", &berlin), Ok(AsOf::Latest));
}

#[test]
fn a_doubtful_time_is_refused() {
    let berlin = zone("Europe/Berlin");
    for (text, words) in [
        ("2026-10-25 02:30", "clocks were changed"),
        ("2026-03-29 02:30", "clocks were changed"),
        ("2026-12-27 15:01", "future"),
        ("15:01", "add \"yesterday\""),
        ("@1798376700000", "seconds since 1970"),
        ("", "write a version"),
        ("UTC", "write a version"),
        ("Dec 2026", "write a version"),
        ("14:05 14:06", "write a version"),
        ("yesterday 2026-12-27", "write a version"),
        ("14:05 (UTC)", "write a version"),
        ("10 ago", "write an age"),
        ("1969-01-01", "before 1970"),
        ("99999 years ago", "before 1970"),
        ("5M ago", "write min or months"),
        ("2026-02-30 10:00", "no such day"),
        ("Mon Dec 27 14:05:00 2026", "no such day"),
        ("2026-12-26T14-05", "write a version"),
        ("2026-12-26 14-05", "write a version"),
        ("25:00", "write a version"),
        ("14:05 AM", "write a version"),
        ("01/02/2026", "write a version"),
        ("27.12.26", "write a version"),
        ("Dec 26 14", "write a version"),
        ("10:05 CET", "needs a date"),
        ("2026-12-26 10:05 XYZ", "no known time zone"),
        ("2026-12-26 10:05 UTC+1", "no known time zone"),
        ("2026-12-26 10:05 Europe/Bonn", "no known time zone"),
        ("2026-12-27T10:05[Asia/Tokyo]", "write a version"),
        ("2026-12-26 10:05 CST", "ambiguous"),
        ("2026-12-26 10:05 IST", "ambiguous"),
        ("2026-07-01 10:05 CET", "ambiguous"),
        ("2026-12-26 10:05 CEST", "ambiguous"),
    ] {
        let read = parse(text, &berlin);
        assert!(read.as_ref().is_err_and(|error| error.contains(words)), "{text}: {read:?}");
    }
}

#[test]
fn an_abbreviation_of_the_local_zone_is_not_ambiguous() {
    let text = "Sat Dec 26 10:05:00 CST 2026";
    assert_eq!(parse(text, &zone("America/Chicago")), at("2026-12-26T16:05:00Z"));
    assert_eq!(parse(text, &zone("Asia/Shanghai")), at("2026-12-26T02:05:00Z"));
}

#[test]
fn an_abbreviation_with_one_meaning_works_on_any_machine() {
    assert_eq!(parse("2026-12-27 14:05 CET", &zone("UTC")), at("2026-12-27T13:05:00Z"));
    assert_eq!(parse("2026-07-01 14:05 CEST", &zone("UTC")), at("2026-07-01T12:05:00Z"));
}

#[test]
fn a_wrong_variable_stops_only_the_times_that_need_it() {
    let unknown = LocalZone::of_variable("CEST", None);
    let reversed = LocalZone::of_variable("UTC+2", TimeZone::posix("UTC+2").ok());
    for (local, words) in [(unknown, "TZ=CEST is no known"), (reversed, "TZ=UTC+2 is ambiguous")] {
        assert!(parse("2026-12-27 10:05", &local).is_err_and(|error| error.contains(words)));
        assert_eq!(parse("14:05 +01:00", &local), at("2026-12-27T13:05:00Z"));
        assert_eq!(parse("55m ago", &local), at("2026-12-27T13:05:00Z"));
    }
}

#[test]
fn the_reading_has_both_clocks_and_the_age() -> Result<()> {
    assert_eq!(
        describe(1_798_376_700_000, NOW.parse()?, &zone("Europe/Berlin"))?,
        "2026-12-27 14:05:00 +01:00 here, which is 2026-12-27T13:05:00.000Z, 55 minutes ago"
    );
    Ok(())
}
