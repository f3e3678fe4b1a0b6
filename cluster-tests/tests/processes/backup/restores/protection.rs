//! No restore gives a token another customer's rows, and no encrypted data is written out plain.

use super::settings::change_key;
use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_new_customers_token_never_reaches_the_old_customers_rows() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let destination = cluster.scratch("place");
    create(&cluster, "t_acme", [1]).await?;
    run(&cluster, "user add app --role t_*=write")?;
    run(&cluster, "user token app --database t_acme")?;
    run(&cluster, &format!("backup t_acme {destination}"))?;
    let restore = format!("restore t_acme {destination}");
    let backup = http(&cluster).send("GET /db/t_acme/backup", "").await?.body;
    let upload = async |options: &str| {
        let line = format!("PUT /db/t_acme/backup?replace{options}");
        http(&cluster).send_bytes(&line, backup.clone()).await
    };
    for row in [5, 6] {
        insert(&cluster, "t_acme", [row]).await?;
        assert_eq!(upload("").await?.status, 200);
    }
    run(&cluster, &format!("{restore} --replace"))?;

    run(&cluster, "database drop t_acme")?;
    run(&cluster, "user token app --database t_acme")?;
    let refused = |words: &str| says(&cluster, words, 1, &["--keep-tokens", "nothing was changed"]);
    refused(&restore)?;
    run(&cluster, "database create t_acme")?;
    refused(&restore)?;
    create(&cluster, "t_acme", [2]).await?;
    refused(&format!("{restore} --replace"))?;
    refused(&format!("restore --all {destination} --replace"))?;
    upload("").await?.refuses(400, "REFUSED")?;
    assert_eq!(rows(&cluster, "t_acme").await?, [2]);

    assert_eq!(upload("&keep_tokens").await?.status, 200);
    run(&cluster, &format!("{restore} --replace --keep-tokens"))?;
    assert_eq!(rows(&cluster, "t_acme").await?, [1]);

    // A new cluster may get its users first.
    let new = Cluster::start(1).await?;
    run(&new, "user add app --role t_acme=write")?;
    run(&new, &format!("restore --all {destination}")).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovered_database_keeps_its_tokens_without_an_archive_too() -> Result<()> {
    let mut cluster = Cluster::start(2).await?;
    let destination = cluster.scratch("place");
    create(&cluster, "shop", [1]).await?;
    run(&cluster, "user add app --role shop=write")?;
    run(&cluster, &format!("backup shop {destination}"))?;
    insert(&cluster, "shop", [2]).await?;
    let before = id_of(&cluster)?;
    cluster.kill_all()?;
    printed(
        &cluster_tests::commands::quire()?
            .args(["cluster", "recover", "--yes"])
            .arg(cluster.dir(1))
            .output()?,
    )?;
    cluster.restart(1)?;

    let is_noted =
        async || Ok(run(&cluster, "cluster name --json").ok().filter(|it| it.contains(&before)));
    wait_for("the record of the recovery", is_noted).await?;
    run(&cluster, &format!("restore shop {destination} --replace"))?;
    assert_eq!(rows(&cluster, "shop").await?, [1]);
    Ok(())
}

