//! A lease gives a name one owner at a time. Its fencing token, a [`Fence`], guards its writes.
//!
//! The owner renews the lease after half of its time to live. If no renewal has succeeded after
//! three quarters, the owner counts the lease as lost. After the whole time, another may take it.
//!
//! *Invariant*: each new owner and each release raises the fence's number. A write checks that
//! number in its own transaction. So a former owner can never commit, whatever the clocks say.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::AbortHandle;

use crate::backoff::Backoff;
use crate::clock::{Clock, SystemClock, to_micros};
use crate::db::{Database, DbError, Dialect, Done, Row, Statement, WriteId};
use crate::limits::{self, NAME_BYTES_MAX};

/// Longest time to live. It keeps all sums of times in range.
pub(crate) const TTL_MAX: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Most attempts of one [`Lease::acquire`].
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

    pub(crate) fn ttl_in_effect(&self) -> Duration {
        if self.ttl.is_zero() { LeaseOptions::DEFAULT_TTL } else { self.ttl.min(TTL_MAX) }
    }
}

impl Default for LeaseOptions {
    fn default() -> LeaseOptions {
        LeaseOptions { ttl: LeaseOptions::DEFAULT_TTL, clock: Arc::new(SystemClock) }
    }
}

/// A fencing token: proof of one ownership of a lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fence {
    lease: String,
    number: u64,
    /// After a restore with a wrong clock, a number can repeat. These random bytes never do.
    owner: [u8; 16],
}

impl Fence {
    /// Returns the name of the lease.
    pub fn lease(&self) -> &str {
        &self.lease
    }

    /// Returns the number, which is higher for each later owner. It is at least the time of the
    /// takeover in microseconds, so it also grows across a restore.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Returns a statement that makes its batch fail unless this ownership is still the newest.
    /// A takeover then waits until the batch's transaction has ended.
    pub fn check(&self, dialect: Dialect) -> Statement {
        self.bind(format!("SELECT 1 FROM ev_lease WHERE {IS_OWNED}{}", dialect.key_lock()))
            .expect(1)
    }

    /// Returns a statement that renews the lease. It fails only if the token has changed: a lease
    /// that has expired, and that no one has taken, still belongs to its owner.
    pub(crate) fn renewal(
        &self,
        dialect: Dialect,
        now: Option<SystemTime>,
        ttl: Duration,
    ) -> Statement {
        let mut renew = self.bind(String::new());
        let expiry = time_after(&mut renew, dialect, now, ttl);
        renew.sql = format!("UPDATE ev_lease SET expires_at = {expiry} WHERE {IS_OWNED}").into();
        renew.expect(1)
    }

    pub(crate) fn release(&self) -> Statement {
        self.bind(format!("{END} WHERE {IS_OWNED}"))
    }

    fn bind(&self, sql: String) -> Statement {
        Statement::new(sql).bind(&self.lease).bind(self.number).bind(&self.owner[..])
    }
}

/// The text is `NUMBER.OWNER.NAME`, which the HTTP routes accept too.
impl fmt::Display for Fence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:032x}.{}", self.number, u128::from_be_bytes(self.owner), self.lease)
    }
}

impl FromStr for Fence {
    type Err = DbError;

    fn from_str(token: &str) -> Result<Fence, DbError> {
        let parse = || {
            let mut parts = token.splitn(3, '.');
            let number = parts.next()?.parse().ok()?;
            let owner = u128::from_str_radix(parts.next()?, 16).ok()?.to_be_bytes();
            Some(Fence { number, owner, lease: parts.next()?.to_owned() })
        };
        parse().ok_or_else(|| DbError::Refused("the fence is not the token of a lease".to_owned()))
    }
}

/// Returns SQL for the time `ttl` after `now`, or else after the database's present time.
fn time_after(
    statement: &mut Statement,
    dialect: Dialect,
    now: Option<SystemTime>,
    ttl: Duration,
) -> String {
    match now {
        Some(now) => statement.name_parameter(to_micros(now + ttl)),
        None => format!("{} + {}", dialect.now(), statement.name_parameter(ttl.as_micros() as u64)),
    }
}

fn now_of(clock: &dyn Clock) -> Option<SystemTime> {
    (!clock.defers_to_database()).then(|| clock.now())
}

