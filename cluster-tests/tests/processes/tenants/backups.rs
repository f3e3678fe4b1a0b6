//! Backups, schedules and restores of a set.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{quire, refused, refused_at_last, refused_to_begin, run, warned};
use cluster_tests::{Cluster, Options, file_names, wait_for};

use super::{names, next_moment, number, on_each, sorted_names, stderr};

const CREATE: &str = "CREATE TABLE t AS SELECT 1 AS n";
const CHANGE: &str = "UPDATE t SET n = n + 1";

fn files(destination: &str, database: &str) -> Result<Vec<String>> {
    file_names(&Path::new(destination).join(database))
}

async fn values<const N: usize>(cluster: &Cluster, names: [&str; N]) -> Result<[i64; N]> {
    let mut values = [0; N];
    for (value, name) in values.iter_mut().zip(names) {
        *value = number(cluster, name, "SELECT n FROM t").await?;
    }
    Ok(values)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_of_a_set_goes_on_after_failed_tenants() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let destination = &cluster.scratch("backups");
    refused(
        &cluster.quire(&["backup", "t_*", destination])?,
        "no database that you may read belongs",
    )?;
    let tenants = names(12);
    on_each(&cluster.client()?, &tenants, CREATE).await?;
    on_each(&cluster.client()?, &["shop"], CREATE).await?;

    // A file stands where the directory of a tenant's backups belongs.
    std::fs::create_dir(destination)?;
    for name in &tenants[..9] {
        std::fs::write(Path::new(destination).join(name), "")?;
    }
    let output = cluster.quire(&["backup", "t_*", destination])?;
    refused_at_last(&output, "t_*: 3 backed up, 0 unchanged, 0 empty, but 9 failed")?;
    ensure!(tenants[..9].iter().all(|name| stderr(&output).contains(&format!("error: {name}: "))));
    assert_eq!(files(destination, "t_0011")?.len(), 1);
    ensure!(!Path::new(destination).join("shop").exists());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_sound_backup_with_the_same_version_and_keys_is_unchanged() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client()?;
    let destination = &cluster.scratch("backups");
    on_each(&client, &["t_same", "t_written", "t_damaged", "t_remade"], CREATE).await?;
    let back_up = |more: &[&str]| {
        let said =
            run(&cluster, &[&["backup", "t_*", destination, "--skip-unchanged"], more].concat())?;
        Ok::<_, anyhow::Error>(said.lines().last().context("a summary")?.to_owned())
    };
    assert_eq!(back_up(&[])?, "t_*: 4 backed up, 0 unchanged, 0 empty");
    assert_eq!(back_up(&["--keep", "1"])?, "t_*: 0 backed up, 4 unchanged, 0 empty");

    on_each(&client, &["t_written"], CHANGE).await?;
    client.drop_database("t_remade").await?;
    on_each(&cluster.client()?, &["t_remade"], CREATE).await?;
    let damaged = format!("{destination}/t_damaged/{}", files(destination, "t_damaged")?[0]);
    let bytes = std::fs::read(&damaged)?;
    std::fs::write(&damaged, &bytes[..bytes.len() - 40])?;
    assert_eq!(back_up(&[])?, "t_*: 3 backed up, 1 unchanged, 0 empty");
    assert_eq!(files(destination, "t_same")?.len(), 1);

    let key = |file| anyhow::Ok(run(&cluster, &["backup", "keygen", &cluster.scratch(file)])?);
    let (old, new) = (key("old.key")?, key("new.key")?);
    for (keys, made) in [(Some(&old), 4), (Some(&old), 0), (Some(&new), 4), (None, 4)] {
        let flags: Vec<_> = keys.iter().flat_map(|key| ["--encrypt-to", key.trim()]).collect();
        assert_eq!(
            back_up(&flags)?,
            format!("t_*: {made} backed up, {} unchanged, 0 empty", 4 - made)
        );
    }
    Ok(())
}

