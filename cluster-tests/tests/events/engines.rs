//! The engines on which the cases run. A *case* is an async function that takes a [`TestDb`].
//! `on_engines!` makes one test for each engine, which runs each case in a new database.
//! `CASE=word` selects the cases that have that word in their names.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context as _, Result, anyhow, ensure};
use cluster_tests::{Cluster, PATIENCE, free_address, wait_for};
use futures::future::BoxFuture;
use quire::node::{Config, Node};
use quire_events::db::{self, Access, Database, PoolOptions, Statement};
use quire_events::schema::create_schema;
use tempfile::TempDir;

use crate::servers::Server;

/// A running engine.
pub enum Engine {
    Sqlite(TempDir),
    /// Three nodes, each a process.
    Cluster(Box<Cluster>),
    /// One node in this process.
    Embedded(Box<Node>, TempDir),
    Postgres(Box<Server>),
    /// PgBouncer in transaction mode, and its PostgreSQL.
    PgBouncer(Box<[Server; 2]>),
    /// MariaDB or MySQL.
    MariaDb(Box<Server>),
}

/// One database of an engine.
#[derive(Clone)]
pub struct TestDb {
    /// A handle with default settings.
    pub db: Arc<dyn Database>,
    /// URL for another process. An embedded node has none.
    pub url: Option<String>,
    /// True if a pooler is between the handles and the server.
    pub has_pooler: bool,
    connect: Arc<dyn Fn(PoolOptions) -> Arc<dyn Database> + Send + Sync>,
}

impl TestDb {
    /// Makes another handle, as another process would.
    pub fn another(&self) -> Arc<dyn Database> {
        self.another_with(PoolOptions::default())
    }

    pub fn another_with(&self, options: PoolOptions) -> Arc<dyn Database> {
        (self.connect)(options)
    }

    /// Runs and commits one statement, also one that creates a table.
    pub async fn execute(&self, sql: &str) -> Result<(), db::DbError> {
        execute(&*self.db, sql).await
    }

    /// Returns the first value of a query.
    pub async fn integer(&self, sql: &str) -> Result<i64> {
        let row = self.db.read_one(Statement::new(sql.to_owned())).await?;
        Ok(row.with_context(|| format!("{sql}: no row"))?.take(0)?)
    }
}

pub async fn execute(db: &dyn Database, sql: &str) -> Result<(), db::DbError> {
    let mut tx = db.begin(Access::Write).await?;
    tx.run(Statement::new(sql.to_owned())).await?;
    tx.commit(Vec::new()).await
}

impl Engine {
    /// Starts the engine with this name.
    pub async fn start(name: &str) -> Result<Engine> {
        Ok(match name {
            "sqlite" => Engine::Sqlite(tempfile::tempdir()?),
            "cluster" => Engine::Cluster(Cluster::start(3).await?.into()),
            "embedded" => {
                let (dir, address) = (tempfile::tempdir()?, free_address()?);
                let data_dir = dir.path().join("node");
                let config = Config { data_dir, address, bootstrap: true, ..Config::default() };
                Engine::Embedded(Node::start(config).await?.into(), dir)
            }
            "postgres" => Engine::Postgres(Server::postgres().await?.into()),
            "mariadb" => Engine::MariaDb(Server::mariadb().await?.into()),
            "mysql" => Engine::MariaDb(Server::mysql(&[], "").await?.into()),
            "pgbouncer" => {
                let postgres = Server::postgres().await?;
                Engine::PgBouncer([Server::pgbouncer(&postgres).await?, postgres].into())
            }
            _ => return Err(anyhow!("there is no engine {name}")),
        })
    }

