//! Cases that hold for each event store.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Result;
use futures::TryStreamExt as _;
use parking_lot::Mutex;
use quire_events::db::Statement;
use quire_events::projections::Operator::*;
use quire_events::projections::{
    AggregateId, Effects, Matcher, Message, Query, QueryExecutor, Uuid,
};
use quire_events::{BoxError, async_trait};
use serde_json::{Value, json};

use super::bank::{Credited, Deposited, Subject, change, deposit, refused, registry};

/// `TestHasStream`, and the errors of `Create`. A stream is found only by its exact name.
pub async fn streams_have_exact_names(it: Subject) -> Result<()> {
    let (store, all) = (&it.store, Matcher::default());
    assert!(store.has_stream(it.stream).await?);
    refused(store.create(it.stream).await, "goengine: stream already exists");
    for name in ["other", &it.stream.to_uppercase(), &format!("{} ", it.stream), "%"] {
        assert!(!store.has_stream(name).await?, "{name}");
        refused(store.load(name, 1, None, &all).await, "goengine: unknown stream");
        refused(store.append_to(name, &[deposit(1)]).await, "goengine: unknown stream");
    }
    for name in ["", "a\0", &"a".repeat(256)] {
        refused(store.create(name).await, "goengine: invalid argument: streamName");
        assert!(!store.has_stream(name).await?);
    }
    // Two streams share neither numbers, nor ids of messages, nor versions.
    let other = Subject::create(store.clone(), "O'ther; --").await?;
    let message = [change(AggregateId::random(), 1)];
    for stream in [&it, &other] {
        assert!(stream.all().await?.is_empty());
        stream.append(&message).await?;
        assert_eq!(stream.numbers(1, None, &all).await?, [1]);
    }
    Ok(())
}

/// `TestAppendTo`. The numbers follow the order of the input, and each message comes back the same.
pub async fn an_append_keeps_order_and_content(it: Subject) -> Result<()> {
    let id = AggregateId::random();
    let odd = json!({ "é'\"\\😀": [null, true, 0.1, 1.0, i64::MIN, u64::MAX, { "": " " }] });
    let mut messages = [change(id, 1), deposit(7).with_metadata("odd", odd), change(id, 40_000)];
    for (message, micros) in messages.iter_mut().zip([1_700_000_000_123_456, 0, 1]) {
        message.created_at = UNIX_EPOCH + Duration::from_micros(micros);
    }
    for part in [&messages[..0], &messages[..2], &messages[2..]] {
        it.append(part).await?;
    }
    let show = |it: &Message, no: u64| {
        (no, it.uuid, it.created_at, it.metadata.clone(), it.get::<Deposited>().unwrap().0)
    };
    let loaded = Vec::from_iter(it.all().await?.iter().map(|(it, no)| show(it, *no)));
    assert_eq!(loaded, Vec::from_iter(messages.iter().zip(1..).map(|(it, no)| show(it, no))));
    Ok(())
}

/// `TestLoad`, with two aggregates of five events each. A position beyond the end loads nothing.
pub async fn a_load_selects_by_number_count_and_metadata(it: Subject) -> Result<()> {
    const INJECTION: &str = "';''; DROP DATABASE events_orders_load; --";
    let ids = [AggregateId::random(), AggregateId::random()];
    for id in ids {
        let make = |version| change(id, version).with_metadata("less_than_4", version < 4);
        let messages = (1..=5).map(|version| make(version).with_metadata(INJECTION, "ok"));
        it.append(&Vec::from_iter(messages)).await?;
    }
    let all = Matcher::default;
    let of = |id: AggregateId| all().with("_aggregate_id", Equals, id.to_string());
    let (first, version) = (|| of(ids[0]), "_aggregate_version");
    let middle = first().with(version, GreaterThanEquals, 2).with(version, LowerThanEquals, 4);
    let rows: &[(u64, Option<usize>, Matcher, &[u64])] = &[
        (0, None, all(), &[1, 2, 3, 4, 5, 6, 7, 8, 9, 10]),
        (9, None, all(), &[9, 10]),
        (6, None, all(), &[6, 7, 8, 9, 10]),
        (0, None, first(), &[1, 2, 3, 4, 5]),
        (0, None, first().with(version, Equals, 2), &[2]),
        (0, None, all().with(version, Equals, 1), &[1, 6]),
        (0, None, middle, &[2, 3, 4]),
        (0, None, first().with("less_than_4", Equals, true), &[1, 2, 3]),
        (0, None, first().with("less_than_4", Equals, false), &[4, 5]),
        (0, None, of(AggregateId::random()), &[]),
        (0, None, first().with(INJECTION, Equals, "ok"), &[1, 2, 3, 4, 5]),
        (0, None, all().with("unknown", Equals, "ok"), &[]),
        (0, None, all().with("unknown", NotEquals, "ok"), &[]),
        (0, Some(2), all(), &[1, 2]),
        (7, Some(2), of(ids[1]).with("_aggregate_type", Equals, "account"), &[7, 8]),
        (2, Some(1), all().with(version, Equals, 1), &[6]),
        (0, Some(0), all(), &[]),
        (10, Some(usize::MAX), all(), &[10]),
        (11, None, all(), &[]),
        (u64::MAX, None, all(), &[]),
    ];
    for (from, count, matcher, expected) in rows {
        let found = it.numbers(*from, *count, matcher).await?;
        assert_eq!(found, *expected, "{from} {count:?} {matcher:?}");
    }
    let wrong = all().with("a", GreaterThan, true);
    refused(it.numbers(1, None, &wrong).await, "goengine: incompatible metadata.Matcher");
    Ok(())
}

