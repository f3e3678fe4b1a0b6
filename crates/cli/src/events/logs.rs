//! `quire events`: lists, appends to, reads, follows and drops the event logs of a database.
//!
//! *Invariant*: an event is one line of JSON, in the form that the HTTP API has.

use std::io::{self, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use clap::{Args, Subcommand};
use hyper::StatusCode;
use serde_json::Value as Json;
use serde_json::value::RawValue;
use tokio::io::Interest;
use tokio::net::unix::pipe;

use crate::output::escape::one_line;
use crate::output::table::{Output, OutputMode};
use quire_client::{Options, Value};
use quire_events::db::{Cluster, Database, Fate, WriteId};
use quire_events::feed::{self, Feed as _, Kind, Position, SqlFeed};
use quire_events::limits::{PAGE_EVENTS_MAX, PAYLOAD_BYTES_MAX};
use quire_events::log::{Error, Event, Filter, Log};
use quire_events::{http, schema};

use super::checkpoints;
use crate::access::users::AdminArgs;
use crate::api::{Api, RefusedRequest};
use crate::data::database::ClusterArgs;
use crate::process::{CommandError, note, say};

/// Limit of standard input. UTF-16 takes up to twice the bytes of the payload.
const INPUT_BYTES_MAX: usize = 4 * PAYLOAD_BYTES_MAX;

/// Pause of `follow` after the cluster has not answered.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Subcommand)]
pub enum EventsCommand {
    /// List the logs, with the number of the last event of each
    List(ListArgs),
    /// Append one event; the database, the tables and the log are created if they are missing
    Append(AppendArgs),
    /// Print events, one line of JSON for each
    Read {
        #[command(flatten)]
        selection: EventSelection,
        /// Print at most this many events [default: all]
        #[arg(long, value_name = "N")]
        limit: Option<usize>,
        /// Print the newest event first
        #[arg(long, conflicts_with = "after")]
        backward: bool,
        /// With --backward: begin before this position
        #[arg(long, value_name = "POSITION", requires = "backward", conflicts_with = "after")]
        before: Option<Position>,
    },
    /// Print events like read, and then each new event
    Follow(EventSelection),
    /// List the checkpoints of consumers, and how many events each is behind
    Checkpoints(ListArgs),
    /// Remove a log with all its events; its readers then get an error
    Drop {
        /// Name of the database
        database: String,
        /// Name of the log
        log: String,
    },
}

#[derive(Clone, Debug, Args)]
pub struct ListArgs {
    /// Name of the database
    database: String,
    /// Output format of the list
    #[arg(long, value_enum, default_value_t)]
    mode: OutputMode,
}

#[derive(Clone, Debug, Args)]
pub struct AppendArgs {
    /// Name of the database
    database: String,
    /// Name of the log
    log: String,
    /// Type of the event
    #[arg(value_name = "TYPE")]
    kind: String,
    /// Content of the event, as JSON (- for standard input)
    #[arg(allow_negative_numbers = true)]
    data: Option<String>,
    /// Id of the event; with it, a repeat of the command appends nothing
    #[arg(long)]
    id: Option<String>,
    /// The entity that has produced the event, such as order/7
    #[arg(long, value_name = "TYPE/ID", value_parser = parse_source)]
    source: Option<(String, String)>,
    /// Append only if the source has this version; 0 means a new source
    #[arg(long, value_name = "N", requires = "source")]
    expected_version: Option<u64>,
    /// A tag of the event; may be repeated
    #[arg(long)]
    tag: Vec<String>,
}

#[derive(Clone, Debug, Args)]
pub struct EventSelection {
    /// Name of the database
    database: String,
    /// Name of the log
    log: String,
    /// Kind of the log: log, conductor, persistence or stream
    #[arg(long, default_value = "log")]
    kind: Kind,
    /// Begin after this position, or `now`
    #[arg(long, value_name = "POSITION", default_value = "0", value_parser = parse_start)]
    after: ReadStart,
    /// Only events with one of these types; may be repeated
    #[arg(long = "type", value_name = "TYPE")]
    types: Vec<String>,
    /// Only events with all of these tags; may be repeated
    #[arg(long)]
    tag: Vec<String>,
    /// Only the events of this entity, such as order/7
    #[arg(long, value_name = "TYPE/ID", value_parser = parse_source)]
    source: Option<(String, String)>,
}

#[derive(Clone, Copy, Debug)]
enum ReadStart {
    Now,
    After(Position),
}

fn parse_start(text: &str) -> Result<ReadStart, Error> {
    if text == "now" { Ok(ReadStart::Now) } else { text.parse().map(ReadStart::After) }
}

fn parse_source(text: &str) -> Result<(String, String), &'static str> {
    let (kind, id) = text.split_once('/').ok_or("give a type and an id, such as order/7")?;
    Ok((kind.to_owned(), id.to_owned()))
}

