//! Lists and removes the instances of an application that runs the schema gate in its own program.
//!
//! *Invariant*: without `--force`, an instance that writes heartbeats keeps its row. All times are
//! the database's, so the clock of this machine does not matter.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use tokio::time::Instant;

use super::LevelLine;
use crate::args::ServerArgs;
use crate::output::escape::one_line;
use crate::output::table::with_header;
use crate::process::{say, say_json};
use quire_client::{Begin, Client, Options};
use quire_schema::nodes::{self, NodeRow, OFFLINE_MIN};
use quire_schema::{DATABASE, Tx, count, with_present_names};

/// Interval at which the heartbeats are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone, Debug, Args)]
pub struct RemoveArgs {
    /// Ids or names of the instances, as `quire schema status` shows them
    #[arg(required = true)]
    instances: Vec<String>,
    /// Database of the gate
    #[arg(long, value_name = "NAME", default_value = DATABASE)]
    database: String,
    /// Remove them at once, without watching their heartbeats for ten seconds
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    server: ServerArgs,
}

pub(super) async fn list(client: &Client, database: Option<&str>, json: bool) -> Result<()> {
    if database.is_none() && !client.databases().await?.iter().any(|name| name == DATABASE) {
        bail!(
            "no node has a schema gate: start the nodes with --schema DIR, or name the database of \
             an application's gate with --database"
        );
    }
    let mut tx = begin(client, database.unwrap_or(DATABASE), Begin::Deferred).await?;
    let now = count(&mut *tx, "SELECT unixepoch()", vec![]).await?.cast_signed();
    let offline_after = nodes::offline_threshold(&mut *tx).await?.max(OFFLINE_MIN);
    let statuses = nodes::statuses(&mut *tx, now, offline_after).await?;
    let lines: Vec<LevelLine> = statuses
        .into_iter()
        .map(|(node, status)| LevelLine::of(&nodes::report(node, &status)))
        .collect();
    if json {
        return say_json(&lines);
    }

    let mut table =
        with_header(["id", "instance", "address", "schema", "API extensions", "status"]);
    for line in &lines {
        table.add_row([
            line.id.to_string(),
            one_line(&line.name),
            one_line(&line.address),
            line.schema.to_string(),
            line.api_extensions.to_string(),
            format!("{}: {}", line.status, line.message),
        ]);
    }
    say(table);
    Ok(())
}

pub(super) async fn remove(args: &RemoveArgs) -> Result<()> {
    let client = &args.server.client(Options { create: false, ..Options::default() })?;
    let database = &args.database;
    check_no_member(client, args).await?;
    let found = find(client, args).await?;
    let shown = |row: &NodeRow| format!("instance {} ({})", row.id, one_line(&row.name));

    // The age of a heartbeat proves nothing: it is fresh after a crash, and old after an outage.
    let began = Instant::now();
    while !args.force && began.elapsed() < OFFLINE_MIN {
        tokio::time::sleep(POLL_INTERVAL).await;
        check_writable(client, database).await?;
        for (before, now) in found.iter().zip(find(client, args).await?) {
            ensure!(
                before.heartbeat == now.heartbeat,
                "{} is running, so nothing was removed: stop it first, or use --force",
                shown(before)
            );
        }
    }

    let mut tx = begin(client, database, Begin::Immediate).await?;
    for row in &found {
        nodes::remove(&mut *tx, row.id).await.with_context(|| shown(row))?;
    }
    tx.commit().await?;
    for row in &found {
        say(format_args!("{database}: removed {}", shown(row)));
    }
    Ok(())
}

/// A missing heartbeat proves nothing while no heartbeat can be written.
async fn check_writable(client: &Client, database: &str) -> Result<()> {
    let mut session = client.database(database).session();
    session.query(&format!("PRAGMA busy_timeout = {}", POLL_INTERVAL.as_millis()), ()).await?;
    session.execute("BEGIN IMMEDIATE", ()).await.with_context(|| {
        format!(
            "nothing was removed, because a running instance could not write its heartbeat to \
             {database} now: try again later, or use --force"
        )
    })?;
    session.execute("ROLLBACK", ()).await?;
    Ok(())
}

/// Refuses to remove the row of a cluster member, which the leader maintains. This runs no SQL,
/// because the members' gate may be closed.
async fn check_no_member(client: &Client, args: &RemoveArgs) -> Result<()> {
    let gate = super::fetch_gate_status(client)
        .await?
        .filter(|gate| gate.database.to_string() == args.database);
    for node in gate.iter().flat_map(|gate| &gate.nodes) {
        let id = node.id;
        let name = node.name.to_string();
        let is_meant = args.instances.contains(&name) || args.instances.contains(&id.to_string());
        ensure!(
            !is_meant || name != nodes::name_of_member(id),
            "{name} is a member of the cluster: if it is gone for good, run `quire cluster remove \
             {id}`"
        );
    }
    Ok(())
}

async fn find(client: &Client, args: &RemoveArgs) -> Result<Vec<NodeRow>> {
    let database = &args.database;
    let mut tx = begin(client, database, Begin::Deferred).await?;
    let rows = nodes::with_pending(&mut *tx).await?;

    let mut found = Vec::new();
    for instance in &args.instances {
        let by_id = rows.iter().find(|row| row.id.to_string() == *instance);
        let Some(row) = by_id.or_else(|| rows.iter().find(|row| row.name == *instance)) else {
            bail!(
                "{database} has no instance {instance:?}: see `quire schema status --database \
                 {database}`"
            );
        };
        if !found.contains(row) {
            found.push(row.clone());
        }
    }
    Ok(found)
}

async fn begin(client: &Client, database: &str, how: Begin) -> Result<Box<dyn Tx>> {
    let tx = client.database(database).begin_with(how).await?;
    let mut tx = with_present_names(Box::new(tx)).await?;
    let sql = tx.gate_sql("SELECT count(*) FROM sqlite_master WHERE name = 'quire_nodes'");
    ensure!(count(&mut *tx, &sql, vec![]).await? > 0, "the database {database} has no schema gate");
    Ok(tx)
}
