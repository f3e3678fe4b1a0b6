//! What the user is told about a file: one line for each kind of remark.
//!
//! *Invariant*: each warning names options that settle it in all columns that it names. `--accept`
//! settles any warning, and keeps the result.

use std::collections::{BTreeMap, BTreeSet};

use clap::ValueEnum;

use crate::process::shell_word;

use super::column::Column;
use super::values::cures::Cures;

/// Most columns that one line names.
const NAMED_MAX: usize = 5;

/// Most times that one advice repeats an option.
const REPEATS_MAX: usize = 20;

/// A kind of note or warning. `--accept` takes the names of the warnings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Remark {
    #[value(skip)]
    EmptyRow,
    #[value(skip)]
    EmptyFields,
    #[value(skip)]
    Literal,
    #[value(skip)]
    Date,
    #[value(skip)]
    TruthWords,
    #[value(skip)]
    TruthNumbers,
    #[value(skip)]
    KeptCodes,
    #[value(skip)]
    NestedValue,
    #[value(skip)]
    SkippedLine,
    #[value(skip)]
    LastZero,
    #[value(skip)]
    Journal,
    /// A value that no form of dates fits. See `Remarks::settle_dates`.
    #[value(skip)]
    NoDate,

    Encoding,
    Zeros,
    Separator,
    NoHeader,
    Header,
    Title,
    Ruler,
    RepeatedHeader,
    LikeHeader,
    Totals,
    Footnotes,
    MergedRows,
    UnevenRows,
    LongRows,
    NullRow,
    SkippedData,
    OtherName,
    MovedName,

    NotNumber,
    NotBoolean,
    NotBlob,
    Bytes,
    ViewBytes,
    MadeText,
    Mixed,
    LostDigits,
    Code,
    MinusZero,
    Shortened,
    Fraction,
    Thousands,
    BorrowedMark,
    DecimalComma,
    OtherMark,
    SameNumber,
    BooleanText,
    NullWord,
    QuotedNull,
    Padded,
    Guarded,
    Quotes,
    LostQuotes,
    Escapes,
    EmptyText,

    OtherDate,
    DayCount,
    Century,
    Zone,
    TwoForms,
    UnusedForm,
    CodeAsDate,

    Nested,
    Lists,
    OtherKeys,

    Rollback,
    Damaged,
    Cut,
    StaleIndex,
    Overwritten,
    MysqlComment,
    Temporary,
    HexNumber,

    SkippedRows,
    ReplacedRows,
    OnlyIndex,
    Unfinished,
    MissingRows,
    Wal,
    LostTables,
    Erasures,
}

impl Remark {
    /// True when the value was read by a form of dates.
    pub(super) fn is_of_date(self) -> bool {
        matches!(self, Remark::Date | Remark::Century | Remark::Zone | Remark::TwoForms)
    }

