//! Schema gate: publishes this node's schema level, and migrates when all nodes can use the result.
//!
//! An attempt is one transaction of the schema engine. Its check writes this node's row, reads all
//! rows, and asks [`verdict`] whether the node passes, waits or fails. The application's own check,
//! hook and finish each run after the gate's.
//!
//! *Invariant*: one transaction writes this node's level and decides if the node must wait. That
//! transaction is committed even if the node must wait. The level is written only if it differs
//! from the stored level, so that repeated checks write nothing.

pub(crate) mod derived;
pub(crate) mod join;
pub(crate) mod level;
mod publications;
pub(crate) mod rehearsal;
pub(crate) mod status;
mod verdict;
pub(crate) mod wait;

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;

use super::database::query::{count_in_gate_tables, execute, has_table, rows};
use super::database::retry::Deadline;
use super::database::transaction::run;
use super::database::{Database, Tx};
use super::error::{Context, DatabaseErrorKind, Error};
use super::schema::{Change, Schema};
use super::{backup, nodes, old_names, tables};
use join::Registration;
use level::{Detail, Level};
use quire_client::{Value, params};
use quire_disk::Disk;
use verdict::{GateArrival, GateSnapshot};

/// Address of an unclustered node: a node that uses its database alone. At most one row of
/// `quire_nodes` has this address.
pub const UNCLUSTERED: &str = "0.0.0.0";

/// Name of the patch file: an operator's SQL that runs once, before the updates. The file is in the
/// directory given to [`ensure_schema`](super::Cluster::ensure_schema).
pub const PATCH_FILE: &str = "patch.global.sql";

/// What the gate knows about this node.
#[derive(Clone)]
pub(super) struct OwnNode {
    pub(super) level: Level,
    /// Address where the node listens.
    pub(super) address: String,
    /// Directory of the patch file and the database's backup.
    pub(super) dir: PathBuf,
    pub(super) registration: Option<Registration>,
    /// True if the registration is derived, because the program has set none.
    pub(super) is_derived: bool,
    /// Id of the database before the attempt: see [`id_of`](crate::database::id_of).
    pub(super) database_id: u64,
}

/// What an attempt has found and done.
#[derive(Clone, Default)]
pub(super) struct GateResult {
    /// Number of updates that the database had before the attempt.
    pub(super) initial: u64,
    /// True when `quire_nodes` is empty: a node crashed after migrating, before writing its row.
    pub(super) no_nodes: bool,
    /// Number of nodes that this node must wait for, if it must.
    pub(super) behind: Option<usize>,
    /// The nodes that `behind` counts.
    pub(super) awaited: Vec<nodes::NodeRow>,
    /// True when an update or the flattened schema has run.
    pub(super) has_migrated: bool,
    /// True when an update, the flattened schema or the patch file has run.
    has_changed: bool,
    /// True when a backup from before that change is written.
    has_copy: bool,
}

/// What the gate's callbacks share during one attempt.
struct GateAttempt {
    /// The schema with the application's callbacks.
    schema: Schema,
    own: Arc<OwnNode>,
    database: Arc<dyn Database>,
    disk: Arc<dyn Disk>,
    on_change: Box<dyn Fn() + Send + Sync>,
    result: Mutex<GateResult>,
}

/// Makes one attempt to pass the gate. No state of an earlier attempt is used. Calls `on_change`
/// before the first change of the schema.
pub(super) async fn attempt(
    mut schema: Schema,
    own: &Arc<OwnNode>,
    database: &Arc<dyn Database>,
    disk: &Arc<dyn Disk>,
    on_change: impl Fn() + Send + Sync + 'static,
) -> Result<GateResult, Error> {
    let attempt = Arc::new(GateAttempt {
        schema: schema.clone(),
        own: own.clone(),
        database: database.clone(),
        disk: disk.clone(),
        on_change: Box::new(on_change),
        result: Mutex::default(),
    });
    let checks = attempt.clone();
    let hooks = attempt.clone();
    let finishes = attempt.clone();
    schema.file(disk.clone(), PATCH_FILE, own.dir.join(PATCH_FILE).display().to_string());
    schema.check(Arc::new(move |current, tx| Box::pin(checks.clone().check(current, tx))));
    schema.hook(Arc::new(move |change, tx| Box::pin(hooks.clone().hook(change, tx))));
    schema.finish(Arc::new(move |initial, tx| Box::pin(finishes.clone().finish(initial, tx))));

    let mut tx = Schema::begin(&**database).await?;
    rename_old_tables(&mut *tx, &schema).await?;
    tables::make_nodes_view_writable(&mut *tx).await?;
    let done = schema.ensure_in(tx).await;

    let result = attempt.result.lock().clone();
    // A patch file is committed even if the updates must wait.
    let may_have_committed = match &done {
        Ok(_) | Err(Error::GracefulAbort { .. }) => true,
        Err(error) => error.is_outcome_unknown(),
    };
    if may_have_committed
        && result.has_copy
        && let Err(error) = backup::rename_into_place(disk).await
    {
        tracing::warn!(%error, "the copy from before the migration has kept its temporary name");
    }
    match done {
        Ok(initial) => Ok(GateResult { initial, ..result }),
        Err(Error::GracefulAbort { behind }) => Ok(GateResult { behind: Some(behind), ..result }),
        Err(error) => Err(error),
    }
}

