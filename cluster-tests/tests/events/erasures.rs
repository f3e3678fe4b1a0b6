//! Erased keys on a real node: in later copies, in recorded changes, and after a restore.

mod sources;

use std::process::{Command, Stdio};
use std::sync::Arc;

use anyhow::{Result, ensure};
use cluster_tests::{Cluster, file_names, program};
use quire_events::db::{self, Database, ReadLevel, Statement, WriteId};
use quire_events::erasure::{self, Keys};
use quire_events::schema;

/// Start of each key that a test searches for.
const MARK: &[u8] = b"a key!";

const INSERT: &str = "INSERT INTO ev_key VALUES(?1, ?2)";

/// One node, and the working directory of its operator.
struct Operator {
    cluster: Cluster,
    dir: tempfile::TempDir,
}

impl Operator {
    async fn start() -> Result<Operator> {
        Ok(Operator { cluster: Cluster::start(1).await?, dir: tempfile::tempdir()? })
    }

    fn database(&self, name: &str) -> Result<Arc<dyn Database>> {
        Ok(Arc::new(db::Cluster::new(self.cluster.client()?.database(name))))
    }

    /// Runs a command, checks its exit code, and returns all that it printed.
    fn run(&self, command: &str, code: i32) -> Result<String> {
        let mut quire = Command::new(program()?);
        quire.args(command.split(' ')).args(["--server", &self.cluster.servers()]);
        let output = quire.current_dir(self.dir.path()).stdin(Stdio::null()).output()?;
        let said = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(output.status.code() == Some(code), "{command}: {said}");
        Ok(said)
    }

    fn says(&self, command: &str, code: i32, words: &str) -> Result<()> {
        let said = self.run(command, code)?;
        ensure!(said.contains(words), "{command}: {said}");
        Ok(())
    }

    /// Sends a file to a path below `/db/`, and returns the answer.
    fn upload(&self, file: &str, path: &str) -> Result<serde_json::Value> {
        let mut curl = Command::new("curl");
        curl.args(["-sS", "--fail-with-body", "--noproxy", "*", "-T", file]);
        curl.arg(format!("http://{}/db/{path}", self.cluster.servers()));
        let output = curl.current_dir(self.dir.path()).output()?;
        ensure!(output.status.success(), "{output:?}");
        Ok(serde_json::from_slice(&output.stdout)?)
    }

    /// Counts the keys in all pages of a database. A backup has the same pages, but compressed.
    fn copies(&self, name: &str) -> Result<usize> {
        self.run(&format!("dump {name} {name}.db"), 0)?;
        let bytes = std::fs::read(self.dir.path().join(format!("{name}.db")))?;
        Ok(bytes.windows(MARK.len()).filter(|it| *it == MARK).count())
    }

    /// Returns the lists that commands have left behind.
    fn lists(&self) -> Result<Vec<String>> {
        let mut names = file_names(self.dir.path())?;
        names.retain(|name| name.starts_with("erasures-"));
        Ok(names)
    }
}

/// Returns subjects of mixed lengths, in no order.
fn subjects(count: usize) -> Vec<String> {
    (0..count).map(|n| format!("{}{}", n * 7919 % 10_007, "x".repeat(n * n % 97))).collect()
}

