//! Runs the examples of today's manual, and those of the last release. Only their addresses, and the
//! number of the leader, are changed. CONTRIBUTING.md says how an example is written.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use cluster_tests::tools::{build_go, last_release, python};
use cluster_tests::{Cluster, file_names, free_ports, leader_known_to, program, wait_for};
use tempfile::TempDir;

use crate::cli::up::Up;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// The pages and the folder `examples`, as they lie in a checkout.
struct Manual {
    root: PathBuf,
    /// The program that runs the commands. The nodes always run today's.
    commands: PathBuf,
    /// The page with the rolling upgrade, and its heading.
    rolling_upgrade: (&'static str, &'static str),
}

impl Manual {
    fn today() -> Result<Manual> {
        let rolling_upgrade = ("docs/rolling-upgrade.md", "# Try a rolling upgrade");
        Ok(Manual { root: ROOT.into(), commands: program()?.canonicalize()?, rolling_upgrade })
    }

    fn of_last_release() -> Result<Manual> {
        let rolling_upgrade = ("README.md", "## A rolling upgrade");
        Ok(Manual { root: super::releases::manual(), rolling_upgrade, ..Manual::today()? })
    }

    fn read(&self, path: &str) -> Result<String> {
        fs::read_to_string(self.root.join(path)).context(path.to_owned())
    }
}

/// Makes two tests of a function: one for each manual.
macro_rules! for_both_manuals {
    ($name:ident $(, $tool:literal, $reason:literal)?) => {
        mod $name {
            #[tokio::test]
            $(#[cfg_attr(lacks = $tool, ignore = $reason)])?
            async fn today() -> anyhow::Result<()> {
                super::$name(&super::Manual::today()?).await
            }

            #[tokio::test]
            $(#[cfg_attr(lacks = $tool, ignore = $reason)])?
            async fn of_the_last_release() -> anyhow::Result<()> {
                super::$name(&super::Manual::of_last_release()?).await
            }
        }
    };
}

for_both_manuals!(the_readme_and_the_tutorial_work_as_written, "curl", "needs curl");
for_both_manuals!(the_rolling_upgrade_works_as_written);
for_both_manuals!(each_guide_works_as_written, "curl", "needs curl");
for_both_manuals!(the_program_with_our_go_driver_runs, "go", "needs go");
for_both_manuals!(the_program_with_go_dqlite_runs, "go-dqlite", "needs go-dqlite");
for_both_manuals!(both_python_programs_run, "python", "needs python");
for_both_manuals!(the_javascript_program_runs, "javascript", "needs javascript");

/// A team upgrades its cluster before the machines on which its scripts run.
#[tokio::test]
#[ignore = "long, needs the last release"]
async fn the_commands_of_the_last_release_work_with_todays_nodes() -> Result<()> {
    let manual = Manual { commands: last_release()?, ..Manual::of_last_release()? };
    the_readme_and_the_tutorial_work_as_written(&manual).await?;
    each_guide_works_as_written(&manual).await
}

/// Returns the code blocks of one language.
fn blocks<'a>(page: &'a str, language: &str) -> Vec<&'a str> {
    let fenced = page.split("```").skip(1).step_by(2);
    fenced.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

/// A command of a console block, and the lines that the page shows below it.
struct Example<'a> {
    command: String,
    shown: Vec<&'a str>,
}

fn examples(page: &str) -> Result<Vec<Example<'_>>> {
    let mut examples = Vec::new();
    for line in blocks(page, "console").into_iter().flat_map(str::lines) {
        if let Some(command) = line.strip_prefix("$ ") {
            examples.push(Example { command: command.to_owned(), shown: Vec::new() });
            continue;
        }

        let last = examples.last_mut().context("output without a command")?;
        let continuation = line.strip_prefix("> ").or((line == ">").then_some(""));
        match continuation.filter(|_| last.shown.is_empty()) {
            Some(more) => last.command += &format!("\n{more}"),
            None => last.shown.push(line.trim_end()),
        }
    }
    ensure!(!examples.is_empty(), "the page has no example");
    Ok(examples)
}

/// A shown line `...` stands for any lines.
fn is_as_shown(printed: &[&str], shown: &[&str]) -> bool {
    match (printed, shown) {
        (_, ["...", later @ ..]) => {
            (0..=printed.len()).any(|at| is_as_shown(&printed[at..], later))
        }
        ([line, rest @ ..], [first, later @ ..]) => fits(line, first) && is_as_shown(rest, later),
        _ => printed.is_empty() && shown.is_empty(),
    }
}

