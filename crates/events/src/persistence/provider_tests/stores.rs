//! Cases for opening and closing stores.

use std::sync::Arc;

use super::fixtures::{Fixture, Outcome, Table, table};
use crate::persistence::Error;

pub(super) const CASES: Table = table! {
    78 "two applications have two stores" => open_two(),
    79 "a closed store can be opened again" => open_again(),
    80 "an open store is locked" => locked(),
    81 "an open store is locked for another provider" => locked_for_twin(),
    82 "a second close fails" => close_twice(),
    83 "a closed store refuses batches" => persist_after_close(),
};

async fn open_two(it: &Fixture<'_>) -> Outcome {
    let other = Fixture::open(it.opener).await?;
    assert!(!Arc::ptr_eq(&it.store, &other.store), "both applications have the same store");
    other.store.close().await?;
    it.apply(it.save_event("a")).await
}

async fn open_again(it: &Fixture<'_>) -> Outcome {
    it.store.close().await?;
    it.open_key(&it.app).await?.apply(it.save_event("a")).await
}

async fn locked(it: &Fixture<'_>) -> Outcome {
    // A refused attempt must not release the lock.
    for _ in 0..2 {
        assert_eq!(it.open_key(&it.app).await.err(), Some(Error::DataStoreLocked));
    }
    it.apply(it.save_event("a")).await
}

async fn locked_for_twin(it: &Fixture<'_>) -> Outcome {
    let Some(twin) = it.opener.twin.as_deref() else { return Ok(()) };
    assert_eq!(it.opener.open(twin, &it.app).await.err(), Some(Error::DataStoreLocked));
    it.apply(it.save_message("a", 0, 0)).await?;
    it.store.close().await?;
    it.opener.open(twin, &it.app).await?.expect_queue(&[it.message("a", 1, 0)]).await
}

async fn close_twice(it: &Fixture<'_>) -> Outcome {
    it.store.close().await?;
    let _next = it.open_key(&it.app).await?;
    assert_eq!(it.store.close().await, Err(Error::DataStoreClosed));
    // The second close has not released the next owner's lock.
    assert_eq!(it.open_key(&it.app).await.err(), Some(Error::DataStoreLocked));
    Ok(())
}

async fn persist_after_close(it: &Fixture<'_>) -> Outcome {
    it.store.close().await?;
    assert_eq!(it.apply(it.save_message("a", 0, 0)).await, Err(Error::DataStoreClosed));
    assert_eq!(it.persist(Vec::new()).await, Err(Error::DataStoreClosed));
    it.open_key(&it.app).await?.expect_queue(&[]).await
}
