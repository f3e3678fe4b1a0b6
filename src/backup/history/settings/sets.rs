//! On the leader: turns the archives of a database set, such as `t_*`, on and off. `--all` is the
//! set of all databases.
//!
//! A set has a *rule*, which gives each of its databases an archive of its own, also the later ones.
//!
//! *Invariant*: a command on a set changes no archive and no rule outside of it.

use std::sync::Arc;

use super::{ArchiveRequest, CheckedRequest, exists, finish_ending, unchanged, warn_of_members};
use crate::backup::history::waiting::{flush_all, list_archives, refuse};
use crate::member::archives::{
    self, Archive, ArchiveEdit, ArchiveRules, ArchiveSettings, ArchiveTarget,
};
use crate::member::{Failure, Member};
use quire_base::{DatabaseId, DatabaseName, DatabaseSet};
use quire_cli::api::answers::ArchiveChange;

/// Databases that a warning names.
const NAMED_MAX: usize = 5;

/// True for the archives of `set`. Those of the users and settings belong to no set.
fn is_in(set: &DatabaseSet, archive: &Archive) -> bool {
    set.contains(&archive.database)
}

/// Archives each database of `set`, also later ones. `except` has names and narrower sets.
pub(crate) async fn turn_on(
    member: &Arc<Member>,
    set: &DatabaseSet,
    request: &ArchiveRequest,
    except: &[String],
) -> Result<ArchiveChange, Failure> {
    let all = list_archives(member).await?;
    let setting = CheckedRequest::check(request, &all).await?;
    let rules = archives::rules(member).await?;
    let kept_ms = rule_retention_ms(set, &rules, &setting.destination)?;
    let wider =
        rules.target_of(&set.to_string()).filter(|it| it.destination == setting.destination);
    let mut target = setting.target(kept_ms.or(wider.map(|it| it.keep_ms)));

    // A narrower set with a rule of its own keeps that rule.
    let is_covered = |name: &DatabaseName| {
        let patterns = DatabaseSet::patterns_of(name.as_str());
        let mut narrower = patterns.take_while(|it| *it != set.to_string());
        let is_elsewhere = |pattern: &String| {
            let target = rules.0.get(pattern).and_then(Option::as_ref);
            target.is_some_and(|it| it.destination != setting.destination)
        };
        set.contains(name.as_str()) && !narrower.any(|it| except.contains(&it) || is_elsewhere(&it))
    };

    // The rule also turns on the archives that are off.
    let mut resumed = archives::list_off(member).await?;
    resumed.retain(|off| {
        let name = member.catalog().by_id(off.id).map(|store| store.name());
        name.is_some_and(|name| is_covered(&name)) && !has_archive(&all, off.id)
    });

    let own = all.iter().filter(|it| is_in(set, it) || (set.is_all() && it.is_system()));
    let shortened_ms = setting.shortened_ms(own.chain(&resumed));
    if request.keeps_history
        && let Some(kept_ms) = shortened_ms
    {
        return Ok(unchanged(kept_ms));
    }
    let only_shortens = kept_ms.is_some() && shortened_ms.is_some();
    let needed = all.iter().filter(|it| is_in(set, it) || it.is_system()).collect();
    let restart = if only_shortens { None } else { setting.prepare(member, needed).await? };

    // The retention of `_quire` is as long as that of any other archive at its destination.
    let system = member.catalog().by_name(&DatabaseName::system());
    let earlier = setting.earlier_retentions(member).await?;
    let is_unused = all.iter().all(|it| it.destination != setting.destination);
    if let Some(earlier_ms) = system.as_ref().and_then(|it| earlier.get(&it.id()))
        && is_unused
    {
        target.keep_ms = target.keep_ms.max(*earlier_ms);
    }
    if request.keeps_history
        && is_unused
        && let Some(system) = &system
        && let Some(age_ms) = setting.age_of_old_files(member, system.id(), target.keep_ms).await?
    {
        return Ok(unchanged(age_ms));
    }

    let mut edits = Vec::from_iter(restart);
    if is_unused {
        edits.extend(setting.extend_system_retention(member, |it| set.contains(it.as_str())).await);
    }

    let mut settings = ArchiveSettings::lock(member).await?;
    // Another request may have come first.
    rule_retention_ms(set, &settings.rules, &setting.destination)?;
    let ended = warn_of_ended_exceptions(set, &settings.rules, except);
    // The exceptions are stored before the rule, which would else cover their databases.
    edits.extend(replace_exceptions(set, &settings.rules, except));
    // So are the archives that had a longer retention than the rule has.
    for (id, keep_ms) in earlier.into_iter().filter(|(_, keep_ms)| *keep_ms > target.keep_ms) {
        let Some(name) = member.catalog().by_id(id).map(|it| it.name()) else { continue };
        if is_covered(&name) && !has_archive(&settings.archives, id) {
            let target = ArchiveTarget { keep_ms, ..target.clone() };
            edits.push(ArchiveEdit::Put { id, database: name.to_string(), target });
        }
    }
    // Only `--keep` may change the retention of an archive that is off, or of a narrower set.
    if setting.keep_ms.is_some() {
        let here = resumed.iter().filter(|it| it.destination == setting.destination);
        edits.extend(here.map(ArchiveEdit::forget));
        edits.extend(change_narrower_rules(set, &settings.rules, &target));
    }
    edits.push(ArchiveEdit::PutRule { pattern: set.to_string(), target: Some(target.clone()) });
    if let Some(system) = system {
        edits.push(ArchiveEdit::Put {
            id: system.id(),
            database: system.name().to_string(),
            target,
        });
    }
    let own =
        settings.archives.iter().filter(|it| is_in(set, it) || (set.is_all() && it.is_system()));
    edits.extend(setting.change_retentions(own));
    edits.extend(request.interval_for(set.to_string()));
    settings.edit(edits).await?;

    let elsewhere = warn_of_other_destinations(member, set, &settings, &setting.destination);
    drop(settings);
    let warnings: Vec<String> =
        elsewhere.into_iter().chain(ended).chain(warn_of_members(member).await).collect();
    Ok(ArchiveChange {
        warning: (!warnings.is_empty()).then(|| warnings.join("; ")),
        kept_seconds: None,
    })
}

