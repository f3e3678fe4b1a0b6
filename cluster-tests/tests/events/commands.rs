//! `quire events`, `quire leases` and `quire projections`, as an operator uses them at night.

use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use cluster_tests::{Cluster, PATIENCE, program, wait_for};
use quire_events::db::{self, Database};
use quire_events::lease::{Lease, LeaseOptions};
use quire_events::log::{self, Append, Log, NewEvent, append_all};
use quire_events::projections::{
    AggregateId, CancellationToken, Effects, EventStore as _, Message, Projection,
    ProjectorOptions, Query, Registry, StreamListener, StreamProjector,
};
use quire_events::{BoxError, async_trait, schema};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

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

    // As if an older build had passed three events.
    test.execute("UPDATE ev_checkpoint SET position = 3 WHERE name = 'projection:passed:1:all'")
        .await?;
    says("list DB", 0, "generation 1 of all lacks 3 events of the type")?;
    says("status DB all", 0, &format!("run `quire projections rebuild {name} all`"))?;
    says("accept DB all", 0, "3 events no longer reported")?;
    says("reset DB each", 0, "is in use, and empty")
}

/// Starts `quire` with these words. A drop of the result ends the process.
fn start(cluster: &Cluster, words: &str) -> Result<Child> {
    let mut command = Command::new(program()?);
    command.args(words.split(' ')).args(["--server", &cluster.servers()]).kill_on_drop(true);
    Ok(command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?)
}

/// Waits for a command's end, and returns all that it has said. A failure must be one line.
async fn ends(child: Child, code: i32, part: &str) -> Result<String> {
    let output = timeout(PATIENCE, child.wait_with_output()).await??;
    let said = String::from_utf8([output.stdout, output.stderr].concat())?;
    let is_plain = code == 0 || said.lines().count() == 1;
    ensure!(
        output.status.code() == Some(code) && said.contains(part) && is_plain,
        "expected {code} and {part:?}, got {}: {said}",
        output.status
    );
    Ok(said)
}

async fn says(cluster: &Cluster, words: &str, code: i32, part: &str) -> Result<String> {
    ends(start(cluster, words)?, code, part).await.with_context(|| words.to_owned())
}

/// A running `quire events follow`.
struct Follower(Child, Lines<BufReader<ChildStdout>>);

impl Follower {
    fn start(cluster: &Cluster) -> Result<Follower> {
        let mut child = start(cluster, "events follow shop orders")?;
        let lines = BufReader::new(child.stdout.take().context("no output")?).lines();
        Ok(Follower(child, lines))
    }

    async fn expect(&mut self, kinds: &[&str]) -> Result<()> {
        for kind in kinds {
            let line = timeout(PATIENCE, self.1.next_line()).await??.context("follow has ended")?;
            ensure!(serde_json::from_str::<Value>(&line)?["type"] == *kind, "not {kind}: {line}");
        }
        Ok(())
    }
}

