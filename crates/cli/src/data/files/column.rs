//! The columns of a table, and how a file names them.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};

use super::values::numbers::Decimal;

/// SQLite's limit.
pub(super) const COLUMNS_MAX: usize = 2000;

/// What a column holds, by its declared type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ColumnKind {
    Number,
    /// A type such as DATE or UUID. Text is usual here, but SQLite converts numeric-looking text.
    OtherNumeric,
    Text,
    Blob,
    #[default]
    Any,
}

/// The first value of a column in the table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FirstValue {
    #[default]
    Missing,
    Number,
    /// A text that SQLite's functions read as a date or a time.
    Date,
    Text,
}

/// The format in which earlier imports' files had a column's values, where the stored values no
/// longer show it: for example with a `$`, or a decimal comma. It is kept in a comment in the
/// column's definition, so that the next file is read alike.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Spelling {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decimal: Option<Decimal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub date_format: Option<String>,
    /// A word that means NULL among the column's texts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub null: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct Column {
    pub name: String,
    pub declared: String,
    pub kind: ColumnKind,
    /// True for a type such as DATE or TIMESTAMP.
    pub is_date: bool,
    /// True for a type such as REAL or DOUBLE.
    pub is_real: bool,
    pub is_integer: bool,
    pub is_boolean: bool,
    pub is_not_null: bool,
    /// True in a view, where SQLite names a column without a type BLOB.
    pub may_lack_type: bool,
    /// True in an FTS table, which has no types and matches a value by its text.
    pub is_fts: bool,
    /// SQL of the default value.
    pub default: Option<String>,
    /// True while the column has no type. The first file with values for it decides the type.
    pub is_type_pending: bool,
    /// True when the definition has only a name and a type, so that an import may change the type.
    pub is_retypable: bool,
    pub sample: FirstValue,
    pub spelling: Spelling,
}

impl Column {
    pub fn new(name: &str, declared: &str) -> Column {
        let upper = declared.to_ascii_uppercase();
        let has = |parts: &[&str]| parts.iter().any(|part| upper.contains(part));
        let is_real = has(&["REAL", "FLOA", "DOUB"]);
        // The order is that of SQLite's rules of affinity.
        let kind = match &*upper {
            "" | "ANY" => ColumnKind::Any,
            _ if has(&["INT"]) => ColumnKind::Number,
            _ if has(&["CHAR", "CLOB", "TEXT"]) => ColumnKind::Text,
            _ if has(&["BLOB"]) => ColumnKind::Blob,
            _ if is_real || has(&["NUM", "DEC", "BOOL", "MONEY"]) => ColumnKind::Number,
            _ => ColumnKind::OtherNumeric,
        };
        Column {
            name: name.to_owned(),
            declared: declared.to_owned(),
            kind,
            is_date: kind == ColumnKind::OtherNumeric && has(&["DATE", "TIME"]),
            is_real,
            is_integer: has(&["INT"]),
            is_boolean: has(&["BOOL"]),
            ..Column::default()
        }
    }

    /// Returns the column with another type.
    pub(super) fn with_type(&self, declared: &str) -> Column {
        Column {
            is_not_null: self.is_not_null,
            default: self.default.clone(),
            is_retypable: self.is_retypable,
            ..Column::new(&self.name, declared)
        }
    }

    /// True when SQLite itself would make a number of this text, in a type such as UUID or DATE.
    pub(super) fn coerces_to_number(&self, text: &str) -> bool {
        self.kind == ColumnKind::OtherNumeric
            && text.parse::<f64>().is_ok()
            && text.contains(char::is_numeric)
    }

    pub(super) fn is_named_date(&self) -> bool {
        self.name_ends_with(&["date", "day"])
            && !self.name_ends_with(&["update", "candidate", "mandate", "per_day", "per day"])
    }

    /// True for a name such as `version`, under which `1.10` is hardly an amount, and `1.2.2020`
    /// hardly a date.
    pub(super) fn is_named_version(&self) -> bool {
        self.name_ends_with(&["version", "release", "chapter", "section"]) && !self.is_date
    }

