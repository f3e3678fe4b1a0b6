//! The protocol of libSQL's embedded replicas: `info`, `export` and `sync`. The leader answers. A
//! replica appends *frames* to its write-ahead log: pages with a header.
//!
//! *Invariant*: each answer with frames is one transaction, which brings the replica to the applied
//! version. Status 400 is no error to a replica: it ends a sync, or a generation.

use std::sync::Arc;

use axum::response::IntoResponse as _;
use hyper::http::StatusCode;
use serde_json::json;

use crate::server::http::output::respond;
use crate::server::http::problem::{HttpResult, Problem, json};
use crate::server::http::request::HttpRequest;
use quire_base::DatabaseName;
use quire_base::sqlite_file::SCHEMA_COOKIE;
use quire_store::pages::{PAGE_SIZE, PageNo};

use super::generations::{FrameGap, Generation, LogPart};
use super::source::{PageSelection, ReplicaSource, catch_up, role_for_pages};

const BYTES: &str = "application/octet-stream";

fn unknown() -> Problem {
    let why = "this replica is not one of this database and cluster: delete its local files";
    Problem::new(StatusCode::GONE, "REPLICA_UNKNOWN", why)
}

fn number_in_path(call: &HttpRequest, key: &str) -> Result<u32, Problem> {
    call.variable(key).parse().map_err(|_| unknown())
}

/// Returns the applied version and the current generation. Fails unless `number` was issued.
async fn locate(
    call: &HttpRequest,
    name: &DatabaseName,
    number: Option<u32>,
) -> Result<(ReplicaSource, u32), Problem> {
    let mut known = call.services().generations.lock(call.member(), name).await;
    let source = ReplicaSource::now(call, name)?;
    let generation = Generation::current(&mut known, &source).await?;
    if number.is_some_and(|number| !generation.has_issued(number)) {
        return Err(unknown());
    }
    Ok((source, generation.current))
}

/// Fails unless libSQL can store the pages.
fn check_page_size(source: &ReplicaSource) -> Result<(), Problem> {
    let why = "libSQL's replicas need a database with pages of 4,096 bytes";
    let refusal = || Problem::new(StatusCode::CONFLICT, "REFUSED", why);
    (source.page_size == PAGE_SIZE).then_some(()).ok_or_else(refusal)
}

/// Adds the id of the database's history to the schema cookie. A replaced database may have the
/// cookie of the one before, and an open connection would then keep the old schema.
fn shift_schema_cookie(page: PageNo, content: &mut [u8], history: u64) {
    if let (1, Ok(cookie)) = (page, <&mut [u8; 4]>::try_from(&mut content[SCHEMA_COOKIE])) {
        *cookie = u32::from_be_bytes(*cookie).wrapping_add(history as u32 >> 2).to_be_bytes();
    }
}

/// Needs only the role `read`. After a 403, the client would try another protocol, and hide why.
pub(in crate::server::http) async fn info(call: HttpRequest) -> HttpResult {
    call.admit().await?;
    call.at_leader(|| async {
        let name = catch_up(&call).await?;
        let (_, current) = locate(&call, &name, None).await?;
        Ok(json(&json!({ "current_generation": current })))
    })
    .await
}

pub(in crate::server::http) async fn export(call: HttpRequest) -> HttpResult {
    call.admit().await?;
    call.at_leader(|| async {
        let name = catch_up(&call).await?;
        let role = role_for_pages(&call, &name).await?;
        let generation = number_in_path(&call, "generation")?;
        let (source, _) = locate(&call, &name, Some(generation)).await?;
        check_page_size(&source)?;
        let pages = PageSelection::All(source.page_count);
        source.audit(&pages);
        respond(BYTES, |mut out| async move {
            let put = |page, content: &mut [u8], out: &mut Vec<u8>| {
                shift_schema_cookie(page, content, source.revision.history);
                out.extend_from_slice(content);
            };
            source.send(&source.snapshot, role, pages.numbers(), &mut out, put).await.map(|()| out)
        })
        .await
    })
    .await
}

pub(in crate::server::http) async fn sync(call: HttpRequest) -> HttpResult {
    call.admit().await?;
    call.at_leader(|| Box::pin(send_frames(call.clone()))).await
}

enum SyncPlan {
    /// No frames: the replica advances, one generation at a time, until it is in `current`.
    Advance {
        current: u32,
    },
    Frames {
        source: ReplicaSource,
        parts: Vec<Arc<LogPart>>,
        end: u32,
    },
}

