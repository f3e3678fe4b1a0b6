//! A program pays with each driver that the manual names. Its COMMIT meets a conflict, or the
//! COMMIT or its answer is lost or late. Then the program tries again, or goes on. What a driver
//! reports as committed must be stored once, and what it reports as rolled back must not be stored.
//!
//! `clients/commits/count.py` has the node, the faults and the count, and describes the lines that
//! the drivers' programs read and print.

use std::ffi::OsStr;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};
use cluster_tests::tools::{go_clients, libsql, python};
use cluster_tests::{Cluster, PATIENCE, program};
use diesel::Connection as _;
use diesel::connection::SimpleConnection as _;
use diesel::result::{DatabaseErrorKind, Error::DatabaseError};
use quire_client::diesel::QuireConnection;
use quire_client::{Client, Database, DriverError, Options, Session, Transaction};
use quire_events::db::{self, Database as _, DbError, Statement, WriteId};

const CLIENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients");

/// Counts the payments of each driver of a program.
fn count(drivers: impl AsRef<OsStr>, arguments: &[&str]) -> Result<()> {
    let mut command = Command::new(python()?);
    command.arg("commits/count.py").arg(drivers).args(arguments).current_dir(CLIENTS);
    command.env("QUIRE_BIN", program()?).env("PYTHONDONTWRITEBYTECODE", "1");
    command.env("PYTHONPATH", format!("{CLIENTS}/../../clients/python"));
    let output = command.stdin(Stdio::null()).output()?;

    print!("{}", String::from_utf8_lossy(&output.stdout));
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

#[test]
#[cfg_attr(lacks = "python", ignore = "needs python")]
fn our_rust_client_and_events() -> Result<()> {
    let test = "clients::driver::commits::subprocess_drivers";
    count(std::env::current_exe()?, &["--exact", test, "--ignored", "--nocapture", "--quiet"])
}

#[test]
#[cfg_attr(any(lacks = "go", lacks = "python"), ignore = "needs go and python")]
fn our_go_driver() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let drivers = dir.path().join("drivers");
    let mut build = Command::new("go");
    build.args(["build", "-buildvcs=false", "-o"]).arg(&drivers).env("CGO_ENABLED", "0");
    ensure!(build.current_dir(format!("{CLIENTS}/commits/go")).status()?.success());
    count(drivers, &[])
}

#[test]
#[ignore = "long"]
fn our_python_client_with_django_and_sqlalchemy() -> Result<()> {
    count(python()?, &["commits/drivers.py", "ours"])
}

#[test]
#[cfg_attr(any(lacks = "go-dqlite", lacks = "python"), ignore = "needs go-dqlite and python")]
fn go_dqlite() -> Result<()> {
    count(go_clients()?, &["commits"])
}

#[test]
#[ignore = "long"]
fn dqlites_python_packages() -> Result<()> {
    count(python()?, &["commits/drivers.py", "dqlite"])
}

#[test]
#[ignore = "long"]
fn libsqls_python_packages() -> Result<()> {
    count(python()?, &["commits/drivers.py", "libsql"])
}

#[test]
#[ignore = "long"]
fn libsqls_javascript_client() -> Result<()> {
    count("node", &["javascript/commits.mjs", "libsql"])
}

#[test]
#[ignore = "long"]
fn drizzle_prisma_and_knex() -> Result<()> {
    count("node", &["javascript/commits.mjs", "orms"])
}

#[test]
#[ignore = "long, needs libSQL's crate"]
fn libsqls_rust_crate() -> Result<()> {
    count(libsql()?, &["commits"])
}

/// The ways to write with our Rust crates, each with its traits for the count.
const DRIVERS: [(&str, &str); 8] = [
    ("session", "concurrent manual"),
    ("transaction", "concurrent"),
    ("concurrent_transaction", "concurrent repeats"),
    ("transaction_once", "immediate settles"),
    ("execute_once", "statement settles"),
    ("diesel", "immediate settles"),
    ("events/transaction", "immediate settles"),
    ("events/write", "statement settles"),
];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a program for count.py"]
async fn subprocess_drivers() -> Result<()> {
    let Some((name, traits)) = DRIVERS.get(std::env::var("DRIVER")?.parse::<usize>()?) else {
        return Ok(());
    };
    let client = Client::new([std::env::var("ADDRESS")?], Options::default())?;
    let shop = client.database(&std::env::var("DATABASE")?).timeout(PATIENCE);
    let mut session = shop.session();
    println!("driver rust/{name} {traits}");

    for line in std::io::stdin().lines() {
        let line = line?;
        let result = match line.split('\t').collect::<Vec<_>>()[..] {
            ["run", query, insert] if *name == "session" => {
                pay_by_hand(&mut session, query, insert).await
            }
            ["run", query, insert] => pay_with(name, &client, &shop, query, insert).await,
            ["execute", sql] | [sql @ ("commit" | "rollback")] => {
                session.execute(sql, ()).await.map(drop).map_err(Into::into)
            }
            ["reset"] => {
                session = shop.session();
                Ok(())
            }
            _ => bail!("{line} is no command"),
        };
        match result {
            Ok(()) => println!("answer ok"),
            Err(error) if is_unknown(&error) => println!("answer unknown {error}"),
            // A repeated COMMIT of a session is a statement without a transaction. Its error says
            // nothing about the earlier one.
            Err(error) if line == "commit" => println!("answer error {error}"),
            Err(error) => println!("answer failed {error}"),
        }
    }
    Ok(())
}

