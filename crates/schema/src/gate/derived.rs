//! Derives a [`Registration`] (id, name, address) for an instance whose program sets none.
//!
//! Like a pod in Kubernetes, such an instance may never return with the same identity. So its row
//! is deleted when it closes, or once it is offline.
//!
//! *Invariant*: two running instances never have the same id. Only derived rows expire.

use std::fs::File;
use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;

use xxhash_rust::xxh3::xxh3_64;

use super::UNCLUSTERED;
use super::join::Registration;
use crate::database::Tx;
use crate::database::query::{count, execute, has_table};
use crate::error::Error;
use crate::nodes::{self, NodeRow, OFFLINE_MIN};
use quire_client::params;

/// Key that distinguishes a running instance from others with the same address.
#[derive(Debug, Default)]
pub struct Claim {
    key: String,
    _lock: Option<File>,
}

impl Claim {
    /// The instance that locks `dir` gets the same key as the last one that did. So it takes over
    /// that row, and need not wait for it to expire. Any other instance gets a random key.
    pub(crate) fn of(dir: &Path) -> Claim {
        let random = || Claim { key: RandomState::new().hash_one(0).to_string(), _lock: None };
        Claim::by_lock(dir).unwrap_or_else(random)
    }

    #[cfg(target_os = "linux")]
    fn by_lock(dir: &Path) -> Option<Claim> {
        use std::os::unix::fs::MetadataExt as _;

        let lock = File::open(dir).ok()?;
        lock.try_lock().ok()?;
        // The key has the lock's scope: one directory, during one boot of one machine.
        let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        let file = lock.metadata().ok()?;
        let key = format!("{boot} {} {}", file.dev(), file.ino());
        Some(Claim { key, _lock: Some(lock) })
    }

    #[cfg(not(target_os = "linux"))]
    fn by_lock(_: &Path) -> Option<Claim> {
        None
    }

    /// Returns the id of the instance that has this claim, and listens on `address`.
    pub(crate) fn id(&self, address: &str) -> u64 {
        xxh3_64(format!("{} {address}", self.key).as_bytes()) >> 2 | 1 << 62
    }
}

/// Returns the registration, or `None` if the program has added a row for `address` by itself.
pub(crate) async fn registration(
    tx: &mut dyn Tx,
    id: u64,
    address: &str,
) -> Result<Option<Registration>, Error> {
    let name = name_of(id);
    let rows = all_rows(tx).await?;
    let address = match rows.iter().find(|row| row.address == address && row.id != id) {
        Some(row) if !is_derived(row) && address != UNCLUSTERED => return Ok(None),
        None if !address.is_empty() && address != UNCLUSTERED => address.to_owned(),
        // Instances on several machines may all listen on `0.0.0.0:80`.
        _ => format!("{address} ({name})"),
    };
    Ok(Some(Registration { id, name, address }))
}

fn name_of(id: u64) -> String {
    format!("instance-{id:016x}")
}

fn is_derived(row: &NodeRow) -> bool {
    row.name == name_of(row.id)
}

async fn all_rows(tx: &mut dyn Tx) -> Result<Vec<NodeRow>, Error> {
    if has_table(tx, "quire_nodes").await? { nodes::with_pending(tx).await } else { Ok(Vec::new()) }
}

/// Prepares the table for the row of a derived registration.
pub(super) async fn make_room(tx: &mut dyn Tx, own: &Registration) -> Result<(), Error> {
    // Delete the one row that instances without a registration used to share.
    execute(tx, "DELETE FROM quire_nodes WHERE address = ?", params![UNCLUSTERED]).await?;
    // Another instance may have taken the address just now.
    let sql = "UPDATE quire_nodes SET address = address || ' (' || name || ')' \
               WHERE address = ? AND id <> ? AND name = printf('instance-%016x', id)";
    execute(tx, sql, params![&own.address, own.id.cast_signed()]).await?;
    Ok(())
}

/// Returns the derived rows that are offline, other than `own`.
pub(crate) async fn offline(tx: &mut dyn Tx, own: Option<u64>) -> Result<Vec<NodeRow>, Error> {
    let mut rows = all_rows(tx).await?;
    rows.retain(|row| is_derived(row) && Some(row.id) != own);
    if rows.is_empty() {
        return Ok(rows);
    }
    let threshold = nodes::offline_threshold(tx).await?.max(OFFLINE_MIN);
    let now = count(tx, "SELECT CAST(strftime('%s') AS INTEGER)", params![]).await?.cast_signed();
    rows.retain(|row| row.is_offline(now, threshold));
    Ok(rows)
}
