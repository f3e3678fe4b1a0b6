//! A restore repeats the erasures that its database has had later, wherever those are known.

use super::*;

/// The database `shop`, in which `ann` was erased after the version `before`, and `bob` was not.
/// That version is in `shop.zst`, in `shop.db` and in the directory `destination`.
struct Shop {
    operator: Operator,
    destination: String,
    before: u64,
    ann: Vec<u8>,
    bob: Vec<u8>,
}

impl Shop {
    async fn start(is_archived: bool) -> Result<Shop> {
        let operator = Operator::start().await?;
        let destination = operator.cluster.scratch("place");
        let db = operator.database("shop")?;
        schema::create_schema(&*db).await?;
        if is_archived {
            operator.run(&format!("archive on shop {destination}"), 0)?;
        }
        let keys = Keys::open(db).await?;
        let (ann, bob) = (keys.seal("ann", b"tea").await?, keys.seal("bob", b"rum").await?);
        let before = operator.cluster.client()?.digest("shop", false).await?.version;
        for command in
            ["backup shop shop.zst", "dump shop shop.db", &format!("backup shop {destination}")]
        {
            operator.run(command, 0)?;
        }
        keys.erase("ann").await?;
        Ok(Shop { operator, destination, before, ann, bob })
    }

    /// Says for `ann` and `bob` whether their keys work.
    async fn works(&self, db: Arc<dyn Database>) -> Result<[bool; 2]> {
        let keys = Keys::open(db).await?;
        Ok([keys.unseal(&self.ann).await?.is_some(), keys.unseal(&self.bob).await?.is_some()])
    }

    /// Runs a command that must make the database `name` with the erasure, and warn of no keys.
    async fn stays_erased(&self, command: &str, name: &str) -> Result<()> {
        let said = self.operator.run(command, 0)?;
        ensure!(!said.contains("may work again"), "{command}: {said}");
        assert_eq!(self.works(self.operator.database(name)?).await?, [false, true], "{command}");
        Ok(())
    }

