//! Users, roles, tokens and schedules are saved, and brought back.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use anyhow::{Result, ensure};
use base64::Engine as _;
use cluster_tests::commands::at_control;
use cluster_tests::commands::{printed, refused, warned};
use cluster_tests::{Cluster, Options};
use serde_json::json;

use crate::protocols::Http;

fn succeeds(cluster: &Cluster, words: &str) -> Result<String> {
    Ok(printed(&at_control(cluster, words)?)?.trim().to_owned())
}

async fn status(cluster: &Cluster, proof: &str, sql: &str) -> Result<u16> {
    let mut http = Http::plain(cluster.address(1)).with("authorization", proof);
    Ok(http.send("POST /db/shop/query", sql).await?.status)
}

/// A cluster is lost. On a new one, the old tokens and passwords work with their old limits.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_gets_the_users_and_schedules_of_a_lost_one() -> Result<()> {
    const WRITE: &str = "INSERT INTO t VALUES(1)";
    let mut old = Cluster::start(1).await?;
    let [to, file, password] = ["backups", "users.json", "password"].map(|it| old.scratch(it));
    fs::write(&password, "correct horse")?;
    Http::plain(old.address(1)).create("shop", "CREATE TABLE t(n)").await?;
    succeeds(&old, &format!("user add ada --role shop=write --password-file {password}"))?;
    let token = succeeds(&old, "user token ada --database shop --role read --valid-for 30d")?;
    succeeds(&old, "access on")?;
    succeeds(&old, &format!("backup shop {to}"))?;
    succeeds(&old, &format!("backup schedule add shop {to} --every 1h --keep 48"))?;
    succeeds(&old, &format!("user export {file}"))?;
    refused(&at_control(&old, &format!("user export {file}"))?, "exists")?;
    let (users, saved) = (succeeds(&old, "user list")?, fs::read_to_string(&file)?);
    assert_eq!(fs::metadata(&file)?.permissions().mode() & 0o777, 0o600);
    ensure!(!saved.contains(&token[12..]) && !saved.contains("horse"), "{saved}");
    old.kill(1)?;

    let new = Cluster::launch(Options::new(1))?;
    new.wait_for_roles("V").await?;
    let bad = new.scratch("bad.json");
    for (from, into, words) in [
        ("\"write\"", "\"wirte\"", "the user \"ada\""),
        ("m=19456", "m=99999999", "no Argon2id hash"),
        ("\"hash\": \"", "\"hash\": \"x", "hexadecimal digits"),
        ("\"format\": 3", "\"format\": 4", "newer version"),
        ("\"*\": \"admin\"", "\"*\": \"read\"", "no admin"),
        ("}", "", "is damaged"),
    ] {
        fs::write(&bad, saved.replace(from, into))?;
        refused(&at_control(&new, &format!("user import {bad} --no-schedules"))?, words)?;
    }
    assert_eq!(succeeds(&new, "user list --mode jsonl")?, "");
    // The schedule needs its database. The users do not.
    let early = at_control(&new, &format!("user import {file}"))?;
    let said = String::from_utf8_lossy(&early.stderr);
    ensure!(early.status.code() == Some(1) && said.contains("the schedule of shop"), "{early:?}");
    succeeds(&new, &format!("restore --all {to}"))?;
    succeeds(&new, &format!("user import {file}"))?;
    assert_eq!(succeeds(&new, "user list")?, users);
    let listed = succeeds(&new, "backup schedule list --mode csv")?;
    ensure!(listed.contains(&format!("shop,{to},1h,48")), "{listed}");

    let basic = base64::engine::general_purpose::STANDARD.encode("ada:correct horse");
    let (basic, bearer) = (format!("Basic {basic}"), format!("Bearer {token}"));
    assert_eq!(status(&new, &basic, WRITE).await?, 200);
    assert_eq!(status(&new, &bearer, "SELECT n FROM t").await?, 200);
    assert_eq!(status(&new, &bearer, WRITE).await?, 403);
    assert_eq!(status(&new, "", "SELECT n FROM t").await?, 401);

    // A drop by mistake says what it takes along, and the file brings that back.
    succeeds(&new, &format!("backup shop {to}/shop.zst"))?;
    let removed = format!("the role write of ada, the token {} of ada", &token[3..11]);
    warned(&at_control(&new, "database drop shop")?, &removed)?;
    warned(&at_control(&new, &format!("restore shop {to}/shop.zst"))?, "a backup has no roles")?;
    assert_eq!(status(&new, &basic, WRITE).await?, 403);
    succeeds(&new, &format!("user import {file}"))?;
    assert_eq!(status(&new, &basic, WRITE).await?, 200);
    succeeds(&new, "access off")?;
    assert_eq!(
        Http::plain(new.address(1)).ok("DELETE /db/shop", "").await?,
        json!({ "removed_roles": ["ada=write"], "removed_tokens": [&token[3..11]] })
    );
    Ok(())
}

/// The lost cluster encrypted its backups. Its schedule must not come back and write plain ones.
#[tokio::test(flavor = "multi_thread")]
async fn the_saved_file_has_the_keys_of_the_schedules() -> Result<()> {
    const SAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/data/saved-accounts-2.json");
    let cluster = Cluster::start(1).await?;
    let said = succeeds(&cluster, &format!("user import {SAMPLE}"))?;
    ensure!(said.contains("imported the encryption for age17448"), "{said}");

    let again = cluster.scratch("users.json");
    succeeds(&cluster, &format!("user export {again}"))?;
    assert_eq!(fs::read_to_string(again)?, fs::read_to_string(SAMPLE)?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_beyond_the_roles_of_its_user_gets_a_warning() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    succeeds(&cluster, "user add bob --role shop=read")?;
    warned(&at_control(&cluster, "user token bob --database hr")?, "bob has no role on hr")?;
    warned(&at_control(&cluster, "user token bob --role admin")?, "no higher role than read")?;
    warned(&at_control(&cluster, "user token bob --valid-for 10ms")?, "has expired already")?;
    let fitting = at_control(&cluster, "user token bob --database shop --role read")?;
    ensure!(fitting.stdout.starts_with(b"qt_") && fitting.stderr.is_empty(), "{fitting:?}");
    Ok(())
}
