//! Updates with a down section, which Quire 0.15 ran.

use std::fs;

use anyhow::{Result, ensure};
use cluster_tests::tools::release_0_15;
use cluster_tests::{Cluster, Options};

use super::fleet::{Builds, Fleet, waits_for};
use super::tools::{bad, good, schema};

const STOCK: (&str, &str) =
    ("0001_stock.sql", "-- +goose Up\nCREATE TABLE stock(n);\n-- +goose Down\nDROP TABLE stock;\n");

/// What a project wrote when it found that the table was missing.
const AGAIN: (&str, &str) = ("0002_again.sql", "CREATE TABLE stock(n, m);");

/// The down section of a goose file would drop the table.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_and_the_check_skip_a_down_section() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    let build = fleet.builds.make("stock", &["base"], &[STOCK])?;
    ensure!(good(schema(&["dump"], &build)?)?.contains("CREATE TABLE stock"));
    let checked = schema(&["check"], &build)?;
    ensure!(String::from_utf8_lossy(&checked.stderr).contains("down sections of 0001_stock.sql"));
    good(checked)?;

    fleet.upgrade_all(&build).await?;
    ensure!(fleet.has_table("stock").await?);
    Ok(())
}

/// A later update relies on a down section that ran. The check names the way to keep the build.
#[test]
fn a_build_can_keep_its_down_section_running() -> Result<()> {
    let builds = Builds::new()?;
    let build = builds.make("again", &[], &[STOCK, AGAIN])?;
    let said = bad(schema(&["check"], &build)?)?;
    ensure!(said.contains("write `0001_stock.sql none` into the file down-sections"), "{said}");

    fs::write(build.join("down-sections"), "0001_stock.sql none\n")?;
    ensure!(good(schema(&["dump"], &build)?)?.contains("CREATE TABLE stock(n,"));
    Ok(())
}

/// Starts a cluster of 0.15. Each node that restarts has today's program.
async fn released(nodes: usize, updates: &[(&str, &str)]) -> Result<Fleet> {
    let builds = Builds::new()?;
    let old = builds.make("old", &[], updates)?;
    let options = Options { program: Some(release_0_15()?), ..Options::new(nodes) };
    let cluster = Cluster::start_with(options.set("schema.dir", &old.to_string_lossy())).await?;
    let fleet = Fleet { cluster, builds, new: old.clone(), old };
    fleet.wait_open(&fleet.cluster.running()).await?;
    Ok(fleet)
}

/// Quire 0.15 has run a down section. Today's node starts on its data with the same build.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Quire 0.15"]
async fn manual_0_15_has_applied_an_update_which_is_not_judged_again() -> Result<()> {
    let doubtful = ("0003_c.sql", "-- +dbx Up\nCREATE TABLE c(n);\n-- +dbx Down\nDROP TABLE c;");
    let mut fleet = released(1, &[STOCK, AGAIN, doubtful]).await?;
    let fill = ("0004_fill.sql", "INSERT INTO stock VALUES (1, 2)");
    let build = fleet.builds.make("new", &[], &[STOCK, AGAIN, doubtful, fill])?;

    fleet.cluster.upgrade();
    fleet.upgrade(1, &build)?;
    fleet.wait_open(&[1]).await?;
    assert_eq!(fleet.database()?.query_as::<i64>("SELECT m FROM stock", ()).await?, [2]);
    Ok(())
}

/// The last node to get the build still runs 0.15, and would run the down section.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Quire 0.15"]
async fn manual_0_15_cannot_apply_a_down_section() -> Result<()> {
    let mut fleet = released(3, &[]).await?;
    let build = fleet.builds.make("new", &[], &[STOCK])?;
    fleet.cluster.upgrade();
    for id in [3, 2] {
        fleet.upgrade(id, &build)?;
        fleet.wait_gate(id, &waits_for(id - 1)).await?;
    }

    fleet.cluster.run_program(release_0_15()?);
    fleet.upgrade(1, &build)?;
    let why = fleet.gives_up(1).await?;
    ensure!(why.contains("0001_stock.sql has a down section"), "{why}");
    fleet.wait_gate(2, &waits_for(1)).await?;

    fleet.cluster.upgrade();
    fleet.cluster.restart(1)?;
    fleet.wait_open(&[1, 2, 3]).await?;
    ensure!(fleet.has_table("stock").await?);
    Ok(())
}
