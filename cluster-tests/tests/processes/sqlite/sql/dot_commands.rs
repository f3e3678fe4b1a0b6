//! A user of sqlite3 types the usual dot commands into `quire sql`.

use std::fs::{self, File};
use std::process::Command;

use anyhow::{Result, ensure};
use cluster_tests::commands::{printed, refused, run};
use cluster_tests::program;

use super::shell::{shell, write};
use crate::cli::import::{ONE_NODE, integer};

const MODES: &str = "list tabs column box markdown line json quote insert html table csv jsonl";

#[tokio::test(flavor = "multi_thread")]
async fn results_have_the_layouts_of_sqlite3() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    run(&cluster, &["sql", "layouts", "CREATE VIEW v(a, b) AS VALUES (1, 'it''s'), (2.5, NULL)"])?;
    for (settings, expected) in [
        (".mode list", "1|it's\n2.5|\n"),
        (".mo tab\n.head YES\n.null -", "a\tb\n1\tit's\n2.5\t-\n"),
        (".mode list\n.separator ; \"\\t\\n\"", "1;it's\t\n2.5;\t\n"),
        (".mode csv\n.header 0\n.sep ';'", "1;it's\r\n2.5;\r\n"),
        (".mode col", "a    b   \n---  ----\n1    it's\n2.5      \n"),
        (".mode markdown", "|  a  |  b   |\n|-----|------|\n| 1   | it's |\n| 2.5 |      |\n"),
        (
            ".mode box",
            "┌─────┬──────┐\n│  a  │  b   │\n├─────┼──────┤\n\
             │ 1   │ it's │\n│ 2.5 │      │\n└─────┴──────┘\n",
        ),
        (".mode line", "    a = 1\n    b = it's\n\n    a = 2.5\n    b = \n"),
        (".mode json", "[{\"a\":1,\"b\":\"it's\"},\n{\"a\":2.5,\"b\":null}]\n"),
        (".mode quote", "1,'it''s'\n2.5,NULL\n"),
        (".mode insert t", "INSERT INTO t VALUES(1,'it''s');\nINSERT INTO t VALUES(2.5,NULL);\n"),
        (
            ".mode html",
            "<TR><TD>1</TD>\n<TD>it&#39;s</TD>\n</TR>\n<TR><TD>2.5</TD>\n<TD></TD>\n</TR>\n",
        ),
    ] {
        let script = format!("{settings}\nSELECT * FROM v");
        assert_eq!(run(&cluster, &["sql", "layouts", &script])?, expected, "{settings}");
    }
    ensure!(run(&cluster, &["sql", "layouts", ".schema --indent main.v"])?.contains("VIEW v"));
    assert_eq!(cluster.quire(&["sql", "layouts", ".exit 3"])?.status.code(), Some(3));
    for (wrong, words) in [
        (".tables v; DROP VIEW v", "takes one argument"),
        (".bail off\n.open absent\nSELECT wrong", "absent"),
        (".t", "ambiguous: write .tables or .timer"),
        (".mode c", "unknown mode c"),
        (".headers maybe", "on or off"),
        (".once", "write .once [--bom] FILE"),
        (".dump --all", "write .dump"),
        (".parameter set a 1", "a is no parameter"),
    ] {
        refused(&cluster.quire(&["sql", "layouts", wrong])?, words)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn formulas_are_guarded_on_request() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let query = "SELECT '=1+1' AS [@a], '''-a' b, -1 c, '''x' d, char(9) e";
    let exact = "@a,b,c,d,e\r\n=1+1,'-a,-1,'x,\"\t\"\r\n";
    let guarded = "'@a,b,c,d,e\r\n'=1+1,''-a,-1,'x,\"'\t\"\r\n";
    for (flag, option, expected) in [
        ("--create", "", exact),
        ("--create", "--guard-formulas", guarded),
        ("--guard-formulas", "", guarded),
        ("--guard-formulas", "--exact", exact),
    ] {
        let script = format!(".mode csv {option}\n{query}");
        assert_eq!(run(&cluster, &["sql", flag, "formulas", &script])?, expected);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn results_go_to_files_and_programs() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let [once, all] = ["only once.txt", "all.txt"].map(|name| cluster.scratch(name));
    let two = write(&cluster, "two-results.sql", "SELECT 1; SELECT 2")?;
    let script = format!(
        ".once --bom '{once}'\n.mode list\n.read {two}\nSELECT 3;\n.output {all}\nSELECT 4;\n\
         .print a  'b  c';\n.output\n.once |head -1\nSELECT * FROM generate_series(5, 50000);\nSELECT 6"
    );
    assert_eq!(run(&cluster, &["sql", "--create", "redirected", &script])?, "3\n5\n6\n");
    assert_eq!(fs::read_to_string(once)?, "\u{feff}1\n2\n");
    assert_eq!(fs::read_to_string(all)?, "4\na b  c ;\n");
    for (script, words) in [
        (".output /dev/full\nSELECT 1", "line 2: cannot write /dev/full"),
        (".output |exit 3\n.quit", "exit status: 3"),
    ] {
        refused(&cluster.quire(&["sql", "redirected", script])?, words)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn parameters_are_bound_and_a_script_may_continue_after_errors() -> Result<()> {
    let script = ".mode quote\n.param init\n.param set :a 6*7\n.param set @b \"'007'\"
        .param set ?1 'two words'\n.bail off\nCREATE TABLE t(a); CREATE UNIQUE INDEX i ON t(a);
        INSERT INTO t VALUES (:a); INSERT INTO t VALUES (42); INSERT INTO t VALUES (@b);
        SELECT ?, $unset, a FROM t;\n.param unset :a\n.param list\n.param clear\nSELECT @b;\n.ind t";
    let output = ONE_NODE.get().await?.quire(&["sql", "--create", "bound", script])?;
    let expected =
        "'two words',NULL,42\n'two words',NULL,'007'\n?1 'two words'\n@b '007'\nNULL\ni\n";
    assert_eq!(str::from_utf8(&output.stdout)?, expected);
    refused(&output, "line 8: UNIQUE")
}

#[tokio::test(flavor = "multi_thread")]
async fn open_loses_no_database_and_no_transaction() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let script = "CREATE TABLE a(x);\n.open opened-b\nCREATE TABLE b(x);\n.tables
        .open --new opened-c\n.tables\n.open opened-a\n.tables";
    assert_eq!(run(&cluster, &["sql", "opened-a", script])?, "b\na\n");
    for (script, words) in [
        (".open --new opened-b", "exists already"),
        (".open opened-typo", "there is no database"),
        (".open --readonly opened-b\nDROP TABLE b", "readonly"),
        (".bail off\nBEGIN; INSERT INTO a VALUES (1);\n.open opened-b\nCOMMIT", "is open"),
    ] {
        refused(&cluster.quire(&["sql", "opened-a", script])?, words)?;
    }
    // A failed .open ends its script, also after .bail off.
    assert_eq!(integer(&cluster, "opened-a", "SELECT count(*) FROM a").await?, 0);
    assert_eq!(integer(&cluster, "opened-b", "SELECT count(*) FROM b").await?, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_script_may_be_saved_in_any_usual_form() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    run(&cluster, &["database", "create", "saved"])?;
    let (text, path) = (".mode list\nSELECT 'é';\nWRONG;\n", cluster.scratch("saved.sql"));
    let marked = format!("\u{feff}{}", text.replace('\n', " \r\n"));
    for (bytes, shown, words) in [
        (marked.encode_utf16().flat_map(u16::to_le_bytes).collect(), "é\n", "near line 3"),
        (marked.into_bytes(), "é\n", "near line 3"),
        (text.replace('\n', "\u{a0}\u{200b}\r").into_bytes(), "é\n", "near line 3"),
        (b"SELECT 1;\nSELECT '\xe9'".to_vec(), "", "line 2 is not UTF-8"),
    ] {
        fs::write(&path, bytes)?;
        for output in [
            cluster.quire(&["sql", "saved", "--file", &path])?,
            cluster.quire(&["sql", "saved", &format!(".read {path}")])?,
            shell(&cluster, "saved")?.stdin(File::open(&path)?).output()?,
        ] {
            assert_eq!(output.stdout, shown.as_bytes());
            refused(&output, words)?;
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "script", ignore = "needs script")]
async fn stored_text_never_controls_a_terminal() -> Result<()> {
    const ODD: &str = "a\x1b[2J\u{9b}\x07\rz";
    let cluster = ONE_NODE.get().await?;
    let create =
        format!("CREATE TABLE '{ODD}'('{ODD}' UNIQUE); INSERT INTO '{ODD}' VALUES ('{ODD}')");
    run(&cluster, &["sql", "steering", &create])?;
    let query = format!("SELECT * FROM '{ODD}';");
    let piped = run(&cluster, &["sql", "--mode", "csv", "steering", &query])?;
    assert_eq!(piped, format!("\"{ODD}\"\r\n").repeat(2));

    let modes = MODES.split(' ');
    let results: String = modes.map(|mode| format!(".mode {mode}\n{query}\n")).collect();
    let script = format!(
        ".headers on\n{results}.tables\n.indexes\n.dump\n.once /dev/tty\n.schema\n\
         INSERT INTO '{ODD}' {query}"
    );
    let (path, servers) = (write(&cluster, "steering.sql", &script)?, cluster.servers());
    let command = format!("'{}' sql --server {servers} steering -f '{path}'", program()?.display());
    let shown = printed(&Command::new("script").args(["-qc", &command, "/dev/null"]).output()?)?;
    ensure!(shown.contains("UNIQUE constraint failed: a\\u{1b}[2J"), "{shown:?}");
    ensure!(!shown.replace("\r\n", "").contains(char::is_control), "{shown:?}");
    Ok(())
}
