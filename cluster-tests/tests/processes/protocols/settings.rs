//! A setting must take effect, or be refused. Suppose that a migration turns foreign keys off and
//! rebuilds a table. If the PRAGMA did nothing, DROP TABLE would delete the rows of the child
//! table.

mod one_shot;

use anyhow::{Result, ensure};
use quire_client::wire::Request;
use serde_json::{Value, json};

use super::hrana::{closed, kinds};
use super::query::database;
use super::{Http, execute};

const FAMILY: &str = "CREATE TABLE parent(id INTEGER PRIMARY KEY); \
    CREATE TABLE child(parent REFERENCES parent ON DELETE CASCADE); \
    INSERT INTO parent VALUES (1), (2); INSERT INTO child VALUES (1), (2)";

const REBUILD: &str = "CREATE TABLE next(id INTEGER PRIMARY KEY, name TEXT); \
    INSERT INTO next(id) SELECT id FROM parent; DROP TABLE parent; \
    ALTER TABLE next RENAME TO parent";

const CHILDREN: &str = "SELECT count(*) FROM child";

#[tokio::test(flavor = "multi_thread")]
async fn a_rebuild_keeps_the_children_over_each_protocol() -> Result<()> {
    let (cluster, mut http) = database("rebuilt", FAMILY).await?;
    let mut raw = cluster.raw("rebuilt").await?;
    for (at, off) in ["=OFF", " = 0", "('no')", "=-1", "=maybe"].into_iter().enumerate() {
        // Prisma writes its migrations in this form.
        let script = format!(
            "PRAGMA defer_foreign_keys=ON; PRAGMA main.foreign_keys{off}; {REBUILD}; \
             PRAGMA foreign_keys=ON; PRAGMA defer_foreign_keys=OFF"
        );
        let wrapped = format!("BEGIN; DELETE FROM child WHERE 0; {script}; COMMIT");
        http.rows("rebuilt", &format!("SELECT 1; {script}")).await?;
        let mut keyed = Http::plain(&http.address).with("idempotency-key", &at.to_string());
        keyed.rows("rebuilt", &script).await?;
        for sql in [&script, &wrapped] {
            let requests: Vec<_> = sql.split("; ").map(execute).collect();
            let answer = closed(&mut http, "rebuilt", &requests).await?;
            ensure!(!kinds(&answer).contains("error"), "{answer}");
            raw.run(sql).await?;
        }
        assert_eq!(http.rows("rebuilt", CHILDREN).await?, json!([[2]]), "{off}");
    }

    // Foreign keys are on again after a closing ON, and after the transaction.
    let delete = "PRAGMA foreign_keys=OFF; PRAGMA foreign_keys=ON; DELETE FROM parent WHERE id = 1";
    http.rows("rebuilt", delete).await?;
    assert_eq!(http.rows("rebuilt", CHILDREN).await?, json!([[1]]));
    raw.run(&format!("PRAGMA foreign_keys=OFF; BEGIN; PRAGMA foreign_keys=ON; {REBUILD}; COMMIT"))
        .await?;
    assert_eq!(http.rows("rebuilt", CHILDREN).await?, json!([[1]]));
    raw.run("PRAGMA foreign_keys=ON; BEGIN; DELETE FROM child; PRAGMA foreign_keys=0; ROLLBACK")
        .await?;
    raw.run("DELETE FROM parent").await?;
    assert_eq!(http.rows("rebuilt", CHILDREN).await?, json!([[0]]));
    Ok(())
}

/// MikroORM sends its OFF directly after BEGIN. It must hold until the transaction ends.
#[tokio::test(flavor = "multi_thread")]
async fn foreign_keys_off_directly_after_begin_takes_effect() -> Result<()> {
    let (cluster, mut http) = database("begun", FAMILY).await?;
    let mut raw = cluster.raw("begun").await?;
    for (begin, end) in
        [("BEGIN", "COMMIT"), ("BEGIN IMMEDIATE; PRAGMA defer_foreign_keys=1", "END")]
    {
        let script = format!("{begin}; PRAGMA foreign_keys=OFF; {REBUILD}; {end}");
        raw.run(&script).await?;
        assert_eq!(raw.integer("PRAGMA foreign_keys").await?, 1);
        let requests: Vec<_> = script.split("; ").map(execute).collect();
        let answer = closed(&mut http, "begun", &requests).await?;
        ensure!(!kinds(&answer).contains("error"), "{answer}");
        assert_eq!(http.rows("begun", CHILDREN).await?, json!([[2]]));
    }
    raw.run("PRAGMA foreign_keys=OFF; BEGIN; PRAGMA foreign_keys=OFF; COMMIT").await?;
    Ok(())
}

