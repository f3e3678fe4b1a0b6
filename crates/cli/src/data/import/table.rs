//! What an import or an export must know about a table of the cluster.

use quire_base::sql::lexer::{self, is_any, quoted};
use quire_client::{DriverError, Session, Value, params};

use super::definition;
use crate::data::files::column::{Column, ColumnKind, FirstValue};
use crate::data::files::values::dates;

/// Most rows in which the first value of a column is looked for.
const SAMPLE_ROWS: usize = 10_000;

#[derive(Default)]
pub(crate) struct ClusterTable {
    pub name: String,
    /// The name in SQL, with its schema if the user has named one.
    pub quoted: String,
    /// The columns that an INSERT can fill. Empty if there is no such table.
    pub columns: Vec<Column>,
    /// The CREATE TABLE, unless it is a view, a virtual table or a temporary one.
    pub create: Option<String>,
    /// True when a constraint or a trigger can drop a row without an error.
    pub may_drop_rows: bool,
    pub replaces_rows: bool,
    /// True when a foreign key may be checked only at the commit.
    pub defers_keys: bool,
    /// True for a contentless or external-content FTS table.
    pub stores_only_index: bool,
}

impl ClusterTable {
    /// Describes a table that does not exist.
    pub(crate) fn missing(name: &str) -> ClusterTable {
        let (schema, name) = split_schema(name);
        let schema = schema.map(|schema| format!("{schema}.")).unwrap_or_default();
        ClusterTable {
            name: name.to_owned(),
            quoted: schema + &quoted(name),
            ..ClusterTable::default()
        }
    }

    /// `main.t` means `t`, unless a table has that whole name.
    pub(crate) async fn look_up(
        session: &mut Session,
        name: &str,
    ) -> Result<ClusterTable, DriverError> {
        let mut table =
            ClusterTable { name: name.to_owned(), quoted: quoted(name), ..ClusterTable::default() };
        for (schema, bare) in [(None, name), split_schema(name)] {
            let sql = "SELECT name, type, dflt_value, [notnull], pk > 0 FROM pragma_table_info";
            let schema = schema.map(|schema| format!(", '{schema}'")).unwrap_or_default();
            let found: Vec<(String, String, Option<String>, bool, bool)> =
                session.query_as(&format!("{sql}(?{schema})"), params![bare]).await?;
            for (name, declared, default, is_not_null, is_key) in found {
                let column = Column::new(&name, &declared);
                // NULL in an INTEGER PRIMARY KEY would become a new rowid.
                let is_not_null = is_not_null || is_key && column.is_integer;
                table.columns.push(Column {
                    default,
                    is_not_null,
                    is_retypable: !is_key,
                    ..column
                });
            }
            if !table.columns.is_empty() {
                table.read_definition(session).await?;
                break;
            }
            table = ClusterTable::missing(name);
        }
        Ok(table)
    }

    /// Finds what `pragma_table_info` does not show.
    async fn read_definition(&mut self, session: &mut Session) -> Result<(), DriverError> {
        const DEFINITIONS: &str = "SELECT type, sql, is_main FROM
            (SELECT *, 0 AS is_main FROM sqlite_temp_schema UNION ALL SELECT *, 1 FROM sqlite_schema)
            WHERE tbl_name = ? COLLATE NOCASE AND type IN ('table', 'trigger', 'view')";
        let found: Vec<(String, String, bool)> =
            session.query_as(DEFINITIONS, params![&*self.name]).await?;
        self.may_drop_rows = found.iter().any(|(kind, ..)| kind == "trigger");
        let is_view = found.iter().any(|(kind, ..)| kind == "view");
        self.columns.iter_mut().for_each(|column| column.may_lack_type = is_view);

        let definition = found.iter().find(|(kind, ..)| kind == "table");
        let tokens: Vec<&str> =
            definition.iter().flat_map(|(_, sql, _)| lexer::tokens(sql)).collect();
        for pair in tokens.windows(2) {
            let is = |first, second| is_any(pair[0], &[first]) && is_any(pair[1], &[second]);
            self.replaces_rows |= is("CONFLICT", "REPLACE");
            self.may_drop_rows |= is("CONFLICT", "REPLACE") || is("CONFLICT", "IGNORE");
            self.defers_keys |= is("INITIALLY", "DEFERRED")
                || is_any(pair[0], &["REFERENCES"])
                    && lexer::unquote(pair[1]).eq_ignore_ascii_case(&self.name);
        }

        let module = tokens.iter().skip_while(|token| !is_any(token, &["USING"])).nth(1);
        let is_fts = module.is_some_and(|it| is_any(it, &["fts3", "fts4", "fts5"]));
        self.columns.iter_mut().for_each(|column| column.is_fts = is_fts);
        self.stores_only_index =
            is_fts && tokens.windows(2).any(|it| is_any(it[0], &["content"]) && it[1] == "=");

        let is_virtual = tokens.get(1).is_some_and(|word| is_any(word, &["VIRTUAL"]));
        let ordinary = definition.filter(|(.., is_main)| *is_main && !is_virtual);
        self.create = ordinary.map(|(_, sql, _)| sql.clone());
        match &self.create {
            Some(create) => definition::read(create, &mut self.columns),
            None => self.columns.iter_mut().for_each(|column| column.is_retypable = false),
        }

        // Outside of a STRICT table, ANY is an unknown type: SQLite turns `007` into 7.
        let mut options = tokens.iter().rev().take_while(|token| **token != ")");
        if !options.any(|token| is_any(token, &["STRICT"])) {
            for column in self.columns.iter_mut().filter(|it| is_any(&it.declared, &["ANY"])) {
                column.kind = ColumnKind::OtherNumeric;
            }
        }
        Ok(())
    }

    /// Samples the first stored value of each column whose parsing depends on its content.
    pub(super) async fn read_samples(&mut self, session: &mut Session) -> Result<(), DriverError> {
        let needs_sample = |column: &&mut Column| {
            !column.is_type_pending
                && (column.is_boolean
                    || !matches!(column.kind, ColumnKind::Number | ColumnKind::Blob))
        };
        let open: Vec<&mut Column> = self.columns.iter_mut().filter(needs_sample).collect();
        if open.is_empty() || self.create.is_none() {
            return Ok(());
        }

        let first = |column: &&mut Column| {
            format!(
                "(SELECT iif(typeof(v) = 'text', substr(v, 1, 64), 0) FROM \
                 (SELECT {} AS v FROM {} LIMIT {SAMPLE_ROWS}) WHERE +v != '' LIMIT 1)",
                quoted(&column.name),
                self.quoted
            )
        };
        let query = format!("SELECT {}", open.iter().map(first).collect::<Vec<_>>().join(","));
        let found = session.query(&query, params![]).await?.rows;
        for (column, value) in open.into_iter().zip(found.iter().flatten()) {
            column.sample = match value {
                Value::Null => FirstValue::Missing,
                Value::Text(text) if text.as_str().is_some_and(dates::is_sqlite_date) => {
                    FirstValue::Date
                }
                Value::Text(_) => FirstValue::Text,
                _ => FirstValue::Number,
            };
        }
        Ok(())
    }
}

fn split_schema(name: &str) -> (Option<&str>, &str) {
    let parts = name.split_once('.').filter(|(schema, _)| is_any(schema, &["main", "temp"]));
    parts.map_or((None, name), |(schema, name)| (Some(schema), name))
}
