//! Sets and copies beside members of 0.15.

use anyhow::{Result, ensure};
use cluster_tests::commands::{refused, run};
use cluster_tests::tools::release_0_15;
use cluster_tests::{Cluster, Options};

use super::{number, on_each, sorted_names};

const WAITS: &str = "upgrade all members first";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Quire 0.15"]
async fn manual_0_15_serves_each_command_or_makes_it_wait() -> Result<()> {
    let options = Options { program: Some(release_0_15()?), ..Options::new(3) };
    let mut cluster = Cluster::start_with(options).await?;
    on_each(&cluster.client()?, &["t_a", "t_b"], "CREATE TABLE t AS SELECT 7 AS n").await?;
    let (folder, place) = (&cluster.scratch("migrations"), &cluster.scratch("backups"));
    std::fs::create_dir(folder)?;
    std::fs::write(format!("{folder}/1_t.sql"), "CREATE TABLE t(n)")?;

    let role = ["user", "add", "tenants", "--role", "t_*=write"];
    let waiting: [&[&str]; 5] = [
        &role,
        &["archive", "on", "t_*", place],
        &["database", "copy", "t_a", "t_c"],
        &["migrate", "t_*", folder, "--baseline=1"],
        &["backup", "schedule", "add", "t_*", place, "--every=1h", "--keep=2"],
    ];
    for command in waiting {
        refused(&cluster.quire(command)?, WAITS)?;
    }

    let said = run(&cluster, &["backup", "t_*", place])?;
    ensure!(said.contains("t_*: 2 backed up"), "{said}");
    run(&cluster, &["database", "drop", "t_b"])?;
    run(&cluster, &["restore", "t_*", place, "--only-missing"])?;
    assert_eq!(number(&cluster, "t_b", "SELECT n FROM t").await?, 7);

    cluster.upgrade();
    for id in [1, 2, 3] {
        // One earlier member is enough to refuse the role, whoever leads.
        refused(&cluster.quire(&role)?, WAITS)?;
        cluster.stop(id)?;
        cluster.restart(id)?;
        cluster.wait_for_roles("VVV").await?;
    }
    for command in waiting {
        run(&cluster, command)?;
    }
    assert_eq!(sorted_names(&cluster).await?, ["t_a", "t_b", "t_c"]);
    Ok(())
}
