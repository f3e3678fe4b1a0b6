//! The records of a CSV file.
//!
//! `csv-core` parses the fields. It accepts any input and skips empty lines, so this file also
//! inspects each field's raw bytes, to check its quotes and count lines.
//!
//! *Invariant*: a quoted field ends at its closing quote, or the file is refused.

use std::io::BufRead;

use anyhow::{Result, bail, ensure};
use csv_core::ReadFieldResult;

use quire_base::limits::VALUE_BYTES_MAX;
use quire_base::text::LineCounter;

use crate::data::files::dialects::unescape;
use crate::data::files::plan::Options;

/// Room for the largest blob, in hexadecimal digits.
pub(crate) const ROW_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX as usize;

/// More than a spreadsheet has.
const FIELDS_MAX: usize = 1 << 16;

const QUOTE_ADVICE: &str = "put the value in quotes and double its own, or use --no-quotes if no \
                          value of the file is in quotes";

const INNER_QUOTE_ADVICE: &str = "use --stray-quotes if a value in quotes has quotes of its own, or \
                                --no-quotes if no value of the file is in quotes";

#[derive(Clone, Debug, Default)]
pub(crate) struct CsvRecord {
    pub line: u64,
    text: String,
    /// The end of each field in `text`, and whether it had quotes.
    ends: Vec<(usize, bool)>,
    /// True when a field has a line end.
    pub spans_lines: bool,
}

impl CsvRecord {
    pub(crate) fn empty(line: u64) -> CsvRecord {
        CsvRecord { line, ends: vec![(0, false)], ..CsvRecord::default() }
    }

    pub(super) fn width(&self) -> usize {
        self.ends.len()
    }

    /// Returns the width without the blank fields at the end.
    pub(super) fn used_width(&self) -> usize {
        let last = (0..self.width()).rfind(|at| !self.field(*at).0.trim().is_empty());
        last.map_or(0, |last| last + 1)
    }

    /// True if an unquoted field has a run of NUL bytes, as a crash leaves in a file.
    pub(crate) fn has_nul_run(&self) -> bool {
        const ZEROS: &str = "\0\0\0\0\0\0\0\0";
        self.text.as_bytes().contains(&0) && self.bare().any(|text| text.contains(ZEROS))
    }

    /// True for the line of dashes below the header in Markdown, or in an SQL shell's output.
    pub(super) fn is_ruler(&self) -> bool {
        let has_quotes = self.ends.iter().any(|(_, is_quoted)| *is_quoted);
        !has_quotes
            && self.non_blank().any(is_dashes)
            && self.non_blank().all(|it| it == "-" || is_dashes(it))
    }

    /// True when a field without quotes around it contains one. A writer of CSV would enclose it.
    pub(super) fn has_bare_quote(&self) -> bool {
        self.text.contains('"') && self.bare().any(|text| text.contains('"'))
    }

    pub(super) fn has_backslash(&self) -> bool {
        self.text.contains('\\')
    }

    /// Returns the text of a field, and whether it had quotes. A missing field is empty.
    #[inline]
    pub(crate) fn field(&self, at: usize) -> (&str, bool) {
        let Some(&(end, is_quoted)) = self.ends.get(at) else { return ("", false) };
        let start = at.checked_sub(1).map_or(0, |before| self.ends[before].0);
        (&self.text[start..end], is_quoted)
    }

    pub(crate) fn texts(&self) -> impl Iterator<Item = &str> {
        (0..self.width()).map(|at| self.field(at).0)
    }

    /// Returns the fields that had no quotes.
    pub(super) fn bare(&self) -> impl Iterator<Item = &str> {
        let fields = (0..self.width()).map(|at| self.field(at));
        fields.filter(|(_, is_quoted)| !is_quoted).map(|(text, _)| text)
    }

    /// Returns the line in which the record ends.
    pub(super) fn last_line(&self) -> u64 {
        self.line + self.text.matches('\n').count() as u64
    }

    /// Returns the fields that are not blank.
    pub(crate) fn non_blank(&self) -> impl Iterator<Item = &str> {
        self.texts().map(str::trim).filter(|text| !text.is_empty())
    }

    /// Returns the values for a message.
    pub(super) fn shown(&self) -> String {
        self.non_blank().collect::<Vec<_>>().join(", ")
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.text.chars().all(|c| c.is_whitespace() || quire_base::text::is_invisible(c))
            && self.ends.iter().all(|(_, is_quoted)| !is_quoted)
    }
}

pub(crate) struct CsvRecords<'a> {
    input: &'a mut dyn BufRead,
    parser: csv_core::Reader,
    separator: u8,
    quote: Option<u8>,
    options: &'a Options,
    line: LineCounter,
    /// The raw bytes of the current field, if it is quoted.
    raw: Vec<u8>,
    parsed: Box<[u8]>,
}

