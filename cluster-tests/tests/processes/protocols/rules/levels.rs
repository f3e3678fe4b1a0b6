//! `quire reads lease` holds for each protocol, but not for a client that names a level.

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{run, warned};
use cluster_tests::{Cluster, wait_for};
use quire_client::ReadLevel;

use super::{Adapter, Case, Target};

/// Returns true if a read has relied on the lease.
async fn reads_by_lease(case: &Case, client: &mut Box<dyn Adapter>) -> Result<bool> {
    let count = async || -> Result<String> {
        let metrics = case.admin.http().send("GET /metrics", "").await?.text();
        let line = metrics.lines().find(|line| line.starts_with("quire_lease_reads_total "));
        Ok(line.context("the counter")?.to_owned())
    };
    let before = count().await?;
    client.runs("SELECT * FROM t").await?;
    Ok(count().await? != before)
}

/// This rule is no row of the table, because a single node needs no lease.
#[tokio::test(flavor = "multi_thread")]
async fn reads_get_the_level_of_their_database() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let address = cluster.address(cluster.wait_for_leader().await?).to_owned();
    let admin =
        Target { address, database: String::new(), token: None, trusted: cluster.client()? };
    for case in Case::all(&admin, &[]).await? {
        check_levels(&case).await.context(case.protocol.name)?;
    }
    Ok(())
}

async fn check_levels(case: &Case) -> Result<()> {
    let name = &case.user.database;
    let mut client = case.connect();
    ensure!(!reads_by_lease(case, &mut client).await?, "the default relies on a clock");

    case.admin.http().ok(&format!("PUT /db/{name}/lease-reads"), "").await?;
    wait_for("a lease read", async || Ok(reads_by_lease(case, &mut client).await?.then_some(())))
        .await?;

    let mut strict: Box<dyn Adapter> = if case.protocol.label == "http" {
        let database = format!("{name}@linearizable");
        (case.protocol.connect)(&Target { database, ..case.user.clone() })
    } else {
        Box::new(case.user.trusted.database(name).read_level(ReadLevel::Linearizable).session())
    };
    ensure!(!reads_by_lease(case, &mut strict).await?, "a named level was ignored");

    case.admin.http().ok(&format!("DELETE /db/{name}/lease-reads"), "").await?;
    ensure!(!reads_by_lease(case, &mut client).await?, "an open session has kept the lease");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_level_follows_its_database_and_not_the_name() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    run(&cluster, &["database", "create", "shop"])?;
    warned(&cluster.quire(&["reads", "lease", "shop"])?, "can be stale")?;
    run(&cluster, &["database", "rename", "shop", "old"])?;
    run(&cluster, &["database", "create", "shop"])?;
    cluster.transfer(None).await?;
    for (name, level) in [("old", "lease"), ("shop", "linearizable")] {
        let said = run(&cluster, &["reads", "show", name])?;
        assert_eq!(said, format!("{name}: clients that name no read level get {level}\n"));
    }
    Ok(())
}
