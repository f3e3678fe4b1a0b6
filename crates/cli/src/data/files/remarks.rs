//! The diagnostics of an import: what the user is told about a file.
//!
//! *Invariant*: a remark that may mean a wrong result stops the import, and names the option that
//! resolves it. All others only say what was done.

/// Most columns that one line names.
const NAMED_MAX: usize = 5;

const EXCERPT_BYTES: usize = 60;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Severity {
    /// Says what was done.
    #[default]
    Note,
    /// Reports something that is skipped on purpose. It is an error only with `--strict`.
    Omission,
    /// The file is broken or ambiguous, so nothing is stored.
    Refusal,
}

/// A kind of remark about rows, or about a whole file. Those about values are in `choice`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Remark {
    /// The name for `--accept`.
    pub kind: &'static str,
    severity: Severity,
    what: &'static str,
    advice: &'static str,
}

const fn refusal(kind: &'static str, what: &'static str, advice: &'static str) -> Remark {
    Remark { kind, severity: Severity::Refusal, what, advice }
}

const fn omission(kind: &'static str, what: &'static str) -> Remark {
    Remark { kind, severity: Severity::Omission, what, advice: "" }
}

const fn note(what: &'static str) -> Remark {
    Remark { kind: "", severity: Severity::Note, what, advice: "" }
}

const HEADER_ADVICE: &str = "use --header if it names the columns, or --no-header if it is data";

pub(crate) const ENCODING: Remark = refusal(
    "encoding",
    "the file has UTF-8 characters, which --encoding turns into others",
    "use --accept encoding if that is right, or else correct the lines that are not UTF-8",
);
pub const NUL_BYTES: Remark = refusal(
    "zeros",
    "a row has a run of NUL bytes, as a crash leaves them in place of other rows",
    "use --accept zeros if they are data",
);
pub(crate) const SEPARATOR: Remark = refusal(
    "separator",
    "the commas may be the decimal marks of one column",
    "use --separator tab for one column, or --separator , for two",
);
pub(crate) const NO_HEADER: Remark =
    refusal("no-header", "the first row has numbers, but may be a header", HEADER_ADVICE);
pub const HEADER: Remark =
    refusal("header", "the first row has words, but may be data", HEADER_ADVICE);
pub const UNITS: Remark = refusal(
    "units",
    "the row below the header may have units, or the rest of the header",
    "use --skip-first 1 to leave it out, or --accept units if it is data",
);
pub(crate) const LIKE_HEADER: Remark = refusal(
    "like-header",
    "a row repeats the header",
    "use --all-rows if it is data, or --no-header if the first line is data too",
);
pub(crate) const TOTALS: Remark =
    refusal("totals", "a row may have totals, a balance or a note", "");
pub(crate) const SUBTOTALS: Remark = refusal(
    "subtotals",
    "a row has the totals of the rows above it",
    "remove such rows, or use --accept subtotals to store them",
);
pub(crate) const MERGED_ROWS: Remark = refusal(
    "merged-rows",
    "quotes enclose lines that look like rows",
    "use --no-quotes to read them as rows, or --accept merged-rows for one value",
);
pub(crate) const UNEVEN_ROWS: Remark = refusal(
    "uneven-rows",
    "only some rows end with a spare separator, so one in a value may have shifted \
     their fields",
    "put such a value in quotes, or use --pad if no field has shifted",
);
pub(crate) const MOVED_NAME: Remark = refusal(
    "moved-name",
    "--columns has a name of the header at another position",
    "give --columns in the order of the file, or use --accept moved-name",
);
pub(crate) const QUOTES: Remark = refusal(
    "quotes",
    "most values are in single quotes",
    "use --quote \"'\" to remove them, or --accept quotes to keep them",
);
pub(crate) const LOST_QUOTES: Remark = refusal(
    "lost-quotes",
    "a value is in quotes, although others have quotes as data",
    "use --no-quotes to keep them, or --quote '\"' to remove them",
);
pub(crate) const ESCAPES: Remark = refusal(
    "escapes",
    "backslashes may be the escapes of PostgreSQL or MySQL",
    "use --escapes to decode them, or --accept escapes to keep them",
);
pub(crate) const NESTED: Remark = refusal(
    "nested",
    "the only object may be a row, or have the rows",
    "take the rows out of it, as `jq` can, or use --accept nested for one row",
);
pub const LISTS: Remark = refusal(
    "lists",
    "each key of the only object may have a whole column",
    "use --transpose to read it so, or --accept lists for one row",
);
pub(crate) const LOST_DIGITS: Remark = refusal(
    "lost-digits",
    "a number would lose digits",
    "a TEXT column keeps a value in quotes, and --accept lost-digits stores the number",
);

