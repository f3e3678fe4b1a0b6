//! Cases beyond the test suite of Verity, the Go library whose persistence API this module follows.

use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use futures::future::join_all;

use super::fixtures::{
    Fixture, HANDLER, Outcome, Table, aggregate, catch_panic, conflict, missing_process, process,
    table,
};
use crate::limits::{BATCH_OPERATIONS_MAX, NAME_BYTES_MAX, PAGE_EVENTS_MAX, PAYLOAD_BYTES_MAX};
use crate::persistence::{
    BatchResult, Envelope, Error, Event, Identity, Operation, ProcessInstance, QueueMessage,
};

pub(super) const CASES: Table = table! {
    86 "a batch that fails late keeps nothing" => fail_late(),
    87 "a failed batch undoes its updates and removals" => undo_changes(),
    88 "the first failing operation is the cause" => first_cause(),
    89 "an operation sees the earlier ones of its batch" => remove_timeout_twice(),
    90 "an empty batch commits nothing" => empty_batch(),
    91 "an event's id is unique" => duplicate_event(),
    92 "an event of another application is refused" => foreign_event(),
    93 "an envelope needs a message id" => invalid(|it| it.message_id.clear()),
    94 "an envelope needs a causation id" => invalid(|it| it.causation_id.clear()),
    95 "an envelope needs a correlation id" => invalid(|it| it.correlation_id.clear()),
    96 "an application needs a name" => invalid(|it| it.source_application.name.clear()),
    97 "an application needs a key" => invalid(|it| it.source_application.key.clear()),
    98 "a handler needs a name" => invalid(|it| it.source_handler.name.clear()),
    99 "a handler needs a key" => invalid(|it| it.source_handler.key.clear()),
    100 "an instance needs a handler" => invalid(|it| it.source_handler = Identity::default()),
    101 "an envelope needs a time of creation" => invalid(|it| it.created_at.clear()),
    102 "an envelope needs a portable name" => invalid(|it| it.portable_name.clear()),
    103 "an envelope needs a media type" => invalid(|it| it.media_type.clear()),
    104 "a timeout needs an instance" => invalid(schedule_without_instance),
    105 "an id has no NUL" => invalid(|it| it.message_id.push('\0')),
    106 "an id has a size limit" => invalid(|it| it.message_id = "x".repeat(NAME_BYTES_MAX + 1)),
    107 "a message's data has a size limit" => invalid(|it| it.data = data(PAYLOAD_BYTES_MAX + 1)),
    108 "a process's state has a size limit" => large_state(),
    109 "a batch has a limit of operations" => many_operations(),
    110 "two operations on one entity panic" => same_entity(),
    111 "all fields of an envelope are kept" => round_trip(fill_fields),
    112 "optional fields of an envelope may be empty" => round_trip(clear_fields),
    113 "a stored offset 0 is like a missing one" => offset_zero(),
    114 "the highest numbers do not overflow" => highest_numbers(),
    115 "messages of one time keep the order of their first saves" => queue_ties(),
    116 "times before 1970 are kept and ordered" => early_times(),
    117 "applications do not see each other" => isolated(),
    118 "a result does not see later events" => snapshot(),
    119 "a result may be longer than a page" => long_result(),
    120 "a list of types is a set, and an empty one selects nothing" => type_sets(),
    121 "names that differ by case or a last space are different" => similar_names(),
    122 "data is there after the store is opened again" => reopen(),
    123 "one of many concurrent saves of a revision wins" => race(),
    124 "concurrent batches each get their own result" => concurrent_batches(),
};

fn data(bytes: usize) -> Bytes {
    (0..=255).cycle().take(bytes).collect()
}

/// Saves one record of each kind, and raises its revision or offset from `revision`.
fn save_each(it: &Fixture<'_>, revision: u64) -> Vec<Operation> {
    vec![
        Operation::save_aggregate(aggregate("aggregate", revision)),
        it.save_event(&format!("event {revision}")),
        Operation::save_process(process("process", revision)),
        Operation::save_message(it.timeout("timeout", "process", revision)),
        Operation::save_offset("source", revision, revision + 1),
    ]
}

