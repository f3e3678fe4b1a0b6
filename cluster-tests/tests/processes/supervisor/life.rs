//! The barrier, the lease, and the commands around them.

use std::time::Instant;

use anyhow::{Result, ensure};
use cluster_tests::commands::{refused, run};
use cluster_tests::{Cluster, Options, wait_for};
use rustix::process::Signal;
use tokio::process::Command;

use super::{ALL, Machine, SHELL, quire_run, stored, supervise};

/// Returns how many of the program's answers came before the cluster had their rows.
async fn early_answers(cluster: &Cluster, program: &mut Machine) -> Result<usize> {
    let (shop, mut early) = (cluster.client()?.database("shop"), 0);
    for _ in 0..100 {
        let id = program.ask("INSERT INTO t VALUES(0); SELECT last_insert_rowid()").await?;
        let find = format!("SELECT 1 FROM t WHERE rowid = {id}");
        early += usize::from(shop.query_optional(&find, ()).await?.is_none());
    }
    Ok(early)
}

/// The same shell runs as the program, as a joined command, and outside of `quire run`.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn only_without_the_barrier_does_an_answer_come_before_its_row() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    supervise(&cluster)?;
    let mut joined = Machine::start_with(&cluster, "a", &["--join", "app.db"], &SHELL)?;
    joined.says("waiting: no program runs here").await?;
    let mut program = Machine::start(&cluster, "a")?;
    assert_eq!(early_answers(&cluster, &mut program).await?, 0);
    assert_eq!(early_answers(&cluster, &mut joined).await?, 0);

    let mut shell = Command::new(SHELL[0]);
    shell.args(&SHELL[1..]).current_dir(&program.directory);
    let mut outside = Machine::spawn(shell)?;
    assert!(early_answers(&cluster, &mut outside).await? > 0);
    outside.quit().await?;

    program.quit().await?;
    joined.exits(75, "the program has ended").await?;
    assert_eq!(stored(&cluster, "SELECT count(*) FROM t").await?, "300");
    Ok(())
}

