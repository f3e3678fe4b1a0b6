//! The owner of a data store is a process that is paused with SIGSTOP until its lock has expired.

use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, ensure};
use cluster_tests::PATIENCE;
use quire_events::clock::ManualClock;
use quire_events::db::{DbError, PoolOptions};
use quire_events::lease::LeaseOptions;
use quire_events::persistence::{
    DataStore, Envelope, Error, Identity, Operation, Provider as _, SqlProvider,
};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use tokio::task::block_in_place;

use crate::engines::{TestDb, on_engines};

on_engines!(sqlite, cluster: a_paused_owner_never_commits);

/// Makes an event of the application `app`.
pub fn envelope(id: &str) -> Envelope {
    Envelope {
        message_id: id.to_owned(),
        causation_id: id.to_owned(),
        correlation_id: id.to_owned(),
        source_application: Identity::new("app", "app"),
        created_at: "2026-01-01T00:00:00Z".to_owned(),
        portable_name: "Written".to_owned(),
        media_type: "text/plain".to_owned(),
        ..Envelope::default()
    }
}

async fn open_when_free(provider: &SqlProvider) -> Result<Arc<dyn DataStore>, Error> {
    loop {
        match provider.open("app").await {
            Err(Error::DataStoreLocked) => tokio::time::sleep(Duration::from_millis(20)).await,
            opened => return opened,
        }
    }
}

/// The other process of the test below. It saves events until its first error, and prints that.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "another test runs it"]
async fn subprocess_owner() -> Result<()> {
    let url = std::env::var("OWNER_URL")?;
    let mut lock = LeaseOptions { ttl: Duration::from_secs(1), ..LeaseOptions::default() };
    if std::env::var("OWNER_CLOCK")? == "frozen" {
        lock.clock = Arc::new(ManualClock::new(SystemTime::now()));
    }
    let provider = SqlProvider::connect(&url, PoolOptions::default())?.lock(lock);
    let store = open_when_free(&provider).await?;
    println!("owner: open");
    for number in 0.. {
        // The test may start several owners on one database.
        let event = Operation::save_event(envelope(&format!("{}-{number}", std::process::id())));
        if let Err(error) = store.persist(event.into()).await {
            println!("owner: {error}");
            break;
        }
        if number == 0 {
            println!("owner: saved");
        }
        // Only a cluster runs a batch without its client. Elsewhere, a pause within a transaction
        // would make the successor wait. So there the process is paused between two batches.
        if !url.starts_with("quire:") {
            block_in_place(|| std::io::stdin().read_line(&mut String::new()))?;
        }
    }
    Ok(())
}

struct Owner(Child, Lines<BufReader<ChildStdout>>);

impl Owner {
    fn start(url: &str, clock: &str) -> Result<Owner> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["--exact", "paused::subprocess_owner", "--ignored", "--nocapture"]);
        command.env("OWNER_URL", url).env("OWNER_CLOCK", clock);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let lines = BufReader::new(child.stdout.take().context("no output")?).lines();
        Ok(Owner(child, lines))
    }

    fn next_report(&mut self) -> Result<String> {
        let report = |line: String| Some(line.split_once("owner: ")?.1.to_owned());
        block_in_place(|| self.1.by_ref().map_while(Result::ok).find_map(report))
            .context("it ended")
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        // Both calls fail only if the process has ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A process is paused, another takes its store over, and the first wakes up and writes. It must
/// fail, also if its clock has stood still, so that it believes in its lock.
async fn a_paused_owner_never_commits(test: TestDb) -> Result<()> {
    let lock = LeaseOptions { ttl: PATIENCE, ..LeaseOptions::default() };
    let (successor, url) = (SqlProvider::new(test.db).lock(lock), test.url.context("no URL")?);
    for clock in ["real", "frozen"] {
        let (mut owner, store) = loop {
            let mut owner = Owner::start(&url, clock)?;
            ensure!(owner.next_report()? == "open");
            assert_eq!(owner.next_report()?, "saved");
            kill_process(Pid::from_child(&owner.0), Signal::STOP)?;
            waitpid(Some(Pid::from_child(&owner.0)), WaitOptions::UNTRACED)?;
            match open_when_free(&successor).await {
                // The owner was paused within a renewal, and holds the lock of the SQLite file.
                Err(Error::Db(DbError::Busy(_))) => {}
                opened => break (owner, opened?),
            }
        };
        let next = store.next_event_offset().await?;
        // An owner that has lost its lock just before the signal has ended, and reads nothing.
        let _ = owner.0.stdin.take().context("no input")?.write_all(b"go on\n");
        let _ = kill_process(Pid::from_child(&owner.0), Signal::CONT);
        assert_eq!(owner.next_report()?, "unable to renew expired data-store lock");
        let event = Operation::save_event(envelope(clock));
        assert_eq!(store.persist(event.into()).await?.event_offsets[clock], next);
        store.close().await?;
    }
    Ok(())
}
