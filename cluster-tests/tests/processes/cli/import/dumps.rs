//! Dumps of any layout and encoding, compressed files, and pipes.

use std::fs::{self, File};
use std::io::Write as _;
use std::process::{Command, Stdio};

use anyhow::Result;
use cluster_tests::commands::{refused, run};
use cluster_tests::program;

use super::tables::utf16;
use super::{CLUSTER, ROWS, SUM, file, integer};

const START: &str = "BEGIN;\nCREATE TABLE t(n, pad);\n";

#[tokio::test(flavor = "multi_thread")]
async fn a_dump_may_have_any_layout() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let (path, pad) = (cluster.scratch("layout"), "é;\n".repeat(30));
    let rows = vec![format!("(1,'{pad}')"); 1000];
    let insert = |between| format!("{START}INSERT INTO t VALUES{};COMMIT;", rows.join(between));
    for text in [
        format!("\n-- the shop\n{ROWS}").into_bytes(),
        format!(".dbconfig defensive off\r\n{ROWS}").into(),
        utf16(ROWS),
        format!("BEGIN; {ROWS}\nDELETE FROM sqlite_sequence;\nCOMMIT;").into(),
        insert(",").into(),
        insert("; INSERT INTO t VALUES").into(),
        insert("; -- ';\r\n/* ; */ INSERT INTO t VALUES").into(),
        format!("{START}INSERT INTO t VALUES(1000,'{}');COMMIT", pad.repeat(2000)).into(),
    ] {
        fs::write(&path, text)?;
        run(&cluster, &["import", "--replace", "layout", &path])?;
        assert_eq!(integer(&cluster, "layout", SUM).await?, 1000);
    }
    let (note, good) = ("DELETE FROM t; -- note\n", "INSERT INTO t VALUES(1,'a');\n");
    for (text, words) in [
        (format!("{START}{note}{note}DELETE FROM u; -- note\n"), "line 5: no such table"),
        (
            format!("{START}INSERT INTO t VALUES(1,'O'Brien');\n{good}COMMIT;"),
            "line 3: near \"Brien",
        ),
        (format!("{START}INSERT INTO t VALUES{},\n(1 2);", rows.join(",")), "line 30004: near"),
        (format!("{START}{good}INSERT INTO t VAL"), "cut short"),
        ("name,qty\ntea,1\n".to_owned(), "use --table"),
    ] {
        fs::write(&path, text)?;
        refused(&cluster.quire(&["import", "--replace", "layout", &path])?, words)?;
    }
    assert_eq!(integer(&cluster, "layout", SUM).await?, 1000);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stray_quote_is_found_before_the_dump_ends() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let mut command = Command::new(program()?);
    command.args(["import", "--server", &cluster.servers(), "stray", "-"]);
    let mut child = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let rest = "INSERT INTO t VALUES(1,'a');\n".repeat(100_000);
    let text = format!("{START}INSERT INTO t VALUES(1,'O'Brien');\n{rest}");
    assert!(child.stdin.take().unwrap().write_all(text.as_bytes()).is_err());
    refused(&child.wait_with_output()?, "line 3: near \"Brien")
}

#[tokio::test(flavor = "multi_thread")]
async fn each_format_may_be_compressed_and_come_through_a_pipe() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let source = file(&cluster, "packed.db", ROWS)?;
    run(&cluster, &["import", "packed", &source])?;
    for end in ["db", "SQL.GZ", "csv.zst", "jsonl.gz"] {
        let path = cluster.scratch(&format!("packed.{end}"));
        if end != "db" {
            run(&cluster, &["export", "packed", &path, "--table", "t"])?;
            refused(&cluster.quire(&["export", "packed", &path, "--table", "t"])?, "exists")?;
        }
        let table = ["csv.zst", "jsonl.gz"].contains(&end).then_some("--table=t");
        let import = |from: &str| {
            let mut command = Command::new(program()?);
            command.args(["import", "--server", &cluster.servers(), "unpacked", from]).args(table);
            anyhow::Ok(command.stdin(File::open(&path)?).output()?)
        };
        for from in [&path, "-"] {
            let output = import(from)?;
            assert!(output.status.success(), "{end}: {output:?}");
            assert_eq!(integer(&cluster, "unpacked", SUM).await?, 1000);
            run(&cluster, &["database", "drop", "unpacked"])?;
        }
        File::options().write(true).open(&path)?.set_len(fs::metadata(&path)?.len() - 3)?;
        refused(&import(&path)?, "cut short")?;
        assert!(!cluster.client()?.databases().await?.contains(&"unpacked".to_owned()));
    }
    Ok(())
}