/// An application erases 500 subjects, and then makes a backup. The backup must hold none of their
/// keys, although page splits copy rows. The recorded change of an erasure must not hold the key
/// either.
#[tokio::test(flavor = "multi_thread")]
async fn no_later_copy_and_no_change_has_an_erased_key() -> Result<()> {
    let operator = Operator::start().await?;
    let (subjects, key) = (subjects(500), [MARK, &[7; 26]].concat());
    let db = operator.database("shop")?;
    schema::create_schema(&*db).await?;
    for chunk in subjects.chunks(50) {
        let insert = |subject: &String| Statement::new(INSERT).bind(subject).bind(&key[..]);
        db.write(&WriteId::random(), chunk.iter().map(insert).collect::<Vec<_>>().into()).await?;
        erasure::erase_all(&*db, &chunk[..10]).await?;
    }
    erasure::erase_all(&*db, &subjects).await?;
    assert_eq!(operator.copies("shop")?, 0);

    operator.run("changes on shop", 0)?;
    let keys = Keys::open(db.clone()).await?;
    keys.seal("ann", b"tea").await?;
    keys.erase("ann").await?;
    let delete = Statement::new("DELETE FROM ev_key WHERE subject = 'ann'");
    db.write(&WriteId::random(), delete.into()).await?;
    let select = Statement::new("SELECT change FROM _quire_changes ORDER BY position");
    let mut changes = String::new();
    for mut row in db.read(ReadLevel::Linearizable, select).await? {
        changes += &row.take::<String>(0)?;
    }
    ensure!(changes.matches(r#""table":"ev_key""#).count() == 3, "{changes}");
    ensure!(!changes.contains("secret") && !changes.contains("base64"), "{changes}");

    // A file from elsewhere has copies already. One VACUUM removes them, and makes no new ones.
    let file = rusqlite::Connection::open(operator.dir.path().join("old.db"))?;
    file.execute_batch(
        "PRAGMA secure_delete = OFF; BEGIN; \
         CREATE TABLE ev_key(subject TEXT PRIMARY KEY, secret BLOB NOT NULL) WITHOUT ROWID",
    )?;
    for subject in &subjects {
        file.execute(INSERT, (subject, &key))?;
    }
    file.execute_batch("COMMIT")?;
    drop(file);
    for (name, is_cured) in [("stale", false), ("cured", true)] {
        operator.run(&format!("import {name} old.db"), 0)?;
        if is_cured {
            operator.run(&format!("sql {name} VACUUM"), 0)?;
        }
        erasure::erase_all(&*operator.database(name)?, &subjects).await?;
        assert_eq!(operator.copies(name)? == 0, is_cured, "{name}");
    }
    Ok(())
}

/// After a drop by mistake, the application creates the database again, with an empty list.
#[tokio::test(flavor = "multi_thread")]
async fn the_list_of_a_namesake_is_not_trusted() -> Result<()> {
    let operator = Operator::start().await?;
    let db = operator.database("shop")?;
    schema::create_schema(&*db).await?;
    let keys = Keys::open(db.clone()).await?;
    keys.seal("ann", b"tea").await?;
    operator.run("backup shop backups", 0)?;
    keys.erase("ann").await?;
    let said = operator.run("restore --replace shop backups", 0)?;
    ensure!(!said.contains("warning"), "{said}");

    operator.run("database drop shop", 0)?;
    operator.run("database create shop", 0)?;
    operator.says("restore --replace shop backups", 0, "did not know 1 of the present subjects")
}

/// A restore is killed between its upload and its erasures. The operator runs it again.
#[tokio::test(flavor = "multi_thread")]
async fn the_list_of_a_killed_restore_is_named() -> Result<()> {
    let operator = Operator::start().await?;
    let db = operator.database("shop")?;
    schema::create_schema(&*db).await?;
    Keys::open(db).await?.seal("ann", b"tea").await?;
    operator.run("backup shop backups", 0)?;
    std::fs::write(operator.dir.path().join("erasures-shop-aB3dE9.txt"), "\"ann\"\n")?;
    std::fs::write(operator.dir.path().join("erasures-shop-eu-aB3dE9.txt"), "\"bob\"\n")?;

    operator.says("restore --replace shop backups", 0, "erasures-shop-aB3dE9.txt`")?;
    operator.run("erasures repeat shop erasures-shop-aB3dE9.txt", 0)?;
    let said = operator.run("restore --replace shop backups", 0)?;
    ensure!(!said.contains("warning"), "{said}");
    Ok(())
}

/// The replacement of `main` closes the gate for a moment, and the next list could not be read.
#[tokio::test(flavor = "multi_thread")]
async fn a_gate_keeps_no_erasure_from_being_repeated() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let updates = dir.path().join("schema");
    std::fs::create_dir(&updates)?;
    std::fs::write(updates.join("0001_t.sql"), "CREATE TABLE t(a);")?;
    let options = cluster_tests::Options::new(1).set("schema.dir", &updates.to_string_lossy());
    let operator = Operator { cluster: Cluster::start_with(options).await?, dir };
    let db = operator.database("shop")?;
    schema::create_schema(&*db).await?;
    let keys = Keys::open(db.clone()).await?;
    let ann = keys.seal("ann", b"tea").await?;
    // Other databases are served before the gate has made its own.
    let any_row = Statement::new("SELECT a FROM t");
    operator.database("main")?.read(ReadLevel::Linearizable, any_row).await?;
    operator.run("backup --all backups", 0)?;
    keys.erase("ann").await?;

    operator.says("restore --all --replace backups", 0, "repeated 1 erasure in shop")?;
    operator.run("restore --replace main backups", 0)?;
    operator.says("restore --replace shop backups", 0, "repeated 1 erasure in shop")?;
    assert_eq!(keys.unseal(&ann).await?, None);
    Ok(())
}

/// An operator takes a migration back: first the old build, whose gate stays closed, then the copy.
#[tokio::test(flavor = "multi_thread")]
async fn erasures_are_read_from_behind_a_closed_gate() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let updates = dir.path().join("schema");
    std::fs::create_dir(&updates)?;
    let options = cluster_tests::Options::new(1)
        .set("schema.dir", &updates.to_string_lossy())
        .set("schema.when_gate_fails", "wait");
    let mut operator = Operator { cluster: Cluster::start_with(options).await?, dir };
    let db = operator.database("main")?;
    schema::create_schema(&*db).await?;
    let keys = Keys::open(db.clone()).await?;
    let ann = keys.seal("ann", b"tea").await?;
    operator.run("dump main before.db", 0)?;
    keys.erase("ann").await?;

    std::fs::write(updates.join("0001_t.sql"), "CREATE TABLE t(a);")?;
    operator.cluster.stop(1)?;
    operator.cluster.restart(1)?;
    db.read(ReadLevel::Linearizable, Statement::new("SELECT a FROM t")).await?;
    std::fs::remove_file(updates.join("0001_t.sql"))?;
    operator.cluster.stop(1)?;
    operator.cluster.restart(1)?;

    // This copy has the newer schema, so the gate stays closed. The erasure must reach it too.
    operator.run("dump main newer.db", 0)?;
    let newer = rusqlite::Connection::open(operator.dir.path().join("newer.db"))?;
    newer.execute_batch("UPDATE ev_key SET secret = randomblob(32)")?;
    drop(newer);
    let said = operator.run("import main newer.db --replace --strict", 0)?;
    ensure!(said.contains("repeated 1 erasure in main") && !said.contains("warning"), "{said}");

    let said = operator.run("import main before.db --replace", 0)?;
    ensure!(said.contains("repeated 1 erasure in main") && !said.contains("perhaps"), "{said}");
    ensure!(said.contains("lacks (t)\n") && !said.contains("quire_"), "{said}");
    assert_eq!(keys.unseal(&ann).await?, None);
    Ok(())
}

