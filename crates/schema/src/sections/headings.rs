//! Reads the plain comments that head a section, such as `-- Up` and `-- Down`. Play, Aerich,
//! Jetbase and several packages for Node write them.
//!
//! *Invariant*: a comment within a statement is no heading.

use super::{is_comment, undoing};
use crate::statement::is_listed;
use quire_client::sql::{self, lexer};

const UP: &str = "up ups upgrade";
const DOWN: &str = "down downs";

/// Words that begin the down section of a file that has an up heading, but no `Down`.
const OTHER_DOWN: &str = "downgrade rollback undo revert reverse backward backwards";

/// Words that make a file without an up heading ambiguous.
const AMBIGUOUS_DOWN: &str = "down downs rollback undo revert";

/// Comment outside of the statements.
struct Heading<'a> {
    text: &'a str,
    start: usize,
    words: Vec<String>,
    /// True before the first statement.
    is_leading: bool,
    /// False when the comment follows a statement on its line, continues a sentence, or is a
    /// statement that was commented out.
    stands_alone: bool,
}

impl Heading<'_> {
    /// True when the comment is only one of the words in `list`.
    fn is_only(&self, list: &str) -> bool {
        match self.words.as_slice() {
            [word] => is_listed(word, list),
            [tool, word] => is_listed(tool, "goose migrate") && is_listed(word, list),
            _ => false,
        }
    }

    fn is(&self, list: &str) -> bool {
        self.stands_alone && self.is_only(list)
    }

    fn begins_with(&self, word: &str) -> bool {
        self.words.first().is_some_and(|first| first == word)
    }

    /// True for `Up 2` and `Up: orders` if `direction` is "up", but not for `Up to date`.
    fn has_label(&self, direction: &str) -> bool {
        let text = self.text.trim_start_matches(['-', '/', '*', ' ']);
        let text = text.replace(" -", ":").replace(" for ", ":");
        let mut label = words(text.split([':', '(', '/']).next().unwrap_or_default());
        label.retain(|word| word.parse::<u64>().is_err() && !is_listed(word, "begin sql start"));
        self.stands_alone && label == [direction]
    }

    /// True for `schema down` after `schema up`, and for `backward` after `forward`.
    fn is_counterpart_of(&self, first: &Heading<'_>) -> bool {
        match (first.words.as_slice(), self.words.as_slice()) {
            ([name, up], [same, down]) => name == same && up == "up" && down == "down",
            _ => first.is_only("forward forwards") && self.is_only("backward backwards"),
        }
    }

    /// True for the marker of an unknown tool: `+tool Down`, `@down`, `tool:down`, `tool:rollback`.
    fn has_form_of_marker(&self) -> bool {
        let ([word] | [_, word]) = self.words.as_slice() else { return false };
        let text = self.text.trim_start_matches(['-', '/', '*', ' ', '\t']).to_ascii_lowercase();
        let has_sign = text.starts_with(['+', '@', '!']) || text.contains(&format!(":{word}"));
        has_sign && (word == "down" || is_listed(word, OTHER_DOWN))
    }
}

/// The comments of a text that stand outside of its statements. Positions are in bytes.
pub(super) struct Headings<'a> {
    text: &'a str,
    all: Vec<Heading<'a>>,
}

impl<'a> Headings<'a> {
    pub(super) fn of(text: &'a str) -> Headings<'a> {
        let mut headings = Headings { text, all: Vec::new() };
        let mut gap_start = 0;
        for piece in sql::pieces(text) {
            headings.read_gap(&text[gap_start..piece.start], gap_start == 0);
            gap_start = piece.start + piece.text.len();
        }
        headings.read_gap(&text[gap_start..], gap_start == 0);
        headings
    }

    fn read_gap(&mut self, gap: &'a str, is_leading: bool) {
        let mut open_sentence_end = None;
        for text in lexer::with_comments(gap).filter(|token| is_comment(token)) {
            let start = lexer::offset(self.text, text);
            let before = self.text[..start].trim_end_matches([' ', '\t', '\u{feff}']);
            let begins_line = is_leading || before.ends_with('\n');

            // The last line of a wrapped sentence may be the one word "down".
            let is_lower_case = text.trim_start_matches(['-', ' ']).starts_with(char::is_lowercase);
            let continues_prose = is_lower_case && open_sentence_end == Some(before.len());
            let is_open =
                all_words(text).len() > 3 && text.trim_end().ends_with(char::is_alphanumeric);
            open_sentence_end = is_open.then_some(start + text.len());

            let stands_alone = begins_line && !continues_prose && !text.trim_end().ends_with(';');
            self.all.push(Heading { text, start, words: words(text), is_leading, stands_alone });
        }
    }

    fn leading(&self) -> impl Iterator<Item = &Heading<'a>> {
        self.all.iter().take_while(|heading| heading.is_leading)
    }

