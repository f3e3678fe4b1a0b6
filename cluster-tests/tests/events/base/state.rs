//! Cases of checkpoints, snapshots and erasure.

use anyhow::Result;
use futures::future::{join_all, try_join_all};
use quire_events::BoxError;
use quire_events::checkpoint::{self, Checkpoint, Progress};
use quire_events::erasure::{self, Keys};
use quire_events::limits::PAYLOAD_BYTES_MAX;
use quire_events::log::{Event, Filter, Log, NewEvent};
use quire_events::snapshot::{self, Aggregate, Loaded};
use serde::{Deserialize, Serialize};

use super::refusal;
use crate::engines::TestDb;

/// Four workers save a checkpoint from the same position. One succeeds, and its state is kept.
pub async fn checkpoints(test: TestDb) -> Result<()> {
    let (checkpoint, handles) = (Checkpoint::new("c", "p"), [test.db.clone(), test.another()]);
    let (db, mut from) = (&*test.db, 0);
    for position in [5, u64::MAX, 1] {
        let to = |n: usize| Progress { position, state: Some(vec![0xff; n].into()) };
        let save = |n: usize| checkpoint.save(&*handles[n % 2], from, to(n), None);
        let results = join_all((0..4).map(save)).await;
        let moved = results.iter().filter(|it| **it == Err(checkpoint::Error::Moved)).count();
        let saved = results.iter().position(Result::is_ok).map(to);
        assert_eq!((moved, saved), (3, Some(checkpoint.load(db).await?)), "{results:?}");
        from = position;
    }
    for (name, part) in [("c", ""), ("c", "p "), ("C", "p")] {
        assert_eq!(Checkpoint::new(name, part).load(db).await?, Progress::default());
    }
    let large = Progress { position: 2, state: Some(vec![0; PAYLOAD_BYTES_MAX + 1].into()) };
    refusal(checkpoint.save(db, 1, large, None).await, "the limit is");
    refusal(Checkpoint::new("", "").save(db, 0, Progress::default(), None).await, "is empty");
    checkpoint.remove(db).await?;
    refusal(checkpoint.save(db, 1, Progress::default(), None).await, "not at the expected");
    assert_eq!(checkpoint.load(db).await?, Progress::default());
    Ok(())
}

/// An aggregate that keeps a share of each amount.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Shares<const FORMAT: u32>(Vec<f64>);

impl<const FORMAT: u32> Aggregate for Shares<FORMAT> {
    const KIND: &str = "shares";
    const FORMAT: u32 = FORMAT;

    fn apply(&mut self, event: &Event) -> Result<(), BoxError> {
        self.0.push(str::from_utf8(&event.payload)?.parse::<f64>()? / f64::from(FORMAT));
        Ok(())
    }
}

fn amounts(id: &str, versions: std::ops::Range<u64>) -> Vec<NewEvent> {
    versions.map(|n| NewEvent::new("E", n.to_string()).source("shares", id, n)).collect()
}

/// Loads an aggregate, and checks its version and the number of replayed events.
async fn load<const F: u32>(log: &Log, id: &str, counts: (u64, u64)) -> Result<Loaded<Shares<F>>> {
    let loaded = snapshot::load(log, id).await?;
    assert_eq!((loaded.version, loaded.replayed), counts);
    Ok(loaded)
}

