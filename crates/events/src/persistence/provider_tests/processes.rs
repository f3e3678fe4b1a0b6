//! Cases for processes.

use futures::future::try_join3;

use super::fixtures::{Fixture, HANDLER, Outcome, Table, cancel, missing_process, process, table};
use crate::persistence::{Operation, Packet, ProcessInstance, QueueMessage};

type Make = fn(ProcessInstance) -> Operation;

const SAVE: Make = Operation::save_process;
const REMOVE: Make = Operation::remove_process;

pub(super) const CASES: Table = table! {
    61 "a new process gets revision 1" => save_times(1),
    62 "a new process with a revision conflicts" => conflicts(SAVE, 0, 123),
    63 "a process's revision grows without a change" => save_times(2),
    64 "saving a process with revision 0 conflicts" => conflicts(SAVE, 2, 0),
    65 "saving a process with an old revision conflicts" => conflicts(SAVE, 2, 1),
    66 "saving a process with a future revision conflicts" => conflicts(SAVE, 2, 100),
    67 "a process is removed" => remove(),
    68 "a process is removed with only its own timeouts" => remove_timeouts(),
    69 "removing a process with revision 0 conflicts" => conflicts(REMOVE, 2, 0),
    70 "removing a process with an old revision conflicts" => conflicts(REMOVE, 2, 1),
    71 "removing a process with a future revision conflicts" => conflicts(REMOVE, 2, 100),
    72 "removing a missing process with revision 0 conflicts" => conflicts(REMOVE, 0, 0),
    73 "removing a missing process with a revision conflicts" => conflicts(REMOVE, 0, 100),
    74 "processes are added, updated and removed concurrently" => change_concurrently(),
    75 "a missing process has defaults" => save_times(0),
    76 "a process is loaded as it was last saved" => load_current(),
    77 "a cancelled load of a process does no harm" => load_cancelled(),
};

async fn expect_revision(it: &Fixture<'_>, id: &str, revision: u64) -> Outcome {
    it.expect_process(if revision == 0 { missing_process(id) } else { process(id, revision) }).await
}

async fn save_times(it: &Fixture<'_>, times: u64) -> Outcome {
    for revision in 0..times {
        it.apply(SAVE(process("a", revision))).await?;
    }
    expect_revision(it, "a", times).await
}

fn changed(revision: u64) -> ProcessInstance {
    let packet = Packet { media_type: "application/x-new".into(), data: vec![0, 255].into() };
    ProcessInstance { packet, ..process("a", revision) }
}

async fn conflicts(it: &Fixture<'_>, make: Make, stored: u64, given: u64) -> Outcome {
    save_times(it, stored).await?;
    it.expect_conflict(make(changed(given))).await;
    expect_revision(it, "a", stored).await
}

async fn remove(it: &Fixture<'_>) -> Outcome {
    save_times(it, 1).await?;
    it.apply(REMOVE(process("a", 1))).await?;
    expect_revision(it, "a", 0).await?;
    save_times(it, 1).await
}

async fn remove_timeouts(it: &Fixture<'_>) -> Outcome {
    save_times(it, 1).await?;
    let mut foreign = it.timeout("other handler", "a", 0);
    foreign.envelope.source_handler.key = "other".to_owned();
    let kept = [it.timeout("other instance", "b", 0), foreign, it.message("command", 0, 1)];
    let all = [it.timeout("1", "a", 0), it.timeout("2", "a", 0)].into_iter().chain(kept.clone());
    it.persist(all.map(Operation::save_message).collect()).await?;
    // An update cannot change which process a timeout belongs to.
    it.apply(it.save_message("2", 1, 5)).await?;
    it.apply(REMOVE(process("a", 1))).await?;
    it.expect_queue(&kept.map(|message| QueueMessage { revision: 1, ..message })).await
}

async fn change_concurrently(it: &Fixture<'_>) -> Outcome {
    it.persist(vec![SAVE(process("a", 0)), SAVE(process("b", 0))]).await?;
    let (create, update) = (SAVE(process("c", 0)), SAVE(process("a", 1)));
    try_join3(it.apply(create), it.apply(update), it.apply(REMOVE(process("b", 1)))).await?;
    expect_revision(it, "a", 2).await?;
    expect_revision(it, "b", 0).await?;
    expect_revision(it, "c", 1).await
}

async fn load_current(it: &Fixture<'_>) -> Outcome {
    save_times(it, 1).await?;
    it.apply(SAVE(changed(1))).await?;
    it.expect_process(changed(2)).await?;
    let empty = |revision| ProcessInstance { revision, ..missing_process("a") };
    it.apply(SAVE(empty(2))).await?;
    it.expect_process(empty(3)).await
}

async fn load_cancelled(it: &Fixture<'_>) -> Outcome {
    save_times(it, 1).await?;
    cancel(it.store.load_process_instance(HANDLER, "a"), process("a", 1));
    expect_revision(it, "b", 0).await?;
    expect_revision(it, "a", 1).await
}
