//! Limits the nodes that the tests of one program run at a time.
//!
//! Most tests wait for other processes, so more of them run at once than there are cores. But even
//! an idle node needs the processor, and a starved cluster holds elections.
//!
//! *Invariant*: a test that has a permit never waits for a second one, or two tests could wait for
//! each other.

use std::cell::RefCell;
use std::sync::{Arc, Weak};

use anyhow::Result;
use tokio::sync::{Semaphore, SemaphorePermit};

const NODES_MAX: usize = 10;

static NODES: Semaphore = Semaphore::const_new(NODES_MAX);

pub(crate) type Permit = Arc<SemaphorePermit<'static>>;

thread_local! {
    /// Each test has a thread of its own.
    static OF_THIS_TEST: RefCell<Weak<SemaphorePermit<'static>>> = RefCell::default();
}

/// Waits until a cluster of `nodes` may run. A test's further clusters share its first permit.
pub(crate) async fn admit(nodes: usize) -> Result<Permit> {
    if let Some(permit) = OF_THIS_TEST.with_borrow(Weak::upgrade) {
        return Ok(permit);
    }
    let permit = Arc::new(NODES.acquire_many(u32::try_from(nodes.min(NODES_MAX))?).await?);
    OF_THIS_TEST.set(Arc::downgrade(&permit));
    Ok(permit)
}
