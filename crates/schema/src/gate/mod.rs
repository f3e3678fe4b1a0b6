//! Schema gate: publishes this node's level, and migrates when all nodes have the same level.
//!
//! The gate first reads the levels of all nodes from `quire_nodes`. It ignores nodes that are still
//! joining (column `pending`). It compares each level with this node's level:
//!
//! - If a level cannot be compared, the gate fails. An example is a level with more updates but
//!   fewer API extensions.
//! - If a level is higher, the gate fails, unless this node has only restarted without an upgrade.
//!   The gate recognizes such a restart by two facts: this node's row already holds this node's
//!   level, and the database already has exactly this node's number of updates.
//! - If a level is lower and there is no failure, this node waits.
//!
//! *Invariant*: one transaction writes this node's level and decides if the node must wait. That
//! transaction is committed even if the node must wait. The level is written only if it differs
//! from the stored level, so that repeated checks write nothing.

pub(crate) mod join;
pub(crate) mod level;
pub(crate) mod status;
pub(crate) mod wait;

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering as Atomic};

use super::database::query::{count_own, execute, has_table, rows};
use super::database::retry::Deadline;
use super::database::transaction::run;
use super::database::{Database, Tx};
use super::error::{Context, DatabaseErrorKind, Error};
use super::schema::{Change, Schema};
use super::{backup, old_names, tables};
use join::Registration;
use level::{Detail, Level};
use quire_base::planted::{Bug, planted};
use quire_client::{Value, params};
use quire_disk::Disk;

/// Address of an unclustered node: a node that uses its database alone. At most one row of
/// `quire_nodes` has this address.
pub const UNCLUSTERED: &str = "0.0.0.0";

/// Name of the patch file: an operator's SQL that runs once, before the updates. The file is in the
/// directory given to [`ensure_schema`](super::Cluster::ensure_schema).
pub const PATCH_FILE: &str = "patch.global.sql";

pub(super) struct Own {
    pub(super) level: Level,
    /// Address where the node listens; unused in an unclustered database.
    pub(super) address: String,
    /// Directory of the patch file and the database's backup.
    pub(super) dir: PathBuf,
    pub(super) registration: Option<Registration>,
}

pub(super) struct Tried {
    /// Number of updates that the database had before the attempt.
    pub(super) initial: u64,
    /// True when `quire_nodes` is empty: a node crashed after migrating, before writing its row.
    pub(super) no_nodes: bool,
}

/// Makes one attempt to pass the gate. No state of an earlier attempt is used. Calls `on_change`
/// before the first change of the schema.
pub(super) async fn attempt(
    mut schema: Schema,
    own: &Arc<Own>,
    database: &Arc<dyn Database>,
    disk: &Arc<dyn Disk>,
    on_change: impl Fn() + Send + Sync + 'static,
) -> Result<Tried, Error> {
    schema.file(disk.clone(), PATCH_FILE, own.dir.join(PATCH_FILE).display().to_string());
    let (no_nodes, changed) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)));
    let (by, empty) = (own.clone(), no_nodes.clone());
    schema.check(Arc::new(move |current, tx| {
        let (own, empty) = (by.clone(), empty.clone());
        Box::pin(async move {
            empty.store(check(&own, current, tx).await?, Atomic::Relaxed);
            Ok(())
        })
    }));
    let (from, has_changed) = ((database.clone(), disk.clone()), changed.clone());
    schema.hook(Arc::new(move |change, tx| {
        // The hook runs before every change. Only its first call makes the backup, because the
        // backup is for the content before all changes.
        let first = !has_changed.swap(true, Atomic::Relaxed);
        if first {
            on_change();
        }
        let from = from.clone();
        Box::pin(async move {
            if first {
                back_up(change, tx, &from).await?;
            }
            if change == Change::Patch { Ok(()) } else { tables::drop_nodes_view(tx).await }
        })
    }));
    let by = own.clone();
    schema.finish(Arc::new(move |initial, tx| {
        let own = by.clone();
        Box::pin(async move {
            if initial < own.level.schema {
                tables::create_nodes_view(tx).await?;
            }
            match &own.registration {
                Some(registration) => join::complete_own_row(tx, registration, &own.level).await,
                None => Ok(()),
            }
        })
    }));
    let mut tx = Schema::begin(&**database).await?;
    rename_old_tables(&mut *tx, &schema, own).await?;
    tables::make_nodes_view_writable(&mut *tx).await?;
    let initial = match schema.ensure_in(tx).await {
        Ok(initial) => initial,
        Err(error) => {
            // Clients may write before the second transaction, so it makes its own backup.
            changed.store(false, Atomic::Relaxed);
            schema.retry_with_old_tables(&**database, error).await?
        }
    };
    Ok(Tried { initial, no_nodes: no_nodes.load(Atomic::Relaxed) })
}

