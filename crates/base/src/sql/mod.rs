//! Splits SQL text into statements and finds their kind. Knows strings, quoted names, comments, and
//! CREATE TRIGGER, in which a semicolon does not end the statement.
//!
//! The rules are those of SQLite's `sqlite3_complete`. SQLite itself reports syntax errors.
//!
//! *Invariant*: splitting gives one `Piece` for each statement. It drops only comments, blanks and
//! extra semicolons.

// Public only for the other crates of Quire.
pub mod classified;
pub mod counters;
pub mod lexer;
pub mod pragma;
pub mod redact;
pub mod references;

use classified::SqlText;
use lexer::{Token, is_any, offset, scan, token, unquote};
use pragma::Pragma;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Piece<'a> {
    /// Text from the first word up to and including the semicolon. Without a semicolon, it runs to
    /// the end of the whole text.
    pub text: &'a str,
    /// Line of the first word, counted from 1.
    pub line: usize,
    /// Position in the whole text, in bytes.
    pub start: usize,
    /// True when the statement ends with a semicolon.
    pub complete: bool,
}

/// State of the splitter within a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Start,
    Normal,
    /// After EXPLAIN [QUERY PLAN].
    Explain,
    /// After `CREATE [TEMP]`.
    Create,
    /// Within CREATE TRIGGER.
    Trigger,
    /// After a semicolon within CREATE TRIGGER.
    TriggerSemicolon,
    /// After `; END` within CREATE TRIGGER: the next semicolon ends the statement.
    TriggerEnd,
}

impl State {
    fn next(self, token: Token<'_>) -> State {
        let word =
            |expected: &str| matches!(token, Token::Word(w) if w.eq_ignore_ascii_case(expected));
        match (self, token) {
            (state, Token::Blank { .. }) => state,
            (State::Trigger | State::TriggerSemicolon, Token::Semicolon) => State::TriggerSemicolon,
            (_, Token::Semicolon) => State::Start,
            (State::TriggerSemicolon, _) if word("END") => State::TriggerEnd,
            (State::Trigger | State::TriggerSemicolon | State::TriggerEnd, _) => State::Trigger,
            (State::Start, _) if word("EXPLAIN") => State::Explain,
            (State::Start | State::Explain, _) if word("CREATE") => State::Create,
            (State::Explain, _) if word("QUERY") || word("PLAN") => State::Explain,
            (State::Create, _) if word("TEMP") || word("TEMPORARY") => State::Create,
            (State::Create, _) if word("TRIGGER") => State::Trigger,
            _ => State::Normal,
        }
    }
}

/// Skips blanks, comments and semicolons before the first statement.
pub fn skip_blank(text: &str) -> &str {
    let mut rest = text;
    // This runs for each statement, so its first word is not read to its end.
    while !rest.as_bytes().first().is_some_and(u8::is_ascii_alphabetic)
        && let Some((Token::Blank { .. } | Token::Semicolon, len)) = token(rest)
    {
        rest = rest.get(len..).unwrap_or_default();
    }
    rest
}

pub fn is_blank(text: &str) -> bool {
    skip_blank(text).is_empty()
}

/// Length in bytes of the statement in `text`, semicolon included, if a quick check proves that
/// `text` has no second statement. Otherwise `None`: the caller must then split with [`pieces`].
pub fn single_statement_len(text: &str) -> Option<usize> {
    match text.split_once(';') {
        None => Some(text.len()),
        Some((first, rest)) => (is_blank(rest) && is_closed(first)).then_some(first.len() + 1),
    }
}

/// True when no quote or comment is open at the end of `text`. False if a quick look cannot tell.
fn is_closed(text: &str) -> bool {
    let odd = ["\"", "`", "[", "--", "/*"].iter().any(|other| text.contains(other));
    !odd && text.matches('\'').count().is_multiple_of(2)
}

/// Kind of a statement, by its first word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// SELECT or VALUES.
    Select,
    /// WITH: reads or writes.
    With,
    /// INSERT or REPLACE.
    Insert,
    Update,
    Delete,
    Begin,
    Savepoint,
    Release,
    /// COMMIT or END.
    Commit,
    /// ROLLBACK, whole or to a savepoint.
    Rollback,
    Create,
    Alter,
    Pragma,
    Explain,
    Analyze,
    Vacuum,
    /// ATTACH or DETACH.
    Attach,
    /// Any other word, or no word.
    Other,
}

