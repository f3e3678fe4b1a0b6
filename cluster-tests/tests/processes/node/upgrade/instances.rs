//! The gate inside an application, whose instances come and go.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::commands::{refused, run};
use cluster_tests::{Cluster, wait_for};
use quire_client::{Begin, Client, Options};
use quire_schema::{Error, Gate, Module, Registration, Replicated, Status, nodes};
use tempfile::TempDir;

const UPDATES: [(&str, &str); 3] = [
    ("0001_parcel.sql", "CREATE TABLE parcel(weight)"),
    ("0002_note.sql", "ALTER TABLE parcel ADD COLUMN note"),
    ("0003_grams.sql", "UPDATE parcel SET weight = weight * 1000"),
];

struct Instance {
    gate: quire_schema::Cluster,
    dir: TempDir,
}

impl Instance {
    /// The build has the first `updates`. Only the second is compatible.
    fn new(client: Client, id: u64, updates: usize) -> Result<Instance> {
        let mut module = Module::files("app", UPDATES[..updates].to_vec())?;
        if updates > 1 {
            module = module.with_compatible(UPDATES[1].0)?;
        }
        let gate = quire_schema::Cluster::builder()
            .module(module)
            .registration(Registration { id, name: format!("web-{id}"), address: format!("a{id}") })
            .database(Arc::new(Replicated::new(client, "post")))
            .build();
        Ok(Instance { gate, dir: tempfile::tempdir()? })
    }

    async fn start(cluster: &Cluster, id: u64, updates: usize, status: Status) -> Result<Instance> {
        let instance = Instance::new(cluster.client()?, id, updates)?;
        assert_eq!(instance.check().await?, status, "instance {id}");
        Ok(instance)
    }

    async fn check(&self) -> Result<Status, Error> {
        self.gate.ensure_schema("", self.dir.path()).await
    }

    async fn write(&self) -> Result<u64, Error> {
        let sql = "INSERT INTO parcel(weight) VALUES (1)";
        self.gate.transaction(|mut tx| async move { Ok(tx.execute(sql, vec![]).await?) }).await
    }

    async fn wait_closed(&self, words: &str) -> Result<()> {
        wait_for("the gate to close", async || {
            let gate = self.gate.gate().borrow().clone();
            Ok(matches!(gate, Gate::Failed(why) if why.contains(words)).then_some(()))
        })
        .await
    }
}

/// Returns the id and the status of each instance, as the command lists them.
fn listed(cluster: &Cluster) -> Result<String> {
    let mut listed = Vec::new();
    for line in run(cluster, &["schema", "status", "--database", "post", "--json"])?.lines() {
        let line: serde_json::Value = serde_json::from_str(line)?;
        listed.push(format!("{} {}", line["id"], line["status"].as_str().unwrap_or_default()));
    }
    Ok(listed.join(", "))
}

/// Three instances are replaced by three with new ids: new before old for a compatible update, and
/// old before new for any other.
#[tokio::test(flavor = "multi_thread")]
async fn instances_are_replaced_by_others_with_new_ids() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut running = Vec::new();
    for id in 1..=3 {
        running.push(Instance::start(&cluster, id, 1, Status::Ready).await?);
    }
    for id in 4..=6 {
        running.push(Instance::start(&cluster, id, 2, Status::Ready).await?);
        for instance in &running {
            instance.write().await?;
        }
        running.remove(0).gate.leave().await?;
    }
    assert_eq!(listed(&cluster)?, "4 Online, 5 Online, 6 Online");

    let early = Instance::start(&cluster, 7, 3, Status::Waiting(3)).await?;
    assert_eq!(listed(&cluster)?, "4 Needs upgrade, 5 Needs upgrade, 6 Needs upgrade, 7 Blocked");
    for instance in running {
        instance.write().await?;
        instance.gate.leave().await?;
    }
    for id in [8, 9] {
        Instance::start(&cluster, id, 3, Status::Ready).await?;
    }
    assert_eq!(early.check().await?, Status::Ready);
    assert_eq!(listed(&cluster)?, "7 Online, 8 Online, 9 Online");
    let post = cluster.client()?.database("post");
    assert_eq!(post.query_as::<u64>("SELECT weight FROM parcel", ()).await?, [1000; 15]);
    Ok(())
}

