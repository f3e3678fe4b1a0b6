//! Calls the HTTP routes of a cluster, for the commands that do not use the driver.
//!
//! A frozen member accepts connections, and never answers. So a call first probes the members with
//! a harmless request, and sends its own request to the first that answers.
//!
//! *Invariant*: a request other than a GET goes to a second member only if the first cannot have
//! executed it.

pub mod answers;
mod cluster;
#[cfg(test)]
mod tests;

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Body as _;
use hyper::header::{AUTHORIZATION, HOST, HeaderValue};
use hyper::{Method, Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use quire_client::wire::CLUSTER_HEADER;
use quire_client::{ClusterId, Options};

use super::{ask, credentials};

/// Routes that a member answers by itself, also without a leader.
const LOCAL_ROUTES: [&str; 4] = ["/cluster", "/metrics", "/slow", "/version"];

/// Probe that each running member answers at once.
const PROBE_OF_MEMBER: &str = "/livez";

/// Probe that a follower forwards to the leader. So it fails on a member that is cut off or
/// removed. It also waits until a frozen leader is replaced: a change sent to that leader would
/// have an unknown outcome.
const PROBE_OF_LEADER: &str = "/cluster?leader";

/// Route with which a client tests whether a node refuses unencrypted requests (403).
const PROBE_OF_PLAIN_TEXT: &str = "/version";

/// Interval and timeout of the liveness probes to a member that is working on a request.
const LIVENESS_INTERVAL: Duration = Duration::from_secs(1);
const LIVENESS_TIMEOUT: Duration = Duration::from_millis(2500);

/// Header with the code of a node's error. Errors of probes and of proxies lack it. A member reads
/// it when it forwards the answer.
pub const CODE_HEADER: &str = "quire-error";

const OUTCOME_UNKNOWN: &str = "It is unknown if the change was made: look before you repeat it";

/// The member that has answered last. It is asked first, so that a command with many requests
/// waits for a frozen member only once.
static LAST_ANSWERED: Mutex<String> = Mutex::new(String::new());

pub struct Api {
    pub addresses: Vec<String>,
    pub timeout: Duration,
}

type ApiRequest = Request<Full<Bytes>>;

struct ApiResponse {
    status: StatusCode,
    has_code: bool,
    cluster: Option<ClusterId>,
    body: Bytes,
}

/// Why a member gave no final answer to a request.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
enum RequestMiss {
    /// The request has not reached the member.
    NotSent(String),
    /// The member says that it has executed nothing, for example because it has no leader.
    Unavailable(String),
    /// The member may have executed the request.
    OutcomeUnknown(String),
}

/// The error of a request that no member has answered, as during an election. It has changed
/// nothing.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct UnansweredRequest(String);

/// The error with which a member has answered a request.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct RefusedRequest {
    pub status: StatusCode,
    message: String,
}

/// Returns `None` for a request that the cluster has refused, as for lack of a role. Other errors
/// are returned: a check must not pass because an election was under way, or a member has failed.
pub(crate) fn unless_refused<T>(answer: Result<T>) -> Result<Option<T>> {
    let is_refusal = |refused: &RefusedRequest| refused.status.is_client_error();
    match answer {
        Err(error) if error.downcast_ref().is_some_and(is_refusal) => Ok(None),
        answer => answer.map(Some),
    }
}

impl Api {
    pub async fn call(&self, method: Method, path: &str, body: Value) -> Result<Value> {
        self.call_as(method, path, body).await
    }

    pub async fn get(&self, path: &str) -> Result<Value> {
        self.get_as(path).await
    }

    pub(crate) async fn delete(&self, path: &str) -> Result<Value> {
        self.call(Method::DELETE, path, Value::Null).await
    }

