//! The one reader of the sections of an SQL file, for the gate and for `quire migrate`.
//!
//! Many tools keep a change (the *up section*) and the SQL that undoes it (the *down section*) in
//! one file, with a comment between them. SQLite knows nothing of that, and would run both.
//!
//! | file | content |
//! |---|---|
//! | `markers` | the comments of known tools, such as `-- +goose Down` |
//! | `headings` | plain comments such as `-- Down`, and those that are ambiguous |
//! | `undoing` | whether the SQL after such a comment undoes the SQL before it |
//! | `overrides` | the file `down-sections`, which settles a file without an edit |
//!
//! *Invariant*: a down section becomes blanks, so each statement keeps its line. No string of the
//! up section changes.

mod headings;
mod markers;
pub(crate) mod overrides;
mod undoing;

use std::ops::Range;

use crate::error::{DatabaseError, Error};
use headings::Headings;
use quire_client::sql;

/// How to find the down section of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum DownSection {
    #[default]
    ByComments,
    /// The whole file runs, whatever its comments say.
    Absent,
    /// The section runs from this line, counted from 1, to the end of the file.
    FromLine(usize),
    /// The name is that of a down file, so the file is refused.
    ByName,
}

/// Reason to think that the down section is not where it was found, if it was found at all.
#[derive(Clone, Debug)]
pub(crate) struct SectionAmbiguity {
    /// The cause, and how to resolve it.
    pub(crate) text: String,
    /// False if the cause is a line of the file `down-sections`, which can be corrected.
    is_in_file: bool,
}

/// A file without its down section.
#[derive(Clone, Debug)]
pub(crate) struct Sections {
    /// The SQL that runs. It includes an ambiguous part.
    pub(crate) up: String,
    /// True when SQL was left out.
    pub(crate) has_down: bool,
    pub(crate) ambiguity: Option<SectionAmbiguity>,
}

impl Sections {
    /// Reads the text of the file `name`.
    pub(crate) fn of(name: &str, text: &str, down: DownSection) -> Sections {
        match down {
            DownSection::ByName => Sections::of_down_file(name, text),
            DownSection::ByComments if name.to_ascii_lowercase().ends_with(".down.sql") => {
                Sections::of_down_file(name, text)
            }
            DownSection::ByComments => Sections::by_comments(name, text),
            DownSection::Absent => Sections::without(text, &[]),
            DownSection::FromLine(line) => Sections::by_line(text, line),
        }
    }

    /// Fails if the sections are ambiguous. Listing the file in `run-as-written` overrides that.
    pub(crate) fn check(&self, is_as_written: bool) -> Result<(), Error> {
        match self.ambiguity.as_ref().filter(|ambiguity| !(is_as_written && ambiguity.is_in_file)) {
            Some(ambiguity) => Err(DatabaseError::refused(&ambiguity.text).into()),
            None => Ok(()),
        }
    }

    fn by_line(text: &str, line: usize) -> Sections {
        let before = text.split_inclusive('\n').take(line.saturating_sub(1));
        let cut: usize = before.map(str::len).sum();
        let sections = Sections::until(text, cut);
        let line_end = cut + text[cut..].find('\n').unwrap_or_default();

        let cause = if !sections.has_down {
            // With a mistyped line, the real down section would run.
            "no SQL follows".to_owned()
        } else if splits_statement(text, cut) {
            // The first part of a statement could run without its WHERE.
            "that is inside a statement".to_owned()
        } else if let Some(up) = Headings::of(text).up_after(line_end) {
            format!("it would include another section in line {}", line_at(text, up))
        } else {
            return sections;
        };
        let text = format!("its down section cannot begin in line {line}: {cause}");
        Sections { ambiguity: Some(SectionAmbiguity { text, is_in_file: false }), ..sections }
    }

