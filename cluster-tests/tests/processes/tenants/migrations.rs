//! `quire migrate` on a set.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{printed, quire, refused, refused_at_last, run};
use cluster_tests::{Cluster, Options, tier};

use super::{names, number, on_each, sorted_names, stderr};

const FIRST: &str = "CREATE TABLE item(cents); INSERT INTO item VALUES(1);";

/// A second run of this file would show in the value.
const SECOND: &str = "UPDATE item SET cents = cents * 100;";

fn add_file(cluster: &Cluster, name: &str, sql: &str) -> Result<String> {
    let folder = cluster.scratch("migrations");
    std::fs::create_dir_all(&folder)?;
    std::fs::write(format!("{folder}/{name}"), sql)?;
    Ok(folder)
}

async fn create(cluster: &Cluster, names: &[impl AsRef<str>]) -> Result<()> {
    let client = cluster.client()?;
    for name in names {
        client.create_database(name.as_ref()).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_tenant_is_named_and_stops_no_other() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let folder = &add_file(&cluster, "1_item.sql", FIRST)?;
    refused(&cluster.quire(&["migrate", "t_*", folder])?, "no database that you may read belongs")?;
    refused(&cluster.quire(&["migrate", "t*", folder])?, "as in 't_*'")?;
    create(&cluster, &["t_a", "t_b", "t_c", "shop"]).await?;
    let said = run(&cluster, &["migrate", "t_*", folder])?;
    assert_eq!(
        said,
        "t_a: 1_item.sql: applied\nt_b: 1_item.sql: applied\nt_c: 1_item.sql: applied\n\
         t_*: 3 migrated, 0 already up to date\n"
    );

    // One tenant has a column that the next file adds, and another was made without the command.
    let client = cluster.client()?;
    on_each(&client, &["t_b"], "ALTER TABLE item ADD COLUMN stock").await?;
    on_each(&client, &["t_old"], "CREATE TABLE item AS SELECT 5 AS cents").await?;
    add_file(&cluster, "2_cents.sql", &format!("{SECOND} ALTER TABLE item ADD COLUMN stock;"))?;
    let cents = async |name| number(&cluster, name, "SELECT cents FROM item").await;
    let rehearsed = cluster.quire(&["migrate", "t_*", folder, "--dry-run"])?;
    refused_at_last(&rehearsed, "2 would be migrated, 0 already up to date, but 2 failed")?;
    assert_eq!(cents("t_a").await?, 1);

    let output = cluster.quire(&["migrate", "t_*", folder])?;
    refused_at_last(
        &output,
        "2 migrated, 0 already up to date, but 2 failed (see above): t_b, t_old",
    )?;
    for cause in
        ["duplicate column name: stock", "t_old: no file was applied: the database has tables"]
    {
        ensure!(stderr(&output).contains(cause), "{output:?}");
    }
    let found =
        [cents("t_a").await?, cents("t_b").await?, cents("t_c").await?, cents("t_old").await?];
    assert_eq!(found, [100, 1, 100, 5]);

    let status = cluster.quire(&["migrate", "status", "t_*", folder])?;
    refused_at_last(&status, "t_*: 2 behind, 2 up to date")?;
    assert_eq!(status.stdout, b"t_b: lacks 2_cents.sql\nt_old: lacks 1_item.sql, 2_cents.sql\n");

    on_each(&client, &["t_b"], "ALTER TABLE item DROP COLUMN stock").await?;
    run(&cluster, &["migrate", "t_*", folder, "--baseline", "1"])?;
    assert_eq!([cents("t_a").await?, cents("t_b").await?, cents("t_old").await?], [100, 100, 500]);
    assert_eq!(
        run(&cluster, &["migrate", "status", "t_*", folder])?,
        "t_*: 0 behind, 4 up to date\n"
    );
    assert_eq!(client.digest("shop", false).await?.version, 0);
    Ok(())
}

/// Only the role admin may read the node's own tables. A tenant's trigger runs with the same role as
/// the file.
#[tokio::test(flavor = "multi_thread")]
async fn the_migration_of_a_set_does_not_get_the_role_admin() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let folder = &add_file(&cluster, "1_item.sql", FIRST)?;
    run(&cluster, &["migrate", "t_a", folder])?;
    run(&cluster, &["changes", "on", "t_a"])?;

    add_file(&cluster, "2_peek.sql", "INSERT INTO item SELECT count(*) FROM _quire_changes;")?;
    let output = cluster.quire(&["migrate", "t_*", folder])?;
    refused_at_last(&output, "1 failed")?;
    ensure!(stderr(&output).contains("needs the role admin"), "{output:?}");
    assert_eq!(number(&cluster, "t_a", "SELECT count(*) FROM item").await?, 1);

    run(&cluster, &["migrate", "t_a", folder])?;
    assert_eq!(number(&cluster, "t_a", "SELECT count(*) FROM item").await?, 2);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_file_runs_once_among_kills_drops_and_renames() -> Result<()> {
    let mut cluster = Cluster::start_with(Options::new(3).set("limits.databases", "3000")).await?;
    let mut tenants = names(tier::size(90, 2000, 2000));
    create(&cluster, &tenants).await?;
    add_file(&cluster, "1_item.sql", FIRST)?;
    let folder = add_file(&cluster, "2_cents.sql", SECOND)?;
    let arguments = ["migrate", "t_*", &folder, "--server", &cluster.servers()].map(str::to_owned);
    let start = || {
        let mut child = quire()?.args(&arguments).stdout(Stdio::piped()).spawn()?;
        let mut lines = BufReader::new(child.stdout.take().context("its output")?).lines();
        lines.next().context("a first tenant")??;
        anyhow::Ok((child, lines))
    };

    let (mut killed, _lines) = start()?;
    killed.kill()?;
    killed.wait()?;

    // The second run has listed the set, and has not reached its last tenants yet.
    let (mut running, lines) = start()?;
    let client = cluster.client()?;
    let [dropped, renamed] = [tenants.pop(), tenants.pop()].map(Option::unwrap);
    client.drop_database(&dropped).await?;
    client.rename_database(&renamed, "t_-first").await?;
    tenants.insert(0, "t_-first".to_owned());
    cluster.kill(cluster.wait_for_leader().await?)?;
    let last = lines.last().context("a summary")??;
    ensure!(running.wait()?.success(), "{last}");

    assert_eq!(sorted_names(&cluster).await?, tenants);
    let client = cluster.client()?;
    for name in &tenants {
        let rows = client.database(name).query("SELECT cents FROM item", vec![]).await?.rows;
        assert_eq!(rows, [[100.into()]], "{name}");
    }
    printed(&cluster.quire(&["migrate", "status", "t_*", &folder])?).map(drop)
}
