//! `quire archive on` and `off`, for one database or for a set, and `quire archive renew`.
//!
//! *Invariant*: `on` succeeds only when each of its databases has a backup, and the users and
//! settings too. The exception is a shorter retention period, which must work while the destination
//! is full.

use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use hyper::Method;
use serde_json::{Value as Json, json};

use quire_base::{DatabaseName, DatabaseSet};

use super::OnArgs;
use crate::api::Api;
use crate::api::answers::{ArchiveChange, ArchiveList, ArchiveStatus};
use crate::backup::statuses::{SYSTEM, route_of, show_duration};
use crate::data::sets::{Selector, join_truncated, progress_bar};
use crate::process::{note, say, unless_interrupted};

/// Longest wait for the backup of `renew`.
const RENEW_MAX: Duration = Duration::from_secs(6 * 3600);

impl Selector {
    fn name(&self) -> Option<&str> {
        match self {
            Selector::One(name) => Some(name.as_str()),
            Selector::Set(_) => None,
        }
    }

    fn in_words(&self) -> String {
        match self {
            Selector::One(name) => name.to_string(),
            Selector::Set(set) if set.is_all() => "all databases".to_owned(),
            Selector::Set(set) => set.to_string(),
        }
    }

    fn route(&self) -> String {
        match self {
            Selector::One(name) => format!("/db/{name}/archive"),
            Selector::Set(set) => route_of(set),
        }
    }
}

/// Formats a duration with whole words: `6m` is "6 minutes".
fn in_words(seconds: u64) -> String {
    quire_config::duration::in_words(Duration::from_secs(seconds))
}

fn warn(answer: &ArchiveChange) {
    if let Some(warning) = &answer.warning {
        note(format_args!("warning: {warning}"));
    }
}

/// Asks at a terminal. A script must have said `--yes`.
fn confirm(loss: &str, is_confirmed: bool) -> Result<()> {
    let can_ask = std::io::stdin().is_terminal() && std::io::stderr().is_terminal();
    ensure!(is_confirmed || can_ask, "nothing was changed, because {loss}: confirm it with --yes");
    note(format_args!("warning: {loss}"));
    if is_confirmed {
        return Ok(());
    }
    write!(std::io::stderr(), "Go on? [y/N] ")?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    ensure!(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"), "nothing was changed");
    Ok(())
}

pub(super) async fn turn_on(api: &Api, args: &OnArgs) -> Result<()> {
    let OnArgs { database: first, except, keep, every, .. } = args;
    let (which, destination) = match &args.destination {
        Some(destination) => (Selector::parse(first)?, destination),
        None => (Selector::Set(DatabaseSet::all()), first),
    };

    let keep_seconds = keep.map(|it| it.as_secs());
    let every_seconds = every.map(|it| it.as_secs());
    let mut body = json!({
        "destination": destination, "keep_seconds": keep_seconds, "every_seconds": every_seconds
    });
    match &which {
        Selector::Set(set) => {
            for pattern in except {
                set.check_part(pattern).map_err(|why| anyhow!("--except: {why}"))?;
            }
            body["except"] = except.as_slice().into();
        }
        Selector::One(_) => ensure!(except.is_empty(), "--except needs --all, or a set"),
    }
    let route = which.route();
    let mut answer: ArchiveChange =
        api.call_as(Method::PUT, &format!("{route}?keep_history"), body.clone()).await?;

    let mut only_shortens = false;
    if let Some(kept_seconds) = answer.kept_seconds {
        let what = which.in_words() + if which.name().is_some() { "" } else { " there" };
        let new = keep_seconds.map_or_else(|| "the default of --keep".to_owned(), in_words);
        let old = in_words(kept_seconds);
        let loss = format!(
            "this shortens the history of {what} from {old} to {new}, and removes the older files"
        );
        confirm(&loss, args.yes)?;

        let before = ArchiveList::get(api, which.name()).await?;
        only_shortens = match &which {
            Selector::One(_) => covered(&before, &which).iter().any(|it| it.database != SYSTEM),
            Selector::Set(set) => before.rule_of(set).is_some(),
        };
        answer = api.call_as(Method::PUT, &route, body).await?;
    }
    warn(&answer);

    let listed = unless_interrupted(wait_for_backups(api, &which, only_shortens)).await;
    report(&listed.context("the archive is on, but has no backup yet")?, &which, except)
}

fn report(listed: &ArchiveList, which: &Selector, except: &[String]) -> Result<()> {
    let mut own = covered(listed, which);
    let failure = own.iter().find_map(|it| it.error.clone());
    if let Some(gap) = own.iter().filter(|it| !it.gaps.is_empty()).find_map(|it| it.alarm.as_ref())
    {
        note(format_args!("warning: {gap}: see `quire archive status`"));
    }
    own.retain(|it| it.database != SYSTEM);

    for pattern in except {
        let fits =
            |it: &&ArchiveStatus| DatabaseSet::patterns_of(&it.database).any(|it| it == *pattern);
        if own.iter().any(fits) {
            note(format_args!("warning: {pattern} keeps its archive: see `quire archive off`"));
        }
    }

    let times = match which {
        Selector::One(_) => own.first().map(|it| (it.keep_seconds, it.every_seconds)),
        Selector::Set(set) => {
            listed.rule_of(set).and_then(|it| Some((it.keep_seconds?, it.every_seconds)))
        }
    };
    let (seconds, every_seconds) = times.context("the archive was turned off meanwhile")?;
    let mut keep = format!("for {} ({})", show_duration(seconds), in_words(seconds));
    if every_seconds > 1 {
        keep += &format!(", with a file every {}", in_words(every_seconds));
    }
    let version = own.first().and_then(|it| it.version);
    if let Some(error) = failure {
        say(format_args!("{}: kept {keep}", which.in_words()));
        note(format_args!("warning: the archive fails: {error}"));
    } else if let Some((name, version)) = which.name().zip(version) {
        say(format_args!("{name}: archived up to version {version}, and from now on, {keep}"));
    } else {
        let of = match which {
            Selector::Set(set) if !set.is_all() => format!(" of {set}"),
            _ => String::new(),
        };
        let count = own.len();
        say(format_args!(
            "databases{of} archived there: {count}, and each new one from now on, {keep}"
        ));
    }
    Ok(())
}

/// Returns the archive of one database, or those of a set at the destination of its rule. Includes
/// the archive of `_quire` at that destination.
fn covered<'a>(listed: &'a ArchiveList, which: &Selector) -> Vec<&'a ArchiveStatus> {
    let live = listed.archives.iter().filter(|it| !it.is_dropped);
    // A replaced database has the same name, and is listed first.
    let own = live.clone().rfind(|it| Some(it.database.as_str()) == which.name());
    let destination = match which {
        Selector::One(_) => own.map(|it| &it.destination),
        Selector::Set(set) => listed.rule_of(set).and_then(|it| it.destination.as_ref()),
    };
    let is_in_set = |name: &str| matches!(which, Selector::Set(set) if set.contains(name));
    let there = live.filter(|it| Some(&it.destination) == destination);
    there.filter(|it| is_in_set(&it.database) || it.database == SYSTEM).chain(own).collect()
}

