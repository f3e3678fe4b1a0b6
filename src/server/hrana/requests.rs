//! Hrana over HTTP. Each answer carries a *baton* with which the next request continues the stream.
//!
//! *Invariant*: a client that has lost a transaction gets no null baton until it ends the
//! transaction. It would send the rest of the transaction on a new stream, without BEGIN.

use std::sync::Arc;

use axum::response::Response;
use futures::FutureExt as _;

use super::keys::{KeyedRequest, check_opening, executed};
use super::messages::{CursorBody, PipelineBody, RequestKind, SingleBody};
use super::run::{self, StreamRunner};
use super::streams::{Baton, BatonUse, HranaStream, StreamEnd};
use super::{relayed, repeat};
use crate::server::http::output::{Output, respond};
use crate::server::http::problem::{
    HttpResult, JSON, NOT_LEADER, OUTCOME_UNKNOWN, Problem, STREAM_EXPIRED, TRANSACTION_LOST, typed,
};
use crate::server::http::relay::forward::RelayError;
use crate::server::http::relay::repeat::RepeatRule;
use crate::server::http::request::{HttpRequest, KEY_HEADER};
use crate::server::http::statement::JsonSession;
use quire_base::sql::{self, Control};

/// Answer to a pipeline that only closes a stream, if that stream is gone already.
const CLOSED: &str =
    r#"{"results":[{"type":"ok","response":{"type":"close"}}],"baton":null,"base_url":null}"#;

pub(in crate::server) async fn pipeline(call: HttpRequest) -> HttpResult {
    call.admit().await?;
    let pipeline: Arc<PipelineBody> = Arc::new(call.read_json().await?);
    let baton = pipeline.baton.as_deref().map(Baton::parse).transpose()?;
    let closes = pipeline.requests.iter().any(|request| request.kind == RequestKind::Close);
    let only_closes = closes && pipeline.requests.len() == 1;
    let repeat_rule = || repeat::of_pipeline(&pipeline);
    let surely_ends = closes && !may_refuse_close(&pipeline);
    let controls = || Controls::of(pipeline.statements());
    let wanted = WantedStream {
        baton: baton.as_ref(),
        only_closes,
        closes: surely_ends,
        repeat_rule: &repeat_rule,
        controls: &controls,
    };
    let answer = with_stream(&call, wanted, JSON, |run, out| {
        let pipeline = pipeline.clone();
        async move { run.pipeline(&pipeline, out).await }
    });
    let answer = match (answer.await, &baton) {
        (Err(problem), _) if only_closes && problem.code != "BATON_INVALID" => {
            Ok(typed(JSON, CLOSED))
        }
        (Err(problem), Some(baton)) if !closes && is_loss(&call, &problem) => {
            Ok(fail_each(&call, &pipeline, baton, &problem))
        }
        (answer, _) => answer,
    };
    relayed::track(&call, baton.as_ref(), surely_ends, answer).await
}

/// True when a failed COMMIT would keep the stream open, so that even a new stream needs a baton.
fn may_refuse_close(pipeline: &PipelineBody) -> bool {
    pipeline.requests.iter().any(|request| request.kind == RequestKind::GetAutocommit)
        && Controls::of(pipeline.statements()).has_commit
}

/// How the statements of a request end a transaction.
#[derive(Clone, Copy, Default)]
struct Controls {
    has_commit: bool,
    has_rollback: bool,
    has_other_statement: bool,
}

impl Controls {
    fn of<'a>(statements: impl Iterator<Item = &'a str>) -> Controls {
        let mut controls = Controls::default();
        for statement in statements {
            match sql::control(statement) {
                Some(Control::Commit) => controls.has_commit = true,
                Some(Control::Rollback) => controls.has_rollback = true,
                _ => controls.has_other_statement = true,
            }
        }
        controls
    }

    fn may_store(self) -> bool {
        self.has_commit || self.has_other_statement
    }

    fn only_commits(self) -> bool {
        self.has_commit && !self.has_rollback && !self.has_other_statement
    }
}

/// True when the request failed because its stream or its leader was lost.
fn is_loss(call: &HttpRequest, problem: &Problem) -> bool {
    // A client with an idempotency key retries, and so does a member that has forwarded a request.
    let has_key = call.header(KEY_HEADER).is_some();
    [STREAM_EXPIRED, TRANSACTION_LOST].contains(&problem.code)
        || problem.code == OUTCOME_UNKNOWN && !has_key
        || problem.code == NOT_LEADER && !has_key && !call.is_forwarded
}

