//! Tests of the splitter, and of what it finds in a text.

use super::*;

fn cut(text: &str) -> Vec<(&str, usize, bool)> {
    pieces(text).map(|piece| (piece.text, piece.line, piece.complete)).collect()
}

#[test]
fn some_statements_leave_state_in_their_connection() {
    for (statement, leaves) in [
        ("pragma main.FOREIGN_KEYS(0)", true),
        ("PRAGMA foreign_keys", false),
        ("EXPLAIN QUERY PLAN PRAGMA foreign_keys = OFF", true),
        ("EXPLAIN SELECT * FROM t WHERE foreign_keys = 1", false),
        ("PRAGMA journal_mode = WAL", false),
        ("CREATE TEMPORARY TRIGGER t", true),
        ("CREATE TABLE IF NOT EXISTS temp.t(a)", true),
        ("CREATE TABLE t(temp DEFAULT 1.5)", false),
        ("CREATE TABLE \"temp\".t(a)", true),
        ("CREATE TABLE t AS SELECT temp.a FROM temp", false),
        ("ATTACH ':memory:' AS m", true),
        ("PRAGMA /* a = b */ \"foreign_keys\" = 'off'", true),
        ("PRAGMA table_info -- foreign_keys\n(t)", false),
        ("CREATE /* 1.5 (new) */ VIRTUAL TABLE IF NOT EXISTS [temp] . t USING fts5(a)", true),
        ("CREATE TABLE \"my temp.t\"(a)", false),
        ("CREATE TABLE temp(a)", false),
    ] {
        assert_eq!(leaves_state(statement), leaves, "{statement}");
    }
}

#[test]
fn a_call_is_not_confused_with_a_column_or_a_string() {
    assert!(calls("SELECT CHANGES /* */ ( )", "changes") && calls("SELECT [f]()", "f"));
    assert!(!calls("INSERT INTO changes(a) SELECT changes, 'changes()'", "changes"));
}

#[test]
fn statements_end_at_their_semicolon() {
    assert_eq!(cut("SELECT 1; SELECT 2"), [("SELECT 1;", 1, true), ("SELECT 2", 1, false)]);
    assert_eq!(cut("  ;; -- nothing; here\n/* nor; here */"), []);
    assert_eq!(
        cut("-- a comment;\n\nSELECT ';' , \";\", `;`, [;], 'it''s;' -- ;\n, 2 /* ; */;\n\n x"),
        [("SELECT ';' , \";\", `;`, [;], 'it''s;' -- ;\n, 2 /* ; */;", 3, true), ("x", 6, false)]
    );
    assert_eq!(cut("SELECT 'ä;ö' || 'ß';ü"), [("SELECT 'ä;ö' || 'ß';", 1, true), ("ü", 1, false)]);
    assert_eq!(cut("SELECT 1 - -1, 4 / 2; x;").len(), 2);
}

#[test]
fn blanks_and_comments() {
    for blank in ["", " ;\n", "-- x", "/* x */ ; -- y\n", "/* open", ";;", "\u{feff}", " \x0B"] {
        assert!(is_blank(blank), "{blank:?}");
    }
    assert_eq!(skip_blank(" -- a\n /* b */ SELECT 1"), "SELECT 1");
    assert!(!is_blank("- 1"));
}

#[test]
fn a_comment_that_hides_statements_is_named() {
    for (script, start) in [
        ("SELECT 1;\r\nSELECT 2; /* first\nSELECT 3;", "the /* comment in line 2 is never closed"),
        ("/*/", "the /* comment in line 1 is never closed"),
        ("-- stock\rINSERT INTO t VALUES(1);\r", "the -- comment in line 1 goes on"),
        ("SELECT 1;\rDELETE FROM t -- one\rWHERE a = 1\n;", "the -- comment in line 2 goes on"),
    ] {
        let message = check_script(script).unwrap_err();
        assert!(message.starts_with(start), "{script:?}: {message}");
    }
    for script in [
        "",
        "-- a\r\nSELECT 1; -- b\r\r\n",
        "SELECT 1;\rSELECT 2; -- a\r-- b\r/* c\rd */\r",
        "SELECT '/*', \"--\rx\", 'ä'; -- /*\n/* --\rx */",
    ] {
        assert_eq!(check_script(script), Ok(()), "{script:?}");
    }
}

#[test]
fn single_or_perhaps_not() {
    assert_eq!(single_statement_len("SELECT 1; -- done"), Some(9));
    assert_eq!(single_statement_len("SELECT ';'; SELECT 2"), None);
    assert_eq!(single_statement_len("SELECT 1 ;; -- done"), Some(10));
    assert_eq!(single_statement_len("SELECT 1 -- done"), Some(16));
    assert_eq!(single_statement_len("SELECT 'a';"), Some(11));
    // A semicolon inside quotes or inside a comment is no place to cut a text.
    for sql in ["SELECT 'Stop; -- now'", "SELECT \"a; -- b\"", "SELECT 1 -- a;\n", "SELECT [;"] {
        assert_eq!(single_statement_len(sql), None, "{sql}");
    }
}

#[test]
fn verbs() {
    for counts in ["insert into t values(1)", " /* */REPLACE INTO t", "With c AS (SELECT 1)"] {
        assert!(Verb::of(counts).counts_changes(), "{counts}");
    }
    for other in ["CREATE TABLE t(a)", "", "selection", "\"select\""] {
        assert!(!Verb::of(other).counts_changes(), "{other}");
        assert_ne!(Verb::of(other), Verb::Select);
    }
    assert_eq!((Verb::of("END;"), Verb::of("detach x")), (Verb::Commit, Verb::Attach));
}

