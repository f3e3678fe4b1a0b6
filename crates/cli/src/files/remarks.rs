//! What the user is told about a file: one line for each kind of remark and each column.
//!
//! *Invariant*: each warning names an option that settles it. `--accept` settles any of them, and
//! keeps the result.

use std::collections::BTreeMap;

use clap::ValueEnum;

use quire_admin::process::shell_word;

use super::column::Column;

/// A kind of note or warning. `--accept` takes the names of the warnings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Remark {
    #[value(skip)]
    EmptyRow,
    #[value(skip)]
    NullRow,
    #[value(skip)]
    EmptyFields,
    #[value(skip)]
    Literal,
    #[value(skip)]
    Date,
    #[value(skip)]
    TruthWords,
    #[value(skip)]
    NestedValue,

    Encoding,
    NoHeader,
    Header,
    Title,
    Ruler,
    RepeatedHeader,
    Totals,
    Footnotes,
    MergedRows,
    UnevenRows,
    LongRows,

    NotNumber,
    NotBoolean,
    NotBlob,
    Bytes,
    MadeText,
    Mixed,
    LostDigits,
    Code,
    Fraction,
    Thousands,
    BorrowedMark,
    OtherMark,
    SameNumber,
    BooleanText,
    NullWord,
    QuotedNull,
    Padded,
    Guarded,
    Quotes,
    Escapes,
    EmptyText,

    OtherDate,
    DayCount,
    Century,
    Zone,
    TwoForms,

    Nested,
    Lists,

    SkippedRows,
    ReplacedRows,
    Wal,
    LostTables,
    Erasures,
}

impl Remark {
    /// Returns what happened, and the way to another result. In the latter, `{column}` and `{text}`
    /// stand for the column's name and the first such value, and `{count}` for their number.
    fn words(self) -> (&'static str, &'static str) {
        const NUMBERS: &str = "--decimal reads numbers such as 1,234.5, --booleans reads words \
                               such as yes/no, and --null names a text for a missing value";
        const AS_TEXT: &str = "a TEXT column keeps them, and --type {column}=TEXT gives a new \
                               table one";
        const MARK: &str = "name the mark with --decimal comma or --decimal point";
        match self {
            Remark::EmptyRow => ("empty rows were skipped", "--all-rows keeps them"),
            Remark::NullRow => ("empty lines were stored as NULL", ""),
            Remark::EmptyFields => ("empty fields after the last column were dropped", ""),
            Remark::Literal => ("values were read as NULL or as bytes", "quotes keep them text"),
            Remark::Date => ("dates were rewritten as YYYY-MM-DD", ""),
            Remark::TruthWords => {
                ("true and false stayed text", "--type {column}=BOOLEAN stores 1 and 0")
            }
            Remark::NestedValue => ("lists of objects were stored as JSON text", ""),

            Remark::Encoding => (
                "the file has UTF-8 characters, which --encoding turns into others",
                "leave out --encoding, and correct the lines that are then refused",
            ),
            Remark::NoHeader => {
                ("the first row was stored, but may be a header", "use --header or --no-header")
            }
            Remark::Header => {
                ("the first row names the columns, but may be data", "use --header or --no-header")
            }
            Remark::Title => (
                "a line with several fields was skipped as a title, but may be the header",
                "--skip 0 keeps it",
            ),
            Remark::Footnotes => (
                "last lines that look like notes were stored",
                "--skip-last {count} leaves them out",
            ),
            Remark::Bytes => {
                ("values such as x'00' were read as bytes", "quotes in the file keep them text")
            }
            Remark::Ruler => ("a row of dashes was stored", "--skip-first 1 leaves it out"),
            Remark::RepeatedHeader => ("repeated headers were skipped", "--all-rows keeps them"),
            Remark::Totals => {
                ("a last row that looks like totals was stored", "--skip-last 1 leaves it out")
            }
            Remark::MergedRows => {
                ("quotes enclose lines that look like rows", "--no-quotes reads them as rows")
            }
            Remark::UnevenRows => (
                "only some rows end with a spare separator, so a separator in a value may have \
                 shifted their fields",
                "put such a value in quotes, or use --pad",
            ),
            Remark::LongRows => (
                "rows have more values than the header has names, so values may be in the wrong \
                 column",
                "--columns names all columns",
            ),

            Remark::NotNumber => ("values stayed text in a number column", NUMBERS),
            Remark::NotBoolean => (
                "values stayed text in a BOOLEAN column",
                "--booleans names the words for 1 and 0, as in --booleans yes/no",
            ),
            Remark::NotBlob => (
                "values in a BLOB column are not hexadecimal bytes",
                "--type {column}=TEXT stores all its values as text",
            ),
            Remark::MadeText => (
                "the type is TEXT, because values are no plain numbers",
                "--decimal reads numbers such as 1,234.5, --null names a text for a missing \
                 value, and --type {column}=TEXT or =NUMERIC sets the type",
            ),
            Remark::Mixed => {
                ("texts stand among numbers", "--type {column}=TEXT or =NUMERIC sets one type")
            }
            Remark::LostDigits => ("numbers lost leading zeros or last digits", AS_TEXT),
            Remark::Code => ("values that may be codes became numbers", AS_TEXT),
            Remark::Fraction => ("fractions were stored in an INTEGER column", ""),
            Remark::Thousands => {
                ("a point was read as the decimal mark, but may group thousands", MARK)
            }
            Remark::BorrowedMark => {
                ("numbers were read with the decimal comma of another column", MARK)
            }
            Remark::OtherMark => {
                ("numbers were read with a decimal point, despite the decimal comma", AS_TEXT)
            }
            Remark::SameNumber => {
                ("values such as 1.10 and 1.1 become one number, but may differ", AS_TEXT)
            }
            Remark::BooleanText => ("true and false became the texts 1 and 0", ""),
            Remark::NullWord => (
                "a word for a missing value stayed text",
                "--null {text} reads it as NULL in all columns, and --null-in {column}={text} in \
                 this one",
            ),
            Remark::QuotedNull => (
                "values in quotes became NULL, but other columns have that word without quotes",
                "name each column with --null-in, instead of --null",
            ),
            Remark::Padded => ("values kept the blanks around them", "--trim removes those"),
            Remark::Guarded => ("values kept a ' before a sign", "--guarded removes it"),
            Remark::Quotes => (
                "values kept their quotes",
                "--quote \"'\" removes single ones, and --no-quotes keeps double ones",
            ),
            Remark::Escapes => (
                "texts kept backslashes that may be escapes of PostgreSQL or MySQL",
                "--escapes decodes them",
            ),
            Remark::EmptyText => (
                "empty fields became NULL, although the file has \\N for that",
                "--escapes keeps them as empty texts",
            ),

            Remark::OtherDate => (
                "dates stayed in a form that SQLite cannot read",
                "--date-format names their form, as in --date-format {column}=%d/%m/%Y",
            ),
            Remark::DayCount => (
                "values look like a spreadsheet's numbers for dates",
                "--date-format {column}=spreadsheet converts them",
            ),
            Remark::Century => (
                "years of two digits were read as 1970 to 2069",
                "--first-year names the earliest year, as in --first-year 1930",
            ),
            Remark::Zone => ("times lost the name of their zone", ""),
            Remark::TwoForms => (
                "dates fit two forms, and were read by the first",
                "give the column one form, with --date-format {column}=FORM",
            ),

            Remark::Nested => (
                "nested objects were stored as JSON text, not as rows",
                "--rows-in {column} reads the rows in this key, and --transpose reads each key as \
                 a column",
            ),
            Remark::Lists => (
                "the only row has a list in each column",
                "--transpose makes a row of each position",
            ),

            Remark::SkippedRows => ("ON CONFLICT IGNORE or a trigger took rows", ""),
            Remark::ReplacedRows => ("ON CONFLICT REPLACE removed rows with the same key", ""),
            Remark::Wal => (
                "the file is in WAL mode, and the commits in its -wal file are missing from a pipe \
                 or a compressed copy",
                "import the original by its path",
            ),
            Remark::LostTables => (
                "--replace removes tables or rows that the file lacks",
                "to keep them, import the file under another name",
            ),
            Remark::Erasures => ("erased keys may work again", ""),
        }
    }
}

