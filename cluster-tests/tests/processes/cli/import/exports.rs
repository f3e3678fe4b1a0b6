//! What `quire export` writes comes back equal through `quire import`.

use anyhow::Result;
use cluster_tests::commands::{refused, run};
use cluster_tests::tier;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use quire_client::Value;

use super::ONE_NODE;
use super::tables::{Desk, T};

const TYPES: [&str; 8] = ["INTEGER", "REAL", "TEXT", "BLOB", "", "NUMERIC", "BOOLEAN", "DATETIME"];
const NAMES: [&str; 11] =
    ["day", "version", "name", "a b", "ab", "=x", "1", "", " é;\t", "a,\"\"\n", "sep"];

/// Texts that a reader could take for something else, between bars.
const TEXTS: &str = "| |\\N|NULL|x'00'|00ff|007|1,5|1.200|1e5|Inf|=1|'=1|-|name|ab|\u{feff}|\
                     {\"base64\":\"\"}|CAST(x'' AS TEXT)|2026-01-31T10:00:00Z|NA|true|$5|9%|(3)|\
                     31/01/2026|Jan 31, 2026|9:05|2026-01-31 9:05|46053|Total|Source: x, y|--|'a'|(2 rows)|$ -|#REF!|-3.5";

fn value() -> impl Strategy<Value = Value> {
    let bytes = || prop::collection::vec(any::<u8>(), 0..6);
    prop_oneof![
        Just(Value::Null),
        prop_oneof![any::<i64>(), -3..30_i64, select(vec![i64::MIN, i64::MAX, 46053, 20260131])]
            .prop_map(Value::from),
        prop::num::f64::ANY.prop_filter("NaN", |it| !it.is_nan()).prop_map(Value::Float),
        select(vec![1.125, 12.5, 1.1]).prop_map(Value::Float),
        select(TEXTS.split('|').collect::<Vec<_>>()).prop_map(Value::from),
        "[a1 ,;|\"'\\\\=.é😀\r\n\t\0]{0,6}".prop_map(Value::from),
        bytes().prop_map(|it| Value::Text(it.into())),
        bytes().prop_map(|it| Value::Blob(it.into())),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn any_table_comes_back_equal() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let mut runner = TestRunner::deterministic();
    let names = prop::sample::subsequence(NAMES.to_vec(), 1..=4).prop_shuffle();
    let row =
        prop_oneof![1 => Just([const { Value::Null }; 4]), 6 => prop::array::uniform4(value())];
    let types = prop::array::uniform4(select(TYPES.to_vec()));
    let tables = (names, types, prop::collection::vec(row, 0..12));
    let [from, to] = ["exported", "returned"];
    let source = cluster.client()?.database(from);
    for _ in 0..tier::size(10, 100, 1000) {
        let (names, types, rows) = tables.new_tree(&mut runner).unwrap().current();
        let list =
            |of: &dyn Fn(usize) -> String| (0..names.len()).map(of).collect::<Vec<_>>().join(",");
        let columns = list(&|at| format!("\"{}\" {}", names[at], types[at]));
        let create = format!("DROP TABLE IF EXISTS t; CREATE TABLE t({columns})");
        run(&cluster, &["sql", from, &create])?;
        let insert = format!("INSERT INTO t VALUES({})", list(&|_| "?".to_owned()));
        for row in &rows {
            source.execute(&insert, &row[..names.len()]).await?;
        }
        let select = format!("SELECT {} FROM t", list(&|at| format!("+\"{}\"", names[at])));
        let stored = source.query(&select, ()).await?.rows;
        for (file, export, import) in [
            ("t.sql", &[][..], &["--replace"][..]),
            ("t.jsonl", &["--table=t"], &["--table=t"]),
            ("t.json", &["--table=t"], &["--table=t"]),
            ("t.csv", &["--table=t"], &["--table=t"]),
            ("t.tsv", &["--table=t"], &["--table=t"]),
            ("t.csv", &["--table=t", "--exact"], &["--table=t", "--exact"]),
        ] {
            let path = cluster.scratch(file);
            run(&cluster, &[&["export", "--replace", from, &path], export].concat())?;
            run(&cluster, &[&["import", to, &path], import].concat())?;
            let target = cluster.client()?.database(to);
            assert_eq!(
                target.query(&select, ()).await?.rows,
                stored,
                "{file} {import:?} {columns}"
            );
            target.execute("DELETE FROM t", ()).await?;
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_text_is_no_formula_unless_the_export_is_exact() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let create = "CREATE TABLE t(\"=a\" TEXT, n INT);
        INSERT INTO t VALUES('=1+1',-1),('+1',NULL),('+55 (12) 3923-5555',4),('-a',2),('@b,c',3),(NULL,NULL)";
    run(&cluster, &["sql", "formulas", create])?;
    let guarded =
        "\"'=a\",n\r\n'=1+1,-1\r\n'+1,\r\n+55 (12) 3923-5555,4\r\n'-a,2\r\n\"'@b,c\",3\r\n\\N,\r\n";
    assert_eq!(run(&cluster, &["export", "formulas", "--table=t"])?, guarded);
    let exact = run(&cluster, &["export", "formulas", "--table=t", "--exact"])?;
    assert_eq!(exact, guarded.replace('\'', ""));
    let query = ["export", "formulas", "--format=jsonl", "--query=SELECT n, n FROM t LIMIT 1"];
    assert_eq!(run(&cluster, &query)?, "{\"n\":-1,\"n_2\":-1}\n");

    let path = cluster.scratch("formulas.csv");
    for (option, words) in [
        ("--table=none", "has no table none"),
        ("--query=DELETE FROM t RETURNING n", "only reads"),
        ("--query=SELECT * FROM t WHERE n = :n", "the parameter :n would be NULL"),
        ("--query=SELECT json('{')", "malformed JSON"),
    ] {
        refused(&cluster.quire(&["export", "formulas", &path, option])?, words)?;
        assert!(!std::fs::exists(&path)?);
    }
    Ok(())
}

/// The last row happens to have the sum of the others, or is called `Total`, or looks like a note.
#[tokio::test(flavor = "multi_thread")]
async fn a_row_like_a_footer_comes_back() -> Result<()> {
    let desk = Desk::new("footers").await?;
    for rows in [
        "'a',1 'b',2 'Total',3",
        "'a',1 'Total',1 'b',2",
        "'a',1 'b',2 'c',4 'd',7",
        "'a',1 'b',2 NULL,3",
        "'2026-01-31',1 'Saldo',5 'Rest',6",
        "'Total',3 'a',1 'b',2",
        "'a',1 'Source: us',NULL",
    ] {
        let values = rows.replace(" '", "),('").replace(" NULL", "),(NULL");
        desk.reset(&format!("{T}; INSERT INTO t VALUES({values})")).await?;
        let csv = run(&desk.cluster, &["export", desk.database, "--table=t"])?;
        desk.check(T, "import --strict", csv, Ok((rows, ""))).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_with_the_name_of_its_column_is_plain_csv() -> Result<()> {
    const WORDS: &str = "CREATE TABLE t(word TEXT)";
    let desk = Desk::new("words").await?;
    desk.reset(&format!("{WORDS}; INSERT INTO t VALUES('word'),('tea'),('Word')")).await?;
    let csv = run(&desk.cluster, &["export", desk.database, "--table=t"])?;
    assert_eq!(csv, "word\r\n\"word\"\r\ntea\r\n\"Word\"\r\n");
    desk.check(WORDS, "import --strict", csv, Ok(("'word' 'tea' 'Word'", ""))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_named_json_is_one_json_value() -> Result<()> {
    let desk = Desk::new("one-array").await?;
    desk.reset(&format!("{T}; INSERT INTO t VALUES('tea', 1), ('salt', 'n/a')")).await?;
    let path = desk.cluster.scratch("one-array.json");
    run(&desk.cluster, &["export", desk.database, &path, "--table=t"])?;
    let parsed: serde_json::Value = serde_json::from_slice(&std::fs::read(path)?)?;
    let rows =
        serde_json::json!([{"name": "tea", "qty": 1}, {"name": "salt", "qty": {"text": "n/a"}}]);
    assert_eq!(parsed, rows);
    Ok(())
}

/// A program has written a word among the dates that an import has stored.
#[tokio::test(flavor = "multi_thread")]
async fn an_export_goes_back_into_its_own_table() -> Result<()> {
    let desk = Desk::new("own-table").await?;
    desk.check("", "import", "day\n31/01/2026\n", Ok(("'2026-01-31'", ""))).await?;
    run(&desk.cluster, &["sql", desk.database, "INSERT INTO t VALUES('soon')"])?;
    for format in ["--format=csv", "--format=json"] {
        let text = run(&desk.cluster, &["export", desk.database, "--table=t", format])?;
        run(&desk.cluster, &["sql", desk.database, "DELETE FROM t"])?;
        desk.add("import", text, Ok(("'2026-01-31' 'soon'", ""))).await?;
    }
    Ok(())
}
