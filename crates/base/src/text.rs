//! The one way to read text that a user supplies: CSV, SQL, TOML, YAML, JSON, secrets and tokens.
//!
//! A text is UTF-8, unless a byte order mark or the caller names another encoding. `encoding_rs`
//! reads and drops that mark. Its adapter `encoding_rs_io` would hide wrong bytes behind U+FFFD.
//!
//! *Invariant*: no byte is replaced by a guess. An error names the line and the fix, and the caller
//! adds the name of the file.

use std::fs::OpenOptions;
use std::io::{self, BufRead, Read};
use std::path::Path;

pub use encoding_rs::Encoding;
use encoding_rs::{Decoder, DecoderResult, UTF_8};

const CHUNK_BYTES: u64 = 64 << 10;

/// Largest file for [`read_lines`].
const LINES_BYTES_MAX: u64 = 16 << 20;

/// Parses a boolean such as `on` or `0`, in any letter case.
pub fn parse_switch(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "1" | "yes" | "on" => Some(true),
        "false" | "0" | "no" | "off" => Some(false),
        _ => None,
    }
}

/// Reads a file in which line ends and blanks may be data, such as SQL.
pub fn read(path: &Path) -> io::Result<String> {
    io::read_to_string(Reader::new(open(path)?))
}

/// Reads a small file, such as a token or a certificate, and applies [`tidy`].
pub fn read_lines(path: &Path) -> io::Result<String> {
    let mut file = open(path)?.take(LINES_BYTES_MAX);
    let text = io::read_to_string(Reader::new(&mut file));
    match file.limit() {
        0 => Err(invalid(format!("it has {} MiB or more", LINES_BYTES_MAX >> 20))),
        _ => Ok(tidy(&text?)),
    }
}

fn open(path: &Path) -> io::Result<std::fs::File> {
    let opened = OpenOptions::new().read(true).open(path);
    #[cfg(feature = "node")]
    let opened = opened.map_err(crate::owners::explain(path));
    opened
}

/// Decodes a text that is in memory.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    io::read_to_string(Reader::new(bytes))
}

/// Decodes certificates or keys. PEM allows any bytes between its sections, so none are refused.
pub fn decode_pem(bytes: &[u8]) -> String {
    tidy(&UTF_8.decode(bytes).0)
}

/// Makes each line end an LF. Removes blanks at the end of each line, and invisible characters at
/// both ends.
pub fn tidy(text: &str) -> String {
    let text = text.replace("\r\n", "\n");
    let lines = text.split(['\r', '\n']).map(|line| line.trim_start_matches(is_invisible));
    let lines = lines.map(|line| line.trim_end_matches(|c| is_invisible(c) || c.is_whitespace()));
    lines.collect::<Vec<_>>().join("\n")
}

/// True for characters without width, which come along when text is copied or files are joined.
pub fn is_invisible(c: char) -> bool {
    matches!(c, '\u{feff}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{ad}' | '\u{1a}')
}

/// The number of the current line, as an editor shows it. LF, CRLF and CR each end a line.
#[derive(Clone, Copy, Debug, Default)]
pub struct LineCounter {
    ends: u64,
    last_byte: u8,
}

impl LineCounter {
    #[inline]
    pub fn advance(&mut self, bytes: &[u8]) {
        let [first, rest @ ..] = bytes else { return };
        // Without a branch, many bytes are compared at once.
        let ends_line =
            |before: u8, byte: u8| u64::from((byte == b'\r') | (byte == b'\n') & (before != b'\r'));
        self.ends += ends_line(self.last_byte, *first);
        self.ends += bytes.iter().zip(rest).map(|(a, b)| ends_line(*a, *b)).sum::<u64>();
        self.last_byte = *rest.last().unwrap_or(first);
    }

    pub fn number(self) -> u64 {
        self.ends + 1
    }
}

/// Ends the error for bytes that are no text. A caller that offers encodings adds its own advice.
pub const ADVICE_UTF8: &str = "save the text as UTF-8";

