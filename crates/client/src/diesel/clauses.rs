//! The clauses for which Diesel leaves the SQL to each backend.

use std::sync::Arc;

use diesel::insertable::{
    CanInsertInSingleQuery, ColumnInsertValue, DefaultableColumnInsertValue, InsertValues,
};
use diesel::query_builder::returning::ReturningClause;
use diesel::query_builder::{
    All, AstPass, BatchInsert, BoxedCloneLimitOffsetClause, BoxedLimitOffsetClause, Distinct,
    Except, InsertOrIgnore, Intersect, IntoBoxedClause, IntoBoxedCloneClause, LimitOffsetClause,
    ParenthesisWrapper, QueryBuilder as _, QueryFragment, Replace, SupportsCombinationClause,
    Union, ValuesClause,
};
use diesel::{Column, QueryResult, Table};

use super::backend::{Quire, SqliteSyntax};
use super::statements::{CUT, SqlBuilder};

/// Most rows of one INSERT. Times Diesel's 128 columns, it is below SQLite's parameter limit.
const ROWS_MAX: usize = 1000;

type Out<'a, 'b> = AstPass<'a, 'b, Quire>;

impl<Expr: QueryFragment<Quire>> QueryFragment<Quire, SqliteSyntax> for ReturningClause<Expr> {
    fn walk_ast<'b>(&'b self, mut out: Out<'_, 'b>) -> QueryResult<()> {
        out.push_sql(" RETURNING ");
        // In RETURNING, SQLite takes `name`, but not `table.name`.
        out.skip_from(true);
        self.0.walk_ast(out)
    }
}

impl QueryFragment<Quire> for InsertOrIgnore {
    fn walk_ast<'b>(&'b self, mut out: Out<'_, 'b>) -> QueryResult<()> {
        out.push_sql("INSERT OR IGNORE");
        Ok(())
    }
}

impl QueryFragment<Quire> for Replace {
    fn walk_ast<'b>(&'b self, mut out: Out<'_, 'b>) -> QueryResult<()> {
        out.push_sql("INSERT OR REPLACE");
        Ok(())
    }
}

/// SQLite has no word DEFAULT among values. A column gets its default if the INSERT leaves it out.
impl<Col, Expr> InsertValues<Quire, Col::Table>
    for DefaultableColumnInsertValue<ColumnInsertValue<Col, Expr>>
where
    Col: Column,
    Self: QueryFragment<Quire>,
{
    fn column_names(&self, mut out: Out<'_, '_>) -> QueryResult<()> {
        match self {
            Self::Expression(_) => out.push_identifier(Col::NAME),
            Self::Default => Ok(()),
        }
    }
}

impl<Value: QueryFragment<Quire>> QueryFragment<Quire, SqliteSyntax>
    for DefaultableColumnInsertValue<Value>
{
    fn walk_ast<'b>(&'b self, out: Out<'_, 'b>) -> QueryResult<()> {
        match self {
            Self::Expression(value) => value.walk_ast(out),
            Self::Default => Ok(()),
        }
    }
}

impl<Row, Tab, Id, const IS_STATIC: bool> CanInsertInSingleQuery<Quire>
    for BatchInsert<Vec<Row>, Tab, Id, IS_STATIC>
{
    fn rows_to_insert(&self) -> Option<usize> {
        Some(self.values.len())
    }
}

/// Rows that leave out different columns cannot share an INSERT. So each sequence of rows with the
/// same columns stands between two [`CUT`] markers, and becomes a statement of its own.
impl<Row, Tab, Id, const IS_STATIC: bool> QueryFragment<Quire, SqliteSyntax>
    for BatchInsert<Vec<ValuesClause<Row, Tab>>, Tab, Id, IS_STATIC>
where
    Tab: Table,
    Row: InsertValues<Quire, Tab>,
{
    fn walk_ast<'b>(&'b self, mut out: Out<'_, 'b>) -> QueryResult<()> {
        let (mut run_columns, mut run_rows) = (String::new(), 0);
        for row in &self.values {
            let columns = ColumnNames(row).text()?;
            // A row without columns is `DEFAULT VALUES`, which cannot be continued.
            if columns == run_columns && !columns.is_empty() && run_rows < ROWS_MAX {
                out.push_sql(", (");
                row.values.walk_ast(out.reborrow())?;
                out.push_sql(")");
                run_rows += 1;
            } else {
                out.push_sql(CUT);
                row.walk_ast(out.reborrow())?;
                (run_columns, run_rows) = (columns, 1);
            }
        }
        out.push_sql(CUT);
        Ok(())
    }
}

