//! The one reader of the sections of an SQL file, for the gate and for `quire migrate`.
//!
//! Many tools keep a change (the *up section*) and the SQL that undoes it (the *down section*) in
//! one file, with a comment between them. SQLite knows nothing of that, and would run both.
//!
//! | file | content |
//! |---|---|
//! | `markers` | the comments of known tools, such as `-- +goose Down` |
//! | `headings` | plain comments such as `-- Down`, and those that leave a doubt |
//! | `overrides` | the file `down-sections`, which settles a file without an edit |
//!
//! *Invariant*: a down section becomes blanks, so each statement keeps its line. No string of the
//! up section changes.

mod headings;
mod markers;
pub(crate) mod overrides;

use std::ops::Range;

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
pub(crate) struct Doubt {
    /// The cause, and the way to settle it.
    pub(crate) text: String,
    /// True when there is more evidence than the wording of a comment.
    pub(crate) is_likely: bool,
}

/// Comment that may begin a down section.
struct Suspect {
    /// Position in the text, in bytes.
    start: usize,
    is_likely: bool,
}

/// A file without its down section.
#[derive(Clone, Debug)]
pub(crate) struct Sections {
    /// The SQL that runs. It includes the part that is in doubt.
    pub(crate) up: String,
    /// True when SQL was left out.
    pub(crate) has_down: bool,
    pub(crate) doubt: Option<Doubt>,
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
            DownSection::FromLine(line) => {
                let before = text.split_inclusive('\n').take(line.saturating_sub(1));
                let cut: usize = before.map(str::len).sum();
                let mut sections = Sections::until(text, cut);
                // The first part of a statement could run without its WHERE.
                if splits_statement(text, cut) {
                    let text = format!(
                        "its down section cannot begin in line {line}, which is inside a statement"
                    );
                    sections.doubt = Some(Doubt { text, is_likely: true });
                }
                if let Some(heading) = other_heading(text, cut).filter(|start| *start > cut) {
                    let text = format!(
                        "its down section is said to begin in line {line}, but its heading is in \
                         line {}: the SQL between them would be skipped",
                        line_at(text, heading)
                    );
                    sections.doubt = Some(Doubt { text, is_likely: true });
                }
                // All SQL up to the end of the file would be skipped.
                let next = markers::up_section_from(text, cut)
                    .or_else(|| headings::next_section(text, cut))
                    .or_else(|| markers::second_down_from(text, cut));
                if let Some(next) = next {
                    let text = format!(
                        "its down section from line {line} would include another section in line \
                         {}: write `-- migrate:up` or `-- migrate:down` above each section instead",
                        line_at(text, next)
                    );
                    sections.doubt = Some(Doubt { text, is_likely: true });
                }
                if let Some(marker) = earlier_down_section(text, cut) {
                    let text = format!(
                        "its down section is said to begin in line {line}, but a comment begins one \
                         in line {}: the SQL between them would run",
                        line_at(text, marker)
                    );
                    sections.doubt = Some(Doubt { text, is_likely: true });
                }
                // With a mistyped line, the real down section would run.
                if !sections.has_down {
                    let text =
                        format!("its down section cannot begin in line {line}: no SQL follows");
                    sections.doubt = Some(Doubt { text, is_likely: true });
                }
                sections
            }
        }
    }

    fn by_comments(name: &str, text: &str) -> Sections {
        let marked = markers::find(text);
        let mut sections = Sections::without(text, &marked.down);

        // In a file with a tool's markers, the tool decides. Other comments are only comments.
        let suspect = if marked.has_sections() {
            marked.suspect(text)
        } else if let Some(start) = headings::down_heading(text) {
            sections = Sections::until(text, start);
            None
        } else {
            marked.suspect(text).or_else(|| headings::suspect(text))
        };

        // The tools end a statement at these comments, even without a semicolon.
        for &start in &marked.statement_ends {
            if sections.up.get(start..start + 2) == Some("--") {
                let line = sections.up[start..].lines().next().map_or(0, str::len);
                let end = ";".to_owned() + &" ".repeat(line - 1);
                sections.up.replace_range(start..start + line, &end);
            }
        }

        sections.doubt = match marked.unclear(text) {
            Some(start) => Some(explain_unclear_marker(name, line_at(text, start))),
            None => suspect.map(|suspect| suspect.explain(name, text)),
        };
        sections
    }

    fn of_down_file(name: &str, text: &str) -> Sections {
        let cause = format!(
            "its name is that of a down file: if it undoes a change, put the file that migrates up \
             in its place; if it migrates up, write `{name} none` into the file {} beside it",
            overrides::FILE
        );
        let doubt = Some(Doubt { text: cause, is_likely: true });
        Sections { doubt, ..Sections::without(text, &[]) }
    }

    fn until(text: &str, end: usize) -> Sections {
        Sections::without(text, std::slice::from_ref(&(end..text.len())))
    }

    fn without(text: &str, down: &[Range<usize>]) -> Sections {
        let has_down = down.iter().any(|range| !sql::is_blank(&text[range.clone()]));
        Sections { up: blank(text, down), has_down, doubt: None }
    }
}

