//! Refuses a run that would differ from what the folder's original tool, such as Flyway, would do.
//!
//! *Invariant*: only a marker comment, a journal, a history or a naming scheme identifies a tool. A
//! file that is applied, covered by the baseline or left out with `--skip` is not checked.

use super::entries;
use super::folder::{File, Folder};
use super::number::{self, FileNumber};
use crate::as_written;
use crate::error::Error;
use quire_client::sql::lexer;

/// `pending` has the files that are to run, without those in `run-as-written`. `done` is the last
/// numbered file that the database contains.
pub(super) fn check(
    folder: &Folder,
    pending: &[&File],
    done: Option<&File>,
    has_history: bool,
) -> Result<(), Error> {
    if let Some(cause) = lacking_file(folder, done).or_else(|| unread_file(folder, done)) {
        return Err(Error::other(cause));
    }
    for (at, file) in pending.iter().enumerate() {
        let cause = unlisted(folder, file)
            .or_else(|| other_dialect(file))
            .or_else(|| later_dependency(file, &pending[at + 1..]))
            .or_else(|| lower_number(folder, file, pending.get(at + 1)?, has_history));
        if let Some(cause) = cause {
            let (name, advice) = (file.name.escape_debug(), as_written::advice(&file.name));
            return Err(Error::other(format!("{name} {cause}; {advice}")));
        }
    }
    Ok(())
}

/// drizzle fails for a file of its journal that the folder lacks.
fn lacking_file(folder: &Folder, done: Option<&File>) -> Option<String> {
    let done = done.and_then(|file| folder.journal.position(&file.name));
    let name = folder.missing_files.iter().find(|name| folder.journal.position(name) > done)?;
    Some(format!(
        "drizzle's journal lists {0}, which is missing in the folder: put it back; only if no \
         database needs it, pass --skip {0}",
        name.escape_debug()
    ))
}

/// Names a file in a subdirectory that we do not read, but Flyway would.
fn unread_file(folder: &Folder, done: Option<&File>) -> Option<String> {
    let is_due = |path: &&String| {
        let number = FileNumber::of(path).filter(|_| number::is_flyway(path));
        // Flyway refuses two files with one version, so a duplicate cannot be among its files.
        let is_own = folder.files.iter().all(|file| file.number != number);
        let is_for_others = path.split('/').any(entries::is_other_dialect);
        // Files numbered below the folder's first one were squashed into it, and archived.
        let first = folder.files.iter().find(|file| file.number.is_some());
        let is_later = number > done.or(first).and_then(|file| file.number.clone());
        (is_later && is_own || entries::is_repeatable(path)) && !is_for_others
    };
    let is_of_flyway = folder.files.iter().any(|file| number::is_flyway(&file.name));
    let path = folder.unread.iter().find(is_due).filter(|_| is_of_flyway)?;
    Some(format!(
        "Flyway would run {}, which is in a directory: pass --recursive to run such files, or \
         --skip {} to leave them out",
        path.escape_debug(),
        path.rsplit_once('/')?.0.escape_debug()
    ))
}

fn unlisted(folder: &Folder, file: &File) -> Option<String> {
    let cause =
        "is not in drizzle's journal, so drizzle would not run it: leave it out with --skip";
    (file.number.is_some() && folder.journal.omits(&file.name)).then(|| cause.to_owned())
}

fn other_dialect(file: &File) -> Option<String> {
    let dialect = entries::other_dialect(&file.name)?;
    Some(format!(
        "is only for {dialect}, by its name: leave out such files with --skip '*.{dialect}.{}'",
        file.name.split_once(&format!(".{dialect}."))?.1.escape_debug()
    ))
}

fn comments(file: &File) -> impl Iterator<Item = &str> {
    let tokens = lexer::with_comments(file.text.as_deref().unwrap_or_default());
    tokens.filter_map(|token| token.strip_prefix("--")).map(str::trim)
}

/// yoyo runs a file after those in its `-- depends:`.
fn later_dependency(file: &File, later: &[&File]) -> Option<String> {
    let lists = comments(file).filter_map(|comment| comment.strip_prefix("depends:"));
    let is_later = |name: &&str| later.iter().any(|it| it.name.strip_suffix(".sql") == Some(name));
    let name = lists.flat_map(str::split_whitespace).find(is_later)?.escape_debug();
    Some(format!("depends on {name}, which would run after it: give it a higher number"))
}

/// goose, sql-migrate and the tools with a history of numbers do not read a number as a date.
fn lower_number(folder: &Folder, file: &File, next: &File, has_history: bool) -> Option<String> {
    let is_marker =
        |comment: &str| comment.starts_with("+goose") || comment.starts_with("+migrate");
    let is_reversed = folder.is_reordered && next.number.is_some() && file.number > next.number;
    let is_listed = folder.journal.position(&file.name).is_some();
    (is_reversed && !is_listed && (has_history || comments(file).any(is_marker))).then(|| {
        format!(
            "would run before {} by its date, but the folder's tool compares plain numbers: pass \
             --numeric-order",
            next.name.escape_debug()
        )
    })
}
