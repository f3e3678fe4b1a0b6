//! dqlite's Python client forgets its transaction after some codes, and its `commit()` then succeeds
//! without a request. These tests introduce themselves as that client does, with an id.

use quire_client::wire::code;
use quire_client::wire::sessions::SessionInfo;

use super::*;

async fn begin_as_python(cluster: &Cluster) -> Result<Raw> {
    let mut raw = cluster.raw("shop").await?;
    raw.ask(&Request::Client { id: 7 }).await?;
    raw.run("CREATE TABLE t(n); BEGIN; INSERT INTO t VALUES(1)").await?;
    Ok(raw)
}

async fn code_of(raw: &mut Raw) -> Result<u64> {
    Ok(raw.answer().await?.failure().context("a refusal")?.0)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_query_says_that_the_transaction_is_lost() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut raw = begin_as_python(&cluster).await?;
    raw.send(&[query_sql(&format!("{ENDLESS} SELECT count(*) FROM c"))]).await?;
    let client = cluster.client()?;
    let is_endless = |it: &&SessionInfo| it.statement.to_string().contains("RECURSIVE");
    let find =
        async || Ok(client.sessions().await?.sessions.iter().find(is_endless).map(|it| it.id));
    client.end_session(wait_for("the query", find).await?).await?;

    assert_eq!(code_of(&mut raw).await?, TRANSACTION_ENDED);
    raw.send(&[exec_sql("COMMIT")]).await?;
    assert_eq!(code_of(&mut raw).await?, TRANSACTION_ENDED);
    raw.run("ROLLBACK").await?;
    assert_eq!(raw.integer("SELECT count(*) FROM t").await?, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_without_memory_says_that_the_transaction_is_lost() -> Result<()> {
    let cluster = Cluster::start_with(Options::new(1).set("limits.memory", "16MiB")).await?;
    let mut raw = begin_as_python(&cluster).await?;
    raw.send(&[query_sql(&format!("SELECT '{}'", "x".repeat(20 << 20)))]).await?;
    assert_eq!(code_of(&mut raw).await?, TRANSACTION_ENDED);
    assert_eq!(cluster.raw("shop").await?.integer("SELECT count(*) FROM t").await?, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_in_doubt_gets_the_code_of_dqlite() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let leader = cluster.wait_for_leader().await?;
    let mut raw = begin_as_python(&cluster).await?;
    for follower in (1..=3).filter(|id| *id != leader) {
        cluster.pause(follower)?;
    }
    raw.send(&[exec_sql("COMMIT")]).await?;

    // On a busy machine, the leader may step down before the COMMIT arrives.
    let code = code_of(&mut raw).await?;
    ensure!([code::LEADERSHIP_LOST, code::NOT_LEADER].contains(&code), "{code}");
    Ok(())
}
