//! An application of drizzle or Prisma has `quire concurrent on`, and copies the manual's loop. No
//! call may fail, or take effect twice. The program is `clients/javascript/patterns.mjs`.

use anyhow::{Result, ensure};
use cluster_tests::{Cluster, PATIENCE, program};
use tokio::process::Command;
use tokio::time::timeout;

#[tokio::test]
#[ignore = "long"]
async fn drizzle_and_prisma_repeat_their_transfers() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    for orm in ["drizzle", "prisma"] {
        cluster.client()?.database(orm).execute("CREATE TABLE unused(n)", ()).await?;
        let mut setting = Command::new(program()?);
        setting.args(["concurrent", "on", orm, "--server", &cluster.servers()]).env_clear();
        ensure!(setting.output().await?.status.success());

        let mut workers = Command::new("node");
        workers.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/javascript/patterns.mjs"));
        workers.args([&format!("http://{}/db/{orm}/", cluster.address(1)), orm]).kill_on_drop(true);
        let output = timeout(2 * PATIENCE, workers.output()).await??;
        ensure!(output.status.success(), "{orm}: {}", String::from_utf8_lossy(&output.stderr));
    }
    Ok(())
}
