//! A file of rows, and the passes over it.

use std::fs::File;
use std::io::{self, BufRead, Read};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use anyhow::{Context as _, Result, anyhow, ensure};
use tokio::sync::mpsc;

use crate::process::progress_bar;
use quire_base::phrases;
use quire_base::sql::lexer::quoted;
use quire_base::text::{Encoding, Reader};
use quire_client::Value;

use super::bookmark::{Bookmark, RowHasher};
use super::report::{SHOWN_ROWS, advice_to_add, first_rows};
use crate::data::files::column::Column;
use crate::data::files::input::{FileFormat, InputFile, name_of};
use crate::data::files::plan::{FilePlan, Options, RowEmitter};
use crate::data::files::stamp::FileStamp;
use crate::data::files::{csv, json};

/// Size of one INSERT. The node still caches a statement with this many parameters.
const BATCH_VALUES: usize = 4000;
const BATCH_BYTES: usize = 1 << 20;

/// Rows for one INSERT.
#[derive(Default)]
pub(super) struct InsertBatch {
    pub lines: Vec<u64>,
    pub values: Vec<Value>,
    pub bytes: usize,
    /// The position after the last row, if the batch ends a transaction of `--commit-every`.
    pub end: Option<Bookmark>,
}

/// A CSV or JSON file that has passed the first pass.
pub(super) struct RowFile {
    pub name: String,
    pub options: Options,
    pub plan: FilePlan,
    file: File,
    /// Taken before the first pass. All passes must read the same bytes.
    stamp: FileStamp,
}

/// The result of a second pass that stores nothing.
pub(super) struct DryPass {
    pub count: u64,
    pub first_rows: Vec<Vec<Value>>,
    /// The bookmarks that the file's first rows match, in rising order.
    pub fitting: Vec<Bookmark>,
    pub last_skipped: Option<Vec<Value>>,
}

impl RowFile {
    /// Makes the first pass. `table` is empty for a new table.
    pub(super) fn open(
        path: &Path,
        format: Option<FileFormat>,
        table: &[Column],
        mut options: Options,
    ) -> Result<RowFile> {
        let name = name_of(path);
        let input = InputFile::open(path)?;
        let is_json = check_format(&input, path, format, &options)?.is_json();
        if format == Some(FileFormat::Tsv) {
            options.separator.get_or_insert(b'\t');
        }
        let wrong_encoding = input.encoding_conflict(options.encoding);

        let survey = || {
            let file = input.into_file()?;
            let stamp = FileStamp::of(&file)?.context("it is no file")?;
            let open = || {
                let text = text(&file, options.encoding, "checking")?;
                Ok(Box::new(text) as Box<dyn BufRead>)
            };
            let survey = if is_json { json::survey } else { csv::survey };
            let mut plan = survey(&open, table, &options)?;
            options.check_columns(&plan.columns)?;
            plan.findings.extend(wrong_encoding);

            let mut start = text(&file, options.encoding, "")?;
            start.fill_buf()?;
            plan.detected.insert(1, start.encoding().name().to_owned());
            drop(start);
            Ok((file, stamp, plan))
        };
        let (file, stamp, plan) = survey().map_err(|error| refusal(&name, &error))?;
        Ok(RowFile { name, options, plan, file, stamp })
    }

    /// Makes the second pass.
    fn read(&self, doing: &'static str, emit: RowEmitter<'_>) -> Result<()> {
        let mut text = text(&self.file, self.options.encoding, doing)?;
        (self.plan.rows)(&mut text, emit)?;
        Ok(self.stamp.check()?)
    }

    /// Calls `visit` with the line and the values of each row in `range`. A missing key of JSON
    /// gives NULL. Returns the number of all rows.
    pub(super) fn each_row(
        &self,
        range: Range<u64>,
        visit: &mut dyn FnMut(u64, &[Value]) -> Result<()>,
    ) -> Result<u64> {
        let mut count = 0;
        self.read("checking", &mut |line, row| {
            if range.contains(&count) {
                // Removes the presence flags that precede the values of columns with a default.
                row.retain(|value| !matches!(value, Value::Boolean(_)));
                visit(line, row)?;
            }
            count += 1;
            Ok(())
        })?;
        Ok(count)
    }

