//! The unmodified crate `libsql` does its ordinary work against a cluster with TLS and a token.
//!
//! Usage: `libsql-test URLS crate|replica`, or `libsql-test commits` for [`commits`]
//!
//! URLS names an empty database on each node, with commas between them. The first node is a
//! follower. `QUIRE_TEST_TOKEN` holds the token. After the line `kill the leader`, the program
//! waits for the line `done`.

mod commits;

use libsql::params::IntoParams;
use libsql::{Builder, Connection, Result, TransactionBehavior, Value, named_params};

const ADD: &str = "INSERT INTO author (name) VALUES (?)";

/// Number of rows in a result that the node sends in many pieces.
const MANY: i64 = 10_000;

#[tokio::main]
async fn main() -> Result<()> {
    let urls = std::env::args().nth(1).expect("the argument URLS");
    if urls == "commits" {
        return commits::serve().await;
    }
    let urls: Vec<&str> = urls.split(',').collect();
    let token = std::env::var("QUIRE_TEST_TOKEN").expect("QUIRE_TEST_TOKEN");
    if std::env::args().nth(2).is_some_and(|scenario| scenario == "replica") {
        return replica(urls[0], &token).await;
    }
    let db = connect(urls[0], &token).await?;
    db.execute_batch(
        "CREATE TABLE author (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE);
         CREATE TABLE value (v);",
    )
    .await?;
    assert_eq!((db.execute(ADD, ["a"]).await?, db.last_insert_rowid()), (1, 1));
    values(&db).await?;
    errors(&db, &connect(urls[0], "qt_wrong").await?).await;
    batches(&db).await?;
    transactions(&db).await?;
    leader_kills(&db).await?;
    for url in urls {
        assert_eq!(names(&connect(url, &token).await?).await?, "abcdefghi", "{url}");
    }
    println!("ok crate");
    Ok(())
}

/// The token is an admin's. After the line `replace the database`, the program waits for `done`.
async fn replica(url: &str, token: &str) -> Result<()> {
    let path = std::env::var("QUIRE_TEST_CREDENTIALS").expect("a directory") + "/replica.db";
    let replica = Builder::new_remote_replica(path, url.into(), token.into()).build().await?;
    let (local, remote) = (replica.connect()?, connect(url, token).await?);
    local.execute("CREATE TABLE author (id INTEGER PRIMARY KEY, name TEXT)", ()).await?;
    local.execute(ADD, ["a"]).await?;
    assert_eq!(names(&local).await?, "a");
    kill_leader().await;
    remote.execute(ADD, ["b"]).await?;
    assert_eq!(names(&local).await?, "a");
    replica.sync().await?;
    assert_eq!(names(&local).await?, "ab");
    ask("replace the database").await;
    replica.sync().await?;
    assert_eq!(rows(&local, "SELECT name FROM other", ()).await?, [[Value::from("c")]]);
    fails(names(&local).await, &["no such table"]);
    println!("ok replica");
    Ok(())
}

async fn values(db: &Connection) -> Result<()> {
    let found = rows(db, "SELECT ?2, ?1", (1, "b")).await?;
    assert_eq!(found, [[Value::from("b"), 1.into()]]);
    let found = rows(db, "SELECT :a, @b, $c, :a", named_params! { ":a": 1, "@b": 2, "$c": 3 });
    assert_eq!(found.await?, [[1, 2, 3, 1].map(Value::from)]);

    let values = [
        Value::Null,
        i64::MIN.into(),
        i64::MAX.into(),
        (0.1 + 0.2).into(),
        2.0.into(),
        "a \"quote\", a \\, a\nline, é and 🦀".into(),
        Value::Blob(Vec::new()),
        Value::Blob((0..=255).cycle().take(100_000).collect()),
    ];
    let insert = db.prepare("INSERT INTO value VALUES (?)").await?;
    for value in &values {
        insert.execute([value.clone()]).await?;
    }
    assert_eq!(rows(db, "SELECT v FROM value ORDER BY rowid", ()).await?.concat(), values);
    many_rows(db).await
}

async fn many_rows(db: &Connection) -> Result<()> {
    let sql = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?)
               SELECT i, 'row ' || i FROM n";
    let many: Vec<_> = (1..=MANY).map(|i| [Value::from(i), format!("row {i}").into()]).collect();
    assert!(rows(db, sql, [MANY]).await? == many, "the rows of a long result differ");
    Ok(())
}

