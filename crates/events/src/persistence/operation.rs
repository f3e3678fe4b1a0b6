//! The seven operations. Each names the revision that is stored now, and a save stores the next.

use super::data::{AggregateMetaData, ProcessInstance, QueueMessage};
use super::envelope::Envelope;

/// Saves an aggregate's revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SaveAggregateMetaData {
    /// The aggregate, with its stored revision.
    pub meta_data: AggregateMetaData,
}

/// Appends an event of the store's own application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SaveEvent {
    /// The event.
    pub envelope: Envelope,
}

/// Saves a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SaveProcessInstance {
    /// The process, with its stored revision.
    pub instance: ProcessInstance,
}

/// Removes a process, and its timeouts from the queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoveProcessInstance {
    /// The process, with its stored revision.
    pub instance: ProcessInstance,
}

/// Adds a message to the queue, or changes its count of failures and its next attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SaveQueueMessage {
    /// The message, with its stored revision.
    pub message: QueueMessage,
}

/// Removes a message from the queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoveQueueMessage {
    /// The message, with its stored revision.
    pub message: QueueMessage,
}

/// Saves how far the events of an application were consumed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SaveOffset {
    /// Key of that application.
    pub application_key: String,
    /// The stored offset. 0 if there is none.
    pub current_offset: u64,
    /// Offset of the next event to consume.
    pub next_offset: u64,
}

/// Defines [`Operation`] and its visitor from the list of operations.
macro_rules! operations {
    ($($name:ident => $visit:ident,)*) => {
        /// One write of a batch.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Operation {
            $(#[doc = concat!("See [`", stringify!($name), "`].")] $name($name),)*
        }

        /// Handles each kind of operation in its own method.
        pub trait OperationVisitor {
            /// Error that ends the visit of a batch.
            type Error;
            $(
                #[doc = concat!("Handles a [`", stringify!($name), "`].")]
                fn $visit(&mut self, operation: &$name) -> Result<(), Self::Error>;
            )*
        }

        /// Like [`OperationVisitor`], for a provider with methods that wait for I/O.
        pub trait AsyncOperationVisitor {
            /// Error that ends the visit of a batch.
            type Error;
            $(
                #[doc = concat!("Handles a [`", stringify!($name), "`].")]
                fn $visit(&mut self, operation: &$name)
                -> impl Future<Output = Result<(), Self::Error>> + Send;
            )*
        }

        impl Operation {
            /// Like [`Operation::accept`], for a visitor that waits.
            pub async fn accept_async<V: AsyncOperationVisitor>(
                &self,
                visitor: &mut V,
            ) -> Result<(), V::Error> {
                match self {
                    $(Operation::$name(operation) => visitor.$visit(operation).await,)*
                }
            }

            /// Calls the visitor's method for this kind of operation.
            pub fn accept<V: OperationVisitor>(&self, visitor: &mut V) -> Result<(), V::Error> {
                match self {
                    $(Operation::$name(operation) => visitor.$visit(operation),)*
                }
            }

            /// Returns the name of the operation's type.
            pub fn name(&self) -> &'static str {
                match self {
                    $(Operation::$name(_) => stringify!($name),)*
                }
            }
        }

        $(impl From<$name> for Operation {
            fn from(operation: $name) -> Operation {
                Operation::$name(operation)
            }
        })*
    };
}

operations! {
    SaveAggregateMetaData => visit_save_aggregate_meta_data,
    SaveEvent => visit_save_event,
    SaveProcessInstance => visit_save_process_instance,
    RemoveProcessInstance => visit_remove_process_instance,
    SaveQueueMessage => visit_save_queue_message,
    RemoveQueueMessage => visit_remove_queue_message,
    SaveOffset => visit_save_offset,
}

impl Operation {
    /// Makes a [`SaveAggregateMetaData`].
    pub fn save_aggregate(meta_data: AggregateMetaData) -> Operation {
        SaveAggregateMetaData { meta_data }.into()
    }

    /// Makes a [`SaveEvent`].
    pub fn save_event(envelope: Envelope) -> Operation {
        SaveEvent { envelope }.into()
    }

    /// Makes a [`SaveProcessInstance`].
    pub fn save_process(instance: ProcessInstance) -> Operation {
        SaveProcessInstance { instance }.into()
    }

    /// Makes a [`RemoveProcessInstance`].
    pub fn remove_process(instance: ProcessInstance) -> Operation {
        RemoveProcessInstance { instance }.into()
    }

    /// Makes a [`SaveQueueMessage`].
    pub fn save_message(message: QueueMessage) -> Operation {
        SaveQueueMessage { message }.into()
    }

    /// Makes a [`RemoveQueueMessage`].
    pub fn remove_message(message: QueueMessage) -> Operation {
        RemoveQueueMessage { message }.into()
    }

    /// Makes a [`SaveOffset`].
    pub fn save_offset(application_key: impl Into<String>, current: u64, next: u64) -> Operation {
        let application_key = application_key.into();
        SaveOffset { application_key, current_offset: current, next_offset: next }.into()
    }
}
