//! The SQL of a data store, in six traits. Each [`Dialect`] is a [`Driver`] with the methods below.
//! An application's own driver overrides only those that it needs to change.
//!
//! A method returns statements, and does not run them. So a whole batch is one write. A statement
//! reports a conflict by its expected number of rows, or by a duplicate. `app` is always the key of
//! the store's application.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use prost::Message as _;

use crate::checkpoint::{Checkpoint, Progress};
use crate::clock::{from_micros, to_micros};
use crate::db::{Database, DbError, Dialect, Row, Statement};
use crate::lease::{Lease, LeaseOptions};
use crate::log::{Filter, LogTable, NewEvent, Source, Window};
use crate::payload::Packet;
use crate::persistence::data::{AggregateMetaData, Event, ProcessInstance, QueueMessage};
use crate::persistence::envelope::Envelope;
use crate::persistence::error::Error;
use crate::schema;

/// All six traits, and the schema.
#[async_trait]
pub trait Driver:
    LockDriver
    + AggregateDriver
    + EventDriver
    + OffsetDriver
    + ProcessDriver
    + QueueDriver
    + Send
    + Sync
    + 'static
{
    /// Checks that `db` understands this driver's SQL.
    async fn is_compatible_with(&self, db: &dyn Database) -> Result<(), DbError>;

    /// Creates the tables, unless they exist.
    async fn create_schema(&self, db: &dyn Database) -> Result<(), DbError> {
        schema::create_schema(db).await
    }

    /// Drops the tables, if they exist.
    async fn drop_schema(&self, db: &dyn Database) -> Result<(), DbError> {
        schema::drop_schema(db).await
    }
}

impl LockDriver for Dialect {}
impl AggregateDriver for Dialect {}
impl EventDriver for Dialect {}
impl OffsetDriver for Dialect {}
impl ProcessDriver for Dialect {}
impl QueueDriver for Dialect {}

#[async_trait]
impl Driver for Dialect {
    async fn is_compatible_with(&self, db: &dyn Database) -> Result<(), DbError> {
        if db.dialect() != *self {
            let text = format!("the driver for {self:?} does not fit {:?}", db.dialect());
            return Err(DbError::Refused(text));
        }
        let probe = match self {
            Dialect::Sqlite => "SELECT sqlite_version() WHERE 1 = ?1",
            Dialect::Postgres => "SELECT pg_backend_pid() WHERE 1 = ?1",
            Dialect::MariaDb => "SELECT CONNECTION_ID() FROM DUAL WHERE 1 = ?1",
        };
        db.read_one(Statement::new(probe).bind(1)).await.map(drop)
    }
}

/// The lock of a data store.
#[async_trait]
pub trait LockDriver {
    /// Takes the lock, unless it has an owner. The lease renews itself until it is released.
    async fn acquire_lock(
        &self,
        db: Arc<dyn Database>,
        app: &str,
        options: &LeaseOptions,
    ) -> Result<Option<Lease>, DbError> {
        Lease::acquire(db, &format!("persistence:{app}"), options).await
    }
}

const IS_INSTANCE: &str = "app = ?1 AND kind = ?2 AND handler = ?3 AND instance = ?4";

fn of_aggregate(sql: String, app: &str, it: &AggregateMetaData) -> Statement {
    Statement::new(sql).bind(app).bind("aggregate").bind(&it.handler_key).bind(&it.instance_id)
}

fn of_process(sql: String, app: &str, it: &ProcessInstance) -> Statement {
    Statement::new(sql).bind(app).bind("process").bind(&it.handler_key).bind(&it.instance_id)
}

/// Aggregates.
pub trait AggregateDriver {
    /// Inserts revision 1.
    fn insert_aggregate_meta_data(&self, app: &str, it: &AggregateMetaData) -> Statement {
        let sql = "INSERT INTO ev_instance(app, kind, handler, instance, revision, last_event_id) \
                   VALUES(?1, ?2, ?3, ?4, 1, ?5)";
        of_aggregate(sql.to_owned(), app, it).bind(&it.last_event_id)
    }

