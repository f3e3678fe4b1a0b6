//! Restores one database of a plan.
//!
//! *Invariant*: a version of an archive reaches the cluster only after it was rebuilt whole, and
//! has matched its digest. The leader checks the digest of each database before it gets its name.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use hyper::Method;
use serde_json::Value as Json;
use tempfile::NamedTempFile;

use quire_backup::erasures::{SavedState, destination_of_backup};
use quire_backup::history::RebuiltFile;
use quire_backup::{BackupReader, Header};
use quire_client::side_files::check_none_beside;
use quire_client::wire::code;
use quire_client::{DriverError, ImportTarget};
use quire_disk::directory_of;

use super::super::diagnostics::{Diagnostic, DiagnosticKind};
use super::super::source::{SavedFiles, SavedVersion};
use super::RestoreApplier;
use crate::api::answers::{RestoredGrants, SettingsInfo};
use crate::backup::history::past::{self, describe};
use crate::backup::keys::persist;
use crate::data::upload::{RestoreUpload, is_interruption, upload};
use crate::events::erasures::{LocatedState, PendingErasures, unreadable};
use crate::process::unless_interrupted;
use crate::scratch;

/// Bytes that are sent at a time. Each page size divides it.
const PIECE_BYTES: u64 = 4 << 20;

pub(super) struct RestoreOutcome {
    /// The line of output for this database.
    pub summary: String,
    pub time_ms: u64,
    pub diagnostics: Vec<Diagnostic>,
}

/// The pages of the saved version.
enum SavedPages {
    Backup(Box<BackupReader>),
    Rebuilt(RebuiltFile, File),
}

impl SavedPages {
    async fn next(&mut self) -> Result<Option<Bytes>> {
        match self {
            SavedPages::Backup(reader) => reader.next().await,
            SavedPages::Rebuilt(_, file) => {
                let mut pages = Vec::new();
                Ok((file.take(PIECE_BYTES).read_to_end(&mut pages)? > 0).then(|| pages.into()))
            }
        }
    }

    /// Returns the size of a page, their number, and their digest.
    fn shape(&self) -> (u32, u32, u128) {
        match self {
            SavedPages::Backup(reader) => {
                let Header { page_size, pages, digest, .. } = *reader.header();
                (page_size, pages, digest)
            }
            SavedPages::Rebuilt(it, _) => (it.page_size, it.pages, it.digest),
        }
    }

    fn describe(&self) -> String {
        match self {
            SavedPages::Backup(reader) => {
                let Header { version, taken, digest, .. } = reader.header();
                format!("version {version} of {taken}, digest {digest:032x}")
            }
            SavedPages::Rebuilt(rebuilt, _) => describe(rebuilt),
        }
    }
}