/// The first update of a gate fails, and leaves its database empty. The operator imports a file,
/// which does not open the gate either. Nothing is lost, and there are no keys.
#[tokio::test(flavor = "multi_thread")]
async fn an_import_behind_a_failed_gate_warns_of_nothing() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let updates = dir.path().join("schema");
    std::fs::create_dir(&updates)?;
    std::fs::write(updates.join("0001_t.sql"), "ALTER TABLE missing ADD COLUMN b;")?;
    std::fs::write(dir.path().join("old.sql"), "CREATE TABLE t(a); INSERT INTO t VALUES(1);")?;
    let options = cluster_tests::Options::new(1)
        .set("schema.dir", &updates.to_string_lossy())
        .set("schema.when_gate_fails", "wait");
    let operator = Operator { cluster: Cluster::start_with(options).await?, dir };
    let has_failed = async || Ok(operator.cluster.log(1).find("the schema gate stays closed"));
    cluster_tests::wait_for("the gate's failure", has_failed).await?;

    for _ in 0..2 {
        let said = operator.run("import main old.sql --replace --strict", 0)?;
        ensure!(said.lines().count() == 1, "{said}");
    }
    Ok(())
}

/// An operator restores a backup from before some erasures. The erased keys must not work again,
/// and the command says so.
#[tokio::test(flavor = "multi_thread")]
async fn a_restore_repeats_the_erasures() -> Result<()> {
    let operator = Operator::start().await?;
    let db = operator.database("shop")?;
    schema::create_schema(&*db).await?;
    let keys = Keys::open(db.clone()).await?;
    let (ann, bob) = (keys.seal("a \"nn\"\n", b"tea").await?, keys.seal("bob", b"rum").await?);
    operator.run("backup shop shop.zst", 0)?;
    operator.run("dump shop shop.db", 0)?;
    keys.erase("a \"nn\"\n").await?;
    let list = operator.run("erasures list shop", 0)?;
    assert_eq!(list, "\"a \\\"nn\\\"\\n\"\n");

    for command in ["restore --replace shop shop.zst", "import --replace shop shop.db"] {
        operator.says(command, 0, "repeated 1 erasure in shop")?;
        assert_eq!(keys.unseal(&ann).await?, None);
    }
    operator.run("restore --replace --no-erasures shop shop.zst", 0)?;
    ensure!(keys.unseal(&ann).await?.is_some());

    let write = |name: &str, text: &str| std::fs::write(operator.dir.path().join(name), text);
    write("saved", &format!("\u{feff}{}\r\n", list.replace('\n', "\r\n")))?;
    write("wrong", "\"bob\"\nann\n")?;
    operator.says("erasures repeat shop wrong", 1, "line 2")?;
    operator.says("erasures repeat shop saved", 0, "repeated 1 erasure")?;
    ensure!(keys.unseal(&ann).await?.is_none() && keys.unseal(&bob).await?.is_some());

    // The database was lost, so only a saved list knows the erasures.
    operator.run("database drop shop", 0)?;
    operator.says("restore --replace lost shop.zst", 0, "erased keys may work again")?;
    operator.says("restore missing shop.zst", 0, "erased keys may work again")?;
    operator.says("restore --erasures saved found shop.zst", 0, "repeated 1 erasure in found")?;
    operator.says("restore --erasures saved found shop.zst", 1, "use --replace")?;
    operator.says("restore --all --erasures saved .", 2, "for one database")?;
    ensure!(operator.lists()?.is_empty());

    operator.run("restore --erasures saved shop shop.zst", 0)?;
    let db = operator.database("shop")?;
    let keys = Keys::open(db.clone()).await?;

    // A wrong file has no keys. The list, of more than one page, stays for the right one.
    erasure::erase_all(&*db, &subjects(1000)).await?;
    write("plain.sql", "CREATE TABLE t(a);\n")?;
    operator.says("import --replace shop plain.sql", 0, "quire erasures repeat shop")?;
    assert_eq!(operator.run("import --replace plain plain.sql", 0)?.lines().count(), 1);
    let restore = format!("restore --replace --erasures {} shop shop.zst", operator.lists()?[0]);
    operator.says(&restore, 0, "repeated 1001 erasures")?;
    assert_eq!(keys.unseal(&ann).await?, None);
    Ok(())
}