const END: &str = "UPDATE ev_lease SET fence = fence + 1, expires_at = 0";

const IS_OWNED: &str = "name = ?1 AND fence = ?2 AND owner = ?3";

/// Reason why an owner has lost its lease.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Loss {
    /// The lease was not renewed in time, or has another owner.
    #[error("the lease has expired")]
    Expired,
    /// All renewals failed until the deadline. Holds the last error.
    #[error("the lease could not be renewed: {0}")]
    RenewalFailed(DbError),
}

/// A held lease, which a task renews. After a drop without [`Lease::release`], it expires.
pub struct Lease {
    held: Arc<Ownership>,
    renewals: AbortHandle,
}

struct Ownership {
    db: Arc<dyn Database>,
    fence: Fence,
    ttl: Duration,
    clock: Arc<dyn Clock>,
    renewed: Mutex<LastRenewal>,
    /// If set, failed renewals do not end the lease. Only a takeover by another owner does.
    survives_outages: AtomicBool,
    /// The first reason of the loss. It never changes afterwards.
    loss: watch::Sender<Option<Loss>>,
}

struct LastRenewal {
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
        let ttl = options.ttl_in_effect();
        let clock = options.clock.clone();
        let owner = WriteId::random().bytes();
        let mut attempts = 0;
        let (at, fence) = loop {
            let (at, id) = (clock.monotonic(), WriteId::random());
            let Some(fence) = take(&*db, &id, name, owner, now_of(&*clock), ttl).await? else {
                return Ok(None);
            };
            attempts += 1;
            // A write that has waited for a new leader may have used up the lease's time.
            if clock.monotonic() < at + ttl / 2 || attempts == TAKES_MAX {
                break (at, fence);
            }
        };
        let survives_outages = AtomicBool::new(false);
        let (renewed, loss) =
            (Mutex::new(LastRenewal { at, error: None }), watch::Sender::default());
        let held = Arc::new(Ownership { db, fence, ttl, clock, renewed, survives_outages, loss });
        let renewals = tokio::spawn(held.clone().keep_renewed()).abort_handle();
        Ok(Some(Lease { held, renewals }))
    }

    /// Returns the fencing token for the owner's writes.
    pub fn fence(&self) -> &Fence {
        &self.held.fence
    }

    /// Returns the reason if the lease is lost. It checks the clock, so it is right even just after
    /// the process was paused.
    pub fn loss(&self) -> Option<Loss> {
        self.held.loss()
    }

    /// Waits until the lease is lost.
    pub async fn lost(&self) -> Loss {
        // The wait cannot fail, because `self` holds the sender.
        let _ = self.held.loss.subscribe().wait_for(Option::is_some).await;
        self.loss().unwrap_or(Loss::Expired)
    }

    /// Records that a write has failed its fencing check. Returns the reason of the loss.
    pub fn mark_fenced(&self) -> Loss {
        self.held.lose(Loss::Expired)
    }

    /// Keeps the lease through outages. The owner must then check the token in every write.
    pub(crate) fn survive_outages(&self) {
        self.held.survives_outages.store(true, Ordering::Relaxed);
    }

    /// Ends the ownership for this reason, unless it has ended. Returns the first reason.
    pub(crate) fn lose(&self, why: Loss) -> Loss {
        self.held.lose(why)
    }

    /// Gives the lease up, so that another owner need not wait. A later owner is not disturbed.
    pub async fn release(self) -> Result<(), DbError> {
        self.renewals.abort();
        let Ownership { db, fence, ttl, clock, .. } = &*self.held;
        let id = WriteId::random();
        tokio::select! {
            biased;
            written = db.write(&id, fence.release().into()) => written.map(drop),
            // The lease has expired by itself.
            () = clock.sleep_until(clock.monotonic() + *ttl) => Ok(()),
        }
    }
}