fn invalid(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Decodes a stream to UTF-8.
pub struct Reader<R> {
    input: R,
    decoder: Decoder,
    text: String,
    consumed: usize,
    line: LineCounter,
    has_ended: bool,
}

impl<R: Read> Reader<R> {
    pub fn new(input: R) -> Reader<R> {
        Reader::with_encoding(input, None)
    }

    /// A byte order mark wins over `encoding`.
    pub fn with_encoding(input: R, encoding: Option<&'static Encoding>) -> Reader<R> {
        Reader {
            input,
            decoder: encoding.unwrap_or(UTF_8).new_decoder(),
            text: String::new(),
            consumed: 0,
            line: LineCounter::default(),
            has_ended: false,
        }
    }

    /// Returns the encoding. It is final after the first read.
    pub fn encoding(&self) -> &'static Encoding {
        self.decoder.encoding()
    }

    fn decode_chunk(&mut self) -> io::Result<()> {
        let mut bytes = Vec::new();
        let read = (&mut self.input).take(CHUNK_BYTES).read_to_end(&mut bytes)?;
        self.has_ended = (read as u64) < CHUNK_BYTES;

        let is_first = self.text.is_empty();
        self.text.clear();
        self.text.reserve(self.decoder.max_utf8_buffer_length(read).unwrap_or_default());
        self.consumed = 0;
        let (result, _) = self.decoder.decode_to_string_without_replacement(
            &bytes,
            &mut self.text,
            self.has_ended,
        );
        self.line.advance(self.text.as_bytes());

        // ASCII in UTF-16 is valid UTF-8. SQLite would stop at its first NUL, without an error.
        if is_first && self.text.chars().take(2).any(|c| c == '\0') {
            return Err(invalid(format!(
                "line 1 has a NUL, like UTF-32, or UTF-16 without a byte order mark: {ADVICE_UTF8}"
            )));
        }
        if result != DecoderResult::InputEmpty {
            let line = self.line.number();
            let name = self.encoding().name();
            return Err(invalid(format!("line {line} is not {name}: {ADVICE_UTF8}")));
        }
        Ok(())
    }
}

impl<R: Read> BufRead for Reader<R> {
    /// Returns whole characters, as long as the caller consumes whole characters.
    #[inline]
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.consumed == self.text.len() && !self.has_ended {
            self.decode_chunk()?;
        }
        Ok(&self.text.as_bytes()[self.consumed..])
    }

    fn consume(&mut self, bytes: usize) {
        self.consumed += bytes;
    }
}

impl<R: Read> Read for Reader<R> {
    #[inline]
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        self.fill_buf()?.read(out).inspect(|read| self.consume(*read))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str) -> [Vec<u8>; 2] {
        let little = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        [little, big]
    }

    #[test]
    fn each_form_gives_the_same_text() {
        for text in [String::new(), "café 😀\r\n".to_owned(), "ab😀\u{feff}".repeat(30_000)] {
            let marked = format!("\u{feff}{text}");
            let [little, big] = utf16(&marked);
            for form in [text.as_bytes(), marked.as_bytes(), &little, &big] {
                assert!(decode(form).unwrap() == text);
            }
        }
    }

    #[test]
    fn utf16_without_a_mark_must_be_named() {
        let [little, big] = utf16("SELECT 'é'");
        for (bytes, name) in [(little, "utf-16le"), (big, "utf-16be")] {
            let error = decode(&bytes).unwrap_err().to_string();
            assert!(error.contains("UTF-16 without a byte order mark"), "{error}");

            let reader = Reader::with_encoding(&bytes[..], Encoding::for_label(name.as_bytes()));
            assert_eq!(io::read_to_string(reader).unwrap(), "SELECT 'é'");
        }
    }

    #[test]
    fn wrong_bytes_are_named_with_their_line() {
        let error = |bytes: &[u8]| decode(bytes).unwrap_err().to_string();
        assert_eq!(error(b"a\r\nb\rc\ncaf\xe9"), "line 4 is not UTF-8: save the text as UTF-8");
        assert!(error(&[&b"a\r\n".repeat(50_000), &b"\xff"[..]].concat()).contains("line 50001 "));
        assert!(error(b"\xff\xfea\0b").starts_with("line 1 is not UTF-16LE"));
        assert!(error(b"\xff\xfe\0\0a\0\0\0").contains("UTF-32"));
    }

    #[test]
    fn a_file_of_lines_has_a_limit() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "a".repeat(16 << 20)).unwrap();
        assert!(read_lines(file.path()).unwrap_err().to_string().contains("16 MiB"));
    }

    #[test]
    fn a_named_encoding_is_used() {
        let reader = Reader::with_encoding(&b"caf\xe9"[..], Encoding::for_label(b"latin1"));
        assert_eq!(io::read_to_string(reader).unwrap(), "café");
    }

    #[test]
    fn tidy_lines_keep_their_indentation() {
        assert_eq!(tidy("a \r\n\u{feff} b\u{200b}\t\rc\n"), "a\n b\nc\n");
    }
}
