//! The user's options for a file of rows, and the result of the first pass over it.

use std::io::BufRead;

use anyhow::{Result, bail, ensure};
use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::Offset;

use quire_base::text::Encoding;
use quire_client::Value;

use super::column::{Column, ColumnFinder, ColumnKind};
use super::remarks::{FileFinding, Remark, excerpt};
use super::values::booleans::Booleans;
use super::values::dates::SPREADSHEET;
use super::values::numbers::Decimal;

#[derive(Clone, Debug, Default, PartialEq, clap::Args)]
#[command(next_help_heading = "Reading the file")]
pub struct Options {
    /// Store the file despite a refusal that names this kind; may be repeated
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    pub accept: Vec<String>,
    /// Encoding of the file, such as windows-1252 [default: UTF-8 or UTF-16]
    #[arg(long, value_name = "NAME", value_parser = parse_encoding)]
    pub encoding: Option<&'static Encoding>,
    /// Leave out this column of the file; may be repeated
    #[arg(long, value_name = "COLUMN")]
    pub ignore: Vec<String>,
    /// Names of all columns of the file, in their order; they replace those of a header
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    pub columns: Vec<String>,
    /// Type of a column, such as zip=TEXT; it also changes a column that is empty, or to TEXT; may
    /// be repeated
    #[arg(long = "type", value_name = "COLUMN=TYPE", value_parser = parse_type)]
    pub types: Vec<(String, String)>,
    /// The words for 1 and 0, such as yes/no, in one column or in all BOOLEAN ones; may be repeated
    #[arg(long, value_name = "[COLUMN=]TRUE/FALSE", value_parser = Booleans::parse)]
    pub booleans: Vec<Booleans>,
    /// Store dates of this form, such as %d/%m/%Y, as YYYY-MM-DD; may be repeated
    #[arg(long, value_name = "[COLUMN=]FORM", value_parser = parse_date_format)]
    pub date_format: Vec<(Option<String>, String)>,
    /// The earliest year that %y can mean [default: 1970, unless a date is then years ahead]
    #[arg(long, value_name = "YEAR", value_parser = clap::value_parser!(i16).range(1000..9900))]
    pub first_year: Option<i16>,
    /// The offset of a time zone that the dates name, such as PST=-08:00; may be repeated
    #[arg(long, value_name = "NAME=OFFSET", value_parser = parse_zone)]
    pub zone: Vec<(String, Offset)>,
    /// CSV: the separator, such as ';' or tab [default: detected]
    #[arg(long, alias = "delimiter", value_name = "CHARACTER", value_parser = parse_separator)]
    pub separator: Option<u8>,
    /// The first row names the columns; an unknown name means the column at its position
    #[arg(long)]
    pub header: bool,
    /// CSV: the first row is data
    #[arg(long, conflicts_with = "header")]
    pub no_header: bool,
    /// CSV: number of lines above the table [default: detected]
    #[arg(long, value_name = "LINES")]
    pub skip: Option<u64>,
    /// CSV: leave out this many rows below the header, such as units; empty rows do not count
    #[arg(long, value_name = "ROWS", default_value_t, hide_default_value = true)]
    pub skip_first: u64,
    /// CSV: leave out this many lines at the end, such as totals or notes; empty rows after the
    /// last text do not count
    #[arg(long, value_name = "LINES", default_value_t, hide_default_value = true)]
    pub skip_last: u64,
    /// CSV: fill up short rows with NULL, and a short header with names such as c5
    #[arg(long)]
    pub pad: bool,
    /// CSV: add _2, _3 and so on to names that the header repeats, as is the default
    #[arg(long)]
    pub number_names: bool,
    /// The decimal mark; the other mark then groups thousands [default: detected]
    #[arg(long, value_name = "MARK")]
    pub decimal: Option<Decimal>,
    /// A text that means NULL, such as NA; may be repeated
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    pub null: Vec<String>,
    /// A text that means NULL in one column; may be repeated
    #[arg(long, value_name = "COLUMN=TEXT", value_parser = parse_null_in)]
    pub null_in: Vec<(String, String)>,
    /// CSV: remove the blanks around values without quotes
    #[arg(long)]
    pub trim: bool,
    /// CSV: a quote is an ordinary character
    #[arg(long)]
    pub no_quotes: bool,
    /// CSV: the character around values [default: "]
    #[arg(long, value_name = "CHARACTER", value_parser = parse_quote, conflicts_with = "no_quotes")]
    pub quote: Option<u8>,
    /// CSV: a quote within a value need not be doubled
    #[arg(long)]
    pub stray_quotes: bool,
    /// CSV and SQL: a backslash begins an escape, as in the files of PostgreSQL and MySQL
    #[arg(long)]
    pub escapes: bool,
    /// CSV: also store empty rows, repeated headers, totals and notes
    #[arg(long)]
    pub all_rows: bool,
    /// CSV: keep a ' before a text such as =1, as for a file of `quire export --exact`
    #[arg(long)]
    pub exact: bool,
    /// CSV: remove that ' in the shell's .import too
    #[arg(long, conflicts_with = "exact")]
    pub guarded: bool,
    /// JSON: the rows are the list in this key [default: detected]
    #[arg(long, value_name = "KEY")]
    pub rows_in: Option<String>,
    /// JSON: each key has the values of a whole column
    #[arg(long)]
    pub transpose: bool,
    /// JSON: the column for the labels of the rows, with --transpose [default: index, unless the
    /// labels are 0, 1, 2 and so on]
    #[arg(long, value_name = "COLUMN", requires = "transpose")]
    pub labels: Option<String>,
    /// JSON: read NaN as NULL, and Infinity as a number, as is the default
    #[arg(long)]
    pub allow_nan: bool,
    /// The rules of sqlite3's `.import`: a new table has a header and TEXT columns, a quote within
    /// a field is text, and `skip` counts rows.
    #[arg(skip)]
    pub as_sqlite3: bool,
    /// True if no field is read as NULL or as a blob.
    #[arg(skip)]
    pub keeps_text: bool,
    /// True if the first row quotes all fields, even those that need no quotes. Quotes then do not
    /// mark a value as text.
    #[arg(skip)]
    pub quotes_all: bool,
}