/// Waits for the end of a run that began after this call.
async fn next_run(cluster: &Cluster) -> Result<()> {
    let client = cluster.client()?;
    let last = async || anyhow::Ok(client.schedules().await?.pop().context("a schedule")?);
    for _ in 0..2 {
        let before = last().await?.succeeded_ms;
        wait_for("a run", async || Ok((last().await?.succeeded_ms > before).then_some(()))).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_of_a_set_skips_idle_tenants() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client()?;
    let destination = &cluster.scratch("backups");
    on_each(&client, &["t_idle", "t_busy", "shop"], CREATE).await?;
    let add = |which: &str, keep: &str| {
        cluster.quire(&[
            "backup",
            "schedule",
            "add",
            which,
            destination,
            "--every",
            "1s",
            "--keep",
            keep,
        ])
    };
    warned(&add("t_*", "1000")?, "")?;
    for overlapping in ["t_idle", "t_eu_*", "*"] {
        refused(&add(overlapping, "1")?, "the schedule for t_* has this destination")?;
    }
    next_run(&cluster).await?;

    on_each(&client, &["t_busy"], CHANGE).await?;
    on_each(&client, &["t_new"], CREATE).await?;
    next_run(&cluster).await?;
    let count = |name| files(destination, name).map(|files| files.len()).ok();
    assert_eq!(["t_idle", "t_busy", "t_new", "shop"].map(count), [Some(1), Some(2), Some(1), None]);

    // With a window of three seconds, even an idle tenant's first backup is replaced and removed.
    let first = files(destination, "t_idle")?.remove(0);
    warned(&add("t_*", "3")?, "")?;
    let is_gone = async || Ok((!files(destination, "t_idle")?.contains(&first)).then_some(()));
    wait_for("the first backup to be removed", is_gone).await?;
    ensure!(count("t_idle") >= Some(1));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_of_a_set_checks_first_and_can_go_on() -> Result<()> {
    let cluster = Cluster::start_with(Options::new(1).set("limits.databases", "4")).await?;
    let client = cluster.client()?;
    let destination = &cluster.scratch("backups");
    on_each(&client, &["t_a", "t_b", "t_c", "shop"], CREATE).await?;
    run(&cluster, &["backup", "--all", destination])?;
    on_each(&client, &["t_a", "shop"], CHANGE).await?;
    client.drop_database("t_b").await?;
    client.drop_database("t_c").await?;
    client.create_database("other").await?;

    refused(&cluster.quire(&["restore", "u_*", destination])?, "there are no backups of u_*")?;
    refused(&cluster.quire(&["restore", "t_*", destination])?, "t_a exists: use --replace")?;
    refused_to_begin(
        &cluster.quire(&["restore", "t_*", destination, "--into", "x"])?,
        &["one database"],
    )?;
    // The restore checks the limit first. It must not stop there with some databases replaced.
    for which in ["t_*", "--all"] {
        let output = cluster.quire(&["restore", which, destination, "--replace"])?;
        refused(&output, "makes 2 more databases, but limits.databases allows only 1 more")?;
    }
    assert_eq!(sorted_names(&cluster).await?, ["other", "shop", "t_a"]);

    client.drop_database("other").await?;
    let output = cluster.quire(&["restore", "t_*", destination, "--only-missing"])?;
    warned(&output, "t_*: 2 restored, 1 left as they are: t_a")?;
    assert_eq!(values(&cluster, ["t_a", "t_b", "t_c", "shop"]).await?, [2, 1, 1, 2]);

    std::fs::remove_file(format!("{destination}/t_b/{}", files(destination, "t_b")?[0]))?;
    let output = cluster.quire(&["restore", "t_*", destination, "--replace"])?;
    refused_at_last(&output, "t_b has no backup")?;
    assert_eq!(values(&cluster, ["t_a", "shop"]).await?, [1, 2]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_set_goes_back_in_time_without_the_other_databases_and_the_users() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client()?;
    let destination = &cluster.scratch("archive");
    on_each(&client, &["t_a", "t_b", "t_unarchived", "shop", "unarchived"], CREATE).await?;
    run(&cluster, &["user", "add", "gone", "--role", "t_*=write"])?;
    let except = ["--except", "t_unarchived", "--except", "unarchived"];
    run(&cluster, &[&["archive", "on", "--all", destination][..], &except].concat())?;

    let as_of = &next_moment().await?;
    on_each(&client, &["t_a", "t_b", "shop"], CHANGE).await?;
    client.rename_database("t_b", "left").await?;
    run(&cluster, &["user", "remove", "gone"])?;

    let output = cluster.quire(&["restore", "t_*", destination, "--as-of", as_of, "--replace"])?;
    warned(&output, "t_*: 2 restored, 1 left as they are: t_unarchived")?;
    assert_eq!(values(&cluster, ["t_a", "t_b", "left", "shop"]).await?, [1, 1, 2, 2]);
    ensure!(!run(&cluster, &["user", "list"])?.contains("gone"));

    let output = cluster.quire(&["restore", "u_*", destination, "--as-of", as_of])?;
    refused_at_last(&output, "no database that had such a name")
}

/// A token follows a rename. A restore under the new name would give it another tenant's rows.
#[tokio::test(flavor = "multi_thread")]
async fn a_restore_gives_no_token_the_rows_of_another_database() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client()?;
    let destination = &cluster.scratch("backups");
    on_each(&client, &["t_a", "t_b"], CREATE).await?;
    on_each(&client, &["t_b"], CHANGE).await?;
    run(&cluster, &["user", "add", "app", "--role", "t_*=write"])?;
    run(&cluster, &["user", "token", "app", "--database", "t_b"])?;
    run(&cluster, &["backup", "t_*", destination])?;
    let restore = ["restore", "t_*", destination, "--replace"];
    run(&cluster, &[&restore[..], &["--dry-run"]].concat())?;

    client.rename_database("t_a", "former").await?;
    client.rename_database("t_b", "t_a").await?;
    refused(&cluster.quire(&restore)?, "t_a. Their tokens and roles would reach")?;
    assert_eq!(sorted_names(&cluster).await?, ["former", "t_a"]);
    assert_eq!(values(&cluster, ["t_a"]).await?, [2]);

    for which in ["--all", "t_a"] {
        let output = cluster.quire(&["restore", which, destination, "--replace", "--dry-run"])?;
        refused(&output, "t_a. Their tokens and roles would reach")?;
    }

    run(&cluster, &[&restore[..], &["--keep-tokens"]].concat())?;
    assert_eq!(values(&cluster, ["t_a", "t_b"]).await?, [1, 2]);
    run(&cluster, &restore).map(drop)
}

/// Two clusters that are set up alike give their databases equal ids. That must not pass the check
/// of tokens. And a tenant without a backup must not pass for restored.
#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_of_another_cluster_is_not_the_saved_one() -> Result<()> {
    let (saved, other) = (Cluster::start(1).await?, Cluster::start(1).await?);
    let destination = &saved.scratch("backups");
    on_each(&saved.client()?, &["t_a"], CREATE).await?;
    on_each(&other.client()?, &["t_a"], "CREATE TABLE t AS SELECT 7 AS n").await?;
    run(&saved, &["backup", "t_*", destination])?;
    run(&other, &["user", "add", "app", "--role", "t_a=write"])?;
    let restore = ["restore", "t_*", destination, "--replace"];
    refused(&other.quire(&restore)?, "t_a. Their tokens and roles would reach")?;

    on_each(&saved.client()?, &["t_later"], CREATE).await?;
    saved.client()?.create_database("t_empty").await?;
    refused_at_last(
        &saved.quire(&restore)?,
        "t_later: it has no backup there, and stays as it is; 1",
    )
}

/// Starts a command, and freezes it after its first line. `meanwhile` is then called with a function
/// that sends it a signal. Returns the command's exit code, and its standard error.
async fn after_first_line(
    cluster: &Cluster,
    arguments: &[&str],
    meanwhile: impl AsyncFnOnce(&dyn Fn(&str) -> Result<()>) -> Result<()>,
) -> Result<(Option<i32>, String)> {
    let mut command = quire()?;
    command.args(arguments).args(["--server", &cluster.servers()]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let mut lines = BufReader::new(child.stdout.take().context("its output")?).lines();
    lines.next().context("a first line")??;

    let pid = child.id().to_string();
    let signal = |name: &str| {
        ensure!(Command::new("kill").args([name, &pid]).status()?.success());
        Ok(())
    };
    signal("-STOP")?;
    meanwhile(&signal).await?;
    signal("-CONT")?;
    lines.for_each(drop);
    let output = child.wait_with_output()?;
    Ok((output.status.code(), stderr(&output)))
}

/// A signal counts even if it arrives between two databases.
#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_restore_replaces_no_further_database() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let destination = &cluster.scratch("backups");
    let tenants = names(100);
    on_each(&cluster.client()?, &tenants, CREATE).await?;
    run(&cluster, &["backup", "t_*", destination])?;
    on_each(&cluster.client()?, &["t_0099"], CHANGE).await?;

    for (which, name) in [("t_*", "-INT"), ("--all", "-INT"), ("t_*", "-TERM"), ("--all", "-TERM")]
    {
        let restore = ["restore", which, destination, "--replace", "--verbose"];
        let (code, said) = after_first_line(&cluster, &restore, async |send| send(name)).await?;
        assert_eq!((code, values(&cluster, ["t_0099"]).await?), (Some(1), [2]), "{said}");
    }
    Ok(())
}

/// A restore of all databases is interrupted. The same command then restores the rest.
#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_restore_continues() -> Result<()> {
    let old = Cluster::start(1).await?;
    let destination = &old.scratch("archive");
    let tenants = names(60);
    on_each(&old.client()?, &tenants, CREATE).await?;
    run(&old, &["archive", "on", "--all", destination])?;

    let new = Cluster::start(1).await?;
    let restore = ["restore", "--all", destination, "--as-of=latest", "--verbose"];
    let (code, said) = after_first_line(&new, &restore, async |send| send("-INT")).await?;
    ensure!(code == Some(1) && said.contains("run the command again"), "{said}");
    ensure!(!said.contains("erased keys"), "{said}");
    let first = sorted_names(&new).await?.remove(0);
    on_each(&new.client()?, &[&first], CHANGE).await?;

    warned(&new.quire(&restore[..4])?, &format!("{first} was restored before"))?;
    assert_eq!(sorted_names(&new).await?, tenants);
    assert_eq!(values(&new, [&first, "t_0059"]).await?, [2, 1]);
    Ok(())
}

