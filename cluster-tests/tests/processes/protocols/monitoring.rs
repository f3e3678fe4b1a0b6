//! Health, metrics, slow statements and `quire top`.

use anyhow::{Context, Result, ensure};
use cluster_tests::{Options, wait_for};
use quire::internal::Metrics;

use super::query::MANY;
use super::{Secure, control, follower, logged};

/// Returns the metrics that a text names, without the suffixes of counters and histograms.
fn named_in(text: &str) -> std::collections::BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let names =
        words.filter_map(|word| word.strip_prefix("quire_")).filter(|name| !name.is_empty());
    let suffixes = ["_total", "_bucket", "_count", "_sum"];
    names.map(|name| suffixes.iter().find_map(|it| name.strip_suffix(it)).unwrap_or(name)).collect()
}

#[test]
fn the_documents_name_the_metrics_that_exist() -> Result<()> {
    let all = Metrics::NAMES.iter().copied().collect();
    assert_eq!(named_in(include_str!("../../../../docs/metrics.md")), all);
    let dashboard = include_str!("../../../../config/grafana.json");
    serde_json::from_str::<serde_json::Value>(dashboard)?;
    for text in [dashboard, include_str!("../../../../config/alerts.yml")] {
        let named = named_in(text);
        ensure!(named.len() > 5 && named.is_subset(&all), "{:?}", named.difference(&all));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn an_operator_sees_a_slow_statement_a_dead_member_and_a_lost_quorum() -> Result<()> {
    let mut secure = Secure::start(Options::new(3).set("log.slow_statement", "1ms")).await?;
    let (leader, other) =
        (secure.cluster.wait_for_leader().await?, follower(&secure.cluster).await?);
    let mut admin = secure.as_admin().await?;
    admin.create("shop", "CREATE TABLE t(n)").await?;
    admin
        .rows("shop", &format!("{MANY} SELECT sum(i), 'a password', \"a password\" FROM n"))
        .await?;
    logged(&secure.cluster, leader, "SELECT sum(i), ?").await?;
    ensure!(!secure.cluster.log(leader).contains("a password"));

    let metrics = admin.send("GET /metrics", "").await?.text();
    let value = |series: &str| {
        let line = metrics.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        line.and_then(|number| number.parse::<f64>().ok())
            .with_context(|| format!("{series}: {metrics}"))
    };
    for series in [
        "quire_is_leader",
        "quire_proposals_applied_total",
        "quire_leader_changes_seen_total",
        "quire_log_fsync_duration_seconds_count",
        "quire_commit_duration_seconds_count",
        "quire_handshakes_total{result=\"ok\"}",
        "quire_connections{door=\"peer\"}",
        "quire_statement_duration_seconds_count{door=\"http\",kind=\"schema\"}",
    ] {
        ensure!(value(series)? > 0.0, "{series}");
    }
    value(&format!("quire_member_lag_entries{{node=\"{other}\"}}"))?;
    secure.http(leader, "")?.ok("GET /readyz?leader", "").await?;
    ensure!(secure.http(other, "")?.send("GET /readyz?leader", "").await?.status == 503);

    let third = 6 - leader - other;
    secure.cluster.kill(third)?;
    let top = control(secure.cluster.dir(other), "top --every 200ms")?;
    for words in [&format!("leader: node {leader}"), "does not answer", "SELECT sum(i)", "reads/s"]
    {
        ensure!(top.contains(words), "{words}: {top}");
    }

    secure.cluster.kill(leader)?;
    let mut probe = secure.http(other, "")?;
    let has_reason =
        async || Ok(probe.send("GET /readyz", "").await.ok().filter(|reply| reply.status == 503));
    ensure!(wait_for("a reason", has_reason).await?.text().starts_with("unavailable: "));
    probe.ok("GET /livez", "").await?;
    let mut admin = secure.http(other, &secure.admin)?;
    wait_for("the gauge", async || {
        Ok(admin.send("GET /metrics", "").await?.text().find("quire_has_leader 0"))
    })
    .await?;
    admin.send("POST /db/shop/query", "DELETE FROM t").await?.refuses(503, "NOT_LEADER")
}
