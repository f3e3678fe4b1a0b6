//! The users and settings that `quire restore --all` brings back, and those that it leaves.

use super::*;

/// Makes a key, and has the cluster encrypt for it. Adds the private key to the file `identity`.
pub(super) fn change_key(cluster: &Cluster, identity: &str) -> Result<String> {
    let file = format!("{identity}.new");
    let public = run(cluster, &format!("backup keygen {file}"))?.trim().to_owned();
    let earlier = fs::read_to_string(identity).unwrap_or_default();
    fs::write(identity, earlier + &fs::read_to_string(&file)?)?;
    fs::remove_file(file)?;
    run(cluster, &format!("backup encrypt {public}"))?;
    Ok(public)
}

async fn can_write(cluster: &Cluster, token: &str) -> Result<bool> {
    let mut http = http(cluster).with("authorization", &format!("Bearer {}", token.trim()));
    Ok(http.send("POST /db/shop/query", "INSERT INTO t VALUES(0)").await?.status == 200)
}

/// An operator removes a user, changes the key, and then sets the cluster back in time. The data
/// goes back, but the removed user and the old key must not.
#[tokio::test(flavor = "multi_thread")]
async fn going_back_in_time_revives_no_user_and_no_key() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    let identity = cluster.scratch("identity");
    change_key(&cluster, &identity)?;
    run(&cluster, "user add ann --role shop=write")?;
    let token = run(&cluster, "user token ann")?;
    run(&cluster, "access on")?;
    let time = moment().await;
    run(&cluster, "user remove ann")?;
    let new_key = change_key(&cluster, &identity)?;
    run(&cluster, &format!("archive on shop {destination} --keep 90d"))?;

    let all = format!("restore --all {destination} --as-of {time} --replace --identity {identity}");
    says(&cluster, &all, 0, &["--with-users would set the user ann, with shop=write"])?;
    ensure!(!can_write(&cluster, &token).await?, "the removed user is back");
    says(&cluster, "backup encrypt", 0, &[&new_key])?;
    let status = run(&cluster, "archive status --mode csv")?;
    ensure!(!status.contains("30d"), "{status}");

    says(&cluster, &format!("{all} --with-users --dry-run"), 0, &["would set the user ann"])?;
    ensure!(!can_write(&cluster, &token).await?, "a dry run has changed the users");
    let changes = ["set the user ann", &format!("set the token {} of ann", &token[3..11])];
    says(&cluster, &format!("{all} --with-users"), 0, &changes)?;
    ensure!(can_write(&cluster, &token).await?);
    Ok(())
}

/// A new cluster goes back to a time before encryption began. It has its automatic admin, and gets
/// the old users all the same. Its files must be encrypted for the last key.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_gets_the_users_of_the_time_and_the_last_key() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&old, "user add ann --role shop=write")?;
    let token = run(&old, "user token ann")?;
    let time = moment().await;
    let identity = old.scratch("identity");
    let key = change_key(&old, &identity)?;
    settle(&old).await?;
    old.kill(1)?;
    let earlier = files(&destination)?;

    // Without the private key, the last public one is unknown.
    let new = Cluster::start(1).await?;
    run(&new, "access on")?;
    let all = format!("restore --all {destination} --as-of {time} --replace");
    says(&new, &format!("{all} --dry-run"), 1, &["give its private key"])?;

    let changes =
        [&format!("set encryption for {key}")[..], &format!("archive of shop to {destination}")];
    says(&new, &format!("{all} --identity {identity}"), 0, &changes)?;
    ensure!(can_write(&new, &token).await?, "the old user is not back");
    run(&new, &format!("archive on shop {destination}"))?;
    let mut written = files(&destination)?;
    written.retain(|it| !earlier.contains(it));
    let is_encrypted = |file: &PathBuf| file.extension().is_some_and(|it| it == "age");
    ensure!(!written.is_empty() && written.iter().all(is_encrypted), "{written:?}");
    Ok(())
}

/// Staging restores from a copy of production's destination. The settings in it name the original.
#[tokio::test(flavor = "multi_thread")]
async fn a_destination_that_was_not_named_is_not_written() -> Result<()> {
    let (mut production, destination) = start_with_shop(Options::new(1), &[1]).await?;
    let [copy, backups] = ["copy", "backups"].map(|name| production.scratch(name));
    run(&production, &format!("backup schedule add shop {backups} --every 1h --keep 2"))?;
    settle(&production).await?;
    production.kill(1)?;
    copy_dir(Path::new(&destination), Path::new(&copy))?;

    let staging = Cluster::start(1).await?;
    let all = format!("restore --all {copy} --as-of latest --replace");
    let advice = [
        &format!("`quire archive on shop {destination} --keep 30d`")[..],
        &format!("`quire backup schedule add shop {backups} --every 1h --keep 2`"),
    ];
    says(&staging, &all, 0, &advice)?;
    assert_eq!(rows(&staging, "shop").await?, [1]);
    assert_eq!(run(&staging, "archive status --mode jsonl")?, "");
    assert_eq!(run(&staging, "backup schedule list --mode jsonl")?, "");

    let changes =
        [&format!("set the archive of shop to {destination}")[..], "set the schedule of shop"];
    says(&staging, &format!("{all} --write-to {destination} --write-to {backups}"), 0, &changes)?;
    says(&staging, "archive status", 0, &[&destination]).map(drop)
}

