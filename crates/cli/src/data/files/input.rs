//! A file or a pipe that is imported. Its first bytes show its compression and its format.

use std::fs::File;
use std::io::{self, BufRead as _, Cursor, Read};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};
use indicatif::ProgressBar;

use crate::process::progress_bar;
use quire_base::sql::{Verb, lexer};
use quire_base::sqlite_file::{BACKUP_MAGIC, SQLITE_MAGIC};
use quire_base::text::{Encoding, Reader};

use super::remarks::{self, FileFinding};
use super::stamp::FileStamp;

const HEAD_BYTES: u64 = 64 << 10;

const SAVE_AS_CSV: &str = "save the table as CSV";

/// Magic bytes of files that cannot be imported, each with its description and advice.
const UNSUPPORTED_FORMATS: [(&[u8], &str, &str); 8] = [
    (&BACKUP_MAGIC, "a backup", "use `quire restore`"),
    (b"PK\x03\x04", "a ZIP archive or a workbook", "unpack it, or save the table as CSV"),
    (b"\xD0\xCF\x11\xE0", "an Excel workbook", SAVE_AS_CSV),
    (b"PAR1\x15", "a Parquet file", SAVE_AS_CSV),
    (b"<?xml", "XML", SAVE_AS_CSV),
    (b"```", "in a Markdown code fence", "remove the lines with ```"),
    (b"\xFD7zXZ\0", "compressed with xz", "use `xz -dc FILE | quire import DATABASE -`"),
    (b"BZh9", "compressed with bzip2", "use `bzip2 -dc FILE | quire import DATABASE -`"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum FileFormat {
    /// SQL statements
    #[value(alias = "dump")]
    Sql,
    /// Values with a separator
    Csv,
    /// Values with tabs between them
    Tsv,
    /// One JSON object on each line; an import also takes an array of objects
    #[value(alias = "ndjson")]
    Jsonl,
    /// One JSON array, with an object for each row; also called json-array
    #[value(alias = "json-array")]
    Json,
}

impl FileFormat {
    pub fn is_json(self) -> bool {
        matches!(self, FileFormat::Jsonl | FileFormat::Json)
    }

    /// Returns the format that the name of a file shows, as in `items.CSV.gz`.
    pub fn of_name(path: &Path) -> Option<FileFormat> {
        let name = path.to_string_lossy().to_ascii_lowercase();
        let (_, end) = name.trim_end_matches(".gz").trim_end_matches(".zst").rsplit_once('.')?;
        clap::ValueEnum::from_str(end, false).ok()
    }
}

pub struct InputFile {
    path: PathBuf,
    head: Vec<u8>,
    rest: Box<dyn Read + Send>,
    /// True for an uncompressed regular file, which can be reopened at `path`.
    is_plain: bool,
    is_compressed: bool,
    stamp: Option<FileStamp>,
}

/// Returns the name of an input for messages.
pub fn name_of(path: &Path) -> String {
    if path == "-" { "standard input".to_owned() } else { path.display().to_string() }
}

impl InputFile {
    /// Opens a file, or standard input for `-`.
    pub fn open(path: &Path) -> Result<InputFile> {
        let name = name_of(path);
        let input = match InputFile::decompressed(path) {
            Ok(input) => input,
            Err(error) => bail!("cannot read {name}: {error}"),
        };
        if let Some((_, kind, cure)) =
            UNSUPPORTED_FORMATS.iter().find(|it| input.head.starts_with(it.0))
        {
            bail!("{name} is {kind}: {cure}");
        }
        let is_tar = matches!(input.head.get(256..262), Some(b"\0ustar"));
        ensure!(!is_tar || input.is_database(), "{name} is a tar archive: unpack it");
        Ok(input)
    }

    fn decompressed(path: &Path) -> io::Result<InputFile> {
        let begin = |mut rest: Box<dyn Read + Send>, is_plain: bool, stamp: Option<FileStamp>| {
            let mut head = Vec::new();
            rest.by_ref().take(HEAD_BYTES).read_to_end(&mut head)?;
            io::Result::Ok(InputFile {
                path: path.to_owned(),
                head,
                rest,
                is_plain,
                is_compressed: false,
                stamp,
            })
        };
        let input = if path == "-" {
            let style = indicatif::ProgressStyle::with_template("{bytes} read");
            let progress = ProgressBar::no_length().with_style(style.map_err(io::Error::other)?);
            let stamp = FileStamp::of(&io::stdin().as_fd().try_clone_to_owned()?.into())?;
            begin(Box::new(progress.wrap_read(io::stdin())), false, stamp)?
        } else {
            let file = File::open(path).map_err(quire_base::owners::explain(path))?;
            let metadata = file.metadata()?;
            let stamp = FileStamp::of(&file)?;
            let rest = progress_bar(metadata.len()).wrap_read(file);
            begin(Box::new(rest), metadata.is_file(), stamp)?
        };
        let decoder = match input.head[..] {
            [0x1F, 0x8B, ..] => Decompressor(
                "gzip",
                Box::new(flate2::read::MultiGzDecoder::new(input.into_stream())),
            ),
            [0x28, 0xB5, 0x2F, 0xFD, ..] | [0x50, 0x2A, 0x4D, 0x18, ..] => {
                Decompressor("zstd", Box::new(zstd::Decoder::new(input.into_stream())?))
            }
            _ => return Ok(input),
        };
        Ok(InputFile { is_compressed: true, ..begin(Box::new(decoder), false, None)? })
    }

    pub fn is_empty(&self) -> bool {
        self.head.is_empty()
    }

    /// Returns an SQLite file's path, where its journal is. `None` for a pipe or compressed file.
    pub(crate) fn path_of_database(&self) -> Option<PathBuf> {
        if !self.is_database() || self.is_compressed {
            return None;
        }
        if self.is_plain {
            return Some(self.path.clone());
        }

        if self.path != Path::new("-") {
            return None;
        }

        // After `< FILE`, stdin resolves to a path. SQLite can then lock it, and find its journal.
        let path = Path::new("/dev/stdin").canonicalize().ok()?;
        (path.is_file() && File::open(&path).is_ok()).then_some(path)
    }

    pub(crate) fn is_database(&self) -> bool {
        self.head.starts_with(SQLITE_MAGIC)
    }

    /// Detects the format by the file's extension, or else by its first words.
    pub fn format(&self) -> FileFormat {
        FileFormat::of_name(&self.path).unwrap_or_else(|| self.format_of_content())
    }

    /// True for an SQLite file that may have commits in a `-wal` file.
    pub(crate) fn is_in_wal_mode(&self) -> bool {
        const READ_VERSION_AT: usize = 19;
        self.is_database() && self.head.get(READ_VERSION_AT) == Some(&2)
    }

    /// Returns a refusal if the user's encoding would garble characters that are UTF-8.
    pub(crate) fn encoding_conflict(
        &self,
        encoding: Option<&'static Encoding>,
    ) -> Option<FileFinding> {
        // A byte order mark wins over the user's encoding.
        if !encoding?.is_single_byte() || Encoding::for_bom(&self.head).is_some() {
            return None;
        }
        let valid = || self.head.utf8_chunks().flat_map(|chunk| chunk.valid().chars());
        let mut wide = valid().filter(|c| !c.is_ascii());
        let example = wide.next()?;

        // In other encodings, a few pairs of bytes are valid UTF-8 by chance.
        let invalid = self.head.utf8_chunks().filter(|chunk| !chunk.invalid().is_empty()).count();
        let is_likely = 1 + wide.count() > invalid;
        is_likely.then(|| FileFinding::new(remarks::ENCODING, &format!("such as {example:?}")))
    }

    /// Fails if a file that is taken for CSV is something else, such as a server's error page.
    pub(crate) fn check_is_csv(&self) -> Result<()> {
        let name = name_of(&self.path);
        let start: String = self.start().chars().take(200).filter(|c| !c.is_whitespace()).collect();
        let start = start.to_ascii_lowercase();
        let starts = |all: &[&str]| all.iter().any(|first| start.starts_with(first));
        ensure!(
            !starts(&["<!doctype", "<html", "<head", "<body", "<table", "<!--", "<h1>", "<?xml"]),
            "{name} is a web page or XML, perhaps from a failed download: save the table as CSV, \
             or use --format csv if it is CSV"
        );
        ensure!(
            !starts(&["{\"", "[{\""]),
            "{name} begins like JSON: use `quire import` with --format json, or --format csv if \
             it is CSV"
        );
        Ok(())
    }

    /// Returns the beginning of the text, without leading blanks.
    pub fn start(&self) -> String {
        // This encoding accepts any bytes. Wrong ones are reported when the text is read.
        let mut reader = Reader::with_encoding(&self.head[..], Encoding::for_label(b"latin1"));
        let text = String::from_utf8_lossy(reader.fill_buf().unwrap_or(&self.head));
        text.trim_start_matches('\u{feff}').trim_start().to_owned()
    }

    pub(crate) fn format_of_content(&self) -> FileFormat {
        let text = &self.start();
        let mut tokens = lexer::tokens(text);
        let [first, second] = [(); 2].map(|()| tokens.next().unwrap_or_default());
        let is_verb = Verb::of(first) != Verb::Other || lexer::is_any(first, &["DROP"]);
        let is_statement = second.starts_with(char::is_alphanumeric) && text.contains(';')
            || (Verb::of(first), second) == (Verb::Begin, ";")
            || lexer::is_any(second, &["TABLE"]);
        let inner = text.strip_prefix('[').map(str::trim_start);
        if text.starts_with('{') || inner.is_some_and(|it| it.starts_with(['{', '[', ']'])) {
            FileFormat::Jsonl
        } else if is_verb && is_statement
            || ["--", "/*", ".dbconfig"].iter().any(|start| text.starts_with(start))
        {
            FileFormat::Sql
        } else {
            FileFormat::Csv
        }
    }

    pub fn into_stream(self) -> Box<dyn Read + Send> {
        let bytes = Cursor::new(self.head).chain(self.rest);
        match self.stamp {
            Some(stamp) => Box::new(bytes.chain(stamp)),
            None => Box::new(bytes),
        }
    }

    /// Returns a file with the bytes, for several passes. A pipe is copied into `$TMPDIR`.
    pub(crate) fn into_file(self) -> io::Result<File> {
        if self.is_plain {
            return File::open(&self.path);
        }
        let mut copy = tempfile::tempfile_in(crate::scratch::directory())?;
        io::copy(&mut self.into_stream(), &mut copy)?;
        Ok(copy)
    }
}

/// Adds the name of the compression to the errors of its decoder.
struct Decompressor(&'static str, Box<dyn Read + Send>);

impl Read for Decompressor {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let damaged = |error| format!("the {} data is damaged or cut short ({error})", self.0);
        self.1.read(out).map_err(|error| io::Error::new(error.kind(), damaged(error)))
    }
}