impl Options {
    pub fn accepts(&self, remark: Remark) -> bool {
        self.accept.iter().any(|kind| kind == remark.kind)
    }

    /// Returns a name of `header` that `--columns` has at another position. The option renames by
    /// position, but its user may have meant to choose by name.
    pub(super) fn moved_name<'a>(&self, header: impl Iterator<Item = &'a str>) -> Option<&'a str> {
        let given: Vec<Column> = self.columns.iter().map(|name| Column::new(name, "")).collect();
        let finder = ColumnFinder::new(&given);
        let header: Vec<&str> = header.collect();

        // A name that the header has twice can stay at only one of its positions.
        let stays = |at: usize| header.get(at).is_some_and(|name| finder.find(name) == Some(at));
        header.iter().copied().find(|name| finder.find(name).is_some_and(|at| !stays(at)))
    }

    /// Returns the options that apply to a whole database.
    pub(crate) fn for_database(&self) -> Options {
        let Options { accept, encoding, escapes, .. } = self.clone();
        Options { accept, encoding, escapes, ..Options::default() }
    }

    /// Returns the options that are not for JSON alone.
    pub(crate) fn for_csv(&self) -> Options {
        Options { rows_in: None, transpose: false, labels: None, allow_nan: false, ..self.clone() }
    }

    /// Returns the options that are not for CSV alone.
    pub(crate) fn for_json(&self) -> Options {
        Options {
            separator: None,
            skip: None,
            skip_first: 0,
            skip_last: 0,
            pad: false,
            number_names: false,
            trim: false,
            no_quotes: false,
            quote: None,
            stray_quotes: false,
            escapes: false,
            all_rows: false,
            exact: false,
            guarded: false,
            ..self.clone()
        }
    }

    /// True when `--date-format` names this column.
    pub(super) fn has_date_format_for(&self, column: &str) -> bool {
        let mut names = self.date_format.iter().filter_map(|(name, _)| name.as_deref());
        names.any(|name| name.eq_ignore_ascii_case(column))
    }

    /// Returns the `--date-format` values that apply to a column, first those that name it.
    pub(super) fn date_formats_for(&self, column: &str) -> impl Iterator<Item = &str> {
        let is_meant = move |name: &String| name.eq_ignore_ascii_case(column);
        let all = self.date_format.iter();
        let own = all.clone().filter(move |(name, _)| name.as_ref().is_some_and(is_meant));
        let general = all.filter(|(name, _)| name.is_none());
        own.chain(general).map(|(_, form)| form.as_str())
    }

    /// True when the user has said that `text` means NULL in this column.
    #[inline]
    pub(super) fn means_null(&self, text: &str, column: &str) -> bool {
        let is_meant =
            |(name, null): &(String, String)| null == text && name.eq_ignore_ascii_case(column);
        self.null.iter().any(|null| null == text) || self.null_in.iter().any(is_meant)
    }

    /// Returns the type that the user has given to a column.
    pub(super) fn type_of(&self, column: &str) -> Option<&str> {
        let found = self.types.iter().rfind(|(name, _)| name.eq_ignore_ascii_case(column));
        let has_booleans = || self.booleans.iter().any(|it| it.names(column));
        found.map(|(_, declared)| declared.as_str()).or_else(|| has_booleans().then_some("BOOLEAN"))
    }

    /// Returns a new table's column. Only the user or sqlite3's rules give it a type now.
    pub(super) fn new_column(&self, name: &str) -> Column {
        let declared = self.type_of(name).or(self.as_sqlite3.then_some("TEXT"));
        let column = Column::new(name, declared.unwrap_or_default());
        Column { is_type_pending: declared.is_none(), is_retypable: true, ..column }
    }

    /// Returns a column of the table as `--type` wants it.
    pub(super) fn retyped(&self, column: &Column) -> Result<Column> {
        let Some(declared) = self.type_of(&column.name) else { return Ok(column.clone()) };
        let wanted = column.with_type(declared);

        // BLOB and untyped columns store any value unconverted, so their declared type can stay.
        if matches!(column.kind, ColumnKind::Any | ColumnKind::Blob) && !column.is_type_pending {
            return Ok(Column { declared: column.declared.clone(), ..wanted });
        }
        if wanted.affinity() == column.affinity() && !column.is_type_pending {
            return Ok(column.clone());
        }
        ensure!(
            column.is_retypable,
            "--type and --booleans cannot change the {} column {}, because it has a constraint or a \
             default, or is of no ordinary table: import into a new table",
            column.declared,
            column.name
        );
        Ok(wanted)
    }

    /// Fails if an option names a column that is not among `columns`.
    pub(crate) fn check_columns(&self, columns: &[Column]) -> Result<()> {
        let dates = self.date_format.iter().filter_map(|(name, _)| name.as_ref());
        let named = (dates.map(|name| ("--date-format", name)))
            .chain(self.types.iter().map(|(name, _)| ("--type", name)))
            .chain(self.null_in.iter().map(|(name, _)| ("--null-in", name)))
            .chain(self.booleans.iter().filter_map(|it| Some(("--booleans", it.column.as_ref()?))));
        for (option, name) in named {
            if !columns.iter().any(|column| column.name.eq_ignore_ascii_case(name)) {
                bail!("{option} names {name}, which is no column");
            }
        }
        ensure!(
            self.booleans.iter().all(|it| columns.iter().any(|column| it.is_for(column))),
            "--booleans would change nothing, because no column is BOOLEAN: name the column, as in \
             --booleans active=yes/no"
        );
        ensure!(
            self.booleans.iter().all(|a| !self.booleans.iter().any(|b| a.contradicts(b))),
            "--booleans makes one word both true and false: name the columns, as in --booleans \
             smoker=2/1"
        );
        Ok(())
    }

    /// Fails if `--ignore` has a name that is not among the file's `names`, unless the file is
    /// empty.
    pub(super) fn check_ignored(&self, names: &[String]) -> Result<()> {
        for ignored in &self.ignore {
            ensure!(
                names.is_empty() || names.iter().any(|it| ignored.eq_ignore_ascii_case(it.trim())),
                "--ignore {} matches no column: the file has {}",
                excerpt(ignored),
                names.iter().map(|name| excerpt(name)).collect::<Vec<_>>().join(", ")
            );

            // A file may have both `t` and `T`, and the user may want one of them.
            let mut spellings: Vec<&str> = names.iter().map(|name| name.trim()).collect();
            spellings.retain(|name| ignored.eq_ignore_ascii_case(name));
            spellings.dedup();
            let is_named = |name: &&str| self.ignore.iter().any(|it| it == name);
            ensure!(
                spellings.len() < 2 || spellings.iter().all(is_named),
                "--ignore {} matches columns that differ only in letter case: give --ignore for \
                 each of them, or rename one, as --columns can for CSV",
                excerpt(ignored)
            );
        }
        Ok(())
    }

    pub(super) fn ignores(&self, name: &str) -> bool {
        self.ignore.iter().any(|it| it.eq_ignore_ascii_case(name.trim()))
    }
}

