//! Decides which field of a CSV file fills which column.
//!
//! *Invariant*: no two fields fill one column, because SQLite would drop one of the two values.

use std::collections::HashSet;

use anyhow::{Result, bail, ensure};

use super::table::CsvFile;
use crate::data::files::column::{self, COLUMNS_MAX, Column, ColumnFinder};
use crate::data::files::field::{Notation, RawField};
use crate::data::files::remarks::excerpt;
use crate::data::files::values::is_number_or_date;

pub(crate) struct CsvHeader<'a> {
    file: &'a CsvFile,
    /// Empty for a new table.
    table: &'a [Column],
    finder: ColumnFinder,
    /// True when the file or the user names the fields.
    has_names: bool,
    /// True when all the table's columns have generated names: `c1`, `c2` and so on.
    has_generated_names: bool,
    /// The name of each field as it is given. It may be empty.
    given: Vec<String>,
    /// The name of each field for a new table, and for `--ignore`.
    names: Vec<String>,
}

impl<'a> CsvHeader<'a> {
    pub(crate) fn new(file: &'a CsvFile, table: &'a [Column]) -> Result<CsvHeader<'a>> {
        let CsvFile { layout, options, first, width, .. } = file;
        let mut given = options.columns.clone();
        let has_names = layout.has_header || !given.is_empty();
        if layout.has_header && given.is_empty() {
            let name =
                |text| RawField { text, notation: Notation::Bare }.unguarded(options).to_owned();
            given = file
                .has_row_names
                .then(String::new)
                .into_iter()
                .chain(first.texts().map(name))
                .collect();
        }
        given.resize(*width, String::new());

        let new_name = |(at, name): (usize, &String)| match name.trim() {
            "" => generated_name(at),
            name => name.to_owned(),
        };
        let mut names: Vec<String> = given.iter().enumerate().map(new_name).collect();
        options.check_ignored(&names)?;
        let finder = ColumnFinder::new(table);
        // A table may have both `a` and ` a`.
        let stays = |at: usize| {
            let name = &given[at];
            let is_own = table.iter().any(|column| column.name == *name);
            options.ignores(name) || is_own && !given[..at].contains(name)
        };
        if options.columns.is_empty() {
            number_repeated(&mut names, stays);
        }