/// Waits until each archive has a backup, or fails. With `may_fail`, the latter is no error.
async fn wait_for_backups(api: &Api, which: &Selector, may_fail: bool) -> Result<ArchiveList> {
    let mut progress = None;
    loop {
        let listed = ArchiveList::get(api, which.name()).await?;
        let all = covered(&listed, which);
        let failed: Vec<(&String, &String)> =
            all.iter().filter_map(|it| Some((&it.database, it.error.as_ref()?))).collect();
        let settled = all.iter().filter(|it| it.version.is_some() || it.error.is_some()).count();
        let progress = progress.get_or_insert_with(|| progress_bar(all.len()));
        progress.set_position(settled as u64);

        if let Some((_, error)) = failed.first() {
            if may_fail {
                return Ok(listed);
            }
            // If even the archive of `_quire` fails, the whole destination is probably down.
            if which.name().is_some() || failed.iter().any(|(name, _)| *name == SYSTEM) {
                bail!("{error}");
            }
        }
        if settled == all.len() {
            progress.finish_and_clear();
            // The settings that were just changed belong into the archive too. If this request
            // fails, the leader writes them within a second.
            let _ = api.call(Method::POST, &format!("/db/{SYSTEM}/archive"), Json::Null).await;

            let mut names = Vec::new();
            for (name, error) in failed {
                note(format_args!("error: {name}: {error}"));
                names.push(name.clone());
            }
            ensure!(
                names.is_empty(),
                "{} failed (see above): {}",
                names.len(),
                join_truncated(&names)
            );
            return Ok(listed);
        }
        tokio::time::sleep(listed.pause()).await;
    }
}

pub(super) async fn renew(api: &Api, name: &DatabaseName) -> Result<()> {
    // This fails in the usual time if there is no leader.
    ArchiveList::get(api, Some(name.as_str())).await?;
    let api = Api { addresses: api.addresses.clone(), timeout: RENEW_MAX };
    let path = format!("/db/{name}/archive/renew");
    unless_interrupted(api.call(Method::POST, &path, Json::Null)).await?;
    say(format_args!("{name}: the archive has a new backup"));
    Ok(())
}

pub(super) async fn turn_off(api: &Api, which: &Selector) -> Result<()> {
    warn(&api.call_as(Method::DELETE, &which.route(), Json::Null).await?);
    let pattern = which.in_words();
    let later = match which {
        Selector::Set(set) if set.is_all() => {
            say("all archives are off; their files stay");
            return Ok(());
        }
        Selector::Set(set) => {
            say(format_args!("{set}: the archives are off; their files stay"));
            format!("a later database of {set}")
        }
        Selector::One(name) => {
            say(format_args!("{name}: the archive is off; its files stay"));
            format!("a later database with the name {name}")
        }
    };

    // The change is made, so an error of this request does not fail the command.
    let listed = ArchiveList::get(api, Some(SYSTEM)).await;
    if listed.is_ok_and(|listed| listed.exceptions().any(|it| it == pattern)) {
        note(format_args!(
            "note: {later} gets no archive either, until you run `quire archive on` for it or for \
             all"
        ));
    }
    Ok(())
}
