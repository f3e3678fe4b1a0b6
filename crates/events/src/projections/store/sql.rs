//! The event store on a database. A stream is a log, and an append has the form of `log`'s.
//!
//! *Invariant*: a loaded stream holds two pages in memory, and no connection between two pages.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use async_trait::async_trait;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use uuid::Uuid;

use super::strategy::{PersistenceStrategy, SharedTable};
use super::traits::{EventStore, EventStream, ReadOnlyEventStore, check_append, check_stream_name};
use crate::db::{Access, Batch, Database, DbError, Dialect, Row, Statement, Tx};
use crate::feed::SqlFeed;
use crate::limits::PAGE_BYTES_MAX;
use crate::log::{LogTable, Pages, Source, Window};
use crate::payload::Registry;
use crate::projections::error::Error;
use crate::projections::message::{AGGREGATE_ID, AGGREGATE_TYPE, Message};
use crate::projections::metadata::{Matcher, Operator};
use crate::schema;

/// A store in a database that has the crate's schema. Cheap to clone.
#[derive(Clone)]
pub struct SqlEventStore {
    pub(in crate::projections) db: Arc<dyn Database>,
    pub(in crate::projections) registry: Arc<Registry>,
    strategy: Arc<dyn PersistenceStrategy>,
    streams: Arc<Mutex<BTreeMap<String, LogTable>>>,
}

/// Number and type of a stored message, and the message or the reason why it cannot be decoded.
type StoredMessage = (u64, String, Result<Message, Error>);

impl SqlEventStore {
    /// Makes a store that keeps its streams in the shared table, without views.
    pub fn new(db: Arc<dyn Database>, registry: Registry) -> SqlEventStore {
        SqlEventStore::with_strategy(db, registry, SharedTable::default())
    }

    /// Makes a store with another strategy. A stream in its own table and one in the shared table
    /// are two streams, even with the same name.
    pub fn with_strategy(
        db: Arc<dyn Database>,
        registry: Registry,
        strategy: impl PersistenceStrategy,
    ) -> SqlEventStore {
        let (registry, strategy) = (Arc::new(registry), Arc::new(strategy));
        SqlEventStore { db, registry, strategy, streams: Arc::default() }
    }

    /// Returns the number of a stream's last message, or 0.
    pub async fn last_number(&self, stream: &str) -> Result<u64, Error> {
        let head = |log: LogTable| async move {
            Ok(log.head_from_row(self.db.read_one(log.select_head()).await?)?)
        };
        self.with_stream(stream, head).await
    }

    /// Returns a stream as a feed, for readers of any store.
    pub async fn feed(&self, stream: &str) -> Result<SqlFeed, Error> {
        Ok(SqlFeed::of(self.db.clone(), self.find(stream).await?))
    }

    /// Like [`SqlEventStore::feed`], but does not look the stream up.
    pub(in crate::projections) fn feed_unchecked(&self, stream: &str) -> Result<SqlFeed, Error> {
        let log = LogTable::new(self.db.dialect(), self.kind(), 0, stream);
        Ok(SqlFeed::of(self.db.clone(), self.in_its_table(log)?))
    }