/// The lost cluster archived all databases, also later ones. The new one must go on doing so.
#[tokio::test(flavor = "multi_thread")]
async fn the_archive_of_all_databases_comes_back() -> Result<()> {
    let mut old = Cluster::start(1).await?;
    let destination = old.scratch("place");
    create(&old, "shop", [1]).await?;
    run(&old, &format!("archive on --all {destination} --except scratch"))?;
    settle(&old).await?;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    let all = format!("restore --all {destination} --as-of latest");
    says(&new, &all, 0, &["set the archive of all databases"])?;
    for name in ["later", "scratch"] {
        create(&new, name, [2]).await?;
    }
    let status = says(&new, "archive status --mode csv", 0, &["shop,", "later,"])?;
    ensure!(!status.contains("\nscratch,"), "{status}");
    Ok(())
}

/// A new cluster gets the lost one's users, and the operator removes one. The cluster has no user
/// then, but a second restore must not take it for a new one.
#[tokio::test(flavor = "multi_thread")]
async fn a_second_restore_revives_no_user() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&old, "user add ann --role shop=write")?;
    settle(&old).await?;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    let all = format!("restore --all {destination} --as-of latest --no-archives --replace");
    says(&new, &all, 0, &["set the user ann"])?;
    run(&new, "user remove ann")?;
    says(&new, &all, 0, &["--with-users would set the user ann"])?;
    ensure!(!run(&new, "user list")?.contains("ann"));
    Ok(())
}

/// A schedule that kept one backup was removed. If it came back with an earlier time, it would
/// delete the backups of the state that the restore replaces.
#[tokio::test(flavor = "multi_thread")]
async fn going_back_in_time_revives_no_schedule() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    run(&cluster, &format!("backup schedule add shop {destination} --every 1h --keep 1"))?;
    let time = moment().await;
    run(&cluster, &format!("backup schedule remove shop {destination}"))?;

    let all = format!("restore --all {destination} --as-of {time} --replace");
    says(&cluster, &all, 0, &["the schedule of shop", "stays off"])?;
    assert_eq!(run(&cluster, "backup schedule list --mode jsonl")?, "");
    Ok(())
}

/// The new cluster archives already, so each restored database is written out at once.
#[tokio::test(flavor = "multi_thread")]
async fn the_keys_come_back_before_the_first_database() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    let identity = old.scratch("identity");
    change_key(&old, &identity)?;
    settle(&old).await?;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    let own_destination = new.scratch("own");
    run(&new, &format!("archive on --all {own_destination}"))?;
    let said =
        run(&new, &format!("restore --all {destination} --as-of latest --identity {identity}"))?;
    ensure!(said.starts_with("set encryption for"), "{said}");

    settle(&new).await?;
    let mut names =
        Vec::from_iter(files(&own_destination)?.iter().map(|it| it.display().to_string()));
    names.retain(|name| name.contains("_shop."));
    ensure!(!names.is_empty() && names.iter().all(|name| name.ends_with(".age")), "{names:?}");
    Ok(())
}

/// A restore was interrupted after it had set the keys.
#[tokio::test(flavor = "multi_thread")]
async fn the_archived_keys_do_not_keep_the_users_away() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    let identity = old.scratch("identity");
    let public = change_key(&old, &identity)?;
    run(&old, "user add bob --role write")?;
    settle(&old).await?;
    old.kill(1)?;

    let new = Cluster::start(1).await?;
    run(&new, &format!("backup encrypt {public}"))?;
    let all = format!("restore --all {destination} --as-of latest --identity {identity}");
    says(&new, &all, 0, &["set the user bob"]).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_keys_no_plain_copy_is_written() -> Result<()> {
    let (mut old, destination) = start_with_shop(Options::new(1), &[1]).await?;
    let identity = old.scratch("identity");
    let public = change_key(&old, &identity)?;
    run(&old, &format!("backup shop {destination} --encrypt-to {public}"))?;
    settle(&old).await?;
    old.kill(1)?;
    remove_files(&destination, "__quire.")?;

    let new = Cluster::start(1).await?;
    run(&new, &format!("archive on --all {}", new.scratch("own")))?;
    let all = format!("restore --all {destination} --as-of latest --identity {identity}");
    let one = format!("restore shop {destination} --identity {identity} --dry-run");
    for words in [&one, &format!("{one} --as-of latest")] {
        says(&new, words, 1, &["without encryption"])?;
        run(&new, &format!("{words} --allow-plain"))?;
    }
    assert_eq!(databases(&new).await?, [""; 0]);

    says(&new, &all, 1, &[&format!("set encryption for {public}"), "the users and settings"])?;
    assert_eq!(rows(&new, "shop").await?, [1]);
    Ok(())
}

/// The files of an archive that is off stay, and so must the users of their time.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_short_archive_keeps_the_users_of_an_older_one() -> Result<()> {
    let (cluster, destination) = start_with_shop(Options::new(1), &[1]).await?;
    create(&cluster, "cache", []).await?;
    settle(&cluster).await?;
    run(&cluster, "archive off shop")?;
    run(&cluster, &format!("archive on cache {destination} --keep 1h"))?;

    let listed = http(&cluster).ok("GET /archives", "").await?;
    let mut archives = listed["archives"].as_array().context("archives")?.iter();
    let system = archives.find(|it| it["database"] == "_quire").context("the users' archive")?;
    assert_eq!(system["keep_seconds"], 30 * 86_400);
    Ok(())
}
