//! A worker on the queue of `persistence`. A job that fails is tried again after a growing pause.
//!
//! A job runs at least once: a crash after its work, and before its removal, repeats it.

mod common;

use std::time::SystemTime;

use quire_events::BoxError;
use quire_events::backoff::Backoff;
use quire_events::persistence::{Operation, Provider as _, QueueMessage, SqlProvider};

const APP: &str = "mailer";
const FAILURES_MAX: u32 = 3;

/// Pretends to send a mail. One server is slow to start, and one does not exist.
fn send(address: &str, failures: u32) -> Result<(), &'static str> {
    match address {
        "bob@slow.example" if failures < 2 => Err("timeout"),
        "eve@nowhere.example" => Err("no such host"),
        _ => Ok(()),
    }
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let dir = tempfile::tempdir()?;
    let store = SqlProvider::new(common::database(&dir).await?).open(APP).await?;

    let jobs = ["alice@example.org", "bob@slow.example", "eve@nowhere.example"].map(|address| {
        let job = common::envelope(APP, "SendMail", &address);
        Operation::save_message(QueueMessage::new(job, SystemTime::now()))
    });
    store.persist(jobs.into_iter().collect()).await?;

    while let Some(mut job) = store.load_queue_messages(1).await?.pop() {
        let pause = job.next_attempt_at.duration_since(SystemTime::now()).unwrap_or_default();
        tokio::time::sleep(pause).await;
        let address: String = serde_json::from_slice(&job.envelope.data)?;
        let next = match send(&address, job.failure_count) {
            Ok(()) => {
                println!("{address}: sent");
                vec![Operation::remove_message(job)]
            }
            Err(why) if job.failure_count + 1 < FAILURES_MAX => {
                println!("{address}: {why}; trying again later");
                job.failure_count += 1;
                job.next_attempt_at =
                    SystemTime::now() + Backoff::default().pause(job.failure_count);
                vec![Operation::save_message(job)]
            }
            Err(why) => {
                println!("{address}: {why}; giving up");
                let record = Operation::save_event(common::envelope(APP, "MailFailed", &address));
                vec![Operation::remove_message(job), record]
            }
        };
        store.persist(next.into_iter().collect()).await?;
    }
    Ok(store.close().await?)
}

#[test]
fn it_runs() -> Result<(), BoxError> {
    main()
}