/// A machine hangs, and wakes up when another one has gone on. It must not answer with old rows.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn a_standby_follows_a_frozen_machine_which_then_stays_silent() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    supervise(&cluster)?;
    let mut a = Machine::start(&cluster, "a")?;
    a.ask("INSERT INTO t VALUES('first')").await?;
    let mut b = Machine::start(&cluster, "b")?;
    b.says("waiting: a has the lease of shop").await?;
    let stray = super::in_file(&b.path("app.db"), ALL).unwrap_err().to_string();
    ensure!(stray.contains("not a database"), stray);

    a.signal(Signal::STOP)?;
    a.send("INSERT INTO t VALUES('unanswered')").await?;
    assert_eq!(b.ask(&format!("INSERT INTO t VALUES('second'); {ALL}")).await?, "first,second");
    a.signal(Signal::CONT)?;
    assert!(a.answer().await.is_err());
    a.exits(75, "stopped: ").await?;
    assert_eq!(stored(&cluster, ALL).await?, "first,second");

    let a = Machine::start(&cluster, "a")?;
    a.says("waiting: b has the lease of shop").await?;
    assert_eq!(super::in_file(&a.path("app.db-old"), ALL)?, "first,unanswered");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn the_program_outlasts_a_killed_and_a_frozen_leader_but_not_the_quorum() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    supervise(&cluster)?;
    let mut a = Machine::start(&cluster, "a")?;
    a.ask("INSERT INTO t VALUES(1)").await?;

    let leader = cluster.wait_for_leader().await?;
    cluster.kill(leader)?;
    a.ask("INSERT INTO t VALUES(2)").await?;
    cluster.restart(leader)?;
    let leader = cluster.wait_for_leader().await?;
    cluster.pause(leader)?;
    a.ask("INSERT INTO t VALUES(3)").await?;
    cluster.resume(leader)?;
    assert_eq!(stored(&cluster, ALL).await?, "1,2,3");

    cluster.kill_all()?;
    a.send("INSERT INTO t VALUES(4)").await?;
    assert!(a.answer().await.is_err());
    a.exits(75, "the lease has run out").await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn an_operator_sees_the_machines_and_moves_the_program() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    supervise(&cluster)?;
    let mut a = Machine::start(&cluster, "a")?;
    a.ask("INSERT INTO t VALUES(1)").await?;
    refused(&cluster.quire(&["supervised", "handover", "shop"])?, "no machine waits for shop")?;

    let b = Machine::start(&cluster, "b")?;
    b.says("a has the lease").await?;
    let mut c = Machine::start(&cluster, "c")?;
    let both_wait = async || {
        let status = run(&cluster, &["supervised", "status", "shop"])?;
        let ends = ["Z\nwaiting: b, c\n", "Z\nwaiting: c, b\n"];
        Ok(ends.iter().any(|end| status.ends_with(end)).then_some(status))
    };
    let status = wait_for("two standbys", both_wait).await?;
    ensure!(status.starts_with("shop: a runs the program, since 20"), status);

    let moved = run(&cluster, &["supervised", "handover", "shop", "--to", "c"])?;
    ensure!(moved.starts_with("shop: c runs the program"), moved);
    a.exits(75, "handed over").await?;
    assert_eq!(c.ask(ALL).await?, "1");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn sql_writes_only_after_supervised_off() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    run(&cluster, &["database", "create", "other"])?;
    let mut early = Machine::start_with(&cluster, "a", &["other=app.db"], &SHELL)?;
    early.exits(1, "run `quire supervised on other`").await?;
    run(&cluster, &["changes", "on", "other"])?;
    refused(&cluster.quire(&["supervised", "on", "other"])?, "records its changes")?;

    supervise(&cluster)?;
    let mut a = Machine::start(&cluster, "a")?;
    a.ask("INSERT INTO t VALUES(1)").await?;
    let shop = cluster.client()?.database("shop");
    for write in ["INSERT INTO t VALUES(0)", "BEGIN; DELETE FROM t; COMMIT", "VACUUM"] {
        let error = shop.execute(write, ()).await.unwrap_err().to_string();
        ensure!(error.contains("shop is supervised"), error);
    }
    refused(&cluster.quire(&["supervised", "off", "shop"])?, "a has the lease")?;
    refused(&cluster.quire(&["database", "drop", "shop"])?, "a has the lease")?;
    refused(&cluster.quire(&["database", "rename", "shop", "store"])?, "supervised off shop")?;

    a.quit().await?;
    run(&cluster, &["supervised", "off", "shop"])?;
    shop.execute("INSERT INTO t VALUES(2)", ()).await?;
    run(&cluster, &["supervised", "on", "shop"])?;
    assert_eq!(Machine::start(&cluster, "a")?.ask(ALL).await?, "1,2");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn a_restore_stops_the_program_and_the_next_one_has_its_rows() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    supervise(&cluster)?;
    let mut a = Machine::start(&cluster, "a")?;
    a.ask("INSERT INTO t VALUES('kept')").await?;
    let backup = cluster.scratch("shop.db.zst");
    run(&cluster, &["backup", "shop", &backup])?;
    let mut b = Machine::start(&cluster, "b")?;
    a.ask("INSERT INTO t VALUES('mistake')").await?;

    run(&cluster, &["restore", "shop", &backup, "--replace"])?;
    a.exits(75, "was replaced").await?;
    assert_eq!(b.ask(&format!("INSERT INTO t VALUES('new'); {ALL}")).await?, "kept,new");
    assert_eq!(stored(&cluster, ALL).await?, "kept,new");
    Ok(())
}

/// The program's last commit has no output after it, and it leaves a process behind.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn the_exit_code_and_signals_are_those_of_the_program() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    supervise(&cluster)?;
    let script = "trap 'sqlite3 app.db \"INSERT INTO t VALUES(1)\"; exit 7' TERM; \
                  setsid sleep 600 & echo $!; echo answered; wait";
    let mut a = Machine::start_with(&cluster, "a", &["shop=app.db"], &["sh", "-c", script])?;
    let orphan = a.answer().await?;

    let words = ["sh", "-c", "sqlite3 app.db 'INSERT INTO t VALUES(0)'; exit 3"];
    let joined = quire_run(&cluster, "a", &["--join", "app.db"], &words)?.status().await?;
    assert_eq!((joined.code(), stored(&cluster, ALL).await?.as_str()), (Some(3), "0"));
    Machine::start(&cluster, "a")?.exits(1, "use --join").await?;

    a.signal(Signal::TERM)?;
    a.exits(7, "").await?;
    assert_eq!(stored(&cluster, ALL).await?, "0,1");
    assert!(!std::path::Path::new("/proc").join(orphan).exists());

    let mut missing = Machine::start_with(&cluster, "a", &["shop=app.db"], &["./missing"])?;
    missing.exits(127, "cannot start ./missing").await
}

