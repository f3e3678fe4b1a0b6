//! What an import or an export must know about a table of the cluster.

use quire_base::sql::lexer::{self, is_any, quoted};
use quire_client::{DriverError, Session, params};

use crate::data::files::column::{Column, Kind};

#[derive(Default)]
pub(crate) struct Table {
    pub name: String,
    /// The name in SQL, with its schema if the user has named one.
    pub quoted: String,
    /// The columns that an INSERT can fill. Empty if there is no such table.
    pub columns: Vec<Column>,
    /// True when a constraint or a trigger can take a row away without an error.
    pub may_drop_rows: bool,
    pub replaces_rows: bool,
    /// True when a foreign key may be checked only at the commit.
    pub defers_keys: bool,
    /// True for a table of FTS that keeps its content elsewhere, or nowhere.
    pub is_only_index: bool,
}

impl Table {
    /// Describes a table that does not exist.
    pub(crate) fn missing(name: &str) -> Table {
        let (schema, name) = split_schema(name);
        let schema = schema.map(|schema| format!("{schema}.")).unwrap_or_default();
        Table { name: name.to_owned(), quoted: schema + &quoted(name), ..Table::default() }
    }

    /// `main.t` means `t`, unless a table has that whole name.
    pub(crate) async fn look_up(session: &mut Session, name: &str) -> Result<Table, DriverError> {
        let mut table = Table { name: name.to_owned(), quoted: quoted(name), ..Table::default() };
        for (schema, bare) in [(None, name), split_schema(name)] {
            let sql = "SELECT name, type, dflt_value, [notnull] FROM pragma_table_info";
            let schema = schema.map(|schema| format!(", '{schema}'")).unwrap_or_default();
            let found: Vec<(String, String, Option<String>, bool)> =
                session.query_as(&format!("{sql}(?{schema})"), params![bare]).await?;
            for (name, declared, default, is_not_null) in found {
                table.columns.push(Column {
                    default,
                    is_not_null,
                    ..Column::new(&name, &declared)
                });
            }
            if !table.columns.is_empty() {
                table.read_definition(session).await?;
                break;
            }
            table = Table::missing(name);
        }
        Ok(table)
    }

    /// Finds what `pragma_table_info` does not show.
    async fn read_definition(&mut self, session: &mut Session) -> Result<(), DriverError> {
        const DEFINITIONS: &str = "SELECT type, sql FROM
            (SELECT * FROM sqlite_temp_schema UNION ALL SELECT * FROM sqlite_schema)
            WHERE tbl_name = ? COLLATE NOCASE AND type IN ('table', 'trigger', 'view')";
        let found: Vec<(String, String)> =
            session.query_as(DEFINITIONS, params![&*self.name]).await?;
        self.may_drop_rows = found.iter().any(|(kind, _)| kind == "trigger");
        let is_view = found.iter().any(|(kind, _)| kind == "view");
        self.columns.iter_mut().for_each(|column| column.may_lack_type = is_view);

        let definition = found.iter().find(|(kind, _)| kind == "table");
        let tokens: Vec<&str> = definition.iter().flat_map(|(_, sql)| lexer::tokens(sql)).collect();
        for pair in tokens.windows(2) {
            let is = |first, second| is_any(pair[0], &[first]) && is_any(pair[1], &[second]);
            self.replaces_rows |= is("CONFLICT", "REPLACE");
            self.may_drop_rows |= is("CONFLICT", "REPLACE") || is("CONFLICT", "IGNORE");
            self.defers_keys |= is("INITIALLY", "DEFERRED")
                || is_any(pair[0], &["REFERENCES"])
                    && lexer::unquote(pair[1]).eq_ignore_ascii_case(&self.name);
        }

        let module = tokens.iter().skip_while(|token| !is_any(token, &["USING"])).nth(1);
        let is_searched = module.is_some_and(|it| is_any(it, &["fts3", "fts4", "fts5"]));
        self.columns.iter_mut().for_each(|column| column.is_searched = is_searched);
        self.is_only_index =
            is_searched && tokens.windows(2).any(|it| is_any(it[0], &["content"]) && it[1] == "=");

        // Outside of a STRICT table, ANY is an unknown type: SQLite turns `007` into 7.
        let mut options = tokens.iter().rev().take_while(|token| **token != ")");
        if !options.any(|token| is_any(token, &["STRICT"])) {
            for column in self.columns.iter_mut().filter(|it| is_any(&it.declared, &["ANY"])) {
                column.kind = Kind::Loose;
            }
        }
        Ok(())
    }
}

fn split_schema(name: &str) -> (Option<&str>, &str) {
    let parts = name.split_once('.').filter(|(schema, _)| is_any(schema, &["main", "temp"]));
    parts.map_or((None, name), |(schema, name)| (Some(schema), name))
}
