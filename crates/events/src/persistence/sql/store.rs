//! The data store on a database. It runs the statements of its driver.

use std::sync::Arc;

use async_trait::async_trait;
use tokio::sync::RwLock;

use super::plan::Planner;
use super::writer::Writer;
use crate::combine::Combiner;
use crate::db::Database;
use crate::lease::{Lease, Loss};
use crate::log::{Filter, Pages, Window};
use crate::payload::Packet;
use crate::persistence::batch::Batch;
use crate::persistence::data::{
    AggregateMetaData, BatchResult, Event, ProcessInstance, QueueMessage,
};
use crate::persistence::error::Error;
use crate::persistence::store::{
    AggregateRepository, DataStore, EventRepository, EventResult, OffsetRepository, Persister,
    ProcessRepository, QueueRepository,
};

pub(super) struct Store {
    pub(super) db: Arc<dyn Database>,
    pub(super) sql: Arc<Planner>,
    pub(super) combiner: Combiner<Writer>,
    /// `None` after the store was closed. A running batch holds a read guard, so `close` waits.
    pub(super) lease: RwLock<Option<Lease>>,
}

#[async_trait]
impl DataStore for Store {
    async fn close(&self) -> Result<(), Error> {
        let lease = self.lease.write().await.take().ok_or(Error::DataStoreClosed)?;
        let loss = lease.loss();
        let released = lease.release().await;
        loss.map_or(released.map_err(Error::Db), |loss| Err(loss.into()))
    }

    fn is_usable(&self) -> bool {
        self.lease.try_read().is_ok_and(|it| it.as_ref().is_some_and(|it| it.loss().is_none()))
    }
}

#[async_trait]
impl Persister for Store {
    async fn persist(&self, batch: Batch) -> Result<BatchResult, Error> {
        batch.must_validate();
        let lease = self.lease.read().await;
        let lease = lease.as_ref().ok_or(Error::DataStoreClosed)?;
        if let Some(loss) = lease.loss() {
            return Err(loss.into());
        }
        batch.validate(&self.sql.app)?;
        if batch.0.is_empty() {
            return Ok(BatchResult::default());
        }
        match self.combiner.write(batch.0).await {
            Err(Error::LockExpired) => Err(lease.mark_fenced().into()),
            Err(Error::LockNotRenewed(why)) => Err(lease.lose(Loss::RenewalFailed(why)).into()),
            result => result,
        }
    }
}

impl Store {
    /// Returns the matching events from the offset `from` on.
    async fn events(&self, filter: Filter, from: u64) -> Result<Box<dyn EventResult>, Error> {
        filter.check().map_err(Error::Invalid)?;
        // An empty list of types selects nothing here, unlike in a log.
        let end = if filter == Filter::default() { 0 } else { self.next_event_offset().await? };
        let sql = self.sql.clone();
        let select = move |window: &Window| sql.driver.select_events(&sql.log, &filter, window);
        let window = Window::new(from.saturating_add(1)..=end, false);
        let pages = Pages::new(self.db.clone(), window, usize::MAX, select);
        Ok(Box::new(Events { sql: self.sql.clone(), pages, damage: None }))
    }
}

#[async_trait]
impl AggregateRepository for Store {
    async fn load_aggregate_meta_data(
        &self,
        handler_key: &str,
        instance_id: &str,
    ) -> Result<AggregateMetaData, Error> {
        let (handler_key, instance_id) = (handler_key.to_owned(), instance_id.to_owned());
        let new = AggregateMetaData { handler_key, instance_id, ..AggregateMetaData::default() };
        let query = self.sql.driver.select_aggregate_meta_data(&self.sql.app, &new);
        let Some(mut row) = self.db.read_one(query).await? else { return Ok(new) };
        Ok(AggregateMetaData { revision: row.take(0)?, last_event_id: row.take(1)?, ..new })
    }
}

#[async_trait]
impl ProcessRepository for Store {
    async fn load_process_instance(
        &self,
        handler_key: &str,
        instance_id: &str,
    ) -> Result<ProcessInstance, Error> {
        let (handler_key, instance_id) = (handler_key.to_owned(), instance_id.to_owned());
        let new = ProcessInstance { handler_key, instance_id, ..ProcessInstance::default() };
        let query = self.sql.driver.select_process_instance(&self.sql.app, &new);
        let Some(mut row) = self.db.read_one(query).await? else { return Ok(new) };
        let packet = Packet { media_type: row.take(1)?, data: row.take(2)? };
        Ok(ProcessInstance { revision: row.take(0)?, packet, ..new })
    }
}

#[async_trait]
impl OffsetRepository for Store {
    async fn load_offset(&self, application_key: &str) -> Result<u64, Error> {
        let query = self.sql.driver.load_offset(&self.sql.app, application_key);
        Ok(self.db.read_value::<u64>(query).await?.unwrap_or(0))
    }
}

#[async_trait]
impl QueueRepository for Store {
    async fn load_queue_messages(&self, count: usize) -> Result<Vec<QueueMessage>, Error> {
        let query = self.sql.driver.select_queue_messages(&self.sql.app, count);
        let rows = self.db.read_all(query).await?;
        rows.into_iter().map(|row| self.sql.driver.scan_queue_message(row)).collect()
    }
}

#[async_trait]
impl EventRepository for Store {
    async fn next_event_offset(&self) -> Result<u64, Error> {
        let Planner { driver, log, .. } = &*self.sql;
        Ok(log.head_from_row(self.db.read_one(driver.select_next_event_offset(log)).await?)?)
    }

    async fn load_events_by_type(
        &self,
        portable_names: &[&str],
        from: u64,
    ) -> Result<Box<dyn EventResult>, Error> {
        self.events(Filter::types(portable_names.iter().copied()), from).await
    }

    async fn load_events_by_source(
        &self,
        handler_key: &str,
        instance_id: &str,
        barrier: Option<&str>,
    ) -> Result<Box<dyn EventResult>, Error> {
        let mut from = 0;
        if let Some(id) = barrier {
            let query = self.sql.driver.select_offset_by_message_id(&self.sql.log, id);
            let offset = self.db.read_value::<u64>(query).await?;
            from = offset.ok_or_else(|| Error::UnknownMessage(id.to_owned()))?;
        }
        self.events(Filter::source(handler_key, instance_id), from).await
    }
}

struct Events {
    sql: Arc<Planner>,
    pages: Pages,
    /// Error of a damaged row. It stays, so that a caller cannot skip the event by accident.
    damage: Option<Error>,
}

#[async_trait]
impl EventResult for Events {
    async fn next(&mut self) -> Result<Option<Event>, Error> {
        self.damage.clone().map_or(Ok(()), Err)?;
        let event = self.pages.next().await?.map(|row| self.sql.driver.scan_event(row)).transpose();
        event.inspect_err(|error| self.damage = Some(error.clone()))
    }

    fn close(&mut self) {
        self.pages.close();
    }
}
