//! CSV and JSON files as people save them. Each gives the right rows, or a refusal with the cause.

use std::fs;
use std::process::Output;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::Cluster;
use cluster_tests::commands::{refused_at_last, run};

use super::{CLUSTER, integer, state};

pub const T: &str = "CREATE TABLE t(name TEXT, qty INTEGER)";
pub const REAL: &str = "CREATE TABLE t(name TEXT, qty REAL)";
pub const NEW: &str = "";
pub const CLEAN: &str = "'tea',1 'salt',2";

/// The rows of `t` and words of the report, or words of the refusal.
pub type Expected<'a> = Result<(&'a str, &'a str), &'a str>;

/// A database with the table `t`.
pub struct Desk {
    pub cluster: Arc<Cluster>,
    pub database: &'static str,
}

impl Desk {
    pub async fn new(database: &'static str) -> Result<Desk> {
        let cluster = CLUSTER.get().await?;
        cluster.client()?.create_database(database).await?;
        Ok(Desk { cluster, database })
    }

    /// `command` is `import` or `.import`, with its options.
    pub fn load(&self, command: &str, text: &[u8]) -> Result<Output> {
        let path = self.cluster.scratch(self.database);
        fs::write(&path, text)?;
        if command.starts_with('.') {
            return self.cluster.quire(&["sql", self.database, &format!("{command} {path} t")]);
        }
        let words = command.split(' ').chain([self.database, &path, "--table", "t"]);
        self.cluster.quire(&words.collect::<Vec<_>>())
    }

    pub async fn check(
        &self,
        schema: &str,
        command: &str,
        text: impl AsRef<[u8]>,
        expected: Expected<'_>,
    ) -> Result<()> {
        let database = self.cluster.client()?.database(self.database);
        database.execute(&format!("DROP TABLE IF EXISTS t; {schema}"), ()).await?;
        let before = state(&self.cluster, self.database).await?;
        let output = self.load(command, text.as_ref())?;
        let case = format!("{schema}; {command} {:.200}", text.as_ref().escape_ascii().to_string());
        let (rows, words) = match expected {
            Ok(expected) => expected,
            Err(words) => {
                refused_at_last(&output, words).context(case.clone())?;
                ensure!(state(&self.cluster, self.database).await? == before, "{case}: a change");
                return Ok(());
            }
        };
        let said = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success() && said.contains(words), "{case}: {said}");
        ensure!(words.contains("warning") || !said.contains("warning"), "{case}: {said}");
        let names = "SELECT format('quote(\"%w\")', name) FROM pragma_table_info('t')";
        let names: Vec<String> = database.query_as(names, ()).await?;
        let select = format!("SELECT {} FROM t ORDER BY rowid", names.join("||','||"));
        let found: Vec<String> = database.query_as(&select, ()).await?;
        ensure!(found.join(" ") == rows, "{case}: {found:?}");
        Ok(())
    }
}