/// Checks that the store has exactly the records of `count` batches of [`save_each`].
async fn expect_each(it: &Fixture<'_>, count: u64) -> Outcome {
    let events: Vec<_> = (0..count).map(|at| it.event(&format!("event {at}"), at)).collect();
    assert_eq!(it.store.next_event_offset().await?, count);
    assert_eq!(it.by_type(&["A"], 0).await?, events);
    assert_eq!(it.by_source("a", None).await?, events);
    it.expect_aggregate(aggregate("aggregate", count)).await?;
    let saved = (count > 0).then(|| process("process", count));
    it.expect_process(saved.unwrap_or_else(|| missing_process("process"))).await?;
    it.expect_queue((count > 0).then(|| it.timeout("timeout", "process", count)).as_slice())
        .await?;
    it.expect_offset("source", count).await
}

/// Sends `bad` after good operations to an empty store, which must refuse all of them.
async fn expect_invalid(it: &Fixture<'_>, bad: Vec<Operation>) -> Outcome {
    let answer = it.persist([save_each(it, 0), bad].concat()).await.map(drop);
    assert!(matches!(answer, Err(Error::Invalid(_))), "wanted Error::Invalid, got {answer:?}");
    expect_each(it, 0).await
}

async fn fail_late(it: &Fixture<'_>) -> Outcome {
    let stale = Operation::save_offset("other", 1, 2);
    for revision in 0..2 {
        let batch = [save_each(it, revision), vec![stale.clone()]].concat();
        assert_eq!(it.persist(batch).await, Err(conflict(stale.clone())));
        expect_each(it, revision).await?;
        it.persist(save_each(it, revision)).await?;
    }
    expect_each(it, 2).await
}

async fn undo_changes(it: &Fixture<'_>) -> Outcome {
    it.persist(save_each(it, 0)).await?;
    let stale = Operation::save_offset("source", 0, 2);
    for change in [
        it.save_message("timeout", 1, 5),
        Operation::remove_message(it.timeout("timeout", "process", 1)),
        Operation::remove_process(process("process", 1)),
    ] {
        assert_eq!(it.persist(vec![change, stale.clone()]).await, Err(conflict(stale.clone())));
        expect_each(it, 1).await?;
    }
    Ok(())
}

async fn first_cause(it: &Fixture<'_>) -> Outcome {
    let mut stale = save_each(it, 0);
    it.persist(stale.clone()).await?;
    for _ in 0..stale.len() {
        let wanted = match &stale[0] {
            Operation::SaveEvent(_) => Error::DuplicateEvent("event 0".to_owned()),
            other => conflict(other.clone()),
        };
        let batch = [vec![it.save_event("good")], stale.clone()].concat();
        assert_eq!(it.persist(batch).await, Err(wanted));
        stale.rotate_left(1);
    }
    expect_each(it, 1).await
}

async fn remove_timeout_twice(it: &Fixture<'_>) -> Outcome {
    it.persist(save_each(it, 0)).await?;
    let end = Operation::remove_process(process("process", 1));
    let remove = Operation::remove_message(it.timeout("timeout", "process", 1));
    assert_eq!(it.persist(vec![end.clone(), remove.clone()]).await, Err(conflict(remove.clone())));
    expect_each(it, 1).await?;
    let save = |id| Operation::save_message(it.timeout(id, "process", 0));
    it.persist(vec![remove, save("before"), end, save("after")]).await?;
    it.expect_queue(&[it.timeout("after", "process", 1)]).await
}

async fn empty_batch(it: &Fixture<'_>) -> Outcome {
    assert_eq!(it.persist(Vec::new()).await?, BatchResult::default());
    expect_each(it, 0).await
}

async fn duplicate_event(it: &Fixture<'_>) -> Outcome {
    it.persist(save_each(it, 0)).await?;
    let again = Envelope { portable_name: "B".to_owned(), ..it.envelope("event 0") };
    let batch = [save_each(it, 1), vec![Operation::save_event(again)]].concat();
    assert_eq!(it.persist(batch).await, Err(Error::DuplicateEvent("event 0".to_owned())));
    expect_each(it, 1).await
}

async fn foreign_event(it: &Fixture<'_>) -> Outcome {
    let mut message = it.message("a", 0, 0);
    message.envelope.source_application.key = "foreign".to_owned();
    expect_invalid(it, vec![Operation::save_event(message.envelope.clone())]).await?;
    // The queue accepts the same envelope.
    it.apply(Operation::save_message(message.clone())).await?;
    it.expect_queue(&[QueueMessage { revision: 1, ..message }]).await
}

fn schedule_without_instance(envelope: &mut Envelope) {
    envelope.scheduled_for = envelope.created_at.clone();
    envelope.source_instance_id.clear();
}

