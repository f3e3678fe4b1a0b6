//! Values with two readings. An import keeps its usual reading and warns. `--strict` then stores
//! nothing, and the option that the warning names gives the other reading.

use anyhow::{Context as _, Result, ensure};

use super::tables::{Desk, NEW, REAL, T};

/// A file with a second reading.
pub struct Doubt<'a> {
    schema: &'a str,
    /// `import` or `.import`, with its options.
    command: &'a str,
    text: &'a str,
    /// The name of the warning for `--accept`, and the rows that come with it.
    usual: (&'a str, &'a str),
    /// The options that settle it otherwise, and the rows that they give.
    other: Option<(&'a str, &'a str)>,
}

impl<'a> Doubt<'a> {
    pub fn new(schema: &'a str, text: &'a str, kind: &'a str, rows: &'a str) -> Doubt<'a> {
        Doubt { schema, command: "import", text, usual: (kind, rows), other: None }
    }

    pub fn by(self, command: &'a str) -> Doubt<'a> {
        Doubt { command, ..self }
    }

    pub fn or(self, options: &'a str, rows: &'a str) -> Doubt<'a> {
        Doubt { other: Some((options, rows)), ..self }
    }

    pub async fn check(&self, desk: &Desk) -> Result<()> {
        let Doubt { schema, command, text, usual: (kind, rows), other } = *self;
        let strict = format!("{command} --strict");
        desk.check(schema, &strict, text, Err("--strict allows no warning")).await?;

        let output = desk.load(command, text.as_bytes())?;
        let said = String::from_utf8_lossy(&output.stderr);
        let warning = said.lines().find(|line| line.ends_with(&format!("--accept {kind}")));
        let warning = warning.with_context(|| format!("{text:?} has no warning {kind}: {said}"))?;
        ensure!(output.status.success() && warning.starts_with("warning: "), "{text:?}: {said}");
        desk.check(schema, &format!("{strict} --accept {kind}"), text, Ok((rows, ""))).await?;

        let Some((options, rows)) = other else { return Ok(()) };
        let flag = options.split(' ').next().unwrap_or_default();
        ensure!(warning.contains(flag), "{warning} does not name {flag}");
        desk.check(schema, &format!("{strict} {options}"), text, Ok((rows, ""))).await
    }
}

pub async fn check_all(database: &'static str, doubts: &[Doubt<'_>]) -> Result<()> {
    let desk = Desk::new(database).await?;
    for doubt in doubts {
        doubt.check(&desk).await?;
    }
    Ok(())
}

/// A town has 12.500 people. That must not silently become 12.5, whatever separates the fields.
#[tokio::test(flavor = "multi_thread")]
async fn a_point_may_group_thousands() -> Result<()> {
    let desk = Desk::new("thousands").await?;
    let strict = "CREATE TABLE t(name TEXT, qty INTEGER) STRICT";
    for separator in ["\t", ",", "|"] {
        let text = "name;qty\nA;12.500\nB;850\n".replace(';', separator);
        Doubt::new(NEW, &text, "thousands", "'A',12.5 'B',850.0")
            .or("--decimal comma", "'A',12500 'B',850")
            .check(&desk)
            .await?;
        for (schema, command) in [(T, "import"), (strict, ".import")] {
            desk.check(schema, command, &text, Err("fraction in the INTEGER column qty")).await?;
        }
    }

    let json = r#"{"name":"A","qty":"12.500"} {"name":"B","qty":"850"}"#;
    desk.check(T, "import", json, Err("use --decimal comma")).await?;
    Doubt::new(REAL, json, "thousands", "'A',12.5 'B',850.0")
        .or("--decimal comma", "'A',12500.0 'B',850.0")
        .check(&desk)
        .await?;

    // The point of the positions says nothing about the quantities.
    Doubt::new(NEW, "pos;qty\n1.1;12.500\n1.2;850\n", "thousands", "1.1,12.5 1.2,850.0")
        .or("--decimal comma --type pos=TEXT", "'1.1',12500 '1.2',850")
        .check(&desk)
        .await
}

