//! Turns one of Diesel's queries into SQL and values.

use diesel::QueryResult;
use diesel::query_builder::{BindCollector, QueryBuilder, QueryFragment};
use diesel::result::Error;
use diesel::serialize::{IsNull, Output, ToSql};
use diesel::sql_types::HasSqlType;

use super::backend::Quire;
use crate::Value;

/// Separates an INSERT's groups of rows, and surrounds them. No SQL has this character.
pub(super) const CUT: &str = "\0";

pub(super) struct BoundSql {
    pub(super) sql: String,
    pub(super) values: Vec<Value>,
}

/// Returns one statement, or one for each group of an INSERT's rows with the same columns.
pub(super) fn statements(query: &impl QueryFragment<Quire>) -> QueryResult<Vec<BoundSql>> {
    let (mut builder, mut binds) = (SqlBuilder::default(), Binds::default());
    query.to_sql(&mut builder, &Quire)?;
    query.collect_binds(&mut binds, &mut (), &Quire)?;
    let (sql, values) = (builder.sql, binds.0);

    let (Some(first), Some(last)) = (builder.cuts.first(), builder.cuts.last()) else {
        return Ok(vec![BoundSql { sql, values }]);
    };
    let of_run = |ends: &[CutOffset]| {
        let (start, end) = (ends[0], ends[1]);
        BoundSql {
            sql: [&sql[..first.sql], &sql[start.sql..end.sql], &sql[last.sql..]].concat(),
            values: [
                &values[..first.binds],
                &values[start.binds..end.binds],
                &values[last.binds..],
            ]
            .concat(),
        }
    };
    Ok(builder.cuts.windows(2).map(of_run).collect())
}

#[derive(Clone, Copy, Debug)]
struct CutOffset {
    sql: usize,
    binds: usize,
}

/// Collects the SQL of a query.
#[derive(Debug, Default)]
pub struct SqlBuilder {
    sql: String,
    binds: usize,
    cuts: Vec<CutOffset>,
}

impl QueryBuilder<Quire> for SqlBuilder {
    fn push_sql(&mut self, sql: &str) {
        match sql {
            CUT => self.cuts.push(CutOffset { sql: self.sql.len(), binds: self.binds }),
            _ => self.sql.push_str(sql),
        }
    }

    fn push_identifier(&mut self, identifier: &str) -> QueryResult<()> {
        // In double quotes, SQLite would take the name of a missing column for a text.
        self.sql.push_str(&format!("`{}`", identifier.replace('`', "``")));
        Ok(())
    }

    fn push_bind_param(&mut self) {
        self.sql.push('?');
        self.binds += 1;
    }

    fn push_bind_param_value_only(&mut self) {
        self.binds += 1;
    }

    fn finish(self) -> String {
        self.sql
    }
}

/// Collects the values of a query.
#[derive(Debug, Default)]
pub struct Binds(Vec<Value>);

impl<'a> BindCollector<'a, Quire> for Binds {
    type Buffer = Value;

    fn push_bound_value<T, U>(&mut self, bind: &'a U, lookup: &mut ()) -> QueryResult<()>
    where
        Quire: HasSqlType<T>,
        U: ToSql<T, Quire> + ?Sized + 'a,
    {
        let mut output = Output::<Quire>::new(Value::Null, lookup);
        self.0.push(match bind.to_sql(&mut output).map_err(Error::SerializationError)? {
            IsNull::Yes => Value::Null,
            IsNull::No => output.into_inner(),
        });
        Ok(())
    }

    fn push_null_value(&mut self, (): ()) -> QueryResult<()> {
        self.0.push(Value::Null);
        Ok(())
    }
}

impl BoundSql {
    pub(super) fn plain(sql: &str) -> BoundSql {
        BoundSql { sql: sql.to_owned(), values: Vec::new() }
    }
}
