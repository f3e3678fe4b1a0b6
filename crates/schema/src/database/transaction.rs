//! Closures that run in a transaction, with one deadline.
//!
//! *Invariant*: if a commit gets no answer, the transaction may have been committed. This module
//! then returns an error and does not retry.

use std::sync::Arc;

use parking_lot::Mutex;

use super::retry::Deadline;
use super::{Database, Tx, end};
use crate::{DatabaseErrorKind, Error, with_present_names};

/// Shared cell that gets the transaction back when the closure drops its [`Work`].
type ReturnCell = Arc<Mutex<Option<Box<dyn Tx>>>>;

/// Transaction that a closure of [`Cluster::transaction`](crate::Cluster::transaction) owns. That
/// method commits or rolls back after the closure has dropped this value.
pub struct Work {
    tx: Option<Box<dyn Tx>>,
    returned: ReturnCell,
}

impl Work {
    fn new(tx: Box<dyn Tx>) -> (Work, ReturnCell) {
        let returned = ReturnCell::default();
        (Work { tx: Some(tx), returned: Arc::clone(&returned) }, returned)
    }
}

impl std::ops::Deref for Work {
    type Target = dyn Tx;

    fn deref(&self) -> &(dyn Tx + 'static) {
        self.tx.as_deref().expect("only `drop` takes the transaction")
    }
}

impl std::ops::DerefMut for Work {
    fn deref_mut(&mut self) -> &mut (dyn Tx + 'static) {
        self.tx.as_deref_mut().expect("only `drop` takes the transaction")
    }
}

impl Drop for Work {
    fn drop(&mut self) {
        *self.returned.lock() = self.tx.take();
    }
}

/// Runs a closure in a transaction, without retries.
pub(crate) async fn run<T, F>(
    database: &dyn Database,
    deadline: Deadline,
    work: impl FnOnce(Work) -> F,
) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let begin = async { with_present_names(database.begin().await?).await };
    let (given, returned) = Work::new(deadline.limit(DatabaseErrorKind::Busy, begin).await?);
    let done = deadline.limit(DatabaseErrorKind::Busy, async { Ok(work(given).await) }).await?;
    let Some(tx) = returned.lock().take() else {
        let text = "the closure kept its transaction, so nothing was committed; drop the \
                    transaction before the closure returns";
        return Err(done.err().unwrap_or_else(|| Error::other(text)));
    };
    let late =
        if done.is_ok() { DatabaseErrorKind::OutcomeUnknown } else { DatabaseErrorKind::Lost };
    deadline.limit(late, end(tx, done)).await
}
