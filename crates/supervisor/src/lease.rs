//! The lease: the right to run the program. The supervisor counts it from when it *sent* a request,
//! and the leader from when it answered. So it ends here first.
//!
//! *Invariant*: a lease that has ended here stays ended, and all further output stays paused.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until};

use quire_base::limits::SUPERVISOR_LEASE;
use quire_base::{DatabaseName, Randomness as _, SplitMix, millis};
use quire_client::wire::code;
use quire_client::wire::supervisor::{SupervisorAction, SupervisorRequest, SupervisorResponse};
use quire_client::{Client, DriverError, SupervisorConnection};

/// Time limit of a request about the lease. It leaves room for a second one before the lease ends.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);

/// This is also how long a request to hand the program to another machine may go unnoticed.
const RENEW_EVERY: Duration = Duration::from_millis(500);

/// The part of the lease that is not used here, because two clocks may run at different rates.
const DRIFT_MAX: Duration = Duration::from_secs(1);

/// The program had to end, although it has done nothing wrong. It may start again.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct ProgramStopped(pub String);

/// A supervisor, as the cluster knows it.
#[derive(Clone)]
pub(crate) struct Supervisor {
    pub client: Client,
    id: u64,
    pub databases: Vec<DatabaseName>,
}

impl Supervisor {
    pub(crate) fn new(client: Client, databases: Vec<DatabaseName>) -> Supervisor {
        Supervisor { client, id: SplitMix::from_system().next_u64(), databases }
    }

    pub(crate) fn request(
        &self,
        of: &[DatabaseName],
        action: SupervisorAction,
    ) -> SupervisorRequest {
        let databases = of.iter().map(|name| name.as_str().into()).collect();
        SupervisorRequest { supervisor: self.id, databases, action }
    }

    pub(crate) async fn send_action(
        &self,
        action: SupervisorAction,
    ) -> Result<SupervisorResponse, DriverError> {
        let request = self.request(&self.databases, action);
        SupervisorConnection::new(self.client.clone()).send(request, REQUEST_TIMEOUT).await
    }
}

/// True for an error that a retry would get too.
pub(crate) fn is_permanent(error: &DriverError) -> bool {
    use code::{AUTH, CANTOPEN, ERROR, FENCED, PARSE};
    matches!(error, DriverError::Sqlite { code: AUTH | CANTOPEN | ERROR | FENCED | PARSE, .. })
}

/// Returns the time on a clock that also runs while the machine sleeps.
pub(crate) fn now() -> Duration {
    clock_gettime(ClockId::Boottime).try_into().unwrap_or_default()
}

pub(crate) struct ProgramLease {
    /// On the clock of [`now`]. 0 after the end.
    until_ms: AtomicU64,
    /// The first reason for the end.
    ended: watch::Sender<Option<ProgramStopped>>,
    /// The error of the last renewal, if that has failed.
    failure: Mutex<Option<String>>,
    pub handover: Notify,
}

impl ProgramLease {
    /// Starts to renew the lease that was asked for at `requested_at`, and granted with `granted`.
    pub(crate) fn start_renewing(
        supervisor: &Supervisor,
        requested_at: Duration,
        granted: &SupervisorResponse,
    ) -> Arc<ProgramLease> {
        let lease = Arc::new(ProgramLease {
            until_ms: AtomicU64::new(end_ms(requested_at)),
            ended: watch::Sender::new(None),
            failure: Mutex::default(),
            handover: Notify::new(),
        });
        let for_task = lease.clone();
        let supervisor = supervisor.clone();
        let granted = granted.clone();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                _ = for_task.ended() => {}
                why = for_task.wait_for_expiry() => for_task.end(why),
                why = for_task.renew(&supervisor, &granted) => for_task.end(why),
            }
        });
        lease
    }

    pub(crate) fn is_valid(&self) -> bool {
        millis(now()) < self.until_ms.load(Ordering::SeqCst)
    }

    /// Ends the lease, so that all further output stays paused.
    pub(crate) fn end(&self, why: impl std::fmt::Display) {
        self.until_ms.store(0, Ordering::SeqCst);
        self.ended.send_modify(|first| _ = first.get_or_insert(ProgramStopped(format!("{why:#}"))));
    }

    pub(crate) async fn ended(&self) -> ProgramStopped {
        let mut ended = self.ended.subscribe();
        let why = ended.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        why.unwrap_or_else(|| ProgramStopped("the lease has ended".to_owned()))
    }

    async fn wait_for_expiry(&self) -> String {
        while self.is_valid() {
            sleep(RENEW_EVERY / 5).await;
        }
        let cause = self.failure.lock().take().map(|why| format!(": {why}")).unwrap_or_default();
        format!("the lease has run out, so another machine may run the program{cause}")
    }

    /// Returns only with the reason why the lease is lost.
    async fn renew(&self, supervisor: &Supervisor, granted: &SupervisorResponse) -> String {
        loop {
            let requested_at = now();
            let next = Instant::now() + RENEW_EVERY;
            match supervisor.send_action(SupervisorAction::Renew).await {
                Ok(renewed) => {
                    let ids = |of: &SupervisorResponse| {
                        Vec::from_iter(of.databases.iter().map(|it| it.at.database))
                    };
                    if ids(&renewed) != ids(granted) {
                        return "a database was replaced, as by a restore".to_owned();
                    }
                    let extend =
                        |until_ms| (millis(now()) < until_ms).then_some(end_ms(requested_at));
                    // If it has run out meanwhile, `wait_for_expiry` says so.
                    let _ = self.until_ms.fetch_update(Ordering::SeqCst, Ordering::SeqCst, extend);
                    *self.failure.lock() = None;
                    if renewed.must_hand_over {
                        self.handover.notify_one();
                    }
                }
                Err(error) if is_permanent(&error) => return error.to_string(),
                Err(error) => *self.failure.lock() = Some(error.to_string()),
            }
            sleep_until(next).await;
        }
    }
}

fn end_ms(requested_at: Duration) -> u64 {
    millis(requested_at + SUPERVISOR_LEASE - DRIFT_MAX)
}
