//! Finds the comments with which known tools mark the sections of a file.
//!
//! | tool | up | down |
//! |---|---|---|
//! | goose, sql-migrate, micrate | `-- +goose Up`, `+migrate`, `+micrate` | `-- +goose Down` |
//! | dbmate | `-- migrate:up` | `-- migrate:down` |
//! | tern | | `---- create above / drop below ----` |
//! | MyBatis, dbdeploy | | `-- //@UNDO` |
//!
//! *Invariant*: a marker within a string of the up section is data.

use std::ops::Range;

use super::{Suspect, blank, headings, is_comment, words};
use crate::statement::is_listed;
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
            "migrateup" | "gooseup" if text.contains(':') => Some(Marker::Up),
            "migratedown" | "goosedown" if text.contains(':') => Some(Marker::Down),
            "createabovedropbelow" => Some(Marker::Down),
            "undo" if text.starts_with('@') => Some(Marker::Down),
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

/// True for `-- -- +goose Down`. Its author may have meant it to be no marker.
fn is_commented_out(marker: &str) -> bool {
    let mut parts = marker.split_whitespace();
    parts.next() == Some("--") && parts.next().is_some_and(|it| it.starts_with("--"))
}

/// True when words that are no options follow the direction, as in `-- migrate:down to undo it`.
fn has_prose(marker: &str) -> bool {
    const OPTIONS: &str = "notransaction no transaction true false";
    let from_direction = words(marker).into_iter().skip_while(|word| !is_listed(word, "up down"));
    from_direction.skip(1).any(|word| !is_listed(&word, OPTIONS))
}

/// True for a line that may be meant as the marker of an up section, such as `-- migrate up`.
fn resembles_up(line: &str) -> bool {
    let words = words(line);
    let is_template_of_tern = words.join(" ") == "write your migrate up statements here";
    let is_up = match words.as_slice() {
        [word] => word == "up",
        [tool, word] => TOOLS.contains(&tool.as_str()) && word.starts_with("up"),
        _ => false,
    };
    (is_up || is_template_of_tern) && is_comment(line.trim_start())
}

/// Returns the position of the first line from `start` on that seems to begin an up section.
pub(super) fn up_section_from(text: &str, start: usize) -> Option<usize> {
    // A down section may begin with an up marker that was copied and not changed.
    let mut later_lines = text[start..].lines().skip(1);
    let begins_up = |line: &&str| resembles_up(line) || up_after_sql(line).is_some();
    let line = later_lines.find(|line| begins_up(line) && !is_commented_out(line))?;
    Some(lexer::offset(text, line)).filter(|at| !sql::is_blank(&text[*at..]))
}

/// Returns the position of a down marker that follows SQL from `start` on. The SQL between two such
/// markers may end with an up section, as in two joined files of tern.
pub(super) fn second_down_from(text: &str, start: usize) -> Option<usize> {
    let markers = text[start..].lines().filter(|line| is_down_line(line));
    let mut positions = markers.map(|line| lexer::offset(text, line));
    positions.find(|at| !sql::is_blank(&text[start..*at]))
}

/// Returns the position of a certain down marker in `up`, if SQL follows it there.
pub(super) fn down_marker_in(up: &str) -> Option<usize> {
    let is_certain = |comment: &&str| {
        let before = &up[..lexer::offset(up, comment)];
        let begins_line = before.trim_end_matches([' ', '\t']).ends_with('\n');
        // At the start of a file, it may stand in place of the up marker.
        let ends_section = !sql::is_blank(before) || before.lines().any(resembles_up);
        begins_line && ends_section && !has_prose(comment) && !is_commented_out(comment)
    };
    let marker = lexer::with_comments(up).filter(|token| is_down_line(token)).find(is_certain)?;
    Some(lexer::offset(up, marker)).filter(|at| !sql::is_blank(&up[*at..]))
}

/// What the markers of a file say. Positions are in bytes.
#[derive(Default)]
pub(super) struct Marked {
    /// Down sections, each from the end of its marker.
    pub(super) down: Vec<Range<usize>>,
    /// Markers that end a statement which has no semicolon.
    pub(super) statement_ends: Vec<usize>,
    ups: Vec<usize>,
    misspelled: Option<usize>,
    /// The first marker that begins or ends a down section, but may be a mere comment.
    loose: Option<usize>,
    /// The first block comment with a down marker in it. Tools that read by lines obey that marker.
    enclosed_down: Option<usize>,
    /// The first breakpoint with more in its line. That is SQL to drizzle, and a comment to SQLite.
    crowded_breakpoint: Option<usize>,
}

impl Marked {
    pub(super) fn has_sections(&self) -> bool {
        !self.ups.is_empty() || !self.down.is_empty()
    }

