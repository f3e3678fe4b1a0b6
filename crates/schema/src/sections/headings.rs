//! Judges the comments between statements, in a file that has no marker of a tool.
//!
//! The Node packages sqlite and node-pg-migrate, and Play, use the plain pair `-- Up` and
//! `-- Down`. Any other comment skips nothing, but may leave a doubt.
//!
//! *Invariant*: a comment within a statement is no heading.

use std::collections::BTreeSet;

use super::{Suspect, is_comment, words};
use crate::statement::{self, Use, is_listed};
use quire_client::sql::{self, Verb, lexer};

/// Words that may head a down section.
const DOWN: &str = "down downs downgrade rollback undo revert reverse backward backwards";

/// Words that may head a down section, but never make one certain.
const MORE_DOWN: &str = "backout teardown unapply uninstall";

/// Words that make two comments a pair, if the comments differ in nothing else.
const OPPOSITES: [(&str, &str); 5] = [
    ("up", "down"),
    ("ups", "downs"),
    ("upgrade", "downgrade"),
    ("forward", "backward"),
    ("forwards", "backwards"),
];

/// Parts of the sentences that goose and Diesel write above new down SQL.
const TEMPLATES: [&str; 2] = ["migration is rolled back", "should undo anything"];

/// A longer comment is prose.
const SHORT_WORDS_MAX: usize = 6;

/// Comment between statements that has SQL after it.
struct Heading<'a> {
    text: &'a str,
    start: usize,
    /// Words in lower case, without those such as "migration".
    words: Vec<String>,
    /// True before the file's first statement.
    is_leading: bool,
    /// False when the comment follows a statement on its line, or goes on with a sentence.
    stands_alone: bool,
}

impl Heading<'_> {
    /// True when the comment is only one of the words in `list`.
    fn is(&self, list: &str) -> bool {
        let word = match self.words.as_slice() {
            [word] => word,
            [tool, word] if is_listed(tool, "goose migrate") => word,
            _ => return false,
        };
        is_listed(word, list) && self.can_head()
    }

    /// True for `Up 2`, `002 up` and `Orders: up`, but not for `Clean up` or `Up to date`.
    fn is_labelled_up(&self) -> bool {
        let is_up = |part: &str| matches!(&words(part)[..], [word] | [word, _] if is_listed(word, "up ups"));
        let is_numbered = matches!(&self.words[..], [number, word] if word == "up" && number.parse::<u64>().is_ok());
        is_numbered || self.text.replace(" -", ":").split([':', '(', '[']).any(is_up)
    }

    /// False for a remark, and for a statement that was commented out.
    fn can_head(&self) -> bool {
        self.stands_alone && !self.text.trim_end().ends_with(';')
    }

    /// True for a short comment with a word such as "undo", and for the sentence of a template.
    fn mentions_down(&self) -> bool {
        let is_down = |word: &String| is_listed(word, DOWN) || is_listed(word, MORE_DOWN);
        self.is_template() || self.words.len() <= SHORT_WORDS_MAX && self.words.iter().any(is_down)
    }

    /// True for a short comment such as `Manual rollback`. Unlike "down" or "undo", that word seldom
    /// describes a step of a migration.
    fn mentions_rollback(&self) -> bool {
        let has_word = self.words.iter().any(|word| word == "rollback")
            || self.words.windows(2).any(|two| two == ["roll", "back"]);
        has_word && self.words.len() <= SHORT_WORDS_MAX
    }

    fn is_template(&self) -> bool {
        TEMPLATES.iter().any(|phrase| self.text.contains(phrase))
    }

    /// True for a comment such as `name: down`.
    fn has_down_as_value(&self) -> bool {
        self.text.contains(':') && matches!(&self.words[..], [_, value] if is_listed(value, DOWN))
    }

    /// True for the form of an unknown tool's marker: `+tool Down`, `@down`, `tool:down`. Early
    /// releases of Aerich wrote `-- downgrade --`.
    fn looks_like_marker(&self) -> bool {
        let text = self.text.trim_start_matches(['-', '/', '*', ' ', '\t']).to_ascii_lowercase();
        let has_sign = text.starts_with(['+', '@', '!']) || text.contains(":down");
        match self.words.as_slice() {
            [word] => word == "down" && has_sign || self.text.trim_end() == "-- downgrade --",
            [tool, word] => {
                word == "down" && (has_sign || is_listed(tool, "goose migrate micrate"))
            }
            _ => false,
        }
    }

    /// Returns the words of the comment that would head the up section of this one.
    fn opposite(&self) -> Option<Vec<String>> {
        let turn = |word: &String| {
            let pair = OPPOSITES.iter().find(|(_, down)| down == word);
            pair.map_or_else(|| word.clone(), |(up, _)| (*up).to_owned())
        };
        let opposite: Vec<String> = self.words.iter().map(turn).collect();
        (opposite != self.words && opposite.len() <= SHORT_WORDS_MAX).then_some(opposite)
    }
}

