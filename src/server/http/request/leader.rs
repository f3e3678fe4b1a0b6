//! Forwards a request to the leader, and retries at the next leader if the answer is lost.
//!
//! *Invariant*: a request that may have been executed is sent again only if it commits nothing, has
//! the client's key, or has the request id of its first attempt. In the last case, both attempts go
//! to members that honour the id. After such an attempt, the client gets a success or
//! `OUTCOME_UNKNOWN`.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Body as _;
use hyper::http::header::{ACCEPT, CONTENT_TYPE};
use hyper::http::{HeaderValue, Method, Request};
use tokio::time::Instant;

use crate::server::http::once::{self, POSITION_HEADER, RequestKey, TablePosition};
use crate::server::http::options::check_no_body;
use crate::server::http::output::{Output, PIECE_BYTES, respond};
use crate::server::http::problem::{
    CODE_HEADER, HttpResult, JSON, KEY_FORGOTTEN, NOT_LEADER, OUTCOME_UNKNOWN, Problem,
};
use crate::server::http::relay::attempt::{ATTEMPT_HEADER, RelayAttempt, RunningAttempt};
use crate::server::http::relay::forward::{MemberLink, Recipient, RelayError};
use crate::server::http::relay::repeat::RepeatRule;
use crate::sqlite::Retention;
use quire_base::{NodeId, limits};

use super::{
    CALLER_HEADER, CONNECTION_HEADER, HttpRequest, KEY_HEADER, LEADER_PAUSE, REPEAT_HEADER,
    ResendRule, Services,
};

/// Number of new request ids that leaders may decline as too old. The next attempt has no id.
const DECLINED_MAX: usize = 2;

fn unknown() -> Problem {
    Problem::unknown("the leader did not answer")
}

fn has_code(answer: &Response, code: &str) -> bool {
    answer.headers().get(CODE_HEADER).is_some_and(|found| found == code)
}

/// What a follower knows about the earlier attempts of a request.
#[derive(Default)]
struct Attempts {
    /// Set after an attempt that may have been executed. A later error does not rule that out.
    may_have_run: bool,
    /// The follower's request id, if that attempt had one.
    earlier_key: Option<RequestKey>,
}

impl Attempts {
    fn repeat(&self) -> Option<RelayAttempt> {
        self.earlier_key.map(|key| RelayAttempt { key, is_repeat: true })
    }

    /// Sends the request to `leader`. Returns `None` if the request may be sent again.
    async fn send(
        &mut self,
        call: &HttpRequest,
        leader: NodeId,
        repeat: RepeatRule,
    ) -> Option<HttpResult> {
        let link = call.link(call.recipient(leader)).await.ok()?;
        let repeat = match repeat {
            // All attempts must have the same id: either the client's key, or that of this member.
            RepeatRule::WithHranaKey { .. } if self.earlier_key.is_some() => RepeatRule::WithId,
            RepeatRule::WithHranaKey { .. } if link.honours_hrana_keys => repeat,
            RepeatRule::WithHranaKey { .. } if self.may_have_run => return Some(Err(unknown())),
            RepeatRule::WithHranaKey { falls_back_to_id: true } => RepeatRule::WithId,
            RepeatRule::WithHranaKey { falls_back_to_id: false } => RepeatRule::Never,
            repeat => repeat,
        };
        let has_hrana_key = matches!(repeat, RepeatRule::WithHranaKey { .. });
        let (sent, key) = match self.repeat() {
            Some(attempt) => (call.send(link, Some(attempt)).await, Some(attempt.key)),
            None if repeat == RepeatRule::WithId => call.send_with_id(link).await,
            None => (call.send(link, None).await, None),
        };

        // A leader that is deposed during a commit does not know the outcome either.
        let can_find_out = key.is_some() || has_hrana_key || repeat == RepeatRule::Freely;
        match sent {
            Ok(answer) if can_find_out && has_code(&answer, OUTCOME_UNKNOWN) => {}
            Ok(answer) => return Some(Ok(answer)),
            Err(RelayError::NotExecuted) => return None,
            Err(RelayError::Lost) => {}
        }

        if key.is_some() || has_hrana_key || repeat == RepeatRule::WithKey {
            call.has_lost_answer.store(true, Ordering::Relaxed);
            self.may_have_run = true;
            self.earlier_key = key;
        } else if repeat != RepeatRule::Freely {
            return Some(Err(unknown()));
        }
        None
    }
}