impl GateAttempt {
    async fn check(self: Arc<Self>, current: u64, tx: &mut dyn Tx) -> Result<(), Error> {
        // A new database has no nodes to compare with.
        if current > 0 {
            match publish_own(&self.own, tx).await? {
                Some(arrival) => self.compare_levels(arrival, tx).await?,
                None => self.result.lock().no_nodes = true,
            }
        }
        let Some(check) = &self.schema.check else { return Ok(()) };
        check(current, tx).await
    }

    /// `Ok` means that this node may migrate, and [`Error::GracefulAbort`] that it must wait.
    async fn compare_levels(&self, arrival: GateArrival, tx: &mut dyn Tx) -> Result<(), Error> {
        let level = &self.own.level;
        let snapshot = GateSnapshot {
            rows: nodes::with_pending(tx).await.within("failed to fetch current nodes versions")?,
            applied: self.schema.applied(tx).await?,
            published: publications::in_database(tx, self.own.database_id).await?,
            arrival,
        };
        let awaited = snapshot.awaited(level, &self.schema);
        if awaited.is_err() && matches!(snapshot.arrival, GateArrival::Joins) {
            // For a joining node, prefer the error that names both levels.
            snapshot.non_pending_rows().try_for_each(|row| join::check_equal(&row.level, level))?;
        }

        let awaited = Vec::from_iter(awaited?.into_iter().cloned());
        let behind = awaited.len();
        self.result.lock().awaited = awaited;
        if behind > 0 { Err(Error::GracefulAbort { behind }) } else { Ok(()) }
    }

    async fn hook(self: Arc<Self>, change: Change, tx: &mut dyn Tx) -> Result<(), Error> {
        // The backup is for the content before all changes.
        let is_first = !std::mem::replace(&mut self.result.lock().has_changed, true);
        if is_first {
            (self.on_change)();
            let has_copy = back_up(change, tx, &*self.database, &self.disk).await?;
            self.result.lock().has_copy = has_copy;
        }
        if change != Change::Patch {
            self.result.lock().has_migrated = true;
            tables::drop_nodes_view(tx).await?;
        }
        let Some(hook) = &self.schema.hook else { return Ok(()) };
        hook(change, tx).await
    }

    async fn finish(self: Arc<Self>, initial: u64, tx: &mut dyn Tx) -> Result<(), Error> {
        if self.result.lock().has_migrated {
            tables::create_nodes_view(tx).await?;
        }
        if let Some(registration) = &self.own.registration {
            join::complete_own_row(tx, registration, &self.own).await?;
        }
        let Some(finish) = &self.schema.finish else { return Ok(()) };
        finish(initial, tx).await
    }
}

/// In a database of Quire 0.1, gives the gate's tables the prefix `quire_`. Keeps the old names if
/// the application needs them, or if the renaming fails.
async fn rename_old_tables(tx: &mut dyn Tx, schema: &Schema) -> Result<(), Error> {
    if !old_names::are_used(tx).await? || old_names::are_kept(tx).await? {
        return Ok(());
    }
    if let Some(table) = old_names::names_taken_by_app(tx).await?.pop() {
        return keep_old_names(tx, &format!("the application has its own {table}")).await;
    }
    if schema.uses_old_names() {
        return keep_old_names(tx, "an update uses them").await;
    }
    let applied: Vec<(String, usize)> =
        rows(tx, "SELECT module, version FROM schema_modules", params![]).await?;
    let is_named = |name: &str| {
        applied.iter().any(|(module, version)| schema.mentions(module, *version, name))
    };
    tx.execute("SAVEPOINT quire_rename", params![]).await?;
    match old_names::rename(tx, is_named).await {
        Err(Error::Database(error)) if error.kind == DatabaseErrorKind::Refused => {
            tx.execute("ROLLBACK TO quire_rename", params![]).await?;
            keep_old_names(tx, &error.text).await?;
        }
        renamed => renamed.within("failed to rename the gate's tables")?,
    }
    tx.execute("RELEASE quire_rename", params![]).await?;
    Ok(())
}