fn headings(text: &str) -> Vec<Heading<'_>> {
    let mut found = Vec::new();
    let mut gap_start = 0;
    for piece in sql::pieces(text) {
        let gap = &text[gap_start..piece.start];
        let is_leading = gap_start == 0;
        let mut open_sentence_end = None;

        for comment in lexer::with_comments(gap).filter(|token| is_comment(token)) {
            let start = lexer::offset(text, comment);
            let before = text[..start].trim_end_matches([' ', '\t', '\u{feff}']);
            let begins_line = is_leading || before.ends_with('\n');
            let mut words = words(comment);
            let is_lower_case =
                comment.trim_start_matches(['-', ' ']).starts_with(char::is_lowercase);
            let continues_prose = is_lower_case && open_sentence_end == Some(before.len());
            let is_open = words.len() > 3 && comment.trim_end().ends_with(char::is_alphanumeric);
            open_sentence_end = is_open.then_some(start + comment.len());

            words.retain(|word| !is_listed(word, "migration section script"));
            let stands_alone = begins_line && !continues_prose;
            found.push(Heading { text: comment, start, words, is_leading, stands_alone });
        }
        gap_start = piece.start + piece.text.len();
    }
    found
}

fn begins_with_up(headings: &[Heading<'_>]) -> bool {
    headings.iter().any(|heading| heading.is_leading && heading.is("up ups upgrade"))
}

/// Returns the position of the heading that certainly begins a down section.
pub(super) fn down_heading(text: &str) -> Option<usize> {
    let headings = headings(text);
    if !begins_with_up(&headings) {
        return None;
    }
    let heading = match headings.iter().find(|heading| heading.is("down downs")) {
        Some(heading) => heading,
        // `-- Downgrade` may be about a customer's plan, so the SQL must confirm such a word.
        None => {
            let undoing = last_undoing(text)?;
            let mut others = headings.iter().filter(|heading| heading.is(DOWN));
            others.next().filter(|first| first.start < undoing && others.next().is_none())?
        }
    };
    // With a second heading, the first one may be the last word of a wrapped comment.
    let is_rival =
        |later: &Heading<'_>| later.start > heading.start && later.is("up ups down downs");
    let is_last = !headings.iter().any(is_rival) && next_section(text, heading.start).is_none();
    is_last.then_some(heading.start)
}

/// Returns the position of a heading that suggests more up SQL after the down section at `start`.
/// That is one such as `Up: orders`, or the section's own heading again.
pub(super) fn next_section(text: &str, start: usize) -> Option<usize> {
    let first_sql = sql::pieces(text).find(|piece| piece.start >= start)?.start;
    let headings = headings(text);
    let own = headings.iter().find(|it| (start..first_sql).contains(&it.start) && it.is(DOWN));

    // Where files were joined without a line end, `-- Up` follows a statement.
    let can_head = |it: &Heading<'_>| it.can_head() || it.words == ["up"];
    let mut later = headings.iter().filter(|it| it.start > first_sql && can_head(it));
    let next = later.find(|it| it.is_labelled_up() || own.is_some_and(|own| own.words == it.words));
    next.map(|heading| heading.start)
}

/// Returns the position of a `-- Down` that stands between two `-- Up`.
pub(super) fn down_between_ups(text: &str) -> Option<usize> {
    let headings = headings(text);
    let down = headings.iter().find(|heading| heading.is("down downs"))?.start;
    (begins_with_up(&headings) && next_section(text, down).is_some()).then_some(down)
}

/// Returns the first comment that likely begins a down section, or else the first that may.
pub(super) fn suspect(text: &str) -> Option<Suspect> {
    let headings = headings(text);
    let has_up = begins_with_up(&headings);
    let undoing = last_undoing(text);
    let deletion = last_own_deletion(text);

    let mut first = None;
    let mut earlier = BTreeSet::new();
    for heading in &headings {
        let is_undone = !heading.is_leading && undoing.is_some_and(|at| at > heading.start);
        let deletes_rows = !heading.is_leading && deletion.is_some_and(|at| at > heading.start);
        let follows_statement = text[..heading.start].trim_end_matches([' ', '\t']).ends_with(';');
        let is_trailing_down = has_up && follows_statement && heading.words == ["down"];
        let is_likely =
            is_undone || deletes_rows || is_trailing_down || heading.looks_like_marker();
        let has_opposite = heading.opposite().is_some_and(|words| earlier.contains(&words));
        let first_word = heading.words.first().map_or("", String::as_str);

        // A first comment describes the file, which may undo an earlier one.
        let is_description = heading.is_leading && !has_up;
        let may_follow_up_sql = has_opposite
            || heading.is(MORE_DOWN)
            || heading.is_template()
            || heading.mentions_rollback()
            || heading.has_down_as_value();
        let reads_as_heading = heading.is(DOWN)
            || heading.looks_like_marker()
            || may_follow_up_sql && !heading.is_leading
            || says_only_down(heading.text) && !is_description
            || first_word == "down" && has_up
            || is_listed(first_word, DOWN) && is_undone;
        // Liquibase keeps each down statement in a comment.
        let is_liquibase = heading.text.starts_with("--rollback ") && heading.words.len() > 1;

        let is_suspect = heading.can_head() && reads_as_heading
            || is_undone && heading.mentions_down()
            || is_trailing_down;
        if is_suspect && !is_liquibase {
            if is_likely {
                return Some(Suspect { start: heading.start, is_likely });
            }
            first = first.or(Some(Suspect { start: heading.start, is_likely }));
        }
        earlier.insert(&heading.words);
    }
    first
}

/// Returns the first comment that is only a word such as `Down`, and stands between statements.
/// `Downgrade` does not count, because it may be about a customer's plan.
pub(super) fn bare_suspect(text: &str) -> Option<Suspect> {
    let is_bare = |it: &Heading<'_>| !it.is_leading && it.is("down downs rollback undo revert");
    suspect_at(text, headings(text).into_iter().find(is_bare)?.start)
}

/// Judges the comment at `start` by the SQL after it. Without any, there is no doubt.
pub(super) fn suspect_at(text: &str, start: usize) -> Option<Suspect> {
    let is_likely = last_undoing(text).max(last_own_deletion(text)).is_some_and(|at| at > start);
    let is_between = !sql::is_blank(&text[..start]) && !sql::is_blank(&text[start..]);
    is_between.then_some(Suspect { start, is_likely })
}

/// True when the first phrase of a comment says no more than "down", as in `To roll back: ...`.
fn says_only_down(comment: &str) -> bool {
    const FILLERS: &str = "above back begin below case change changes code command commands here \
                           how if in instructions it logic manual manually migrate migration \
                           migrations necessary needed only operations optional part plan \
                           procedure queries query run script scripts section sql start statement \
                           statements step steps the this to";
    let mut text = comment.to_ascii_lowercase();
    text = text.replace("roll back", "rollback").replace("roll-back", "rollback");
    for end in [" -", " for ", " of "] {
        text = text.replace(end, ":");
    }

    let is_word = |word: &&str| word.contains(char::is_alphabetic) && !is_listed(word, FILLERS);
    for phrase in text.split(|c: char| ":;,.([/=|–—\n".contains(c)) {
        let words: Vec<&str> =
            phrase.split(|c: char| !c.is_alphanumeric()).filter(is_word).collect();
        if !words.is_empty() {
            return words.iter().all(|word| is_listed(word, DOWN));
        }
    }
    false
}

/// Returns the position of the last statement that drops what the file has created for good.
fn last_undoing(text: &str) -> Option<usize> {
    let mut created = BTreeSet::new();
    let mut last = None;
    for piece in sql::pieces(text) {
        // A table that the file reads is a helper, which an up section drops too.
        for (how, table) in statement::tables(piece.text) {
            if how == Use::Read {
                created.remove(&table.to_ascii_lowercase());
            }
        }
        match definition(piece.text) {
            Some((Change::Create, name)) => {
                created.insert(name);
            }
            Some((Change::Drop, name)) if created.contains(&name) => last = Some(piece.start),
            _ => {}
        }
    }
    last
}

/// Returns the position of the last DELETE from a table that the file has created or filled.
fn last_own_deletion(text: &str) -> Option<usize> {
    let mut own = BTreeSet::new();
    let mut last = None;
    for piece in sql::pieces(text) {
        let is_delete = Verb::of(piece.text) == Verb::Delete;
        for (how, table) in statement::tables(piece.text) {
            let table = table.to_ascii_lowercase();
            match how {
                Use::Create | Use::Insert => {
                    own.insert(table);
                }
                Use::Change if is_delete && own.contains(&table) => last = Some(piece.start),
                _ => {}
            }
        }
    }
    last
}

enum Change {
    Create,
    Drop,
}

/// Returns the object that a statement creates or drops, in lower case. A column is `table.column`.
fn definition(statement: &str) -> Option<(Change, String)> {
    const SKIPPED: &str = "UNIQUE VIRTUAL TABLE VIEW INDEX TRIGGER COLUMN IF NOT EXISTS main .";
    let tokens = lexer::tokens(statement).filter(|token| !is_listed(token, SKIPPED)).take(4);
    let tokens: Vec<String> = tokens.map(|it| lexer::unquote(it).to_ascii_lowercase()).collect();
    let tokens: Vec<&str> = tokens.iter().map(String::as_str).collect();
    match tokens.as_slice() {
        ["create", "temp" | "temporary", ..] => None,
        ["create", name, ..] => Some((Change::Create, (*name).to_owned())),
        ["drop", name, ..] => Some((Change::Drop, (*name).to_owned())),
        ["alter", table, "add", column] => Some((Change::Create, format!("{table}.{column}"))),
        ["alter", table, "drop", column] => Some((Change::Drop, format!("{table}.{column}"))),
        _ => None,
    }
}
