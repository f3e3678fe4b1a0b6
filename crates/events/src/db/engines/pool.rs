//! The pool of connections of SQLite, PostgreSQL and MariaDB.
//!
//! *Invariant*: only [`PoolGuard::give_back`] returns a connection. Dropping the guard closes it,
//! so a cancelled call cannot leave a transaction or an unread answer in the pool.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::db::{Access, DbError, Dialect, Done, PoolOptions, Row, Signals, Statement};

/// Time for which a connection beyond `idle_max` stays. Without it, a busy pool would close a
/// connection just before the next caller needs one.
const SURPLUS_KEPT: Duration = Duration::from_secs(1);

/// The part of an engine that makes connections.
#[async_trait]
pub(super) trait Connector: Send + Sync + 'static {
    fn dialect(&self) -> Dialect;

    async fn connect(&self) -> Result<Box<dyn Connection>, DbError>;

    /// Starts to report the commits of other processes to `signals`. Returns false if the engine
    /// cannot, so that watches must poll.
    fn listen(&self, _signals: &Arc<Signals>) -> bool {
        false
    }
}

#[async_trait]
pub(super) trait Connection: Send {
    /// Runs statements without parameters or rows.
    async fn command(&mut self, sql: &'static str) -> Result<(), DbError>;

    /// Runs the command that begins a transaction.
    async fn begin(&mut self, sql: &'static str, _access: Access) -> Result<(), DbError> {
        self.command(sql).await
    }

    /// Runs COMMIT or ROLLBACK.
    async fn end(&mut self, sql: &'static str) -> Result<(), DbError> {
        self.command(sql).await
    }

    /// Runs statements, until one fails or has another row count than it expects.
    async fn run(&mut self, statements: Vec<Statement>) -> Result<Vec<Done>, DbError>;

    async fn read(&mut self, query: Statement) -> Result<Vec<Row>, DbError>;
}

/// Checks a statement's row count against `expect`, and puts its `index` into the error.
pub(super) fn check_row_count(
    index: usize,
    expect: Option<u64>,
    result: Result<Done, DbError>,
) -> Result<Done, DbError> {
    match result {
        Ok(done) if expect.is_some_and(|rows| rows != done.rows) => {
            Err(DbError::Unmet { statement: index })
        }
        Err(DbError::Duplicate { .. }) => Err(DbError::Duplicate { statement: index }),
        other => other,
    }
}

/// Returns true if rustls has refused a certificate. A retry would get the same certificate.
#[cfg(any(feature = "mysql", feature = "postgres"))]
pub(super) fn is_bad_certificate(error: &std::io::Error) -> bool {
    // The application may bring its own rustls, so the type of the inner error is unknown.
    error.kind() == std::io::ErrorKind::InvalidData
        && error.to_string().contains("invalid peer certificate")
}

pub(super) struct Pool {
    pub(super) connector: Box<dyn Connector>,
    pub(super) options: PoolOptions,
    permits: Arc<Semaphore>,
    /// Unused connections, in the order of their return.
    idle: Mutex<Vec<IdlePoolEntry>>,
    /// Permit of the task that closes surplus connections.
    closer: Arc<Semaphore>,
}

struct IdlePoolEntry {
    connection: Box<dyn Connection>,
    opened: Instant,
    returned: Instant,
}

pub(super) struct PoolGuard {
    pub(super) connection: Box<dyn Connection>,
    opened: Instant,
    pool: Arc<Pool>,
    _permit: OwnedSemaphorePermit,
}

impl Pool {
    pub(super) fn new(connector: Box<dyn Connector>, options: PoolOptions) -> Arc<Pool> {
        let options = options.or_default();
        let permits = Arc::new(Semaphore::new(options.open_max.min(Semaphore::MAX_PERMITS)));
        let closer = Arc::new(Semaphore::new(1));
        Arc::new(Pool { connector, options, permits, idle: Mutex::default(), closer })
    }

    pub(super) async fn acquire(self: &Arc<Pool>) -> Result<PoolGuard, DbError> {
        let permit = self.permits.clone().acquire_owned().await;
        let permit = permit.map_err(|closed| DbError::Refused(closed.to_string()))?;
        self.close_old();
        let idle = self.idle.lock().pop();
        let (connection, opened) = match idle {
            Some(idle) => (idle.connection, idle.opened),
            None => (self.connect().await?, Instant::now()),
        };
        Ok(PoolGuard { connection, opened, pool: self.clone(), _permit: permit })
    }

    /// Connects, or gives up early enough for a retry. If a server dies during the handshake, the
    /// connection may stay open. A client of MariaDB would then wait for the server's greeting.
    async fn connect(&self) -> Result<Box<dyn Connection>, DbError> {
        let limit = self.options.timeout / 3;
        let late = |_| Err(DbError::Lost(format!("no connection within {limit:?}")));
        tokio::time::timeout(limit, self.connector.connect()).await.unwrap_or_else(late)
    }

    /// Closes all unused connections. After one connection has broken, the others probably have.
    pub(super) fn close_idle(&self) {
        drop(std::mem::take(&mut *self.idle.lock()));
    }

    /// Starts a task that closes the connections beyond `idle_max`, also if no further call comes.
    fn close_surplus_later(self: &Arc<Pool>) {
        let Ok(only_task) = self.closer.clone().try_acquire_owned() else { return };
        let pool = Arc::downgrade(self);
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(SURPLUS_KEPT).await;
                let Some(pool) = pool.upgrade() else { return };
                pool.close_old();
                let idle = pool.idle.lock();
                if idle.len() <= pool.options.idle_max {
                    return drop(only_task);
                }
            }
        });
    }

    fn close_old(&self) {
        let mut idle = self.idle.lock();
        let surplus = idle.len().saturating_sub(self.options.idle_max);
        let mut old: Vec<IdlePoolEntry> =
            idle.extract_if(..surplus, |it| it.returned.elapsed() >= SURPLUS_KEPT).collect();
        old.extend(idle.extract_if(.., |it| it.opened.elapsed() >= self.options.lifetime_max));
        // Closing may take a moment, so the lock is released first.
        drop(idle);
    }
}

impl PoolGuard {
    pub(super) fn give_back(self) {
        let PoolGuard { connection, opened, pool, _permit } = self;
        let mut idle = pool.idle.lock();
        idle.push(IdlePoolEntry { connection, opened, returned: Instant::now() });
        if idle.len() > pool.options.idle_max {
            pool.close_surplus_later();
        }
    }
}
