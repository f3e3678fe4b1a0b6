//! Decides which field of a CSV file fills which column.
//!
//! *Invariant*: no two fields fill one column, because SQLite would drop one of the two values.

use std::collections::HashSet;

use anyhow::{Result, bail, ensure};

use super::table::CsvFile;
use crate::data::files::column::{self, COLUMNS_MAX, Column, Finder};
use crate::data::files::remarks::excerpt;

pub(crate) struct Header<'a> {
    file: &'a CsvFile,
    /// Empty for a new table.
    table: &'a [Column],
    finder: Finder,
    /// True when the file or the user names the fields.
    has_names: bool,
    /// The name of each field as it is given. It may be empty.
    given: Vec<String>,
    /// The name of each field for a new table, and for `--ignore`.
    names: Vec<String>,
}

impl<'a> Header<'a> {
    pub(crate) fn new(file: &'a CsvFile, table: &'a [Column]) -> Result<Header<'a>> {
        let CsvFile { layout, options, first, width, .. } = file;
        let mut given = options.columns.clone();
        let has_names = layout.has_header || !given.is_empty();
        if layout.has_header && given.is_empty() {
            given = first.texts().map(str::to_owned).collect();
        }
        given.resize(*width, String::new());
        if options.number_names {
            number_repeated(&mut given);
        }

        let new_name = |(at, name): (usize, &String)| match name.trim() {
            "" => format!("c{}", at + 1),
            name => name.to_owned(),
        };
        let names: Vec<String> = given.iter().enumerate().map(new_name).collect();
        options.check_ignored(&names)?;
        Ok(Header { file, table, finder: Finder::new(table), has_names, given, names })
    }

    fn by_name(&self, at: usize) -> Option<usize> {
        self.finder.find(&self.given[at]).filter(|_| self.has_names)
    }

    /// Returns the name of the column that a field is likely to fill, before the rows are read.
    pub(crate) fn name(&self, at: usize) -> &str {
        let column = self.table.get(self.by_name(at).unwrap_or(at));
        column.map_or(&self.names[at], |column| &column.name)
    }

    /// Returns the positions of the fields that are stored, and their columns.
    pub(crate) fn columns(
        &self,
        has_values: impl Fn(usize) -> bool,
    ) -> Result<(Vec<usize>, Vec<Column>)> {
        let Header { file, table, has_names, given, names, .. } = self;
        let CsvFile { options, first, .. } = file;

        // Spreadsheets add columns with neither a name nor a value.
        let is_spare = |at: usize| {
            let is_needed = if *has_names { self.by_name(at).is_some() } else { at < table.len() };
            given[at].trim().is_empty() && !has_values(at) && !is_needed
        };
        let is_stored = |at: &usize| !is_spare(*at) && !options.ignores(&names[*at]);
        let fields: Vec<usize> = (0..file.width).filter(is_stored).collect();
        ensure!(
            fields.len() <= COLUMNS_MAX,
            "{}, too many for a table: leave some out with --ignore",
            file.describe(first)
        );
        ensure!(!fields.is_empty() || first.width() == 0, "the file has no column to store");

        let has_all_columns = fields.len() == table.len();
        let may_go_by_position = options.columns.is_empty() && (options.header || !has_names);
        let mut columns = Vec::new();
        let mut taken = HashSet::new();
        for (position, &at) in fields.iter().enumerate() {
            let by_position = (may_go_by_position && has_all_columns).then_some(position);
            let column = match self.by_name(at).or(by_position) {
                Some(found) => Column { default: None, ..options.retyped(&table[found])? },
                None if table.is_empty() => {
                    Column::new(&names[at], options.type_of(&names[at]).unwrap_or("TEXT"))
                }
                None => bail!(self.unknown(at, has_all_columns)),
            };
            if !taken.insert(column.name.to_ascii_lowercase()) {
                bail!(self.twice(&column.name));
            }
            columns.push(column);
        }
        Ok((fields, columns))
    }

    /// Returns each name of the header that may not mean its column, with that column's position.
    pub(super) fn doubtful_names(
        &self,
        fields: &[usize],
        columns: &[Column],
    ) -> Vec<(usize, String)> {
        let names = fields.iter().map(|at| self.given[*at].clone()).enumerate();
        names.filter(|(at, name)| column::may_differ(name, &columns[*at].name)).collect()
    }

    /// Describes a field that has no column in the table.
    fn unknown(&self, at: usize, has_all_columns: bool) -> String {
        let CsvFile { options, first, .. } = self.file;
        let name = excerpt(&self.names[at]);
        let columns = column::names(self.table);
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

    fn twice(&self, name: &str) -> String {
        let CsvFile { options, first, .. } = self.file;
        if !options.columns.is_empty() {
            return format!("--columns names the column {name} twice");
        }

        let has_twins = self.given.iter().filter(|it| it.trim().eq_ignore_ascii_case(name)).count();
        let numbers = if has_twins > 1 { "--number-names to add _2, or " } else { "" };
        format!(
            "line {} names the column {name} twice: use {numbers}--columns to rename the file's \
             columns",
            first.line
        )
    }
}

/// Adds a number to each name that an earlier field has, in any letter case.
fn number_repeated(names: &mut [String]) {
    let key = |name: &str| name.trim().to_ascii_lowercase();
    let mut taken: HashSet<String> = names.iter().map(|name| key(name)).collect();
    let mut seen = HashSet::new();
    // More columns than this are refused later.
    for name in names.iter_mut().filter(|name| !name.trim().is_empty()).take(2 * COLUMNS_MAX) {
        if seen.insert(key(name)) {
            continue;
        }
        let mut numbered = (2_u32..).map(|number| format!("{}_{number}", name.trim()));
        *name = numbered.find(|new| taken.insert(key(new))).unwrap_or_default();
    }
}
