//! Checks of cross-origin requests. A browser sends them from inside its user's network, and maybe
//! with the user's certificate or password. So only the console and `cors_origins` are allowed.
//!
//! *Invariant*: any other origin is refused by each route that identifies its caller, and its
//! request changes nothing.

use std::net::IpAddr;
use std::time::Duration;

use hyper::http::header::{HOST, ORIGIN, WWW_AUTHENTICATE};
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use hyper::http::{HeaderMap, HeaderName, HeaderValue, Method};
use tower_http::cors::{AllowHeaders, AllowOrigin, CorsLayer};

use crate::server::context::ConnectionContext;
use quire_base::address;

const EXPOSED: [&str; 5] =
    ["quire-position", "quire-version", "quire-digest", "quire-error", "retry-after"];

/// How long a browser may cache a CORS preflight.
const PREFLIGHT_MAX_AGE: Duration = Duration::from_secs(600);

/// Returns the host and port to which the client has sent the request.
fn authority(head: &Parts) -> Option<Authority> {
    let host = head.headers.get(HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
    host.or_else(|| head.uri.authority().cloned())
}

fn is_own_name(context: &ConnectionContext, host: &str) -> bool {
    context.names.iter().any(|name| name.eq_ignore_ascii_case(host.trim_matches(['[', ']'])))
}

/// Returns the request's host name if it is unknown, which may mean DNS rebinding.
pub(super) fn foreign_host(context: &ConnectionContext, head: &Parts) -> Option<String> {
    let host = authority(head)?.host().to_owned();
    let is_known = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || is_own_name(context, &host)
        || address::is_local(&format!("{host}:1"));
    (!is_known).then_some(host)
}

/// True when the operator has listed the request's origin.
pub(super) fn is_listed(context: &ConnectionContext, headers: &HeaderMap) -> bool {
    let Some(origin) = headers.get(ORIGIN) else { return false };
    let admits = |listed: &String| {
        listed.as_bytes().eq_ignore_ascii_case(origin.as_bytes())
            || listed == "*" && !context.access.rules().is_open()
    };
    context.member.config().cors_origins.iter().any(admits)
}

/// Says why a web page may not make this request.
pub(super) fn refusal(context: &ConnectionContext, head: &Parts) -> Option<&'static str> {
    let Some(origin) = head.headers.get(ORIGIN) else {
        // Requests for images, scripts and frames have no `Origin`. Following a link is allowed.
        let is_foreign = head.headers.get("sec-fetch-site")? != "same-origin"
            && head.headers.get("sec-fetch-dest")? != "document";
        return is_foreign.then_some("this node is no part of other web pages");
    };
    if is_listed(context, &head.headers) {
        return None;
    }

    // After DNS rebinding, a hostile page has the same origin too. So check its host name.
    let Some(page) = page_of(origin).filter(|page| is_own_name(context, page.host())) else {
        return Some(
            "this node takes no requests from this web page: add its Origin to cors_origins (\"*\" \
             needs access control), or for the console its name to extra_names",
        );
    };

    // A proxy may have changed `Host`. No page can set `Sec-Fetch-Site`, but a browser sends it
    // only over HTTPS and to loopback.
    let is_same_origin = authority(head) == Some(page)
        || head.headers.get("sec-fetch-site").is_some_and(|site| site == "same-origin");
    (!is_same_origin).then_some(
        "this node takes no requests from this web page: add its Origin to cors_origins (\"*\" \
         needs access control), or for the console let the proxy pass Host on, with its port",
    )
}

fn page_of(origin: &HeaderValue) -> Option<Authority> {
    let (_scheme, page) = origin.to_str().ok()?.split_once("://")?;
    page.parse().ok()
}

/// True if the request says that it is the console's. That is no proof, and gives no right.
pub(super) fn is_from_console(headers: &HeaderMap) -> bool {
    headers.get("x-requested-with").is_some_and(|name| name == "quire-console")
}

/// Keeps a browser from opening its own dialog for a password. The console asks for a token.
pub(super) fn suppress_password_dialog(answer: &mut HeaderMap) {
    if let Some(challenge) = answer.get_mut(WWW_AUTHENTICATE) {
        *challenge = HeaderValue::from_static("Bearer realm=\"quire\"");
    }
}

/// Lets a page read the answers. Use it only for a request with a [listed](is_listed) origin.
pub(super) fn cors() -> CorsLayer {
    CorsLayer::new()
        .allow_origin(AllowOrigin::mirror_request())
        .allow_headers(AllowHeaders::mirror_request())
        .allow_methods([Method::GET, Method::HEAD, Method::POST, Method::PUT, Method::DELETE])
        .expose_headers(EXPOSED.map(HeaderName::from_static))
        .max_age(PREFLIGHT_MAX_AGE)
        .vary([ORIGIN])
}
