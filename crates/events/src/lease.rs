//! A lease gives a name one owner at a time. Its [`Fence`] protects the owner's writes.
//!
//! The owner renews the lease after half of its time to live. If no renewal has succeeded after
//! three quarters, the owner counts the lease as lost. After the whole time, another may take it.
//!
//! *Invariant*: each new owner and each release raises the fence's number. A write checks that
//! number in its own transaction. So a former owner can never commit, whatever the clocks say.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::AbortHandle;

use crate::backoff::Backoff;
use crate::clock::{Clock, SystemClock, to_micros};
use crate::db::{Database, DbError, Dialect, Done, Statement, WriteId};
use crate::limits::{self, NAME_BYTES_MAX};

/// Longest time to live. It keeps all sums of times in range.
const TTL_MAX: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Most writes of one [`Lease::acquire`].
const TAKES_MAX: u32 = 3;

/// Settings of a lease.
#[derive(Clone)]
pub struct LeaseOptions {
    /// Time to live: how long others wait after the owner has died. Zero selects the default.
    pub ttl: Duration,
    /// Source of time.
    pub clock: Arc<dyn Clock>,
}

impl LeaseOptions {
    /// The default time to live.
    pub const DEFAULT_TTL: Duration = Duration::from_secs(10);
}

impl Default for LeaseOptions {
    fn default() -> LeaseOptions {
        LeaseOptions { ttl: LeaseOptions::DEFAULT_TTL, clock: Arc::new(SystemClock) }
    }
}

/// Proof of one ownership of a lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fence {
    lease: String,
    number: u64,
    /// A restore of the database can make a number come again. These random bytes never do.
    owner: [u8; 16],
}

impl Fence {
    /// Returns the number, which is higher for each later owner.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Returns a statement that makes its batch fail unless this ownership is still the newest.
    /// A takeover then waits until the batch's transaction has ended.
    pub fn check(&self, dialect: Dialect) -> Statement {
        self.bind(format!("SELECT 1 FROM ev_lease WHERE {IS_OWNED}{}", dialect.key_lock()))
            .expect(1)
    }

    fn bind(&self, sql: String) -> Statement {
        Statement::new(sql).bind(&self.lease).bind(self.number).bind(&self.owner[..])
    }
}

const IS_OWNED: &str = "name = ?1 AND fence = ?2 AND owner = ?3";

/// Reason why an owner has lost its lease.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Loss {
    /// The lease was not renewed in time, or has another owner.
    #[error("the lease has expired")]
    Expired,
    /// Each renewal failed until the time was over. Holds the last error.
    #[error("the lease could not be renewed: {0}")]
    RenewalFailed(DbError),
}

/// An ownership. A task renews it. After a drop without [`Lease::release`], the lease expires.
pub struct Lease {
    held: Arc<Held>,
    renewals: AbortHandle,
}

struct Held {
    db: Arc<dyn Database>,
    fence: Fence,
    ttl: Duration,
    clock: Arc<dyn Clock>,
    renewed: Mutex<Renewed>,
    /// The first reason of the loss. It never changes afterwards.
    loss: watch::Sender<Option<Loss>>,
}

struct Renewed {
    /// Start of the last successful renewal, on the monotonic clock.
    at: Duration,
    /// Error of the last attempt since then.
    error: Option<DbError>,
}

impl Lease {
    /// Takes the lease `name`. Returns `None` if it has an owner and has not expired.
    pub async fn acquire(
        db: Arc<dyn Database>,
        name: &str,
        options: &LeaseOptions,
    ) -> Result<Option<Lease>, DbError> {
        limits::check_name("the lease's name", name, NAME_BYTES_MAX).map_err(DbError::Refused)?;
        let ttl = if options.ttl.is_zero() { LeaseOptions::DEFAULT_TTL } else { options.ttl };
        let (ttl, clock, owner) =
            (ttl.min(TTL_MAX), options.clock.clone(), WriteId::random().bytes());
        let mut attempts = 0;
        let (at, number) = loop {
            let at = clock.monotonic();
            let Some(number) = take(&*db, name, owner, clock.now(), ttl).await? else {
                return Ok(None);
            };
            attempts += 1;
            // A write that has waited for a new leader may have used up the lease's time.
            if clock.monotonic() < at + ttl / 2 || attempts == TAKES_MAX {
                break (at, number);
            }
        };
        let fence = Fence { lease: name.to_owned(), number, owner };
        let (renewed, loss) = (Mutex::new(Renewed { at, error: None }), watch::Sender::default());
        let held = Arc::new(Held { db, fence, ttl, clock, renewed, loss });
        let renewals = tokio::spawn(held.clone().keep_renewed()).abort_handle();
        Ok(Some(Lease { held, renewals }))
    }

