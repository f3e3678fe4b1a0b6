//! Helpers of the gate's tests, among them a database with scripted errors.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use quire_client::{Rows, Value};
use quire_fake_disk::FakeDisk;
use quire_schema::{
    Answer, BasicApiExtensions, Builder, Cluster, Database, DatabaseError, DatabaseErrorKind,
    Error, Local, Module, Pieces, Schema, SchemaProvider, Sleeper, Tx, Update,
};

/// Call that a scripted fault replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum On {
    Ping,
    Begin,
    /// A statement that contains this text.
    Sql(&'static str),
    /// The commit fails and is not executed.
    Commit,
    /// The commit is executed but returns the error, as if its answer were lost.
    Committed,
    Rollback,
    Copy,
}

enum Told {
    Error(DatabaseError),
    Rows(Vec<Vec<Value>>),
}

struct Fault {
    on: On,
    told: Told,
    skip: u32,
    left: u32,
}

#[derive(Default)]
pub struct Script {
    faults: Mutex<Vec<Fault>>,
    log: Mutex<Vec<String>>,
    /// Time limit of the next statements.
    patience: Mutex<Duration>,
    /// Each statement with its time limit.
    pub patient: Mutex<Vec<(String, Duration)>>,
}

pub struct Scripted {
    inner: Arc<dyn Database>,
    pub script: Arc<Script>,
}

impl Scripted {
    pub fn new() -> Scripted {
        Scripted::over(Arc::new(Local::in_memory().unwrap()))
    }

    pub fn over(inner: Arc<dyn Database>) -> Scripted {
        Scripted { inner, script: Arc::default() }
    }

    pub fn fail(&self, on: On, times: u32, kind: DatabaseErrorKind, text: &str) {
        let told = Told::Error(DatabaseError::new(kind, text));
        self.script.faults.lock().push(Fault { on, told, skip: 0, left: times });
    }

    /// Makes the next call of this kind fail with `Refused`.
    pub fn refuse(&self, on: On, text: &str) {
        self.fail(on, 1, DatabaseErrorKind::Refused, text);
    }

    /// Sets the rows of the next query with this text.
    pub fn answer(&self, sql: &'static str, rows: Vec<Vec<Value>>) {
        let told = Told::Rows(rows);
        self.script.faults.lock().push(Fault { on: On::Sql(sql), told, skip: 0, left: 1 });
    }

    pub fn calls(&self) -> Vec<String> {
        self.script.log.lock().clone()
    }

    pub fn count(&self, call: &str) -> usize {
        self.script.log.lock().iter().filter(|seen| seen.starts_with(call)).count()
    }
}

impl Script {
    /// Refuses the second call of this kind.
    pub fn skip_one(&self, on: On, text: &str) {
        let told = Told::Error(DatabaseError::refused(text));
        self.faults.lock().push(Fault { on, told, skip: 1, left: 1 });
    }

    /// Sets the rows of the second query with this text.
    pub fn skip_one_answer(&self, sql: &'static str, rows: Vec<Vec<Value>>) {
        let on = On::Sql(sql);
        self.faults.lock().push(Fault { on, told: Told::Rows(rows), skip: 1, left: 1 });
    }

    fn call(&self, on: On, sql: &str) -> Option<Result<Vec<Vec<Value>>, DatabaseError>> {
        if matches!(on, On::Sql(_) | On::Commit | On::Rollback) {
            self.patient.lock().push((sql.to_owned(), *self.patience.lock()));
        }
        if on != On::Committed {
            let said = match on {
                On::Sql(_) => sql.to_owned(),
                other => format!("{other:?}").to_uppercase(),
            };
            self.log.lock().push(said);
        }
        let mut faults = self.faults.lock();
        let hits = |fault: &Fault| match (fault.on, on) {
            (On::Sql(part), On::Sql(_)) => sql.contains(part),
            (planned, on) => planned == on,
        };
        let fault = faults.iter_mut().find(|fault| fault.left > 0 && hits(fault))?;
        if fault.skip > 0 {
            fault.skip -= 1;
            return None;
        }
        fault.left -= 1;
        Some(match &fault.told {
            Told::Error(error) => Err(error.clone()),
            Told::Rows(rows) => Ok(rows.clone()),
        })
    }

    fn check(&self, on: On) -> Result<(), DatabaseError> {
        match self.call(on, "") {
            Some(Err(error)) => Err(error),
            _ => Ok(()),
        }
    }
}

impl Database for Scripted {
    fn ping(&self) -> Answer<'_, ()> {
        Box::pin(async {
            self.script.check(On::Ping)?;
            self.inner.ping().await
        })
    }

    fn begin(&self) -> Answer<'_, Box<dyn Tx>> {
        Box::pin(async {
            self.script.check(On::Begin)?;
            let inner = self.inner.begin().await?;
            Ok(Box::new(ScriptedTx { inner, script: self.script.clone() }) as Box<dyn Tx>)
        })
    }

    fn copy(&self) -> Answer<'_, Box<dyn Pieces>> {
        Box::pin(async {
            self.script.check(On::Copy)?;
            self.inner.copy().await
        })
    }
}

