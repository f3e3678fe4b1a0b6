//! `quire config`: checks a configuration file, or shows the configuration in effect.
//!
//! *Invariant*: the command only reads files, and never writes a file.

use std::path::PathBuf;

use clap::Subcommand;

use quire_config::Config;

use crate::args::{LogArgs, NodeArgs};
use crate::process::{CommandError, say};

#[derive(Clone, Debug, Subcommand)]
pub enum ConfigCommand {
    /// Check a configuration file; an error gives one line and exit code 2
    Check {
        /// Configuration file
        file: PathBuf,
    },
    /// Show the configuration that `serve` would run with, as TOML
    Print(Box<NodeArgs>),
}

pub(crate) fn run(command: &ConfigCommand, log: &LogArgs) -> Result<(), CommandError> {
    match command {
        ConfigCommand::Check { file } => {
            Config::from_file(file)?;
            say(format_args!("{}: ok", file.display()));
        }
        ConfigCommand::Print(node) => say(node.load(log)?.to_toml().trim_end()),
    }
    Ok(())
}
