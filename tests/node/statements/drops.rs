//! DROP TABLE of a parent. No child row is deleted or changed unless the caller has asked for that.

use super::*;
use quire::internal::sqlite::{AllRows, BatchStatement};
use quire_base::DatabaseName;

const TABLES: &str = "
    CREATE TABLE users(id INTEGER PRIMARY KEY, email TEXT);
    CREATE TABLE orders(user REFERENCES users ON DELETE CASCADE, item TEXT COLLATE NOCASE);
    CREATE TABLE notes(id INTEGER PRIMARY KEY, user REFERENCES users ON DELETE SET NULL);
    INSERT INTO users VALUES (1, 'a'), (2, 'b');
    INSERT INTO orders VALUES (1, 'tea'), (1, 'tea'), (2, 'salt'), (NULL, 'gift');
    INSERT INTO notes VALUES (1, 1), (2, NULL);";

const STATE: &str = "SELECT (SELECT count(*) FROM orders), (SELECT count(user) FROM notes)";
const WHOLE: &str = "4|1";

const SAVE: &str = "CREATE TABLE saved AS SELECT * FROM orders WHERE user NOTNULL;";
const REFILL: &str =
    "INSERT INTO orders SELECT * FROM saved; UPDATE notes SET user = 1 WHERE id = 1;";

fn rebuild(copy: &str) -> String {
    format!(
        "CREATE TABLE {copy}(id INTEGER PRIMARY KEY, email TEXT UNIQUE);
         INSERT INTO {copy} SELECT * FROM users; DROP TABLE users;
         ALTER TABLE {copy} RENAME TO users;"
    )
}

