//! The one rule for a column: one reading is stored, two are refused, and all else is text.

use anyhow::Result;

use super::tables::{Desk, NEW, REAL, T};

/// Returns a file with the column `a` beside a constant one. `values` stand between bars.
fn column(separator: char, values: &str) -> String {
    let row = |value: &str| {
        let quote = if value.contains(separator) { "\"" } else { "" };
        format!("{quote}{value}{quote}{separator}x\n")
    };
    format!("a{separator}k\n") + &values.split('|').map(row).collect::<String>()
}

/// Returns the rows of such a file. `values` stand between bars.
fn rows(values: &str) -> String {
    values.split('|').map(|value| format!("{value},'x'")).collect::<Vec<_>>().join(" ")
}

/// Checks files with one column, whose type is `declared`, or is still to be found.
async fn check_all(
    database: &'static str,
    cases: &[(Option<&str>, char, &str, &str)],
) -> Result<()> {
    let desk = Desk::new(database).await?;
    for (declared, separator, values, stored) in cases {
        let schema = declared.map_or(String::new(), |it| format!("CREATE TABLE t(a {it}, k)"));
        let expected = rows(stored);
        desk.check(&schema, "import", column(*separator, values), Ok((&expected, ""))).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn numbers_are_read_however_they_are_written() -> Result<()> {
    let cases = [
        (None, ',', "9.5|NA|12.5|-|#N/A", "9.5|NULL|12.5|NULL|NULL"),
        (Some("REAL"), ',', "9.5|n/a", "9.5|NULL"),
        (None, ',', "1,250.50|89.99", "1250.5|89.99"),
        (None, ',', "$9.50|$12.00|-$1,000|($3)|0", "9.5|12.0|-1000.0|-3.0|0.0"),
        (None, ',', "(42.75)|42.75-|−42.75|+1", "-42.75|-42.75|-42.75|1.0"),
        (None, ',', " $1,200.00 | $-   |#DIV/0!", "1200.0|0.0|NULL"),
        (None, ',', "9.5|'-3.5|'-", "9.5|-3.5|NULL"),
        (None, ',', "9.5%|12 %", "9.5|12.0"),
        (None, ';', "1.250,50 €|3 €", "1250.5|3.0"),
        (None, ';', "1 250|12 000 000|7", "1250|12000000|7"),
        (None, ',', "1'250.5 CHF|12,34,567 CHF", "1250.5|1234567.0"),
        (None, ',', "7 kg|12.5kg", "7.0|12.5"),
        (None, ',', "2,75|3,5", "2.75|3.5"),
        (None, ',', "12.500|850|1.10|50.", "12.5|850.0|1.1|50.0"),
        (None, '\t', "1.234E+05", "123400.0"),
        (None, '\t', "0.125|1.250", "0.125|1.25"),
        (None, ',', "0.473113964686997857|1e5|Inf", "0.47311396468699785|100000.0|9.0e+999"),
        (Some("INTEGER"), ',', "1,250|+5|12.0|2.5", "1250|5|12|2.5"),
        (Some(""), ',', "$5|NA", "5|NULL"),
        (None, ',', "TRUE|false|NA", "1|0|NULL"),
        (Some("BOOLEAN"), ',', "yes|N|t|0", "1|0|1|0"),
    ];
    check_all("numbers", &cases).await
}

#[tokio::test(flavor = "multi_thread")]
async fn all_else_is_text() -> Result<()> {
    let desk = Desk::new("texts").await?;
    for values in [
        "12|12a|7",
        "9.5|tbd|NA",
        "10115|01067",
        "+49|+44",
        "555 123 456|555 654 321",
        "(212)|(646)",
        "12345678901234567890",
        "99999999999999.99",
        "$5|€5",
        "5%|0.07",
        "192.168.100.200",
        "1.13.2020",
        "1.2.10|2023.7.22",
        "13/1/2026|1/13/2026",
        "2:1|3:0",
        "2026-01-31 10:00 CST",
        "yes|no",
        "NA|DE|None|Null",
    ] {
        let quoted: Vec<String> = values.split('|').map(|value| format!("'{value}'")).collect();
        let expected = rows(&quoted.join("|"));
        desk.check(NEW, "import", column(',', values), Ok((&expected, "a TEXT"))).await?;
    }

    let any = "CREATE TABLE t(a, k)";
    desk.check(any, "import", column(',', "1.10|B2|7"), Ok((&rows("'1.10'|'B2'|7"), ""))).await?;
    let searched = "CREATE VIRTUAL TABLE t USING fts5(id UNINDEXED, title)";
    desk.check(searched, "import", "id,title\n1,2.50\n", Ok(("1,'2.50'", ""))).await
}

/// If these words stayed texts, `IS NULL` would find nothing. But `NA` is also Namibia.
#[tokio::test(flavor = "multi_thread")]
async fn a_word_among_texts_is_null_only_if_the_file_shows_it() -> Result<()> {
    let desk = Desk::new("gaps").await?;
    for (command, text, rows) in [
        ("import", "a,b\nann,1\nNULL,2\n\"NULL\",3\n", "'ann',1 NULL,2 'NULL',3"),
        ("import", "a,b\nann,1\nNA,NA\n", "'ann',1 NULL,NULL"),
        ("import", "a,b\nDE,1\nNA,NA\n", "'DE',1 'NA',NULL"),
        ("import", "\"a\",\"b\"\n\"NA\",1\n\"DE\",2\nNA,3\n", "'NA',1 'DE',2 NULL,3"),
        ("import", "\"a\",\"b\"\n\"\",1\n\"x\",2\nNA,3\n", "'',1 'x',2 NULL,3"),
        ("import --type a=TEXT", "a,b\n1,1\nNULL,2\n", "'1',1 'NULL',2"),
        ("import --null none", "a,b\nx,1\nnone,2\n\"none\",3\n", "'x',1 NULL,2 'none',3"),
    ] {
        desk.check(NEW, command, text, Ok((rows, ""))).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn dates_are_stored_as_sqlite_reads_them() -> Result<()> {
    let cases = [
        (None, ',', "31/01/2026|01/02/2026|NA", "'2026-01-31'|'2026-02-01'|NULL"),
        (Some("TEXT"), ',', "1/2/2026|1/13/2026", "'2026-01-02'|'2026-01-13'"),
        (Some("DATE"), ',', "1.2.2026|2026-03-04", "'2026-02-01'|'2026-03-04'"),
        (None, ',', "1/31/26|12/1/99", "'2026-01-31'|'1999-12-01'"),
        (None, ',', "Jan 31, 2026|March 1, 2026 2:05 PM", "'2026-01-31'|'2026-03-01 14:05:00'"),
        (None, ',', "Fri, 02 Jan 2026 10:00:00 GMT", "'2026-01-02 10:00:00'"),
        (None, ',', "Fri Jan  2 10:00:00 UTC 2026", "'2026-01-02 10:00:00'"),
        (None, ',', "2026-01-02 09:00:00.25+00", "'2026-01-02 09:00:00.250+00:00'"),
        (
            None,
            ',',
            "2026-01-02 9:00|2026-01-02T09:00Z",
            "'2026-01-02 09:00:00'|'2026-01-02T09:00Z'",
        ),
        (None, ',', "9:05|14:30|2:05 pm", "'09:05'|'14:30'|'14:05'"),
        (None, ',', "20240101", "20240101"),
        (Some("DATE"), ',', "20240101", "'2024-01-01'"),
        (Some("DATETIME"), ',', "1767225600|NULL", "1767225600|NULL"),
    ];
    check_all("dates", &cases).await?;

    let desk = Desk::new("orders").await?;
    let both = "'2026-02-01','2026-02-13'";
    desk.check(NEW, "import", "a,b\n01/02/2026,13/02/2026\n", Ok((both, "%d/%m/%Y"))).await?;
    let spelled = "CREATE TABLE t(a DATE); INSERT INTO t VALUES('30/01/2026')";
    desk.check(spelled, "import", "a\n31/01/2026\n", Ok(("'30/01/2026' '31/01/2026'", ""))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_users_form_reads_all_dates_or_refuses() -> Result<()> {
    let desk = Desk::new("forms").await?;
    for (form, value, expected) in [
        ("a=%s", "1767225600", Some("'2026-01-01T00:00:00+00:00'")),
        ("%FT%T%.f%z", "2026-01-02T09:00:00.25+00", Some("'2026-01-02T09:00:00.250+00:00'")),
        (
            "a=%F_%R_%Z --zone PST=-08:00",
            "2026-01-31_10:00_PST",
            Some("'2026-01-31T10:00:00-08:00'"),
        ),
        ("a=%F_%R_%Z", "2026-01-31_10:00_PST", None),
        ("%F%t%R%t%Z", "2026-01-31 10:00 CET", None),
        ("a=%s", "1767225600000", None),
        ("a=%d/%m/%Y", "1/2/202", None),
        ("%d/%m/%Y", "01/02/2026\n01/13/2026", None),
        ("a=%a_%d/%m/%Y", "Mon_01/02/2026", None),
        ("a=%F_%H%M", "2026-01-02_130", None),
        ("a=%Y%m%d", "2026111", None),
        ("a=%F_%p", "2026-01-02_PM", None),
        ("a=%F%z", "2026-01-02+09:00", None),
    ] {
        let expected = expected.map(|rows| (rows, "")).ok_or("a value is no date of the form");
        let command = format!("import --date-format {form}");
        desk.check(NEW, &command, format!("a\n{value}\n"), expected).await?;
    }
    Ok(())
}

/// A town has 12.500 people, and somebody was born in 55.
#[tokio::test(flavor = "multi_thread")]
async fn two_readings_are_refused_with_the_option_for_each() -> Result<()> {
    let desk = Desk::new("readings").await?;
    let marks =
        [("--decimal point", "'A',12.5 'B',850.0"), ("--decimal comma", "'A',12500 'B',850")];
    for text in ["name\tqty\nA\t12.500\nB\t850\n", "name;qty\nA;12.500\nB;850\n"] {
        desk.check_ambiguity(NEW, "import", text, "mark is unclear (line 2: \"12.500\")", &marks)
            .await?;
    }
    for text in
        ["name,qty\nA,12.500\nB,850\n", r#"{"name":"A","qty":"12.500"} {"name":"B","qty":850}"#]
    {
        desk.check_ambiguity(T, "import", text, "mark is unclear", &marks[1..]).await?;
    }

    let orders = [
        ("--date-format a=%d/%m/%Y", "'2026-02-01'"),
        ("--date-format a=%m/%d/%Y", "'2026-01-02'"),
    ];
    let versions = [("--type version=TEXT", "'1.9' '1.10'"), ("--type version=REAL", "1.9 1.1")];
    let days = [("--date-format day=spreadsheet", "'2026-01-31'"), ("--accept day-count", "46053")];
    for (text, cause, ways) in [
        ("a\n01/02/2026\n", "the order of day, month and year is unclear", &orders[..]),
        ("version\n1.9\n1.10\n", "may be a version (line 3", &versions),
        ("day\n46053\n", "count of days", &days),
        ("a,b\n\"1,250\",x\n", "mark is unclear", &[("--decimal point", "1250,'x'")]),
        ("a;b\n1.1;12.500\n", "column b: the decimal mark", &[("--decimal comma", "1.1,12500")]),
        ("a;b\n3,10;x\n3,1;y\n", "may be a version", &[("--type a=TEXT", "'3,10','x' '3,1','y'")]),
        (
            "a,b\n\"1,2\",x\n",
            "or a list",
            &[("--decimal comma", "1.2,'x'"), ("--type a=TEXT", "'1,2','x'")],
        ),
        ("a\n4.00638E+12\n", "may have rounded", &[("--type a=TEXT", "'4.00638E+12'")]),
    ] {
        desk.check_ambiguity(NEW, "import", text, cause, ways).await?;
    }
    desk.check(NEW, "import", "a\n1/31/68\n", Err("--first-year")).await?;
    desk.add("import --first-year 1930", "a\n1/31/68\n", Ok(("'1968-01-31'", ""))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_declared_type_refuses_what_does_not_fit() -> Result<()> {
    let desk = Desk::new("misfits").await?;
    let words = [("--type qty=TEXT", "'a','tbd'"), ("--null-in qty=tbd", "'a',NULL")];
    for (command, text) in
        [("import", r#"{"name":"a","qty":"tbd"}"#), (".import", "name,qty\na,tbd\n")]
    {
        desk.check_ambiguity(REAL, command, text, "column qty: a value is no number", &words)
            .await?;
    }

    for (declared, value, cause, ways) in [
        ("INTEGER NOT NULL", "tbd", "is no number", &[("--accept not-number", "'tbd'")][..]),
        ("INTEGER", "007", "lose digits", &[("--type a=TEXT", "'007'"), ("--type a=INTEGER", "7")]),
        ("INTEGER", "+4930123456", "lose digits", &[("--type a=TEXT", "'+4930123456'")]),
        ("REAL", "123e456", "lose digits", &[]),
        ("UUID", "007", "lose digits", &[("--type a=TEXT", "'007'")]),
        ("BOOLEAN", "maybe", "neither true nor false", &[("--null-in a=maybe", "NULL")]),
        ("DATE", "00/00/0000", "is no date", &[("--null-in a=00/00/0000", "NULL")]),
        ("BLOB", "123", "not hexadecimal", &[("--type a=TEXT", "'123'")]),
    ] {
        let schema = format!("CREATE TABLE t(a {declared})");
        desk.check_ambiguity(&schema, "import", &format!("a\n{value}\n"), cause, ways).await?;
    }

    // SQLite says BLOB for a view's column without a type, so `10` would become one byte.
    desk.reset(
        "CREATE TABLE u(a); CREATE VIEW t AS SELECT * FROM u;
         CREATE TRIGGER x INSTEAD OF INSERT ON t BEGIN INSERT INTO u VALUES(new.a); END",
    )
    .await?;
    desk.add("import", "a\n10\n", Err("not hexadecimal")).await?;
    assert!(desk.load("import --type a=NUMERIC", b"a\n10\n")?.status.success());
    assert_eq!(super::integer(&desk.cluster, desk.database, "SELECT a FROM u").await?, 10);
    Ok(())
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
            desk.check(schema, "import --booleans agrees=1/2", survey, Ok(("1,1 2,0", ""))).await?;
        }
        desk.check(booleans, "import --booleans 1/2", survey, Ok(("1,1 2,0", ""))).await?;
    }

    let two = "CREATE TABLE t(children BOOLEAN, agrees BOOLEAN)";
    let own_last = "import --booleans 1/2 --booleans agrees=2/1";
    desk.check(two, own_last, "children;agrees\n1;1\n2;2,0\n", Ok(("1,0 0,1", ""))).await?;
    let both = "import --booleans 1/0 --booleans 2/1";
    desk.check(two, both, csv, Err("both true and false")).await?;

    let unanswered = "children,agrees\n1,0\n2,2\n";
    let ways = [("--null-in agrees=0", "1,NULL 2,0")];
    desk.check_ambiguity(booleans, "import --booleans 1/2", unanswered, "neither true", &ways).await
}

#[tokio::test(flavor = "multi_thread")]
async fn json_has_the_same_rule_but_its_strings_are_no_numbers() -> Result<()> {
    let desk = Desk::new("json-values").await?;
    for (schema, values, rows) in [
        (NEW, r#""9.5"|"12.5""#, "'9.5' '12.5'"),
        (NEW, r#"9.5|"NA"|12|NaN|-Infinity"#, "9.5 NULL 12.0 NULL -9.0e+999"),
        (NEW, r#""31/01/2026"|null"#, "'2026-01-31' NULL"),
        (NEW, r#""NA"|"\"NaN""#, r#"'NA' '"NaN'"#),
        ("CREATE TABLE t(a REAL)", r#""$9.50"|""|1.125"#, "9.5 NULL 1.125"),
        ("CREATE TABLE t(a TEXT)", "true|1.10", "'true' '1.10'"),
    ] {
        let text: String = values.split('|').map(|value| format!("{{\"a\":{value}}}\n")).collect();
        desk.check(schema, "import", text, Ok((rows, ""))).await?;
    }
    Ok(())
}
