//! Sample data, and checks that the cases share. A failed check panics.

use std::fmt::Debug;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::sync::Mutex;

use crate::db::WriteId;
use crate::persistence::{
    AggregateMetaData, BatchResult, DataStore, Envelope, Error, Event, Identity, Operation, Packet,
    ProcessInstance, Provider, QueueMessage,
};

pub(super) type Outcome<T = ()> = Result<T, Error>;
pub(super) type Body = for<'a> fn(&'a Fixture<'a>) -> BoxFuture<'a, Outcome>;
pub(super) type Table = &'static [(u32, &'static str, Body)];

/// Makes a [`Table`]. Each function gets the fixture before its other arguments.
macro_rules! table {
    ($($number:literal $name:literal => $body:ident($($argument:expr),*),)*) => {
        &[$(($number, $name, |it| Box::pin($body(it, $($argument),*))),)*]
    };
}

pub(super) use table;

/// The handler of the sample data.
pub(super) const HANDLER: &str = "handler";

/// Opens the stores of one case, and remembers them.
pub(super) struct Opener {
    provider: Arc<dyn Provider>,
    pub(super) twin: Option<Arc<dyn Provider>>,
    stores: Mutex<Vec<Arc<dyn DataStore>>>,
}

impl Opener {
    pub(super) fn new(provider: Arc<dyn Provider>, twin: Option<Arc<dyn Provider>>) -> Opener {
        Opener { provider, twin, stores: Mutex::default() }
    }

    pub(super) async fn open(&self, provider: &dyn Provider, app: &str) -> Outcome<Fixture<'_>> {
        let store = provider.open(app).await?;
        self.stores.lock().await.push(store.clone());
        Ok(Fixture { opener: self, app: app.to_owned(), store })
    }

    pub(super) async fn close_all(&self) -> Outcome {
        let mut outcome = Ok(());
        for store in self.stores.lock().await.iter() {
            match store.close().await {
                Err(Error::DataStoreClosed) => {}
                closed => outcome = outcome.and(closed),
            }
        }
        outcome
    }
}

/// The open store of one application.
pub(super) struct Fixture<'a> {
    pub(super) opener: &'a Opener,
    pub(super) app: String,
    pub(super) store: Arc<dyn DataStore>,
}

impl<'a> Fixture<'a> {
    /// Opens the store of a new application.
    pub(super) async fn open(opener: &'a Opener) -> Outcome<Fixture<'a>> {
        let app = format!("app-{:032x}", u128::from_be_bytes(WriteId::random().bytes()));
        opener.open(&*opener.provider, &app).await
    }

    /// Opens another store through the same provider.
    pub(super) async fn open_key(&self, app: &str) -> Outcome<Fixture<'a>> {
        self.opener.open(&*self.opener.provider, app).await
    }

    pub(super) async fn persist(&self, operations: Vec<Operation>) -> Outcome<BatchResult> {
        self.store.persist(operations.into_iter().collect()).await
    }

    pub(super) async fn apply(&self, operation: Operation) -> Outcome {
        self.persist(vec![operation]).await.map(drop)
    }

    pub(super) async fn expect_conflict(&self, operation: Operation) {
        assert_eq!(self.apply(operation.clone()).await, Err(conflict(operation)));
    }

    pub(super) async fn expect_aggregate(&self, wanted: AggregateMetaData) -> Outcome {
        let load = self.store.load_aggregate_meta_data(&wanted.handler_key, &wanted.instance_id);
        assert_eq!(load.await?, wanted);
        Ok(())
    }

    pub(super) async fn expect_process(&self, wanted: ProcessInstance) -> Outcome {
        let load = self.store.load_process_instance(&wanted.handler_key, &wanted.instance_id);
        assert_eq!(load.await?, wanted);
        Ok(())
    }

    pub(super) async fn expect_offset(&self, source: &str, wanted: u64) -> Outcome {
        assert_eq!(self.store.load_offset(source).await?, wanted, "the offset of {source}");
        Ok(())
    }

    pub(super) async fn expect_queue(&self, wanted: &[QueueMessage]) -> Outcome {
        assert_eq!(self.store.load_queue_messages(wanted.len() + 1).await?, wanted);
        Ok(())
    }