/// Versions, lists, telephone numbers and long amounts must not become other values without a word.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_number_that_differs_from_its_text_gets_a_warning() -> Result<()> {
    let string = "CREATE TABLE t(name TEXT, qty STRING)";
    let any = "CREATE TABLE t(name TEXT, qty ANY)";
    let blob = "CREATE TABLE t(name TEXT, qty BLOB)";
    let doubts = [
        Doubt::new(NEW, "id;tags\n1;3,10\n2;3,1\n", "same-number", "1,3.1 2,3.1")
            .or("--type tags=TEXT", "1,'3,10' 2,'3,1'"),
        Doubt::new(NEW, "v\n1.1\n1.10\n", "same-number", "1.1 1.1")
            .or("--type v=TEXT", "'1.1' '1.10'"),
        Doubt::new(NEW, "version\n1.9\n1.10\n", "same-number", "1.9 1.1"),
        Doubt::new(NEW, "a\n99999999999999.99\n", "lost-digits", "99999999999999.984")
            .or("--type a=TEXT", "'99999999999999.99'"),
        Doubt::new(NEW, "a\n1.5\n1e5\n", "made-text", "'1.5' '1e5'")
            .or("--type a=REAL", "1.5 100000.0"),
        Doubt::new(REAL, "name,qty\na,123e456\n", "lost-digits", "'a',9.0e+999"),
        Doubt::new(REAL, "name;qty\na;1.5\n", "other-mark", "'a',1.5").by("import --decimal comma"),
        Doubt::new(NEW, "ip\n192.168.100.200\n", "code", "192168100200")
            .by("import --decimal comma")
            .or("--type ip=TEXT", "'192.168.100.200'"),
        Doubt::new(T, "name,qty\nx'00',1\n", "bytes", "X'00',1"),
        Doubt::new(T, "name,qty\na,2.5\n", "fraction", "'a',2.5"),
        Doubt::new(T, "name,qty\na,+4930123\n", "code", "'a',4930123"),
        Doubt::new(T, "name,qty\na,12E3\n", "code", "'a',12000").by(".import"),
        Doubt::new(string, "name,qty\na,1.10\n", "code", "'a',1.1"),
        Doubt::new(any, "name,qty\na,007\n", "lost-digits", "'a',7"),
        Doubt::new(any, r#"{"name":"a","qty":"+49"}"#, "code", "'a',49"),
        Doubt::new(blob, "name,qty\na,123\nb,12\n", "not-blob", "'a',123 'b',X'12'")
            .or("--type qty=TEXT", "'a','123' 'b','12'"),
        Doubt::new(T, r#"{"name":true,"qty":1}"#, "boolean-text", "'1',1"),
    ];
    check_all("numbers", &doubts).await
}

/// If these words stayed texts, `deleted_at IS NULL` and `WHERE active` would find nothing.
#[tokio::test(flavor = "multi_thread")]
async fn words_for_null_and_for_booleans_are_read_or_named() -> Result<()> {
    let dated = "CREATE TABLE t(id INTEGER, deleted_at DATETIME)";
    let flagged = "CREATE TABLE t(id INTEGER, active BOOLEAN)";
    let nulls = "id,deleted_at\n1,NULL\n2,2026-01-01\n";
    let desk = Desk::new("words").await?;
    for doubt in [
        Doubt::new(dated, nulls, "null-word", "1,'NULL' 2,'2026-01-01'")
            .or("--null NULL", "1,NULL 2,'2026-01-01'"),
        Doubt::new(T, "name,qty\nNA,NA\n", "null-word", "'NA','NA'")
            .by(".import")
            .or("--null-in qty=NA", "'NA',NULL"),
        Doubt::new(flagged, "id,active\n1,t\n2,f\n", "not-boolean", "1,'t' 2,'f'")
            .or("--booleans t/f", "1,1 2,0"),
    ] {
        doubt.check(&desk).await?;
    }

    for text in ["id,active\n1,TRUE\n2,false\n", "\"id\",\"active\"\n1,\"TRUE\"\n2,\"FALSE\"\n"] {
        desk.check(flagged, "import --strict", text, Ok(("1,1 2,0", ""))).await?;
    }
    let stays = Ok(("1,'TRUE'", "--type active=BOOLEAN"));
    desk.check(NEW, "import --strict", "id,active\n1,TRUE\n", stays).await?;
    desk.check(NEW, "import --type active=BOOLEAN", "id,active\n1,TRUE\n", Ok(("1,1", ""))).await?;

    // The file tells NULL from the text by quotes, so the advice must not lose the text.
    let both = "id,a\n1,NULL\n2,\"NULL\"\n";
    desk.check(NEW, "import --strict --null NULL", both, Ok(("1,NULL 2,'NULL'", ""))).await
}

/// PostgreSQL writes a line end as `\n`, and another tool puts values in single quotes.
#[tokio::test(flavor = "multi_thread")]
async fn escapes_and_quotes_do_not_stay_unnoticed() -> Result<()> {
    let copy = "id\ta\tb\n1\tone\\ntwo\t\\N\n2\tC:\\\\temp\t\\\\N\n";
    let doubts = [
        Doubt::new(NEW, copy, "escapes", "1,'one\\ntwo',NULL 2,'C:\\\\temp','\\\\N'")
            .or("--escapes", "1,'one\ntwo',NULL 2,'C:\\temp','\\N'"),
        Doubt::new(NEW, "id\ta\n1\t\\N\n2\t\n3\tx\n", "empty-text", "1,NULL 2,NULL 3,'x'")
            .or("--escapes", "1,NULL 2,'' 3,'x'"),
        Doubt::new(NEW, "name,qty\n'tea',1\n", "quotes", "'''tea''',1").or("--quote '", "'tea',1"),
        Doubt::new(NEW, "name\ncafé\n", "encoding", "'cafÃ©'").by("import --encoding latin1"),
    ];
    check_all("escapes", &doubts).await
}

/// A header of sizes may be read as a row, and a whole file of JSON as one row.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_doubt_about_the_layout_gets_a_warning() -> Result<()> {
    let replacing = "CREATE TABLE t(name TEXT UNIQUE ON CONFLICT REPLACE, qty INTEGER)";
    let ignoring = "CREATE TABLE t(name TEXT UNIQUE ON CONFLICT IGNORE, qty INTEGER)";
    let lists = r#"{"name":["tea","salt"],"qty":[1,2]}"#;
    let frame = r#"{"name":{"0":"tea"},"qty":{"0":1}}"#;
    let doubts = [
        Doubt::new(T, "Product,2024\ntea,1\n", "no-header", "'Product',2024 'tea',1"),
        Doubt::new(NEW, "size,36,38\nshirt,7,4\n", "no-header", "'size',36,38 'shirt',7,4")
            .or("--header", "'shirt',7,4"),
        Doubt::new(NEW, "ann,rome\nbob,rome\n", "header", "'bob','rome'")
            .or("--no-header", "'ann','rome' 'bob','rome'"),
        Doubt::new(NEW, "ann\t\\N\nbob\t3\n", "header", "'bob',3")
            .or("--no-header", "'ann',NULL 'bob',3"),
        Doubt::new(NEW, "ann,\nbob,3\n", "header", "'bob',3")
            .or("--no-header", "'ann',NULL 'bob',3"),
        Doubt::new(NEW, "ann,n/a\nbob,3\n", "header", "'bob',3"),
        Doubt::new(NEW, "ann@x.org\nbob.b@y.org\n", "header", "'bob.b@y.org'")
            .or("--no-header", "'ann@x.org' 'bob.b@y.org'"),
        Doubt::new(NEW, "A-1001,Rome\nB-7,Oslo\n", "header", "'B-7','Oslo'")
            .or("--no-header", "'A-1001','Rome' 'B-7','Oslo'"),
        Doubt::new(T, "name,qty\na,1\nb,2\nc,4\nAll,7\n", "totals", "'a',1 'b',2 'c',4 'All',7")
            .or("--skip-last 1", "'a',1 'b',2 'c',4"),
        Doubt::new(NEW, "name,qty\na,1\nb,2\n,3\n", "totals", "'a',1 'b',2 NULL,3")
            .or("--skip-last 1", "'a',1 'b',2"),
        Doubt::new(T, "name,qty\ntea,1\nTOTAL (1),1\n", "totals", "'tea',1 'TOTAL (1)',1"),
        Doubt::new(NEW, "a,b\nx,y,z\nu,1,2\nv,1,2\n", "title", "'u',1,2 'v',1,2"),
        Doubt::new(
            T,
            "name,qty\na,1\nBy: us,\n,\nMay,\n",
            "footnotes",
            "'a',1 'By: us',NULL 'May',NULL",
        )
        .or("--skip-last 3", "'a',1"),
        Doubt::new(NEW, "a|b\n--|--\nx|y\n", "ruler", "'--','--' 'x','y'")
            .or("--skip-first 1", "'x','y'"),
        Doubt::new(T, "name,qty\ntea,1\nTotal,1\n,\n", "totals", "'tea',1 'Total',1")
            .or("--skip-last 1", "'tea',1"),
        Doubt::new(NEW, "name,note\nAnn,x\nDoe,Jane,\n", "uneven-rows", "'Ann','x' 'Doe','Jane'"),
        Doubt::new(NEW, "a,b\n1,2\n3,4,5\n", "long-rows", "1,2,NULL 3,4,5")
            .by("import --pad")
            .or("--columns a,b,c", "1,2,NULL 3,4,5"),
        Doubt::new(NEW, lists, "lists", r#"'["tea","salt"]','[1,2]'"#)
            .or("--transpose", "'tea',1 'salt',2"),
        Doubt::new(NEW, frame, "nested", r#"'{"0":"tea"}','{"0":1}'"#).or("--transpose", "'tea',1"),
        Doubt::new(NEW, r#"{"data":[{"a":1}]}"#, "nested", r#"'[{"a":1}]'"#)
            .or("--rows-in data", "1"),
        Doubt::new(replacing, "name,qty\ntea,1\ntea,2\n", "replaced-rows", "'tea',2"),
        Doubt::new(ignoring, "name,qty\ntea,1\ntea,2\n", "skipped-rows", "'tea',1"),
    ];
    check_all("layouts", &doubts).await
}

/// No import may silently put a birth in 55 into 2055, or give two zones one time. A form that fits
/// only some dates is refused, because it may swap day and month in those.
#[tokio::test(flavor = "multi_thread")]
async fn a_date_loses_nothing() -> Result<()> {
    let desk = Desk::new("dates").await?;
    for doubt in [
        Doubt::new(NEW, "born\n01/02/55\n", "century", "'2055-02-01'")
            .by("import --date-format %d/%m/%y")
            .or("--first-year 1930", "'1955-02-01'"),
        Doubt::new(NEW, "day\n46053\n", "day-count", "46053")
            .or("--date-format day=spreadsheet", "'2026-01-31'"),
        Doubt::new("CREATE TABLE t(a DATE)", "a\n20260131\n", "other-date", "20260131")
            .or("--date-format a=%Y%m%d", "'2026-01-31'"),
        Doubt::new(NEW, "a\n01/02/2026\n", "two-forms", "'2026-02-01'")
            .by("import --date-format %d/%m/%Y --date-format %m/%d/%Y"),
    ] {
        doubt.check(&desk).await?;
    }

    let misfit = "fits \"01/02/2026\" in line 2, but not \"01/13/2026\" in line 3";
    let american = "a\n01/02/2026\n01/13/2026\n";
    desk.check(NEW, "import --date-format %d/%m/%Y", american, Err(misfit)).await?;
    let json = "\n{\"a\":\"01/02/2026\"}\n{\"a\":\"01/13/2026\"}";
    desk.check(NEW, "import --date-format %d/%m/%Y", json, Err(misfit)).await?;

    let zoned = "import --strict --date-format %F_%R_%Z";
    let times = "a\n2026-01-31_10:00_PST\n2026-01-31_10:00_UTC\n";
    desk.check(NEW, zoned, times, Err("--strict allows no warning")).await?;
    let rows = "'2026-01-31T10:00:00-08:00' '2026-01-31 10:00:00'";
    desk.check(NEW, &format!("{zoned} --zone PST=-08:00"), times, Ok((rows, ""))).await
}

/// A nightly job uses `--strict`. Files with one sensible reading must not stop it.
#[tokio::test(flavor = "multi_thread")]
async fn a_clean_file_has_no_warning() -> Result<()> {
    let desk = Desk::new("clean").await?;
    for (schema, text, rows) in [
        (NEW, "a,b\n2.50,1.250\n10.00,3.000\n", "2.5,1.25 10.0,3.0"),
        (NEW, "a\tb\n0.125\t9.99\n1.250\t12.50\n3.000\t3.5\n", "0.125,9.99 1.25,12.5 3.0,3.5"),
        (NEW, "a\n0.30000000000000004\n1.000000000000000056e-01\n", "0.30000000000000004 0.1"),
        (NEW, "land,name\nNA,Null\nNO,None\n", "'NA','Null' 'NO','None'"),
        (NEW, "a\tb\n1\tC:\\temp\n2\tC:\\Users\n", "1,'C:\\temp' 2,'C:\\Users'"),
        (NEW, "candidate,zip\n25000,01067\n", "25000,'01067'"),
        (NEW, "{\"a\":[{\"b\":1}]}\n{\"a\":[]}", "'[{\"b\":1}]' '[]'"),
        (NEW, "tea,1,20\nsalt,2,30\n", "'tea',1,20 'salt',2,30"),
        (REAL, "name,qty\na,1.125\n", "'a',1.125"),
        (T, "name,qty\na,+5\nb,-3\nc,1e+05\nd,12.0\n", "'a',5 'b',-3 'c',100000 'd',12"),
        ("CREATE TABLE t(a ANY) STRICT", "a\n007\n7\n", "'007' 7"),
    ] {
        desk.check(schema, "import --strict", text, Ok((rows, ""))).await?;
    }
    Ok(())
}