struct ScriptedTx {
    inner: Box<dyn Tx>,
    script: Arc<Script>,
}

impl Tx for ScriptedTx {
    fn execute<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, u64> {
        Box::pin(async move {
            match self.script.call(On::Sql(""), sql) {
                None => self.inner.execute(sql, params).await,
                Some(told) => told.map(|rows| rows.len() as u64),
            }
        })
    }

    fn query<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, Rows> {
        Box::pin(async move {
            match self.script.call(On::Sql(""), sql) {
                None => self.inner.query(sql, params).await,
                Some(told) => told.map(|rows| Rows::new(Vec::new(), rows)),
            }
        })
    }

    fn set_statement_timeout(&mut self, limit: Duration) {
        *self.script.patience.lock() = limit;
    }

    fn commit(self: Box<Self>) -> Answer<'static, ()> {
        Box::pin(async move {
            self.script.check(On::Commit)?;
            self.inner.commit().await?;
            self.script.check(On::Committed)
        })
    }

    fn rollback(self: Box<Self>) -> Answer<'static, ()> {
        Box::pin(async move {
            self.script.check(On::Rollback)?;
            self.inner.rollback().await
        })
    }
}

#[derive(Default)]
pub struct Awake(pub Mutex<Vec<Duration>>);

impl Awake {
    pub fn pauses(&self) -> Vec<Duration> {
        self.0.lock().clone()
    }
}

impl Sleeper for Awake {
    fn sleep(&self, pause: Duration) -> BoxFuture<'_, ()> {
        self.0.lock().push(pause);
        Box::pin(tokio::task::yield_now())
    }
}

pub struct Fixed(pub Schema);

impl SchemaProvider for Fixed {
    fn schema(&self) -> Result<Schema, Error> {
        Ok(self.0.clone())
    }
}

/// Returns a builder at level (2, 1): two schema updates and one API extension. Its files are in
/// memory, and it does not sleep between retries.
pub fn builder() -> Builder {
    Cluster::builder()
        .api_extensions(Arc::new(BasicApiExtensions(1)))
        .file_system(Arc::new(FakeDisk::new()))
        .sleeper(Arc::new(Awake::default()))
}

pub fn dir() -> &'static Path {
    Path::new("dir")
}

/// Returns a module with `updates` updates, which create the tables `NAME_1`, `NAME_2`, ...
pub fn module(name: &str, updates: u64) -> Module {
    let mut module = Module::new(name);
    for at in 1..=updates {
        module.add(Update::sql(
            &format!("{name}/{at:04}.sql"),
            &format!("CREATE TABLE {name}_{at}(x); INSERT INTO {name}_{at} VALUES ({at})"),
        ));
    }
    module
}

pub fn boom() -> Update {
    Update::function("boom", |_| Box::pin(async { Err(Error::other("boom")) }))
}

pub async fn execute(database: &dyn Database, sql: &str) {
    let mut tx = database.begin().await.unwrap();
    let changed = quire_schema::script(&mut *tx, "test", sql).await;
    changed.unwrap_or_else(|error| panic!("{error}"));
    tx.commit().await.unwrap();
}

/// Returns the rows of a query, with `|` between values.
pub async fn select(database: &dyn Database, sql: &str) -> Vec<String> {
    let mut tx = database.begin().await.unwrap();
    let rows = tx.query(sql, vec![]).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
    tx.rollback().await.unwrap();
    let shown = |value: &Value| match value {
        Value::Integer(n) => n.to_string(),
        Value::Text(text) | Value::Iso8601(text) => text.to_string(),
        Value::Null => "NULL".to_owned(),
        other => format!("{other:?}"),
    };
    rows.rows.iter().map(|row| row.iter().map(shown).collect::<Vec<_>>().join("|")).collect()
}

/// Returns all tables except `sqlite_*` and `_quire*`. The gate's tables are included.
pub async fn tables(database: &dyn Database) -> Vec<String> {
    let sql = "SELECT name FROM sqlite_master WHERE type = 'table' \
               AND name NOT LIKE 'sqlite%' AND name NOT LIKE '_quire%' ORDER BY name";
    select(database, sql).await
}

pub async fn nodes(database: &dyn Database) -> Vec<String> {
    select(database, "SELECT address, schema, api_extensions FROM quire_nodes ORDER BY id").await
}

pub async fn add_node(database: &dyn Database, address: &str, level: (u64, u64)) {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let n = NEXT.fetch_add(1, Ordering::Relaxed);
    let (schema, api) = level;
    let sql = format!(
        "INSERT INTO quire_nodes(name, address, schema, api_extensions) \
         VALUES ('node {n}', '{address}', {schema}, {api})"
    );
    execute(database, &sql).await;
}

/// Applies Quire's standard schema. Inserts no row into `quire_nodes`.
pub async fn migrate(database: &dyn Database) {
    let schema = quire_schema::StandardSchema.schema().unwrap();
    schema.ensure(database).await.unwrap();
}