/// A second listener is one way to make the kernel refuse.
#[tokio::test(flavor = "multi_thread")]
async fn without_the_filter_nothing_starts() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    supervise(&cluster)?;
    let quire = cluster_tests::program()?.to_string_lossy();
    let inner = [&quire, "run", "other=other.db", "--", "touch", "started"];
    let mut a = Machine::start_with(&cluster, "a", &["shop=app.db"], &inner)?;
    a.exits(1, "the kernel refuses the filter").await?;
    assert!(!a.path("started").exists());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn a_supervisor_gets_all_of_its_databases_or_none() -> Result<()> {
    let cluster = Cluster::start_with(Options::new(1).set("limits.frame_bytes", "1MiB")).await?;
    supervise(&cluster)?;
    run(&cluster, &["database", "create", "queue"])?;
    run(&cluster, &["supervised", "on", "queue"])?;
    let mut a = Machine::start(&cluster, "a")?;
    a.ask("SELECT 1").await?;

    let flags = ["queue=jobs/queue.db", "shop=app.db"];
    let mut b = Machine::start_with(&cluster, "b", &flags, &SHELL)?;
    b.says("a has the lease of shop").await?;
    ensure!(run(&cluster, &["supervised", "status", "queue"])?.contains("no machine runs"));
    a.quit().await?;

    let fill = "ATTACH 'jobs/queue.db' AS q; CREATE TABLE q.job AS SELECT randomblob(5000000) AS b";
    b.ask(&format!("{fill}; INSERT INTO t VALUES(1)")).await?;
    let queue = cluster.client()?.database("queue");
    assert_eq!(queue.query_one("SELECT length(b) FROM job", ()).await?.to::<i64>()?, 5_000_000);
    assert_eq!(stored(&cluster, ALL).await?, "1");
    Ok(())
}

/// The supervisor's memory must not grow with a commit, and the standby must be ready for its turn.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_large_database_is_vacuumed_and_handed_over() -> Result<()> {
    let megabytes = cluster_tests::tier::size(100, 300, 2000);
    let cluster = Cluster::start(3).await?;
    supervise(&cluster)?;
    let mut a = Machine::start(&cluster, "a")?;
    for _ in 0..megabytes / 50 {
        a.ask("INSERT INTO t SELECT randomblob(2000) FROM generate_series(1, 25000)").await?;
    }
    a.ask("DELETE FROM t WHERE rowid <= 10").await?;
    a.send("VACUUM").await?;
    a.answer_within(10 * cluster_tests::PATIENCE).await?;
    let status = std::fs::read_to_string(format!("/proc/{}/status", a.supervisor.id().unwrap()))?;
    let peak = status.split("VmHWM:").nth(1).and_then(|rest| rest.split_whitespace().next());
    let peak_kib: u64 = peak.unwrap_or_default().parse()?;
    ensure!(peak_kib < 200 << 10, "{peak_kib} KiB");

    let mut b = Machine::start(&cluster, "b")?;
    let download_ends = Instant::now() + 10 * cluster_tests::PATIENCE;
    while let Err(error) = b.says("has the lease").await {
        ensure!(Instant::now() < download_ends, error);
    }
    let began = Instant::now();
    run(&cluster, &["supervised", "handover", "shop"])?;
    b.ask("SELECT 1").await?;
    println!("{megabytes} MB: {peak_kib} KiB, and a handover of {:?}", began.elapsed());
    assert_eq!(b.ask("SELECT count(*) + 10 FROM t").await?, (megabytes * 500).to_string());
    Ok(())
}