    fn opening(&self) -> Option<&Heading<'a>> {
        self.leading().find(|heading| heading.is(UP))
    }

    /// Returns the first heading that `fits`, if SQL follows it.
    fn above_sql(&self, fits: impl Fn(&Heading<'a>) -> bool) -> Option<&Heading<'a>> {
        let first = self.all.iter().find(|heading| fits(heading))?;
        (!sql::is_blank(&self.text[first.start..])).then_some(first)
    }

    /// Returns the start of the down section of a file that begins with an up heading.
    pub(super) fn down(&self) -> Option<usize> {
        let opening = self.opening()?.start;
        let first =
            |list| self.all.iter().find(|heading| heading.start > opening && heading.is(list));
        Some(first(DOWN).or_else(|| first(OTHER_DOWN))?.start)
    }

    /// Returns a heading after `start` that begins another up section, such as `-- Up: orders`.
    pub(super) fn up_after(&self, start: usize) -> Option<usize> {
        let opening = self.opening();
        let is_up = |heading: &Heading<'_>| {
            let repeats_opening = opening.is_some_and(|first| first.words == heading.words);
            let is_commented_out = heading.text.starts_with("-- -- ");
            (heading.is_only("up ups") || heading.has_label("up") || repeats_opening)
                && !is_commented_out
        };
        Some(self.above_sql(|heading| heading.start > start && is_up(heading))?.start)
    }

    /// Returns a comment that is only `Up`, or a marker that does not begin its line.
    pub(super) fn bare_up(&self) -> Option<usize> {
        Some(self.above_sql(|heading| heading.is_only("up"))?.start)
    }

    /// Returns a comment between statements that is only a word such as `Down`.
    pub(super) fn bare_down(&self) -> Option<usize> {
        Some(self.above_sql(|heading| !heading.is_leading && heading.is(AMBIGUOUS_DOWN))?.start)
    }

    /// Returns a comment that may begin a down section, in a file that has neither a tool's marker
    /// nor a down section.
    pub(super) fn ambiguous_down(&self) -> Option<usize> {
        let has_opening = self.opening().is_some();
        // Packages for Node allow more words, as in `-- Up migration adds orders`.
        let mentions_up = self.leading().any(|first| first.begins_with("up"));
        let heading = self.above_sql(|heading| {
            let is_undone =
                || !heading.is_leading && undoing::undoes_after(self.text, heading.start);
            if !heading.stands_alone {
                // Tools that read line by line obey `-- down` even below another comment.
                let is_down = heading.is_only(DOWN) || heading.is_only(OTHER_DOWN);
                return has_opening && is_down && is_undone();
            }

            // A first comment such as `Revert` describes a file that undoes an earlier one.
            let ends_up_sql = heading.is_only(AMBIGUOUS_DOWN)
                || heading.has_label("down")
                || self.leading().any(|first| heading.is_counterpart_of(first));
            ends_up_sql && !heading.is_leading
                || heading.is_only(DOWN)
                || heading.has_form_of_marker()
                || is_listed(heading.words.concat().trim_end_matches("sql"), OTHER_DOWN)
                    && is_undone()
                || heading.begins_with("down") && (has_opening || mentions_up && is_undone())
        })?;
        (heading.has_form_of_marker() || undoing::is_possible(self.text)).then_some(heading.start)
    }
}

/// Returns the significant words of a heading: `Down Migration` is `down`.
fn words(comment: &str) -> Vec<String> {
    let mut words = all_words(comment);
    words.retain(|word| !is_listed(word, "migration section script"));
    words
}

/// Returns the words of a comment in lower case. `gooseDown` is two words.
fn all_words(comment: &str) -> Vec<String> {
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