async fn keep_old_names(tx: &mut dyn Tx, cause: &str) -> Result<(), Error> {
    tracing::info!(cause, "the gate's tables keep their names of Quire 0.1");
    old_names::keep(tx).await
}

/// Writes this node's level into its row. Returns `None` when `quire_nodes` is empty and this node
/// has no [`Registration`].
async fn publish_own(own: &OwnNode, tx: &mut dyn Tx) -> Result<Option<GateArrival>, Error> {
    let unclustered = unclustered(tx).await?;
    ensure_levels(tx).await?;
    if let Some(registration) = &own.registration {
        let before = stored_level(tx, registration).await?;
        register(tx, registration, own).await?;
        publications::record(tx, registration.id, own).await?;
        return Ok(Some(before.map_or(GateArrival::Joins, GateArrival::Returns)));
    }

    if !unclustered
        && count_in_gate_tables(tx, "SELECT count(*) FROM quire_nodes", params![]).await? == 0
    {
        return Ok(None);
    }
    let address = if unclustered { UNCLUSTERED } else { &own.address };
    let published = publish(tx, "address", Value::from(address), &own.level).await;
    let id = published.within("failed to update node version info")?;
    publications::record(tx, id, own).await?;
    Ok(Some(GateArrival::Unregistered))
}

pub(super) async fn register(
    tx: &mut dyn Tx,
    registration: &Registration,
    own: &OwnNode,
) -> Result<(), Error> {
    if own.is_derived {
        derived::make_room(tx, registration).await?;
    }
    join::register(tx, registration, &own.level).await
}

/// Returns the level in the row of a node that has passed the gate before.
async fn stored_level(tx: &mut dyn Tx, node: &Registration) -> Result<Option<Level>, Error> {
    let sql = format!("SELECT {LEVEL_COLUMNS} WHERE id = ? AND pending = 0");
    Ok(rows::<LevelRow>(tx, &sql, params![node.id.cast_signed()]).await?.pop().map(level_of))
}

/// Lowers the level in this node's row to what its build has, after the gate has refused it because
/// of other nodes' levels. Otherwise stale rows of a rolled-back build could block all nodes for
/// ever. Returns false, and changes nothing, unless this build can use the database.
pub(super) async fn lower_own_row(
    tx: &mut dyn Tx,
    schema: &Schema,
    registration: &Registration,
    level: &Level,
) -> Result<bool, Error> {
    if !schema.applied(tx).await?.is_compatible_with(&schema.versions()) {
        return Ok(false);
    }
    ensure_levels(tx).await?;
    if let Some(stored) = stored_level(tx, registration).await?
        && !stored.compare(level).is_some_and(Ordering::is_le)
    {
        let id = Value::from(registration.id.cast_signed());
        publish(tx, "id", id, &stored.common(level)).await?;
    }
    Ok(true)
}

/// True if the database belongs to one node alone, whose address is [`UNCLUSTERED`].
async fn unclustered(tx: &mut dyn Tx) -> Result<bool, Error> {
    let sql = "SELECT count(*) FROM quire_nodes WHERE address = ?";
    let found = count_in_gate_tables(tx, sql, params![UNCLUSTERED]).await;
    match found.within("failed to fetch unclustered nodes count")? {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(Error::Unclustered),
    }
}

pub(super) async fn ensure_levels(tx: &mut dyn Tx) -> Result<(), Error> {
    if !has_table(tx, "quire_node_levels").await? {
        let sql = "CREATE TABLE quire_node_levels(\
                   node_id INTEGER PRIMARY KEY REFERENCES quire_nodes(id) ON DELETE CASCADE, \
                   modules TEXT NOT NULL, \
                   extensions TEXT)";
        execute(tx, sql, params![]).await?;
    }
    Ok(())
}

/// Row with the [`LEVEL_COLUMNS`]: the node's id and the parts of its level.
pub(super) type LevelRow = (i64, u64, u64, Option<String>, Option<String>);

pub(super) const LEVEL_COLUMNS: &str = "id, schema, api_extensions, modules, extensions \
     FROM quire_nodes LEFT JOIN quire_node_levels ON node_id = id";

pub(super) fn level_of(row: LevelRow) -> Level {
    let (_, schema, api_extensions, modules, extensions) = row;
    // Another program may have written invalid JSON. Then the level consists only of `schema` and
    // `api_extensions`.
    let detail = modules.and_then(|text| {
        let modules: BTreeMap<String, u64> = serde_json::from_str(&text).ok()?;
        let extensions = extensions.map(|text| serde_json::from_str(&text)).transpose().ok()?;
        Some(Detail { modules, extensions })
    });
    Level::pair(schema, api_extensions).with_detail(detail)
}

