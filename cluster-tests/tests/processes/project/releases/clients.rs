//! A user has written programs for the Python client and the Go driver of the last release, and
//! then installs today's.

use std::process::Command;

use anyhow::{Result, ensure};
use cluster_tests::Cluster;
use cluster_tests::tools::python;

use super::{ROOT, manual, stdout};

#[tokio::test]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn the_python_example_runs() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut command = Command::new(python()?);
    command.arg("-B").arg(manual().join("clients/python/example.py"));
    command.arg(format!("quire://{}/shop", cluster.servers()));
    command.env("PYTHONPATH", format!("{ROOT}/clients/python"));
    assert_eq!(stdout(&mut command)?, "tea: 4\n");
    Ok(())
}

/// The folder is a module that uses today's driver. Nothing of it runs.
#[test]
#[cfg_attr(lacks = "go", ignore = "needs go")]
fn the_go_examples_compile() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut command = Command::new("go");
    command.args(["test", "-vet=off", "-c", "-o"]).arg(dir.path().join("program"));
    command.current_dir(manual().join("clients/go"));
    stdout(command.env("CGO_ENABLED", "0").env("GOPROXY", "off"))?;
    ensure!(dir.path().join("program").exists(), "the module has no programs");
    Ok(())
}
