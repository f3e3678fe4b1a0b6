//! Patch file: SQL that an operator puts into the directory that the application passes to
//! `Cluster::ensure_schema`. The file runs once, at the next start, before the schema updates.
//!
//! The transaction that runs the file also stores the file's hash (`digest`), and a file with a
//! stored hash is skipped. So the file runs only once, even if two nodes have it, or if a crash
//! prevents its removal after the commit. To run the same text again, change a comment in it.
//!
//! *Invariant*: a file is removed only after its content was committed.

use std::io;
use std::sync::Arc;

use super::script::Script;
use super::{Change, Hook, bookkeeping, digest};
use crate::database::Tx;
use crate::database::query::{count_in_gate_tables, execute, has_table};
use crate::error::{Context, Error};
use quire_client::params;
use quire_disk::{self, Disk};

/// Location of a patch file. The file may be missing.
#[derive(Clone)]
pub(super) struct PatchFile {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) path: String,
    pub(super) display_name: String,
}

/// Patch file that exists.
pub(super) struct Patch {
    file: PatchFile,
    text: String,
    digest: String,
    /// Digest that ignores line ends and trailing whitespace, which may differ on another node.
    tidy_digest: String,
}

impl PatchFile {
    pub(super) fn read(&self) -> Result<Option<Patch>, Error> {
        let failed = |what: &str, cause: String| {
            Error::File(format!("{what}: {cause}")).context(self.error_context())
        };
        if self.path.is_empty() {
            return Ok(None);
        }
        let open = |error: io::Error| failed("failed to open file", error.to_string());
        if !self.disk.exists(&self.path).map_err(open)? {
            let (dir, name) = self.path.rsplit_once('/').unwrap_or(("", &self.path));
            for file in self.disk.list(dir).unwrap_or_default() {
                if file.trim().to_lowercase().trim_end_matches(".txt") == name {
                    tracing::warn!(file, "this file is not run: a patch has the name {name}");
                }
            }
            return Ok(None);
        }
        let bytes = quire_disk::read_all(&*self.disk, &self.path)
            .map_err(|error| failed("failed to read file", error.to_string()))?;
        let digest = digest::of(&bytes);
        let text = quire_base::text::decode(&bytes)
            .map_err(|error| failed("failed to read file", error.to_string()))?;
        let tidy_digest = digest::of_tidy(&text);
        Ok(Some(Patch { file: self.clone(), text, digest, tidy_digest }))
    }

    fn error_context(&self) -> String {
        format!("failed to execute queries from \"{}\"", self.display_name)
    }
}

impl Patch {
    /// Runs the patch, unless it ran before.
    pub(super) async fn run(&self, tx: &mut dyn Tx, hook: Option<&Hook>) -> Result<(), Error> {
        self.run_once(tx, hook).await.within(self.file.error_context())
    }

    async fn run_once(&self, tx: &mut dyn Tx, hook: Option<&Hook>) -> Result<(), Error> {
        if self.ran(tx).await? {
            tracing::info!(
                path = self.file.display_name,
                digest = self.digest,
                "the patch file was run before: it is not run again"
            );
            return Ok(());
        }
        if let Some(hook) = hook {
            hook(Change::Patch, tx).await.within("failed to execute hook")?;
        }
        // The file is removed afterwards, so no part of it may be skipped.
        Script::new(tx, &self.file.path, true).run(&self.text).await?;
        bookkeeping::ensure_tables(tx).await?;
        let sql = "INSERT INTO quire_schema_patches(digest, run_at) \
                   SELECT column1, strftime('%s') FROM (VALUES (?) UNION VALUES (?))";
        execute(tx, sql, params![&self.digest, &self.tidy_digest]).await?;
        Ok(())
    }

    async fn ran(&self, tx: &mut dyn Tx) -> Result<bool, Error> {
        if !has_table(tx, "quire_schema_patches").await? {
            return Ok(false);
        }
        let sql = "SELECT count(*) FROM quire_schema_patches WHERE digest IN (?, ?)";
        Ok(count_in_gate_tables(tx, sql, params![&self.digest, &self.tidy_digest]).await? > 0)
    }

    /// Removes the file. If the removal fails, the next start removes the file without running it
    /// again.
    pub(super) fn remove(&self) {
        let PatchFile { disk, path, display_name } = &self.file;
        let removed = match quire_disk::read_all(&**disk, path) {
            // The operator has replaced the file since it was read. The new file must stay.
            Ok(bytes) if digest::of(&bytes) != self.digest => return,
            Ok(_) => disk.remove(path),
            Err(error) => Err(error),
        };
        let dir = path.rsplit_once('/').map_or("", |(dir, _)| dir);
        match removed.and_then(|()| disk.sync_dir(dir)) {
            Ok(()) => tracing::info!(path = display_name, "the patch file has run and is removed"),
            Err(error) => tracing::warn!(
                path = display_name,
                %error,
                "failed to remove file: it was run and will not be again"
            ),
        }
    }
}
