//! The requests that archives and restores send to a bucket.

use std::time::Instant;

use super::super::backups::store::{DESTINATION, Store};
use super::*;

const TENANTS: usize = 30;

struct Tenants {
    store: Store,
    cluster: Cluster,
}

impl Tenants {
    /// Starts a cluster that archives its tenants to a bucket, with these further words.
    async fn start(words: &str) -> Result<Tenants> {
        let store = Store::start().await?;
        let options = Options { environment: store.environment(), ..Options::new(1) };
        let tenants = Tenants { cluster: Cluster::start_with(options).await?, store };
        for number in 0..TENANTS {
            create(&tenants.cluster, &format!("t_{number}"), []).await?;
        }
        printed(&tenants.quire(&format!("archive on --all {DESTINATION} {words}"))?)?;
        // The first look at each archive ends with the check of its keys.
        tenants.wait_for_each("has_current_keys", true.into()).await?;
        Ok(tenants)
    }

    fn quire(&self, words: &str) -> Result<Output> {
        let mut command = Command::new(program()?);
        command.args(words.split_whitespace()).args(["--server", &self.cluster.servers()]);
        Ok(command.envs(self.store.environment()).output()?)
    }

    async fn statuses(&self) -> Result<Vec<Value>> {
        let mut listed = http(&self.cluster).ok("GET /archives", "").await?;
        let mut all: Vec<Value> = serde_json::from_value(listed["archives"].take())?;
        all.retain(|it| it["database"] != "_quire");
        Ok(all)
    }

    async fn wait_for_each(&self, key: &str, value: Value) -> Result<()> {
        let holds =
            async || Ok(self.statuses().await?.iter().all(|it| it[key] == value).then_some(()));
        wait_for(key, holds).await
    }

    async fn write_each(&self) -> Result<()> {
        for number in 0..TENANTS {
            insert(&self.cluster, &format!("t_{number}"), [1]).await?;
        }
        Ok(())
    }

    /// Returns the number of databases whose directories were listed since the last call.
    fn take_listed(&self) -> usize {
        let listed = std::mem::take(&mut self.store.bucket().listed);
        BTreeSet::from_iter(listed.iter().filter(|it| it.contains('-'))).len()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_lists_no_directory_and_work_on_one_tenant_lists_no_other() -> Result<()> {
    let tenants = Tenants::start("").await?;
    tenants.take_listed();
    for version in [2, 3] {
        tenants.write_each().await?;
        tenants.wait_for_each("version", version.into()).await?;
    }
    assert_eq!(tenants.take_listed(), 0);

    for words in ["history t_5", "archive verify t_5", "restore t_5 --as-of 2 --replace --dry-run"]
    {
        for destination in ["", DESTINATION] {
            printed(&tenants.quire(&format!("{words} {destination}"))?)?;
            assert_eq!(tenants.take_listed(), 1, "{words} {destination}");
        }
    }
    let status = said(&tenants.quire("archive status")?);
    ensure!(status.contains("note: s3://b: ") && status.contains(" listings, "), "{status}");
    Ok(())
}

/// With an hour between two files, a tenant's second commit waits. The users, a rename, a drop and
/// a command that reads the archive do not.
#[tokio::test(flavor = "multi_thread")]
async fn only_commits_wait_for_the_interval() -> Result<()> {
    let tenants = Tenants::start("--every 1h").await?;
    tenants.write_each().await?;
    tenants.wait_for_each("version", 2.into()).await?;
    tenants.write_each().await?;

    for (words, end) in [
        ("user add ann --role read", "__quire.log.zst"),
        ("database rename t_0 t_renamed", "_t_renamed.log.zst"),
        ("database drop t_1", "_t_1.last.zst"),
    ] {
        let before = tenants.store.keys();
        printed(&tenants.quire(words)?)?;
        let is_new = |key: &String| key.ends_with(end) && !before.contains(key);
        wait_for(end, async || Ok(tenants.store.keys().iter().any(is_new).then_some(()))).await?;
    }

    let waiting = async || {
        anyhow::Ok(tenants.statuses().await?.iter().filter(|it| it["version"] == 2).count())
    };
    // A commit that meets the start of an idle round is written by that round.
    ensure!(waiting().await? > TENANTS / 2);
    printed(&tenants.quire("archive status --strict")?)?;
    printed(&tenants.quire("restore t_2 --as-of latest --into copy")?)?;
    assert_eq!(rows(&tenants.cluster, "copy").await?, [1, 1]);

    printed(&tenants.quire(&format!("archive on --all {DESTINATION} --every 1s"))?)?;
    wait_for("the commits", async || Ok((waiting().await? == 0).then_some(()))).await
}

/// The bucket takes no file. Its archives then try again one after the other, and not each by
/// itself. When one succeeds, all go on.
#[tokio::test(flavor = "multi_thread")]
async fn the_archives_of_a_failing_bucket_back_off_together() -> Result<()> {
    let tenants = Tenants::start("").await?;
    tenants.store.bucket().is_full = true;
    tenants.write_each().await?;
    let all_fail = async || {
        Ok(tenants.statuses().await?.iter().all(|it| it["error"].is_string()).then_some(()))
    };
    wait_for("the failures", all_fail).await?;

    let began = Instant::now();
    tenants.take_listed();
    let mut retried = 0;
    wait_for("three attempts", async || {
        retried += tenants.take_listed();
        Ok((retried >= 3).then_some(()))
    })
    .await?;
    ensure!(retried as u64 <= 2 * (began.elapsed().as_secs() + 2), "{retried}");

    tenants.store.bucket().is_full = false;
    tenants.wait_for_each("version", 2.into()).await?;

    tenants.store.bucket().is_expired = true;
    tenants.write_each().await?;
    let names_cause =
        async || Ok(said(&tenants.quire("archive status")?).contains("ExpiredToken").then_some(()));
    wait_for("the cause", names_cause).await
}
