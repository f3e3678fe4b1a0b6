//! Writes a database as SQL, in the form of sqlite3's `.dump`.
//!
//! Tables and their rows come first, so no trigger fires while the dump is loaded. A virtual table
//! is a row of `sqlite_schema`, and its data is in its shadow tables. The dump always describes a
//! database in UTF-8.
//!
//! *Invariant*: a dump shows one version of the database. Only a complete dump ends with COMMIT.

use std::collections::BTreeSet;
use std::io::Write;

use anyhow::{Context as _, Result, ensure};

use crate::output::literal;
use quire_base::sql::{self, lexer};
use quire_client::{Session, Value};

/// Most columns of a result in SQLite.
const COLUMNS_MAX: usize = 2000;

/// Last line of a failed dump. It is not SQL, so each program that loads the dump fails too.
const FAILED: &str = "ERROR: this dump is incomplete;";

#[derive(Default)]
pub(crate) struct DumpSelection {
    /// Patterns of LIKE, with `\` as the escape. A table brings its indexes and triggers along.
    /// An empty list selects everything.
    pub patterns: Vec<String>,
    /// Writes only the INSERTs for the user's tables.
    pub data_only: bool,
    /// Leaves out `sqlite_sequence` and `sqlite_stat1`.
    pub no_system: bool,
    /// Leaves LF in texts unescaped.
    pub newlines: bool,
    /// Writes each rowid. Otherwise only rowids after a gap are written, and none with `data_only`.
    pub preserve_rowids: bool,
}

/// Row of `sqlite_schema`.
#[derive(serde::Deserialize)]
struct DumpObject {
    id: i64,
    kind: String,
    name: String,
    owner: String,
    sql: String,
}

impl DumpObject {
    fn is_internal(&self) -> bool {
        sql::is_reserved(&self.owner) || self.owner.starts_with("sqlite_")
    }

    fn is_virtual(&self) -> bool {
        sql::words(&self.sql).nth(1).is_some_and(|word| lexer::is_any(word, &["VIRTUAL"]))
    }

    fn has_sequence(&self) -> bool {
        !self.is_virtual() && sql::words(&self.sql).any(|it| lexer::is_any(it, &["AUTOINCREMENT"]))
    }
}

const OBJECTS: &str = "SELECT rowid AS id, type AS kind, name, tbl_name AS owner, sql \
    FROM main.sqlite_schema WHERE sql IS NOT NULL ORDER BY rowid";

/// A shadow table has the name of its virtual table, then `_` and letters.
const MATCHING: &str = r"SELECT rowid FROM main.sqlite_schema
    WHERE name LIKE ?1 ESCAPE '\' OR tbl_name LIKE ?1 ESCAPE '\' OR name IN (
        SELECT name FROM pragma_table_list WHERE schema = 'main' AND type = 'shadow'
        AND rtrim(name, 'abcdefghijklmnopqrstuvwxyz') LIKE (?1 || '\_') ESCAPE '\')";

const COLUMNS: &str = "SELECT name, hidden FROM pragma_table_xinfo(?, 'main')";

/// Returns a row if the table has a rowid that is none of its columns.
const HIDDEN_ROWID: &str = "SELECT 1
    WHERE NOT EXISTS (SELECT 1 FROM pragma_table_info(?1, 'main') WHERE pk) OR EXISTS (
        SELECT 1 FROM pragma_index_list(?1, 'main') i, pragma_index_xinfo(i.name, 'main') c
        WHERE i.origin = 'pk' AND c.cid = -1)";

/// Writes the dump. Reads in the session's transaction if one is open. The caller flushes `out`.
pub(crate) async fn write(
    session: &mut Session,
    selection: &DumpSelection,
    out: &mut dyn Write,
) -> Result<()> {
    let was_open = session.in_transaction();
    let written = DumpWriter { session, selection, out }.database().await;
    if written.is_err() {
        let _ = writeln!(out, "{FAILED}");
    }
    if !was_open && session.in_transaction() && session.execute("ROLLBACK", ()).await.is_err() {
        session.abandon();
    }
    written
}

struct DumpWriter<'a> {
    session: &'a mut Session,
    selection: &'a DumpSelection,
    out: &'a mut dyn Write,
}

