//! SQL functions that SQLite has only with build flags: mathematics, percentiles, `regexp` and
//! `generate_series`. A program that embeds a node cannot set these flags, so the functions are
//! written in Rust here. The answers equal SQLite's, except that `regexp` has the syntax of the
//! crate `regex`.
//!
//! `django` and `dates` have the functions that Django expects. `vector` and `top_k` are libSQL's.
//!
//! No function has a side effect, so views may use them. Indexes and generated columns may use the
//! scalar ones that are not random.

mod dates;
mod django;
mod percentile;
mod scalar;
mod series;
mod top_k;
mod vector;

use std::cell::RefCell;

use regex::bytes::{Regex, RegexBuilder};
use rusqlite::functions::Context;
use rusqlite::types::Value;
use rusqlite::{Connection, Error, Result};

use super::vtab;
use scalar::{FLAGS, Number, number, real, register_all, text};

/// Size limit of a compiled pattern of `regexp`. The same limit applies to the cache that the crate
/// `regex` builds while it matches the pattern.
const PATTERN_BYTES_MAX: usize = 1 << 20;

/// Length limit of a pattern's text. The parser of the crate `regex` has no memory limit, and needs
/// up to 3 KB for each byte of the text.
const PATTERN_TEXT_BYTES_MAX: usize = 4 << 10;

/// Number of compiled patterns that a thread keeps.
const PATTERNS_MAX: usize = 8;

thread_local! {
    /// Cache of the patterns that this thread compiled last. There is one cache for each thread,
    /// not for each statement, so that the total memory is bounded.
    static COMPILED: RefCell<Vec<Regex>> = const { RefCell::new(Vec::new()) };
}

