//! Finds the comments with which known tools mark the sections of a file.
//!
//! | tool | up | down |
//! |---|---|---|
//! | goose, sql-migrate, micrate | `-- +goose Up`, `+migrate`, `+micrate` | `-- +goose Down` |
//! | dbmate | `-- migrate:up` | `-- migrate:down` |
//! | Drift | `-- drift:migrate` | `-- drift:rollback` |
//! | tern | | `---- create above / drop below ----` |
//! | MyBatis, dbdeploy | | `-- //@UNDO` |
//!
//! *Invariant*: a marker within a string of the up section is data.

use std::ops::Range;

use super::headings::Headings;
use super::is_comment;
use quire_client::sql::{self, lexer};

/// Names that follow `+` in a marker.
const TOOLS: [&str; 3] = ["goose", "migrate", "micrate"];

/// Other words that these tools accept after their name, without their blanks.
const ANNOTATIONS: [&str; 4] = ["statementbegin", "notransaction", "envsubon", "envsuboff"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Marker {
    Up,
    Down,
    StatementEnd,
    /// A tool's name with a word that the tool does not know, such as `+goose Dwon`.
    Misspelled,
}

impl Marker {
    fn of(comment: &str) -> Option<Marker> {
        // A comment of several lines may hold a section that was commented out.
        if comment.trim_end().contains(['\n', '\r']) {
            return None;
        }
        let is_frame = |c: char| "-/*".contains(c) || c.is_whitespace();
        let text = comment.trim_matches(is_frame).to_ascii_lowercase();
        let letters: String = text.chars().filter(|c| c.is_alphanumeric()).collect();

        if let Some(annotation) = text.strip_prefix('+') {
            let annotation = annotation.trim_start();
            let command = TOOLS.iter().find_map(|tool| annotation.strip_prefix(tool))?;
            return Marker::of_command(command);
        }
        // With a blank after the colon it may be prose: `Migrate: down payments move to cents`.
        if let Some(command) = text.strip_prefix("migrate:")
            && command.starts_with(char::is_alphabetic)
        {
            let is_prose = |it: &Marker| *it == Marker::Misspelled && command.contains(' ');
            return Marker::of_command(command).filter(|marker| !is_prose(marker));
        }
        match letters.as_str() {
            "migrateup" | "gooseup" | "driftmigrate" if text.contains(':') => Some(Marker::Up),
            "migratedown" | "goosedown" | "driftrollback" if text.contains(':') => {
                Some(Marker::Down)
            }
            "createabovedropbelow" => Some(Marker::Down),
            "undo" | "undosqlscript" if text.starts_with('@') => Some(Marker::Down),
            "statementbreakpoint" => Some(Marker::StatementEnd),
            _ => None,
        }
    }

    /// Reads what follows a tool's name. Options may follow the direction.
    fn of_command(command: &str) -> Option<Marker> {
        let words = command.split(|c: char| !c.is_alphanumeric());
        let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
        let joined = words.concat();
        match words.first() {
            Some(&"up") => Some(Marker::Up),
            Some(&"down") => Some(Marker::Down),
            _ if joined == "statementend" => Some(Marker::StatementEnd),
            _ if ANNOTATIONS.contains(&joined.as_str()) => None,
            _ => Some(Marker::Misspelled),
        }
    }
}

/// What the markers of a file say. Positions are in bytes.
#[derive(Default)]
pub(super) struct MarkerScan {
    /// Down sections, each from the end of its marker.
    pub(super) down: Vec<Range<usize>>,
    /// Markers that end a statement which has no semicolon.
    pub(super) statement_ends: Vec<usize>,
    first_up: Option<usize>,
    /// The first misspelled marker between statements.
    pub(super) misspelled: Option<usize>,
    /// The first block comment with a down marker in it. Tools that read by lines obey that marker.
    enclosed_down: Option<usize>,
    /// The first `--> statement-breakpoint` followed by text, which drizzle runs and SQLite skips.
    breakpoint_with_text: Option<usize>,
}

impl MarkerScan {
    pub(super) fn has_sections(&self) -> bool {
        self.first_up.is_some() || !self.down.is_empty()
    }

    /// Returns a marker that makes its tool run other SQL than SQLite would.
    pub(super) fn hidden_marker(&self, text: &str) -> Option<usize> {
        let lacks_down = self.first_up.is_some() && self.down.is_empty();
        let down = self.enclosed_down.filter(|start| lacks_down && !sql::is_blank(&text[*start..]));
        down.or(self.breakpoint_with_text)
    }

    /// Returns a statement above sql-migrate's first marker, unless it is only a setting.
    pub(super) fn ignored_statement(&self, text: &str) -> Option<usize> {
        let up =
            self.first_up.filter(|up| self.down.first().is_none_or(|down| down.start > *up))?;
        let is_of_sql_migrate = text[up..].lines().next()?.contains("+migrate");
        let mut above = sql::pieces(&text[..up]).filter(|_| is_of_sql_migrate);
        Some(above.find(|piece| sql::Verb::of(piece.text) != sql::Verb::Pragma)?.start)
    }

    /// Finds an up heading after a tool's down marker, or an up marker after a plain `-- Down`.
    pub(super) fn up_in_down_section(&self, text: &str) -> Option<usize> {
        let heading_in =
            |down: &Range<usize>| Some(down.start + Headings::of(&text[down.clone()]).bare_up()?);
        let follows_down = |up: &usize| {
            let is_first_marker = self.down.first().is_none_or(|down| down.start > *up);
            is_first_marker && Headings::of(&text[..*up]).bare_down().is_some()
        };
        self.down.iter().find_map(heading_in).or(self.first_up.filter(follows_down))
    }
}

pub(super) fn find(text: &str) -> MarkerScan {
    let mut marked = MarkerScan::default();
    let mut rest = text;
    while let Some(start) = read_up_section(text, rest, &mut marked) {
        let end = start + down_section_bytes(&text[start..]);
        marked.down.push(start..end);
        rest = &text[end..];
    }

    let is_between = |at: &usize| !sql::is_blank(&text[..*at]) && !sql::is_blank(&text[*at..]);
    marked.misspelled = marked.misspelled.filter(is_between);
    marked
}

/// Records the markers in `rest`, the end of `text`, until a down section. Returns its position.
fn read_up_section(text: &str, rest: &str, marked: &mut MarkerScan) -> Option<usize> {
    let mut is_in_statement = false;
    for token in lexer::with_comments(rest) {
        if !is_comment(token) {
            is_in_statement = token != ";";
            continue;
        }
        let start = lexer::offset(text, token);
        if token.lines().skip(1).any(is_down_line) {
            marked.enclosed_down = marked.enclosed_down.or(Some(start));
        }
        if token.strip_prefix("--> statement-breakpoint").is_some_and(|it| !sql::is_blank(it)) {
            marked.breakpoint_with_text = marked.breakpoint_with_text.or(Some(start));
        }
        let Some(marker) = Marker::of(token) else { continue };

        if is_in_statement && matches!(marker, Marker::Down | Marker::StatementEnd) {
            marked.statement_ends.push(start);
            is_in_statement = false;
        }
        match marker {
            Marker::Up => marked.first_up = marked.first_up.or(Some(start)),
            Marker::Down => return Some(start + token.len()),
            Marker::Misspelled => marked.misspelled = marked.misspelled.or(Some(start)),
            Marker::StatementEnd => {}
        }
    }
    None
}

fn is_down_line(line: &str) -> bool {
    is_comment(line.trim_start()) && Marker::of(line) == Some(Marker::Down)
}

/// Returns the length of the down section at the start of `text`.
///
/// The section is read by lines, as the tools do. It may be prose, and the quote in "can't be
/// undone" must not hide the next up section.
fn down_section_bytes(text: &str) -> usize {
    let begins_up = |line: &str| {
        let line = line.trim_start_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
        is_comment(line) && Marker::of(line) == Some(Marker::Up)
    };
    text.split_inclusive('\n').take_while(|line| !begins_up(line)).map(str::len).sum()
}
