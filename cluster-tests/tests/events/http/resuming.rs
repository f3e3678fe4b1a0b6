//! The position at which a reader continues after a restore.

use anyhow::Result;
use cluster_tests::Cluster;
use serde_json::{Value, json};

use super::{Api, has, quire, same, text};

/// Appends events, and returns the position of the last one.
async fn grow(api: &Api, count: usize) -> Result<String> {
    let events = vec![json!({ "type": "Placed" }); count];
    text(&api.ok("POST logs/orders", json!({ "events": events })).await?["position"])
}

/// Returns `resume_after` and `restored_head` for a reader at a lost position.
async fn advice(api: &Api, lost: &str) -> Result<Value> {
    let refusal = api.fails(&format!("GET logs/orders?after={lost}"), "", "410 REWOUND").await?;
    Ok(json!([refusal["resume_after"], refusal["restored_head"]]))
}

/// A backup with 3 events is restored, and 4 more are appended. A reader at 5 must be told where to
/// resume, because a guess of 5 would skip two events. Then the operator tries other backups, whose
/// heads would be wrong for some readers.
pub(super) async fn after_restores(cluster: &Cluster, api: &Api) -> Result<()> {
    let backup = |name| quire(cluster, api, &format!("backup DB {}", cluster.scratch(name)), 0);
    let restore =
        |name| quire(cluster, api, &format!("restore DB {} --replace", cluster.scratch(name)), 0);
    api.ok("PUT logs/orders", "").await?;
    let third = grow(api, 3).await?;
    backup("3.db.zst")?;
    let fifth = grow(api, 2).await?;
    backup("5.db.zst")?;
    let ninth = grow(api, 4).await?;

    let named = format!("resume after {third}");
    has(&restore("3.db.zst")?, &named)?;
    let new_seventh = grow(api, 4).await?;
    for node in cluster.all() {
        let follower = api.at(cluster, node).with("accept", "text/event-stream");
        same(advice(&follower, &fifth).await?, json!([third, null]))?;
    }
    has(&quire(cluster, api, &format!("events read DB orders --after {fifth}"), 1)?, &third)?;
    same(api.numbers(&format!("after={third}")).await?, [4, 5, 6, 7])?;
    same(advice(api, "9").await?, json!([null, third]))?;

    // The reader at 9 has slept through two restores.
    backup("7.db.zst")?;
    let new_ninth = grow(api, 2).await?;
    restore("7.db.zst")?;
    same(advice(api, &new_ninth).await?, json!([new_seventh, null]))?;
    same(advice(api, &ninth).await?, json!([third, null]))?;
    same(advice(api, "9").await?, json!([null, null]))?;

    // The first events 4 and 5 come back.
    has(&restore("5.db.zst")?, &named)?;
    same(advice(api, &new_seventh).await?, json!([third, null]))?;
    same(advice(api, &ninth).await?, json!([fifth, null]))
}

/// An operator drops the database first, swaps a copy in, or imports another database's file.
pub(super) async fn after_other_replacements(cluster: &Cluster, api: &Api) -> Result<()> {
    let run = |command: &str| quire(cluster, api, command, 0);
    let file = cluster.scratch("kept.db.zst");
    api.ok("PUT logs/orders", "").await?;
    let kept = grow(api, 2).await?;
    run(&format!("backup DB {file}"))?;

    let lost = grow(api, 2).await?;
    run("database drop DB")?;
    has(&run(&format!("restore DB {file}"))?, &format!("resume after {kept}"))?;
    same(advice(api, &lost).await?, json!([kept, null]))?;

    // Under a new name, as in a new cluster, there is nothing to compare with.
    let lost = grow(api, 2).await?;
    has(&run(&format!("restore DB {file} --into swapped"))?, &format!("ends at {kept}"))?;
    same(advice(&Api::new(cluster, 1, "swapped"), &lost).await?, json!([null, kept]))?;
    run("database rename DB broken")?;
    run("database rename swapped DB")?;
    same(advice(api, &lost).await?, json!([kept, null]))?;

    let foreign = cluster.scratch("foreign.db");
    run("events append foreign orders Placed")?;
    run(&format!("dump foreign {foreign}"))?;
    has(&run(&format!("import --replace DB {foreign}"))?, "resume after 0 ")?;
    same(advice(api, &kept).await?, json!(["0", null]))
}

/// A restore from an archive loses more events than the node remembers.
pub(super) async fn after_a_long_loss(cluster: &Cluster, api: &Api) -> Result<()> {
    api.ok("PUT logs/orders", "").await?;
    let kept = grow(api, 3).await?;
    quire(cluster, api, &format!("archive on DB {}", cluster.scratch("archive")), 0)?;
    api.ok("POST archive", "").await?;
    let version = cluster.client()?.digest(&api.database, false).await?.version;
    let early = grow(api, 5).await?;
    let many = "UPDATE ev_log SET head = 10100; \
        WITH n(i) AS (SELECT 9 UNION ALL SELECT i + 1 FROM n WHERE i < 10100) \
        INSERT INTO ev_event(log_id, seq, type, created_at, media_type, tags, meta, payload) \
        SELECT 1, i, 'Placed', i, '', '[]', '{}', x'' FROM n";
    api.ok("POST query", many).await?;
    let last = grow(api, 1).await?;

    let said = quire(cluster, api, &format!("restore DB --as-of {version} --replace"), 0)?;
    has(&said, &format!("resume after {kept}"))?;
    same(advice(api, &last).await?, json!([kept, null]))?;
    same(advice(api, &early).await?, json!([null, kept]))?;

    // After a drop, the backup's head is no position to resume at, and no lost number is given out
    // again.
    api.ok("DELETE logs/orders", "").await?;
    api.ok("PUT logs/orders", "").await?;
    grow(api, 2).await?;
    for lost in [early.as_str(), "4"] {
        same(advice(api, lost).await?, json!(["0", null]))?;
    }
    same(api.numbers("").await?, [10102, 10103])
}
