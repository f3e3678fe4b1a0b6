//! Division of a script into steps: batches of statements, single statements and dot commands.
//!
//! Statements without result rows go to the server together, up to `BATCH_BYTES`. A batch runs
//! between BEGIN and COMMIT, or in a savepoint if a transaction is open. If a statement fails, the
//! batch is rolled back and its statements run one by one. So the error names the right line, and
//! the statements before that line take effect. A batch differs from single statements in one way:
//! deferred foreign keys are checked only at the end of the batch.
//!
//! A script may be an SQL dump of a database. A dump also contains the node's own tables, which
//! have names that begin with `_quire_`. Only the node may write to these tables, and the node
//! creates them when needed. So [`Script`] skips the statements that create or fill them.
//!
//! *Invariant*: a batch has only statements that may run in a transaction. It never has a statement
//! such as BEGIN or COMMIT.

use std::path::Path;

use anyhow::Context as _;

use quire_base::sql::is_reserved;
use quire_base::sql::lexer::is_any;
use quire_base::text::{LineCounter, is_invisible};
use quire_client::sql::{self, Piece, Verb};

use super::command::DotCommand;

/// Limit of the text of a batch, in bytes.
pub(crate) const BATCH_BYTES: usize = 256 << 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScriptStep<'a> {
    /// Line that begins with a dot.
    Dot { text: &'a str, line: usize },
    /// One statement, which may return rows.
    Statement(Piece<'a>),
    /// At least two statements without result rows.
    Batch(Vec<Piece<'a>>),
}

impl ScriptStep<'_> {
    pub fn line(&self) -> usize {
        match self {
            ScriptStep::Dot { line, .. } | ScriptStep::Statement(Piece { line, .. }) => *line,
            ScriptStep::Batch(batch) => batch.first().map_or(1, |piece| piece.line),
        }
    }

    /// False when the text proves that the step changes no data by itself.
    pub(crate) fn may_write(&self) -> bool {
        match self {
            ScriptStep::Dot { .. } => self.command().is_some_and(|it| it.name == ".import"),
            ScriptStep::Statement(piece) => {
                !sql::is_read_only(piece.text) && sql::control(piece.text).is_none()
            }
            ScriptStep::Batch(_) => true,
        }
    }

    /// True if the step may change a database or a file.
    pub(crate) fn has_effect(&self) -> bool {
        let Some(DotCommand { name, arguments }) = self.command() else { return self.may_write() };
        match name {
            ".databases" | ".open" => arguments.len() > 1,
            _ => [".import", ".once", ".output", ".read"].contains(&name),
        }
    }

    /// False for a command that only changes a setting.
    pub(crate) fn may_print(&self) -> bool {
        let Some(DotCommand { name, arguments }) = self.command() else { return true };
        match name {
            ".databases" | ".dump" | ".help" | ".indexes" | ".print" | ".read" | ".schema"
            | ".tables" => true,
            ".parameter" => arguments == ["list"],
            _ => name == ".mode" && arguments.is_empty(),
        }
    }

    fn command(&self) -> Option<DotCommand> {
        let ScriptStep::Dot { text, .. } = self else { return None };
        DotCommand::parse(text).ok()
    }
}

pub(crate) fn read(file: &Path) -> anyhow::Result<String> {
    quire_base::text::read(file).with_context(|| format!("cannot read {}", file.display()))
}

/// True for whitespace and invisible characters, even those that SQLite reads as part of a name.
fn is_space(c: char) -> bool {
    c.is_whitespace() || is_invisible(c)
}

/// Fails if a comment hides a part of the script. Dot commands are not SQL, so `/*` in the name of
/// a file begins no comment.
pub fn check(text: &str) -> Result<(), String> {
    let (mut script, mut without_dots, mut copied) = (Script::new(text), String::new(), 0);
    while let Some(piece) = script.read_piece() {
        if piece.text.starts_with('.') {
            without_dots.extend([&text[copied..piece.start], " "]);
            copied = piece.start + piece.text.len();
        }
    }
    match copied {
        0 => sql::check_script(text),
        _ => sql::check_script(&(without_dots + &text[copied..])),
    }
}

#[derive(Clone)]
pub struct Script<'a> {
    text: &'a str,
    at: usize,
    /// Line number of the byte at `at`.
    line: LineCounter,
    /// Statement or dot line that was read but could not join the last batch.
    held: Option<Piece<'a>>,
    left_out: usize,
}