    /// Stores the next revision, if the given one is stored.
    fn update_aggregate_meta_data(&self, app: &str, it: &AggregateMetaData) -> Statement {
        let sql = format!(
            "UPDATE ev_instance SET revision = revision + 1, last_event_id = ?6 \
             WHERE {IS_INSTANCE} AND revision = ?5"
        );
        of_aggregate(sql, app, it).bind(it.revision).bind(&it.last_event_id).expect(1)
    }

    /// Selects the revision and the last event's id of the aggregate with the keys of `it`.
    fn select_aggregate_meta_data(&self, app: &str, it: &AggregateMetaData) -> Statement {
        let sql = format!("SELECT revision, last_event_id FROM ev_instance WHERE {IS_INSTANCE}");
        of_aggregate(sql, app, it)
    }
}

/// Processes.
pub trait ProcessDriver {
    /// Inserts revision 1.
    fn insert_process_instance(&self, app: &str, it: &ProcessInstance) -> Statement {
        let sql = "INSERT INTO ev_instance(app, kind, handler, instance, revision, media_type, data) \
                   VALUES(?1, ?2, ?3, ?4, 1, ?5, ?6)";
        let Packet { media_type, data } = it.packet.clone();
        of_process(sql.to_owned(), app, it).bind(media_type).bind(data)
    }

    /// Stores the next revision, if the given one is stored.
    fn update_process_instance(&self, app: &str, it: &ProcessInstance) -> Statement {
        let sql = format!(
            "UPDATE ev_instance SET revision = revision + 1, media_type = ?6, data = ?7 \
             WHERE {IS_INSTANCE} AND revision = ?5"
        );
        let Packet { media_type, data } = it.packet.clone();
        of_process(sql, app, it).bind(it.revision).bind(media_type).bind(data).expect(1)
    }

    /// Deletes the process, if the given revision is stored.
    fn delete_process_instance(&self, app: &str, it: &ProcessInstance) -> Statement {
        let sql = format!("DELETE FROM ev_instance WHERE {IS_INSTANCE} AND revision = ?5");
        of_process(sql, app, it).bind(it.revision).expect(1)
    }

    /// Selects the revision, the media type and the data of the process with the keys of `it`.
    fn select_process_instance(&self, app: &str, it: &ProcessInstance) -> Statement {
        let sql = format!("SELECT revision, media_type, data FROM ev_instance WHERE {IS_INSTANCE}");
        of_process(sql, app, it)
    }
}

fn offset(app: &str, source: &str) -> Checkpoint {
    Checkpoint::new(format!("offset:{app}"), source)
}

/// Offsets into the events of the application `source`.
pub trait OffsetDriver {
    /// Selects the offset. No row means 0.
    fn load_offset(&self, app: &str, source: &str) -> Statement {
        offset(app, source).select()
    }

    /// Stores `next`, if the stored offset is `current`. A missing offset counts as 0.
    fn update_offset(
        &self,
        dialect: Dialect,
        app: &str,
        source: &str,
        current: u64,
        next: u64,
    ) -> Result<Vec<Statement>, DbError> {
        offset(app, source).statements(dialect, current, Progress { position: next, state: None })
    }
}

/// Events. An event's offset is its position in the log, minus 1.
pub trait EventDriver {
    /// Locks the log, and reserves the next `count` offsets.
    fn update_next_offset(&self, log: &LogTable, count: u64) -> Statement {
        log.raise_head(count)
    }

    /// Inserts an event at a reserved offset. `later` is the number of reserved offsets after it.
    fn insert_event(&self, log: &LogTable, envelope: &Envelope, later: u64) -> Vec<Statement> {
        let (kind, id) = (envelope.source_handler.key.clone(), envelope.source_instance_id.clone());
        let event = NewEvent {
            id: Some(envelope.message_id.clone()),
            source: Some(Source { kind, id, version: None }),
            media_type: "application/x-protobuf".to_owned(),
            ..NewEvent::new(&envelope.portable_name, envelope.encode_to_vec())
        };
        log.insert(event, later)
    }

