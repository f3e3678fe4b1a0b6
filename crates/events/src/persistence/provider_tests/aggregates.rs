//! Cases for aggregates.

use futures::future::try_join3;

use super::fixtures::{Fixture, HANDLER, Outcome, Table, aggregate, cancel, table};
use crate::persistence::{AggregateMetaData, Operation};

pub(super) const CASES: Table = table! {
    1 "a new aggregate gets revision 1" => save_times(HANDLER, "a", 1),
    2 "a new aggregate with a revision conflicts" => save_conflicts(0, 123),
    3 "an aggregate's revision grows without a change" => save_times(HANDLER, "a", 2),
    4 "saving an aggregate with revision 0 conflicts" => save_conflicts(2, 0),
    5 "saving an aggregate with an old revision conflicts" => save_conflicts(2, 1),
    6 "saving an aggregate with a future revision conflicts" => save_conflicts(2, 100),
    7 "aggregates are saved concurrently" => save_concurrently(),
    8 "a missing aggregate has defaults" => save_times(HANDLER, "a", 0),
    9 "an aggregate is loaded as it was last saved" => load_current(),
    10 "a cancelled load of an aggregate does no harm" => load_cancelled(),
};

async fn save_times(it: &Fixture<'_>, handler: &str, id: &str, times: u64) -> Outcome {
    let at =
        |revision| AggregateMetaData { handler_key: handler.into(), ..aggregate(id, revision) };
    for revision in 0..times {
        it.apply(Operation::save_aggregate(at(revision))).await?;
    }
    it.expect_aggregate(at(times)).await
}

fn with_event(id: &str, revision: u64) -> AggregateMetaData {
    AggregateMetaData { last_event_id: id.to_owned(), ..aggregate("a", revision) }
}

async fn save_conflicts(it: &Fixture<'_>, stored: u64, given: u64) -> Outcome {
    save_times(it, HANDLER, "a", stored).await?;
    it.expect_conflict(Operation::save_aggregate(with_event("lost", given))).await;
    it.expect_aggregate(aggregate("a", stored)).await
}

async fn save_concurrently(it: &Fixture<'_>) -> Outcome {
    let save = |handler, id, times| save_times(it, handler, id, times);
    try_join3(save(HANDLER, "a", 1), save(HANDLER, "b", 2), save("other", "a", 3)).await?;
    it.expect_aggregate(aggregate("a", 1)).await?;
    it.expect_aggregate(aggregate("b", 2)).await
}

async fn load_current(it: &Fixture<'_>) -> Outcome {
    for (revision, event) in [(0, "first"), (1, "second")] {
        it.apply(Operation::save_aggregate(with_event(event, revision))).await?;
        it.expect_aggregate(with_event(event, revision + 1)).await?;
    }
    Ok(())
}

async fn load_cancelled(it: &Fixture<'_>) -> Outcome {
    save_times(it, HANDLER, "a", 1).await?;
    cancel(it.store.load_aggregate_meta_data(HANDLER, "a"), aggregate("a", 1));
    it.expect_aggregate(aggregate("b", 0)).await?;
    it.expect_aggregate(aggregate("a", 1)).await
}
