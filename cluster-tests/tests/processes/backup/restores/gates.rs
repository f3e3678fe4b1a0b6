//! A new cluster has databases before its restore: its gate makes one, and any client that comes back
//! makes another. They count as missing until a client writes to them.

use cluster_tests::tools::last_release;
use quire_client::ImportTarget;

use super::*;

/// Returns options with a gate, whose update makes the table `t` with the row 0.
pub(super) fn gated(nodes: usize, schema: &TempDir) -> Result<Options> {
    fs::write(schema.path().join("0001_first.sql"), format!("{TABLE}; INSERT INTO t VALUES(0);"))?;
    Ok(Options::new(nodes).set("schema.dir", &schema.path().display().to_string()))
}

pub(super) async fn wait_for_gate(cluster: &Cluster) -> Result<Vec<i64>> {
    wait_for("the gate", async || Ok(rows(cluster, "main").await.ok())).await
}

pub(super) async fn start_another_with(options: Options) -> Result<Cluster> {
    let roles = "V".repeat(options.nodes);
    let cluster = Cluster::launch(options)?;
    cluster.wait_for_roles(&roles).await?;
    wait_for_gate(&cluster).await?;
    Ok(cluster)
}

/// Loses a cluster with the rows 0 and 1 in `main`, and the row 2 in `crm`. `save` is its command
/// for a destination, which is returned too.
async fn lose(schema: &TempDir, save: &str) -> Result<(Cluster, String)> {
    let mut old = Cluster::start_with(gated(1, schema)?).await?;
    let destination = old.scratch("place");
    wait_for_gate(&old).await?;
    insert(&old, "main", [1]).await?;
    create(&old, "crm", [2]).await?;
    run(&old, &format!("{save} --all {destination}"))?;
    settle(&old).await?;
    old.kill(1)?;
    Ok((old, destination))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_manuals_command_fills_a_gated_cluster_after_a_change_of_leader() -> Result<()> {
    let schema = tempfile::tempdir()?;
    let (_old, destination) = lose(&schema, "archive on").await?;
    let mut new = start_another_with(gated(3, &schema)?).await?;
    ensure!(rows(&new, "crm").await.is_err(), "a client comes back, and creates the database");
    // The gate of a starting node commits, and handovers come in between.
    new.stop(3)?;
    new.restart(3)?;
    for to in [2, 1, 2, 1, 2] {
        new.transfer(Some(to)).await?;
    }

    let all = format!("restore --all {destination} --as-of latest");
    says(&new, &all, 0, &["main: restored", "crm: restored"])?;
    assert_eq!(wait_for_gate(&new).await?, [0, 1]);
    assert_eq!(rows(&new, "crm").await?, [2]);

    // The gate has written since, and so the new cluster's archives have commits.
    settle(&new).await?;
    let again = says(&new, &all, 0, &["an earlier run has restored 2 more"])?;
    ensure!(!again.contains("warning:"), "{again}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_and_sets_fill_unwritten_databases_too() -> Result<()> {
    let schema = tempfile::tempdir()?;
    let (_old, destination) = lose(&schema, "backup").await?;
    for words in
        ["--all DESTINATION --as-of latest", "* DESTINATION --only-missing", "main DESTINATION"]
    {
        let new = start_another_with(gated(1, &schema)?).await?;
        run(&new, &format!("restore {}", words.replace("DESTINATION", &destination)))?;
        assert_eq!(wait_for_gate(&new).await?, [0, 1], "{words}");
    }
    Ok(())
}

/// The write comes through a follower's control socket, as the gate's own do, and leaves the seed
/// rows as they were.
#[tokio::test(flavor = "multi_thread")]
async fn a_clients_commit_is_replaced_only_on_request() -> Result<()> {
    let schema = tempfile::tempdir()?;
    let (_old, destination) = lose(&schema, "archive on").await?;
    let new = start_another_with(gated(3, &schema)?).await?;
    new.transfer(Some(2)).await?;
    run(&new, "sql main PRAGMA/**/user_version=7")?;
    create(&new, "crm", []).await?;

    let all = format!("restore --all {destination} --as-of latest --no-archives");
    says(&new, &all, 1, &["exists: use --replace", "nothing was changed"])?;
    says(&new, &format!("{all} --only-missing"), 1, &["crm: it exists here", "main: it exists"])?;
    assert_eq!(rows(&new, "main").await?, [0]);

    run(&new, &format!("{all} --replace"))?;
    assert_eq!(wait_for_gate(&new).await?, [0, 1]);
    Ok(())
}

/// The application runs `CREATE TABLE IF NOT EXISTS` when it reconnects.
#[tokio::test(flavor = "multi_thread")]
async fn no_later_restore_hides_a_database_that_was_left_behind() -> Result<()> {
    let schema = tempfile::tempdir()?;
    let (_old, destination) = lose(&schema, "archive on").await?;
    let new = start_another_with(gated(1, &schema)?).await?;
    create(&new, "crm", []).await?;

    let all = format!("restore --all {destination} --as-of latest");
    let said = says(&new, &format!("{all} --only-missing"), 1, &["restore it alone, with "])?;
    insert(&new, "main", [5]).await?;
    for _ in 0..2 {
        settle(&new).await?;
        says(&new, &format!("{all} --only-missing"), 1, &["crm: "])?;
        says(&new, &format!("{all} --replace"), 1, &["crm: the archived cluster was restored"])?;
    }

    let advice = said.split("alone, with ").nth(1).and_then(|it| it.split(';').next());
    run(&new, &format!("restore crm {destination} --as-of latest {}", advice.context("flags")?))?;
    settle(&new).await?;
    let rehearsal = Cluster::start(1).await?;
    run(&rehearsal, &format!("{all} --no-archives"))?;
    assert_eq!(rows(&rehearsal, "crm").await?, [2]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_new_clusters_own_backups_hide_no_database_that_was_left_behind() -> Result<()> {
    let schema = tempfile::tempdir()?;
    let (_old, destination) = lose(&schema, "backup").await?;
    let new = Cluster::start(1).await?;
    create(&new, "crm", []).await?;
    let all = format!("restore --all {destination} --only-missing");
    says(&new, &all, 1, &["crm: it exists here"])?;
    run(&new, &format!("backup --all {destination}"))?;

    let said = says(&new, &all, 1, &["crm: this cluster was restored without it"])?;
    let advice = said.split("alone, with ").nth(1).and_then(|it| it.split(',').next());
    run(&new, &format!("restore crm {destination} {}", advice.context("flags")?))?;
    assert_eq!(rows(&new, "crm").await?, [2]);
    run(&new, &all).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_keeps_a_commit_that_comes_during_the_restore() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client()?;
    client.create_database("shop").await?;
    let name = "shop?restore=00,".into();
    let target = ImportTarget { name, page_size: 4096, pages: 0, replace: false, check: false };
    let import = client.import(target).await?;

    create(&cluster, "shop", [1]).await?;
    let refusal = import.finish(None).await.expect_err("the commit is replaced").to_string();
    ensure!(refusal.contains("--replace"), "{refusal}");
    assert_eq!(rows(&cluster, "shop").await?, [1]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn nothing_proves_what_the_last_release_has_written() -> Result<()> {
    let schema = tempfile::tempdir()?;
    let (_old, destination) = lose(&schema, "archive on").await?;
    let options = Options { program: Some(last_release()?), ..gated(1, &schema)? };
    let mut new = start_another_with(options).await?;

    let all = format!("restore --all {destination} --as-of latest --no-archives");
    for _ in ["under the last release", "after the upgrade"] {
        says(&new, &all, 1, &["main exists: use --replace"])?;
        says(&new, &format!("{all} --only-missing"), 1, &["main: it exists here", "--replace"])?;
        new.upgrade();
        new.stop(1)?;
        new.restart(1)?;
        assert_eq!(wait_for_gate(&new).await?, [0]);
    }
    Ok(())
}