/// Functions of one number, by name. SQLite turns a result of NaN into NULL.
type OfOne = [(&'static str, fn(f64) -> f64)];
type OfTwo = [(&'static str, fn(f64, f64) -> f64)];

const OF_ONE: &OfOne = &[
    ("acos", f64::acos),
    ("acosh", f64::acosh),
    ("asin", f64::asin),
    ("asinh", f64::asinh),
    ("atan", f64::atan),
    ("atanh", f64::atanh),
    ("cos", f64::cos),
    ("cosh", f64::cosh),
    ("degrees", f64::to_degrees),
    ("exp", f64::exp),
    ("ln", |x| positive(x).ln()),
    ("log", |x| positive(x).log10()),
    ("log10", |x| positive(x).log10()),
    ("log2", |x| positive(x).log2()),
    ("radians", f64::to_radians),
    ("sin", f64::sin),
    ("sinh", f64::sinh),
    ("sqrt", f64::sqrt),
    ("tan", f64::tan),
    ("tanh", f64::tanh),
];

const OF_TWO: &OfTwo = &[
    ("atan2", f64::atan2),
    ("log", |base, x| positive(x).ln() / positive(positive(base).ln())),
    ("mod", |x, y| x % y),
    ("pow", f64::powf),
    ("power", f64::powf),
];

/// Functions that leave an integer unchanged.
const ROUNDING: &OfOne =
    &[("ceil", f64::ceil), ("ceiling", f64::ceil), ("floor", f64::floor), ("trunc", f64::trunc)];

pub(crate) fn register(connection: &Connection) -> Result<()> {
    for (name, function) in OF_ONE {
        connection.create_scalar_function(*name, 1, FLAGS, move |context| {
            Ok(real(context, 0).map(function))
        })?;
    }
    for (name, function) in OF_TWO {
        connection.create_scalar_function(*name, 2, FLAGS, move |context| {
            Ok(real(context, 0).zip(real(context, 1)).map(|(x, y)| function(x, y)))
        })?;
    }
    for (name, function) in ROUNDING {
        connection.create_scalar_function(*name, 1, FLAGS, move |context| {
            Ok(number(context.get_raw(0)).map(|number| match number {
                Number::Integer(integer) => Value::Integer(integer),
                Number::Real(real) => Value::Real(function(real)),
            }))
        })?;
    }
    connection.create_scalar_function("pi", 0, FLAGS, |_| Ok(std::f64::consts::PI))?;
    connection.create_scalar_function("regexp", 2, FLAGS, |context| regexp(context))?;
    register_all(connection, dates::FUNCTIONS)?;
    django::register(connection)?;
    register_all(connection, vector::FUNCTIONS)?;
    vtab::register(connection, &top_k::MODULE)?;
    percentile::register(connection)?;
    vtab::register(connection, &series::MODULE)
}

/// Returns `x` if it is positive, else NaN. The logarithm of 0 then becomes NULL, not -infinity.
fn positive(x: f64) -> f64 {
    if x > 0.0 { x } else { f64::NAN }
}

/// Implements `regexp(pattern, text)`, which SQLite calls for `text REGEXP pattern`. For any
/// pattern, the running time is linear in the length of the text.
fn regexp(context: &Context<'_>) -> Result<Option<bool>> {
    let (pattern, text) = (text(context.get_raw(0)), text(context.get_raw(1)));
    let (Some(pattern), Some(text)) = (pattern, text) else { return Ok(None) };
    COMPILED.with_borrow_mut(|compiled| {
        if let Some(known) = compiled.iter().find(|known| known.as_str().as_bytes() == &*pattern) {
            return Ok(Some(known.is_match(&text)));
        }
        let new = compile(&pattern).map_err(|why| Error::UserFunctionError(why.into()))?;
        let is_match = new.is_match(&text);
        compiled.truncate(PATTERNS_MAX - 1);
        compiled.insert(0, new);
        Ok(Some(is_match))
    })
}

fn compile(pattern: &[u8]) -> std::result::Result<Regex, String> {
    if pattern.len() > PATTERN_TEXT_BYTES_MAX {
        return Err(format!("regexp: the pattern is longer than {PATTERN_TEXT_BYTES_MAX} bytes"));
    }
    let pattern = str::from_utf8(pattern).map_err(|_| "regexp: the pattern is not UTF-8")?;
    let mut builder = RegexBuilder::new(pattern);
    builder.size_limit(PATTERN_BYTES_MAX).dfa_size_limit(PATTERN_BYTES_MAX);
    builder.build().map_err(|error| {
        // The lines before the last one only show the location of the error.
        let error = error.to_string();
        let what = error.lines().last().unwrap_or_default();
        format!("regexp: {}", what.trim_start_matches("error: "))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Evaluates the SQL expressions in `values`, which are separated by "; ". Returns the results
    /// as SQL literals.
    pub(super) fn ask(values: &str) -> Result<String> {
        let connection = Connection::open_in_memory()?;
        register(&connection)?;
        let sql = format!("SELECT concat_ws(' ', {})", quoted(values));
        connection.query_row(&sql, [], |row| row.get(0))
    }

    fn quoted(values: &str) -> String {
        let each = values.split("; ").map(|value| format!("quote({value})"));
        each.collect::<Vec<_>>().join(", ")
    }

    /// The expected values are the answers of SQLite's own functions.
    #[test]
    fn the_mathematical_functions_answer_as_sqlites_own() {
        for (values, answers) in [
            ("ceil(5); ceil(1.2); ceiling('2.5'); ceil(' 5 '); floor(-1.5)", "5 2.0 3.0 5 -2.0"),
            ("ceil('5x'); ceil(x'35'); ceil(NULL); ceil('inf')", "NULL NULL NULL NULL"),
            (
                "trunc(-1.5); trunc('1e3'); trunc(9223372036854775807)",
                "-1.0 1000.0 9223372036854775807",
            ),
            ("log(100); log10(1000); log2(8); log(2, 8); log(2, '8')", "2.0 3.0 3.0 3.0 3.0"),
            ("log(1, 8); log(0.5, 8); ln(0); ln(-1); log(2, 0)", "NULL NULL NULL NULL NULL"),
            ("pow(2, 10); power(2, 0.5) = sqrt(2); pow(-1, 0.5); exp(0)", "1024.0 1 NULL 1.0"),
            ("mod(5.5, 2); mod(-5, 3); mod(5, 0)", "1.5 -2.0 NULL"),
            ("acos(2); asin(2); acosh(0.5); sqrt(-1)", "NULL NULL NULL NULL"),
            ("degrees(pi()); radians(180) = pi(); atan2(1, 1) = pi() / 4", "180.0 1 1"),
            ("sin(0); cos(0); tan(0); sinh(0); cosh(0); tanh(0)", "0.0 1.0 0.0 0.0 1.0 0.0"),
            ("asin(0); acos(1); atan(0); asinh(0); acosh(1); atanh(0)", "0.0 0.0 0.0 0.0 0.0 0.0"),
        ] {
            assert_eq!(ask(values).unwrap(), answers, "{values}");
        }
    }

    #[test]
    fn regular_expressions() {
        for (values, answers) in [
            ("'abc' REGEXP 'b'; 'abc' REGEXP '^b'; regexp('^a.c$', 'abc')", "1 0 1"),
            ("'ÄB' REGEXP '(?i)ä'; 123 REGEXP '2'; 1.5 REGEXP '^1\\.5$'", "1 1 1"),
            ("NULL REGEXP 'a'; 'a' REGEXP NULL; x'ff61' REGEXP 'a$'", "NULL NULL 1"),
        ] {
            assert_eq!(ask(values).unwrap(), answers, "{values}");
        }
        let error = ask("'a' REGEXP '('").unwrap_err().to_string();
        assert!(error.contains("regexp: unclosed group"), "{error}");
        // A backtracking engine would practically never finish these.
        let endless = "printf('%.50000c', 'a') REGEXP '^(a+)+$'; \
            printf('%.50000cb', 'a') REGEXP '^(a|a)*$'";
        assert_eq!(ask(endless).unwrap(), "1 0");
        assert!(ask("'a' REGEXP '((a{100}){100}){100}'").is_err(), "a pattern has a bound");
    }

    #[test]
    fn percentiles() {
        let of = |call: &str, values: &str| {
            ask(&format!("(SELECT {call} FROM (SELECT column1 AS y FROM (VALUES {values})))"))
        };
        for (call, answer) in [
            ("median(y)", "3.5"),
            ("percentile(y, 25)", "2.5"),
            ("percentile(y, 100)", "10.0"),
            ("percentile_cont(y, 0.5)", "3.5"),
            ("percentile_disc(y, 0.5)", "3.0"),
            ("percentile_disc(y, '1')", "10.0"),
            ("median(y) FILTER (WHERE y > 99)", "NULL"),
        ] {
            assert_eq!(of(call, "(4), (1), (NULL), (10), (3)").unwrap(), answer, "{call}");
        }
        for (call, values, error) in [
            ("percentile(y, 101)", "(1)", "percentile() is not between 0.0 and 100.0"),
            ("percentile_cont(y, 'x')", "(1)", "percentile_cont() is not between 0.0 and 1.0"),
            ("percentile(y, y)", "(1), (2)", "is not the same for all input rows"),
            ("median(y)", "('1')", "input to median() is not numeric"),
            ("median(y)", "(9e999)", "Inf input to median()"),
        ] {
            let said = of(call, values).unwrap_err().to_string();
            assert!(said.contains(error), "{said}");
        }
        let window = "(SELECT group_concat(m, ' ') FROM (SELECT median(value) OVER \
            (ORDER BY value ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING) AS m \
            FROM generate_series(1, 5)))";
        assert_eq!(ask(window).unwrap(), "'1.5 2.0 3.0 4.0 4.5'");
    }

    /// Some series here reach the limits of `i64`. An overflow would panic inside a callback from
    /// SQLite, which aborts the process.
    #[test]
    fn series() {
        let of = |sql: &str| ask(&format!("(SELECT group_concat(value) FROM {sql})"));
        for (sql, answer) in [
            ("generate_series(1, 10, 3)", "'1,4,7,10'"),
            ("generate_series(10, 1, -4)", "'10,6,2'"),
            ("generate_series(1, 3, 0)", "'1,2,3'"),
            ("generate_series(3, 1)", "NULL"),
            ("generate_series(1, NULL)", "NULL"),
            ("generate_series('2', 3.9)", "'2,3'"),
            ("(SELECT value FROM generate_series(5) LIMIT 2)", "'5,6'"),
            ("generate_series WHERE start = 1 AND stop = 9 AND step = 4", "'1,5,9'"),
            (
                "(SELECT b.value FROM generate_series(1, 3) a, generate_series(a.value, 3) b)",
                "'1,2,3,2,3,3'",
            ),
            (
                "generate_series(9223372036854775806, 9223372036854775807)",
                "'9223372036854775806,9223372036854775807'",
            ),
            (
                "generate_series(9223372036854775807, -9223372036854775808, -9223372036854775808)",
                "'9223372036854775807,-1'",
            ),
        ] {
            assert_eq!(of(sql).unwrap(), answer, "{sql}");
        }
        let error = of("generate_series").unwrap_err().to_string();
        assert!(error.contains("first argument to"), "{error}");
        let columns = "(SELECT value || start || stop || step FROM generate_series(7, 8, 2))";
        assert_eq!(ask(columns).unwrap(), "'7782'");
    }
}
