//! The dialect of SQL, which is SQLite's.

use diesel::backend::sql_dialect::{self, on_conflict_clause, returning_clause};
use diesel::backend::{Backend, DieselReserveSpecialization, SqlDialect, TrustedBackend};
use diesel::sql_types::{self, HasSqlType, TypeMetadata};

use super::row::QuireValue;
use super::statements::{Binds, SqlBuilder};

/// The backend of a [`QuireConnection`](super::QuireConnection).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Quire;

/// Selects the SQL of `clauses.rs`, where Diesel has none for all backends.
#[derive(Clone, Copy, Debug)]
pub struct SqliteSyntax;

impl Backend for Quire {
    type QueryBuilder = SqlBuilder;
    type RawValue<'a> = QuireValue<'a>;
    type BindCollector<'a> = Binds;
}

/// Each value carries its own type.
impl TypeMetadata for Quire {
    type TypeMetadata = ();
    type MetadataLookup = ();
}

macro_rules! has_sql_types {
    ($($type:ident)*) => {$(
        impl HasSqlType<sql_types::$type> for Quire {
            fn metadata((): &mut ()) {}
        }
    )*};
}

has_sql_types!(Bool SmallInt Integer BigInt Float Double Numeric Text Binary Date Time Timestamp Timestamptz Json);

impl SqlDialect for Quire {
    type ReturningClause = SqliteSyntax;
    type OnConflictClause = SqliteSyntax;
    type InsertWithDefaultKeyword = SqliteSyntax;
    type BatchInsertSupport = SqliteSyntax;
    type BatchUpdateSupport = sql_dialect::batch_update_support::DoesNotSupportBatchUpdate;
    type ConcatClause = sql_dialect::concat_clause::ConcatWithPipesClause;
    type DefaultValueClauseForInsert = sql_dialect::default_value_clause::AnsiDefaultValueClause;
    type EmptyFromClauseSyntax = sql_dialect::from_clause_syntax::AnsiSqlFromClauseSyntax;
    type ExistsSyntax = sql_dialect::exists_syntax::AnsiSqlExistsSyntax;
    type ArrayComparison = sql_dialect::array_comparison::AnsiSqlArrayComparison;
    type SelectStatementSyntax = sql_dialect::select_statement_syntax::AnsiSqlSelectStatement;
    type AliasSyntax = sql_dialect::alias_syntax::AsAliasSyntax;
    type WindowFrameClauseGroupSupport =
        sql_dialect::window_frame_clause_group_support::IsoGroupWindowFrameUnit;
    type WindowFrameExclusionSupport =
        sql_dialect::window_frame_exclusion_support::FrameExclusionSupport;
    type AggregateFunctionExpressions =
        sql_dialect::aggregate_function_expressions::PostgresLikeAggregateFunctionExpressions;
    type BuiltInWindowFunctionRequireOrder =
        sql_dialect::built_in_window_function_require_order::NoOrderRequired;
    type SqlFunctionParameterNotation =
        sql_dialect::sql_function_parameter_notation::PositionalNotationOnly;
}

impl returning_clause::SupportsReturningClause for SqliteSyntax {}
impl on_conflict_clause::SupportsOnConflictClause for SqliteSyntax {}
impl on_conflict_clause::SupportsOnConflictClauseWhere for SqliteSyntax {}
impl on_conflict_clause::PgLikeOnConflictClause for SqliteSyntax {}

impl DieselReserveSpecialization for Quire {}
impl TrustedBackend for Quire {}
