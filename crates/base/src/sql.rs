//! Splits SQL text into statements and finds their kind. Knows strings, quoted names, comments, and
//! CREATE TRIGGER, in which a semicolon does not end the statement.
//!
//! The rules are those of SQLite's `sqlite3_complete`. SQLite itself reports syntax errors.
//!
//! *Invariant*: splitting gives one `Piece` for each statement. It drops only comments, blanks and
//! extra semicolons.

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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Token<'a> {
    Semicolon,
    /// Blanks and comments. `ended` is false for a `/*` without its `*/`.
    Blank {
        ended: bool,
    },
    Word(&'a str),
    /// String or quoted name. `ended` is false when the closing quote is missing.
    Quoted {
        ended: bool,
    },
    Other,
}

/// First token of `text` and its length in bytes; `None` at the end.
#[inline]
fn token(text: &str) -> Option<(Token<'_>, usize)> {
    Some(match text.as_bytes() {
        [] => return None,
        [b';', ..] => (Token::Semicolon, 1),
        [b' ' | b'\t'..=b'\r', ..] => (Token::Blank { ended: true }, 1),
        // SQLite treats a byte order mark as a blank wherever a word could begin.
        [0xEF, 0xBB, 0xBF, ..] => (Token::Blank { ended: true }, 3),
        [b'-', b'-', ..] => {
            (Token::Blank { ended: true }, text.find('\n').map_or(text.len(), |at| at + 1))
        }
        [b'/', b'*', ..] => {
            let end = text.get(2..).and_then(|inner| inner.find("*/"));
            (Token::Blank { ended: end.is_some() }, end.map_or(text.len(), |at| at + 4))
        }
        // A string with a doubled quote is read as two adjacent strings, which cover the same text.
        [first @ (b'\'' | b'"' | b'`' | b'['), ..] => {
            let close = if *first == b'[' { ']' } else { char::from(*first) };
            let end = text.get(1..).and_then(|inner| inner.find(close));
            (Token::Quoted { ended: end.is_some() }, end.map_or(text.len(), |at| at + 2))
        }
        [first, ..] if is_word(*first) => {
            let len = text.bytes().position(|byte| !is_word(byte)).unwrap_or(text.len());
            (Token::Word(text.get(..len).unwrap_or_default()), len)
        }
        _ => (Token::Other, 1),
    })
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'$' || !byte.is_ascii()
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
    while let Some((Token::Blank { .. } | Token::Semicolon, len)) = token(rest) {
        rest = rest.get(len..).unwrap_or_default();
    }
    rest
}

pub fn is_blank(text: &str) -> bool {
    skip_blank(text).is_empty()
}

/// Length in bytes of the statement in `text`, semicolon included, if a quick check proves that
/// `text` has no second statement. Otherwise `None`: the caller must then split with [`pieces`].
pub fn single_bytes(text: &str) -> Option<usize> {
    match text.split_once(';') {
        None => Some(text.len()),
        Some((first, rest)) => (is_blank(rest) && is_closed(first)).then_some(first.len() + 1),
    }
}