/// One line for the user.
#[derive(Clone, Debug)]
pub struct Finding {
    remark: Remark,
    what: String,
    advice: String,
}

impl Finding {
    /// Makes a finding about a whole file.
    pub fn new(remark: Remark, detail: &str) -> Finding {
        let (what, advice) = remark.words();
        Finding { remark, what: format!("{what} ({detail})"), advice: advice.to_owned() }
    }

    pub fn is_warning(&self, accepted: &[Remark]) -> bool {
        self.remark.to_possible_value().is_some() && !accepted.contains(&self.remark)
    }

    pub fn line(&self, accepted: &[Remark]) -> String {
        let Finding { remark, what, advice } = self;
        let advice = if advice.is_empty() { String::new() } else { format!("; {advice}") };
        match remark.to_possible_value() {
            None => format!("note: {what}{advice}"),
            Some(_) if accepted.contains(remark) => format!("note: {what}"),
            Some(name) => {
                format!("warning: {what}{advice}; if it is right, use --accept {}", name.get_name())
            }
        }
    }
}

/// The values or rows of one kind in one column.
#[derive(Debug)]
struct Occurrences {
    count: u64,
    first_line: u64,
    first_text: String,
}

#[derive(Debug, Default)]
pub struct Remarks(BTreeMap<(Remark, Option<usize>), Occurrences>);

impl Remarks {
    pub(super) fn add(&mut self, remark: Remark, column: Option<usize>, line: u64, text: &str) {
        let first = || Occurrences {
            count: 0,
            first_line: line,
            first_text: text[..text.floor_char_boundary(2 * EXCERPT_BYTES)].to_owned(),
        };
        self.0.entry((remark, column)).or_insert_with(first).count += 1;
    }

    /// Gives the remarks of one kind about whole rows another kind.
    pub(super) fn change(&mut self, from: Remark, to: Option<Remark>) {
        if let Some(occurrences) = self.0.remove(&(from, None))
            && let Some(to) = to
        {
            self.0.insert((to, None), occurrences);
        }
    }

    pub fn findings(&self, columns: &[Column]) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (&(remark, column), Occurrences { count, first_line, first_text }) in &self.0 {
            let mut detail = format!("{count}, first in line {first_line}");
            if !first_text.is_empty() {
                detail = format!("{detail}: {}", excerpt(first_text));
            }

            let mut finding = Finding::new(remark, &detail);
            finding.advice = finding.advice.replace("{count}", &count.to_string());
            if let Some(at) = column {
                let name = &columns[at].name;
                finding.what = format!("column {name}: {}", finding.what);
                finding.advice = finding
                    .advice
                    .replace("{text}", &shell_word(first_text.trim()))
                    .replace("{column}", &shell_word(name));
            }
            findings.push(finding);
        }
        findings
    }
}

const EXCERPT_BYTES: usize = 60;

/// Returns the beginning of a user's text in quotes, with its control characters escaped.
pub(super) fn excerpt(text: &str) -> String {
    let start = &text[..text.floor_char_boundary(EXCERPT_BYTES)];
    format!("{start:?}{}", if start.len() < text.len() { ".." } else { "" })
}
