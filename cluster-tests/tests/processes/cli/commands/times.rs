//! Times in `--as-of`, on a real archive.

use std::process::{Command, Output};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Result;
use cluster_tests::commands::{printed, run};
use cluster_tests::tier::size;
use cluster_tests::{Cluster, program};

use super::absent::says;

async fn start() -> Result<Cluster> {
    let cluster = Cluster::start(1).await?;
    run(&cluster, &["sql", "shop", "CREATE TABLE t(a)"])?;
    run(&cluster, &["archive", "on", "shop", &cluster.scratch("archive")])?;
    Ok(cluster)
}

/// Counts the rows of that time, with `TZ` set to `zone`.
fn count(cluster: &Cluster, zone: &str, as_of: &str) -> Result<Output> {
    let mut command = Command::new(program()?);
    command.env("TZ", zone).args(["sql", "--server", &cluster.servers(), "--mode", "csv"]);
    Ok(command.args(["--as-of", as_of, "shop", "SELECT count(*) FROM t"]).output()?)
}

/// An operator notes the time, and then makes a risky change. A restore to the noted time must
/// never include that change.
#[tokio::test(flavor = "multi_thread")]
async fn a_time_includes_no_write_that_began_after_it() -> Result<()> {
    let cluster = start().await?;
    let client = cluster.client()?;
    let shop = client.database("shop");

    // For each row: the time before its write, and the time of its acknowledgement.
    let mut writes = Vec::new();
    for row in 0..size(30, 60, 200) {
        if row % 10 == 0 {
            // Both an idle and a busy leader must hold the rule.
            tokio::time::sleep(Duration::from_millis(30)).await;
        }
        let noted = SystemTime::now().duration_since(UNIX_EPOCH)?;
        shop.execute("INSERT INTO t VALUES(1)", ()).await?;
        writes.push((noted, SystemTime::now().duration_since(UNIX_EPOCH)?));
    }

    for (earlier, (noted, _)) in writes.iter().enumerate() {
        let as_of = format!("@{}.{:09}", noted.as_secs(), noted.subsec_nanos());
        let rows = printed(&count(&cluster, "UTC", &as_of)?)?;
        let rows: usize = rows.lines().last().unwrap_or_default().trim().parse()?;

        let margin = Duration::from_millis(12);
        let certain = writes.iter().filter(|(_, done)| *done + margin <= *noted).count();
        assert!((certain..=earlier).contains(&rows), "{rows} rows, not {certain} to {earlier}");
    }
    Ok(())
}

/// `TZ=CEST` is no zone. If it counted as UTC, the restore would be two hours off.
#[tokio::test(flavor = "multi_thread")]
async fn the_command_says_how_it_read_a_time() -> Result<()> {
    let cluster = start().await?;
    let time = "2020-07-01 14:05";

    let reading = "is read as 2020-07-01 14:05:00 +02:00 here, which is 2020-07-01T12:05:00.000Z";
    says(&count(&cluster, "Europe/Berlin", time)?, 1, reading)?;
    says(&count(&cluster, "CEST", time)?, 2, "TZ=CEST is no known time zone")?;
    says(&count(&cluster, "UTC+2", time)?, 2, "TZ=UTC+2 is ambiguous")?;
    says(&count(&cluster, "UTC", "5M ago")?, 2, "write min or months")?;
    says(&count(&cluster, "UTC", "1593605100")?, 1, "write @1593605100")?;
    says(&count(&cluster, "CEST", "latest")?, 0, "shop at version 1")
}
