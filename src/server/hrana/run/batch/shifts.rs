//! Finds the changes of a push that name the wrong column.
//!
//! Turso's SDK records a row's values by position, and names their columns only when it pushes. If
//! the device has dropped a column meanwhile, each later name has moved to its neighbour's value.

use std::collections::BTreeSet;

use crate::server::client::ClientError;
use crate::server::http::statement::{JsonSession, sql_error};
use crate::sqlite::tokens::{tokens, unquote};
use quire_base::sql::lexer::is_any;

const LATER_COLUMNS: &str = "SELECT name FROM pragma_table_xinfo(?1, 'main') \
    WHERE cid > (SELECT cid FROM pragma_table_xinfo(?1, 'main') WHERE name = ?2 COLLATE NOCASE)";

/// The tables and columns that a push has named in its changes of rows, in lower case.
#[derive(Default)]
pub(super) struct NamedColumns(BTreeSet<(String, String)>);

impl NamedColumns {
    /// Call it before each change. Fails if it drops a column that precedes one named earlier.
    pub(super) async fn track(
        &mut self,
        session: &mut JsonSession,
        sql: &str,
    ) -> Result<(), ClientError> {
        let Some((table, dropped)) = dropped_column(sql) else {
            self.add(sql);
            return Ok(());
        };

        let params = vec![table.as_str().into(), dropped.as_str().into()];
        let mut moved = session.select::<(String,)>(LATER_COLUMNS, params).await?;
        if !moved.is_empty() {
            // The device may have added the column again, at the end.
            moved.push((dropped.clone(),));
        }
        for (later,) in moved {
            if self.0.contains(&(table.to_ascii_lowercase(), later.to_ascii_lowercase())) {
                let why = format!(
                    "the device has changed rows of {table} and then dropped {dropped}, so its push \
                     has the values of another column for {later}: make these changes on the \
                     server, and let the device begin with no files"
                );
                return Err(sql_error(rusqlite::ffi::SQLITE_ERROR, &why));
            }
        }
        Ok(())
    }

    /// The SDK quotes all names in a change of a row, and the table comes first.
    fn add(&mut self, sql: &str) {
        if !tokens(sql).next().is_some_and(|verb| is_any(verb, &["INSERT", "UPDATE", "DELETE"])) {
            return;
        }
        let quoted = tokens(sql).filter(|token| token.starts_with('"'));
        let mut names = quoted.map(|token| unquote(token).to_ascii_lowercase());
        if let Some(table) = names.next() {
            self.0.extend(names.map(|column| (table.clone(), column)));
        }
    }
}

/// Returns the table and the column of an `ALTER TABLE .. DROP`.
fn dropped_column(sql: &str) -> Option<(String, String)> {
    tokens(sql).next().filter(|verb| is_any(verb, &["ALTER"]))?;
    let words: Vec<&str> = tokens(sql).filter(|token| *token != ";").collect();
    let drop_at = words.iter().position(|word| is_any(word, &["DROP"]))?;
    Some((unquote(words[..drop_at].last()?), unquote(words.last()?)))
}
