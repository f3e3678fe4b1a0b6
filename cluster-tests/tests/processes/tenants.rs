//! A database for each tenant: many databases, sets of them, and copies.

mod backups;
mod copies;
mod example;
mod lists;
mod members;
mod migrations;
mod roles;
mod upgrade;

use std::process::Output;

use anyhow::{Context, Result};
use cluster_tests::Cluster;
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

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}