    /// Makes a new database with the crate's tables.
    pub async fn database(&self) -> Result<TestDb> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name = format!("db{}", COUNT.fetch_add(1, Ordering::Relaxed));
        let create = async |server: &Server| {
            let db = db::connect(&server.url, PoolOptions::default())?;
            execute(&*db, &format!("CREATE SCHEMA {name}")).await
        };
        let url = match self {
            Engine::Sqlite(dir) => format!("sqlite:{}/{name}.db", dir.path().display()),
            Engine::Cluster(cluster) => format!("quire://{}/{name}", cluster.servers()),
            Engine::Embedded(node, _) => {
                let database = node.client(quire_client::Options::default()).database(&name);
                return self
                    .ready(None, move |_| Arc::new(db::Cluster::new(database.clone())))
                    .await;
            }
            Engine::Postgres(server) => {
                create(server).await?;
                format!("{}?options=-csearch_path%3D{name}", server.url)
            }
            Engine::PgBouncer(servers) => {
                // PgBouncer refuses `search_path` in a URL. A user's own schema needs none.
                let db = db::connect(&servers[1].url, PoolOptions::default())?;
                execute(&*db, &format!("CREATE USER {name}")).await?;
                execute(&*db, &format!("CREATE SCHEMA AUTHORIZATION {name}")).await?;
                servers[0].url.replace("test@", &format!("{name}@"))
            }
            Engine::MariaDb(server) => {
                create(server).await?;
                format!("{}{name}", server.url.trim_end_matches("mysql"))
            }
        };
        self.ready(Some(url.clone()), move |options| db::connect(&url, options).unwrap()).await
    }

    async fn ready(
        &self,
        url: Option<String>,
        connect: impl Fn(PoolOptions) -> Arc<dyn Database> + Send + Sync + 'static,
    ) -> Result<TestDb> {
        let db = connect(PoolOptions::default());
        create_schema(&*db).await?;
        let has_pooler = matches!(self, Engine::PgBouncer(_));
        Ok(TestDb { db, url, has_pooler, connect: Arc::new(connect) })
    }

    /// Kills the leader or the server, and starts it again.
    pub async fn crash(&mut self) -> Result<()> {
        match self {
            Engine::Cluster(cluster) => {
                let leader = cluster.wait_for_leader().await?;
                cluster.kill(leader)?;
                wait_for("a new leader", async || Ok(cluster.leader().await)).await?;
                cluster.restart(leader)
            }
            Engine::Postgres(server) | Engine::MariaDb(server) => server.restart().await,
            Engine::PgBouncer(servers) => servers[1].restart().await,
            Engine::Sqlite(_) | Engine::Embedded(..) => Ok(()),
        }
    }

    pub async fn stop(self) {
        if let Engine::Embedded(node, _dir) = self {
            node.stop().await;
        }
    }
}

pub type Case = (&'static str, fn(TestDb) -> BoxFuture<'static, Result<()>>);

/// Runs all cases, also after one has failed.
pub async fn run(engine: &str, cases: &[Case]) -> Result<()> {
    let engine = Engine::start(engine).await?;
    let (word, mut failed) = (std::env::var("CASE").unwrap_or_default(), Vec::new());
    ensure!(cases.iter().any(|(name, _)| name.contains(&word)), "no case has {word} in its name");
    for (name, case) in cases.iter().filter(|(name, _)| name.contains(&word)) {
        let limited = tokio::time::timeout(3 * PATIENCE, case(engine.database().await?));
        let result = async { tokio::spawn(limited).await?? }.await;
        failed.extend(result.err().map(|error| format!("{name}: {error:#}")));
    }
    engine.stop().await;
    ensure!(failed.is_empty(), "{}", failed.join("\n"));
    Ok(())
}

/// Makes a test for each engine before the colon, with the cases after it. Adds a test of the long
/// tier for each database server.
macro_rules! on_engines {
    ($($(#[$tier:meta])? $engine:ident),*: $($case:ident),* $(,)?) => {
        const CASES: &[$crate::engines::Case] =
            &[$((stringify!($case), |test| Box::pin($case(test)))),*];
        on_engines! {
            tests $($(#[$tier])? $engine,)*
            #[ignore = "long, needs PostgreSQL"] postgres,
            #[ignore = "long, needs PgBouncer"] pgbouncer,
            #[ignore = "long, needs MariaDB"] mariadb,
            #[ignore = "long, needs MySQL"] mysql,
        }
    };
    (tests $($(#[$tier:meta])? $engine:ident,)*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        $(#[$tier])?
        async fn $engine() -> anyhow::Result<()> {
            $crate::engines::run(stringify!($engine), CASES).await
        }
    )*};
}

pub(crate) use on_engines;
