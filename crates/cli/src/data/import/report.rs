//! Tells the user what an import does, or why it does nothing.

use std::io::Write;
use std::path::Path;

use anyhow::{Result, ensure};

use crate::output::literal;
use crate::output::table::{Output, OutputMode};
use crate::process::{note, shell_word};
use quire_client::Value;

use crate::data::files::plan::Options;
use crate::data::files::remarks::{FileFinding, Severity, merged};

/// Number of rows that a dry run shows.
pub(super) const SHOWN_ROWS: usize = 5;

/// Most refusals in one message.
const REFUSALS_MAX: usize = 3;

/// Most characters of one value that a dry run shows.
const SHOWN_CHARS: usize = 40;

#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct LoadArgs {
    /// Show what was detected and the first rows, and store nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Store nothing, and fail, if a part of the file would be left out, such as a title
    #[arg(long)]
    pub strict: bool,
    /// Commit after this many rows, so that other writers wait less; a failure keeps those parts
    #[arg(long, value_name = "ROWS", value_parser = clap::value_parser!(u64).range(1..))]
    pub commit_every: Option<u64>,
    /// Go on after this many rows, which an unfinished import with --commit-every has stored
    #[arg(long, value_name = "ROWS", default_value_t, hide_default_value = true)]
    pub resume: u64,
    /// Forget the unfinished imports into the table, and store all rows of the file
    #[arg(long, conflicts_with = "resume")]
    pub restart: bool,
}

impl LoadArgs {
    /// Fails if a finding is a refusal that the user has not accepted. Otherwise returns the notes.
    pub(super) fn check_findings(
        self,
        findings: Vec<FileFinding>,
        options: &Options,
    ) -> Result<Vec<FileFinding>> {
        let mut findings = merged(findings);
        let open = |severity: Severity| {
            let is_accepted = |it: &FileFinding| options.accept.iter().any(|kind| kind == it.kind);
            findings.iter().filter(move |it| it.severity == severity && !is_accepted(it))
        };

        // A refusal of the layout hides those of single columns, which it probably causes.
        let is_layout = open(Severity::Refusal).any(|it| it.columns.is_empty());
        let refusals = open(Severity::Refusal).filter(|it| it.columns.is_empty() == is_layout);
        let texts: Vec<String> =
            refusals.take(REFUSALS_MAX).map(|it| format!("{}: {}", it.text(), it.advice)).collect();
        ensure!(texts.is_empty(), "{}", texts.join("; "));

        if let Some(omission) = open(Severity::Omission).next() {
            ensure!(
                !self.strict,
                "{}: with --strict, that needs --accept {}",
                omission.text(),
                omission.kind
            );
        }
        findings.retain(|it| it.severity != Severity::Refusal);
        Ok(findings)
    }

    /// Like [`Self::check_findings`], and prints the notes.
    pub(super) fn report(self, findings: Vec<FileFinding>, options: &Options) -> Result<()> {
        print_notes(&self.check_findings(findings, options)?);
        Ok(())
    }
}

pub(super) fn print_notes(notes: &[FileFinding]) {
    for finding in notes {
        note(format_args!("note: {}", finding.text()));
    }
}

/// Returns the advice to run a file of SQL in a database that exists.
pub(super) fn script_command(database: &str, file: &Path) -> String {
    let file = file.to_string_lossy();
    let is_compressed = [".gz", ".zst"].iter().any(|end| file.to_ascii_lowercase().ends_with(end));
    if is_compressed {
        return format!("unpack it and run `quire sql {database} --file FILE`");
    }
    format!("run `quire sql {database} --file {}`", shell_word(&file))
}

/// Returns the advice to add the tables of a dump to a database that exists. Another program's dump
/// is not safe to run there: it may drop a parent table, or reset all counters of AUTOINCREMENT.
pub(super) fn advice_to_add(database: &str, file: &Path) -> String {
    format!(
        "to add a table that `quire export --table` has written, {}; import any other dump under a \
         new name, and export its table from there",
        script_command(database, file)
    )
}

/// Returns the first rows of a query, written as SQL so that their types show.
pub(super) fn first_rows(
    sqlite: &rusqlite::Connection,
    query: &str,
) -> rusqlite::Result<(Vec<String>, Vec<Vec<Value>>)> {
    use rusqlite::types::ValueRef;

    let mut statement = sqlite.prepare(query)?;
    let names: Vec<String> = statement.column_names().map(str::to_owned).collect();
    let show = |value: ValueRef<'_>| {
        let start = |bytes: &[u8]| bytes[..bytes.len().min(4 * SHOWN_CHARS)].to_vec();
        let text = match value {
            ValueRef::Null => "NULL".to_owned(),
            ValueRef::Integer(integer) => integer.to_string(),
            ValueRef::Real(float) => format!("{float:?}"),
            ValueRef::Text(text) => format!("'{}'", String::from_utf8_lossy(&start(text))),
            ValueRef::Blob(blob) => literal::value(&Value::Blob(start(blob).into()), false),
        };
        match text.char_indices().nth(SHOWN_CHARS) {
            Some((end, _)) => Value::from(format!("{}..", &text[..end])),
            None => Value::from(text),
        }
    };

    let rows = statement
        .query_map([], |row| (0..names.len()).map(|at| row.get_ref(at).map(show)).collect())?;
    let rows = rows.take(SHOWN_ROWS).collect::<rusqlite::Result<_>>()?;
    Ok((names, rows))
}

pub(super) fn show_rows(out: &mut dyn Write, names: &[String], rows: &[Vec<Value>]) -> Result<()> {
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut output = Output::new(out, OutputMode::Table);
    output.table(&names, rows)?;
    // A closed pipe is no error.
    let _ = output.flush();
    Ok(())
}