impl Suspect {
    fn explain(&self, name: &str, text: &str) -> Doubt {
        let line = line_at(text, self.start);
        let text = format!(
            "line {line} may begin a down section: write `-- migrate:down` if it does, and \
             otherwise reword the comment; for a released file, write `{name} {line}` (it does, \
             and the rest of the file must not run) or `{name} none` (it does not) into the file \
             {} beside it; a file that was joined from two must be split instead",
            overrides::FILE
        );
        Doubt { text, is_likely: self.is_likely }
    }
}

fn explain_unclear_marker(name: &str, line: usize) -> Doubt {
    let text = format!(
        "line {line} may be a marker or a mere comment: write the marker alone, or reword the \
         comment; for a released file, write `{name}` into the file {} beside it, followed by the \
         first line of its down section or by `none`, which runs all of it; a file that was \
         joined from two must be split instead",
        overrides::FILE
    );
    Doubt { text, is_likely: true }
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

/// True when the line at `cut` goes on with a statement. A comment there may be a heading after a
/// statement that lacks its semicolon.
fn splits_statement(text: &str, cut: usize) -> bool {
    !is_comment(text[cut..].trim_start())
        && sql::pieces(text).any(|piece| piece.start < cut && cut < piece.start + piece.text.len())
}

/// Returns the position of a down section that seems to begin before `cut`.
fn earlier_down_section(text: &str, cut: usize) -> Option<usize> {
    let up = &text[..cut];
    let marked = markers::find(text);
    let heading = if marked.has_sections() {
        marked.earlier_down_heading(text)
    } else {
        headings::down_heading(text).or_else(|| other_heading(text, cut))
    };
    let start = markers::down_marker_in(up).or_else(|| headings::down_between_ups(up));
    start.or(heading).filter(|start| *start < cut && !sql::is_blank(&up[*start..]))
}

/// Returns the position of a heading such as `-- Rollback`, if no comment marks `cut`.
fn other_heading(text: &str, cut: usize) -> Option<usize> {
    let line_above = text[..cut].trim_end().lines().last().unwrap_or_default();
    if is_comment(line_above.trim_start()) || is_comment(text[cut..].trim_start()) {
        return None;
    }
    headings::bare_suspect(text).map(|heading| heading.start)
}

fn is_comment(token: &str) -> bool {
    token.starts_with("--") || token.starts_with("/*")
}

/// Returns the words of a comment in lower case. `gooseDown` is two words.
fn words(comment: &str) -> Vec<String> {
    let mut spaced = String::with_capacity(comment.len());
    let mut follows_lower_case = false;
    for c in comment.chars() {
        if c.is_uppercase() && follows_lower_case {
            spaced.push(' ');
        }
        follows_lower_case = c.is_lowercase();
        spaced.push(if c.is_alphanumeric() { c.to_ascii_lowercase() } else { ' ' });
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests;