/// Takes a lease that has expired, or that `owner` has already. Without `now`, the database's
/// clock decides.
pub(crate) async fn take(
    db: &dyn Database,
    id: &WriteId,
    name: &str,
    owner: [u8; 16],
    now: Option<SystemTime>,
    ttl: Duration,
) -> Result<Option<Fence>, DbError> {
    let create = db.dialect().unless_present("INSERT INTO ev_lease(name) VALUES(?1)", "name");
    let mut take = Statement::new("").bind(name).bind(&owner[..]).expect(1);
    let [now, expiry] =
        [Duration::ZERO, ttl].map(|it| time_after(&mut take, db.dialect(), now, it));
    take.sql = format!(
        "UPDATE ev_lease SET owner = ?2, expires_at = {expiry}, \
         fence = CASE WHEN fence < {now} THEN {now} ELSE fence + 1 END \
         WHERE name = ?1 AND (expires_at <= {now} OR owner = ?2)"
    )
    .into();
    let number = Statement::new("SELECT fence FROM ev_lease WHERE name = ?1").bind(name);
    match db.write(id, vec![Statement::new(create).bind(name), take, number].into()).await {
        Err(DbError::Unmet { .. }) => Ok(None),
        done => Ok(Some(Fence { lease: name.to_owned(), number: Done::number(&done?, 2)?, owner })),
    }
}

/// A lease that has an owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseInfo {
    /// Its name.
    pub name: String,
    /// Number of its fencing token.
    pub fence: u64,
    /// Time until it expires without a renewal, by the database's clock.
    pub expires_in: Duration,
}

/// Returns the first 10,000 leases that have not expired, by name.
pub async fn list(db: &dyn Database) -> Result<Vec<LeaseInfo>, DbError> {
    list_expiring_after(db, db.dialect().now()).await
}

/// Like [`list`], with the expired leases that no process has taken over. Their owners can still
/// write.
pub async fn list_with_expired(db: &dyn Database) -> Result<Vec<LeaseInfo>, DbError> {
    list_expiring_after(db, "0").await
}

async fn list_expiring_after(db: &dyn Database, time: &str) -> Result<Vec<LeaseInfo>, DbError> {
    let now = db.dialect().now();
    let sql = format!(
        "SELECT name, fence, expires_at - {now} FROM ev_lease WHERE expires_at > {time} \
         ORDER BY name LIMIT 10000"
    );
    let info = |mut row: Row| {
        let expires_in = Duration::from_micros(row.take::<i64>(2)?.try_into().unwrap_or(0));
        Ok(LeaseInfo { name: row.take(0)?, fence: row.take(1)?, expires_in })
    };
    db.read_all(Statement::new(sql)).await?.into_iter().map(info).collect()
}

/// Ends the lease of any owner now. Returns false if it was released already, or never taken.
pub async fn revoke(db: &dyn Database, name: &str) -> Result<bool, DbError> {
    let end = Statement::new(format!("{END} WHERE name = ?1 AND expires_at > 0")).bind(name);
    Ok(db.write_new(end).await?.iter().any(|done| done.rows > 0))
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.renewals.abort();
    }
}

impl Ownership {
    /// Returns the time at which the owner counts the lease as lost, on the monotonic clock.
    fn deadline(&self) -> Duration {
        self.renewed.lock().at + self.ttl * 3 / 4
    }

    fn loss(&self) -> Option<Loss> {
        if !self.survives_outages.load(Ordering::Relaxed)
            && self.clock.monotonic() >= self.deadline()
        {
            let error = self.renewed.lock().error.clone();
            return Some(self.lose(error.map_or(Loss::Expired, Loss::RenewalFailed)));
        }
        self.loss.borrow().clone()
    }

    /// Records the loss. Returns its first reason.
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

    async fn keep_renewed(self: Arc<Ownership>) {
        while self.loss().is_none() {
            let survives_outages = self.survives_outages.load(Ordering::Relaxed);
            tokio::select! {
                biased;
                () = self.clock.sleep_until(self.deadline()), if !survives_outages => {}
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
            let (at, now) = (self.clock.monotonic(), now_of(&*self.clock));
            let renew = self.fence.renewal(self.db.dialect(), now, self.ttl);
            match self.db.write_new(renew).await {
                Ok(_) => return *self.renewed.lock() = LastRenewal { at, error: None },
                Err(DbError::Unmet { .. }) => return drop(self.lose(Loss::Expired)),
                Err(error) => self.renewed.lock().error = Some(error),
            }
            due = self.clock.monotonic() + Backoff::SHORT.pause(failures);
        }
    }
}
