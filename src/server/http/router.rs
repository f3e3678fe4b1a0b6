//! Turns the table of routes into a router of axum.
//!
//! *Invariant*: only this file reads the path of a request. All else that depends on the route is
//! in the table of routes, and reaches the handler as [`Traits`].

use std::sync::Arc;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodFilter, MethodRouter};
use futures::future::BoxFuture;
use hyper::http::{StatusCode, Uri};

use super::options::{self, Options};
use super::problem::Problem;
use super::request::{ResendRule, Traits};

/// A path, such as `/db/{name}`, with its methods.
pub(super) type HttpRoute = (String, Vec<RouteMethod>);

type BoxResponse = BoxFuture<'static, Response>;

/// One method of a path. Its handler's type is erased at once. Otherwise the compiler would prove
/// for each of axum's layers that the handler's future is `Send`, which slows the node's build.
pub(super) struct RouteMethod {
    traits: Traits,
    method: MethodFilter,
    handler: Arc<dyn Fn(Request, Traits) -> BoxResponse + Send + Sync>,
}

/// Marks the response of an operation that runs SQL, for the metric of durations.
#[derive(Clone, Copy)]
pub(super) struct SqlMarker;

pub(super) fn get<T>(handler: impl Handler<T, Traits, Future = BoxResponse>) -> RouteMethod {
    RouteMethod::new(MethodFilter::GET, handler).only_reads().options(&options::OF_READ)
}

pub(super) fn put<T>(handler: impl Handler<T, Traits, Future = BoxResponse>) -> RouteMethod {
    RouteMethod::new(MethodFilter::PUT, handler)
}

pub(super) fn post<T>(handler: impl Handler<T, Traits, Future = BoxResponse>) -> RouteMethod {
    RouteMethod::new(MethodFilter::POST, handler)
}

pub(super) fn delete<T>(handler: impl Handler<T, Traits, Future = BoxResponse>) -> RouteMethod {
    RouteMethod::new(MethodFilter::DELETE, handler).options(&options::OF_REMOVAL)
}

impl RouteMethod {
    fn new<T>(
        method: MethodFilter,
        handler: impl Handler<T, Traits, Future = BoxResponse>,
    ) -> RouteMethod {
        let handler = Arc::new(move |request, traits| handler.clone().call(request, traits));
        let resend = ResendRule::HandlerDecides;
        let traits = Traits { resend, runs_sql: false, options: &options::OF_CHANGE };
        RouteMethod { traits, method, handler }
    }

    /// The request changes nothing, so a follower may always send it again.
    pub(super) fn only_reads(mut self) -> RouteMethod {
        self.traits.resend = ResendRule::Always;
        self
    }

    /// The handler honours `Idempotency-Key`, so a follower may send a request with one again.
    pub(super) fn honours_key(mut self) -> RouteMethod {
        self.traits.resend = ResendRule::WithKey;
        self
    }

    pub(super) fn runs_sql(mut self) -> RouteMethod {
        self.traits.runs_sql = true;
        self
    }

    pub(super) fn options(mut self, options: &'static Options) -> RouteMethod {
        self.traits.options = options;
        self
    }
}

async fn serve(responding: BoxResponse, runs_sql: bool) -> Response {
    let mut response = responding.await;
    if runs_sql {
        response.extensions_mut().insert(SqlMarker);
    }
    response
}

pub(super) fn build(routes: Vec<HttpRoute>) -> axum::Router {
    let mut router = axum::Router::new();
    for (path, operations) in routes {
        let mut methods = MethodRouter::new();
        for RouteMethod { traits, method, handler } in operations {
            methods = methods.on(method, move |request: Request| {
                serve(handler(request, traits), traits.runs_sql)
            });
        }
        router = router.route(&path, methods);
    }
    router.fallback(no_route).method_not_allowed_fallback(wrong_method).with_state(())
}

async fn wrong_method() -> Response {
    let why = "this path does not take this method: see /openapi.json";
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "NO_ROUTE", why).into_response()
}

async fn no_route(uri: Uri) -> Response {
    let why = match uri.path() {
        // A client has resolved `v2/pipeline` against a URL without a slash at its end.
        "/db/v1/execute" | "/db/v1/batch" | "/db/v2/pipeline" | "/db/v3/pipeline"
        | "/db/v3/cursor" => "the URL must end with a slash: /db/NAME/",
        _ => "this is Quire, and it has no such path: see /openapi.json",
    };
    Problem::new(StatusCode::NOT_FOUND, "NO_ROUTE", why).into_response()
}

/// Number of slashes at the end of the path that the client has sent, if there are any. A browser
/// resolves a page's links against that path.
#[derive(Clone, Copy)]
pub(super) struct FinalSlashes(pub usize);

impl FinalSlashes {
    pub(super) fn record<B>(request: &mut hyper::Request<B>) {
        let count = request.uri().path().bytes().rev().take_while(|byte| *byte == b'/').count();
        if count > 0 {
            request.extensions_mut().insert(FinalSlashes(count));
        }
    }
}

/// Removes the empty parts of a path. libSQL's Rust client sends `/db/NAME//v3/pipeline`.
pub(super) fn skip_empty_parts(
    uri: &mut Uri,
    routes: fn() -> Vec<HttpRoute>,
) -> Result<(), Problem> {
    let path = uri.path();
    if !path.contains("//") && (path == "/" || !path.ends_with('/')) {
        return Ok(());
    }

    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();

    // With an unset variable, `DELETE /db/$NAME/archive` would drop the database `archive`.
    if let [kind, next, ..] = parts[..]
        && path.trim_start_matches('/').starts_with(&format!("{kind}//"))
    {
        let with_name = format!("/{kind}/{{name}}/{next}/");
        if routes().iter().any(|(route, _)| format!("{route}/").starts_with(&with_name)) {
            return Err(Problem::bad_request("the name in the path is empty"));
        }
    }

    let plain = format!("/{}?{}", parts.join("/"), uri.query().unwrap_or_default());
    let mut whole = uri.clone().into_parts();
    whole.path_and_query = plain.parse().ok();
    *uri = Uri::from_parts(whole).map_err(Problem::bad_request)?;
    Ok(())
}