    /// Returns a comment that may be a marker or not, if it decides whether some SQL runs.
    pub(super) fn unclear(&self, text: &str) -> Option<usize> {
        // Without its marker, an up section would be skipped with the down section before it.
        let missed_up = || {
            let mut sections = self.down.iter().map(|down| &text[down.clone()]);
            let line = sections.find_map(|down| down.lines().find(|line| resembles_up(line)))?;
            Some(lexer::offset(text, line))
        };
        let lacks_down = !self.ups.is_empty() && self.down.is_empty();
        let missed_down = self.enclosed_down.filter(|_| lacks_down);
        let mut down_lines = self.down.iter().flat_map(|down| text[down.clone()].lines());
        let trailing_up = down_lines.find_map(up_after_sql).map(|it| lexer::offset(text, it));

        let marker = self.loose.or(missed_down).or(trailing_up).or_else(missed_up);
        let marker = marker.or_else(|| self.earlier_down_heading(text));
        marker.filter(|start| !sql::is_blank(&text[*start..])).or(self.crowded_breakpoint)
    }

    /// Returns the heading of a file with a plain `-- Down` that was joined before the markers.
    pub(super) fn earlier_down_heading(&self, text: &str) -> Option<usize> {
        let first = self.ups.iter().chain(self.down.iter().map(|down| &down.start)).min()?;
        let before = &text[..*first];
        // Above an up marker, a tool expects no SQL, so any such heading counts.
        let bare = || headings::bare_suspect(before).filter(|_| self.ups.first() == Some(first));
        headings::down_heading(before).or_else(|| Some(bare()?.start))
    }

    /// True when `comment` reads as `marker`, but its author may have meant none. Some tools allow
    /// prose after a marker, so prose counts only where the file has no need of that marker.
    fn is_loose(&self, marker: Marker, comment: &str) -> bool {
        let is_expected = match marker {
            Marker::Down => !self.ups.is_empty(),
            Marker::Up if !self.down.is_empty() => self.ups.is_empty(),
            Marker::Up | Marker::StatementEnd | Marker::Misspelled => return false,
        };
        is_commented_out(comment) || has_prose(comment) && !is_expected
    }

    /// Returns the place where the author may have meant to write the marker of a down section.
    pub(super) fn suspect(&self, text: &str) -> Option<Suspect> {
        if !self.down.is_empty() {
            // A second kind of heading, with SQL after it that undoes the up section.
            return headings::bare_suspect(&blank(text, &self.down)).filter(|it| it.is_likely);
        }
        if let Some(start) = self.misspelled {
            return headings::suspect_at(text, start);
        }
        if self.ups.is_empty() {
            return None;
        }
        // The up marker was copied and not changed, or the down marker lacks the tool's name.
        let repeated = self.ups.get(1).and_then(|start| headings::suspect_at(text, *start));
        let is_likely = |suspect: &Suspect| suspect.is_likely;
        repeated
            .filter(is_likely)
            .or_else(|| headings::suspect(text).filter(is_likely))
            .or_else(|| headings::bare_suspect(text))
    }
}

pub(super) fn find(text: &str) -> Marked {
    let mut marked = Marked::default();
    let mut rest = text;
    while let Some(start) = read_up_section(text, rest, &mut marked) {
        let end = start + down_section_bytes(&text[start..]);
        marked.down.push(start..end);
        rest = &text[end..];
    }
    marked
}

/// Notes the markers in `rest`, the end of `text`, until a down section. Returns its position.
fn read_up_section(text: &str, rest: &str, marked: &mut Marked) -> Option<usize> {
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
            marked.crowded_breakpoint = marked.crowded_breakpoint.or(Some(start));
        }
        let Some(marker) = Marker::of(token) else { continue };

        if is_in_statement && matches!(marker, Marker::Down | Marker::StatementEnd) {
            marked.statement_ends.push(start);
            is_in_statement = false;
        }
        // With a second marker, this one may be a mere comment, or another file was joined to it.
        let has_rival = marker == Marker::Down
            && (up_after_sql(token).is_some() || has_second_down(&text[start + token.len()..]));
        if has_rival || marked.is_loose(marker, token) {
            marked.loose = marked.loose.or(Some(start));
        }
        match marker {
            Marker::Up => marked.ups.push(start),
            Marker::Down => return Some(start + token.len()),
            Marker::Misspelled => marked.misspelled = marked.misspelled.or(Some(start)),
            Marker::StatementEnd => {}
        }
    }
    None
}

/// Returns the up marker or the `-- Up` at the end of a line, as in files that were joined.
fn up_after_sql(line: &str) -> Option<&str> {
    let comment = &line[line.rfind("--")?..];
    let is_heading = words(comment) == ["up"] || words(comment) == ["up", "migration"];
    (is_heading || Marker::of(comment) == Some(Marker::Up)).then_some(comment)
}

fn is_down_line(line: &str) -> bool {
    is_comment(line.trim_start()) && Marker::of(line) == Some(Marker::Down)
}

/// True when the down section at the start of `text` has SQL, and then another down marker.
fn has_second_down(text: &str) -> bool {
    second_down_from(&text[..down_section_bytes(text)], 0).is_some()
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
