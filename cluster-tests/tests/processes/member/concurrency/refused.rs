//! Transactions that have read, and cannot write because another transaction has committed since.
//! The node refuses their writes with code 517 (`SQLITE_BUSY_SNAPSHOT`).

use std::time::Instant;

use anyhow::{Result, ensure};
use cluster_tests::raw::Raw;
use tokio::task::JoinSet;

use super::{AT_ONCE, BUSY_SNAPSHOT, PATIENT};

const READ: &str = "SELECT v FROM c";
const ADD: &str = "UPDATE c SET v = v + 1";

async fn begin(client: &mut Raw) -> Result<()> {
    client.run("BEGIN").await?;
    client.integer(READ).await?;
    Ok(())
}

/// Refused transactions stay open until their ROLLBACK. If writers waited for them, workers that
/// retry would hardly ever succeed.
#[tokio::test]
async fn no_writer_waits_for_a_refused_transaction_and_none_is_refused_twice() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let mut first = cluster.raw("workers").await?;
    first.run("CREATE TABLE c(v INTEGER); INSERT INTO c VALUES(0)").await?;
    let mut others = Vec::new();
    for _ in 0..3 {
        others.push(cluster.raw("workers").await?);
    }
    for client in [&mut first].into_iter().chain(&mut others) {
        begin(client).await?;
    }
    first.run(ADD).await?;
    first.run("COMMIT").await?;
    for client in &mut others {
        let refused = client.exec(ADD).await?.failure();
        ensure!(refused.as_ref().is_some_and(|it| it.0 == BUSY_SNAPSHOT), "{refused:?}");
    }
    // All refused transactions are still open.
    let began = Instant::now();
    for _ in 0..10 {
        first.run(ADD).await?;
    }
    ensure!(began.elapsed() < AT_ONCE, "it waited for transactions that cannot write");
    let mut working = JoinSet::new();
    for mut client in others {
        working.spawn(async move {
            client.run("ROLLBACK").await?;
            begin(&mut client).await?;
            client.run(ADD).await?;
            client.run("COMMIT").await
        });
    }
    for _ in 0..10 {
        first.run(ADD).await?;
    }
    while let Some(done) = working.join_next().await {
        done??;
    }
    assert_eq!(first.integer(READ).await?, 1 + 10 + 10 + 3);
    Ok(())
}
