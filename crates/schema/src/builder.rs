//! Builder of a [`Cluster`], the handle of the schema gate and of the database that all nodes
//! share. The handle's parts, such as the source of the schema, have defaults that can be replaced.
//!
//! *Invariant*: the builder opens nothing and sends no request.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::database::retry::{CALL_TIMEOUT, RealSleeper, Sleeper};
use super::database::{Database, Replicated};
use super::error::Error;
use super::gate::derived::Claim;
use super::gate::join::Registration;
use super::gate::level::{ApiExtensions, BasicApiExtensions};
use super::gate::wait::Notify;
use super::handle::{Cluster, ClusterParts};
use super::schema::{Module, OWN_MODULE, Schema};
use quire_base::DatabaseName;
use quire_client::{Client, Options, ServerStore};
use quire_disk::{Disk, RealDisk};

/// Name of the shared database, unless [`Builder::database_name`] sets another.
#[doc(hidden)]
pub const DATABASE: &str = "db.bin";

/// Access to the directory that is given to `Cluster::ensure_schema`. The directory may hold two
/// files. `patch.global.sql` is an operator's SQL, which runs once before the schema updates.
/// `global.bak` is the backup of the database from before a migration.
pub trait FileSystem: Send + Sync + 'static {
    /// Opens a directory, and creates it if necessary.
    ///
    /// # Errors
    ///
    /// The directory cannot be created.
    fn open(&self, dir: &Path) -> io::Result<Arc<dyn Disk>>;

    /// Returns the key that, with the address, identifies an instance without a [`Registration`].
    fn claim(&self, _dir: &Path) -> Claim {
        Claim::default()
    }
}

/// File system of this machine.
#[derive(Clone, Copy, Debug, Default)]
pub struct LocalFileSystem;

impl FileSystem for LocalFileSystem {
    fn open(&self, dir: &Path) -> io::Result<Arc<dyn Disk>> {
        Ok(RealDisk::open_shared(dir)?)
    }

    fn claim(&self, dir: &Path) -> Claim {
        Claim::of(dir)
    }
}

/// Lets a `Disk` serve as a file system. `open` ignores the requested directory and returns the
/// disk itself.
impl<D: Disk + Clone> FileSystem for D {
    fn open(&self, _dir: &Path) -> io::Result<Arc<dyn Disk>> {
        Ok(Arc::new(self.clone()))
    }
}

/// Source of the schema. Each attempt to check or migrate the database calls the provider again.
pub trait SchemaProvider: Send + Sync + 'static {
    /// Returns the schema: its updates, and optionally the flattened schema ([`Schema::fresh`]).
    /// Its check, hook and finish run after those of the gate, in the same transaction.
    ///
    /// # Errors
    ///
    /// Any error of the provider.
    fn schema(&self) -> Result<Schema, Error>;
}

/// Provider of Quire's own schema updates, which create the tables `quire_nodes` and
/// `quire_config`. The updates form the module `quire`. A *module* is a named list of updates.
#[derive(Clone, Copy, Debug, Default)]
pub struct StandardSchema;

const STANDARD: [(&str, &str); 2] = [
    ("0001_nodes.sql", include_str!("../sql/0001_nodes.sql")),
    ("0002_config.sql", include_str!("../sql/0002_config.sql")),
];

/// Returns the flattened schema of Quire's own updates.
pub fn fresh_schema() -> &'static str {
    include_str!("../sql/fresh.sql")
}

/// Returns Quire's own updates as the module `quire`.
///
/// # Errors
///
/// Never fails in practice: a test checks the built-in files.
pub fn standard_module() -> Result<Module, Error> {
    Module::files(OWN_MODULE, STANDARD)
}

impl SchemaProvider for StandardSchema {
    fn schema(&self) -> Result<Schema, Error> {
        let mut schema = Schema::of([standard_module()?])?;
        schema.fresh(fresh_schema());
        Ok(schema)
    }
}

/// Opener of the shared database.
pub trait Opener: Send + Sync + 'static {
    /// Opens the database without any network request.
    ///
    /// # Errors
    ///
    /// The database cannot be opened.
    fn open(
        &self,
        store: Arc<dyn ServerStore>,
        options: Options,
        name: &str,
    ) -> Result<Arc<dyn Database>, Error>;
}

/// Opener that reaches the database through a `quire_client::Client`.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReplicatedOpener;

