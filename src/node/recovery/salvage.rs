//! Reads the undamaged pages of the databases in a data directory, so that an operator can copy
//! them out. To get the newest pages, the log is replayed to its end or to the first error. The
//! node must not run. Nothing is repaired or changed, except that an interrupted checkpoint or
//! snapshot install is finished.
//!
//! *Invariant*: a page is returned only if it matches its hash.

use std::path::Path;
use std::sync::Arc;

use crate::raft::machine::replay;
use crate::sqlite::{
    AllRows, Cancel, Connection, ConnectionOptions, DatabaseView, ExtraParams, Invocation,
    StepBudget, TempSpace,
};
use quire_base::{DatabaseName, limits};
use quire_disk::Disk;
use quire_store::log::ReadOnlyLog;
use quire_store::pages::{Catalog, PageNo, PagesError, Snapshot};

use super::offline::{failed, open_at_rest};
use crate::node::NodeError;

/// Readable part of a database.
pub(crate) struct SalvagedDatabase {
    pub name: String,
    pub pages: PageNo,
    pub page_size: usize,
    /// If the newest transactions may be missing from the pages, the reason.
    pub lost: Option<String>,
    snapshot: Snapshot,
}

impl SalvagedDatabase {
    /// Reads a page; `false` if it is damaged or does not exist.
    pub(crate) fn read(&self, page: PageNo, out: &mut [u8]) -> Result<bool, NodeError> {
        match self.snapshot.read(page, 0, out) {
            Ok(is_there) => Ok(is_there),
            Err(PagesError::Damaged { .. }) => Ok(false),
            Err(error) => Err(failed(error)),
        }
    }
}

/// Opens the databases of the data directory at `path`.
pub(crate) fn open(path: &Path) -> Result<Vec<SalvagedDatabase>, NodeError> {
    let disk = open_at_rest(path)?;
    let catalog = Catalog::open(disk.clone()).map_err(failed)?;
    catalog.all().iter().for_each(|store| store.serve_undamaged_pages());
    let after_checkpoint = match ReadOnlyLog::at(&*disk, catalog.checkpointed().last) {
        Ok(read_only_log) => {
            apply_log(&catalog, &read_only_log).err().map(|error| error.to_string())
        }
        Err(error) => Some(error.to_string()),
    };
    let salvaged = catalog.all().into_iter().filter(|it| !it.name().is_hidden()).map(|store| {
        let lost = store.damage().or(after_checkpoint.clone());
        store.finish_catching_up();
        let snapshot = store.snapshot_applied().map_err(failed)?;
        let (name, page_size) = (store.name().to_string(), store.page_size());
        Ok(SalvagedDatabase { name, pages: snapshot.point().page_count, page_size, lost, snapshot })
    });
    salvaged.collect()
}

/// True if one of `queries` finds a row in the node's own database, after all entries of the log.
pub(crate) fn finds_in_system(disk: &Arc<dyn Disk>, queries: &[&str]) -> Result<bool, NodeError> {
    let catalog = Catalog::open(disk.clone()).map_err(failed)?;
    let read_only_log = ReadOnlyLog::at(&**disk, catalog.checkpointed().last).map_err(failed)?;
    apply_log(&catalog, &read_only_log).map_err(failed)?;
    let Some(store) = catalog.by_name(&DatabaseName::system()) else { return Ok(false) };
    store.finish_catching_up();

    let options = ConnectionOptions {
        view: DatabaseView::Applied,
        shared: false,
        transaction_bytes_max: 0,
        cache_kib: limits::CACHE_KIB,
        space: TempSpace::new(disk.clone(), 0),
        time_limit: None,
        requests: Arc::default(),
    };
    let connection = Connection::open(store, &options).map_err(failed)?;
    let mut rows = AllRows::default();
    for sql in queries {
        match connection.execute(
            Invocation::new(sql, &[], ExtraParams::Refused),
            StepBudget::Unlimited,
            &Cancel::default(),
            &mut rows,
        ) {
            Err(error) if !error.is_no_table() => return Err(failed(error)),
            _ if !rows.0.is_empty() => return Ok(true),
            _ => {}
        }
    }
    Ok(false)
}

fn apply_log(catalog: &Catalog, read_only_log: &ReadOnlyLog) -> std::io::Result<()> {
    let recorded = catalog.checkpointed().last.map_or(0, |last| last.index + 1);
    let (first, last) = read_only_log.indices().unwrap_or((1, 0));
    for index in first.max(recorded)..=last {
        if let Some(entry) = read_only_log.entry(index)? {
            replay(catalog, &entry)?;
        }
    }
    Ok(())
}
