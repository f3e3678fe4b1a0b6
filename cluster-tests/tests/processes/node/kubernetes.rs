//! The Helm chart. No kubelet runs here. So these tests play its part and the controller's with real
//! nodes, and `control_plane` checks that the real controller acts as they assume.

mod control_plane;
mod pods;

use std::fs;
use std::path::Path;
use std::process::{Child, Command};
use std::sync::Arc;

use anyhow::{Context as _, Result};
use cluster_tests::commands::printed;
use cluster_tests::{copy_dir, tools, wait_for};
use quire_client::{Client, Dial, Options, TlsDial};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::protocols::{Http, execute};
use pods::Pods;

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../config/helm/quire");

/// Has characters that YAML, Helm or Kubernetes could take for their own.
const FIRST: &str = "-- \"größe\": {{ a }} $(POD_NAME) \\n\r\n---\n\tCREATE TABLE sale(door);\n";
const SECOND: &str = "ALTER TABLE sale ADD COLUMN price;";
/// Fails on a table with two rows.
const FAILING: &str = "CREATE UNIQUE INDEX one ON sale(door);";

/// A copy of the chart, with a build in it.
struct Chart(TempDir);

impl Chart {
    fn with(updates: &[&str]) -> Result<Chart> {
        let dir = tempfile::tempdir()?;
        copy_dir(Path::new(CHART), &dir.path().join("chart"))?;
        let schema = dir.path().join("chart/schema");
        fs::create_dir(&schema)?;
        for (number, sql) in (1..).zip(updates) {
            fs::write(schema.join(format!("{number:04}_update.sql")), sql)?;
        }
        Ok(Chart(dir))
    }

    /// The command sees no cluster that the user has configured.
    fn helm(&self, words: &str) -> Result<Command> {
        let mut helm = Command::new(tools::helm()?);
        helm.env_clear().env("HOME", self.0.path()).current_dir(self.0.path());
        helm.args(words.split_whitespace());
        Ok(helm)
    }

    fn render(&self) -> Result<Rendered> {
        self.render_with("")
    }

    fn render_with(&self, flags: &str) -> Result<Rendered> {
        let words = format!("template quire ./chart --set image=quire:1 {flags}");
        let yaml = printed(&self.helm(&words)?.output()?)?;
        Ok(Rendered(serde_saphyr::from_multiple(&yaml)?))
    }
}

struct Rendered(Vec<Value>);

impl Rendered {
    fn object(&self, kind: &str, name: &str) -> Result<&Value> {
        let is_it = |object: &&Value| object["kind"] == kind && object["metadata"]["name"] == name;
        self.0.iter().find(is_it).with_context(|| format!("the chart has no {kind} {name}"))
    }
}

/// Returns the pod's template for a build.
fn revision(updates: &[&str]) -> Result<Value> {
    Ok(Chart::with(updates)?.render()?.object("StatefulSet", "quire")?["spec"]["template"].clone())
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text"))
}

fn items(value: &Value) -> &[Value] {
    value.as_array().unwrap_or_else(|| panic!("{value} is no list"))
}

/// A process that is killed with this value.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

struct Application {
    dial: Arc<dyn Dial>,
    token: String,
    rows: usize,
}

impl Application {
    /// Follows the chart's notes.
    fn new(pods: &Pods) -> Result<Application> {
        let dial = Arc::new(TlsDial::new(pods.exec(0, "cert ca")?.as_bytes(), None)?);
        pods.exec(0, "user add app --role main=write")?;
        let token = pods.exec(0, "user token app")?.trim().to_owned();
        Ok(Application { dial, token, rows: 0 })
    }

    /// Writes through each door of each pod, since the Service may choose any that is ready.
    async fn write(&mut self, pods: &Pods, column: &str) -> Result<()> {
        let sql = format!("INSERT INTO sale({column}) VALUES(1)");
        for address in pods.addresses() {
            let (dial, token) = (self.dial.clone(), Some(self.token.clone()));
            let driver = Client::new([address], Options { dial, token, ..Options::default() })?;
            driver.database("main").execute_batch(&sql).await?;

            let bearer = format!("Bearer {}", self.token);
            let mut http = Http::plain(address).with("authorization", &bearer);
            http.dial = self.dial.clone();
            http.rows("main", &sql).await?;

            let pipeline = json!({ "requests": [execute(&sql), { "type": "close" }] });
            let answer = http.ok("POST /db/main/v2/pipeline", pipeline).await?;
            assert_eq!(answer["results"][0]["type"], "ok", "{answer}");

            self.rows += 3;
            assert_eq!(http.rows("main", "SELECT count(*) FROM sale").await?, json!([[self.rows]]));
        }
        Ok(())
    }
}

/// The pods must found a cluster, and come back after all were killed, with no step by hand.
#[tokio::test]
#[ignore = "long, needs helm"]
async fn pods_found_a_cluster_and_survive_a_full_restart() -> Result<()> {
    let mut pods = Pods::new(Chart::with(&[FIRST])?.render()?)?;
    // The other pods may wait long for their volumes. The kubelet must not kill the first. They may
    // also have a release that does not start, so the first must not hold their rollout up.
    pods.start(0)?;
    pods.wait_until(0, "startupProbe").await?;
    pods.wait_until(0, "readinessProbe").await?;
    assert!(pods.passes(0, "livenessProbe").await && pods.exec(0, "health").is_err());

    pods.start_missing().await?;
    assert!(!pods.log(0).contains("64 digits"), "{}", pods.log(0));
    let mut application = Application::new(&pods)?;
    application.write(&pods, "door").await?;

    for ordinal in 0..3 {
        pods.kill(ordinal);
    }
    pods.start_missing().await?;
    application.write(&pods, "door").await
}

