//! Hrana 2 and 3 over HTTP, in JSON: the protocol of libSQL's clients and of the ORMs on them.
//!
//! A *stream* is a session that lives through several HTTP requests. Each answer carries a *baton*
//! with which the next request continues the stream. Streams run on the leader.
//!
//! | file | content |
//! |---|---|
//! | `messages` | the requests |
//! | `streams` | batons, and the streams that wait for their next request |
//! | `run` | executes the requests, and writes the answers |
//!
//! *Invariant*: a stream that is gone is answered with status 400, never with a null baton. After
//! a null baton, clients would send the rest of their transaction on a new stream, without BEGIN.

mod messages;
mod run;
mod streams;

use std::sync::Arc;

use axum::extract::State;

use quire_base::{Permission, limits};

use super::call::Call;
use super::forward::Unanswered;
use super::output::respond;
use super::problem::{Answer, JSON, Problem, typed};
use super::statement::HttpSession;
use messages::{Cursor, Pipeline, RequestKind};
use run::Run;
pub(super) use streams::Streams;
use streams::{Stream, StreamEnd};

/// Answer to a lone `close` of a stream that is gone already.
const CLOSED: &str =
    r#"{"results":[{"type":"ok","response":{"type":"close"}}],"baton":null,"base_url":null}"#;

pub(super) async fn pipeline(State(streams): State<Arc<Streams>>, call: Call) -> Answer {
    call.require_on_database(Permission::Read).await?;
    let pipeline: Arc<Pipeline> = Arc::new(call.read_json().await?);
    if pipeline.requests.len() > limits::PIPELINE_REQUESTS_MAX {
        let why = format!("a pipeline has at most {} requests", limits::PIPELINE_REQUESTS_MAX);
        return Err(Problem::bad("BAD_REQUEST", why));
    }
    let closes = pipeline.requests.iter().any(|request| request.kind == RequestKind::Close);
    let only_closes = closes && pipeline.requests.len() == 1;
    let wanted = Wanted { baton: pipeline.baton.as_deref(), only_closes, closes };
    let answer = with_stream(&streams, &call, wanted, |run| {
        let pipeline = pipeline.clone();
        respond(JSON, move |out| async move { run.pipeline(&pipeline, out).await })
    });
    match answer.await {
        Err(problem) if only_closes && problem.code != "BATON_INVALID" => Ok(typed(JSON, CLOSED)),
        answer => answer,
    }
}

pub(super) async fn cursor(State(streams): State<Arc<Streams>>, call: Call) -> Answer {
    call.require_on_database(Permission::Read).await?;
    let cursor: Arc<Cursor> = Arc::new(call.read_json().await?);
    let wanted = Wanted { baton: cursor.baton.as_deref(), only_closes: false, closes: false };
    let answer = with_stream(&streams, &call, wanted, |run| {
        let cursor = cursor.clone();
        respond("text/plain", move |out| async move { run.cursor(&cursor.batch, out).await })
    });
    answer.await
}

/// The stream that a request wants.
struct Wanted<'a> {
    /// `None` for a new stream.
    baton: Option<&'a str>,
    only_closes: bool,
    /// True when the stream ends with this request.
    closes: bool,
}

/// Answers with `answer` on the wanted stream, or has the stream's member answer.
async fn with_stream<F: Future<Output = Answer>>(
    streams: &Arc<Streams>,
    call: &Call,
    wanted: Wanted<'_>,
    answer: impl Fn(Run) -> F,
) -> Answer {
    if let Some(baton) = wanted.baton {
        let baton = streams::Baton::parse(baton)?;
        if baton.node == call.member().id() {
            let stream = Box::pin(streams.take(call, &baton, wanted.only_closes)).await?;
            return answer(Run::new(call.clone(), stream, false)).await;
        }
        return Box::pin(call.forward(baton.node)).await.map_err(|unanswered| match unanswered {
            Unanswered::NotSent => StreamEnd::MemberGone.problem(),
            Unanswered::Lost => run::unknown("the stream's member is gone"),
        });
    }
    let here = || async {
        let session = HttpSession::open(call, &call.database()?).await?;
        let ticket = (!wanted.closes).then(|| streams.reserve(call)).transpose()?;
        answer(Run::new(call.clone(), Stream::new(session, ticket), true)).await
    };
    if call.is_local() { here().await } else { call.at_leader(here).await }
}
