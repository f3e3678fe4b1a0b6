//! Cases of logs.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Result, bail};
use futures::future::{join, join_all, try_join_all};
use quire_events::db::{Dialect, WriteId};
use quire_events::limits::{
    APPEND_EVENTS_MAX, FILTER_TYPES_MAX, NAME_BYTES_MAX, PAYLOAD_BYTES_MAX, TAGS_MAX,
};
use quire_events::log::{Append, Condition, Error, Event, Filter, Log, NewEvent, append_all};
use tokio::time::timeout;

use super::{event, polling, refusal};
use crate::engines::TestDb;

const CONFLICT: Result<u64, Error> = Err(Error::Conflict { append: 0, condition: 0 });

/// Opens one log through two handles.
async fn two(test: &TestDb, name: &str) -> Result<[Log; 2]> {
    Ok([Log::open(test.db.clone(), name).await?, Log::open(test.another(), name).await?])
}

/// Reads a whole log, and checks that it has no gap.
async fn whole(log: &Log) -> Result<Vec<NewEvent>> {
    let events = log.read_after(0, Filter::default()).await?.collect().await?;
    assert_eq!(positions(&events), Vec::from_iter(1..=log.head().await?));
    Ok(events.into_iter().map(|event| event.content).collect())
}

fn positions(events: &[Event]) -> Vec<u64> {
    events.iter().map(|event| event.position).collect()
}

fn none_since(filter: &Filter, after: u64) -> Vec<Condition> {
    vec![Condition::NoneSince { filter: filter.clone(), after }]
}

/// Makes the same random events each time. Their names differ only in case or a trailing space.
fn random_events(count: u64) -> Vec<NewEvent> {
    let mut state = 1_u64;
    let mut below = |bound: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) as usize % bound
    };
    let make = |n: u64| {
        let mut event = NewEvent { kind: ["a", "a ", "A"][below(3)].to_owned(), ..event() };
        event.tags =
            ["x", "x ", "X", "x"].into_iter().filter(|_| below(3) > 0).map(Into::into).collect();
        event.payload = n.to_le_bytes().to_vec().into();
        event.created_at = UNIX_EPOCH - Duration::from_micros(100) + Duration::from_micros(n);
        match below(8) {
            0 => event,
            1 => event.source("s", "i ", n),
            2 => event.source("S", "i", n),
            _ => event.source("s", "i", n).id(n.to_string()),
        }
    };
    (0..count).map(make).collect()
}

fn is_match(filter: &Filter, event: &Event) -> bool {
    let source = event.source.clone().map(|source| (source.kind, source.id));
    (filter.types.is_empty() || filter.types.contains(&event.kind))
        && filter.tags.iter().all(|tag| event.tags.contains(tag))
        && (filter.source.is_none() || filter.source == source)
}

/// Random events are read in both directions, with each combination of types, tags and source.
/// Cursors and conditions agree with a list in memory.
pub async fn filters(test: TestDb) -> Result<()> {
    let (log, events) = (Log::open(test.db.clone(), "a").await?, random_events(400));
    Log::open(test.db.clone(), "a ").await?.append(events[7..47].to_vec()).await?;
    log.append(events.clone()).await?;
    let model: Vec<_> =
        (1..).zip(events).map(|(position, content)| Event { position, content }).collect();
    let types: [&[&str]; 4] = [&[], &["a"], &["A", "a ", "A"], &["b"]];
    let tags: [&[&str]; 3] = [&[], &["x "], &["X", "x", "X"]];
    for n in 0..24 {
        let source = (n >= 12).then(|| ("s".to_owned(), "i".to_owned()));
        let filter = Filter { source, ..Filter::types(types[n % 4].to_vec()) };
        let filter = tags[n % 3].iter().copied().fold(filter, Filter::tag);
        let all: Vec<_> = model.iter().filter(|it| is_match(&filter, it)).cloned().collect();
        // From this event on, exactly the first page is left in one direction.
        let edge = all.get(63).map_or(200, |event| event.position);
        for (after, from) in [(0, edge), (edge, u64::MAX)] {
            let forward = log.read_after(after, filter.clone()).await?.collect().await?;
            let expected = all.iter().filter(|it| it.position > after);
            assert!(forward.iter().eq(expected), "{filter:?} {after}: {:?}", positions(&forward));
            let back = log.read_backward(from, filter.clone()).await?.collect().await?;
            let expected = all.iter().rev().filter(|it| it.position <= from);
            assert!(back.iter().eq(expected), "{filter:?} {from}: {:?}", positions(&back));
        }
        let last = all.last().map_or(0, |event| event.position);
        assert_eq!(log.append_if(Vec::new(), none_since(&filter, last)).await, Ok(400));
        if last > 0 {
            assert_eq!(log.append_if(Vec::new(), none_since(&filter, last - 1)).await, CONFLICT);
        }
    }
    Ok(())
}

