//! In each fault in which writes keep failing, `quire health` names the cause, and a real Prometheus
//! with the shipped rules fires a critical alert.

use std::fs;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::chaos::relay::{Link, Relay};
use cluster_tests::drills::{Drill, Faults};
use cluster_tests::{Options, free_address, tools, wait_for};
use serde_json::json;
use tempfile::TempDir;

const RULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../config/alerts.yml");

struct Prometheus {
    process: Child,
    url: String,
    _dir: TempDir,
}

impl Prometheus {
    /// Returns when it has seen all nodes ready, and no alert about an outage.
    async fn watch(drill: &Drill) -> Result<Prometheus> {
        let dir = tempfile::tempdir()?;
        let targets: Vec<&str> = drill.cluster.all().map(|id| drill.cluster.direct(id)).collect();
        let config = json!({
            "global": { "scrape_interval": "3s", "evaluation_interval": "1s" },
            "rule_files": [RULES],
            "scrape_configs": [{ "job_name": "shop", "static_configs": [{ "targets": targets }] }],
        });
        fs::write(dir.path().join("prometheus.yml"), config.to_string())?;

        let address = free_address()?;
        let process = Command::new(tools::prometheus("prometheus")?)
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=data", "--log.level=error"])
            .args(["--web.listen-address", &address])
            .current_dir(dir.path())
            .stdin(Stdio::null())
            .spawn()?;
        let prometheus = Prometheus { process, url: format!("http://{address}"), _dir: dir };
        let ready = format!("sum(quire_ready and quire:up) == {}", targets.len());
        prometheus.finds(&ready).await?;
        prometheus.finds("absent(ALERTS{alertname=~'QuireNo.*|QuireWritesBlocked'})").await?;
        Ok(prometheus)
    }

    async fn finds(&self, query: &str) -> Result<()> {
        wait_for(query, async || {
            // Each attempt starts a large program.
            tokio::time::sleep(Duration::from_secs(1)).await;
            let mut promtool = Command::new(tools::prometheus("promtool")?);
            let output = promtool.args(["query", "instant", &self.url, query]).output()?;
            Ok(String::from_utf8(output.stdout)?.contains("=>").then_some(()))
        })
        .await
    }