const VERBS: &[(&str, Verb)] = &[
    ("SELECT", Verb::Select),
    ("INSERT", Verb::Insert),
    ("UPDATE", Verb::Update),
    ("DELETE", Verb::Delete),
    ("BEGIN", Verb::Begin),
    ("COMMIT", Verb::Commit),
    ("END", Verb::Commit),
    ("ROLLBACK", Verb::Rollback),
    ("SAVEPOINT", Verb::Savepoint),
    ("RELEASE", Verb::Release),
    ("REPLACE", Verb::Insert),
    ("WITH", Verb::With),
    ("VALUES", Verb::Select),
    ("PRAGMA", Verb::Pragma),
    ("CREATE", Verb::Create),
    ("ALTER", Verb::Alter),
    ("EXPLAIN", Verb::Explain),
    ("ANALYZE", Verb::Analyze),
    ("VACUUM", Verb::Vacuum),
    ("ATTACH", Verb::Attach),
    ("DETACH", Verb::Attach),
];

impl Verb {
    #[inline]
    pub fn of(statement: &str) -> Verb {
        // Fast path for the most common beginnings.
        match statement.as_bytes().first_chunk() {
            Some(b"SELECT " | b"select ") => Verb::Select,
            Some(b"INSERT " | b"insert ") => Verb::Insert,
            Some(b"UPDATE " | b"update ") => Verb::Update,
            Some(b"DELETE " | b"delete ") => Verb::Delete,
            None if statement == "BEGIN" => Verb::Begin,
            None if statement == "COMMIT" => Verb::Commit,
            _ => Verb::of_first_word(statement),
        }
    }

    fn of_first_word(statement: &str) -> Verb {
        let Some((Token::Word(word), _)) = token(skip_blank(statement)) else { return Verb::Other };
        let known = VERBS.iter().find(|(known, _)| known.eq_ignore_ascii_case(word));
        known.map_or(Verb::Other, |(_, verb)| *verb)
    }

    /// True when such a statement may set `changes()`.
    pub fn counts_changes(self) -> bool {
        matches!(self, Verb::Insert | Verb::Update | Verb::Delete | Verb::With)
    }
}

/// Splits a text into its statements. Comments and extra semicolons between them are skipped.
pub fn pieces(text: &str) -> Pieces<'_> {
    Pieces { text, at: 0, line: 1 }
}

#[derive(Clone, Debug)]
pub struct Pieces<'a> {
    text: &'a str,
    at: usize,
    line: usize,
}

impl Pieces<'_> {
    /// Moves to the next byte that can end the statement or the line, or begin a quote or a
    /// comment.
    fn skip_plain_text(&mut self) {
        let rest = self.text.get(self.at..).unwrap_or_default();
        let matters =
            |byte| matches!(byte, b';' | b'\n' | b'\'' | b'"' | b'`' | b'[' | b'-' | b'/');
        self.at += rest.bytes().position(matters).unwrap_or(rest.len());
    }
}

impl<'a> Iterator for Pieces<'a> {
    type Item = Piece<'a>;

    fn next(&mut self) -> Option<Piece<'a>> {
        let mut state = State::Start;
        let mut begin = None;
        loop {
            if state == State::Normal {
                self.skip_plain_text();
            }
            let rest = self.text.get(self.at..).unwrap_or_default();
            let Some((token, len)) = token(rest) else { break };
            let (at, line) = (self.at, self.line);
            self.at += len;
            self.line += rest.bytes().take(len).filter(|byte| *byte == b'\n').count();
            state = state.next(token);
            if !matches!(token, Token::Blank { .. } | Token::Semicolon) && begin.is_none() {
                begin = Some((at, line));
            }
            if let (Token::Semicolon, State::Start, Some((start, line))) = (token, state, begin) {
                let text = self.text.get(start..self.at).unwrap_or_default();
                return Some(Piece { text, line, start, complete: true });
            }
        }
        let (start, line) = begin?;
        let text = self.text.get(start..).unwrap_or_default();
        Some(Piece { text, line, start, complete: false })
    }
}

/// True when every statement, quote and comment in the text is closed.
pub fn is_complete(text: &str) -> bool {
    let is_open =
        |found| matches!(found, Token::Quoted { ended: false } | Token::Blank { ended: false });
    !scan(text).any(|(found, _)| is_open(found)) && pieces(text).all(|piece| piece.complete)
}

/// Fails if a comment hides a part of a script, most likely by mistake. SQLite would skip that part
/// without an error. The message names the line.
pub fn check_script(script: &str) -> Result<(), String> {
    for (found, text) in scan(script) {
        let mistake = match found {
            Token::Blank { ended: false } => {
                "is never closed, so the rest of the script would be skipped: add */"
            }
            Token::Blank { .. } if text.starts_with("--") && hides_line(text) => {
                "goes on after a carriage return (CR), so the next lines would be skipped: save \
                 the script with LF or CRLF line ends"
            }
            _ => "",
        };
        if !mistake.is_empty() {
            let before = script.get(..offset(script, text)).unwrap_or_default();
            let ends = before.matches(['\r', '\n']).count() - before.matches("\r\n").count();
            let start = text.get(..2).unwrap_or_default();
            return Err(format!("the {start} comment in line {} {mistake}", ends + 1));
        }
    }
    Ok(())
}

