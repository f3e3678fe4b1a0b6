//! `quire import-dqlite` and `quire export-dqlite` refuse data, and the user does what they advise.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::copy_dir;
use cluster_tests::raw::Raw;
use quire_client::Client;

use super::host::{Host, Library, kill, start};
use super::moving::replace_all;

/// Runs a command of `quire` in `dir`, as a shell would. Returns if it succeeded, and all it said.
fn quire(dir: &Path, words: &str) -> Result<(bool, String)> {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("\"$0\" {words} 2>&1")]).arg(cluster_tests::program()?);
    let output = shell.current_dir(dir).output()?;
    Ok((output.status.success(), String::from_utf8(output.stdout)?))
}

fn succeeds(dir: &Path, words: &str) -> Result<String> {
    let (has_succeeded, said) = quire(dir, words)?;
    ensure!(has_succeeded, "{words}: {said}");
    Ok(said)
}

fn advises(dir: &Path, words: &str, advice: &str) -> Result<String> {
    let (has_succeeded, said) = quire(dir, words)?;
    ensure!(!has_succeeded && said.contains(advice), "{words}: {said}");
    Ok(said)
}

/// Runs a single member in `dir/0`, with a script for each database, and kills it.
async fn stored(dir: &Path, library: Library, scripts: &[(&str, &str)]) -> Result<Vec<Host>> {
    let mut hosts = Host::all(1, dir, &[])?;
    hosts[0].set("QUIRE_TIMEOUTS__BOOTSTRAP", "0s");
    start(&mut hosts, library).await?;
    for (name, script) in scripts {
        hosts[0].ask(&format!("open {name}")).await?;
        for statement in script.split(';').filter(|it| !it.is_empty()) {
            hosts[0].ask(&format!("exec {statement}")).await?;
        }
    }
    kill(&mut hosts).await.map(|()| hosts)
}

async fn start_on(hosts: &mut [Host], new: &Path, library: Library) -> Result<()> {
    replace_all(hosts, new, if library == Library::Quire { "dqlite" } else { "quire" })?;
    start(hosts, library).await
}

#[tokio::test]
#[ignore = "long"]
async fn each_database_that_is_refused_has_an_option() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let dir = dir.path();
    let broken = "CREATE TABLE t(v CHECK (v > 0));PRAGMA ignore_check_constraints = 1;\
                  INSERT INTO t VALUES (-1)";
    let scripts = [
        ("tmp/x", ""),
        ("my app", "CREATE TABLE t AS SELECT 7 AS v"),
        ("broken", broken),
        ("reserved", "CREATE TABLE _quire_x(v)"),
        ("shop", "CREATE TABLE t(v)"),
    ];
    let mut hosts = stored(dir, Library::Debian, &scripts).await?;

    let import = "import-dqlite 0 --to new";
    advises(dir, import, "--rename='my app=NEW' or --leave-out='my app'")?;
    advises(dir, &format!("{import} --rename='my app=shop'"), "two databases would be called")?;
    advises(dir, &format!("{import} --rename='my app=a b'"), "letters, digits")?;
    advises(dir, &format!("{import} --leave-out=myapp"), "\"my app\"")?;
    let import = format!("{import} --rename='my app=app'");
    advises(dir, &import, "add --no-check to take it as it is, or --leave-out=broken")?;
    let import = format!("{import} --no-check");
    let said = advises(dir, &import, "add --leave-out=reserved")?;
    ensure!(!said.contains("--no-check"), "{said}");
    succeeds(dir, &format!("{import} --leave-out=reserved"))?;

    start_on(&mut hosts, &dir.join("new"), Library::Quire).await?;
    let client = Client::new([hosts[0].address.clone()], Default::default())?;
    let mut names = client.databases().await?;
    names.sort();
    ensure!(names == ["app", "broken", "shop"], "{names:?}");
    for (name, value) in [("app", 7), ("broken", -1)] {
        ensure!(
            Raw::open(&hosts[0].address, name).await?.integer("SELECT v FROM t").await? == value
        );
    }
    Ok(())
}

