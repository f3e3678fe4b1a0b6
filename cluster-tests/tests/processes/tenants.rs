//! A database for each tenant: many databases, sets of them, and copies.

mod archives;
mod backups;
mod copies;
mod example;
mod lists;
mod members;
mod migrations;
mod roles;

use std::process::Output;

use anyhow::{Context, Result};
use cluster_tests::{Cluster, wait_for};
use futures::{StreamExt as _, TryStreamExt as _};
use quire_client::{Client, params};

/// Returns `t_0000` and so on.
fn names(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("t_{number:04}")).collect()
}

/// Runs `sql` in each database, and creates those that are missing.
async fn on_each(client: &Client, names: &[impl AsRef<str>], sql: &str) -> Result<()> {
    let run = async |name: &str| {
        client.database(name).execute(sql, params![]).await.context(name.to_owned()).map(drop)
    };
    futures::stream::iter(names).map(|it| run(it.as_ref())).buffered(16).try_collect().await
}

async fn number(cluster: &Cluster, database: &str, sql: &str) -> Result<i64> {
    let rows = cluster.client()?.database(database).query(sql, params![]).await?.rows;
    Ok(rows.first().context(sql.to_owned())?.get(0)?)
}

async fn sorted_names(cluster: &Cluster) -> Result<Vec<String>> {
    let mut names = cluster.client()?.databases().await?;
    names.sort();
    Ok(names)
}

/// Waits for a time that is later than all commits so far, whose times are rounded up. Returns it as
/// `--as-of` takes it.
async fn next_moment() -> Result<String> {
    let now_ms = || anyhow::Ok(std::time::UNIX_EPOCH.elapsed()?.as_millis());
    let moment = (now_ms()? + 20) / 1000 + 1;
    wait_for("the moment", async || Ok((now_ms()? > moment * 1000 + 1).then_some(()))).await?;
    Ok(format!("@{moment}"))
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}
