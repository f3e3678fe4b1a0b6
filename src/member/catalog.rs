//! On the leader: creates, renames and drops databases. Each change is one log entry.
//!
//! *Invariant*: the first change of the catalog is proposed only if no answering member runs an
//! earlier build, because such a member would refuse the entry and all later ones.

use std::sync::Arc;

use crate::raft::{Outcome, command};
use quire_base::{DatabaseName, NodeId};
use quire_store::pages::{Change, PAGE_SIZE, Store};

use super::database::Database;
use super::membership::Description;
use super::{Failure, Member};

fn exists(name: &DatabaseName) -> Failure {
    Failure::Refused(format!("the database {name} exists already"))
}

impl Member {
    /// Creates an empty database. Fails if the name is in use.
    pub async fn create_database(&self, name: &DatabaseName) -> Result<(), Failure> {
        let term = self.leading_term()?;
        if self.find_confirmed(name).await?.is_some() {
            return Err(exists(name));
        }
        self.check_database_count()?;
        match self.propose(command::create(name, PAGE_SIZE), term).await? {
            Outcome::Exists(_) => return Err(exists(name)),
            // Lets sessions write that had an earlier database with this name open.
            _ => drop(self.open_existing(name).await),
        }
        Ok(())
    }

    pub async fn rename_database(
        &self,
        name: &DatabaseName,
        to: &DatabaseName,
    ) -> Result<(), Failure> {
        let id = self.existing(name).await?.id();
        let rename = Change::Rename { id, from: name.clone(), name: to.clone(), replaces: None };
        match self.change_catalog(&rename).await? {
            Outcome::Exists(_) => Err(exists(to)),
            Outcome::Missing => Err(Failure::NoDatabase(name.clone())),
            _ => {
                tracing::info!(database = %name, %to, "a database was renamed");
                Ok(())
            }
        }
    }

    pub async fn drop_database(&self, name: &DatabaseName) -> Result<(), Failure> {
        let id = self.existing(name).await?.id();
        if self.change_catalog(&Change::Drop { id, name: name.clone() }).await? == Outcome::Missing
        {
            return Err(Failure::NoDatabase(name.clone()));
        }
        tracing::warn!(database = %name, "a database was dropped");
        Ok(())
    }

    /// Opens the node's own database, and creates it if it is missing.
    pub async fn open_system_database(&self) -> Result<Arc<Database>, Failure> {
        let name = DatabaseName::system();
        if self.catalog.by_name(&name).is_none() {
            let create = Change::Create { name: Some(name.clone()), page_size: PAGE_SIZE };
            self.change_catalog(&create).await?;
        }
        self.open_existing(&name).await
    }

    /// Returns the database `name`, or an error that says that it is missing.
    pub async fn existing(&self, name: &DatabaseName) -> Result<Arc<Store>, Failure> {
        self.find_confirmed(name).await?.ok_or_else(|| Failure::NoDatabase(name.clone()))
    }

    /// Looks a name up after a quorum has confirmed that this node still leads.
    pub(super) async fn find_confirmed(
        &self,
        name: &DatabaseName,
    ) -> Result<Option<Arc<Store>>, Failure> {
        self.confirm_by_quorum().await?;
        Ok(self.catalog.by_name(name))
    }

    /// Fails if `limits.databases` allows no further database. Only the leader checks the limit,
    /// before it proposes an entry. So clients that create databases at the same moment may exceed
    /// the limit by one database each.
    pub(super) fn check_database_count(&self) -> Result<(), Failure> {
        let count = self.catalog.count().saturating_sub(self.catalog.hidden().len());
        match count < self.options.databases_max {
            true => Ok(()),
            false => Err(Failure::TooManyDatabases(count)),
        }
    }

    pub(super) async fn change_catalog(&self, change: &Change) -> Result<Outcome, Failure> {
        let term = self.leading_term()?;
        if self.catalog.last_change().is_none() {
            self.check_builds(|said| said.changes_catalog).await?;
        }
        self.propose(command::change(change), term).await
    }

    /// Fails if a member runs a build that `is_new` does not accept. A member that does not answer
    /// is no obstacle.
    pub(crate) async fn check_builds(
        &self,
        is_new: fn(&Description) -> bool,
    ) -> Result<(), Failure> {
        let members = self.core.view().members;
        let others = members.iter().filter(|member| member.id != self.id);
        let answers = futures::future::join_all(others.map(|it| self.ask_fitness(it.id))).await;
        let is_earlier = |(id, said): (NodeId, Option<Description>)| {
            said.filter(|said| !is_new(said)).map(|_| id)
        };
        let earlier: Vec<_> = answers.into_iter().filter_map(is_earlier).collect();
        if earlier.is_empty() {
            return Ok(());
        }
        Err(Failure::Refused(format!(
            "the nodes {earlier:?} run an earlier version of quire: upgrade all members first"
        )))
    }
}