async fn invalid(it: &Fixture<'_>, damage: fn(&mut Envelope)) -> Outcome {
    let mut message = it.message("a", 0, 0);
    damage(&mut message.envelope);
    expect_invalid(it, vec![Operation::save_event(message.envelope.clone())]).await?;
    expect_invalid(it, vec![Operation::save_message(message)]).await
}

async fn large_state(it: &Fixture<'_>) -> Outcome {
    let mut large = process("large", 0);
    large.packet.data = data(PAYLOAD_BYTES_MAX + 1);
    expect_invalid(it, vec![Operation::save_process(large.clone())]).await?;
    large.packet.data.truncate(PAYLOAD_BYTES_MAX);
    it.apply(Operation::save_process(large.clone())).await?;
    let loaded = it.store.load_process_instance(HANDLER, "large").await?;
    assert!(loaded == ProcessInstance { revision: 1, ..large }, "the largest state has changed");
    Ok(())
}

async fn many_operations(it: &Fixture<'_>) -> Outcome {
    let numbers = save_each(it, 0).len()..=BATCH_OPERATIONS_MAX;
    expect_invalid(it, numbers.map(|number| it.save_event(&number.to_string())).collect()).await
}

async fn same_entity(it: &Fixture<'_>) -> Outcome {
    let (message, instance) = (it.message("a", 0, 0), process("a", 0));
    let save = Operation::save_aggregate(aggregate("a", 0));
    let offset = |next| Operation::save_offset("a", 0, next);
    let pairs = [
        ("handler handler a", [save, Operation::save_process(instance)]),
        ("event a", [it.save_event("a"), it.save_event("a")]),
        ("queue a", [it.save_message("a", 0, 0), Operation::remove_message(message)]),
        ("offset a", [offset(1), offset(2)]),
    ];
    for is_open in [true, false] {
        for (entity, pair) in pairs.clone() {
            let text = format!("batch contains multiple operations for the same entity ({entity})");
            let batch = [save_each(it, 0), pair.into()].concat();
            assert_eq!(catch_panic(it.persist(batch)).await, Err(text));
        }
        if is_open {
            expect_each(it, 0).await?;
            it.store.close().await?;
        }
    }
    Ok(())
}

fn fill_fields(envelope: &mut Envelope) {
    envelope.message_id = "x".repeat(NAME_BYTES_MAX);
    envelope.source_instance_id = "'\"\\%_?1 ü 🦀".to_owned();
    envelope.portable_name = envelope.source_instance_id.clone();
    envelope.scheduled_for = "2021-02-03T04:05:06.000000007-03:30".to_owned();
    envelope.source_site = Some(Identity::new("site name", "site key"));
    envelope.data = data(256);
}

fn clear_fields(envelope: &mut Envelope) {
    envelope.source_instance_id.clear();
    envelope.description.clear();
    envelope.data.clear();
}

async fn round_trip(it: &Fixture<'_>, change: fn(&mut Envelope)) -> Outcome {
    let mut message = it.message("a", 0, 0);
    change(&mut message.envelope);
    let envelope = message.envelope.clone();
    let save = Operation::save_message(message.clone());
    // The second event differs by its instance, which an empty id must not match.
    let other = Envelope { portable_name: "B".to_owned(), ..it.envelope("b") };
    let events = [envelope.clone(), other].map(Operation::save_event);
    it.persist([events.into(), vec![save]].concat()).await?;
    let wanted = [Event { offset: 0, envelope: envelope.clone() }];
    assert_eq!(it.by_type(&[&envelope.portable_name], 0).await?, wanted);
    assert_eq!(it.by_source(&envelope.source_instance_id, None).await?, wanted);
    it.expect_queue(&[QueueMessage { revision: 1, ..message }]).await
}

async fn step_through(it: &Fixture<'_>, offsets: &[u64]) -> Outcome {
    let mut current = 0;
    for &next in offsets {
        it.apply(Operation::save_offset("a", current, next)).await?;
        it.expect_offset("a", next).await?;
        it.expect_conflict(Operation::save_offset("a", next ^ 1, 7)).await;
        current = next;
    }
    Ok(())
}

async fn offset_zero(it: &Fixture<'_>) -> Outcome {
    step_through(it, &[0, 0, 5, 5, 0, 3]).await
}