/// An aggregate is loaded with a snapshot, and with one that is late, of another format, unreadable
/// or forgotten. The state is always the same.
pub async fn snapshots(test: TestDb) -> Result<()> {
    let log = Log::open(test.db.clone(), "a").await?;
    let empty = load::<1>(&log, "i", (0, 0)).await?;
    snapshot::save(&log, &empty).await?;
    log.append([amounts("j", 1..3), amounts("i", 1..4)].concat()).await?;
    snapshot::save(&log, &load::<1>(&log, "i", (3, 3)).await?).await?;
    snapshot::save(&log, &empty).await?;
    load::<1>(&log, "i", (3, 0)).await?;
    load::<1>(&log, "j", (2, 2)).await?;
    load::<1>(&Log::open(test.db.clone(), "b").await?, "i", (0, 0)).await?;
    log.append(amounts("i", 4..5)).await?;
    assert_eq!(load::<1>(&log, "i", (4, 1)).await?.state.0, [1.0, 2.0, 3.0, 4.0]);
    snapshot::save(&log, &load::<2>(&log, "i", (4, 4)).await?).await?;
    assert_eq!(load::<2>(&log, "i", (4, 0)).await?.state.0, [0.5, 1.0, 1.5, 2.0]);
    test.execute("UPDATE ev_checkpoint SET state = '{'").await?;
    snapshot::save(&log, &load::<2>(&log, "i", (4, 4)).await?).await?;
    load::<2>(&log, "i", (4, 0)).await?;
    snapshot::forget::<Shares<2>>(&log, "i").await?;
    assert_eq!(load::<2>(&log, "i", (4, 4)).await?.state.0, [0.5, 1.0, 1.5, 2.0]);
    log.append(vec![NewEvent::new("E", "x").source("shares", "i", 5)]).await?;
    refusal(snapshot::load::<Shares<1>>(&log, "i").await, "the event at position 7");
    Ok(())
}

/// A state has fractions that need all their digits. Its snapshot gives exactly the same numbers.
pub async fn snapshot_of_fractions(test: TestDb) -> Result<()> {
    let log = Log::open(test.db.clone(), "a").await?;
    log.append(amounts("i", 1..31)).await?;
    let replayed = load::<11>(&log, "i", (30, 30)).await?;
    snapshot::save(&log, &replayed).await?;
    assert_eq!(load::<11>(&log, "i", (30, 0)).await?.state, replayed.state);
    Ok(())
}

/// Two handles seal a new person's data at once, and one of them erases the person. That data is
/// gone for both. The log and the other person's data stay.
pub async fn erasure(test: TestDb) -> Result<()> {
    let log = Log::open(test.db.clone(), "a").await?;
    let keys = [Keys::open(test.db.clone()).await?, Keys::open(test.another()).await?];
    let data = [("ann", "a secret"), ("ann", ""), ("ann", "a secret"), ("ann ", "another")];
    let seal = |n: usize| keys[n % 2].seal(data[n].0, data[n].1.as_bytes());
    let sealed = try_join_all((0..4).map(seal)).await?;
    assert!(sealed[0] != sealed[2] && !sealed[0].windows(6).any(|part| part == b"secret"));
    log.append(sealed.iter().map(|bytes| NewEvent::new("E", bytes.clone())).collect()).await?;
    for is_erased in [false, true, true] {
        let events = log.read_after(0, Filter::default()).await?.collect().await?;
        assert!(events.iter().map(|event| &event.payload).eq(&sealed));
        for (event, (subject, text)) in events.iter().zip(data) {
            let expected = (!is_erased || subject != "ann").then(|| text.into());
            assert_eq!(keys[1].unseal(&event.payload).await?, expected);
        }
        keys[0].erase("ann").await?;
    }
    keys[0].erase("bob").await?;
    for subject in ["ann", "bob"] {
        assert_eq!(keys[1].seal(subject, b"").await, Err(erasure::Error::Erased(subject.into())));
    }
    Ok(())
}

/// Sealed bytes are cut or changed at each offset, or name another subject. None of them opens.
pub async fn damaged_seal(test: TestDb) -> Result<()> {
    let keys = Keys::open(test.db.clone()).await?;
    let sealed = keys.seal("b", b"data").await?;
    keys.seal("c", b"data").await?;
    for at in 0..sealed.len() {
        assert_eq!(keys.unseal(&sealed[..at]).await, Err(erasure::Error::Damaged), "cut at {at}");
        let mut changed = sealed.clone();
        changed[at] ^= 1;
        assert_eq!(keys.unseal(&changed).await, Err(erasure::Error::Damaged), "changed at {at}");
    }
    let unknown = [&[1, 1, b'z'], &sealed[3..]].concat();
    assert_eq!(keys.unseal(&unknown).await, Err(erasure::Error::NoKey("z".to_owned())));
    let longest = keys.seal(&"x".repeat(255), b"data").await?;
    assert_eq!(keys.unseal(&longest).await?, Some(b"data".to_vec()));
    for subject in ["", "\0", &"x".repeat(256)] {
        refusal(keys.seal(subject, b"").await, "the subject");
        refusal(keys.erase(subject).await, "the subject");
    }
    Ok(())
}
