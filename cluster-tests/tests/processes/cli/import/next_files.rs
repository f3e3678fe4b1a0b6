//! A table that an import has made takes the next file of the same form.

use anyhow::Result;
use cluster_tests::commands::run;

use super::integer;
use super::tables::{Desk, NEW};

#[tokio::test(flavor = "multi_thread")]
async fn the_second_file_is_read_like_the_first() -> Result<()> {
    let desk = Desk::new("second").await?;
    for (first, second, rows) in [
        (",city\n0,Porto\n", ",city\n1,Graz\n", "0,'Porto' 1,'Graz'"),
        ("a,a\n1,2\n", "a,a\n3,4\n", "1,2 3,4"),
        ("x,,9.5\n", "y,2.5,\n", "'x',NULL,9.5 'y',2.5,NULL"),
        ("k,zip,fee\nx,,NA\n", "k,zip,fee\ny,01067,9.5\n", "'x',NULL,NULL 'y','01067',9.5"),
        ("\"k\",\"n\"\n\"x\",\"\"\n", "\"k\",\"n\"\n\"y\",\"2\"\n", "'x',NULL 'y',2"),
        (r#"{"k":1,"n":null}"#, r#"{"k":2,"n":"007"}"#, "1,NULL 2,'007'"),
        ("k;n\nx;1,5\n", "k;n\ny;1.200\n", "'x',1.5 'y',1200.0"),
        ("k;n\n\"x\";\"1,5\"\n", "k;n\n\"y\";\"NA\"\n", "'x',1.5 'y',NULL"),
        ("day\n31/01/2026\n", "day\n\"01/02/2026\"\n", "'2026-01-31' '2026-02-01'"),
        ("k;n\nx;1,5\n", "k,n\ny,1.250\n", "'x',1.5 'y',1.25"),
        ("k,n\nx,NA\nNA,2\n", "k,n\ny,1\nNA,3\n", "'x',NULL NULL,2 'y',1 NULL,3"),
        (r#"{"data":[{"n":1}]}"#, r#"{"data":[],"total":0}"#, "1"),
        ("k,n\nx,$9.50\n", "k,n\ny,$12\n", "'x',9.5 'y',12.0"),
        ("k,n\nx,12a\n", "k,n\ny,7\n", "'x','12a' 'y','7'"),
    ] {
        desk.reset(NEW).await?;
        assert!(desk.load("import", first.as_bytes())?.status.success(), "{first}");
        desk.add("import", second, Ok((rows, ""))).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn another_unit_is_refused() -> Result<()> {
    let desk = Desk::new("currency").await?;
    for schema in [NEW, "CREATE TABLE t(price REAL NOT NULL /* net */)"] {
        desk.check(schema, "import", "price\n$9.50\n", Ok(("9.5", "without \"$\""))).await?;
        run(&desk.cluster, &["sql", desk.database, "ALTER TABLE t RENAME price TO net"])?;
        desk.add("import", "net\n€2\n", Err("values are in $, but the file's in € (line 2"))
            .await?;
        desk.add("import", "net\n3\n", Ok(("9.5 3.0", ""))).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn another_order_of_day_and_month_is_refused() -> Result<()> {
    let desk = Desk::new("swapped").await?;
    desk.check(NEW, "import", "day\n31/01/2026\n", Ok(("'2026-01-31'", ""))).await?;
    desk.add("import", "day\n02/28/2026\n", Err("no date of the form %d/%m/%Y")).await?;
    let rows = "'2026-01-31' '2026-02-28'";
    desk.add("import --date-format day=%m/%d/%Y", "day\n02/28/2026\n", Ok((rows, ""))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_code_loses_no_digit() -> Result<()> {
    let desk = Desk::new("later-code").await?;
    for code in ["01067", "12345678901234567890"] {
        desk.check(NEW, "import", "zip\n10115\n", Ok(("10115", ""))).await?;
        let file = format!("zip\n{code}\n");
        desk.add("import", &file, Err("--type zip=TEXT")).await?;
        desk.add("import --type zip=TEXT", &file, Ok((&format!("'10115' '{code}'"), ""))).await?;
        desk.add("import --type zip=INTEGER", "zip\n1\n", Err("only to TEXT")).await?;
    }
    Ok(())
}

/// Giving a column its type copies the table. All that hangs on the table must stay, and a file that
/// fails must change nothing.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_type_keeps_indexes_views_and_child_rows() -> Result<()> {
    let desk = Desk::new("retyped").await?;
    desk.check(NEW, "import", "id,fee\n1,\n", Ok(("1,NULL", ""))).await?;
    let around =
        "CREATE UNIQUE INDEX one ON t(id); CREATE VIEW dear AS SELECT * FROM t WHERE fee > '10';
        CREATE TABLE child(id REFERENCES t(id) ON DELETE CASCADE); INSERT INTO child VALUES(1)";
    run(&desk.cluster, &["sql", desk.database, around])?;

    desk.add("import", "id,fee\n1,9.5\n", Err("UNIQUE")).await?;
    desk.add("import", "id,fee\n2,9.5\n3,12.5\n", Ok(("1,NULL 2,9.5 3,12.5", "fee REAL"))).await?;
    let found = "SELECT dear.id * 10 + child.id FROM dear, child";
    assert_eq!(integer(&desk.cluster, desk.database, found).await?, 31);
    Ok(())
}

/// The first table has the comments of an import, as they are stored. The others are of 0.17.
#[tokio::test(flavor = "multi_thread")]
async fn stored_tables_take_their_files() -> Result<()> {
    const NOTED: &str = include_str!("../../../../data/import-comments-1.sql");
    let desk = Desk::new("stored").await?;
    let read = "'01',1200.0,'2026-02-01'";
    desk.check(NOTED, "import", "a;b;c\n01;1.200 €;01/02/2026\n", Ok((read, "a TEXT"))).await?;

    let gapped = "CREATE TABLE t(c1 TEXT, c2 TEXT, c4 REAL)";
    desk.check(gapped, "import", "x,y,,2.5\n", Ok(("'x','y',2.5", ""))).await?;
    desk.add("import", "x,y,9,\n", Err("no column c3")).await?;

    let texts = "CREATE TABLE t(day TEXT, price TEXT, fee TEXT);
        INSERT INTO t VALUES('31/01/2026', '$5', NULL)";
    let rows = "'31/01/2026','$5',NULL '01/02/2026','$6',2.5";
    desk.check(
        texts,
        "import --type fee=REAL",
        "day,price,fee\n01/02/2026,$6,2.5\n",
        Ok((rows, "")),
    )
    .await
}

/// The changelog's step for a table that holds numbers and dates as text.
#[tokio::test(flavor = "multi_thread")]
async fn a_table_of_texts_gets_its_types_through_an_export() -> Result<()> {
    const OLD: &str = "CREATE TABLE t(id INTEGER, day TEXT, price TEXT, fee REAL);
        INSERT INTO t VALUES(1, '31/01/2026', '-$3.50', '1,250.50'), (2, 'NA', 'NA', 2);
        CREATE UNIQUE INDEX one ON t(id); CREATE VIEW all_of_t AS SELECT * FROM t;
        CREATE TABLE child(id REFERENCES t(id) ON DELETE CASCADE); INSERT INTO child VALUES(1)";
    const SWAP: &str = "PRAGMA foreign_keys = OFF; PRAGMA legacy_alter_table = ON; BEGIN;
        DROP TABLE t; ALTER TABLE t_new RENAME TO t; CREATE UNIQUE INDEX one ON t(id); COMMIT";
    let desk = Desk::new("texts-of-old").await?;
    desk.reset(OLD).await?;
    let path = desk.cluster.scratch("texts-of-old.csv");
    run(&desk.cluster, &["export", desk.database, &path, "--query", "SELECT * FROM t"])?;
    run(&desk.cluster, &["import", desk.database, &path, "--table", "t_new"])?;
    run(&desk.cluster, &["sql", desk.database, SWAP])?;

    assert_eq!(desk.rows().await?, "1,'2026-01-31',-3.5,1250.5 2,NULL,NULL,2.0");
    let joined = "SELECT count(*) FROM all_of_t JOIN child USING(id)";
    assert_eq!(integer(&desk.cluster, desk.database, joined).await?, 1);
    Ok(())
}
