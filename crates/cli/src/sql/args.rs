//! The command line of `quire sql`, and the connections that it describes.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;

use crate::args::{ServerArgs, parse_wait};
use crate::backup::history::past::PastArgs;
use crate::output::table::OutputMode;
use quire_client::{Client, Options, ReadLevel, Session};

#[derive(Clone, Debug, clap::Args)]
pub struct SqlArgs {
    #[command(flatten)]
    pub server: ServerArgs,

    /// Output format
    #[arg(long, value_enum, default_value_t)]
    pub mode: OutputMode,

    /// In the modes csv, tabs and list, put ' before a text that a spreadsheet would run
    #[arg(long)]
    pub guard_formulas: bool,

    /// Read level: linearizable, lease, or local (reads from the first server, leader or not)
    /// [default: that of the database]
    #[arg(long, value_name = "LEVEL")]
    pub read: Option<ReadLevel>,

    /// Time limit of a statement
    #[arg(long, value_name = "TIME", value_parser = parse_wait, default_value = "30s")]
    pub timeout: Duration,

    /// Run the statements of this file (- for standard input)
    #[arg(long, short, conflicts_with = "sql")]
    pub file: Option<PathBuf>,

    /// Create the database if it does not exist (the default for a script with a CREATE statement)
    #[arg(long)]
    pub create: bool,

    /// Never create the database
    #[arg(long, conflicts_with = "create")]
    pub no_create: bool,

    #[command(flatten)]
    pub past: PastArgs,

    /// Name of the database
    pub database: String,

    /// Statements to run; without them and without --file, a shell starts
    pub sql: Option<String>,
}

impl SqlArgs {
    fn options(&self) -> Options {
        // Temporary tables and pragmas belong to a connection, so all statements use the same one.
        crate::credentials::apply(Options {
            connections_max: 1,
            call_timeout: self.timeout,
            create: self.create,
            ..Options::default()
        })
    }

    pub(super) fn admin(&self) -> Result<Client> {
        Ok(Client::new(self.server.addresses(), self.options())?)
    }

    /// Local reads go to the first address. Fails if the others belong to another cluster.
    pub(super) async fn check_local_node(&self) -> Result<()> {
        if self.read == Some(ReadLevel::Local)
            && let [first, _, ..] = &self.server.addresses()[..]
        {
            self.admin()?.check_address(first).await?;
        }
        Ok(())
    }

    pub(super) fn session(&self, database: &str) -> Result<Session> {
        let client = match (self.read, self.server.addresses().first()) {
            (Some(ReadLevel::Local), Some(first)) => {
                Client::new([first], self.options())?.at(first)?
            }
            _ => self.server.client(self.options())?,
        };
        let database = client.database(database);
        Ok(match self.read {
            Some(level) => database.read_level(level).session(),
            None => database.session(),
        })
    }
}