pub const DAMAGED: Remark = refusal(
    "damaged",
    "the dump says that its database was damaged, so rows are missing",
    "sqlite3's `.recover` may find more of them, and --accept damaged stores the rest",
);
pub const TRUNCATED: Remark = refusal(
    "cut",
    "the last INSERT has no semicolon, so the dump may be cut short",
    "use --accept cut if it is whole",
);
pub(crate) const OVERWRITTEN: Remark = refusal(
    "overwritten",
    "DROP TABLE IF EXISTS removes rows that the dump has stored",
    "give one of the two tables another name, or use --accept overwritten",
);
pub(crate) const MYSQL_COMMENT: Remark = refusal(
    "mysql-comment",
    "a comment has SQL that only MySQL runs, such as that of a view",
    "use --accept mysql-comment to leave it out",
);
pub(crate) const HEX_NUMBER: Remark = refusal(
    "hex-number",
    "SQLite reads a value such as 0x41 as a number, and MySQL as bytes",
    "use --escapes for bytes, or --accept hex-number for a number",
);
pub const WAL: Remark = refusal(
    "wal",
    "the file is in WAL mode, and a pipe, a compressed copy or a link lacks the \
     commits in its -wal file",
    "import the original by its path, or use --accept wal if it has no such file",
);
pub(crate) const UNFINISHED: Remark = refusal(
    "unfinished",
    "another import into this table has not finished, and its rows may be in this \
     file too",
    "go on with that import, or use --restart to forget it",
);
pub(crate) const MISSING_ROWS: Remark = refusal(
    "missing-rows",
    "the table lacks rows that the unfinished import has stored",
    "delete the others and use --restart, or go on with --accept missing-rows",
);

pub(crate) const TITLE: Remark =
    omission("title", "lines above the header were skipped as a title");
pub(crate) const REPEATED_HEADER: Remark =
    omission("repeated-header", "repeated headers were skipped");
pub(crate) const FOOTNOTES: Remark =
    omission("footnotes", "lines below the table were skipped as notes");
pub(crate) const SKIPPED_TOTALS: Remark =
    omission("skipped-totals", "the row of totals was skipped");
pub(crate) const LONG_ROWS: Remark =
    omission("long-rows", "rows have more values than the header has names");
pub(crate) const NULL_ROW: Remark = omission("null-row", "empty lines became rows without a value");
pub(crate) const OTHER_KEYS: Remark =
    omission("other-keys", "the keys beside the rows were not stored");
pub const ROLLBACK: Remark = omission("rollback", "ROLLBACK took back statements of the dump");
pub const TEMPORARY: Remark = omission("temporary", "temporary or attached tables were not stored");
pub(crate) const COLLATION: Remark =
    omission("collation", "columns have a collation that Quire lacks, and cannot be sorted");
pub(crate) const SKIPPED_ROWS: Remark =
    omission("skipped-rows", "ON CONFLICT IGNORE or a trigger took rows");
pub(crate) const REPLACED_ROWS: Remark =
    omission("replaced-rows", "ON CONFLICT REPLACE removed rows with the same key");
pub(crate) const ONLY_INDEX: Remark =
    omission("only-index", "the table stores only an index of the rows, and not their values");
