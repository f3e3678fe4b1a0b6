//! Runs the test suites of our Go driver and of our Python client, which are in `clients/`. Each
//! suite starts its own nodes.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use cluster_tests::program;
use cluster_tests::tier::size;
use cluster_tests::tools::{last_release, python, python_applications};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

fn run(command: &mut Command, dir: &str) -> Result<()> {
    run_against(program()?, command, dir)
}

fn run_against(quire: &Path, command: &mut Command, dir: &str) -> Result<()> {
    command.current_dir(format!("{ROOT}/clients/{dir}")).env("QUIRE_BIN", quire);
    let output = command.stdin(Stdio::null()).output()?;
    let [said, errors] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    ensure!(output.status.success(), "{said}{errors}");
    ensure!(!errors.contains("skipped="), "a package is missing: {errors}");
    Ok(())
}

#[test]
#[cfg_attr(lacks = "go", ignore = "needs go")]
fn the_go_driver() -> Result<()> {
    let short = format!("-short={}", size(true, false, false));
    run(Command::new("go").args(["test", "-count=1", &short]).env("CGO_ENABLED", "0"), "go")
}

#[test]
#[cfg_attr(lacks = "python", ignore = "needs python")]
fn the_python_client() -> Result<()> {
    let quick = [
        "like_sqlite3",
        "batches",
        "asyncio",
        "functions",
        "urls",
        "names",
        "read_levels",
        "lost_messages",
        "concurrent",
        "retrying",
        "counters",
        "credentials",
        "events",
        "django",
        "dialect.Dialect",
    ];
    let chosen = size(&quick[..], &[], &[]).iter().map(|name| format!("tests.test_{name}"));
    run(Command::new(python()?).args(["-B", "-m", "unittest"]).args(chosen), "python")
}

/// A team upgrades its programs before its cluster.
#[test]
#[ignore = "long, needs python and the last release"]
fn pythons_batches_on_the_last_release() -> Result<()> {
    let arguments =
        ["-B", "-m", "unittest", "tests.test_batches", "tests.test_functions.Functions"];
    run_against(&last_release()?, Command::new(python()?).args(arguments), "python")
}

fn run_application(name: &str) -> Result<()> {
    let mut command = Command::new(python_applications()?);
    command.args(["-B", "-m", "unittest", &format!("test_applications.{name}")]);
    command.env("PYTHONPATH", format!("{ROOT}/cluster-tests/clients/python/applications"));
    run(&mut command, "python")
}

#[test]
#[ignore = "long, needs MLflow"]
fn mlflow_survives_killed_leaders() -> Result<()> {
    run_application("Mlflow")
}

#[test]
#[ignore = "long, needs FastAPI"]
fn fastapi_survives_killed_leaders() -> Result<()> {
    run_application("FastApi")
}
