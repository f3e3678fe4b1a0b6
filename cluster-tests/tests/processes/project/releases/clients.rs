//! A user has written programs for the Python client and the Go driver of a release, and then
//! installs today's. Each name must still be there, and take the same arguments.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use cluster_tests::Cluster;
use cluster_tests::tools::python;

use super::{ROOT, files, script, stdout};

fn check_python(list: &std::path::Path) -> Result<String> {
    let mut command = Command::new(python()?);
    command.arg("-B").arg(script("python_api.py"));
    stdout(command.arg(format!("{ROOT}/clients/python")).arg(list))
}

#[test]
#[cfg_attr(lacks = "python", ignore = "needs python")]
fn the_python_client_keeps_its_names_and_parameters() -> Result<()> {
    for list in files("python.txt")? {
        ensure!(std::fs::read_to_string(&list)?.contains("quire.connect("), "{list:?} is empty");
        check_python(&list)?;
    }
    Ok(())
}

/// Pretends that a release had these forms. The check must name exactly those that today's client
/// does not take.
#[test]
#[cfg_attr(lacks = "python", ignore = "needs python")]
fn the_check_of_python_tells_a_break_from_an_addition() -> Result<()> {
    let broken = [
        "quire.disconnect",
        "quire.paramstyle = 'named'",
        "quire.NoLeader is sqlite3.IntegrityError",
        "quire.Connection.execute(self, text, parameters=())",
        "quire.Connection.executemany(self, text, /)",
        "quire.Cursor.fetchmany(self, count=None)",
        "quire.events.Log.read(self, query=(), after='0')",
        "quire.events.Log.read(self, after='now')",
    ];
    let extended = ["quire.events.Log.read(self, after)", "quire.Connection(url, *, create=True)"];
    let list = tempfile::NamedTempFile::new()?;
    std::fs::write(&list, [&broken[..], &extended].concat().join("\n"))?;

    let said = check_python(list.path()).err().context("the check has passed")?.to_string();
    for line in broken {
        ensure!(said.contains(&format!("{line} is now")), "{line} has passed: {said}");
    }
    assert_eq!(said.matches(" is now ").count(), broken.len(), "{said}");
    Ok(())
}

#[tokio::test]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn the_python_example_of_each_release_runs() -> Result<()> {
    for example in files("examples/example.py")? {
        let cluster = Cluster::start(1).await?;
        let mut command = Command::new(python()?);
        command.arg("-B").arg(example).arg(format!("quire://{}/shop", cluster.servers()));
        command.env("PYTHONPATH", format!("{ROOT}/clients/python"));
        assert_eq!(stdout(&mut command)?, "tea: 4\n");
    }
    Ok(())
}

/// The folder is a module that uses today's driver. Nothing of it runs.
#[test]
#[cfg_attr(lacks = "go", ignore = "needs go")]
fn the_go_programs_of_each_release_compile() -> Result<()> {
    for module in files("go")? {
        let dir = tempfile::tempdir()?;
        let mut command = Command::new("go");
        command.args(["test", "-vet=off", "-c", "-o"]).arg(dir.path().join("program"));
        stdout(command.current_dir(module).env("CGO_ENABLED", "0").env("GOPROXY", "off"))?;
        ensure!(dir.path().join("program").exists(), "the module has no programs");
    }
    Ok(())
}
