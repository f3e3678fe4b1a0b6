//! Updates rebuild a parent table, in the ways of SQLite's manual and of migration tools. The child
//! rows must stay, although in SQLite `PRAGMA foreign_keys = OFF` does nothing inside a
//! transaction.

use std::sync::Arc;

use quire_fake_disk::FakeDisk;
use quire_schema::{Database, Replicated, Schema, Status, Update};

use super::adoption::{app, ensure, local, node};
use super::support::{On, Scripted, execute, select};
use crate::trio::Trio;

const TABLES: &str = "CREATE TABLE parent(id INTEGER PRIMARY KEY);
    CREATE TABLE child(id REFERENCES parent ON DELETE CASCADE);
    INSERT INTO parent VALUES (1), (2), (3), (4); INSERT INTO child SELECT id FROM parent;";

const REBUILD: &str = "CREATE TABLE copy(id INTEGER PRIMARY KEY, name);
    INSERT INTO copy(id) SELECT id FROM parent;
    DROP TABLE parent; ALTER TABLE copy RENAME TO parent;";

/// Deletes a parent row and inserts it again. The child row stays only with foreign keys off.
const REPLACE: &str = "DELETE FROM parent WHERE id = 1; INSERT INTO parent(id) VALUES (1);";

const ALL: [&str; 4] = ["1", "2", "3", "4"];

/// Returns a replicated and a local database. Both have the update [`TABLES`].
async fn both(trio: &Trio, name: &str) -> [Arc<dyn Database>; 2] {
    let both: [Arc<dyn Database>; 2] = [Arc::new(Replicated::new(trio.client(), name)), local()];
    for database in &both {
        upgrade(database, &[]).await.unwrap();
    }
    both
}

async fn upgrade(database: &Arc<dyn Database>, updates: &[&str]) -> Result<Status, String> {
    ensure(node(database, 1, app(&[&[TABLES][..], updates].concat()))).await
}

/// Returns the child rows, and checks that the next transaction has foreign keys on.
async fn children(database: &Arc<dyn Database>) -> Vec<String> {
    assert_eq!(select(&**database, "PRAGMA foreign_keys").await, ["1"]);
    select(&**database, "SELECT id FROM child ORDER BY id").await
}

#[tokio::test(start_paused = true)]
async fn each_form_of_a_rebuild_keeps_the_child_rows() {
    let prisma = format!(
        "-- RedefineTables\nPRAGMA defer_foreign_keys=ON;\nPRAGMA foreign_keys=OFF;\n{REBUILD}
         PRAGMA foreign_key_check;\nPRAGMA foreign_keys=ON;\nPRAGMA defer_foreign_keys=OFF;"
    );
    let drizzle = format!(
        "PRAGMA foreign_keys=OFF;--> statement-breakpoint\n{REBUILD}
         PRAGMA foreign_keys=ON;--> statement-breakpoint\n{REBUILD}"
    );
    let alembic = format!(
        "CREATE TABLE alembic_version(version_num); {REBUILD}
         INSERT INTO alembic_version (version_num) VALUES ('ae1') RETURNING version_num;"
    );
    let through_temp = "CREATE TEMP TABLE old AS SELECT id FROM parent; DROP TABLE parent;
        CREATE TABLE parent(id INTEGER PRIMARY KEY); INSERT INTO parent SELECT id FROM old;
        DROP TABLE old;";
    let moved_aside = "PRAGMA foreign_keys = 0; PRAGMA legacy_alter_table = 1;
        ALTER TABLE parent RENAME TO old; CREATE TABLE parent(id INTEGER PRIMARY KEY);
        INSERT INTO parent SELECT id FROM old; DROP TABLE old;";
    let refilled = format!(
        "CREATE TABLE saved AS SELECT * FROM child; {REBUILD}
         INSERT INTO child SELECT * FROM saved; DROP TABLE saved;"
    );
    let completed =
        refilled.replace("* FROM child", "id FROM parent WHERE id NOT IN (SELECT id FROM child)");
    let spelled = format!("pragma main.\"FOREIGN_KEYS\"('no'); {REPLACE}");
    let forms: [&str; 8] =
        [&prisma, &drizzle, &alembic, through_temp, moved_aside, &refilled, &completed, &spelled];
    let trio = Trio::start().await;
    for (at, update) in forms.into_iter().enumerate() {
        for database in both(&trio, &format!("form{at}")).await {
            assert_eq!(upgrade(&database, &[update]).await, Ok(Status::Ready), "{update}");
            assert_eq!(children(&database).await, ALL, "{update}");
            assert_eq!(select(&*database, "PRAGMA legacy_alter_table").await, ["0"]);
        }
    }
    trio.stop_all().await;
}

