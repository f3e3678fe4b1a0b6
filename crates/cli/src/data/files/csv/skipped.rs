//! The lines that `--skip-first` and `--skip-last` leave out.
//!
//! *Invariant*: each of them is reported. A count is easily wrong by one, and the next file may lack
//! its notes, so a line that looks like data gets a warning.

use anyhow::Result;

use super::layout::is_data;
use super::records::{Record, Records};
use super::totals::Totals;
use crate::data::files::remarks::{Remark, Remarks};

/// Reads `count` rows that are not empty.
pub(super) fn first_rows(
    records: &mut Records<'_>,
    count: u64,
    remarks: &mut Remarks,
) -> Result<()> {
    let mut record = Record::default();
    let mut skipped = 0;
    let mut read = 0;
    while skipped < count && records.read(&mut record)? {
        read += 1;
        if record.is_empty() {
            continue;
        }
        skipped += 1;

        // The user may have counted the empty rows, and then does not mean this one.
        let is_beyond_count = read > count && !is_ruler(&record);
        report(&record, is_beyond_count || record.filled().any(is_data), remarks);
    }
    Ok(())
}

/// Reads the rest of the file. A row of data has at least `width_min` fields. `totals` has seen the
/// rows before.
pub(super) fn last_lines(
    records: &mut Records<'_>,
    width_min: usize,
    mut totals: Totals,
    remarks: &mut Remarks,
) {
    let mut record = Record::default();
    let mut follows_note = false;
    loop {
        let line = records.line();
        match records.read(&mut record) {
            Ok(true) if record.is_empty() => continue,
            Ok(true) => {}
            Ok(false) => return,
            // After a stray quote, the other lines cannot be judged.
            Err(_) => return remarks.add(Remark::SkippedData, None, line, ""),
        }

        totals.add(&record);
        let is_alone = record.used_width() == 1;
        let is_no_row = record.width() < width_min
            || is_ruler(&record)
            || totals.line.is_some()
            || is_alone && (follows_note || is_note(record.field(0).0));
        follows_note |= is_no_row;
        report(&record, !is_no_row, remarks);
    }
}

fn report(record: &Record, may_be_data: bool, remarks: &mut Remarks) {
    let remark = if may_be_data { Remark::SkippedData } else { Remark::SkippedLine };
    remarks.add(remark, None, record.line, &record.shown());
}

pub(crate) fn is_note(text: &str) -> bool {
    text.contains(": ") || text.starts_with(['*', '©']) || text.split_whitespace().count() > 5
}

/// True for the line below the header of a table in Markdown, or of a database's shell.
pub(super) fn is_ruler(record: &Record) -> bool {
    let is_dashes = |text: &str| text.len() > 1 && text.chars().all(|c| "-=:+".contains(c));
    record.filled().next().is_some() && record.filled().all(is_dashes)
}