/// A developer tries events from a shell, on a new cluster. Later an operator restores a backup.
#[tokio::test(flavor = "multi_thread")]
async fn a_developer_appends_reads_and_follows() -> Result<()> {
    let cluster = &Cluster::start(1).await?;
    says(cluster, "events append shop orders Placed {tea}", 2, "key must be a string").await?;
    says(cluster, "events read shop orders", 1, "there is no database shop").await?;
    let place = "events append shop orders Placed -5 --source order/eu/7 --expected-version 0";
    let first = says(cluster, &format!("{place} --id a --tag eu"), 0, "\"version\":1").await?;
    says(cluster, &format!("{place} --id a --tag eu"), 0, &first).await?;
    says(cluster, place, 1, "version").await?;
    let backup = cluster.scratch("shop.db");
    says(cluster, &format!("dump shop {backup}"), 0, "").await?;

    // PowerShell writes UTF-16. The text would clear a terminal, and reverse the rest of the line.
    let data =
        "\u{feff}{\r\n\t\"wei\": 123456789012345678901234567890, \"a\": \"\u{9b}2J\u{202e}\"}\n";
    let bytes: Vec<u8> = data.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let mut append = start(cluster, "events append shop orders Paid -")?;
    append.stdin.take().context("no input")?.write_all(&bytes).await?;
    ends(append, 0, "\"2-").await?;
    let paid = says(cluster, "events read shop orders --type Paid", 0, "678901234567890").await?;
    ensure!(paid.trim_end().chars().all(|c| matches!(c, ' '..='~')), "{paid:?}");
    ensure!(serde_json::from_str::<Value>(&paid)?["data"]["a"] == "\u{9b}2J\u{202e}", "{paid}");

    let first: Value = serde_json::from_str(&first)?;
    let after = format!("--after {}", first["position"].as_str().context("no position")?);
    for (options, kind) in [
        ("--limit 1", "Placed"),
        ("--tag eu", "Placed"),
        ("--source order/eu/7", "Placed"),
        (after.as_str(), "Paid"),
    ] {
        let said = says(cluster, &format!("events read shop orders {options}"), 0, kind).await?;
        ensure!(said.lines().count() == 1, "{options}: {said}");
    }
    says(cluster, "events list shop --mode csv", 0, "log,orders,2").await?;
    says(cluster, "events read shop typo", 1, "there is no log typo").await?;
    says(cluster, "events read shop orders --after soon", 2, "--after").await?;

    let (mut head, mut follower) = (Follower::start(cluster)?, Follower::start(cluster)?);
    head.expect(&["Placed", "Paid"]).await?;
    drop(head.1);
    ensure!(ends(head.0, 0, "").await?.is_empty(), "a closed pipe is no error");

    // These events need two pages, and do not fit into a pipe.
    let db = Arc::new(db::Cluster::new(cluster.client()?.database("shop")));
    let many = Log::open(db, "many").await?;
    for _ in 0..3 {
        many.append(vec![NewEvent::new("Seen", "{}"); 400]).await?;
    }
    ensure!(says(cluster, "events read shop many", 0, "").await?.lines().count() == 1200);
    let mut read = start(cluster, "events read shop many")?;
    drop(read.stdout.take());
    ensure!(ends(read, 0, "").await?.is_empty(), "a closed pipe is no error");

    says(cluster, "events append shop orders Sent", 0, "\"3-").await?;
    follower.expect(&["Placed", "Paid", "Sent"]).await?;
    says(cluster, &format!("import --replace shop {backup}"), 0, "").await?;
    ends(follower.0, 1, "restore").await.map(drop)
}

/// The leader dies while an operator follows a log. The command goes on, and misses no event.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn follow_outlasts_the_leader() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let append = async |cluster: &Cluster, kind: &str| {
        says(cluster, &format!("events append shop orders {kind} 1"), 0, "position").await
    };
    append(&cluster, "Placed").await?;
    let mut follower = Follower::start(&cluster)?;
    follower.expect(&["Placed"]).await?;
    for kind in ["Paid", "Sent"] {
        let leader = cluster.wait_for_leader().await?;
        cluster.kill(leader)?;
        cluster.wait_for_leader().await?;
        append(&cluster, kind).await?;
        follower.expect(&[kind]).await?;
        cluster.restart(leader)?;
    }
    Ok(())
}

