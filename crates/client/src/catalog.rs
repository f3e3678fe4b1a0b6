//! Manages whole databases: creates, renames, drops and imports them, and schedules their backups.
//!
//! *Invariant*: each step of an import is safe to repeat, so an import survives changes of leader.
//! An import changes nothing that other clients see before [`Import::finish`].

use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::Client;
use super::error::DriverError;
use super::retry::attempt::{AttemptError, CallEffect, classify_failure, unexpected};
use super::retry::op::Op;
use super::transport::leader::Backoff;
use crate::wire::{
    CatalogAction, ImportAction, ImportTarget, Request, Response, Schedule, ScheduleAction,
    ScheduleStatus,
};
use quire_base::limits::IMPORT_PIECE_BYTES;
use quire_base::phrases;

/// Slowest expected check of an import. [`Import::finish`] extends its time limit accordingly.
const CHECKED_BYTES_PER_SECOND_MIN: u64 = 256 << 10;

/// An unfinished import. If it is dropped, the cluster removes it after `timeouts.import`.
pub struct Import {
    client: Client,
    id: u64,
    target: ImportTarget,
    /// Number of pages that the cluster has committed.
    sent: u32,
}

debug_fields!(Import { id, target, sent });

impl Client {
    /// Creates an empty database. Fails if the name is in use.
    pub async fn create_database(&self, name: &str) -> Result<(), DriverError> {
        self.request(Request::Catalog(CatalogAction::Create(name.into()))).await.map(drop)
    }

    /// Renames a database. Fails if the new name is in use. Statements and transactions that use
    /// the old name end with an error.
    pub async fn rename_database(&self, name: &str, to: &str) -> Result<(), DriverError> {
        let action = CatalogAction::Rename(name.into(), to.into());
        self.request(Request::Catalog(action)).await.map(drop)
    }

    /// Drops a database. Its statements and transactions end with an error, and every member
    /// removes its files.
    pub async fn drop_database(&self, name: &str) -> Result<(), DriverError> {
        self.request(Request::Catalog(CatalogAction::Drop(name.into()))).await.map(drop)
    }

    /// Begins to import the pages of an SQLite file. The file must have no reserved bytes, and its
    /// header must not select WAL mode. `quire import` prepares any SQLite file in that way.
    pub async fn import(&self, target: ImportTarget) -> Result<Import, DriverError> {
        match self.request(Request::Import(ImportAction::Begin(target.clone()))).await? {
            Response::ImportOk { id, .. } => {
                Ok(Import { client: self.clone(), id, target, sent: 0 })
            }
            _ => Err(unexpected("no import")),
        }
    }

    /// Adds a schedule of backups, or changes the one with the same database and destination. First
    /// every member that answers checks that it can write to the destination.
    pub async fn add_schedule(&self, schedule: Schedule) -> Result<(), DriverError> {
        self.request(Request::Schedule(ScheduleAction::Add(schedule))).await.map(drop)
    }

    /// Removes a schedule of backups. Its backups stay.
    pub async fn remove_schedule(&self, database: &str, to: &str) -> Result<(), DriverError> {
        let action = ScheduleAction::Remove(database.into(), to.into());
        self.request(Request::Schedule(action)).await.map(drop)
    }

    /// Returns the schedules of backups, each with the result of its last run.
    pub async fn schedules(&self) -> Result<Vec<ScheduleStatus>, DriverError> {
        match self.request(Request::Schedule(ScheduleAction::List)).await? {
            Response::SchedulesOk(schedules) => Ok(schedules),
            _ => Err(unexpected("no schedules")),
        }
    }
}

