//! No row is invented or missing: headers, units, totals, notes, blanks, and wrapped JSON.

use anyhow::Result;

use super::tables::{CLEAN, Desk, NEW, T};

#[tokio::test(flavor = "multi_thread")]
async fn what_is_no_data_is_left_out() -> Result<()> {
    let desk = Desk::new("left-out").await?;
    for (text, note) in [
        ("name,qty\ntea,1\nsalt,2\nTotal,3\n", "totals was skipped (line 4"),
        ("name;qty\ntea;1\nsalt;2\n;\nSumme:;3,00\nStand Mai;\n", "skipped as notes (line 6"),
        ("name,qty,\ntea,1,\nsalt,2,\nShop Total,3\n", "totals was skipped"),
        ("name,qty\ntea,1\nTotal,1\nname,qty\nsalt,2\nTotal,2\n", "totals was skipped (2, first"),
        ("name,qty\ntea,1\nsalt,2\n\nAll figures are in tons\nMay\n", "skipped as notes (2"),
        ("name,qty\ntea,1\nsalt,2\n\"Source: office,\nin May\",\n", "skipped as notes"),
        ("name | qty\n-----|----\ntea  | 1\nsalt | 2\n(2 rows)\n", "lines were left out (line 2"),
        ("name,qty\ntea,1\nsalt,2\nReport generated 03/02/2026,\n", "skipped as notes"),
        ("name,qty\n----,-\ntea,1\nsalt,2\n", "lines were left out"),
        (r#"{"columns":["name","qty"],"index":[0,1],"data":[["tea",1],["salt",2]]}"#, "rows in"),
        ("name,qty\ntea, 1\nsalt, 2\n", "blanks after separators removed"),
        (r#"{"page":1,"data":[{"name":"tea","qty":1},{"name":"salt","qty":2}]}"#, "(\"page\")"),
        (r#"{"data":[{"name":"tea","qty":1}]} {"data":[{"name":"salt","qty":2}]}"#, "rows in"),
    ] {
        for schema in [NEW, T] {
            desk.check(schema, "import", text, Ok((CLEAN, note))).await?;
        }
    }

    let totals = "name,qty\ntea,1\nTotal,1\n";
    desk.check(T, "import --all-rows", totals, Ok(("'tea',1 'Total',1", ""))).await?;
    let ways = [("--accept skipped-totals", "'tea',1")];
    desk.check_ambiguity(T, "import --strict", totals, "with --strict", &ways).await
}

#[tokio::test(flavor = "multi_thread")]
async fn what_only_resembles_it_is_data() -> Result<()> {
    let desk = Desk::new("resembling").await?;
    for (schema, text, rows) in [
        (NEW, "a,b\nx,1\ny,2\nz,3\n", "'x',1 'y',2 'z',3"),
        (NEW, "a,b\nTotal,5\nShell,6\nTotal,7\n", "'Total',5 'Shell',6 'Total',7"),
        (NEW, "a,b\nAlien,1\nStar Wars: A New Hope,\n", "'Alien',1 'Star Wars: A New Hope',NULL"),
        (NEW, "1\tann\t\\N\n2\tbob\t3.5\n", "1,'ann',NULL 2,'bob',3.5"),
        (NEW, "\"a\"\t\"b\"\n\"r\"\t1\t\"x\"\n", "'r',1,'x'"),
        (NEW, "id,a,n\n1,x,5\n2,y,6\n3,Total Recall,7\n", "1,'x',5 2,'y',6 3,'Total Recall',7"),
        (NEW, "a,b\nann,unknown\nbob,3\n", "'ann','unknown' 'bob','3'"),
        (NEW, "a,b\nann, Oslo \nbob, Rome\n", "'ann','Oslo ' 'bob','Rome'"),
        (NEW, "a, b\n ann, Oslo\nbob,Rome\n", "' ann',' Oslo' 'bob','Rome'"),
        (NEW, "a,b\n\"1 Main St\nRye, NY\",2\n", "'1 Main St\nRye, NY',2"),
        (NEW, "a\tb\n1\tC:\\temp\n2\tC:\\Users\n", "1,'C:\\temp' 2,'C:\\Users'"),
        (NEW, "{\"a\":[{\"b\":1}]}\n{\"a\":[]}", "'[{\"b\":1}]' '[]'"),
        ("CREATE TABLE t(data)", r#"{"data":[{"b":1}]}"#, "'[{\"b\":1}]'"),
        ("CREATE TABLE t(id INTEGER PRIMARY KEY)", "id\n10\n\n20\n", "10 20"),
    ] {
        desk.check(schema, "import --strict", text, Ok((rows, ""))).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_may_be_data_or_not_is_refused() -> Result<()> {
    let desk = Desk::new("unclear-rows").await?;
    let totals = [("--skip-last 1", "'a',1"), ("--accept totals", "'a',1 'Total',5")];
    let sizes = [("--header", "'shirt',7,4"), ("--no-header", "'size',36,38 'shirt',7,4")];
    for (schema, text, cause, ways) in [
        (T, "name,qty\na,1\nTotal,5\n", "a balance or a note (line 3", &totals[..]),
        (
            T,
            "name,qty\na,1\nb,2\nc,4\nAll,7\n",
            "totals",
            &[("--skip-last 1", "'a',1 'b',2 'c',4")],
        ),
        (NEW, "name,qty\na,1\nb,2\n,3\n", "totals", &[("--skip-last 1", "'a',1 'b',2")]),
        (NEW, "id,dish\n1,Tea\n2,Rice\n3,Dim Sum\n", "totals", &[]),
        (T, "name,qty\nTotal,3\na,1\nb,2\n", "totals", &[("--skip-first 1", "'a',1 'b',2")]),
        (
            NEW,
            "day;n\n15.01.2026;5\nAlt;4\nNeu;9\nSource: bank;\n",
            "balance",
            &[("--skip-last 3", "'2026-01-15',5")],
        ),
        (
            NEW,
            "day,a,n\n2026-01-15,x,5\n\n,Closing,9\n",
            "balance",
            &[("--skip-last 1", "'2026-01-15','x',5")],
        ),
        (
            T,
            "name,qty\na,1\n\nb,\nc,\n",
            "a note (line 4",
            &[("--accept totals", "'a',1 'b',NULL 'c',NULL")],
        ),
        (T, "name,qty\na,1\nSubtotal,1\nb,2\n", "the totals of the rows above", &[]),
        (NEW, "mass,length\nkg,m\n1,2\n", "may have units", &[("--skip-first 1", "1,2")]),
        (T, "name,qty\n,kg\na,1\n", "may have units", &[("--skip-first 1", "'a',1")]),
        (NEW, "size,36,38\nshirt,7,4\n", "may be a header", &sizes),
        (T, "Product,2024\ntea,1\n", "may be a header", &[("--header", "'tea',1")]),
        (
            NEW,
            "ann,rome\nbob,rome\n",
            "may be data",
            &[("--no-header", "'ann','rome' 'bob','rome'")],
        ),
        (NEW, "ann,n/a\nbob,3\n", "may be data", &[("--no-header", "'ann',NULL 'bob',3")]),
        (NEW, "ann,<5\nbob,6\n", "may be data", &[]),
        (NEW, "ann@x.org\nbob.b@y.org\n", "may be data", &[]),
        (NEW, "A-1001,Rome\nB-7,Oslo\n", "may be data", &[("--header", "'B-7','Oslo'")]),
        (NEW, "red\nblue\nred\n", "repeats the header", &[("--no-header", "'red' 'blue' 'red'")]),
        (NEW, "name,note\nAnn,x\nDoe,Jane,\n", "spare", &[("--pad", "'Ann','x' 'Doe','Jane'")]),
        (T, "qty,name\n1,tea\n2,sa\0\0\0\0\0\0\0\0", "NUL bytes", &[]),
    ] {
        desk.check_ambiguity(schema, "import", text, cause, ways).await?;
    }
    Ok(())
}

/// PostgreSQL writes a line end as `\n`, and other programs have other rules for quotes.
#[tokio::test(flavor = "multi_thread")]
async fn escapes_and_quotes_that_may_be_data_are_refused() -> Result<()> {
    let desk = Desk::new("escapes").await?;
    let copy = "id\ta\tb\n1\tone\\ntwo\t\\N\n2\tC:\\\\temp\t\\\\N\n";
    for (command, text, way) in [
        ("import", copy, ("--escapes", "1,'one\ntwo',NULL 2,'C:\\temp','\\N'")),
        ("import", "id\ta\n1\t\\N\n2\t\n3\tx\n", ("--escapes", "1,NULL 2,'' 3,'x'")),
        ("import", "name,qty\n'tea',1\n", ("--accept quotes", "'''tea''',1")),
        ("import", "id\ta\n1\t\"A\"\n2\tB\"C\"\n", ("--no-quotes", r#"1,'"A"' 2,'B"C"'"#)),
        ("import --encoding latin1", "name\ncafé\n", ("--accept encoding", "'cafÃ©'")),
        ("import --decimal comma", "1,5\n2,75\n", ("--separator tab", "1.5 2.75")),
    ] {
        desk.check_ambiguity(NEW, command, text, "nothing was imported", &[way]).await?;
    }
    Ok(())
}

/// The counts of `A-` could go into the column `A`, and debits into that of the credits.
#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_may_mean_another_column_is_refused() -> Result<()> {
    let desk = Desk::new("other-names").await?;
    for (name, text) in [
        ("A", r#"{"k":1,"A":5} {"k":2,"A-":7}"#),
        ("[C#]", "k,C++\nx,8\n"),
        ("q11_1", "k,q1.11\nx,8\n"),
        ("[p<.5]", "k,p<5\nx,8\n"),
    ] {
        let schema = format!("CREATE TABLE t(k, {name})");
        desk.check(&schema, "import", text, Err("but the table's columns are")).await?;
    }

    for text in ["Credit,debit\n1,2\n", r#"[["Credit","debit"],[1,2]]"#] {
        let command = "import --header --columns debit,credit";
        desk.check_ambiguity(
            NEW,
            command,
            text,
            "another position",
            &[("--accept moved-name", "1,2")],
        )
        .await?;
    }
    let import = "import --columns id,paid";
    let ways = [("--no-header", "1,'Paid' 2,'Open'")];
    desk.check_ambiguity(NEW, import, "1,Paid\n2,Open\n", "may be data", &ways).await?;
    desk.check(NEW, import, "nr,paid\n1,x\n", Ok(("1,'x'", ""))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn json_of_an_unclear_shape_is_refused() -> Result<()> {
    let desk = Desk::new("shapes-of-json").await?;
    let order = [("--rows-in items", "1"), ("--accept nested", r#"7,'[{"a":1}]'"#)];
    for (text, ways) in [
        (r#"{"id":7,"items":[{"a":1}]}"#, &order[..]),
        (r#"{"name":["tea","salt"],"qty":[1,2]}"#, &[("--transpose", CLEAN)]),
        (r#"{"qty":{"tea":1,"salt":2}}"#, &[("--transpose", CLEAN)]),
        (r#"{"customer":"ann","items":[{"a":1}]}"#, &[("--rows-in items", "1")]),
        (r#"{"columns":["a"],"index":["ann"],"data":[[1]]}"#, &[]),
        (r#"{"0":{"a":1},"1":{"a":2}}"#, &[]),
        (r#"{"answer":{"docs":[{"a":1}]}}"#, &[]),
    ] {
        desk.check_ambiguity(NEW, "import", text, "the only object", ways).await?;
    }

    let frame = r#"{"qty":{"tea":1,"salt":2}}"#;
    desk.check(T, "import --transpose", frame, Err("--labels COLUMN")).await?;
    desk.check(T, "import --transpose --labels name", frame, Ok((CLEAN, ""))).await?;
    let pages = r#"[["name","qty"],["tea",1]] [["qty","name"],[2,"salt"]]"#;
    desk.check(T, "import --header --format jsonl", pages, Err("repeats the header")).await
}

/// These lose what the user has asked to lose, so a note is enough.
#[tokio::test(flavor = "multi_thread")]
async fn what_the_user_leaves_out_is_named() -> Result<()> {
    let desk = Desk::new("asked").await?;
    let replacing = "CREATE TABLE t(name TEXT UNIQUE ON CONFLICT REPLACE, qty INTEGER)";
    let index = "CREATE VIRTUAL TABLE t USING fts5(word, content='')";
    for (schema, text, rows, note) in [
        (replacing, "name,qty\ntea,1\ntea,2\n", "'tea',2", "REPLACE removed rows"),
        (index, "word\ntea\n", "NULL", "only an index"),
    ] {
        desk.check(schema, "import", text, Ok((rows, note))).await?;
        desk.check(schema, "import --strict", text, Err(note)).await?;
    }

    let wrapped = "name,qty\ntea,1\nsalt,2\n\"rice,\nbrown\",3\n";
    desk.check(T, "import --skip-last 1", wrapped, Err("--skip-last 2 leaves out")).await?;
    desk.check(T, "import --skip-last 2", wrapped, Ok((CLEAN, "left out (line 4: \"rice"))).await
}
