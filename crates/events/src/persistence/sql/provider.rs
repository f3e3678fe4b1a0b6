//! The provider on a database.

use std::sync::Arc;

use async_trait::async_trait;
use tokio::sync::RwLock;

use super::driver::Driver;
use super::plan::Planner;
use super::store::Store;
use super::writer::Writer;
use crate::combine::Combiner;
use crate::db::{self, Database, DbError, PoolOptions};
use crate::feed::{Kind, SqlFeed};
use crate::lease::LeaseOptions;
use crate::log::LogTable;
use crate::persistence::batch::check_application_key;
use crate::persistence::error::Error;
use crate::persistence::store::{DataStore, Provider};

/// Keeps data in a database that has the crate's [schema](crate::schema). Any number of providers
/// and processes may share the database.
#[derive(Clone)]
pub struct SqlProvider {
    db: Arc<dyn Database>,
    driver: Option<Arc<dyn Driver>>,
    lock: LeaseOptions,
}

impl SqlProvider {
    /// Uses the application's own database handle, and so shares its pool.
    pub fn new(db: Arc<dyn Database>) -> SqlProvider {
        SqlProvider { db, driver: None, lock: LeaseOptions::default() }
    }

    /// Uses a pool of its own for a [URL](db::connect). Its connections close when the provider and
    /// its stores are dropped.
    pub fn connect(url: &str, options: PoolOptions) -> Result<SqlProvider, Error> {
        Ok(SqlProvider::new(db::connect(url, options)?))
    }

    /// Sets the driver. By default, the provider chooses the one that fits the database.
    #[must_use]
    pub fn driver(self, driver: Arc<dyn Driver>) -> SqlProvider {
        SqlProvider { driver: Some(driver), ..self }
    }

    /// Sets the time to live and the clock of the stores' locks.
    #[must_use]
    pub fn lock(self, lock: LeaseOptions) -> SqlProvider {
        SqlProvider { lock, ..self }
    }

    /// Returns the database, for example to create its schema.
    pub fn database(&self) -> &Arc<dyn Database> {
        &self.db
    }

    /// Returns an application's events as a feed. It needs no lock, so any process may read it.
    pub async fn feed(&self, application_key: &str) -> Result<SqlFeed, Error> {
        Ok(SqlFeed::open(self.db.clone(), Kind::DataStore, application_key).await?)
    }

    async fn compatible_driver(&self) -> Result<Arc<dyn Driver>, DbError> {
        let dialect = self.db.dialect();
        let driver = self.driver.clone().unwrap_or_else(|| Arc::new(dialect));
        match driver.is_compatible_with(&*self.db).await {
            Err(DbError::Refused(why)) => Err(DbError::Refused(format!(
                "could not find a driver that is compatible with {dialect:?}: {why}"
            ))),
            checked => checked.map(|()| driver),
        }
    }
}

#[async_trait]
impl Provider for SqlProvider {
    async fn open(&self, application_key: &str) -> Result<Arc<dyn DataStore>, Error> {
        check_application_key(application_key)?;
        let (db, driver) = (self.db.clone(), self.compatible_driver().await?);
        let log = LogTable::open(&*db, "persistence", application_key).await?;
        let lease = driver.acquire_lock(db.clone(), application_key, &self.lock).await?;
        let lease = lease.ok_or(Error::DataStoreLocked)?;
        lease.survive_outages();
        let sql = Planner { driver, dialect: db.dialect(), app: application_key.to_owned(), log };
        let (sql, fence) = (Arc::new(sql), lease.fence().clone());
        let written = self.driver.is_none().then(Default::default);
        let combiner = Combiner::spawn(Writer { db: db.clone(), sql: sql.clone(), fence, written });
        Ok(Arc::new(Store { db, sql, combiner, lease: RwLock::new(Some(lease)) }))
    }
}