/// Writes the level into the only row with `value` in `column`, if the row's level differs.
/// Returns the row's id.
pub(super) async fn publish(
    tx: &mut dyn Tx,
    column: &str,
    value: Value,
    level: &Level,
) -> Result<u64, Error> {
    let sql = format!("SELECT {LEVEL_COLUMNS} WHERE quire_nodes.{column} = ?");
    let found: Vec<LevelRow> = rows(tx, &sql, vec![value]).await?;
    let [row] = found.as_slice() else {
        return Err(Error::LevelRows(found.len() as u64));
    };
    let id = row.0;
    if level_of(row.clone()) == *level {
        return Ok(id.cast_unsigned());
    }
    let (schema, api) = level_counts(level);
    let sql = "UPDATE quire_nodes SET schema = ?, api_extensions = ? WHERE id = ?";
    match execute(tx, sql, params![schema, api, id]).await? {
        1 => write_detail(tx, id, level).await.map(|()| id.cast_unsigned()),
        n => Err(Error::LevelRows(n)),
    }
}

pub(super) fn level_counts(level: &Level) -> (i64, i64) {
    let number = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
    (number(level.schema), number(level.api_extensions))
}

/// Writes the modules and the extensions of a level into `quire_node_levels`.
pub(super) async fn write_detail(tx: &mut dyn Tx, id: i64, level: &Level) -> Result<(), Error> {
    let Some(detail) = &level.detail else {
        execute(tx, "DELETE FROM quire_node_levels WHERE node_id = ?", params![id]).await?;
        return Ok(());
    };
    let text = |json: serde_json::Result<String>| {
        json.map_err(|error| Error::other(format!("a level is no JSON: {error}")))
    };
    let modules = text(serde_json::to_string(&detail.modules))?;
    let extensions = detail.extensions.as_ref();
    let extensions = extensions.map(|names| text(serde_json::to_string(names))).transpose()?;
    let sql = "INSERT INTO quire_node_levels(node_id, modules, extensions) VALUES (?, ?, ?) \
               ON CONFLICT(node_id) DO UPDATE SET \
               modules = excluded.modules, extensions = excluded.extensions";
    execute(tx, sql, params![id, modules, extensions]).await?;
    Ok(())
}

/// Writes a backup of the database before the first change. Skips a database that is replicated on
/// several nodes. Also skips a database without application tables, unless the change is the patch
/// file. Returns true if it has written one.
async fn back_up(
    change: Change,
    tx: &mut dyn Tx,
    database: &dyn Database,
    disk: &Arc<dyn Disk>,
) -> Result<bool, Error> {
    let is_new = change != Change::Patch && !tables::has_application(tx).await?;
    if is_new || is_clustered(tx).await? {
        return Ok(false);
    }
    let done = backup::write(database, disk).await;
    // The role `schema` may migrate but not dump. Then migrate without a backup.
    if done.is_err()
        && let Some(replicated) = database.replicated()
        && !replicated.may_copy().await
    {
        tracing::info!(file = backup::FILE, "no copy is made, because that needs the role admin");
        return Ok(false);
    }
    let is_written = done.within("failed to backup global database")?;
    tracing::info!(before = %change, file = backup::FILE, "the database was copied");
    Ok(is_written)
}

async fn is_clustered(tx: &mut dyn Tx) -> Result<bool, Error> {
    let there =
        has_table(tx, "quire_nodes").await.within("failed to check if schema table exists")?;
    if !there || unclustered(tx).await? {
        return Ok(false);
    }
    Ok(count_in_gate_tables(tx, "SELECT count(*) FROM quire_nodes", params![]).await? > 1)
}

/// Inserts the row of an unclustered node into `quire_nodes`, in a separate transaction. Does
/// nothing if the table has a row already, for example from an earlier attempt that got no answer
/// to its commit.
pub(super) async fn initial_row(
    database: &dyn Database,
    deadline: Deadline,
    own: &OwnNode,
) -> Result<(), Error> {
    let level = &own.level;
    run(database, deadline, |mut tx| async move {
        let (schema, api) = level_counts(level);
        let sql = "INSERT INTO quire_nodes(id, name, address, schema, api_extensions) \
                   SELECT 1, 'none', ?, ?, ? WHERE NOT EXISTS (SELECT 1 FROM quire_nodes)";
        let inserted = execute(&mut *tx, sql, params![UNCLUSTERED, schema, api]).await?;
        if inserted == 1 {
            ensure_levels(&mut *tx).await?;
            write_detail(&mut *tx, 1, level).await?;
            publications::record(&mut *tx, 1, own).await?;
        }
        Ok(())
    })
    .await
}
