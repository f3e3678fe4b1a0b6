//! Logs, checkpoints and leases as URLs and JSON. This module is for the node and its commands. It
//! is no API for other programs, and may change in any release. `docs/events.md` has the routes.
//!
//! | file | content |
//! |---|---|
//! | `refusal` | errors, with their statuses and codes |
//! | `url`, `json` | the parts of requests and answers |
//! | `logs` | finds, lists and creates logs |
//! | `append`, `read` | appends; pages and followers |
//! | `checkpoints`, `leases` | their routes |
//!
//! No public function is generic or `async`, so the node's crate compiles none of this code.
//!
//! *Invariant*: a write with the caller's id is one batch, which contains no time and no random
//! bytes. So a repeat is the same batch, and gets the same answer.

mod append;
mod checkpoints;
mod json;
mod leases;
mod logs;
mod read;
mod refusal;
mod url;

use std::sync::Arc;

use futures::future::BoxFuture;

use crate::db::{Database, WriteId};
use crate::feed::Kind;
use append::Append;
use checkpoints::{Place, Save};
use leases::Change;
use read::Read;
use url::{Options, split_path};

pub use json::event_json;
pub use read::Follower;
pub use refusal::Refusal;

/// A request that is parsed and checked.
pub struct Call(Route);

enum Route {
    ListLogs,
    CreateLog(String),
    Append(Append),
    Read(Read),
    LoadCheckpoint(Place),
    SaveCheckpoint(Save),
    RemoveCheckpoint(Place),
    ListLeases,
    ChangeLease(Change),
}

impl Call {
    /// Parses a request. `path` begins with `/db/NAME/`. `options` is the URL's part after `?`.
    pub fn parse(method: &str, path: &str, options: &str, body: &[u8]) -> Result<Call, Refusal> {
        let ((what, name), options) = (split_path(path)?, Options(options));
        Ok(Call(match (method, what, name) {
            ("GET" | "HEAD", "logs", None) => Route::ListLogs,
            ("GET" | "HEAD", "logs", Some(log)) => Route::Read(Read::parse(log, options, None)?),
            (_, "logs", _) if options.kind()? != Kind::Log => {
                return Err(Refusal::bad("HTTP writes only logs of the kind log"));
            }
            ("PUT", "logs", Some(log)) => Route::CreateLog(log),
            ("POST", "logs", Some(log)) => Route::Append(Append::parse(log, body)?),
            ("GET" | "HEAD", "checkpoints", Some(name)) => {
                Route::LoadCheckpoint(Place::parse(name, options)?)
            }
            ("GET" | "HEAD", "leases", None) => Route::ListLeases,
            (_, _, Some(name)) if crate::checkpoint::is_reserved(&name) => {
                let why = format!("the name {name} belongs to quire-events: choose another");
                return Err(Refusal::bad(why));
            }
            ("PUT", "checkpoints", Some(name)) => {
                Route::SaveCheckpoint(Save::parse(Place::parse(name, options)?, body)?)
            }
            ("DELETE", "checkpoints", Some(name)) => {
                Route::RemoveCheckpoint(Place::parse(name, options)?)
            }
            ("POST", "leases", Some(name)) => Route::ChangeLease(Change::take(name, body)?),
            ("PUT", "leases", Some(name)) => Route::ChangeLease(Change::renew(&name, body)?),
            ("DELETE", "leases", Some(name)) => Route::ChangeLease(Change::release(&name, body)?),
            _ => return Err(Refusal::new(404, "NO_ROUTE", "there is no such route")),
        }))
    }

    /// Carries the request out, and writes at most once with `id`. Returns the status and the JSON.
    pub fn answer(
        self,
        db: Arc<dyn Database>,
        id: WriteId,
    ) -> BoxFuture<'static, Result<(u16, String), Refusal>> {
        Box::pin(async move {
            let json = match self.0 {
                Route::ListLogs => logs::list(&*db).await?,
                Route::CreateLog(log) => {
                    let is_new = logs::create(&*db, &log).await?;
                    let status = if is_new { 201 } else { 200 };
                    return Ok((status, format!(r#"{{"created":{is_new}}}"#)));
                }
                Route::Append(append) => append.run(&*db, &id).await?,
                Route::Read(read) => read.page(db).await?,
                Route::LoadCheckpoint(place) => place.load(db).await?,
                Route::SaveCheckpoint(save) => save.run(db, &id).await?,
                Route::RemoveCheckpoint(place) => place.remove(&*db, &id).await?,
                Route::ListLeases => leases::list(&*db).await?,
                Route::ChangeLease(change) => change.run(&*db, &id).await?,
            };
            Ok((200, json))
        })
    }
}

/// Appends as `POST /db/DB/logs/NAME` does, and returns the JSON of the answer. Needs a cluster or
/// an SQLite file.
pub fn append<'a>(
    db: Arc<dyn Database>,
    log: &'a str,
    body: &'a [u8],
    id: WriteId,
) -> BoxFuture<'a, Result<String, Refusal>> {
    Box::pin(async move {
        let append = Append::parse(log.to_owned(), body)?;
        append.run(&*db, &id).await
    })
}

/// Begins to follow the log of `path`. `last_id` is the header `Last-Event-ID`.
pub fn follow<'a>(
    db: Arc<dyn Database>,
    path: &'a str,
    options: &'a str,
    last_id: Option<&'a str>,
) -> BoxFuture<'a, Result<Follower, Refusal>> {
    Box::pin(async move {
        let log = split_path(path)?.1.unwrap_or_default();
        let read = Read::parse(log, Options(options), last_id)?;
        read.follow(db).await
    })
}
