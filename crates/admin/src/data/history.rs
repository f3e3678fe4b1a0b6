//! `quire archive` and `quire history`. `past` reads an archive for the other commands, and
//! `settings` brings back those of a cluster.

pub mod past;
pub(super) mod settings;
pub mod time;

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use clap::{Args, Subcommand};
use hyper::Method;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use quire_backup::Place;
use quire_backup::history::{self, Line, Span, Summary, show_time};
use quire_base::DatabaseName;
use quire_client::Value;
use quire_output::table::{Mode, Output};

use crate::api::Api;
use crate::data::database::ClusterArgs;
use crate::data::keys::IdentityArgs;
use crate::process::{note, say, unless_interrupted};

#[derive(Clone, Debug, Subcommand)]
pub enum ArchiveCommand {
    /// Archive each commit of a database from now on; waits for the first backup
    On {
        /// Name of the database
        #[arg(value_parser = DatabaseName::new)]
        database: DatabaseName,
        /// Directory that all members share, or s3://bucket/prefix
        place: String,
        /// Time for which each commit can be restored, such as 12h or 90d [default: 30d, or as it is]
        #[arg(long, value_name = "TIME", value_parser = crate::args::parse_duration)]
        keep: Option<Duration>,
    },
    /// End the archive of a database; its files stay
    Off {
        /// Name of the database
        #[arg(value_parser = DatabaseName::new)]
        database: DatabaseName,
    },
    /// List the archives with their lags and gaps; exits with 1 if one fails
    Status {
        /// Output format
        #[arg(long, value_enum, default_value_t)]
        mode: Mode,
    },
    /// Read and replay all files of an archive
    Verify {
        /// Name of the database
        #[arg(value_parser = DatabaseName::stored)]
        database: DatabaseName,
        /// Directory or s3://bucket/prefix; with it, no cluster is needed
        place: Option<String>,
        #[command(flatten)]
        identity: IdentityArgs,
    },
}

#[derive(Deserialize)]
struct Status {
    database: String,
    destination: String,
    keep_seconds: u64,
    version: Option<u64>,
    lag_seconds: f64,
    is_dropped: bool,
    gaps: Vec<u64>,
    error: Option<String>,
}

impl Status {
    fn keep(&self) -> String {
        match self.keep_seconds {
            seconds if seconds % 86_400 == 0 => format!("{}d", seconds / 86_400),
            seconds => humantime::format_duration(Duration::from_secs(seconds)).to_string(),
        }
    }
}

async fn statuses(api: &Api) -> Result<Vec<Status>> {
    Ok(serde_json::from_value(api.get("/archives").await?["archives"].take())?)
}

fn warn(answer: &Json) {
    answer["warning"].as_str().inspect(|warning| note(format_args!("warning: {warning}")));
}

fn number(number: u64) -> Value {
    number.cast_signed().into()
}

fn time(ms: u64) -> Value {
    show_time(ms).to_string().into()
}

pub(crate) async fn archive(api: &Api, command: &ArchiveCommand) -> Result<()> {
    match command {
        ArchiveCommand::On { database, place, keep } => {
            let body = json!({ "destination": place, "keep_seconds": keep.map(|it| it.as_secs()) });
            warn(&api.call(Method::PUT, &format!("/db/{database}/archive"), body).await?);
            let backup = unless_interrupted(wait_for_backup(api, database)).await;
            let (version, keep) = backup.context("the archive is on, but has no backup yet")?;
            say(format_args!(
                "{database}: archived up to version {version}, and from now on, for {keep}"
            ));
        }
        ArchiveCommand::Off { database } => {
            warn(&api.call(Method::DELETE, &format!("/db/{database}/archive"), Json::Null).await?);
            say(format_args!("{database}: the archive is off; its files stay"));
        }
        ArchiveCommand::Status { mode } => show_statuses(&statuses(api).await?, *mode)?,
        ArchiveCommand::Verify { database, place, identity } => {
            unless_interrupted(verify(api, database, place.as_deref(), identity)).await?;
        }
    }
    Ok(())
}

