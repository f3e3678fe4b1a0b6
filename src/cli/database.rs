//! `quire database`: lists, creates, renames and drops databases. The shell has the same commands.
//!
//! *Invariant*: a change succeeds only after the leader has committed it.

use std::io::Write;
use std::time::Duration;

use anyhow::{Result, anyhow};
use clap::{Args, Subcommand};

use quire_client::wire::code;
use quire_client::{Client, DriverError, Options, Value};

use super::args::{LogArgs, ServerArgs, parse_timeout};
use super::logging;
use super::process::{CommandError, runtime};
use super::table::{Mode, Output};

/// Arguments that select the cluster. They may stand before or after a subcommand.
#[derive(Clone, Debug, Args)]
#[command(mut_arg("server", |server| server.global(true)))]
pub(crate) struct ClusterArgs {
    #[command(flatten)]
    server: ServerArgs,
    /// Time limit of each request
    #[arg(long, global = true, value_name = "TIME", default_value = "30s")]
    #[arg(value_parser = parse_timeout)]
    pub(crate) timeout: Duration,
}

impl ClusterArgs {
    pub(crate) fn client(&self) -> Result<Client> {
        self.client_with(Options::default())
    }

    pub(crate) fn api(&self) -> super::api::Api {
        super::api::Api { addresses: self.server.addresses(), timeout: self.timeout }
    }

    pub(crate) fn client_with(&self, options: Options) -> Result<Client> {
        Ok(self.server.client(Options { call_timeout: self.timeout, ..options })?)
    }
}

#[derive(Clone, Debug, Args)]
pub(crate) struct DatabaseArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Output format of the list
    #[arg(long, global = true, value_enum, default_value_t)]
    mode: Mode,
    #[command(subcommand)]
    command: DatabaseCommand,
}

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum DatabaseCommand {
    /// List the databases with their versions and numbers of pages
    List,
    /// Create an empty database
    Create {
        /// Name of the new database
        name: String,
    },
    /// Give a database another name
    Rename {
        /// Name of the database
        name: String,
        /// New name; it must be unused
        to: String,
    },
    /// Remove a database and its files from all members; this cannot be undone
    Drop {
        /// Name of the database
        name: String,
    },
}

pub(crate) fn run(args: &DatabaseArgs, log: &LogArgs) -> Result<(), CommandError> {
    logging::start_client(log)?;
    let mut output = Output::new(std::io::stdout(), args.mode);
    let run = async { execute(&args.cluster.client()?, &args.command, &mut output).await };
    Ok(runtime()?.block_on(run)?)
}

pub(crate) async fn execute(
    client: &Client,
    command: &DatabaseCommand,
    output: &mut Output<impl Write>,
) -> Result<()> {
    let (done, said) = match command {
        DatabaseCommand::List => return list(client, output).await,
        DatabaseCommand::Create { name } => {
            (client.create_database(name).await, format!("{name}: created"))
        }
        DatabaseCommand::Rename { name, to } => {
            (client.rename_database(name, to).await, format!("{name}: renamed to {to}"))
        }
        DatabaseCommand::Drop { name } => {
            (client.drop_database(name).await, format!("{name}: dropped"))
        }
    };
    done.map_err(explain)?;
    // The change is made, so a closed output is no failure.
    let _ = output.line(&said);
    Ok(())
}

async fn list(client: &Client, output: &mut Output<impl Write>) -> Result<()> {
    let mut names = client.databases().await?;
    names.sort();
    let mut rows = Vec::new();
    for name in names {
        let digest = match client.digest(&name, false).await {
            // The database was dropped since the first request.
            Err(DriverError::Sqlite { code: code::DUMP_NOTFOUND, .. }) => continue,
            digest => digest?,
        };
        let [version, pages] = [digest.version, digest.pages].map(u64::cast_signed);
        rows.push([name.into(), Value::Integer(version), Value::Integer(pages)]);
    }
    match output.table(&["database", "version", "pages"], &rows) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(()),
    }
}

/// Turns the error of a request about whole databases into a sentence for the operator.
pub(crate) fn explain(error: DriverError) -> anyhow::Error {
    match error {
        DriverError::Sqlite { code: code::PARSE, .. } => {
            anyhow!("the node runs an earlier version of quire: upgrade all members first")
        }
        DriverError::OutcomeUnknown { cause } => {
            anyhow!("it is unknown if the change was made ({cause}): look before you repeat it")
        }
        error => error.into(),
    }
}