    pub(super) async fn by_type(&self, names: &[&str], from: u64) -> Outcome<Vec<Event>> {
        self.store.load_events_by_type(names, from).await?.collect().await
    }

    pub(super) async fn by_source(&self, id: &str, barrier: Option<&str>) -> Outcome<Vec<Event>> {
        self.store.load_events_by_source(HANDLER, id, barrier).await?.collect().await
    }

    /// Makes an envelope of the type `A`, from the instance `a`.
    pub(super) fn envelope(&self, id: &str) -> Envelope {
        Envelope {
            message_id: id.to_owned(),
            causation_id: "cause".to_owned(),
            correlation_id: "correlation".to_owned(),
            source_application: Identity::new("application", &self.app),
            source_handler: Identity::new("handler name", HANDLER),
            source_instance_id: "a".to_owned(),
            created_at: "2020-01-02T03:04:05.123456789+10:00".to_owned(),
            scheduled_for: String::new(),
            description: format!("message {id}"),
            portable_name: "A".to_owned(),
            media_type: "text/plain".to_owned(),
            data: format!("data of {id}").into(),
            source_site: None,
        }
    }

    /// Makes the event of [`Fixture::envelope`].
    pub(super) fn event(&self, id: &str, offset: u64) -> Event {
        Event { offset, envelope: self.envelope(id) }
    }

    pub(super) fn save_event(&self, id: &str) -> Operation {
        Operation::save_event(self.envelope(id))
    }

    /// Makes a message that is due `hour` hours after a time in the year 2096.
    pub(super) fn message(&self, id: &str, revision: u64, hour: i64) -> QueueMessage {
        let millis = 4_000_000_000_123_u64.saturating_add_signed(hour * 3_600_000);
        let due = UNIX_EPOCH + Duration::from_millis(millis);
        QueueMessage { revision, ..QueueMessage::new(self.envelope(id), due) }
    }

    pub(super) fn save_message(&self, id: &str, revision: u64, hour: i64) -> Operation {
        Operation::save_message(self.message(id, revision, hour))
    }

    /// Makes a timeout of the process `instance`.
    pub(super) fn timeout(&self, id: &str, instance: &str, revision: u64) -> QueueMessage {
        let mut message = self.message(id, revision, 0);
        message.envelope.source_instance_id = instance.to_owned();
        message.envelope.scheduled_for = "2096-10-02T07:06:40.123456789Z".to_owned();
        message
    }
}

/// Makes an aggregate without a last event.
pub(super) fn aggregate(id: &str, revision: u64) -> AggregateMetaData {
    let (handler_key, instance_id) = (HANDLER.to_owned(), id.to_owned());
    AggregateMetaData { handler_key, instance_id, revision, last_event_id: String::new() }
}

pub(super) fn process(id: &str, revision: u64) -> ProcessInstance {
    let packet = Packet { media_type: "text/plain".into(), data: Bytes::from_static(b"state") };
    ProcessInstance { revision, packet, ..missing_process(id) }
}

pub(super) fn missing_process(id: &str) -> ProcessInstance {
    let (handler_key, instance_id) = (HANDLER.to_owned(), id.to_owned());
    ProcessInstance { handler_key, instance_id, ..ProcessInstance::default() }
}

pub(super) fn conflict(operation: Operation) -> Error {
    Error::Conflict(Box::new(operation))
}

/// Polls a call once and drops it. If the call has ended by then, its answer must be right.
pub(super) fn cancel<T: Debug + PartialEq>(call: BoxFuture<'_, Outcome<T>>, wanted: T) {
    if let Some(answer) = call.now_or_never() {
        assert_eq!(answer, Ok(wanted));
    }
}

/// Returns the text of a panic as the error.
pub(super) async fn catch_panic<T>(work: impl Future<Output = T>) -> Result<T, String> {
    AssertUnwindSafe(work).catch_unwind().await.map_err(|panic| match panic.downcast::<String>() {
        Ok(text) => *text,
        Err(panic) => panic.downcast_ref::<&str>().unwrap_or(&"a panic without text").to_string(),
    })
}
