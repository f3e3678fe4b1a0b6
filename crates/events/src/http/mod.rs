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
//! | `lags` | the list of checkpoints |
//! | `drop` | drops a log |
//! | `lost`, `trail` | where a reader continues after a restore |
//!
//! *Invariant*: a write with the caller's idempotency key is one batch, which contains no time and
//! no random bytes. So a retry is the same batch, and gets the same answer.

mod append;
mod checkpoints;
mod drop;
mod json;
pub mod lags;
mod leases;
mod logs;
mod lost;
mod read;
mod refusal;
mod trail;
mod url;

use std::sync::Arc;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::db::{Database, WriteId};
use crate::feed::Kind;
use crate::limits::{self, NAME_BYTES_MAX};
use append::LogAppend;
use checkpoints::{NamedCheckpoint, SaveRequest};
use leases::LeaseChange;
use read::LogRead;
use url::Options;

pub use json::{event_json, sql_value};
pub use lost::{LostPosition, ResumePoint};
pub use read::{Follower, OLDEST_FIRST};
pub use refusal::Refusal;
pub use trail::Trail;

/// A request that is parsed and checked.
pub struct Call(Request);

enum Request {
    ListLogs,
    CreateLog(String),
    DropLog { log: String, last_lost: u64 },
    Append(LogAppend),
    Read(LogRead),
    ListCheckpoints(lags::Cursor, usize),
    LoadCheckpoint(NamedCheckpoint),
    SaveCheckpoint(SaveRequest),
    RemoveCheckpoint(NamedCheckpoint),
    ListLeases,
    ChangeLease(LeaseChange),
}

/// Each constructor checks a request. `query` is the part of its URL after `?`.
impl Call {
    /// `GET logs`.
    pub fn list_logs() -> Call {
        Call(Request::ListLogs)
    }

    /// `GET logs/NAME`.
    pub fn read_log(log: &str, query: &str) -> Result<Call, Refusal> {
        Ok(Call(Request::Read(LogRead::parse(checked(log)?, Options(query), None)?)))
    }

    /// `PUT logs/NAME`.
    pub fn create_log(log: &str, query: &str) -> Result<Call, Refusal> {
        Ok(Call(Request::CreateLog(writable_log(log, query)?)))
    }

    /// `DELETE logs/NAME`. `last_lost` is the highest number that the log had before a restore, or
    /// 0. A reader may still be there, so a new log begins after it.
    pub fn drop_log(log: &str, query: &str, last_lost: u64) -> Result<Call, Refusal> {
        Ok(Call(Request::DropLog { log: writable_log(log, query)?, last_lost }))
    }

    /// `POST logs/NAME`.
    pub fn append(log: &str, query: &str, body: &[u8]) -> Result<Call, Refusal> {
        Ok(Call(Request::Append(LogAppend::parse(writable_log(log, query)?, body)?)))
    }

    /// `GET checkpoints`.
    pub fn list_checkpoints(query: &str) -> Result<Call, Refusal> {
        let (from, limit) = lags::parse(Options(query))?;
        Ok(Call(Request::ListCheckpoints(from, limit)))
    }

    /// `GET checkpoints/NAME`.
    pub fn load_checkpoint(name: &str, query: &str) -> Result<Call, Refusal> {
        Ok(Call(Request::LoadCheckpoint(NamedCheckpoint::parse(checked(name)?, Options(query))?)))
    }

    /// `PUT checkpoints/NAME`.
    pub fn save_checkpoint(name: &str, query: &str, body: &[u8]) -> Result<Call, Refusal> {
        let named = NamedCheckpoint::parse(unreserved(name)?, Options(query))?;
        Ok(Call(Request::SaveCheckpoint(SaveRequest::parse(named, body)?)))
    }

    /// `DELETE checkpoints/NAME`.
    pub fn remove_checkpoint(name: &str, query: &str) -> Result<Call, Refusal> {
        Ok(Call(Request::RemoveCheckpoint(NamedCheckpoint::parse(
            unreserved(name)?,
            Options(query),
        )?)))
    }

