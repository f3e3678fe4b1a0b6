//! `quire replicas`: lets users below the role `admin` keep embedded replicas of a database.

use anyhow::Result;
use clap::Subcommand;
use hyper::Method;

use super::sets::Which;
use super::settings;
use crate::api::Api;
use crate::process::say;

#[derive(Clone, Debug, Subcommand)]
pub enum ReplicasCommand {
    /// Let each user with the role read keep a replica
    On {
        /// Name of the database, or a set such as 't_*'
        #[arg(value_parser = Which::parse)]
        database: Which,
    },
    /// Let only admins keep a replica
    Off {
        /// Name of the database, or a set such as 't_*'
        #[arg(value_parser = Which::parse)]
        database: Which,
    },
}

const ON: &str = "each reader may keep a replica\n\
    a replica has all pages: also deleted content, and the stored answers of other users";

pub(crate) async fn run(api: &Api, command: &ReplicasCommand) -> Result<()> {
    let (database, method, said) = match command {
        ReplicasCommand::On { database } => (database, Method::PUT, ON),
        ReplicasCommand::Off { database } => {
            (database, Method::DELETE, "only admins may keep a replica")
        }
    };
    let (database, _) =
        settings::change(api, database, (method, "replicas"), serde_json::Value::Null).await?;
    say(format_args!("{database}: {said}"));
    Ok(())
}
