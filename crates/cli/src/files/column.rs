//! The columns of a table, and how a file names them.

use anyhow::{Result, bail};

/// SQLite's limit.
pub(super) const COLUMNS_MAX: usize = 2000;

/// What a column holds, by its declared type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Number,
    /// A type such as DATE or UUID. Text is usual here, but SQLite converts what reads as a number.
    Loose,
    Text,
    Blob,
    Any,
}

#[derive(Clone, Debug)]
pub struct Column {
    pub name: String,
    pub declared: String,
    pub kind: Kind,
    /// True when the type or the name suggests dates.
    pub is_date: bool,
    /// True when SQLite turns integers into floats.
    pub is_real: bool,
    pub is_not_null: bool,
    /// SQL of the default value.
    pub default: Option<String>,
}

impl Column {
    pub fn new(name: &str, declared: &str) -> Column {
        let upper = declared.to_ascii_uppercase();
        let has = |parts: &[&str]| parts.iter().any(|part| upper.contains(part));
        let is_real = has(&["REAL", "FLOA", "DOUB"]);
        // The order is that of SQLite's rules of affinity.
        let kind = match &*upper {
            "" | "ANY" => Kind::Any,
            _ if has(&["INT"]) => Kind::Number,
            _ if has(&["CHAR", "CLOB", "TEXT"]) => Kind::Text,
            _ if has(&["BLOB"]) => Kind::Blob,
            _ if is_real || has(&["NUM", "DEC", "BOOL", "MONEY"]) => Kind::Number,
            _ => Kind::Loose,
        };
        let is_date = has(&["DATE", "TIMESTAMP"])
            || ["date", "day"].iter().any(|end| name.to_ascii_lowercase().ends_with(end));
        Column {
            name: name.to_owned(),
            declared: declared.to_owned(),
            kind,
            is_date,
            is_real,
            is_not_null: false,
            default: None,
        }
    }
}

/// Finds the column that `name` means. Blanks, letter case and punctuation count only where they
/// tell two columns apart.
pub(super) fn find(columns: &[Column], name: &str) -> Option<usize> {
    fn letters(name: &str) -> impl Iterator<Item = char> {
        // A sign such as % or € may name a unit.
        let is_layout =
            |c: char| c.is_whitespace() || c.is_ascii_punctuation() && !"$%".contains(c);
        name.chars()
            .filter(move |c| !is_layout(*c) && !quire_text::is_invisible(*c))
            .flat_map(char::to_lowercase)
    }
    let exact = |name: &str| columns.iter().position(|it| it.name.eq_ignore_ascii_case(name));
    exact(name).or_else(|| exact(name.trim())).or_else(|| {
        letters(name).next()?;
        let mut like =
            (0..columns.len()).filter(|at| letters(&columns[*at].name).eq(letters(name)));
        like.next().filter(|_| like.next().is_none())
    })
}

pub(super) fn names(columns: &[Column]) -> String {
    columns.iter().map(|column| &*column.name).collect::<Vec<_>>().join(", ")
}

/// Fails if a column is named twice. SQLite would drop one of the two values.
pub(super) fn check_unique(columns: &[Column], line: u64) -> Result<()> {
    for (at, Column { name, .. }) in columns.iter().enumerate() {
        if columns[..at].iter().any(|other| other.name.eq_ignore_ascii_case(name)) {
            bail!("line {line} names the column {name} twice");
        }
    }
    Ok(())
}