    fn name_ends_with(&self, ends: &[&str]) -> bool {
        let last = |count: usize| self.name.get(self.name.len().checked_sub(count)?..);
        ends.iter().any(|end| last(end.len()).is_some_and(|it| it.eq_ignore_ascii_case(end)))
    }

    /// Returns a type with the affinity of this column.
    pub fn affinity(&self) -> &'static str {
        match self.kind {
            ColumnKind::Number if self.is_real && !self.is_integer => "REAL",
            ColumnKind::Number | ColumnKind::OtherNumeric => "NUMERIC",
            ColumnKind::Text => "TEXT",
            ColumnKind::Blob | ColumnKind::Any => "BLOB",
        }
    }
}

/// Maps a name in the file to a table column. Whitespace, case and punctuation matter only where
/// they distinguish two columns.
pub(super) struct ColumnFinder {
    by_name: HashMap<String, usize>,
    /// By name without case, whitespace and punctuation. `None` if several columns match.
    by_letters: HashMap<String, Option<usize>>,
    names: Vec<String>,
}

impl ColumnFinder {
    pub(super) fn new(columns: &[Column]) -> ColumnFinder {
        let mut by_name = HashMap::new();
        let mut by_letters = HashMap::new();
        for (at, Column { name, .. }) in columns.iter().enumerate() {
            by_name.entry(name.to_ascii_lowercase()).or_insert(at);
            by_letters.entry(letters(name)).and_modify(|found| *found = None).or_insert(Some(at));
        }
        by_letters.remove("");
        ColumnFinder {
            by_name,
            by_letters,
            names: columns.iter().map(|it| it.name.clone()).collect(),
        }
    }

    pub(super) fn find(&self, name: &str) -> Option<usize> {
        if self.by_name.is_empty() {
            return None;
        }
        let lower = name.to_ascii_lowercase();
        let exact = self.by_name.get(&lower).or_else(|| self.by_name.get(lower.trim()));
        exact.copied().or_else(|| self.find_by_letters(name))
    }

    fn find_by_letters(&self, name: &str) -> Option<usize> {
        let at = (*self.by_letters.get(&letters(name))?)?;
        let other = &self.names[at];

        // `<5` is not `>5`, `A+` is not `A`, and `q1.11` is not `q11.1`.
        let is_same =
            significant_marks(name) == significant_marks(other) && numbers(name).eq(numbers(other));
        is_same.then_some(at)
    }
}

/// Returns the punctuation that changes a name's meaning, such as `<` or a sign.
fn significant_marks(name: &str) -> String {
    let name = name.trim();
    let name = name.strip_prefix('<').and_then(|it| it.strip_suffix('>')).unwrap_or(name);
    // Some programs write their header as a comment.
    let name = name.trim_start_matches('#');

    let mut marks: String = name.chars().filter(|c| "<>=+#!".contains(*c)).collect();
    if name.starts_with('-') || name.ends_with('-') {
        marks.push('-');
    }
    // A sign or a point may begin a number, as in `below -5` and `p<.5`.
    for three in name.as_bytes().windows(3) {
        if let [before, mark @ (b'-' | b'.'), b'0'..=b'9'] = *three
            && !before.is_ascii_alphanumeric()
        {
            marks.push(mark.into());
        }
    }
    marks
}

fn numbers(name: &str) -> impl Iterator<Item = &str> {
    name.split(|c: char| !c.is_ascii_digit()).filter(|digits| !digits.is_empty())
}

fn letters(name: &str) -> String {
    // A sign such as % or € may name a unit.
    let is_layout = |c: char| c.is_whitespace() || c.is_ascii_punctuation() && !"$%".contains(c);
    let kept = name.chars().filter(|c| !is_layout(*c) && !quire_base::text::is_invisible(*c));
    kept.flat_map(char::to_lowercase).collect()
}

pub(super) fn names(columns: &[Column]) -> String {
    columns.iter().map(|column| &*column.name).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_another_sign_is_another_column() {
        let columns = [">5", "A+", "first_name", "date"].map(|name| Column::new(name, "TEXT"));
        let finder = ColumnFinder::new(&columns);
        let found = ["<5", "> 5", "A-", "First-Name", "<DATE>"].map(|name| finder.find(name));
        assert_eq!(found, [None, Some(0), None, Some(2), Some(3)]);
    }
}
