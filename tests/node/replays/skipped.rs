//! A replay leaves out the queries whose pages are unchanged, and no others.

use super::{User, users};

/// Each row fills most of a page.
const WIDE: &str = "CREATE TABLE t(id INTEGER PRIMARY KEY, v, pad); CREATE TABLE log(n);
    CREATE TABLE empty(n); CREATE VIEW first AS SELECT v FROM t WHERE id = 1;
    INSERT INTO t SELECT value, 0, zeroblob(3000) FROM generate_series(1, 40)";

async fn read_and_write(user: &mut User, query: &str) {
    user.run("BEGIN CONCURRENT").await;
    user.read("SELECT v FROM t WHERE id = 20").await;
    user.read(query).await;
    user.run("INSERT INTO log VALUES(1)").await;
}

#[tokio::test(start_paused = true)]
async fn a_changed_read_is_found_beside_unchanged_ones() {
    for (query, change) in [
        ("SELECT v FROM t WHERE id = 5", "UPDATE t SET v = 1 WHERE id = 5"),
        ("SELECT v FROM t WHERE id = 99", "INSERT INTO t VALUES(99, 1, zeroblob(3000))"),
        ("SELECT count(*) FROM empty", "INSERT INTO empty VALUES(1)"),
        // The first query has loaded this page, and its own answer stays.
        ("SELECT length(pad) FROM t WHERE id = 20", "UPDATE t SET pad = '' WHERE id = 20"),
        // These answers come from page 1.
        ("SELECT * FROM pragma_user_version", "PRAGMA user_version = 7"),
        ("SELECT * FROM first", "DROP VIEW first; CREATE VIEW first AS SELECT 7 AS v"),
    ] {
        for has_checkpoint in [false, true] {
            let (node, [mut ada, mut bob]) = users(WIDE).await;
            ada.run("BEGIN CONCURRENT").await;
            ada.read("SELECT v FROM t WHERE id = 20").await;
            ada.read(query).await;
            ada.run("UPDATE t SET v = 2 WHERE id = 30").await;
            bob.run(change).await;
            if has_checkpoint {
                node.member(1).checkpoint().await.unwrap();
            }
            ada.conflicts("COMMIT").await;
        }
    }
}

/// The connection has made the row's page itself, so it never loads that page.
#[tokio::test(start_paused = true)]
async fn a_page_that_a_commit_left_in_the_cache_counts() {
    let (_node, [mut ada, mut bob]) = users(WIDE).await;
    ada.run("BEGIN; INSERT INTO t VALUES(41, 2, zeroblob(3000)); COMMIT").await;
    read_and_write(&mut ada, "SELECT v FROM t WHERE id = 41").await;
    bob.run("UPDATE t SET v = 3 WHERE id = 41").await;
    ada.conflicts("COMMIT").await;
}

#[tokio::test(start_paused = true)]
async fn a_write_to_other_pages_is_no_conflict() {
    let (_node, [mut ada, mut bob]) = users(WIDE).await;
    read_and_write(&mut ada, "SELECT sum(v) FROM t WHERE id < 10").await;
    bob.run("UPDATE t SET v = 3 WHERE id = 35").await;
    ada.run("COMMIT").await;
    assert_eq!(bob.read("SELECT n, (SELECT sum(v) FROM t) FROM log").await, "1:3");
}