fn parse_date_format(text: &str) -> Result<(Option<String>, String), &'static str> {
    match text.split_once('=') {
        Some((column, SPREADSHEET)) => Ok((Some(column.to_owned()), SPREADSHEET.to_owned())),
        _ if !text.contains('%') => Err("write a form such as %d/%m/%Y"),
        Some((column, form)) => Ok((Some(column.to_owned()), form.to_owned())),
        None if text.split('%').all(|part| part.len() <= 1 && !matches!(part, "D" | "F" | "x")) => {
            Err("this form also fits numbers: name its column, as in day=%Y%m%d")
        }
        None => Ok((None, text.to_owned())),
    }
}

fn parse_type(text: &str) -> Result<(String, String), &'static str> {
    const TYPES: [&str; 8] =
        ["TEXT", "INTEGER", "REAL", "NUMERIC", "BOOLEAN", "BLOB", "DATE", "DATETIME"];
    let (column, declared) = text.rsplit_once('=').ok_or("write it as in zip=TEXT")?;
    let declared = declared.to_ascii_uppercase();
    if !TYPES.contains(&declared.as_str()) {
        return Err("the types are TEXT, INTEGER, REAL, NUMERIC, BOOLEAN, BLOB, DATE and DATETIME");
    }
    Ok((column.to_owned(), declared))
}

