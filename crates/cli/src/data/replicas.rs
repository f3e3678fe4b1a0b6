//! `quire replicas`: lets users below the role `admin` keep embedded replicas of a database.

use anyhow::Result;
use clap::Subcommand;
use hyper::Method;

use crate::api::Api;
use crate::process::say;
use quire_base::DatabaseName;

#[derive(Clone, Debug, Subcommand)]
pub enum ReplicasCommand {
    /// Let each user with the role read keep a replica
    On {
        /// Name of the database
        #[arg(value_parser = DatabaseName::new)]
        database: DatabaseName,
    },
    /// Let only admins keep a replica
    Off {
        /// Name of the database
        #[arg(value_parser = DatabaseName::new)]
        database: DatabaseName,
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
    api.call(method, &format!("/db/{database}/replicas"), serde_json::Value::Null).await?;
    say(format_args!("{database}: {said}"));
    Ok(())
}
