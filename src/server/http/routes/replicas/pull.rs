//! `POST /db/NAME/pull-updates`, for Turso's sync SDK and our Rust client. Any member answers.
//!
//! *Invariant*: a replica gets all pages, unless the database has had its *revision*: its version,
//! with that version's digest and history.

use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use tokio::time::Instant;

use crate::server::http::output::respond;
use crate::server::http::problem::{HttpResult, NOT_LEADER, Problem};
use crate::server::http::request::HttpRequest;
use quire_base::DatabaseName;
use quire_client::wire::pull::{PullHeader, PullRequest, PulledPage, Revision};

use super::source::{PageSelection, ReplicaSource, catch_up, role_for_pages};

const WAIT_MAX: Duration = Duration::from_secs(60);

/// Interval at which a long poll checks whether its database was replaced.
const CHECK_EVERY: Duration = Duration::from_millis(500);

pub(in crate::server::http) async fn pull(call: HttpRequest) -> HttpResult {
    call.admit().await?;
    let request = PullRequest::decode(call.read_body().await?.clone());
    let request = request.map_err(Problem::bad_request)?;
    let PullRequest { server_revision, page_selector, query_selector, .. } = &request;
    if !(server_revision.is_empty() && page_selector.is_empty() && query_selector.is_empty()) {
        let why = "Quire sends whole versions: leave out partial sync and pull_bytes_threshold";
        return Err(Problem::bad("REFUSED", why));
    }
    let deadline = Instant::now() + Duration::from_millis(request.wait_ms.into()).min(WAIT_MAX);
    let here = || answer(&call, Revision::parse(&request.client_revision), deadline);
    match here().await {
        Err(problem) if problem.code == NOT_LEADER => call.at_leader(here).await,
        answer => answer,
    }
}

async fn answer(call: &HttpRequest, known: Option<Revision>, deadline: Instant) -> HttpResult {
    let name = catch_up(call).await?;
    let (mut source, mut role) =
        (ReplicaSource::now(call, &name)?, role_for_pages(call, &name).await?);
    if known == Some(source.revision) && Instant::now() < deadline {
        drop(source);
        call.unless_terminated(wait_for_change(call, &name, known, deadline)).await??;
        (source, role) = (ReplicaSource::now(call, &name)?, role_for_pages(call, &name).await?);
    }
    let version = source.version_of(known);
    if known.is_some() && version.is_none() && call.member().leading_term().is_err() {
        // The leader may have run for longer, and know that revision.
        return Err(Problem::not_leader());
    }
    let pages = match known == Some(source.revision) {
        true => PageSelection::Changed(Vec::new()),
        false => source.pages_after(version).await?,
    };
    source.audit(&pages);
    let (revision, page_count) = (source.revision.to_string(), source.page_count.into());
    let header = PullHeader { revision, page_count, raw: Some(()), protocol: 1 };
    respond("application/protobuf", |mut out| async move {
        out.bytes = header.encode_length_delimited_to_vec();
        let put = |page: u32, content: &mut [u8], out: &mut Vec<u8>| {
            let (index, content) = ((page - 1).into(), Bytes::copy_from_slice(content));
            // A vector has room for any message.
            let _ = PulledPage { index, content }.encode_length_delimited(out);
        };
        source.send(&source.snapshot, role, pages.numbers(), &mut out, put).await.map(|()| out)
    })
    .await
}

async fn wait_for_change(
    call: &HttpRequest,
    name: &DatabaseName,
    known: Option<Revision>,
    deadline: Instant,
) -> Result<(), Problem> {
    while let Some(database) = call.member().find_database(name) {
        let next = database.next_version();
        if known != Some(ReplicaSource::now(call, name)?.revision) || Instant::now() >= deadline {
            break;
        }
        tokio::select! {
            biased;
            () = call.stopped() => break,
            () = next => {}
            () = tokio::time::sleep_until(deadline.min(Instant::now() + CHECK_EVERY)) => {}
        }
    }
    Ok(())
}
