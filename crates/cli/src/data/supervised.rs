//! `quire supervised`: reserves a database for a program under `quire run`, or moves the program.

use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Result, ensure};
use clap::Subcommand;
use hyper::Method;
use serde_json::{Value, json};

use crate::api::Api;
use crate::api::answers::SupervisionInfo;
use crate::output::escape::one_line;
use crate::process::say;
use quire_base::DatabaseName;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, Subcommand)]
pub enum SupervisedCommand {
    /// Let only a program under `quire run` write to the database
    On(DatabaseArg),
    /// Make it an ordinary database again
    Off(DatabaseArg),
    /// Show which machine runs the program, and which wait
    Status(DatabaseArg),
    /// End the program, and start it on a machine that waits
    Handover {
        /// Name of the database
        #[arg(value_parser = DatabaseName::new)]
        database: DatabaseName,
        /// Name of that machine [default: the one that has waited longest]
        #[arg(long, value_name = "MACHINE")]
        to: Option<String>,
    },
    /// End the warning about a file that differed from the cluster's
    ClearAlert(DatabaseArg),
}

#[derive(Clone, Debug, clap::Args)]
pub struct DatabaseArg {
    /// Name of the database
    #[arg(value_parser = DatabaseName::new)]
    database: DatabaseName,
}

pub(crate) async fn run(api: &Api, command: &SupervisedCommand) -> Result<()> {
    match command {
        SupervisedCommand::On(DatabaseArg { database }) => {
            api.call(Method::PUT, &route(database), Value::Null).await?;
            say(format_args!("{database}: only a program under `quire run` may write"));
        }
        SupervisedCommand::Off(DatabaseArg { database }) => {
            api.delete(&route(database)).await?;
            say(format_args!("{database}: all clients may write"));
        }
        SupervisedCommand::Status(DatabaseArg { database }) => {
            show(database, &api.get_as(&route(database)).await?);
        }
        SupervisedCommand::Handover { database, to } => {
            show(database, &hand_over(api, database, to.as_deref()).await?);
        }
        SupervisedCommand::ClearAlert(DatabaseArg { database }) => {
            api.delete(&format!("{}/alert", route(database))).await?;
            say(format_args!("{database}: no alert"));
        }
    }
    Ok(())
}

fn route(database: &DatabaseName) -> String {
    format!("/db/{database}/supervised")
}

/// Returns the state after the handover.
async fn hand_over(
    api: &Api,
    database: &DatabaseName,
    to: Option<&str>,
) -> Result<SupervisionInfo> {
    let before: SupervisionInfo = api.get_as(&route(database)).await?;
    if to.is_some() && before.primary.as_deref() == to {
        return Ok(before);
    }
    api.call(Method::POST, &format!("{}/handover", route(database)), json!({ "to": to })).await?;

    let deadline = Instant::now() + api.timeout;
    loop {
        let now: SupervisionInfo = api.get_as(&route(database)).await?;
        if let Some(primary) = now.primary.as_deref().filter(|_| now.since_ms != before.since_ms) {
            ensure!(to.is_none_or(|to| to == primary), "{primary} has taken {database} instead");
            return Ok(now);
        }
        ensure!(Instant::now() < deadline, "no other machine has taken {database} yet: try again");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn show(database: &DatabaseName, state: &SupervisionInfo) {
    let print_line = |line: String| say(one_line(&line));
    match (&state.primary, state.since_ms) {
        _ if !state.is_on => return print_line(format!("{database}: not supervised")),
        (Some(machine), Some(ms)) => {
            let since = humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(ms));
            print_line(format!("{database}: {machine} runs the program, since {since}"));
        }
        _ => print_line(format!("{database}: no machine runs the program")),
    }
    match &state.standbys[..] {
        [] => print_line("waiting: no machine".to_owned()),
        machines => print_line(format!("waiting: {}", machines.join(", "))),
    }
    state.alert.iter().for_each(|alert| print_line(format!("alert: {alert}")));
}
