//! Roles on sets. `protocols::rules` has the rule for each protocol.

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{at_control, printed, warned};
use cluster_tests::{Options, wait_for};
use serde_json::json;

use super::stderr;
use crate::backup::restores::settle_through;
use crate::protocols::Secure;

#[tokio::test(flavor = "multi_thread")]
async fn a_role_on_a_set_gives_nothing_outside_of_it() -> Result<()> {
    let secure = Secure::start(Options::new(1)).await?;
    let mut admin = secure.as_admin().await?;
    admin.create("shop", "CREATE TABLE t(n)").await?;
    let mut app = secure.http(1, &secure.user("app", json!({ "t_*": "admin" })).await?)?;
    app.create("t_1", "CREATE TABLE t(n)").await?;

    for line in [
        "PUT /db/t",
        "PUT /db/t-1",
        "PUT /db/T_1",
        "PUT /db/xt_1",
        "GET /db/shop/file",
        "GET /db/t_*/archive",
        "GET /users",
        "GET /schedules",
        "POST /users/app/tokens",
        "DELETE /db/t_1",
        "PUT /db/t_2/backup",
    ] {
        assert_eq!(app.send(line, "").await?.status, 403, "{line}");
    }
    for (from, to) in [("shop", "t_2"), ("t_1", "other"), ("t_1", "t_2")] {
        let copy = app.send(&format!("POST /db/{from}/copy"), json!({ "to": to })).await?;
        assert_eq!(copy.status, 403, "{from} to {to}");
    }
    assert_eq!(app.ok("GET /db", "").await?["databases"], json!(["t_1"]));

    printed(&at_control(
        &secure.cluster,
        &format!("archive on --all {}", secure.file("archive")),
    )?)?;
    settle_through(&mut admin, vec!["shop".to_owned(), "t_1".to_owned()]).await?;
    let mut reader = secure.http(1, &secure.user("reader", json!({ "t_1": "read" })).await?)?;
    for (caller, sees_shop) in [(&mut admin, true), (&mut app, false), (&mut reader, false)] {
        let metrics = caller.send("GET /metrics", "").await?.text();
        ensure!(metrics.contains("database=\"t_1\""), "{metrics}");
        assert_eq!(metrics.contains("database=\"shop\""), sees_shop);
        assert_eq!(metrics.contains("database=\"other\""), !sees_shop);
    }

    // The destination is gone, so each archive fails. Only an admin learns whose.
    std::fs::rename(secure.file("archive"), secure.file("away"))?;
    admin.rows("shop", "INSERT INTO t VALUES(1)").await?;
    wait_for("the warning", async || {
        let warnings = admin.ok("GET /cluster", "").await?["warnings"].to_string();
        Ok(warnings.contains("the archive of shop").then_some(()))
    })
    .await?;
    for caller in [&mut app, &mut reader] {
        let warnings = &caller.ok("GET /cluster", "").await?["warnings"];
        assert_eq!(*warnings, json!(["an archive fails, lags or has a gap"]));
    }
    std::fs::rename(secure.file("away"), secure.file("archive"))?;

    // The role stays with the prefix. An operator is told who gains access.
    let gain = "roles on t_* reach t_2: app (admin)";
    warned(&at_control(&secure.cluster, "database rename shop t_2")?, gain)?;
    app.rows("t_2", "SELECT * FROM t").await?;
    let within = at_control(&secure.cluster, "database rename t_2 t_3")?;
    ensure!(within.status.success() && !stderr(&within).contains("reach"), "{within:?}");
    printed(&at_control(&secure.cluster, "database rename t_3 shop")?)?;
    assert_eq!(app.send("POST /db/shop/query", "SELECT 1").await?.status, 403);

    warned(&at_control(&secure.cluster, "database copy shop t_2")?, gain)?;
    printed(&at_control(&secure.cluster, "database drop t_2")?)?;
    let file = secure.file("shop.db.zst");
    printed(&at_control(&secure.cluster, &format!("backup shop {file}"))?)?;
    warned(&at_control(&secure.cluster, &format!("restore t_2 {file}"))?, gain)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenants_token_reaches_its_database_until_it_is_revoked() -> Result<()> {
    let secure = Secure::start(Options::new(3)).await?;
    let mut admin = secure.as_admin().await?;
    secure.user("app", json!({ "t_*": "write" })).await?;
    for name in ["t_1", "t_2"] {
        admin.create(name, "CREATE TABLE t(n)").await?;
    }
    let made = admin.ok("POST /users/app/tokens", json!({ "database": "t_1" })).await?;
    assert_eq!(made["warning"], json!(null));
    let token = made["token"].as_str().context("a token")?;

    // Each member decides by itself about a local read.
    let gives = async |path: &str, status: u16| {
        for id in secure.cluster.running() {
            let mut tenant = secure.http(id, token)?;
            let line = format!("POST /db/{path}@local/query");
            let has_status =
                async || Ok((tenant.send(&line, "SELECT 1").await?.status == status).then_some(()));
            wait_for(&format!("{status} for {path} at node {id}"), has_status).await?;
        }
        anyhow::Ok(())
    };
    gives("t_1", 200).await?;
    gives("t_2", 403).await?;
    admin.ok(&format!("DELETE /tokens/{token}"), "").await?;
    gives("t_1", 401).await?;

    for (line, body, cause) in [
        ("POST /users/app/tokens", json!({ "database": "t_*" }), "one database or to none"),
        ("PUT /users/app", json!({ "roles": { "t*": "read" } }), "as in 't_*'"),
    ] {
        let refusal = admin.send(line, body).await?;
        ensure!(refusal.status == 400 && refusal.text().contains(cause), "{}", refusal.text());
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_limit_of_roles_follows_that_of_databases() -> Result<()> {
    let secure = Secure::start(Options::new(1).set("limits.databases", "5001")).await?;
    let mut admin = secure.as_admin().await?;
    let with_roles = |count: usize| {
        let roles: serde_json::Map<_, _> =
            (0..count).map(|number| (format!("t_{number}"), json!("read"))).collect();
        json!({ "roles": roles })
    };
    // The first admin has one role.
    let refusal = admin.send("PUT /users/app", with_roles(10_002)).await?.text();
    ensure!(refusal.contains("at most 10002 roles") && refusal.contains("limits.databases"));
    admin.ok("PUT /users/app", with_roles(10_001)).await.map(drop)
}
