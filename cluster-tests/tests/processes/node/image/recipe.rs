//! The steps of docs/compose.md, with the variables and the mounts of its recipe.

use std::fs;
use std::os::unix::fs::chown;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::commands::printed;
use cluster_tests::wait_for;
use serde_json::Value;

use super::{Container, Namespace, run};

const RECIPE: &str = include_str!("../../../../../config/compose/compose.yaml");
const GUIDE: &str = include_str!("../../../../../docs/compose.md");

const HOSTS: [&str; 3] = ["quire-1", "quire-2", "quire-3"];

const TABLE: &str = "CREATE TABLE t(n);";
const UNIQUE: &str = "CREATE UNIQUE INDEX one ON t(n);";

/// Gives a container its service's variables and mounts. Each volume is a directory of `dir`.
fn configure(node: &mut Container, dir: &Path, build: &str) -> Result<()> {
    let recipe: Value = serde_saphyr::from_str(RECIPE)?;
    let service = &recipe["services"][&node.host];
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let variables = service["environment"].as_object().context("no variables")?;
    node.settings = variables.iter().map(|(name, it)| format!("{name}={}", text(it))).collect();

    node.mounts.clear();
    for volume in service["volumes"].as_array().context("no volumes")? {
        let short =
            volume.as_str().map_or(format!("{build}:{}", text(&volume["target"])), Into::into);
        let (name, target) = short.trim_end_matches(":ro").split_once(':').context("no target")?;
        if !fs::exists(dir.join(name))? {
            fs::create_dir(dir.join(name))?;
            chown(dir.join(name), Some(10001), Some(10001))?;
        }
        node.mounts.push(format!("{}:{target}", dir.join(name).display()));
    }
    Ok(())
}

/// Runs a command that the guide shows.
fn as_shown(node: &Container, words: &str) -> Result<String> {
    ensure!(GUIDE.contains(&format!("quire {words}")), "the guide lacks: {words}");
    node.quire(words)
}

fn sql(node: &Container, text: &str) -> Result<String> {
    printed(&node.command(&["quire", "sql", "main", text]).output()?)
}

async fn start_all(nodes: &mut [Container], dir: &Path, build: &str) -> Result<()> {
    for node in &mut *nodes {
        configure(node, dir, build)?;
        node.start()?;
    }
    for node in &*nodes {
        node.wait_until_healthy().await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long, needs root and iproute2"]
async fn the_recipe_upgrades_and_comes_back_from_its_archive() -> Result<()> {
    let (temporary, bridge) = (tempfile::tempdir()?, Namespace::new("recipe")?);
    let dir = temporary.path();
    run(&format!("ip -n {} link add name br0 up type bridge", bridge.0))?;
    for (build, updates) in [("v1", &[TABLE][..]), ("v2", &[TABLE, UNIQUE])] {
        fs::create_dir(dir.join(build))?;
        for (number, sql) in (1..).zip(updates) {
            fs::write(dir.join(format!("{build}/000{number}_update.sql")), sql)?;
        }
    }
    let nodes = (0..3).map(|index| Container::new(dir, &HOSTS, index, &bridge));
    let mut nodes = nodes.collect::<Result<Vec<_>>>()?;
    configure(&mut nodes[0], dir, "v1")?;
    nodes[0].quire("cert secret /secret/secret")?;

    start_all(&mut nodes, dir, "v1").await?;
    for words in ["archive on --all /backups", "user add app --role main=write", "cert ca"] {
        as_shown(&nodes[0], words)?;
    }
    sql(&nodes[0], "INSERT INTO t VALUES (1), (1)")?;
    let denied = nodes[0].quire("dump main /before.db").unwrap_err().to_string();
    ensure!(denied.contains("runs as user 10001, and / belongs to user 0"), "{denied}");

    for index in [2, 1, 0] {
        nodes[index].stop().await?;
        configure(&mut nodes[index], dir, "v2")?;
        nodes[index].start()?;
        let probe = || as_shown(&nodes[index], "health --rollout");
        if index == 2 {
            let names_cause =
                |error: &anyhow::Error| error.to_string().contains("UNIQUE constraint");
            wait_for("the rehearsal to fail", async || Ok(probe().err().filter(names_cause)))
                .await?;
            sql(&nodes[0], "DELETE FROM t WHERE rowid = 2")?;
        }
        wait_for("the probe", async || Ok(probe().ok())).await?;
    }
    nodes[2].wait_until_healthy().await?;
    sql(&nodes[0], "INSERT INTO t VALUES (2)")?;

    for node in &mut nodes {
        node.stop().await?;
    }
    (1..=3).try_for_each(|number| fs::remove_dir_all(dir.join(format!("data-{number}"))))?;
    start_all(&mut nodes, dir, "v2").await?;
    as_shown(&nodes[0], "restore --all /backups --as-of latest")?;
    assert_eq!(nodes[1].quire("export main --table t")?, "n\r\n1\r\n2\r\n");
    Ok(())
}