    /// Returns the fence for the owner's writes.
    pub fn fence(&self) -> &Fence {
        &self.held.fence
    }

    /// Returns the reason if the lease is lost. It is up to date right after a pause of the process.
    pub fn loss(&self) -> Option<Loss> {
        self.held.loss()
    }

    /// Waits until the lease is lost.
    pub async fn lost(&self) -> Loss {
        // The wait cannot fail, because `self` holds the sender.
        let _ = self.held.loss.subscribe().wait_for(Option::is_some).await;
        self.loss().unwrap_or(Loss::Expired)
    }

    /// Notes that a write was refused at the fence. Returns the reason of the loss.
    pub fn note_fenced(&self) -> Loss {
        self.held.lose(Loss::Expired)
    }

    /// Gives the lease up, so that another owner need not wait. A later owner is not disturbed.
    pub async fn release(self) -> Result<(), DbError> {
        self.renewals.abort();
        let Held { db, fence, ttl, clock, .. } = &*self.held;
        let sql = format!("UPDATE ev_lease SET fence = fence + 1, expires_at = 0 WHERE {IS_OWNED}");
        let id = WriteId::random();
        tokio::select! {
            biased;
            written = db.write(&id, fence.bind(sql).into()) => written.map(drop),
            // The lease has expired by itself.
            () = clock.sleep_until(clock.monotonic() + *ttl) => Ok(()),
        }
    }
}

/// Takes a lease that has expired, or that `owner` has already. Returns the fence's number.
async fn take(
    db: &dyn Database,
    name: &str,
    owner: [u8; 16],
    now: SystemTime,
    ttl: Duration,
) -> Result<Option<u64>, DbError> {
    let create = db.dialect().unless_present("INSERT INTO ev_lease(name) VALUES(?1)", "name");
    let take = "UPDATE ev_lease SET owner = ?2, fence = fence + 1, expires_at = ?3 \
                WHERE name = ?1 AND (expires_at <= ?4 OR owner = ?2)";
    let take = Statement::new(take).bind(name).bind(&owner[..]).bind(to_micros(now + ttl));
    let statements = vec![
        Statement::new(create).bind(name),
        take.bind(to_micros(now)).expect(1),
        Statement::new("SELECT fence FROM ev_lease WHERE name = ?1").bind(name),
    ];
    match db.write(&WriteId::random(), statements.into()).await {
        Err(DbError::Unmet { .. }) => Ok(None),
        done => Done::number(&done?, 2).map(Some),
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.renewals.abort();
    }
}

impl Held {
    /// Returns the time at which the owner stops, on the monotonic clock.
    fn deadline(&self) -> Duration {
        self.renewed.lock().at + self.ttl * 3 / 4
    }

    fn loss(&self) -> Option<Loss> {
        if self.clock.monotonic() >= self.deadline() {
            let error = self.renewed.lock().error.clone();
            return Some(self.lose(error.map_or(Loss::Expired, Loss::RenewalFailed)));
        }
        self.loss.borrow().clone()
    }

    /// Notes the loss. Returns its first reason.
    fn lose(&self, mut why: Loss) -> Loss {
        self.loss.send_if_modified(|loss| {
            let is_first = loss.is_none();
            if is_first {
                tracing::warn!(lease = self.fence.lease, %why, "a lease is lost");
            }
            why = loss.get_or_insert(why.clone()).clone();
            is_first
        });
        why
    }

    async fn keep_renewed(self: Arc<Held>) {
        while self.loss().is_none() {
            tokio::select! {
                biased;
                () = self.clock.sleep_until(self.deadline()) => {}
                () = self.renew_when_due() => {}
            }
        }
    }

    /// Returns after a renewal, or after the loss.
    async fn renew_when_due(&self) {
        let mut due = self.renewed.lock().at + self.ttl / 2;
        for failures in 1.. {
            self.clock.sleep_until(due).await;
            if self.loss().is_some() {
                return;
            }
            let (at, now) = (self.clock.monotonic(), self.clock.now());
            let sql =
                format!("UPDATE ev_lease SET expires_at = ?4 WHERE {IS_OWNED} AND expires_at > ?5");
            let renew = self.fence.bind(sql).bind(to_micros(now + self.ttl)).bind(to_micros(now));
            match self.db.write(&WriteId::random(), renew.expect(1).into()).await {
                Ok(_) => return *self.renewed.lock() = Renewed { at, error: None },
                Err(DbError::Unmet { .. }) => return drop(self.lose(Loss::Expired)),
                Err(error) => self.renewed.lock().error = Some(error),
            }
            due = self.clock.monotonic() + Backoff::SHORT.pause(failures);
        }
    }
}
