//! Cases for offsets into the events of other applications.

use futures::future::try_join3;

use super::fixtures::{Fixture, Outcome, Table, cancel, table};
use crate::persistence::Operation;

pub(super) const CASES: Table = table! {
    51 "the first offset is saved" => step_through("a", &[1]),
    52 "a missing offset conflicts with any but 0" => conflicts(&[], 1),
    53 "an offset is updated" => step_through("a", &[5, 123]),
    54 "a stored offset conflicts with 0" => conflicts(&[5], 0),
    55 "a stored offset conflicts with a lower one" => conflicts(&[5], 1),
    56 "a stored offset conflicts with a higher one" => conflicts(&[5], 100),
    57 "offsets are saved concurrently" => save_concurrently(),
    58 "a missing offset is 0" => step_through("a", &[]),
    59 "an offset is loaded as it was last saved" => step_through("a", &[10, 3]),
    60 "a cancelled load of an offset does no harm" => load_cancelled(),
};

async fn step_through(it: &Fixture<'_>, source: &str, offsets: &[u64]) -> Outcome {
    let mut current = 0;
    for &next in offsets {
        it.apply(Operation::save_offset(source, current, next)).await?;
        current = next;
    }
    it.expect_offset(source, current).await
}

async fn conflicts(it: &Fixture<'_>, stored: &[u64], given: u64) -> Outcome {
    step_through(it, "a", stored).await?;
    it.expect_conflict(Operation::save_offset("a", given, 123)).await;
    it.expect_offset("a", stored.last().copied().unwrap_or(0)).await
}

async fn save_concurrently(it: &Fixture<'_>) -> Outcome {
    let (a, b) = (step_through(it, "a", &[1]), step_through(it, "b", &[1, 2]));
    try_join3(a, b, step_through(it, "c", &[1, 2, 3])).await?;
    it.expect_offset("a", 1).await?;
    it.expect_offset("b", 2).await
}

async fn load_cancelled(it: &Fixture<'_>) -> Outcome {
    step_through(it, "a", &[5]).await?;
    cancel(it.store.load_offset("a"), 5);
    it.expect_offset("b", 0).await?;
    it.expect_offset("a", 5).await
}
