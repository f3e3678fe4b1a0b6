//! `/console`: serves the files of the [console](crate::console).

use axum::Extension;
use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use axum::response::Response;
use hyper::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use hyper::http::{HeaderValue, StatusCode};

use crate::console::{FILES, PAGE};
use crate::server::http::problem::{HttpResult, Problem, typed};
use crate::server::http::request::RequestSource;
use crate::server::http::router::FinalSlashes;

/// The page may use only its own node, may not be framed, and cannot turn a text into HTML.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

/// Keeps the page small, whatever its path is.
const FINAL_SLASHES_MAX: usize = 8;

pub(super) async fn page(
    Extension(arrival): Extension<RequestSource>,
    slashes: Option<Extension<FinalSlashes>>,
) -> HttpResult {
    // The page must know whether to ask for a token before its first request.
    let context = &arrival.connection.services.context;
    let access = if context.access.rules().is_open() { "open" } else { "users" };
    let page = PAGE.replace("{access}", access);

    // The links are relative, because a proxy may have removed a prefix from the path.
    let depth = slashes.map_or(0, |Extension(FinalSlashes(count))| count.min(FINAL_SLASHES_MAX));
    let page = page.replace("{root}", &"../".repeat(depth));
    Ok(with_security_headers(typed("text/html; charset=utf-8", page)))
}

pub(super) async fn file(path: Result<Path<Vec<String>>, PathRejection>) -> HttpResult {
    let missing =
        || Problem::new(StatusCode::NOT_FOUND, "NO_ROUTE", "the console has no such file");
    let wanted = path.map_err(|_| missing())?.join("/");
    let &(name, text) = FILES.iter().find(|(name, _)| *name == wanted).ok_or_else(missing)?;

    let content_type = match name.rsplit('.').next() {
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Ok(with_security_headers(typed(content_type, text)))
}

fn with_security_headers(mut response: Response) -> Response {
    let headers = [
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "same-origin"),
        (CACHE_CONTROL, "no-cache"),
    ];
    response.headers_mut().extend(headers.map(|(name, it)| (name, HeaderValue::from_static(it))));
    response
}
