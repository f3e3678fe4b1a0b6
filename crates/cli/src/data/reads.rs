//! `quire reads`: sets or shows a database's default read level.

use anyhow::Result;
use clap::Subcommand;

use super::sets::SelectorArg;
use super::settings;
use crate::api::Api;
use crate::api::answers::DefaultReadLevel;
use crate::process::{note, say};
use quire_base::ReadLevel;

const WARNING: &str = "warning: a lease read can be stale if the leader's clock stops, as in some paused virtual machines";

#[derive(Clone, Debug, Subcommand)]
pub enum ReadsCommand {
    /// Let the leader answer reads without asking a quorum, which relies on its clock
    #[command(after_help = WARNING)]
    Lease(SelectorArg),
    /// Let a quorum confirm each read, as it does by default
    Linearizable(SelectorArg),
    /// Print the level
    Show(SelectorArg),
}

pub(crate) async fn run(api: &Api, command: &ReadsCommand) -> Result<()> {
    let switch = |database, is_on| settings::switch(api, database, "lease-reads", is_on);
    match command {
        ReadsCommand::Lease(SelectorArg { database }) => {
            print_level(&switch(database, true).await?, ReadLevel::Lease.name());
            note(WARNING);
        }
        ReadsCommand::Linearizable(SelectorArg { database }) => {
            print_level(&switch(database, false).await?, ReadLevel::Linearizable.name());
        }
        ReadsCommand::Show(SelectorArg { database }) => {
            let read = async |name: &str| api.get_as(&format!("/db/{name}/lease-reads")).await;
            settings::for_each(api, database, read, |name, DefaultReadLevel { level }| {
                print_level(name, &level)
            })
            .await?;
        }
    }
    Ok(())
}

fn print_level(database: &str, level: &str) {
    say(format_args!("{database}: clients that name no read level get {level}"));
}
