//! `quire statements` counts alike for each protocol.

use anyhow::{Context, Result, ensure};
use cluster_tests::wait_for;
use quire_client::wire::response::NEVER_MS;
use serde_json::{Value, json};

use super::{Case, INSERT};

async fn list(case: &Case) -> Result<Value> {
    let line = format!("GET /db/{}/statements", case.user.database);
    Ok(case.admin.http().ok(&line, "").await?["statements"].take())
}

fn has(list: &Value, statement: &str, figures: &Value) -> Result<()> {
    let found = list.as_array().into_iter().flatten().find(|it| it["statement"] == statement);
    let found = found.with_context(|| format!("{statement} is not in {list}"))?;
    for (name, figure) in figures.as_object().into_iter().flatten() {
        ensure!(found[name] == *figure, "{name} is not {figure} in {found}");
    }
    Ok(())
}

pub(super) async fn statements_are_counted_without_their_values(case: &Case) -> Result<()> {
    let mut client = case.connect();
    client.runs("INSERT INTO t VALUES('secret'), (\"secret\") /* secret */").await?;
    client.runs(INSERT).await?;
    client.runs("SELECT n FROM t WHERE n = 'secret'").await?;
    client.runs("SELECT n FROM t WHERE rowid = 3").await?;
    // These rows come in several slices.
    client.runs("SELECT zeroblob(200000) FROM t").await?;
    client.fails("SELECT n FROM t WHERE n = secret", "no such column").await?;

    let all = list(case).await?;
    ensure!(!all.to_string().contains("secret"), "{all}");
    let read = |rows, scans| json!({ "calls": 1, "rows_returned": rows, "full_scans": scans });
    has(
        &all,
        "INSERT INTO t VALUES(?)",
        &json!({ "calls": 2, "rows_changed": 3, "slot_waits": 0 }),
    )?;
    has(&all, "SELECT n FROM t WHERE n = ?", &read(2, 1))?;
    has(&all, "SELECT n FROM t WHERE rowid = ?", &read(1, 0))?;
    has(&all, "SELECT zeroblob(?) FROM t", &read(3, 1))?;

    case.admin.http().ok(&format!("DELETE /db/{}/statements", case.user.database), "").await?;
    ensure!(list(case).await? == json!([]), "the reset has left statements");
    Ok(())
}

pub(super) async fn waits_and_conflicts_are_counted(case: &Case) -> Result<()> {
    let mut loser = case.connect();
    for sql in ["BEGIN CONCURRENT", "SELECT count(*) FROM t", INSERT] {
        loser.runs(sql).await?;
    }
    let mut holder = case.begin().await?;
    let commit_when_awaited = async {
        wait_for("the waiting session", async || {
            let all = case.admin.trusted.sessions().await?.sessions;
            Ok(all.iter().any(|session| session.waits_for_slot_ms != NEVER_MS).then_some(()))
        })
        .await?;
        holder.runs("COMMIT").await
    };
    tokio::try_join!(loser.fails("COMMIT", "database is locked"), commit_when_awaited)?;

    let figures = json!({ "calls": 2, "errors": 1, "conflicts": 1, "slot_waits": 1 });
    has(&list(case).await?, "COMMIT", &figures)
}

pub(super) async fn a_repeated_request_changes_no_rows(case: &Case) -> Result<()> {
    for _ in 0..3 {
        let refusal = case.connect().send(INSERT, Some(7)).await?;
        ensure!(refusal.is_none(), "{refusal:?}");
    }
    has(&list(case).await?, "INSERT INTO t VALUES(?)", &json!({ "calls": 3, "rows_changed": 1 }))
}
