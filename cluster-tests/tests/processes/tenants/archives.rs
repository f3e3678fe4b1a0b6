//! The continuous archive of a set.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{refused, refused_at_last, refused_to_begin, run, warned};
use cluster_tests::{Cluster, copy_dir, file_names};
use serde_json::Value;

use super::{names, next_moment, number, on_each, sorted_names};
use crate::protocols::Http;

const CREATE: &str = "CREATE TABLE t AS SELECT 1 AS n";
const CHANGE: &str = "UPDATE t SET n = n + 1";

async fn statuses(cluster: &Cluster) -> Result<Vec<Value>> {
    let mut http = Http::plain(cluster.address(cluster.wait_for_leader().await?));
    Ok(serde_json::from_value(http.ok("GET /archives", Value::Null).await?["archives"].take())?)
}

/// Returns `NAME DESTINATION DAYS` for each archive of a database that exists.
async fn archives(cluster: &Cluster) -> Result<Vec<String>> {
    let mut lines = Vec::new();
    for it in statuses(cluster).await? {
        let name = it["database"].as_str().context("a name")?;
        let destination = it["destination"].as_str().and_then(|it| it.rsplit('/').next());
        let days = it["keep_seconds"].as_u64().context("a time")? / 86_400;
        if name != "_quire" && it["is_dropped"] == false {
            lines.push(format!("{name} {} {days}", destination.context("a destination")?));
        }
    }
    lines.sort();
    Ok(lines)
}

/// Returns the value of `t` in a past version of a database.
fn value_as_of(cluster: &Cluster, database: &str, as_of: &str) -> Result<i64> {
    let query = ["sql", database, "SELECT n FROM t", "--as-of", as_of, "--mode=csv"];
    Ok(run(cluster, &query)?.lines().last().context("a row")?.parse()?)
}

/// One command turns the archives of a whole set of tenants on or off.
#[tokio::test(flavor = "multi_thread")]
async fn a_command_on_a_set_changes_nothing_outside_of_it() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client()?;
    let [all, tenants, europe] = ["all", "tenants", "europe"].map(|it| cluster.scratch(it));
    on_each(&client, &["t_a", "t_eu_a", "t_test", "shop"], CREATE).await?;
    refused(&cluster.quire(&["archive", "off", "t_*"])?, "t_* has no archive now")?;
    refused(&cluster.quire(&["archive", "on", "t_*", &all, "--except=shop"])?, "not in t_*")?;

    run(&cluster, &["archive", "on", "t_eu_*", &europe, "--keep=9d"])?;
    let on = cluster.quire(&["archive", "on", "t_*", &tenants, "--except=t_test"])?;
    warned(&on, "keep their archives at other destinations: t_eu_a")?;
    ensure!(on.stdout.starts_with(b"databases of t_* archived there: 1, and each new"), "{on:?}");
    refused(&cluster.quire(&["archive", "on", "t_*", &all])?, "`quire archive off 't_*'` first")?;

    on_each(&client, &["t_b", "t_eu_b", "t2"], CREATE).await?;
    client.rename_database("t_a", "left").await?;
    client.rename_database("t2", "t_came").await?;
    run(&cluster, &["archive", "on", "t_*", &tenants, "--keep=40d", "--except=t_test"])?;
    let of_europe = ["t_eu_a europe 9", "t_eu_b europe 9"];
    let of_others = ["left tenants 30", "t_b tenants 40", "t_came tenants 40"];
    assert_eq!(archives(&cluster).await?, [&of_others[..], &of_europe].concat());

    let said = run(&cluster, &["archive", "verify", "t_eu_*"])?;
    ensure!(said.contains("can restore t_eu_b") && !said.contains("t_came"), "{said}");
    let other = cluster.quire(&["archive", "verify", "u_*", &tenants])?;
    refused_at_last(&other, "has no archive of u_*")?;

    warned(&cluster.quire(&["archive", "on", "--all", &all])?, "no --except names them: t_test")?;
    let off = cluster.quire(&["archive", "off", "t_*"])?;
    warned(&off, "also ends the archives of t_eu_*")?;
    warned(&off, "a later database of t_* gets no archive")?;
    on_each(&client, &["t_c", "t_eu_c", "later"], CREATE).await?;
    assert_eq!(archives(&cluster).await?, ["later all 30", "left tenants 30", "shop all 30"]);
    Ok(())
}