impl<'a> Script<'a> {
    pub fn new(text: &'a str) -> Script<'a> {
        Script { text, at: 0, line: LineCounter::default(), held: None, left_out: 0 }
    }

    pub(crate) fn left_out(&self) -> usize {
        self.left_out
    }

    /// True when a statement before the next `.open` creates something that stays in the database.
    pub(crate) fn creates(&self) -> bool {
        let mut rest = self.clone();
        let opens = |text| DotCommand::parse(text).is_ok_and(|command| command.name == ".open");
        std::iter::from_fn(|| rest.piece())
            .take_while(|piece| !(piece.text.starts_with('.') && opens(piece.text)))
            .any(|piece| Verb::of(piece.text) == Verb::Create && !sql::leaves_state(piece.text))
    }

    /// Returns the texts of the remaining statements and dot lines.
    pub(crate) fn upcoming(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        let mut rest = self.clone();
        std::iter::from_fn(move || Some(rest.piece()?.text))
    }

    /// Returns the next statement or dot line.
    fn piece(&mut self) -> Option<Piece<'a>> {
        if let Some(held) = self.held.take() {
            return Some(held);
        }
        loop {
            let piece = self.read_piece()?;
            if !restores_reserved(piece.text) {
                return Some(piece);
            }
            self.left_out += 1;
        }
    }

    fn read_piece(&mut self) -> Option<Piece<'a>> {
        let mut rest = sql::skip_blank(self.text.get(self.at..)?);
        while let Some(after) = rest.strip_prefix(is_space) {
            rest = sql::skip_blank(after);
        }
        // The splitter would read a dot command up to the next semicolon, which may be far away.
        let (text, complete) = if rest.starts_with('.') {
            (rest.split(['\r', '\n']).next()?.trim_end_matches(is_space), true)
        } else {
            sql::pieces(rest).next().map(|piece| (piece.text, piece.complete))?
        };
        let start = self.text.len() - rest.len();
        self.line.advance(&self.text.as_bytes()[self.at..start]);
        let line = self.line.number() as usize;
        self.line.advance(text.as_bytes());
        self.at = start + text.len();
        Some(Piece { text, line, start, complete })
    }
}

impl<'a> Iterator for Script<'a> {
    type Item = ScriptStep<'a>;

    fn next(&mut self) -> Option<ScriptStep<'a>> {
        let first = self.piece()?;
        if first.text.starts_with('.') {
            return Some(ScriptStep::Dot { text: first.text, line: first.line });
        }
        if !can_batch(first.text) {
            return Some(ScriptStep::Statement(first));
        }
        let mut bytes = first.text.len();
        let mut batch = vec![first];
        while let Some(piece) = self.piece() {
            bytes += piece.text.len();
            if bytes > BATCH_BYTES || !can_batch(piece.text) {
                self.held = Some(piece);
                break;
            }
            batch.push(piece);
        }
        match batch[..] {
            [alone] => Some(ScriptStep::Statement(alone)),
            _ => Some(ScriptStep::Batch(batch)),
        }
    }
}

/// Returns true if a statement returns no rows and may run in any transaction.
fn can_batch(statement: &str) -> bool {
    const FIRST: [&str; 7] = ["INSERT", "REPLACE", "UPDATE", "DELETE", "CREATE", "DROP", "ALTER"];
    let end = statement.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(statement.len());
    let first = statement.get(..end).unwrap_or_default();
    // A rollback does not reset `last_insert_rowid()` and `changes()`. So after a failed batch, a
    // statement that runs again would get the values of the attempt that was undone.
    is_any(first, &FIRST) && !sql::may_yield_rows(statement) && !sql::counters::calls_any(statement)
}

/// Returns true if a statement of a dump creates or fills one of the node's own tables.
fn restores_reserved(statement: &str) -> bool {
    let words = statement.split([' ', '\n', '\r', '\t', '(']).filter(|word| !word.is_empty());
    let is = |word: &str, expected: &str| word.eq_ignore_ascii_case(expected);
    let mut words = words.filter(|word| !is_any(word, &["IF", "NOT", "EXISTS"]));
    let restores = match (words.next(), words.next()) {
        (Some(first), Some(second)) => {
            is(first, "CREATE") && is(second, "TABLE") || is(first, "INSERT") && is(second, "INTO")
        }
        _ => false,
    };
    let name = words.next().filter(|_| restores).unwrap_or_default();
    is_reserved(name.trim_start_matches(['"', '\'', '`', '[']))
}

