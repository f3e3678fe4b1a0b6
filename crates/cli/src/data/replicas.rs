//! `quire replicas`: lets users below the role `admin` keep embedded replicas of a database.

use anyhow::Result;
use clap::Subcommand;
use hyper::Method;

use super::sets::SelectorArg;
use super::settings;
use crate::api::Api;
use crate::process::say;

#[derive(Clone, Debug, Subcommand)]
pub enum ReplicasCommand {
    /// Let each user with the role read keep a replica
    On(SelectorArg),
    /// Let only admins keep a replica
    Off(SelectorArg),
}

const ON: &str = "each reader may keep a replica\n\
    a replica has all pages: also deleted content, and the stored answers of other users";

pub(crate) async fn run(api: &Api, command: &ReplicasCommand) -> Result<()> {
    let (database, method, said) = match command {
        ReplicasCommand::On(SelectorArg { database }) => (database, Method::PUT, ON),
        ReplicasCommand::Off(SelectorArg { database }) => {
            (database, Method::DELETE, "only admins may keep a replica")
        }
    };
    let (database, _) =
        settings::change(api, database, (method, "replicas"), serde_json::Value::Null).await?;
    say(format_args!("{database}: {said}"));
    Ok(())
}
