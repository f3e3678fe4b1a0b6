//! Commands that write an SQLite file, at a name that an earlier database has had.

use std::fs;

use anyhow::{Result, ensure};
use cluster_tests::Cluster;
use cluster_tests::commands::run;
use rusqlite::Connection;

use super::absent::says;

/// A program crashes, and leaves `out.db-wal`. The operator removes `out.db`, and restores to that
/// name. With that log, SQLite would show the old row, and none of the restored ones.
#[tokio::test(flavor = "multi_thread")]
async fn a_side_file_of_sqlite_is_refused() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    run(&cluster, &["sql", "shop", "CREATE TABLE t(a); INSERT INTO t VALUES('restored')"])?;
    run(&cluster, &["archive", "on", "shop", &cluster.scratch("archive")])?;

    let old = cluster.scratch("old.db");
    let crashing = Connection::open(&old)?;
    crashing.execute_batch("PRAGMA journal_mode = WAL; CREATE TABLE t AS SELECT 'old' AS a")?;
    let log = fs::read(format!("{old}-wal"))?;
    drop(crashing);

    let out = cluster.scratch("out.db");
    let dump = ["dump", "shop"];
    let restore = ["restore", "shop", "--as-of", "latest", "--file"];
    for (command, code) in [(&dump[..], 2), (&restore[..], 1)] {
        let write = |file: &str| cluster.quire(&[command, &[file]].concat());
        for suffix in ["-wal", "-journal"] {
            let side = format!("{out}{suffix}");
            fs::write(&side, &log)?;
            says(&write(&out)?, code, &format!("move away {side}"))?;
            ensure!(!fs::exists(&out)? && fs::read(&side)? == log, "a file was changed");
            fs::remove_file(side)?;
        }
        says(&write(&format!("{old}-journal"))?, code, "for a side file of")?;

        // With the log moved away, as the message says, SQLite reads the right row. What a reader
        // leaves behind is no obstacle.
        fs::write(format!("{out}-wal"), "")?;
        fs::write(format!("{out}-shm"), &log)?;
        says(&write(&out)?, 0, "out.db")?;
        let row: String =
            Connection::open(&out)?.query_row("SELECT a FROM t", [], |it| it.get(0))?;
        assert_eq!(row, "restored");
        fs::remove_file(&out)?;
    }
    Ok(())
}
