//! Requests of web pages. A browser sends them with its user's place in the network, and maybe with
//! its certificate or password. So only the console and the origins in `cors_origins` get in.
//!
//! *Invariant*: a page of another origin gets no answer of a route that knows its caller, and such
//! a request changes nothing.

use std::net::IpAddr;

use axum_core::body::Body;
use axum_core::response::Response;
use hyper::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS, HOST,
    ORIGIN, VARY,
};
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use hyper::http::{HeaderValue, StatusCode};

use crate::server::context::ConnectionContext;
use quire_base::address;

const EXPOSED: &str = "Quire-Position, Quire-Version, Quire-Digest, Quire-Error, Retry-After";

/// Returns the host and port to which the client has sent the request.
fn authority(head: &Parts) -> Option<Authority> {
    let host = head.headers.get(HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
    host.or_else(|| head.uri.authority().cloned())
}

fn is_own_name(context: &ConnectionContext, host: &str) -> bool {
    context.names.iter().any(|name| name.eq_ignore_ascii_case(host.trim_matches(['[', ']'])))
}

/// Returns the name in the request, if a hostile page may have pointed that name at this node.
pub(super) fn foreign_host(context: &ConnectionContext, head: &Parts) -> Option<String> {
    let host = authority(head)?.host().to_owned();
    let is_known = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || is_own_name(context, &host)
        || address::is_local(&format!("{host}:1"));
    (!is_known).then_some(host)
}

/// Returns the request's origin, if the operator has listed it.
pub(super) fn listed(context: &ConnectionContext, head: &Parts) -> Option<HeaderValue> {
    let origin = head.headers.get(ORIGIN)?;
    let admits = |listed: &String| {
        listed.as_bytes().eq_ignore_ascii_case(origin.as_bytes())
            || listed == "*" && !context.access.rules().is_open()
    };
    context.member.config().cors_origins.iter().any(admits).then(|| origin.clone())
}

/// Says why a web page may not make this request.
pub(super) fn refusal(context: &ConnectionContext, head: &Parts) -> Option<&'static str> {
    let Some(origin) = head.headers.get(ORIGIN) else {
        // A page's pictures, scripts and frames have no origin. A visitor may follow a link.
        let is_foreign = head.headers.get("sec-fetch-site")? != "same-origin"
            && head.headers.get("sec-fetch-dest")? != "document";
        return is_foreign.then_some("this node is no part of other web pages");
    };
    let page = origin.to_str().ok().and_then(|origin| origin.split_once("://"));
    let is_own = page
        .zip(authority(head))
        .is_some_and(|((_, page), node)| node == page && is_own_name(context, node.host()));
    (!is_own && listed(context, head).is_none()).then_some(
        "this node takes no requests from this web page: add its Origin to cors_origins (\"*\" \
         needs access control), or for the console its name to extra_names",
    )
}

/// Answers a browser that asks whether a listed page may send a request.
pub(super) fn preflight(head: &Parts) -> Response {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    let (headers, text) = (response.headers_mut(), HeaderValue::from_static);
    headers.insert(ACCESS_CONTROL_ALLOW_METHODS, text("GET, HEAD, POST, PUT, DELETE"));
    headers.insert(ACCESS_CONTROL_MAX_AGE, text("600"));
    let asked = head.headers.get(ACCESS_CONTROL_REQUEST_HEADERS);
    headers.extend(asked.map(|asked| (ACCESS_CONTROL_ALLOW_HEADERS, asked.clone())));
    response
}

/// Lets the page at `origin` read the answer.
pub(super) fn allow(origin: HeaderValue, response: &mut Response) {
    let (headers, text) = (response.headers_mut(), HeaderValue::from_static);
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, text(EXPOSED));
    headers.append(VARY, text("Origin"));
}