/// The two versions of SQLite write 0.1 + 0.2 as different texts. A healthy index on that text must
/// not be refused on the way in, or make a DELETE fail after the way out.
#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn indexes_on_expressions_work_after_both_moves() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let dir = dir.path();
    let script = "CREATE TABLE t(a, g AS (a || ''));CREATE INDEX \"of cast\" ON t(CAST(a AS TEXT));\
                  CREATE INDEX nocase ON t(g);CREATE INDEX part ON t(a) WHERE a || '' = '0.3';\
                  CREATE INDEX plain ON t(a);INSERT INTO t VALUES (0.1 + 0.2), (0.1 + 0.7)";
    let mut hosts = stored(dir, Library::Debian, &[("shop", script)]).await?;

    succeeds(dir, "import-dqlite 0 --to in")?;
    start_on(&mut hosts, &dir.join("in"), Library::Quire).await?;
    ensure!(hosts[0].ask("query PRAGMA integrity_check").await? == "ok");
    hosts[0].ask("exec DELETE FROM t WHERE a > 0.5").await?;
    hosts[0].ask("exec CREATE VIEW ids AS SELECT uuidv7(), sqrt(2), 'a' REGEXP 'b'").await?;
    kill(&mut hosts).await?;

    let said = succeeds(dir, "export-dqlite 0 --to out")?;
    ensure!(said.contains("calls regexp, uuidv7, which dqlite lacks"), "{said}");
    let advice = said.lines().find_map(|line| line.split_once("run this on dqlite: "));
    let statements = advice.with_context(|| said.clone())?.1;
    ensure!(!statements.contains("plain"), "{statements}");
    start_on(&mut hosts, &dir.join("out"), Library::Debian).await?;
    hosts[0].ask(&format!("exec {statements}")).await?;
    ensure!(hosts[0].ask("query PRAGMA integrity_check").await? == "ok");
    hosts[0].ask("exec DELETE FROM t WHERE a > 0").await.map(drop)
}

#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn a_damaged_database_or_another_page_size_does_not_bar_the_way_back() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let dir = dir.path();
    let mut hosts = stored(dir, Library::Quire, &[("hurt", "CREATE TABLE t(v)")]).await?;
    let file = rusqlite::Connection::open(dir.join("small.db"))?;
    file.execute_batch(
        "PRAGMA page_size = 512; CREATE TABLE t(v); INSERT INTO t(rowid) VALUES (9)",
    )?;
    start(&mut hosts, Library::Quire).await?;
    succeeds(dir, &format!("import small small.db --server {}", hosts[0].address))?;
    Client::new([hosts[0].address.clone()], Default::default())?.checkpoint("hurt").await?;
    kill(&mut hosts).await?;
    let hurt = hosts[0].dir.join("quire/databases/hurt.db");
    let mut bytes = fs::read(&hurt)?;
    bytes[5000] ^= 1;
    fs::write(&hurt, bytes)?;

    advises(dir, "export-dqlite 0 --to out", "`quire salvage 0/quire`, and add --leave-out=hurt")?;
    succeeds(dir, "export-dqlite 0 --to out --leave-out=hurt")?;
    start_on(&mut hosts, &dir.join("out"), Library::Debian).await?;
    hosts[0].ask("open small").await?;
    ensure!(hosts[0].ask("query SELECT rowid FROM t").await? == "9");
    Ok(())
}

/// Before a recovery, an operator looks for the newest member. LXD's own commands cannot tell.
#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn the_newest_directory_is_found_and_a_wrong_one_is_named() -> Result<()> {
    let root = tempfile::tempdir()?;
    let dir = root.path();
    for name in ["ours", "other", "theirs", "nothing"] {
        fs::create_dir(dir.join(name))?;
    }
    stored(&dir.join("other"), Library::Quire, &[]).await?;
    for (name, library) in [("ours", Library::Quire), ("theirs", Library::Debian)] {
        let mut hosts = stored(&dir.join(name), library, &[("shop", "CREATE TABLE t(v)")]).await?;
        copy_dir(&hosts[0].dir, &dir.join(name).join("stale"))?;
        start(&mut hosts, library).await?;
        hosts[0].ask("exec INSERT INTO t VALUES (1)").await?;
        kill(&mut hosts).await?;

        let said = succeeds(dir, &format!("compare-dqlite {name}/stale nothing {name}/0"))?;
        let newest: Vec<&str> = said.lines().filter(|line| line.ends_with("the newest")).collect();
        ensure!(newest.len() == 1 && newest[0].starts_with(&format!("{name}/0: ")), "{said}");
        ensure!(said.contains("nothing: no data"), "{said}");
    }

    advises(dir, "export-dqlite ours/0 other/0 --to new", "name only the directories of the one")?;
    advises(dir, "export-dqlite theirs/0 --to new", "that Quire's library has used")?;
    advises(dir, "import-dqlite ours/0 --to new", "that dqlite has used")?;
    advises(dir, "import-dqlite theirs --to new", "It has the file metadata1")?;
    advises(dir, "export-dqlite ours/0/quire --to new", "It has the file metadata1")?;
    advises(dir, "import-dqlite theirs/0 --to no/new", "a directory that you can write to")?;
    ensure!(!dir.join("new").exists());
    Ok(())
}
