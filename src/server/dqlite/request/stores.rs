//! Answers to requests that name a whole database and need no open one: lists, copies, digests,
//! checkpoints, imports and changes of the catalog.
//!
//! *Invariant*: no answer shows a hidden database.

use std::sync::Arc;

use bytes::BytesMut;

use crate::backup::schedule;
use crate::member::{ImportTarget, ReplacePolicy, origins};
use crate::server::admin::databases;
use crate::server::dqlite::dump::DumpStream;
use crate::sqlite::Cancel;
use quire_base::{DatabaseName, limits};
use quire_client::wire::CatalogAction::{Create, Drop, Rename};
use quire_client::wire::ScheduleAction::{Add, List, Remove};
use quire_client::wire::request::DIGEST_DEEP;
use quire_client::wire::response::{self, Digest};
use quire_client::wire::{self, ImportAction, Request, Response, Text, code};
use quire_store::pages::{Point, Store};

use super::{AnswerRest, DqliteConnection, Refusal, SendState, put};

pub(super) fn name(text: &Text) -> Result<DatabaseName, Refusal> {
    DatabaseName::new(&text.to_string_lossy()).map_err(|error| Refusal::new(code::ERROR, error))
}

impl DqliteConnection {
    pub(super) fn databases(&self) -> Response {
        let names = databases::readable(&self.client).into_iter();
        let names = names.map(|name| Text::from(name.as_str()));
        Response::DatabasesOk { names: names.collect() }
    }

    pub(super) async fn manage(
        &mut self,
        request: Request,
        cancel: &Cancel,
    ) -> Result<Response, Refusal> {
        // The schema gate is not checked: the operator may need a restore to open it.
        self.client.check_not_removed()?;
        let (context, member) = (&self.client.context, self.client.member());
        match request {
            Request::Catalog(Create(new)) => member.create_database(&name(&new)?).await?,
            Request::Catalog(Drop(old)) => _ = databases::drop(context, &name(&old)?).await?,
            Request::Catalog(Rename(old, new)) => {
                databases::rename(context, name(&old)?, name(&new)?).await?
            }
            Request::Import(action) => return self.import(action, cancel).await,
            Request::Schedule(List) => {
                return Ok(Response::SchedulesOk(schedule::list(member).await?));
            }
            Request::Schedule(Add(added)) => schedule::add(member, &added).await?,
            Request::Schedule(Remove(database, destination)) => {
                schedule::remove(member, &database, &destination).await?
            }
            _ => return Err(Refusal::new(code::PARSE, code::UNKNOWN_REQUEST)),
        }
        Ok(Response::Empty)
    }

    async fn import(&mut self, action: ImportAction, cancel: &Cancel) -> Result<Response, Refusal> {
        self.record.begin("(an import)");
        let (member, account) = (self.client.member(), self.record.account());
        let checked = |target: wire::ImportTarget| {
            let wire::ImportTarget { pages, replace, check, .. } = target;
            let page_size = usize::try_from(target.page_size).unwrap_or(0);
            let text = target.name.to_string_lossy();
            let (plain, import) = origins::split_name(&text);
            let replace = match (replace, import.source) {
                (true, _) => ReplacePolicy::Any,
                (false, Some(_)) => ReplacePolicy::Unwritten,
                (false, None) => ReplacePolicy::None,
            };
            let name = name(&Text::from(plain))?;
            Ok::<_, Refusal>(ImportTarget { name, page_size, pages, replace, check })
        };
        match action {
            ImportAction::Begin(target) => {
                let (_, import) = origins::split_name(&target.name.to_string_lossy());
                let id = member.begin_import(&checked(target)?).await?;
                if let Err(failure) = origins::record(member, id, import).await {
                    // If this fails too, the import is removed after `timeouts.import`.
                    let _ = member.cancel_import(id).await;
                    return Err(failure.into());
                }
                return Ok(Response::ImportOk { id, pages: 0 });
            }
            ImportAction::Pages { id, first, pages } => {
                let pages = member.import_pages(id, first, pages, cancel).await?;
                return Ok(Response::ImportOk { id, pages });
            }
            ImportAction::Finish { id, target, digest } => {
                let target = checked(target)?;
                if target.replace == ReplacePolicy::Any {
                    crate::backup::history::requests::wait_for_backup(member, &target.name).await?;
                }
                member.finish_import(id, &target, digest, account, cancel).await?;
            }
            ImportAction::Cancel(id) => member.cancel_import(id).await?,
        }
        Ok(Response::Empty)
    }

    /// Begins to send a copy of a database. With `with_digest`, first sends the copy's digest.
    pub(super) async fn dump(
        &mut self,
        name: &Text,
        with_digest: bool,
        out: &mut BytesMut,
    ) -> Result<SendState, Refusal> {
        if with_digest {
            // A removed member's replica is stale, but its backup would look current.
            self.client.check_not_removed()?;
        }
        self.client.member().try_to_catch_up().await;
        self.record.begin(&format!("(a copy of {})", name.as_str().unwrap_or_default()));
        let piece = self.record.account().reserve(limits::DUMP_PIECE_BYTES as u64);
        let piece = piece.map_err(|why| Refusal::new(code::NOMEM, why))?;
        let (dumping, head) = DumpStream::begin(&self.known_store(name)?)?;
        if with_digest {
            put(out, &self.digest_of(dumping.snapshot.store(), dumping.snapshot.point()));
        }
        out.extend_from_slice(&head);
        (self.answer_memory, self.more) = (Some(piece), Some(AnswerRest::Dump(dumping)));
        Ok(SendState::Part)
    }

    fn known_store(&self, database: &Text) -> Result<Arc<Store>, Refusal> {
        let unknown = || Refusal::new(code::DUMP_NOTFOUND, code::NO_SUCH_DATABASE);
        let name = DatabaseName::new(database.as_str().ok_or_else(unknown)?);
        let store = name.ok().and_then(|name| self.client.member().catalog().by_name(&name));
        store.ok_or_else(unknown)
    }

    pub(super) async fn digest(
        &mut self,
        database: &Text,
        flags: u64,
    ) -> Result<Response, Refusal> {
        if self.known_store(database).is_err() {
            self.client.member().try_to_catch_up().await;
        }
        let store = self.known_store(database)?;
        if flags & DIGEST_DEEP != 0 {
            self.client.member().verify(store.clone()).await;
        }
        Ok(self.digest_of(&store, store.applied()))
    }

    fn digest_of(&self, store: &Store, point: Point) -> Response {
        Response::DigestOk(Digest {
            member: self.client.member().id(),
            database: store.id(),
            version: point.version,
            log_index: self.client.member().core().applied_index().unwrap_or(0),
            digest: [point.digest as u64, (point.digest >> 64) as u64],
            pages: u64::from(point.page_count),
            state: match store.damage() {
                None => response::DIGEST_HEALTHY,
                Some(_) => response::DIGEST_DAMAGED,
            },
        })
    }

    /// Makes a checkpoint of all databases. Fails if `database` does not exist. Also fails if
    /// another program reads the file of `database`, which blocks the checkpoint of that file.
    pub(super) async fn checkpoint(&mut self, database: &Text) -> Result<Response, Refusal> {
        self.client.member().try_to_catch_up().await;
        let store = self.known_store(database)?;
        self.client.member().checkpoint().await?;
        if store.is_checkpoint_blocked() {
            let why = "no checkpoint, because another program reads the database's file: close \
                       it and try again";
            return Err(Refusal::new(code::ERROR, why));
        }
        Ok(Response::Empty)
    }
}
