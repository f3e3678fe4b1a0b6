//! Finds the handler of a request by its path and its method.
//!
//! *Invariant*: only a [`public`] handler runs before the caller is identified.

use std::sync::Arc;

use axum_core::body::Body;
use axum_core::response::{IntoResponse as _, Response};
use futures::future::BoxFuture;
use hyper::body::Body as _;
use hyper::http::header::{ALLOW, CONTENT_LENGTH};
use hyper::http::request::Parts;
use hyper::http::{HeaderValue, Method, StatusCode, Uri};
use percent_encoding::percent_decode_str;

use crate::server::context::ConnectionContext;
use crate::server::hrana::Streams;

use super::origins;
use super::problem::{Answer, Problem};
use super::request::{HttpConnection, HttpRequest, UnreadBody};

/// A path, such as `/db/{name}`, with its methods.
pub(super) type Route = (String, Vec<Operation>);

pub(super) struct Operation(Method, Handler);

enum Handler {
    Public(fn(&ConnectionContext, &Uri) -> Answer),
    Identified(Box<Serve>),
}

type Serve = dyn Fn(&Arc<Streams>, HttpRequest) -> BoxFuture<'static, Answer> + Send + Sync;

pub(super) trait Answering: Future<Output = Answer> + Send + 'static {}

impl<F: Future<Output = Answer> + Send + 'static> Answering for F {}

fn on<F: Answering>(method: Method, serve: fn(HttpRequest) -> F) -> Operation {
    Operation(method, Handler::Identified(Box::new(move |_, call| Box::pin(serve(call)))))
}

pub(super) fn get<F: Answering>(serve: fn(HttpRequest) -> F) -> Operation {
    on(Method::GET, serve)
}

pub(super) fn put<F: Answering>(serve: fn(HttpRequest) -> F) -> Operation {
    on(Method::PUT, serve)
}

pub(super) fn post<F: Answering>(serve: fn(HttpRequest) -> F) -> Operation {
    on(Method::POST, serve)
}

pub(super) fn delete<F: Answering>(serve: fn(HttpRequest) -> F) -> Operation {
    on(Method::DELETE, serve)
}

/// An operation that needs the streams of Hrana.
pub(super) fn hrana<F: Answering>(
    method: Method,
    serve: fn(Arc<Streams>, HttpRequest) -> F,
) -> Operation {
    let serve: Box<Serve> = Box::new(move |streams, call| Box::pin(serve(streams.clone(), call)));
    Operation(method, Handler::Identified(serve))
}

/// A GET for every caller, under any host name.
pub(super) fn public(serve: fn(&ConnectionContext, &Uri) -> Answer) -> Operation {
    Operation(Method::GET, Handler::Public(serve))
}

pub(super) struct Router {
    paths: matchit::Router<Vec<Operation>>,
    streams: Arc<Streams>,
}

impl Router {
    pub(super) fn new(routes: Vec<Route>, streams: Arc<Streams>) -> Router {
        let mut paths = matchit::Router::new();
        for (path, operations) in routes {
            paths.insert(path, operations).expect("the table of routes has each path once");
        }
        Router { paths, streams }
    }

    /// Answers a request. HEAD gets the answer of GET without its body.
    pub(super) async fn answer(
        &self,
        connection: Arc<HttpConnection>,
        head: Parts,
        body: UnreadBody,
    ) -> Response {
        let is_head = head.method == Method::HEAD;
        let origin = origins::listed(&connection.services.context, &head);
        let mut response = match origin.is_some() && head.method == Method::OPTIONS {
            true => origins::preflight(&head),
            false => self.serve(connection, head, body).await.into_response(),
        };
        origin.into_iter().for_each(|origin| origins::allow(origin, &mut response));
        if is_head {
            let body = std::mem::replace(response.body_mut(), Body::empty());
            if let Some(bytes) = body.size_hint().exact() {
                response.headers_mut().entry(CONTENT_LENGTH).or_insert(bytes.into());
            }
        }
        response
    }

    async fn serve(
        &self,
        connection: Arc<HttpConnection>,
        head: Parts,
        body: UnreadBody,
    ) -> Answer {
        let found = self.paths.at(head.uri.path()).map_err(|_| no_route(&head.uri))?;
        let method = if head.method == Method::HEAD { &Method::GET } else { &head.method };
        let serve = match found.value.iter().find(|it| it.0 == method).map(|it| &it.1) {
            Some(Handler::Identified(serve)) => serve,
            Some(Handler::Public(serve)) => return serve(&connection.services.context, &head.uri),
            None => return Ok(wrong_method(found.value)),
        };
        let name = first_variable(found.params)?;
        serve(&self.streams, HttpRequest::new(connection, head, name, body).await?).await
    }
}

/// Checks all variable parts of a path, and returns the first one that is no number of a replica.
fn first_variable(variables: matchit::Params<'_, '_>) -> Result<Option<String>, Problem> {
    let mut first = None;
    for (_, encoded) in variables.iter().filter(|(key, _)| matches!(*key, "name" | "id")) {
        let text = percent_decode_str(encoded).decode_utf8();
        let text = text.map_err(|_| Problem::bad("BAD_REQUEST", "the path is not UTF-8"))?;
        first.get_or_insert_with(|| text.into_owned());
    }
    Ok(first)
}

fn wrong_method(operations: &[Operation]) -> Response {
    let why = "this path does not take this method: see /openapi.json";
    let mut response =
        Problem::new(StatusCode::METHOD_NOT_ALLOWED, "NO_ROUTE", why).into_response();
    let methods: Vec<&str> = operations.iter().map(|it| it.0.as_str()).collect();
    if let Ok(allowed) = HeaderValue::try_from(methods.join(",").replace("GET", "GET,HEAD")) {
        response.headers_mut().insert(ALLOW, allowed);
    }
    response
}

fn no_route(uri: &Uri) -> Problem {
    let why = match uri.path() {
        // A client has resolved `v2/pipeline` against a URL without a slash at its end.
        "/db/v1/execute" | "/db/v1/batch" | "/db/v2/pipeline" | "/db/v3/pipeline"
        | "/db/v3/cursor" => "the URL must end with a slash: /db/NAME/",
        _ => "this is Quire, and it has no such path: see /openapi.json",
    };
    Problem::new(StatusCode::NOT_FOUND, "NO_ROUTE", why)
}
