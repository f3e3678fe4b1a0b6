//! The table of routes. `openapi.json` describes the same routes, and a test compares the two.
//!
//! A row says whether a follower may send the request again, and which options of a URL the route
//! has. A handler begins with the role that it needs. Its argument [`HttpRequest`] identifies the
//! caller, so a handler without that argument serves every caller, under any host name.
//!
//! [`HttpRequest`]: super::request::HttpRequest

mod admin;
mod archives;
mod changes;
mod commits;
mod concurrent;
mod console;
mod event_metrics;
mod events;
mod files;
mod lease_reads;
mod lists;
mod members;
mod naming;
mod query;
pub(super) mod replicas;
mod sessions;
mod settings;
mod state;
mod statements;
mod supervised;

use crate::server::hrana;

use super::options::{self, Options};
use super::router::{HttpRoute, RouteMethod, delete, get, post, put};

const DATABASE: &str = "/db/{name}";

type RouteRows = Vec<(&'static str, Vec<RouteMethod>)>;

pub(super) fn routes() -> Vec<HttpRoute> {
    let groups = [
        ("", of_node()),
        ("", of_cluster()),
        ("", of_users()),
        ("", of_libsql(&options::OF_SQL_ON_MAIN, &options::OF_CHANGE)),
        (DATABASE, of_database()),
        (DATABASE, of_events()),
        (DATABASE, of_libsql(&options::OF_SQL, &options::OF_SQL)),
    ];

    let mut routes = Vec::new();
    for (base, rows) in groups {
        for (path, operations) in rows {
            routes.push((format!("{base}{path}"), operations));
        }
    }
    routes
}

/// For the test of `openapi.json`. As a unit test, it would compile all handlers a second time.
pub fn paths() -> Vec<String> {
    routes().into_iter().map(|(path, _)| path).collect()
}

fn of_node() -> RouteRows {
    vec![
        (
            "/",
            vec![
                get(hrana::upgrade),
                post(query::libsql::batch)
                    .runs_sql()
                    .honours_key()
                    .options(&options::OF_SQL_ON_MAIN),
            ],
        ),
        ("/livez", vec![get(state::live)]),
        ("/readyz", vec![get(state::ready)]),
        ("/openapi.json", vec![get(state::openapi)]),
        ("/version", vec![get(state::version)]),
        ("/metrics", vec![get(state::metrics)]),
        ("/slow", vec![get(state::slow)]),
        ("/sessions", vec![get(sessions::list)]),
        ("/console", vec![get(console::page)]),
        ("/console/{file}", vec![get(console::file)]),
        ("/console/{folder}/{file}", vec![get(console::file)]),
    ]
}

fn of_cluster() -> RouteRows {
    vec![
        ("/cluster", vec![get(state::cluster)]),
        ("/cluster/name", vec![get(naming::describe), put(naming::set)]),
        ("/cluster/predecessors", vec![put(naming::add_predecessors)]),
        ("/cluster/copy", vec![delete(admin::confirm_copy)]),
        ("/cluster/loss", vec![delete(admin::clear_losses)]),
        ("/db", vec![get(lists::databases)]),
        (
            "/archives",
            vec![
                get(archives::list),
                put(archives::add_rule).options(&options::OF_ARCHIVES),
                post(archives::flush_set).options(&options::OF_ARCHIVES),
                delete(archives::end_rule).options(&options::OF_ARCHIVES),
            ],
        ),
        (
            "/archives/{set}",
            vec![
                put(archives::add_rule).options(&options::OF_ARCHIVES),
                post(archives::flush_set).options(&options::OF_ARCHIVES),
                delete(archives::end_rule).options(&options::OF_ARCHIVES),
            ],
        ),
        ("/encryption", vec![get(archives::list_keys), put(archives::set_keys)]),
        ("/schedules", vec![get(admin::list_schedules)]),
        ("/invitations", vec![post(admin::invite)]),
        ("/members", vec![get(members::list)]),
        ("/members/{id}/sessions/{session}", vec![delete(sessions::end)]),
        ("/members/{id}/certificate", vec![put(admin::rename_certificate)]),
    ]
}

fn of_users() -> RouteRows {
    vec![
        ("/caller", vec![get(lists::caller)]),
        ("/users", vec![get(admin::list_users)]),
        (
            "/users/{name}",
            vec![put(admin::put_user).options(&options::OF_USER), delete(admin::remove_user)],
        ),
        ("/users/{name}/tokens", vec![post(admin::add_token).options(&options::OF_TOKEN)]),
        ("/tokens/{id}", vec![delete(admin::remove_token)]),
        ("/accounts", vec![get(admin::export_accounts), put(admin::import_accounts)]),
        ("/access", vec![put(admin::set_access)]),
    ]
}

/// These follow `/db/{name}`.
fn of_database() -> RouteRows {
    vec![
        (
            "",
            vec![
                get(hrana::upgrade),
                post(query::libsql::batch).runs_sql().honours_key().options(&options::OF_SQL),
                put(admin::create_database),
                delete(admin::drop_database).options(&options::OF_WHOLE_DATABASE),
            ],
        ),
        ("/query", vec![post(query::query).runs_sql().honours_key().options(&options::OF_QUERY)]),
        (
            "/changes",
            vec![
                get(changes::consume).options(&options::OF_CHANGE_STREAM),
                put(changes::turn_on).options(&options::OF_CHANGE_RECORDING),
                delete(changes::turn_off).options(&options::OF_WHOLE_DATABASE),
            ],
        ),
        ("/version", vec![get(query::libsql::version)]),
        ("/commits", vec![get(commits::list)]),
        ("/commits/{id}", vec![get(commits::show)]),
        ("/statements", vec![get(statements::list), delete(statements::reset)]),
        ("/settings", vec![get(settings::show)]),
        ("/dropped-grants", vec![post(admin::bring_grants_back)]),
        ("/concurrent", vec![put(concurrent::turn_on), delete(concurrent::turn_off)]),
        (
            "/lease-reads",
            vec![get(lease_reads::show), put(lease_reads::turn_on), delete(lease_reads::turn_off)],
        ),
        (
            "/file",
            vec![get(files::get_file), put(files::put_file).options(&options::OF_WHOLE_DATABASE)],
        ),
        (
            "/backup",
            vec![
                get(files::get_backup),
                put(files::put_backup).options(&options::OF_WHOLE_DATABASE),
            ],
        ),
        ("/copy", vec![post(files::copy).options(&options::OF_COPY)]),
        ("/replicas", vec![put(replicas::admit_readers), delete(replicas::refuse_readers)]),
        (
            "/supervised",
            vec![get(supervised::show), put(supervised::turn_on), delete(supervised::turn_off)],
        ),
        ("/supervised/handover", vec![post(supervised::hand_over)]),
        ("/supervised/alert", vec![delete(supervised::clear_alert)]),
        (
            "/archive",
            vec![
                get(archives::describe),
                put(archives::turn_on).options(&options::OF_ARCHIVE),
                post(archives::flush).options(&options::OF_ARCHIVE),
                delete(archives::turn_off),
            ],
        ),
        ("/archive/renew", vec![post(archives::renew)]),
    ]
}

/// These follow `/db/{name}`.
fn of_events() -> RouteRows {
    use options::{OF_CHECKPOINT_READ, OF_CHECKPOINT_WRITE, OF_LEASE, OF_LOG_READ, OF_LOG_WRITE};
    vec![
        ("/logs", vec![get(events::list_logs).runs_sql()]),
        (
            "/logs/{id}",
            vec![
                get(events::read_log).runs_sql().options(&OF_LOG_READ),
                put(events::create_log).runs_sql().options(&OF_LOG_WRITE),
                post(events::append).runs_sql().honours_key().options(&OF_LOG_WRITE),
                delete(events::drop_log).runs_sql().honours_key().options(&options::OF_LOG_DROP),
            ],
        ),
        ("/restored-logs", vec![get(events::list_restored_logs)]),
        (
            "/checkpoints",
            vec![get(events::list_checkpoints).runs_sql().options(&options::OF_CHECKPOINT_LIST)],
        ),
        (
            "/checkpoints/{id}",
            vec![
                get(events::load_checkpoint).runs_sql().options(&OF_CHECKPOINT_READ),
                put(events::save_checkpoint).runs_sql().honours_key().options(&OF_CHECKPOINT_WRITE),
                delete(events::remove_checkpoint).runs_sql().options(&OF_CHECKPOINT_WRITE),
            ],
        ),
        ("/leases", vec![get(events::list_leases).runs_sql()]),
        (
            "/leases/{id}",
            vec![
                post(events::take_lease).runs_sql().honours_key().options(&OF_LEASE),
                put(events::renew_lease).runs_sql().options(&OF_LEASE),
                delete(events::release_lease).runs_sql().options(&OF_LEASE),
            ],
        ),
    ]
}

/// The routes of libSQL's and Turso's clients. Without `/db/{name}`, they mean the database `main`.
/// Whether a request with SQL may be sent again depends on that SQL.
fn of_libsql(of_sql: &'static Options, of_replica: &'static Options) -> RouteRows {
    use replicas::{libsql, pull};
    vec![
        ("/v1/execute", vec![post(hrana::single).runs_sql().options(of_sql)]),
        ("/v1/batch", vec![post(hrana::single).runs_sql().options(of_sql)]),
        ("/v2", vec![get(state::ok)]),
        ("/v3", vec![get(state::ok)]),
        ("/v2/pipeline", vec![post(hrana::pipeline).runs_sql().options(of_sql)]),
        ("/v3/pipeline", vec![post(hrana::pipeline).runs_sql().options(of_sql)]),
        ("/v3/cursor", vec![post(hrana::cursor).runs_sql().options(of_sql)]),
        ("/info", vec![get(libsql::info)]),
        ("/export/{generation}", vec![get(libsql::export)]),
        (
            "/sync/{generation}/{from}/{to}",
            vec![get(libsql::sync), post(libsql::push).options(of_replica)],
        ),
        ("/pull-updates", vec![post(pull::pull).only_reads().options(of_replica)]),
    ]
}
