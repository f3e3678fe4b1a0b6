//! Hrana over HTTP. Each answer carries a *baton* with which the next request continues the stream.
//!
//! *Invariant*: a client that has lost a transaction gets no null baton until it ends the
//! transaction. It would send the rest of the transaction on a new stream, without BEGIN.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use futures::FutureExt as _;

use super::messages::{Cursor, Pipeline, RequestKind, Single};
use super::repeat;
use super::run::{self, Run};
use super::streams::{Baton, Stream, StreamEnd, Streams};
use crate::server::http::output::{Output, respond};
use crate::server::http::problem::{
    Answer, JSON, NOT_LEADER, OUTCOME_UNKNOWN, Problem, STREAM_EXPIRED, TRANSACTION_LOST, typed,
};
use crate::server::http::relay::forward::Unanswered;
use crate::server::http::relay::repeat::Repeat;
use crate::server::http::request::HttpRequest;
use crate::server::http::statement::JsonSession;
use quire_base::sql::{self, Control};

/// Answer to a lone `close` of a stream that is gone already.
const CLOSED: &str =
    r#"{"results":[{"type":"ok","response":{"type":"close"}}],"baton":null,"base_url":null}"#;

pub(in crate::server) async fn pipeline(
    State(streams): State<Arc<Streams>>,
    call: HttpRequest,
) -> Answer {
    call.admit().await?;
    let pipeline: Arc<Pipeline> = Arc::new(call.read_json().await?);
    let baton = pipeline.baton.as_deref().map(Baton::parse).transpose()?;
    let closes = pipeline.requests.iter().any(|request| request.kind == RequestKind::Close);
    let only_closes = closes && pipeline.requests.len() == 1;
    let judge = || repeat::of_pipeline(&pipeline);
    let surely_ends = closes && !may_refuse_close(&pipeline);
    let commits = || has_commit(&pipeline);
    let wanted = Wanted {
        baton: baton.as_ref(),
        only_closes,
        closes: surely_ends,
        judge: &judge,
        commits: &commits,
    };
    let answer = with_stream(&streams, &call, wanted, JSON, |run, out| {
        let pipeline = pipeline.clone();
        async move { run.pipeline(&pipeline, out).await }
    });
    match (answer.await, &baton) {
        (Err(problem), _) if only_closes && problem.code != "BATON_INVALID" => {
            Ok(typed(JSON, CLOSED))
        }
        (Err(problem), Some(baton)) if !closes && is_loss(&call, &problem) => {
            Ok(fail_each(&call, &pipeline, baton, &problem))
        }
        (answer, _) => answer,
    }
}

/// True when a failed COMMIT would keep the stream open, so that even a new stream needs a baton.
fn may_refuse_close(pipeline: &Pipeline) -> bool {
    pipeline.requests.iter().any(|request| request.kind == RequestKind::GetAutocommit)
        && has_commit(pipeline)
}

fn has_commit(pipeline: &Pipeline) -> bool {
    pipeline.statements().any(is_commit)
}

fn is_commit(statement: &str) -> bool {
    sql::control(statement) == Some(Control::Commit)
}

/// True when the request failed because its stream or its leader was lost.
fn is_loss(call: &HttpRequest, problem: &Problem) -> bool {
    // The member that has forwarded a request looks for the leader itself.
    [OUTCOME_UNKNOWN, STREAM_EXPIRED, TRANSACTION_LOST].contains(&problem.code)
        || problem.code == NOT_LEADER && !call.is_forwarded
}

