//! Tests of one client that is used from several tokio runtimes, or without a runtime. A runtime
//! may be dropped, or may stay alive and no longer run its tasks.

use futures::executor::block_on;
use futures_util::FutureExt;
use tokio::runtime::{Builder, Runtime};

use super::*;

const INSERT: &str = "INSERT INTO t VALUES(1)";

fn server() -> (Runtime, Fake) {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let fake = runtime.block_on(Fake::tcp());
    (runtime, fake)
}

/// Makes a runtime like `#[tokio::test]` does: it runs only within `block_on`.
fn caller() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

/// Tests may share a `static` client, each with its own runtime. A write on a connection of a
/// stopped runtime would wait until the deadline, and have an unknown outcome.
#[test]
fn a_client_outlives_the_runtimes_of_its_callers() {
    let (_server, fake) = server();
    let db = client(&[&fake]).database("db");
    let mut stopped = Vec::new();
    for n in 0..10 {
        let runtime = caller();
        for _ in 0..2 {
            let reply = runtime.block_on(db.execute(INSERT, vec![]));
            assert!(reply.is_ok(), "runtime {n}: {reply:?}");
        }
        // Half of the runtimes are dropped. The others stay alive in `stopped`, but run no tasks.
        if n % 2 == 0 {
            stopped.push(runtime);
        }
    }
    assert_eq!(fake.count(kind::EXEC_SQL), 20, "nothing was sent twice");
    assert!(fake.open() <= options().connections_max, "{}", fake.open());
}

/// The search for the leader must not depend on the first caller's runtime, because all callers
/// wait for it.
#[test]
fn a_search_goes_on_when_its_first_caller_has_stopped() {
    let (_server, fake) = server();
    let db = client(&[&fake]).database("db");
    let first = caller();
    assert!(first.block_on(async { db.execute(INSERT, vec![]).now_or_never() }).is_none());
    let reply = caller().block_on(db.execute(INSERT, vec![]));
    assert!(reply.is_ok(), "{reply:?}");
}

/// A caller abandons a statement, and its runtime stops. The task that interrupts the statement
/// must still release its slot in the pool.
#[test]
fn a_place_in_the_pool_does_not_depend_on_the_runtime_that_had_it() {
    let (_server, fake) = server();
    // The stopped runtime delivers no answer, so only this timeout ends the interrupt.
    let cancel_timeout = Duration::from_millis(200);
    let options = Options { connections_max: 1, cancel_timeout, ..options() };
    let client = Client::new([fake.address.clone()], options).unwrap();
    let db = client.database("db");
    let first = caller();
    first.block_on(db.execute(INSERT, vec![])).unwrap();
    fake.next(kind::EXEC_SQL, Reply::Stall(None));
    assert!(first.block_on(async { db.execute(INSERT, vec![]).now_or_never() }).is_none());
    assert_eq!(client.metrics().cancels, 1);
    let reply = caller().block_on(db.execute(INSERT, vec![]));
    assert!(reply.is_ok(), "{reply:?}");
}

#[test]
fn without_a_runtime_there_is_an_error() {
    let (_server, fake) = server();
    let client = client(&[&fake]);
    let db = client.database("db");
    let refused = |error: DriverError| {
        assert!(error.to_string().contains("within a tokio runtime"), "{error}");
    };
    refused(block_on(db.execute(INSERT, vec![])).unwrap_err());
    refused(block_on(db.begin()).map(drop).unwrap_err());
    refused(block_on(db.transaction(|tx| tx.commit())).unwrap_err());
    refused(block_on(client.dump("db")).map(drop).unwrap_err());
    assert_eq!(fake.accepted(), 0);

    let runtime = caller();
    let mut transaction = runtime.block_on(db.begin()).unwrap();
    refused(block_on(transaction.execute(INSERT, vec![])).unwrap_err());
    fake.next(kind::QUERY_SQL, Reply::Parts(vec![10; 5]));
    let mut stream = runtime.block_on(db.query_stream("SELECT n", vec![])).unwrap();
    block_on(stream.next_batch()).unwrap();
    refused(block_on(stream.next_batch()).unwrap_err());
    drop((transaction, stream));
    block_on(client.close(Duration::from_secs(1)));
    assert_eq!(runtime.block_on(db.execute(INSERT, vec![])), Err(DriverError::Closed));
}