fn count_segments(destination: &str) -> Result<usize> {
    let root = Path::new(destination).join("_archive");
    let directories = file_names(&root)?.into_iter().map(|it| root.join(it));
    let files: Result<Vec<_>> =
        directories.filter(|it| it.is_dir()).map(|it| file_names(&it)).collect();
    Ok(files?.concat().iter().filter(|name| name.ends_with(".log.zst")).count())
}

/// Busy tenants must not each make a file a second, because each file costs a read of the log.
#[tokio::test(flavor = "multi_thread")]
async fn busy_tenants_take_turns_and_each_commit_survives_the_leader() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client()?;
    let destination = &cluster.scratch("archive");
    let tenants = names(80);
    on_each(&client, &tenants, CREATE).await?;
    run(&cluster, &["archive", "on", "t_*", destination])?;

    let (began, segments_before) = (Instant::now(), count_segments(destination)?);
    let mut moments = BTreeMap::new();
    for value in 2..=6 {
        on_each(&client, &tenants, CHANGE).await?;
        moments.insert(value, next_moment().await?);
    }
    let segments = count_segments(destination)? - segments_before;
    let segments_max = 20 * (began.elapsed().as_secs() as usize + 2) + tenants.len();
    ensure!((1..=segments_max).contains(&segments), "{segments}");

    on_each(&client, &["t_0001"], "CREATE TABLE large AS SELECT randomblob(3000000)").await?;
    client.rename_database("t_0002", "t_renamed").await?;
    cluster.kill(cluster.wait_for_leader().await?)?;
    assert_eq!(number(&cluster, "t_renamed", "SELECT n FROM t").await?, 6);

    run(&cluster, &["archive", "verify", "t_*"])?;
    for (value, moment) in &moments {
        for tenant in ["t_0001", "t_renamed", &tenants[13 * *value as usize]] {
            assert_eq!(value_as_of(&cluster, tenant, &value.to_string())?, *value, "{tenant}");
        }
        assert_eq!(value_as_of(&cluster, &tenants[11 * *value as usize], moment)?, *value);
    }
    let is_whole = |it: &Value| it["gaps"] == Value::Array(Vec::new());
    ensure!(statuses(&cluster).await?.iter().all(is_whole));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_gets_the_rules_of_sets_back() -> Result<()> {
    let mut old = Cluster::start(1).await?;
    let destination = &old.scratch("archive");
    on_each(&old.client()?, &["t_a", "t_own", "shop"], CREATE).await?;
    run(&old, &["archive", "on", "--all", destination, "--keep=3d", "--except=tmp_*"])?;
    run(&old, &["archive", "on", "t_*", destination, "--keep=5d"])?;
    run(&old, &["archive", "on", "t_own", destination, "--keep=8d"])?;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    run(&new, &["restore", "--all", destination, "--as-of=latest"])?;
    on_each(&new.client()?, &["t_b", "tmp_a", "later"], CREATE).await?;
    let expected =
        ["later archive 3", "shop archive 3", "t_a archive 5", "t_b archive 5", "t_own archive 8"];
    assert_eq!(archives(&new).await?, expected);
    Ok(())
}

