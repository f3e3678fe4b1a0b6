//! The protocol of libSQL's embedded replicas: `info`, `export` and `sync`. The leader answers. A
//! replica appends *frames* to its write-ahead log: pages with a header.
//!
//! *Invariant*: each answer with frames is one transaction. Status 400 is no error to a replica:
//! it ends a sync, or a generation.

use hyper::http::StatusCode;
use serde_json::json;

use crate::server::http::generations::{Generation, Lack};
use crate::server::http::output::respond;
use crate::server::http::problem::{Answer, Problem, json};
use crate::server::http::request::HttpRequest;
use quire_base::DatabaseName;
use quire_store::pages::{PAGE_SIZE, PageNo};

use super::source::{Pages, Source, catch_up, role_for_pages};

const BYTES: &str = "application/octet-stream";

/// Place of the schema cookie in page 1.
const COOKIE: std::ops::Range<usize> = 40..44;

/// Reads the numbers after the word `after` of the path.
fn numbers<const N: usize>(call: &HttpRequest, after: &str) -> Result<[u32; N], Problem> {
    let parts = call.head.uri.path().rsplit('/').take_while(|part| *part != after);
    let numbers: Option<Vec<u32>> = parts.map(|part| part.parse().ok()).collect();
    let mut numbers: [u32; N] = numbers.and_then(|it| it.try_into().ok()).ok_or_else(unknown)?;
    numbers.reverse();
    Ok(numbers)
}

fn unknown() -> Problem {
    let why = "this replica is not one of this database and cluster: delete its local files";
    Problem::new(StatusCode::GONE, "REPLICA_UNKNOWN", why)
}

/// Runs `plan` on the present version and its generation, while no other request does.
async fn with_generation<T>(
    call: &HttpRequest,
    name: &DatabaseName,
    plan: impl AsyncFnOnce(&Source, &mut Generation) -> Result<T, Problem>,
) -> Result<(Source, T), Problem> {
    let mut known = call.generations().lock(call.member(), name).await;
    let source = Source::now(call, name)?;
    let now = (source.revision, source.page_count);
    let generation = Generation::current(&mut known, call.member(), name, now).await?;
    let planned = plan(&source, generation).await?;
    Ok((source, planned))
}

/// Fails unless libSQL can store the pages.
fn check_page_size(source: &Source) -> Result<(), Problem> {
    let why = "libSQL's replicas need a database with pages of 4,096 bytes";
    let refusal = || Problem::new(StatusCode::CONFLICT, "REFUSED", why);
    (source.page_size == PAGE_SIZE).then_some(()).ok_or_else(refusal)
}

/// Shifts the schema cookie by the history. A replaced database may have the cookie of the one
/// before, and an open connection would then keep the old schema.
fn mark(page: PageNo, content: &mut [u8], history: u64) {
    if let (1, Ok(cookie)) = (page, <&mut [u8; 4]>::try_from(&mut content[COOKIE])) {
        *cookie = u32::from_be_bytes(*cookie).wrapping_add(history as u32 >> 2).to_be_bytes();
    }
}

/// Needs only the role `read`. After a 403, the client would try another protocol, and hide why.
pub(in crate::server::http) async fn info(call: HttpRequest) -> Answer {
    call.admit().await?;
    call.at_leader(|| async {
        let name = catch_up(&call).await?;
        let (_, current) = with_generation(&call, &name, async |_, it| Ok(it.current)).await?;
        Ok(json(&json!({ "current_generation": current })))
    })
    .await
}

pub(in crate::server::http) async fn export(call: HttpRequest) -> Answer {
    call.admit().await?;
    call.at_leader(|| async {
        let name = catch_up(&call).await?;
        let (role, [wanted]) = (role_for_pages(&call, &name).await?, numbers(&call, "export")?);
        let is_issued = with_generation(&call, &name, async |_, it| Ok(it.has_issued(wanted)));
        let (source, true) = is_issued.await? else { return Err(unknown()) };
        check_page_size(&source)?;
        let pages = Pages::All(source.page_count);
        source.audit(&pages);
        respond(BYTES, |mut out| async move {
            let put = |page, content: &mut [u8], out: &mut Vec<u8>| {
                mark(page, content, source.revision.history);
                out.extend_from_slice(content);
            };
            source.send(role, pages.numbers(), &mut out, put).await.map(|()| out)
        })
        .await
    })
    .await
}

/// The frames of one answer: the pages, and page 1 again until there are `count`.
struct Frames {
    pages: Pages,
    count: u32,
}

pub(in crate::server::http) async fn sync(call: HttpRequest) -> Answer {
    call.admit().await?;
    call.at_leader(|| Box::pin(send_frames(call.clone()))).await
}

async fn send_frames(call: HttpRequest) -> Answer {
    let name = catch_up(&call).await?;
    let role = role_for_pages(&call, &name).await?;
    let [wanted, next, _] = numbers(&call, "sync")?;
    let has = next.checked_sub(1).ok_or_else(unknown)?;
    let plan = async move |source: &Source, generation: &mut Generation| {
        check_page_size(source)?;
        let (version, has_end) = match generation.lack(wanted, has, source.revision.version) {
            Lack::Unknown => return Err(unknown()),
            Lack::Nothing => return Ok(Err(generation.current)),
            Lack::After(version) => (Some(version), true),
            Lack::Bridge(before) => (source.version_of(before), false),
        };
        let pages = source.pages_after(version).await?;
        let mut count = pages.count();
        if has_end {
            count = generation.add_end(has.saturating_add(count), source.revision.version) - has;
        }
        Ok(Ok(Frames { pages, count }))
    };
    let (source, Frames { pages, count }) = match with_generation(&call, &name, plan).await? {
        (source, Ok(frames)) => (source, frames),
        (_, Err(current)) => {
            let mut response = json(&json!({ "generation": current }));
            *response.status_mut() = StatusCode::BAD_REQUEST;
            return Ok(response);
        }
    };
    source.audit(&pages);
    respond(BYTES, |mut out| async move {
        let (padding, mut left) = (std::iter::repeat_n(1, (count - pages.count()) as usize), count);
        let put = |page: PageNo, content: &mut [u8], out: &mut Vec<u8>| {
            left -= 1;
            let commits = if left == 0 { source.page_count } else { 0 };
            mark(page, content, source.revision.history);
            for part in [&page.to_be_bytes()[..], &commits.to_be_bytes(), &[0; 16], content] {
                out.extend_from_slice(part);
            }
        };
        source.send(role, padding.chain(pages.numbers()), &mut out, put).await?;
        let mut known = call.generations().lock(call.member(), &name).await;
        known.iter_mut().for_each(|it| it.note_sent(wanted, has.saturating_add(count)));
        Ok(out)
    })
    .await
}

/// Raw pages would bypass roles, constraints and recorded changes.
pub(in crate::server::http) async fn push(call: HttpRequest) -> Answer {
    call.admit().await?;
    let why = "Quire takes no offline writes of libSQL: open the replica without `offline`";
    Err(Problem::new(StatusCode::CONFLICT, "REFUSED", why))
}
