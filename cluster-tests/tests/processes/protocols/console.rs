//! The console in headless Chromium. The programs are in `clients/javascript/console`.

use std::fs;

use anyhow::{Context, Result, ensure};
use cluster_tests::{Cluster, Options, PATIENCE, program};
use tokio::process::Command;
use tokio::time::timeout;

use super::{Http, Secure, control, follower, quire};
use crate::cli::real_input;

fn browser(script: &str, url: &str) -> Command {
    let mut command = Command::new("node");
    command.args([script, url]);
    command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/javascript/console"));
    command
}

async fn succeed(command: &mut Command) -> Result<()> {
    ensure!(timeout(5 * PATIENCE, command.kill_on_drop(true).status()).await??.success());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(any(lacks = "chromium", lacks = "javascript"), ignore = "needs chromium and javascript")]
async fn each_page_works_and_another_origin_can_do_nothing() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let (leader, asked) = (cluster.wait_for_leader().await?, follower(&cluster).await?);
    let (dir, backups) = (cluster.dir(leader), cluster.scratch("backups"));
    control(dir, "database create shop")?;
    control(dir, &format!("backup schedule add shop {backups} --every 1h --keep 2"))?;
    let third = cluster.running().into_iter().find(|id| ![leader, asked].contains(id));
    let pid = third.and_then(|id| cluster.pid(id)).context("a third node")?;
    let url = format!("http://{}", cluster.address(asked));
    succeed(browser("pages.mjs", &url).arg(pid.to_string())).await
}

/// A user imports the cluster's CA, corrects an invoice, and undoes a wrong DELETE.
/// `QUIRE_TEST_CHINOOK` can name the file of the Chinook database, which replaces the generated one.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(
    any(lacks = "certutil", lacks = "chromium", lacks = "javascript", lacks = "sqlite3"),
    ignore = "needs certutil, chromium, javascript and sqlite3"
)]
async fn a_browser_that_checks_certificates_does_a_days_work() -> Result<()> {
    let secure = Secure::start(Options::new(3)).await?;
    let dir = secure.cluster.dir(secure.cluster.wait_for_leader().await?);
    fs::write(secure.file("shop.sql"), real_input::script()?)?;
    let shop = std::env::var("QUIRE_TEST_CHINOOK").unwrap_or_else(|_| secure.file("shop.sql"));
    control(dir, &format!("import shop {shop}"))?;
    control(dir, &format!("archive on shop {}", secure.file("archive")))?;

    let ca = secure.file("browser.pem");
    fs::write(&ca, quire(&format!("cert ca --browser --secret-file {}", secure.file("secret")))?)?;
    fs::create_dir_all(secure.file(".pki/nssdb"))?;
    let store = format!("sql:{}", secure.file(".pki/nssdb"));
    succeed(Command::new("certutil").args(["-d", &store, "-N", "--empty-password"])).await?;
    let import = ["-d", &store, "-A", "-t", "C,,", "-n", "quire", "-i", &ca];
    succeed(Command::new("certutil").args(import)).await?;

    fs::write(secure.file("token"), secure.admin.trim())?;
    let address = secure.cluster.address(follower(&secure.cluster).await?);
    let mut work = browser("work.mjs", &format!("https://{address}"));
    work.env("HOME", secure.files.path()).env("NODE_EXTRA_CA_CERTS", secure.file("ca.pem"));
    work.env("QUIRE_BIN", program()?).env("QUIRE_SERVER", address);
    work.env("QUIRE_CA_FILE", secure.file("ca.pem")).env("QUIRE_TOKEN_FILE", secure.file("token"));
    succeed(&mut work).await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(any(lacks = "chromium", lacks = "javascript"), ignore = "needs chromium and javascript")]
async fn an_edit_or_an_undo_changes_only_what_it_has_shown() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    control(cluster.dir(1), "database create shop")?;
    control(cluster.dir(1), &format!("archive on shop {}", cluster.scratch("archive")))?;
    succeed(&mut browser("edits.mjs", &format!("http://{}", cluster.address(1)))).await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(any(lacks = "chromium", lacks = "javascript"), ignore = "needs chromium and javascript")]
async fn rows_are_found_and_a_mistake_is_undone_in_a_database_in_use() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    control(cluster.dir(1), "database create shop")?;
    control(cluster.dir(1), &format!("archive on shop {}", cluster.scratch("archive")))?;
    succeed(&mut browser("daily.mjs", &format!("http://{}", cluster.address(1)))).await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(any(lacks = "chromium", lacks = "javascript"), ignore = "needs chromium and javascript")]
async fn a_user_sees_the_change_the_name_and_the_row_that_they_look_for() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    control(cluster.dir(1), "database create shop")?;
    control(cluster.dir(1), &format!("archive on shop {}", cluster.scratch("archive")))?;
    succeed(&mut browser("finding.mjs", &format!("http://{}", cluster.address(1)))).await
}

fn bytes_read_by_this_thread() -> Result<u64> {
    let counters = fs::read_to_string("/proc/thread-self/io")?;
    Ok(counters.lines().find_map(|line| line.strip_prefix("rchar: ")).context("rchar")?.parse()?)
}

/// A user opens a table of a million rows. The console's statements then run again on a plain file,
/// where the system counts the bytes that they read.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn pages_skip_no_row_and_read_little_of_a_million() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let file = cluster.scratch("shop.db");
    rusqlite::Connection::open(&file)?.execute_batch(
        "CREATE TABLE million(id INTEGER PRIMARY KEY, half);
         WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1000000)
         INSERT INTO million SELECT i, i % 2 FROM n;
         CREATE INDEX by_half ON million(half)",
    )?;
    control(cluster.dir(1), &format!("import shop {file} --no-check"))?;

    let sent = cluster.scratch("sent.json");
    succeed(browser("paging.mjs", &format!("http://{}", cluster.address(1))).arg(&sent)).await?;
    let statements: Vec<String> = serde_json::from_slice(&fs::read(sent)?)?;
    ensure!(statements.iter().filter(|sql| sql.contains("million")).count() > 10);

    let connection = rusqlite::Connection::open(&file)?;
    let before = bytes_read_by_this_thread()?;
    for sql in statements {
        connection.prepare(&sql)?.query_map([], |_| Ok(()))?.collect::<Result<(), _>>()?;
    }
    let bytes = bytes_read_by_this_thread()? - before;
    ensure!((4096..fs::metadata(file)?.len() / 50).contains(&bytes), "{bytes} bytes");
    Ok(())
}

/// The console's menu has the databases of this route.
#[tokio::test(flavor = "multi_thread")]
async fn each_member_names_a_new_database_to_its_caller_at_once() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let mut leader = Http::plain(cluster.address(cluster.wait_for_leader().await?));
    for (number, id) in cluster.running().repeat(4).into_iter().enumerate() {
        let name = format!("shop{number}");
        leader.ok(&format!("PUT /db/{name}"), "").await?;
        let caller = Http::plain(cluster.address(id)).send("GET /caller", "").await?.json();
        ensure!(caller["roles"][&name].is_string(), "node {id} lacks {name}: {caller}");
    }
    Ok(())
}