/// Positions lie at and beyond both ends of a log. No number wraps around, and a cursor does not
/// see later events.
pub async fn extreme_positions(test: TestDb) -> Result<()> {
    let (log, all) = (Log::open(test.db.clone(), "a").await?, Filter::default);
    assert_eq!(log.read_backward(u64::MAX, all()).await?.next().await?, None);
    log.append(vec![event(); 2]).await?;
    for at in [0, 1, 2, 3, (1 << 63) - 1, 1 << 63, u64::MAX - 1, u64::MAX] {
        let forward = log.read_after(at, all()).await?.collect().await?;
        assert_eq!(positions(&forward), Vec::from_iter(at.min(2) + 1..=2));
        let back = log.read_backward(at, all()).await?.collect().await?;
        assert_eq!(positions(&back), Vec::from_iter((1..=at.min(2)).rev()));
        let result = log.append_if(Vec::new(), none_since(&all(), at)).await;
        assert_eq!(result, if at == 2 { Ok(2) } else { CONFLICT }, "after {at}");
        if at != 2 {
            assert_eq!(log.append_if(vec![event(); 3], vec![Condition::Head(at)]).await, CONFLICT);
        }
    }
    let cursor = log.read_after(0, all()).await?;
    log.append(vec![event()]).await?;
    assert_eq!((cursor.head(), cursor.collect().await?.len()), (2, 2));
    Ok(())
}

/// One append has twelve payloads of the largest size. Pages end by their bytes, and lose nothing.
pub async fn large_payloads(test: TestDb) -> Result<()> {
    let log = Log::open(test.db.clone(), "a").await?;
    let large = |n| NewEvent { payload: vec![n; PAYLOAD_BYTES_MAX].into(), ..event() };
    let events: Vec<_> = (0..12).map(large).collect();
    refusal(log.append(vec![large(0); 16]).await, "the batch has");
    assert_eq!(log.append(events.clone()).await?, 12);
    assert!(whole(&log).await? == events);
    let back = log.read_backward(6, Filter::types(["E"])).await?.collect().await?;
    assert_eq!(positions(&back), [6, 5, 4, 3, 2, 1]);
    let roomy = log.payload_bytes_max(5 << 20);
    roomy.append(vec![NewEvent::new("E", vec![0; 5 << 20]), event()]).await?;
    assert_eq!(
        positions(&roomy.read_after(12, Filter::default()).await?.collect().await?),
        [13, 14]
    );
    Ok(())
}