impl<'a> CsvRecords<'a> {
    pub(crate) fn new(input: &'a mut dyn BufRead, separator: u8, options: &'a Options) -> Self {
        // With tabs and escapes, PostgreSQL and MySQL put no value in quotes.
        let has_quotes = !(options.no_quotes || options.escapes && separator == b'\t');
        let quote = options.quote.or(has_quotes.then_some(b'"'));
        let parser = csv_core::ReaderBuilder::new()
            .delimiter(separator)
            .quoting(quote.is_some())
            .quote(quote.unwrap_or(b'"'))
            .build();
        CsvRecords {
            input,
            parser,
            separator,
            quote,
            options,
            line: LineCounter::default(),
            raw: Vec::new(),
            parsed: vec![0; 4096].into(),
        }
    }

    /// Returns the line of the next record.
    pub(crate) fn line(&self) -> u64 {
        self.line.number()
    }

    /// Skips to the beginning of `line`, ignoring quotes.
    pub(super) fn skip_to(&mut self, line: u64) -> Result<()> {
        while let Some(byte) = self.peek()? {
            let mut after = self.line;
            after.advance(&[byte]);
            let ends_crlf = byte == b'\n' && after.number() == self.line();
            if self.line() >= line && !ends_crlf {
                break;
            }
            self.line = after;
            self.input.consume(1);
        }
        Ok(())
    }

    fn peek(&mut self) -> Result<Option<u8>> {
        Ok(self.input.fill_buf()?.first().copied())
    }

    fn take(&mut self) -> Result<Option<u8>> {
        let byte = self.peek()?;
        if let Some(byte) = byte {
            self.line.advance(&[byte]);
            self.input.consume(1);
        }
        Ok(byte)
    }

    /// Returns true if the next byte ends a field.
    fn is_at_end(&mut self) -> Result<bool> {
        Ok(self.peek()?.is_none_or(|byte| byte == self.separator || matches!(byte, b'\r' | b'\n')))
    }

    /// Returns the next record that is not empty, or else an empty one.
    pub(super) fn next_non_empty(&mut self) -> Result<CsvRecord> {
        let mut record = CsvRecord::default();
        while self.read(&mut record)? && record.is_empty() {}
        Ok(record)
    }

    /// Reads the next record. An empty line is one empty field. Returns false at the end.
    pub(crate) fn read(&mut self, record: &mut CsvRecord) -> Result<bool> {
        self.skip_to(self.line())?;
        let Some(first) = self.peek()? else { return Ok(false) };
        let mut text = std::mem::take(&mut record.text).into_bytes();
        text.clear();
        record.ends.clear();
        record.line = self.line();
        let mut is_last = matches!(first, b'\r' | b'\n');
        if is_last {
            self.skip_to(record.line + 1)?;
            record.ends.push((0, false));
        }
        while !is_last {
            ensure!(record.width() < FIELDS_MAX, "line {} has too many columns", record.line);
            let is_quoted;
            (is_quoted, is_last) = if self.options.escapes || self.options.stray_quotes {
                self.field_with_escapes(&mut text)?
            } else {
                self.field(&mut text)?
            };
            record.ends.push((text.len(), is_quoted));
        }
        record.spans_lines = self.line() > record.line + 1;
        record.text = String::from_utf8(text)?;
        Ok(true)
    }

    /// Appends a field to `text`. Returns whether it was quoted, and whether it ends its record.
    fn field(&mut self, text: &mut Vec<u8>) -> Result<(bool, bool)> {
        let (line, start) = (self.line(), text.len());
        let mut first = self.peek()?;
        while first == Some(b' ') && self.separator != b' ' && text.len() < ROW_BYTES_MAX {
            text.push(b' ');
            self.line.advance(b" ");
            self.input.consume(1);
            first = self.peek()?;
        }

        // Blanks before an opening quote are no part of the value.
        let is_quoted = first.is_some() && first == self.quote;
        if is_quoted {
            text.truncate(start);
        } else if text.len() > start {
            // The parser must know that the field has begun.
            self.parser.read_field(b" ", &mut self.parsed);
        }

        self.raw.clear();
        let (is_last, has_end) = loop {
            let input = self.input.fill_buf()?;
            let (result, taken, written) = self.parser.read_field(input, &mut self.parsed);
            text.extend_from_slice(&self.parsed[..written]);
            if is_quoted {
                self.raw.extend_from_slice(&input[..taken]);
            }
            self.line.advance(&input[..taken]);
            self.input.consume(taken);
            ensure!(text.len() < ROW_BYTES_MAX, "line {line} is too long: is a quote not closed?");
            match result {
                ReadFieldResult::Field { record_end } => break (record_end, taken > 0),
                ReadFieldResult::End => break (true, false),
                ReadFieldResult::InputEmpty | ReadFieldResult::OutputFull => {}
            }
        };
        if is_quoted {
            let inner = &self.raw[1..self.raw.len() - usize::from(has_end)];
            let has_escape = || inner.windows(2).any(|pair| pair == [b'\\', self.raw[0]]);
            let cure = |usual| if has_escape() { "if \\ escapes it, use --escapes" } else { usual };
            match after_closing_quote(inner, self.raw[0]) {
                Some(rest) if rest.trim_ascii().is_empty() => {
                    text.truncate(text.len() - rest.len())
                }
                Some([b' ', b'"' | b'0'..=b'9', ..]) => {
                    bail!(
                        "line {line} has a blank after a quote: use --separator ' ' if that separates the fields, or else {INNER_QUOTE_ADVICE}"
                    )
                }
                Some(_) => bail!(
                    "the quote in line {line} is stray, because text follows the quote that closes \
                     it: {}",
                    cure(INNER_QUOTE_ADVICE)
                ),
                None => bail!("the quote in line {line} is never closed: {}", cure(QUOTE_ADVICE)),
            }
        } else if self.quote == Some(b'"') && !self.options.as_sqlite3 {
            ensure!(
                !has_stray_quote(&text[start..]),
                "line {line} has a stray quote: use --stray-quotes if it belongs to the value"
            );
        }
        Ok((is_quoted, is_last))
    }