/// A swap could make the command save one database twice, and the other not at all.
#[tokio::test(flavor = "multi_thread")]
async fn a_swap_of_names_during_a_backup_is_no_success() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client()?;
    on_each(&client, &names(200), CREATE).await?;

    let swap = async |_: &dyn Fn(&str) -> Result<()>| {
        // The first line may be that of any tenant among the first eight.
        for (first, last) in names(8).iter().zip(&names(200)[192..]) {
            for (from, to) in [(&**first, "aside"), (last, first), ("aside", last)] {
                client.rename_database(from, to).await?;
            }
        }
        Ok(())
    };
    let backup = ["backup", "t_*", &cluster.scratch("backups")];
    let (code, said) = after_first_line(&cluster, &backup, swap).await?;
    ensure!(code == Some(1) && said.contains("has passed to another database"), "{said}");
    Ok(())
}

/// A check of the tokens at the start is not enough. A new customer could take a name afterwards,
/// and lose its rows to an old one's.
#[tokio::test(flavor = "multi_thread")]
async fn a_restore_replaces_no_tenant_that_is_new_since_its_start() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client()?;
    let destination = &cluster.scratch("backups");
    on_each(&client, &names(200), CREATE).await?;
    run(&cluster, &["backup", "t_*", destination])?;

    let restore = ["restore", "t_*", destination, "--replace", "--verbose"];
    let (code, said) = after_first_line(&cluster, &restore, async |_| {
        client.drop_database("t_0199").await?;
        on_each(&cluster.client()?, &["t_0199"], "CREATE TABLE t AS SELECT 7 AS n").await
    })
    .await?;
    ensure!(
        code == Some(1) && said.contains("t_0199: it was dropped, created or renamed"),
        "{said}"
    );
    assert_eq!(values(&cluster, ["t_0199"]).await?, [7]);
    Ok(())
}

/// A run must not pass without a tenant that is renamed meanwhile. And a rename warns if it takes a
/// database out of the schedule of a set.
#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_of_a_set_loses_no_renamed_database_silently() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client()?;
    let destination = &cluster.scratch("backups");
    on_each(&client, &names(200), CREATE).await?;
    on_each(&client, &["t_last", "own"], CREATE).await?;
    let add = |which| {
        run(&cluster, &["backup", "schedule", "add", which, destination, "--every=1h", "--keep=2"])
    };
    add("t_*")?;

    let has_backup = |name| files(destination, name).is_ok_and(|it| !it.is_empty());
    wait_for("the first backup", async || {
        Ok((!file_names(Path::new(destination))?.is_empty()).then_some(()))
    })
    .await?;
    client.rename_database("t_last", "t_renamed").await?;
    wait_for("the run", async || Ok((client.schedules().await?[0].succeeded_ms > 0).then_some(())))
        .await?;
    ensure!(has_backup("t_last") || has_backup("t_renamed"));

    add("own")?;
    warned(&cluster.quire(&["database", "rename", "own", "t_own"])?, "t_* leaves t_own out")?;
    warned(
        &cluster.quire(&["database", "rename", "t_renamed", "left"])?,
        "makes no backups of left",
    )
}
