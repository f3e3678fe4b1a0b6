use quire_base::Fate;
use quire_client::DriverError;
use quire_schema::{Database, DatabaseError, DatabaseErrorKind, Error, Local};

fn transient(error: impl Into<DatabaseError>) -> bool {
    Error::from(error.into()).context("around").is_transient()
}

fn sqlite(code: u64, message: &str) -> DriverError {
    DriverError::Sqlite { code, message: message.to_owned() }
}

/// The kind of an error decides if the error is transient. Words in its text do not matter.
#[tokio::test]
async fn which_errors_are_transient() {
    assert!(!transient(sqlite(1, "bad")), "bad");
    assert!(transient(sqlite(6, "database table is locked")), "locked");
    assert!(transient(sqlite(5, "database is locked")), "database is locked");
    assert!(transient(sqlite(517, "database is locked")), "busy snapshot");
    let cause = || "the connection broke off".to_owned();
    assert!(transient(DriverError::TransactionLost { cause: cause() }), "bad connection");
    assert!(transient(DriverError::NoLeader { why: cause(), attempts: vec![] }));
    // A loss of leadership is transient. dqlite reports it as "disk I/O error", so that error is
    // transient too.
    assert!(transient(DriverError::TransactionLost { cause: "leadership lost".to_owned() }));
    assert!(transient(sqlite(10, "disk I/O error")));
    // A permanent error would stop a node that waits at the gate, but the cluster needs that node's
    // vote. So the next three errors count as transient, too.
    assert!(transient(sqlite(13, "database or disk is full")));
    assert!(transient(sqlite(11, "database shop is damaged on this member")));
    assert!(transient(sqlite(516, "the transaction was idle for too long")));
    for permanent in [
        sqlite(1, "text that says database is locked"),
        sqlite(19, "UNIQUE constraint failed: quire_nodes.name"),
        DriverError::Closed,
        DriverError::Invalid("bad".to_owned()),
    ] {
        assert!(!transient(permanent));
    }
    for error in [Error::NodeBehind, Error::NoSuchObject, Error::GracefulAbort { behind: 1 }] {
        assert!(!error.is_transient(), "{error}");
    }
    let unknown = Error::from(DatabaseError::from(DriverError::OutcomeUnknown { cause: cause() }));
    assert!(unknown.is_outcome_unknown() && !unknown.is_transient());
    assert_eq!(unknown.fate(), Fate::OutcomeUnknown);
    assert_eq!(Error::SomeNodesAreBehind.fate(), Fate::RetryHere);
}

/// Two connections begin a transaction on one SQLite file, and the second gets "busy".
#[tokio::test]
async fn a_file_that_another_program_writes() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("local.db");
    let [one, other] = [0; 2].map(|_| Local::open(&path, std::time::Duration::ZERO).unwrap());
    let held = one.begin().await.unwrap();
    let error = other.begin().await.err().unwrap();
    assert_eq!(error.kind, DatabaseErrorKind::Busy);
    assert!(transient(error));
    // A dropped transaction is rolled back and releases its lock.
    drop(held);
    other.begin().await.unwrap().commit().await.unwrap();
}
