//! The table and the columns of a stream's messages.
//!
//! *Invariant*: every table of events has the columns and indices of `ev_event`, and may have more.
//! Its stream's exact name and head are in `ev_log`.

use bytes::Bytes;

use super::search;
use crate::clock::{from_micros, to_micros};
use crate::db::{DbError, Dialect, Row, Statement, Value};
use crate::limits::{PAYLOAD_BYTES_MAX, check_size};
use crate::payload::{Packet, Registry};
use crate::projections::error::Error;
use crate::projections::message::Message;
use crate::projections::metadata::Matcher;
use crate::schema;

/// Decides how streams are stored. Override methods to add columns of your own.
pub trait PersistenceStrategy: MessageFactory + Send + Sync + 'static {
    /// Returns true if each stream has its own table. Otherwise all are in `ev_event`.
    fn has_own_table(&self) -> bool;

    /// Returns the statements that create the table or the view `table` for the log `log_id`.
    fn create_schema(&self, dialect: Dialect, table: &str, log_id: i64) -> Vec<String>;

    /// Returns the name of a stream's table or view: `events_`, and the stream's name in lower case
    /// with only letters, digits and inner underscores.
    fn generate_table_name(&self, stream: &str) -> Result<String, Error> {
        schema::stream_table(stream).ok_or(Error::InvalidArgument("streamName"))
    }

    /// Returns the columns that [`MessageFactory::create_message`] reads.
    fn event_column_names(&self) -> Vec<&'static str> {
        vec!["event_id", "type", "payload", "meta", "created_at", "media_type"]
    }

    /// Returns the columns that [`PersistenceStrategy::prepare_data`] fills.
    fn insert_column_names(&self) -> Vec<&'static str> {
        let of_aggregate = ["source_type", "source_id", "source_no"];
        [&["event_id", "type", "payload", "meta"], &of_aggregate[..], &["created_at", "media_type"]]
            .concat()
    }

    /// Returns a message's values, in the order of the columns.
    fn prepare_data(&self, registry: &Registry, message: &Message) -> Result<Vec<Value>, Error> {
        let changed = message.check()?;
        let (name, Packet { media_type, data }) = registry.encode(&message.payload)?;
        let meta = serde_json::Value::Object(message.metadata.as_map().clone()).to_string();
        check_size("a payload", data.len(), PAYLOAD_BYTES_MAX)
            .and(check_size("a message's metadata", meta.len(), PAYLOAD_BYTES_MAX))
            .map_err(Error::Invalid)?;
        Ok(vec![
            message.uuid.to_string().into(),
            name.into(),
            data.into(),
            meta.into(),
            changed.map(|it| it.aggregate_type).into(),
            changed.map(|it| it.id()).into(),
            changed.map(|it| it.version).into(),
            to_micros(message.created_at).into(),
            media_type.into(),
        ])
    }

    /// Returns the SQL conditions of a checked matcher, and adds their parameters to `query`.
    fn prepare_search(
        &self,
        dialect: Dialect,
        matcher: &Matcher,
        query: &mut Statement,
    ) -> Vec<String> {
        matcher.constraints().iter().map(|it| search::term(dialect, it, query)).collect()
    }
}

/// Turns rows into messages.
pub trait MessageFactory {
    /// Decodes a row with the columns of [`PersistenceStrategy::event_column_names`].
    fn create_message(&self, registry: &Registry, mut row: Row) -> Result<Message, Error> {
        let damaged = |why: &dyn std::error::Error| {
            DbError::Refused(format!("a stored message is damaged: {why}"))
        };
        let (name, media_type): (String, String) = (row.take(1)?, row.take(5)?);
        Ok(Message {
            uuid: row.take::<String>(0)?.parse().map_err(|why| damaged(&why))?,
            payload: registry.decode(&name, &media_type, &row.take::<Bytes>(2)?)?,
            metadata: serde_json::from_slice(&row.take::<Bytes>(3)?)
                .map_err(|why| damaged(&why))?,
            created_at: from_micros(row.take(4)?),
        })
    }
}

/// Keeps all streams in `ev_event`.
#[derive(Clone, Copy, Debug, Default)]
pub struct SharedTable {
    /// Also creates a read-only view `events_NAME` for each stream, with goengine's columns.
    pub views: bool,
}

impl MessageFactory for SharedTable {}

impl PersistenceStrategy for SharedTable {
    fn has_own_table(&self) -> bool {
        false
    }

    fn create_schema(&self, dialect: Dialect, table: &str, log_id: i64) -> Vec<String> {
        let (create, payload) = match dialect {
            Dialect::Sqlite => ("CREATE", "CAST(payload AS TEXT)"),
            Dialect::Postgres => ("CREATE", "convert_from(payload, 'UTF8')::json"),
            Dialect::MariaDb => ("CREATE ALGORITHM = TEMPTABLE", "CONVERT(payload USING utf8mb4)"),
        };
        let view = format!(
            "{create} VIEW {table} AS SELECT seq AS no, event_id, type AS event_name, {payload} AS \
             payload, meta AS metadata, source_type AS aggregate_type, source_id AS aggregate_id, \
             source_no AS aggregate_version, created_at FROM ev_event WHERE log_id = {log_id}"
        );
        Vec::from_iter(self.views.then_some(view))
    }
}

/// Keeps each stream in a table `events_NAME`.
#[derive(Clone, Copy, Debug, Default)]
pub struct TablePerStream;

impl MessageFactory for TablePerStream {}

impl PersistenceStrategy for TablePerStream {
    fn has_own_table(&self) -> bool {
        true
    }

    fn create_schema(&self, dialect: Dialect, table: &str, _: i64) -> Vec<String> {
        schema::event_table(dialect, table)
    }
}
