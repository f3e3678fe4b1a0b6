//! A *rehearsal* runs the missing updates on a private copy of the database, as the gate would run
//! them on the real one. It reads no schema levels, and no patch file.
//!
//! *Invariant*: no update in Rust runs, because it may have effects outside of the copy.

use std::sync::Arc;

use parking_lot::Mutex;

use super::rename_old_tables;
use crate::builder::standard_module;
use crate::database::{Database, Tx};
use crate::error::Error;
use crate::schema::{Module, RehearsalReport, Schema};
use crate::tables;

/// Runs the updates of `module` that `copy` lacks, and commits them there.
///
/// # Errors
///
/// The gate would fail in this way. But a [transient](Error::is_transient) error comes from the
/// copy, and says nothing about the updates.
pub async fn rehearse(module: Module, copy: &dyn Database) -> Result<RehearsalReport, Error> {
    let done = Arc::new(Mutex::new(RehearsalReport::default()));
    let mut schema = Schema::of([standard_module()?, module])?;
    schema.rehearsal_report = Some(done.clone());
    schema.hook(Arc::new(|_, tx: &mut dyn Tx| Box::pin(tables::drop_nodes_view(tx))));
    schema.finish(Arc::new(|_, tx: &mut dyn Tx| Box::pin(tables::create_nodes_view(tx))));

    let mut tx = Schema::begin(copy).await?;
    rename_old_tables(&mut *tx, &schema).await?;
    let ensured = schema.ensure_in(tx).await;
    let done = std::mem::take(&mut *done.lock());
    match ensured {
        Err(error) if done.ended_before.is_none() => Err(error),
        _ => Ok(done),
    }
}
