//! `quire history`: what can be restored, and the commits that an operator may look for.

use anyhow::{Result, bail, ensure};
use clap::Args;
use hyper::Method;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::{Value as Json, json};

use crate::api::answers::ArchiveList;
use crate::output::table::{Output, OutputMode};
use crate::scratch;
use quire_backup::encryption::Identities;
use quire_backup::history::{
    self, HistoryReport, NotableCommit, REPLAYED_BYTES_MAX, Timeline, VersionSpan, show_time,
};
use quire_base::DatabaseName;
use quire_client::Value;

use super::past::timelines_at;
use crate::api::{Api, UnansweredRequest};
use crate::backup::keys::IdentityArgs;
use crate::data::database::ClusterArgs;
use crate::process::{note, unless_interrupted};

#[derive(Clone, Debug, Args)]
pub struct HistoryArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Output format; the tables for people have local times, and the others UTC
    #[arg(long, value_enum, default_value_t)]
    mode: OutputMode,
    /// Find the SQL and the tables of all listed commits, however much must be replayed here
    #[arg(long)]
    full: bool,
    #[command(flatten)]
    identity: IdentityArgs,
    /// Name of the database, or _quire for the users and settings
    #[arg(value_parser = DatabaseName::stored)]
    database: DatabaseName,
    /// Directory or s3://bucket/prefix of the archive; with it, no cluster is needed
    #[arg(value_name = "DESTINATION")]
    destination: Option<String>,
}

pub(crate) async fn history(args: &HistoryArgs) -> Result<()> {
    let report = unless_interrupted(read(args)).await?;
    show(&report, args.mode)?;
    for text in &report.notes {
        note(format_args!("note: {text}"));
    }
    ensure!(report.faults.is_empty(), "{}", report.faults.join("; "));
    Ok(())
}

async fn read(args: &HistoryArgs) -> Result<HistoryReport> {
    let HistoryArgs { cluster, full, identity, database, destination, .. } = args;
    let keys = identity.read()?;
    let bytes_max = if *full { u64::MAX } else { REPLAYED_BYTES_MAX };

    if let Some(destination) = destination {
        let timelines = timelines_at(destination, database).await?;
        ensure!(!timelines.is_empty(), "{destination} has no archive of {database}");
        let mut report = history::report(&timelines).await?;
        add_details(&mut report, &timelines, &keys, bytes_max).await;
        return Ok(report);
    }

    let api = cluster.api();
    let path = format!("/db/{database}/archive");
    // If this flush fails, the archive can still be listed.
    let flushed = api.call(Method::POST, &path, Json::Null).await;
    // Each further request would wait for a leader just as long.
    let flushed = match flushed {
        Err(error) if error.is::<UnansweredRequest>() => {
            bail!(
                "{error:#}. With the directory or bucket of the archive, this command needs no \
                 cluster"
            )
        }
        flushed => flushed,
    };
    super::past::print_other_clusters(&api, database).await;
    // The leader never gets a private key, and must not spend long on a replay.
    let replays_here = *full || !keys.is_empty();
    let option = if replays_here { "" } else { "?details" };
    let mut report: HistoryReport = api.get_as(&format!("{path}{option}")).await?;

    if let Err(error) = flushed {
        report.add_note(format!("the newest commits may be missing: {error}"));
    }
    if replays_here {
        match read_timelines(&api, database).await {
            Ok(timelines) => add_details(&mut report, &timelines, &keys, bytes_max).await,
            Err(error) => report.add_note(format!("SQL and tables are not shown: {error:#}")),
        }
    }
    Ok(report)
}

async fn add_details(
    report: &mut HistoryReport,
    timelines: &[Timeline],
    keys: &Identities,
    bytes_max: u64,
) {
    history::add_details(report, timelines, keys, &scratch::directory(), bytes_max).await;
}

/// Reads the timelines of the database at the destinations where the cluster archives it.
async fn read_timelines(api: &Api, database: &DatabaseName) -> Result<Vec<Timeline>> {
    let listed = ArchiveList::get(api, Some(database.as_str())).await?;
    let mut timelines = Vec::new();
    for destination in listed.destinations_of(database.as_str()) {
        let found = timelines_at(destination, database).await?;
        ensure!(!found.is_empty(), "this machine does not see the archive at {destination}");
        timelines.extend(found);
    }
    Ok(timelines)
}

/// Writes a time with the offset of `zone`, in a form that `--as-of` reads.
fn show_in(zone: &TimeZone, ms: u64) -> String {
    match Timestamp::from_millisecond(ms.cast_signed()) {
        Ok(time) if !zone.to_offset(time).is_zero() => {
            format!("{:.3}", time.display_with_offset(zone.to_offset(time)))
        }
        _ => show_time(ms).to_string(),
    }
}

fn show(report: &HistoryReport, mode: OutputMode) -> Result<()> {
    let is_for_people = mode.is_for_people();
    if !is_for_people {
        super::time::print_utc_hint();
    }
    let zone = if is_for_people { TimeZone::system() } else { TimeZone::UTC };
    let time = |ms: u64| Value::from(show_in(&zone, ms));
    let number = |number: u64| Value::from(number.cast_signed());
    let text = |text: Option<String>| match text {
        None if !is_for_people => Value::Null,
        text => text.unwrap_or_default().into(),
    };

    let span_row = |it: &VersionSpan| -> [Value; 6] {
        let end = json!(it.end).as_str().unwrap_or_default().replace('_', " ");
        [
            number(it.first_version),
            time(it.first_ms),
            number(it.last_version),
            time(it.last_ms),
            end.into(),
            it.timeline.clone().into(),
        ]
    };
    // Versions begin again in each timeline, so a commit needs its timeline if there are several.
    let has_timelines = report.spans.windows(2).any(|two| two[0].timeline != two[1].timeline);
    let width = if has_timelines || !is_for_people { 7 } else { 6 };
    let commit_row = |it: &NotableCommit| {
        let changes = if it.commit.changes_schema { "schema" } else { "rows" };
        let mut row = vec![
            time(it.commit.time_ms),
            number(it.commit.version),
            number(it.commit.pages.into()),
            changes.into(),
            text(it.tables.as_ref().map(|tables| tables.join(", "))),
            text(it.sql.clone()),
            it.timeline.clone().into(),
        ];
        row.truncate(width);
        row
    };

    let mut output = Output::stdout(mode);
    output.table(
        &["from", "from_time", "to", "to_time", "end", "line"],
        &report.spans.iter().map(span_row).collect::<Vec<_>>(),
    )?;
    output.table(
        &["time", "version", "pages", "changes", "tables", "sql", "line"][..width],
        &report.commits.iter().map(commit_row).collect::<Vec<_>>(),
    )
}