    /// Returns what happened, and the way to another result. In the latter, `{column}` and `{text}`
    /// stand for the column's name and the first such value, and `{count}` for their number. An option
    /// in square brackets is repeated for each column.
    fn words(self) -> (&'static str, &'static str) {
        const AS_TEXT: &str = "a TEXT column keeps them, and [--type {column}=TEXT] gives a new \
                               table one";
        const MARK: &str = "name the mark with --decimal comma or --decimal point";
        match self {
            Remark::EmptyRow => ("empty rows were skipped", "--all-rows keeps them"),
            Remark::NullRow => (
                "empty lines became rows without a value",
                "remove them if they are no rows, because an INTEGER PRIMARY KEY gives each a number",
            ),
            Remark::EmptyFields => ("empty fields after the last column were dropped", ""),
            Remark::Literal => ("values were read as NULL or as bytes", "quotes keep them text"),
            Remark::Date => ("dates were rewritten as YYYY-MM-DD", ""),
            Remark::TruthWords => {
                ("true and false stayed text", "[--type {column}=BOOLEAN] stores 1 and 0")
            }
            Remark::TruthNumbers => ("true and false became 1 and 0", "a TEXT column keeps them"),
            Remark::KeptCodes => ("values that look like codes stayed text", ""),
            Remark::NestedValue => ("lists of objects were stored as JSON text", ""),
            Remark::SkippedLine => ("lines were left out", ""),
            Remark::LastZero => ("fractions lost the zeros at their end", AS_TEXT),
            Remark::Journal => (
                "a pipe or a compressed copy lacks the file's -journal, and may then have half of \
                 a transaction",
                "import a file that is in use by its path",
            ),
            Remark::NoDate => ("values are no dates", ""),

            Remark::Encoding => (
                "the file has UTF-8 characters, which --encoding turns into others",
                "leave out --encoding, and correct the lines that are then refused",
            ),
            Remark::OtherName => (
                "the values came from a name with other signs or numbers",
                "add a column of that name, or leave its values out with [--ignore={text}]",
            ),
            Remark::MovedName => (
                "--columns has a name of the header at another position, so its values went into \
                 another column",
                "give --columns in the order of the file",
            ),
            Remark::Separator => (
                "commas were read as separators, but may be the decimal marks of one column",
                "--separator tab reads one column",
            ),
            Remark::NoHeader => {
                ("the first row was stored, but may be a header", "use --header or --no-header")
            }
            Remark::Header => {
                ("the first row names the columns, but may be data", "use --header or --no-header")
            }
            Remark::Title => (
                "lines above the header were skipped as a title",
                "--no-header stores them as data, --skip 0 takes the first for the header, and \
                 --skip LINES says how many to skip",
            ),
            Remark::Footnotes => (
                "last lines that look like notes were stored",
                "--skip-last {count} leaves them out",
            ),
            Remark::Bytes => {
                ("values such as x'00' were read as bytes", "quotes in the file keep them text")
            }
            Remark::ViewBytes => (
                "values were read as hexadecimal bytes, but this column of a view may have no type",
                "[--type {column}=TEXT], =NUMERIC or =BLOB says what they are",
            ),
            Remark::Ruler => ("a row of dashes was stored", "--skip-first 1 leaves it out"),
            Remark::RepeatedHeader => ("repeated headers were skipped", "--all-rows keeps them"),
            Remark::LikeHeader => (
                "rows that repeat the header were stored",
                "use --no-header if the first line is data too, or import each part by itself if \
                 files were joined",
            ),
            Remark::Totals => {
                ("a last row that looks like totals was stored", "--skip-last 1 leaves it out")
            }
            Remark::MergedRows => {
                ("quotes enclose lines that look like rows", "--no-quotes reads them as rows")
            }
            Remark::UnevenRows => (
                "only some rows end with a spare separator, so a separator in a value may have \
                 shifted their fields",
                "put such a value in quotes, or use --pad if no field has shifted",
            ),
            Remark::LongRows => (
                "rows have more values than the header has names, so values may be in the wrong \
                 column",
                "--columns names all columns",
            ),
            Remark::SkippedData => (
                "lines that look like data were left out",
                "--skip-first does not count empty rows, nor does --skip-last those at the very \
                 end, so lower the number",
            ),

            Remark::NotNumber => ("values stayed text in a number column", AS_TEXT),
            Remark::NotBoolean => (
                "values in a column for booleans are neither true nor false",
                "--booleans COLUMN=TRUE/FALSE names any words for 1 and 0, and --null-in a value \
                 for none",
            ),
            Remark::NotBlob => (
                "values in a BLOB column are not hexadecimal bytes",
                "[--type {column}=TEXT] stores all its values as text",
            ),
            Remark::MadeText => (
                "the type is TEXT, because values are no plain numbers",
                "[--type {column}=TEXT] confirms the type",
            ),
            Remark::Mixed => {
                ("texts stand among numbers", "[--type {column}=TEXT] or =NUMERIC sets one type")
            }
            Remark::LostDigits => ("numbers lost leading zeros or last digits", AS_TEXT),
            Remark::Code => ("values that may be codes became numbers", AS_TEXT),
            Remark::MinusZero => ("-0 lost its sign", AS_TEXT),
            Remark::Shortened => (
                "numbers with an exponent may be long ones that a spreadsheet has rounded",
                "save the file again with all their digits",
            ),
            Remark::DecimalComma => (
                "a comma was read as the decimal mark, but may separate the items of a list",
                "--decimal comma confirms it, and [--type {column}=TEXT] keeps the texts",
            ),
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
                ("values such as 1.10 become 1.1, but may be versions, months or lists", AS_TEXT)
            }
            Remark::BooleanText => ("true and false became 1 and 0", ""),
            Remark::NullWord => (
                "a word for a missing value stayed text",
                "[--null {text}] reads it as NULL in all columns, and [--null-in {column}={text}] \
                 only there",
            ),
            Remark::QuotedNull => (
                "values in quotes became NULL, but other columns have that word without quotes",
                "name each column with --null-in, instead of --null",
            ),
            Remark::Zeros => (
                "rows have a run of NUL bytes",
                "a crash or an unfinished download leaves those in place of other rows",
            ),
            Remark::Padded => ("values kept the blanks around them", "--trim removes those"),
            Remark::Guarded => ("values kept a ' before a sign", "--guarded removes it"),
            Remark::Quotes => (
                "values kept their quotes",
                "--quote \"'\" removes single ones, and --no-quotes keeps double ones",
            ),
            Remark::LostQuotes => (
                "values lost the quotes around them, although other values have quotes as data",
                "--no-quotes keeps them",
            ),
            Remark::Escapes => (
                "texts kept backslashes that may be escapes of PostgreSQL or MySQL",
                "--escapes decodes them",
            ),
            Remark::EmptyText => (
                "empty fields became NULL, although the file has \\N for that",
                "--escapes keeps them as empty texts",
            ),

            Remark::OtherDate => ("dates stayed in a form that SQLite cannot read", ""),
            Remark::DayCount => (
                "values look like a spreadsheet's numbers for dates",
                "[--date-format {column}=spreadsheet] converts them",
            ),
            Remark::Century => (
                "years of two digits were read as 1970 to 2069",
                "--first-year names the earliest year, as in --first-year 1930",
            ),
            Remark::Zone => (
                "times lost the name of their zone",
                "--zone gives each name its offset, as in --zone PST=-08:00",
            ),
            Remark::TwoForms => (
                "dates fit two forms, and were read by the first",
                "name the column of each form, and give a column only one: \
                 [--date-format {column}=FORM]",
            ),
            Remark::CodeAsDate => (
                "values were rewritten as dates, but may be codes or versions",
                "give the form only to the columns of dates: --date-format COLUMN=FORM",
            ),
            Remark::UnusedForm => (
                "--date-format fits no value of the file",
                "correct the form, and name its column to see the values that do not fit",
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
            Remark::OtherKeys => ("the keys beside that of --rows-in were not stored", ""),

            Remark::Rollback => ("ROLLBACK took back statements of the dump", ""),
            Remark::Damaged => (
                "the dump says that its database was damaged, so rows are missing",
                "sqlite3's `.recover` may find more of them",
            ),
            Remark::Cut => ("the last INSERT has no semicolon, so the dump may be cut short", ""),
            Remark::StaleIndex => (
                "an index of FTS5 does not fit its content, so a search finds wrong rows",
                "make the dump with `.dump --preserve-rowids`, or rebuild the index",
            ),
            Remark::Overwritten => (
                "DROP TABLE IF EXISTS removed rows that the dump had stored",
                "to keep them, give one of the two tables another name",
            ),
            Remark::MysqlComment => (
                "SQL in comments for MySQL, such as that of views, was not run",
                "create these objects with `quire sql`",
            ),
            Remark::Temporary => (
                "temporary or attached tables were not stored",
                "to keep them, let the dump create them as ordinary tables",
            ),
            Remark::HexNumber => (
                "values such as 0x41 became numbers, but MySQL means bytes by them",
                "--escapes reads them as MySQL does",
            ),

            Remark::SkippedRows => ("ON CONFLICT IGNORE or a trigger took rows", ""),
            Remark::ReplacedRows => ("ON CONFLICT REPLACE removed rows with the same key", ""),
            Remark::OnlyIndex => (
                "the table stores only an index of the rows, and not their values",
                "import them into the table that its option content names",
            ),
            Remark::Unfinished => (
                "another import into this table has not finished, and its rows may be in this \
                 file too",
                "go on with that import, or use --restart to forget it",
            ),
            Remark::MissingRows => (
                "the table lacks rows that the unfinished import has stored",
                "to store all rows again, delete the others and use --restart",
            ),
            Remark::Wal => (
                "the file is in WAL mode, and the commits in its -wal file are missing from a pipe, \
                 a compressed copy or a link",
                "import the original by its path, with the -wal file beside it",
            ),
            Remark::LostTables => (
                "--replace removes tables, columns or rows that the file lacks",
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
        // Kept blanks lose nothing, but scripts may name them in `--accept`.
        let is_note = self.remark.to_possible_value().is_none() || self.remark == Remark::Padded;
        !is_note && !accepted.contains(&self.remark)
    }

    pub fn line(&self, accepted: &[Remark]) -> String {
        let Finding { remark, what, advice } = self;
        let advice = if advice.is_empty() { String::new() } else { format!("; {advice}") };
        match remark.to_possible_value() {
            Some(name) if self.is_warning(accepted) => {
                format!("warning: {what}{advice}; if it is right, use --accept {}", name.get_name())
            }
            _ if accepted.contains(remark) => format!("note: {what}"),
            _ => format!("note: {what}{advice}"),
        }
    }
}

/// The values or rows of one kind in one column.
#[derive(Debug)]
struct Occurrences {
    count: u64,
    first_line: u64,
    first_text: String,
    /// The different words of [`Remark::NullWord`]. Each needs an option of its own.
    null_words: BTreeSet<String>,
    cures: Cures,
}

#[derive(Debug, Default)]
pub struct Remarks(BTreeMap<(Remark, Option<usize>), Occurrences>);

impl Remarks {
    pub(crate) fn add(&mut self, remark: Remark, column: Option<usize>, line: u64, text: &str) {
        let first = || Occurrences {
            count: 0,
            first_line: line,
            first_text: text[..text.floor_char_boundary(2 * EXCERPT_BYTES)].to_owned(),
            null_words: BTreeSet::new(),
            cures: Cures::default(),
        };
        let occurrences = self.0.entry((remark, column)).or_insert_with(first);
        occurrences.count += 1;
        occurrences.cures.add(remark, text);

        let words = &mut occurrences.null_words;
        if remark == Remark::NullWord && words.len() < NAMED_MAX && !words.contains(text.trim()) {
            words.insert(text.trim().to_owned());
        }
    }

    /// Gives the remarks of one kind about whole rows another kind.
    pub(super) fn change(&mut self, from: Remark, to: Option<Remark>) {
        if let Some(occurrences) = self.0.remove(&(from, None))
            && let Some(to) = to
        {
            self.0.insert((to, None), occurrences);
        }
    }

    /// Judges the values that no form of dates fits, after the last row. They are wrong dates if
    /// their column has right ones. If no column has, the form is wrong.
    pub(crate) fn settle_dates(&mut self) {
        let columns_with = |is_meant: fn(Remark) -> bool| -> Vec<Option<usize>> {
            let keys = self.0.keys().filter(|(remark, _)| is_meant(*remark));
            keys.map(|(_, column)| *column).collect()
        };
        let with_dates = columns_with(Remark::is_of_date);
        let with_warning = columns_with(|remark| remark == Remark::OtherDate);
        let is_unused = with_dates.is_empty() && with_warning.is_empty();

        for column in columns_with(|remark| remark == Remark::NoDate) {
            let Some(misfits) = self.0.remove(&(Remark::NoDate, column)) else { continue };
            if is_unused {
                self.0.entry((Remark::UnusedForm, None)).or_insert(misfits);
            } else if with_dates.contains(&column) {
                let others = self.0.entry((Remark::OtherDate, column)).and_modify(|others| {
                    others.count += misfits.count;
                    others.cures.add_dates(&misfits.cures);
                });
                others.or_insert(misfits);
            }
        }
    }

    pub fn findings(&self, columns: &[Column]) -> Vec<Finding> {
        let mut by_kind = BTreeMap::<Remark, Vec<Place<'_>>>::new();
        for (&(remark, column), found) in &self.0 {
            let column = column.map(|at| columns[at].name.as_str());
            by_kind.entry(remark).or_default().push(Place { column, found });
        }
        by_kind.iter().map(|(remark, places)| summary(*remark, places)).collect()
    }
}

/// Where remarks of one kind were made: in a column, or about whole rows.
struct Place<'a> {
    column: Option<&'a str>,
    found: &'a Occurrences,
}

impl Place<'_> {
    /// Returns a part of an advice for this column, once for each text that it may name.
    fn fill(&self, part: &str) -> Vec<String> {
        let Some(column) = self.column.map(shell_word) else { return Vec::new() };
        let texts = std::iter::once(&self.found.first_text).chain(&self.found.null_words);
        let words = texts.map(|text| shell_word(text.trim()));
        words.map(|word| part.replace("{text}", &word).replace("{column}", &column)).collect()
    }
}