/// The export is later than the backups, or earlier than the name's new customer.
#[tokio::test(flavor = "multi_thread")]
async fn an_import_of_users_gives_no_token_another_database() -> Result<()> {
    let old = Cluster::start(1).await?;
    let [destination, first, second] = ["place", "first", "second"].map(|it| old.scratch(it));
    run(&old, "user add app --role t_*=write")?;
    for name in ["t_acme", "t_stays"] {
        create(&old, name, [1]).await?;
        run(&old, &format!("user token app --database {name}"))?;
    }
    run(&old, &format!("backup --all {destination}"))?;
    run(&old, &format!("user export {first}"))?;
    run(&old, "database drop t_acme")?;
    create(&old, "t_acme", [2]).await?;
    run(&old, "user token app --database t_acme")?;
    run(&old, &format!("user export {second}"))?;
    let refusal = ["tokens and roles of t_acme are left out", "--keep-tokens"];
    says(&old, &format!("user import {first}"), 1, &refusal)?;

    let new = Cluster::start(1).await?;
    run(&new, &format!("restore --all {destination}"))?;
    says(&new, &format!("user import {second}"), 1, &refusal)?;
    let tokens = async || {
        let users = http(&new).ok("GET /accounts", "").await?;
        anyhow::Ok(users["users"][0]["tokens"].as_array().map_or(0, Vec::len))
    };
    assert_eq!(tokens().await?, 1);
    let said = says(&new, &format!("user import {first}"), 0, &[])?;
    ensure!(!said.contains("note:"), "{said}");
    run(&new, &format!("user import {second} --keep-tokens"))?;
    assert_eq!(tokens().await?, 3);

    // Databases that come from dumps have no history to compare.
    let moved = Cluster::start(1).await?;
    create(&moved, "t_acme", [2]).await?;
    run(&moved, &format!("user import {second}")).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_stored_export_with_lineages_is_read() -> Result<()> {
    const SAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/data/saved-accounts-3.json");
    let (old, new) = (Cluster::start(1).await?, Cluster::start(1).await?);
    create(&old, "shop", [1]).await?;
    run(&old, &format!("backup shop {}", old.scratch("place")))?;
    run(&new, &format!("restore shop {}", old.scratch("place")))?;
    says(&new, &format!("user import {SAMPLE}"), 1, &["roles of shop are left out"]).map(drop)
}

fn is_encrypted(destination: &str) -> Result<bool> {
    let names = file_names(&Path::new(destination).join("shop"))?;
    Ok(!names.is_empty() && names.iter().all(|it| it.ends_with(".zst.age")))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_by_hand_has_the_clusters_keys() -> Result<()> {
    let mut cluster = Cluster::start(2).await?;
    create(&cluster, "shop", [1]).await?;
    let identity = cluster.scratch("identity");
    change_key(&cluster, &identity)?;
    run(&cluster, "user add ann --role shop=admin")?;
    let token = cluster.scratch("token");
    fs::write(&token, run(&cluster, "user token ann")?)?;

    let [all, one, alone, file] = ["all", "one", "alone", "shop.zst"].map(|it| cluster.scratch(it));
    run(&cluster, &format!("backup --all {all}"))?;
    run(&cluster, &format!("backup shop {file}"))?;
    run(&cluster, &format!("backup verify {file}"))?;
    run(&cluster, &format!("backup shop {file}.age"))?;
    run(&cluster, &format!("backup verify {file}.age --identity {identity}"))?;
    let follower = cluster.address(2).to_owned();
    printed(&cluster.quire(&["backup", "shop", &one, "--at", &follower])?)?;
    run(&cluster, "access on")?;
    printed(&cluster.quire(&["backup", "shop", &one, "--token-file", &token])?)?;
    ensure!(is_encrypted(&all)? && is_encrypted(&one)?);

    run(&cluster, "access off")?;
    printed(&cluster.quire(&["backup", "shop", &one, "--at", &follower])?)?;
    cluster.kill(1)?;
    printed(&cluster.quire(&["backup", "shop", &alone, "--at", &follower])?)?;
    ensure!(is_encrypted(&alone)?, "a member without a leader knows the keys too");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn encrypted_backups_reach_no_plain_archive() -> Result<()> {
    let old = Cluster::start(1).await?;
    create(&old, "shop", [1]).await?;
    let (identity, destination) = (old.scratch("identity"), old.scratch("place"));
    let given_up = change_key(&old, &identity)?;
    let key = change_key(&old, &identity)?;
    run(&old, &format!("backup --all {destination}"))?;

    let other = Cluster::start(1).await?;
    run(&other, &format!("archive on --all {} --except scratch", other.scratch("plain")))?;
    let one = format!("restore shop {destination} --identity {identity}");
    says(&other, &one, 1, &["--allow-plain", "nothing was changed"])?;
    run(&other, &format!("{one} --into scratch"))?;
    run(&other, &format!("{one} --allow-plain"))?;

    let new = Cluster::start(1).await?;
    run(&new, &format!("restore --all {destination} --identity {identity}"))?;
    let keys = says(&new, "backup encrypt", 0, &[&key])?;
    ensure!(!keys.contains(&given_up), "{keys}");

    run(&old, &format!("archive on shop {destination}"))?;
    for words in [one.clone(), format!("{one} --as-of latest")] {
        let new = Cluster::start(1).await?;
        create(&new, "sessions", [1]).await?;
        says(&new, &words, 0, &[&format!("set encryption for {key}\n")])?;
        run(&new, &format!("backup shop {}", new.scratch("again")))?;
        ensure!(is_encrypted(&new.scratch("again"))?);
    }
    Ok(())
}
