//! The one way to read text that a user supplies: CSV, SQL, TOML, YAML, JSON, secrets and tokens.
//!
//! Byte order marks at the start are dropped, and UTF-16 is decoded. Any other encoding than UTF-8
//! must be named, because it cannot be detected.
//!
//! *Invariant*: no byte is replaced by a guess. An error names the line and the cure, and the caller
//! adds the name of the file.

use std::borrow::Cow;
use std::fs::OpenOptions;
use std::io::{self, BufRead, Read};
use std::path::Path;

pub use encoding_rs::Encoding;
use encoding_rs::{Decoder, DecoderResult, UTF_8, UTF_16BE, UTF_16LE};

const CHUNK_BYTES: u64 = 64 << 10;

/// Largest file for [`read_lines`].
const LINES_BYTES_MAX: u64 = 16 << 20;

/// Reads a file in which line ends and blanks may be data, such as SQL.
pub fn read(path: &Path) -> io::Result<String> {
    io::read_to_string(Reader::new(OpenOptions::new().read(true).open(path)?))
}

/// Reads a small file, such as a token or a certificate, and applies [`tidy`].
pub fn read_lines(path: &Path) -> io::Result<String> {
    let mut file = OpenOptions::new().read(true).open(path)?.take(LINES_BYTES_MAX);
    let text = io::read_to_string(Reader::new(&mut file));
    match file.limit() {
        0 => Err(invalid(format!("it has {} MiB or more", LINES_BYTES_MAX >> 20))),
        _ => Ok(tidy(&text?)),
    }
}

/// Decodes a text that is in memory. Plain UTF-8 is not copied.
pub fn decode(bytes: &[u8]) -> io::Result<Cow<'_, str>> {
    match (detect(bytes)?, str::from_utf8(bytes)) {
        (None, Ok(text)) => Ok(text.into()),
        _ => io::read_to_string(Reader::new(bytes)).map(Cow::Owned),
    }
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
pub struct Line {
    ends: u64,
    is_after_cr: bool,
}

impl Line {
    #[inline]
    pub fn pass(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            self.ends += u64::from((byte == b'\r') | (byte == b'\n') & !self.is_after_cr);
            self.is_after_cr = byte == b'\r';
        }
    }

    pub fn number(self) -> u64 {
        self.ends + 1
    }
}

/// Returns the encoding that the first bytes show.
fn detect(start: &[u8]) -> io::Result<Option<&'static Encoding>> {
    Ok(match start {
        [0xFF, 0xFE, 0, 0, ..] | [0, 0, 0xFE, 0xFF, ..] => {
            return Err(invalid("it is UTF-32: save it as UTF-8".to_owned()));
        }
        [1..=255, 0, 1..=255, 0, ..] => Some(UTF_16LE),
        [0, 1..=255, 0, 1..=255, ..] => Some(UTF_16BE),
        _ => Encoding::for_bom(start).map(|(encoding, _)| encoding),
    })
}

/// Ends the error for bytes that are no text. A caller that offers encodings adds its own advice.
#[doc(hidden)]
pub const ADVICE_UTF8: &str = "save the text as UTF-8";

fn invalid(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Decodes a stream to UTF-8.
pub struct Reader<R> {
    input: R,
    encoding: &'static Encoding,
    /// Made when the first bytes are known.
    decoder: Option<Decoder>,
    text: String,
    consumed: usize,
    line: Line,
    has_ended: bool,
}

impl<R: Read> Reader<R> {
    pub fn new(input: R) -> Reader<R> {
        Reader::with_encoding(input, None)
    }

    /// A byte order mark wins over `encoding`.
    pub fn with_encoding(input: R, encoding: Option<&'static Encoding>) -> Reader<R> {
        let (encoding, text, line) = (encoding.unwrap_or(UTF_8), String::new(), Line::default());
        Reader { input, encoding, decoder: None, text, consumed: 0, line, has_ended: false }
    }

    /// Returns the encoding. It is final after the first read.
    pub fn encoding(&self) -> &'static Encoding {
        self.encoding
    }

    fn decode_chunk(&mut self) -> io::Result<()> {
        let mut bytes = Vec::new();
        let read = (&mut self.input).take(CHUNK_BYTES).read_to_end(&mut bytes)?;
        self.has_ended = (read as u64) < CHUNK_BYTES;
        let is_first = self.decoder.is_none();
        if is_first {
            self.encoding = detect(&bytes)?.unwrap_or(self.encoding);
        }
        let encoding = self.encoding;
        let decoder =
            self.decoder.get_or_insert_with(|| encoding.new_decoder_without_bom_handling());
        self.text.clear();
        self.text.reserve(decoder.max_utf8_buffer_length(read).unwrap_or_default());
        let (result, _) =
            decoder.decode_to_string_without_replacement(&bytes, &mut self.text, self.has_ended);
        let marks = self.text.len() - self.text.trim_start_matches('\u{feff}').len();
        self.consumed = if is_first { marks } else { 0 };
        self.line.pass(self.text.as_bytes());
        if result != DecoderResult::InputEmpty {
            let (line, name) = (self.line.number(), encoding.name());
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

    fn forms(text: &str) -> Vec<Vec<u8>> {
        let marked = ["", "\u{feff}", "\u{feff}\u{feff}"].map(|marks| format!("{marks}{text}"));
        let forms = marked.iter().flat_map(|text| {
            let units = text.encode_utf16();
            let little = units.clone().flat_map(u16::to_le_bytes).collect();
            [text.as_bytes().to_vec(), little, units.flat_map(u16::to_be_bytes).collect()]
        });
        forms.collect()
    }

    #[test]
    fn each_form_gives_the_same_text() {
        for text in [String::new(), "café 😀\r\n".to_owned(), "ab😀\u{feff}".repeat(30_000)] {
            assert!(forms(&text).iter().all(|form| decode(form).unwrap() == text));
        }
    }

    #[test]
    fn wrong_bytes_are_named_with_their_line() {
        let error = |bytes: &[u8]| decode(bytes).unwrap_err().to_string();
        assert_eq!(error(b"a\r\nb\rc\ncaf\xe9"), "line 4 is not UTF-8: save the text as UTF-8");
        assert!(error(&[&b"a\r\n".repeat(50_000), &b"\xff"[..]].concat()).contains("line 50001 "));
        assert!(error(b"\xff\xfea\0b").starts_with("line 1 is not UTF-16LE"));
        assert!(error(b"\xff\xfe\0\0a\0\0\0").contains("UTF-32"));
        assert!(read_lines(Path::new("/dev/zero")).unwrap_err().to_string().contains("16 MiB"));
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
