//! `quire concurrent`: makes each plain BEGIN of a database a BEGIN CONCURRENT.

use anyhow::Result;
use clap::Subcommand;
use hyper::Method;

use crate::api::Api;
use crate::process::say;
use quire_base::DatabaseName;

#[derive(Clone, Debug, Subcommand)]
pub enum ConcurrentCommand {
    /// Make each plain BEGIN concurrent. COMMIT can then fail with 517, and rowids get gaps
    On {
        /// Name of the database
        #[arg(value_parser = DatabaseName::new)]
        database: DatabaseName,
    },
    /// Make only BEGIN CONCURRENT concurrent
    Off {
        /// Name of the database
        #[arg(value_parser = DatabaseName::new)]
        database: DatabaseName,
    },
}

pub(crate) async fn run(api: &Api, command: &ConcurrentCommand) -> Result<()> {
    let (database, method, said) = match command {
        ConcurrentCommand::On { database } => (database, Method::PUT, "concurrent"),
        ConcurrentCommand::Off { database } => (database, Method::DELETE, "not concurrent"),
    };
    api.call(method, &format!("/db/{database}/concurrent"), serde_json::Value::Null).await?;
    say(format_args!("{database}: a plain BEGIN is {said}"));
    Ok(())
}
