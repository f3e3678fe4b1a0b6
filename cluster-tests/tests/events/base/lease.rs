//! Cases of leases. Most owners have a clock of their own.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result};
use futures::future::try_join_all;
use quire_events::checkpoint::{self, Checkpoint, Progress};
use quire_events::clock::{Clock, ManualClock};
use quire_events::db::{Access, Dialect, WriteId};
use quire_events::lease::{self, Fence, Lease, LeaseOptions, Loss};
use quire_events::log::{self, Append, Log, Plan, append_all};
use tokio::sync::watch;
use tokio::time::timeout;

use super::{HOUR, event, refusal};
use crate::engines::TestDb;
use crate::projectors::bank::Spy;

const TTL: u64 = 100;

/// A manual clock that tells the latest second for which a lease has waited.
struct Watched(ManualClock, watch::Sender<u64>);

#[quire_events::async_trait]
impl Clock for Watched {
    fn now(&self) -> SystemTime {
        self.0.now()
    }

    fn monotonic(&self) -> Duration {
        self.0.monotonic()
    }

    async fn sleep_until(&self, time: Duration) {
        self.1.send_modify(|latest| *latest = time.as_secs().max(*latest));
        self.0.sleep_until(time).await;
    }
}

impl Watched {
    fn advance(&self, seconds: u64) {
        self.0.advance(Duration::from_secs(seconds));
    }

    /// Advances by half of the time to live, and waits until the owner has noted its renewal.
    async fn renew(&self) -> Result<()> {
        self.advance(TTL / 2);
        let next = self.monotonic().as_secs() + TTL / 2;
        self.1.subscribe().wait_for(|latest| *latest >= next).await?;
        Ok(())
    }
}

/// Tries to take the lease through a new handle, with a clock that starts at this second.
async fn acquire(test: &TestDb, second: u64) -> Result<Option<(Lease, Arc<Watched>)>> {
    let clock = ManualClock::new(UNIX_EPOCH + Duration::from_secs(second));
    let clock = Arc::new(Watched(clock, watch::Sender::default()));
    let options = LeaseOptions { ttl: Duration::from_secs(TTL), clock: clock.clone() };
    Ok(Lease::acquire(test.another(), "a", &options).await?.map(|lease| (lease, clock)))
}

async fn take(test: &TestDb, second: u64) -> Result<(Lease, Arc<Watched>)> {
    acquire(test, second).await?.with_context(|| format!("the lease is held at second {second}"))
}

fn one_event(log: &Log) -> Vec<Append<'_>> {
    vec![Append { log: log.table(), events: vec![event()], only_if: Vec::new() }]
}

async fn append(log: &Log, fence: &Fence) -> Result<Vec<u64>, log::Error> {
    append_all(&**log.database(), &WriteId::random(), one_event(log), Some(fence)).await
}

/// An owner renews after each half of the time to live, and then pauses. It stops after three
/// quarters, and a rival gets the lease only after the whole time.
pub async fn lease_renewal(test: TestDb) -> Result<()> {
    let log = Log::open(test.db.clone(), "a").await?;
    let (lease, clock) = take(&test, 0).await?;
    for _ in 0..3 {
        clock.renew().await?;
    }
    assert_eq!(lease.loss(), None);
    clock.advance(TTL * 3 / 4);
    assert_eq!((lease.loss(), lease.lost().await), (Some(Loss::Expired), Loss::Expired));
    assert!(acquire(&test, TTL * 5 / 2 - 1).await?.is_none());
    // There is no other owner yet.
    assert_eq!(append(&log, lease.fence()).await?, [1]);
    take(&test, TTL * 5 / 2).await?;
    Ok(())
}