    /// Sends JSON, and reads the answer into a `T`.
    pub(crate) async fn call_as<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Value,
    ) -> Result<T> {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let answer = self.send(method, path, body).await?;
        serde_json::from_slice(&answer).context("the answer is not one of Quire 0.17 or later")
    }

    pub(crate) async fn get_as<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.call_as(Method::GET, path, Value::Null).await
    }

    /// Returns the public keys for which the cluster encrypts.
    pub(crate) async fn recipients(&self) -> Result<Vec<String>> {
        Ok(self.get_as::<answers::Encryption>("/encryption").await?.recipients)
    }

    /// Returns the body of a successful answer. The error of any other is the node's message.
    pub async fn send(&self, method: Method, path: &str, body: String) -> Result<Bytes> {
        ensure!(!self.addresses.is_empty(), "no address given");
        let is_read = method == Method::GET;
        let mut request = build(method, path, body)?;
        let probe_path =
            if LOCAL_ROUTES.contains(&path) { PROBE_OF_MEMBER } else { PROBE_OF_LEADER };
        let mut probe = build(Method::GET, probe_path, String::new())?;
        let ping = anonymous(PROBE_OF_MEMBER);

        // Only members of the cluster that most of the addresses belong to are tried.
        ask::resolve_any_name(&self.addresses).await;
        let deadline = Instant::now() + self.timeout;
        let choice = cluster::choose(&self.addresses, deadline).await?;
        choice.add_header_to(&mut request);
        choice.add_header_to(&mut probe);
        let mut untried: Vec<&str> = self.addresses.iter().map(String::as_str).collect();
        untried.retain(|address| !choice.excludes(address));
        let last = LAST_ANSWERED.lock().clone();
        untried.sort_by_key(|address| *address != last);

        let mut misses = Vec::new();
        while misses.is_empty() || Instant::now() < deadline {
            let chosen = match untried[..] {
                // With one member left, the GET serves as its own probe.
                [only] if is_read => Some(only),
                _ => choose(&mut untried, &probe, deadline, &mut misses).await,
            };
            let Some(address) = chosen else { break };
            untried.retain(|other| *other != address);

            let given_up = async {
                loop {
                    wait_until_frozen(address, &ping).await;
                    // A read can go to another member at once. A change cannot be repeated, so it
                    // keeps waiting for a frozen member until the others serve without that member.
                    let ask_other = |other| send_guarded(other, &probe, deadline);
                    if is_read || ask::race(&untried, ask_other).await.winner.is_some() {
                        break;
                    }
                }
            };
            let answer = tokio::select! {
                answer = send_guarded(address, &request, deadline) => answer,
                () = given_up, if !untried.is_empty() => {
                    Err(RequestMiss::OutcomeUnknown(format!("{address} has stopped answering")))
                }
            };
            match answer {
                Ok(answer) => {
                    address.clone_into(&mut LAST_ANSWERED.lock());
                    return answer.into_body();
                }
                // Another member would make the change a second time.
                Err(RequestMiss::OutcomeUnknown(why)) if !is_read => {
                    bail!("{why}. {OUTCOME_UNKNOWN}")
                }
                Err(miss) => misses.push(miss),
            }
        }
        cluster::clear_choice();
        Err(describe(&misses).into())
    }
}

/// Sends a probe, such as `/readyz`, to one member. The error has its address and its reason.
pub(crate) async fn probe(address: &str, path: &'static str, within: Duration) -> Result<()> {
    let request = anonymous(path);
    ask::resolve_name(address).await;
    match send_guarded(address, &request, Instant::now() + within).await {
        Ok(answer) => answer.into_body().map(drop).with_context(|| address.to_owned()),
        Err(miss) => bail!("{miss}"),
    }
}

fn build(method: Method, path: &str, body: String) -> Result<ApiRequest> {
    let mut request = Request::builder().method(method).uri(path).header(HOST, "localhost");
    if let Some(token) = credentials::apply(Options::default()).token {
        request = request.header(AUTHORIZATION, format!("Bearer {}", token.trim()));
    }
    request.body(Full::new(Bytes::from(body))).context("a name or the token has wrong characters")
}

/// Makes a GET without the token.
fn anonymous(path: &'static str) -> ApiRequest {
    let mut request = ApiRequest::default();
    *request.uri_mut() = Uri::from_static(path);
    request.headers_mut().insert(HOST, HeaderValue::from_static("localhost"));
    request
}

/// Returns the first of `untried` that answers `probe`. Those that fail it move to `misses`.
async fn choose<'a>(
    untried: &mut Vec<&'a str>,
    probe: &ApiRequest,
    deadline: Instant,
    misses: &mut Vec<RequestMiss>,
) -> Option<&'a str> {
    let race = ask::race(untried, |address| send_guarded(address, probe, deadline)).await;
    for (address, miss) in race.failures {
        untried.retain(|other| *other != address);
        misses.push(miss);
    }
    race.winner.map(|(address, _)| address)
}

/// Waits until a member does not answer `probe` in time.
async fn wait_until_frozen(address: &str, probe: &ApiRequest) {
    loop {
        sleep(LIVENESS_INTERVAL).await;
        let deadline = Instant::now() + LIVENESS_TIMEOUT;
        let is_missed = send_guarded(address, probe, deadline).await.is_err();
        // Only a timeout counts: an overloaded or stopping member may still finish the request.
        if is_missed && Instant::now() >= deadline {
            return;
        }
    }
}

