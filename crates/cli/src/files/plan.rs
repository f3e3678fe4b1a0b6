//! The user's options for a file of rows, and the result of the first pass over it.

use std::io::BufRead;

use anyhow::{Result, ensure};

use quire_client::Value;
use quire_text::Encoding;

use super::column::Column;
use super::remarks::{Remarks, excerpt};
use super::spelling::{self, Decimal};

#[derive(Clone, Debug, Default, PartialEq, clap::Args)]
#[command(next_help_heading = "Reading the file")]
pub struct Options {
    /// Encoding of the file, such as windows-1252 [default: UTF-8 or UTF-16]
    #[arg(long, value_name = "NAME", value_parser = parse_encoding)]
    pub encoding: Option<&'static Encoding>,
    /// Leave out this column of the file; may be repeated
    #[arg(long, value_name = "COLUMN")]
    pub ignore: Vec<String>,
    /// Store dates of this form, such as %d/%m/%Y, as YYYY-MM-DD; may be repeated
    #[arg(long, value_name = "[COLUMN=]FORM", value_parser = parse_date_format)]
    pub date_format: Vec<(Option<String>, String)>,
    /// CSV: the separator, such as ';' or tab [default: detected]
    #[arg(long, alias = "delimiter", value_name = "CHARACTER", value_parser = parse_separator)]
    pub separator: Option<u8>,
    /// CSV: the first row names the columns; an unknown name means the column at its position
    #[arg(long)]
    pub header: bool,
    /// CSV: the first row is data
    #[arg(long, conflicts_with = "header")]
    pub no_header: bool,
    /// CSV: number of lines above the table [default: detected]
    #[arg(long, value_name = "LINES")]
    pub skip: Option<u64>,
    /// CSV: the decimal mark; the other mark then groups thousands [default: detected]
    #[arg(long, value_name = "MARK")]
    pub decimal: Option<Decimal>,
    /// CSV: a text that means NULL, such as NA; may be repeated
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    pub null: Vec<String>,
    /// CSV: remove the blanks around values without quotes
    #[arg(long)]
    pub trim: bool,
    /// CSV: a quote is an ordinary character
    #[arg(long)]
    pub no_quotes: bool,
    /// CSV: also store empty rows, and rows that repeat the header
    #[arg(long)]
    pub all_rows: bool,
    /// CSV: remove the ' that `quire export` puts before a text such as =1 or +49
    #[arg(long)]
    pub guarded: bool,
    /// The rules of sqlite3's `.import`: a new table has a header and TEXT columns, a quote within a
    /// field is text, and `skip` counts rows.
    #[arg(skip)]
    pub as_sqlite3: bool,
    /// No field means NULL or a blob.
    #[arg(skip)]
    pub keeps_text: bool,
}

impl Options {
    /// Returns the options that are not for CSV alone.
    pub fn for_json(&self) -> Options {
        let Options { encoding, ignore, date_format, .. } = self.clone();
        Options { encoding, ignore, date_format, ..Options::default() }
    }

    /// Rewrites a date of one of the user's forms.
    pub(super) fn iso_date(&self, text: &str, column: &Column) -> Option<String> {
        let is_meant = |name: &String| name.eq_ignore_ascii_case(&column.name);
        let mut forms = self.date_format.iter().filter(|it| it.0.as_ref().is_none_or(is_meant));
        forms.find_map(|(_, form)| spelling::iso_date(text, form))
    }

    /// Returns the columns that are named with a form of dates.
    pub fn date_columns(&self) -> impl Iterator<Item = &str> {
        self.date_format.iter().filter_map(|(name, _)| name.as_deref())
    }

    /// Fails if `--ignore` has a name that is not among the file's `names`, unless the file is empty.
    pub(super) fn check_ignored(&self, names: &[String]) -> Result<()> {
        for ignored in &self.ignore {
            ensure!(
                names.is_empty() || names.iter().any(|it| ignored.eq_ignore_ascii_case(it.trim())),
                "--ignore {} matches no column: the file has {}",
                excerpt(ignored),
                names.iter().map(|name| excerpt(name)).collect::<Vec<_>>().join(", ")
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
        _ if !text.contains('%') => Err("write a form such as %d/%m/%Y"),
        Some((column, form)) => Ok((Some(column.to_owned()), form.to_owned())),
        None if text.split('%').all(|part| part.len() <= 1) => {
            Err("this form also fits numbers: name its column, as in day=%Y%m%d")
        }
        None => Ok((None, text.to_owned())),
    }
}

fn parse_encoding(name: &str) -> Result<&'static Encoding, &'static str> {
    let find = |name: &str| Encoding::for_label_no_replacement(name.as_bytes());
    let found = find(name).or_else(|| find(&name.replace('-', "")));
    found.ok_or("write a name such as windows-1252, iso-8859-2, shift_jis or gbk")
}

pub fn parse_separator(text: &str) -> Result<u8, &'static str> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => Err("a separator is one ASCII character, or the word tab"),
    }
}

/// Returns the text of the file from its beginning, for each pass.
pub type Open<'a> = &'a dyn Fn() -> Result<Box<dyn BufRead + 'a>>;

/// Takes the values of a row, with its line.
pub type Emit<'a> = &'a mut dyn FnMut(u64, &mut Vec<Value>) -> Result<()>;

/// The second pass.
pub type Rows = Box<dyn FnOnce(&mut dyn BufRead, Emit<'_>) -> Result<Remarks> + Send>;

pub struct Plan {
    /// The columns that the file fills. One with a `default` has two values in each row: first a
    /// boolean that says if the row has the column.
    pub columns: Vec<Column>,
    /// What was detected, for the user.
    pub detected: Vec<String>,
    pub rows: Rows,
}
