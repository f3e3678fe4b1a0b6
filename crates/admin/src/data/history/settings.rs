//! Brings the users and settings of an archived cluster into a new one, from a copy of its `_quire`.
//!
//! *Invariant*: encryption comes before all that writes files. Members and invitations stay behind.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use hyper::Method;
use rusqlite::Connection;
use serde_json::{Value as Json, json};

use quire_base::DatabaseName;

use crate::api::{Api, text};
use crate::cluster::users::saved;
use crate::process::{note, say, shell_word};

/// A cluster has only the tables that it has used.
const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS settings(key, value);
    CREATE TABLE IF NOT EXISTS users(name, password);
    CREATE TABLE IF NOT EXISTS grants(user, database, role);
    CREATE TABLE IF NOT EXISTS tokens(id, hash, user, database, role, expires);
    CREATE TABLE IF NOT EXISTS backup_schedules(database, destination, every_ms, keep);
    CREATE TABLE IF NOT EXISTS archives(id, destination, database, keep_ms);
    CREATE TABLE IF NOT EXISTS replica_readers(database);
    CREATE TABLE IF NOT EXISTS encryption(recipients)";

/// `saved` has the form of `quire user export`.
const READ: &str = "SELECT json_object(
    'recipients', (SELECT recipients FROM encryption),
    'readers', json((SELECT json_group_array(database) FROM replica_readers)),
    'archives', json((SELECT json_group_object(database, json_object(
            'destination', destination, 'keep_seconds', keep_ms / 1000))
        FROM (SELECT *, max(id) FROM archives GROUP BY database))),
    'saved', json_object(
        'format', 1,
        'schedules', json((SELECT json_group_array(json_object(
                'database', database, 'destination', destination, 'every_ms', every_ms, 'keep', keep))
            FROM backup_schedules)),
        'accounts', json_object(
            'access', coalesce((SELECT value FROM settings WHERE key = 'access'), 'open'),
            'users', json((SELECT json_group_array(json_object(
                    'name', name,
                    'password_hash', password,
                    'roles', json((SELECT json_group_object(database, role) FROM grants WHERE user = name)),
                    'tokens', json((SELECT json_group_array(json_object(
                            'id', id, 'hash', lower(hex(hash)), 'database', database, 'role', role,
                            'expires', expires))
                        FROM tokens WHERE user = name))))
                FROM users)))))";

/// Names the databases of which the restored state may not be the old cluster's.
fn note_differences(archives: &Json, restored: &[DatabaseName]) {
    for name in restored.iter().filter(|name| archives[name.as_str()].is_null()) {
        note(format_args!(
            "warning: the archive of {name} was off, so that database may have been changed or dropped since"
        ));
    }
    let is_missing = |name: &str| name != "_quire" && restored.iter().all(|it| it.as_str() != name);
    for (name, archive) in archives.as_object().into_iter().flatten().filter(|it| is_missing(it.0))
    {
        let place = shell_word(text(&archive["destination"]));
        note(format_args!(
            "note: {name} is not restored. `quire history {name} {place}` shows its archive"
        ));
    }
}

/// `restored` has the names of the databases that are back. Without `writes`, the new cluster gets
/// no archive and no schedule.
pub(in crate::data) async fn restore(
    api: &Api,
    system: &Path,
    restored: &[DatabaseName],
    writes: bool,
) -> Result<()> {
    let connection = Connection::open(system)?;
    connection.execute_batch(TABLES)?;
    let mut old: Json =
        serde_json::from_str(&connection.query_row(READ, [], |row| row.get::<_, String>(0))?)?;
    note_differences(&old["archives"], restored);
    let keys: Vec<&str> = text(&old["recipients"]).split_whitespace().collect();
    if !keys.is_empty() {
        let set = api.call(Method::PUT, "/encryption", json!({ "recipients": keys })).await;
        set.context("the databases are restored, but no users and settings")?;
        say("encryption is on, as in the archived cluster");
    }
    let mut failures = Vec::new();
    for name in restored {
        let has_readers =
            old["readers"].as_array().is_some_and(|all| all.contains(&name.as_str().into()));
        let archive =
            Some(old["archives"][name.as_str()].clone()).filter(|it| writes && !it.is_null());
        for (route, body) in [("replicas", has_readers.then_some(Json::Null)), ("archive", archive)]
        {
            let Some(body) = body else { continue };
            match api.call(Method::PUT, &format!("/db/{name}/{route}"), body).await {
                Ok(_) => say(format_args!("{name}: turned {route} on")),
                Err(error) => {
                    failures.push(format!("`quire {route} on {name}` has failed: {error}"))
                }
            }
        }
    }
    let imported = saved::apply(api, serde_json::from_value(old["saved"].take())?, writes).await;
    failures.extend(imported.err().map(|error| format!("{error:#}")));
    ensure!(failures.is_empty(), "the databases are restored, but {}", failures.join("; "));
    Ok(())
}
