//! Reads a database for the checks of an import or a restore. A closed schema gate (during a schema
//! upgrade) refuses SQL but allows a dump. The queries then run on a temporary copy.

use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use tempfile::TempDir;

use quire_client::{Client, SchemaStatus};
use quire_events::db::{self, Cluster, Database, PoolOptions};

use crate::scratch;

pub(crate) struct ReadHandle {
    pub db: Arc<dyn Database>,
    /// True for the database of a schema gate, whether that is open or not.
    pub has_gate: bool,
    _copy: Option<TempDir>,
}

impl ReadHandle {
    /// `limit` is the time limit of each query, if it differs from that of `client`.
    pub(crate) async fn open(
        client: &Client,
        name: &str,
        limit: Option<Duration>,
    ) -> Result<ReadHandle> {
        let is_own = |gate: &SchemaStatus| gate.database.as_str() == Some(name);
        let gate = client.schema().await.ok().filter(is_own);
        let has_gate = gate.is_some();
        if gate.is_none_or(|it| it.open != 0) {
            let mut database = client.database(name);
            if let Some(limit) = limit {
                database = database.timeout(limit);
            }
            return Ok(ReadHandle { db: Arc::new(Cluster::new(database)), has_gate, _copy: None });
        }

        let directory = scratch::new_directory()?;
        let path = directory.path().join("gated.db");
        let mut file = std::fs::File::create(&path)?;
        let mut dump = client.dump(name).await?;
        while let Some(piece) = dump.piece().await? {
            file.write_all(&piece)?;
        }
        drop(file);
        let db = db::sqlite(path, PoolOptions::default());
        Ok(ReadHandle { db, has_gate, _copy: Some(directory) })
    }
}
