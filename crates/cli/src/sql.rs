//! `quire sql`: runs statements from the command line, a file, standard input or a shell.
//!
//! A script runs in one session, so it can use BEGIN .. COMMIT. The script stops at the first
//! failed statement. The command then prints SQLite's message and the statement's line number, and
//! exits with 1. So does a script that ends without the COMMIT for its changes. The interactive
//! shell continues after a failed statement.
//!
//! *Invariant*: the output of statements and dot commands goes to standard output. Errors and
//! notices go to standard error.

mod args;
pub mod command;
mod csv;
mod dot;
mod editor;
mod interactive;
mod pager;
mod parameters;
mod redirect;
mod runner;
pub mod script;
#[cfg(test)]
mod tests;

use std::io::{self, BufWriter, IsTerminal as _};
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context as _, Result, ensure};

use crate::backup::history::past;
use crate::data::Functions;
use crate::data::database::ClusterArgs;
use crate::output::escape;
use crate::output::table::Output;

pub use args::SqlArgs;
use runner::{ScriptEnd, Shell, report};

/// The capacity of a pipe.
const OUTPUT_BUFFER_BYTES: usize = 64 << 10;

pub(crate) async fn run(mut args: SqlArgs, functions: Functions) -> Result<ExitCode> {
    args.check_local_node().await?;
    let text = match (args.sql.take(), &args.file) {
        (Some(sql), _) => sql,
        (None, Some(file)) if file != Path::new("-") => script::read(file)?,
        (None, None) if io::stdin().is_terminal() => {
            ensure!(
                args.past.as_of.is_none(),
                "--as-of has no shell: give SQL, or use `quire restore --as-of` with --into"
            );
            return interactive::run(args).await;
        }
        _ => io::read_to_string(quire_base::text::Reader::new(io::stdin()))
            .context("cannot read standard input")?,
    };
    let out = BufWriter::with_capacity(OUTPUT_BUFFER_BYTES, io::stdout());
    let out = escape::protect(Box::new(out), io::stdout().is_terminal());
    if args.past.as_of.is_some() {
        let cluster = ClusterArgs { server: args.server.clone(), timeout: args.timeout };
        let mut output = Output::new(out, args.mode);
        output.style.guards_formulas = args.guard_formulas;
        past::query(&cluster, (&args.database, &args.past), &text, functions, &mut output).await?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut shell = Shell::new(args, out)?;
    let result = shell.whole_script(&text).await;
    match result.and(shell.close()) {
        Ok(()) | Err(ScriptEnd::Quit | ScriptEnd::Closed) => {
            return Ok(ExitCode::from(shell.exit_code));
        }
        Err(ScriptEnd::Failed { line, message }) => report(&format!("near line {line}: {message}")),
        Err(ScriptEnd::Refused(message)) => report(&message),
        Err(ScriptEnd::Io(error)) => return Err(error).context("cannot write the results"),
    }
    Ok(ExitCode::FAILURE)
}
