//! Runs the Go and Python programs of docs/clients.md. Only their addresses are changed.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use cluster_tests::Cluster;
use cluster_tests::chaos::clients::{build_go, go_clients, python};

fn program(language: &str, cluster: &Cluster) -> Result<String> {
    let page = include_str!("../../../docs/clients.md");
    let (_, rest) = page.split_once(&format!("```{language}\n")).context("a program")?;
    let (text, _) = rest.split_once("```").context("the end of the program")?;
    let text = text.replace("127.0.0.1:9001", cluster.address(1));
    Ok(text.replace("127.0.0.1:9002", cluster.address(1)))
}

fn check_prints(command: &mut Command, word: &str) -> Result<()> {
    let output = command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/..")).output()?;
    let printed = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success() && printed.contains(word), "{output:?}");
    Ok(())
}

#[tokio::test]
async fn the_first_programs_run() -> Result<()> {
    let (cluster, dir) = (Cluster::start(1).await?, tempfile::tempdir()?);
    if go_clients()?.is_some() {
        std::fs::write(dir.path().join("main.go"), program("go", &cluster)?)?;
        build_go(dir.path(), &dir.path().join("first"))?;
        check_prints(&mut Command::new(dir.path().join("first")), "tea: 5")?;
    }
    if let Some(python) = python() {
        check_prints(Command::new(python).args(["-c", &program("python", &cluster)?]), "tea")?;
    }
    Ok(())
}