impl Opener for ReplicatedOpener {
    fn open(
        &self,
        store: Arc<dyn ServerStore>,
        options: Options,
        name: &str,
    ) -> Result<Arc<dyn Database>, Error> {
        DatabaseName::new(name).map_err(|error| Error::other(error.to_string()))?;
        Ok(Arc::new(Replicated::new(Client::with_store(store, options), name)))
    }
}

/// Builder of a [`Cluster`].
#[must_use]
pub struct Builder {
    parts: ClusterParts,
    database: Option<Arc<dyn Database>>,
}

impl Default for Builder {
    fn default() -> Builder {
        let parts = ClusterParts {
            extensions: Arc::new(BasicApiExtensions(0)),
            provider: Arc::new(StandardSchema),
            modules: Vec::new(),
            files: Arc::new(LocalFileSystem),
            sleeper: Arc::new(RealSleeper),
            opener: Arc::new(ReplicatedOpener),
            name: DATABASE.to_owned(),
            registration: None,
            is_member: false,
            notify: None,
            timeout: CALL_TIMEOUT,
        };
        Builder { parts, database: None }
    }
}

impl Builder {
    /// Sets the API extensions of this program; none by default.
    pub fn api_extensions(mut self, extensions: Arc<dyn ApiExtensions>) -> Builder {
        self.parts.extensions = extensions;
        self
    }

    /// Sets the source of the schema; [`StandardSchema`] by default.
    pub fn schema_provider(mut self, provider: Arc<dyn SchemaProvider>) -> Builder {
        self.parts.provider = provider;
        self
    }

    /// Adds a module with an application's updates, after the provider's modules.
    pub fn module(mut self, module: Module) -> Builder {
        self.parts.modules.push(module);
        self
    }

    /// Sets the file system for the backup and the operator's SQL; [`LocalFileSystem`] by default.
    pub fn file_system(mut self, files: Arc<dyn FileSystem>) -> Builder {
        self.parts.files = files;
        self
    }

    /// Sets the timer for pauses, such as those between retries; [`RealSleeper`] by default.
    pub fn sleeper(mut self, sleeper: Arc<dyn Sleeper>) -> Builder {
        self.parts.sleeper = sleeper;
        self
    }

    /// Sets the opener of the shared database; [`ReplicatedOpener`] by default.
    pub fn opener(mut self, opener: Arc<dyn Opener>) -> Builder {
        self.parts.opener = opener;
        self
    }

    /// Sets the name of the shared database; `db.bin` by default.
    pub fn database_name(mut self, name: &str) -> Builder {
        name.clone_into(&mut self.parts.name);
        self
    }

    /// Sets a database that is already open, so that the caller need not call `Cluster::open`.
    pub fn database(mut self, database: Arc<dyn Database>) -> Builder {
        self.database = Some(database);
        self
    }

    /// Sets this node's id, name and address, which no other running node may have. The gate then
    /// adds this node's row to `quire_nodes`. On a cluster it also writes the row's heartbeats,
    /// until the handle is closed or dropped. [`Cluster::leave`] removes the row.
    ///
    /// Without a registration, an instance on a cluster derives one. Its row is deleted when the
    /// handle is closed, or once it is offline. None is derived if the program has added a row with
    /// the instance's address by itself. On a local file, all such instances share one row.
    pub fn registration(mut self, registration: Registration) -> Builder {
        self.parts.registration = Some(registration);
        self
    }

    /// Marks this as the gate of a Quire node. Such a node monitors its row and its database
    /// itself, and the leader writes its heartbeats.
    #[doc(hidden)]
    pub fn of_member(mut self) -> Builder {
        self.parts.is_member = true;
        self
    }

    /// Sets the notifier that tells other nodes that this node has migrated the database. Without a
    /// notifier, a waiting node notices the migration when it next checks the database.
    pub fn notify(mut self, notify: Arc<dyn Notify>) -> Builder {
        self.parts.notify = Some(notify);
        self
    }

    /// Sets the time limit of one call to the `Cluster`, including all retries; 30 s by default.
    /// The time in which this node runs schema updates does not count. `Cluster::start` and
    /// `Cluster::connect` take their limit as an argument instead.
    pub fn timeout(mut self, timeout: Duration) -> Builder {
        self.parts.timeout = timeout;
        self
    }

    /// Builds the `Cluster`.
    pub fn build(self) -> Cluster {
        Cluster::of(self.parts, self.database)
    }
}
