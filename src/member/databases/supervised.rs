//! The *supervised* databases, as the node's own database lists them. A program writes such a
//! database in a file of its own, and its supervisor (`quire run`) sends the pages.
//!
//! *Invariant*: a session never writes to a supervised database, even if it gets the write slot.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;
use rusqlite::ffi;

use super::Databases;
use crate::member::Failure;
use crate::sqlite::SqlError;
use quire_base::DatabaseName;

const READ: &str = "SELECT database, supervisor, machine, since_ms, alert FROM supervised";

static SYSTEM: LazyLock<DatabaseName> = LazyLock::new(DatabaseName::system);

/// The supervisor that last acquired a database's lease, and has not released it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PrimarySupervisor {
    pub supervisor: u64,
    pub machine: String,
    /// Unix time at which it acquired the lease.
    pub since_ms: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SupervisionRow {
    pub primary: Option<PrimarySupervisor>,
    pub alert: Option<String>,
}

/// By the name of the database.
pub(crate) type Supervisions = Arc<BTreeMap<String, SupervisionRow>>;

/// The rows that were read last, with the digest of the node's own database at that time.
#[derive(Default)]
pub(super) struct Cache(Mutex<(u128, Supervisions)>);

impl Databases {
    /// Returns the applied rows. Reads them once for each version of the node's own database.
    pub(crate) async fn supervisions(&self) -> Result<Supervisions, Failure> {
        let digest = self.shared.catalog.by_name(&SYSTEM).map_or(0, |it| it.applied().digest);
        let cached = self.supervised.0.lock().clone();
        match cached {
            (of, rows) if of == digest => Ok(rows),
            _ => Box::pin(self.read_supervisions(digest)).await,
        }
    }

    /// The caller has read `digest` first, so the cached rows are never older than their key.
    async fn read_supervisions(&self, digest: u128) -> Result<Supervisions, Failure> {
        let system = self.find_database(&SYSTEM).ok_or(Failure::NotLeader)?;
        let rows = self.read_rows(system, READ, Vec::new()).await?;
        let rows: Supervisions = Arc::new(rows.into_iter().map(parse).collect());
        *self.supervised.0.lock() = (digest, rows.clone());
        Ok(rows)
    }

    /// Fails unless SQL may write to the database. The caller holds its write slot.
    pub(crate) async fn check_not_supervised(&self, name: &DatabaseName) -> Result<(), Failure> {
        if name.is_hidden() || !self.supervisions().await?.contains_key(name.as_str()) {
            return Ok(());
        }
        let why = format!(
            "the database {name} is supervised, so only its program writes to it: use `quire run \
             --join` on the program's machine, or `quire supervised off {name}`"
        );
        Err(SqlError::new(ffi::SQLITE_READONLY, &why).into())
    }
}

/// The columns of [`READ`].
type Row = (String, Option<u64>, Option<String>, Option<u64>, Option<String>);

fn parse((name, supervisor, machine, since_ms, alert): Row) -> (String, SupervisionRow) {
    let primary = || {
        Some(PrimarySupervisor { supervisor: supervisor?, machine: machine?, since_ms: since_ms? })
    };
    (name, SupervisionRow { primary: primary(), alert })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::tables::SUPERVISED;
    use crate::member::tables::tests::{open_sample, query};

    #[test]
    fn the_stored_sample_is_read() {
        let connection = open_sample("supervised-1.sql", &[SUPERVISED]);
        let read: BTreeMap<_, _> =
            query(&connection, READ, Vec::new()).into_iter().map(parse).collect();

        let machine = "web-1".to_owned();
        let primary =
            PrimarySupervisor { supervisor: u64::MAX - 6, machine, since_ms: 1_799_530_200_000 };
        assert_eq!(read["shop"], SupervisionRow { primary: Some(primary), alert: None });
        let alert = Some("blog.db differs".to_owned());
        assert_eq!(read["blog"], SupervisionRow { primary: None, alert });
    }
}
