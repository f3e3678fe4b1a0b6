//! An operator upgrades three members of the last release, one at a time, while programs write
//! through each protocol. The release has begun an archive, made a backup and filled replicas.
//!
//! Members of both builds lead while the cluster is mixed. Afterwards each acknowledged row is
//! stored once on each member, the backup and the archive restore whole, and the replicas go on.

mod ledger;
mod writers;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use cluster_tests::tools::last_release;
use cluster_tests::{Cluster, Options, program, wait_for};
use quire_client::Replica;
use quire_store::pages::page_hash;

use super::replicas::sync_and_query;
use super::stdout;
use crate::protocols::Http;
use ledger::{Ledger, Outcome};
use writers::{TABLE, Writers, insert};

const ROWS: &str = "SELECT n FROM t";

/// A version of the database, with the rows that were acknowledged before it was read.
struct Moment {
    version: u64,
    digest: u128,
    rows: BTreeSet<usize>,
}

struct Upgrade {
    cluster: Cluster,
    /// The program of the last release.
    release: PathBuf,
    upgraded: BTreeSet<usize>,
    ledger: Arc<Ledger>,
    replica: Replica,
    moments: Vec<Moment>,
}

fn rows_of(db: &rusqlite::Connection) -> rusqlite::Result<Vec<usize>> {
    db.prepare(ROWS)?.query_map([], |row| Ok(row.get::<_, u32>(0)? as usize))?.collect()
}

fn numbers(rows: serde_json::Value) -> Result<Vec<usize>> {
    Ok(serde_json::from_value::<Vec<[usize; 1]>>(rows)?.into_flattened())
}

impl Upgrade {
    /// Starts a cluster of the last release, with an archive.
    async fn start() -> Result<Upgrade> {
        let release = last_release()?;
        let options = Options { program: Some(release.clone()), listed: true, ..Options::new(3) };
        let mut cluster = Cluster::start_with(options).await?;
        // From now on, each node that restarts has today's program.
        cluster.upgrade();

        let shop = cluster.client()?.database("shop");
        shop.execute(TABLE, ()).await?;
        let replica = Replica::open(shop, cluster.scratch("quire.db")).await?;
        let upgrade = Upgrade {
            cluster,
            release,
            upgraded: BTreeSet::new(),
            ledger: Arc::default(),
            replica,
            moments: Vec::new(),
        };
        let archive = upgrade.cluster.scratch("archive");
        upgrade.run(&upgrade.release, &["archive", "on", "shop", &archive])?;
        Ok(upgrade)
    }

    fn run(&self, program: &Path, words: &[&str]) -> Result<String> {
        stdout(Command::new(program).args(words).env("QUIRE_SERVER", self.cluster.servers()))
    }

    /// Starts a stopped member with today's program, and waits as the manual says.
    async fn replace(&mut self, id: usize) -> Result<()> {
        self.cluster.restart(id)?;
        self.upgraded.insert(id);
        let is_healthy = async || {
            let health = self.cluster.quire_at(id, &["health"])?;
            Ok(health.status.success().then_some(()))
        };
        wait_for("the upgraded member to be healthy", is_healthy).await?;
        self.cluster.wait_for_roles("VVV").await
    }

    /// Lets `leader` serve all writers, the commands of both builds, and the replicas.
    async fn serve(&mut self, leader: usize, writers: &Writers) -> Result<()> {
        println!("node {leader} leads, upgraded {:?}: {}", self.upgraded, self.ledger.summary());
        self.check_builds().await?;
        // On a busy machine another member may win an election, and then the rows prove less.
        let has_served = async || {
            self.cluster.transfer(Some(leader)).await?;
            writers.wait_for_rows().await?;
            Ok(self.cluster.leader().await.filter(|now| *now == leader))
        };
        wait_for("the chosen leader to serve", has_served).await?;

        for program in [self.release.as_path(), program()?] {
            let row = self.ledger.begin(&program.display().to_string());
            self.run(program, &["sql", "shop", &insert(row)])?;
            self.ledger.settle(row, Outcome::Acknowledged);
        }
        self.check_replicas().await?;
        self.record_moment().await
    }

    /// Without this check, the test would also pass with a single build.
    async fn check_builds(&self) -> Result<()> {
        for id in self.cluster.all() {
            let version = Http::plain(self.cluster.address(id)).ok("GET /version", "").await?;
            let is_todays = version["quire"] == env!("CARGO_PKG_VERSION");
            ensure!(is_todays == self.upgraded.contains(&id), "node {id} runs {version}");
        }
        Ok(())
    }

