//! The table of routes. `openapi.json` describes the same routes, and a test compares the two.

mod admin;
mod changes;
mod events;
mod files;
mod query;
mod state;

use std::sync::Arc;

use axum::Router;
use axum::http::{StatusCode, Uri};
use axum::routing::{MethodRouter, delete, get, post, put};

use crate::member::Member;
use crate::server::hrana::{self, Streams};

use super::problem::Problem;

fn routes() -> Vec<(&'static str, MethodRouter<Arc<Streams>>)> {
    vec![
        ("/livez", get(state::live)),
        ("/readyz", get(state::ready)),
        ("/openapi.json", get(state::openapi)),
        ("/version", get(state::version)),
        ("/cluster", get(state::cluster)),
        ("/cluster/loss", delete(admin::clear_losses)),
        ("/metrics", get(state::metrics)),
        ("/slow", get(state::slow)),
        ("/db", get(admin::list_databases)),
        ("/db/{name}", put(admin::create_database).delete(admin::drop_database)),
        ("/db/{name}/query", post(query::query)),
        (
            "/db/{name}/changes",
            get(changes::consume).put(changes::turn_on).delete(changes::turn_off),
        ),
        ("/db/{name}/logs", get(events::serve)),
        ("/db/{name}/logs/{id}", get(events::serve).put(events::serve).post(events::serve)),
        (
            "/db/{name}/checkpoints/{id}",
            get(events::serve).put(events::serve).delete(events::serve),
        ),
        ("/db/{name}/leases", get(events::serve)),
        ("/db/{name}/leases/{id}", post(events::serve).put(events::serve).delete(events::serve)),
        ("/db/{name}/file", get(files::get_file).put(files::put_file)),
        ("/db/{name}/backup", get(files::get_backup).put(files::put_backup)),
        ("/db/{name}/v2", get(state::live)),
        ("/db/{name}/v3", get(state::live)),
        ("/db/{name}/v2/pipeline", post(hrana::pipeline)),
        ("/db/{name}/v3/pipeline", post(hrana::pipeline)),
        ("/db/{name}/v3/cursor", post(hrana::cursor)),
        ("/v2", get(state::live)),
        ("/v3", get(state::live)),
        ("/v2/pipeline", post(hrana::pipeline)),
        ("/v3/pipeline", post(hrana::pipeline)),
        ("/v3/cursor", post(hrana::cursor)),
        ("/users", get(admin::list_users)),
        ("/users/{name}", put(admin::put_user).delete(admin::remove_user)),
        ("/users/{name}/tokens", post(admin::add_token)),
        ("/tokens/{id}", delete(admin::remove_token)),
        ("/accounts", get(admin::export_accounts).put(admin::import_accounts)),
        ("/access", put(admin::set_access)),
        ("/invitations", post(admin::invite)),
        ("/members/{id}/certificate", put(admin::rename_certificate)),
    ]
}

pub(super) fn router(member: &Member) -> Router {
    let router =
        routes().into_iter().fold(Router::new(), |router, (path, to)| router.route(path, to));
    let wrong_method = || async {
        let why = "this path does not take this method: see /openapi.json";
        Problem::new(StatusCode::METHOD_NOT_ALLOWED, "NO_ROUTE", why)
    };
    router
        .fallback(no_route)
        .method_not_allowed_fallback(wrong_method)
        .with_state(Streams::new(member))
}

async fn no_route(uri: Uri) -> Problem {
    let why = match uri.path() {
        // A client has resolved `v2/pipeline` against a URL without a slash at its end.
        "/db/v2/pipeline" | "/db/v3/pipeline" | "/db/v3/cursor" => {
            "the URL must end with a slash: /db/NAME/"
        }
        _ => "this is Quire, and it has no such path: see /openapi.json",
    };
    Problem::new(StatusCode::NOT_FOUND, "NO_ROUTE", why)
}

pub(super) fn runs_sql(path: &str) -> bool {
    let below_database = || path.strip_prefix("/db/")?.split('/').nth(1);
    ["/pipeline", "/query", "/cursor"].iter().any(|end| path.ends_with(end))
        || matches!(below_database(), Some("logs" | "checkpoints" | "leases"))
}

/// Removes the empty parts of a path. libSQL's Rust client sends `/db/NAME//v3/pipeline`.
pub(super) fn skip_empty_parts(uri: &mut Uri) -> Result<(), Problem> {
    let path = uri.path();
    if !path.contains("//") && (path == "/" || !path.ends_with('/')) {
        return Ok(());
    }
    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    let plain = format!("/{}?{}", parts.join("/"), uri.query().unwrap_or_default());
    let mut whole = uri.clone().into_parts();
    whole.path_and_query = plain.parse().ok();
    *uri = Uri::from_parts(whole).map_err(|error| Problem::bad("BAD_REQUEST", error))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    /// A test with a real node checks the methods, and the answers.
    #[test]
    fn the_document_has_exactly_these_paths() {
        let document: serde_json::Value =
            serde_json::from_str(include_str!("openapi.json")).unwrap();
        let described = document["paths"].as_object().unwrap().keys().map(String::as_str);
        let served = super::routes().into_iter().map(|(path, _)| path);
        assert_eq!(described.collect::<BTreeSet<_>>(), served.collect());
    }
}
