//! Finds the rows of a JSON file that wraps them in an object, as in `{"page":1,"data":[..]}`.

use std::io::{BufRead, Read as _};

use quire_base::sql::lexer::is_any;

use crate::process::shell_word;

use super::column::Finder;
use super::csv::records::ROW_BYTES_MAX;
use super::dialects::json_without_nan;
use super::objects::{Entries, Entry};
use super::plan::Options;
use super::remarks::{self, Finding, excerpt};

/// Keys that have the rows even if more objects follow, as the pages of an answer do.
const PAGE_KEYS: [&str; 4] = ["data", "rows", "records", "results"];

/// Keys that show an object to be a thing of its own, such as an order with its items.
const OWN_KEYS: [&str; 2] = ["id", "name"];

/// Returns the options with the key of the rows, and a refusal if the shape is unclear. The first
/// pass reports any error of the file.
pub(super) fn look_inside(
    input: &mut dyn BufRead,
    table: &Finder,
    options: &Options,
) -> (Options, Vec<Finding>) {
    let mut options = options.clone();
    let is_given = options.rows_in.is_some()
        || options.transpose
        || options.header
        || !options.columns.is_empty();
    let text = json_without_nan(input).take(ROW_BYTES_MAX as u64);
    let mut objects = serde_json::Deserializer::from_reader(text).into_iter::<Entries>();
    let Some(Ok(Entries(first))) = objects.next().filter(|_| !is_given) else {
        return (options, Vec::new());
    };
    let is_alone = objects.next().is_none();
    let is_row = |(key, _): &Entry| table.find(key).is_some() || options.ignores(key);
    if first.iter().all(is_row) || options.accepts(remarks::NESTED) {
        return (options, Vec::new());
    }

    let is_own = first.iter().any(|(key, _)| is_any(key, &OWN_KEYS) || key.ends_with("_id"));
    let lists: Vec<&String> =
        first.iter().filter(|it| is_list_of_objects(it)).map(|it| &it.0).collect();
    let mut findings = Vec::new();
    match lists[..] {
        [key] if !is_own && (is_alone || is_any(key, &PAGE_KEYS)) => {
            options.rows_in = Some(key.clone())
        }
        _ if !is_alone => {}
        [key, ..] => findings.push(unclear(key)),
        [] => {
            let has_rows_inside = |(_, value): &&Entry| {
                let inner =
                    serde_json::from_str(value.get()).map_or(Vec::new(), |Entries(inner)| inner);
                inner.iter().any(is_list_of_objects)
            };
            if let Some((key, _)) = first.iter().find(has_rows_inside).filter(|_| !is_own) {
                findings.push(Finding::new(remarks::NESTED, &excerpt(key)));
            } else if first.iter().all(|(_, value)| value.get().starts_with(['[', '{'])) {
                findings.push(Finding::new(remarks::LISTS, &excerpt(&first[0].0)));
            }
        }
    }
    (options, findings)
}

fn is_list_of_objects((_, value): &Entry) -> bool {
    value.get().strip_prefix('[').is_some_and(|items| items.trim_start().starts_with('{'))
}

fn unclear(key: &str) -> Finding {
    let advice = format!(
        "use --rows-in {} for the rows in this key, or --accept nested for one row",
        shell_word(key)
    );
    Finding { advice, ..Finding::new(remarks::NESTED, &excerpt(key)) }
}