    pub(super) fn rehearse(&self, skipped: u64, bookmarks: &[Bookmark]) -> Result<DryPass> {
        let shown = skipped..skipped.saturating_add(SHOWN_ROWS as u64);
        let hashed = bookmarks.iter().map(|bookmark| bookmark.rows).max().unwrap_or(0);
        let mut first_rows = Vec::new();
        let mut hasher = RowHasher::default();
        let mut fitting = Vec::new();
        let mut last_skipped = None;
        let mut at = 0;
        let count = self.each_row(0..shown.end.max(hashed), &mut |_, row| {
            if shown.contains(&at) {
                first_rows.push(row.to_vec());
            }
            at += 1;
            if at == skipped {
                last_skipped = Some(row.to_vec());
            }

            hasher.add(&self.plan.columns, row);
            if bookmarks.contains(&hasher.bookmark()) {
                fitting.push(hasher.bookmark());
            }
            Ok(())
        })?;
        Ok(DryPass { count, first_rows, fitting, last_skipped })
    }

    /// Returns the names of the columns, and rows as they look after SQLite's conversions.
    pub(super) fn as_stored(&self, rows: &[Vec<Value>]) -> Result<(Vec<String>, Vec<Vec<Value>>)> {
        let columns = &self.plan.columns;
        let define = |column: &Column| format!("{} {}", quoted(&column.name), column.affinity());
        let definitions: Vec<String> = columns.iter().map(define).collect();
        let sqlite = rusqlite::Connection::open_in_memory()?;
        sqlite.execute(&format!("CREATE TABLE t({})", definitions.join(",")), [])?;

        for row in rows {
            sqlite.execute_batch(&crate::output::literal::insert("t", row, false))?;
        }
        Ok(first_rows(&sqlite, "SELECT * FROM t")?)
    }

    /// Sends batches of the rows after the first `skipped`. `part_rows` is `--commit-every`.
    pub(super) fn send(
        &self,
        skipped: u64,
        part_rows: Option<u64>,
        sender: &mpsc::Sender<InsertBatch>,
    ) -> Result<()> {
        let send = |batch: &mut InsertBatch| {
            if batch.lines.is_empty() {
                return Ok(());
            }
            sender.blocking_send(std::mem::take(batch)).ok().context("cancelled")
        };

        let mut batch = InsertBatch::default();
        let mut to_skip = skipped;
        let mut in_part = 0;
        let mut hasher = RowHasher::default();
        self.read("inserting", &mut |line, row| {
            if part_rows.is_some() {
                hasher.add(&self.plan.columns, row);
            }
            if to_skip > 0 {
                to_skip -= 1;
                return Ok(());
            }

            let sizes = row.iter().map(|value| match value {
                Value::Text(text) => text.as_bytes().len(),
                Value::Blob(blob) => blob.len(),
                _ => 0,
            });
            let bytes: usize = sizes.sum();
            if batch.values.len() + row.len() > BATCH_VALUES || batch.bytes + bytes > BATCH_BYTES {
                send(&mut batch)?;
            }
            batch.bytes += bytes;
            batch.lines.push(line);
            batch.values.append(row);

            in_part += 1;
            if Some(in_part) == part_rows {
                // Fails before the commit if the file has changed since the first pass.
                self.stamp.check()?;
                in_part = 0;
                batch.end = Some(hasher.bookmark());
                send(&mut batch)?;
            }
            Ok(())
        })?;
        send(&mut batch)
    }
}