impl DumpWriter<'_> {
    async fn database(&mut self) -> Result<()> {
        if !self.session.in_transaction() {
            self.session.execute("BEGIN", ()).await?;
        }
        let all = self.session.query_as(OBJECTS, ()).await;
        let all: Vec<DumpObject> = all.context("cannot read the schema")?;
        let (tables, others): (Vec<_>, Vec<_>) =
            self.select(&all).await?.into_iter().partition(|object| object.kind == "table");
        self.define("PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;")?;
        if self.selection.patterns.is_empty() {
            self.header(tables.is_empty()).await?;
        }
        let has_virtual = tables.iter().any(|table| table.is_virtual());
        if has_virtual {
            self.define("PRAGMA writable_schema=ON;")?;
        }
        for table in &tables {
            self.table(table).await.with_context(|| format!("cannot dump {}", table.name))?;
        }
        for object in others {
            self.define(&literal::statement(&object.sql))?;
        }
        if !self.selection.data_only && !self.selection.no_system {
            let counted: Vec<_> = tables.iter().copied().filter(|it| it.has_sequence()).collect();
            self.system_rows("sqlite_sequence", "name", &counted).await?;
            if all.iter().any(|object| object.name == "sqlite_stat1") {
                // This creates the table of statistics.
                self.define("ANALYZE sqlite_schema;")?;
                self.system_rows("sqlite_stat1", "tbl", &tables).await?;
            }
        }
        if has_virtual {
            self.define("PRAGMA writable_schema=RESET;")?;
        }
        self.define("COMMIT;")
    }

    async fn select<'a>(&mut self, all: &'a [DumpObject]) -> Result<Vec<&'a DumpObject>> {
        let own = all.iter().filter(|object| !object.is_internal());
        let mut selected = BTreeSet::new();
        for pattern in &self.selection.patterns {
            let ids: Vec<i64> = self.session.query_as(MATCHING, [pattern.as_str()]).await?;
            let ids = BTreeSet::from_iter(ids);
            ensure!(own.clone().any(|it| ids.contains(&it.id)), "no table matches {pattern}");
            selected.extend(ids);
        }
        Ok(own.filter(|object| selected.is_empty() || selected.contains(&object.id)).collect())
    }

    /// Writes a statement other than a row's INSERT, unless `data_only` is set.
    fn define(&mut self, sql: &str) -> Result<()> {
        if !self.selection.data_only {
            writeln!(self.out, "{sql}")?;
        }
        Ok(())
    }

    /// Writes the numbers in the file's header. Without a table, these PRAGMAs create the file.
    async fn header(&mut self, is_empty: bool) -> Result<()> {
        for name in ["user_version", "application_id"] {
            let found: Vec<i64> = self.session.query_as(&format!("PRAGMA {name}"), ()).await?;
            if let Some(number) = found.first().filter(|number| **number != 0 || is_empty) {
                self.define(&format!("PRAGMA {name}={number};"))?;
            }
        }
        Ok(())
    }

    async fn table(&mut self, table: &DumpObject) -> Result<()> {
        if table.is_virtual() {
            let [name, sql] =
                [&table.name, &table.sql].map(|it| literal::text(it.as_bytes(), true));
            return self.define(&format!(
                "INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)\
                 VALUES('table',{name},{name},0,{sql});"
            ));
        }
        self.define(&literal::statement(&table.sql))?;
        let name = table.name.as_str();
        let all: Vec<(String, i64)> = self.session.query_as(COLUMNS, [name]).await?;
        let needs_rowid = (self.selection.preserve_rowids || !self.selection.data_only)
            && all.len() < COLUMNS_MAX
            && !self.session.query(HIDDEN_ROWID, [name]).await?.rows.is_empty();
        let is_free = |alias: &&str| !all.iter().any(|(name, _)| name.eq_ignore_ascii_case(alias));
        let rowid = ["rowid", "_rowid_", "oid"].into_iter().find(is_free).filter(|_| needs_rowid);
        // The hidden columns are the generated ones.
        let stored = all.iter().filter(|(_, hidden)| *hidden == 0).map(|it| literal::name(&it.0));
        let columns: Vec<String> = rowid.map(str::to_owned).into_iter().chain(stored).collect();
        self.rows(&literal::name(name), &columns, rowid.is_some()).await
    }

    /// Writes the rows of a table. With `has_rowid`, the first of `columns` is the rowid.
    async fn rows(&mut self, table: &str, columns: &[String], has_rowid: bool) -> Result<()> {
        // `+column` has no declared type, so the protocol converts no BOOLEAN or DATETIME.
        let order = if has_rowid { format!("ORDER BY {}", columns[0]) } else { String::new() };
        let query = format!("SELECT +{} FROM main.{table} NOT INDEXED {order}", columns.join(",+"));
        let with_columns = format!("{table}({})", columns.join(","));
        let mut rows = self.session.query_stream(&query, ()).await?;
        let mut next_rowid = 1;
        while let Some(batch) = rows.next_batch().await? {
            for row in &batch {
                let (mut target, mut values): (&str, &[Value]) = (table, row);
                if has_rowid && let [Value::Integer(rowid), rest @ ..] = values {
                    if *rowid == next_rowid && !self.selection.preserve_rowids {
                        values = rest;
                    } else {
                        target = &with_columns;
                    }
                    next_rowid = rowid.wrapping_add(1);
                }
                let insert = literal::insert(target, values, self.selection.newlines);
                self.out.write_all(insert.as_bytes())?;
            }
        }
        Ok(())
    }

    /// Replaces the rows about `tables` in one of SQLite's tables. Its column `key` has their
    /// names.
    async fn system_rows(&mut self, system: &str, key: &str, tables: &[&DumpObject]) -> Result<()> {
        if tables.is_empty() {
            return Ok(());
        }
        let names: Vec<_> =
            tables.iter().map(|it| literal::text(it.name.as_bytes(), false)).collect();
        let rows = format!("{system} WHERE {key} IN({})", names.join(","));
        self.define(&format!("DELETE FROM {rows};"))?;
        for row in self.session.query(&format!("SELECT * FROM main.{rows}"), ()).await?.rows {
            self.out.write_all(literal::insert(system, &row, false).as_bytes())?;
        }
        Ok(())
    }
}