/// Names, tags, filters and appends are as large as allowed. They work.
pub async fn at_the_limits(test: TestDb) -> Result<()> {
    let name = |n: usize| format!("{n:04}'\"\\{}", "🦀".repeat((NAME_BYTES_MAX - 7) / 4));
    let log = Log::open(test.db.clone(), &name(0)).await?;
    let tags: Vec<_> = (0..TAGS_MAX).map(name).collect();
    let full = NewEvent { kind: name(1), tags: tags.clone(), media_type: name(2), ..event() };
    let full = full.id(name(3)).source(name(4), name(5), (1 << 63) - 1);
    let bare = NewEvent { media_type: String::new(), meta: String::new(), ..event() };
    let mut events = vec![NewEvent { payload: "".into(), ..bare }; APPEND_EVENTS_MAX];
    (events[0], events[1]) = (full, event().source("", "", 0));
    log.append(events.clone()).await?;
    assert!(whole(&log).await? == events);
    let types = (0..FILTER_TYPES_MAX).map(name).collect();
    let filter = Filter { types, tags, ..Filter::source(name(4), name(5)) };
    assert_eq!(log.append_if(vec![event()], none_since(&filter, 0)).await, CONFLICT);
    assert_eq!(positions(&log.read_after(0, filter).await?.collect().await?), [1]);
    assert_eq!(positions(&log.read_after(0, Filter::source("", "")).await?.collect().await?), [2]);
    Ok(())
}

/// Events, names and filters are malformed or too large. Each is refused with its reason, and the
/// log stays empty.
pub async fn malformed(test: TestDb) -> Result<()> {
    let (log, long) = (Log::open(test.db.clone(), "a").await?, "é".repeat(128));
    let tags = vec!["x".to_owned(); TAGS_MAX + 1];
    for (bad, text) in [
        (NewEvent::new("", "{}"), "type is empty"),
        (NewEvent::new(&long, "{}"), "type has 256 bytes"),
        (NewEvent::new("E", vec![0; PAYLOAD_BYTES_MAX + 1]), "payload has 1048577 bytes"),
        (event().id(""), "id is empty"),
        (event().id("a\0"), "id contains a NUL"),
        (event().tag(""), "tag is empty"),
        (event().source("s", &long, 1), "id has 256 bytes"),
        (event().source("s", "i", 1 << 63), "below 2^63"),
        (NewEvent { tags: tags.clone(), ..event() }, "33 tags"),
        (NewEvent { meta: "\0".to_owned(), ..event() }, "metadata contains a NUL"),
        (NewEvent { media_type: long.clone(), ..event() }, "media type has 256 bytes"),
    ] {
        assert!(matches!(refusal(log.append(vec![event(), bad]).await, text), Error::Invalid(_)));
    }
    refusal(log.append(vec![event(); APPEND_EVENTS_MAX + 1]).await, "501 events");
    for (bad, text) in [
        (Filter::types(vec!["a"; FILTER_TYPES_MAX + 1]), "1001 types"),
        (Filter::source("s", "\0"), "contains a NUL"),
        (Filter { tags, ..Filter::default() }, "33 tags"),
    ] {
        refusal(log.append_if(vec![event()], none_since(&bad, 0)).await, text);
        refusal(log.read_after(0, bad.clone()).await, text);
        refusal(log.follow(0, bad).next().await, text);
    }
    for name in ["", "\0", &long] {
        refusal(Log::open(test.db.clone(), name).await, "the log's name");
    }
    assert_eq!(whole(&log).await?, []);
    Ok(())
}

/// Appends fail at each kind of condition, also after their first event. They name the reason, and
/// leave neither a gap nor a tag.
pub async fn conditions(test: TestDb) -> Result<()> {
    let log = Log::open(test.db.clone(), "a").await?;
    let version = |n| event().source("s", "i", n);
    let mut unnumbered = version(0);
    unnumbered.source.iter_mut().for_each(|source| source.version = None);
    let mut kept = vec![version(5).id("a"), unnumbered];
    assert_eq!(log.append_if(kept.clone(), vec![Condition::Head(0)]).await?, 2);
    let taken = |n| Error::VersionTaken(version(n).source.unwrap());
    for (last, head, error) in [
        (vec![event()], 1, Error::Conflict { append: 0, condition: 1 }),
        (vec![version(5)], 2, taken(5)),
        (vec![version(4)], 2, taken(4)),
        (vec![version(7), version(6)], 2, taken(6)),
        (vec![event().id("b"), event().id("a")], 2, Error::DuplicateEvent("a".to_owned())),
        (vec![event().id("b"); 2], 2, Error::DuplicateEvent("b".to_owned())),
    ] {
        let only_if = [none_since(&Filter::default().tag("x"), 0), vec![Condition::Head(head)]];
        let events = [vec![event().tag("x")], last].concat();
        assert_eq!(log.append_if(events, only_if.concat()).await, Err(error));
    }
    kept.extend([version(6).id("a "), event().id("A"), event().id("b")]);
    assert_eq!(log.append(kept[2..].to_vec()).await?, 5);
    assert_eq!(whole(&log).await?, kept);
    assert_eq!(test.integer("SELECT count(*) FROM ev_tag").await?, 0);
    Ok(())
}