async fn highest_numbers(it: &Fixture<'_>) -> Outcome {
    const MIDDLE: u64 = 1 << 63;
    step_through(it, &[MIDDLE - 1, MIDDLE, u64::MAX - 1, u64::MAX, 1]).await?;
    it.persist(save_each(it, 0)).await?;
    for high in [MIDDLE - 1, MIDDLE, MIDDLE + 1, u64::MAX] {
        it.expect_conflict(Operation::save_aggregate(aggregate("aggregate", high))).await;
        it.expect_conflict(Operation::save_process(process("process", high))).await;
        it.expect_conflict(it.save_message("timeout", high, 0)).await;
        assert_eq!(it.by_type(&["A"], high).await?, [], "from offset {high}");
    }
    expect_each(it, 1).await?;
    let worn =
        |at| QueueMessage { failure_count: u32::MAX, ..it.timeout("timeout", "process", at) };
    it.apply(Operation::save_message(worn(1))).await?;
    assert_eq!(it.store.load_queue_messages(usize::MAX).await?, [worn(2)]);
    assert_eq!(it.store.load_queue_messages(0).await?, []);
    Ok(())
}

async fn queue_ties(it: &Fixture<'_>) -> Outcome {
    it.persist(vec![it.save_message("c", 0, 1), it.save_message("a", 0, 0)]).await?;
    it.persist(vec![it.save_message("d", 0, 0), it.save_message("b", 0, 0)]).await?;
    it.persist(vec![it.save_message("a", 1, 0), it.save_message("c", 1, 0)]).await?;
    let wanted = [("c", 2), ("a", 2), ("d", 1), ("b", 1)];
    it.expect_queue(&wanted.map(|(id, revision)| it.message(id, revision, 0))).await
}

async fn early_times(it: &Fixture<'_>) -> Outcome {
    let (tick, years) = (Duration::from_micros(1), Duration::from_secs(1 << 31));
    let times = [UNIX_EPOCH - years, UNIX_EPOCH - tick, UNIX_EPOCH, UNIX_EPOCH + tick];
    let queue = times.map(|time| QueueMessage::new(it.envelope(&format!("{time:?}")), time));
    it.persist([2, 0, 3, 1].map(|at| Operation::save_message(queue[at].clone())).into()).await?;
    it.expect_queue(&queue.map(|message| QueueMessage { revision: 1, ..message })).await
}

async fn isolated(it: &Fixture<'_>) -> Outcome {
    it.persist(save_each(it, 0)).await?;
    for app in [format!("{} ", it.app), it.app.to_uppercase()] {
        let other = it.open_key(&app).await?;
        expect_each(&other, 0).await?;
        let unknown = Error::UnknownMessage("event 0".to_owned());
        assert_eq!(other.by_source("a", Some("event 0")).await, Err(unknown));
        other.persist(save_each(&other, 0)).await?;
        other.persist(save_each(&other, 1)).await?;
        expect_each(&other, 2).await?;
        other.apply(Operation::remove_process(process("process", 2))).await?;
    }
    expect_each(it, 1).await
}

async fn snapshot(it: &Fixture<'_>) -> Outcome {
    let empty = it.store.load_events_by_type(&["A"], 0).await?;
    it.apply(it.save_event("a")).await?;
    let by_type = it.store.load_events_by_type(&["A"], 0).await?;
    let mut by_source = it.store.load_events_by_source(HANDLER, "a", None).await?;
    assert_eq!(by_source.next().await?, Some(it.event("a", 0)));
    it.apply(it.save_event("b")).await?;
    assert_eq!(empty.collect().await?, []);
    assert_eq!(by_type.collect().await?, [it.event("a", 0)]);
    assert_eq!(by_source.next().await?, None);
    Ok(())
}

async fn long_result(it: &Fixture<'_>) -> Outcome {
    let offsets = 0..PAGE_EVENTS_MAX as u64 + 100;
    let mut events: Vec<_> = offsets.map(|at| it.event(&at.to_string(), at)).collect();
    events.iter_mut().step_by(50).for_each(|event| event.envelope.portable_name = "B".to_owned());
    let saves: Vec<_> =
        events.iter().map(|it| Operation::save_event(it.envelope.clone())).collect();
    // The first batch has exactly as many operations as the limit allows.
    for batch in saves.chunks(BATCH_OPERATIONS_MAX) {
        it.persist(batch.to_vec()).await?;
    }
    let by_type = it.store.load_events_by_type(&["A", "B"], 1).await?;
    let by_source = it.store.load_events_by_source(HANDLER, "a", None).await?;
    it.apply(it.save_event("later")).await?;
    for (result, wanted) in [(by_type, &events[1..]), (by_source, &events[..])] {
        let loaded = result.collect().await?;
        assert_eq!(loaded.len(), wanted.len(), "the number of events");
        loaded.iter().zip(wanted).for_each(|(loaded, wanted)| assert_eq!(loaded, wanted));
    }
    Ok(())
}

