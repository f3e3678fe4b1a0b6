//! Tells whether the end of a file removes what the file has added.
//!
//! *Invariant*: the result never causes SQL to be skipped. It only confirms that a heading such as
//! `-- Down` may begin a down section.

use std::collections::BTreeSet;

use crate::statement::{self, Use, is_listed};
use quire_client::sql::{self, Verb, lexer};

/// False for a file that only adds, so that no part of it can undo another.
pub(super) fn is_possible(text: &str) -> bool {
    sql::pieces(text).any(|piece| match Verb::of(piece.text) {
        Verb::Create | Verb::Select => false,
        Verb::Insert | Verb::Alter => {
            sql::words(piece.text).any(|word| is_listed(word, "REPLACE UPDATE DROP RENAME"))
        }
        _ => true,
    })
}

/// True when a statement after `start` drops what the file has created, or drops or empties a table
/// that the file has filled.
pub(super) fn undoes_after(text: &str, start: usize) -> bool {
    let mut created = BTreeSet::new();
    let mut filled = BTreeSet::new();
    let mut helpers = BTreeSet::new();
    for piece in sql::pieces(text) {
        let is_after = piece.start > start;
        let is_delete = Verb::of(piece.text) == Verb::Delete;
        for (how, table) in statement::tables(piece.text) {
            let table = table.to_ascii_lowercase();
            match how {
                // A table that the file reads may be scratch, which an up section drops too.
                Use::Read => {
                    created.remove(&table);
                    helpers.insert(table);
                }
                Use::Create | Use::Insert => {
                    filled.insert(table);
                }
                Use::Change if is_after && is_delete && filled.contains(&table) => return true,
                Use::Drop if is_after && filled.contains(&table) && !helpers.contains(&table) => {
                    return true;
                }
                _ => {}
            }
        }

        match definition(piece.text) {
            Some((Change::Create, name)) => {
                created.insert(name);
            }
            Some((Change::Drop, name)) if is_after && created.contains(&name) => return true,
            _ => {}
        }
    }
    false
}

enum Change {
    Create,
    Drop,
}

/// Returns the object that a statement creates or drops, in lower case. A column is `table.column`.
fn definition(statement: &str) -> Option<(Change, String)> {
    const SKIPPED: &str = "UNIQUE VIRTUAL TABLE VIEW INDEX TRIGGER COLUMN IF NOT EXISTS main .";
    let tokens = lexer::tokens(statement).filter(|token| !is_listed(token, SKIPPED)).take(4);
    let tokens: Vec<String> = tokens.map(|it| lexer::unquote(it).to_ascii_lowercase()).collect();
    let tokens: Vec<&str> = tokens.iter().map(String::as_str).collect();
    match tokens.as_slice() {
        ["create", "temp" | "temporary", ..] => None,
        ["create", name, ..] => Some((Change::Create, (*name).to_owned())),
        ["drop", name, ..] => Some((Change::Drop, (*name).to_owned())),
        ["alter", table, "add", column] => Some((Change::Create, format!("{table}.{column}"))),
        ["alter", table, "drop", column] => Some((Change::Drop, format!("{table}.{column}"))),
        _ => None,
    }
}