impl HttpRequest {
    /// Answers with `here` if this node leads, and else with the leader's answer. Waits a few
    /// seconds for a leader. `here` must fail with [`NOT_LEADER`] only if it has done nothing.
    ///
    /// Refuses a write request that has a body, unless the handler has read it.
    pub(crate) async fn at_leader<F: Future<Output = HttpResult>>(
        &self,
        here: impl Fn() -> F,
    ) -> HttpResult {
        if !self.head.method.is_safe() && self.body.get().is_none() {
            check_no_body(&self.head, self.read_body().await?)?;
        }
        self.at_leader_repeating(|| RepeatRule::Never, here).await
    }

    /// Like [`HttpRequest::at_leader`], for a request with SQL. `repeat_rule` returns whether that
    /// SQL may be retried. The session of `here` must call [`JsonSession::serve`].
    ///
    /// [`JsonSession::serve`]: crate::server::http::statement::JsonSession::serve
    pub(crate) async fn at_leader_repeating<F: Future<Output = HttpResult>>(
        &self,
        repeat_rule: impl Fn() -> RepeatRule,
        here: impl Fn() -> F,
    ) -> HttpResult {
        let member = self.member();
        let received = self.received_attempt()?;
        let mut attempts = Attempts::default();
        let mut repeat = None;
        let began = Instant::now();
        let mut deadline = None;

        let answer = loop {
            let mut problem = Problem::not_leader();
            if member.leading_term().is_ok() && member.time_without_leader().is_some() {
                // This leader has lost its quorum, so it could neither confirm a read nor commit.
            } else if member.leading_term().is_ok() {
                // The follower that has sent the first attempt may be the next leader itself.
                let running = received.or(attempts.repeat()).map(RunningAttempt::new);
                self.attempt.lock().clone_from(&running);
                self.remove_from_session_list();
                let answer = tokio::select! {
                    biased;
                    answer = here() => answer,
                    () = self.wait_to_give_up(&repeat_rule) => Err(Problem::not_leader()),
                };
                match answer {
                    Err(refused) if refused.code == NOT_LEADER => problem = refused,
                    Err(lost) if lost.code == OUTCOME_UNKNOWN => break Err(lost),
                    _ if running.is_some_and(|it| it.is_declined()) => {
                        break Ok(Box::pin(self.decline()).await);
                    }
                    answer => break answer,
                }
            } else if let Some((leader, _)) = member.leadership().leader {
                let repeat = *repeat
                    .get_or_insert_with(|| self.repeat_of_route().unwrap_or_else(&repeat_rule));
                if let Some(answer) = Box::pin(attempts.send(self, leader, repeat)).await {
                    break answer;
                }
                // A leader whose schema gate is closed stays leader only while no voter's gate is
                // open. So our own gate can tell the client why it is refused.
                if member.time_without_leader().is_none()
                    && let Ok(name) = self.database()
                    && let Err(closed) = self.client.check_gate(name.as_str())
                {
                    problem = closed.into();
                }
            }

            // An attempt that has hung without a leader counts as waiting.
            let deadline = *deadline.get_or_insert_with(|| {
                let waited = member.time_without_leader().unwrap_or_default().min(began.elapsed());
                Instant::now() + limits::HTTP_LEADER_WAIT_MAX.saturating_sub(waited)
            });
            let is_cut_off = self.is_cut_off_leader();
            // The member that has forwarded a request looks for the leader itself.
            if self.is_forwarded || Instant::now() >= deadline || is_cut_off {
                // `time_without_leader` is updated periodically, so it shows a lost quorum late.
                if is_cut_off || member.time_without_leader().is_some() {
                    self.connection.found_no_leader.notify_waiters();
                }
                break Err(problem);
            }
            let pause = Box::pin(self.unless_terminated(tokio::time::sleep(LEADER_PAUSE)));
            if let Err(ended) = pause.await {
                break Err(ended);
            }
        };

        if attempts.may_have_run && !answer.as_ref().is_ok_and(|it| it.status().is_success()) {
            return Err(unknown());
        }
        answer
    }