pub(crate) async fn run(args: &AdminArgs<EventsCommand>) -> Result<(), CommandError> {
    let cluster = &args.cluster;
    let done = match &args.command {
        EventsCommand::List(ListArgs { database, mode }) => {
            list(&*open(cluster, database, false)?, *mode).await
        }
        EventsCommand::Append(event) => {
            let body = event.body().map_err(|error| CommandError::Usage(format!("{error:#}")))?;
            append(open(cluster, &event.database, true)?, &event.log, body.as_bytes()).await
        }
        EventsCommand::Read { selection, limit, backward, before } => {
            let limit = limit.unwrap_or(usize::MAX);
            if *backward {
                read_backward(cluster, selection, *before, limit).await
            } else {
                read(cluster, selection, limit).await
            }
        }
        EventsCommand::Follow(selection) => follow(cluster, selection).await,
        EventsCommand::Checkpoints(ListArgs { database, mode }) => {
            checkpoints::list(open(cluster, database, false)?, *mode).await
        }
        EventsCommand::Drop { database, log } => drop_log(&cluster.api(), database, log).await,
    };
    Ok(done?)
}

fn open(cluster: &ClusterArgs, database: &str, create: bool) -> Result<Arc<dyn Database>> {
    let client = cluster.client_with(Options { create, ..Options::default() })?;
    Ok(Arc::new(Cluster::new(client.database(database))))
}

async fn list(db: &dyn Database, mode: OutputMode) -> Result<()> {
    let mut rows: Vec<Vec<Value>> = Vec::new();
    for log in feed::list(db).await? {
        rows.push(vec![log.kind.to_string().into(), log.name.into(), log.head.into()]);
    }
    Output::stdout(mode).table(&["kind", "name", "head"], &rows)
}

/// Uses the node's route, which checks the role and writes the audit line.
async fn drop_log(api: &Api, database: &str, log: &str) -> Result<()> {
    // The node skips an empty part of a path, so the request would reach another route.
    ensure!(!database.is_empty() && !log.is_empty(), "a name must not be empty");
    let answer = api.delete(&http::log_path(database, log)).await?;
    let count = &answer["dropped_events"];
    say(format_args!("{log}: dropped, with {count} event{}", if count == 1 { "" } else { "s" }));
    Ok(())
}