fn parse_zone(text: &str) -> Result<(String, Offset), &'static str> {
    const USAGE: &str = "write it as in PST=-08:00";
    let (name, offset) = text.split_once('=').ok_or(USAGE)?;
    let parsed = BrokenDownTime::parse("%:::z", offset).or(BrokenDownTime::parse("%z", offset));
    Ok((name.to_owned(), parsed.ok().and_then(|it| it.offset()).ok_or(USAGE)?))
}

fn parse_null_in(text: &str) -> Result<(String, String), &'static str> {
    let (column, null) = text.split_once('=').ok_or("write it as in price=NA")?;
    Ok((column.to_owned(), null.to_owned()))
}

fn parse_quote(text: &str) -> Result<u8, &'static str> {
    match text.as_bytes() {
        [byte] if byte.is_ascii_punctuation() && !b",;|\\".contains(byte) => Ok(*byte),
        _ => Err("a quote is one ASCII sign, such as '"),
    }
}

fn parse_encoding(name: &str) -> Result<&'static Encoding, &'static str> {
    let find = |name: &str| Encoding::for_label_no_replacement(name.as_bytes());
    let found = find(name).or_else(|| find(&name.replace('-', "")));
    found.ok_or("write a name such as windows-1252, iso-8859-2, shift_jis or gbk")
}

pub(crate) fn parse_separator(text: &str) -> Result<u8, &'static str> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => Err("a separator is one ASCII character, or the word tab"),
    }
}

/// Returns the text of the file from its beginning, for each pass.
pub type TextOpener<'a> = &'a dyn Fn() -> Result<Box<dyn BufRead + 'a>>;

/// Callback for each row, with its line number and its values.
pub type RowEmitter<'a> = &'a mut dyn FnMut(u64, &mut Vec<Value>) -> Result<()>;

/// The second pass. It can be repeated, and refuses nothing.
pub type SecondPass = Box<dyn Fn(&mut dyn BufRead, RowEmitter<'_>) -> Result<()> + Send + Sync>;

pub struct FilePlan {
    /// The columns that the file fills. One with a `default` has two values in each row: first a
    /// boolean that says if the row has the column.
    pub columns: Vec<Column>,
    /// The detected format, separator and so on, for the summary.
    pub detected: Vec<String>,
    pub findings: Vec<FileFinding>,
    pub rows: SecondPass,
}