/// True when SQL follows a CR in a `--` comment. Editors end a line there, but SQLite does not.
fn hides_line(comment: &str) -> bool {
    comment.trim_end().contains('\r') && !is_blank(&comment.replace('\r', "\n"))
}

/// Tokens of a text without blanks and comments: words, strings and names with their quotes, and
/// single signs. A doubled quote begins a new token.
// Programs built on earlier releases may call this. Quire itself uses `lexer::tokens`.
pub fn tokens(text: &str) -> impl Iterator<Item = &str> {
    scan(text).filter(|(found, _)| !matches!(found, Token::Blank { .. })).map(|(_, text)| text)
}

/// Words of a text outside of strings, quoted names and comments. The name of a parameter such as
/// `:update` is not a word.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    scan(text).filter_map(move |(found, word)| {
        let before = text.as_bytes().get(..offset(text, word));
        let is_parameter = matches!(before, Some([.., b':' | b'@']));
        (matches!(found, Token::Word(_)) && !is_parameter).then_some(word)
    })
}

/// True when a statement calls `function` without arguments. The name may be in quotes.
pub fn calls(statement: &str, function: &str) -> bool {
    let mut last = [""; 3];
    lexer::tokens(statement).any(|text| {
        last = [last[1], last[2], text.trim_matches(['"', '`', '[', ']'])];
        last[1..] == ["(", ")"] && last[0].eq_ignore_ascii_case(function)
    })
}

/// True when the words of a statement prove that it only reads.
pub fn is_read_only(statement: &str) -> bool {
    SqlText::new(statement).is_read_only()
}

/// PRAGMAs that change what later statements of the connection do.
const STATEFUL_PRAGMAS: &[&str] = &[
    "case_sensitive_like",
    "defer_foreign_keys",
    "foreign_keys",
    "ignore_check_constraints",
    "legacy_alter_table",
    "query_only",
    "recursive_triggers",
    "secure_delete",
];

/// Name and argument of a PRAGMA that has an argument, without their quotes. EXPLAIN may precede
/// the PRAGMA, because SQLite changes a setting while it prepares the statement.
pub fn pragma_argument(statement: &str) -> Option<(&str, &str)> {
    let pragma = Pragma::parse_after_explain(statement)?;
    Some((pragma.name, pragma.argument?))
}

/// True for `PRAGMA foreign_keys = OFF`. As in SQLite, an unknown word means off.
pub fn turns_foreign_keys_off(statement: &str) -> bool {
    Pragma::parse_after_explain(statement)
        .is_some_and(|pragma| pragma.is("foreign_keys") && pragma.boolean() == Some(false))
}

/// True when a statement leaves state in its connection: a setting, a temporary object, or an
/// attached database.
pub fn leaves_state(statement: &str) -> bool {
    match Verb::of(statement) {
        Verb::Attach => true,
        Verb::Pragma | Verb::Explain => {
            pragma_argument(statement).is_some_and(|(name, _)| is_any(name, STATEFUL_PRAGMAS))
        }
        Verb::Create => {
            let head: Vec<&str> = lexer::tokens(skip_blank(statement)).skip(1).take(7).collect();
            let before_name = ["UNIQUE", "VIRTUAL", "TABLE", "VIEW", "INDEX", "TRIGGER"];
            let is_keyword =
                |word: &&&str| is_any(word, &before_name) || is_any(word, &["IF", "NOT", "EXISTS"]);
            let mut name = head.iter().skip_while(is_keyword);
            let in_temp = name.next().is_some_and(|schema| is_any(&unquote(schema), &["TEMP"]))
                && name.next() == Some(&".");
            in_temp || head.first().is_some_and(|word| is_any(word, &["TEMP", "TEMPORARY"]))
        }
        _ => false,
    }
}

