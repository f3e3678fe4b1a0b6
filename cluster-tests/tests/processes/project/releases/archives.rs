//! All machines of a release's cluster are lost, and only its archive and the private key remain.
//! The operator starts an empty cluster of today's build, and must get databases and users back.

use anyhow::{Result, ensure};
use cluster_tests::{Cluster, wait_for};
use serde_json::json;

use super::{files, quire, stdout, unpack};
use crate::protocols::Http;

/// `record.py` has the writes. `depot` has plain and encrypted files, `vault` only encrypted ones.
#[tokio::test]
async fn an_empty_cluster_is_restored_from_the_archive_of_a_release() -> Result<()> {
    let mut restored = 0;
    for stored in files("cluster.tar.gz")? {
        let dir = unpack(&stored)?;
        if !dir.path().join("history").exists() {
            continue;
        }

        let cluster = Cluster::start(1).await?;
        let restore = "restore --all history --as-of latest --identity key --no-archives";
        let mut command = quire()?;
        command.current_dir(&dir).args(restore.split(' ')).args(["--server", cluster.address(1)]);
        stdout(&mut command)?;

        let token = std::fs::read_to_string(dir.path().join("token"))?;
        let bearer = format!("Bearer {}", token.trim());
        let mut root = Http::plain(cluster.address(1)).with("authorization", &bearer);
        let knows_token = async || Ok(root.ok("GET /users", "").await.ok());
        let users = wait_for("the node to know the restored token", knows_token).await?;
        ensure!(users.to_string().contains("reader"), "{users}");

        let stock = root.rows("depot", "SELECT count(*), sum(n) FROM stock").await?;
        assert_eq!(stock, json!([[39, 11_880]]));
        let words = root.rows("vault", "SELECT word FROM secret ORDER BY rowid").await?;
        assert_eq!(words, json!([["in the backup"], ["in a segment"]]));
        restored += 1;
    }
    ensure!(restored > 0, "no release has an archive");
    Ok(())
}
