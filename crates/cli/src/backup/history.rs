//! `quire archive` and `quire history`.
//!
//! | file | content |
//! |---|---|
//! | `switch` | `quire archive on` and `off` |
//! | `verify` | `quire archive verify` |
//! | `listing` | `quire history` |
//! | `past` | reads an archive for the other commands |
//! | `time` | reads the times of `--as-of` |
//! | `settings` | reads the archived users and settings of a cluster |

mod listing;
pub mod past;
pub(super) mod settings;
mod switch;
pub mod time;
mod verify;

use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::{Args, Subcommand};

use crate::output::table::OutputMode;
use quire_backup::destination::find_same;
use quire_base::{DatabaseName, DatabaseSet};

use crate::api::Api;
use crate::backup::keys::IdentityArgs;
use crate::backup::statuses;
use crate::data::sets::Selector;
use crate::process::unless_interrupted;
pub use listing::HistoryArgs;
pub(crate) use listing::history;

#[derive(Clone, Debug, Subcommand)]
pub enum ArchiveCommand {
    /// Archive each commit of a database from now on; waits for the first backup
    #[command(override_usage = "quire archive on [OPTIONS] <DATABASE> <DESTINATION>\n       \
        quire archive on [OPTIONS] --all <DESTINATION>")]
    On(OnArgs),
    /// End the archive of a database; its files stay
    Off {
        /// Name of the database, or a set; `on --all` then leaves it out
        #[arg(value_parser = name_or_set, required_unless_present = "all")]
        database: Option<String>,
        /// End all archives, and begin none for new databases
        #[arg(long, conflicts_with = "database")]
        all: bool,
    },
    /// Add a full backup to an archive, so that later versions need none of its present files
    Renew {
        /// Name of the database, or _quire for the users and settings
        #[arg(value_parser = |text: &str| DatabaseName::stored(text))]
        database: DatabaseName,
    },
    /// List the archives with their lags and gaps; exits with 1 if one fails
    Status {
        /// Output format
        #[arg(long, value_enum, default_value_t)]
        mode: OutputMode,
        /// Also exit with 1 if an archive has a gap, or is more than 10 s behind
        #[arg(long)]
        strict: bool,
    },
    /// Read and replay all files of an archive
    #[command(override_usage = "quire archive verify [OPTIONS] <DATABASE> [DESTINATION]\n       \
        quire archive verify [OPTIONS] --all [DESTINATION]")]
    Verify {
        /// Name of the database, a set, or _quire for the users and settings
        #[arg(value_parser = name_or_destination, required_unless_present = "all")]
        database: Option<String>,
        /// Directory or s3://bucket/prefix; with it, no cluster is needed
        #[arg(conflicts_with = "all", value_name = "DESTINATION")]
        destination: Option<String>,
        /// Check all archives at the destination, with the users and settings
        #[arg(long)]
        all: bool,
        /// Print what can be restored of each database, however many they are
        #[arg(long, short)]
        verbose: bool,
        #[command(flatten)]
        identity: IdentityArgs,
    },
}

#[derive(Clone, Debug, Args)]
pub struct OnArgs {
    /// Name of the database, or a set such as 't_*'
    #[arg(value_parser = name_or_destination)]
    database: String,
    /// Directory that all members share, or s3://bucket/prefix
    #[arg(required_unless_present = "all", conflicts_with = "all", value_name = "DESTINATION")]
    destination: Option<String>,
    /// Archive all databases, also those that are created later
    #[arg(long)]
    pub all: bool,
    /// With --all or a set: begin no archive for this name or set; may be repeated
    #[arg(long, value_name = "DATABASE", value_parser = name_or_set)]
    except: Vec<String>,
    /// Time for which each commit can be restored, such as 12h or 90d [default: 30d, or as it is]
    #[arg(long, value_name = "TIME", value_parser = crate::args::parse_duration)]
    keep: Option<Duration>,
    /// Shortest time between two files of a database, up to 1h; a longer one costs fewer
    /// requests, and a disaster loses more [default: 1s, or as it is]
    #[arg(long, value_name = "TIME", value_parser = crate::args::parse_duration)]
    every: Option<Duration>,
    /// Do not ask before a shorter time removes history
    #[arg(long, short)]
    yes: bool,
}

/// Checks the first word of a command, which after `--all` is a destination.
fn name_or_destination(text: &str) -> Result<String> {
    if !text.contains('/') && text != "." && DatabaseSet::parse(text)?.is_none() {
        DatabaseName::stored(text)?;
    }
    Ok(text.to_owned())
}

fn name_or_set(text: &str) -> Result<String> {
    Selector::parse(text).map(|_| text.to_owned())
}

pub(crate) async fn archive(api: &Api, command: &ArchiveCommand) -> Result<()> {
    match command {
        ArchiveCommand::On(args) => switch::turn_on(api, args).await,
        ArchiveCommand::Off { database, .. } => {
            switch::turn_off(api, &Selector::parse(database.as_deref().unwrap_or("*"))?).await
        }
        ArchiveCommand::Renew { database } => switch::renew(api, database).await,
        ArchiveCommand::Status { mode, strict } => statuses::show(api, *mode, *strict).await,
        ArchiveCommand::Verify { database, destination, all, verbose, identity } => {
            const FIRST: &str =
                "write the name of a database first, or --all before a directory or bucket";
            let (text, destination) = match (database.as_deref(), all) {
                (destination, true) => ("*", destination),
                (text, false) => (text.unwrap_or_default(), destination.as_deref()),
            };
            if let Some(set) = DatabaseSet::parse(text).context(FIRST)? {
                let keys = identity.read()?;
                return unless_interrupted(verify::set(api, &set, destination, &keys, *verbose))
                    .await;
            }
            let name = DatabaseName::stored(text).context(FIRST)?;
            unless_interrupted(verify::one(api, &name, destination, &identity.read()?)).await
        }
    }
}

/// Returns a destination that an operator has typed, in the form in which a node stores it.
pub(super) fn absolute(destination: &str) -> String {
    match std::path::absolute(destination) {
        Ok(path) if !destination.contains("://") => path.display().to_string(),
        _ => destination.to_owned(),
    }
}

/// True when `destination` is one of the destinations that an operator has typed.
pub(crate) async fn is_among(destination: &str, allowed: &[String]) -> bool {
    find_same(destination, allowed.iter().map(|it| absolute(it)).collect()).await.contains(&true)
}