async fn errors(db: &Connection, stranger: &Connection) {
    fails(db.execute(ADD, ["a"]).await, &["SQLITE_CONSTRAINT"]);
    fails(rows(db, &format!("{ADD} RETURNING id"), ["a"]).await, &["SQLITE_CONSTRAINT"]);
    // `query` asks the node first. `execute` would find this error with the crate's own parser.
    fails(db.query("SELEC 1", ()).await, &["SQLITE_ERROR"]);
    fails(db.execute("DELETE FROM missing", ()).await, &["SQLITE_ERROR"]);
    fails(stranger.query("SELECT 1", ()).await, &["UNAUTHORIZED"]);
}

async fn batches(db: &Connection) -> Result<()> {
    let add_both = |first: &str, second: &str| {
        [first, second].map(|name| ADD.replace('?', &format!("'{name}'"))).join(";")
    };
    db.execute_transactional_batch(&add_both("b", "c")).await?;
    // The crate drops the code of an error in a batch.
    fails(db.execute_transactional_batch(&add_both("no", "a")).await, &["UNIQUE constraint"]);
    assert_eq!(names(db).await?, "abc");
    Ok(())
}

async fn transactions(db: &Connection) -> Result<()> {
    let tx = db.transaction().await?;
    tx.execute(ADD, ["d"]).await?;
    fails(tx.execute(ADD, ["a"]).await, &["SQLITE_CONSTRAINT"]);
    many_rows(&tx).await?;
    assert_eq!([names(&tx).await?, names(db).await?], ["abcd", "abc"]);
    tx.commit().await?;

    // A query is the first statement: the node must keep the stream of this transaction.
    let tx = db.transaction().await?;
    assert_eq!(names(&tx).await?, "abcd");
    tx.execute(ADD, ["no"]).await?;
    tx.rollback().await?;

    db.execute("BEGIN", ()).await?;
    db.execute(ADD, ["e"]).await?;
    assert!(!db.is_autocommit());
    db.execute("COMMIT", ()).await?;
    assert!(db.is_autocommit());

    let tx = db.transaction_with_behavior(TransactionBehavior::ReadOnly).await?;
    assert_eq!(names(&tx).await?, "abcde");
    db.execute(ADD, ["f"]).await?;
    assert_eq!(names(&tx).await?, "abcde");
    fails(tx.execute(ADD, ["no"]).await, &["SQLITE_AUTH"]);
    tx.commit().await
}

async fn leader_kills(db: &Connection) -> Result<()> {
    // The crate never drops a dead baton. So a query must not leave a stream on the old leader.
    many_rows(db).await?;
    kill_leader().await;
    db.execute(ADD, ["g"]).await?;

    let lost = ["STREAM_EXPIRED", "TRANSACTION_LOST"];
    let tx = db.transaction_with_behavior(TransactionBehavior::Immediate).await?;
    tx.execute(ADD, ["h"]).await?;
    kill_leader().await;
    fails(tx.execute(ADD, ["i"]).await, &lost);
    fails(tx.commit().await, &lost);
    assert_eq!(names(db).await?, "abcdefg");

    let tx = db.transaction_with_behavior(TransactionBehavior::Immediate).await?;
    tx.execute(ADD, ["h"]).await?;
    tx.execute(ADD, ["i"]).await?;
    tx.commit().await
}

async fn connect(url: &str, token: &str) -> Result<Connection> {
    Builder::new_remote(url.into(), token.into()).build().await?.connect()
}

async fn rows(db: &Connection, sql: &str, params: impl IntoParams) -> Result<Vec<Vec<Value>>> {
    let (mut rows, mut all) = (db.query(sql, params).await?, Vec::new());
    while let Some(row) = rows.next().await? {
        all.push((0..row.column_count()).map(|at| row.get_value(at)).collect::<Result<_>>()?);
    }
    Ok(all)
}

/// Returns the names of all authors as one word.
async fn names(db: &Connection) -> Result<String> {
    let found = rows(db, "SELECT name FROM author ORDER BY id", ()).await?.concat();
    Ok(found.iter().filter_map(Value::as_text).cloned().collect())
}

/// Checks that the error names one of `codes`. The crate shows a code only in its text.
#[track_caller]
fn fails<T>(result: Result<T>, codes: &[&str]) {
    let error = result.err().expect("an error").to_string();
    assert!(codes.iter().any(|code| error.contains(code)), "{error} lacks {codes:?}");
}

async fn kill_leader() {
    ask("kill the leader").await;
}

async fn ask(line: &str) {
    println!("{line}");
    // The runtime goes on meanwhile, so that the client sees which connections have closed.
    let line = tokio::task::spawn_blocking(|| std::io::stdin().lines().next()).await;
    assert_eq!(line.unwrap().expect("a line").unwrap(), "done");
}