/// The largest append is read in several pages. An open stream does not show a later append.
pub async fn a_long_load_ends_where_it_began(it: Subject) -> Result<()> {
    let messages = Vec::from_iter((1..=501).map(|n| deposit(n).with_metadata("rest", n % 2)));
    refused(it.append(&messages).await, "messages in the append");
    it.append(&messages[..500]).await?;
    let open = it.store.load(it.stream, 1, None, &Matcher::default()).await?;
    it.append(&messages[500..]).await?;
    let numbers: Vec<_> = open.map_ok(|(_, no)| no).try_collect().await?;
    assert_eq!(numbers, Vec::from_iter(1..=500));
    let even = Matcher::default().with("rest", Equals, 0);
    assert_eq!(it.numbers(3, Some(200), &even).await?, Vec::from_iter((4..=402).step_by(2)));
    Ok(())
}

/// The errors of `AppendTo`. One bad message refuses the whole append, and leaves no gap.
pub async fn a_refused_append_keeps_nothing(it: Subject) -> Result<()> {
    let id = AggregateId::random();
    let (stored, good) = ([change(id, 1), deposit(1)], change(id, 2));
    it.append(&stored).await?;
    let with = |key, value: Value| change(id, 3).with_metadata(key, value);
    let deep = (0..40).fold(json!(1), |inner, _| json!([inner]));
    for (bad, text) in [
        (stored[0].clone(), "has the message"),
        (stored[1].clone(), "has the message"),
        (change(id, 1), "has reached version 1"),
        (change(id, 2), "has reached version 2"),
        (Message { uuid: good.uuid, ..deposit(1) }, "has the message"),
        (Message { uuid: Uuid::nil(), ..deposit(1) }, "no or empty message UUID was provided"),
        (change(id, 0), "a changed event must have a version number greater than zero"),
        (with("_aggregate_version", json!("3")), "was expected to be of type"),
        (with("_aggregate_id", json!(3)), "was expected to be of type"),
        (with("_aggregate_id", json!("x")), "an aggregate.ID must be a valid UUID"),
        (with("_aggregate_type", json!(null)), "_aggregate_type is not set or nil"),
        (with("text", json!(["\0"])), "NUL"),
        (with("\0", json!(1)), "NUL"),
        (with("deep", deep), "levels"),
    ] {
        refused(it.append(&[good.clone(), bad]).await, text);
    }
    it.append(&[good]).await?;
    assert_eq!(it.numbers(1, None, &Matcher::default()).await?, [1, 2, 3]);
    Ok(())
}

/// Sums deposits and notes its calls. The amounts 0, 13 and 99 make it fail, panic and write.
#[derive(Clone, Default)]
pub struct Sum {
    pub names: &'static [&'static str],
    pub calls: Arc<Mutex<Vec<u64>>>,
}

#[async_trait]
impl Query for Sum {
    type State = u64;

    fn handled(&self) -> &[&str] {
        self.names
    }

    async fn handle(&self, sum: &mut u64, it: &Message, out: &mut Effects) -> Result<(), BoxError> {
        let amount = it.get::<Deposited>().unwrap().0;
        self.calls.lock().push(amount);
        *sum += amount;
        match amount {
            0 => return Err("world".into()),
            13 => std::panic::resume_unwind(Box::new("evil")),
            99 => out.push(Statement::new("SELECT 1")),
            _ => {}
        }
        Ok(())
    }
}

/// `TestQueryExecutor`. It skips other events, keeps its state, and repeats events only after a
/// reset.
pub async fn a_query_sees_each_event_once(it: Subject) -> Result<()> {
    let sum = Sum { names: &["deposited"], ..Sum::default() };
    let mut executor = QueryExecutor::new(it.store.clone(), it.stream, registry(), sum.clone())?;
    assert_eq!(*executor.run().await?, 0);
    it.append(&[deposit(100), Message::new(Credited(50)), deposit(10)]).await?;
    assert_eq!(*executor.run().await?, 110);
    assert_eq!(*executor.run().await?, 110);
    it.append(&[deposit(5)]).await?;
    assert_eq!(*executor.run().await?, 115);
    executor.reset();
    assert_eq!(*executor.run().await?, 115);
    assert_eq!(*sum.calls.lock(), [100, 10, 5, 100, 10, 5]);
    Ok(())
}

pub async fn instances_create_a_stream_at_once(it: Subject) -> Result<()> {
    let name = format!("{}_shared", it.stream);
    futures::future::try_join_all((0..6).map(|_| it.store.create_if_missing(&name))).await?;
    Ok(it.store.append_to(&name, &[deposit(1)]).await?)
}
