//! A user does what each refusal says. That loads the file, and loses nothing.

use std::fs;

use anyhow::{Result, ensure};

use super::tables::{CLEAN, Desk, NEW, T};
use super::{ONE_NODE, integer, state};
use cluster_tests::commands::{refused, run};

/// Checks that the refusal names the first of `options`, and that they give `rows`.
async fn follow(desk: &Desk, schema: &str, text: &str, options: &str, rows: &str) -> Result<()> {
    let flag = options.split(' ').next().unwrap_or_default();
    desk.check(schema, "import", text, Err(flag)).await?;
    desk.check(schema, &format!("import --strict {options}"), text, Ok((rows, ""))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_of_csv_names_the_option_that_loads_it() -> Result<()> {
    let desk = Desk::new("followed").await?;
    let keyed = "CREATE TABLE t(id INTEGER PRIMARY KEY, name TEXT, qty INTEGER)";
    let strict = "CREATE TABLE t(name TEXT, qty INTEGER) STRICT";
    for (schema, text, options, rows) in [
        (NEW, "name,qty\ntea\nsalt,2\n", "--pad", "'tea',NULL 'salt',2"),
        (NEW, "name,qty\ntea,1\nsalt,2\nMay\n", "--skip-last 1", CLEAN),
        (NEW, "name,qty\n'a, b',1\nc,2\n", "--quote '", "'a, b',1 'c',2"),
        (NEW, "name,qty\n\"a \\\"b\\\"\",1\n", "--escapes", "'a \"b\"',1"),
        (NEW, "name,qty\ntea\",1\n\"a,b\",2\n", "--stray-quotes", "'tea\"',1 'a,b',2"),
        (NEW, "a,b\n\"a, \"b\"\" c\",1\n", "--stray-quotes", "'a, \"b\"\" c',1"),
        (NEW, "price\n1,5\n", "--separator tab --decimal comma", "1.5"),
        (NEW, "<html>\n<p>\n", "--format csv", "'<p>'"),
        (keyed, "tea,1\nsalt,2\n", "--columns name,qty", "1,'tea',1 2,'salt',2"),
        (strict, "name,qty\ntea,tbd\n", "--null-in qty=tbd", "'tea',NULL"),
    ] {
        follow(&desk, schema, text, options, rows).await?;
    }

    // If most rows are short, they are no notes below the table.
    let said = desk.load("import", b"a,b,c\n1,2,3\n4,5\n6,7\n8,9\n")?.stderr;
    ensure!(!String::from_utf8(said)?.contains("--skip-last"));
    Ok(())
}

/// Many programs end each row of data with a separator, but not the header. Others do the opposite.
#[tokio::test(flavor = "multi_thread")]
async fn spare_separators_at_the_end_of_rows_are_dropped() -> Result<()> {
    let desk = Desk::new("spare").await?;
    for text in ["name;qty\ntea;1;\nsalt;2;\n", "name,qty,\ntea,1\nsalt,2\n"] {
        for (schema, command) in [(NEW, "import --strict"), (T, ".import --strict")] {
            desk.check(schema, command, text, Ok((CLEAN, ""))).await?;
        }
    }
    let words = "name,city\nann,rome,,\nbob,oslo,,\n";
    desk.check(NEW, "import --strict", words, Ok(("'ann','rome' 'bob','oslo'", ""))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_of_json_names_the_option_that_loads_it() -> Result<()> {
    let desk = Desk::new("followed-json").await?;
    for (schema, text, options, rows) in [
        (T, "[[\"tea\",1],\n[\"salt\",2]]", "--columns name,qty", CLEAN),
        (NEW, "[[\"name\",\"qty\"],[\"tea\",1],[\"salt\",2]]", "--header", CLEAN),
    ] {
        follow(&desk, schema, text, options, rows).await?;
    }
    Ok(())
}

/// A user exports one table as SQL, and wants it back. `--replace` would remove all other tables.
#[tokio::test(flavor = "multi_thread")]
async fn no_message_leads_to_a_replacement_by_a_part() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let part = cluster.scratch("part.sql");
    let create = "CREATE TABLE t AS SELECT 1 n; CREATE TABLE other AS SELECT 2 n";
    run(&cluster, &["sql", "partly", create])?;
    run(&cluster, &["export", "partly", &part, "--table", "t"])?;
    run(&cluster, &["sql", "partly", "DROP TABLE t"])?;
    let before = state(&cluster, "partly").await?;

    for command in [&["import", "partly", &part, "--table", "t"][..], &["import", "partly", &part]]
    {
        let output = cluster.quire(command)?;
        refused(&output, &format!("--file {part}`"))?;
        ensure!(!String::from_utf8_lossy(&output.stderr).contains("--replace"), "{output:?}");
    }
    let output = cluster.quire(&["import", "--replace", "--strict", "partly", &part])?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(!output.status.success() && said.contains("that the file lacks (other)"), "{said}");

    // A schema has all tables, but none of their rows.
    let schema = cluster.scratch("partly-schema.sql");
    fs::write(&schema, "CREATE TABLE other(n);")?;
    refused(&cluster.quire(&["import", "partly", &schema])?, "(the rows of other)")?;

    // A dump from before a migration lacks a column.
    fs::write(&schema, "CREATE TABLE other(m); INSERT INTO other VALUES (2);")?;
    let output = cluster.quire(&["import", "--replace", "--strict", "partly", &schema])?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(!output.status.success() && said.contains("(the column n of other)"), "{said}");
    assert_eq!(state(&cluster, "partly").await?, before);

    run(&cluster, &["sql", "partly", "--file", &part])?;
    assert_eq!(integer(&cluster, "partly", "SELECT t.n + other.n FROM t, other").await?, 3);
    Ok(())
}

/// The advice must not be to run any dump in the database. That of `sqlite3` resets all counters.
#[tokio::test(flavor = "multi_thread")]
async fn the_advice_to_add_a_dump_leaves_other_tables_alone() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let create = "CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO t VALUES(3);";
    run(&cluster, &["sql", "counted", create])?;
    let [dump, part] = ["counted.sql", "counted-part.sql"].map(|name| cluster.scratch(name));
    fs::write(&dump, create.replace(" t", " u") + "DELETE FROM sqlite_sequence;")?;
    refused(&cluster.quire(&["import", "counted", &dump])?, "any other dump under a new name")?;

    run(&cluster, &["import", "counted_new", &dump])?;
    run(&cluster, &["export", "counted_new", &part, "--table", "u"])?;
    run(&cluster, &["sql", "counted", "--file", &part])?;
    let both = "SELECT seq + u.id FROM sqlite_sequence, u WHERE name = 't'";
    assert_eq!(integer(&cluster, "counted", both).await?, 6);
    Ok(())
}

/// Dumps come from MySQL and PostgreSQL, from `.schema`, and with only their rows.
#[tokio::test(flavor = "multi_thread")]
async fn a_dump_of_another_kind_is_read_or_explained() -> Result<()> {
    const MYSQL: &str = r#"-- MySQL dump 10.13, it's old
/*!40101 SET NAMES utf8 */;
CREATE TABLE `t` (`note` text);
INSERT INTO `t` VALUES ('a\nb'),('{\"a\":1}'),('C:\\temp\\'),('O\'Brien; -- '),('x\0y');"#;
    let cluster = ONE_NODE.get().await?;
    let path = cluster.scratch("foreign.sql");
    for (text, words) in [
        (MYSQL, "use --escapes"),
        ("-- MySQL dump\nCREATE TABLE t(a int) ENGINE=InnoDB;", "a dump of MySQL"),
        ("--\n-- PostgreSQL database dump\n--\nSET lock_timeout = 0;", "a dump of PostgreSQL"),
        ("INSERT INTO t VALUES(1);", "run `quire sql dialects --file"),
        ("-- MySQL dump\nINSERT INTO t VALUES(0x41);", "put its CREATE TABLE first"),
    ] {
        fs::write(&path, text)?;
        refused(&cluster.quire(&["import", "dialects", &path])?, words)?;
    }

    fs::write(&path, MYSQL)?;
    run(&cluster, &["import", "--strict", "--escapes", "dialects", &path])?;
    let database = cluster.client()?.database("dialects");
    let notes: Vec<String> = database.query_as("SELECT note FROM t ORDER BY rowid", ()).await?;
    assert_eq!(notes, ["a\nb", "{\"a\":1}", "C:\\temp\\", "O'Brien; -- ", "x\0y"]);

    let schema = "CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT);
        CREATE TABLE sqlite_sequence(name,seq);
        CREATE TABLE sqlite_stat1(tbl,idx,stat);
        CREATE VIRTUAL TABLE f USING fts5(a);
        CREATE TABLE 'f_config'(k PRIMARY KEY, v) WITHOUT ROWID;
        INSERT INTO t VALUES(7);";
    fs::write(&path, schema)?;
    run(&cluster, &["import", "--strict", "schema-only", &path])?;
    assert_eq!(integer(&cluster, "schema-only", "SELECT seq FROM sqlite_sequence").await?, 7);
    Ok(())
}

/// A user wants a table as TSV, and as JSON that any parser reads. Both come back equal.
#[tokio::test(flavor = "multi_thread")]
async fn a_table_leaves_as_tsv_or_as_an_array() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let create = "CREATE TABLE t(a TEXT, b REAL); CREATE TABLE back(a TEXT, b REAL);
        INSERT INTO t VALUES('NULL', 1.125), ('x\ty', NULL), (NULL, NULL)";
    run(&cluster, &["sql", "shapes", create])?;
    let export = |format: &str, table: &str| {
        run(&cluster, &["export", "shapes", "--format", format, "--table", table])
    };
    assert_eq!(export("json-array", "back")?, "[\n]\n");
    let array: serde_json::Value = serde_json::from_str(&export("json-array", "t")?)?;
    assert_eq!(array[1], serde_json::json!({"a": "x\ty", "b": null}));
    assert_eq!(export("tsv", "t")?, "a\tb\r\n\"NULL\"\t1.1250\r\n\"x\ty\"\t\r\n\\N\t\r\n");

    for format in ["tsv", "json-array"] {
        let path = cluster.scratch(&format!("shapes.{format}"));
        run(&cluster, &["export", "shapes", &path, "--table=t"])?;
        run(&cluster, &["sql", "shapes", "DELETE FROM back"])?;
        run(&cluster, &["import", "--strict", "shapes", &path, "--table=back"])?;
        assert_eq!(export("jsonl", "back")?, export("jsonl", "t")?);
    }
    Ok(())
}

/// A file with a vector index of libSQL is not damaged. Its refusal names the index to drop.
#[tokio::test(flavor = "multi_thread")]
async fn a_vector_index_of_libsql_must_be_dropped_first() -> Result<()> {
    let desk = Desk::new("native-index").await?;
    let path = desk.cluster.scratch("native-index.db");
    rusqlite::Connection::open(&path)?.execute_batch(
        "CREATE TABLE t(v F32_BLOB(2)); CREATE INDEX near ON t(abs(v)); \
         PRAGMA writable_schema = ON; \
         UPDATE sqlite_schema SET sql = replace(sql, 'abs', 'libsql_vector_idx')",
    )?;
    refused(&desk.cluster.quire(&["import", "of-libsql", &path])?, "(near): drop them")
}

/// `--ignore T` means the temperature. It must not leave out the time `t` with it.
#[tokio::test(flavor = "multi_thread")]
async fn an_ignored_name_takes_no_other_column_along() -> Result<()> {
    let desk = Desk::new("ignored-twins").await?;
    for text in ["id,t,T\n1,5,273\n", r#"{"id":1,"t":5,"T":273}"#] {
        desk.check(NEW, "import --ignore T", text, Err("differ only in letter case")).await?;
        desk.check(NEW, "import --ignore T --ignore t", text, Ok(("1", ""))).await?;
    }
    Ok(())
}