/// An owner's clock stands still while a rival takes over. The old owner cannot write, learns of
/// the loss at its renewal, and does not disturb the rival by a release.
pub async fn lease_takeover(test: TestDb) -> Result<()> {
    let log = Log::open(test.db.clone(), "a").await?;
    let ((old, clock), (new, _)) = (take(&test, 0).await?, take(&test, TTL).await?);
    assert!(new.fence().number() > old.fence().number());
    assert_eq!((old.loss(), append(&log, old.fence()).await), (None, Err(log::Error::Fenced)));
    let (checkpoint, to) = (Checkpoint::new("c", ""), || Progress { position: 1, state: None });
    let stale = checkpoint.save(&*test.db, 0, to(), Some(old.fence())).await;
    assert_eq!(stale, Err(checkpoint::Error::Fenced));
    let moved = checkpoint.save(&*test.db, 7, to(), Some(new.fence())).await;
    assert_eq!(moved, Err(checkpoint::Error::Moved));
    clock.advance(TTL / 2);
    assert_eq!(old.lost().await, Loss::Expired);
    old.release().await?;
    assert!(acquire(&test, TTL).await?.is_none());
    checkpoint.save(&*test.db, 0, to(), Some(new.fence())).await?;
    assert_eq!(append(&log, new.fence()).await?, [1]);
    Ok(())
}

/// Four rivals want a lease that is new, and then one that was released. Each time one gets it,
/// with a higher number. A release ends the fence.
pub async fn lease_rivals(test: TestDb) -> Result<()> {
    let (log, mut number) = (Log::open(test.db.clone(), "a").await?, 0);
    for _ in 0..3 {
        let results = try_join_all((0..4).map(|_| acquire(&test, 1))).await?;
        let mut owners: Vec<_> = results.into_iter().flatten().collect();
        assert_eq!(owners.len(), 1);
        let (lease, _) = owners.remove(0);
        let fence = lease.fence().clone();
        assert!(fence.number() > number);
        number = fence.number();
        lease.release().await?;
        assert_eq!(append(&log, &fence).await, Err(log::Error::Fenced));
    }
    refusal(Lease::acquire(test.db, "", &LeaseOptions::default()).await, "name is empty");
    Ok(())
}

/// A transaction has passed the fence and is still open. A takeover waits for its commit. On
/// PostgreSQL, a renewal does not.
pub async fn lease_waits_for_write(test: TestDb) -> Result<()> {
    let log = Log::open(test.db.clone(), "a").await?;
    let (lease, clock) = take(&test, 0).await?;
    let (_, batch) = Plan::new(one_event(&log), Some(lease.fence()))?;
    let mut tx = test.db.begin(Access::Write).await?;
    tx.run(batch).await?;
    if test.db.dialect() == Dialect::Postgres {
        clock.renew().await?;
    }
    let mut takeover = Box::pin(take(&test, 2 * TTL));
    // A slow machine can only make this check pass.
    assert!(timeout(Duration::from_millis(200), &mut takeover).await.is_err());
    tx.commit(Vec::new()).await?;
    takeover.await?;
    assert_eq!(
        (log.head().await?, append(&log, lease.fence()).await),
        (1, Err(log::Error::Fenced))
    );
    Ok(())
}

/// An owner with the system's clock gets its expiry from the database. An operator lists the lease,
/// and ends it. The fence then refuses the owner, and the next owner need not wait.
pub async fn lease_operator(test: TestDb) -> Result<()> {
    let (db, log) = (&*test.db, Log::open(test.db.clone(), "a").await?);
    let options = LeaseOptions { ttl: HOUR, ..LeaseOptions::default() };
    let spy = Spy::new(test.db.clone());
    let old = Lease::acquire(spy.clone(), "a.b", &options).await?.context("it is held")?;
    let largest = Duration::from_micros(spy.largest.load(SeqCst));
    assert!(largest <= HOUR, "the owner has sent its time of day");
    let listed = lease::list(db).await?.remove(0);
    assert_eq!((&*listed.name, listed.fence), ("a.b", old.fence().number()));
    assert!(HOUR / 2 < listed.expires_in && listed.expires_in <= HOUR, "{:?}", listed.expires_in);
    let fence: Fence = old.fence().to_string().parse()?;
    assert_eq!((fence.lease(), append(&log, &fence).await?), ("a.b", vec![1]));
    assert_eq!([lease::revoke(db, "a.b").await?, lease::revoke(db, "a.b").await?], [true, false]);
    assert!(lease::list(db).await?.is_empty());
    assert_eq!(append(&log, &fence).await, Err(log::Error::Fenced));
    let new = Lease::acquire(test.another(), "a.b", &options).await?.context("it is held")?;
    assert!(new.fence().number() > fence.number());
    Ok(())
}