impl AppendArgs {
    /// Returns the body of the HTTP request. It is joined as text, so that numbers keep all digits.
    fn body(&self) -> Result<String> {
        let quote = |text: &str| Json::from(text).to_string();
        let tags: Vec<String> = self.tag.iter().map(|tag| quote(tag)).collect();
        let mut event = format!(r#""type":{},"tags":[{}]"#, quote(&self.kind), tags.join(","));
        if let Some(id) = &self.id {
            event += &format!(r#","id":{}"#, quote(id));
        }
        if let Some(data) = &self.data {
            let text = if data == "-" { input().context("standard input")? } else { data.clone() };
            let data: &RawValue = serde_json::from_str(&text).context("DATA is not JSON")?;
            event += &format!(r#","data":{data}"#);
        }
        let mut body = format!(r#"{{"events":[{{{event}}}]"#);
        if let Some((kind, id)) = &self.source {
            body += &format!(r#","source":{{"type":{},"id":{}"#, quote(kind), quote(id));
            if let Some(version) = self.expected_version {
                body += &format!(r#","expected_version":{version}"#);
            }
            body.push('}');
        }
        Ok(body + "}")
    }
}

fn input() -> Result<String> {
    let mut bytes = Vec::new();
    io::stdin().take(INPUT_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() <= INPUT_BYTES_MAX, "an event holds at most {PAYLOAD_BYTES_MAX} bytes");
    Ok(quire_base::text::decode(&bytes)?)
}

async fn append(db: Arc<dyn Database>, log: &str, body: &[u8]) -> Result<()> {
    let mut answer = http::append(db.clone(), log, body, WriteId::random()).await;
    if answer.as_ref().is_err_and(|it| it.code == "NO_LOG" || it.code == "NO_TABLES") {
        // Tables of an earlier version stay as they are: their application updates them.
        if schema::check(&*db).await.is_err() {
            schema::create_schema(&*db).await?;
        }
        Log::open(db.clone(), log).await?;
        answer = http::append(db, log, body, WriteId::random()).await;
    }
    say(answer.map_err(|refusal| anyhow!("{}", refusal.message))?.trim_end());
    Ok(())
}

impl EventSelection {
    async fn open(&self, cluster: &ClusterArgs) -> Result<(SqlFeed, Position, Vec<Filter>)> {
        let db = open(cluster, &self.database, false)?;
        let feed = match SqlFeed::open(db, self.kind, &self.log).await {
            Err(Error::Gone(_)) => bail!("there is no log {}: see `quire events list`", self.log),
            opened => opened?,
        };
        let after = match self.after {
            ReadStart::Now => feed.head().await?,
            ReadStart::After(position) => position,
        };
        let (types, tags, source) = (self.types.clone(), self.tag.clone(), self.source.clone());
        Ok((feed, after, vec![Filter { types, tags, source }]))
    }

    /// Adds advice to the error of a read past the log's end. Only the node knows where to resume.
    async fn explain(&self, cluster: &ClusterArgs, after: Position, error: Error) -> anyhow::Error {
        if !matches!(error, Error::BeyondHead { .. }) {
            return error.into();
        }
        let path = http::log_path(&self.database, &self.log);
        let page = format!("{path}?kind={}&after={after}&limit=1", self.kind);
        let is_lost = |refused: &RefusedRequest| refused.status == StatusCode::GONE;
        match cluster.api().get(&page).await {
            Err(why) if why.downcast_ref().is_some_and(is_lost) => anyhow!("{why} (with --after)"),
            _ => anyhow!("{error} Choose where to continue with --after"),
        }
    }
}

/// Prints the events that the log has now. So the command ends also while others append.
async fn read(cluster: &ClusterArgs, selection: &EventSelection, mut left: usize) -> Result<()> {
    let (feed, mut after, any_of) = selection.open(cluster).await?;
    let mut end = u64::MAX;
    while left > 0 && after.number() < end {
        let page = match feed.read(after, &any_of, left.min(PAGE_EVENTS_MAX)).await {
            Ok(page) => page,
            Err(error) => return Err(selection.explain(cluster, after, error).await),
        };
        if !print(&page.events)? {
            break;
        }
        (after, end) = (page.next, end.min(page.head));
        left = left.saturating_sub(page.events.len());
    }
    Ok(())
}

async fn read_backward(
    cluster: &ClusterArgs,
    selection: &EventSelection,
    mut before: Option<Position>,
    mut left: usize,
) -> Result<()> {
    let (feed, _, any_of) = selection.open(cluster).await?;
    while left > 0 {
        let page = feed.read_backward(before, &any_of, left).await?;
        if !print(&page.events)? || page.next.is_none() {
            break;
        }
        before = page.next;
        left -= page.events.len();
    }
    Ok(())
}

async fn follow(cluster: &ClusterArgs, selection: &EventSelection) -> Result<()> {
    let (feed, after, any_of) = selection.open(cluster).await?;
    let mut events = feed::follow(feed, after, any_of);
    let mut closed = std::pin::pin!(output_closed());
    loop {
        let next = tokio::select! {
            biased;
            () = &mut closed => return Ok(()),
            next = events.next() => next,
        };
        match next {
            Err(Error::Db(error)) if error.fate() != Fate::Reject => {
                note(format_args!("warning: {error}; trying again"));
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            Err(error) => return Err(selection.explain(cluster, events.position(), error).await),
            Ok(event) => {
                if !print(&[event])? {
                    return Ok(());
                }
            }
        }
    }
}

/// Waits until standard output is a pipe without a reader. While the log has no new events, no
/// failing write would show that.
async fn output_closed() {
    let output = io::stdout().as_fd().try_clone_to_owned();
    // The checked constructor would make the pipe non-blocking, also for `print`.
    if let Ok(output) = output.and_then(pipe::Sender::from_owned_fd_unchecked)
        && output.ready(Interest::ERROR).await.is_ok()
    {
        return;
    }
    std::future::pending().await
}

/// Returns false if the pipe is closed.
fn print(events: &[Event]) -> Result<bool> {
    let mut lines = String::new();
    for event in events {
        // In JSON, raw line ends and tabs occur only between tokens, so they must not be escaped.
        lines += &one_line(&http::event_json(event).replace(['\n', '\r', '\t'], " "));
        lines.push('\n');
    }
    let mut out = io::stdout().lock();
    match out.write_all(lines.as_bytes()).and_then(|()| out.flush()) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(anyhow!("cannot write the events: {error}")),
    }
}
