//! The text of a statement without its values, for statistics.
//!
//! *Invariant*: of SQL that SQLite accepts, the result has no literal, no comment, and nothing in
//! double quotes that can be a string. In other text, any word may be a value that lacks its
//! quotes.

use super::lexer::{is_any, offset, tokens};
use super::{Verb, pieces};

/// Returns the statements of `sql` in one line, with `?` for each value. A list of values becomes
/// one `?`, and a repeated statement appears once, so their lengths make no difference.
pub fn redact(sql: &str) -> String {
    // SQLite does not read what follows a NUL.
    let sql = sql.split('\0').next().unwrap_or_default();
    let mut statements: Vec<String> =
        pieces(before_tcl_suffix(sql)).map(|piece| redact_one(piece.text)).collect();
    statements.dedup();
    statements.join("; ").replace(char::is_control, " ")
}

/// Cuts the text at a parameter such as `$a(key)`. SQLite takes a quote in those brackets as a part
/// of the name, so our lexer could mistake each later string for SQL.
fn before_tcl_suffix(sql: &str) -> &str {
    let is_in_name = |c: char| c.is_ascii_alphanumeric() || c == '_' || !c.is_ascii();
    let brackets = tokens(sql).filter(|token| *token == "(");
    let mut starts = brackets.map(|bracket| &sql[..offset(sql, bracket)]);
    starts
        .find(|start| start.trim_end_matches(is_in_name).ends_with(['$', ':', '@', '#']))
        .unwrap_or(sql)
}

fn redact_one(statement: &str) -> String {
    let verb = Verb::of(statement);
    if verb == Verb::Select || verb.counts_changes() {
        without_values(statement)
    } else {
        kind_of(statement)
    }
}

/// Returns the first keywords of a statement. In a definition or a PRAGMA, a bare word can be a
/// string, as in `DEFAULT secret`.
fn kind_of(statement: &str) -> String {
    let words: Vec<&str> = tokens(statement).take(2).collect();
    let count = match words[..] {
        [first, second] if second.starts_with(char::is_alphabetic) => {
            let has_kind =
                is_any(first, &["BEGIN", "CREATE", "ALTER", "DROP", "PRAGMA", "ROLLBACK"]);
            1 + usize::from(has_kind)
        }
        _ => words.len().min(1),
    };
    words[..count].join(" ").to_ascii_uppercase()
}

fn without_values(statement: &str) -> String {
    let all: Vec<&str> = tokens(statement).take_while(|token| *token != ";").collect();
    let mut text = String::new();
    let mut end = 0;
    let mut in_value = false;
    for (at, token) in all.iter().enumerate() {
        let start = offset(statement, token);
        let is_joined = start == end;
        end = start + token.len();
        // The lexer splits `1.e5`, `1e-5`, `x'00'` and `?2` into several tokens.
        if in_value && is_joined && continues_value(all[at - 1], token) {
            continue;
        }

        if !is_joined {
            text.push(' ');
        }
        in_value = begins_value(&all[..at], token, all.get(at + 1).copied().unwrap_or_default());
        text.push_str(if in_value { "?" } else { token });
        if in_value || *token == ")" {
            shorten_list(&mut text);
        }
    }
    text
}

fn begins_value(before: &[&str], token: &str, next: &str) -> bool {
    let previous = before.last().copied().unwrap_or_default();
    let is_before_digit = next.starts_with(|c: char| c.is_ascii_digit());
    match token.as_bytes() {
        [b'0'..=b'9' | b'\'' | b'?' | b'$' | b':' | b'@' | b'#', ..] => true,
        [b'"', ..] => next != "." && !demands_name(before),
        [b'x' | b'X'] => next.starts_with('\''),
        [b'.'] => is_before_digit,
        [b'-' | b'+'] => is_before_digit && matches!(previous, "(" | "," | "=" | "<" | ">"),
        _ if is_any(token, &["NULL"]) => !is_any(previous, &["IS", "NOT"]),
        _ => is_any(token, &["TRUE", "FALSE"]),
    }
}

fn continues_value(previous: &str, token: &str) -> bool {
    let is_word = token.starts_with(|c: char| c.is_alphanumeric() || c == '_');
    match previous.as_bytes() {
        [b'x' | b'X'] => token.starts_with('\''),
        [b'.' | b'-' | b'+' | b'?' | b':' | b'@' | b'#'] => is_word,
        [b'0'..=b'9', .., b'e' | b'E'] => matches!(token, "-" | "+"),
        [b'0'..=b'9', ..] => token == ".",
        _ => false,
    }
}

/// True if only a name can follow these tokens. Elsewhere SQLite reads `"x"` as a string, unless it
/// finds such a column.
fn demands_name(before: &[&str]) -> bool {
    match before {
        [.., word, from] if is_any(word, &["DISTINCT"]) && is_any(from, &["FROM"]) => false,
        [.., word] => is_any(word, &[".", "FROM", "JOIN", "INTO", "UPDATE", "SET", "AS"]),
        [] => false,
    }
}

/// Collapses a list: removes the last `?` or `(?)` if it follows another one.
fn shorten_list(text: &mut String) {
    for item in ["?", "(?)"] {
        if let Some(before) = text.strip_suffix(item)
            && let Some(list) = before.trim_end().strip_suffix(',').map(str::trim_end)
            && let Some(start) = list.strip_suffix(item)
            // In `a = ?, ? = ?`, the first value is no item of a list.
            && (item != "?" || start.trim_end().ends_with(['(', ',']))
        {
            text.truncate(list.len());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::redact;

    #[test]
    fn values_and_comments_are_left_out() {
        for (sql, shown) in [
            ("SELECT a /* s */ FROM t\n WHERE b='it''s' -- s", "SELECT a FROM t WHERE b=?"),
            ("SELECT f(1.5e-7, .5, 1.e5, -3, 0x1F, x'0a', TRUE, NULL)", "SELECT f(?)"),
            ("SELECT a - 1 FROM t WHERE b IS NOT NULL", "SELECT a - ? FROM t WHERE b IS NOT NULL"),
            ("DELETE FROM t WHERE a IN (?1, :b, @c, $d, ?);", "DELETE FROM t WHERE a IN (?)"),
            ("INSERT INTO t VALUES (1,'s'), (2,'s')", "INSERT INTO t VALUES (?)"),
            (
                r#"SELECT "t"."a" FROM "t" WHERE b = "s""s""#,
                r#"SELECT "t"."a" FROM "t" WHERE b = ?"#,
            ),
            (r#"SELECT a IS DISTINCT FROM "s""#, "SELECT a IS DISTINCT FROM ?"),
            ("create table t(a DEFAULT s); PRAGMA key = s", "CREATE TABLE; PRAGMA KEY"),
            ("SAVEPOINT s; VALUES(1); VALUES(2); ATTACH s AS b", "SAVEPOINT; VALUES(?); ATTACH"),
            ("SELECT [a\u{1b}]\0 s", "SELECT [a ]"),
            ("SELECT #a('), 's'", "SELECT ?"),
            ("SELECT f($a(/*), '*/ s')", "SELECT f(?"),
            (r#"UPDATE t SET "a"=1,"b"=2"#, r#"UPDATE t SET "a"=?,?=?"#),
            ("SELECT 'cut s", "SELECT ?"),
        ] {
            assert_eq!(redact(sql), shown);
        }
    }
}