impl RestoreApplier<'_> {
    /// Returns `None` if the restore has ended before this database began.
    pub(super) async fn restore_database(
        &self,
        saved: &SavedVersion,
    ) -> Result<Option<RestoreOutcome>> {
        let args = self.request.args;
        let _room = self.read_budget.wait_for(saved.bytes()).await?;
        if self.is_aborted.get() {
            return Ok(None);
        }
        let (content, mut outcome) = unless_interrupted(self.open(saved)).await?;

        let name = &saved.name;
        outcome.summary = match &args.file {
            _ if args.dry_run => unless_interrupted(self.preview(saved, content)).await?,
            Some(path) => {
                let what = content.describe();
                let file = unless_interrupted(self.file_of(saved, content, path)).await?;
                check_none_beside(path)?;
                persist(file, path).with_context(|| format!("cannot write {}", path.display()))?;
                format!("{}: restored {what}", path.display())
            }
            None => {
                let _upload = self.uploads.acquire().await?;
                if self.is_aborted.get() {
                    return Ok(None);
                }
                let what = content.describe();
                outcome.diagnostics.extend(self.import(saved, content).await?);
                format!("{name}: restored {what}")
            }
        };
        Ok(Some(outcome))
    }

    async fn open(&self, saved: &SavedVersion) -> Result<(SavedPages, RestoreOutcome)> {
        let outcome =
            |time_ms, diagnostics| RestoreOutcome { summary: String::new(), time_ms, diagnostics };
        match &saved.files {
            SavedFiles::Backup { file, taken_ms, .. } => {
                let reader = BackupReader::open(file, self.keys).await?;
                Ok((SavedPages::Backup(Box::new(reader)), outcome(*taken_ms, Vec::new())))
            }
            SavedFiles::Timeline { timeline, earlier } => {
                let temporary = scratch::directory();
                let directory = self.request.args.file.as_deref().map_or(&*temporary, directory_of);
                let rebuilt = past::rebuild(timeline, saved.version, self.keys, directory).await;
                let rebuilt = rebuilt.map_err(|it| past::offer_earlier(it, earlier.as_deref()))?;

                let diagnostics =
                    past::faults(&rebuilt).map(|it| Diagnostic::new(DiagnosticKind::Damaged, it));
                let outcome = outcome(rebuilt.time_ms, diagnostics.collect());
                let file = rebuilt.file.reopen()?;
                Ok((SavedPages::Rebuilt(rebuilt, file), outcome))
            }
        }
    }

    /// Returns what is needed to find the erasures of personal data after the saved version.
    fn locate_state(saved: &SavedVersion, content: &SavedPages) -> LocatedState {
        match (&saved.files, content) {
            (SavedFiles::Timeline { timeline, .. }, _) => LocatedState {
                state: SavedState::of_timeline(timeline, saved.version),
                destination: timeline.destination(),
            },
            (SavedFiles::Backup { file, .. }, SavedPages::Backup(reader)) => LocatedState {
                state: SavedState::of_backup(reader.header()),
                destination: destination_of_backup(file),
            },
            (SavedFiles::Backup { .. }, SavedPages::Rebuilt(..)) => {
                unreachable!("a backup is not rebuilt")
            }
        }
    }

    /// Returns a temporary file beside `path`, in which the later erasures are repeated.
    async fn file_of(
        &self,
        saved: &SavedVersion,
        content: SavedPages,
        path: &Path,
    ) -> Result<NamedTempFile> {
        let found = Self::locate_state(saved, &content);
        let cannot_write = || format!("cannot write {}", path.display());
        let file = match content {
            SavedPages::Rebuilt(rebuilt, _) => rebuilt.file,
            SavedPages::Backup(mut reader) => {
                let mut file =
                    crate::scratch::file_in(directory_of(path)).with_context(cannot_write)?;
                while let Some(pages) = reader.next().await? {
                    file.write_all(&pages).with_context(cannot_write)?;
                }
                file
            }
        };
        if !self.request.args.repeat.no_erasures {
            let repeated = self.erasures.repeat_in(file.path(), &found).await;
            repeated.map_err(|error| unreadable(&found.state.name, &error))?;
        }
        Ok(file)
    }

    /// For a dry run: checks all that the import would read, and says what it would do.
    async fn preview(&self, saved: &SavedVersion, mut content: SavedPages) -> Result<String> {
        let args = self.request.args;
        let (_, pages, _) = content.shape();
        let from = match &saved.files {
            SavedFiles::Backup { file, .. } => file.to_string(),
            SavedFiles::Timeline { timeline, .. } => {
                format!("timeline {} ({})", timeline.name, timeline.describe())
            }
        };
        let what = format!("{}, {pages} pages, from {from}", content.describe());
        if let Some(path) = &args.file {
            self.file_of(saved, content, path).await?;
            return Ok(format!("{}: would be written with {what}", path.display()));
        }

        let name = saved.name.as_str();
        let mut erasures = PendingErasures::new(&args.cluster, name, &args.repeat, args.replace)?;
        let found = Self::locate_state(saved, &content);
        while let Some(pages) = content.next().await? {
            erasures.scan_pages(Some(&pages), &self.erasures, &found).await?;
        }
        erasures.scan_pages(None, &self.erasures, &found).await?;
        erasures.discard();
        Ok(match self.running.databases.get(name) {
            Some(present) => format!(
                "{name}: would replace its version {} ({} pages) with {what}",
                present.version, present.pages
            ),
            None => format!("{name}: would be made from {what}"),
        })
    }

    /// Imports the database. Returns its warnings and notes.
    async fn import(
        &self,
        saved: &SavedVersion,
        mut content: SavedPages,
    ) -> Result<Vec<Diagnostic>> {
        let args = self.request.args;
        let name = saved.name.as_str();
        let settings_before = self.read_replaced_settings(name).await;
        // Even if nothing is replaced, the restored state may predate an erasure of personal data.
        let mut erasures = PendingErasures::new(&args.cluster, name, &args.repeat, true)?;
        let found = Self::locate_state(saved, &content);

        let (page_size, pages, digest) = content.shape();
        let check = !args.no_check;
        let target =
            ImportTarget { name: name.into(), page_size, pages, replace: args.replace, check };
        let mark = Self::import_name_suffix(saved);
        let restored =
            RestoreUpload { digest, name_suffix: &mark, shows_progress: self.request.is_one() };
        // The check comes after the last page, just before the database is replaced.
        let next = async || {
            let pages = content.next().await?;
            erasures.scan_pages(pages.as_deref(), &self.erasures, &found).await?;
            if pages.is_none() {
                self.check_holder(name).await?;
            }
            Ok(pages)
        };
        let uploaded = upload(&self.client, target, Some(restored), next).await;
        uploaded.map_err(|error| erasures.abandon(error))?;

        let mut diagnostics = Vec::new();
        if let Err(error) = erasures.repeat().await {
            if is_interruption(&error) {
                return Err(error);
            }
            let about = format!("the erasures of {name}");
            diagnostics.push(Diagnostic::about(
                about,
                DiagnosticKind::Unrestorable,
                format!("{error:#}"),
            ));
        }
        if args.with_tokens {
            diagnostics.extend(self.restore_dropped_grants(name).await);
        }
        if let Some(before) = settings_before {
            diagnostics.extend(self.report_changed_settings(name, &before).await);
        }
        Ok(diagnostics)
    }

    /// Returns the suffix of the import's name that gives the leader `saved.mark` and its lineage.
    fn import_name_suffix(saved: &SavedVersion) -> String {
        format!("?restore={},{}", saved.restore_key, saved.lineage.as_deref().unwrap_or_default())
    }

    /// Fails if the database `name` was dropped, created or renamed since the plan was made. The
    /// restore of a set can take long.
    async fn check_holder(&self, name: &str) -> Result<()> {
        // In a new cluster, a client may have just created it empty. The leader checks that.
        let is_new = !self.running.identity.continues(&self.source.cluster);
        if self.request.set().is_none() || (is_new && !self.request.args.replace) {
            return Ok(());
        }
        let present = match self.client.digest(name, false).await {
            Ok(digest) => Some(digest.database),
            Err(DriverError::Sqlite { code: code::DUMP_NOTFOUND, .. }) => None,
            // A damaged database may have no readable digest, and needs its restore all the more.
            Err(DriverError::Sqlite { .. }) => return Ok(()),
            Err(error) => return Err(error.into()),
        };
        ensure!(
            present == self.running.databases.get(name).map(|it| it.id),
            "it was dropped, created or renamed during the restore, and may be another customer's now"
        );
        Ok(())
    }

    async fn restore_dropped_grants(&self, name: &str) -> Option<Diagnostic> {
        let path = format!("/db/{name}/dropped-grants");
        match unless_interrupted(self.api.call_as(Method::POST, &path, Json::Null)).await {
            Ok(RestoredGrants { count: 0 }) if self.request.is_one() => Some(Diagnostic::new(
                DiagnosticKind::Warning,
                format!("this cluster has kept no roles or tokens from a drop of {name}"),
            )),
            Ok(_) => None,
            Err(error) => {
                Some(Diagnostic::of_error(format!("the tokens and roles of {name}"), &error))
            }
        }
    }

    /// The result only goes into notes, so an error is ignored.
    async fn read_replaced_settings(&self, name: &str) -> Option<SettingsInfo> {
        self.running.databases.get(name)?;
        unless_interrupted(SettingsInfo::read(&self.api, name)).await.ok()
    }

    async fn report_changed_settings(&self, name: &str, before: &SettingsInfo) -> Vec<Diagnostic> {
        let Some(now) = self.read_replaced_settings(name).await else { return Vec::new() };
        let describe = |(setting, old, new)| {
            let text = format!(
                "the restore has changed the setting `{setting}` of {name} to {new}: \
                 `quire {setting} {old} {name}` sets it back"
            );
            Diagnostic::new(DiagnosticKind::SettingChanged(setting), text)
        };
        now.changes_since(before).into_iter().map(describe).collect()
    }
}