/// A dead instance blocks an upgrade until an operator removes it. One that was removed alive
/// learns of it, and writes nothing into the migrated database.
#[tokio::test(flavor = "multi_thread")]
async fn only_an_operator_removes_an_instance() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let alive = Instance::start(&cluster, 1, 2, Status::Ready).await?;
    drop(Instance::start(&cluster, 2, 2, Status::Ready).await?);
    run(&cluster, &["sql", "post", "UPDATE quire_nodes SET heartbeat = '2020-01-01'"])?;
    wait_for(
        "a heartbeat",
        async || Ok((listed(&cluster)? == "1 Online, 2 Offline").then_some(())),
    )
    .await?;
    let next = Instance::start(&cluster, 3, 3, Status::Waiting(2)).await?;

    let remove = ["schema", "remove", "--database", "post"];
    let remove = |words: &[&str]| cluster.quire(&[&remove, words].concat());
    refused(&remove(&["9"])?, "has no instance")?;
    refused(&remove(&["2", "1"])?, "is running")?;
    let long = cluster.client()?.database("post").begin_with(Begin::Immediate).await?;
    refused(&remove(&["1"])?, "could not write its heartbeat")?;
    long.commit().await?;
    ensure!(remove(&["web-2"])?.status.success());
    assert_eq!(next.check().await?, Status::Waiting(1));

    ensure!(remove(&["1", "--force"])?.status.success());
    alive.wait_closed("it was removed").await?;
    assert_eq!(next.check().await?, Status::Ready);
    assert_eq!(alive.write().await.unwrap_err().root(), &Error::NodeBehind);
    assert_eq!(listed(&cluster)?, "3 Online");
    Ok(())
}

/// An instance writes nothing into a copy from before its migration. It goes on with a copy that
/// fits, and does not bring a dropped database back.
#[tokio::test(flavor = "multi_thread")]
async fn an_instance_learns_that_its_database_was_replaced() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let [before, after] = ["before.db", "after.db"].map(|name| cluster.scratch(name));
    for (updates, copy) in [(2, &before), (3, &after)] {
        Instance::start(&cluster, 1, updates, Status::Ready).await?.gate.leave().await?;
        run(&cluster, &["dump", "post", copy])?;
    }
    let instance = Instance::start(&cluster, 2, 3, Status::Ready).await?;
    instance.write().await?;

    // This copy lacks the instance's row. The gate must not close even for a moment.
    let mut gate = instance.gate.gate();
    run(&cluster, &["import", "post", &after, "--replace"])?;
    instance.write().await?;
    tokio::time::timeout(cluster_tests::PATIENCE, gate.changed()).await??;
    assert_eq!(*gate.borrow(), Gate::Ready);

    run(&cluster, &["import", "post", &before, "--replace"])?;
    ensure!(instance.write().await.is_err());
    instance.wait_closed("replaced").await?;

    run(&cluster, &["import", "post", &after, "--replace"])?;
    let is_open = async || Ok((*instance.gate.gate().borrow() == Gate::Ready).then_some(()));
    wait_for("the gate to open", is_open).await?;
    instance.write().await?;
    assert_eq!(listed(&cluster)?, "2 Online");

    run(&cluster, &["database", "drop", "post"])?;
    instance.wait_closed("dropped").await?;
    ensure!(!cluster.client()?.databases().await?.contains(&"post".to_owned()));
    Ok(())
}

/// The rows of a copy say what ran when it was made, so they allow no early migration.
#[tokio::test(flavor = "multi_thread")]
async fn after_an_import_a_row_counts_once_it_is_published_again() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    drop(Instance::start(&cluster, 1, 1, Status::Ready).await?);
    let copy = cluster.scratch("copy.db");
    run(&cluster, &["dump", "post", &copy])?;
    run(&cluster, &["import", "post", &copy, "--replace"])?;

    let new = Instance::start(&cluster, 2, 2, Status::Waiting(1)).await?;
    Instance::start(&cluster, 1, 1, Status::Ready).await?;
    assert_eq!(new.check().await?, Status::Ready);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_role_schema_is_enough_for_a_single_instance() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    run(&cluster, &["sql", "--create", "post", "SELECT 1"])?;
    run(&cluster, &["user", "add", "root", "--role", "admin"])?;
    run(&cluster, &["user", "token", "root"])?;
    run(&cluster, &["user", "add", "web", "--role", "post=schema"])?;
    let token = Some(run(&cluster, &["user", "token", "web"])?.trim().to_owned());
    run(&cluster, &["access", "on"])?;

    let client = Client::new(cluster.addresses(), Options { token, ..Options::default() })?;
    ensure!(client.dump("post").await.is_err(), "the role allows a copy");
    for updates in [1, 3] {
        assert_eq!(Instance::new(client.clone(), 1, updates)?.check().await?, Status::Ready);
    }
    Ok(())
}

/// A node ends an idle transaction only for the sake of other writers, and a heartbeat is none.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn heartbeats_end_no_idle_transaction() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let _instance = Instance::start(&cluster, 1, 1, Status::Ready).await?;
    let mut tx = cluster.client()?.database("post").begin_with(Begin::Immediate).await?;
    tx.execute("INSERT INTO parcel VALUES (1)", ()).await?;
    tokio::time::sleep(3 * nodes::HEARTBEAT_EVERY + Duration::from_secs(1)).await;
    Ok(tx.commit().await?)
}
