//! Drops the temporary tables, views and triggers that a file has created, when the file ends.
//!
//! *Invariant*: what a file does is the same whether or not it runs together with earlier files.

use crate::as_written;
use crate::database::Tx;
use crate::error::{DatabaseError, Error};
use crate::statement::{self, Use, is_listed};
use quire_client::params;
use quire_client::sql::{self, lexer};

/// The temporary objects of a connection, each with its type and name.
pub(super) struct TempObjects(Vec<(String, String)>);

impl TempObjects {
    /// Lists the objects that exist before `text` runs. `None` if the text cannot create any.
    pub(super) async fn before(
        tx: &mut dyn Tx,
        text: &str,
    ) -> Result<Option<TempObjects>, DatabaseError> {
        if !lexer::tokens(text).any(|token| is_listed(&lexer::unquote(token), "TEMP TEMPORARY")) {
            return Ok(None);
        }
        TempObjects::list(tx).await.map(Some)
    }

    /// Lists the objects in an order in which they can be dropped: virtual tables before their
    /// shadow tables, and children before the parents that were created earlier.
    async fn list(tx: &mut dyn Tx) -> Result<TempObjects, DatabaseError> {
        let query = "SELECT type, name FROM sqlite_temp_master \
                     WHERE type <> 'index' AND name NOT GLOB 'sqlite_*' \
                     AND name NOT GLOB '_quire_*' ORDER BY rootpage > 0, rowid DESC";
        Ok(TempObjects(tx.query(query, params![]).await?.to()?))
    }

    /// Drops the objects that have been created since.
    pub(super) async fn drop_later(&self, tx: &mut dyn Tx) -> Result<(), DatabaseError> {
        for object in TempObjects::list(tx).await?.0 {
            if !self.0.contains(&object) {
                let (kind, name) = object;
                let drop = format!("DROP {kind} IF EXISTS temp.{}", lexer::quoted(&name));
                tx.execute(&drop, params![]).await?;
            }
        }
        Ok(())
    }
}

/// Explains the error of a statement that misses a temporary table of an earlier file. `earlier`
/// has the name and the SQL of each file that has run.
pub(crate) fn explain_missing<'a>(
    error: &Error,
    mut earlier: impl Iterator<Item = (&'a str, &'a str)>,
) -> Option<String> {
    let Error::Statement { cause, .. } = error else { return None };
    let (_, missing) = cause.text.split_once("no such table: ")?;
    let missing = missing.trim_start_matches("temp.");
    let creates = |piece: sql::Piece<'_>| {
        let is_temporary = sql::words(piece.text).take(3).any(|it| is_listed(it, "TEMP TEMPORARY"));
        let is_missing =
            |(how, name): &(Use, &str)| *how == Use::Create && name.eq_ignore_ascii_case(missing);
        is_temporary && statement::tables(piece.text).iter().any(is_missing)
    };
    let (name, _) = earlier.find(|(_, text)| sql::pieces(text).any(creates))?;
    Some(format!(
        "a temporary table ends with its file, but this file shares one with {}: {}",
        name.escape_debug(),
        as_written::advice(name)
    ))
}