    /// `GET leases`.
    pub fn list_leases() -> Call {
        Call(Request::ListLeases)
    }

    /// `POST leases/NAME`.
    pub fn take_lease(name: &str, body: &[u8]) -> Result<Call, Refusal> {
        Ok(Call(Request::ChangeLease(LeaseChange::take(unreserved(name)?, body)?)))
    }

    /// `PUT leases/NAME`.
    pub fn renew_lease(name: &str, body: &[u8]) -> Result<Call, Refusal> {
        Ok(Call(Request::ChangeLease(LeaseChange::renew(&unreserved(name)?, body)?)))
    }

    /// `DELETE leases/NAME`.
    pub fn release_lease(name: &str, body: &[u8]) -> Result<Call, Refusal> {
        Ok(Call(Request::ChangeLease(LeaseChange::release(&unreserved(name)?, body)?)))
    }

    /// Carries the request out, and writes at most once with `id`. Returns the status and the JSON.
    pub async fn answer(
        self,
        db: Arc<dyn Database>,
        id: WriteId,
    ) -> Result<(u16, String), Refusal> {
        let json = match self.0 {
            Request::ListLogs => logs::list(&*db).await?,
            Request::CreateLog(log) => {
                let is_new = logs::create(&*db, &log).await?;
                let status = if is_new { 201 } else { 200 };
                return Ok((status, serde_json::json!({ "created": is_new }).to_string()));
            }
            Request::DropLog { log, last_lost } => drop::run(&*db, &log, last_lost, &id).await?,
            Request::Append(append) => append.run(&*db, &id).await?,
            Request::Read(read) => read.page(db).await?,
            Request::ListCheckpoints(from, limit) => {
                json::to_text(&lags::list(db, from, limit).await?)
            }
            Request::LoadCheckpoint(named) => named.load(db).await?,
            Request::SaveCheckpoint(save) => save.run(db, &id).await?,
            Request::RemoveCheckpoint(named) => named.remove(&*db, &id).await?,
            Request::ListLeases => leases::list(&*db).await?,
            Request::ChangeLease(change) => change.run(&*db, &id).await?,
        };
        Ok((200, json))
    }
}

fn checked(name: &str) -> Result<String, Refusal> {
    limits::check_name("the name", name, NAME_BYTES_MAX).map_err(Refusal::bad)?;
    Ok(name.to_owned())
}

fn writable_log(name: &str, query: &str) -> Result<String, Refusal> {
    let name = checked(name)?;
    if Options(query).kind()? != Kind::Log {
        return Err(Refusal::bad("HTTP writes only logs of the kind log"));
    }
    Ok(name)
}

/// Refuses the names of the checkpoints and leases that this crate keeps for itself.
fn unreserved(name: &str) -> Result<String, Refusal> {
    let name = checked(name)?;
    if crate::checkpoint::is_reserved(&name) {
        return Err(Refusal::bad(format!(
            "the name {name} belongs to quire-events: choose another"
        )));
    }
    Ok(name)
}

/// Appends as `POST /db/DB/logs/NAME` does, and returns the JSON of the answer. Needs a cluster or
/// an SQLite file.
pub async fn append(
    db: Arc<dyn Database>,
    log: &str,
    body: &[u8],
    id: WriteId,
) -> Result<String, Refusal> {
    LogAppend::parse(log.to_owned(), body)?.run(&*db, &id).await
}

/// Begins to follow a log. `last_id` is the header `Last-Event-ID`.
pub async fn follow(
    db: Arc<dyn Database>,
    log: &str,
    query: &str,
    last_id: Option<&str>,
) -> Result<Follower, Refusal> {
    LogRead::parse(checked(log)?, Options(query), last_id)?.follow(db).await
}

/// Returns the path of a log's routes.
pub fn log_path(database: &str, log: &str) -> String {
    let [database, log] = [database, log].map(|name| utf8_percent_encode(name, NON_ALPHANUMERIC));
    format!("/db/{database}/logs/{log}")
}
