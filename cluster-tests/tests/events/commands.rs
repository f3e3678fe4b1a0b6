//! `quire projections`, as an operator uses it at night.

use anyhow::{Context as _, Result, bail, ensure};
use quire_events::projections::{
    AggregateId, CancellationToken, EventStore as _, Message, StreamListener,
};

use crate::competition::{POISON, prepare, projectors};
use crate::engines::Engine;

/// An aggregate has failed. The operator finds it and its error, retries it, and rebuilds the
/// projection. Each request that cannot work is refused in one line.
#[tokio::test(flavor = "multi_thread")]
async fn an_operator_finds_and_repairs_a_projection() -> Result<()> {
    let engine = Engine::start("cluster").await?;
    let (test, Engine::Cluster(cluster)) = (engine.database().await?, &engine) else {
        bail!("no cluster")
    };
    let name = test.url.as_ref().and_then(|url| url.rsplit('/').next()).context("no URL")?;
    let says = |command: &str, code: i32, words: &str| {
        let command = format!("projections --mode csv {}", command.replace("DB", name));
        let output = cluster.quire(&command.split(' ').collect::<Vec<_>>())?;
        let said = String::from_utf8([&output.stdout[..], &output.stderr].concat())?;
        let is_plain = code == 0 || said.lines().count() == 1;
        ensure!(
            output.status.code() == Some(code) && said.contains(words) && is_plain,
            "{command}: {said}"
        );
        Ok(())
    };
    let (store, stop) = (prepare(&test).await?, CancellationToken::new());
    let ((all, each), id) = (projectors(&store)?, AggregateId::random());
    let event = |value: u64, version| Message::new(value).with_aggregate("thing", id, version);
    store.append_to("values", &[event(5, 1)]).await?;
    all.run(&stop).await?;
    each.run(&stop).await?;
    says("list DB", 0, "each,values,thing,1,1,1,0,0")?;
    says("list typo", 1, "there is no database typo")?;
    says("status DB typo", 1, "there is no projection typo")?;
    says("reset DB all", 1, "its effects would happen twice")?;
    says("rebuild DB each --detach", 0, "generation 2")?;
    says("rebuild DB each --timeout 1s", 1, "no projector")?;

    let (listener, stopping) = (StreamListener::watching(store.clone(), "values")?, stop.clone());
    let listening = tokio::spawn(async move { each.run_and_listen(&listener, &stopping).await });
    says("rebuild DB each --timeout 60s", 0, "is in use")?;
    stop.cancel();
    listening.await??;

    store.append_to("values", &[event(POISON, 2)]).await?;
    projectors(&store)?.1.run(&CancellationToken::new()).await?;
    says("status DB each", 0, &format!("{id},1,poisoned"))?;
    says("retry DB each nothing", 1, "has not failed")?;
    says(&format!("retry DB each {id}"), 0, "1 failure")?;
    says("reset DB each", 0, "is in use, and empty")
}
