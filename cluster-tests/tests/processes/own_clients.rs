//! Runs the test suites of our Go driver and of our Python client, which are in `clients/`. Each
//! suite starts its own nodes.

use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use cluster_tests::chaos::clients::{go_clients, python};
use cluster_tests::program;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

fn run(command: &mut Command, dir: &str) -> Result<()> {
    command.current_dir(format!("{ROOT}/clients/{dir}")).env("QUIRE_BIN", program()?);
    let output = command.stdin(Stdio::null()).output()?;
    let [said, errors] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    ensure!(output.status.success(), "{said}{errors}");
    Ok(())
}

#[test]
fn the_go_driver() -> Result<()> {
    let Some(_) = go_clients()? else { return Ok(()) };
    run(Command::new("go").args(["test", "-count=1"]).env("CGO_ENABLED", "0"), "go")
}

#[test]
fn the_python_client() -> Result<()> {
    let Some(python) = python() else { return Ok(()) };
    // A relative path to the interpreter is relative to the repository's root.
    let is_relative = python.contains('/') && !python.starts_with('/');
    let python = if is_relative { format!("{ROOT}/{python}") } else { python };
    run(Command::new(python).args(["-B", "-m", "unittest"]), "python")
}