/// True when no quote or comment is open at the end of `text`. False when unsure.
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
        // Fast path for the most common beginnings: several layers call this for each statement.
        match statement.as_bytes().first_chunk() {
            Some(b"SELECT " | b"select ") => Verb::Select,
            Some(b"INSERT " | b"insert ") => Verb::Insert,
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

impl<'a> Iterator for Pieces<'a> {
    type Item = Piece<'a>;

    fn next(&mut self) -> Option<Piece<'a>> {
        let mut state = State::Start;
        let mut begin = None;
        loop {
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
    let mut at = 0;
    while let Some((token, len)) = token(text.get(at..).unwrap_or_default()) {
        if let Token::Quoted { ended: false } | Token::Blank { ended: false } = token {
            return false;
        }
        at += len;
    }
    pieces(text).all(|piece| piece.complete)
}

/// STAND-IN: drop this hunk.
pub fn check_script(text: &str) -> Result<(), String> {
    let mut at = 0;
    while let Some((token, len)) = token(text.get(at..).unwrap_or_default()) {
        let piece = text.get(at..at + len).unwrap_or_default();
        at += len;
        let swallowed = piece.split_once('\r').is_some_and(|(_, rest)| !rest.trim().is_empty());
        if token == (Token::Blank { ended: false }) || piece.starts_with("--") && swallowed {
            return Err("a comment swallows the rest".to_owned());
        }
    }
    Ok(())
}

/// Words of a text outside of strings, quoted names and comments.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    let mut at = 0;
    std::iter::from_fn(move || {
        loop {
            let (token, len) = token(text.get(at..).unwrap_or_default())?;
            at += len;
            if let Token::Word(word) = token {
                return Some(word);
            }
        }
    })
}

/// True when a statement calls `function` without arguments. The name may be in quotes.
pub fn calls(statement: &str, function: &str) -> bool {
    let (mut at, mut last) = (0, [""; 3]);
    while let Some((found, len)) = token(statement.get(at..).unwrap_or_default()) {
        let text = statement.get(at..at + len).unwrap_or_default();
        at += len;
        if !matches!(found, Token::Blank { .. }) {
            last = [last[1], last[2], text.trim_matches(['"', '`', '[', ']'])];
        }
        if last[1..] == ["(", ")"] && last[0].eq_ignore_ascii_case(function) {
            return true;
        }
    }
    false
}

fn is_any(word: &str, of: &[&str]) -> bool {
    of.iter().any(|expected| expected.eq_ignore_ascii_case(word))
}

/// True when the words of a statement prove that it only reads.
pub fn is_read_only(statement: &str) -> bool {
    match Verb::of(statement) {
        Verb::Select | Verb::Explain => true,
        Verb::With => {
            words(statement).all(|word| !is_any(word, &["INSERT", "UPDATE", "DELETE", "REPLACE"]))
        }
        _ => false,
    }
}

/// PRAGMAs that change what later statements of the connection do.
const LASTING_PRAGMAS: &[&str] = &[
    "case_sensitive_like",
    "foreign_keys",
    "ignore_check_constraints",
    "legacy_alter_table",
    "query_only",
    "recursive_triggers",
];

/// True when a statement leaves state in its connection: a setting, a temporary object, or an
/// attached database.
pub fn leaves_state(statement: &str) -> bool {
    match Verb::of(statement) {
        Verb::Attach => true,
        // EXPLAIN leaves no state, unless it explains a PRAGMA. SQLite executes the
        // `LASTING_PRAGMAS` while it prepares them, so they take effect even after EXPLAIN.
        Verb::Explain if !words(statement).take(4).any(|word| is_any(word, &["PRAGMA"])) => false,
        // Names may be in quotes, and `words` skips quoted names. So the arms for PRAGMA and CREATE
        // search the raw text.
        Verb::Pragma | Verb::Explain => {
            skip_blank(statement).split_once(['=', '(']).is_some_and(|(name, _)| {
                let name = name.to_ascii_lowercase();
                LASTING_PRAGMAS.iter().any(|lasting| name.contains(lasting))
            })
        }
        Verb::Create => {
            let head = skip_blank(statement).split('(').next().unwrap_or_default();
            let in_temp = head.split_once('.').is_some_and(|(before, _)| {
                let mut parts = before.rsplit(|c: char| !c.is_alphanumeric() && c != '_');
                parts.find(|part| !part.is_empty()).is_some_and(|last| is_any(last, &["TEMP"]))
                    && !words(before).any(|word| is_any(word, &["AS"]))
            });
            in_temp || words(statement).nth(1).is_some_and(|it| is_any(it, &["TEMP", "TEMPORARY"]))
        }
        _ => false,
    }
}

pub fn may_yield_rows(statement: &str) -> bool {
    match Verb::of(statement) {
        Verb::Insert | Verb::Update | Verb::Delete | Verb::With => {
            is_read_only(statement) || words(statement).any(|word| is_any(word, &["RETURNING"]))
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
    Some(match Verb::of(statement) {
        Verb::Begin => Control::Begin,
        Verb::Savepoint => Control::Savepoint,
        Verb::Commit => Control::Commit,
        Verb::Release => Control::Release,
        Verb::Rollback if words(statement).any(|word| is_any(word, &["TO"])) => Control::Release,
        Verb::Rollback => Control::Rollback,
        _ => return None,
    })
}

/// Name of the savepoint in a SAVEPOINT or RELEASE statement, in lower case and without quotes.
pub fn savepoint(statement: &str) -> Option<String> {
    let (mut at, mut name) = (0, None);
    while let Some((found, len)) = token(statement.get(at..).unwrap_or_default()) {
        let text = statement.get(at..at + len).unwrap_or_default();
        at += len;
        if matches!(found, Token::Word(_) | Token::Quoted { .. }) {
            name = Some(text);
        }
    }
    let quotes = ['\'', '"', '`', '[', ']'];
    name.map(|name| name.trim_matches(quotes).to_ascii_lowercase())
}

/// Largest parameter number that SQLite allows: the NNN in `?NNN`.
pub const PARAMETERS_MAX: usize = 32_766;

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
    let (mut at, mut kept) = (0, Vec::with_capacity(text.len() + 64));
    while let Some((found, len)) = token(text.get(at..).unwrap_or_default()) {
        let piece = text.as_bytes().get(at..at + len).unwrap_or_default();
        at += len;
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

#[cfg(test)]
mod tests {
    use super::*;

    fn cut(text: &str) -> Vec<(&str, usize, bool)> {
        pieces(text).map(|piece| (piece.text, piece.line, piece.complete)).collect()
    }

    #[test]
    fn some_statements_leave_state_in_their_connection() {
        for (statement, leaves) in [
            ("pragma main.FOREIGN_KEYS(0)", true),
            ("PRAGMA foreign_keys", false),
            ("EXPLAIN QUERY PLAN PRAGMA foreign_keys = OFF", true),
            ("EXPLAIN SELECT * FROM t WHERE foreign_keys = 1", false),
            ("PRAGMA journal_mode = WAL", false),
            ("CREATE TEMPORARY TRIGGER t", true),
            ("CREATE TABLE IF NOT EXISTS temp.t(a)", true),
            ("CREATE TABLE t(temp DEFAULT 1.5)", false),
            ("CREATE TABLE \"temp\".t(a)", true),
            ("CREATE TABLE t AS SELECT temp.a FROM temp", false),
            ("ATTACH ':memory:' AS m", true),
        ] {
            assert_eq!(leaves_state(statement), leaves, "{statement}");
        }
    }

    #[test]
    fn a_call_is_not_confused_with_a_column_or_a_string() {
        assert!(calls("SELECT CHANGES /* */ ( )", "changes") && calls("SELECT [f]()", "f"));
        assert!(!calls("INSERT INTO changes(a) SELECT changes, 'changes()'", "changes"));
    }

    #[test]
    fn statements_end_at_their_semicolon() {
        assert_eq!(cut("SELECT 1; SELECT 2"), [("SELECT 1;", 1, true), ("SELECT 2", 1, false)]);
        assert_eq!(cut("  ;; -- nothing; here\n/* nor; here */"), []);
        assert_eq!(
            cut("-- a comment;\n\nSELECT ';' , \";\", `;`, [;], 'it''s;' -- ;\n, 2 /* ; */;\n\n x"),
            [
                ("SELECT ';' , \";\", `;`, [;], 'it''s;' -- ;\n, 2 /* ; */;", 3, true),
                ("x", 6, false)
            ]
        );
        assert_eq!(
            cut("SELECT 'ä;ö' || 'ß';ü"),
            [("SELECT 'ä;ö' || 'ß';", 1, true), ("ü", 1, false)]
        );
        assert_eq!(cut("SELECT 1 - -1, 4 / 2; x;").len(), 2);
    }

    #[test]
    fn blanks_and_comments() {
        for blank in ["", " ;\n", "-- x", "/* x */ ; -- y\n", "/* open", ";;", "\u{feff}", " \x0B"]
        {
            assert!(is_blank(blank), "{blank:?}");
        }
        assert_eq!(skip_blank(" -- a\n /* b */ SELECT 1"), "SELECT 1");
        assert!(!is_blank("- 1"));
    }

    #[test]
    fn single_or_perhaps_not() {
        assert_eq!(single_bytes("SELECT 1; -- done"), Some(9));
        assert_eq!(single_bytes("SELECT ';'; SELECT 2"), None);
        assert_eq!(single_bytes("SELECT 1 ;; -- done"), Some(10));
        assert_eq!(single_bytes("SELECT 1 -- done"), Some(16));
        assert_eq!(single_bytes("SELECT 'a';"), Some(11));
        // Past bug: these texts were cut at a semicolon inside quotes or inside a comment.
        for sql in ["SELECT 'Stop; -- now'", "SELECT \"a; -- b\"", "SELECT 1 -- a;\n", "SELECT [;"]
        {
            assert_eq!(single_bytes(sql), None, "{sql}");
        }
    }

    #[test]
    fn verbs() {
        for counts in ["insert into t values(1)", " /* */REPLACE INTO t", "With c AS (SELECT 1)"] {
            assert!(Verb::of(counts).counts_changes(), "{counts}");
        }
        for other in ["CREATE TABLE t(a)", "", "selection", "\"select\""] {
            assert!(!Verb::of(other).counts_changes(), "{other}");
            assert_ne!(Verb::of(other), Verb::Select);
        }
        assert_eq!((Verb::of("END;"), Verb::of("detach x")), (Verb::Commit, Verb::Attach));
    }

    #[test]
    fn a_trigger_ends_at_its_end() {
        let trigger = "CREATE TEMP TRIGGER t AFTER INSERT ON a BEGIN\n UPDATE b SET x = 1;\n \
                       SELECT CASE WHEN 1 THEN 2 END;\nEND;";
        assert_eq!(
            cut(&format!("{trigger} SELECT 1;")),
            [(trigger, 1, true), ("SELECT 1;", 4, true)]
        );
        let explained = format!("EXPLAIN QUERY PLAN {trigger}");
        assert_eq!(cut(&explained), [(explained.as_str(), 1, true)]);
        assert!(!is_complete("CREATE TRIGGER t AFTER INSERT ON a BEGIN DELETE FROM b;"));
        // Neither text has a CREATE TRIGGER, so each semicolon ends a statement.
        assert_eq!(cut("CREATE TABLE trigger_log(a); SELECT 1;").len(), 2);
        assert_eq!(cut("BEGIN; SELECT 1; END; SELECT 2;").len(), 4);
    }

    #[test]
    fn complete_means_nothing_is_missing() {
        for text in ["", "  -- x", "SELECT 1;", "SELECT 1; -- done", "SELECT ';';", "/* ; */"] {
            assert!(is_complete(text), "{text}");
        }
        for text in ["SELECT 1", "SELECT ';", "SELECT 1; SELECT", "/* ;", "SELECT \"a;", "x[;"] {
            assert!(!is_complete(text), "{text}");
        }
    }

    #[test]
    fn kinds_of_statements() {
        for text in [
            "select 1",
            "/* hm */ SELECT 'INSERT'",
            "VALUES (1)",
            "EXPLAIN DELETE FROM t",
            "WITH c AS (SELECT 1) SELECT \"delete\" FROM c",
        ] {
            assert!(is_read_only(text), "{text}");
            assert!(may_yield_rows(text), "{text}");
        }
        for text in
            ["INSERT INTO t VALUES(1)", "with c as (select 1) delete from t", "PRAGMA x", ""]
        {
            assert!(!is_read_only(text), "{text}");
        }
        assert!(may_yield_rows("INSERT INTO t VALUES(1) RETURNING a"));
        assert!(!may_yield_rows("INSERT INTO t VALUES('RETURNING')"));
        assert!(may_yield_rows("PRAGMA table_info(t)"));
        assert_eq!(control("begin immediate"), Some(Control::Begin));
        assert_eq!(control("END"), Some(Control::Commit));
        assert_eq!(control("ROLLBACK"), Some(Control::Rollback));
        assert_eq!(control("ROLLBACK TRANSACTION TO SAVEPOINT a"), Some(Control::Release));
        assert_eq!(control("SELECT 'BEGIN'"), None);
        for release in ["RELEASE a", "release savepoint \"A\"; -- b", "SAVEPOINT [a]"] {
            assert_eq!(savepoint(release).as_deref(), Some("a"), "{release}");
        }
    }

    #[test]
    fn parameters_are_counted_as_sqlite_counts_them() {
        for (text, count) in [
            ("INSERT INTO \"?\" VALUES ('?', [?]) -- ?", 0),
            ("INSERT INTO t VALUES (?, ?,?)", 3),
            ("SELECT ?2, ?1", 2),
            ("SELECT ?5, ?", 6),
            ("SELECT :a, @a, $a, :a, :b", 4),
            ("SELECT ?1, :a", 2),
            (&"?,".repeat(100_000), PARAMETERS_MAX + 1),
        ] {
            assert_eq!(parameters(text), count, "{text}");
            let sqlite = rusqlite::Connection::open_in_memory().unwrap();
            if text.starts_with("SELECT") {
                assert_eq!(sqlite.prepare(text).unwrap().parameter_count(), count, "{text}");
            }
        }
    }

    #[test]
    fn a_fingerprint_tells_statements_apart_and_not_their_values() {
        let one = fingerprint("SELECT a FROM t WHERE b = 'x' AND c = 12 -- hm");
        assert_eq!(one, fingerprint("select a\n from T where B='secret' and c = 7"));
        assert_ne!(one, fingerprint("SELECT a FROM t WHERE b = 'x' AND d = 12"));
        assert_ne!(one, fingerprint("SELECT a FROM t WHERE b = \"x\" AND c = 12"));
        assert_eq!(operation("/* x */ insert into t"), "insert");
    }

    proptest::proptest! {
        #[test]
        fn any_text_is_cut_in_order(
            text in "(['\"`\\[\\];*/\n -]|BEGIN|END|CREATE|TRIGGER|ä|x){0,40}",
        ) {
            let mut end = 0;
            for piece in pieces(&text) {
                proptest::prop_assert!(piece.start >= end);
                end = piece.start + piece.text.len();
                proptest::prop_assert_eq!(&text[piece.start..end], piece.text);
                let line = 1 + text[..piece.start].matches('\n').count();
                proptest::prop_assert_eq!(piece.line, line);
                let _ = (is_read_only(piece.text), may_yield_rows(piece.text), control(piece.text));
                let _ = (parameters(piece.text), fingerprint(piece.text));
            }
            is_complete(&text);
        }
    }
}