/// `all` is ordered by id.
fn has_archive(all: &[Archive], id: DatabaseId) -> bool {
    all.binary_search_by_key(&id, |it| it.id).is_ok()
}

/// Returns the edits that make `except` the only exceptions in `set`.
fn replace_exceptions(
    set: &DatabaseSet,
    rules: &ArchiveRules,
    except: &[String],
) -> Vec<ArchiveEdit> {
    let old = rules.0.iter().filter(|(pattern, target)| set.includes(pattern) && target.is_none());
    let new = except.iter().filter(|pattern| rules.0.get(*pattern).is_none_or(Option::is_none));

    let removals = old.map(|(pattern, _)| ArchiveEdit::RemoveRule { pattern: pattern.clone() });
    removals
        .chain(new.map(|it| ArchiveEdit::PutRule { pattern: it.clone(), target: None }))
        .collect()
}

/// Warns of exceptions that end: whoever only changes `--keep` may have forgotten `--except`.
fn warn_of_ended_exceptions(
    set: &DatabaseSet,
    rules: &ArchiveRules,
    except: &[String],
) -> Option<String> {
    let old = rules.0.iter().filter(|(pattern, target)| set.includes(pattern) && target.is_none());
    let is_ended = |pattern: &&String| **pattern != set.to_string() && !except.contains(pattern);
    let ended: Vec<&str> =
        old.map(|(pattern, _)| pattern).filter(is_ended).map(String::as_str).collect();
    Some(format!(
        "these are no longer left out, because no --except names them: {}",
        some_of(&ended)?
    ))
}

/// Joins the first of `names`, if there is any.
fn some_of(names: &[&str]) -> Option<String> {
    let more = if names.len() > NAMED_MAX { ", ..." } else { "" };
    (!names.is_empty()).then(|| names[..names.len().min(NAMED_MAX)].join(", ") + more)
}

