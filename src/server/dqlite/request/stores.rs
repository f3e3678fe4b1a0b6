//! Answers to requests that name a whole database and need no open one: lists, copies, digests,
//! checkpoints, imports and changes of the catalog.
//!
//! *Invariant*: no answer shows a hidden database.

use std::sync::Arc;

use bytes::BytesMut;

use super::{DqliteConnection, More, Progress, Refusal, Served, put};
use crate::server::admin::databases;
use crate::server::dqlite::dump::{DumpFailure, Dumping};
use crate::sqlite::Cancel;
use quire_base::{DatabaseName, limits};
use quire_client::wire::request::DIGEST_DEEP;
use quire_client::wire::response::{self, Digest};
use quire_client::wire::{Request, Response, Text, code};
use quire_store::pages::{Point, Store};

impl DqliteConnection {
    pub(super) fn databases(&self) -> Response {
        let names = databases::readable(&self.member, &self.access, &self.caller).into_iter();
        let names = names.map(|name| Text::from(name.as_str()));
        Response::DatabasesOk { names: names.collect() }
    }

    /// Answers Catalog, Import and Schedule.
    pub(super) async fn manage(
        &mut self,
        request: Request,
        cancel: &Cancel,
    ) -> Result<Response, Refusal> {
        // A closed schema gate is no obstacle: the operator may need a restore to open it.
        self.check_belongs()?;
        let member = &self.member;
        match request {
            Request::Catalog(action) => {
                databases::change(member, &self.access, self.schema.as_deref(), &action).await
            }
            Request::Import(action) => {
                self.record.begin("(an import)");
                databases::import(member, action, &self.account, cancel).await
            }
            Request::Schedule(action) => databases::schedule(member, &action).await,
            _ => Err(Refusal::new(code::PARSE, code::UNKNOWN_REQUEST)),
        }
    }

    /// Begins to send a copy of a database. With `with_digest`, first sends the copy's digest.
    pub(super) async fn dump(
        &mut self,
        name: &Text,
        with_digest: bool,
        out: &mut BytesMut,
    ) -> Result<Served, Refusal> {
        self.member.try_to_catch_up().await;
        self.check_lets_in()?;
        self.record.begin(&format!("(a copy of {})", name.as_str().unwrap_or_default()));
        let piece = self.account.hold(limits::DUMP_PIECE_BYTES as u64);
        let piece = piece.map_err(|why| Refusal::new(code::NOMEM, &why.to_string()))?;
        match Dumping::begin(&self.member, name) {
            Ok((dumping, head)) => {
                if with_digest {
                    let snapshot = dumping.snapshot();
                    put(out, &self.digest_of(snapshot.store(), snapshot.point()));
                }
                out.extend_from_slice(&head);
                (self.sending, self.more) = (Some(piece), Some(More::Dump(dumping)));
                Ok(Served::Written(Progress::Part))
            }
            Err(DumpFailure::Refused(refusal)) => Err(refusal),
            Err(DumpFailure::BrokenOff(why)) => Ok(Served::Written(Progress::BrokenOff(why))),
        }
    }

    fn known_store(&self, database: &Text) -> Result<Arc<Store>, Refusal> {
        let unknown = || Refusal::new(code::DUMP_NOTFOUND, code::NO_SUCH_DATABASE);
        let name = DatabaseName::new(database.as_str().ok_or_else(unknown)?);
        let store = name.ok().and_then(|name| self.member.catalog().by_name(&name));
        store.ok_or_else(unknown)
    }

    pub(super) async fn digest(
        &mut self,
        database: &Text,
        flags: u64,
    ) -> Result<Response, Refusal> {
        if self.known_store(database).is_err() {
            self.member.try_to_catch_up().await;
        }
        let store = self.known_store(database)?;
        if flags & DIGEST_DEEP != 0 {
            self.member.verify(store.clone()).await;
        }
        Ok(self.digest_of(&store, store.applied()))
    }

    fn digest_of(&self, store: &Store, point: Point) -> Response {
        let (low, high) = (point.digest & u128::from(u64::MAX), point.digest >> 64);
        let word = |part: u128| u64::try_from(part).unwrap_or(0);
        Response::DigestOk(Digest {
            member: self.member.id(),
            database: store.id(),
            version: point.version,
            log_index: self.member.core().applied_index().unwrap_or(0),
            digest: [word(low), word(high)],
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
        self.member.try_to_catch_up().await;
        let store = self.known_store(database)?;
        match self.member.checkpoint().await {
            Ok(_) if store.is_checkpoint_blocked() => {
                let why = "no checkpoint, because another program reads the database's file: close \
                           it and try again";
                Err(Refusal::new(code::ERROR, why))
            }
            Ok(_) => Ok(Response::Empty),
            Err(failure) => Err(failure.into()),
        }
    }
}
