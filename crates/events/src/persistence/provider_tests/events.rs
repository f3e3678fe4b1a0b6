//! Cases for events.

use futures::future::try_join_all;

use super::fixtures::{Fixture, HANDLER, Outcome, Table, cancel, table};
use crate::persistence::{Error, Event, Identity, Operation};

const TYPES: &[&str] = &["A", "B", "C"];

pub(super) const CASES: Table = table! {
    11 "the events of a batch get consecutive offsets" => save_two(),
    12 "the result has the offsets of the batch's events" => report_offsets(),
    13 "concurrent events get different offsets" => save_concurrently(),
    14 "an empty store has the next offset 0" => next_offset(0),
    15 "an empty store has no events of a type" => empty_by_type(),
    16 "an empty store has no events of a source" => empty_by_source(),
    17 "the next offset follows the last event" => next_offset(6),
    18 "a cancelled load of the next offset does no harm" => next_offset_cancelled(),
    19 "events are selected by type" => by_type(&["C", "A"], 0, &[0, 2, 3, 5], 1),
    20 "events are selected from an offset on" => by_type(TYPES, 2, &[2, 3, 4, 5], 1),
    21 "an offset after the end selects nothing" => by_type(TYPES, 100, &[], 1),
    22 "events are read concurrently" => by_type(&["A"], 0, &[0, 3], 3),
    23 "events are selected by source" => by_source(None, &[0, 2]),
    24 "a cancelled read of a result skips no event" => next_cancelled(),
    25 "an open result can be closed" => close_result(1),
    26 "a result can be closed twice" => close_result(2),
    84 "a barrier selects only later events" => by_source(Some("0"), &[2]),
    85 "an unknown barrier is an error" => unknown_barrier(),
};

/// Makes one of six events. Its id is its offset. The last two come from another handler.
fn sample(it: &Fixture<'_>, offset: u64) -> Event {
    let mut event = it.event(&offset.to_string(), offset);
    event.envelope.portable_name = TYPES[offset as usize % 3].to_owned();
    match offset {
        1 | 3 => event.envelope.source_instance_id = "b".to_owned(),
        4.. => event.envelope.source_handler = Identity::new("other", "other"),
        _ => {}
    }
    event
}

fn samples(it: &Fixture<'_>, offsets: &[u64]) -> Vec<Event> {
    offsets.iter().map(|offset| sample(it, *offset)).collect()
}

async fn save_samples(it: &Fixture<'_>, count: u64) -> Outcome {
    let save = |offset| Operation::save_event(sample(it, offset).envelope);
    it.persist((0..count).map(save).collect()).await.map(drop)
}

async fn save_two(it: &Fixture<'_>) -> Outcome {
    save_samples(it, 2).await?;
    assert_eq!(it.by_type(TYPES, 0).await?, samples(it, &[0, 1]));
    Ok(())
}

async fn report_offsets(it: &Fixture<'_>) -> Outcome {
    for (first, second, offset) in [("z", "y", 0), ("a", "b", 2)] {
        let between = Operation::save_offset(first, 0, 1);
        let result = it.persist(vec![it.save_event(first), between, it.save_event(second)]).await?;
        let wanted = [(first.to_owned(), offset), (second.to_owned(), offset + 1)];
        assert_eq!(result.event_offsets, wanted.into());
    }
    Ok(())
}

async fn save_concurrently(it: &Fixture<'_>) -> Outcome {
    let saves = ["a", "b", "c"].map(|id| it.persist(vec![it.save_event(id)]));
    let offsets = try_join_all(saves).await?.into_iter().flat_map(|result| result.event_offsets);
    let mut wanted: Vec<Event> = offsets.map(|(id, offset)| it.event(&id, offset)).collect();
    wanted.sort_by_key(|event| event.offset);
    assert_eq!(wanted.iter().map(|event| event.offset).collect::<Vec<_>>(), [0, 1, 2]);
    assert_eq!(it.by_type(TYPES, 0).await?, wanted);
    Ok(())
}

async fn next_offset(it: &Fixture<'_>, count: u64) -> Outcome {
    save_samples(it, count).await?;
    assert_eq!(it.store.next_event_offset().await?, count);
    assert_eq!(it.store.next_event_offset().await?, count, "after an earlier load");
    Ok(())
}

async fn empty_by_type(it: &Fixture<'_>) -> Outcome {
    assert_eq!(it.by_type(TYPES, 0).await?, []);
    Ok(())
}

async fn empty_by_source(it: &Fixture<'_>) -> Outcome {
    assert_eq!(it.by_source("a", None).await?, []);
    Ok(())
}

async fn next_offset_cancelled(it: &Fixture<'_>) -> Outcome {
    save_samples(it, 6).await?;
    cancel(it.store.next_event_offset(), 6);
    assert_eq!(it.store.next_event_offset().await?, 6);
    Ok(())
}

async fn by_type(
    it: &Fixture<'_>,
    names: &[&str],
    from: u64,
    wanted: &[u64],
    readers: usize,
) -> Outcome {
    save_samples(it, 6).await?;
    let reads: Vec<_> = (0..readers).map(|_| it.by_type(names, from)).collect();
    assert_eq!(try_join_all(reads).await?, vec![samples(it, wanted); readers]);
    Ok(())
}

async fn by_source(it: &Fixture<'_>, barrier: Option<&str>, wanted: &[u64]) -> Outcome {
    save_samples(it, 6).await?;
    assert_eq!(it.by_source("a", barrier).await?, samples(it, wanted));
    Ok(())
}

async fn next_cancelled(it: &Fixture<'_>) -> Outcome {
    save_samples(it, 6).await?;
    let mut result = it.store.load_events_by_source(HANDLER, "a", None).await?;
    let first = futures::FutureExt::now_or_never(result.next());
    let mut events = Vec::from_iter(first.transpose()?.flatten());
    events.extend(result.collect().await?);
    assert_eq!(events, samples(it, &[0, 2]));
    Ok(())
}

async fn close_result(it: &Fixture<'_>, times: usize) -> Outcome {
    save_samples(it, 6).await?;
    let mut result = it.store.load_events_by_type(TYPES, 0).await?;
    assert_eq!(result.next().await?, Some(sample(it, 0)));
    (0..times).for_each(|_| result.close());
    it.apply(it.save_event("later")).await
}

async fn unknown_barrier(it: &Fixture<'_>) -> Outcome {
    save_samples(it, 6).await?;
    let wanted = Error::UnknownMessage("unknown".to_owned());
    assert_eq!(it.by_source("a", Some("unknown")).await, Err(wanted));
    Ok(())
}