/// Answers each request with `problem`, and gives a baton for a new stream. After any status but
/// 200, JavaScript's clients never use their stream again, and knex keeps that stream in its pool.
fn fail_each(
    call: &HttpRequest,
    pipeline: &Pipeline,
    baton: &Baton,
    problem: &Problem,
) -> Response {
    let mut carried = baton.carried;
    let last = pipeline.requests.last().and_then(|last| last.stmt.as_ref()?.sql.as_deref());
    // A COMMIT ends its transaction even if it fails.
    carried.in_transaction &=
        !matches!(last.and_then(sql::control), Some(Control::Commit | Control::Rollback));
    let error = serde_json::json!({ "type": "error", "error": problem }).to_string();
    let results = vec![error.as_str(); pipeline.requests.len()].join(",");
    let baton = Baton::without_stream(call.member().id(), carried);
    typed(JSON, format!(r#"{{"results":[{results}],"baton":"{baton}","base_url":null}}"#))
}

pub(in crate::server) async fn cursor(
    State(streams): State<Arc<Streams>>,
    call: HttpRequest,
) -> Answer {
    call.admit().await?;
    let cursor: Arc<Cursor> = Arc::new(call.read_json().await?);
    let baton = cursor.baton.as_deref().map(Baton::parse).transpose()?;
    let judge = || repeat::of_cursor(&cursor);
    let steps = &cursor.batch.steps;
    let commits = || steps.iter().filter_map(|step| step.stmt.sql.as_deref()).any(is_commit);
    let wanted = Wanted {
        baton: baton.as_ref(),
        only_closes: false,
        closes: false,
        judge: &judge,
        commits: &commits,
    };
    let answer = with_stream(&streams, &call, wanted, "text/plain", |run, out| {
        let cursor = cursor.clone();
        async move { run.cursor(&cursor.batch, out).await }
    });
    answer.await
}

/// Serves `v1/execute` and `v1/batch`: one request on a stream of its own.
pub(in crate::server) async fn single(
    State(streams): State<Arc<Streams>>,
    call: HttpRequest,
) -> Answer {
    call.admit().await?;
    let single: Arc<Single> = Arc::new(call.read_json().await?);
    let judge = || repeat::of_single(&single);
    let wanted =
        Wanted { baton: None, only_closes: false, closes: true, judge: &judge, commits: &|| false };
    let answer = with_stream(&streams, &call, wanted, JSON, |run, out| {
        let single = single.clone();
        async move { run.single(&single, out).await }
    });
    answer.await
}

/// The stream that a request wants.
struct Wanted<'a> {
    /// `None` for a new stream.
    baton: Option<&'a Baton>,
    only_closes: bool,
    /// True when the stream ends with this request, whatever its statements do.
    closes: bool,
    /// Says whether the request may be sent again, if it runs on a new stream.
    judge: &'a (dyn Fn() -> Repeat + Sync),
    /// Says whether the request may be the repeat of a COMMIT whose answer was lost.
    commits: &'a (dyn Fn() -> bool + Sync),
}

/// Answers with `work` on the wanted stream, or has the stream's member answer. If the stream is
/// gone, the leader replaces it.
async fn with_stream<F: Future<Output = Result<Output, Problem>> + Send + 'static>(
    streams: &Arc<Streams>,
    call: &HttpRequest,
    wanted: Wanted<'_>,
    content_type: &'static str,
    work: impl Fn(Run, Output) -> F,
) -> Answer {
    let answer = |run| {
        // The request keeps its permit and its memory until a long answer has ended.
        let (call, work) = (call.clone(), &work);
        respond(content_type, move |out| work(run, out).inspect(move |_| drop(call)))
    };
    let mut gone = None;
    if let Some(baton) = wanted.baton {
        let end = if baton.node == call.member().id() {
            match Box::pin(streams.take(&call.client, baton, wanted.only_closes)).await? {
                Ok(mut stream) => {
                    stream.session.serve(call);
                    return answer(Run::new(stream, false)).await;
                }
                Err(end) => end,
            }
        } else {
            match Box::pin(call.forward(call.recipient(baton.node))).await {
                Ok(answer) => return Ok(answer),
                Err(Unanswered::Lost) => return Err(run::unknown("the stream's member is gone")),
                _ if call.is_local() => StreamEnd::MemberGone,
                _ => StreamEnd::LeaderChanged,
            }
        };
        // Only this member knows that the baton was used. The next leader would report a rollback.
        let must_tell_doubt = end == StreamEnd::AnswerLost
            && call.member().leading_term().is_err()
            && (wanted.commits)();
        if wanted.only_closes || must_tell_doubt {
            return Err(end.problem());
        }
        gone = Some((baton.carried, end));
    }
    let here = || async {
        let session =
            JsonSession::open(&call.client, &call.database()?, call.session_options()).await?;
        let ticket = (!wanted.closes).then(|| streams.reserve(&call.client)).transpose()?;
        let mut stream = Stream::new(session, ticket);
        if let Some((carried, end)) = gone {
            Box::pin(stream.replace(carried, end)).await?;
        }
        stream.session.serve(call);
        answer(Run::new(stream, true)).await
    };
    // A baton works once, and its stream has state that the request does not show.
    let judge = || if wanted.baton.is_some() { Repeat::Never } else { (wanted.judge)() };
    if call.is_local() { here().await } else { call.at_leader_repeating(judge, here).await }
}
