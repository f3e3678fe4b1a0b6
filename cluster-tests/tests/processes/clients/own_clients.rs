//! Runs the test suites of our Go driver and of our Python client, which are in `clients/`. Each
//! suite starts its own nodes.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use cluster_tests::program;
use cluster_tests::tier::size;
use cluster_tests::tools::{last_release, last_releases_clients, python, python_applications};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// The modules of Python's tests in the quick tier.
const QUICK: &[&str] = &[
    "like_sqlite3",
    "batches",
    "methods",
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
    "clusters",
    "events",
    "django",
    "dialect.Dialect",
    "dialect_in_bulk",
];

/// Without `modules`, all tests run.
fn python_tests(modules: &[&str]) -> Result<Command> {
    let mut command = Command::new(python()?);
    command.args(["-B", "-m", "unittest"]);
    command.args(modules.iter().map(|name| format!("tests.test_{name}")));
    Ok(command)
}

fn run(command: &mut Command, dir: &str) -> Result<()> {
    run_against(program()?, command, &client(dir))
}

fn client(language: &str) -> PathBuf {
    Path::new(ROOT).join("clients").join(language)
}

fn run_against(quire: &Path, command: &mut Command, dir: &Path) -> Result<()> {
    command.current_dir(dir).env("QUIRE_BIN", quire);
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
    run(&mut python_tests(size(QUICK, &[], &[]))?, "python")
}

/// A user forgets the CA. Neither a command nor Python may send a token or a password to a secure
/// node. The network namespace has only loopback, with a second address that is not one of loopback.
#[test]
#[cfg_attr(lacks = "python", ignore = "needs python")]
fn a_forgotten_ca_exposes_no_secret() -> Result<()> {
    const ENTER: &str = "ip link set lo up && ip address add 192.0.2.1/32 dev lo && exec \"$@\"";
    let mut command = Command::new("unshare");
    command.args(["-rn", "sh", "-c", ENTER, "sh"]).arg(python()?);
    run(command.args(["-B", "-m", "unittest", "tests.plain_text"]), "python")
}

/// A team upgrades its programs before its cluster.
#[test]
#[ignore = "long, needs python and the last release"]
fn pythons_batches_on_the_last_release() -> Result<()> {
    let modules = ["batches", "dialect_in_bulk", "functions.Functions", "like_sqlite3.Rows"];
    run_against(&last_release()?, &mut python_tests(&modules)?, &client("python"))
}

/// A team upgrades its programs before its cluster. The driver reads the words of a node's refusal.
#[test]
#[ignore = "long, needs go and the last release"]
fn gos_large_returning_on_the_last_release() -> Result<()> {
    let mut go = Command::new("go");
    go.args(["test", "-count=1", "-run", "Returning"]).env("CGO_ENABLED", "0");
    run_against(&last_release()?, &mut go, &client("go"))
}

/// A team upgrades its cluster before its programs.
#[test]
#[ignore = "long, needs go, python and the last release"]
fn the_clients_of_the_last_release() -> Result<()> {
    let clients = last_releases_clients()?;
    let mut go = Command::new("go");
    go.args(["test", "-count=1", "-short"]).env("CGO_ENABLED", "0");
    run_against(program()?, &mut go, &clients.join("go"))?;
    let has_module = |name: &&str| !["clusters", "methods", "dialect_in_bulk"].contains(name);
    let modules: Vec<&str> = QUICK.iter().copied().filter(has_module).collect();
    run_against(program()?, &mut python_tests(&modules)?, &clients.join("python"))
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