/// Makes one finding of all `places`. The first of them is its example.
fn summary(remark: Remark, places: &[Place<'_>]) -> Finding {
    let Occurrences { first_line, first_text, .. } = places[0].found;
    let count: u64 = places.iter().map(|place| place.found.count).sum();
    let mut detail = format!("{count}, first in line {first_line}");
    if !first_text.is_empty() {
        detail = format!("{detail}: {}", excerpt(first_text));
    }
    let Finding { what, advice, .. } = Finding::new(remark, &detail);

    let names: Vec<&str> = places.iter().filter_map(|place| place.column).collect();
    let what = match names.len() {
        0 => what,
        1 => format!("column {}: {what}", names[0]),
        _ => format!("columns {}: {what}", listed(&names)),
    };

    let advice = match names.first() {
        Some(_) => fill(&advice, places),
        // The types of a dump stand in its own SQL.
        None if advice.contains("{column}") => {
            "a TEXT column keeps values that are in quotes".to_owned()
        }
        None => advice.replace("{count}", &count.to_string()),
    };
    let mut parts = cures(remark, places);
    parts.push(advice);
    parts.retain(|part| !part.is_empty());
    Finding { remark, what, advice: parts.join("; ") }
}

/// Puts the columns and their values into an advice of [`Remark::words`].
fn fill(advice: &str, places: &[Place<'_>]) -> String {
    let mut filled = String::new();
    for (at, part) in advice.split(['[', ']']).enumerate() {
        let mut forms = places.iter().flat_map(|place| place.fill(part));
        let is_in_brackets = at % 2 == 1;
        filled += &if is_in_brackets { repeated(forms) } else { forms.next().unwrap_or_default() };
    }
    filled
}

/// Returns the advice that follows from the values, once for all columns that need the same.
fn cures(remark: Remark, places: &[Place<'_>]) -> Vec<String> {
    let mut groups = BTreeMap::<String, (&Cures, Vec<&str>)>::new();
    for place in places {
        let cures = &place.found.cures;
        let unnamed = cures.advice(remark, &[""]);
        let has_room = groups.len() < NAMED_MAX || groups.contains_key(&unnamed);
        if let Some(column) = place.column.filter(|_| has_room && !unnamed.is_empty()) {
            groups.entry(unnamed).or_insert((cures, Vec::new())).1.push(column);
        }
    }
    groups.into_values().map(|(cures, names)| cures.advice(remark, &names)).collect()
}

/// Returns `option` with the same value for each column. `value` is a shell word.
pub(super) fn for_columns(option: &str, columns: &[&str], value: &str) -> String {
    repeated(columns.iter().map(|column| format!("{option} {}={value}", shell_word(column))))
}

/// Joins the different options, so that the user can copy them in one piece.
fn repeated(options: impl Iterator<Item = String>) -> String {
    let mut seen = BTreeSet::new();
    let options: Vec<String> = options.filter(|option| seen.insert(option.clone())).collect();
    if options.len() <= REPEATS_MAX {
        return options.join(" ");
    }
    let more = options.len() - REPEATS_MAX;
    format!("{} (likewise for {more} more)", options[..REPEATS_MAX].join(" "))
}

pub(super) fn listed(names: &[&str]) -> String {
    if names.len() <= NAMED_MAX {
        return names.join(", ");
    }
    format!("{} and {} more", names[..NAMED_MAX].join(", "), names.len() - NAMED_MAX)
}

const EXCERPT_BYTES: usize = 60;

/// Returns the beginning of a user's text in quotes, with its control characters escaped.
pub(super) fn excerpt(text: &str) -> String {
    let start = &text[..text.floor_char_boundary(EXCERPT_BYTES)];
    format!("{start:?}{}", if start.len() < text.len() { ".." } else { "" })
}
