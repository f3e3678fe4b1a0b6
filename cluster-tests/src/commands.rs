//! Runs commands of `quire`, and checks how they end.

use std::process::{Command, Output, Stdio};

use anyhow::{Context as _, Result, ensure};

use crate::{Cluster, program};

/// Returns a command that runs the tested program, with nothing on its standard input.
pub fn quire() -> Result<Command> {
    let mut command = Command::new(program()?);
    command.stdin(Stdio::null());
    Ok(command)
}

/// Runs a command at the first node's control socket, which needs no token. No word has a blank.
pub fn at_control(cluster: &Cluster, words: &str) -> Result<Output> {
    Ok(quire()?.args(words.split_whitespace()).arg("--control").arg(cluster.dir(1)).output()?)
}

/// Runs a command that must succeed, and returns its standard output.
pub fn run(cluster: &Cluster, arguments: &[&str]) -> Result<String> {
    printed(&cluster.quire(arguments)?).with_context(|| arguments.join(" "))
}

/// Returns the standard output of a command that must have succeeded.
pub fn printed(output: &Output) -> Result<String> {
    ensure!(output.status.success(), "{output:?}");
    Ok(String::from_utf8(output.stdout.clone())?)
}

/// Checks that a command has succeeded, with `words` on its standard error.
pub fn warned(output: &Output, words: &str) -> Result<()> {
    let has_words = String::from_utf8_lossy(&output.stderr).contains(words);
    ensure!(output.status.success() && has_words, "expected `{words}`: {output:?}");
    Ok(())
}

/// Checks that a command has failed with one line that contains `words`.
pub fn refused(output: &Output, words: &str) -> Result<()> {
    let said = String::from_utf8_lossy(&output.stderr);
    let is_plain = said.lines().count() == 1 && said.contains(words);
    ensure!(output.status.code() == Some(1) && is_plain, "expected `{words}`: {output:?}");
    Ok(())
}

/// Like [`refused`], but notes and warnings may come first.
pub fn refused_at_last(output: &Output, words: &str) -> Result<()> {
    let said = String::from_utf8_lossy(&output.stderr);
    let has_words = said.lines().last().is_some_and(|line| line.contains(words));
    ensure!(output.status.code() == Some(1) && has_words, "expected `{words}`: {output:?}");
    Ok(())
}

/// Checks that a command has refused to begin, with exit code 2 and one line that has all `parts`.
pub fn refused_to_begin(output: &Output, parts: &[&str]) -> Result<()> {
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.code() == Some(2), "{output:?}");
    ensure!(said.lines().count() == 1 && said.starts_with("quire: "), "{said}");
    ensure!(parts.iter().all(|part| said.contains(part)), "{said}");
    Ok(())
}
