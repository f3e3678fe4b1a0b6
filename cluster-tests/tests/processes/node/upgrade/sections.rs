//! Updates with a down section, which Quire 0.15 ran.

use std::fs;

use anyhow::{Result, ensure};

use super::fleet::{Builds, Fleet};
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
    good(schema(&["check"], &build)?)?;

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