    /// On a leader that loses its quorum: waits for as long as a request waits for a leader. Never
    /// ends for a request that may commit, because its outcome would be unknown.
    async fn wait_to_give_up(&self, repeat_rule: impl Fn() -> RepeatRule) {
        self.member().wait_without_leader(limits::HTTP_LEADER_WAIT_MAX).await;
        if self.repeat_of_route().unwrap_or_else(repeat_rule) != RepeatRule::Freely {
            std::future::pending().await
        }
    }

    /// Returns `None` if only the request's SQL can tell whether the request may be sent again.
    fn repeat_of_route(&self) -> Option<RepeatRule> {
        match self.resend {
            ResendRule::Always => Some(RepeatRule::Freely),
            ResendRule::WithKey if self.head.headers.contains_key(KEY_HEADER) => {
                Some(RepeatRule::WithKey)
            }
            ResendRule::WithKey | ResendRule::HandlerDecides => None,
        }
    }

    // ---- the leader's side of a request id

    /// Returns the attempt that a member has sent. A client cannot name one: it would get the
    /// stored answer of another user.
    fn received_attempt(&self) -> Result<Option<RelayAttempt>, Problem> {
        if !self.is_forwarded {
            return Ok(None);
        }
        let wrong = || Problem::bad_request("the request id of a member cannot be read");
        self.header(ATTEMPT_HEADER)
            .map(|text| RelayAttempt::parse(text).ok_or_else(wrong))
            .transpose()
    }

    pub(crate) fn running_attempt(&self) -> Option<Arc<RunningAttempt>> {
        self.attempt.lock().clone()
    }

    /// Answers `KEY_FORGOTTEN`, with the current position for the follower's next id.
    async fn decline(&self) -> Response {
        let mut response = Problem::from(crate::sqlite::OnceRequest::forgotten()).into_response();
        let position = self.position().await.map(|it| HeaderValue::try_from(it.to_string()));
        if let Some(Ok(position)) = position {
            response.headers_mut().insert(POSITION_HEADER, position);
        }
        response
    }

    async fn position(&self) -> Option<TablePosition> {
        once::position(self, &self.database().ok()?, Retention::OF_FOLLOWERS).await
    }

    // ---- the follower's side

    /// Returns the member `id` as the one that runs this request's SQL.
    pub(crate) fn recipient(&self, id: NodeId) -> Recipient {
        Recipient { id, is_leader: !self.is_local() }
    }

    /// Passes the request, with the body that was read, on to the member `to`.
    pub(crate) async fn forward(&self, to: Recipient) -> Result<Response, RelayError> {
        self.send(self.link(to).await?, None).await
    }

    /// Asks the member `to` about itself, with a GET of `path` on the client's behalf. It has no
    /// timeout of its own.
    pub(crate) async fn ask_member(&self, to: NodeId, path: &str) -> Option<serde_json::Value> {
        let Services { forwarder, context, .. } = self.services();
        let link = forwarder.link(context, Recipient { id: to, is_leader: false }).await.ok()?;
        let request = Request::get(format!("http://member{path}"));
        let request = request.header(CALLER_HEADER, self.caller_header()?).body(Full::default());

        let answer = forwarder.send(context, link, request.ok()?).await.ok()?;
        let body = answer.status().is_success().then(|| answer.into_body())?;
        serde_json::from_slice(&body.collect().await.ok()?.to_bytes()).ok()
    }

    pub(in crate::server::http) fn caller_header(&self) -> Option<HeaderValue> {
        let caller = serde_json::to_vec(&self.client.caller).ok()?;
        HeaderValue::from_maybe_shared(Bytes::from(caller)).ok()
    }

    async fn link(&self, to: Recipient) -> Result<MemberLink, RelayError> {
        if self.is_forwarded {
            return Err(RelayError::NotExecuted);
        }
        let Services { forwarder, context, .. } = self.services();
        let link = self.unless_terminated(forwarder.link(context, to)).await;
        link.unwrap_or(Err(RelayError::NotExecuted))
    }