/// Runs each script on a new database. Expects the answer to `ask_for`, or a refusal for `None`.
async fn check(tables: &str, ask_for: &str, cases: &[(String, Option<&str>)]) {
    let (trio, _) = session().await;
    for (number, (script, expected)) in cases.iter().enumerate() {
        let name = DatabaseName::new(&format!("case{number}")).unwrap();
        let database = trio.member(1).open_database(&name).await.unwrap();
        let mut session = Session::new(trio.member(1).clone(), database);
        exec(&mut session, tables).await.unwrap();
        let before = ask(&mut session, ask_for).await.unwrap();

        match (exec(&mut session, script).await, expected) {
            (Ok(_), Some(expected)) => {
                assert_eq!(ask(&mut session, ask_for).await.unwrap(), *expected, "{script}");
            }
            (Err(Failure::Sql(error)), None) => {
                assert_eq!(error.code, ffi::SQLITE_CONSTRAINT_FOREIGNKEY, "{script}: {error}");
                for way in ["PRAGMA foreign_keys = OFF", "first, or run DELETE FROM"] {
                    assert!(error.message.contains(way), "{script}: {error}");
                }
                exec(&mut session, "ROLLBACK").await.ok();
                assert_eq!(ask(&mut session, ask_for).await.unwrap(), before, "{script}");
            }
            (other, _) => panic!("{script}: {other:?}"),
        }
        // Nothing stays behind on the connection.
        exec(&mut session, "BEGIN; CREATE TABLE later(a)").await.unwrap();
        let left = "SELECT count(*) FROM sqlite_temp_schema";
        assert_eq!(ask(&mut session, left).await.unwrap(), "0", "{script}");
        exec(&mut session, "COMMIT").await.unwrap();
    }
    trio.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_rebuild_keeps_the_child_rows_or_fails_whole() {
    let unknown = rebuild("tmp");
    let cases = [
        (format!("BEGIN; {} COMMIT", rebuild("users__temp")), Some(WHOLE)),
        (rebuild("__new_users"), Some(WHOLE)),
        (format!("PRAGMA foreign_keys = OFF; BEGIN; {unknown} COMMIT"), Some(WHOLE)),
        (format!("BEGIN; PRAGMA foreign_keys = OFF; {unknown} COMMIT"), Some(WHOLE)),
        (format!("BEGIN; {unknown} COMMIT"), None),
        (format!("BEGIN CONCURRENT; {unknown} COMMIT"), None),
        (format!("SAVEPOINT a; {unknown} RELEASE a"), None),
        (unknown.clone(), None),
        (rebuild("users__temp"), None),
    ];
    check(TABLES, STATE, &cases).await;
}

#[tokio::test(start_paused = true)]
async fn only_a_caller_that_has_chosen_foreign_keys_loses_child_rows() {
    let drop = |before: &str, expected| (format!("{before}; DROP TABLE users"), expected);
    let cases = [
        drop("", None),
        drop("PRAGMA foreign_keys = ON", Some("1|0")),
        drop("PRAGMA foreign_keys = OFF", Some(WHOLE)),
        drop("PRAGMA foreign_keys = OFF; PRAGMA foreign_keys = ON", None),
        drop("BEGIN; PRAGMA foreign_keys = ON; COMMIT", None),
        drop("DELETE FROM users", Some("1|0")),
        drop("DELETE FROM orders WHERE user; UPDATE notes SET user = NULL", Some("1|0")),
    ];
    check(TABLES, STATE, &cases).await;
}

/// LXD saves the child rows, relies on the actions, and inserts the rows again.
#[tokio::test(start_paused = true)]
async fn rows_that_come_back_are_not_lost() {
    let case = |after: &str, expected| {
        (format!("BEGIN; {SAVE} {} {after} COMMIT", rebuild("tmp")), expected)
    };
    let links = "UPDATE notes SET user = 1 WHERE id = 1;";
    let cases = [
        case(REFILL, Some(WHOLE)),
        case(&format!("{REFILL} DELETE FROM orders WHERE item = 'tea';"), Some("2|1")),
        case(
            &format!("DELETE FROM orders; INSERT INTO notes VALUES (3, 2); {REFILL}"),
            Some("3|2"),
        ),
        case(&format!("ALTER TABLE orders RENAME item TO name; {REFILL}"), Some(WHOLE)),
        case(
            &format!(
                "ALTER TABLE orders RENAME TO o; {} ALTER TABLE o RENAME TO orders;",
                REFILL.replace("orders", "o")
            ),
            Some(WHOLE),
        ),
        case(
            &format!(
                "ALTER TABLE orders DROP item; ALTER TABLE orders ADD note; INSERT INTO orders(user) SELECT user FROM saved; {links}"
            ),
            Some(WHOLE),
        ),
        case("INSERT INTO orders SELECT * FROM saved;", None),
        case(&format!("INSERT INTO orders SELECT DISTINCT * FROM saved; {links}"), None),
        case(&format!("INSERT INTO orders SELECT user, upper(item) FROM saved; {links}"), None),
        case(&format!("SAVEPOINT a; {REFILL} ROLLBACK TO a;"), None),
        ("BEGIN; SAVEPOINT a; DROP TABLE users; ROLLBACK TO a; COMMIT".to_owned(), Some(WHOLE)),
    ];
    check(TABLES, STATE, &cases).await;
}

#[tokio::test(start_paused = true)]
async fn a_child_that_was_read_without_its_rows_is_not_excused() {
    let tables = "CREATE TABLE p(id INTEGER PRIMARY KEY);
        CREATE TABLE c(id INTEGER PRIMARY KEY, p REFERENCES p ON DELETE SET NULL);
        CREATE VIEW v AS SELECT * FROM c; INSERT INTO p VALUES (1); INSERT INTO c VALUES (1, 1);";
    let parent =
        "DROP TABLE p; CREATE TABLE p(id INTEGER PRIMARY KEY); INSERT INTO p VALUES (1), (2);";
    let child = |columns: &str, select: &str, expected| {
        let script = format!(
            "BEGIN; {parent} CREATE TABLE n({columns}); INSERT INTO n {select}; DROP VIEW v;
             DROP TABLE c; ALTER TABLE n RENAME TO c; COMMIT"
        );
        (script, expected)
    };
    let cases = [
        child("id, p", "SELECT * FROM c", None),
        child("id, p", "SELECT * FROM v", None),
        child("id, owner", "SELECT * FROM c", None),
        child("id", "SELECT id FROM c", Some("1")),
        child("id, p", "VALUES (7, 2)", Some("7|2")),
    ];
    check(tables, "SELECT * FROM c", &cases).await;
}

#[tokio::test(start_paused = true)]
async fn a_table_that_refers_to_itself_keeps_its_links() {
    let tables = "CREATE TABLE t(id INTEGER PRIMARY KEY, up REFERENCES t ON DELETE CASCADE);
        CREATE TABLE leaf(t REFERENCES t ON DELETE CASCADE); INSERT INTO t VALUES (1, NULL), (2, 1);";
    let case = |parent: &str, expected| {
        let script = format!(
            "BEGIN; CREATE TABLE n(id INTEGER PRIMARY KEY, up REFERENCES {parent} ON DELETE CASCADE);
             INSERT INTO n SELECT * FROM t; DROP TABLE t; ALTER TABLE n RENAME TO t; COMMIT"
        );
        (script, expected)
    };
    check(tables, "SELECT count(up) FROM t", &[case("t", None), case("n", Some("1"))]).await;
}

#[tokio::test(start_paused = true)]
async fn the_rows_at_the_end_of_a_chain_count_too() {
    let tables = "CREATE TABLE a(id INTEGER PRIMARY KEY);
        CREATE TABLE b(id INTEGER PRIMARY KEY, a REFERENCES a ON DELETE CASCADE) WITHOUT ROWID;
        CREATE TABLE c(b REFERENCES b ON DELETE CASCADE);
        INSERT INTO a VALUES (1); INSERT INTO b VALUES (1, 1); INSERT INTO c VALUES (1);";
    let case = |then: &str, expected| {
        (format!("BEGIN; DROP TABLE a; DROP TABLE b; {then} COMMIT"), expected)
    };
    let cases = [case("", None), case("DROP TABLE c; CREATE TABLE c(b);", Some("0"))];
    check(tables, "SELECT count(*) FROM c", &cases).await;
}

#[tokio::test(start_paused = true)]
async fn batches_and_requests_with_an_id_have_the_same_rules() {
    let (trio, mut session) = session().await;
    exec(&mut session, TABLES).await.unwrap();
    session.set_request(RequestId([1; 16]), Duration::ZERO);
    let refused = exec(&mut session, "DROP TABLE users").await.unwrap_err();
    assert!(refused.to_string().contains("DROP TABLE users would"), "{refused}");

    for (id, copy, passes) in
        [(None, "tmp", false), (Some(2), "tmp", false), (None, "users__temp", true)]
    {
        let script = rebuild(copy);
        let statement = |piece: quire_base::sql::Piece<'_>| BatchStatement {
            sql: piece.text.to_owned(),
            params: Vec::new(),
            changes: None,
            may_return: false,
        };
        let batch = quire_base::sql::pieces(&script).map(statement).collect();
        if let Some(id) = id {
            session.set_request(RequestId([id; 16]), Duration::ZERO);
        }
        let answer = session.batch(batch, &Cancel::default(), AllRows::default()).await;
        assert_eq!(answer.is_ok(), passes, "{copy}");
        assert_eq!(ask(&mut session, STATE).await.unwrap(), WHOLE);
    }
    trio.stop_all().await;
}
