//! An overtaken transaction commits if it and the other writers have used different keys of an index.

use quire::internal::sqlite::{Cancel, Value};

use super::{SETTING, users};
use crate::common::Collected;

const ORDERS: &str = "CREATE TABLE o(id INTEGER PRIMARY KEY, c INTEGER, name TEXT, u UNIQUE);
    CREATE INDEX by_c ON o(c); CREATE INDEX by_name ON o(name COLLATE NOCASE, c);
    INSERT INTO o VALUES(1, 1, 'ada', 1), (2, 2, 'bob', 2); CREATE TABLE log(v);
    CREATE TABLE w(k PRIMARY KEY, c) WITHOUT ROWID; CREATE INDEX w_c ON w(c)";

/// Ada's order gets the lower id. She conflicts if Bob's query would have found it.
#[tokio::test(start_paused = true)]
async fn a_row_conflicts_with_the_queries_that_have_missed_it() {
    for (query, conflicts) in [
        ("o WHERE c = 2", false),
        ("o WHERE c = ?", false),
        ("o WHERE c = ? AND +u > 0", false),
        ("o WHERE name = 'bob' COLLATE NOCASE AND c = 2", false),
        ("(SELECT * FROM o WHERE c = ? ORDER BY id DESC LIMIT 1)", false),
        ("o WHERE u = 2", false),
        ("o WHERE c = 1", true),
        ("o WHERE c = '1'", true),
        ("o WHERE c = ? - 1", true),
        ("o WHERE c = coalesce(? - 1, 2)", true),
        ("o WHERE c = (? IS NOT NULL)", true),
        ("o WHERE name = 'ADA' COLLATE NOCASE", true),
        ("o WHERE c IN (2, 1)", true),
        ("o WHERE c BETWEEN 0 AND 2", true),
        ("o WHERE c >= 0", true),
        ("o WHERE c <= 2", true),
        ("o WHERE u IS NULL", true),
        ("o WHERE c = 2 OR id = 3", true),
        ("o WHERE c = 2 AND (SELECT count(*) FROM o) = 2", true),
        ("o a, o b WHERE a.c = 2 AND b.c = a.c - 1", true),
        ("w WHERE c = 1", true),
    ] {
        for begin in ["BEGIN", "BEGIN IMMEDIATE"] {
            let (_node, [mut ada, mut bob]) = users(&format!("{ORDERS}; {SETTING}")).await;
            ada.run("BEGIN").await;
            assert_eq!(ada.read("SELECT count(*) FROM o WHERE c = 1").await, "1");
            ada.run("INSERT INTO o(c, name) VALUES(1, 'ada'); INSERT INTO w VALUES(1, 1)").await;

            bob.run(begin).await;
            let params = vec![Value::Integer(2); query.matches('?').count()];
            let sql = format!("SELECT count(*) FROM {query}");
            bob.0.query(&sql, params, &Cancel::default(), Collected::default()).await.unwrap();
            bob.run("INSERT INTO o(c, name) VALUES(2, 'bob'); COMMIT").await;
            assert_eq!(ada.try_run("COMMIT").await.is_err(), conflicts, "{begin}; {query}");
        }
    }
}

/// Ada's answer is the same in her replay, but Bob has meanwhile written rows with her key.
#[tokio::test(start_paused = true)]
async fn a_query_conflicts_with_each_write_that_may_have_had_its_key() {
    let many = vec!["(2)"; 1100].join(", ");
    for (write, conflicts) in [
        ("INSERT INTO o(c) VALUES(2)", false),
        ("INSERT INTO o(c) VALUES(1)", true),
        ("INSERT INTO o(c) VALUES(1); DELETE FROM o WHERE id = 3", true),
        ("INSERT INTO o(c, u) VALUES(1, 7); REPLACE INTO o(c, u) VALUES(2, 7)", true),
        ("UPDATE o SET c = c - 1 WHERE id = 2; UPDATE o SET c = c + 1 WHERE id = 2", true),
        (format!("INSERT INTO o(c) VALUES(1); INSERT INTO log VALUES {many}").as_str(), true),
    ] {
        let (_node, [mut ada, mut bob]) = users(&format!("{ORDERS}; {SETTING}")).await;
        ada.run("BEGIN").await;
        assert_eq!(ada.read("SELECT count(*) > 0 FROM o WHERE c = 1").await, "1");
        ada.run("INSERT INTO log VALUES('ada')").await;
        bob.run(&format!("{write}; INSERT INTO log VALUES('bob')")).await;
        assert_eq!(ada.try_run("COMMIT").await.is_err(), conflicts, "{write:.80}");
    }
}