    fn by_comments(name: &str, text: &str) -> Sections {
        let marked = markers::find(text);
        let headings = Headings::of(text);
        let mut sections = Sections::without(text, &marked.down);
        let stray = |start| SectionAmbiguity::of_possible_down(name, text, start);

        // In a file with a tool's markers, the tool decides. Other comments skip nothing.
        if let Some(up) = marked.up_in_down_section(text) {
            sections.ambiguity = Some(SectionAmbiguity::of_second_up(text, up));
        } else if marked.has_sections() {
            let start = marked.misspelled.or_else(|| headings.bare_down());
            sections.ambiguity = start.filter(|_| marked.down.is_empty()).map(stray);
        } else if let Some(down) = headings.down() {
            if let Some(up) = headings.up_after(down) {
                sections.ambiguity = Some(SectionAmbiguity::of_second_up(text, up));
            } else {
                sections = Sections::until(text, down);
            }
        } else {
            sections.ambiguity = marked.misspelled.or_else(|| headings.ambiguous_down()).map(stray);
        }
        if let Some(start) = marked.ignored_statement(text) {
            sections.ambiguity = Some(SectionAmbiguity::of_ignored_sql(name, text, start));
        }
        if let Some(start) = marked.hidden_marker(text) {
            sections.ambiguity = Some(SectionAmbiguity::of_hidden_marker(name, text, start));
        }

        // The tools end a statement at these comments, even without a semicolon.
        for &start in &marked.statement_ends {
            if sections.up.get(start..start + 2) == Some("--") {
                let line = sections.up[start..].lines().next().map_or(0, str::len);
                let end = ";".to_owned() + &" ".repeat(line - 1);
                sections.up.replace_range(start..start + line, &end);
            }
        }
        sections
    }

    fn of_down_file(name: &str, text: &str) -> Sections {
        let cause = format!(
            "its name is that of a down file: if it undoes a change, put the file that migrates up \
             in its place; if it migrates up, write `{name} none` into the file {} beside it",
            overrides::FILE
        );
        let ambiguity = Some(SectionAmbiguity { text: cause, is_in_file: true });
        Sections { ambiguity, ..Sections::without(text, &[]) }
    }

    fn until(text: &str, end: usize) -> Sections {
        Sections::without(text, std::slice::from_ref(&(end..text.len())))
    }

    fn without(text: &str, down: &[Range<usize>]) -> Sections {
        let has_down = down.iter().any(|range| !sql::is_blank(&text[range.clone()]));
        Sections { up: blank(text, down), has_down, ambiguity: None }
    }
}

impl SectionAmbiguity {
    fn of_possible_down(name: &str, file: &str, start: usize) -> SectionAmbiguity {
        let line = line_at(file, start);
        let text = format!(
            "line {line} may begin a down section: write `-- migrate:down` if it does, and \
             otherwise reword the comment; for a released file, write `{name} {line}` (it does, \
             and the rest of the file must not run) or `{name} none` (it does not) into the file \
             {} beside it",
            overrides::FILE
        );
        SectionAmbiguity { text, is_in_file: true }
    }

    fn of_second_up(file: &str, start: usize) -> SectionAmbiguity {
        let text = format!(
            "line {} begins an up section inside a down section: split the file, or begin each \
             section with the line `-- migrate:up` or `-- migrate:down`",
            line_at(file, start)
        );
        SectionAmbiguity { text, is_in_file: true }
    }

    fn of_ignored_sql(name: &str, file: &str, start: usize) -> SectionAmbiguity {
        let text = format!(
            "sql-migrate ignores the SQL in line {}, above its marker: remove it or move it below; {}",
            line_at(file, start),
            crate::as_written::advice(name)
        );
        SectionAmbiguity { text, is_in_file: true }
    }

    fn of_hidden_marker(name: &str, file: &str, start: usize) -> SectionAmbiguity {
        let text = format!(
            "line {} may be a marker or a mere comment: write the marker alone; for a released \
             file, write `{name}` into the file {} beside it, followed by the first line of its \
             down section or by `none`, which runs all of it",
            line_at(file, start),
            overrides::FILE
        );
        SectionAmbiguity { text, is_in_file: true }
    }
}

fn line_at(text: &str, position: usize) -> usize {
    text[..position].matches('\n').count() + 1
}

/// Replaces the `ranges` of `text`, which are in order, by blanks. Line ends stay.
pub(crate) fn blank(text: &str, ranges: &[Range<usize>]) -> String {
    let mut kept = String::with_capacity(text.len());
    for range in ranges {
        kept += &text[kept.len()..range.start];
        let bytes = text[range.clone()].bytes();
        kept.extend(bytes.map(|byte| if byte == b'\n' { '\n' } else { ' ' }));
    }
    let rest = &text[kept.len()..];
    kept + rest
}

/// True when the line at `cut` continues a statement. A comment there may be a heading after a
/// statement that lacks its semicolon.
fn splits_statement(text: &str, cut: usize) -> bool {
    !is_comment(text[cut..].trim_start())
        && sql::pieces(text).any(|piece| piece.start < cut && cut < piece.start + piece.text.len())
}

fn is_comment(token: &str) -> bool {
    token.starts_with("--") || token.starts_with("/*")
}

#[cfg(test)]
mod tests;