/// An update seems to save the child rows, so its rebuild would fire the cascade. But it does not
/// put them back, or the cascade reaches a third table.
#[tokio::test(start_paused = true)]
async fn a_rebuild_that_would_lose_rows_is_refused() {
    let saves = format!("CREATE TABLE saved AS SELECT * FROM child; {REBUILD}");
    let derives = format!("{saves} INSERT INTO child SELECT 1 FROM saved");
    let filters = format!("{saves} INSERT INTO child SELECT * FROM saved WHERE id = 1");
    let reaches = format!(
        "CREATE UNIQUE INDEX one ON child(id);
         CREATE TABLE toy(id REFERENCES child(id) ON DELETE CASCADE); INSERT INTO toy VALUES (1);
         {saves} INSERT INTO child SELECT * FROM saved"
    );
    let trio = Trio::start().await;
    for database in both(&trio, "lossy").await {
        for update in [&derives, &filters, &reaches] {
            let error = upgrade(&database, &[update]).await.unwrap_err();
            assert!(error.contains("to keep them, switch foreign keys off"), "{error}");
            assert_eq!(children(&database).await, ALL);
        }
        let accepted = app(&[TABLES, &filters]).running_as_written("0002_a.sql").unwrap();
        ensure(node(&database, 1, accepted)).await.unwrap();
        assert_eq!(children(&database).await, ["1"]);
    }
    trio.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn updates_of_both_kinds_are_one_transaction() {
    let off = format!("PRAGMA foreign_keys = OFF; {REBUILD} {REPLACE}");
    let within = format!("{off} PRAGMA foreign_keys = ON; DELETE FROM parent WHERE id = 3;");
    let [first, last] = [2, 4].map(|id| format!("DELETE FROM parent WHERE id = {id}"));
    let updates = [&*first, &within, &off, &last];
    let trio = Trio::start().await;
    for database in both(&trio, "mixed").await {
        for failing in ["PRAGMA foreign_keys = OFF; DROP TABLE absent", "DROP TABLE absent"] {
            let error = upgrade(&database, &[&updates[..], &[failing]].concat()).await.unwrap_err();
            assert!(error.contains("no such table: absent"), "{error}");
            assert_eq!(children(&database).await, ALL);
            assert_eq!(select(&*database, "SELECT schema FROM quire_nodes").await, ["3"]);
        }
        assert_eq!(upgrade(&database, &updates).await, Ok(Status::Ready));
        assert_eq!(children(&database).await, ["1"]);
    }
    for database in both(&trio, "dropped").await {
        // Without a copy, this is no rebuild.
        let drops = "DROP TABLE parent; CREATE TABLE parent(id UNIQUE)";
        assert!(upgrade(&database, &[drops]).await.unwrap_err().contains("run-as-written"));
        assert_eq!(children(&database).await, ALL);
        let as_written = app(&[TABLES, drops]).running_as_written("0002_a.sql").unwrap();
        ensure(node(&database, 1, as_written)).await.unwrap();
        assert!(children(&database).await.is_empty());
    }
    for database in both(&trio, "unlinked").await {
        upgrade(&database, &["UPDATE child SET id = NULL; DROP TABLE parent"]).await.unwrap();
        assert_eq!(children(&database).await.len(), ALL.len());
    }
    trio.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn an_update_that_leaves_orphans_is_refused() {
    let trio = Trio::start().await;
    for database in both(&trio, "orphans").await {
        for (update, count) in [
            ("PRAGMA foreign_keys = OFF; DELETE FROM parent WHERE id > 2", 2),
            (&*REBUILD.replace("FROM parent", "FROM parent LIMIT 1"), 3),
            (
                "ALTER TABLE parent RENAME TO old; CREATE TABLE parent AS SELECT * FROM old; DROP TABLE old",
                4,
            ),
        ] {
            let error = upgrade(&database, &[update]).await.unwrap_err();
            let words =
                format!("0002_a.sql: FOREIGN KEY constraint failed: the file leaves {count}");
            assert!(error.contains(&format!("{words} rows of child")), "{error}");
            assert_eq!(children(&database).await, ALL);
        }
    }
    // An imported database may have broken references, and keys that SQLite cannot check.
    let [database, _] = both(&trio, "imported").await;
    let broken = "PRAGMA foreign_keys = OFF; INSERT INTO child VALUES (9);
        CREATE TABLE odd(id REFERENCES child(id))";
    trio.client().database("imported").session().execute(broken, ()).await.unwrap();
    let update = "PRAGMA foreign_keys = OFF; DROP TABLE parent;
        CREATE TABLE parent(id INTEGER PRIMARY KEY); INSERT INTO parent VALUES (1), (2), (3), (4)";
    assert_eq!(upgrade(&database, &[update]).await, Ok(Status::Ready));
    assert_eq!(children(&database).await.len(), 5);
    trio.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_patch_a_function_a_script_and_a_flattened_schema_switch_too() {
    let off = format!("PRAGMA foreign_keys = OFF; {REPLACE}");
    let trio = Trio::start().await;
    for database in both(&trio, "others").await {
        let disk = FakeDisk::new();
        quire_disk::replace(&disk, "patch.global.sql", off.as_bytes()).unwrap();
        let mut module = app(&[TABLES]);
        module.add(Update::function("rust", |tx| {
            Box::pin(async move {
                tx.execute("PRAGMA foreign_keys = OFF", vec![]).await?;
                quire_schema::script(tx, "inner", REBUILD).await?;
                tx.execute("DELETE FROM parent WHERE id = 1", vec![]).await?;
                tx.execute("INSERT INTO parent(id) VALUES (1)", vec![]).await?;
                Ok(())
            })
        }));
        ensure(node(&database, 1, module).file_system(Arc::new(disk))).await.unwrap();
        execute(&*database, &off).await;
        assert_eq!(children(&database).await, ALL);
    }
    trio.stop_all().await;
    let (mut schema, database) = (Schema::of([app(&[TABLES])]).unwrap(), local());
    schema.fresh(format!("{TABLES} {off}"));
    schema.ensure(&*database).await.unwrap();
    assert_eq!(children(&database).await, ALL);
    let mut tx = database.begin().await.unwrap();
    tx.execute("PRAGMA foreign_keys = ON", vec![]).await.unwrap();
    let error = tx.execute("PRAGMA foreign_keys = OFF", vec![]).await.unwrap_err();
    assert!(error.text.contains("no effect"), "{error}");
}

/// A leader of Quire 0.14 refuses the gate's switch, and plain SQLite ignores it.
#[tokio::test]
async fn a_server_that_cannot_switch_loses_no_row() {
    let update = format!("PRAGMA foreign_keys = OFF; {REBUILD}");
    let scripted = Arc::new(Scripted::new());
    let database: Arc<dyn Database> = scripted.clone();
    upgrade(&database, &[]).await.unwrap();
    scripted.refuse(On::Sql("quire_foreign_keys"), "not authorized");
    scripted.answer("quire_foreign_keys", vec![]);
    for _ in 0..2 {
        let error = upgrade(&database, &[&update]).await.unwrap_err();
        assert!(error.contains("could delete or change rows of child"), "{error}");
        assert_eq!(children(&database).await, ALL);
    }
    execute(&*database, "DELETE FROM child").await;
    scripted.refuse(On::Sql("quire_foreign_keys"), "not authorized");
    assert_eq!(upgrade(&database, &[&update]).await, Ok(Status::Ready), "nothing to lose");
}

/// An update has an unclosed comment. Once a database has it, it is not judged again.
#[tokio::test]
async fn a_skipped_part_is_refused_only_in_a_missing_update_or_in_a_patch() {
    let module = app(&["CREATE TABLE a(x); /* a note\nCREATE TABLE b(x);"]);
    let (schema, database) = (Schema::of([module.clone()]).unwrap(), local());
    let error = schema.ensure(&*database).await.unwrap_err().to_string();
    assert!(error.contains("0001_a.sql") && error.contains("comment"), "{error}");
    let as_written = Schema::of([module.running_as_written("0001_a.sql").unwrap()]).unwrap();
    assert_eq!(as_written.ensure(&*database).await, Ok(0));
    assert_eq!(schema.ensure(&*database).await, Ok(1));
    let (mut patched, disk) = (schema, FakeDisk::new());
    quire_disk::replace(&disk, "patch.sql", b"/* a note\nDELETE FROM a;").unwrap();
    patched.file(Arc::new(disk.clone()), "patch.sql", "patch.sql");
    assert!(patched.ensure(&*database).await.unwrap_err().to_string().contains("comment"));
    assert!(disk.bytes("patch.sql").is_ok());
}

#[tokio::test(start_paused = true)]
async fn the_end_of_a_deferral_hides_no_broken_reference() {
    let update = "PRAGMA defer_foreign_keys = ON; UPDATE parent SET id = 9 WHERE id = 1;
        PRAGMA defer_foreign_keys = OFF;";
    let trio = Trio::start().await;
    for database in both(&trio, "deferral").await {
        let error = upgrade(&database, &[update]).await.unwrap_err();
        assert!(error.contains("FOREIGN KEY constraint failed"), "{error}");
        assert_eq!(select(&*database, "SELECT id FROM parent ORDER BY id").await, ALL);
    }
    trio.stop_all().await;
}
