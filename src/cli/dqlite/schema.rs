//! Finds the indexes and functions in a schema that depend on SQLite's version or build.
//!
//! The value of an expression can differ between versions: Quire's SQLite writes a REAL as a text
//! with up to 17 digits, and older ones with 15. An index that stores such values then differs from
//! its table, and a DELETE fails as if the file were damaged.
//!
//! *Invariant*: these functions open only the conversion's own copies of the databases.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context as _, Result};
use rusqlite::Connection;

use crate::sqlite::{functions, install_allocator};
use quire_base::sql::lexer::{is_any, quoted, tokens, unquote};

/// Finds the indexes with an expression, a WHERE, or a generated column that is not stored.
const COMPUTED_INDEXES: &str = "\
    SELECT list.name FROM sqlite_schema AS tables, pragma_index_list(tables.name) AS list
    WHERE tables.type = 'table' AND tables.rootpage > 0 AND (list.partial OR EXISTS (
        SELECT 1 FROM pragma_index_xinfo(list.name) AS part
        WHERE part.cid = -2
           OR part.cid IN (SELECT cid FROM pragma_table_xinfo(tables.name) WHERE hidden = 2)))
    ORDER BY 1";

/// Quire's own functions that the SQLite of a distribution has too.
const MATHEMATICS: &str = "acos acosh asin asinh atan atan2 atanh ceil ceiling cos cosh degrees \
    exp floor ln log log10 log2 mod pi pow power radians sin sinh sqrt tan tanh trunc";

pub(super) struct SchemaInspector(Connection);

impl SchemaInspector {
    pub(super) fn open(path: &Path) -> Result<SchemaInspector> {
        // An import starts a node afterwards, which warns if SQLite was used without its allocator.
        install_allocator();
        let connection = Connection::open(path)?;
        functions::register(&connection)?;
        connection.execute_batch("PRAGMA synchronous = OFF")?;
        Ok(SchemaInspector(connection))
    }

    pub(super) fn computed_indexes(&self) -> Result<Vec<String>> {
        self.texts(COMPUTED_INDEXES)
    }

    pub(super) fn rebuild(&self, index: &str) -> Result<()> {
        Ok(self.0.execute_batch(&reindex(index))?)
    }

    /// Returns the functions in the schema that only Quire has.
    pub(super) fn functions_of_quire(&self) -> Result<BTreeSet<String>> {
        let list = "SELECT DISTINCT name FROM pragma_function_list";
        let of_sqlite = SchemaInspector(Connection::open_in_memory()?).texts(list)?;
        let mut own = self.texts(list)?;
        own.retain(|name| {
            !of_sqlite.contains(name) && !MATHEMATICS.split(' ').any(|it| it == name)
        });

        let mut used = BTreeSet::new();
        for definition in self.texts("SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL")? {
            let words: Vec<&str> = tokens(&definition).collect();
            // REGEXP is an operator that calls the function of its name.
            let calls = words.windows(2).filter(|it| it[1] == "(" || is_any(it[0], &["REGEXP"]));
            let called = calls.map(|call| unquote(call[0]).to_ascii_lowercase());
            used.extend(called.filter(|name| own.contains(name)));
        }
        Ok(used)
    }

    /// Writes a copy with another page size. Unlike a plain VACUUM, this keeps all rowids.
    pub(super) fn copy_to(&self, path: &Path, page_size: usize) -> Result<()> {
        let path = path.to_str().context("the path of --to is not UTF-8: choose another")?;
        self.0.execute_batch(&format!("PRAGMA page_size = {page_size}"))?;
        self.0.execute("VACUUM INTO ?", [path])?;
        Ok(())
    }

    fn texts(&self, sql: &str) -> Result<Vec<String>> {
        let mut statement = self.0.prepare(sql)?;
        let rows = statement.query_map([], |row| row.get(0))?;
        Ok(rows.collect::<Result<_, _>>()?)
    }
}

/// With `main.`, SQLite cannot take the name for that of a collation.
pub(super) fn reindex(index: &str) -> String {
    format!("REINDEX main.{};", quoted(index))
}