/// Returns the edits that give `target` to the rules in `set` that have its destination.
fn change_narrower_rules(
    set: &DatabaseSet,
    rules: &ArchiveRules,
    target: &ArchiveTarget,
) -> Vec<ArchiveEdit> {
    let mut edits = Vec::new();
    for (pattern, old) in rules.0.iter().filter(|(pattern, _)| set.includes(pattern)) {
        if old.as_ref().is_some_and(|it| it.destination == target.destination) {
            edits.push(ArchiveEdit::PutRule {
                pattern: pattern.clone(),
                target: Some(target.clone()),
            });
        }
    }
    edits
}

/// Returns the retention period of the rule of `set`. Fails if it has another destination.
fn rule_retention_ms(
    set: &DatabaseSet,
    rules: &ArchiveRules,
    destination: &str,
) -> Result<Option<u64>, Failure> {
    let Some(target) = rules.0.get(&set.to_string()).and_then(Option::as_ref) else {
        return Ok(None);
    };
    let other = &target.destination;
    if other == destination {
        Ok(Some(target.keep_ms))
    } else if set.is_all() {
        refuse(format!(
            "all databases are archived to {other}: run `quire archive off --all` first"
        ))
    } else {
        refuse(format!("{set} is archived to {other}: run `quire archive off '{set}'` first"))
    }
}

fn warn_of_other_destinations(
    member: &Member,
    set: &DatabaseSet,
    settings: &ArchiveSettings<'_>,
    destination: &str,
) -> Option<String> {
    let is_elsewhere =
        |it: &&Archive| is_in(set, it) && it.destination != destination && exists(member, it);
    let elsewhere = settings.archives.iter().filter(is_elsewhere);
    let names: Vec<&str> = elsewhere.map(|it| it.database.as_str()).collect();
    Some(format!(
        "these databases keep their archives at other destinations: {}. To move one, turn it off, \
         and repeat this command",
        some_of(&names)?
    ))
}

/// Ends the archives and the rules of `set`. The files stay. Under a wider rule, the set becomes an
/// exception. Returns a warning about narrower rules, and if the files may lack the last commits.
pub(crate) async fn turn_off(
    member: &Arc<Member>,
    set: &DatabaseSet,
) -> Result<Option<String>, Failure> {
    let mut all = list_archives(member).await?;
    all.retain(|it| is_in(set, it) || it.is_system());
    let flushed = flush_all(member, &all).await;

    let mut settings = ArchiveSettings::lock(member).await?;
    let (inner, wider) = settings.rules.0.clone().into_iter().partition(|(it, _)| set.includes(it));
    let (inner, wider) = (ArchiveRules(inner), ArchiveRules(wider));
    let pattern = set.to_string();
    let mut ended = settings.archives.clone();
    ended.retain(|it| is_in(set, it));

    // The rules change first, or the next leader would begin the archives again.
    let mut edits = Vec::new();
    if wider.target_of(&pattern).is_some() {
        edits.push(ArchiveEdit::PutRule { pattern: pattern.clone(), target: None });
    } else if !set.is_all() && ended.is_empty() && inner.0.is_empty() {
        return refuse(format!("{set} has no archive now: see `quire archive status`"));
    } else {
        edits.push(ArchiveEdit::RemoveRule { pattern: pattern.clone() });
    }
    let is_other_set = |it: &String| *it != pattern && it.ends_with('*');
    let others = inner.0.iter().filter(|(it, target)| is_other_set(it) && target.is_some());
    let others: Vec<&str> = others.map(|(it, _)| it.as_str()).collect();
    let also = some_of(&others).filter(|_| !set.is_all());
    let also = also.map(|sets| format!("that also ends the archives of {sets}"));
    let narrower = inner.0.into_keys().filter(|it| *it != pattern);
    edits.extend(narrower.map(|pattern| ArchiveEdit::RemoveRule { pattern }));
    edits.extend(ended.iter().map(ArchiveEdit::turn_off));
    settings.edit(edits).await?;

    // The archive of the node's own database ends with the last other one at its destination.
    all.retain(|it| {
        it.is_system() && !settings.archives.iter().any(|on| on.destination == it.destination)
    });
    ended.extend(all);
    drop(settings);

    let lack = flushed.err().map(|why| format!("an archive may lack the last commits: {why}"));
    Ok(finish_ending(member, &ended, also.into_iter().chain(lack).collect()).await)
}
