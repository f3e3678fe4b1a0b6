//! Recognises a *keyed* query, such as `SELECT count(*) FROM orders WHERE customer = ?`.
//!
//! *Invariant*: a keyed query reads one table, and there only rows that have its key in the first
//! column of an index.

use std::sync::Arc;

use rusqlite::OptionalExtension as _;
use rusqlite::types::Value as Key;

use super::{Instruction, Roots, TableId, open};
use crate::sqlite::layout::Layout;
use crate::sqlite::tokens::quoted;
use crate::sqlite::{Value, ValueRef};

/// A query with a longer key counts as a scan.
const KEY_BYTES_MAX: usize = 256;

/// The instructions that position a cursor or ask about all its rows, apart from the seeks.
const MOVES: &str =
    "Count Found IfEmpty IfNoHope IfSizeBetween Last NoConflict NotExists NotFound Rewind Sort";

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct KeyedLookup {
    pub table: TableId,
    /// SQL that returns a row if the row with rowid `?1` has the key `?2`.
    pub match_sql: Arc<str>,
    source: KeySource,
}

#[derive(Debug, PartialEq, Eq)]
enum KeySource {
    Integer(i64),
    Text(String),
    Parameter(i64),
}

impl KeyedLookup {
    /// `program` must be that of a query on one stored table.
    pub(super) fn read(
        raw: &rusqlite::Connection,
        roots: &Roots,
        program: &[Instruction],
    ) -> rusqlite::Result<Option<KeyedLookup>> {
        let Some((root, source)) = only_seek(roots, program) else { return Ok(None) };

        // SQLite's update hook does not report the rows of a table WITHOUT ROWID. The column -1 of
        // an index is the rowid.
        const FIRST_COLUMN: &str = "SELECT s.tbl_name, c.name, c.coll
            FROM main.sqlite_schema s, pragma_index_xinfo(s.name, 'main') c
            WHERE s.rootpage = ? AND s.type = 'index' AND c.seqno = 0 AND c.cid >= 0
                AND EXISTS (SELECT 1 FROM pragma_index_xinfo(s.name, 'main') WHERE cid = -1)";
        let found: Option<(String, String, String)> = raw
            .query_row(FIRST_COLUMN, [root], |row| Ok((row.get(0)?, row.get(1)?, row.get(2)?)))
            .optional()?;
        let Some((table, column, collation)) = found else { return Ok(None) };
        let Some(rowid) = Layout::read(raw, &table)?.rowid() else { return Ok(None) };

        let test = format!(
            "SELECT 1 FROM main.{} t WHERE t.{rowid} = ?1 AND t.{} = ?2 COLLATE {}",
            quoted(&table),
            quoted(&column),
            quoted(&collation)
        );
        Ok(Some(KeyedLookup { table: TableId::of(&table), match_sql: test.into(), source }))
    }

    /// Returns the key for these parameters. `None` if the query then counts as a scan.
    pub(in crate::sqlite) fn key(&self, params: &[Value]) -> Option<Key> {
        let value = match &self.source {
            KeySource::Integer(integer) => ValueRef::Integer(*integer),
            KeySource::Text(text) => ValueRef::Text(text.as_bytes()),
            KeySource::Parameter(number) => {
                params.get(usize::try_from(number - 1).ok()?)?.as_ref().stored()
            }
        };
        match value {
            ValueRef::Text(bytes) | ValueRef::Blob(bytes) if bytes.len() > KEY_BYTES_MAX => None,
            ValueRef::Integer(integer) => Some(Key::Integer(integer)),
            ValueRef::Float(float) if !float.is_nan() => Some(Key::Real(float)),
            ValueRef::Text(text) => Some(Key::Text(str::from_utf8(text).ok()?.to_owned())),
            ValueRef::Blob(blob) => Some(Key::Blob(blob.to_vec())),
            _ => None,
        }
    }
}

/// Returns the root page of an index and a key, if the program finds all its rows by that key.
fn only_seek(roots: &Roots, program: &[Instruction]) -> Option<(i64, KeySource)> {
    let stored: Vec<i64> =
        program.iter().filter(|step| open(step, roots).is_some()).map(|step| step.p1).collect();
    let is_move = |step: &Instruction| {
        step.opcode.starts_with("Seek") || MOVES.split(' ').any(|opcode| opcode == step.opcode)
    };
    let mut moves =
        program.iter().enumerate().filter(|(_, step)| stored.contains(&step.p1) && is_move(step));
    let (Some((at, seek)), None) = (moves.next(), moves.next()) else { return None };

    // The loop ends at the first other key. A range would load its second bound before this test.
    let end = program.get(at + 1)?;
    let ends_at_other_key =
        matches!(end.opcode.as_str(), "IdxGT" | "IdxLT") && (end.p1, end.p3) == (seek.p1, seek.p3);

    // The key is made between the opening of the index and the seek. It must be one plain value.
    let before = program.get(..at)?;
    let opened_at = before.iter().rposition(|step| step.opcode == "OpenRead")?;
    let (opening, making) = before.get(opened_at..)?.split_first()?;
    let mut sources = Vec::new();
    for step in making {
        match step.opcode.as_str() {
            "Affinity" | "Explain" | "IsNull" => {}
            "Integer" | "String8" | "Variable" if step.p2 != seek.p3 => {}
            "Integer" => sources.push(KeySource::Integer(step.p1)),
            "Variable" => sources.push(KeySource::Parameter(step.p1)),
            // A literal that is not UTF-8 reads as empty.
            "String8" if !step.p4.is_empty() => sources.push(KeySource::Text(step.p4.clone())),
            _ => return None,
        }
    }
    let source = sources.pop()?;
    (ends_at_other_key && opening.p1 == seek.p1 && sources.is_empty())
        .then_some((opening.p2, source))
}
