//! An import in parts that has stopped goes on at the right row, or not at all.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use cluster_tests::commands::{refused_at_last, run};
use cluster_tests::program;
use rustix::process::{Pid, Signal, kill_process};

use super::tables::Desk;
use super::{SUM, integer};

const CHECKED: &str = "CREATE TABLE t(n INTEGER CHECK(n > 0))";
const BROKEN: &[u8] = b"n\n1\n2\n3\n4\n5\n-6\n7\n";
const CORRECTED: &[u8] = b"n\n1\n2\n3\n4\n5\n6\n7\n";
const TABLES: &str = "SELECT count(*) FROM sqlite_schema WHERE name = 'quire_imports'";

/// Leaves the first four rows of seven in a new table.
async fn stop(desk: &Desk) -> Result<()> {
    run(&desk.cluster, &["sql", desk.database, &format!("DROP TABLE IF EXISTS t; {CHECKED}")])?;
    refused_at_last(&desk.load("import --commit-every 2", BROKEN)?, "go on with --resume 4")
}

fn load(desk: &Desk, command: &str, text: &[u8]) -> Result<()> {
    let output = desk.load(command, text)?;
    ensure!(output.status.success(), "{command}: {output:?}");
    Ok(())
}

/// A user ends an import with Ctrl-C, and resumes it. The last printed number may be one part
/// behind, so a wrong number must be refused.
#[tokio::test(flavor = "multi_thread")]
async fn a_killed_import_stores_each_row_once() -> Result<()> {
    const COUNT: i64 = 20_000;
    let desk = Desk::new("killed-parts").await?;
    let cluster = &desk.cluster;
    let path = cluster.scratch("killed-parts.csv");
    let rows: String = (0..COUNT).map(|n| format!("{n}\n")).collect();
    fs::write(&path, format!("n\n{rows}"))?;
    let import = ["import", desk.database, &path, "--table=t"];

    let mut stored = 0;
    for signal in [Signal::INT, Signal::KILL, Signal::TERM] {
        let mut command = Command::new(program()?);
        command.args(import).args(["--server", &cluster.servers(), "--commit-every=10"]);
        let mut child = command.arg(format!("--resume={stored}")).stderr(Stdio::piped()).spawn()?;
        let mut lines = BufReader::new(child.stderr.take().context("no stderr")?).lines();
        let note = lines.find(|line| line.as_ref().is_ok_and(|it| it.contains("rows are stored")));
        note.context("no part was stored")??;
        kill_process(Pid::from_child(&child), signal)?;
        let last = lines.last().transpose()?.unwrap_or_default();
        ensure!(!child.wait()?.success());
        ensure!(signal == Signal::KILL || last.contains("go on with --resume"), "{last}");

        // A write waits for the commit that the command may have sent.
        run(cluster, &["sql", desk.database, "BEGIN IMMEDIATE; ROLLBACK"])?;
        stored = integer(cluster, desk.database, "SELECT count(*) FROM t").await?;
        for wrong in [stored - 10, stored + 10] {
            let resume = format!("--resume={wrong}");
            let output = cluster.quire(&[&import[..], &[&resume]].concat())?;
            refused_at_last(&output, &format!("go on with --resume {stored},"))?;
        }
    }

    run(cluster, &[&import[..], &["--strict", &format!("--resume={stored}")]].concat())?;
    for count in ["SELECT count(*) FROM t", "SELECT count(DISTINCT n) FROM t"] {
        assert_eq!(integer(cluster, desk.database, count).await?, COUNT);
    }
    assert_eq!(integer(cluster, desk.database, TABLES).await?, 0);
    Ok(())
}

/// Ctrl-C also ends the program that fills the pipe. That must not pass for the end of the file.
#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_import_of_a_pipe_stores_nothing() -> Result<()> {
    let desk = Desk::new("interrupted-pipe").await?;
    let cluster = &desk.cluster;
    run(cluster, &["sql", desk.database, CHECKED])?;
    for signal in [Signal::INT, Signal::TERM] {
        // A shell lets its background jobs ignore SIGINT, and their children inherit that.
        let mut command = Command::new("env");
        command.arg("--default-signal=INT").arg(program()?);
        command.args(["import", desk.database, "-", "--table=t", "--server", &cluster.servers()]);
        let mut child = command.stdin(Stdio::piped()).spawn()?;
        let mut pipe = child.stdin.take().context("no stdin")?;
        // This is more than a pipe holds, so the command has begun to read.
        write!(pipe, "n\n{}12", "1234567\n".repeat(20_000))?;
        kill_process(Pid::from_child(&child), signal)?;
        drop(pipe);

        ensure!(!child.wait()?.success());
        assert_eq!(integer(cluster, desk.database, "SELECT count(*) FROM t").await?, 0);
    }
    Ok(())
}

/// A user repeats the command from its start, removes a stored row from the file, or resumes an
/// import that has finished. None of that stores a row twice or leaves one out.
#[tokio::test(flavor = "multi_thread")]
async fn only_the_right_position_in_the_same_file_is_resumed() -> Result<()> {
    let desk = Desk::new("resumed").await?;
    stop(&desk).await?;
    let bookmark = "SELECT checksum FROM quire_imports WHERE target = 't' AND stored = 4";
    assert_eq!(integer(&desk.cluster, "resumed", bookmark).await?, 125_390_520);

    for command in ["import", "import --resume 2", "import --dry-run", ".import --empty-as-null"] {
        refused_at_last(&desk.load(command, CORRECTED)?, "go on with --resume 4")?;
    }
    let shorter = b"n\n2\n3\n4\n5\n6\n7\n";
    refused_at_last(&desk.load("import --resume 4", shorter)?, "begins with other values")?;
    refused_at_last(&desk.load("import", shorter)?, "has not finished")?;

    load(&desk, "import --strict --resume 4", CORRECTED)?;
    refused_at_last(&desk.load("import --resume 4", CORRECTED)?, "no unfinished import")?;
    assert_eq!(integer(&desk.cluster, "resumed", SUM).await?, 28);
    Ok(())
}

/// A user deletes the rows of a failed import. Its position in the file then means nothing.
#[tokio::test(flavor = "multi_thread")]
async fn an_import_whose_rows_are_gone_begins_again() -> Result<()> {
    let desk = Desk::new("restarted").await?;
    for (delete, command, sum) in [
        ("DROP TABLE t", "import --strict", 28),
        ("DELETE FROM t", "import --strict --commit-every 3", 28),
        ("DELETE FROM t; INSERT INTO t VALUES(100)", "import --strict --restart", 128),
        ("DELETE FROM t; INSERT INTO t VALUES(9), (9), (9), (9)", "import --restart", 64),
    ] {
        stop(&desk).await?;
        run(&desk.cluster, &["sql", "restarted", delete])?;
        refused_at_last(&desk.load("import --resume 4", CORRECTED)?, "nothing was")?;
        load(&desk, command, CORRECTED)?;
        assert_eq!(integer(&desk.cluster, "restarted", SUM).await?, sum);
        assert_eq!(integer(&desk.cluster, "restarted", TABLES).await?, 0);
    }
    Ok(())
}