    /// Selects the next unused offset.
    fn select_next_event_offset(&self, log: &LogTable) -> Statement {
        log.select_head()
    }

    /// Selects the offset after the event with this id.
    fn select_offset_by_message_id(&self, log: &LogTable, id: &str) -> Statement {
        log.select_position(id)
    }

    /// Selects a page of events by type or by source. The first column is the position.
    fn select_events(&self, log: &LogTable, filter: &Filter, window: &Window) -> Statement {
        log.select("seq, payload", filter, window)
    }

    /// Decodes a row of [`EventDriver::select_events`].
    fn scan_event(&self, mut row: Row) -> Result<Event, Error> {
        let offset = row.take::<u64>(0)?.saturating_sub(1);
        Ok(Event { offset, envelope: Envelope::decode(row.take::<Bytes>(1)?)? })
    }
}

/// The queue.
pub trait QueueDriver {
    /// Inserts revision 1.
    fn insert_queue_message(&self, app: &str, it: &QueueMessage) -> Statement {
        let sql = "INSERT INTO ev_queue(app, message_id, revision, failures, next_at, \
                   timeout_handler, timeout_instance, envelope) VALUES(?1, ?2, 1, ?3, ?4, ?5, ?6, ?7)";
        let timeout = Some(&it.envelope).filter(|envelope| envelope.is_timeout());
        let insert = Statement::new(sql).bind(app).bind(it.id()).bind(it.failure_count);
        insert
            .bind(to_micros(it.next_attempt_at))
            .bind(timeout.map(|it| &it.source_handler.key))
            .bind(timeout.map(|it| &it.source_instance_id))
            .bind(it.envelope.encode_to_vec())
    }

    /// Stores the next revision without changing the envelope, if the given revision is stored.
    fn update_queue_message(&self, app: &str, it: &QueueMessage) -> Statement {
        let sql = "UPDATE ev_queue SET revision = revision + 1, failures = ?4, next_at = ?5 \
                   WHERE app = ?1 AND message_id = ?2 AND revision = ?3";
        let update = Statement::new(sql).bind(app).bind(it.id()).bind(it.revision);
        update.bind(it.failure_count).bind(to_micros(it.next_attempt_at)).expect(1)
    }

    /// Deletes the message, if the given revision is stored.
    fn delete_queue_message(&self, app: &str, it: &QueueMessage) -> Statement {
        let sql = "DELETE FROM ev_queue WHERE app = ?1 AND message_id = ?2 AND revision = ?3";
        Statement::new(sql).bind(app).bind(it.id()).bind(it.revision).expect(1)
    }

    /// Deletes the timeouts of a process.
    fn delete_queue_timeout_messages_by_process_instance(
        &self,
        app: &str,
        it: &ProcessInstance,
    ) -> Statement {
        let sql = "DELETE FROM ev_queue WHERE app = ?1 AND timeout_handler = ?2 AND timeout_instance = ?3";
        Statement::new(sql).bind(app).bind(&it.handler_key).bind(&it.instance_id)
    }

    /// Selects the next `count` messages.
    fn select_queue_messages(&self, app: &str, count: usize) -> Statement {
        let sql = "SELECT revision, failures, next_at, envelope FROM ev_queue WHERE app = ?1 \
                   ORDER BY next_at, no LIMIT ?2";
        Statement::new(sql).bind(app).bind(i64::try_from(count).unwrap_or(i64::MAX))
    }

    /// Decodes a row of [`QueueDriver::select_queue_messages`].
    fn scan_queue_message(&self, mut row: Row) -> Result<QueueMessage, Error> {
        Ok(QueueMessage {
            revision: row.take(0)?,
            failure_count: row.take(1)?,
            next_attempt_at: from_micros(row.take(2)?),
            envelope: Envelope::decode(row.take::<Bytes>(3)?)?,
        })
    }
}
