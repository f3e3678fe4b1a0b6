//! `quire import-dqlite` and `quire export-dqlite`, with the directories of Debian's dqlite.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::{copy_dir, file_names, wait_for};

use super::host::{Host, Library, kill, start};
use super::output_of;

const ALL_ROWS: &str = "query SELECT group_concat(id || ':' || length(v) || hex(substr(v, -8)), ' ') FROM (SELECT * FROM t ORDER BY id)";

fn convert(command: &str, dirs: &[&Path], to: &Path, flags: &[&str]) -> Result<String> {
    let mut quire = Command::new(cluster_tests::program()?);
    output_of(quire.arg(command).args(dirs).args(flags).arg("--to").arg(to))
}

fn contents(dir: &Path) -> Result<BTreeMap<String, Vec<u8>>> {
    file_names(dir)?.into_iter().map(|name| Ok((name.clone(), fs::read(dir.join(name))?))).collect()
}

fn index_of_snapshot(name: &str) -> Option<u64> {
    name.split('-').nth(2)?.parse().ok()
}

/// Runs a real dqlite until it has a snapshot and later entries, and kills it. Returns its rows.
async fn run_dqlite(hosts: &mut [Host]) -> Result<String> {
    start(hosts, Library::Debian).await?;
    hosts[0].wait_for_roles(&"0".repeat(hosts.len())).await?;
    let host = &mut hosts[0];
    host.ask("exec CREATE TABLE t(id INTEGER PRIMARY KEY, v)").await?;
    // It takes one each 64 entries. If the second were missing, the next start would take it.
    for (sizes, index) in [(0..100, 64), (100..150, 128)] {
        for size in sizes.map(|size| 8 + size * 50) {
            host.ask(&format!("exec INSERT INTO t(v) VALUES(randomblob({size}))")).await?;
        }
        let has_snapshot = async || {
            let names = file_names(&host.dir)?;
            let mut whole = names.iter().filter(|it| names.contains(&format!("{it}.meta")));
            Ok(whole.any(|it| index_of_snapshot(it) >= Some(index)).then_some(()))
        };
        wait_for("a snapshot", has_snapshot).await?;
    }
    host.ask("exec DELETE FROM t WHERE id % 3 = 0").await?;
    host.ask("exec INSERT INTO t(v) VALUES(randomblob(90000))").await?;
    let rows = host.ask(ALL_ROWS).await?;
    kill(hosts).await.map(|()| rows)
}

/// Follows the steps of docs/libdqlite.md.
fn move_all(command: &str, hosts: &[Host], new: &Path) -> Result<()> {
    let dirs: Vec<&Path> = hosts.iter().map(|host| host.dir.as_path()).collect();
    convert(command, &dirs, new, &[])?;
    replace_all(hosts, new, command)
}

pub fn replace_all(hosts: &[Host], new: &Path, suffix: &str) -> Result<()> {
    for Host { dir, .. } in hosts {
        let old = dir.with_extension(suffix);
        fs::rename(dir, &old)?;
        copy_dir(new, dir)?;
        for own in ["info.yaml", "cluster.yaml"] {
            fs::copy(old.join(own), dir.join(own))?;
        }
    }
    Ok(())
}

#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn a_cluster_moves_in_and_out_with_equal_rows() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut hosts = Host::all(3, dir.path(), &[])?;
    let rows = run_dqlite(&mut hosts).await?;
    let before = contents(&hosts[0].dir)?;
    let refused = hosts[0].spawn(Library::Quire)?.ask("start").await;
    ensure!(format!("{refused:?}").contains("quire import-dqlite"), "{refused:?}");

    move_all("import-dqlite", &hosts, &dir.path().join("in"))?;
    ensure!(contents(&hosts[0].dir.with_extension("import-dqlite"))? == before);
    start(&mut hosts, Library::Quire).await?;
    hosts[1].wait_for_roles("000").await?;
    ensure!(hosts[2].insist(ALL_ROWS).await? == rows);
    hosts[1].ask("exec UPDATE t SET v = randomblob(5000) WHERE id % 2").await?;
    let rows = hosts[1].ask(ALL_ROWS).await?;
    let running = convert("export-dqlite", &[&hosts[0].dir], &dir.path().join("out"), &[]);
    ensure!(format!("{running:?}").contains("stop it first"), "{running:?}");
    kill(&mut hosts).await?;

    move_all("export-dqlite", &hosts, &dir.path().join("out"))?;
    // dqlite 1.18 needs a frame of LZ4, with the flag for its size.
    let snapshot = fs::read(dir.path().join("out/snapshot-1-1-1"))?;
    ensure!(snapshot.starts_with(b"\x04\x22\x4d\x18") && snapshot[4] & 8 != 0);
    start(&mut hosts, Library::Debian).await?;
    hosts[1].wait_for_roles("000").await?;
    ensure!(hosts[2].insist(ALL_ROWS).await? == rows);
    hosts[0].ask("exec INSERT INTO t(v) VALUES(1)").await?;
    ensure!(hosts[1].ask("query PRAGMA integrity_check").await? == "ok");
    let running = convert("import-dqlite", &[&hosts[0].dir], &dir.path().join("again"), &[]);
    ensure!(format!("{running:?}").contains("stop it first"), "{running:?}");

    // A directory from before the first move has more entries, but is not the newest.
    let rows = hosts[1].ask(ALL_ROWS).await?;
    kill(&mut hosts).await?;
    let old = hosts[0].dir.with_extension("import-dqlite");
    let mut dirs: Vec<&Path> = hosts.iter().map(|host| host.dir.as_path()).collect();
    dirs.push(&old);
    convert("import-dqlite", &dirs, &dir.path().join("again"), &[])?;
    replace_all(&hosts, &dir.path().join("again"), "second")?;
    start(&mut hosts, Library::Quire).await?;
    ensure!(hosts[2].insist(ALL_ROWS).await? == rows);
    Ok(())
}

