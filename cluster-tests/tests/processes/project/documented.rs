//! Runs the examples of the README, the tutorial and docs/clients.md. Only their addresses, and the
//! number of the leader, are changed.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use cluster_tests::tools::{build_go, python};
use cluster_tests::{Cluster, free_ports, leader_known_to, program, wait_for};

use crate::cli::up::Up;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Returns the code blocks of one language.
fn blocks<'a>(page: &'a str, language: &str) -> Vec<&'a str> {
    let fenced = page.split("```").skip(1).step_by(2);
    fenced.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

/// Returns each command of the console blocks, with the lines that the page shows below it.
fn commands(page: &str) -> Result<Vec<(&str, Vec<&str>)>> {
    let mut commands: Vec<(&str, Vec<&str>)> = Vec::new();
    for line in blocks(page, "console").into_iter().flat_map(str::lines) {
        match line.strip_prefix("$ ") {
            Some(command) => commands.push((command, Vec::new())),
            None => commands.last_mut().context("output without a command")?.1.push(line),
        }
    }
    ensure!(commands.len() >= 5, "too few commands were found: {commands:?}");
    Ok(commands)
}

/// Compares the output line by line. `...` in a shown line stands for any text.
fn is_as_shown(printed: &str, shown: &[&str]) -> bool {
    printed.lines().count() == shown.len()
        && printed.lines().zip(shown).all(|(line, shown)| match shown.split_once("...") {
            Some((start, end)) => line.starts_with(start) && line.ends_with(end),
            None => line == *shown,
        })
}

/// Waits until all nodes name the same leader, and returns its number.
async fn agreed_leader(addresses: &[String]) -> Result<usize> {
    wait_for("all nodes to name one leader", async || {
        let mut named = Vec::new();
        for address in addresses {
            named.push(leader_known_to(address).await);
        }
        let leads = |address: &String| named.iter().all(|name| name.as_ref() == Some(address));
        Ok(addresses.iter().position(leads).map(|index| index + 1))
    })
    .await
}

/// Runs the commands of a page in `dir`. Each must succeed, and print what the page shows.
async fn follow(page: &str, dir: &Path, addresses: &[String]) -> Result<()> {
    let leader = agreed_leader(addresses).await?;
    let mut page = page.replace("quire-data/1/", &format!("quire-data/{leader}/"));
    for (port, address) in (9001..).zip(addresses) {
        page = page.replace(&format!("localhost:{port}"), address);
    }
    // Each command has its own shell, which repeats the earlier exports.
    let mut exports: Vec<&str> = Vec::new();
    for (command, shown) in commands(&page)? {
        let output = Command::new("sh")
            .arg("-c")
            .arg(format!("{}\n{command}", exports.join("\n")))
            .env("QUIRE_SERVER", &addresses[0])
            .env("no_proxy", "*")
            .current_dir(dir)
            .output()?;
        let printed = String::from_utf8_lossy(&output.stdout);
        ensure!(output.status.success(), "{command}: {output:?}");
        ensure!(is_as_shown(&printed, &shown), "{command}: expected {shown:?}, got {output:?}");
        if command.starts_with("export ") {
            exports.push(command);
        }
    }
    Ok(())
}

/// A newcomer starts `quire up` in a checkout, and types the README and then the tutorial.
#[tokio::test]
#[cfg_attr(lacks = "curl", ignore = "needs curl")]
async fn the_readme_and_the_tutorial_work_as_written() -> Result<()> {
    let checkout = tempfile::tempdir()?;
    let dir = checkout.path();
    fs::create_dir_all(dir.join("target/release"))?;
    symlink(program()?.canonicalize()?, dir.join("target/release/quire"))?;
    symlink(Path::new(ROOT).join("examples"), dir.join("examples"))?;

    let first = free_ports(3)?[0];
    let addresses = [0, 1, 2].map(|index: u16| format!("127.0.0.1:{}", first + index));
    let mut up = Up::start(dir, &["--port", &first.to_string()])?;
    up.wait_until_printed("Ctrl-C stops the cluster").await?;
    follow(include_str!("../../../../README.md"), dir, &addresses).await?;
    up.wait_until_printed("starting it again in 100ms").await?;
    follow(include_str!("../../../../docs/tutorial.md"), dir, &addresses).await
}

fn first_program(language: &str, cluster: &Cluster) -> Result<String> {
    let programs = blocks(include_str!("../../../../docs/clients.md"), language);
    let text = programs.first().context("a program")?;
    let text = text.replace("127.0.0.1:9001", cluster.address(1));
    Ok(text.replace("127.0.0.1:9002", cluster.address(1)))
}

fn check_prints(command: &mut Command, word: &str) -> Result<()> {
    let output = command.current_dir(ROOT).output()?;
    let printed = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success() && printed.contains(word), "{output:?}");
    Ok(())
}

#[tokio::test]
#[cfg_attr(lacks = "go-dqlite", ignore = "needs go-dqlite")]
async fn the_first_go_program_runs() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let dir = tempfile::tempdir()?;
    fs::write(dir.path().join("main.go"), first_program("go", &cluster)?)?;
    build_go(dir.path(), &dir.path().join("first"))?;
    check_prints(&mut Command::new(dir.path().join("first")), "tea: 5")
}

#[tokio::test]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn the_first_python_program_runs() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let text = first_program("python", &cluster)?;
    check_prints(Command::new(python()?).args(["-c", &text]), "tea")
}
