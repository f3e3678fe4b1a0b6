//! A matcher's constraints as SQL. The keys of an aggregate have columns. Others are in JSON.
//!
//! *Invariant*: keys and values are parameters, and never a part of the text.

use serde_json::Value as Json;

use crate::db::{Dialect, Statement, Value};
use crate::projections::message::{AGGREGATE_ID, AGGREGATE_TYPE, AGGREGATE_VERSION};
use crate::projections::metadata::Constraint;

/// Returns the condition of one constraint, and adds its parameters to `query`.
pub(super) fn term(dialect: Dialect, constraint: &Constraint, query: &mut Statement) -> String {
    let Constraint { field, operator, value } = constraint;
    let (column, fits) = match field.as_str() {
        AGGREGATE_TYPE => ("source_type", value.is_string()),
        AGGREGATE_ID => ("source_id", value.is_string()),
        AGGREGATE_VERSION => ("source_no", value.is_number()),
        _ => return json_term(dialect, constraint, query),
    };
    if !fits {
        return "1 = 0".to_owned();
    }
    format!("{column} {} {}", operator.sql(), parameter(dialect, value, query))
}

fn parameter(dialect: Dialect, value: &Json, query: &mut Statement) -> String {
    let value: Value = match (value, dialect) {
        (Json::String(text), _) => text.into(),
        (Json::Number(number), Dialect::Postgres) => {
            return format!("{}::text::numeric", query.name_parameter(number.to_string()));
        }
        (Json::Number(number), _) => number.as_i64().map_or(number.as_f64().into(), Value::from),
        (Json::Bool(is_true), Dialect::Sqlite) => i64::from(*is_true).into(),
        (other, _) => other.to_string().into(),
    };
    query.name_parameter(value)
}

fn json_term(dialect: Dialect, constraint: &Constraint, query: &mut Statement) -> String {
    let Constraint { field, operator, value } = constraint;
    let (operator, given) = (operator.sql(), parameter(dialect, value, query));
    let by_kind = |number, text, truth| match value {
        Json::Number(_) => number,
        Json::String(_) => text,
        _ => truth,
    };
    // Only CASE keeps a cast from running on a value of another kind.
    let compare = |stored: &str, as_text: String| match value {
        Json::Number(it) => compare_numbers(dialect, stored, operator, &given, it.is_i64()),
        _ => format!("{as_text} {operator} {given}"),
    };
    match dialect {
        Dialect::Sqlite => {
            let key = query.name_parameter(field);
            let kinds = by_kind("'integer', 'real'", "'text'", "'true', 'false'");
            format!(
                "EXISTS (SELECT 1 FROM json_each(meta) j WHERE j.key = {key} AND \
                 j.type IN ({kinds}) AND {})",
                compare("j.atom", "j.atom".to_owned())
            )
        }
        Dialect::Postgres => {
            let (key, kind) = (query.name_parameter(field), by_kind("number", "string", "boolean"));
            let stored = format!("(meta::json ->> {key}::text)");
            let holds = compare(&stored, format!("{stored} COLLATE \"C\""));
            format!("CASE WHEN json_typeof(meta::json -> {key}::text) = '{kind}' THEN {holds} END")
        }
        Dialect::MariaDb => {
            let found = extract(field, query);
            // MySQL calls an integer unsigned from 2^32 on.
            let kinds = by_kind("'INTEGER', 'UNSIGNED INTEGER', 'DOUBLE'", "'STRING'", "'BOOLEAN'");
            // A number is cast from its text. MySQL's cast from JSON is negative from 2^63 on.
            let text = format!("JSON_UNQUOTE({found})");
            let holds = compare(&text, format!("CAST({text} AS BINARY)"));
            format!("CASE WHEN JSON_TYPE({found}) IN ({kinds}) THEN {holds} END")
        }
    }
}

/// Compares exactly if both numbers are integers of 64 bits, and else as floating-point numbers.
fn compare_numbers(
    dialect: Dialect,
    stored: &str,
    operator: &str,
    given: &str,
    is_integer: bool,
) -> String {
    let float = if dialect == Dialect::Postgres { "float8" } else { "DOUBLE" };
    let rounded = format!("CAST({stored} AS {float}) {operator} CAST({given} AS {float})");
    if !is_integer {
        return rounded;
    }
    let decimal = format!("CAST({stored} AS DECIMAL(65))");
    let in_range = |matches| {
        let range = format!("{decimal} BETWEEN {} AND {}", i64::MIN, i64::MAX);
        format!("CASE WHEN {stored} {matches} '^-?[0-9]+$' THEN {range} ELSE 1 = 0 END")
    };
    let (fits, exact) = match dialect {
        Dialect::Sqlite => (format!("typeof({stored}) = 'integer'"), stored),
        Dialect::Postgres => (in_range("~"), decimal.as_str()),
        Dialect::MariaDb => (in_range("REGEXP"), decimal.as_str()),
    };
    format!("CASE WHEN {fits} THEN {exact} {operator} {given} ELSE {rounded} END")
}

/// Returns MariaDB's expression for the JSON of a key.
fn extract(field: &str, query: &mut Statement) -> String {
    let (mut path, mut json) =
        (format!("$.{}", Json::from(field)), "CONVERT(meta USING utf8mb4)".to_owned());
    if field.starts_with('-') {
        // MariaDB finds such a key only if both sides write it with an escape.
        const ESCAPED: &str = r#""\u002d"#;
        path = path.replace("\"-", ESCAPED);
        json = format!("REPLACE({json}, '\"-', {})", query.name_parameter(ESCAPED));
    }
    format!("JSON_EXTRACT({json}, {})", query.name_parameter(path))
}