/// A read of the node, before a BEGIN with a request id, must not use up the client's setting.
#[tokio::test(flavor = "multi_thread")]
async fn deferred_keys_last_until_a_transaction_with_an_id() -> Result<()> {
    let (cluster, mut http) = database("deferred", FAMILY).await?;
    let mut keyed = Http::plain(&http.address).with("idempotency-key", "first");
    keyed.rows("deferred", "DELETE FROM child").await?;
    let mut raw = cluster.raw("deferred").await?;
    raw.run("PRAGMA defer_foreign_keys=ON").await?;
    raw.ask(&Request::RequestId { database: 0, id: [1; 16], age_ms: 0 }).await?;
    raw.run("BEGIN").await?;
    raw.run("INSERT INTO child VALUES (3); INSERT INTO parent VALUES (3); COMMIT").await?;
    assert_eq!(http.rows("deferred", CHILDREN).await?, json!([[1]]));
    Ok(())
}

/// An OFF ends with its request, and the client goes on to rebuild a table.
#[tokio::test(flavor = "multi_thread")]
async fn a_drop_that_relies_on_an_earlier_request_is_refused() -> Result<()> {
    let (_cluster, mut http) = database("relies", FAMILY).await?;
    let script = |sql: &str| [json!({ "type": "sequence", "sql": sql })];
    for off in [
        "PRAGMA foreign_keys=OFF; DELETE FROM child WHERE 0",
        "BEGIN; SELECT 1; PRAGMA foreign_keys=0; SELECT 1; COMMIT",
    ] {
        closed(&mut http, "relies", &script(off)).await?;
        // Another program's setting changes nothing.
        http.rows("relies", "PRAGMA foreign_keys=ON").await?;
        for sql in [REBUILD, "drop table if exists main.[Parent]"] {
            let reply = http.send("POST /db/relies/query", sql).await?;
            ensure!(reply.text().contains("does not hold here"), "{off}: {}", reply.text());
            let answer = closed(&mut http, "relies", &script(sql)).await?;
            ensure!(answer.to_string().contains("does not hold here"), "{off}: {answer}");
        }
        http.rows("relies", "DROP TABLE next").await?;
        http.rows("relies", &format!("PRAGMA foreign_keys=OFF; {REBUILD}")).await?;
        assert_eq!(http.rows("relies", CHILDREN).await?, json!([[2]]));

        // A client that says ON gets the actions.
        http.rows("relies", "PRAGMA foreign_keys=ON; DROP TABLE parent").await?;
        assert_eq!(http.rows("relies", CHILDREN).await?, json!([[0]]));
        let again =
            format!("PRAGMA foreign_keys=0; DROP TABLE child; {FAMILY}; PRAGMA foreign_keys=1");
        http.rows("relies", &again).await?;
    }
    Ok(())
}

