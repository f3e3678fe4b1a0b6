//! A team lives an ordinary year with the commands of the manual. None needs a further flag, each is
//! brief, and the rows are always those of the ledger.

use std::collections::BTreeMap;

use cluster_tests::tier::size;

use super::gates::{gated, start_another_with, wait_for_gate};
use super::*;

const LINES_MAX: usize = 20;

type Ledger = BTreeMap<String, Vec<i64>>;

struct Team {
    cluster: Cluster,
    schema: TempDir,
    destination: String,
    migrations: String,
    ledger: Ledger,
    next_row: i64,
}

/// Runs a command that must succeed without a warning. Besides a line for each database, which only
/// scripts get, it must be brief.
fn briefly(cluster: &Cluster, words: &str) -> Result<String> {
    let said = says(cluster, words, 0, &[])?;
    let results = [": restored ", ": would ", "can restore "];
    let lines = said.lines().filter(|line| !results.iter().any(|it| line.contains(it))).count();
    ensure!(lines <= LINES_MAX && !said.contains("warning:"), "{words}: {said}");
    Ok(said)
}

async fn read_all(cluster: &Cluster) -> Result<Ledger> {
    wait_for_gate(cluster).await?;
    let mut found = Ledger::new();
    for name in databases(cluster).await? {
        found.insert(name.clone(), rows(cluster, &name).await?);
    }
    Ok(found)
}

impl Team {
    fn run(&self, words: &str) -> Result<String> {
        briefly(&self.cluster, words)
    }

    /// Starts an empty cluster. A client finds it before the operator has restored anything.
    async fn start_new(&self) -> Result<Cluster> {
        let cluster = start_another_with(gated(1, &self.schema)?).await?;
        ensure!(rows(&cluster, "t_template").await.is_err());
        Ok(cluster)
    }

    async fn write(&mut self, name: &str) -> Result<()> {
        self.next_row += 1;
        insert(&self.cluster, name, [self.next_row]).await?;
        self.ledger.entry(name.to_owned()).or_default().push(self.next_row);
        Ok(())
    }

    async fn write_all(&mut self) -> Result<()> {
        for name in Vec::from_iter(self.ledger.keys().cloned()) {
            self.write(&name).await?;
        }
        Ok(())
    }

    fn copy(&mut self, from: &str, to: &str) -> Result<()> {
        self.run(&format!("database copy {from} {to}"))?;
        self.ledger.insert(to.to_owned(), self.ledger[from].clone());
        Ok(())
    }

    fn drop(&mut self, name: &str) -> Result<()> {
        run(&self.cluster, &format!("database drop {name}"))?;
        self.ledger.remove(name);
        Ok(())
    }

    fn migrate(&self, number: usize) -> Result<()> {
        let folder = &self.migrations;
        fs::write(format!("{folder}/{number}_more.sql"), format!("CREATE TABLE more{number}(n);"))?;
        run(&self.cluster, &format!("migrate t_* {folder}")).map(drop)
    }

    /// Each quarter uses the same scratch names, and other tenants.
    async fn live_a_quarter(&mut self, quarter: usize) -> Result<()> {
        let [renamed, dropped, set_back, revived] =
            [0, 1, 2, 3].map(|it| format!("t_{}", 4 * quarter + it));
        self.migrate(quarter + 1)?;
        self.write_all().await?;
        for which in ["main", "t_*"] {
            run(&self.cluster, &format!("backup {which} {} --keep 2", self.destination))?;
        }

        for _ in 0..2 {
            if self.ledger.contains_key("trial") {
                self.drop("trial")?;
            }
            self.copy(&set_back, "trial")?;
            self.write("trial").await?;
        }

        let new_name = format!("{renamed}_renamed");
        self.run(&format!("database rename {renamed} {new_name}"))?;
        let rows = self.ledger.remove(&renamed).context("a tenant")?;
        self.ledger.insert(new_name, rows);

        self.drop(&dropped)?;
        self.copy("t_template", &dropped)?;

        let time = moment().await;
        for _ in 0..2 {
            insert(&self.cluster, &set_back, [-1]).await?;
            self.run(&format!("restore {set_back} --as-of {time} --replace"))?;
        }

        run(&self.cluster, &format!("database drop {revived}"))?;
        self.run(&format!("restore {revived} --as-of latest --with-tokens"))?;
        self.write_all().await?;
        self.rehearse().await
    }

    async fn rehearse(&self) -> Result<()> {
        self.run("archive verify --all")?;
        settle(&self.cluster).await?;
        let trial = self.start_new().await?;
        briefly(
            &trial,
            &format!("restore --all {} --as-of latest --no-archives", self.destination),
        )?;
        assert_eq!(read_all(&trial).await?, self.ledger);
        Ok(())
    }

    /// Returns the lost cluster, whose directory may have the destination and the migrations.
    async fn lose_cluster(&mut self) -> Result<Cluster> {
        self.cluster.kill(1)?;
        let new = self.start_new().await?;
        let lost = std::mem::replace(&mut self.cluster, new);
        let all = format!("restore --all {} --as-of latest", self.destination);
        self.run(&format!("{all} --dry-run"))?;
        self.run(&all)?;
        assert_eq!(read_all(&self.cluster).await?, self.ledger);
        ensure!(self.run("reads show t_template")?.contains("lease"));
        Ok(lost)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_command_of_an_ordinary_year_works_as_written() -> Result<()> {
    let schema = tempfile::tempdir()?;
    let cluster = Cluster::start_with(gated(1, &schema)?).await?;
    let ledger = Ledger::from([("main".to_owned(), wait_for_gate(&cluster).await?)]);
    let destination = cluster.scratch("place");
    let folder = cluster.scratch("migrations");
    let migrations = folder.clone();
    let mut team =
        Team { cluster, schema, destination: destination.clone(), migrations, ledger, next_row: 0 };
    team.run("cluster name production")?;
    team.run(&format!("archive on --all {destination} --except cache"))?;
    team.run("user add app --role t_*=write")?;
    create(&team.cluster, "cache", [1]).await?;

    fs::create_dir(&folder)?;
    fs::write(format!("{folder}/0_first.sql"), format!("{TABLE};"))?;
    team.run("database create t_template")?;
    team.run(&format!("migrate t_template {folder}"))?;
    team.ledger.insert("t_template".to_owned(), Vec::new());
    for number in 0..size(12, 200, 200) {
        team.copy("t_template", &format!("t_{number}"))?;
        team.run(&format!("user token app --database t_{number}"))?;
    }
    run(&team.cluster, "reads lease t_*")?;

    let mut lost = Vec::new();
    let mut past = Vec::new();
    for quarter in 0..3 {
        team.live_a_quarter(quarter).await?;
        past.push((moment().await, team.ledger["t_2"].clone()));
        team.write("t_2").await?;
        settle(&team.cluster).await?;
        if quarter < 2 {
            lost.push(team.lose_cluster().await?);
        }
    }

    for (time, expected) in past {
        team.run(&format!("restore t_2 --as-of {time} --into then"))?;
        assert_eq!(rows(&team.cluster, "then").await?, expected, "{time}");
        team.drop("then")?;
    }
    let tokens = run(&team.cluster, "user list --tokens --mode csv")?;
    assert_eq!(tokens.lines().count() - 1, size(12, 200, 200) - 3, "all but the dropped tenants'");
    team.run("user list").map(drop)
}
