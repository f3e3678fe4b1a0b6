//! `examples/tenants`, as its README uses it.

use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use cluster_tests::{free_ports, program, wait_for};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use crate::protocols::Http;

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/tenants");

/// The script, which stops the cluster and the service when it ends.
struct Started(Child);

impl Drop for Started {
    fn drop(&mut self) {
        let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _ = self.0.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn the_service_creates_migrates_and_restores_tenants() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let migrations = dir.path().join("migrations");
    cluster_tests::copy_dir(format!("{EXAMPLE}/migrations").as_ref(), &migrations)?;
    let ports = free_ports(4)?;
    let mut script = Command::new(format!("{EXAMPLE}/start.sh"));
    script.env("QUIRE", program()?).env("DIR", dir.path()).env("MIGRATIONS", &migrations);
    script.env("CLUSTER_PORT", ports[0].to_string()).env("PORT", ports[3].to_string());
    let _started = Started(script.stdin(Stdio::null()).spawn()?);

    // The service closes each connection.
    let service = || Http::plain(&format!("127.0.0.1:{}", ports[3]));
    wait_for("the service", async || Ok(service().send("POST /", "").await.ok())).await?;
    let create = async |name: &str| {
        let made = service().ok("POST /create", json!({ "name": name })).await?;
        let bearer = format!("Bearer {}", made["token"].as_str().context("a token")?);
        anyhow::Ok(Http::plain(&format!("127.0.0.1:{}", ports[0])).with("authorization", &bearer))
    };
    let mut acme = create("acme").await?;
    let mut other = create("other").await?;
    ensure!(create("acme").await.is_err() && create("*").await.is_err());
    assert_eq!(other.send("POST /db/t_acme/query", "SELECT 1").await?.status, 403);

    // The moment lies after the archive's first backup, and before the migration.
    let archive = async || {
        let mut history = Command::new(program()?);
        history.args(["history", "t_acme"]).arg(dir.path().join("archive"));
        Ok(history.output()?.status.success().then_some(()))
    };
    wait_for("the tenant's archive", archive).await?;
    let now_ms = || anyhow::Ok(std::time::UNIX_EPOCH.elapsed()?.as_millis());
    let moment = now_ms()? / 1000 + 1;
    wait_for("the moment", async || Ok((now_ms()? > moment * 1000 + 1).then_some(()))).await?;

    std::fs::write(migrations.join("0002_pinned.sql"), "ALTER TABLE note ADD COLUMN pinned;")?;
    let migrated = service().ok("POST /migrate", "").await?;
    assert_eq!(migrated["result"], "t_*: 2 migrated, 0 already up to date");
    acme.rows("t_acme", "DELETE FROM note").await?;
    other.rows("t_other", "UPDATE note SET pinned = 1").await?;

    service().ok("POST /restore", json!({ "name": "acme", "as_of": format!("@{moment}") })).await?;
    let notes = "SELECT text, pinned FROM note";
    assert_eq!(acme.rows("t_acme", notes).await?, json!([["Welcome!", null]]));
    assert_eq!(other.rows("t_other", notes).await?, json!([["Welcome!", 1]]));
    Ok(())
}
