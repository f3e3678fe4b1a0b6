//! `quire reads`: the read level of the clients that name none.

use anyhow::Result;
use clap::Subcommand;
use hyper::Method;
use serde::Deserialize;
use serde_json::Value;

use crate::api::Api;
use crate::process::{note, say};
use quire_base::{DatabaseName, ReadLevel};

const WARNINGS: &str = "\
warning: a lease read can be stale if the leader's clock stops, as in some paused virtual machines
warning: Quire's clients of 0.15 and earlier get this level even if they ask for linearizable";

#[derive(Clone, Debug, Subcommand)]
pub enum ReadsCommand {
    /// Let the leader answer reads without asking a quorum, which relies on its clock
    #[command(after_help = WARNINGS)]
    Lease {
        /// Name of the database
        #[arg(value_parser = DatabaseName::new)]
        database: DatabaseName,
    },
    /// Let a quorum confirm each read, as it does by default
    Linearizable {
        /// Name of the database
        #[arg(value_parser = DatabaseName::new)]
        database: DatabaseName,
    },
    /// Print the level
    Show {
        /// Name of the database
        #[arg(value_parser = DatabaseName::new)]
        database: DatabaseName,
    },
}

#[derive(Deserialize)]
struct Setting {
    level: String,
}

pub(crate) async fn run(api: &Api, command: &ReadsCommand) -> Result<()> {
    let path = |database| format!("/db/{database}/lease-reads");
    match command {
        ReadsCommand::Lease { database } => {
            api.call(Method::PUT, &path(database), Value::Null).await?;
            tell(database, ReadLevel::Lease.name());
            WARNINGS.lines().for_each(note);
        }
        ReadsCommand::Linearizable { database } => {
            api.call(Method::DELETE, &path(database), Value::Null).await?;
            tell(database, ReadLevel::Linearizable.name());
        }
        ReadsCommand::Show { database } => {
            let Setting { level } = api.get_as(&path(database)).await?;
            tell(database, &level);
        }
    }
    Ok(())
}

fn tell(database: &DatabaseName, level: &str) {
    say(format_args!("{database}: clients that name no read level get {level}"));
}