pub fn may_yield_rows(statement: &str) -> bool {
    let sql = SqlText::new(statement);
    match sql.verb {
        Verb::Insert | Verb::Update | Verb::Delete | Verb::With => {
            sql.is_read_only() || sql.has_any_word(&["RETURNING"])
        }
        Verb::Select | Verb::Explain | Verb::Pragma | Verb::Analyze => true,
        _ => false,
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control {
    Begin,
    /// SAVEPOINT: begins a transaction when none is open.
    Savepoint,
    /// RELEASE or ROLLBACK TO. RELEASE may end a transaction that began with SAVEPOINT. ROLLBACK TO
    /// never ends a transaction.
    Release,
    /// COMMIT or END.
    Commit,
    /// ROLLBACK of the whole transaction.
    Rollback,
}

/// Effect of a statement on the transaction. `None` if it is not a transaction control statement.
#[inline]
pub fn control(statement: &str) -> Option<Control> {
    SqlText::new(statement).control()
}

/// True when nothing but `TRANSACTION` and its name follows the verb of a COMMIT or a ROLLBACK.
///
/// Code that answers such a statement without SQLite must check this. After a forgotten semicolon,
/// the text includes the next statement.
pub fn is_bare_end(statement: &str) -> bool {
    let mut rest = lexer::tokens(statement).filter(|token| *token != ";").skip(1);
    rest.next().is_none_or(|word| is_any(word, &["TRANSACTION"])) && rest.nth(1).is_none()
}

/// Returns the word CONCURRENT of a `BEGIN CONCURRENT`, as a slice of `statement`.
pub fn concurrent_word(statement: &str) -> Option<&str> {
    let second =
        (Verb::of(statement) == Verb::Begin).then(|| lexer::tokens(skip_blank(statement)).nth(1));
    second.flatten().filter(|word| is_any(word, &["CONCURRENT"]))
}

/// Name of the savepoint in a SAVEPOINT or RELEASE statement, in lower case and without quotes.
pub fn savepoint(statement: &str) -> Option<String> {
    let name = lexer::tokens(statement).filter(|text| *text != ";").last();
    name.map(|name| unquote(name).to_ascii_lowercase())
}

/// Largest parameter number that SQLite allows: the NNN in `?NNN`.
pub const PARAMETERS_MAX: usize = 250_000;

/// Number of parameters of a statement: the highest number in [`parameter_list`].
pub fn parameters(statement: &str) -> usize {
    parameter_list(statement).iter().map(|(_, number)| *number).max().unwrap_or_default()
}

/// Parameters of a statement as they are written (`?`, `?2`, `:a`, `@a`, `$a`), with the numbers
/// that SQLite gives them. A repeated name has one number and is listed once. The list ends when
/// it is longer than [`PARAMETERS_MAX`].
pub fn parameter_list(statement: &str) -> Vec<(&str, usize)> {
    let (mut at, mut highest, mut found) = (0, 0_usize, Vec::<(&str, usize)>::new());
    let mut names = std::collections::BTreeSet::new();
    while let Some((kind, len)) = token(statement.get(at..).unwrap_or_default())
        && found.len() <= PARAMETERS_MAX
    {
        let start = at;
        at += len;
        let sign = statement.get(start..at).unwrap_or_default();
        if !sign.starts_with(['?', ':', '@', '$']) {
            continue;
        }

        let word = match token(statement.get(at..).unwrap_or_default()) {
            Some((Token::Word(word), _)) => word,
            _ => "",
        };
        let digit = word.starts_with(|c: char| c.is_ascii_digit());
        let mut number = highest.saturating_add(1);
        match (kind, sign) {
            (Token::Other, "?") if digit => {
                number = word.parse().unwrap_or(usize::MAX);
                at += word.len();
            }
            (Token::Other, "?") => {}
            (Token::Other, ":" | "@") if !word.is_empty() => at += word.len(),
            (Token::Word(name), _) if name.starts_with('$') => {}
            _ => continue,
        }
        let name = statement.get(start..at).unwrap_or_default();
        if name == "?" || names.insert(name) {
            highest = highest.max(number);
            found.push((name, number));
        }
    }
    found
}

/// First word of a text, for traces: SELECT, INSERT.
pub fn operation(text: &str) -> &str {
    words(text).next().unwrap_or_default()
}

/// Hash of a statement. It ignores blanks, comments, the case of words, and the values of simple
/// literals such as `12` and `'x'`. A literal of several tokens, such as `1.5` or `-1`, gives
/// another hash than `12`.
pub fn fingerprint(text: &str) -> u64 {
    xxhash_rust::xxh3::xxh3_64(&without_literals(text))
}

/// Returns the tokens of a statement in lower case, each followed by a space. Numbers and strings
/// become `?`, and comments are left out.
pub fn without_literals(text: &str) -> Vec<u8> {
    let mut kept = Vec::with_capacity(text.len() + 64);
    for (found, piece) in scan(text) {
        let piece = piece.as_bytes();
        match (found, piece) {
            (Token::Blank { .. }, _) => continue,
            (_, [b'0'..=b'9' | b'\'', ..]) => kept.push(b'?'),
            (Token::Word(_), _) => kept.extend(piece.iter().map(u8::to_ascii_lowercase)),
            _ => kept.extend_from_slice(piece),
        }
        kept.push(b' ');
    }
    kept
}

/// Prefix of the names of the node's own tables.
pub const RESERVED_PREFIX: &str = "_quire_";

/// True when the table belongs to the node itself.
pub fn is_reserved(name: &str) -> bool {
    let head = name.as_bytes().get(..RESERVED_PREFIX.len());
    head.is_some_and(|head| head.eq_ignore_ascii_case(RESERVED_PREFIX.as_bytes()))
}

#[cfg(test)]
mod tests;
