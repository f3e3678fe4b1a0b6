//! `quire archive on` and `quire archive off`, for one database or for all.
//!
//! *Invariant*: `on` succeeds only when each of its databases has a backup, and the users and
//! settings too. The exception is a shorter kept time, which must work while the place is full.

use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use hyper::Method;
use serde_json::{Value as Json, json};

use quire_base::DatabaseName;

use crate::api::Api;
use crate::backup::statuses::{Archives, SYSTEM, Status, show_keep};
use crate::process::{note, say, unless_interrupted};

/// Writes a time so that no unit can be mistaken: `6m` is "6 minutes".
fn in_words(seconds: u64) -> String {
    quire_config::duration::in_words(Duration::from_secs(seconds))
}

fn warn(answer: &Json) {
    if let Some(warning) = answer["warning"].as_str() {
        note(format_args!("warning: {warning}"));
    }
}

fn route(database: Option<&DatabaseName>) -> String {
    database.map_or_else(|| "/archives".to_owned(), |name| format!("/db/{name}/archive"))
}

/// Asks at a terminal. A script gets a warning, because it was written when nothing asked.
fn confirm(loss: &str, is_confirmed: bool) -> Result<()> {
    note(format_args!("warning: {loss}"));
    if is_confirmed || !std::io::stdin().is_terminal() || !std::io::stderr().is_terminal() {
        return Ok(());
    }
    write!(std::io::stderr(), "Go on? [y/N] ")?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    ensure!(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"), "nothing was changed");
    Ok(())
}

/// Without `database`, it turns all archives on, but none for the names in `except`.
pub(super) async fn turn_on(
    api: &Api,
    database: Option<&DatabaseName>,
    except: &[DatabaseName],
    place: &str,
    keep: Option<Duration>,
    is_confirmed: bool,
) -> Result<()> {
    let name = database.map(DatabaseName::as_str);
    let keep_seconds = keep.map(|it| it.as_secs());
    let mut body = json!({ "destination": place, "keep_seconds": keep_seconds });
    if database.is_none() {
        body["except"] = except.iter().map(DatabaseName::as_str).collect();
    }
    let careful_route = format!("{}?keep_history", route(database));
    let mut answer = api.call(Method::PUT, &careful_route, body.clone()).await?;

    let mut only_shortens = false;
    if let Some(kept_seconds) = answer["kept_seconds"].as_u64() {
        let what = name.unwrap_or("all databases there");
        let new = keep_seconds.map_or_else(|| "the default of --keep".to_owned(), in_words);
        let old = in_words(kept_seconds);
        let loss = format!(
            "this shortens the history of {what} from {old} to {new}, and removes the older files"
        );
        confirm(&loss, is_confirmed)?;

        let before = Archives::get(api, name).await?;
        only_shortens = match name {
            Some(_) => covered(&before, name).iter().any(|it| it.database != SYSTEM),
            None => before.rule_for_all().is_some(),
        };
        answer = api.call(Method::PUT, &route(database), body).await?;
    }
    warn(&answer);

    let listed = unless_interrupted(wait_for_backups(api, name, only_shortens)).await;
    let listed = listed.context("the archive is on, but has no backup yet")?;
    let mut own = covered(&listed, name);
    let failure = own.iter().find_map(|it| it.error.clone());
    if let Some(gap) =
        own.iter().filter(|it| !it.gaps.is_empty()).find_map(|it| it.concern.as_ref())
    {
        note(format_args!("warning: {gap}: see `quire archive status`"));
    }
    own.retain(|it| it.database != SYSTEM);

    let is_excepted = |it: &&&Status| except.iter().any(|name| name.as_str() == it.database);
    for Status { database, .. } in own.iter().filter(is_excepted) {
        note(format_args!("warning: {database} keeps its archive: see `quire archive off`"));
    }

    let seconds = match name {
        Some(_) => own.first().map(|it| it.keep_seconds),
        None => listed.rule_for_all().and_then(|it| it.keep_seconds),
    };
    let seconds = seconds.context("the archive was turned off meanwhile")?;
    let keep = format!("for {} ({})", show_keep(seconds), in_words(seconds));
    if let Some(error) = failure {
        say(format_args!("{}: kept {keep}", name.unwrap_or("all databases")));
        note(format_args!("warning: the archive fails: {error}"));
    } else if let Some((name, version)) = name.zip(own.first().and_then(|it| it.version)) {
        say(format_args!("{name}: archived up to version {version}, and from now on, {keep}"));
    } else {
        let count = own.len();
        say(format_args!(
            "databases archived there: {count}, and each new one from now on, {keep}"
        ));
    }
    Ok(())
}

/// Returns the archive of `name` or those under the rule for all, with that of the users and
/// settings at their place.
fn covered<'a>(listed: &'a Archives, name: Option<&str>) -> Vec<&'a Status> {
    let live = listed.archives.iter().filter(|it| !it.is_dropped);
    // A replaced database has the same name, and is listed first.
    let own = live.clone().rfind(|it| Some(it.database.as_str()) == name);
    let place = match name {
        Some(_) => own.map(|it| &it.destination),
        None => listed.rule_for_all().and_then(|it| it.destination.as_ref()),
    };
    let there = live.filter(|it| Some(&it.destination) == place);
    there.filter(|it| name.is_none() || it.database == SYSTEM).chain(own).collect()
}

/// With `may_fail`, an archive that fails ends the wait without an error.
async fn wait_for_backups(api: &Api, name: Option<&str>, may_fail: bool) -> Result<Archives> {
    loop {
        let listed = Archives::get(api, name).await?;
        let all = covered(&listed, name);
        if let Some(error) = all.iter().find_map(|it| it.error.as_ref()) {
            if may_fail {
                return Ok(listed);
            }
            bail!("{error}");
        }
        if all.iter().all(|it| it.version.is_some()) {
            // The settings that were just changed belong into the archive too. A leader of 0.15
            // refuses this name, and writes them within a second.
            let _ = api.call(Method::POST, &format!("/db/{SYSTEM}/archive"), Json::Null).await;
            return Ok(listed);
        }
        tokio::time::sleep(listed.pause()).await;
    }
}

/// Without `database`, it turns all archives off.
pub(super) async fn turn_off(api: &Api, database: Option<&DatabaseName>) -> Result<()> {
    warn(&api.call(Method::DELETE, &route(database), Json::Null).await?);
    let Some(database) = database else {
        say("all archives are off; their files stay");
        // On a copy of a cluster, a schedule would remove the backups of the original.
        let answer = api.get("/schedules").await.unwrap_or_default();
        if answer["schedules"].as_array().is_some_and(|all| !all.is_empty()) {
            note(
                "warning: the schedules of backups stay on. On a copy of a cluster, remove them \
                 too: see `quire backup schedule list`",
            );
        }
        return Ok(());
    };
    say(format_args!("{database}: the archive is off; its files stay"));

    // The change is made, so a failure to say more is none of the command.
    let listed = Archives::get(api, Some(database.as_str())).await;
    if listed.is_ok_and(|listed| listed.exceptions().any(|it| it == database.as_str())) {
        note(format_args!(
            "note: a later database with the name {database} gets no archive either, until you \
             run `quire archive on` for it or for all"
        ));
    }
    Ok(())
}