/// A copy takes the name of a dropped tenant. That was someone's will, so a restore takes the copy,
/// and names the dropped one.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_the_template_follows_a_dropped_tenant() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client()?;
    let (destination, backups) = (&cluster.scratch("archive"), &cluster.scratch("backups"));
    on_each(&client, &["template", "t_a"], CREATE).await?;
    on_each(&client, &["t_a"], CHANGE).await?;
    run(&cluster, &["archive", "on", "t_*", destination])?;
    run(&cluster, &["backup", "t_a", backups])?;

    client.drop_database("t_a").await?;
    run(&cluster, &["database", "copy", "template", "t_a"])?;
    run(&cluster, &["archive", "on", "t_*", destination])?;
    run(&cluster, &["backup", "t_a", backups])?;

    let of_backup = cluster.quire(&["restore", "t_a", backups, "--replace"])?;
    warned(&of_backup, "has replaced this database")?;
    assert_eq!(number(&cluster, "t_a", "SELECT n FROM t").await?, 1);
    run(&cluster, &["restore", "t_*", backups, "--only-missing"])?;
    refused_to_begin(
        &cluster.quire(&["restore", "t_*", "--as-of=latest"])?,
        &["needs the directory or bucket"],
    )?;
    for which in ["t_a", "t_*"] {
        let output =
            cluster.quire(&["restore", which, destination, "--as-of=latest", "--replace"])?;
        warned(&output, "then it was dropped or replaced")?;
        assert_eq!(number(&cluster, "t_a", "SELECT n FROM t").await?, 1);
    }
    Ok(())
}

/// An ambiguity about another database, or about one that exists, must not stop the whole set.
#[tokio::test(flavor = "multi_thread")]
async fn a_restore_of_a_set_asks_only_about_the_databases_that_it_needs() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let destination = &cluster.scratch("archive");
    on_each(&cluster.client()?, &["shop", "t_a", "t_b", "t_off"], CREATE).await?;
    let on = ["archive", "on", "--all", destination, "--except=t_off"];
    run(&cluster, &on)?;
    for name in ["shop", "t_a"] {
        cluster.client()?.drop_database(name).await?;
        on_each(&cluster.client()?, &[name], CREATE).await?;
    }
    run(&cluster, &on)?;

    let new = Cluster::start(1).await?;
    on_each(&new.client()?, &["t_a", "t_off"], "CREATE TABLE t AS SELECT 7 AS n").await?;
    for _ in 0..2 {
        run(&new, &["restore", "t_*", destination, "--as-of=latest", "--only-missing"])?;
    }
    assert_eq!(sorted_names(&new).await?, ["t_a", "t_b", "t_off"]);
    assert_eq!(number(&new, "t_a", "SELECT n FROM t").await?, 7);
    Ok(())
}

/// A tenant that cannot be restored is named, even if it has left the set since.
#[tokio::test(flavor = "multi_thread")]
async fn a_missing_tenant_is_named_also_after_a_rename() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client()?;
    let destination = &cluster.scratch("archive");
    on_each(&client, &["t_a", "t_b"], CREATE).await?;
    run(&cluster, &["archive", "on", "t_*", destination])?;
    run(&cluster, &["archive", "off", "t_b"])?;
    let moment = next_moment().await?;
    client.rename_database("t_b", "left").await?;
    run(&cluster, &["cluster", "name", "written"])?;

    let output =
        cluster.quire(&["restore", "t_*", destination, "--as-of", &moment, "--replace"])?;
    refused_at_last(&output, "quire: left: ")
}

/// Returns the databases for which the cluster has tokens.
async fn with_tokens(cluster: &Cluster) -> Result<Vec<String>> {
    let users = Http::plain(cluster.address(1)).ok("GET /users", Value::Null).await?;
    let tokens = users["users"][0]["tokens"].as_array().context("tokens")?;
    let mut names: Vec<String> =
        tokens.iter().filter_map(|it| it["database"].as_str()).map(str::to_owned).collect();
    names.sort();
    Ok(names)
}