/// Answers each request with `problem`, and gives a baton for a new stream. After any status but
/// 200, JavaScript's clients never use their stream again, and knex keeps that stream in its pool.
fn fail_each(
    call: &HttpRequest,
    pipeline: &PipelineBody,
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
    // No member has the id 0, so later requests also get TRANSACTION_LOST.
    let node = if problem.code == TRANSACTION_LOST { 0 } else { call.member().id() };
    let baton = Baton::without_stream(node, carried);
    typed(JSON, format!(r#"{{"results":[{results}],"baton":"{baton}","base_url":null}}"#))
}

pub(in crate::server) async fn cursor(call: HttpRequest) -> HttpResult {
    call.admit().await?;
    let cursor: Arc<CursorBody> = Arc::new(call.read_json().await?);
    let baton = cursor.baton.as_deref().map(Baton::parse).transpose()?;
    let repeat_rule = || repeat::of_cursor(&cursor);
    let steps = &cursor.batch.steps;
    let controls =
        || Controls::of(steps.iter().map(|step| step.stmt.sql.as_deref().unwrap_or_default()));
    let wanted = WantedStream {
        baton: baton.as_ref(),
        only_closes: false,
        closes: false,
        repeat_rule: &repeat_rule,
        controls: &controls,
    };
    let answer = with_stream(&call, wanted, "text/plain", |run, out| {
        let cursor = cursor.clone();
        async move { run.cursor(&cursor.batch, out).await }
    });
    relayed::track(&call, baton.as_ref(), false, answer.await).await
}

/// Serves `v1/execute` and `v1/batch`: one request on a stream of its own.
pub(in crate::server) async fn single(call: HttpRequest) -> HttpResult {
    call.admit().await?;
    let single: Arc<SingleBody> = Arc::new(call.read_json().await?);
    let repeat_rule = || repeat::of_single(&single);
    let controls = &Controls::default;
    let wanted = WantedStream {
        baton: None,
        only_closes: false,
        closes: true,
        repeat_rule: &repeat_rule,
        controls,
    };
    let answer = with_stream(&call, wanted, JSON, |run, out| {
        let single = single.clone();
        async move { run.single(&single, out).await }
    });
    answer.await
}

struct WantedStream<'a> {
    /// `None` for a new stream.
    baton: Option<&'a Baton>,
    only_closes: bool,
    /// True when the stream ends with this request, whatever its statements do.
    closes: bool,
    /// Decides whether the request may be retried, if it runs on a new stream.
    repeat_rule: &'a (dyn Fn() -> RepeatRule + Sync),
    controls: &'a (dyn Fn() -> Controls + Sync),
}

/// Answers with `work` on the wanted stream, or has the stream's member answer. If the stream is
/// gone, the leader replaces it.
async fn with_stream<F: Future<Output = Result<Output, Problem>> + Send + 'static>(
    call: &HttpRequest,
    wanted: WantedStream<'_>,
    content_type: &'static str,
    work: impl Fn(StreamRunner, Output) -> F,
) -> HttpResult {
    let streams = &call.services().streams;
    let answer = |run| {
        // The request keeps its permit and its memory until a long answer has ended.
        let (call, work) = (call.clone(), &work);
        respond(content_type, move |out| work(run, out).inspect(move |_| drop(call)))
    };
    let controls = wanted.baton.map(|_| (wanted.controls)()).unwrap_or_default();
    let keyed = KeyedRequest::of(call, wanted.baton, wanted.repeat_rule)?;
    // The stored key shows whether the transaction has committed, so its member need not be asked.
    let deciding_key = keyed.as_ref().filter(|it| it.is_in_transaction() && controls.may_store());

    // A baton names the member that has its stream. Take the stream here, or ask that member.
    let mut gone = None;
    if let Some(baton) = wanted.baton {
        let end = if baton.node == call.member().id() {
            let has_key = call.header(KEY_HEADER).is_some()
                && (keyed.is_some() || !baton.carried.in_transaction);
            let has_statements = controls.may_store() || controls.has_rollback;
            let purpose = BatonUse { only_closes: wanted.only_closes, has_statements, has_key };
            match Box::pin(streams.take(&call.client, baton, purpose)).await? {
                Ok(mut stream) => {
                    stream.session.prepare_for(call);
                    return answer(StreamRunner::new(stream, false).with_key(keyed.clone())).await;
                }
                Err(end) => end,
            }
        } else if deciding_key.is_some() {
            StreamEnd::LeaderChanged
        } else {
            match Box::pin(call.forward(call.recipient(baton.node))).await {
                Ok(answer) => return Ok(answer),
                Err(RelayError::Lost) => return Err(run::unknown("the stream's member is gone")),
                _ if call.is_local() => StreamEnd::MemberGone,
                _ => StreamEnd::LeaderChanged,
            }
        };

        // Only this member knows that the baton was used. The next leader would report a rollback.
        let must_report_unknown = end == StreamEnd::AnswerLost
            && deciding_key.is_none()
            && call.member().leading_term().is_err()
            && controls.has_commit;
        if wanted.only_closes || must_report_unknown {
            return Err(end.problem());
        }
        gone = Some((baton.carried, end));
    }

    // Open a new stream. It takes over the state of one that is gone, as the baton carries it.
    let here = || async {
        let session =
            JsonSession::open(&call.client, &call.database()?, call.session_options()).await?;
        let ticket = (!wanted.closes).then(|| streams.reserve(&call.client)).transpose()?;
        if let (Some(ticket), None) = (&ticket, wanted.baton)
            && let Some(key) = check_opening(call, &session)?
        {
            ticket.record_key(key, call.is_repeat())?;
        }

        let mut stream = HranaStream::new(session, ticket);
        match (gone, deciding_key) {
            (Some((carried, end)), Some(keyed)) => {
                if !Box::pin(keyed.is_stored_else_seal()).await? {
                    return Err(end.not_stored());
                }
                if !controls.only_commits() {
                    return Err(executed());
                }
                Box::pin(stream.replace_committed(carried, end)).await?;
            }
            (Some((carried, end)), None) => Box::pin(stream.replace(carried, end)).await?,
            (None, _) => {}
        }
        stream.session.prepare_for(call);
        let unused_key = keyed.clone().filter(|it| !it.is_in_transaction());
        answer(StreamRunner::new(stream, true).with_key(unused_key)).await
    };

    let repeat_rule = || match &keyed {
        // Never retry with a baton: it works once, and its stream has state that the request lacks.
        _ if wanted.baton.is_some() => RepeatRule::Never,
        Some(keyed) => keyed.repeat(),
        None => (wanted.repeat_rule)(),
    };
    if call.is_local() { here().await } else { call.at_leader_repeating(repeat_rule, here).await }
}
