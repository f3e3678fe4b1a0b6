//! Reads the batons in the answers that a follower relays, to track its clients' open transactions.

use axum::body::Body;
use axum::response::Response;
use hyper::body::Body as _;
use serde::Deserialize;

use crate::server::http::problem::{HttpResult, Problem};
use crate::server::http::request::HttpRequest;

use super::streams::Baton;

/// The answer to a pipeline, or the first line of a cursor.
#[derive(Deserialize)]
struct BatonField<'a> {
    baton: Option<&'a str>,
}

/// Records whether `answer` leaves its stream in a transaction, and returns `answer`. `closes` is
/// true if the request has ended the stream.
pub(super) async fn track(
    call: &HttpRequest,
    sent_baton: Option<&Baton>,
    closes: bool,
    answer: HttpResult,
) -> HttpResult {
    if call.is_forwarded || call.is_local() || call.member().leading_term().is_ok() {
        return answer;
    }
    // A long answer is not read. Its new baton is recorded with the next request.
    let length = answer.as_ref().map_or(Some(0), |it| it.body().size_hint().exact());
    let Some(length) = length else { return answer };
    if let Some(sent_baton) = sent_baton {
        call.services().relayed.forget(sent_baton.stream());
    }
    if closes {
        return answer;
    }

    let (head, body) = answer?.into_parts();
    let body = axum::body::to_bytes(body, length as usize).await.map_err(Problem::unknown)?;
    let first = serde_json::Deserializer::from_slice(&body).into_iter().next();
    if let Some(Ok(BatonField { baton: Some(text) })) = first
        && let Ok(baton) = Baton::parse(text)
        && baton.carried.in_transaction
    {
        call.services().relayed.record(baton.stream(), text, call);
    }
    Ok(Response::from_parts(head, Body::from(body)))
}
