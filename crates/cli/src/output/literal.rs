//! Writes names and values as SQL.
//!
//! *Invariant*: SQLite reads each value back with the same type and the same bits.

use std::collections::BTreeSet;

use quire_base::sql::{self, lexer};
use quire_client::Value;
use quire_client::wire::ValueRef;

use super::float::with_margin;

pub(crate) const KEYWORDS: &str = "ABORT ACTION ADD AFTER ALL ALTER ALWAYS ANALYZE AND AS ASC \
    ATTACH AUTOINCREMENT BEFORE BEGIN BETWEEN BY CASCADE CASE CAST CHECK COLLATE COLUMN COMMIT \
    CONFLICT CONSTRAINT CREATE CROSS CURRENT CURRENT_DATE CURRENT_TIME CURRENT_TIMESTAMP DATABASE \
    DEFAULT DEFERRABLE DEFERRED DELETE DESC DETACH DISTINCT DO DROP EACH ELSE END ESCAPE EXCEPT \
    EXCLUDE EXCLUSIVE EXISTS EXPLAIN FAIL FILTER FIRST FOLLOWING FOR FOREIGN FROM FULL GENERATED \
    GLOB GROUP GROUPS HAVING IF IGNORE IMMEDIATE IN INDEX INDEXED INITIALLY INNER INSERT INSTEAD \
    INTERSECT INTO IS ISNULL JOIN KEY LAST LEFT LIKE LIMIT MATCH MATERIALIZED NATURAL NO NOT \
    NOTHING NOTNULL NULL NULLS OF OFFSET ON OR ORDER OTHERS OUTER OVER PARTITION PLAN PRAGMA \
    PRECEDING PRIMARY QUERY RAISE RANGE RECURSIVE REFERENCES REGEXP REINDEX RELEASE RENAME \
    REPLACE RESTRICT RETURNING RIGHT ROLLBACK ROW ROWS SAVEPOINT SELECT SET TABLE TEMP TEMPORARY \
    THEN TIES TO TRANSACTION TRIGGER UNBOUNDED UNION UNIQUE UPDATE USING VACUUM VALUES VIEW \
    VIRTUAL WHEN WHERE WINDOW WITH WITHOUT";

/// Deepest nesting of `replace()`. The parser of older versions of SQLite has a small stack.
const REPLACES_MAX: usize = 16;

/// Returns the name of a table or a column, in quotes if it needs them.
pub fn name(name: &str) -> String {
    let is_plain = name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        && !KEYWORDS.split(' ').any(|word| word.eq_ignore_ascii_case(name));
    if is_plain { name.to_owned() } else { lexer::quoted(name) }
}

/// Returns a text of `sqlite_schema` with a semicolon. The text may end within a comment.
pub fn statement(stored: &str) -> String {
    // SQLite ignores any text after the first statement, so the dump must not have it either.
    match sql::pieces(stored).next() {
        Some(first) if first.complete => first.text.to_owned(),
        _ => {
            let mut ended = [";", "\n;", "*/;"].iter().map(|end| format!("{stored}{end}"));
            ended.find(|text| sql::is_complete(text)).unwrap_or_else(|| format!("{stored};"))
        }
    }
}

/// Returns the INSERT for one row, with its line end. `target` is SQL, such as `t` or `t(a,b)`.
pub fn insert(target: &str, row: &[Value], keeps_newlines: bool) -> String {
    let mut sql = String::with_capacity(target.len() + 32 * (1 + row.len()));
    sql.extend(["INSERT INTO ", target, " VALUES("]);
    for (at, value) in row.iter().enumerate() {
        sql.extend((at > 0).then_some(','));
        push_value(&mut sql, value, keeps_newlines);
    }
    sql + ");\n"
}

pub fn value(value: &Value, keeps_newlines: bool) -> String {
    let mut sql = String::new();
    push_value(&mut sql, value, keeps_newlines);
    sql
}

fn push_value(sql: &mut String, value: &Value, keeps_newlines: bool) {
    match value.as_ref().stored() {
        ValueRef::Integer(integer) => sql.push_str(itoa::Buffer::new().format(integer)),
        ValueRef::Float(value) => sql.push_str(&float(value)),
        ValueRef::Text(bytes) => match str::from_utf8(bytes) {
            Ok(plain) if !plain.contains(|c: char| c.is_control() || c == '\'') => {
                sql.extend(["'", plain, "'"])
            }
            _ => sql.push_str(&text(bytes, keeps_newlines)),
        },
        ValueRef::Blob(blob) => sql.extend(["X'", &hex::encode(blob), "'"]),
        _ => sql.push_str("NULL"),
    }
}

/// Returns an expression for a text. Of the control characters, only tabs stay in it, and LF if
/// `keeps_newlines` is set.
pub fn text(bytes: &[u8], keeps_newlines: bool) -> String {
    let cast = || format!("CAST(X'{}' AS TEXT)", hex::encode(bytes));
    let Ok(text) = str::from_utf8(bytes) else { return cast() };
    let is_kept = |c: char| !c.is_control() || c == '\t' || c == '\n' && keeps_newlines;
    let controls: BTreeSet<char> = text.chars().filter(|c| !is_kept(*c)).collect();
    if controls.len() >= REPLACES_MAX {
        return cast();
    }
    let escape = |c: char| match c {
        '\n' | '\r' => c.escape_default().to_string(),
        _ => format!("\\x{:02x}", u32::from(c)),
    };
    // The backslash is escaped first and restored last, so each backslash begins an escape.
    let backslash = (!controls.is_empty() && text.contains('\\')).then_some('\\');
    let escaped = backslash.iter().chain(&controls);
    let quoted = format!("'{}'", text.replace('\'', "''"));
    let inner = escaped.clone().fold(quoted, |sql, &c| sql.replace(c, &escape(c)));
    escaped.rfold(inner, |sql, &c| format!("replace({sql},'{}',char({}))", escape(c), u32::from(c)))
}

/// Many versions of SQLite read a decimal number with a small error, which grows with the exponent.
/// So an extreme number is written as a moderate one, scaled by a power of two. That is exact.
fn float(value: f64) -> String {
    const SCALE: u64 = 1 << 62;
    match value.abs() {
        size if size.is_nan() => "NULL".to_owned(),
        f64::INFINITY => format!("{}.0e+999", 9_f64.copysign(value)),
        0.0 => format!("{value:?}"),
        ..1e-60 => format!("{}/{SCALE}", float(value * SCALE as f64)),
        1e60.. => format!("{}*{SCALE}", float(value / SCALE as f64)),
        _ => with_margin(value),
    }
}