/// The users' archive ends before two renames, and the tenants' archives after them. A restored
/// token would reach another customer's rows.
#[tokio::test(flavor = "multi_thread")]
async fn tokens_that_may_be_of_another_database_do_not_come_back() -> Result<()> {
    let mut old = Cluster::start(1).await?;
    let client = old.client()?;
    let (destination, earlier) = (&old.scratch("archive"), &old.scratch("earlier"));
    let tenants = ["t_a", "t_b", "t_c"];
    on_each(&client, &tenants, CREATE).await?;
    run(&old, &["user", "add", "app", "--role", "t_*=write"])?;
    for tenant in tenants {
        run(&old, &["user", "token", "app", "--database", tenant])?;
    }
    run(&old, &["archive", "on", "t_*", destination])?;
    old.stop(1)?;
    copy_dir(Path::new(destination), Path::new(earlier))?;
    old.restart(1)?;
    client.rename_database("t_a", "t_old").await?;
    client.rename_database("t_b", "t_a").await?;
    run(&old, &["archive", "verify", "t_*"])?;
    old.kill(1)?;

    // The destination keeps only the earlier files of the users.
    let root = |destination: &str| Path::new(destination).join("_archive");
    for directory in file_names(&root(destination))? {
        let (now, then) = (root(destination).join(&directory), root(earlier).join(&directory));
        if now.is_dir() && file_names(&now)?.iter().any(|it| it.contains("__quire.")) {
            std::fs::remove_dir_all(&now)?;
            copy_dir(&then, &now)?;
        }
    }
    let new = Cluster::start(1).await?;
    let output =
        new.quire(&["restore", "--all", destination, "--as-of=latest", "--allow-stale"])?;
    refused_at_last(&output, "the tokens and roles of t_a, t_b: ")?;
    assert_eq!(with_tokens(&new).await?, ["t_c"]);
    Ok(())
}

/// The token of a dropped tenant would reach its successor.
#[tokio::test(flavor = "multi_thread")]
async fn no_token_comes_back_for_a_database_that_is_not_restored() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let destination = &cluster.scratch("archive");
    on_each(&cluster.client()?, &["t_a", "t_b"], CREATE).await?;
    run(&cluster, &["user", "add", "app", "--role", "t_*=write"])?;
    run(&cluster, &["user", "token", "app", "--database", "t_a"])?;
    run(&cluster, &["archive", "on", "t_*", destination, "--except=t_a"])?;
    let moment = next_moment().await?;
    run(&cluster, &["database", "drop", "t_a"])?;
    on_each(&cluster.client()?, &["t_a"], CREATE).await?;

    let restore =
        ["restore", "--all", destination, "--as-of", &moment, "--replace", "--with-users"];
    refused_at_last(&cluster.quire(&restore)?, "the tokens and roles of t_a")?;
    assert_eq!(with_tokens(&cluster).await?, [""; 0]);
    Ok(())
}

/// An import of the users must not move a token back to the name that its database has left.
#[tokio::test(flavor = "multi_thread")]
async fn an_import_of_users_moves_no_token_and_says_what_it_reaches() -> Result<()> {
    let (old, new) = (Cluster::start(1).await?, Cluster::start(1).await?);
    let (file, backups) = (&old.scratch("users.json"), &old.scratch("backups"));
    on_each(&old.client()?, &["t_a"], CREATE).await?;
    run(&old, &["user", "add", "app", "--role", "t_*=write"])?;
    run(&old, &["user", "token", "app", "--database", "t_a"])?;
    run(&old, &["user", "export", file])?;
    run(&old, &["backup", "t_*", backups])?;
    run(&old, &["database", "rename", "t_a", "t_moved"])?;
    run(&old, &["user", "import", file])?;
    assert_eq!(with_tokens(&old).await?, ["t_moved"]);

    run(&new, &["user", "import", file])?;
    warned(&new.quire(&["restore", "t_*", backups])?, "the tokens and roles of t_a reach")?;
    run(&new, &["user", "remove", "app"])?;
    run(&new, &["user", "import", file])?;
    assert_eq!(with_tokens(&new).await?, ["t_a"]);
    Ok(())
}