/// Changes one file, and expects an error with its name. Nothing else may change.
fn refuses(file: &Path, damaged: Option<&[u8]>, named: &Path, new: &Path) -> Result<()> {
    let (dir, whole) = (file.parent().context("its directory")?, fs::read(file)?);
    damaged.map_or_else(|| fs::remove_file(file), |bytes| fs::write(file, bytes))?;
    let parent = new.parent().context("its directory")?;
    let before = (contents(dir)?, file_names(parent)?);
    let said = format!("{:?}", convert("import-dqlite", &[dir], new, &[]));
    let name = named.file_name().context("its name")?.to_string_lossy();
    let complaint = said.split_once("quire: ").unwrap_or_default().1;
    ensure!(complaint.contains(&*name), "{file:?}, {:?} bytes: {said}", damaged.map(<[u8]>::len));
    ensure!(complaint.contains("name only those of the other members"), "{said}");
    ensure!((contents(dir)?, file_names(parent)?) == before);
    Ok(fs::write(file, whole)?)
}

#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn a_damaged_or_cut_file_is_refused_by_its_name() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let (mut hosts, new) = (Host::all(1, dir.path(), &[])?, dir.path().join("new"));
    run_dqlite(&mut hosts).await?;
    // A start closes the open segments. So the entries after the snapshot are in both kinds.
    start(&mut hosts, Library::Debian).await?;
    let rows = hosts[0].ask(ALL_ROWS).await?;
    hosts[0].ask("exec INSERT INTO t(v) VALUES(randomblob(9000))").await?;
    hosts[0].kill().await?;

    let all = contents(&hosts[0].dir)?;
    let used = |bytes: &[u8]| bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
    let newest = |is_kind: &dyn Fn(&str) -> bool| -> Result<(PathBuf, &[u8])> {
        let found = all.iter().filter(|(name, bytes)| is_kind(name) && used(bytes) > 0);
        let (name, bytes) =
            found.max_by_key(|(name, _)| index_of_snapshot(name)).context("a file")?;
        Ok((hosts[0].dir.join(name), bytes))
    };
    let meta = newest(&|name| name.ends_with(".meta"))?;
    let snapshot = newest(&|name| name.starts_with("snapshot") && !name.contains('.'))?;
    let (closed, open) =
        (newest(&|name| name.starts_with('0'))?, newest(&|it| it.starts_with("open"))?);
    for (file, bytes) in [&meta, &snapshot, &closed, &open] {
        for at in [0, 9, used(bytes) / 2, used(bytes)] {
            let mut flipped = bytes.to_vec();
            flipped[at] ^= 4;
            refuses(file, Some(&flipped), file, &new)?;
            refuses(file, Some(&bytes[..at]), file, &new)?;
        }
    }
    let older =
        all.keys().filter(|name| name.starts_with("snapshot")).map(|it| hosts[0].dir.join(it));
    older.filter(|it| *it != meta.0 && *it != snapshot.0).try_for_each(fs::remove_file)?;
    refuses(&snapshot.0, None, &snapshot.0, &new)?;

    // An interrupted copy has lost acknowledged writes, whatever the operator takes it for.
    fs::write(&open.0, &open.1[..used(open.1) / 2])?;
    let cut = convert("import-dqlite", &[&hosts[0].dir], &new, &["--drop-torn-end"]);
    ensure!(cut.is_err_and(|error| error.to_string().contains("copy it again")));

    // After a power cut, the last write may be unfinished. It was never acknowledged.
    let mut torn = open.1.to_vec();
    torn[used(open.1) - 100..].fill(0);
    fs::write(&open.0, torn)?;
    convert("import-dqlite", &[&hosts[0].dir], &new, &["--drop-torn-end"])?;
    replace_all(&hosts, &new, "old")?;
    // dqlite's own library must not found an empty cluster there.
    let kept = file_names(&hosts[0].dir)?;
    let started = hosts[0].spawn(Library::Debian)?.ask("start").await;
    ensure!(started.is_err() && file_names(&hosts[0].dir)? == kept);
    start(&mut hosts, Library::Quire).await?;
    ensure!(hosts[0].ask(ALL_ROWS).await? == rows);
    Ok(())
}