fn is_unknown(error: &anyhow::Error) -> bool {
    error.downcast_ref().is_some_and(DriverError::is_outcome_unknown)
        || matches!(error.downcast_ref(), Some(DbError::OutcomeUnknown(_)))
        || matches!(
            error.downcast_ref(),
            Some(DatabaseError(DatabaseErrorKind::ClosedConnection, _))
        )
}

async fn pay_by_hand(session: &mut Session, query: &str, insert: &str) -> Result<()> {
    session.execute("BEGIN", ()).await?;
    session.query(query, ()).await?;
    session.execute(insert, ()).await?;
    session.execute("COMMIT", ()).await?;
    Ok(())
}

fn pay_with_diesel(query: &str, insert: &str) -> Result<()> {
    let url =
        format!("quire://{}/{}?timeout=60s", std::env::var("ADDRESS")?, std::env::var("DATABASE")?);
    let pay = |shop: &mut QuireConnection| {
        shop.batch_execute(query).and_then(|()| shop.batch_execute(insert))
    };
    Ok(QuireConnection::establish(&url)?.transaction(pay)?)
}

async fn pay_with(
    driver: &str,
    client: &Client,
    shop: &Database,
    query: &str,
    insert: &str,
) -> Result<()> {
    let pay = |mut tx: Transaction| async move {
        tx.query(query, ()).await?;
        tx.execute(insert, ()).await?;
        Ok::<_, DriverError>(Vec::new())
    };
    let pay_in_events =
        |mut tx: db::Tx| async move { (tx.run(Statement::new(insert.to_owned())).await, tx) };
    let events = db::Cluster::new(shop.clone());

    match driver {
        "transaction" => drop(shop.transaction(pay).await?),
        "concurrent_transaction" => drop(shop.concurrent_transaction(pay).await?),
        "transaction_once" => drop(shop.transaction_once(&client.request_id(), pay).await?),
        "execute_once" => _ = shop.execute_once(&client.request_id(), insert, ()).await?,
        "diesel" => pay_with_diesel(query, insert)?,
        "events/transaction" => drop(db::transaction(&events, pay_in_events).await?),
        "events/write" => {
            drop(events.write(&WriteId::random(), Statement::new(insert.to_owned()).into()).await?)
        }
        _ => bail!("{driver} is no driver"),
    }
    Ok(())
}

/// A transaction passes its limit only at COMMIT. After the code 13, dqlite's Python client would
/// forget the transaction, and its second `commit()` would return. Our own client must still get
/// 13, or it would run the transaction again.
#[tokio::test(flavor = "multi_thread")]
async fn a_commit_that_is_too_large_ends_the_transaction() -> Result<()> {
    const INSERT: &str = "INSERT INTO t VALUES(randomblob(900000))";
    let options = cluster_tests::Options::new(1).set("limits.transaction_bytes", "2MiB");
    let cluster = Cluster::start_with(options).await?;
    let mut raw = cluster.raw("shop").await?;
    raw.run("CREATE TABLE t(x)").await?;

    raw.run(&["BEGIN", INSERT, INSERT, INSERT].join("; ")).await?;
    for _ in 0..2 {
        let (code, text) = raw.exec("COMMIT").await?.failure().context("a failure")?;
        assert_eq!(code, 10753, "{text}");
        ensure!(text.contains("disk is full"), "{text}");
    }

    let shop = cluster.client()?.database("shop");
    let mut transaction = shop.begin().await?;
    for _ in 0..3 {
        transaction.execute(INSERT, ()).await?;
    }
    let error = transaction.commit().await.err().context("a failure")?;
    ensure!(matches!(error, DriverError::Sqlite { code: 13, .. }), "{error:?}");
    Ok(())
}