    async fn fires(&self, alert: &str) -> Result<()> {
        let labels = format!("alertname='{alert}', severity='critical', alertstate='firing'");
        self.finds(&format!("ALERTS{{{labels}}}")).await
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

async fn leader_and_followers(drill: &Drill) -> Result<(usize, Vec<usize>)> {
    let leader = drill.cluster.wait_for_leader().await?;
    Ok((leader, drill.cluster.all().filter(|id| *id != leader).collect()))
}

/// Each rule fires for its own cluster, also if series are absent, or begin with the fault.
#[test]
#[ignore = "long"]
fn the_rules_pass_promtool() -> Result<()> {
    let cases = concat!(env!("CARGO_MANIFEST_DIR"), "/data/alerts-test.yml");
    let output =
        Command::new(tools::prometheus("promtool")?).args(["test", "rules", cases]).output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}

#[test]
fn each_alert_has_a_case_for_promtool() -> Result<()> {
    let cases = include_str!("../../../data/alerts-test.yml");
    let rules = fs::read_to_string(RULES)?;
    for alert in rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")) {
        ensure!(cases.contains(&format!("alertname=\"{alert}\"")), "{alert}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn all_nodes_are_down() -> Result<()> {
    let mut drill = Drill::start().await?;
    let prometheus = Prometheus::watch(&drill).await?;
    drill.cluster.kill_all()?;
    prometheus.fires("QuireNoLeader").await?;
    drill.prints(1, "health", 1, "refused").await
}

/// Of five voters, one follower is left too. It still gets the leader's heartbeats.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn most_voters_are_down() -> Result<()> {
    let mut drill = Drill::start_with(Options::new(5)).await?;
    let prometheus = Prometheus::watch(&drill).await?;
    let (leader, followers) = leader_and_followers(&drill).await?;
    followers[1..].iter().try_for_each(|id| drill.cluster.kill(*id))?;
    prometheus.fires("QuireNoLeader").await?;
    drill.prints(leader, "health", 1, "refused the connection; 3 votes are needed").await?;
    drill.prints(followers[0], "health", 1, "2 of 5 members answer").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn both_followers_are_frozen() -> Result<()> {
    let mut drill = Drill::start().await?;
    let prometheus = Prometheus::watch(&drill).await?;
    let (leader, followers) = leader_and_followers(&drill).await?;
    followers.iter().try_for_each(|id| drill.cluster.pause(*id))?;
    prometheus.fires("QuireNoLeader").await?;
    prometheus.finds("max(quire_is_leader) == 0").await?;
    drill.prints(leader, "health", 1, "does not answer; 2 votes are needed").await?;

    followers.iter().try_for_each(|id| drill.cluster.resume(*id))?;
    prometheus.finds("absent(ALERTS{alertname='QuireNoLeader'})").await?;
    drill.never_logged("disk is stalled")
}

/// Gives all members this link to each other, but not to their clients.
async fn check_links(link: Link, alert: &str, cause: &str) -> Result<()> {
    let relay = Arc::new(Relay::new(1));
    let drill = Drill::start_with(Options::new(3).relay(&relay)).await?;
    let prometheus = Prometheus::watch(&drill).await?;
    for id in 1..=3 {
        relay.set_both(id, id % 3 + 1, link);
    }
    prometheus.fires(alert).await?;
    let health = drill.cluster.quire(&["health"])?;
    ensure!(String::from_utf8_lossy(&health.stderr).contains(cause), "{health:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn all_members_are_cut_off() -> Result<()> {
    check_links(Link::CUT, "QuireNoLeader", "no leader: 1 of 3 members answers").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_members_are_too_distant() -> Result<()> {
    let link = Link { latency: Duration::from_millis(250), ..Link::QUICK };
    check_links(link, "QuireWritesBlocked", "raise timeouts.election_max").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn two_disks_are_stalled() -> Result<()> {
    let (drill, faults) = Faults::start().await?;
    let prometheus = Prometheus::watch(&drill).await?;
    let (leader, followers) = leader_and_followers(&drill).await?;
    faults.begin(&drill, leader, "stalled")?;
    faults.begin(&drill, followers[0], "syncs-stalled")?;
    prometheus.fires("QuireWritesBlocked").await?;
    drill.prints(followers[1], "health", 1, "are stalled, and the rest is no majority").await?;
    drill.never_logged("handing leadership over")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn one_follower_is_down_and_one_is_stalled() -> Result<()> {
    let (mut drill, faults) = Faults::start().await?;
    let prometheus = Prometheus::watch(&drill).await?;
    let (leader, followers) = leader_and_followers(&drill).await?;
    drill.cluster.kill(followers[0])?;
    faults.begin(&drill, followers[1], "stalled")?;
    prometheus.fires("QuireWritesBlocked").await?;
    drill.prints(leader, "health", 1, &format!("the voters {followers:?} do not store them")).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn two_disks_are_full() -> Result<()> {
    let drill = Drill::start_with(Options::new(3).set("limits.disk_budget", "160 MiB")).await?;
    let prometheus = Prometheus::watch(&drill).await?;
    let (leader, followers) = leader_and_followers(&drill).await?;
    for id in followers {
        fs::File::create(drill.cluster.dir(id).join("other"))?.set_len(120 << 20)?;
    }
    prometheus.fires("QuireWritesBlocked").await?;
    drill.prints(leader, "health", 1, "disk is full").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_gate_is_closed() -> Result<()> {
    let mut drill = Drill::start().await?;
    let prometheus = Prometheus::watch(&drill).await?;
    let schema = tempfile::tempdir()?;
    fs::write(schema.path().join("0001_wrong.sql"), "INSERT INTO absent VALUES (1);")?;
    drill.cluster.kill_all()?;
    drill.cluster.set("schema.dir", &schema.path().to_string_lossy());
    drill.cluster.set("schema.when_gate_fails", "wait");
    (1..=3).try_for_each(|id| drill.cluster.restart(id))?;
    prometheus.fires("QuireWritesBlocked").await?;
    drill.prints(1, "health", 1, "it accepts no clients yet").await
}
