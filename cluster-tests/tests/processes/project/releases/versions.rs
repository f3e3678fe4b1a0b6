//! Each build must have a higher number than every recorded release, and say it everywhere.
//! Otherwise an operator could not tell which one runs, as with 0.15, which calls itself 0.14.0.

use anyhow::{Context, Result, ensure};
use cluster_tests::tools::LAST_RELEASE;
use cluster_tests::{Cluster, file_names};

use super::{ROOT, data, quire, stdout};
use crate::protocols::Http;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Returns the major and the minor number.
fn numbers(version: &str) -> Result<(u32, u32)> {
    let mut parts = version.split('.');
    let major = parts.next().context("a major number")?.parse()?;
    let minor = parts.next().context("a minor number")?.parse()?;
    Ok((major, minor))
}

fn newest_record() -> Result<(u32, u32)> {
    let folders = file_names(&data())?;
    let releases = folders.iter().map(|name| numbers(name)).collect::<Result<Vec<_>>>()?;
    releases.into_iter().max().context("no release is recorded")
}

#[test]
fn the_version_is_above_each_recorded_release() -> Result<()> {
    let newest = newest_record()?;
    ensure!(numbers(VERSION)? > newest, "raise {VERSION}: the release {newest:?} is recorded");
    Ok(())
}

#[test]
fn the_long_tier_upgrades_from_the_newest_release() -> Result<()> {
    assert_eq!(numbers(LAST_RELEASE)?, newest_record()?);
    Ok(())
}

/// The Go driver has no number of its own: Go takes it from the repository.
#[test]
fn each_package_has_the_programs_version() -> Result<()> {
    let python = std::fs::read_to_string(format!("{ROOT}/clients/python/pyproject.toml"))?;
    let stated = format!("version = \"{VERSION}\"");
    ensure!(python.lines().any(|line| line == stated), "pyproject.toml lacks `{stated}`");
    let javascript = std::fs::read(format!("{ROOT}/clients/javascript/package.json"))?;
    assert_eq!(serde_json::from_slice::<serde_json::Value>(&javascript)?["version"], VERSION);

    let crates = file_names(format!("{ROOT}/crates").as_ref())?;
    let folders = crates.iter().map(|name| format!("crates/{name}")).chain([".".to_owned()]);
    for folder in folders {
        let manifest = std::fs::read_to_string(format!("{ROOT}/{folder}/Cargo.toml"))?;
        let inherits = manifest.lines().any(|line| line == "version.workspace = true");
        ensure!(inherits, "{folder} has a version of its own");
    }
    Ok(())
}

#[tokio::test]
async fn the_command_the_route_and_the_metric_say_the_version() -> Result<()> {
    assert_eq!(stdout(quire()?.arg("--version"))?, format!("quire {VERSION}\n"));

    let cluster = Cluster::start(1).await?;
    let mut http = Http::plain(cluster.address(1));
    assert_eq!(http.ok("GET /version", "").await?["quire"], VERSION);

    let metrics = http.send("GET /metrics", "").await?.text();
    ensure!(metrics.contains(&format!("quire_build_info{{version=\"{VERSION}\"}} 1")), "{metrics}");
    Ok(())
}