pub fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_gives_the_rows_of_its_clean_twin() -> Result<()> {
    let desk = Desk::new("twins").await?;
    let forms = [
        ("name,qty\ntea,1\nsalt,2", "CSV, UTF-8, separator ',', header in line 1"),
        ("\u{feff}name,qty\r\ntea,1\r\nsalt,2\r\n\u{1a}", "t(name TEXT"),
        ("name,qty\rtea,1\rsalt,2\r", ""),
        ("name\tqty\ntea\t1\nsalt\t2\n", "separator tab"),
        ("name;qty\ntea;1\nsalt;2\n", "separator ';'"),
        ("name|qty\ntea|1\nsalt|2\n", "separator '|'"),
        ("sep=;\r\nname;qty\r\ntea;1\r\nsalt;2\r\n", "header in line 2"),
        ("\"name\",\"qty\"\n\"tea\",\"1\"\n\"salt\",\"2\"\n", ""),
        ("NAME , Qty\n \"tea\" , 1 \nsalt , 2\n", "blanks around values removed"),
        ("\nname,qty\n\ntea,1\n  \nsalt,2\n\n", "header in line 2"),
        ("name,qty\ntea,1\nsalt,2\n,\n,\n", "empty rows were skipped (2, first in line 4)"),
        (",name,qty,\n,tea,1,\n,salt,2,\n", ""),
        ("Stock,\nname,qty\ntea,1\nsalt,2\n", "warning: lines above the header were skipped"),
        ("Stock, May\n# all shops\n\nname;qty\ntea;1\nsalt;2\n", "warning: lines above the header"),
        ("name,qty\ntea,1\n\u{feff}name,qty\nsalt,2\n", "warning: repeated headers"),
        ("name,qty\ntea,1\nNAME,Qty\nsalt,2\n", "warning: repeated headers"),
    ];
    let wide = (utf16("name\tqty\r\ntea\t1\r\nsalt\t2\r\n"), "UTF-16LE");
    for (text, words) in forms.map(|(text, words)| (text.into(), words)).into_iter().chain([wide]) {
        for (schema, command) in [(T, "import"), (NEW, "import"), (T, ".import")] {
            desk.check(schema, command, &text, Ok((CLEAN, words))).await?;
        }
        desk.check(NEW, ".import --csv", &text, Ok(("'tea','1' 'salt','2'", words))).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn both_commands_fill_a_table_by_the_same_rules() -> Result<()> {
    const KEYED: &str = "CREATE TABLE t(id INTEGER PRIMARY KEY, name UNIQUE, qty INT)";
    const ENDS: &str = "CREATE TABLE t(name UNIQUE ON CONFLICT ROLLBACK, qty)";
    const FAILS: &str = "CREATE TABLE t(name UNIQUE ON CONFLICT FAIL, qty)";
    const SKIPS: &str = "CREATE TABLE t(a REAL UNIQUE ON CONFLICT IGNORE, b TEXT NOT NULL)";
    const TREE: &str = "CREATE TABLE t(id INTEGER PRIMARY KEY, parent INT REFERENCES t)";
    const THOUSANDS: &str = "name,qty\ntea,\"1,200\"\nsalt,2\n";
    let desk = Desk::new("rules").await?;
    let many: String = (0..2100).map(|n| format!("n{},1\n", n % 2050)).collect();
    let many = format!("name,qty\n\n{many}");
    let tree: String = (1..=2100).map(|id| format!("{id},2100\n")).collect();
    let tree_rows = tree.trim().replace('\n', " ");
    let stays = "warning: column qty: values stayed text in a number column (1, first in line 2";
    let cases = [
        (T, "", "qty, name\n1,tea\n2,salt\n", Ok((CLEAN, ""))),
        (T, "", "tea,1\nsalt,2\n", Ok((CLEAN, "no header"))),
        (T, "", "a;b,1\nc;d,2\n", Ok(("'a;b',1 'c;d',2", ""))),
        (T, "", "a;b,c\nd;e,f\n", Err("name it with --separator")),
        (T, " --separator :", "tea:1\nsalt:2\n", Ok((CLEAN, ""))),
        (REAL, "", "tea;1,5\nsalt;2,5\n", Ok(("'tea',1.5 'salt',2.5", "decimal commas"))),
        (REAL, "", "tea;1.200\nsalt;2 000,5\n", Ok(("'tea',1200.0 'salt',2000.5", "commas"))),
        (T, "", "tea;1.200\n", Err("\"1.200\" in line 1 is unclear")),
        (T, "", THOUSANDS, Ok(("'tea','1,200' 'salt',2", stays))),
        (T, " --decimal point", THOUSANDS, Ok(("'tea',1200 'salt',2", ""))),
        (T, "", "007,007\n", Ok(("'007',7", "warning: column qty: numbers lost leading zeros"))),
        (T, " --null NA", "name,qty\ntea,NA\n", Ok(("'tea',NULL", ""))),
        (T, "", "name,quantity\ntea,1\nsalt,2\n", Err("line 1 has \"quantity\"")),
        (T, "", "item,amount\ntea,1\nsalt,2\n", Err("--header or --no-header")),
        (T, " --header", "name,quantity\ntea,1\nsalt,2\n", Ok((CLEAN, ""))),
        (T, " --header", "amount,name\n1,tea\n", Err("names the column name twice")),
        (T, " --no-header", "name,1\n", Ok(("'name',1", ""))),
        (T, " --ignore note", "name,note,qty\ntea,,1\nsalt,x,2\n", Ok((CLEAN, ""))),
        (T, "", "Exported,2026-01-31\nname,qty\ntea,1\n", Err("--skip 1")),
        (T, " --skip 1", "Exported,2026-01-31\r\nname,qty\r\ntea,1\r\nsalt,2", Ok((CLEAN, ""))),
        (T, "", "name,qty\n\"tea,1\nsalt,2\n\"rice\",3\n", Err("the quote in line 2 is stray")),
        (T, "", "name,qty\rtea,1\r\"salt,2\r", Err("the quote in line 3 is never closed")),
        (T, "", "name,qty\n\"a,1\nb\",2\n", Ok(("'a,1\nb',2", "warning: quotes enclose lines"))),
        (T, "", "5\" nail,1\n", Ok(("'5\" nail',1", ""))),
        (T, " --no-quotes", "\"tea,1\n", Ok(("'\"tea',1", ""))),
        (T, "", "name;qty\n\n\"a\nb\";1\nsalt\n", Err("line 5 has 1 column (separator ';')")),
        (T, "", "name,qty\ntea,1,2\nsalt,2,3\n", Err("line 2 has 3 columns")),
        (T, "", "tea,1\nTotal,1\n", Ok(("'tea',1 'Total',1", "warning: a last row"))),
        (KEYED, "", "name,qty\ntea,1\nsalt,2\n", Ok(("1,'tea',1 2,'salt',2", ""))),
        (T, "", "tea,\nsalt,\nname,qty\nrice,3\n", Err("may be a title")),
        (T, "", "name,qty %\ntea,1\n", Err("line 1 has \"qty %\"")),
        (SKIPS, "", "a,b\n1,\n1,x\n", Ok(("1.0,''", "warning: ON CONFLICT IGNORE"))),
        (SKIPS, "", "9007199254740993,x", Ok(("9007199254740992.0,'x'", "warning: column a"))),
        (KEYED, "", &many, Err("line 2053: UNIQUE constraint failed")),
        (FAILS, "", &many, Err("line 2053: UNIQUE constraint failed")),
        (ENDS, "", &many, Err("UNIQUE constraint failed")),
        (TREE, "", &tree, Ok((&tree_rows, ""))),
        (TREE, "", "1,2\n", Err("line 1: FOREIGN KEY constraint failed: t has no row 2")),
    ];
    for command in ["import", ".import"] {
        for (schema, options, text, expected) in cases {
            desk.check(schema, &format!("{command}{options}"), text, expected).await?;
        }
        let (latin, named) = (b"name,qty\r\ncaf\xe9,1\r\n", format!("{command} --encoding cp1252"));
        desk.check(T, command, latin, Err("line 2 is not UTF-8: save the text as UTF-8")).await?;
        desk.check(T, &named, latin, Ok(("'café',1", "windows-1252"))).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_table_gets_types_that_lose_nothing() -> Result<()> {
    let desk = Desk::new("types").await?;
    let late = format!("zip\n{}01\n", "1\n".repeat(500));
    let late_rows = "'1' ".repeat(500) + "'01'";
    let borrowed = "warning: column b: numbers were read with the decimal comma of another column \
                    (1, first in line 2: \"1.200 as 1200\")";
    let codes = "a,b,c,d\n007,+49,12E3,12345678901234567890\n";
    for (text, expected) in [
        ("a,b,c\n1,1,x\n,2.5,\"\"\n", Ok(("1,1.0,'x' NULL,2.5,''", "a INTEGER, b REAL, c TEXT"))),
        (codes, Ok(("'007','+49','12E3','12345678901234567890'", ""))),
        (&late, Ok((&late_rows, "zip TEXT"))),
        ("a\n9007199254740993\n0.5\n", Ok(("9007199254740993 0.5", "a NUMERIC"))),
        ("a;b;c\n1,5;1.200;x,y\n", Ok(("1.5,1200,'x,y'", borrowed))),
        ("Customers,May 2026,\nname,city,land\nann,rome,it\n", Err("may be a title")),
        ("name,qty\ntea,1\nqty,name\n2,salt\n", Err("line 3 repeats the header in another order")),
        ("a\n1\nn/a\n", Ok(("'1' 'n/a'", "warning: column a: the type is TEXT"))),
        ("a\n31/01/2026\n", Ok(("'31/01/2026'", "warning: column a: dates stayed"))),
        ("a,b\n x,1\n", Ok(("' x',1", "note: column a: values kept the blanks"))),
        ("tea,1\nsalt,2\n", Ok((CLEAN, "no header, new table t(c1 TEXT, c2 INTEGER)"))),
        ("country,2025\nPeru,2\n", Err("--header or --no-header")),
        ("name\nDoe, Jane\nRoe, Ann\n", Err("may be a title")),
        ("name,qty\ntea,1\n\nid,x,y\n1,2,3\n4,5,6\n", Err("may be a title")),
        ("# made today\n# by hand\nname\ntea\n", Err("--skip 2")),
        ("Report\n\nname\ntea\n", Err("--skip 2")),
        ("ids\tprice\n1,2\t1.125\n", Err("\"1.125\" in line 2 is unclear")),
        (",0\na,1\n", Err("--header or --no-header")),
        (",name\nx,tea\n", Ok(("'x','tea'", "t(c1 TEXT, name TEXT)"))),
        ("a,b\n12e3,1e-400\n", Ok(("'12e3','1e-400'", ""))),
        ("a,A\n1,2\n", Err("names the column A twice")),
        ("a,b\ntea\",1\n", Err("line 2 has a stray quote")),
        ("\n\n", Err("the file is empty")),
        ("PK\x03\x04", Err("a workbook")),
    ] {
        desk.check(NEW, "import", text, expected).await?;
    }
    for text in ["a,pw\n1,2\n", r#"{"a":1,"pw":2}"#] {
        desk.check(NEW, "import --ignore PW", text, Ok(("1", ""))).await?;
        desk.check(NEW, "import --ignore pwd", text, Err(r#"the file has "a", "pw""#)).await?;
    }
    desk.check(NEW, "import --skip 5", "a,b\n1,2\n", Err("--skip 5 leaves no row")).await?;
    let (digits, rows) = ("import --first-year 2000 --date-format a=%d%m%y", "'2026-01-31',150675");
    desk.check(NEW, digits, "a,b\n310126,150675\n", Ok((rows, ""))).await?;
    assert_eq!(desk.load("import --date-format %d%m%y", b"a\n1")?.status.code(), Some(2));
    let dates = "import --date-format %d/%m/%Y";
    desk.check(NEW, dates, "a\n01/02/2026\n", Ok(("'2026-02-01'", ""))).await?;
    desk.check(NEW, "import --all-rows", "a,b\n,\na,b\n", Ok(("NULL,NULL 'a','b'", ""))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_shells_csv_comes_back() -> Result<()> {
    let desk = Desk::new("back").await?;
    for (columns, values, rows) in [
        ("name TEXT, qty INTEGER", "('tea',NULL),('',1)", "'tea',NULL '',1"),
        ("n INTEGER", "(1),(NULL),(2)", "1 NULL 2"),
        ("b BLOB, n INT", "(x'00ff',1),(x'',2),(x'12',3)", "X'00FF',1 X'',2 X'12',3"),
    ] {
        let schema = format!("CREATE TABLE t({columns}) STRICT");
        let fill = format!("DROP TABLE IF EXISTS t; {schema}; INSERT INTO t VALUES{values}");
        let select = format!("{fill}; SELECT * FROM t");
        let csv = run(&desk.cluster, &["sql", "--mode", "csv", "back", &select])?;
        // In a single column, NULL is an empty line, which has a second reading.
        let words = if columns.contains(',') { "" } else { "warning: empty lines" };
        for command in ["import", ".import --empty-as-null"] {
            desk.check(&schema, command, &csv, Ok((rows, words))).await?;
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dot_command_keeps_the_rules_of_sqlite3() -> Result<()> {
    let desk = Desk::new("dot").await?;
    let (any, blob) = ("CREATE TABLE t(a, b)", "CREATE TABLE t(b BLOB)");
    desk.check(any, ".import", "1,\\N\nx\",\n", Ok(("'1','\\N' 'x\"',''", "warning: column b")))
        .await?;
    desk.check(blob, ".import", "b\n00ff\n", Ok(("'00ff'", "warning: column b"))).await?;
    desk.check(NEW, ".import", "tea,1\nsalt,2\n", Ok(("'salt','2'", "(tea TEXT, 1 TEXT)"))).await?;
    desk.check(T, ".separator :\n.import", "tea:1\nsalt:2\n", Ok((CLEAN, ""))).await?;
    desk.check(T, ".import --skip 1", "\n\"a\nb\",c\ntea,1\nsalt,2\n", Ok((CLEAN, ""))).await?;
    let again = format!(".import --skip 1 {} main.t", desk.cluster.scratch("dot"));
    run(&desk.cluster, &["sql", "dot", &format!("BEGIN;\n{again}\nROLLBACK;\n{again}")])?;
    assert_eq!(integer(&desk.cluster, "dot", "SELECT count(*) FROM t").await?, 4);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn json_is_read_as_lines_or_as_an_array() -> Result<()> {
    let desk = Desk::new("json").await?;
    let lines = "{\"name\":\"tea\",\"qty\":1}\r\n\r\n{\"QTY\":2,\"name\":\"salt\"} ";
    let array =
        "\u{feff}[\n {\"name\": \"tea\",\n \"qty\": 1},\n {\"name\":\"salt\",\"qty\":2}\n]\n";
    for text in [lines.into(), array.into(), utf16(lines)] {
        for schema in [T, NEW] {
            desk.check(schema, "import", &text, Ok((CLEAN, "(name TEXT, qty INTEGER)"))).await?;
        }
    }
    let defaults = "CREATE TABLE t(a DEFAULT 'x', b CHECK(b < 9))";
    for (schema, text, expected) in [
        (defaults, r#"{"b":1} {"a":null} {"a":true}"#, Ok(("'x',1 NULL,NULL 1,NULL", ""))),
        (defaults, "[{\"b\":1},\n\n{\"b\":9}]", Err("line 3: CHECK constraint failed")),
        (
            NEW,
            r#"{"a": {"z": [1.50, "\" "]}}"#,
            Ok((r#"'{"z":[1.50,"\" "]}'"#, "warning: column a")),
        ),
        (NEW, r#"{"a":18446744073709551617}"#, Ok(("'18446744073709551617'", ""))),
        (NEW, r#"{"a":[{"b":1}]}"#, Ok((r#"'[{"b":1}]'"#, "warning: column a: nested objects"))),
        (NEW, r#"{"a":1,"a":2}"#, Err("line 1: the row names the column a twice")),
        (NEW, "[[1,2]]", Err("an object for each row")),
        (T, "{\"qty\":1}\n{\"colour\":1}", Err("line 2: the row has the key \"colour\"")),
        (T, "{\"qty\":1}\n{\"qty\":", Err("line 2")),
    ] {
        desk.check(schema, "import", text, expected).await?;
    }
    Ok(())
}
