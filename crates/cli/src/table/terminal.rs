//! Keeps stored text from controlling a terminal.

use std::io::{self, Write};

/// Escapes control characters except `\n`, and bytes that are not UTF-8.
pub(crate) fn printable(text: &[u8]) -> String {
    escape(text, &['\n'])
}

fn escape(text: &[u8], kept: &[char]) -> String {
    let mut shown = String::with_capacity(text.len());
    for chunk in text.utf8_chunks() {
        for c in chunk.valid().chars() {
            if c.is_control() && !kept.contains(&c) {
                shown.extend(c.escape_default());
            } else {
                shown.push(c);
            }
        }
        shown.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    shown
}

/// Returns `out`. For a terminal, it escapes all control characters except tabs and line ends.
/// Each write should hold whole characters and line ends, because their parts are escaped too.
pub(crate) fn protect(out: Box<dyn Write>, is_terminal: bool) -> Box<dyn Write> {
    if is_terminal { Box::new(Terminal(out)) } else { out }
}

struct Terminal(Box<dyn Write>);

impl Write for Terminal {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let shown = escape(bytes, &['\n', '\t', '\r']).replace("\r\n", "\n").replace('\r', "\\r");
        self.0.write_all(shown.as_bytes()).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
