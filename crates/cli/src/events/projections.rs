//! `quire projections`: shows and controls the projections of an application that uses
//! `quire-events`.
//!
//! *Invariant*: the command runs no handler. It records a request, and the application's projectors
//! do the work. So ending the command does not end a rebuild.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail, ensure};
use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressStyle};

use crate::output::table::Output;
use quire_client::Value;
use quire_events::db::{Cluster, Database};
use quire_events::http::lags::CheckpointLag;
use quire_events::poison::{Poison, State};
use quire_events::projections::Error;
use quire_events::projections::admin::{self, Generation, Passed, Status};

use super::checkpoints::all_checkpoints;
use crate::data::database::ListingArgs;
use crate::process::{note, plural, say, shell_word};

/// Beginning of the name of a consumer's checkpoint.
const CONSUMER: &str = "reactor:";

/// Interval at which a rebuild's progress is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone, Debug, Args)]
pub struct ProjectionArg {
    /// Name of the database
    database: String,
    /// Name of the projection or the consumer; LOG/ID for a reactor of a conductor
    name: String,
}

#[derive(Clone, Debug, Subcommand)]
pub enum ProjectionsCommand {
    /// List the projections with their positions, their lag and their failures
    List {
        /// Name of the database
        database: String,
    },
    /// Show one projection, the errors of its failed aggregates, and its poison events
    Status(ProjectionArg),
    /// Let failed aggregates continue at the event that has failed, or retry one poison event
    Retry {
        #[command(flatten)]
        target: ProjectionArg,
        /// Id of one aggregate [default: all]
        aggregate: Option<String>,
        /// Number of a stopped or parked event
        #[arg(long, value_name = "N", conflicts_with = "aggregate")]
        event: Option<u64>,
    },
    /// Give up a poison event; rebuilds leave it out too
    Skip {
        #[command(flatten)]
        target: ProjectionArg,
        /// Number of the event
        #[arg(long, value_name = "N")]
        event: u64,
        /// Reason, which status shows
        #[arg(long, value_name = "TEXT")]
        why: String,
    },
    /// Do without the events that another build has passed, instead of rebuilding
    Accept(ProjectionArg),
    /// Empty a projection now; readers see partial results until it has caught up
    Reset(ProjectionArg),
    /// Build a projection again while the old copy stays in use, and then swap them
    Rebuild {
        #[command(flatten)]
        target: ProjectionArg,
        /// Return at once, and do not wait for the swap
        #[arg(long)]
        detach: bool,
    },
}

pub(crate) async fn run(args: &ListingArgs<ProjectionsCommand>) -> Result<()> {
    // The library's errors begin with the name of goengine, which it imitates. That tells an
    // operator nothing.
    let plain = |error: anyhow::Error| match error.downcast_ref::<Error>() {
        Some(error) => anyhow!("{}", error.to_string().trim_start_matches("goengine: ")),
        None => error,
    };
    execute(args).await.map_err(plain)
}

async fn execute(args: &ListingArgs<ProjectionsCommand>) -> Result<()> {
    let client = args.cluster.client_no_create()?;
    let open = |database: &str| Cluster::new(client.database(database));
    let mut output = Output::stdout(args.mode);
    match &args.command {
        ProjectionsCommand::List { database } => {
            let db = Arc::new(open(database));
            let projections = admin::list(&*db).await?;
            let all = [projections.clone(), admin::list_reactors(&*db).await?].concat();
            list(&mut output, &all, &all_checkpoints(db.clone(), CONSUMER).await?)?;
            for Status { name, .. } in &projections {
                warn_of_passed(&*db, database, name).await?;
            }
        }
        ProjectionsCommand::Status(ProjectionArg { database, name }) => {
            let db = Arc::new(open(database));
            let status = admin::status(&*db, name).await?;
            list(&mut output, &[status], &all_checkpoints(db.clone(), CONSUMER).await?)?;
            list_failures(&mut output, &*db, name).await?;
            match admin::standing_back(&*db, name).await? {
                0 => {}
                count => note(format_args!(
                    "projectors that stand back for a build with more types of events: {count}"
                )),
            }
            warn_of_passed(&*db, database, name).await?;
        }
        ProjectionsCommand::Accept(ProjectionArg { database, name }) => {
            let accepted = admin::accept_passed(&open(database), name).await?;
            let count: u64 = accepted.iter().map(|it| it.events + it.doubtful).sum();
            say(format_args!("{name}: {} no longer reported", plural(count, "event")));
        }
        ProjectionsCommand::Retry { target, event: Some(event), .. } => {
            admin::retry_event(&open(&target.database), &target.name, *event).await?;
            say(format_args!("{}: event {event} will be tried again", target.name));
        }
        ProjectionsCommand::Skip { target: ProjectionArg { database, name }, event, why } => {
            admin::skip(&open(database), name, *event, why).await?;
            say(format_args!("{name}: event {event} is skipped"));
        }
        ProjectionsCommand::Retry {
            target: ProjectionArg { database, name },
            aggregate,
            event: None,
        } => {
            let count = admin::retry(&open(database), name, aggregate.as_deref()).await?;
            if let (0, Some(aggregate)) = (count, aggregate) {
                bail!("{aggregate} has not failed in {name}: see `quire projections status`");
            }
            say(format_args!("{name}: {} cleared", plural(count, "failure")));
        }
        ProjectionsCommand::Reset(ProjectionArg { database, name }) => {
            let generation = admin::reset(&open(database), name).await?;
            say(format_args!(
                "{name}: generation {generation} is in use, and empty until a projector fills it"
            ));
        }
        ProjectionsCommand::Rebuild { target: ProjectionArg { database, name }, detach } => {
            let db = open(database);
            let generation = admin::rebuild(&db, name).await?;
            if !detach {
                follow(&db, name, generation, args.cluster.timeout).await?;
            }
            let state = if *detach { "will be built by a projector" } else { "is in use" };
            say(format_args!("{name}: generation {generation} {state}"));
        }
    }
    Ok(())
}

