//! The part of a migration's file that runs: all but its down section, BEGIN and COMMIT.
//!
//! *Invariant*: the other parts become blanks, so each statement keeps its line. No string changes.

use crate::error::Error;
use crate::statement::is_listed;
use quire_client::sql::{self, Control, lexer};

pub struct Body {
    pub sql: String,
    pub has_down_section: bool,
}

impl Body {
    pub fn of(text: &str) -> Result<Body, Error> {
        let text = without_lone_cr(text.trim_end_matches(quire_text::is_invisible));
        let down = down_tokens(&text)?;
        let up = blank(&text, &down);
        Ok(Body { sql: blank(&up, &transaction_bounds(&up)?), has_down_section: !down.is_empty() })
    }
}

/// Replaces `parts`, which are slices of `text` in order, by blanks.
fn blank(text: &str, parts: &[&str]) -> String {
    let mut kept = String::with_capacity(text.len());
    for part in parts {
        kept += &text[kept.len()..lexer::offset(text, part)];
        kept.extend(part.bytes().map(|byte| if byte == b'\n' { '\n' } else { ' ' }));
    }
    let rest = &text[kept.len()..];
    kept + rest
}

/// Makes a CR outside of quotes an LF, because SQLite ends a comment only there.
fn without_lone_cr(text: &str) -> String {
    let lines: Vec<String> = text.split("\r\n").map(|line| line.replace('\r', "\n")).collect();
    let all = lines.join("\r\n");
    let mut fixed = all.clone();
    for quoted in sql::tokens(&all).filter(|token| token.contains('\n')) {
        let start = lexer::offset(&all, quoted);
        fixed.replace_range(start..start + quoted.len(), &text[start..start + quoted.len()]);
    }
    fixed
}

/// Comment that begins a section.
enum Marker {
    Up,
    Down,
    /// A word such as `Down`, which may also be an ordinary comment.
    PlainUp,
    PlainDown,
    /// A heading with more words, such as `Down: undo it`.
    DownHeading,
    /// Any other comment that begins with `Down`.
    DownProse,
}

impl Marker {
    fn of(comment: &str) -> Option<Marker> {
        let text = comment.to_ascii_lowercase();
        let is_word =
            |word: &&str| !word.is_empty() && !is_listed(word, "migration section script");
        let words: Vec<&str> = text.split(|c: char| !c.is_alphanumeric()).filter(is_word).collect();
        let is_tools = ["+goose", "+migrate", "migrate:"].iter().any(|tool| text.contains(tool));
        Some(match words.as_slice() {
            ["goose" | "migrate", "up", ..] if is_tools => Marker::Up,
            ["goose" | "migrate", "down", ..] if is_tools => Marker::Down,
            ["create", "above", "drop", "below"] => Marker::Down,
            ["up" | "ups" | "upgrade"] | ["goose" | "migrate", "up"] => Marker::PlainUp,
            ["down" | "downs" | "downgrade" | "undo" | "revert"]
            | ["goose" | "migrate", "down"] => Marker::PlainDown,
            // With a semicolon it is a statement that was commented out.
            ["rollback"] if !text.contains(';') => Marker::PlainDown,
            _ if text.trim_end().ends_with(';') => return None,
            _ if is_down_heading(&text) => Marker::DownHeading,
            ["down", ..] => Marker::DownProse,
            _ => return None,
        })
    }
}

/// True when the first phrase of a comment in lower case says no more than "down".
fn is_down_heading(text: &str) -> bool {
    const DOWN: &str = "down downgrade rollback undo revert reverse";
    const FILLERS: &str = "above back begin below change changes here how it migrate migration \
                           migrations part run script section sql start statements step steps the \
                           this to";
    let mut text = text.replace("roll back", "rollback").replace("roll-back", "rollback");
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

/// Returns the SQL of the down section. A plain marker counts if the file begins with an up marker.
fn down_tokens(text: &str) -> Result<Vec<&str>, Error> {
    let (mut down, mut last, mut unclear) = (Vec::new(), None, None);
    let (mut is_down, mut begins_with_up) = (false, false);
    for token in lexer::with_comments(text) {
        if !token.starts_with("--") && !token.starts_with("/*") {
            if let Some(line) = unclear {
                return Err(Error::other(format!(
                    "line {line} may begin a down section: write `-- migrate:down` if it does, \
                     and otherwise reword the comment"
                )));
            }
            down.extend(is_down.then_some(token));
            last = Some(token);
            continue;
        }
        let before = text[..lexer::offset(text, token)].trim_end_matches([' ', '\t']);
        let stands_alone = last.is_none_or(|last| last == ";" && before.ends_with('\n'));
        match Marker::of(token) {
            Some(Marker::Up | Marker::PlainUp) if last.is_none() => {
                (is_down, begins_with_up) = (false, true);
            }
            Some(Marker::Up) => is_down = false,
            Some(Marker::Down) => (is_down, unclear) = (true, None),
            Some(Marker::PlainDown) if stands_alone && begins_with_up => {
                (is_down, unclear) = (true, None);
            }
            // A first comment describes the file, which may undo an earlier one.
            Some(Marker::DownHeading) if last.is_none() && !begins_with_up => {}
            Some(Marker::DownProse) if !begins_with_up => {}
            Some(Marker::PlainDown | Marker::DownHeading | Marker::DownProse)
                if stands_alone && !is_down =>
            {
                unclear.get_or_insert_with(|| before.matches('\n').count() + 1);
            }
            _ => {}
        }
    }
    Ok(down)
}

/// Returns each BEGIN with its COMMIT. The engine refuses any other end of a transaction.
fn transaction_bounds(text: &str) -> Result<Vec<&str>, Error> {
    const WORDS: &str = "BEGIN DEFERRED IMMEDIATE EXCLUSIVE COMMIT END TRANSACTION ;";
    // After a forgotten semicolon, the piece includes the next statement.
    let is_bare = |text| sql::tokens(text).all(|token| is_listed(token, WORDS));
    let (mut bounds, mut open) = (Vec::new(), None);
    for piece in sql::pieces(text).filter(|piece| is_bare(piece.text)) {
        match (sql::control(piece.text), open) {
            (Some(Control::Begin), None) => open = Some(piece.line),
            (Some(Control::Commit), Some(_)) => open = None,
            _ => continue,
        }
        bounds.extend(sql::tokens(piece.text));
    }
    match open {
        Some(line) => Err(Error::other(format!("the BEGIN in line {line} has no COMMIT"))),
        None => Ok(bounds),
    }
}