/// Sends one request to one member. A node that refuses plain text gets no token, and no body,
/// which may hold a password.
async fn send_guarded(
    address: &str,
    request: &ApiRequest,
    deadline: Instant,
) -> Result<ApiResponse, RequestMiss> {
    let has_secret =
        request.headers().contains_key(AUTHORIZATION) || !request.body().is_end_stream();
    if has_secret && !credentials::apply(Options::default()).dial.is_encrypted() {
        match transmit(address, &anonymous(PROBE_OF_PLAIN_TEXT), deadline).await {
            Ok(answer) if answer.status == StatusCode::FORBIDDEN => return Ok(answer),
            Ok(_) => {}
            Err(RequestMiss::OutcomeUnknown(why)) => return Err(RequestMiss::NotSent(why)),
            Err(miss) => return Err(miss),
        }
    }
    transmit(address, request, deadline).await
}

/// Sends one request on a connection of its own.
async fn transmit(
    address: &str,
    request: &ApiRequest,
    deadline: Instant,
) -> Result<ApiResponse, RequestMiss> {
    let options = credentials::apply(Options::default());
    if timeout_at(deadline, options.dial.prefetch_dns(address)).await.is_err() {
        return Err(RequestMiss::NotSent(format!("{address}: its name was not resolved in time")));
    }
    let dial_limit = options.dial_timeout.min(deadline.saturating_duration_since(Instant::now()));
    let stream = match timeout(dial_limit, options.dial.dial(address)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => return Err(RequestMiss::NotSent(format!("{address}: {error}"))),
        Err(_) => return Err(RequestMiss::NotSent(format!("{address} did not answer in time"))),
    };

    let talk = async {
        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        let (head, body) = sender.send_request(request.clone()).await?.into_parts();
        Ok::<_, hyper::Error>(ApiResponse {
            status: head.status,
            has_code: head.headers.contains_key(CODE_HEADER),
            cluster: head.headers.get(CLUSTER_HEADER).and_then(cluster::parse),
            body: body.collect().await?.to_bytes(),
        })
    };
    match timeout_at(deadline, talk).await {
        Ok(Ok(answer)) => answer.check_server_error(address, request.method()),
        Ok(Err(error)) => Err(RequestMiss::OutcomeUnknown(format!(
            "{address} did not answer (has it stopped?): {error}"
        ))),
        Err(_) => Err(RequestMiss::OutcomeUnknown(format!("{address} did not answer in time"))),
    }
}

fn describe(misses: &[RequestMiss]) -> UnansweredRequest {
    let has_answer = misses.iter().any(|miss| matches!(miss, RequestMiss::Unavailable(_)));
    let reasons = misses.iter().map(RequestMiss::to_string).collect::<Vec<_>>().join("; ");
    if has_answer {
        UnansweredRequest(format!("no member can serve the request: {reasons}"))
    } else {
        UnansweredRequest(format!("no member can be reached: {reasons}"))
    }
}

impl ApiResponse {
    /// Turns a 503, or the server error of a proxy, into a [`RequestMiss`].
    fn check_server_error(
        self,
        address: &str,
        method: &Method,
    ) -> Result<ApiResponse, RequestMiss> {
        // A proxy also sends 503 if the node has died after the change.
        let is_unexplained = self.status.is_server_error() && !self.has_code;
        if is_unexplained && *method != Method::GET {
            return Err(RequestMiss::OutcomeUnknown(format!(
                "{address}: a proxy answered {}",
                self.status
            )));
        }
        if is_unexplained || self.status == StatusCode::SERVICE_UNAVAILABLE {
            return Err(RequestMiss::Unavailable(format!("{address}: {}", self.message())));
        }
        Ok(self)
    }

    fn message(&self) -> String {
        let problem: Value = serde_json::from_slice(&self.body).unwrap_or_default();
        let of_probe = || str::from_utf8(&self.body).ok()?.trim_end().strip_prefix("unavailable: ");
        problem["message"].as_str().or_else(of_probe).unwrap_or(self.status.as_str()).to_owned()
    }

    fn into_body(self) -> Result<Bytes> {
        if self.status.is_success() {
            return Ok(self.body);
        }
        let mut message = self.message();
        if self.status == StatusCode::UNAUTHORIZED {
            message += ": use --token-file, or --control on a member's machine";
        }
        Err(RefusedRequest { status: self.status, message }.into())
    }
}
