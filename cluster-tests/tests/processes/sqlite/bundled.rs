//! The bundled SQLite gives the right answers where 3.54.1 gives wrong ones.

use rusqlite::Connection;

/// Runs the statements, of which those in `failing` must fail. Returns the answer to `query`.
fn answer(statements: &str, failing: &[&str], query: &str) -> i64 {
    let connection = Connection::open_in_memory().unwrap();
    for sql in statements.split(';').map(str::trim) {
        assert_eq!(connection.execute_batch(sql).is_err(), failing.contains(&sql), "{sql}");
    }
    connection.query_row(query, [], |row| row.get(0)).unwrap()
}

#[test]
fn an_upsert_compares_values_of_the_columns_type() {
    let sql = "CREATE TABLE a(id INTEGER PRIMARY KEY, v INTEGER); INSERT INTO a VALUES(1, 10);
               INSERT INTO a VALUES(1, '5') ON CONFLICT(id) DO UPDATE SET v = max(v, excluded.v)";
    assert_eq!(answer(sql, &[], "SELECT v FROM a"), 10);
}

#[test]
fn a_parent_with_a_text_key_keeps_its_child() {
    let sql = "CREATE TABLE p(k TEXT PRIMARY KEY); CREATE TABLE c(r REFERENCES p);
               INSERT INTO p VALUES('1'); INSERT INTO c VALUES(1); DELETE FROM p";
    assert_eq!(answer(sql, &["DELETE FROM p"], "SELECT count(*) FROM p"), 1);
}

#[test]
fn a_failed_insert_keeps_no_row() {
    let insert = "INSERT INTO s VALUES(1), ('x')";
    let sql = format!("CREATE TABLE s(n INT) STRICT; BEGIN; {insert}; COMMIT");
    assert_eq!(answer(&sql, &[insert], "SELECT count(*) FROM s"), 0);
}

#[test]
fn a_copied_parent_satisfies_a_deferred_key() {
    let sql = "CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE s(id INTEGER PRIMARY KEY);
               CREATE TABLE c(r REFERENCES p DEFERRABLE INITIALLY DEFERRED);
               INSERT INTO s VALUES(1);
               BEGIN; INSERT INTO c VALUES(1); INSERT INTO p SELECT * FROM s; COMMIT";
    assert_eq!(answer(sql, &[], "SELECT count(*) FROM c"), 1);
}

#[test]
fn subqueries_have_the_right_rows() {
    let sql = "CREATE TABLE d(n); INSERT INTO d VALUES(1), (1)";
    assert_eq!(answer(sql, &[], "SELECT EXISTS(SELECT DISTINCT n FROM d LIMIT 1 OFFSET 1)"), 0);
    let union = "WITH u AS (SELECT 'a' UNION SELECT 'A' ORDER BY 1 COLLATE NOCASE)
                 SELECT count(*) FROM u";
    assert_eq!(answer(sql, &[], union), 2);
}

pub fn compile_options() -> Vec<String> {
    let connection = Connection::open_in_memory().unwrap();
    let mut options = connection.prepare("PRAGMA compile_options").unwrap();
    options.query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect()
}

/// Outside a checkout, build.rs compiles SQLite. A new rusqlite must not have more features.
#[test]
fn the_build_script_has_each_feature_of_the_bundled_sqlite() {
    let script = include_str!("../../../../build.rs");
    let mut features = compile_options();
    features.retain(|option| option.starts_with("ENABLE_"));
    assert!(features.contains(&"ENABLE_PREUPDATE_HOOK".to_owned()), "{features:?}");
    features.retain(|feature| !script.contains(&format!("\"SQLITE_{feature}")));
    assert_eq!(features, [""; 0]);
}
