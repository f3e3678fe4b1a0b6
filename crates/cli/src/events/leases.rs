//! `quire leases`: shows and ends the leases of an application that uses `quire-events`.
//!
//! *Invariant*: ending a lease raises its fencing token, so the old owner's fenced writes fail.

use anyhow::{Result, ensure};
use clap::Subcommand;

use crate::output::table::Output;
use quire_client::Value;
use quire_events::db::Cluster;
use quire_events::{lease, schema};

use crate::data::database::ListingArgs;
use crate::process::say;

#[derive(Clone, Debug, Subcommand)]
pub enum LeasesCommand {
    /// List the leases that have an owner
    List {
        /// Name of the database
        database: String,
        /// Also list the expired ones, whose owners can write until a takeover
        #[arg(long)]
        expired: bool,
    },
    /// Take a lease from its owner, so that another process can take it at once
    End {
        /// Name of the database
        database: String,
        /// Name of the lease
        name: String,
    },
}

pub(crate) async fn run(args: &ListingArgs<LeasesCommand>) -> Result<()> {
    let client = args.cluster.client_no_create()?;
    let (LeasesCommand::List { database, .. } | LeasesCommand::End { database, .. }) =
        &args.command;
    let db = Cluster::new(client.database(database));
    schema::check(&db).await?;
    if let LeasesCommand::End { name, .. } = &args.command {
        ensure!(lease::revoke(&db, name).await?, "{name} has no owner: see `quire leases list`");
        say(format_args!("{name}: ended"));
        return Ok(());
    }
    let leases = match args.command {
        LeasesCommand::List { expired: true, .. } => lease::list_with_expired(&db).await?,
        _ => lease::list(&db).await?,
    };
    let mut rows: Vec<Vec<Value>> = Vec::new();
    for held in leases {
        let seconds = Value::Float(held.expires_in.as_millis() as f64 / 1000.0);
        rows.push(vec![held.name.into(), held.fence.into(), seconds]);
    }
    Output::stdout(args.mode).table(&["name", "number", "expires_in_seconds"], &rows)
}