        let is_invented = |column: &Column| (0..*width).any(|at| column.name == generated_name(at));
        let has_generated_names = table.iter().all(is_invented);
        Ok(CsvHeader { file, table, finder, has_names, has_generated_names, given, names })
    }

    fn by_name(&self, at: usize) -> Option<usize> {
        let CsvHeader { finder, given, names, .. } = self;
        if !self.has_names && !self.has_generated_names {
            return None;
        }
        let is_renamed = given[at].trim() != names[at];
        let as_given =
            finder.find(&given[at]).filter(|_| !is_renamed || given[at].trim().is_empty());
        as_given.or_else(|| finder.find(&names[at]))
    }

    /// Returns the unnamed fields, which are dropped if always empty. Spreadsheets add them.
    pub(crate) fn unnamed_fields(&self) -> Vec<usize> {
        let is_needed = |at: usize| {
            // Without a header, fields map to columns by position, so none may be dropped.
            let is_by_position =
                !self.has_names && !self.has_generated_names && at < self.table.len();
            self.by_name(at).is_some() || is_by_position || !self.has_names && self.table.is_empty()
        };
        (0..self.file.width)
            .filter(|at| self.given[*at].trim().is_empty() && !is_needed(*at))
            .collect()
    }

    /// Returns the positions of the fields that are stored, and their columns.
    pub(crate) fn columns(&self, left_out: &[usize]) -> Result<(Vec<usize>, Vec<Column>)> {
        let CsvHeader { file, table, has_names, names, .. } = self;
        let CsvFile { options, first, .. } = file;

        let is_stored =
            |at: &usize| left_out.binary_search(at).is_err() && !options.ignores(&names[*at]);
        let fields: Vec<usize> = (0..file.width).filter(is_stored).collect();
        ensure!(
            fields.len() <= COLUMNS_MAX,
            "{}, too many for a table: leave some out with --ignore",
            file.describe(first)
        );
        ensure!(!fields.is_empty() || first.width() == 0, "the file has no column to store");

        let has_all_columns = fields.len() == table.len();
        let is_nameless = !has_names && !self.has_generated_names;
        let may_go_by_position = options.columns.is_empty() && (options.header || is_nameless);
        let mut columns = Vec::new();
        let mut taken = HashSet::new();
        for (position, &at) in fields.iter().enumerate() {
            let by_position = (may_go_by_position && has_all_columns).then_some(position);
            let column = match self.by_name(at).or(by_position) {
                Some(found) => Column { default: None, ..options.retyped(&table[found])? },
                None if table.is_empty() => options.new_column(&names[at]),
                None => bail!(self.describe_unknown(at, has_all_columns)),
            };
            if !taken.insert(column.name.to_ascii_lowercase()) {
                bail!(self.describe_duplicate(&column.name));
            }
            columns.push(column);
        }
        Ok((fields, columns))
    }

    /// Describes a field that has no column in the table.
    fn describe_unknown(&self, at: usize, has_all_columns: bool) -> String {
        let CsvFile { options, first, .. } = self.file;
        let name = excerpt(&self.names[at]);
        let columns = column::names(self.table);
        if !self.has_names && self.has_generated_names {
            let name = &self.names[at];
            return format!(
                "the table has no column {name} for the values of field {}: add it with ALTER TABLE, \
                 or leave them out with --ignore {name}",
                at + 1
            );
        }
        if !self.has_names {
            return format!(
                "{}, but the table has {} ({columns}): name those of the file with --columns",
                self.file.describe(first),
                self.table.len()
            );
        }
        if !options.columns.is_empty() {
            return format!(
                "--columns has {name}, but the table's columns are {columns}: --ignore COLUMN \
                 leaves its values out"
            );
        }

        let by_position = if has_all_columns { "--header to go by position, " } else { "" };
        format!(
            "the header in line {} has {name}, but the table's columns are {columns}: use \
             {by_position}--columns to rename the file's columns, --no-header if the line is data, \
             or --ignore COLUMN to leave its values out",
            first.line
        )
    }

    fn describe_duplicate(&self, name: &str) -> String {
        let CsvFile { options, first, .. } = self.file;
        if !options.columns.is_empty() {
            return format!("--columns names the column {name} twice");
        }
        format!(
            "line {} names the column {name} twice: use --columns to rename the file's columns",
            first.line
        )
    }
}

fn generated_name(at: usize) -> String {
    format!("c{}", at + 1)
}

/// Adds a number to each name that an earlier field has, in any letter case, unless it `stays`.
fn number_repeated(names: &mut [String], stays: impl Fn(usize) -> bool) {
    let mut taken: HashSet<String> = names.iter().map(|name| name.to_ascii_lowercase()).collect();
    let mut seen = HashSet::new();
    // More columns than this are refused later.
    for (at, name) in names.iter_mut().enumerate().take(2 * COLUMNS_MAX) {
        if seen.insert(name.to_ascii_lowercase()) || stays(at) {
            continue;
        }
        let mut numbered = (2_u32..).map(|number| format!("{name}_{number}"));
        *name = numbered.find(|new| taken.insert(new.to_ascii_lowercase())).unwrap_or_default();
    }
}

/// True when a field has the text of a header's field, in any letter case. Concatenated files
/// repeat their header, with its byte order mark.
#[inline]
pub(super) fn matches_name(field: &str, name: &str) -> bool {
    // Each row is compared with the header, and most differ at once.
    let initial = |text: &str| text.bytes().next().filter(u8::is_ascii_alphanumeric);
    if initial(field).zip(initial(name)).is_some_and(|(a, b)| !a.eq_ignore_ascii_case(&b)) {
        return false;
    }

    let is_edge = |c: char| c == '"' || c.is_whitespace() || quire_base::text::is_invisible(c);
    let field = field.trim_matches(is_edge);
    let name = name.trim_matches(is_edge);
    field.eq_ignore_ascii_case(name)
        || !name.is_ascii() && field.to_lowercase() == name.to_lowercase()
}

/// Counts the header names that are words. With two or more, a row that repeats them is skipped.
pub(super) fn count_words<'a>(names: impl Iterator<Item = &'a str>) -> usize {
    names
        .filter(|name| name.contains(char::is_alphabetic) && !is_number_or_date(name.trim()))
        .count()
}

/// True for a name that a header can have without quotes.
pub(super) fn is_word(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_')
}
