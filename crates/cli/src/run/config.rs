//! `quire config`: checks a configuration file, or shows the configuration in effect.
//!
//! *Invariant*: the command only reads files, and never writes a file.

use std::path::PathBuf;

use clap::Subcommand;

use quire_config::Config;

use crate::args::{LogArgs, NodeArgs};
use crate::process::{CommandError, note, say};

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
    let config = match command {
        ConfigCommand::Check { file } => {
            let config = Config::from_file(file)?;
            say(format_args!("{}: ok", file.display()));
            config
        }
        ConfigCommand::Print(node) => {
            let config = node.load(log)?;
            say(config.to_toml().trim_end());
            config
        }
    };
    for warning in config.warnings() {
        note(format_args!("warning: {warning}"));
    }
    Ok(())
}