/// Plans the answer for a replica with `frame_count` frames of the generation `number`.
async fn plan(
    call: &HttpRequest,
    name: &DatabaseName,
    number: u32,
    frame_count: u32,
) -> Result<SyncPlan, Problem> {
    let mut known = call.services().generations.lock(call.member(), name).await;
    let source = ReplicaSource::now(call, name)?;
    check_page_size(&source)?;
    let generation = Generation::current(&mut known, &source).await?;

    let advance = |generation: &mut Generation| {
        generation.record_advance(number);
        SyncPlan::Advance { current: generation.current }
    };
    let round = match generation.missing(number, frame_count, &source, call.client_connection()) {
        FrameGap::Unknown => return Err(unknown()),
        FrameGap::Nothing => return Ok(advance(generation)),
        FrameGap::Forgotten => return Ok(advance(Generation::current(&mut known, &source).await?)),
        FrameGap::Frames(round) => round,
    };

    let log = generation.log(number).ok_or_else(unknown)?;
    let part = source.part_after(log.version()).await?;
    let (parts, end) = log.append(part, frame_count, round);
    Ok(SyncPlan::Frames { source, parts, end })
}

/// Returns the page number for the header of each frame, so that all frames are one transaction.
///
/// The replica's file may be newer than the first parts: after an export, or when another client of
/// the file has gone ahead. A commit after each part would then mix versions. But SQLite stores a
/// page only once in a transaction, and its frames would get other numbers than ours. So a
/// superseded frame names a page beyond the end of the database, which SQLite ignores.
fn page_numbers(parts: &[Arc<LogPart>], page_count: u32) -> Vec<PageNo> {
    let mut numbers: Vec<PageNo> = parts.iter().flat_map(|part| &part.pages).copied().collect();
    let mut is_taken = vec![false; page_count as usize + 1];
    let mut beyond = page_count;
    for number in numbers.iter_mut().rev() {
        match is_taken.get_mut(*number as usize) {
            Some(is_taken) if !*is_taken => *is_taken = true,
            _ => {
                beyond += 1;
                *number = beyond;
            }
        }
    }
    numbers
}

async fn send_frames(call: HttpRequest) -> HttpResult {
    let name = catch_up(&call).await?;
    let role = role_for_pages(&call, &name).await?;
    let number = number_in_path(&call, "generation")?;
    let frame_count = number_in_path(&call, "from")?.checked_sub(1).ok_or_else(unknown)?;
    // The answer has whole transactions, so it ignores where the range ends.
    number_in_path(&call, "to")?;
    let (source, parts, end) = match plan(&call, &name, number, frame_count).await? {
        SyncPlan::Frames { source, parts, end } => (source, parts, end),
        SyncPlan::Advance { current } => {
            let body = json(&json!({ "generation": current }));
            return Ok((StatusCode::BAD_REQUEST, body).into_response());
        }
    };

    if parts.iter().any(|part| part.is_whole) {
        source.audit(&PageSelection::All(source.page_count));
    }

    respond(BYTES, |mut out| async move {
        let mut numbers = page_numbers(&parts, source.page_count).into_iter();
        let mut put = |page: PageNo, content: &mut [u8], out: &mut Vec<u8>| {
            let named = numbers.next().unwrap_or(page);
            let commits = if numbers.as_slice().is_empty() { source.page_count } else { 0 };
            shift_schema_cookie(page, content, source.revision.history);
            for field in [&named.to_be_bytes()[..], &commits.to_be_bytes(), &[0; 16], content] {
                out.extend_from_slice(field);
            }
        };
        for part in parts {
            source.send_part(role, &part, &mut out, &mut put).await?;
        }

        let mut known = call.services().generations.lock(call.member(), &name).await;
        if let Some(log) = known.as_mut().and_then(|generation| generation.log(number)) {
            log.record_sent(end);
        }
        Ok(out)
    })
    .await
}

/// Raw pages would bypass roles, constraints and recorded changes.
pub(in crate::server::http) async fn push(call: HttpRequest) -> HttpResult {
    call.admit().await?;
    let why = "Quire takes no offline writes of libSQL: open the replica without `offline`";
    Err(Problem::new(StatusCode::CONFLICT, "REFUSED", why))
}
