//! Finds the rows of a JSON file that wraps them in an object, as in `{"page":1,"data":[..]}`.

use std::io::{BufRead, Read as _};

use crate::process::shell_word;
use quire_base::sql::lexer::is_any;

use super::column::ColumnFinder;
use super::csv::records::ROW_BYTES_MAX;
use super::dialects::json_without_nan;
use super::objects::{ObjectEntries, ObjectEntry};
use super::plan::Options;
use super::remarks::{self, FileFinding, excerpt};

/// The usual keys for the rows. They also apply if more objects follow, as in a paginated response.
const PAGE_KEYS: &[&str] = &["data", "rows", "records", "results", "values"];

/// Keys with which an API describes its response. A string under any other key shows that the
/// object is a row itself, such as an order.
const ENVELOPE_KEYS: &[&str] = &[
    "status", "message", "next", "previous", "kind", "type", "object", "version", "url", "href",
    "etag",
];

/// Returns the options with `rows_in` detected, and a refusal if the shape is unclear. The first
/// pass reports any error of the file.
pub(super) fn detect_wrapper(
    input: &mut dyn BufRead,
    table: &ColumnFinder,
    options: &Options,
) -> (Options, Vec<FileFinding>) {
    let mut options = options.clone();
    let is_given = options.rows_in.is_some()
        || options.transpose
        || options.header
        || !options.columns.is_empty();
    let text = json_without_nan(input).take(ROW_BYTES_MAX as u64);
    let mut objects = serde_json::Deserializer::from_reader(text).into_iter::<ObjectEntries>();
    let Some(Ok(ObjectEntries(first))) = objects.next().filter(|_| !is_given) else {
        return (options, Vec::new());
    };
    let is_alone = objects.next().is_none();
    let is_row = |(key, _): &ObjectEntry| table.find(key).is_some() || options.ignores(key);
    if first.iter().all(is_row) || options.accepts(remarks::NESTED) {
        return (options, Vec::new());
    }

    if let Some((key, columns)) = named_lists(&first).filter(|_| is_alone) {
        // pandas writes the labels of its rows under `index`. They would be lost, unless they only
        // count the rows from 0.
        let has_labels = |(key, value): &&ObjectEntry| {
            key == "index" && !value.get().replace(char::is_whitespace, "").starts_with("[0")
        };
        let refusal = first
            .iter()
            .find(has_labels)
            .map(|it| FileFinding::new(remarks::NESTED, &excerpt(&it.0)));
        return (Options { rows_in: Some(key), columns, ..options }, Vec::from_iter(refusal));
    }

    let is_page = |key: &str| is_any(key, PAGE_KEYS);
    let has_id =
        first.iter().any(|(key, _)| key.eq_ignore_ascii_case("id") || key.ends_with("_id"));
    let is_own_text =
        |(key, value): &ObjectEntry| value.get().starts_with('"') && !is_any(key, ENVELOPE_KEYS);
    let is_own = has_id || first.iter().any(is_own_text);
    let has_rows = |entry: &&ObjectEntry| {
        is_list_of_objects(entry) || is_page(&entry.0) && entry.1.get() == "[]"
    };
    let lists: Vec<&String> = first.iter().filter(has_rows).map(|it| &it.0).collect();

    let mut findings = Vec::new();
    match lists[..] {
        [key] if is_page(key) && !has_id && is_alone || !is_own && (is_alone || is_page(key)) => {
            options.rows_in = Some(key.clone())
        }
        _ if !is_alone => {}
        [key, ..] => findings.push(unclear(key)),
        [] => {
            let has_rows_inside = |(_, value): &&ObjectEntry| {
                let inner = serde_json::from_str(value.get())
                    .map_or(Vec::new(), |ObjectEntries(inner)| inner);
                inner.iter().any(is_list_of_objects)
            };
            // pandas can write each row under its number.
            let is_numbered =
                |(key, value): &&ObjectEntry| key == "0" && value.get().starts_with('{');
            let inside = first.iter().find(|it| has_rows_inside(it) || is_numbered(it));
            if let Some((key, _)) = inside.filter(|_| !is_own) {
                findings.push(FileFinding::new(remarks::NESTED, &excerpt(key)));
            } else if first.iter().all(|(_, value)| value.get().starts_with(['[', '{'])) {
                findings.push(FileFinding::new(remarks::LISTS, &excerpt(&first[0].0)));
            }
        }
    }
    (options, findings)
}

/// Returns the rows' key and the column names, for `{"columns":["a"],"data":[[1]]}`.
fn named_lists(object: &[ObjectEntry]) -> Option<(String, Vec<String>)> {
    let (_, names) = object.iter().find(|(key, _)| key == "columns")?;
    let (key, _) = object.iter().find(|it| is_any(&it.0, PAGE_KEYS) && !is_list_of_objects(it))?;
    Some((key.clone(), serde_json::from_str(names.get()).ok()?))
}

fn is_list_of_objects((_, value): &ObjectEntry) -> bool {
    value.get().strip_prefix('[').is_some_and(|items| items.trim_start().starts_with('{'))
}

fn unclear(key: &str) -> FileFinding {
    let advice = format!(
        "use --rows-in {} for the rows in this key, or --accept nested for one row",
        shell_word(key)
    );
    FileFinding { advice, ..FileFinding::new(remarks::NESTED, &excerpt(key)) }
}
