//! Runs Diesel's queries through a [`Session`].

use diesel::associations::{HasTable, Identifiable};
use diesel::connection::{
    CacheSize, Connection, ConnectionSealed, DynInstrumentation, Instrumentation,
    InstrumentationEvent, LoadConnection, SimpleConnection, StrQueryHelper,
    TransactionManager as _,
};
use diesel::dsl::{Find, Update};
use diesel::expression::QueryMetadata;
use diesel::query_builder::{
    AsChangeset, AsQuery, IntoUpdateTarget, Query, QueryFragment, QueryId,
};
use diesel::query_dsl::methods::{ExecuteDsl, FindDsl};
use diesel::query_dsl::{LoadQuery, RunQueryDsl as _, UpdateAndFetchResults};
use diesel::r2d2::R2D2Connection;
use diesel::result::DatabaseErrorKind::SerializationFailure;
use diesel::result::Error;
use diesel::{ConnectionError, ConnectionResult, QueryResult};
use tokio::runtime::Handle;

use super::backend::Quire;
use super::errors::for_diesel;
use super::row::QuireRow;
use super::statements::{BoundSql, statements};
use super::transaction::Transactions;
use crate::wire::code;
use crate::{Database, DriverError, Options, Row, Session, sql};

/// How often a query of several statements is run again after its transaction was lost.
const REPEATS_MAX: u32 = 3;

/// Diesel's connection to a database of a cluster. It follows the leader.
pub struct QuireConnection {
    pub(super) database: Database,
    pub(super) session: Session,
    pub(super) transactions: Transactions,
    pub(super) instrumentation: DynInstrumentation,
    pub(super) runtime: Handle,
}

debug_fields!(QuireConnection { session });

#[derive(Default)]
pub(super) struct QueryOutput {
    rows: Vec<Row>,
    changes: usize,
}

/// Waits for a call, while the client's own thread serves its sockets. tokio's `block_on` would
/// panic in async code, where Diesel's other connections merely block.
pub(super) fn wait<T>(runtime: &Handle, call: impl Future<Output = T>) -> T {
    let _context = runtime.enter();
    futures_executor::block_on(tokio::task::coop::unconstrained(call))
}

impl QuireConnection {
    /// Makes a connection from a handle, and begins with its settings.
    ///
    /// Set [`Options::request_ids`], so that writes are retried when the leader changes.
    ///
    /// # Errors
    ///
    /// The system cannot start a thread.
    pub fn new(mut database: Database) -> ConnectionResult<QuireConnection> {
        // PRAGMAs and `last_insert_rowid()` are per connection, so share no pool.
        database.client = database.client.with_own_pool();
        let runtime = database.client().inner.pool.background().own_runtime();
        let no_thread = || ConnectionError::BadConnection("cannot start a thread".to_owned());
        Ok(QuireConnection {
            runtime: runtime.ok_or_else(no_thread)?,
            session: database.session(),
            transactions: Transactions::default(),
            instrumentation: DynInstrumentation::default_instrumentation(),
            database,
        })
    }

    fn run_query(&mut self, query: &impl QueryFragment<Quire>) -> QueryResult<QueryOutput> {
        let shown = diesel::debug_query::<Quire, _>(query);
        self.instrumentation.on_connection_event(InstrumentationEvent::start_query(&shown));
        let answer = statements(query).and_then(|statements| self.run_together(&statements));
        let finished = InstrumentationEvent::finish_query(&shown, answer.as_ref().err());
        self.instrumentation.on_connection_event(finished);
        answer
    }

    /// Runs the statements of one query. All of them take effect, or none.
    fn run_together(&mut self, statements: &[BoundSql]) -> QueryResult<QueryOutput> {
        if let [statement] = statements {
            match self.run(statement) {
                // Outside of a transaction, the server stores the returned rows with the request
                // id, and they may be too large for that. The write has then changed nothing.
                Err(DriverError::Sqlite { code: code::TOOBIG, .. })
                    if !self.session.in_transaction() && !sql::is_read_only(&statement.sql) => {}
                answer => return answer.map_err(for_diesel),
            }
        }

        // A caller without a transaction sees one statement, and expects a retry after a failover.
        let is_alone = self.transactions.depth().is_none() && !self.session.in_transaction();
        let mut repeats = if is_alone { REPEATS_MAX } else { 0 };
        loop {
            match self.run_in_transaction(statements) {
                Err(Error::DatabaseError(SerializationFailure, _)) if repeats > 0 => repeats -= 1,
                answer => return answer,
            }
        }
    }

    fn run_in_transaction(&mut self, statements: &[BoundSql]) -> QueryResult<QueryOutput> {
        self.transaction(|connection| {
            let mut all = QueryOutput::default();
            for statement in statements {
                let answer = connection.run(statement).map_err(for_diesel)?;
                all.rows.extend(answer.rows);
                all.changes += answer.changes;
            }
            Ok(all)
        })
    }

    pub(super) fn run(&mut self, statement: &BoundSql) -> Result<QueryOutput, DriverError> {
        self.transactions.check_alive()?;
        let answer = wait(&self.runtime, send(&mut self.session, statement));
        answer.map_err(|error| self.check_transaction_after(error))
    }
}