/// `...` within a shown line stands for any text.
fn fits(line: &str, shown: &str) -> bool {
    let Some((start, end)) = shown.split_once("...") else { return line == shown };
    let Some(rest) = line.strip_prefix(start) else { return false };
    (0..=rest.len()).filter_map(|at| rest.get(at..)).any(|rest| fits(rest, end))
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

/// A newcomer's checkout, in which `quire up` runs.
struct Checkout {
    up: Up,
    addresses: [String; 3],
    dir: TempDir,
}

impl Checkout {
    async fn start(manual: &Manual) -> Result<Checkout> {
        let dir = tempfile::tempdir()?;
        let path = dir.path();
        fs::create_dir_all(path.join("target/release"))?;
        symlink(&manual.commands, path.join("target/release/quire"))?;
        symlink(manual.root.join("examples"), path.join("examples"))?;
        // At a terminal, curl shows no meter of progress either.
        fs::write(path.join(".curlrc"), "silent\n")?;

        let first = free_ports(3)?[0];
        let addresses = [0, 1, 2].map(|index: u16| format!("127.0.0.1:{}", first + index));
        let mut up = Up::start(path, &["--port", &first.to_string()])?;
        up.wait_until_printed("Ctrl-C stops the cluster").await?;
        Ok(Checkout { up, addresses, dir })
    }

    /// Runs the commands of a page. Each must end and print as the page shows.
    async fn follow(&self, page: &str) -> Result<()> {
        let leader = agreed_leader(&self.addresses).await?;
        let mut page = page.replace("quire-data/1/", &format!("quire-data/{leader}/"));
        for (port, address) in (9001..).zip(&self.addresses) {
            for host in ["localhost", "127.0.0.1"] {
                page = page.replace(&format!("{host}:{port}"), address);
            }
        }

        // Each command has its own shell, which repeats the earlier exports.
        let mut exports = "exec 2>&1\nexport PATH=$PWD/target/release:$PATH\n".to_owned();
        for Example { command, shown } in examples(&page)? {
            let output = Command::new("sh")
                .arg("-c")
                .arg(format!("{exports}{command}"))
                .envs([
                    ("QUIRE_SERVER", self.addresses[0].as_str()),
                    ("no_proxy", "*"),
                    ("TZ", "UTC"),
                ])
                .env("CURL_HOME", self.dir.path())
                .current_dir(self.dir.path())
                .output()?;

            let printed = String::from_utf8_lossy(&output.stdout);
            let lines: Vec<&str> = printed.lines().map(str::trim_end).collect();
            let shows_error = shown.last().is_some_and(|line| line.starts_with("quire: "));
            ensure!(output.status.success() != shows_error, "{command}: {output:?}");
            ensure!(is_as_shown(&lines, &shown), "{command}: expected {shown:?}, got\n{printed}");
            if command.starts_with("export ") {
                exports += &format!("{command}\n");
            }
        }
        Ok(())
    }
}

/// A newcomer starts `quire up` in a checkout, and types the README and then the tutorial.
async fn the_readme_and_the_tutorial_work_as_written(manual: &Manual) -> Result<()> {
    let readme = manual.read("README.md")?;
    assert_eq!(blocks(&readme, "rust"), [manual.read("examples/first.rs")?]);
    let mut checkout = Checkout::start(manual).await?;
    checkout.follow(&readme).await?;
    checkout.up.wait_until_printed("starting it again in 100ms").await?;
    checkout.follow(&manual.read("docs/tutorial.md")?).await
}

/// The newcomer stops that cluster, starts it with a schema, and pastes the rolling upgrade.
async fn the_rolling_upgrade_works_as_written(manual: &Manual) -> Result<()> {
    let (page, heading) = manual.rolling_upgrade;
    let page = manual.read(page)?;
    let (_, section) = page.split_once(heading).context("the section")?;
    let [start, upgrade] = blocks(section, "sh")[..] else { anyhow::bail!("two scripts") };
    let (prepare, flags) = start.split_once("target/release/quire up").context("the start")?;

    let Checkout { up, addresses, dir } = Checkout::start(manual).await?;
    up.interrupt()?;
    let paste = |script: &str| {
        let mut shell = Command::new("timeout");
        shell.args(["300", "sh", "-c", &format!("exec 2>&1\n{script}")]);
        shell.env("QUIRE_SERVER", &addresses[0]).current_dir(dir.path()).output()
    };
    ensure!(paste(prepare)?.status.success());
    let _up = Up::start(dir.path(), &flags.split_whitespace().collect::<Vec<_>>())?;
    let address = format!("$(echo {} | cut -d, -f$1)", addresses.join(","));
    let printed = String::from_utf8(paste(&upgrade.replace("127.0.0.1:900$1", &address))?.stdout)?;
    // On a slow machine, the writer remarks on its pause.
    let printed: Vec<&str> = printed.lines().filter(|line| !line.contains("waiting for")).collect();
    assert_eq!(printed, blocks(section, "text")[0].lines().collect::<Vec<_>>());
    Ok(())
}

/// A reader opens any other page first, with a new cluster.
async fn each_guide_works_as_written(manual: &Manual) -> Result<()> {
    let docs = manual.root.join("docs");
    let mut failures = Vec::new();
    let mut followed = 0;
    for name in file_names(&docs)?.iter().filter(|it| it.ends_with(".md") && *it != "tutorial.md") {
        let page = fs::read_to_string(docs.join(name))?;
        if blocks(&page, "console").is_empty() {
            continue;
        }
        if let Err(error) = Checkout::start(manual).await?.follow(&page).await {
            failures.push(format!("{name}: {error:#}"));
        }
        followed += 1;
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n\n"));
    ensure!(followed >= 15, "only {followed} pages have examples");
    Ok(())
}

const CLIENTS: &str = "docs/clients.md";

/// Returns a program of docs/clients.md. Ours is the first in each language, and dqlite's the second.
fn client_program(
    manual: &Manual,
    language: &str,
    position: usize,
    cluster: &Cluster,
) -> Result<String> {
    let page = manual.read(CLIENTS)?;
    let text = *blocks(&page, language).get(position).context("a program")?;
    let mut text = text.to_owned();
    for port in 9001..=9003 {
        for host in ["localhost", "127.0.0.1"] {
            text = text.replace(&format!("{host}:{port}"), cluster.address(1));
        }
    }
    Ok(text)
}

fn check_prints(command: &mut Command, word: &str) -> Result<()> {
    let output = command.output()?;
    let printed = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success() && printed.contains(word), "{output:?}");
    Ok(())
}

async fn the_program_with_our_go_driver_runs(manual: &Manual) -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let dir = tempfile::tempdir()?;
    let page = manual.read(CLIENTS)?;
    let module = blocks(&page, "text").first().context("a go.mod")?.replace("../quire", ROOT);
    fs::write(dir.path().join("go.mod"), module)?;
    fs::write(dir.path().join("main.go"), client_program(manual, "go", 0, &cluster)?)?;

    let mut go = Command::new("go");
    go.envs([("GO111MODULE", "on"), ("GOFLAGS", ""), ("GOPROXY", "off"), ("CGO_ENABLED", "0")]);
    check_prints(go.args(["run", "."]).current_dir(dir.path()), "tea: 5")
}

async fn the_program_with_go_dqlite_runs(manual: &Manual) -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let dir = tempfile::tempdir()?;
    fs::write(dir.path().join("main.go"), client_program(manual, "go", 1, &cluster)?)?;
    build_go(dir.path(), &dir.path().join("first"))?;
    check_prints(&mut Command::new(dir.path().join("first")), "tea: 5")
}

async fn both_python_programs_run(manual: &Manual) -> Result<()> {
    for position in [0, 1] {
        let cluster = Cluster::start(1).await?;
        let mut python = Command::new(python()?);
        python.env("PYTHONPATH", Path::new(ROOT).join("clients/python"));
        check_prints(
            python.args(["-B", "-c", &client_program(manual, "python", position, &cluster)?]),
            "tea",
        )?;
    }
    Ok(())
}

async fn the_javascript_program_runs(manual: &Manual) -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut node = Command::new("node");
    node.current_dir(Path::new(ROOT).join("cluster-tests/clients/javascript"));
    check_prints(
        node.args(["--input-type=module", "-e", &client_program(manual, "js", 0, &cluster)?]),
        "tea: 5",
    )
}
