//! Escapes the characters with which a client's text could control a terminal or forge a log line.
//!
//! *Invariant*: a writer's escapes are those of JSON, so a line of JSON keeps its value.

use std::io::{self, IsTerminal as _, Write};

/// Escapes control characters, line separators, and characters that reorder text.
pub fn one_line(text: &str) -> String {
    escape(text, &[])
}

fn escape(text: &str, kept: &[char]) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        let acts = c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        match c {
            _ if !acts || kept.contains(&c) => shown.push(c),
            '\n' => shown.push_str("\\n"),
            '\r' => shown.push_str("\\r"),
            '\t' => shown.push_str("\\t"),
            _ => shown.push_str(&format!("\\u{:04x}", u32::from(c))),
        }
    }
    shown
}

/// Escapes control characters except `\n`, and bytes that are not UTF-8, as the shell's tables do.
pub fn printable(text: &[u8]) -> String {
    if let Ok(text) = str::from_utf8(text)
        && !text.contains(char::is_control)
    {
        return text.to_owned();
    }
    let mut shown = String::with_capacity(text.len());
    for chunk in text.utf8_chunks() {
        for c in chunk.valid().chars() {
            if c.is_control() && c != '\n' {
                shown.extend(c.escape_default());
            } else {
                shown.push(c);
            }
        }
        shown.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    shown
}

/// Returns the output for results.
pub fn stdout() -> Box<dyn Write> {
    protect(Box::new(super::watched::WatchedStdout), io::stdout().is_terminal())
}

/// Wraps `out` to escape control characters if it is a terminal. A pipe gets the exact bytes.
pub fn protect(out: Box<dyn Write>, is_terminal: bool) -> Box<dyn Write> {
    if is_terminal { Box::new(EscapingWriter(out)) } else { out }
}

/// Writer that escapes like [`one_line`], but keeps line ends and tabs. Each write must consist of
/// whole characters.
pub struct EscapingWriter<W>(pub W);

impl<W: Write> Write for EscapingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let shown = escape(&String::from_utf8_lossy(bytes).replace("\r\n", "\n"), &['\n', '\t']);
        self.0.write_all(shown.as_bytes()).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_gets_only_line_ends_and_tabs() {
        let mut out = EscapingWriter(Vec::new());
        write!(out, "é\t\x1b[2J\u{9b}\u{202e}\ra\r\nb\n").unwrap();
        assert_eq!(out.0, "é\t\\u001b[2J\\u009b\\u202e\\ra\nb\n".as_bytes());
    }

    #[test]
    fn json_keeps_its_value() {
        let text: String = ('\0'..'\u{3000}').flat_map(|c| ['\\', c]).collect();
        let line = one_line(&serde_json::to_string(&text).unwrap());
        assert!(!line.contains(char::is_control));
        assert_eq!(serde_json::from_str::<String>(&line).unwrap(), text);
    }
}