#[test]
fn a_trigger_ends_at_its_end() {
    let trigger = "CREATE TEMP TRIGGER t AFTER INSERT ON a BEGIN\n UPDATE b SET x = 1;\n \
                   SELECT CASE WHEN 1 THEN 2 END;\nEND;";
    assert_eq!(cut(&format!("{trigger} SELECT 1;")), [(trigger, 1, true), ("SELECT 1;", 4, true)]);
    let explained = format!("EXPLAIN QUERY PLAN {trigger}");
    assert_eq!(cut(&explained), [(explained.as_str(), 1, true)]);
    assert!(!is_complete("CREATE TRIGGER t AFTER INSERT ON a BEGIN DELETE FROM b;"));
    // Neither text has a CREATE TRIGGER, so each semicolon ends a statement.
    assert_eq!(cut("CREATE TABLE trigger_log(a); SELECT 1;").len(), 2);
    assert_eq!(cut("BEGIN; SELECT 1; END; SELECT 2;").len(), 4);
}

#[test]
fn complete_means_nothing_is_missing() {
    for text in ["", "  -- x", "SELECT 1;", "SELECT 1; -- done", "SELECT ';';", "/* ; */"] {
        assert!(is_complete(text), "{text}");
    }
    for text in ["SELECT 1", "SELECT ';", "SELECT 1; SELECT", "/* ;", "SELECT \"a;", "x[;"] {
        assert!(!is_complete(text), "{text}");
    }
}

#[test]
fn kinds_of_statements() {
    for text in [
        "select 1",
        "/* hm */ SELECT 'INSERT'",
        "VALUES (1)",
        "EXPLAIN DELETE FROM t",
        "WITH c AS (SELECT 1) SELECT \"delete\" FROM c",
        "WITH w(s) AS (VALUES ('a-b')) SELECT replace(s, '-', '+') FROM w",
        "WITH replace(replace) AS (SELECT :update, @delete, $insert, :into) SELECT * FROM replace",
    ] {
        assert!(is_read_only(text), "{text}");
        assert!(may_yield_rows(text), "{text}");
    }
    for text in ["INSERT INTO t VALUES(1)", "with c as (select 1) delete from t", "PRAGMA x", ""] {
        assert!(!is_read_only(text), "{text}");
    }
    assert!(may_yield_rows("INSERT INTO t VALUES(1) RETURNING a"));
    assert!(!may_yield_rows("INSERT INTO t VALUES('RETURNING')"));
    for write in
        ["REPLACE INTO t VALUES(1)", "INSERT INTO t VALUES(:returning)", "UPDATE t SET a=1"]
    {
        let text = format!("WITH c AS (SELECT 1) {write}");
        assert!(!is_read_only(&text) && !may_yield_rows(&text), "{text}");
    }
    assert!(may_yield_rows("PRAGMA table_info(t)"));
    assert_eq!(control("begin immediate"), Some(Control::Begin));
    assert_eq!(control("END"), Some(Control::Commit));
    assert_eq!(control("ROLLBACK"), Some(Control::Rollback));
    assert_eq!(control("ROLLBACK TRANSACTION TO SAVEPOINT a"), Some(Control::Release));
    assert_eq!(control("SELECT 'BEGIN'"), None);
    for release in ["RELEASE a", "release savepoint \"A\"; -- b", "SAVEPOINT [a]"] {
        assert_eq!(savepoint(release).as_deref(), Some("a"), "{release}");
    }
}

#[test]
fn parameters_are_counted_as_sqlite_counts_them() {
    for (text, count) in [
        ("INSERT INTO \"?\" VALUES ('?', [?]) -- ?", 0),
        ("INSERT INTO t VALUES (?, ?,?)", 3),
        ("SELECT ?2, ?1", 2),
        ("SELECT ?5, ?", 6),
        ("SELECT :a, @a, $a, :a, :b", 4),
        ("SELECT ?1, :a", 2),
        (&"?,".repeat(2 * PARAMETERS_MAX), PARAMETERS_MAX + 1),
    ] {
        assert_eq!(parameters(text), count, "{text}");
        let sqlite = rusqlite::Connection::open_in_memory().unwrap();
        if text.starts_with("SELECT") {
            assert_eq!(sqlite.prepare(text).unwrap().parameter_count(), count, "{text}");
        }
    }
}

#[test]
fn a_fingerprint_tells_statements_apart_and_not_their_values() {
    let one = fingerprint("SELECT a FROM t WHERE b = 'x' AND c = 12 -- hm");
    assert_eq!(one, fingerprint("select a\n from T where B='secret' and c = 7"));
    assert_ne!(one, fingerprint("SELECT a FROM t WHERE b = 'x' AND d = 12"));
    assert_ne!(one, fingerprint("SELECT a FROM t WHERE b = \"x\" AND c = 12"));
    assert_eq!(operation("/* x */ insert into t"), "insert");
}

proptest::proptest! {
    #[test]
    fn any_text_is_cut_in_order(
        text in "(['\"`\\[\\];*/\n -]|BEGIN|END|CREATE|TRIGGER|ä|x){0,40}",
    ) {
        let mut end = 0;
        for piece in pieces(&text) {
            proptest::prop_assert!(piece.start >= end);
            end = piece.start + piece.text.len();
            proptest::prop_assert_eq!(&text[piece.start..end], piece.text);
            let line = 1 + text[..piece.start].matches('\n').count();
            proptest::prop_assert_eq!(piece.line, line);
            let _ = (is_read_only(piece.text), may_yield_rows(piece.text), control(piece.text));
            let _ = (parameters(piece.text), fingerprint(piece.text));
        }
        let _ = (is_complete(&text), check_script(&text), leaves_state(&text));
    }
}