    /// Loads the matching messages with these numbers. A decoding error does not end the stream.
    pub(in crate::projections) async fn load_each(
        &self,
        name: &str,
        numbers: RangeInclusive<u64>,
        count: usize,
        matcher: &Matcher,
    ) -> Result<BoxStream<'static, Result<StoredMessage, Error>>, Error> {
        matcher.check()?;
        let last = self.last_number(name).await?.min(*numbers.end());
        let (store, stream, matcher) = (self.clone(), self.stream(name).await?, matcher.clone());
        let select = move |window: &Window| store.select(&stream, &matcher, window);
        let window = Window::new(*numbers.start()..=last, false);
        let pages = Pages::new(self.db.clone(), window, count, select);
        let next = |(store, mut pages): (SqlEventStore, Pages)| async move {
            let Some(row) = pages.next().await? else { return Ok(None) };
            Ok(Some((store.decode(row)?, (store, pages))))
        };
        Ok(stream::try_unfold((self.clone(), pages), next).boxed())
    }

    /// Loads like [`ReadOnlyEventStore::load`], but within a transaction, and into memory.
    pub async fn load_with(
        &self,
        tx: &mut Tx,
        stream: &str,
        from: u64,
        count: usize,
        matcher: &Matcher,
    ) -> Result<Vec<(Message, u64)>, Error> {
        matcher.check()?;
        let (stream, mut window) =
            (self.stream(stream).await?, Window::new(from..=u64::MAX, false));
        let mut messages = Vec::new();
        while messages.len() < count && !window.is_empty() {
            window.limit(count - messages.len());
            let rows = tx.read(self.select(&stream, matcher, &window)).await?;
            window.advance(&rows)?;
            for row in rows {
                let (no, _, message) = self.decode(row)?;
                messages.push((message?, no));
            }
        }
        Ok(messages)
    }

    /// Returns the kind of the store's logs in `ev_log`.
    fn kind(&self) -> &'static str {
        if self.strategy.has_own_table() { "stream table" } else { "stream" }
    }

    fn in_its_table(&self, log: LogTable) -> Result<LogTable, Error> {
        if !self.strategy.has_own_table() {
            return Ok(log);
        }
        let table = self.strategy.generate_table_name(&log.name)?;
        Ok(log.in_table(table))
    }

    /// Looks a stream up, and remembers it.
    async fn find(&self, name: &str) -> Result<LogTable, Error> {
        check_stream_name(name)?;
        self.streams.lock().remove(name);
        schema::check(&*self.db).await?;
        let log = LogTable::find(&*self.db, self.kind(), name).await?;
        let log = self.in_its_table(log.ok_or_else(|| Error::UnknownStream(name.to_owned()))?)?;
        self.streams.lock().insert(name.to_owned(), log.clone());
        Ok(log)
    }

    async fn stream(&self, name: &str) -> Result<LogTable, Error> {
        let known = self.streams.lock().get(name).cloned();
        if let Some(log) = known { Ok(log) } else { self.find(name).await }
    }

    /// Calls `work` with a stream. Looks it up again if a restore has removed it, or changed its
    /// id.
    pub(super) async fn with_stream<T, F: Future<Output = Result<T, Error>>>(
        &self,
        name: &str,
        work: impl Fn(LogTable) -> F,
    ) -> Result<T, Error> {
        match work(self.stream(name).await?).await {
            Err(Error::UnknownStream(_)) => {}
            result => return result,
        }
        work(self.find(name).await?).await
    }

    async fn append(
        &self,
        log: LogTable,
        messages: &[Message],
        is_next: bool,
    ) -> Result<(), Error> {
        if messages.is_empty() {
            return Ok(());
        }
        let (batch, owners) = self.plan(&log, messages, is_next)?;
        let Err(error) = self.db.write_new(batch).await else { return Ok(()) };
        Err(self.explain(&log, messages, &owners, error).await)
    }

    fn select(&self, stream: &LogTable, matcher: &Matcher, window: &Window) -> Statement {
        let (dialect, table) = (self.db.dialect(), &stream.events);
        let mut query = Statement::new("").bind(stream.id());
        let mut terms = self.strategy.prepare_search(dialect, matcher, &mut query);
        terms.push(window.sql(&mut query));
        let names = |key| {
            let mut all = matcher.constraints().iter();
            all.any(|it| it.field == key && it.operator == Operator::Equals && it.value.is_string())
        };
        let hint = match names(AGGREGATE_TYPE) && names(AGGREGATE_ID) {
            true => stream.index_hint("source"),
            false => String::new(),
        };
        let (columns, terms) = (self.strategy.event_column_names().join(", "), terms.join(" AND "));
        query.sql =
            format!("SELECT seq, type, {columns} FROM {table}{hint} WHERE log_id = ?1 AND {terms}")
                .into();
        Statement { bytes_max: PAGE_BYTES_MAX, ..query }
    }

    fn decode(&self, mut row: Row) -> Result<StoredMessage, Error> {
        let (no, kind) = (row.take(0)?, row.take(1)?);
        row.0.drain(..2);
        Ok((no, kind, self.strategy.create_message(&self.registry, row)))
    }

    /// Returns the batch of an append. For each statement, also returns the index of its message.
    pub(super) fn plan(
        &self,
        stream: &LogTable,
        messages: &[Message],
        is_next: bool,
    ) -> Result<(Batch, Vec<Option<usize>>), Error> {
        check_append(messages)?;
        let (log, table, count) = (stream, &stream.events, messages.len() as u64);
        let columns = self.strategy.insert_column_names();
        let values: String = (0..columns.len()).map(|at| format!(", ?{}", at + 3)).collect();
        let sql = format!(
            "INSERT INTO {table}(log_id, seq, tags, {}) \
             VALUES(?1, (SELECT head FROM ev_log WHERE id = ?1) - ?2, '[]'{values})",
            columns.join(", ")
        );
        let (mut statements, mut owners) = (vec![log.raise_head(count)], vec![None]);
        for ((index, message), later) in messages.iter().enumerate().zip((0..count).rev()) {
            statements.extend(message.check()?.map(|it| {
                let (kind, id) = (it.aggregate_type.to_owned(), it.id().to_owned());
                log.check_version(&Source { kind, id, version: Some(it.version) }, is_next)
            }));
            let mut insert = Statement::new(sql.clone()).bind(log.id()).bind(later);
            insert.params.extend(self.strategy.prepare_data(&self.registry, message)?);
            statements.push(insert);
            owners.resize(statements.len(), Some(index));
        }
        Ok((Batch { statements, topics: vec![log.topic()] }, owners))
    }

    /// Names the reason why the batch of an append has failed. `owners` is from its plan.
    pub(super) async fn explain(
        &self,
        stream: &LogTable,
        messages: &[Message],
        owners: &[Option<usize>],
        error: DbError,
    ) -> Error {
        let message = match error.statement().and_then(|index| owners.get(index)) {
            Some(Some(index)) => &messages[*index],
            Some(None) => return Error::UnknownStream(stream.name.clone()),
            None => return error.into(),
        };
        match (error, message.check()) {
            (DbError::Duplicate { .. }, _) => Error::DuplicateMessage(message.uuid),
            // The version may be taken by this very message, in an append with an unknown outcome.
            (DbError::Unmet { .. }, Ok(Some(changed))) => {
                match self.has(stream, message.uuid).await {
                    Ok(true) => Error::DuplicateMessage(message.uuid),
                    Ok(false) => changed.conflict(),
                    Err(error) => error.into(),
                }
            }
            (error, _) => error.into(),
        }
    }

    async fn has(&self, stream: &LogTable, id: Uuid) -> Result<bool, DbError> {
        let sql = format!("SELECT 1 FROM {} WHERE log_id = ?1 AND event_id = ?2", stream.events);
        let query = Statement::new(sql).bind(stream.id()).bind(id.to_string());
        Ok(self.db.read_one(query).await?.is_some())
    }

    /// Removes what MariaDB has committed of a stream that could not be created.
    async fn undo_create(&self, id: i64, table: Option<&str>) -> Result<(), DbError> {
        let mut tx = self.db.begin(Access::Write).await?;
        let delete = Statement::new("DELETE FROM ev_log WHERE id = ?1 AND head = 0");
        tx.run(delete.bind(id).expect(1)).await?;
        if let Some(table) = table.filter(|_| self.strategy.has_own_table()) {
            tx.run(Statement::new(format!("DROP TABLE IF EXISTS {table}"))).await?;
        }
        tx.commit(Vec::new()).await
    }

    /// Returns the name of a new stream's table or view, if the strategy creates one.
    async fn free_table_name(&self, stream: &str) -> Result<Option<String>, Error> {
        let is_needed = !self.strategy.create_schema(self.db.dialect(), "events", 0).is_empty();
        if !is_needed {
            let none = Error::Invalid("create table queries are not provided".to_owned());
            return if self.strategy.has_own_table() { Err(none) } else { Ok(None) };
        }
        let table = self.strategy.generate_table_name(stream)?;
        if table.is_empty() {
            return Err(Error::Invalid("table name could not be empty".to_owned()));
        }
        let exists = schema::has_table(&*self.db, &table).await?;
        if exists { Err(Error::TableExists(table)) } else { Ok(Some(table)) }
    }
}