    /// Like [`Self::field`], for `--escapes` and `--stray-quotes`, which `csv-core` cannot do.
    fn field_with_escapes(&mut self, text: &mut Vec<u8>) -> Result<(bool, bool)> {
        let line = self.line();
        let start = text.len();
        let is_quoted = self.quote.is_some() && self.peek()? == self.quote;
        if is_quoted {
            self.take()?;
        }

        let mut is_open = is_quoted;
        let mut is_null = false;
        // After one undoubled quote, `""` in this field is two quotes, not an escape.
        let mut has_stray = false;
        let is_last = loop {
            ensure!(text.len() < ROW_BYTES_MAX, "line {line} is too long: is a quote not closed?");
            let Some(byte) = self.take()? else {
                ensure!(!is_open, "the quote in line {line} is never closed: {QUOTE_ADVICE}");
                break true;
            };
            match byte {
                b'\\' if self.options.escapes => {
                    let letter = self.take()?.unwrap_or(b'\\');
                    let is_alone = !is_quoted && text.len() == start && self.is_at_end()?;
                    match (letter, unescape(letter)) {
                        (b'N', _) if is_alone => {
                            text.extend_from_slice(b"\\N");
                            is_null = true;
                        }
                        // PostgreSQL ends its rows with this line.
                        (b'.', _) if is_alone => {}
                        (_, Some(byte)) => text.push(byte),
                        (_, None) => bail!(
                            "line {line} has \\{}, which is no escape: leave out --escapes",
                            char::from(letter)
                        ),
                    }
                }
                _ if is_open && Some(byte) == self.quote => {
                    if self.peek()? == self.quote && !has_stray {
                        self.take()?;
                        text.push(byte);
                    } else if self.is_at_end()? {
                        is_open = false;
                    } else {
                        ensure!(
                            self.options.stray_quotes,
                            "line {line} has a stray quote: {INNER_QUOTE_ADVICE}"
                        );
                        has_stray = true;
                        text.push(byte);
                    }
                }
                // The value could otherwise swallow the rows after it.
                b'\r' | b'\n' if is_open && has_stray => {
                    bail!("the quote in line {line} is not closed in its line: {QUOTE_ADVICE}")
                }
                _ if is_open => text.push(byte),
                b'\r' | b'\n' => break true,
                _ if byte == self.separator => break false,
                _ => text.push(byte),
            }
        };

        // An escaped `\\N` is reported as quoted, so that it is not read as NULL.
        let is_like_null = self.options.escapes && !is_null && text[start..] == *b"\\N";
        Ok((is_quoted || is_like_null, is_last))
    }
}

pub(super) fn is_dashes(text: &str) -> bool {
    text.len() > 1 && text.chars().all(|c| "-=:+".contains(c))
}

fn after_closing_quote(mut raw: &[u8], quote: u8) -> Option<&[u8]> {
    loop {
        match &raw[raw.iter().position(|byte| *byte == quote)? + 1..] {
            [next, rest @ ..] if *next == quote => raw = rest,
            rest => return Some(rest),
        }
    }
}

/// True for a quote in a field without quotes, unless it is paired or means inches: `5" nail`.
fn has_stray_quote(field: &[u8]) -> bool {
    field.iter().filter(|byte| **byte == b'"').count() % 2 == 1
        && field.windows(2).any(|pair| pair[1] == b'"' && !pair[0].is_ascii_digit())
}