/// A rollout waits only for the probe. It must end, and a waiting pod must not fail its clients.
#[tokio::test]
#[cfg_attr(lacks = "helm", ignore = "needs helm")]
async fn an_upgrade_ends_and_waiting_pods_serve() -> Result<()> {
    let mut pods = Pods::new(Chart::with(&[FIRST])?.render()?)?;
    pods.start_missing().await?;
    let mut application = Application::new(&pods)?;

    let new = revision(&[FIRST, SECOND])?;
    for ordinal in [2, 1] {
        pods.update(ordinal, &new).await?;
        application.write(&pods, "door").await?;
    }

    // The container of the last old pod crashes, and starts again with its own build.
    pods.kill(0);
    pods.start_missing().await?;
    application.write(&pods, "door").await?;

    pods.update(0, &new).await?;
    application.write(&pods, "price").await
}

/// An update fails on the last pod, on rows that came after the rehearsals. The rollback begins at the
/// other end, and so needs that pod's vote. Clients must be served again, and a corrected update must
/// go through.
#[tokio::test]
#[ignore = "long, needs helm"]
async fn a_failed_update_is_rolled_back() -> Result<()> {
    let mut pods = Pods::new(Chart::with(&[FIRST])?.render()?)?;
    pods.start_missing().await?;
    let mut application = Application::new(&pods)?;

    let failing = revision(&[FIRST, FAILING])?;
    pods.update(2, &failing).await?;
    pods.update(1, &failing).await?;
    application.write(&pods, "door").await?;
    pods.replace(0, &failing).await?;
    let has_failed = async || {
        assert!(!pods.passes(0, "readinessProbe").await, "Helm would report a success");
        Ok(pods.log(0).contains("UNIQUE constraint failed").then_some(()))
    };
    wait_for("the update to fail", has_failed).await?;
    assert!(pods.passes(0, "livenessProbe").await && !pods.passes(0, "readinessProbe").await);

    for (build, column) in [(&[FIRST][..], "door"), (&[FIRST, SECOND], "price")] {
        let template = revision(build)?;
        for ordinal in [2, 1, 0] {
            pods.update(ordinal, &template).await?;
        }
        application.write(&pods, column).await?;
    }
    Ok(())
}

/// The volumes and the secret are copied into another namespace. Pods there must not start, unless
/// the chart says that the cluster has moved.
#[tokio::test]
#[ignore = "long, needs helm"]
async fn all_pods_move_to_another_namespace() -> Result<()> {
    let chart = Chart::with(&[FIRST])?;
    let mut pods = Pods::new(chart.render()?)?;
    pods.start_missing().await?;
    let mut application = Application::new(&pods)?;
    application.write(&pods, "door").await?;

    pods.copy_to("shop")?;
    pods.set_template(&chart.render_with("--namespace shop")?)?;
    pods.start(0)?;
    wait_for("the refusal", async || Ok(pods.log(0).contains("--moved-from").then_some(())))
        .await?;
    pods.kill(0);

    pods.set_template(&chart.render_with("--namespace shop --set movedFromNamespace=default")?)?;
    pods.start_missing().await?;
    application.write(&pods, "door").await
}

/// Five pods must outlive the loss of two, and OpenShift must be able to choose the user.
#[test]
#[cfg_attr(lacks = "helm", ignore = "needs helm")]
fn values_choose_the_voters_and_the_user() -> Result<()> {
    let chart = Chart::with(&[])?;
    let pod = |flags: &str| {
        let rendered = chart.render_with(flags)?;
        anyhow::Ok(rendered.object("StatefulSet", "quire")?["spec"]["template"]["spec"].clone())
    };
    for (replicas, expected) in
        [(1, None), (4, None), (5, Some("5")), (6, Some("5")), (7, Some("7"))]
    {
        let pod = pod(&format!("--set replicas={replicas}"))?;
        let mut variables = items(&pod["containers"][0]["env"]).iter();
        let voters = variables.find(|it| it["name"] == "QUIRE_ROLES__VOTERS");
        assert_eq!(voters.map(|it| text(&it["value"])), expected, "{replicas}");
    }

    assert_eq!(pod("")?["securityContext"]["runAsUser"], 10001);
    let chosen = pod("--set podSecurityContext.runAsUser=null")?["securityContext"].take();
    assert!(chosen.get("runAsUser").is_none() && chosen["runAsNonRoot"] == true, "{chosen}");
    Ok(())
}

/// The build has a directory for each update, as Diesel makes it.
#[tokio::test]
#[cfg_attr(lacks = "helm", ignore = "needs helm")]
async fn pods_get_the_directories_of_a_build() -> Result<()> {
    let chart = Chart::with(&[])?;
    let update = chart.0.path().join("chart/schema/2027-01-01-000000_sale");
    fs::create_dir(&update)?;
    fs::write(update.join("up.sql"), FIRST)?;
    fs::write(update.join("down.sql"), "DROP TABLE sale;")?;
    fs::write(update.join(".DS_Store"), b"\0\xff")?;

    let mut pods = Pods::new(chart.render_with("--set replicas=1")?)?;
    pods.start_missing().await?;
    Application::new(&pods)?.write(&pods, "door").await
}