/// An operator restores by HTTP. The erasures hold as after the command, and a file without keys
/// does not lose their list.
#[cfg_attr(lacks = "curl", ignore = "needs curl")]
#[tokio::test(flavor = "multi_thread")]
async fn an_upload_repeats_the_erasures() -> Result<()> {
    let operator = Operator::start().await?;
    let db = operator.database("shop")?;
    schema::create_schema(&*db).await?;
    let keys = Keys::open(db.clone()).await?;
    let (ann, bob) = (keys.seal("ann", b"tea").await?, keys.seal("bob", b"rum").await?);
    operator.run("backup shop shop.zst", 0)?;
    operator.run("dump shop shop.db", 0)?;
    keys.erase("ann").await?;

    for (file, path) in [("shop.zst", "shop/backup?replace"), ("shop.db", "shop/file?replace")] {
        let answer = operator.upload(file, path)?;
        ensure!(answer["erasures"] == 1 && answer["warning"].is_null(), "{answer}");
        ensure!(keys.unseal(&ann).await?.is_none() && keys.unseal(&bob).await?.is_some());
    }
    operator.upload("shop.db", "shop/file?replace&no_erasures")?;
    ensure!(keys.unseal(&ann).await?.is_some());

    let answer = operator.upload("shop.db", "lost/file?replace")?;
    ensure!(answer["warning"].to_string().contains("erased keys may work again"), "{answer}");

    let plain = rusqlite::Connection::open(operator.dir.path().join("plain.db"))?;
    plain.execute_batch("CREATE TABLE t(a)")?;
    let answer = operator.upload("plain.db", "plain/file?replace")?;
    ensure!(answer["warning"].is_null(), "{answer}");
    keys.erase("ann").await?;
    let answer = operator.upload("plain.db", "shop/file?replace")?;
    assert_eq!(answer["unrepeated_erasures"], serde_json::json!(["ann"]));
    Ok(())
}
