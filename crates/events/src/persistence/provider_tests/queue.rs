//! Cases for the queue. The order of the ids differs from that of the times on purpose.

use futures::future::try_join3;

use super::fixtures::{Fixture, Outcome, Table, cancel, table};
use crate::persistence::{Identity, Operation, QueueMessage};

type Make = fn(QueueMessage) -> Operation;

const SAVE: Make = Operation::save_message;
const REMOVE: Make = Operation::remove_message;

pub(super) const CASES: Table = table! {
    27 "a message's failures and next attempt are updated" => update(),
    28 "a message's revision grows without a change" => save_times(2),
    29 "an update moves a message in the queue" => update_order(),
    30 "an update keeps the envelope" => keep_envelope(),
    31 "saving a message with revision 0 conflicts" => conflicts(SAVE, 2, 0),
    32 "saving a message with an old revision conflicts" => conflicts(SAVE, 2, 1),
    33 "saving a message with a future revision conflicts" => conflicts(SAVE, 2, 100),
    34 "a new message gets revision 1" => save_times(1),
    35 "a message needs no handler" => without_handler(),
    36 "a new message with a revision conflicts" => conflicts(SAVE, 0, 123),
    37 "a message is removed" => remove_only(),
    38 "the order stays after the first message is removed" => remove_one(0),
    39 "the order stays after a middle message is removed" => remove_one(1),
    40 "removing a message with revision 0 conflicts" => conflicts(REMOVE, 2, 0),
    41 "removing a message with an old revision conflicts" => conflicts(REMOVE, 2, 1),
    42 "removing a message with a future revision conflicts" => conflicts(REMOVE, 2, 100),
    43 "removing a missing message with revision 0 conflicts" => conflicts(REMOVE, 0, 0),
    44 "removing a missing message with a revision conflicts" => conflicts(REMOVE, 0, 100),
    45 "messages are added, updated and removed concurrently" => change_concurrently(),
    46 "a new queue is empty" => save_times(0),
    47 "a limit of the queue's length loads all messages" => load(3),
    48 "a limit above the queue's length loads all messages" => load(10),
    49 "a limit below the queue's length loads the earliest messages" => load(2),
    50 "a cancelled load of the queue does no harm" => load_cancelled(),
};

async fn expect_revision(it: &Fixture<'_>, revision: u64) -> Outcome {
    it.expect_queue((revision > 0).then(|| it.message("a", revision, 0)).as_slice()).await
}

async fn save_times(it: &Fixture<'_>, times: u64) -> Outcome {
    for revision in 0..times {
        it.apply(it.save_message("a", revision, 0)).await?;
    }
    expect_revision(it, times).await
}

/// Saves three messages, and returns them in the queue's order.
async fn save_three(it: &Fixture<'_>) -> Outcome<Vec<QueueMessage>> {
    let saves = [("b", 3), ("c", -10), ("a", 2)].map(|(id, hour)| it.save_message(id, 0, hour));
    it.persist(saves.into()).await?;
    Ok(vec![it.message("c", 1, -10), it.message("a", 1, 2), it.message("b", 1, 3)])
}

async fn update(it: &Fixture<'_>) -> Outcome {
    save_times(it, 1).await?;
    let failed = |revision| QueueMessage { failure_count: 123, ..it.message("a", revision, 1) };
    it.apply(SAVE(failed(1))).await?;
    it.expect_queue(&[failed(2)]).await
}

async fn update_order(it: &Fixture<'_>) -> Outcome {
    it.persist(vec![it.save_message("a", 0, 0), it.save_message("b", 0, 1)]).await?;
    it.apply(it.save_message("b", 1, -1)).await?;
    it.expect_queue(&[it.message("b", 2, -1), it.message("a", 1, 0)]).await
}

async fn keep_envelope(it: &Fixture<'_>) -> Outcome {
    save_times(it, 1).await?;
    let mut changed = it.message("a", 1, 0);
    changed.envelope.causation_id = "changed".to_owned();
    it.apply(SAVE(changed)).await?;
    expect_revision(it, 2).await
}

async fn conflicts(it: &Fixture<'_>, make: Make, stored: u64, given: u64) -> Outcome {
    save_times(it, stored).await?;
    it.expect_conflict(make(QueueMessage { failure_count: 1, ..it.message("a", given, 1) })).await;
    expect_revision(it, stored).await
}

async fn without_handler(it: &Fixture<'_>) -> Outcome {
    let mut message = it.message("a", 0, 0);
    message.envelope.source_handler = Identity::default();
    message.envelope.source_instance_id.clear();
    it.apply(SAVE(message.clone())).await?;
    it.expect_queue(&[QueueMessage { revision: 1, ..message }]).await
}

async fn remove_only(it: &Fixture<'_>) -> Outcome {
    save_times(it, 1).await?;
    it.apply(REMOVE(it.message("a", 1, 0))).await?;
    it.expect_queue(&[]).await
}

async fn remove_one(it: &Fixture<'_>, index: usize) -> Outcome {
    let mut queue = save_three(it).await?;
    it.apply(REMOVE(queue.remove(index))).await?;
    it.expect_queue(&queue).await
}

async fn change_concurrently(it: &Fixture<'_>) -> Outcome {
    it.persist(vec![it.save_message("a", 0, 0), it.save_message("b", 0, 0)]).await?;
    let (create, update) = (it.save_message("c", 0, 0), it.save_message("a", 1, 1));
    try_join3(it.apply(create), it.apply(update), it.apply(REMOVE(it.message("b", 1, 0)))).await?;
    it.expect_queue(&[it.message("c", 1, 0), it.message("a", 2, 1)]).await
}

async fn load(it: &Fixture<'_>, count: usize) -> Outcome {
    let mut queue = save_three(it).await?;
    queue.truncate(count);
    assert_eq!(it.store.load_queue_messages(count).await?, queue);
    Ok(())
}

async fn load_cancelled(it: &Fixture<'_>) -> Outcome {
    let queue = save_three(it).await?;
    cancel(it.store.load_queue_messages(1), queue[..1].to_vec());
    it.expect_queue(&queue).await
}
