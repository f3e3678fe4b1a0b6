//! Checks a file that saves the rows of a child table, drops the parent, and inserts them again.
//!
//! Such a file may rely on the ON DELETE action that empties the child, so the action fires. But
//! the text does not prove that. The file may be written for foreign keys off, and only add rows.
//!
//! *Invariant*: the check passes only if each row that the child had before the DROP TABLE is back.

use crate::database::Tx;
use crate::error::DatabaseError;
use crate::statement::is_listed;
use quire_client::params;
use quire_client::sql::{self, lexer};

/// A temporary copy of a child table.
pub(super) struct Refill {
    pub(super) child: String,
    /// Number of the statement after which the rows must be back.
    pub(super) due: usize,
    /// The error text if they are not.
    pub(super) cause: String,
    copy: String,
    duplicates_before: i64,
}

impl Refill {
    /// Copies `child` to the table `copy`, before its parent is dropped.
    pub(super) async fn begin(
        tx: &mut dyn Tx,
        child: &str,
        copy: String,
        due: usize,
        cause: String,
    ) -> Result<Refill, DatabaseError> {
        let create = format!(
            "CREATE TEMP TABLE {} AS SELECT * FROM main.{}",
            lexer::quoted(&copy),
            lexer::quoted(child)
        );
        tx.execute(&create, params![]).await?;
        let duplicates_before = count_duplicates(tx, child).await?;
        Ok(Refill { child: child.to_owned(), due, cause, copy, duplicates_before })
    }

    /// Returns true if all rows are back once, in the columns that the child still has.
    pub(super) async fn finish(&self, tx: &mut dyn Tx) -> Result<bool, DatabaseError> {
        let shared = "SELECT name FROM pragma_table_info(?) \
                      WHERE name IN (SELECT name FROM pragma_table_info(?))";
        let columns: Vec<String> =
            tx.query(shared, params![&self.copy, &self.child]).await?.to()?;
        let columns: Vec<String> = columns.iter().map(|name| lexer::quoted(name)).collect();
        let columns = if columns.is_empty() { "*".to_owned() } else { columns.join(", ") };

        // EXCEPT alone would miss one of two equal rows.
        let copy = format!("temp.{}", lexer::quoted(&self.copy));
        let child = format!("main.{}", lexer::quoted(&self.child));
        let query = format!(
            "SELECT (SELECT count(*) FROM {copy}) <= (SELECT count(*) FROM {child}) AND NOT EXISTS \
             (SELECT {columns} FROM {copy} EXCEPT SELECT {columns} FROM {child})"
        );
        let is_back: Vec<i64> = tx.query(&query, params![]).await?.to()?;

        tx.execute(&format!("DROP TABLE {copy}"), params![]).await?;
        // A node of 0.17 may have skipped the ON DELETE action, so also check for duplicates.
        Ok(is_back == [1] && count_duplicates(tx, &self.child).await? <= self.duplicates_before)
    }
}

/// A child table that a rebuild did not empty, and into which the file inserts afterwards. The file
/// may have saved its rows in a way that we do not detect, and would then duplicate them.
pub(super) struct SparedChild {
    pub(super) child: String,
    /// Number of the last statement that inserts into it.
    pub(super) due: usize,
    pub(super) duplicates_before: i64,
}

/// Counts the rows of `table` that equal an earlier one.
pub(super) async fn count_duplicates(tx: &mut dyn Tx, table: &str) -> Result<i64, DatabaseError> {
    let table = lexer::quoted(table);
    let query = format!(
        "SELECT (SELECT count(*) FROM {table}) - count(*) FROM (SELECT DISTINCT * FROM {table})"
    );
    let mut counts: Vec<i64> = tx.query(&query, params![]).await?.to()?;
    Ok(counts.pop().unwrap_or_default())
}

/// Returns the SQL of the triggers that deleting rows of `table` fires.
pub(super) async fn delete_triggers(
    tx: &mut dyn Tx,
    table: &str,
) -> Result<Vec<String>, DatabaseError> {
    let query = "SELECT sql FROM sqlite_master WHERE type = 'trigger' \
                 AND tbl_name = ? COLLATE NOCASE";
    let mut triggers: Vec<String> = tx.query(query, params![table]).await?.to()?;
    triggers.retain(|trigger| {
        let mut head = sql::words(trigger).take_while(|word| !is_listed(word, "ON"));
        head.any(|word| is_listed(word, "DELETE"))
    });
    Ok(triggers)
}

/// Returns the views that name `table`, also through other views.
pub(super) async fn views_of(tx: &mut dyn Tx, table: &str) -> Result<Vec<String>, DatabaseError> {
    let query = "SELECT name, sql FROM sqlite_master WHERE type = 'view' \
                 UNION ALL SELECT name, sql FROM sqlite_temp_master WHERE type = 'view'";
    let mut others: Vec<(String, String)> = tx.query(query, params![]).await?.to()?;
    let mut views = Vec::new();
    let mut unvisited = vec![table.to_owned()];
    while let Some(source) = unvisited.pop() {
        let is_source = |token: &str| lexer::unquote(token).eq_ignore_ascii_case(&source);
        for (name, _) in others.extract_if(.., |(_, text)| lexer::tokens(text).any(is_source)) {
            unvisited.push(name.clone());
            views.push(name);
        }
    }
    Ok(views)
}
