//! `quire replicas`: lets users below the role `admin` keep embedded replicas of a database.

use anyhow::Result;
use clap::Subcommand;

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
    let (target, is_on, said) = match command {
        ReplicasCommand::On(target) => (target, true, ON),
        ReplicasCommand::Off(target) => (target, false, "only admins may keep a replica"),
    };
    let database = settings::switch(api, &target.database, "replicas", is_on).await?;
    say(format_args!("{database}: {said}"));
    Ok(())
}