/// Adds its events. An event that is no number counts as 100.
struct Sum(&'static str);

#[async_trait]
impl Query for Sum {
    type State = u64;

    fn handled(&self) -> &[&str] {
        &["Value"]
    }

    async fn handle(
        &self,
        sum: &mut u64,
        event: &Message,
        _: &mut Effects,
    ) -> Result<(), BoxError> {
        *sum += event.get::<u64>().copied().unwrap_or(100);
        Ok(())
    }
}

impl Projection for Sum {
    fn name(&self) -> &str {
        self.0
    }

    fn from_stream(&self) -> &str {
        ""
    }

    fn can_rebuild(&self) -> bool {
        true
    }
}

/// A program has appended a text where a number belongs. The operator finds the event. One
/// projection skips it, and another gets it again after a fix. Then a worker hangs with its lease.
#[tokio::test(flavor = "multi_thread")]
async fn an_operator_handles_a_poison_event_and_a_lease() -> Result<()> {
    let (cluster, stop) = (&Cluster::start(1).await?, CancellationToken::new());
    let db: Arc<dyn Database> = Arc::new(db::Cluster::new(cluster.client()?.database("shop")));
    schema::create_schema(&*db).await?;
    let values = Log::open(db.clone(), "values").await?;
    let event = |data: Value| NewEvent::new("Value", data.to_string());
    values.append(Vec::from([json!(5), json!("six"), json!(7)].map(event))).await?;
    let projector = |name: &'static str, registry: Registry| {
        StreamProjector::on(values.feed(), registry, Sum(name), ProjectorOptions::default())
    };
    let numbers = || Registry::default().register::<u64>("Value");
    let reaches = async |projector: &StreamProjector<Sum>, sum: u64| {
        wait_for("a projection's sum", async || {
            let _ = projector.run(&stop).await;
            Ok((projector.state().await?.0 == sum).then_some(()))
        })
        .await
    };

    let strict = projector("strict", numbers()?)?;
    ensure!(strict.run(&stop).await.is_err(), "the event was decoded");
    let status = "projections --mode csv status shop strict";
    let said = says(cluster, status, 0, ",2,Value,stopped,").await?;
    ensure!(said.contains("event,type,state,attempts,error") && said.contains("six"), "{said}");
    says(cluster, "projections retry shop strict --event 3", 1, "3").await?;
    says(cluster, "projections rebuild shop strict --detach", 0, "generation 2").await?;
    let _ = strict.run(&stop).await;
    says(cluster, "projections rebuild shop strict", 1, "stopped at event 2 (Value)").await?;
    says(cluster, "projections skip shop strict --event 2", 2, "--why").await?;
    says(cluster, "projections skip shop strict --event 2 --why ticket-9", 0, "skipped").await?;
    reaches(&strict, 12).await?;
    let said = says(cluster, status, 0, ",2,Value,skipped,").await?;
    ensure!(said.contains("ticket-9") && !said.contains("building"), "{said}");

    reaches(&projector("lenient", numbers()?)?.park_after(1), 12).await?;
    let status = "projections --mode csv status shop lenient";
    says(cluster, status, 0, ",2,Value,parked,").await?;
    says(cluster, "projections retry shop lenient --event 2", 0, "tried again").await?;
    let fixed = projector("lenient", Registry::default().register::<Value>("Value")?)?;
    reaches(&fixed.park_after(1), 112).await?;
    ensure!(!says(cluster, status, 0, "lenient").await?.contains("parked"));

    let options = LeaseOptions { ttl: Duration::from_secs(600), ..LeaseOptions::default() };
    let lease = Lease::acquire(db.clone(), "mailer", &options).await?.context("no lease")?;
    let row = format!("mailer,{},", lease.fence().number());
    says(cluster, "leases list shop --mode csv", 0, &row).await?;
    let expire = "UPDATE ev_lease SET expires_at = 1 WHERE name = 'mailer'";
    db.write(&db::WriteId::random(), db::Statement::new(expire).into()).await?;
    ensure!(!says(cluster, "leases list shop --mode csv", 0, "").await?.contains("mailer"));
    says(cluster, "leases list shop --expired --mode csv", 0, &row).await?;
    says(cluster, "leases end shop mailer", 0, "mailer: ended").await?;
    says(cluster, "leases end shop mailer", 1, "has no owner").await?;
    let late = Append { log: values.table(), events: vec![event(json!(1))], only_if: Vec::new() };
    let late = append_all(&*db, &db::WriteId::random(), vec![late], Some(lease.fence())).await;
    ensure!(late == Err(log::Error::Fenced), "{late:?}");
    ensure!(Lease::acquire(db, "mailer", &options).await?.is_some(), "the lease is not free");
    Ok(())
}
