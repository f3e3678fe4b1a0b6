//! `quire projections`: shows and steers the projections of an application that uses
//! `quire-events`.
//!
//! *Invariant*: the command runs no handler. It records a request, and the application's projectors
//! do the work. So ending the command does not end a rebuild.

use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail, ensure};
use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressStyle};

use quire_client::{Options, Value};
use quire_events::db::{Cluster, Database};
use quire_events::projections::Error;
use quire_events::projections::admin::{self, Generation, Status};

use super::database::ClusterArgs;
use crate::escape;
use crate::process::say;
use crate::table::{Mode, Output};

/// Pause between two looks at a rebuild.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone, Debug, Args)]
pub struct ProjectionsArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Output format of the tables
    #[arg(long, global = true, value_enum, default_value_t)]
    mode: Mode,
    #[command(subcommand)]
    command: ProjectionsCommand,
}

#[derive(Clone, Debug, Args)]
struct Target {
    /// Name of the database
    database: String,
    /// Name of the projection
    name: String,
}

#[derive(Clone, Debug, Subcommand)]
enum ProjectionsCommand {
    /// List the projections with their positions, their lag and their failures
    List {
        /// Name of the database
        database: String,
    },
    /// Show one projection, and the errors of its failed aggregates
    Status(Target),
    /// Let failed aggregates continue at the event that has failed
    Retry {
        #[command(flatten)]
        target: Target,
        /// Id of one aggregate [default: all]
        aggregate: Option<String>,
    },
    /// Empty a projection now; readers see partial results until it has caught up
    Reset(Target),
    /// Build a projection again while the old copy stays in use, and then swap them
    Rebuild {
        #[command(flatten)]
        target: Target,
        /// Return at once, and do not wait for the swap
        #[arg(long)]
        detach: bool,
    },
}

pub(crate) async fn run(args: &ProjectionsArgs) -> Result<()> {
    // The library's texts begin with the name of its original, which tells an operator nothing.
    let plain = |error: anyhow::Error| match error.downcast_ref::<Error>() {
        Some(error) => anyhow!("{}", error.to_string().trim_start_matches("goengine: ")),
        None => error,
    };
    execute(args).await.map_err(plain)
}

async fn execute(args: &ProjectionsArgs) -> Result<()> {
    let client = args.cluster.client_with(Options { create: false, ..Options::default() })?;
    let open = |database: &str| Cluster::new(client.database(database));
    let mut output = Output::new(escape::stdout(), args.mode);
    match &args.command {
        ProjectionsCommand::List { database } => {
            list(&mut output, &admin::list(&open(database)).await?)
        }
        ProjectionsCommand::Status(Target { database, name }) => {
            status(&mut output, &open(database), name).await
        }
        ProjectionsCommand::Retry { target: Target { database, name }, aggregate } => {
            let count = admin::retry(&open(database), name, aggregate.as_deref()).await?;
            if let (0, Some(aggregate)) = (count, aggregate) {
                bail!("{aggregate} has not failed in {name}: see `quire projections status`");
            }
            say(format_args!(
                "{name}: {count} failure{} cleared",
                if count == 1 { "" } else { "s" }
            ));
            Ok(())
        }
        ProjectionsCommand::Reset(Target { database, name }) => {
            let generation = admin::reset(&open(database), name).await?;
            say(format_args!(
                "{name}: generation {generation} is in use, and empty until a projector fills it"
            ));
            Ok(())
        }
        ProjectionsCommand::Rebuild { target: Target { database, name }, detach } => {
            let db = open(database);
            let generation = admin::rebuild(&db, name).await?;
            if !detach {
                follow(&db, name, generation, args.cluster.timeout).await?;
            }
            let state = if *detach { "will be built by a projector" } else { "is in use" };
            say(format_args!("{name}: generation {generation} {state}"));
            Ok(())
        }
    }
}

fn list(output: &mut Output<Box<dyn std::io::Write>>, all: &[Status]) -> Result<()> {
    let mut rows = Vec::new();
    for Status { name, stream, aggregate_type, head, active, building } in all {
        for (copy, state) in [(Some(*active), "in use"), (*building, "building")] {
            let Some(Generation { number, position, lag, failed }) = copy else { continue };
            let names =
                [name.as_str().into(), stream.as_str().into(), aggregate_type.clone().into()];
            let numbers = [number, *head, position, lag, failed].map(Value::from);
            rows.push([&names[..], &numbers, &[state.into()]].concat());
        }
    }
    let columns = "projection stream aggregate generation head position lag failed state";
    output.table(&columns.split(' ').collect::<Vec<_>>(), &rows)
}

async fn status(
    output: &mut Output<Box<dyn std::io::Write>>,
    db: &dyn Database,
    name: &str,
) -> Result<()> {
    list(output, &[admin::status(db, name).await?])?;
    let row = |it: admin::Failure| {
        vec![it.generation.into(), it.aggregate_id.into(), it.position.into(), it.error.into()]
    };
    let rows: Vec<_> = admin::failures(db, name).await?.into_iter().map(row).collect();
    if rows.is_empty() {
        return Ok(());
    }
    output.table(&["generation", "aggregate", "position", "error"], &rows)
}

/// Shows a rebuild's progress until the swap. Fails if it makes no progress for `patience`.
async fn follow(db: &dyn Database, name: &str, generation: u64, patience: Duration) -> Result<()> {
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
        ensure!(
            new.failed == 0,
            "the rebuild of {name} has failed, and the old copy stays in use: see `quire projections status`"
        );
        bar.set_length(head);
        bar.set_position(head.saturating_sub(new.lag));
        if bar.position() != last.0 {
            last = (bar.position(), Instant::now());
        }
        ensure!(
            last.1.elapsed() < patience,
            "no projector builds {name} now: the rebuild goes on when the application runs one"
        );
        // A look at many aggregates is slow. The rebuild gets most of the database's time.
        tokio::time::sleep(POLL_INTERVAL.max(4 * begun.elapsed())).await;
    }
}
