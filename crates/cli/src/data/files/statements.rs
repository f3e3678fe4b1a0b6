//! Splits a stream of SQL into statements.
//!
//! *Invariant*: whatever the layout, the time is linear in the size, and little more than the
//! largest statement is in memory. An unfinished statement is scanned again only after it has grown
//! by a quarter.

use std::io::BufRead;

use anyhow::{Result, anyhow, ensure};

use quire_base::sql::{self, Piece, Verb, lexer};

/// SQLite's limit.
const STATEMENT_BYTES_MAX: usize = 1_000_000_000;

pub enum DumpPart<'a> {
    Statement(Piece<'a>),
    /// The beginning of a statement. The whole statement follows later.
    Unfinished(Piece<'a>),
    /// A comment in `/* */` between statements.
    Comment(Piece<'a>),
}

/// Calls `visit` with each statement. `input` must return whole characters.
pub fn split(
    input: &mut dyn BufRead,
    visit: &mut dyn FnMut(DumpPart<'_>) -> Result<()>,
) -> Result<()> {
    let (mut text, mut lines, mut is_end) = (String::new(), 0, false);
    while !is_end {
        let wanted = text.len() + text.len() / 4;
        if text.capacity() < 2 * wanted {
            // Unused capacity costs no physical memory, but each reallocation copies the text.
            let _ = text.try_reserve(if wanted < 1 << 20 { wanted } else { STATEMENT_BYTES_MAX });
        }
        while !is_end && text.len() <= wanted {
            let chunk = str::from_utf8(input.fill_buf()?)?;
            text.push_str(chunk);
            let bytes = chunk.len();
            input.consume(bytes);
            is_end = bytes == 0;
        }

        let mut rest = &text[..];
        while let Some(mut piece) = sql::pieces(rest).next() {
            piece.line += lines;
            // `.recover` begins its output with a setting of sqlite3's shell.
            let setting = piece.text.starts_with(".dbconfig").then(|| piece.text.find('\n'));
            let setting = setting.flatten();
            if !(piece.complete || is_end || setting.is_some()) {
                visit(DumpPart::Unfinished(piece))?;
                break;
            }
            let passed;
            (passed, rest) = rest.split_at(piece.start + setting.unwrap_or(piece.text.len()));
            visit_comments(&passed[..piece.start], lines, visit)?;
            lines = check_and_count_lines(passed, lines)?;
            if setting.is_none() {
                visit(DumpPart::Statement(piece))?;
            }
        }

        // Comments between statements are dropped too, but the last one may be unfinished.
        let blank = &rest[..rest.len() - sql::skip_blank(rest).len()];
        let last = lexer::with_comments(blank).last().filter(|_| !is_end);
        let (passed, rest) = rest.split_at(last.map_or(blank.len(), |it| lexer::offset(rest, it)));
        visit_comments(passed, lines, visit)?;
        lines = check_and_count_lines(passed, lines)?;
        ensure!(rest.len() < STATEMENT_BYTES_MAX, "the statement in line {} has no end", lines + 1);
        text.drain(..text.len() - rest.len());
    }
    Ok(())
}

/// Visits the comments of `blank`, which follows `lines` line ends.
fn visit_comments(
    blank: &str,
    lines: usize,
    visit: &mut dyn FnMut(DumpPart<'_>) -> Result<()>,
) -> Result<()> {
    let mut line = lines + 1;
    let mut counted = 0;
    for text in lexer::with_comments(blank).filter(|token| token.starts_with("/*")) {
        let start = lexer::offset(blank, text);
        line += blank[counted..start].matches('\n').count();
        counted = start;
        visit(DumpPart::Comment(Piece { text, line, start, complete: true }))?;
    }
    Ok(())
}

/// Fails if SQLite would skip a part of `text`, which follows `lines` line ends. Returns the number
/// of line ends after it.
fn check_and_count_lines(text: &str, lines: usize) -> Result<usize> {
    let ends = |text: &str| lines + text.bytes().filter(|byte| *byte == b'\n').count();
    if let Some(at) = text.find('\0') {
        return Err(anyhow!("line {} has a NUL", ends(&text[..at]) + 1));
    }
    if (text.contains("--") || text.contains("/*")) && sql::check_script(text).is_err() {
        sql::check_script(&("\n".repeat(lines) + text)).map_err(|why| anyhow!(why))?;
    }
    Ok(ends(text))
}

/// Returns an INSERT up to the end of its VALUES, unless it has a query before that word.
pub fn head_of(statement: &str) -> Option<&str> {
    if Verb::of(statement) != Verb::Insert {
        return None;
    }
    let word = lexer::tokens(statement).find(|it| lexer::is_any(it, &["VALUES", "SELECT", "WITH"]));
    let word = word.filter(|word| word.eq_ignore_ascii_case("VALUES"))?;
    Some(&statement[..lexer::offset(statement, word) + word.len()])
}

/// Splits `INSERT .. VALUES (..), (..)` into its head and lists of rows of about `bytes`. SQLite
/// needs many times the size of a statement to compile it. Returns `None` for any other statement.
pub fn split_rows(statement: &str, bytes: usize) -> Option<(&str, Vec<&str>)> {
    const SAFE: [&str; 7] = ["NULL", "X", "TRUE", "FALSE", "REPLACE", "CHAR", "UNISTR"];
    let head = head_of(statement).filter(|_| statement.len() > bytes)?;
    let (mut lists, mut start, mut depth) = (Vec::new(), head.len(), 0_usize);
    for token in lexer::tokens(&statement[head.len()..]) {
        let at = lexer::offset(statement, token);
        match token {
            "(" => depth += 1,
            ")" => depth = depth.checked_sub(1)?,
            "," if depth == 0 && at - start >= bytes => {
                lists.push(&statement[start..at]);
                start = at + 1;
            }
            // Any other word, as in a subquery or an upsert, may behave differently after a split.
            _ if token.starts_with(char::is_alphabetic) && !lexer::is_any(token, &SAFE) => {
                return None;
            }
            _ => {}
        }
    }
    lists.push(&statement[start..]);
    Some((head, lists))
}

#[cfg(test)]
mod tests {
    use std::io::BufReader;

    use super::*;

    /// A dump arrives in small parts, and one statement spans most of them. It must not be scanned
    /// again for each part or line.
    #[test]
    fn each_byte_is_scanned_a_few_times() {
        let long_text = format!("INSERT INTO t VALUES('{}');", "let x = y;\n".repeat(40_000));
        let many_rows = format!("INSERT INTO t VALUES{}(2);", "(1),\n".repeat(40_000));
        let one_line = "INSERT INTO t VALUES(1);".repeat(40_000);
        for (dump, expected) in [(long_text, 1), (many_rows, 1), (one_line, 40_000)] {
            let (mut scanned, mut statements) = (0, 0);
            split(&mut BufReader::with_capacity(100, dump.as_bytes()), &mut |part| {
                statements += usize::from(matches!(part, DumpPart::Statement(_)));
                let (DumpPart::Statement(piece)
                | DumpPart::Unfinished(piece)
                | DumpPart::Comment(piece)) = part;
                scanned += piece.text.len();
                Ok(())
            })
            .unwrap();
            assert_eq!(statements, expected);
            assert!(scanned <= 6 * dump.len(), "{scanned} of {} bytes", dump.len());
        }
    }
}