pub(crate) fn join(batch: &[Piece<'_>]) -> String {
    let mut text = String::new();
    for piece in batch {
        text.push_str(piece.text);
        // The last statement of a script may have no semicolon, or may end with a comment.
        text.push_str(if piece.complete { "\n" } else { "\n;\n" });
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps(text: &str) -> Vec<String> {
        Script::new(text)
            .map(|step| match step {
                ScriptStep::Dot { text, line } => format!("{line} dot {text}"),
                ScriptStep::Statement(piece) => format!("{} one {}", piece.line, piece.text),
                ScriptStep::Batch(batch) => {
                    let lines: Vec<String> = batch.iter().map(|p| p.line.to_string()).collect();
                    format!("{} batch", lines.join(" "))
                }
            })
            .collect()
    }

    #[test]
    fn statements_without_rows_go_together() {
        let text = "-- a dump\nCREATE TABLE t(a);\nINSERT INTO t VALUES(1);\nSELECT a\nFROM t;\n\
                    INSERT INTO t VALUES(2);\nINSERT INTO t VALUES(3) RETURNING a;\n\
                    BEGIN;\nDELETE FROM t;\n\nUPDATE t\n SET a = 1;\nCOMMIT;\nVACUUM;\n\
                    INSERT INTO t VALUES(4)";
        assert_eq!(
            steps(text),
            [
                "2 3 batch",
                "4 one SELECT a\nFROM t;",
                "6 one INSERT INTO t VALUES(2);",
                "7 one INSERT INTO t VALUES(3) RETURNING a;",
                "8 one BEGIN;",
                "9 11 batch",
                "13 one COMMIT;",
                "14 one VACUUM;",
                "15 one INSERT INTO t VALUES(4)",
            ]
        );
    }

    #[test]
    fn dot_commands_stand_between_statements() {
        let text = ".mode csv\nINSERT INTO t VALUES(1);\n  .tables t; \nSELECT '\n.x';\n.quit";
        assert_eq!(
            steps(text),
            [
                "1 dot .mode csv",
                "2 one INSERT INTO t VALUES(1);",
                "3 dot .tables t;",
                "4 one SELECT '\n.x';",
                "6 dot .quit",
            ]
        );
    }

    /// Once clients have used request ids, a dump creates the table of these ids. The node would
    /// refuse that statement.
    #[test]
    fn the_nodes_own_tables_of_a_dump_are_left_out() {
        let dump = "BEGIN TRANSACTION;\nCREATE TABLE _quire_requests(id BLOB);\n\
            INSERT INTO \"_quire_requests\" VALUES(x'00');\nCREATE TABLE t(a);\n\
            CREATE TABLE IF NOT EXISTS '_quire_x'(a);\nINSERT INTO t VALUES('_quire_');\nCOMMIT;";
        let mut script = Script::new(dump);
        let lines: Vec<_> = script.by_ref().map(|step| format!("{step:?}")).collect();
        assert_eq!(lines.len(), 3, "{lines:?}");
        assert!(lines[1].starts_with("Batch") && !lines[1].contains("_quire_requests"));
        assert_eq!(script.left_out(), 3);
    }

    #[test]
    fn a_batch_has_a_bound() {
        let text = format!("INSERT INTO t VALUES('{}');\n", "x".repeat(1000)).repeat(1000);
        let sizes: Vec<usize> = Script::new(&text)
            .map(|step| match step {
                ScriptStep::Batch(batch) => {
                    assert!(join(&batch).len() <= BATCH_BYTES + batch.len());
                    batch.len()
                }
                step => panic!("{step:?}"),
            })
            .collect();
        assert_eq!(sizes.iter().sum::<usize>(), 1000);
        assert_eq!(sizes.len(), 4);
    }

    #[test]
    fn a_joined_batch_is_the_same_statements() {
        let text = "INSERT INTO t VALUES(1); INSERT INTO t VALUES(2) -- the end";
        let Some(ScriptStep::Batch(batch)) = Script::new(text).next() else { panic!() };
        let joined = join(&batch);
        assert_eq!(sql::pieces(&joined).count(), 2);
        assert!(sql::is_complete(&joined));
    }
}
