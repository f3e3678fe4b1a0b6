//! A conductor's plug-ins after a restore, and at an event of an unknown type.

use std::sync::Arc;

use anyhow::Result;
use parking_lot::Mutex;
use quire_events::backoff::Backoff;
use quire_events::conductor::{
    ApplyError, Codec, Commit, Conductor, Db, Error, Message, Plugins, Reactor, StatefulProcessor,
    TxReadOnly,
};
use quire_events::poison::State;
use quire_events::projections::admin;
use quire_events::{BoxError, async_trait, log};

use super::backup::Backup;
use super::world::{Item, Store};
use crate::engines::TestDb;

const ADDED: Option<&[&str]> = Some(&["Added"]);

/// A reactor or a processor that notes its amounts. An event that was not decoded counts as 0.
struct Tally {
    id: i32,
    types: Option<&'static [&'static str]>,
    seen: Mutex<Vec<u64>>,
}

impl Tally {
    fn new(id: i32, types: Option<&'static [&'static str]>) -> Arc<Tally> {
        Arc::new(Tally { id, types, seen: Mutex::default() })
    }

    fn seen(&self) -> Vec<u64> {
        self.seen.lock().clone()
    }
}

#[async_trait]
impl Reactor for Tally {
    fn projection_id(&self) -> i32 {
        self.id
    }

    async fn react(&self, event: &Message, _: &mut TxReadOnly<'_>) -> Result<(), BoxError> {
        self.seen.lock().push(event.get().copied().unwrap_or(0));
        Ok(())
    }

    fn event_types(&self) -> Option<&[&str]> {
        self.types
    }

    fn backoff(&self) -> Backoff {
        Backoff::SHORT
    }
}

#[async_trait]
impl StatefulProcessor for Tally {
    async fn apply<'a>(&'a self, assumed: u64, event: &Message) -> Result<Commit<'a>, ApplyError> {
        if assumed != self.seen().len() as u64 {
            return Err(ApplyError::OutOfSync);
        }
        let amount: u64 = event.get().copied().unwrap_or(0);
        Ok(Box::pin(async move {
            self.seen.lock().push(amount);
            Ok(())
        }))
    }

    async fn version(&self) -> Result<u64, BoxError> {
        Ok(self.seen().len() as u64)
    }

    fn event_types(&self) -> Option<&[&str]> {
        self.types
    }
}

async fn start(
    test: &TestDb,
    processor: Option<&Arc<Tally>>,
    reactor: Option<&Arc<Tally>>,
) -> Result<Conductor> {
    let mut plugins = Plugins::default();
    plugins.stateful.extend(processor.map(|it| it.clone() as Arc<dyn StatefulProcessor>));
    plugins.reactors.extend(reactor.map(|it| it.clone() as Arc<dyn Reactor>));
    let db = Db::open_named(test.db.clone(), &Store::Conductor.name()).await?;
    Ok(Conductor::new(db, Codec::new("").register::<u64>("Added"), plugins).await?)
}

fn is_rewound<T>(result: Result<T, Error>) -> bool {
    matches!(result, Err(Error::Log(log::Error::BeyondHead { position: 2, .. })))
}

/// Two instances have a lost event in their processors. One looks at once, and both look after a
/// restarted instance has appended past that event. Neither judges a new event by the lost one.
pub async fn a_restore_stops_a_stateful_processor(test: TestDb) -> Result<()> {
    let tallies = [(); 3].map(|()| Tally::new(0, None));
    let early = start(&test, Some(&tallies[0]), None).await?;
    let late = start(&test, Some(&tallies[1]), None).await?;
    early.append(&1_u64).await?;
    let backup = Backup::take(&test).await?;
    early.append(&2_u64).await?;
    late.sync().await?;
    backup.restore(&test).await?;
    assert!(is_rewound(early.sync().await));
    let restarted = start(&test, Some(&tallies[2]), None).await?;
    restarted.append(&3_u64).await?;
    restarted.append(&4_u64).await?;
    for conductor in [&early, &late] {
        assert!(is_rewound(conductor.append(&5_u64).await));
        assert!(is_rewound(conductor.sync().await));
        assert!(is_rewound(conductor.version().await));
    }
    assert_eq!(tallies.map(|it| it.seen()), [vec![1, 2], vec![1, 2], vec![1, 3, 4]]);
    Ok(())
}

/// Another program appends an unknown type. Plug-ins that name their types go on, also when another
/// processor fails. A reactor that wants all types stops, until the operator skips the event.
pub async fn poison_stops_only_the_plugins_that_want_it(test: TestDb) -> Result<()> {
    for item in [Item::Added(1), Item::Frozen(2)] {
        Store::Conductor.append(test.db.clone(), item).await?;
    }
    let (processor, reactor) = (Tally::new(0, ADDED), Tally::new(1, ADDED));
    let conductor = start(&test, Some(&processor), Some(&reactor)).await?;
    conductor.append(&3_u64).await?;
    conductor.sync().await?;
    assert_eq!((processor.seen(), reactor.seen()), (vec![1, 0, 3], vec![1, 3]));

    let (processor, reactor) = (Tally::new(0, None), Tally::new(2, ADDED));
    let synced = start(&test, Some(&processor), Some(&reactor)).await?.sync().await;
    assert!(matches!(synced, Err(Error::Stateful(_))), "{synced:?}");
    assert_eq!((processor.seen(), reactor.seen()), (vec![1], vec![1, 3]));

    let (db, name, reactor) = (&*test.db, "Conductor/3", Tally::new(3, None));
    let conductor = start(&test, None, Some(&reactor)).await?;
    assert!(matches!(conductor.sync().await, Err(Error::Reactor(3, _))));
    let poison = admin::poison(db, name).await?.remove(0);
    assert_eq!((poison.position, &*poison.kind, poison.state), (2, "Frozen", State::Stopped));
    assert!(poison.error.contains("not registered"), "{poison:?}");
    let listed = admin::list_reactors(db).await?.into_iter();
    let listed = Vec::from_iter(listed.map(|it| (it.name, it.active.lag, it.active.failed)));
    assert_eq!((listed.len(), &listed[2]), (3, &(name.to_owned(), 2, 1)));
    admin::skip(db, name, 2, "of another program").await?;
    conductor.sync().await?;
    assert_eq!(reactor.seen(), [1, 3]);
    Ok(())
}