/// Waits for the database's first backup, and for that of the users and settings. Returns its
/// version, and the kept time.
async fn wait_for_backup(api: &Api, database: &DatabaseName) -> Result<(u64, String)> {
    loop {
        let all = statuses(api).await?;
        let own =
            all.iter().rfind(|it| it.database == database.as_str()).context("it was turned off")?;
        let system = all
            .iter()
            .filter(|it| it.database.starts_with('_') && it.destination == own.destination);
        let both: Vec<&Status> = system.chain([own]).collect();
        if let Some(error) = both.iter().find_map(|it| it.error.as_ref()) {
            bail!("{error}");
        }
        if let Some(version) = own.version.filter(|_| both.iter().all(|it| it.version.is_some())) {
            return Ok((version, own.keep()));
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

fn show_statuses(all: &[Status], mode: Mode) -> Result<()> {
    let row = |it: &Status| -> [Value; 7] {
        let lag =
            if it.is_dropped { "dropped".to_owned() } else { format!("{:.1}s", it.lag_seconds) };
        let (version, gaps) =
            (it.version.map_or(Value::Null, number), number(it.gaps.len() as u64));
        let error = it.error.clone().unwrap_or_default();
        [
            it.database.clone().into(),
            it.destination.clone().into(),
            it.keep().into(),
            version,
            lag.into(),
            gaps,
            error.into(),
        ]
    };
    let columns = ["database", "destination", "keep", "version", "lag", "gaps", "error"];
    Output::stdout(mode).table(&columns, &all.iter().map(row).collect::<Vec<_>>())?;
    match all.iter().find_map(|it| Some((&it.database, it.error.as_ref()?))) {
        Some((database, error)) => bail!("the archive of {database} fails: {error}"),
        None => Ok(()),
    }
}

async fn verify(
    api: &Api,
    database: &DatabaseName,
    place: Option<&str>,
    identity: &IdentityArgs,
) -> Result<()> {
    let (keys, source) = (identity.read()?, past::Source::find(api, database, place).await?);
    let (mut lines, mut faults) = (source.lines(database, None).await?, Vec::new());
    let mut is_all_read = true;
    for line in &mut lines {
        let (found, is_read) = history::verify(line, &keys, &std::env::temp_dir()).await?;
        let how = if is_read { "can restore" } else { "has the files of" };
        history::spans(line).iter().for_each(|span| say(format_args!("{how} {span}")));
        is_all_read &= is_read;
        faults.extend(found);
    }
    source.note_end(&lines);
    faults.iter().for_each(|fault| note(format_args!("error: {fault}")));
    ensure!(faults.is_empty(), "the archive of {database} has faults: {}", faults.len());
    ensure!(is_all_read, "the archive is encrypted: give --identity to check its content");
    Ok(())
}

#[derive(Clone, Debug, Args)]
pub struct HistoryArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Output format
    #[arg(long, value_enum, default_value_t)]
    mode: Mode,
    /// Name of the database
    #[arg(value_parser = DatabaseName::new)]
    database: DatabaseName,
    /// Directory or s3://bucket/prefix of the archive; with it, no cluster is needed
    place: Option<String>,
}

pub(crate) async fn history(args: &HistoryArgs) -> Result<()> {
    let HistoryArgs { cluster, mode, database, place } = args;
    let Summary { spans, commits, faults } = match place {
        Some(place) => {
            let lines: Vec<Line> =
                history::lines_of(&Place::parse(place).await?, Some(database.as_str())).await?;
            ensure!(!lines.is_empty(), "{place} has no archive of {database}");
            history::summarize(&lines).await?
        }
        None => {
            let (api, path) = (cluster.api(), format!("/db/{database}/archive"));
            // An archive that is behind still has a history.
            let _ = api.call(Method::POST, &path, Json::Null).await;
            serde_json::from_value(api.get(&path).await?)?
        }
    };
    let span_row = |it: &Span| -> [Value; 6] {
        let end = json!(it.end).as_str().unwrap_or_default().replace('_', " ");
        [
            number(it.first_version),
            time(it.first_ms),
            number(it.last_version),
            time(it.last_ms),
            end.into(),
            it.line.clone().into(),
        ]
    };
    let commit_row = |it: &history::Commit| -> [Value; 4] {
        let changes = if it.changes_schema { "schema" } else { "rows" };
        [time(it.time_ms), number(it.version), number(it.pages.into()), changes.into()]
    };
    let mut output = Output::stdout(*mode);
    output.table(
        &["from", "from_time", "to", "to_time", "end", "line"],
        &spans.iter().map(span_row).collect::<Vec<_>>(),
    )?;
    output.table(
        &["time", "version", "pages", "changes"],
        &commits.iter().map(commit_row).collect::<Vec<_>>(),
    )?;
    time::note_utc();
    ensure!(faults.is_empty(), "{}", faults.join("; "));
    Ok(())
}