/// In a database of Quire 0.1, gives the gate's tables the prefix `quire_`. Does so only when all
/// nodes have recorded that they know the new names. Keeps the old names if the application needs
/// them, or if the renaming fails.
async fn rename_old_tables(tx: &mut dyn Tx, schema: &Schema, own: &Own) -> Result<(), Error> {
    let id = own.registration.as_ref().map(|registration| registration.id);
    if !old_names::are_used(tx).await? || old_names::are_kept(tx).await? {
        return Ok(());
    }
    if let Some(table) = old_names::taken(tx).await?.pop() {
        return keep_old_names(tx, &format!("the application has its own {table}")).await;
    }
    if schema.uses_old_names() {
        return keep_old_names(tx, "an update uses them").await;
    }
    if !old_names::note_node(tx, id, &own.address).await? {
        return Ok(());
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

/// Writes this node's level into its row, and compares it with the levels of all nodes. Does
/// nothing in a new database, where `current`, the number of applied updates, is 0. Returns true
/// when `quire_nodes` is empty and this node has no [`Registration`].
async fn check(own: &Own, current: u64, tx: &mut dyn Tx) -> Result<bool, Error> {
    if current == 0 {
        return Ok(false);
    }
    let unclustered = unclustered(tx).await?;
    ensure_levels(tx).await?;
    let restarts = current == own.level.schema && has_published(tx, own).await?;
    match &own.registration {
        Some(registration) => join::register(tx, registration, &own.level, unclustered).await?,
        None => {
            if !unclustered
                && count_own(tx, "SELECT count(*) FROM quire_nodes", params![]).await? == 0
            {
                return Ok(true);
            }
            let address = if unclustered { UNCLUSTERED } else { &own.address };
            let published = publish(tx, "address", Value::from(address), &own.level).await;
            published.within("failed to update node version info")?;
        }
    }
    let mut levels = levels(tx).await.within("failed to fetch current nodes versions")?;
    if restarts {
        // This node restarts without an upgrade, so it ignores nodes with a higher level. This is
        // safe, because those nodes cannot migrate until this node is upgraded.
        levels.retain(|level| own.level.compare(level) != Some(Ordering::Less));
    }
    decide(&own.level, &levels)?;
    Ok(false)
}

/// Returns true when this node has a [`Registration`], and the node's row already holds
/// `own.level`.
async fn has_published(tx: &mut dyn Tx, own: &Own) -> Result<bool, Error> {
    let Some(registration) = &own.registration else { return Ok(false) };
    let sql = format!("SELECT {LEVEL_COLUMNS} WHERE id = ? AND pending = 0");
    let row = rows::<LevelRow>(tx, &sql, params![registration.id.cast_signed()]).await?.pop();
    Ok(row.is_some_and(|row| level_of(row).compare(&own.level) == Some(Ordering::Equal)))
}

/// Returns true for the database of one unclustered node.
async fn unclustered(tx: &mut dyn Tx) -> Result<bool, Error> {
    let sql = "SELECT count(*) FROM quire_nodes WHERE address = ?";
    let found = count_own(tx, sql, params![UNCLUSTERED]).await;
    match found.within("failed to fetch unclustered nodes count")? {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(Error::Unclustered),
    }
}

/// Compares `own` with all levels. `Ok` means that this node may migrate. `Error::GracefulAbort`
/// means that it must wait. Any other error is a failure.
pub(super) fn decide(own: &Level, all: &[Level]) -> Result<(), Error> {
    if planted(Bug::GateAlone) {
        return Ok(());
    }
    let orders: Vec<Option<Ordering>> = all.iter().map(|level| own.compare(level)).collect();
    if orders.contains(&None) {
        return Err(Error::Inconsistent);
    }
    if orders.contains(&Some(Ordering::Less)) {
        return Err(Error::NodeBehind);
    }
    match orders.iter().filter(|order| **order == Some(Ordering::Greater)).count() {
        0 => Ok(()),
        behind => Err(Error::GracefulAbort { behind }),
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

async fn levels(tx: &mut dyn Tx) -> Result<Vec<Level>, Error> {
    let sql = format!("SELECT {LEVEL_COLUMNS} WHERE quire_nodes.pending = 0");
    let rows: Vec<LevelRow> = rows(tx, &sql, params![]).await?;
    Ok(rows.into_iter().map(level_of).collect())
}

/// Writes the level into the only row with `value` in `column`, if the row's level differs.
pub(super) async fn publish(
    tx: &mut dyn Tx,
    column: &str,
    value: Value,
    level: &Level,
) -> Result<(), Error> {
    let sql = format!("SELECT {LEVEL_COLUMNS} WHERE quire_nodes.{column} = ?");
    let found: Vec<LevelRow> = rows(tx, &sql, vec![value]).await?;
    let [row] = found.as_slice() else {
        return Err(Error::LevelRows(found.len() as u64));
    };
    let id = row.0;
    if level_of(row.clone()) == *level {
        return Ok(());
    }
    let (schema, api) = numbers(level);
    let sql = "UPDATE quire_nodes SET schema = ?, api_extensions = ? WHERE id = ?";
    match execute(tx, sql, params![schema, api, id]).await? {
        1 => write_detail(tx, id, level).await,
        n => Err(Error::LevelRows(n)),
    }
}

pub(super) fn numbers(level: &Level) -> (i64, i64) {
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
/// file.
async fn back_up(
    change: Change,
    tx: &mut dyn Tx,
    from: &(Arc<dyn Database>, Arc<dyn Disk>),
) -> Result<(), Error> {
    let is_new = change != Change::Patch && !tables::has_application(tx).await?;
    if is_new || is_clustered(tx).await? {
        return Ok(());
    }
    let done = backup::write(&*from.0, &from.1).await;
    done.within("failed to backup global database")?;
    tracing::info!(before = %change, file = backup::FILE, "the database was copied");
    Ok(())
}

async fn is_clustered(tx: &mut dyn Tx) -> Result<bool, Error> {
    let there =
        has_table(tx, "quire_nodes").await.within("failed to check if schema table exists")?;
    if !there || unclustered(tx).await? {
        return Ok(false);
    }
    Ok(count_own(tx, "SELECT count(*) FROM quire_nodes", params![]).await? > 1)
}

/// Inserts the row of an unclustered node into `quire_nodes`, in a separate transaction. Does
/// nothing if the table has a row already, for example from an earlier attempt that got no answer
/// to its commit.
pub(super) async fn initial_row(
    database: &dyn Database,
    deadline: Deadline,
    level: &Level,
) -> Result<(), Error> {
    run(database, deadline, |mut tx| async move {
        let (schema, api) = numbers(level);
        let sql = "INSERT INTO quire_nodes(id, name, address, schema, api_extensions) \
                   SELECT 1, 'none', ?, ?, ? WHERE NOT EXISTS (SELECT 1 FROM quire_nodes)";
        let inserted = execute(&mut *tx, sql, params![UNCLUSTERED, schema, api]).await?;
        if inserted == 1 {
            ensure_levels(&mut *tx).await?;
            write_detail(&mut *tx, 1, level).await?;
        }
        Ok(())
    })
    .await
}
