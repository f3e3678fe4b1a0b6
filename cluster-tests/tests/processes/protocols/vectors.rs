//! A library for libSQL creates a vector index and searches it. Its user cannot change that SQL,
//! so it must give libSQL's results, in a database that plain SQLite can still check and write.

use anyhow::{Context as _, Result};
use cluster_tests::Options;
use serde_json::{Value, json};

use super::hrana::{kinds, pipeline};
use super::query::database;
use super::sockets::fails;
use super::{Http, Secure, execute};

const MOVIES: &str = "CREATE TABLE movie(year, v F32_BLOB(2)); \
    INSERT INTO movie VALUES (1990, vector('[9,0]')), (2000, vector('[1,1]')), (2010, '[-1,0]'), \
        (2020, NULL); \
    CREATE INDEX angle ON movie(libsql_vector_idx(v))";

async fn nearest(http: &mut Http, database: &str, arguments: &str) -> Result<Value> {
    let sql = format!("SELECT group_concat(id) FROM vector_top_k({arguments})");
    Ok(http.rows(database, &sql).await?[0][0].take())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_has_the_metric_and_the_rows_of_its_index() -> Result<()> {
    let (cluster, mut http) = database("top-k", MOVIES).await?;
    let mut raw = cluster.raw("top-k").await?;
    raw.run(
        "create index if not exists main.[far] on `movie` \
            (LIBSQL_VECTOR_IDX(\"v\", 'metric=L2', 'max_neighbors=8')); \
         CREATE INDEX late ON movie(libsql_vector_idx(v)) WHERE (year > 2005) OR year = 2000 -- )",
    )
    .await?;
    for change in [
        "ALTER TABLE movie RENAME year TO made; ALTER TABLE movie RENAME v TO [the v]",
        "ALTER TABLE movie RENAME TO film",
        "VACUUM",
    ] {
        raw.run(change).await?;
        assert_eq!(nearest(&mut http, "top-k", "'angle', '[1,0]', 9").await?, "1,2,3");
        assert_eq!(nearest(&mut http, "top-k", "'main.FAR', vector('[1,0]'), 2.0").await?, "2,3");
        assert_eq!(nearest(&mut http, "top-k", "'late', '[1,0]', 9").await?, "2,3");
    }
    let each_itself = "SELECT count(*) FROM vector_top_k('far', film.[the v], 1), film \
        WHERE made < 2020 AND id = film.rowid";
    assert_eq!(raw.integer(each_itself).await?, 3);

    // This search is too long for the budget of a short statement.
    raw.run(
        "INSERT INTO film SELECT 0, vector(json_array(value, 5)) FROM generate_series(5, 9000)",
    )
    .await?;
    assert_eq!(nearest(&mut http, "top-k", "'far', '[700,5]', 3").await?, "700,699,701");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_type_is_searched_and_refuses_another_length() -> Result<()> {
    let (_cluster, mut http) = database("typed-k", MOVIES).await?;
    for kind in ["32", "64", "16", "b16", "8", "1bit"] {
        let schema = format!(
            "CREATE TABLE t{kind}(name PRIMARY KEY, v FLOAT{kind}(3)) WITHOUT ROWID; \
             CREATE INDEX i{kind} ON t{kind}(libsql_vector_idx(v)); INSERT INTO t{kind} \
             VALUES ('a', vector{kind}('[-1,2,3]')), ('b', vector{kind}('[3,2,-1]'))"
        );
        http.rows("typed-k", &schema).await?;
        let arguments = format!("'i{kind}', vector{kind}('[3,2,-2]'), 2");
        assert_eq!(nearest(&mut http, "typed-k", &arguments).await?, "b,a");
        let longer = format!("UPDATE t{kind} SET v = vector{kind}(zeroblob(400))");
        fails(http.rows("typed-k", &longer).await, "dimensions are different")?;
    }
    for (sql, why) in [
        ("INSERT INTO movie VALUES (0, vector('[1,2,3]'))", "dimensions are different: 3 != 2"),
        ("UPDATE movie SET v = '[1]'", "dimensions are different: 1 != 2"),
        ("CREATE INDEX i ON movie(libsql_vector_idx(year))", "F32_BLOB"),
        ("CREATE INDEX i ON movie(libsql_vector_idx(v, 'metric=dot'))", "invalid parameter"),
        ("CREATE INDEX i ON movie(libsql_vector_idx(v)) WHERE missing", "no such column"),
        ("SELECT * FROM vector_top_k('missing', '[1,0]', 1)", "no vector index"),
        ("SELECT * FROM vector_top_k('angle', '[1]', 1)", "differ in length"),
        ("SELECT * FROM vector_top_k('angle', '[1,0]', -1)", "number of rows"),
        ("SELECT * FROM vector_top_k", "number of rows"),
    ] {
        let result = http.rows("typed-k", sql).await;
        assert!(!format!("{result:?}").contains("JSON path"), "{result:?}");
        fails(result, why)?;
    }
    fails(http.rows("typed-k", "SELECT json_extract('0', 'a')").await, "bad JSON path: 'a'")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_searches_and_creates_no_index() -> Result<()> {
    let secure = Secure::start(Options::new(1)).await?;
    secure.as_admin().await?.create("shop", MOVIES).await?;
    let mut reader = secure.http(1, &secure.user("reader", json!({ "shop": "read" })).await?)?;
    assert_eq!(nearest(&mut reader, "shop", "'angle', '[1,0]', 1").await?, "1");
    fails(reader.rows("shop", "CREATE INDEX i ON movie(libsql_vector_idx(v))").await, "role")
}

/// Another writer adds a nearer row. The transaction has acted on the old answer, and must fail.
#[tokio::test(flavor = "multi_thread")]
async fn a_concurrent_transaction_depends_on_its_search() -> Result<()> {
    let (_cluster, mut http) =
        database("raced-k", &format!("{MOVIES}; CREATE TABLE seen(a)")).await?;
    let search = "SELECT id FROM vector_top_k('angle', '[0,1]', 1)";
    let start = ["BEGIN CONCURRENT", search, "INSERT INTO seen VALUES (2)"].map(execute);
    let open = pipeline(&mut http, "raced-k", &Value::Null, &start).await?.json();
    assert_eq!(kinds(&open), "ok ok ok");
    http.rows("raced-k", "INSERT INTO movie VALUES (0, vector('[0,1]'))").await?;
    let end = pipeline(&mut http, "raced-k", &open["baton"], &[execute("COMMIT")]).await?.json();
    assert_eq!(kinds(&end), "error");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_stored_sample_is_searched_and_needs_only_sqlite() -> Result<()> {
    const SAMPLE: &str = include_str!("../../../data/vector-index-1.sql");
    let (_cluster, mut http) = database("stored-k", SAMPLE).await?;
    assert_eq!(nearest(&mut http, "stored-k", "'angle', '[1,0]', 9").await?, "2,1");

    http.create("written-k", MOVIES).await?;
    let written =
        http.rows("written-k", "SELECT sql FROM sqlite_schema WHERE name = 'angle'").await?;
    assert!(SAMPLE.contains(written[0][0].as_str().context("no index")?), "{written}");

    let sqlite = rusqlite::Connection::open_in_memory()?;
    sqlite.execute_batch(SAMPLE)?;
    let check: String = sqlite.query_row("PRAGMA integrity_check", [], |row| row.get(0))?;
    assert_eq!(check, "ok");
    Ok(())
}
