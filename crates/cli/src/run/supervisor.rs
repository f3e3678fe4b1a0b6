//! `quire run`: runs an unchanged SQLite program on one machine at a time.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;

use crate::args::ServerArgs;
use crate::process::{CommandError, block_on_detached, note};
use quire_base::DatabaseName;
use quire_client::Options;
use quire_client::wire::supervisor::DATABASES_MAX;
use quire_supervisor::{ProgramStopped, REQUEST_TIMEOUT, RunSettings, SignalForwarder};

/// `EX_TEMPFAIL` of `sysexits.h`: the service manager should start the command again.
const EXIT_STOPPED: u8 = 75;

#[derive(Clone, Debug, Args)]
pub struct RunArgs {
    #[command(flatten)]
    server: ServerArgs,
    /// A supervised database, and the file in which the program has it
    #[arg(value_name = "DATABASE=FILE", value_parser = database_and_file)]
    #[arg(required_unless_present = "join")]
    files: Vec<(DatabaseName, PathBuf)>,
    /// Shell command to run first, such as a migration; it may lock the files or change their
    /// journal
    #[arg(long, value_name = "COMMAND")]
    before: Option<OsString>,
    /// Name of this machine in `quire supervised` [default: its host name]
    #[arg(long, value_name = "NAME")]
    machine: Option<String>,
    /// Run a worker or a console beside the program that has this file, and only on its machine
    #[arg(long, value_name = "FILE", conflicts_with_all = ["files", "before", "machine"])]
    join: Option<PathBuf>,
    /// The program and its arguments
    #[arg(last = true, required = true, value_name = "PROGRAM")]
    command: Vec<OsString>,
}

fn database_and_file(text: &str) -> Result<(DatabaseName, PathBuf), String> {
    let advice = "write DATABASE=FILE, and put -- before the program";
    let (name, file) = text.split_once('=').filter(|(_, file)| !file.is_empty()).ok_or(advice)?;
    Ok((DatabaseName::new(name).map_err(|error| error.to_string())?, file.into()))
}

pub(crate) fn run(args: RunArgs) -> Result<ExitCode, CommandError> {
    let RunArgs { server, files, before, machine, join, command } = args;
    for (at, (name, file)) in files.iter().enumerate() {
        if files[..at].iter().any(|earlier| earlier.0 == *name || earlier.1 == *file) {
            let why = format!("{name}={}: name each database and file once", file.display());
            return Err(CommandError::Usage(why));
        }
    }
    if files.len() > DATABASES_MAX {
        return Err(CommandError::Usage(format!("a program can have {DATABASES_MAX} files")));
    }

    let say = |line: &str| note(format_args!("quire: {line}"));
    let supervise = async {
        let signals = SignalForwarder::new(crate::signals::listen)?;
        if let Some(file) = join {
            return quire_supervisor::join(&file, &command, signals, say).await;
        }
        // Each file has a connection for its commits.
        let (call_timeout, connections_max) = (REQUEST_TIMEOUT, 2 * DATABASES_MAX);
        let client =
            server.client(Options { call_timeout, connections_max, ..Options::default() })?;
        let host = || rustix::system::uname().nodename().to_string_lossy().into_owned();
        let settings =
            RunSettings { machine: machine.unwrap_or_else(host), files, before, command };
        quire_supervisor::run(client, settings, signals, say).await
    };
    match block_on_detached(supervise)? {
        Ok(code) => Ok(code.into()),
        Err(error) if error.is::<ProgramStopped>() => {
            say(&format!("stopped: {error:#}"));
            Ok(EXIT_STOPPED.into())
        }
        Err(error) => Err(error.into()),
    }
}