/// Four sellers sell one seat at the same time, under each kind of condition. Exactly one succeeds.
pub async fn one_seat(test: TestDb) -> Result<()> {
    let logs = two(&test, "a").await?;
    for n in 0..16 {
        let seat = format!("seat:{n}");
        let (sold, only_if) = match n % 4 {
            0 => (event().tag(&seat), none_since(&Filter::types(["E"]).tag(seat), 0)),
            1 => (event(), vec![Condition::Head(n)]),
            2 => (event().source("seat", seat, 1), Vec::new()),
            _ => (event().id(seat), Vec::new()),
        };
        let sell = |at: usize| logs[at % 2].append_if(vec![sold.clone()], only_if.clone());
        let results = join_all((0..4).map(sell)).await;
        assert_eq!(Vec::from_iter(results.iter().flatten()), [&(n + 1)], "{results:?}");
        assert!(!results.iter().any(|it| matches!(it, Err(Error::Db(_)))), "{results:?}");
    }
    assert_eq!(whole(&logs[0]).await?.len(), 16);
    Ok(())
}

/// Writers append to two logs at once, and name them in opposite orders. Each write is whole, once,
/// and has its heads and its conflict in the caller's order.
pub async fn several_logs(test: TestDb) -> Result<()> {
    let ([a, other], [b, _]) = (two(&test, "a").await?, two(&test, "b").await?);
    b.append(vec![event()]).await?;
    let (logs, handles) = ([a.table(), b.table()], [&**a.database(), &**other.database()]);
    let to = |at: usize, only_if| Append { log: logs[at], events: vec![event()], only_if };
    let both = |first: usize| vec![to(first, Vec::new()), to(1 - first, Vec::new())];
    let ids = [(); 12].map(|()| WriteId::random());
    let write = |n: usize| append_all(handles[n % 2], &ids[n], both(n % 2), None);
    let heads = try_join_all((0..12).map(write)).await?;
    for (n, heads) in heads.iter().enumerate() {
        assert_eq!(heads[n % 2] + 1, heads[1 - n % 2]);
    }
    assert_eq!(try_join_all((0..12).map(write)).await?, heads);
    let (id, stale) = (WriteId::random(), vec![to(1, vec![Condition::Head(0)]), to(0, Vec::new())]);
    refusal(append_all(handles[0], &id, stale, None).await, "condition 1 of append 1 does not");
    refusal(append_all(handles[0], &id, [both(0), both(0)].concat(), None).await, "occurs twice");
    assert_eq!((whole(&a).await?.len(), whole(&b).await?.len()), (12, 13));
    Ok(())
}

/// Many callers append at once through one handle, first all valid, then with an invalid event and
/// a duplicate among them. Only those two fail, and each of the others gets its own position.
pub async fn combined(test: TestDb) -> Result<()> {
    let log = Log::open(test.db.clone(), "a").await?;
    let events = |n: usize| match n {
        25 => vec![event(), NewEvent::new("", "")],
        30 => vec![event(), event().id("0.0")],
        _ => (0..=n % 3).map(|at| event().id(format!("{n}.{at}"))).collect(),
    };
    let mut results = join_all((0..20).map(|n| log.append(events(n)))).await;
    results.extend(join_all((20..40).map(|n| log.append(events(n)))).await);
    let (all, mut count) = (whole(&log).await?, 0);
    for (n, result) in results.into_iter().enumerate() {
        match (n, result) {
            (25, result) => assert!(matches!(result, Err(Error::Invalid(_)))),
            (30, result) => assert_eq!(result, Err(Error::DuplicateEvent("0.0".to_owned()))),
            (_, result) => {
                assert!(all[..result? as usize].ends_with(&events(n)), "caller {n}");
                count += events(n).len();
            }
        }
    }
    assert_eq!(all.len(), count);
    Ok(())
}

