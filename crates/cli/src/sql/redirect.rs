//! `.output` and `.once`: sends results to a file or a program.

use std::fs::File;
use std::io::{BufWriter, ErrorKind, IsTerminal as _, Write};
use std::os::fd::OwnedFd;
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result, ensure};

use crate::output::escape;
use crate::output::table::Output;

pub(super) struct Redirect {
    /// A path, or `|` and a command.
    pub target: String,
    /// True if the redirection ends after the next result.
    pub is_once: bool,
    /// The writer that the output had before.
    pub screen: Box<dyn Write>,
    program: Option<Child>,
}

impl Redirect {
    pub(super) fn begin(output: &mut Output<'static>, target: &str, is_once: bool) -> Result<Self> {
        output.flush()?;
        let (file, program) = open(target).with_context(|| format!("cannot write {target}"))?;
        let is_terminal = file.is_terminal();
        let screen = output.replace(escape::protect(Box::new(BufWriter::new(file)), is_terminal));
        Ok(Redirect { target: target.to_owned(), is_once, screen, program })
    }

    /// Closes the file, and waits for the program.
    pub(super) fn end(self, output: &mut Output<'static>) -> Result<()> {
        let flushed = output.replace(self.screen).flush();
        if let Some(mut program) = self.program {
            let status = program.wait()?;
            ensure!(status.success(), "{} ended with {status}", self.target);
        }
        match flushed {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
            flushed => flushed.with_context(|| format!("cannot write {}", self.target)),
        }
    }
}

fn open(target: &str) -> Result<(File, Option<Child>)> {
    let Some(command) = target.strip_prefix('|') else {
        let file = match target {
            "off" => File::create("/dev/null")?,
            "stderr" => rustix::io::dup(std::io::stderr())?.into(),
            path => File::create(path).map_err(quire_base::owners::explain(path))?,
        };
        return Ok((file, None));
    };
    let mut program = Command::new("sh").args(["-c", command]).stdin(Stdio::piped()).spawn()?;
    let input = program.stdin.take().context("the program has no input")?;
    Ok((OwnedFd::from(input).into(), Some(program)))
}
