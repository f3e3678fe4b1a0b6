//! What a file has is stored as it reads, or a warning names it and `--strict` stores nothing.

use std::fs;

use anyhow::{Result, ensure};

use super::doubts::{Doubt, check_all};
use super::tables::{CLEAN, Desk, NEW, REAL, T};
use super::{CLUSTER, state};
use cluster_tests::commands::{refused, refused_at_last, run};

/// A spreadsheet ends with empty rows, so `--skip-last 3` may count other lines than the user, and
/// drop a row of data. A first row with empty fields may look like a title.
#[tokio::test(flavor = "multi_thread")]
async fn a_line_that_may_be_data_is_not_skipped_silently() -> Result<()> {
    let sheet = "name,qty\ntea,1\nsalt,2\n,\nSource: office,\n,\n";
    let doubts = [
        Doubt::new(T, sheet, "skipped-data", "'tea',1").by("import --skip-last 3"),
        Doubt::new(T, "name,qty\n,\ntea,1\nsalt,2\n", "skipped-data", "'salt',2")
            .by("import --skip-first 1"),
        Doubt::new(NEW, "ann,,\nbob,rome,x\ncarl,oslo,5\n", "title", "'carl','oslo',5")
            .or("--no-header --type c3=TEXT", "'ann',NULL,NULL 'bob','rome','x' 'carl','oslo','5'"),
    ];
    check_all("lines", &doubts).await?;
    let footer = Doubt::new(NEW, "name\ntea\n(1 row)\n", "totals", "'tea' '(1 row)'");
    check_all("footer", &[footer.or("--skip-last 1", "'tea'")]).await?;

    let desk = Desk::new("notes").await?;
    let left_out = "note: lines were left out (1, first in line 5: \"Source: office\")";
    desk.check(T, "import --strict --skip-last 2", sheet, Ok((CLEAN, left_out))).await?;
    let wrapped = "name,qty\ntea,1\nsalt,2\n\"Source: office,\nin May\",\n";
    desk.check(T, "import --skip-last 1", wrapped, Err("--skip-last 2 leaves out")).await?;
    desk.check(T, "import --skip-last 2", wrapped, Ok((CLEAN, "Source"))).await?;
    let units = "name,qty\n,kg\ntea,1\nsalt,2\n";
    desk.check(T, "import --strict --skip-first 1", units, Ok((CLEAN, "\"kg\""))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn numbers_for_booleans_leave_ids_and_amounts_alone() -> Result<()> {
    let desk = Desk::new("coded").await?;
    let integers = "CREATE TABLE t(children INTEGER, agrees INTEGER)";
    let booleans = "CREATE TABLE t(children INTEGER, agrees BOOLEAN)";
    let csv = "children,agrees\n1,1\n2,2.0\n";
    let json = r#"{"children":1,"agrees":1} {"children":2,"agrees":2}"#;
    for survey in [csv, json] {
        for schema in [NEW, integers] {
            desk.check(schema, "import --booleans 1/2", survey, Err("name the column")).await?;
            let named = "import --strict --booleans agrees=1/2";
            desk.check(schema, named, survey, Ok(("1,1 2,0", ""))).await?;
        }
        desk.check(booleans, "import --strict --booleans 1/2", survey, Ok(("1,1 2,0", ""))).await?;
    }

    let two = "CREATE TABLE t(children BOOLEAN, agrees BOOLEAN)";
    let own_last = "import --strict --booleans 1/2 --booleans agrees=2/1";
    desk.check(two, own_last, "children;agrees\n1;1\n2;2,0\n", Ok(("1,0 0,1", ""))).await?;
    let both = "import --booleans 1/0 --booleans 2/1";
    desk.check(two, both, csv, Err("both true and false")).await?;

    let unanswered = Doubt::new(booleans, "children,agrees\n1,0\n2,2\n", "not-boolean", "1,0 2,0");
    unanswered.by("import --booleans 1/2").or("--null-in agrees=0", "1,NULL 2,0").check(&desk).await
}

/// pandas writes the index of a frame as labels, and an API puts facts beside its rows. Neither may
/// be lost silently.
#[tokio::test(flavor = "multi_thread")]
async fn labels_are_stored_and_other_keys_are_named() -> Result<()> {
    let desk = Desk::new("labels").await?;
    let frame = r#"{"qty":{"tea":1,"salt":2}}"#;
    let transpose = "import --strict --transpose";
    desk.check(NEW, transpose, frame, Ok((CLEAN, "t(index TEXT, qty INTEGER)"))).await?;
    desk.check(T, transpose, frame, Err("--labels COLUMN")).await?;
    desk.check(T, &format!("{transpose} --labels name"), frame, Ok((CLEAN, ""))).await?;
    desk.check(NEW, transpose, r#"{"a":{"1":5,"0":6}}"#, Ok(("'1',5 '0',6", ""))).await?;

    let cities = r#"{"data":[{"a":1}],"city":"Rome"} {"data":[{"a":2}],"city":"Oslo"}"#;
    let rows_in = "import --strict --rows-in data";
    Doubt::new(NEW, cities, "other-keys", "1 2").by("import --rows-in data").check(&desk).await?;
    desk.check(NEW, &format!("{rows_in} --ignore city"), cities, Ok(("1 2", ""))).await?;
    desk.check(NEW, rows_in, r#"{"data":[{"a":1}],"data":[{"a":2}]}"#, Ok(("1 2", ""))).await
}

/// October may become 2024.1, a telephone number an integer, and a list a fraction.
#[tokio::test(flavor = "multi_thread")]
async fn a_text_that_became_a_number_gets_a_warning() -> Result<()> {
    let phones = "tel;p\n555 123 456;1,5\n";
    let doubts = [
        Doubt::new(NEW, "m\n2024.09\n2024.10\n", "same-number", "2024.09 2024.1")
            .or("--type m=TEXT", "'2024.09' '2024.10'"),
        Doubt::new(NEW, "m\n10.2020\n", "same-number", "10.202"),
        Doubt::new("CREATE TABLE t(v JSON)", r#"{"v":"123"}"#, "code", "123"),
        Doubt::new("CREATE TABLE t(v JSON)", r#"{"v":true}"#, "boolean-text", "1"),
        Doubt::new("CREATE TABLE t(version REAL)", r#"{"version":"1.10"}"#, "same-number", "1.1"),
        Doubt::new("CREATE TABLE t(sku)", "sku\n1.10\nB2\n", "same-number", "1.1 'B2'")
            .or("--type sku=TEXT", "'1.10' 'B2'"),
        Doubt::new(T, "name,qty\na,4.00638E+12\n", "shortened", "'a',4006380000000"),
        Doubt::new(REAL, "name,qty\na,4.00638E+12\n", "shortened", "'a',4006380000000.0"),
        Doubt::new(NEW, phones, "code", "555123456,1.5")
            .by("import --decimal comma")
            .or("--type tel=TEXT", "'555 123 456',1.5"),
        Doubt::new(NEW, phones, "borrowed-mark", "555123456,1.5"),
        Doubt::new(NEW, "id|tags\n1|3,4\n2|7\n", "decimal-comma", "1,3.4 2,7.0")
            .or("--type tags=TEXT", "1,'3,4' 2,'7'"),
    ];
    check_all("texts", &doubts).await
}

/// `datetime()` gives NULL for each of these.
#[tokio::test(flavor = "multi_thread")]
async fn a_time_that_sqlite_cannot_read_gets_a_warning() -> Result<()> {
    const DATED: &str = "CREATE TABLE t(d DATETIME)";
    let desk = Desk::new("clocks").await?;
    for (schema, time) in [
        (NEW, "2026-01-02 9:00"),
        (NEW, "2026-01-02 10:00:00,250"),
        (NEW, "2026-01-02 10:00:00.5 +0000 UTC"),
        (NEW, "1880-01-02 09:00:00+00:53:28"),
        (NEW, "Fri, 02 Jan 2026 10:00:00 GMT"),
        (DATED, "Fri Jan  2 10:00:00 UTC 2026"),
        (DATED, "2026-01-02 10h"),
    ] {
        let (text, rows) = (format!("d\n\"{time}\"\n"), format!("'{time}'"));
        Doubt::new(schema, &text, "other-date", &rows).check(&desk).await?;
    }
    for (schema, time) in [(DATED, "2026-01-02T09:00:00.5 +01:00"), (NEW, "2026-01-02 9:00 lunch")]
    {
        let (text, rows) = (format!("d\n\"{time}\"\n"), format!("'{time}'"));
        desk.check(schema, "import --strict", &text, Ok((&rows, ""))).await?;
    }
    Ok(())
}

/// SQLite says BLOB for a view's column without a type, so `10` would become one byte.
#[tokio::test(flavor = "multi_thread")]
async fn digits_for_a_view_do_not_become_bytes_silently() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let view = "CREATE TABLE u(a); CREATE VIEW t AS SELECT * FROM u;
        CREATE TRIGGER x INSTEAD OF INSERT ON t BEGIN INSERT INTO u VALUES(new.a); END";
    run(&cluster, &["sql", "--create", "viewed", view])?;
    let path = cluster.scratch("viewed.csv");
    fs::write(&path, "a\n10\n")?;

    let import = ["import", "viewed", &path, "--table=t", "--strict", "--accept=skipped-rows"];
    refused_at_last(&cluster.quire(&import)?, "--strict allows no warning")?;
    run(&cluster, &[&import[..], &["--type=a=NUMERIC"]].concat())?;
    assert_eq!(
        run(&cluster, &["sql", "viewed", "--mode=csv", "SELECT a + 1 AS n FROM u"])?
            .trim_end()
            .replace('\r', ""),
        "n\n11"
    );
    Ok(())
}

/// Read as seconds, milliseconds would give the year 57971. A form that fits nothing is named too.
#[tokio::test(flavor = "multi_thread")]
async fn a_value_that_its_form_does_not_fit_gets_a_warning() -> Result<()> {
    let doubts = [
        Doubt::new(NEW, "d\n1767225600000\n", "other-date", "'1767225600000'")
            .by("import --date-format d=%s"),
        Doubt::new(NEW, r#"{"d":1767225600000}"#, "other-date", "1767225600000")
            .by("import --date-format d=%s"),
        Doubt::new(NEW, "d\n1/2/202\n", "other-date", "'1/2/202'")
            .by("import --date-format %d/%m/%Y"),
        Doubt::new(NEW, "d\nsoon\n1/2/2026\n", "other-date", "'soon' '2026-02-01'")
            .by("import --date-format %d/%m/%Y"),
        Doubt::new(NEW, "d\nMon_01/02/2026\n", "other-date", "'Mon_01/02/2026'")
            .by("import --date-format %a_%d/%m/%Y"),
        Doubt::new(NEW, "d\n2026-01-02_130\n", "other-date", "'2026-01-02_130'")
            .by("import --date-format d=%F_%H%M"),
        Doubt::new(NEW, "d\n2026111\n", "other-date", "'2026111'")
            .by("import --date-format d=%Y%m%d"),
        Doubt::new(
            NEW,
            "d\n2026-01-02T09:00:00.25+00\n",
            "other-date",
            "'2026-01-02T09:00:00.25+00'",
        )
        .or("--date-format %FT%T.%f%z", "'2026-01-02T09:00:00.250+00:00'"),
        Doubt::new(NEW, "d\n1:2:2026\n", "unused-form", "'1:2:2026'")
            .by("import --date-format %d/%m/%Y"),
        Doubt::new(NEW, "day,app\n3.1.26,1.2.10\n", "code-as-date", "'2026-01-03','2010-02-01'")
            .by("import --date-format %d.%m.%y --first-year 2000"),
        Doubt::new(NEW, "sort_code\n20-11-45\n", "code-as-date", "'2045-11-20'")
            .by("import --date-format %d-%m-%y --first-year 2000"),
    ];
    check_all("forms", &doubts).await
}

/// The dump of a damaged database ends with ROLLBACK, which would lose a table. Others would store
/// NULL for a parameter, or round MySQL's decimals.
#[tokio::test(flavor = "multi_thread")]
async fn a_dump_loses_nothing_silently() -> Result<()> {
    const START: &str = "CREATE TABLE t(b BLOB, d DECIMAL(30, 10), u UUID, s TEXT);\n";
    let cluster = CLUSTER.get().await?;
    let path = cluster.scratch("losing.sql");
    let import = |option| cluster.quire(&["import", "--replace", option, "losing", &path]);
    fs::write(&path, START)?;
    run(&cluster, &["import", "losing", &path])?;
    let before = state(&cluster, "losing").await?;

    for (sql, words) in [
        ("BEGIN; CREATE TABLE u(a);\nROLLBACK; -- due to errors", "the ROLLBACK in line 3"),
        ("INSERT INTO t(s) VALUES(:x);", "line 2: the parameter :x has no value"),
        ("UPDATE t SET s = ?;", "the parameter ? has no value"),
    ] {
        fs::write(&path, format!("{START}{sql}"))?;
        refused(&import("--no-check")?, words)?;
    }
    for (sql, kind) in [
        ("SAVEPOINT a; CREATE TABLE u(a); ROLLBACK TO a; RELEASE a;", "rollback"),
        ("/****** CORRUPTION ERROR *******/", "damaged"),
        ("/*!50001 CREATE VIEW v AS SELECT 1 */;", "mysql-comment"),
        (
            "INSERT INTO t(s) VALUES('a'); DROP TABLE IF EXISTS `T`; CREATE TABLE T(a);",
            "overwritten",
        ),
        ("CREATE TABLE u(a ANY); INSERT INTO u VALUES('007');", "lost-digits"),
        ("CREATE TEMP TABLE u(a);", "temporary"),
        ("INSERT INTO t(b) VALUES(0x4865);", "hex-number"),
        ("INSERT INTO t VALUES(NULL, 12345678901234567.1234567891, NULL, NULL);", "lost-digits"),
        ("INSERT INTO t(s, d) VALUES('a,b', '12345678901234567.12');", "lost-digits"),
        ("INSERT INTO t(s) VALUES(00501);", "lost-digits"),
        ("INSERT INTO t(s) VALUES(1.10);", "lost-digits"),
        ("INSERT INTO t(u) VALUES('a'), ('12e3');", "code"),
    ] {
        fs::write(&path, format!("{START}{sql}"))?;
        let output = import("--strict")?;
        refused_at_last(&output, "--strict allows no warning")?;
        let said = String::from_utf8_lossy(&output.stderr);
        ensure!(said.contains(&format!("--accept {kind}\n")), "{sql}: {said}");
    }
    assert_eq!(state(&cluster, "losing").await?, before);

    let floats =
        "INSERT INTO t(d, s) VALUES(0.10000000000000000555, '007'), (2.50, 7), (1e999, 0);";
    fs::write(&path, format!("{START}{floats}"))?;
    run(&cluster, &["import", "--replace", "--strict", "losing", &path])?;
    Ok(())
}

/// `mysqldump --hex-blob` writes bytes as SQLite writes integers. Without it, they are strings.
#[tokio::test(flavor = "multi_thread")]
async fn the_blobs_of_mysql_stay_blobs() -> Result<()> {
    const DUMP: &str = "-- MySQL dump 10.13
        CREATE TABLE `t`(a blob, b varbinary(16), c bit(8), d text);
        INSERT INTO `t` VALUES (0x48656C6C6F,0x00112233445566778899,0x05,0x41);
        INSERT INTO `t` VALUES ('a\\0c','123','\x01','B'),('',NULL,'\\0','C');";
    let cluster = CLUSTER.get().await?;
    let path = cluster.scratch("hex-blobs.sql");
    fs::write(&path, DUMP)?;
    run(&cluster, &["import", "--strict", "--escapes", "hex-blobs", &path])?;

    let select = "SELECT concat_ws(' ', quote(a), quote(b), quote(c), quote(d)) FROM t";
    let rows: Vec<String> = cluster.client()?.database("hex-blobs").query_as(select, ()).await?;
    assert_eq!(
        rows,
        [
            "X'48656C6C6F' X'00112233445566778899' 5 'A'",
            "X'610063' X'313233' 1 'B'",
            "X'' NULL 0 'C'"
        ]
    );
    Ok(())
}

/// mydumper puts texts in double quotes.
#[tokio::test(flavor = "multi_thread")]
async fn the_escapes_of_mysql_count_in_double_quotes_too() -> Result<()> {
    const DUMP: &str = r#"-- MySQL dump 10.13
        CREATE TABLE `t`(a text);
        INSERT INTO `t` VALUES ("x\ny"),("C:\\"),("it\'s");
        INSERT INTO `t` VALUES ("a \"b\";"),('\"');"#;
    let cluster = CLUSTER.get().await?;
    let path = cluster.scratch("double-quotes.sql");
    fs::write(&path, DUMP)?;
    refused(&cluster.quire(&["import", "double-quotes", &path])?, "use --escapes")?;
    run(&cluster, &["import", "--strict", "--escapes", "double-quotes", &path])?;

    let database = cluster.client()?.database("double-quotes");
    let rows: Vec<String> = database.query_as("SELECT a FROM t", ()).await?;
    assert_eq!(rows, ["x\ny", "C:\\", "it's", "a \"b\";", "\""]);
    Ok(())
}

/// The counts of the grades `A`, `A+` and `A-` could all go into the column `A`.
#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_may_mean_another_column_gets_a_warning() -> Result<()> {
    let grades = r#"{"k":1,"A":5} {"k":2,"A-":7}"#;
    let doubts = [
        Doubt::new("CREATE TABLE t(k, A)", grades, "other-name", "1,5 2,7")
            .or("--ignore=A-", "1,5 2,NULL"),
        Doubt::new("CREATE TABLE t(k, [C#] INTEGER)", "k,C++\nx,8\n", "other-name", "'x',8"),
        Doubt::new("CREATE TABLE t(k, q11_1 INTEGER)", "k,q1.11\nx,8\n", "other-name", "'x',8"),
        Doubt::new("CREATE TABLE t(k, [p<.5] INTEGER)", "k,p<5\nx,8\n", "other-name", "'x',8"),
    ];
    check_all("other-names", &doubts).await
}

/// SQLite would pass over a `-wal` beside a link. That of an older database would replace the
/// file's rows.
#[tokio::test(flavor = "multi_thread")]
async fn a_wal_that_sqlite_would_mistake_is_named() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let [open, target, link] =
        ["open.db", "target.db", "link.db"].map(|it| cluster.scratch(&format!("mistaken-{it}")));
    let connection = rusqlite::Connection::open(&open)?;
    connection
        .execute_batch("CREATE TABLE t(n); PRAGMA journal_mode = WAL; INSERT INTO t VALUES(1)")?;

    fs::copy(&open, &target)?;
    std::os::unix::fs::symlink(&target, &link)?;
    fs::copy(format!("{open}-wal"), format!("{link}-wal"))?;
    let output = cluster.quire(&["import", "--strict", "mistaken", &link])?;
    refused_at_last(&output, "--strict allows no warning")?;

    let plain = super::file(&cluster, "mistaken-plain.db", "CREATE TABLE t(n)")?;
    fs::copy(format!("{open}-wal"), format!("{plain}-wal"))?;
    refused(&cluster.quire(&["import", "mistaken", &plain])?, "is of another database")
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

/// A crash has zeroed the end of one file. Another has two pages, with their columns swapped.
#[tokio::test(flavor = "multi_thread")]
async fn a_zeroed_or_joined_file_does_not_pass() -> Result<()> {
    let desk = Desk::new("zeroed").await?;
    let zeroed = format!("qty,name\n1,tea\n2,sa{}", "\0".repeat(8));
    desk.check(T, "import --strict", &zeroed, Err("--strict allows no warning")).await?;
    let pages = r#"[["name","qty"],["tea",1]] [["qty","name"],[2,"salt"]]"#;
    desk.check(T, "import --header --format jsonl", pages, Err("repeats the header")).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_sign_and_lost_quotes_are_named() -> Result<()> {
    let titles = "id\ttitle\n1\t\"A\"\n2\tB\"C\"\n";
    let doubts = [
        Doubt::new(NEW, "degrees,minutes\n-0,30\n", "minus-zero", "0,30")
            .or("--type degrees=TEXT", "'-0',30"),
        Doubt::new(NEW, titles, "lost-quotes", r#"1,'A' 2,'B"C"'"#)
            .or("--no-quotes --accept quotes", r#"1,'"A"' 2,'B"C"'"#),
    ];
    check_all("signs", &doubts).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_searched_text_and_a_part_of_a_day_keep_their_spelling() -> Result<()> {
    let desk = Desk::new("spelled").await?;
    let searched = "CREATE VIRTUAL TABLE t USING fts5(id UNINDEXED, title)";
    let titles = "id,title\n1,2.50\n2,20.00\n";
    desk.check(searched, "import --strict", titles, Ok(("1,'2.50' 2,'20.00'", ""))).await?;

    for (form, day) in [("%F_%p", "2026-01-02_PM"), ("%F%z", "2026-01-02+09:00")] {
        let command = format!("import --date-format day={form}");
        let text = format!("day\n{day}\n");
        desk.check(NEW, &command, &text, Ok((&format!("'{day}'"), "warning"))).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_that_would_not_arrive_are_named() -> Result<()> {
    let index = "CREATE VIRTUAL TABLE t USING fts5(word, content='')";
    let doubts = [
        Doubt::new(NEW, "ann,NA\nbob,rome\n", "header", "'bob','rome'")
            .or("--no-header", "'ann','NA' 'bob','rome'"),
        Doubt::new(index, "word\ntea\n", "only-index", "NULL"),
    ];
    check_all("arrivals", &doubts).await?;

    let cluster = CLUSTER.get().await?;
    let dump = cluster.scratch("cut-rows.sql");
    fs::write(&dump, "CREATE TABLE t(n);\nINSERT INTO t VALUES (1),\n(2)")?;
    let strict = ["import", "--strict", "cut_rows", &dump];
    refused_at_last(&cluster.quire(&strict)?, "--strict allows no warning")?;
    run(&cluster, &[&strict[..], &["--accept", "cut"]].concat()).map(drop)
}

/// `.dump` has numbered the rows anew, so the index points to others.
#[tokio::test(flavor = "multi_thread")]
async fn an_index_with_other_rowids_than_its_content_is_named() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let path = cluster.scratch("stale-index.sql");
    let dump = "CREATE TABLE t AS SELECT 'pear' AS word;
        CREATE VIRTUAL TABLE words USING fts5(word, content=t);
        INSERT INTO words(rowid, word) VALUES (1, 'pear');";
    let strict = ["import", "--strict", "stale_index", &path];
    fs::write(&path, dump.replace("(1,", "(2,"))?;
    refused_at_last(&cluster.quire(&strict)?, "--strict allows no warning")?;
    fs::write(&path, dump)?;
    run(&cluster, &strict).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn invented_keys_and_values_that_are_nearly_numbers_are_named() -> Result<()> {
    let keys = "CREATE TABLE t(id INTEGER PRIMARY KEY)";
    let doubts = [
        Doubt::new(keys, "id\n10\n\n20\n", "null-row", "10 11 20"),
        Doubt::new(NEW, "phone\n+1.25000000\n", "code", "1.25")
            .or("--type phone=TEXT", "'+1.25000000'"),
        Doubt::new(NEW, "ann,<5\nbob,6\n", "header", "'bob',6"),
    ];
    check_all("nearly", &doubts).await
}

/// A list of colours has no header, and would lose its first row. Two joined lists of addresses
/// each have one, and the second would become a row.
#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_header_with_one_word_is_named() -> Result<()> {
    let emails = "CREATE TABLE t(email TEXT)";
    let sizes = "size,36,38\na,1,2\nsize,38,36\n";
    let doubts = [
        Doubt::new(NEW, "red\nblue\nred\n", "like-header", "'blue' 'red'")
            .or("--no-header", "'red' 'blue' 'red'"),
        Doubt::new(emails, "email\na\nEmail\nb\n", "like-header", "'a' 'Email' 'b'"),
        Doubt::new(NEW, sizes, "like-header", "'a',1,2 'size',38,36").by("import --header"),
    ];
    check_all("one_word", &doubts).await
}

/// The user lists the columns in the order of the table, and so swaps debit and credit.
#[tokio::test(flavor = "multi_thread")]
async fn columns_in_another_order_than_the_header_are_named() -> Result<()> {
    let desk = Desk::new("moved").await?;
    for text in ["Credit,debit\n1,2\n", r#"[["Credit","debit"],[1,2]]"#] {
        let doubt = Doubt::new(NEW, text, "moved-name", "1,2");
        doubt.by("import --header --columns debit,credit").check(&desk).await?;
    }
    desk.check(NEW, "import --strict --columns a,b", "a,a\n1,2\n", Ok(("1,2", ""))).await
}

/// The file has no header, but one value of its first row is the name that `--columns` gives.
#[tokio::test(flavor = "multi_thread")]
async fn one_matching_word_proves_no_header() -> Result<()> {
    let import = "import --columns id,paid";
    let doubts = [
        Doubt::new(NEW, "1,Paid\n2,Open\n", "header", "2,'Open'")
            .by(import)
            .or("--no-header", "1,'Paid' 2,'Open'"),
        Doubt::new(NEW, "a,paid\nb,open\n", "header", "'b','open'").by(import),
    ];
    check_all("matching", &doubts).await?;

    let renamed = format!("{import} --strict");
    Desk::new("renamed").await?.check(NEW, &renamed, "nr,paid\n1,x\n", Ok(("1,'x'", ""))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_named_decimal_mark_is_a_doubtful_separator() -> Result<()> {
    let doubt =
        Doubt::new(NEW, "1,5\n2,75\n", "separator", "1,5 2,75").by("import --decimal comma");
    check_all("one_number", &[doubt.or("--separator tab", "1.5 2.75")]).await
}