    /// Sends the request with a new request id. Returns the outcome, and the id that it had.
    async fn send_with_id(
        &self,
        link: MemberLink,
    ) -> (Result<Response, RelayError>, Option<RequestKey>) {
        // A member that lags, or has no copy of the database, learns a position from the leader.
        let mut position = self.position().await;
        for _ in 0..DECLINED_MAX {
            let key = RequestKey::random(position.unwrap_or_default());
            match self.send(link.clone(), Some(RelayAttempt { key, is_repeat: false })).await {
                Ok(declined) if has_code(&declined, KEY_FORGOTTEN) => {
                    let named = declined.headers().get(POSITION_HEADER);
                    position = named.and_then(|it| TablePosition::parse(it.to_str().ok()?));
                }
                sent => return (sent, Some(key)),
            }
        }
        (self.send(link, None).await, None)
    }

    fn to_member(&self, attempt: Option<RelayAttempt>) -> Option<Request<Full<Bytes>>> {
        let path = self.head.uri.path_and_query().map_or("/", |path| path.as_str());
        let mut request =
            Request::builder().method(&self.head.method).uri(format!("http://member{path}"));
        for name in [ACCEPT.as_str(), CONTENT_TYPE.as_str(), KEY_HEADER] {
            if let Some(value) = self.head.headers.get(name) {
                request = request.header(name, value);
            }
        }
        if let Some(attempt) = attempt {
            request = request.header(ATTEMPT_HEADER, attempt.to_string());
        }
        if self.is_repeat() {
            request = request.header(REPEAT_HEADER, 1);
        }
        if self.head.method == Method::GET {
            request = request.header(CONNECTION_HEADER, self.connection.id);
        }
        let body = Full::new(self.body.get().cloned().unwrap_or_default());
        request.header(CALLER_HEADER, self.caller_header()?).body(body).ok()
    }

    async fn send(
        &self,
        link: MemberLink,
        attempt: Option<RelayAttempt>,
    ) -> Result<Response, RelayError> {
        let request = self.to_member(attempt).ok_or(RelayError::NotExecuted)?;
        let Services { forwarder, context, .. } = self.services();
        let to = link.to;
        let sent = self.unless_terminated(forwarder.send(context, link, request));
        let (head, mut body) = sent.await.unwrap_or(Err(RelayError::Lost))?.into_parts();
        if head.headers.get(CODE_HEADER).is_some_and(|code| code == NOT_LEADER) {
            return Err(RelayError::NotExecuted);
        }

        let mut response = if body.size_hint().upper().is_some_and(|it| it <= PIECE_BYTES as u64) {
            // A short answer is read whole. If it breaks off, the request can still be repeated.
            let whole = async {
                tokio::select! {
                    biased;
                    whole = body.collect() => whole.ok(),
                    () = forwarder.wait_until_frozen(context, to) => None,
                }
            };
            let whole =
                self.unless_terminated(whole).await.ok().flatten().ok_or(RelayError::Lost)?;
            Response::new(Body::from(whole.to_bytes()))
        } else {
            // A task streams a long answer. So the request can end while its client does not read.
            // The request keeps its permit until the answer is sent.
            let call = self.clone();
            let pass = |mut out: Output| async move {
                let Services { forwarder, context, .. } = call.services();
                let mut frozen = Box::pin(forwarder.wait_until_frozen(context, to));
                loop {
                    let next = async {
                        tokio::select! {
                            biased;
                            () = out.closed() => Err(Problem::not_read()),
                            frame = body.frame() => Ok(frame),
                            () = &mut frozen => Err(unknown()),
                        }
                    };
                    let Some(frame) = call.unless_terminated(next).await?? else { break };
                    let piece = frame.map_err(Problem::unknown)?.into_data();
                    out.bytes = piece.unwrap_or_default().into();
                    call.unless_terminated(out.flush()).await??;
                }
                Ok(out)
            };
            respond(JSON, pass).await.map_err(|_| RelayError::Lost)?
        };
        (*response.status_mut(), *response.headers_mut()) = (head.status, head.headers);
        Ok(response)
    }
}