impl Import {
    /// Sends the next whole pages, and waits until the cluster has committed them.
    pub async fn send(&mut self, mut pages: Bytes) -> Result<(), DriverError> {
        let page_size = usize::try_from(self.target.page_size).unwrap_or(usize::MAX);
        if !pages.len().is_multiple_of(page_size) {
            return Err(DriverError::Invalid("an import takes only whole pages".to_owned()));
        }
        let options = self.client.inner.options.clone();
        let (mut backoff, mut deadline) = (Backoff::new(&options), self.deadline());
        while !pages.is_empty() {
            let piece = pages.slice(..pages.len().min(IMPORT_PIECE_BYTES));
            let committed = self.try_send(piece, deadline).await?;
            let new = committed.checked_sub(self.sent).and_then(|new| usize::try_from(new).ok());
            match new.map(|new| new.saturating_mul(page_size)) {
                Some(0) if backoff.wait(deadline).await => {}
                Some(0) => {
                    return Err(DriverError::TimedOut("the import makes no progress".into()));
                }
                Some(bytes) if bytes <= pages.len() => {
                    (pages, self.sent) = (pages.slice(bytes..), committed);
                    (backoff, deadline) = (Backoff::new(&options), self.deadline());
                }
                _ => return Err(unexpected("the import has other pages than were sent")),
            }
        }
        Ok(())
    }

    /// Sends a piece once. Returns the number of committed pages, which may not have grown.
    async fn try_send(&self, piece: Bytes, deadline: Instant) -> Result<u32, DriverError> {
        let (id, first) = (self.id, self.sent.saturating_add(1));
        let request = |pages| Request::Import(ImportAction::Pages { id, first, pages });
        // The empty request finds the leader, and raises the connection's frame size limit.
        let (call, ask) = (self.client.call(CallEffect::Read, deadline), request(Bytes::new()));
        let (mut lent, answer) = self.client.inner.run(call, &Op::Plain(ask)).await?;
        let answer = match (answer, lent.get()) {
            (Response::ImportOk { pages, .. }, Ok(connection)) if pages == self.sent => {
                connection.request(&request(piece), deadline).await.ok()
            }
            (answer, _) => Some(answer),
        };
        match answer {
            Some(Response::ImportOk { pages, .. }) => Ok(pages),
            Some(Response::Failure { code, message }) => {
                match classify_failure(CallEffect::Read, code, &message) {
                    AttemptError::Again(_) => Ok(self.sent),
                    AttemptError::Fail(error) => Err(error),
                }
            }
            Some(_) => Err(unexpected("no import")),
            None => Ok(self.sent),
        }
    }

    /// Has the leader check the import, and then gives the import its name in one step. With
    /// `digest`, the pages must have that digest.
    ///
    /// # Errors
    ///
    /// After [`DriverError::Sqlite`] nothing has changed. After other errors the import may have
    /// its name, and calling `finish` again is safe.
    pub async fn finish(&self, digest: Option<u128>) -> Result<(), DriverError> {
        self.finish_as(self.target.clone(), digest).await
    }

    /// Like [`Import::finish`], but also accepts a database that fails the leader's check of its
    /// content. Returns the finding of that check. A restore uses this, because a database must
    /// come back as it was.
    pub async fn finish_leniently(
        &self,
        digest: Option<u128>,
    ) -> Result<Option<String>, DriverError> {
        match self.finish(digest).await {
            Err(DriverError::Sqlite { message, .. }) if self.target.check => {
                self.finish_as(ImportTarget { check: false, ..self.target.clone() }, digest)
                    .await?;
                Ok(Some(message.trim_end_matches(phrases::ADVICE_NO_CHECK).to_owned()))
            }
            finished => finished.map(|()| None),
        }
    }

    async fn finish_as(
        &self,
        target: ImportTarget,
        digest: Option<u128>,
    ) -> Result<(), DriverError> {
        let bytes = u64::from(self.target.pages) * u64::from(self.target.page_size);
        let deadline = self.deadline() + Duration::from_secs(bytes / CHECKED_BYTES_PER_SECOND_MIN);
        let finish = ImportAction::Finish { id: self.id, target, digest };
        let call = self.client.call(CallEffect::Read, deadline);
        self.client.inner.run(call, &Op::Plain(Request::Import(finish))).await.map(drop)
    }

    /// Removes the import, unless it already has its name.
    pub async fn cancel(self) -> Result<(), DriverError> {
        self.client.request(Request::Import(ImportAction::Cancel(self.id))).await.map(drop)
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.client.inner.options.call_timeout
    }
}
