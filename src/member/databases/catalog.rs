//! On the leader: creates, renames and drops databases. Each change is one log entry.

use std::sync::Arc;

use super::Databases;
use super::database::Database;
use crate::member::Failure;
use crate::raft::{CommandOutcome, command};
use quire_base::DatabaseName;
use quire_store::pages::{CatalogChange, PAGE_SIZE, Store};

fn exists(name: &DatabaseName) -> Failure {
    Failure::Refused(format!("the database {name} exists already"))
}

impl Databases {
    /// Creates an empty database. Fails if the name is in use.
    pub(crate) async fn create_database(&self, name: &DatabaseName) -> Result<(), Failure> {
        let term = self.leader.leading_term()?;
        if self.find_confirmed(name).await?.is_some() {
            return Err(exists(name));
        }
        self.check_database_count()?;
        match self.leader.propose(command::create(name, PAGE_SIZE), term).await? {
            CommandOutcome::Exists(_) => return Err(exists(name)),
            // Opens the write slot, for sessions of an earlier database with this name.
            _ => drop(self.open_existing(name).await),
        }
        Ok(())
    }

    pub(crate) async fn rename_database(
        &self,
        name: &DatabaseName,
        to: &DatabaseName,
    ) -> Result<(), Failure> {
        let id = self.existing(name).await?.id();
        let rename =
            CatalogChange::Rename { id, from: name.clone(), name: to.clone(), replaces: None };
        match self.change_catalog(&rename).await? {
            CommandOutcome::Exists(_) => Err(exists(to)),
            CommandOutcome::Missing => Err(Failure::NoDatabase(name.clone())),
            _ => {
                tracing::info!(database = %name, %to, "a database was renamed");
                Ok(())
            }
        }
    }

    pub(crate) async fn drop_database(&self, name: &DatabaseName) -> Result<(), Failure> {
        let id = self.existing(name).await?.id();
        if self.change_catalog(&CatalogChange::Drop { id, name: name.clone() }).await?
            == CommandOutcome::Missing
        {
            return Err(Failure::NoDatabase(name.clone()));
        }
        tracing::warn!(database = %name, "a database was dropped");
        Ok(())
    }

    /// Opens the node's own database, and creates it if it is missing.
    pub(crate) async fn open_system_database(&self) -> Result<Arc<Database>, Failure> {
        let name = DatabaseName::system();
        if self.shared.catalog.by_name(&name).is_none() {
            let create = CatalogChange::Create { name: Some(name.clone()), page_size: PAGE_SIZE };
            self.change_catalog(&create).await?;
        }
        self.open_existing(&name).await
    }

    /// Returns the database `name`, or an error that says that it is missing.
    pub(crate) async fn existing(&self, name: &DatabaseName) -> Result<Arc<Store>, Failure> {
        self.find_confirmed(name).await?.ok_or_else(|| Failure::NoDatabase(name.clone()))
    }

    /// Looks a name up after a quorum has confirmed that this node still leads.
    pub(super) async fn find_confirmed(
        &self,
        name: &DatabaseName,
    ) -> Result<Option<Arc<Store>>, Failure> {
        self.reads.confirm_by_quorum().await?;
        Ok(self.shared.catalog.by_name(name))
    }

    /// Fails if `limits.databases` allows no further database. Only the leader checks the limit,
    /// before it proposes an entry. So clients that create databases at the same moment may exceed
    /// the limit by one database each.
    pub(super) fn check_database_count(&self) -> Result<(), Failure> {
        let count = self.shared.catalog.count_visible();
        if count >= self.shared.config.limits.databases as usize {
            return Err(Failure::TooManyDatabases(count));
        }
        Ok(())
    }

    pub(super) async fn change_catalog(
        &self,
        change: &CatalogChange,
    ) -> Result<CommandOutcome, Failure> {
        self.change_catalog_in(self.leader.leading_term()?, change).await
    }

    /// Fails if this node no longer leads in `term`.
    pub(super) async fn change_catalog_in(
        &self,
        term: u64,
        change: &CatalogChange,
    ) -> Result<CommandOutcome, Failure> {
        let _turn = self.catalog_change.lock().await;

        // The state machine would refuse a change that has lost a race with another one. But an
        // archive reads only the log, and could take that entry for the end of its database.
        if let CatalogChange::Rename { id, from: name, .. } | CatalogChange::Drop { id, name } =
            change
            && self.shared.catalog.by_name(name).is_none_or(|store| store.id() != *id)
        {
            return Ok(CommandOutcome::Missing);
        }

        self.leader.propose(command::change(change), term).await
    }
}