/// Plain SQL tries to change, delete or replace an event, or to add one beyond the head. The
/// database refuses, and the next append works.
pub async fn append_only(test: TestDb) -> Result<()> {
    let log = Log::open(test.db.clone(), "a").await?;
    log.append(vec![event()]).await?;
    let last = match test.db.dialect() {
        Dialect::Postgres => "TRUNCATE ev_event",
        _ => "REPLACE INTO ev_event VALUES(1, 1, NULL, 'F', NULL, NULL, NULL, 0, '', '[]', '', '')",
    };
    let add = "INSERT INTO ev_event VALUES(1, 2, NULL, 'F', NULL, NULL, NULL, 0, '', '[]', '', '')";
    for sql in ["UPDATE ev_event SET type = 'F'", "DELETE FROM ev_event", last, add] {
        let result = test.execute(sql).await;
        assert!(result.is_err(), "{sql} has passed");
        refusal(result, "events are append-only");
    }
    log.append(vec![event()]).await?;
    assert_eq!(whole(&log).await?, [event(), event()]);
    Ok(())
}

/// An operator deletes a log's row by SQL, and its events stay. The next log begins empty, and
/// takes appends.
pub async fn after_a_deleted_row(test: TestDb) -> Result<()> {
    Log::open(test.db.clone(), "a").await?.append(vec![event(), event()]).await?;
    test.execute("DELETE FROM ev_log").await?;

    let log = Log::open(test.db.clone(), "b").await?;
    log.append(vec![event()]).await?;
    assert_eq!(whole(&log).await?, [event()]);
    Ok(())
}

/// A follower gives its calls up at all stages while another handle appends. It still gets each
/// matching event once and in order. One that is ahead of the log is told so.
pub async fn follower(test: TestDb) -> Result<()> {
    let [log, other] = two(&test, "a").await?;
    let error = Error::BeyondHead { position: 1, head: 0 };
    assert_eq!(log.follow(1, Filter::default()).next().await, Err(error));
    let three = [event().tag("x"), event(), event().tag("x")];
    other.append(three.iter().cycle().take(120).cloned().collect()).await?;
    let mut follower = log.follow(1, Filter::default().tag("x"));
    let append = async {
        for _ in 0..10 {
            other.append(three.to_vec()).await.unwrap();
        }
    };
    let follow = async {
        for position in (2..=150).filter(|position| position % 3 != 2) {
            let mut patience = Duration::from_micros(100);
            let event = loop {
                match timeout(patience, follower.next()).await {
                    Ok(event) => break event.unwrap(),
                    Err(_) => patience *= 2,
                }
            };
            assert_eq!(event.position, position);
        }
    };
    join(append, follow).await;
    Ok(())
}

/// A follower shares a loop with a timer that is faster than its polling, so each wait is given up.
/// It still learns of another handle's event.
pub async fn impatient_follower(test: TestDb) -> Result<()> {
    let log = Log::open(test.another_with(polling(Duration::from_millis(500))), "a").await?;
    let other = Log::open(test.db.clone(), "a").await?;
    let mut follower = log.follow(0, Filter::default());
    other.append(vec![event()]).await?;
    follower.next().await?;
    other.append(vec![event()]).await?;
    for _ in 0..100 {
        if let Ok(event) = timeout(Duration::from_millis(300), follower.next()).await {
            assert_eq!(event?.position, 2);
            return Ok(());
        }
    }
    bail!("the follower never polled")
}
