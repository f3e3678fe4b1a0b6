//! The table of routes. `openapi.json` describes the same routes, and a test compares the two.

mod admin;
mod archives;
mod changes;
mod concurrent;
mod console;
mod events;
mod files;
mod naming;
mod query;
mod replicas;
mod state;

use hyper::http::{Method, Uri};

use crate::server::hrana;

use super::problem::Problem;
use super::router::{Operation, Route, delete, get, hrana, post, public, put};

pub(super) fn routes() -> Vec<Route> {
    let mut all: Vec<Route> = own().into_iter().map(|(path, it)| (path.to_owned(), it)).collect();
    for base in ["", "/db/{name}"] {
        all.extend(of_libsql().into_iter().map(|(path, it)| (format!("{base}{path}"), it)));
    }
    all
}

/// The routes of libSQL's and Turso's clients. Without `/db/{name}`, they mean the database `main`.
fn of_libsql() -> Vec<(&'static str, Vec<Operation>)> {
    use replicas::libsql;
    vec![
        ("/v1/execute", vec![hrana(Method::POST, hrana::single)]),
        ("/v1/batch", vec![hrana(Method::POST, hrana::single)]),
        ("/v2", vec![public(state::live)]),
        ("/v3", vec![public(state::live)]),
        ("/v2/pipeline", vec![hrana(Method::POST, hrana::pipeline)]),
        ("/v3/pipeline", vec![hrana(Method::POST, hrana::pipeline)]),
        ("/v3/cursor", vec![hrana(Method::POST, hrana::cursor)]),
        ("/info", vec![get(libsql::info)]),
        ("/export/{generation}", vec![get(libsql::export)]),
        ("/sync/{generation}/{from}/{to}", vec![get(libsql::sync), post(libsql::push)]),
        ("/pull-updates", vec![post(replicas::pull::pull)]),
    ]
}

fn own() -> Vec<(&'static str, Vec<Operation>)> {
    let socket = || hrana(Method::GET, hrana::upgrade);
    vec![
        ("/", vec![socket()]),
        ("/livez", vec![public(state::live)]),
        ("/readyz", vec![public(state::ready)]),
        ("/openapi.json", vec![public(state::openapi)]),
        ("/version", vec![get(state::version)]),
        ("/cluster", vec![get(state::cluster)]),
        ("/cluster/name", vec![get(naming::describe), put(naming::set)]),
        ("/cluster/loss", vec![delete(admin::clear_losses)]),
        ("/metrics", vec![get(state::metrics)]),
        ("/slow", vec![get(state::slow)]),
        ("/db", vec![get(admin::list_databases)]),
        ("/db/{name}", vec![socket(), put(admin::create_database), delete(admin::drop_database)]),
        ("/db/{name}/query", vec![post(query::query)]),
        (
            "/db/{name}/changes",
            vec![get(changes::consume), put(changes::turn_on), delete(changes::turn_off)],
        ),
        ("/db/{name}/concurrent", vec![put(concurrent::turn_on), delete(concurrent::turn_off)]),
        ("/db/{name}/logs", vec![get(events::serve)]),
        ("/db/{name}/logs/{id}", vec![get(events::serve), put(events::serve), post(events::serve)]),
        (
            "/db/{name}/checkpoints/{id}",
            vec![get(events::serve), put(events::serve), delete(events::serve)],
        ),
        ("/db/{name}/leases", vec![get(events::serve)]),
        (
            "/db/{name}/leases/{id}",
            vec![post(events::serve), put(events::serve), delete(events::serve)],
        ),
        ("/db/{name}/file", vec![get(files::get_file), put(files::put_file)]),
        ("/db/{name}/backup", vec![get(files::get_backup), put(files::put_backup)]),
        (
            "/db/{name}/replicas",
            vec![put(replicas::admit_readers), delete(replicas::refuse_readers)],
        ),
        (
            "/db/{name}/archive",
            vec![
                get(archives::describe),
                put(archives::turn_on),
                post(archives::flush),
                delete(archives::turn_off),
            ],
        ),
        (
            "/archives",
            vec![
                get(archives::list),
                put(archives::turn_all_on),
                post(archives::flush_all),
                delete(archives::turn_all_off),
            ],
        ),
        ("/encryption", vec![get(archives::list_keys), put(archives::set_keys)]),
        ("/schedules", vec![get(admin::list_schedules)]),
        ("/caller", vec![get(admin::describe_caller)]),
        ("/console", vec![public(console::page)]),
        ("/console/{file}", vec![public(console::file)]),
        ("/users", vec![get(admin::list_users)]),
        ("/users/{name}", vec![put(admin::put_user), delete(admin::remove_user)]),
        ("/users/{name}/tokens", vec![post(admin::add_token)]),
        ("/tokens/{id}", vec![delete(admin::remove_token)]),
        ("/accounts", vec![get(admin::export_accounts), put(admin::import_accounts)]),
        ("/access", vec![put(admin::set_access)]),
        ("/invitations", vec![post(admin::invite)]),
        ("/members/{id}/certificate", vec![put(admin::rename_certificate)]),
    ]
}

pub(super) fn runs_sql(path: &str) -> bool {
    let below_database = || path.strip_prefix("/db/")?.split('/').nth(1);
    ["/pipeline", "/query", "/cursor", "/execute", "/batch"].iter().any(|end| path.ends_with(end))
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
        let described = document["paths"].as_object().unwrap().keys().cloned();
        let served = super::routes().into_iter().map(|(path, _)| path);
        assert_eq!(described.collect::<BTreeSet<_>>(), served.collect());
    }
}