/// Alembic and knex send no PRAGMA, because SQLite starts with foreign keys off.
#[tokio::test(flavor = "multi_thread")]
async fn the_copy_of_a_migration_tool_protects_the_children() -> Result<()> {
    let (_cluster, mut http) = database("copied", FAMILY).await?;
    for copy in ["_alembic_tmp_parent", "__new_parent", "_knex_temp_alter123"] {
        http.rows("copied", &REBUILD.replace("next", copy)).await?;
        assert_eq!(http.rows("copied", CHILDREN).await?, json!([[2]]), "{copy}");
    }
    for sql in REBUILD.replace("next", "__new_parent").split("; ") {
        http.rows("copied", sql).await?;
    }
    assert_eq!(http.rows("copied", CHILDREN).await?, json!([[2]]));
    let orphan = http.send("POST /db/copied/query", "INSERT INTO child VALUES (9)").await?;
    assert_eq!(orphan.json()["extended_code"], "SQLITE_CONSTRAINT_FOREIGNKEY");
    let no_rebuild = "CREATE TABLE __new_other(a); DROP TABLE parent";
    assert_eq!(http.send("POST /db/copied/query", no_rebuild).await?.status, 409);
    assert_eq!(http.rows("copied", CHILDREN).await?, json!([[2]]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_state_that_ends_with_its_request_is_refused() -> Result<()> {
    let (_cluster, mut http) = database("lone", FAMILY).await?;
    for sql in [
        "pragma \"query_only\"(0x1);",
        "PRAGMA legacy_alter_table=1",
        "PRAGMA recursive_triggers=yes",
        "EXPLAIN PRAGMA recursive_triggers=yes",
        "PRAGMA ignore_check_constraints=2",
        "PRAGMA query_only=true",
        "PRAGMA case_sensitive_like=ON",
        "PRAGMA auto_vacuum=FULL",
        "CREATE TEMP TABLE child(a)",
    ] {
        for body in [sql.to_owned(), format!("DELETE FROM child; {sql}; PRAGMA synchronous=1")] {
            let reply = http.send("POST /db/lone/query", &body).await?;
            reply.refuses(400, "SQL_INPUT_ERROR")?;
            ensure!(reply.text().contains("quire sql"), "{}", reply.text());
        }
        let steps = json!({ "steps": [{ "stmt": { "sql_id": 1 } }] });
        let requests = [
            json!({ "type": "store_sql", "sql_id": 1, "sql": sql }),
            json!({ "type": "batch", "batch": steps }),
        ];
        let sequence = json!({ "type": "sequence", "sql": format!("SELECT 1; {sql}") });
        for requests in [&[execute(sql)][..], &requests, &[sequence]] {
            let answer = closed(&mut http, "lone", requests).await?;
            ensure!(answer.to_string().contains("would have no effect"), "{sql}: {answer}");
        }
    }
    assert_eq!(http.rows("lone", CHILDREN).await?, json!([[2]]));
    for sql in ["foreign_keys=ON", "query_only=0", "auto_vacuum=NONE", "journal_mode=WAL"] {
        http.rows("lone", &format!("PRAGMA {sql}")).await?;
        let answer = closed(&mut http, "lone", &[execute(&format!("PRAGMA {sql}"))]).await?;
        assert_eq!(kinds(&answer), "ok ok", "{answer}");
    }
    let like = "SELECT 1; PRAGMA case_sensitive_like=ON; SELECT 'a' LIKE 'A'";
    assert_eq!(http.rows("lone", like).await?, json!([[0]]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn auto_vacuum_takes_effect() -> Result<()> {
    let mode = "PRAGMA auto_vacuum";
    let (_cluster, mut http) = database("shrinks", "PRAGMA auto_vacuum=FULL").await?;
    http.rows("shrinks", FAMILY).await?;
    assert_eq!(http.rows("shrinks", mode).await?, json!([[1]]));
    http.rows("shrinks", "PRAGMA auto_vacuum=NONE; VACUUM").await?;
    assert_eq!(http.rows("shrinks", mode).await?, json!([[0]]));
    http.create("shrinks-later", &format!("PRAGMA auto_vacuum=2; {FAMILY}")).await?;
    assert_eq!(http.rows("shrinks-later", mode).await?, json!([[2]]));
    Ok(())
}

/// drizzle-kit sends libSQL's ALTER COLUMN for a new default, type or NOT NULL.
#[tokio::test(flavor = "multi_thread")]
async fn alter_column_changes_one_column_or_nothing() -> Result<()> {
    let schema = "CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, a TEXT, twice AS (id * 2)); \
        CREATE TABLE child(t REFERENCES t ON DELETE CASCADE, note); \
        CREATE INDEX ta ON t(a); CREATE VIEW v AS SELECT a FROM t; \
        CREATE TRIGGER born AFTER INSERT ON t BEGIN INSERT INTO child(t) VALUES (new.id); END; \
        INSERT INTO t(a) VALUES ('gone'), ('007'), (NULL), ('gone'); DELETE FROM t WHERE a = 'gone'; \
        ALTER TABLE t ADD COLUMN b DEFAULT 'old'";
    let (_cluster, mut http) = database("altered", schema).await?;
    let mut alter = async |before: &[&str], rest: &str| -> Result<Value> {
        let alter = format!("ALTER TABLE {rest}");
        let all = before.iter().copied().chain([alter.as_str(), "PRAGMA foreign_keys"]);
        let commit = before.first().map(|_| "COMMIT");
        let requests: Vec<_> = all.chain(commit).map(execute).collect();
        let mut answer = closed(&mut http, "altered", &requests).await?;
        let keys = &answer["results"][before.len() + 1]["response"]["result"]["rows"][0][0];
        assert_eq!(keys["value"], "1", "{answer}");
        Ok(answer["results"][before.len()]["error"]["message"].take())
    };
    for before in [&[][..], &["BEGIN"]] {
        for (rest, words) in [
            ("t ALTER COLUMN a TO a TEXT NOT NULL ON CONFLICT IGNORE", "NOT NULL constraint"),
            ("t ALTER COLUMN id TO id TEXT", "create a new table"),
            ("t ALTER COLUMN a TO c TEXT", "RENAME COLUMN"),
            ("t ALTER COLUMN c TO c TEXT", "no such column"),
            ("v ALTER COLUMN a TO a TEXT", "no such table"),
        ] {
            let message = alter(before, rest).await?;
            ensure!(message.to_string().contains(words), "{rest}: {message}");
        }
        for rest in [
            "`t` ALTER COLUMN \"b\" TO \"b\" DEFAULT 'new';",
            "child ALTER COLUMN note TO note INT",
        ] {
            assert_eq!(alter(before, rest).await?, Value::Null);
        }
    }
    let rows = http.rows("altered", "INSERT INTO t(a) VALUES ('x'); SELECT * FROM t").await?;
    assert_eq!(rows, json!([[2, "007", 4, "old"], [3, null, 6, "old"], [5, "x", 10, "new"]]));
    let children = http.rows("altered", "SELECT rowid, t FROM child").await?;
    assert_eq!(children, json!([[2, 2], [3, 3], [4, 5]]));
    let names = "SELECT group_concat(name, ' ' ORDER BY name) FROM sqlite_schema";
    assert_eq!(http.rows("altered", names).await?, json!([["born child sqlite_sequence t ta v"]]));
    assert_eq!(http.rows("altered", "PRAGMA integrity_check").await?, json!([["ok"]]));
    Ok(())
}