fn list(output: &mut Output<'_>, all: &[Status], checkpoints: &[CheckpointLag]) -> Result<()> {
    let mut rows = Vec::new();
    for Status { name, stream, aggregate_type, head, active, building } in all {
        let as_consumer = format!("{CONSUMER}{name}");
        let is_unmeasured = checkpoints.iter().any(|it| it.name == as_consumer && it.lag.is_none());
        for (copy, state) in [(Some(*active), "in use"), (*building, "building")] {
            let Some(Generation { number, position, lag, failed }) = copy else { continue };
            let names =
                [name.as_str().into(), stream.as_str().into(), aggregate_type.clone().into()];

            // The lag is hidden if the log is in another database or was dropped.
            let has_lag = position == 0 || position <= *head && !is_unmeasured;
            let head = has_lag.then_some(*head);
            let lag = has_lag.then_some(lag);
            let numbers = [Some(number), head, Some(position), lag, Some(failed)].map(Value::from);
            rows.push([&names[..], &numbers, &[state.into()]].concat());
        }
    }
    let columns = "projection stream aggregate generation head position lag failed state";
    output.table(&columns.split(' ').collect::<Vec<_>>(), &rows)
}

async fn list_failures(output: &mut Output<'_>, db: &dyn Database, name: &str) -> Result<()> {
    let row = |it: admin::Failure| {
        vec![it.generation.into(), it.aggregate_id.into(), it.position.into(), it.error.into()]
    };
    let rows: Vec<_> = admin::failures(db, name).await?.into_iter().map(row).collect();
    if !rows.is_empty() {
        output.table(&["generation", "aggregate", "position", "error"], &rows)?;
    }
    let mut rows: Vec<Vec<Value>> = Vec::new();
    for it in admin::poison(db, name).await? {
        rows.push(vec![
            it.generation.into(),
            it.part.into(),
            it.position.into(),
            it.kind.into(),
            it.state.to_string().into(),
            u64::from(it.attempts).into(),
            it.error.into(),
        ]);
    }
    if rows.is_empty() {
        return Ok(());
    }
    output.table(&["generation", "aggregate", "event", "type", "state", "attempts", "error"], &rows)
}

/// Names the events that a projection lacks, and advises a rebuild or `accept`.
async fn warn_of_passed(db: &dyn Database, database: &str, name: &str) -> Result<()> {
    let all = admin::passed(db, name).await?;
    for Passed { generation, kind, events: passed, doubtful, .. } in &all {
        let lacking = format!("warning: generation {generation} of {name}");
        if *passed > 0 {
            note(format_args!(
                "{lacking} lacks {} of the type {kind}, which another build did not handle",
                plural(*passed, "event")
            ));
        }
        if *doubtful > 0 {
            note(format_args!(
                "{lacking} lacks {} of the type {kind}, unless your build on quire-events 0.16 or \
                 earlier handled that type",
                plural(*doubtful, "event")
            ));
        }
    }
    if !all.is_empty() {
        let name = shell_word(name);
        note(format_args!(
            "to bring them in, start a build that handles them, and then run `quire projections \
             rebuild {database} {name}`; if nothing that you need is missing, run `quire \
             projections accept {database} {name}`"
        ));
    }
    Ok(())
}

/// Fails if one of the failures of `new` stops its rebuild. A parked event does not.
async fn check_failures(db: &dyn Database, name: &str, new: Generation) -> Result<()> {
    let failed = format!("the rebuild of {name} has failed, and the old copy stays in use");
    let mut parked = 0;
    for Poison { generation, position, kind, state, error, .. } in admin::poison(db, name).await? {
        match state {
            _ if generation != new.number => {}
            State::Stopped => bail!(
                "{failed}: it has stopped at event {position} ({kind}): {error}: see `quire \
                 projections status`"
            ),
            State::Parked => parked += 1,
            _ => {}
        }
    }
    ensure!(new.failed <= parked, "{failed}: see `quire projections status`");
    Ok(())
}

/// Shows a rebuild's progress until the swap. Fails if it makes no progress for `stall_timeout`.
async fn follow(
    db: &dyn Database,
    name: &str,
    generation: u64,
    stall_timeout: Duration,
) -> Result<()> {
    let style =
        ProgressStyle::with_template("{wide_bar} {human_pos} of {human_len} events, {eta} left")?;
    let (bar, mut last) = (ProgressBar::new(0).with_style(style), (0, Instant::now()));
    loop {
        let begun = Instant::now();
        let Status { head, active, building, .. } = admin::status(db, name).await?;
        let Some(new) = building.filter(|new| new.number == generation) else {
            ensure!(active.number == generation, "the rebuild of {name} was ended by a reset");
            return Ok(());
        };
        if new.failed > 0 {
            check_failures(db, name, new).await?;
        }
        bar.set_length(head);
        bar.set_position(head.saturating_sub(new.lag));
        if bar.position() != last.0 {
            last = (bar.position(), Instant::now());
        }
        ensure!(
            last.1.elapsed() < stall_timeout,
            "no projector builds {name} now: the rebuild goes on when the application runs one"
        );
        // The status query is slow with many aggregates, and must not starve the rebuild.
        tokio::time::sleep(POLL_INTERVAL.max(4 * begun.elapsed())).await;
    }
}