/// Returns the format of a file of rows. Fails if the file has none, or if an option does not fit.
fn check_format(
    input: &InputFile,
    path: &Path,
    given: Option<FileFormat>,
    options: &Options,
) -> Result<FileFormat> {
    let name = name_of(path);
    ensure!(
        !input.is_database(),
        "{name} is a whole SQLite database: import it under a new name without --table, and copy \
         a table from there with `quire export --table`"
    );
    // The shell's `.import` reads only CSV, under any name.
    let format =
        given.unwrap_or_else(|| if options.as_sqlite3 { FileFormat::Csv } else { input.format() });
    ensure!(
        format != FileFormat::Sql,
        "{name} is SQL, not rows: {}; if it is CSV, use --format csv",
        advice_to_add("DATABASE", path)
    );

    if format.is_json() {
        ensure!(*options == options.for_json(), "{name} is JSON, but an option is for CSV");
    } else {
        ensure!(*options == options.for_csv(), "{name} is CSV, but an option is for JSON");
        if given.is_none() {
            input.check_is_csv()?;
        }
    }
    Ok(format)
}

fn text<'a>(
    file: &'a File,
    encoding: Option<&'static Encoding>,
    doing: &'static str,
) -> Result<Reader<Box<dyn Read + 'a>>> {
    let progress = progress_bar(file.metadata()?.len()).with_message(doing);
    Ok(Reader::with_encoding(
        Box::new(progress.wrap_read(PassReader { file, offset: 0 })),
        encoding,
    ))
}

/// Reads a file from its start. A cancelled pass may still be reading while the next one begins, so
/// each has its own position.
struct PassReader<'a> {
    file: &'a File,
    offset: u64,
}

impl Read for PassReader<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(out, self.offset)?;
        self.offset += read as u64;
        Ok(read)
    }
}

/// Returns the error of an import that has stored nothing.
pub(super) fn refusal(name: &str, error: &anyhow::Error) -> anyhow::Error {
    anyhow!("{name}: {}; nothing was imported", advice(error))
}

/// Appends the helpful command-line option to an error of the node, SQLite or the decoder.
pub(super) fn advice(error: &anyhow::Error) -> String {
    let error = format!("{error:#}");
    let error = error.trim_end_matches(phrases::ADVICE_ROLLBACK);
    let has = |words: &[&str]| words.iter().any(|words| error.contains(words));
    let advice = if error.ends_with(quire_base::text::ADVICE_UTF8) {
        ", or use --encoding windows-1252 or the like"
    } else if has(&[phrases::WAITED_TOO_LONG]) {
        ": commit in parts with --commit-every ROWS, or raise the setting timeouts.transaction"
    } else {
        ""
    };
    format!("{error}{advice}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_changes_between_the_passes_is_refused() -> Result<()> {
        let dir = tempfile::tempdir()?;
        let path = dir.path().join("rows.csv");
        std::fs::write(&path, "id,name\n1,ann\n2,bob\n")?;
        let file = RowFile::open(&path, None, &[], Options::default())?;
        assert_eq!(file.rehearse(0, &[])?.count, 2);

        std::fs::write(&path, "id,name\n1,ann\n")?;
        let (sender, _receiver) = mpsc::channel(8);
        let error = file.send(0, None, &sender).err().context("the rows were sent")?;
        assert!(error.to_string().contains("has changed"), "{error}");
        Ok(())
    }

    #[test]
    fn a_file_that_changes_during_its_only_pass_is_refused() -> Result<()> {
        let dir = tempfile::tempdir()?;
        let path = dir.path().join("dump.sql");
        std::fs::write(&path, "CREATE TABLE t(a);\nINSERT INTO t VALUES(1);\n")?;
        let mut stream = InputFile::open(&path)?.into_stream();

        std::fs::write(&path, "CREATE TABLE t(a);\n")?;
        let error = stream.read_to_end(&mut Vec::new()).err().context("it was read")?;
        assert!(error.to_string().contains("has changed"), "{error}");
        Ok(())
    }

    /// A nightly export rewrites the file while `--commit-every` reads it.
    #[test]
    fn no_part_of_a_rewritten_file_is_sent() -> Result<()> {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("rows.csv");
        std::fs::write(&path, "n\n1\n2\n")?;
        let file = RowFile::open(&path, None, &[], Options::default())?;
        std::fs::write(&path, "n\n30\n40\n")?;

        let (sender, batches) = mpsc::channel(4);
        let error = file.send(0, Some(1), &sender).err().context("the file has passed")?;
        assert!(format!("{error:#}").contains("the file has changed"), "{error:#}");
        assert!(batches.is_empty());
        Ok(())
    }
}