    async fn check_replicas(&self) -> Result<()> {
        let required = self.ledger.acknowledged();
        self.replica.sync().await?;
        self.ledger.check(&self.replica.read(rows_of)?, &required).context("our replica")?;

        // These two ask a member of the release for as long as there is one.
        let member = self.cluster.address(3);
        for kind in ["libsql", "turso"] {
            let file = self.cluster.scratch(&format!("{kind}.db"));
            let rows = sync_and_query(kind, file.as_ref(), member, "shop", "none", ROWS)?;
            self.ledger.check(&numbers(rows)?, &required).context(kind)?;
        }
        Ok(())
    }

    async fn record_moment(&mut self) -> Result<()> {
        let rows = self.ledger.acknowledged();
        let digest = self.cluster.client()?.digest("shop", false).await?;
        self.moments.push(Moment { version: digest.version, digest: digest.value(), rows });
        Ok(())
    }

    async fn check_members(&self) -> Result<()> {
        // This waits until all members have one version, and fails if their pages differ.
        self.run(program()?, &["digest", "shop", "--deep"])?;
        let required = self.ledger.acknowledged();
        for id in self.cluster.all() {
            let mut http = Http::plain(self.cluster.address(id));
            let rows = numbers(http.rows("shop@local", ROWS).await?)?;
            self.ledger.check(&rows, &required).with_context(|| format!("node {id}"))?;
            assert_eq!(http.rows("shop@local", "PRAGMA integrity_check").await?[0][0], "ok");
        }
        Ok(())
    }

    /// The archive must be one line without a gap, and give back the version of each moment.
    async fn check_archive(&self) -> Result<()> {
        let mut http = Http::plain(self.cluster.address(1));
        http.ok("POST /db/shop/archive", "").await?;
        let summary = http.ok("GET /db/shop/archive", "").await?;
        ensure!(summary["spans"].as_array().is_some_and(|spans| spans.len() == 1), "{summary}");
        self.run(program()?, &["archive", "verify", "shop"])?;

        for (number, Moment { version, digest, rows }) in self.moments.iter().enumerate() {
            let file = self.cluster.scratch(&format!("moment-{number}.db"));
            let version = version.to_string();
            self.run(program()?, &["restore", "shop", "--as-of", &version, "--file", &file])?;

            let pages = std::fs::read(&file)?;
            let hashes = pages.chunks(4096).zip(1..).map(|(page, number)| page_hash(number, page));
            assert_eq!(hashes.fold(0, |all, hash| all ^ hash), *digest, "version {version}");
            let restored = rows_of(&rusqlite::Connection::open(&file)?)?;
            self.ledger.check(&restored, rows).with_context(|| format!("version {version}"))?;
        }
        Ok(())
    }

    async fn check_backup(&self, file: &str, required: &BTreeSet<usize>) -> Result<()> {
        self.run(program()?, &["backup", "verify", file])?;
        self.run(program()?, &["restore", "copy", file])?;
        let rows = Http::plain(self.cluster.address(1)).rows("copy", ROWS).await?;
        self.ledger.check(&numbers(rows)?, required).context("the backup")
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn a_cluster_of_the_last_release_is_upgraded_under_writes() -> Result<()> {
    let mut upgrade = Upgrade::start().await?;
    let writers = Writers::start(&upgrade.cluster, &upgrade.ledger)?;
    upgrade.serve(3, &writers).await?;
    let backup = upgrade.cluster.scratch("shop.db.zst");
    let in_backup = upgrade.ledger.acknowledged();
    upgrade.run(&upgrade.release, &["backup", "shop", &backup])?;

    // A follower is stopped and replaced. It then follows an old leader, and leads old followers.
    assert_eq!(upgrade.cluster.stop(1)?, Some(0));
    upgrade.replace(1).await?;
    for leader in [3, 1, 2] {
        upgrade.serve(leader, &writers).await?;
    }

    // An old leader is killed, so today's program recovers a log that ends in the middle of work.
    upgrade.cluster.kill(2)?;
    upgrade.replace(2).await?;
    for leader in [2, 3] {
        upgrade.serve(leader, &writers).await?;
    }

    // The last old member is stopped while it leads.
    assert_eq!(upgrade.cluster.stop(3)?, Some(0));
    upgrade.replace(3).await?;
    upgrade.serve(3, &writers).await?;

    writers.stop().await;
    upgrade.record_moment().await?;
    upgrade.check_members().await?;
    upgrade.check_replicas().await?;
    upgrade.check_archive().await?;
    upgrade.check_backup(&backup, &in_backup).await?;
    println!("{}", upgrade.ledger.summary());
    Ok(())
}