#[async_trait]
impl ReadOnlyEventStore for SqlEventStore {
    async fn has_stream(&self, stream: &str) -> Result<bool, Error> {
        match self.find(stream).await {
            Err(Error::UnknownStream(_) | Error::InvalidArgument(_)) => Ok(false),
            found => found.map(|_| true),
        }
    }

    async fn load(
        &self,
        name: &str,
        from: u64,
        count: Option<usize>,
        matcher: &Matcher,
    ) -> Result<EventStream, Error> {
        let all =
            self.load_each(name, from..=u64::MAX, count.unwrap_or(usize::MAX), matcher).await?;
        let next = |mut all: BoxStream<'static, Result<StoredMessage, Error>>| async move {
            let Some((no, _, message)) = all.try_next().await? else { return Ok(None) };
            Ok(Some(((message?, no), all)))
        };
        Ok(stream::try_unfold(all, next).boxed())
    }
}

#[async_trait]
impl EventStore for SqlEventStore {
    async fn create(&self, stream: &str) -> Result<(), Error> {
        check_stream_name(stream)?;
        let exists = || Error::StreamExists(stream.to_owned());
        if self.has_stream(stream).await? {
            return Err(exists());
        }
        let table = self.free_table_name(stream).await?;
        let named = |sql| Statement::new(sql).bind(self.kind()).bind(stream);
        let register = vec![
            named(schema::add_log(self.db.dialect())),
            named("SELECT id FROM ev_log WHERE kind = ?1 AND name = ?2"),
        ];
        // MariaDB allows CREATE only in a transaction without an id.
        let mut tx = self.db.begin(Access::Write).await?;
        let id = match tx.run(register).await {
            Err(DbError::Duplicate { .. }) => return Err(exists()),
            done => done?[1].value.unwrap_or_default(),
        };
        if let Some(table) = table {
            let create = self.strategy.create_schema(self.db.dialect(), &table, id);
            for (index, sql) in create.into_iter().enumerate() {
                let created = tx.run(Statement::new(sql)).await;
                if created.is_err() && self.db.dialect() == Dialect::MariaDb {
                    // If the first statement has failed, a table with this name is not ours.
                    self.undo_create(id, Some(table.as_str()).filter(|_| index > 0)).await?;
                }
                created?;
            }
        }
        Ok(tx.commit(Vec::new()).await?)
    }

    async fn append_to(&self, name: &str, messages: &[Message]) -> Result<(), Error> {
        self.with_stream(name, |log| self.append(log, messages, false)).await
    }

    async fn append_next(&self, name: &str, messages: &[Message]) -> Result<(), Error> {
        self.with_stream(name, |log| self.append(log, messages, true)).await
    }
}