async fn type_sets(it: &Fixture<'_>) -> Outcome {
    it.apply(it.save_event("a")).await?;
    assert_eq!(it.by_type(&[], 0).await?, []);
    assert_eq!(it.by_type(&["A", "unknown", "A"], 0).await?, [it.event("a", 0)]);
    Ok(())
}

async fn similar_names(it: &Fixture<'_>) -> Outcome {
    let (mut events, mut queue) = (Vec::new(), Vec::new());
    for (offset, name) in (0..).zip(["a", "A", "a ", "ä"]) {
        let mut event = it.event(name, offset);
        event.envelope.portable_name = name.to_owned();
        event.envelope.source_instance_id = name.to_owned();
        it.apply(Operation::save_process(process(name, 0))).await?;
        let batch = vec![
            Operation::save_aggregate(aggregate(name, 0)),
            Operation::save_event(event.envelope.clone()),
            Operation::save_message(it.timeout(name, name, 0)),
            Operation::save_offset(name, 0, 1),
        ];
        it.persist(batch).await?;
        events.push([event]);
        queue.push(it.timeout(name, name, 1));
    }
    for wanted in &events {
        assert_eq!(it.by_type(&[wanted[0].id()], 0).await?, wanted);
        assert_eq!(it.by_source(wanted[0].id(), None).await?, wanted);
    }
    it.apply(Operation::remove_process(process("a", 1))).await?;
    it.expect_aggregate(aggregate("a", 1)).await?;
    it.expect_queue(&queue[1..]).await
}

async fn reopen(it: &Fixture<'_>) -> Outcome {
    it.persist(save_each(it, 0)).await?;
    it.store.close().await?;
    let it = it.open_key(&it.app).await?;
    expect_each(&it, 1).await?;
    it.persist(save_each(&it, 1)).await?;
    expect_each(&it, 2).await
}

async fn race(it: &Fixture<'_>) -> Outcome {
    for revision in 0..2 {
        for save in save_each(it, revision) {
            let lost = match &save {
                Operation::SaveEvent(it) => Error::DuplicateEvent(it.envelope.message_id.clone()),
                other => conflict(other.clone()),
            };
            let answers = join_all([(); 8].map(|()| it.apply(save.clone()))).await;
            let errors: Vec<_> = answers.into_iter().filter_map(Result::err).collect();
            assert_eq!(errors, vec![lost; 7]);
        }
    }
    expect_each(it, 2).await
}

/// Runs two rounds of batches. In the second, one batch has a conflict and one has a duplicate.
async fn concurrent_batches(it: &Fixture<'_>) -> Outcome {
    let stale = Operation::save_aggregate(aggregate("0", 0));
    let batch = |number: usize| {
        let events = (0..number % 3).map(|at| it.save_event(&format!("{number}.{at}")));
        let last = match number {
            14 => stale.clone(),
            17 => it.save_event("1.0"),
            _ => Operation::save_aggregate(aggregate(&number.to_string(), 0)),
        };
        events.chain([last]).collect()
    };
    let mut results = join_all((0..10).map(|number| it.persist(batch(number)))).await;
    results.extend(join_all((10..20).map(|number| it.persist(batch(number)))).await);
    let mut wanted = Vec::new();
    for (number, result) in results.into_iter().enumerate() {
        match number {
            14 => assert_eq!(result, Err(conflict(stale.clone()))),
            17 => assert_eq!(result, Err(Error::DuplicateEvent("1.0".to_owned()))),
            _ => {
                let offsets = result?.event_offsets;
                assert_eq!(offsets.len(), number % 3, "the events of batch {number}");
                let ids = (0..number % 3).map(|at| format!("{number}.{at}"));
                let events: Vec<_> = ids.map(|id| it.event(&id, offsets[&id])).collect();
                assert!(events.is_sorted_by(|first, next| first.offset + 1 == next.offset));
                wanted.extend(events);
                it.expect_aggregate(aggregate(&number.to_string(), 1)).await?;
            }
        }
    }
    wanted.sort_by_key(|event| event.offset);
    assert_eq!(it.by_type(&["A"], 0).await?, wanted);
    Ok(())
}