pub(crate) const LOST_TABLES: Remark =
    omission("lost-tables", "--replace removes tables, columns or rows that the file lacks");
pub(crate) const ERASURES: Remark = omission("erasures", "erased keys may work again");

pub(crate) const EMPTY_ROW: Remark = note("empty rows were skipped");
pub(crate) const SKIPPED_LINE: Remark = note("lines were left out");
pub(crate) const STALE_INDEX: Remark = note("a stale index of FTS5 was rebuilt");
pub const JOURNAL: Remark = note("a pipe or a compressed copy lacks the -journal of a file in use");

/// A value of the file and its line, to quote in a message.
#[derive(Clone, Debug)]
pub(crate) struct Example {
    pub line: u64,
    pub text: String,
}

impl Example {
    pub(crate) fn new(line: u64, text: &str) -> Example {
        Example { line, text: text[..text.floor_char_boundary(2 * EXCERPT_BYTES)].to_owned() }
    }

    pub(super) fn location(&self) -> String {
        match &*self.text {
            "" => format!("line {}", self.line),
            text => format!("line {}: {}", self.line, excerpt(text)),
        }
    }
}

/// One diagnostic, printed as one line.
#[derive(Clone, Debug, Default)]
pub struct FileFinding {
    pub kind: &'static str,
    pub severity: Severity,
    /// Empty for a finding about whole rows, or the whole file.
    pub columns: Vec<String>,
    pub what: String,
    pub advice: String,
}

impl FileFinding {
    pub fn new(remark: Remark, detail: &str) -> FileFinding {
        let Remark { kind, severity, what, advice } = remark;
        let what = format!("{what} ({detail})");
        FileFinding { kind, severity, columns: Vec::new(), what, advice: advice.to_owned() }
    }

    pub(crate) fn at(remark: Remark, example: &Example) -> FileFinding {
        FileFinding::new(remark, &example.location())
    }

    pub fn text(&self) -> String {
        let FileFinding { columns, what, .. } = self;
        let names = columns[..columns.len().min(NAMED_MAX)].join(", ");
        match columns.len() {
            0 => what.clone(),
            1 => format!("column {names}: {what}"),
            2..=NAMED_MAX => format!("columns {names}: {what}"),
            count => format!("columns {names} and {} more: {what}", count - NAMED_MAX),
        }
    }
}

/// Joins the findings that say the same about several columns.
pub(crate) fn merged(findings: Vec<FileFinding>) -> Vec<FileFinding> {
    let mut all: Vec<FileFinding> = Vec::new();
    for finding in findings {
        match all.iter_mut().find(|it| it.what == finding.what && it.advice == finding.advice) {
            Some(same) => same.columns.extend(finding.columns),
            None => all.push(finding),
        }
    }
    all
}

/// The number and the first example of each kind of remark about rows or statements.
#[derive(Debug, Default)]
pub struct Remarks {
    counted: Vec<(Remark, u64, Example)>,
    /// The first refusal of a row that may have totals. Its advice depends on where the row is.
    pub totals: Option<FileFinding>,
}

impl Remarks {
    pub(crate) fn add(&mut self, remark: Remark, line: u64, text: &str) {
        match self.counted.iter_mut().find(|(known, ..)| *known == remark) {
            Some((_, count, _)) => *count += 1,
            None => self.counted.push((remark, 1, Example::new(line, text))),
        }
    }

    pub fn findings(&self) -> Vec<FileFinding> {
        let finding = |(remark, count, first): &(Remark, u64, Example)| match count {
            1 => FileFinding::at(*remark, first),
            _ => FileFinding::new(*remark, &format!("{count}, first in {}", first.location())),
        };
        self.totals.iter().cloned().chain(self.counted.iter().map(finding)).collect()
    }
}

/// Returns the beginning of a user's text in quotes, with its control characters escaped.
pub(super) fn excerpt(text: &str) -> String {
    let start = &text[..text.floor_char_boundary(EXCERPT_BYTES)];
    format!("{start:?}{}", if start.len() < text.len() { ".." } else { "" })
}