struct ColumnNames<'r, Row, Tab>(&'r ValuesClause<Row, Tab>);

impl<Row: InsertValues<Quire, Tab>, Tab: Table> ColumnNames<'_, Row, Tab> {
    fn text(&self) -> QueryResult<String> {
        let mut builder = SqlBuilder::default();
        self.to_sql(&mut builder, &Quire)?;
        Ok(builder.finish())
    }
}

impl<Row: InsertValues<Quire, Tab>, Tab: Table> QueryFragment<Quire> for ColumnNames<'_, Row, Tab> {
    fn walk_ast<'b>(&'b self, out: Out<'_, 'b>) -> QueryResult<()> {
        self.0.values.column_names(out)
    }
}

/// An absent clause has no SQL, which Diesel calls a no-op.
fn limit_and_offset<'b>(
    limit: Option<&'b (impl QueryFragment<Quire> + ?Sized)>,
    offset: Option<&'b (impl QueryFragment<Quire> + ?Sized)>,
    mut out: Out<'_, 'b>,
) -> QueryResult<()> {
    if limit.is_noop(&Quire)? && !offset.is_noop(&Quire)? {
        // SQLite has no OFFSET without LIMIT.
        out.push_sql(" LIMIT -1");
    }
    if let Some(limit) = limit {
        limit.walk_ast(out.reborrow())?;
    }
    if let Some(offset) = offset {
        offset.walk_ast(out)?;
    }
    Ok(())
}

impl<L: QueryFragment<Quire>, O: QueryFragment<Quire>> QueryFragment<Quire>
    for LimitOffsetClause<L, O>
{
    fn walk_ast<'b>(&'b self, out: Out<'_, 'b>) -> QueryResult<()> {
        limit_and_offset(Some(&self.limit_clause), Some(&self.offset_clause), out)
    }
}

impl QueryFragment<Quire> for BoxedLimitOffsetClause<'_, Quire> {
    fn walk_ast<'b>(&'b self, out: Out<'_, 'b>) -> QueryResult<()> {
        limit_and_offset(self.limit.as_deref(), self.offset.as_deref(), out)
    }
}

impl QueryFragment<Quire> for BoxedCloneLimitOffsetClause<'_, Quire> {
    fn walk_ast<'b>(&'b self, out: Out<'_, 'b>) -> QueryResult<()> {
        limit_and_offset(self.limit.as_deref(), self.offset.as_deref(), out)
    }
}

impl<'a, L, O> IntoBoxedClause<'a, Quire> for LimitOffsetClause<L, O>
where
    L: QueryFragment<Quire> + Send + 'a,
    O: QueryFragment<Quire> + Send + 'a,
{
    type BoxedClause = BoxedLimitOffsetClause<'a, Quire>;

    fn into_boxed(self) -> Self::BoxedClause {
        BoxedLimitOffsetClause {
            limit: Some(Box::new(self.limit_clause)),
            offset: Some(Box::new(self.offset_clause)),
        }
    }
}

impl<'a, L, O> IntoBoxedCloneClause<'a, Quire> for LimitOffsetClause<L, O>
where
    L: QueryFragment<Quire> + Send + Sync + 'a,
    O: QueryFragment<Quire> + Send + Sync + 'a,
{
    type BoxedCloneClause = BoxedCloneLimitOffsetClause<'a, Quire>;

    fn into_boxed_clone(self) -> Self::BoxedCloneClause {
        BoxedCloneLimitOffsetClause {
            limit: Some(Arc::new(self.limit_clause)),
            offset: Some(Arc::new(self.offset_clause)),
        }
    }
}

/// A side of a UNION. SQLite takes parentheses only around a subquery.
impl<Query: QueryFragment<Quire>> QueryFragment<Quire> for ParenthesisWrapper<Query> {
    fn walk_ast<'b>(&'b self, mut out: Out<'_, 'b>) -> QueryResult<()> {
        out.push_sql("SELECT * FROM (");
        self.inner.walk_ast(out.reborrow())?;
        out.push_sql(")");
        Ok(())
    }
}

impl SupportsCombinationClause<Union, Distinct> for Quire {}
impl SupportsCombinationClause<Union, All> for Quire {}
impl SupportsCombinationClause<Intersect, Distinct> for Quire {}
impl SupportsCombinationClause<Except, Distinct> for Quire {}
