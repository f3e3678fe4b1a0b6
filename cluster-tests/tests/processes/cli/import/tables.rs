//! CSV and JSON files as people save them. Each gives the right rows, or a refusal with the cause.

use std::fs;
use std::process::Output;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::Cluster;
use cluster_tests::commands::{refused_at_last, run};

use super::{ONE_NODE, integer, state};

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
        let cluster = ONE_NODE.get().await?;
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
        self.reset(schema).await?;
        self.add(command, text, expected).await.with_context(|| schema.to_owned())
    }

    pub async fn reset(&self, schema: &str) -> Result<()> {
        let database = self.cluster.client()?.database(self.database);
        database.execute(&format!("DROP TABLE IF EXISTS t; {schema}"), ()).await?;
        Ok(())
    }

    /// Checks that a file is refused with `cause`, and that each option which the refusal names
    /// gives its rows. `command` has no blanks in its options.
    pub async fn check_ambiguity(
        &self,
        schema: &str,
        command: &str,
        text: &str,
        cause: &str,
        ways: &[(&str, &str)],
    ) -> Result<()> {
        self.check(schema, command, text, Err(cause)).await?;
        for (option, rows) in ways {
            self.check(schema, command, text, Err(option)).await?;
            self.add(&format!("{command} {option}"), text, Ok((rows, ""))).await?;
        }
        Ok(())
    }

    /// Like [`Self::check`], for the table as it is.
    pub async fn add(
        &self,
        command: &str,
        text: impl AsRef<[u8]>,
        expected: Expected<'_>,
    ) -> Result<()> {
        let before = state(&self.cluster, self.database).await?;
        let output = self.load(command, text.as_ref())?;
        let case = format!("{command} {:.200}", text.as_ref().escape_ascii().to_string());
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
        ensure!(!said.contains("warning"), "{case}: {said}");
        let found = self.rows().await?;
        ensure!(found == rows, "{case}: {found}");
        Ok(())
    }

    pub async fn rows(&self) -> Result<String> {
        let database = self.cluster.client()?.database(self.database);
        let names = "SELECT format('quote(\"%w\")', name) FROM pragma_table_info('t')";
        let names: Vec<String> = database.query_as(names, ()).await?;
        let select = format!("SELECT {} FROM t ORDER BY rowid", names.join("||','||"));
        let found: Vec<String> = database.query_as(&select, ()).await?;
        Ok(found.join(" "))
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
        ("Stock,\nname,qty\ntea,1\nsalt,2\n", "note: lines above the header were skipped"),
        ("Stock, May\n# all shops\n\nname;qty\ntea;1\nsalt;2\n", "note: lines above the header"),
        ("name,qty\ntea,1\n\u{feff}name,qty\nsalt,2\n", "note: repeated headers"),
        ("name,qty\ntea,1\nNAME,Qty\nsalt,2\n", "note: repeated headers"),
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
    let cases = [
        (T, "", "qty, name\n1,tea\n2,salt\n", Ok((CLEAN, ""))),
        (T, "", "tea,1\nsalt,2\n", Ok((CLEAN, "no header"))),
        (T, "", "a;b,1\nc;d,2\n", Ok(("'a;b',1 'c;d',2", ""))),
        (T, "", "a;b,c\nd;e,f\n", Err("name it with --separator")),
        (T, " --separator :", "tea:1\nsalt:2\n", Ok((CLEAN, ""))),
        (REAL, "", "tea;1,5\nsalt;2,5\n", Ok(("'tea',1.5 'salt',2.5", "decimal comma"))),
        (REAL, "", "tea;1.200\nsalt;2 000,5\n", Ok(("'tea',1200.0 'salt',2000.5", "comma"))),
        (T, "", "tea;1.200\n", Err("mark is unclear (line 1: \"1.200\")")),
        (T, "", THOUSANDS, Ok(("'tea',1200 'salt',2", "formatted numbers"))),
        (T, " --decimal point", THOUSANDS, Ok(("'tea',1200 'salt',2", ""))),
        (T, "", "007,007\n", Err("column qty: a number would lose digits")),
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
        (T, "", "name,qty\n\"a,1\nb\",2\n", Err("quotes enclose lines")),
        (T, "", "5\" nail,1\n", Ok(("'5\" nail',1", ""))),
        (T, " --no-quotes", "\"tea,1\n", Ok(("'\"tea',1", ""))),
        (T, "", "name;qty\n\n\"a\nb\";1\nsalt\n", Err("line 5 has 1 column (separator ';')")),
        (T, "", "name,qty\ntea,1,2\nsalt,2,3\n", Err("line 2 has 3 columns")),
        (KEYED, "", "name,qty\ntea,1\nsalt,2\n", Ok(("1,'tea',1 2,'salt',2", ""))),
        (T, "", "tea,\nsalt,\nname,qty\nrice,3\n", Err("may be a title")),
        (T, "", "name,qty %\ntea,1\n", Err("line 1 has \"qty %\"")),
        (SKIPS, "", "a,b\n1,\n1,x\n", Ok(("1.0,''", "note: ON CONFLICT IGNORE"))),
        (SKIPS, "", "9007199254740993,x", Err("column a: a number would lose digits")),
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
    let codes = "a,b,c,d\n007,+49,12E3,12345678901234567890\n";
    for (text, expected) in [
        ("a,b,c\n1,1,x\n,2.5,\"\"\n", Ok(("1,1.0,'x' NULL,2.5,''", "a INTEGER, b REAL, c TEXT"))),
        (codes, Ok(("'007','+49','12E3','12345678901234567890'", ""))),
        (&late, Ok((&late_rows, "zip TEXT"))),
        ("a\n9007199254740993\n0.5\n", Ok(("9007199254740993 0.5", "a NUMERIC"))),
        (
            "a;b;c\n1,5;1.200;x,y\n",
            Ok(("1.5,1200,'x,y'", "columns a, b: numbers with a decimal comma")),
        ),
        ("Customers,May 2026,\nname,city,land\nann,rome,it\n", Err("may be a title")),
        ("name,qty\ntea,1\nqty,name\n2,salt\n", Err("line 3 repeats the header in another order")),
        ("tea,1\nsalt,2\n", Ok((CLEAN, "no header, new table t(c1 TEXT, c2 INTEGER)"))),
        ("country,2025\nPeru,2\n", Err("--header or --no-header")),
        ("name\nDoe, Jane\nRoe, Ann\n", Err("may be a title")),
        ("name,qty\ntea,1\n\nid,x,y\n1,2,3\n4,5,6\n", Err("may be a title")),
        ("# made today\n# by hand\nname\ntea\n", Err("--skip 2")),
        ("Report\n\nname\ntea\n", Err("--skip 2")),
        (",0\na,1\n", Err("--header or --no-header")),
        (",name\nx,tea\n", Ok(("'x','tea'", "t(c1 TEXT, name TEXT)"))),
        ("a,b\n12e3,1e-400\n", Ok(("'12e3','1e-400'", ""))),
        ("a,A\n1,2\n", Ok(("1,2", "t(a INTEGER, A_2 INTEGER)"))),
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
        let words = if columns.contains(',') { "" } else { "note: empty lines" };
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
    desk.check(any, ".import", "1,\\N\nx\",\n", Ok(("'1','\\N' 'x\"',''", ""))).await?;
    desk.check(blob, ".import", "b\n00ff\n", Ok(("'00ff'", ""))).await?;
    desk.check(NEW, ".import", "tea,1\nsalt,2\n", Ok(("'salt','2'", "(tea TEXT, 1 TEXT)"))).await?;
    desk.check(T, ".import", "tea,1\nTotal,1\n", Ok(("'tea',1 'Total',1", ""))).await?;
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
        (NEW, r#"{"id": 1, "a": {"z": [1.50, "\" "]}}"#, Ok((r#"1,'{"z":[1.50,"\" "]}'"#, ""))),
        (NEW, r#"{"a":18446744073709551617}"#, Ok(("'18446744073709551617'", ""))),
        (NEW, r#"{"a":[{"b":1}]}"#, Ok(("1", "rows in \"a\""))),
        (NEW, r#"{"a":1,"a":2}"#, Err("line 1: the row names the column a twice")),
        (NEW, "[[1,2]]", Err("an object for each row")),
        (T, "{\"qty\":1}\n{\"colour\":1}", Err("line 2: the row has the key \"colour\"")),
        (T, "{\"qty\":1}\n{\"qty\":", Err("line 2")),
    ] {
        desk.check(schema, "import", text, expected).await?;
    }
    Ok(())
}