    async fn works_in_file(&self, name: &str) -> Result<[bool; 2]> {
        let path = self.operator.dir.path().join(name);
        self.works(db::sqlite(path, db::PoolOptions::default())).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_the_past_gets_the_erasures_of_the_live_database() -> Result<()> {
    let shop = Shop::start(true).await?;
    let Shop { operator, destination, before, .. } = &shop;
    shop.stays_erased(&format!("restore shop --as-of {before} --into a"), "a").await?;
    shop.stays_erased(&format!("restore shop {destination} --into b"), "b").await?;

    operator.run(&format!("restore shop --as-of {before} --file erased.db"), 0)?;
    assert_eq!(shop.works_in_file("erased.db").await?, [false, true]);
    operator.run(&format!("restore shop --as-of {before} --file then.db --no-erasures"), 0)?;
    assert_eq!(shop.works_in_file("then.db").await?, [true, true]);
    let erased = "SELECT(subject)FROM(ev_key)WHERE(secret=zeroblob(32))";
    operator.says(&format!("sql shop --as-of {before} --mode csv {erased}"), 0, "\nann\r\n")?;

    // After a swap, the erasures go on in the database that has taken the name.
    operator.run("database rename shop old", 0)?;
    shop.stays_erased("restore c shop.zst", "c").await?;
    operator.run("database rename a shop", 0)?;
    Keys::open(operator.database("shop")?).await?.erase("bob").await?;
    operator.says("restore d shop.zst", 0, "repeated 2 erasures in d")
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_drop_the_archive_has_the_erasures() -> Result<()> {
    let shop = Shop::start(true).await?;
    let Shop { operator, destination, before, .. } = &shop;
    operator.run("database drop shop", 0)?;
    shop.stays_erased(&format!("restore shop --as-of {before} --into a"), "a").await?;
    shop.stays_erased("restore b shop.zst", "b").await?;
    shop.stays_erased("import shop shop.db", "shop").await?;

    // The application creates the database again, with an empty list.
    operator.run("database drop shop", 0)?;
    operator.run("database create shop", 0)?;
    shop.stays_erased(&format!("restore --replace shop {destination}"), "shop").await
}

/// Another customer has got the name, and has erased a subject of their own.
#[tokio::test(flavor = "multi_thread")]
async fn a_namesake_erases_nothing_in_a_copy() -> Result<()> {
    let shop = Shop::start(true).await?;
    shop.operator.run("database drop shop", 0)?;
    shop.operator.run("database create shop", 0)?;
    let other = shop.operator.database("shop")?;
    schema::create_schema(&*other).await?;
    Keys::open(other).await?.erase("bob").await?;
    shop.stays_erased("restore a shop.zst", "a").await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_of_a_lost_cluster_has_the_erasures() -> Result<()> {
    let mut shop = Shop::start(true).await?;
    shop.operator.cluster.stop(1)?;
    let (destination, before) = (shop.destination.clone(), shop.before);
    let file = format!("restore shop {destination} --as-of {before} --file erased.db --timeout 1s");
    shop.operator.run(&file, 0)?;
    assert_eq!(shop.works_in_file("erased.db").await?, [false, true]);

    let new = Cluster::launch(cluster_tests::Options::new(1))?;
    new.wait_for_roles("V").await?;
    let _lost = std::mem::replace(&mut shop.operator.cluster, new);
    shop.stays_erased(&format!("restore shop {destination} --as-of {before} --into a"), "a")
        .await?;
    shop.stays_erased(&format!("restore shop {destination} --into b"), "b").await
}

/// Without an archive, only a later backup knows the erasure. The newest one needs no other.
#[tokio::test(flavor = "multi_thread")]
async fn an_older_backup_gets_the_erasures_of_the_newest() -> Result<()> {
    let shop = Shop::start(false).await?;
    let Shop { operator, destination, .. } = &shop;
    let older = file_names(format!("{destination}/shop").as_ref())?.remove(0);
    operator.run(&format!("backup shop {destination}"), 0)?;
    operator.run("database drop shop", 0)?;

    operator.says(
        &format!("restore a {destination}/shop/{older}"),
        0,
        "repeated 1 erasure in a",
    )?;
    operator.run(&format!("restore shop {destination}"), 0)?;
    for name in ["a", "shop"] {
        assert_eq!(shop.works(operator.database(name)?).await?, [false, true]);
    }
    Ok(())
}

/// The end of the archive is damaged. Only a database with keys needs it.
#[tokio::test(flavor = "multi_thread")]
async fn erasures_that_cannot_be_read_stop_the_restore() -> Result<()> {
    let shop = Shop::start(true).await?;
    let Shop { operator, destination, .. } = &shop;
    operator.run("database drop shop", 0)?;
    operator.run("restore shop --as-of latest --dry-run", 0)?;
    for directory in std::fs::read_dir(format!("{destination}/_archive"))? {
        for file in std::fs::read_dir(directory?.path()).into_iter().flatten() {
            let path = file?.path();
            if path.to_string_lossy().ends_with("_shop.db.zst") {
                std::fs::write(path, "damaged")?;
            }
        }
    }

    for command in ["restore a shop.zst --dry-run", "restore a shop.zst", "import shop shop.db"] {
        let said = operator.run(command, 1)?;
        ensure!(said.contains("erasures of shop") && said.contains("--no-erasures"), "{said}");
    }
    ensure!(operator.cluster.client()?.databases().await?.is_empty());
    operator.run("restore a shop.zst --no-erasures", 0)?;
    assert_eq!(shop.works(operator.database("a")?).await?, [true, true]);
    std::fs::write(operator.dir.path().join("plain.sql"), "CREATE TABLE t(a);")?;
    operator.run("import shop plain.sql", 0).map(drop)
}

#[cfg_attr(lacks = "curl", ignore = "needs curl")]
#[tokio::test(flavor = "multi_thread")]
async fn an_upload_gets_the_erasures_of_its_source() -> Result<()> {
    let shop = Shop::start(true).await?;
    let upload = async |file: &str, name: &str, kind: &str| {
        let answer = shop.operator.upload(file, &format!("{name}/{kind}"))?;
        ensure!(answer["erasures"] == 1 && answer["warning"].is_null(), "{answer}");
        assert_eq!(shop.works(shop.operator.database(name)?).await?, [false, true]);
        Ok(())
    };
    upload("shop.zst", "a", "backup").await?;
    shop.operator.run("database drop shop", 0)?;
    upload("shop.zst", "b", "backup").await?;
    upload("shop.db", "shop", "file").await
}