async fn send(session: &mut Session, statement: &BoundSql) -> Result<QueryOutput, DriverError> {
    let BoundSql { sql, values } = statement;
    let values = values.as_slice();

    // A handle gives a write its request id, and repeats a PRAGMA on the next leader.
    let is_pragma = sql::Verb::of(sql) == sql::Verb::Pragma;
    let needs_session = sql::control(sql).is_some() || sql::leaves_state(sql) && !is_pragma;
    let handle = session.unpinned().filter(|_| !needs_session);

    // The server takes a statement that may have rows only as a query.
    if sql::may_yield_rows(sql) {
        let rows = match handle {
            Some(database) => database.query(sql, values).await?.rows,
            None => session.query(sql, values).await?.rows,
        };
        let changes = if is_pragma || sql::is_read_only(sql) { 0 } else { rows.len() };
        return Ok(QueryOutput { rows, changes });
    }
    let result = match handle {
        Some(database) => database.execute(sql, values).await?,
        None => session.execute(sql, values).await?,
    };
    let changes = usize::try_from(result.rows_affected).unwrap_or(usize::MAX);
    Ok(QueryOutput { rows: Vec::new(), changes })
}

impl SimpleConnection for QuireConnection {
    fn batch_execute(&mut self, text: &str) -> QueryResult<()> {
        let shown = StrQueryHelper::new(text);
        self.instrumentation.on_connection_event(InstrumentationEvent::start_query(&shown));
        let mut statements = sql::pieces(text).map(|piece| BoundSql::plain(piece.text));
        let done = statements.try_for_each(|statement| self.run(&statement).map(drop));
        let done = done.map_err(for_diesel);
        let finished = InstrumentationEvent::finish_query(&shown, done.as_ref().err());
        self.instrumentation.on_connection_event(finished);
        done
    }
}

impl ConnectionSealed for QuireConnection {}

impl Connection for QuireConnection {
    type Backend = Quire;
    type TransactionManager = Transactions;

    /// Finds the leader and opens the database, so that a wrong token fails here.
    fn establish(url: &str) -> ConnectionResult<QuireConnection> {
        let options = Options { request_ids: true, ..Options::default() };
        let database = Database::connect_with(url, options);
        let database =
            database.map_err(|error| ConnectionError::InvalidConnectionUrl(error.to_string()))?;
        let mut connection = QuireConnection::new(database)?;
        let opened = connection.run(&BoundSql::plain("SELECT 1"));
        opened.map_err(|error| ConnectionError::BadConnection(error.to_string()))?;
        Ok(connection)
    }

    fn execute_returning_count<T>(&mut self, query: &T) -> QueryResult<usize>
    where
        T: QueryFragment<Quire> + QueryId,
    {
        Ok(self.run_query(query)?.changes)
    }

    fn transaction_state(&mut self) -> &mut Transactions {
        &mut self.transactions
    }

    fn instrumentation(&mut self) -> &mut dyn Instrumentation {
        &mut *self.instrumentation
    }

    fn set_instrumentation(&mut self, instrumentation: impl Instrumentation) {
        self.instrumentation = instrumentation.into();
    }

    /// The node keeps the prepared statements, so there is no cache to size.
    fn set_prepared_statement_cache_size(&mut self, _: CacheSize) {}
}

impl LoadConnection for QuireConnection {
    type Cursor<'conn, 'query> = std::vec::IntoIter<QueryResult<QuireRow>>;
    type Row<'conn, 'query> = QuireRow;

    fn load<'conn, 'query, T>(&'conn mut self, query: T) -> QueryResult<Self::Cursor<'conn, 'query>>
    where
        T: Query + QueryFragment<Quire> + QueryId + 'query,
        Quire: QueryMetadata<T::SqlType>,
    {
        let rows = self.run_query(&query)?.rows.into_iter().map(|row| Ok(QuireRow(row)));
        Ok(rows.collect::<Vec<_>>().into_iter())
    }
}

/// Implements `save_changes`. As on SQLite, it returns the row as the triggers have left it.
impl<'b, Changes, Output> UpdateAndFetchResults<Changes, Output> for QuireConnection
where
    Changes: Copy + Identifiable + IntoUpdateTarget,
    Changes: AsChangeset<Target = <Changes as HasTable>::Table>,
    Changes::Table: FindDsl<Changes::Id>,
    Update<Changes, Changes>: AsQuery + ExecuteDsl<QuireConnection>,
    Find<Changes::Table, Changes::Id>: LoadQuery<'b, QuireConnection, Output>,
{
    fn update_and_fetch(&mut self, changes: Changes) -> QueryResult<Output> {
        diesel::update(changes).set(changes).execute(self)?;
        Changes::table().find(changes.id()).get_result(self)
    }
}

impl R2D2Connection for QuireConnection {
    /// Sends nothing, because each statement finds the leader by itself. Only a temporary table
    /// ties the connection to one socket.
    fn ping(&mut self) -> QueryResult<()> {
        match self.session.unpinned() {
            Some(_) => Ok(()),
            None => self.batch_execute("SELECT 1"),
        }
    }

    fn is_broken(&mut self) -> bool {
        let is_begun_by_hand = self.session.in_transaction() && self.transactions.depth().is_none();
        is_begun_by_hand || Transactions::is_broken_transaction_manager(self)
    }
}
